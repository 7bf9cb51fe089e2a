//! Simulated consumers that behave like Java's: one request at a time, and a heartbeat contains only what has changed,
//! unless the last one has failed.

use super::super::fixture::{G, at_version, commit_as, join, sync, version};
use super::{Partition, REBALANCE_MS, SESSION_MS, Set, TOPICS, World};
use crate::group::api::*;
use crate::group::consumer::api::{Heartbeat, HeartbeatResult};
use crate::group::modern::{LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH, TopicPartitions};
use crate::runtime::RequestToken;
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::wire::Reader;
use ottla_metadata::MetadataImage;
use ottla_record::generated::consumer_protocol::{
    ConsumerProtocolAssignment, ConsumerProtocolAssignmentTopicPartition, ConsumerProtocolSubscription,
    ConsumerProtocolSubscriptionTopicPartition,
};
use std::collections::BTreeMap;
use std::sync::Arc;

const EMBEDDED_VERSION: i16 = 3;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Subscription {
    names: Vec<String>,
    /// The subscription pattern, or empty if there is none. Classic clients never have a pattern.
    pub pattern: String,
}

impl Subscription {
    fn of(seed: u64, is_classic: bool) -> Subscription {
        let mut rng = Rng::from_seed(seed);
        let names: Vec<String> = TOPICS.into_iter().filter(|_| !rng.one_in(3)).map(str::to_owned).collect();
        let pattern = ["a", "b", "a2"][rng.below(3) as usize].to_owned();
        match rng.below(6) {
            0 | 1 if !is_classic => Subscription { names: Vec::new(), pattern },
            2 if !is_classic => Subscription { names, pattern },
            _ => Subscription { names, pattern: String::new() },
        }
    }

    pub(super) fn has(&self, topic: &str) -> bool {
        self.names.iter().any(|name| name == topic) || !self.pattern.is_empty() && topic.starts_with(&self.pattern)
    }
}

/// The request that a client waits for, and the metadata image and upgrade count when it was sent.
struct Waiting {
    token: RequestToken,
    image: Arc<MetadataImage>,
    upgrades: u32,
}

#[derive(Default)]
pub(super) struct Client {
    pub lives: bool,
    pub is_classic: bool,
    /// Whether a classic client uses eager rebalancing, and so revokes all its partitions before it joins.
    is_eager: bool,
    instance_id: Option<String>,
    assignor: Option<String>,
    pub wanted_topics: Subscription,
    pub member_id: String,
    /// The member epoch, or the generation of a classic client.
    pub epoch: i32,
    /// The partitions that the client consumes.
    pub uses: Set,
    /// The last assignment that the client received. It revokes its other partitions after a delay.
    last_assignment: Set,
    /// Partitions that a classic client consumes without the coordinator's knowledge. See [`World::on_upgrade`] and
    /// [`World::ask`].
    pub excused: Set,
    /// The subscription and partitions last reported to the coordinator.
    last_reported: Option<(Subscription, Set)>,
    must_join: bool,
    waiting: Option<Waiting>,
    sleeps_until_ms: u64,
    stuck_until_ms: u64,
}

#[derive(Clone)]
pub(super) struct Commit {
    member_id: String,
    epoch: i32,
    partition: Partition,
}

impl Client {
    /// Creates a random client. Two clients may get the same instance id.
    pub(super) fn new(rng: &mut Rng, classic_of_4: u64, subscription_seed: Option<u64>) -> Client {
        let is_classic = rng.below(4) < classic_of_4;
        let mut client = Client {
            is_classic,
            is_eager: rng.one_in(2),
            instance_id: rng.one_in(3).then(|| format!("instance-{}", rng.below(4))),
            assignor: rng.one_in(4).then(|| ["range", "uniform"][rng.below(2) as usize].to_owned()),
            wanted_topics: Subscription::of(subscription_seed.unwrap_or_else(|| rng.next_u64()), is_classic),
            ..Client::default()
        };
        if !rng.one_in(3) {
            client.start(rng);
        }
        client
    }

    fn start(&mut self, rng: &mut Rng) {
        self.lose_all();
        self.member_id = if self.is_classic { String::new() } else { uuid_to_text(random_uuid(rng)) };
        self.lives = true;
    }

    fn lose_all(&mut self) {
        (self.uses, self.last_assignment, self.excused) = Default::default();
        (self.epoch, self.last_reported, self.must_join, self.waiting) = (0, None, true, None);
    }

    pub(crate) fn join_again(&mut self) {
        self.must_join = true;
    }

    fn heartbeat(&self, member_epoch: i32) -> Heartbeat {
        Heartbeat {
            group_id: G.into(),
            member_id: self.member_id.clone(),
            member_epoch,
            instance_id: self.instance_id.clone(),
            rebalance_timeout_ms: -1,
            ..Heartbeat::default()
        }
    }
}

pub(super) fn listed(partitions: &Set) -> TopicPartitions {
    let mut topics: BTreeMap<_, Vec<i32>> = BTreeMap::new();
    partitions.iter().for_each(|(topic_id, partition)| topics.entry(*topic_id).or_default().push(*partition));
    topics.into_iter().collect()
}

pub(super) fn consumer_heartbeat(request: Heartbeat) -> GroupRequest {
    GroupRequest::ConsumerHeartbeat(version(1), Box::new(request))
}

fn embedded(encode: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(EMBEDDED_VERSION);
    encode(&mut out);
    out.freeze()
}

/// Decodes the assigned partitions whose topics are in `image`.
pub(crate) fn read_assignment(bytes: &[u8], image: &MetadataImage) -> Set {
    let Some(body) = bytes.get(2..) else { return Set::new() };
    let topics =
        ConsumerProtocolAssignment::decode(EMBEDDED_VERSION, &mut Reader::new(body)).unwrap().assigned_partitions;
    let known = topics.into_iter().filter_map(|it| Some((image.topic_id(&it.topic)?, it.partitions)));
    known.flat_map(|(topic_id, partitions)| partitions.into_iter().map(move |at| (topic_id, at))).collect()
}

impl World {
    /// Runs a client's next action.
    pub(super) fn act(&mut self, which: usize) {
        let (is_slow, is_impatient, now_ms) = (self.fails(3), self.fails(10), self.f.now.mono_ms);
        let client = &mut self.clients[which];
        if !client.lives || now_ms < client.sleeps_until_ms || client.waiting.is_some() && !is_impatient {
            return;
        }
        if client.waiting.take().is_some() {
            (client.last_reported, client.must_join) = (None, true);
        }
        if !is_slow && now_ms >= client.stuck_until_ms && client.uses != client.last_assignment {
            (client.uses, client.must_join) = (client.last_assignment.clone(), true);
        }
        let request = if !client.is_classic {
            let last_reported = client.last_reported.replace((client.wanted_topics.clone(), client.uses.clone()));
            let has_new_subscription =
                last_reported.as_ref().is_none_or(|(wanted_topics, _)| *wanted_topics != client.wanted_topics);
            consumer_heartbeat(Heartbeat {
                rebalance_timeout_ms: if last_reported.is_none() { REBALANCE_MS } else { -1 },
                topic_names: has_new_subscription.then(|| client.wanted_topics.names.clone()),
                topic_regex: has_new_subscription.then(|| client.wanted_topics.pattern.clone()),
                assignor: client.assignor.clone().filter(|_| last_reported.is_none()),
                owned: last_reported.is_none_or(|(_, owned)| owned != client.uses).then(|| listed(&client.uses)),
                ..client.heartbeat(client.epoch)
            })
        } else if client.must_join {
            if client.is_eager {
                (client.uses, client.last_assignment) = Default::default();
            }
            client.must_join = false;
            self.join_request(which)
        } else {
            GroupRequest::Heartbeat(HeartbeatRequest {
                group_id: G.into(),
                generation_id: client.epoch,
                member_id: client.member_id.clone(),
                group_instance_id: client.instance_id.clone(),
            })
        };
        self.ask(which, request);
    }

    fn join_request(&self, which: usize) -> GroupRequest {
        let client = &self.clients[which];
        let owned = listed(&client.uses).into_iter().map(|(topic_id, partitions)| {
            ConsumerProtocolSubscriptionTopicPartition { topic: self.names[&topic_id].into(), partitions }
        });
        let subscription = ConsumerProtocolSubscription {
            topics: client.wanted_topics.names.clone(),
            owned_partitions: owned.collect(),
            generation_id: client.epoch,
            ..Default::default()
        };
        let metadata = embedded(|out| subscription.encode(EMBEDDED_VERSION, out).unwrap());
        let request = JoinGroupRequest {
            protocols: vec![JoinGroupProtocol { name: "model".into(), metadata }],
            group_instance_id: client.instance_id.clone(),
            session_timeout_ms: SESSION_MS,
            rebalance_timeout_ms: REBALANCE_MS,
            ..join(&client.member_id)
        };
        at_version(9, request)
    }

    fn ask(&mut self, which: usize, request: GroupRequest) {
        if self.fails(30) {
            self.saw("a request is lost");
            return self.on_error(which, KafkaError::NetworkException);
        }
        let client = &self.clients[which];
        let of_instance = |world: &World, instance_id: &Option<String>| {
            let mut members = world.group()?.members.values().filter(|member| member.classic().is_none());
            members.find(|it| instance_id.is_some() && it.metadata.instance_id == *instance_id).map(|it| it.id.clone())
        };
        let instance_id = client.instance_id.clone().filter(|_| !client.is_classic);
        let (before, upgrades) = (of_instance(self, &instance_id), self.upgrades);
        let known = self.group().and_then(|group| group.members.get(client.member_id.as_str()));
        let is_behind = known.is_some_and(|known| (1..known.current.epoch).contains(&client.epoch));
        // A consumer group does not track the member ids that it has issued. So, as in Kafka, a classic client that is
        // unaware of being fenced joins as a new member while it still consumes its old partitions.
        if known.is_none() && matches!(request, GroupRequest::JoinGroup(..)) {
            self.clients[which].excused = client.uses.clone();
        }
        let token = self.send(request);
        if let (Some(before), Some(after)) = (before, of_instance(self, &instance_id))
            && before != after
        {
            assert!(self.paused.contains(&*before), "a static member is replaced while it is active: {before}");
            self.saw("a static member is back");
        }
        // Inspect the response before any other request can change the group.
        if is_behind && let Some(response) = self.f.take(token) {
            if matches!(response, GroupResponse::ConsumerHeartbeat(Ok(_))) {
                self.saw("a previous epoch is accepted");
            }
            self.unloaded.push((token, response));
        }
        self.clients[which].waiting = Some(Waiting { token, image: Arc::clone(&self.image), upgrades });
    }

    pub(super) fn deliver(&mut self, token: RequestToken, response: GroupResponse) {
        let is_its = |waiting: &mut Waiting| waiting.token == token;
        let mut clients = self.clients.iter_mut().enumerate();
        let Some((which, waiting)) = clients.find_map(|(which, it)| Some((which, it.waiting.take_if(is_its)?))) else {
            return;
        };
        if self.fails(20) {
            self.saw("an answer is lost");
            return self.on_error(which, KafkaError::NetworkException);
        }
        let client = &mut self.clients[which];
        match response {
            GroupResponse::ConsumerHeartbeat(Ok(HeartbeatResult { member_epoch, assignment, .. })) => {
                client.epoch = member_epoch;
                if let Some(topics) = assignment {
                    client.last_assignment =
                        topics.iter().flat_map(|(id, all)| all.iter().map(|at| (*id, *at))).collect();
                    client.uses.extend(&client.last_assignment);
                }
            }
            GroupResponse::ConsumerHeartbeat(Err(error)) => self.on_error(which, error.error),
            GroupResponse::JoinGroup(joined) if joined.error == KafkaError::MemberIdRequired => {
                (client.member_id, client.must_join) = (joined.member_id, true);
            }
            GroupResponse::JoinGroup(joined) if joined.error.is_none() => {
                (client.member_id, client.epoch) = (joined.member_id.clone(), joined.generation_id);
                let request = SyncGroupRequest {
                    group_instance_id: client.instance_id.clone(),
                    ..sync(&client.member_id, client.epoch)
                };
                let assignments = if joined.skip_assignment { Vec::new() } else { self.assign_as_leader(&joined) };
                self.ask(which, GroupRequest::SyncGroup(SyncGroupRequest { assignments, ..request }));
            }
            GroupResponse::SyncGroup(synced) if synced.error.is_none() => {
                client.last_assignment = read_assignment(&synced.assignment, &waiting.image);
                client.uses.extend(&client.last_assignment);
                client.excused = match waiting.upgrades == self.upgrades {
                    true => &(&client.excused & &client.uses) - &client.last_assignment,
                    false => client.uses.clone(),
                };
            }
            GroupResponse::Heartbeat(KafkaError::None) => {}
            GroupResponse::JoinGroup(JoinGroupResponse { error, .. })
            | GroupResponse::SyncGroup(SyncGroupResponse { error, .. })
            | GroupResponse::Heartbeat(error) => self.on_error(which, error),
            other => panic!("{other:?}"),
        }
    }

    fn on_error(&mut self, which: usize, error: KafkaError) {
        let client = &mut self.clients[which];
        (client.last_reported, client.must_join) = (None, true);
        match error {
            KafkaError::FencedMemberEpoch | KafkaError::IllegalGeneration => {
                client.lose_all();
                self.saw("fenced");
            }
            KafkaError::UnknownMemberId if !client.is_classic => client.lose_all(),
            // Java consumers treat the last two errors as fatal, so simulate a restart.
            KafkaError::UnknownMemberId | KafkaError::FencedInstanceId | KafkaError::GroupIdNotFound => {
                client.start(&mut self.rng)
            }
            KafkaError::UnreleasedInstanceId => self.saw("an instance id is taken"),
            KafkaError::CoordinatorNotAvailable | KafkaError::NotCoordinator if !client.is_classic => {
                self.saw("the log fails a heartbeat")
            }
            KafkaError::CoordinatorNotAvailable
            | KafkaError::NotCoordinator
            | KafkaError::RebalanceInProgress
            | KafkaError::NetworkException => {}
            other => panic!("a client is told {other:?}"),
        }
    }

    /// Assigns round-robin. A partition that another member still owns stays unassigned in this generation. Only the
    /// leader receives the member list.
    fn assign_as_leader(&self, joined: &JoinGroupResponse) -> Vec<(String, Bytes)> {
        let read = |bytes: &[u8]| ConsumerProtocolSubscription::decode(EMBEDDED_VERSION, &mut Reader::new(&bytes[2..]));
        let mut members: Vec<_> =
            joined.members.iter().map(|it| (&it.member_id, read(&it.metadata).unwrap(), Vec::new())).collect();
        members.sort_by_key(|(member_id, ..)| *member_id);
        for topic in self.image.topics() {
            let name = topic.name.to_string();
            let takers: Vec<usize> = (0..members.len()).filter(|at| members[*at].1.topics.contains(&name)).collect();
            for (partition, &taker) in (0..topic.partition_count() as i32).zip(takers.iter().cycle()) {
                let has = |at: usize| {
                    members[at]
                        .1
                        .owned_partitions
                        .iter()
                        .any(|it| it.topic == name && it.partitions.contains(&partition))
                };
                if has(taker) || !(0..members.len()).any(has) {
                    let one =
                        ConsumerProtocolAssignmentTopicPartition { topic: name.clone(), partitions: vec![partition] };
                    members[taker].2.push(one);
                }
            }
        }
        let assignments = members.into_iter().map(|(member_id, _, assigned_partitions)| {
            let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None };
            (member_id.clone(), embedded(|out| assignment.encode(EMBEDDED_VERSION, out).unwrap()))
        });
        assignments.collect()
    }

    /// Exempts from the ownership check the partitions that a classic client consumes beyond its recorded assignment at
    /// an upgrade. As in Kafka, they may be reassigned before they are revoked: a classic group does not track pending
    /// revocations, and after a downgrade it does not know what its members own.
    pub(crate) fn on_upgrade(&mut self) {
        self.upgrades += 1;
        let Some(group) = self.f.shard.state().consumer_group(G) else { return };
        for client in self.clients.iter_mut().filter(|client| client.is_classic) {
            let member = group.members.get(client.member_id.as_str());
            let recorded = member.into_iter().flat_map(|it| it.current.held()).map(|it| (it.topic_id, it.partition));
            client.excused = &client.uses - &recorded.collect();
        }
    }

    pub(crate) fn disturb(&mut self, which: usize) {
        let (until_ms, seed) = (self.f.now.mono_ms + self.rng.below(20_000), self.rng.next_u64());
        let client = &mut self.clients[which];
        match self.rng.below(8) {
            _ if !client.lives => {
                // Sometimes restart with the other protocol, as in a rolling migration.
                if self.rng.one_in(5) {
                    client.is_classic ^= true;
                    client.wanted_topics = Subscription::of(seed, client.is_classic);
                }
                client.start(&mut self.rng);
            }
            0 => self.stop(which, false),
            1..=3 => self.stop(which, true),
            4 => client.sleeps_until_ms = until_ms,
            5 => client.stuck_until_ms = until_ms,
            _ => (client.wanted_topics, client.must_join) = (Subscription::of(seed, client.is_classic), true),
        }
    }

    /// Makes a client leave or crash.
    pub(super) fn stop(&mut self, which: usize, sends_leave: bool) {
        let client = &mut self.clients[which];
        client.lose_all();
        if !std::mem::take(&mut client.lives) || !sends_leave {
            return;
        }
        let request = if client.is_classic {
            let (member_id, group_instance_id) = (client.member_id.clone(), client.instance_id.clone());
            let members = vec![LeavingMember { member_id, group_instance_id, reason: None }];
            GroupRequest::LeaveGroup(LeaveGroupRequest { group_id: G.into(), members })
        } else if client.instance_id.is_some() && !self.rng.one_in(4) {
            self.paused.insert(client.member_id.clone());
            consumer_heartbeat(client.heartbeat(LEAVE_GROUP_STATIC_MEMBER_EPOCH))
        } else {
            consumer_heartbeat(client.heartbeat(LEAVE_GROUP_MEMBER_EPOCH))
        };
        self.send(request);
    }

    /// Ensures that a client is alive, that none is stalled, and that instance ids are unique.
    pub(crate) fn recover_clients(&mut self) {
        if !self.clients[0].lives {
            self.clients[0].start(&mut self.rng);
        }
        for which in 0..self.clients.len() {
            let (earlier, [client, ..]) = self.clients.split_at_mut(which) else { continue };
            (client.sleeps_until_ms, client.stuck_until_ms) = (0, 0);
            if client.instance_id.is_some() && earlier.iter().any(|it| it.lives && it.instance_id == client.instance_id)
            {
                self.stop(which, false);
            }
        }
    }

    /// Commits an offset for a partition that the client consumes.
    pub(super) fn commit(&mut self, which: usize) {
        let at = self.below(self.clients[which].uses.len().max(1));
        let client = &self.clients[which];
        let Some(&partition) = client.uses.iter().nth(at) else { return };
        let commit = Commit { member_id: client.member_id.clone(), epoch: client.epoch, partition };
        let member = self.group().and_then(|group| group.members.get(client.member_id.as_str()));
        let known_epoch = member.filter(|_| !client.is_classic).map(|member| member.current.epoch);
        let token = self.send_commit(&commit);
        if let Some(known_epoch) = known_epoch {
            self.is_stale.insert(token, false);
            if known_epoch > commit.epoch {
                self.saw("a commit of an older epoch is good");
            }
        }
        self.commits.push(commit);
    }

    /// Resends an old commit, as if it had been delayed.
    pub(crate) fn commit_again(&mut self) {
        let back = self.below(8);
        let Some(commit) = self.commits.iter().rev().nth(back).cloned() else { return };
        let Some(group) = self.group() else { return };
        let is_stale = group.members.get(commit.member_id.as_str()).is_none_or(|member| {
            let holds = member.current.held().any(|it| (it.topic_id, it.partition) == commit.partition);
            member.current.epoch != commit.epoch && !holds
        });
        let token = self.send_commit(&commit);
        self.is_stale.extend(is_stale.then_some((token, true)));
    }

    fn send_commit(&mut self, commit: &Commit) -> RequestToken {
        let (topic_id, partition) = commit.partition;
        let mut request = commit_as(&commit.member_id, commit.epoch, self.names[&topic_id], 1);
        (request.topics[0].topic_id, request.topics[0].partitions[0].partition) = (topic_id, partition);
        self.send(GroupRequest::OffsetCommit(version(9), request))
    }

    /// Sends a long-delayed heartbeat, with the previous epoch and a partition that another member now owns.
    pub(crate) fn send_stale_heartbeat(&mut self, which: usize) {
        let (client, Some(group)) = (&self.clients[which], self.group()) else { return };
        let Some(member) = group.members.get(client.member_id.as_str()).filter(|it| it.classic().is_none()) else {
            return;
        };
        let others = group.members.values().filter(|it| it.id != member.id).flat_map(|it| it.current.held());
        let epoch = member.current.previous_epoch;
        let Some(lost) = others.min().filter(|_| (1..member.current.epoch).contains(&epoch)) else { return };
        let request = Heartbeat { owned: Some(vec![(lost.topic_id, vec![lost.partition])]), ..client.heartbeat(epoch) };
        let token = self.send(consumer_heartbeat(request));
        self.is_stale.insert(token, true);
    }
}
