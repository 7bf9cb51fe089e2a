//! A simulated disk: deterministic, in memory, with a page cache that is lost on power failure.
//!
//! - Writes and truncations of a file are lost at [`SimStorage::crash`] unless the file was synced since: each file keeps
//!   a random prefix of them, a prefix with a torn last write, or an arbitrary subset of their sectors.
//! - Creations, renames and removals in a directory are lost unless the directory was synced since; a random prefix of
//!   them stays, in order, as on a journaling file system. A synced file whose creation is lost is lost.
//! - [`SimStorage::kill`] ends the process only: the page cache stays.
//! - Operations that change something are counted; a test stops the world at the n-th ([`SimStorage::stop_at`]) for all
//!   n, or has the n-th fail ([`SimStorage::fail_at`]). The disk can be made small, the process can run
//!   out of descriptors, and bits can be flipped.
//! - A directory's path can come to lead elsewhere ([`SimStorage::exchange`]), and a directory can lose its write
//!   permission ([`SimStorage::set_writable`]).
//! - With `OTTLA_TEST_WINDOWS_FILES=1`, the disk has the rules of Windows and their emulation (`storage::windows`).
//!
//! Shared by its clones. Handles that were opened before a crash or kill fail afterwards.

use super::windows::{self, Emulated, Strict, Volume, is_tombstone};
use super::{DirEntry, File, FileId, Identity, OpenMode, Storage, sync_error};
use crate::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::{Component, Path};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const SECTOR: usize = 512;
const ROOT: u64 = 0;

/// A handle on a simulated disk.
#[derive(Clone, Debug)]
pub struct SimStorage {
    plain: SimVolume,
    /// The emulation of the current process, if the tests run under the rules of Windows.
    emulated: Option<Arc<parking_lot::Mutex<Emulated>>>,
}

/// The disk with POSIX behaviour.
#[derive(Clone, Debug)]
struct SimVolume {
    disk: Arc<Mutex<Disk>>,
    /// If set, this view fails after a crash or kill.
    generation: Option<u64>,
    /// The directory at which paths begin.
    root: u64,
}

#[derive(Clone, Debug)]
enum FileOp {
    Write { offset: u64, data: Vec<u8> },
    SetLen(u64),
}

#[derive(Clone, Debug, Default)]
struct FileNode {
    content: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<FileOp>,
    modified_ms: i64,
    /// How often the content has changed. The clock may stand still.
    changes: u64,
}

#[derive(Clone, Debug)]
enum DirOp {
    Link(String, u64),
    Unlink(String),
    Rename(String, String, u64),
}

#[derive(Clone, Debug, Default)]
struct DirNode {
    entries: BTreeMap<String, u64>,
    durable: BTreeMap<String, u64>,
    pending: Vec<DirOp>,
}

#[derive(Clone, Debug)]
enum Node {
    File(FileNode),
    Dir(DirNode),
}

impl Node {
    /// Makes all pending changes durable.
    fn sync(&mut self) {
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
    capacity: Option<u64>,
    descriptors: Option<u64>,
}

#[derive(Clone, Debug)]
struct Disk {
    nodes: BTreeMap<u64, Node>,
    next_node: u64,
    generation: u64,
    ops: u64,
    syncs: u64,
    bytes_read: u64,
    bytes_written: u64,
    stop_at: Option<u64>,
    stopped: bool,
    fail_at: BTreeMap<u64, io::ErrorKind>,
    bounds: Bounds,
    open: u64,
    /// The number of handles of each open node.
    handles: BTreeMap<u64, u64>,
    open_max: Option<u64>,
    clock_ms: i64,
    /// The nodes without write permission.
    unwritable: BTreeSet<u64>,
}

/// Truncates `content` or pads it with zeros. In an unoptimised build, `Vec::resize` writes one byte at a time.
fn resize(content: &mut Vec<u8>, len: usize) {
    content.truncate(len);
    content.append(&mut vec![0; len - content.len()]);
}

fn apply_write(content: &mut Vec<u8>, offset: u64, data: &[u8]) {
    let start = offset as usize;
    let end = start + data.len();
    if content.len() < end {
        resize(content, end);
    }
    content[start..end].copy_from_slice(data);
}

fn apply_dir_op(entries: &mut BTreeMap<String, u64>, op: &DirOp) {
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
enum StepOutcome {
    Proceed,
    /// The simulated machine stops during the operation.
    Stop,
}

impl Disk {
    fn node_of(&self, root: u64, path: &Path) -> io::Result<u64> {
        let mut at = root;
        for part in path.components() {
            if let Component::Normal(name) = part {
                let Some(Node::Dir(dir)) = self.nodes.get(&at) else { return Err(io::ErrorKind::NotADirectory.into()) };
                at = *dir.entries.get(&*name.to_string_lossy()).ok_or(io::ErrorKind::NotFound)?;
            }
        }
        Ok(at)
    }

    fn parent_of(&self, root: u64, path: &Path) -> io::Result<(u64, String)> {
        let parent = self.node_of(root, path.parent().unwrap_or(Path::new("")))?;
        let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?.to_string_lossy().into_owned();
        Ok((parent, name))
    }

    fn dir(&mut self, node: u64) -> io::Result<&mut DirNode> {
        match self.nodes.get_mut(&node) {
            Some(Node::Dir(dir)) => Ok(dir),
            Some(Node::File(_)) => Err(io::ErrorKind::NotADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn file(&mut self, node: u64) -> io::Result<&mut FileNode> {
        match self.nodes.get_mut(&node) {
            Some(Node::File(file)) => Ok(file),
            Some(Node::Dir(_)) => Err(io::ErrorKind::IsADirectory.into()),
            None => Err(io::ErrorKind::NotFound.into()),
        }
    }

    fn entry(&self, name: String, node: u64) -> DirEntry {
        match self.nodes.get(&node) {
            Some(Node::File(f)) => {
                DirEntry { name, is_dir: false, len: f.content.len() as u64, modified_ms: f.modified_ms, link: None }
            }
            _ => DirEntry { name, is_dir: true, len: 0, modified_ms: 0, link: None },
        }
    }

    fn change_dir(&mut self, node: u64, op: DirOp) -> io::Result<()> {
        self.check_writable(node)?;
        let dir = self.dir(node)?;
        apply_dir_op(&mut dir.entries, &op);
        dir.pending.push(op);
        Ok(())
    }

    fn check_writable(&self, node: u64) -> io::Result<()> {
        if self.unwritable.contains(&node) { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(()) }
    }

    fn sync(&mut self, node: u64) -> io::Result<()> {
        self.syncs += 1;
        self.nodes.get_mut(&node).map(Node::sync).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Accounts for opening a file or directory. Fails with EMFILE if a descriptor limit is reached.
    fn take_descriptor(&mut self) -> io::Result<()> {
        let none_left = || io::Error::from_raw_os_error(24);
        if self.open_max.is_some_and(|max| self.open >= max) {
            return Err(none_left());
        }
        if let Some(left) = &mut self.bounds.descriptors {
            *left = left.checked_sub(1).ok_or_else(none_left)?;
        }
        Ok(())
    }

    fn add(&mut self, node: Node) -> u64 {
        let id = self.next_node;
        self.next_node += 1;
        self.nodes.insert(id, node);
        id
    }

    fn check_running(&self) -> io::Result<()> {
        if self.stopped { Err(stopped()) } else { Ok(()) }
    }

    /// Counts an operation that changes something.
    fn step(&mut self) -> io::Result<StepOutcome> {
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
    fn step_atomic(&mut self) -> io::Result<()> {
        match self.step()? {
            StepOutcome::Proceed => Ok(()),
            StepOutcome::Stop => Err(stopped()),
        }
    }

    /// The disk space in use, excluding removed files.
    fn used(&self) -> u64 {
        let is_removed = |name: &str| windows::is_under_test() && is_tombstone(name);
        let children = |dir: &DirNode| dir.entries.iter().filter(|it| !is_removed(it.0)).map(|it| *it.1).collect();
        self.size_of(&self.reachable(ROOT, children))
    }

    fn size_of(&self, nodes: &BTreeSet<u64>) -> u64 {
        let len = |id: &u64| if let Some(Node::File(f)) = self.nodes.get(id) { f.content.len() as u64 } else { 0 };
        nodes.iter().map(len).sum()
    }

    fn reachable(&self, root: u64, children: impl Fn(&DirNode) -> Vec<u64>) -> BTreeSet<u64> {
        let (mut live, mut queue) = (BTreeSet::from([root]), vec![root]);
        while let Some(id) = queue.pop() {
            if let Some(Node::Dir(dir)) = self.nodes.get(&id) {
                queue.extend(children(dir).into_iter().filter(|child| live.insert(*child)));
            }
        }
        live
    }

    fn drop_unreachable(&mut self) {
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

    fn restart(&mut self) {
        self.generation += 1;
        self.stopped = false;
        self.stop_at = None;
        self.fail_at.clear();
    }
}

fn stopped() -> io::Error {
    io::Error::other("the simulated machine has stopped")
}

impl Default for SimStorage {
    fn default() -> Self {
        SimStorage::new()
    }
}

impl SimStorage {
    /// An empty disk.
    pub fn new() -> SimStorage {
        let disk = Disk {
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
        };
        SimStorage::of(disk)
    }

    fn of(disk: Disk) -> SimStorage {
        let plain = SimVolume { disk: Arc::new(Mutex::new(disk)), generation: None, root: ROOT };
        let mut storage = SimStorage { plain, emulated: None };
        storage.emulated = windows::is_under_test().then(|| Arc::new(storage.new_emulation().into()));
        storage
    }

    /// Returns the disk without any emulation, for use until the next crash or kill.
    pub(super) fn volume(&self) -> Arc<dyn Volume> {
        Arc::new(SimVolume { generation: Some(self.lock().generation), ..self.plain.clone() })
    }

    fn new_emulation(&self) -> Emulated {
        Emulated::new(Arc::new(Strict::new(self.volume())))
    }

    /// Starts a new process, which has no open files.
    fn restart(&self) {
        self.lock().restart();
        if let Some(emulated) = &self.emulated {
            *emulated.lock() = self.new_emulation();
        }
    }

    fn with_backend<T>(&self, action: impl FnOnce(&dyn Storage) -> T) -> T {
        match self.emulated.as_ref().map(|emulated| emulated.lock().clone()) {
            Some(emulated) => action(&emulated),
            None => action(&self.plain),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.plain.lock()
    }

    /// Returns the bytes in use as `df` counts them, including files that are deleted but still open.
    #[doc(hidden)]
    pub fn allocated(&self) -> u64 {
        let disk = self.lock();
        let mut nodes = disk.reachable(ROOT, |dir| dir.entries.values().copied().collect());
        nodes.extend(disk.handles.keys());
        disk.size_of(&nodes)
    }

    /// Returns an independent copy of this disk, with both its cached and its durable state.
    pub fn fork(&self) -> SimStorage {
        SimStorage::of(Disk { open: 0, handles: BTreeMap::new(), ..self.lock().clone() })
    }

    /// How many operations have changed something.
    pub fn ops(&self) -> u64 {
        self.lock().ops
    }

    /// The number of operations that synced a file or a directory.
    pub fn syncs(&self) -> u64 {
        self.lock().syncs
    }

    /// How many bytes have been read from files.
    pub fn bytes_read(&self) -> u64 {
        self.lock().bytes_read
    }

    /// How many bytes have been passed to writes.
    pub fn bytes_written(&self) -> u64 {
        self.lock().bytes_written
    }

    /// How many files are open now.
    pub fn open_files(&self) -> u64 {
        self.lock().open
    }

    /// Stops the simulated machine at operation number `op` (see [`Self::ops`]). A write is applied partly, and any
    /// other operation not at all. That operation and all later ones fail until [`Self::crash`] or [`Self::kill`].
    pub fn stop_at(&self, op: u64) {
        self.lock().stop_at = Some(op);
    }

    /// Whether the simulated machine has stopped.
    pub fn is_stopped(&self) -> bool {
        self.lock().stopped
    }

    /// The operation with this number fails and changes nothing.
    pub fn fail_at(&self, op: u64, kind: io::ErrorKind) {
        self.lock().fail_at.insert(op, kind);
    }

    /// Cancels all faults that were injected with [`Self::stop_at`], [`Self::fail_at`], [`Self::set_capacity`] or
    /// [`Self::set_descriptors`].
    pub fn calm(&self) {
        let mut disk = self.lock();
        disk.stop_at = None;
        disk.fail_at.clear();
        disk.bounds = Bounds::default();
    }

    /// Limits the total size of all files. A write beyond the limit stores what fits and then fails. `None` means no
    /// limit.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.lock().bounds.capacity = bytes;
    }

    /// Sets how many more files and directories can be opened before the process runs out of descriptors. `None` means
    /// no limit.
    pub fn set_descriptors(&self, left: Option<u64>) {
        self.lock().bounds.descriptors = left;
    }

    /// Replaces the limits, and returns the previous ones.
    pub fn replace_bounds(&self, bounds: Bounds) -> Bounds {
        std::mem::replace(&mut self.lock().bounds, bounds)
    }

    /// Whether usage exceeds the capacity, which happens if the limit was set after the data was written.
    pub fn is_overfull(&self) -> bool {
        let disk = self.lock();
        disk.bounds.capacity.is_some_and(|capacity| disk.used() > capacity)
    }

    /// Limits the number of simultaneously open files. `None` means no limit.
    pub fn set_open_max(&self, files: Option<u64>) {
        self.lock().open_max = files;
    }

    /// Bytes of all files.
    pub fn used(&self) -> u64 {
        self.lock().used()
    }

    /// Sets the modification time for subsequent writes.
    pub fn set_clock_ms(&self, wall_ms: i64) {
        self.lock().clock_ms = wall_ms;
    }

    /// Simulates a process crash, which loses no written data.
    pub fn kill(&self) {
        self.restart();
        self.lock().drop_unreachable();
    }

    /// Simulates a power failure. `rng` decides whether unsynced data is lost partly or completely.
    pub fn crash(&self, rng: &mut Rng) {
        self.restart();
        let mut disk = self.lock();
        for node in disk.nodes.values_mut() {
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
        disk.drop_unreachable();
    }

    /// Exchanges what two paths lead to, at once and durably. Either may be missing. Open files and directories are not
    /// affected. With an empty directory, this is an unmount; with another volume, a mount or a swap of disks.
    #[doc(hidden)]
    pub fn exchange(&self, first: &Path, second: &Path) -> io::Result<()> {
        let mut disk = self.lock();
        let places = [disk.parent_of(ROOT, first)?, disk.parent_of(ROOT, second)?];
        let nodes = [second, first].map(|path| disk.node_of(ROOT, path).ok());
        for ((parent, name), node) in places.into_iter().zip(nodes) {
            let dir = disk.dir(parent)?;
            let op = node.map_or(DirOp::Unlink(name.clone()), |node| DirOp::Link(name, node));
            apply_dir_op(&mut dir.entries, &op);
            dir.durable.clone_from(&dir.entries);
            dir.pending.clear();
        }
        Ok(())
    }

    /// Sets the write permission of `path` and everything below it, as `chmod -R` does. Open files stay writable.
    #[doc(hidden)]
    pub fn set_writable(&self, path: &Path, is_writable: bool) -> io::Result<()> {
        let mut disk = self.lock();
        let nodes = disk.reachable(disk.node_of(ROOT, path)?, |dir| dir.entries.values().copied().collect());
        disk.unwritable = if is_writable { &disk.unwritable - &nodes } else { &disk.unwritable | &nodes };
        Ok(())
    }

    /// Flips one bit of a file, including its durable copy.
    pub fn flip_bit(&self, path: &Path, byte: u64, bit: u8) -> io::Result<()> {
        let mut disk = self.lock();
        let node = disk.node_of(ROOT, path)?;
        let file = disk.file(node)?;
        let mask = 1u8 << (bit & 7);
        let at = byte as usize;
        *file.content.get_mut(at).ok_or(io::ErrorKind::UnexpectedEof)? ^= mask;
        if let Some(b) = file.durable.get_mut(at) {
            *b ^= mask;
        }
        Ok(())
    }
}

impl Storage for SimStorage {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.with_backend(|disk| disk.open(path, mode))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.with_backend(|disk| disk.read_dir(path))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.create_dir_all(path))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.remove_dir_all(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.rename(from, to))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.sync_dir(path))
    }

    fn exists(&self, path: &Path) -> bool {
        self.with_backend(|disk| disk.exists(path))
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.with_backend(|disk| disk.sync_all(path))
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.open(path, OpenMode::CreateNew).map(drop)
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        self.with_backend(|disk| disk.open_dir(path))
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.with_backend(|disk| disk.identity(path))
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.with_backend(|disk| disk.seems_writable(path))
    }
}

impl SimVolume {
    fn lock(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open_node(&self, disk: &mut Disk, node: u64, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let writable = mode != OpenMode::Read;
        if writable {
            disk.file(node)?;
            disk.check_writable(node)?;
        }
        disk.open += 1;
        *disk.handles.entry(node).or_default() += 1;
        Ok(Arc::new(SimFile { disk: self.clone(), node, generation: disk.generation, writable }))
    }

    fn run<T>(&self, action: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        let mut disk = self.lock();
        disk.check_running()?;
        if self.generation.is_some_and(|generation| generation != disk.generation) {
            return Err(stopped());
        }
        action(&mut disk)
    }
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

#[derive(Debug)]
struct SimFile {
    disk: SimVolume,
    node: u64,
    generation: u64,
    writable: bool,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut disk = self.disk.lock();
        disk.open = disk.open.saturating_sub(1);
        if let Some(count @ 2..) = disk.handles.remove(&self.node) {
            disk.handles.insert(self.node, count - 1);
        }
    }
}

impl SimFile {
    fn run<T>(&self, action: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        self.disk.run(|disk| {
            if disk.generation != self.generation {
                return Err(io::Error::other("a handle from before the crash"));
            }
            action(disk)
        })
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.run(|disk| {
            let content = &disk.file(self.node)?.content;
            let rest = usize::try_from(offset).ok().and_then(|o| content.get(o..)).unwrap_or(&[]);
            let n = rest.len().min(buf.len());
            buf[..n].copy_from_slice(&rest[..n]);
            disk.bytes_read += n as u64;
            Ok(n)
        })
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        if !self.writable {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.run(|disk| {
            let mut data = Vec::new();
            parts.iter().for_each(|part| data.extend_from_slice(part));
            disk.bytes_written += data.len() as u64;
            let mut outcome = Ok(());
            if let StepOutcome::Stop = disk.step()? {
                // Write a pseudo-random prefix, whose length is determined by the operation's number.
                let part = disk.ops.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                data.truncate((part % (data.len() as u64 + 1)) as usize);
                outcome = Err(stopped());
            }
            let now = disk.clock_ms;
            let capacity = disk.bounds.capacity;
            let used = if capacity.is_some() { disk.used() } else { 0 };
            let file = disk.file(self.node)?;
            if let Some(capacity) = capacity {
                let fits = file.content.len() as u64 + capacity.saturating_sub(used);
                let room = fits.saturating_sub(offset);
                if (data.len() as u64) > room {
                    data.truncate(room as usize);
                    outcome = outcome.and(Err(io::ErrorKind::StorageFull.into()));
                }
            }
            if !data.is_empty() {
                apply_write(&mut file.content, offset, &data);
                file.pending.push(FileOp::Write { offset, data });
                file.modified_ms = now;
                file.changes += 1;
            }
            outcome
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.run(|disk| Ok(disk.file(self.node)?.content.len() as u64))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.run(|disk| {
            disk.step_atomic()?;
            let now = disk.clock_ms;
            let file = disk.file(self.node)?;
            resize(&mut file.content, len as usize);
            file.pending.push(FileOp::SetLen(len));
            file.modified_ms = now;
            file.changes += 1;
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.run(|disk| {
            disk.step_atomic().map_err(sync_error)?;
            disk.sync(self.node)
        })
    }
}

impl Storage for SimVolume {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = match (disk.node_of(self.root, path), mode) {
                (Ok(_), OpenMode::CreateNew) => return Err(io::ErrorKind::AlreadyExists.into()),
                (Ok(node), _) => node,
                (Err(e), OpenMode::Create | OpenMode::CreateNew) if e.kind() == io::ErrorKind::NotFound => {
                    let (parent, name) = disk.parent_of(self.root, path)?;
                    disk.step_atomic()?;
                    let modified_ms = disk.clock_ms;
                    let node = disk.add(Node::File(FileNode { modified_ms, ..FileNode::default() }));
                    disk.change_dir(parent, DirOp::Link(name, node))?;
                    node
                }
                (Err(e), _) => return Err(e),
            };
            self.open_node(disk, node, mode)
        })
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            let entries = disk.dir(node)?.entries.clone();
            Ok(entries.into_iter().map(|(name, node)| disk.entry(name, node)).collect())
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            let mut at = self.root;
            for part in path.components() {
                let Component::Normal(name) = part else { continue };
                let name = name.to_string_lossy().into_owned();
                at = match disk.dir(at)?.entries.get(&name) {
                    Some(node) => *node,
                    None => {
                        disk.step_atomic()?;
                        let node = disk.add(Node::Dir(DirNode::default()));
                        disk.change_dir(at, DirOp::Link(name, node))?;
                        node
                    }
                };
            }
            disk.dir(at).map(|_| ())
        })
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            let node = disk.node_of(self.root, path)?;
            disk.file(node)?;
            let (parent, name) = disk.parent_of(self.root, path)?;
            disk.step_atomic()?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            disk.dir(node)?;
            let (parent, name) = disk.parent_of(self.root, path)?;
            disk.step_atomic()?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.run(|disk| {
            let node = disk.node_of(self.root, from)?;
            let ((parent, old), (new_parent, new)) = (disk.parent_of(self.root, from)?, disk.parent_of(self.root, to)?);
            disk.dir(new_parent)?;
            disk.step_atomic()?;
            if parent == new_parent {
                return disk.change_dir(parent, DirOp::Rename(old, new, node));
            }
            disk.change_dir(new_parent, DirOp::Link(new, node))?;
            disk.change_dir(parent, DirOp::Unlink(old))
        })
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            disk.dir(node)?;
            disk.step_atomic().map_err(sync_error)?;
            disk.sync(node)
        })
    }

    fn sync_all(&self, _: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            disk.step_atomic()?;
            disk.nodes.values_mut().for_each(Node::sync);
            Ok(())
        })
    }

    fn exists(&self, path: &Path) -> bool {
        self.run(|disk| disk.node_of(self.root, path)).is_ok()
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.open(path, OpenMode::CreateNew).map(drop)
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        self.run(|disk| {
            let root = disk.node_of(self.root, path)?;
            disk.dir(root)?;
            Ok(Arc::new(SimVolume { disk: self.disk.clone(), generation: Some(disk.generation), root }) as _)
        })
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.run(|disk| {
            let inode = disk.node_of(self.root, path)?;
            let changes = disk.file(inode).map_or(0, |file| file.changes);
            Ok(Identity { id: FileId { device: 0, inode }, changed_ns: changes.into() })
        })
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.run(|disk| disk.check_writable(disk.node_of(self.root, path)?)).is_ok()
    }
}

impl Volume for SimVolume {
    fn describe(&self, path: &Path) -> io::Result<DirEntry> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        self.run(|disk| Ok(disk.entry(name, disk.node_of(self.root, path)?)))
    }

    fn is_same(&self, first: &Path, second: &Path) -> bool {
        first == second
    }

    fn reopen(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.run(|disk| {
            let node = disk.node_of(self.root, path)?;
            self.open_node(disk, node, mode)
        })
    }

    fn link(&self, path: &Path, tombstone: &Path) -> io::Result<()> {
        self.run(|disk| {
            let (node, (parent, name)) = (disk.node_of(self.root, path)?, disk.parent_of(self.root, tombstone)?);
            disk.change_dir(parent, DirOp::Link(name, node))
        })
    }

    fn discard(&self, tombstone: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.node_of(self.root, tombstone)?;
            let (parent, name) = disk.parent_of(self.root, tombstone)?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn pause(&self, _: Duration) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(disk: &SimStorage, path: &str) -> Arc<dyn File> {
        disk.open(Path::new(path), OpenMode::Create).unwrap()
    }

    #[test]
    fn a_power_failure_loses_only_unsynced_data() {
        let (mut lost, mut torn, mut kept, mut vanished) = (0, 0, 0, 0);
        for seed in 0..300 {
            let disk = SimStorage::new();
            disk.create_dir_all(Path::new("/d")).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            let f = file(&disk, "/d/f");
            f.write_all_at(b"synced", 0).unwrap();
            f.sync().unwrap();
            let g = file(&disk, "/d/g");
            disk.sync_dir(Path::new("/d")).unwrap();
            f.write_all_at(b"more", 6).unwrap();
            g.write_all_at(&[7; 2000], 0).unwrap();
            file(&disk, "/d/h").sync().unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            assert!(f.len().is_err(), "old handles are dead");
            let got = disk.read(Path::new("/d/f")).unwrap();
            assert!(got.starts_with(b"synced"));
            match got.len() {
                6 => lost += 1,
                10 => kept += 1,
                _ => torn += 1,
            }
            assert!(disk.read(Path::new("/d/g")).unwrap().iter().all(|b| [0, 7].contains(b)));
            vanished += u32::from(!disk.exists(Path::new("/d/h")));
        }
        assert!(lost > 20 && torn > 20 && kept > 20 && vanished > 20, "{lost} {torn} {kept} {vanished}");
    }

    #[test]
    fn a_killed_process_loses_nothing_but_the_write_in_flight() {
        let disk = SimStorage::new();
        let f = file(&disk, "/f");
        f.write_all_at(b"one", 0).unwrap();
        disk.stop_at(disk.ops());
        assert!(f.write_all_at(&[9; 100], 3).is_err());
        assert!(disk.is_stopped() && f.len().is_err() && disk.read(Path::new("/f")).is_err());
        disk.kill();
        let got = disk.read(Path::new("/f")).unwrap();
        assert!(got.starts_with(b"one") && got.len() <= 103);
    }

    #[test]
    fn renames_replace_atomically_and_survive_once_the_directory_is_synced() {
        for seed in 0..50 {
            let disk = SimStorage::new();
            disk.write_atomically(Path::new("/c"), b"old").unwrap();
            disk.write_atomically(Path::new("/c"), b"new").unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            assert_eq!(disk.read(Path::new("/c")).unwrap(), b"new");
        }
        // Wherever the write is interrupted, the file has either the old or the new content.
        for stop in 0..20 {
            let disk = SimStorage::new();
            disk.write_atomically(Path::new("/c"), b"old").unwrap();
            disk.stop_at(disk.ops() + stop);
            let _ = disk.write_atomically(Path::new("/c"), b"new");
            disk.crash(&mut Rng::from_seed(stop));
            let got = disk.read(Path::new("/c")).unwrap();
            assert!(got == b"old" || got == b"new", "{got:?}");
        }
    }

    #[test]
    fn a_full_disk_writes_partially_and_returns_an_error() {
        let disk = SimStorage::new();
        let f = file(&disk, "/f");
        disk.set_capacity(Some(10));
        f.write_all_at(&[1; 8], 0).unwrap();
        assert_eq!(f.write_all_at(&[2; 8], 8).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert_eq!(f.len().unwrap(), 10);
        f.write_all_at(&[3; 8], 0).unwrap();
        disk.set_capacity(None);
        f.write_all_at(&[2; 8], 8).unwrap();
        disk.fail_at(disk.ops(), io::ErrorKind::Other);
        assert!(f.sync().is_err());
        f.sync().unwrap();
        disk.flip_bit(Path::new("/f"), 0, 0).unwrap();
        assert_eq!(disk.read(Path::new("/f")).unwrap()[0], 2);
    }

    #[test]
    fn a_kill_before_a_power_failure_does_not_change_what_survives() {
        let disk = SimStorage::new();
        disk.write_atomically(Path::new("/c"), b"old").unwrap();
        file(&disk, "/t").write_all_at(b"new", 0).unwrap();
        disk.rename(Path::new("/t"), Path::new("/c")).unwrap();
        disk.kill();
        disk.crash(&mut Rng::from_seed(1));
        assert!(
            disk.read_dir(Path::new("/")).unwrap().iter().all(|e| disk.read(&Path::new("/").join(&e.name)).is_ok())
        );
        assert!(disk.exists(Path::new("/c")));
    }

    #[test]
    fn a_fork_is_independent_of_the_original() {
        let disk = SimStorage::new();
        let f = file(&disk, "/f");
        f.write_all_at(b"one", 0).unwrap();
        let fork = disk.fork();
        f.write_all_at(b"two", 0).unwrap();
        fork.crash(&mut Rng::from_seed(2));
        assert_ne!(fork.read(Path::new("/f")).unwrap_or_default(), b"two");
        assert_eq!(disk.read(Path::new("/f")).unwrap(), b"two");
    }

    #[test]
    fn directories_move_with_their_contents() {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new("/d/topic-0")).unwrap();
        let f = file(&disk, "/d/topic-0/f");
        disk.rename(Path::new("/d/topic-0"), Path::new("/d/topic-0.x-delete")).unwrap();
        f.write_all_at(b"x", 0).unwrap();
        assert_eq!(disk.read(Path::new("/d/topic-0.x-delete/f")).unwrap(), b"x");
        disk.remove_dir_all(Path::new("/d/topic-0.x-delete")).unwrap();
        assert!(disk.read_dir(Path::new("/d")).unwrap().is_empty());
        assert_eq!(f.len().unwrap(), 1, "an open file outlives its name");
    }
}
