//! The topics that a client has just auto-created, and that Metadata does not show yet.
//!
//! Kafka rejects the request that makes it create a topic, and also the retries that follow without a backoff. Ottla
//! completes the creation before it responds, and then hides the topic for [`HIDDEN_TIME`]. A retry after a backoff
//! therefore succeeds, unless the creation has timed out. Failing only once would not do, because librdkafka sends two
//! requests for one call.
//!
//! Meanwhile, a client that asks to auto-create the topic without CREATE gets TOPIC_AUTHORIZATION_FAILED.

use super::Node;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_controller::topics::validate_topic_name;
use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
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
pub struct HiddenTopics {
    table: Mutex<Table>,
    /// Whether a topic may be hidden, so that steady traffic does not take the lock. It is written under the lock.
    is_active: AtomicBool,
}

#[derive(Debug, Default)]
struct Table {
    topics: BTreeMap<String, Hidden>,
    /// No topic is hidden from this time on.
    until: Option<Instant>,
}

#[derive(Debug)]
struct Hidden {
    until: Instant,
    /// `None` during the creation. The id keeps a later topic of the same name visible.
    id: Option<Uuid>,
}

impl Node {
    /// Runs the `creation` of topics, and hides them from immediate retries.
    pub(crate) async fn create_hidden<T>(&self, names: &[String], creation: impl Future<Output = T>) -> T {
        let valid = Vec::from_iter(names.iter().map(String::as_str).filter(|name| validate_topic_name(name).is_ok()));
        self.creating.hidden.on_creating(&valid, Instant::now());
        let _guard = CreationGuard { node: self, names: valid };
        creation.await
    }
}

/// Reports the end of a creation, even if its request is cancelled.
struct CreationGuard<'a> {
    node: &'a Node,
    names: Vec<&'a str>,
}

impl Drop for CreationGuard<'_> {
    fn drop(&mut self) {
        let image = self.node.metadata.image();
        for name in &self.names {
            let id = image.topic(name).map(|topic| topic.id);
            self.node.creating.hidden.on_creation_ended(name, id, Instant::now());
        }
    }
}

impl HiddenTopics {
    /// Hides topics that are about to be created, so that no other connection sees them first.
    fn on_creating(&self, names: &[&str], now: Instant) {
        let mut table = self.table.lock();
        if table.topics.len() >= PRUNED_FROM {
            table.topics.retain(|_, hidden| now < hidden.until);
        }
        for name in names {
            self.hide(&mut table, name, Hidden { until: now + CREATION_TIME_MAX, id: None });
        }
    }

    /// Restarts a topic's time. `id` is `None` if the creation has failed.
    fn on_creation_ended(&self, name: &str, id: Option<Uuid>, now: Instant) {
        let mut table = self.table.lock();
        table.topics.remove(name);
        if id.is_some() {
            self.hide(&mut table, name, Hidden { until: now + HIDDEN_TIME, id });
        }
    }

    fn hide(&self, table: &mut Table, name: &str, hidden: Hidden) {
        if table.topics.len() < TOPICS_MAX {
            table.until = table.until.max(Some(hidden.until));
            table.topics.insert(name.to_owned(), hidden);
            self.is_active.store(true, Ordering::Release);
        }
    }

    pub(crate) fn hides(&self, name: &str, id: Uuid, now: Instant) -> bool {
        if !self.is_active.load(Ordering::Acquire) {
            return false;
        }
        let table = self.table.lock();
        if table.until.is_none_or(|until| until <= now) {
            self.is_active.store(false, Ordering::Release);
        }
        table.topics.get(name).is_some_and(|hidden| now < hidden.until && hidden.id.is_none_or(|it| it == id))
    }

    /// Whether the topic has been hidden at any time in the last `period`.
    pub(crate) fn has_hidden(&self, name: &str, period: Duration, now: Instant) -> bool {
        self.table.lock().topics.get(name).is_some_and(|hidden| now < hidden.until + period)
    }

    /// Shows all topics, at a reset of the test controls. The next topic of the same name gets the same id again.
    pub fn clear(&self) {
        self.table.lock().topics.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: Uuid = Uuid::from_u128(7);

    #[test]
    fn an_immediate_retry_fails_and_one_after_a_backoff_succeeds() {
        let (hidden, start) = (HiddenTopics::default(), Instant::now());
        hidden.on_creating(&["t"], start);
        assert!(hidden.hides("t", ID, start));
        let created = start + Duration::from_secs(1);
        assert!(hidden.hides("t", ID, created), "a slow creation must not show the topic and then hide it");
        hidden.on_creation_ended("t", Some(ID), created);
        let retries = [0, 30, 80].map(|ms| created + Duration::from_millis(ms));
        assert_eq!(retries.map(|now| hidden.hides("t", ID, now)), [true, true, false]);
    }

    #[test]
    fn the_lock_is_needed_only_for_a_while_after_a_creation() {
        let (hidden, start) = (HiddenTopics::default(), Instant::now());
        for now in [start, start + CREATION_TIME_MAX] {
            hidden.on_creating(&["t"], now);
            assert!(hidden.hides("t", ID, now));
            assert!(!hidden.hides("other", ID, now + CREATION_TIME_MAX));
            assert!(!hidden.is_active.load(Ordering::Relaxed));
        }
    }

    #[test]
    fn a_slow_request_still_learns_what_was_hidden_from_it() {
        let (hidden, start, second) = (HiddenTopics::default(), Instant::now(), Duration::from_secs(1));
        hidden.on_creation_ended("t", Some(ID), start);
        let now = start + second;
        hidden.on_creating(&["other"], now);
        assert_eq!([second, second / 2].map(|period| hidden.has_hidden("t", period, now)), [true, false]);
    }

    #[test]
    fn a_later_topic_of_the_same_name_is_visible() {
        for (first_id, is_reset) in [(None, false), (Some(Uuid::from_u128(6)), false), (Some(ID), true)] {
            let (hidden, now) = (HiddenTopics::default(), Instant::now());
            hidden.on_creating(&["t"], now);
            hidden.on_creation_ended("t", first_id, now);
            if is_reset {
                hidden.clear();
            }
            assert!(!hidden.hides("t", ID, now));
        }
    }

    #[test]
    fn the_table_is_bounded_and_drops_expired_topics() {
        let (hidden, now) = (HiddenTopics::default(), Instant::now());
        let names = Vec::from_iter((0..=TOPICS_MAX).map(|number| number.to_string()));
        hidden.on_creating(&Vec::from_iter(names.iter().map(String::as_str)), now);
        hidden.on_creation_ended("t", Some(ID), now);
        assert_eq!(hidden.table.lock().topics.len(), TOPICS_MAX);
        hidden.on_creating(&["t"], now + CREATION_TIME_MAX);
        assert_eq!(hidden.table.lock().topics.len(), 1);
    }
}
