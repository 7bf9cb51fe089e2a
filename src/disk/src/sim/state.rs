//! The state of a simulated disk: its files and directories, both as cached and as durable, and the injected faults.
//!
//! Every change stays pending until a sync. A power failure keeps a random part of the pending changes.

use crate::DirEntry;
use crate::windows::{self, is_tombstone};
use ottla_base::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path};

const SECTOR: usize = 512;
pub(super) const ROOT: u64 = 0;

#[derive(Clone, Debug)]
pub(super) enum FileOp {
    Write { offset: u64, data: Vec<u8> },
    SetLen(u64),
}

#[derive(Clone, Debug, Default)]
pub(super) struct FileNode {
    pub(super) content: Vec<u8>,
    pub(super) durable: Vec<u8>,
    pub(super) pending: Vec<FileOp>,
    pub(super) modified_ms: i64,
    /// How often the content has changed. The clock may stand still.
    pub(super) changes: u64,
}

#[derive(Clone, Debug)]
pub(super) enum DirOp {
    Link(String, u64),
    Unlink(String),
    Rename(String, String, u64),
}

#[derive(Clone, Debug, Default)]
pub(super) struct DirNode {
    pub(super) entries: BTreeMap<String, u64>,
    pub(super) durable: BTreeMap<String, u64>,
    pub(super) pending: Vec<DirOp>,
}

#[derive(Clone, Debug)]
pub(super) enum Node {
    File(FileNode),
    Dir(DirNode),
}

impl Node {
    /// Makes all pending changes durable.
    pub(super) fn sync(&mut self) {
        match self {
            Node::Dir(dir) => {
                for op in dir.pending.drain(..) {
                    apply_dir_op(&mut dir.durable, &op);
                }
            }
            Node::File(file) => {
                file.durable.clone_from(&file.content);
                file.pending.clear();
            }
        }
    }
}

/// Limits on disk space and file descriptors.
#[derive(Clone, Debug, Default)]
pub struct Bounds {
    pub(super) capacity: Option<u64>,
    pub(super) descriptors: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub(super) nodes: BTreeMap<u64, Node>,
    next_node: u64,
    pub(super) generation: u64,
    pub(super) ops: u64,
    pub(super) syncs: u64,
    pub(super) bytes_read: u64,
    pub(super) bytes_written: u64,
    pub(super) stop_at: Option<u64>,
    pub(super) stopped: bool,
    pub(super) fail_at: BTreeMap<u64, io::ErrorKind>,
    pub(super) bounds: Bounds,
    pub(super) open: u64,
    /// The number of handles of each open node.
    pub(super) handles: BTreeMap<u64, u64>,
    pub(super) open_max: Option<u64>,
    pub(super) clock_ms: i64,
    /// The nodes without write permission.
    pub(super) unwritable: BTreeSet<u64>,
    /// The nodes of a lower layer of an overlayfs.
    pub(super) lower_layer: BTreeSet<u64>,
}

/// Truncates `content` or pads it with zeros. In an unoptimised build, `Vec::resize` writes one byte at a time.
pub(super) fn resize(content: &mut Vec<u8>, len: usize) {
    content.truncate(len);
    content.append(&mut vec![0; len - content.len()]);
}

pub(super) fn apply_write(content: &mut Vec<u8>, offset: u64, data: &[u8]) {
    let start = offset as usize;
    let end = start + data.len();
    if content.len() < end {
        resize(content, end);
    }
    content[start..end].copy_from_slice(data);
}

pub(super) fn apply_dir_op(entries: &mut BTreeMap<String, u64>, op: &DirOp) {
    match op {
        DirOp::Link(name, node) => {
            entries.insert(name.clone(), *node);
        }
        DirOp::Unlink(name) => {
            entries.remove(name);
        }
        DirOp::Rename(from, to, node) => {
            entries.remove(from);
            entries.insert(to.clone(), *node);
        }
    }
}

/// The simulated outcome of a mutating operation.
pub(super) enum StepOutcome {
    Proceed,
    /// The simulated machine stops during the operation.
    Stop,
}

impl Disk {
    pub(super) fn new() -> Disk {
        Disk {
            nodes: BTreeMap::from([(ROOT, Node::Dir(DirNode::default()))]),
            next_node: 1,
            generation: 0,
            ops: 0,
            syncs: 0,
            bytes_read: 0,
            bytes_written: 0,
            stop_at: None,
            stopped: false,
            fail_at: BTreeMap::new(),
            bounds: Bounds::default(),
            open: 0,
            open_max: None,
            clock_ms: 0,
            handles: BTreeMap::new(),
            unwritable: BTreeSet::new(),
            lower_layer: BTreeSet::new(),
        }
    }

    /// Returns a copy without open files.
    pub(super) fn fork(&self) -> Disk {
        Disk { open: 0, handles: BTreeMap::new(), ..self.clone() }
    }

    pub(super) fn node_of(&self, root: u64, path: &Path) -> io::Result<u64> {
        let mut at = root;
        for part in path.components() {
            if let Component::Normal(name) = part {
                let Some(Node::Dir(dir)) = self.nodes.get(&at) else { return Err(io::ErrorKind::NotADirectory.into()) };
                at = *dir.entries.get(&*name.to_string_lossy()).ok_or(io::ErrorKind::NotFound)?;
            }
        }
        Ok(at)
    }

    pub(super) fn parent_of(&self, root: u64, path: &Path) -> io::Result<(u64, String)> {
        let parent = self.node_of(root, path.parent().unwrap_or(Path::new("")))?;
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_string_lossy().into_owned();
        Ok((parent, name))
    }

    pub(super) fn dir(&mut self, node: u64) -> io::Result<&mut DirNode> {
        match self.nodes.get_mut(&node) {
            Some(Node::Dir(dir)) => Ok(dir),
            Some(Node::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn file(&mut self, node: u64) -> io::Result<&mut FileNode> {
        match self.nodes.get_mut(&node) {
            Some(Node::File(file)) => Ok(file),
            Some(Node::Dir(_)) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    pub(super) fn entry(&self, name: String, node: u64) -> DirEntry {
        match self.nodes.get(&node) {
            Some(Node::File(f)) => {
                DirEntry { name, is_dir: false, len: f.content.len() as u64, modified_ms: f.modified_ms, link: None }
            }
            _ => DirEntry { name, is_dir: true, len: 0, modified_ms: 0, link: None },
        }
    }

    pub(super) fn change_dir(&mut self, node: u64, op: DirOp) -> io::Result<()> {
        self.check_writable(node)?;
        let dir = self.dir(node)?;
        apply_dir_op(&mut dir.entries, &op);
        dir.pending.push(op);
        Ok(())
    }

    pub(super) fn check_writable(&self, node: u64) -> io::Result<()> {
        if self.unwritable.contains(&node) { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(()) }
    }

    pub(super) fn sync(&mut self, node: u64) -> io::Result<()> {
        self.syncs += 1;
        self.nodes.get_mut(&node).map(Node::sync).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Accounts for opening a file or directory. Fails with EMFILE if a descriptor limit is reached.
    pub(super) fn take_descriptor(&mut self) -> io::Result<()> {
        let none_left = || io::Error::from_raw_os_error(24);
        if self.open_max.is_some_and(|max| self.open >= max) {
            return Err(none_left());
        }
        if let Some(left) = &mut self.bounds.descriptors {
            *left = left.checked_sub(1).ok_or_else(none_left)?;
        }
        Ok(())
    }

    pub(super) fn add(&mut self, node: Node) -> u64 {
        let id = self.next_node;
        self.next_node += 1;
        self.nodes.insert(id, node);
        id
    }

    pub(super) fn check_running(&self) -> io::Result<()> {
        if self.stopped { Err(stopped()) } else { Ok(()) }
    }

    /// Counts an operation that changes something.
    pub(super) fn step(&mut self) -> io::Result<StepOutcome> {
        self.check_running()?;
        let op = self.ops;
        self.ops += 1;
        if self.stop_at == Some(op) {
            self.stopped = true;
            return Ok(StepOutcome::Stop);
        }
        match self.fail_at.remove(&op) {
            Some(kind) => Err(kind.into()),
            None => Ok(StepOutcome::Proceed),
        }
    }

    /// Counts an atomic operation. If the simulation stops at this operation, it has no effect.
    pub(super) fn step_atomic(&mut self) -> io::Result<()> {
        match self.step()? {
            StepOutcome::Proceed => Ok(()),
            StepOutcome::Stop => Err(stopped()),
        }
    }

    /// The disk space in use, excluding removed files.
    pub(super) fn used(&self) -> u64 {
        let is_removed = |name: &str| windows::is_under_test() && is_tombstone(name);
        let children = |dir: &DirNode| dir.entries.iter().filter(|it| !is_removed(it.0)).map(|it| *it.1).collect();
        self.size_of(&self.reachable(ROOT, children))
    }

    pub(super) fn size_of(&self, nodes: &BTreeSet<u64>) -> u64 {
        let len = |id: &u64| if let Some(Node::File(f)) = self.nodes.get(id) { f.content.len() as u64 } else { 0 };
        nodes.iter().map(len).sum()
    }

    pub(super) fn reachable(&self, root: u64, children: impl Fn(&DirNode) -> Vec<u64>) -> BTreeSet<u64> {
        let (mut live, mut queue) = (BTreeSet::from([root]), vec![root]);
        while let Some(id) = queue.pop() {
            if let Some(Node::Dir(dir)) = self.nodes.get(&id) {
                queue.extend(children(dir).into_iter().filter(|child| live.insert(*child)));
            }
        }
        live
    }

    pub(super) fn drop_unreachable(&mut self) {
        let live = self.reachable(ROOT, |dir| {
            // A power failure may restore the durable state with only some of the later changes.
            let pending = dir.pending.iter().filter_map(|op| match op {
                DirOp::Link(_, node) | DirOp::Rename(_, _, node) => Some(node),
                DirOp::Unlink(_) => None,
            });
            dir.entries.values().chain(dir.durable.values()).chain(pending).copied().collect()
        });
        self.nodes.retain(|id, _| live.contains(id));
    }

    pub(super) fn restart(&mut self) {
        self.generation += 1;
        self.stopped = false;
        self.stop_at = None;
        self.fail_at.clear();
    }

    /// Keeps a random part of the changes that were not synced.
    pub(super) fn lose_power(&mut self, rng: &mut Rng) {
        for node in self.nodes.values_mut() {
            match node {
                Node::Dir(dir) => {
                    let keep = rng.below(dir.pending.len() as u64 + 1) as usize;
                    for op in dir.pending.drain(..).take(keep) {
                        apply_dir_op(&mut dir.durable, &op);
                    }
                    dir.entries = dir.durable.clone();
                }
                Node::File(file) => {
                    let pending = std::mem::take(&mut file.pending);
                    apply_surviving_ops(&mut file.durable, pending, rng);
                    file.content = file.durable.clone();
                }
            }
        }
        self.drop_unreachable();
    }
}

pub(super) fn stopped() -> io::Error {
    io::Error::other("the simulated machine has stopped")
}

/// Applies the part of `pending` that survives a power failure.
fn apply_surviving_ops(durable: &mut Vec<u8>, pending: Vec<FileOp>, rng: &mut Rng) {
    let apply = |durable: &mut Vec<u8>, op: &FileOp| match op {
        FileOp::Write { offset, data } => apply_write(durable, *offset, data),
        FileOp::SetLen(len) => resize(durable, *len as usize),
    };
    match rng.below(4) {
        0 => {}
        1 => pending.iter().for_each(|op| apply(durable, op)),
        2 => {
            let keep = rng.below(pending.len() as u64 + 1) as usize;
            pending.iter().take(keep).for_each(|op| apply(durable, op));
            if let Some(FileOp::Write { offset, data }) = pending.get(keep) {
                let torn = rng.below(data.len() as u64 + 1) as usize;
                apply_write(durable, *offset, &data[..torn]);
            }
        }
        _ => {
            for op in &pending {
                match op {
                    FileOp::SetLen(_) if rng.one_in(2) => apply(durable, op),
                    FileOp::SetLen(_) => {}
                    FileOp::Write { offset, data } => apply_random_sectors(durable, *offset, data, rng),
                }
            }
        }
    }
}

/// Applies each sector of a write with a probability of one half.
fn apply_random_sectors(durable: &mut Vec<u8>, offset: u64, data: &[u8], rng: &mut Rng) {
    let mut done = 0;
    while done < data.len() {
        let at = offset as usize + done;
        let len = (SECTOR - at % SECTOR).min(data.len() - done);
        if rng.one_in(2) {
            apply_write(durable, at as u64, &data[done..done + len]);
        }
        done += len;
    }
}
