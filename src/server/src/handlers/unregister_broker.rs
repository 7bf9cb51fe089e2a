//! UnregisterBroker (key 64), version 0: a broker that will not come back leaves the metadata.

use super::{Forwarding, RequestContext, text, typed_api};
use ottla_metadata::requests::Request;
use ottla_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

typed_api!("UnregisterBroker", 0..=0, UnregisterBrokerRequest, handle, Forwarding::Within(TIMEOUT_MS); Alter Cluster else unregister_broker);

/// The request has no timeout of its own, so the broker uses a generous one.
pub(super) const TIMEOUT_MS: i32 = 30_000;

async fn handle(context: RequestContext, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    let asked = Request::UnregisterBroker { broker_id: request.broker_id.0 };
    let mut response = UnregisterBrokerResponse::default().with_error_message(None);
    if let Err(error) = context.decide(asked, TIMEOUT_MS).await {
        response.error_code = error.error.code();
        response.error_message = error.message.map(text);
    }
    response
}
