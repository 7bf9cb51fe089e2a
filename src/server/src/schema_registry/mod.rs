//! The schema registry as handlers and HTTP routes use it: [`calls`] takes a call to the leader of `_schemas`, and
//! [`lookup`] makes the calls of schema validation. The crate `ottla_registry` decides, and `shards/schemas.rs`
//! runs it. `others` detects another registry.

pub mod calls;
pub(crate) mod lookup;
mod others;
