//! Writes the records of a topic with `keep_offsets`, as batches that have their final offsets and timestamps.
//!
//! Invariants
//! - Every offset from the log start to the log end belongs to a batch. A gap lies inside a batch, as after compaction,
//!   so neither recovery nor a follower takes it for a loss, and a consumer's position reaches the end.
//! - The same declaration and time give the same bytes, by which a leader recognizes what it has already.

use super::failure::Failure;
use super::pipeline::Pipeline;
use super::write::{Writer, retry};
use crate::admin_client::checked;
use bytes::{Buf, Bytes};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::table::SEEDING;
use ottla_metadata::TopicImage;
use ottla_protocol::api::PEER;
use ottla_record::batch::BatchBuilder;
use ottla_seed_files::records::bytes_at_most;
use ottla_server::handlers::seeded_batches::{self, CHUNK_OFFSETS_MAX, Chunk, FOREIGN_RECORDS};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::Topic;
use ottla_server::testing::state::seeds::batches::{self, Sink};
use ottla_server::testing::state::seeds::blocks::Cursor;
use std::io;
use std::ops::Range;

/// A chunk is sent once it has this size.
const CHUNK_BYTES: usize = 1 << 20;
const QUEUED_CHUNKS_MAX: usize = 1;
const RESPONSE_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Filled {
    Completely,
    /// The topic is incomplete, because it may have records that are not from the seed.
    Partly,
}

/// Writes what the topic is missing. `now_ms` is the timestamp of records that declare none.
pub(crate) async fn restore(
    writer: Writer<'_>,
    declared: &Topic,
    topic: &TopicImage,
    now_ms: i64,
) -> Result<Filled, Failure> {
    let what = format!("{}: the records of {} cannot be written", declared.place, declared.name);
    let bytes_max = writer.batch_bytes_max(&declared.name);
    let Some(logs) = &declared.kept_offsets else { return Ok(Filled::Completely) };
    let (all_logs, schema_ids) = (logs.clone(), writer.schema_ids.to_vec());
    let (records, count) = (writer.records(declared), topic.partition_count());
    let mut chunks = Pipeline::start(QUEUED_CHUNKS_MAX, CHUNK_BYTES + bytes_max, move |sink| {
        records.by_partition(count, &schema_ids)?.into_iter().enumerate().try_for_each(|(index, records)| {
            let Some(offsets) = all_logs.get(&(index as i32)).cloned() else { return Ok(()) };
            Remaining { schema_ids: &schema_ids, records, offsets, bytes_max, now_ms, was_full: false }
                .build(index, sink)
        })
    });
    while let Some((index, batches)) = chunks.next().await {
        let partition = index as i32;
        let chunk = Chunk { topic_id: topic.id, partition, log: logs[&partition].clone(), batches };
        match retry(|| send(writer.node, &chunk)).await {
            Ok(()) => {}
            Err(FOREIGN_RECORDS) => return Ok(Filled::Partly),
            Err(error) => return Err(Failure::of(&what, &ApiError::bare(error))),
        }
    }
    chunks.finish().await.map_err(|error| Failure::Rejected(format!("{what}: {error}")))?;
    Ok(Filled::Completely)
}

async fn send(node: &Node, chunk: &Chunk) -> Result<(), KafkaError> {
    let image = node.metadata.image_full();
    let topic = image.topic_by_id(chunk.topic_id).ok_or(KafkaError::UnknownTopicId)?;
    if image.topic_configs(&topic.name).is_none_or(|settings| settings.get(SEEDING.name).is_none()) {
        // Another broker has completed the topic.
        return Err(KafkaError::DuplicateSequenceNumber);
    }
    let leader = topic.partition(chunk.partition).ok_or(KafkaError::UnknownTopicOrPartition)?.leader;
    if leader == node.id {
        return seeded_batches::append(node, chunk.clone()).await;
    }
    let mut response = Box::pin(node.admin_brokers.call(leader, PEER, &chunk.encode(), RESPONSE_BYTES_MAX)).await?;
    checked(response.try_get_i16().map_err(|_| KafkaError::UnknownServerError)?)
}

/// The records and offsets of a partition that are not in a batch yet.
struct Remaining<'a> {
    schema_ids: &'a [i32],
    records: Cursor,
    offsets: Range<i64>,
    /// The size limit of a batch with several records.
    bytes_max: usize,
    now_ms: i64,
    /// Whether the last batch has reached `bytes_max`, as the next one then probably will.
    was_full: bool,
}

impl Remaining<'_> {
    /// An empty partition gets a chunk too, which sets its log start offset.
    fn build(mut self, index: usize, sink: &mut Sink<'_>) -> io::Result<()> {
        loop {
            sink(index, self.take_chunk()?)?;
            if self.offsets.is_empty() {
                return Ok(());
            }
        }
    }

    fn take_chunk(&mut self) -> io::Result<Bytes> {
        let limit = self.offsets.end.min(self.offsets.start + CHUNK_OFFSETS_MAX);
        let mut chunk = Vec::new();
        while self.offsets.start < limit && chunk.len() < CHUNK_BYTES {
            // The builder is freed before the batch is copied.
            let batch = self.take_batch(limit)?.build()?;
            chunk.extend_from_slice(&batch);
        }
        Ok(chunk.into())
    }

    /// Builds the next batch. If no further record lies below `limit`, the batch covers all offsets up to there.
    fn take_batch(&mut self, limit: i64) -> io::Result<BatchBuilder> {
        let mut builder = BatchBuilder::new(self.offsets.start);
        if std::mem::take(&mut self.was_full) {
            builder.reserve(self.bytes_max);
        }
        // A batch has one append time for all its records.
        let mut batch_time = None;
        let mut end = limit;
        self.records.consume_while(&mut |record| {
            let Some(offset) = record.offset.filter(|offset| *offset < limit) else { return false };
            let append_time = record.is_log_append_time.then(|| record.timestamp_ms.unwrap_or(self.now_ms));
            let is_full = builder.uncompressed_size() + bytes_at_most(record) > self.bytes_max;
            if !builder.is_empty() && (is_full || append_time != batch_time) {
                (end, self.was_full) = (builder.next_offset(), is_full);
                return false;
            }
            batch_time = append_time;
            if let Some(ms) = batch_time {
                builder.log_append_time(ms);
            }
            batches::append(&mut builder, offset, record, self.schema_ids, self.now_ms);
            true
        })?;
        builder.last_offset(end - 1);
        self.offsets.start = end;
        Ok(builder)
    }
}
