//! ListGroups (key 16), versions 0–5.
//!
//! Behaviour
//! - Groups whose coordinator is this node. While one of its partitions loads, or may have another leader:
//!   COORDINATOR_LOAD_IN_PROGRESS.
//! Versions
//! - 4: filter by state; state in the response. 5: filter by type; type in the response.

use super::{RequestContext, text, typed_api};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::list_groups_response::ListedGroup;
use ottla_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};

typed_api!("ListGroups", 0..=5, ListGroupsRequest, handle; Describe Cluster, Describe Group);

async fn handle(context: RequestContext, request: ListGroupsRequest) -> ListGroupsResponse {
    let version = context.version();
    let states: Vec<String> = request.states_filter.iter().map(|s| s.to_string()).collect();
    let types: Vec<String> = request.types_filter.iter().map(|t| t.to_string()).collect();
    let mut response = ListGroupsResponse::default();
    let coordinators = &context.node().groups;
    match coordinators.list(states, types).await {
        Err(error) => response.error_code = error.code(),
        Ok(shards) => {
            let sees_all = context.may(Operation::Describe, Resource::Cluster);
            let steps = shards.iter().map(Vec::len).sum();
            let listed = shards
                .into_iter()
                .flatten()
                .filter(|g| sees_all || context.may(Operation::Describe, Resource::Group(&g.group_id)))
                .map(|g| {
                    let mut group = ListedGroup::default();
                    group.group_id = GroupId(text(g.group_id));
                    group.protocol_type = text(g.protocol_type);
                    if version >= 4 {
                        group.group_state = text(g.group_state);
                    }
                    if version >= 5 {
                        group.group_type = text(g.group_type);
                    }
                    group
                });
            response.groups = coordinators.make_response(steps, || listed.collect()).await;
        }
    }
    response
}
