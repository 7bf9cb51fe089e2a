//! The definitions of dynamic configs, their validation and their records (`KafkaConfigSchema`,
//! `ControllerConfigurationValidator`).

use crate::topic_name::validate_topic_name;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::REMOTE_LOG_METADATA_TOPIC;
use ottla_config::broker_config::DeletedTopicsConfig;
use ottla_config::group::{self, ClientMetricsError};
use ottla_config::releases::TopicRules;
use ottla_config::{BrokerConfig, ConfigDef, Scope, TopicDefaults, Values, keys, table, topic};
use ottla_metadata::{ConfigResource, MetadataImage, VersionedRecord};
use ottla_record::generated::metadata::{ConfigRecord, MetadataRecord};
use std::collections::BTreeMap;

pub(crate) const MIN_INSYNC_REPLICAS: &str = keys::MIN_INSYNC_REPLICAS.name;
pub(crate) const UNCLEAN_LEADER_ELECTION_ENABLE: &str = keys::UNCLEAN_LEADER_ELECTION_ENABLE.name;

/// A config validation error. Its message is returned with INVALID_CONFIG.
pub(crate) type ConfigValidationError = ottla_config::ConfigError;

/// The config definitions, and this node's static values.
#[derive(Clone, Debug)]
pub struct ConfigSchema {
    /// Topic defaults from this node's properties file.
    pub topic_defaults: TopicDefaults,
    /// `remote.log.storage.system.enable`.
    pub remote_storage_enabled: bool,
    /// The node's static configuration, which supplies the bounds and defaults of group configs.
    pub broker: Values,
    pub deleted_topics: DeletedTopicsConfig,
}

impl ConfigSchema {
    pub fn of(config: &BrokerConfig) -> ConfigSchema {
        ConfigSchema {
            topic_defaults: config.topic_defaults.clone(),
            remote_storage_enabled: config.values.of(keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE),
            broker: config.values.clone(),
            deleted_topics: config.deleted_topics,
        }
    }

    /// Returns a setting's definition, for the resource types that Kafka's controller has definitions of. Others
    /// support no APPEND or SUBTRACT.
    pub(crate) fn def(resource_type: i8, key: &str) -> Option<&'static ConfigDef> {
        match resource_type {
            ConfigResource::TOPIC => table::find(Scope::Topic, key),
            ConfigResource::BROKER => table::find(Scope::Broker, key).or_else(|| table::find_dynamic_only(key)),
            _ => None,
        }
    }

    /// Returns the effective value of a topic setting (`KafkaConfigSchema.resolveEffectiveTopicConfig`). The order of
    /// precedence is topic, this node, cluster, properties file, default. The setting must have the same name at broker
    /// level.
    pub(crate) fn effective_topic_config(
        &self,
        image: &MetadataImage,
        node_id: i32,
        topic: &str,
        key: &str,
    ) -> Option<String> {
        let dynamic = [ConfigResource::topic(topic), ConfigResource::broker(node_id), ConfigResource::cluster()];
        if let Some(value) = dynamic.iter().find_map(|resource| image.config(resource, key)) {
            return Some(value.to_owned());
        }
        let default = || table::find(Scope::Topic, key).and_then(|d| d.default_text());
        self.topic_defaults.get(key).or_else(default).map(str::to_owned)
    }

    /// `min.insync.replicas` from the node's file.
    pub(crate) fn static_min_insync_replicas(&self) -> String {
        self.topic_defaults.get(MIN_INSYNC_REPLICAS).unwrap_or("1").to_owned()
    }

    /// Whether a stored setting has no effect, because only other Kafka releases accept it.
    pub(crate) fn is_dormant(&self, resource: &ConfigResource, key: &str, value: &str) -> bool {
        resource.resource_type == ConfigResource::TOPIC && self.topic_defaults.rules().is_dormant(key, value)
    }

    /// Validates a resource's name and its new configs (`ControllerConfigurationValidator.validate`).
    pub(crate) fn validate(
        &self,
        resource: &ConfigResource,
        new: &BTreeMap<String, String>,
        old: &BTreeMap<String, String>,
    ) -> Result<(), ApiError> {
        let invalid = |error: ConfigValidationError| ApiError::new(KafkaError::InvalidConfig, error.to_string());
        let bad = |text: &str| Err(ApiError::new(KafkaError::InvalidRequest, text));
        match resource.resource_type {
            // Brokers create this topic with settings that the oldest releases do not have.
            ConfigResource::TOPIC if resource.name == REMOTE_LOG_METADATA_TOPIC => {
                let defaults = self.topic_defaults.clone().with_rules(TopicRules::default());
                topic::validate(old, new, &defaults, self.remote_storage_enabled).map_err(invalid)
            }
            ConfigResource::TOPIC => {
                if resource.name.is_empty() {
                    return bad("Default topic resources are not allowed.");
                }
                validate_topic_name(&resource.name)?;
                topic::validate(old, new, &self.topic_defaults, self.remote_storage_enabled).map_err(invalid)
            }
            ConfigResource::BROKER => {
                if resource.name.is_empty() {
                    return Ok(());
                }
                match resource.name.parse::<i32>() {
                    Err(_) => bad("Unable to parse broker name as a base 10 number."),
                    Ok(id) if id < 0 => bad("Invalid negative broker ID."),
                    Ok(_) => Ok(()),
                }
            }
            ConfigResource::GROUP => {
                if resource.name.is_empty() {
                    return bad("Default group resources are not allowed.");
                }
                group::validate(new, &self.broker).map_err(invalid)
            }
            ConfigResource::CLIENT_METRICS => {
                group::validate_client_metrics(&resource.name, new).map_err(|error| match error {
                    ClientMetricsError::Request(text) => ApiError::new(KafkaError::InvalidRequest, text),
                    ClientMetricsError::Config(error) => invalid(error),
                })
            }
            ConfigResource::BROKER_LOGGER => bad("Unknown resource type BROKER_LOGGER"),
            _ => bad("Unknown resource type UNKNOWN"),
        }
    }
}

pub(crate) fn config_record(resource: &ConfigResource, name: String, value: Option<String>) -> VersionedRecord {
    let record =
        ConfigRecord { resource_type: resource.resource_type, resource_name: resource.name.clone(), name, value };
    VersionedRecord::new(MetadataRecord::Config(record), 0)
}
