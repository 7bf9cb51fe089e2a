//! A broker that loads a seed sends batches with their offsets to a leader (Ottla's own API; never advertised).
//!
//! Behaviour
//! - The request is [`TAG`] and a [`Chunk`]. The response is an error code, and is sent once the ISR has the batches.
//! - The caller must be a node with CLUSTER_ACTION, and the topic must still have its seeding marker.
//! - Batches are appended only at the log end offset, so nothing is overwritten, and no offset lies between two batches.
//! - A chunk may be sent again. A log that ends with a batch of another origin is rejected with [`FOREIGN_RECORDS`].

use crate::errors;
use crate::node::Node;
use crate::replica::Replica;
use crate::request::context::RequestContext;
use crate::request::reply::Reply;
use bytes::{Buf, BufMut, Bytes};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, is_internal_topic};
use ottla_config::table::SEEDING;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::{self, Instant};
use ottla_record::batch::{self, BatchHeader, RECORDS_OFFSET};
use ottla_record::compression::CompressionType;
use ottla_storage::log::{LogSnapshot, MAX_OFFSET};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The first byte of the body. The other requests in the same API begin with 0x51 to 0x55.
pub(crate) const TAG: u8 = 0x56;
/// The error for a partition that has records which are not from the seed.
pub const FOREIGN_RECORDS: KafkaError = KafkaError::OffsetOutOfRange;
/// The number of offsets that a chunk may cover. It goes into one segment, whose relative offsets have 31 bits.
pub const CHUNK_OFFSETS_MAX: i64 = i32::MAX as i64;
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Consecutive batches of one partition. A writer sends a partition's chunks in order, always from the first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    pub topic_id: Uuid,
    pub partition: i32,
    /// The log start and end offsets of the complete partition.
    pub log: Range<i64>,
    pub batches: Bytes,
}

impl Chunk {
    pub fn encode(&self) -> Vec<u8> {
        let mut body = vec![TAG];
        body.put_u128(self.topic_id.as_u128());
        body.put_i32(self.partition);
        body.put_i64(self.log.start);
        body.put_i64(self.log.end);
        body.put_slice(&self.batches);
        body
    }

    fn decode(mut body: Bytes) -> Option<Chunk> {
        Some(Chunk {
            topic_id: Uuid::from_u128(body.try_get_u128().ok()?),
            partition: body.try_get_i32().ok()?,
            log: body.try_get_i64().ok()?..body.try_get_i64().ok()?,
            batches: body,
        })
    }

    /// Returns the offsets that the batches cover, or `None` if a seed cannot have produced them.
    fn validate(&self) -> Option<Range<i64>> {
        if self.log.start < 0 || !(self.log.start..=MAX_OFFSET).contains(&self.log.end) {
            return None;
        }
        let start = BatchHeader::parse(&self.batches).map_or(self.log.start, |first| first.base_offset);
        let (mut end, mut position) = (start, 0);
        for batch in batch::batches(&self.batches) {
            let (header, range) = batch.ok()?;
            position = range.end;
            if header.base_offset != end || !self.log.contains(&end) || !is_plain(&header, &self.batches[range]) {
                return None;
            }
            end = header.next_offset();
        }
        let fits = end <= self.log.end && end - start <= CHUNK_OFFSETS_MAX;
        (fits && position == self.batches.len()).then_some(start..end)
    }

    /// Returns the batches after the last batch of `log`, which must be one of this chunk.
    fn after(&self, log: &LogSnapshot) -> Result<&[u8], KafkaError> {
        let end = log.log_end_offset;
        let mut batches = batch::batches(&self.batches).map_while(Result::ok);
        let (own, range) = batches.find(|(header, _)| header.next_offset() == end).ok_or(FOREIGN_RECORDS)?;
        // Retention may have deleted the batch already.
        if log.log_start_offset < end {
            let read = log.read(end - 1, 1, end, true).ok().and_then(|plan| plan.read_all().ok());
            let stored = read.ok_or(KafkaError::KafkaStorageError)?;
            if !BatchHeader::parse(&stored).is_ok_and(|stored| stored.crc == own.crc) {
                return Err(FOREIGN_RECORDS);
            }
        }
        Ok(&self.batches[range.end..])
    }

    /// Appends the batches that the log is missing, and returns the offset after the chunk. This blocks on the disk.
    fn write(&self, replica: &Replica) -> Result<i64, KafkaError> {
        let offsets = self.validate().ok_or(KafkaError::InvalidRecord)?;
        replica.with_partition(|it, now| it.begin_restore(self.log.start, now)).map_err(|error| errors::log(&error))?;
        let view = replica.view();
        let end = view.log.log_end_offset;
        if !view.is_leader || end == 0 && self.log.start > 0 {
            return Err(KafkaError::NotLeaderOrFollower);
        } else if view.log.log_start_offset < self.log.start || end > self.log.end {
            return Err(FOREIGN_RECORDS);
        } else if end < offsets.start {
            return Err(KafkaError::OutOfOrderSequenceNumber);
        } else if end > offsets.end {
            // The log's last batch is compared with a later chunk.
            return Ok(offsets.end);
        }
        let missing = if end == offsets.start { &self.batches[..] } else { self.after(&view.log)? };
        if !missing.is_empty() {
            replica.with_partition(|partition, now| {
                if partition.log().log_end_offset() != end {
                    return Err(KafkaError::OutOfOrderSequenceNumber);
                }
                partition.restore(missing, now).map_err(|failure| errors::append(&failure))
            })?;
        }
        Ok(offsets.end)
    }
}

/// Whether a batch is intact and uncompressed, belongs to no producer, and has ascending offsets within its range.
fn is_plain(header: &BatchHeader, bytes: &[u8]) -> bool {
    let mut previous = -1;
    let mut ascends = |delta: i32| std::mem::replace(&mut previous, delta) < delta && delta <= header.last_offset_delta;
    !(header.has_producer_id() || header.is_transactional() || header.is_control())
        && header.last_offset_delta >= 0
        && header.compression().is_ok_and(|codec| codec == CompressionType::None)
        && batch::verify_crc(bytes).is_ok()
        && batch::records(header, bytes.get(RECORDS_OFFSET..).unwrap_or_default())
            .all(|record| record.is_ok_and(|record| ascends(record.offset_delta)))
}

/// Writes a chunk to a partition that this node leads, and waits for its followers.
pub async fn append(node: &Node, chunk: Chunk) -> Result<(), KafkaError> {
    let image = node.metadata.image_full();
    let is_marked = |name: &str| image.topic_configs(name).is_some_and(|it| it.get(SEEDING.name).is_some());
    let name = image.topic_name(chunk.topic_id).filter(|name| is_marked(name) && !is_internal_topic(name));
    let replica = node.find_replica(name.ok_or(KafkaError::UnknownTopicId)?, chunk.partition)?;
    if replica.topic_id != chunk.topic_id {
        return Err(KafkaError::UnknownTopicId);
    }
    let (leader_epoch, is_empty) = (replica.view().leader_epoch, chunk.batches.is_empty());
    let written = Arc::clone(&replica);
    let writing = tokio::task::spawn_blocking(move || chunk.write(&written));
    let end = writing.await.map_err(|_| KafkaError::BrokerNotAvailable)??;
    let deadline = Instant::now() + REPLICATION_TIMEOUT;
    loop {
        let view = replica.view();
        // Without batches, only the followers' log start offsets show that the next leader will not start at 0.
        let copied =
            if is_empty { replica.with_partition(|it, _| it.low_watermark()) } else { view.log.high_watermark };
        if !view.is_leader || view.leader_epoch != leader_epoch {
            return Err(KafkaError::NotLeaderOrFollower);
        } else if copied >= end {
            return Ok(());
        } else if Instant::now() >= deadline {
            return Err(KafkaError::RequestTimedOut);
        }
        time::sleep(POLL_INTERVAL).await;
    }
}

/// Handles the request. `body` is what follows the tag.
pub(super) async fn handle(context: RequestContext, body: Bytes) -> Reply {
    let is_allowed =
        context.authorize(Operation::ClusterAction, Resource::Cluster).is_ok() && context.connection.is_of_node();
    let error = match Chunk::decode(body) {
        _ if !is_allowed => KafkaError::ClusterAuthorizationFailed,
        None => KafkaError::InvalidRequest,
        Some(chunk) => append(context.node(), chunk).await.err().unwrap_or(KafkaError::None),
    };
    context.reply_with(|out, _| {
        out.put_i16(error.code());
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_record::batch::{BatchBuilder, Record};

    #[test]
    fn only_contiguous_batches_without_a_producer_are_valid() {
        let chunk = |batches: &[Bytes]| Chunk {
            topic_id: Uuid::from_u128(7),
            partition: 1,
            log: 10..20,
            batches: batches.concat().into(),
        };
        let at = |base, offset| BatchBuilder::new(base).append_at(offset, Record::default()).build().unwrap();
        let valid = chunk(&[at(10, 12), at(13, 19)]);
        assert_eq!(valid.validate(), Some(10..20));
        assert_eq!(Chunk::decode(Bytes::from(valid.encode()).slice(1..)), Some(valid));
        assert_eq!(chunk(&[]).validate(), Some(10..10));
        let of_producer = BatchBuilder::new(10).producer(1, 0, 0).append(Record::default()).build().unwrap();
        let truncated = at(10, 10).slice(..RECORDS_OFFSET);
        for batches in [&[at(10, 10), at(12, 12)][..], &[at(9, 10)], &[at(10, 20)], &[of_producer], &[truncated]] {
            assert_eq!(chunk(batches).validate(), None, "{batches:?}");
        }
    }
}
