//! Fetches a range of committed records from a partition's leader, at a limited rate.
//!
//! The client's consumer does not fit here: it waits indefinitely, and does not report passing a transaction marker.
//!
//! Invariant: a fetch advances, or fails after `default.api.timeout.ms`. It skips only the empty end of a compacted
//! log, with a warning.

use super::error::{CopyError, Result};
use super::plan::{self, EARLIEST, Partition};
use super::progress::{Progress, note};
use ottla_base::ids::Uuid;
use ottla_client::admin::topics::TopicDescription;
use ottla_client::consumer::{ConsumerRecord, Position, Unread};
use ottla_client::messages::FetchRequest;
use ottla_client::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_client::messages::fetch_response::PartitionData;
use ottla_client::{Backoff, Client, Error, Isolation, To, TopicPartition, codes, text};
use ottla_net::time::{self, Instant};
use ottla_record::batch::{BatchError, stored_batches};
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::time::Duration;

/// Version 4 added the isolation level, and version 13 replaced topic names with ids.
const VERSIONS: RangeInclusive<i16> = 4..=12;
const FETCH_BYTES_MAX: u64 = 4 << 20;
/// The records exist, so a broker waits only for tiered storage, or if it has just become the leader.
const WAIT_MS: i32 = 5000;

pub struct Fetcher<'a> {
    pub client: &'a Client,
    pub rate: Option<u64>,
    pub progress: &'a Progress,
}

/// The part of one response that lies in the requested range.
pub struct Chunk {
    partition: TopicPartition,
    data: PartitionData,
    /// The offsets that the response covers. The range is never empty.
    pub offsets: Range<i64>,
}

impl Fetcher<'_> {
    /// Fetches the first records of `range`, which must not be empty.
    pub async fn fetch(&self, topic_id: Uuid, partition: &mut Partition, range: Range<i64>) -> Result<Chunk> {
        let (deadline, mut backoff) = (self.client.deadline(), Backoff::new(self.client.config()));
        // Before Kafka 4.0, compaction can remove a log's last batches. Slow tiered storage gives the same empty
        // responses for a while, so only those during an entire timeout count.
        let mut may_be_gap = partition.is_compacted;
        loop {
            let cause = match self.attempt(partition, range.clone()).await {
                Ok(Some(chunk)) => return Ok(chunk),
                Ok(None) => Error::timeout("The leader returned no records".to_owned()),
                Err(cause) => {
                    may_be_gap = false;
                    cause
                }
            };
            let (name, offset) = (partition.name.clone(), range.start);
            if cause.code == codes::TOPIC_AUTHORIZATION_FAILED {
                return Err(CopyError::Denied { operation: "READ", resource: format!("topic {}", name.topic) });
            }
            if cause.code == codes::OFFSET_OUT_OF_RANGE {
                self.check_topic(&name.topic, topic_id).await?;
                let starts =
                    plan::offsets(self.client, std::slice::from_ref(&name), EARLIEST, Isolation::ReadUncommitted)
                        .await?;
                return Err(match starts.get(&name) {
                    Some(&log_start) if log_start > offset => {
                        CopyError::Overtaken { partition: name, offset, log_start }
                    }
                    _ => CopyError::Truncated { partition: name, offset },
                });
            }
            if !cause.is_retriable() || cause.code == codes::CORRUPT_MESSAGE || !backoff.wait(deadline).await {
                if may_be_gap {
                    note(&format!(
                        "The leader of {name} returns no records for offsets {offset} to {}, so the copy has none \
                         there. Compaction has probably removed them.",
                        range.end - 1
                    ));
                    return Ok(Chunk { partition: name, data: PartitionData::default(), offsets: range });
                }
                return Err(Error::kafka(format!("Cannot read {name} at offset {offset}")).caused_by(cause).into());
            }
            self.client.doubt(To::Any);
            if let Ok(topic) = time::timeout_at(deadline, self.check_topic(&name.topic, topic_id)).await {
                partition.leader =
                    topic?.partitions.iter().find(|it| it.partition == name.partition).and_then(|it| it.leader);
            }
        }
    }

    /// Describes a topic, and fails if it is no longer the one with this id. Brokers before Kafka 2.8 have no ids.
    pub async fn check_topic(&self, name: &str, id: Uuid) -> Result<TopicDescription> {
        let failure = |cause| CopyError::of_request(cause, "DESCRIBE", format!("topic {name}"));
        match self.client.describe_topics(&[name.to_owned()]).await.map_err(failure)?.remove(name) {
            Some(Ok(topic)) if topic.id == id => Ok(topic),
            Some(Err(cause)) if cause.code != codes::UNKNOWN_TOPIC_OR_PARTITION => Err(failure(cause)),
            _ => Err(CopyError::TopicGone { topic: name.to_owned() }),
        }
    }

    /// Returns `None` if the leader has the entire range, but returns no batch of it.
    async fn attempt(&self, partition: &Partition, range: Range<i64>) -> ottla_client::Result<Option<Chunk>> {
        let leader = partition.leader.ok_or_else(|| Error::of(codes::LEADER_NOT_AVAILABLE))?;
        let (name, started) = (&partition.name, Instant::now());
        let call = self.client.call("fetch", To::Node(leader)).versions(VERSIONS).once();
        let response = call.send(&self.request(name, range.start)).await?;
        Error::check(response.error_code, None)?;
        // A broker that enforces a quota returns no partitions.
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        Error::check(data.error_code, None)?;
        if response.throttle_time_ms == 0 && is_empty_up_to(&data, range.end) {
            return Ok(None);
        }
        let batches = data.records.as_deref().unwrap_or_default();
        self.progress.fetched_bytes.update(|bytes| bytes + batches.len() as u64);
        if let Some(rate) = self.rate {
            time::sleep_until(started + Duration::from_secs_f64(batches.len() as f64 / rate.max(1) as f64)).await;
        }
        let mut end = range.start;
        for batch in stored_batches(batches) {
            match batch {
                Ok((header, _)) => end = end.max(header.next_offset()),
                Err(BatchError::Truncated { .. }) => break,
                Err(why) => return Err(Error::with(codes::CORRUPT_MESSAGE, why.to_string())),
            }
        }
        if end == range.start {
            return Err(Error::timeout(format!("Broker {leader} returned no records")));
        }
        Ok(Some(Chunk { partition: name.clone(), data, offsets: range.start..end.min(range.end) }))
    }

    fn request(&self, name: &TopicPartition, offset: i64) -> FetchRequest {
        let bytes = self.rate.map_or(FETCH_BYTES_MAX, |rate| (rate / 2).clamp(1, FETCH_BYTES_MAX)) as i32;
        let partition = FetchPartition::default()
            .with_partition(name.partition)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(bytes);
        FetchRequest::default()
            .with_max_wait_ms(WAIT_MS)
            .with_min_bytes(1)
            .with_max_bytes(bytes)
            .with_isolation_level(Isolation::ReadCommitted as i8)
            .with_topics(vec![
                FetchTopic::default().with_topic(text(&name.topic).into()).with_partitions(vec![partition]),
            ])
    }
}

/// Whether a response has no batch, although the offsets below `end` are readable. A new leader's may not be yet.
fn is_empty_up_to(data: &PartitionData, end: i64) -> bool {
    data.last_stable_offset >= end && data.records.as_deref().unwrap_or_default().is_empty()
}

impl Chunk {
    /// Passes each committed record to `visit`. One batch at a time is decompressed.
    pub fn for_each(&self, mut visit: impl FnMut(&ConsumerRecord<'_>) -> Result<()> + Send) -> Result<()> {
        let (mut position, mut outcome) = (Position { offset: self.offsets.start, epoch: -1 }, Ok(()));
        let _ = Unread::committed(&self.data).read(&self.partition, &mut position, &mut |record| {
            if record.offset >= self.offsets.end {
                return ControlFlow::Break(());
            }
            outcome = visit(record);
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lagging_leader_or_a_truncated_batch_is_not_a_gap() {
        assert!(!is_empty_up_to(&PartitionData::default(), 1));
        let data = PartitionData::default().with_last_stable_offset(10);
        assert!(is_empty_up_to(&data, 10));
        assert!(!is_empty_up_to(&data, 11));
        assert!(!is_empty_up_to(&data.with_records(Some(vec![0_u8].into())), 10));
    }
}
