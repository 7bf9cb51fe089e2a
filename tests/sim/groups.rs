//! Group members and other users of committed offsets, on a coordinator whose log is a partition of the simulated disk.

mod coordinator;

use super::world::World;
use super::{Run, ensure, violation};
use bytes::{BufMut, Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_base::rng::Rng;
use ottla_coordinator::group::api::*;
use ottla_coordinator::group::offsets::View;
use ottla_coordinator::group::{ClassicGroup, ClassicGroupState, GroupConfig, GroupCoordinator, GroupShard};
use ottla_coordinator::runtime::{RequestToken, Shard};
use ottla_record::generated::consumer_protocol::ConsumerProtocolSubscription;
use std::collections::BTreeMap;

/// A group with members.
const GROUP: &str = "g";
/// A group without members, which only commits offsets.
const SIMPLE: &str = "simple";
const TOPIC: &str = "plain";
const PARTITIONS: i32 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doing {
    /// The member has crashed or left the group.
    Nothing,
    /// The member is about to join.
    Idle,
    Joining(RequestToken),
    Syncing(RequestToken),
    Stable,
}

#[derive(Debug)]
struct Member {
    instance: Option<String>,
    api_version: i16,
    member_id: String,
    generation: i32,
    doing: Doing,
}

impl Member {
    fn reset(&mut self, doing: Doing) {
        self.member_id.clear();
        self.generation = -1;
        self.doing = doing;
    }

    fn owner(&self) -> String {
        self.instance.clone().unwrap_or_else(|| self.member_id.clone())
    }
}

/// The history of one committed offset, in log order. `None` is a tombstone.
#[derive(Debug)]
struct History {
    values: Vec<Option<i64>>,
    /// The index of the latest value that was acknowledged or fetched. No earlier value may be fetched again.
    floor: usize,
}

impl Default for History {
    fn default() -> Self {
        History { values: vec![None], floor: 0 }
    }
}

/// What an operation does once it is acknowledged: (key of the history, position in it).
type Effects = Vec<((&'static str, i32), usize)>;

#[derive(Debug)]
struct Asked {
    effects: Effects,
    /// The high watermark that its response waits for, if it wrote something.
    needs: Option<i64>,
    /// The index and generation of the member that sent the request.
    member: Option<(usize, i32)>,
}

/// Clients of the coordinator, and what they know.
#[derive(Debug)]
pub(crate) struct Groups {
    members: Vec<Member>,
    config: GroupConfig,
    histories: BTreeMap<(&'static str, i32), History>,
    asked: BTreeMap<RequestToken, Asked>,
    /// (generation, partition) → owner.
    owners: BTreeMap<(i32, u8), String>,
    next_token: u64,
    next_offset: i64,
    /// Whether an append has failed, so that the log may not show that the group is empty.
    unrecorded: bool,
    /// A coordinator that did not wait for the followers has exposed the state below this offset.
    exposed_unreplicated_end: i64,
}

impl Groups {
    pub(crate) fn new(rng: &mut Rng) -> Groups {
        let delay = if rng.one_in(2) { 0 } else { 3_000 };
        let members = (0..2 + rng.below(3))
            .map(|n| Member {
                instance: rng.one_in(3).then(|| format!("instance-{n}")),
                api_version: if rng.one_in(4) { 3 + rng.below(6) as i16 } else { 9 },
                member_id: String::new(),
                generation: -1,
                doing: Doing::Idle,
            })
            .collect();
        Groups {
            members,
            config: GroupConfig { initial_rebalance_delay_ms: delay, ..GroupConfig::default() },
            histories: BTreeMap::new(),
            asked: BTreeMap::new(),
            owners: BTreeMap::new(),
            next_token: 0,
            next_offset: 0,
            unrecorded: false,
            exposed_unreplicated_end: 0,
        }
    }

    /// Closes all connections, and drops their pending requests.
    pub(crate) fn on_crash(&mut self) {
        self.asked.clear();
        self.unrecorded = false;
        for member in &mut self.members {
            if matches!(member.doing, Doing::Joining(_) | Doing::Syncing(_)) {
                member.doing = Doing::Idle;
            }
        }
    }

    /// Unflushed records of the coordinator are lost: any value that was ever written may be the last one now, and
    /// generations may come again.
    pub(crate) fn on_loss(&mut self) {
        self.owners.clear();
        for history in self.histories.values_mut() {
            history.floor = 0;
        }
    }

    /// Handles a truncation of the log to `offset`, which may remove state that clients have seen.
    pub(crate) fn on_truncation(&mut self, offset: i64) {
        if offset < self.exposed_unreplicated_end {
            self.on_loss();
        }
    }

    /// The id of the next request.
    fn upcoming(&self) -> RequestToken {
        RequestToken(self.next_token + 1)
    }

    fn token(&mut self) -> RequestToken {
        self.next_token += 1;
        RequestToken(self.next_token)
    }

    /// Notes that an operation is about to write values.
    fn will_write(&mut self, group: &'static str, values: &[(i32, Option<i64>)]) -> Effects {
        values
            .iter()
            .map(|(partition, value)| {
                let history = self.histories.entry((group, *partition)).or_default();
                history.values.push(*value);
                ((group, *partition), history.values.len() - 1)
            })
            .collect()
    }
}

fn new_shard(config: &GroupConfig, rng: Rng) -> GroupShard {
    Shard::new(GroupCoordinator::new(config.clone()), rng, 5_000)
}

impl World {
    fn ask(&mut self, request: GroupRequest, member: Option<(usize, i32)>, effects: Effects) -> Run {
        let token = self.groups.token();
        if self.node.as_ref().is_none_or(|n| n.shard.is_none()) {
            // A real broker would respond with COORDINATOR_LOAD_IN_PROGRESS.
            if let Some((which, _)) = member
                && matches!(self.groups.members[which].doing, Doing::Joining(_) | Doing::Syncing(_))
            {
                self.groups.members[which].doing = Doing::Idle;
            }
            self.note("the coordinator is loading");
            return Ok(());
        }
        self.groups.asked.insert(token, Asked { effects, needs: None, member });
        self.coordinate(Some(token), |shard, now| shard.handle(token, request, now))
    }

    // ---- clients ----

    pub(crate) fn group_event(&mut self) -> Run {
        let which = self.rng.below(self.groups.members.len() as u64) as usize;
        match self.rng.below(40) {
            0..=17 => self.member_acts(which),
            18..=25 => self.commit_as_member(which),
            26 => self.member_crashes(which),
            27 => self.member_leaves(which),
            28 | 29 => {
                if self.groups.members[which].doing == Doing::Nothing {
                    self.groups.members[which].reset(Doing::Idle);
                }
                Ok(())
            }
            30..=33 => self.commit_simple(),
            34 | 35 => self.delete_offsets(),
            36 => self.delete_group(),
            _ => self.fetch_stable(),
        }
    }

    /// Lets every member send its next request.
    pub(crate) fn members_act(&mut self) -> Run {
        (0..self.groups.members.len()).try_for_each(|which| self.member_acts(which))
    }

    /// Sends a member's next request: JoinGroup or Heartbeat.
    fn member_acts(&mut self, which: usize) -> Run {
        let member = &self.groups.members[which];
        let asking = Some((which, member.generation));
        match member.doing {
            // The member is gone, or is waiting for a response.
            Doing::Nothing | Doing::Joining(_) | Doing::Syncing(_) => Ok(()),
            Doing::Idle => {
                let request = JoinGroupRequest {
                    group_id: GROUP.into(),
                    session_timeout_ms: 10_000,
                    rebalance_timeout_ms: 20_000,
                    member_id: member.member_id.clone(),
                    group_instance_id: member.instance.clone(),
                    protocol_type: "consumer".into(),
                    protocols: vec![JoinGroupProtocol { name: "range".into(), metadata: subscription() }],
                    ..Default::default()
                };
                let request = GroupRequest::JoinGroup(context(member.api_version), request);
                self.groups.members[which].doing = Doing::Joining(self.groups.upcoming());
                self.ask(request, asking, Vec::new())
            }
            Doing::Stable => {
                let request = HeartbeatRequest {
                    group_id: GROUP.into(),
                    generation_id: member.generation,
                    member_id: member.member_id.clone(),
                    group_instance_id: member.instance.clone(),
                };
                self.ask(GroupRequest::Heartbeat(request), asking, Vec::new())
            }
        }
    }

    fn on_member_error(&mut self, which: usize, error: KafkaError) {
        match error {
            KafkaError::None => {}
            KafkaError::FencedInstanceId => self.groups.members[which].reset(Doing::Nothing),
            KafkaError::UnknownMemberId | KafkaError::IllegalGeneration => {
                self.groups.members[which].reset(Doing::Idle);
                self.saw("group: lost membership");
            }
            _ => {
                self.groups.members[which].doing = Doing::Idle;
                self.saw("group: try again");
            }
        }
    }

    fn member_crashes(&mut self, which: usize) -> Run {
        if self.groups.members[which].doing != Doing::Nothing {
            self.saw("group: member crash");
            let next = if self.rng.one_in(2) { Doing::Idle } else { Doing::Nothing };
            self.groups.members[which].reset(next);
        }
        Ok(())
    }

    fn member_leaves(&mut self, which: usize) -> Run {
        let member = &mut self.groups.members[which];
        if member.doing == Doing::Nothing || member.member_id.is_empty() {
            return Ok(());
        }
        let leaving = LeavingMember {
            member_id: member.member_id.clone(),
            group_instance_id: member.instance.clone(),
            reason: None,
        };
        member.reset(Doing::Nothing);
        self.saw("group: leave");
        let request = LeaveGroupRequest { group_id: GROUP.into(), members: vec![leaving] };
        self.ask(GroupRequest::LeaveGroup(request), None, Vec::new())
    }

    fn commit_as_member(&mut self, which: usize) -> Run {
        let member = &self.groups.members[which];
        if member.doing != Doing::Stable {
            return Ok(());
        }
        let request = OffsetCommitRequest {
            group_id: GROUP.into(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: member.instance.clone(),
            retention_time_ms: DEFAULT_RETENTION_TIME_MS,
            topics: Vec::new(),
        };
        let asking = Some((which, member.generation));
        self.commit(GROUP, request, asking)
    }

    /// Commits offsets as a consumer with manually assigned partitions.
    pub(crate) fn commit_simple(&mut self) -> Run {
        let request = OffsetCommitRequest {
            group_id: SIMPLE.into(),
            generation_id: -1,
            member_id: String::new(),
            group_instance_id: None,
            retention_time_ms: DEFAULT_RETENTION_TIME_MS,
            topics: Vec::new(),
        };
        self.commit(SIMPLE, request, None)
    }

    fn commit(&mut self, group: &'static str, mut request: OffsetCommitRequest, member: Option<(usize, i32)>) -> Run {
        let count = 1 + self.rng.below(2) as i32;
        let first = self.rng.below((PARTITIONS - count + 1) as u64) as i32;
        let mut values = Vec::new();
        for partition in first..first + count {
            self.groups.next_offset += 1;
            values.push((partition, Some(self.groups.next_offset)));
        }
        let of = |(partition, offset): &(i32, Option<i64>)| OffsetCommitPartition {
            partition: *partition,
            offset: offset.unwrap_or(-1),
            leader_epoch: -1,
            metadata: Some("m".into()),
        };
        let partitions = values.iter().map(of).collect();
        request.topics = vec![OffsetCommitTopic { name: TOPIC.into(), topic_id: ZERO_UUID, partitions }];
        let effects = self.groups.will_write(group, &values);
        self.ask(GroupRequest::OffsetCommit(context(9), request), member, effects)
    }

    fn delete_offsets(&mut self) -> Run {
        let partition = self.rng.below(PARTITIONS as u64) as i32;
        let effects = self.groups.will_write(SIMPLE, &[(partition, None)]);
        let request = OffsetDeleteRequest { group_id: SIMPLE.into(), topics: vec![(TOPIC.into(), vec![partition])] };
        self.ask(GroupRequest::OffsetDelete(request), None, effects)
    }

    fn delete_group(&mut self) -> Run {
        let group = if self.rng.one_in(3) { GROUP } else { SIMPLE };
        let values: Vec<(i32, Option<i64>)> = (0..PARTITIONS).map(|p| (p, None)).collect();
        let effects = self.groups.will_write(group, &values);
        self.ask(GroupRequest::DeleteGroups(vec![group.into()]), None, effects)?;
        self.forget_deleted_group();
        Ok(())
    }

    /// Forgets the partition owners if the group was deleted, because its generation ids will be reused.
    fn forget_deleted_group(&mut self) {
        let shard = self.node.as_ref().and_then(|n| n.shard.as_ref());
        if shard.is_some_and(|shard| shard.state().classic_group(GROUP).is_none()) {
            self.groups.owners.clear();
        }
    }

    fn fetch_stable(&mut self) -> Run {
        let group = if self.rng.one_in(2) { GROUP } else { SIMPLE };
        self.ask(GroupRequest::OffsetFetchStable(fetch_request(group)), None, Vec::new())
    }

    // ---- responses ----

    fn on_group_response(&mut self, token: RequestToken, response: GroupResponse) -> Run {
        let line = format!("answer {} {response:?}", token.0);
        self.note(&line);
        let Some(asked) = self.groups.asked.remove(&token) else {
            return violation(format!("{token:?} is answered, though nobody waits: {response:?}"));
        };
        let done = match &response {
            GroupResponse::OffsetCommit(r) => r.topics.iter().all(|t| t.partitions.iter().all(|(_, e)| e.is_none())),
            GroupResponse::OffsetDelete(r) => {
                let all =
                    |(_, partitions): &(String, Vec<(i32, KafkaError)>)| partitions.iter().all(|(_, e)| e.is_none());
                r.error.is_none() && r.topics.iter().all(all)
            }
            GroupResponse::DeleteGroups(r) => r.iter().all(|(_, e)| e.is_none()),
            GroupResponse::LeaveGroup(r) => r.error.is_none(),
            GroupResponse::Heartbeat(error) => error.is_none(),
            _ => true,
        };
        if done && let Some(needs) = asked.needs {
            let tp = self.offsets_tp.clone();
            let mark = self.replica(&tp)?.log().high_watermark();
            let ok = matches!(response, GroupResponse::JoinGroup(_) | GroupResponse::SyncGroup(_));
            ensure!(ok || mark >= needs, "answered at high watermark {mark} what ends at {needs}: {response:?}");
        }
        if done {
            for (name, at) in &asked.effects {
                if let Some(history) = self.groups.histories.get_mut(name) {
                    history.floor = history.floor.max(*at);
                }
            }
        }
        match response {
            GroupResponse::JoinGroup(response) => return self.on_joined(token, response),
            GroupResponse::SyncGroup(response) => self.on_synced(token, response)?,
            GroupResponse::Heartbeat(error) => self.on_response_to(asked.member, error),
            GroupResponse::OffsetCommit(response) => {
                self.saw(if done { "group: commit" } else { "group: commit refused" });
                let error = response.topics[0].partitions[0].1;
                self.on_response_to(asked.member, error);
            }
            GroupResponse::OffsetDelete(_) if done => self.saw("group: offsets deleted"),
            GroupResponse::DeleteGroups(_) if done => self.saw("group: deleted"),
            GroupResponse::OffsetFetch(response) if response.error.is_none() => {
                self.check_offsets(&response)?;
                self.saw("group: stable offsets fetched");
            }
            _ => {}
        }
        Ok(())
    }

    fn on_response_to(&mut self, member: Option<(usize, i32)>, error: KafkaError) {
        if let Some((which, generation)) = member
            && self.groups.members[which].generation == generation
            && self.groups.members[which].doing == Doing::Stable
        {
            self.on_member_error(which, error);
        }
    }

    fn on_joined(&mut self, token: RequestToken, response: JoinGroupResponse) -> Run {
        let Some(which) = self.groups.members.iter().position(|m| m.doing == Doing::Joining(token)) else {
            return Ok(());
        };
        let member = &mut self.groups.members[which];
        if response.error == KafkaError::MemberIdRequired {
            member.member_id = response.member_id;
            member.doing = Doing::Idle;
            return Ok(());
        }
        if !response.error.is_none() {
            self.on_member_error(which, response.error);
            return Ok(());
        }
        member.member_id = response.member_id.clone();
        member.generation = response.generation_id;
        let mut assignments: BTreeMap<String, Vec<u8>> = BTreeMap::new();
        if response.leader == response.member_id && !response.skip_assignment {
            ensure!(!response.members.is_empty(), "a leader is not told whom to assign to");
            for partition in 0..PARTITIONS as usize {
                let member = &response.members[partition % response.members.len()];
                assignments.entry(member.member_id.clone()).or_default().push(partition as u8);
            }
        }
        let request = SyncGroupRequest {
            group_id: GROUP.into(),
            generation_id: member.generation,
            member_id: member.member_id.clone(),
            group_instance_id: member.instance.clone(),
            assignments: assignments.into_iter().map(|(id, partitions)| (id, Bytes::from(partitions))).collect(),
            ..Default::default()
        };
        let asking = Some((which, member.generation));
        self.groups.members[which].doing = Doing::Syncing(self.groups.upcoming());
        self.saw("group: joined");
        self.ask(GroupRequest::SyncGroup(request), asking, Vec::new())
    }

    fn on_synced(&mut self, token: RequestToken, response: SyncGroupResponse) -> Run {
        let Some(which) = self.groups.members.iter().position(|m| m.doing == Doing::Syncing(token)) else {
            return Ok(());
        };
        if !response.error.is_none() {
            self.on_member_error(which, response.error);
            return Ok(());
        }
        self.saw("group: synced");
        let member = &mut self.groups.members[which];
        member.doing = Doing::Stable;
        let (owner, generation) = (member.owner(), member.generation);
        for partition in response.assignment {
            let before = self.groups.owners.insert((generation, partition), owner.clone());
            ensure!(
                before.as_ref().is_none_or(|before| *before == owner),
                "partition {partition} of generation {generation} belongs to {before:?} and to {owner}"
            );
        }
        Ok(())
    }

    // ---- invariants ----

    /// Fetches and checks the committed offsets of both groups.
    pub(crate) fn check_committed_offsets(&mut self) -> Run {
        for group in [GROUP, SIMPLE] {
            let Some(shard) = self.node.as_ref().and_then(|n| n.shard.as_ref()) else { return Ok(()) };
            let response = shard.state().offset_fetch(&fetch_request(group));
            self.check_offsets(&response)?;
        }
        Ok(())
    }

    /// Checks that no fetched offset is older than one that was acknowledged or fetched before.
    fn check_offsets(&mut self, response: &OffsetFetchResponse) -> Run {
        let group = if response.group_id == GROUP { GROUP } else { SIMPLE };
        for fetched in response.topics.iter().flat_map(|t| &t.partitions) {
            let seen = (fetched.offset != INVALID_OFFSET).then_some(fetched.offset);
            let history = self.groups.histories.entry((group, fetched.partition)).or_default();
            let later = history.values[history.floor..].iter().position(|value| *value == seen);
            let Some(later) = later else {
                return violation(format!(
                    "group {group}, partition {}: offset {seen:?} is seen, after {:?}; committed were {:?}",
                    fetched.partition, history.values[history.floor], history.values
                ));
            };
            history.floor += later;
        }
        Ok(())
    }

    /// Checks that the persistent part of the coordinator's state equals a replay of its log.
    pub(crate) fn check_coordinator_replay(&mut self) -> Run {
        let replayed = self.replay_coordinator(Rng::from_seed(0), None)?.into_shard();
        let Some(live) = self.node.as_ref().and_then(|n| n.shard.as_ref()) else { return Ok(()) };
        for view in [View::Latest, View::Committed] {
            for group in [GROUP, SIMPLE] {
                let of = |shard: &GroupShard| -> Vec<(String, i32, i64)> {
                    let all = shard.state().offsets().of_group(group, view);
                    all.map(|(topic, partition, offset)| (topic.to_string(), partition, offset.offset)).collect()
                };
                let (now, then) = (of(live), of(&replayed));
                ensure!(now == then, "{group} at {view:?}: memory has {now:?}, the log {then:?}");
            }
        }
        let (now, then) = (live.state().classic_group(GROUP), replayed.state().classic_group(GROUP));
        match (now, then) {
            (Some(now), Some(then)) if now.state == ClassicGroupState::Stable => {
                ensure!(recorded(now) == recorded(then), "memory has {now:?}, the log {then:?}");
            }
            (Some(now), Some(then)) if now.state == ClassicGroupState::Empty && !self.groups.unrecorded => {
                ensure!(then.members.is_empty(), "members of an empty group are in the log: {then:?}");
                ensure!(now.generation_id == then.generation_id, "memory has {now:?}, the log {then:?}");
            }
            (None, Some(_)) | (Some(_), None) => {
                return violation(format!("memory has {now:?}, the log {then:?}"));
            }
            _ => {}
        }
        Ok(())
    }

    /// After the faults end, all live members must reach one generation that owns every partition.
    pub(crate) fn settle_groups(&mut self) -> Run {
        // All members rejoin, so that they receive their assignments.
        self.groups.members.iter_mut().filter(|m| m.doing == Doing::Stable).for_each(|m| m.doing = Doing::Idle);
        let tp = self.offsets_tp.clone();
        for _ in 0..120 {
            // Keep one member alive. The last one may have been fenced, if a power failure restored an older
            // generation.
            if self.groups.members.iter().all(|m| m.doing == Doing::Nothing) {
                self.groups.members[0].reset(Doing::Idle);
            }
            for which in 0..self.groups.members.len() {
                self.member_acts(which)?;
                self.catch_up(&tp)?;
            }
            self.now = self.now.plus_ms(1_000);
            self.coordinator_timers()?;
            self.catch_up(&tp)?;
        }
        self.check_committed_offsets()?;
        self.check_coordinator_replay()?;
        let Some(shard) = self.node.as_ref().and_then(|n| n.shard.as_ref()) else {
            return violation("no coordinator".into());
        };
        let Some(group) = shard.state().classic_group(GROUP) else { return violation("no group".into()) };
        ensure!(group.state == ClassicGroupState::Stable, "the group does not settle: {group:?}");
        let living: Vec<&Member> = self.groups.members.iter().filter(|m| m.doing != Doing::Nothing).collect();
        for member in &living {
            let settled = member.doing == Doing::Stable && member.generation == group.generation_id;
            ensure!(settled, "{member:?} does not settle in generation {}", group.generation_id);
        }
        ensure!(group.members.len() == living.len(), "{} members, {} live", group.members.len(), living.len());
        let owned = self.groups.owners.keys().filter(|(g, _)| *g == group.generation_id).count();
        ensure!(owned == PARTITIONS as usize, "{owned} of {PARTITIONS} partitions are owned");
        Ok(())
    }
}

/// The part of a group's state that its record stores.
fn recorded(group: &ClassicGroup) -> impl PartialEq + use<> {
    let members: Vec<_> = group
        .members
        .values()
        .map(|m| (m.member_id.clone(), m.group_instance_id.clone(), m.assignment.clone()))
        .collect();
    (group.generation_id, group.protocol_type.clone(), group.protocol_name.clone(), group.leader.clone(), members)
}

fn context(api_version: i16) -> ottla_coordinator::group::Requester {
    let (client_id, client_host) = ("client".to_owned(), "/127.0.0.1".to_owned());
    ottla_coordinator::group::Requester { api_version, client_id, client_host }
}

fn subscription() -> Bytes {
    let subscription = ConsumerProtocolSubscription { topics: vec!["other".to_owned()], ..Default::default() };
    let mut out = BytesMut::new();
    out.put_i16(3);
    subscription.encode(3, &mut out).expect("a subscription has an encoding");
    out.freeze()
}

fn fetch_request(group: &str) -> OffsetFetchRequest {
    let topic = OffsetFetchTopic { name: TOPIC.into(), topic_id: ZERO_UUID, partitions: (0..PARTITIONS).collect() };
    OffsetFetchRequest { group_id: group.into(), topics: Some(vec![topic]), member_epoch: -1, ..Default::default() }
}
