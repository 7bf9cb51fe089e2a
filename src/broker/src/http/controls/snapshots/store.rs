//! This node's parts of all snapshots: in memory, and each in a [`state_file`], so that they survive a restart.
//!
//! The files are read when a control first needs them, not at startup.
//!
//! Invariant: a part is listed under its name in memory only after its file has been renamed to that name.

use super::copy::{LogCopy, NodeCopy};
use super::groups::GroupCopy;
use crate::admin_client::offsets::Position;
use crate::http::controls::nodes::Generation;
use crate::http::controls::state_file::{self, corrupt};
use crate::http::fields::invalid;
use crate::http::{HttpResult, Rejection};
use hyper::StatusCode;
use ottla_base::sync::Mutex;
use ottla_coordinator::share_state::{ShareState, StateBatch};
use ottla_server::node::Node;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::OnceCell;

const NAME_LENGTH_MAX: usize = 64;
const PREFIX: &str = "ottla-snapshot-";
const SUFFIX: &str = ".bin";
const STAGED_NAME: &str = "ottla-snapshot.staged";
/// Precedes each capital in a file's name, because some file systems ignore case.
const CAPITAL_MARK: char = '+';

#[derive(Debug, Default)]
pub(crate) struct LocalSnapshots {
    pub(super) named: BTreeMap<String, Arc<NodeCopy>>,
    /// The snapshots whose files cannot be read, each with a sentence that says why.
    pub(super) unreadable: BTreeMap<String, String>,
    /// A new copy, which gets its name once all nodes have written theirs.
    pub(super) staged: Option<Arc<NodeCopy>>,
    loaded: Arc<OnceCell<()>>,
}

pub(crate) fn check_name(name: &str) -> HttpResult<()> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    // Clients would resolve `.` and `..` in the path of a DELETE.
    if !is_plain || name.len() > NAME_LENGTH_MAX || name.trim_matches('.').is_empty() {
        let allowed = format!("1 to {NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, and not dots alone");
        return Err(invalid("name", &name.into(), &allowed));
    }
    Ok(())
}

fn path_of(node: &Node, name: &str) -> HttpResult<PathBuf> {
    check_name(name)?;
    let marked = name.chars().flat_map(|it| it.is_ascii_uppercase().then_some(CAPITAL_MARK).into_iter().chain([it]));
    Ok(state_file::path(node, &format!("{PREFIX}{}{SUFFIX}", String::from_iter(marked))))
}

/// Runs `work` on the blocking pool. `what` is the prefix of the error message.
async fn on_disk<T: Send + 'static>(
    node: &Arc<Node>,
    what: &str,
    work: impl FnOnce(&Node) -> io::Result<T> + Send + 'static,
) -> HttpResult<T> {
    let own = Arc::clone(node);
    let done = tokio::task::spawn_blocking(move || work(&own)).await.map_err(|_| Rejection::stopping())?;
    done.map_err(|error| {
        let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
        let status = if is_full { StatusCode::INSUFFICIENT_STORAGE } else { StatusCode::SERVICE_UNAVAILABLE };
        Rejection::new(status, format!("{what} in {}: {error}", node.replicas.directories().metadata_dir().display()))
    })
}

/// Loads the existing snapshot files on the first call.
pub(super) async fn load(node: &Arc<Node>, local: &Mutex<LocalSnapshots>) -> HttpResult<()> {
    let loading = || async {
        let parts = on_disk(node, "the snapshots cannot be read", read_all).await?;
        let mut local = local.lock();
        for (name, part) in parts {
            match part {
                Ok(copy) => _ = local.named.insert(name, Arc::new(copy)),
                Err(why) => _ = local.unreadable.insert(name, why),
            }
        }
        HttpResult::Ok(())
    };
    let loaded = Arc::clone(&local.lock().loaded);
    loaded.get_or_try_init(loading).await.copied()
}

/// Writes the staged copy to a temporary file.
pub(crate) async fn write_staged(node: &Arc<Node>, local: &Mutex<LocalSnapshots>) -> HttpResult<()> {
    let copy = local.lock().staged.clone().ok_or_else(interrupted)?;
    on_disk(node, "the snapshot cannot be written", move |node| write(node, &copy)).await
}

/// Names the staged copy, or drops it if there is no name.
pub(super) async fn keep(node: &Arc<Node>, local: &Mutex<LocalSnapshots>, name: Option<String>) -> HttpResult<()> {
    let copy = local.lock().staged.take();
    let staged = state_file::path(node, STAGED_NAME);
    let Some(name) = name else {
        return on_disk(node, "the unfinished snapshot cannot be removed", move |node| remove_file(node, &staged))
            .await;
    };
    let copy = copy.ok_or_else(interrupted)?;
    let path = path_of(node, &name)?;
    on_disk(node, "the snapshot cannot be written", move |node| state_file::publish(node, &staged, &path)).await?;
    let mut local = local.lock();
    local.unreadable.remove(&name);
    local.named.insert(name, copy);
    Ok(())
}

fn interrupted() -> Rejection {
    Rejection::unavailable("a restart or another control has interrupted the snapshot: try again")
}

/// Returns whether this node had a part of the snapshot.
pub(super) async fn remove(node: &Arc<Node>, local: &Mutex<LocalSnapshots>, name: &str) -> HttpResult<bool> {
    let Ok(path) = path_of(node, name) else { return Ok(false) };
    on_disk(node, "the snapshot cannot be removed", move |node| remove_file(node, &path)).await?;
    let mut local = local.lock();
    Ok(local.named.remove(name).is_some() || local.unreadable.remove(name).is_some())
}

fn remove_file(node: &Node, path: &Path) -> io::Result<()> {
    match node.replicas.storage().remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn read_all(node: &Node) -> io::Result<Vec<(String, Result<NodeCopy, String>)>> {
    // A killed process may have left a temporary file.
    let _ = remove_file(node, &state_file::path(node, STAGED_NAME));
    let entries = node.replicas.storage().read_dir(node.replicas.directories().metadata_dir())?;
    let parts = entries.iter().filter(|entry| !entry.is_dir).filter_map(|entry| {
        let name = entry.name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.replace(CAPITAL_MARK, "");
        let path = path_of(node, &name).ok().filter(|path| path.ends_with(&entry.name))?;
        Some((name, read(node, &path).map_err(|error| format!("{} cannot be read: {error}", path.display()))))
    });
    Ok(parts.collect())
}

/// The JSON that follows the metadata in a file. The chunks of all logs follow it, in their order.
#[derive(Serialize, Deserialize)]
struct Contents {
    generation: Generation,
    bytes: u64,
    logs: Vec<StoredLog>,
    groups: Vec<StoredGroup>,
}

#[derive(Serialize, Deserialize)]
struct StoredLog {
    topic: String,
    index: i32,
    offsets: Range<i64>,
    chunk_count: usize,
}

#[derive(Serialize, Deserialize)]
struct StoredGroup {
    name: String,
    /// Topic, partition, offset and metadata.
    committed: Vec<(String, i32, i64, String)>,
    /// Topic, partition, start offset, and each batch's first and last offset, delivery state and delivery count.
    shared: Vec<(String, i32, i64, Vec<(i64, i64, i8, i16)>)>,
}

fn write(node: &Node, copy: &NodeCopy) -> io::Result<()> {
    let log = |it: &LogCopy| StoredLog {
        topic: it.topic.to_string(),
        index: it.index,
        offsets: it.offsets.clone(),
        chunk_count: it.chunks.len(),
    };
    let contents = serde_json::to_vec(&Contents {
        generation: copy.generation.clone(),
        bytes: copy.bytes,
        logs: copy.logs.iter().map(log).collect(),
        groups: copy.groups.iter().map(StoredGroup::of).collect(),
    })?;
    let chunks = copy.logs.iter().flat_map(|log| &log.chunks).map(|chunk| &chunk[..]);
    let sections: Vec<_> = [&contents[..]].into_iter().chain(chunks).collect();
    state_file::write(node, &state_file::path(node, STAGED_NAME), &copy.image, &sections)
}

fn read(node: &Node, path: &Path) -> io::Result<NodeCopy> {
    let (image, sections) = state_file::read(node, path)?;
    let mut sections = sections.into_iter();
    let Contents { generation, bytes, logs, groups } = serde_json::from_slice(&sections.next().unwrap_or_default())?;
    if logs.iter().fold(0, |sum: usize, log| sum.saturating_add(log.chunk_count)) != sections.len() {
        return Err(corrupt("records are missing"));
    }
    let logs = logs.into_iter().map(|StoredLog { topic, index, offsets, chunk_count }| {
        let chunks = sections.by_ref().take(chunk_count).collect();
        LogCopy { topic: topic.into(), index, offsets, chunks }
    });
    let groups = groups.into_iter().map(StoredGroup::into_copy).collect();
    Ok(NodeCopy { generation, image: Arc::new(image), logs: logs.collect(), groups, bytes })
}

impl StoredGroup {
    fn of(group: &GroupCopy) -> StoredGroup {
        let position = |it: &Position| (it.partition.0.to_string(), it.partition.1, it.offset, it.metadata.clone());
        let batch = |it: &StateBatch| (it.first_offset, it.last_offset, it.delivery_state, it.delivery_count);
        let shared = group.shared.iter().map(|((topic, index), state)| {
            (topic.to_string(), *index, state.start_offset, state.batches.iter().map(batch).collect())
        });
        let committed = group.committed.iter().map(position).collect();
        StoredGroup { name: group.name.clone(), committed, shared: shared.collect() }
    }

    fn into_copy(self) -> GroupCopy {
        let committed = self.committed.into_iter().map(|(topic, index, offset, metadata)| Position {
            partition: (topic.into(), index),
            offset,
            metadata,
            lag: None,
        });
        let batch = |(first_offset, last_offset, delivery_state, delivery_count)| StateBatch {
            first_offset,
            last_offset,
            delivery_state,
            delivery_count,
        };
        let shared = self.shared.into_iter().map(|(topic, index, start_offset, batches)| {
            // The state epoch is not stored, because a restore uses the coordinator's current epoch.
            let state = ShareState { state_epoch: 0, start_offset, batches: batches.into_iter().map(batch).collect() };
            ((topic.into(), index), state)
        });
        GroupCopy { name: self.name, committed: committed.collect(), shared: shared.collect() }
    }
}
