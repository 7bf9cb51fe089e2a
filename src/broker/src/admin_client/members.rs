//! The members of groups of every type, with their assigned partitions. Each coordinator gets one request per group
//! type.

use super::ask_each;
use super::offsets::Group;
use ottla_client::admin::member_description::{Assignment, MemberDescription};
use ottla_client::text;
use ottla_metadata::MetadataImage;
use ottla_protocol::messages::streams_group_describe_response::DescribedGroup as StreamsGroup;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug, Default)]
pub(crate) struct Members {
    pub all: Vec<MemberDescription>,
    /// Kafka describes the group only to a user who may describe all these topics.
    pub topics_to_authorize: Vec<Arc<str>>,
}

/// Returns the members of one group, or none if its coordinator does not respond.
pub(crate) async fn of_group(node: &Arc<Node>, group: &Group) -> Vec<MemberDescription> {
    of_groups(node, std::slice::from_ref(group)).await.remove(&group.name).unwrap_or_default().all
}

/// Returns the members by group name. A group whose coordinator does not respond is left out.
pub(crate) async fn of_groups(node: &Arc<Node>, groups: &[Group]) -> BTreeMap<String, Members> {
    let mut found = BTreeMap::new();
    let mut classic = BTreeMap::<i32, DescribeGroupsRequest>::new();
    let mut consumer = BTreeMap::<i32, ConsumerGroupDescribeRequest>::new();
    let mut share = BTreeMap::<i32, ShareGroupDescribeRequest>::new();
    let mut streams = BTreeMap::<i32, StreamsGroupDescribeRequest>::new();
    for group in groups {
        let at = group.coordinator;
        let id = text(&group.name);
        match &*group.kind {
            "streams" => streams.entry(at).or_default().group_ids.push(id.into()),
            _ if group.state == "Empty" => _ = found.insert(group.name.clone(), Members::default()),
            "consumer" => consumer.entry(at).or_default().group_ids.push(id.into()),
            "share" => share.entry(at).or_default().group_ids.push(id.into()),
            _ => classic.entry(at).or_default().groups.push(id.into()),
        }
    }

    let responses = ask_each(node, consumer, 1).await.into_iter().flatten();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        let all = group.members.iter().map(MemberDescription::of_consumer).collect();
        found.insert(group.group_id.to_string(), authorized_by_assignments(all));
    }

    let responses = ask_each(node, share, 1).await.into_iter().flatten();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        let all = group.members.iter().map(MemberDescription::of_share).collect();
        found.insert(group.group_id.to_string(), authorized_by_assignments(all));
    }

    let responses = ask_each(node, streams, 0).await.into_iter().flatten();
    let image = node.metadata.image_full();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        found.insert(group.group_id.to_string(), of_streams_group(&group, &image));
    }

    let responses = ask_each(node, classic, 5).await.into_iter().flatten();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        let all = group.members.iter().map(|member| {
            MemberDescription::of_classic(member, Assignment::of_classic(&group, member).unwrap_or_default())
        });
        found.insert(group.group_id.to_string(), Members { all: all.collect(), topics_to_authorize: Vec::new() });
    }
    found
}

fn authorized_by_assignments(all: Vec<MemberDescription>) -> Members {
    let topics = all.iter().flat_map(|member| &member.assignment.topics);
    let topics_to_authorize = topics.map(|(name, _)| Arc::clone(name)).collect();
    Members { all, topics_to_authorize }
}

/// A member of a streams group is assigned tasks. Its partitions are those that its active tasks read.
fn of_streams_group(group: &StreamsGroup, image: &MetadataImage) -> Members {
    let subtopologies = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
    let all = group.members.iter().map(|member| {
        let topics = member.assignment.active_tasks.iter().flat_map(|tasks| {
            let read = subtopologies.clone().filter(|sub| sub.subtopology_id == tasks.subtopology_id);
            let read = read.flat_map(|sub| {
                sub.source_topics.iter().chain(sub.repartition_source_topics.iter().map(|topic| &topic.name))
            });
            read.map(|topic| (topic.as_str(), &tasks.partitions[..]))
        });
        let mut assignment = Assignment::of(topics);
        // A subtopology has as many tasks as the largest of its topics has partitions.
        assignment.topics.retain_mut(|(name, indexes)| {
            indexes.retain(|index| image.topic(name).is_some_and(|topic| topic.partition(*index).is_some()));
            !indexes.is_empty()
        });
        MemberDescription {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assignment,
            ..MemberDescription::default()
        }
    });
    let all = all.collect();
    let used = subtopologies.flat_map(|sub| {
        let internal = sub.repartition_source_topics.iter().chain(&sub.state_changelog_topics);
        sub.source_topics.iter().chain(&sub.repartition_sink_topics).chain(internal.map(|topic| &topic.name))
    });
    Members { all, topics_to_authorize: used.map(|topic| Arc::from(topic.as_str())).collect() }
}
