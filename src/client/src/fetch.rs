//! One Fetch request for records that are known to exist, and how much the next one should ask for.
//!
//! The consumer does not fit a reader with an end: it waits indefinitely, and does not report passing a transaction
//! marker.
//!
//! A broker can respond with no records and no error although it has some. It does so if the response would exceed a
//! quota, or if tiered storage does not deliver within `remote.fetch.max.wait.ms`, whatever the request allows
//! (KIP-1018). [`Fetched::take`] turns both into retriable errors, and [`Window`] makes the next request smaller.

use crate::{Client, Error, Isolation, Result, To, TopicPartition, by_topic};
use ottla_base::errors::codes;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Version 4 added the isolation level, and version 13 replaced topic names with ids.
const VERSIONS: RangeInclusive<i16> = 4..=12;
/// The records exist, so a broker waits only for tiered storage, or if it has just become the leader.
const WAIT: Duration = Duration::from_secs(5);
const LEADER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The first request asks for as much as a consumer does for one partition.
const WINDOW_BYTES_FIRST: usize = 1 << 20;
const WINDOW_BYTES_MIN: usize = 16 << 10;

/// A request for committed records.
#[derive(Debug)]
pub struct Fetch {
    pub broker: i32,
    pub bytes_max: usize,
    /// The partitions of a topic are adjacent.
    pub wanted: Vec<Wanted>,
}

#[derive(Debug)]
pub struct Wanted {
    pub name: TopicPartition,
    pub offset: i64,
    pub bytes_max: usize,
}

type Partitions = BTreeMap<TopicPartition, PartitionData>;

#[derive(Debug)]
pub struct Fetched {
    partitions: Result<Partitions>,
    pub outcome: Outcome,
    /// When the request was sent, after any wait for a quota.
    pub sent: Instant,
    pub elapsed: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The response has this many bytes of records. Without any, each partition has an error or nothing to read.
    Delivered(usize),
    /// A quota has withheld the records.
    Throttled,
    /// The response has no records, although a partition has some to read. A broker returns the first batch whatever
    /// its size, so a limit that is too low cannot be the cause.
    Stalled,
    /// The request failed as a whole.
    Failed,
}

impl Fetch {
    pub async fn send(&self, client: &Client) -> Fetched {
        self.timed(client, self.exchange(client)).await
    }

    /// Gives up once the broker is no longer the leader, so that a hung broker does not cost a second timeout.
    pub async fn send_while_leader(&self, client: &Client) -> Fetched {
        let exchange = async {
            tokio::select! {
                response = self.exchange(client) => response,
                Some(()) = self.leader_change(client) => Err(Error::of(codes::NOT_LEADER_OR_FOLLOWER)),
            }
        };
        self.timed(client, exchange).await
    }

    /// Whether a [`Window`] can make the next request smaller than this one.
    pub fn can_shrink(&self) -> bool {
        self.asked_bytes() > WINDOW_BYTES_MIN
    }

    fn asked_bytes(&self) -> usize {
        self.bytes_max.min(self.wanted.iter().map(|it| it.bytes_max).sum())
    }

    async fn timed(&self, client: &Client, exchange: impl Future<Output = Result<Partitions>>) -> Fetched {
        client.wait_for_quota(self.broker).await;
        let (sent, partitions) = (Instant::now(), exchange.await);
        Fetched { outcome: self.outcome(&partitions), partitions, sent, elapsed: sent.elapsed() }
    }

    fn outcome(&self, partitions: &Result<Partitions>) -> Outcome {
        let partitions = match partitions {
            Ok(partitions) => partitions,
            Err(error) if error.code == codes::THROTTLING_QUOTA_EXCEEDED => return Outcome::Throttled,
            Err(_) => return Outcome::Failed,
        };
        let has_records = |wanted: &Wanted| partitions.get(&wanted.name).is_some_and(|it| wanted.is_readable(it));
        match partitions.values().map(|it| batches(it).len()).sum() {
            0 if self.wanted.iter().any(has_records) => Outcome::Stalled,
            bytes => Outcome::Delivered(bytes),
        }
    }

    async fn exchange(&self, client: &Client) -> Result<Partitions> {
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
            let message = "The broker withholds the records because of a quota. Raise consumer_byte_rate for this \
                           client, so that ten seconds of it cover the largest batch, or raise its request_percentage";
            return Err(Error::with(codes::THROTTLING_QUOTA_EXCEEDED, message));
        }
        Ok(found)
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

impl Wanted {
    fn is_readable(&self, data: &PartitionData) -> bool {
        data.error_code == codes::NONE && self.offset < data.last_stable_offset
    }
}

impl Fetched {
    /// Returns a partition's part of the response, or its error. The part has no records if there are none to read, or
    /// if those of other partitions have left no space.
    pub fn take(&mut self, wanted: &Wanted) -> Result<PartitionData> {
        let data = self.partitions.as_mut().map_err(|it| it.clone())?.remove(&wanted.name).ok_or_else(no_records)?;
        Error::check(data.error_code, None)?;
        if self.outcome == Outcome::Stalled && wanted.is_readable(&data) { Err(stalled()) } else { Ok(data) }
    }
}

/// The error for a partition that has nothing to read where records are expected.
pub fn no_records() -> Error {
    Error::timeout("The leader returned no records")
}

/// The error for the partitions of [`Outcome::Stalled`].
pub fn stalled() -> Error {
    Error::timeout(
        "The leader returned no records, although its log continues. If they are in tiered storage, the store is too \
         slow: check it, or raise remote.fetch.max.wait.ms on the brokers",
    )
}

pub fn batches(data: &PartitionData) -> &[u8] {
    data.records.as_deref().unwrap_or_default()
}

/// The response size that one broker is expected to deliver, given its connection, its storage and the client's quota.
#[derive(Debug)]
pub struct Window {
    bytes: usize,
    /// Whether the broker has ever withheld a response. The window then grows slowly, so that few requests are wasted.
    has_met_limit: bool,
}

impl Default for Window {
    fn default() -> Window {
        Window { bytes: WINDOW_BYTES_FIRST, has_met_limit: false }
    }
}

impl Window {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Learns from a response, since one that is too large would fail in every retry.
    pub fn update(&mut self, fetch: &Fetch, fetched: &Fetched, request_timeout: Duration) {
        match fetched.outcome {
            Outcome::Failed => self.bytes = (fetch.bytes_max / 8).max(WINDOW_BYTES_MIN),
            Outcome::Throttled | Outcome::Stalled => {
                *self = Window { bytes: (fetch.asked_bytes() / 4).max(WINDOW_BYTES_MIN), has_met_limit: true };
            }
            Outcome::Delivered(_) if fetched.elapsed >= request_timeout / 16 => {}
            Outcome::Delivered(bytes) if !self.has_met_limit => self.bytes = self.bytes.max(bytes * 4),
            // Complete batches may fill as little as half of the window.
            Outcome::Delivered(bytes) if bytes * 2 >= self.bytes => self.bytes += self.bytes / 8,
            Outcome::Delivered(_) => {}
        }
    }
}
