//! Loads a window of batches from the store, by way of the segment's manifest and indexes (`RemoteLogReader`).

use super::caches::Cached;
use super::manager::{RemoteLogManager, key_of, no_segment};
use crate::replica::Replica;
use crate::telemetry::metrics::TopicMeter;
use bytes::Bytes;
use ottla_base::work_memory::Denied;
use ottla_storage::log::{AbortedTxn, LogSnapshot};
use ottla_storage::remote_log::{
    AbortSearch, Continuation, Loaded, Parsed, Part, Place, RemoteSegment, RemoteSegments, Span, TieredLog, Window,
    loading_bytes,
};
use ottla_store::{Error, Index, Manifest, Result};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;

/// The chunk size of compressed segments that every load is expected to handle.
const CHUNK_BYTES_USUAL: u64 = 4 << 20;
/// The most loads that are remembered as too large.
const TOO_LARGE_MAX: usize = 4096;

impl RemoteLogManager {
    async fn cached(&self, segment: &RemoteSegment) -> Result<Cached> {
        if let Some(cached) = self.indexes.lock().get(segment.key.id) {
            return Ok(cached);
        }
        let cached = Cached { manifest: Arc::new(self.store.manifest(segment).await?), indexes: Vec::new() };
        self.indexes.lock().put(segment.key.id, cached.clone(), self.limits.load().index_bytes_max);
        Ok(cached)
    }

    pub(super) async fn manifest(&self, segment: &RemoteSegment) -> Result<Arc<Manifest>> {
        Ok(self.cached(segment).await?.manifest)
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

    /// Adds the segment to an error, and drops its cached indexes, which may be the cause. The next read prefers
    /// another copy.
    pub(super) fn with_segment_context<T>(&self, segment: &RemoteSegment, result: Result<T>) -> Result<T> {
        result.map_err(|error| {
            self.indexes.lock().forget(segment.key.id);
            self.metadata.note_failure(&segment.key);
            Error(format!("the segment at offset {}: {error}", segment.offsets.start))
        })
    }

    /// Returns a view of the log and its remote segments. If none has `offset`, the metadata is read to its end first.
    pub(super) async fn view_at(&self, replica: &Replica, offset: i64) -> Result<(Arc<LogSnapshot>, RemoteSegments)> {
        let view_at = || (Arc::clone(&replica.view().log), self.metadata.segments(key_of(replica)));
        let (log, remote) = view_at();
        let offset = offset.max(log.log_start_offset);
        if !log.is_remote(offset) || (TieredLog { log: &log, remote: &remote }).part_at(offset).is_some() {
            return Ok((log, remote));
        }
        self.metadata.catch_up(key_of(replica)).await?;
        // Ignore the error: if the log cannot be repaired, the following read fails.
        let _ = self.reconcile(replica);
        Ok(view_at())
    }

    /// Loads about `size` bytes of batches at `place`. `after` is where the window before it has ended.
    pub(super) async fn load(
        &self,
        replica: &Replica,
        place: Place,
        size: usize,
        after: Option<Continuation>,
        prefetched: Option<(Span, Bytes)>,
    ) -> Result<Loaded> {
        let ((_, is_committed), offset) = place;
        let (log, remote) = self.view_at(replica, offset).await?;
        if !log.is_remote(offset) {
            return Ok(Loaded::Nothing);
        }
        let tiered = TieredLog { log: &log, remote: &remote };
        let part = tiered.part_at(offset).ok_or_else(|| no_segment(offset))?;
        // Another copy may have become the preferred one since the prefetch began.
        let prefetched = prefetched.filter(|(span, _)| span.part.segment.key.id == part.segment.key.id);
        if prefetched.is_none() {
            let manifest = self.with_segment_context(&part.segment, self.manifest(&part.segment).await)?;
            let held_bytes = Span::new(&part, 0, size, manifest.chunk_bytes()).map_or(0, |span| span.held_bytes());
            let bytes = loading_bytes(held_bytes, after.as_ref());
            if !self.windows.lock().grow(place, bytes, self.clock.now().mono_ms) {
                return Ok(Loaded::NoMemory(bytes, after));
            }
        }
        let (mut window, _oversized) =
            self.with_segment_context(&part.segment, self.read_window(replica, &part, size, after, prefetched).await)?;
        window.leader_epoch = log.epochs.epoch_for_offset(window.offsets.end - 1);
        if is_committed && window.has_transactions {
            window.aborted = self.aborted_in(tiered, window.offsets.clone()).await?;
        }
        Ok(Loaded::Window(window))
    }

    async fn aborted_in(&self, tiered: TieredLog<'_>, offsets: Range<i64>) -> Result<Vec<AbortedTxn>> {
        let mut search = AbortSearch::new(offsets.clone());
        for part in tiered.parts_from(offsets.start) {
            let part = part.map_err(no_segment)?;
            if !part.segment.has_no_aborts {
                let index = self.index(&part.segment, Index::Transactions).await;
                self.with_segment_context(
                    &part.segment,
                    index.and_then(|index| Ok(search.take_index(&part, &index)?)),
                )?;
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

    /// Returns the first batches of `part`, without their aborted transactions.
    pub(super) async fn read_window(
        &self,
        replica: &Replica,
        part: &Part,
        mut size: usize,
        after: Option<Continuation>,
        mut prefetched: Option<(Span, Bytes)>,
    ) -> Result<(Window, Option<SemaphorePermit<'_>>)> {
        let segment = &part.segment;
        let (mut position, mut is_exact, mut bytes) = match after {
            Some(after) if after.segment == segment.key.id => (after.position, true, after.rest),
            _ if part.offsets.start == segment.offsets.start => (0, true, Bytes::new()),
            _ => {
                let index = self.index(segment, Index::Offset).await?;
                (segment.position_of(part.offsets.start, &index), false, Bytes::new())
            }
        };
        let manifest = self.manifest(segment).await?;
        let admitted_bytes = size.max(manifest.chunk_bytes().min(CHUNK_BYTES_USUAL) as usize);
        let mut oversized = None;
        loop {
            // The bytes of a compressed chunk before `position` stay in memory with the others.
            let mut skipped_bytes = 0;
            if let Some(span) = Span::new(part, position + bytes.len() as u64, size, manifest.chunk_bytes()) {
                if span.held_bytes() > 2 * admitted_bytes {
                    // A load that waited with a permit could wait for another that does the same.
                    drop(oversized.take());
                    oversized = Some(self.admit_oversized(part, span.held_bytes()).await?);
                }
                let more = match prefetched.take().filter(|(own, _)| own.is_same(&span)) {
                    Some((_, more)) => more,
                    None => self.download(replica, &manifest, &span).await?,
                };
                if bytes.is_empty() {
                    skipped_bytes = span.held_bytes().saturating_sub(more.len());
                    bytes = more;
                } else {
                    bytes = [bytes, more].concat().into();
                }
            }
            match Window::parse(part, position, is_exact, bytes.clone())? {
                Parsed::Window(mut window) => {
                    window.held_bytes += skipped_bytes;
                    window.next.chunk_bytes = manifest.chunk_bytes();
                    self.too_large.lock().shift_remove(&(segment.key.id, part.offsets.start));
                    return Ok((window, oversized));
                }
                Parsed::Needs(next) => {
                    // A slice would hold the whole chunk while the next one is loaded.
                    bytes = Bytes::copy_from_slice(&bytes[(next.start - position) as usize..]);
                    let needed = (next.end - next.start) as usize;
                    if needed > 2 * admitted_bytes {
                        // Download its start again, so that the batch is not copied to be joined with it.
                        bytes = Bytes::new();
                    }
                    size = size.max(needed.saturating_sub(bytes.len()));
                    is_exact |= next.start > position;
                    position = next.start;
                }
            }
        }
    }

    async fn admit_oversized(&self, part: &Part, bytes: usize) -> Result<SemaphorePermit<'_>> {
        match u32::try_from(bytes).ok().filter(|_| bytes <= self.oversized_bytes_max) {
            Some(permits) => Ok(self.oversized.acquire_many(permits).await?),
            None => {
                let mut too_large = self.too_large.lock();
                too_large.insert((part.segment.key.id, part.offsets.start));
                if too_large.len() > TOO_LARGE_MAX {
                    too_large.shift_remove_index(0);
                }
                let denied = Denied::TooLarge { limit_bytes: self.oversized_bytes_max };
                Err(Error(format!("a batch or chunk of {bytes} bytes is corrupt, or cannot be read: {denied}")))
            }
        }
    }

    /// Whether an earlier load of `part` exceeded the memory limit. The cause may be a corrupt length, but a copy that
    /// has failed is chosen again only after all other copies have failed too.
    pub(super) fn was_too_large(&self, part: &Part) -> bool {
        self.too_large.lock().contains(&(part.segment.key.id, part.offsets.start))
    }

    pub(super) async fn download(&self, replica: &Replica, manifest: &Manifest, span: &Span) -> Result<Bytes> {
        replica.meters.mark(TopicMeter::RemoteFetchRequests, 1);
        let bytes = self.store.read(&span.part.segment, manifest, span.range.clone()).await?;
        replica.meters.mark(TopicMeter::RemoteFetchBytes, bytes.len());
        self.fetch_quota.lock().record(bytes.len(), self.clock.now().mono_ms);
        Ok(bytes)
    }
}
