//! The Fetch response, written by hand so that record bytes are not copied: they are sent directly from memory or from
//! a segment file.
//!
//! Must equal kafka-protocol's encoding byte for byte; the test compares every version.

use crate::peers::deleted_prefixes;
use crate::peers::fetched::COMPACTION_TAG;
use crate::request::output::{FrameBuilder, Part};
use bytes::{BufMut, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{FLEXIBLE, Sink, WireError};
use ottla_storage::log::{CompactionReport, DeletedPrefix};
use smallvec::SmallVec;

/// The typical encoded size of a topic or partition entry, without records.
const ENTRY_BYTES: usize = 48;

#[derive(Debug)]
pub(super) struct Partition {
    pub index: i32,
    pub error: i16,
    /// The high watermark, or −1 on error.
    pub high_watermark: i64,
    /// The last stable offset, or −1 on error.
    pub last_stable_offset: i64,
    /// The log start offset, or −1 on error.
    pub log_start_offset: i64,
    /// (epoch, end offset) when the logs diverge.
    pub diverging_epoch: Option<(i32, i64)>,
    /// (end offset, epoch) of the snapshot to read first; of the metadata log only.
    pub snapshot_id: Option<(i64, i32)>,
    /// The (leader id, leader epoch), sent with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH.
    pub current_leader: Option<(i32, i32)>,
    /// What compaction has removed. It is sent to followers, in the field [`COMPACTION_TAG`].
    pub compaction: Option<CompactionReport>,
    /// What DeleteRecords has removed. It is sent to followers, in the [`deleted_prefixes`] field.
    pub deleted_prefix: Option<DeletedPrefix>,
    /// The (producer id, first offset) of each aborted transaction, or `None` for read_uncommitted.
    pub aborted: Option<Vec<(i64, i64)>>,
    /// The broker that the consumer should read from instead, or −1.
    pub preferred_read_replica: i32,
    /// The record batches. The field is encoded as empty rather than null, because clients fail on null.
    pub records: Vec<Part>,
    /// An offset that all `records` lie below. It is not sent, and is set only for the record activity.
    pub records_end: i64,
}

impl Partition {
    /// Creates an entry that contains only an error code.
    pub(super) fn error(index: i32, error: i16) -> Partition {
        Partition {
            index,
            error,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging_epoch: None,
            snapshot_id: None,
            current_leader: None,
            compaction: None,
            deleted_prefix: None,
            aborted: None,
            preferred_read_replica: -1,
            records_end: -1,
            records: Vec::new(),
        }
    }

    /// Creates an entry for an error that was found before reading. As in Kafka, its list of aborted transactions is
    /// empty rather than null. Such an error does not end the fetch's wait.
    pub(super) fn unread(index: i32, error: i16) -> Partition {
        Partition { aborted: Some(Vec::new()), ..Partition::error(index, error) }
    }

    /// Returns the size of the records in bytes.
    pub(super) fn size(&self) -> usize {
        self.records.iter().map(Part::len).sum()
    }
}

#[derive(Debug)]
pub(super) struct Topic<'a> {
    /// Name, sent up to version 12.
    pub name: &'a str,
    /// Id, sent from version 13 on.
    pub id: Uuid,
    pub partitions: SmallVec<&'a Partition, 2>,
}

/// A response that borrows its names and partitions.
#[derive(Debug, Default)]
pub(super) struct Response<'a> {
    /// How long the client should back off.
    pub throttle_ms: i32,
    /// Top-level error (sessions).
    pub error: i16,
    /// Session id, 0 for none.
    pub session_id: i32,
    /// Topics, grouped in order.
    pub topics: SmallVec<Topic<'a>, 1>,
    /// (node id, host, port, rack) of current leaders.
    pub endpoints: Vec<(i32, String, i32, Option<String>)>,
}

impl Response<'_> {
    /// Appends the body of `version` to `frame`.
    pub(super) fn encode(&self, frame: &mut FrameBuilder, version: i16) -> Result<(), WireError> {
        let flexible = version >= 12;
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        let text_bytes = ENTRY_BYTES * (1 + self.topics.len() + partitions.clone().count());
        frame.reserve(text_bytes, partitions.flat_map(|partition| &partition.records));
        let out = frame.buf();
        out.put_i32(self.throttle_ms);
        if version >= 7 {
            out.put_i16(self.error);
            out.put_i32(self.session_id);
        }
        out.put_len(flexible, Some(self.topics.len()))?;
        let mut deletions = BytesMut::new();
        for topic in &self.topics {
            let out = frame.buf();
            if version >= 13 {
                out.put_uuid(topic.id);
            } else {
                out.put_text(flexible, topic.name)?;
            }
            out.put_len(flexible, Some(topic.partitions.len()))?;
            for partition in &topic.partitions {
                if let Some(prefix) = partition.deleted_prefix.filter(|_| version >= 13) {
                    deleted_prefixes::put(&mut deletions, (topic.id, partition.index), prefix);
                }
                encode_partition(partition, frame, version)?;
            }
            if flexible {
                frame.buf().put_uvarint(0);
            }
        }
        let out = frame.buf();
        if flexible {
            let has_endpoints = version >= 16 && !self.endpoints.is_empty();
            out.put_uvarint(u32::from(has_endpoints) + u32::from(!deletions.is_empty()));
            if has_endpoints {
                let mut field = BytesMut::new();
                field.put_len(FLEXIBLE, Some(self.endpoints.len()))?;
                for (id, host, port, rack) in &self.endpoints {
                    field.put_i32(*id);
                    field.put_text(FLEXIBLE, host)?;
                    field.put_i32(*port);
                    field.put_nullable_text(FLEXIBLE, rack.as_deref())?;
                    field.put_uvarint(0);
                }
                out.put_uvarint(0);
                out.put_uvarint(u32::try_from(field.len()).unwrap_or(u32::MAX));
                out.put_slice(&field);
            }
            if !deletions.is_empty() {
                out.put_uvarint(deleted_prefixes::TAG);
                out.put_uvarint(u32::try_from(deletions.len()).unwrap_or(u32::MAX));
                out.put_slice(&deletions);
            }
        }
        Ok(())
    }
}

fn encode_partition(p: &Partition, frame: &mut FrameBuilder, version: i16) -> Result<(), WireError> {
    let flexible = version >= 12;
    let out = frame.buf();
    out.put_i32(p.index);
    out.put_i16(p.error);
    out.put_i64(p.high_watermark);
    out.put_i64(p.last_stable_offset);
    if version >= 5 {
        out.put_i64(p.log_start_offset);
    }
    out.put_len(flexible, p.aborted.as_ref().map(Vec::len))?;
    for (producer_id, first_offset) in p.aborted.iter().flatten() {
        out.put_i64(*producer_id);
        out.put_i64(*first_offset);
        if flexible {
            out.put_uvarint(0);
        }
    }
    if version >= 11 {
        out.put_i32(p.preferred_read_replica);
    }
    out.put_len(flexible, Some(p.size()))?;
    for part in &p.records {
        frame.put_borrowed(part);
    }
    if flexible {
        let out = frame.buf();
        let tags =
            [p.diverging_epoch.is_some(), p.current_leader.is_some(), p.snapshot_id.is_some(), p.compaction.is_some()];
        out.put_uvarint(tags.iter().map(|is_there| u32::from(*is_there)).sum());
        if let Some((epoch, end_offset)) = p.diverging_epoch {
            out.put_uvarint(0);
            out.put_uvarint(13);
            out.put_i32(epoch);
            out.put_i64(end_offset);
            out.put_uvarint(0);
        }
        if let Some((leader, epoch)) = p.current_leader {
            out.put_uvarint(1);
            out.put_uvarint(9);
            out.put_i32(leader);
            out.put_i32(epoch);
            out.put_uvarint(0);
        }
        if let Some((end_offset, epoch)) = p.snapshot_id {
            out.put_uvarint(2);
            out.put_uvarint(13);
            out.put_i64(end_offset);
            out.put_i32(epoch);
            out.put_uvarint(0);
        }
        if let Some(report) = p.compaction {
            out.put_uvarint(COMPACTION_TAG);
            out.put_uvarint(29);
            out.put_i64(report.purged_end);
            out.put_i64(report.unknown_end);
            out.put_i64(report.cleaned_end);
            out.put_i32(report.unclean_epoch);
            out.put_uvarint(0);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{Buf, Bytes};
    use kafka_protocol::messages::{BrokerId, FetchResponse, ProducerId, TopicName, fetch_response as kp};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    #[test]
    fn a_follower_reads_the_compaction_report_and_other_decoders_skip_it() {
        let report = CompactionReport { purged_end: 1, unknown_end: 2, cleaned_end: 3, unclean_epoch: 4 };
        let compacted = Partition { compaction: Some(report), ..Partition::error(3, 0) };
        let id = Uuid::from_u128(7);
        let plain = Partition::error(4, 0);
        let topics = [Topic { name: "", id, partitions: [&compacted, &plain].into() }].into();
        let mut frame = FrameBuilder::new(BytesMut::from(&[0; 4][..]));
        Response { topics, ..Response::default() }.encode(&mut frame, 17).unwrap();
        let mut framed = BytesMut::new();
        for part in frame.finish().unwrap() {
            let Part::Bytes(bytes) = part else { panic!("no part should be a file range") };
            framed.put_slice(&bytes);
        }
        let mut body = framed.freeze().slice(4..);
        let response = crate::peers::fetched::Response::decode(&body).unwrap();
        assert_eq!(Vec::from_iter(response.partitions.iter().map(|it| it.compaction)), [Some(report), None]);
        let theirs = <FetchResponse as kafka_protocol::protocol::Decodable>::decode(&mut body, 17).unwrap();
        assert_eq!(theirs.responses[0].partitions[1].partition_index, 4);
    }

    #[test]
    fn every_version_equals_the_crates_encoding() {
        for version in 4..=18i16 {
            let records = Bytes::from(vec![7; 10_000]);
            let mut partition = Partition::error(3, 0);
            partition.high_watermark = 10;
            partition.last_stable_offset = 9;
            partition.log_start_offset = if version >= 5 { 1 } else { -1 };
            partition.aborted = Some(vec![(5, 6)]);
            partition.records = vec![Part::Bytes(records.slice(..9_000)), Part::Bytes(records.slice(9_000..))];
            if version >= 12 {
                partition.diverging_epoch = Some((2, 8));
                partition.current_leader = Some((1, 7));
                partition.snapshot_id = Some((20, 5));
            }
            let empty = Partition::error(4, 1);
            let response = Response {
                throttle_ms: 1,
                error: if version >= 7 { 70 } else { 0 },
                session_id: if version >= 7 { 9 } else { 0 },
                topics: [Topic { name: "t", id: Uuid::from_u128(7), partitions: [&partition, &empty].into() }].into(),
                endpoints: if version >= 16 { vec![(1, "h".into(), 9092, None)] } else { vec![] },
            };
            let mut frame = FrameBuilder::new(BytesMut::from(&[0; 4][..]));
            response.encode(&mut frame, version).unwrap();
            let mut ours = BytesMut::new();
            for part in frame.finish().unwrap() {
                let Part::Bytes(bytes) = part else { panic!("no part should be a file range") };
                ours.put_slice(&bytes);
            }
            let size = ours.get_i32();
            assert_eq!(usize::try_from(size), Ok(ours.len()));

            let mut a = kp::PartitionData::default();
            a.partition_index = 3;
            a.high_watermark = 10;
            a.last_stable_offset = 9;
            a.log_start_offset = if version >= 5 { 1 } else { -1 };
            let mut aborted = kp::AbortedTransaction::default();
            aborted.producer_id = ProducerId(5);
            aborted.first_offset = 6;
            a.aborted_transactions = Some(vec![aborted]);
            a.records = Some(records);
            if version >= 12 {
                a.diverging_epoch.epoch = 2;
                a.diverging_epoch.end_offset = 8;
                a.current_leader.leader_id = BrokerId(1);
                a.current_leader.leader_epoch = 7;
                a.snapshot_id.end_offset = 20;
                a.snapshot_id.epoch = 5;
            }
            let mut b = kp::PartitionData::default();
            b.partition_index = 4;
            b.error_code = 1;
            b.high_watermark = -1;
            b.last_stable_offset = -1;
            b.log_start_offset = -1;
            b.aborted_transactions = None;
            b.records = Some(Bytes::new());
            let mut topic = kp::FetchableTopicResponse::default();
            topic.topic = TopicName(StrBytes::from_static_str("t"));
            topic.topic_id = Uuid::from_u128(7);
            topic.partitions = vec![a, b];
            let mut theirs = FetchResponse::default();
            theirs.throttle_time_ms = 1;
            theirs.error_code = response.error;
            theirs.session_id = response.session_id;
            theirs.responses = vec![topic];
            if version >= 16 {
                let mut endpoint = kp::NodeEndpoint::default();
                endpoint.node_id = BrokerId(1);
                endpoint.host = StrBytes::from_static_str("h");
                endpoint.port = 9092;
                theirs.node_endpoints = vec![endpoint];
            }
            if version < 13 {
                theirs.responses[0].topic_id = Uuid::nil();
            } else {
                theirs.responses[0].topic = TopicName::default();
            }
            let mut expected = BytesMut::new();
            theirs.encode(&mut expected, version).unwrap();
            assert_eq!(ours, expected, "version {version}");
        }
    }
}
