//! What the test controls need to know about a group of any type, read at one instant.
//!
//! The describe APIs are not enough: they call a group stable before all members have their partitions.

use super::groups::GroupCoordinators;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_coordinator::group::consumer::ConsumerGroup;
use ottla_coordinator::group::modern::{GroupKind, MemberState, ModernGroup, Partitions};
use ottla_coordinator::group::offsets::View;
use ottla_coordinator::group::share::ShareGroup;
use ottla_coordinator::group::streams::StreamsGroup;
use ottla_coordinator::group::{ClassicGroup, ClassicGroupState, GroupCoordinator, GroupState};
use ottla_metadata::MetadataImage;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct GroupStatus {
    pub state: String,
    pub is_share: bool,
    pub members: Vec<MemberStatus>,
    /// The existing topics that the members subscribe to. `None` while the coordinator does not know them.
    pub topics: Option<Vec<String>>,
    /// A partition of these topics that the coordinator has yet to assign.
    pub unassigned: Option<(String, i32)>,
    /// The committed offsets, each with its topic and partition. Those of a share group are at the share coordinator.
    pub offsets: Vec<(String, i32, i64)>,
    /// The partitions that have an offset in an open transaction.
    pub pending: BTreeSet<(String, i32)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    /// Whether the coordinator has answered the member with its final assignment.
    pub has_assignment: bool,
}

impl GroupCoordinators {
    /// Returns the status of a group that this node coordinates, or `None` if the group does not exist.
    pub async fn status(&self, group: &str, image: Arc<MetadataImage>) -> Result<Option<GroupStatus>, KafkaError> {
        self.reader()
            .read(
                group,
                (group.to_owned(), image),
                |it, (id, image)| it.steps_of_group(id) + it.offsets().count_of_group(id) + image.topic_count(),
                |it, (id, image)| status(it, id, image),
            )
            .await
    }
}

fn status(coordinator: &GroupCoordinator, id: &str, image: &MetadataImage) -> Option<GroupStatus> {
    let mut status = (coordinator.classic_group(id).map(|group| of_classic(group, image)))
        .or_else(|| coordinator.consumer_group(id).map(|group| of_consumer(group, image)))
        .or_else(|| coordinator.streams_group(id).map(|group| of_streams(group, image)))
        .or_else(|| coordinator.share_group(id).map(|group| of_share(group, image)))?;
    for (topic, index, committed) in coordinator.offsets().of_group(id, View::Committed) {
        // The offsets of a deleted topic are removed in the background.
        if image.topic_id(topic).is_some_and(|topic_id| [topic_id, ZERO_UUID].contains(&committed.topic_id)) {
            status.offsets.push((topic.to_string(), index, committed.offset));
        }
    }
    status.pending = coordinator.offsets().open_of_group(id).map(|(topic, index)| (topic.to_string(), index)).collect();
    Some(status)
}

fn of_classic(group: &ClassicGroup, image: &MetadataImage) -> GroupStatus {
    let members = group.members.values().map(|it| MemberStatus {
        id: it.member_id.to_string(),
        instance_id: it.group_instance_id.as_deref().map(str::to_owned),
        client_id: it.client_id.to_string(),
        has_assignment: group.state == ClassicGroupState::Stable && !group.pending_sync_members.contains(&it.member_id),
    });
    let subscribed = group.subscribed_topics.as_ref().filter(|_| group.state != ClassicGroupState::PreparingRebalance);
    let topics = subscribed.map(|names| topics_where(image, &|name| names.contains(name)));
    GroupStatus { state: group.state.name().to_owned(), members: members.collect(), topics, ..GroupStatus::default() }
}

fn of_consumer(group: &ConsumerGroup, image: &MetadataImage) -> GroupStatus {
    let mut status = of_modern(group, group.state(), |it| &it.client_id);
    if group.has_unresolved_regexes() {
        status.members.iter_mut().for_each(|member| member.has_assignment = false);
        return status;
    }
    let topics = topics_where(image, &|name| group.is_subscribed_to(name));
    GroupStatus { unassigned: first_unassigned(group, &topics, image), topics: Some(topics), ..status }
}

fn of_streams(group: &StreamsGroup, image: &MetadataImage) -> GroupStatus {
    let topics = Some(topics_where(image, &|name| group.is_subscribed_to(name)));
    GroupStatus { topics, ..of_modern(group, group.state(), |it| &it.client_id) }
}

fn of_share(group: &ShareGroup, image: &MetadataImage) -> GroupStatus {
    let names = group.members.values().flat_map(|member| &member.metadata.subscribed_topic_names);
    let names = BTreeSet::from_iter(names.map(String::as_str));
    let topics = topics_where(image, &|name| names.contains(name));
    let status = of_modern(group, group.state(), |it| &it.client_id);
    GroupStatus { is_share: true, unassigned: first_unassigned(group, &topics, image), topics: Some(topics), ..status }
}

fn of_modern<K: GroupKind>(
    group: &ModernGroup<K>,
    state: GroupState,
    client_id: fn(&K::MemberMetadata) -> &str,
) -> GroupStatus {
    let members = group.members.values().map(|it| MemberStatus {
        id: it.id.to_string(),
        instance_id: K::instance_id(&it.metadata).map(str::to_owned),
        client_id: client_id(&it.metadata).to_owned(),
        has_assignment: it.current.state == MemberState::Stable && it.current.epoch == group.epoch,
    });
    GroupStatus { state: state.name().to_owned(), members: members.collect(), ..GroupStatus::default() }
}

fn topics_where(image: &MetadataImage, is_wanted: &dyn Fn(&str) -> bool) -> Vec<String> {
    image.topics().filter(|topic| is_wanted(&topic.name)).map(|topic| topic.name.to_string()).collect()
}

fn first_unassigned<K: GroupKind<Assignment = Partitions>>(
    group: &ModernGroup<K>,
    topics: &[String],
    image: &MetadataImage,
) -> Option<(String, i32)> {
    let assigned = group.members.values().flat_map(|member| member.current.assigned.all());
    let assigned = BTreeSet::from_iter(assigned.map(|it| (it.topic_id, it.partition)));
    topics.iter().filter_map(|name| image.topic(name)).find_map(|topic| {
        let index = topic.partitions.keys().find(|index| !assigned.contains(&(topic.id, **index)))?;
        Some((topic.name.to_string(), *index))
    })
}
