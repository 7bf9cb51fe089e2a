//! This broker's cache for schema validation: the registry's verdicts, and the batches that it has deferred.
//!
//! Owner: the node. The locks are held for one look-up or insertion. `server/schema_registry/lookup.rs` asks the
//! registry.
//!
//! Invariants
//! - One look-up per question is under way at a time, however many producers wait for it.
//! - An acceptance counts for `ACCEPTED_TIME_MAX` from when the registry was asked.
//! - Any other verdict counts only for requests that had arrived by then. A producer that has just registered its
//!   schema is never rejected by an older verdict.

use crate::replica::Replica;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_config::TopicSettings;
use ottla_config::schema_validation::SchemaValidation;
use ottla_diagnostics::Table;
use ottla_net::time::Instant;
use ottla_record::batch::BatchHeader;
use ottla_registry::validation::{Field, SchemaId};
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// An acceptance of this age is still used, and the registry is asked again in the background.
const REFRESH_TIME: Duration = Duration::from_secs(5);
/// How long an acceptance stays valid. This is longer than the cluster takes to replace the leader of `_schemas`, so
/// that producers do not notice.
const ACCEPTED_TIME_MAX: Duration = Duration::from_secs(30);
/// The least time between two look-ups of one question.
const PAUSE: Duration = Duration::from_millis(50);
const VERDICTS_MAX: usize = 20_000;
const LOOKUPS_MAX: usize = 1000;
/// The maximum number of remembered deferred batches, in case their producers never retry.
const DEFERRED_MAX: usize = 10_000;
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The cache key, which asks whether a topic accepts a schema for its keys or its values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Question {
    /// The topic id of `_schemas`. A new topic is a new registry, for which earlier verdicts do not count.
    pub registry: Option<Uuid>,
    pub topic: Arc<str>,
    pub validation: Arc<SchemaValidation>,
    pub field: Field,
    pub schema: SchemaId,
}

/// The registry's decision about a schema. The messages are returned to the producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Accepted,
    Rejected(Arc<str>),
    Unavailable(Arc<str>),
}

/// The duty to ask the registry, and to call [`SchemaVerdicts::on_response`].
#[derive(Debug)]
pub(crate) struct Lookup {
    pub not_before: Instant,
    /// Wakes the waiting requests when it is dropped.
    _running: watch::Sender<()>,
}

/// The state of a question as a request sees it.
#[derive(Debug)]
pub(crate) enum Known {
    Verdict(Verdict),
    /// A look-up is under way since this instant. The channel closes when it has ended.
    Pending(Instant, watch::Receiver<()>),
}

#[derive(Debug, Default)]
pub struct SchemaVerdicts {
    verdicts: Mutex<Verdicts>,
    /// The key is topic id, partition and producer id.
    deferred: Mutex<Table<(Uuid, i32, i64), Deferred, DEFERRED_MAX>>,
    warned_at: Mutex<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Verdicts {
    /// Each verdict with the instant at which the registry was asked.
    known: HashMap<Question, (Instant, Verdict)>,
    pending: HashMap<Question, (Instant, watch::Receiver<()>)>,
}

/// An idempotent producer's first batch that got a retriable error. Under another leader epoch or other settings its
/// retry may have been appended unseen, so the entry no longer counts then.
#[derive(Clone, Debug)]
struct Deferred {
    producer_epoch: i16,
    base_sequence: i32,
    leader_epoch: i32,
    settings: Weak<TopicSettings>,
}

impl SchemaVerdicts {
    /// Returns what is known for a request that had arrived at `arrived`, and the look-up that the caller has to start.
    pub(crate) fn get(&self, question: &Question, arrived: Instant, now: Instant) -> (Known, Option<Lookup>) {
        let mut verdicts = self.verdicts.lock();
        let known = verdicts.known.get(question);
        let not_before = known.map_or(now, |(asked, _)| now.max(*asked + PAUSE));
        let usable = match known {
            Some((asked, verdict)) if *asked >= arrived => return (Known::Verdict(verdict.clone()), None),
            // Without the topic's id, nothing would tell this registry from the one after a reset.
            Some((asked, Verdict::Accepted)) if question.registry.is_some() => match now.duration_since(*asked) {
                age if age < REFRESH_TIME => return (Known::Verdict(Verdict::Accepted), None),
                age => (age < ACCEPTED_TIME_MAX).then_some(Known::Verdict(Verdict::Accepted)),
            },
            _ => None,
        };
        if let Some((since, ended)) = verdicts.pending.get(question) {
            return (usable.unwrap_or_else(|| Known::Pending(*since, ended.clone())), None);
        }
        if verdicts.pending.len() >= LOOKUPS_MAX {
            let busy = || Verdict::Unavailable(format!("{LOOKUPS_MAX} other schemas are being looked up").into());
            return (usable.unwrap_or_else(|| Known::Verdict(busy())), None);
        }
        let (running, ended) = watch::channel(());
        verdicts.pending.insert(question.clone(), (now, ended.clone()));
        (usable.unwrap_or(Known::Pending(now, ended)), Some(Lookup { not_before, _running: running }))
    }

    /// Ends a look-up for which the registry was asked at `asked`.
    pub(crate) fn on_response(&self, question: Question, _lookup: Lookup, asked: Instant, verdict: Verdict) {
        let mut verdicts = self.verdicts.lock();
        verdicts.pending.remove(&question);
        let is_accepted = |(before, verdict): &(Instant, Verdict)| {
            *verdict == Verdict::Accepted && asked.duration_since(*before) < ACCEPTED_TIME_MAX
        };
        let has_acceptance = question.registry.is_some() && verdicts.known.get(&question).is_some_and(is_accepted);
        if has_acceptance && matches!(verdict, Verdict::Unavailable(_)) {
            return;
        }
        if verdicts.known.len() >= VERDICTS_MAX {
            // Evict rejections first, so that a producer of random ids does not affect the others.
            let mut remaining = VERDICTS_MAX * 3 / 4;
            verdicts.known.retain(|_, known| {
                let stays = remaining > 0 && is_accepted(known);
                remaining -= usize::from(stays);
                stays
            });
        }
        verdicts.known.insert(question, (asked, verdict));
    }

    /// Frees the verdicts that are too old to be used.
    pub fn expire(&self, now: Instant) {
        let mut verdicts = self.verdicts.lock();
        verdicts.known.retain(|_, (asked, _)| now < *asked + ACCEPTED_TIME_MAX);
        verdicts.known.shrink_to_fit();
    }

    /// Remembers a batch that gets a retriable error.
    pub(crate) fn defer(&self, replica: &Replica, batch: &BatchHeader) {
        if !batch.has_producer_id() {
            return;
        }
        let entry = Deferred {
            producer_epoch: batch.producer_epoch,
            base_sequence: batch.base_sequence,
            leader_epoch: replica.view().leader_epoch,
            settings: Arc::downgrade(&replica.settings()),
        };
        self.deferred.lock().insert((replica.topic_id, replica.index, batch.producer_id), entry);
    }

    /// Whether the batch comes before the retry of an earlier one. A log takes any sequence from a producer that it
    /// does not know yet, and would then never take the earlier batch.
    pub(crate) fn overtakes(&self, replica: &Replica, batch: &BatchHeader) -> bool {
        let mut deferred = self.deferred.lock();
        let key = (replica.topic_id, replica.index, batch.producer_id);
        let Some(first) = deferred.get(&key) else { return false };
        let overtakes = first.producer_epoch == batch.producer_epoch
            // Sequences wrap from the highest number to 0.
            && (1..i32::MAX / 2).contains(&(batch.base_sequence.wrapping_sub(first.base_sequence) & i32::MAX))
            && first.leader_epoch == replica.view().leader_epoch
            && std::ptr::eq(first.settings.as_ptr(), Arc::as_ptr(&replica.settings()));
        if !overtakes {
            deferred.remove(&key);
        }
        overtakes
    }

    /// Whether it is time for another warning that the registry does not respond.
    pub(crate) fn should_warn(&self, now: Instant) -> bool {
        let mut warned_at = self.warned_at.lock();
        let is_due = warned_at.is_none_or(|at| now >= at + WARNING_INTERVAL);
        if is_due {
            *warned_at = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_config::schema_validation::SubjectNameStrategy;

    const MS: Duration = Duration::from_millis(1);

    fn question(id: usize) -> Question {
        let validation = SchemaValidation { key: None, value: Some(SubjectNameStrategy::TopicName), context: None };
        Question {
            registry: Some(Uuid::from_u128(1)),
            topic: "t".into(),
            validation: Arc::new(validation),
            field: Field::Value,
            schema: SchemaId::Id(id as i32),
        }
    }

    fn respond(cache: &SchemaVerdicts, id: usize, now: Instant, verdict: Verdict) {
        let lookup = cache.get(&question(id), now, now).1.expect("a look-up is due");
        cache.on_response(question(id), lookup, now, verdict);
    }

    #[test]
    fn an_acceptance_is_refreshed_once_and_outlasts_a_short_outage() {
        let cache = SchemaVerdicts::default();
        let start = Instant::now();
        let get = |age| cache.get(&question(1), start + age, start + age);
        respond(&cache, 1, start, Verdict::Accepted);
        assert!(matches!(get(REFRESH_TIME - MS), (Known::Verdict(Verdict::Accepted), None)));
        let (Known::Verdict(Verdict::Accepted), Some(refresh)) = get(REFRESH_TIME) else { panic!("no refresh") };
        assert!(matches!(get(REFRESH_TIME), (Known::Verdict(Verdict::Accepted), None)));
        cache.on_response(question(1), refresh, start + REFRESH_TIME, Verdict::Unavailable("down".into()));
        assert!(matches!(get(ACCEPTED_TIME_MAX - MS), (Known::Verdict(Verdict::Accepted), Some(_))));
        assert!(matches!(get(ACCEPTED_TIME_MAX), (Known::Pending(..), None)));
    }

    #[test]
    fn a_rejection_applies_only_to_requests_that_had_already_arrived() {
        let cache = SchemaVerdicts::default();
        let start = Instant::now();
        respond(&cache, 1, start, Verdict::Rejected("no".into()));
        assert!(matches!(cache.get(&question(1), start, start + MS), (Known::Verdict(Verdict::Rejected(_)), None)));
        let (Known::Pending(..), Some(lookup)) = cache.get(&question(1), start + MS, start + MS) else {
            panic!("no look-up")
        };
        assert_eq!(lookup.not_before, start + PAUSE);
    }

    #[test]
    fn random_ids_are_bounded_and_displace_no_acceptance() {
        let cache = SchemaVerdicts::default();
        let start = Instant::now();
        respond(&cache, 0, start, Verdict::Accepted);
        (1..=VERDICTS_MAX).for_each(|id| respond(&cache, id, start, Verdict::Rejected("no".into())));
        assert!(cache.verdicts.lock().known.len() < VERDICTS_MAX);
        let later = start + MS;
        let started = (1..=2 * LOOKUPS_MAX).filter_map(|id| cache.get(&question(id), later, later).1);
        assert_eq!(started.count(), LOOKUPS_MAX);
        assert!(matches!(cache.get(&question(0), later, later), (Known::Verdict(Verdict::Accepted), None)));
    }

    #[test]
    fn expired_verdicts_are_freed() {
        for count in [10, 100] {
            let (cache, start) = (SchemaVerdicts::default(), Instant::now());
            (1..=count).for_each(|id| respond(&cache, id, start, Verdict::Accepted));
            respond(&cache, 0, start + MS, Verdict::Accepted);
            cache.expire(start + ACCEPTED_TIME_MAX);
            let verdicts = cache.verdicts.lock();
            assert!(verdicts.known.contains_key(&question(0)) && verdicts.known.capacity() < 8);
        }
    }
}
