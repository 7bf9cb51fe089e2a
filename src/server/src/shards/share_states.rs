//! The share coordinator on this node (`ShareCoordinatorService`).

use super::brokers::Brokers;
use super::runtime::{Host, Kind, LogUse, Shards, Submitted};
use crate::replica::ReplicaManager;
use ottla_base::ids::{SHARE_GROUP_STATE_TOPIC, Uuid};
use ottla_base::rng::Rng;
use ottla_config::{BrokerConfig, keys};
use ottla_coordinator::share_state::{
    Operation, Prune, ShareCoordinator, ShareCoordinatorConfig, SharePartitionKey, ShareStateRequest,
    ShareStateResponse,
};
use ottla_metadata::MetadataImage;
use ottla_net::task::boxed;
use ottla_record::compression::{Compression, CompressionType};
use std::sync::Arc;

pub type ShareCoordinators = Shards<ShareKind>;

#[derive(Debug)]
pub struct ShareKind {
    config: ShareCoordinatorConfig,
    host: Host,
    replicas: Arc<ReplicaManager>,
    pub(super) node_id: i32,
    /// The connections to the share coordinators on other nodes.
    pub(super) others: Brokers,
}

impl Kind for ShareKind {
    type Machine = ShareCoordinator;
    const NAME: &'static str = "share";
    const TOPIC: &'static str = SHARE_GROUP_STATE_TOPIC;

    fn machine(&self, _: i32, image: &Arc<MetadataImage>) -> ShareCoordinator {
        ShareCoordinator::new(self.config.clone(), Arc::clone(image))
    }

    fn call(&self, index: i32, Prune(offset): Prune) {
        let topic_id = self.host.metadata.latest().topic_id(Self::TOPIC);
        if let Some(replica) = topic_id.and_then(|id| self.replicas.get(id, index)) {
            self.host.runtime.spawn(boxed(async move { replica.prune(offset).await }));
        }
    }
}

impl ShareCoordinators {
    pub fn for_shares(config: &BrokerConfig, host: Host, replicas: Arc<ReplicaManager>, rng: Rng) -> Arc<Self> {
        let number = |key| u32::try_from(config.values.of::<i32>(key)).unwrap_or(0);
        let codec = u8::try_from(number(keys::SHARE_COORDINATOR_STATE_TOPIC_COMPRESSION_CODEC)).unwrap_or(0);
        let log = LogUse {
            compression: Compression::of(CompressionType::from_id(codec).unwrap_or_default()),
            write_timeout_ms: number(keys::SHARE_COORDINATOR_WRITE_TIMEOUT_MS).into(),
            load_buffer_bytes: number(keys::SHARE_COORDINATOR_LOAD_BUFFER_SIZE),
        };
        let settings = ShareCoordinatorConfig {
            updates_per_snapshot: number(keys::SHARE_COORDINATOR_SNAPSHOT_UPDATE_RECORDS_PER_SNAPSHOT),
            cold_snapshot_interval_ms: number(keys::SHARE_COORDINATOR_COLD_PARTITION_SNAPSHOT_INTERVAL_MS),
            prune_interval_ms: number(keys::SHARE_COORDINATOR_STATE_TOPIC_PRUNE_INTERVAL_MS),
            ..ShareCoordinatorConfig::default()
        };
        let others = Brokers::new(config, &host, format!("Persister-client-{}", config.node_id));
        let kind = ShareKind { config: settings, host: host.clone(), replicas, node_id: config.node_id, others };
        Shards::of(kind, host, log, rng)
    }

    /// Hands an operation over, if this node coordinates `key`. Does not wait for the response.
    pub(crate) async fn begin(&self, key: SharePartitionKey, operation: Operation) -> Submitted<ShareStateResponse> {
        self.submit(self.partition_for(&key.to_string()), ShareStateRequest::Operation(key, operation)).await
    }

    /// How many states of share partitions were written here.
    pub fn writes(&self) -> u64 {
        self.kind.config.writes.count()
    }

    /// Removes the share state of deleted topics. This runs in the background, because there may be a lot of it.
    pub fn forget_topics(self: &Arc<Self>, topic_ids: Vec<Uuid>) {
        if self.host.metadata.latest().topic(SHARE_GROUP_STATE_TOPIC).is_some() {
            let this = Arc::clone(self);
            let request = ShareStateRequest::TopicsDeleted(topic_ids);
            self.host.runtime.spawn_blocking(move || this.notify_all(|| request.clone()));
        }
    }
}
