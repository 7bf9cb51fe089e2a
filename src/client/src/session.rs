//! A connection that knows its node's API versions, and sends typed requests.
//!
//! One call at a time owns a session. It must be dropped after a connection error.

use crate::connection::{Connection, left_until, reach};
use crate::login::Peer;
use crate::{Config, Error, Node, Request, Result, text};
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::Decodable;
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::{API_VERSIONS, Api};
use ottla_protocol::audit::audit_response;
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse, ProduceRequest};
use ottla_protocol::throttle::throttle_time_in;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;

/// The size limit of a response, about five times the default fetch size. The first bytes of TLS, HTTP or SSH, misread
/// as a frame size, exceed this limit, so a wrong port fails immediately.
pub(crate) const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// The additional memory that decoding a response may allocate. This is enough for millions of partitions.
const DECODED_BYTES_MAX: usize = 1 << 30;
/// The ApiVersions version to try first. Version 5 only adds a check of the node's identity, and would cost a second
/// round trip with brokers before 4.4.
const API_VERSIONS_VERSION: i16 = 4;

pub(crate) type Versions = RangeInclusive<i16>;
pub(crate) const ALL_VERSIONS: Versions = 0..=i16::MAX;

#[derive(Debug)]
pub struct Session {
    pub node: Node,
    pub connection: Connection,
    pub api_versions: Arc<ApiVersionsResponse>,
    /// Until when the node reads nothing from this connection, if the last response had a throttle time.
    pub muted_until: Option<Instant>,
}

impl Session {
    /// Opens a connection. Every connection of a [`Client`](crate::Client) is opened here.
    pub(crate) async fn open(node: &Node, config: &Config, deadline: Instant) -> Result<Session> {
        let about = |what: &str| format!("Connection to node {} ({}:{}) {what}", node.id, node.host, node.port);
        let warn = |what: &str| config.warning("NetworkClient", &about(what));
        let port = u16::try_from(node.port).map_err(io::Error::other)?;
        let stream = reach(node.host_to_reach(), port, left_until(deadline).min(config.connection_setup_timeout)).await;
        let stream = stream.inspect_err(|_| warn("could not be established. Node may not be available."))?;
        let deadline = deadline.min(Instant::now() + config.request_timeout);
        let session = Session::secure(stream, node, config, deadline).await;
        if let Some(warning) = config.credentials.sasl.as_ref().and_then(ottla_security::sasl::Client::take_warning) {
            config.warning("NetworkClient", &warning);
        }
        session.inspect_err(|error| match error.is_of_authentication() {
            true => {
                config.failure("NetworkClient", &about(&format!("failed authentication due to: {}", error.message)))
            }
            false if error.is_transient_login_failure() => warn(&format!("failed. {}", error.message)),
            false => warn(&format!("got no valid response. It may not be a {} listener.", config.protocol)),
        })
    }

    /// Runs the TLS, SASL and ApiVersions handshakes on a new connection. Nothing is logged or retried.
    pub async fn secure(stream: TcpStream, node: &Node, config: &Config, deadline: Instant) -> Result<Session> {
        let securing =
            Connection::over(stream, node.host_to_reach(), &config.client_id, &config.credentials, Peer::Unknown);
        let connection = time::timeout_at(deadline, securing).await.map_err(io::Error::from)??;
        Session::over(node.clone(), connection, deadline).await
    }

    /// Exchanges ApiVersions on a connection that has completed TLS and SASL.
    pub async fn over(node: Node, mut connection: Connection, deadline: Instant) -> Result<Session> {
        let api_versions = Arc::new(fetch_api_versions(&mut connection, deadline).await?);
        let muted_until = throttle_end(api_versions.throttle_time_ms);
        Ok(Session { node, connection, api_versions, muted_until })
    }

    /// Whether the connection appears open and has no unread data.
    pub fn is_idle(&mut self) -> bool {
        self.connection.is_idle()
    }

    /// Returns the highest version in `wanted` that both sides support.
    pub fn version(&self, api_key: i16, wanted: &Versions) -> Result<i16> {
        let unsupported = |detail: &str| {
            Error::with(codes::UNSUPPORTED_VERSION, format!("The node does not support {}{detail}", api_name(api_key)))
        };
        let theirs = self.api_versions.api_keys.iter().find(|api| api.api_key == api_key);
        let (ours, theirs) = Api::of(api_key).zip(theirs).ok_or_else(|| unsupported(""))?;
        let (low, high) = (ours.min_version.max(*wanted.start()), ours.max_version.min(*wanted.end()));
        let (min, max) = (theirs.min_version, theirs.max_version);
        if high.min(max) < low.max(min) {
            return Err(unsupported(&format!(
                " with version in range [{low},{high}]. The supported range is [{min},{max}]."
            )));
        }
        Ok(high.min(max))
    }

    /// Sends a request in this version, and returns its decoded response within `limit`.
    pub async fn ask<R: Request>(&mut self, request: &R, version: i16, limit: Duration) -> Result<R::Response> {
        let body = encode(request, version)?;
        decode::<R>(self.call(R::KEY, version, &body, limit).await?, version)
    }

    /// Sends an encoded request, and notes the throttle time of its response.
    pub(crate) async fn call(&mut self, api_key: i16, version: i16, body: &[u8], limit: Duration) -> Result<Bytes> {
        let response = self.connection.call(api_key, version, body, RESPONSE_BYTES_MAX, limit).await?;
        self.muted_until = throttle_end(match api_key {
            // Here the field lies between two parts of variable size.
            ProduceRequest::KEY => decode::<ProduceRequest>(response.clone(), version)?.throttle_time_ms,
            _ => throttle_time_in(api_key, version, &response),
        });
        Ok(response)
    }

    /// Like [`Session::ask`], but fails with MESSAGE_TOO_LARGE before it reads a response of more than `bytes_max`.
    pub async fn ask_within<R: Request>(
        &mut self,
        request: &R,
        version: i16,
        bytes_max: usize,
        limit: Duration,
    ) -> Result<R::Response> {
        let body = encode(request, version)?;
        match self.connection.call(R::KEY, version, &body, bytes_max.min(RESPONSE_BYTES_MAX), limit).await {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(Error::with(codes::MESSAGE_TOO_LARGE, format!("The response has more than {bytes_max} bytes")))
            }
            response => decode::<R>(response?, version),
        }
    }
}

fn throttle_end(throttle_time_ms: i32) -> Option<Instant> {
    (throttle_time_ms > 0).then(|| Instant::now() + Duration::from_millis(throttle_time_ms.unsigned_abs().into()))
}

async fn fetch_api_versions(connection: &mut Connection, deadline: Instant) -> Result<ApiVersionsResponse> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(text("ottla"))
        .with_client_software_version(text(env!("CARGO_PKG_VERSION")));
    let mut version = API_VERSIONS_VERSION;
    loop {
        let body = encode(&request, version)?;
        let response = connection.call(API_VERSIONS, version, &body, RESPONSE_BYTES_MAX, left_until(deadline)).await?;
        if version == 0 || !response.starts_with(&codes::UNSUPPORTED_VERSION.to_be_bytes()) {
            let response = decode::<ApiVersionsRequest>(response, version)?;
            return Error::check(response.error_code, None).map(|()| response);
        }
        // The error response uses version 0. Since Kafka 2.4 it lists the supported versions (KIP-511).
        let offered = decode::<ApiVersionsRequest>(response, 0).unwrap_or_default().api_keys;
        version = offered
            .iter()
            .find(|api| api.api_key == API_VERSIONS)
            .map_or(0, |api| api.max_version.clamp(0, version - 1));
    }
}

pub(crate) fn encode<R: Request>(request: &R, version: i16) -> Result<BytesMut> {
    let mut body = BytesMut::new();
    request.encode(&mut body, version).map_err(|why| encode_error(R::KEY, version, &why))?;
    Ok(body)
}

fn encode_error(api_key: i16, version: i16, why: &dyn std::fmt::Display) -> Error {
    Error::with(codes::UNSUPPORTED_VERSION, format!("Cannot write {} in version {version}: {why}", api_name(api_key)))
}

pub(crate) fn decode<R: Request>(mut body: Bytes, version: i16) -> Result<R::Response> {
    audit(R::KEY, version, &body)?;
    R::Response::decode(&mut body, version).map_err(|why| decode_error(R::KEY, &why))
}

fn audit(api_key: i16, version: i16, body: &[u8]) -> Result<()> {
    match audit_response(api_key, version, body) {
        Ok(0..=DECODED_BYTES_MAX) => Ok(()),
        Ok(bytes) => Err(decode_error(api_key, &format_args!("it would take {bytes} bytes of memory"))),
        Err(why) => Err(decode_error(api_key, &why)),
    }
}

fn decode_error(api_key: i16, why: &dyn std::fmt::Display) -> Error {
    Error::malformed(&format!("the response to {}", api_name(api_key)), why)
}

/// Returns the API's name as Java's `ApiKeys` spells it, such as `LIST_OFFSETS`.
fn api_name(api_key: i16) -> String {
    let mut name = String::new();
    for letter in Api::of(api_key).map_or("Unknown", |api| api.name).chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
