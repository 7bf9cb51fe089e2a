//! The UI's queries about groups, their members and their lag.

use super::history::{History, Lag, lags};
use super::rows::{Rows, may_describe, visible_partitions};
use crate::http::{Answer, Fields, Refusal, User};
use crate::node::Node;
use crate::server::admin_client::offsets::{self, Group};
use crate::server::admin_client::{alive_brokers, ask};
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};
use ottla_record::generated::consumer_protocol::ConsumerProtocolAssignment;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;

fn visible<'a>(user: &'a User, all: Option<&'a Vec<Lag>>) -> impl Iterator<Item = &'a Lag> {
    all.into_iter().flatten().filter(|it| may_describe(user, &it.partition.0))
}

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let rows = Rows::parse(&Fields::parse(body, &Rows::FIELDS)?)?;
    let (mut all, _) = offsets::groups(node, alive_brokers(node)).await;
    all.retain(|group| rows.matches(&group.name) && user.may(Operation::Describe, Resource::Group(&group.name)));
    let lags = lags(node, rows.page(&all)).await;
    let shown = rows.page(&all).iter().map(|group| {
        let each = visible(user, lags.get(&group.name)).map(|it| it.lag);
        let lag = each.reduce(|sum, lag| Some(sum?.saturating_add(lag?))).flatten();
        json!({ "name": group.name, "type": group.kind, "state": group.state, "lag": lag })
    });
    Ok(json!({ "total": all.len(), "groups": Vec::from_iter(shown) }))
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
    let members = members(node, user, &group).await.map_err(|error| match error {
        KafkaError::TopicAuthorizationFailed => {
            Refusal::forbidden("the group reads a topic that this user may not describe")
        }
        error => unanswered(error),
    })?;
    let lags = lags(node, std::slice::from_ref(&group)).await;
    let offsets = visible(user, lags.get(&name)).map(|Lag { partition: (topic, index), committed, end, lag }| {
        json!({ "topic": &**topic, "partition": index, "committed": committed, "end": end, "lag": lag })
    });
    Ok(json!({
        "name": name, "type": group.kind, "state": group.state, "members": members, "offsets": Vec::from_iter(offsets),
        "history": history.lock().of_group(&name, |topic| may_describe(user, topic)),
    }))
}

fn member([id, client_id, host]: [&str; 3], assignment: Value) -> Value {
    json!({ "id": id, "client_id": client_id, "host": host, "assignment": assignment })
}

async fn members(node: &Arc<Node>, user: &User, group: &Group) -> Result<Vec<Value>, KafkaError> {
    let at = group.coordinator;
    let id = text(&group.name);
    // The responses of consumer and share groups have the same fields, and different types.
    macro_rules! assigned_by_coordinator {
        ($request:ident) => {{
            let response = ask(node, at, &$request::default().with_group_ids(vec![id.into()]), 1).await?;
            // Kafka refuses to describe such a group.
            let mut topics =
                response.groups.iter().flat_map(|it| &it.members).flat_map(|it| &it.assignment.topic_partitions);
            if !topics.all(|of| may_describe(user, &of.topic_name)) {
                return Err(KafkaError::TopicAuthorizationFailed);
            }
            let members = response.groups.iter().flat_map(|group| &group.members).map(|it| {
                let topics = it.assignment.topic_partitions.iter().map(|of| (&**of.topic_name, &of.partitions[..]));
                member([&it.member_id, &it.client_id, &it.client_host], visible_partitions(user, topics))
            });
            members.collect()
        }};
    }
    Ok(match &*group.kind {
        "consumer" => assigned_by_coordinator!(ConsumerGroupDescribeRequest),
        "share" => assigned_by_coordinator!(ShareGroupDescribeRequest),
        "streams" => {
            let response =
                ask(node, at, &StreamsGroupDescribeRequest { group_ids: vec![id], ..Default::default() }, 0).await?;
            let topologies = response.groups.iter().flat_map(|group| &group.topology);
            let mut read =
                topologies.flat_map(|it| it.subtopologies.iter().flatten()).flat_map(|sub| &sub.source_topics);
            if !read.all(|topic| may_describe(user, topic)) {
                return Err(KafkaError::TopicAuthorizationFailed);
            }
            let members = response.groups.iter().flat_map(|group| group.members.iter().map(move |it| (group, it)));
            let members = members.map(|(group, it)| {
                let all = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
                let topics = it.assignment.active_tasks.iter().flat_map(|tasks| {
                    let read = all.clone().filter(|sub| sub.subtopology_id == tasks.subtopology_id).flat_map(|sub| {
                        sub.source_topics.iter().chain(sub.repartition_source_topics.iter().map(|topic| &topic.name))
                    });
                    read.map(|topic| (&**topic, &tasks.partitions[..]))
                });
                member([&it.member_id, &it.client_id, &it.client_host], visible_partitions(user, topics))
            });
            members.collect()
        }
        _ => {
            let response = ask(node, at, &DescribeGroupsRequest::default().with_groups(vec![id.into()]), 5).await?;
            let members = response.groups.iter().flat_map(|group| group.members.iter().map(move |it| (group, it)));
            let members = members.map(|(group, it)| {
                // Connect and others have assignments of their own.
                let assignment = Some(&it.member_assignment).filter(|_| &*group.protocol_type == "consumer");
                let assignment = assignment.and_then(|bytes| ConsumerProtocolAssignment::decode_versioned(bytes).ok());
                let assigned = assignment.iter().flat_map(|all| &all.assigned_partitions);
                let topics = assigned.map(|of| (&*of.topic, &of.partitions[..]));
                member([&it.member_id, &it.client_id, &it.client_host], visible_partitions(user, topics))
            });
            members.collect()
        }
    })
}
