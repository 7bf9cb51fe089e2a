//! Bounds the number of open files of closed segments.
//!
//! Each file of a segment has a [`FileSlot`]. The slots of an active segment keep their files open, because an append
//! must not run out of descriptors after its bytes are written. All other slots share a [`FileCache`], which closes the
//! file that was opened longest ago.
//!
//! The kernel may forget a write-back error of a file that nobody has open. So a rolled segment keeps its files until
//! they are synced, for which it needs one of a limited number of [`Hold`]s.
//!
//! Invariants
//! - Using an open file takes no lock of the cache. Opening one locks a single position of it, and no call to a disk is
//!   made under that lock.
//! - A reader that holds a handle can continue to use it after the slot has been closed.
//! - Neither the cache nor a retired slot owns a file, so no snapshot keeps the disk space of a deleted segment in use.

use ottla_base::sync::lock;
use ottla_disk::File;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

const FILES_PER_SEGMENT: usize = 4;

type Entry = Mutex<Option<Arc<dyn File>>>;

/// The most recently opened files of the closed segments in one log directory.
pub struct FileCache {
    ring: Box<[Mutex<Weak<Entry>>]>,
    next: AtomicUsize,
    /// Each [`Hold`] has a reference to this.
    holds: Arc<()>,
    holds_max: usize,
}

/// Permission for one rolled segment to keep its files open.
#[derive(Debug)]
pub(crate) struct Hold {
    _counted: Arc<()>,
}

impl FileCache {
    /// Creates a cache that leaves at most `capacity` files open, and at least one. About as many again may stay open
    /// for segments that wait for their flush.
    pub fn new(capacity: usize) -> FileCache {
        FileCache {
            ring: (0..capacity.max(1)).map(|_| Mutex::default()).collect(),
            next: AtomicUsize::new(0),
            holds: Arc::default(),
            holds_max: (capacity / FILES_PER_SEGMENT).max(1),
        }
    }

    /// Returns `None` if too many segments are waiting for their flush.
    pub(super) fn try_hold(&self) -> Option<Hold> {
        let hold = Hold { _counted: Arc::clone(&self.holds) };
        let count = Arc::strong_count(&self.holds) - 1;
        (count <= self.holds_max).then_some(hold)
    }

    fn admit(&self, file: Arc<dyn File>) -> Arc<Entry> {
        let entry = Arc::new(Mutex::new(Some(file)));
        let position = self.next.fetch_add(1, Ordering::Relaxed) % self.ring.len();
        let oldest = std::mem::replace(&mut *lock(&self.ring[position]), Arc::downgrade(&entry));
        let evicted = oldest.upgrade().and_then(|oldest| lock(&oldest).take());
        drop(evicted);
        entry
    }
}

impl Default for FileCache {
    /// Creates a cache for a single log.
    fn default() -> FileCache {
        FileCache { holds_max: 32, ..FileCache::new(16) }
    }
}

impl fmt::Debug for FileCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileCache").field("capacity", &self.ring.len()).finish_non_exhaustive()
    }
}

/// The handle of one file of a segment, if that file is open.
#[derive(Debug)]
pub(crate) enum FileSlot {
    /// The file stays open until the slot is closed.
    Pinned(Option<Arc<dyn File>>),
    /// The cache may close the file at any time.
    Cached(Option<Arc<Entry>>),
    /// The file may be deleted at any time, so each reader opens it for itself. This state is final.
    Retired,
}

impl Default for FileSlot {
    fn default() -> FileSlot {
        FileSlot::Cached(None)
    }
}

impl FileSlot {
    pub(crate) fn get(&self) -> Option<Arc<dyn File>> {
        match self {
            FileSlot::Pinned(file) => file.clone(),
            FileSlot::Cached(entry) => lock(entry.as_ref()?).clone(),
            FileSlot::Retired => None,
        }
    }

    pub(crate) fn set(&mut self, opened: Arc<dyn File>, cache: &FileCache) {
        match self {
            FileSlot::Pinned(file) => *file = Some(opened),
            FileSlot::Cached(entry) => *entry = Some(cache.admit(opened)),
            FileSlot::Retired => {}
        }
    }

    pub(crate) fn close(&mut self) {
        match self {
            FileSlot::Pinned(file) => *file = None,
            FileSlot::Cached(entry) => *entry = None,
            FileSlot::Retired => {}
        }
    }

    pub(crate) fn close_unless_pinned(&mut self) {
        if let FileSlot::Cached(entry) = self {
            *entry = None;
        }
    }

    pub(crate) fn pin(&mut self) {
        if !self.is_retired() {
            *self = FileSlot::Pinned(self.get());
        }
    }

    pub(crate) fn unpin(&mut self, cache: &FileCache) {
        if !self.is_retired() {
            *self = FileSlot::Cached(self.get().map(|file| cache.admit(file)));
        }
    }

    pub(crate) fn is_retired(&self) -> bool {
        matches!(self, FileSlot::Retired)
    }
}
