//! A broker hands clients' requests for the controller on, in an Envelope, and gives the response back as it is
//! (`ForwardingManager`). The controller then asks for the client's rights, and counts its mutations.
//!
//! Runs in the connection's task. The API's own handler answers instead if the active controller is in this process, or
//! is an Ottla that takes no Envelope of this broker (`controller/errand.rs`).
//!
//! Not here: changes of configurations, which a broker checks first (`handlers/altering_configs.rs`), and
//! ListPartitionReassignments, which it answers from its own metadata.

use super::context::RequestContext;
use super::handlers::{delegation_tokens, refusals};
use super::registry::{self, Api, Reply, Rights};
use super::request_time::throttle_time_in;
use crate::controller::envelope::Body;
use bytes::Bytes;
use kafka_protocol::protocol::Decodable;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_protocol::messages::*;
use std::time::Duration;

/// `ApiKeys.forwardable`.
pub const FORWARDABLE_KEYS: [i16; 22] =
    [19, 20, 30, 31, 33, 37, 38, 39, 40, 43, 44, 45, 46, 49, 51, 55, 57, 64, 67, 80, 81, 94];

/// For how many milliseconds the controller is looked for and awaited. `None` if this broker answers the request itself.
pub fn timeout_ms(context: &RequestContext, api_key: i16, body: &Bytes) -> Option<i32> {
    fn read<R: Decodable>(context: &RequestContext, body: &Bytes) -> Option<R> {
        R::decode(&mut body.clone(), context.version()).ok()
    }
    let is_remote = || !context.connection.is_controller && !context.node().controller.is_own_active();
    if !FORWARDABLE_KEYS.contains(&api_key) || !is_remote() || context.caller().is_none() {
        return None;
    }
    let timeout_ms = match api_key {
        19 => read::<CreateTopicsRequest>(context, body)?.timeout_ms,
        20 => read::<DeleteTopicsRequest>(context, body)?.timeout_ms,
        37 => read::<CreatePartitionsRequest>(context, body)?.timeout_ms,
        43 => read::<ElectLeadersRequest>(context, body)?.timeout_ms,
        45 => read::<AlterPartitionReassignmentsRequest>(context, body)?.timeout_ms,
        38 => delegation_tokens::check_creation(context, &read(context, body)?).ok().map(|()| 60_000)?,
        39 | 40 => delegation_tokens::requester(context).ok().map(|_| 60_000)?,
        30 | 31 | 49 | 51 | 57 => 60_000,
        64 | 94 => 30_000,
        80 | 81 => 15_000,
        55 => 5_000,
        _ => return None,
    };
    // No controller decides a request whose time is over.
    Some(timeout_ms).filter(|ms| *ms > 0)
}

/// The controller's response.
pub async fn forward(api: Api, context: RequestContext, bytes: Bytes, timeout_ms: i32) -> Reply {
    let node = context.node();
    let Some(sender) = context.sender() else { return Reply::Close("it has not logged in") };
    let body = Body { api_key: api.key, version: context.version(), bytes };
    let limit = Duration::from_millis(timeout_ms.unsigned_abs().into());
    // The faults of tests are injected by this node's handlers.
    match node.controller.forward(&sender, &body, node.controls.is_some(), limit).await {
        None => api.start_here(context, body.bytes).await,
        Some(Ok(response)) => {
            context.throttle(throttle_time_in(api.key, body.version, &response));
            context.reply_with(|out, _| {
                out.extend_from_slice(&response);
                Ok(())
            })
        }
        // The client connects again, and learns the versions of the controller that is active now.
        Some(Err(KafkaError::UnsupportedVersion)) => Reply::Close("the controller lacks this version"),
        Some(Err(error)) => refuse(&api, &context, body.bytes, ApiError::bare(error)),
    }
}

/// The response when none comes from a controller.
fn refuse(api: &Api, context: &RequestContext, body: Bytes, error: ApiError) -> Reply {
    let code = error.error.code();
    match (api.key, api.rights) {
        (19, _) => registry::refused(context, body, |request| refusals::create_topics(&request, &error)),
        (20, _) => registry::refused(context, body, |request| refusals::delete_topics(request, code)),
        (37, _) => registry::refused(context, body, |request| refusals::create_partitions(request, code)),
        (38, _) => context.reply(&CreateDelegationTokenResponse::default().with_error_code(code)),
        (39, _) => context.reply(&RenewDelegationTokenResponse::default().with_error_code(code)),
        (40, _) => context.reply(&ExpireDelegationTokenResponse::default().with_error_code(code)),
        (_, Rights::Cluster(_, refuse)) => refuse(context, body, error),
        _ => Reply::Close("no controller answers"),
    }
}
