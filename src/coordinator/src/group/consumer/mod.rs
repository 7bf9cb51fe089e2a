//! Consumer groups (KIP-848): the coordinator assigns, and members move to their target assignments by heartbeats.
//!
//! Modules in reading order: [`api`], `config`, `group` (the state), `records`, `heartbeat`, `assignment` (epochs and
//! targets), [`assignor`], `current_assignment`, `regexes`; then `classic_members`, `embedded` and `migration`, for
//! both protocols in one group. All that other kinds of group do too is in [`super::modern`].
//!
//! Invariant: no partition is held by two members, unless the leader of a classic group made it so before an upgrade.

pub mod api;
mod assignment;
pub mod assignor;
mod classic_members;
mod config;
mod current_assignment;
mod embedded;
mod group;
mod heartbeat;
mod migration;
mod records;
mod regexes;

pub use config::ConsumerConfig;
pub use group::{Consumer, ConsumerGroup};
pub(super) use heartbeat::heartbeat;

type ConsumerResult<'a> = super::modern::CoordinatorResult<'a, Consumer>;
