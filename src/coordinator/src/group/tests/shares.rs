//! Seeded schedules of one share group: members join, change and crash, responses and initializations are lost, topics
//! change, the log rejects appends, and the coordinator moves. The share coordinator is a set of partitions here.

use super::fixture::{Fixture, G};
use crate::group::api::{DeletedTopic, GroupRequest, GroupResponse};
use crate::group::modern::{Bounded, LEAVE_GROUP_MEMBER_EPOCH, MembershipConfig, Partitions};
use crate::group::share::ShareConfig;
use crate::group::share::api::{Heartbeat, Operation, OperationResult, Request, Start};
use crate::group::{GroupConfig, GroupCoordinator};
use crate::runtime::{NO_PRODUCER_ID, Shard, StateMachine};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, random_uuid};
use ottla_base::rng::Rng;
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::group::CoordinatorRecordKey as Key;
use ottla_record::generated::metadata::{MetadataRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
use ottla_seed_runner::{Seeds, find_bugs};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const SEEDS: u64 = 200;
const EVENTS: usize = 300;
const TOPICS: [&str; 3] = ["a", "b", "c"];
const SESSION_MS: u64 = 12_000;
const RETRY_MS: u64 = 8_000;

type Set = BTreeSet<(Uuid, i32)>;
type Verdict = Result<(), &'static str>;

/// Bugs planted in the coordinator's inputs and in the log that it loads. Production code is unaware of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    FailureTakenForSuccess,
    LostInitializationNotRepeated,
    InitializationRepeatedAtOnce,
    GrowthUnnoticed,
    EpochUnchecked,
    SessionsNeverEnd,
    MemberTombstoneNotLoaded,
    DeletionNotRepeated,
}

/// Each bug, with the message of the check that must detect it, and the seed to try first.
const BUGS: [(Bug, &str, u64); 8] = [
    (Bug::FailureTakenForSuccess, "a partition without a state is assigned", 0),
    (Bug::LostInitializationNotRepeated, "a partition has no member", 0),
    (Bug::InitializationRepeatedAtOnce, "a state in use is initialized again", 1),
    (Bug::GrowthUnnoticed, "a partition has no member", 0),
    (Bug::EpochUnchecked, "a stale heartbeat is taken", 0),
    (Bug::SessionsNeverEnd, "members are not those who live", 0),
    (Bug::MemberTombstoneNotLoaded, "the state is not that of the log", 0),
    (Bug::DeletionNotRepeated, "a state is left behind", 174),
];

#[derive(Default)]
struct Client {
    id: String,
    epoch: i32,
    topics: Vec<String>,
    /// Whether the next heartbeat includes the subscribed topics.
    sends_topics: bool,
    assigned: Set,
}

struct World {
    f: Fixture,
    config: GroupConfig,
    rng: Rng,
    bug: Option<Bug>,
    has_faults: bool,
    metadata: MetadataLoader,
    image: Arc<MetadataImage>,
    clients: Vec<Client>,
    /// The brokers' pending requests to the share coordinator, with their deadlines.
    initializations: Vec<(u64, Vec<Start>)>,
    states: Set,
    /// The partitions that have been assigned since their share state was last deleted.
    in_use: Set,
}

fn set_of(partitions: &Partitions) -> Set {
    partitions.all().iter().map(|one| (one.topic_id, one.partition)).collect()
}

fn require(holds: bool, fault: &'static str) -> Verdict {
    if holds { Ok(()) } else { Err(fault) }
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let mut rng = Rng::from_seed(seed);
        let fixed = |ms: u64| Bounded { default: ms as i32, min: 0, max: i32::MAX };
        let membership = MembershipConfig {
            session_timeout: fixed(if bug == Some(Bug::SessionsNeverEnd) { 1 << 30 } else { SESSION_MS }),
            assignment_interval: fixed(rng.below(3) * 1_000),
            ..ShareConfig::default().membership
        };
        let initialize_retry_interval_ms = match bug {
            Some(Bug::LostInitializationNotRepeated) => u64::MAX,
            Some(Bug::InitializationRepeatedAtOnce) => 0,
            _ => RETRY_MS,
        };
        let config =
            GroupConfig { share: ShareConfig { membership, initialize_retry_interval_ms }, ..GroupConfig::default() };
        World {
            f: Fixture::with(config.clone()),
            config,
            rng,
            bug,
            has_faults: true,
            metadata: MetadataLoader::new(MetadataImage::empty()),
            image: Arc::default(),
            clients: Vec::new(),
            initializations: Vec::new(),
            states: Set::new(),
            in_use: Set::new(),
        }
    }

    fn below(&mut self, count: usize) -> usize {
        self.rng.below(count as u64) as usize
    }

    fn fails(&mut self, one_in: u64) -> bool {
        self.has_faults && self.rng.one_in(one_in)
    }

    fn ask(&mut self, operation: Operation) -> Result<OperationResult, KafkaError> {
        self.f.reject = self.fails(12).then_some(KafkaError::NotEnoughReplicas);
        let response = self.f.call(GroupRequest::Share(Box::new(Request { group_id: G.into(), operation })));
        self.f.reject = None;
        let GroupResponse::Share(reply) = response else { panic!("{response:?}") };
        reply.map_err(|failure| failure.error)
    }

    fn step(&mut self) -> Verdict {
        let client = (!self.clients.is_empty()).then(|| self.below(self.clients.len()));
        match (self.below(30), client) {
            (0..=2, _) if self.clients.len() < 6 => {
                let (id, topics) = (self.rng.next_u64().to_string(), self.some_topics());
                self.clients.push(Client { id, topics, ..Client::default() });
            }
            (3, Some(at)) => drop(self.clients.remove(at)),
            (4, Some(at)) => self.leave(at),
            (5, Some(at)) => (self.clients[at].topics, self.clients[at].sends_topics) = (self.some_topics(), true),
            (6, Some(at)) => return self.stale_heartbeat(at),
            (7 | 8, _) => self.change_topic(),
            (9, _) => return self.move_coordinator(),
            (10..=12, _) => {
                let ms = self.rng.below(3_000);
                self.f.advance(ms);
            }
            (13..=16, _) => return self.run_initialization(),
            (17, _) if self.rng.one_in(3) => {
                (0..self.clients.len()).for_each(|_| self.leave(0));
                self.delete_group();
            }
            (_, Some(at)) => return self.heartbeat(at),
            _ => {}
        }
        Ok(())
    }

    fn some_topics(&mut self) -> Vec<String> {
        let chosen = if self.rng.one_in(2) { 3 } else { 1 + self.below(7) };
        TOPICS.iter().enumerate().filter(|(at, _)| chosen >> at & 1 == 1).map(|(_, name)| (*name).to_owned()).collect()
    }

    fn request(&self, at: usize, member_epoch: i32) -> Operation {
        let client = &self.clients[at];
        let topic_names = (client.sends_topics || member_epoch == 0).then(|| client.topics.clone());
        Operation::Heartbeat(Heartbeat {
            member_id: client.id.clone(),
            member_epoch,
            topic_names,
            ..Heartbeat::default()
        })
    }

    fn heartbeat(&mut self, at: usize) -> Verdict {
        let (response, is_lost) = (self.ask(self.request(at, self.clients[at].epoch)), self.fails(8));
        let client = &mut self.clients[at];
        client.sends_topics = is_lost || response.is_err();
        match response {
            Ok(OperationResult::Heartbeat(heartbeat_result)) => {
                if !heartbeat_result.to_initialize.is_empty() {
                    self.initializations.push((self.f.now.mono_ms + RETRY_MS, heartbeat_result.to_initialize));
                }
                let assigned = heartbeat_result.assignment.map(|topics| set_of(&Partitions::listed(&topics, 0)));
                require(
                    assigned.iter().all(|it| it.is_subset(&self.states)),
                    "a partition without a state is assigned",
                )?;
                self.in_use.extend(assigned.iter().flatten());
                if !is_lost {
                    client.epoch = heartbeat_result.member_epoch;
                    client.assigned = assigned.unwrap_or(std::mem::take(&mut client.assigned));
                }
            }
            Err(KafkaError::FencedMemberEpoch | KafkaError::UnknownMemberId | KafkaError::GroupIdNotFound) => {
                client.epoch = 0
            }
            other => assert_eq!(other, Err(KafkaError::CoordinatorNotAvailable)),
        }
        Ok(())
    }

    fn stale_heartbeat(&mut self, at: usize) -> Verdict {
        let member = self.f.shard.state().share_group(G).and_then(|group| group.members.get(&*self.clients[at].id));
        let Some(current) = member.map(|it| it.current.clone()).filter(|it| it.previous_epoch > 1) else {
            return Ok(());
        };
        let epoch = if self.bug == Some(Bug::EpochUnchecked) { current.epoch } else { current.previous_epoch - 1 };
        require(self.ask(self.request(at, epoch)).is_err(), "a stale heartbeat is taken")
    }

    fn leave(&mut self, at: usize) {
        let _ = self.ask(self.request(at, LEAVE_GROUP_MEMBER_EPOCH));
        self.clients.remove(at);
    }

    fn run_initialization(&mut self) -> Verdict {
        self.initializations.retain(|(until_ms, _)| *until_ms > self.f.now.mono_ms);
        if self.initializations.is_empty() {
            return Ok(());
        }
        let at = self.below(self.initializations.len());
        let partitions = Start::partitions(&self.initializations.remove(at).1);
        let has_failed = self.fails(5);
        if !has_failed {
            require(set_of(&partitions).is_disjoint(&self.in_use), "a state in use is initialized again")?;
            self.states.extend(set_of(&partitions));
        }
        let reports_failure = has_failed && self.bug != Some(Bug::FailureTakenForSuccess);
        let result = if reports_failure { Operation::NotInitialized } else { Operation::Initialized };
        if !self.fails(5) {
            let _ = self.ask(result(partitions));
        }
        Ok(())
    }

    /// Returns whether the group was deleted. An initialization that races with a deletion leaks state, as in Kafka, so
    /// the test avoids that race.
    fn delete_group(&mut self) -> bool {
        self.initializations.clear();
        let Ok(OperationResult::ToDelete(partitions)) = self.ask(Operation::Delete(None)) else { return false };
        let partitions = partitions.unwrap_or_default();
        self.in_use.clear();
        if self.fails(3) {
            if self.bug == Some(Bug::DeletionNotRepeated) {
                let _ = self.ask(Operation::Deleted(partitions.all().iter().map(|one| one.topic_id).collect()));
            }
            return false;
        }
        self.states = &self.states - &set_of(&partitions);
        let deleted = self.f.call(GroupRequest::DeleteGroups(vec![G.into()]));
        assert_eq!(deleted, GroupResponse::DeleteGroups(vec![(G.into(), KafkaError::None)]));
        true
    }

    /// Creates, expands or deletes a topic.
    fn change_topic(&mut self) {
        let name = TOPICS[self.below(TOPICS.len())];
        let known = self.image.topic(name).map(|topic| (topic.id, topic.partition_count() as i32));
        let (topic_id, count) = known.unwrap_or_else(|| (random_uuid(&mut self.rng), 0));
        let is_deleted = count > 6 || count > 0 && self.rng.one_in(4);
        let mut records: Vec<MetadataRecord> = match count {
            0 => vec![TopicRecord { name: name.into(), topic_id }.into()],
            _ if is_deleted => vec![RemoveTopicRecord { topic_id }.into()],
            _ => Vec::new(),
        };
        for partition_id in (count..).take(if is_deleted { 0 } else { 1 + self.below(3) }) {
            records.push(
                PartitionRecord { topic_id, partition_id, replicas: vec![1], isr: vec![1], ..Default::default() }
                    .into(),
            );
        }
        for record in records {
            self.metadata.replay(&record, self.metadata.image().last_offset() + 1, 1, 0).unwrap();
        }
        self.image = self.metadata.publish().unwrap().0;
        if is_deleted || count == 0 || self.bug != Some(Bug::GrowthUnnoticed) {
            self.f.shard.state_mut().on_metadata(&self.image);
        }
        // Sometimes skip the notification, because a shard that is loading misses topic deletions.
        if is_deleted && !self.fails(4) {
            self.f.call(GroupRequest::TopicsDeleted(vec![DeletedTopic { name: name.into(), topic_id }]));
        }
    }

    /// Fails over to a coordinator that loads the log with a random prefix compacted.
    fn move_coordinator(&mut self) -> Verdict {
        let compacted = self.below(self.f.log.len() + 1);
        let last: BTreeMap<_, _> = self.f.log[..compacted].iter().enumerate().map(|(at, (key, _))| (key, at)).collect();
        let mut shard = Shard::new(GroupCoordinator::new(self.config.clone()), self.rng.fork(), 5_000);
        shard.state_mut().on_metadata(&self.image);
        drop(shard.on_high_watermark(self.f.high_watermark, self.f.now));
        for (at, record) in self.f.records().into_iter().enumerate() {
            let ends_member = matches!(record.key, Key::ShareGroupMemberMetadata(_)) && record.value.is_none();
            let is_planted = ends_member && self.bug == Some(Bug::MemberTombstoneNotLoaded);
            if !is_planted && (at >= compacted || last[&self.f.log[at].0] == at) {
                shard.replay(at as i64, NO_PRODUCER_ID, record, self.f.now);
            }
        }
        require(
            shard.state().share_group(G) == self.f.shard.state().share_group(G),
            "the state is not that of the log",
        )?;
        self.f.shard = shard;
        let outcome = self.f.shard.on_loaded(self.f.high_watermark, self.f.now);
        self.f.settle(outcome);
        Ok(())
    }

    fn heal(&mut self) -> Verdict {
        self.has_faults = false;
        for _ in 0..(SESSION_MS + 2 * RETRY_MS) / 1_000 {
            (0..self.clients.len()).try_for_each(|at| self.heartbeat(at))?;
            (0..self.initializations.len()).try_for_each(|_| self.run_initialization())?;
            self.f.advance(1_000);
        }
        let members = self.f.shard.state().share_group(G).map_or(0, |group| group.members.len());
        require(members == self.clients.len(), "members are not those who live")?;
        let partitions_of = |client: &Client| -> Set {
            let topics = client.topics.iter().filter_map(|name| self.image.topic(name));
            topics.flat_map(|topic| topic.partitions.keys().map(|at| (topic.id, *at))).collect()
        };
        require(
            self.clients.iter().all(|it| it.assigned.is_subset(&partitions_of(it))),
            "a member is assigned a topic that it does not subscribe to",
        )?;
        let assigned: Set = self.clients.iter().flat_map(|client| &client.assigned).copied().collect();
        require(assigned == self.clients.iter().flat_map(partitions_of).collect(), "a partition has no member")?;
        let written = self.f.log.len();
        (0..self.clients.len()).try_for_each(|at| self.heartbeat(at))?;
        require(self.f.log.len() == written, "heartbeats of a stable group still write records")?;
        self.move_coordinator()
    }

    fn end(&mut self) -> Verdict {
        self.f.advance(SESSION_MS);
        let is_gone = self.f.shard.state().share_group(G).is_none() || self.delete_group();
        require(is_gone && self.config.memory.used() == 0, "the group does not end")?;
        require(
            self.states.iter().all(|(topic_id, _)| self.image.topic_name(*topic_id).is_none()),
            "a state is left behind",
        )
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Verdict {
    let mut world = World::new(seed, bug);
    (0..EVENTS).try_for_each(|_| world.step())?;
    world.heal()?;
    world.end()
}

#[test]
fn once_faults_stop_each_subscribed_partition_has_a_state_and_a_member() {
    Seeds::fixed(0..SEEDS).sampled(50).run(|seed| Ok(run(seed, None)?));
}

#[test]
fn planted_bugs_are_found() {
    find_bugs(BUGS, SEEDS, |seed, bug| Ok(run(seed, bug)?));
}
