//! Keeps a runtime alive while some of its workers wait for a disk that hangs.
//!
//! Workers write inline, so a hung disk blocks every worker that writes before the hang is detected. A spare worker is
//! kept asleep for that case. After detection, a worker hands its tasks to another thread before it blocks.
//!
//! Invariant: while nothing waits for long or reads from the disk, no thread is started or woken here.

use ottla_base::sync::{Mutex, MutexGuard};
use std::sync::mpsc;
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};

/// A thread that holds a lock for longer than this is probably waiting for a disk.
const INLINE_LOCK_WAIT: Duration = Duration::from_millis(20);

/// Runs `wait` on this thread. If that is a worker, another thread takes over its tasks meanwhile.
pub fn off_worker<R>(wait: impl FnOnce() -> R) -> R {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => {
            // The thread may stay in the blocking pool, where hundreds of former workers would each keep a context.
            ottla_record::compression::drop_spare_context();
            ottla_net::shutdown::block_in_place(wait)
        }
        _ => wait(),
    }
}

/// A lock that is held during disk I/O. A worker that waits long for it hands its tasks to another thread.
#[derive(Debug)]
pub(crate) struct DiskMutex<T>(Mutex<T>);

impl<T> DiskMutex<T> {
    pub(crate) fn new(value: T) -> DiskMutex<T> {
        DiskMutex(Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock_for(INLINE_LOCK_WAIT).unwrap_or_else(|| off_worker(|| self.0.lock()))
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock()
    }
}

/// How many workers the data runtime has beside its spare one.
pub fn regular_workers(data: &Handle) -> usize {
    data.metrics().num_workers().saturating_sub(1).max(1)
}

/// Holds one worker of a runtime until it is released or dropped. The runtime cannot end before that.
#[derive(Debug)]
pub struct SpareWorker(mpsc::Sender<()>);

impl SpareWorker {
    /// `runtime` must have no tasks yet, because the tasks in the worker's local queue would be blocked with it. For
    /// the same reason, a released worker is never held again.
    pub fn hold(runtime: &Handle) -> SpareWorker {
        let (release, released) = mpsc::channel();
        let (holds, is_held) = mpsc::channel::<()>();
        runtime.spawn(async move {
            drop(holds);
            let _ = released.recv();
        });
        let _ = is_held.recv();
        SpareWorker(release)
    }

    /// Returns a function that releases the worker.
    pub fn releaser(&self) -> impl Fn() + Send + use<> {
        let release = self.0.clone();
        move || {
            let _ = release.send(());
        }
    }
}

impl Drop for SpareWorker {
    fn drop(&mut self) {
        self.releaser()();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::runtime::Builder;

    const LONG: Duration = Duration::from_secs(120);

    #[test]
    fn the_spare_worker_replaces_a_blocked_one_and_does_not_block_on_a_lock() {
        let runtime = Builder::new_multi_thread().worker_threads(2).build().unwrap();
        let spare = SpareWorker::hold(runtime.handle());
        let lock = Arc::new(DiskMutex::new(()));
        let ((thaw, thawed), (say, said)) = (mpsc::channel::<()>(), mpsc::channel());
        let (owned, says) = (Arc::clone(&lock), say.clone());
        runtime.spawn(async move {
            let _owner = owned.lock();
            says.send("caught").unwrap();
            let _ = thawed.recv();
        });
        assert_eq!(said.recv_timeout(LONG), Ok("caught"));
        let says = say.clone();
        runtime.spawn(async move {
            says.send("waits").unwrap();
            drop(lock.lock());
        });
        assert!(said.recv_timeout(Duration::from_millis(50)).is_err(), "the spare worker sleeps");
        spare.releaser()();
        assert_eq!(said.recv_timeout(LONG), Ok("waits"));
        runtime.spawn(async move { say.send("served").unwrap() });
        assert_eq!(said.recv_timeout(LONG), Ok("served"));
        drop(thaw);
    }
}
