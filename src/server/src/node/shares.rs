//! A broker's state for share consumers: their sessions and the share partitions it leads, used by [`crate::share`].
//!
//! Locks are taken in this order: the sessions, the map of partitions, one partition, what was served.

use crate::replica::waiter::FetchWaiter;
use ottla_base::config::{BrokerConfig, keys};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::sync::Mutex;
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_replication::share_partition::sessions::ShareSessions;
use ottla_replication::share_partition::{SharePartition, SharePartitionConfig, WriteId};
use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// The limit on share partitions that are loading at once. Any group id adds one until its coordinator responds.
const LOADS_MAX: usize = 20_000;

/// The maximum number of entries in [`Served`], which then take about 10 MB.
const SERVED_MAX: usize = 500_000;

/// The share sessions and share partitions of a broker.
#[derive(Debug)]
pub struct Shares {
    pub config: SharePartitionConfig,
    pub sessions: Mutex<ShareSessions>,
    /// A share partition stays here only if its coordinator knows it, and while its group has a session.
    pub partitions: Mutex<BTreeMap<SharePartitionKey, Arc<SharePartitionHandle>>>,
    pub loads: Arc<Semaphore>,
    pub served: Mutex<Served>,
}

impl Shares {
    /// `partitions_max` bounds the partitions of all sessions together.
    pub fn new(config: &BrokerConfig, partitions_max: usize) -> Shares {
        let sessions_max = usize::try_from(config.values.of(keys::GROUP_SHARE_MAX_SHARE_SESSIONS)).unwrap_or(0);
        Shares {
            config: SharePartitionConfig::of(config),
            sessions: Mutex::new(ShareSessions::new(sessions_max, partitions_max)),
            partitions: Mutex::default(),
            loads: Arc::new(Semaphore::new(LOADS_MAX)),
            served: Mutex::default(),
        }
    }
}

/// The share partitions that this process has served, each with the leader epochs in which it has, as hashes. It may
/// err towards "served", which only leaves out a check of the state against the log.
#[derive(Debug, Default)]
pub struct Served(HashSet<u64>);

impl Served {
    pub fn add(&mut self, key: &SharePartitionKey, leader_epoch: i32) {
        if self.0.len() < SERVED_MAX {
            self.0.insert(self.0.hasher().hash_one((key, leader_epoch)));
        }
    }

    pub fn may_have(&self, key: &SharePartitionKey, leader_epoch: i32) -> bool {
        self.0.len() >= SERVED_MAX || self.0.contains(&self.0.hasher().hash_one((key, leader_epoch)))
    }
}

/// A share partition that this broker leads.
#[derive(Debug)]
pub struct SharePartitionHandle {
    pub key: SharePartitionKey,
    pub state: Mutex<SharePartitionState>,
}

/// A share partition's state machine, and the requests that wait for it.
#[derive(Debug, Default)]
pub struct SharePartitionState {
    pub phase: Phase,
    /// The last leader epoch in which this broker was seen to lead. It has led without a break since the state was
    /// read.
    pub leader_epoch: i32,
    /// Parked ShareFetch requests, each with the offset that was next when it began to wait.
    pub fetches: Vec<(Arc<FetchWaiter>, Option<i64>)>,
    pub acknowledgements: Vec<(WriteId, oneshot::Sender<Result<(), ApiError>>)>,
    /// When a timer task will look for expired locks.
    pub timer_ms: Option<u64>,
    /// Whether the group has no session on this broker. If so, the partition is dropped as soon as it is idle.
    pub is_abandoned: bool,
    /// When a member last asked for this partition, on the monotonic clock.
    pub asked_ms: u64,
    /// Whether the state must be compared with the coordinator's, because the group may have been reset or deleted.
    pub needs_validation: bool,
    /// Whether the state is being compared with the coordinator's.
    pub is_validating: bool,
}

impl SharePartitionState {
    /// Whether records may be handed out.
    pub fn is_trusted(&self) -> bool {
        !self.needs_validation && !self.is_validating
    }
}

/// Where a share partition is between being loaded and being dropped.
#[derive(Debug, Default)]
pub enum Phase {
    #[default]
    Loading,
    Active(SharePartition),
    /// Loading has failed with this error.
    Failed(KafkaError),
    /// The next request for this partition loads it again.
    Dropped,
}
