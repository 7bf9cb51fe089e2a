//! Permissions that several handlers check in the same way.

use crate::request::context::RequestContext;
use crate::testing::intercept;
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{GroupRequest, GroupResponse};
use ottla_metadata::ConfigResource;
use ottla_metadata::acl::{Operation, Resource};

/// The value of an "authorized operations" field that the request did not ask for.
pub(crate) const OPERATIONS_NOT_ASKED: i32 = i32::MIN;

/// Returns the operations that the caller may do on the cluster; none if it lacks DESCRIBE there.
pub(crate) fn cluster_operations(context: &RequestContext) -> i32 {
    let may_know = context.authorize(Operation::Describe, Resource::Cluster);
    may_know.map_or(0, |()| context.authorized_operations(Resource::Cluster))
}

/// Sends a member's request to the coordinator of its group. The member needs READ on the group.
pub(crate) async fn as_member(
    context: &RequestContext,
    group_id: &str,
    request: GroupRequest,
) -> Result<GroupResponse, KafkaError> {
    context.authorize(Operation::Read, Resource::Group(group_id))?;
    intercept::ask_as_member(context, group_id, request).await
}

/// The resource on which permissions to a configuration are checked.
pub(crate) fn owner_of_config(resource_type: i8, name: &str) -> Resource<'_> {
    match resource_type {
        ConfigResource::TOPIC => Resource::Topic(name),
        ConfigResource::GROUP => Resource::Group(name),
        _ => Resource::Cluster,
    }
}

/// Takes the elements that `authorize` denies out of a list, with their errors.
pub(crate) fn take_denied<T>(
    all: &mut Vec<T>,
    authorize: impl Fn(&T) -> Result<(), KafkaError>,
) -> Vec<(T, KafkaError)> {
    let mut errors = Vec::new();
    let denied: Vec<T> =
        all.extract_if(.., |one| authorize(one).map_err(|error| errors.push(error)).is_err()).collect();
    denied.into_iter().zip(errors).collect()
}
