//! The offsets that the groups of one shard had in deleted topics that are kept.
//!
//! They change only by replaying records, and belong to no group's state, so they outlive a group's deletion. What
//! becomes of them is decided in `undelete.rs`.

use super::View;
use crate::runtime::{NO_PRODUCER_ID, TransactionResult};
use ottla_base::ids::Uuid;
use ottla_record::kept_offset::{KeptOffsetKey, KeptOffsetValue};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

#[derive(Debug, Default)]
pub(crate) struct KeptOffsets {
    /// Each offset, and whether it has a tombstone that is not committed yet.
    stable: BTreeMap<KeptOffsetKey, (KeptOffsetValue, bool)>,
    /// The offsets of transactions that were open at the deletion, with the result once the marker has come.
    transactional: BTreeMap<KeptOffsetKey, (KeptOffsetValue, Option<TransactionResult>)>,
    /// The offset of the last tombstone, until it is committed.
    last_tombstone: Option<i64>,
    high_watermark: i64,
}

impl KeptOffsets {
    pub(crate) fn is_empty(&self) -> bool {
        self.stable.is_empty() && self.transactional.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.stable.len() + self.transactional.len()
    }

    /// Replays a record; `None` is a tombstone.
    pub(crate) fn put(&mut self, log_offset: i64, key: KeptOffsetKey, value: Option<KeptOffsetValue>) {
        match (value, key.producer_id == NO_PRODUCER_ID) {
            (Some(value), true) => _ = self.stable.insert(key, (value, false)),
            (Some(value), false) => _ = self.transactional.insert(key, (value, None)),
            (None, false) => _ = self.transactional.remove(&key),
            (None, true) if log_offset < self.high_watermark => _ = self.stable.remove(&key),
            (None, true) => {
                // Reads at the high watermark need the offset until they see the restored one that replaces it.
                self.stable.entry(key).and_modify(|(_, is_deleted)| *is_deleted = true);
                self.last_tombstone = Some(log_offset);
            }
        }
    }

    /// Replays the end of a producer's transaction.
    pub(crate) fn end_transaction(&mut self, producer_id: i64, result: TransactionResult) {
        for (_, (_, known)) in self.transactional.iter_mut().filter(|(key, _)| key.producer_id == producer_id) {
            known.get_or_insert(result);
        }
    }

    pub(crate) fn commit(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark;
        if self.last_tombstone.take_if(|offset| *offset < high_watermark).is_some() {
            self.stable.retain(|_, (_, is_deleted)| !*is_deleted);
        }
    }

    pub(crate) fn has_transaction(&self, producer_id: i64) -> bool {
        self.transactional.keys().any(|key| key.producer_id == producer_id)
    }

    /// Whether a transaction may still change this offset.
    pub(super) fn is_open(&self, group: &str, topic_id: Uuid, partition: i32) -> bool {
        let key = |producer_id| KeptOffsetKey { group: group.to_owned(), topic_id, partition, producer_id };
        !self.transactional.is_empty() && self.transactional.range(key(0)..=key(i64::MAX)).next().is_some()
    }

    pub(super) fn get(&self, group: &str, topic_id: Uuid, partition: i32, view: View) -> Option<&KeptOffsetValue> {
        let key = KeptOffsetKey { group: group.to_owned(), topic_id, partition, producer_id: NO_PRODUCER_ID };
        let (value, is_deleted) = self.stable.get(&key)?;
        (!is_deleted || view == View::Committed).then_some(value)
    }

    /// Returns the topic id and the partition of each committed offset of a group, also of those just deleted.
    pub(super) fn of_group(&self, group: &str) -> impl Iterator<Item = (Uuid, i32)> + use<'_> {
        self.stable.range(keys_of(group)).map(|(key, _)| (key.topic_id, key.partition))
    }

    /// Returns the latest offsets, each with the result of its transaction. One outside a transaction is committed.
    pub(super) fn all(&self) -> impl Iterator<Item = (&KeptOffsetKey, &KeptOffsetValue, Option<TransactionResult>)> {
        let stable = self.stable.iter().filter(|(_, (_, is_deleted))| !is_deleted);
        let stable = stable.map(|(key, (value, _))| (key, value, Some(TransactionResult::Commit)));
        stable.chain(self.transactional.iter().map(|(key, (value, result))| (key, value, *result)))
    }
}

fn keys_of(group: &str) -> RangeInclusive<KeptOffsetKey> {
    let key = |topic_id, partition| KeptOffsetKey {
        group: group.to_owned(),
        topic_id,
        partition,
        producer_id: NO_PRODUCER_ID,
    };
    key(Uuid::nil(), i32::MIN)..=key(Uuid::max(), i32::MAX)
}
