//! Records of `__remote_log_metadata`.
//!
//! Written by `scripts/generate` from the message schemas of Apache Kafka 4.4.0; do not edit.

use crate::codec::*;

/// RemoteLogSegmentMetadataRecord, versions 0 (flexible: 0).
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataRecord {
    pub remote_log_segment_id: RemoteLogSegmentMetadataRecordRemoteLogSegmentIdEntry,
    pub start_offset: i64,
    pub end_offset: i64,
    pub broker_id: i32,
    pub max_timestamp_ms: i64,
    pub event_timestamp_ms: i64,
    pub segment_leader_epochs: Vec<SegmentLeaderEpochEntry>,
    pub segment_size_in_bytes: i32,
    pub custom_metadata: Option<Bytes>,
    pub remote_log_segment_state: i8,
    pub txn_index_empty: bool,
}
impl RemoteLogSegmentMetadataRecord {
    pub(crate) fn read(version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.remote_log_segment_id = RemoteLogSegmentMetadataRecordRemoteLogSegmentIdEntry::read(version, r)?;
        m.start_offset = r.get_i64()?;
        m.end_offset = r.get_i64()?;
        m.broker_id = r.get_i32()?;
        m.max_timestamp_ms = r.get_i64()?;
        m.event_timestamp_ms = r.get_i64()?;
        m.segment_leader_epochs = r.get_vec(true, |r| SegmentLeaderEpochEntry::read(version, r))?;
        m.segment_size_in_bytes = r.get_i32()?;
        m.custom_metadata = r.get_nullable_blob(true)?;
        m.remote_log_segment_state = r.get_i8()?;
        r.get_tags(|tag, r| {
            match tag {
                0 => m.txn_index_empty = r.get_bool()?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(m)
    }
    pub(crate) fn write(&self, version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        self.remote_log_segment_id.write(version, out)?;
        out.put_i64(self.start_offset);
        out.put_i64(self.end_offset);
        out.put_i32(self.broker_id);
        out.put_i64(self.max_timestamp_ms);
        out.put_i64(self.event_timestamp_ms);
        out.put_vec(true, &self.segment_leader_epochs, |out, x| x.write(version, out))?;
        out.put_i32(self.segment_size_in_bytes);
        out.put_nullable_blob(true, self.custom_metadata.as_deref())?;
        out.put_i8(self.remote_log_segment_state);
        let mut tags = Tags::default();
        tags.put(0, self.txn_index_empty, |out| {
            out.put_bool(self.txn_index_empty);
            Ok(())
        })?;
        tags.write(out);
        Ok(())
    }
}

message!(RemoteLogSegmentMetadataRecord, 0, 0, 0);

/// Part of [`RemoteLogSegmentMetadataRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataRecordRemoteLogSegmentIdEntry {
    pub topic_id_partition: RemoteLogSegmentMetadataRecordTopicIdPartitionEntry,
    pub id: Uuid,
}
impl RemoteLogSegmentMetadataRecordRemoteLogSegmentIdEntry {
    pub(crate) fn read(version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.topic_id_partition = RemoteLogSegmentMetadataRecordTopicIdPartitionEntry::read(version, r)?;
        m.id = r.get_uuid()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        self.topic_id_partition.write(version, out)?;
        out.put_uuid(self.id);
        out.put_no_tags();
        Ok(())
    }
}

/// Part of [`RemoteLogSegmentMetadataRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataRecordTopicIdPartitionEntry {
    pub name: String,
    pub id: Uuid,
    pub partition: i32,
}
impl RemoteLogSegmentMetadataRecordTopicIdPartitionEntry {
    pub(crate) fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.name = r.get_text(true)?;
        m.id = r.get_uuid()?;
        m.partition = r.get_i32()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_text(true, &self.name)?;
        out.put_uuid(self.id);
        out.put_i32(self.partition);
        out.put_no_tags();
        Ok(())
    }
}

/// Part of [`RemoteLogSegmentMetadataRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct SegmentLeaderEpochEntry {
    pub leader_epoch: i32,
    pub offset: i64,
}
impl SegmentLeaderEpochEntry {
    pub(crate) fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.leader_epoch = r.get_i32()?;
        m.offset = r.get_i64()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_i32(self.leader_epoch);
        out.put_i64(self.offset);
        out.put_no_tags();
        Ok(())
    }
}
/// RemoteLogSegmentMetadataUpdateRecord, versions 0 (flexible: 0).
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataUpdateRecord {
    pub remote_log_segment_id: RemoteLogSegmentMetadataUpdateRecordRemoteLogSegmentIdEntry,
    pub broker_id: i32,
    pub event_timestamp_ms: i64,
    pub custom_metadata: Option<Bytes>,
    pub remote_log_segment_state: i8,
}
impl RemoteLogSegmentMetadataUpdateRecord {
    pub(crate) fn read(version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.remote_log_segment_id = RemoteLogSegmentMetadataUpdateRecordRemoteLogSegmentIdEntry::read(version, r)?;
        m.broker_id = r.get_i32()?;
        m.event_timestamp_ms = r.get_i64()?;
        m.custom_metadata = r.get_nullable_blob(true)?;
        m.remote_log_segment_state = r.get_i8()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        self.remote_log_segment_id.write(version, out)?;
        out.put_i32(self.broker_id);
        out.put_i64(self.event_timestamp_ms);
        out.put_nullable_blob(true, self.custom_metadata.as_deref())?;
        out.put_i8(self.remote_log_segment_state);
        out.put_no_tags();
        Ok(())
    }
}

message!(RemoteLogSegmentMetadataUpdateRecord, 0, 0, 1);

/// Part of [`RemoteLogSegmentMetadataUpdateRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataUpdateRecordRemoteLogSegmentIdEntry {
    pub topic_id_partition: RemoteLogSegmentMetadataUpdateRecordTopicIdPartitionEntry,
    pub id: Uuid,
}
impl RemoteLogSegmentMetadataUpdateRecordRemoteLogSegmentIdEntry {
    pub(crate) fn read(version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.topic_id_partition = RemoteLogSegmentMetadataUpdateRecordTopicIdPartitionEntry::read(version, r)?;
        m.id = r.get_uuid()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        self.topic_id_partition.write(version, out)?;
        out.put_uuid(self.id);
        out.put_no_tags();
        Ok(())
    }
}

/// Part of [`RemoteLogSegmentMetadataUpdateRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemoteLogSegmentMetadataUpdateRecordTopicIdPartitionEntry {
    pub name: String,
    pub id: Uuid,
    pub partition: i32,
}
impl RemoteLogSegmentMetadataUpdateRecordTopicIdPartitionEntry {
    pub(crate) fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.name = r.get_text(true)?;
        m.id = r.get_uuid()?;
        m.partition = r.get_i32()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_text(true, &self.name)?;
        out.put_uuid(self.id);
        out.put_i32(self.partition);
        out.put_no_tags();
        Ok(())
    }
}
/// RemotePartitionDeleteMetadataRecord, versions 0 (flexible: 0).
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemotePartitionDeleteMetadataRecord {
    pub topic_id_partition: RemotePartitionDeleteMetadataRecordTopicIdPartitionEntry,
    pub broker_id: i32,
    pub event_timestamp_ms: i64,
    pub remote_partition_delete_state: i8,
}
impl RemotePartitionDeleteMetadataRecord {
    pub(crate) fn read(version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.topic_id_partition = RemotePartitionDeleteMetadataRecordTopicIdPartitionEntry::read(version, r)?;
        m.broker_id = r.get_i32()?;
        m.event_timestamp_ms = r.get_i64()?;
        m.remote_partition_delete_state = r.get_i8()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        self.topic_id_partition.write(version, out)?;
        out.put_i32(self.broker_id);
        out.put_i64(self.event_timestamp_ms);
        out.put_i8(self.remote_partition_delete_state);
        out.put_no_tags();
        Ok(())
    }
}

message!(RemotePartitionDeleteMetadataRecord, 0, 0, 2);

/// Part of [`RemotePartitionDeleteMetadataRecord`].
#[derive(Clone, Debug, PartialEq, Default)]
pub struct RemotePartitionDeleteMetadataRecordTopicIdPartitionEntry {
    pub name: String,
    pub id: Uuid,
    pub partition: i32,
}
impl RemotePartitionDeleteMetadataRecordTopicIdPartitionEntry {
    pub(crate) fn read(_version: i16, r: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut m = Self::default();
        m.name = r.get_text(true)?;
        m.id = r.get_uuid()?;
        m.partition = r.get_i32()?;
        r.skip_tags()?;
        Ok(m)
    }
    pub(crate) fn write(&self, _version: i16, out: &mut BytesMut) -> Result<(), WireError> {
        out.put_text(true, &self.name)?;
        out.put_uuid(self.id);
        out.put_i32(self.partition);
        out.put_no_tags();
        Ok(())
    }
}
