//! Starting and stopping a node.
//!
//! Order at start: signals handled → configuration → log directories (lock, identity, scan) → listeners bound (their ports are advertised)
//! → markers of a clean stop removed → metadata quorum → registration → first image applied (logs opened) → unfenced,
//! elections applied (logs led, coordinators loaded) → connections accepted → the lines that harnesses
//! wait for, the ready file.
//!
//! Order at stop: ready file removed → the controller takes this broker's leaderships → connections ended, coordinators
//! unloaded, runtimes stopped → metadata log closed, publisher ended → logs closed, checkpoints and markers written.

use super::directories::Directories;
use super::host;
use super::housekeeping;
use super::lifecycle;
use super::publisher::Publisher;
use super::registration::{self, Registration};
use super::reserve;
use super::signals::Signals;
use crate::controller::handle::OwnController;
use crate::controller::observer::ObserverThread;
use crate::controller::thread::{ControllerThread, QuorumStart};
use crate::controller::{ControllerHandle, MetadataCache};
use crate::coordinator::{Brokers, Coordinators, GroupCoordinators, Host, Releases, ShareCoordinators, Transactions};
use crate::limits::budget::Budget;
use crate::limits::connection_limits::{ConnectionCounts, ConnectionLimits};
use crate::limits::quotas::Quotas;
use crate::node::Node;
use crate::node::config::NodeConfig;
use crate::node::configs::DynamicMaps;
use crate::node::life::Life;
use crate::replica::ReplicaManager;
use crate::replica::effects::EffectRunner;
use crate::replica::fetchers::Fetchers;
use crate::replica::manager::Parts;
use crate::security::Security;
use crate::server::admin;
use crate::server::listener::SocketOptions;
use crate::server::listeners::{Bound, Listeners};
use crate::telemetry::metrics::Metrics;
use crate::time::{self, MovableClock};
use ottla_base::clock::Clock;
use ottla_base::config::explain::{self, Explained, explain};
use ottla_base::config::notices::Notice;
use ottla_base::config::providers::{self, Machine};
use ottla_base::config::{BrokerConfig, Endpoint, Settings, Sources, keys};
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::storage::lock::DirLock;
use ottla_base::storage::{DiskStorage, Storage, SyncMode};
use ottla_core::broker_lifecycle::BrokerLifecycle;
use ottla_core::controller::wire::QuorumLeader;
use ottla_core::fetch_session::FetchSessions;
use ottla_core::metadata::features::KAFKA_VERSION;
use ottla_core::metadata::registration::Endpoint as MetadataEndpoint;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{oneshot, watch};
use tracing::{error, info, warn};

/// Bytes that the newest batches of all logs may keep in memory for readers at the tail.
const TAIL_CACHE_BYTES: usize = 16 << 20;
/// Partitions that all fetch sessions remember together, and what one takes, roughly: sessions may have as many bytes again as
/// the node's budget.
const FETCH_SESSION_PARTITIONS_MAX: usize = 1 << 20;
const FETCH_SESSION_PARTITION_BYTES: usize = 384;
/// The budget of bytes for Fetches and what nodes ask each other is so much smaller than that for everything else.
const PEER_BUDGET_DIVISOR: usize = 4;

/// What the command line says.
#[derive(Debug, Default)]
pub struct Options {
    /// The properties file.
    pub properties: Option<PathBuf>,
    /// `key=value` texts.
    pub overrides: Vec<String>,
    pub environment: Vec<(String, String)>,
    /// `KAFKA_*` variables set no keys. `config.providers` still find them.
    pub ignores_variables: bool,
    /// Port of the first client listener.
    pub port: Option<u16>,
    /// Written once the node serves.
    pub ready_file: Option<PathBuf>,
    /// `PORT` or `HOST:PORT` for probes and metrics.
    pub admin_listener: Option<String>,
    /// Keep data for the life of the process only.
    pub ephemeral: bool,
    /// In place of the machine's, for tests.
    pub clock: Option<Arc<MovableClock>>,
    /// Has the program's allocator give to the system what the calling thread has freed.
    pub release_memory: Option<fn()>,
}

impl Options {
    /// A variable of the environment that is not empty.
    fn variable(&self, name: &str) -> Option<&str> {
        self.environment.iter().find(|(own, value)| own == name && !value.is_empty()).map(|(_, value)| &**value)
    }
}

/// Why a node did not start, or could not go on: one sentence.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct StartError {
    /// The sentence.
    pub message: String,
    /// It served, and its log has the sentence already.
    pub while_serving: bool,
}

pub(super) fn failed(error: impl std::fmt::Display) -> StartError {
    StartError { message: error.to_string(), while_serving: false }
}

/// Where a node's metadata comes from.
#[derive(Debug)]
enum MetadataSource {
    /// A controller in this process.
    Own(ControllerThread),
    /// The log of controllers elsewhere.
    Observed(ObserverThread),
}

impl MetadataSource {
    fn own(&self) -> Option<OwnController> {
        match self {
            MetadataSource::Own(thread) => {
                Some(OwnController { inbox: thread.inbox(), log: thread.log(), observers: thread.observers() })
            }
            MetadataSource::Observed(_) => None,
        }
    }

    fn leader(&self) -> watch::Receiver<QuorumLeader> {
        match self {
            MetadataSource::Own(thread) => thread.leader(),
            MetadataSource::Observed(thread) => thread.leader(),
        }
    }

    fn lacks_room(&self) -> watch::Receiver<bool> {
        match self {
            MetadataSource::Own(thread) => thread.lacks_room(),
            MetadataSource::Observed(thread) => thread.lacks_room(),
        }
    }

    fn stop(&mut self) {
        match self {
            MetadataSource::Own(thread) => thread.stop(),
            MetadataSource::Observed(thread) => thread.stop(),
        }
    }
}

/// A node that serves. Dropping it without [`RunningNode::stop`] is like a crash.
#[derive(Debug)]
pub struct RunningNode {
    node: Arc<Node>,
    /// Where clients connect first.
    bootstrap: String,
    /// Bound addresses by listener.
    addresses: Vec<(String, SocketAddr)>,
    data: Option<Runtime>,
    control: Option<Runtime>,
    listeners: Arc<Listeners>,
    controller: MetadataSource,
    publisher: Option<std::thread::JoinHandle<()>>,
    ready_file: Option<PathBuf>,
    ephemeral: Option<PathBuf>,
    // Held until the last file is closed.
    _locks: Vec<DirLock>,
}

/// Runs a node until SIGTERM, SIGINT or SIGHUP. A second one ends the wait for others to take over; the node still stops cleanly. One that comes
/// while the node starts ends the process at once, an ephemeral one within a second.
pub fn run_until_signal(options: Options) -> Result<(), StartError> {
    let storage = disk(&options);
    let control = control_runtime(&options)?;
    let signals = control.block_on(async { Signals::new() }).map_err(failed)?;
    let (serves, served) = oneshot::channel();
    let ephemeral = ephemeral_dir(&options);
    let starting = control.spawn(signals.end_process_until(served, ephemeral.clone()));
    let running = boot(options, ephemeral, storage, control)?;
    // Before anybody is told that the node serves: who stops it then expects a clean stop.
    let _ = serves.send(());
    let Some(control) = &running.control else { return running.stop() };
    let mut signals = match control.block_on(starting) {
        Ok(signals) => signals,
        Err(error) => return running.stop().and(Err(failed(error))),
    };
    let waited = running.announce().and_then(|()| control.block_on(running.wait(&mut signals)));
    let stopped = running.stop_hurried_by(async {
        signals.wait().await;
    });
    waited?;
    stopped
}

/// Runs what must not wait for the data workers.
fn control_runtime(options: &Options) -> Result<Runtime, StartError> {
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("control")
        .on_thread_start(time::thread_start(options.clock.clone()))
        .enable_all()
        .build()
        .map_err(failed)
}

/// Starts a node; returns when it serves.
pub fn start(options: Options) -> Result<RunningNode, StartError> {
    let storage = disk(&options);
    start_on(options, storage)
}

/// As [`start`], on a file system that is handed in: for tests of disks that fail. Locks of directories are the machine's.
pub fn start_on(options: Options, storage: Arc<dyn Storage>) -> Result<RunningNode, StartError> {
    let ephemeral = ephemeral_dir(&options);
    let control = control_runtime(&options)?;
    let running = boot(options, ephemeral, storage, control)?;
    match running.announce() {
        Ok(()) => Ok(running),
        Err(error) => running.stop().and(Err(error)),
    }
}

fn disk(options: &Options) -> Arc<dyn Storage> {
    Arc::new(DiskStorage::new(if options.ephemeral { SyncMode::Ephemeral } else { SyncMode::Durable }))
}

fn ephemeral_dir(options: &Options) -> Option<PathBuf> {
    let name = || format!("ottla-{}", uuid_to_text(random_uuid(&mut Rng::from_entropy())));
    options.ephemeral.then(|| std::env::temp_dir().join(name()))
}

/// As [`start_on`], and tells nobody yet.
fn boot(
    options: Options,
    ephemeral_dir: Option<PathBuf>,
    storage: Arc<dyn Storage>,
    control: Runtime,
) -> Result<RunningNode, StartError> {
    if let Some(path) = &options.ready_file {
        // Of a process that was killed: it would say that this one serves already.
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(failed(format!("the ready file {} cannot be removed: {error}", path.display())));
            }
            _ => {}
        }
    }
    let config = load_config(&options, ephemeral_dir.as_deref())?;
    let result = start_with(options, config, ephemeral_dir.clone(), storage, control, Rng::from_entropy());
    if let (Err(_), Some(dir)) = (&result, &ephemeral_dir) {
        // Nothing of a node that did not start is of use.
        let _ = std::fs::remove_dir_all(dir);
    }
    result
}

/// Every value that a start with these options would use, and what it would warn about.
pub fn explain_config(options: &Options) -> Result<(Vec<Explained>, Vec<String>), StartError> {
    let config = read_config(options, None)?;
    let refused =
        config.check_supported().err().map(|error| format!("a node with this configuration does not start: {error}"));
    Ok((explain(&config), refused.into_iter().chain(config.notices().iter().map(ToString::to_string)).collect()))
}

/// The configuration that a start with these options would use, whether or not it could start with it.
pub fn configuration(options: &Options) -> Result<BrokerConfig, StartError> {
    read_config(options, None)
}

fn read_config(options: &Options, ephemeral_dir: Option<&Path>) -> Result<BrokerConfig, StartError> {
    let content = match &options.properties {
        Some(path) => Some(std::fs::read(path).map_err(|e| failed(format!("{} cannot be read: {e}", path.display())))?),
        None => None,
    };
    let mut overrides = options.overrides.clone();
    if let Some(dir) = ephemeral_dir {
        overrides.push(format!("log.dirs={}", dir.display()));
        overrides.push(format!("metadata.log.dir={}", dir.display()));
    }
    let default_log_dir = super::volume::default_log_dir(options.variable(ottla_base::config::VOLUME_VARIABLE));
    let mut settings = Settings::load(Sources {
        file: options.properties.clone().zip(content.as_deref()),
        environment: if options.ignores_variables { Vec::new() } else { options.environment.clone() },
        overrides,
        port: options.port,
        default_log_dir: default_log_dir.display().to_string(),
    })
    .map_err(failed)?;
    providers::resolve(&mut settings, &Machine(&options.environment)).map_err(failed)?;
    BrokerConfig::new(settings).map_err(failed)
}

fn load_config(options: &Options, ephemeral_dir: Option<&Path>) -> Result<NodeConfig, StartError> {
    let broker = read_config(options, ephemeral_dir)?;
    broker.check_supported().map_err(failed)?;
    for notice in broker.notices() {
        match notice {
            Notice::Warning(text) => warn!(target: "kafka.server.KafkaConfig", "{text}"),
            Notice::Remark(text) => info!(target: "kafka.server.KafkaConfig", "{text}"),
        }
    }
    Ok(NodeConfig::new(broker))
}

/// The soft limit of open files is raised to the hard one: every partition has several.
fn raise_open_files_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum })
    {
        warn!(%error, "the limit of open files cannot be raised");
    }
}

/// Binds all listeners. Several nodes may be started side by side from one file with `--port 0`: where another one has the controller's
/// port, this one takes a free one, unless there are other controllers, which would look for it there.
fn bind(config: &mut NodeConfig, options: SocketOptions, any_port: bool) -> Result<Vec<Bound>, StartError> {
    let is_alone = match &config.quorum.voters[..] {
        [] => is_quorum_of_one(config),
        voters => voters.iter().all(|voter| voter.node_id == config.node_id),
    };
    let mut all = Vec::new();
    for endpoint in config.listeners.clone() {
        let may_move = any_port && is_alone && config.is_controller_listener(&endpoint.listener);
        let elsewhere = Endpoint { port: 0, ..endpoint.clone() };
        let bound = match Bound::bind(&endpoint, options) {
            Err(error) if may_move => Bound::bind(&elsewhere, options).map_err(|_| error),
            bound => bound,
        };
        let bound = bound.map_err(failed)?;
        let told = config.broker.advertised_controller_listeners.iter_mut();
        told.filter(|e| e.listener == endpoint.listener && bound.endpoint.port == 0).for_each(|e| e.port = 0);
        all.push(bound);
    }
    Ok(all)
}

fn start_with(
    options: Options,
    mut config: NodeConfig,
    ephemeral: Option<PathBuf>,
    storage: Arc<dyn Storage>,
    control: Runtime,
    mut rng: Rng,
) -> Result<RunningNode, StartError> {
    raise_open_files_limit();
    let id = config.node_id;
    info!(target: "kafka.server.KafkaRaftServer", "[KafkaRaftServer nodeId={id}] starting");
    let version = env!("CARGO_PKG_VERSION");
    info!(target: "kafka.server.KafkaRaftServer", "Ottla {version}, data in {}", config.log_dirs.join(", "));
    let settings = explain::settings(&config);
    if !settings.is_empty() {
        info!(target: "kafka.server.KafkaConfig", "Set are {settings}");
    }
    let security = Arc::new(Security::new(&config, &options.environment).map_err(failed)?);
    let clock: Arc<dyn Clock> = options.clock.clone().unwrap_or_default();
    let data = Builder::new_multi_thread()
        .thread_name("data")
        .on_thread_start(time::thread_start(options.clock.clone()))
        .enable_all()
        .build()
        .map_err(failed)?;

    let admin = options.admin_listener.as_deref().or(options.variable(admin::VARIABLE));
    let admin = admin.map(admin::bind).transpose().map_err(failed)?;
    let dirs = Directories::open(&config, options.variable("CLUSTER_ID"), &storage, &*clock, &mut rng)?;
    reserve::release(&dirs.metadata_dir);
    let options_of_sockets =
        SocketOptions { backlog: config.listen_backlog, receive_buffer_bytes: config.receive_buffer_bytes };
    let listeners = Listeners::new(options_of_sockets, control.handle().clone(), data.handle().clone());
    let bound = bind(&mut config, options_of_sockets, options.port == Some(0))?;
    let port_of = |listener: &str| bound.iter().find(|b| b.endpoint.listener == listener).map(Bound::port);
    let advertised = advertise(config.advertised_with_ports(port_of));
    let controller_endpoints: Vec<(String, MetadataEndpoint)> =
        advertise(config.advertised_controllers_with_ports(port_of));

    let metadata = MetadataCache::new();
    let metrics = Arc::new(Metrics::new(admin.is_some()));
    let effects =
        EffectRunner::new(Arc::clone(&storage), Arc::clone(&clock), data.handle().clone(), Arc::clone(&metrics));
    let replicas = ReplicaManager::new(Parts {
        node_id: id,
        storage: Arc::clone(&storage),
        clock: Arc::clone(&clock),
        dirs: dirs.dirs.clone(),
        metadata_dir: dirs.metadata_dir.clone(),
        config: config.broker.clone(),
        tail_cache_bytes: TAIL_CACHE_BYTES,
        effects: Arc::clone(&effects),
        rng: rng.fork(),
    })
    .map_err(failed)?;
    let (limits, unknown_hosts) = ConnectionLimits::of(&config);
    if let Some(host) = unknown_hosts.first() {
        return Err(failed(format!("max.connections.per.ip.overrides: {host} is not known")));
    }
    let connections = ConnectionCounts::new(limits.clone());
    let controller_connections = ConnectionCounts::new(limits);
    let quotas = Arc::new(Quotas::new(&config.values, &clock));
    let (notices, incoming) = mpsc::channel();
    let incarnation_id = random_uuid(&mut rng);
    let mut controller = if config.roles.controller {
        let thread = ControllerThread::start(QuorumStart {
            config: &config,
            storage: Arc::clone(&storage),
            clock: Arc::clone(&clock),
            cluster_id: dirs.cluster_id.clone(),
            metadata_dir: dirs.metadata_dir.clone(),
            directory_id: dirs.metadata_directory_id,
            endpoints: controller_endpoints.iter().map(|(name, e)| (name.clone(), e.host.clone(), e.port)).collect(),
            images: notices.clone(),
            runtime: control.handle().clone(),
            dialer: Arc::clone(&security.controllers),
            rng: rng.fork(),
        });
        let (thread, known) = thread.map_err(failed)?;
        // Before its listener opens.
        security.reconfigure(&config, DynamicMaps::of(id, &known).configs());
        security.follow(&known, false);
        MetadataSource::Own(thread)
    } else {
        let thread = ObserverThread::start(
            &config,
            &dirs.cluster_id,
            dirs.metadata_directory_id,
            Arc::clone(&storage),
            notices.clone(),
            Arc::clone(&clock),
            Arc::clone(&security.controllers),
            time::thread_start(options.clock.clone()),
        );
        MetadataSource::Observed(thread.map_err(failed)?)
    };
    let handle = ControllerHandle::new(
        id,
        &dirs.cluster_id,
        controller.own(),
        controller.leader(),
        Arc::clone(&metadata),
        Arc::clone(&security.controllers),
    );
    let handle = Arc::new(handle);
    let fetchers = Fetchers::new(
        &config,
        data.handle().clone(),
        Arc::clone(&metadata),
        Arc::clone(&replicas),
        Arc::clone(&handle),
        Arc::clone(&security.brokers),
    );
    let host = Host {
        clock: Arc::clone(&clock),
        metadata: Arc::clone(&metadata),
        runtime: data.handle().clone(),
        dialer: Arc::clone(&security.brokers),
    };
    let releases = Arc::new(Releases::new(&config, &host));
    let share_coordinators = ShareCoordinators::for_shares(&config, host.clone(), Arc::clone(&replicas), rng.fork());
    let dead_letter_leaders = Brokers::new(&config, &host, format!("dlq-client-{id}"));
    let groups = GroupCoordinators::new(&config, host, rng.fork());
    let transactions = Transactions::new(
        &config,
        Arc::clone(&groups),
        Arc::clone(&replicas),
        Arc::clone(&handle),
        Arc::clone(&releases),
        rng.fork(),
    );
    // Groups are loaded first: transactions send them markers.
    let coordinators: Vec<Arc<dyn Coordinators>> =
        vec![groups.clone(), transactions.shards.clone(), share_coordinators.clone()];
    let publisher = Publisher {
        node_id: id,
        metadata: Arc::clone(&metadata),
        replicas: Arc::clone(&replicas),
        controller: Arc::clone(&handle),
        fetchers,
        groups: Arc::clone(&groups),
        transactions: Arc::clone(&transactions),
        share_coordinators: Arc::clone(&share_coordinators),
        coordinators: coordinators.clone(),
        connections: Arc::clone(&connections),
        controller_connections: Arc::clone(&controller_connections),
        quotas: Arc::clone(&quotas),
        metrics: Arc::clone(&metrics),
        listeners: Arc::clone(&listeners),
        config: config.broker.clone(),
        security: Arc::clone(&security),
        incarnation_id,
        started: false,
    };
    let publisher =
        std::thread::Builder::new().name("metadata".into()).spawn(move || publisher.run(&incoming)).map_err(failed)?;
    let budget_bytes = usize::try_from(config.sockets.memory_budget_bytes).unwrap_or(usize::MAX);
    let session_partitions_max = FETCH_SESSION_PARTITIONS_MAX.min(budget_bytes / FETCH_SESSION_PARTITION_BYTES);
    let node = Arc::new(Node {
        id,
        cluster_id: dirs.cluster_id.clone(),
        clock: Arc::clone(&clock),
        budget: Budget::new(budget_bytes),
        peer_budget: Budget::new(budget_bytes / PEER_BUDGET_DIVISOR),
        connections,
        security,
        quotas,
        controller_connections,
        metadata,
        replicas,
        controller: handle,
        groups,
        transactions,
        share_coordinators,
        dead_letter_leaders,
        releases,
        coordinators,
        fetch_sessions: Mutex::new(FetchSessions::new(
            usize::try_from(config.fetch.session_slots).unwrap_or(0),
            session_partitions_max,
        )),
        shares: crate::node::shares::Shares::new(&config, session_partitions_max),
        rng: Mutex::new(rng.fork()),
        metrics,
        serves: AtomicBool::new(false),
        life: Life::new(BrokerLifecycle::new(id, lifecycle::limits(&config))),
        sent_on_ms: AtomicU64::new(0),
        creating: Arc::default(),
        config,
    });
    let registration = Registration {
        incarnation_id,
        advertised,
        controller_endpoints,
        log_dirs: dirs.dirs.iter().filter(|d| d.failed.is_none()).map(|d| d.id).collect(),
        previous_epoch: dirs.previous_broker_epoch,
    };
    let (of_controller, bound): (Vec<Bound>, Vec<Bound>) =
        bound.into_iter().partition(|bound| node.config.is_controller_listener(&bound.endpoint.listener));
    let mut addresses = listeners.open_controllers(&node, of_controller).map_err(failed)?;
    if let Some(listener) = admin {
        // Before logs are loaded, which may take longer than a probe waits.
        control.block_on(async { admin::open(listener, &node, data.handle().clone()) }).map_err(failed)?;
    }
    let startup_ms_max = node.config.values.of(keys::SERVER_MAX_STARTUP_TIME_MS);
    let startup_ms_max = u64::try_from(startup_ms_max).unwrap_or(0);
    let left = startup_ms_max.saturating_sub(clock.now().mono_ms);
    let registered = control.block_on(async {
        let limited = time::timeout(Duration::from_millis(left), lifecycle::start(&node, &registration));
        match limited.await {
            // A thread that got no processor for a while finds the answer and the end of its time together.
            Ok(registered) if registered.is_err() || clock.now().mono_ms < startup_ms_max => registered,
            _ => {
                let why = node.controller.why_out_of_reach().map(|why| format!(": {why}")).unwrap_or_default();
                Err(failed(format!(
                    "node {id} did not come up within server.max.startup.time.ms={startup_ms_max}{why}"
                )))
            }
        }
    });
    if let Err(error) = registered {
        controller.stop();
        return Err(error);
    }

    // A controller without a broker has written nothing yet, and has no logs that fill its disk.
    if node.config.roles.broker && ephemeral.is_none() {
        reserve::take(&dirs.metadata_dir);
    }
    addresses.extend(listeners.open(&node, bound).map_err(failed)?);
    control.spawn(housekeeping::run(Arc::clone(&node)));
    if let Some(release) = options.release_memory {
        control.spawn(housekeeping::memory(Arc::clone(&node.connections), data.handle().clone(), release));
    }
    control.spawn(crate::replica::cleaner::run(Arc::clone(&node.replicas)));
    control.spawn(crate::replica::moves::run(Arc::clone(&node.replicas)));
    control.spawn(housekeeping::probes(Arc::clone(&node), notices));
    control.spawn(housekeeping::metadata_room(Arc::clone(&node), controller.lacks_room()));
    control.spawn(crate::replica::isr::run(id, Arc::clone(&node.replicas), Arc::clone(&node.controller)));
    control.spawn(crate::replica::isr::look_out(Arc::clone(&node.replicas), node.replicas.peers().lag_ms_max()));
    control.spawn(registration::keep_registered(Arc::clone(&node), registration.clone()));
    data.spawn(Arc::clone(&effects).run_removals());
    node.coordinators.iter().cloned().for_each(Coordinators::keep_time);
    data.spawn(coordinators_follow_replication(Arc::clone(&node)));
    let listens = registration.advertised.first().or(registration.controller_endpoints.first());
    let bootstrap = listens.map(|(_, e)| format!("{}:{}", e.host, e.port)).unwrap_or_default();
    Ok(RunningNode {
        node,
        bootstrap,
        addresses,
        data: Some(data),
        control: Some(control),
        listeners,
        controller,
        publisher: Some(publisher),
        ready_file: options.ready_file,
        ephemeral,
        _locks: dirs.locks,
    })
}

/// Whether `controller.quorum.bootstrap.servers` leaves no doubt that this controller is the only one. A node that has lost its disk
/// is told from a new one by nothing else, and would begin a second history.
pub(super) fn is_quorum_of_one(config: &NodeConfig) -> bool {
    let is_own = |(server, port): &(String, u16)| {
        config.controller_listeners().chain(&config.advertised_controller_listeners).any(|own| {
            // 0: the system chooses.
            (own.port == *port || own.port == 0)
                && (host::is_local(server) || own.host.as_ref().is_some_and(|host| host.eq_ignore_ascii_case(server)))
        })
    };
    match &config.quorum.bootstrap_servers[..] {
        [] => true,
        [server] => !config.quorum.auto_join && is_own(server),
        _ => false,
    }
}

/// What is registered: without a host, this machine's own name.
fn advertise(endpoints: Vec<Endpoint>) -> Vec<(String, MetadataEndpoint)> {
    endpoints
        .into_iter()
        .map(|endpoint| {
            let host = endpoint.host.filter(|h| !h.is_empty()).unwrap_or_else(host::own_name);
            (
                endpoint.listener,
                MetadataEndpoint { host, port: endpoint.port, security_protocol: endpoint.protocol as i16 },
            )
        })
        .collect()
}

/// Tells coordinators what followers have of their partitions, until dropped.
async fn coordinators_follow_replication(node: Arc<Node>) {
    loop {
        for (topic_id, index) in node.replicas.replicated_coordinators().await {
            node.coordinators.iter().for_each(|coordinators| coordinators.replicated(topic_id, index));
        }
    }
}

/// Tells whoever waits for `path` where clients connect first. Written under another name, so that nobody reads half of it.
pub fn write_ready_file(path: &Path, bootstrap: &str) -> Result<(), StartError> {
    let mut temporary = path.as_os_str().to_owned();
    // The whole name: files of several nodes may differ in their extensions only.
    temporary.push(".tmp");
    let written = std::fs::write(&temporary, format!("{bootstrap}\n")).and_then(|()| std::fs::rename(&temporary, path));
    written.map_err(|e| failed(format!("the ready file {} cannot be written: {e}", path.display())))
}

impl RunningNode {
    /// What handlers share.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// `host:port` of the first advertised listener.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// A bound address of the first client listener.
    pub fn address(&self) -> Option<SocketAddr> {
        let client = |name: &str| !self.node.config.is_controller_listener(name);
        self.addresses.iter().find(|(name, _)| client(name)).map(|(_, address)| *address)
    }

    /// Returns when the node is to stop: at a signal, or, with the reason, when it cannot go on.
    async fn wait(&self, signals: &mut Signals) -> Result<(), StartError> {
        let directories = self.node.replicas.directories();
        let mut changes = directories.subscribe();
        let failure = async {
            loop {
                if let Some(reason) = directories.fatal() {
                    return reason;
                }
                // The sender lives as long as the node.
                let _ = changes.changed().await;
            }
        };
        tokio::select! {
            _ = signals.wait() => Ok(()),
            reason = failure => {
                error!(target: "kafka.log.LogManager", "{reason}");
                Err(StartError { message: reason, while_serving: true })
            }
        }
    }

    /// Tells that the node serves: `/ready`, the lines that harnesses wait for, and the ready file.
    fn announce(&self) -> Result<(), StartError> {
        self.node.serves.store(true, Ordering::Release);
        let id = self.node.id;
        if self.node.config.roles.broker {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] The broker has been unfenced. Transitioning from RECOVERY to RUNNING.");
            info!(target: "kafka.network.SocketServer", "[SocketServer listenerType=BROKER, nodeId={id}] Enabling request processing.");
            info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] Transition from STARTING to STARTED");
        } else {
            info!(target: "kafka.network.SocketServer", "[SocketServer listenerType=CONTROLLER, nodeId={id}] Enabling request processing.");
        }
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka version: {KAFKA_VERSION}");
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka commitId: unknown");
        let start_ms = self.node.clock.now().wall_ms;
        info!(target: "org.apache.kafka.common.utils.AppInfoParser", "Kafka startTimeMs: {start_ms}");
        info!(target: "kafka.server.KafkaRaftServer", "[KafkaRaftServer nodeId={id}] Kafka Server started");
        match &self.ready_file {
            Some(path) => write_ready_file(path, &self.bootstrap),
            None => Ok(()),
        }
    }

    /// Bound addresses of a listener.
    pub fn addresses_of(&self, listener: &str) -> Vec<SocketAddr> {
        self.addresses.iter().filter(|(name, _)| name == listener).map(|(_, address)| *address).collect()
    }

    /// Stops cleanly.
    pub fn stop(self) -> Result<(), StartError> {
        self.stop_hurried_by(std::future::pending())
    }

    /// Stops cleanly; others are no longer asked to take over once `hurry` is ready.
    fn stop_hurried_by(mut self, hurry: impl Future<Output = ()>) -> Result<(), StartError> {
        let id = self.node.id;
        info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] shutting down");
        if let Some(path) = &self.ready_file {
            // It says that the node serves.
            let _ = std::fs::remove_file(path);
        }
        let epoch = self.node.controller.broker_epoch();
        let controlled = self.node.config.roles.broker && self.node.config.values.of(keys::CONTROLLED_SHUTDOWN_ENABLE);
        if let Some(control) = self.control.as_ref().filter(|_| controlled) {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] Transitioning from RUNNING to PENDING_CONTROLLED_SHUTDOWN.");
            control.block_on(async {
                let handed_over = async {
                    if let Err(error) = lifecycle::hand_over(&self.node).await {
                        warn!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] Controlled shutdown failed: {error}");
                    }
                    lifecycle::send_clients_on(&self.node).await;
                };
                tokio::select! {
                    () = handed_over => {}
                    () = hurry => {}
                }
            });
        }
        self.listeners.close_all();
        self.node.coordinators.iter().for_each(|coordinators| coordinators.unload_all());
        self.node.replicas.stop_cleaning();
        // Nothing appends after this: connections are gone with their runtime.
        for runtime in [self.control.take(), self.data.take()].into_iter().flatten() {
            runtime.shutdown_timeout(Duration::from_secs(5));
        }
        self.controller.stop();
        if let Some(publisher) = self.publisher.take() {
            let _ = publisher.join();
        }
        self.node.replicas.shut_down(epoch);
        if let Some(dir) = &self.ephemeral {
            let _ = std::fs::remove_dir_all(dir);
        }
        info!(target: "kafka.server.BrokerServer", "[BrokerServer id={id}] shut down completed");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    fn options(dir: &Path, port: u16) -> Options {
        Options {
            overrides: vec![
                format!("log.dirs={}", dir.join("logs").display()),
                format!("listeners=PLAINTEXT://127.0.0.1:{port}"),
            ],
            ready_file: Some(dir.join("node.ready")),
            ..Options::default()
        }
    }

    #[test]
    fn the_ready_file_is_there_when_and_only_when_the_node_serves() {
        let dir = tempfile::tempdir().unwrap();
        let ready = dir.path().join("node.ready");
        let other = dir.path().join("node.tmp");
        std::fs::write(&other, "of another node").unwrap();
        std::fs::write(&ready, "of a process that was killed").unwrap();
        // A start that is refused: the port is taken.
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        assert!(start(options(dir.path(), port)).is_err());
        assert!(!ready.exists());
        let node = start(options(dir.path(), 0)).unwrap();
        assert_eq!(std::fs::read_to_string(&ready).unwrap(), format!("{}\n", node.bootstrap()));
        assert_eq!(std::fs::read_to_string(&other).unwrap(), "of another node");
        node.stop().unwrap();
        assert!(!ready.exists());
    }

    #[test]
    fn a_start_that_is_refused_leaves_a_clean_directory_clean() {
        let dir = tempfile::tempdir().unwrap();
        let marker = dir.path().join("logs").join(".kafka_cleanshutdown");
        start(options(dir.path(), 0)).unwrap().stop().unwrap();
        assert!(marker.exists());
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(start(options(dir.path(), taken.local_addr().unwrap().port())).is_err());
        assert!(marker.exists());
        let node = start(options(dir.path(), 0)).unwrap();
        assert!(!marker.exists());
        node.stop().unwrap();
    }

    #[test]
    fn a_controller_is_alone_only_if_the_one_server_is_itself() {
        let listeners = |controller: &str| format!("listeners=PLAINTEXT://:9092,CONTROLLER://{controller}");
        let own = host::own_name();
        for (controller, servers, more, alone) in [
            (":9093", "localhost:9093", "", true),
            (":9093", "127.0.0.1:9093", "", true),
            (":9093", "[::1]:9093", "", true),
            (":9093", "0.0.0.0:9093", "", true),
            (":9093", &*format!("{own}:9093"), "", true),
            ("127.0.0.1:0", "127.0.0.1:0", "", true),
            ("10.0.0.1:9093", "10.0.0.1:9093", "", true),
            (":9093", "Kafka-0.example:9093", "advertised.listeners=CONTROLLER://kafka-0.example:9093", true),
            (":9093", "kafka-0.example:9093", "", false),
            (":9093", "localhost:9094", "", false),
            (":9093", "10.0.0.1:9093", "", false),
            (":9093", "localhost:9093,localhost:9094", "", false),
            (":9093", "localhost:9093", "controller.quorum.auto.join.enable=true", false),
        ] {
            let mut overrides = vec![
                listeners(controller),
                "controller.listener.names=CONTROLLER".to_owned(),
                format!("controller.quorum.bootstrap.servers={servers}"),
            ];
            overrides.extend((!more.is_empty()).then(|| more.replace("=CONTROLLER", "=PLAINTEXT://h:9092,CONTROLLER")));
            let config = load_config(&Options { overrides, ..Options::default() }, None).unwrap();
            assert_eq!(is_quorum_of_one(&config), alone, "{controller} {servers} {more}");
        }
    }

    #[test]
    fn keys_reach_those_who_obey_them() {
        let overrides = [
            "socket.send.buffer.bytes=1000",
            "socket.receive.buffer.bytes=-1",
            "socket.listen.backlog.size=7",
            "offsets.retention.minutes=3",
            "offsets.retention.check.interval.ms=4",
            "offset.metadata.max.bytes=5",
            "offsets.commit.timeout.ms=6",
            "offsets.load.buffer.size=8",
            "initial.broker.registration.timeout.ms=9",
            "controller.quorum.election.timeout.ms=4000",
        ];
        let options =
            Options { overrides: overrides.iter().map(|text| (*text).to_owned()).collect(), ..Options::default() };
        let config = load_config(&options, None).unwrap();
        assert_eq!((config.send_buffer_bytes, config.receive_buffer_bytes), (Some(1000), None));
        assert_eq!(config.listen_backlog, 7);
        let groups = crate::coordinator::groups::group_config(&config);
        assert_eq!((groups.offsets_retention_ms, groups.offsets_retention_check_interval_ms), (180_000, 4));
        assert_eq!(groups.offset_metadata_max_bytes, 5);
        assert_eq!((config.groups.offsets_commit_timeout_ms, config.groups.offsets_load_buffer_bytes), (6, 8));
        assert_eq!(config.controller.initial_registration_timeout_ms, 9);
        assert_eq!(config.quorum.election_timeout_ms, Some(4000));
    }
}
