//! Who may commit and fetch the offsets of a streams group.

use super::group::StreamsGroup;
use super::tasks::Role;
use crate::coordinator::group::api::{OffsetCommitRequest, OffsetCommitTopic, OffsetFetchRequest};
use crate::coordinator::group::modern::{Committer, validate_commit, validate_fetch};
use crate::errors::KafkaError;

impl StreamsGroup {
    /// An older epoch is good for tasks that the member has run ever since.
    pub(in crate::coordinator::group) fn validate_commit(
        &self,
        request: &OffsetCommitRequest,
        is_transactional: bool,
        api_version: i16,
    ) -> Result<(), KafkaError> {
        let member = self.members.get(request.member_id.as_str());
        let has_since = |topic: &OffsetCommitTopic, partition| {
            let (current, id) = (&member?.current, self.reader_of(&topic.name)?);
            [&current.assigned, &current.revoking]
                .iter()
                .find_map(|it| Some(it.get(Role::Active, id, partition)?.epoch))
        };
        let committer = member.map(|member| Committer { epoch: member.current.epoch, is_classic: false });
        validate_commit(request, (is_transactional, api_version), self.members.is_empty(), committer, &has_since)
    }

    pub(in crate::coordinator::group) fn validate_fetch(&self, request: &OffsetFetchRequest) -> Result<(), KafkaError> {
        let member = request.member_id.as_deref().and_then(|id| self.members.get(id));
        validate_fetch(request, member.map(|member| Committer { epoch: member.current.epoch, is_classic: false }))
    }
}
