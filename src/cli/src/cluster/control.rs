//! Both ends of the socket through which a second terminal controls a cluster: one line there, and a text back.
//!
//! Each command is a task of its own, on one thread. A node is locked while it is stopped or started, never while
//! somebody waits until it serves: that may take the restart of another node.

use super::node::{Node, addresses};
use super::say;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

pub const SOCKET: &str = "control.sock";
/// Until whoever has connected has said what is to be done. On a busy machine that process may stall for seconds.
const ASK_TIME_MAX: Duration = Duration::from_secs(60);

/// The longest path of a socket on macOS. Linux takes four bytes more.
const SOCKET_PATH_MAX: usize = 103;

pub async fn connect(dir: &Path) -> io::Result<UnixStream> {
    at_socket(dir, async |path| UnixStream::connect(path).await).await
}

pub async fn listen(dir: &Path) -> io::Result<UnixListener> {
    at_socket(dir, async |path| UnixListener::bind(path)).await
}

/// Calls `open` with the socket's path. One that is too long, as in Bazel's temporary directories, is made relative.
/// Precondition: no other task uses the working directory.
async fn at_socket<T>(dir: &Path, open: impl AsyncFnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let path = dir.join(SOCKET);
    if path.as_os_str().len() <= SOCKET_PATH_MAX {
        return open(&path).await;
    }
    let before = std::env::current_dir()?;
    std::env::set_current_dir(dir)?;
    let opened = open(Path::new(SOCKET)).await;
    std::env::set_current_dir(before)?;
    opened
}

/// Has the cluster in `dir` carry out `command`, and prints its answer.
pub async fn ask(command: &str, dir: &Path) -> io::Result<()> {
    let mut stream =
        connect(dir).await.map_err(|e| io::Error::other(format!("no cluster runs in {}: {e}", dir.display())))?;
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    match answer.trim_end().strip_prefix("ok ") {
        Some(text) => {
            say(text);
            Ok(())
        }
        None if answer.is_empty() => Err(io::Error::other(format!("the cluster in {} has ended", dir.display()))),
        None => Err(io::Error::other(answer.trim_end().to_owned())),
    }
}

/// Somebody who has said `stop`, and waits until all has ended.
#[derive(Debug)]
pub struct Stopper(UnixStream);

impl Stopper {
    pub async fn confirm(mut self) {
        // Whoever asked may be gone.
        let _ = self.0.write_all(b"ok the cluster has stopped\n").await;
    }
}

/// Carries out commands until one is `stop`. Those that act on a node wait until the first start has ended, which they
/// would make fail. Dropping this gives up the commands that are under way.
pub async fn serve(
    listener: &UnixListener,
    nodes: &Arc<[Mutex<Node>]>,
    has_started: watch::Receiver<bool>,
) -> io::Result<Stopper> {
    let mut commands = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                commands.spawn(answer(Arc::clone(nodes), accepted?.0, has_started.clone()));
            }
            Some(ended) = commands.join_next() => {
                if let Ok(Some(stopper)) = ended {
                    return Ok(stopper);
                }
            }
        }
    }
}

async fn answer(
    nodes: Arc<[Mutex<Node>]>,
    stream: UnixStream,
    mut has_started: watch::Receiver<bool>,
) -> Option<Stopper> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    if !matches!(tokio::time::timeout(ASK_TIME_MAX, stream.read_line(&mut line)).await, Ok(Ok(1..))) {
        // A second cluster that looks whether this one runs says nothing.
        return None;
    }
    let answer = match line.trim() {
        "stop" => return Some(Stopper(stream.into_inner())),
        "status" => format!("ok {}", status(&nodes)),
        command => {
            has_started.wait_for(|has| *has).await.ok()?;
            let (mark, text) = act(&nodes, command).await.map_or_else(|e| ("", e.to_string()), |text| ("ok ", text));
            say(&text);
            format!("{mark}{text}\n")
        }
    };
    // Whoever asked may be gone.
    let _ = stream.write_all(answer.as_bytes()).await;
    None
}

/// A table with a row for each node.
fn status(nodes: &[Mutex<Node>]) -> String {
    let row = |id: &str, [state, address, process, log]: [String; 4]| {
        format!("{id:<6}{state:<10}{address:<17} {process:<9}{log}\n")
    };
    let rows = (1..).zip(nodes).map(|(id, node): (u16, _)| {
        // A node that is locked is being restarted.
        let cells = node.try_lock().map(|mut node| node.status());
        row(&id.to_string(), cells.unwrap_or_else(|_| ["starting", "-", "-", "-"].map(str::to_owned)))
    });
    std::iter::once(row("NODE", ["STATE", "ADDRESS", "PID", "LOG"].map(str::to_owned))).chain(rows).collect()
}

/// Carries out a command that names a node.
async fn act(nodes: &[Mutex<Node>], line: &str) -> io::Result<String> {
    let (action, id) = line.split_once(' ').unwrap_or((line, ""));
    let known = nodes.len();
    let target = id.parse::<usize>().ok().and_then(|id| nodes.get(id.checked_sub(1)?));
    let target = target.ok_or_else(|| io::Error::other(format!("there is no node {id}; there are 1 to {known}")))?;
    let mut node = target.lock().await;
    match action {
        "kill" => node.kill().await.map(|()| format!("node {id} is killed")),
        "pause" => node.set_paused(true).map(|()| format!("node {id} is held")),
        "resume" => node.set_paused(false).map(|()| format!("node {id} goes on")),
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
