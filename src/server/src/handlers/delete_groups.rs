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
use ottla_coordinator::group::api::GroupResponse;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::audit::Quoted;
use ottla_protocol::messages::delete_groups_response::DeletableGroupResult;
use ottla_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

typed_api!("DeleteGroups", 0..=3, DeleteGroupsRequest, handle; Delete Group);

/// The number of deletions that wait for replication together.
const DELETIONS_AT_ONCE: usize = 100;

async fn handle(context: RequestContext, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut response = DeleteGroupsResponse::default();
    let mut seen = std::collections::BTreeSet::new();
    let mut ids = Vec::from_iter(request.groups_names.iter().map(|id| id.as_str()));
    ids.retain(|id| seen.insert(*id));
    for ids in ids.chunks(DELETIONS_AT_ONCE) {
        response.results.extend(delete(&context, ids).await);
    }
    context.audit(|entry| {
        for deleted in response.results.iter().filter(|result| result.error_code == 0) {
            entry.add(format_args!("deleted group {}", Quoted(&deleted.group_id)));
        }
    });
    response
}

async fn delete(context: &RequestContext, ids: &[&str]) -> Vec<DeletableGroupResult> {
    // This comes first for all groups, so that it cannot wait for the deletion of an earlier one.
    let mut prepared = Vec::new();
    for id in ids {
        prepared.push(match context.authorize(Operation::Delete, Resource::Group(id)) {
            Ok(()) => Box::pin(delete_share_states(context, id)).await,
            Err(error) => Err(error),
        });
    }
    let mut submitted = Vec::new();
    for (id, prepared) in ids.iter().zip(prepared) {
        submitted.push(match prepared {
            Ok(()) => Ok(context.node().groups.submit_deletion(id).await),
            Err(error) => Err(error),
        });
    }
    let mut results = Vec::new();
    for (id, submitted) in ids.iter().zip(submitted) {
        let deleted = async { submitted?.response().await };
        let error = match deleted.await {
            Ok(GroupResponse::DeleteGroups(results)) => results.first().map_or(KafkaError::None, |(_, error)| *error),
            Ok(_) => KafkaError::UnknownServerError,
            Err(error) => error,
        };
        results.push(DeletableGroupResult::default().with_group_id(text(*id).into()).with_error_code(error.code()));
    }
    results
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
