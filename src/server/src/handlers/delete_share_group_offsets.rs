//! DeleteShareGroupOffsets (key 92), version 0.
//!
//! Behaviour
//! - The group must have no members. A partly failed deletion can be retried.
//! - As in Kafka, a group that has never had offsets returns no results for the topics.

use super::{RequestContext, share_groups, text, topic_name, typed_api, with_default_message};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_coordinator::group::share::api::Operation;
use ottla_metadata::acl::{Operation as AclOperation, Resource};
use ottla_metadata::audit::Quoted;
use ottla_protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as Topic;
use ottla_protocol::messages::{DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse};
use std::collections::BTreeSet;

typed_api!("DeleteShareGroupOffsets", 0..=0, DeleteShareGroupOffsetsRequest, handle; Delete Group, Read Topic);

async fn handle(context: RequestContext, request: DeleteShareGroupOffsetsRequest) -> DeleteShareGroupOffsetsResponse {
    let response = DeleteShareGroupOffsetsResponse::default();
    match delete(&context, &request).await.map_err(share_groups::with_text) {
        Ok(topics) => response.with_responses(topics),
        Err(failure) => response.with_error_code(failure.error.code()).with_error_message(failure.message.map(text)),
    }
}

async fn delete(context: &RequestContext, request: &DeleteShareGroupOffsetsRequest) -> Result<Vec<Topic>, ApiError> {
    let node = context.node();
    let group_id = &**request.group_id;
    share_groups::admit(context, AclOperation::Delete, group_id).map_err(ApiError::bare)?;
    if group_id.is_empty() {
        return Err(ApiError::bare(KafkaError::InvalidGroupId));
    }
    let image = node.metadata.image_full();
    let mut responses = Vec::new();
    let mut allowed = Vec::new();
    for name in request.topics.iter().map(|topic| &**topic.topic_name) {
        match context.authorize(AclOperation::Read, Resource::Topic(name)) {
            Ok(()) => allowed.push((name, image.topic(name).map(|topic| topic.id))),
            Err(error) => responses.push(topic_response(name, ZERO_UUID, with_default_message(error))),
        }
    }
    let ids = allowed.iter().filter_map(|(_, id)| *id).collect();
    let Some(results) = share_groups::delete(node, group_id, Some(ids)).await? else { return Ok(responses) };
    context.audit(|entry| {
        for topic in results.iter().filter(|(_, error)| error.is_none()).filter_map(|(id, _)| image.topic_name(*id)) {
            entry.add(format_args!(
                "deleted the offsets of share group {} in topic {}",
                Quoted(group_id),
                Quoted(topic)
            ));
        }
    });
    let deleted = results.iter().filter(|(_, error)| error.is_none()).map(|(id, _)| *id).collect();
    share_groups::ask(node, group_id, Operation::Deleted(deleted)).await?;
    let mut with_offsets = BTreeSet::new();
    for (id, error) in results {
        let result = if error.is_none() { ApiError::NONE } else { with_default_message(error) };
        responses.push(topic_response(image.topic_name(id).map_or("", |name| name), id, result));
        with_offsets.insert(id);
    }
    for (name, id) in allowed {
        let failure = match id {
            Some(id) if with_offsets.contains(&id) => continue,
            Some(_) => ApiError::new(KafkaError::UnknownTopicOrPartition, "There is no offset information to delete."),
            None => with_default_message(KafkaError::UnknownTopicOrPartition),
        };
        responses.push(topic_response(name, ZERO_UUID, failure));
    }
    Ok(responses)
}

fn topic_response(name: &str, topic_id: Uuid, result: ApiError) -> Topic {
    let topic = Topic::default().with_topic_name(topic_name(name)).with_topic_id(topic_id);
    topic.with_error_code(result.error.code()).with_error_message(result.message.map(text))
}
