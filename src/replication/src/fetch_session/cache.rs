//! A shard of the session cache: a bounded number of sessions, and which of them is evicted for a new one
//! (`FetchSessionCacheShard`).
//!
//! Owned by [`super::FetchSessions`]. A look-up takes no lock. The shard keeps no eviction order, because every fetch
//! would have to update it. A full shard compares its sessions instead when a new one is requested.
//!
//! Invariant: the shard's lock and a session's lock are never held together.

use super::session::Session;
use super::{MIN_EVICTION_MS, SESSION_ID_RANGE};
use arc_swap::ArcSwap;
use imbl::OrdMap;
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_base::sync::lock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};

/// How long a session whose connection has closed is kept after its last fetch.
pub(super) const DISCONNECTED_EXPIRY_MS: u64 = 30_000;
/// The same for any other session. This is the default of `connections.max.idle.ms`.
pub(super) const IDLE_EXPIRY_MS: u64 = 600_000;

/// How likely a session is to be used again, in the order of eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Liveness {
    Disconnected { last_used_ms: u64 },
    Idle { last_used_ms: u64 },
    InUse,
}

/// The eviction order of sessions in use: followers' sessions rank higher, then those with more partitions.
type Priority = (bool, usize);

/// A session, and the values that an eviction compares without its lock.
#[derive(Debug)]
pub(super) struct Entry<H> {
    /// `None` once the session is closed.
    pub(super) session: Mutex<Option<Session<H>>>,
    /// Whether an authorized follower created the session.
    pub(super) privileged: bool,
    /// Whether the session's connection has closed since its last fetch began.
    pub(super) is_disconnected: AtomicBool,
    created_ms: u64,
    last_used_ms: AtomicU64,
    /// The partitions that the node's total includes for this session. It changes only under the session's lock.
    size: AtomicUsize,
    /// The same for its memory.
    bytes: AtomicUsize,
}

impl<H> Entry<H> {
    pub(super) fn new(session: Session<H>, bytes: usize, privileged: bool, now: Now) -> Entry<H> {
        Entry {
            size: AtomicUsize::new(session.len()),
            session: Mutex::new(Some(session)),
            bytes: AtomicUsize::new(bytes),
            privileged,
            is_disconnected: AtomicBool::new(false),
            created_ms: now.mono_ms,
            last_used_ms: AtomicU64::new(now.mono_ms),
        }
    }

    pub(super) fn size(&self) -> usize {
        self.size.load(Relaxed)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    pub(super) fn liveness(&self, now: Now) -> Liveness {
        let last_used_ms = self.last_used_ms.load(Relaxed);
        if self.is_disconnected.load(Relaxed) {
            Liveness::Disconnected { last_used_ms }
        } else if now.mono_ms.saturating_sub(last_used_ms) > MIN_EVICTION_MS {
            Liveness::Idle { last_used_ms }
        } else {
            Liveness::InUse
        }
    }

    pub(super) fn is_expired(&self, now: Now) -> bool {
        match self.liveness(now) {
            Liveness::Disconnected { last_used_ms } => now.mono_ms > last_used_ms + DISCONNECTED_EXPIRY_MS,
            Liveness::Idle { last_used_ms } => now.mono_ms > last_used_ms + IDLE_EXPIRY_MS,
            Liveness::InUse => false,
        }
    }

    /// Notes a use, and the session's size. The caller holds the session's lock.
    pub(super) fn touch(&self, session: &Session<H>, now: Now) {
        self.size.store(session.len(), Relaxed);
        self.bytes.store(session.bytes(), Relaxed);
        self.is_disconnected.store(false, Relaxed);
        self.last_used_ms.store(now.mono_ms, Relaxed);
    }

    fn priority(&self) -> Priority {
        (self.privileged, self.size())
    }

    /// Whether a new session may evict this one. A recent session can be evicted only if it belongs to a consumer and
    /// the new one to a follower.
    fn is_evictable_by(&self, new @ (is_privileged, _): Priority) -> bool {
        let is_old = self.last_used_ms.load(Relaxed).saturating_sub(self.created_ms) > MIN_EVICTION_MS;
        (is_old || is_privileged && !self.privileged) && self.priority() < new
    }
}

#[derive(Debug)]
pub(super) struct CacheShard<H> {
    number: i32,
    slots: usize,
    sessions: ArcSwap<OrdMap<i32, Arc<Entry<H>>>>,
    /// The source of ids. Its lock is held while `sessions` is replaced.
    writer: Mutex<Rng>,
}

impl<H> CacheShard<H> {
    pub(super) fn new(number: i32, slots: usize, rng: Rng) -> CacheShard<H> {
        CacheShard { number, slots, sessions: ArcSwap::default(), writer: Mutex::new(rng) }
    }

    pub(super) fn len(&self) -> usize {
        self.sessions.load().len()
    }

    pub(super) fn entries(&self) -> Arc<OrdMap<i32, Arc<Entry<H>>>> {
        self.sessions.load_full()
    }

    #[cfg(test)]
    pub(super) fn count_partitions(&self) -> usize {
        self.sessions.load().values().map(|entry| lock(&entry.session).as_ref().map_or(0, Session::len)).sum()
    }

    pub(super) fn get(&self, id: i32) -> Option<Arc<Entry<H>>> {
        self.sessions.load().get(&id).cloned()
    }

    /// Whether a new session would get a slot now. A client that gets none asks with every fetch, so this takes no
    /// lock.
    pub(super) fn admits(&self, new: Priority, now: Now) -> bool {
        self.len() < self.slots || self.victim(new, now).is_some()
    }

    /// Returns the new session's id, and the session that it has evicted. `None` if there is no slot for it.
    pub(super) fn insert(&self, entry: Entry<H>, now: Now) -> Option<(i32, Option<(i32, Arc<Entry<H>>)>)> {
        let mut rng = lock(&self.writer);
        let mut sessions = OrdMap::clone(&self.sessions.load());
        let evicted = if sessions.len() < self.slots {
            None
        } else {
            sessions.remove_with_key(&self.victim(entry.priority(), now)?)
        };
        let id = self.new_id(&mut rng);
        sessions.insert(id, Arc::new(entry));
        self.sessions.store(Arc::new(sessions));
        Some((id, evicted))
    }

    /// Returns a random, positive, unused id. The loop ends quickly, because there are far more ids than slots.
    fn new_id(&self, rng: &mut Rng) -> i32 {
        let low = (self.number * SESSION_ID_RANGE).max(1);
        let high = self.number.saturating_add(1).saturating_mul(SESSION_ID_RANGE);
        loop {
            let id = low + rng.below((high - low) as u64) as i32;
            if self.get(id).is_none() {
                return id;
            }
        }
    }

    /// Returns the id of the session that a new one may evict.
    fn victim(&self, new: Priority, now: Now) -> Option<i32> {
        let sessions = self.sessions.load();
        let (liveness, id) = sessions.iter().map(|(id, entry)| (entry.liveness(now), *id)).min()?;
        if liveness != Liveness::InUse {
            return Some(id);
        }
        let evictable = sessions.iter().filter(|(_, entry)| entry.is_evictable_by(new));
        evictable.min_by_key(|(_, entry)| entry.priority()).map(|(id, _)| *id)
    }

    pub(super) fn remove(&self, id: i32) -> Option<Arc<Entry<H>>> {
        let _writer = lock(&self.writer);
        let (entry, sessions) = self.sessions.load().extract(&id)?;
        self.sessions.store(Arc::new(sessions));
        Some(entry)
    }
}
