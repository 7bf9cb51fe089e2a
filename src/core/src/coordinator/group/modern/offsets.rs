//! Who may commit and fetch offsets in a group whose members have epochs.

use crate::coordinator::group::api::{OffsetCommitRequest, OffsetCommitTopic, OffsetFetchRequest};
use crate::errors::KafkaError;

/// From this version on an OffsetCommit can have a member's epoch.
const FIRST_COMMIT_VERSION: i16 = 9;
/// From this version on a TxnOffsetCommit may be told that the epoch is stale.
const FIRST_TRANSACTIONAL_VERSION: i16 = 6;

/// The member that a request names.
#[derive(Clone, Copy, Debug)]
pub struct Committer {
    pub epoch: i32,
    /// It uses JoinGroup.
    pub is_classic: bool,
}

impl Committer {
    fn stale(self) -> KafkaError {
        if self.is_classic { KafkaError::IllegalGeneration } else { KafkaError::StaleMemberEpoch }
    }
}

/// An older epoch is good for partitions that the member has had ever since (KIP-1251). `has_since` says from which epoch on.
pub fn validate_commit(
    request: &OffsetCommitRequest,
    (is_transactional, api_version): (bool, i16),
    is_group_empty: bool,
    member: Option<Committer>,
    has_since: &dyn Fn(&OffsetCommitTopic, i32) -> Option<i32>,
) -> Result<(), KafkaError> {
    let epoch = request.generation_id;
    let is_nameless = epoch == -1 && request.member_id.is_empty() && request.group_instance_id.is_none();
    if epoch < 0 && is_group_empty || is_transactional && is_nameless {
        return Ok(());
    }
    let member = member.ok_or(KafkaError::UnknownMemberId)?;
    if !is_transactional && !member.is_classic && api_version < FIRST_COMMIT_VERSION {
        return Err(KafkaError::UnsupportedVersion);
    }
    let has_had = |topic, partition| has_since(topic, partition).is_some_and(|since| since <= epoch);
    let has_had_all =
        || request.topics.iter().all(|topic| topic.partitions.iter().all(|it| has_had(topic, it.partition)));
    match () {
        () if epoch == member.epoch || epoch < member.epoch && has_had_all() => Ok(()),
        () if is_transactional && api_version < FIRST_TRANSACTIONAL_VERSION => Err(KafkaError::IllegalGeneration),
        () => Err(member.stale()),
    }
}

pub fn validate_fetch(request: &OffsetFetchRequest, member: Option<Committer>) -> Result<(), KafkaError> {
    if request.member_id.is_none() && request.member_epoch < 0 {
        return Ok(());
    }
    let member = member.ok_or(KafkaError::UnknownMemberId)?;
    if member.epoch == request.member_epoch { Ok(()) } else { Err(member.stale()) }
}
