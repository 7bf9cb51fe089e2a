//! Tracks a consumer's position in each assigned partition, and fetches from the leaders.
//!
//! The consumer owns the fetcher. Each request runs in its own task.
//!
//! Invariant: the next fetch from a broker starts only after its last response is consumed, so at most
//! `fetch.max.bytes` are buffered per broker.
//! Not implemented: fetch sessions, fetching from followers, and log truncation detection (KIP-320).

use super::unread::{Position, Unread};
use super::{ConsumerConfig, Start, Visit};
use crate::layout::{Layout, Leader};
use crate::settings::millis;
use crate::{Client, Committed, Error, ListedOffset, Result, To, TopicPartition, by_topic};
use ottla_base::clock::{Clock, SystemClock};
use ottla_base::errors::codes;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{FetchRequest, FetchResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;

/// The highest Fetch version to use. Version 13 identifies topics by id instead of by name.
const VERSION_MAX: i16 = 12;

#[derive(Clone, Copy, Debug)]
enum FetchState {
    /// The group's committed offset has not been fetched yet.
    Unknown,
    /// The offset must be looked up with this ListOffsets timestamp.
    AwaitingReset(i64),
    At(Position),
}

impl From<Start> for FetchState {
    fn from(start: Start) -> FetchState {
        match start {
            Start::Earliest => FetchState::AwaitingReset(-2),
            Start::Latest => FetchState::AwaitingReset(-1),
            Start::Ago(time) => FetchState::AwaitingReset(
                SystemClock::new().now().wall_ms.saturating_sub(time.as_millis().try_into().unwrap_or(i64::MAX)).max(0),
            ),
            Start::Offset(offset) => FetchState::At(Position { offset, epoch: -1 }),
        }
    }
}

#[derive(Debug)]
struct Partition {
    state: FetchState,
    /// The partition's leader. It is `None` after an error, until the next metadata refresh.
    leader: Option<Leader>,
    /// The broker that has an in-flight request for this partition.
    in_flight_to: Option<i32>,
    unread: Option<Unread>,
}

#[derive(Debug)]
pub(super) enum Response {
    Offsets(BTreeMap<TopicPartition, Result<ListedOffset>>),
    Records(Result<FetchResponse>),
}

#[derive(Debug)]
pub(super) struct Fetcher {
    client: Client,
    config: Arc<ConsumerConfig>,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// The in-flight requests. Each returns the broker's id and its response.
    pub requests: JoinSet<(i32, Response)>,
    /// The number of fetches per broker. It rotates the partition order, so that size limits starve no partition.
    fetches: BTreeMap<i32, usize>,
}

impl Fetcher {
    pub(super) fn new(client: Client, config: Arc<ConsumerConfig>) -> Fetcher {
        Fetcher { client, config, partitions: BTreeMap::new(), requests: JoinSet::new(), fetches: BTreeMap::new() }
    }

    /// Replaces the assignment. Retained partitions keep their positions. New ones begin at `start`, or with `None` at
    /// the committed offset.
    pub(super) fn assign(&mut self, partitions: Vec<TopicPartition>, start: Option<Start>) {
        let before = std::mem::take(&mut self.partitions);
        self.requests = JoinSet::new();
        for name in partitions {
            let state = before.get(&name).map_or(start.map_or(FetchState::Unknown, FetchState::from), |it| it.state);
            self.partitions.insert(name, Partition { state, leader: None, in_flight_to: None, unread: None });
        }
    }

    /// Assigns partitions to a new fetcher, each with its own start position.
    pub(crate) fn assign_at(&mut self, starts: BTreeMap<TopicPartition, Start>) {
        for (name, start) in starts {
            self.partitions
                .insert(name, Partition { state: start.into(), leader: None, in_flight_to: None, unread: None });
        }
    }

    pub(super) fn assigned(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub(crate) fn set_leaders(&mut self, layout: &Layout) {
        self.partitions.iter_mut().for_each(|(name, it)| it.leader = layout.leader(name).ok());
    }

    pub(crate) fn has_unknown_leaders(&self) -> bool {
        self.partitions.values().any(|it| it.leader.is_none())
    }

    pub(crate) fn without_position(&self) -> Vec<TopicPartition> {
        self.partitions
            .iter()
            .filter(|(_, it)| matches!(it.state, FetchState::Unknown))
            .map(|(name, _)| name.clone())
            .collect()
    }

    pub(crate) fn init_positions(&mut self, committed: &BTreeMap<TopicPartition, Committed>) -> Result<()> {
        for (name, it) in self.partitions.iter_mut().filter(|(_, it)| matches!(it.state, FetchState::Unknown)) {
            let committed =
                committed.get(name).map(|it| FetchState::At(Position { offset: it.offset, epoch: it.leader_epoch }));
            it.state = committed.or(self.config.reset.map(FetchState::from)).unwrap_or(FetchState::Unknown);
        }
        let without_position = Vec::from_iter(self.without_position().iter().map(ToString::to_string));
        if without_position.is_empty() {
            return Ok(());
        }
        let message =
            format!("Undefined offset with no reset policy for partitions: [{}]", without_position.join(", "));
        Err(Error::new("org.apache.kafka.clients.consumer.NoOffsetForPartitionException", message))
    }

    /// Moves the position back, never forward. In-flight fetches are cancelled, because they use the old position.
    pub(super) fn rewind(&mut self, name: &TopicPartition, offset: i64) {
        if let Some(it) = self.partitions.get_mut(name)
            && matches!(it.state, FetchState::At(position) if position.offset > offset)
        {
            (it.state, it.unread) = (Start::Offset(offset).into(), None);
            self.requests = JoinSet::new();
            self.partitions.values_mut().for_each(|it| it.in_flight_to = None);
        }
    }

    /// Returns the offsets to commit.
    pub(super) fn positions(&self) -> BTreeMap<TopicPartition, Committed> {
        let mut positions = BTreeMap::new();
        for (name, it) in &self.partitions {
            if let FetchState::At(Position { offset, epoch }) = it.state {
                positions.insert(name.clone(), Committed { offset, leader_epoch: epoch, metadata: String::new() });
            }
        }
        positions
    }

    /// Passes the fetched records to `visit` until it returns `Break`.
    pub(super) fn read(&mut self, visit: Visit) -> Result<()> {
        for (name, it) in &mut self.partitions {
            if let (Some(unread), FetchState::At(position)) = (&mut it.unread, &mut it.state)
                && unread.read(name, position, visit)?.is_break()
            {
                break;
            }
            it.unread = None;
        }
        Ok(())
    }

    /// Sends a request to each leader that has none in flight. All fetched records must have been read.
    pub(super) fn send_requests(&mut self) {
        let mut idle: Vec<i32> = self
            .partitions
            .values()
            .filter(|it| it.in_flight_to.is_none())
            .filter_map(|it| Some(it.leader?.id))
            .collect();
        idle.sort_unstable();
        idle.dedup();
        for node in idle {
            if self.partitions.values().all(|it| it.in_flight_to != Some(node)) {
                self.send_to_leader(node);
            }
        }
    }

    fn send_to_leader(&mut self, node: i32) {
        let (mut to_reset, mut wanted) = (Vec::new(), Vec::new());
        for (name, it) in self.partitions.iter_mut().filter(|(_, it)| it.in_flight_to.is_none()) {
            let Some(leader) = it.leader.filter(|leader| leader.id == node) else { continue };
            match it.state {
                FetchState::Unknown => continue,
                FetchState::AwaitingReset(time) => to_reset.push((time, name.clone())),
                FetchState::At(Position { offset, .. }) => {
                    let entry = FetchPartition::default().with_partition(name.partition).with_fetch_offset(offset);
                    wanted.push((
                        name,
                        entry
                            .with_current_leader_epoch(leader.epoch)
                            .with_partition_max_bytes(self.config.partition_max_bytes),
                    ));
                }
            }
            it.in_flight_to = Some(node);
        }
        let (client, isolation, wait) = (self.client.clone(), self.config.isolation, self.config.fetch_max_wait);
        if !to_reset.is_empty() {
            self.requests.spawn(async move {
                let call = client.call("listOffsets", To::Node(node)).once();
                (node, Response::Offsets(client.list_offsets_at(call, to_reset, isolation).await))
            });
        } else if !wanted.is_empty() {
            let first = *self.fetches.entry(node).and_modify(|count| *count += 1).or_default() % wanted.len();
            wanted.rotate_left(first);
            let request = fetch_request(wanted, &self.config);
            self.requests.spawn(async move {
                let call = client.call("fetch", To::Node(node)).versions(0..=VERSION_MAX).held_for(wait).once();
                (node, Response::Records(call.send(&request).await))
            });
        }
    }

    pub(super) fn on_response(&mut self, node: i32, response: Response) -> Result<()> {
        let result = match response {
            Response::Offsets(offsets) => self.on_offsets(offsets),
            Response::Records(response) => response.and_then(|response| self.on_records(node, response)),
        };
        for it in self.partitions.values_mut().filter(|it| it.in_flight_to == Some(node)) {
            it.in_flight_to = None;
            it.leader.take_if(|_| result.is_err());
        }
        result.or_else(Error::unless_retriable)
    }

    fn on_offsets(&mut self, offsets: BTreeMap<TopicPartition, Result<ListedOffset>>) -> Result<()> {
        for (name, listed) in offsets {
            let Some(it) = self.partitions.get_mut(&name) else { continue };
            match listed {
                // No record has this timestamp or a later one.
                Ok(ListedOffset { offset: ..0, .. }) => (it.state, it.leader) = (Start::Latest.into(), None),
                Ok(ListedOffset { offset, .. }) => it.state = Start::Offset(offset).into(),
                Err(error) => it.leader = error.unless_retriable().map(|()| None)?,
            }
        }
        Ok(())
    }

    fn on_records(&mut self, node: i32, response: FetchResponse) -> Result<()> {
        Error::check(response.error_code, None)?;
        for topic in response.responses {
            for data in topic.partitions {
                let name = TopicPartition::new(&topic.topic, data.partition_index);
                let Some(it) = self.partitions.get_mut(&name).filter(|it| it.in_flight_to == Some(node)) else {
                    continue;
                };
                match (data.error_code, it.state) {
                    (codes::NONE, _) => it.unread = Unread::new(data, &self.config),
                    (codes::OFFSET_OUT_OF_RANGE, FetchState::At(position)) => {
                        it.state = self
                            .config
                            .reset
                            .ok_or_else(|| out_of_range(&self.client, &name, position, it.leader))?
                            .into();
                    }
                    // This error is retriable for a producer, but fetching again would hit the same corruption.
                    (codes::CORRUPT_MESSAGE, FetchState::At(Position { offset, .. })) => {
                        return Err(Error::kafka(format!(
                            "Encountered corrupt message when fetching offset {offset} for topic-partition {name}"
                        )));
                    }
                    (code, _) => it.leader = Error::of(code).unless_retriable().map(|()| None)?,
                }
            }
        }
        Ok(())
    }
}

fn fetch_request(partitions: Vec<(&TopicPartition, FetchPartition)>, config: &ConsumerConfig) -> FetchRequest {
    let topics = by_topic(partitions.into_iter());
    FetchRequest::default()
        .with_max_wait_ms(millis(config.fetch_max_wait))
        .with_min_bytes(config.fetch_min_bytes)
        .with_max_bytes(config.fetch_max_bytes)
        .with_isolation_level(config.isolation as i8)
        .with_topics(
            topics
                .map(|(name, partitions)| FetchTopic::default().with_topic(name.into()).with_partitions(partitions))
                .collect(),
        )
}

fn out_of_range(client: &Client, name: &TopicPartition, position: Position, leader: Option<Leader>) -> Error {
    let optional = |text: Option<String>| text.map_or("Optional.empty".to_owned(), |text| format!("Optional[{text}]"));
    let node = client.all_nodes().into_iter().find(|node| leader.is_some_and(|leader| leader.id == node.id));
    let message = format!(
        "Fetch position FetchPosition{{offset={}, offsetEpoch={}, currentLeader=LeaderAndEpoch{{leader={}, epoch={}}}}} is out of range for \
         partition {name}",
        position.offset,
        optional((position.epoch >= 0).then(|| position.epoch.to_string())),
        optional(node.map(|node| node.to_string())),
        leader.map_or(-1, |leader| leader.epoch),
    );
    Error::new("org.apache.kafka.clients.consumer.OffsetOutOfRangeException", message)
}
