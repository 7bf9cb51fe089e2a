//! Moves a directory of stopped nodes, also to another file system.
//!
//! Invariant: whenever the process is killed or the power fails, a complete copy exists, and the next run finds it.
//! Within one file system the move is a rename. Between two, each of these steps is synced before the next begins:
//!
//! 1. `FROM` is copied to `TO.moving/partial`, which is then renamed to `TO.moving/complete`.
//! 2. `FROM` is renamed to `FROM.moved`. Until then it is the valid copy, because a node may have used it again.
//! 3. `TO.moving/complete` is renamed to `TO`.
//! 4. `FROM.moved` and `TO.moving` are removed.

use ottla_os::file::{claim_private_dir, open_file_or_dir, rename, symlink, sync_all};
use ottla_os::locations::{Owner, owner};
use ottla_os::lock::{DirLock, LOCK_FILE, LockError};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("a running node uses {}", .0.display())]
    InUse(PathBuf),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(super) struct Relocation<'a> {
    pub from: &'a Path,
    /// The destination, which must be missing or empty.
    pub to: &'a Path,
}

impl Relocation<'_> {
    pub(super) fn run(&self) -> Result<(), Error> {
        // Windows cannot rename a directory that has an open file, so the locks are not kept.
        lock_nodes(self.from)?;
        self.to.parent().map_or(Ok(()), fs::create_dir_all)?;
        // A relative link would point elsewhere after a rename.
        let renamed =
            if self.from.is_symlink() { Err(ErrorKind::CrossesDevices.into()) } else { self.put_in_place(self.from) };
        match renamed {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                self.copy()?;
                self.finish_interrupted()
            }
            renamed => Ok(renamed?),
        }
    }

    /// Does steps 1 and 2.
    fn copy(&self) -> Result<(), Error> {
        let staging = self.staging();
        claim_private_dir(&staging)?;
        let _staging_lock = lock(&staging)?;
        let node_locks = lock_nodes(self.from)?;
        let (partial, complete) = (staging.join("partial"), self.complete());
        if complete.exists() {
            // It is renamed first, so that a half-removed copy is never taken for a complete one.
            remove_tree(&partial)?;
            rename_durably(&complete, &partial)?;
        }
        remove_tree(&partial)?;
        let copied = match self.from.is_symlink() {
            true => self.from.canonicalize().and_then(|target| symlink(&target, &partial)),
            false => copy_tree(self.from, &partial),
        };
        if let Err(error) = copied {
            // The disk may be full. The cause matters more than a failure to free it.
            let _ = remove_tree(&partial);
            return Err(error.into());
        }
        rename_durably(&partial, &complete)?;
        sync_parent(&staging)?;
        drop(node_locks);
        remove_tree(&self.retired())?;
        Ok(rename_durably(self.from, &self.retired())?)
    }

    /// Does steps 3 and 4, if a move has come that far.
    pub(crate) fn finish_interrupted(&self) -> Result<(), Error> {
        let (staging, retired) = (self.staging(), self.retired());
        let is_retired = owner(&retired) == Some(Owner::ThisUser);
        // A reboot may have cleared the temporary directory at any step.
        if !staging.exists() || (owner(self.from) == Some(Owner::ThisUser) && !is_retired) {
            return Ok(());
        }
        let staging_lock = lock(&staging)?;
        if self.complete().exists() {
            self.put_in_place(&self.complete())?;
        }
        if is_retired {
            remove_tree(&retired)?;
        }
        drop(staging_lock);
        Ok(remove_tree(&staging)?)
    }

    fn put_in_place(&self, source: &Path) -> io::Result<()> {
        // A failed startup leaves an empty directory with a lock file. Any other content fails the rename.
        if fs::read_dir(self.to).is_ok_and(|mut all| all.all(|entry| entry.is_ok_and(|it| it.file_name() == LOCK_FILE)))
        {
            fs::remove_dir_all(self.to)?;
        }
        rename_durably(source, self.to)
    }

    fn staging(&self) -> PathBuf {
        self.to.with_extension("moving")
    }

    fn complete(&self) -> PathBuf {
        self.staging().join("complete")
    }

    fn retired(&self) -> PathBuf {
        self.from.with_extension("moved")
    }
}

/// Locks every log directory at or below `dir`.
fn lock_nodes(dir: &Path) -> Result<Vec<DirLock>, Error> {
    if dir.join(LOCK_FILE).exists() {
        return Ok(vec![lock(dir)?]);
    }
    let mut locks = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            locks.extend(lock_nodes(&entry.path())?);
        }
    }
    Ok(locks)
}

fn lock(dir: &Path) -> Result<DirLock, Error> {
    DirLock::acquire(dir).map_err(|error| match error {
        LockError::Held { dir } => Error::InUse(dir),
        LockError::Io { source, .. } => Error::Io(source),
    })
}

/// Copies and syncs a directory. Sockets and lock files are left out.
fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target, metadata) = (entry.path(), to.join(entry.file_name()), entry.metadata()?);
        if metadata.is_dir() {
            copy_tree(&source, &target)?;
        } else if metadata.is_symlink() {
            symlink(&fs::read_link(&source)?, &target)?;
        } else if metadata.is_file() && entry.file_name() != LOCK_FILE {
            let mut file = File::create_new(&target)?;
            io::copy(&mut File::open(&source)?, &mut file)?;
            // Retention uses this time for a segment whose records have no timestamps.
            file.set_modified(metadata.modified()?)?;
            file.set_permissions(metadata.permissions())?;
            sync_all(&file)?;
        }
    }
    sync_all(&open_file_or_dir(to)?)
}

fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    rename(from, to)?;
    sync_parent(to)
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |parent| sync_all(&open_file_or_dir(parent)?))
}

fn remove_tree(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::{Duration, SystemTime};

    const SEGMENT: &str = "node-1/data/t-0/0.log";

    struct Places {
        _root: tempfile::TempDir,
        from: PathBuf,
        to: PathBuf,
    }

    impl Places {
        fn new() -> Places {
            let root = tempfile::tempdir().unwrap();
            let [from, to] = ["temporary/dir", "state/dir"].map(|path| root.path().join(path));
            write(&from, "records");
            fs::write(from.join("node-1/data").join(LOCK_FILE), "").unwrap();
            fs::create_dir(root.path().join("state")).unwrap();
            Places { _root: root, from, to }
        }

        fn relocation(&self) -> Relocation<'_> {
            Relocation { from: &self.from, to: &self.to }
        }

        /// Does what a startup does if the two places are on different file systems, and returns the moved content.
        fn start(&self) -> String {
            self.relocation().finish_interrupted().unwrap();
            if self.from.exists() {
                self.relocation().copy().unwrap();
                self.relocation().finish_interrupted().unwrap();
            }
            let entries = |dir: &Path| fs::read_dir(dir.parent().unwrap()).unwrap().count();
            assert_eq!((entries(&self.from), entries(&self.to)), (0, 1), "nothing else is left");
            fs::read_to_string(self.to.join(SEGMENT)).unwrap()
        }
    }

    fn write(dir: &Path, content: &str) {
        fs::create_dir_all(dir.join(SEGMENT).parent().unwrap()).unwrap();
        fs::write(dir.join(SEGMENT), content).unwrap();
    }

    #[test]
    fn a_move_that_is_killed_after_any_step_is_completed() {
        for (step, is_cleared) in (0..6).flat_map(|step| [(step, false), (step, true)]) {
            let places = Places::new();
            let it = places.relocation();
            let steps: [&dyn Fn(); 6] = [
                &|| write(&it.staging().join("partial"), "rec"),
                &|| {
                    write(&it.staging().join("partial"), "records");
                    fs::rename(it.staging().join("partial"), it.complete()).unwrap();
                },
                &|| fs::rename(it.from, it.retired()).unwrap(),
                &|| fs::rename(it.complete(), it.to).unwrap(),
                &|| fs::remove_file(it.retired().join(SEGMENT)).unwrap(),
                &|| fs::remove_dir_all(it.retired()).unwrap(),
            ];
            steps[..=step].iter().for_each(|step| step());
            if is_cleared && step > 0 {
                [it.from, &it.retired()].into_iter().for_each(|dir| remove_tree(dir).unwrap());
            }
            assert_eq!(places.start(), "records", "step {step}, cleared: {is_cleared}");
        }
    }

    #[test]
    fn records_that_were_added_after_an_interrupted_copy_are_moved_too() {
        let places = Places::new();
        write(&places.relocation().complete(), "rec");
        assert_eq!(places.start(), "records");
    }

    #[test]
    fn a_copy_keeps_the_time_of_a_file() {
        let places = Places::new();
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        File::options().write(true).open(places.from.join(SEGMENT)).unwrap().set_modified(time).unwrap();
        places.start();
        assert_eq!(places.to.join(SEGMENT).metadata().unwrap().modified().unwrap(), time);
    }

    #[test]
    fn a_link_is_moved_and_its_target_stays() {
        let places = Places::new();
        let target = places.from.with_file_name("elsewhere");
        fs::rename(&places.from, &target).unwrap();
        symlink(Path::new("elsewhere"), &places.from).unwrap();
        places.relocation().run().unwrap();
        assert_eq!(places.to.canonicalize().unwrap(), target.canonicalize().unwrap());
        assert!(target.join(SEGMENT).exists() && owner(&places.from).is_none());
    }

    #[test]
    fn the_directory_of_a_running_node_stays() {
        let places = Places::new();
        let _running = DirLock::acquire(&places.from.join("node-1/data")).unwrap();
        assert!(matches!(places.relocation().run(), Err(Error::InUse(_))));
        assert!(places.from.join(SEGMENT).exists() && !places.to.exists());
    }

    #[test]
    fn other_content_at_the_destination_is_not_replaced() {
        let places = Places::new();
        write(&places.to, "other");
        assert!(places.relocation().run().is_err());
        assert_eq!(fs::read_to_string(places.to.join(SEGMENT)).unwrap(), "other");
        assert!(places.from.join(SEGMENT).exists());
    }
}
