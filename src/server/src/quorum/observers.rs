//! Tracks the fetch progress of the brokers that follow the metadata log, for DescribeQuorum
//! (`LeaderState.observerStates`).
//!
//! Written by connections when they fetch, read by the controller's thread. Controllers without a vote are known to
//! raft.

use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_controller::raft::node::ReplicaState;
use ottla_controller::wire::QuorumReplica;
use std::collections::BTreeMap;

/// `LeaderState.OBSERVER_SESSION_TIMEOUT_MS`.
const SESSION_MS: u64 = 300_000;
/// The maximum number of observers that are remembered. Kafka has no bound.
const OBSERVERS_MAX: usize = 10_000;

/// The observers that have fetched from this controller, and how far each is.
#[derive(Debug, Default)]
pub struct Observers(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// The leader epoch in which these observers have fetched.
    epoch: i32,
    replicas: BTreeMap<(i32, Uuid), ReplicaState>,
}

impl Known {
    fn expire(&mut self, now: Now) {
        self.replicas.retain(|_, replica| now.mono_ms.saturating_sub(replica.heard_ms) < SESSION_MS);
    }
}

impl Observers {
    /// Notes a fetch of the node `id` at `offset`, while the log ends at `log_end`.
    pub(crate) fn fetched(&self, epoch: i32, id: i32, directory_id: Uuid, offset: i64, log_end: i64, now: Now) {
        let mut known = self.0.lock();
        if known.epoch != epoch {
            *known = Known { epoch, replicas: BTreeMap::new() };
        }
        if known.replicas.len() >= OBSERVERS_MAX && !known.replicas.contains_key(&(id, directory_id)) {
            known.expire(now);
            if known.replicas.len() >= OBSERVERS_MAX {
                return;
            }
        }
        let new = || ReplicaState::new(directory_id, 0, now);
        let replica = known.replicas.entry((id, directory_id)).or_insert_with(new);
        replica.heard_ms = now.mono_ms;
        replica.on_response(Some(offset), log_end, now);
    }

    /// The observers that have fetched lately from the leader of `epoch`.
    pub(crate) fn list(&self, epoch: i32, now: Now) -> Vec<QuorumReplica> {
        let mut known = self.0.lock();
        known.expire(now);
        if known.epoch != epoch {
            return Vec::new();
        }
        let describe = |(&(id, directory_id), replica): (&(i32, Uuid), &ReplicaState)| QuorumReplica {
            id,
            directory_id,
            log_end_offset: replica.log_end_offset,
            last_fetch_timestamp: replica.last_fetch_ms,
            last_caught_up_timestamp: replica.last_caught_up_ms,
        };
        known.replicas.iter().map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_observers_are_listed_with_their_progress() {
        let at = |ms: u64| Now { mono_ms: ms, wall_ms: 1_000_000 + ms as i64, ahead_ms: 0 };
        let observers = Observers::default();
        observers.fetched(3, 7, Uuid::from_u128(1), 5, 9, at(10));
        observers.fetched(3, 8, Uuid::from_u128(2), 9, 9, at(20));
        observers.fetched(3, 7, Uuid::from_u128(1), 9, 12, at(30));
        let seen: Vec<_> = observers
            .list(3, at(40))
            .into_iter()
            .map(|r| (r.id, r.log_end_offset, r.last_fetch_timestamp, r.last_caught_up_timestamp))
            .collect();
        assert_eq!(seen, [(7, 9, 1_000_030, 1_000_010), (8, 9, 1_000_020, 1_000_020)]);
        assert!(observers.list(4, at(40)).is_empty(), "observers of another leader epoch are not listed");
        assert_eq!(observers.list(3, at(SESSION_MS + 25)).len(), 1);
    }

    #[test]
    fn expired_observers_make_way_for_a_new_one() {
        let (observers, start) = (Observers::default(), Now::default());
        (0..OBSERVERS_MAX).for_each(|disk| observers.fetched(3, 7, Uuid::from_u128(disk as u128), 0, 0, start));
        let later = start.plus_ms(SESSION_MS);
        observers.fetched(3, 8, Uuid::from_u128(1), 0, 0, later);
        assert_eq!(Vec::from_iter(observers.list(3, later).iter().map(|replica| replica.id)), [8]);
    }
}
