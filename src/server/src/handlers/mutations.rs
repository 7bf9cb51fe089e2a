//! The quota on mutations of topics (`ControllerMutationQuota`), as CreateTopics, CreatePartitions and DeleteTopics use it.
//!
//! Kafka checks the quota in the controller, for each topic that has passed validation. If a quota is set, the handler
//! here calls the controller twice: to validate the request, and then to apply the part that the quota allows.
//! Auto-created topics are charged to the client that uses them. A forwarded request is charged at the active
//! controller.

use crate::limits::waits::timeout_ms;
use crate::request::context::RequestContext;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_controller::topics::validate_topic_name;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use std::collections::BTreeSet;

/// `Errors.THROTTLING_QUOTA_EXCEEDED.message()`.
pub(super) const EXCEEDED: &str = "The throttling quota has been exceeded.";

/// One request's use of the quota of mutations.
#[derive(Debug)]
pub(crate) struct Mutations<'a> {
    context: &'a RequestContext,
    is_strict: bool,
    throttle_ms: i32,
    recorded_ms: u64,
}

impl<'a> Mutations<'a> {
    /// Returns `None` if no quota is set. From version `strict_since` on, mutations above the quota are rejected. Older
    /// versions are applied and then throttled.
    pub(crate) fn of(context: &'a RequestContext, strict_since: i16) -> Option<Mutations<'a>> {
        let is_strict = context.version() >= strict_since;
        let is_enabled = context.node().quotas.controller_mutation.is_enabled();
        is_enabled.then_some(Mutations { context, is_strict, throttle_ms: 0, recorded_ms: 0 })
    }

    /// Counts partitions that are to be made or removed.
    pub(crate) fn record(&mut self, partitions: usize) -> Result<(), ApiError> {
        let quota = &self.context.node().quotas.controller_mutation;
        let throttle_ms = if self.is_strict {
            quota.record(self.context.client(), partitions as f64)
        } else {
            quota.record_permissively(self.context.client(), partitions as f64)
        };
        if throttle_ms > 0 {
            self.throttle_ms = throttle_ms;
            self.recorded_ms = self.context.node().clock.now().mono_ms;
            if self.is_strict {
                return Err(ApiError::new(KafkaError::ThrottlingQuotaExceeded, EXCEEDED));
            }
        }
        Ok(())
    }

    /// Splits topics to auto-create into those that the quota allows and the rest. The client is not told, and does not
    /// wait.
    pub(crate) async fn affordable(context: &RequestContext, names: Vec<String>) -> (Vec<String>, Vec<String>) {
        if Mutations::of(context, 0).is_none() {
            return (names, Vec::new());
        }
        let new = names.iter().filter(|name| !is_internal_topic(name) && validate_topic_name(name).is_ok());
        let topics = new.map(|name| context.node().creatable_topic(name)).collect();
        let rejected = Mutations::unaffordable(context, topics).await;
        names.into_iter().partition(|name| !rejected.contains(name))
    }

    /// Charges automatically created topics to the quota, and returns the names of those that exceed it.
    pub(crate) async fn unaffordable(context: &RequestContext, topics: Vec<CreatableTopic>) -> BTreeSet<String> {
        // Kafka's controllers count such topics themselves.
        let quota = Mutations::of(context, 0).filter(|_| !context.node().controller.is_kafka());
        let Some(mut quota) = quota else { return BTreeSet::new() };
        let request = Request::CreateTopics(CreateTopics { topics, validate_only: true });
        let mut rejected = BTreeSet::new();
        let wait_ms = timeout_ms(context.node().config.waits.topic_creation);
        if let Ok(Response::CreateTopics(results)) = context.node().controller.request(request, wait_ms).await {
            for result in results.into_iter().filter(|r| !r.error.is_failure()) {
                if let Err(error) = quota.record(usize::try_from(result.num_partitions).unwrap_or(0)) {
                    let topic = &result.name;
                    let error = error.error.name();
                    let what = format!("Auto topic creation failed for {topic} with error '{error}': {EXCEEDED}");
                    if context.node().rejections.admit_warning(
                        Some(context.connection.peer.ip().to_canonical()),
                        error,
                        &what,
                    ) {
                        tracing::warn!(
                            "{what} The client has to ask again later. The quota is controller_mutation_rate."
                        );
                    }
                    rejected.insert(result.name);
                }
            }
        }
        rejected
    }

    /// Mutes the connection, and returns the remaining throttle time.
    pub(crate) fn throttle(self) -> i32 {
        let passed = self.context.node().clock.now().mono_ms.saturating_sub(self.recorded_ms);
        let left = self.throttle_ms.saturating_sub(i32::try_from(passed).unwrap_or(i32::MAX)).max(0);
        self.context.throttle(left);
        left
    }
}
