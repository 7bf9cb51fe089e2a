//! A member of a classic group.
//!
//! Plain data, owned by its group. By design, a coordinator crash loses the pending requests, all protocols but the
//! selected one, and whether the member is new.

use crate::group::api::{DescribedMember, JoinGroupProtocol};
use crate::memory::Held;
use crate::runtime::RequestToken;
use bytes::Bytes;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicGroupMember {
    pub member_id: Arc<str>,
    /// The `group.instance.id` of a static member.
    pub group_instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    /// The member's protocols, in the order of its preference.
    pub protocols: Vec<JoinGroupProtocol>,
    /// The memory that the member and its protocols take.
    pub memory: Held,
    /// The assignment from the leader; empty while the member has none.
    pub assignment: Bytes,
    /// A parked JoinGroup.
    pub awaiting_join: Option<RequestToken>,
    /// A parked SyncGroup.
    pub awaiting_sync: Option<RequestToken>,
    /// Whether the member has yet to receive its first JoinGroup response. Until then it cannot send heartbeats.
    pub is_new: bool,
}

impl ClassicGroupMember {
    /// Whether the member has a `group.instance.id`.
    pub(crate) fn is_static(&self) -> bool {
        self.group_instance_id.is_some()
    }

    /// The member's metadata for a protocol.
    pub(crate) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|p| p.name == protocol).map(|p| &p.metadata)
    }

    /// The first of the member's protocols that is a candidate.
    pub(crate) fn vote(&self, is_candidate: impl Fn(&str) -> bool) -> Option<&str> {
        self.protocols.iter().map(|p| p.name.as_str()).find(|name| is_candidate(name))
    }

    /// Whether the member is exempt from heartbeats because it is waiting for a response. A new member is never exempt.
    pub(crate) fn has_satisfied_heartbeat(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    /// The member as DescribeGroups shows it.
    pub(crate) fn describe(&self, protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            member_id: self.member_id.to_string(),
            group_instance_id: self.group_instance_id.as_deref().map(str::to_owned),
            client_id: self.client_id.to_string(),
            client_host: self.client_host.to_string(),
            metadata: protocol.and_then(|p| self.metadata(p)).cloned().unwrap_or_default(),
            assignment: self.assignment.clone(),
        }
    }
}

/// The memory that a member with these protocols takes.
pub(super) fn bytes_of_member(protocols: &[JoinGroupProtocol]) -> usize {
    const MEMBER_BYTES: usize = 512;
    const PROTOCOL_BYTES: usize = 64;
    let bytes = |p: &JoinGroupProtocol| PROTOCOL_BYTES + p.name.len() + p.metadata.len();
    MEMBER_BYTES + protocols.iter().map(bytes).sum::<usize>()
}
