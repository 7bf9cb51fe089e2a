//! The group coordinator on the leader of the offsets topic (`shards::groups`), and a group that commits offsets
//! while its topics are deleted and recreated.
//!
//! The next coordinator returns the acknowledged offset or a later one. An offset belongs to a topic id, not to the
//! topic's name. A restored topic has the offset of the deleted one.

use super::bugs::Bug;
use super::clients::leader_of;
use super::machine::Process;
use super::network::{Call, Key, Message};
use super::shards::{Coordinator, Kind};
use super::world::{CLIENTS, Event, World};
use super::{Load, Run, TOPICS, Topic, ensure};
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_coordinator::group::api::*;
use ottla_coordinator::group::{GroupConfig, GroupCoordinator};
use ottla_coordinator::runtime::{RequestToken, StateMachine};
use ottla_metadata::{Changes, MetadataImage};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Where groups keep their offsets.
pub(super) const OFFSETS: Topic =
    Topic { name: "offsets", replicas: 3, min_isr: "2", may_be_unclean: false, producers: &[] };
const GROUP: &str = "group";
/// The number of commits that the group must complete after the faults end.
const CONTENT: u32 = 2;

impl Kind for GroupCoordinator {
    fn of(process: &mut Process) -> &mut Option<Coordinator<Self>> {
        &mut process.groups
    }

    fn on_response(world: &mut World, id: i32, key: Key, token: RequestToken, response: GroupResponse) -> Run {
        world.on_group_response(key, token, &response);
        world.on_offsets_response(id, token, &response)
    }

    fn settled(world: &mut World, id: i32) -> Run {
        world.forget_offsets(id)
    }
}

pub(super) fn commit_request(
    topic: &str,
    topic_id: Uuid,
    offset: i64,
    metadata: Option<String>,
) -> (Requester, OffsetCommitRequest) {
    let partition = OffsetCommitPartition { partition: 0, offset, leader_epoch: -1, metadata };
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id: -1,
        member_id: String::new(),
        group_instance_id: None,
        retention_time_ms: DEFAULT_RETENTION_TIME_MS,
        topics: vec![OffsetCommitTopic { name: topic.into(), topic_id, partitions: vec![partition] }],
    };
    (Requester { api_version: 9, client_id: String::new(), client_host: String::new() }, request)
}

pub(super) fn fetch_request(topic: &str, topic_id: Uuid) -> OffsetFetchRequest {
    let asked = OffsetFetchTopic { name: topic.into(), topic_id, partitions: vec![0] };
    OffsetFetchRequest { group_id: GROUP.into(), member_id: None, member_epoch: -1, topics: Some(vec![asked]) }
}

/// The offset commits of the simulated consumer group, as the client sees them.
#[derive(Debug, Default)]
pub(super) struct Group {
    next: u64,
    /// In-flight commits, each with its topic and offset.
    asked: BTreeMap<RequestToken, (Uuid, i64)>,
    topics: BTreeMap<Uuid, Committed>,
    /// The number of acknowledged commits since the faults ended.
    pub acked_after_faults: u32,
}

/// The group's offset commits for one topic.
#[derive(Debug, Default)]
struct Committed {
    acked: Option<i64>,
    /// Requested commits that may or may not be in the log.
    open: BTreeSet<i64>,
    /// The number of unclean elections that the offsets topic had had when `acked` was acknowledged.
    history: u32,
}

impl Group {
    /// Returns a new token for a request to either coordinator.
    pub(super) fn next_token(&mut self) -> RequestToken {
        self.next += 1;
        RequestToken(self.next)
    }

    /// Whether the group has completed enough commits since the faults ended.
    pub(super) fn is_finished_after_faults(&self) -> bool {
        self.acked_after_faults >= CONTENT
    }
}

impl World {
    // ---- the group ----

    /// The group commits or fetches an offset.
    pub(super) fn use_group(&mut self) -> Run {
        self.after(40, 160, Event::UseGroup);
        let topic = TOPICS[self.rng.below(TOPICS.len() as u64) as usize].name;
        let is_commit = self.rng.one_in(2) && !(self.is_calm && self.group.is_finished_after_faults());
        let coordinator = self.ask_for_metadata().and_then(|image| leader_of(&image, OFFSETS.name));
        if let Some((_, coordinator)) = coordinator {
            self.group.next += 1;
            let offset = is_commit.then_some(self.group.next as i64);
            let delay = self.delay();
            self.send(CLIENTS, coordinator, Message::Call(0, Call::Group(topic, offset)), delay);
        }
        Ok(())
    }

    // ---- the coordinator ----

    /// Handles the group's request. Responses are checked here, because they must be correct even if they never arrive.
    pub(super) fn coordinate(&mut self, id: i32, topic: &'static str, offset: Option<i64>) -> Run {
        let bug = self.bug;
        let process = self.process(id)?;
        let Some(topic_id) = process.image.topic(topic).map(|topic| topic.id) else { return Ok(()) };
        let serves = process.serves();
        let Some(coordinator) = self.coordinator::<GroupCoordinator>(id).filter(|_| serves) else { return Ok(()) };
        let Some(offset) = offset else {
            let is_by_name = bug == Some(Bug::OffsetsInherited);
            let request = fetch_request(topic, if is_by_name { ZERO_UUID } else { topic_id });
            let response = coordinator.shard.state().offset_fetch(&request);
            let returned =
                response.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.offset).next();
            return self.check_offset(id, topic_id, returned.filter(|offset| *offset != INVALID_OFFSET));
        };
        let token = self.group.next_token();
        self.group.asked.insert(token, (topic_id, offset));
        self.group.topics.entry(topic_id).or_default().open.insert(offset);
        let (context, request) = commit_request(topic, topic_id, offset, None);
        self.with_shard::<GroupCoordinator>(id, |shard, now| {
            shard.handle(token, GroupRequest::OffsetCommit(context, request), now)
        })
    }

    /// Checks a response with a topic's committed offset, or with none.
    fn check_offset(&mut self, id: i32, topic_id: Uuid, returned: Option<i64>) -> Run {
        let Some(coordinator) = &self.process(id)?.groups else { return Ok(()) };
        let (key, end) = (coordinator.key, coordinator.shard.end_offset());
        let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { return Ok(()) };
        let view = replica.partition.view();
        let history = self.machine(id).histories.get(&key).copied();
        let Some(log) = self.truth.partitions.get(&key) else { return Ok(()) };
        let is_present = log.registration.leader_epoch == view.leader_epoch && history == Some(log.history);
        // A deposed coordinator, or one whose log is not fully replicated, may return an older offset.
        if !is_present || view.log.high_watermark < end || !self.truth.partitions.contains_key(&(topic_id, 0)) {
            return Ok(());
        }
        let nothing = Committed { history: log.history, ..Committed::default() };
        let with_limit = |key: Key| Some((self.group.topics.get(&key.0)?, self.truth.position_max(key, (topic_id, 0))));
        let lineage = Vec::from_iter(self.truth.lineage((topic_id, 0)).filter_map(with_limit));
        let (known, limit) = lineage.iter().copied().find(|(it, _)| it.acked.is_some()).unwrap_or((&nothing, i64::MAX));
        let is_open =
            lineage.iter().any(|(it, limit)| it.open.iter().any(|offset| Some(*offset.min(limit)) == returned));
        ensure!(
            returned == known.acked.map(|offset| offset.min(limit)) || is_open || known.history != log.history,
            "{id} returns offset {returned:?}, the group has committed {known:?}, and may keep {limit}"
        );
        if known.acked > Some(limit) {
            self.saw("offset lowered");
        }
        self.saw("offset told");
        Ok(())
    }

    fn on_group_response(&mut self, key: Key, token: RequestToken, response: &GroupResponse) {
        let Some((topic, offset)) = self.group.asked.remove(&token) else { return };
        let GroupResponse::OffsetCommit(response) = response else { return };
        if response.topics.iter().flat_map(|topic| &topic.partitions).all(|(_, error)| error.is_none()) {
            let known = self.group.topics.entry(topic).or_default();
            known.open.remove(&offset);
            known.acked = Some(offset);
            known.history = self.truth.partitions.get(&key).map_or(0, |log| log.history);
            self.group.acked_after_faults += 1;
            self.saw("offset committed");
        }
    }

    // ---- the offsets partition ----

    /// This broker becomes the leader of the offsets topic, and loads the committed offsets.
    pub(super) fn load_groups(&mut self, id: i32, key: Key, image: &MetadataImage) -> Run {
        self.unload_coordinator(id, key)?;
        self.process(id)?.deleted.clear();
        let mut coordinator = GroupCoordinator::new(GroupConfig::default());
        if self.groups_know_notes() {
            coordinator.on_metadata(&Arc::new(image.clone()));
        }
        self.load_shard(id, key, coordinator)?;
        self.coordinator_advances(id, key)
    }

    /// Applies new metadata. Offsets of deleted topics are removed. Those of topics that are merely missing are kept,
    /// like their records.
    pub(super) fn coordinator_learns(&mut self, id: i32, changes: &Changes) -> Run {
        let has_notes = self.groups_know_notes();
        let process = self.process(id)?;
        if let Some(coordinator) = process.groups.as_mut().filter(|_| has_notes) {
            coordinator.shard.state_mut().on_metadata(&process.image);
        }
        process.has_new_notes |= changes.has_deletions();
        if let Some(coordinator) = &mut process.transactions {
            coordinator.shard.state_mut().on_metadata(&process.image);
        }
        let gone = changes.topics_deleted.values().filter(|_| !changes.is_compared);
        process.deleted.extend(gone.map(|topic| DeletedTopic { name: topic.name.to_string(), topic_id: topic.id }));
        self.forget_offsets(id)
    }

    fn groups_know_notes(&self) -> bool {
        self.load == Load::Undelete && self.bug != Some(Bug::KeptOffsetsDropped)
    }

    fn forget_offsets(&mut self, id: i32) -> Run {
        let process = self.process(id)?;
        if process.deleted.is_empty() && !process.has_new_notes || self.coordinator::<GroupCoordinator>(id).is_none() {
            return Ok(());
        }
        self.process(id)?.has_new_notes = false;
        let (token, gone) = (self.group.next_token(), std::mem::take(&mut self.process(id)?.deleted));
        self.with_shard::<GroupCoordinator>(id, |shard, now| {
            shard.handle(token, GroupRequest::TopicsDeleted(gone), now)
        })
    }
}
