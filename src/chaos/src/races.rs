//! Decides which requests lose one of Kafka's races, under `--strict --chaos`.
//!
//! Kafka responds to a change before its brokers have applied it, so a client's next request can arrive too early.
//! `scripts/compat races --target kafka` measures what such requests get.
//!
//! A race waits for the first requests that depend on the change, and ends shortly after them. Without them, it ends
//! after a few times Kafka's longest lag, so that a program that is stable on Kafka is stable here.
//!
//! With Kafka 4.4.0 on two busy cores, the first request after a metadata change was too early in 30 to 70 % of the
//! rounds on three nodes, and in at most 15 % on one. A Fetch right after a topic was listed, and the first use of a
//! coordinator or the next transaction, nearly always were. A single Ottla node injects a cluster's races too. A
//! second change, such as recreating a deleted topic, was never too early, so it is not rejected.
//!
//! Writes with `acks=0` get no races. Those of franz-go and of transactional librdkafka producers get only `late-acl`.
//! Requests between nodes and the changes of a reset are not affected.
//!
//! Invariant: a node never goes back. Kafka applies changes in order, so only the latest one can be late, and a request
//! that sees its effect ends the race.

use crate::kinds::{Race, Settings};
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// How long a race outlasts the requests that it has waited for. This is below the default backoff of clients.
const TAIL_MS_MIN: u64 = 10;
const TAIL_MS_MAX: u64 = 60;
/// After this many changes of one kind, only one in [`LATER_GAP`] can be late, so that long tests stay fast.
const EARLY_CHANGES: u64 = 12;
const LATER_GAP: u64 = 16;
/// The stage, and the number of requests to wait for. Any five consecutive seeds try all choices. librdkafka sends two
/// requests for some calls, and more than two would use up the three attempts that other clients make.
const CHOICES: [Option<(Stage, u8)>; 5] =
    [Some((Stage::Unaware, 1)), Some((Stage::Loading, 2)), None, Some((Stage::Unaware, 2)), Some((Stage::Loading, 1))];

/// One update of a node's metadata.
#[derive(Debug, Default)]
pub struct Change {
    pub topics: BTreeMap<String, TopicChange>,
    pub has_acls: bool,
}

#[derive(Clone, Debug)]
pub enum TopicChange {
    Created,
    Grown { first_new_partition: i32 },
    Reconfigured { newly_allowed_batch_bytes: RangeInclusive<usize> },
    Deleted,
}

#[derive(Clone, Copy, Debug)]
pub enum Coordinator {
    Group,
    Transaction,
}

/// What a request depends on.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    AllTopics,
    Topic(&'a str),
    Settings(&'a str),
    Read {
        topic: &'a str,
        partition: i32,
    },
    Write {
        topic: &'a str,
        partition: i32,
        batch_bytes: usize,
    },
    Acls,
    /// FindCoordinator.
    Search(Coordinator),
    Coordinator(Coordinator),
    /// The InitProducerId of an idempotent producer.
    ProducerIds,
    NextTransaction(&'a str),
}

/// A request, which may make several accesses.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    pub received_ms: u64,
    pub has_lost: bool,
}

/// A race that a request has lost.
#[derive(Debug, PartialEq, Eq)]
pub struct Lost {
    pub race: Race,
    pub topic: Option<String>,
    /// With `None`, the request gets the state before the change.
    pub error: Option<KafkaError>,
    /// The time from the change until the request arrived.
    pub after_ms: u64,
    /// Whether the race has waited for this request. The report leaves out the immediate retries that follow.
    pub is_reported: bool,
}

/// The races of one node. `T` is the caller's copy of the metadata before the late change.
#[derive(Debug)]
pub struct Races<T> {
    settings: Settings,
    lifetime_ms_min: u64,
    counts: BTreeMap<Race, Count>,
    metadata: Option<(Window, Change, T)>,
    searches: [Option<Window>; 2],
    coordinators: [Option<Window>; 2],
    producer_ids: Option<Window>,
    /// Kafka rejects requests only while it fetches its first block of producer ids.
    has_producer_ids: bool,
    markers: Option<(Window, String)>,
}

#[derive(Debug, Default)]
struct Count {
    since_startup: u64,
    since_reset: u64,
}

/// How far a Kafka broker would be with a new partition or coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Unaware,
    Loading,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    stage: Stage,
    awaited_requests: u8,
    tail_ms: u64,
    start_ms: u64,
    end_ms: u64,
}

impl<T> Races<T> {
    /// `lifetime_ms_min` is 0, except in Ottla's own tests, which must not miss a race on a stalled machine.
    pub fn new(settings: Settings, lifetime_ms_min: u64) -> Races<T> {
        Races {
            settings,
            lifetime_ms_min,
            counts: BTreeMap::new(),
            metadata: None,
            searches: [None, None],
            coordinators: [None, None],
            producer_ids: None,
            has_producer_ids: false,
            markers: None,
        }
    }

    /// Ends the previous change's race, and may begin one for this change.
    pub fn on_change(&mut self, change: Change, before: T, now_ms: u64) {
        let races = change.topics.values().map(TopicChange::race).chain(change.has_acls.then_some(Race::Acl));
        let is_allowed = races.clone().all(|race| self.settings.kinds.has_race(race));
        let window = races.min().filter(|_| is_allowed).and_then(|race| self.draw(race, now_ms));
        self.metadata = window.map(|mut window| {
            // A broker that opens new logs has already published the rest of the change.
            let adds_logs = |topic: &TopicChange| matches!(topic, TopicChange::Created | TopicChange::Grown { .. });
            if change.has_acls || !change.topics.values().all(adds_logs) {
                window.stage = Stage::Unaware;
            }
            (window, change, before)
        });
    }

    pub fn on_coordinator_created(&mut self, coordinator: Coordinator, now_ms: u64) {
        let window = self.draw(Race::Coordinator, now_ms);
        self.searches[coordinator as usize] = window.map(Window::for_one_request);
        self.coordinators[coordinator as usize] = window;
    }

    pub fn on_transaction_ended(&mut self, transactional_id: &str, now_ms: u64) {
        self.markers = self.draw(Race::Markers, now_ms).map(|window| (window, transactional_id.to_owned()));
    }

    /// Returns the metadata before the change that is late.
    pub fn before(&self) -> Option<&T> {
        self.metadata.as_ref().map(|(.., before)| before)
    }

    pub fn on_access(&mut self, access: Access<'_>, arrival: Arrival) -> Option<Lost> {
        self.metadata.take_if(|(window, ..)| window.end_ms <= arrival.received_ms);
        match access {
            Access::Search(coordinator) => {
                let window = self.searches[coordinator as usize].as_mut()?;
                window.hit(arrival, Race::Coordinator, None, Some(KafkaError::CoordinatorNotAvailable))
            }
            Access::ProducerIds => {
                // This is not counted as a change, so that a producer in the background does not alter the other draws.
                if !std::mem::replace(&mut self.has_producer_ids, true) {
                    self.producer_ids =
                        self.window(Race::Coordinator, 0, arrival.received_ms).map(Window::for_one_request);
                }
                self.producer_ids.as_mut()?.hit(
                    arrival,
                    Race::Coordinator,
                    None,
                    Some(KafkaError::CoordinatorLoadInProgress),
                )
            }
            Access::Coordinator(coordinator) => {
                let window = self.coordinators[coordinator as usize].as_mut()?;
                let error = match window.stage {
                    Stage::Unaware => KafkaError::NotCoordinator,
                    Stage::Loading => KafkaError::CoordinatorLoadInProgress,
                };
                window.hit(arrival, Race::Coordinator, None, Some(error))
            }
            Access::NextTransaction(id) => {
                let (window, _) = self.markers.as_mut().filter(|(_, ended)| ended == id)?;
                window.hit(arrival, Race::Markers, None, Some(KafkaError::ConcurrentTransactions))
            }
            Access::Acls => {
                let (window, ..) = self.metadata.as_mut().filter(|(_, change, _)| change.has_acls)?;
                window.hit(arrival, Race::Acl, None, None)
            }
            Access::AllTopics => {
                let mut topics = self.metadata.as_ref()?.1.topics.iter();
                let topic = topics.find(|(_, change)| change.race() != Race::Config)?.0.clone();
                self.on_topic_access(&topic, Access::Topic(&topic), arrival)
            }
            Access::Topic(topic)
            | Access::Settings(topic)
            | Access::Read { topic, .. }
            | Access::Write { topic, .. } => self.on_topic_access(topic, access, arrival),
        }
    }

    fn on_topic_access(&mut self, topic: &str, access: Access<'_>, arrival: Arrival) -> Option<Lost> {
        use {Access::*, TopicChange::*};
        let (window, change, _) = self.metadata.as_mut()?;
        let change = change.topics.get(topic)?;
        let error = match (change, access) {
            (Grown { first_new_partition }, Read { partition, .. } | Write { partition, .. })
                if partition < *first_new_partition =>
            {
                return None;
            }
            (Created | Grown { .. }, Read { .. } | Write { .. }) => Some(match window.stage {
                Stage::Unaware => KafkaError::UnknownTopicOrPartition,
                Stage::Loading => KafkaError::NotLeaderOrFollower,
            }),
            (Reconfigured { newly_allowed_batch_bytes }, Write { batch_bytes, .. })
                if newly_allowed_batch_bytes.contains(&batch_bytes) =>
            {
                Some(KafkaError::MessageTooLarge)
            }
            // Kafka may still accept these writes. Here the change applies, so that no limit is weakened and no
            // acknowledged record is lost.
            (Reconfigured { .. }, Write { .. }) | (Deleted, Read { .. } | Write { .. }) => {
                self.metadata = None;
                return None;
            }
            _ if window.stage == Stage::Loading => return None,
            (Created | Grown { .. } | Deleted, Topic(_)) | (Created | Reconfigured { .. } | Deleted, Settings(_)) => {
                None
            }
            _ => return None,
        };
        window.hit(arrival, change.race(), Some(topic), error)
    }

    /// Ends a topic's race, because a request that is not raced will see the topic as it is.
    pub fn on_topic_seen(&mut self, topic: &str) {
        self.metadata.take_if(|(_, change, _)| change.topics.contains_key(topic));
    }

    pub fn on_acls_seen(&mut self) {
        self.metadata.take_if(|(_, change, _)| change.has_acls);
    }

    pub fn on_transaction_used(&mut self, transactional_id: &str) {
        self.markers.take_if(|(_, ended)| ended == transactional_id);
    }

    pub fn end_all(&mut self) {
        *self = Races {
            counts: std::mem::take(&mut self.counts),
            has_producer_ids: self.has_producer_ids,
            ..Races::new(self.settings, self.lifetime_ms_min)
        };
    }

    /// Starts counting again, for the next test.
    pub fn reset(&mut self) {
        self.end_all();
        self.counts.values_mut().for_each(|count| count.since_reset = 0);
    }

    /// The choice depends on the seed and on the number of earlier changes of this kind, but not on names or times.
    fn draw(&mut self, race: Race, now_ms: u64) -> Option<Window> {
        let count = self.counts.entry(race).or_default();
        count.since_startup += 1;
        count.since_reset += 1;
        let is_due = count.since_reset <= EARLY_CHANGES || count.since_reset.is_multiple_of(LATER_GAP);
        let number = count.since_startup;
        self.window(race, number, now_ms).filter(|_| is_due)
    }

    fn window(&self, race: Race, number: u64, now_ms: u64) -> Option<Window> {
        if !self.settings.kinds.has_race(race) {
            return None;
        }
        let (seed, choices) = (u64::from(self.settings.seed), CHOICES.len() as u64);
        let mut rng = Rng::from_seed((number << 8) | race as u64);
        let (stage, awaited_requests) = CHOICES[((rng.below(choices) + seed) % choices) as usize]?;
        let tail_ms = TAIL_MS_MIN + Rng::from_seed(rng.next_u64() ^ seed).below(TAIL_MS_MAX - TAIL_MS_MIN + 1);
        let end_ms = now_ms.saturating_add(lifetime_ms(race).max(self.lifetime_ms_min));
        Some(Window { stage, awaited_requests, tail_ms, start_ms: now_ms, end_ms })
    }
}

/// How long a race waits for a request. The comments give the longest lags of Kafka 4.4.0 on a very busy machine.
fn lifetime_ms(race: Race) -> u64 {
    match race {
        Race::Acl => 100,                                    // 32 ms
        Race::Deletion => 150,                               // 48 ms
        Race::Topic | Race::Partition | Race::Config => 250, // 91 ms
        Race::Markers => 400,                                // 327 ms
        Race::Coordinator => 2000,                           // 2.6 s
    }
}

impl TopicChange {
    fn race(&self) -> Race {
        match self {
            TopicChange::Created => Race::Topic,
            TopicChange::Grown { .. } => Race::Partition,
            TopicChange::Reconfigured { .. } => Race::Config,
            TopicChange::Deleted => Race::Deletion,
        }
    }
}

impl Window {
    /// Some clients back off for a second after each failure of a first use, so it fails only once for them.
    fn for_one_request(self) -> Window {
        Window { awaited_requests: 1, ..self }
    }

    fn hit(&mut self, arrival: Arrival, race: Race, topic: Option<&str>, error: Option<KafkaError>) -> Option<Lost> {
        if arrival.received_ms >= self.end_ms {
            return None;
        }
        let is_reported = !arrival.has_lost && self.awaited_requests > 0;
        if is_reported {
            self.awaited_requests -= 1;
            if self.awaited_requests == 0 {
                self.end_ms = self.end_ms.min(arrival.received_ms.saturating_add(self.tail_ms));
            }
        }
        let after_ms = arrival.received_ms.saturating_sub(self.start_ms);
        Some(Lost { race, topic: topic.map(str::to_owned), error, after_ms, is_reported })
    }
}

#[cfg(test)]
mod tests;
