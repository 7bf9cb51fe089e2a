//! OffsetCommit and TxnOffsetCommit.

use super::{OffsetAndMetadata, OffsetMetadataManager};
use crate::entries::Entries;
use crate::group::api::{DEFAULT_RETENTION_TIME_MS, OffsetCommitRequest, OffsetCommitResponse, Requester, TopicResult};
use crate::group::records::offset_commit;
use crate::group::registry::Group;
use crate::group::{ClassicGroupState, GroupCx, GroupResponse};
use crate::runtime::{Replay, RequestToken};
use ottla_base::errors::KafkaError;
use ottla_storage::log::{Producer, TxnCheck};
use std::sync::Arc;

impl OffsetMetadataManager<'_> {
    /// OffsetCommit, or TxnOffsetCommit with a `transaction`.
    pub(crate) fn commit_offsets(
        &self,
        token: RequestToken,
        context: &Requester,
        request: &OffsetCommitRequest,
        transaction: Option<(Producer, TxnCheck)>,
        cx: &mut GroupCx<'_>,
    ) {
        if let Err(error) = self.validate_commit(context, request, transaction.is_some(), cx) {
            let rejected = request.topics.iter().map(|topic| TopicResult {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions: topic.partitions.iter().map(|partition| (partition.partition, error)).collect(),
            });
            return cx.reply(token, GroupResponse::OffsetCommit(OffsetCommitResponse { topics: rejected.collect() }));
        }
        let now_ms = cx.now.wall_ms;
        let expire_timestamp_ms = (request.retention_time_ms != DEFAULT_RETENTION_TIME_MS)
            .then(|| now_ms.saturating_add(request.retention_time_ms));
        let mut records = Vec::with_capacity(request.topics.iter().map(|topic| topic.partitions.len()).sum());
        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in &request.topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for partition in &topic.partitions {
                let metadata = partition.metadata.as_deref().unwrap_or_default();
                // Java counts a string in UTF-16 units.
                if metadata.encode_utf16().count() > self.config.offset_metadata_max_bytes {
                    partitions.push((partition.partition, KafkaError::OffsetMetadataTooLarge));
                    continue;
                }
                let offset = OffsetAndMetadata {
                    offset: partition.offset,
                    leader_epoch: partition.leader_epoch.max(-1),
                    metadata: if metadata.is_empty() { Arc::default() } else { metadata.into() },
                    commit_timestamp_ms: now_ms,
                    expire_timestamp_ms,
                    topic_id: topic.topic_id,
                    record_offset: -1,
                };
                records.push(offset_commit(&request.group_id, &topic.name, partition.partition, &offset));
                partitions.push((partition.partition, KafkaError::None));
            }
            topics.push(TopicResult { name: topic.name.clone(), topic_id: topic.topic_id, partitions });
        }
        self.config.meters.offset_commits.mark(records.len());
        let entries = match transaction {
            Some((producer, check)) => Entries::Transactional(records, producer, check),
            None => Entries::Records(records),
        };
        cx.write_entries(entries, Replay::Yes, None);
        cx.reply_when_committed(token, GroupResponse::OffsetCommit(OffsetCommitResponse { topics }));
    }

    fn validate_commit(
        &self,
        context: &Requester,
        request: &OffsetCommitRequest,
        is_transactional: bool,
        cx: &mut GroupCx<'_>,
    ) -> Result<(), KafkaError> {
        let names_missing_groups = context.api_version >= if is_transactional { 6 } else { 9 };
        let from_group = request.generation_id >= 0;
        match self.groups.latest(&request.group_id) {
            // The sender is an administrator, or a consumer without group management. Replaying its first offset
            // creates a simple group.
            None if !from_group => Ok(()),
            None if names_missing_groups => Err(KafkaError::GroupIdNotFound),
            None => Err(KafkaError::IllegalGeneration),
            Some(Group::Share(_)) => Err(KafkaError::GroupIdNotFound),
            Some(Group::Consumer(group)) => {
                group.validate_offset_commit(request, is_transactional, context.api_version)
            }
            Some(Group::Streams(group)) => group.validate_offset_commit(request, is_transactional, context.api_version),
            Some(Group::Classic(group)) => {
                group.validate_offset_commit(request, is_transactional)?;
                // A commit counts as a heartbeat.
                if !is_transactional
                    && matches!(group.state, ClassicGroupState::Stable | ClassicGroupState::PreparingRebalance)
                {
                    group.reschedule_heartbeat(&request.member_id, cx);
                }
                Ok(())
            }
        }
    }
}
