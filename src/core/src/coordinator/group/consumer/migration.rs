//! A group changes its type while its members go on: at the first member of the new protocol, and when the last one has gone.
//!
//! Invariant: the end of the one group and the records of the other are one batch, so its offsets are never without a group.

use super::draft::Draft;
use super::embedded;
use super::member::{Current, Member, State, Subscription};
use super::records::Change;
use crate::coordinator::group::api::JoinGroupProtocol;
use crate::coordinator::group::modern::{Partitions, Plan, sorted_names};
use crate::coordinator::group::records::group_metadata_tombstone;
use crate::coordinator::group::{self, CONSUMER_PROTOCOL_TYPE, ClassicGroup, ClassicState, Followup};
use crate::coordinator::memory::Held;
use crate::errors::{ApiError, KafkaError};
use bytes::Bytes;
use std::sync::Arc;

const MALFORMED: &str = "the embedded consumer protocol is malformed.";

impl Draft<'_> {
    /// Makes a new group of `classic`.
    pub(super) fn upgraded(mut self, classic: &ClassicGroup) -> Result<Self, ApiError> {
        self.records.push(group_metadata_tombstone(&classic.group_id));
        if classic.state != ClassicState::Empty {
            self.take_over(classic).map_err(|why| {
                let text = format!("Cannot upgrade classic group {} to consumer group because {why}", classic.group_id);
                tracing::info!("{text}");
                ApiError::new(KafkaError::GroupIdNotFound, text)
            })?;
        }
        Ok(self)
    }

    fn take_over(&mut self, classic: &ClassicGroup) -> Result<(), &'static str> {
        if !self.config.consumer.upgrades {
            return Err("online upgrade is disabled.");
        } else if !classic.uses_consumer_protocol() {
            return Err("the group does not use the consumer embedded protocol.");
        } else if classic.members.len() > self.config.consumer.membership.max_size {
            return Err("the group size exceeds the consumer group maximum size.");
        }
        let (epoch, mut members) = (classic.generation_id, Vec::new());
        for member in classic.members.values() {
            let (subscription, assigned) = self.converted(member, classic.protocol_name.as_deref())?;
            self.change(Change::Member(Arc::clone(&member.member_id), Some(Arc::new(subscription))));
            members.push((&member.member_id, assigned));
        }
        self.change(Change::Epoch(Some((epoch, self.topics.hash(&self.group.subscribed_topics())))));
        for (id, assigned) in &members {
            self.change(Change::Target(Arc::clone(id), Some(assigned.clone())));
        }
        self.change(Change::TargetEpoch(Some((epoch, 0))));
        for (id, assigned) in members {
            let (assigned, revoking) = (assigned.at_epoch(epoch), Partitions::EMPTY);
            let current = Current { epoch, previous_epoch: epoch, state: State::Stable, assigned, revoking };
            self.change(Change::Current(Arc::clone(id), Some(current)));
        }
        Ok(())
    }

    fn converted(
        &self,
        member: &group::Member,
        protocol: Option<&str>,
    ) -> Result<(Subscription, Partitions), &'static str> {
        let assignment = embedded::assignment(&member.assignment).ok_or(MALFORMED)?;
        if assignment.user_data.is_some_and(|data| !data.is_empty()) {
            return Err(
                "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default assignor \
                        before re-attempting the upgrade.",
            );
        }
        // None is chosen before the first generation.
        let metadata =
            protocol.and_then(|name| member.metadata(name)).or(member.protocols.first().map(|it| &it.metadata));
        let said = metadata.and_then(|metadata| embedded::subscription(metadata)).ok_or(MALFORMED)?;
        let subscription = Subscription {
            instance_id: member.group_instance_id.as_deref().map(str::to_owned),
            rack_id: said.rack_id,
            client_id: member.client_id.to_string(),
            client_host: member.client_host.to_string(),
            subscribed_topic_names: sorted_names(said.topics),
            subscribed_topic_regex: Some(String::new()),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            server_assignor: None,
            classic_member_metadata: Some(embedded::classic_metadata(member.session_timeout_ms, &member.protocols)),
        };
        let assigned = assignment.assigned_partitions.into_iter().map(|it| (it.topic, it.partitions));
        Ok((subscription, Partitions::listed(&embedded::by_id(assigned, &self.topics.image), 0)))
    }

    /// The plan by which `members` go. Precondition: each is there, and is named once.
    pub(super) fn without(mut self, members: &[Arc<Member>], why: &str) -> Plan {
        let mut rest = self.group.clone();
        for member in members {
            tracing::info!("[GroupId {}] Member {} is fenced from the group because {why}.", self.group.id, member.id);
            rest.apply(Change::Member(Arc::clone(&member.id), None), &self.config.memory);
        }
        if !members.is_empty() && self.may_downgrade(rest.members.len(), rest.classic_members) {
            let (staying, epoch) = (rest.members.values().cloned().collect::<Vec<_>>(), self.group.epoch);
            return self.downgraded(&staying, epoch, true);
        } else if !members.is_empty() {
            self.fence(members);
        }
        self.into_plan()
    }

    /// With so many members left.
    pub(super) fn may_downgrade(&self, members: usize, classic_members: usize) -> bool {
        self.config.consumer.downgrades && members == classic_members && (1..=self.config.max_size).contains(&members)
    }

    /// The plan by which the group ends, and `members` go on in a classic one, with their targets.
    pub(super) fn downgraded(mut self, members: &[Arc<Member>], generation_id: i32, rebalances: bool) -> Plan {
        let mut classic = ClassicGroup::new(Arc::clone(&self.group.id), self.now.wall_ms);
        (classic.generation_id, classic.protocol_type) = (generation_id, Some(CONSUMER_PROTOCOL_TYPE.to_owned()));
        for (member, metadata) in members.iter().filter_map(|member| Some((member, member.classic()?))) {
            let protocols = metadata.supported_protocols.iter();
            classic.insert(group::Member {
                member_id: Arc::clone(&member.id),
                group_instance_id: member.subscription.instance_id.as_deref().map(Arc::from),
                client_id: member.subscription.client_id.as_str().into(),
                client_host: member.subscription.client_host.as_str().into(),
                rebalance_timeout_ms: member.subscription.rebalance_timeout_ms,
                session_timeout_ms: metadata.session_timeout_ms,
                protocols: protocols
                    .map(|it| JoinGroupProtocol { name: it.name.clone(), metadata: it.metadata.clone() })
                    .collect(),
                memory: Held::default(),
                assignment: Bytes::new(),
                awaiting_join: None,
                awaiting_sync: None,
                is_new: false,
            });
        }
        classic.protocol_name = classic.select_protocol();
        let record = classic.to_record(|member| {
            let subscription = classic.protocol_name.as_deref().and_then(|name| member.metadata(name));
            let target = self.group.target(&member.member_id);
            embedded::write_assignment(target, subscription.map_or(&[], |bytes| bytes), &self.topics.image)
        });
        tracing::info!("[GroupId {}] Converted the consumer group to a classic group.", self.group.id);
        self.records.extend(self.group.tombstones());
        self.records.push(record);
        let followup = Followup::Downgraded { group_id: classic.group_id, generation_id, rebalances };
        Plan { followup: Some(followup), ..self.into_plan() }
    }
}
