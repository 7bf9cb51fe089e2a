//! Starts a node.
//!
//! The order of a start:
//! 1. Signals are handled, and an earlier ready file is removed. The configuration and the seed are read and checked.
//! 2. Log directories are created, locked, formatted if the node may do that, identified and scanned.
//! 3. Listeners are bound, so that their ports can be advertised. Clients wait.
//! 4. The controller opens `__cluster_metadata-0`. A sole voter wins its election at once.
//! 5. Controller and broker register. The first image with this registration is applied, since an earlier one may lack
//!    topics: logs are opened and recovered, and directories without a topic become `*-stray`. A directory loses its
//!    marker of a clean stop just before its first log is opened.
//! 6. A heartbeat has the broker unfenced. Once its partitions have their leaders, connections are accepted.
//! 7. Declared topics, schemas and records are created, while the requests of clients wait.
//! 8. `Kafka Server started` is logged, and the ready file is written.
//!
//! Before step 8, a signal terminates the process immediately, or within a second for an ephemeral node. A
//! controller-only node skips steps 5 to 7, and serves requests before the quorum has a majority.

use super::binding::{advertise, bind};
use super::config::{load_config, remote_store, reread_config};
use super::directories::{self, Directories};
use super::error::{StartError, failed};
use super::memory::{self, ReleaseRounds};
use super::options::Options;
use super::registration::{self, Registration};
use super::reserve::{self, Reserve};
use super::running::RunningNode;
use super::signals::Signals;
use super::strimzi::{Pod, Starting};
use super::wiring::{Wired, Wiring};
use super::{
    declared, directory_checks, ephemeral, housekeeping, lifecycle, memory_limit, overridden, ready_file, space,
    watchdog,
};
use crate::apis::APIS;
use crate::http::{self, admin, schema_registry};
use crate::seed;
use ottla_base::clock::Clock;
use ottla_base::ids::{CLUSTER_METADATA_TOPIC, random_uuid};
use ottla_base::rng::Rng;
use ottla_config::{explain, keys};
use ottla_disk::{DiskStorage, Storage, SyncMode};
use ottla_net::shutdown::Runtime;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_os::lock::{DirLock, LockError};
use ottla_os::socket::SocketOptions;
use ottla_registry::settings::CompatibilityLevel;
use ottla_server::access::Security;
use ottla_server::access::borrowing::Borrower;
use ottla_server::network::listeners::{Bound, Listeners};
use ottla_server::node::Node;
use ottla_server::node::config::NodeConfig;
use ottla_server::replica::blocking::SpareWorker;
use ottla_server::replica::watched::{Disks, WatchedStorage};
use ottla_server::shards::Coordinators;
use ottla_server::telemetry::metrics::Metrics;
use ottla_server::telemetry::report;
use ottla_server::testing::state::seeds::Seed;
use ottla_storage::log_dirs::names::log_dir_name;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Notify, oneshot};
use tracing::{info, warn};

/// Runs a node until SIGTERM, SIGINT or SIGHUP. A second signal ends the wait for other brokers to take over; the node
/// still stops cleanly. A signal during the start ends the process at once, an ephemeral node within a second.
pub fn run_until_signal(options: Options) -> Result<(), StartError> {
    run_command(options, None, &|| ())
}

/// As [`run_until_signal`], with the files of Strimzi's operator if there is a `pod`. Calls `on_ready` in the context
/// of the control runtime once the node serves.
pub fn run_command(mut options: Options, pod: Option<&Pod>, on_ready: &dyn Fn()) -> Result<(), StartError> {
    if let Some(pod) = pod {
        options = pod.options(options)?;
    }
    let storage = disk(&options);
    let control = control_runtime(&options, Process::Own(Arc::default()))?;
    let signals = control.runtime.block_on(async { Signals::new() }).map_err(failed)?;
    let (serves, served) = oneshot::channel();
    let ephemeral = ephemeral_dir(&options);
    let starting = control.runtime.spawn(boxed(signals.exit_on_signal_until(served, ephemeral.clone())));
    let running = boot(options, pod, ephemeral, storage, control)?;
    // Signals must stop the node cleanly from the moment it is announced.
    let _ = serves.send(());
    let Some(control) = &running.control else { return running.stop() };
    let mut signals = match control.block_on(starting) {
        Ok(signals) => signals,
        Err(error) => return running.stop().and(Err(failed(error))),
    };
    let waited = running.announce().and_then(|()| {
        control.block_on(async {
            on_ready();
            running.wait(&mut signals).await
        })
    });
    let stopped = running.stop_with_handover_until(async {
        signals.wait().await;
    });
    waited?;
    stopped
}

/// Starts a node; returns when it serves.
pub fn start(options: Options) -> Result<RunningNode, StartError> {
    let storage = disk(&options);
    start_on(options, storage)
}

/// As [`start`], on a file system that is handed in, for tests of failing disks. Directories are still locked on the
/// machine's file system.
pub fn start_on(options: Options, storage: Arc<dyn Storage>) -> Result<RunningNode, StartError> {
    start_announced(options, None, storage)
}

/// As [`start_on`], with the files of Strimzi's operator.
pub fn start_in_pod(options: Options, pod: &Pod, storage: Arc<dyn Storage>) -> Result<RunningNode, StartError> {
    start_announced(pod.options(options)?, Some(pod), storage)
}

fn start_announced(options: Options, pod: Option<&Pod>, storage: Arc<dyn Storage>) -> Result<RunningNode, StartError> {
    let ephemeral = ephemeral_dir(&options);
    let control = control_runtime(&options, Process::Shared)?;
    let running = boot(options, pod, ephemeral, storage, control)?;
    match running.announce() {
        Ok(()) => Ok(running),
        Err(error) => running.stop().and(Err(error)),
    }
}

/// Starts a node, and does not announce it yet.
fn boot(
    options: Options,
    pod: Option<&Pod>,
    ephemeral_dir: Option<PathBuf>,
    storage: Arc<dyn Storage>,
    control: Control,
) -> Result<RunningNode, StartError> {
    for path in options.ready_file.iter().chain(&options.admin_file).chain(&options.schema_registry_file) {
        ready_file::remove_stale(path)?;
    }
    let mut config = load_config(&options, ephemeral_dir.as_deref())?;
    if let Process::Own(_) = control.process {
        memory_limit::detect(&mut config.broker, &options)?;
        memory_limit::apply_to_process(&config);
    }
    let is_held = |dir: &PathBuf| matches!(DirLock::acquire(dir), Err(LockError::Held { .. }));
    // A locked directory belongs to a running node with the same ephemeral id, and must not be removed.
    let own_dir = ephemeral_dir.clone().filter(|dir| !is_held(dir));
    let result = start_with(options, pod, config, ephemeral_dir, storage, control, Rng::from_entropy());
    if let (Err(_), Some(dir)) = (&result, &own_dir) {
        // An ephemeral node leaves nothing behind, even if it did not start.
        ephemeral::remove(dir);
    }
    result
}

fn start_with(
    mut options: Options,
    pod: Option<&Pod>,
    mut config: NodeConfig,
    ephemeral: Option<PathBuf>,
    storage: Arc<dyn Storage>,
    Control { runtime: control, process }: Control,
    mut rng: Rng,
) -> Result<RunningNode, StartError> {
    raise_open_files_limit();
    log_start(&options, &config);
    let seed = declared::load(&mut options, &config)?;
    let security = security(&options, &config, ephemeral.clone())?;
    let store = remote_store(&config, &options.environment).map_err(failed)?;
    let remote = store.as_ref().map(|_| remote_runtime(&options)).transpose()?;
    let clock: Arc<dyn Clock> = options.clock.clone().unwrap_or_default();
    let release_rounds = Arc::new(ReleaseRounds::default());
    let data = data_runtime(&options, &release_rounds)?;
    let spare_worker = SpareWorker::hold(data.handle());

    let HttpPorts { admin, registry, default_level } = bind_http(&options, pod, &config)?;
    let url_files = Vec::from_iter(options.admin_file.clone().zip(admin.as_ref().map(|bound| bound.url.clone())));
    let starting = Starting {
        options: &options,
        config: &config,
        security: &security,
        storage: &*storage,
        data: data.handle(),
        now: clock.now(),
    };
    let agent = pod.map(|pod| pod.prepare(&starting, &mut rng)).transpose()?;
    let dirs = open_directories(&options, &config, ephemeral.as_deref(), &storage, &*clock, &mut rng)?;
    // The unverified storage must not be used from here on.
    let storage: Arc<dyn Storage> = dirs.storage.clone();
    reserve::release(&*storage, &dirs.metadata_dir);
    let socket_options =
        SocketOptions { backlog: config.listen_backlog, receive_buffer_bytes: config.receive_buffer_bytes };
    let listeners = Listeners::new(APIS, socket_options, control.handle().clone(), data.handle().clone());
    let bound = bind(&mut config, socket_options, options.port == Some(0))?;
    let registration = new_registration(&config, &bound, &dirs, &mut rng);

    let disks = disks_of(&dirs);
    let wiring = Wiring {
        options: &options,
        storage: Arc::new(WatchedStorage { storage, disks: Arc::clone(&disks) }),
        disks,
        clock,
        skipped: Arc::default(),
        default_level,
        security,
        metrics: Arc::new(Metrics::new(admin.is_some())),
        dirs: &dirs,
        listeners: &listeners,
        registration: &registration,
        control: control.handle(),
        data: data.handle(),
        remote: store.zip(remote.as_ref().map(|runtime| runtime.handle().clone())),
        rng,
    };
    let mut wired = wiring.wire(config)?;
    let node = &wired.node;
    if let Some(agent) = agent {
        agent.watch(node);
    }

    let (of_controller, of_broker): (Vec<Bound>, Vec<Bound>) =
        bound.into_iter().partition(|bound| node.config.is_controller_listener(&bound.endpoint.listener));
    let mut addresses = listeners.open_controllers(node, of_controller).map_err(failed)?;
    spawn_borrower(node, control.handle());
    if let Some(listener) = admin {
        // Probes are answered before the logs are loaded, which may take longer than a probe waits.
        let (data, report_dir) = (data.handle().clone(), options.variable(report::DIR_VARIABLE).map(Path::new));
        let open = async { admin::open(listener, node, data, options.commit, &options.admin_peers, report_dir) };
        control.block_on(open).map_err(failed)?;
    }
    if let Err(error) = control.block_on(register(node, &registration, &of_broker)) {
        wired.metadata_source.stop();
        return Err(error);
    }
    overridden::log(node);
    watch_directories(node, &dirs, ephemeral.as_deref(), control.handle());
    hold_back_clients(node, &seed);
    addresses.extend(listeners.open(node, of_broker).map_err(failed)?);
    spawn_background_tasks(&wired, &registration, control.handle(), data.handle());
    if let Process::Own(control_woke) = process {
        control.spawn(boxed(memory::run(Arc::clone(node), control_woke, data.handle().clone(), release_rounds)));
    }
    let watchdog =
        watchdog::run(Arc::clone(node), data.handle().clone(), spare_worker.releaser(), wired.notices.clone());
    control.spawn(boxed(watchdog));

    // A stop waits for the publisher, which ends only when no sender of notices is left.
    drop(wired.notices);
    let data_handle = data.handle().clone();
    let mut running = RunningNode {
        node: wired.node,
        bootstrap: bootstrap_server(&registration),
        addresses,
        spare_worker: Some(spare_worker),
        data: Some(data),
        remote,
        control: Some(control),
        listeners,
        metadata_source: wired.metadata_source,
        publisher: Some(wired.publisher),
        has_admin_peers: !options.admin_peers.is_empty(),
        ready_file: options.ready_file,
        url_files,
        ephemeral,
        _locks: dirs.locks,
    };
    if let Err(error) = apply_declared(&running.node, seed, &data_handle) {
        return running.stop().and(Err(error));
    }
    open_registry(&mut running, registry, options.schema_registry_file, &data_handle)?;
    Ok(running)
}

fn security(options: &Options, config: &NodeConfig, ephemeral: Option<PathBuf>) -> Result<Arc<Security>, StartError> {
    let security = Arc::new(Security::new(config, &options.environment).map_err(failed)?);
    let options = options.clone();
    security.reload_logins_with(move || reread_config(&options, ephemeral.as_deref()));
    Ok(security)
}

/// Starts the task with which a controller learns the users and ACLs that it needs to accept the others.
fn spawn_borrower(node: &Node, control: &Handle) {
    if node.config.roles.controller {
        let (security, controller) = (Arc::clone(&node.security), Arc::clone(&node.controller));
        control.spawn(boxed(Borrower::new(&node.config, &node.cluster_id, security, controller).run()));
    }
}

fn open_directories(
    options: &Options,
    config: &NodeConfig,
    ephemeral: Option<&Path>,
    storage: &Arc<dyn Storage>,
    clock: &dyn Clock,
    rng: &mut Rng,
) -> Result<Directories, StartError> {
    directories::claim_chosen(config, options, ephemeral)?;
    Directories::open(config, options, storage, clock, rng)
}

fn disks_of(dirs: &Directories) -> Arc<Disks> {
    let metadata_log = dirs.metadata_dir.join(log_dir_name(CLUSTER_METADATA_TOPIC, 0));
    Disks::new(dirs.dirs.iter().map(|dir| dir.scan.path.clone()), metadata_log)
}

/// Starts the tasks that watch for low disk space and for lost volumes.
fn watch_directories(node: &Arc<Node>, dirs: &Directories, ephemeral: Option<&Path>, control: &Handle) {
    // A controller-only node gets no reserve: it has written nothing yet, and has no partitions that fill its disk.
    let reserve = (node.config.roles.broker && ephemeral.is_none())
        .then(|| Reserve::take(dirs.storage.clone(), &dirs.metadata_dir, node.config.logs.margin_bytes));
    control.spawn(boxed(space::run(Arc::clone(node), reserve)));
    control.spawn(boxed(directory_checks::run(Arc::clone(node), Arc::clone(&dirs.storage))));
}

/// Makes client requests wait until [`apply_declared`] has finished.
fn hold_back_clients(node: &Node, seed: &Seed) {
    if !seed.declared.is_empty() {
        node.testing.seeding.begin();
        // No client reads yet, and a seed with many partitions would fill the entire cache.
        node.replicas.tail_cache().set_paused(true);
    }
}

/// Creates the declared topics, schemas and records, and then resumes the waiting client requests.
fn apply_declared(node: &Arc<Node>, seed: Seed, data: &Handle) -> Result<(), StartError> {
    if seed.declared.is_empty() {
        return Ok(());
    }
    let is_alone = declared::is_alone(&node.config);
    let seed = Arc::new(seed);
    if node.testing.controls.is_some() {
        node.testing.seeding.keep_for_resets(&seed);
    }
    let applying = data.spawn(boxed(seed::at_startup(Arc::clone(node), seed, is_alone)));
    data.block_on(applying).map_err(failed)?.map_err(failed)?;
    node.replicas.tail_cache().set_paused(false);
    node.testing.seeding.finish();
    Ok(())
}

/// The HTTP ports, which are bound but not served yet.
struct HttpPorts {
    admin: Option<http::Bound>,
    registry: Vec<http::Bound>,
    default_level: CompatibilityLevel,
}

fn bind_http(options: &Options, pod: Option<&Pod>, config: &NodeConfig) -> Result<HttpPorts, StartError> {
    let mut admin = bind_admin(options, pod)?;
    let (mut registry, default_level) = bind_registry(options, config)?;
    for bound in admin.iter_mut().chain(&mut registry) {
        configure_guard(bound, options, config)?;
    }
    Ok(HttpPorts { admin, registry, default_level })
}

/// Lets browsers use the host names and origins that the operator has listed, and the names that the node advertises.
fn configure_guard(bound: &mut http::Bound, options: &Options, config: &NodeConfig) -> Result<(), StartError> {
    let list = |name| options.variable(name).unwrap_or_default();
    bound.hosts.configure(list(http::guard::HOSTS_VARIABLE), list(http::ORIGINS_VARIABLE)).map_err(failed)?;
    for host in config.advertised_listeners.iter().flat_map(|endpoint| &endpoint.host) {
        bound.hosts.allow(host);
    }
    Ok(())
}

/// Binds the admin listener, if it has an address or another option needs it.
fn bind_admin(options: &Options, pod: Option<&Pod>) -> Result<Option<http::Bound>, StartError> {
    if let Some(pod) = pod.filter(|pod| options.admin_listener.as_ref() == Some(&pod.metrics_listener)) {
        return http::bind(&pod.metrics_listener, "the admin listener", "--metrics-listener").map(Some).map_err(failed);
    }
    let address = options.admin_listener.as_deref().or(options.variable(admin::VARIABLE));
    let is_needed = options.needs_admin_listener();
    let address = address.or(is_needed.then_some(if options.port == Some(0) { "0" } else { admin::DEFAULT_PORT }));
    address.map(admin::bind).transpose().map_err(failed)
}

/// Binds the schema registry's ports, if any are configured, and returns the default compatibility level.
fn bind_registry(options: &Options, config: &NodeConfig) -> Result<(Vec<http::Bound>, CompatibilityLevel), StartError> {
    const NAME: &str = schema_registry::LEVEL_VARIABLE;
    let level =
        |text| CompatibilityLevel::parse(text).map_err(|allowed| failed(format!("{NAME} is {text:?}: {allowed}")));
    let level = options.variable(NAME).map(level).transpose()?.unwrap_or_default();
    let Some(address) = &options.schema_registry else { return Ok((Vec::new(), level)) };
    if !config.roles.broker {
        warn!(
            target: "kafka.server.KafkaRaftServer",
            "Cannot serve the schema registry on {address}: this node is only a controller. The port stays closed. Use \
             --schema-registry or OTTLA_SCHEMA_REGISTRY on brokers only."
        );
        return Ok((Vec::new(), level));
    }
    // A published port does not reach a container's loopback interface.
    let is_in_image = options.variable("OTTLA_VOLUME").is_some() && address.parse::<u16>().is_ok();
    let address = if is_in_image { format!("0.0.0.0:{address}") } else { address.clone() };
    let addresses = std::iter::once(&address).chain(&options.extra_schema_registries);
    let bound: Result<_, _> = addresses.map(|address| schema_registry::bind(address)).collect();
    Ok((bound.map_err(failed)?, level))
}

/// Serves the schema registry on its ports. `url_file` gets the URL of the first one.
fn open_registry(
    running: &mut RunningNode,
    ports: Vec<http::Bound>,
    mut url_file: Option<PathBuf>,
    data: &Handle,
) -> Result<(), StartError> {
    for bound in ports {
        let _entered = data.enter();
        let url = schema_registry::open(bound, &running.node).map_err(failed)?;
        running.url_files.extend(url_file.take().map(|path| (path, url)));
    }
    Ok(())
}

fn log_start(options: &Options, config: &NodeConfig) {
    let id = config.node_id;
    info!(target: "kafka.server.KafkaRaftServer", "[KafkaRaftServer nodeId={id}] starting");
    let version = env!("CARGO_PKG_VERSION");
    let dirs = config.log_dirs.join(", ");
    info!(target: "kafka.server.KafkaRaftServer", "Ottla {version}, data in {dirs} (commit {})", options.commit);
    let settings = explain::settings(config);
    if !settings.is_empty() {
        info!(target: "kafka.server.KafkaConfig", "Configured settings: {settings}");
    }
    memory_limit::log(config);
    if let Some(release) = options.as_version {
        info!(target: "kafka.server.KafkaRaftServer", "Clients get the APIs and versions of Kafka {}", release.name);
    }
    if config.strictness().is_strict() {
        info!(target: "kafka.server.KafkaRaftServer", "Strict mode is on: clients get Kafka's waits and its known bugs");
    }
}

/// Builds this process's registration, with the ports that were bound.
fn new_registration(config: &NodeConfig, bound: &[Bound], dirs: &Directories, rng: &mut Rng) -> Registration {
    let port_of = |listener: &str| bound.iter().find(|b| b.endpoint.listener == listener).map(Bound::port);
    Registration {
        incarnation_id: random_uuid(rng),
        advertised: advertise(config.advertised_with_ports(port_of)),
        controller_endpoints: advertise(config.advertised_controllers_with_ports(port_of)),
        log_dirs: dirs.dirs.iter().filter(|d| d.failed.is_none()).map(|d| d.id).collect(),
        previous_epoch: dirs.previous_broker_epoch,
    }
}

/// Returns `host:port` of the first advertised listener, or of the first controller listener on a controller-only node.
fn bootstrap_server(registration: &Registration) -> String {
    let first = registration.advertised.first().or(registration.controller_endpoints.first());
    first.map(|(_, e)| format!("{}:{}", e.host, e.port)).unwrap_or_default()
}

/// Registers the node, and meanwhile closes the connections that would wait for it too long.
async fn register(node: &Arc<Node>, registration: &Registration, of_broker: &[Bound]) -> Result<(), StartError> {
    tokio::select! {
        registered = register_in_time(node, registration) => registered,
        never = lifecycle::close_pending_connections(node, of_broker) => match never {},
    }
}

/// Registers the node and waits until it is unfenced, within `server.max.startup.time.ms`.
async fn register_in_time(node: &Arc<Node>, registration: &Registration) -> Result<(), StartError> {
    let startup_ms_max = u64::try_from(node.config.values.of(keys::SERVER_MAX_STARTUP_TIME_MS)).unwrap_or(0);
    let left = Duration::from_millis(startup_ms_max.saturating_sub(node.clock.now().mono_ms));
    match time::timeout(left, lifecycle::start(node, registration)).await {
        // A thread that was not scheduled for a while may see both the response and the timeout.
        Ok(registered) if registered.is_err() || node.clock.now().mono_ms < startup_ms_max => registered,
        _ => {
            let id = node.id;
            let why = node.controller.why_out_of_reach().map(|why| format!(": {why}")).unwrap_or_default();
            Err(failed(format!("node {id} did not come up within server.max.startup.time.ms={startup_ms_max}{why}")))
        }
    }
}

/// Starts the tasks that run as long as the node. They end with their runtimes.
fn spawn_background_tasks(wired: &Wired, registration: &Registration, control: &Handle, data: &Handle) {
    let node = &wired.node;
    control.spawn(boxed(housekeeping::run(Arc::clone(node))));
    control.spawn(boxed(ottla_server::replica::cleaner::run(Arc::clone(&node.replicas))));
    control.spawn(boxed(ottla_server::replica::moves::run(Arc::clone(&node.replicas))));
    data.spawn(boxed(super::log_starts::run(Arc::clone(node))));
    control.spawn(boxed(ottla_server::replica::scrub::run(Arc::clone(&node.replicas))));
    control.spawn(boxed(housekeeping::probes(Arc::clone(node), wired.notices.clone())));
    control.spawn(boxed(housekeeping::watch_metadata_disk(Arc::clone(node), wired.metadata_source.is_disk_full())));
    control.spawn(boxed(ottla_server::replica::isr::run(
        node.id,
        Arc::clone(&node.replicas),
        Arc::clone(&node.controller),
    )));
    control.spawn(boxed(ottla_server::replica::isr::look_out(
        Arc::clone(&node.replicas),
        node.replicas.peers().lag_ms_max(),
    )));
    control.spawn(boxed(registration::keep_registered(Arc::clone(node), registration.clone())));
    data.spawn(boxed(Arc::clone(&wired.effects).run_removals()));
    node.coordinators.iter().cloned().for_each(Coordinators::keep_time);
    node.remote.iter().for_each(|remote| remote.start());
}

/// Whether the node manages the memory of its process.
enum Process {
    /// It does. The control runtime notifies this whenever it wakes up.
    Own(Arc<Notify>),
    /// The process runs other nodes too, as in tests, so neither its memory nor its container's limit is this node's.
    Shared,
}

struct Control {
    runtime: Runtime,
    process: Process,
}

/// The runtime for work that must not wait for the data workers.
fn control_runtime(options: &Options, process: Process) -> Result<Control, StartError> {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).thread_name("control").on_thread_start(time::thread_start(options.clock.clone()));
    if let Process::Own(woke) = &process {
        let woke = Arc::clone(woke);
        builder.on_thread_unpark(move || woke.notify_one());
    }
    Ok(Control { runtime: builder.enable_all().build().map(Runtime::new).map_err(failed)?, process })
}

/// The runtime for connections and handlers, with a worker for each core and a [`SpareWorker`].
fn data_runtime(options: &Options, release_rounds: &Arc<ReleaseRounds>) -> Result<Runtime, StartError> {
    Builder::new_multi_thread()
        .worker_threads(ottla_server::limits::cores() + 1)
        .thread_name("data")
        .on_thread_start(time::thread_start(options.clock.clone()))
        .on_thread_park(release_rounds.on_park())
        .enable_all()
        .build()
        .map(Runtime::new)
        .map_err(failed)
}

/// Tiered storage has its own runtime, so that a hung store blocks no other threads.
fn remote_runtime(options: &Options) -> Result<Runtime, StartError> {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name("remote").on_thread_start(time::thread_start(options.clock.clone()));
    builder.worker_threads(ottla_server::limits::cores()).enable_all().build().map(Runtime::new).map_err(failed)
}

fn disk(options: &Options) -> Arc<dyn Storage> {
    Arc::new(DiskStorage::new(if options.ephemeral { SyncMode::Ephemeral } else { SyncMode::Durable }))
}

fn ephemeral_dir(options: &Options) -> Option<PathBuf> {
    options.ephemeral.then(|| ephemeral::dir(&options.ephemeral_id.clone().unwrap_or_else(ephemeral::random_id)))
}

/// Raises the limit of open files, because every partition keeps several files open.
fn raise_open_files_limit() {
    if let Err(error) = ottla_os::limits::raise_open_files_max() {
        warn!(
            "Cannot raise the limit of open files: {error}. The node may run out of file descriptors with many partitions \
             or connections. Raise the limit with `ulimit -n`, or with LimitNOFILE under systemd."
        );
    }
}
