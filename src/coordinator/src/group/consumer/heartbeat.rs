//! ConsumerGroupHeartbeat: joining, staying and leaving (`GroupMetadataManager.consumerGroupHeartbeat`).

use super::ConsumerResult;
use super::api::{Heartbeat, HeartbeatResult};
use super::assignment::SubscriptionUpdate;
use super::group::{Consumer, ConsumerGroup, ConsumerGroupMember, MemberMetadata};
use crate::group::modern::{Env, Existing, MemberState, Protocol, Topics, sorted_names};
use crate::group::{GroupConfig, Requester};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{random_uuid, uuid_to_text};
use std::sync::Arc;

pub(crate) fn heartbeat(
    existing: Existing<'_, Consumer>,
    sender: &Requester,
    mut request: Heartbeat,
    env: &mut Env<'_, '_>,
) -> Result<HeartbeatResult, ApiError> {
    let member_epoch = request.member_epoch;
    if request.member_id.is_empty() && member_epoch == 0 {
        request.member_id = uuid_to_text(random_uuid(env.cx.rng));
    }
    let mut result = match &existing {
        Existing::Classic(classic) if member_epoch == 0 => ConsumerResult::upgrade(classic, env)?,
        _ => ConsumerResult::of_heartbeat(&existing, &request.group_id, member_epoch, env)?,
    };
    let response = if member_epoch >= 0 {
        result.handle_heartbeat(sender, &request)?
    } else {
        let instance_id = request.instance_id.as_deref();
        result.leave(&request.member_id, instance_id, member_epoch, "it has left the consumer group")?;
        HeartbeatResult { member_id: request.member_id.clone(), member_epoch, ..HeartbeatResult::default() }
    };
    result.append_heartbeat(existing, &request.member_id, member_epoch, env);
    Ok(response)
}

impl ConsumerGroup {
    pub(crate) fn estimate_heartbeat_steps(
        &self,
        request: &Heartbeat,
        config: &GroupConfig,
        topics: &Topics,
        now: Now,
    ) -> usize {
        let says_nothing_new = request.member_epoch > 0
            && (request.topic_names.is_none() && request.topic_regex.is_none() && request.assignor.is_none());
        if !says_nothing_new
            || !self.is_metadata_hash_current(topics)
            || self.needs_target_assignment(config, topics, now)
        {
            return self.steps(request.topic_names.as_deref().unwrap_or_default(), topics);
        }
        let member = self.members.get(request.member_id.as_str());
        let moving = member.filter(|member| !member.current.is_reconciled_to(self.assignment_epoch));
        moving.map_or(1, |member| member.current.held().count() + self.target(&member.id).all().len())
    }
}

impl ConsumerResult<'_> {
    fn handle_heartbeat(&mut self, sender: &Requester, request: &Heartbeat) -> Result<HeartbeatResult, ApiError> {
        let id = &request.member_id;
        let instance_id = request.instance_id.as_deref();
        let owned = request.owned.as_ref();
        let is_upgrade = !self.records.is_empty();
        self.check_size(id, instance_id)?;
        let member = match request.member_epoch {
            0 => self.join_consumer(id, instance_id, Protocol::Heartbeat)?,
            _ => Arc::clone(self.group.member(id, instance_id)?),
        };
        // librdkafka's timeout for a heartbeat is the heartbeat interval. After it, the client reconnects and repeats the
        // request unchanged. With a short interval, one slow response would fence it or leave partitions without a reader.
        let is_retry = request.has_reconnected && self.config.consumer.membership.shortens_waits;
        validate_member(&member, request, is_retry)?;
        let update = match updated_metadata(&member, sender, request) {
            Some(metadata) => self.update_subscription(&member, metadata)?,
            None => SubscriptionUpdate::default(),
        };
        if let (true, Some(regex), Some(fault)) = (update.has_new_regex, &request.topic_regex, request.regex_fault) {
            let text = format!("SubscribedTopicRegex `{regex}` is not a valid regular expression: {fault}.");
            return Err(ApiError::new(KafkaError::InvalidRegularExpression, text));
        }
        // A classic group that is upgraded before its first generation has epoch 0, with which a member could only join
        // again. One that is upgraded in the middle of a rebalance leaves a target assignment that is out of date.
        self.update_epoch(update.needs_epoch || self.group.epoch == 0 || is_upgrade && self.has_mismatched_targets());
        self.update_target_assignment();
        self.reconcile(id, update, owned);
        let regexes_to_resolve = self.regexes_to_resolve();
        let updated = self.group.members.get(id.as_str()).unwrap_or(&member);
        let current = &updated.current;
        let awaits_regex = updated.regex().is_some_and(|regex| !self.group.kind.resolved.contains_key(regex));
        // A client sends all fields when it may have missed a response.
        let is_full_request = request.rebalance_timeout_ms != -1
            && (request.topic_names.is_some() || request.topic_regex.is_some())
            && owned.is_some();
        Ok(HeartbeatResult {
            member_id: id.clone(),
            member_epoch: current.epoch,
            heartbeat_interval_ms: self.heartbeat_interval_ms(id, awaits_regex),
            assignment: (is_full_request || is_retry || current.assigned != member.current.assigned)
                .then(|| current.assigned.list()),
            regexes_to_resolve,
        })
    }
}

fn validate_member(member: &ConsumerGroupMember, request: &Heartbeat, is_retry: bool) -> Result<(), ApiError> {
    let known = &member.current;
    let owned = request.owned.as_ref();
    // A retry that omits its partitions has the same ones as when its epoch was raised, which needed all to be assigned.
    let owns_only_assigned = || {
        owned.map_or(is_retry, |owned| {
            owned.iter().all(|(topic_id, partitions)| {
                known.assigned.has_topic(*topic_id)
                    && partitions.iter().all(|at| known.assigned.get(*topic_id, *at).is_some())
            })
        })
    };
    member.validate_epoch(request.member_epoch, owns_only_assigned)?;
    if known.state == MemberState::Unknown && owned.is_none_or(|owned| !owned.is_empty()) {
        let text =
            "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.";
        return Err(ApiError::new(KafkaError::FencedMemberEpoch, text));
    }
    Ok(())
}

/// The member's metadata after this heartbeat; `None` for the usual heartbeat, which has nothing new.
fn updated_metadata(member: &ConsumerGroupMember, sender: &Requester, request: &Heartbeat) -> Option<MemberMetadata> {
    let old = &*member.metadata;
    let texts = [
        (&request.instance_id, &old.instance_id),
        (&request.rack_id, &old.rack_id),
        (&request.topic_regex, &old.subscribed_topic_regex),
        (&request.assignor, &old.server_assignor),
    ];
    if texts.iter().all(|(received, old)| received.is_none() || received == old)
        && (request.topic_names.is_none() && request.rebalance_timeout_ms == -1 && member.classic().is_none())
        && (&sender.client_id, &sender.client_host) == (&old.client_id, &old.client_host)
    {
        return None;
    }
    let [instance_id, rack_id, subscribed_topic_regex, server_assignor] =
        texts.map(|(received, old)| received.as_ref().or(old.as_ref()).cloned());
    Some(MemberMetadata {
        instance_id,
        rack_id,
        client_id: sender.client_id.clone(),
        client_host: sender.client_host.clone(),
        subscribed_topic_names: sorted_names(
            request.topic_names.as_ref().unwrap_or(&old.subscribed_topic_names).clone(),
        ),
        subscribed_topic_regex,
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms)
            .filter(|ms| *ms != -1)
            .unwrap_or(old.rebalance_timeout_ms),
        server_assignor,
        classic_member_metadata: None,
    })
}
