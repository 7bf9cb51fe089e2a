//! One node of a development cluster: its process, and the files by which that tells its state.

use ottla_base::config::layers::environment_key;
use ottla_base::storage::lock::{DirLock, LockError};
use ottla_broker::http::FIRST_SETTINGS_FILE;
use ottla_broker::http::schema_registry::VARIABLE;
use ottla_os::signal::Signal;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

/// Until a node serves.
const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Until a node that is asked to stop is killed.
const STOP_TIME_MAX: Duration = Duration::from_secs(30);

/// The directory of a node in that of its cluster.
pub fn dir_of(cluster_dir: &Path, id: u16) -> PathBuf {
    cluster_dir.join(format!("node-{id}"))
}

pub fn log_of(node_dir: &Path) -> PathBuf {
    node_dir.join("log")
}

pub struct Node {
    pub id: u16,
    pub dir: PathBuf,
    /// Beside its properties and its ready file.
    arguments: Vec<String>,
    child: Option<Child>,
    is_paused: bool,
}

impl Node {
    pub fn new(id: u16, dir: PathBuf, arguments: Vec<String>) -> Node {
        Node { id, dir, arguments, child: None, is_paused: false }
    }

    fn ready_file(&self) -> PathBuf {
        self.dir.join("ready")
    }

    pub fn start(&mut self) -> io::Result<()> {
        let _ = std::fs::remove_file(self.ready_file());
        let log = std::fs::OpenOptions::new().create(true).append(true).open(log_of(&self.dir))?;
        let mut command = Command::new(std::env::current_exe()?);
        for name in chosen_variables() {
            command.env_remove(name);
        }
        let child = command
            .arg(self.dir.join("server.properties"))
            .arg("--ready-file")
            .arg(self.ready_file())
            .arg("--stop-with-parent")
            .args(&self.arguments)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C is for this process, which stops the others in its own way.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        (self.child, self.is_paused) = (Some(child), false);
        Ok(())
    }

    /// Returns when its directory is free: the nodes of a cluster that was killed stop by themselves, but not at once.
    pub async fn released(&self) {
        let deadline = tokio::time::Instant::now() + STOP_TIME_MAX;
        let held = || matches!(DirLock::acquire(&self.dir.join("data")), Err(LockError::Held { .. }));
        while held() && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Makes a reset return to the settings of the cluster's present start, and not to those of an earlier one.
    pub fn forget_first_settings(&self) {
        let _ = std::fs::remove_file(self.dir.join("data").join(FIRST_SETTINGS_FILE));
    }

    pub fn runs(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    /// Its bootstrap address, if it serves.
    pub fn address(&self) -> Option<String> {
        std::fs::read_to_string(self.ready_file()).ok().map(|address| address.trim().to_owned())
    }

    fn does_not_serve(&self) -> io::Error {
        let log = log_of(&self.dir);
        let text = format!("node {} does not serve; its log is {}", self.id, log.display());
        let said = std::fs::read_to_string(log).unwrap_or_default();
        io::Error::other(match reason(&said) {
            Some(reason) => format!("{text}: {reason}"),
            None => text,
        })
    }

    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let id = self.child.as_ref().and_then(Child::id);
        let id = id.ok_or_else(|| io::Error::other(format!("node {} does not run", self.id)))?;
        signal.send_to(id)
    }

    pub fn set_paused(&mut self, is_paused: bool) -> io::Result<()> {
        self.signal(if is_paused { Signal::STOP } else { Signal::CONT })?;
        self.is_paused = is_paused;
        Ok(())
    }

    pub async fn kill(&mut self) -> io::Result<()> {
        self.signal(Signal::KILL)?;
        if let Some(mut child) = self.child.take() {
            child.wait().await?;
        }
        Ok(())
    }

    /// Its state, address, process id and log, for `ottla cluster status`.
    pub fn status(&mut self) -> [String; 4] {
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

    /// Stops it, if it runs.
    pub async fn stop(&mut self) {
        // One that is paused would not hear of it.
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
pub async fn addresses(nodes: &[Mutex<Node>]) -> io::Result<Vec<String>> {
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
pub fn chosen_variables() -> impl Iterator<Item = String> {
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
    let of_http =
        [crate::ADMIN_LISTENER_VARIABLE, crate::ADMIN_FILE_VARIABLE, VARIABLE, crate::schema_registry::FILE_VARIABLE];
    ["CLUSTER_ID", crate::READY_FILE_VARIABLE].contains(&variable)
        || of_http.contains(&variable)
        || environment_key(variable).is_some_and(|key| KEYS.contains(&&*key))
}

/// Why a node has ended, or waits, by the last line of its log.
fn reason(log: &str) -> Option<&str> {
    let last = log.lines().next_back()?;
    let (_, reason) = last.split_once("due to fatal exception during startup: ").or(last.split_once("] WARN "))?;
    Some(reason.rsplit_once(" (").map_or(reason, |(reason, _)| reason))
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
