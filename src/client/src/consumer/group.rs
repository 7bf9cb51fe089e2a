//! A member of a group: it joins, shares out partitions if it leads a classic one, sends heartbeats, commits and leaves.
//!
//! Owned by the consumer. Heartbeats and periodic commits are tasks, so they go on while the caller is busy with records.

use super::ConsumerConfig;
use super::assignor::Assignor;
use super::heartbeats::Heartbeats;
use crate::config::millis;
use crate::layout::Layout;
use crate::messages::join_group_request::JoinGroupRequestProtocol;
use crate::messages::sync_group_request::SyncGroupRequestAssignment;
use crate::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
    SyncGroupResponse,
};
use crate::{Call, Client, Committed, Error, Member, Result, To, TopicPartition, by_topic, codes, text};
use bytes::Bytes;
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::wire::WireError;
use ottla_net::time;
use ottla_record::generated::consumer_protocol::{
    ConsumerProtocolAssignment as Assignment, ConsumerProtocolAssignmentTopicPartition as Assigned,
    ConsumerProtocolSubscription as Subscription, ConsumerProtocolSubscriptionTopicPartition as Owned,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const PROTOCOL_TYPE: &str = "consumer";

#[derive(Debug)]
pub(super) struct Group {
    client: Client,
    config: Arc<ConsumerConfig>,
    pub id: String,
    member: Member,
    /// With `group.protocol=consumer`. It has the member's epoch then.
    new_protocol: Option<Heartbeats>,
    /// If it leads: the topics of all members, with the numbers of partitions that it has shared out.
    pub shared_out: BTreeMap<String, usize>,
    /// Ends with what has ended the generation.
    pub heartbeats: JoinSet<Error>,
    commit: JoinSet<()>,
}

impl Group {
    pub fn new(client: Client, config: Arc<ConsumerConfig>) -> Result<Group> {
        let id = config
            .group_id
            .clone()
            .ok_or_else(|| Error::with(codes::INVALID_GROUP_ID, "A consumer that subscribes needs a group.id."))?;
        let mut member = Member { instance_id: config.instance_id.as_deref().map(text), ..Member::default() };
        let new_protocol = config.has_new_protocol.then(|| {
            member.id = text(&uuid_to_text(random_uuid(&mut Rng::from_entropy())));
            Heartbeats::new(client.clone(), &config, &id, &member)
        });
        Ok(Group {
            client,
            config,
            id,
            member,
            new_protocol,
            shared_out: BTreeMap::new(),
            heartbeats: JoinSet::new(),
            commit: JoinSet::new(),
        })
    }

    /// Whether it may keep its partitions during a rebalance.
    pub fn keeps_partitions(&self) -> bool {
        let is_cooperative = self.config.assignors.iter().all(|it| *it == Assignor::CooperativeSticky);
        self.generation().is_some() && (is_cooperative || self.new_protocol.is_some())
    }

    /// `None` while it is no member.
    fn generation(&self) -> Option<i32> {
        match &self.new_protocol {
            Some(heartbeats) => Some(heartbeats.epoch()).filter(|epoch| *epoch > 0),
            None => Some(self.member.generation).filter(|generation| *generation >= 0),
        }
    }

    /// Takes note of why a generation has ended or has not begun. Fails if joining again is of no use.
    pub fn recover(&mut self, error: Error) -> Result<()> {
        match error.code {
            codes::UNKNOWN_MEMBER_ID | codes::FENCED_MEMBER_EPOCH if let Some(heartbeats) = &mut self.new_protocol => {
                heartbeats.forget_epoch();
            }
            codes::UNKNOWN_MEMBER_ID => (self.member.id, self.member.generation) = (text(""), -1),
            codes::ILLEGAL_GENERATION => self.member.generation = -1,
            codes::REBALANCE_IN_PROGRESS => {}
            _ if error.is_retriable() => {}
            _ => return Err(error),
        }
        Ok(())
    }

    /// One rebalance. Returns the member's partitions.
    pub async fn join(&mut self, topics: &[String], owned: &[TopicPartition]) -> Result<Vec<TopicPartition>> {
        (self.heartbeats, self.shared_out) = (JoinSet::new(), BTreeMap::new());
        if let Some(heartbeats) = &mut self.new_protocol {
            let assigned = heartbeats.exchange(topics, owned).await?;
            self.heartbeats.spawn(heartbeats.clone().keep(topics.to_vec(), assigned.clone()));
            return Ok(assigned);
        }
        let mut joined = self.ask_to_join(topics, owned).await?;
        if joined.error_code == codes::MEMBER_ID_REQUIRED {
            self.member.id = joined.member_id;
            joined = self.ask_to_join(topics, owned).await?;
        }
        Error::check(joined.error_code, None)?;
        (self.member.id, self.member.generation) = (joined.member_id.clone(), joined.generation_id);
        let assignments = if joined.leader == joined.member_id { self.share_out(&joined).await? } else { Vec::new() };
        let assignment = self.sync(&joined, assignments).await?;
        self.heartbeats.spawn(beat(
            self.client.clone(),
            self.id.clone(),
            self.member.clone(),
            self.config.heartbeat_interval,
        ));
        let topics = assignment.assigned_partitions.iter();
        Ok(topics.flat_map(|it| it.partitions.iter().map(|number| TopicPartition::new(&it.topic, *number))).collect())
    }

    fn call(&self, name: &'static str) -> Call<'_> {
        self.client.call(name, To::Coordinator(&self.id))
    }

    async fn ask_to_join(&self, topics: &[String], owned: &[TopicPartition]) -> Result<JoinGroupResponse> {
        let protocols = self.config.assignors.iter().map(|assignor| self.protocol(*assignor, topics, owned));
        let request = JoinGroupRequest::default()
            .with_group_id(text(&self.id).into())
            .with_session_timeout_ms(millis(self.config.session_timeout))
            .with_rebalance_timeout_ms(millis(self.config.rebalance_timeout))
            .with_member_id(self.member.id.clone())
            .with_group_instance_id(self.member.instance_id.clone())
            .with_protocol_type(text(PROTOCOL_TYPE))
            .with_protocols(protocols.collect::<Result<_>>()?);
        let call = self.call("joinGroup").held_for(self.config.rebalance_timeout);
        call.send_with(&|_| request.clone(), &|answer: &JoinGroupResponse| answer.error_code).await
    }

    fn protocol(
        &self,
        assignor: Assignor,
        topics: &[String],
        owned: &[TopicPartition],
    ) -> Result<JoinGroupRequestProtocol> {
        let generation_id = self.member.generation;
        let subscription = Subscription {
            topics: topics.to_vec(),
            // Where Java's leaders before 3.4 look for the generation.
            user_data: (assignor == Assignor::CooperativeSticky)
                .then(|| Bytes::copy_from_slice(&generation_id.to_be_bytes())),
            owned_partitions: numbers_by_topic(owned).map(|(topic, partitions)| Owned { topic, partitions }).collect(),
            generation_id,
            rack_id: None,
        };
        let metadata = subscription.encode_versioned(Subscription::HIGHEST_VERSION).map_err(malformed)?;
        Ok(JoinGroupRequestProtocol::default().with_name(text(assignor.name())).with_metadata(metadata))
    }

    async fn share_out(&mut self, joined: &JoinGroupResponse) -> Result<Vec<SyncGroupRequestAssignment>> {
        let name = joined.protocol_name.as_deref().unwrap_or_default();
        let assignor = self.config.assignors.iter().find(|assignor| assignor.name() == name);
        let assignor = assignor
            .ok_or_else(|| Error::kafka(format!("Coordinator selected invalid assignment protocol: {name}")))?;
        // Static members come first and by their names, so that they get the same partitions after a restart.
        let mut members = Vec::from_iter(&joined.members);
        members.sort_unstable_by_key(|it| (it.group_instance_id.is_none(), &it.group_instance_id, &it.member_id));
        let subscriptions = members.iter().map(|it| Subscription::decode_versioned(&it.metadata).map_err(malformed));
        let subscriptions = subscriptions.collect::<Result<Vec<_>>>()?;
        self.shared_out.extend(subscriptions.iter().flat_map(|it| &it.topics).map(|topic| (topic.clone(), 0)));
        let topics = Vec::from_iter(self.shared_out.keys().cloned());
        let layout = Layout::of(&self.client.metadata("metadata", Some(&topics)).await?);
        self.shared_out.iter_mut().for_each(|(topic, count)| *count = layout.partition_count(topic));
        if joined.skip_assignment {
            return Ok(Vec::new());
        }
        let mut assignments = Vec::new();
        for (member, share) in members.iter().zip(assignor.assign(&subscriptions, &self.shared_out)) {
            let assigned_partitions =
                numbers_by_topic(&share).map(|(topic, partitions)| Assigned { topic, partitions }).collect();
            let bytes =
                Assignment { assigned_partitions, user_data: None }.encode_versioned(Assignment::HIGHEST_VERSION);
            let assignment = SyncGroupRequestAssignment::default().with_member_id(member.member_id.clone());
            assignments.push(assignment.with_assignment(bytes.map_err(malformed)?));
        }
        Ok(assignments)
    }

    async fn sync(
        &self,
        joined: &JoinGroupResponse,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> Result<Assignment> {
        let request = SyncGroupRequest::default()
            .with_group_id(text(&self.id).into())
            .with_generation_id(self.member.generation)
            .with_member_id(self.member.id.clone())
            .with_group_instance_id(self.member.instance_id.clone())
            .with_protocol_type(Some(text(PROTOCOL_TYPE)))
            .with_protocol_name(joined.protocol_name.clone())
            .with_assignments(assignments);
        let answer = self
            .call("syncGroup")
            .send_with(&|_| request.clone(), &|answer: &SyncGroupResponse| answer.error_code)
            .await?;
        Error::check(answer.error_code, None)?;
        if answer.assignment.is_empty() {
            return Ok(Assignment::default());
        }
        Assignment::decode_versioned(&answer.assignment).map_err(malformed)
    }

    /// Does nothing while the commit before it is under way: that one could arrive later.
    pub fn begin_commit(&mut self, offsets: BTreeMap<TopicPartition, Committed>) {
        self.commit.try_join_next();
        if self.commit.is_empty()
            && self.config.commit_interval.is_some()
            && let Some(generation) = self.generation()
            && !offsets.is_empty()
        {
            let member = Member { generation, ..self.member.clone() };
            self.commit.spawn(commit(self.client.clone(), self.id.clone(), member, offsets));
        }
    }

    pub async fn commit(&mut self, offsets: BTreeMap<TopicPartition, Committed>) {
        self.commit.join_next().await;
        self.begin_commit(offsets);
        self.commit.join_next().await;
    }

    /// A static member keeps its place, for it is expected back (KIP-345).
    pub async fn leave(mut self) {
        self.heartbeats.abort_all();
        if let Some(heartbeats) = &self.new_protocol {
            heartbeats.leave().await;
        } else if self.member.instance_id.is_none() && !self.member.id.is_empty() {
            let request = LeaveGroupRequest::default()
                .with_group_id(text(&self.id).into())
                .with_member_id(self.member.id.clone());
            // Later versions are for several members at once. If it fails, the session's end does the same.
            let _ = self.call("leaveGroup").versions(0..=2).once().send(&request).await;
        }
    }
}

async fn beat(client: Client, group: String, member: Member, interval: Duration) -> Error {
    let request = HeartbeatRequest::default()
        .with_group_id(text(&group).into())
        .with_generation_id(member.generation)
        .with_member_id(member.id)
        .with_group_instance_id(member.instance_id);
    loop {
        time::sleep(interval).await;
        let call = client.call("heartbeat", To::Coordinator(&group));
        let answer = call.send_with(&|_| request.clone(), &|answer: &HeartbeatResponse| answer.error_code).await;
        match answer.and_then(|answer| Error::check(answer.error_code, None)) {
            Err(error) if !error.is_retriable() => return error,
            _ => {}
        }
    }
}

/// As in Java, a failure is a warning: the records are read again.
async fn commit(client: Client, group: String, member: Member, offsets: BTreeMap<TopicPartition, Committed>) {
    let refused = client.commit_offsets(&group, &member, &offsets).await;
    if let Some(error) = refused.map_or_else(Some, |refused| refused.into_values().next()) {
        warn_of_commit(&client, &error);
    }
}

pub(super) fn warn_of_commit(client: &Client, error: &Error) {
    client.config().warning(
        "consumer.internals.ConsumerCoordinator",
        &format!("Auto-commit of offsets failed: {}", error.message),
    );
}

fn numbers_by_topic(partitions: &[TopicPartition]) -> impl Iterator<Item = (String, Vec<i32>)> {
    by_topic(partitions.iter().map(|it| (it, it.partition))).map(|(topic, numbers)| (topic.to_string(), numbers))
}

fn malformed(why: WireError) -> Error {
    Error::malformed("the consumer protocol", &why)
}
