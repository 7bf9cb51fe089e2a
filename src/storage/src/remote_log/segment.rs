//! A remote segment (`RemoteLogSegmentMetadata`), and its records in `__remote_log_metadata`.

use crate::log::{ClosedSegment, EpochCache, EpochEntry, MAX_OFFSET};
use bytes::{Bytes, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{Reader, Sink, Source, WireError};
use ottla_java::long_hash;
use ottla_record::generated::remote_log::{
    RemoteLogSegmentMetadataRecord as Added, RemoteLogSegmentMetadataUpdateRecord as Updated,
    RemotePartitionDeleteMetadataRecord as Marked, SegmentLeaderEpochEntry,
};
use std::ops::Range;
use std::sync::Arc;

const FRAME_VERSION: u32 = 1;

/// The state of a remote segment (`RemoteLogSegmentState`). A segment goes through the states in this order, and may
/// skip the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum State {
    CopyStarted,
    /// Only a segment in this state is read.
    CopyFinished,
    DeleteStarted,
    DeleteFinished,
}

impl State {
    fn of(id: i8) -> Result<State, WireError> {
        let all = [State::CopyStarted, State::CopyFinished, State::DeleteStarted, State::DeleteFinished];
        let state = usize::try_from(id).ok().and_then(|id| all.get(id));
        state.copied().ok_or_else(|| WireError::Invalid(format!("the segment state {id} is not known")))
    }
}

/// Identifies a remote segment (`RemoteLogSegmentId`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentKey {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub partition: i32,
    pub id: Uuid,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSegment {
    pub key: SegmentKey,
    /// The range ends at the base offset of the next segment on the broker that made the copy.
    pub offsets: Range<i64>,
    pub broker_id: i32,
    pub max_timestamp: i64,
    pub event_timestamp: i64,
    /// The leader epochs, never empty. The first one begins at the segment's start.
    pub epochs: Vec<EpochEntry>,
    pub size: u64,
    /// The store's own data about the segment (KIP-917).
    pub custom_metadata: Option<Bytes>,
    pub state: State,
    /// Whether the transaction index is empty (KIP-1058). It is false for records that predate this field.
    pub has_no_aborts: bool,
}

impl RemoteSegment {
    /// Returns the metadata for a new copy of `local`, or `None` if the log has no leader epoch.
    pub fn starting(
        key: SegmentKey,
        local: &ClosedSegment,
        (max_timestamp, has_no_aborts): (i64, bool),
        log_epochs: &EpochCache,
        (broker_id, wall_ms): (i32, i64),
    ) -> Option<RemoteSegment> {
        let Range { start, end } = local.offsets;
        // The epochs may begin within the segment: at the log start offset, or after messages of the old formats.
        let first = log_epochs.epoch_for_offset(start).or(log_epochs.earliest().map(|entry| entry.epoch))?;
        let later = log_epochs.entries().iter().filter(|entry| entry.epoch > first && entry.start_offset < end);
        Some(RemoteSegment {
            key,
            offsets: start..end,
            broker_id,
            max_timestamp,
            event_timestamp: wall_ms,
            epochs: [EpochEntry { epoch: first, start_offset: start }].into_iter().chain(later.copied()).collect(),
            size: local.size,
            custom_metadata: None,
            state: State::CopyStarted,
            has_no_aborts,
        })
    }

    /// Returns each leader epoch with its offsets.
    pub(crate) fn spans(&self) -> impl DoubleEndedIterator<Item = (i32, Range<i64>)> {
        let end_of = |at: usize| self.epochs.get(at + 1).map_or(self.offsets.end, |next| next.start_offset);
        let spans = self.epochs.iter().enumerate().map(move |(at, it)| (it.epoch, it.start_offset..end_of(at)));
        spans.filter(|(_, offsets)| !offsets.is_empty())
    }

    /// Returns the leader epoch of the last offset.
    pub fn last_epoch(&self) -> i32 {
        self.spans().next_back().map_or(-1, |(epoch, _)| epoch)
    }

    /// Returns the record that moves the segment to `state`.
    pub fn update(&self, state: State, broker_id: i32, wall_ms: i64) -> Update {
        let key = self.key.clone();
        let custom_metadata = self.custom_metadata.clone();
        Update { key, broker_id, event_timestamp: wall_ms, custom_metadata, state }
    }
}

/// A change of a remote segment's state (`RemoteLogSegmentMetadataUpdate`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    pub key: SegmentKey,
    pub broker_id: i32,
    pub event_timestamp: i64,
    pub custom_metadata: Option<Bytes>,
    pub state: State,
}

/// A record of `__remote_log_metadata`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Added(RemoteSegment),
    Updated(Update),
    /// The partition's topic is deleted. The key's segment id is nil. Kafka reads such records, and writes none.
    Marked {
        key: SegmentKey,
        broker_id: i32,
        event_timestamp: i64,
    },
}

/// Reads a segment's key. The two records have different generated types for it.
macro_rules! key_of {
    ($record:expr) => {{
        let id = $record.remote_log_segment_id.id;
        let partition = &$record.remote_log_segment_id.topic_id_partition;
        SegmentKey { topic: partition.name.as_str().into(), topic_id: partition.id, partition: partition.partition, id }
    }};
}

macro_rules! with_key {
    ($record:expr, $key:expr) => {{
        let mut record = $record;
        record.remote_log_segment_id.id = $key.id;
        let partition = &mut record.remote_log_segment_id.topic_id_partition;
        partition.name = $key.topic.to_string();
        partition.id = $key.topic_id;
        partition.partition = $key.partition;
        record
    }};
}

impl Event {
    pub fn key(&self) -> &SegmentKey {
        match self {
            Event::Added(segment) => &segment.key,
            Event::Updated(update) => &update.key,
            Event::Marked { key, .. } => key,
        }
    }

    /// Encodes the record's value. These records have no key.
    pub fn encode(&self) -> Result<Bytes, WireError> {
        let mut out = BytesMut::new();
        let mut frame = |kind: i16| [FRAME_VERSION, kind as u32, 0].into_iter().for_each(|it| out.put_uvarint(it));
        match self {
            Event::Added(segment) => {
                frame(Added::API_KEY);
                let entry =
                    |it: &EpochEntry| SegmentLeaderEpochEntry { leader_epoch: it.epoch, offset: it.start_offset };
                let record = Added {
                    start_offset: segment.offsets.start,
                    end_offset: segment.offsets.end - 1,
                    broker_id: segment.broker_id,
                    max_timestamp_ms: segment.max_timestamp,
                    event_timestamp_ms: segment.event_timestamp,
                    segment_leader_epochs: segment.epochs.iter().map(entry).collect(),
                    segment_size_in_bytes: (segment.size.try_into())
                        .map_err(|_| WireError::Invalid("the segment is above 2 GiB".to_owned()))?,
                    custom_metadata: segment.custom_metadata.clone(),
                    remote_log_segment_state: segment.state as i8,
                    txn_index_empty: segment.has_no_aborts,
                    ..Added::default()
                };
                with_key!(record, segment.key).encode(0, &mut out)?;
            }
            Event::Updated(update) => {
                frame(Updated::API_KEY);
                let record = Updated {
                    broker_id: update.broker_id,
                    event_timestamp_ms: update.event_timestamp,
                    custom_metadata: update.custom_metadata.clone(),
                    remote_log_segment_state: update.state as i8,
                    ..Updated::default()
                };
                with_key!(record, update.key).encode(0, &mut out)?;
            }
            Event::Marked { key, broker_id, event_timestamp } => {
                frame(Marked::API_KEY);
                let mut record =
                    Marked { broker_id: *broker_id, event_timestamp_ms: *event_timestamp, ..Marked::default() };
                let partition = &mut record.topic_id_partition;
                partition.name = key.topic.to_string();
                partition.id = key.topic_id;
                partition.partition = key.partition;
                record.encode(0, &mut out)?;
            }
        }
        Ok(out.freeze())
    }

    pub fn decode(value: &[u8]) -> Result<Event, WireError> {
        let r = &mut Reader::new(value);
        match (r.get_uvarint()?, r.get_uvarint()?, r.get_uvarint()?) {
            (FRAME_VERSION, 0, 0) => Ok(Event::Added(added(Added::decode(0, r)?)?)),
            (FRAME_VERSION, 1, 0) => {
                let record = Updated::decode(0, r)?;
                Ok(Event::Updated(Update {
                    key: key_of!(record),
                    broker_id: record.broker_id,
                    event_timestamp: record.event_timestamp_ms,
                    state: State::of(record.remote_log_segment_state)?,
                    custom_metadata: record.custom_metadata,
                }))
            }
            (FRAME_VERSION, 2, 0) => {
                let Marked { topic_id_partition: of, broker_id, event_timestamp_ms, .. } = Marked::decode(0, r)?;
                let key =
                    SegmentKey { topic: of.name.into(), topic_id: of.id, partition: of.partition, id: Uuid::nil() };
                Ok(Event::Marked { key, broker_id, event_timestamp: event_timestamp_ms })
            }
            frame => Err(WireError::Invalid(format!("frame, type and version {frame:?} are not known"))),
        }
    }
}

fn added(record: Added) -> Result<RemoteSegment, WireError> {
    let start = record.start_offset;
    let last = record.end_offset;
    // Kafka's first epoch may begin outside the segment.
    let entry = |it: &SegmentLeaderEpochEntry| EpochEntry {
        epoch: it.leader_epoch,
        start_offset: it.offset.min(last.saturating_add(1)).max(start),
    };
    let mut epochs: Vec<EpochEntry> = record.segment_leader_epochs.iter().map(entry).collect();
    epochs.sort_by_key(|entry| entry.epoch);
    let is_possible = 0 <= start && start <= last && last < MAX_OFFSET && epochs.is_sorted_by_key(|it| it.start_offset);
    let size = record.segment_size_in_bytes.try_into().ok().filter(|_| is_possible);
    let Some((first, size)) = epochs.first_mut().zip(size) else {
        return Err(WireError::Invalid(format!("no segment from {start} to {last} has these epochs and this size")));
    };
    first.start_offset = start;
    Ok(RemoteSegment {
        key: key_of!(record),
        offsets: start..last + 1,
        broker_id: record.broker_id,
        max_timestamp: record.max_timestamp_ms,
        event_timestamp: record.event_timestamp_ms,
        epochs,
        size,
        state: State::of(record.remote_log_segment_state)?,
        has_no_aborts: record.txn_index_empty,
        custom_metadata: record.custom_metadata,
    })
}

/// Returns the bytes that select a partition of `__remote_log_metadata`, hashed as a producer's key is.
pub fn metadata_key(topic_id: Uuid, partition: i32) -> [u8; 4] {
    let (high, low) = topic_id.as_u64_pair();
    let parts = [long_hash(low.cast_signed()), long_hash(high.cast_signed()), partition];
    parts.into_iter().fold(1i32, |hash, part| hash.wrapping_mul(31).wrapping_add(part)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two records that Apache Kafka 4.4.0 wrote, in hexadecimal.
    const STARTED: &str = "0100000274d77d85f6363440b7b8dc2a1ac69b334f0000000000a350fc9b38d74127ae28e6a6dc9a5cbc00000000000000000000000000000003d3\
        00000001000001a2b40ece81000001a2b40edd370200000000000000000000000000000f1a4a000001000101";
    const FINISHED: &str = "0101000274d77d85f6363440b7b8dc2a1ac69b334f0000000000a350fc9b38d74127ae28e6a6dc9a5cbc0000000001000001a2b40ee28e06010002f45d0100";

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    #[test]
    fn records_are_kafkas_byte_for_byte() {
        let started = bytes(STARTED);
        let [added, updated] = [&started, &bytes(FINISHED)].map(|value| {
            let event = Event::decode(value).unwrap();
            assert_eq!(event.encode().unwrap(), value);
            (0..value.len()).for_each(|len| assert!(Event::decode(&value[..len]).is_err()));
            event
        });
        let (Event::Added(segment), Event::Updated(update)) = (added, updated) else { panic!("other types") };
        assert_eq!((&segment.offsets, segment.size, segment.has_no_aborts), (&(0..980), 989_770, true));
        assert_eq!((&update.key, update.state), (&segment.key, State::CopyFinished));
        assert_eq!(metadata_key(segment.key.topic_id, 0), 0x50d5_6f53_u32.to_be_bytes());
    }
}
