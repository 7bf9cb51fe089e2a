//! The caches of remote reads: manifests and indexes (`RemoteIndexCache`), and windows with their prefetches.

use bytes::Bytes;
use indexmap::IndexMap;
use ottla_base::ids::Uuid;
use ottla_storage::remote_log::WindowCache;
use ottla_store::{Index, Manifest};
use std::sync::Arc;
use tokio::task::JoinHandle;

/// The maximum size of the index cache. `remote.log.index.file.cache.total.size.bytes` is meant for a disk, and counts
/// only if it is lower.
pub(super) const INDEX_BYTES_MAX: usize = 32 << 20;
/// The fixed overhead that is charged for each entry, which bounds the number of entries.
const ENTRY_BYTES: usize = 4096;

/// The manifests and indexes by segment id, the least recently used first.
#[derive(Debug, Default)]
pub(super) struct IndexCache {
    segments: IndexMap<Uuid, Cached>,
    bytes: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Cached {
    pub manifest: Arc<Manifest>,
    pub indexes: Vec<(Index, Bytes)>,
}

impl Cached {
    fn size(&self) -> usize {
        ENTRY_BYTES + self.manifest.size() + self.indexes.iter().map(|(_, bytes)| bytes.len()).sum::<usize>()
    }
}

impl IndexCache {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&mut self, id: Uuid) -> Option<Cached> {
        let at = self.segments.get_index_of(&id)?;
        let last = self.segments.len() - 1;
        self.segments.move_index(at, last);
        Some(self.segments[last].clone())
    }

    pub(super) fn forget(&mut self, id: Uuid) {
        self.bytes -= self.segments.shift_remove(&id).map_or(0, |cached| cached.size());
    }

    pub(super) fn put(&mut self, id: Uuid, cached: Cached, bytes_max: usize) {
        self.forget(id);
        self.bytes += cached.size();
        self.segments.insert(id, cached);
        while let Some(oldest) = self.segments.keys().next().filter(|_| self.bytes > bytes_max.min(INDEX_BYTES_MAX)) {
            self.forget(*oldest);
        }
    }
}

pub(super) type Windows = WindowCache<Prefetch>;

/// A running prefetch, which a drop cancels. If it fails, its window's load asks again and reports the error.
#[derive(Debug)]
pub(super) struct Prefetch(pub JoinHandle<Option<Bytes>>);

impl Drop for Prefetch {
    fn drop(&mut self) {
        self.0.abort();
    }
}
