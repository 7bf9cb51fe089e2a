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
//!   permission ([`SimStorage::set_writable`]) or refuse to be renamed ([`SimStorage::commit_layer`]).
//! - With `OTTLA_TEST_WINDOWS_FILES=1`, the disk has the rules of Windows and their emulation (`windows`).
//!
//! `state` has the files and what a power failure does to them, and `volume` the file system calls.
//!
//! Shared by its clones. Handles that were opened before a crash or kill fail afterwards.

mod state;
mod volume;

pub use state::Bounds;

use super::windows::{self, Emulated, Strict, Volume};
use super::{DirEntry, File, Identity, OpenMode, Storage};
use ottla_base::rng::Rng;
use state::{DirOp, Disk, Node, ROOT, apply_dir_op};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use volume::SimVolume;

/// A handle on a simulated disk.
#[derive(Clone, Debug)]
pub struct SimStorage {
    plain: SimVolume,
    /// The emulation of the current process, if the tests run under the rules of Windows.
    emulated: Option<Arc<parking_lot::Mutex<Emulated>>>,
}

impl Default for SimStorage {
    fn default() -> Self {
        SimStorage::new()
    }
}

impl SimStorage {
    /// An empty disk.
    pub fn new() -> SimStorage {
        SimStorage::of(Disk::new())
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
    pub fn allocated(&self) -> u64 {
        let disk = self.lock();
        let mut nodes = disk.reachable(ROOT, |dir| dir.entries.values().copied().collect());
        nodes.extend(disk.handles.keys());
        disk.size_of(&nodes)
    }

    /// Returns an independent copy of this disk, with both its cached and its durable state.
    pub fn fork(&self) -> SimStorage {
        SimStorage::of(self.lock().fork())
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
        self.lock().lose_power(rng);
    }

    /// Exchanges what two paths lead to, at once and durably. Either may be missing. Open files and directories are not
    /// affected. With an empty directory, this is an unmount; with another volume, a mount or a swap of disks.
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
    pub fn set_writable(&self, path: &Path, is_writable: bool) -> io::Result<()> {
        let mut disk = self.lock();
        let nodes = disk.reachable(disk.node_of(ROOT, path)?, |dir| dir.entries.values().copied().collect());
        disk.unwritable = if is_writable { &disk.unwritable - &nodes } else { &disk.unwritable | &nodes };
        Ok(())
    }

    /// Makes all that exists a lower layer of an overlayfs, as `docker commit` does. Its directories cannot be renamed.
    pub fn commit_layer(&self) {
        let mut disk = self.lock();
        disk.nodes.values_mut().for_each(Node::sync);
        disk.lower_layer = disk.nodes.keys().copied().collect();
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
