//! Lists, describes and deletes groups (classic and KIP-848), and deletes their offsets.

use super::member_description::{Assignment, MemberDescription};
use super::{check_all, missing_result};
use crate::call::MissingTopics;
use crate::{Client, Error, Node, Result, To, TopicPartition, by_topic, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::describe_groups_response::DescribedGroupMember;
use ottla_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DescribeGroupsRequest, DescribeGroupsResponse, ListGroupsRequest, OffsetDeleteRequest,
};
use std::collections::BTreeMap;

/// A group in a ListGroups response. The type and state are empty if the broker is too old to report them.
#[derive(Clone, Debug)]
pub struct GroupListing {
    pub id: String,
    pub group_type: String,
    pub state: String,
    pub protocol: String,
}

impl GroupListing {
    /// Whether this is a consumer group, including one that only stores offsets.
    pub fn consumes(&self) -> bool {
        consumes(&self.protocol)
    }

    pub fn is_share_group(&self) -> bool {
        self.group_type.eq_ignore_ascii_case("share")
    }
}

/// Describes a consumer group or a share group. Classic groups have no epochs and no target assignments.
#[derive(Clone, Debug)]
pub struct GroupDescription {
    pub id: String,
    pub coordinator: Node,
    pub state: String,
    pub assignor: String,
    pub members: Vec<MemberDescription>,
    pub epoch: Option<i32>,
    pub target_epoch: Option<i32>,
}

impl Client {
    /// Lists the groups of all brokers. An empty filter matches every group.
    pub async fn list_groups(&self, types: &[&str], states: &[&str]) -> Result<Vec<GroupListing>> {
        let metadata =
            async { self.broker_call("findAllBrokers", To::Any)?.metadata(Some(&[]), MissingTopics::Leave).await };
        let metadata =
            metadata.await.map_err(|it| Error::kafka("Failed to find brokers to send ListGroups").caused_by(it))?;
        // A broker that does not support the type filter has only classic groups.
        let needs_types = !types.is_empty() && !types.contains(&"Classic");
        let version_min = if needs_types {
            5
        } else if states.is_empty() {
            0
        } else {
            4
        };
        let request = |version| {
            ListGroupsRequest::default()
                .with_states_filter(states.iter().copied().map(text).collect())
                .with_types_filter(types.iter().copied().filter(|_| version >= 5).map(text).collect())
        };
        let (mut groups, mut seen) = (Vec::new(), std::collections::BTreeSet::new());
        for broker in &metadata.brokers {
            let call = self.call("listGroups", To::Node(broker.node_id.0)).versions(version_min..=i16::MAX);
            let response = call.send_with(&request, &|response| response.error_code).await?;
            Error::check(response.error_code, None)?;
            // Two brokers may list the same group while its coordinator moves.
            groups.extend(response.groups.iter().filter(|it| seen.insert(it.group_id.to_string())).map(|it| {
                GroupListing {
                    id: it.group_id.to_string(),
                    group_type: it.group_type.to_string(),
                    state: it.group_state.to_string(),
                    protocol: it.protocol_type.to_string(),
                }
            }));
        }
        Ok(groups)
    }

    pub async fn describe_consumer_group(&self, group: &str) -> Result<GroupDescription> {
        let first = match self.describe_consumer_protocol_group(group).await {
            Err(error) if matches!(error.code, codes::UNSUPPORTED_VERSION | codes::GROUP_ID_NOT_FOUND) => error,
            described => return described,
        };
        // Prefer the first error: for a share group, it explains that the group is not a consumer group.
        self.describe_classic_group(group)
            .await
            .map_err(|second| if second.code == first.code { first } else { second })
    }

    async fn describe_consumer_protocol_group(&self, group: &str) -> Result<GroupDescription> {
        let request = |_| ConsumerGroupDescribeRequest::default().with_group_ids(vec![text(group).into()]);
        let code =
            |response: &ConsumerGroupDescribeResponse| response.groups.first().map_or(codes::NONE, |it| it.error_code);
        let response =
            self.broker_call("describeConsumerGroups", To::Coordinator(group))?.send_with(&request, &code).await?;
        let described = response.groups.first().ok_or_else(missing_result)?;
        Error::check(described.error_code, described.error_message.as_deref())?;
        Ok(GroupDescription {
            id: group.to_owned(),
            state: described.group_state.to_string(),
            assignor: described.assignor_name.to_string(),
            members: described.members.iter().map(MemberDescription::of_consumer).collect(),
            epoch: Some(described.group_epoch),
            target_epoch: Some(described.assignment_epoch),
            coordinator: self.coordinator(group).await?,
        })
    }

    async fn describe_classic_group(&self, group: &str) -> Result<GroupDescription> {
        let request = |_| DescribeGroupsRequest::default().with_groups(vec![text(group).into()]);
        let code = |response: &DescribeGroupsResponse| response.groups.first().map_or(codes::NONE, |it| it.error_code);
        let response = self.call("describeConsumerGroups", To::Coordinator(group)).send_with(&request, &code).await?;
        let described = response.groups.first().ok_or_else(missing_result)?;
        Error::check(described.error_code, described.error_message.as_deref())?;
        if !consumes(&described.protocol_type) {
            let message = format!("GroupId {group} is not a consumer group ({}).", described.protocol_type);
            return Err(Error::new("java.lang.IllegalArgumentException", message));
        }
        Ok(GroupDescription {
            id: group.to_owned(),
            coordinator: self.coordinator(group).await?,
            state: described.group_state.to_string(),
            assignor: described.protocol_data.to_string(),
            members: described.members.iter().map(classic_member).collect::<Result<_>>()?,
            epoch: None,
            target_epoch: None,
        })
    }

    pub async fn delete_group(&self, group: &str) -> Result<()> {
        let request = |_| DeleteGroupsRequest::default().with_groups_names(vec![text(group).into()]);
        let code = |response: &DeleteGroupsResponse| response.results.first().map_or(codes::NONE, |it| it.error_code);
        let response =
            self.broker_call("deleteConsumerGroups", To::Coordinator(group))?.send_with(&request, &code).await?;
        check_all(1, response.results.iter().map(|it| (it.error_code, &it.error_message)))
    }

    /// Deletes committed offsets and returns the per-partition errors. `partitions` must be sorted.
    pub async fn delete_offsets(
        &self,
        group: &str,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Error>> {
        let entries = partitions
            .iter()
            .map(|it| (it, OffsetDeleteRequestPartition::default().with_partition_index(it.partition)));
        let topics = by_topic(entries).map(|(name, partitions)| {
            OffsetDeleteRequestTopic::default().with_name(name.into()).with_partitions(partitions)
        });
        let request = OffsetDeleteRequest::default().with_group_id(text(group).into()).with_topics(topics.collect());
        let call = self.broker_call("offsetDelete", To::Coordinator(group))?;
        let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
        Error::check(response.error_code, None)?;
        let mut failures = BTreeMap::new();
        failures.extend(partitions.iter().map(|it| (it.clone(), missing_result())));
        for topic in &response.topics {
            for it in &topic.partitions {
                let partition = TopicPartition::new(&topic.name, it.partition_index);
                match it.error_code {
                    codes::NONE => failures.remove(&partition),
                    code => failures.insert(partition, Error::of(code)),
                };
            }
        }
        Ok(failures)
    }
}

fn consumes(protocol_type: &str) -> bool {
    matches!(protocol_type, "" | "consumer")
}

fn classic_member(member: &DescribedGroupMember) -> Result<MemberDescription> {
    Ok(MemberDescription::of_classic(member, Assignment::decode(&member.member_assignment)?))
}
