//! Ends a Fetch: quotas, meters, what its session remembers, and the response.

use super::encode::{Response, Topic};
use super::pending::partitions_read;
use super::read::{Found, Read, Reads};
use super::{FetchPartitions, Params};
use crate::dispatch::logged;
use crate::request::context::RequestContext;
use crate::request::output::Part;
use crate::request::reply::Reply;
use crate::telemetry::metrics::TopicMeter;
use crate::testing::intercept::{self, Observation};
use ottla_base::errors::KafkaError;
use ottla_diagnostics::{Cause, TopicPartition};
use ottla_replication::fetch_session::{PartitionOutcome, SessionReply};
use std::collections::BTreeSet;

pub(super) fn respond(context: &RequestContext, params: &Params, fetch: &FetchPartitions, reads: &Reads) -> Reply {
    let node = context.node();
    let mut outcomes = Vec::with_capacity(reads.order.len());
    outcomes.extend(reads.iter().map(|(at, read)| (at, outcome(read))));
    if params.replica_id >= 0 {
        if let Some(spent) = context.spent.as_ref().filter(|_| context.connection.may_act_as_node()) {
            spent.exempt();
        }
        count_throttled(context, reads);
    } else if let Some(throttled) = throttle(context, params, fetch, reads, &outcomes) {
        return throttled;
    }
    for (_, Read { response, replica, .. }) in reads.iter() {
        let Some(replica) = replica else { continue };
        replica.meters.mark(TopicMeter::TotalFetchRequests, 1);
        match params.replica_id {
            0.. => node.metrics.replication_bytes_out.mark(response.size()),
            _ => replica.meters.mark(TopicMeter::BytesOut, response.size()),
        }
    }
    let now = node.clock.now();
    if params.replica_id < 0 {
        intercept::observe(context, || Observation::Fetched(partitions_read(params, fetch, reads)));
    }
    let cause = outcomes.iter().any(|(_, it)| it.is_error).then(|| out_of_range(context, fetch, reads)).flatten();
    let reply = node.fetch_sessions.finish(fetch, &outcomes, now);
    explained(context, &assemble(context, params, fetch, reads, &reply), cause)
}

fn out_of_range(context: &RequestContext, fetch: &FetchPartitions, reads: &Reads) -> Option<Cause> {
    let (at, _) = reads.iter().find(|(_, read)| read.response.error == KafkaError::OffsetOutOfRange.code())?;
    let wanted = &fetch.partitions[at];
    let replica = context.node().find_replica(wanted.partition.topic.as_deref()?, wanted.partition.partition).ok()?;
    let log = &replica.view().log;
    let partition = TopicPartition::new(&replica.topic, replica.index);
    Some(Cause::OffsetOutOfRange {
        partition,
        offset: wanted.request.fetch_offset,
        held: log.log_start_offset..=log.log_end_offset,
    })
}

fn outcome(Read { response, found, .. }: &Read) -> PartitionOutcome {
    PartitionOutcome {
        has_records: response.size() > 0,
        high_watermark: response.high_watermark,
        log_start_offset: response.log_start_offset,
        is_error: response.error != 0,
        has_preferred_read_replica: response.preferred_read_replica >= 0,
        has_diverging_epoch: response.diverging_epoch.is_some(),
        is_settled: *found == Found::Settled,
    }
}

/// Counts the response against the consumer's quotas. Above one of them, returns the empty response that it gets instead.
fn throttle(
    context: &RequestContext,
    params: &Params,
    fetch: &FetchPartitions,
    reads: &Reads,
    outcomes: &[(usize, PartitionOutcome)],
) -> Option<Reply> {
    let node = context.node();
    if !node.quotas.fetch.is_enabled() && context.spent.is_none() || context.connection.is_own {
        return None;
    }
    let request_ms = context.spent.as_ref().map_or(0, |spent| spent.settle(context));
    let mut size = 0.0;
    if node.quotas.fetch.is_enabled() {
        let include = node.fetch_sessions.preview(fetch, outcomes);
        let previewed = SessionReply { error: KafkaError::None, session_id: 0, include };
        size = size_of(&in_parts(context, &assemble(context, params, fetch, reads, &previewed)), params.version) as f64;
    }
    let throttle_ms = node.quotas.fetch.record(context.client(), size).max(request_ms);
    if throttle_ms <= 0 {
        return None;
    }
    // Refund the quota, because the records are not sent.
    node.quotas.fetch.unrecord(context.client(), size);
    context.throttle(throttle_ms);
    let reply = node.fetch_sessions.throttled(fetch);
    Some(encoded(context, &Response { throttle_ms, ..assemble(context, params, fetch, reads, &reply) }))
}

/// Counts what throttled replicas are sent, in sync or not. Kafka adds the few bytes around the records.
fn count_throttled(context: &RequestContext, reads: &Reads) {
    let throttle = &context.node().replicas.throttles().leader;
    if !throttle.is_in_use() {
        return;
    }
    let covered = reads.iter().filter(|(_, read)| read.replica.as_ref().is_some_and(|it| throttle.covers(it)));
    let bytes: usize = covered.map(|(_, read)| read.response.size()).sum();
    if bytes > 0 {
        throttle.record(bytes);
    }
}

/// Builds the response from the partitions that the session's `reply` includes.
fn assemble<'a>(
    context: &RequestContext,
    params: &Params,
    fetch: &'a FetchPartitions,
    reads: &'a Reads,
    reply: &SessionReply,
) -> Response<'a> {
    let mut response = Response { error: reply.error.code(), session_id: reply.session_id, ..Response::default() };
    for (index, (at, Read { response: read, .. })) in reads.iter().enumerate() {
        if !reply.include.contains(index) {
            continue;
        }
        // Followers know their leaders from the metadata log.
        if params.replica_id < 0
            && let Some((leader, _)) = read.current_leader
            && let image = context.node().metadata.image()
            && let Some(endpoint) = image.alive_broker_endpoint(leader, &context.connection.listener)
            && !response.endpoints.iter().any(|(id, ..)| *id == leader)
        {
            let rack = image.broker(leader).and_then(|b| b.rack.clone());
            response.endpoints.push((leader, endpoint.host.clone(), i32::from(endpoint.port), rack));
        }
        let partition = &fetch.partitions[at].partition;
        let name = partition.topic.as_deref().unwrap_or("");
        match response.topics.last_mut() {
            Some(topic) if topic.id == partition.topic_id && topic.name == name => topic.partitions.push(read),
            _ => response.topics.push(Topic { name, id: partition.topic_id, partitions: [read].into() }),
        }
    }
    response
}

/// Encodes the response, and counts and logs its errors.
pub(super) fn encoded(context: &RequestContext, response: &Response<'_>) -> Reply {
    explained(context, response, None)
}

fn explained(context: &RequestContext, response: &Response<'_>, cause: Option<Cause>) -> Reply {
    let mut of_partitions = response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error);
    context.count_errors(super::API.name, of_partitions.clone().chain([response.error]));
    let reply = in_parts(context, response);
    if of_partitions.any(|code| code != 0) {
        logged::failed_request(&super::API, context, &reply, |context| {
            for topic in &response.topics {
                let mut codes = BTreeSet::new();
                codes.extend(topic.partitions.iter().map(|it| it.error).filter(|code| *code != 0));
                codes.iter().for_each(|code| context.note_topic_error(topic.name, topic.id, *code));
            }
            cause.into_iter().for_each(|cause| context.explain(cause));
        });
    }
    reply
}

fn in_parts(context: &RequestContext, response: &Response<'_>) -> Reply {
    context.reply_in_parts(|frame, version| response.encode(frame, version).map_err(|e| e.to_string()))
}

/// The size of a response as Kafka counts it (`FetchResponse.sizeOf`): the frame without the response's header.
fn size_of(reply: &Reply, version: i16) -> usize {
    let header = if version >= 12 { 5 } else { 4 };
    match reply {
        Reply::Parts(parts) => parts.iter().map(Part::len).sum::<usize>().saturating_sub(header),
        _ => 0,
    }
}
