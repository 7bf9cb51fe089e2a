//! Shuts a runtime down safely while some of its tasks are blocked.
//!
//! tokio stops its timers once all workers have stopped. A task that is in `block_in_place` at that moment is no longer
//! on a worker, so it continues afterwards and would panic at its next timer. Here that timer stays pending instead, and
//! tokio then cancels the task.

use std::cell::Cell;
use std::ops::Deref;
use std::sync::{PoisonError, RwLock};
use std::task::Poll;
use std::time::Duration;
use tokio::runtime::{Handle, Id};

/// The runtimes that are shutting down, or that have left a blocked thread behind.
static STOPPING: RwLock<Vec<Id>> = RwLock::new(Vec::new());

thread_local! {
    /// Other threads cannot outlive the timers, and so need no lock.
    static HAS_BLOCKED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `work` on this thread, while another thread takes over its tasks.
pub fn block_in_place<R>(work: impl FnOnce() -> R) -> R {
    HAS_BLOCKED.set(true);
    tokio::task::block_in_place(work)
}

/// Runs `poll`, which polls one of tokio's timers, unless the current runtime may have stopped its timers.
pub fn poll_timer(poll: impl FnOnce() -> Poll<()>) -> Poll<()> {
    if !HAS_BLOCKED.get() {
        return poll();
    }
    let stopping = STOPPING.read().unwrap_or_else(PoisonError::into_inner);
    let is_stopping = stopping.iter().any(|id| Handle::try_current().is_ok_and(|runtime| runtime.id() == *id));
    if is_stopping { Poll::Pending } else { poll() }
}

/// A runtime whose tasks may use [`block_in_place`]. Dropping it cancels them, and waits for its blocked threads.
#[derive(Debug)]
pub struct Runtime {
    // The fields are dropped in this order.
    begin: Begin,
    runtime: tokio::runtime::Runtime,
    end: End,
}

impl Runtime {
    pub fn new(runtime: tokio::runtime::Runtime) -> Runtime {
        let id = runtime.handle().id();
        Runtime { begin: Begin(id), runtime, end: End(id) }
    }

    /// Cancels the tasks, and waits up to `limit` for the blocked threads.
    #[allow(clippy::disallowed_methods)]
    pub fn shut_down(self, limit: Duration) {
        let began = std::time::Instant::now();
        drop(self.begin);
        self.runtime.shutdown_timeout(limit);
        if began.elapsed() >= limit {
            // A thread may still be blocked.
            std::mem::forget(self.end);
        }
    }
}

impl Deref for Runtime {
    type Target = tokio::runtime::Runtime;

    fn deref(&self) -> &Self::Target {
        &self.runtime
    }
}

/// Adds a runtime to [`STOPPING`] when it is dropped.
#[derive(Debug)]
struct Begin(Id);

impl Drop for Begin {
    fn drop(&mut self) {
        STOPPING.write().unwrap_or_else(PoisonError::into_inner).push(self.0);
    }
}

/// Removes a runtime from [`STOPPING`] when it is dropped.
#[derive(Debug)]
struct End(Id);

impl Drop for End {
    fn drop(&mut self) {
        STOPPING.write().unwrap_or_else(PoisonError::into_inner).retain(|id| *id != self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time;
    use std::sync::mpsc;
    use tokio::runtime::Builder;

    #[test]
    fn a_task_that_blocks_during_the_shutdown_is_cancelled_at_its_next_timer() {
        assert!(is_cancelled_by(|runtime| runtime.shut_down(Duration::from_secs(120))));
        assert!(is_cancelled_by(drop));
    }

    fn is_cancelled_by(stop: fn(Runtime)) -> bool {
        let runtime = Runtime::new(Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap());
        let observer = || Builder::new_current_thread().build().unwrap();
        let (blocks, is_blocked) = mpsc::channel();
        let task = runtime.spawn(async move {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            block_in_place(|| {
                blocks.send(()).unwrap();
                // The I/O driver stops after the timers, and that ends this wait.
                while observer().block_on(listener.accept()).is_ok() {}
            });
            time::sleep(Duration::from_secs(120)).await;
        });
        is_blocked.recv().unwrap();
        stop(runtime);
        observer().block_on(task).unwrap_err().is_cancelled()
    }
}
