//! UnregisterController (key 94), version 0: a controller that will not come back leaves the metadata (KIP-1312).
//!
//! Behaviour
//! - It keeps its vote, if it has one. One that still runs registers again.

use super::unregister_broker::TIMEOUT_MS;
use super::{text, typed_api};
use crate::node::Node;
use crate::server::context::RequestContext;
use ottla_base::errors::ApiError;
use ottla_controller::check_controller_unregistration;
use ottla_metadata::features::{METADATA_VERSION, MetadataVersion};
use ottla_metadata::requests::Request;
use ottla_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};

typed_api!("UnregisterController", 94, 0..=0, UnregisterControllerRequest, handle; Alter Cluster else unregister_controller);

async fn handle(context: RequestContext, request: UnregisterControllerRequest) -> UnregisterControllerResponse {
    let mut response = UnregisterControllerResponse::default();
    if let Err(error) = unregister(context.node(), request.controller_id).await {
        response.error_code = error.error.code();
        response.error_message = error.message.map(text);
    }
    response
}

async fn unregister(node: &Node, controller_id: i32) -> Result<(), ApiError> {
    // A controller of an earlier release cannot read the question, and would be asked until the time is over.
    let oldest = node
        .metadata
        .image()
        .controllers()
        .filter_map(|c| c.supported_features.get(METADATA_VERSION))
        .map(|range| range.max)
        .min();
    let level = node.metadata.image().metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    check_controller_unregistration(oldest.map_or(level, |oldest| level.max(MetadataVersion(oldest))))?;
    node.controller.request_and_apply(Request::UnregisterController { controller_id }, TIMEOUT_MS).await.map(drop)
}
