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

mod append;
mod causes;
mod encode;
mod min_isr;
mod respond;
mod schemas;
mod transactional;

use self::append::{Shared, Target, append, find_topic};
use self::respond::{Outcome, TopicOutcomes, respond, response_with_message};
use super::{merge_topics, permissions, take_denied};
use crate::dispatch;
use crate::request::context::{Api, Forwarding, PRODUCE_KEY, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use bytes::Bytes;
use kafka_protocol::messages::ProduceRequest;
use kafka_protocol::messages::produce_request::TopicProduceData;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::Instant;
use ottla_record::batch::validate::{MAX_RECORD_ERRORS, ProduceErrorCode, check_request, peek_transactional};
use ottla_storage::log::TxnCheck;
use smallvec::SmallVec;
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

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

fn handle(context: RequestContext, body: Bytes) -> HandlerFuture {
    // Cached records keep the header allocated too. A body whose strings were repaired may exceed its frame.
    let frame_bytes = context.frame_bytes.max(body.len());
    match dispatch::decode(&context, body) {
        Some((request, _)) => Box::pin(produce(context, request, frame_bytes)),
        None => Box::pin(std::future::ready(Reply::Close("Produce cannot be decoded"))),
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
    merge_topics(&mut request.topic_data, |it| Some((it.name.clone(), it.topic_id)), |it| &mut it.partition_data);
    for topic in &mut request.topic_data {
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
    request
}

/// Whether a topic or partition may occur twice. This check needs no hash map, and is false for a typical request,
/// which has few topics and no duplicates.
fn may_repeat(topics: &[TopicProduceData]) -> bool {
    const TOPICS_MAX: usize = 16;
    let repeats_partition = |topic: &TopicProduceData| {
        let mut indexes: SmallVec<i32, 64> = topic.partition_data.iter().map(|partition| partition.index).collect();
        indexes.sort_unstable();
        !indexes.is_sorted_by(|a, b| a < b)
    };
    let repeats = |(at, topic): (usize, &TopicProduceData)| {
        topics[..at].iter().any(|other| other.topic_id == topic.topic_id && other.name == topic.name)
            || repeats_partition(topic)
    };
    topics.len() > TOPICS_MAX || topics.iter().enumerate().any(repeats)
}

fn exists(context: &RequestContext, name: &str, id: Uuid, index: i32) -> bool {
    let image = context.node().metadata.image();
    let topic = find_topic(&image, name, id);
    topic.is_some_and(|topic| topic.partition(index).is_some())
}
