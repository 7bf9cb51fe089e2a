//! The client and server of a cluster's control socket. A request is one line, and the response is plain text.
//!
//! Each command runs in its own task, all on one thread. A node is locked while it is being stopped or started. It is
//! not locked while a command waits for it to become ready, because that may require restarting another node.

use super::node::{Node, addresses};
use super::say;
use ottla_os::channel::{Listener, ServerStream, connect};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

pub(super) const SOCKET: &str = "control.sock";
/// How long a client may take to send its command. On a busy machine it may stall for seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Sends `command` to the cluster in `dir`, and prints the response.
pub(super) async fn send_command(command: &str, dir: &Path) -> io::Result<()> {
    let mut stream = connect(dir, SOCKET)
        .await
        .map_err(|e| io::Error::other(format!("no cluster is running in {}: {e}", dir.display())))?;
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    match response.trim_end().strip_prefix("ok ") {
        Some(text) => {
            say(text);
            Ok(())
        }
        None if response.is_empty() => {
            Err(io::Error::other(format!("the cluster in {} exited without a response", dir.display())))
        }
        None => Err(io::Error::other(response.trim_end().to_owned())),
    }
}

/// The connection of a client that has sent `stop`, and is waiting for the shutdown to finish.
#[derive(Debug)]
pub(super) struct Stopper(ServerStream);

impl Stopper {
    pub(super) async fn confirm(mut self) {
        // The client may have disconnected.
        let _ = self.0.write_all(b"ok the cluster has stopped\n").await;
    }
}

/// Executes commands until one is `stop`. Commands that act on a node wait until the cluster has started, because they
/// could make its startup fail. Dropping the future cancels the commands in progress.
pub(super) async fn serve(
    listener: &mut Listener,
    nodes: &Arc<[Mutex<Node>]>,
    has_started: watch::Receiver<bool>,
) -> io::Result<Stopper> {
    let mut commands = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                commands.spawn(handle_connection(Arc::clone(nodes), accepted?, has_started.clone()));
            }
            Some(ended) = commands.join_next() => {
                if let Ok(Some(stopper)) = ended {
                    return Ok(stopper);
                }
            }
        }
    }
}

async fn handle_connection(
    nodes: Arc<[Mutex<Node>]>,
    stream: ServerStream,
    mut has_started: watch::Receiver<bool>,
) -> Option<Stopper> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    if !matches!(tokio::time::timeout(REQUEST_TIMEOUT, stream.read_line(&mut line)).await, Ok(Ok(1..))) {
        // Another cluster connects without sending anything, to check whether this one is running.
        return None;
    }
    let response = match line.trim() {
        "stop" => return Some(Stopper(stream.into_inner())),
        "status" => format!("ok {}", status(&nodes)),
        command => {
            has_started.wait_for(|has| *has).await.ok()?;
            let (mark, text) = act(&nodes, command).await.map_or_else(|e| ("", e.to_string()), |text| ("ok ", text));
            say(&text);
            format!("{mark}{text}\n")
        }
    };
    // The client may have disconnected.
    let _ = stream.write_all(response.as_bytes()).await;
    None
}

/// A table with a row for each node.
fn status(nodes: &[Mutex<Node>]) -> String {
    let row = |id: &str, [state, address, process, log]: [String; 4]| {
        format!("{id:<6}{state:<10}{address:<17} {process:<9}{log}\n")
    };
    let rows = (1..).zip(nodes).map(|(id, node): (u16, _)| {
        // A node that is locked is being restarted, or for a moment killed or paused.
        let cells = node.try_lock().map(|mut node| node.status());
        row(&id.to_string(), cells.unwrap_or_else(|_| ["starting", "-", "-", "-"].map(str::to_owned)))
    });
    std::iter::once(row("NODE", ["STATE", "ADDRESS", "PID", "LOG"].map(str::to_owned))).chain(rows).collect()
}

/// Executes a command that targets one node. The tutorial shows some of its responses.
async fn act(nodes: &[Mutex<Node>], line: &str) -> io::Result<String> {
    let (action, id) = line.split_once(' ').unwrap_or((line, ""));
    let known = nodes.len();
    let target = id.parse::<usize>().ok().and_then(|id| nodes.get(id.checked_sub(1)?));
    let target = target.ok_or_else(|| io::Error::other(format!("there is no node {id}; there are 1 to {known}")))?;
    let mut node = target.lock().await;
    match action {
        "kill" => node.kill().await.map(|()| format!("node {id} is killed")),
        "pause" => node.pause().await.map(|()| format!("node {id} is paused")),
        "resume" => node.resume().map(|()| format!("node {id} is resumed")),
        "restart" => {
            node.stop().await;
            node.start()?;
            drop(node);
            // A node that is locked is being restarted.
            let running = nodes.iter().filter(|node| node.try_lock().map_or(true, |mut node| node.runs())).count();
            let majority = known / 2 + 1;
            if running < majority {
                return Ok(format!(
                    "node {id} has started, and will be ready when {majority} of the {known} nodes are running"
                ));
            }
            let address = addresses(std::slice::from_ref(target)).await?.concat();
            Ok(format!("node {id} serves on {address} again"))
        }
        other => Err(io::Error::other(format!("{other} is not an action"))),
    }
}
