//! A client's request inside an Envelope (KIP-590): the bytes that a broker sends, and those that it returns to the
//! client.
//!
//! Pure functions. `server/handlers/envelope.rs` is the controller's side.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use ottla_base::wire::{CLASSIC, FLEXIBLE, Reader, Sink, Source, WireError};
use ottla_metadata::acl::Principal;
use ottla_metadata::audit::Requester;
use ottla_protocol::api::Api;
use ottla_protocol::messages::EnvelopeRequest;
use std::net::IpAddr;

/// The client on whose behalf a request is forwarded. The controller applies its permissions and quotas.
#[derive(Clone, Debug)]
pub struct Sender {
    pub principal: Principal,
    pub address: IpAddr,
    pub has_delegation_token: bool,
    pub client_id: Option<StrBytes>,
}

impl Sender {
    /// Returns the sender as the audit log names it.
    pub(super) fn requester(&self) -> Requester {
        let client_id = self.client_id.as_deref().unwrap_or_default().to_owned();
        Requester { principal: self.principal.to_string(), address: self.address, client_id }
    }
}

/// The encoded body of a request.
#[derive(Clone, Debug)]
pub struct Body {
    pub api_key: i16,
    pub version: i16,
    pub bytes: Bytes,
}

pub(crate) fn wrap(sender: &Sender, body: &Body) -> Result<EnvelopeRequest, WireError> {
    let mut frame = BytesMut::with_capacity(64 + body.bytes.len());
    frame.put_i16(body.api_key);
    frame.put_i16(body.version);
    // The correlation id can be constant, because an Envelope contains only one request.
    frame.put_i32(0);
    frame.put_nullable_text(CLASSIC, sender.client_id.as_deref())?;
    if Api::of(body.api_key).is_some_and(|api| api.request_header_version(body.version) >= 2) {
        frame.put_no_tags();
    }
    frame.put_slice(&body.bytes);
    // The principal is a version number followed by `DefaultPrincipalData`.
    let mut principal = BytesMut::new();
    principal.put_i16(0);
    principal.put_text(FLEXIBLE, sender.principal.kind())?;
    principal.put_text(FLEXIBLE, sender.principal.name())?;
    principal.put_bool(sender.has_delegation_token);
    principal.put_no_tags();
    let address = match sender.address {
        IpAddr::V4(address) => Bytes::copy_from_slice(&address.octets()),
        IpAddr::V6(address) => Bytes::copy_from_slice(&address.octets()),
    };
    let envelope = EnvelopeRequest::default().with_request_data(frame.freeze());
    Ok(envelope.with_request_principal(Some(principal.freeze())).with_client_host_address(address))
}

/// Strips the header from an Envelope's response to the request `asked`, and returns the body.
pub fn unwrap(asked: &Body, response: &Bytes) -> Result<Bytes, WireError> {
    let header = &mut Reader::new(response);
    header.get_i32()?;
    if Api::of(asked.api_key).is_some_and(|api| api.response_header_version(asked.version) >= 1) {
        header.skip_tags()?;
    }
    Ok(response.slice(response.len() - header.remaining()..))
}
