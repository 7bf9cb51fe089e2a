//! Members of a consumer group that speak the classic protocol. Their generation is their own epoch, and the coordinator assigns for them.
//! They are told to join again when there is a step to make, and say there what they have.

use super::draft::Draft;
use super::embedded;
use super::group::ConsumerGroup;
use super::member::{Member, State, Subscription};
use crate::coordinator::group::api::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, LeftMember,
    SyncGroupRequest, SyncGroupResponse, UNKNOWN_MEMBER_ID,
};
use crate::coordinator::group::join::{FIRST_VERSION_WITH_MEMBER_ID_REQUIRED, Join};
use crate::coordinator::group::modern::{Deadline, Plan, sorted_names};
use crate::coordinator::group::{
    CONSUMER_PROTOCOL_TYPE, Followup, GroupCoordinator, GroupCx, GroupResponse, Requester, TimerKey,
};
use crate::errors::KafkaError;
use ottla_base::ids::{random_uuid, uuid_to_text};
use std::collections::BTreeSet;
use std::sync::Arc;

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn join_consumer_group(
        &mut self,
        group: &ConsumerGroup,
        join: Join,
        cx: &mut GroupCx<'_>,
    ) {
        let (token, is_unknown) = (join.token, join.request.member_id == UNKNOWN_MEMBER_ID);
        let refusal = |error, member_id: &str| GroupResponse::JoinGroup(JoinGroupResponse::error(error, member_id));
        let member_id = if is_unknown { uuid_to_text(random_uuid(cx.rng)) } else { join.request.member_id.clone() };
        match self.draft(group, cx.now).join(&member_id, &join.context, &join.request) {
            Err(error @ KafkaError::MemberIdRequired) => cx.reply(token, refusal(error, &member_id)),
            Err(error) => cx.reply(token, refusal(error, UNKNOWN_MEMBER_ID)),
            Ok((mut plan, generation_id)) => {
                let key = |deadline| TimerKey::Member(Arc::clone(&group.id), member_id.as_str().into(), deadline);
                cx.timers.cancel(&key(Deadline::Join));
                if plan.followup.is_none() {
                    self.start_deadline(&group.id, &member_id, Deadline::Session, cx);
                    let ms = Some(join.request.rebalance_timeout_ms);
                    Deadline::Sync.set(&group.id, &member_id.as_str().into(), ms, cx.now, cx.timers);
                    plan.followup = Some(Followup::Awaited(key(Deadline::Sync)));
                }
                self.carry_out(plan, cx);
                let response = JoinGroupResponse {
                    generation_id,
                    protocol_type: Some(join.request.protocol_type),
                    protocol_name: join.request.protocols.into_iter().next().map(|protocol| protocol.name),
                    ..JoinGroupResponse::error(KafkaError::None, &member_id)
                };
                cx.reply_when_committed(token, GroupResponse::JoinGroup(response));
            }
        }
    }

    pub(in crate::coordinator::group) fn sync_consumer_group(
        &self,
        group: &ConsumerGroup,
        request: SyncGroupRequest,
        cx: &mut GroupCx<'_>,
    ) -> Result<SyncGroupResponse, KafkaError> {
        let member =
            group.classic_sender(&request.member_id, request.group_instance_id.as_deref(), request.generation_id)?;
        let protocol =
            member.classic().and_then(|it| it.supported_protocols.first()).ok_or(KafkaError::UnknownMemberId)?;
        if request.protocol_type.as_ref().is_some_and(|said| said != CONSUMER_PROTOCOL_TYPE)
            || request.protocol_name.as_ref().is_some_and(|said| *said != protocol.name)
        {
            return Err(KafkaError::InconsistentGroupProtocol);
        }
        if group.target_epoch > member.current.epoch && member.current.state != State::Unrevoked {
            return Err(self.await_join(group, member, cx));
        }
        cx.timers.cancel(&TimerKey::Member(Arc::clone(&group.id), Arc::clone(&member.id), Deadline::Sync));
        self.start_deadline(&group.id, &member.id, Deadline::Session, cx);
        Ok(SyncGroupResponse {
            error: KafkaError::None,
            protocol_type: request.protocol_type,
            protocol_name: request.protocol_name,
            assignment: embedded::write_assignment(&member.current.assigned, &protocol.metadata, &self.topics.image),
        })
    }

    /// What a member is told, if it is one.
    pub(in crate::coordinator::group) fn heartbeat_consumer_group(
        &self,
        group: &ConsumerGroup,
        request: &HeartbeatRequest,
        cx: &mut GroupCx<'_>,
    ) -> Result<KafkaError, KafkaError> {
        let member =
            group.classic_sender(&request.member_id, request.group_instance_id.as_deref(), request.generation_id)?;
        self.start_deadline(&group.id, &member.id, Deadline::Session, cx);
        let mut missing = group.target(&member.id).all().iter().filter(|one| !member.current.assigned.has(one));
        let has_step = match member.current.state {
            State::Unrevoked => true,
            State::Unreleased => !missing.any(|one| group.is_held(one)),
            State::Stable | State::Unknown => false,
        };
        Ok(if has_step || member.current.epoch < group.target_epoch {
            self.await_join(group, member, cx)
        } else {
            KafkaError::None
        })
    }

    fn await_join(&self, group: &ConsumerGroup, member: &Member, cx: &mut GroupCx<'_>) -> KafkaError {
        if cx
            .timers
            .deadline(&TimerKey::Member(Arc::clone(&group.id), Arc::clone(&member.id), Deadline::Join))
            .is_none()
        {
            self.start_deadline(&group.id, &member.id, Deadline::Join, cx);
        }
        KafkaError::RebalanceInProgress
    }

    /// Administrators remove members of both protocols with it.
    pub(in crate::coordinator::group) fn leave_consumer_group(
        &mut self,
        group: &ConsumerGroup,
        request: LeaveGroupRequest,
        cx: &mut GroupCx<'_>,
    ) -> LeaveGroupResponse {
        let (mut leaving, mut seen, mut members) = (Vec::new(), BTreeSet::new(), Vec::new());
        for asked in request.members {
            let instance_id = asked.group_instance_id.as_deref();
            let found = match group.static_member(instance_id) {
                Some(member) if asked.member_id == UNKNOWN_MEMBER_ID => Ok(member),
                _ => group.sender(&asked.member_id, instance_id).map_err(|error| error.error),
            };
            leaving.extend(found.ok().filter(|member| seen.insert(&*member.id)).cloned());
            let error = found.err().unwrap_or(KafkaError::None);
            members.push(LeftMember { member_id: asked.member_id, group_instance_id: asked.group_instance_id, error });
        }
        self.carry_out(self.draft(group, cx.now).without(&leaving, "of a `LeaveGroup` request"), cx);
        LeaveGroupResponse { error: KafkaError::None, members }
    }
}

impl ConsumerGroup {
    fn classic_sender(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation_id: i32,
    ) -> Result<&Member, KafkaError> {
        match self.sender(member_id, instance_id).map_err(|error| error.error)? {
            member if member.classic().is_none() => Err(KafkaError::UnknownMemberId),
            member if member.current.epoch != generation_id => Err(KafkaError::IllegalGeneration),
            member => Ok(member),
        }
    }
}

impl Draft<'_> {
    /// With the member's generation.
    fn join(
        mut self,
        member_id: &str,
        sender: &Requester,
        request: &JoinGroupRequest,
    ) -> Result<(Plan, i32), KafkaError> {
        let (group, config, instance_id) = (&self.group, &self.config.consumer, request.group_instance_id.as_deref());
        if !config.upgrades && !config.downgrades {
            return Err(KafkaError::InconsistentGroupProtocol);
        }
        self.check_size(member_id, instance_id).map_err(|error| error.error)?;
        let of_all = |name: &str| group.classic_protocols.of(name) == group.classic_members;
        if request.protocol_type != CONSUMER_PROTOCOL_TYPE || !request.protocols.iter().any(|it| of_all(&it.name)) {
            return Err(KafkaError::InconsistentGroupProtocol);
        }
        let is_unknown = request.member_id == UNKNOWN_MEMBER_ID;
        if is_unknown && instance_id.is_none() && sender.api_version >= FIRST_VERSION_WITH_MEMBER_ID_REQUIRED {
            return Err(KafkaError::MemberIdRequired);
        }
        let replaces_new_protocol = group.static_member(instance_id).is_some_and(|old| old.classic().is_none());
        let downgrades = replaces_new_protocol && self.may_downgrade(group.members.len(), group.classic_members + 1);
        let epoch = group.epoch;
        let member = match instance_id {
            Some(_) if !is_unknown => group.sender(member_id, instance_id).cloned(),
            _ => self.admit(member_id, instance_id, true),
        };
        let member = member.map_err(|error| error.error)?;
        let said = request.protocols.first().and_then(|protocol| embedded::subscription(&protocol.metadata));
        let (said, old) = (said.ok_or(KafkaError::InconsistentGroupProtocol)?, &*member.subscription);
        let subscription = Subscription {
            instance_id: request.group_instance_id.clone().or(old.instance_id.clone()),
            rack_id: said.rack_id.or(old.rack_id.clone()),
            client_id: sender.client_id.clone(),
            client_host: sender.client_host.clone(),
            subscribed_topic_names: sorted_names(said.topics),
            subscribed_topic_regex: Some(String::new()),
            rebalance_timeout_ms: Some(request.rebalance_timeout_ms)
                .filter(|ms| *ms != -1)
                .unwrap_or(old.rebalance_timeout_ms),
            server_assignor: old.server_assignor.clone(),
            classic_member_metadata: Some(embedded::classic_metadata(request.session_timeout_ms, &request.protocols)),
        };
        let has_changed = self.subscribe(&member, subscription).map_err(|error| error.error)?.has_changed;
        self.update_epoch(has_changed);
        if !downgrades {
            self.update_targets();
        }
        let is_stale = self.group.target_epoch < self.group.epoch;
        if !(downgrades && is_stale) {
            let owned = said.owned_partitions.into_iter().map(|it| (it.topic, it.partitions));
            self.reconcile(member_id, has_changed, Some(&embedded::by_id(owned, &self.topics.image)));
        }
        let generation_id = self.group.members.get(member_id).map_or(0, |member| member.current.epoch);
        if downgrades {
            let members: Vec<Arc<Member>> = self.group.members.values().cloned().collect();
            return Ok((self.downgraded(&members, epoch, is_stale), generation_id));
        }
        Ok((self.into_plan(), generation_id))
    }
}
