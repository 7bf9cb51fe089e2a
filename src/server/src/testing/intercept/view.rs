//! The metadata as one request sees it. It is the node's current image, except that a lost race makes it older, and
//! that strict mode hides a topic that has just been created on first use.
//!
//! A handler decides on permissions and builds its response from the same view. So a topic that is hidden or late needs
//! the permission to create it, like one that is missing.

use super::first_use::StrictFirstUse;
use crate::request::context::{Racing, RequestContext};
use ottla_base::errors::KafkaError;
pub(crate) use ottla_chaos::races::Access;
use ottla_config::strict::Leniency;
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_protocol::messages::ApiKey;
use std::sync::Arc;

pub(crate) struct View<'a> {
    context: &'a RequestContext,
    image: Arc<MetadataImage>,
    /// Present if this request may create topics, and gets Kafka's errors for that.
    strict: Option<StrictFirstUse<'a>>,
    is_raced: bool,
    has_caught_up: bool,
}

impl<'a> View<'a> {
    /// Returns the current metadata. A topic that is hidden now stays hidden from this view.
    pub(crate) fn of(context: &'a RequestContext) -> View<'a> {
        let strict = match ApiKey::try_from(context.header.api_key) {
            Ok(ApiKey::Metadata) => StrictFirstUse::of(context, Leniency::AutoCreation),
            Ok(ApiKey::FindCoordinator) => StrictFirstUse::of(context, Leniency::FirstCoordinator),
            _ => None,
        };
        View { context, image: context.node().metadata.image_full(), strict, is_raced: false, has_caught_up: false }
    }

    /// Reads the metadata for what the request describes. The caller must be allowed to describe it.
    pub(crate) fn describing<'n>(mut self, accesses: impl IntoIterator<Item = Access<'n>>) -> View<'a> {
        match Racing::of(self.context) {
            Some(racing) => (self.image, self.is_raced) = (racing.image(accesses), true),
            None => self.refresh(),
        }
        self
    }

    /// Returns the image, which also has the hidden topics.
    pub(crate) fn image(&self) -> &Arc<MetadataImage> {
        &self.image
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.image.topic(name).filter(|topic| !self.hides(topic))
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.image.topics().filter(|topic| !self.hides(topic))
    }

    /// Returns the error for a valid name that the view does not have, to a client that allows its creation.
    pub(crate) fn creation_error(&self, name: &str) -> KafkaError {
        let hiding = self.strict.filter(|_| self.image.topic(name).is_some());
        hiding.map_or(KafkaError::UnknownTopicOrPartition, StrictFirstUse::creation_error)
    }

    /// Creates topics by calling `create`, and returns their errors. With NONE, the view has the topic now. `defer`
    /// removes the names that Ottla creates later, which Kafka does not.
    pub(crate) async fn create_topics<F: Future<Output = Vec<(String, KafkaError)>>>(
        &mut self,
        mut names: Vec<String>,
        defer: impl FnOnce(Vec<String>) -> Vec<String>,
        create: impl FnOnce(Vec<String>) -> F,
    ) -> Vec<(String, KafkaError)> {
        let results = match self.strict {
            None => create(defer(names)).await,
            Some(strict) => {
                strict.retain_missing(&mut names).await;
                let mut results = strict.create(&names, create(names.clone())).await;
                // Kafka does not wait, so it does not report that an internal topic cannot be created either.
                for (_, error) in &mut results {
                    if matches!(error, KafkaError::None | KafkaError::CoordinatorNotAvailable) {
                        *error = strict.creation_error();
                    }
                }
                results
            }
        };
        self.refresh();
        results
    }

    /// Creates an internal topic if it is missing, and returns whether the view has it now.
    pub(crate) async fn ensure_internal_topic(&mut self, name: &str) -> bool {
        let node = self.context.node();
        let is_missing = || node.metadata.image().topic(name).is_none();
        // Another node may have had the first use already. Check once for all keys, because the controller may be down.
        if self.strict.is_some() && is_missing() && !std::mem::replace(&mut self.has_caught_up, true) {
            Box::pin(node.wait_for_existing_topics()).await;
        }
        if let Some(strict) = self.strict.filter(|_| is_missing()) {
            // The client gets the same error whether or not this succeeds.
            let _ = Box::pin(strict.create(&[name.to_owned()], node.ensure_internal_topic(name))).await;
            return false;
        }
        let exists = node.ensure_internal_topic(name).await.is_ok();
        self.refresh();
        exists && self.topic(name).is_some()
    }

    /// Moves on to the current image, unless a race may have made this one older.
    pub(crate) fn refresh(&mut self) {
        if !self.is_raced {
            self.image = self.context.node().metadata.image_full();
        }
    }

    fn hides(&self, topic: &TopicImage) -> bool {
        self.strict.is_some_and(|strict| strict.hides(topic))
    }
}
