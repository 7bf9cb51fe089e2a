//! The state of `--test-controls` that requests consult: the faults that are set, and whether clients must wait.
//! `http/controls/` changes it, and `network/tap.rs` acts on it.
//!
//! Invariant: a fault hits no more requests than it was set for, however many connections race for it.

use super::chaos::{Before, Chaos};
use super::consumers::Consumers;
use crate::telemetry::failed_requests::{Digest, Failure};
use arc_swap::ArcSwap;
use ottla_base::errors::KafkaError;
use ottla_base::sync::Mutex;
use ottla_chaos::races::Races;
use ottla_diagnostics::Table;
use ottla_metadata::MetadataImage;
use ottla_net::time::{self, Instant};
use ottla_record::batch::BatchHeader;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;

#[derive(Debug, Default)]
pub struct Controls {
    /// The faults, oldest first.
    pub faults: ArcSwap<Vec<Arc<Fault>>>,
    pub last_fault_id: AtomicU64,
    /// The requests that have failed since the last reset, with their times in ms.
    pub failed: Mutex<Digest<Failure, i64>>,
    /// Whether a reset or a move of the clock may have removed the groups and transactional ids of clients that are
    /// alive.
    pub has_forgotten_clients: AtomicBool,
    /// The epoch and sequence of a batch that a fault has rejected, until its retry. The key is the topic, partition,
    /// producer and leader epoch. After a change of leader, the retry may have gone to another node.
    rejected: Mutex<Table<(String, i32, i64, i32), (i16, i32), REJECTED_MAX>>,
    /// The metadata when the node first began to serve with the controls. A reset restores its settings.
    pub first_image: OnceLock<Arc<MetadataImage>>,
    pub consumers: Consumers,
    pub chaos: Option<Chaos>,
    /// A group's commits share one of these locks. Chaos holds it exclusively for its own commit, to replace no offset.
    pub(crate) chaos_commits: [tokio::sync::RwLock<()>; 32],
    /// Set at the end of startup, with `--strict --chaos`.
    pub(crate) races: OnceLock<Mutex<Races<Arc<Before>>>>,
    /// Client requests wait until this time.
    held_until: watch::Sender<Option<Instant>>,
}

/// The maximum number of remembered rejected batches. Producers that never retry would otherwise grow the map forever.
const REJECTED_MAX: usize = 10_000;

impl Controls {
    pub fn new(chaos: Option<ottla_chaos::Settings>) -> Controls {
        Controls { chaos: chaos.map(Chaos::new), ..Controls::default() }
    }

    /// Makes every change visible to clients.
    pub fn end_races(&self) {
        self.races.get().into_iter().for_each(|races| races.lock().end_all());
    }

    /// Begins the next test's faults and races.
    pub fn reset_chaos(&self, now_ms: i64) {
        self.chaos.iter().for_each(|chaos| chaos.reset(now_ms));
        self.races.get().into_iter().for_each(|races| races.lock().reset());
    }

    /// Whether an idempotent producer's batch overtakes one that a fault has rejected. A log accepts any sequence from
    /// an unknown producer, and would then never accept the first batch; a real fault would have hit both.
    pub(crate) fn overtakes(
        &self,
        topic: &str,
        index: i32,
        leader_epoch: i32,
        batch: &BatchHeader,
        is_rejected: bool,
    ) -> bool {
        let mut rejected = self.rejected.lock();
        if rejected.is_empty() && !is_rejected || !batch.has_producer_id() {
            return false;
        }
        let key = (topic.to_owned(), index, batch.producer_id, leader_epoch);
        let own = (batch.producer_epoch, batch.base_sequence);
        let overtakes = rejected.get(&key).is_some_and(|first| first.0 == own.0 && first.1 < own.1);
        match (overtakes, is_rejected) {
            (true, _) => {}
            (false, true) => rejected.insert(key, own),
            (false, false) => _ = rejected.remove(&key),
        }
        overtakes
    }

    /// Makes client requests wait, for at most `limit` in case the node is never released.
    pub fn hold(&self, limit: Duration) {
        self.held_until.send_replace(Some(Instant::now() + limit));
    }

    pub fn release(&self) {
        self.held_until.send_replace(None);
    }

    pub fn is_held(&self) -> bool {
        self.held_until.borrow().is_some_and(|until| Instant::now() < until)
    }

    pub async fn released(&self) {
        let mut changes = self.held_until.subscribe();
        loop {
            let Some(until) = *changes.borrow_and_update() else { return };
            if time::timeout_at(until, changes.changed()).await.is_err() {
                return;
            }
        }
    }
}

/// A fault's effect on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Error(KafkaError),
    Delay(Duration),
    Disconnect,
    LoseReply,
}

/// The resources that a request's handler has met so far, or those that a fault selects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    pub transactional_id: Option<String>,
    pub group: Option<String>,
    pub topic: Option<String>,
    pub partition: Option<i32>,
}

impl Subject {
    /// Whether `target` matches every field that is set in `self`.
    pub(crate) fn selects(&self, target: &Subject) -> bool {
        fn fits<T: PartialEq>(selected: &Option<T>, target: &Option<T>) -> bool {
            selected.is_none() || selected == target
        }
        fits(&self.transactional_id, &target.transactional_id)
            && fits(&self.group, &target.group)
            && fits(&self.topic, &target.topic)
            && fits(&self.partition, &target.partition)
    }
}

#[derive(Debug)]
pub struct Fault {
    pub id: u64,
    /// `None` selects every API.
    pub api_key: Option<i16>,
    pub client_id: Option<String>,
    pub subject: Subject,
    pub effect: Effect,
    pub times: Option<u64>,
    pub until: Option<Instant>,
    pub hits: AtomicU64,
    /// The JSON that defined the fault, for listing it.
    pub asked: serde_json::Value,
}

impl Fault {
    /// The id of the faults that `--chaos` injects. Those that a test sets are numbered from 1.
    const CHAOS_ID: u64 = 0;

    /// Returns a fault for all of one request.
    pub(crate) fn of_chaos(effect: Effect) -> Fault {
        let (api_key, client_id, subject, times, until, hits, asked) = Default::default();
        Fault { id: Fault::CHAOS_ID, api_key, client_id, subject, effect, times, until, hits, asked }
    }

    pub(crate) fn is_of_chaos(&self) -> bool {
        self.id == Fault::CHAOS_ID
    }

    pub fn is_active(&self) -> bool {
        self.times.is_none_or(|times| self.hits.load(Ordering::Relaxed) < times) && self.is_in_time()
    }

    fn is_in_time(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }

    pub(crate) fn is_for(&self, api_key: i16, client_id: &str) -> bool {
        self.api_key.is_none_or(|key| key == api_key) && self.client_id.as_ref().is_none_or(|id| id == client_id)
    }

    /// Counts a hit. Returns false if the fault has expired or has no hits left.
    pub(crate) fn hit(&self) -> bool {
        let next = |hits| self.times.is_none_or(|times| hits < times).then_some(hits + 1);
        self.is_in_time() && self.hits.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok()
    }
}
