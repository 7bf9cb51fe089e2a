//! IncrementalAlterConfigs (key 44), versions 0–1.
//!
//! Behaviour
//! - A resource that occurs twice, a key that occurs twice in a resource, a null value: INVALID_REQUEST, as the broker
//!   says before it asks the controller.
//! - The controller decides changes of topics, groups and client metrics. For a broker resource (this broker, or "" for
//!   all), this broker first validates the complete resulting configuration. This node applies a change before it
//!   responds.
//! - A broker logger resource changes the log levels of this process, until the process exits.
//! Versions
//! - 1: flexible.

use super::altering_configs::{Alteration, Form, RequestedChange, alter};
use super::{Forwarding, RequestContext, text, typed_api};
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use ottla_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

typed_api!("IncrementalAlterConfigs", 0..=1, IncrementalAlterConfigsRequest, handle, Forwarding::HandledByBroker; AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster, ClusterAction Cluster);

async fn handle(context: RequestContext, request: IncrementalAlterConfigsRequest) -> IncrementalAlterConfigsResponse {
    let alterations = request.resources.iter().map(|resource| Alteration {
        resource: ConfigResource::new(resource.resource_type, resource.resource_name.as_str()),
        changes: resource
            .configs
            .iter()
            .map(|config| RequestedChange {
                name: config.name.to_string(),
                op: config.config_operation,
                value: config.value.as_ref().map(|v| v.to_string()),
            })
            .collect(),
    });
    let results = alter(&context, Form::Incremental, alterations.collect(), request.validate_only).await;
    let responses = results.into_iter().map(|(resource, error)| {
        AlterConfigsResourceResponse::default()
            .with_error_code(error.error.code())
            .with_error_message(error.message.map(text))
            .with_resource_type(resource.resource_type)
            .with_resource_name(text(resource.name))
    });
    IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
}
