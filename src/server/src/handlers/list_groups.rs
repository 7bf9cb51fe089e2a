//! ListGroups (key 16), versions 0–5.
//!
//! Behaviour
//! - Groups whose coordinator is this node. While one of its partitions loads, or may have another leader:
//!   COORDINATOR_LOAD_IN_PROGRESS.
//! Versions
//! - 4: filter by state; state in the response. 5: filter by type; type in the response.

use super::encoded_list::EncodedList;
use super::{RequestContext, text, typed_api};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::list_groups_response::ListedGroup;
use ottla_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse};

typed_api!(#[frequent] "ListGroups", 0..=5, ListGroupsRequest, handle; Describe Cluster, Describe Group);

/// How many groups are encoded in the time of one [step](ottla_coordinator::runtime::STEPS_LARGE), if none needs a
/// permission check.
const GROUPS_PER_STEP: usize = 4;

async fn handle(context: RequestContext, request: ListGroupsRequest) -> EncodedList {
    let version = context.version();
    let states: Vec<String> = request.states_filter.iter().map(|s| s.to_string()).collect();
    let types: Vec<String> = request.types_filter.iter().map(|t| t.to_string()).collect();
    let empty = ListGroupsResponse::default();
    let coordinators = &context.node().groups;
    let shards = match coordinators.list(states, types).await {
        Ok(shards) => shards,
        Err(error) => return EncodedList::new(&context, &empty.with_error_code(error.code())),
    };
    let sees_all = context.may(Operation::Describe, Resource::Cluster);
    let count: usize = shards.iter().map(Vec::len).sum();
    let mut response = EncodedList::new(&context, &empty);
    let add_all = || {
        let groups = shards.into_iter().flatten();
        for listed in groups.filter(|g| sees_all || context.may(Operation::Describe, Resource::Group(&g.group_id))) {
            let mut group = ListedGroup::default();
            group.group_id = GroupId(text(listed.group_id));
            group.protocol_type = text(listed.protocol_type);
            if version >= 4 {
                group.group_state = listed.group_state.into();
            }
            if version >= 5 {
                group.group_type = listed.group_type.into();
            }
            response.add(&group);
        }
    };
    coordinators.make_response(if sees_all { count / GROUPS_PER_STEP } else { count }, add_all).await;
    response
}
