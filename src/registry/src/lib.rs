//! The schema registry: Confluent's REST API, and the records of the topic `_schemas`. The crate is pure. It is a
//! coordinator's state machine, which the broker runs at the leader of that topic's one partition.
//!
//! A [`call::Call`] is parsed into a [`request::Request`]. [`machine`] passes it to a handler in `reads`, `register`,
//! `compatibility`, `deletion` or `configuration`, which reads the `state` and returns [`records`] and a reply.
//! `search` finds a schema by id, GUID or version, and `lookup` and `confluent_text` by its text. [`parsed`] leads to
//! the three schema languages. [`validation`] serves a broker that checks the schema ids of records. `retired` has the
//! schemas that a reset of the test controls has removed. `outcome` describes a call for the report of a failed test,
//! and `audit` its changes for the audit log. `spellings` and [`conflicts`] deal with the keys and the ids that other
//! registries have written.
//!
//! Invariants
//! - The state changes only when a record is replayed. Handlers return records.
//! - Every response, including an error, waits until the records that it depends on are committed.
//! - An id that a client has received is never given to another schema of its context, unless an import asks for it.
//! - No compaction brings back what was deleted or replaced.
//! - An id that has different schemas is served only for a subject that has just one of them.

pub mod admission;
mod audit;
pub mod call;
mod compatibility;
mod configuration;
mod configured_metadata;
pub mod conflicts;
mod confluent_text;
mod content;
mod contract;
mod deletion;
mod encrypted;
pub mod errors;
pub mod legacy;
mod lookup;
pub mod machine;
pub mod names;
pub mod outcome;
mod parameters;
pub mod parsed;
mod reads;
pub mod records;
mod register;
pub mod request;
mod reserved_fields;
mod retired;
mod search;
pub mod settings;
mod spellings;
mod state;
#[cfg(test)]
mod tests;
pub mod validation;
mod version_property;

/// The error type of [`parsed::Parsed`].
pub use ottla_schema::Invalid;
pub use ottla_schema::{Decimal, DecodedText, Extent, canonical_json};

pub const TOPIC: &str = ottla_base::ids::SCHEMAS_TOPIC;
