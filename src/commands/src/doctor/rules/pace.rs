//! Compares a consumer's progress with the producers', between commits that the command has seen.
//!
//! A fixed interval holds one periodic commit more or less, depending on when it begins. Between two commits, that makes
//! no difference. Polls do not show the exact time of a commit, so the producers' figure has two bounds. The command
//! watches until both give the same verdict, or until they are too close to matter.

use crate::doctor::snapshot::Polls;
use ottla_client::TopicPartition;
use std::time::Duration;

/// A consumer keeps up if it reads at this fraction of the producers' rate. The rest allows for uneven traffic.
const RATE_FRACTION_MIN: f64 = 0.9;
/// A smaller growth of the lag says nothing about rates.
const GROWTH_MIN: i64 = 10;

/// The sums over a consumer's partitions in one poll.
#[derive(Clone, Copy)]
struct Point {
    time: Duration,
    committed: i64,
    end: i64,
}

/// The commits of one consumer, each as the polls before and after it.
pub(super) struct Commits(Vec<(Point, Point)>);

/// What happened between a consumer's first and last commit, in offsets.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub duration: Duration,
    pub consumed: i64,
    pub written_min: i64,
    written_max: i64,
}

impl Pace {
    fn is_slower_than(self, written: i64) -> bool {
        (self.consumed as f64) < written as f64 * RATE_FRACTION_MIN
    }

    fn has_lag_grown(self) -> bool {
        self.written_min.saturating_sub(self.consumed) >= GROWTH_MIN
    }

    fn is_certain(self) -> bool {
        !self.is_slower_than(self.written_max) || self.is_slower_than(self.written_min) && self.has_lag_grown()
    }
}

impl Commits {
    /// Returns the commits of `group` in `partitions`. There are none if it has been rewound.
    pub(super) fn of(polls: &Polls, group: &str, partitions: &[&TopicPartition]) -> Commits {
        let series = |partition: &&TopicPartition| {
            let committed = polls.committed.get(group)?.get(*partition)?;
            committed.iter().flatten().is_sorted().then_some((committed, polls.ends.get(*partition)?))
        };
        let all: Vec<_> = partitions.iter().map(series).collect::<Option<_>>().unwrap_or_default();
        let point = |(index, &time): (usize, &Duration)| {
            all.iter().try_fold(Point { time, committed: 0, end: 0 }, |sum, (committed, ends)| {
                let committed = sum.committed.saturating_add((*committed.get(index)?)?);
                Some(Point { time, committed, end: sum.end.saturating_add((*ends.get(index)?)?) })
            })
        };
        let points = Vec::from_iter(polls.times.iter().enumerate().filter_map(point));
        let commits = points.windows(2).filter(|pair| pair[0].committed != pair[1].committed);
        Commits(commits.map(|pair| (pair[0], pair[1])).collect())
    }

    /// Whether the next commit may change the verdict. A single one must have left more unread than it has advanced.
    pub(super) fn needs_another(&self, interval: Duration) -> bool {
        match self.0[..] {
            [(before, after)] => {
                before.end.saturating_sub(after.committed) > after.committed.saturating_sub(before.committed)
            }
            _ => self.pace(interval).is_some_and(|pace| !pace.is_certain()),
        }
    }

    /// Returns the pace of a consumer whose lag has certainly grown, unless it is certainly fast enough.
    pub(super) fn too_slow(&self, interval: Duration) -> Option<Pace> {
        self.pace(interval).filter(|pace| pace.has_lag_grown() && pace.is_slower_than(pace.written_max))
    }

    /// Returns the pace of a consumer that needs more than `interval` for its lag.
    fn pace(&self, interval: Duration) -> Option<Pace> {
        let [(before_first, first), .., (before_last, last)] = self.0[..] else { return None };
        let duration = last.time.saturating_sub(first.time);
        let consumed = last.committed.saturating_sub(first.committed);
        let written_min = before_last.end.saturating_sub(first.end);
        let written_max = last.end.saturating_sub(before_first.end);
        let lag = before_first.end.saturating_sub(first.committed);
        let has_backlog = lag as f64 * duration.as_secs_f64() > consumed as f64 * interval.as_secs_f64();
        has_backlog.then_some(Pace { duration, consumed, written_min, written_max })
    }
}
