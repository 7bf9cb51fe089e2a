//! The broker's life at its controller, shared: one task leads it (`boot::lifecycle`), others tell it something, wait for it, or wish it to end.

use ottla_core::broker_lifecycle::{BrokerLifecycle, Phase};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

/// See the module.
#[derive(Debug)]
pub struct SharedLifecycle {
    state: Mutex<BrokerLifecycle>,
    phase: watch::Sender<Phase>,
    changed: Notify,
}

impl SharedLifecycle {
    /// One that is to be led.
    pub fn new(state: BrokerLifecycle) -> SharedLifecycle {
        SharedLifecycle { phase: watch::Sender::new(state.phase()), state: Mutex::new(state), changed: Notify::new() }
    }

    /// For the task that leads it, and for looking.
    pub fn with<T>(&self, act: impl FnOnce(&mut BrokerLifecycle) -> T) -> T {
        let mut state = self.state.lock();
        let result = act(&mut state);
        self.phase.send_if_modified(|phase| std::mem::replace(phase, state.phase()) != state.phase());
        result
    }

    /// As [`SharedLifecycle::with`], for everybody else: the task looks what follows.
    pub fn notify(&self, act: impl FnOnce(&mut BrokerLifecycle)) {
        self.with(act);
        self.changed.notify_one();
    }

    /// Returns when somebody has told something.
    pub async fn notified(&self) {
        self.changed.notified().await;
    }

    /// Returns when it has come so far, or further.
    pub async fn reaches(&self, phase: Phase) {
        // The sender lives as long as this does.
        let _ = self.phase.subscribe().wait_for(|reached| *reached >= phase).await;
    }
}
