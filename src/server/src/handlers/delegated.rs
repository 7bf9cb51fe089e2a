//! A client's request that another broker sends in the client's name (Ottla's own API on the inter-broker listener;
//! never advertised). The web UI's changes reach leaders and coordinators this way.
//!
//! Behaviour
//! - The body is [`TAG`] and an Envelope, and the response is an Envelope response. Kafka serves Envelopes on
//!   controllers only.
//! - The inner request is authorized by the principal and the address of the client.
//! - The broker needs CLUSTER_ACTION and ALTER on the cluster. With ALTER it could grant itself any client's
//!   permissions. CLUSTER_ACTION alone lets nobody act for another user on a listener of Kafka's brokers.
//! - Only the APIs of `KEYS` are served.

use super::envelope;
use crate::dispatch::memory_to_handle;
use crate::quorum::envelope::{Body, Sender, wrap};
use crate::request::context::{ENVELOPE_KEY, RequestContext};
use crate::request::reply::Reply;
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::{ApiKey, EnvelopeRequest, EnvelopeResponse};
use ottla_protocol::repair;

/// The first byte of the body. Calls of the schema registry, in the same API, begin with 0x51 or 0x52.
pub(crate) const TAG: u8 = 0x53;

const KEYS: [i16; 5] = [
    ApiKey::Produce as i16,
    ApiKey::OffsetCommit as i16,
    ApiKey::DeleteRecords as i16,
    ApiKey::DeleteGroups as i16,
    ApiKey::AlterShareGroupOffsets as i16,
];

/// Returns the message that passes `body` on in the name of `sender`.
pub fn encode(sender: &Sender, body: &Body) -> Option<Bytes> {
    let mut message = BytesMut::from(&[TAG][..]);
    wrap(sender, body).ok()?.encode(&mut message, 0).ok()?;
    Some(message.freeze())
}

/// Handles a delegated request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let response = EnvelopeResponse::default();
    context.reply(&match respond(&context, body).await {
        Ok(reply) => response.with_response_data(Some(reply)),
        Err(error) => response.with_error_code(error.code()),
    })
}

async fn respond(context: &RequestContext, body: Bytes) -> Result<Bytes, KafkaError> {
    context.authorize(Operation::ClusterAction, Resource::Cluster)?;
    context.authorize(Operation::Alter, Resource::Cluster)?;
    if !context.connection.is_inter_broker() {
        return Err(KafkaError::ClusterAuthorizationFailed);
    }
    let body = repair::audit(ENVELOPE_KEY, 0, body).map_err(|_| KafkaError::InvalidRequest)?;
    memory_to_handle(&context.connection, body.decoded_bytes).ok_or(KafkaError::InvalidRequest)?;
    let request = EnvelopeRequest::decode(&mut body.repaired(), 0).map_err(|_| KafkaError::InvalidRequest)?;
    let caller = envelope::caller(&request)?;
    envelope::respond(context, caller, request.request_data, |api| KEYS.contains(&api.key)).await
}
