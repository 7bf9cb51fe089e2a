//! `ottla cluster` runs a development cluster on this machine, with one process per node.
//!
//! The supervising process chooses ports, directories and properties ([`prepare`]), starts the nodes, and stops them
//! when it exits. The subcommands `status`, `stop`, `kill`, `pause`, `resume` and `restart` reach it through a socket
//! in the cluster's directory ([`control`]).

mod control;
mod http_ports;
pub(crate) mod node;
mod ports;
mod prepare;
mod saved;

use crate::environment::{ADMIN_FILE_VARIABLE, ADMIN_LISTENER_VARIABLE, path_in};
use crate::node_flags::Forwarded;
use crate::{help, schema_registry};
use clap::{Args, Subcommand};
use control::{SOCKET, Stopper};
use http_ports::{FirstPort, HttpPorts};
use node::{Node, addresses};
use ottla_broker::boot::default_dir::{DefaultDir, Kind};
use ottla_broker::boot::{Signals, ephemeral, write_ready_file};
use ottla_config::VOLUME_VARIABLE;
use ottla_os::signal::Signal;
use ottla_os::{channel, shell};
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

/// Sets the cluster's directory if `--dir` is not given.
pub(crate) const DIR_VARIABLE: &str = "OTTLA_CLUSTER_DIR";
pub(crate) const NODES_MAX: u16 = 9;

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct ClusterArguments {
    #[command(subcommand)]
    action: Option<Action>,

    /// Run this many nodes.
    ///
    /// Each is both a broker and a controller. The maximum is 9.
    #[arg(long, value_name = "N", default_value_t = 3, help_heading = help::CONFIGURATION)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(NODES_MAX)))]
    nodes: u16,

    /// Store the cluster in this directory.
    ///
    /// The next run reuses the data and the ports. The default is ottla-cluster in the user's state directory, such as
    /// ~/.local/state. Variable: OTTLA_CLUSTER_DIR.
    #[arg(long, value_name = "DIR", help_heading = help::DATA)]
    dir: Option<PathBuf>,

    /// Use temporary data, deleted on exit.
    ///
    /// The cluster is stored in a new temporary directory.
    #[arg(long, conflicts_with = "dir", help_heading = help::DATA)]
    ephemeral: bool,

    /// Names the temporary directory ottla-ID, so that `ottla run` and the test packages can find it.
    #[arg(long, hide = true, value_name = "ID", requires = "ephemeral", allow_hyphen_values = true, value_parser = ephemeral::parse_id)]
    ephemeral_id: Option<String>,

    /// Stop when the parent process exits.
    ///
    /// This works even after `kill -9`. On Linux, it watches the thread that started Ottla.
    #[arg(long, help_heading = help::LIFECYCLE)]
    stop_with_parent: bool,

    /// Stop when standard input ends.
    ///
    /// This is a clean shutdown, as with SIGTERM. Variable: OTTLA_STOP_WITH_STDIN=1.
    #[arg(long, help_heading = help::LIFECYCLE)]
    stop_with_stdin: bool,

    /// Set the first node's client port.
    ///
    /// The other nodes use consecutive ports, and the controllers of a new cluster use the ports after those. By
    /// default, a new cluster uses free ports, and an existing one uses the ports of its first run.
    #[arg(long, value_name = "N", help_heading = help::CONFIGURATION)]
    port: Option<u16>,

    /// Write the nodes' addresses to this file when all are ready.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
    ready_file: Option<PathBuf>,

    /// Serve /health, /ready and /metrics.
    ///
    /// This is the first node's address, and the other nodes use consecutive ports.
    #[arg(long, value_name = "[HOST:]PORT", value_parser = FirstPort::parse, help_heading = help::HTTP)]
    admin_listener: Option<FirstPort>,

    /// Write the admin listeners' URLs to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_ADMIN_FILE.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
    admin_file: Option<PathBuf>,

    #[command(flatten)]
    node: Forwarded,

    /// Write the schema registries' URLs to this file.
    ///
    /// It is written before the ready file. Variable: OTTLA_SCHEMA_REGISTRY_FILE.
    #[arg(long, value_name = "PATH", help_heading = help::LIFECYCLE)]
    schema_registry_file: Option<PathBuf>,

    /// Set a property on every node.
    ///
    /// It applies to this run only. Can be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", help_heading = help::CONFIGURATION)]
    overrides: Vec<String>,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List each node's state, address, process id and log file.
    Status(ClusterDir),
    /// Stop all nodes, and wait for them to exit.
    Stop(ClusterDir),
    /// Kill a node, to simulate a crash.
    Kill(Target),
    /// Suspend a node's process, to simulate a stall.
    Pause(Target),
    /// Resume a paused node.
    Resume(Target),
    /// Stop a node if it is running, and start it again.
    Restart(Target),
}

impl Action {
    /// Returns the line to send, and the directory of the control socket.
    fn command(&self) -> (String, &ClusterDir) {
        let (name, target) = match self {
            Action::Status(place) => return ("status".to_owned(), place),
            Action::Stop(place) => return ("stop".to_owned(), place),
            Action::Kill(target) => ("kill", target),
            Action::Pause(target) => ("pause", target),
            Action::Resume(target) => ("resume", target),
            Action::Restart(target) => ("restart", target),
        };
        (format!("{name} {}", target.node), &target.place)
    }
}

#[derive(Debug, Args)]
struct ClusterDir {
    /// Control the cluster in this directory.
    ///
    /// The default is ottla-cluster in the user's state directory. Variable: OTTLA_CLUSTER_DIR.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct Target {
    /// The node's id, starting at 1.
    node: u16,

    #[command(flatten)]
    place: ClusterDir,
}

fn default_dir() -> io::Result<DefaultDir> {
    let volume = std::env::var(VOLUME_VARIABLE).ok().filter(|volume| !volume.is_empty());
    DefaultDir::find(Kind::Cluster, volume.as_deref()).map_err(io::Error::other)
}

/// Returns the directory of a command without `--dir`.
fn implied_dir() -> io::Result<PathBuf> {
    path_in(DIR_VARIABLE).map_or_else(|| Ok(default_dir()?.path().to_owned()), std::path::absolute)
}

/// Creates the cluster's directory if it is missing, and returns its path. The path is absolute, because the nodes'
/// properties have it and may later be read from another working directory.
fn claim_dir(arguments: &ClusterArguments) -> io::Result<PathBuf> {
    if arguments.ephemeral {
        let random = || format!("cluster-{}", ephemeral::random_id());
        let dir = std::path::absolute(ephemeral::dir(&arguments.ephemeral_id.clone().unwrap_or_else(random)))?;
        ottla_os::file::claim_private_dir(&dir).map_err(|error| unusable(arguments, &dir, &error))?;
        return Ok(dir);
    }
    if let Some(dir) = arguments.dir.clone().or_else(|| path_in(DIR_VARIABLE)) {
        let dir = std::path::absolute(dir)?;
        std::fs::create_dir_all(&dir).map_err(|error| unusable(arguments, &dir, &error))?;
        return Ok(dir);
    }
    let default = default_dir()?;
    if let Some(moved) = default.claim().map_err(io::Error::other)? {
        eprintln!("ottla: {moved}");
    }
    std::path::absolute(default.path())
}

fn unusable(arguments: &ClusterArguments, dir: &Path, error: &io::Error) -> io::Error {
    let place = if arguments.ephemeral { shell::TEMP_DIR_VARIABLE } else { "--dir" };
    io::Error::other(format!("{} cannot be used: {error}; choose another {place}", dir.display()))
}

/// Runs the command.
pub(crate) fn run(arguments: ClusterArguments) -> ExitCode {
    if arguments.stop_with_parent && !crate::serve::stop_with_parent() {
        return ExitCode::FAILURE;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(execute(arguments))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("ottla: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn execute(mut arguments: ClusterArguments) -> io::Result<()> {
    if let Some((command, place)) = arguments.action.as_ref().map(Action::command) {
        return control::send_command(&command, &place.dir.clone().map_or_else(implied_dir, Ok)?).await;
    }
    crate::serve::stop_with_stdin(arguments.stop_with_stdin)?;
    arguments.admin_file = arguments.admin_file.or_else(|| path_in(ADMIN_FILE_VARIABLE));
    arguments.schema_registry_file = arguments.schema_registry_file.or_else(|| path_in(schema_registry::FILE_VARIABLE));
    // A random seed is picked once, so that all nodes have the same one, also after a restart.
    arguments.node.flags.resolve().map_err(io::Error::other)?;
    prepare::check_declared(&arguments)?.iter().for_each(|warning| say(warning));
    crate::chaos_flags::check_nodes(arguments.node.options().chaos, arguments.nodes).map_err(io::Error::other)?;
    let http_ports = HttpPorts::choose(&arguments)?;
    let signals = Signals::new()?;
    let dir = claim_dir(&arguments)?;
    let served = serve(&arguments, &dir, http_ports, signals).await;
    let is_in_use = served.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy);
    if arguments.ephemeral && !is_in_use {
        ephemeral::remove(&dir);
    }
    if let Some(stopper) = served? {
        stopper.confirm().await;
    }
    Ok(())
}

/// Prints a line and ignores errors, so that a closed pipe does not stop the nodes.
fn say(line: &str) {
    use std::io::Write as _;
    let _ = writeln!(io::stdout(), "{line}");
}

/// Runs the cluster until it is stopped. Returns the control connection that requested the stop, if any.
async fn serve(
    arguments: &ClusterArguments,
    dir: &Path,
    mut http_ports: HttpPorts,
    mut signals: Signals,
) -> io::Result<Option<Stopper>> {
    let socket = dir.join(SOCKET);
    if channel::connect(dir, SOCKET).await.is_ok() {
        let text = format!("a cluster is already running in {}", dir.display());
        return Err(io::Error::new(io::ErrorKind::ResourceBusy, text));
    }
    let _ = ottla_os::file::remove(&socket);
    let mut control = channel::listen(dir, SOCKET).await.map_err(|error| unusable(arguments, dir, &error))?;
    let remove_ready_files = || {
        arguments
            .ready_file
            .iter()
            .chain(&arguments.admin_file)
            .chain(&arguments.schema_registry_file)
            .for_each(|path| drop(ottla_os::file::remove(path)))
    };
    // A killed cluster may have left these files behind.
    remove_ready_files();
    if arguments.admin_listener.is_none() && std::env::var_os(ADMIN_LISTENER_VARIABLE).is_some_and(|it| !it.is_empty())
    {
        eprintln!(
            "ottla: {ADMIN_LISTENER_VARIABLE} is ignored for a cluster; use --admin-listener to give each node a port"
        );
    }
    let mut reserved = http_ports.take_reservations();
    let nodes = prepare::prepare(arguments, dir, &http_ports, &mut reserved)?;
    let nodes: Arc<[Mutex<Node>]> = nodes.into_iter().map(Mutex::new).collect();
    reserved.retain(|it| it.is_shared);
    let (started, has_started) = watch::channel(false);
    let start = async {
        start(&nodes, arguments, dir, &http_ports).await?;
        started.send_replace(true);
        std::future::pending().await
    };
    let served = tokio::select! {
        _ = signals.next() => Ok(None),
        failed = start => failed,
        stopper = control::serve(&mut control, &nodes, has_started) => stopper.map(Some),
    };
    remove_ready_files();
    let mut stopping = JoinSet::new();
    for index in 0..nodes.len() {
        let nodes = Arc::clone(&nodes);
        stopping.spawn(async move {
            let mut node = nodes[index].lock().await;
            // Two signals skip the controlled shutdown. All nodes are stopping, so none could take over leadership.
            let _ = node.signal(Signal::INT);
            node.stop().await;
        });
    }
    stopping.join_all().await;
    let _ = ottla_os::file::remove(&socket);
    served
}

/// Starts the nodes, and prints their addresses once all are ready.
async fn start(
    nodes: &[Mutex<Node>],
    arguments: &ClusterArguments,
    dir: &Path,
    http_ports: &HttpPorts,
) -> io::Result<()> {
    for node in nodes {
        let mut node = node.lock().await;
        node.wait_until_unlocked().await;
        node.remove_baseline_settings();
        node.start()?;
    }
    let addresses = addresses(nodes).await?;
    // The nodes log this too, but only to their files.
    if let Some(notice) = crate::build_info::UNOPTIMISED_NOTICE {
        ottla_kafka_tools::errln!("ottla: {notice}");
    }
    let mut warnings = BTreeSet::new();
    for node in nodes {
        warnings.extend(node.lock().await.warnings_about_saved_state().await);
    }
    warnings.iter().for_each(|warning| ottla_kafka_tools::errln!("ottla: {warning}"));
    for (node, address) in nodes.iter().zip(&addresses) {
        let node = node.lock().await;
        say(&format!("node {} serves on {address}, its directory is {}", node.id, node.dir.display()));
    }
    if !implied_dir().is_ok_and(|implied| implied == dir) {
        eprintln!(
            "ottla: to control this cluster, run: ottla cluster kill|pause|resume|restart NODE --dir {} (also status and stop)",
            shell::quoted(&dir.to_string_lossy())
        );
    }
    http_ports.announce(arguments)?;
    let bootstrap = addresses.join(",");
    say(&format!("bootstrap.servers={bootstrap}"));
    if let Some(path) = &arguments.ready_file {
        write_ready_file(path, &bootstrap).map_err(io::Error::other)?;
    }
    Ok(())
}
