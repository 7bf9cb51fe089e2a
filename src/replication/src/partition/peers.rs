//! What a node's partitions know of the other brokers, chiefly which of them may be in an ISR.
//!
//! The metadata publisher writes it before any partition sees the change. Every leader reads it.

use arc_swap::ArcSwap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The default of `replica.lag.time.max.ms`.
pub(crate) const LAG_MS_MAX: u64 = 30_000;

/// The state of the other brokers, shared by all partitions of a node.
#[derive(Debug)]
pub struct Peers {
    /// Epochs of the brokers that are registered, not fenced and not shutting down.
    active: ArcSwap<BTreeMap<i32, i64>>,
    lag_ms_max: u64,
    controller_compares_logs: AtomicBool,
}

impl Default for Peers {
    fn default() -> Peers {
        Peers::new(LAG_MS_MAX)
    }
}

impl Peers {
    /// Starts without active brokers. `lag_ms_max` is `replica.lag.time.max.ms`.
    pub fn new(lag_ms_max: u64) -> Peers {
        Peers { active: ArcSwap::default(), lag_ms_max, controller_compares_logs: AtomicBool::new(true) }
    }

    /// Whether the active controller acts on log reports. Those of Apache Kafka do not.
    pub fn controller_compares_logs(&self) -> bool {
        self.controller_compares_logs.load(Ordering::Relaxed)
    }

    /// Records what the last heartbeat response says about log reports.
    pub fn set_controller_compares_logs(&self, compares: bool) {
        self.controller_compares_logs.store(compares, Ordering::Relaxed);
    }

    /// Whether at most one broker is active, so that nothing is replicated.
    pub fn is_alone(&self) -> bool {
        self.active.load().len() <= 1
    }

    /// How long a replica may lag behind before it leaves the ISR.
    pub fn lag_ms_max(&self) -> u64 {
        self.lag_ms_max
    }

    /// Sets the active brokers, with their epochs.
    pub fn set_active(&self, active: BTreeMap<i32, i64>) {
        self.active.store(Arc::new(active));
    }

    /// Whether `broker`, which fetched with broker epoch `epoch`, may join an ISR (`Partition.isReplicaIsrEligible`). A
    /// fetch with an older epoch proves nothing, since the broker may have lost records in its restart.
    pub(super) fn is_eligible(&self, broker: i32, epoch: Option<i64>) -> bool {
        let active = self.active.load();
        epoch.is_some_and(|epoch| active.get(&broker).is_some_and(|known| epoch == -1 || epoch == *known))
    }

    pub(super) fn is_active(&self, broker: i32) -> bool {
        self.active.load().contains_key(&broker)
    }
}
