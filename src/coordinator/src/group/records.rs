//! A record of `__consumer_offsets`, and the records of offsets and classic groups. Other kinds make their own.
//!
//! Pure functions. Versions written are those of Kafka 4.3.1 (`GroupCoordinatorRecordHelpers`): OffsetCommitValue 4, or
//! 1 when the request gave a retention of its own; GroupMetadataValue 3.

use super::GroupType;
use super::offsets::OffsetAndMetadata;
use crate::entries::Record;
use bytes::{Bytes, BytesMut};
use ottla_base::wire::WireError;
use ottla_record::batch::BatchBuilder;
use ottla_record::codec::CoordinatorRecordError;
use ottla_record::generated::group::{
    CoordinatorRecordKey, CoordinatorRecordValue, GroupMetadataKey, GroupMetadataValue, OffsetCommitKey,
    OffsetCommitValue,
};
use ottla_record::kept_offset::{KeptOffsetKey, KeptOffsetValue};

const OFFSET_COMMIT_VALUE_VERSION: i16 = 4;
const OFFSET_COMMIT_VALUE_VERSION_WITH_EXPIRY: i16 = 1;
const GROUP_METADATA_VALUE_VERSION: i16 = 3;
/// Most records fit into a buffer of this size, which then need not grow field by field.
const USUAL_RECORD_BYTES: usize = 256;

/// A record of `__consumer_offsets`.
#[derive(Clone, Debug, PartialEq)]
pub struct CoordinatorRecord {
    pub key: CoordinatorRecordKey,
    /// The value with its version; `None` is a tombstone.
    pub value: Option<(CoordinatorRecordValue, i16)>,
}

impl Record for CoordinatorRecord {
    fn encode(&self) -> Result<(Bytes, Option<Bytes>), WireError> {
        let value = self.value.as_ref().map(|(value, version)| value.encode(*version)).transpose()?;
        Ok((self.key.encode()?, value))
    }

    fn append_to(&self, batch: &mut BatchBuilder, wall_ms: i64, scratch: &mut BytesMut) -> Result<(), WireError> {
        scratch.clear();
        scratch.reserve(USUAL_RECORD_BYTES);
        self.key.encode_into(scratch)?;
        let key_bytes = scratch.len();
        self.value.iter().try_for_each(|(value, version)| value.encode_into(*version, scratch))?;
        let (key, value) = scratch.split_at(key_bytes);
        batch.append_kv(wall_ms, Some(key), self.value.is_some().then_some(value));
        Ok(())
    }

    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<CoordinatorRecord, CoordinatorRecordError> {
        let key = CoordinatorRecordKey::decode(key)?;
        let value = value.map(|value| CoordinatorRecordValue::decode(key.record_type(), value)).transpose()?;
        Ok(CoordinatorRecord { key, value })
    }

    fn owner(&self) -> String {
        format!("group {:?}", self.group().1)
    }
}

impl CoordinatorRecord {
    /// The type and the id of the group that the record is about. An offset counts as a record of a classic group.
    pub(super) fn group(&self) -> (GroupType, &str) {
        use CoordinatorRecordKey as Key;
        match &self.key {
            Key::LegacyOffsetCommit(key) => (GroupType::Classic, &key.group),
            Key::OffsetCommit(key) => (GroupType::Classic, &key.group),
            Key::KeptOffset(key) => (GroupType::Classic, &key.group),
            Key::GroupMetadata(key) => (GroupType::Classic, &key.group),
            Key::ConsumerGroupMetadata(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupPartitionMetadata(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupMemberMetadata(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupTargetAssignmentMetadata(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupTargetAssignmentMember(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupCurrentMemberAssignment(key) => (GroupType::Consumer, &key.group_id),
            Key::ConsumerGroupRegularExpression(key) => (GroupType::Consumer, &key.group_id),
            Key::ShareGroupMemberMetadata(key) => (GroupType::Share, &key.group_id),
            Key::ShareGroupMetadata(key) => (GroupType::Share, &key.group_id),
            Key::ShareGroupTargetAssignmentMetadata(key) => (GroupType::Share, &key.group_id),
            Key::ShareGroupTargetAssignmentMember(key) => (GroupType::Share, &key.group_id),
            Key::ShareGroupCurrentMemberAssignment(key) => (GroupType::Share, &key.group_id),
            Key::ShareGroupStatePartitionMetadata(key) => (GroupType::Share, &key.group_id),
            Key::StreamsGroupMetadata(key) => (GroupType::Streams, &key.group_id),
            Key::StreamsGroupMemberMetadata(key) => (GroupType::Streams, &key.group_id),
            Key::StreamsGroupTargetAssignmentMetadata(key) => (GroupType::Streams, &key.group_id),
            Key::StreamsGroupTargetAssignmentMember(key) => (GroupType::Streams, &key.group_id),
            Key::StreamsGroupCurrentMemberAssignment(key) => (GroupType::Streams, &key.group_id),
            Key::StreamsGroupTopology(key) => (GroupType::Streams, &key.group_id),
        }
    }

    /// About how many bytes the record takes in the log.
    pub(crate) fn estimated_size(&self) -> usize {
        const FRAME: usize = 32;
        let key = match &self.key {
            CoordinatorRecordKey::OffsetCommit(key) => key.group.len() + key.topic.len(),
            CoordinatorRecordKey::StreamsGroupMetadata(key) => key.group_id.len(),
            CoordinatorRecordKey::StreamsGroupTopology(key) => key.group_id.len(),
            CoordinatorRecordKey::StreamsGroupTargetAssignmentMetadata(key) => key.group_id.len(),
            CoordinatorRecordKey::GroupMetadata(key) => key.group.len(),
            CoordinatorRecordKey::ConsumerGroupMetadata(key) => key.group_id.len(),
            CoordinatorRecordKey::ConsumerGroupPartitionMetadata(key) => key.group_id.len(),
            CoordinatorRecordKey::ConsumerGroupTargetAssignmentMetadata(key) => key.group_id.len(),
            _ => 0,
        };
        let value = match &self.value {
            Some((CoordinatorRecordValue::OffsetCommit(value), _)) => 64 + value.metadata.len(),
            _ => 0,
        };
        FRAME + key + value
    }
}

/// The record of a committed offset.
pub(crate) fn offset_commit(group: &str, topic: &str, partition: i32, offset: &OffsetAndMetadata) -> CoordinatorRecord {
    let version = match offset.expire_timestamp_ms {
        Some(_) => OFFSET_COMMIT_VALUE_VERSION_WITH_EXPIRY,
        None => OFFSET_COMMIT_VALUE_VERSION,
    };
    let value = OffsetCommitValue {
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.to_string(),
        commit_timestamp: offset.commit_timestamp_ms,
        expire_timestamp: offset.expire_timestamp_ms.unwrap_or(-1),
        topic_id: offset.topic_id,
    };
    CoordinatorRecord { key: offset_key(group, topic, partition), value: Some((value.into(), version)) }
}

/// The record that deletes a committed offset.
pub(crate) fn offset_commit_tombstone(group: &str, topic: &str, partition: i32) -> CoordinatorRecord {
    CoordinatorRecord { key: offset_key(group, topic, partition), value: None }
}

/// The record of an offset in a kept topic, or its tombstone.
pub(crate) fn kept_offset(key: KeptOffsetKey, value: Option<KeptOffsetValue>) -> CoordinatorRecord {
    CoordinatorRecord { key: key.into(), value: value.map(|value| (value.into(), KeptOffsetValue::HIGHEST_VERSION)) }
}

/// The record of a generation of a classic group.
pub(crate) fn group_metadata(group: &str, value: GroupMetadataValue) -> CoordinatorRecord {
    CoordinatorRecord {
        key: GroupMetadataKey { group: group.to_owned() }.into(),
        value: Some((value.into(), GROUP_METADATA_VALUE_VERSION)),
    }
}

/// The first record of a new classic group.
pub(crate) fn empty_group_metadata(group: &str, current_state_timestamp_ms: i64) -> CoordinatorRecord {
    let value = GroupMetadataValue {
        protocol: None,
        leader: None,
        current_state_timestamp: current_state_timestamp_ms,
        ..GroupMetadataValue::default()
    };
    group_metadata(group, value)
}

/// The record that deletes a classic group.
pub fn group_metadata_tombstone(group: &str) -> CoordinatorRecord {
    CoordinatorRecord { key: GroupMetadataKey { group: group.to_owned() }.into(), value: None }
}

fn offset_key(group: &str, topic: &str, partition: i32) -> CoordinatorRecordKey {
    OffsetCommitKey { group: group.to_owned(), topic: topic.to_owned(), partition }.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_that_share_a_buffer_have_their_own_bytes() {
        let value = OffsetCommitValue { metadata: "text".repeat(100), ..OffsetCommitValue::default() };
        let commit = offset_commit("group", "topic", 0, &OffsetAndMetadata::from_record(0, value));
        let (mut shared, mut separate, mut scratch) = (BatchBuilder::new(0), BatchBuilder::new(0), BytesMut::new());
        for record in [commit.clone(), offset_commit_tombstone("g", "t", 1), commit] {
            record.append_to(&mut shared, 5, &mut scratch).unwrap();
            let (key, value) = record.encode().unwrap();
            separate.append_kv(5, Some(&key), value.as_deref());
        }
        assert_eq!(shared.build().unwrap(), separate.build().unwrap());
    }
}
