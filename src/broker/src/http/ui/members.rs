//! The members of groups of every type, with their assigned partitions. Each coordinator gets one request per group
//! type.

use crate::admin_client::ask_each;
use crate::admin_client::offsets::Group;
use ottla_client::text;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
};
use ottla_record::generated::consumer_protocol::ConsumerProtocolAssignment;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Debug)]
pub(super) struct Member {
    pub id: String,
    pub client_id: String,
    pub host: String,
    pub assignment: Vec<(Arc<str>, Vec<i32>)>,
}

impl Member {
    pub(super) fn reads(&self, topic: &str) -> bool {
        self.assignment.iter().any(|(name, partitions)| &**name == topic && !partitions.is_empty())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Members {
    pub all: Vec<Member>,
    /// Kafka describes the group only to a user who may describe all these topics.
    pub topics_to_authorize: Vec<Arc<str>>,
}

/// Returns the members by group name. A group whose coordinator does not respond is left out.
pub(crate) async fn of_groups(node: &Arc<Node>, groups: &[Group]) -> BTreeMap<String, Members> {
    let mut found = BTreeMap::new();
    let mut classic = BTreeMap::<i32, DescribeGroupsRequest>::new();
    let mut consumer = BTreeMap::<i32, ConsumerGroupDescribeRequest>::new();
    let mut share = BTreeMap::<i32, ShareGroupDescribeRequest>::new();
    let mut streams = BTreeMap::<i32, StreamsGroupDescribeRequest>::new();
    for group in groups {
        let (at, id) = (group.coordinator, text(&group.name));
        match &*group.kind {
            "streams" => streams.entry(at).or_default().group_ids.push(id),
            _ if group.state == "Empty" => _ = found.insert(group.name.clone(), Members::default()),
            "consumer" => consumer.entry(at).or_default().group_ids.push(id.into()),
            "share" => share.entry(at).or_default().group_ids.push(id.into()),
            _ => classic.entry(at).or_default().groups.push(id.into()),
        }
    }
    // The responses of consumer and share groups have the same fields, and different types.
    macro_rules! assigned_by_coordinator {
        ($requests:ident) => {
            let responses = ask_each(node, $requests, 1).await.into_iter().flatten();
            for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
                let all = group.members.iter().map(|it| {
                    let topics = it.assignment.topic_partitions.iter().map(|of| (&**of.topic_name, &of.partitions[..]));
                    member([&it.member_id, &it.client_id, &it.client_host], topics)
                });
                let all: Vec<_> = all.collect();
                let topics_to_authorize =
                    all.iter().flat_map(|it| &it.assignment).map(|(topic, _)| Arc::clone(topic)).collect();
                found.insert(group.group_id.to_string(), Members { all, topics_to_authorize });
            }
        };
    }
    assigned_by_coordinator!(consumer);
    assigned_by_coordinator!(share);

    let responses = ask_each(node, streams, 0).await.into_iter().flatten();
    let image = node.metadata.image_full();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        let subtopologies = group.topology.iter().flat_map(|topology| topology.subtopologies.iter().flatten());
        let all = group.members.iter().map(|it| {
            let topics = it.assignment.active_tasks.iter().flat_map(|tasks| {
                let read = subtopologies.clone().filter(|sub| sub.subtopology_id == tasks.subtopology_id);
                let read = read.flat_map(|sub| {
                    sub.source_topics.iter().chain(sub.repartition_source_topics.iter().map(|topic| &topic.name))
                });
                read.map(|topic| (&**topic, &tasks.partitions[..]))
            });
            let mut member = member([&it.member_id, &it.client_id, &it.client_host], topics);
            // A subtopology has as many tasks as the largest of its topics has partitions.
            member.assignment.retain_mut(|(name, indexes)| {
                indexes.retain(|index| image.topic(name).is_some_and(|topic| topic.partition(*index).is_some()));
                !indexes.is_empty()
            });
            member
        });
        let all = all.collect();
        let used = subtopologies.flat_map(|sub| {
            let internal = sub.repartition_source_topics.iter().chain(&sub.state_changelog_topics);
            sub.source_topics.iter().chain(&sub.repartition_sink_topics).chain(internal.map(|topic| &topic.name))
        });
        let topics_to_authorize = used.map(|topic| Arc::from(&**topic)).collect();
        found.insert(group.group_id.to_string(), Members { all, topics_to_authorize });
    }

    let responses = ask_each(node, classic, 5).await.into_iter().flatten();
    for group in responses.flat_map(|response| response.groups).filter(|group| group.error_code == 0) {
        let all = group.members.iter().map(|it| {
            // Other protocol types, such as Kafka Connect, use their own assignment formats.
            let assignment = (&*group.protocol_type == "consumer").then_some(&it.member_assignment);
            let assignment = assignment.and_then(|bytes| ConsumerProtocolAssignment::decode_versioned(bytes).ok());
            let assigned = assignment.iter().flat_map(|all| &all.assigned_partitions);
            let topics = assigned.map(|of| (&*of.topic, &of.partitions[..]));
            member([&it.member_id, &it.client_id, &it.client_host], topics)
        });
        found.insert(group.group_id.to_string(), Members { all: all.collect(), topics_to_authorize: Vec::new() });
    }
    found
}

fn member<'a>([id, client_id, host]: [&str; 3], topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Member {
    let assignment = topics.map(|(topic, partitions)| (topic.into(), partitions.to_vec())).collect();
    Member { id: id.to_owned(), client_id: client_id.to_owned(), host: host.to_owned(), assignment }
}
