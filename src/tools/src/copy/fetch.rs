//! Fetches a range of committed records from a partition's leader, at a limited rate.
//!
//! The client's consumer does not fit here: it waits indefinitely, and does not report passing a transaction marker.
//!
//! Invariant: a fetch advances, or fails after `default.api.timeout.ms`. It never skips an offset.

use super::error::{CopyError, Result};
use super::plan::{self, EARLIEST, Partition};
use super::progress::Progress;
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
        loop {
            let cause = match self.attempt(partition, range.clone()).await {
                Ok(chunk) => return Ok(chunk),
                Err(cause) => cause,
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

    async fn attempt(&self, partition: &Partition, range: Range<i64>) -> ottla_client::Result<Chunk> {
        let leader = partition.leader.ok_or_else(|| Error::of(codes::LEADER_NOT_AVAILABLE))?;
        let (name, started) = (&partition.name, Instant::now());
        let call = self.client.call("fetch", To::Node(leader)).versions(VERSIONS).once();
        let response = call.send(&self.request(name, range.start)).await?;
        Error::check(response.error_code, None)?;
        // A broker that enforces a quota returns no partitions.
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        Error::check(data.error_code, None)?;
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
        Ok(Chunk { partition: name.clone(), data, offsets: range.start..end.min(range.end) })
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
