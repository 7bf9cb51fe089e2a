//! Decides whether, and to which offset, a follower truncates its log when the leader reports a diverging epoch.
//!
//! Invariants
//! - Committed records are not deleted just because a leader is missing them. The follower keeps them while the
//!   controller may still elect a better log, and otherwise saves them in an `aside-*` file.
//! - The same truncation is never repeated. If a leader rejects records that it has sent itself, its leader epoch cache
//!   is wrong.

use super::tail_check::TailCheck;
use super::{FetchPosition, FetchWait, Follow, FollowError, Partition};
use ottla_base::clock::Now;
use ottla_storage::log::OffsetAndEpoch;

/// The last truncation that a leader has asked for.
#[derive(Clone, Copy, Debug)]
pub(super) struct LastTruncation {
    leader: i32,
    offset: i64,
    /// The leader epoch of the first record that was removed.
    epoch: Option<i32>,
    /// Whether the follower has appended records from the same leader since the truncation.
    is_refetched: bool,
    /// The leader epoch in which the leader first requested the same truncation again.
    repeated_in: Option<i32>,
}

impl LastTruncation {
    /// Updates the state after an append. An append from a different leader clears it, because that leader may
    /// legitimately send the same records.
    pub(crate) fn after_append_from(self, leader: i32) -> Option<LastTruncation> {
        (leader == self.leader).then_some(LastTruncation { is_refetched: true, ..self })
    }
}

impl<P, F: FetchWait> Partition<P, F> {
    /// Returns the offset at which this log diverges from the leader's (`getOffsetTruncationState`). If this replica
    /// does not know the leader's epoch either, the next fetch narrows it down.
    pub(super) fn truncation_offset(&self, theirs: OffsetAndEpoch) -> i64 {
        let end = self.log.log_end_offset();
        match self.log.end_offset_for_epoch(theirs.epoch) {
            Some(ours) if ours.epoch == theirs.epoch => ours.offset.min(theirs.offset).min(end),
            Some(ours) => ours.offset.min(end),
            None => theirs.offset.min(end),
        }
    }

    /// Decides how to truncate to `offset`. If `offset` is below the local start offset, the log restarts at the
    /// leader's start offset. Restarting at `offset`, as `UnifiedLog.truncateTo` does, would let this replica become
    /// leader without the earlier records. A log that is truncated exactly to its start offset stays there: the replica
    /// may be in the ISR, and would reuse offsets if it became leader with a lower end offset.
    pub(super) fn plan_truncation(
        &mut self,
        asked: &FetchPosition,
        offset: i64,
        leader_start: i64,
        leader_high_watermark: i64,
    ) -> Follow {
        if self.is_repeated(asked, offset) || self.protects_committed(offset, leader_high_watermark) {
            return Follow::Wait;
        }
        self.repair.is_end_confirmed = false;
        let is_removing = offset < self.log.log_end_offset();
        if is_removing {
            let epoch = self.log.epochs().epoch_for_offset(offset);
            self.last_truncation =
                Some(LastTruncation { leader: asked.leader, offset, epoch, is_refetched: false, repeated_in: None });
        }
        let offset = if is_removing { self.log.end_without_loss(offset) } else { offset };
        let is_outside = offset < self.log.local_start_offset() && leader_start >= 0;
        Follow::Truncate(if is_outside { offset.min(leader_start) } else { offset })
    }

    /// Whether this leader has already made the follower truncate the same records, and has since sent them again.
    fn is_repeated(&mut self, asked: &FetchPosition, offset: i64) -> bool {
        let epoch = self.log.epochs().epoch_for_offset(offset);
        let is_same = |last: &&mut LastTruncation| {
            last.is_refetched && (last.leader, last.offset, last.epoch) == (asked.leader, offset, epoch)
        };
        let is_removing = offset < self.log.log_end_offset();
        let Some(last) = self.last_truncation.as_mut().filter(is_same).filter(|_| is_removing) else { return false };
        if last.repeated_in.is_none() {
            tracing::error!(
                "Not truncating {} to offset {offset} a second time: its leader, broker {}, rejects records that it \
                 has sent itself, so its leader epochs are wrong. This replica stays out of the ISR. Move the \
                 leadership, or stop that broker and remove its leader-epoch-checkpoint file of this partition.",
                self.log.dir().display(),
                asked.leader
            );
        }
        // Request only one log comparison from the controller. If it elects the same broker, a second one would too.
        self.refuses_truncation = *last.repeated_in.get_or_insert(asked.leader_epoch) == asked.leader_epoch;
        true
    }

    /// Whether committed records from `offset` on must stay in the log for now.
    fn protects_committed(&mut self, offset: i64, leader_high_watermark: i64) -> bool {
        let committed = self.log.high_watermark();
        // An unclean election accepts data loss deliberately. And once the leader has committed different records at
        // these offsets, one of the two histories must be discarded.
        let may_be_replaced = self.peers.controller_compares_logs()
            && !self.membership.is_leader_unclean
            && !self.allows_unclean_election
            && leader_high_watermark <= offset;
        let rejects = offset < committed && may_be_replaced;
        if !std::mem::replace(&mut self.refuses_truncation, rejects) && rejects {
            tracing::error!(
                "Not truncating {} to offset {offset}: its leader is missing committed records up to offset \
                 {committed}. This replica keeps them, and asks the controller for another leader. Check the disk of \
                 the current leader.",
                self.log.dir().display()
            );
        }
        let is_full = offset < committed && !rejects && !self.log.may_keep_aside();
        if !std::mem::replace(&mut self.repair.is_aside_full, is_full) && is_full {
            tracing::error!(
                "Not truncating {} to offset {offset}: the committed records up to offset {committed} must first be \
                 saved in an aside-* file, and those files have reached their size limit. The replica stays out of the \
                 ISR. Move the aside-* files to a safe place: they may be the only copy of their records.",
                self.log.dir().display()
            );
        }
        rejects || is_full
    }

    /// Carries out [`Follow::Truncate`], unless the role or the epoch has changed since.
    pub fn truncate(&mut self, asked: &FetchPosition, offset: i64, now: Now) -> Result<(), FollowError> {
        if self.fetch_position() != Some(*asked) {
            return Ok(());
        }
        if offset < self.log.high_watermark() {
            tracing::warn!(
                "Truncating {} to offset {offset} below high watermark {}. The leader is missing these committed \
                 records, as after an unclean election, so consumers can no longer read them. They are saved in an \
                 aside-* file in that directory, in case you need them.",
                self.log.dir().display(),
                self.log.high_watermark()
            );
            self.log.truncate_keeping_aside(offset, now)?;
        } else {
            self.log.truncate_to(offset, now)?;
        }
        self.repair.tail = TailCheck::Due;
        self.check_follower();
        Ok(())
    }
}
