//! Uses ApiVersions to ask a controller that is joining the quorum which levels of `kraft.version` it supports.

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
use ottla_base::errors::KafkaError;
use ottla_base::wire::{Reader, Source};
use ottla_client::connection::{Connection, left_until};
use ottla_controller::voters::VoterVersions;
use ottla_metadata::features::KRAFT_VERSION;
use ottla_net::time::Instant;
use ottla_protocol::api::API_VERSIONS;
use ottla_protocol::audit::audit_response;
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use std::io;
use std::time::Duration;

/// The first version that lists features whose lowest level is 0.
const NEWEST: i16 = 4;
/// The fallback version for nodes that do not support `NEWEST`.
const OLDER: i16 = 3;
/// A response is a few kilobytes.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Asks a node which levels of `kraft.version` it supports.
pub(crate) async fn kraft_versions_of(
    dialer: &super::Dialer,
    host: &str,
    port: u16,
    timeout: Duration,
) -> VoterVersions {
    match ask(dialer, host, port, Instant::now() + timeout).await {
        Ok(versions) => versions,
        Err(error) if error.kind() == io::ErrorKind::TimedOut => VoterVersions::TimedOut,
        Err(error) => {
            tracing::info!("Cannot get the API versions of {host}:{port}: {error}");
            VoterVersions::Failed(KafkaError::BrokerNotAvailable)
        }
    }
}

async fn ask(dialer: &super::Dialer, host: &str, port: u16, deadline: Instant) -> io::Result<VoterVersions> {
    let mut connection = dialer.open(host, port, "", left_until(deadline)).await?;
    match call(&mut connection, NEWEST, deadline).await? {
        VoterVersions::Failed(KafkaError::UnsupportedVersion) => call(&mut connection, OLDER, deadline).await,
        versions => Ok(versions),
    }
}

async fn call(connection: &mut Connection, version: i16, deadline: Instant) -> io::Result<VoterVersions> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("ottla"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
    let mut body = BytesMut::new();
    request.encode(&mut body, version).map_err(io::Error::other)?;
    let response = connection.call(API_VERSIONS, version, &body, RESPONSE_BYTES_MAX, left_until(deadline)).await?;
    read_body(response).map_err(io::Error::other)
}

/// Reads a response of version 3 or 4.
fn read_body(mut body: Bytes) -> anyhow::Result<VoterVersions> {
    // An unsupported version gets a version 0 response, which also begins with the error code (KIP-511).
    match KafkaError::from_code(Reader::new(&body).get_i16()?) {
        Some(KafkaError::None) => {}
        error => return Ok(VoterVersions::Failed(error.unwrap_or(KafkaError::UnknownServerError))),
    }
    audit_response(API_VERSIONS, NEWEST, &body)?;
    let features = ApiVersionsResponse::decode(&mut body, NEWEST)?.supported_features;
    let kraft = features.iter().find(|feature| feature.name.as_str() == KRAFT_VERSION);
    Ok(VoterVersions::Supported(kraft.map(|feature| (feature.min_version, feature.max_version))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::ApiVersionsResponse;
    use kafka_protocol::messages::api_versions_response::{ApiVersion, SupportedFeatureKey};
    use kafka_protocol::protocol::Encodable;

    fn response(version: i16, edit: impl FnOnce(&mut ApiVersionsResponse)) -> Bytes {
        let mut response = ApiVersionsResponse::default();
        response.api_keys = vec![ApiVersion::default(); 3];
        edit(&mut response);
        let mut out = BytesMut::new();
        response.encode(&mut out, version).unwrap();
        out.freeze()
    }

    fn feature(name: &'static str, min: i16, max: i16) -> SupportedFeatureKey {
        let mut key = SupportedFeatureKey::default();
        key.name = StrBytes::from_static_str(name);
        (key.min_version, key.max_version) = (min, max);
        key
    }

    #[test]
    fn the_levels_of_kraft_version_are_found() {
        let bytes = response(4, |r| r.supported_features = vec![feature("other", 1, 9), feature(KRAFT_VERSION, 0, 1)]);
        assert_eq!(read_body(bytes.clone()).unwrap(), VoterVersions::Supported(Some((0, 1))));
        for len in 0..bytes.len() {
            assert!(read_body(bytes.slice(..len)).is_err(), "{len}");
        }
        assert_eq!(read_body(response(3, |_| ())).unwrap(), VoterVersions::Supported(None));
        let rejected = response(0, |r| r.error_code = 35);
        assert_eq!(read_body(rejected).unwrap(), VoterVersions::Failed(KafkaError::UnsupportedVersion));
    }
}
