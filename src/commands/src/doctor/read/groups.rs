//! Reads the groups that one broker coordinates: their members and their committed offsets.

use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{GroupView, Member};
use ottla_base::errors::codes;
use ottla_client::admin::member_description::{Assignment, MemberDescription};
use ottla_client::{StrBytes, TopicPartition};
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ListGroupsRequest, OffsetFetchRequest,
};
use std::collections::{BTreeMap, BTreeSet};

const GROUPS_PER_REQUEST: usize = 100;
const PERMISSION: Permission = Permission::DescribeGroup;

#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub id: StrBytes,
    protocol: Protocol,
    /// Whether the group has no members. It is false if the broker is too old to report the group's state.
    pub is_empty: bool,
    /// Whether no member has ever joined the group.
    pub is_simple: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protocol {
    Classic,
    Consumer,
    /// A streams group has committed offsets, but its members are assigned tasks instead of partitions.
    Streams,
    /// Share groups, and whatever a later Kafka adds.
    Other,
}

/// The group id, error code and value of each group in a response.
type Results<T> = Vec<(String, i16, T)>;
type Committed = BTreeMap<TopicPartition, i64>;

pub(super) async fn list(link: &mut Link, broker: i32, gaps: &Gaps) -> Vec<Listed> {
    let response = link.send(&ListGroupsRequest::default(), ANY_VERSION).await;
    let groups = response.and_then(|it| Cause::check(it.error_code, Permission::DescribeCluster).map(|()| it.groups));
    let mut listed = Vec::new();
    for group in gaps.note("groups", format_args!("broker {broker}"), groups).unwrap_or_default() {
        let protocol = match group.group_type.to_lowercase().as_str() {
            "" | "classic" => Protocol::Classic,
            "consumer" => Protocol::Consumer,
            "streams" => Protocol::Streams,
            _ => Protocol::Other,
        };
        let (id, is_empty) = (group.group_id.0, matches!(group.group_state.as_str(), "Empty" | "Dead"));
        if !is_empty && matches!(protocol, Protocol::Streams | Protocol::Other) {
            let cause = Cause::NotExamined("share groups and streams groups are not examined");
            gaps.add("members and progress", cause, format!("group {id}"));
        }
        listed.push(Listed { id, protocol, is_empty, is_simple: group.protocol_type.is_empty() });
    }
    listed
}

/// Describes those of a broker's `groups` that are `wanted`.
pub(super) async fn describe(
    link: &mut Link,
    groups: &[Listed],
    wanted: &BTreeSet<String>,
    gaps: &Gaps,
) -> Vec<(String, GroupView)> {
    let ids = |protocol| {
        let found = groups.iter().filter(|it| it.protocol == protocol && wanted.contains(it.id.as_str()));
        Vec::from_iter(found.map(|it| it.id.clone()))
    };
    let mut views = Vec::new();
    for chunk in ids(Protocol::Classic).chunks(GROUPS_PER_REQUEST) {
        views.extend(successful("members", chunk, describe_classic(link, chunk).await, gaps));
    }
    for chunk in ids(Protocol::Consumer).chunks(GROUPS_PER_REQUEST) {
        views.extend(successful("members", chunk, describe_consumer(link, chunk).await, gaps));
    }
    views
}

async fn describe_classic(link: &mut Link, ids: &[StrBytes]) -> Result<Results<GroupView>, Cause> {
    let request = DescribeGroupsRequest::default().with_groups(ids.iter().cloned().map(Into::into).collect());
    let groups = link.send(&request, ANY_VERSION).await?.groups.into_iter().map(|group| {
        let members = group.members.iter().map(|member| {
            let assignment = Assignment::of_classic(&group, member).as_ref().map(Assignment::partitions);
            Member { assignment, ..member_of(MemberDescription::of_classic(member, Assignment::default())) }
        });
        let (state, assignor) = (group.group_state.to_string(), group.protocol_data.to_string());
        (
            group.group_id.to_string(),
            group.error_code,
            GroupView { state, epoch: None, assignor, members: members.collect() },
        )
    });
    Ok(groups.collect())
}

async fn describe_consumer(link: &mut Link, ids: &[StrBytes]) -> Result<Results<GroupView>, Cause> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(ids.iter().cloned().map(Into::into).collect());
    let groups = link.send(&request, ANY_VERSION).await?.groups.into_iter().map(|group| {
        let members = group.members.iter().map(MemberDescription::of_consumer).map(member_of);
        let (state, assignor) = (group.group_state.to_string(), group.assignor_name.to_string());
        let view = GroupView { state, epoch: Some(group.group_epoch), assignor, members: members.collect() };
        (group.group_id.to_string(), group.error_code, view)
    });
    Ok(groups.collect())
}

fn member_of(MemberDescription { id, client_id, host, assignment, .. }: MemberDescription) -> Member {
    Member { id, client_id, host, assignment: Some(assignment.partitions()) }
}

/// Fetches committed offsets. Empty groups are included, because a consumer with a manual assignment commits offsets
/// without being a member.
pub(crate) async fn committed(link: &mut Link, groups: &[Listed], gaps: &Gaps) -> Vec<(String, Committed)> {
    let ids = Vec::from_iter(groups.iter().filter(|it| it.protocol != Protocol::Other).map(|it| it.id.clone()));
    // Use version 8 or 9 if possible. Earlier ones (before Kafka 3.0) take only one group per request, and version 10
    // returns topic ids instead of names.
    let is_batched = link.version::<OffsetFetchRequest>(8..=9).is_ok();
    let mut found = Vec::new();
    for chunk in ids.chunks(if is_batched { GROUPS_PER_REQUEST } else { 1 }) {
        let results = if is_batched { fetch_many(link, chunk).await } else { fetch_one(link, &chunk[0]).await };
        found.extend(successful("committed offsets", chunk, results, gaps));
    }
    found
}

async fn fetch_many(link: &mut Link, ids: &[StrBytes]) -> Result<Results<Committed>, Cause> {
    let groups =
        ids.iter().map(|id| OffsetFetchRequestGroup::default().with_group_id(id.clone().into()).with_topics(None));
    let request = OffsetFetchRequest::default().with_groups(groups.collect());
    let groups = link.send(&request, 8..=9).await?.groups.into_iter().map(|group| {
        let all = group.topics.iter().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|it| (TopicPartition::new(&topic.name, it.partition_index), it.committed_offset))
        });
        (group.group_id.to_string(), group.error_code, all.filter(|(_, offset)| *offset >= 0).collect())
    });
    Ok(groups.collect())
}

async fn fetch_one(link: &mut Link, id: &StrBytes) -> Result<Results<Committed>, Cause> {
    let request = OffsetFetchRequest::default().with_group_id(id.clone().into()).with_topics(None);
    let response = link.send(&request, 2..=7).await?;
    let all = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|it| (TopicPartition::new(&topic.name, it.partition_index), it.committed_offset))
    });
    Ok(vec![(id.to_string(), response.error_code, all.filter(|(_, offset)| *offset >= 0).collect())])
}

/// Returns the successful results, and records the others as gaps. Groups deleted since the listing are ignored.
fn successful<T>(
    check: &'static str,
    asked: &[StrBytes],
    results: Result<Results<T>, Cause>,
    gaps: &Gaps,
) -> Vec<(String, T)> {
    let results = results.unwrap_or_else(|cause| {
        asked.iter().for_each(|id| gaps.add(check, cause.clone(), format!("group {id}")));
        Vec::new()
    });
    let existing = results.into_iter().filter(|(_, code, _)| *code != codes::GROUP_ID_NOT_FOUND);
    let checked = existing.filter_map(|(id, code, value)| {
        gaps.note(check, format_args!("group {id}"), Cause::check(code, PERMISSION))?;
        Some((id, value))
    });
    checked.collect()
}
