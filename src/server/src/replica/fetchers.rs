//! Followers fetch from their leaders (`ReplicaFetcherManager`).
//!
//! Owner: the node. The metadata publisher assigns replicas to the tasks of `fetcher`, of which each leader has
//! `num.replica.fetchers`.
//!
//! Invariant: a replica is fetched by one task at a time. It is removed from the old task before it is added to the new one.

mod abandoned;
mod disk_work;
mod fetcher;

use super::Replica;
use super::manager::{Key, ReplicaManager};
use crate::peers::Dialer;
use crate::peers::fetch::Limits;
use crate::quorum::{ControllerHandle, MetadataCache};
use disk_work::Finished;
use fetcher::Fetcher;
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_metadata::changes::LocalReplicaChanges;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_replication::partition::{FetchPosition, Follow};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::Notify;

/// The backoff before a repair that failed with a disk error starts over, including its fetches.
const REPAIR_BACKOFF: Duration = Duration::from_secs(30);

/// Restarts a follower's log after the offsets that its leader has in remote storage.
pub trait RemoteStart: std::fmt::Debug + Send + Sync {
    /// Whether a follower with an empty log skips all tiered offsets (KIP-1023).
    fn skips_tiered(&self) -> bool;
    /// Starts the work in the background. The replica's fetch position changes when it is done.
    fn begin(self: Arc<Self>, replica: Arc<Replica>, asked: FetchPosition);
}

#[derive(Debug)]
pub struct Fetchers {
    node_id: i32,
    /// `inter.broker.listener.name`.
    listener: String,
    limits: Limits,
    /// `replica.fetch.backoff.ms`.
    backoff_ms_max: u64,
    socket_timeout: Duration,
    runtime: Handle,
    metadata: Arc<MetadataCache>,
    replicas: Arc<ReplicaManager>,
    controller: Arc<ControllerHandle>,
    dialer: Arc<Dialer>,
    remote: Option<Arc<dyn RemoteStart>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `num.replica.fetchers`.
    per_leader: usize,
    fetchers: HashMap<(i32, usize), Arc<Wanted>>,
    places: HashMap<Key, Place>,
}

/// The fetcher that a replica is assigned to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Place {
    /// The leader, and which of its fetchers.
    fetcher: (i32, usize),
    /// The epoch that is followed.
    leader_epoch: i32,
}

/// The replicas that one fetcher is to fetch.
#[derive(Debug, Default)]
struct Wanted {
    /// The assignments since the fetcher's last check. `None` removes a replica.
    changes: Mutex<BTreeMap<Key, Option<Arc<Replica>>>>,
    /// The results of [`disk_work`] that the fetcher has not taken.
    finished: Mutex<Vec<Finished>>,
    changed: Notify,
    /// Whether another fetcher has replaced this one.
    is_replaced: AtomicBool,
}

impl Wanted {
    fn change(&self, key: Key, replica: Option<Arc<Replica>>) {
        self.changes.lock().insert(key, replica);
        self.changed.notify_one();
    }

    /// Returns when there are changes that the fetcher has not taken.
    async fn has_changed(&self) {
        while self.changes.lock().is_empty()
            && self.finished.lock().is_empty()
            && !self.is_replaced.load(Ordering::Acquire)
        {
            self.changed.notified().await;
        }
    }
}

impl Fetchers {
    pub fn new(
        config: &BrokerConfig,
        runtime: Handle,
        metadata: Arc<MetadataCache>,
        replicas: Arc<ReplicaManager>,
        controller: Arc<ControllerHandle>,
        dialer: Arc<Dialer>,
        remote: Option<Arc<dyn RemoteStart>>,
    ) -> Arc<Fetchers> {
        let int = |key: ottla_config::Key<i32>| config.values.of(key);
        let millis = |key| Duration::from_millis(u64::try_from(int(key)).unwrap_or(0));
        let fetchers = Arc::new(Fetchers {
            node_id: config.node_id,
            listener: config.inter_broker_listener.clone(),
            limits: Limits {
                wait_ms_max: int(keys::REPLICA_FETCH_WAIT_MAX_MS),
                bytes_min: int(keys::REPLICA_FETCH_MIN_BYTES),
                bytes_max: int(keys::REPLICA_FETCH_RESPONSE_MAX_BYTES),
                partition_bytes_max: int(keys::REPLICA_FETCH_MAX_BYTES),
            },
            backoff_ms_max: u64::try_from(int(keys::REPLICA_FETCH_BACKOFF_MS)).unwrap_or(0),
            socket_timeout: millis(keys::REPLICA_SOCKET_TIMEOUT_MS),
            runtime,
            metadata,
            replicas,
            controller,
            dialer,
            remote,
            state: Mutex::new(State { per_leader: per_leader(config), ..State::default() }),
        });
        fetchers.runtime.spawn(boxed(Arc::clone(&fetchers).follow_moves()));
        fetchers
    }

    /// Notifies the fetchers of followers whose position has changed without a response, because a repair has started
    /// or ended, or because they have gone offline.
    async fn follow_moves(self: Arc<Self>) {
        loop {
            let moved = self.replicas.effects.moved_followers.take().await;
            let mut state = self.state.lock();
            for key in moved.into_keys() {
                let Some(replica) = self.replicas.get(key.0, key.1) else {
                    state.take(&key);
                    continue;
                };
                if let Some(wanted) = state.places.get(&key).and_then(|place| state.fetchers.get(&place.fetcher)) {
                    wanted.change(key, Some(replica));
                }
            }
        }
    }

    /// Installs the records that `replica` has fetched for its lost offsets. The fetcher continues with the other
    /// replicas meanwhile.
    async fn repair(self: Arc<Self>, replica: Arc<Replica>, asked: FetchPosition) {
        let replicas = Arc::clone(&self.replicas);
        let repaired = Arc::clone(&replica);
        if !tokio::task::spawn_blocking(move || replicas.repair(&repaired, &asked)).await.unwrap_or(false) {
            time::sleep(REPAIR_BACKOFF).await;
        }
        replica.with_partition(|partition, _| partition.resume_fetching());
        self.replicas.effects.moved_followers.add((replica.topic_id, replica.index), ());
    }

    /// Hands the results of [`disk_work`] to its fetcher.
    fn on_finished(self: &Arc<Self>, wanted: &Wanted, mut finished: Vec<Finished>) {
        // Start repairs here, because the fetcher may have been replaced, and a replica is not fetched until its repair
        // has run.
        for job in finished.iter_mut().filter(|job| matches!(job.follow, Ok(Follow::Repair))) {
            job.follow = Ok(Follow::On);
            self.runtime.spawn(boxed(Arc::clone(self).repair(Arc::clone(&job.replica), job.asked)));
        }
        wanted.finished.lock().append(&mut finished);
        wanted.changed.notify_one();
    }

    /// Assigns followers to their leaders' fetchers. The metadata publisher calls this after the replicas have their
    /// roles.
    pub fn assign(self: &Arc<Self>, local: &LocalReplicaChanges) {
        let mut state = self.state.lock();
        let gone = local.deletes.iter().map(|(topic, _, index)| (*topic, *index));
        for key in gone.chain(local.leaders.iter().map(|leader| (leader.topic_id, leader.index))) {
            state.take(&key);
        }
        for follower in &local.followers {
            let key = (follower.topic_id, follower.index);
            let leader = (follower.partition.leader, follower.partition.leader_epoch);
            match self.replicas.get(key.0, key.1).filter(|_| leader.0 >= 0) {
                Some(replica) => self.give(&mut state, key, leader, replica),
                None => state.take(&key),
            }
        }
    }

    /// Spreads the replicas over another number of fetchers for each leader, if it has changed.
    pub fn reconfigure(self: &Arc<Self>, config: &BrokerConfig) {
        let mut state = self.state.lock();
        let former = std::mem::replace(&mut state.per_leader, per_leader(config));
        if former == state.per_leader {
            return;
        }
        let leader = |place: &Place| (place.fetcher.0, place.leader_epoch);
        let places: Vec<_> = state.places.iter().map(|(key, place)| (*key, leader(place))).collect();
        for (key, leader) in places {
            if let Some(replica) = self.replicas.get(key.0, key.1) {
                self.give(&mut state, key, leader, replica);
            }
        }
    }

    /// Replaces all fetchers, because any of them may be blocked on a hung log directory. The replicas in that
    /// directory get no new fetcher.
    pub fn replace_all(self: &Arc<Self>) {
        let mut state = self.state.lock();
        let places: Vec<(Key, Place)> = state.places.iter().map(|(key, place)| (*key, *place)).collect();
        places.iter().for_each(|(key, _)| state.take(key));
        for wanted in std::mem::take(&mut state.fetchers).into_values() {
            wanted.is_replaced.store(true, Ordering::Release);
            wanted.changed.notify_one();
        }
        for (key, place) in places {
            if let Some(replica) =
                self.replicas.get(key.0, key.1).filter(|it| !self.replicas.directories().hangs_for(it))
            {
                self.give(&mut state, key, (place.fetcher.0, place.leader_epoch), replica);
            }
        }
    }

    fn give(self: &Arc<Self>, state: &mut State, key: Key, (leader, leader_epoch): (i32, i32), replica: Arc<Replica>) {
        let n = (key.0.as_u128() as usize).wrapping_add(key.1 as usize) % state.per_leader;
        let place = Place { fetcher: (leader, n), leader_epoch };
        let known = state.places.get(&key).copied();
        if known == Some(place) {
            // The assignment is the same, as after a change of the ISR.
            return;
        }
        if known.is_none_or(|known| known.fetcher != place.fetcher) {
            state.take(&key);
        }
        state.places.insert(key, place);
        self.wanted(state, place.fetcher).change(key, Some(replica));
    }

    fn wanted(self: &Arc<Self>, state: &mut State, place: (i32, usize)) -> Arc<Wanted> {
        let start = || {
            let wanted = Arc::new(Wanted::default());
            self.runtime.spawn(boxed(Fetcher::new(self, place.0, &wanted).run()));
            wanted
        };
        Arc::clone(state.fetchers.entry(place).or_insert_with(start))
    }
}

fn per_leader(config: &BrokerConfig) -> usize {
    usize::try_from(config.values.of(keys::NUM_REPLICA_FETCHERS)).unwrap_or(1).max(1)
}

impl State {
    fn take(&mut self, key: &Key) {
        if let Some(place) = self.places.remove(key)
            && let Some(wanted) = self.fetchers.get(&place.fetcher)
        {
            wanted.change(*key, None);
        }
    }
}
