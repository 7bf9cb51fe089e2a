//! The directory that receives a copy.
//!
//! Invariants
//! - `seed.yaml` appears last and atomically, after all other files are synced.
//! - Dropping an unfinished directory removes what the copy has created, and nothing else.

use super::error::{CopyError, Result};
use super::progress::note;
use super::spool::WRITE_BYTES;
use super::withheld::{Content, Withheld};
use ottla_os::file::{create_private, create_private_dir, open_file_or_dir, remove, rename, sync_all};
use ottla_os::path::is_device_name;
use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

const STEM_CHARS_MAX: usize = 100;
/// How many files are synced at once, each by a thread.
const SYNCS_MAX: usize = 8;

pub(super) struct Directory {
    root: PathBuf,
    created_dirs: Vec<PathBuf>,
    created_files: BTreeSet<PathBuf>,
    syncs: VecDeque<(PathBuf, JoinHandle<io::Result<()>>)>,
    stems: Stems,
    /// Between `withhold` and `release`, all files are in here.
    withheld: Option<Withheld>,
}

impl Directory {
    pub(super) fn create(root: &Path) -> Result<Directory> {
        let mut dir = Directory {
            root: root.to_owned(),
            created_dirs: Vec::new(),
            created_files: BTreeSet::new(),
            syncs: VecDeque::new(),
            stems: Stems::default(),
            withheld: None,
        };
        dir.create_dirs(root)?;
        if fs::read_dir(root).map_err(failure(root))?.next().is_some() {
            return Err(CopyError::NotEmpty { dir: root.to_owned() });
        }
        Ok(dir)
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn withhold(&mut self) -> Result<()> {
        self.withheld = Some(Withheld::create(&self.root).map_err(failure(&self.root))?);
        Ok(())
    }

    /// Writes the withheld files, if there are any.
    pub(super) async fn release(&mut self) -> Result<()> {
        let Some(withheld) = self.withheld.take() else { return Ok(()) };
        let mut buffer = vec![0; WRITE_BYTES];
        for name in withheld.names() {
            let (mut content, path) = (withheld.content(name), self.root.join(name));
            let mut file = self.open(&path)?;
            while let count @ 1.. = content.read(&mut buffer).map_err(failure(&path))? {
                file.write_all(&buffer[..count]).map_err(failure(&path))?;
                // A signal can cancel the copy only while it yields.
                tokio::task::coop::consume_budget().await;
            }
            drop(file);
            self.check_size(name, content.position)?;
            self.start_sync(name)?;
        }
        Ok(())
    }

    pub(super) fn content(&self, relative: &str) -> Content {
        self.withheld.as_ref().map_or_else(|| Content::at(self.root.join(relative)), |it| it.content(relative))
    }

    /// NFS may report a failed write only to `close`, whose result the standard library discards.
    pub(super) fn check_size(&self, relative: &str, written: u64) -> Result<()> {
        let path = self.root.join(relative);
        match self.content(relative).size().map_err(failure(&path))? {
            found if found == written => Ok(()),
            found => Err(failure(&path)(io::Error::other(format!("it has {found} bytes, but {written} were written")))),
        }
    }

    fn create_dirs(&mut self, path: &Path) -> Result<()> {
        for dir in Vec::from_iter(path.ancestors()).into_iter().rev() {
            if !dir.as_os_str().is_empty() && !dir.exists() {
                create_private_dir(dir).map_err(failure(dir))?;
                self.created_dirs.push(dir.to_owned());
            }
        }
        Ok(())
    }

    /// Reserves the beginning of a relative path for the files of `name`.
    pub(super) fn stem(&mut self, folder: &str, name: &str) -> String {
        self.stems.reserve(folder, name)
    }

    pub(super) fn write(&mut self, relative: &str, text: &str) -> Result<()> {
        self.append(relative, &[text.as_bytes()])?;
        self.start_sync(relative)
    }

    /// Appends to a file, which the first call creates. A file that stays in the copy needs `start_sync` afterwards.
    pub(super) fn append(&mut self, relative: &str, pieces: &[&[u8]]) -> Result<()> {
        if let Some(withheld) = &mut self.withheld {
            return pieces.iter().try_for_each(|bytes| withheld.append(relative, bytes)).map_err(failure(&self.root));
        }
        let path = self.root.join(relative);
        let mut file = self.open(&path)?;
        pieces.iter().try_for_each(|bytes| file.write_all(bytes)).map_err(failure(&path))
    }

    fn open(&mut self, path: &Path) -> Result<File> {
        if self.created_files.contains(path) {
            return File::options().append(true).open(path).map_err(failure(path));
        }
        path.parent().map_or(Ok(()), |parent| self.create_dirs(parent))?;
        let file = create_private(path).map_err(failure(path))?;
        self.created_files.insert(path.to_owned());
        Ok(file)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<()> {
        if let Some(withheld) = &mut self.withheld {
            withheld.rename(from, to);
            return Ok(());
        }
        let (from, to) = (self.root.join(from), self.root.join(to));
        // Creating the target first ensures that no file of another copy is replaced.
        self.open(&to)?;
        rename(&from, &to).map_err(failure(&to))?;
        self.created_files.remove(&from);
        Ok(())
    }

    pub(super) fn remove(&mut self, relative: &str) -> Result<()> {
        if let Some(withheld) = &mut self.withheld {
            withheld.remove(relative);
            return Ok(());
        }
        let path = self.root.join(relative);
        remove(&path).map_err(failure(&path))?;
        self.created_files.remove(&path);
        Ok(())
    }

    /// Syncs a file in the background. A later call or `finish` reports a failure.
    pub(crate) fn start_sync(&mut self, relative: &str) -> Result<()> {
        if self.withheld.is_some() {
            return Ok(());
        }
        self.await_syncs(SYNCS_MAX - 1)?;
        let path = self.root.join(relative);
        let file = File::options().write(true).open(&path).map_err(failure(&path))?;
        let thread = thread::Builder::new().spawn(move || sync_all(&file)).map_err(failure(&path))?;
        self.syncs.push_back((path, thread));
        Ok(())
    }

    fn await_syncs(&mut self, left: usize) -> Result<()> {
        let mut outcome = Ok(());
        for (path, thread) in self.syncs.drain(..self.syncs.len().saturating_sub(left)) {
            let synced = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            outcome = outcome.and(synced.map_err(failure(&path)));
        }
        outcome
    }

    /// Completes the copy, and returns the path of its seed.
    pub(super) fn finish(mut self, seed: &str) -> Result<PathBuf> {
        const PARTIAL: &str = "seed.yaml.partial";
        let sync = |dir: &PathBuf| open_file_or_dir(dir).and_then(|it| sync_all(&it)).map_err(failure(dir));
        self.write(PARTIAL, seed)?;
        self.await_syncs(0)?;
        self.created_dirs.iter().chain([&self.root]).try_for_each(sync)?;
        let path = self.root.join("seed.yaml");
        // Another copy may have finished here meanwhile. None can do so now, because this one owns the partial file.
        if path.symlink_metadata().is_ok() {
            return Err(CopyError::NotEmpty { dir: self.root.clone() });
        }
        rename(&self.root.join(PARTIAL), &path).map_err(failure(&path))?;
        self.created_files.insert(path.clone());
        sync(&self.root)?;
        self.created_files.clear();
        self.created_dirs.clear();
        Ok(path)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Windows cannot remove a directory while one of its files is open.
        self.withheld = None;
        let _ = self.await_syncs(0);
        let files = self.created_files.iter().rev().map(|path| (path, remove(path)));
        for (path, removed) in files.chain(self.created_dirs.iter().rev().map(|path| (path, fs::remove_dir(path)))) {
            if let Some(cause) = removed.err().filter(|cause| cause.kind() != ErrorKind::NotFound) {
                note(&format!("Cannot remove {} of the incomplete copy: {cause}. Delete it yourself.", path.display()));
            }
        }
    }
}

pub(super) fn failure(path: &Path) -> impl FnOnce(io::Error) -> CopyError {
    move |cause| CopyError::Write { path: path.to_owned(), cause }
}

/// Chooses short file names that are distinct even on a file system that ignores case.
#[derive(Default)]
struct Stems(BTreeSet<String>);

impl Stems {
    fn reserve(&mut self, folder: &str, name: &str) -> String {
        let safe =
            |(at, c): (usize, char)| if c.is_ascii_alphanumeric() || (at > 0 && ".-".contains(c)) { c } else { '_' };
        let name = String::from_iter(name.chars().take(STEM_CHARS_MAX).enumerate().map(safe));
        // A copy from any system may be checked out on Windows.
        let base = format!("{folder}/{}{name}", if is_device_name(&name) { "_" } else { "" });
        let (mut stem, mut number) = (base.clone(), 1);
        while !self.0.insert(stem.to_ascii_lowercase()) {
            number += 1;
            stem = format!("{base}+{number}");
        }
        stem
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_short_distinct_and_inside_the_folder() {
        let mut stems = Stems::default();
        assert_eq!(["A.b", "a.b", "../x"].map(|it| stems.reserve("t", it)), ["t/A.b", "t/a.b+2", "t/_._x"]);
        assert_eq!(["con.x", "_con.x"].map(|it| stems.reserve("t", it)), ["t/_con.x", "t/_con.x+2"]);
        assert_eq!([248, 249].map(|length| stems.reserve("t", &"x".repeat(length)).len()), [102, 104]);
    }

    #[test]
    fn another_seed_is_never_replaced() {
        let root = std::env::temp_dir().join(format!("ottla-copy-twice-{}", std::process::id()));
        let (first, second) = (Directory::create(&root).unwrap(), Directory::create(&root).unwrap());
        let seed = first.finish("first").unwrap();
        assert!(matches!(second.finish("second"), Err(CopyError::NotEmpty { .. })));
        assert!(matches!(Directory::create(&root.join("new/..")), Err(CopyError::NotEmpty { .. })));
        assert_eq!(fs::read_to_string(seed).unwrap(), "first");
        assert_eq!(fs::read_dir(&root).unwrap().count(), 1);
        fs::remove_dir_all(root).unwrap();
    }

    #[test]
    fn only_a_finished_copy_remains() {
        let root = std::env::temp_dir().join(format!("ottla-copy-test-{}", std::process::id()));
        Directory::create(&root).unwrap().write("topics/a-0.jsonl", "{}").unwrap();
        assert!(!root.exists());
        let seed = Directory::create(&root).unwrap().finish("topics: []").unwrap();
        assert!(matches!(Directory::create(&root), Err(CopyError::NotEmpty { .. })));
        assert_eq!(fs::read_to_string(seed).unwrap(), "topics: []");
        fs::remove_dir_all(root).unwrap();
    }
}
