//! `ottla cluster`: several nodes on this machine, each a process of its own, for development.
//!
//! The first command starts them, with ports, directories and properties that it chooses, and stops them when it ends. From a second
//! terminal, `ottla cluster kill|pause|resume|restart NODE` talk to it through a socket in its directory.
//!
//! Each command is a task of its own, on one thread. A node is locked while it is stopped or started, never while somebody waits until it
//! serves: that may take the restart of another node.

use clap::{Args, Subcommand};
use ottla_base::config::layers::environment_key;
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::storage::lock::{DirLock, LockError};
use ottla_broker::boot::{Signals, write_ready_file};
use ottla_os::signal::Signal;
use std::fmt::Write as _;
use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::task::JoinSet;

const SOCKET: &str = "control.sock";
const ADMIN_LISTENER_VARIABLE: &str = "OTTLA_ADMIN_LISTENER";
const NODES_MAX: u16 = 9;
/// Until a node serves.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Until whoever has connected from a second terminal has said what is to be done.
const ASK_TIME_MAX: Duration = Duration::from_secs(1);
/// Until a node that is asked to stop is killed.
const STOP_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ClusterArguments {
    #[command(subcommand)]
    action: Option<Action>,

    /// How many nodes; each is broker and controller.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,

    /// Where everything is kept. Nodes that are there already are started as they are.
    #[arg(long, value_name = "DIR", default_value_os_t = default_dir())]
    dir: PathBuf,

    /// Keep everything in a temporary directory of its own, and remove it at the end.
    #[arg(long, conflicts_with = "dir")]
    ephemeral: bool,

    /// Port of the first node; the others follow. Without it, free ones are taken.
    #[arg(long, value_name = "N")]
    port: Option<u16>,

    /// Written, with the bootstrap addresses, once all nodes serve.
    #[arg(long, value_name = "PATH")]
    ready_file: Option<PathBuf>,

    /// Where the first node answers /health, /ready and /metrics; the others take the ports that follow.
    #[arg(long, value_name = "[HOST:]PORT", value_parser = AdminListener::parse)]
    admin_listener: Option<AdminListener>,

    /// Sets a configuration key of every node.
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
}

#[derive(Clone, Debug)]
struct AdminListener {
    host: String,
    first_port: u16,
}

impl AdminListener {
    fn parse(text: &str) -> Result<AdminListener, String> {
        let (host, port) = text.rsplit_once(':').unwrap_or(("127.0.0.1", text));
        let port_max = u16::MAX - NODES_MAX;
        let first_port = port.parse().ok().filter(|port| *port <= port_max && !host.is_empty());
        let first_port =
            first_port.ok_or_else(|| format!("allowed are PORT and HOST:PORT, with a port from 0 to {port_max}"))?;
        Ok(AdminListener { host: host.to_owned(), first_port })
    }

    /// With port 0 each node takes a free one.
    fn of_node(&self, id: u16) -> String {
        format!("{}:{}", self.host, if self.first_port == 0 { 0 } else { self.first_port + id - 1 })
    }
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Ends a node's process at once, as a crash does.
    Kill(Target),
    /// Holds a node's process.
    Pause(Target),
    /// Lets it go on.
    Resume(Target),
    /// Stops a node, if it runs, and starts it again.
    Restart(Target),
}

#[derive(Debug, Args)]
struct Target {
    /// The node's id: 1, 2, …
    node: u16,

    /// The cluster's directory.
    #[arg(long, value_name = "DIR", default_value_os_t = default_dir())]
    dir: PathBuf,
}

fn default_dir() -> PathBuf {
    std::env::temp_dir().join("ottla-cluster")
}

/// Runs the command.
pub fn run(mut arguments: ClusterArguments) -> ExitCode {
    if arguments.ephemeral {
        let id = uuid_to_text(random_uuid(&mut Rng::from_entropy()));
        arguments.dir = std::env::temp_dir().join(format!("ottla-cluster-{id}"));
    }
    // It is written into the nodes' properties, which are read again from elsewhere.
    match std::path::absolute(&arguments.dir) {
        Ok(dir) => arguments.dir = dir,
        Err(error) => return refused(&error),
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return refused(&error),
    };
    let done = runtime.block_on(async {
        match &arguments.action {
            None => serve(&arguments).await,
            Some(Action::Kill(target)) => ask("kill", target).await,
            Some(Action::Pause(target)) => ask("pause", target).await,
            Some(Action::Resume(target)) => ask("resume", target).await,
            Some(Action::Restart(target)) => ask("restart", target).await,
        }
    });
    if arguments.ephemeral {
        let _ = std::fs::remove_dir_all(&arguments.dir);
    }
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => refused(&error),
    }
}

fn refused(error: &io::Error) -> ExitCode {
    eprintln!("ottla: {error}");
    ExitCode::FAILURE
}

/// From a second terminal: one line there, one line back.
async fn ask(action: &str, target: &Target) -> io::Result<()> {
    let dir = target.dir.display();
    let stream = UnixStream::connect(target.dir.join(SOCKET)).await;
    let stream = stream.map_err(|e| io::Error::other(format!("no cluster runs in {dir}: {e}")))?;
    let mut stream = BufReader::new(stream);
    stream.write_all(format!("{action} {}\n", target.node).as_bytes()).await?;
    let mut answer = String::new();
    stream.read_line(&mut answer).await?;
    match answer.trim_end().strip_prefix("ok ") {
        Some(text) => {
            println!("{text}");
            Ok(())
        }
        None if answer.is_empty() => Err(io::Error::other(format!("the cluster in {dir} has ended"))),
        None => Err(io::Error::other(answer.trim_end().to_owned())),
    }
}

/// One node of the cluster.
struct Node {
    id: u16,
    dir: PathBuf,
    /// They win over what its properties have from an earlier command.
    overrides: Vec<String>,
    admin_listener: Option<String>,
    child: Option<Child>,
}

impl Node {
    fn ready_file(&self) -> PathBuf {
        self.dir.join("ready")
    }

    fn start(&mut self) -> io::Result<()> {
        let _ = std::fs::remove_file(self.ready_file());
        let log = std::fs::OpenOptions::new().create(true).append(true).open(self.dir.join("log"))?;
        let mut command = Command::new(std::env::current_exe()?);
        for name in chosen_variables() {
            command.env_remove(name);
        }
        let child = command
            .arg(self.dir.join("server.properties"))
            .arg("--ready-file")
            .arg(self.ready_file())
            .arg("--stop-with-parent")
            .args(self.admin_listener.iter().map(|address| format!("--admin-listener={address}")))
            .args(self.overrides.iter().map(|text| format!("--override={text}")))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C is for this process, which stops the others in its own way.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        self.child = Some(child);
        Ok(())
    }

    /// Returns when its directory is free: the nodes of a cluster that was killed stop by themselves, but not at once.
    async fn released(&self) {
        let deadline = tokio::time::Instant::now() + STOP_TIME_MAX;
        let held = || matches!(DirLock::acquire(&self.dir.join("data")), Err(LockError::Held { .. }));
        while held() && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn runs(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Its bootstrap address, if it serves.
    fn address(&self) -> Option<String> {
        std::fs::read_to_string(self.ready_file()).ok().map(|address| address.trim().to_owned())
    }

    fn does_not_serve(&self) -> io::Error {
        let log = self.dir.join("log");
        let text = format!("node {} does not serve; its log is {}", self.id, log.display());
        let said = std::fs::read_to_string(log).unwrap_or_default();
        io::Error::other(match reason(&said) {
            Some(reason) => format!("{text}: {reason}"),
            None => text,
        })
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        let id = self.child.as_ref().and_then(Child::id);
        let id = id.ok_or_else(|| io::Error::other(format!("node {} does not run", self.id)))?;
        signal.send_to(id)
    }

    /// Stops it, if it runs.
    async fn stop(&mut self) {
        // One that is held would not hear of it.
        let _ = self.signal(Signal::CONT);
        let _ = self.signal(Signal::TERM);
        if let Some(child) = &mut self.child
            && tokio::time::timeout(STOP_TIME_MAX, child.wait()).await.is_err()
        {
            let _ = child.kill().await;
        }
        self.child = None;
    }
}

/// Returns the bootstrap addresses of these nodes once all of them serve. Fails as soon as one has ended.
async fn addresses(nodes: &[Mutex<Node>]) -> io::Result<Vec<String>> {
    let deadline = tokio::time::Instant::now() + START_TIME_MAX;
    loop {
        let mut addresses = Vec::new();
        for node in nodes {
            let mut node = node.lock().await;
            match node.address() {
                Some(address) => addresses.push(address),
                None if !node.runs() || tokio::time::Instant::now() > deadline => return Err(node.does_not_serve()),
                None => {}
            }
        }
        if addresses.len() == nodes.len() {
            return Ok(addresses);
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Variables of this process that would give all nodes what each has of its own.
fn chosen_variables() -> impl Iterator<Item = String> {
    std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(|name| is_chosen(name))
}

/// Whether a variable sets something that this command chooses for its nodes.
fn is_chosen(variable: &str) -> bool {
    const KEYS: [&str; 11] = [
        "process.roles",
        "node.id",
        "broker.id",
        "listeners",
        "advertised.listeners",
        "controller.listener.names",
        "controller.quorum.bootstrap.servers",
        "controller.quorum.voters",
        "log.dir",
        "log.dirs",
        "metadata.log.dir",
    ];
    ["CLUSTER_ID", ADMIN_LISTENER_VARIABLE, crate::READY_FILE_VARIABLE].contains(&variable)
        || environment_key(variable).is_some_and(|key| KEYS.contains(&&*key))
}

/// Why a node has ended, or waits, by the last line of its log.
fn reason(log: &str) -> Option<&str> {
    let last = log.lines().next_back()?;
    let (_, reason) = last.split_once("due to fatal exception during startup: ").or(last.split_once("] WARN "))?;
    Some(reason.rsplit_once(" (").map_or(reason, |(reason, _)| reason))
}

/// Prints a line. The nodes go on when nobody reads it.
fn say(line: &str) {
    use std::io::Write as _;
    let _ = writeln!(io::stdout(), "{line}");
}

async fn serve(arguments: &ClusterArguments) -> io::Result<()> {
    let mut signals = Signals::new()?;
    let unusable =
        |e| io::Error::other(format!("{} cannot be used: {e}; choose another --dir", arguments.dir.display()));
    std::fs::create_dir_all(&arguments.dir).map_err(unusable)?;
    let socket = arguments.dir.join(SOCKET);
    if UnixStream::connect(&socket).await.is_ok() {
        return Err(io::Error::other(format!("a cluster runs in {} already", arguments.dir.display())));
    }
    let _ = std::fs::remove_file(&socket);
    let control = UnixListener::bind(&socket).map_err(unusable)?;
    let forget_ready = || arguments.ready_file.iter().for_each(|path| drop(std::fs::remove_file(path)));
    // Of a cluster that was killed.
    forget_ready();
    if arguments.admin_listener.is_none() && std::env::var_os(ADMIN_LISTENER_VARIABLE).is_some_and(|it| !it.is_empty())
    {
        eprintln!(
            "ottla: {ADMIN_LISTENER_VARIABLE} is for a single node, and is not used; --admin-listener gives each node a port"
        );
    }
    let nodes: Arc<[Mutex<Node>]> = prepare(arguments)?.into_iter().map(Mutex::new).collect();
    let served = tokio::select! {
        _ = signals.next() => Ok(()),
        served = run_nodes(&nodes, arguments, &control) => served,
    };
    forget_ready();
    let mut stopping = JoinSet::new();
    for index in 0..nodes.len() {
        let nodes = Arc::clone(&nodes);
        stopping.spawn(async move {
            let mut node = nodes[index].lock().await;
            // A second signal: all go, so none need wait until another has taken over.
            let _ = node.signal(Signal::INT);
            node.stop().await;
        });
    }
    stopping.join_all().await;
    let _ = std::fs::remove_file(&socket);
    served
}

/// Starts the nodes, and carries out what is asked through the socket. Dropping it gives up the commands that are under way.
async fn run_nodes(nodes: &Arc<[Mutex<Node>]>, arguments: &ClusterArguments, control: &UnixListener) -> io::Result<()> {
    for node in nodes.iter() {
        let mut node = node.lock().await;
        node.released().await;
        node.start()?;
    }
    let addresses = addresses(nodes).await?;
    for (node, address) in nodes.iter().zip(&addresses) {
        let node = node.lock().await;
        say(&format!("node {} serves on {address}, its directory is {}", node.id, node.dir.display()));
    }
    if arguments.dir != default_dir() {
        eprintln!(
            "ottla: in another terminal: ottla cluster kill|pause|resume|restart NODE --dir {}",
            arguments.dir.display()
        );
    }
    let bootstrap = addresses.join(",");
    say(&format!("bootstrap.servers={bootstrap}"));
    if let Some(path) = &arguments.ready_file {
        write_ready_file(path, &bootstrap).map_err(io::Error::other)?;
    }
    let mut commands = JoinSet::new();
    loop {
        let (stream, _) = control.accept().await?;
        while commands.try_join_next().is_some() {}
        commands.spawn(answer(Arc::clone(nodes), stream));
    }
}

/// Reads one line from a second terminal, and writes one back.
async fn answer(nodes: Arc<[Mutex<Node>]>, stream: UnixStream) {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    if !matches!(tokio::time::timeout(ASK_TIME_MAX, stream.read_line(&mut line)).await, Ok(Ok(1..))) {
        // A second cluster that looks whether this one runs says nothing.
        return;
    }
    let answer = match act(&nodes, line.trim()).await {
        Ok(text) => format!("ok {text}\n"),
        Err(error) => format!("{error}\n"),
    };
    say(answer.strip_prefix("ok ").unwrap_or(&answer).trim_end());
    // Whoever asked may be gone.
    let _ = stream.write_all(answer.as_bytes()).await;
}

/// Carries out a line from a second terminal.
async fn act(nodes: &[Mutex<Node>], line: &str) -> io::Result<String> {
    let (action, id) = line.split_once(' ').unwrap_or((line, ""));
    let known = nodes.len();
    let target = id.parse::<usize>().ok().and_then(|id| nodes.get(id.checked_sub(1)?));
    let target = target.ok_or_else(|| io::Error::other(format!("there is no node {id}; there are 1 to {known}")))?;
    let mut node = target.lock().await;
    match action {
        "kill" => {
            node.signal(Signal::KILL)?;
            if let Some(mut child) = node.child.take() {
                child.wait().await?;
            }
            Ok(format!("node {id} is killed"))
        }
        "pause" => node.signal(Signal::STOP).map(|()| format!("node {id} is held")),
        "resume" => node.signal(Signal::CONT).map(|()| format!("node {id} goes on")),
        "restart" => {
            node.stop().await;
            node.start()?;
            drop(node);
            // A node that is locked is being restarted.
            let running = nodes.iter().filter(|node| node.try_lock().map_or(true, |mut node| node.runs())).count();
            let majority = known / 2 + 1;
            if running < majority {
                return Ok(format!("node {id} is started; it serves when {majority} of the {known} nodes run"));
            }
            let address = addresses(std::slice::from_ref(target)).await?.concat();
            Ok(format!("node {id} serves on {address} again"))
        }
        other => Err(io::Error::other(format!("{other} is not an action"))),
    }
}

/// Writes the properties of nodes that are not there yet, and formats their directories.
fn prepare(arguments: &ClusterArguments) -> io::Result<Vec<Node>> {
    let dir_of = |id: u16| arguments.dir.join(format!("node-{id}"));
    let node = |id| Node {
        id,
        dir: dir_of(id),
        overrides: arguments.overrides.clone(),
        admin_listener: arguments.admin_listener.as_ref().map(|listener| listener.of_node(id)),
        child: None,
    };
    let nodes = || (1..=arguments.nodes).map(node);
    let is_there = |id: &u16| dir_of(*id).join("server.properties").exists();
    let there = (1..=NODES_MAX).take_while(is_there).count();
    let count = usize::from(arguments.nodes);
    if there > 0 && count <= there / 2 {
        let text = format!(
            "{} is of a cluster of {there} nodes, of which {count} cannot serve; start it with --nodes {there}, or choose \
             another --dir",
            arguments.dir.display()
        );
        return Err(io::Error::other(text));
    }
    if count <= there {
        eprintln!(
            "ottla: the cluster in {} goes on with the data and the ports that it has; for a new one choose another --dir, or use --ephemeral",
            arguments.dir.display()
        );
        return Ok(nodes().collect());
    }
    if let Some(node) = nodes().find(|node| node.dir.exists()) {
        let text = format!("{} holds another cluster; choose another --dir, or use --ephemeral", node.dir.display());
        return Err(io::Error::other(text));
    }
    let ports = ports(arguments)?;
    let (clients, controllers) = ports.split_at(usize::from(arguments.nodes));
    let program = std::env::current_exe()?;
    let random_id = || {
        let made = std::process::Command::new(&program).arg("random-uuid").output()?;
        Ok::<_, io::Error>(String::from_utf8_lossy(&made.stdout).trim().to_owned())
    };
    let cluster_id = random_id()?;
    let mut voters = Vec::new();
    for (id, port) in (1..).zip(controllers) {
        voters.push(format!("{id}@localhost:{port}:{}", random_id()?));
    }
    for (id, (port, controller)) in (1..).zip(clients.iter().zip(controllers)) {
        let dir = dir_of(id);
        std::fs::create_dir_all(&dir)?;
        let path = dir.join("server.properties");
        std::fs::write(&path, properties(id, *port, *controller, controllers, &dir, &arguments.overrides))?;
        let mut format = std::process::Command::new(&program);
        for name in chosen_variables() {
            format.env_remove(name);
        }
        let formatted =
            format.args(["format", "-t", &cluster_id, "-I", &voters.join(","), "-c"]).arg(&path).output()?;
        if !formatted.status.success() {
            std::fs::remove_dir_all(&dir)?;
            return Err(io::Error::other(String::from_utf8_lossy(&formatted.stderr).trim().to_owned()));
        }
    }
    Ok(nodes().collect())
}

fn properties(id: u16, port: u16, controller: u16, controllers: &[u16], dir: &Path, overrides: &[String]) -> String {
    let replicas = controllers.len().min(3);
    let bootstrap: Vec<String> = controllers.iter().map(|port| format!("localhost:{port}")).collect();
    let mut out = format!(
        "process.roles=broker,controller\n\
         node.id={id}\n\
         listeners=PLAINTEXT://localhost:{port},CONTROLLER://localhost:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         controller.quorum.bootstrap.servers={}\n\
         log.dirs={}\n\
         default.replication.factor={replicas}\n\
         min.insync.replicas={min_isr}\n\
         transaction.state.log.replication.factor={replicas}\n\
         transaction.state.log.min.isr={min_isr}\n\
         offsets.topic.replication.factor={replicas}\n\
         initial.broker.registration.timeout.ms=86400000\n\
         group.initial.rebalance.delay.ms=0\n",
        bootstrap.join(","),
        dir.join("data").display(),
        min_isr = replicas.div_ceil(2),
    );
    for text in overrides {
        // Writing to a String cannot fail.
        let _ = writeln!(out, "{text}");
    }
    out
}

/// Two for each node: first those for clients, then those for controllers.
fn ports(arguments: &ClusterArguments) -> io::Result<Vec<u16>> {
    let count = 2 * arguments.nodes;
    match arguments.port {
        Some(first) if first.checked_add(count).is_some() => Ok((first..first + count).collect()),
        Some(first) => Err(io::Error::other(format!("--port {first} leaves no room for {count} ports"))),
        None => {
            // Below those that the system gives to clients: while a node is down, a client that tries its port again and again could
            // be given that very port, connect to itself, and keep the node from it.
            let end = ottla_os::socket::ephemeral_port_min();
            let span = u64::from(end.max(12_000) - 10_000);
            let mut rng = Rng::from_entropy();
            let mut found = Vec::new();
            while found.len() < usize::from(count) {
                let port = 10_000 + u16::try_from(rng.below(span)).unwrap_or(0);
                if !found.contains(&port) && TcpListener::bind(("127.0.0.1", port)).is_ok() {
                    found.push(port);
                }
            }
            Ok(found)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_for_one_node_are_kept_from_several() {
        for name in ["CLUSTER_ID", "KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "KAFKA_NODE_ID", "KAFKA_LOG_DIRS"] {
            assert!(is_chosen(name), "{name}");
        }
        for name in ["KAFKA_NUM_PARTITIONS", "KAFKA_MIN_INSYNC_REPLICAS", "OTTLA_LOG", "PATH", "KAFKA_PORT"] {
            assert!(!is_chosen(name), "{name}");
        }
    }

    #[test]
    fn the_last_line_of_a_log_says_why_its_node_ended() {
        let line = |text: &str| format!("[now] INFO starting (a.B)\n[now] {text}\n");
        let ended = line("ERROR Exiting Kafka due to fatal exception during startup: no (not now) (kafka.Kafka$)");
        assert_eq!(reason(&ended), Some("no (not now)"));
        assert_eq!(reason(&line("WARN Waiting: no leader (a.B)")), Some("Waiting: no leader"));
        assert_eq!(reason(&line("INFO serving (a.B)")), None);
    }
}
