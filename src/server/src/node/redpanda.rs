//! What differs on a node that the image's `redpanda start` has configured.
//!
//! Redpanda can switch automatic topic creation at runtime, but Kafka cannot. `rpk` stores the choice as a custom
//! cluster-wide setting, so it is authorized, replicated and persisted like any other. All other nodes ignore that
//! setting, as Kafka does.

use super::config::NodeConfig;
use ottla_config::describe::{ConfigSource, DescribedConfig, DescribedSynonym};
use ottla_config::keys;
use ottla_metadata::image::MetadataImage;

/// The name that `redpanda start` gives to the controller listener. It identifies such a node.
pub const CONTROLLER_LISTENER: &str = "RPC_CONTROLLER";
/// The custom setting that overrides `auto.create.topics.enable`.
pub const AUTO_CREATE_TOPICS: &str = "redpanda.auto_create_topics_enabled";

pub fn is_active(config: &NodeConfig) -> bool {
    config.is_controller_listener(CONTROLLER_LISTENER)
}

pub(crate) fn auto_create_override(config: &NodeConfig, image: &MetadataImage) -> Option<bool> {
    image.cluster_configs().filter(|_| is_active(config))?.get(AUTO_CREATE_TOPICS)?.parse().ok()
}

/// Makes a broker's description show the value that is in effect.
pub(super) fn describe_override(config: &NodeConfig, image: &MetadataImage, entries: &mut [DescribedConfig]) {
    if let Some(enabled) = auto_create_override(config, image)
        && let Some(entry) = entries.iter_mut().find(|it| it.name == keys::AUTO_CREATE_TOPICS_ENABLE.name)
    {
        entry.value = Some(enabled.to_string());
        entry.source = ConfigSource::DynamicDefaultBroker;
        let name = AUTO_CREATE_TOPICS.to_owned();
        entry.synonyms.insert(0, DescribedSynonym { name, value: entry.value.clone(), source: entry.source });
    }
}
