//! Gives a request the response that Kafka gives if it arrives too early, when `ottla_chaos::races` decides so.
//!
//! The file belongs to `context`, because the checks of permissions and faults lead here.
//!
//! Invariant: a race only rejects a request or describes older metadata. It never allows what the current ACLs and
//! settings reject.

use super::RequestContext;
use crate::access::authorization::Audit;
use crate::telemetry::request_log::{RESOURCE_BYTES_MAX, shortened};
use crate::testing::state::chaos::Before;
use crate::testing::state::controls::Controls;
use crate::testing::state::faults::{FaultTarget, Tap};
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
use ottla_chaos::races::{Access, Arrival, Coordinator, Lost, Races};
use ottla_chaos::{Action, LostRace, Name, Race, Sender, Trigger};
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::ApiKey;
use ottla_record::batch::BatchHeader;
use std::sync::Arc;

/// From this version on, Produce and Fetch name a topic by its id.
const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// A client's request on a node with races.
#[derive(Clone, Copy)]
pub(crate) struct Racing<'a> {
    context: &'a RequestContext,
    tap: &'a Tap,
    controls: &'a Controls,
    races: &'a Mutex<Races<Arc<Before>>>,
}

impl<'a> Racing<'a> {
    /// Returns `None` without races, for the cluster's own requests, and if a fault that the test has set may apply.
    #[inline]
    pub(crate) fn of(context: &'a RequestContext) -> Option<Racing<'a>> {
        let (tap, controls) = (context.tap.as_deref()?, context.node().testing.controls.as_ref()?);
        let races = controls.races.get()?;
        let is_spared = context.connection.is_own || context.connection.is_of_node() || context.may_be_hit();
        (!is_spared).then_some(Racing { context, tap, controls, races })
    }

    /// Returns the metadata that the request describes.
    pub(crate) fn image<'n>(self, accesses: impl IntoIterator<Item = Access<'n>>) -> Arc<MetadataImage> {
        // A race begins before its change is published. Reading in this order never shows a change that is then hidden.
        let current = self.context.node().metadata.image_full();
        let older = accesses.into_iter().find_map(|access| {
            let (lost, before) = {
                let arrival = self.arrival();
                let mut races = self.races.lock();
                (races.on_access(access, arrival)?, Arc::clone(races.before()?))
            };
            self.record(lost, None);
            Some(Arc::clone(&before.image))
        });
        older.unwrap_or(current)
    }

    /// Ends the races that a write must not lose: a late deletion of its topics, and with `acks=0` a late permission.
    pub(crate) fn before_produce<'n>(self, acks: i16, topics: impl Iterator<Item = (&'n str, Uuid)>) {
        let current = self.context.node().metadata.image_full();
        let mut races = self.races.lock();
        if acks == 0 {
            races.on_acls_seen();
        }
        let Some(before) = races.before().cloned() else { return };
        let known = topics.filter_map(|(name, id)| before.image.topic(name).or_else(|| before.image.topic_by_id(id)));
        for deleted in known.filter(|topic| current.topic_by_id(topic.id).is_none()) {
            races.on_topic_seen(&deleted.name);
        }
    }

    /// Rejects a batch for a partition or a size limit that is late.
    pub(crate) fn before_append(
        self,
        topic: &str,
        partition: i32,
        records: &[u8],
        acks: i16,
    ) -> Result<(), KafkaError> {
        let Ok(batch) = BatchHeader::parse(records) else { return Ok(()) };
        let trigger = if batch.is_transactional() { Trigger::TransactionalProduce } else { Trigger::IdempotentProduce };
        // With `acks=0`, the records would be lost.
        if acks == 0
            || !self.sender().recovers_from(
                self.context.version(),
                trigger,
                Action::Error(KafkaError::NotLeaderOrFollower),
            )
        {
            self.races.lock().on_topic_seen(topic);
            return Ok(());
        }
        let access = Access::Write { topic, partition, batch_bytes: records.len() };
        self.check(access, Resource::Topic(topic)).inspect_err(|_| {
            // The producer's later batches must now wait for this one.
            if let Ok(replica) = self.context.node().find_replica(topic, partition) {
                self.controls.overtakes(topic, partition, replica.view().leader_epoch, &batch, true);
            }
        })
    }

    /// Rejects the first search for a new coordinator, whose internal topic this request may just have created.
    pub(crate) fn before_coordinator_found(self, resource: Resource<'_>) -> Result<(), KafkaError> {
        let coordinator =
            if matches!(resource, Resource::Group(_)) { Coordinator::Group } else { Coordinator::Transaction };
        // Count from now. Otherwise the creation would use up the time in which immediate retries fail.
        let arrival = Arrival { received_ms: self.context.node().clock.now().mono_ms, ..self.arrival() };
        let lost = self.races.lock().on_access(Access::Search(coordinator), arrival);
        lost.map_or(Ok(()), |lost| self.reject(lost, resource))
    }

    pub(crate) fn on_transaction_ended(self, transactional_id: &str) {
        self.races.lock().on_transaction_ended(transactional_id, self.context.node().clock.now().mono_ms);
    }

    /// Returns the error for something that the handler has authorized, and is about to work on.
    pub(super) fn check_target(self, target: FaultTarget<'_>) -> Result<(), KafkaError> {
        use ApiKey::*;
        let is_any = |keys: &[ApiKey]| keys.iter().any(|key| *key as i16 == self.context.header.api_key);
        match target {
            FaultTarget::Partition(topic, partition) if is_any(&[Fetch, ListOffsets]) => {
                self.check(Access::Read { topic, partition }, Resource::Topic(topic))?;
            }
            FaultTarget::Resource(Resource::Topic(topic))
                if is_any(&[OffsetCommit, TxnOffsetCommit, AddPartitionsToTxn, DeleteRecords]) =>
            {
                self.races.lock().on_topic_seen(topic);
            }
            FaultTarget::Resource(group @ Resource::Group(_))
                if is_any(&[JoinGroup, ConsumerGroupHeartbeat, OffsetFetch, OffsetCommit, DescribeGroups]) =>
            {
                self.check(Access::Coordinator(Coordinator::Group), group)?;
            }
            FaultTarget::Resource(resource @ Resource::TransactionalId(id))
                if is_any(&[InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn]) =>
            {
                self.check(Access::Coordinator(Coordinator::Transaction), resource)?;
                self.check(Access::NextTransaction(id), resource)?;
            }
            // Before 3.6, Kafka waits for its first block of producer ids.
            FaultTarget::Request
                if is_any(&[InitProducerId]) && !self.context.node().config.strictness().is_before(3, 6) =>
            {
                self.check(Access::ProducerIds, Resource::Cluster)?;
            }
            FaultTarget::Resource(Resource::TransactionalId(id)) if is_any(&[Produce, TxnOffsetCommit]) => {
                self.races.lock().on_transaction_used(id);
            }
            _ => {}
        }
        Ok(())
    }

    /// Turns the `current` decision into a denial if the permission is late.
    pub(super) fn check_permission(
        self,
        operation: Operation,
        resource: Resource<'_>,
        current: Result<(), KafkaError>,
    ) -> Result<(), KafkaError> {
        let key = self.context.header.api_key;
        let before = self.races.lock().before().cloned();
        let old = before.as_ref().and_then(|before| before.authorization.as_ref());
        let Some((old, caller)) = old.zip(self.context.caller()) else { return current };
        // Kafka's controller authorizes these requests, so a broker's lag does not affect them.
        if self.context.connection.apis.iter().any(|api| api.key == key && api.is_forwardable()) {
            return current;
        }
        match (old.authorize(caller, key, operation, resource, Audit::Quiet), current) {
            (Err(denial), Ok(())) => {
                if let Some(lost) = self.lose(Access::Acls) {
                    self.record(Lost { error: Some(denial), ..lost }, Some(resource));
                    return Err(denial);
                }
            }
            (Ok(()), Err(_)) => self.races.lock().on_acls_seen(),
            _ => {}
        }
        current
    }

    fn check(self, access: Access<'_>, resource: Resource<'_>) -> Result<(), KafkaError> {
        let Some(mut lost) = self.lose(access) else { return Ok(()) };
        let is_unknown = lost.race == Race::Topic && lost.error == Some(KafkaError::UnknownTopicOrPartition);
        if is_unknown && self.context.version() >= FIRST_VERSION_WITH_TOPIC_IDS {
            lost.error = Some(KafkaError::UnknownTopicId);
        }
        if let Access::Coordinator(_) = access {
            let is_commit = self.context.header.api_key == ApiKey::OffsetCommit as i16;
            let commit_version = is_commit.then(|| self.context.version());
            lost.error = lost.error.map(|error| self.sender().coordinator_error(commit_version, error));
        }
        self.reject(lost, resource)
    }

    fn reject(self, lost: Lost, resource: Resource<'_>) -> Result<(), KafkaError> {
        let result = lost.error.map_or(Ok(()), Err);
        self.tap.note_failed(resource);
        self.record(lost, Some(resource));
        result
    }

    fn lose(self, access: Access<'_>) -> Option<Lost> {
        let arrival = self.arrival();
        self.races.lock().on_access(access, arrival)
    }

    fn sender(self) -> Sender<'a> {
        let software = self.context.connection.software.get().map_or("", |(name, _)| name);
        Sender { software, correlation_id: self.context.header.correlation_id }
    }

    fn arrival(self) -> Arrival {
        Arrival { received_ms: self.context.received.mono_ms, has_lost: self.tap.0.lock().race_error.is_some() }
    }

    fn record(self, Lost { race, topic, error, after_ms, is_reported }: Lost, resource: Option<Resource<'_>>) {
        // A missing topic is the only error that older metadata can cause.
        let of_metadata = if race == Race::Topic { KafkaError::UnknownTopicOrPartition } else { KafkaError::None };
        self.tap.0.lock().race_error = Some(error.unwrap_or(of_metadata));
        self.tap.claim_for_chaos();
        let Some(chaos) = self.controls.chaos.as_ref().filter(|_| is_reported) else { return };
        let lost = LostRace {
            race,
            api: ottla_protocol::api::Api::of(self.context.header.api_key).map_or("", |api| api.name).to_owned(),
            client_id: shortened(self.context.client_id()),
            resource: match resource.filter(|resource| resource.parts().1.len() <= RESOURCE_BYTES_MAX) {
                Some(Resource::Topic(name)) => Some(Name::Topic(name.to_owned())),
                Some(Resource::Group(name)) => Some(Name::Group(name.to_owned())),
                Some(Resource::TransactionalId(name)) => Some(Name::TransactionalId(name.to_owned())),
                _ => topic.map(Name::Topic),
            },
            error: error.map(|error| error.name().to_owned()),
            after_ms: Some(after_ms),
        };
        tracing::info!("Chaos injected {lost}");
        chaos.recorder.lock().on_race_lost(lost, self.context.node().clock.now().wall_ms);
    }
}
