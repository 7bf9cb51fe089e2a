//! Hands each record of the log to the offsets or to the kind of group that it is about.

use super::GroupCoordinator;
use crate::group::consumer::Consumer;
use crate::group::modern::{Deadlines, ModernGroup};
use crate::group::offsets::OffsetAndMetadata;
use crate::group::registry::{Group, Registered};
use crate::group::share::Share;
use crate::group::streams::Streams;
use crate::group::{ClassicGroup, CoordinatorRecord, GroupType};
use crate::runtime::{NO_PRODUCER_ID, ReplayEnv};
use ottla_record::generated::group::{CoordinatorRecordKey as Key, CoordinatorRecordValue as Value};
use std::sync::Arc;

impl GroupCoordinator {
    pub(super) fn replay_record(
        &mut self,
        offset: i64,
        producer_id: i64,
        record: CoordinatorRecord,
        env: &mut ReplayEnv<'_, Self>,
    ) {
        match record.group().0 {
            GroupType::Classic => self.replay_classic(offset, producer_id, record, env),
            GroupType::Consumer => self.replay_modern::<Consumer>(offset, record, env),
            GroupType::Share => self.replay_modern::<Share>(offset, record, env),
            GroupType::Streams => self.replay_modern::<Streams>(offset, record, env),
        }
    }

    fn replay_modern<K: Registered>(&mut self, offset: i64, record: CoordinatorRecord, env: &mut ReplayEnv<'_, Self>) {
        let (_, group_id) = record.group();
        let group = match self.groups.latest_of::<K>(group_id) {
            Some(group) => group.clone(),
            None if record.value.is_none() => return,
            // The new group may replace a simple one, created by a commit that compaction has left before this record.
            None => ModernGroup::new(group_id),
        };
        let Some(change) = K::change_of(record.key, record.value.map(|(value, _)| value)) else { return };
        let group_id = Arc::clone(&group.id);
        let mut deadlines = Deadlines { config: &self.config, topics: &self.topics, now: env.now, timers: env.timers };
        self.groups.put(&group_id, group.replay(change, &mut deadlines).map(K::wrap), offset);
    }

    /// Replays an offset, or the record of a classic group.
    fn replay_classic(
        &mut self,
        offset: i64,
        producer_id: i64,
        record: CoordinatorRecord,
        env: &mut ReplayEnv<'_, Self>,
    ) {
        match (record.key, record.value.map(|(value, _)| value)) {
            (Key::OffsetCommit(key), None) => self.offsets.put(offset, &key.group, &key.topic, key.partition, None),
            (Key::OffsetCommit(key), Some(Value::OffsetCommit(value))) => {
                self.groups.ensure_exists(&key.group, offset, env.now.wall_ms);
                let value = OffsetAndMetadata::from_record(offset, value);
                if producer_id == NO_PRODUCER_ID {
                    self.offsets.put(offset, &key.group, &key.topic, key.partition, Some(value));
                } else {
                    self.offsets.put_transactional(producer_id, &key.group, &key.topic, key.partition, value);
                }
            }
            (Key::LegacyOffsetCommit(key), None) => {
                self.offsets.put(offset, &key.group, &key.topic, key.partition, None)
            }
            (Key::LegacyOffsetCommit(key), Some(Value::LegacyOffsetCommit(value))) => {
                self.groups.ensure_exists(&key.group, offset, env.now.wall_ms);
                let value = ottla_record::generated::group::OffsetCommitValue {
                    offset: value.offset,
                    metadata: value.metadata,
                    commit_timestamp: value.commit_timestamp,
                    ..Default::default()
                };
                let value = OffsetAndMetadata::from_record(offset, value);
                self.offsets.put(offset, &key.group, &key.topic, key.partition, Some(value));
            }
            (Key::KeptOffset(key), None) => self.kept.put(offset, key, None),
            (Key::KeptOffset(key), Some(Value::KeptOffset(value))) => self.kept.put(offset, key, Some(value)),
            (Key::GroupMetadata(key), value) => {
                if let Some(Group::Classic(old)) = self.groups.latest(&key.group) {
                    for timer in old.timer_keys() {
                        env.timers.cancel(&timer);
                    }
                }
                match value {
                    Some(Value::GroupMetadata(value)) => {
                        let group =
                            ClassicGroup::from_record(Arc::from(key.group.as_str()), value, &self.config.memory);
                        self.groups.put(&key.group, Some(Group::Classic(Box::new(group))), offset);
                    }
                    _ => self.groups.put(&key.group, None, offset),
                }
            }
            _ => {}
        }
    }
}
