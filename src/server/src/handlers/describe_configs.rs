//! DescribeConfigs (key 32), versions 1–4.
//!
//! Behaviour
//! - Every setting of a resource with value, source, type and synonyms, as Kafka's ConfigHelper.
//! - A broker is described under its own id, or under "" for what was set for all brokers. Broker loggers are those of this
//!   process' log.
//! Versions
//! - 1: synonyms. 3: types and documentation, which is Kafka's text.

use super::encoded_list::{EncodedList, Position};
use super::{
    INVALID_REQUEST_TEXT, RESPONSE_TOO_LARGE, RequestContext, ResponseBudget, owner_of_config, text, typed_api,
    with_default_message,
};
use crate::node::configs;
use crate::testing::intercept::{Access, View};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::describe::{DescribedConfig, Selection};
use ottla_config::{Scope, documentation};
use ottla_controller::topics::validate_topic_name;
use ottla_metadata::acl::Operation;
use ottla_metadata::image::ConfigResource;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use ottla_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

typed_api!(#[frequent] "DescribeConfigs", 1..=4, DescribeConfigsRequest, handle; DescribeConfigs Topic, DescribeConfigs Group, DescribeConfigs Cluster);

const DENIALS: [KafkaError; 3] = [
    KafkaError::TopicAuthorizationFailed,
    KafkaError::GroupAuthorizationFailed,
    KafkaError::ClusterAuthorizationFailed,
];

async fn handle(context: RequestContext, request: DescribeConfigsRequest) -> EncodedList {
    let version = context.version();
    let mut response = EncodedList::new(&context, &DescribeConfigsResponse::default());
    // Kafka throws on a type that it does not know, and then answers every resource alike.
    let malformed = request.resources.iter().any(|r| configs::resource_type_name(r.resource_type) == "UNKNOWN");
    let mut budget = ResponseBudget::new(&context);
    for resource in &request.resources {
        let mut out = DescribeConfigsResult::default();
        out.resource_type = resource.resource_type;
        out.resource_name = resource.resource_name.clone();
        let described = if malformed {
            Err(ApiError::new(KafkaError::InvalidRequest, INVALID_REQUEST_TEXT))
        } else if !budget.is_left().await {
            Err(ApiError::new(KafkaError::InvalidRequest, RESPONSE_TOO_LARGE))
        } else {
            describe(&context, &request, resource)
        };
        match described {
            Err(error) => {
                out.error_code = error.error.code();
                out.error_message = Some(text(error.message.unwrap_or_default()));
            }
            Ok(entries) => {
                // Kafka says "" here, never null.
                out.error_message = Some(text(""));
                let mut bytes = 0;
                let configs = entries.into_iter().map(|entry| {
                    let documentation = documented(resource.resource_type, &entry.name, &request);
                    let text_bytes = documentation.as_ref().map_or(0, String::len);
                    bytes += weight(&entry, request.include_synonyms) + text_bytes;
                    convert(entry, documentation, request.include_synonyms, version)
                });
                out.configs = configs.collect();
                budget.use_up(bytes);
            }
        }
        // Kafka lists the denied resources last.
        let is_denied = DENIALS.iter().any(|denial| denial.code() == out.error_code);
        response.add_at(if is_denied { Position::Late } else { Position::Early }, &out);
        // A broker has hundreds of entries, so yield to other tasks in between. A topic takes only microseconds.
        match resource.resource_type {
            ConfigResource::TOPIC => tokio::task::consume_budget().await,
            _ => tokio::task::yield_now().await,
        }
    }
    response
}

/// Returns the entries that the request asks for.
fn describe(
    context: &RequestContext,
    request: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribedConfig>, ApiError> {
    let (kind, name) = (resource.resource_type, resource.resource_name.as_str());
    context.authorize(Operation::DescribeConfigs, owner_of_config(kind, name)).map_err(with_default_message)?;
    let node = context.node();
    let view = View::describing(context, (kind == ConfigResource::TOPIC).then_some(Access::Settings(name)));
    let image = view.image();
    let invalid = |message: String| ApiError::new(KafkaError::InvalidRequest, message);
    let keys = resource.configuration_keys.as_deref().unwrap_or_default();
    let has_key = |name: &str| keys.is_empty() || keys.iter().any(|key| key.as_str() == name);
    let selection = Selection { has_key: &has_key, has_synonyms: request.include_synonyms };
    let mut entries = match kind {
        ConfigResource::TOPIC => {
            validate_topic_name(name)?;
            if image.topic(name).is_none() {
                return Err(ApiError::bare(KafkaError::UnknownTopicOrPartition));
            }
            return configs::topic(node, image, name, selection);
        }
        ConfigResource::BROKER if name.is_empty() => Ok(configs::cluster(&node.config, image)),
        ConfigResource::BROKER => match name.parse::<i32>() {
            Ok(id) if id == node.id => return Ok(configs::broker(node, image, selection)),
            Ok(_) => {
                Err(invalid(format!("Unexpected broker id, expected {} or empty string, but received {name}", node.id)))
            }
            Err(_) => Err(invalid(format!("Broker id must be an integer, but it is: {name}"))),
        },
        ConfigResource::CLIENT_METRICS if name.is_empty() => {
            Err(invalid("Client metrics subscription name must not be empty".into()))
        }
        ConfigResource::CLIENT_METRICS => configs::client_metrics(image, name),
        ConfigResource::GROUP if name.is_empty() => Err(invalid("Group name must not be empty".into())),
        ConfigResource::GROUP => configs::group(&node.config, image, name),
        ConfigResource::BROKER_LOGGER if name.is_empty() => Err(invalid("Broker id must not be empty".into())),
        ConfigResource::BROKER_LOGGER => match name.parse::<i32>() {
            Ok(id) if id == node.id => Ok(configs::broker_loggers()),
            Ok(_) => Err(invalid(format!("Unexpected broker id, expected {} but received {name}", node.id))),
            Err(_) => Err(invalid(format!("Broker id must be an integer, but it is: {name}"))),
        },
        _ => Err(invalid(INVALID_REQUEST_TEXT.into())),
    }?;
    entries.retain(|entry| has_key(&entry.name));
    Ok(entries)
}

fn documented(kind: i8, key: &str, request: &DescribeConfigsRequest) -> Option<String> {
    let scope = match kind {
        ConfigResource::TOPIC => Scope::Topic,
        ConfigResource::BROKER => Scope::Broker,
        ConfigResource::GROUP => Scope::Group,
        ConfigResource::CLIENT_METRICS => Scope::ClientMetrics,
        // Kafka leaves the field of a logger at its default, whether documentation is asked for or not.
        _ => return Some(String::new()),
    };
    request.include_documentation.then(|| documentation::of(scope, key)).flatten()
}

/// Estimates the memory that one entry takes.
fn weight(entry: &DescribedConfig, with_synonyms: bool) -> usize {
    let texts = entry.name.len() + entry.value.as_ref().map_or(0, String::len);
    let synonyms = if with_synonyms { entry.synonyms.len() } else { 0 };
    (1 + synonyms) * (256 + texts)
}

fn convert(
    entry: DescribedConfig,
    documentation: Option<String>,
    with_synonyms: bool,
    version: i16,
) -> DescribeConfigsResourceResult {
    let mut out = DescribeConfigsResourceResult::default();
    out.name = text(entry.name);
    out.value = entry.value.map(text);
    out.read_only = entry.read_only;
    out.config_source = entry.source as i8;
    out.is_sensitive = entry.sensitive;
    if with_synonyms {
        let synonyms = entry.synonyms.into_iter().map(|synonym| {
            DescribeConfigsSynonym::default()
                .with_name(text(synonym.name))
                .with_value(synonym.value.map(text))
                .with_source(synonym.source as i8)
        });
        out.synonyms = synonyms.collect();
    }
    if version >= 3 {
        out.config_type = entry.type_code;
        out.documentation = documentation.map(text);
    }
    out
}
