//! Decides when free memory is returned to the operating system, and when to warn about the memory limit. Pure.
//!
//! Counting the bytes in use would slow down every allocation. But only work can free memory, so a release follows any
//! work, which the CPU time of the process reveals. A busy node releases rarely, because it would soon fault the same
//! pages in again, unless it is near its limit.

use std::time::Duration;

/// A process with less memory than this has nothing worth returning.
const RELEASE_BYTES_MIN: u64 = 8 << 20;
/// Heartbeats and empty fetches take less than this fraction of a core.
const IDLE_DIVISOR: u32 = 50;
/// A node that takes more than this fraction of a core is busy.
const BUSY_DIVISOR: u32 = 4;
/// The CPU time above the idle rate that counts as work.
const WORK_MIN: Duration = Duration::from_millis(20);
/// The most time for which the idle rate is deducted at once, so that a long sleep does not hide the work after it.
const IDLE_CREDIT_MAX: Duration = Duration::from_secs(2);

/// The least time between two releases of a quiet and of a busy node.
const QUIET_PAUSE: Duration = Duration::from_secs(10);
const BUSY_PAUSE: Duration = Duration::from_secs(60);
/// After this time a release is due anyway, for memory that was freed with too little work to notice.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// A pause is at least this many times as long as the last release took, normally and near the limit.
const COST_FACTOR: u32 = 500;
const URGENT_COST_FACTOR: u32 = 10;

/// The time between two checks after work, normally and above a third of the limit.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(100);
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Nothing is pending, so the next check needs no timer.
    Idle,
    CheckAfter(Duration),
    Release,
}

/// All times are since the start of the node.
#[derive(Debug, Default)]
pub(super) struct Policy {
    limit_bytes: Option<u64>,
    checked: Duration,
    cpu_time: Duration,
    cpu_time_above_idle: Duration,
    /// Whether the node has worked since the last release.
    has_worked: bool,
    released: Option<Duration>,
    release_cost: Duration,
    /// The lowest memory use since the last release.
    lowest_bytes: u64,
    was_state_too_large: bool,
    warned: Option<Duration>,
}

impl Policy {
    pub(super) fn new(limit_bytes: Option<u64>) -> Policy {
        Policy { limit_bytes, ..Policy::default() }
    }

    /// `measure` returns the anonymous memory, if the system reports it. It is not called while the node is idle.
    pub(super) fn check(
        &mut self,
        now: Duration,
        cpu_time: Duration,
        measure: impl FnOnce() -> Option<u64>,
    ) -> Decision {
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.checked, now));
        let used = cpu_time.saturating_sub(std::mem::replace(&mut self.cpu_time, cpu_time));
        let idle = elapsed.min(IDLE_CREDIT_MAX) / IDLE_DIVISOR;
        self.cpu_time_above_idle = (self.cpu_time_above_idle + used).saturating_sub(idle);
        if self.cpu_time_above_idle >= WORK_MIN {
            (self.has_worked, self.cpu_time_above_idle) = (true, Duration::ZERO);
        }
        let paused = now.saturating_sub(self.released.unwrap_or_default());
        if !self.has_worked && paused < PAUSE_MAX {
            return Decision::Idle;
        }
        let bytes = measure().unwrap_or(RELEASE_BYTES_MIN);
        self.lowest_bytes = self.lowest_bytes.min(bytes);
        if bytes < RELEASE_BYTES_MIN {
            self.has_worked = false;
            if paused >= PAUSE_MAX {
                self.released = Some(now);
            }
            return Decision::Idle;
        }
        let limit = self.limit_bytes.unwrap_or(u64::MAX);
        let is_busy = used > elapsed / BUSY_DIVISOR;
        let pause = if self.is_near_limit(bytes) && bytes - self.lowest_bytes > limit / 32 {
            self.release_cost * URGENT_COST_FACTOR
        } else if is_busy {
            BUSY_PAUSE.max(self.release_cost * COST_FACTOR)
        } else {
            self.released.map_or(Duration::ZERO, |_| QUIET_PAUSE.max(self.release_cost * COST_FACTOR))
        };
        if paused >= pause.min(PAUSE_MAX) {
            // The work of a busy node may end during the release, where it is not measured.
            self.has_worked = is_busy;
            return Decision::Release;
        }
        Decision::CheckAfter(if bytes > limit / 3 { CHECK_INTERVAL_MIN } else { CHECK_INTERVAL })
    }

    /// Notes an event that frees much memory with little CPU time.
    pub(crate) fn note_work(&mut self) {
        self.has_worked = true;
    }

    /// Records a release that took `cost` of CPU time and left `bytes`. No CPU time up to `cpu_time` counts as work:
    /// `cost` covers only one thread, and the time of the others would make each release cause the next.
    pub(crate) fn on_released(&mut self, now: Duration, cpu_time: Duration, cost: Duration, bytes: u64) {
        self.cpu_time = cpu_time;
        self.released = Some(now);
        self.release_cost = cost;
        self.lowest_bytes = bytes;
    }

    /// Whether to warn that `state_bytes`, which remain outside the budgets after a release, leave them too little.
    /// That must be so twice in a row, because a large request can end between the measurements of memory and budgets.
    pub(crate) fn should_warn(&mut self, now: Duration, state_bytes: u64) -> bool {
        let is_too_large = self.is_near_limit(state_bytes);
        let was_too_large = std::mem::replace(&mut self.was_state_too_large, is_too_large);
        let warns = is_too_large && was_too_large && self.warned.is_none_or(|at| now >= at + WARNING_INTERVAL);
        if warns {
            self.warned = Some(now);
        }
        warns
    }

    pub(crate) fn is_near_limit(&self, bytes: u64) -> bool {
        self.limit_bytes.is_some_and(|limit| bytes > limit / 3 * 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs phases of (seconds, CPU milliseconds per second, MiB), and returns the seconds with a release. Each release
    /// takes `cost_ms`, and 100 ms on other threads, and leaves at most 90 MiB.
    fn releases(limit_mib: Option<u64>, cost_ms: u64, phases: &[(u64, u64, u64)]) -> Vec<u64> {
        let mut policy = Policy::new(limit_mib.map(|mib| mib << 20));
        let (mut now, mut cpu_time, mut releases) = (Duration::ZERO, Duration::ZERO, Vec::new());
        for &(seconds, cpu_ms, mib) in phases {
            for _ in 0..seconds {
                now += Duration::from_secs(1);
                cpu_time += Duration::from_millis(cpu_ms);
                if policy.check(now, cpu_time, || Some(mib << 20)) == Decision::Release {
                    cpu_time += Duration::from_millis(cost_ms + 100);
                    policy.on_released(now, cpu_time, Duration::from_millis(cost_ms), mib.min(90) << 20);
                    releases.push(now.as_secs());
                }
            }
        }
        releases
    }

    #[test]
    fn memory_is_released_once_after_each_piece_of_work() {
        assert_eq!(releases(None, 1, &[(3, 900, 150), (2, 10, 150), (1, 60, 150), (300, 10, 150)]), [4, 14]);
        assert_eq!(releases(None, 100, &[(3, 900, 150), (700, 10, 150)]), [4, 604]);
        assert!(releases(None, 1, &[(3, 900, 5), (700, 10, 5)]).is_empty());
    }

    #[test]
    fn an_idle_node_sets_no_timer_and_measures_nothing() {
        let mut policy = Policy::new(Some(128 << 20));
        for second in 1..600 {
            let (now, cpu_time) = (Duration::from_secs(second), Duration::from_millis(15 * second));
            assert_eq!(policy.check(now, cpu_time, || panic!("measured")), Decision::Idle);
        }
    }

    #[test]
    fn a_busy_node_releases_rarely_unless_it_grows_near_its_limit() {
        assert_eq!(releases(None, 1, &[(130, 900, 150)]), [60, 120]);
        assert_eq!(releases(None, 400, &[(300, 900, 150)]), [60, 260]);
        assert_eq!(releases(Some(128), 1, &[(5, 900, 60), (2, 900, 100), (20, 900, 91)]), [6, 7]);
    }

    #[test]
    fn state_that_stays_too_large_is_reported_every_ten_minutes() {
        let warnings = |limit_bytes| {
            let mut policy = Policy::new(limit_bytes);
            let samples = [(1, 90), (2, 50), (3, 90), (4, 90), (5, 90), (604, 90)].into_iter();
            Vec::from_iter(samples.filter(|(at, bytes)| policy.should_warn(Duration::from_secs(*at), *bytes)))
        };
        assert_eq!(warnings(Some(128)), [(4, 90), (604, 90)]);
        assert!(warnings(None).is_empty());
    }
}
