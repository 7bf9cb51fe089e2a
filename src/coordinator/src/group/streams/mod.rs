//! Streams groups (KIP-1071): the coordinator knows an application's topology, and assigns its tasks to the members.
//!
//! Modules in reading order: [`api`], `config`, [`topology`], `configured` (the topology resolved against the topics),
//! [`tasks`], `group` (the state), `records`, `heartbeat`, `assignment` (epochs and targets), [`assignor`],
//! `current_assignment`, `endpoints`. All that other kinds of group do too is in [`super::modern`].
//!
//! Invariants
//! - No task is active at two members, and no two members of a process have the same task.
//! - No task is assigned while a topic of the topology is missing or has the wrong number of partitions.
//!
//! Deliberately not here: creating topics, which needs the permissions of the member that asks.

pub mod api;
mod assignment;
pub mod assignor;
mod config;
mod configured;
mod current_assignment;
mod endpoints;
mod group;
mod heartbeat;
mod records;
pub mod tasks;
pub mod topology;

pub use config::StreamsConfig;
pub use configured::ConfiguredTopology;
pub use group::{Streams, StreamsGroup, StreamsGroupMember, TaskOffsets};
pub(super) use heartbeat::{estimate_heartbeat_steps, heartbeat};

type StreamsResult<'a> = super::modern::CoordinatorResult<'a, Streams>;
