//! OffsetCommit, OffsetFetch, OffsetDelete, deletion of groups and topics, and the expiry of offsets.
//!
//! The rules are those of `OffsetMetadataManager` and `GroupCoordinatorShard` in Kafka 4.3.1. Whether a topic exists and
//! the sender may read it is the broker's to check first.

use super::api::{
    DEFAULT_RETENTION_TIME_MS, DeletedTopic, FetchedOffset, FetchedTopic, INVALID_OFFSET, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest, OffsetFetchResponse,
    OffsetFetchTopic, Requester, TopicResult,
};
use super::classic::{ClassicGroup, ClassicState};
use super::offsets::{OffsetAndMetadata, View};
use super::records::{group_metadata_tombstone, offset_commit, offset_commit_tombstone};
use super::{CoordinatorRecord, Followup, Group, GroupCoordinator, GroupCx, GroupResponse, TimerKey, TimerTask};
use crate::coordinator::entries::Entries;
use crate::coordinator::runtime::{Replay, RequestToken};
use crate::errors::KafkaError;
use crate::log::{Producer, TxnCheck};
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_record::generated::group::CoordinatorRecordKey as Key;
use std::collections::HashMap;
use std::sync::Arc;

/// Clean-ups are split into writes of about this size: they may be long, and need not be one unit.
const CLEANUP_WRITE_BYTES: usize = 256 * 1024;

impl GroupCoordinator {
    /// OffsetCommit, or TxnOffsetCommit with a `transaction`.
    pub(super) fn commit_offsets(
        &mut self,
        token: RequestToken,
        context: &Requester,
        request: &OffsetCommitRequest,
        transaction: Option<(Producer, TxnCheck)>,
        cx: &mut GroupCx<'_>,
    ) {
        if let Err(error) = self.validate_commit(context, request, transaction.is_some(), cx) {
            let refused = request.topics.iter().map(|topic| TopicResult {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                partitions: topic.partitions.iter().map(|partition| (partition.partition, error)).collect(),
            });
            return cx.reply(token, GroupResponse::OffsetCommit(OffsetCommitResponse { topics: refused.collect() }));
        }
        let now_ms = cx.now.wall_ms;
        let expire_timestamp_ms = (request.retention_time_ms != DEFAULT_RETENTION_TIME_MS)
            .then(|| now_ms.saturating_add(request.retention_time_ms));
        let mut records = Vec::new();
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
                    metadata: metadata.into(),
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
        &mut self,
        context: &Requester,
        request: &OffsetCommitRequest,
        is_transactional: bool,
        cx: &mut GroupCx<'_>,
    ) -> Result<(), KafkaError> {
        let names_missing_groups = context.api_version >= if is_transactional { 6 } else { 9 };
        let from_group = request.generation_id >= 0;
        match self.groups.latest_mut(&request.group_id) {
            // From an administrator, or a consumer without group management: replaying the first offset makes a simple
            // group.
            None if !from_group => Ok(()),
            None if names_missing_groups => Err(KafkaError::GroupIdNotFound),
            None => Err(KafkaError::IllegalGeneration),
            Some(Group::Share(_)) => Err(KafkaError::GroupIdNotFound),
            Some(Group::Consumer(group)) => group.validate_commit(request, is_transactional, context.api_version),
            Some(Group::Streams(group)) => group.validate_commit(request, is_transactional, context.api_version),
            Some(Group::Classic(group)) => {
                group.validate_offset_commit(request, is_transactional)?;
                // A commit shows that its member lives.
                if !is_transactional && matches!(group.state, ClassicState::Stable | ClassicState::PreparingRebalance) {
                    group.reschedule_heartbeat(&request.member_id, cx);
                }
                Ok(())
            }
        }
    }

    /// OffsetFetch. Without `require_stable` it is a pure read at the high watermark; with it, the shell sends
    /// [`super::GroupRequest::OffsetFetchStable`], which sees the latest offsets and waits for them.
    pub fn offset_fetch(&self, request: &OffsetFetchRequest) -> OffsetFetchResponse {
        self.fetch_at(request, View::Committed)
    }

    pub(super) fn fetch_at(&self, request: &OffsetFetchRequest, view: View) -> OffsetFetchResponse {
        let group_id = request.group_id.as_str();
        let group = match view {
            View::Latest => self.groups.latest(group_id),
            View::Committed => self.groups.committed(group_id),
        };
        let allowed = match group {
            Some(Group::Consumer(group)) => group.validate_fetch(request),
            Some(Group::Streams(group)) => group.validate_fetch(request),
            _ => Ok(()),
        };
        if let Err(error) = allowed {
            return OffsetFetchResponse { group_id: group_id.to_owned(), error, topics: Vec::new() };
        }
        let exists = group.is_some();
        let topics = match &request.topics {
            Some(topics) => topics.iter().map(|topic| self.fetch_topic(group_id, topic, exists, view)).collect(),
            None if exists => self.fetch_all(group_id, view),
            None => Vec::new(),
        };
        OffsetFetchResponse { group_id: group_id.to_owned(), error: KafkaError::None, topics }
    }

    fn fetch_topic(&self, group_id: &str, topic: &OffsetFetchTopic, exists: bool, view: View) -> FetchedTopic {
        let fetch = |partition: i32| {
            if self.is_unstable(group_id, &topic.name, partition, view) {
                return no_offset(partition, KafkaError::UnstableOffsetCommit);
            }
            let offset = match view {
                View::Latest => self.offsets.latest(group_id, &topic.name, partition),
                View::Committed => self.offsets.committed(group_id, &topic.name, partition),
            };
            // An offset of a topic of the same name that was deleted is none.
            let same = |offset: &&OffsetAndMetadata| {
                offset.topic_id == ZERO_UUID || topic.topic_id == ZERO_UUID || offset.topic_id == topic.topic_id
            };
            match offset.filter(|_| exists).filter(same) {
                Some(offset) => fetched(partition, offset),
                None => no_offset(partition, KafkaError::None),
            }
        };
        let partitions = topic.partitions.iter().map(|partition| fetch(*partition)).collect();
        FetchedTopic { name: topic.name.clone(), topic_id: topic.topic_id, partitions }
    }

    fn fetch_all(&self, group_id: &str, view: View) -> Vec<FetchedTopic> {
        let mut topics: Vec<FetchedTopic> = Vec::new();
        for (topic, partition, offset) in self.offsets.of_group(group_id, view) {
            let result = if self.is_unstable(group_id, topic, partition, view) {
                no_offset(partition, KafkaError::UnstableOffsetCommit)
            } else {
                fetched(partition, offset)
            };
            let topic_id = offset.topic_id;
            match topics.last_mut() {
                Some(last) if last.name == **topic && last.topic_id == topic_id => last.partitions.push(result),
                _ => topics.push(FetchedTopic { name: topic.to_string(), topic_id, partitions: vec![result] }),
            }
        }
        topics
    }

    fn is_unstable(&self, group_id: &str, topic: &str, partition: i32, view: View) -> bool {
        view == View::Latest && self.offsets.is_open(group_id, topic, partition)
    }

    /// Decides an OffsetDelete.
    pub(super) fn delete_offsets(
        &self,
        request: &OffsetDeleteRequest,
    ) -> Result<(Vec<CoordinatorRecord>, OffsetDeleteResponse), KafkaError> {
        let group_id = request.group_id.as_str();
        let group = self.groups.latest(group_id).ok_or(KafkaError::GroupIdNotFound)?;
        match group {
            Group::Classic(group) if group.state == ClassicState::Empty || group.uses_consumer_protocol() => {}
            Group::Share(_) => return Err(KafkaError::GroupIdNotFound),
            Group::Consumer(_) | Group::Streams(_) => {}
            _ => return Err(KafkaError::NonEmptyGroup),
        }
        let mut records = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for (topic, partitions) in &request.topics {
            let subscribed = group.is_subscribed_to(topic);
            let mut results = Vec::with_capacity(partitions.len());
            for partition in partitions {
                if subscribed {
                    results.push((*partition, KafkaError::GroupSubscribedToTopic));
                    continue;
                }
                let known = self.offsets.latest(group_id, topic, *partition).is_some();
                if known || self.offsets.is_open(group_id, topic, *partition) {
                    records.push(offset_commit_tombstone(group_id, topic, *partition));
                }
                results.push((*partition, KafkaError::None));
            }
            topics.push((topic.clone(), results));
        }
        self.config.meters.offset_deletions.mark(records.len());
        Ok((records, OffsetDeleteResponse { error: KafkaError::None, topics }))
    }

    /// Decides a DeleteGroups.
    pub(super) fn delete_groups(
        &self,
        mut group_ids: Vec<String>,
    ) -> (Vec<CoordinatorRecord>, Vec<(String, KafkaError)>) {
        let mut seen = std::collections::BTreeSet::new();
        group_ids.retain(|group_id| seen.insert(group_id.clone()));
        let mut records = Vec::new();
        let mut results = Vec::with_capacity(group_ids.len());
        for group_id in group_ids {
            let error = match self.groups.latest(&group_id) {
                None => KafkaError::GroupIdNotFound,
                Some(group) if !group.is_empty() => KafkaError::NonEmptyGroup,
                Some(group) => {
                    records.extend(self.offset_tombstones(&group_id));
                    records.extend(group.tombstones());
                    KafkaError::None
                }
            };
            results.push((group_id, error));
        }
        (records, results)
    }

    fn offset_tombstones(&self, group_id: &str) -> Vec<CoordinatorRecord> {
        let stable = self.offsets.of_group(group_id, View::Latest).map(|(topic, partition, _)| (topic, partition));
        let open = self
            .offsets
            .open_of_group(group_id)
            .filter(|(topic, partition)| self.offsets.latest(group_id, topic, *partition).is_none());
        stable.chain(open).map(|(topic, partition)| offset_commit_tombstone(group_id, topic, partition)).collect()
    }

    /// Plans the end of all offsets of topics that are gone. An offset that names another topic of the same name stays.
    pub(super) fn topics_deleted(&self, topics: &[DeletedTopic], cx: &mut GroupCx<'_>) {
        let mut gone: HashMap<&str, Vec<Uuid>> = HashMap::new();
        for topic in topics {
            gone.entry(&topic.name).or_default().push(topic.topic_id);
        }
        let mut keys: Vec<_> = self
            .offsets
            .of_topics(|name| gone.contains_key(name))
            .filter(|(_, name, _, id)| *id == ZERO_UUID || gone.get(&***name).is_some_and(|ids| ids.contains(id)))
            .map(|(group, name, partition, _)| (group, name, partition))
            .collect();
        // Several transactions may hold the same.
        keys.sort_unstable();
        keys.dedup();
        let tombstone =
            |(group, name, partition): (&Arc<str>, &Arc<str>, i32)| offset_commit_tombstone(group, name, partition);
        let records = keys.into_iter().map(tombstone).chain(self.share_topics_deleted(topics));
        write_in_parts(records.collect(), Some(&topics.into()), cx);
    }

    /// Plans the end of offsets that have expired, and of groups that have neither members nor offsets left.
    pub(super) fn expire_offsets(&self, cx: &mut GroupCx<'_>) {
        let mut records = Vec::new();
        for (group_id, group) in self.groups.iter_latest() {
            let all_expired = self.expired_offsets(group_id, group, cx.now, &mut records);
            // An id that was just handed out is about to come back (Kafka deletes the group under it).
            let is_awaited = matches!(group, Group::Classic(group) if !group.pending_join_members.is_empty());
            if all_expired && group.is_empty() && !is_awaited {
                records.extend(group.tombstones());
            }
        }
        if !records.is_empty() {
            tracing::info!("Generated {} tombstone records while cleaning up group metadata.", records.len());
        }
        write_in_parts(records, None, cx);
        let interval_ms = self.config.offsets_retention_check_interval_ms.max(1);
        cx.schedule(TimerKey::Expiry, interval_ms, TimerTask::Expiry);
    }

    fn expired_offsets(
        &self,
        group_id: &Arc<str>,
        group: &Group,
        now: Now,
        records: &mut Vec<CoordinatorRecord>,
    ) -> bool {
        let Some(expiry) = group.offset_expiry() else { return false };
        let mut all_expired = self.offsets.open_of_group(group_id).next().is_none();
        for (topic, partition, offset) in self.offsets.of_group(group_id, View::Latest) {
            let expired = !group.is_subscribed_to(topic)
                && !self.offsets.is_open(group_id, topic, partition)
                && expiry.is_expired(offset, now.wall_ms, self.config.offsets_retention_ms);
            if expired {
                self.config.meters.offset_expirations.mark(1);
                records.push(offset_commit_tombstone(group_id, topic, partition));
            } else {
                all_expired = false;
            }
        }
        all_expired
    }
}

/// From when on an offset's retention is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OffsetExpiry {
    /// Its commit.
    SinceCommit,
    /// The moment at which the group became empty.
    Since(i64),
}

impl OffsetExpiry {
    fn is_expired(self, offset: &OffsetAndMetadata, now_ms: i64, retention_ms: i64) -> bool {
        match (offset.expire_timestamp_ms, self) {
            (Some(at), _) => now_ms >= at,
            (None, OffsetExpiry::SinceCommit) => now_ms.saturating_sub(offset.commit_timestamp_ms) >= retention_ms,
            (None, OffsetExpiry::Since(since)) => now_ms.saturating_sub(since) >= retention_ms,
        }
    }
}

impl Group {
    /// Whether it is known to have no members.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Group::Classic(group) => group.state == ClassicState::Empty,
            Group::Share(group) => group.may_end(),
            Group::Consumer(group) => group.members.is_empty(),
            Group::Streams(group) => group.members.is_empty(),
        }
    }

    fn is_subscribed_to(&self, topic: &str) -> bool {
        match self {
            Group::Classic(group) => group.is_subscribed_to(topic),
            Group::Share(_) => true,
            Group::Consumer(group) => group.is_subscribed_to(topic),
            Group::Streams(group) => group.is_subscribed_to(topic),
        }
    }

    fn offset_expiry(&self) -> Option<OffsetExpiry> {
        match self {
            Group::Classic(group) => group.offset_expiry(),
            Group::Share(_) => None,
            Group::Consumer(_) | Group::Streams(_) => Some(OffsetExpiry::SinceCommit),
        }
    }

    pub(super) fn tombstones(&self) -> Vec<CoordinatorRecord> {
        match self {
            Group::Classic(group) => vec![group_metadata_tombstone(&group.group_id)],
            Group::Share(group) => group.tombstones(),
            Group::Consumer(group) => group.tombstones(),
            Group::Streams(group) => group.tombstones(),
        }
    }
}

impl ClassicGroup {
    /// Whether a commit may be made; Kafka's order of checks.
    fn validate_offset_commit(&self, request: &OffsetCommitRequest, is_transactional: bool) -> Result<(), KafkaError> {
        if request.generation_id < 0 && self.state == ClassicState::Empty {
            return Ok(());
        }
        let instance_id = request.group_instance_id.as_deref();
        if request.generation_id >= 0 || !request.member_id.is_empty() || instance_id.is_some() {
            self.validate_member(&request.member_id, instance_id)?;
            if request.generation_id != self.generation_id {
                return Err(KafkaError::IllegalGeneration);
            }
        } else if !is_transactional {
            // Before version 3 a TxnOffsetCommit cannot name a member.
            return Err(KafkaError::UnknownMemberId);
        }
        if !is_transactional && self.state == ClassicState::CompletingRebalance {
            return Err(KafkaError::RebalanceInProgress);
        }
        Ok(())
    }

    /// How its offsets expire; `None` while they do not: a rebalance is on its way, or its members cannot be asked.
    fn offset_expiry(&self) -> Option<OffsetExpiry> {
        match (&self.protocol_type, self.state) {
            (None, _) => Some(OffsetExpiry::SinceCommit),
            (Some(_), ClassicState::Empty) => {
                Some(self.current_state_timestamp_ms.map_or(OffsetExpiry::SinceCommit, OffsetExpiry::Since))
            }
            (Some(_), ClassicState::Stable) if self.subscribed_topics.is_some() => Some(OffsetExpiry::SinceCommit),
            _ => None,
        }
    }
}

fn fetched(partition: i32, offset: &OffsetAndMetadata) -> FetchedOffset {
    FetchedOffset {
        partition,
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.to_string(),
        error: KafkaError::None,
    }
}

fn no_offset(partition: i32, error: KafkaError) -> FetchedOffset {
    FetchedOffset { partition, offset: INVALID_OFFSET, leader_epoch: -1, metadata: String::new(), error }
}

/// Plans records that need not be one unit.
fn write_in_parts(records: Vec<CoordinatorRecord>, deleted: Option<&Arc<[DeletedTopic]>>, cx: &mut GroupCx<'_>) {
    let followup = || deleted.cloned().map(Followup::TopicsDeleted);
    let mut part = Vec::new();
    let mut size = 0;
    for record in records {
        let next = record.estimated_size();
        // The tombstones of a group stay together: a part of them is no group that could go on.
        let is_inside = matches!(
            record.key,
            Key::ConsumerGroupRegularExpression(_)
                | Key::ConsumerGroupPartitionMetadata(_)
                | Key::ConsumerGroupMetadata(_)
                | Key::StreamsGroupMetadata(_)
                | Key::StreamsGroupTopology(_)
        );
        if size + next > CLEANUP_WRITE_BYTES && !is_inside {
            cx.write(std::mem::take(&mut part), Replay::Yes, followup());
            size = 0;
        }
        size += next;
        part.push(record);
    }
    cx.write(part, Replay::Yes, followup());
}
