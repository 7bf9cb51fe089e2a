//! The table of APIs, and codecs for those of which kafka-protocol is missing a version.
//!
//! Written by `scripts/generate` from the message schemas of Apache Kafka 4.4.0; do not edit.

#[cfg(test)]
pub(crate) mod crate_checks;
pub mod messages;
pub mod releases;
pub mod table;
