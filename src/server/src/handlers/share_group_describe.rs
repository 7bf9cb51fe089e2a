//! ShareGroupDescribe (key 77), version 1.
//!
//! Behaviour
//! - A group with an assigned topic that the caller may not describe is rejected entirely.
//! - The groups that the caller may not describe come first.

use super::consumer_group_describe::describe;
use super::encoded_list::{EncodedList, Position};
use super::{RequestContext, ResponseBudget, share_groups, text, topic_name, typed_api, with_default_message};
use ottla_base::errors::ApiError;
use ottla_coordinator::group::modern::{Described, DescribedMember, Undescribed};
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::share_group_describe_response::{DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};

typed_api!(#[frequent] "ShareGroupDescribe", 1..=1, ShareGroupDescribeRequest, handle; Describe Group, Describe Topic);

async fn handle(context: RequestContext, request: ShareGroupDescribeRequest) -> EncodedList {
    let mut groups = EncodedList::new(&context, &ShareGroupDescribeResponse::default());
    let mut budget = ResponseBudget::new(&context);
    for id in &request.group_ids {
        let mut group = DescribedGroup::default().with_group_id(GroupId(text(id.to_string())));
        if let Err(error) = share_groups::admit(&context, Operation::Describe, id) {
            group.error_code = error.code();
            groups.add_at(Position::Early, &group);
            continue;
        }
        let found = find(&context, id, &mut budget).await;
        let steps = found.as_ref().map_or(0, |found| found.steps);
        let add = || {
            match found.and_then(|found| describe(&context, found, &mut budget)) {
                Err(failure) => {
                    group.error_code = failure.error.code();
                    group.error_message = failure.message.map(text);
                }
                Ok(Described { state, group_epoch, assignment_epoch, assignor, members }) => {
                    group.group_state = text(state.name());
                    group.assignor_name = text(assignor);
                    group.group_epoch = group_epoch;
                    group.assignment_epoch = assignment_epoch;
                    group.members = members.into_iter().map(member).collect();
                    if request.include_authorized_operations {
                        group.authorized_operations = context.authorized_operations(Resource::Group(id));
                    }
                }
            }
            groups.add(&group);
        };
        context.node().groups.make_response(steps, add).await;
    }
    groups
}

async fn find(context: &RequestContext, id: &str, budget: &mut ResponseBudget) -> Result<Undescribed, ApiError> {
    budget.admit_group(id).await?;
    context.node().groups.describe_share_group(id).await.map_err(with_default_message)?
}

fn member(described: DescribedMember) -> Member {
    let mut member =
        Member::default().with_member_id(text(described.member_id)).with_member_epoch(described.member_epoch);
    member.rack_id = described.rack_id.map(text);
    member.client_id = text(described.client_id);
    member.client_host = text(described.client_host);
    member.subscribed_topic_names = described.topic_names.into_iter().map(topic_name).collect();
    for topic in described.assignment {
        let named = TopicPartitions::default().with_topic_id(topic.topic_id).with_topic_name(topic_name(topic.name));
        member.assignment.topic_partitions.push(named.with_partitions(topic.partitions));
    }
    member
}
