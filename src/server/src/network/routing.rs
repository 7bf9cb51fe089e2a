//! Finds the API of a request: in the connection's table, or among Ottla's own, which are not advertised.

use crate::dispatch::{self, Found};
use crate::handlers;
use crate::request::context::{API_VERSIONS_KEY, ConnectionInfo};
use crate::request::reply::Reply;
use bytes::{BufMut, BytesMut};
use kafka_protocol::protocol::Encodable;
use ottla_base::errors::KafkaError;
use ottla_protocol::api::PEER;
use ottla_protocol::frame::finish_frame;
use ottla_protocol::header::RequestHeader;
use ottla_protocol::messages::ApiVersionsResponse;
use ottla_protocol::messages::api_versions_response::ApiVersion;

/// Finds the API of a request.
pub(crate) fn find(header: &RequestHeader, connection: &ConnectionInfo) -> Found {
    match header.api_key {
        PEER if connection.is_controller => Found::Api(&handlers::peer::API),
        PEER => Found::Api(&handlers::schema_call::API),
        _ => dispatch::find(connection.apis, header, connection),
    }
}

/// The response to an ApiVersions request of an unknown version: version 0, error 35, ApiVersions' own range (KIP-511).
pub(crate) fn api_versions_fallback(header: &RequestHeader, connection: &ConnectionInfo) -> Reply {
    let (min_version, max_version) =
        handlers::api_versions::API.advertised(connection.as_version()).unwrap_or_default();
    let api_keys = vec![
        ApiVersion::default()
            .with_api_key(API_VERSIONS_KEY)
            .with_min_version(min_version)
            .with_max_version(max_version),
    ];
    let response =
        ApiVersionsResponse::default().with_error_code(KafkaError::UnsupportedVersion.code()).with_api_keys(api_keys);
    let mut out = BytesMut::with_capacity(32);
    out.put_i32(0);
    out.put_i32(header.correlation_id);
    match response.encode(&mut out, 0).ok().and_then(|()| finish_frame(out)) {
        Some(frame) => Reply::Frame(frame),
        None => Reply::Close("response cannot be encoded"),
    }
}
