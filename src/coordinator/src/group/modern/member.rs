//! A member of a consumer, share or streams group (`ModernGroupMember`), and the check of its epoch.

use super::GroupKind;
use crate::memory::Held;
use ottla_base::errors::{ApiError, KafkaError};
use std::sync::Arc;

/// The member epoch of a heartbeat that leaves the group.
pub const LEAVE_GROUP_MEMBER_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves temporarily. It keeps its assignment for one session timeout.
pub(crate) const LEAVE_GROUP_STATIC_MEMBER_EPOCH: i32 = -2;

#[derive(Clone, Debug, PartialEq)]
pub struct Member<K: GroupKind> {
    pub id: Arc<str>,
    pub metadata: Arc<K::MemberMetadata>,
    pub current: CurrentAssignment<K::Assignment>,
    pub(crate) memory: Held,
}

/// A member's epoch, and the partitions or tasks that it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentAssignment<A> {
    pub epoch: i32,
    /// The epoch that a member still sends if it has missed a response.
    pub previous_epoch: i32,
    pub state: MemberState,
    pub assigned: A,
    /// The partitions or tasks that the member must revoke and has not released yet.
    pub pending_revocation: A,
}

/// Where a member is on the way to its target assignment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberState {
    #[default]
    Stable = 0,
    /// The member has partitions or tasks to give up.
    Unrevoked = 1,
    /// The member waits for partitions or tasks that others have to give up.
    Unreleased = 2,
    /// A later release has written a state that this one does not know.
    Unknown = 127,
}

impl MemberState {
    /// The state's code in a record. Each group type starts at a different number: `stable` is its code for
    /// [`MemberState::Stable`].
    pub(crate) fn code(self, stable: i8) -> i8 {
        (self as i8).saturating_add(stable)
    }

    /// The reverse of [`MemberState::code`].
    pub(crate) fn from_code(code: i8, stable: i8) -> MemberState {
        let known = [MemberState::Stable, MemberState::Unrevoked, MemberState::Unreleased];
        known.into_iter().find(|state| state.code(stable) == code).unwrap_or(MemberState::Unknown)
    }
}

impl<A> CurrentAssignment<A> {
    pub(crate) fn is_reconciled_to(&self, assignment_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == assignment_epoch
    }
}

impl<K: GroupKind> Member<K> {
    /// A member of which there is no record yet.
    pub(super) fn new(id: &str) -> Self {
        let current = CurrentAssignment { previous_epoch: K::FIRST_PREVIOUS_EPOCH, ..CurrentAssignment::default() };
        Member { id: id.into(), metadata: Arc::new(K::empty_metadata()), current, memory: Held::default() }
    }

    pub(crate) fn uses_classic_protocol(&self) -> bool {
        K::classic_session_timeout_ms(&self.metadata).is_some()
    }

    /// Validates the member epoch of a heartbeat. The member may have missed a response, so its previous epoch is also
    /// accepted if `owns_only_assigned` returns true.
    pub(crate) fn validate_epoch(&self, received: i32, owns_only_assigned: impl Fn() -> bool) -> Result<(), ApiError> {
        let CurrentAssignment { epoch, previous_epoch, .. } = self.current;
        if received == 0 || received == epoch || received < epoch && received == previous_epoch && owns_only_assigned()
        {
            return Ok(());
        }
        let how = if received > epoch { "greater" } else { "smaller" };
        let text = format!(
            "The {} group member has a {how} member epoch ({received}) than the one known by the group coordinator \
             ({epoch}). The member must abandon all its partitions and rejoin.",
            K::TYPE.name()
        );
        Err(ApiError::new(KafkaError::FencedMemberEpoch, text))
    }
}
