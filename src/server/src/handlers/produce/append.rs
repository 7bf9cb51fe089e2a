//! Validates one partition's records, and puts them into its inbox.

use super::respond::{Outcome, count_failure, error_response, name_leader, rejected_response, response_with_message};
use super::transactional::{self, Verdict};
use super::{causes, min_isr, schemas};
use crate::handlers::wait_for_latest_metadata;
use crate::limits::budget::{RecordsMemory, RequestMemory, Reservation};
use crate::node::Node;
use crate::replica::local::TopicReplicas;
use crate::replica::replica::{ProduceToken, QueuedAppend, Replica};
use crate::replica::validation::validate;
use crate::request::context::RequestContext;
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use crate::testing::intercept::{self, Observation};
use bytes::Bytes;
use kafka_protocol::messages::produce_request::TopicProduceData;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID, is_internal_topic};
use ottla_diagnostics::Cause;
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_net::time::Instant;
use ottla_record::batch::ValidatedBatch;
use ottla_record::batch::validate::{ProduceError, check_request};
use ottla_replication::partition::{Acks, PartitionAppend};
use ottla_storage::log::{AppendBatch, AppendOrigin, TxnCheck};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The client id of Kafka's own admin tools, which alone may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// A topic of the request, looked up once for all its partitions.
pub(super) struct Target {
    topic: Arc<TopicImage>,
    replicas: TopicReplicas,
}

impl Target {
    pub(super) fn find(node: &Node, named: &TopicProduceData) -> Option<Target> {
        let topic = Arc::clone(find_topic(&node.metadata.image(), &named.name, named.topic_id)?);
        Some(Target { replicas: node.replicas.of_topic(topic.id), topic })
    }
}

pub(super) fn find_topic<'a>(image: &'a MetadataImage, name: &str, id: Uuid) -> Option<&'a Arc<TopicImage>> {
    if id == ZERO_UUID { image.topic(name) } else { image.topic_by_id(id) }
}

/// What the partitions of one request share.
pub(super) struct Shared<'a> {
    pub acks: i16,
    pub frame_bytes: usize,
    pub memory: Option<Arc<RecordsMemory>>,
    pub transactional_id: Option<&'a str>,
    pub record_errors_left: usize,
    /// When the first batch needed schema validation. The wait for the registry is bounded from then on.
    pub validates_since: Option<Instant>,
}

/// Validates and enqueues one partition's records.
pub(super) async fn append(
    context: &RequestContext,
    target: Option<&Target>,
    index: i32,
    (records, verdict): (Bytes, Verdict),
    shared: &mut Shared<'_>,
) -> Outcome {
    let Shared { acks, frame_bytes, .. } = *shared;
    let node = context.node();
    let version = context.version();
    let reject_with = |error| Outcome::Done(error_response(index, error));
    let Some(Target { topic, replicas }) = target else {
        return reject_with(if version > 12 {
            KafkaError::UnknownTopicId
        } else {
            KafkaError::UnknownTopicOrPartition
        });
    };
    // A topic's partitions are numbered without gaps.
    if !usize::try_from(index).is_ok_and(|index| index < topic.partition_count()) {
        let why = format!("there is no partition {index}: the topic has {}", topic.partition_count());
        return reject(index, KafkaError::UnknownTopicOrPartition, why);
    }
    if let Err(error) = intercept::before_append(context, (&topic.name, index), &records, acks).await {
        return reject_with(error);
    }
    if let Some(rejected) = check(context, topic, index, &records, acks) {
        return rejected;
    }
    let Some(replica) = replicas.get(index).cloned() else { return without_replica(context, topic, index) };
    if !replica.is_leader() && node.metadata.latest().partition(topic.id, index).is_some_and(|p| p.leader == node.id) {
        // This broker is about to lead: a client that learned of it first is not redirected.
        wait_for_latest_metadata(context).await;
    }
    if let Some(error) = node.rejection(&replica, if acks == -1 { Acks::All } else { Acks::Leader }) {
        return reject_with(error);
    }
    let txn = match verdict.map_err(|error| transactional::client_error(context, error)) {
        Ok(txn) => txn,
        Err((error, why)) => {
            let mut response = response_with_message(index, error.code(), why.as_deref());
            if error == KafkaError::NotLeaderOrFollower {
                name_leader(context, topic.id, &mut response);
            }
            return Outcome::Done(response);
        }
    };
    replica.meters.mark(TopicMeter::TotalProduceRequests, 1);
    let settings = replica.settings();
    if acks == -1
        && let Some(why) = min_isr::rejection(context, topic, index, settings.min_insync_replicas)
    {
        count_failure(&replica, KafkaError::NotEnoughReplicas.code(), 0);
        return reject(index, KafkaError::NotEnoughReplicas, why);
    }
    let mut enlarged = None;
    let validated = loop {
        match validate(&replica, &settings, &records, version, node.testing.skipped.after(context.received)).await {
            Some(Ok(validated)) if !validated.recompressed || validated.size_in_bytes() <= records.len() => {
                break validated;
            }
            // The future is boxed, so that it does not enlarge that of every Produce.
            Some(Ok(validated)) => match Box::pin(reserve_enlarged(node, validated, &mut enlarged)).await {
                Some(validated) => break validated,
                None => continue,
            },
            Some(Err(error)) => return invalid(&replica, error, records.len(), shared),
            None => return reject_with(KafkaError::UnknownServerError),
        }
    };
    if let Some(validation) = &settings.schema_validation {
        let arrived = *shared.validates_since.get_or_insert_with(Instant::now);
        // The future is boxed, so that it does not enlarge that of every Produce.
        match Box::pin(schemas::validate(node, &replica, validation, &validated, arrived)).await {
            Ok(()) => {}
            Err(schemas::Failure::Invalid(error)) => return invalid(&replica, error, records.len(), shared),
            Err(schemas::Failure::Retriable(error, why)) => {
                count_failure(&replica, error.code(), 0);
                return Outcome::Done(response_with_message(index, error.code(), Some(&why)));
            }
        }
    }
    let transactional_id = shared.transactional_id;
    intercept::observe(context, || Observation::Validated { topic, index, batch: &validated, acks, transactional_id });
    let transaction = validated.header.is_transactional().then_some(validated.header.producer_id);
    let pinned = if validated.recompressed { validated.payload.len() } else { frame_bytes };
    let batch = AppendBatch { header: validated.header, records: validated.payload, pinned };
    let size = BatchSize::of(&batch);
    let (token, result) = oneshot::channel();
    let memory = enlarged.or_else(|| shared.memory.clone());
    if let Some(work) = enqueue(context, &replica, (batch, memory), txn, token, acks) {
        // The future is boxed, so that it does not enlarge that of every Produce.
        Box::pin(replica.append(*work)).await;
    }
    Outcome::Appending { index, replica, size, transaction, result }
}

/// Returns the rejection of records that no partition would accept from this client.
fn check(context: &RequestContext, topic: &TopicImage, index: i32, records: &[u8], acks: i16) -> Option<Outcome> {
    if let Err(error) = check_request(records, context.version()) {
        let response = response_with_message(index, error.code.code(), None);
        return Some(Outcome::Rejected(response, Box::new(Cause::stated(error))));
    }
    if !(-1..=1).contains(&acks) {
        let why = format!("acks is {acks}, but must be 0, 1 or -1 (all)");
        return Some(reject(index, KafkaError::InvalidRequiredAcks, why));
    }
    (is_internal_topic(&topic.name) && context.client_id() != ADMIN_CLIENT).then(|| {
        reject(index, KafkaError::InvalidTopicException, "clients cannot write to an internal topic".to_owned())
    })
}

fn reject(index: i32, error: KafkaError, why: String) -> Outcome {
    Outcome::Rejected(error_response(index, error), Box::new(Cause::Stated(why)))
}

fn without_replica(context: &RequestContext, topic: &TopicImage, index: i32) -> Outcome {
    let node = context.node();
    let is_assigned = topic.partition(index).is_some_and(|registration| registration.replicas.contains(&node.id));
    let error = if is_assigned { node.replicas.why_absent(topic.id, index) } else { KafkaError::NotLeaderOrFollower };
    let mut response = error_response(index, error);
    name_leader(context, topic.id, &mut response);
    Outcome::Done(response)
}

/// Reserves the memory of a batch that recompression has enlarged, since the request's reservation does not cover it.
/// If that takes a wait, the batch is freed first, and `None` asks the caller to build it again in the reserved memory.
async fn reserve_enlarged(
    node: &Node,
    batch: ValidatedBatch,
    memory: &mut Option<Arc<RecordsMemory>>,
) -> Option<ValidatedBatch> {
    if memory.is_some() {
        return Some(batch);
    }
    let bytes = batch.size_in_bytes();
    let mut reservation = Reservation::new(&node.replicas.enlarged_budget);
    let batch = reservation.try_grow(bytes).then_some(batch);
    if batch.is_none() {
        reservation.grow(bytes).await;
    }
    *memory = Some(RequestMemory::new(reservation).of_records(bytes));
    batch
}

/// Counts a rejected batch of `bytes`, and names as many of its records as still fit into the response.
fn invalid(replica: &Replica, mut error: ProduceError, bytes: usize, shared: &mut Shared<'_>) -> Outcome {
    count_failure(replica, error.code.code(), bytes);
    let cause = Box::new(causes::of_invalid(replica, &error, bytes));
    error.record_errors.truncate(shared.record_errors_left);
    error.record_errors.shrink_to_fit();
    shared.record_errors_left -= error.record_errors.len();
    Outcome::Rejected(rejected_response(replica.index, replica, error), cause)
}

/// Puts a batch into its partition's inbox, and writes it unless the cork is set. Returns the append if the inbox is
/// full.
fn enqueue(
    context: &RequestContext,
    replica: &Arc<Replica>,
    (batch, memory): (AppendBatch, Option<Arc<RecordsMemory>>),
    txn: TxnCheck,
    token: ProduceToken,
    acks: i16,
) -> Option<Box<QueuedAppend>> {
    let acks = if acks == -1 { Acks::All } else { Acks::Leader };
    let append = PartitionAppend { batches: [batch].into(), origin: AppendOrigin::Client, txn, acks, token };
    let work = QueuedAppend { append, memory };
    let cork = &context.connection.cork;
    let rejected = if cork.is_set() { cork.hold(replica, work) } else { replica.try_append(work) };
    rejected.map(Box::new)
}
