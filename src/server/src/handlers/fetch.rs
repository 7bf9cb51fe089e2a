//! Fetch (key 1), versions 4–18.
//!
//! Behaviour
//! - At least one batch of the first non-empty partition is returned, whatever the size limits say.
//! - Waits up to `max_wait_ms` for `min_bytes`; an error in any partition ends the wait. For a follower, so does a new
//!   log start offset, once.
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

mod check;
mod deletions;
mod encode;
mod metadata;
mod pending;
mod read;
mod respond;
pub(super) mod served;
mod wait;

use super::permissions;
use crate::dispatch;
use crate::node::Node;
use crate::replica::Replica;
use crate::request::context::{Api, FETCH_KEY, Forwarding, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use crate::testing::intercept::{self, FetchRules, Observation};
use bytes::Bytes;
use encode::{Partition, Response, Topic};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchTopic;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_metadata::MetadataImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use ottla_replication::fetch_session::{
    FetchContext, FetchPartition, Moment, PartitionRequest, Reader, SessionRequest,
};
use ottla_replication::partition::ReadBound;
use pending::{Pending, partitions_read};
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

fn handle(context: RequestContext, body: Bytes) -> HandlerFuture {
    match dispatch::decode(&context, body) {
        Some((request, _)) if context.connection.is_controller => Box::pin(metadata::fetch(context, request)),
        Some((request, _)) => Box::pin(fetch(context, request)),
        None => Box::pin(std::future::ready(Reply::Close("Fetch cannot be decoded"))),
    }
}

struct Params {
    version: i16,
    replica_id: i32,
    replica_epoch: i64,
    /// The consumer's rack, or empty if it has sent none.
    rack: String,
    min_bytes: i64,
    max_bytes: i32,
    bound: ReadBound,
    rules: FetchRules,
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
    let mut params = Params {
        version,
        replica_id,
        rack: request.rack_id.as_str().to_owned(),
        replica_epoch: if version >= 15 { request.replica_state.replica_epoch } else { -1 },
        rules: FetchRules::of(&context, replica_id < 0, request.max_wait_ms, request.min_bytes),
        min_bytes: i64::from(request.min_bytes.min(max_bytes)),
        max_bytes,
        bound: match (replica_id, request.isolation_level) {
            (0.., _) => ReadBound::LogEndOffset,
            (_, READ_COMMITTED) => ReadBound::LastStableOffset,
            _ => ReadBound::HighWatermark,
        },
    };
    if !(0..=1).contains(&request.isolation_level) {
        return rejected(&context, &request, KafkaError::UnknownServerError);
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
    params.rules.report_positions(&context, fetch.partitions.iter().map(|wanted| &wanted.partition));
    let mut reads = Reads::for_fetch(&fetch);
    reads.read_from_log(&context, &params, &mut fetch);
    let deadline = time::Instant::now() + Duration::from_millis(u64::try_from(params.rules.max_wait_ms).unwrap_or(0));
    if reads.awaits_check {
        Box::pin(check::check(&context, &params, &mut fetch, &mut reads)).await;
    }
    while !reads.respond_now && !reads.awaits_store && reads.bytes < params.min_bytes && time::Instant::now() < deadline
    {
        if replica_id < 0 {
            intercept::observe(&context, || Observation::FetchWaiting(partitions_read(&params, &fetch, &reads)));
        }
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
    if replica_id < 0 {
        let mut pending = Pending { context: &context, params: &mut params, fetch: &mut fetch, reads: &mut reads };
        intercept::before_fetch_response(&context, &mut pending).await;
    }
    respond(&context, &params, &fetch, &reads)
}

fn moment(node: &Node) -> Moment {
    Moment { now: node.clock.now(), permissions_offset: node.metadata.permissions_offset() }
}

/// Builds the response that Kafka sends after an exception. Before version 13, each partition also gets the error.
fn rejected(context: &RequestContext, request: &FetchRequest, error: KafkaError) -> Reply {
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
    let settled_ms = if params.replica_id >= 0 || may_read_near { SETTLED_AMONG_REPLICAS_MS } else { SETTLED_MS };
    let may_read_all = params.replica_id >= 0 && context.may(Operation::ClusterAction, Resource::Cluster);
    SessionRequest {
        api_version: version,
        session_id: if version >= 7 { request.session_id } else { 0 },
        session_epoch: if version >= 7 { request.session_epoch } else { -1 },
        reader: Reader {
            connection: (!may_read_all).then_some(context.connection.number),
            replica_id: params.replica_id,
            replica_epoch: params.replica_epoch,
            expects_faults: params.rules.expects_faults || context.node().replicas.directories().any_hung(),
            bound: params.bound,
            settled_ms: settled_ms.min(params.rules.skip_ms_max(params.bound == ReadBound::LastStableOffset)),
        },
        partitions,
        forgotten,
    }
}
