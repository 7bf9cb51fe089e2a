//! Produce (key 0), versions 3–13; 0–2 are advertised (librdkafka tells the message format by them, KAFKA-18659) and
//! close the connection.
//!
//! Behaviour
//! - Each partition succeeds or fails by itself; there is one entry in the response for each. But what Kafka finds before it looks at
//!   partitions one by one fails all of them (`transactional_error`, `unexpected_error`).
//! - The next Produce of the connection may start once the batches are in their partitions' inboxes; the response waits
//!   for durability. The wait for space in a full inbox has no time limit, and delays the partitions that follow.
//! - acks=0: no response; after an error the connection is closed.
//! - Record bytes are not copied: what is written is the received frame after a patched header. A request that waits
//!   for followers keeps no slice of its frame.
//! - On a topic with Confluent's settings for it, the schema ids of the records are validated (`schemas.rs`).
//! Versions
//! - 5: log start offset. 7: zstd. 8: record errors. 10: current leader with NOT_LEADER_OR_FOLLOWER. 13: topic ids.
//! - For transactions 11: TRANSACTION_ABORTABLE. 12: the leader adds the partition (KIP-890).

mod causes;
mod encode;
mod min_isr;
mod schemas;
mod transactional;

use self::encode::{PartitionResponse, Response, TopicResponse};
use self::transactional::Verdict;
use super::{permissions, take_denied, wait_for_latest_metadata};
use crate::errors;
use crate::limits::budget::{RecordsMemory, RequestMemory, Reservation};
use crate::node::Node;
use crate::replica::local::TopicReplicas;
use crate::replica::replica::{ProduceToken, QueuedAppend, Replica};
use crate::replica::validation::validate;
use crate::server::context::{Api, Forwarding, PRODUCE_KEY, RequestContext};
use crate::server::intercept::{self, Observation};
use crate::server::reply::{HandlerFuture, Reply};
use crate::server::{dispatch, logged};
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use crate::time::{self, Instant};
use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::TopicProduceData;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID, is_internal_topic};
use ottla_base::strict::Leniency;
use ottla_diagnostics::Cause;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_record::batch::ValidatedBatch;
use ottla_record::batch::validate::{
    MAX_RECORD_ERRORS, ProduceError, ProduceErrorCode, check_request, peek_transactional,
};
use ottla_replication::partition::{Acks, AppendResult, PartitionAppend};
use ottla_storage::log::{AppendBatch, AppendOrigin, TxnCheck};
use smallvec::SmallVec;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;

pub const API: Api = Api {
    key: PRODUCE_KEY,
    name: "Produce",
    min: 3,
    max: 13,
    advertised_min: 0,
    rights: permissions!(Write TransactionalId, Write Topic),
    forwarding: Forwarding::Never,
    handle,
};

/// The longest time that one request with many partitions keeps a worker from others.
const TURN: Duration = Duration::from_millis(5);

/// The client id of Kafka's own admin tools, which alone may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";

fn handle(context: RequestContext, body: Bytes) -> HandlerFuture {
    // Cached records keep the header allocated too. A body whose strings were repaired may exceed its frame.
    let frame_bytes = context.frame_bytes.max(body.len());
    match dispatch::decode(&context, body) {
        Some((request, _)) => Box::pin(produce(context, request, frame_bytes)),
        None => Box::pin(std::future::ready(Reply::Close("Produce cannot be decoded"))),
    }
}

/// One partition's entry of the response, known or awaited.
enum Outcome {
    Done(PartitionResponse),
    /// An error whose cause the response does not give.
    Rejected(PartitionResponse, Box<Cause>),
    Appending {
        index: i32,
        replica: Arc<Replica>,
        size: BatchSize,
        /// The producer id, if the batch is transactional.
        transaction: Option<i64>,
        result: oneshot::Receiver<AppendResult>,
    },
}

/// A topic of the request, looked up once for all its partitions.
struct Target {
    topic: Arc<TopicImage>,
    replicas: TopicReplicas,
}

impl Target {
    fn find(node: &Node, named: &TopicProduceData) -> Option<Target> {
        let topic = Arc::clone(find_topic(&node.metadata.image(), &named.name, named.topic_id)?);
        Some(Target { replicas: node.replicas.of_topic(topic.id), topic })
    }
}

/// Keeps a request with many partitions from holding its worker for longer than [`TURN`].
#[derive(Default)]
struct Turn {
    /// When the second partition began: the clock is not read for a request with one.
    since: Option<Instant>,
    has_begun: bool,
}

impl Turn {
    /// Yields if the turn is over. Called before each partition.
    async fn take(&mut self) {
        if std::mem::replace(&mut self.has_begun, true) {
            let now = Instant::now();
            if now.duration_since(*self.since.get_or_insert(now)) > TURN {
                tokio::task::yield_now().await;
                self.since = None;
            }
        }
    }
}

/// What the partitions of one request share.
struct Shared<'a> {
    acks: i16,
    frame_bytes: usize,
    memory: Option<Arc<RecordsMemory>>,
    transactional_id: Option<&'a str>,
    record_errors_left: usize,
    /// When the first batch needed schema validation. The wait for the registry is bounded from then on.
    validates_since: Option<Instant>,
}

/// Counts this request among those whose batches are not all in their inboxes yet.
struct Unordered<'a>(&'a RequestContext);

impl Unordered<'_> {
    fn new(context: &RequestContext) -> Unordered<'_> {
        context.connection.unordered.fetch_add(1, Ordering::AcqRel);
        Unordered(context)
    }
}

impl Drop for Unordered<'_> {
    fn drop(&mut self) {
        self.0.connection.unordered.fetch_sub(1, Ordering::AcqRel);
    }
}

/// The outcomes of a topic's partitions.
type TopicOutcomes = (String, Uuid, Vec<Outcome>);

async fn produce(context: RequestContext, request: ProduceRequest, frame_bytes: usize) -> Reply {
    let (acks, timeout_ms) = (request.acks, request.timeout_ms);
    let topics = append_all(&context, request, frame_bytes).await;
    respond(context, acks, timeout_ms, topics).await
}

/// Enqueues the batches into their partitions' inboxes. The result holds no slice of the frame.
async fn append_all(context: &RequestContext, request: ProduceRequest, frame_bytes: usize) -> Vec<TopicOutcomes> {
    let acks = request.acks;
    let records = request.topic_data.iter().flat_map(|t| &t.partition_data).filter_map(|p| p.records.as_ref());
    let memory = context.memory.as_ref().map(|memory| memory.of_records(records.map(Bytes::len).sum()));
    let mut request = without_repetitions(request);
    let mut whole = transactional_error(context, &request);
    // Remove the denied topics, so that they are neither validated nor appended.
    let denied = take_denied(&mut request.topic_data, |topic| authorize(context, topic));
    whole = whole.or_else(|| unexpected_error(context, &request));
    let unordered = Unordered::new(context);
    let mut verdicts = Vec::new().into_iter();
    if let (Some(id), None) = (&request.transactional_id, &whole) {
        // The future is boxed, so that it does not enlarge that of every Produce.
        match Box::pin(transactional::verify(context, &request, id)).await {
            Some(verified) => verdicts = verified.into_iter(),
            None => {
                let why = "Transactional records contained more than one producer ID";
                whole = Some((KafkaError::InvalidProducerIdMapping.code(), Some(why.into())));
            }
        }
    }
    let transactional_id = request.transactional_id.as_ref().map(|id| id.as_str());
    let mut shared = Shared {
        acks,
        frame_bytes,
        memory,
        transactional_id,
        record_errors_left: MAX_RECORD_ERRORS,
        validates_since: None,
    };
    let mut turn = Turn::default();
    let mut topics = Vec::with_capacity(request.topic_data.len());
    for topic in request.topic_data {
        let target = Target::find(context.node(), &topic);
        let mut outcomes = Vec::with_capacity(topic.partition_data.len());
        for partition in topic.partition_data {
            let outcome = match &whole {
                Some((code, message)) => {
                    Outcome::Done(response_with_message(partition.index, *code, message.as_deref()))
                }
                None => {
                    turn.take().await;
                    let records =
                        (partition.records.unwrap_or_default(), verdicts.next().unwrap_or(Ok(TxnCheck::None)));
                    let target = target.as_ref();
                    append(context, target, partition.index, records, &mut shared).await
                }
            };
            outcomes.push(outcome);
        }
        topics.push((topic.name.as_str().to_owned(), topic.topic_id, outcomes));
    }
    drop(unordered);
    for (topic, error) in denied {
        let (code, message) =
            whole.as_ref().map_or((error.code(), None), |(code, message)| (*code, message.as_deref()));
        let outcomes = topic
            .partition_data
            .iter()
            .map(|partition| Outcome::Done(response_with_message(partition.index, code, message)));
        topics.push((topic.name.as_str().to_owned(), topic.topic_id, outcomes.collect()));
    }
    topics
}

/// Waits for the result of each partition, and builds the response.
async fn respond(context: RequestContext, acks: i16, timeout_ms: i32, topics: Vec<TopicOutcomes>) -> Reply {
    let version = context.version();
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let mut deadline = None;
    let mut response = Response { topics: Vec::with_capacity(topics.len()), ..Response::default() };
    let (mut has_failed, mut cause) = (false, None);
    for (name, id, outcomes) in topics {
        let mut partitions = Vec::with_capacity(outcomes.len());
        for outcome in outcomes {
            let partition = match outcome {
                Outcome::Done(response) => response,
                Outcome::Rejected(response, why) => {
                    cause.get_or_insert(*why);
                    response
                }
                Outcome::Appending { index, replica, size, transaction, result } => {
                    let appended = appended(acks, result, timeout, &mut deadline).await;
                    cause = cause.or_else(|| causes::of_append(appended.as_ref(), timeout_ms));
                    if let Some(Ok(info)) = &appended {
                        intercept::observe(&context, || Observation::Appended { replica: &replica, info, transaction });
                    }
                    finish_append(&context, index, &replica, size, appended)
                }
            };
            if partition.error_code != 0 {
                cause = cause.or_else(|| partition.error_message.as_deref().map(Cause::stated));
                has_failed = true;
            }
            if version >= 10 && partition.error_code == KafkaError::NotLeaderOrFollower.code() {
                add_endpoint(&context, &mut response, partition.current_leader.0);
            }
            partitions.push(partition);
        }
        if !partitions.is_empty() {
            response.topics.push(TopicResponse { name, id, partitions });
        }
    }
    response.throttle_time_ms = record_quota(&context);
    let reply = match acks {
        0 if !has_failed => Reply::Nothing,
        0 => Reply::Close("an error in a Produce with acks=0"),
        _ => context.reply_with(|out, version| response.encode(out, version).map_err(|error| error.to_string())),
    };
    if has_failed {
        logged::failed_request(&API, &context, &reply, |context| {
            for TopicResponse { name, id, partitions } in &response.topics {
                partitions.iter().for_each(|partition| context.note_topic_error(name, *id, partition.error_code));
            }
            cause.into_iter().for_each(|cause| context.explain(cause));
        });
    }
    reply
}

/// Charges the request's bytes to the quota, and returns the throttle time in milliseconds.
fn record_quota(context: &RequestContext) -> i32 {
    let throttle_ms = context.node().quotas.produce.record(context.client(), context.frame_bytes as f64);
    context.throttle(throttle_ms);
    throttle_ms
}

/// Returns the result of an append, or `None` once `timeout` has passed since the request's first wait. As in Kafka,
/// only the wait for replication (acks=all) times out. With acks=1 the actual result is always returned.
async fn appended(
    acks: i16,
    mut result: oneshot::Receiver<AppendResult>,
    timeout: Duration,
    deadline: &mut Option<Instant>,
) -> Option<AppendResult> {
    if let Ok(appended) = result.try_recv() {
        return Some(appended);
    }
    match acks {
        -1 => {
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + timeout);
            time::timeout_at(deadline, result).await.ok()?.ok()
        }
        _ => result.await.ok(),
    }
}

/// Checks that a transactional request is authorized, and returns the error that fails all its partitions. Whether a
/// request is transactional is read from its bytes: its own field proves nothing
/// (`RequestUtils.hasTransactionalRecords`, CVE-2018-17196).
fn transactional_error(context: &RequestContext, request: &ProduceRequest) -> Option<(i16, Option<String>)> {
    for records in request.topic_data.iter().flat_map(|t| &t.partition_data).filter_map(|p| p.records.as_ref()) {
        match (peek_transactional(records), &request.transactional_id) {
            (Ok(false), _) => {}
            (Ok(true), None) => return Some((KafkaError::TransactionalIdAuthorizationFailed.code(), None)),
            (Ok(true), Some(id)) => {
                return context
                    .authorize(Operation::Write, Resource::TransactionalId(id))
                    .err()
                    .map(|error| (error.code(), None));
            }
            (Err(error), _) => return Some((error.code.code(), error.message)),
        }
    }
    None
}

/// Checks the WRITE permission on a topic. An unknown topic id has no name to authorize. It is rejected here, because
/// it might become known a moment later.
fn authorize(context: &RequestContext, topic: &TopicProduceData) -> Result<(), KafkaError> {
    if context.version() < 13 || context.node().security.authorization.is_none() {
        return context.authorize(Operation::Write, Resource::Topic(&topic.name));
    }
    let image = context.node().metadata.image();
    context.authorize(
        Operation::Write,
        Resource::Topic(image.topic_name(topic.topic_id).ok_or(KafkaError::UnknownTopicId)?),
    )
}

/// Returns the error for a batch on which Kafka throws an unexpected exception. All partitions then fail, even if only
/// one is at fault, and nothing is appended.
fn unexpected_error(context: &RequestContext, request: &ProduceRequest) -> Option<(i16, Option<String>)> {
    for (topic, partition) in request.topic_data.iter().flat_map(|t| t.partition_data.iter().map(move |p| (t, p))) {
        let records = partition.records.as_deref().unwrap_or_default();
        if let Err(error) = check_request(records, context.version())
            && error.code == ProduceErrorCode::UnknownServerError
            && exists(context, &topic.name, topic.topic_id, partition.index)
        {
            return Some((error.code.code(), None));
        }
    }
    None
}

/// Merges duplicate topics, and keeps the last entry of a duplicate partition, as Kafka does.
fn without_repetitions(mut request: ProduceRequest) -> ProduceRequest {
    if !may_repeat(&request.topic_data) {
        return request;
    }
    let mut topic_at = HashMap::with_capacity(request.topic_data.len());
    let mut topics: Vec<TopicProduceData> = Vec::with_capacity(request.topic_data.len());
    for topic in std::mem::take(&mut request.topic_data) {
        match topic_at.entry((topic.name.clone(), topic.topic_id)) {
            Entry::Vacant(at) => {
                at.insert(topics.len());
                topics.push(topic);
            }
            Entry::Occupied(at) => {
                if let Some(first) = topics.get_mut(*at.get()) {
                    first.partition_data.extend(topic.partition_data);
                }
            }
        }
    }
    for topic in &mut topics {
        if topic.partition_data.is_sorted_by(|a, b| a.index < b.index) {
            continue;
        }
        let mut left: HashMap<i32, usize> = HashMap::with_capacity(topic.partition_data.len());
        for partition in &topic.partition_data {
            *left.entry(partition.index).or_default() += 1;
        }
        topic.partition_data.retain(|partition| {
            let left = left.entry(partition.index).or_default();
            *left = left.saturating_sub(1);
            *left == 0
        });
    }
    request.topic_data = topics;
    request
}

/// Whether a topic or partition may occur twice. This check needs no hash map, and is false for a typical request,
/// which has few topics and no duplicates.
fn may_repeat(topics: &[TopicProduceData]) -> bool {
    const TOPICS_MAX: usize = 16;
    let repeats_partition = |topic: &TopicProduceData| {
        let mut indexes: SmallVec<[i32; 64]> = topic.partition_data.iter().map(|partition| partition.index).collect();
        indexes.sort_unstable();
        !indexes.is_sorted_by(|a, b| a < b)
    };
    let repeats = |(at, topic): (usize, &TopicProduceData)| {
        topics[..at].iter().any(|other| other.topic_id == topic.topic_id && other.name == topic.name)
            || repeats_partition(topic)
    };
    topics.len() > TOPICS_MAX || topics.iter().enumerate().any(repeats)
}

fn find_topic<'a>(image: &'a MetadataImage, name: &str, id: Uuid) -> Option<&'a Arc<TopicImage>> {
    if id == ZERO_UUID { image.topic(name) } else { image.topic_by_id(id) }
}

fn exists(context: &RequestContext, name: &str, id: Uuid, index: i32) -> bool {
    let image = context.node().metadata.image();
    let topic = find_topic(&image, name, id);
    topic.is_some_and(|topic| topic.partition(index).is_some())
}

/// Validates and enqueues one partition's records.
async fn append(
    context: &RequestContext,
    target: Option<&Target>,
    index: i32,
    (records, verdict): (Bytes, Verdict),
    shared: &mut Shared<'_>,
) -> Outcome {
    let Shared { acks, frame_bytes, .. } = *shared;
    let node = context.node();
    let version = context.version();
    let refuse = |error| Outcome::Done(error_response(index, error));
    let reject = |error, why| Outcome::Rejected(error_response(index, error), Box::new(Cause::Stated(why)));
    let Some(Target { topic, replicas }) = target else {
        return refuse(if version > 12 { KafkaError::UnknownTopicId } else { KafkaError::UnknownTopicOrPartition });
    };
    // A topic's partitions are numbered without gaps.
    if !usize::try_from(index).is_ok_and(|index| index < topic.partition_count()) {
        let why = format!("there is no partition {index}: the topic has {}", topic.partition_count());
        return reject(KafkaError::UnknownTopicOrPartition, why);
    }
    if let Err(error) = intercept::before_append(context, (&topic.name, index), &records, acks).await {
        return refuse(error);
    }
    if let Err(error) = check_request(&records, version) {
        return Outcome::Rejected(
            response_with_message(index, error.code.code(), None),
            Box::new(Cause::stated(error)),
        );
    }
    if !(-1..=1).contains(&acks) {
        return reject(KafkaError::InvalidRequiredAcks, format!("acks is {acks}, but must be 0, 1 or -1 (all)"));
    }
    if is_internal_topic(&topic.name) && context.client_id() != ADMIN_CLIENT {
        return reject(KafkaError::InvalidTopicException, "clients cannot write to an internal topic".to_owned());
    }
    let Some(replica) = replicas.get(index).cloned() else {
        let mut response = error_response(index, KafkaError::NotLeaderOrFollower);
        if topic.partition(index).is_some_and(|registration| registration.replicas.contains(&node.id)) {
            response = error_response(index, node.replicas.why_absent(topic.id, index));
        }
        name_leader(context, topic.id, &mut response);
        return Outcome::Done(response);
    };
    if !replica.is_leader() && node.metadata.latest().partition(topic.id, index).is_some_and(|p| p.leader == node.id) {
        // This broker is about to lead: a client that learned of it first is not redirected.
        wait_for_latest_metadata(context).await;
    }
    if let Some(error) = node.refusal(&replica, if acks == -1 { Acks::All } else { Acks::Leader }) {
        return refuse(error);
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
        && !node.config.strictness().allows(Leniency::CappedMinIsr)
        && let Some(why) = min_isr::rejection(context, topic, index, settings.min_insync_replicas)
    {
        count_failure(&replica, KafkaError::NotEnoughReplicas.code(), 0);
        return reject(KafkaError::NotEnoughReplicas, why);
    }
    let mut enlarged = None;
    let validated = loop {
        match validate(&replica, &settings, &records, version, node.skipped.after(context.received)).await {
            Some(Ok(validated)) if !validated.recompressed || validated.size_in_bytes() <= records.len() => {
                break validated;
            }
            // The future is boxed, so that it does not enlarge that of every Produce.
            Some(Ok(validated)) => match Box::pin(reserve_enlarged(node, validated, &mut enlarged)).await {
                Some(validated) => break validated,
                None => continue,
            },
            Some(Err(error)) => return invalid(&replica, error, records.len(), shared),
            None => return refuse(KafkaError::UnknownServerError),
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
    Outcome::Rejected(refused_response(replica.index, replica, error), cause)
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

/// Records a rejected batch in the metrics. As in Kafka, expected errors do not count as failed requests.
fn count_failure(replica: &Replica, code: i16, bytes: usize) {
    use KafkaError::{CorruptMessage, KafkaStorageError, MessageTooLarge, NotLeaderOrFollower, RecordListTooLarge};
    match KafkaError::from_code(code) {
        Some(MessageTooLarge) => replica.meters.mark(TopicMeter::BytesRejected, bytes),
        Some(CorruptMessage | KafkaStorageError | NotLeaderOrFollower | RecordListTooLarge) => {}
        _ => replica.meters.mark(TopicMeter::FailedProduceRequests, 1),
    }
}

fn error_response(index: i32, error: KafkaError) -> PartitionResponse {
    PartitionResponse::new(index, error.code())
}

fn response_with_message(index: i32, code: i16, message: Option<&str>) -> PartitionResponse {
    PartitionResponse { error_message: message.map(str::to_owned), ..PartitionResponse::new(index, code) }
}

fn refused_response(index: i32, replica: &Replica, error: ProduceError) -> PartitionResponse {
    let mut response = PartitionResponse::new(index, error.code.code());
    if error.with_log_start_offset {
        response.log_start_offset = replica.view().log.log_start_offset;
    }
    response.record_errors = error.record_errors;
    response.error_message = error.message;
    response
}

/// Records an append's result in the metrics, and returns the partition's response.
fn finish_append(
    context: &RequestContext,
    index: i32,
    replica: &Replica,
    size: BatchSize,
    appended: Option<AppendResult>,
) -> PartitionResponse {
    match &appended {
        Some(Err(failure)) => count_failure(replica, errors::append(failure).code(), 0),
        _ => replica.meters.appended(size),
    }
    match appended {
        Some(Ok(info)) => {
            let mut response = error_response(index, KafkaError::None);
            response.base_offset = info.first_offset;
            response.log_append_time_ms = info.log_append_time;
            response.log_start_offset = info.log_start_offset;
            response
        }
        Some(Err(failure)) => {
            let error = errors::append(&failure);
            let mut response = error_response(index, error);
            if errors::has_log_start_offset(&failure) {
                response.log_start_offset = replica.view().log.log_start_offset;
            }
            if error == KafkaError::NotLeaderOrFollower {
                name_leader(context, replica.topic_id, &mut response);
            }
            response
        }
        // This leader may have been replaced without knowing it. This error makes clients ask for the new one now;
        // after REQUEST_TIMED_OUT they would come here again.
        None if context.node().is_cut_off() => error_response(index, KafkaError::NotLeaderOrFollower),
        // The records are in the log, but the ISR did not acknowledge them in time.
        None => error_response(index, KafkaError::RequestTimedOut),
    }
}

/// Adds the current leader to the response. A client switches to it immediately if its epoch is newer than the known
/// one, and otherwise after `retry.backoff.ms` (KIP-951).
fn name_leader(context: &RequestContext, topic_id: Uuid, response: &mut PartitionResponse) {
    context.node().sends_on();
    if let Some(partition) = context.node().metadata.latest().partition(topic_id, response.index) {
        response.current_leader = (partition.leader, partition.leader_epoch);
    }
}

fn add_endpoint(context: &RequestContext, response: &mut Response, leader: i32) {
    let image = context.node().metadata.latest();
    if response.endpoints.iter().any(|(id, ..)| *id == leader) {
        return;
    }
    if let Some(endpoint) = image.alive_broker_endpoint(leader, &context.connection.listener) {
        let rack = image.broker(leader).and_then(|broker| broker.rack.clone());
        response.endpoints.push((leader, endpoint.host.clone(), i32::from(endpoint.port), rack));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_replication::partition::AppendFailure;

    #[tokio::test]
    async fn only_the_wait_for_other_replicas_times_out() {
        for (acks, is_answered) in [(-1, false), (0, true), (1, true)] {
            let (sender, result) = oneshot::channel();
            let waiting = tokio::spawn(async move { appended(acks, result, Duration::ZERO, &mut None).await });
            while !is_answered && !waiting.is_finished() {
                tokio::task::yield_now().await;
            }
            // Sending fails if the wait has already timed out.
            let _ = sender.send(Err(AppendFailure::NotLeader));
            assert_eq!(waiting.await.unwrap().is_some(), is_answered, "acks={acks}");
        }
    }
}
