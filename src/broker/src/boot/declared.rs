//! Reads the topics, schemas and records to create at startup, from `--topic`, `--seed` and their variables.

use super::config::{configuration, is_sole_controller};
use super::error::{StartError, failed};
use super::options::Options;
use crate::http::schema_registry::LEVEL_VARIABLE;
use crate::seed::{self, Sources};
use ottla_base::clock::Clock;
use ottla_config::{BrokerConfig, VOLUME_VARIABLE};
use ottla_registry::settings::CompatibilityLevel;
use ottla_server::node::config::NodeConfig;
use ottla_server::testing::state::seeds::Seed;
use std::path::Path;
use tracing::warn;

/// Reads and validates the declared topics, schemas and records, and logs the warnings. A controller-only node ignores
/// the declarations. If the seed enables the schema registry and `options` has no address for it, one is added.
pub(super) fn load(options: &mut Options, config: &NodeConfig) -> Result<Seed, StartError> {
    if !config.roles.broker {
        return Ok(Seed::default());
    }
    let (seed, warnings) = read(options, config, is_alone(config).then_some(1))?;
    warnings.iter().for_each(|warning| warn!("{warning}"));
    if seed.declared.enables_registry {
        // `ottla run` and the test packages set the ephemeral id, and their brokers run side by side.
        let uses_free_ports = options.port == Some(0) || options.ephemeral_id.is_some();
        options.schema_registry.get_or_insert_with(|| seed::registry_port(uses_free_ports));
    }
    Ok(seed)
}

/// Validates the declarations before a development cluster is prepared. Its nodes report configuration errors.
///
/// Returns the warnings, because the nodes write theirs only to log files.
pub fn validate_declared(options: &Options, brokers: i16) -> Result<Vec<String>, StartError> {
    configuration(options)
        .map_or(Ok(Vec::new()), |config| read(options, &config, Some(brokers)).map(|(_, warnings)| warnings))
}

/// Returns whether this is expected to be the only broker. Other brokers can join even a sole controller, so the
/// replication factor of the offsets topic must also be 1.
pub(super) fn is_alone(config: &NodeConfig) -> bool {
    is_sole_controller(config) && config.groups.offsets_topic_replication_factor == 1
}

fn read(options: &Options, config: &BrokerConfig, brokers: Option<i16>) -> Result<(Seed, Vec<String>), StartError> {
    // `kafka-server-start` normally ignores `KAFKA_*` variables. The image starts the node with that script, and cannot
    // convert these variables to properties, so in the image they are still read.
    let is_read = !options.ignores_variables || options.variable(VOLUME_VARIABLE).is_some();
    let of_kafka = |name| options.variable(name).filter(|_| is_read);
    // An invalid compatibility level is rejected elsewhere during startup.
    let level = options.variable(LEVEL_VARIABLE).and_then(|text| CompatibilityLevel::parse(text).ok());
    let sources = Sources {
        topics: &options.topics,
        seed: options.seed.as_deref().or(options.variable(seed::VARIABLE).map(Path::new)),
        variable: of_kafka(seed::TOPICS_VARIABLE),
        separators: of_kafka(seed::SEPARATOR_VARIABLE),
        config,
        brokers,
        registry: options.schema_registry.as_ref().map(|_| level.unwrap_or_default()),
        now_ms: options.clock.clone().unwrap_or_default().now().wall_ms,
    };
    seed::load(&sources, level.unwrap_or_default()).map_err(failed)
}
