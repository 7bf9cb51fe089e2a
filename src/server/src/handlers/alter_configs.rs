//! AlterConfigs (key 33), versions 0–2: the older form, which replaces a resource's entire configuration.
//!
//! Behaviour
//! - What is not named goes back to its default. Otherwise as IncrementalAlterConfigs.
//! - Broker loggers: INVALID_REQUEST, as in Kafka.
//! Versions
//! - 2: flexible.

use super::altering_configs::{Alteration, Form, RequestedChange, alter};
use super::{Forwarding, RequestContext, text, typed_api};
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use ottla_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse};

typed_api!("AlterConfigs", 0..=2, AlterConfigsRequest, handle, Forwarding::HandledByBroker; AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster);

async fn handle(context: RequestContext, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let alterations = request.resources.iter().map(|resource| Alteration {
        resource: ConfigResource::new(resource.resource_type, resource.resource_name.as_str()),
        changes: resource
            .configs
            .iter()
            .map(|config| RequestedChange {
                name: config.name.to_string(),
                op: 0,
                value: config.value.as_ref().map(|v| v.to_string()),
            })
            .collect(),
    });
    let results = alter(&context, Form::Complete, alterations.collect(), request.validate_only).await;
    let responses = results.into_iter().map(|(resource, error)| {
        AlterConfigsResourceResponse::default()
            .with_error_code(error.error.code())
            .with_error_message(error.message.map(text))
            .with_resource_type(resource.resource_type)
            .with_resource_name(text(resource.name))
    });
    AlterConfigsResponse::default().with_responses(responses.collect())
}
