//! Finds out whether all brokers support an API, before a coordinator writes records that any of them may have to load.
//! Feature levels do not tell: early releases register levels that they do not serve. So each broker is asked for its
//! ApiVersions.

use super::brokers::Brokers;
use super::shards::Host;
use crate::time;
use ottla_base::config::BrokerConfig;
use ottla_protocol::messages::ApiVersionsRequest;
use parking_lot::Mutex;
use std::time::Duration;

/// How long another broker may take to answer ApiVersions.
const VERSIONS_WAIT: Duration = Duration::from_secs(2);

/// Asks the other brokers for their APIs, and remembers those that all support.
#[derive(Debug)]
pub struct ApiSupport {
    node_id: i32,
    host: Host,
    brokers: Brokers,
    /// The keys of the APIs that all brokers supported when they were asked.
    supported: Mutex<Vec<i16>>,
}

/// Why an API is not to be used yet.
#[derive(Clone, Copy, Debug)]
pub enum Unsupported {
    /// The broker with this id lacks the API.
    Lacking(i32),
    /// A broker that counts as alive does not answer.
    Unknown,
}

impl ApiSupport {
    pub fn new(config: &BrokerConfig, host: &Host) -> ApiSupport {
        let brokers = Brokers::new(config, host, format!("broker-{}-versions", config.node_id));
        ApiSupport { node_id: config.node_id, host: host.clone(), brokers, supported: Mutex::default() }
    }

    pub async fn check(&self, api_key: i16) -> Result<(), Unsupported> {
        if self.supported.lock().contains(&api_key) {
            return Ok(());
        }
        let image = self.host.metadata.image_full();
        let others: Vec<i32> = image.alive_brokers().map(|broker| broker.id).filter(|id| *id != self.node_id).collect();
        let (request, mut result) = (ApiVersionsRequest::default(), Ok(()));
        for broker in others {
            match time::timeout(VERSIONS_WAIT, Box::pin(self.brokers.ask(broker, &request, 0..=0))).await {
                Ok(Ok(versions)) if versions.api_keys.iter().any(|api| api.api_key == api_key) => {}
                Ok(Ok(_)) => return Err(Unsupported::Lacking(broker)),
                Ok(Err(_)) | Err(_) => result = Err(Unsupported::Unknown),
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
