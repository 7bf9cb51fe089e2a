//! One node of a development cluster: its process, and the files that show its state.

use ottla_broker::http::FIRST_SETTINGS_FILE;
use ottla_broker::http::schema_registry::VARIABLE;
use ottla_config::layers::{DEVELOPMENT_VARIABLE, environment_setting};
use ottla_config::memory::NODES_VARIABLE;
use ottla_os::child::{Job, Terminal, has_stopped, spawn_in_job};
use ottla_os::lock::{DirLock, LockError};
use ottla_os::signal::Signal;
use ottla_server::network::listeners::ADDRESS_IN_USE;
use std::io::{self, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

/// How long a node may take to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a node with a seed may take, which can have a gigabyte of records to read and replicate.
const SEEDED_START_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a node may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a pause waits for the last thread. Only one that is blocked in the kernel, such as by a disk, takes longer.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a ready node may take to write the log of its startup, whose last line a log level can hide.
const LOG_TIMEOUT: Duration = Duration::from_millis(200);
/// The loggers that warn when an existing topic or a dynamic setting keeps an option from taking effect.
const SAVED_STATE_LOGGERS: [&str; 2] = ["ottla_broker.seed.apply", "ottla_broker.boot.overridden"];

/// Returns a node's directory inside the cluster's directory.
pub(crate) fn dir_of(cluster_dir: &Path, id: u16) -> PathBuf {
    cluster_dir.join(format!("node-{id}"))
}

pub(crate) fn log_of(node_dir: &Path) -> PathBuf {
    node_dir.join("log")
}

pub(crate) struct Node {
    pub id: u16,
    pub dir: PathBuf,
    /// Arguments in addition to the properties file and the ready file.
    arguments: Vec<String>,
    /// The number of nodes in the cluster, which share the memory limit of one container.
    cluster_size: u16,
    child: Option<Child>,
    /// Ends even a paused node, which cannot notice that its parent has exited.
    job: Option<Job>,
    is_paused: bool,
    /// The length of the log file before the latest startup.
    earlier_log_bytes: u64,
}

impl Node {
    pub(crate) fn new(id: u16, cluster_size: u16, dir: PathBuf, arguments: Vec<String>) -> Node {
        Node { id, dir, arguments, cluster_size, child: None, job: None, is_paused: false, earlier_log_bytes: 0 }
    }

    fn start_timeout(&self) -> Duration {
        let has_seed = self.arguments.iter().any(|argument| argument.starts_with("--seed="))
            || std::env::var_os(ottla_broker::seed::VARIABLE).is_some_and(|path| !path.is_empty());
        if has_seed { SEEDED_START_TIMEOUT } else { START_TIMEOUT }
    }

    fn ready_file(&self) -> PathBuf {
        self.dir.join("ready")
    }

    pub(crate) fn start(&mut self) -> io::Result<()> {
        let _ = ottla_os::file::remove(self.ready_file());
        let log = std::fs::OpenOptions::new().create(true).append(true).open(log_of(&self.dir))?;
        self.earlier_log_bytes = log.metadata()?.len();
        let mut command = Command::new(std::env::current_exe()?);
        for name in per_node_variables() {
            command.env_remove(name);
        }
        command
            .arg(self.dir.join("server.properties"))
            .arg("--ready-file")
            .arg(self.ready_file())
            .arg("--stop-with-parent")
            .args(&self.arguments)
            .env(NODES_VARIABLE, self.cluster_size.to_string())
            .env(DEVELOPMENT_VARIABLE, "true")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true);
        // Only the supervising process should get Ctrl-C, because it coordinates the shutdown.
        let (child, job) = spawn_in_job(&mut command, Terminal::Detached)?;
        (self.child, self.job, self.is_paused) = (Some(child), Some(job), false);
        Ok(())
    }

    /// Waits until the data directory is unlocked. The nodes of a killed cluster take a moment to stop by themselves.
    pub(crate) async fn wait_until_unlocked(&self) {
        let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
        let held = || matches!(DirLock::acquire(&self.dir.join("data")), Err(LockError::Held { .. }));
        while held() && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Deletes the saved baseline settings, so that a test reset restores those of this run and not of an earlier one.
    pub(crate) fn remove_baseline_settings(&self) {
        let _ = ottla_os::file::remove(self.dir.join("data").join(FIRST_SETTINGS_FILE));
    }

    pub(crate) fn runs(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Returns the bootstrap address if the node is ready.
    pub(crate) fn address(&self) -> Option<String> {
        std::fs::read_to_string(self.ready_file()).ok().map(|address| address.trim().to_owned())
    }

    /// Returns the warnings of the latest startup about options that the data of an earlier run has overruled.
    pub(crate) async fn warnings_about_saved_state(&self) -> Vec<String> {
        if self.earlier_log_bytes == 0 {
            return Vec::new();
        }
        let deadline = tokio::time::Instant::now() + LOG_TIMEOUT;
        loop {
            let log = self.latest_log().unwrap_or_default();
            if log.contains("Kafka Server started") || tokio::time::Instant::now() >= deadline {
                return log.lines().filter_map(warning_about_saved_state).map(str::to_owned).collect();
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    fn latest_log(&self) -> io::Result<String> {
        let mut log = std::fs::File::open(log_of(&self.dir))?;
        log.seek(SeekFrom::Start(self.earlier_log_bytes))?;
        io::read_to_string(log)
    }

    fn not_ready_error(&self) -> io::Error {
        let log = log_of(&self.dir);
        let text = format!("node {} did not become ready; see {}", self.id, log.display());
        let content = std::fs::read_to_string(log).unwrap_or_default();
        io::Error::other(match reason(&content) {
            Some(reason) => format!("{text}: {}", for_cluster(reason)),
            None => text,
        })
    }

    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        let id = self.child.as_ref().and_then(Child::id);
        let id = id.ok_or_else(|| io::Error::other(format!("node {} is not running", self.id)))?;
        signal.send_to(id)
    }

    /// Waits up to [`PAUSE_TIMEOUT`] until the node has stopped, so that it answers no request that is sent afterwards.
    pub(crate) async fn pause(&mut self) -> io::Result<()> {
        self.signal(Signal::STOP)?;
        self.is_paused = true;
        let deadline = tokio::time::Instant::now() + PAUSE_TIMEOUT;
        while !self.child.as_ref().map_or(Ok(true), has_stopped)? && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    }

    pub(crate) fn resume(&mut self) -> io::Result<()> {
        self.signal(Signal::CONT)?;
        self.is_paused = false;
        Ok(())
    }

    pub(crate) async fn kill(&mut self) -> io::Result<()> {
        self.signal(Signal::KILL)?;
        if let Some(mut child) = self.child.take() {
            child.wait().await?;
        }
        Ok(())
    }

    /// Returns the state, address, process id and log file for `ottla cluster status`.
    pub(crate) fn status(&mut self) -> [String; 4] {
        let address = self.address();
        let state = match (self.runs(), self.is_paused, &address) {
            (false, ..) => "down",
            (true, true, _) => "paused",
            (true, false, None) => "starting",
            (true, false, Some(_)) => "serving",
        };
        let process = self.child.as_ref().and_then(Child::id).map(|id| id.to_string());
        let or_none = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        [state.to_owned(), or_none(address), or_none(process), log_of(&self.dir).display().to_string()]
    }

    /// Stops the node if it is running.
    pub(crate) async fn stop(&mut self) {
        // A paused process would not handle SIGTERM.
        let _ = self.signal(Signal::CONT);
        let _ = self.signal(Signal::TERM);
        if let Some(child) = &mut self.child
            && tokio::time::timeout(STOP_TIMEOUT, child.wait()).await.is_err()
        {
            let _ = child.kill().await;
        }
        self.child = None;
        self.job.take();
    }
}

/// Returns the nodes' bootstrap addresses once all are ready. Fails as soon as one exits.
pub(crate) async fn addresses(nodes: &[Mutex<Node>]) -> io::Result<Vec<String>> {
    let began = tokio::time::Instant::now();
    loop {
        let mut addresses = Vec::new();
        for node in nodes {
            let mut node = node.lock().await;
            match node.address() {
                Some(address) => addresses.push(address),
                None if !node.runs() || began.elapsed() > node.start_timeout() => return Err(node.not_ready_error()),
                None => {}
            }
        }
        if addresses.len() == nodes.len() {
            return Ok(addresses);
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// Returns the environment variables that nodes must not inherit, because each node needs its own value.
pub(crate) fn per_node_variables() -> impl Iterator<Item = String> {
    ottla_os::environment::variables().into_iter().map(|(name, _)| name).filter(|name| is_chosen(name))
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
    let of_http = [
        crate::environment::ADMIN_LISTENER_VARIABLE,
        crate::environment::ADMIN_FILE_VARIABLE,
        VARIABLE,
        crate::schema_registry::FILE_VARIABLE,
    ];
    ["CLUSTER_ID", crate::environment::READY_FILE_VARIABLE, crate::environment::STOP_WITH_STDIN_VARIABLE]
        .contains(&variable)
        || of_http.contains(&variable)
        || environment_setting(variable).is_some_and(|key| KEYS.contains(&&*key))
}

/// Extracts from the last log line why a node has exited or is waiting.
fn reason(log: &str) -> Option<&str> {
    let last = log.lines().next_back()?;
    let (_, reason) = last.split_once("due to fatal exception during startup: ").or(last.split_once("] WARN "))?;
    Some(reason.rsplit_once(" (").map_or(reason, |(reason, _)| reason))
}

fn warning_about_saved_state(line: &str) -> Option<&str> {
    let (warning, logger) = line.split_once("] WARN ")?.1.strip_suffix(')')?.rsplit_once(" (")?;
    SAVED_STATE_LOGGERS.contains(&logger).then_some(warning)
}

/// Replaces a node's advice about a taken Kafka port, because `--port` does not move an existing cluster's controllers.
fn for_cluster(reason: &str) -> String {
    match reason.split_once(ADDRESS_IN_USE).filter(|_| reason.starts_with("Socket server")) {
        Some((failure, _)) => format!(
            "{failure}{ADDRESS_IN_USE}. Stop the program that uses the port, or move the client ports with --port. \
             The controllers keep their ports, so to move those, choose another --dir or use --ephemeral."
        ),
        None => reason.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn per_node_variables_are_not_inherited() {
        for name in ["CLUSTER_ID", "KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS", "KAFKA_NODE_ID", "KAFKA_LOG_DIRS"] {
            assert!(is_chosen(name), "{name}");
        }
        for name in ["KAFKA_NUM_PARTITIONS", "KAFKA_MIN_INSYNC_REPLICAS", "OTTLA_LOG", "PATH", "KAFKA_PORT"] {
            assert!(!is_chosen(name), "{name}");
        }
    }

    #[test]
    fn only_the_advice_about_a_kafka_port_is_replaced() {
        let kafkas = "Socket server failed to bind to localhost:1: Address already in use.";
        let text = for_cluster(&format!("{kafkas} Change `listeners`."));
        assert!(text.starts_with(kafkas) && text.contains("--dir") && !text.contains("listeners"), "{text}");
        let admin = "the admin listener cannot bind to localhost:1: Address already in use. Use --admin-listener.";
        assert_eq!(for_cluster(admin), admin);
    }

    #[test]
    fn only_warnings_about_saved_state_are_repeated() {
        let of_topic = "[now] WARN --topic t:6: it has 3 (not 6). (ottla_broker.seed.apply)";
        assert_eq!(warning_about_saved_state(of_topic), Some("--topic t:6: it has 3 (not 6)."));
        assert_eq!(warning_about_saved_state("[now] INFO t exists (ottla_broker.seed.apply)"), None);
        assert_eq!(warning_about_saved_state("[now] WARN Waiting: no leader (a.B)"), None);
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
