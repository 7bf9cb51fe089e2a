//! Appends batches to the partitions of one topic, so that no record is ever written twice.
//!
//! Every run uses the same producer id and epoch, and a record's sequence number is its offset. A leader therefore
//! accepts a batch only at its place, also if it comes from a killed run or from a concurrent one. Transactions would
//! not do: an aborted one leaves duplicates, which consumers read by default.
//!
//! A leader forgets a producer whose timestamps are old, and then accepts any batch. So a batch is sent only if the log
//! has just been seen to end before it, and every acknowledged offset is checked. That also reveals any other producer.

use super::error::{RestoreError, Result};
use bytes::Bytes;
use chrono::Utc;
use futures_util::TryFutureExt;
use ottla_base::errors::codes;
use ottla_client::fetch::{self, Fetch, Wanted};
use ottla_client::{Backoff, Client, Error, Isolation, To, TopicPartition, text};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::produce_response::PartitionProduceResponse;
use ottla_protocol::messages::{ListOffsetsRequest, ProduceRequest};
use ottla_record::batch::{BatchHeader, NO_TIMESTAMP, TimestampType};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::ready;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

/// The special timestamps of ListOffsets.
pub(super) const EARLIEST: i64 = -2;
pub(super) const LATEST: i64 = -1;
/// With this replica id, ListOffsets includes the records that are not yet replicated. It needs no further permission.
const DEBUGGING_REPLICA: i32 = -2;
/// For this long, a run assumes that no other run has written to a partition.
const TRUSTED_MS: u64 = 1000;
/// A request quota can delay every request, but by default for at most a second. A longer wait is for written bytes.
const LONG_THROTTLE: Duration = Duration::from_secs(2);
/// With a longer quota window, every check itself causes such a wait, so the checks before a batch must end.
const CONFIRMATIONS_MAX: usize = 8;
/// Version 3 added producer ids, and version 13 replaced topic names with ids.
const PRODUCE_VERSIONS: RangeInclusive<i16> = 3..=12;
/// A leader returns these if the batch is not the next one.
const MISPLACED: [i16; 3] =
    [codes::OUT_OF_ORDER_SEQUENCE_NUMBER, codes::DUPLICATE_SEQUENCE_NUMBER, codes::UNKNOWN_PRODUCER_ID];

pub(super) struct Batch {
    pub partition: usize,
    pub offsets: Range<i64>,
    pub bytes: Bytes,
}

/// How far a partition is restored.
pub(super) struct End {
    pub offset: i64,
    /// When the last request was sent that found the log ending there. Unlike a monotonic clock, the wall clock also
    /// advances while the machine sleeps.
    pub confirmed_ms: Option<i64>,
}

pub(super) struct Log<'a> {
    client: &'a Client,
    topic: &'a str,
    producer_id: i64,
    /// By partition. This is emptied after a failure.
    leaders: RefCell<Vec<Option<i32>>>,
}

impl<'a> Log<'a> {
    pub(super) fn new(client: &'a Client, topic: &'a str, producer_id: i64) -> Log<'a> {
        Log { client, topic, producer_id, leaders: RefCell::default() }
    }

    pub(super) fn name(&self, partition: usize) -> TopicPartition {
        TopicPartition::new(self.topic, partition as i32)
    }

    /// Makes sure that the batch is in the log. `end` is from the partition's previous batch.
    pub(super) async fn append(&self, batch: &Batch, end: &End) -> Result<End> {
        let (partition, offsets) = (batch.partition, &batch.offsets);
        let (mut backoff, mut deadline) = (Backoff::new(self.client.config()), None);
        let mut confirmed_ms = end.confirmed_ms;
        loop {
            let confirmed = self.confirm_end(batch, confirmed_ms.take()).await;
            let sent_ms = Some(Utc::now().timestamp_millis());
            let cause = match ready(confirmed).and_then(|()| self.send(batch)).await {
                Ok(result) if result.base_offset == offsets.start => {
                    // Kafka also returns a time for a duplicate, so only the stored batch tells what has happened.
                    if result.log_append_time_ms != NO_TIMESTAMP {
                        self.check_prefix(partition, offsets.end).await?;
                    }
                    return Ok(End { offset: offsets.end, confirmed_ms: sent_ms });
                }
                Ok(_) => return Err(RestoreError::OtherRecords { partition: self.name(partition) }),
                Err(cause) => cause,
            };
            let may_pass = cause.is_retriable() || MISPLACED.contains(&cause.code);
            if !may_pass || !backoff.wait(*deadline.get_or_insert_with(|| self.client.deadline())).await {
                return Err(self.failed(cause, "write to", "WRITE"));
            }
            self.forget_leaders();
            let end = self.offsets(partition..partition + 1, LATEST).await?[0];
            self.check_prefix(partition, end).await?;
            if end >= offsets.end {
                return Ok(End { offset: end, confirmed_ms: None });
            } else if end != offsets.start {
                return Err(RestoreError::Truncated { partition: self.name(partition) });
            }
        }
    }

    /// Fails as a leader that knows the producer would, unless the batch is the next one.
    async fn confirm_end(&self, batch: &Batch, mut confirmed_ms: Option<i64>) -> ottla_client::Result<()> {
        for round in 0..CONFIRMATIONS_MAX {
            // Any wait for a quota must come before the check, and not between it and the batch.
            let waited = self.client.wait_for_quota(self.leader(batch.partition).await?).await;
            let now_ms = Utc::now().timestamp_millis();
            let is_trusted = confirmed_ms.replace(now_ms).is_some_and(|it| it.abs_diff(now_ms) < TRUSTED_MS);
            // The second round is for a process that was suspended during the first.
            if is_trusted || (round >= 2 && waited < LONG_THROTTLE) {
                break;
            }
            if self.log_end_offset(batch.partition).await? != batch.offsets.start {
                return Err(Error::of(codes::OUT_OF_ORDER_SEQUENCE_NUMBER));
            }
        }
        Ok(())
    }

    /// The high watermark would hide a batch that waits for the followers.
    async fn log_end_offset(&self, partition: usize) -> ottla_client::Result<i64> {
        let asked = ListOffsetsPartition::default().with_partition_index(partition as i32).with_timestamp(LATEST);
        let topics = vec![ListOffsetsTopic::default().with_name(text(self.topic).into()).with_partitions(vec![asked])];
        let request = ListOffsetsRequest::default().with_replica_id(DEBUGGING_REPLICA.into()).with_topics(topics);
        let call = self.client.call("listOffsets", To::Node(self.leader(partition).await?));
        let response = call.once().send(&request).await?;
        let result = response.topics.first().and_then(|it| it.partitions.first()).ok_or_else(no_result)?;
        Error::check(result.error_code, None).map(|()| result.offset)
    }

    async fn send(&self, batch: &Batch) -> ottla_client::Result<PartitionProduceResponse> {
        let data = PartitionProduceData::default().with_index(batch.partition as i32);
        let topic = TopicProduceData::default()
            .with_name(text(self.topic).into())
            .with_partition_data(vec![data.with_records(Some(batch.bytes.clone()))]);
        let timeout_ms = (self.client.config().request_timeout / 2).as_millis() as i32;
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(timeout_ms).with_topic_data(vec![topic]);
        let call = self.client.call("produce", To::Node(self.leader(batch.partition).await?));
        let response = call.versions(PRODUCE_VERSIONS).once().send(&request).await?;
        let result = response.responses.first().and_then(|it| it.partition_responses.first()).ok_or_else(no_result)?;
        Error::check(result.error_code, result.error_message.as_deref()).map(|()| result.clone())
    }

    /// Returns the offsets of these partitions for one of the special timestamps.
    pub(super) async fn offsets(&self, partitions: Range<usize>, time: i64) -> Result<Vec<i64>> {
        let times = BTreeMap::from_iter(partitions.map(|partition| (self.name(partition), time)));
        let list = async || {
            let listed = self.client.list_offsets(&times, Isolation::ReadUncommitted).await;
            let offset = |name| listed.get(name).cloned().ok_or_else(no_result)?.map(|it| it.offset);
            times.keys().map(offset).collect()
        };
        retried(self.client, list).await.map_err(|cause| self.failed(cause, "read the offsets of", "DESCRIBE"))
    }

    /// Fails unless all records below `end` are from this restore. The last batch proves that: after any other record,
    /// its offset would exceed its sequence number.
    pub(super) async fn check_prefix(&self, partition: usize, end: i64) -> Result<()> {
        if end == 0 {
            return Ok(());
        }
        let read = async || self.header_at(partition, end - 1).await.inspect_err(|_| self.forget_leaders());
        let header = retried(self.client, read).await.map_err(|cause| self.failed(cause, "read", "READ"))?;
        let is_own =
            |it: &BatchHeader| it.producer_id == self.producer_id && it.base_offset == i64::from(it.base_sequence);
        match header.filter(is_own).map(|it| it.timestamp_type()) {
            Some(TimestampType::CreateTime) => Ok(()),
            Some(TimestampType::LogAppendTime) => Err(RestoreError::Restamped { topic: self.topic.to_owned() }),
            None => Err(RestoreError::OtherRecords { partition: self.name(partition) }),
        }
    }

    /// Returns `None` if the record was deleted, or follows the start of an open transaction.
    async fn header_at(&self, partition: usize, offset: i64) -> ottla_client::Result<Option<BatchHeader>> {
        let wanted = vec![Wanted { name: self.name(partition), offset, bytes_max: 1 }];
        let request = Fetch { broker: self.leader(partition).await?, bytes_max: 1, wanted };
        let data = match request.send(self.client).await.take(&request.wanted[0]) {
            Err(cause) if cause.code == codes::OFFSET_OUT_OF_RANGE => return Ok(None),
            data => data?,
        };
        // A new leader's high watermark can lag behind that of the last one.
        if data.high_watermark <= offset {
            return Err(Error::of(codes::OFFSET_NOT_AVAILABLE));
        }
        Ok(BatchHeader::parse(fetch::batches(&data)).ok())
    }

    async fn leader(&self, partition: usize) -> ottla_client::Result<i32> {
        if self.leaders.borrow().is_empty() {
            let mut described = self.client.describe_topics(&[self.topic.to_owned()]).await?;
            let partitions = described.remove(self.topic).ok_or_else(no_result)??.partitions;
            self.leaders.replace(partitions.iter().map(|it| it.leader).collect());
        }
        self.leaders.borrow().get(partition).copied().flatten().ok_or_else(|| Error::of(codes::LEADER_NOT_AVAILABLE))
    }

    fn forget_leaders(&self) {
        self.leaders.borrow_mut().clear();
        self.client.doubt(To::Any);
    }

    fn failed(&self, cause: Error, what: &str, operation: &'static str) -> RestoreError {
        RestoreError::of_request(cause, what, operation, format!("topic {}", self.topic))
    }
}

/// Repeats `attempt` while its error is retriable, for up to `default.api.timeout.ms`.
pub(super) async fn retried<T>(
    client: &Client,
    attempt: impl AsyncFn() -> ottla_client::Result<T>,
) -> ottla_client::Result<T> {
    let (mut backoff, deadline) = (Backoff::new(client.config()), client.deadline());
    loop {
        match attempt().await {
            Err(cause) if cause.is_retriable() && backoff.wait(deadline).await => client.doubt(To::Any),
            outcome => return outcome,
        }
    }
}

pub(super) fn no_result() -> Error {
    Error::kafka("The broker's response has no result for it")
}
