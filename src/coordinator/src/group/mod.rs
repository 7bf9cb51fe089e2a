//! The group coordinator of one partition of `__consumer_offsets`: groups of each type, and committed offsets.
//!
//! Owned by the shard of its partition and run by [`super::runtime::Shard`]. From the top, each uses those below it:
//! - `shard`: the dispatcher, which routes each request, timer and record to its group.
//! - [`offsets`]: committed offsets.
//! - `registry`: the groups of the shard, by id.
//! - [`consumer`], [`share`], [`streams`]: the kinds of group whose work the coordinator assigns.
//! - [`modern`]: the code that these three kinds share.
//! - `classic`: groups whose leader assigns.
//!
//! All of them use the plain data of [`api`], `config`, `events`, `expected_members`, [`meters`], [`records`] and
//! `types`.
//!
//! Invariants
//! - Offsets, and the existence of groups, change only by replaying records. Pure reads see them at the high watermark.
//! - A classic group's members and state change at once, as in Kafka, and each finished generation is recorded. The
//!   state equals the replay of the log for every group that is Stable or Empty and has no write under way.
//! - An operation that breaks an invariant of its group writes nothing, and stops the shard (`invariants.rs` in
//!   `classic` and `modern`).
//!
//! Deliberately not here: authorisation, existence of topics, wire versions.

pub mod api;
mod classic;
mod config;
pub mod consumer;
mod events;
mod expected_members;
pub mod meters;
pub mod modern;
pub mod offsets;
pub mod records;
mod registry;
mod shard;
pub mod share;
pub mod streams;
mod types;

#[cfg(test)]
mod tests;

pub use api::{GroupRequest, GroupResponse, Requester};
pub(crate) use classic::CONSUMER_PROTOCOL_TYPE;
pub use classic::{ClassicGroup, ClassicGroupMember, ClassicGroupState};
pub use config::GroupConfig;
pub use events::{AppendCompletion, Deadline, TimerKey, TimerTask};
pub use expected_members::ExpectedMembers;
pub use records::CoordinatorRecord;
pub use shard::GroupCoordinator;
pub use types::{GroupState, GroupType};

/// A coordinator shard of `__consumer_offsets`.
pub type GroupShard = super::runtime::Shard<GroupCoordinator>;
/// The replies, writes and timers of one operation. It gives no access to the coordinator's state.
pub(crate) type GroupCx<'a> = super::runtime::Cx<'a, GroupCoordinator>;

/// Debug builds check a group of up to this many members fully after each operation. A larger group is checked fully
/// once per rebalance, or tests with thousands of members would take quadratic time.
const FULL_CHECK_MEMBERS_MAX: usize = 32;

/// `Err(invariant)` unless the invariant `holds`.
fn ensure(holds: bool, invariant: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(invariant) }
}
