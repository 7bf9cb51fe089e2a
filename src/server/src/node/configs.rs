//! Collects the dynamic settings from the metadata image, and describes them for DescribeConfigs with the definitions
//! in `ottla_config`.

use super::Node;
use super::config::NodeConfig;
use crate::telemetry::loggers::{Level, PROCESS};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::sync::Mutex;
use ottla_config::ConfigError;
use ottla_config::describe::{self, ConfigSource, DescribedConfig, Selection, Topics};
use ottla_config::dynamic::DynamicConfigs;
use ottla_metadata::image::{ConfigResource, Configs, MetadataImage};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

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

    fn are_those_of(&self, node_id: i32, image: &MetadataImage) -> bool {
        self.broker.iter().eq(image.broker_configs(node_id).into_iter().flatten())
            && self.cluster.iter().eq(image.cluster_configs().into_iter().flatten())
    }

    pub fn configs(&self) -> DynamicConfigs<'_> {
        DynamicConfigs { broker: &self.broker, cluster: &self.cluster }
    }
}

fn with_dynamic<R>(config: &NodeConfig, image: &MetadataImage, f: impl FnOnce(DynamicConfigs<'_>) -> R) -> R {
    f(DynamicMaps::of(config.node_id, image).configs())
}

/// Describes topics and this broker. What the descriptions share requires parsing the broker's entire configuration, so
/// it is kept until a dynamic setting changes.
#[derive(Default)]
pub struct Descriptions(Mutex<Option<Arc<Shared>>>);

struct Shared {
    dynamic: DynamicMaps,
    topics: OnceLock<Topics>,
    broker: OnceLock<Vec<DescribedConfig>>,
}

impl fmt::Debug for Descriptions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Descriptions").finish_non_exhaustive()
    }
}

fn shared(node: &Node, image: &MetadataImage) -> Arc<Shared> {
    let mut kept = node.descriptions.0.lock();
    kept.take_if(|it| !it.dynamic.are_those_of(node.config.node_id, image));
    Arc::clone(kept.get_or_insert_with(|| {
        let dynamic = DynamicMaps::of(node.config.node_id, image);
        Arc::new(Shared { dynamic, topics: OnceLock::new(), broker: OnceLock::new() })
    }))
}

/// Describes the selected settings of a topic.
pub fn topic(
    node: &Node,
    image: &MetadataImage,
    name: &str,
    selection: Selection<'_>,
) -> Result<Vec<DescribedConfig>, ApiError> {
    let shared = shared(node, image);
    let topics = shared.topics.get_or_init(|| Topics::new(&node.config.broker, shared.dynamic.configs()));
    let mut overrides = map(image.topic_configs(name));
    ottla_storage::remote_log::metadata_topic::pin(name, &mut overrides);
    topics.describe(&overrides, selection).map_err(invalid)
}

/// Describes every setting of a topic that was just created with `overrides`, as CreateTopics returns them.
pub fn topic_entries(config: &NodeConfig, image: &MetadataImage, overrides: &Map) -> Vec<DescribedConfig> {
    with_dynamic(config, image, |dynamic| describe::created_topic(&config.broker, dynamic, overrides))
}

/// Describes the selected settings of this broker.
pub(crate) fn broker(node: &Node, image: &MetadataImage, selection: Selection<'_>) -> Vec<DescribedConfig> {
    let shared = shared(node, image);
    let all = shared.broker.get_or_init(|| describe::broker(&node.config.broker, shared.dynamic.configs()));
    let selected = all.iter().filter(|it| (selection.has_key)(&it.name)).map(|it| {
        let synonyms = if selection.has_synonyms { it.synonyms.clone() } else { Vec::new() };
        DescribedConfig { name: it.name.clone(), value: it.value.clone(), synonyms, ..*it }
    });
    let mut entries = Vec::from_iter(selected);
    super::redpanda::describe_override(&node.config, image, &mut entries);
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
