//! The members of a group of any type, with their partitions.

use crate::admin_client::ask;
use crate::admin_client::offsets::{Group, Partition};
use ottla_client::text;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};
use ottla_record::generated::consumer_protocol::ConsumerProtocolAssignment;
use ottla_server::node::Node;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Member {
    pub id: String,
    pub client_id: String,
    pub partitions: Vec<Partition>,
}

/// Returns the group's members, or none if the coordinator does not respond. Members of a streams group are listed
/// without partitions, because Kafka Streams starts at the earliest offset.
pub(super) async fn members(node: &Arc<Node>, group: &Group) -> Vec<Member> {
    fn member<'a>(id: &str, client_id: &str, topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Member {
        let partitions = topics.flat_map(|(name, all)| all.iter().map(move |index| (Arc::from(name), *index)));
        Member { id: id.to_owned(), client_id: client_id.to_owned(), partitions: partitions.collect() }
    }
    let at = group.coordinator;
    let id = text(&group.name);
    // The responses of consumer and share groups have the same fields, and different types.
    macro_rules! assigned_by_coordinator {
        ($request:ident) => {{
            let response = ask(node, at, &$request::default().with_group_ids(vec![id.into()]), 1).await;
            let members = response.iter().flat_map(|it| &it.groups).flat_map(|group| &group.members).map(|it| {
                let topics = it.assignment.topic_partitions.iter().map(|of| (&**of.topic_name, &of.partitions[..]));
                member(&it.member_id, &it.client_id, topics)
            });
            members.collect()
        }};
    }
    match &*group.kind {
        "consumer" => assigned_by_coordinator!(ConsumerGroupDescribeRequest),
        "share" => assigned_by_coordinator!(ShareGroupDescribeRequest),
        "streams" => {
            let request = StreamsGroupDescribeRequest { group_ids: vec![id], ..Default::default() };
            let response = ask(node, at, &request, 0).await;
            let members = response.iter().flat_map(|it| &it.groups).flat_map(|group| &group.members);
            members.map(|it| member(&it.member_id, &it.client_id, std::iter::empty())).collect()
        }
        _ => {
            let response = ask(node, at, &DescribeGroupsRequest::default().with_groups(vec![id.into()]), 5).await;
            let mut members = Vec::new();
            for group in response.iter().flat_map(|it| &it.groups) {
                for it in &group.members {
                    // Other protocol types, such as Kafka Connect, use their own assignment formats.
                    let bytes = (&*group.protocol_type == "consumer").then_some(&it.member_assignment);
                    let assignment = bytes.and_then(|bytes| ConsumerProtocolAssignment::decode_versioned(bytes).ok());
                    let assigned = assignment.iter().flat_map(|all| &all.assigned_partitions);
                    members.push(member(
                        &it.member_id,
                        &it.client_id,
                        assigned.map(|of| (&*of.topic, &of.partitions[..])),
                    ));
                }
            }
            members
        }
    }
}
