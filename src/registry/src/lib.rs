//! The schema registry, with Confluent's REST API and the records of its topic `_schemas`. Pure: a coordinator's state
//! machine, which the broker runs at the leader of that topic's one partition.
//!
//! In reading order: [`call`] (what comes and goes), [`names`] (subjects and contexts), [`request`] (the routes),
//! [`parameters`], [`errors`], [`content`] (a schema as it is stored), [`contract`], [`records`], [`state`] (what they
//! add up to), [`settings`], [`parsed`] (the three languages), then what decides: [`search`], [`reads`], [`lookup`],
//! [`register`], [`version_property`], [`compatibility`], [`deletion`], [`configuration`]; and [`machine`].
//! [`validation`] is for a broker that checks the schema ids of records.
//!
//! Invariants
//! - The state changes only when a record is replayed. What decides returns records.
//! - Every answer, a refusal too, waits until all that it rests on is committed.
//! - An id that was answered is never given to another schema of its context, unless an import asks for that id.

pub mod call;
mod compatibility;
mod configuration;
mod content;
mod contract;
mod deletion;
pub mod errors;
mod lookup;
pub mod machine;
pub mod names;
mod parameters;
pub mod parsed;
mod reads;
pub mod records;
mod register;
pub mod request;
mod search;
pub mod settings;
mod state;
#[cfg(test)]
mod tests;
pub mod validation;
mod version_property;

pub const TOPIC: &str = ottla_base::ids::SCHEMAS_TOPIC;
