//! A fetcher's retry policy: how it handles each error, which partitions it backs off, and for how long.
//!
//! Owner: the fetcher (`ottla_server::replica::fetchers`, or the simulator's). Times are milliseconds on any monotonic clock.
//!
//! Invariant: a partition whose response brought no progress is backed off, so no retry spins.

use super::FetchPosition;
use ottla_base::errors::KafkaError;
use std::collections::BTreeMap;
use std::fmt;

/// The initial backoff. It is short, because a leader often learns of its election just after its followers do.
const BACKOFF_MS_MIN: u64 = 5;
/// A partition that is backed off for this long is logged. A fetcher warns at most once per interval.
const WARNING_INTERVAL_MS: u64 = 10_000;

/// Doubles `delay_ms` (0 before the first retry), up to `replica.fetch.backoff.ms`.
pub fn next_backoff_ms(delay_ms: u64, backoff_ms_max: u64) -> u64 {
    delay_ms.saturating_mul(2).max(BACKOFF_MS_MIN).min(backoff_ms_max)
}

/// How a follower treats records that its leader has in remote storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteRecords {
    /// The topic is not tiered, or this node has no remote storage.
    None,
    /// The follower starts after the records that the leader has only in remote storage.
    SkipMoved,
    /// An empty follower starts after all remote records (KIP-1023).
    SkipAll,
}

/// A fetcher's reaction to a leader's error for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Ask for the leader's start and end offsets, for
    /// [`Partition::on_out_of_range`](super::Partition::on_out_of_range).
    AskLogRange,
    /// The leader cannot read the offset: [`Partition::on_leader_corrupt`](super::Partition::on_leader_corrupt).
    SkipCorruption,
    /// Restart the log after the remote records, and do not fetch the partition meanwhile.
    StartAfterRemote,
    /// Back off. Usually the leader or the follower has stale metadata.
    Wait,
}

impl Remedy {
    pub fn of(error: KafkaError, asked: &FetchPosition, remote: RemoteRecords) -> Remedy {
        match (error, remote) {
            (KafkaError::OffsetMovedToTieredStorage, RemoteRecords::SkipMoved | RemoteRecords::SkipAll) => {
                Remedy::StartAfterRemote
            }
            (KafkaError::OffsetOutOfRange, RemoteRecords::SkipAll) if asked.fetch_offset == 0 => {
                Remedy::StartAfterRemote
            }
            (KafkaError::OffsetOutOfRange, _) => Remedy::AskLogRange,
            (KafkaError::CorruptMessage, _) => Remedy::SkipCorruption,
            _ => Remedy::Wait,
        }
    }
}

/// Why a partition is backed off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The leader or the follower's disk returned an error.
    Error(KafkaError),
    /// The response for this offset did not advance the replica, e.g. because a batch has a corrupt leader epoch.
    NoProgress(i64),
}

impl Obstacle {
    /// Returns an obstacle if a response with records or a diverging epoch left the replica at the position `asked`.
    pub fn after_news(asked: &FetchPosition, position: Option<FetchPosition>) -> Option<Obstacle> {
        (position == Some(*asked)).then_some(Obstacle::NoProgress(asked.fetch_offset))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Error(error) => f.write_str(error.name()),
            Obstacle::NoProgress(offset) => write!(f, "an unusable response from the leader for offset {offset}"),
        }
    }
}

/// The backoff of each partition that has had no good response since its last failure.
#[derive(Debug)]
pub struct Delays<K> {
    backoff_ms_max: u64,
    delayed: BTreeMap<K, Delay>,
    warned_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Delay {
    since_ms: u64,
    until_ms: u64,
    length_ms: u64,
    /// When an error of the replica's own log was last logged.
    logged_ms: Option<u64>,
}

impl<K: Ord + Copy> Delays<K> {
    pub fn new(backoff_ms_max: u64) -> Delays<K> {
        Delays { backoff_ms_max, delayed: BTreeMap::new(), warned_ms: None }
    }

    /// Backs a partition off, each time for longer.
    pub fn put_off(&mut self, key: K, now_ms: u64) {
        let first = Delay { since_ms: now_ms, until_ms: now_ms, length_ms: 0, logged_ms: None };
        let delay = self.delayed.entry(key).or_insert(first);
        delay.length_ms = next_backoff_ms(delay.length_ms, self.backoff_ms_max);
        delay.until_ms = now_ms.saturating_add(delay.length_ms);
    }

    /// Whether to warn about this partition now. If so, the warning interval restarts.
    pub fn take_warning(&mut self, key: K, now_ms: u64) -> bool {
        let has_lasted = |since_ms: u64| now_ms.saturating_sub(since_ms) >= WARNING_INTERVAL_MS;
        let is_due = self.delayed.get(&key).is_some_and(|delay| has_lasted(delay.since_ms))
            && self.warned_ms.is_none_or(has_lasted);
        if is_due {
            self.warned_ms = Some(now_ms);
        }
        is_due
    }

    /// Whether to log the error that just backed this partition off. If so, the interval restarts.
    pub fn take_error(&mut self, key: K, now_ms: u64) -> bool {
        let Some(delay) = self.delayed.get_mut(&key) else { return true };
        let is_due = delay.logged_ms.is_none_or(|at_ms| now_ms.saturating_sub(at_ms) >= WARNING_INTERVAL_MS);
        if is_due {
            delay.logged_ms = Some(now_ms);
        }
        is_due
    }

    /// Resets the backoff after a good response, a new leader epoch or the partition's removal.
    pub fn forget(&mut self, key: K) {
        self.delayed.remove(&key);
    }

    /// Whether the partition is still backed off, and so is left out of fetches.
    pub fn is_left_out(&self, key: K, now_ms: u64) -> bool {
        self.delayed.get(&key).is_some_and(|delay| delay.until_ms > now_ms)
    }

    /// Returns the partitions whose backoff has expired.
    pub fn over(&self, now_ms: u64) -> impl Iterator<Item = K> {
        self.delayed.iter().filter(move |(_, delay)| delay.until_ms <= now_ms).map(|(key, _)| *key)
    }

    /// When the next delay of at most `length_ms_max` ends.
    pub fn next_end_ms(&self, now_ms: u64, length_ms_max: u64) -> Option<u64> {
        let running = self.delayed.values().filter(|delay| delay.until_ms > now_ms && delay.length_ms <= length_ms_max);
        running.map(|delay| delay.until_ms).min()
    }

    pub fn count(&self) -> usize {
        self.delayed.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stuck_replica_backs_off_exponentially_and_is_logged_every_ten_seconds() {
        let (mut delays, mut now_ms) = (Delays::new(1_000), 0);
        let (mut waits, mut warnings, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        while now_ms < 25_000 {
            warnings.extend(delays.take_warning(7, now_ms).then_some(now_ms));
            delays.put_off(7, now_ms);
            errors.extend(delays.take_error(7, now_ms).then_some(now_ms));
            let end_ms = delays.next_end_ms(now_ms, u64::MAX).expect("the partition is backed off");
            assert!(delays.is_left_out(7, end_ms - 1) && delays.over(end_ms).eq([7]));
            waits.push(end_ms - std::mem::replace(&mut now_ms, end_ms));
        }
        assert_eq!(waits[..10], [5, 10, 20, 40, 80, 160, 320, 640, 1_000, 1_000]);
        assert_eq!(warnings, [10_275, 20_275]);
        assert_eq!(errors, [0, 10_275, 20_275]);

        delays.forget(7);
        delays.put_off(7, now_ms);
        assert_eq!(delays.next_end_ms(now_ms, 5), Some(now_ms + 5));
    }
}
