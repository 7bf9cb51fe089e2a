//! ListConfigResources (key 74), versions 0–1.
//!
//! Behaviour
//! - The response lists the existing topics and brokers, and the groups and client metrics subscriptions that have a
//!   configuration. Each broker is also listed as a broker logger. A request without types lists all types. A type that
//!   the version does not support fails the request with UNSUPPORTED_VERSION.
//! Versions
//! - 0: client metrics subscriptions only (ListClientMetricsResources). 1: every type (KIP-1142).

use super::encoded_list::EncodedList;
use super::{RequestContext, order, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::list_config_resources_response::ConfigResource as Listed;
use ottla_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse};

typed_api!(#[frequent] "ListConfigResources", 0..=1, ListConfigResourcesRequest, handle; DescribeConfigs Cluster else list_config_resources);

async fn handle(context: RequestContext, request: ListConfigResourcesRequest) -> EncodedList {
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
    let head = ListConfigResourcesResponse::default();
    if request.resource_types.iter().any(|kind| !supported.contains(kind)) {
        return EncodedList::new(&context, &head.with_error_code(KafkaError::UnsupportedVersion.code()));
    }
    let wanted = |kind: i8| {
        supported.contains(&kind) && (request.resource_types.is_empty() || request.resource_types.contains(&kind))
    };
    let image = context.node().metadata.image();
    let mut response = EncodedList::new(&context, &head);
    let mut list = |kind: i8, mut names: Vec<&str>| {
        order::config_resources(&mut names);
        let mut listed = Listed::default().with_resource_type(kind);
        for name in names {
            listed.resource_name = text(name);
            response.add(&listed);
        }
    };
    for kind in [ConfigResource::GROUP, ConfigResource::CLIENT_METRICS] {
        if wanted(kind) {
            let set = image.config_resources().filter(|(r, configs)| r.resource_type == kind && !configs.is_empty());
            list(kind, set.map(|(resource, _)| resource.name.as_str()).collect());
        }
    }
    for kind in [ConfigResource::BROKER_LOGGER, ConfigResource::BROKER] {
        if wanted(kind) {
            // Include fenced brokers, because they can be configured too.
            let here = image.brokers().filter(|b| b.listeners.contains_key(&*context.connection.listener));
            let ids = Vec::from_iter(here.map(|broker| broker.id.to_string()));
            list(kind, ids.iter().map(String::as_str).collect());
        }
    }
    if wanted(ConfigResource::TOPIC) {
        list(ConfigResource::TOPIC, image.topic_names().collect());
    }
    response
}
