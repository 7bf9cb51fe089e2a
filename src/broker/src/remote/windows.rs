//! What readers get of remote storage: windows of batches in memory, which are loaded in the background.
//! [`WindowCache`] decides what is loaded and kept; this file runs the loads.
//!
//! A reader never waits here. It asks, and if its window is not there, that is loaded and the reader asks again. A load
//! outlasts the request that began it, so a store that is slower than `remote.fetch.max.wait.ms` is still read.

use super::caches::{Download, Windows};
use super::manager::{READ, RemoteLogManager, key_of};
use crate::replica::Replica;
use crate::time::{self, Instant};
use bytes::Bytes;
use ottla_storage::log::LogSnapshot;
use ottla_storage::remote_log::{FAILURE_PAUSE_MS, Load, Loaded, Span, Window};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The bounds of a window that is loaded on demand. Between them it has the size of one answer.
pub(super) const WINDOW_BYTES_MIN: usize = 1 << 20;
const WINDOW_BYTES_MAX: usize = 16 << 20;
pub(super) const FAILURE_PAUSE: Duration = Duration::from_millis(FAILURE_PAUSE_MS);
/// Until a reader asks again although no load has ended: the quota, or the room, may allow one by then.
const ASK_INTERVAL: Duration = Duration::from_millis(100);

/// Where the records from an offset on are.
#[derive(Debug)]
pub enum Source {
    /// In the local segments, from this offset on.
    Local(i64),
    Remote(Arc<Window>),
    /// Not at hand yet.
    Pending,
}

/// Tells a reader when to ask again. It has to be made before the reader asks.
#[derive(Debug)]
pub struct Loads(watch::Receiver<()>);

impl Loads {
    pub async fn next(&mut self) {
        let _ = time::timeout(ASK_INTERVAL, self.0.changed()).await;
    }
}

impl RemoteLogManager {
    pub fn loads(&self) -> Loads {
        Loads(self.loads.subscribe())
    }

    /// Reads that run or wait.
    pub fn pending_reads(&self) -> usize {
        self.windows.lock().loading()
    }

    /// For a reader of `log`, which is a view of `replica`, who takes `max_bytes` at a time.
    pub fn source(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        log: &LogSnapshot,
        mut offset: i64,
        max_bytes: usize,
        is_committed: bool,
    ) -> Source {
        let readers = (key_of(replica), is_committed);
        let now_ms = self.clock.now().mono_ms;
        let is_within_quota = || !self.fetch_quota.lock().is_exceeded(now_ms);
        let may_load = |windows: &Windows| windows.loading() < self.limits.load().reads_max && is_within_quota();
        let part_at =
            |offset| self.with_tiered(replica, log, |it| it.part_at(offset)).filter(|_| log.is_remote(offset));
        let mut windows = self.windows.lock();
        while log.is_remote(offset) {
            let Some(window) = windows.read((readers, offset), &log.epochs, now_ms) else {
                let size = max_bytes.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
                if let Some(load) = windows.demand((readers, offset), size, may_load, now_ms) {
                    self.begin_load(replica, load);
                }
                return Source::Pending;
            };
            offset = window.offsets.end;
            if window.size() > 0 {
                if let Some(load) = windows.advance(readers, &window, part_at, may_load, now_ms) {
                    self.begin_load(replica, load);
                }
                let start = |span: &Span| is_within_quota().then(|| self.begin_prefetch(replica, span));
                windows.prefetch((readers, offset), part_at, start, now_ms);
                return Source::Remote(window);
            }
        }
        Source::Local(offset)
    }

    /// As [`RemoteLogManager::source`], but waits for the store up to `deadline`.
    pub async fn source_by(self: &Arc<Self>, replica: &Arc<Replica>, offset: i64, deadline: Instant) -> Source {
        let mut loads = self.loads();
        loop {
            match self.source(replica, &replica.view().log, offset, 0, false) {
                Source::Pending if Instant::now() < deadline => loads.next().await,
                source => return source,
            }
        }
    }

    fn begin_load(self: &Arc<Self>, replica: &Arc<Replica>, load: Load<Download>) {
        let this = Arc::clone(self);
        let replica = Arc::clone(replica);
        self.runtime.spawn(async move {
            let Load { place, size, after, prefetch } = load;
            // The prefetch needs a reader's turn too, so none is held while it is awaited.
            let prefetched = match prefetch {
                Some((span, mut download)) => (&mut download.0).await.ok().flatten().map(|bytes| (span, bytes)),
                None => None,
            };
            let limits = this.limits.load_full();
            let _turn = limits.readers.acquire().await;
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

    fn begin_prefetch(self: &Arc<Self>, replica: &Arc<Replica>, span: &Span) -> Download {
        let this = Arc::clone(self);
        let replica = Arc::clone(replica);
        let span = span.clone();
        Download(self.runtime.spawn(async move {
            let limits = this.limits.load_full();
            let _turn = limits.readers.acquire().await;
            let manifest = this.manifest(&span.part.segment).await.ok()?;
            if manifest.chunk_bytes() != span.chunk_bytes {
                return None;
            }
            this.download(&replica, &manifest, &span).await.ok()
        }))
    }
}
