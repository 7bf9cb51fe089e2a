//! The settings of the controller, the quorum and the metadata log.

use ottla_base::ids::Uuid;
use ottla_config::BrokerConfig;
use ottla_controller::configs::ConfigSchema;
use ottla_controller::core::SnapshotConfig;
use ottla_controller::decide::ControllerConfig;
use ottla_controller::raft::metadata_log::MetadataLogConfig;
use ottla_controller::raft::node::RaftParams;
use ottla_controller::raft::voters::{Voter, VoterSet};

pub(super) fn controller_config(config: &BrokerConfig, cluster_id: &str) -> ControllerConfig {
    let voter_ids: Vec<i32> = match &config.quorum.voters[..] {
        [] => vec![config.node_id],
        voters => voters.iter().map(|voter| voter.node_id).collect(),
    };
    ControllerConfig {
        node_id: config.node_id,
        cluster_id: cluster_id.to_owned(),
        default_num_partitions: config.topics.num_partitions,
        default_replication_factor: i16::try_from(config.topics.default_replication_factor).unwrap_or(i16::MAX),
        broker_session_timeout_ms: u64::try_from(config.controller.broker_session_timeout_ms).unwrap_or(9_000),
        voter_ids,
        configs: ConfigSchema::of(config),
    }
}

pub(super) fn raft_params(config: &BrokerConfig) -> RaftParams {
    RaftParams { heartbeat_ms: heartbeat_ms(config), logger: crate::telemetry::slog_logger(), ..RaftParams::default() }
}

pub(super) fn snapshot_config(config: &BrokerConfig) -> SnapshotConfig {
    SnapshotConfig {
        bytes_max: u64::try_from(config.controller.snapshot_record_bytes_max).unwrap_or(20 << 20),
        interval_ms: u64::try_from(config.controller.snapshot_interval_ms_max).unwrap_or(0),
    }
}

/// The first of `controller.listener.names`, on which voters talk to each other.
pub(super) fn default_listener(config: &BrokerConfig) -> String {
    config.controller_listener_names.first().map(|name| name.to_uppercase()).unwrap_or_default()
}

/// The addresses at which controllers are looked for. Both settings are used: a static quorum may have become a dynamic
/// one.
pub(super) fn bootstrap_servers(config: &BrokerConfig) -> Vec<(String, u16)> {
    let voters = config.quorum.voters.iter().map(|voter| (voter.host.clone(), voter.port));
    voters.chain(config.quorum.bootstrap_servers.iter().cloned()).collect()
}

/// Returns [`bootstrap_servers`] without this node's own addresses. A controller without metadata would reject its own
/// login there.
pub(crate) fn other_controllers(config: &BrokerConfig) -> Vec<(String, u16)> {
    let is_own = |(host, port): &(String, u16)| {
        let mut own = config.controller_listeners().chain(&config.advertised_controller_listeners);
        own.any(|own| own.port == *port && own.host.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(host)))
    };
    bootstrap_servers(config).into_iter().filter(|address| !is_own(address)).collect()
}

/// Segments and retention of the metadata log.
pub(super) fn metadata_log_config(config: &BrokerConfig) -> MetadataLogConfig {
    MetadataLogConfig {
        segment_bytes: u32::try_from(config.controller.metadata_segment_bytes).unwrap_or(1 << 30),
        segment_ms: config.controller.metadata_segment_ms,
        retention_bytes: config.controller.metadata_retention_bytes,
        retention_ms: config.controller.metadata_retention_ms,
        ..MetadataLogConfig::default()
    }
}

/// The voters of `controller.quorum.voters`. Empty if that is not set: a dynamic quorum has its voters in its log.
pub(super) fn static_voters(config: &BrokerConfig, default_listener: &str) -> VoterSet {
    let mut voters = VoterSet::default();
    for voter in &config.quorum.voters {
        voters = voters.with(Voter {
            id: voter.node_id,
            directory_id: Uuid::nil(),
            endpoints: vec![(default_listener.to_owned(), voter.host.clone(), voter.port)],
            kraft_versions: (0, 0),
        });
    }
    voters
}

/// The interval of raft's heartbeats. If `controller.quorum.election.timeout.ms` is set, it is divided by the number of
/// heartbeats that an election timeout has.
pub(super) fn heartbeat_ms(config: &BrokerConfig) -> u64 {
    let RaftParams { heartbeat_ms, election_ticks, .. } = RaftParams::default();
    let set = config.quorum.election_timeout_ms.and_then(|ms| u64::try_from(ms).ok());
    set.map_or(heartbeat_ms, |ms| (ms / election_ticks as u64).max(1))
}

/// How long a leader may be silent before the other voters have elected another one, if they can.
pub(super) fn deposed_ms(config: &BrokerConfig) -> u64 {
    2 * heartbeat_ms(config) * RaftParams::default().election_ticks as u64
}
