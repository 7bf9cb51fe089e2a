//! Offsets of partitions and of groups, wherever their leaders and coordinators are. Each broker is asked once.

use super::{ask_each, checked};
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::{
    DescribeShareGroupOffsetsRequest, ListGroupsRequest, ListOffsetsRequest, OffsetFetchRequest,
};
use ottla_server::node::Node;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A topic name and a partition index.
pub(crate) type Partition = (Arc<str>, i32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OffsetSpec {
    Start,
    /// The last stable offset.
    Stable,
    /// The high watermark.
    End,
    /// The leader's log end offset, which includes records that are not replicated yet.
    LogEnd,
    /// The first record of this time or a later one; −1 if there is none.
    Time(i64),
}

/// Lists offsets. Partitions whose leader does not respond are left out.
pub(crate) async fn of_partitions(
    node: &Arc<Node>,
    partitions: impl IntoIterator<Item = Partition>,
    spec: OffsetSpec,
) -> BTreeMap<Partition, i64> {
    let timestamp = match spec {
        OffsetSpec::Start => -2,
        OffsetSpec::Stable | OffsetSpec::End | OffsetSpec::LogEnd => -1,
        OffsetSpec::Time(ms) => ms,
    };
    let image = node.metadata.image_full();
    let mut by_leader = BTreeMap::<i32, Vec<ListOffsetsTopic>>::new();
    for (name, partition_index) in BTreeSet::from_iter(partitions) {
        let Some(state) = image.topic(&name).and_then(|topic| topic.partition(partition_index)) else { continue };
        let topics = by_leader.entry(state.leader).or_default();
        let asked = ListOffsetsPartition::default().with_partition_index(partition_index).with_timestamp(timestamp);
        match topics.last_mut().filter(|topic| topic.name.as_str() == &*name) {
            Some(topic) => topic.partitions.push(asked),
            None => topics.push(ListOffsetsTopic::default().with_name(text(&name).into()).with_partitions(vec![asked])),
        }
    }
    let isolation_level = (spec == OffsetSpec::Stable).into();
    // A leader returns its log end offset only to brokers.
    let replica_id = if spec == OffsetSpec::LogEnd { node.id } else { -1 };
    let request = |topics| {
        ListOffsetsRequest::default()
            .with_replica_id(replica_id.into())
            .with_isolation_level(isolation_level)
            .with_topics(topics)
    };
    let requests: Vec<_> = by_leader.into_iter().map(|(leader, topics)| (leader, request(topics))).collect();
    let mut found = BTreeMap::new();
    for topic in ask_each(node, requests, 7).await.into_iter().flatten().flat_map(|response| response.topics) {
        let name = Arc::<str>::from(topic.name.as_str());
        let results = topic.partitions.iter().filter(|it| it.error_code == 0);
        found.extend(results.map(|it| ((Arc::clone(&name), it.partition_index), it.offset)));
    }
    found
}

#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub name: String,
    /// `classic`, `consumer`, `share` or `streams`.
    pub kind: String,
    pub state: String,
    pub coordinator: i32,
}

impl Group {
    pub(crate) fn is_share(&self) -> bool {
        self.kind == "share"
    }
}

/// Lists the groups that these brokers coordinate, sorted by name. The error says why the list is incomplete.
pub(crate) async fn groups(node: &Arc<Node>, brokers: Vec<i32>) -> (Vec<Group>, Result<(), KafkaError>) {
    let image = node.metadata.image_full();
    let mut groups = Vec::new();
    let mut is_complete = Ok(());
    let requests: Vec<_> = brokers.into_iter().map(|id| (id, ListGroupsRequest::default())).collect();
    for response in ask_each(node, requests, 5).await {
        let listed = response.and_then(|response| checked(response.error_code).map(|()| response.groups));
        groups.extend(listed.inspect_err(|error| is_complete = Err(*error)).into_iter().flatten().map(|it| Group {
            coordinator: node.groups.leader_for(&it.group_id, &image).unwrap_or(-1),
            name: it.group_id.to_string(),
            kind: it.group_type.to_lowercase(),
            state: it.group_state.to_string(),
        }));
    }
    groups.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    groups.dedup_by(|a, b| a.name == b.name);
    (groups, is_complete)
}

/// A group's position in one partition.
#[derive(Clone, Debug)]
pub(crate) struct Position {
    pub partition: Partition,
    pub offset: i64,
    pub metadata: String,
    /// The lag that a share group reports. It excludes records after `offset` whose delivery is complete.
    pub lag: Option<i64>,
}

/// Returns the positions by group name. A group with an error in any partition is left out.
pub(crate) async fn of_groups(node: &Arc<Node>, groups: &[Group]) -> BTreeMap<String, Vec<Position>> {
    let mut plain = BTreeMap::<i32, OffsetFetchRequest>::new();
    let mut shared = BTreeMap::<i32, DescribeShareGroupOffsetsRequest>::new();
    for group in groups {
        let group_id = text(&group.name);
        if group.is_share() {
            let asked =
                DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group_id.into()).with_topics(None);
            shared.entry(group.coordinator).or_default().groups.push(asked);
        } else {
            let asked = OffsetFetchRequestGroup::default().with_group_id(group_id.into()).with_topics(None);
            plain.entry(group.coordinator).or_default().groups.push(asked);
        }
    }
    let mut found = BTreeMap::new();
    let mut add = |group: &str, code: i16, positions: Vec<(i16, Position)>| {
        if code == 0 && positions.iter().all(|(code, _)| *code == 0) {
            let mut known: Vec<_> = positions.into_iter().map(|(_, it)| it).filter(|it| it.offset >= 0).collect();
            known.sort_unstable_by(|a, b| a.partition.cmp(&b.partition));
            found.insert(group.to_owned(), known);
        }
    };
    for group in ask_each(node, plain, 8).await.into_iter().flatten().flat_map(|response| response.groups) {
        let positions = group.topics.iter().flat_map(|topic| {
            let name = Arc::<str>::from(topic.name.as_str());
            topic.partitions.iter().map(move |it| {
                let partition = (Arc::clone(&name), it.partition_index);
                let metadata = it.metadata.as_deref().unwrap_or("").to_owned();
                (it.error_code, Position { partition, offset: it.committed_offset, metadata, lag: None })
            })
        });
        add(&group.group_id, group.error_code, positions.collect());
    }
    for group in ask_each(node, shared, 1).await.into_iter().flatten().flat_map(|response| response.groups) {
        let positions = group.topics.iter().flat_map(|topic| {
            let name = Arc::<str>::from(topic.topic_name.as_str());
            topic.partitions.iter().map(move |it| {
                let partition = (Arc::clone(&name), it.partition_index);
                let lag = Some(it.lag).filter(|lag| *lag >= 0);
                (it.error_code, Position { partition, offset: it.start_offset, metadata: String::new(), lag })
            })
        });
        add(&group.group_id, group.error_code, positions.collect());
    }
    found
}
