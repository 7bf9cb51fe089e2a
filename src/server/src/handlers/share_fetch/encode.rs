//! The ShareFetch response, written by hand so that record bytes are not copied. Its versions are the same on the wire.

use crate::request::output::{FrameBuilder, Part};
use bytes::BufMut;
use indexmap::IndexMap;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_base::wire::{FLEXIBLE, Sink, WireError};
use ottla_protocol::messages::share_acknowledge_response::{LeaderIdAndEpoch, NodeEndpoint};
use ottla_replication::share_partition::Acquired;
use ottla_replication::share_partition::sessions::PartitionId;

const NO_TAGS: u8 = 0;

#[derive(Debug)]
pub(super) struct Partition {
    pub error: KafkaError,
    pub acknowledge_error: Option<ApiError>,
    pub leader: LeaderIdAndEpoch,
    pub records: Vec<Part>,
    pub acquired: Vec<Acquired>,
}

#[derive(Debug)]
pub(super) struct Response {
    pub throttle_ms: i32,
    pub error: KafkaError,
    pub lock_ms: i32,
    pub topics: IndexMap<Uuid, IndexMap<i32, Partition>>,
    pub endpoints: Vec<NodeEndpoint>,
}

impl Default for Partition {
    fn default() -> Partition {
        Partition::error(KafkaError::None)
    }
}

impl Default for Response {
    fn default() -> Response {
        Response { throttle_ms: 0, error: KafkaError::None, lock_ms: 0, topics: IndexMap::new(), endpoints: Vec::new() }
    }
}

impl Partition {
    pub(super) fn error(error: KafkaError) -> Partition {
        let leader = LeaderIdAndEpoch::default();
        Partition { error, acknowledge_error: None, leader, records: Vec::new(), acquired: Vec::new() }
    }

    /// Returns the size of the records in bytes.
    pub(super) fn size(&self) -> usize {
        self.records.iter().map(Part::len).sum()
    }

    fn encode(self, frame: &mut FrameBuilder) -> Result<(), WireError> {
        let out = frame.buf();
        let size = self.size();
        out.put_i16(self.error.code());
        out.put_nullable_text(FLEXIBLE, None)?;
        let ApiError { error, message } = self.acknowledge_error.unwrap_or(ApiError::NONE);
        out.put_i16(error.code());
        out.put_nullable_text(FLEXIBLE, message.as_deref())?;
        out.put_i32(self.leader.leader_id);
        out.put_i32(self.leader.leader_epoch);
        out.put_u8(NO_TAGS);
        out.put_len(FLEXIBLE, Some(size))?;
        self.records.into_iter().for_each(|part| frame.put(part));
        let out = frame.buf();
        out.put_len(FLEXIBLE, Some(self.acquired.len()))?;
        for Acquired { offsets, delivery_count } in self.acquired {
            out.put_i64(offsets.first);
            out.put_i64(offsets.last);
            out.put_i16(delivery_count);
            out.put_u8(NO_TAGS);
        }
        out.put_u8(NO_TAGS);
        Ok(())
    }
}

impl Response {
    /// Returns the entry of a partition, which is added if it is missing.
    pub(super) fn partition(&mut self, (topic_id, index): PartitionId) -> &mut Partition {
        self.topics.entry(topic_id).or_default().entry(index).or_default()
    }

    pub(super) fn encode(self, frame: &mut FrameBuilder) -> Result<(), WireError> {
        let out = frame.buf();
        out.put_i32(self.throttle_ms);
        out.put_i16(self.error.code());
        out.put_nullable_text(FLEXIBLE, None)?;
        out.put_i32(self.lock_ms);
        out.put_len(FLEXIBLE, Some(self.topics.len()))?;
        for (topic_id, partitions) in self.topics {
            frame.buf().put_uuid(topic_id);
            frame.buf().put_len(FLEXIBLE, Some(partitions.len()))?;
            for (index, partition) in partitions {
                frame.buf().put_i32(index);
                partition.encode(frame)?;
            }
            frame.buf().put_u8(NO_TAGS);
        }
        let out = frame.buf();
        out.put_len(FLEXIBLE, Some(self.endpoints.len()))?;
        for NodeEndpoint { node_id, host, port, rack, .. } in &self.endpoints {
            out.put_i32(node_id.0);
            out.put_text(FLEXIBLE, host)?;
            out.put_i32(*port);
            out.put_nullable_text(FLEXIBLE, rack.as_deref())?;
            out.put_u8(NO_TAGS);
        }
        out.put_u8(NO_TAGS);
        Ok(())
    }
}
