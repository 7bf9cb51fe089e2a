//! Every request and response, in all its versions: kafka-protocol's, unless that is missing a version of the API.
//!
//! Written by `scripts/generate` from the message schemas of Apache Kafka 4.4.0; do not edit.

pub use kafka_protocol::messages::*;
