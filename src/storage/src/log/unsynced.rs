//! Tracks the files of a log that still have to be synced.
//!
//! The log's owner adds and removes entries. A flush request holds only a [`Selection`], and looks the entries up when
//! it runs. So building a request does not copy the backlog, and a request that had to wait skips the files that
//! earlier ones have synced in the meantime.
//!
//! Invariants
//! - A request that is dropped or fails loses nothing: entries stay until a flush is reported as successful.
//! - The lock is never held during a call to the disk.

use super::error::StorageError;
use super::files::{LogFiles, lock};
use super::segment::Segment;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};

/// The unsynced changes in a log's directory. Changes are numbered from 1.
#[derive(Debug, Default)]
pub(super) struct Unsynced {
    backlog: Arc<Mutex<Backlog>>,
    last_change: u64,
    last_synced_change: u64,
}

#[derive(Debug, Default)]
struct Backlog {
    /// The name of each changed file, with its latest change.
    last_changes: BTreeMap<String, u64>,
    /// The same names, ordered by a lower bound on their first unsynced change.
    by_first_change: BTreeSet<(u64, String)>,
    /// Consecutive closed segments from the recovery point on, by base offset. The references are weak so that they
    /// keep no deleted file open.
    closed: BTreeMap<i64, Weak<Segment>>,
    /// The segments that hold their files open for a flush, by the change that rolled them.
    rolled: BTreeMap<u64, Weak<Segment>>,
}

impl Unsynced {
    /// Makes the next flush sync the directory, and the file `name` if one is given.
    pub(crate) fn note_change(&mut self, name: Option<String>) {
        self.last_change += 1;
        let Some(name) = name else { return };
        let mut backlog = lock(&self.backlog);
        if backlog.last_changes.insert(name.clone(), self.last_change).is_none() {
            backlog.by_first_change.insert((self.last_change, name));
        }
    }

    /// Spares the next flush the sync of the file `name`.
    pub(super) fn forget_file(&mut self, name: &str) {
        let mut backlog = lock(&self.backlog);
        if backlog.last_changes.remove(name).is_some() {
            backlog.by_first_change.retain(|(_, listed)| listed != name);
        }
    }

    /// Makes the next flush sync and close a segment that holds its files open.
    pub(crate) fn note_roll(&mut self, segment: &Arc<Segment>) {
        self.last_change += 1;
        lock(&self.backlog).rolled.insert(self.last_change, Arc::downgrade(segment));
    }

    pub(crate) fn has_rolled_segments(&self) -> bool {
        !lock(&self.backlog).rolled.is_empty()
    }

    /// Replaces a small file, and makes the next flush sync it.
    pub(crate) fn replace_file(&mut self, files: &LogFiles, name: &str, content: &[u8]) -> Result<(), StorageError> {
        files.replace(name, content)?;
        self.note_change(Some(name.to_owned()));
        Ok(())
    }

    pub(crate) fn last_change(&self) -> u64 {
        self.last_change
    }

    pub(super) fn has_changes(&self) -> bool {
        self.last_change > self.last_synced_change
    }

    /// Selects all changes so far, and the `closed` segments, which must begin with the one at the recovery point.
    pub(super) fn select(&mut self, closed: &[Arc<Segment>]) -> Selection {
        let listed = &mut lock(&self.backlog).closed;
        let last_listed = listed.keys().next_back().copied();
        let new = closed.iter().rev().take_while(|segment| Some(segment.base_offset) > last_listed);
        listed.extend(new.map(|segment| (segment.base_offset, Arc::downgrade(segment))));
        let closed_end = closed.last().map_or(i64::MIN, |last| last.base_offset + 1);
        Selection { backlog: Arc::clone(&self.backlog), last_change: self.last_change, closed_end }
    }

    /// Removes the changes up to and including `change`, and the segments that begin below `base_offset`.
    pub(super) fn on_synced(&mut self, change: u64, base_offset: i64) {
        self.last_synced_change = self.last_synced_change.max(change);
        let mut backlog = lock(&self.backlog);
        while backlog.by_first_change.first().is_some_and(|(first, _)| *first <= change)
            && let Some((_, name)) = backlog.by_first_change.pop_first()
        {
            if backlog.last_changes.get(&name).is_some_and(|last| *last > change) {
                backlog.by_first_change.insert((change + 1, name));
            } else {
                backlog.last_changes.remove(&name);
            }
        }
        while let Some(synced) = backlog.closed.first_entry().filter(|first| *first.key() < base_offset) {
            synced.remove();
        }
        backlog.rolled = backlog.rolled.split_off(&(change + 1));
        if backlog.last_changes.is_empty() && backlog.closed.is_empty() && backlog.rolled.is_empty() {
            // Free the trees, because an emptied tree keeps its root node and a broker may have very many idle logs.
            *backlog = Backlog::default();
        }
    }

    /// Forgets the closed segments after a truncation. The next request lists the remaining ones again.
    pub(crate) fn on_truncated(&mut self) {
        lock(&self.backlog).closed.clear();
    }
}

/// The part of the backlog that one flush request covers.
#[derive(Debug)]
pub(super) struct Selection {
    backlog: Arc<Mutex<Backlog>>,
    last_change: u64,
    closed_end: i64,
}

impl Selection {
    /// Returns the closed segments that are still unsynced, oldest first.
    pub(super) fn closed_segments(&self) -> Vec<Arc<Segment>> {
        lock(&self.backlog).closed.range(..self.closed_end).filter_map(|(_, segment)| segment.upgrade()).collect()
    }

    /// Returns the segments of [`Unsynced::note_roll`], oldest first.
    pub(crate) fn rolled_segments(&self) -> Vec<Arc<Segment>> {
        lock(&self.backlog).rolled.range(..=self.last_change).filter_map(|(_, segment)| segment.upgrade()).collect()
    }

    /// Returns the names of the files that are still unsynced, in the order of their latest changes.
    pub(crate) fn file_names(&self) -> Vec<String> {
        let backlog = lock(&self.backlog);
        let selected = backlog.by_first_change.iter().take_while(|(first, _)| *first <= self.last_change);
        let ordered: BTreeSet<_> = selected.map(|(_, name)| (backlog.last_changes.get(name), name)).collect();
        ordered.into_iter().map(|(_, name)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_changes_again_is_synced_by_each_request_that_covers_a_change() {
        let mut unsynced = Unsynced::default();
        let [first, second, third] = ["a", "b", "c"].map(|name| {
            unsynced.note_change(Some(name.to_owned()));
            unsynced.note_change(Some("shared".to_owned()));
            unsynced.select(&[])
        });
        assert_eq!(first.file_names(), ["a", "shared"]);
        unsynced.on_synced(first.last_change, 0);
        assert_eq!(second.file_names(), ["b", "shared"]);
        assert_eq!(third.file_names(), ["b", "c", "shared"], "the second request may never run");
        unsynced.on_synced(third.last_change, 0);
        assert!(second.file_names().is_empty() && !unsynced.has_changes());
    }
}
