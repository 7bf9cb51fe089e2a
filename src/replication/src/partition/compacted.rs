//! What the replication of a compacted log needs beyond Kafka's protocol.
//!
//! Compaction removes a tombstone or a transaction marker after `delete.retention.ms`. A follower that has the older
//! records but never receives the tombstone or marker would keep a deleted key, or serve an aborted record. Such a
//! follower is *stale*, and copies the whole log again, by a [repair](super::repair).
//!
//! Invariants
//! - A follower appends across removed records only if the leader reports that no tombstone or marker was among them,
//!   or if it has copied its whole log from this leader without a long pause.
//! - A leader keeps the tombstones and markers that such a follower has not reached, so a slow copy can finish.
//! - A follower discards none of its records before it has the leader's log.

use super::{FetchPosition, FetchWait, Fetched, Follow, Partition, Role};
use ottla_base::clock::Now;
use ottla_record::batch::{BatchHeader, stored_batches};
use ottla_storage::log::cleaner::{Candidate, CleanerConfig, Cleaning};
use ottla_storage::log::{StorageError, removed_offsets};

/// A leader keeps tombstones for a follower that has stopped fetching for at least this many times
/// `replica.lag.time.max.ms`.
const TOMBSTONE_HOLD_FACTOR_MIN: u64 = 20;

/// Whether the end of a follower's log is known to be part of the leader's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Tail {
    #[default]
    Unchecked,
    /// The follower fetches its last batch again, to compare it.
    Comparing,
    Confirmed,
}

/// A follower's state in one leader epoch.
#[derive(Debug, Default)]
pub(super) struct CopyState {
    /// Whether the whole log must be copied again before anything is appended.
    pub is_stale: bool,
    /// Whether all records of the log came from the current leader, without a long pause between responses.
    is_fresh: bool,
    last_response: Option<Now>,
    tail: Tail,
}

impl CopyState {
    /// Marks the log as up to date, because it is empty or has just been replaced by a copy of the leader's.
    pub fn refresh(&mut self) {
        (self.is_stale, self.is_fresh, self.tail) = (false, true, Tail::Confirmed);
    }

    pub fn is_comparing_tail(&self) -> bool {
        self.tail == Tail::Comparing
    }

    /// Keeps the follower's last batch when the leader cannot serve it, because it may be the only copy.
    pub fn keep_tail(&mut self) {
        self.tail = Tail::Confirmed;
    }
}

impl<P, F: FetchWait> Partition<P, F> {
    /// [`Log::begin_cleaning`](ottla_storage::log::Log::begin_cleaning), keeping what followers still have to copy.
    pub fn begin_cleaning(
        &mut self,
        candidate: Candidate,
        config: CleanerConfig,
        seed: u64,
        now: Now,
    ) -> Result<Option<Cleaning>, StorageError> {
        let mut cleaning = self.log.begin_cleaning(candidate, config, seed, now)?;
        if let (Some(cleaning), Role::Leader(leader)) = (&mut cleaning, &self.role)
            && let Some(offset) = leader.lowest_fetch_offset(self.hold_ms(), now)
        {
            cleaning.keep_deletions_from(offset);
        }
        Ok(cleaning)
    }

    /// How long after its last fetch a leader keeps tombstones and markers for a follower.
    fn hold_ms(&self) -> u64 {
        let retention_ms = u64::try_from(self.log.config().delete_retention_ms).unwrap_or(0);
        retention_ms.max(self.peers.lag_ms_max().saturating_mul(TOMBSTONE_HOLD_FACTOR_MIN))
    }

    /// Whether this follower has to copy its leader's whole log before it can catch up.
    pub fn is_stale(&self) -> bool {
        self.repair.copy.is_stale && self.log.config().compact
    }

    /// Records the time of a response from the leader. After a long pause, a copy of the whole log starts again.
    pub(super) fn note_response(&mut self, now: Now) {
        let Some(last) = self.repair.copy.last_response.replace(now) else { return };
        // Check the wall clock too, because the monotonic clock stands still while a machine is suspended.
        let pause_ms = now.mono_ms.saturating_sub(last.mono_ms).max(now.wall_ms.abs_diff(last.wall_ms));
        if self.log.config().compact && pause_ms > self.hold_ms() / 2 {
            self.repair.copy.is_fresh = false;
            self.repair.patch = None;
        }
    }

    /// Returns the next action if the fetched records must not be appended to a compacted log yet.
    pub(super) fn check_compacted(&mut self, asked: &FetchPosition, fetched: &Fetched) -> Option<Follow> {
        let end = asked.fetch_offset;
        if end <= self.log.log_start_offset().max(fetched.log_start_offset) {
            self.repair.copy.refresh();
        }
        if !self.log.config().compact || self.repair.copy.is_fresh {
            return None;
        }
        // Kafka and earlier releases do not report what they have removed.
        let purged_end = fetched.purged_end.unwrap_or(i64::MAX);
        if purged_end < end {
            return None;
        }
        if first_removed_offset(end, &fetched.records).is_some_and(|offset| offset < purged_end) {
            return Some(self.copy_again("removed records after its end, which may have been tombstones or markers"));
        }
        // A leader that has copied a compacted log assumes that an epoch starts at its first surviving batch. It
        // therefore cannot detect that the previous epoch extends too far in this follower's log.
        let may_diverge = self.log.high_watermark() < end && fetched.high_watermark > end;
        if self.repair.copy.tail == Tail::Confirmed || !may_diverge {
            return None;
        }
        if fetched.records.is_empty() {
            return Some(Follow::On);
        }
        let next = BatchHeader::parse_stored(&fetched.records).ok()?;
        (next.partition_leader_epoch > asked.last_fetched_epoch?).then(|| {
            self.repair.copy.tail = Tail::Comparing;
            Follow::On
        })
    }

    /// Compares this log's last batch with the leader's. Logs with the same epoch at an offset agree up to it.
    pub(super) fn on_tail_fetched(&mut self, asked: &FetchPosition, fetched: &Fetched) -> Follow {
        let Ok(theirs) = BatchHeader::parse_stored(&fetched.records) else { return Follow::On };
        let own_epoch = self.log.epochs().epoch_for_offset(asked.fetch_offset);
        self.repair.copy.tail = Tail::Confirmed;
        match theirs.base_offset <= asked.fetch_offset && own_epoch == Some(theirs.partition_leader_epoch) {
            true => Follow::On,
            false => self.copy_again("removed its last record, so the logs cannot be compared"),
        }
    }

    fn copy_again(&mut self, cause: &str) -> Follow {
        tracing::warn!(
            "{} is copied again from its leader, whose compaction has {cause}. The replica is out of the ISR until the \
             copy is complete. No action is needed.",
            self.log.dir().display()
        );
        self.repair.copy.is_stale = true;
        self.repair.is_end_confirmed = true;
        Follow::On
    }
}

/// Returns the first offset, from `next_offset` on, at which `records` may be missing a record.
fn first_removed_offset(mut next_offset: i64, records: &[u8]) -> Option<i64> {
    stored_batches(records).map_while(Result::ok).find_map(|(header, _)| {
        let removed = removed_offsets(std::mem::replace(&mut next_offset, header.next_offset()), &header);
        removed.map(|removed| removed.start)
    })
}
