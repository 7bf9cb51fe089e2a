//! The members of share groups (KIP-932). Several may have one partition, so nothing is revoked: each member gets its
//! target assignment with its next heartbeat.
//!
//! Modules in reading order: [`api`], `group` (the state), `states` (which partitions the share coordinator knows),
//! `records`, `operations`, [`assignor`]. All that other kinds of group do too is in [`super::modern`].
//!
//! Invariants
//! - A partition is assigned only after the share coordinator has initialized its state. A heartbeat has it initialized
//!   again only if the share coordinator has lost that state.
//! - A request to the share coordinator is committed here first, so that it is retried if a failure interrupts it.
//!
//! Deliberately not here: calling the share coordinator (results describe the requests that the broker must send), and
//! record delivery.

pub mod api;
pub mod assignor;
mod group;
mod operations;
mod records;
mod states;

pub use group::{Share, ShareGroup};
pub(super) use operations::{handle, steps};

use super::GroupType;
use super::modern::{CoordinatorResult, MembershipConfig};

type ShareResult<'a> = CoordinatorResult<'a, Share>;

/// The broker's `group.share.*` settings that concern membership. The defaults match Kafka's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    pub membership: MembershipConfig,
    /// How long to wait for the result of a share state initialization before retrying it.
    pub initialize_retry_interval_ms: u64,
}

impl Default for ShareConfig {
    fn default() -> Self {
        let membership = MembershipConfig { max_size: 200, ..MembershipConfig::new(GroupType::Share) };
        ShareConfig { membership, initialize_retry_interval_ms: 30_000 }
    }
}
