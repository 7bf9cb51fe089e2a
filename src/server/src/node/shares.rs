//! A broker's state for share consumers: their sessions and the share partitions it leads, used by [`crate::share`].
//!
//! Locks are taken in this order: the sessions, the map of partitions, one partition, what was served.

use crate::replica::waiter::FetchWaiter;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_replication::share_partition::sessions::{PartitionId, ShareSessions};
use ottla_replication::share_partition::{SharePartition, SharePartitionConfig, WriteId};
use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasher;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};

/// The limit on share partitions that are loading at once. Any group id adds one until its coordinator responds.
const LOADS_MAX: usize = 20_000;

/// The maximum number of entries in [`Served`], which then take about 17 MB.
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

/// The share partitions that this process has served, each with the last leader epoch in which it has. It may err
/// towards "served", which only leaves out a check of the state against the log.
#[derive(Debug, Default)]
pub struct Served {
    partitions: BTreeMap<PartitionId, ServedGroups>,
    /// The number of groups in all of `partitions`.
    count: usize,
}

#[derive(Debug, Default)]
struct ServedGroups {
    /// The last leader epoch, by the hash of the group id.
    epochs: HashMap<u64, i32>,
    /// All groups count as served up to this leader epoch, because their entries were evicted.
    evicted_epoch: i32,
}

impl Served {
    pub(crate) fn add(&mut self, key: &SharePartitionKey, leader_epoch: i32) {
        if self.may_have(key, leader_epoch) {
            return;
        }
        if self.count >= SERVED_MAX {
            self.evict();
        }
        let epochs = &mut self.partitions.entry((key.topic_id, key.partition)).or_default().epochs;
        let hash = epochs.hasher().hash_one(&key.group_id);
        self.count += usize::from(epochs.insert(hash, leader_epoch).is_none());
    }

    /// The first leader epoch needs no entries, because its state cannot come from an earlier leader.
    pub(crate) fn may_have(&self, key: &SharePartitionKey, leader_epoch: i32) -> bool {
        let last_epoch = self.partitions.get(&(key.topic_id, key.partition)).map_or(0, |groups| {
            *groups.epochs.get(&groups.epochs.hasher().hash_one(&key.group_id)).unwrap_or(&groups.evicted_epoch)
        });
        leader_epoch <= last_epoch
    }

    /// Forgets the partitions that no longer exist.
    pub(crate) fn retain(&mut self, exists: impl Fn(PartitionId) -> bool) {
        self.partitions.retain(|id, _| exists(*id));
        self.count = self.partitions.values().map(|groups| groups.epochs.len()).sum();
    }

    /// Evicts the entries of the partition with the most groups. A leader does not learn which groups were deleted.
    fn evict(&mut self) {
        let Some(largest) = self.partitions.values_mut().max_by_key(|groups| groups.epochs.len()) else { return };
        self.count -= largest.epochs.len();
        largest.evicted_epoch = std::mem::take(&mut largest.epochs).into_values().fold(largest.evicted_epoch, i32::max);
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
    pub(crate) fn is_trusted(&self) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;

    fn key(group: &str, partition: i32) -> SharePartitionKey {
        SharePartitionKey { group_id: group.into(), topic_id: Uuid::from_u128(1), partition }
    }

    #[test]
    fn served_does_not_grow_with_elections_or_deleted_partitions() {
        for count in [10, 100] {
            let mut served = Served::default();
            for number in 1..=count {
                served.add(&key("g", 0), number);
                served.add(&key("g", number), 1);
            }
            served.retain(|(_, partition)| partition == 0);
            assert!(served.partitions.values().map(|groups| groups.epochs.capacity()).sum::<usize>() < 8);
            let asked = [("g", count), ("g", count + 1), ("other", count)];
            assert_eq!(asked.map(|(group, epoch)| served.may_have(&key(group, 0), epoch)), [true, false, false]);
        }
    }

    #[test]
    fn an_eviction_affects_one_partition_until_its_next_leader_epoch() {
        let mut served = Served::default();
        [key("a", 0), key("b", 0), key("a", 1)].iter().for_each(|key| served.add(key, 3));
        served.evict();
        let asked = [("a", 0, 3), ("a", 0, 4), ("a", 1, 3), ("b", 1, 3)];
        let found = asked.map(|(group, partition, epoch)| served.may_have(&key(group, partition), epoch));
        assert_eq!((found, served.count), ([true, false, true, false], 1));
    }
}
