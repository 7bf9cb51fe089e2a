//! Clocks. State machines receive the time as a [`Now`] with every input, and never read a clock themselves.

use chrono::{DateTime, FixedOffset, Local, Utc};
use ottla_os::clock::{monotonic, since_epoch};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

/// One reading of both clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Now {
    /// Milliseconds on a clock that never goes back. For timeouts, sessions and deadlines.
    pub mono_ms: u64,
    /// Milliseconds since the Unix epoch; may jump. For record timestamps, retention and offset expiry.
    pub wall_ms: i64,
    /// How far a test has moved `wall_ms` ahead of the machine's time, by which clients stamp their records.
    pub ahead_ms: i64,
}

impl Now {
    /// Returns this reading with both clocks advanced by `ms`.
    #[must_use]
    pub fn plus_ms(self, ms: u64) -> Now {
        Now {
            mono_ms: self.mono_ms.saturating_add(ms),
            wall_ms: self.wall_ms.saturating_add(i64::try_from(ms).unwrap_or(i64::MAX)),
            ..self
        }
    }
}

/// The source of [`Now`] for the code that drives a state machine. Tests supply a clock that they advance manually.
pub trait Clock: Send + Sync + std::fmt::Debug {
    /// Reads both clocks.
    fn now(&self) -> Now;
}

/// The machine's clocks.
#[derive(Debug)]
pub struct SystemClock {
    origin: Duration,
}

impl SystemClock {
    /// Starts the monotonic clock at zero.
    pub fn new() -> SystemClock {
        SystemClock { origin: monotonic() }
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        SystemClock::new()
    }
}

impl Clock for SystemClock {
    #[inline]
    fn now(&self) -> Now {
        let mono = monotonic().saturating_sub(self.origin).as_millis();
        let wall = since_epoch().as_millis();
        Now {
            mono_ms: u64::try_from(mono).unwrap_or(u64::MAX),
            wall_ms: i64::try_from(wall).unwrap_or(i64::MAX),
            ahead_ms: 0,
        }
    }
}

/// The time that tests have skipped. It applies to the client state on a node: records, groups, transactions, locks.
#[derive(Debug, Default)]
pub struct Skipped {
    mono_ms: AtomicU64,
    wall_ms: AtomicI64,
}

impl Skipped {
    pub fn skip(&self, ms: u64) {
        self.wall_ms.fetch_add(i64::try_from(ms).unwrap_or(i64::MAX), Ordering::SeqCst);
        self.mono_ms.fetch_add(ms, Ordering::SeqCst);
    }

    /// Resets the wall clock to the system time. The monotonic clock stays ahead, since it cannot go back.
    pub fn forget(&self) {
        self.wall_ms.store(0, Ordering::SeqCst);
    }

    pub fn ahead_ms(&self) -> i64 {
        self.wall_ms.load(Ordering::SeqCst)
    }

    /// Returns `now` with the skipped time added to both clocks.
    pub fn after(&self, now: Now) -> Now {
        let mono_ms = now.mono_ms.saturating_add(self.mono_ms.load(Ordering::SeqCst));
        Now { mono_ms, ..self.after_on_calendar(now) }
    }

    /// Returns `now` with the skipped time added to the wall clock only.
    pub fn after_on_calendar(&self, now: Now) -> Now {
        let ahead_ms = self.ahead_ms();
        Now { wall_ms: now.wall_ms.saturating_add(ahead_ms), ahead_ms, ..now }
    }
}

/// A clock that is ahead of another by what was skipped.
#[derive(Debug)]
pub struct SkippingClock {
    pub clock: Arc<dyn Clock>,
    pub skipped: Arc<Skipped>,
    /// [`Skipped::after`] or [`Skipped::after_on_calendar`].
    pub after: fn(&Skipped, Now) -> Now,
}

impl Clock for SkippingClock {
    fn now(&self) -> Now {
        (self.after)(&self.skipped, self.clock.now())
    }
}

/// Converts `time` to the local time zone, for display. `TZ` overrides that zone, except on Windows.
pub fn local(time: DateTime<Utc>) -> DateTime<FixedOffset> {
    time.with_timezone(&Local).fixed_offset()
}

/// Formats `time` as the log does, in the local time zone.
pub fn log_time(time: DateTime<Utc>) -> impl std::fmt::Display {
    local(time).format("%Y-%m-%d %H:%M:%S,%3f")
}
