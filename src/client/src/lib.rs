//! A client for any broker that speaks Kafka's protocol. The tools use all of it, and the broker uses its connections.
//!
//! The layers, from the lowest: `names` (DNS), [`connection`] (framing), `login` (SASL), `session` (version
//! negotiation), `throttles` (quotas), `cluster` (cached metadata and the connection pool), `call` (retries), `leaders`
//! (routing by partition), `layout` (partition leaders), `offsets`, [`fetch`] (reads of existing records), [`producer`]
//! and [`consumer`]. [`settings`] parses the properties of Java's clients, and [`error`] models their exceptions.
//!
//! Calls run in the caller's task. Producers and consumers spawn background tasks, which end when they are dropped.
//!
//! Invariant: the lengths in a response are validated before it is decoded, and every wait for a node has a timeout.
//! A wait for a quota lasts as long as the node has asked.

pub mod admin;
mod call;
mod cluster;
pub mod connection;
pub mod consumer;
pub mod error;
pub mod fetch;
mod layout;
mod leaders;
mod login;
mod names;
mod offsets;
mod partition;
pub mod producer;
mod session;
pub mod settings;
#[cfg(test)]
mod tests;
mod throttles;

pub use call::{Backoff, Call};
pub use cluster::{Client, Node, To};
pub use error::{Error, Result};
pub use kafka_protocol::protocol::{Request, StrBytes};
pub use leaders::Leaders;
pub use names::addresses;
pub use offsets::{Committed, Isolation, ListedOffset, Member};
pub use partition::{TopicPartition, by_topic};
pub use session::Session;
pub use settings::{Config, Properties};
pub use throttles::Throttling;

/// Converts a string to the type that protocol messages use.
pub fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
