//! JoinGroup (key 11), versions 0–9.
//!
//! Behaviour
//! - Waits in the coordinator until the join phase completes; see `ottla_coordinator::group`.
//! Versions
//! - 0: no rebalance timeout (the session timeout serves). 4: MEMBER_ID_REQUIRED. 5: static members. 7: protocol type
//!   in the response, whose protocol name may be null. 8: reason. 9: skip_assignment.

use super::{RequestContext, as_member, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{self, GroupRequest, GroupResponse};
use ottla_diagnostics::Cause;
use ottla_protocol::messages::join_group_response::JoinGroupResponseMember;
use ottla_protocol::messages::{JoinGroupRequest, JoinGroupResponse};

typed_api!("JoinGroup", 0..=9, JoinGroupRequest, handle; Read Group);

async fn handle(context: RequestContext, request: JoinGroupRequest) -> JoinGroupResponse {
    let version = context.version();
    let member_id = request.member_id.to_string();
    let group_id = request.group_id.to_string();
    let session_timeout_ms = request.session_timeout_ms;
    // The frame must not be kept while the group assembles.
    let converted = convert(request, version);
    let operation = GroupRequest::JoinGroup(context.group_context(), converted);
    let joined = match as_member(&context, &group_id, operation).await {
        Ok(GroupResponse::JoinGroup(joined)) => joined,
        Ok(_) => api::JoinGroupResponse::error(KafkaError::UnknownServerError, &member_id),
        Err(error @ KafkaError::GroupAuthorizationFailed) => api::JoinGroupResponse::error(error, ""),
        Err(error) => api::JoinGroupResponse::error(error, &member_id),
    };
    if joined.error == KafkaError::InvalidSessionTimeout {
        let groups = &context.node().config.groups;
        context.explain(Cause::SettingOutOfRange {
            setting: "session.timeout.ms",
            value: session_timeout_ms.into(),
            allowed: groups.session_timeout_ms_min.into()..=groups.session_timeout_ms_max.into(),
            limits: "group.min.session.timeout.ms and group.max.session.timeout.ms",
        });
    }
    let mut response = JoinGroupResponse::default();
    response.error_code = joined.error.code();
    response.generation_id = joined.generation_id;
    response.protocol_type = joined.protocol_type.filter(|_| version >= 7).map(text);
    response.protocol_name = match joined.protocol_name {
        Some(name) => Some(text(name)),
        None if version < 7 => Some(text("")),
        None => None,
    };
    response.leader = text(joined.leader);
    response.skip_assignment = version >= 9 && joined.skip_assignment;
    response.member_id = text(joined.member_id);
    let members = joined.members.into_iter().map(|m| {
        JoinGroupResponseMember::default()
            .with_member_id(text(m.member_id))
            .with_group_instance_id(m.group_instance_id.filter(|_| version >= 5).map(text))
            .with_metadata(m.metadata)
    });
    response.with_members(members.collect())
}

/// Consumes the request: what a group keeps is copied out of the frame.
fn convert(request: JoinGroupRequest, version: i16) -> api::JoinGroupRequest {
    api::JoinGroupRequest {
        group_id: request.group_id.to_string(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: if version >= 1 { request.rebalance_timeout_ms } else { request.session_timeout_ms },
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        protocol_type: request.protocol_type.to_string(),
        protocols: request
            .protocols
            .iter()
            .map(|p| api::JoinGroupProtocol {
                name: p.name.to_string(),
                // Copied: what a group keeps must not pin the frame.
                metadata: bytes::Bytes::copy_from_slice(&p.metadata),
            })
            .collect(),
        reason: request.reason.map(|r| r.to_string()),
    }
}
