//! Rejects the topic settings that Apache Kafka does not have, where a test would otherwise get another verdict.
//!
//! Handlers check this instead of the controller, because seeds and snapshots must still be able to set them.

use super::RequestContext;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::strict::Leniency;
use ottla_config::{schema_validation, table};
use ottla_diagnostics::Cause;

/// Checks the names of the settings that a client sets on a topic.
pub(super) fn check<'a>(context: &RequestContext, mut names: impl Iterator<Item = &'a str>) -> Result<(), ApiError> {
    let node = context.node();
    let is_of_validation = |name: &&str| schema_validation::find(name).is_some();
    let rejected = if !node.config.strictness().allows(Leniency::ExtraTopicSettings) {
        names.find(|name| is_of_validation(name) || *name == table::SEEDING.name)
    } else if node.config.settings.is_development() && !node.schemas.is_in_use() {
        names.find(is_of_validation).inspect(|name| {
            context.explain(Cause::Stated(format!(
                "Apache Kafka has no topic setting {name}, so a development node accepts it only with a schema \
                 registry. Start it with --schema-registry, or first register a schema with a separate registry"
            )));
        })
    } else {
        None
    };
    rejected.map_or(Ok(()), |name| {
        Err(ApiError::new(KafkaError::InvalidConfig, format!("Unknown topic config name: {name}")))
    })
}
