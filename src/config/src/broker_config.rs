//! A node's typed configuration, which `parse.rs` builds from [`Settings`].
//!
//! Pure, and immutable after startup. Anything that changes while the node runs (dynamic configuration, port 0) is
//! resolved by its users from the values here.
//!
//! Three defaults differ from Kafka's (docs/reference/differences.md): the listen queue, the timing of elections
//! ([`QuorumConfig`]'s `None`s) and the memory budget ([`SocketConfig::memory_budget_bytes`]).

use super::layers::Settings;
use super::listeners::{Endpoint, ProtocolMap, SecurityProtocol};
use super::topic::{TopicDefaults, TopicSettings};
use super::value::Voter;
use super::values::{Key, Values};
use crate::strict::Strictness;
use std::collections::BTreeMap;

/// Bytes of requests and responses that a node holds at once unless `queued.max.request.bytes` says otherwise.
pub(crate) const DEFAULT_MEMORY_BUDGET_BYTES: u64 = 256 * 1024 * 1024;

/// The URL of the object store. Kafka does not have this setting. Setting it is enough to enable tiered storage.
pub const STORAGE_URL: &str = "rsm.config.storage.url";

/// A node's configuration.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    pub node_id: i32,
    /// Whether `broker.id`, the deprecated name of `node.id`, is set (KIP-1232).
    pub(super) has_broker_id: bool,
    pub roles: Roles,
    pub rack: Option<String>,
    /// All bound listeners, the controller's included, in the order of the file.
    pub listeners: Vec<Endpoint>,
    /// The endpoints that are advertised to clients; never a controller listener.
    pub advertised_listeners: Vec<Endpoint>,
    /// The endpoints that are advertised to other controllers, in the order of `controller.listener.names`.
    pub advertised_controller_listeners: Vec<Endpoint>,
    pub protocol_map: ProtocolMap,
    pub controller_listener_names: Vec<String>,
    pub inter_broker_listener: String,
    pub inter_broker_protocol: SecurityProtocol,
    pub quorum: QuorumConfig,
    /// The log directories; at least one.
    pub log_dirs: Vec<String>,
    /// The directory of `__cluster_metadata-0`.
    pub metadata_log_dir: String,
    pub sockets: SocketConfig,
    pub topics: TopicCreation,
    /// The defaults for topics without overrides, before dynamic broker configuration is applied.
    pub topic_defaults: TopicDefaults,
    /// [`BrokerConfig::topic_defaults`], resolved.
    pub topic_settings: TopicSettings,
    pub groups: GroupCoordinatorConfig,
    pub fetch: FetchConfig,
    pub logs: LogManagerConfig,
    pub deleted_topics: DeletedTopicsConfig,
    pub controller: KRaftConfig,
    /// Every key's parsed value, for the ones that have no field.
    pub values: Values,
    /// The configured values and their sources.
    pub settings: Settings,
}

/// `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roles {
    pub broker: bool,
    pub controller: bool,
}

/// `controller.quorum.*`. An election timing that is not configured is `None`, and Ottla's shorter default applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumConfig {
    /// Static voters; empty with a dynamic quorum.
    pub voters: Vec<Voter>,
    pub bootstrap_servers: Vec<(String, u16)>,
    pub election_timeout_ms: Option<i32>,
    pub election_backoff_ms_max: Option<i32>,
    pub request_timeout_ms: i32,
    pub auto_join: bool,
    pub fetch_bytes_max: i32,
    pub fetch_snapshot_bytes_max: i32,
}

/// Connections and their memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SocketConfig {
    /// Largest frame that is read.
    pub request_bytes_max: i32,
    /// The size of a socket's send buffer; -1 for the system's default.
    pub send_buffer_bytes: i32,
    /// The size of a socket's receive buffer; -1 for the system's default.
    pub receive_buffer_bytes: i32,
    pub listen_backlog: i32,
    /// When an idle connection is closed; never if negative.
    pub connections_idle_ms_max: i64,
    pub connections_max: i32,
    pub connections_per_ip_max: i32,
    /// Hosts or addresses, each with its own limit of connections.
    pub connections_per_ip_overrides: Vec<(String, i32)>,
    /// Bytes in flight on this node. Never less than one request of the largest size.
    pub memory_budget_bytes: u64,
}

/// The defaults for new topics, and whether they are created on first use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicCreation {
    pub auto_create: bool,
    pub num_partitions: i32,
    pub default_replication_factor: i32,
}

/// `group.*` and `offsets.*` of classic groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupCoordinatorConfig {
    pub session_timeout_ms_min: i32,
    pub session_timeout_ms_max: i32,
    pub initial_rebalance_delay_ms: i32,
    pub size_max: i32,
    pub offset_metadata_bytes_max: i32,
    pub offsets_commit_timeout_ms: i32,
    /// Bytes that are read at once while a coordinator loads.
    pub offsets_load_buffer_bytes: i32,
    pub offsets_retention_ms: i64,
    pub offsets_retention_check_interval_ms: i64,
    pub offsets_topic_num_partitions: i32,
    pub offsets_topic_replication_factor: i16,
    pub offsets_topic_segment_bytes: i32,
    /// `CompressionType.id`.
    pub offsets_topic_compression_id: i32,
}

/// Limits on Fetch and DescribeTopicPartitions requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchConfig {
    pub bytes_max: i32,
    pub session_slots: i32,
    /// Partitions in one DescribeTopicPartitions response.
    pub request_partitions_max: i32,
}

/// How deleted topics are kept for `ottla undelete`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeletedTopicsConfig {
    /// `deleted.topic.retention.ms`.
    pub retention_ms: i64,
    /// The limit for earlier deletions. It is `retention_ms`, except that a development node's default erases nothing.
    pub earlier_ms_max: i64,
    /// `log.segment.delete.delay.ms`, if it is set.
    pub explicit_delay_ms: Option<i64>,
    /// `deleted.topic.free.disk.percent`.
    pub free_disk_percent: u8,
}

/// Background work on logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogManagerConfig {
    pub retention_check_interval_ms: i64,
    /// The least time between two checks of `flush.ms`; `i64::MAX` if it is not set.
    pub flush_scheduler_interval_ms: i64,
    pub recovery_point_checkpoint_interval_ms: i64,
    pub start_offset_checkpoint_interval_ms: i64,
    /// `log.dir.margin.bytes`, if it is set.
    pub margin_bytes: Option<u64>,
    pub high_watermark_checkpoint_interval_ms: i64,
    pub initial_task_delay_ms: i64,
    pub producer_id_expiration_ms: i64,
    pub producer_id_expiration_check_interval_ms: i64,
}

/// Heartbeats and sessions of brokers; snapshots and retention of the metadata log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KRaftConfig {
    pub broker_heartbeat_interval_ms: i32,
    pub broker_session_timeout_ms: i32,
    pub initial_registration_timeout_ms: i32,
    pub snapshot_record_bytes_max: i64,
    pub snapshot_interval_ms_max: i64,
    pub metadata_segment_bytes: i32,
    pub metadata_segment_ms: i64,
    pub metadata_retention_bytes: i64,
    pub metadata_retention_ms: i64,
}

/// A broker's effective configuration: the static settings, overridden by the dynamic ones.
#[derive(Clone, Debug)]
pub(crate) struct EffectiveBroker {
    /// Everything that was set anywhere (`originals`).
    pub originals: BTreeMap<String, String>,
    pub values: Values,
    pub topic_defaults: TopicDefaults,
}

impl BrokerConfig {
    #[inline]
    pub fn strictness(&self) -> Strictness {
        self.settings.strictness()
    }

    /// The bound listeners that serve clients and brokers.
    pub fn broker_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.listeners.iter().filter(|e| !self.is_controller_listener(&e.listener))
    }

    /// The bound listeners that serve controllers.
    pub fn controller_listeners(&self) -> impl Iterator<Item = &Endpoint> {
        self.listeners.iter().filter(|e| self.is_controller_listener(&e.listener))
    }

    /// Whether `listener` is one of `controller.listener.names`.
    pub fn is_controller_listener(&self, listener: &str) -> bool {
        self.controller_listener_names.iter().any(|name| name == listener)
    }

    /// The value of an INT key for one listener: its own (`listener.name.<listener>.<key>`), or the node's.
    pub fn listener_int(&self, listener: &str, key: Key<i32>) -> i32 {
        let own = self.settings.get(&format!("listener.name.{}.{}", listener.to_lowercase(), key.name));
        own.and_then(|setting| setting.value.trim().parse().ok()).unwrap_or_else(|| self.values.of(key))
    }

    /// The advertised listeners with the ports that the system chose in place of 0
    /// (`ListenerInfo.withEphemeralPortsCorrected`).
    pub fn advertised_with_ports(&self, bound_port: impl Fn(&str) -> Option<u16>) -> Vec<Endpoint> {
        with_ports(&self.advertised_listeners, bound_port)
    }

    /// As [`BrokerConfig::advertised_with_ports`], for controller listeners, in the order of
    /// `controller.listener.names`.
    pub fn advertised_controllers_with_ports(&self, bound_port: impl Fn(&str) -> Option<u16>) -> Vec<Endpoint> {
        with_ports(&self.advertised_controller_listeners, bound_port)
    }
}

/// Kafka's only built-in replica selector. Without a selector, consumers always fetch from the leader.
pub const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// `endpoints`, with the ports that the system chose in place of 0.
fn with_ports(endpoints: &[Endpoint], bound_port: impl Fn(&str) -> Option<u16>) -> Vec<Endpoint> {
    let corrected = |endpoint: &Endpoint| {
        let port = if endpoint.port == 0 { bound_port(&endpoint.listener).unwrap_or(0) } else { endpoint.port };
        Endpoint { port, ..endpoint.clone() }
    };
    endpoints.iter().map(corrected).collect()
}
