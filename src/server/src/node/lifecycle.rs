//! The broker's lifecycle, shared between tasks. One task drives it (`boot::lifecycle`); others change it, look at it,
//! or wait for a phase.

use ottla_base::sync::Mutex;
use ottla_replication::broker_lifecycle::{BrokerLifecycle, Phase};
use tokio::sync::{Notify, watch};

/// A [`BrokerLifecycle`] behind a lock, with ways to wait for its changes.
#[derive(Debug)]
pub struct SharedLifecycle {
    state: Mutex<BrokerLifecycle>,
    phase: watch::Sender<Phase>,
    changed: Notify,
}

impl SharedLifecycle {
    /// Takes over a lifecycle that has not started yet.
    pub fn new(state: BrokerLifecycle) -> SharedLifecycle {
        SharedLifecycle { phase: watch::Sender::new(state.phase()), state: Mutex::new(state), changed: Notify::new() }
    }

    /// Runs `act` under the lock. Only the driving task may change the state this way; others use it to look.
    pub fn with<T>(&self, act: impl FnOnce(&mut BrokerLifecycle) -> T) -> T {
        let mut state = self.state.lock();
        let result = act(&mut state);
        self.phase.send_if_modified(|phase| std::mem::replace(phase, state.phase()) != state.phase());
        result
    }

    /// Changes the state from another task, and wakes the driving task to act on it.
    pub fn notify(&self, act: impl FnOnce(&mut BrokerLifecycle)) {
        self.with(act);
        self.changed.notify_one();
    }

    /// Waits for the next call of [`SharedLifecycle::notify`].
    pub async fn notified(&self) {
        self.changed.notified().await;
    }

    /// Waits until the lifecycle has reached `phase`, or a later one.
    pub async fn reaches(&self, phase: Phase) {
        // The sender lives as long as `self`.
        let _ = self.phase.subscribe().wait_for(|reached| *reached >= phase).await;
    }
}
