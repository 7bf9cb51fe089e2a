//! `/control/evict`: removes members from a group, so that their uncommitted records are delivered again.

use super::groups;
use super::nodes::{Nodes, Step};
use super::support::{rejected, retry};
use crate::http::{Fields, HttpResult, Rejection, User};
use ottla_base::errors::ApiError;
use ottla_server::node::Node;
use ottla_server::shards::group_status::MemberStatus;
use ottla_server::testing::eviction;
use serde_json::{Value, json};
use std::sync::Arc;

pub(super) async fn evict(nodes: &mut Nodes, user: &User, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["group", "member"])?;
    let (group, name) = (fields.required_name("group")?, fields.name("member")?);
    // A client may have found its coordinator through another node a moment ago.
    nodes.catch_up_locally().await?;
    let Some(status) = groups::status(nodes, group).await? else {
        return Err(Rejection::missing(groups::not_found(&nodes.node, user, group).await));
    };
    let selected = status.members.iter().filter(|member| name.is_none_or(|name| has_name(member, name)));
    let member_ids = Vec::from_iter(selected.map(|member| member.id.clone()));
    if member_ids.is_empty() {
        let members = groups::listed_members(&status);
        return Err(match name {
            Some(name) => {
                Rejection::missing(format!("the group {group:?} has no member {name:?}; its members: {members}"))
            }
            None => Rejection::conflict(format!("the group {group:?} has no members")),
        });
    }
    let step = Step::Evict { group: group.to_owned(), member_ids: member_ids.clone() };
    let coordinator = groups::coordinator(&nodes.node, group);
    let evicted = nodes.one(coordinator, step).await?;
    if status.is_share {
        // The coordinator has released its records with the eviction, and a member may have acquired them again since.
        nodes.all(Step::ReleaseRecords { group: group.to_owned(), member_ids, except_node: coordinator }).await?;
    }
    Ok(json!({ "evicted": evicted }))
}

fn has_name(member: &MemberStatus, name: &str) -> bool {
    member.id == name || member.client_id == name || member.instance_id.as_deref() == Some(name)
}

/// Returns the ids of the evicted members, without those that have left in the meantime.
pub(crate) async fn evict_locally(node: &Arc<Node>, group: &str, member_ids: &[String]) -> HttpResult {
    let mut evicted = Vec::new();
    for id in member_ids {
        let failed = |error| rejected(&format!("the member {id:?} cannot be evicted"), &ApiError::bare(error));
        if retry(|| eviction::evict(node, group, id)).await.map_err(failed)? {
            tracing::info!("Evicted member {id:?} from group {group:?}");
            evicted.push(id);
        }
    }
    Ok(json!(evicted))
}
