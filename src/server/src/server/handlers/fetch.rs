//! Fetch (key 1), versions 4–18.
//!
//! Behaviour
//! - At least one batch of the first non-empty partition is returned, whatever the size limits say.
//! - Waits up to `max_wait_ms` for `min_bytes`; an error in any partition ends the wait.
//! - Only partitions that have records or have changed are read ([`ottla_replication::fetch_session`]).
//! - Records are empty, never null.
//! - While a reset of the test controls waits for the members of groups, clients get no records, and soon ask again.
//! - Records in remote storage are waited for up to `remote.fetch.max.wait.ms`, unless other partitions have enough. A
//!   partition that is not loaded by then is returned empty, without an error. A follower gets
//!   OFFSET_MOVED_TO_TIERED_STORAGE.
//! - Records that this process has not written are checked before they are first served. At a lost offset a follower gets
//!   CORRUPT_MESSAGE. A consumer gets KAFKA_STORAGE_ERROR if another replica is in sync, else CORRUPT_MESSAGE.
//! - A throttled replica that is not in sync gets no records while the leader's replication quota is exceeded.
//! - A replica id that is not among a partition's replicas is NOT_LEADER_OR_FOLLOWER: nobody becomes a follower by
//!   saying so (CVE-2018-1288). A follower needs CLUSTER_ACTION, also to be exempt from the request quota.
//! - Leaders and followers tell each other what DeleteRecords has removed, in a tagged field that Kafka skips.
//! - Permissions are checked whenever a partition is read. All partitions of a session are read again when the ACLs
//!   change, or when a consumer uses another connection.
//! Versions
//! - 5: log start offset. 7: sessions (KIP-227). 9: leader epoch. 11: preferred read replica. 12: diverging epoch.
//!   13: topic ids. 15: replica state. 16: endpoints of current leaders.

mod chaos;
mod check;
mod deletions;
mod encode;
mod metadata;
mod read;
mod respond;
pub(super) mod served;
mod wait;

use super::permissions;
use crate::node::Node;
use crate::node::consumers::Pause;
use crate::replica::Replica;
use crate::server::chaos::{UnderChaos, fetch_wait_ms};
use crate::server::context::{Api, FETCH_KEY, Forwarding, RequestContext};
use crate::server::reply::{HandlerFuture, Reply};
use crate::time;
use bytes::Bytes;
use encode::{Partition, Response, Topic};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::protocol::Decodable;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_base::strict::Strictness;
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_replication::fetch_session::{
    FetchContext, FetchPartition, Moment, PartitionRequest, Reader, SessionRequest,
};
use ottla_replication::partition::ReadBound;
use read::Reads;
use respond::{encoded, respond};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use wait::{Waited, wait, wait_for_store};

pub const API: Api = Api {
    key: FETCH_KEY,
    name: "Fetch",
    min: 4,
    max: 18,
    advertised_min: 4,
    rights: permissions!(Read Topic, ClusterAction Cluster),
    forwarding: Forwarding::Never,
    handle,
};

const READ_COMMITTED: i8 = 1;
/// The longest time that a session skips an unchanged partition, for followers and rack-aware consumers. Whether a
/// follower may join the ISR, and which replica is near a consumer, can change without notifying the session. An idle
/// follower in the ISR has no limit.
const SETTLED_AMONG_REPLICAS_MS: u64 = 250;
/// The same limit for other consumers, so that the meters of an idle topic keep counting their fetches.
const SETTLED_MS: u64 = 5_000;
/// The same limit for `read_committed` with diagnoses, which measure how long a consumer waits for a transaction.
const SETTLED_OBSERVED_MS: u64 = 1_000;
/// The longest wait during a reset. KafkaJS sends heartbeats only between its fetches.
const PAUSED_WAIT_MAX: Duration = Duration::from_millis(50);

fn handle(context: RequestContext, mut body: Bytes) -> HandlerFuture {
    match FetchRequest::decode(&mut body, context.version()) {
        Ok(request) if context.connection.is_controller => Box::pin(metadata::fetch(context, request)),
        Ok(request) => Box::pin(fetch(context, request)),
        Err(error) => {
            tracing::debug!(%error, "Fetch cannot be decoded");
            Box::pin(std::future::ready(Reply::Close("Fetch cannot be decoded")))
        }
    }
}

struct Params {
    version: i16,
    replica_id: i32,
    replica_epoch: i64,
    /// The consumer's rack, or empty if it has sent none.
    rack: String,
    max_wait: Duration,
    min_bytes: i64,
    max_bytes: i32,
    bound: ReadBound,
    /// The stage of the pause, if the request arrived during a reset. Its offsets may then predate the reset.
    pause: Option<Pause>,
    /// Never strict for a follower.
    strictness: Strictness,
}

/// The partitions of a fetch. Their handles are weak: a session must not keep the files of a deleted topic open.
type FetchPartitions = FetchContext<Weak<Replica>>;

async fn fetch(context: RequestContext, request: FetchRequest) -> Reply {
    let version = context.version();
    let node = context.node();
    let replica_id = if version >= 15 { request.replica_state.replica_id.0 } else { request.replica_id.0 };
    // Cap the size at what the quota allows over all windows. A larger response would always be throttled.
    let quota_bytes = if replica_id >= 0 { f64::MAX } else { node.quotas.fetch.max_in_window(context.client()) };
    let max_bytes = request.max_bytes.min(node.config.fetch_max_bytes).min(quota_bytes as i32);
    let pause = context.fetch_pause().filter(|_| replica_id < 0);
    let max_wait_ms = fetch_wait_ms(&context, request.max_wait_ms, request.min_bytes);
    let max_wait = Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0));
    let mut params = Params {
        version,
        replica_id,
        rack: request.rack_id.as_str().to_owned(),
        replica_epoch: if version >= 15 { request.replica_state.replica_epoch } else { -1 },
        max_wait: if pause.is_some() { max_wait.min(PAUSED_WAIT_MAX) } else { max_wait },
        pause,
        strictness: if replica_id < 0 { node.config.strictness() } else { Strictness::default() },
        min_bytes: i64::from(request.min_bytes.min(max_bytes)),
        max_bytes,
        bound: match (replica_id, request.isolation_level) {
            (0.., _) => ReadBound::LogEndOffset,
            (_, READ_COMMITTED) => ReadBound::LastStableOffset,
            _ => ReadBound::HighWatermark,
        },
    };
    if !(0..=1).contains(&request.isolation_level) {
        return refused(&context, &request, KafkaError::UnknownServerError);
    }
    if replica_id >= 0 {
        deletions::apply(&context, replica_id, &request);
    }
    let mut fetch = {
        let image = node.metadata.image();
        let session = session_request(&context, &image, request, &params);
        let moment = moment(node);
        node.fetch_sessions.open(session, moment, |id| image.topic_name(id).cloned())
    };
    fetch.set_connection(context.connection.number);
    if let Some(error) = fetch.error() {
        return encoded(&context, &Response { error: error.code(), ..Response::default() });
    }
    if replica_id >= 0 && fetch.settled > 0 {
        // An idle follower may continue its session on a connection on which no partition is ever read.
        context.connection.follower.store(replica_id, Ordering::Relaxed);
    }
    if pause == Some(Pause::ShowingErrors) {
        report_paused(&context, &fetch);
    }
    let mut reads = Reads::for_fetch(&fetch);
    reads.read_from_log(&context, &params, &mut fetch);
    let deadline = time::Instant::now() + params.max_wait;
    if reads.awaits_check {
        Box::pin(check::check(&context, &params, &mut fetch, &mut reads)).await;
    }
    while !reads.respond_now && !reads.awaits_store && reads.bytes < params.min_bytes && time::Instant::now() < deadline
    {
        respond::observe_wait(&context, &params, &fetch, &reads);
        let waited = wait(&context, &params, &mut fetch, &mut reads, deadline).await;
        if waited != Waited::Skipped {
            reads.read_from_log(&context, &params, &mut fetch);
        }
        if reads.awaits_check {
            Box::pin(check::check(&context, &params, &mut fetch, &mut reads)).await;
        }
        if waited != Waited::EnoughBytes {
            break;
        }
    }
    if reads.awaits_store {
        Box::pin(wait_for_store(&context, &params, &mut fetch, &mut reads)).await;
    }
    if let Some(chaos) = UnderChaos::of(&context).filter(|_| replica_id < 0) {
        Box::pin(chaos::apply(chaos, &context, &mut params, &mut fetch, &mut reads)).await;
    }
    respond(&context, &params, &fetch, &reads)
}

/// Tells a reset in which partitions the consumer has a position, and knows the leader.
fn report_paused(context: &RequestContext, fetch: &FetchPartitions) {
    let Some(controls) = &context.node().controls else { return };
    for FetchPartition { topic, partition, .. } in fetch.partitions.iter().map(|wanted| &wanted.partition) {
        let topic = topic.as_deref().unwrap_or_default();
        if context.may(Operation::Read, Resource::Topic(topic))
            && context.node().find_replica(topic, *partition).is_ok_and(|replica| replica.is_leader())
        {
            controls.consumers.on_paused_fetch(context.client_id(), topic, *partition, context.connection.number);
        }
    }
}

fn moment(node: &Node) -> Moment {
    Moment { now: node.clock.now(), permissions_offset: node.metadata.permissions_offset() }
}

/// Builds the response that Kafka sends after an exception. Before version 13, each partition also gets the error.
fn refused(context: &RequestContext, request: &FetchRequest, error: KafkaError) -> Reply {
    let partitions = |topic: &FetchTopic| {
        topic.partitions.iter().map(|p| Partition::unread(p.partition, error.code())).collect::<Vec<_>>()
    };
    let named = request.topics.iter().filter(|t| context.version() < 13 && !t.partitions.is_empty());
    let failed = Vec::from_iter(named.map(|topic| (topic.topic.as_str(), partitions(topic))));
    let topics =
        failed.iter().map(|(name, all)| Topic { name, id: ZERO_UUID, partitions: all.iter().collect() }).collect();
    encoded(context, &Response { error: error.code(), session_id: request.session_id, topics, ..Response::default() })
}

fn session_request(
    context: &RequestContext,
    image: &MetadataImage,
    request: FetchRequest,
    params: &Params,
) -> SessionRequest {
    let version = params.version;
    let name_of = |name: &str, id| {
        if version >= 13 {
            image.topic_name(id).cloned()
        } else {
            Some(image.topic(name).map_or_else(|| Arc::from(name), |t| Arc::clone(&t.name)))
        }
    };
    let mut partitions = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
    for topic in &request.topics {
        let name = name_of(&topic.topic, topic.topic_id);
        for p in &topic.partitions {
            let partition = FetchPartition { topic_id: topic.topic_id, topic: name.clone(), partition: p.partition };
            let asked = PartitionRequest {
                fetch_offset: p.fetch_offset,
                log_start_offset: p.log_start_offset,
                max_bytes: p.partition_max_bytes,
                current_leader_epoch: Some(p.current_leader_epoch).filter(|e| *e >= 0),
                last_fetched_epoch: Some(p.last_fetched_epoch).filter(|e| *e >= 0),
            };
            partitions.push((partition, asked));
        }
    }
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let name = name_of(&topic.topic, topic.topic_id);
        forgotten.extend(topic.partitions.iter().map(|p| FetchPartition {
            topic_id: topic.topic_id,
            topic: name.clone(),
            partition: *p,
        }));
    }
    let may_read_near = context.node().config.reads_from_near_replicas && !params.rack.is_empty();
    let is_among_replicas = params.replica_id >= 0 || may_read_near;
    let may_read_all = params.replica_id >= 0 && context.may(Operation::ClusterAction, Resource::Cluster);
    SessionRequest {
        api_version: version,
        session_id: if version >= 7 { request.session_id } else { 0 },
        session_epoch: if version >= 7 { request.session_epoch } else { -1 },
        reader: Reader {
            connection: (!may_read_all).then_some(context.connection.number),
            replica_id: params.replica_id,
            replica_epoch: params.replica_epoch,
            expects_faults: context.may_be_hit() || context.node().replicas.directories().any_hung(),
            bound: params.bound,
            settled_ms: match is_among_replicas {
                // Skip no partition, because faults and pauses apply only to partitions that are read.
                _ if context.may_be_hit() || params.pause.is_some() => 0,
                true => SETTLED_AMONG_REPLICAS_MS,
                false if params.bound == ReadBound::LastStableOffset && context.node().observer.is_some() => {
                    SETTLED_OBSERVED_MS
                }
                false => SETTLED_MS,
            },
        },
        partitions,
        forgotten,
    }
}
