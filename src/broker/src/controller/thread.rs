//! The controller's own thread: one loop around [`ControllerCore`].
//!
//! It takes what waits, lets the core decide, writes once for all of it (`drive`), hands the image to the publisher and answers. It sleeps
//! until the core's next deadline; a quorum of one has none but broker sessions. Where there are other voters another thread syncs
//! (`syncer`), so that they hear of this one meanwhile.
//!
//! Invariant: an answer leaves after its records are on the medium. An error of the core is fatal for the process: a
//! controller that cannot write its log must not decide.

use super::greeting::{Whereabouts, greet};
use super::handle::{VoterChange, VoterChanged};
use super::metadata_log::{MetadataLogReader, MetadataLogView};
use super::notice::{Notice, Published};
use super::observers::Observers;
use super::patience::{Patience, PatientStorage};
use super::peers::{Questions, RaftTransport};
use super::performance::{Performance, event_name};
use super::syncer::Syncer;
use crate::client::{Dialer, kraft_versions_of};
use crate::time::Instant;
use ottla_base::clock::{Clock, Now};
use ottla_base::config::{BrokerConfig, Key, keys};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_base::storage::Storage;
use ottla_core::controller::activation::bootstrap_records;
use ottla_core::controller::configs::ConfigSchema;
use ottla_core::controller::core::{ControllerCore, ControllerError, CoreParams, SnapshotConfig};
use ottla_core::controller::decide::ControllerConfig;
use ottla_core::controller::requests::Request;
use ottla_core::controller::voters::{Quorum, Readiness, ReplicaKey, UpdateVoter, VoterChanges};
use ottla_core::controller::wire::{
    Answer, Decided, Greeting, Question, QuorumDescription, QuorumLeader, QuorumReplica, VoterRequest,
};
use ottla_core::errors::{ApiError, KafkaError};
use ottla_core::log_dirs::MetaPropertiesEnsemble;
use ottla_core::raft::format::{metadata_partition_dir, write_bootstrap};
use ottla_core::raft::metadata_log::MetadataLogConfig;
use ottla_core::raft::node::{NodeSync, RaftNode, RaftParams, VoterDescription};
use ottla_core::raft::recovery::Identity;
use ottla_core::raft::served_log::{LastPoll, ServedLog};
use ottla_core::raft::voters::{Voter, VoterSet};
use ottla_core::raft::wire::{PeerMessage, Standing};
use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

/// Requests that may wait for the controller. Each place takes memory from the start, so what is in one is boxed.
const INBOX_CAPACITY: usize = 4096;
/// Requests that are decided before they are made durable together.
const GROUP_MAX: usize = 256;
const NO_LEADER: QuorumLeader = QuorumLeader { id: -1, epoch: 0, endpoints: Vec::new() };
/// So late, the controller's thread was held up by more than a busy machine's scheduler.
const LATE_MS: u64 = 50;
/// The logger of how long decisions take.
const EVENT_LOGGER: &str = "org.apache.kafka.controller.EventPerformanceMonitor";

enum Message {
    Request(Request, oneshot::Sender<Decided>),
    DescribeQuorum(oneshot::Sender<QuorumDescription>),
    ChangeVoters(VoterChange, oneshot::Sender<VoterChanged>),
    /// Another controller says who it is, and asks who leads.
    Greet(Greeting, oneshot::Sender<QuorumLeader>),
    /// Another controller has said who leads.
    KnowLeader(QuorumLeader),
    /// Another voter says something.
    Peer(PeerMessage),
    /// Another voter did not take what was sent.
    Unreachable(i32),
    /// The process of another controller has ended.
    Gone(i32),
    /// Another voter has taken a snapshot.
    SnapshotSent(i32),
    /// A sync has run.
    Synced(io::Result<NodeSync>),
    Stop,
}

/// What a controller needs to start.
#[derive(Debug)]
pub struct QuorumStart<'a> {
    /// The node's configuration.
    pub config: &'a BrokerConfig,
    /// The disks.
    pub storage: Arc<dyn Storage>,
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// `cluster.id`.
    pub cluster_id: String,
    /// `metadata.log.dir`.
    pub metadata_dir: PathBuf,
    /// Its `directory.id`.
    pub directory_id: Uuid,
    /// This node's controller listeners: (name, host, port).
    pub endpoints: Vec<(String, String, u16)>,
    /// Where committed images go.
    pub images: Sender<Notice>,
    /// Where messages for other voters are sent.
    pub runtime: Handle,
    /// The way to other controllers.
    pub dialer: Arc<Dialer>,
    /// For ids and placement.
    pub rng: Rng,
}

/// The running thread.
#[derive(Debug)]
pub struct ControllerThread {
    inbox: ControllerInbox,
    leader: watch::Receiver<QuorumLeader>,
    log: MetadataLogReader,
    observers: Arc<Observers>,
    patience: Patience,
    thread: Option<JoinHandle<()>>,
}

impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Message::Request(request, _) => write!(f, "Request({request:?})"),
            Message::DescribeQuorum(_) => f.write_str("DescribeQuorum"),
            Message::ChangeVoters(change, _) => write!(f, "ChangeVoters({change:?})"),
            Message::Greet(greeting, _) => write!(f, "Greet({greeting:?})"),
            Message::KnowLeader(leader) => write!(f, "KnowLeader({leader:?})"),
            Message::Peer(message) => write!(f, "Peer({message:?})"),
            Message::Unreachable(id) => write!(f, "Unreachable({id})"),
            Message::Gone(id) => write!(f, "Gone({id})"),
            Message::SnapshotSent(id) => write!(f, "SnapshotSent({id})"),
            Message::Synced(result) => write!(f, "Synced({result:?})"),
            Message::Stop => f.write_str("Stop"),
        }
    }
}

impl ControllerThread {
    /// Formats a new metadata directory and every log directory: the bootstrap records, the sole voter of a dynamic quorum, then
    /// `meta.properties`, which makes the directories formatted ones.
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

    /// Opens the metadata log on the caller's thread, then starts the controller's own. Also returns what the directory knows.
    pub fn start(
        start: QuorumStart<'_>,
    ) -> Result<(ControllerThread, Arc<ottla_core::metadata::MetadataImage>), ControllerError> {
        let config = start.config;
        let voter_ids: Vec<i32> = match &config.quorum.voters[..] {
            [] => vec![config.node_id],
            voters => voters.iter().map(|voter| voter.node_id).collect(),
        };
        let raft = RaftParams {
            heartbeat_ms: heartbeat_ms(config),
            logger: crate::telemetry::slog_logger(),
            ..RaftParams::default()
        };
        let silence_ms_max = deposed_ms(config);
        let patience = Patience::default();
        let default_listener = config.controller_listener_names.first().map(|name| name.to_uppercase());
        let default_listener = default_listener.unwrap_or_default();
        let params = CoreParams {
            storage: Arc::new(PatientStorage::new(start.storage, patience.clone())),
            log_dir: start.metadata_dir,
            directory_id: start.directory_id,
            static_voters: static_voters(config, &default_listener),
            controller_endpoints: start.endpoints,
            config: ControllerConfig {
                node_id: config.node_id,
                cluster_id: start.cluster_id,
                default_num_partitions: config.topics.num_partitions,
                default_replication_factor: i16::try_from(config.topics.default_replication_factor).unwrap_or(i16::MAX),
                broker_session_timeout_ms: u64::try_from(config.controller.broker_session_timeout_ms).unwrap_or(9_000),
                voter_ids,
                configs: ConfigSchema::of(config),
            },
            log: metadata_log_config(config),
            raft,
            snapshots: SnapshotConfig {
                bytes_max: u64::try_from(config.controller.snapshot_record_bytes_max).unwrap_or(20 << 20),
                interval_ms: u64::try_from(config.controller.snapshot_interval_ms_max).unwrap_or(0),
            },
        };
        let every = |key: Key<i64>| u64::try_from(config.values.of(key)).unwrap_or(0);
        let performance = Performance::new(
            every(keys::CONTROLLER_PERFORMANCE_SAMPLE_PERIOD_MS),
            every(keys::CONTROLLER_PERFORMANCE_ALWAYS_LOG_THRESHOLD_MS),
            start.clock.now().mono_ms,
        );
        let log_dir = metadata_partition_dir(&params.log_dir);
        let quorum = QuorumParams {
            cluster_id: params.config.cluster_id.clone(),
            default_listener,
            endpoints: params.controller_endpoints.clone(),
            request_timeout_ms: u64::try_from(config.quorum.request_timeout_ms).unwrap_or(0),
        };
        let mut core = ControllerCore::open(params, start.clock.now(), start.rng)?;
        let known = Arc::new(core.image_with_first_users());
        let (inbox, incoming) = sync_channel(INBOX_CAPACITY);
        let inbox = ControllerInbox(inbox, Arc::clone(&start.dialer));
        let listener = quorum.default_listener.clone();
        let runtime = start.runtime.clone();
        let mut transport =
            RaftTransport::new(config.node_id, &quorum.cluster_id, listener, start.runtime, inbox.clone());
        transport.set_voters(core.node().voters());
        let (leader, leader_of_others) = watch::channel(NO_LEADER);
        let (log, log_of_readers) = watch::channel(None);
        let (whereabouts, standing_for_greetings) = watch::channel(Whereabouts::default());
        let observers = Arc::new(Observers::default());
        let identity = Identity { node_id: config.node_id, directory_id: start.directory_id };
        let greeting = Greeting { voter: identity.voter(&quorum.endpoints), joins: config.quorum.auto_join };
        // What was a static quorum may be a dynamic one by now.
        let voters = config.quorum.voters.iter().map(|voter| (voter.host.clone(), voter.port));
        let servers = voters.chain(config.quorum.bootstrap_servers.iter().cloned()).collect();
        let questions = Questions::new(&quorum.cluster_id, start.dialer);
        let limit = Duration::from_millis(quorum.request_timeout_ms);
        runtime.spawn(greet(greeting, servers, questions, limit, standing_for_greetings, inbox.clone()));
        if core.node().voters().is_empty() {
            tracing::info!(
                target: "org.apache.kafka.raft.KafkaRaftClient",
                "This controller knows of no voters yet: it looks for them at controller.quorum.bootstrap.servers."
            );
        }
        let mut controller = Loop {
            core,
            syncer: Syncer::new(inbox.clone()),
            transport,
            leader,
            log,
            last_poll: LastPoll::default(),
            silence_ms_max,
            log_dir,
            patience: patience.clone(),
            node_id: config.node_id,
            clock: start.clock,
            images: start.images,
            waiting: HashMap::new(),
            next_token: 0,
            performance,
            quorum,
            voter_changes: VoterChanges::default(),
            voter_change_waits: None,
            whereabouts,
            identity,
            observers: Arc::clone(&observers),
        };
        // A sole voter has won already, and wakes up only when it is asked.
        controller.tell_leader();
        controller.tell_log();
        controller.tell_standing();
        patience.set(true);
        let thread = std::thread::Builder::new().name("controller".into()).spawn(move || controller.run(&incoming))?;
        let (leader, log) = (leader_of_others, log_of_readers);
        Ok((ControllerThread { inbox, leader, log, observers, patience, thread: Some(thread) }, known))
    }

    /// A way to ask this controller.
    pub fn inbox(&self) -> ControllerInbox {
        self.inbox.clone()
    }

    /// Who leads the quorum, as this controller knows.
    pub fn leader(&self) -> watch::Receiver<QuorumLeader> {
        self.leader.clone()
    }

    /// The metadata log as this controller has it.
    pub fn log(&self) -> MetadataLogReader {
        self.log.clone()
    }

    /// Who reads it.
    pub fn observers(&self) -> Arc<Observers> {
        Arc::clone(&self.observers)
    }

    /// Whether the metadata log waits for room.
    pub fn lacks_room(&self) -> watch::Receiver<bool> {
        self.patience.lacks_room()
    }

    /// Stops it and closes the metadata log.
    pub fn stop(&mut self) {
        self.patience.set(false);
        // The thread may be gone already.
        let _ = self.inbox.0.send(Box::new(Message::Stop));
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// What of the configuration concerns the metadata log.
pub(super) fn metadata_log_config(config: &BrokerConfig) -> MetadataLogConfig {
    MetadataLogConfig {
        segment_bytes: u32::try_from(config.controller.metadata_segment_bytes).unwrap_or(1 << 30),
        segment_ms: config.controller.metadata_segment_ms,
        retention_bytes: config.controller.metadata_retention_bytes,
        retention_ms: config.controller.metadata_retention_ms,
        ..MetadataLogConfig::default()
    }
}

/// The voters, who listen where `controller.quorum.voters` says. None if that is not set: a dynamic quorum's voters are in its log,
/// and nowhere else.
fn static_voters(config: &BrokerConfig, default_listener: &str) -> VoterSet {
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

/// raft's own timing unless the keys are set: an election timeout is so many heartbeats at least.
fn heartbeat_ms(config: &BrokerConfig) -> u64 {
    let RaftParams { heartbeat_ms, election_ticks, .. } = RaftParams::default();
    let set = config.quorum.election_timeout_ms.and_then(|ms| u64::try_from(ms).ok());
    set.map_or(heartbeat_ms, |ms| (ms / election_ticks as u64).max(1))
}

/// After so long without a word others have elected another leader, if they can.
pub(super) fn deposed_ms(config: &BrokerConfig) -> u64 {
    2 * heartbeat_ms(config) * RaftParams::default().election_ticks as u64
}

/// The way into a controller's thread. What it has no room for is dropped, which whoever waits takes for a controller that is not
/// available.
#[derive(Clone, Debug)]
pub struct ControllerInbox(SyncSender<Box<Message>>, Arc<Dialer>);

impl ControllerInbox {
    /// The way to other controllers.
    pub fn dialer(&self) -> &Arc<Dialer> {
        &self.1
    }

    /// Asks; `None` when the controller does not take it, or stops.
    pub async fn answer(&self, question: Question) -> Option<Answer> {
        match question {
            Question::Decide(request) => {
                self.ask(|sender| Message::Request(request, sender)).await.map(Answer::Decided)
            }
            Question::DescribeQuorum => self.ask(Message::DescribeQuorum).await.map(Answer::Quorum),
            Question::ChangeVoters(request) => self.change_voters(request).await.map(Answer::VotersChanged),
            Question::Greet(greeting) => self.ask(|sender| Message::Greet(greeting, sender)).await.map(Answer::Leader),
        }
    }

    /// Has this very controller change the voters. A new one is asked for its versions in between.
    pub async fn change_voters(&self, request: VoterRequest) -> Option<Result<(), ApiError>> {
        let mut change = match request {
            VoterRequest::Add(asked) => VoterChange::Add(asked),
            VoterRequest::Remove(asked) => VoterChange::Remove(asked),
        };
        loop {
            change = match self.ask(|sender| Message::ChangeVoters(change, sender)).await? {
                VoterChanged::Ask(ask) => {
                    let timeout = Duration::from_millis(ask.timeout_ms);
                    VoterChange::Answered(
                        ask.ticket,
                        kraft_versions_of(self.dialer(), &ask.host, ask.port, timeout).await,
                    )
                }
                VoterChanged::Done(result) => return Some(result),
                VoterChanged::Updated(..) => return None,
            };
        }
    }

    /// Has this very controller take over what a voter says of itself; and who leads.
    pub async fn update_voter(&self, asked: UpdateVoter) -> Option<(Result<(), KafkaError>, QuorumLeader)> {
        match self.ask(|sender| Message::ChangeVoters(VoterChange::Update(asked), sender)).await? {
            VoterChanged::Updated(result, leader) => Some((result, leader)),
            VoterChanged::Ask(_) | VoterChanged::Done(_) => None,
        }
    }

    /// Tells who leads, to a controller that may not know of it.
    pub fn know_leader(&self, leader: QuorumLeader) {
        // It is told again.
        let _ = self.0.try_send(Box::new(Message::KnowLeader(leader)));
    }

    /// Hands over what another voter says.
    pub fn deliver(&self, message: PeerMessage) {
        // raft repeats what is lost.
        let _ = self.0.try_send(Box::new(Message::Peer(message)));
    }

    /// Another voter did not take what was sent.
    pub fn unreachable(&self, peer: i32) {
        let _ = self.0.try_send(Box::new(Message::Unreachable(peer)));
    }

    /// The process of another controller has ended.
    pub fn gone(&self, peer: i32) {
        let _ = self.0.try_send(Box::new(Message::Gone(peer)));
    }

    /// A sync has run. Waits for room: the controller cannot do without it. False when there is no controller any more.
    pub fn synced(&self, result: io::Result<NodeSync>) -> bool {
        self.0.send(Box::new(Message::Synced(result))).is_ok()
    }

    /// Another voter has taken a snapshot.
    pub fn snapshot_sent(&self, peer: i32) {
        let _ = self.0.try_send(Box::new(Message::SnapshotSent(peer)));
    }

    async fn ask<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Message) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        self.0.try_send(Box::new(message(sender))).ok()?;
        receiver.await.ok()
    }
}

/// What does not change about the quorum.
struct QuorumParams {
    cluster_id: String,
    /// The first of `controller.listener.names`.
    default_listener: String,
    /// This node's controller listeners.
    endpoints: Vec<(String, String, u16)>,
    /// `controller.quorum.request.timeout.ms`.
    request_timeout_ms: u64,
}

/// What decisions about voters look at.
fn quorum_of<'a>(node: &mut RaftNode, voters: &'a VoterSet, params: &'a QuorumParams, node_id: i32) -> Quorum<'a> {
    let readiness = match node.may_change_voters() {
        true => Readiness::Ready,
        false if !node.leads_for_certain() => Readiness::NothingCommitted,
        false => {
            let offset = node.proposed_voters_offset();
            Readiness::Unsettled { offset, high_watermark: node.log().end_offset() }
        }
    };
    Quorum {
        cluster_id: &params.cluster_id,
        node_id,
        is_leader: node.is_leader(),
        epoch: node.epoch(),
        kraft_version: node.kraft_version(),
        voters,
        default_listener: &params.default_listener,
        readiness,
    }
}

struct Loop {
    core: ControllerCore,
    syncer: Syncer,
    transport: RaftTransport,
    leader: watch::Sender<QuorumLeader>,
    log: watch::Sender<Option<Arc<MetadataLogView>>>,
    /// Told to those who read the log: this thread runs.
    last_poll: LastPoll,
    /// When others may have elected another leader without it.
    silence_ms_max: u64,
    /// The directory of the metadata log.
    log_dir: PathBuf,
    patience: Patience,
    node_id: i32,
    clock: Arc<dyn Clock>,
    images: Sender<Notice>,
    waiting: HashMap<u64, oneshot::Sender<Decided>>,
    next_token: u64,
    performance: Performance,
    quorum: QuorumParams,
    voter_changes: VoterChanges,
    /// Whoever asked for the change that is under way.
    voter_change_waits: Option<oneshot::Sender<VoterChanged>>,
    whereabouts: watch::Sender<Whereabouts>,
    identity: Identity,
    observers: Arc<Observers>,
}

impl Loop {
    fn run(mut self, incoming: &Receiver<Box<Message>>) {
        if let Err(error) = self.serve(incoming) {
            tracing::error!(target: "kafka.server.ControllerServer", "The controller cannot go on: {error}");
            if !self.patience.is_set() {
                // The node stops already.
                return;
            }
            // What is in memory may be ahead of what is on the medium: nothing may be answered from here on.
            crate::telemetry::lines::exit(1);
        }
    }

    fn serve(&mut self, incoming: &Receiver<Box<Message>>) -> Result<(), ControllerError> {
        self.last_poll.record(self.clock.now().mono_ms);
        loop {
            let deadline = self.core.next_deadline_ms();
            let first = match deadline {
                None => incoming.recv().map_err(RecvTimeoutError::from),
                Some(deadline) => {
                    let wait = deadline.saturating_sub(self.clock.now().mono_ms);
                    incoming.recv_timeout(Duration::from_millis(wait))
                }
            };
            let now = self.clock.now();
            if deadline.is_some_and(|deadline| deadline.saturating_add(LATE_MS) <= now.mono_ms) {
                self.core.was_late(now);
            }
            let first = match first {
                Ok(message) => Some(message),
                Err(RecvTimeoutError::Timeout) => {
                    self.core.tick(now)?;
                    self.drive(now)?;
                    self.last_poll.record(now.mono_ms);
                    continue;
                }
                Err(RecvTimeoutError::Disconnected) => None,
            };
            let mut stop = first.is_none();
            let mut describe = Vec::new();
            let mut next = first;
            let mut taken = 0;
            while let Some(message) = next.take() {
                match *message {
                    Message::Request(request, sender) => {
                        self.next_token += 1;
                        self.waiting.insert(self.next_token, sender);
                        let begun = Instant::now();
                        self.core.request(self.next_token, &request, now)?;
                        if let Some(slow) = self.performance.observe(event_name(&request), begun.elapsed()) {
                            tracing::error!(target: EVENT_LOGGER, "{slow}");
                        }
                    }
                    Message::DescribeQuorum(sender) => describe.push(sender),
                    Message::ChangeVoters(change, sender) => self.change_voters(change, sender, now)?,
                    Message::Greet(greeting, sender) => {
                        self.take_greeting(greeting, now)?;
                        let _ = sender.send(self.leader_known());
                    }
                    // The configuration says where everybody listens.
                    Message::KnowLeader(_) if is_static(self.core.node()) => {}
                    Message::KnowLeader(leader) => self.know(leader.id, Uuid::nil(), &leader.endpoints),
                    Message::Peer(message) => self.core.step(message, now)?,
                    Message::Unreachable(id) => self.core.unreachable(id),
                    Message::Gone(id) => self.core.gone(id),
                    Message::SnapshotSent(id) => self.core.snapshot_sent(id, true),
                    Message::Synced(result) => self.core.synced(&result?, now)?,
                    Message::Stop => stop = true,
                }
                taken += 1;
                if taken < GROUP_MAX {
                    next = incoming.try_recv().ok();
                }
            }
            self.core.tick(now)?;
            self.drive(now)?;
            self.last_poll.record(now.mono_ms);
            if let Some(summary) = self.performance.summary(now.mono_ms) {
                tracing::info!(target: EVENT_LOGGER, "{summary}");
            }
            for sender in describe {
                let _ = sender.send(self.describe(now));
            }
            if stop {
                return self.core.close(now);
            }
        }
    }

    fn drive(&mut self, now: Now) -> Result<(), ControllerError> {
        let outputs = self.core.drive(now)?;
        if let Some(sync) = outputs.sync {
            self.syncer.run(sync)?;
        }
        let is_changed = self.tell_leader();
        if is_changed || !outputs.committed.is_empty() {
            self.transport.set_voters(self.core.node().voters());
            self.tell_log();
            self.tell_standing();
        } else if self.core.node().standing() == Standing::Joining {
            self.tell_standing();
        }
        for message in outputs.messages {
            let to = message.to;
            if !self.transport.send(message) {
                self.core.unreachable(to);
            }
        }
        self.finish_voter_change(now);
        if let Some((image, changes)) = outputs.image {
            let kraft_version = self.core.node().kraft_version();
            // The publisher is gone only when the node stops.
            let _ = self.images.send(Notice::Committed(Published { image, changes, kraft_version }));
        }
        let offset = self.core.image().last_offset();
        for completed in outputs.completed {
            if let Some(sender) = self.waiting.remove(&completed.token) {
                // Whoever gave up does not care.
                let _ = sender.send((completed.result, offset));
            }
        }
        Ok(())
    }

    /// Who leads, as this controller knows.
    fn leader_known(&mut self) -> QuorumLeader {
        let own = self.node_id;
        let node = self.core.node();
        let (id, epoch) = (node.leader_id().unwrap_or(-1), node.epoch());
        let endpoints = match node.voters().get(id) {
            Some(voter) => voter.endpoints.clone(),
            // Removed, and not yet followed by another.
            None if id == own => self.quorum.endpoints.clone(),
            None => Vec::new(),
        };
        QuorumLeader { id, epoch, endpoints }
    }

    /// Tells who leads, if that has changed.
    fn tell_leader(&mut self) -> bool {
        let leader = self.leader_known();
        let is_new = *self.leader.borrow() != leader;
        if is_new {
            self.leader.send_replace(leader);
        }
        is_new
    }

    /// Says whether this controller has to look for the others.
    fn tell_standing(&mut self) {
        let (own, listener) = (self.identity.voter(&self.quorum.endpoints), &self.quorum.default_listener);
        let node = self.core.node();
        let leader = node.leader_id();
        let is_known = node.voters().get(own.id) == Some(&own) || leader == Some(own.id);
        let others = node.voters().iter().filter(|voter| voter.id != own.id).filter_map(|voter| {
            let endpoint = voter.endpoints.iter().find(|(name, ..)| name.eq_ignore_ascii_case(listener));
            endpoint.map(|(_, host, port)| (host.clone(), *port))
        });
        let has_to_greet = match is_static(node) {
            // Without its disk it cannot know that the quorum has become dynamic, where the leader speaks to its former directory only.
            true => leader.is_none() && node.standing() == Standing::Joining,
            false => leader.is_none() || !is_known,
        };
        let whereabouts = Whereabouts { has_to_greet, others: others.collect() };
        self.whereabouts.send_if_modified(|known| {
            let is_new = *known != whereabouts;
            *known = whereabouts;
            is_new
        });
    }

    fn know(&mut self, id: i32, directory_id: Uuid, endpoints: &[(String, String, u16)]) {
        self.transport.know(id, directory_id, endpoints);
        self.transport.set_voters(self.core.node().voters());
    }

    /// Another controller says who it is. One without a vote follows from then on, and may want one; a voter may have moved.
    fn take_greeting(&mut self, greeting: Greeting, now: Now) -> Result<(), ControllerError> {
        let Greeting { voter, joins } = greeting;
        self.know(voter.id, voter.directory_id, &voter.endpoints);
        let node = self.core.node();
        node.observe(voter.id, voter.directory_id, now)?;
        if node.kraft_version() < 1 || !node.may_change_voters() {
            return Ok(());
        }
        let voters = node.voters().clone();
        let new = match voters.get(voter.id) {
            Some(known) if known.directory_id == voter.directory_id => (*known != voter).then(|| voters.with(voter)),
            // Its vote belongs to a directory that it has no more (KIP-1186).
            Some(known) => (joins && voters.len() > 1).then(|| voters.without(known.id)),
            None => (joins && node.has_caught_up(voter.id, voter.directory_id, now)).then(|| voters.with(voter)),
        };
        if let Some(new) = new {
            node.change_voters(&new, now)?;
        }
        Ok(())
    }

    /// Shows the metadata log to those who read it.
    fn tell_log(&mut self) {
        let snapshot = self.core.snapshot_id();
        let is_active = self.core.is_active();
        let node = self.core.node();
        let silence_ms_max = (node.voters().len() > 1).then_some(self.silence_ms_max);
        let (epoch, log) = (node.epoch(), node.log());
        let leader = self.leader.borrow().clone();
        let shown = ServedLog {
            is_served: is_active && log.last_epoch() == epoch,
            log: log.snapshot(),
            snapshot,
            leader_id: leader.id,
            epoch: leader.epoch,
            last_poll: self.last_poll.clone(),
            silence_ms_max,
        };
        let view = MetadataLogView { shown, dir: self.log_dir.clone(), leader };
        self.log.send_replace(Some(Arc::new(view)));
    }

    fn change_voters(
        &mut self,
        change: VoterChange,
        sender: oneshot::Sender<VoterChanged>,
        now: Now,
    ) -> Result<(), ControllerError> {
        // Of one whose time is over.
        self.finish_voter_change(now);
        let leader = self.leader_known();
        let timeout_ms = self.quorum.request_timeout_ms;
        let node = self.core.node();
        let voters = node.voters().clone();
        let quorum = quorum_of(node, &voters, &self.quorum, self.node_id);
        let changes = &mut self.voter_changes;
        let new = match change {
            VoterChange::Add(add) => match changes.add(quorum, &add, timeout_ms, now) {
                Ok(ask) => {
                    let _ = sender.send(VoterChanged::Ask(ask));
                    return Ok(());
                }
                Err(error) => Err(error),
            },
            VoterChange::Answered(ticket, versions) => {
                let has_caught_up = |key: ReplicaKey| node.has_caught_up(key.id, key.directory_id, now);
                changes.answered(quorum, ticket, versions, has_caught_up, now)
            }
            VoterChange::Remove(remove) => {
                changes.remove(quorum, &remove, timeout_ms, |voter| node.answers(voter, now), now)
            }
            VoterChange::Update(update) => {
                let result = match changes.update(quorum, &update, now) {
                    Ok(Some(new)) => match node.change_voters(&new, now)? {
                        Some(_) => Ok(()),
                        None => Err(KafkaError::NotLeaderOrFollower),
                    },
                    Ok(None) => Ok(()),
                    Err(error) => Err(error),
                };
                let _ = sender.send(VoterChanged::Updated(result, leader));
                return Ok(());
            }
        };
        let refused = match new {
            Ok(new) => match node.change_voters(&new.voters, now)? {
                Some(offset) => {
                    changes.proposed(offset, quorum.epoch, new.deadline_ms);
                    if new.ack_when_committed {
                        self.voter_change_waits = Some(sender);
                    } else {
                        let _ = sender.send(VoterChanged::Done(Ok(())));
                    }
                    return Ok(());
                }
                None => ApiError::new(KafkaError::NotLeaderOrFollower, ""),
            },
            Err(error) => error,
        };
        let _ = sender.send(VoterChanged::Done(Err(refused)));
        Ok(())
    }

    /// Answers whoever waits for a change of the voters, if it has come to an end.
    fn finish_voter_change(&mut self, now: Now) {
        let node = self.core.node();
        let (voters, settled) = (node.voters().clone(), node.settled_voters_offset());
        let quorum = quorum_of(node, &voters, &self.quorum, self.node_id);
        if let Some(result) = self.voter_changes.finished(quorum, settled, now)
            && let Some(sender) = self.voter_change_waits.take()
        {
            let _ = sender.send(VoterChanged::Done(result));
        }
    }

    fn describe(&mut self, now: Now) -> QuorumDescription {
        let node = self.core.node();
        let quorum = node.describe(now);
        let replica = |voter: VoterDescription| QuorumReplica {
            id: voter.id,
            directory_id: voter.directory_id,
            log_end_offset: voter.log_end_offset,
            last_fetch_timestamp: voter.last_fetch_timestamp,
            last_caught_up_timestamp: voter.last_caught_up_timestamp,
        };
        // A combined node's broker reads the log of its own controller, which is a voter or an observer.
        let mut observers: Vec<QuorumReplica> = quorum.observers.into_iter().map(replica).collect();
        observers.extend(self.observers.list(quorum.leader_epoch, now));
        observers.sort_by_key(|observer| (observer.id, observer.directory_id));
        QuorumDescription {
            leader_id: quorum.leader_id,
            leader_epoch: quorum.leader_epoch,
            high_watermark: quorum.high_watermark,
            voters: quorum.voters.into_iter().map(replica).collect(),
            observers,
            nodes: node.voters().iter().map(|v| (v.id, v.endpoints.clone())).collect(),
        }
    }
}

/// Whether the voters are those of the configuration, as far as this node knows.
fn is_static(node: &RaftNode) -> bool {
    node.kraft_version() < 1 && !node.voters().is_empty()
}
