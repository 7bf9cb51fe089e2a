//! The configuration in force for each topic, and its changes while the node runs.

use super::ReplicaManager;
use crate::replica::recovery;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_config::releases::{TopicRules, is_in_older_release};
use ottla_config::topic::{self, TopicOverrides};
use ottla_config::{BrokerConfig, TopicSettings, keys};
use ottla_metadata::image::{Configs, MetadataImage};
use ottla_storage::remote_log::metadata_topic;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl ReplicaManager {
    /// Resolves a topic's settings. An override that does not parse (it was written by something else) is ignored
    /// with a warning rather than taking the topic out of service.
    pub fn settings(&self, topic: &str, image: &MetadataImage) -> TopicSettings {
        self.settings_with(topic, image.topic_configs(topic))
    }

    pub(crate) fn settings_with(&self, topic: &str, configs: Option<&Configs>) -> TopicSettings {
        let mut overrides: TopicOverrides =
            configs.into_iter().flatten().map(|(k, v)| (k.clone(), v.clone())).collect();
        metadata_topic::pin(topic, &mut overrides);
        let defaults = self.defaults.read();
        let mut settings = match TopicSettings::resolve(&overrides, &defaults) {
            Ok(settings) => settings,
            Err(error) => {
                tracing::warn!(
                    "Ignoring an invalid setting of topic {topic}: {error}. The broker's default applies instead. \
                     Correct or delete the setting with kafka-configs."
                );
                TopicSettings::resolve(&valid_overrides(overrides, defaults.rules()), &defaults)
                    .unwrap_or_else(|_| self.config.topic_settings.clone())
            }
        };
        // Never tier the internal topics or `_schemas`, because brokers load them from their local disks.
        settings.tiering.take_if(|_| is_internal_topic(topic) || topic == ottla_registry::TOPIC);
        // Do not validate schemas in `__remote_log_metadata`: brokers write it with Produce, and its records have no
        // schema ids.
        settings.schema_validation.take_if(|_| topic == REMOTE_LOG_METADATA_TOPIC);
        settings
    }

    /// Applies changed configurations of topics.
    pub fn reconfigure<'a>(&self, topics: impl IntoIterator<Item = &'a str>, image: &MetadataImage) {
        let names: BTreeSet<&str> = topics.into_iter().collect();
        for name in names {
            self.throttles.set_topic(name, image);
            let Some(topic) = image.topic(name) else { continue };
            let settings = self.settings(name, image);
            for index in topic.partitions.keys() {
                if let Some(replica) = self.get(topic.id, *index) {
                    replica.configure(settings.clone());
                }
            }
        }
        // Wake the cleaner, because the new settings may make a log due for compaction.
        self.effects.changes.mark();
    }

    /// Applies the broker's changed configuration: the defaults of topics, the cleaner, cordoned directories.
    pub fn reconfigure_defaults(&self, config: &BrokerConfig) {
        *self.defaults.write() = config.topic_defaults.clone();
        self.cleaner.configure(config);
        self.recovery_threads.store(recovery::threads_per_directory(config), Ordering::Relaxed);
        self.effects.changes.mark();
        self.directories.cordon(config.values.of(keys::CORDONED_LOG_DIRS));
        let expiration_ms = config.logs.producer_id_expiration_ms;
        if self.producer_id_expiration_ms.swap(expiration_ms, Ordering::Relaxed) != expiration_ms {
            for replica in self.all() {
                replica.with_partition(|partition, _| partition.log_mut().set_producer_id_expiration_ms(expiration_ms));
            }
        }
    }
}

/// Returns `overrides` without the values that both the current release and `rules` reject. If a retention or cleanup
/// setting is invalid, the result retains all records.
pub(super) fn valid_overrides(mut overrides: TopicOverrides, rules: TopicRules) -> TopicOverrides {
    let is_valid = |name: &str, value: &str| {
        topic::parse_one(name, value).is_ok() || is_in_older_release(name) && rules.check(name, value).is_ok()
    };
    let decides = |name: &str| {
        [keys::topic::CLEANUP_POLICY, keys::topic::RETENTION_MS, keys::topic::RETENTION_BYTES].contains(&name)
    };
    let keeps_all = overrides.iter().any(|(name, value)| decides(name) && !is_valid(name, value));
    overrides.retain(|name, value| is_valid(name, value));
    if keeps_all {
        let everything = [
            (keys::topic::CLEANUP_POLICY, "delete"),
            (keys::topic::RETENTION_MS, "-1"),
            (keys::topic::RETENTION_BYTES, "-1"),
        ];
        overrides.extend(everything.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    overrides
}
