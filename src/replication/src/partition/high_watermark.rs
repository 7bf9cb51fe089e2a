//! Advances a leader's high watermark, and completes the appends and delayed fetches that wait for it.

use super::{AppendResult, FetchWait, Partition, ReadBound, Role, Waiter};
use ottla_base::clock::Now;

impl<P, F: FetchWait> Partition<P, F> {
    /// Parks a fetch that found too few bytes. `seen` is the offset of `bound` at the time of its read. If the bound
    /// has moved since, the fetch is notified at once. Returns whether the fetch was parked.
    pub fn park(&mut self, wait: F, bound: ReadBound, seen: i64) -> bool {
        self.waiters.retain(|w| !w.wait.is_done());
        let current = match bound {
            ReadBound::HighWatermark => self.log.high_watermark(),
            ReadBound::LastStableOffset => self.log.last_stable_offset(),
            ReadBound::LogEndOffset => self.log.log_end_offset(),
        };
        if (current != seen || matches!(self.role, Role::Waiting)) && wait.on_readable(u64::MAX) {
            return false;
        }
        self.waiters.push(Waiter { wait, bound });
        true
    }

    /// Returns the number of parked fetches, including those that have already completed.
    #[cfg(test)]
    pub(crate) fn waiters(&self) -> usize {
        self.waiters.len()
    }

    /// Whether the high watermark may wait for a follower that is about to join the ISR. No event ends that wait if the
    /// follower stops fetching, so call [`Partition::on_join_check`] periodically while this is true.
    pub fn has_joining_follower(&self, now: Now) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.has_joining_follower(self.peers.lag_ms_max(), now))
    }

    /// Advances the high watermark past followers that stopped fetching before they joined the ISR.
    pub fn on_join_check(&mut self, now: Now) -> Vec<(P, AppendResult)> {
        self.advance_high_watermark(now)
    }

    /// Lets any fetch of `broker` count as sent after its removal from the ISR, for simulations that plant a bug.
    pub fn forget_isr_removal(&mut self, broker: i32) {
        if let Role::Leader(leader) = &mut self.role {
            leader.followers.entry(broker).and_modify(|follower| follower.leader_end_at_removal = -1);
        }
    }

    /// Returns the offset up to which the local log counts for the high watermark, given `flush.messages`.
    fn local_end(&mut self) -> i64 {
        let end = self.log.log_end_offset();
        let flushed = self.log.flushed_end_offset();
        self.counted_end = if end.saturating_sub(flushed) < self.log.config().flush_messages {
            end
        } else {
            self.counted_end.max(flushed).min(end)
        };
        self.counted_end
    }

    /// Advances the high watermark to what every in-sync replica has, and completes the appends that it passes.
    pub(super) fn advance_high_watermark(&mut self, now: Now) -> Vec<(P, AppendResult)> {
        let mut done = Vec::new();
        self.advance_high_watermark_into(&mut done, now);
        done
    }

    pub(super) fn advance_high_watermark_into(&mut self, done: &mut Vec<(P, AppendResult)>, now: Now) {
        if !self.check_after_change() {
            return done.extend(self.go_offline());
        }
        let local_end = self.local_end();
        let Role::Leader(leader) = &self.role else { return };
        if leader.isr().len() < leader.effective_min_isr(self.min_insync_replicas) {
            return;
        }
        let high_watermark = leader.replicated_end(local_end, &self.peers, now);
        let before = self.log.high_watermark();
        let stable_before = self.log.last_stable_offset();
        if high_watermark > before {
            self.epoch_high_watermark = self.log.set_high_watermark(high_watermark);
            self.apply_pending_deletion();
            let mut bytes = 0;
            let mut counted_to = before;
            while let Some((end, n)) = self.unreadable.pop_front_if(|(end, _)| *end <= high_watermark) {
                bytes += n;
                counted_to = end;
            }
            // The byte count is unknown for records from before this replica led, and for part of a group of appends.
            // The fetch is then woken unconditionally, and parks again if it needs more.
            let bytes = if counted_to == high_watermark { bytes } else { u64::MAX };
            self.wake(ReadBound::HighWatermark, bytes);
        }
        if self.log.last_stable_offset() > stable_before {
            // Bytes below the last stable offset are not counted, so wake the fetch unconditionally. It parks again if
            // it needs more.
            self.wake(ReadBound::LastStableOffset, u64::MAX);
        }
        let high_watermark = self.log.high_watermark();
        while let Some(ack) = self.awaiting.pop_front_if(|a| a.required_offset <= high_watermark) {
            done.push((ack.token, Ok(ack.info)));
        }
        if self.unreadable.is_empty() {
            // Both queues grow while a follower is stalled, in all partitions at once.
            const IDLE_CAPACITY: usize = 32;
            self.unreadable.shrink_to(IDLE_CAPACITY);
            self.awaiting.shrink_to(IDLE_CAPACITY);
        }
    }

    pub(super) fn wake(&mut self, bound: ReadBound, bytes: u64) {
        self.waiters.retain(|w| if w.bound == bound { !w.wait.on_readable(bytes) } else { !w.wait.is_done() });
    }
}
