//! Keeps the offsets of deleted topics, and gives them to the topics that `ottla undelete` brings back.
//!
//! Both steps follow from the state and the metadata, so a coordinator makes up for any event that it has missed.
//!
//! Invariants
//! - An offset's new record precedes the tombstone of its old one, and the log may accept any prefix of a write.
//! - An offset never returns beyond the end of a partition that has lost records, where it would skip new ones.
//! - A kept offset is deleted because a note says so. Without a note it stays until its expiry.

use super::{OffsetAndMetadata, OffsetMetadataManager, View};
use crate::entries::Entries;
use crate::group::api::DeletedTopic;
use crate::group::records::{kept_offset, offset_commit, offset_commit_tombstone};
use crate::group::registry::Group;
use crate::group::{AppendCompletion, CoordinatorRecord, GroupCx, TimerKey, TimerTask};
use crate::runtime::{NO_PRODUCER_ID, Replay, TransactionResult};
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_metadata::notes::deletions::{Deletion, Fate};
use ottla_record::kept_offset::{KeptOffsetKey, KeptOffsetValue};
use std::collections::{BTreeMap, BTreeSet};

/// How long an offset waits for the marker of its transaction. Compaction may have removed the marker while Kafka or an
/// earlier release was the coordinator.
const TRANSACTION_MS_MAX: i64 = 24 * 60 * 60 * 1_000;

impl OffsetMetadataManager<'_> {
    /// Whether the data of the deleted topic with this id still exists, as a kept or a restored topic.
    pub(super) fn survives(&self, topic_id: Uuid) -> bool {
        matches!(self.image.fate(topic_id), Fate::Kept(_) | Fate::Restored(_))
    }

    /// Sets the timer that calls [`Self::review_kept_offsets`], unless there can be nothing to do.
    pub(crate) fn schedule_review(&self, cx: &mut GroupCx<'_>) {
        if !self.kept.is_empty() || self.image.has_unerased_deletions() {
            cx.schedule(TimerKey::KeptOffsets, 0, TimerTask::Expiry);
        }
    }

    pub(crate) fn review_kept_offsets(&self, cx: &mut GroupCx<'_>) {
        let mut records = self.keeping_records(&[]);
        if records.is_empty() {
            records = self.settling_records(cx.now.wall_ms);
        } else {
            // The second step needs the state that these records leave.
            cx.schedule(TimerKey::KeptOffsets, 0, TimerTask::Expiry);
        }
        write_in_order(records, AppendCompletion::KeptOffsets, cx);
    }

    /// Returns the records that turn the ordinary offsets of surviving topics into kept ones. An offset without a topic
    /// id belongs to the first topic of its name that was deleted after the commit, or else to one of `just_deleted`.
    pub(super) fn keeping_records(&self, just_deleted: &[DeletedTopic]) -> Vec<CoordinatorRecord> {
        // Each shard does this for each deletion, so it must not read the notes of other names.
        let surviving = |name: &str| self.image.unerased_deletions(name, i64::MIN).filter(|it| self.survives(it.id));
        let just_deleted = BTreeSet::from_iter(just_deleted.iter().map(|topic| topic.topic_id));
        let keys = self.offsets.of_topics(|name| surviving(name).next().is_some());
        let keys = BTreeSet::from_iter(keys.map(|(group, topic, partition, _)| (&**group, &**topic, partition)));
        let mut records = Vec::new();
        for (group, topic, partition) in keys {
            let kept = |(producer_id, offset): (i64, &OffsetAndMetadata)| {
                let was_there =
                    |it: &&Deletion| offset.commit_timestamp_ms <= it.deleted_ms || just_deleted.contains(&it.id);
                let owner = if offset.topic_id == ZERO_UUID {
                    surviving(topic).find(was_there)
                } else {
                    self.image.deletion(offset.topic_id).filter(|it| self.survives(it.id))
                }?;
                let key = KeptOffsetKey { group: group.to_owned(), topic_id: owner.id, partition, producer_id };
                let value = KeptOffsetValue {
                    offset: offset.offset,
                    leader_epoch: offset.leader_epoch,
                    metadata: offset.metadata.to_string(),
                    commit_timestamp: offset.commit_timestamp_ms,
                    expire_timestamp: owner.expires_ms,
                };
                Some(kept_offset(key, Some(value)))
            };
            let stable = self.offsets.latest(group, topic, partition);
            let open = self.offsets.open_of_partition(group, topic, partition);
            let open = open.filter(|(_, open)| stable.is_none_or(|it| it.record_offset < open.record_offset));
            let offsets = stable.map(|offset| (NO_PRODUCER_ID, offset)).into_iter().chain(open);
            // The tombstone deletes all of them, so none may belong to a later topic of this name.
            if let Some(kept) = offsets.map(kept).collect::<Option<Vec<_>>>() {
                records.extend(kept);
                records.push(offset_commit_tombstone(group, topic, partition));
            }
        }
        records
    }

    /// Returns the records that apply the fates of topics, and the results of transactions, to the kept offsets.
    fn settling_records(&self, wall_ms: i64) -> Vec<CoordinatorRecord> {
        let may_change = |key: &KeptOffsetKey| {
            key.producer_id != NO_PRODUCER_ID || !matches!(self.image.fate(key.topic_id), Fate::Kept(_))
        };
        let mut all = Vec::from_iter(self.kept.all().filter(|(key, ..)| may_change(key)));
        all.sort_by_key(|(key, ..)| self.age_order(key));
        let (mut records, mut tombstones) = (Vec::new(), Vec::new());
        let mut restored = BTreeMap::new();
        for (key, value, result) in all {
            let is_transactional = key.producer_id != NO_PRODUCER_ID;
            match (self.image.fate(key.topic_id), result) {
                (Fate::Erased, _) | (_, Some(TransactionResult::Abort)) => {}
                (Fate::Unknown, _) if wall_ms >= value.expire_timestamp => {}
                (_, None) if wall_ms.saturating_sub(value.commit_timestamp) >= TRANSACTION_MS_MAX => {}
                (_, None) => continue,
                (Fate::Restored(topic), _) => {
                    let own = self.offsets.latest(&key.group, &topic.name, key.partition);
                    let own = own.filter(|own| [topic.id, ZERO_UUID].contains(&own.topic_id));
                    let offset = OffsetAndMetadata::from_kept(value, topic.id, wall_ms);
                    let offset = offset.at_most(self.image.position_max(key.topic_id, topic.id, key.partition));
                    let is_wanted = own.is_none_or(|own| is_transactional && own.offset < offset.offset);
                    if is_wanted && !matches!(self.groups.latest(&key.group), Some(Group::Share(_))) {
                        let record = offset_commit(&key.group, &topic.name, key.partition, &offset);
                        restored.insert((&key.group, topic.id, key.partition), record);
                    }
                }
                _ if is_transactional => {
                    let committed = KeptOffsetKey { producer_id: NO_PRODUCER_ID, ..key.clone() };
                    records.push(kept_offset(committed, Some(value.clone())));
                }
                _ => continue,
            }
            tombstones.push(kept_offset(key.clone(), None));
        }
        records.into_iter().chain(restored.into_values()).chain(tombstones).collect()
    }

    /// Returns the offset that a restored topic is about to get, so that no consumer finds none and resets.
    pub(super) fn inherited(
        &self,
        group: &str,
        topic_id: Uuid,
        partition: i32,
        view: View,
    ) -> Option<OffsetAndMetadata> {
        self.image.predecessors(topic_id).find_map(|deletion| {
            let ordinary = self.offsets.at(group, &deletion.name, partition, view);
            let kept = || self.kept.get(group, deletion.id, partition, view);
            let kept = || kept().map(|value| OffsetAndMetadata::from_kept(value, topic_id, value.commit_timestamp));
            let offset = ordinary.filter(|offset| offset.topic_id == deletion.id).cloned().or_else(kept)?;
            Some(offset.at_most(self.image.position_max(deletion.id, topic_id, partition)))
        })
    }

    /// Returns the lowest position that a group would get in each partition of a kept topic. A group that has offsets in
    /// only some partitions may not have read anything of the others.
    pub(crate) fn lowest_kept_positions(&self, deletion: &Deletion, partitions: i32) -> BTreeMap<i32, i64> {
        let is_of_topic = |id: Uuid| matches!(self.image.fate(id), Fate::Kept(it) if it.id == deletion.id);
        let mut kept = Vec::from_iter(
            self.kept
                .all()
                .filter(|(key, _, result)| *result == Some(TransactionResult::Commit) && is_of_topic(key.topic_id)),
        );
        kept.sort_by_key(|(key, ..)| self.age_order(key));
        let kept = kept.into_iter().map(|(key, value, _)| ((&*key.group, key.partition), value.offset));
        // These have not become kept offsets yet.
        let ordinary =
            self.offsets.of_topics(|name| name == deletion.name).filter_map(|(group, name, partition, id)| {
                let offset = self.offsets.latest(group, name, partition)?;
                let is_own = id == deletion.id || id == ZERO_UUID && offset.commit_timestamp_ms <= deletion.deleted_ms;
                is_own.then_some(((&**group, partition), offset.offset))
            });
        let positions = BTreeMap::from_iter(kept.chain(ordinary));
        let groups = BTreeSet::from_iter(positions.keys().map(|(group, _)| *group));
        let lowest = |partition: i32| {
            let mut offsets = groups.iter().map(|group| positions.get(&(*group, partition)));
            offsets.try_fold(i64::MAX, |lowest, offset| Some(lowest.min(*offset?))).unwrap_or(0)
        };
        (0..partitions).filter(|_| !groups.is_empty()).map(|partition| (partition, lowest(partition))).collect()
    }

    /// Orders kept offsets by age. A transaction's offset is newer than the committed one, and that of a later topic is
    /// newer than both.
    fn age_order(&self, key: &KeptOffsetKey) -> (Option<i64>, i64) {
        (self.image.deletion(key.topic_id).map(|it| it.deleted_ms), key.producer_id)
    }

    /// Whether a transaction that was open at the deletion may still change the offset of a restored topic.
    pub(super) fn inherits_transaction(&self, group: &str, topic_id: Uuid, partition: i32) -> bool {
        !self.kept.is_empty() && self.image.predecessors(topic_id).any(|it| self.kept.is_open(group, it.id, partition))
    }
}

impl OffsetAndMetadata {
    fn from_kept(kept: &KeptOffsetValue, topic_id: Uuid, commit_timestamp_ms: i64) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset: kept.offset,
            leader_epoch: kept.leader_epoch,
            metadata: kept.metadata.as_str().into(),
            commit_timestamp_ms,
            expire_timestamp_ms: None,
            topic_id,
            record_offset: -1,
        }
    }

    /// Lowers the offset to `limit`. The leader epoch was that of a lost record, so it is dropped.
    fn at_most(self, limit: Option<i64>) -> OffsetAndMetadata {
        match limit {
            Some(offset) if offset < self.offset => OffsetAndMetadata { offset, leader_epoch: -1, ..self },
            _ => self,
        }
    }
}

/// Writes records that need not be one batch. If the log rejects some, it gets none of those after them.
pub(super) fn write_in_order(records: Vec<CoordinatorRecord>, completion: AppendCompletion, cx: &mut GroupCx<'_>) {
    let split_points = (1..records.len()).collect();
    cx.write_entries(Entries::Divisible(records, split_points), Replay::Yes, Some(completion));
}
