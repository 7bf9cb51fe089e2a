//! ControllerRegistration (key 70), version 0: a controller of another process reports what it supports (KIP-919).

use super::{RequestContext, text, typed_api};
use ottla_metadata::requests::{RegisterController, Request};
use ottla_metadata::{Endpoint, VersionRange};
use ottla_protocol::messages::{ControllerRegistrationRequest, ControllerRegistrationResponse};

typed_api!("ControllerRegistration", 0..=0, ControllerRegistrationRequest, handle; ClusterAction Cluster else controller_registration);

const TIMEOUT_MS: i32 = 10_000;

async fn handle(context: RequestContext, request: ControllerRegistrationRequest) -> ControllerRegistrationResponse {
    let listeners = request.listeners.iter().map(|l| {
        let endpoint = Endpoint { host: l.host.to_string(), port: l.port, security_protocol: l.security_protocol };
        (l.name.to_string(), endpoint)
    });
    let features = request
        .features
        .iter()
        .map(|f| (f.name.to_string(), VersionRange { min: f.min_supported_version, max: f.max_supported_version }));
    let asked = Request::RegisterController(RegisterController {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        listeners: listeners.collect(),
        features: features.collect(),
    });
    let mut response = ControllerRegistrationResponse::default();
    if let Err(error) = context.node().controller.request(asked, TIMEOUT_MS).await {
        response.error_code = error.error.code();
        response.error_message = error.message.map(text);
    }
    response
}
