//! Chooses a leader by comparing logs when no replica is known to be complete (KIP-966's unclean recovery).
//!
//! The highest last leader epoch wins, then the highest end offset, then the fewest lost offsets. Corruption ranks
//! last, because the winner can refetch earlier offsets from its followers, whereas they truncate everything after its
//! end. The election waits for every replica, since any of them may have been restored from an older disk image without
//! knowing it. The only exception is a stopped replica whose committed records are provably in another log.

use ottla_metadata::log_report::{LogEnd, LogReport};
use ottla_metadata::partition::PartitionRegistration;
use std::cmp::Reverse;

/// The controller's knowledge of one replica's log.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Knowledge<'a> {
    /// The election does not wait for this replica: its broker is unregistered, or another log has all of its committed
    /// records.
    Gone,
    /// No report has arrived yet.
    Awaited,
    /// The broker is Apache Kafka, and reports no logs.
    Silent,
    Reported(&'a LogReport, &'a LogEnd),
}

/// The replicas of a partition that has no leader, in the order of its assignment.
pub(super) struct Candidates<'a> {
    pub replicas: Vec<(i32, Knowledge<'a>)>,
    /// The replicas that Kafka would elect: the last leader, or the others if it has lost its log.
    pub last_known: &'a [i32],
    pub leader_epoch: i32,
    pub is_acceptable: &'a dyn Fn(i32) -> bool,
}

struct Candidate {
    id: i32,
    lost: i64,
    end: LogEnd,
    /// The offset from which the log's leader epoch is corrupt.
    unknown_from: Option<i64>,
    was_leader: bool,
}

impl Candidates<'_> {
    /// Stops waiting for each stopped replica that left the ISR while a replica with a reported log was still in the
    /// ISR. The reported log has all committed records of the stopped replica.
    pub(crate) fn without_outdated(mut self, partition: &PartitionRegistration) -> Self {
        let ends = || {
            self.replicas.iter().filter_map(|(_, known)| match known {
                Knowledge::Reported(_, end) => Some(*end),
                _ => None,
            })
        };
        // Ignore a log that is missing records that another log knows to be committed. It may have lost its tail
        // unnoticed, so its ISR membership proves nothing. Below its own high watermark, differing epochs are no sign
        // of a loss, because a copy of a compacted log can be missing entire epochs.
        let is_complete =
            |end: &&LogEnd| ends().all(|other| other.committed <= common_end(end, other).max(end.committed));
        let epochs = ends().filter(is_complete).filter_map(|end| end.in_sync_epoch);
        // Ignore an epoch above the partition's: it comes from metadata that the controllers have lost.
        let covered = epochs.filter(|epoch| *epoch <= partition.partition_epoch).max();
        for (id, known) in &mut self.replicas {
            let is_outdated = partition.out_of_sync.since(*id).is_some_and(|since| Some(since) <= covered);
            if is_outdated && matches!(known, Knowledge::Awaited | Knowledge::Silent) && !(self.is_acceptable)(*id) {
                *known = Knowledge::Gone;
            }
        }
        self
    }

    /// Returns the replica with the best log, or `None` while that replica is unknown or cannot lead.
    pub(crate) fn best(&self) -> Option<i32> {
        if let [(only, _)] = self.replicas.as_slice() {
            return Some(*only).filter(|id| (self.is_acceptable)(*id));
        }
        let is_silent = |id: &i32| self.silent().any(|silent| silent == *id);
        if let Some(last_known) = self.last_known.iter().copied().find(is_silent) {
            return Some(last_known);
        }
        if self.unreported().next().is_some() {
            return None;
        }
        match self.best_of(|_| true) {
            Some(best) => Some(best).filter(|id| (self.is_acceptable)(*id)),
            None => self.silent().next(),
        }
    }

    /// The best of the replicas that have reported and can lead now.
    pub(crate) fn best_available(&self) -> Option<i32> {
        self.best_of(self.is_acceptable)
    }

    /// Returns the replicas that the election waits for: those without a report, or else the best one.
    pub(crate) fn awaited(&self) -> Vec<i32> {
        let unreported: Vec<i32> = self.unreported().collect();
        if unreported.is_empty() { Vec::from_iter(self.best_of(|_| true)) } else { unreported }
    }

    fn unreported(&self) -> impl Iterator<Item = i32> {
        let is_awaited = |(id, known): &&(i32, Knowledge<'_>)| match known {
            Knowledge::Awaited => true,
            Knowledge::Silent => !(self.is_acceptable)(*id),
            Knowledge::Gone | Knowledge::Reported(..) => false,
        };
        self.replicas.iter().filter(is_awaited).map(|(id, _)| *id)
    }

    fn silent(&self) -> impl Iterator<Item = i32> {
        let silent = self.replicas.iter().filter(|(_, known)| matches!(known, Knowledge::Silent));
        silent.map(|(id, _)| *id).filter(|id| (self.is_acceptable)(*id))
    }

    fn best_of(&self, counts: impl Fn(i32) -> bool) -> Option<i32> {
        let candidate = |(id, known): &(i32, Knowledge<'_>)| match known {
            Knowledge::Reported(report, end) if counts(*id) => Some(Candidate {
                id: *id,
                lost: report.lost,
                end: without_impossible_epochs(end, self.leader_epoch),
                unknown_from: end
                    .epochs
                    .last()
                    .filter(|(epoch, _)| *epoch > self.leader_epoch)
                    .map(|(_, start)| *start),
                was_leader: self.last_known == [*id],
            }),
            _ => None,
        };
        let all: Vec<Candidate> = self.replicas.iter().filter_map(candidate).collect();
        let rank = |it: &&Candidate| {
            let is_superseded = all.iter().any(|other| other.supersedes(it, self.leader_epoch));
            let last_epoch = it.end.epochs.last().map(|(epoch, _)| *epoch);
            Reverse((
                !is_superseded,
                last_epoch,
                it.end.offset,
                (self.is_acceptable)(it.id),
                Reverse(it.lost),
                it.was_leader,
            ))
        };
        // In a tie `min_by_key` takes the first, which the assignment prefers.
        all.iter().min_by_key(rank).map(|best| best.id)
    }
}

impl Candidate {
    /// Whether this log has committed records that `other` is missing, while `other` has no committed records at those
    /// offsets. Comparing epochs misses this case if a leader committed its predecessor's records without writing any
    /// itself, or if all records have been deleted.
    fn supersedes(&self, other: &Candidate, leader_epoch: i32) -> bool {
        let common = common_end(&self.end, &other.end);
        if self.unknown_from.is_some_and(|start| start <= common) && self.end.offset <= other.end.offset {
            // This log's epoch is corrupt, and the other log may have the same records with the correct epoch.
            return false;
        }
        // The last leader's log is authoritative, even if a corrupt epoch makes another log look newer. That does
        // not apply to an old backup, which ends before the other log's high watermark. An unclean election can leave
        // such a short log too, but then the leader's latest records show that it is current.
        if self.was_leader {
            // Losing the leader has raised the partition's leader epoch by one.
            let is_latest =
                |&(epoch, start): &(i32, i64)| epoch.saturating_add(1) == leader_epoch && start < self.end.uncommitted;
            let is_backup = self.end.offset < other.end.committed && !self.end.epochs.last().is_some_and(is_latest);
            self.end.uncommitted > common && !is_backup
        } else {
            self.end.committed > common && other.end.committed <= common
        }
    }
}

/// Drops epochs above the partition's. No CRC covers a batch's leader epoch, so a corrupt one may be that high.
fn without_impossible_epochs(end: &LogEnd, leader_epoch: i32) -> LogEnd {
    let mut end = end.clone();
    end.epochs.retain(|(epoch, _)| *epoch <= leader_epoch);
    end
}

/// Returns the offset up to which two reported logs agree: to the end of the last epoch that both have. They may not
/// start it at the same offset, because a copy of a compacted log starts an epoch at its first surviving batch.
fn common_end(a: &LogEnd, b: &LogEnd) -> i64 {
    let end_of = |log: &LogEnd, epoch: i32| {
        let at = log.epochs.iter().position(|it| it.0 == epoch && it.1 < log.offset)?;
        Some(log.epochs.get(at + 1).map_or(log.offset, |(_, start)| log.offset.min(*start)))
    };
    let shared_end = a.epochs.iter().rev().find_map(|(epoch, _)| Some(end_of(a, *epoch)?.min(end_of(b, *epoch)?)));
    // A log says nothing about offsets below its first epoch: it has deleted those records, or has not reported their
    // epochs. The logs are assumed to agree there.
    let mut end = a.offset.min(b.offset);
    loop {
        let last = |log: &LogEnd| log.epochs.iter().copied().rfind(|(_, start)| *start < end);
        match (last(a), last(b)) {
            (Some(a), Some(b)) if a.0 != b.0 => end = a.max(b).1,
            _ => return end.max(shared_end.unwrap_or(end)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log's epochs, end, high watermark and lost offsets.
    type ReportedLog = (&'static [(i32, i64)], i64, i64, i64);

    /// Returns the best of the replicas 1, 2, …, where `last` was the last leader. `None` in `logs` stands for a
    /// replica that has not reported.
    fn best(last: i32, logs: &[Option<ReportedLog>]) -> Option<i32> {
        let report = |(epochs, offset, committed, lost): ReportedLog| {
            let end = LogEnd { in_sync_epoch: None, offset, epochs: epochs.to_vec(), committed, uncommitted: offset };
            (LogReport { lost, ..LogReport::default() }, end)
        };
        let reports: Vec<_> = logs.iter().map(|log| log.map(report)).collect();
        let known =
            reports.iter().map(|it| it.as_ref().map_or(Knowledge::Awaited, |it| Knowledge::Reported(&it.0, &it.1)));
        Candidates {
            replicas: (1..).zip(known).collect(),
            last_known: &[last],
            leader_epoch: 9,
            is_acceptable: &|_| true,
        }
        .best()
    }

    #[test]
    fn the_longest_log_of_the_last_epoch_leads_whoever_led_last() {
        let (complete, short, empty): (ReportedLog, ReportedLog, ReportedLog) =
            ((&[(0, 0)], 3000, 0, 0), (&[(0, 0)], 100, 0, 0), (&[], 0, 0, 0));
        assert_eq!(best(3, &[Some(empty), Some(complete), Some(short)]), Some(2));
        assert_eq!(best(3, &[Some(complete), Some(complete), Some(complete)]), Some(3));
        assert_eq!(best(2, &[Some(complete), Some((&[(0, 0), (2, 50)], 60, 0, 0))]), Some(2));
        // The last leader was restored from a disk backup, with records that were never committed.
        assert_eq!(best(1, &[Some(complete), Some((&[(0, 0), (2, 50)], 60, 60, 0))]), Some(2));
    }

    #[test]
    fn a_replica_that_has_not_reported_is_waited_for() {
        let short: ReportedLog = (&[(0, 0)], 100, 100, 0);
        assert_eq!(best(3, &[None, Some(short), Some(short)]), None);
    }

    #[test]
    fn corruption_only_breaks_ties_between_logs_of_equal_length() {
        let corrupt: ReportedLog = (&[(0, 0)], 3000, 3000, 20);
        assert_eq!(best(1, &[Some(corrupt), Some((&[(0, 0)], 3000, 3000, 0))]), Some(2));
        assert_eq!(best(2, &[Some(corrupt), Some((&[(0, 0)], 2000, 2000, 0))]), Some(1));
    }

    #[test]
    fn a_higher_epoch_does_not_beat_records_that_a_later_leader_has_committed() {
        let deposed: ReportedLog = (&[(6, 0), (7, 50)], 51, 50, 0);
        assert_eq!(best(2, &[Some(deposed), Some((&[(6, 0)], 60, 50, 0))]), Some(2));
        assert_eq!(best(3, &[Some(deposed), Some((&[(6, 0)], 60, 60, 0)), Some((&[], 0, 0, 0))]), Some(2));
    }

    #[test]
    fn records_written_after_an_unclean_election_beat_the_longer_log_that_it_gave_up() {
        let longer: ReportedLog = (&[(0, 0)], 3000, 3000, 0);
        // The last leader crashed before it had checkpointed its high watermark.
        assert_eq!(best(2, &[Some(longer), Some((&[(0, 0), (8, 50)], 60, 50, 0))]), Some(2));
        // With an earlier epoch, this is a backup whose last records were never committed.
        assert_eq!(best(2, &[Some(longer), Some((&[(0, 0), (3, 50)], 60, 50, 0))]), Some(1));
    }

    #[test]
    fn a_log_whose_records_are_all_deleted_beats_an_older_one() {
        assert_eq!(best(1, &[Some((&[(3, 0)], 500, 500, 0)), Some((&[], 1000, 1000, 0))]), Some(2));
    }

    #[test]
    fn corrupt_epoch_in_a_short_log_does_not_beat_the_last_leader() {
        assert_eq!(best(2, &[Some((&[(0, 0), (1, 100)], 101, 101, 0)), Some((&[(0, 0)], 3000, 3000, 0))]), Some(2));
    }

    #[test]
    fn epoch_above_the_partitions_leader_epoch_is_ignored() {
        assert_eq!(best(1, &[Some((&[(0, 0), (65_536, 90)], 100, 0, 0)), Some((&[(0, 0)], 3000, 0, 0))]), Some(2));
        let corrupt: ReportedLog = (&[(0, 0), (1025, 6)], 7, 7, 0);
        assert_eq!(best(1, &[Some(corrupt), Some((&[(0, 0), (1, 6)], 7, 6, 0))]), Some(2));
    }

    #[test]
    fn old_backup_of_the_last_leader_does_not_beat_a_log_copied_after_compaction() {
        let backup: ReportedLog = (&[(0, 0), (1, 14)], 27, 27, 0);
        let copied: ReportedLog = (&[(0, 0), (1, 57), (2, 108)], 125, 117, 0);
        let shorter: ReportedLog = (&[(0, 0), (1, 14), (2, 108)], 124, 123, 0);
        assert_eq!(best(1, &[Some(backup), Some(copied), Some(shorter)]), Some(2));
        let copied_without_epoch: ReportedLog = (&[(0, 0), (2, 108)], 125, 117, 0);
        assert_eq!(best(1, &[Some(backup), Some(copied_without_epoch)]), Some(2));
    }
}
