//! Open files, indexed by id and by path. Finding those of one directory does not visit the others.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub(super) struct PathTable<T> {
    /// The key has the [`fold`]ed path. Paths sort by components, so the files of a directory are adjacent.
    values: BTreeMap<(PathBuf, u64), T>,
    paths: BTreeMap<u64, PathBuf>,
    next_id: u64,
}

/// Folds the case of ASCII letters, which are the only letters in topic names.
pub(super) fn fold(path: &Path) -> PathBuf {
    path.as_os_str().to_ascii_lowercase().into()
}

/// Returns the new location of `path` after `from`, which is `path` or one of its ancestors, was renamed to `to`.
pub(super) fn rebase(path: &Path, from: &Path, to: &Path) -> PathBuf {
    let mut moved = to.to_owned();
    moved.extend(path.components().skip(from.components().count()));
    moved
}

impl<T> Default for PathTable<T> {
    fn default() -> Self {
        PathTable { values: BTreeMap::new(), paths: BTreeMap::new(), next_id: 0 }
    }
}

impl<T> PathTable<T> {
    pub(super) fn insert(&mut self, path: &Path, value: T) -> u64 {
        self.next_id += 1;
        self.put(self.next_id, path.to_owned(), value);
        self.next_id
    }

    pub(super) fn put(&mut self, id: u64, path: PathBuf, value: T) {
        self.values.insert((fold(&path), id), value);
        self.paths.insert(id, path);
    }

    pub(super) fn remove(&mut self, id: u64) -> Option<T> {
        self.values.remove(&(fold(&self.paths.remove(&id)?), id))
    }

    pub(crate) fn relocate(&mut self, id: u64, path: PathBuf) {
        if let Some(value) = self.remove(id) {
            self.put(id, path, value);
        }
    }

    pub(super) fn path(&self, id: u64) -> Option<&PathBuf> {
        self.paths.get(&id)
    }

    /// Returns the entries at or below `root`, ignoring case.
    pub(super) fn within(&self, root: &Path) -> impl Iterator<Item = (u64, &Path, &T)> {
        let root = fold(root);
        let entries = self.values.range((root.clone(), 0)..).take_while(move |((key, _), _)| key.starts_with(&root));
        entries.map(|((_, id), value)| (*id, &*self.paths[id], value))
    }
}
