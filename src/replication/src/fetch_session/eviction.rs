//! Frees the memory of fetch sessions: expires abandoned ones, and evicts others for a session that does not fit.
//!
//! Invariant: the caller holds no session's lock, because closing a session takes that session's lock.

use super::cache::Liveness;
use super::{FetchSessions, Reader};
use ottla_base::clock::Now;
use ottla_base::sync::lock;
use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;

const WARNING_INTERVAL_MS: u64 = 600_000;
/// How long the result of a failed search for memory is reused. A consumer without a session asks with every fetch, and a
/// search visits all sessions.
pub(super) const SEARCH_INTERVAL_MS: u64 = 1_000;

impl<H: Clone> FetchSessions<H> {
    /// Makes the sessions of a closed connection the first to be evicted. They are not closed yet, because a client may
    /// continue its session on another connection.
    pub fn on_disconnected(&self, connection: usize) {
        let of_connection = (connection, 0)..=(connection, i32::MAX);
        let ids = Vec::from_iter(lock(&self.by_connection).range(of_connection).map(|(_, id)| *id));
        for entry in ids.into_iter().filter_map(|id| self.entry(id)) {
            let session = lock(&entry.session);
            if session.as_ref().is_some_and(|session| session.connection == Some(connection)) {
                entry.is_disconnected.store(true, Relaxed);
                self.next_search_ms.store(0, Relaxed);
            }
        }
    }

    /// Closes abandoned sessions. They do not count as evictions, which indicate a cache that is too small.
    pub fn expire(&self, now: Now) {
        for shard in &self.shards {
            for (id, _) in shard.entries().iter().filter(|(_, entry)| entry.is_expired(now)) {
                self.close(*id);
            }
        }
    }

    /// Evicts sessions until `bytes` more fit, and returns whether they do. Evicts nothing if that would not be enough.
    ///
    /// A session in use is evicted only if it is a consumer's and the memory is for a follower. Otherwise the evicted
    /// client would evict another one with its next fetch.
    pub(super) fn free_memory(&self, bytes: usize, reader: Reader, now: Now) -> bool {
        let mut missing = (self.used_bytes() + bytes).saturating_sub(self.bytes_max);
        if missing == 0 {
            return true;
        }
        let is_consumer = !reader.is_privileged();
        let has_searched = is_consumer && now.mono_ms < self.next_search_ms.load(Relaxed);
        if has_searched && self.evictable_bytes.load(Relaxed) < missing {
            return false;
        }
        let mut candidates = Vec::new();
        for shard in &self.shards {
            for (id, entry) in shard.entries().iter() {
                let liveness = entry.liveness(now);
                if liveness != Liveness::InUse || !is_consumer && !entry.privileged {
                    // Among sessions in use the largest go first, which disturbs the fewest consumers.
                    candidates.push((liveness, Reverse(entry.bytes()), *id));
                }
            }
        }
        let evictable_bytes: usize = candidates.iter().map(|(_, bytes, _)| bytes.0).sum();
        if evictable_bytes < missing {
            if is_consumer {
                self.evictable_bytes.store(evictable_bytes, Relaxed);
                self.next_search_ms.store(now.mono_ms + SEARCH_INTERVAL_MS, Relaxed);
            }
            self.warn_of_memory(now);
            return false;
        }
        candidates.sort_unstable();
        for (liveness, Reverse(bytes), id) in candidates {
            if liveness == Liveness::InUse {
                self.warn_of_memory(now);
            }
            self.evictions.fetch_add(self.close(id).into(), Relaxed);
            missing = missing.saturating_sub(bytes);
            if missing == 0 {
                break;
            }
        }
        true
    }

    fn warn_of_memory(&self, now: Now) {
        if self.is_warning_due(now) {
            tracing::warn!(
                "The fetch sessions in use need more than their {} bytes of memory ({} sessions with {} partitions are \
                 cached). Clients without a session send full fetch requests, which cost more CPU time. Raise \
                 memory.limit.bytes if the node has a memory limit, and otherwise queued.max.request.bytes.",
                self.bytes_max,
                self.sessions(),
                self.cached_partitions()
            );
        }
    }

    /// Warns once all slots are taken by sessions in use. Until then, a client finds a slot in another shard with one of
    /// its next fetches.
    pub(super) fn warn_of_slots(&self, now: Now) {
        if now.mono_ms >= self.next_warning_ms.load(Relaxed)
            && self.sessions() > 0
            && !self.shards.iter().any(|shard| shard.admits((false, 0), now))
            && self.is_warning_due(now)
        {
            tracing::warn!(
                "Cannot create a fetch session: all {} slots are in use. Clients without a session send full fetch \
                 requests, which cost more CPU time. Raise max.incremental.fetch.session.cache.slots.",
                self.sessions()
            );
        }
    }

    fn is_warning_due(&self, now: Now) -> bool {
        let postponed = |due_ms| (now.mono_ms >= due_ms).then_some(now.mono_ms + WARNING_INTERVAL_MS);
        self.next_warning_ms.try_update(Relaxed, Relaxed, postponed).is_ok()
    }
}
