//! The ticks that a voter may sleep through, because they only need to be counted.
//!
//! A follower does nothing at a tick until its election timeout. A leader whose followers have everything omits every
//! second heartbeat, which to a voter of any release looks like a lost message.
//!
//! Invariant: a tick that can start an election, or at which a leader checks its quorum, is never idle.

use super::RaftNode;
use crate::raft::wire::VoterStatus;
use ottla_base::clock::Now;

impl RaftNode {
    /// Returns the time of the next tick that is not idle.
    pub(crate) fn next_wakeup_ms(&self) -> Option<u64> {
        Some(self.next_deadline_ms()?.saturating_add(self.idle_ticks() * self.params.heartbeat_ms))
    }

    /// Counts the idle ticks that are due. Call it before other inputs, because they read and reset the count.
    pub fn count_idle_ticks(&mut self, now: Now) {
        let Some(last) = self.last_tick_ms else { return };
        let ticks = (now.mono_ms.saturating_sub(last) / self.params.heartbeat_ms.max(1)).min(self.idle_ticks());
        self.last_tick_ms = Some(last + ticks * self.params.heartbeat_ms);
        self.raw.raft.election_elapsed += ticks as usize;
    }

    /// Returns how many of the next ticks are idle.
    fn idle_ticks(&self) -> u64 {
        let raft = &self.raw.raft;
        if raft.leader_id == raft::INVALID_ID || self.standing() != VoterStatus::Member || self.is_stopping {
            return 0;
        }
        let (elapsed, timeout) = (raft.election_elapsed, self.params.election_ticks);
        if !self.is_leader() {
            // Idle ticks also count while the process is paused, so they cover only half of the timeout.
            return (timeout / 2).saturating_sub(elapsed) as u64;
        }
        let last = raft.raft_log.last_index();
        let is_replicated = raft.prs().iter().all(|(id, peer)| *id == raft.id || peer.committed_index >= last);
        u64::from(is_replicated && !self.unsynced.is_any() && elapsed.is_multiple_of(2) && elapsed + 1 < timeout)
    }
}
