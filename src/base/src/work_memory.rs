//! The budget for work whose size a client or a disk decides: decompression, compaction, lookups and the like.
//!
//! A *job* is what one thread has reserved. Its first [`FREE_BYTES`] take no lock and never wait, so callers limit the
//! number of threads. Beyond that, a job takes from a shared part of the budget. If that is short, it waits for the
//! *turn*, which one job has at a time, and which entitles it to the most that a job may have.
//!
//! Invariants:
//! - The job with the turn never waits. So jobs can grow step by step, and hold several reservations, without a
//!   deadlock.
//! - Whether a job is too large depends only on its own size.
//! - A data worker must not wait, so it runs its jobs with [`inline`]. Other threads may wait.
//! - Do not hold a reservation while waiting for another thread that may need one.
//!
//! Until [`limit`] is called, as in a tool or the simulator, nothing waits and nothing is denied.

use crate::sync::{Mutex, MutexGuard};
use parking_lot::Condvar;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use thiserror::Error;

/// What each job may have outside the budget. It covers a small batch in any codec.
pub(crate) const FREE_BYTES: usize = 512 << 10;
/// What a job may have within [`inline`]. No budget counts it, but the memory limit bounds the number of workers.
pub const INLINE_BYTES: usize = 8 << 20;
/// How long a request waits for the turn. That is the default timeout of Kafka's clients.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

static OF_PROCESS: LazyLock<Arc<Budget>> = LazyLock::new(|| Budget::new(usize::MAX, usize::MAX));

thread_local! {
    static JOB: RefCell<Arc<Job>> = RefCell::new(Job::new(&OF_PROCESS));
    static SCOPE: Cell<Scope> = const { Cell::new(Scope { kind: Kind::Background, denied: None }) };
}

/// Why memory was not reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Denied {
    #[error(
        "it needs more than {} MiB of memory, which is the most that the node's memory limit leaves for one batch or \
         query. Give the container or machine more memory, and raise memory.limit.bytes if it is set",
        limit_bytes >> 20
    )]
    TooLarge { limit_bytes: usize },
    #[error("the memory for large batches and queries was in use for too long. Try again")]
    Busy,
}

impl Denied {
    /// The size that the job has exceeded.
    pub fn limit_bytes(self) -> usize {
        match self {
            Denied::TooLarge { limit_bytes } => limit_bytes,
            Denied::Busy => FREE_BYTES,
        }
    }
}

/// Sizes the budget of the process: `shared_bytes` for all jobs together, and `job_bytes` for the one with the turn.
pub fn limit(shared_bytes: usize, job_bytes: usize) {
    OF_PROCESS.state.lock().shared_bytes_max = shared_bytes;
    OF_PROCESS.job_bytes_max.store(job_bytes, Relaxed);
}

/// Returns the bytes that are reserved from the budget of the process.
pub fn used_bytes() -> usize {
    OF_PROCESS.used_bytes()
}

/// Runs `work` without a lock and without waiting. Returns `None` if it asked for more than [`INLINE_BYTES`], and
/// must be repeated on a thread that may wait.
pub fn inline<T>(work: impl FnOnce() -> T) -> Option<T> {
    scoped(Kind::Inline, work).ok()
}

/// Runs `work` for a client, which waits only as long as the client would. Fails if any reservation in it was denied,
/// whatever `work` made of that.
pub fn for_request<T>(work: impl FnOnce() -> T) -> Result<T, Denied> {
    scoped(Kind::Request, work)
}

/// As [`for_request`], but waits for as long as it takes.
pub fn in_background<T>(work: impl FnOnce() -> T) -> Result<T, Denied> {
    scoped(Kind::Background, work)
}

fn scoped<T>(kind: Kind, work: impl FnOnce() -> T) -> Result<T, Denied> {
    let outer = SCOPE.get();
    // A worker must not wait, whatever the code that it calls would do on another thread.
    let kind = if outer.kind == Kind::Inline { Kind::Inline } else { kind };
    SCOPE.set(Scope { kind, denied: None });
    let result = work();
    let denied = SCOPE.get().denied;
    SCOPE.set(Scope { denied: outer.denied.or(denied.filter(|_| outer.kind == Kind::Inline)), ..outer });
    denied.map_or(Ok(result), Err)
}

#[derive(Clone, Copy)]
struct Scope {
    kind: Kind,
    denied: Option<Denied>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Inline,
    Request,
    Background,
}

/// Memory that is reserved until this is dropped. It belongs to the job of the thread on which it first grew.
#[derive(Debug, Default)]
pub struct Reservation {
    job: Option<Arc<Job>>,
    bytes: usize,
}

impl Reservation {
    /// Reserves `bytes`. This may block the thread.
    pub fn new(bytes: usize) -> Result<Reservation, Denied> {
        let mut reservation = Reservation::default();
        reservation.resize(bytes).map(|()| reservation)
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Makes the reservation at least `bytes` large. This may block the thread.
    #[inline]
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), Denied> {
        if bytes > self.bytes { self.resize(bytes) } else { Ok(()) }
    }

    /// Changes the size of the reservation, which stays as it was after an error. Only growth may block or fail.
    pub fn resize(&mut self, bytes: usize) -> Result<(), Denied> {
        if bytes == self.bytes {
            return Ok(());
        }
        let job = self.job.get_or_insert_with(|| JOB.with_borrow(Arc::clone));
        if bytes < self.bytes {
            job.shrink(self.bytes - bytes);
        } else if let Err(denied) = job.grow(bytes - self.bytes) {
            SCOPE.set(Scope { denied: Some(denied), ..SCOPE.get() });
            return Err(denied);
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(job) = &self.job {
            job.shrink(self.bytes);
        }
    }
}

#[derive(Debug)]
struct Job {
    budget: Arc<Budget>,
    /// The sum of the job's reservations.
    held: AtomicUsize,
    /// The part of `held` that the budget counts. It changes only under the budget's lock.
    counted: AtomicUsize,
}

impl Job {
    fn new(budget: &Arc<Budget>) -> Arc<Job> {
        Arc::new(Job { budget: Arc::clone(budget), held: AtomicUsize::new(0), counted: AtomicUsize::new(0) })
    }

    fn id(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }

    fn grow(&self, bytes: usize) -> Result<(), Denied> {
        let held = self.held.load(Relaxed).saturating_add(bytes);
        let kind = SCOPE.get().kind;
        let job_bytes_max = self.budget.job_bytes_max.load(Relaxed);
        let limit_bytes = if kind == Kind::Inline { INLINE_BYTES.min(job_bytes_max) } else { job_bytes_max };
        if held > limit_bytes {
            return Err(Denied::TooLarge { limit_bytes });
        }
        if kind != Kind::Inline && held > FREE_BYTES {
            self.budget.take(self, held - FREE_BYTES, (kind == Kind::Request).then_some(self.budget.timeout))?;
        }
        self.held.fetch_add(bytes, Relaxed);
        Ok(())
    }

    fn shrink(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Relaxed);
        if self.counted.load(Relaxed) > 0 {
            self.budget.give_back(self);
        }
    }
}

/// A process has one budget. Tests make their own.
#[derive(Debug)]
pub struct Budget {
    job_bytes_max: AtomicUsize,
    timeout: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    shared_bytes_max: usize,
    shared_bytes: usize,
    /// The job that has the turn, and its bytes, of which none are in `shared_bytes`.
    turn: Option<(usize, usize)>,
    /// The jobs that wait, in the order of their arrival.
    waiting: VecDeque<usize>,
    peak_bytes: usize,
}

impl State {
    fn used_bytes(&self) -> usize {
        self.shared_bytes + self.turn.map_or(0, |(_, bytes)| bytes)
    }

    /// Lets the budget count `bytes` for `job` in place of what it counts now, if that is possible without waiting.
    fn try_count(&mut self, job: &Job, bytes: usize) -> bool {
        let has_turn = self.turn.is_some_and(|(id, _)| id == job.id());
        let others = self.shared_bytes - if has_turn { 0 } else { job.counted.load(Relaxed) };
        let is_shrinking = !has_turn && bytes <= job.counted.load(Relaxed);
        if is_shrinking || bytes <= self.shared_bytes_max.saturating_sub(others) {
            self.shared_bytes = others + bytes;
            self.turn = self.turn.filter(|_| !has_turn);
        } else if has_turn || self.turn.is_none() && self.waiting.front().is_none_or(|id| *id == job.id()) {
            self.shared_bytes = others;
            self.turn = Some((job.id(), bytes));
        } else {
            return false;
        }
        job.counted.store(bytes, Relaxed);
        self.peak_bytes = self.peak_bytes.max(self.used_bytes());
        true
    }
}

impl Budget {
    pub fn new(shared_bytes: usize, job_bytes: usize) -> Arc<Budget> {
        Budget::with_timeout(shared_bytes, job_bytes, REQUEST_TIMEOUT)
    }

    fn with_timeout(shared_bytes: usize, job_bytes: usize, timeout: Duration) -> Arc<Budget> {
        let state = Mutex::new(State { shared_bytes_max: shared_bytes, ..State::default() });
        Arc::new(Budget { job_bytes_max: AtomicUsize::new(job_bytes), timeout, state, changed: Condvar::new() })
    }

    /// Runs `work` as a job of this budget.
    pub fn enter<T>(self: &Arc<Budget>, work: impl FnOnce() -> T) -> T {
        let outer = JOB.replace(Job::new(self));
        let result = work();
        JOB.set(outer);
        result
    }

    pub fn used_bytes(&self) -> usize {
        self.state.lock().used_bytes()
    }

    /// Returns the most that was ever reserved at once.
    pub fn peak_bytes(&self) -> usize {
        self.state.lock().peak_bytes
    }

    fn take(&self, job: &Job, bytes: usize, timeout: Option<Duration>) -> Result<(), Denied> {
        let mut state = self.state.lock();
        let is_counted = state.try_count(job, bytes) || self.wait(&mut state, job, bytes, timeout);
        // A job that has got the turn has left its bytes of the shared part to others.
        self.changed.notify_all();
        if is_counted { Ok(()) } else { Err(Denied::Busy) }
    }

    fn wait(&self, state: &mut MutexGuard<'_, State>, job: &Job, bytes: usize, timeout: Option<Duration>) -> bool {
        state.waiting.push_back(job.id());
        let mut is_counted = false;
        let must_wait = |state: &mut State| {
            is_counted = state.try_count(job, bytes);
            !is_counted
        };
        match timeout {
            Some(timeout) => drop(self.changed.wait_while_for(state, must_wait, timeout)),
            None => self.changed.wait_while(state, must_wait),
        }
        state.waiting.retain(|id| *id != job.id());
        is_counted
    }

    fn give_back(&self, job: &Job) {
        let mut state = self.state.lock();
        let bytes = job.held.load(Relaxed).saturating_sub(FREE_BYTES);
        if bytes < job.counted.load(Relaxed) {
            state.try_count(job, bytes);
            self.changed.notify_all();
        }
    }
}

#[cfg(test)]
mod tests;
