//! Kafka's errors for the first use of a topic, a coordinator or producer ids, which clients get under `--strict`.

use crate::node::Node;
use crate::request::context::RequestContext;
use crate::testing::state::as_version::{FIRST_WITH_KRAFT, is_before};
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_config::strict::Leniency;
use ottla_controller::topics::validate_topic_name;
use ottla_metadata::image::TopicImage;
use ottla_net::time::Instant;

/// Earlier releases wait for their first block of producer ids.
const FIRST_WITHOUT_PRODUCER_ID_WAIT: (u32, u32) = (3, 6);

/// A client's request that gets Kafka's errors.
#[derive(Clone, Copy)]
pub(super) struct StrictFirstUse<'a> {
    node: &'a Node,
    /// One time for the whole request, so that a topic that it creates stays hidden from it.
    began: Instant,
}

impl<'a> StrictFirstUse<'a> {
    /// Returns `None` without `--strict`, and for the cluster's own requests.
    pub(super) fn of(context: &'a RequestContext, leniency: Leniency) -> Option<StrictFirstUse<'a>> {
        let (node, connection) = (&**context.node(), &context.connection);
        let is_lenient = node.config.strictness().allows(leniency) || connection.is_own || connection.is_of_node();
        (!is_lenient).then(|| StrictFirstUse { node, began: Instant::now() })
    }

    /// Removes the topics that only this node's lag makes look missing. Their error would make a test flaky.
    pub(crate) async fn retain_missing(self, names: &mut Vec<String>) {
        if names.iter().any(|name| validate_topic_name(name).is_ok()) {
            self.node.wait_for_existing_topics().await;
            names.retain(|name| self.node.metadata.image().topic(name).is_none());
        }
    }

    /// Runs the `creation` of topics, and hides them from immediate retries.
    pub(super) async fn create<T>(self, names: &[String], creation: impl Future<Output = T>) -> T {
        let first_use = &self.node.creating.first_use;
        let valid = Vec::from_iter(names.iter().map(String::as_str).filter(|name| validate_topic_name(name).is_ok()));
        first_use.on_creating(valid.iter().copied(), Instant::now());
        let _guard = CreationGuard { node: self.node, names: valid };
        creation.await
    }

    pub(crate) fn hides(self, topic: &TopicImage) -> bool {
        self.node.creating.first_use.hides_topic(&topic.name, topic.id, self.began)
    }

    /// Returns Metadata's error for a topic that is being created.
    pub(crate) fn creation_error(self) -> KafkaError {
        match is_before(self.node.testing.as_version, FIRST_WITH_KRAFT) {
            true => KafkaError::LeaderNotAvailable,
            false => KafkaError::UnknownTopicOrPartition,
        }
    }
}

/// Reports the end of a creation, even if its request is cancelled.
struct CreationGuard<'a> {
    node: &'a Node,
    names: Vec<&'a str>,
}

impl Drop for CreationGuard<'_> {
    fn drop(&mut self) {
        let (first_use, image) = (&self.node.creating.first_use, self.node.metadata.image());
        for name in &self.names {
            first_use.on_creation_ended(name, image.topic(name).map(|topic| topic.id), Instant::now());
        }
    }
}

/// Fails for the node's first request that needs a new producer id, and for its immediate retries.
pub(super) fn check_producer_ids(context: &RequestContext) -> Result<(), KafkaError> {
    let Some(StrictFirstUse { node, began }) = StrictFirstUse::of(context, Leniency::FirstProducerId) else {
        return Ok(());
    };
    let waits = is_before(node.testing.as_version, FIRST_WITHOUT_PRODUCER_ID_WAIT);
    if !waits && node.creating.first_use.hides_producer_ids(began) {
        Err(KafkaError::CoordinatorLoadInProgress)
    } else {
        Ok(())
    }
}

/// Fails while the offsets topic is hidden. kafka-go's `Client` ignores FindCoordinator's error, and asks any broker.
pub(crate) fn check_group_coordinator(context: &RequestContext) -> Result<(), KafkaError> {
    let Some(strict) = StrictFirstUse::of(context, Leniency::FirstCoordinator) else { return Ok(()) };
    let is_hidden = strict.node.metadata.image().topic(CONSUMER_OFFSETS_TOPIC).is_some_and(|topic| strict.hides(topic));
    if is_hidden { Err(KafkaError::NotCoordinator) } else { Ok(()) }
}
