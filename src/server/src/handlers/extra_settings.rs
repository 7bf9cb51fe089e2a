//! Rejects the topic settings that Apache Kafka does not have, in strict mode.
//!
//! Handlers check this instead of the controller, because seeds and snapshots must still be able to set them.

use crate::node::Node;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::strict::Leniency;
use ottla_config::{schema_validation, table};

/// Checks the names of the settings that a client sets on a topic.
pub(super) fn check<'a>(node: &Node, mut names: impl Iterator<Item = &'a str>) -> Result<(), ApiError> {
    if node.config.strictness().allows(Leniency::ExtraTopicSettings) {
        return Ok(());
    }
    match names.find(|name| schema_validation::find(name).is_some() || *name == table::SEEDING.name) {
        Some(name) => Err(ApiError::new(KafkaError::InvalidConfig, format!("Unknown topic config name: {name}"))),
        None => Ok(()),
    }
}
