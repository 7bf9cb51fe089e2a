//! Loads batches of a replica's log out of the store, and keeps the manifests and indexes that this takes (`RemoteLogReader`,
//! `RemoteIndexCache`).

use super::manager::{RemoteLogManager, key_of, no_segment};
use crate::replica::Replica;
use crate::telemetry::metrics::TopicMeter;
use bytes::Bytes;
use indexmap::IndexMap;
use ottla_base::ids::Uuid;
use ottla_core::log::{AbortedTxn, LogSnapshot};
use ottla_core::remote_log::{AbortSearch, Cut, Part, RemoteSegment, RemoteSegments, TieredLog, Window};
use ottla_store::{Error, Index, Manifest, Result};
use std::ops::Range;
use std::sync::Arc;

/// `remote.log.index.file.cache.total.size.bytes` is meant for a disk, and counts only if it is lower.
const INDEX_BYTES_MAX: usize = 32 << 20;
/// What an entry takes beside its content. It bounds their number.
const ENTRY_BYTES: usize = 4096;

/// By segment, the least recently used first.
#[derive(Debug, Default)]
pub(super) struct IndexCache {
    segments: IndexMap<Uuid, Cached>,
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Cached {
    manifest: Arc<Manifest>,
    indexes: Vec<(Index, Bytes)>,
}

impl Cached {
    fn size(&self) -> usize {
        ENTRY_BYTES + self.manifest.size() + self.indexes.iter().map(|(_, bytes)| bytes.len()).sum::<usize>()
    }
}

impl IndexCache {
    fn get(&mut self, id: Uuid) -> Option<Cached> {
        let (at, last) = (self.segments.get_index_of(&id)?, self.segments.len() - 1);
        self.segments.move_index(at, last);
        Some(self.segments[last].clone())
    }

    pub fn forget(&mut self, id: Uuid) {
        self.bytes -= self.segments.shift_remove(&id).map_or(0, |cached| cached.size());
    }

    fn put(&mut self, id: Uuid, cached: Cached, bytes_max: usize) {
        self.forget(id);
        self.bytes += cached.size();
        self.segments.insert(id, cached);
        while let Some(oldest) = self.segments.keys().next().filter(|_| self.bytes > bytes_max.min(INDEX_BYTES_MAX)) {
            self.forget(*oldest);
        }
    }
}

impl RemoteLogManager {
    async fn cached(&self, segment: &RemoteSegment) -> Result<Cached> {
        if let Some(cached) = self.indexes.lock().get(segment.key.id) {
            return Ok(cached);
        }
        let cached = Cached { manifest: Arc::new(self.store.manifest(segment).await?), indexes: Vec::new() };
        self.indexes.lock().put(segment.key.id, cached.clone(), self.limits.load().index_bytes_max);
        Ok(cached)
    }

    pub(super) async fn index(&self, segment: &RemoteSegment, index: Index) -> Result<Bytes> {
        let mut cached = self.cached(segment).await?;
        if let Some((_, bytes)) = cached.indexes.iter().find(|(own, _)| *own == index) {
            return Ok(bytes.clone());
        }
        let bytes = self.store.index(segment, &cached.manifest, index).await?;
        cached.indexes.push((index, bytes.clone()));
        self.indexes.lock().put(segment.key.id, cached, self.limits.load().index_bytes_max);
        Ok(bytes)
    }

    /// Names the segment in an error, and forgets what the store has said of it: it may be right next time.
    pub(super) fn blame<T>(&self, segment: &RemoteSegment, result: Result<T>) -> Result<T> {
        result.map_err(|error| {
            self.indexes.lock().forget(segment.key.id);
            Error(format!("the segment at offset {}: {error}", segment.offsets.start))
        })
    }

    /// A view of the log and its remote segments. If these lack `offset`, the metadata is read to its end first.
    pub(super) async fn look(&self, replica: &Replica, offset: i64) -> Result<(Arc<LogSnapshot>, RemoteSegments)> {
        let look = || (Arc::clone(&replica.view().log), self.metadata.segments(key_of(replica)));
        let (log, remote) = look();
        let offset = offset.max(log.log_start_offset);
        if !log.is_remote(offset) || (TieredLog { log: &log, remote: &remote }).part_at(offset).is_some() {
            return Ok((log, remote));
        }
        self.metadata.catch_up(key_of(replica)).await?;
        // What cannot be mended shows when it is read.
        let _ = self.align(replica);
        Ok(look())
    }

    /// About `size` bytes of batches from `offset` on; `None` if that is no remote offset by now. `after` is where a window before it has ended.
    pub(super) async fn load(
        &self,
        replica: &Replica,
        offset: i64,
        size: usize,
        after: Option<(Uuid, u64)>,
        is_committed: bool,
    ) -> Result<Option<Window>> {
        let (log, remote) = self.look(replica, offset).await?;
        if !log.is_remote(offset) {
            return Ok(None);
        }
        let tiered = TieredLog { log: &log, remote: &remote };
        let part = tiered.part_at(offset).ok_or_else(|| no_segment(offset))?;
        let mut window = self.blame(&part.segment, self.cut(replica, &part, size, after).await)?;
        window.leader_epoch = log.epochs.epoch_for_offset(window.offsets.end - 1);
        if is_committed && window.has_transactions {
            window.aborted = self.aborted_in(tiered, window.offsets.clone()).await?;
        }
        Ok(Some(window))
    }

    async fn aborted_in(&self, tiered: TieredLog<'_>, offsets: Range<i64>) -> Result<Vec<AbortedTxn>> {
        let mut search = AbortSearch::new(offsets.clone());
        for part in tiered.parts_from(offsets.start) {
            let part = part.map_err(no_segment)?;
            if !part.segment.has_no_aborts {
                let index = self.index(&part.segment, Index::Transactions).await;
                self.blame(&part.segment, index.and_then(|index| Ok(search.take_index(&part, &index)?)))?;
            }
            if search.is_done {
                return Ok(search.found);
            }
            tokio::task::coop::consume_budget().await;
        }
        let log = tiered.log.clone();
        search.take(tokio::task::spawn_blocking(move || log.aborted_transactions(offsets.start, offsets.end)).await??);
        Ok(search.found)
    }

    /// The first batches of `part`, without their aborted transactions.
    pub(super) async fn cut(
        &self,
        replica: &Replica,
        part: &Part,
        size: usize,
        after: Option<(Uuid, u64)>,
    ) -> Result<Window> {
        let segment = &part.segment;
        replica.meters.mark(TopicMeter::RemoteFetchRequests, 1);
        let (mut position, mut is_exact) = match after {
            Some((id, position)) if id == segment.key.id => (position, true),
            _ if part.offsets.start == segment.offsets.start => (0, true),
            _ => (segment.position_of(part.offsets.start, &self.index(segment, Index::Offset).await?), false),
        };
        let (manifest, mut end) = (self.cached(segment).await?.manifest, 0);
        loop {
            let bytes = self.store.read(segment, &manifest, position..end.max(position + size as u64)).await?;
            replica.meters.mark(TopicMeter::RemoteFetchBytes, bytes.len());
            self.fetch_quota.lock().record(bytes.len(), self.clock.now().mono_ms);
            match Window::cut(part, position, is_exact, bytes)? {
                Cut::Window(window) => return Ok(window),
                Cut::Needs(next) => {
                    (is_exact, position, end) = (is_exact || next.start > position, next.start, next.end)
                }
            }
        }
    }
}
