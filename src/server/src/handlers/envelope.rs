//! Envelope (key 58), version 0: a request of a client that a broker of another process forwards (KIP-590).
//!
//! Behaviour
//! - The inner request is answered as if it had come here; the response goes back unchanged, header included.
//! - The inner request must be of a forwardable API.
//! - An Ottla broker gets NOT_CONTROLLER from a controller that is not active. A Kafka broker is served even by such a
//!   controller.
//! - The broker throttles the client itself: other clients' requests come on the same connection.
//! - The broker needs CLUSTER_ACTION. The inner request is authorized by the principal and the address of the client.

use super::{RequestContext, typed_api};
use crate::access::authorization::Caller;
use crate::dispatch::{self, Found, memory_to_handle};
use crate::limits::budget::Reservation;
use crate::request::context::Api;
use crate::request::reply::Reply;
use bytes::{Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_base::wire::{Reader, Source};
use ottla_metadata::acl::Principal;
use ottla_net::time;
use ottla_protocol::header::parse_header;
use ottla_protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

typed_api!("Envelope", 0..=0, EnvelopeRequest, handle; ClusterAction Cluster else envelope);

/// How long a request waits for the memory that it takes when decoded.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(5);

async fn handle(context: RequestContext, request: EnvelopeRequest) -> EnvelopeResponse {
    let mut response = EnvelopeResponse::default();
    let responded = async {
        // An Ottla broker finds the active controller itself, so its request must not be forwarded without its
        // knowledge.
        if context.own.is_some() && !context.node().controller.is_own_active() {
            return Err(KafkaError::NotController);
        }
        respond(&context, caller(&request)?, request.request_data.clone(), Api::is_forwardable).await
    };
    match responded.await {
        Ok(reply) => response.response_data = Some(reply),
        Err(error) => response.error_code = error.code(),
    }
    if let Some(own) = &context.own {
        // The applied offset covers the decision, because handlers wait until this node has applied it.
        own.returned.lock().offset = Some(context.node().metadata.applied());
    }
    response
}

/// Decodes the original client's identity. The principal is a version number followed by `DefaultPrincipalData`.
pub(super) fn caller(request: &EnvelopeRequest) -> Result<Caller, KafkaError> {
    let read = |bytes: &Bytes| {
        let fields = &mut Reader::new(bytes);
        fields.get_i16().ok().filter(|version| *version == 0)?;
        Some((Principal::new(&fields.get_text(true).ok()?, &fields.get_text(true).ok()?), fields.get_bool().ok()?))
    };
    let (principal, has_delegation_token) =
        request.request_principal.as_ref().and_then(read).ok_or(KafkaError::PrincipalDeserializationFailure)?;
    let bytes = &request.client_host_address[..];
    let address = <[u8; 4]>::try_from(bytes).map(IpAddr::from).or(<[u8; 16]>::try_from(bytes).map(IpAddr::from));
    Ok(Caller {
        principal,
        address: address.map_err(|_| KafkaError::InvalidRequest)?.to_canonical(),
        has_delegation_token,
    })
}

/// Runs the request in `frame` for `caller`, if `is_served` accepts its API.
pub(super) async fn respond(
    context: &RequestContext,
    caller: Caller,
    frame: Bytes,
    is_served: fn(&Api) -> bool,
) -> Result<Bytes, KafkaError> {
    let (header, body_at) = parse_header(&frame).map_err(|_| KafkaError::InvalidRequest)?;
    let api = match dispatch::find(context.connection.apis, &header, &context.connection) {
        Found::Api(api) if is_served(api) => api,
        _ => return Err(KafkaError::InvalidRequest),
    };
    let body = ottla_protocol::repair::audit(header.api_key, header.api_version, frame.slice(body_at..))
        .map_err(|_| KafkaError::InvalidRequest)?;
    let wanted = memory_to_handle(&context.connection, body.decoded_bytes).ok_or(KafkaError::InvalidRequest)?;
    // Reserve from the clients' budget. The Envelope holds part of the peers' budget, and could deadlock on it.
    let mut reservation = Reservation::new(&context.node().budget);
    // The wait has a timeout, because other requests may hold the memory.
    let waited = time::timeout(MEMORY_WAIT_MAX, reservation.grow(wanted)).await;
    if waited.is_err() && !reservation.try_grow_to_ceiling(wanted) {
        return Err(KafkaError::RequestTimedOut);
    }
    let inner = RequestContext {
        header,
        frame_bytes: frame.len(),
        forwarded: Some(Arc::new(caller)),
        own: None,
        ..context.clone()
    };
    let reply = api.start_here(inner, body.repaired()).await;
    context.connection.throttle_ms.store(0, Ordering::Relaxed);
    // Strip the frame's size prefix, which is not part of an Envelope's response.
    match reply {
        Reply::Frame(response) => Ok(response.slice(response.len().min(4)..)),
        Reply::Parts(parts) => {
            let mut response = BytesMut::new();
            for part in parts {
                match part {
                    crate::request::output::Part::Bytes(bytes) => response.extend_from_slice(&bytes),
                    crate::request::output::Part::FileRange { .. } => return Err(KafkaError::InvalidRequest),
                }
            }
            let response = response.freeze();
            Ok(response.slice(response.len().min(4)..))
        }
        Reply::Nothing | Reply::Close(_) => Err(KafkaError::InvalidRequest),
    }
}
