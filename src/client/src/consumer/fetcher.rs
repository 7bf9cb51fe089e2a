//! The partitions of a consumer: where it is in each, and the requests to their leaders.
//!
//! Owned by the consumer; each request is a task.
//!
//! Invariant: a broker is asked again only when its last answer is used up, so there is at most `fetch.max.bytes` for each broker.
//! Absent: fetch sessions, reading from followers, and noticing that an unclean election has cut the log (KIP-320).

use super::unread::{Position, Unread};
use super::{ConsumerConfig, Start, Visit};
use crate::config::millis;
use crate::layout::{Layout, Leader};
use crate::messages::fetch_request::{FetchPartition, FetchTopic};
use crate::messages::{FetchRequest, FetchResponse};
use crate::{Client, Committed, Error, ListedOffset, Result, To, TopicPartition, by_topic, codes};
use ottla_base::clock::{Clock, SystemClock};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Version 13 knows topics by their ids.
const VERSION_MAX: i16 = 12;

#[derive(Clone, Copy, Debug)]
enum Place {
    /// Where the group has committed.
    Unknown,
    /// At a time, as ListOffsets takes it.
    Sought(i64),
    At(Position),
}

impl From<Start> for Place {
    fn from(start: Start) -> Place {
        match start {
            Start::Earliest => Place::Sought(-2),
            Start::Latest => Place::Sought(-1),
            Start::Ago(time) => Place::Sought(
                SystemClock::new().now().wall_ms.saturating_sub(time.as_millis().try_into().unwrap_or(i64::MAX)).max(0),
            ),
            Start::Offset(offset) => Place::At(Position { offset, epoch: -1 }),
        }
    }
}

#[derive(Debug)]
struct Partition {
    place: Place,
    /// None from a failure to the next look-up.
    leader: Option<Leader>,
    /// The broker whose answer is awaited.
    asked: Option<i32>,
    unread: Option<Unread>,
}

#[derive(Debug)]
pub(super) enum Answer {
    Offsets(BTreeMap<TopicPartition, Result<ListedOffset>>),
    Records(Result<FetchResponse>),
}

#[derive(Debug)]
pub(super) struct Fetcher {
    client: Client,
    config: Arc<ConsumerConfig>,
    partitions: BTreeMap<TopicPartition, Partition>,
    /// Each ends with the broker's id and its answer.
    pub requests: JoinSet<(i32, Answer)>,
    /// How many fetches each broker has had. Another partition is the first in each, for the last ones may get nothing.
    fetches: BTreeMap<i32, usize>,
}

impl Fetcher {
    pub fn new(client: Client, config: Arc<ConsumerConfig>) -> Fetcher {
        Fetcher { client, config, partitions: BTreeMap::new(), requests: JoinSet::new(), fetches: BTreeMap::new() }
    }

    /// Partitions that it has already keep their places. New ones begin at `start`, or else where the group has committed.
    pub fn assign(&mut self, partitions: Vec<TopicPartition>, start: Option<Start>) {
        let before = std::mem::take(&mut self.partitions);
        self.requests = JoinSet::new();
        for name in partitions {
            let place = before.get(&name).map_or(start.map_or(Place::Unknown, Place::from), |it| it.place);
            self.partitions.insert(name, Partition { place, leader: None, asked: None, unread: None });
        }
    }

    /// For a new fetcher whose partitions begin at different places.
    pub fn assign_at(&mut self, starts: BTreeMap<TopicPartition, Start>) {
        for (name, start) in starts {
            self.partitions.insert(name, Partition { place: start.into(), leader: None, asked: None, unread: None });
        }
    }

    pub fn assigned(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    pub fn set_leaders(&mut self, layout: &Layout) {
        self.partitions.iter_mut().for_each(|(name, it)| it.leader = layout.leader(name).ok());
    }

    pub fn lacks_leaders(&self) -> bool {
        self.partitions.values().any(|it| it.leader.is_none())
    }

    pub fn unplaced(&self) -> Vec<TopicPartition> {
        self.partitions
            .iter()
            .filter(|(_, it)| matches!(it.place, Place::Unknown))
            .map(|(name, _)| name.clone())
            .collect()
    }

    pub fn place(&mut self, committed: &BTreeMap<TopicPartition, Committed>) -> Result<()> {
        for (name, it) in self.partitions.iter_mut().filter(|(_, it)| matches!(it.place, Place::Unknown)) {
            let committed =
                committed.get(name).map(|it| Place::At(Position { offset: it.offset, epoch: it.leader_epoch }));
            it.place = committed.or(self.config.reset.map(Place::from)).unwrap_or(Place::Unknown);
        }
        let unplaced = Vec::from_iter(self.unplaced().iter().map(ToString::to_string));
        if unplaced.is_empty() {
            return Ok(());
        }
        let message = format!("Undefined offset with no reset policy for partitions: [{}]", unplaced.join(", "));
        Err(Error::new("org.apache.kafka.clients.consumer.NoOffsetForPartitionException", message))
    }

    /// Never forward. Answers that are under way are dropped: they begin at the old position.
    pub fn rewind(&mut self, name: &TopicPartition, offset: i64) {
        if let Some(it) = self.partitions.get_mut(name)
            && matches!(it.place, Place::At(position) if position.offset > offset)
        {
            (it.place, it.unread) = (Start::Offset(offset).into(), None);
            self.requests = JoinSet::new();
            self.partitions.values_mut().for_each(|it| it.asked = None);
        }
    }

    /// What is to be committed.
    pub fn positions(&self) -> BTreeMap<TopicPartition, Committed> {
        let mut positions = BTreeMap::new();
        for (name, it) in &self.partitions {
            if let Place::At(Position { offset, epoch }) = it.place {
                positions.insert(name.clone(), Committed { offset, leader_epoch: epoch, metadata: String::new() });
            }
        }
        positions
    }

    /// Hands over what has been fetched, until `visit` has enough.
    pub fn read(&mut self, visit: Visit) -> Result<()> {
        for (name, it) in &mut self.partitions {
            if let (Some(unread), Place::At(position)) = (&mut it.unread, &mut it.place)
                && unread.read(name, position, visit)?.is_break()
            {
                break;
            }
            it.unread = None;
        }
        Ok(())
    }

    /// Asks every leader that is not being asked. Precondition: everything is read.
    pub fn ask(&mut self) {
        let mut idle: Vec<i32> =
            self.partitions.values().filter(|it| it.asked.is_none()).filter_map(|it| Some(it.leader?.id)).collect();
        idle.sort_unstable();
        idle.dedup();
        for node in idle {
            if self.partitions.values().all(|it| it.asked != Some(node)) {
                self.ask_leader(node);
            }
        }
    }

    fn ask_leader(&mut self, node: i32) {
        let (mut sought, mut wanted) = (Vec::new(), Vec::new());
        for (name, it) in self.partitions.iter_mut().filter(|(_, it)| it.asked.is_none()) {
            let Some(leader) = it.leader.filter(|leader| leader.id == node) else { continue };
            match it.place {
                Place::Unknown => continue,
                Place::Sought(time) => sought.push((time, name.clone())),
                Place::At(Position { offset, .. }) => {
                    let entry = FetchPartition::default().with_partition(name.partition).with_fetch_offset(offset);
                    wanted.push((
                        name,
                        entry
                            .with_current_leader_epoch(leader.epoch)
                            .with_partition_max_bytes(self.config.partition_max_bytes),
                    ));
                }
            }
            it.asked = Some(node);
        }
        let (client, isolation, wait) = (self.client.clone(), self.config.isolation, self.config.fetch_max_wait);
        if !sought.is_empty() {
            self.requests.spawn(async move {
                let call = client.call("listOffsets", To::Node(node)).once();
                (node, Answer::Offsets(client.list_offsets_at(call, sought, isolation).await))
            });
        } else if !wanted.is_empty() {
            let first = *self.fetches.entry(node).and_modify(|count| *count += 1).or_default() % wanted.len();
            wanted.rotate_left(first);
            let request = fetch_request(wanted, &self.config);
            self.requests.spawn(async move {
                let call = client.call("fetch", To::Node(node)).versions(0..=VERSION_MAX).held_for(wait).once();
                (node, Answer::Records(call.send(&request).await))
            });
        }
    }

    pub fn on_answer(&mut self, node: i32, answer: Answer) -> Result<()> {
        let result = match answer {
            Answer::Offsets(offsets) => self.on_offsets(offsets),
            Answer::Records(answer) => answer.and_then(|answer| self.on_records(node, answer)),
        };
        for it in self.partitions.values_mut().filter(|it| it.asked == Some(node)) {
            it.asked = None;
            it.leader.take_if(|_| result.is_err());
        }
        result.or_else(Error::unless_retriable)
    }

    fn on_offsets(&mut self, offsets: BTreeMap<TopicPartition, Result<ListedOffset>>) -> Result<()> {
        for (name, listed) in offsets {
            let Some(it) = self.partitions.get_mut(&name) else { continue };
            match listed {
                // No record is as new as that.
                Ok(ListedOffset { offset: ..0, .. }) => (it.place, it.leader) = (Start::Latest.into(), None),
                Ok(ListedOffset { offset, .. }) => it.place = Start::Offset(offset).into(),
                Err(error) => it.leader = error.unless_retriable().map(|()| None)?,
            }
        }
        Ok(())
    }

    fn on_records(&mut self, node: i32, answer: FetchResponse) -> Result<()> {
        Error::check(answer.error_code, None)?;
        for topic in answer.responses {
            for data in topic.partitions {
                let name = TopicPartition::new(&topic.topic, data.partition_index);
                let Some(it) = self.partitions.get_mut(&name).filter(|it| it.asked == Some(node)) else { continue };
                match (data.error_code, it.place) {
                    (codes::NONE, _) => it.unread = Unread::new(data, &self.config),
                    (codes::OFFSET_OUT_OF_RANGE, Place::At(position)) => {
                        it.place = self
                            .config
                            .reset
                            .ok_or_else(|| out_of_range(&self.client, &name, position, it.leader))?
                            .into();
                    }
                    // Retriable for a producer, but a log does not heal.
                    (codes::CORRUPT_MESSAGE, Place::At(Position { offset, .. })) => {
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
