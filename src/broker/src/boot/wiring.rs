//! Makes the parts of a node and connects them: replicas, the metadata source, coordinators, the publisher.
//!
//! Runs once, on the thread that starts the node. No listener is open yet.

use super::directories::Directories;
use super::error::{StartError, failed};
use super::lifecycle;
use super::metadata_source::MetadataSource;
use super::options::Options;
use super::publisher::Publisher;
use super::registration::Registration;
use ottla_base::clock::{Clock, Now, Skipped, SkippingClock};
use ottla_base::rng::Rng;
use ottla_base::sync::Mutex;
use ottla_disk::Storage;
use ottla_net::time;
use ottla_registry::machine::RegistryConfig;
use ottla_registry::settings::CompatibilityLevel;
use ottla_replication::broker_lifecycle::BrokerLifecycle;
use ottla_replication::fetch_session::{self, FetchSessions};
use ottla_replication::share_partition::sessions as share_sessions;
use ottla_server::access::Security;
use ottla_server::limits::budget::Budget;
use ottla_server::limits::connection_limits::{ConnectionCounts, ConnectionLimits};
use ottla_server::limits::quotas::Quotas;
use ottla_server::network::listeners::Listeners;
use ottla_server::node::Node;
use ottla_server::node::config::NodeConfig;
use ottla_server::node::configs::DynamicMaps;
use ottla_server::node::lifecycle::SharedLifecycle;
use ottla_server::node::progress::Progress;
use ottla_server::quorum::observer::ObserverThread;
use ottla_server::quorum::thread::{ControllerThread, QuorumStart};
use ottla_server::quorum::{ControllerHandle, MetadataCache, Notice};
use ottla_server::remote::{self, RemoteLogManager};
use ottla_server::replica::ReplicaManager;
use ottla_server::replica::effects::EffectRunner;
use ottla_server::replica::fetchers::Fetchers;
use ottla_server::replica::manager::Parts;
use ottla_server::replica::watched::{Disks, awaited};
use ottla_server::shards::{
    Brokers, GroupCoordinators, HandoverConfig, Host, Schemas, ShareCoordinators, Transactions, in_load_order,
};
use ottla_server::telemetry::metrics::Metrics;
use ottla_server::testing::state::Testing;
use ottla_server::testing::state::controls::Controls;
use ottla_server::testing::state::observer::{self, Observer};
use ottla_store::Store;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak, mpsc};
use std::thread::JoinHandle;
use tokio::runtime::Handle;

/// Produces that wait for a transaction coordinator may hold the node's budget divided by this.
const VERIFICATION_BUDGET_DIVISOR: usize = 4;

/// The inputs from which the parts of a node are built.
pub(super) struct Wiring<'a> {
    pub options: &'a Options,
    pub storage: Arc<dyn Storage>,
    /// The tracker of the `storage` calls in progress, which the watchdog samples.
    pub disks: Arc<Disks>,
    pub clock: Arc<dyn Clock>,
    pub skipped: Arc<Skipped>,
    /// The schemas' compatibility level while none is stored.
    pub default_level: CompatibilityLevel,
    pub security: Arc<Security>,
    pub metrics: Arc<Metrics>,
    pub dirs: &'a Directories,
    pub listeners: &'a Arc<Listeners>,
    pub registration: &'a Registration,
    pub control: &'a Handle,
    pub data: &'a Handle,
    /// The store and the runtime of tiered storage.
    pub remote: Option<(Store, Handle)>,
    pub rng: Rng,
}

/// A node that follows the metadata, and has neither registered nor opened a listener.
pub(super) struct Wired {
    pub node: Arc<Node>,
    pub metadata_source: MetadataSource,
    /// The `metadata` thread. It ends when the last sender of notices is gone.
    pub publisher: JoinHandle<()>,
    /// Wakes the publisher.
    pub notices: mpsc::Sender<Notice>,
    pub effects: Arc<EffectRunner>,
}

impl Wiring<'_> {
    /// Makes all parts, and starts the metadata source and the publisher.
    pub(super) fn wire(mut self, config: NodeConfig) -> Result<Wired, StartError> {
        let effects = EffectRunner::new(
            Arc::clone(&self.storage),
            Arc::clone(&self.clock),
            self.data.clone(),
            Arc::clone(&self.metrics),
        );
        let replicas = self.replica_manager(&config, &effects)?;
        let limits = super::config::connection_limits(&config)?;
        let (notices, incoming) = mpsc::channel();
        let metadata_source = if config.roles.controller {
            MetadataSource::Own(self.start_controller(&config, notices.clone())?)
        } else {
            MetadataSource::Observed(self.start_observer(&config, notices.clone())?)
        };
        let node = Arc::new(self.node(config, replicas, &metadata_source, limits)?);
        notify_coordinators_on_replication(&node, &effects);
        let publisher = self.publisher(&node);
        let thread = std::thread::Builder::new().name("metadata".into());
        let publisher = thread.spawn(move || awaited(|| publisher.run(&incoming))).map_err(failed)?;
        Ok(Wired { node, metadata_source, publisher, notices, effects })
    }

    fn skipping_clock(&self, after: fn(&Skipped, Now) -> Now) -> Arc<dyn Clock> {
        let clock = Arc::clone(&self.clock);
        let skipped = Arc::clone(&self.skipped);
        if self.options.test_controls { Arc::new(SkippingClock { clock, skipped, after }) } else { clock }
    }

    fn replica_manager(
        &mut self,
        config: &NodeConfig,
        effects: &Arc<EffectRunner>,
    ) -> Result<Arc<ReplicaManager>, StartError> {
        let parts = Parts {
            node_id: config.node_id,
            storage: Arc::clone(&self.storage),
            // Skipped time advances only the wall clock here, so follower lag and flush intervals use real time.
            clock: self.skipping_clock(Skipped::after_on_calendar),
            dirs: self.dirs.dirs.clone(),
            metadata_dir: self.dirs.metadata_dir.clone(),
            config: config.broker.clone(),
            tail_cache_bytes: config.broker.memory_plan().tail_cache_bytes(ottla_server::limits::cores()),
            effects: Arc::clone(effects),
            rng: self.rng.fork(),
        };
        ReplicaManager::new(parts).map_err(failed)
    }

    fn start_controller(
        &mut self,
        config: &NodeConfig,
        notices: mpsc::Sender<Notice>,
    ) -> Result<ControllerThread, StartError> {
        let endpoints = self.registration.controller_endpoints.iter();
        let started = ControllerThread::start(QuorumStart {
            config,
            storage: Arc::clone(&self.storage),
            clock: Arc::clone(&self.clock),
            cluster_id: self.dirs.cluster_id.clone(),
            metadata_dir: self.dirs.metadata_dir.clone(),
            directory_id: self.dirs.metadata_directory_id,
            has_partitions: self.dirs.dirs.iter().any(|dir| !dir.scan.logs.is_empty()),
            endpoints: endpoints.map(|(name, e)| (name.clone(), e.host.clone(), e.port)).collect(),
            images: notices,
            runtime: self.control.clone(),
            dialer: Arc::clone(&self.security.controllers),
            rng: self.rng.fork(),
        });
        let (thread, image) = started.map_err(failed)?;
        // The controller's listener must not open before the stored security settings are in force.
        self.security.reconfigure(config, DynamicMaps::of(config.node_id, &image).configs());
        self.security.follow(&image, false);
        Ok(thread)
    }

    fn start_observer(&self, config: &NodeConfig, notices: mpsc::Sender<Notice>) -> Result<ObserverThread, StartError> {
        let started = ObserverThread::start(
            config,
            &self.dirs.cluster_id,
            self.dirs.metadata_directory_id,
            Arc::clone(&self.storage),
            notices,
            Arc::clone(&self.clock),
            Arc::clone(&self.security.controllers),
            time::thread_start(self.options.clock.clone()),
        );
        started.map_err(failed)
    }

    /// Builds the state that handlers share, including the coordinators.
    fn node(
        &mut self,
        config: NodeConfig,
        replicas: Arc<ReplicaManager>,
        source: &MetadataSource,
        limits: ConnectionLimits,
    ) -> Result<Node, StartError> {
        let id = config.node_id;
        let metadata = MetadataCache::new();
        let controller = ControllerHandle::new(
            id,
            &self.dirs.cluster_id,
            source.own(),
            source.leader(),
            Arc::clone(&metadata),
            Arc::clone(&self.security.controllers),
            self.security.authorizer_settings(),
        );
        let controller = Arc::new(controller.with_waits(config.waits).with_raft_metrics(source.raft_metrics()));
        let host = Host {
            clock: self.skipping_clock(Skipped::after),
            metadata: Arc::clone(&metadata),
            replicas: Arc::clone(&replicas),
            runtime: self.data.clone(),
            dialer: Arc::clone(&self.security.brokers),
            waits: config.waits,
            handover: HandoverConfig {
                node_id: id,
                listener: config.inter_broker_listener.clone(),
                limits: lifecycle::limits(&config),
            },
        };
        let remote = self.remote_log_manager(&config, &host, &replicas, &controller);
        let share_coordinators =
            ShareCoordinators::for_shares(&config, host.clone(), Arc::clone(&replicas), self.rng.fork());
        let dead_letter_leaders = Brokers::new(&config, &host, format!("dlq-client-{id}"));
        let admin_brokers = Brokers::new(&config, &host, format!("broker-{id}-admin-listener"));
        let cluster_id = self.dirs.cluster_id.clone();
        let commit = self.options.commit;
        let registry = RegistryConfig { cluster_id, default_level: self.default_level, commit };
        let schemas =
            Schemas::for_schemas(registry, self.options.schema_registry.is_some(), host.clone(), self.rng.fork());
        let groups = GroupCoordinators::new(&config, host, self.rng.fork());
        let transactions = Transactions::new(
            &config,
            Arc::clone(&groups),
            Arc::clone(&replicas),
            Arc::clone(&controller),
            self.rng.fork(),
        );
        let coordinators = in_load_order(&groups, &transactions, &share_coordinators, &schemas);
        let budget_bytes = config.memory_plan().request_ceiling_bytes();
        let share_partitions_max = config.memory_plan().share_session_bytes() / share_sessions::PARTITION_BYTES;
        let testing = self.testing(&config);
        testing.observer.iter().for_each(|observer| transactions.report_markers_to(observer.activity()));
        Ok(Node {
            descriptions: Default::default(),
            id,
            remote: remote?,
            cluster_id: self.dirs.cluster_id.clone(),
            clock: Arc::clone(&self.clock),
            testing,
            rejections: Arc::default(),
            budget: Budget::lowered(config.memory_plan().request_bytes(), budget_bytes),
            peer_budget: Budget::new(config.memory_plan().peer_request_bytes()),
            verification_budget: Budget::new(config.memory_plan().request_bytes() / VERIFICATION_BUDGET_DIVISOR),
            spill_file: ottla_server::node::spill_file::SpillFile::new(Arc::clone(&replicas)),
            connections: ConnectionCounts::new(limits.clone()),
            controller_connections: ConnectionCounts::new(limits),
            security: Arc::clone(&self.security),
            quotas: Arc::new(Quotas::new(&config.values, &self.clock)),
            metadata,
            replicas,
            controller,
            groups,
            transactions,
            share_coordinators,
            schemas,
            schema_verdicts: Default::default(),
            dead_letter_leaders,
            admin_brokers,
            coordinators,
            fetch_sessions: FetchSessions::new(
                usize::try_from(config.fetch.session_slots).unwrap_or(0),
                config.memory_plan().fetch_session_bytes() / fetch_session::PARTITION_BYTES,
                self.rng.fork(),
            ),
            shares: ottla_server::node::shares::Shares::new(&config, share_partitions_max),
            rng: Mutex::new(self.rng.fork()),
            metrics: Arc::clone(&self.metrics),
            serves: AtomicBool::new(false),
            lifecycle: SharedLifecycle::new(BrokerLifecycle::new(id, lifecycle::limits(&config))),
            progress: Progress::new(Arc::clone(&self.disks)),
            redirected_ms: AtomicU64::new(0),
            creating: Arc::default(),
            config,
        })
    }

    /// Builds the manager of tiered storage, if the node has a store.
    fn remote_log_manager(
        &mut self,
        config: &NodeConfig,
        host: &Host,
        replicas: &Arc<ReplicaManager>,
        controller: &Arc<ControllerHandle>,
    ) -> Result<Option<Arc<RemoteLogManager>>, StartError> {
        let Some((store, runtime)) = self.remote.take() else { return Ok(None) };
        let parts = remote::Parts {
            store,
            host: Host { runtime, ..host.clone() },
            replicas: Arc::clone(replicas),
            controller: Arc::clone(controller),
            rng: self.rng.fork(),
        };
        RemoteLogManager::new(config, parts).map(Some).map_err(failed)
    }

    fn testing(&self, config: &NodeConfig) -> Testing {
        let options = self.options;
        let dir = options.variable(observer::DIR_VARIABLE).map(Into::into);
        let observes =
            config.roles.broker && (options.diagnoses || options.ui || options.test_controls || dir.is_some());
        // Other nodes keep their directories for long, and their activity begins at each startup.
        let is_restarted_by_tests = options.ephemeral || !options.admin_peers.is_empty() || dir.is_some();
        let observer = observes.then(|| Observer::new(config.node_id, self.clock.now().wall_ms, dir));
        if is_restarted_by_tests && self.dirs.dirs.iter().any(|dir| !dir.scan.logs.is_empty()) {
            observer.iter().for_each(|observer| observer.activity().on_restart());
        }
        Testing {
            skipped: Arc::clone(&self.skipped),
            controls: options.test_controls.then(|| Controls::new(options.chaos)),
            request_log: options.ui.then(Default::default),
            observer,
            ui_writes: options.ui && (options.ui_write || options.test_controls),
            as_version: options.as_version,
            seeding: Default::default(),
        }
    }

    /// Builds the publisher. It holds the components that depend on metadata, and not the node itself.
    fn publisher(&self, node: &Node) -> Publisher {
        let fetchers = Fetchers::new(
            &node.config,
            self.data.clone(),
            Arc::clone(&node.metadata),
            Arc::clone(&node.replicas),
            Arc::clone(&node.controller),
            Arc::clone(&node.security.brokers),
            node.remote.clone().map(|remote| remote as _),
        );
        Publisher {
            node_id: node.id,
            metadata: Arc::clone(&node.metadata),
            replicas: Arc::clone(&node.replicas),
            controller: Arc::clone(&node.controller),
            fetchers,
            remote: node.remote.clone(),
            groups: Arc::clone(&node.groups),
            transactions: Arc::clone(&node.transactions),
            share_coordinators: Arc::clone(&node.share_coordinators),
            coordinators: node.coordinators.clone(),
            connections: Arc::clone(&node.connections),
            controller_connections: Arc::clone(&node.controller_connections),
            quotas: Arc::clone(&node.quotas),
            metrics: Arc::clone(&node.metrics),
            listeners: Arc::clone(self.listeners),
            config: node.config.broker.clone(),
            security: Arc::clone(&node.security),
            incarnation_id: self.registration.incarnation_id,
            started: false,
        }
    }
}

/// Notifies the coordinators when followers advance the high watermarks of their partitions.
fn notify_coordinators_on_replication(node: &Node, effects: &EffectRunner) {
    // Weak, because the coordinators hold replicas, which hold `effects`.
    let all: Vec<_> = node.coordinators.iter().map(Arc::downgrade).collect();
    effects.on_coordinator_replicated(move |(topic_id, index)| {
        all.iter().filter_map(Weak::upgrade).for_each(|coordinators| coordinators.replicated(topic_id, index));
    });
}
