//! Under `--strict`, what this node has created on first use and does not show to clients yet.
//!
//! Kafka rejects the request that makes it create a topic or fetch its first producer ids, and also the retries that
//! follow without a backoff. Ottla completes the work before it responds, and then hides the result for [`HIDDEN_TIME`].
//! A retry after a backoff therefore succeeds, unless the creation has timed out.
//!
//! Meanwhile, a client that asks to auto-create the topic without CREATE gets TOPIC_AUTHORIZATION_FAILED. Together
//! with the initial rebalance delay, these errors add three to four seconds to a new broker's first group. kafka-go
//! backs off for another five. `scripts/compat verdicts --only 'first-group$' --jobs 1` measures that.

use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

/// Kafka 4.4.0 usually takes 40 to 70 ms. The default backoff of Java and librdkafka is at least 80 ms, with jitter.
const HIDDEN_TIME: Duration = Duration::from_millis(75);
/// Bounds how long a stalled request hides the topics that it creates. Its own waits are shorter.
const CREATION_TIME_MAX: Duration = Duration::from_secs(10);
/// Further topics are hidden only from the request that creates them.
const TOPICS_MAX: usize = 10_000;
/// A smaller table keeps its expired topics, so that the error of a slow request can still be attributed.
const PRUNED_FROM: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct FirstUse {
    topics: Mutex<BTreeMap<String, Hidden>>,
    producer_ids_ready: OnceLock<Instant>,
}

#[derive(Debug)]
struct Hidden {
    until: Instant,
    /// `None` during the creation. The id keeps a later topic of the same name visible, for example after a reset.
    id: Option<Uuid>,
}

impl FirstUse {
    /// Hides topics that are about to be created, so that no other connection sees them first.
    pub(crate) fn on_creating<'a>(&self, names: impl Iterator<Item = &'a str>, now: Instant) {
        let mut topics = self.topics.lock();
        if topics.len() >= PRUNED_FROM {
            topics.retain(|_, hidden| now < hidden.until);
        }
        let (free, until) = (TOPICS_MAX - topics.len(), now + CREATION_TIME_MAX);
        topics.extend(names.take(free).map(|name| (name.to_owned(), Hidden { until, id: None })));
    }

    /// Restarts a topic's time. `id` is `None` if the creation has failed.
    pub(crate) fn on_creation_ended(&self, name: &str, id: Option<Uuid>, now: Instant) {
        let mut topics = self.topics.lock();
        topics.remove(name);
        if id.is_some() && topics.len() < TOPICS_MAX {
            topics.insert(name.to_owned(), Hidden { until: now + HIDDEN_TIME, id });
        }
    }

    pub(crate) fn hides_topic(&self, name: &str, id: Uuid, now: Instant) -> bool {
        self.topics.lock().get(name).is_some_and(|hidden| now < hidden.until && hidden.id.is_none_or(|it| it == id))
    }

    /// Whether Kafka would still be fetching its first block of producer ids. The first call starts that time.
    pub(crate) fn hides_producer_ids(&self, now: Instant) -> bool {
        now < *self.producer_ids_ready.get_or_init(|| now + HIDDEN_TIME)
    }

    /// Whether the topic has been hidden at any time in the last `period`.
    pub(crate) fn has_hidden_topic(&self, name: &str, period: Duration, now: Instant) -> bool {
        self.topics.lock().get(name).is_some_and(|hidden| now < hidden.until + period)
    }

    pub(crate) fn has_hidden_producer_ids(&self, period: Duration, now: Instant) -> bool {
        self.producer_ids_ready.get().is_some_and(|ready| now < *ready + period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid::from_u128(7);

    #[test]
    fn an_immediate_retry_fails_and_one_after_a_backoff_succeeds() {
        let (first_use, start) = (FirstUse::default(), Instant::now());
        first_use.on_creating(["t"].into_iter(), start);
        assert!(first_use.hides_topic("t", ID, start));
        let created = start + Duration::from_secs(1);
        assert!(first_use.hides_topic("t", ID, created), "a slow creation must not show the topic and then hide it");
        first_use.on_creation_ended("t", Some(ID), created);
        let retries = [0, 30, 80].map(|ms| created + Duration::from_millis(ms));
        assert_eq!(retries.map(|now| first_use.hides_topic("t", ID, now)), [true, true, false]);
        assert_eq!(retries.map(|now| first_use.hides_producer_ids(now)), [true, true, false]);
    }

    #[test]
    fn a_slow_request_still_learns_what_was_hidden_from_it() {
        let (first_use, start, second) = (FirstUse::default(), Instant::now(), Duration::from_secs(1));
        assert!(!first_use.has_hidden_producer_ids(second, start));
        first_use.on_creation_ended("t", Some(ID), start);
        first_use.hides_producer_ids(start);
        let now = start + second;
        first_use.on_creating(["other"].into_iter(), now);
        assert_eq!([second, second / 2].map(|period| first_use.has_hidden_topic("t", period, now)), [true, false]);
        assert_eq!([second, second / 2].map(|period| first_use.has_hidden_producer_ids(period, now)), [true, false]);
    }

    #[test]
    fn a_later_topic_of_the_same_name_is_visible() {
        for first_id in [None, Some(Uuid::from_u128(6))] {
            let (first_use, now) = (FirstUse::default(), Instant::now());
            first_use.on_creating(["t"].into_iter(), now);
            first_use.on_creation_ended("t", first_id, now);
            assert!(!first_use.hides_topic("t", ID, now));
        }
    }

    #[test]
    fn the_table_is_bounded_and_drops_expired_topics() {
        let (first_use, now) = (FirstUse::default(), Instant::now());
        let names = Vec::from_iter((0..=TOPICS_MAX).map(|number| number.to_string()));
        first_use.on_creating(names.iter().map(String::as_str), now);
        first_use.on_creation_ended("t", Some(ID), now);
        assert_eq!(first_use.topics.lock().len(), TOPICS_MAX);
        first_use.on_creating(["t"].into_iter(), now + CREATION_TIME_MAX);
        assert_eq!(first_use.topics.lock().len(), 1);
    }
}
