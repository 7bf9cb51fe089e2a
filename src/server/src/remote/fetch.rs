//! Serves remote reads from windows of batches in memory. [`ottla_storage::remote_log::WindowCache`] decides what is
//! loaded, prefetched and evicted; this file runs the downloads.
//!
//! A reader never waits here: a miss starts a load, and the reader asks again. A load outlives the request that began
//! it, so a store that is slower than `remote.fetch.max.wait.ms` can still be read.
//!
//! Unlike in Kafka, an exceeded fetch quota stops only the downloads, and windows in memory are still served. A
//! response has only complete batches.

use super::caches::{INDEX_BYTES_MAX, Prefetch, Windows};
use super::manager::{READ, RemoteLogManager, key_of};
use crate::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_net::time::{self, Instant};
use ottla_storage::log::LogSnapshot;
use ottla_storage::remote_log::{FAILURE_PAUSE_MS, Load, Loaded, Span, Window};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A window that is loaded on demand has the size of one response, between this minimum and a fraction of the cache.
pub(super) const WINDOW_BYTES_MIN: usize = 1 << 20;
const WINDOW_DIVISOR: usize = 6;
pub(super) const FAILURE_PAUSE: Duration = Duration::from_millis(FAILURE_PAUSE_MS);
/// A reader asks again after this time even if no load has ended: the quota or the cache may allow one by then.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// The location of the records that start at an offset.
#[derive(Debug)]
pub enum Source {
    /// The records are in the local segments, from this offset on.
    Local(i64),
    Remote(Arc<Window>),
    /// The records are not loaded yet.
    Pending,
}

/// Tells a reader when to ask again. The reader must create it before it asks.
#[derive(Debug)]
pub(crate) struct Loads(watch::Receiver<()>);

impl Loads {
    pub(crate) async fn next(&mut self) {
        let _ = time::timeout(ASK_INTERVAL, self.0.changed()).await;
    }
}

impl RemoteLogManager {
    pub(crate) fn loads(&self) -> Loads {
        Loads(self.loads.subscribe())
    }

    /// Returns the name, the size and the bytes in use of each cache.
    pub(crate) fn budgets(&self) -> [(&'static str, usize, usize); 2] {
        let index_bytes = self.indexes.lock().bytes();
        let index_bytes_max = self.limits.load().index_bytes_max.min(INDEX_BYTES_MAX);
        let windows = self.windows.lock();
        [("remote_records", windows.bytes_max(), windows.bytes()), ("remote_indexes", index_bytes_max, index_bytes)]
    }

    /// Returns the number of reads that run or wait.
    pub fn pending_reads(&self) -> usize {
        self.windows.lock().loading()
    }

    /// Finds the records at `offset` of `log`, a view of `replica`, for a reader that takes `max_bytes` at a time.
    /// Fails if they cannot be loaded within the memory limit.
    pub(crate) fn source(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        mut offset: i64,
        max_bytes: usize,
        is_committed: bool,
    ) -> Result<Source, KafkaError> {
        let readers = (key_of(replica), is_committed);
        let now_ms = self.clock.now().mono_ms;
        let is_within_quota = || !self.fetch_quota.lock().is_exceeded(now_ms);
        let may_load = |windows: &Windows| windows.loading() < self.limits.load().reads_max && is_within_quota();
        let part_at =
            |offset| self.with_tiered(replica, log, |it| it.part_at(offset)).filter(|_| log.is_remote(offset));
        let mut windows = self.windows.lock();
        while log.is_remote(offset) {
            let Some(window) = windows.read((readers, offset), &log.epochs, now_ms) else {
                let size = max_bytes.min(windows.bytes_max() / WINDOW_DIVISOR).max(WINDOW_BYTES_MIN);
                if let Some(load) = windows.demand((readers, offset), size, may_load, now_ms) {
                    self.begin_load(replica, load);
                }
                // The load is repeated even then, because a corrupt object may have been restored.
                let is_too_large = part_at(offset).is_some_and(|part| self.was_too_large(&part));
                return if is_too_large { Err(KafkaError::MessageTooLarge) } else { Ok(Source::Pending) };
            };
            offset = window.offsets.end;
            if window.size() > 0 {
                if let Some(load) = windows.advance(readers, &window, part_at, may_load, now_ms) {
                    self.begin_load(replica, load);
                }
                let start = |span: &Span| is_within_quota().then(|| self.begin_prefetch(replica, span));
                windows.prefetch((readers, offset), part_at, start, now_ms);
                return Ok(Source::Remote(window));
            }
        }
        Ok(Source::Local(offset))
    }

    /// As `source`, but waits for the store up to `deadline`.
    pub(crate) async fn source_by(self: &Arc<Self>, replica: &Arc<Replica>, offset: i64, deadline: Instant) -> Source {
        let mut loads = self.loads();
        loop {
            match self.source(replica, &replica.view().log, offset, 0, false) {
                Ok(Source::Pending) if Instant::now() < deadline => loads.next().await,
                source => return source.unwrap_or(Source::Pending),
            }
        }
    }

    fn begin_load(self: &Arc<Self>, replica: &Arc<Replica>, load: Load<Prefetch>) {
        let this = Arc::clone(self);
        let replica = Arc::clone(replica);
        self.runtime.spawn(async move {
            let Load { place, size, after, prefetch } = load;
            // The prefetch needs a permit too, so hold none while waiting for it.
            let prefetched = match prefetch {
                Some((span, mut download)) => (&mut download.0).await.ok().flatten().map(|bytes| (span, bytes)),
                None => None,
            };
            let limits = this.limits.load_full();
            let _permit = limits.readers.acquire().await;
            let loaded = this.load(&replica, place, size, after, prefetched).await.unwrap_or_else(|error| {
                this.failed_for(READ, &replica, &error);
                Loaded::Nothing
            });
            this.windows.lock().finish(place, loaded, this.clock.now().mono_ms);
            this.loads.send_replace(());
            let is_release_due = this.windows.lock().take_release();
            if is_release_due {
                ottla_os::memory::release();
            }
        });
    }

    fn begin_prefetch(self: &Arc<Self>, replica: &Arc<Replica>, span: &Span) -> Prefetch {
        let this = Arc::clone(self);
        let replica = Arc::clone(replica);
        let span = span.clone();
        Prefetch(self.runtime.spawn(async move {
            let limits = this.limits.load_full();
            let _permit = limits.readers.acquire().await;
            let manifest = this.manifest(&span.part.segment).await.ok()?;
            if manifest.chunk_bytes() != span.chunk_bytes {
                return None;
            }
            this.download(&replica, &manifest, &span).await.ok()
        }))
    }
}
