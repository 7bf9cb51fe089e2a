//! DeleteGroups (key 42), versions 0–3.
//!
//! Behaviour
//! - A group with members is NON_EMPTY_GROUP, one that does not exist GROUP_ID_NOT_FOUND.
//! - A share group's partition states are deleted first. If that fails, the group remains, and the deletion can be
//!   retried.
//! Versions
//! - 3: a message for each group. Kafka has one only where a plugin of streams groups fails (KIP-1331).

use super::{RequestContext, share_groups, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{GroupRequest, GroupResponse};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::delete_groups_response::DeletableGroupResult;
use ottla_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

typed_api!("DeleteGroups", 0..=3, DeleteGroupsRequest, handle; Delete Group);

async fn handle(context: RequestContext, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut response = DeleteGroupsResponse::default();
    let mut seen = std::collections::BTreeSet::new();
    for id in &request.groups_names {
        let id = id.to_string();
        if !seen.insert(id.clone()) {
            continue;
        }
        let deleted = async {
            context.authorize(Operation::Delete, Resource::Group(&id))?;
            Box::pin(delete_share_states(&context, &id)).await?;
            context.node().groups.request(&id, GroupRequest::DeleteGroups(vec![id.clone()])).await
        };
        let error = match deleted.await {
            Ok(GroupResponse::DeleteGroups(results)) => results.first().map_or(KafkaError::None, |(_, error)| *error),
            Ok(_) => KafkaError::UnknownServerError,
            Err(error) => error,
        };
        response.results.push(DeletableGroupResult {
            group_id: text(id),
            error_code: error.code(),
            error_message: None,
        });
    }
    response
}

async fn delete_share_states(context: &RequestContext, group_id: &str) -> Result<(), KafkaError> {
    match share_groups::delete(context.node(), group_id, None).await {
        Ok(topics) => {
            topics.into_iter().flatten().map(|(_, error)| error).find(|error| !error.is_none()).map_or(Ok(()), Err)
        }
        Err(failure) if failure.error == KafkaError::GroupIdNotFound => Ok(()),
        Err(failure) => Err(failure.error),
    }
}
