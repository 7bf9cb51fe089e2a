//! A node: what handlers share.
//!
//! In reading order: this file (the shared state), [`config`], [`configs`] (as DescribeConfigs reports them),
//! [`lifecycle`] (the broker at its controller), [`progress`] (whether it should lead), [`shares`] (of share
//! consumers), `topics` (automatic creation), [`hidden_topics`] (those just created), `streams_topics` (those that
//! streams groups ask for), [`schema_verdicts`] (the cache of schema validation), `failures` (the list of failed
//! requests), `memory` (the use of its budgets), [`spill_file`] (unfinished requests on disk), `redpanda` (for the image).

pub mod config;
pub mod configs;
mod failures;
pub mod hidden_topics;
pub mod lifecycle;
pub mod memory;
pub mod progress;
pub mod redpanda;
pub(crate) mod schema_verdicts;
pub mod shares;
pub mod spill_file;
mod streams_topics;
pub mod topics;

use crate::access::Security;
use crate::limits::budget::Budget;
use crate::limits::connection_limits::ConnectionCounts;
use crate::limits::quotas::Quotas;
use crate::quorum::{ControllerHandle, MetadataCache};
use crate::remote::{RemoteLogManager, Source};
use crate::replica::{Replica, ReplicaManager};
use crate::shards::{Brokers, Coordinators, GroupCoordinators, Schemas, ShareCoordinators, Transactions};
use crate::telemetry::failed_requests;
use crate::telemetry::metrics::Metrics;
use crate::telemetry::rejections::RejectionLog;
use crate::testing::state::Testing;
use config::NodeConfig;
use lifecycle::SharedLifecycle;
use ottla_base::clock::{Clock, Now};
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_base::sync::Mutex;
use ottla_replication::fetch_session::FetchSessions;
use ottla_storage::log::LogSnapshot;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The state that every request may use. One value per node.
#[derive(Debug)]
pub struct Node {
    pub id: i32,
    pub cluster_id: String,
    pub config: NodeConfig,
    pub descriptions: configs::Descriptions,
    pub clock: Arc<dyn Clock>,
    pub testing: Testing,
    pub rejections: Arc<RejectionLog>,
    /// Bytes that requests may hold.
    pub budget: Arc<Budget>,
    /// A separate budget for Fetch and inter-node requests. With a shared budget they could deadlock with the Produce
    /// requests that wait for them.
    pub peer_budget: Arc<Budget>,
    /// Limits the part of `budget` that Produces hold while they wait for a transaction coordinator.
    pub verification_budget: Arc<Budget>,
    pub spill_file: Arc<spill_file::SpillFile>,
    /// Open connections of clients and brokers.
    pub connections: Arc<ConnectionCounts>,
    /// Open connections to controller listeners, which have limits of their own.
    pub controller_connections: Arc<ConnectionCounts>,
    pub security: Arc<Security>,
    pub quotas: Arc<Quotas>,
    /// The cluster as this node knows it.
    pub metadata: Arc<MetadataCache>,
    pub replicas: Arc<ReplicaManager>,
    pub remote: Option<Arc<RemoteLogManager>>,
    /// The handle for requests to the controller.
    pub controller: Arc<ControllerHandle>,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<Transactions>,
    pub share_coordinators: Arc<ShareCoordinators>,
    pub schemas: Arc<Schemas>,
    pub schema_verdicts: schema_verdicts::SchemaVerdicts,
    /// The connections to the leaders of dead-letter topics.
    pub dead_letter_leaders: Brokers,
    /// The connections from the admin listener and the schema registry to other brokers.
    pub admin_brokers: Brokers,
    /// The shards of all four coordinators.
    pub coordinators: Vec<Arc<dyn Coordinators>>,
    /// Incremental fetch sessions.
    pub fetch_sessions: FetchSessions<std::sync::Weak<Replica>>,
    pub shares: shares::Shares,
    /// The source of random ids.
    pub rng: Mutex<Rng>,
    pub metrics: Arc<Metrics>,
    /// Whether startup has finished.
    pub serves: AtomicBool,
    /// The broker's registration, heartbeats and shutdown.
    pub lifecycle: SharedLifecycle,
    /// The watchdog's findings, which may keep the node from leading.
    pub progress: progress::Progress,
    /// When a client was last told that another broker leads, on the monotonic clock in ms.
    pub redirected_ms: AtomicU64,
    /// The topics that are being created automatically.
    pub creating: Arc<topics::Creating>,
}

impl Node {
    /// Returns the time for records, groups, transactions and share locks, which includes time skipped by tests.
    /// Connections and inter-node traffic use `clock` directly.
    pub fn data_time(&self) -> Now {
        self.testing.skipped.after(self.clock.now())
    }

    /// Whether somebody watches the requests of clients: the test controls, the web UI, or the request logger.
    #[inline]
    pub(crate) fn is_tapped(&self) -> bool {
        self.testing.controls.is_some() || self.testing.request_log.is_some() || failed_requests::are_logged()
    }

    /// See [`crate::testing::state::controls::Controls::has_forgotten_clients`].
    pub(crate) fn has_forgotten_clients(&self) -> bool {
        self.testing.controls.as_ref().is_some_and(|controls| controls.has_forgotten_clients.load(Ordering::Relaxed))
    }

    /// Whether the broker's session has ended, as far as it can tell itself.
    pub fn is_cut_off(&self) -> bool {
        self.lifecycle.with(|lifecycle| lifecycle.is_cut_off(self.clock.now()))
    }

    /// Records that a client was redirected to another leader.
    pub(crate) fn note_redirect(&self) {
        self.redirected_ms.store(self.clock.now().mono_ms, Ordering::Relaxed);
    }

    /// Returns where to read the records of `log`, a view of `replica`, from `offset` on: locally or from remote
    /// storage. `max_bytes` is the reader's fetch size. Fails if remote records cannot be loaded within the memory limit.
    pub(crate) fn source(
        &self,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        offset: i64,
        max_bytes: u32,
        is_committed: bool,
    ) -> Result<Source, KafkaError> {
        match &self.remote {
            Some(remote) if log.is_remote(offset) => {
                remote.source(replica, log, offset, max_bytes as usize, is_committed)
            }
            _ => Ok(Source::Local(offset)),
        }
    }

    /// Looks up a local replica by topic name. The error says whether the partition is unknown, or why it has no usable
    /// replica here.
    pub fn find_replica(&self, topic: &str, index: i32) -> Result<Arc<Replica>, KafkaError> {
        let image = self.metadata.image();
        let topic_id = image.topic_id(topic).ok_or(KafkaError::UnknownTopicOrPartition)?;
        // As in `ReplicaManager.getPartitionOrError`, the partition's metadata only explains why there is no replica.
        self.replicas.get(topic_id, index).ok_or_else(|| match image.partition(topic_id, index) {
            None => KafkaError::UnknownTopicOrPartition,
            Some(partition) if partition.replicas.contains(&self.id) => self.replicas.why_absent(topic_id, index),
            Some(_) => KafkaError::NotLeaderOrFollower,
        })
    }
}
