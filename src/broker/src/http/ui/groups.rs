//! The UI's queries about groups, their members and their lag.

use super::fan_out::{self, Missing};
use super::history::History;
use super::lag::{self, GroupLag, Lag, Sum};
use super::rows::{Rows, may_describe, visible_partitions};
use super::{blockers, topics};
use crate::admin_client::alive_brokers;
use crate::admin_client::members::{self, Members};
use crate::admin_client::offsets::{self, Group};
use crate::http::{Fields, HttpResult, Rejection, User, diagnoses};
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_base::sync::Mutex;
use ottla_client::admin::member_description::MemberDescription;
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::sync::Arc;

/// Returns the members, or `None` if Kafka would not describe the group to this user.
fn visible_members<'a>(user: &User, members: &'a Members) -> Option<&'a [MemberDescription]> {
    members.topics_to_authorize.iter().all(|topic| may_describe(user, topic)).then_some(&members.all[..])
}

/// Returns the lags that the user may see. A partition without a committed offset is known only from member
/// assignments.
fn visible_lags<'a>(user: &'a User, group_lag: Option<&'a GroupLag>) -> impl Iterator<Item = &'a Lag> {
    let sees_members = group_lag.and_then(|it| visible_members(user, &it.members)).is_some();
    let lags = group_lag.into_iter().flat_map(|it| &it.lags);
    lags.filter(move |it| (sees_members || it.committed.is_some()) && may_describe(user, &it.partition.0))
}

/// Lists the groups that the user may describe, sorted by name.
async fn describable(node: &Arc<Node>, user: &User) -> (Vec<Group>, Missing) {
    let mut missing =
        Missing::of_coordinators(&node.metadata.image_full(), CONSUMER_OFFSETS_TOPIC, node.groups.counts());
    let job = |broker| {
        let node = Arc::clone(node);
        (broker, async move { offsets::groups(&node, vec![broker]).await })
    };
    let jobs: Vec<_> = alive_brokers(node).into_iter().map(job).collect();
    let mut all = Vec::new();
    for (broker, (groups, listed)) in fan_out::join(jobs).await {
        all.extend(groups.into_iter().filter(|group| user.may(Operation::Describe, Resource::Group(&group.name))));
        missing.unreached.extend(listed.is_err().then_some(broker));
    }
    all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    all.dedup_by(|a, b| a.name == b.name);
    (all, missing)
}

fn row(group: &Group, sum: Sum, members: Option<usize>) -> Value {
    json!({
        "name": group.name, "type": group.kind, "state": group.state, "members": members,
        "lag": sum.known, "partial": sum.is_partial, "age_ms": sum.age_ms,
    })
}

pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let (mut all, missing) = describable(node, user).await;
    all.retain(|group| rows.matches(&group.name));
    let group_lags = lag::with_ages(node, rows.needed(&all)).await;
    let described = rows.needed(&all).iter().map(|group| {
        let group_lag = group_lags.get(&group.name);
        let members = group_lag.and_then(|it| visible_members(user, &it.members));
        let sum = if group_lag.is_some() {
            lag::sum(visible_lags(user, group_lag))
        } else {
            Sum { is_partial: true, ..Sum::default() }
        };
        row(group, sum, members.map(<[MemberDescription]>::len))
    });
    let unread = rows.needed(&all).len().saturating_sub(group_lags.len());
    Ok(json!({ "total": all.len(), "groups": rows.page(described), "missing": Missing { unread, ..missing } }))
}

/// Lists the groups that read a topic or have an offset in it, with their members and their lag in that topic.
pub(super) async fn of_topic(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let topic = topics::find(node, user, &Fields::parse(body, &["topic"])?, Operation::Describe)?;
    let (all, missing) = describable(node, user).await;
    let group_lags = lag::with_ages(node, &all).await;
    let shown = all.iter().filter_map(|group| {
        let group_lag = group_lags.get(&group.name)?;
        let lags: Vec<_> = visible_lags(user, Some(group_lag)).filter(|it| it.partition.0 == topic.name).collect();
        // Count members by their assignments, because several members of a share group may read the same partition.
        let members = visible_members(user, &group_lag.members);
        let members = members.map(|all| all.iter().filter(|it| it.assignment.has_topic(&topic.name)).count());
        (!lags.is_empty()).then(|| row(group, lag::sum(lags), members))
    });
    let unread = all.len().saturating_sub(group_lags.len());
    Ok(json!({ "groups": Vec::from_iter(shown), "missing": Missing { unread, ..missing } }))
}

pub(super) async fn describe(node: &Arc<Node>, user: &User, body: Value, history: &Mutex<History>) -> HttpResult {
    let group = find(node, user, &Fields::parse(body, &["group"])?).await?;
    let group_lags = lag::with_ages(node, std::slice::from_ref(&group)).await;
    let group_lag = group_lags.get(&group.name).ok_or_else(|| unavailable(KafkaError::CoordinatorNotAvailable))?;
    let lags: Vec<_> = visible_lags(user, Some(group_lag)).collect();
    let members = visible_members(user, &group_lag.members).ok_or_else(hidden)?;
    let blockers = blockers::of_group(node, user, &lags).await;
    let members = members.iter().map(|it| {
        let assignment = visible_partitions(user, it.assignment.topics.iter().map(|(topic, all)| (&**topic, &all[..])));
        json!({ "id": it.id, "client_id": it.client_id, "host": it.host, "assignment": assignment })
    });
    let offsets = lags.iter().map(|it| {
        json!({
            "topic": &*it.partition.0, "partition": it.partition.1, "committed": it.committed, "start": it.start,
            "end": it.end, "lag": it.lag, "age_ms": it.age_ms, "member": it.member,
        })
    });
    let sum = lag::sum(lags.iter().copied());
    let history = history.lock();
    Ok(json!({
        "name": group.name, "type": group.kind, "state": group.state, "members": Vec::from_iter(members),
        "offsets": Vec::from_iter(offsets), "lag": sum.known, "partial": sum.is_partial, "blockers": blockers,
        "age_ms": sum.age_ms, "history": history.of_group(&group.name, |topic| may_describe(user, topic)),
        "history_truncated": lags.iter().any(|it| history.omits(&group.name, &it.partition.0)),
    }))
}

/// Returns a group's rebalance history. It names members, so it requires the same permissions as the member list.
pub(super) async fn rebalances(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let group = find(node, user, &Fields::parse(body, &["group"])?).await?;
    let members = members::of_groups(node, std::slice::from_ref(&group)).await.remove(&group.name);
    let members = members.ok_or_else(|| unavailable(KafkaError::CoordinatorNotAvailable))?;
    visible_members(user, &members).ok_or_else(hidden)?;
    diagnoses::rebalances(node, user, &group.name).await
}

/// Authorizes Describe on the group that `fields` name, and asks its coordinator for it.
pub(super) async fn find(node: &Arc<Node>, user: &User, fields: &Fields) -> HttpResult<Group> {
    let name = fields.required_name("group")?;
    user.authorize(Operation::Describe, Resource::Group(name))?;
    let missing = || Rejection::missing(format!("there is no group {name:?}"));
    node.groups.partition_for(name).ok_or_else(missing)?;
    let coordinator = node.groups.leader_for(name, &node.metadata.image_full()).ok_or_else(|| {
        Rejection::unavailable(format!(
            "the group has no coordinator: its partition of {CONSUMER_OFFSETS_TOPIC} is offline"
        ))
    })?;
    let (all, listed) = offsets::groups(node, vec![coordinator]).await;
    listed.map_err(unavailable)?;
    all.into_iter().find(|group| group.name == name).ok_or_else(missing)
}

fn unavailable(error: KafkaError) -> Rejection {
    Rejection::unavailable(format!("the group's coordinator does not respond: {}", error.name()))
}

fn hidden() -> Rejection {
    Rejection::forbidden("the group reads a topic that this user may not describe")
}
