//! Configuration: the definitions of all settings of Apache Kafka 4.4.0, and their parsing and validation.
//!
//! Each file uses only those before it in this list.
//! - The table: [`def`] (its types), [`generated`] (its rows), [`table`] (look-ups), [`effect`] (what a key does here),
//!   [`documentation`] (Kafka's texts). [`schema_validation`] has the five topic keys that are Confluent's.
//!   [`secrets`] says whose values are hidden.
//! - Values: [`value`] (parsing and validation with Kafka's texts), [`values`] (every key's parsed value), [`keys`]
//!   (keys as constants), [`listeners`], `releases` (the topic settings of older releases), [`topic`], [`group`].
//! - Sources: [`properties`] (the form of files), [`layers`] (file, environment, overrides), [`providers`],
//!   [`unapplied`] (whether a setting that the node ignores matters).
//! - A node: [`broker_config`] (its typed configuration), `memory` (the sizes of its budgets),
//!   `validate` (rules over several settings), `parse`, `unsupported`
//!   (settings that prevent startup), [`notices`] (startup warnings), [`explain`] (`ottla config`), `first_file` (what
//!   an incomplete file needs), `problems` (all errors at once).
//! - A running node: `reconfiguration` (which changes it rejects), [`dynamic`] (what changes), [`describe`]
//!   (DescribeConfigs).
//! - [`strict`] has the rules of `--strict`.
//! - [`address`] parses `HOST:PORT` outside Kafka's settings.
//!
//! Pure: files and the environment are handed in. Runs on whatever thread calls it.
//!
//! Invariant: a text that a client can see is Kafka's own.

pub mod address;
pub mod broker_config;
pub mod def;
pub mod describe;
#[cfg(test)]
mod docs;
pub mod documentation;
pub mod dynamic;
pub mod effect;
pub mod explain;
mod first_file;
pub mod generated;
#[cfg(test)]
mod golden_tests;
pub mod group;
pub mod keys;
pub mod layers;
pub mod listeners;
pub mod memory;
pub mod notices;
mod parse;
mod problems;
pub mod properties;
pub mod providers;
mod reconfiguration;
mod redaction;
pub mod releases;
pub mod schema_validation;
pub mod secrets;
pub mod strict;
pub mod table;
#[cfg(test)]
mod tests;
pub mod topic;
pub mod unapplied;
mod unsupported;
mod validate;
pub mod value;
mod values;

pub use broker_config::{BrokerConfig, RACK_AWARE_SELECTOR, STORAGE_URL};
pub use def::{ConfigDef, Scope, Type};
pub use effect::Effect;
pub use layers::{LOG_DIR_MARGIN, Origin, Settings, Sources, VOLUME_VARIABLE};
pub use listeners::{Endpoint, SecurityProtocol, host_and_port};
pub use topic::{TopicDefaults, TopicOverrides, TopicSettings};
pub use value::{ConfigError, Value};
pub use values::{Key, Values};
