//! ConsumerGroupDescribe (key 69), versions 0–1.
//!
//! Behaviour
//! - A group with a topic that the caller may not describe is rejected entirely.
//! - The groups that the caller may not describe come first.
//! Versions
//! - 1: which protocol each member speaks.

use super::encoded_list::{EncodedList, Position};
use super::{RequestContext, ResponseBudget, text, topic_name, typed_api};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_coordinator::group::modern::{Described, DescribedMember, NamedPartitions, Undescribed};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use std::sync::atomic::Ordering;

typed_api!(#[frequent] "ConsumerGroupDescribe", 0..=1, ConsumerGroupDescribeRequest, handle; Describe Group, Describe Topic);

async fn handle(context: RequestContext, request: ConsumerGroupDescribeRequest) -> EncodedList {
    context.connection.has_described_group.store(true, Ordering::Relaxed);
    let mut groups = EncodedList::new(&context, &ConsumerGroupDescribeResponse::default());
    let mut budget = ResponseBudget::new(&context);
    for id in &request.group_ids {
        let found = find(&context, id, &mut budget).await;
        let steps = found.as_ref().map_or(0, |found| found.steps);
        let add = || {
            let mut group = DescribedGroup::default().with_group_id(GroupId(text(id.to_string())));
            match found.and_then(|found| describe(&context, found, &mut budget)) {
                Err(ApiError { error, message }) => {
                    group.error_code = error.code();
                    group.error_message = message.map(text);
                }
                Ok(described) => {
                    group.group_state = text(described.state.name());
                    group.group_epoch = described.group_epoch;
                    group.assignment_epoch = described.assignment_epoch;
                    group.assignor_name = text(described.assignor);
                    group.members = described.members.into_iter().map(|it| member(it, context.version())).collect();
                    if request.include_authorized_operations {
                        group.authorized_operations = context.authorized_operations(Resource::Group(id));
                    }
                }
            }
            let is_denied = group.error_code == KafkaError::GroupAuthorizationFailed.code();
            groups.add_at(if is_denied { Position::Early } else { Position::Late }, &group);
        };
        context.node().groups.make_response(steps, add).await;
    }
    groups
}

async fn find(context: &RequestContext, id: &str, budget: &mut ResponseBudget) -> Result<Undescribed, ApiError> {
    let groups = &context.node().groups;
    if !groups.has_consumer_protocol() {
        return Err(ApiError::bare(KafkaError::UnsupportedVersion));
    }
    context.authorize(Operation::Describe, Resource::Group(id)).map_err(ApiError::bare)?;
    budget.admit_group(id).await?;
    groups.describe_consumer_group(id).await
}

/// Describes a group and charges it to `budget`. The caller must be allowed to describe the topics of its members.
pub(super) fn describe(
    context: &RequestContext,
    group: Undescribed,
    budget: &mut ResponseBudget,
) -> Result<Described, ApiError> {
    let described = (group.describe)();
    for member in &described.members {
        let texts = [&member.instance_id, &member.rack_id, &member.topic_regex].into_iter().flatten();
        let texts = texts.chain([&member.member_id, &member.client_id]).chain(&member.topic_names);
        budget.use_up(512 + texts.map(|text| 64 + text.len()).sum::<usize>());
        for topic in member.assignment.iter().chain(&member.target) {
            budget.use_up(128 + topic.name.len() + 8 * topic.partitions.len());
            context.authorize(Operation::Describe, Resource::Topic(&topic.name)).map_err(|error| {
                ApiError::new(error, "The group has described topic(s) that the client is not authorized to describe.")
            })?;
        }
    }
    Ok(described)
}

fn member(described: DescribedMember, version: i16) -> Member {
    let assignment = |topics: Vec<NamedPartitions>| {
        let topic = |NamedPartitions { topic_id, name, partitions }| {
            TopicPartitions::default()
                .with_topic_id(topic_id)
                .with_topic_name(topic_name(name))
                .with_partitions(partitions)
        };
        Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect())
    };
    let mut member = Member::default();
    member.member_id = text(described.member_id);
    member.member_epoch = described.member_epoch;
    member.instance_id = described.instance_id.map(text);
    member.rack_id = described.rack_id.map(text);
    member.client_id = text(described.client_id);
    member.client_host = text(described.client_host);
    member.subscribed_topic_names = described.topic_names.into_iter().map(topic_name).collect();
    member.subscribed_topic_regex = described.topic_regex.map(text);
    member.assignment = assignment(described.assignment);
    member.target_assignment = assignment(described.target);
    if version >= 1 {
        member.member_type = i8::from(!described.is_classic);
    }
    member
}
