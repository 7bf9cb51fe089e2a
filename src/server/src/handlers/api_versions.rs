//! ApiVersions (key 18), versions 0–5.
//!
//! Behaviour
//! - Lists what the registry has for this kind of listener. Features are those that the image holds (finalized) and the binary implements (supported).
//! - With Kafka controllers, a forwarded API lists only the versions that the controller supports too.
//! - With `--as-version`, only the APIs and versions of that Kafka release are listed.
//! - A version above 5 is answered in version 0 with error 35 and this API's own range (KIP-511; see the registry).
//! - Version 3+: a client software name or version that does not match Kafka's pattern is INVALID_REQUEST.
//! Versions
//! - 3: flexible body (the response header never is), features. 4: supported features whose minimum is 0 are listed;
//!   older clients reject such ranges, so they are dropped for versions 0–3.
//! - 5: the client may name the cluster and the node that it expects, both or neither. On a mismatch, a broker returns
//!   REBOOTSTRAP_REQUIRED (KIP-1242); a controller does not check.

use super::{RequestContext, text, typed_api};
use crate::testing::state::as_version;
use ottla_base::errors::KafkaError;
use ottla_metadata::VersionRange;
use ottla_metadata::features::{KRAFT_VERSION, supported_features};
use ottla_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};

typed_api!("ApiVersions", 0..=5, ApiVersionsRequest, handle; everybody);

async fn handle(context: RequestContext, request: ApiVersionsRequest) -> ApiVersionsResponse {
    let node = context.node();
    let version = context.version();
    let rejected = |error: KafkaError| ApiVersionsResponse::default().with_error_code(error.code());
    if version >= 3 {
        let name = request.client_software_name.as_str();
        let software_version = request.client_software_version.as_str();
        let is_half_named = request.cluster_id.is_some() != (request.node_id != -1);
        if is_half_named || !is_valid_software(name) || !is_valid_software(software_version) {
            return rejected(KafkaError::InvalidRequest);
        }
        // Keep the software name and version from the connection's first request.
        let _ = context.connection.software.set((name.to_owned(), software_version.to_owned()));
    }
    if let Some(cluster_id) = &request.cluster_id
        && !context.connection.is_controller
        && (cluster_id.as_str() != node.cluster_id || request.node_id != node.id)
    {
        return rejected(KafkaError::RebootstrapRequired);
    }
    let listener = context.connection.listener_type();
    let release = context.connection.as_version();
    if let Some(own) = context.own.as_ref().filter(|_| context.caller().is_some()) {
        let mut returned = own.returned.lock();
        returned.has_same_authorizer = own.asked.authorizer == node.security.authorizer_settings();
        returned.is_lease_suspended = node.metadata.is_lease_suspended();
    }
    let of_kafka = node.controller.apis_of_kafka();
    let served = context.connection.apis.iter().filter(|api| api.is_served_on(listener));
    let advertised = served.filter_map(|api| {
        let (min_version, max_version) = api.advertised(release)?;
        let ours =
            ApiVersion::default().with_api_key(api.key).with_min_version(min_version).with_max_version(max_version);
        match &of_kafka {
            Some(theirs) if api.is_forwardable() => common_versions(&ours, theirs),
            _ => Some(ours),
        }
    });
    let mut response = ApiVersionsResponse::default().with_api_keys(advertised.collect());
    if version >= 3 {
        let image = node.metadata.image();
        let of_release =
            |(name, min, max): &(&str, i16, i16)| ((*name).to_owned(), VersionRange { min: *min, max: *max });
        response.supported_features = release
            .map_or_else(supported_features, |release| release.supported.iter().map(of_release).collect())
            .into_iter()
            .filter(|(_, range)| version >= 4 || range.min > 0)
            .map(|(name, range)| {
                SupportedFeatureKey::default()
                    .with_name(text(name))
                    .with_min_version(range.min)
                    .with_max_version(range.max)
            })
            .collect();
        // A new coordinator relies on this to know that the node has acted on a change (`shards::runtime::handover`).
        response.finalized_features_epoch = image.last_offset();
        response.finalized_features = image
            .finalized_features()
            .chain(Some((KRAFT_VERSION, node.metadata.kraft_version())))
            .map(|(name, level)| {
                (name, release.map_or(level, |release| level.min(as_version::finalized(release, name))))
            })
            .filter(|(_, level)| *level > 0)
            .map(|(name, level)| {
                FinalizedFeatureKey::default()
                    .with_name(text(name))
                    .with_max_version_level(level)
                    .with_min_version_level(level)
            })
            .collect();
    }
    response
}

fn common_versions(ours: &ApiVersion, theirs: &[ApiVersion]) -> Option<ApiVersion> {
    let theirs = theirs.iter().find(|api| api.api_key == ours.api_key)?;
    let min_version = ours.min_version.max(theirs.min_version);
    let max_version = ours.max_version.min(theirs.max_version);
    (min_version <= max_version).then_some(
        ApiVersion::default().with_api_key(ours.api_key).with_min_version(min_version).with_max_version(max_version),
    )
}

/// Whether `text` matches `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`
fn is_valid_software(text: &str) -> bool {
    let bytes = text.as_bytes();
    let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
    edge(bytes.first())
        && edge(bytes.last())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::is_valid_software;

    #[test]
    fn software_names_follow_kafkas_pattern() {
        for good in ["a", "apache-kafka-java", "3.1.0", "A.b-c"] {
            assert!(is_valid_software(good), "{good}");
        }
        for bad in ["", "-a", "a-", "a b", "a_b", "ä"] {
            assert!(!is_valid_software(bad), "{bad}");
        }
    }
}
