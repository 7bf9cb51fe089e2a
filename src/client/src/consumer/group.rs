//! Consumer group membership: joining, heartbeats, offset commits and leaving. The leader of a classic group also
//! assigns the partitions.
//!
//! The consumer owns this state. Heartbeats and periodic commits are tasks, so they continue while the caller processes
//! records.

use super::ConsumerConfig;
use super::assignor::Assignor;
use super::heartbeats::Heartbeats;
use crate::layout::Layout;
use crate::settings::millis;
use crate::{Call, Client, Committed, Error, Member, Result, To, TopicPartition, by_topic, text};
use bytes::Bytes;
use ottla_base::errors::codes;
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_base::wire::WireError;
use ottla_net::time;
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest,
    SyncGroupResponse,
};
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
    /// The heartbeat state, including the member epoch, if `group.protocol` is `consumer`.
    new_protocol: Option<Heartbeats>,
    /// On the group leader, the partition count of each topic that any member subscribed to at the last assignment.
    pub partition_counts: BTreeMap<String, usize>,
    /// The heartbeat task, which returns the error that ended the generation.
    pub heartbeats: JoinSet<Error>,
    commit: JoinSet<()>,
}

impl Group {
    pub(super) fn new(client: Client, config: Arc<ConsumerConfig>) -> Result<Group> {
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
            partition_counts: BTreeMap::new(),
            heartbeats: JoinSet::new(),
            commit: JoinSet::new(),
        })
    }

    /// Whether the member may keep its partitions during a rebalance.
    pub(crate) fn keeps_partitions(&self) -> bool {
        let is_cooperative = self.config.assignors.iter().all(|it| *it == Assignor::CooperativeSticky);
        self.generation().is_some() && (is_cooperative || self.new_protocol.is_some())
    }

    /// Returns the generation or member epoch, or `None` while the consumer is not a member.
    fn generation(&self) -> Option<i32> {
        match &self.new_protocol {
            Some(heartbeats) => Some(heartbeats.epoch()).filter(|epoch| *epoch > 0),
            None => Some(self.member.generation).filter(|generation| *generation >= 0),
        }
    }

    /// Prepares to rejoin after a heartbeat or a join has failed. Returns the error if it is fatal.
    pub(super) fn recover(&mut self, error: Error) -> Result<()> {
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

    /// Takes part in one rebalance and returns the member's assignment.
    pub(super) async fn join(&mut self, topics: &[String], owned: &[TopicPartition]) -> Result<Vec<TopicPartition>> {
        (self.heartbeats, self.partition_counts) = (JoinSet::new(), BTreeMap::new());
        if let Some(heartbeats) = &mut self.new_protocol {
            let assigned = heartbeats.exchange(topics, owned).await?;
            self.heartbeats.spawn(heartbeats.clone().run(topics.to_vec(), assigned.clone()));
            return Ok(assigned);
        }
        let mut joined = self.send_join_group(topics, owned).await?;
        if joined.error_code == codes::MEMBER_ID_REQUIRED {
            self.member.id = joined.member_id;
            joined = self.send_join_group(topics, owned).await?;
        }
        Error::check(joined.error_code, None)?;
        (self.member.id, self.member.generation) = (joined.member_id.clone(), joined.generation_id);
        let assignments =
            if joined.leader == joined.member_id { self.assign_partitions(&joined).await? } else { Vec::new() };
        let assignment = self.sync(&joined, assignments).await?;
        self.heartbeats.spawn(heartbeat_loop(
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

    async fn send_join_group(&self, topics: &[String], owned: &[TopicPartition]) -> Result<JoinGroupResponse> {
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
        call.send_with(&|_| request.clone(), &|response: &JoinGroupResponse| response.error_code).await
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
            // Java's group leaders before 3.4 read the generation from the user data.
            user_data: (assignor == Assignor::CooperativeSticky)
                .then(|| Bytes::copy_from_slice(&generation_id.to_be_bytes())),
            owned_partitions: numbers_by_topic(owned).map(|(topic, partitions)| Owned { topic, partitions }).collect(),
            generation_id,
            rack_id: None,
        };
        let metadata = subscription.encode_versioned(Subscription::HIGHEST_VERSION).map_err(malformed)?;
        Ok(JoinGroupRequestProtocol::default().with_name(text(assignor.name())).with_metadata(metadata))
    }

    async fn assign_partitions(&mut self, joined: &JoinGroupResponse) -> Result<Vec<SyncGroupRequestAssignment>> {
        let name = joined.protocol_name.as_deref().unwrap_or_default();
        let assignor = self.config.assignors.iter().find(|assignor| assignor.name() == name);
        let assignor = assignor
            .ok_or_else(|| Error::kafka(format!("Coordinator selected invalid assignment protocol: {name}")))?;
        // Sort static members first, by instance id, so that they get the same partitions after a restart.
        let mut members = Vec::from_iter(&joined.members);
        members.sort_unstable_by_key(|it| (it.group_instance_id.is_none(), &it.group_instance_id, &it.member_id));
        let subscriptions = members.iter().map(|it| Subscription::decode_versioned(&it.metadata).map_err(malformed));
        let subscriptions = subscriptions.collect::<Result<Vec<_>>>()?;
        self.partition_counts.extend(subscriptions.iter().flat_map(|it| &it.topics).map(|topic| (topic.clone(), 0)));
        let topics = Vec::from_iter(self.partition_counts.keys().cloned());
        let layout = Layout::of(&self.client.metadata("metadata", Some(&topics)).await?);
        self.partition_counts.iter_mut().for_each(|(topic, count)| *count = layout.partition_count(topic));
        if joined.skip_assignment {
            return Ok(Vec::new());
        }
        let mut assignments = Vec::new();
        for (member, share) in members.iter().zip(assignor.assign(&subscriptions, &self.partition_counts)) {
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
        let response = self
            .call("syncGroup")
            .send_with(&|_| request.clone(), &|response: &SyncGroupResponse| response.error_code)
            .await?;
        Error::check(response.error_code, None)?;
        if response.assignment.is_empty() {
            return Ok(Assignment::default());
        }
        Assignment::decode_versioned(&response.assignment).map_err(malformed)
    }

    /// Starts an asynchronous commit. Does nothing while another is in flight, because they could be reordered.
    pub(super) fn begin_commit(&mut self, offsets: BTreeMap<TopicPartition, Committed>) {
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

    pub(super) async fn commit(&mut self, offsets: BTreeMap<TopicPartition, Committed>) {
        self.commit.join_next().await;
        self.begin_commit(offsets);
        self.commit.join_next().await;
    }

    /// Leaves the group. A static member keeps its assignment, because it is expected to return (KIP-345).
    pub(super) async fn leave(mut self) {
        self.heartbeats.abort_all();
        if let Some(heartbeats) = &self.new_protocol {
            heartbeats.leave().await;
        } else if self.member.instance_id.is_none() && !self.member.id.is_empty() {
            let request = LeaveGroupRequest::default()
                .with_group_id(text(&self.id).into())
                .with_member_id(self.member.id.clone());
            // Later versions batch several members. If the request fails, the session timeout removes the member.
            let _ = self.call("leaveGroup").versions(0..=2).once().send(&request).await;
        }
    }
}

async fn heartbeat_loop(client: Client, group: String, member: Member, interval: Duration) -> Error {
    let request = HeartbeatRequest::default()
        .with_group_id(text(&group).into())
        .with_generation_id(member.generation)
        .with_member_id(member.id)
        .with_group_instance_id(member.instance_id);
    loop {
        time::sleep(interval).await;
        let call = client.call("heartbeat", To::Coordinator(&group));
        let response = call.send_with(&|_| request.clone(), &|response: &HeartbeatResponse| response.error_code).await;
        match response.and_then(|response| Error::check(response.error_code, None)) {
            Err(error) if !error.is_retriable() => return error,
            _ => {}
        }
    }
}

/// Commits the offsets. As in Java, a failure only logs a warning, and the records may then be consumed again.
async fn commit(client: Client, group: String, member: Member, offsets: BTreeMap<TopicPartition, Committed>) {
    let failures = client.commit_offsets(&group, &member, &offsets).await;
    if let Some(error) = failures.map_or_else(Some, |failures| failures.into_values().next()) {
        warn_commit_failed(&client, &error);
    }
}

pub(super) fn warn_commit_failed(client: &Client, error: &Error) {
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
