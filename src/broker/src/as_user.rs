//! Sends a Kafka request to any broker in the name of a user who has logged in over HTTP.
//!
//! Invariant: the handler that does the work authorizes that user's principal and address, as it does a client's. The
//! node's own permissions decide nothing, except whether another broker trusts it (see [`delegated`]).
//!
//! Deliberately absent: the faults of the test controls, which are meant for the application under test.

use crate::apis;
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Request, StrBytes};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::SecurityProtocol;
use ottla_metadata::requests::undelete::{UndeleteRequest, UndeleteResponse};
use ottla_protocol::api::PEER;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::EnvelopeResponse;
use ottla_server::access::authorization::Caller;
use ottla_server::access::listeners::Guard;
use ottla_server::handlers::{self, delegated};
use ottla_server::limits::connection_limits::Activity;
use ottla_server::node::Node;
use ottla_server::quorum::envelope::{self, Body, Sender};
use ottla_server::request::context::{ConnectionInfo, RequestContext};
use ottla_server::request::reply::{Reply, body_position};
use std::sync::Arc;
use std::time::Duration;

pub(crate) const CLIENT_ID: &str = "ottla-ui";
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Sends `request` to `broker` on behalf of `caller`. Address a controller request to this node, which forwards it.
pub(crate) async fn ask<R: Request>(
    node: &Arc<Node>,
    caller: &Caller,
    broker: i32,
    request: &R,
    version: i16,
) -> Result<R::Response, ApiError> {
    let mut bytes = BytesMut::new();
    request.encode(&mut bytes, version).map_err(|_| ApiError::bare(KafkaError::InvalidRequest))?;
    let body = Body { api_key: R::KEY, version, bytes: bytes.freeze() };
    let mut response = match broker == node.id {
        true => ask_here(node, caller, body).await.ok_or(ApiError::bare(KafkaError::UnknownServerError))?,
        false => Box::pin(ask_there(node, caller, broker, &body)).await?,
    };
    R::Response::decode(&mut response, version).map_err(|_| ApiError::bare(KafkaError::UnknownServerError))
}

/// Serves a request of `ottla undelete` on behalf of `caller`.
pub(crate) async fn undelete(
    node: &Arc<Node>,
    caller: &Caller,
    request: UndeleteRequest,
) -> Result<UndeleteResponse, ApiError> {
    let context = context(node, caller, PEER, 0, 0);
    Box::pin(handlers::undelete::respond(&context, request)).await
}

async fn ask_here(node: &Arc<Node>, caller: &Caller, Body { api_key, version, bytes }: Body) -> Option<Bytes> {
    let context = context(node, caller, api_key, version, bytes.len());
    let Reply::Frame(frame) = apis::by_key(api_key)?.start(context, bytes).await else { return None };
    Some(frame.slice(body_position(api_key, version).min(frame.len())..))
}

/// Returns the context that a request would have on a connection of `caller`.
fn context(node: &Arc<Node>, caller: &Caller, api_key: i16, api_version: i16, bytes: usize) -> RequestContext {
    let guard = Guard { protocol: SecurityProtocol::Plaintext, tls: None, sasl: None, failure_delay: Duration::ZERO };
    let listener = node.config.inter_broker_listener.as_str().into();
    let connection = ConnectionInfo::new(node, listener, (caller.address, 0).into(), Arc::new(guard), Activity::new());
    let connection = Arc::new(ConnectionInfo { apis: apis::APIS, ..connection });
    connection.admit(caller.clone());
    let client_id = Some(StrBytes::from_static_str(CLIENT_ID));
    RequestContext::new(&connection, RequestHeader { api_key, api_version, correlation_id: 0, client_id }, bytes)
}

async fn ask_there(node: &Node, caller: &Caller, broker: i32, body: &Body) -> Result<Bytes, ApiError> {
    let sender = Sender {
        principal: caller.principal.clone(),
        address: caller.address,
        has_delegation_token: caller.has_delegation_token,
        client_id: Some(StrBytes::from_static_str(CLIENT_ID)),
    };
    let malformed = || ApiError::bare(KafkaError::UnknownServerError);
    let call = delegated::encode(&sender, body).ok_or_else(malformed)?;
    let mut reply = node.admin_brokers.call(broker, PEER, &call, RESPONSE_BYTES_MAX).await.map_err(|error| {
        let why = match error {
            KafkaError::BrokerNotAvailable if broker < 0 => "There is no leader now.".to_owned(),
            KafkaError::BrokerNotAvailable => format!("Broker {broker} cannot be reached."),
            _ => format!("Broker {broker} did not respond. It may run a release that does not support --ui-write."),
        };
        ApiError::new(error, why)
    })?;
    let response = EnvelopeResponse::decode(&mut reply, 0).map_err(|_| malformed())?;
    match KafkaError::from_code(response.error_code).ok_or_else(malformed)? {
        KafkaError::None => {
            envelope::unwrap(body, &response.response_data.unwrap_or_default()).map_err(|_| malformed())
        }
        error @ KafkaError::ClusterAuthorizationFailed => {
            let needed = "whose own user needs CLUSTER_ACTION and ALTER on the cluster";
            Err(ApiError::new(
                error,
                format!("Broker {broker} does not accept changes from node {}, {needed}.", node.id),
            ))
        }
        error => Err(ApiError::bare(error)),
    }
}
