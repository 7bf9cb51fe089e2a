//! StreamsGroupHeartbeat (key 88), versions 0–1.
//!
//! Behaviour
//! - See `ottla_coordinator::group::streams`. UNSUPPORTED_VERSION where the protocol is switched off.
//! - Missing internal topics are created after the response, with the permissions and within the quota of the
//!   requesting member.
//! Versions
//! - 1: the acceptable recovery lag; a member is told of client tags that it lacks.

use super::mutations::{EXCEEDED, Mutations};
use super::{RequestContext, text, typed_api};
use crate::testing::intercept;
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::is_internal_topic;
use ottla_base::words::shortened;
use ottla_controller::topics::validate_topic_name;
use ottla_coordinator::group::streams::api::{
    Endpoint, EndpointToPartitions, Heartbeat, HeartbeatResult, KeyValue, StatusCode, TaskOffset,
};
use ottla_coordinator::group::streams::topology::{
    CopartitionGroup, InternalTopic, Subtopology, TopicConfig, Topology, topic_names,
};
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_net::task::boxed;
use ottla_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, TopicName,
    streams_group_heartbeat_request as wire_request, streams_group_heartbeat_response as wire_response,
};
use std::collections::BTreeSet;
use std::time::Duration;

typed_api!(#[frequent] "StreamsGroupHeartbeat", 0..=1, StreamsGroupHeartbeatRequest, handle; Read Group, Describe Topic, Create Cluster, Create Topic);

/// The timeout of the controller request that creates the topics.
const CREATE_MS: i32 = 30_000;
/// The maximum number of creation failures that a member's status lists individually.
const FAILURES_SHOWN: usize = 3;

async fn handle(context: RequestContext, request: StreamsGroupHeartbeatRequest) -> StreamsGroupHeartbeatResponse {
    match ask(&context, heartbeat(request)).await {
        Err(ApiError { error, message }) => {
            StreamsGroupHeartbeatResponse::default().with_error_code(error.code()).with_error_message(message.map(text))
        }
        Ok(mut heartbeat_result) => {
            let topics = std::mem::take(&mut heartbeat_result.to_create);
            if let Some(status) =
                heartbeat_result.status.iter_mut().find(|it| it.code == StatusCode::MissingInternalTopics)
            {
                let pause = Duration::from_millis(heartbeat_result.creation_backoff_ms);
                status.detail.extend(begin_to_create(context.clone(), topics, pause));
            }
            let steps =
                heartbeat_result.endpoints.iter().flatten().map(|it| 1 + it.active.len() + it.standby.len()).sum();
            context.node().groups.make_response(steps, || response(*heartbeat_result)).await
        }
    }
}

async fn ask(context: &RequestContext, heartbeat: Heartbeat) -> Result<Box<HeartbeatResult>, ApiError> {
    let node = context.node();
    let group_id = heartbeat.group_id.clone();
    if !node.groups.has_streams_protocol() {
        return Err(ApiError::bare(KafkaError::UnsupportedVersion));
    }
    context.authorize(Operation::Read, Resource::Group(&group_id)).map_err(ApiError::bare)?;
    if let Some(topology) = &heartbeat.topology {
        check_topics(context, topology)?;
    }
    let request = GroupRequest::StreamsHeartbeat(context.group_context(), Box::new(heartbeat));
    match intercept::ask_as_member(context, &group_id, request).await.map_err(ApiError::bare)? {
        GroupResponse::StreamsHeartbeat(response) => response,
        _ => Err(ApiError::bare(KafkaError::UnknownServerError)),
    }
}

fn check_topics(context: &RequestContext, topology: &Topology) -> Result<(), ApiError> {
    let mut names = topic_names(topology);
    let mut seen = BTreeSet::new();
    names.retain(|name| seen.insert(*name));
    let those = |holds: fn(&str) -> bool| {
        let found: Vec<&str> = names.iter().copied().filter(|name| holds(name)).collect();
        (!found.is_empty()).then(|| found.join(","))
    };
    let text = if let Some(names) = those(is_internal_topic) {
        format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited.")
    } else if let Some(names) = those(|name| validate_topic_name(name).is_err()) {
        format!("Topic names {names} are not valid topic names.")
    } else {
        let may_describe = |name| context.authorize(Operation::Describe, Resource::Topic(name));
        return names.into_iter().try_for_each(may_describe).map_err(ApiError::bare);
    };
    Err(ApiError::new(KafkaError::StreamsInvalidTopology, text))
}

/// Starts creating the missing internal topics. Returns the text to append to the member's status, if creation is
/// denied or has failed.
fn begin_to_create(mut context: RequestContext, topics: Vec<CreatableTopic>, pause: Duration) -> Option<String> {
    if !context.may(Operation::Create, Resource::Cluster) {
        let names = topics.iter().map(|topic| topic.name.as_str());
        let denied: Vec<&str> =
            names.filter(|name| context.authorize(Operation::Create, Resource::Topic(name)).is_err()).collect();
        if !denied.is_empty() {
            return Some(format!("; Unauthorized to CREATE on topics {}.", denied.join(", ")));
        }
    }
    let time = 2 * Duration::from_millis(CREATE_MS.unsigned_abs().into());
    let (topics, failures) = context.node().creating.for_streams.claim(topics, time);
    if !topics.is_empty() {
        // The client id is a slice of the frame, which the task must not pin.
        context.header.client_id = context.header.client_id.map(|id| text(id.as_str()));
        tokio::spawn(boxed(create(context, topics, pause)));
    }
    (!failures.is_empty()).then(|| format!("; Creation failed: {}.", shortened(&failures, FAILURES_SHOWN, ", ")))
}

async fn create(context: RequestContext, mut topics: Vec<CreatableTopic>, pause: Duration) {
    let node = context.node();
    let release = |name: &str, outcome: &ApiError| {
        let failure = outcome.is_failure().then(|| outcome.message.as_deref().unwrap_or(outcome.error.name()));
        node.creating.for_streams.release(name, failure, pause);
    };
    let rejected = Mutations::unaffordable(&context, topics.clone()).await;
    rejected.iter().for_each(|name| release(name, &ApiError::new(KafkaError::ThrottlingQuotaExceeded, EXCEEDED)));
    topics.retain(|topic| !rejected.contains(&topic.name));
    let names: Vec<String> = topics.iter().map(|topic| topic.name.clone()).collect();
    let request = Request::CreateTopics(CreateTopics { topics, validate_only: false });
    match context.decide(request, CREATE_MS).await {
        Ok(Response::CreateTopics(results)) => results.iter().for_each(|topic| release(&topic.name, &topic.error)),
        other => {
            let error = other.err().unwrap_or(ApiError::bare(KafkaError::UnknownServerError));
            names.iter().for_each(|name| release(name, &error));
        }
    }
}

fn owned(text: &StrBytes) -> String {
    text.as_str().to_owned()
}

fn heartbeat(request: StreamsGroupHeartbeatRequest) -> Heartbeat {
    let tasks = |it: wire_request::TaskIds| (owned(&it.subtopology_id), it.partitions);
    let tag = |it: &wire_request::KeyValue| KeyValue { key: owned(&it.key), value: owned(&it.value) };
    let offset = |it: &wire_request::TaskOffset| TaskOffset {
        subtopology: owned(&it.subtopology_id),
        partition: it.partition,
        offset: it.offset,
    };
    let [task_offsets, task_end_offsets] =
        [request.task_offsets, request.task_end_offsets].map(|list| Some(list?.iter().map(offset).collect()));
    Heartbeat {
        group_id: owned(&request.group_id),
        member_id: owned(&request.member_id),
        member_epoch: request.member_epoch,
        endpoint_epoch: request.endpoint_information_epoch,
        instance_id: request.instance_id.as_ref().map(owned),
        rack_id: request.rack_id.as_ref().map(owned),
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        topology: request
            .topology
            .map(|it| Topology { epoch: it.epoch, subtopologies: it.subtopologies.iter().map(subtopology).collect() }),
        owned: [request.active_tasks, request.standby_tasks, request.warmup_tasks]
            .map(|list| Some(list?.into_iter().map(tasks).collect())),
        process_id: request.process_id.as_ref().map(owned),
        endpoint: request.user_endpoint.map(|it| Endpoint { host: owned(&it.host), port: it.port }),
        client_tags: request.client_tags.map(|tags| tags.iter().map(tag).collect()),
        task_offsets,
        task_end_offsets,
        shuts_down: request.shutdown_application,
    }
}

fn subtopology(part: &wire_request::Subtopology) -> Subtopology {
    let names = |names: &[TopicName]| names.iter().map(|name| owned(name)).collect();
    let config = |it: &wire_request::KeyValue| TopicConfig { key: owned(&it.key), value: owned(&it.value) };
    let topic = |it: &wire_request::TopicInfo| InternalTopic {
        name: owned(&it.name),
        partitions: it.partitions,
        replication_factor: it.replication_factor,
        topic_configs: it.topic_configs.iter().map(config).collect(),
    };
    let topics = |topics: &[wire_request::TopicInfo]| topics.iter().map(topic).collect();
    let group = |it: &wire_request::CopartitionGroup| CopartitionGroup {
        source_topics: it.source_topics.clone(),
        source_topic_regex: it.source_topic_regex.clone(),
        repartition_source_topics: it.repartition_source_topics.clone(),
    };
    Subtopology {
        subtopology_id: owned(&part.subtopology_id),
        source_topics: names(&part.source_topics),
        source_topic_regex: part.source_topic_regex.iter().map(owned).collect(),
        state_changelog_topics: topics(&part.state_changelog_topics),
        repartition_sink_topics: names(&part.repartition_sink_topics),
        repartition_source_topics: topics(&part.repartition_source_topics),
        copartition_groups: part.copartition_groups.iter().map(group).collect(),
    }
}

fn response(heartbeat_result: HeartbeatResult) -> StreamsGroupHeartbeatResponse {
    let tasks = |(id, partitions): (String, _)| {
        wire_response::TaskIds::default().with_subtopology_id(text(id)).with_partitions(partitions)
    };
    let [active_tasks, standby_tasks, warmup_tasks] = heartbeat_result
        .tasks
        .map(|lists| lists.map(|list| Some(list.into_iter().map(tasks).collect())))
        .unwrap_or_default();
    let topic = |(name, partitions): &(String, Vec<i32>)| {
        wire_response::TopicPartition::default().with_topic(text(name).into()).with_partitions(partitions.clone())
    };
    let served = |EndpointToPartitions { endpoint, active, standby }: &EndpointToPartitions| {
        let endpoint = wire_response::Endpoint::default().with_host(text(&endpoint.host)).with_port(endpoint.port);
        wire_response::EndpointToPartitions::default()
            .with_user_endpoint(endpoint)
            .with_active_partitions(active.iter().map(topic).collect())
            .with_standby_partitions(standby.iter().map(topic).collect())
    };
    let endpoints = heartbeat_result.endpoints.map(|all| all.iter().map(|it| served(it)).collect());
    let status = heartbeat_result.status.into_iter();
    let status = status
        .map(|it| wire_response::Status::default().with_status_code(it.code as i8).with_status_detail(text(it.detail)));
    StreamsGroupHeartbeatResponse::default()
        .with_member_id(text(heartbeat_result.member_id))
        .with_member_epoch(heartbeat_result.member_epoch)
        .with_heartbeat_interval_ms(heartbeat_result.heartbeat_interval_ms)
        .with_task_offset_interval_ms(heartbeat_result.task_offset_interval_ms)
        .with_acceptable_recovery_lag(heartbeat_result.acceptable_recovery_lag)
        .with_status(Some(status.collect()))
        .with_active_tasks(active_tasks)
        .with_standby_tasks(standby_tasks)
        .with_warmup_tasks(warmup_tasks)
        .with_endpoint_information_epoch(heartbeat_result.endpoint_epoch)
        .with_partitions_by_user_endpoint(endpoints)
}
