//! The code shared by consumer, share and streams groups.
//!
//! A kind implements [`GroupKind`], and keeps its records, its assignor and its `CurrentAssignmentBuilder`.
//!
//! Modules in reading order: `kind`, `group` and `member` (the state), `result` (the steps of an operation),
//! `pending` (when a member comes back), `invariants`, `deadlines` (timers and replay), `offsets`; then `config`,
//! `counts`, `described`, `partitions` and `topics`.
//!
//! Invariants
//! - What is recorded of a group changes only by replay. An operation works on a copy, which is cheap.
//! - The records of an operation are one batch. A target assignment that is too large for that is written in parts.
//! - Records may be replayed in any order that compaction leaves.
//! - A member's session runs from the replay of its metadata to the replay of that record's tombstone.

mod config;
mod counts;
mod deadlines;
mod described;
mod group;
mod invariants;
mod kind;
mod member;
mod offsets;
mod partitions;
mod pending;
mod result;
mod topics;

pub use config::{Bounded, MembershipConfig, group_setting};
pub(super) use counts::Counts;
pub(super) use deadlines::Deadlines;
pub use described::{Described, DescribedMember, Undescribed};
pub use group::ModernGroup;
pub(super) use kind::value_as;
pub use kind::{Assignment, Change, GroupKind, GroupMetadata, TargetAssignmentMetadata};
pub(crate) use member::LEAVE_GROUP_STATIC_MEMBER_EPOCH;
pub use member::{CurrentAssignment, LEAVE_GROUP_MEMBER_EPOCH, Member, MemberState};
pub use partitions::{Assigned, NamedPartitions, Partitions, TopicPartitions};
pub(super) use result::{CoordinatorResult, Env, Existing, Joined, Protocol, group_not_found};
pub(super) use topics::{Topics, is_among, sorted_names};

/// Whether Java's `String.trim` leaves nothing of `text`.
pub(super) fn is_blank(text: &str) -> bool {
    text.bytes().all(|byte| byte <= b' ')
}
