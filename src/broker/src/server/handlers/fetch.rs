//! Fetch (key 1), versions 4–18.
//!
//! Behaviour
//! - At least one batch of the first non-empty partition is returned, whatever the size limits say.
//! - Waits up to `max_wait_ms` for `min_bytes`; an error in any partition is answered at once. After the wait everything is
//!   read anew.
//! - Records are empty, never null.
//! - A throttled replica that is not in sync gets no records while the leader's replication quota is exceeded.
//! - A replica id that is not among a partition's replicas is NOT_LEADER_OR_FOLLOWER: nobody becomes a follower by
//!   saying so (CVE-2018-1288). A follower needs CLUSTER_ACTION.
//! - Rights are asked at every fetch, also for the partitions that only its session names.
//! Versions
//! - 5: log start offset. 7: sessions (KIP-227). 9: leader epoch. 11: preferred read replica. 12: diverging epoch.
//!   13: topic ids. 15: replica state. 16: endpoints of current leaders.

mod encode;
mod metadata;
pub(super) mod served;

use super::rights;
use crate::node::Node;
use crate::replica::Replica;
use crate::replica::waiter::{CancelOnDrop, FetchWaiter};
use crate::server::context::RequestContext;
use crate::server::handlers::list_offsets::check_leader;
use crate::server::output::Part;
use crate::server::registry::{Api, HandlerFuture, Reply};
use crate::telemetry::metrics::TopicMeter;
use crate::time;
use bytes::Bytes;
use encode::{Partition, Response, Topic};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::protocol::Decodable;
use ottla_base::ids::ZERO_UUID;
use ottla_core::acl::{Operation, Resource};
use ottla_core::errors::KafkaError;
use ottla_core::fetch_session::{
    FetchContext, FetchPartition, PartitionOutcome, PartitionRequest, SessionReply, SessionRequest, Settled,
};
use ottla_core::log::ReadError;
use ottla_core::partition::{FollowerFetch, PartitionView, ReadBound};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Registry entry.
pub const API: Api = Api {
    key: 1,
    name: "Fetch",
    min: 4,
    max: 18,
    advertised_min: 4,
    rights: rights!(Read Topic, ClusterAction Cluster),
    handle,
};

const READ_COMMITTED: i8 = 1;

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

/// What the whole request says.
struct Params {
    version: i16,
    replica_id: i32,
    replica_epoch: i64,
    /// The consumer's; empty when it has not told.
    rack: String,
    max_wait: Duration,
    min_bytes: i64,
    max_bytes: i32,
    bound: ReadBound,
}

/// What one pass over the partitions found.
struct Pass {
    partitions: Vec<(FetchPartition, Partition)>,
    bytes: i64,
    respond_now: bool,
    /// Who to wait at, and the bound that was seen there.
    seen: Vec<Seen>,
}

/// A replica as it was read.
struct Seen {
    replica: Arc<Replica>,
    /// The bound that was read to.
    bound: i64,
    /// In which epoch it led or followed.
    epoch: i32,
    /// The offset and the bytes that were asked for, if there are records; not all of them need have been read.
    records: Option<(i64, i32)>,
    /// Of the records that were read.
    bytes: usize,
}

/// How long a partition that has nothing for a follower is passed over at most: its leader has to know until when the follower had
/// everything.
const SETTLED_MS: u64 = 250;

async fn fetch(context: RequestContext, request: FetchRequest) -> Reply {
    let version = context.version();
    let node = Arc::clone(context.node());
    let replica_id = if version >= 15 { request.replica_state.replica_id.0 } else { request.replica_id.0 };
    // Not more than the quota allows in all windows: the answer would never be within it.
    let quota_bytes = if replica_id >= 0 { f64::MAX } else { node.quotas.fetch.max_in_window(context.client()) };
    let max_bytes = request.max_bytes.min(node.config.fetch_max_bytes).min(quota_bytes as i32);
    let params = Params {
        version,
        replica_id,
        rack: request.rack_id.to_string(),
        replica_epoch: if version >= 15 { request.replica_state.replica_epoch } else { -1 },
        max_wait: Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)),
        min_bytes: i64::from(request.min_bytes.min(max_bytes)),
        max_bytes,
        bound: match (replica_id, request.isolation_level) {
            (0.., _) => ReadBound::LogEndOffset,
            (_, READ_COMMITTED) => ReadBound::LastStableOffset,
            _ => ReadBound::HighWatermark,
        },
    };
    if !(0..=1).contains(&request.isolation_level) {
        let response = refused(&request, version, KafkaError::UnknownServerError);
        return context.reply_in_parts(|frame, version| response.encode(frame, version).map_err(|e| e.to_string()));
    }
    let session = session_request(&context, request, &params);
    let now = node.clock.now();
    let image = node.metadata.image();
    let resolve = |id| image.topic_name(id).cloned();
    // Before anything is read, so that nothing is missed.
    let follower = node.replicas.followers.get(replica_id);
    let mut news = follower.as_ref().map(|follower| follower.notified());
    let mut opened = node.fetch_sessions.lock().open(session, now, resolve, |p, settled| is_settled(&node, p, settled));
    drop(image);
    if let Some(error) = opened.error() {
        let response = Response { error: error.code(), ..Response::default() };
        return context.reply_in_parts(|frame, version| response.encode(frame, version).map_err(|e| e.to_string()));
    }
    let mut pass = read_all(&context, &params, &opened);
    let deadline = time::Instant::now() + params.max_wait;
    while !pass.respond_now
        && pass.bytes < params.min_bytes
        && (!pass.seen.is_empty() || opened.settled > 0)
        && time::Instant::now() < deadline
    {
        let missing = params.min_bytes - pass.bytes.max(available(&params, &pass));
        if missing <= 0 {
            break;
        }
        if let (Some(follower), Some(told)) = (&follower, news.take()) {
            pass.partitions = Vec::new();
            let _ = time::timeout_at(deadline, told).await;
            news = Some(follower.notified());
            let image = node.metadata.image();
            let resolve = |id| image.topic_name(id).cloned();
            node.fetch_sessions.lock().look_again(&mut opened, resolve, |p, settled| is_settled(&node, p, settled));
            pass = read_all(&context, &params, &opened);
            continue;
        }
        let waiter = FetchWaiter::new(missing);
        let _cancel = CancelOnDrop(Arc::clone(&waiter));
        // What was found would pin the frames that it came in.
        pass.partitions = Vec::new();
        for seen in &pass.seen {
            seen.replica.park(Arc::clone(&waiter), params.bound, seen.bound).await;
        }
        let is_woken = time::timeout_at(deadline, waiter.ready()).await.is_ok();
        // Others may lead now, or nobody.
        let is_waiting_over = !is_woken || pass.seen.iter().any(|seen| seen.replica.view().leader_epoch != seen.epoch);
        // Either way everything is read anew. Who was woken need not find enough: not all that becomes readable is
        // counted, and a view may be published after its waiters were woken.
        pass = read_all(&context, &params, &opened);
        if is_waiting_over {
            break;
        }
    }
    respond(&context, &params, &opened, pass)
}

/// How many bytes there are for a fetch that has read too few, as Kafka counts them for one that waits (`DelayedFetch.tryComplete`): a read
/// may end before what is there does. One that ends with a segment, and others follow, has enough.
fn available(params: &Params, pass: &Pass) -> i64 {
    let mut bytes = 0_i64;
    for seen in &pass.seen {
        let Some((offset, max_bytes)) = seen.records else { continue };
        let view = seen.replica.view();
        match view.log.bytes_between(offset, view.bound(params.bound)) {
            Ok(Some(available)) => bytes += i64::try_from(available).unwrap_or(i64::MAX).min(i64::from(max_bytes)),
            // What cannot be read is not waited for either.
            Ok(None) | Err(_) => return i64::MAX,
        }
    }
    bytes
}

/// Whether a partition still has nothing for the follower that found it so.
fn is_settled(node: &Node, partition: &FetchPartition, settled: Settled) -> bool {
    node.clock.now().mono_ms < settled.at_ms + SETTLED_MS
        && node.replicas.get(partition.topic_id, partition.partition).is_some_and(|r| r.version() == settled.version)
}

/// What Kafka answers when it throws: the error for each partition, as long as topics are named.
fn refused(request: &FetchRequest, version: i16, error: KafkaError) -> Response {
    let partitions = |topic: &FetchTopic| {
        topic.partitions.iter().map(|p| Partition::unread(p.partition, error.code())).collect::<Vec<_>>()
    };
    let named = request.topics.iter().filter(|t| version < 13 && !t.partitions.is_empty());
    Response {
        error: error.code(),
        session_id: request.session_id,
        topics: named.map(|t| Topic { name: t.topic.to_string(), id: ZERO_UUID, partitions: partitions(t) }).collect(),
        ..Response::default()
    }
}

fn session_request(context: &RequestContext, request: FetchRequest, params: &Params) -> SessionRequest {
    let version = params.version;
    let image = context.node().metadata.image();
    let name_of = |name: &str, id| {
        if version >= 13 {
            image.topic_name(id).cloned()
        } else {
            Some(image.topic(name).map_or_else(|| Arc::from(name), |t| Arc::clone(&t.name)))
        }
    };
    let mut partitions = Vec::new();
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
    SessionRequest {
        api_version: version,
        session_id: if version >= 7 { request.session_id } else { 0 },
        session_epoch: if version >= 7 { request.session_epoch } else { -1 },
        from_follower: params.replica_id >= 0,
        partitions,
        forgotten,
    }
}

fn read_all(context: &RequestContext, params: &Params, opened: &FetchContext) -> Pass {
    let mut pass = Pass {
        partitions: Vec::with_capacity(opened.partitions.len()),
        bytes: 0,
        respond_now: false,
        seen: Vec::new(),
    };
    // In Kafka's order: what was read, ids that are unknown, partitions that are unknown or denied.
    let (mut unknown_ids, mut unknown_partitions) = (Vec::new(), Vec::new());
    let mut interesting = false;
    let mut limit = params.max_bytes;
    let mut min_one_message = true;
    let as_follower =
        if params.replica_id >= 0 { context.authorize(Operation::ClusterAction, Resource::Cluster) } else { Ok(()) };
    let as_follower = as_follower.map_err(|_| KafkaError::TopicAuthorizationFailed);
    let mut last_asked: Option<(&Arc<str>, Result<(), KafkaError>)> = None;
    for (partition, asked) in &opened.partitions {
        let allowed = match (&partition.topic, last_asked) {
            _ if params.replica_id >= 0 => as_follower,
            (None, _) => Ok(()),
            (Some(name), Some((last, allowed))) if name == last => allowed,
            (Some(name), _) => last_asked.insert((name, context.authorize(Operation::Read, Resource::Topic(name)))).1,
        };
        match allowed.and_then(|()| find(context, partition)) {
            Err(error @ KafkaError::UnknownTopicId) if params.replica_id < 0 => {
                unknown_ids.push((partition.clone(), Partition::unread(partition.partition, error.code())));
            }
            Err(
                error @ (KafkaError::UnknownTopicId
                | KafkaError::UnknownTopicOrPartition
                | KafkaError::TopicAuthorizationFailed),
            ) => {
                unknown_partitions.push((partition.clone(), Partition::unread(partition.partition, error.code())));
            }
            found => {
                interesting = true;
                let read = found.and_then(|replica| {
                    let read = read_one(context, params, &replica, asked, limit, min_one_message);
                    if matches!(read, Err(KafkaError::UnknownServerError | KafkaError::CorruptMessage)) {
                        replica.meters.mark(TopicMeter::FailedFetchRequests, 1);
                    }
                    let (read, seen) = read?;
                    pass.seen.push(seen);
                    Ok(read)
                });
                let read = read.unwrap_or_else(|error| failed(context, params, partition, error));
                let size = read.size();
                pass.respond_now |=
                    read.error != 0 || read.diverging_epoch.is_some() || read.preferred_read_replica >= 0;
                if size > 0 {
                    min_one_message = false;
                }
                limit = limit.saturating_sub(i32::try_from(size).unwrap_or(i32::MAX)).max(0);
                pass.bytes += i64::try_from(size).unwrap_or(i64::MAX);
                pass.partitions.push((partition.clone(), read));
            }
        }
    }
    pass.respond_now |= !interesting && opened.settled == 0;
    pass.partitions.extend(unknown_ids);
    pass.partitions.extend(unknown_partitions);
    pass
}

fn find(context: &RequestContext, partition: &FetchPartition) -> Result<Arc<Replica>, KafkaError> {
    let node = context.node();
    let image = node.metadata.image();
    let Some(name) = &partition.topic else { return Err(KafkaError::UnknownTopicId) };
    let topic = image.topic(name).ok_or(KafkaError::UnknownTopicOrPartition)?;
    let registration = topic.partition(partition.partition).ok_or(KafkaError::UnknownTopicOrPartition)?;
    if partition.topic_id != ZERO_UUID && partition.topic_id != topic.id {
        return Err(KafkaError::InconsistentTopicId);
    }
    match node.replicas.get(topic.id, partition.partition) {
        Some(replica) => Ok(replica),
        None if registration.replicas.contains(&node.id) => {
            Err(node.replicas.why_absent(topic.id, partition.partition))
        }
        None => Err(KafkaError::NotLeaderOrFollower),
    }
}

fn read_one(
    context: &RequestContext,
    params: &Params,
    replica: &Arc<Replica>,
    asked: &PartitionRequest,
    limit: i32,
    min_one_message: bool,
) -> Result<(Partition, Seen), KafkaError> {
    let version = replica.version();
    let mut view = replica.view();
    let from_follower = params.replica_id >= 0;
    check_leader(&view, asked.current_leader_epoch.unwrap_or(-1), from_follower || params.version < 11)?;
    if !view.is_leader && params.replica_id == -1 && view.leader_epoch < 0 {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    let mut is_throttled = false;
    if from_follower {
        let image = context.node().metadata.image();
        let registration = image.partition(replica.topic_id, replica.index);
        if params.replica_id == context.node().id
            || !registration.is_some_and(|p| p.replicas.contains(&params.replica_id))
        {
            // `Partition.followerReplicaOrThrow`: with an epoch, it may be this broker that is behind.
            return Err(match asked.current_leader_epoch {
                Some(0..) => KafkaError::UnknownLeaderEpoch,
                _ => KafkaError::NotLeaderOrFollower,
            });
        }
        let throttle = &context.node().replicas.throttles().leader;
        is_throttled = throttle.covers(replica)
            && !registration.is_some_and(|p| p.isr.contains(&params.replica_id))
            && throttle.is_exceeded();
    }
    let failed = |error: ReadError| context.node().replicas.report_read(replica, asked.fetch_offset, &error);
    let mut out = Partition::error(replica.index, 0);
    // As it is where the records are read. A follower that is told of a later one than it gets records for gives the partition up.
    out.log_start_offset = view.log.log_start_offset;
    let bound = view.bound(params.bound);
    let mut seen = Seen { replica: Arc::clone(replica), bound, epoch: view.leader_epoch, records: None, bytes: 0 };
    if let Some(epoch) = asked.last_fetched_epoch
        && let Some(end) = diverging(&view, epoch, asked.fetch_offset)?
    {
        out.diverging_epoch = Some(end);
    } else if let Some(near) = near_replica(context, params, replica, &view, asked.fetch_offset) {
        out.preferred_read_replica = near;
    } else {
        let limit = limit.min(asked.max_bytes);
        // Kafka throws when it is to read less than nothing.
        if limit < 0 && (view.log.log_start_offset..bound).contains(&asked.fetch_offset) {
            return Err(KafkaError::UnknownServerError);
        }
        let max_bytes = u32::try_from(limit).unwrap_or(0);
        let plan = view.log.read(asked.fetch_offset, max_bytes, bound, min_one_message).map_err(failed)?;
        if !is_throttled && (plan.first_entry_incomplete || plan.size > 0) {
            seen.records = Some((asked.fetch_offset, asked.max_bytes));
        }
        if !plan.first_entry_incomplete && plan.size > 0 && !is_throttled {
            if params.bound == ReadBound::LastStableOffset {
                let end = view.log.upper_bound_of(&plan).min(bound);
                let aborted = view.log.aborted_transactions(asked.fetch_offset, end).map_err(failed)?;
                out.aborted = Some(aborted.into_iter().map(|t| (t.producer_id, t.first_offset)).collect());
            }
            out.records = served::parts_of(plan, context.node(), replica);
        }
    }
    if params.bound == ReadBound::LastStableOffset && out.aborted.is_none() {
        out.aborted = Some(Vec::new());
    }
    if from_follower && out.diverging_epoch.is_none() {
        context.connection.follower.store(params.replica_id, Ordering::Relaxed);
        replica.on_follower_fetch(FollowerFetch {
            broker: params.replica_id,
            broker_epoch: params.replica_epoch,
            leader_epoch: view.leader_epoch,
            log_end_offset: asked.fetch_offset,
            log_start_offset: asked.log_start_offset,
            leader_end: view.log.log_end_offset,
        });
        let asked_in = view.leader_epoch;
        view = replica.view();
        if view.leader_epoch != asked_in {
            return Err(KafkaError::NotLeaderOrFollower);
        }
        let has_all = asked.fetch_offset == bound && !is_throttled;
        out.settled = has_all.then(|| Settled { version, at_ms: context.node().clock.now().mono_ms });
    }
    out.high_watermark = view.log.high_watermark;
    out.last_stable_offset = view.log.last_stable_offset;
    seen.bytes = out.size();
    Ok((out, seen))
}

/// The replica in a consumer's rack that it is to read from, if that is not the leader (`RackAwareReplicaSelector`).
fn near_replica(
    context: &RequestContext,
    params: &Params,
    replica: &Replica,
    view: &PartitionView,
    offset: i64,
) -> Option<i32> {
    let node = context.node();
    if !node.config.reads_from_near_replicas || !view.is_leader || params.rack.is_empty() || params.replica_id != -1 {
        return None;
    }
    let image = node.metadata.image();
    // One that does not have the listener that the consumer uses is out of its reach.
    let is_reached = |id: i32| image.alive_broker_endpoint(id, &context.connection.listener).is_some();
    let is_near =
        |id: &i32| image.broker(*id).is_some_and(|b| b.rack.as_deref() == Some(&*params.rack)) && is_reached(*id);
    if is_near(&node.id) {
        return None;
    }
    replica.with_partition(|partition, _| partition.readable_at(offset)).into_iter().find(is_near)
}

/// Where the reader's log parts from ours, if it does (KIP-595): our end of the epoch that its last record is of.
fn diverging(view: &PartitionView, epoch: i32, fetch_offset: i64) -> Result<Option<(i32, i64)>, KafkaError> {
    match view.log.end_offset_for_epoch(epoch) {
        // The reader is ahead of every epoch that is known here.
        None => Err(KafkaError::OffsetOutOfRange),
        Some(_) if fetch_offset < view.log.log_start_offset => Err(KafkaError::OffsetOutOfRange),
        Some(end) if end.epoch < epoch || end.offset < fetch_offset => Ok(Some((end.epoch, end.offset))),
        Some(_) => Ok(None),
    }
}

fn failed(context: &RequestContext, params: &Params, partition: &FetchPartition, error: KafkaError) -> Partition {
    // Clients of these versions do not know the code (`maybeDownConvertStorageError`).
    let old = error == KafkaError::KafkaStorageError && params.version <= 5;
    let error = if old { KafkaError::NotLeaderOrFollower } else { error };
    let mut out = Partition::error(partition.partition, error.code());
    if error == KafkaError::NotLeaderOrFollower && params.replica_id < 0 {
        context.node().sends_on();
    }
    if params.version >= 16 && matches!(error, KafkaError::NotLeaderOrFollower | KafkaError::FencedLeaderEpoch) {
        let image = context.node().metadata.latest();
        let registration =
            partition.topic.as_ref().and_then(|t| image.topic(t)).and_then(|t| t.partition(partition.partition));
        out.current_leader = registration.map(|p| (p.leader, p.leader_epoch));
    }
    out
}

fn respond(context: &RequestContext, params: &Params, opened: &FetchContext, pass: Pass) -> Reply {
    let node = context.node();
    let outcomes: Vec<(FetchPartition, PartitionOutcome)> = pass
        .partitions
        .iter()
        .map(|(partition, read)| {
            let outcome = PartitionOutcome {
                has_records: read.size() > 0,
                high_watermark: read.high_watermark,
                log_start_offset: read.log_start_offset,
                is_error: read.error != 0,
                has_preferred_read_replica: read.preferred_read_replica >= 0,
                has_diverging_epoch: read.diverging_epoch.is_some(),
                settled: read.settled,
            };
            (partition.clone(), outcome)
        })
        .collect();
    if params.replica_id >= 0 {
        if let Some(spent) = &context.spent {
            spent.exempt();
        }
        count_throttled(context, &pass);
    } else if node.quotas.fetch.is_enabled() || context.spent.is_some() {
        let request_ms = context.spent.as_ref().map_or(0, |spent| spent.settle(context));
        let mut size = 0.0;
        if node.quotas.fetch.is_enabled() {
            let include = node.fetch_sessions.lock().preview(opened, &outcomes);
            let previewed = SessionReply { error: KafkaError::None, session_id: 0, include };
            let response = assemble(context, params, pass.partitions.clone(), &previewed);
            size = size_of(&encoded(context, response), params.version) as f64;
        }
        let throttle_ms = node.quotas.fetch.record(context.client(), size).max(request_ms);
        if throttle_ms > 0 {
            // Nothing is sent, so nothing was used.
            node.quotas.fetch.unrecord(context.client(), size);
            context.throttle(throttle_ms);
            let told = node.fetch_sessions.lock().throttled(opened);
            let mut response = assemble(context, params, Vec::new(), &told);
            response.throttle_ms = throttle_ms;
            return encoded(context, response);
        }
    }
    for Seen { replica, bytes, .. } in &pass.seen {
        replica.meters.mark(TopicMeter::TotalFetchRequests, 1);
        match params.replica_id {
            0.. => node.metrics.replication_bytes_out.mark(*bytes),
            _ => replica.meters.mark(TopicMeter::BytesOut, *bytes),
        }
    }
    let now = node.clock.now();
    let reply = {
        let mut rng = node.rng.lock();
        node.fetch_sessions.lock().finish(opened, &outcomes, now, &mut rng)
    };
    encoded(context, assemble(context, params, pass.partitions, &reply))
}

/// Counts what throttled replicas are sent, in sync or not. Kafka adds the few bytes around the records.
fn count_throttled(context: &RequestContext, pass: &Pass) {
    let replicas = &context.node().replicas;
    let throttle = &replicas.throttles().leader;
    if !throttle.is_in_use() {
        return;
    }
    let is_covered = |partition: &FetchPartition| {
        replicas.get(partition.topic_id, partition.partition).is_some_and(|replica| throttle.covers(&replica))
    };
    let sent = pass.partitions.iter().filter(|(partition, read)| read.size() > 0 && is_covered(partition));
    let bytes: usize = sent.map(|(_, read)| read.size()).sum();
    if bytes > 0 {
        throttle.record(bytes);
    }
}

/// The response that names what `reply` includes.
fn assemble(
    context: &RequestContext,
    params: &Params,
    partitions: Vec<(FetchPartition, Partition)>,
    reply: &SessionReply,
) -> Response {
    let node = context.node();
    let mut response = Response { error: reply.error.code(), session_id: reply.session_id, ..Response::default() };
    let image = node.metadata.image();
    for (index, (partition, read)) in partitions.into_iter().enumerate() {
        if !reply.include.contains(index) {
            continue;
        }
        // Followers know their leaders from the metadata log.
        if params.replica_id < 0
            && let Some((leader, _)) = read.current_leader
            && let Some(endpoint) = image.alive_broker_endpoint(leader, &context.connection.listener)
            && !response.endpoints.iter().any(|(id, ..)| *id == leader)
        {
            let rack = image.broker(leader).and_then(|b| b.rack.clone());
            response.endpoints.push((leader, endpoint.host.clone(), i32::from(endpoint.port), rack));
        }
        let name = partition.topic.as_deref().unwrap_or("");
        match response.topics.last_mut() {
            Some(topic) if topic.id == partition.topic_id && topic.name == name => topic.partitions.push(read),
            _ => response.topics.push(Topic { name: name.to_owned(), id: partition.topic_id, partitions: vec![read] }),
        }
    }
    response
}

fn encoded(context: &RequestContext, response: Response) -> Reply {
    context.reply_in_parts(|frame, version| response.encode(frame, version).map_err(|e| e.to_string()))
}

/// What Kafka takes for the size of a response (`FetchResponse.sizeOf`): the frame without the response's header.
fn size_of(reply: &Reply, version: i16) -> usize {
    let header = if version >= 12 { 5 } else { 4 };
    match reply {
        Reply::Parts(parts) => parts.iter().map(Part::len).sum::<usize>().saturating_sub(header),
        _ => 0,
    }
}
