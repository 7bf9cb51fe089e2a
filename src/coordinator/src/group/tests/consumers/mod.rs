//! A seeded simulation of consumers of both protocols against one coordinator. `clients` models the consumers, `checks`
//! has the invariants, and `bugs` has the planted bugs that the checks must find. This file models the environment:
//! topics change, the log lags and rejects appends, and a new coordinator loads a log whose tail may be lost and whose
//! start may be compacted.

mod bugs;
mod checks;
mod clients;

use self::bugs::Bug;
use self::clients::{Client, Commit};
use super::fixture::{Fixture, G};
use crate::entries::Record;
use crate::group::api::*;
use crate::group::consumer::api::ResolvedRegexes;
use crate::group::consumer::{ConsumerConfig, ConsumerGroup};
use crate::group::modern::{Bounded, MembershipConfig};
use crate::group::{CoordinatorRecord, GroupConfig, GroupCoordinator, GroupShard};
use crate::runtime::{NO_PRODUCER_ID, RequestToken, Shard, StateMachine};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, random_uuid};
use ottla_base::rng::Rng;
use ottla_metadata::MetadataImage;
use ottla_metadata::loader::MetadataLoader;
use ottla_record::generated::group::CoordinatorRecordKey as Key;
use ottla_record::generated::metadata::{MetadataRecord, PartitionRecord, RemoveTopicRecord, TopicRecord};
use ottla_seed_runner::{Seeds, is_replay};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

const EVENTS: usize = 700;
const SEEDS: u64 = 300;
/// Regression seeds that found partitions left without an owner: by a pattern that matches nothing, and by upgrades in
/// the middle of a rebalance.
const REGRESSION_SEEDS: [u64; 4] = [2654, 7422, 7800, 7924];
/// The topic names. The simulated subscription patterns match them by prefix.
const TOPICS: [&str; 4] = ["a1", "a2", "b1", "b2"];
const SESSION_MS: i32 = 12_000;
const REBALANCE_MS: i32 = 9_000;
/// A delay that never elapses in a run. It is used for offset expiry, the only timer that may remain at the end.
const NEVER_MS: u64 = 1 << 40;

type Partition = (Uuid, i32);
type Set = BTreeSet<Partition>;

struct World {
    f: Fixture,
    config: GroupConfig,
    rng: Rng,
    bug: Option<Bug>,
    traces: bool,
    has_faults: bool,
    clients: Vec<Client>,
    metadata: MetadataLoader,
    image: Arc<MetadataImage>,
    /// The names of all topics, including deleted ones.
    names: BTreeMap<Uuid, &'static str>,
    /// Where the log may be committed, truncated or compacted to: never within a batch.
    batch_ends: BTreeSet<usize>,
    in_flight: BTreeSet<RequestToken>,
    /// Responses that the fixture has not seen.
    unloaded: Vec<(RequestToken, GroupResponse)>,
    regexes_to_resolve: VecDeque<Vec<String>>,
    /// Past commits, which are resent once they are stale.
    commits: Vec<Commit>,
    /// For each checked commit or heartbeat, whether it must be rejected as stale (`true`) or must not be (`false`).
    is_stale: BTreeMap<RequestToken, bool>,
    /// Ids of the static members that have left temporarily.
    paused: BTreeSet<String>,
    was_consumer_group: bool,
    upgrades: u32,
    leaked: Vec<ConsumerGroup>,
    seen: BTreeSet<&'static str>,
}

impl World {
    fn new(seed: u64, bug: Option<Bug>, traces: bool) -> World {
        let mut rng = Rng::from_seed(seed);
        let fixed = |ms| Bounded { default: ms, min: ms, max: ms };
        let consumer = ConsumerConfig {
            membership: MembershipConfig {
                session_timeout: fixed(SESSION_MS),
                assignment_interval: fixed([0, 1_000, 4_000][rng.below(3) as usize]),
                ..ConsumerConfig::default().membership
            },
            downgrades: !rng.one_in(6),
            ..ConsumerConfig::default()
        };
        let config = GroupConfig {
            initial_rebalance_delay_ms: rng.below(2) * 3_000,
            // Keep this short, because a classic group may not cancel the timer of a member that has left or been
            // replaced.
            new_member_join_timeout_ms: 20_000,
            offsets_retention_check_interval_ms: NEVER_MS,
            consumer,
            ..GroupConfig::default()
        };
        let (count, classic_of_4) = (2 + rng.below(5), rng.below(4));
        let shared = rng.one_in(2).then(|| rng.next_u64());
        let clients = (0..count).map(|_| Client::new(&mut rng, classic_of_4, shared)).collect();
        let mut world = World {
            f: Fixture::with(config.clone()),
            config,
            rng,
            bug,
            traces,
            has_faults: true,
            clients,
            metadata: MetadataLoader::new(MetadataImage::empty()),
            image: Arc::default(),
            names: BTreeMap::new(),
            batch_ends: BTreeSet::from([0]),
            in_flight: BTreeSet::new(),
            unloaded: Vec::new(),
            regexes_to_resolve: VecDeque::new(),
            commits: Vec::new(),
            is_stale: BTreeMap::new(),
            paused: BTreeSet::new(),
            was_consumer_group: false,
            upgrades: 0,
            leaked: Vec::new(),
            seen: BTreeSet::new(),
        };
        TOPICS[1..].iter().for_each(|name| world.change_topic(name));
        world
    }

    fn saw(&mut self, what: &'static str) {
        self.trace(format_args!("{what}"));
        self.seen.insert(what);
    }

    fn trace(&self, what: std::fmt::Arguments<'_>) {
        if self.traces {
            println!("{} [{}/{}] {what}", self.f.now.mono_ms, self.f.high_watermark, self.f.log.len());
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    fn fails(&mut self, one_in: u64) -> bool {
        self.has_faults && self.rng.one_in(one_in)
    }

    fn group(&self) -> Option<&ConsumerGroup> {
        self.f.shard.state().consumer_group(G)
    }

    fn send(&mut self, mut request: GroupRequest) -> RequestToken {
        self.trace(format_args!("> {request:?}"));
        self.plant_in_request(&mut request);
        let token = self.f.send(request);
        self.in_flight.insert(token);
        self.observe_writes();
        token
    }

    /// Records the batch boundary and detects upgrades and downgrades. Call it after anything that may have appended.
    fn observe_writes(&mut self) {
        self.batch_ends.insert(self.f.log.len());
        let is_consumer_group = self.group().is_some();
        match (std::mem::replace(&mut self.was_consumer_group, is_consumer_group), self.group()) {
            (false, Some(group)) if group.members.values().any(|member| member.classic().is_some()) => {
                self.saw("upgrade");
                self.on_upgrade();
            }
            (false, Some(_)) => self.on_upgrade(),
            (true, None) if self.member_count() > 0 => self.saw("downgrade"),
            _ => {}
        }
    }

    fn member_count(&self) -> usize {
        let classic = self.f.shard.state().classic_group(G).map(|group| group.members.len());
        self.group().map(|group| group.members.len()).or(classic).unwrap_or(0)
    }

    fn event(&mut self) {
        let which = self.below(self.clients.len());
        match self.rng.below(100) {
            0..=54 => self.act(which),
            55..=66 => {
                let most = if self.rng.one_in(25) { 15_000 } else { 1_500 };
                self.f.advance(self.rng.below(most));
            }
            67..=71 => self.commit(which),
            72..=74 => self.commit_again(),
            75 | 76 => self.send_stale_heartbeat(which),
            77..=83 => self.disturb(which),
            84..=87 => self.match_patterns(),
            88 => {
                let name = TOPICS[self.below(TOPICS.len())];
                self.change_topic(name);
            }
            89 => self.fail_over(),
            90..=92 => {
                let errors = [KafkaError::NotEnoughReplicas, KafkaError::KafkaStorageError];
                self.f.reject = (self.f.reject.is_none() && self.rng.one_in(5)).then(|| errors[self.below(2)]);
            }
            93..=95 => self.f.commits_at_once = !self.rng.one_in(4),
            96 if self.member_count() == 0 => drop(self.send(GroupRequest::DeleteGroups(vec![G.into()]))),
            _ => {
                let end = self.batch_end(self.f.high_watermark as usize, self.f.log.len());
                self.f.commit_to(end as i64);
            }
        }
        self.deliver_responses();
        self.check();
    }

    fn batch_end(&mut self, from: usize, to: usize) -> usize {
        let ends: Vec<usize> = self.batch_ends.range(from..=to).copied().collect();
        if ends.is_empty() { to } else { ends[self.below(ends.len())] }
    }

    fn deliver_responses(&mut self) {
        self.observe_writes();
        loop {
            let mut responses = std::mem::take(&mut self.unloaded);
            responses.extend(self.f.take_all());
            if responses.is_empty() {
                return;
            }
            for (token, response) in responses {
                self.trace(format_args!("< {token:?} {response:?}"));
                self.check_response(token, &response);
                if let GroupResponse::ConsumerHeartbeat(Ok(heartbeat_result)) = &response
                    && !heartbeat_result.regexes_to_resolve.is_empty()
                {
                    self.regexes_to_resolve.push_back(heartbeat_result.regexes_to_resolve.clone());
                }
                self.deliver(token, response);
            }
        }
    }

    /// Creates, expands or deletes a topic.
    fn change_topic(&mut self, name: &'static str) {
        let (topic_id, count) = match self.image.topic(name).map(|topic| (topic.id, topic.partition_count())) {
            Some((topic_id, count)) if count > 8 || self.rng.one_in(3) => {
                self.saw("a topic is deleted");
                self.apply(RemoveTopicRecord { topic_id }.into());
                self.publish(true);
                self.send(GroupRequest::TopicsDeleted(vec![DeletedTopic { name: name.into(), topic_id }]));
                return;
            }
            Some(known) => known,
            None => {
                let topic_id = random_uuid(&mut self.rng);
                if self.names.values().any(|old| *old == name) {
                    self.saw("a topic is recreated");
                }
                self.names.insert(topic_id, name);
                self.apply(TopicRecord { name: name.into(), topic_id }.into());
                (topic_id, 0)
            }
        };
        for partition_id in (count as i32..).take(1 + self.below(4)) {
            let (replicas, isr) = (vec![1], vec![1]);
            self.apply(
                PartitionRecord { topic_id, partition_id, replicas, isr, leader: 1, ..Default::default() }.into(),
            );
        }
        if count > 0 {
            self.saw("a topic grows");
        }
        self.publish(count == 0 || self.bug != Some(Bug::GrowthUnnoticed));
    }

    fn apply(&mut self, record: MetadataRecord) {
        self.trace(format_args!("{record:?}"));
        self.metadata.replay(&record, self.metadata.image().last_offset() + 1, 1, 0).unwrap();
    }

    fn publish(&mut self, notifies: bool) {
        self.image = self.metadata.publish().unwrap().0;
        if notifies {
            self.f.shard.state_mut().on_metadata(&self.image);
        }
    }

    /// Resolves the oldest pending set of patterns, as the broker would. Some resolutions are randomly lost.
    fn match_patterns(&mut self) {
        let Some(patterns) = self.regexes_to_resolve.pop_front().filter(|_| !self.fails(8)) else { return };
        let matched = |pattern: String| {
            let names = self.image.topics().map(|topic| topic.name.to_string());
            let names = names.filter(|name| name.starts_with(&pattern)).collect();
            (pattern, names)
        };
        let topics = patterns.into_iter().map(matched).collect();
        self.saw("patterns are matched");
        let metadata_offset = self.image.last_offset();
        self.send(GroupRequest::ResolvedRegexes(ResolvedRegexes { group_id: G.into(), metadata_offset, topics }));
    }

    /// The offsets of the records that are left when the log is compacted up to `end`.
    fn compacted(&self, end: usize, keeps_tombstones: bool) -> Vec<usize> {
        let log = &self.f.log;
        let last: BTreeMap<_, usize> = log[..end].iter().enumerate().map(|(offset, (key, _))| (key, offset)).collect();
        let stays = |offset: usize| last[&log[offset].0] == offset && (keeps_tombstones || log[offset].1.is_some());
        (0..log.len()).filter(|offset| *offset >= end || stays(*offset)).collect()
    }

    fn record(&self, offset: usize) -> CoordinatorRecord {
        let (key, value) = &self.f.log[offset];
        CoordinatorRecord::decode(key, value.as_deref()).unwrap()
    }

    fn load(&mut self, compacted_to: usize, bug: Option<Bug>) -> GroupShard {
        let mut shard = Shard::new(GroupCoordinator::new(self.config.clone()), self.rng.fork(), 5_000);
        shard.state_mut().on_metadata(&self.image);
        assert!(shard.on_high_watermark(self.f.high_watermark, self.f.now).replies.is_empty());
        let now = self.f.now.plus_ms(if bug == Some(Bug::NoSessionAfterLoad) { NEVER_MS } else { 0 });
        let keeps_tombstones = self.rng.one_in(2);
        for offset in self.compacted(compacted_to, keeps_tombstones) {
            if let Some(record) = bugs::plant_in_record(bug, self.record(offset)) {
                shard.replay(offset as i64, NO_PRODUCER_ID, record, now);
            }
        }
        if let Some(last) = self.f.log.len().checked_sub(1) {
            shard.skip(last as i64);
        }
        shard
    }

    fn fail_over(&mut self) {
        let parked = self.f.shard.unload(self.f.now);
        if self.bug != Some(Bug::ParkedRequestsForgotten) {
            self.unloaded.extend(parked);
        }
        if self.bug == Some(Bug::UnloadedGroupKept) {
            self.leaked.extend(self.group().cloned());
        }
        let end = self.batch_end(self.f.high_watermark as usize, self.f.log.len());
        if end < self.f.log.len() {
            self.saw("the end of the log is lost");
            // Losing the log's tail may undo an upgrade or a downgrade.
            self.was_consumer_group &=
                !(end..self.f.log.len()).any(|at| matches!(self.record(at).key, Key::GroupMetadata(_)));
        }
        self.f.log.truncate(end);
        self.batch_ends.retain(|other| *other <= end);
        let compacted_to = if self.rng.one_in(3) { 0 } else { self.batch_end(0, end) };
        self.saw(if compacted_to == 0 { "fail over" } else { "fail over, compacted" });
        // A coordinator serves when all that it has loaded is committed.
        self.f.high_watermark = end as i64;
        self.f.shard = self.load(compacted_to, self.bug);
        if self.bug != Some(Bug::NoSessionAfterLoad) {
            let outcome = self.f.shard.on_loaded(self.f.high_watermark, self.f.now);
            self.f.settle(outcome);
        }
    }

    /// Runs for `seconds`, letting each client act once per second.
    fn run_for(&mut self, seconds: usize) {
        for _ in 0..seconds {
            for which in 0..self.clients.len() {
                self.act(which);
                self.deliver_responses();
                self.check_owners();
            }
            self.match_patterns();
            self.f.advance(1_000);
            self.deliver_responses();
        }
        self.check_replay();
    }

    fn run(mut self) -> World {
        (0..EVENTS).for_each(|_| self.event());
        self.saw("the faults end");
        (self.has_faults, self.f.reject, self.f.commits_at_once) = (false, None, true);
        self.f.commit();
        self.deliver_responses();
        self.recover_clients();
        self.run_for(50);
        // If only classic members remain, the clients detect topic changes. As in Kafka, a consumer group that may not
        // be downgraded also computes no targets for them until one joins again.
        if self.clients.iter().all(|client| client.is_classic || !client.lives) {
            self.clients.iter_mut().for_each(Client::join_again);
            self.run_for(20);
        }
        self.check_healed();
        for which in 0..self.clients.len() {
            let sends_leave = !self.rng.one_in(3);
            self.stop(which, sends_leave);
            self.deliver_responses();
        }
        self.check_nothing_is_left();
        self
    }
}

#[test]
fn any_schedule_keeps_partitions_with_one_owner_and_the_group_recovers() {
    let expected = [
        "upgrade",
        "downgrade",
        "fail over",
        "fail over, compacted",
        "the end of the log is lost",
        "a topic grows",
        "a topic is deleted",
        "a topic is recreated",
        "patterns are matched",
        "a request is lost",
        "an answer is lost",
        "the log fails a heartbeat",
        "fenced",
        "an instance id is taken",
        "a static member is back",
        "a previous epoch is accepted",
        "a stale request is refused",
        "a commit of an older epoch is good",
        "healed with both protocols",
        "healed with a pattern",
        "healed as a classic group",
    ];
    let run = |seed| Ok(World::new(seed, None, is_replay()).run().seen);
    Seeds::at_least(SEEDS).sampled(30).with_kept(REGRESSION_SEEDS).cover(&expected, run);
}

#[test]
fn a_seed_replays() {
    let [first, second] = [7, 7].map(|seed| World::new(seed, None, false).run());
    assert!(first.f.log == second.f.log && first.seen == second.seen);
}
