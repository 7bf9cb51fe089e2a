//! Collects the dynamic settings from the metadata image, and describes them for DescribeConfigs with the definitions
//! in `ottla_config`.

use super::config::NodeConfig;
use crate::telemetry::loggers::{Level, PROCESS};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::ConfigError;
use ottla_config::describe::{self, ConfigSource, DescribedConfig};
use ottla_config::dynamic::DynamicConfigs;
use ottla_metadata::image::{ConfigResource, Configs, MetadataImage};
use std::collections::BTreeMap;

type Map = BTreeMap<String, String>;

fn map(configs: Option<&Configs>) -> Map {
    configs.into_iter().flatten().map(|(k, v)| (k.clone(), v.clone())).collect()
}

fn invalid(error: ConfigError) -> ApiError {
    ApiError::new(KafkaError::InvalidConfig, error.0)
}

/// The dynamic settings of a broker and of all brokers.
#[derive(Debug)]
pub struct DynamicMaps {
    pub broker: Map,
    pub cluster: Map,
}

impl DynamicMaps {
    pub fn of(node_id: i32, image: &MetadataImage) -> DynamicMaps {
        DynamicMaps { broker: map(image.broker_configs(node_id)), cluster: map(image.cluster_configs()) }
    }

    pub fn configs(&self) -> DynamicConfigs<'_> {
        DynamicConfigs { broker: &self.broker, cluster: &self.cluster }
    }
}

fn with_dynamic<R>(config: &NodeConfig, image: &MetadataImage, f: impl FnOnce(DynamicConfigs<'_>) -> R) -> R {
    f(DynamicMaps::of(config.node_id, image).configs())
}

/// Describes every setting of a topic.
pub fn topic(config: &NodeConfig, image: &MetadataImage, name: &str) -> Result<Vec<DescribedConfig>, ApiError> {
    let mut overrides = map(image.topic_configs(name));
    ottla_storage::remote_log::metadata_topic::pin(name, &mut overrides);
    with_dynamic(config, image, |dynamic| describe::topic(&config.broker, dynamic, &overrides)).map_err(invalid)
}

/// Describes every setting of a topic that was just created with `overrides`, as CreateTopics returns them.
pub fn topic_entries(config: &NodeConfig, image: &MetadataImage, overrides: &Map) -> Vec<DescribedConfig> {
    with_dynamic(config, image, |dynamic| describe::created_topic(&config.broker, dynamic, overrides))
}

/// Describes every setting of this broker.
pub(crate) fn broker(config: &NodeConfig, image: &MetadataImage) -> Vec<DescribedConfig> {
    let mut entries = with_dynamic(config, image, |dynamic| describe::broker(&config.broker, dynamic));
    super::redpanda::describe_override(config, image, &mut entries);
    entries
}

/// Describes the settings that are configured for all brokers.
pub(crate) fn cluster(config: &NodeConfig, image: &MetadataImage) -> Vec<DescribedConfig> {
    with_dynamic(config, image, |dynamic| describe::cluster(&config.broker, dynamic))
}

/// Describes every setting of a group.
pub(crate) fn group(config: &NodeConfig, image: &MetadataImage, name: &str) -> Result<Vec<DescribedConfig>, ApiError> {
    let overrides = map(image.configs(&ConfigResource::new(ConfigResource::GROUP, name)));
    with_dynamic(config, image, |dynamic| describe::group(&config.broker, dynamic, &overrides)).map_err(invalid)
}

/// Describes every setting of a client metrics subscription.
pub(crate) fn client_metrics(image: &MetadataImage, name: &str) -> Result<Vec<DescribedConfig>, ApiError> {
    let overrides = map(image.configs(&ConfigResource::new(ConfigResource::CLIENT_METRICS, name)));
    describe::client_metrics(&overrides).map_err(invalid)
}

/// Every logger of this process with its level. Types are not reported, as in Kafka.
pub(crate) fn broker_loggers() -> Vec<DescribedConfig> {
    let described = |(name, level): (String, Level)| DescribedConfig {
        name,
        value: Some(level.name().to_owned()),
        source: ConfigSource::DynamicBrokerLogger,
        read_only: false,
        sensitive: false,
        synonyms: Vec::new(),
        type_code: 0,
    };
    PROCESS.list().into_iter().map(described).collect()
}

/// `ConfigResource.Type` by its number, as Java prints it.
pub(crate) fn resource_type_name(id: i8) -> &'static str {
    match id {
        2 => "TOPIC",
        4 => "BROKER",
        8 => "BROKER_LOGGER",
        16 => "CLIENT_METRICS",
        32 => "GROUP",
        _ => "UNKNOWN",
    }
}
