//! This node's registration at the controller (`BrokerLifecycleManager`, `ControllerRegistrationManager`). The
//! registration is sent again when `metadata.version` is raised to a level that stores more of it
//! (`BrokerRegistrationTracker`), and when a running controller has been unregistered.
//!
//! Runs on the control runtime.

use ottla_metadata::features::{MetadataVersion, supported_features};
use ottla_metadata::requests::{RegisterBroker, RegisterController, Request};
use ottla_metadata::{Endpoint, MetadataImage};
use ottla_net::time;
use ottla_server::node::Node;
use std::sync::Arc;
use std::time::Duration;
use tracing::{info, warn};

/// How long to wait after a registration that failed.
const RETRY: Duration = Duration::from_secs(2);

#[derive(Clone, Debug)]
pub(crate) struct Registration {
    /// A random id of this process.
    pub incarnation_id: ottla_base::ids::Uuid,
    /// Listeners for clients.
    pub advertised: Vec<(String, Endpoint)>,
    /// Listeners for controllers.
    pub controller_endpoints: Vec<(String, Endpoint)>,
    pub log_dirs: Vec<ottla_base::ids::Uuid>,
    /// The broker epoch of the previous process, if that stopped cleanly.
    pub previous_epoch: i64,
}

impl Registration {
    /// The request that registers this node as a controller.
    pub(crate) fn of_controller(&self, node: &Node) -> Request {
        Request::RegisterController(RegisterController {
            controller_id: node.id,
            incarnation_id: self.incarnation_id,
            listeners: self.controller_endpoints.clone(),
            features: supported_features(),
        })
    }

    /// The request that registers this node as a broker.
    pub(crate) fn of_broker(&self, node: &Node) -> Request {
        Request::RegisterBroker(RegisterBroker {
            broker_id: node.id,
            cluster_id: node.cluster_id.clone(),
            incarnation_id: self.incarnation_id,
            listeners: self.advertised.clone(),
            features: supported_features(),
            rack: node.config.rack.clone(),
            log_dirs: self.log_dirs.clone(),
            previous_broker_epoch: Some(self.previous_epoch),
            same_process: node.controller.is_own_active(),
        })
    }
}

/// Returns the registration that is missing from `image`, if its `metadata.version` can store it.
fn missing_registration(image: &MetadataImage, node: &Node, registration: &Registration) -> Option<Request> {
    let version = image.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    let is_known = || image.controllers().any(|c| c.id == node.id && c.incarnation_id == registration.incarnation_id);
    if node.config.roles.controller && version.is_controller_registration_supported() && !is_known() {
        return Some(registration.of_controller(node));
    }
    let has_no_directories = || image.broker(node.id).is_some_and(|broker| broker.directories.is_empty());
    if version.is_directory_assignment_supported() && has_no_directories() {
        info!(target: "org.apache.kafka.image.publisher.BrokerRegistrationTracker", "[BrokerRegistrationTracker id={}] Current directory set is empty, but MV supports JBOD. Resending broker registration.", node.id);
        return Some(registration.of_broker(node));
    }
    None
}

/// Registers again whenever the registration is missing from the metadata. Returns when that can no longer happen.
pub(crate) async fn keep_registered(node: Arc<Node>, registration: Registration) {
    let timeout_ms = node.config.controller.initial_registration_timeout_ms;
    // A sole voter publishes no metadata before its first request, and serves only super users until it is registered.
    // Send a request here, because a controller-only node might never receive one.
    if !node.config.roles.broker && node.controller.is_own_active() {
        node.controller.describe_quorum().await;
    }
    let mut is_registered = false;
    loop {
        let image = node.metadata.image_full();
        // Do not replace another process's registration. Two processes with the same id would otherwise do so forever.
        let is_taken = is_registered && image.controller(node.id).is_some();
        if let Some(request) = missing_registration(&image, &node, &registration).filter(|_| !is_taken) {
            if let Err(error) = node.controller.request_until_applied(request, timeout_ms).await {
                warn!(
                    target: "kafka.server.BrokerLifecycleManager",
                    "[BrokerLifecycleManager id={}] Unable to register: {error}. The cluster metadata has no current \
                     registration of this node, so this is retried. If it keeps failing, check the log of the active \
                     controller.",
                    node.id
                );
                time::sleep(RETRY).await;
            }
            continue;
        }
        is_registered = image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported());
        if is_registered && !node.config.roles.controller || !node.metadata.wait_applied(image.last_offset() + 1).await
        {
            return;
        }
    }
}
