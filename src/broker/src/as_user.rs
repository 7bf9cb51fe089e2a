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
use ottla_protocol::api::PEER;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::EnvelopeResponse;
use ottla_server::access::authorization::Caller;
use ottla_server::access::listeners::Guard;
use ottla_server::handlers::delegated;
use ottla_server::limits::connection_limits::Activity;
use ottla_server::node::Node;
use ottla_server::quorum::envelope::{self, Body, Sender};
use ottla_server::request::context::{ConnectionInfo, RequestContext};
use ottla_server::request::reply::{Reply, body_position};
use std::sync::Arc;
use std::time::Duration;

const CLIENT_ID: &str = "ottla-ui";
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
    let sender = Sender {
        principal: caller.principal.clone(),
        address: caller.address,
        has_delegation_token: caller.has_delegation_token,
        client_id: Some(StrBytes::from_static_str(CLIENT_ID)),
    };
    let mut response = match broker == node.id {
        true => ask_here(node, sender, body).await.ok_or(ApiError::bare(KafkaError::UnknownServerError))?,
        false => Box::pin(ask_there(node, broker, &sender, &body)).await?,
    };
    R::Response::decode(&mut response, version).map_err(|_| ApiError::bare(KafkaError::UnknownServerError))
}

async fn ask_here(node: &Arc<Node>, sender: Sender, Body { api_key, version, bytes }: Body) -> Option<Bytes> {
    let Sender { principal, address, has_delegation_token, client_id } = sender;
    let guard = Guard { protocol: SecurityProtocol::Plaintext, tls: None, sasl: None, failure_delay: Duration::ZERO };
    let listener = node.config.inter_broker_listener.as_str().into();
    let connection = ConnectionInfo::new(node, listener, (address, 0).into(), Arc::new(guard), Activity::new());
    let connection = Arc::new(ConnectionInfo { apis: apis::APIS, ..connection });
    connection.admit(Caller { principal, address, has_delegation_token });
    let header = RequestHeader { api_key, api_version: version, correlation_id: 0, client_id };
    let context = RequestContext::new(&connection, header, bytes.len());
    let Reply::Frame(frame) = apis::by_key(api_key)?.start(context, bytes).await else { return None };
    Some(frame.slice(body_position(api_key, version).min(frame.len())..))
}

async fn ask_there(node: &Node, broker: i32, sender: &Sender, body: &Body) -> Result<Bytes, ApiError> {
    let malformed = || ApiError::bare(KafkaError::UnknownServerError);
    let call = delegated::encode(sender, body).ok_or_else(malformed)?;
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
