//! ConsumerGroupHeartbeat: joining, staying and leaving (`GroupMetadataManager.consumerGroupHeartbeat`).

use super::api::{Heartbeat, PAUSE_EPOCH, Standing};
use super::draft::{Draft, Resubscribed};
use super::member::{Current, Member, State, Subscription};
use super::records::Change;
use crate::coordinator::group::modern::{Deadline, LEAVE_EPOCH, Partitions, Plan, check_epoch, sorted_names};
use crate::coordinator::group::{Group, GroupCoordinator, GroupCx, GroupResponse, GroupType, Requester};
use crate::coordinator::runtime::{RequestToken, STEPS_LARGE};
use crate::errors::{ApiError, KafkaError};
use ottla_base::clock::Now;
use ottla_base::ids::{random_uuid, uuid_to_text};
use std::sync::Arc;

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn consumer_heartbeat(
        &mut self,
        token: RequestToken,
        sender: &Requester,
        mut request: Heartbeat,
        cx: &mut GroupCx<'_>,
    ) {
        if request.member_id.is_empty() && request.member_epoch == 0 {
            request.member_id = uuid_to_text(random_uuid(cx.rng));
        }
        let decided = self.draft_for(&request, cx).and_then(|mut draft| match request.member_epoch {
            LEAVE_EPOCH | PAUSE_EPOCH => draft.leave(&request),
            _ => draft.stay(sender, &request).map(|standing| (draft.into_plan(), standing)),
        });
        match decided {
            Err(error) => cx.reply(token, GroupResponse::ConsumerHeartbeat(Err(error))),
            Ok((plan, standing)) => {
                if request.member_epoch >= 0 {
                    self.start_deadline(&request.group_id, &request.member_id, Deadline::Session, cx);
                }
                self.carry_out(plan, cx);
                cx.reply_when_committed(token, GroupResponse::ConsumerHeartbeat(Ok(standing)));
            }
        }
    }

    pub(in crate::coordinator::group) fn steps_of_consumer_heartbeat(&self, request: &Heartbeat, now: Now) -> usize {
        let names = request.topic_names.as_deref().unwrap_or_default();
        let group = match self.groups.latest(&request.group_id) {
            Some(Group::Consumer(group)) => group,
            // An upgrade.
            Some(Group::Classic(group)) if !group.members.is_empty() => return STEPS_LARGE,
            _ => return self.topics.steps(names.iter().map(String::as_str)),
        };
        let says_nothing_new = request.member_epoch > 0
            && (request.topic_names.is_none() && request.topic_regex.is_none() && request.assignor.is_none());
        if !says_nothing_new
            || !group.is_hashed_with(&self.topics)
            || group.needs_targets(&self.config.consumer.membership, &self.topics, now)
        {
            return group.steps(names, &self.topics);
        }
        let member = group.members.get(request.member_id.as_str());
        let moving = member.filter(|member| !member.current.is_reconciled_to(group.target_epoch));
        moving.map_or(1, |member| member.current.held().count() + group.target(&member.id).all().len())
    }

    fn draft_for(&self, request: &Heartbeat, cx: &GroupCx<'_>) -> Result<Draft<'_>, ApiError> {
        let id = &request.group_id;
        let text = match (self.groups.latest(id), request.member_epoch) {
            (Some(Group::Consumer(group)), _) => return Ok(self.draft(group, cx.now)),
            (None, 0) => return Ok(self.new_draft(id, cx.now)),
            (Some(Group::Classic(group)), 0) => return self.new_draft(id, cx.now).upgraded(group),
            (None, 1..) => format!("Consumer group {id} not found."),
            (None, _) => format!("Group {id} not found."),
            (Some(_), _) => format!("Group {id} is not a consumer group."),
        };
        Err(ApiError::new(KafkaError::GroupIdNotFound, text))
    }
}

impl Draft<'_> {
    fn stay(&mut self, sender: &Requester, request: &Heartbeat) -> Result<Standing, ApiError> {
        let (id, instance_id, owned) = (&request.member_id, request.instance_id.as_deref(), request.owned.as_ref());
        let is_upgrade = !self.records.is_empty();
        self.check_size(id, instance_id)?;
        let member = match request.member_epoch {
            0 => self.admit(id, instance_id, false)?,
            _ => Arc::clone(self.group.sender(id, instance_id)?),
        };
        check_standing(&member.current, request)?;
        let resubscribed = match subscription(&member, sender, request) {
            Some(subscription) => self.subscribe(&member, subscription)?,
            None => Resubscribed::default(),
        };
        if let (true, Some(regex), Some(fault)) =
            (resubscribed.has_new_regex, &request.topic_regex, request.regex_fault)
        {
            let text = format!("SubscribedTopicRegex `{regex}` is not a valid regular expression: {fault}.");
            return Err(ApiError::new(KafkaError::InvalidRegularExpression, text));
        }
        // A classic group that is upgraded before its first generation has epoch 0, and a member with that could only join again.
        // One in the middle of a rebalance leaves targets that are out of date.
        self.update_epoch(resubscribed.needs_epoch || self.group.epoch == 0 || is_upgrade && self.has_unfit_targets());
        self.update_targets();
        self.reconcile(id, resubscribed.has_changed, owned);
        let to_match = self.regexes_to_match();
        let current = self.group.members.get(id.as_str()).map_or(&member.current, |member| &member.current);
        // A client says everything again when it may have missed an answer.
        let is_whole = request.rebalance_timeout_ms != -1
            && (request.topic_names.is_some() || request.topic_regex.is_some())
            && owned.is_some();
        Ok(Standing {
            member_id: id.clone(),
            member_epoch: current.epoch,
            heartbeat_interval_ms: self
                .config
                .consumer
                .membership
                .heartbeat_interval_ms(&self.topics.image, &self.group.id),
            assignment: (is_whole || current.assigned != member.current.assigned).then(|| current.assigned.list()),
            to_match,
        })
    }

    fn leave(mut self, request: &Heartbeat) -> Result<(Plan, Standing), ApiError> {
        let member = Arc::clone(self.group.sender(&request.member_id, request.instance_id.as_deref())?);
        let standing = Standing {
            member_id: request.member_id.clone(),
            member_epoch: request.member_epoch,
            ..Standing::default()
        };
        if request.member_epoch == LEAVE_EPOCH {
            return Ok((self.without(&[member], "it has left the consumer group"), standing));
        }
        tracing::info!("[GroupId {}] Static member {} temporarily left the consumer group.", self.group.id, member.id);
        // Whoever comes back may commit for these at any epoch.
        let assigned = member.current.assigned.at_epoch(0);
        let paused = Current { epoch: PAUSE_EPOCH, assigned, revoking: Partitions::EMPTY, ..member.current };
        self.change(Change::Current(Arc::clone(&member.id), Some(paused)));
        Ok((self.into_plan(), standing))
    }
}

fn check_standing(known: &Current, request: &Heartbeat) -> Result<(), ApiError> {
    let (said, owned) = (request.member_epoch, request.owned.as_ref());
    let has_nothing_else = || {
        owned.is_some_and(|owned| {
            owned.iter().all(|(topic_id, partitions)| {
                known.assigned.has_topic(*topic_id)
                    && partitions.iter().all(|at| known.assigned.get(*topic_id, *at).is_some())
            })
        })
    };
    check_epoch(GroupType::Consumer, said, (known.epoch, known.previous_epoch), &has_nothing_else)?;
    if known.state == State::Unknown && owned.is_none_or(|owned| !owned.is_empty()) {
        let text =
            "The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.";
        return Err(ApiError::new(KafkaError::FencedMemberEpoch, text));
    }
    Ok(())
}

/// What a member says of itself now; `None` for the usual heartbeat, which says nothing new.
fn subscription(member: &Member, sender: &Requester, request: &Heartbeat) -> Option<Subscription> {
    let old = &*member.subscription;
    let texts = [
        (&request.instance_id, &old.instance_id),
        (&request.rack_id, &old.rack_id),
        (&request.topic_regex, &old.subscribed_topic_regex),
        (&request.assignor, &old.server_assignor),
    ];
    if texts.iter().all(|(said, old)| said.is_none() || said == old)
        && (request.topic_names.is_none() && request.rebalance_timeout_ms == -1 && member.classic().is_none())
        && (&sender.client_id, &sender.client_host) == (&old.client_id, &old.client_host)
    {
        return None;
    }
    let [instance_id, rack_id, subscribed_topic_regex, server_assignor] =
        texts.map(|(said, old)| said.as_ref().or(old.as_ref()).cloned());
    Some(Subscription {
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
