//! The Produce that is sent most: one partition of one topic, no transactional id, no tagged fields. It is read, and its acknowledgement written,
//! in one walk and without an allocation.
//!
//! Invariant: what is read here passes the audit, and kafka-protocol reads the same from it.

use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::StrBytes;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_base::wire::{Reader, Sink, Source, WireError};

/// Not below what the audit says of such a request.
pub const DECODED_BYTES: usize = 512;
const FLEXIBLE_SINCE: i16 = 9;
const TOPIC_IDS_SINCE: i16 = 13;

/// Its texts and records are slices of the body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsualProduce {
    pub acks: i16,
    pub timeout_ms: i32,
    /// Empty where the version has ids.
    pub topic_name: StrBytes,
    /// Zero where the version has names.
    pub topic_id: Uuid,
    pub index: i32,
    pub records: Bytes,
}

/// Where a batch was appended.
#[derive(Clone, Copy, Debug)]
pub struct Acknowledgement {
    pub base_offset: i64,
    pub log_append_time_ms: i64,
    pub log_start_offset: i64,
    pub throttle_time_ms: i32,
}

impl UsualProduce {
    /// `None` for any other body, well-formed or not.
    pub fn read(version: i16, body: &Bytes) -> Option<UsualProduce> {
        let (r, is_flexible) = (&mut Reader::new(body), version >= FLEXIBLE_SINCE);
        let has_no_id = if is_flexible { r.get_u8() == Ok(0) } else { r.get_i16() == Ok(-1) };
        (has_no_id && (3..=13).contains(&version)).then_some(())?;
        let (acks, timeout_ms) = (r.get_i16().ok()?, r.get_i32().ok()?);
        r.get_len(is_flexible).ok()?.filter(|topics| *topics == 1)?;
        let (topic_name, topic_id) = if version >= TOPIC_IDS_SINCE {
            (StrBytes::default(), r.get_uuid().ok()?)
        } else {
            let len = if is_flexible { i16::try_from(r.get_len(true).ok()??).ok()? } else { r.get_i16().ok()? };
            let name = r.take(usize::try_from(len).ok()?).ok()?;
            (StrBytes::from_utf8(body.slice_ref(name)).ok()?, ZERO_UUID)
        };
        r.get_len(is_flexible).ok()?.filter(|partitions| *partitions == 1)?;
        let (index, len) = (r.get_i32().ok()?, r.get_len(is_flexible).ok()??);
        let records = body.slice_ref(r.take(len).ok()?);
        let has_no_tags = !is_flexible || r.get_array() == Ok([0; 3]);
        has_no_tags.then_some(UsualProduce { acks, timeout_ms, topic_name, topic_id, index, records })
    }

    /// Writes the body of the response.
    pub fn acknowledge(&self, version: i16, told: Acknowledgement, out: &mut BytesMut) -> Result<(), WireError> {
        let is_flexible = version >= FLEXIBLE_SINCE;
        out.put_len(is_flexible, Some(1))?;
        if version >= TOPIC_IDS_SINCE {
            out.put_uuid(self.topic_id);
        } else {
            out.put_text(is_flexible, &self.topic_name)?;
        }
        out.put_len(is_flexible, Some(1))?;
        out.put_i32(self.index);
        out.put_i16(0);
        out.put_i64(told.base_offset);
        out.put_i64(told.log_append_time_ms);
        if version >= 5 {
            out.put_i64(told.log_start_offset);
        }
        if version >= 8 {
            // No errors of records, and no message.
            out.put_len(is_flexible, Some(0))?;
            out.put_nullable_text(is_flexible, None)?;
        }
        if is_flexible {
            out.put_no_tags();
            out.put_no_tags();
        }
        out.put_i32(told.throttle_time_ms);
        if is_flexible {
            out.put_no_tags();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::audit_request;
    use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
    use kafka_protocol::messages::{ProduceRequest, ProduceResponse};
    use kafka_protocol::protocol::{Decodable, Encodable};

    fn usual(version: i16) -> UsualProduce {
        let (name, topic_id) = if version >= TOPIC_IDS_SINCE { ("", Uuid::from_u128(7)) } else { ("tö", ZERO_UUID) };
        let records = Bytes::from_static(b"\0\0\0\x01\x02");
        UsualProduce { acks: -1, timeout_ms: 30, topic_name: name.into(), topic_id, index: 3, records }
    }

    fn request(usual: &UsualProduce) -> ProduceRequest {
        let partition =
            PartitionProduceData::default().with_index(usual.index).with_records(Some(usual.records.clone()));
        let topic =
            TopicProduceData::default().with_name(usual.topic_name.clone().into()).with_topic_id(usual.topic_id);
        let topics = vec![topic.with_partition_data(vec![partition])];
        ProduceRequest::default().with_acks(usual.acks).with_timeout_ms(usual.timeout_ms).with_topic_data(topics)
    }

    fn encoded(message: &impl Encodable, version: i16) -> Bytes {
        let mut out = BytesMut::new();
        message.encode(&mut out, version).unwrap();
        out.freeze()
    }

    #[test]
    fn what_is_read_is_what_the_audit_and_the_decoder_find_whichever_byte_is_changed() {
        for version in 3..=13 {
            let whole = encoded(&request(&usual(version)), version);
            assert_eq!(UsualProduce::read(version, &whole), Some(usual(version)));
            for at in 0..whole.len() {
                assert_eq!(UsualProduce::read(version, &whole.slice(..at)), None);
                for byte in 0..=u8::MAX {
                    let changed = Bytes::from([&whole[..at], &[byte], &whole[at + 1..], &[0; 4]].concat());
                    let Some(read) = UsualProduce::read(version, &changed) else { continue };
                    assert!(audit_request(0, version, &changed).unwrap() <= DECODED_BYTES);
                    assert_eq!(ProduceRequest::decode(&mut changed.clone(), version).unwrap(), request(&read));
                }
            }
        }
    }

    #[test]
    fn an_acknowledgement_has_the_bytes_of_the_encoder() {
        for version in 3..=13 {
            let (usual, mut written) = (usual(version), BytesMut::new());
            let told =
                Acknowledgement { base_offset: 5, log_append_time_ms: 6, log_start_offset: 2, throttle_time_ms: 8 };
            usual.acknowledge(version, told, &mut written).unwrap();
            let partition =
                PartitionProduceResponse::default().with_index(3).with_base_offset(5).with_log_append_time_ms(6);
            let partition = partition.with_log_start_offset(if version >= 5 { 2 } else { -1 });
            let topic =
                TopicProduceResponse::default().with_name(usual.topic_name.into()).with_topic_id(usual.topic_id);
            let topics = vec![topic.with_partition_responses(vec![partition])];
            let response = ProduceResponse::default().with_responses(topics).with_throttle_time_ms(8);
            assert_eq!(written, encoded(&response, version), "v{version}");
        }
    }
}
