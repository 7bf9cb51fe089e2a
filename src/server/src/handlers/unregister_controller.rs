//! UnregisterController (key 94), version 0: a controller that will not come back leaves the metadata (KIP-1312).
//!
//! Behaviour
//! - A voter stays in the quorum. A controller that is still running registers again.

use super::unregister_broker::TIMEOUT_MS;
use super::{Forwarding, RequestContext, text, typed_api};
use ottla_metadata::requests::Request;
use ottla_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};

typed_api!("UnregisterController", 0..=0, UnregisterControllerRequest, handle, Forwarding::Within(TIMEOUT_MS); Alter Cluster else unregister_controller);

async fn handle(context: RequestContext, request: UnregisterControllerRequest) -> UnregisterControllerResponse {
    let mut response = UnregisterControllerResponse::default();
    let request = Request::UnregisterController { controller_id: request.controller_id };
    if let Err(error) = context.decide(request, TIMEOUT_MS).await {
        response.error_code = error.error.code();
        response.error_message = error.message.map(text);
    }
    response
}
