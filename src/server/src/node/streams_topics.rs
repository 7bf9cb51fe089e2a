//! The internal topics of streams groups that are being created, and why others could not be
//! (`AutoTopicCreationManager`).
//!
//! No request waits for the creation. Until the topics exist, heartbeats report them as missing, with the cause if it
//! is known.

use ottla_base::sync::Mutex;
use ottla_metadata::requests::CreatableTopic;
use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of tracked topics. Further topics are created at a later heartbeat.
const TOPICS_MAX: usize = 10_000;
/// The maximum length of a failure message, which may quote a value from the topology.
const FAILURE_BYTES_MAX: usize = 1_024;

/// Holds for each topic the end of its backoff, and the failure of the last attempt.
#[derive(Debug, Default)]
pub struct StreamsTopics(Mutex<BTreeMap<String, (Instant, Option<String>)>>);

impl StreamsTopics {
    /// Returns the `topics` that the caller is to make within `time`, and `topic (why)` for each recent failure.
    pub(crate) fn claim(&self, mut topics: Vec<CreatableTopic>, time: Duration) -> (Vec<CreatableTopic>, Vec<String>) {
        let mut known = self.0.lock();
        let now = Instant::now();
        let mut failures = Vec::new();
        known.retain(|_, (until, _)| *until > now);
        topics.retain(|CreatableTopic { name, .. }| match known.get(name) {
            Some((_, failure)) => {
                failures.extend(failure.as_ref().map(|why| format!("{name} ({why})")));
                false
            }
            None => known.len() < TOPICS_MAX && known.insert(name.clone(), (now + time, None)).is_none(),
        });
        (topics, failures)
    }

    /// Ends a claim. After a failure the topic is left alone for `pause`.
    pub(crate) fn release(&self, name: &str, failure: Option<&str>, pause: Duration) {
        let mut known = self.0.lock();
        match (known.get_mut(name), failure) {
            (Some(entry), Some(why)) => {
                *entry = (Instant::now() + pause, Some(why[..why.floor_char_boundary(FAILURE_BYTES_MAX)].to_owned()));
            }
            _ => drop(known.remove(name)),
        }
    }
}
