//! The invariants of a [`RaftNode`] ([`ottla_base::invariant`]).
//!
//! They are checked at the end of [`RaftNode::process`], where every change takes effect. After a violation, the voter
//! therefore emits no message and no committed batch.

use super::{RaftError, RaftNode};
use ottla_base::invariant::{self, Violation, require};

impl RaftNode {
    /// Checks all invariants. They need not hold after the voter has failed.
    pub(crate) fn check_invariants(&self) -> Result<(), Violation> {
        self.check_counters()?;
        let applied = self.applied;
        let end = self.log.end_offset();
        let expected = self.raw.store().end_offset_at(applied);
        require!(expected == Some(end), "entry {applied} ends at {expected:?}, but the metadata log ends at {end}");
        if self.is_leader() && self.leading.is_some_and(|leading| leading.term == self.term()) {
            let proposed = self.proposed_end;
            require!(proposed >= end, "the leader proposes at offset {proposed}, but the metadata log ends at {end}");
        }
        Ok(())
    }

    /// Checks all invariants in debug builds, and only the counters in release builds.
    pub(super) fn check_after_change(&self) -> Result<(), RaftError> {
        Ok(invariant::check(self, RaftNode::check_counters, RaftNode::check_invariants)?)
    }

    /// Checks the indexes, the term and the sync counters. This also runs in release builds.
    fn check_counters(&self) -> Result<(), Violation> {
        let store = self.raw.store();
        let applied = self.applied;
        let committed = self.raw.raft.raft_log.committed;
        let cut = store.marker().index;
        require!(applied <= committed, "entry {applied} is applied, but only {committed} is committed");
        require!(cut <= applied, "the entry log is cut at {cut}, but only entry {applied} is applied");
        let term = self.term();
        let known = store.vote().term.max(self.led_term);
        require!(term >= known, "the term went back from {known} to {term}");
        let synced = self.unsynced.synced;
        let written = self.unsynced.written;
        require!(synced <= written, "write {synced} counts as synced, but the last one is {written}");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{RaftError, RaftNode, TERM_MAX};
    use crate::raft::checkpoint::SnapshotId;
    use crate::raft::entry_log::Marker;
    use crate::raft::recovery::RecoveryError;
    use crate::raft::tests::{now, sole_leader};
    use crate::raft::{batches, snapshot};
    use ottla_base::invariant::testing::{as_in_release, assert_violated};
    use ottla_record::control::ControlRecord;
    use ottla_storage::log::MAX_OFFSET;

    #[test]
    fn each_broken_invariant_is_found() {
        let cases: [(fn(&mut RaftNode), &str); 6] = [
            (|node| node.applied += 1, "is applied, but only"),
            (
                |node| {
                    let marker = Marker { index: node.applied + 1, ..node.raw.store().marker().clone() };
                    node.raw.mut_store().compact(marker);
                },
                "the entry log is cut at",
            ),
            (|node| node.raw.raft.term -= 1, "the term went back"),
            (|node| node.unsynced.synced += 1, "counts as synced"),
            (|node| node.log.start_at(1_000, now(0)).unwrap(), "but the metadata log ends at 1000"),
            (|node| node.proposed_end -= 1, "the leader proposes at offset"),
        ];
        for (plant, words) in cases {
            let mut node = sole_leader();
            assert_eq!(node.check_invariants(), Ok(()));
            plant(&mut node);
            assert_violated(node.check_invariants(), words);
        }
    }

    #[test]
    fn violation_in_release_build_stops_the_voter() {
        let mut node = sole_leader();
        node.applied += 1;
        assert!(matches!(as_in_release(|| node.process(now(1))), Err(RaftError::Violated(_))));
        assert!(matches!(node.tick(now(1_000)), Err(RaftError::Failed)));
        assert!(matches!(node.campaign(), Err(RaftError::Failed)));
    }

    #[test]
    fn no_term_above_the_highest_leader_epoch_is_written() {
        let mut node = sole_leader();
        node.raw.raft.become_follower(TERM_MAX - 1, 0);
        node.campaign().unwrap();
        node.process(now(1)).unwrap();
        assert_eq!((node.is_leader(), node.epoch()), (true, i32::MAX));
        node.raw.raft.become_follower(TERM_MAX, 0);
        node.campaign().unwrap();
        assert!(matches!(node.process(now(2)), Err(RaftError::TermOverflow)));
        assert_eq!(node.raw.store().vote().term, TERM_MAX);
    }

    #[test]
    fn batch_or_snapshot_above_the_maximum_offset_is_rejected() {
        let mut node = sole_leader();
        node.proposed_end = MAX_OFFSET;
        let record = [ControlRecord::KRaftVoters(node.voters().to_record())];
        let batch = batches::control_batch(MAX_OFFSET, node.epoch(), 0, &record).unwrap();
        assert!(matches!(node.propose(&batch), Err(RaftError::OffsetOverflow)));
        let checkpoint = include_bytes!("../testdata/kafka-4.3.1/00000000000000000000-0000000000.checkpoint");
        let unpack = |end_offset| snapshot::unpack(&snapshot::pack(SnapshotId { end_offset, epoch: 1 }, checkpoint));
        assert!(unpack(MAX_OFFSET).is_ok());
        assert!(matches!(unpack(i64::MAX), Err(RecoveryError::SnapshotOutOfRange(i64::MAX))));
    }
}
