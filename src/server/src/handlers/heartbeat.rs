//! Heartbeat (key 12), versions 0–4.
//!
//! Behaviour
//! - While the coordinator loads it returns no error, as in Kafka, so that members do not rejoin for nothing.
//! Versions
//! - 3: static members.

use super::{RequestContext, as_member, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::group::api::{self, GroupRequest, GroupResponse};
use ottla_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

typed_api!(#[frequent] "Heartbeat", 0..=4, HeartbeatRequest, handle; Read Group);

async fn handle(context: RequestContext, request: HeartbeatRequest) -> HeartbeatResponse {
    let group_id = request.group_id.to_string();
    let converted = api::HeartbeatRequest {
        group_id: group_id.clone(),
        generation_id: request.generation_id,
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
    };
    let error = match as_member(&context, &group_id, GroupRequest::Heartbeat(converted)).await {
        Ok(GroupResponse::Heartbeat(error)) => error,
        Ok(_) => KafkaError::UnknownServerError,
        Err(KafkaError::CoordinatorLoadInProgress) => KafkaError::None,
        Err(error) => error,
    };
    HeartbeatResponse::default().with_error_code(error.code())
}
