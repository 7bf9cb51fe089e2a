//! Mutexes whose use a test can count, to show that independent requests share none (`tests/node/locks.rs`).
//!
//! Only a build with debug assertions counts. In a release build these are plain mutexes.

pub use parking_lot::MutexGuard;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::Duration;

/// How often each mutex was taken, by its address and the type that it protects.
pub type LockCounts = BTreeMap<(usize, &'static str), usize>;

thread_local! {
    static COUNTS: RefCell<Option<LockCounts>> = const { RefCell::new(None) };
}

/// Runs `work`, and returns the mutexes that it took on this thread.
pub fn count_locks(work: impl FnOnce()) -> LockCounts {
    COUNTS.set(Some(LockCounts::new()));
    work();
    COUNTS.take().unwrap_or_default()
}

#[inline]
fn note<M>(mutex: &M) {
    if cfg!(debug_assertions) {
        count(std::ptr::from_ref(mutex).addr(), std::any::type_name::<M>());
    }
}

fn count(address: usize, name: &'static str) {
    // A destructor may take a lock after the thread's counts are gone.
    let _ = COUNTS.try_with(|counts| {
        if let Some(counts) = &mut *counts.borrow_mut() {
            *counts.entry((address, name)).or_default() += 1;
        }
    });
}

/// Locks a mutex of the standard library. Poison is ignored, because a panic ends a node's process.
pub fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    note(mutex);
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A `parking_lot` mutex whose acquisitions tests can count.
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Mutex<T> {
        Mutex(parking_lot::Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        note(self);
        self.0.lock()
    }

    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        note(self);
        self.0.try_lock()
    }

    pub fn try_lock_for(&self, timeout: Duration) -> Option<MutexGuard<'_, T>> {
        note(self);
        self.0.try_lock_for(timeout)
    }

    pub fn into_inner(self) -> T {
        self.0.into_inner()
    }
}
