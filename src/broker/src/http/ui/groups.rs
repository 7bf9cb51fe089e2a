//! The UI's queries about groups, their members and their lag.

use super::history::History;
use super::lag::{self, Lag, Reading};
use super::members::Member;
use super::rows::{Rows, may_describe, visible_partitions};
use super::topics;
use crate::http::{Answer, Fields, Refusal, User};
use crate::node::Node;
use crate::server::admin_client::alive_brokers;
use crate::server::admin_client::offsets::{self, Group};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;

/// Returns `None` if Kafka would not describe the group to this user.
fn visible_members<'a>(user: &User, reading: &'a Reading) -> Option<&'a [Member]> {
    reading.members.guarded.iter().all(|topic| may_describe(user, topic)).then_some(&reading.members.all[..])
}

/// A partition without an offset is known only from the members.
fn visible<'a>(user: &'a User, reading: Option<&'a Reading>) -> impl Iterator<Item = &'a Lag> {
    let sees_members = reading.and_then(|it| visible_members(user, it)).is_some();
    let lags = reading.into_iter().flat_map(|it| &it.lags);
    lags.filter(move |it| (sees_members || it.committed.is_some()) && may_describe(user, &it.partition.0))
}

/// Lists the groups that the user may describe, and says whether every broker has answered.
async fn describable(node: &Arc<Node>, user: &User) -> (Vec<Group>, bool) {
    let (mut all, listed) = offsets::groups(node, alive_brokers(node)).await;
    all.retain(|group| user.may(Operation::Describe, Resource::Group(&group.name)));
    (all, listed.is_ok())
}

fn row(group: &Group, lags: &[&Lag], members: Option<usize>) -> Value {
    let sum = lag::sum(lags.iter().copied());
    json!({
        "name": group.name, "type": group.kind, "state": group.state, "members": members,
        "lag": sum.known, "partial": sum.is_partial,
    })
}

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let (mut all, _) = describable(node, user).await;
    all.retain(|group| rows.matches(&group.name));
    let readings = lag::of_groups(node, rows.needed(&all)).await;
    let described = rows.needed(&all).iter().map(|group| {
        let reading = readings.get(&group.name);
        let members = reading.and_then(|it| visible_members(user, it));
        row(group, &Vec::from_iter(visible(user, reading)), members.map(<[Member]>::len))
    });
    Ok(json!({ "total": all.len(), "groups": rows.page(described) }))
}

/// Lists the groups that read a topic or have an offset in it, with their members and their lag in that topic.
pub async fn of_topic(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let topic = topics::find(node, user, &Fields::parse(body, &["topic"])?, Operation::Describe)?;
    let (all, is_listed) = describable(node, user).await;
    let readings = lag::of_groups(node, &all).await;
    let shown = all.iter().filter_map(|group| {
        let reading = readings.get(&group.name)?;
        let lags: Vec<_> = visible(user, Some(reading)).filter(|it| it.partition.0 == topic.name).collect();
        // The members of a share group may all have the same partition.
        let members = visible_members(user, reading).map(|all| all.iter().filter(|it| it.reads(&topic.name)).count());
        (!lags.is_empty()).then(|| row(group, &lags, members))
    });
    Ok(json!({ "groups": Vec::from_iter(shown), "complete": is_listed && readings.len() == all.len() }))
}

pub async fn describe(node: &Arc<Node>, user: &User, body: Value, history: &Mutex<History>) -> Answer {
    let name = Fields::parse(body, &["group"])?.required_name("group")?.to_owned();
    user.authorize(Operation::Describe, Resource::Group(&name))?;
    let missing = || Refusal::missing(format!("there is no group {name:?}"));
    let unanswered =
        |error: KafkaError| Refusal::unavailable(format!("the group's coordinator does not answer: {}", error.name()));
    node.groups.partition_for(&name).ok_or_else(missing)?;
    let coordinator = node.groups.leader_for(&name, &node.metadata.image_full()).unwrap_or(-1);
    let (all, is_complete) = offsets::groups(node, vec![coordinator]).await;
    is_complete.map_err(unanswered)?;
    let group = all.into_iter().find(|group| group.name == name).ok_or_else(missing)?;
    let readings = lag::of_groups(node, std::slice::from_ref(&group)).await;
    let reading = readings.get(&name).ok_or_else(|| unanswered(KafkaError::CoordinatorNotAvailable))?;
    let hidden = || Refusal::forbidden("the group reads a topic that this user may not describe");
    let members = visible_members(user, reading).ok_or_else(hidden)?.iter().map(|it| {
        let assignment = visible_partitions(user, it.assignment.iter().map(|(topic, all)| (&**topic, &all[..])));
        json!({ "id": it.id, "client_id": it.client_id, "host": it.host, "assignment": assignment })
    });
    let offsets = visible(user, Some(reading)).map(|it| {
        json!({
            "topic": &*it.partition.0, "partition": it.partition.1, "committed": it.committed, "start": it.start,
            "end": it.end, "lag": it.lag, "member": it.member,
        })
    });
    let sum = lag::sum(visible(user, Some(reading)));
    Ok(json!({
        "name": name, "type": group.kind, "state": group.state, "members": Vec::from_iter(members),
        "offsets": Vec::from_iter(offsets), "lag": sum.known, "partial": sum.is_partial,
        "history": history.lock().of_group(&name, |topic| may_describe(user, topic)),
    }))
}
