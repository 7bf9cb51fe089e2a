//! Several handlers' queries to the other brokers, the controller and the metadata.

use crate::request::context::RequestContext;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::wire::{ControllerResponse, Question, VoterRequest};
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::{Request, Response};
use ottla_protocol::messages::BrokerId;
use std::time::Duration;

/// `retry.backoff.ms` of Kafka's clients, by default.
const RETRY_BACKOFF_MS: u64 = 100;

/// Returns the broker that a response names as the controller, or -1 (`KRaftMetadataCache.getRandomAliveBrokerId`).
/// Every broker forwards to the controller, so any live one on the client's listener will do. It is chosen at random,
/// so that clients get past one that hangs.
pub(crate) fn any_controller(context: &RequestContext, image: &MetadataImage) -> BrokerId {
    let reachable = || image.alive_brokers().filter(|b| b.listeners.contains_key(&*context.connection.listener));
    let chosen = context.node().rng.lock().below(reachable().count() as u64);
    BrokerId(reachable().nth(chosen as usize).map_or(-1, |broker| broker.id))
}

/// Handles a controller request from a broker in another process. A Kafka broker's request is forwarded to the active
/// controller. An Ottla broker finds that controller itself, so that no request arrives after the broker has abandoned
/// it. It also gets the offset of the decision.
pub(crate) async fn decide_for_broker(
    context: &RequestContext,
    request: Request,
    timeout_ms: i32,
) -> Result<Response, ApiError> {
    let controller = &context.node().controller;
    let Some((exchange, own)) = context.own.as_ref().zip(controller.own()) else {
        return controller.request(request, timeout_ms).await;
    };
    let Some(ControllerResponse::Decided((result, offset))) = own.inbox.respond(Question::Decide(request), None).await
    else {
        return Err(ApiError::bare(KafkaError::NotController));
    };
    let mut returned = exchange.returned.lock();
    returned.offset = Some(offset);
    returned.message = result.as_ref().err().and_then(|error| error.message.clone());
    result
}

/// The error for a result of the controller that is not the expected response.
pub(crate) fn failure_of(result: Result<Response, ApiError>) -> ApiError {
    result.err().unwrap_or(ApiError::bare(KafkaError::UnknownServerError))
}

/// Changes the voters. A broker asks the active controller; a controller answers by itself.
pub(crate) async fn change_voters(context: &RequestContext, request: VoterRequest) -> ApiError {
    let node = context.node();
    let result = match node.controller.own() {
        Some(own) if node.config.is_controller_listener(&context.connection.listener) => own
            .inbox
            .change_voters(request, context.requester())
            .await
            .unwrap_or(Err(ApiError::new(KafkaError::NotLeaderOrFollower, ""))),
        _ => node.controller.change_voters(context.sender().as_ref(), request).await,
    };
    // `Errors.NONE.message()`
    result.err().unwrap_or_else(|| ApiError::new(KafkaError::None, "NONE"))
}

/// Waits for metadata that this node is just applying. All such waits of a request together take no longer than a
/// client would wait before it tries again (`retry.backoff.ms`).
pub(crate) async fn wait_for_latest_metadata(context: &RequestContext) {
    let until_ms = context.received.mono_ms.saturating_add(RETRY_BACKOFF_MS);
    let node = context.node();
    let wait = Duration::from_millis(until_ms.saturating_sub(node.clock.now().mono_ms));
    node.metadata.wait_for_latest(wait).await;
}
