//! Starts and stops the controller's thread, and formats its directory. What the thread does is in `event_loop`.

use super::channel::Channel;
use super::config::{
    controller_config, default_listener, deposed_ms, heartbeat_ms, metadata_log_config, other_controllers, raft_params,
    snapshot_config, static_voters,
};
use super::disk_retry::{DiskRetry, RetryingStorage};
use super::event_loop::{EventLoop, QuorumParams};
use super::inbox::ControllerInbox;
use super::keep_alive::{KeepAlive, Turn};
use super::leader_discovery::{DiscoveryState, discover_leader};
use super::metadata_log::MetadataLogReader;
use super::notice::Notice;
use super::observers::Observers;
use super::peers::RaftTransport;
use super::performance::Performance;
use super::syncer::Syncer;
use crate::peers::Dialer;
use ottla_base::clock::{Clock, Now};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_config::{BrokerConfig, Key, keys};
use ottla_controller::activation::bootstrap_records;
use ottla_controller::core::{ControllerCore, ControllerError, CoreParams};
use ottla_controller::raft::format::{metadata_partition_dir, write_bootstrap};
use ottla_controller::raft::node::ExistingCluster;
use ottla_controller::raft::recovery::Identity;
use ottla_controller::raft::served_log::LastPoll;
use ottla_controller::raft::voters::{Voter, VoterSet};
use ottla_controller::voters::VoterChanges;
use ottla_controller::wire::{Greeting, QuorumLeader};
use ottla_disk::Storage;
use ottla_metadata::MetadataImage;
use ottla_net::task::boxed;
use ottla_os::usage::ThreadClock;
use ottla_storage::log_dirs::MetaPropertiesEnsemble;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;

/// How long a controller that stops waits for the other voters at most. It usually takes one round trip, or none.
const STOP_WAIT_MAX: Duration = Duration::from_secs(1);

const NO_LEADER: QuorumLeader = QuorumLeader { id: -1, epoch: 0, endpoints: Vec::new() };

#[derive(Debug)]
pub struct QuorumStart<'a> {
    pub config: &'a BrokerConfig,
    pub storage: Arc<dyn Storage>,
    pub clock: Arc<dyn Clock>,
    pub cluster_id: String,
    /// `metadata.log.dir`.
    pub metadata_dir: PathBuf,
    /// The `directory.id` of `metadata_dir`.
    pub directory_id: Uuid,
    /// Whether the node's log directories have partitions.
    pub has_partitions: bool,
    /// This node's controller listeners: (name, host, port).
    pub endpoints: Vec<(String, String, u16)>,
    /// Where committed images go.
    pub images: Sender<Notice>,
    /// The runtime of the tasks that talk to other controllers.
    pub runtime: Handle,
    pub dialer: Arc<Dialer>,
    /// Randomness for ids and the placement of replicas.
    pub rng: Rng,
}

impl QuorumStart<'_> {
    fn core_params(&self, disk_retry: &DiskRetry) -> CoreParams {
        let config = self.config;
        CoreParams {
            storage: Arc::new(RetryingStorage::new(Arc::clone(&self.storage), disk_retry.clone())),
            log_dir: self.metadata_dir.clone(),
            directory_id: self.directory_id,
            static_voters: static_voters(config, &default_listener(config)),
            controller_endpoints: self.endpoints.clone(),
            config: controller_config(config, &self.cluster_id),
            log: metadata_log_config(config),
            raft: raft_params(config),
            snapshots: snapshot_config(config),
        }
    }
}

#[derive(Debug)]
pub struct ControllerThread {
    inbox: ControllerInbox,
    leader: watch::Receiver<QuorumLeader>,
    log: MetadataLogReader,
    observers: Arc<Observers>,
    disk_retry: DiskRetry,
    thread: Option<JoinHandle<()>>,
}

impl ControllerThread {
    /// Formats a new metadata directory and every log directory: the bootstrap records, the sole voter of a dynamic
    /// quorum, then `meta.properties`, which makes the directories formatted ones.
    pub fn format(
        config: &BrokerConfig,
        storage: &dyn Storage,
        metadata_dir: &Path,
        cluster_id: &str,
        mut ensemble: MetaPropertiesEnsemble,
        now: Now,
        rng: &mut Rng,
    ) -> Result<MetaPropertiesEnsemble, String> {
        let id = ottla_base::ids::random_uuid(rng);
        let voters = (config.roles.controller && config.quorum.voters.is_empty()).then(|| {
            // Ports that the system chooses are not known yet; the voter is amended when it first leads.
            let endpoints = config
                .advertised_controller_listeners
                .iter()
                .map(|e| (e.listener.clone(), e.host.clone().unwrap_or_default(), e.port))
                .collect();
            VoterSet::new([Voter { id: config.node_id, directory_id: id, endpoints, kraft_versions: (0, 1) }])
        });
        if config.roles.controller {
            write_bootstrap(storage, metadata_dir, &bootstrap_records(), voters.as_ref(), now)
                .map_err(|e| e.to_string())?;
        }
        ensemble.format(storage, cluster_id, config.node_id, Some(id), now, rng).map_err(|e| e.to_string())?;
        Ok(ensemble)
    }

    /// Opens the metadata log on the caller's thread, then starts the controller's own. Also returns the image that the
    /// log holds.
    pub fn start(start: QuorumStart<'_>) -> Result<(ControllerThread, Arc<MetadataImage>), ControllerError> {
        let config = start.config;
        let quorum = QuorumParams {
            cluster_id: start.cluster_id.clone(),
            default_listener: default_listener(config),
            endpoints: start.endpoints.clone(),
            request_timeout_ms: u64::try_from(config.quorum.request_timeout_ms).unwrap_or(0),
        };
        let every = |key: Key<i64>| u64::try_from(config.values.of(key)).unwrap_or(0);
        let performance = Performance::new(
            every(keys::CONTROLLER_PERFORMANCE_SAMPLE_PERIOD_MS),
            every(keys::CONTROLLER_PERFORMANCE_ALWAYS_LOG_THRESHOLD_MS),
            start.clock.now().mono_ms,
        );
        let disk_retry = DiskRetry::default();
        let (inbox, incoming) = ControllerInbox::new(Arc::clone(&start.dialer));
        let mut core = ControllerCore::open(start.core_params(&disk_retry), start.clock.now(), start.rng)?;
        if start.has_partitions {
            core.node().note_existing_cluster(ExistingCluster::Partitions);
        }
        let image = Arc::new(core.image_with_first_users());
        let listener = quorum.default_listener.clone();
        let mut transport =
            RaftTransport::new(config.node_id, &quorum.cluster_id, listener, start.runtime.clone(), inbox.clone());
        transport.set_voters(core.node().voters());
        let identity = Identity { node_id: config.node_id, directory_id: start.directory_id };
        let discovery = start_leader_discovery(config, &quorum, identity, &inbox, &start.runtime);
        if core.node().voters().is_empty() {
            tracing::info!(
                target: "org.apache.kafka.raft.KafkaRaftClient",
                "This controller knows of no voters yet: it looks for them at controller.quorum.bootstrap.servers."
            );
        }
        let (leader_sender, leader) = watch::channel(NO_LEADER);
        let (log_sender, log) = watch::channel(None);
        let observers = Arc::new(Observers::default());
        let (turn_sender, turn) = watch::channel(Turn::default());
        let keep_alive = KeepAlive {
            turn,
            interval: Duration::from_millis(heartbeat_ms(config)),
            is_disk_full: disk_retry.is_disk_full(),
            last_poll: LastPoll::default(),
            clock: Arc::clone(&start.clock),
        };
        let mut controller = EventLoop {
            core,
            syncer: Syncer::new(inbox.clone()),
            transport,
            leader: leader_sender,
            log: log_sender,
            turn: turn_sender,
            last_poll: keep_alive.last_poll.clone(),
            silence_ms_max: deposed_ms(config),
            log_dir: metadata_partition_dir(&start.metadata_dir),
            disk_retry: disk_retry.clone(),
            node_id: config.node_id,
            clock: start.clock,
            images: start.images,
            waiting: HashMap::new(),
            next_token: 0,
            raft_metrics: Arc::clone(inbox.raft_metrics()),
            performance,
            quorum,
            voter_changes: VoterChanges::default(),
            voter_change_waiter: None,
            stop_waiter: None,
            discovery,
            identity,
            observers: Arc::clone(&observers),
        };
        controller.publish_initial_state();
        disk_retry.enable();
        let thread = std::thread::Builder::new().name("controller".into()).spawn(move || {
            if let Some(thread) = ThreadClock::current() {
                start.runtime.spawn(boxed(keep_alive.run(thread)));
            }
            controller.run(&incoming);
        })?;
        Ok((ControllerThread { inbox, leader, log, observers, disk_retry, thread: Some(thread) }, image))
    }

    pub fn inbox(&self) -> ControllerInbox {
        self.inbox.clone()
    }

    /// Returns the leader of the quorum, as this node knows it.
    pub fn leader(&self) -> watch::Receiver<QuorumLeader> {
        self.leader.clone()
    }

    /// The metadata log as this controller has it.
    pub fn log(&self) -> MetadataLogReader {
        self.log.clone()
    }

    /// The brokers that follow the metadata log.
    pub fn observers(&self) -> Arc<Observers> {
        Arc::clone(&self.observers)
    }

    /// A channel that says whether the metadata log is waiting for disk space.
    pub fn is_disk_full(&self) -> watch::Receiver<bool> {
        self.disk_retry.is_disk_full()
    }

    /// Ends decisions, and waits until the voters know what is committed. To be called while they can still be reached.
    pub fn begin_stop(&self) {
        self.inbox.begin_stop(STOP_WAIT_MAX);
    }

    /// Stops the thread and closes the metadata log.
    pub fn stop(&mut self) {
        self.disk_retry.disable();
        self.inbox.stop();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Starts the task that looks for the other controllers whenever the returned channel says that this is needed.
fn start_leader_discovery(
    config: &BrokerConfig,
    quorum: &QuorumParams,
    identity: Identity,
    inbox: &ControllerInbox,
    runtime: &Handle,
) -> watch::Sender<DiscoveryState> {
    let (sender, receiver) = watch::channel(DiscoveryState::default());
    let greeting = Greeting { voter: identity.voter(&quorum.endpoints), joins: config.quorum.auto_join };
    let questions = Channel::new(&quorum.cluster_id, Arc::clone(inbox.dialer()), None);
    let limit = Duration::from_millis(quorum.request_timeout_ms);
    runtime.spawn(boxed(discover_leader(
        greeting,
        other_controllers(config),
        questions,
        limit,
        receiver,
        inbox.clone(),
    )));
    sender
}
