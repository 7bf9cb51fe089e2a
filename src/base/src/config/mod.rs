//! Configuration: one table of every key of Apache Kafka 4.4.0, and what is made of it.
//!
//! Modules in reading order: [`def`] (the shape of the table), [`generated`] (the table itself), [`keys`] (its keys as constants),
//! [`effect`] (what a key does
//! in this build), [`value`] (parsing and validation with Kafka's texts), [`layers`] (file, environment, overrides), `properties` (the form of
//! files), [`providers`] (values from other places),
//! [`values`] (every key's parsed value), [`listeners`], [`topic`], [`group`], [`broker`] (the node's typed configuration) and its
//! joint rules, [`notices`] (what a start says of it), [`dynamic`] (what changes while the node runs), [`reconfiguration`] (what a running node refuses), [`describe`]
//! (DescribeConfigs), [`explain`] (`ottla config`).
//!
//! Pure: nothing here opens a file or reads the environment; both are handed in. Runs on whatever thread calls it.
//! Invariant: a text that a client can see is Kafka's own.

pub mod broker;
pub mod def;
pub mod describe;
#[cfg(test)]
mod docs;
pub mod dynamic;
pub mod effect;
pub mod explain;
pub mod generated;
#[cfg(test)]
mod golden_tests;
pub mod group;
pub mod keys;
pub mod layers;
pub mod listeners;
pub mod notices;
mod parse;
pub mod properties;
pub mod providers;
mod reconfiguration;
pub mod table;
#[cfg(test)]
mod tests;
pub mod topic;
mod unsupported;
mod validate;
pub mod value;
pub mod values;

pub use broker::{BrokerConfig, RACK_AWARE_SELECTOR};
pub use def::{ConfigDef, Scope, Type};
pub use effect::Effect;
pub use layers::{Origin, Settings, Sources, VOLUME_VARIABLE};
pub use listeners::{Endpoint, SecurityProtocol};
pub use topic::{TopicDefaults, TopicOverrides, TopicSettings};
pub use value::{ConfigError, Value};
pub use values::{Key, Values};
