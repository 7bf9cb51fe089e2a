//! What groups have in common whose work the coordinator assigns itself: consumer, share and streams groups.
//!
//! Modules in reading order: `config`, `group` (the state), `plan` (a decision on it), `deadlines`, `identity`, `offsets`; `counts`,
//! `described`, `order`, `partitions`, `topics`.

mod config;
mod counts;
mod deadlines;
mod described;
mod group;
mod identity;
mod offsets;
mod partitions;
mod plan;
mod topics;

pub use config::{Bounded, MembershipConfig, group_setting};
pub(super) use counts::Counts;
pub use deadlines::Deadline;
pub use described::{Described, DescribedMember, Undescribed};
pub use group::ModernGroup;
pub(super) use group::{Part, Soft};
pub use identity::PAUSE_EPOCH;
pub(super) use identity::{Instances, check_epoch};
pub(super) use offsets::{Committer, validate_commit, validate_fetch};
pub(super) use ottla_base::java::{copy_capacity as copied, hash_order_of_indexes as java_order};
pub(super) use partitions::uuid_hash;
pub use partitions::{Assigned, NamedPartitions, Partitions, TopicPartitions};
pub(super) use plan::{Plan, check_memory};
pub(super) use topics::{Topics, is_among, sorted_names};

/// The epoch with which a member leaves.
pub const LEAVE_EPOCH: i32 = -1;

/// As Java trims.
pub(super) fn is_blank(text: &str) -> bool {
    text.bytes().all(|byte| byte <= b' ')
}
