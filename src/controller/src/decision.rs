//! The input ([`Context`]) and output ([`Decision`]) of every controller operation.

use crate::config_schema::ConfigSchema;
use crate::placement::UsableBroker;
use crate::raft::voters::VoterSet;
use crate::reported_logs::ReportedLogs;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::Response;
use ottla_metadata::{MetadataImage, MetadataVersion, VersionedRecord};

/// The maximum number of records per user operation and per batch (`QuorumController.MAX_RECORDS_PER_USER_OP`).
pub(crate) const RECORDS_PER_USER_OP_MAX: usize = 10_000;

/// The controller's settings from the node's configuration.
#[derive(Clone, Debug)]
pub struct ControllerConfig {
    pub node_id: i32,
    pub cluster_id: String,
    /// `num.partitions`.
    pub default_num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `broker.session.timeout.ms`.
    pub broker_session_timeout_ms: u64,
    /// Node ids of `controller.quorum.voters`.
    pub voter_ids: Vec<i32>,
    pub configs: ConfigSchema,
}

/// The records to append, and the response to send once they are committed (Kafka's `ControllerResult`).
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    pub records: Vec<VersionedRecord>,
    /// Sent once all records are committed.
    pub response: Response,
    /// Whether the records must be one batch. Otherwise they may be split.
    pub atomic: bool,
    /// The broker that enters or stays in controlled shutdown. The caller passes the last record's offset to
    /// `Controller::note_shutdown_offset`.
    pub controlled_shutdown_of: Option<i32>,
    /// The level to raise `kraft.version` to, if any. The control records for the upgrade are written before `records`.
    pub kraft_version: Option<i16>,
}

impl Decision {
    /// Creates a decision whose records must be one batch.
    pub(crate) fn atomic(records: Vec<VersionedRecord>, response: Response) -> Decision {
        Decision { records, response, atomic: true, controlled_shutdown_of: None, kraft_version: None }
    }

    /// Creates a decision whose records may be split into batches.
    pub(crate) fn of(records: Vec<VersionedRecord>, response: Response) -> Decision {
        Decision { atomic: false, ..Decision::atomic(records, response) }
    }
}

/// The inputs of every decision.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub image: &'a MetadataImage,
    pub config: &'a ControllerConfig,
    pub version: MetadataVersion,
    /// `kraft.version`, which is not in the image.
    pub kraft_version: i16,
    /// The voters, with their directory ids where known.
    pub voters: &'a VoterSet,
    /// Offset that the first record of this decision will have.
    pub next_offset: i64,
    pub logs: &'a ReportedLogs,
}

impl Context<'_> {
    /// Brokers that may be given replicas, by id.
    pub(crate) fn usable_brokers(&self) -> Vec<UsableBroker> {
        self.image
            .brokers()
            // A fenced broker has finished its shutdown (`BrokerHeartbeatManager.touch`), and may be back soon.
            .filter(|b| (b.fenced || !b.in_controlled_shutdown) && b.has_uncordoned_dirs())
            .map(|b| UsableBroker { id: b.id, rack: b.rack.clone(), fenced: b.fenced })
            .collect()
    }

    /// Returns the `replicas` that are neither fenced nor shutting down.
    pub(crate) fn active_of(&self, replicas: &[i32]) -> Vec<i32> {
        replicas.iter().copied().filter(|r| self.is_active(*r)).collect()
    }

    pub(crate) fn is_active(&self, broker: i32) -> bool {
        self.image.broker(broker).is_some_and(|b| b.is_active())
    }

    /// Fails with STALE_BROKER_EPOCH unless the broker is registered with `epoch`
    /// (`ClusterControlManager.checkBrokerEpoch`).
    pub(crate) fn check_broker_epoch(&self, id: i32, epoch: i64) -> Result<(), ApiError> {
        let stale = |text| Err(ApiError::new(KafkaError::StaleBrokerEpoch, text));
        match self.image.broker(id) {
            None => stale(format!("No broker registration found for broker id {id}")),
            Some(b) if b.epoch != epoch => {
                stale(format!("Expected broker epoch {}, but got broker epoch {epoch}", b.epoch))
            }
            Some(_) => Ok(()),
        }
    }
}
