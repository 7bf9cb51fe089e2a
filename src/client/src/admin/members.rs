//! Removes members from a consumer group without waiting for their sessions to time out (KIP-571).

use super::member_description::MemberDescription;
use crate::{Client, Error, Result, To, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::LeaveGroupRequest;
use ottla_protocol::messages::leave_group_request::MemberIdentity;

impl Client {
    /// Removes the members. It is not an error if one has already left.
    pub async fn remove_members(&self, group: &str, members: &[MemberDescription]) -> Result<()> {
        let identity = |member: &MemberDescription| match member.instance_id.as_str() {
            "" => MemberIdentity::default().with_member_id(text(&member.id)),
            instance_id => MemberIdentity::default().with_group_instance_id(Some(text(instance_id))),
        };
        let request = LeaveGroupRequest::default()
            .with_group_id(text(group).into())
            .with_members(members.iter().map(identity).collect());
        let call = self.broker_call("leaveGroup", To::Coordinator(group))?.versions(3..=i16::MAX);
        let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
        Error::check(response.error_code, None)?;
        let results = response.members.iter().map(|member| member.error_code);
        results.filter(|code| *code != codes::UNKNOWN_MEMBER_ID).try_for_each(|code| Error::check(code, None))
    }
}
