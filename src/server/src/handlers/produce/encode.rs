//! The Produce response. It is written by hand, because kafka-protocol builds, compares and drops several maps of tagged
//! fields for each partition.
//!
//! Must equal kafka-protocol's encoding byte for byte; the test compares every version.

use bytes::{BufMut, BytesMut};
use ottla_base::ids::Uuid;
use ottla_base::wire::{FLEXIBLE, Sink, WireError};

/// The largest encoded size of a partition without an error.
const PARTITION_BYTES: usize = 36;

/// The default of the tagged field `CurrentLeader`, which is not sent.
const NO_LEADER: (i32, i32) = (-1, -1);

#[derive(Default)]
pub(super) struct Response {
    pub topics: Vec<TopicResponse>,
    pub throttle_time_ms: i32,
    /// The (node id, host, port, rack) of the current leaders.
    pub endpoints: Vec<(i32, String, i32, Option<String>)>,
}

pub(super) struct TopicResponse {
    /// The name, which is sent up to version 12.
    pub name: String,
    /// The id, which is sent from version 13 on.
    pub id: Uuid,
    pub partitions: Vec<PartitionResponse>,
}

pub(super) struct PartitionResponse {
    pub index: i32,
    pub error_code: i16,
    pub base_offset: i64,
    pub log_append_time_ms: i64,
    pub log_start_offset: i64,
    /// The index in its batch and the message of each rejected record.
    pub record_errors: Vec<(i32, String)>,
    pub error_message: Option<String>,
    /// The leader's id and epoch.
    pub current_leader: (i32, i32),
}

impl Response {
    /// Appends the body to `out`, without the fields that `version` does not have.
    pub(super) fn encode(&self, out: &mut BytesMut, version: i16) -> Result<(), WireError> {
        let flexible = version >= 9;
        out.put_len(flexible, Some(self.topics.len()))?;
        for topic in &self.topics {
            if version >= 13 {
                out.put_uuid(topic.id);
            } else {
                put_string(out, flexible, Some(&topic.name))?;
            }
            out.put_len(flexible, Some(topic.partitions.len()))?;
            out.reserve(PARTITION_BYTES * topic.partitions.len());
            for partition in &topic.partitions {
                partition.encode(out, version)?;
            }
            put_no_tags(out, flexible);
        }
        out.put_i32(self.throttle_time_ms);
        if version < 10 || self.endpoints.is_empty() {
            put_no_tags(out, flexible);
            return Ok(());
        }
        let mut field = BytesMut::new();
        field.put_len(FLEXIBLE, Some(self.endpoints.len()))?;
        for (id, host, port, rack) in &self.endpoints {
            field.put_i32(*id);
            field.put_text(FLEXIBLE, host)?;
            field.put_i32(*port);
            field.put_nullable_text(FLEXIBLE, rack.as_deref())?;
            put_no_tags(&mut field, FLEXIBLE);
        }
        put_only_tag(out, &field);
        Ok(())
    }
}

impl PartitionResponse {
    /// Creates an entry that contains only an error code.
    pub(super) fn new(index: i32, error_code: i16) -> PartitionResponse {
        PartitionResponse {
            index,
            error_code,
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            record_errors: Vec::new(),
            error_message: None,
            current_leader: NO_LEADER,
        }
    }

    fn encode(&self, out: &mut BytesMut, version: i16) -> Result<(), WireError> {
        let flexible = version >= 9;
        // Unlike `put_i32` and its relatives, `extend_from_slice` is inlined, and then needs no call of `memcpy`.
        out.extend_from_slice(&self.index.to_be_bytes());
        out.extend_from_slice(&self.error_code.to_be_bytes());
        out.extend_from_slice(&self.base_offset.to_be_bytes());
        out.extend_from_slice(&self.log_append_time_ms.to_be_bytes());
        if version >= 5 {
            out.extend_from_slice(&self.log_start_offset.to_be_bytes());
        }
        if version >= 8 {
            out.put_len(flexible, Some(self.record_errors.len()))?;
            for (index, message) in &self.record_errors {
                out.put_i32(*index);
                put_string(out, flexible, Some(message))?;
                put_no_tags(out, flexible);
            }
            put_string(out, flexible, self.error_message.as_deref())?;
        }
        if version >= 10 && self.current_leader != NO_LEADER {
            let (id, epoch) = self.current_leader;
            let mut field = BytesMut::new();
            field.put_i32(id);
            field.put_i32(epoch);
            put_no_tags(&mut field, FLEXIBLE);
            put_only_tag(out, &field);
        } else {
            put_no_tags(out, flexible);
        }
        Ok(())
    }
}

/// Writes a string. In a flexible version it may exceed 32,767 bytes, as in kafka-protocol.
#[inline]
fn put_string(out: &mut BytesMut, flexible: bool, text: Option<&str>) -> Result<(), WireError> {
    match text {
        _ if !flexible => out.put_nullable_text(flexible, text),
        Some(text) => out.put_blob(FLEXIBLE, text.as_bytes()),
        None => out.put_len(FLEXIBLE, None),
    }
}

#[inline]
fn put_no_tags(out: &mut BytesMut, flexible: bool) {
    if flexible {
        out.extend_from_slice(&[0]);
    }
}

/// Writes a list of tagged fields that consists of `field` with tag 0.
fn put_only_tag(out: &mut BytesMut, field: &[u8]) {
    out.put_uvarint(1);
    out.put_uvarint(0);
    out.put_uvarlong(field.len() as u64);
    out.put_slice(field);
}

#[cfg(test)]
mod tests {
    use super::super::API;
    use super::*;
    use kafka_protocol::messages::produce_response::*;
    use kafka_protocol::messages::{BrokerId, TopicName};
    use kafka_protocol::protocol::{Encodable, StrBytes};

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    fn reference_partition(partition: &PartitionResponse) -> PartitionProduceResponse {
        let errors = partition.record_errors.iter().map(|(index, why)| {
            BatchIndexAndErrorMessage::default()
                .with_batch_index(*index)
                .with_batch_index_error_message(Some(text(why)))
        });
        let (id, epoch) = partition.current_leader;
        PartitionProduceResponse::default()
            .with_index(partition.index)
            .with_error_code(partition.error_code)
            .with_base_offset(partition.base_offset)
            .with_log_append_time_ms(partition.log_append_time_ms)
            .with_log_start_offset(partition.log_start_offset)
            .with_record_errors(errors.collect())
            .with_error_message(partition.error_message.as_deref().map(text))
            .with_current_leader(LeaderIdAndEpoch::default().with_leader_id(BrokerId(id)).with_leader_epoch(epoch))
    }

    fn reference(response: &Response) -> ProduceResponse {
        let topics = response.topics.iter().map(|topic| {
            TopicProduceResponse::default()
                .with_name(TopicName(text(&topic.name)))
                .with_topic_id(topic.id)
                .with_partition_responses(topic.partitions.iter().map(reference_partition).collect())
        });
        let endpoints = response.endpoints.iter().map(|(id, host, port, rack)| {
            let endpoint = NodeEndpoint::default().with_node_id(BrokerId(*id)).with_host(text(host));
            endpoint.with_port(*port).with_rack(rack.as_deref().map(text))
        });
        ProduceResponse::default()
            .with_responses(topics.collect())
            .with_throttle_time_ms(response.throttle_time_ms)
            .with_node_endpoints(endpoints.collect())
    }

    fn sample(message_bytes: usize) -> Response {
        let new = PartitionResponse::new;
        let topic = |name: &str| TopicResponse {
            name: name.to_owned(),
            id: Uuid::from_u128(77),
            partitions: vec![
                PartitionResponse { base_offset: 5, log_append_time_ms: 6, log_start_offset: 2, ..new(0, 0) },
                PartitionResponse { current_leader: (2, 9), ..new(1, 6) },
                PartitionResponse { current_leader: (-1, 9), ..new(2, 6) },
                PartitionResponse { record_errors: vec![(3, "no key".into()), (4, "old".into())], ..new(3, 87) },
                PartitionResponse { error_message: Some("x".repeat(message_bytes)), ..new(4, 2) },
            ],
        };
        let endpoints = vec![(2, "h".repeat(200), 9092, None), (3, "c".into(), 9093, Some("rack".into()))];
        Response { topics: vec![topic("a"), topic("orders")], throttle_time_ms: 8, endpoints }
    }

    #[test]
    fn every_version_equals_the_encoding_of_kafka_protocol() {
        for response in [Response::default(), sample(0), sample(200), sample(40_000)] {
            for version in API.min..=API.max {
                let (mut ours, mut theirs) = (BytesMut::new(), BytesMut::new());
                let ours = response.encode(&mut ours, version).is_ok().then_some(ours);
                let theirs = reference(&response).encode(&mut theirs, version).is_ok().then_some(theirs);
                assert_eq!(ours, theirs, "version {version}");
            }
        }
    }
}
