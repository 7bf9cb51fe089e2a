//! The settings that the node needs at hand, derived once.

use crate::limits::waits::Waits;
use ottla_config::{BrokerConfig, Origin, RACK_AWARE_SELECTOR, keys};
use std::ops::Deref;
use std::time::Duration;

/// The node's configuration: Kafka's, and a few values in the types that hot paths want.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub broker: BrokerConfig,
    pub socket_request_max_bytes: usize,
    /// `connections.max.idle.ms`; a negative value means never, which is a hundred years here.
    pub connections_max_idle: Duration,
    /// `socket.send.buffer.bytes` if it is set; `None` leaves it to the system.
    pub send_buffer_bytes: Option<usize>,
    /// `socket.receive.buffer.bytes` if it is set; `None` leaves it to the system.
    pub receive_buffer_bytes: Option<usize>,
    /// `socket.listen.backlog.size` if it is set, and else as much as the system allows.
    pub listen_backlog: i32,
    pub auto_create_topics_enable: bool,
    pub max_request_partition_size_limit: i32,
    pub fetch_max_bytes: i32,
    /// Whether `replica.selector.class` is Kafka's rack-aware selector, which redirects consumers to nearby replicas
    /// (KIP-392).
    pub reads_from_near_replicas: bool,
    pub waits: Waits,
}

const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

impl NodeConfig {
    pub fn new(broker: BrokerConfig) -> NodeConfig {
        let count = |n: i32| usize::try_from(n).unwrap_or(0);
        // Ignore Kafka's default of 100 KiB, which costs CPU time at full speed and slows down distant clients.
        let when_set = |key: &str, bytes: i32| {
            let is_set = broker.settings.get(key).is_some_and(|setting| setting.origin != Origin::Sample);
            usize::try_from(bytes).ok().filter(|_| is_set)
        };
        NodeConfig {
            socket_request_max_bytes: count(broker.sockets.request_bytes_max),
            connections_max_idle: u64::try_from(broker.sockets.connections_idle_ms_max)
                .map_or(NEVER, |ms| Duration::from_millis(ms).min(NEVER)),
            send_buffer_bytes: when_set(keys::SOCKET_SEND_BUFFER_BYTES.name, broker.sockets.send_buffer_bytes),
            receive_buffer_bytes: when_set(keys::SOCKET_RECEIVE_BUFFER_BYTES.name, broker.sockets.receive_buffer_bytes),
            listen_backlog: match broker.settings.get(keys::SOCKET_LISTEN_BACKLOG_SIZE.name) {
                Some(_) => broker.sockets.listen_backlog,
                // With Kafka's 50, clients that come back together wait a second or more for the kernel to try again.
                None => i32::MAX,
            },
            auto_create_topics_enable: broker.topics.auto_create,
            max_request_partition_size_limit: broker.fetch.request_partitions_max,
            fetch_max_bytes: broker.fetch.bytes_max,
            reads_from_near_replicas: broker.values.of(keys::REPLICA_SELECTOR_CLASS) == RACK_AWARE_SELECTOR,
            waits: Waits::default(),
            broker,
        }
    }
}

impl Deref for NodeConfig {
    type Target = BrokerConfig;

    fn deref(&self) -> &BrokerConfig {
        &self.broker
    }
}
