//! Who a heartbeat is from: static members by their instance ids, and every member by its epoch.

use crate::coordinator::group::GroupType;
use crate::errors::{ApiError, KafkaError};
use imbl::OrdMap;
use std::sync::Arc;

/// The epoch with which a static member leaves that will be back. It keeps what it has for the time of a session.
pub const PAUSE_EPOCH: i32 = -2;

/// Instance id → member id. A copy is cheap.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Instances(OrdMap<Arc<str>, Arc<str>>);

impl Instances {
    pub fn add(&mut self, instance_id: Option<&str>, member_id: &Arc<str>) {
        if let Some(instance_id) = instance_id {
            self.0.insert(instance_id.into(), Arc::clone(member_id));
        }
    }

    /// Unless another member has taken its place.
    pub fn remove(&mut self, instance_id: Option<&str>, member_id: &Arc<str>) {
        if let Some(instance_id) = instance_id.filter(|id| self.0.get(*id) == Some(member_id)) {
            self.0.remove(instance_id);
        }
    }

    pub fn member_id(&self, instance_id: Option<&str>) -> Option<&Arc<str>> {
        self.0.get(instance_id?)
    }

    /// Whether an instance id, if one is named, is that of the member.
    pub fn check(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ApiError> {
        match (instance_id, self.member_id(instance_id)) {
            (Some(instance_id), None) => {
                Err(ApiError::new(KafkaError::UnknownMemberId, format!("Instance id {instance_id} is unknown.")))
            }
            (Some(instance_id), Some(id)) if **id != *member_id => {
                let text =
                    format!("Static member {member_id} with instance id {instance_id} was fenced by member {id}.");
                Err(ApiError::new(KafkaError::FencedInstanceId, text))
            }
            _ => Ok(()),
        }
    }

    /// For who joins with the instance id of `owner`, which has not left.
    pub fn unreleased(member_id: &str, instance_id: &str, owner: &str) -> ApiError {
        let text = format!(
            "Static member {member_id} with instance id {instance_id} cannot join the group because the instance id is owned by {owner} member."
        );
        ApiError::new(KafkaError::UnreleasedInstanceId, text)
    }
}

/// Whether a member may say `said`. Its previous epoch is good if it has missed an answer, and claims nothing that it has lost since.
pub fn check_epoch(
    kind: GroupType,
    said: i32,
    (epoch, previous_epoch): (i32, i32),
    has_nothing_else: &dyn Fn() -> bool,
) -> Result<(), ApiError> {
    if said == 0 || said == epoch || said < epoch && said == previous_epoch && has_nothing_else() {
        return Ok(());
    }
    let (kind, how) = (kind.name(), if said > epoch { "greater" } else { "smaller" });
    let text = format!(
        "The {kind} group member has a {how} member epoch ({said}) than the one known by the group coordinator ({epoch}). The member must abandon all its partitions and rejoin."
    );
    Err(ApiError::new(KafkaError::FencedMemberEpoch, text))
}
