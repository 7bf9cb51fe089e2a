//! Runs DeleteRecords on a leader, and repeats a deletion that only a follower remembers.
//!
//! Replicas exchange their [`DeletedPrefix`] in fetches. A leader can be missing it because its disk was restored, or
//! because it was elected before the deletion reached it.
//!
//! Invariant: a follower's log start offset alone never moves the leader's.

use super::{FetchWait, Partition, Role};
use ottla_storage::log::{DeletedPrefix, LogError};

impl<P, F: FetchWait> Partition<P, F> {
    /// Deletes the records below `offset`, which must not exceed the high watermark. Does nothing unless this replica
    /// leads.
    pub fn delete_records(&mut self, offset: i64) -> Result<(), LogError> {
        let Role::Leader(leader) = &self.role else { return Ok(()) };
        self.log.delete_prefix(DeletedPrefix { end_offset: offset, leader_epoch: leader.epoch })
    }

    /// Whether a fetch that is about to return the log start offset `start` must not wait for records, because
    /// `follower` has reported a lower one. This is true once for each start, so a follower that cannot move does not
    /// spin.
    pub fn announce_log_start(&mut self, follower: i32, start: i64) -> bool {
        let Role::Leader(leader) = &mut self.role else { return false };
        let Some(follower) = leader.followers.get_mut(&follower) else { return false };
        let is_news = start > follower.log_start_offset.max(follower.announced_start_offset);
        if is_news {
            follower.announced_start_offset = start;
        }
        is_news
    }

    /// Handles a follower's report of what an earlier leader has deleted.
    pub fn on_follower_deleted(&mut self, follower: i32, prefix: DeletedPrefix) {
        if matches!(&self.role, Role::Leader(leader) if leader.followers.contains_key(&follower)) {
            self.repeat_deletion(prefix);
        }
    }

    pub(super) fn repeat_deletion(&mut self, prefix: DeletedPrefix) {
        let Role::Leader(leader) = &mut self.role else { return };
        if !(0..leader.epoch).contains(&prefix.leader_epoch) {
            return;
        }
        // Lost or remote records below the first known epoch may be newer than the deletion, unless that epoch is not.
        let has_older_records = self.log.epochs().earliest().is_some_and(|first| first.epoch <= prefix.leader_epoch);
        let end = if has_older_records { self.log.end_of_prefix(prefix) } else { self.log.log_start_offset() };
        if prefix.up_to(end).extends(leader.pending_deletion) {
            leader.pending_deletion = Some(prefix.up_to(end));
        }
        self.apply_pending_deletion();
    }

    /// Applies a reported deletion as far as the high watermark allows. It must run whenever that advances, so that
    /// consumers never see the deleted records in between.
    pub(super) fn apply_pending_deletion(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(prefix) = leader.pending_deletion else { return };
        let high_watermark = self.log.high_watermark();
        leader.pending_deletion = Some(prefix).filter(|prefix| prefix.end_offset > high_watermark);
        if let Err(error) = self.log.delete_prefix(prefix.up_to(high_watermark)) {
            tracing::warn!(
                "Cannot repeat an earlier leader's deletion of the records below offset {} in {}: {error}. Consumers \
                 may read them again. Check the disk, and run kafka-delete-records with that offset.",
                prefix.end_offset,
                self.log.dir().display()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW, Wait, fetch, lead, partition, work};
    use super::super::{Acks, FetchPosition, Fetched};
    use super::*;

    const PREFIX: DeletedPrefix = DeletedPrefix { end_offset: 4, leader_epoch: 0 };

    /// Makes the replica the only member of the ISR, and commits `count` records.
    fn write(p: &mut Partition<u32, Wait>, epoch: i32, count: u32) {
        lead(p, epoch, &[1], &[1, 2]);
        p.append((0..count).map(|token| work(token, Acks::All)), NOW);
    }

    fn state(p: &Partition<u32, Wait>) -> (i64, Option<DeletedPrefix>) {
        (p.log().log_start_offset(), p.log().deleted_prefix())
    }

    #[test]
    fn a_deletion_outlives_the_checkpoints_but_other_start_offsets_are_not_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = partition(&dir, 1);
        write(&mut p, 0, 6);
        p.delete_records(4).unwrap();
        p.log_mut().increment_log_start_offset(5).unwrap();
        p.delete_records(1).unwrap();
        drop(p);
        assert_eq!(state(&partition(&dir, 1)), (4, Some(PREFIX)));
    }

    #[test]
    fn a_start_is_announced_once_to_each_follower_that_is_behind() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = partition(&dir, 1);
        write(&mut p, 0, 6);
        lead(&mut p, 1, &[1], &[1, 2, 3]);
        p.on_follower_fetch(super::super::FollowerFetch { log_start_offset: 4, ..fetch(1, 3, 6) }, NOW);
        let announced = [0, 4, 4, 5, 4, 5].map(|start| [2, 3].map(|id| p.announce_log_start(id, start)));
        assert_eq!(announced, [[false; 2], [true, false], [false; 2], [true; 2], [false; 2], [false; 2]]);
    }

    #[test]
    fn a_follower_takes_the_leaders_start_although_its_own_has_moved_since_the_fetch() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = partition(&dir, 1);
        write(&mut p, 0, 6);
        p.follow(2, 1);
        let asked = p.fetch_position().unwrap();
        p.log_mut().increment_log_start_offset(2).unwrap();
        let records = bytes::Bytes::new();
        let fetched = Fetched { records, high_watermark: 6, log_start_offset: 4, diverging: None, compaction: None };
        p.on_fetched(&FetchPosition { leader_epoch: 0, ..asked }, &fetched, NOW).unwrap();
        assert_eq!(p.log().log_start_offset(), 2);
        p.on_fetched(&asked, &fetched, NOW).unwrap();
        assert_eq!(p.log().log_start_offset(), 4);
    }

    #[test]
    fn a_reported_deletion_keeps_pace_with_the_high_watermark() {
        let dir = tempfile::tempdir().unwrap();
        write(&mut partition(&dir, 1), 0, 6);
        let mut p = partition(&dir, 1);
        lead(&mut p, 1, &[1, 2], &[1, 2]);
        p.on_follower_deleted(2, PREFIX);
        assert_eq!(state(&p), (0, None));
        lead(&mut p, 1, &[1, 2], &[1, 2, 3]);
        p.on_follower_fetch(fetch(1, 2, 3), NOW);
        assert_eq!(state(&p), (3, Some(PREFIX.up_to(3))));
        p.on_follower_fetch(fetch(1, 2, 6), NOW);
        assert_eq!(state(&p), (4, Some(PREFIX)));
    }

    #[test]
    fn only_a_followers_report_about_an_earlier_leader_deletes_records() {
        let dir = tempfile::tempdir().unwrap();
        let mut p = partition(&dir, 1);
        write(&mut p, 0, 6);
        write(&mut p, 1, 1);
        p.on_follower_fetch(super::super::FollowerFetch { log_start_offset: 4, ..fetch(1, 2, 7) }, NOW);
        for (broker, end_offset, leader_epoch) in [(3, 4, 0), (1, 4, 0), (2, 4, 1), (2, 4, -1), (2, i64::MIN, 0)] {
            p.on_follower_deleted(broker, DeletedPrefix { end_offset, leader_epoch });
        }
        p.log_mut().record_deleted_prefix(PREFIX);
        assert_eq!(state(&p), (0, None));
    }

    #[test]
    fn an_old_deletion_spares_the_records_that_reuse_its_offsets() {
        let dir = tempfile::tempdir().unwrap();
        let manifest = dir.path().join("t-0/.ottla-manifest.deleted");
        let mut p = partition(&dir, 1);
        write(&mut p, 0, 6);
        p.delete_records(4).unwrap();
        let outdated = std::fs::read(&manifest).unwrap();
        p.follow(2, 1);
        p.log_mut().truncate_keeping_aside(2, NOW).unwrap();
        let shortened = (2, Some(PREFIX.up_to(2)));
        assert_eq!(state(&p), shortened);
        write(&mut p, 2, 6);

        drop(p);
        std::fs::write(&manifest, outdated).unwrap();
        assert_eq!(state(&partition(&dir, 1)), shortened);

        std::fs::remove_file(&manifest).unwrap();
        let mut p = partition(&dir, 1);
        write(&mut p, 3, 1);
        assert_eq!(state(&p), (0, None));
        p.on_follower_deleted(2, PREFIX);
        assert_eq!(state(&p), shortened);
    }
}
