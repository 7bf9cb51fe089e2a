//! Share groups (KIP-932): describe, and list, alter and delete their offsets.

use super::groups::GroupDescription;
use super::member_description::MemberDescription;
use super::missing_result;
use crate::{Client, Error, Result, To, TopicPartition, by_topic, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use ottla_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
};
use std::collections::BTreeMap;

/// A share group's position in a partition. All fields are `None` until the group fetches or its offset is set.
#[derive(Clone, Copy, Debug, Default)]
pub struct ShareOffset {
    pub start_offset: Option<i64>,
    pub leader_epoch: Option<i32>,
    pub lag: Option<i64>,
}

impl Client {
    pub async fn describe_share_group(&self, group: &str) -> Result<GroupDescription> {
        let request = |_| ShareGroupDescribeRequest::default().with_group_ids(vec![text(group).into()]);
        let code =
            |response: &ShareGroupDescribeResponse| response.groups.first().map_or(codes::NONE, |it| it.error_code);
        let response =
            self.broker_call("describeShareGroups", To::Coordinator(group))?.send_with(&request, &code).await?;
        let described = response.groups.first().ok_or_else(missing_result)?;
        Error::check(described.error_code, described.error_message.as_deref())?;
        Ok(GroupDescription {
            id: group.to_owned(),
            state: described.group_state.to_string(),
            assignor: described.assignor_name.to_string(),
            members: described.members.iter().map(MemberDescription::of_share).collect(),
            epoch: Some(described.group_epoch),
            target_epoch: Some(described.assignment_epoch),
            coordinator: self.coordinator(group).await?,
        })
    }

    /// Returns the group's offsets. As in Java, a partition that has an error is omitted, with a warning.
    pub async fn share_offsets(&self, group: &str) -> Result<BTreeMap<TopicPartition, ShareOffset>> {
        let mut offsets = BTreeMap::new();
        for (partition, result) in self.share_offset_results(group).await? {
            match result {
                Ok(offset) => offsets.extend([(partition, offset)]),
                Err(Error { code, message, .. }) => {
                    let warning = format!("Skipping return offset for {partition} due to error {code}: {message}.");
                    self.config().warning("admin.internals.ListShareGroupOffsetsHandler", &warning);
                }
            }
        }
        Ok(offsets)
    }

    /// Returns the offset or the error of each of the group's partitions.
    pub async fn share_offset_results(&self, group: &str) -> Result<BTreeMap<TopicPartition, Result<ShareOffset>>> {
        let request = |_| {
            DescribeShareGroupOffsetsRequest::default().with_groups(vec![
                DescribeShareGroupOffsetsRequestGroup::default().with_group_id(text(group).into()).with_topics(None),
            ])
        };
        let code = |response: &DescribeShareGroupOffsetsResponse| {
            response.groups.first().map_or(codes::NONE, |it| it.error_code)
        };
        let call = self.broker_call("describeShareGroupOffsets", To::Coordinator(group))?;
        let response = call.send_with(&request, &code).await?;
        let described = response.groups.first().ok_or_else(missing_result)?;
        Error::check(described.error_code, described.error_message.as_deref())?;
        let mut offsets = BTreeMap::new();
        for topic in &described.topics {
            for it in &topic.partitions {
                let partition = TopicPartition::new(&topic.topic_name, it.partition_index);
                if it.error_code != codes::NONE {
                    let why = it.error_message.as_deref().unwrap_or("null");
                    offsets.insert(partition, Err(Error::with(it.error_code, why.to_owned())));
                    continue;
                }
                let offset = (it.start_offset >= 0).then(|| ShareOffset {
                    start_offset: Some(it.start_offset),
                    leader_epoch: (it.leader_epoch >= 0).then_some(it.leader_epoch),
                    lag: (it.lag >= 0).then_some(it.lag),
                });
                offsets.insert(partition, Ok(offset.unwrap_or_default()));
            }
        }
        Ok(offsets)
    }

    /// Sets the start offsets and returns the per-partition errors.
    pub async fn alter_share_offsets(
        &self,
        group: &str,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<BTreeMap<TopicPartition, Error>> {
        let entries = offsets.iter().map(|(it, offset)| {
            let entry = AlterShareGroupOffsetsRequestPartition::default().with_partition_index(it.partition);
            (it, entry.with_start_offset(*offset))
        });
        let topics = by_topic(entries).map(|(name, partitions)| {
            AlterShareGroupOffsetsRequestTopic::default().with_topic_name(name.into()).with_partitions(partitions)
        });
        let request =
            AlterShareGroupOffsetsRequest::default().with_group_id(text(group).into()).with_topics(topics.collect());
        let call = self.broker_call("alterShareGroupOffsets", To::Coordinator(group))?;
        let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
        let group_error = Error::check(response.error_code, response.error_message.as_deref()).err();
        let otherwise = group_error.clone().unwrap_or_else(missing_result);
        let mut failures = BTreeMap::from_iter(offsets.keys().map(|it| (it.clone(), otherwise.clone())));
        for topic in response.responses.iter().filter(|_| group_error.is_none()) {
            for it in &topic.partitions {
                let partition = TopicPartition::new(&topic.topic_name, it.partition_index);
                match Error::check(it.error_code, it.error_message.as_deref()) {
                    Ok(()) => failures.remove(&partition),
                    Err(error) => failures.insert(partition, error),
                };
            }
        }
        Ok(failures)
    }

    /// Deletes the group's offsets for `topics` and returns the per-topic errors.
    pub async fn delete_share_offsets(&self, group: &str, topics: &[String]) -> Result<BTreeMap<String, Error>> {
        let entry = |name: &String| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(text(name).into());
        let request = DeleteShareGroupOffsetsRequest::default()
            .with_group_id(text(group).into())
            .with_topics(topics.iter().map(entry).collect());
        let call = self.broker_call("deleteShareGroupOffsets", To::Coordinator(group))?;
        let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let mut failures = BTreeMap::from_iter(topics.iter().map(|name| (name.clone(), missing_result())));
        for it in &response.responses {
            match Error::check(it.error_code, it.error_message.as_deref()) {
                Ok(()) => failures.remove(it.topic_name.as_str()),
                Err(error) => failures.insert(it.topic_name.to_string(), error),
            };
        }
        Ok(failures)
    }
}
