//! DescribeGroups (key 15), versions 0–6.
//!
//! Versions
//! - 3: authorized operations. 4: static members. 6: GROUP_ID_NOT_FOUND with a text for a missing group, which older
//!   versions show as state Dead.

use super::encoded_list::EncodedList;
use super::{OPERATIONS_NOT_ASKED, RESPONSE_TOO_LARGE, RequestContext, ResponseBudget, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use ottla_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse};
use std::sync::atomic::Ordering;

typed_api!(#[frequent] "DescribeGroups", 0..=6, DescribeGroupsRequest, handle; Describe Group);

async fn handle(context: RequestContext, request: DescribeGroupsRequest) -> EncodedList {
    context.connection.has_described_group.store(true, Ordering::Relaxed);
    let version = context.version();
    let mut response = EncodedList::new(&context, &DescribeGroupsResponse::default());
    let mut budget = ResponseBudget::new(&context);
    let mut reader = context.node().groups.reader();
    for id in request.groups {
        let mut group = DescribedGroup::default();
        group.group_id = id;
        let id = group.group_id.as_str();
        group.authorized_operations = OPERATIONS_NOT_ASKED;
        if !budget.is_left().await {
            group.error_code = KafkaError::InvalidRequest.code();
            group.error_message = (version >= 6).then(|| text(RESPONSE_TOO_LARGE));
            response.add(&group);
            continue;
        }
        let described = async {
            context.authorize(Operation::Describe, Resource::Group(id))?;
            reader.describe(id, version).await
        };
        match described.await {
            Err(error) => group.error_code = error.code(),
            Ok(described) => {
                group.error_code = described.error.code();
                group.error_message = described.error_message.filter(|_| version >= 6).map(text);
                group.group_state = described.group_state.into();
                group.protocol_type = text(described.protocol_type);
                group.protocol_data = text(described.protocol_data);
                group.members = described
                    .members
                    .into_iter()
                    .inspect(|m| budget.use_up(512 + m.metadata.len() + m.assignment.len()))
                    .map(|m| {
                        DescribedGroupMember::default()
                            .with_member_id(text(m.member_id))
                            .with_group_instance_id(m.group_instance_id.filter(|_| version >= 4).map(text))
                            .with_client_id(text(m.client_id))
                            .with_client_host(text(m.client_host))
                            .with_member_metadata(m.metadata)
                            .with_member_assignment(m.assignment)
                    })
                    .collect();
                if version >= 3 && request.include_authorized_operations && group.error_code == 0 {
                    group.authorized_operations = context.authorized_operations(Resource::Group(id));
                }
            }
        }
        response.add(&group);
    }
    response
}
