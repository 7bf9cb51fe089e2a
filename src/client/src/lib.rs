//! A client of any broker that speaks Kafka's protocol. The tools stand on all of it, the broker on its connection.
//!
//! From the bottom: `names` (where hosts are), [`connection`] (frames), `login` (SASL), `session` (versions, messages),
//! `cluster` (nodes, and connections that are not in use), `call` (a request with its retries), `leaders` (a question
//! for several partitions), `layout` (who leads what), `offsets`, [`producer`] and [`consumer`].
//! [`config`] reads the properties of Java's clients, and [`error`] has their exceptions.
//!
//! Runs in the task that asks. Producers and consumers have tasks of their own, which end when they are dropped.
//!
//! Invariant: an answer is audited before it is decoded, and every wait for a node has a limit.

pub mod admin;
mod call;
mod cluster;
pub mod config;
pub mod connection;
pub mod consumer;
pub mod error;
mod layout;
mod leaders;
mod login;
mod names;
mod offsets;
mod partition;
pub mod producer;
mod session;
#[cfg(test)]
mod tests;

pub use call::{Backoff, Call};
pub use cluster::{Client, Node, To};
pub use config::{Config, Properties};
pub use error::{Error, Result};
pub use kafka_protocol::protocol::{Request, StrBytes};
pub use leaders::Leaders;
pub use names::addresses;
pub use offsets::{Committed, Isolation, ListedOffset, Member};
pub use ottla_base::errors::codes;
pub use ottla_protocol::messages;
pub use partition::{TopicPartition, by_topic};
pub use session::Session;

/// A string as messages have it.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
