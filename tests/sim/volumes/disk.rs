//! The volumes of the simulated machine, and the ways to lose one.

use super::Bug;
use ottla_disk::{DirEntry, File, Identity, OpenMode, SimStorage, Storage};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Where a lost volume is until it returns. Before that, what takes its place is here.
pub(super) const ELSEWHERE: &str = "/elsewhere";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// An empty directory takes the volume's place, as after an unmount or under a new mount.
    Unmounted,
    Renamed,
    /// Another node's volume takes its place.
    Swapped,
    /// The files are moved out of the directory.
    Emptied,
    /// The files are exchanged with those of another node.
    Overwritten,
    Unwritable,
}

impl Fault {
    pub(super) const ALL: [(Fault, &str); 6] = [
        (Fault::Unmounted, "unmounted"),
        (Fault::Renamed, "renamed"),
        (Fault::Swapped, "swapped"),
        (Fault::Emptied, "emptied"),
        (Fault::Overwritten, "overwritten"),
        (Fault::Unwritable, "unwritable"),
    ];

    /// Whether the directory itself stays at its path.
    pub(super) fn keeps_directory(self) -> bool {
        matches!(self, Fault::Emptied | Fault::Overwritten | Fault::Unwritable)
    }
}

/// A fault of one log directory.
#[derive(Clone, Debug)]
pub(super) struct Loss {
    pub fault: Fault,
    pub dir: &'static Path,
    /// The number of calls to the disk that still come before it. `None` once it has happened.
    pub calls_left: Option<u64>,
    /// The entries that were exchanged one by one.
    moved: Vec<String>,
}

impl Loss {
    pub(super) fn new(fault: Fault, dir: &'static Path, calls_left: u64) -> Loss {
        Loss { fault, dir, calls_left: Some(calls_left), moved: Vec::new() }
    }

    fn begin(&mut self, sim: &SimStorage) -> io::Result<()> {
        self.calls_left = None;
        if matches!(self.fault, Fault::Emptied | Fault::Overwritten) {
            let entries = sim.read_dir(self.dir)?.into_iter().chain(sim.read_dir(Path::new(ELSEWHERE))?);
            self.moved = entries.map(|entry| entry.name).collect();
            self.moved.sort();
            self.moved.dedup();
        }
        self.toggle(sim, false)
    }

    /// Brings the volume back.
    pub(super) fn end(&self, sim: &SimStorage) -> io::Result<()> {
        if self.calls_left.is_some() { Ok(()) } else { self.toggle(sim, true) }
    }

    fn toggle(&self, sim: &SimStorage, is_healthy: bool) -> io::Result<()> {
        let elsewhere = Path::new(ELSEWHERE);
        match self.fault {
            Fault::Unmounted | Fault::Renamed | Fault::Swapped => sim.exchange(self.dir, elsewhere),
            Fault::Emptied | Fault::Overwritten => {
                self.moved.iter().try_for_each(|name| sim.exchange(&self.dir.join(name), &elsewhere.join(name)))
            }
            Fault::Unwritable => sim.set_writable(self.dir, is_healthy),
        }
    }
}

/// The disk as the node sees it. A loss can happen before any call, so also between a check and what follows it.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    pub sim: SimStorage,
    /// `sim`, or a directory in it.
    view: Arc<dyn Storage>,
    loss: Arc<Mutex<Option<Loss>>>,
    bug: Option<Bug>,
}

impl Disk {
    pub(super) fn new(bug: Option<Bug>) -> Disk {
        let sim = SimStorage::new();
        Disk { view: Arc::new(sim.clone()), sim, loss: Arc::default(), bug }
    }

    pub(super) fn loss(&self) -> MutexGuard<'_, Option<Loss>> {
        self.loss.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a call, and returns the storage for it.
    pub(super) fn next(&self) -> &dyn Storage {
        if let Some(loss) = &mut *self.loss() {
            match &mut loss.calls_left {
                Some(0) => loss.begin(&self.sim).expect("the volume is there to be lost"),
                Some(left) => *left -= 1,
                None => {}
            }
        }
        &*self.view
    }

    /// Returns everything at and below `root`, by its path from there. A directory has no content.
    pub(super) fn tree(&self, root: &Path) -> io::Result<BTreeMap<PathBuf, Option<Vec<u8>>>> {
        let mut tree = BTreeMap::new();
        let mut dirs = Vec::from_iter(self.sim.exists(root).then(PathBuf::new));
        while let Some(dir) = dirs.pop() {
            for entry in self.sim.read_dir(&root.join(&dir))? {
                let path = dir.join(entry.name);
                if entry.is_dir {
                    dirs.push(path);
                } else {
                    tree.insert(path.clone(), Some(self.sim.read(&root.join(path))?));
                }
            }
            tree.insert(dir, None);
        }
        Ok(tree)
    }
}

impl Storage for Disk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.next().open(path, mode)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.next().read_dir(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.next().create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.next().remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.next().remove_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.next().rename(from, to)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.next().sync_dir(path)
    }

    fn exists(&self, path: &Path) -> bool {
        self.next().exists(path)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.next().sync_all(path)
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        if self.bug == Some(Bug::DirectoryNotHeld) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(Arc::new(Disk { view: self.next().open_dir(path)?, ..self.clone() }))
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.next().identity(path)
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.next().seems_writable(path)
    }
}
