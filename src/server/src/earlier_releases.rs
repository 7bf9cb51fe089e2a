//! Serves rolling upgrades from earlier releases of Ottla. A cluster on this release alone needs none of it.
//!
//! - a032c6e lacks transactions, and consumer, share and streams groups. [`ApiSupport`] rejects them while such a
//!   broker is alive.
//! - a032c6e cannot read UnregisterController. `check_controllers_can_unregister` rejects it without asking.
//! - a032c6e and 18550c9 lack Ottla's tagged field (`OwnFields`). Nothing is forwarded to their controllers, which are
//!   asked by the `PEER` API only.
//! - a032c6e, 18550c9 and aee1a35 do not announce their nodes in the header. [`is_of_earlier_broker`] knows them.
//!
//! The `PEER` API has no old forms: current nodes use it too. So the third item is only `ControllerKind::EarlierOttla`,
//! which selects that API. What Kafka's nodes need as well is not here, such as the way out of the ISR under a
//! controller that takes no log reports (`boot::log_reports`). The schema registry keeps its own guard against brokers
//! without contexts (`server::schema_registry::calls`).

use crate::time;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::sync::Mutex;
use ottla_controller::check_controller_unregistration;
use ottla_metadata::MetadataImage;
use ottla_metadata::features::{METADATA_VERSION, MetadataVersion};
use ottla_protocol::messages::ApiVersionsResponse;
use std::pin::Pin;
use std::time::Duration;

/// Finds out whether all brokers support an API, before a coordinator writes records that any of them may have to load.
/// Feature levels do not tell, for a release may register levels that it does not serve. So each broker is asked.
#[derive(Debug)]
pub struct ApiSupport {
    node_id: i32,
    brokers: Box<dyn BrokerVersions>,
    response_wait: Duration,
    /// The keys of the APIs that all brokers supported when they were asked.
    supported: Mutex<Vec<i16>>,
}

/// Reaches the brokers for [`ApiSupport`]. The coordinators have the connections.
pub(crate) trait BrokerVersions: std::fmt::Debug + Send + Sync {
    fn alive(&self) -> Vec<i32>;
    fn api_versions(&self, broker: i32) -> Pin<Box<dyn Future<Output = Option<ApiVersionsResponse>> + Send + '_>>;
}

/// Why an API is not to be used yet.
#[derive(Clone, Copy, Debug)]
pub enum Unsupported {
    /// The broker with this id lacks the API.
    Lacking(i32),
    /// A broker that counts as alive does not respond.
    Unknown,
}

impl ApiSupport {
    pub(crate) fn over(node_id: i32, brokers: Box<dyn BrokerVersions>, response_wait: Duration) -> ApiSupport {
        ApiSupport { node_id, brokers, response_wait, supported: Mutex::default() }
    }

    /// Rejects `feature` while a broker of the cluster does not support an API.
    pub(crate) async fn require(&self, api_key: i16, feature: &str) -> Result<(), ApiError> {
        Box::pin(self.check(api_key)).await.map_err(|why| match why {
            Unsupported::Lacking(broker) => ApiError::new(
                KafkaError::UnsupportedVersion,
                format!("{feature} is rejected until broker {broker} runs a release that has it."),
            ),
            Unsupported::Unknown => ApiError::bare(KafkaError::CoordinatorNotAvailable),
        })
    }

    pub async fn check(&self, api_key: i16) -> Result<(), Unsupported> {
        if self.supported.lock().contains(&api_key) {
            return Ok(());
        }
        let mut result = Ok(());
        for broker in self.brokers.alive().into_iter().filter(|id| *id != self.node_id) {
            match time::timeout(self.response_wait, self.brokers.api_versions(broker)).await {
                Ok(Some(versions)) if versions.api_keys.iter().any(|api| api.api_key == api_key) => {}
                Ok(Some(_)) => return Err(Unsupported::Lacking(broker)),
                Ok(None) | Err(_) => result = Err(Unsupported::Unknown),
            }
        }
        result.inspect(|()| self.assume_supported(api_key))
    }

    /// Takes the API as supported from now on, without asking again.
    pub fn assume_supported(&self, api_key: i16) {
        let mut supported = self.supported.lock();
        if !supported.contains(&api_key) {
            supported.push(api_key);
        }
    }
}

/// Rejects UnregisterController while a controller cannot read that request: it would be asked until the timeout.
pub(crate) fn check_controllers_can_unregister(image: &MetadataImage) -> Result<(), ApiError> {
    let supported = image.controllers().filter_map(|controller| controller.supported_features.get(METADATA_VERSION));
    let oldest = supported.map(|range| range.max).min();
    let level = image.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    check_controller_unregistration(oldest.map_or(level, |oldest| level.max(MetadataVersion(oldest))))
}

/// Whether brokers of earlier releases call under this client id. They do not announce themselves, and their followers
/// fetch in a fixed version. The list is final, because later releases announce themselves.
pub fn is_of_earlier_broker(client_id: &str) -> bool {
    let is_number = |text: &str| text.parse::<i32>().is_ok();
    let task = client_id.strip_prefix("broker-").and_then(|rest| rest.split_once('-'));
    let tasks = ["fetcher-0", "txn-marker-sender", "versions", "end-offsets", "admin-listener"];
    task.is_some_and(|(id, task)| is_number(id) && tasks.contains(&task))
        || ["dlq-client-", "Persister-client-"].iter().any(|start| client_id.strip_prefix(start).is_some_and(is_number))
        || client_id == "ottla-add-partitions-to-txn"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_application_is_no_earlier_broker_for_a_similar_name() {
        for id in ["broker-1-fetcher-0", "broker-12-admin-listener", "dlq-client-3", "Persister-client-1"] {
            assert!(is_of_earlier_broker(id), "{id}");
        }
        for id in ["", "broker-", "broker-1-orders", "broker-test-fetcher-0", "dlq-client-orders", "rdkafka"] {
            assert!(!is_of_earlier_broker(id), "{id}");
        }
    }
}
