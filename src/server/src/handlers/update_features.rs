//! UpdateFeatures (key 57), versions 0–2.
//!
//! Behaviour
//! - All updates take place or none, decided by the controller; in effect on this node before the response.
//! - The top-level error code and message are those of the first feature that fails.
//! Versions
//! - 0: `allowDowngrade` has no effect (as in Kafka 4): every update is an upgrade. 1: kinds of downgrades, validate only.
//! - 2: no result for each feature. Below, a success lists them, with the text `NONE`.

use super::{Forwarding, RequestContext, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::{FeatureUpdate, Request, UpdateFeatures, UpgradeType};
use ottla_protocol::messages::update_features_response::UpdatableFeatureResult;
use ottla_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

typed_api!("UpdateFeatures", 0..=2, UpdateFeaturesRequest, handle, Forwarding::Within(TIMEOUT_MS); Alter Cluster else update_features);

/// The request's own timeout is not looked at, as in Kafka.
const TIMEOUT_MS: i32 = 60_000;

async fn handle(context: RequestContext, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let version = context.version();
    let updates = request.feature_updates.iter().map(|update| FeatureUpdate {
        feature: update.feature.to_string(),
        level: update.max_version_level,
        upgrade_type: UpgradeType::from_code(update.upgrade_type),
    });
    let asked = UpdateFeatures { updates: updates.collect(), validate_only: request.validate_only };
    let decided = context.decide(Request::UpdateFeatures(asked), TIMEOUT_MS).await;
    let mut response = UpdateFeaturesResponse::default().with_error_message(None);
    match decided {
        Ok(_) if version <= 1 => {
            let results = request.feature_updates.into_iter().map(|update| {
                UpdatableFeatureResult::default()
                    .with_feature(update.feature)
                    .with_error_message(Some(text(KafkaError::None.name())))
            });
            response.results = results.collect();
        }
        Ok(_) => {}
        Err(error) => {
            response.error_code = error.error.code();
            response.error_message = error.message.map(|message| match error.error {
                KafkaError::InvalidUpdateVersion => text(format!(
                    "The update failed for all features since the following feature had an error: {message}"
                )),
                _ => text(message),
            });
        }
    }
    response
}
