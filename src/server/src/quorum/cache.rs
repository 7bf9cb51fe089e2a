//! The published metadata image.

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use ottla_metadata::changes::Changes;
use ottla_metadata::image::MetadataImage;
use ottla_metadata::registration::Endpoint;
use ottla_net::time::{self, Instant};
use std::sync::atomic::{AtomicBool, AtomicI16, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

/// The cluster's metadata as handlers see it.
#[derive(Debug)]
pub struct MetadataCache {
    image: ArcSwap<MetadataImage>,
    latest: ArcSwap<MetadataImage>,
    applied: watch::Sender<i64>,
    kraft_version: AtomicI16,
    permissions_offset: AtomicI64,
    watcher: OnceLock<Watcher>,
    /// The number and the end of the broker's last lease.
    lease: ArcSwapOption<(u64, Instant)>,
    is_lease_suspended: AtomicBool,
}

type OnCommit = dyn Fn(&MetadataImage, &Changes) + Send + Sync;

struct Watcher(Box<OnCommit>);

impl std::fmt::Debug for Watcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Watcher")
    }
}

impl MetadataCache {
    pub fn new() -> Arc<MetadataCache> {
        Arc::new(MetadataCache {
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            latest: ArcSwap::from_pointee(MetadataImage::empty()),
            applied: watch::Sender::new(-1),
            kraft_version: AtomicI16::new(0),
            permissions_offset: AtomicI64::new(-1),
            watcher: OnceLock::new(),
            lease: ArcSwapOption::empty(),
            is_lease_suspended: AtomicBool::new(false),
        })
    }

    /// Returns the current image.
    pub fn image(&self) -> Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// Returns the current image, for a caller that keeps it.
    pub fn image_full(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Returns the current image, or the next one while this node is applying it. Replicas may already have their roles
    /// from the next one, so responses that name a new leader use it.
    pub fn latest(&self) -> Guard<Arc<MetadataImage>> {
        self.latest.load()
    }

    /// Returns the number of the broker's [lease](ottla_replication::lease), or `None` if other brokers may
    /// serve in place of its coordinators. The number changes after any time without a lease.
    pub fn lease(&self) -> Option<u64> {
        self.lease.load().as_deref().filter(|(_, end)| Instant::now() < *end).map(|(number, _)| *number)
    }

    /// Sets the end of the lease. Only the task that sends heartbeats calls this.
    pub fn set_lease_end(&self, end: Instant) {
        let number = self.lease().unwrap_or_else(|| self.lease.load().as_deref().map_or(0, |(last, _)| last + 1));
        self.lease.store(Some(Arc::new((number, end))));
    }

    /// Whether the broker has no lease, and its next one needs all metadata that is committed by now.
    pub(crate) fn is_lease_suspended(&self) -> bool {
        self.is_lease_suspended.load(Ordering::Acquire)
    }

    /// Call this after [`MetadataCache::set_lease_end`], and before the next heartbeat is sent.
    pub fn set_lease_suspended(&self, is_suspended: bool) {
        self.is_lease_suspended.store(is_suspended, Ordering::Release);
    }

    /// Whether `broker` still has `endpoint`. If not, a connection to that endpoint may have reached another broker.
    pub fn has_endpoint(&self, broker: i32, listener: &str, endpoint: &Endpoint) -> bool {
        self.latest().broker(broker).and_then(|broker| broker.listeners.get(listener)) == Some(endpoint)
    }

    /// Waits until the latest image is published, for at most `wait`.
    pub(crate) async fn wait_for_latest(&self, wait: Duration) {
        let offset = self.latest().last_offset();
        if offset > self.applied() {
            // After a timeout, the caller continues with the current image.
            let _ = time::timeout(wait, self.wait_applied(offset)).await;
        }
    }

    pub(crate) fn kraft_version(&self) -> i16 {
        self.kraft_version.load(Ordering::Relaxed)
    }

    /// The last offset of the latest image that may have changed what a principal is allowed to do.
    pub(crate) fn permissions_offset(&self) -> i64 {
        self.permissions_offset.load(Ordering::Acquire)
    }

    /// Makes fetch sessions check their permissions again. The authorizer must already follow `image`.
    pub fn on_permissions_changed(&self, image: &MetadataImage) {
        self.permissions_offset.store(image.last_offset(), Ordering::Release);
    }

    /// Offset of the last record that this node has applied.
    pub fn applied(&self) -> i64 {
        *self.applied.borrow()
    }

    /// A channel with the offset of the last record that this node has applied.
    pub fn subscribe(&self) -> watch::Receiver<i64> {
        self.applied.subscribe()
    }

    /// Returns when this node has applied the record at `offset`. False when the node stops before.
    pub async fn wait_applied(&self, offset: i64) -> bool {
        self.applied.subscribe().wait_for(|applied| *applied >= offset).await.is_ok()
    }

    /// Sets the only watcher, which sees each change before any part of the node follows it.
    pub(crate) fn watch_commits(&self, watcher: impl Fn(&MetadataImage, &Changes) + Send + Sync + 'static) {
        self.watcher.get_or_init(|| Watcher(Box::new(watcher)));
    }

    pub fn on_committed(&self, image: &MetadataImage, changes: &Changes) {
        if let Some(Watcher(watcher)) = self.watcher.get() {
            watcher(image, changes);
        }
    }

    /// Makes `image` the latest one: this node begins to apply it.
    pub fn announce(&self, image: Arc<MetadataImage>) {
        self.latest.store(image);
    }

    /// Publishes an image that this node has applied.
    pub fn publish(&self, image: Arc<MetadataImage>, kraft_version: i16) {
        let offset = image.last_offset();
        self.kraft_version.store(kraft_version, Ordering::Relaxed);
        self.image.store(image);
        self.applied.send_replace(offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_metadata::loader::MetadataLoader;

    #[tokio::test]
    async fn the_wait_for_the_latest_image_ends_when_it_is_published() {
        let cache = MetadataCache::new();
        let mut loader = MetadataLoader::new(MetadataImage::empty());
        loader.advance(7, 1, 0);
        let image = Arc::new(loader.image().clone());
        let minute = Duration::from_secs(60);
        cache.wait_for_latest(minute).await;
        cache.announce(Arc::clone(&image));
        assert_eq!((cache.latest().last_offset(), cache.image().last_offset()), (7, -1));
        cache.wait_for_latest(Duration::ZERO).await;
        assert_eq!(cache.applied(), -1, "the wait timed out before the image was published");
        let waiting = tokio::spawn({
            let cache = Arc::clone(&cache);
            async move {
                cache.wait_for_latest(minute).await;
                cache.image().last_offset()
            }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        cache.publish(image, 1);
        assert_eq!(waiting.await.unwrap(), 7);
    }
}
