//! Asks a group's coordinator, on whichever node it is, for the status of the group.

use super::nodes::{Nodes, Step};
use super::support::rejected;
use crate::admin_client::{alive_brokers, offsets};
use crate::http::{HttpResult, Rejection, User};
use ottla_base::errors::ApiError;
use ottla_base::words::shortened;
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::node::Node;
use ottla_server::shards::group_status::GroupStatus;
use serde_json::{Value, json};
use std::sync::Arc;

/// How many groups or members an error message lists.
const LISTED_MAX: usize = 20;

/// Returns the id of the group's coordinator. If there is none, returns this node, whose step then says why.
pub(super) fn coordinator(node: &Node, group: &str) -> i32 {
    node.groups.leader_for(group, &node.metadata.image_full()).unwrap_or(node.id)
}

/// Returns `None` if the group does not exist.
pub(super) async fn status(nodes: &Nodes, group: &str) -> HttpResult<Option<GroupStatus>> {
    let id = coordinator(&nodes.node, group);
    let status = nodes.one(id, Step::GroupStatus { group: group.to_owned() }).await?;
    serde_json::from_value(status)
        .map_err(|why| Rejection::unavailable(format!("invalid response of node {id}: {why}")))
}

pub(crate) async fn status_locally(node: &Node, group: &str) -> HttpResult {
    if node.groups.partition_for(group).is_none() {
        return Ok(Value::Null);
    }
    let status = node.groups.status(group, node.metadata.image_full()).await;
    status.map(|it| json!(it)).map_err(|error| rejected("the group cannot be read", &ApiError::bare(error)))
}

/// Says that a group does not exist, and lists the groups that the user may describe.
pub(crate) async fn not_found(node: &Arc<Node>, user: &User, group: &str) -> String {
    let (groups, _) = offsets::groups(node, alive_brokers(node)).await;
    let visible = groups.iter().filter(|it| user.may(Operation::Describe, Resource::Group(&it.name)));
    format!("there is no group {group:?}; existing groups: {}", listed(visible.map(|it| format!("{:?}", it.name))))
}

/// Lists the members of a group with all of their names.
pub(crate) fn listed_members(status: &GroupStatus) -> String {
    listed(status.members.iter().map(|member| {
        let instance = member.instance_id.as_ref().map(|id| format!(", instance id {id:?}")).unwrap_or_default();
        format!("{:?} (client id {:?}{instance})", member.id, member.client_id)
    }))
}

fn listed(items: impl Iterator<Item = String>) -> String {
    let list = shortened(items, LISTED_MAX, ", ");
    if list.is_empty() { "none".to_owned() } else { list }
}
