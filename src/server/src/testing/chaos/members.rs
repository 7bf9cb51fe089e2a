//! Evicts the members of groups, after making sure that their groups will skip no record.

use super::attempt::UnderChaos;
use super::histories;
use crate::access::authorization::Audit;
use crate::testing::eviction::evict;
use crate::testing::state::controls::Controls;
use ottla_base::errors::KafkaError;
use ottla_chaos::evictions::{Committed, GroupView};
use ottla_chaos::{Action, History, Kind, Spared, Trigger};
use ottla_coordinator::group::api::{
    DEFAULT_RETENTION_TIME_MS, GroupRequest, GroupResponse, OffsetCommitPartition, OffsetCommitRequest,
    OffsetCommitTopic, Requester,
};
use ottla_diagnostics::TopicPartition;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::ApiKey;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use tokio::sync::RwLock;

/// The first version of OffsetCommit that members of all group types may use.
const COMMIT_VERSION: i16 = 9;

/// The sender of a heartbeat or a commit.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub group: &'a str,
    pub id: &'a str,
    /// The generation or member epoch.
    pub generation: i32,
    /// The offsets that it is committing.
    pub offsets: &'a [(TopicPartition, i64)],
}

impl UnderChaos<'_> {
    pub(super) async fn before_join(self, group: &str) {
        self.chaos.recorder.lock().take_connection_eviction(self.context.connection.number, group);
        let node = self.context.node();
        if let Ok(status) = node.groups.status(group, node.metadata.image_full()).await {
            self.chaos.recorder.lock().on_joining(group, status.map_or(0, |it| it.members.len()), self.now_ms());
        }
    }

    /// Evicts the member if it has uncommitted records, and its group has not received a record twice yet. This does not
    /// depend on the seed, so that every run tests every group.
    pub(super) async fn ensure_redelivery(self, trigger: Trigger, member: Member<'_>) {
        let is_settled = self.chaos.recorder.lock().on_group_request(member.group, self.now_ms());
        if !is_settled && let Err(reason) = self.try_redelivery(trigger, member).await {
            self.chaos.recorder.lock().on_spared(member.group, reason, self.now_ms());
        }
    }

    async fn try_redelivery(self, trigger: Trigger, member: Member<'_>) -> Result<(), Spared> {
        if member.id.is_empty() {
            return self.reject_former_member(trigger, member.group).ok_or(Spared::NoMember);
        }
        if !self.chaos.settings.kinds.contains(Kind::Evict) {
            return Err(Spared::KindNotChosen);
        }
        let Some((committed, nodes)) = self.survey(member).await else { return Ok(()) };
        let client_id = self.client_id();
        let view = GroupView::new(member.group, &committed, &nodes, self.now_ms());
        if !view.needs_eviction() {
            self.chaos.recorder.lock().on_settled(member.group, self.now_ms());
            return Ok(());
        }
        // After an eviction, kafka-go commits its queued records before it fetches again. That is no reason for another one.
        let needs_records = member.offsets.is_empty() || view.was_evicted_at_commit();
        if needs_records && !view.has_received_records(&client_id, |_, _| true) {
            return Ok(());
        }
        let positions = view.positions()?;
        let is_due = match member.offsets {
            [] => view.has_received_records(&client_id, |partition, end| positions.is_before(partition, end)),
            offsets => offsets.iter().any(|(partition, offset)| positions.is_before(partition, *offset)),
        };
        if !is_due {
            return Ok(());
        }
        let attempt = self.unplanned(trigger, member.group, Action::Evict).ok_or(Spared::OwnFault)?;
        self.commit_starts(member, positions.to_commit).await.ok_or(Spared::UnknownStart)?;
        if let Some(outcome) = self.evict(member).await {
            attempt.record(Action::Evict, outcome);
        }
        Ok(())
    }

    /// An evicted aiokafka consumer commits without a member id before it rejoins. A group with other members rejects that,
    /// but the now empty group of a test would accept it, and no record would be delivered again.
    fn reject_former_member(self, trigger: Trigger, group: &str) -> Option<()> {
        let connection = &self.context.connection;
        // Some named clients share their connection with an admin client, whose commits must succeed.
        let may_be_aiokafka = trigger == Trigger::Commit && connection.software.get().is_none();
        if !(may_be_aiokafka && self.chaos.recorder.lock().take_connection_eviction(connection.number, group)) {
            return None;
        }
        let attempt = self.unplanned(trigger, group, Action::Evict)?;
        attempt.affect_request(Action::Error(KafkaError::UnknownMemberId))?;
        attempt
            .record(Action::Evict, "the evicted member's commit failed, as in a group with other members".to_owned());
        Some(())
    }

    /// Makes sure that the member would skip no record if it rejoined. Returns `None` if that is not possible.
    pub(super) async fn prepare_rejoin(self, member: Member<'_>) -> Option<()> {
        let (committed, nodes) = self.survey(member).await?;
        let positions = GroupView::new(member.group, &committed, &nodes, self.now_ms()).positions().ok()?;
        self.commit_starts(member, positions.to_commit).await
    }

    /// Returns the outcome for the report, or `None` if the member was not evicted.
    pub(super) async fn evict(self, member: Member<'_>) -> Option<String> {
        evict(self.context.node(), member.group, member.id).await.ok().filter(|is_evicted| *is_evicted)?;
        self.chaos.recorder.lock().on_evicted(member.group, &self.client_id(), member.offsets, self.now_ms());
        self.chaos.recorder.lock().on_connection_evicted(self.context.connection.number, member.group);
        Some(match member.offsets {
            [] => "the member was evicted with uncommitted records".to_owned(),
            _ => "the member was evicted, so the commit failed".to_owned(),
        })
    }

    /// Returns `None` if the group does not have this member, or its topics are unknown during a rebalance.
    async fn survey(self, member: Member<'_>) -> Option<(Committed, Vec<History>)> {
        let node = self.context.node();
        let image = node.metadata.image_full();
        let status = node.groups.status(member.group, image.clone()).await.ok()??;
        status.members.iter().find(|it| it.id == member.id)?;
        let topics = BTreeSet::from_iter(status.topics?);
        let mut committed = Committed::new();
        for topic in topics.iter().filter_map(|name| image.topic(name)) {
            committed.extend(topic.partitions.keys().map(|index| (TopicPartition::new(&topic.name, *index), None)));
        }
        for (topic, index, offset) in status.offsets.into_iter().filter(|(.., offset)| *offset >= 0) {
            committed.entry(TopicPartition { topic, index }).and_modify(|it| *it = Some(offset));
        }
        Some((committed, histories::gather(node, member.group, &topics).await))
    }

    /// Commits in the member's name, with its permissions. Returns `None` if a partition is left without an offset.
    async fn commit_starts(self, member: Member<'_>, starts: Vec<(TopicPartition, i64)>) -> Option<()> {
        if starts.is_empty() {
            return Some(());
        }
        let node = self.context.node();
        let _exclusive = commit_lock(node.testing.controls.as_ref()?, member.group).write().await;
        let image = node.metadata.image_full();
        let status = node.groups.status(member.group, image.clone()).await.ok()??;
        // A client's offset must never be replaced, whether it arrived after the survey or is in an open transaction.
        let mut taken = status.pending;
        taken.extend(status.offsets.into_iter().filter(|it| it.2 >= 0).map(|(topic, index, _)| (topic, index)));
        let mut topics = Vec::new();
        for (TopicPartition { topic: name, index }, offset) in starts {
            if taken.contains(&(name.clone(), index)) || !self.may_commit(&name) {
                return None;
            }
            let partitions = vec![OffsetCommitPartition { partition: index, offset, leader_epoch: -1, metadata: None }];
            topics.push(OffsetCommitTopic { topic_id: image.topic_id(&name)?, name, partitions });
        }
        let request = OffsetCommitRequest {
            group_id: member.group.to_owned(),
            generation_id: member.generation,
            member_id: member.id.to_owned(),
            group_instance_id: None,
            retention_time_ms: DEFAULT_RETENTION_TIME_MS,
            topics,
        };
        let requester = Requester { api_version: COMMIT_VERSION, ..self.context.group_context() };
        let response = node.groups.request(member.group, GroupRequest::OffsetCommit(requester, request)).await.ok()?;
        is_stored(&response).then(|| self.chaos.recorder.lock().on_start_committed(member.group, self.now_ms()))
    }

    /// The context checks only the permissions of the request's own API, which may be Heartbeat.
    fn may_commit(self, topic: &str) -> bool {
        let Some(authorization) = &self.context.node().security.authorization else { return true };
        self.context.caller().is_some_and(|caller| {
            let key = ApiKey::OffsetCommit as i16;
            authorization.authorize(caller, key, Operation::Read, Resource::Topic(topic), Audit::Quiet).is_ok()
        })
    }
}

/// Groups are spread over several locks, because each is held until a commit is replicated.
pub(super) fn commit_lock<'a>(controls: &'a Controls, group: &str) -> &'a RwLock<()> {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(group);
    &controls.chaos_commits[hash as usize % controls.chaos_commits.len()]
}

pub(super) fn is_stored(response: &GroupResponse) -> bool {
    matches!(response, GroupResponse::OffsetCommit(done)
        if done.topics.iter().flat_map(|topic| &topic.partitions).all(|(_, error)| error.is_none()))
}
