//! Declared state: the topics, schemas and records of `--topic`, `KAFKA_CREATE_TOPICS` and `--seed`.
//!
//! `load` reads and validates everything before the node touches a directory: `ottla-seed-files` parses the files and
//! reads the records, and `schemas`, `topics` and `groups` interpret the rest. `apply` creates what
//! is missing, using `register` for schemas, `write` or `restore` for records, and `commit` for groups. `notes` stores
//! what was seeded, and `differences` and `subjects` compare the declarations with that.
//!
//! Invariants
//! - Each file is read once. The validated records go into a temporary file, from which startup and every
//!   reset write them. A later change to the seed's files therefore has no effect.
//! - Startup deletes nothing, and never changes a complete topic. The node that creates a topic writes its records.
//! - A declaration is applied, or startup fails. Only `KAFKA_CREATE_TOPICS` accepts an existing topic that differs.
//! - A topic has a marker in its configuration from its creation until its records and its groups' offsets are written.
//!   If its writer is gone and no client has written to it, the next startup writes the rest.

mod apply;
mod calls;
mod commit;
mod differences;
mod failure;
mod groups;
mod load;
mod notes;
mod pipeline;
mod register;
mod restore;
mod schemas;
mod subjects;
mod topics;
mod write;

pub(crate) use apply::{after_reset, at_startup};
pub use failure::Failure;
pub use load::{SEPARATOR_VARIABLE, Sources, TOPICS_VARIABLE, VARIABLE, enables_registry, load, registry_port};
pub(crate) use notes::carry_notes;
