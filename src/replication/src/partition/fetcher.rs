//! What a fetcher decides about the replicas that it fetches from one leader: what an error leads to, who is left out of the next
//! fetches, and for how long.
//!
//! Owner: the fetcher (`broker::replica::fetchers`, or the simulator's). Times are milliseconds on any monotonic clock.
//!
//! Invariant: a replica whose answer did not move it is not asked for again at once, so no retry spins.

use super::FetchPosition;
use ottla_base::errors::KafkaError;
use std::collections::BTreeMap;
use std::fmt;

/// The first wait after a failure. A leader often hears of its election a moment later than its followers.
const BACKOFF_MS_MIN: u64 = 5;
/// A replica that is left out for so long is named in the log, and a fetcher names one no more often.
const WARNING_INTERVAL_MS: u64 = 10_000;

/// The wait after one of `delay_ms` (0: none yet): twice as long, up to `replica.fetch.backoff.ms`.
pub fn next_backoff_ms(delay_ms: u64, backoff_ms_max: u64) -> u64 {
    delay_ms.saturating_mul(2).max(BACKOFF_MS_MIN).min(backoff_ms_max)
}

/// What a follower can do about records that its leader has in remote storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteRecords {
    /// The topic is not tiered, or this node has no remote storage.
    None,
    /// It begins behind those that the leader has nowhere else.
    SkipMoved,
    /// An empty log begins behind all of them (KIP-1023).
    SkipAll,
}

/// What a fetcher does about a leader's error for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// It asks where the leader's log lies, for [`Partition::on_out_of_range`](super::Partition::on_out_of_range).
    AskLogRange,
    /// The leader cannot read the offset: [`Partition::on_leader_damaged`](super::Partition::on_leader_damaged).
    PassDamage,
    /// It has the replica begin behind the remote records, and leaves it out meanwhile.
    StartBehindRemote,
    /// It leaves the replica out for a while. Mostly one of the two does not know yet what the other knows.
    Wait,
}

impl Remedy {
    pub fn of(error: KafkaError, asked: &FetchPosition, remote: RemoteRecords) -> Remedy {
        match (error, remote) {
            (KafkaError::OffsetMovedToTieredStorage, RemoteRecords::SkipMoved | RemoteRecords::SkipAll) => {
                Remedy::StartBehindRemote
            }
            (KafkaError::OffsetOutOfRange, RemoteRecords::SkipAll) if asked.fetch_offset == 0 => {
                Remedy::StartBehindRemote
            }
            (KafkaError::OffsetOutOfRange, _) => Remedy::AskLogRange,
            (KafkaError::CorruptMessage, _) => Remedy::PassDamage,
            _ => Remedy::Wait,
        }
    }
}

/// Why a replica is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The leader has refused, or the follower's disk.
    Error(KafkaError),
    /// The leader's answer for this offset has not moved the replica: its first batch has a damaged leader epoch, say.
    NoProgress(i64),
}

impl Obstacle {
    /// What keeps a replica at `position` after it has taken over an answer to `asked` that has records, or says that the logs part.
    pub fn after_news(asked: &FetchPosition, position: Option<FetchPosition>) -> Option<Obstacle> {
        (position == Some(*asked)).then_some(Obstacle::NoProgress(asked.fetch_offset))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Error(error) => f.write_str(error.name()),
            Obstacle::NoProgress(offset) => write!(f, "an unusable answer of the leader for offset {offset}"),
        }
    }
}

/// The replicas that are left out, or were and have had no good answer since.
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

    /// Leaves a replica out for a while, each time for longer.
    pub fn put_off(&mut self, key: K, now_ms: u64) {
        let first = Delay { since_ms: now_ms, until_ms: now_ms, length_ms: 0, logged_ms: None };
        let delay = self.delayed.entry(key).or_insert(first);
        delay.length_ms = next_backoff_ms(delay.length_ms, self.backoff_ms_max);
        delay.until_ms = now_ms.saturating_add(delay.length_ms);
    }

    /// Whether an operator is to be told of a replica now. If so, that counts as done.
    pub fn take_warning(&mut self, key: K, now_ms: u64) -> bool {
        let has_lasted = |since_ms: u64| now_ms.saturating_sub(since_ms) >= WARNING_INTERVAL_MS;
        let is_due = self.delayed.get(&key).is_some_and(|delay| has_lasted(delay.since_ms))
            && self.warned_ms.is_none_or(has_lasted);
        if is_due {
            self.warned_ms = Some(now_ms);
        }
        is_due
    }

    /// Whether the error for which a replica was just put off is to be logged. If so, that counts as done.
    pub fn take_error(&mut self, key: K, now_ms: u64) -> bool {
        let Some(delay) = self.delayed.get_mut(&key) else { return true };
        let is_due = delay.logged_ms.is_none_or(|at_ms| now_ms.saturating_sub(at_ms) >= WARNING_INTERVAL_MS);
        if is_due {
            delay.logged_ms = Some(now_ms);
        }
        is_due
    }

    /// A replica has had a good answer, has another leader epoch, or is gone.
    pub fn forget(&mut self, key: K) {
        self.delayed.remove(&key);
    }

    pub fn is_left_out(&self, key: K, now_ms: u64) -> bool {
        self.delayed.get(&key).is_some_and(|delay| delay.until_ms > now_ms)
    }

    /// Those that were left out long enough.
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
    fn a_replica_that_stays_stuck_is_asked_for_ever_more_seldom_and_named_every_ten_seconds() {
        let (mut delays, mut now_ms) = (Delays::new(1_000), 0);
        let (mut waits, mut warnings, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        while now_ms < 25_000 {
            warnings.extend(delays.take_warning(7, now_ms).then_some(now_ms));
            delays.put_off(7, now_ms);
            errors.extend(delays.take_error(7, now_ms).then_some(now_ms));
            let end_ms = delays.next_end_ms(now_ms, u64::MAX).expect("it is left out");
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
