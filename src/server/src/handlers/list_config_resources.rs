//! ListConfigResources (key 74), versions 0–1.
//!
//! Behaviour
//! - The response lists the existing topics and brokers, and the groups and client metrics subscriptions that have a
//!   configuration. Each broker is also listed as a broker logger. A request without types lists all types. A type that
//!   the version does not support fails the request with UNSUPPORTED_VERSION.
//! Versions
//! - 0: client metrics subscriptions only (ListClientMetricsResources). 1: every type (KIP-1142).

use super::{RequestContext, order, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::list_config_resources_response::ConfigResource as Listed;
use ottla_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

typed_api!(#[frequent] "ListConfigResources", 0..=1, ListConfigResourcesRequest, handle; DescribeConfigs Cluster else list_config_resources);

async fn handle(context: RequestContext, request: ListConfigResourcesRequest) -> ListConfigResourcesResponse {
    let supported: &[i8] = match context.version() {
        0 => &[ConfigResource::CLIENT_METRICS],
        _ => &[
            ConfigResource::TOPIC,
            ConfigResource::BROKER,
            ConfigResource::BROKER_LOGGER,
            ConfigResource::CLIENT_METRICS,
            ConfigResource::GROUP,
        ],
    };
    let mut response = ListConfigResourcesResponse::default();
    if request.resource_types.iter().any(|kind| !supported.contains(kind)) {
        return response.with_error_code(KafkaError::UnsupportedVersion.code());
    }
    let wanted = |kind: i8| {
        supported.contains(&kind) && (request.resource_types.is_empty() || request.resource_types.contains(&kind))
    };
    let image = context.node().metadata.image();
    let mut list = |kind: i8, name: String| {
        response.config_resources.push(Listed::default().with_resource_name(text(name)).with_resource_type(kind));
    };
    for kind in [ConfigResource::GROUP, ConfigResource::CLIENT_METRICS] {
        if wanted(kind) {
            let set = image.config_resources().filter(|(r, configs)| r.resource_type == kind && !configs.is_empty());
            set.for_each(|(resource, _)| list(kind, resource.name.clone()));
        }
    }
    for kind in [ConfigResource::BROKER_LOGGER, ConfigResource::BROKER] {
        if wanted(kind) {
            // Include fenced brokers, because they can be configured too.
            let here = image.brokers().filter(|b| b.listeners.contains_key(&*context.connection.listener));
            here.for_each(|broker| list(kind, broker.id.to_string()));
        }
    }
    if wanted(ConfigResource::TOPIC) {
        image.topic_names().for_each(|name| list(ConfigResource::TOPIC, name.to_owned()));
    }
    order::config_resources(&mut response);
    response
}
