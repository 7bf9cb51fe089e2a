//! Who may commit and fetch the offsets of a consumer group.

use super::group::ConsumerGroup;
use crate::coordinator::group::api::{OffsetCommitRequest, OffsetFetchRequest};
use crate::coordinator::group::modern::{Committer, validate_commit, validate_fetch};
use crate::errors::KafkaError;

impl ConsumerGroup {
    pub(in crate::coordinator::group) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
        is_transactional: bool,
        api_version: i16,
    ) -> Result<(), KafkaError> {
        let (id, kind) = (request.member_id.as_str(), (is_transactional, api_version));
        validate_commit(request, kind, self.members.is_empty(), self.committer(id), &|topic, partition| {
            let current = &self.members.get(id)?.current;
            let held = current.assigned.get(topic.topic_id, partition);
            Some(held.or(current.revoking.get(topic.topic_id, partition))?.epoch)
        })
    }

    pub(in crate::coordinator::group) fn validate_fetch(&self, request: &OffsetFetchRequest) -> Result<(), KafkaError> {
        validate_fetch(request, request.member_id.as_deref().and_then(|id| self.committer(id)))
    }

    fn committer(&self, member_id: &str) -> Option<Committer> {
        let member = self.members.get(member_id)?;
        Some(Committer { epoch: member.current.epoch, is_classic: member.classic().is_some() })
    }
}
