//! Classic groups: members join and sync in generations, and their leader assigns.
//!
//! Modules in reading order: `group` and `member` (the state), `join`, `membership` (SyncGroup, Heartbeat, LeaveGroup),
//! `rebalance` (the phases), `lifecycle` (timers, loading and unloading), `invariants`.

mod group;
mod invariants;
mod join;
mod lifecycle;
mod member;
mod membership;
mod rebalance;

pub(crate) use group::CONSUMER_PROTOCOL_TYPE;
pub use group::{ClassicGroup, ClassicGroupState};
pub(super) use join::{FIRST_VERSION_WITH_MEMBER_ID_REQUIRED, Join, StaticMemberWrite};
pub use member::ClassicGroupMember;
pub(super) use membership::SyncWrite;
pub(super) use rebalance::Env;
