//! OffsetCommit (key 8), versions 2–10.
//!
//! Behaviour
//! - Topics that do not exist are answered here; the rest goes to the group's coordinator as one operation.
//! - A topic that occurs twice has one entry in the response if any partition is rejected here, and two otherwise, as
//!   in Kafka.
//! Versions
//! - 2–4: retention time. 6: leader epoch. 7: static members. 9: KIP-848 errors. 10: topic ids (UNKNOWN_TOPIC_ID).

use super::{RequestContext, merge_topics, offset_resets, typed_api};
use crate::testing::intercept;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{self, GroupRequest, GroupResponse};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::offset_commit_request::OffsetCommitRequest;
use ottla_protocol::messages::offset_commit_response::{
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

typed_api!(#[frequent] "OffsetCommit", 2..=10, OffsetCommitRequest, handle; Read Group, Read Topic);

async fn handle(context: RequestContext, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let ask = async |asked: api::OffsetCommitRequest| {
        let group_id = asked.group_id.clone();
        // A commit does not record its client, and formatting an address is slow.
        let requester =
            api::Requester { api_version: context.version(), client_id: String::new(), client_host: String::new() };
        if offset_resets::may_be_reset(&context, &asked) {
            return Box::pin(offset_resets::commit(&context, requester, asked)).await;
        }
        context.node().groups.request(&group_id, GroupRequest::OffsetCommit(requester, asked)).await
    };
    commit(&context, request, context.version() >= 10, Ok(None), ask).await
}

/// Asks the coordinator about the partitions that exist and may be read, and answers for all. `allowed` is the result
/// of the caller's own permission check, with the producer id of a transaction.
pub(super) async fn commit<F: Future<Output = Result<GroupResponse, KafkaError>>>(
    context: &RequestContext,
    request: OffsetCommitRequest,
    has_topic_ids: bool,
    allowed: Result<Option<i64>, KafkaError>,
    ask: impl FnOnce(api::OffsetCommitRequest) -> F,
) -> OffsetCommitResponse {
    // Use the latest image, so that offsets are stored under the current topic id. A topic that is still being applied
    // here may already have been consumed on another node.
    let image = context.node().metadata.latest();
    let transaction = allowed.unwrap_or_default();
    let allowed = allowed.and_then(|_| context.authorize(Operation::Read, Resource::Group(&request.group_id)));
    let mut response = OffsetCommitResponse::default();
    let mut known = Vec::new();
    for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
        let found = if has_topic_ids { image.topic_by_id(topic.topic_id) } else { image.topic(&topic.name) };
        let mut out = OffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_topic_id(topic.topic_id);
        let name = if has_topic_ids { found.map(|found| &*found.name) } else { Some(topic.name.as_str()) };
        let allowed = allowed
            .and_then(|()| name.map_or(Ok(()), |name| context.authorize(Operation::Read, Resource::Topic(name))));
        let mut partitions = Vec::new();
        for p in &topic.partitions {
            let target = FaultTarget::Partition(name.unwrap_or_default(), p.partition_index);
            let allowed = allowed.and_then(|()| context.injected(target));
            let error = match found {
                _ if let Err(denied) = allowed => denied,
                Some(found) if found.partition(p.partition_index).is_some() => KafkaError::None,
                None if has_topic_ids => KafkaError::UnknownTopicId,
                _ => KafkaError::UnknownTopicOrPartition,
            };
            partitions.extend(error.is_none().then(|| api::OffsetCommitPartition {
                partition: p.partition_index,
                offset: p.committed_offset,
                leader_epoch: p.committed_leader_epoch,
                metadata: p.committed_metadata.as_deref().map(str::to_owned),
            }));
            out.partitions.push(
                OffsetCommitResponsePartition::default()
                    .with_partition_index(p.partition_index)
                    .with_error_code(error.code()),
            );
        }
        if let Some(found) = found.filter(|_| !partitions.is_empty()) {
            known.push(api::OffsetCommitTopic { name: String::from(&*found.name), topic_id: found.id, partitions });
        }
        response.topics.push(out);
    }
    if allowed.is_err() {
        return response;
    }
    if known.is_empty() && !request.topics.is_empty() {
        return merged(response);
    }
    let has_rejections = response.topics.iter().flat_map(|topic| &topic.partitions).any(|p| p.error_code != 0);
    let asked = api::OffsetCommitRequest {
        group_id: request.group_id.as_str().to_owned(),
        generation_id: request.generation_id_or_member_epoch,
        member_id: request.member_id.as_str().to_owned(),
        group_instance_id: request.group_instance_id.as_deref().map(str::to_owned),
        retention_time_ms: request.retention_time_ms,
        topics: known,
    };
    let (done, failed) = match intercept::commit(context, asked, transaction, ask).await {
        Ok(GroupResponse::OffsetCommit(done)) => (done.topics, KafkaError::UnknownServerError),
        other => (Vec::new(), other.err().unwrap_or(KafkaError::UnknownServerError)),
    };
    // The coordinator answers in the order of the request.
    let mut errors = done.into_iter().flat_map(|topic| topic.partitions).map(|(_, error)| error);
    // Kafka lists the topics whose partitions were all rejected here first. The other topics keep their order.
    response.topics.sort_by_key(|topic| topic.partitions.iter().any(|p| p.error_code == 0));
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|p| p.error_code == 0) {
        partition.error_code = errors.next().unwrap_or(failed).code();
    }
    if has_rejections { merged(response) } else { response }
}

fn merged(mut response: OffsetCommitResponse) -> OffsetCommitResponse {
    merge_topics(&mut response.topics, |it| Some((it.name.clone(), it.topic_id)), |it| &mut it.partitions);
    response
}
