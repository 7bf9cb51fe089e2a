//! What a broker keeps for share consumers: their sessions, and the share partitions that it leads. [`crate::share`] works with them.
//!
//! Locks are taken in this order: the sessions, the map of partitions, one partition, what was served.

use crate::replica::waiter::FetchWaiter;
use ottla_base::config::{BrokerConfig, keys};
use ottla_core::coordinator::share_state::SharePartitionKey;
use ottla_core::errors::{ApiError, KafkaError};
use ottla_core::share_partition::sessions::ShareSessions;
use ottla_core::share_partition::{SharePartition, SharePartitionConfig, WriteId};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::hash::BuildHasher;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// Share partitions that wait for their state at once. Any group id makes one, for as long as its coordinator does not answer.
const LOADS_MAX: usize = 20_000;

/// Entries of [`Served`]: about 10 MB.
const SERVED_MAX: usize = 500_000;

/// See the module.
#[derive(Debug)]
pub struct Shares {
    pub config: SharePartitionConfig,
    pub sessions: Mutex<ShareSessions>,
    /// Only those that their coordinator knows stay here, and only while their group has a session.
    pub partitions: Mutex<BTreeMap<SharePartitionKey, Arc<Led>>>,
    pub loads: Arc<Semaphore>,
    pub served: Mutex<Served>,
}

impl Shares {
    /// `partitions_max`: of all sessions together.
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
pub struct Led {
    pub key: SharePartitionKey,
    pub state: Mutex<LedState>,
}

/// The core, and who waits for it.
#[derive(Debug, Default)]
pub struct LedState {
    pub phase: Phase,
    /// The last in which this broker was seen to lead. It has led without a break since the state was read.
    pub leader_epoch: i32,
    /// Each with the offset that was next when it began to wait.
    pub fetches: Vec<(Arc<FetchWaiter>, Option<i64>)>,
    pub acknowledgements: Vec<(WriteId, oneshot::Sender<Result<(), ApiError>>)>,
    /// When a task will look at the locks.
    pub timer_ms: Option<u64>,
    /// Its group has no session here. It goes as soon as it is at rest.
    pub is_abandoned: bool,
    /// When a member last asked for it, on the monotonic clock.
    pub asked_ms: u64,
    /// Its group may have been reset or deleted: the state is to be compared with the coordinator's.
    pub is_doubted: bool,
    /// Such a comparison is under way.
    pub is_comparing: bool,
}

impl LedState {
    /// Whether records may be handed out.
    pub fn is_trusted(&self) -> bool {
        !self.is_doubted && !self.is_comparing
    }
}

/// Its life.
#[derive(Debug, Default)]
pub enum Phase {
    #[default]
    Loading,
    Active(SharePartition),
    /// It could not be loaded.
    Failed(KafkaError),
    /// Whoever needs it loads it anew.
    Dropped,
}
