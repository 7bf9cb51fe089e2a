//! Simulated clients: idempotent and plain producers that retry until they get a response, consumers that check the
//! consistency of what they read, and administrators.

use super::machine::{Machine, WALL_MS};
use super::network::{Ask, Call, Key, Message, Purpose, Reply, Wish};
use super::transactions::JOURNAL;
use super::truth::Committed;
use super::undelete::Step;
use super::world::{CLIENTS, Event, Task, World};
use super::{Load, Run, Stop, TOPICS, ensure, healthy};
use crate::model::{key_of, read_batches};
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::*;
use ottla_record::batch::BatchBuilder;
use ottla_replication::partition::Acks;
use std::collections::VecDeque;
use std::sync::Arc;

/// A producer's request timeout.
const REQUEST_TIMEOUT_MS: u64 = 700;
/// The number of batches that a producer may have in flight.
const INFLIGHT_MAX: usize = 4;
/// The minimum age of a record that may be deleted. Retries of a younger one may still be in flight.
const DELETABLE_MS: i64 = 1_500;
/// The number of acknowledgements that a producer must get after the faults end.
const CONTENT: u32 = 3;

/// A producer. All its in-flight requests use one connection, in order.
#[derive(Debug)]
pub(super) struct Producer {
    topic: &'static str,
    key: Key,
    is_compacted: bool,
    /// The producer id, or `None` if the producer is not idempotent.
    id: Option<i64>,
    epoch: i16,
    next_seq: i32,
    /// `None` means that the producer waits for no acknowledgement.
    pub acks: Option<Acks>,
    sent: u64,
    leader: Option<i32>,
    connection: u64,
    /// The arrival time of the last message on the connection, or `None` once a message has been lost.
    arrival: Option<u64>,
    inflight: VecDeque<(u64, Bytes)>,
    /// The number of acknowledgements since the faults ended.
    pub acked_after_faults: u32,
}

impl Producer {
    /// Whether the producer has had enough acknowledgements since the faults ended, and has nothing in flight.
    pub(super) fn is_finished_after_faults(&self) -> bool {
        self.acked_after_faults >= CONTENT && self.inflight.is_empty()
    }

    fn prepare(&mut self, wall_ms: i64, count: u64) -> Run<(u64, Bytes)> {
        let mut builder = BatchBuilder::new(0);
        if let Some(id) = self.id {
            builder.producer(id, self.epoch, self.next_seq);
        }
        for _ in 0..count {
            self.sent += 1;
            let value = format!("{}/{}", self.id.unwrap_or(-1), self.sent);
            let (key, is_tombstone) = self.is_compacted.then(|| healthy::key_of_record(self.topic, self.sent)).unzip();
            let value = (is_tombstone != Some(true)).then_some(value.as_bytes());
            builder.append_kv(wall_ms, key.as_deref().map(str::as_bytes), value);
        }
        self.next_seq += count as i32;
        let batch = builder.build()?;
        Ok((key_of(&batch), batch))
    }
}

/// Reads one partition up to the high watermark.
#[derive(Debug)]
pub(super) struct Consumer {
    topic: &'static str,
    key: Key,
    position: i64,
    /// The epoch of the leader that the consumer last read from.
    epoch: i32,
    history: u32,
}

impl World {
    /// Makes producers and consumers, once there are topics.
    fn make_clients(&mut self) {
        for (key, committed) in &self.truth.partitions {
            let Some(topic) = self.topics_of_load().iter().find(|topic| topic.name == committed.topic) else {
                continue;
            };
            for (is_idempotent, acks) in topic.producers {
                self.producers.push(Producer {
                    topic: topic.name,
                    key: *key,
                    is_compacted: committed.is_compacted,
                    id: is_idempotent.then_some(100 + self.producers.len() as i64),
                    epoch: 0,
                    next_seq: 0,
                    acks: *acks,
                    sent: 1_000 * self.producers.len() as u64,
                    leader: None,
                    connection: 0,
                    arrival: None,
                    inflight: VecDeque::new(),
                    acked_after_faults: 0,
                });
            }
            self.consumers.push(Consumer { topic: topic.name, key: *key, position: 0, epoch: -1, history: 0 });
        }
        for n in 0..self.producers.len() {
            self.after(0, 100, Event::Produce(n));
        }
    }

    // ---- producers ----

    /// A producer sends a new batch, or resends all batches on a new connection if the old one is unusable.
    pub(super) fn produce(&mut self, n: usize) -> Run {
        self.after(20, 150, Event::Produce(n));
        if self.producers[n].leader.is_none() {
            let topic = self.producers[n].topic;
            let Some((key, leader)) = self.ask_for_metadata().and_then(|image| leader_of(&image, topic)) else {
                return Ok(());
            };
            let producer = &mut self.producers[n];
            let before = std::mem::replace(&mut producer.key, key);
            if self.truth.lineage(key).all(|it| it != before) {
                // The topic was recreated, so the batches for the old one are dropped.
                producer.epoch += 1;
                producer.next_seq = 0;
                producer.inflight.clear();
            }
            producer.leader = Some(leader);
            producer.connection += 1;
            producer.arrival = Some(0);
            for (payload, batch) in producer.inflight.clone() {
                self.saw("producer sends again");
                self.send_batch(n, leader, payload, batch);
            }
            return Ok(());
        }
        let (wall_ms, count) = (WALL_MS + self.now as i64, 1 + self.rng.below(3));
        let is_calm = self.is_calm;
        let producer = &mut self.producers[n];
        let Some(leader) = producer.leader else { return Ok(()) };
        if producer.inflight.len() >= INFLIGHT_MAX || is_calm && producer.acked_after_faults >= CONTENT {
            return Ok(());
        }
        let (payload, batch) = producer.prepare(wall_ms, count)?;
        if producer.acks.is_some() {
            producer.inflight.push_back((payload, batch.clone()));
        } else {
            producer.acked_after_faults += 1;
        }
        self.send_batch(n, leader, payload, batch);
        Ok(())
    }

    fn send_batch(&mut self, n: usize, leader: i32, payload: u64, batch: Bytes) {
        let delay = self.delay();
        let producer = &self.producers[n];
        let (connection, key) = (producer.connection, producer.key);
        let (arrival, acks) = (producer.arrival, producer.acks);
        let purpose = Purpose::Produce { producer: n, payload, connection };
        // With acks=0 the request gets correlation id 0, whose response is ignored.
        let token = if acks.is_some() { self.wait_for(CLIENTS, purpose, REQUEST_TIMEOUT_MS) } else { 0 };
        // A connection keeps messages in order, and delivers nothing after a lost one.
        let Some(last) = arrival else { return };
        let arrival = last.max(self.now + delay);
        let call = Call::Produce(key, batch, acks.unwrap_or(Acks::Leader));
        let is_sent = self.send(CLIENTS, leader, Message::Call(token, call), arrival - self.now);
        self.producers[n].arrival = is_sent.then_some(arrival);
    }

    pub(super) fn produced(&mut self, n: usize, payload: u64, connection: u64, reply: Reply) -> Run {
        let producer = &mut self.producers[n];
        if producer.connection != connection || producer.leader.is_none() {
            return Ok(());
        }
        match reply {
            Reply::Produced(Ok(info)) => {
                producer.inflight.retain(|(known, _)| *known != payload);
                producer.acked_after_faults += 1;
                self.saw(if info.duplicate { "duplicate recognised" } else { "append acknowledged" });
            }
            Reply::Produced(Err(KafkaError::OutOfOrderSequenceNumber | KafkaError::InvalidProducerEpoch)) => {
                // In-flight batches are dropped, as a client does after an unrecoverable error.
                producer.epoch += 1;
                producer.next_seq = 0;
                producer.inflight.clear();
                producer.leader = None;
                self.saw("producer begins another epoch");
            }
            Reply::Produced(Err(error)) => {
                producer.leader = None;
                self.saw(match error {
                    KafkaError::NotEnoughReplicas => "append refused: in-sync replicas",
                    KafkaError::KafkaStorageError => "append refused: disk",
                    _ => "append refused: not the leader",
                });
            }
            _ => {
                producer.leader = None;
                self.saw("producer has no answer");
            }
        }
        Ok(())
    }

    // ---- consumers ----

    /// A random consumer reads from the leader, and checks the records against the model.
    pub(super) fn consume(&mut self) -> Run {
        if self.consumers.is_empty() {
            return Ok(());
        }
        let n = self.rng.below(self.consumers.len() as u64) as usize;
        let Some(image) = self.ask_for_metadata() else { return Ok(()) };
        let Some((key, leader)) = leader_of(&image, self.consumers[n].topic) else { return Ok(()) };
        let _unhindered = self.machine(leader).unhindered();
        let World { machines, truth, consumers, cuts, now, .. } = self;
        let machine = &mut machines[leader as usize - 1];
        let is_cut = cuts.contains(&(CLIENTS, leader)) || cuts.contains(&(leader, CLIENTS));
        let history = machine.histories.get(&key).copied();
        let Some(process) = machine.process.as_mut().filter(|process| process.serves()) else { return Ok(()) };
        let (Some(replica), Some(committed)) = (process.replicas.get_mut(&key), truth.partitions.get(&key)) else {
            return Ok(());
        };
        let view = replica.partition.view();
        let consumer = &mut consumers[n];
        if std::mem::replace(&mut consumer.key, key) != key {
            (consumer.epoch, consumer.history, consumer.position) = (-1, 0, 0);
        }
        let is_old = view.leader_epoch < consumer.epoch || history != Some(committed.history);
        if is_cut || machine.paused_until > *now || !view.is_leader || is_old {
            return Ok(());
        }
        if consumer.history != committed.history {
            (consumer.history, consumer.position) = (committed.history, 0);
        }
        consumer.epoch = view.leader_epoch;
        let (start, end, mark) = (view.log.log_start_offset, view.log.log_end_offset, view.log.high_watermark);
        let position = consumer.position.max(start);
        ensure!(
            position <= end,
            "a consumer has read {} up to {position}, its leader {leader} ends at {end}",
            committed.topic
        );
        if mark > position {
            for batch in read_batches(&view.log, position, mark, 1_000)? {
                committed.check(leader, &batch)?;
                consumer.position = batch.last + 1;
            }
            self.saw("records consumed");
        }
        Ok(())
    }

    // ---- administrators ----

    /// Sends an admin request to the controller through a random running broker.
    pub(super) fn administrate(&mut self, what: &'static str, request: Request) {
        self.ask_through_broker(Wish::Administer(what), request);
    }

    pub(super) fn ask_through_broker(&mut self, wish: Wish, request: Request) {
        let first = self.any();
        let ids = (first..=self.machines.len() as i32).chain(1..first);
        let is_serving = |machine: &Machine| machine.is_broker && machine.process.as_ref().is_some_and(|p| p.serves());
        let mut serving = ids.filter(|id| is_serving(&self.machines[*id as usize - 1]));
        if let Some(id) = serving.next() {
            let ask = Ask { wish, request, until: self.now + 1_000 };
            self.due(id, 0, 3, Task::Ask(Box::new(ask)));
        }
    }

    pub(super) fn administer(&mut self) -> Run {
        if self.is_quorum_lost {
            return Ok(());
        }
        let may_create = self.load != Load::Undelete || self.producers.is_empty() || self.administer_deletions();
        if may_create && self.truth.partitions.len() < self.topics().count() {
            let topics = self.topics().map(|topic| {
                let mut asked = CreatableTopic::new(topic.name, 1, topic.replicas);
                let unclean = topic.may_be_unclean.to_string();
                asked.configs = vec![
                    ("min.insync.replicas".into(), Some(topic.min_isr.into())),
                    ("unclean.leader.election.enable".into(), Some(unclean)),
                ];
                asked
            });
            let request = Request::CreateTopics(CreateTopics { topics: topics.collect(), validate_only: false });
            self.administrate("topics created", request);
            return Ok(());
        }
        if self.producers.is_empty() {
            self.make_clients();
        }
        // A reassignment could give the stale replica's place to another broker.
        if self.undelete.step != Step::Done {
            return Ok(());
        }
        match self.rng.below(12) {
            0 => {
                let request = Request::ElectLeaders(ElectLeaders { election_type: 0, topic_partitions: None });
                self.administrate("preferred leaders elected", request);
            }
            1 if !self.is_calm => self.reassign(),
            3 | 4 if !self.is_calm && self.load == Load::Damage => self.reassign(),
            2 if !self.is_calm => self.delete_records()?,
            3 | 4 if !self.is_calm && self.load == Load::Undelete => self.delete_records()?,
            _ => {}
        }
        Ok(())
    }

    /// Reassigns a partition to random brokers, or cancels its reassignment.
    fn reassign(&mut self) {
        let topics = self.topics_of_load();
        let name = topics[self.rng.below(topics.len() as u64) as usize].name;
        self.reassign_topic(name);
    }

    pub(super) fn reassign_topic(&mut self, name: &str) {
        let Some(topic) = self.topics_of_load().iter().find(|topic| topic.name == name) else { return };
        let mut ids: Vec<i32> = self.machines.iter().filter(|m| m.is_broker).map(|m| m.id).collect();
        for n in (1..ids.len()).rev() {
            ids.swap(n, self.rng.below(n as u64 + 1) as usize);
        }
        ids.truncate(topic.replicas as usize);
        let replicas = (!self.rng.one_in(5)).then_some(ids);
        let is_moving = |it: &Committed| it.topic == topic.name && it.registration.is_reassigning();
        if self.load == Load::Damage && self.truth.partitions.values().any(is_moving) {
            // A second reassignment could remove the new replica, which may be the only intact one.
            return;
        }
        let request = Request::AlterPartitionReassignments(AlterPartitionReassignments {
            topics: vec![(topic.name.into(), vec![(0, replicas)])],
            allow_replication_factor_change: true,
        });
        self.administrate("partition reassigned", request);
    }

    pub(super) fn administered(&mut self, what: &'static str, result: Result<Response, ApiError>) -> Run {
        self.note(0, || format!("{what}: {result:?}"));
        if result.is_ok() {
            self.saw(what);
        }
        Ok(())
    }

    /// Runs DeleteRecords on the leader of a partition.
    fn delete_records(&mut self) -> Run {
        let Some(image) = self.ask_for_metadata() else { return Ok(()) };
        let n = self.rng.below(TOPICS.len() as u64) as usize;
        let topic = match self.load {
            _ if self.has_transactions => JOURNAL,
            Load::Healthy => healthy::EVENTS,
            _ => self.topics_of_load()[n].name,
        };
        let Some((key, leader)) = leader_of(&image, topic) else { return Ok(()) };
        let Some(replica) = self.machine(leader).replica(key) else { return Ok(()) };
        if !replica.partition.is_leader() || self.machine(leader).paused_until > self.now {
            return Ok(());
        }
        let mark = self.machine(leader).replica(key).map_or(0, |replica| replica.partition.log().high_watermark());
        let lately = WALL_MS + self.now as i64 - DELETABLE_MS;
        let deletable = self.truth.deletable(key, |batch| {
            let is_under_way = |p: &Producer| p.inflight.iter().any(|(payload, _)| *payload == batch.key);
            batch.max_timestamp > lately || self.producers.iter().any(is_under_way)
        });
        let offset = self.rng.below(mark.min(deletable) as u64 + 1) as i64;
        if let Some(committed) = self.truth.partitions.get_mut(&key) {
            committed.deleted_to = committed.deleted_to.max(offset);
        }
        let result = self.with(leader, key, |partition, _| {
            partition.delete_records(offset)?;
            Ok((Vec::new(), ()))
        });
        match result {
            Err(Stop::Disk(_)) if self.machine(leader).disk.is_stopped() => self.die(leader),
            result => {
                self.unless_rejected(leader, key, result)?;
            }
        }
        self.saw("records deleted");
        Ok(())
    }
}

/// Returns the partition of the current topic with this name, and its leader.
pub(super) fn leader_of(image: &Arc<MetadataImage>, topic: &str) -> Option<(Key, i32)> {
    let topic = image.topic(topic)?;
    let leader = topic.partition(0)?.leader;
    (leader > 0).then_some(((topic.id, 0), leader))
}
