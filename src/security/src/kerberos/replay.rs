//! The replay cache, which holds accepted authenticators while their timestamps are within the clock skew.
//!
//! Invariants
//! - No authenticator is accepted twice. A full cache rejects logins instead of evicting entries early. An
//!   authenticator that is no newer than an evicted one is rejected too, so setting the clock back or raising the skew
//!   allows no replay.
//! - Nothing is evicted while at most 1 % of the capacity is used. A node whose clock was ahead has accepted few logins
//!   in that time, so it accepts all clients as soon as its clock is corrected.
//! - A client holds no more entries than are still free, so one client can use at most half of the capacity.
//!
//! As in Java, the cache is in memory, and is empty after a restart. It has no timer: each login evicts old entries.

use super::name::Principal;
use aws_lc_rs::digest::{SHA256, digest};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The capacity of the cache. With the usual skew of five minutes, it allows a sustained 3,300 logins per second.
const ENTRIES_MAX: usize = 1_000_000;
/// Limits the evictions per login, so that the first login after a burst does not hold the lock for long.
const REMOVALS_PER_LOGIN_MAX: usize = 1_000;

pub(crate) struct ReplayCache {
    entries_max: usize,
    seen: Mutex<Seen>,
}
opaque!(ReplayCache);

struct Seen {
    /// The client of each authenticator, by the authenticator's time and digest.
    authenticators: BTreeMap<(i64, [u8; 16]), ClientDigest>,
    counts: BTreeMap<ClientDigest, usize>,
    newest_evicted_ms: i64,
}

type ClientDigest = [u8; 8];

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReplayError {
    Seen,
    /// Entries of this age have been evicted, so a replay cannot be ruled out.
    TooOld,
    Full,
}

impl Default for ReplayCache {
    fn default() -> ReplayCache {
        ReplayCache::new()
    }
}

impl ReplayCache {
    pub(crate) const fn new() -> ReplayCache {
        ReplayCache::with_capacity(ENTRIES_MAX)
    }

    pub(super) const fn with_capacity(entries_max: usize) -> ReplayCache {
        let seen = Seen { authenticators: BTreeMap::new(), counts: BTreeMap::new(), newest_evicted_ms: i64::MIN };
        ReplayCache { entries_max, seen: Mutex::new(seen) }
    }

    /// Records an authenticator, and may evict those created before `earliest_ms`. `sealed` is its ciphertext, which
    /// cannot be modified without the session key.
    pub(super) fn insert(
        &self,
        client: &Principal,
        sealed: &[u8],
        made_ms: i64,
        earliest_ms: i64,
    ) -> Result<(), ReplayError> {
        let key = (made_ms, short_digest(sealed));
        let client = short_digest(client.to_string().as_bytes());
        let mut seen = self.seen.lock();
        seen.evict_before(earliest_ms, self.entries_max / 100);
        if made_ms <= seen.newest_evicted_ms {
            return Err(ReplayError::TooOld);
        }
        if seen.authenticators.contains_key(&key) {
            return Err(ReplayError::Seen);
        }
        let free = self.entries_max - seen.authenticators.len();
        if seen.counts.get(&client).copied().unwrap_or(0) >= free {
            return Err(ReplayError::Full);
        }
        seen.authenticators.insert(key, client);
        *seen.counts.entry(client).or_default() += 1;
        Ok(())
    }
}

impl Seen {
    fn evict_before(&mut self, earliest_ms: i64, entries_kept: usize) {
        for _ in 0..self.authenticators.len().saturating_sub(entries_kept).min(REMOVALS_PER_LOGIN_MAX) {
            let Some(oldest) = self.authenticators.first_entry().filter(|oldest| oldest.key().0 < earliest_ms) else {
                return;
            };
            self.newest_evicted_ms = oldest.key().0;
            if let Entry::Occupied(mut count) = self.counts.entry(oldest.remove()) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
    }
}

fn short_digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let hash = digest(&SHA256, bytes);
    std::array::from_fn(|at| hash.as_ref()[at])
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_seed_runner::fuzz::cases;
    use std::collections::BTreeSet;

    fn client(number: u64) -> Principal {
        Principal::new(&[&number.to_string()], "R")
    }

    #[test]
    fn one_client_gets_half_of_the_capacity_and_a_full_cache_evicts_nothing_early() {
        let cache = ReplayCache::with_capacity(100);
        let admitted = (0..100).filter(|login| cache.insert(&client(0), &[*login], 10, 0).is_ok());
        assert_eq!(admitted.count(), 50);
        for other in 1..=50 {
            assert_eq!(cache.insert(&client(other), &other.to_be_bytes(), 20, 0), Ok(()));
        }
        assert_eq!(cache.insert(&client(51), b"new", 20, 10), Err(ReplayError::Full));
        assert_eq!(cache.insert(&client(0), &[0], 10, 10), Err(ReplayError::Seen));

        assert_eq!(cache.insert(&client(0), b"later", 30, 21), Ok(()));
        let seen = cache.seen.lock();
        assert_eq!((seen.authenticators.len(), seen.counts.len()), (2, 2));
    }

    #[test]
    fn logins_succeed_after_a_fast_clock_is_corrected() {
        let cache = ReplayCache::new();
        for now_ms in [1_000, 2_000, 3_000, 10] {
            assert_eq!(cache.insert(&client(0), b"login", now_ms, now_ms - 5), Ok(()));
        }
        assert_eq!(cache.insert(&client(0), b"login", 1_000, 995), Err(ReplayError::Seen));
    }

    #[test]
    fn fuzz_replays_under_a_clock_that_jumps() {
        cases("replays", 50, |rng| {
            let cache = ReplayCache::with_capacity(20);
            let mut accepted = BTreeSet::new();
            let mut now_ms = 0;
            for _ in 0..200 {
                now_ms += rng.below(8) as i64 - 3;
                let (made_ms, sender) = (now_ms + rng.below(11) as i64 - 5, rng.below(3));
                if cache.insert(&client(sender), &[sender as u8], made_ms, now_ms - 5).is_ok() {
                    assert!(accepted.insert((made_ms, sender)));
                }
                let seen = cache.seen.lock();
                assert!(seen.authenticators.len() <= 20);
                assert_eq!(seen.counts.values().sum::<usize>(), seen.authenticators.len());
            }
            assert!(!accepted.is_empty());
        });
    }
}
