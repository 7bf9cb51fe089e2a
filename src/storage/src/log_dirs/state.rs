//! Which log directories are in service. A full disk is not a broken one: it rejects appends, serves reads and deletes,
//! and returns to service when space is freed. An error of one log's files concerns only that log, unless a probe shows
//! that the directory cannot be written either. Any other error takes a directory offline until the next startup.

use super::meta_properties::RESERVED_IDS;
use super::names::parse_dir_name;
use crate::log::{Impact, StorageError};
use ottla_base::ids::Uuid;
use ottla_disk::{Failure, OpenMode, Storage};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The free space that a full directory needs before it takes appends again: one large request.
const PROBE_BYTES: usize = 1 << 20;
/// The file that is written and removed to probe for free space. Kafka ignores files that it does not know.
const PROBE_FILE: &str = ".ottla-room";
/// The empty file that is created and removed to probe for write permission.
const WRITE_PROBE_FILE: &str = ".ottla-writable";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DirState {
    Online,
    /// Only reads and deletions are served until space is freed.
    Full,
    /// Out of service, for this reason.
    Offline(String),
}

/// The consequence of a disk error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing changes.
    AsBefore,
    /// The error concerns one log only, whose replica must go offline.
    ReplicaFailed,
    /// The directory rejects appends from now on, until space is freed.
    BecameFull,
    /// The directory has just gone offline: its replicas must leave service.
    WentOffline,
}

/// One directory of `log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDir {
    pub path: PathBuf,
    /// The id in the directory's `meta.properties`, or `None` if that could not be read.
    pub id: Option<Uuid>,
    pub state: DirState,
}

/// All log directories, in the order of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogDirs {
    dirs: Vec<LogDir>,
    /// Whether the metadata log waits for disk space, in whichever directory it is.
    metadata_waits: bool,
    /// The directories that do not respond, by index.
    hung: Vec<usize>,
    /// Whether a disk that does not respond keeps the node from learning of new metadata.
    is_metadata_blocked: bool,
    /// Whether a metadata directory that is not one of `dirs` has failed.
    has_metadata_dir_failed: bool,
}

impl LogDirs {
    /// Creates the list from paths and their ids. All directories start online.
    pub fn new(dirs: impl IntoIterator<Item = (PathBuf, Option<Uuid>)>) -> LogDirs {
        let dirs = dirs.into_iter().map(|(path, id)| LogDir { path, id, state: DirState::Online }).collect();
        LogDirs { dirs, ..LogDirs::default() }
    }

    pub fn iter(&self) -> impl Iterator<Item = &LogDir> {
        self.dirs.iter()
    }

    pub fn at(&self, index: usize) -> Option<&LogDir> {
        self.dirs.get(index)
    }

    pub fn get(&self, path: &Path) -> Option<&LogDir> {
        self.dirs.iter().find(|d| d.path == path)
    }

    pub(crate) fn by_id(&self, id: Uuid) -> Option<&LogDir> {
        self.dirs.iter().find(|d| d.id == Some(id))
    }

    /// Returns the sorted ids of the directories that are not offline, for the broker's registration.
    pub(crate) fn online_ids(&self) -> Vec<Uuid> {
        let mut ids: Vec<Uuid> = self.dirs.iter().filter(|d| !d.is_offline()).filter_map(|d| d.id).collect();
        ids.sort();
        ids
    }

    /// Whether all directories are offline, in which case the node stops.
    pub(crate) fn all_offline(&self) -> bool {
        self.dirs.iter().all(LogDir::is_offline)
    }

    pub fn offline_ids(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|d| d.is_offline()).filter_map(|d| d.id).collect()
    }

    /// Returns the ids of directories that reject appends until space is freed.
    pub fn full_ids(&self) -> Vec<Uuid> {
        self.dirs.iter().filter(|d| d.is_full()).filter_map(|d| d.id).collect()
    }

    /// Sets whether the metadata log waits for space. Returns true if that changed.
    pub fn set_metadata_waits(&mut self, waits: bool) -> bool {
        std::mem::replace(&mut self.metadata_waits, waits) != waits
    }

    /// Applies the watchdog's verdict (`ottla_replication::progress::Verdict`). Returns true if it changed.
    pub fn set_hung(&mut self, hung: &[usize], is_metadata_blocked: bool) -> bool {
        let is_news = self.hung != hung || self.is_metadata_blocked != is_metadata_blocked;
        self.hung = hung.to_vec();
        self.is_metadata_blocked = is_metadata_blocked;
        is_news
    }

    /// Returns the ids of directories whose replicas must not count as in sync: the full and the hung ones, and all
    /// while metadata updates are blocked. A broker that receives no metadata could be elected leader without learning
    /// of it.
    pub fn stalled_ids(&self) -> Vec<Uuid> {
        if self.metadata_waits || self.is_metadata_blocked {
            return self.online_ids();
        }
        let hung = self.hung.iter().filter_map(|at| self.dirs.get(*at)).filter(|dir| !dir.is_full());
        self.full_ids().into_iter().chain(hung.filter_map(|dir| dir.id)).collect()
    }

    /// Handles a disk error under `path`.
    pub fn on_error(&mut self, path: &Path, error: &StorageError) -> Outcome {
        // One log directory may be inside another.
        let dir = self.dirs.iter_mut().filter(|d| path.starts_with(&d.path)).max_by_key(|d| d.path.as_os_str().len());
        let (state, outcome) = match error.impact() {
            Impact::None => return Outcome::AsBefore,
            Impact::Log if !dir.as_ref().is_some_and(|dir| dir.has_own_file_in(error)) => {
                return Outcome::ReplicaFailed;
            }
            Impact::Full => (DirState::Full, Outcome::BecameFull),
            Impact::Log | Impact::Directory => (DirState::Offline(error.to_string()), Outcome::WentOffline),
        };
        match dir {
            // An offline directory stays offline until a restart.
            Some(dir) if !dir.is_offline() && dir.state != state => {
                dir.state = state;
                outcome
            }
            _ => Outcome::AsBefore,
        }
    }

    /// Records the failure of a metadata directory that is not a log directory. Returns true the first time.
    pub fn on_metadata_dir_failure(&mut self) -> bool {
        !std::mem::replace(&mut self.has_metadata_dir_failed, true)
    }

    /// Records that space is available again ([`has_space`]). Returns whether the directory was full.
    pub fn on_space_available(&mut self, path: &Path) -> bool {
        match self.dirs.iter_mut().find(|d| d.path == path) {
            Some(dir) if dir.state == DirState::Full => {
                dir.state = DirState::Online;
                true
            }
            _ => false,
        }
    }

    /// Chooses the directory for a new partition: the least loaded one that is in service (`LogManager.nextLogDirs`),
    /// or else one that is at least not offline.
    pub fn choose<L: Ord>(&self, load: impl Fn(usize) -> L) -> Option<usize> {
        let are = |is: fn(&LogDir) -> bool| (0..self.dirs.len()).filter(move |index| is(&self.dirs[*index]));
        are(|dir| dir.state == DirState::Online)
            .min_by_key(|index| (self.hung.contains(index), load(*index)))
            .or_else(|| are(|dir| !dir.is_offline()).next())
    }

    /// Returns the directory that was unusable at startup and may hold a partition's log. An existing log that is in no
    /// other directory must not be recreated (`LogManager.getOrCreateLog`). `assigned` is its directory according to
    /// the metadata, if any. `is_start` means that the partition existed before this process started.
    pub fn out_of_reach(&self, assigned: Option<Uuid>, is_start: bool) -> Option<usize> {
        let unusable = self.dirs.iter().position(|dir| dir.id.is_none())?;
        match assigned.filter(|id| id.as_u128() >= RESERVED_IDS) {
            Some(id) => self.by_id(id).is_none().then_some(unusable),
            None => is_start.then_some(unusable),
        }
    }

    /// Returns Kafka's shutdown message if the node must stop, because all directories or the metadata directory have
    /// failed.
    pub fn fatal(&self, metadata_dir: &Path) -> Option<String> {
        if self.all_offline() {
            let dirs: Vec<String> = self.dirs.iter().map(|d| d.path.display().to_string()).collect();
            return Some(format!("Shutdown broker because all log dirs in {} have failed", dirs.join(", ")));
        }
        let has_failed = self.has_metadata_dir_failed || self.get(metadata_dir).is_some_and(LogDir::is_offline);
        has_failed
            .then(|| format!("Shutdown broker because the metadata log dir {} has failed", metadata_dir.display()))
    }
}

impl LogDir {
    pub fn is_full(&self) -> bool {
        self.state == DirState::Full
    }

    pub fn is_offline(&self) -> bool {
        matches!(self.state, DirState::Offline(_))
    }

    /// Whether `error` is about the directory itself, or about a file that all its logs need, such as a checkpoint.
    fn has_own_file_in(&self, error: &StorageError) -> bool {
        let StorageError::Io { path, .. } = error else { return false };
        let Ok(inside) = path.strip_prefix(&self.path) else { return false };
        let mut names = inside.iter().map(|name| name.to_string_lossy());
        names.next().is_none_or(|name| parse_dir_name(&name).is_none()) && names.next().is_none()
    }
}

/// Checks whether files can be created in `dir`. An error means that the directory must go offline, so a shortage of
/// space or descriptors is none. Several threads may probe at once.
pub fn probe_writable(storage: &dyn Storage, dir: &Path) -> Result<(), StorageError> {
    let path = dir.join(WRITE_PROBE_FILE);
    let unless =
        |harmless: ErrorKind| move |error: io::Error| if error.kind() == harmless { Ok(()) } else { Err(error) };
    let created = storage.open(&path, OpenMode::CreateNew).map(drop).or_else(unless(ErrorKind::AlreadyExists));
    match created.and_then(|()| storage.remove_file(&path).or_else(unless(ErrorKind::NotFound))) {
        Err(error) if !Failure::of(&error).passes() => Err(StorageError::new(dir, error)),
        _ => Ok(()),
    }
}

/// Checks whether a full directory can accept appends again. An error gives the reason why not.
pub fn has_space(storage: &dyn Storage, dir: &Path) -> io::Result<()> {
    let path = dir.join(PROBE_FILE);
    let written = storage.open(&path, OpenMode::Create).and_then(|file| file.write_all_at(&vec![0; PROBE_BYTES], 0));
    // Remove the file after a partial write too.
    let removed = storage.remove_file(&path);
    written.and(removed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_disk::SimStorage;

    #[test]
    fn a_full_directory_returns_and_a_broken_one_does_not() {
        let (a, b) = (PathBuf::from("/a"), PathBuf::from("/b"));
        let mut dirs = LogDirs::new([(a.clone(), Some(Uuid::from_u128(200))), (b.clone(), Some(Uuid::from_u128(100)))]);
        let full = StorageError::DiskFull { path: "/a/t-0/x.log".into() };
        let broken = StorageError::new("/b/t-0/x.log", io::Error::other("bad sector"));
        assert_eq!(dirs.on_error(Path::new("/a/t-0"), &full), Outcome::BecameFull);
        assert_eq!(dirs.on_error(Path::new("/a/t-0"), &full), Outcome::AsBefore);
        assert_eq!(dirs.full_ids(), [Uuid::from_u128(200)]);
        assert_eq!(dirs.choose(|_| 0), Some(1));
        assert_eq!(dirs.online_ids().len(), 2, "a full directory is still registered");
        assert!(dirs.on_space_available(&a));
        assert_eq!(dirs.choose(|index| usize::from(index == 0)), Some(1));
        assert_eq!(dirs.on_error(Path::new("/b/t-0/x.log"), &broken), Outcome::WentOffline);
        assert_eq!(dirs.on_error(&b, &full), Outcome::AsBefore);
        assert!(!dirs.on_space_available(&b));
        assert_eq!(dirs.offline_ids(), [Uuid::from_u128(100)]);
        assert_eq!(dirs.online_ids(), [Uuid::from_u128(200)]);
        assert!(!dirs.all_offline());
        assert_eq!(dirs.fatal(&a), None);
        assert!(dirs.fatal(&b).is_some_and(|why| why.contains("the metadata log dir /b")));
    }

    #[test]
    fn a_log_that_may_be_in_a_directory_that_cannot_be_used_is_not_made_elsewhere() {
        let ids = [200, 300].map(Uuid::from_u128);
        let dirs = LogDirs::new([("/a".into(), Some(ids[0])), ("/b".into(), None)]);
        assert_eq!(dirs.out_of_reach(Some(ids[1]), false), Some(1));
        assert_eq!(dirs.out_of_reach(Some(ids[0]), true), None, "its assigned directory is usable");
        assert_eq!([true, false].map(|is_start| dirs.out_of_reach(None, is_start)), [Some(1), None]);
        let whole = LogDirs::new([("/a".into(), Some(ids[0]))]);
        assert_eq!(whole.out_of_reach(Some(ids[1]), true), None, "the directory was taken out of log.dirs");
    }

    #[test]
    fn resource_shortages_and_errors_of_one_log_do_not_fail_its_directory() {
        let mut dirs = LogDirs::new([("/a".into(), Some(Uuid::from_u128(200)))]);
        for (code, outcome) in [(24, Outcome::AsBefore), (2, Outcome::ReplicaFailed)] {
            let error = StorageError::new("/a/t-0", io::Error::from_raw_os_error(code));
            assert_eq!(dirs.on_error(Path::new("/a"), &error), outcome);
            assert_eq!(dirs.get(Path::new("/a")).unwrap().state, DirState::Online);
        }
    }

    #[test]
    fn a_denied_access_fails_the_directory_only_if_it_concerns_a_file_of_the_directory() {
        let outcome = |path: &str| {
            let mut dirs = LogDirs::new([("/a".into(), None), ("/a/b".into(), None)]);
            let outcome =
                dirs.on_error(Path::new("/a/b"), &StorageError::new(path, ErrorKind::PermissionDenied.into()));
            assert!(!dirs.at(0).unwrap().is_offline(), "the outer directory is not affected");
            outcome
        };
        for path in ["/a/b", "/a/b/replication-offset-checkpoint", "/a/b/.kafka_cleanshutdown"] {
            assert_eq!(outcome(path), Outcome::WentOffline, "{path}");
        }
        for path in ["/a/b/t-0", "/a/b/t-0/", "/a/b/t-0/0.log", "/a/b/t-0.0123-future", "/c/ottla-made-anew"] {
            assert_eq!(outcome(path), Outcome::ReplicaFailed, "{path}");
        }
    }

    #[test]
    fn the_write_probe_fails_only_for_a_lasting_cause_and_leaves_no_file() {
        let (disk, dir) = (SimStorage::new(), Path::new("/a"));
        disk.create_dir_all(dir).unwrap();
        disk.set_descriptors(Some(0));
        probe_writable(&disk, dir).unwrap();
        disk.calm();
        disk.fail_at(disk.ops(), ErrorKind::StorageFull);
        probe_writable(&disk, dir).unwrap();
        // A crash during a probe leaves its file.
        disk.open(&dir.join(WRITE_PROBE_FILE), OpenMode::CreateNew).unwrap();
        probe_writable(&disk, dir).unwrap();
        assert_eq!(disk.read_dir(dir).unwrap(), []);
        disk.set_writable(dir, false).unwrap();
        let error = probe_writable(&disk, dir).unwrap_err();
        assert_eq!(LogDirs::new([(dir.into(), None)]).on_error(dir, &error), Outcome::WentOffline);
    }

    #[test]
    fn the_space_probe_needs_one_large_request_to_fit_and_leaves_no_file() {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new("/a")).unwrap();
        disk.set_capacity(Some(PROBE_BYTES as u64 - 1));
        assert!(has_space(&disk, Path::new("/a")).is_err());
        assert!(!disk.exists(&Path::new("/a").join(PROBE_FILE)));
        disk.set_capacity(None);
        has_space(&disk, Path::new("/a")).unwrap();
        assert!(!disk.exists(&Path::new("/a").join(PROBE_FILE)));
    }
}
