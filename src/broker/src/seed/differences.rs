//! Finds where an existing topic is not what its declaration asks for.
//!
//! Only what has changed since the topic's [`TopicNote`] counts, because clients may alter a seeded topic and write to
//! it. A topic has no note if a client or an earlier release has created it. The topic itself is then compared.

use super::failure::Failure;
use super::notes::TopicNote;
use super::write::Writer;
use crate::admin_client::offsets::{self, OffsetSpec};
use crate::admin_client::{ask, checked};
use bytes::Bytes;
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_config::keys::topic::RETENTION_MS;
use ottla_metadata::{MetadataImage, TopicImage};
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_record::batch::{self, BatchHeader, RECORD_BATCH_OVERHEAD, RecordView, TimestampType};
use ottla_record::compression;
use ottla_seed_files::entry::{Entry, Field};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::blocks::Cursor;
use ottla_server::testing::state::seeds::{Seed, Topic};
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;

const FETCH_BYTES: i32 = 1 << 20;
/// No batch of a seed is larger.
const BATCH_BYTES_MAX: usize = ottla_seed_files::text::FILE_BYTES_MAX as usize;
/// Each guess of a topic's first partition count sorts all its declared records, so a large seed gets fewer guesses.
const GUESSED_RECORDS_MAX: usize = 10_000_000;
const GUESSES_MIN: usize = 8;
const GUESSES_MAX: usize = 1000;

/// Returns the error for a topic with these differences.
pub(super) fn rejection(Topic { name, place, .. }: &Topic, differences: &[String]) -> Failure {
    Failure::Rejected(format!(
        "{place}: the topic {name} exists already, and differs from its declaration: {}. To apply the declaration, use \
         an empty data directory or --ephemeral, or start without it and delete the topic, which loses all its \
         records. To keep the topic, change the declaration to match it, or remove the declaration.",
        differences.join(", ")
    ))
}

/// Lists the partition count, replication factor and settings that are declared otherwise than in `noted`, and that
/// the topic does not have.
pub(crate) fn of_settings(
    node: &Node,
    image: &MetadataImage,
    seed: &Seed,
    declared: &Topic,
    noted: &TopicNote,
) -> Vec<String> {
    let Some(topic) = image.topic(&declared.name) else { return Vec::new() };
    let mut differences = Vec::new();
    let partitions = topic.partition_count();
    let wanted = declared.partitions.unwrap_or(node.config.topics.num_partitions);
    if declared.partitions != noted.partitions && wanted as usize != partitions {
        differences.push(format!("its partition count is {partitions} instead of {wanted}"));
    }
    let replicas = topic.partition(0).map_or(0, |it| it.replicas.len() - it.adding_replicas.len());
    let wanted = declared.replicas.map_or(node.config.topics.default_replication_factor, i32::from);
    if declared.replicas != noted.replicas && wanted as usize != replicas {
        differences.push(format!("its replication factor is {replicas} instead of {wanted}"));
    }
    let config = seed.config_of(declared);
    let keys = BTreeSet::from_iter(declared.config.keys().chain(noted.config.keys()));
    for key in keys.into_iter().filter(|key| declared.config.get(*key) != noted.config.get(*key)) {
        let values = [image.topic_configs(&declared.name).and_then(|it| it.get(key)), config.get(key)];
        if values[0] != values[1] {
            let [value, wanted] = values.map(|it| it.map_or("the default", String::as_str));
            differences.push(format!("its {key} is {value} instead of {wanted}"));
        }
    }
    differences
}

/// Lists what is written only into a new topic, and has changed since.
pub(crate) fn of_contents(declared: &TopicNote, noted: &TopicNote) -> Vec<String> {
    let changes = [
        (declared.records != noted.records, "it was seeded with other records"),
        (declared.schemas != noted.schemas, "it was seeded with other schemas"),
        (declared.groups != noted.groups, "it was seeded with other group offsets"),
    ];
    changes.into_iter().filter(|(has_changed, _)| *has_changed).map(|(_, what)| what.to_owned()).collect()
}

/// Compares the declared records with the topic's. Records that have been deleted, or were appended by clients, are no
/// difference. Neither are added partitions, although the records were spread over the original ones.
pub(super) async fn of_records(
    writer: Writer<'_>,
    declared: &Topic,
    topic: &TopicImage,
) -> Result<Option<String>, Failure> {
    let count = topic.partition_count();
    let wanted = count.min(declared.partitions.unwrap_or(writer.node.config.topics.num_partitions) as usize);
    // Records with fixed offsets name their partitions.
    let first = if declared.kept_offsets.is_some() { count } else { wanted };
    let cursors = writer.spread_over(declared, first).await.map_err(|error| unreadable(declared, &error))?;
    let outcome = compare(writer, declared, topic, cursors).await;
    if let Ok(Outcome::Same { .. }) = outcome {
        return Ok(None);
    }
    // The declaration may have followed the topic's growth, or the node's default may have changed.
    if declared.kept_offsets.is_none() && (declared.partitions.is_none() || first == count) {
        let guesses = (GUESSED_RECORDS_MAX / writer.seed.record_count(declared).max(1)).clamp(GUESSES_MIN, GUESSES_MAX);
        for guess in std::iter::once(count).chain(1..count).filter(|guess| *guess != first).take(guesses) {
            // This fails if a record names a higher partition.
            let Ok(cursors) = writer.spread_over(declared, guess).await else { continue };
            // Any guess would fit partitions whose records have expired.
            if let Ok(Outcome::Same { has_match }) = compare(writer, declared, topic, cursors).await
                && (has_match || guess == count)
            {
                return Ok(None);
            }
        }
    }
    Ok(match outcome? {
        Outcome::Same { .. } => None,
        Outcome::Different(how) => Some(how),
    })
}

enum Outcome {
    /// `has_match` is false if the topic has none of the declared records any more.
    Same {
        has_match: bool,
    },
    Different(String),
}

fn unreadable(declared: &Topic, why: &dyn std::fmt::Display) -> Failure {
    Failure::Unavailable(format!("{} cannot be compared with its declaration: {why}", declared.name))
}

/// Compares the first partitions of the topic, each with one of `cursors`.
async fn compare(
    writer: Writer<'_>,
    declared: &Topic,
    topic: &TopicImage,
    cursors: Vec<Cursor>,
) -> Result<Outcome, Failure> {
    let node = writer.node;
    let unreadable = |why: &dyn std::fmt::Display| unreadable(declared, why);
    let indexes = topic.partitions.keys().take(cursors.len());
    let partitions = Vec::from_iter(indexes.map(|index| (Arc::clone(&topic.name), *index)));
    let starts = offsets::of_partitions(node, partitions.clone(), OffsetSpec::Start).await;
    let ends = offsets::of_partitions(node, partitions.clone(), OffsetSpec::LogEnd).await;
    let mut has_match = false;
    let image = node.metadata.image_full();
    let retention = image.topic_configs(&declared.name).and_then(|it| it.get(RETENTION_MS));
    for (partition, records) in partitions.iter().zip(cursors) {
        let index = partition.1;
        let Some((&start, &end)) = starts.get(partition).zip(ends.get(partition)) else {
            return Err(unreadable(&format_args!("the leader of partition {index} does not respond")));
        };
        let kept_end = declared.kept_offsets.as_ref().and_then(|logs| logs.get(&index)).map_or(0, |log| log.end);
        // Two copies of a topic need not have an offset in common, and retention cannot explain that.
        if (1..=start).contains(&kept_end) && start < end && retention.is_some_and(|ms| ms == "-1") {
            return Ok(Outcome::Different(format!(
                "partition {index} starts at offset {start}, after the declared records"
            )));
        }
        let mut expected = Expected {
            records,
            position: 0,
            kept_end,
            schema_ids: writer.schema_ids,
            producer_id: None,
            has_match: false,
        };
        let other = expected.first_difference(node, topic, index, start..end).await;
        if let Some(offset) = other.map_err(|error| unreadable(&error))? {
            return Ok(Outcome::Different(format!("partition {index} has another record at offset {offset}")));
        }
        if end < kept_end || expected.skip_to(end).map_err(|error| unreadable(&error))?.is_some() {
            let missing = format!("partition {index} is missing the records from offset {end}");
            // With Apache Kafka's controllers, no marker shows that another broker is still writing.
            return if node.controller.is_kafka() {
                Err(unreadable(&missing))
            } else {
                Ok(Outcome::Different(missing))
            };
        }
        has_match |= expected.has_match;
    }
    Ok(Outcome::Same { has_match })
}

/// The declared records of a partition that have not been compared yet.
struct Expected<'a> {
    records: Cursor,
    /// The number of records before those, which is the next offset unless the topic has `keep_offsets`.
    position: i64,
    /// With `keep_offsets`, the declared log end offset. Otherwise 0.
    kept_end: i64,
    schema_ids: &'a [i32],
    /// The producer of the last record that has matched. Its further records are from a seed, not from a client.
    producer_id: Option<i64>,
    has_match: bool,
}

impl Expected<'_> {
    /// Returns the first offset at which the log has a record that is not the declared one.
    async fn first_difference(
        &mut self,
        node: &Arc<Node>,
        topic: &TopicImage,
        index: i32,
        mut unread: Range<i64>,
    ) -> io::Result<Option<i64>> {
        while !unread.is_empty() && (unread.start < self.kept_end || self.skip_to(unread.start)?.is_some()) {
            let first = unread.start;
            let bytes = fetch(node, topic, index, first).await.map_err(|error| io::Error::other(error.name()))?;
            for (header, range) in batch::stored_batches(&bytes).map_while(Result::ok) {
                if header.is_legacy() {
                    return Ok(Some(unread.start));
                }
                let payload = bytes.get(range.start + RECORD_BATCH_OVERHEAD..range.end).unwrap_or_default();
                let codec = header.compression().map_err(io::Error::other)?;
                let payload = compression::decompress(codec, payload, BATCH_BYTES_MAX).map_err(io::Error::other)?;
                for record in batch::records(&header, &payload) {
                    let record = record.map_err(io::Error::other)?;
                    let offset = header.record_offset(record.offset_delta);
                    match self.skip_to(offset)? {
                        // The log can start inside a batch.
                        _ if offset < first => {}
                        Some(next) if next == offset && self.is_next(&header, &record)? => self.has_match = true,
                        None if offset >= self.kept_end && self.producer_id != Some(header.producer_id) => {
                            return Ok(None);
                        }
                        _ => return Ok(Some(offset)),
                    }
                    self.producer_id = header.has_producer_id().then_some(header.producer_id);
                }
                unread.start = unread.start.max(header.next_offset());
            }
            if unread.start == first {
                return Err(io::Error::other(format!("offset {first} of partition {index} is not replicated yet")));
            }
        }
        Ok(None)
    }

    /// Drops the records before `offset`, and returns the offset of the next one.
    fn skip_to(&mut self, offset: i64) -> io::Result<Option<i64>> {
        let mut next = None;
        self.records.consume_while(&mut |record| {
            next = Some(record.offset.unwrap_or(self.position)).filter(|next| *next >= offset);
            self.position += i64::from(next.is_none());
            next.is_none()
        })?;
        Ok(next)
    }

    fn is_next(&mut self, header: &BatchHeader, stored: &RecordView<'_>) -> io::Result<bool> {
        let mut is_same = false;
        self.records.consume_while(&mut |record: &Entry<'_>| {
            let is_field = |field: &Option<Field<'_>>, bytes: Option<&[u8]>| {
                field.as_ref().map(|it| it.with_schema_id(self.schema_ids)).as_deref() == bytes
            };
            let has_leaders_time = header.timestamp_type() == TimestampType::LogAppendTime && record.offset.is_none();
            let timestamp_ms = header.record_timestamp(stored.timestamp_delta);
            is_same = is_field(&record.key, stored.key)
                && is_field(&record.value, stored.value)
                && record.headers.iter().map(|(key, value)| (key.as_bytes(), value.as_deref())).eq(stored.headers())
                && (has_leaders_time || record.timestamp_ms.is_none_or(|ms| ms == timestamp_ms));
            false
        })?;
        Ok(is_same)
    }
}

async fn fetch(node: &Arc<Node>, topic: &TopicImage, index: i32, offset: i64) -> Result<Bytes, KafkaError> {
    let leader = topic.partition(index).ok_or(KafkaError::UnknownTopicOrPartition)?.leader;
    let partition = FetchPartition::default().with_partition(index).with_fetch_offset(offset);
    let partitions = vec![partition.with_partition_max_bytes(FETCH_BYTES)];
    let topics = vec![FetchTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions)];
    let request = FetchRequest::default().with_max_bytes(FETCH_BYTES).with_topics(topics);
    let response = ask(node, leader, &request, 12).await?;
    checked(response.error_code)?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let data = data.ok_or(KafkaError::UnknownServerError)?;
    checked(data.error_code).map(|()| data.records.unwrap_or_default())
}
