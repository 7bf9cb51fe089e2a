//! One Fetch request for several partitions of a broker, and the records that it returns.
//!
//! The client's consumer does not fit here: it waits indefinitely, and does not report passing a transaction marker.

use super::error::Result;
use ottla_base::errors::codes;
use ottla_client::consumer::{ConsumerRecord, Position, Unread};
use ottla_client::{Client, Error, Isolation, To, TopicPartition, by_topic};
use ottla_net::time;
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::time::Duration;

/// Version 4 added the isolation level, and version 13 replaced topic names with ids.
const VERSIONS: RangeInclusive<i16> = 4..=12;
/// The records exist, so a broker waits only for tiered storage, or if it has just become the leader.
const WAIT: Duration = Duration::from_secs(5);
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Fetch {
    pub broker: i32,
    pub bytes_max: usize,
    /// The partitions of a topic are adjacent.
    pub wanted: Vec<Wanted>,
}

pub(crate) struct Wanted {
    pub cursor: usize,
    pub name: TopicPartition,
    pub offset: i64,
    pub bytes_max: usize,
}

pub(super) type Response = ottla_client::Result<BTreeMap<TopicPartition, PartitionData>>;

impl Fetch {
    pub(crate) async fn send(&self, client: &Client) -> Response {
        let call = client.call("fetch", To::Node(self.broker)).versions(VERSIONS).once();
        let response = call.send(&self.request(WAIT.min(client.config().request_timeout / 2))).await?;
        Error::check(response.error_code, None)?;
        let mut found = BTreeMap::new();
        for topic in response.responses {
            for data in topic.partitions {
                found.insert(TopicPartition::new(&topic.topic, data.partition_index), data);
            }
        }
        if response.throttle_time_ms > 0
            && found.values().all(|it| it.error_code == codes::NONE && batches(it).is_empty())
        {
            return Err(Error::timeout("The broker withholds the records because of a quota. Ask for a higher one"));
        }
        Ok(found)
    }

    /// Gives up once the broker is no longer the leader, so that a hung broker does not cost a second timeout.
    pub(crate) async fn send_while_leader(&self, client: &Client) -> Response {
        tokio::select! {
            response = self.send(client) => response,
            Some(()) = self.leader_change(client) => Err(Error::of(codes::NOT_LEADER_OR_FOLLOWER)),
        }
    }

    async fn leader_change(&self, client: &Client) -> Option<()> {
        let TopicPartition { topic, partition } = &self.wanted.first()?.name;
        loop {
            time::sleep(LEADER_CHECK_INTERVAL).await;
            let described = client.describe_topics(std::slice::from_ref(topic)).await.ok()?.remove(topic)?.ok()?;
            if described.partitions.get(*partition as usize)?.leader != Some(self.broker) {
                return Some(());
            }
        }
    }

    fn request(&self, wait: Duration) -> FetchRequest {
        let entries = self.wanted.iter().map(|it| {
            let entry = FetchPartition::default().with_partition(it.name.partition).with_fetch_offset(it.offset);
            (&it.name, entry.with_partition_max_bytes(it.bytes_max as i32))
        });
        let topics = by_topic(entries)
            .map(|(name, partitions)| FetchTopic::default().with_topic(name.into()).with_partitions(partitions));
        FetchRequest::default()
            .with_max_wait_ms(wait.as_millis() as i32)
            .with_min_bytes(1)
            .with_max_bytes(self.bytes_max as i32)
            .with_isolation_level(Isolation::ReadCommitted as i8)
            .with_topics(topics.collect())
    }
}

pub(crate) fn batches(data: &PartitionData) -> &[u8] {
    data.records.as_deref().unwrap_or_default()
}

/// The part of a partition's response that lies in the requested range.
pub(super) struct Chunk {
    pub partition: TopicPartition,
    pub data: PartitionData,
    /// The offsets that the response covers. The range is never empty.
    pub offsets: Range<i64>,
    /// Records with this timestamp or a later one are left out.
    pub until: Option<i64>,
    /// The size of the complete batches, as the broker stores them.
    pub stored_bytes: usize,
    /// Whether this chunk completes the range.
    pub is_last: bool,
}

impl Chunk {
    /// Passes each committed record to `visit`. One batch at a time is decompressed.
    pub(super) fn for_each(&self, mut visit: impl FnMut(&ConsumerRecord<'_>) -> Result<()> + Send) -> Result<()> {
        let (mut position, mut outcome) = (Position { offset: self.offsets.start, epoch: -1 }, Ok(()));
        let _ = Unread::committed(&self.data).read(&self.partition, &mut position, &mut |record| {
            if record.offset >= self.offsets.end {
                return ControlFlow::Break(());
            }
            if self.until.is_none_or(|until| record.timestamp < until) {
                outcome = visit(record);
            }
            if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        outcome
    }
}
