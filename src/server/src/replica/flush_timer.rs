//! The timer for one log's `flush.ms`, so that a timed flush touches no other log.
//!
//! Owner: the partition's actor, which sets the timer after each change. That costs one atomic load while it runs.
//!
//! Invariant: the timer is cleared before the log is asked to flush, so a log that still has a deadline sets it again.

use super::Key;
use super::effects::EffectRunner;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::task::AbortHandle;

#[derive(Debug, Default)]
pub(super) struct FlushTimer(Option<Running>);

#[derive(Debug)]
struct Running {
    due_mono_ms: u64,
    has_fired: Arc<AtomicBool>,
    task: AbortHandle,
}

impl FlushTimer {
    /// Makes sure that the timer fires at `due_mono_ms` or earlier.
    pub(super) fn set(&mut self, effects: &Arc<EffectRunner>, key: Key, due_mono_ms: u64) {
        if self.0.as_ref().is_some_and(|it| it.due_mono_ms <= due_mono_ms && !it.has_fired.load(Ordering::Acquire)) {
            return;
        }
        let has_fired = Arc::new(AtomicBool::new(false));
        let task = effects.flush_at(key, due_mono_ms, Arc::clone(&has_fired));
        self.0 = Some(Running { due_mono_ms, has_fired, task });
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}
