//! The node's clock for the broker and the client: instants, sleeps and timeouts, with the same interface as tokio's.
//!
//! A node uses the system clock, unless it is started with a [`MovableClock`]. That clock is stored in a thread-local
//! of the node's threads. So each node in a process can have its own clock, and callers need not pass it around.
//!
//! Invariant: nothing else in this crate, the client or the broker reads the system clock or uses tokio's timers. Their
//! `clippy.toml` enforces that. Advancing the clock deliberately does not wake blocked threads. The controller thread
//! notices the change at its next message or deadline.

#![allow(clippy::disallowed_methods)]

use ottla_base::clock::{Clock, Now, SystemClock};
use ottla_base::sync::lock;
use pin_project_lite::pin_project;
use std::cell::OnceCell;
use std::future::poll_fn;
use std::io;
use std::ops::Add;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;
use tokio::task::coop;

/// A duration that stands for "never", but can be added to an instant without overflow.
const FAR: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

thread_local! {
    static OF_THREAD: OnceCell<Arc<MovableClock>> = const { OnceCell::new() };
}

/// The system clock plus an offset that tests can advance.
#[derive(Debug, Default)]
pub struct MovableClock {
    machine: SystemClock,
    ahead_ms: AtomicU64,
    wall_offset_ms: i64,
    moved: Arc<Notify>,
}

impl MovableClock {
    /// Creates a clock whose wall time starts at `wall_ms`.
    pub fn starting_at(wall_ms: i64) -> MovableClock {
        let clock = MovableClock::default();
        MovableClock { wall_offset_ms: wall_ms.saturating_sub(clock.now().wall_ms), ..clock }
    }

    /// Advances the monotonic and the wall clock, and wakes the tasks whose deadlines have passed.
    pub fn advance(&self, by: Duration) {
        self.ahead_ms.fetch_add(by.min(FAR).as_millis() as u64, Ordering::SeqCst);
        self.moved.notify_waiters();
    }

    fn ahead(&self) -> Duration {
        Duration::from_millis(self.ahead_ms.load(Ordering::SeqCst))
    }
}

impl Clock for MovableClock {
    fn now(&self) -> Now {
        let now = self.machine.now().plus_ms(self.ahead_ms.load(Ordering::SeqCst));
        Now { wall_ms: now.wall_ms.saturating_add(self.wall_offset_ms), ..now }
    }
}

/// Returns a function that installs `clock` for the calling thread. Each thread of the node runs it first.
pub fn thread_start(clock: Option<Arc<MovableClock>>) -> impl Fn() + Send + Sync {
    move || {
        if let Some(clock) = &clock {
            OF_THREAD.with(|own| drop(own.set(Arc::clone(clock))));
        }
    }
}

/// A moment on the node's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(tokio::time::Instant);

impl Instant {
    pub fn now() -> Instant {
        let now = tokio::time::Instant::now();
        Instant(OF_THREAD.with(|own| own.get().map_or(now, |clock| now + clock.ahead())))
    }

    /// Returns the time since `earlier`, or zero if `earlier` is later than this instant.
    pub fn duration_since(self, earlier: Instant) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }

    pub fn elapsed(self) -> Duration {
        Instant::now().duration_since(self)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration.min(FAR))
    }
}

pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(Instant::now() + duration)
}

pub fn sleep_until(deadline: Instant) -> Sleep {
    Sleep { deadline, timer: tokio::time::sleep_until(deadline.0), moved: None }
}

/// Waits until the deadline, or for ever if there is none.
pub async fn at(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

pin_project! {
    /// A future that completes at its deadline.
    #[derive(Debug)]
    #[must_use]
    pub struct Sleep {
        deadline: Instant,
        #[pin]
        timer: tokio::time::Sleep,
        // Completes when a movable clock is next advanced.
        moved: Option<Pin<Box<OwnedNotified>>>,
    }
}

impl Sleep {
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    pub fn reset(self: Pin<&mut Self>, deadline: Instant) {
        let this = self.project();
        (*this.deadline, *this.moved) = (deadline, None);
        this.timer.reset(deadline.0);
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        if let Some(clock) = OF_THREAD.with(|own| own.get().cloned()) {
            while this.moved.as_mut().is_none_or(|moved| moved.as_mut().poll(cx).is_ready()) {
                // Subscribe before reading the clock, so that an advance in between is not missed.
                *this.moved = Some(Box::pin(Arc::clone(&clock.moved).notified_owned()));
                let left = this.deadline.duration_since(Instant::now());
                this.timer.as_mut().reset(tokio::time::Instant::now() + left);
            }
        }
        crate::shutdown::poll_timer(|| this.timer.poll(cx))
    }
}

/// The error of a [`timeout`] that has expired.
#[derive(Debug, PartialEq, Eq)]
pub struct Elapsed;

impl From<Elapsed> for io::Error {
    fn from(_: Elapsed) -> io::Error {
        io::ErrorKind::TimedOut.into()
    }
}

pub fn timeout<F: Future>(limit: Duration, work: F) -> Timeout<F> {
    timeout_at(Instant::now() + limit, work)
}

pub fn timeout_at<F: Future>(deadline: Instant, work: F) -> Timeout<F> {
    Timeout { work, limit: sleep_until(deadline) }
}

pin_project! {
    /// A future that returns the result of `work`, or an error if the deadline passes first.
    #[derive(Debug)]
    #[must_use]
    pub struct Timeout<F> {
        #[pin]
        work: F,
        #[pin]
        limit: Sleep,
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        poll_timeout(this.work, this.limit, cx)
    }
}

fn poll_timeout<F: Future>(
    work: Pin<&mut F>,
    limit: Pin<&mut Sleep>,
    cx: &mut Context<'_>,
) -> Poll<Result<F::Output, Elapsed>> {
    let had_budget = coop::has_budget_remaining();
    match work.poll(cx) {
        Poll::Ready(result) => Poll::Ready(Ok(result)),
        // Poll the timer outside tokio's cooperative budget. Otherwise work that uses up the budget in every poll
        // would never time out.
        Poll::Pending if had_budget => pin!(coop::unconstrained(limit)).poll(cx).map(|()| Err(Elapsed)),
        Poll::Pending => limit.poll(cx).map(|()| Err(Elapsed)),
    }
}

/// One timer for a series of timeouts that rarely expire.
///
/// A new timer costs a system call if it is the runtime's earliest. This one stays registered between its uses, and
/// postponing it takes no lock. It may wake its last user once more, at that user's deadline.
#[derive(Debug, Default)]
pub struct ReusableTimer(Mutex<Option<Pin<Box<Sleep>>>>);

impl ReusableTimer {
    /// Like [`timeout_at`]. Concurrent callers get separate timers.
    pub async fn timeout_at<F: Future>(&self, deadline: Instant, work: F) -> Result<F::Output, Elapsed> {
        let mut limit = lock(&self.0).take().unwrap_or_else(|| Box::pin(sleep_until(deadline)));
        limit.as_mut().reset(deadline);
        let mut work = pin!(work);
        let result = poll_fn(|cx| poll_timeout(work.as_mut(), limit.as_mut(), cx)).await;
        *lock(&self.0) = Some(limit);
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::task::yield_now;

    #[tokio::test]
    async fn a_reused_timer_follows_the_deadline_of_each_caller() {
        let timer = ReusableTimer::default();
        let completing = || timer.timeout_at(Instant::now() + Duration::from_secs(3600), yield_now());
        let expiring = || timer.timeout_at(Instant::now() + Duration::from_millis(1), pending::<()>());
        assert_eq!(completing().await, Ok(()));
        assert_eq!(expiring().await, Err(Elapsed));
        assert_eq!(completing().await, Ok(()));
        assert_eq!(tokio::join!(expiring(), completing()), (Err(Elapsed), Ok(())));
    }
}
