//! The requests that several commands send.

use super::error::Error;
use super::output::error_text;
use crate::image::bootstrap;
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_client::{Request, text};
use ottla_metadata::requests::OpType;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest, MetadataResponse};
use std::time::{Duration, Instant};

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn metadata(servers: &str) -> Result<MetadataResponse, Error> {
    bootstrap::metadata(servers, TIMEOUT).map_err(|error| request_failed(servers, error))
}

/// Fetches the metadata, and retries until the timeout, because an init container may start before its broker.
pub(super) fn wait_for_metadata(servers: &str) -> Result<MetadataResponse, Error> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match metadata(servers) {
            Err(_) if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}

pub(super) fn find_topic<'a>(metadata: &'a MetadataResponse, name: &str) -> Option<&'a MetadataResponseTopic> {
    metadata.topics.iter().find(|topic| topic.name.as_ref().is_some_and(|it| it.as_str() == name))
}

/// Returns the settings of the first resource that the broker can describe.
pub(super) fn describe_configs(
    servers: &str,
    kind: Kind,
    names: &[String],
) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
    let template = DescribeConfigsResource::default().with_resource_type(kind as i8).with_configuration_keys(None);
    let resources = names.iter().map(|name| template.clone().with_resource_name(text(name)));
    let response = send(servers, &DescribeConfigsRequest::default().with_resources(resources.collect()))?;
    match response.results.into_iter().min_by_key(|it| it.error_code != codes::NONE) {
        Some(result) if result.error_code == codes::NONE => Ok(result.configs),
        Some(result) => Err(Error::Rejected(error_text(result.error_code, result.error_message.as_deref()))),
        None => Err(Error::Rejected(error_text(codes::BROKER_NOT_AVAILABLE, None))),
    }
}

/// Returns the settings of the broker at `server`. A broker describes only itself, and its id is not known here.
pub(super) fn describe_broker(
    server: &str,
    metadata: &MetadataResponse,
) -> Result<Vec<DescribeConfigsResourceResult>, Error> {
    describe_configs(server, Kind::Broker, &Vec::from_iter(metadata.brokers.iter().map(|it| it.node_id.0.to_string())))
}

pub(super) fn alter_request(
    kind: Kind,
    names: &[&str],
    changes: &[(OpType, &str, &str)],
) -> IncrementalAlterConfigsRequest {
    let configs = changes.iter().map(|&(operation, name, value)| {
        AlterableConfig::default()
            .with_config_operation(operation as i8)
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let template = AlterConfigsResource::default().with_resource_type(kind as i8).with_configs(configs.collect());
    let resources = names.iter().map(|name| template.clone().with_resource_name(text(name)));
    IncrementalAlterConfigsRequest::default().with_resources(resources.collect())
}

pub(super) fn send<R: Request<Response: Send> + Sync>(servers: &str, request: &R) -> Result<R::Response, Error> {
    bootstrap::send(servers, request, TIMEOUT).map_err(|error| request_failed(servers, error))
}

fn request_failed(servers: &str, error: ottla_client::Error) -> Error {
    Error::Request { servers: ottla_config::secrets::shown_address(servers), reason: error.message }
}
