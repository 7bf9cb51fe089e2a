//! Describes and updates feature levels (KIP-584).

use crate::settings::millis;
use crate::{Client, Error, Result, To, text};
use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::{ApiVersionsResponse, UpdateFeaturesRequest};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeType {
    Upgrade = 1,
    SafeDowngrade = 2,
    UnsafeDowngrade = 3,
}

#[derive(Clone, Debug)]
pub struct FeatureUpdates {
    pub levels: Vec<(String, i16)>,
    pub upgrade_type: UpgradeType,
    pub validate_only: bool,
}

impl Client {
    /// Returns the API versions and features of `node`, or with `None` of any node.
    pub async fn describe_features(&self, node: Option<i32>) -> Result<Arc<ApiVersionsResponse>> {
        self.call("describeFeatures", node.map_or(To::Any, To::Node)).api_versions().await
    }

    /// Returns the per-feature errors. Since Kafka 4.0, an update succeeds or fails as a unit.
    pub async fn update_features(&self, updates: &FeatureUpdates) -> Result<BTreeMap<String, Error>> {
        let request = |version| {
            let update = |(name, level): &(String, i16)| {
                let update = FeatureUpdateKey::default().with_feature(text(name)).with_max_version_level(*level);
                match version {
                    0 => update.with_allow_downgrade(updates.upgrade_type != UpgradeType::Upgrade),
                    _ => update.with_upgrade_type(updates.upgrade_type as i8),
                }
            };
            UpdateFeaturesRequest::default()
                .with_timeout_ms(millis(self.limit(self.deadline())))
                .with_validate_only(updates.validate_only)
                .with_feature_updates(updates.levels.iter().map(update).collect())
        };
        let call = self.call("updateFeatures", To::Controller).versions(i16::from(updates.validate_only)..=i16::MAX);
        let response = call.send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref())?;
        let mut failures = BTreeMap::new();
        for result in &response.results {
            if let Err(error) = Error::check(result.error_code, result.error_message.as_deref()) {
                failures.insert(result.feature.to_string(), error);
            }
        }
        Ok(failures)
    }
}
