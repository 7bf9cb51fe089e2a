//! One verified directory, and the evidence that it is lost.
//!
//! | evidence | cause |
//! |---|---|
//! | the path leads to another directory, or to none | unmounted, mounted over, renamed, swapped |
//! | `meta.properties` is missing | emptied |
//! | `meta.properties` has another `directory.id` | overwritten with another directory's files |
//! | `meta.properties` and the partition directories are other files | overwritten with a copy of itself |
//!
//! Some file systems keep an inode number only while the file is open, so the directory and `meta.properties` are held
//! open. The partition directories are not, and are compared only after `meta.properties` has been replaced. A storage
//! that cannot hold a directory open has only the content of `meta.properties` as evidence. A check that is
//! inconclusive, for example for lack of file descriptors, loses no directory.

use crate::log_dirs::meta_properties::{META_PROPERTIES, MetaProperties};
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::sync::Mutex;
use ottla_disk::{Failure, File, FileId, Identity, OpenMode, Storage};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

const REPLACED: &str = "its path no longer leads to the directory that the node opened at startup, so the volume was \
                        unmounted, mounted over, renamed or replaced";
const EMPTIED: &str = "its meta.properties is missing, so the directory was emptied or its volume is gone";
const RESTORED: &str = "its files were replaced by a copy while the node was running";

#[derive(Debug)]
pub(super) struct VerifiedDir {
    path: PathBuf,
    id: Uuid,
    /// The storage that takes `path`.
    by_path: Arc<dyn Storage>,
    held: Option<Held>,
    lost: OnceLock<String>,
    /// Held while the directory has the files of `relink`, which serve one rename at a time.
    pub relinking: Mutex<()>,
}

/// A directory that is held open.
#[derive(Debug)]
struct Held {
    storage: Arc<dyn Storage>,
    /// The directory's id when it was opened, which saves a call as long as the path has the same.
    first_id: FileId,
    meta: Mutex<KnownMeta>,
    /// The partition directories in which the node has opened a file for writing.
    partitions: Mutex<BTreeMap<PathBuf, FileId>>,
}

/// The `meta.properties` that was last accepted.
#[derive(Clone, Debug)]
struct KnownMeta {
    identity: Identity,
    /// While the file is open, its inode number is neither changed nor reused.
    _file: Arc<dyn File>,
}

/// Why a check did not confirm a directory.
enum Doubt {
    Lost(String),
    Inconclusive,
}

impl VerifiedDir {
    pub(super) fn open(storage: &Arc<dyn Storage>, path: &Path, id: Uuid) -> io::Result<VerifiedDir> {
        let held = match storage.open_dir(path) {
            Ok(storage) => {
                let (first_id, meta) = (storage.identity(Path::new("."))?.id, KnownMeta::open(&*storage)?);
                Some(Held { storage, first_id, meta: Mutex::new(meta), partitions: Mutex::default() })
            }
            Err(error) if error.kind() == ErrorKind::Unsupported => None,
            Err(error) => return Err(error),
        };
        let dir = VerifiedDir {
            path: path.to_owned(),
            id,
            by_path: Arc::clone(storage),
            held,
            lost: OnceLock::new(),
            relinking: Mutex::default(),
        };
        match dir.check_id() {
            Err(Doubt::Lost(reason)) => Err(io::Error::other(reason)),
            Ok(()) | Err(Doubt::Inconclusive) => Ok(dir),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The storage that takes the paths of [`VerifiedDir::locate`].
    pub(super) fn storage(&self) -> &dyn Storage {
        self.held.as_ref().map_or(&*self.by_path, |held| &*held.storage)
    }

    pub(super) fn locate(&self, inside: &Path) -> PathBuf {
        let root = if self.held.is_some() { Path::new(".") } else { &self.path };
        if inside.as_os_str().is_empty() { root.to_owned() } else { root.join(inside) }
    }

    /// Returns the name of a path from [`VerifiedDir::locate`], if it lies directly in this directory.
    pub(crate) fn entry_name<'a>(&self, located: &'a Path) -> Option<&'a str> {
        located.file_name()?.to_str().filter(|name| self.locate(Path::new(name)) == located)
    }

    /// Rejects all further changes.
    pub(super) fn lose(&self, reason: String) {
        let _ = self.lost.set(reason);
    }

    /// Fails if the directory is lost. The error has no kind, so it counts as a failure of the device.
    pub(super) fn verify(&self) -> io::Result<()> {
        if self.lost.get().is_none()
            && let Err(Doubt::Lost(reason)) = self.check()
        {
            self.lose(reason);
        }
        self.lost.get().map_or(Ok(()), |reason| Err(io::Error::other(reason.clone())))
    }

    fn check(&self) -> Result<(), Doubt> {
        let Some(held) = &self.held else { return self.check_id() };
        let at_path = self.by_path.identity(&self.path).map_err(doubt(REPLACED))?;
        if at_path.id != held.first_id
            && at_path.id != held.storage.identity(Path::new(".")).map_err(doubt(REPLACED))?.id
        {
            return Err(Doubt::Lost(REPLACED.to_owned()));
        }
        let known = held.meta.lock().identity;
        if held.storage.identity(Path::new(META_PROPERTIES)).map_err(doubt(EMPTIED))? == known {
            return Ok(());
        }
        // A configuration tool may have rewritten the file, or changed its owner.
        let meta = KnownMeta::open(&*held.storage).map_err(doubt(EMPTIED))?;
        self.check_id()?;
        if meta.identity.id != known.id && held.has_other_partitions() {
            return Err(Doubt::Lost(RESTORED.to_owned()));
        }
        *held.meta.lock() = meta;
        Ok(())
    }

    fn check_id(&self) -> Result<(), Doubt> {
        let content = self.storage().read(&self.locate(Path::new(META_PROPERTIES))).map_err(doubt(EMPTIED))?;
        // The file may be corrupt or half written. Neither makes this another directory.
        let meta = MetaProperties::parse(&String::from_utf8_lossy(&content)).map_err(|_| Doubt::Inconclusive)?;
        match meta.directory_id.ok_or(Doubt::Inconclusive)? {
            id if id == self.id => Ok(()),
            id => Err(Doubt::Lost(format!(
                "its meta.properties now has directory.id={}, so the directory was replaced by another one",
                uuid_to_text(id)
            ))),
        }
    }

    /// Notes the directory of a file that was opened for writing, if that is a partition's.
    pub(crate) fn remember_parent(&self, file: &Path) {
        let Some((held, parent)) = self.held.as_ref().zip(file.parent()) else { return };
        if parent.parent() == Some(Path::new("."))
            && !held.partitions.lock().contains_key(parent)
            && let Ok(identity) = held.storage.identity(parent)
        {
            held.partitions.lock().insert(parent.to_owned(), identity.id);
        }
    }

    /// Notes that the node itself is about to change what `path` leads to.
    pub(super) fn forget(&self, path: &Path) {
        if let Some(held) = &self.held {
            held.partitions.lock().remove(path);
        }
    }
}

impl Held {
    /// Whether one of the partition directories has been replaced, or all are gone. The node's open files would then no
    /// longer be those in the directory.
    fn has_other_partitions(&self) -> bool {
        // The lock keeps the node from replacing a partition meanwhile.
        let partitions = self.partitions.lock();
        let are_same = partitions.iter().filter_map(|(path, id)| Some(self.storage.identity(path).ok()?.id == *id));
        !partitions.is_empty() && are_same.min() != Some(true)
    }
}

impl KnownMeta {
    fn open(dir: &dyn Storage) -> io::Result<KnownMeta> {
        let path = Path::new(META_PROPERTIES);
        Ok(KnownMeta { _file: dir.open(path, OpenMode::Read)?, identity: dir.identity(path)? })
    }
}

/// Judges the error of a check. `if_missing` is the reason if the file does not exist.
fn doubt(if_missing: &'static str) -> impl Fn(io::Error) -> Doubt {
    move |error| match error.kind() {
        ErrorKind::NotFound | ErrorKind::NotADirectory => Doubt::Lost(if_missing.to_owned()),
        _ if Failure::of(&error) == Failure::Device => Doubt::Lost(error.to_string()),
        _ => Doubt::Inconclusive,
    }
}
