//! Replication quotas of this node, as a leader and as a follower (`QuotaManagers.leader`, `QuotaManagers.follower`). The arithmetic is
//! `ottla_metadata::quota`.
//!
//! Owner: the replica manager. The metadata publisher applies the settings. Fetchers and the Fetch handler check the
//! quotas, which only reads a flag while no replica is throttled.

use super::Replica;
use crate::limits::quotas::windows;
use ottla_base::clock::Clock;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_metadata::MetadataImage;
use ottla_metadata::quota::{ReplicationQuota, ThrottledReplicas};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Debug)]
pub struct Throttle {
    node_id: i32,
    clock: Arc<dyn Clock>,
    /// The topic setting that lists the throttled replicas.
    key: &'static str,
    quota: Mutex<ReplicationQuota>,
    topics: RwLock<HashMap<String, ThrottledReplicas>>,
    has_topics: AtomicBool,
}

impl Throttle {
    /// Whether the quota applies to any replica.
    pub(crate) fn is_in_use(&self) -> bool {
        self.has_topics.load(Ordering::Relaxed)
    }

    /// Whether the quota applies to `replica`.
    pub(crate) fn covers(&self, replica: &Replica) -> bool {
        self.is_in_use()
            && self.topics.read().get(&*replica.topic).is_some_and(|replicas| replicas.contains(replica.index))
    }

    /// Counts bytes that a throttled replica has sent or received.
    pub(crate) fn record(&self, bytes: usize) {
        self.quota.lock().record(bytes, self.clock.now().mono_ms);
    }

    /// Whether throttled replicas have to wait, unless they are in sync.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.is_in_use() && self.quota.lock().is_exceeded(self.clock.now().mono_ms)
    }

    fn set_topic(&self, topic: &str, image: &MetadataImage) {
        let configs = image.topic_configs(topic);
        let value = configs.into_iter().flatten().find(|(key, _)| *key == self.key).map(|(_, value)| value);
        let replicas = value.map(|value| ThrottledReplicas::of(value, self.node_id));
        let mut topics = self.topics.write();
        match replicas.filter(|replicas| !replicas.is_empty()) {
            Some(replicas) => topics.insert(topic.to_owned(), replicas),
            None => topics.remove(topic),
        };
        self.has_topics.store(!topics.is_empty(), Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub struct Throttles {
    /// Limits the bytes sent to followers.
    pub leader: Throttle,
    /// Limits the bytes fetched from leaders.
    pub follower: Throttle,
}

impl Throttles {
    /// Creates unlimited throttles with the configured quota windows.
    pub(crate) fn new(node_id: i32, clock: &Arc<dyn Clock>, config: &BrokerConfig) -> Throttles {
        let windows =
            windows(&config.values, keys::REPLICATION_QUOTA_WINDOW_NUM, keys::REPLICATION_QUOTA_WINDOW_SIZE_SECONDS);
        let throttle = |key| Throttle {
            node_id,
            clock: Arc::clone(clock),
            key,
            quota: Mutex::new(ReplicationQuota::new(windows)),
            topics: RwLock::default(),
            has_topics: AtomicBool::new(false),
        };
        Throttles {
            leader: throttle(keys::topic::LEADER_REPLICATION_THROTTLED_REPLICAS),
            follower: throttle(keys::topic::FOLLOWER_REPLICATION_THROTTLED_REPLICAS),
        }
    }

    /// Sets the limits in bytes per second. `i64::MAX` means unlimited.
    pub fn set_limits(&self, leader: i64, follower: i64) {
        self.leader.quota.lock().set_limit(leader);
        self.follower.quota.lock().set_limit(follower);
    }

    /// Updates which replicas of a topic are throttled. A deleted topic has none.
    pub(crate) fn set_topic(&self, topic: &str, image: &MetadataImage) {
        self.leader.set_topic(topic, image);
        self.follower.set_topic(topic, image);
    }
}
