//! StreamsGroupHeartbeat: joining, staying and leaving (`GroupMetadataManager.streamsGroupHeartbeat`).

use super::api::{Heartbeat, KeyValue, Standing, Status, StatusCode};
use super::configured::Configured;
use super::draft::Draft;
use super::group::StreamsGroup;
use super::member::{Current, Member, Profile, State};
use super::tasks::{TaskLists, entries};
use super::topology::topic_names;
use crate::coordinator::group::modern::{Deadline, LEAVE_EPOCH, PAUSE_EPOCH, check_epoch};
use crate::coordinator::group::records::group_metadata_tombstone;
use crate::coordinator::group::{
    ClassicState, Group, GroupCoordinator, GroupCx, GroupResponse, GroupType, Requester, TimerKey, TimerTask,
};
use crate::coordinator::runtime::RequestToken;
use crate::errors::{ApiError, KafkaError};
use std::sync::Arc;

impl GroupCoordinator {
    pub(in crate::coordinator::group) fn streams_heartbeat(
        &mut self,
        token: RequestToken,
        sender: &Requester,
        request: Heartbeat,
        cx: &mut GroupCx<'_>,
    ) {
        let answer = match request.member_epoch {
            LEAVE_EPOCH | PAUSE_EPOCH => self.leave_streams_group(request, cx),
            _ => self.stay_in_streams_group(sender, request, cx),
        };
        match answer {
            Ok(standing) => cx.reply_when_committed(token, GroupResponse::StreamsHeartbeat(Ok(Box::new(standing)))),
            Err(error) => cx.reply(token, GroupResponse::StreamsHeartbeat(Err(error))),
        }
    }

    pub(in crate::coordinator::group) fn steps_of_streams_heartbeat(
        &self,
        sender: &Requester,
        request: &Heartbeat,
    ) -> usize {
        let said = request.topology.as_ref().map_or(0, |it| self.topics.steps(topic_names(it).into_iter()));
        let Some(group) = self.streams_group(&request.group_id) else { return said };
        let is_at_rest = request.member_epoch > 0
            && (group.is_hashed_with(&self.topics) && group.target_epoch == group.epoch)
            && request.endpoint_epoch == group.live.endpoint_epoch
            && group.members.get(request.member_id.as_str()).is_some_and(|member| {
                member.current.is_reconciled_to(group.epoch) && *member.profile == profile(member, sender, request)
            });
        let reported = request.task_offsets.as_ref().map_or(0, Vec::len);
        reported + if is_at_rest { group.steps_of_topology() } else { said + group.steps(&self.topics) }
    }

    fn leave_streams_group(&mut self, request: Heartbeat, cx: &mut GroupCx<'_>) -> Result<Standing, ApiError> {
        let Heartbeat { group_id, member_id, member_epoch, instance_id, shuts_down, .. } = request;
        // Also from a member that was fenced meanwhile: what it has met with is no less fatal.
        if let Some(Group::Streams(group)) = self.groups.latest_mut(&group_id)
            && shuts_down
            && !group.members.is_empty()
        {
            group.live.shut_down_by.get_or_insert_with(|| member_id.as_str().into());
        }
        let group = StreamsGroup::among(self.groups.latest(&group_id), &group_id)?;
        group.instances.check(&member_id, instance_id.as_deref())?;
        let (member, mut draft) = (group.member(&member_id)?, self.streams_draft(group, cx.now));
        match member_epoch {
            PAUSE_EPOCH => draft.pause(member),
            _ => draft.fence(&member.id, "it has left"),
        }
        // What is live changes with the records.
        self.carry_out(draft.into_plan().0, cx);
        Ok(Standing { member_id, member_epoch, acceptable_recovery_lag: -1, ..Standing::default() })
    }

    fn stay_in_streams_group(
        &mut self,
        sender: &Requester,
        request: Heartbeat,
        cx: &mut GroupCx<'_>,
    ) -> Result<Standing, ApiError> {
        let (id, joins) = (request.group_id.as_str(), request.member_epoch == 0);
        let new = || self.streams_draft(&StreamsGroup::new(id), cx.now);
        let mut draft = match self.groups.latest(id) {
            None if joins => new(),
            None => return Err(ApiError::new(KafkaError::GroupIdNotFound, format!("Streams group {id} not found."))),
            Some(Group::Classic(group)) if joins && group.state == ClassicState::Empty => {
                Draft { records: vec![group_metadata_tombstone(id)], ..new() }
            }
            other => self.streams_draft(StreamsGroup::among(other, id)?, cx.now),
        };
        let (id, was_there) = (Arc::clone(&draft.group.id), self.streams_group(id).is_some());
        let delay = TimerKey::InitialDelay(Arc::clone(&id));
        let is_waiting = cx.timers.deadline(&delay).is_some();
        let delay_ms = match draft.group.members.is_empty() && !is_waiting {
            true => self.config.streams.initial_delay_ms(&self.topics.image, &id),
            false => 0,
        };
        let mut standing = draft.stay(sender, request, is_waiting || delay_ms > 0)?;
        let (plan, live) = draft.into_plan();
        if delay_ms > 0 {
            cx.schedule(delay, delay_ms.unsigned_abs().into(), TimerTask::CompleteJoin);
        }
        if let Some(group) = self.streams_group(&id)
            && let Some(member) = group.members.get(standing.member_id.as_str())
        {
            self.set_streams_deadline(group, &member.id, Deadline::Session, cx.now, cx.timers);
        }
        if let Some(Group::Streams(group)) = self.groups.latest_mut(&id) {
            group.live = live;
        }
        if !was_there {
            // The group that replay makes begins with that.
            standing.endpoint_epoch = 0;
        }
        self.carry_out(plan, cx);
        Ok(standing)
    }
}

impl Draft<'_> {
    fn stay(&mut self, sender: &Requester, mut request: Heartbeat, is_delayed: bool) -> Result<Standing, ApiError> {
        let (config, image, joins) = (&self.config.streams, &self.topics.image, request.member_epoch == 0);
        let owned = match std::mem::take(&mut request.owned) {
            [Some(active), Some(standby), Some(warmup)] => Some([active, standby, warmup]),
            _ => None,
        };
        let before = if joins {
            self.admit(&request.member_id, request.instance_id.as_deref())?
        } else {
            self.group.instances.check(&request.member_id, request.instance_id.as_deref())?;
            Arc::clone(self.group.member(&request.member_id)?)
        };
        let id = &before.id;
        check_standing(&before.current, request.member_epoch, owned.as_ref())?;
        let needs_epoch =
            self.set_profile(&before, profile(&before, sender, &request), request.instance_id.is_some())?;
        let topology = self.topology(request.topology)?;
        let (hash, configured) = self.configure(&topology)?;
        if let (None, Some(owned)) = (&configured.fault, &owned) {
            check_tasks(owned, &configured)?;
        }
        self.report(id, [request.task_offsets, request.task_end_offsets])?;
        // A later Kafka, which gives warm-up tasks, can leave a member short of its target.
        let is_short =
            !self.group.target(id).are_the_same_as(&before.current.assigned) && self.group.state() == "Stable";
        let validated_epoch = if configured.fault.is_none() { topology.epoch } else { -1 };
        self.update_epoch(needs_epoch || is_short, hash, validated_epoch, config.assignment(image, &self.group.id));
        if !is_delayed {
            self.update_targets(&configured);
        }
        self.reconcile(id, owned.as_ref());
        let after = Arc::clone(self.group.member(id)?);
        let (live, has_other_tasks) = (&mut self.group.live, after.current.assigned != before.current.assigned);
        if request.shuts_down {
            live.shut_down_by.get_or_insert_with(|| Arc::clone(id));
        }
        let endpoint = &after.profile.user_endpoint;
        if *endpoint != before.profile.user_endpoint || has_other_tasks && endpoint.is_some() {
            live.endpoint_epoch = live.endpoint_epoch.wrapping_add(1);
        }
        // Kafka says them once, so that a member which has missed that answer never runs its tasks.
        let is_behind = owned.is_some_and(|owned| !after.current.assigned.are_those_of(&owned));
        let endpoints = (live.endpoint_epoch != request.endpoint_epoch).then(|| {
            let mut known = std::mem::take(&mut self.group.live.endpoints);
            let all = known.all(&self.group, &after, (hash, &|topic| self.existing(topic)), &self.config.memory);
            self.group.live.endpoints = known;
            all
        });
        let (group, existing) = (&self.group, &|topic: &str| self.existing(topic));
        Ok(Standing {
            member_id: request.member_id,
            member_epoch: after.current.epoch,
            heartbeat_interval_ms: config.membership.heartbeat_interval_ms(image, &group.id),
            task_offset_interval_ms: config.task_offset_interval_ms(image, &group.id),
            acceptable_recovery_lag: config.acceptable_recovery_lag(image, &group.id),
            status: self.status(&after, &configured, is_delayed, sender.api_version),
            tasks: (joins || has_other_tasks || is_behind).then(|| after.current.assigned.hashed_lists()),
            endpoint_epoch: group.live.endpoint_epoch,
            endpoints,
            to_create: configured.missing(&topology, existing),
        })
    }

    fn status(&self, member: &Member, configured: &Configured, is_delayed: bool, api_version: i16) -> Vec<Status> {
        let (group, profile, mut all) = (&self.group, &member.profile, Vec::new());
        let mut tell = |code, detail| all.push(Status { code, detail });
        if let (own, Some(topology)) = (profile.topology_epoch, group.topology())
            && own < topology.epoch
        {
            let text =
                format!("The member's topology epoch {own} is behind the group's topology epoch {}.", topology.epoch);
            tell(StatusCode::StaleTopology, text);
        }
        if is_delayed || group.target_epoch < group.epoch {
            let why = if is_delayed { "initial rebalance delay" } else { "assignment interval" };
            tell(StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {why}."));
        }
        if let Some(fault) = &configured.fault {
            tell(fault.code, fault.detail.clone());
        }
        if let Some(id) = &group.live.shut_down_by {
            let text = format!(
                "Streams group member {id} encountered a fatal error and requested a shutdown for the entire application."
            );
            tell(StatusCode::ShutdownApplication, text);
        }
        let lacks = |key: &&str| profile.client_tags.iter().all(|tag| tag.key != *key);
        let missing: Vec<&str> = group.terms.config.tags().filter(lacks).collect();
        if api_version >= 1 && !missing.is_empty() {
            let text = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            tell(StatusCode::MissingClientTags, text);
        }
        all
    }
}

fn check_standing(known: &Current, said: i32, owned: Option<&TaskLists>) -> Result<(), ApiError> {
    let has_nothing_else = || owned.is_some_and(|owned| known.assigned.has_all_of(owned));
    check_epoch(GroupType::Streams, said, (known.epoch, known.previous_epoch), &has_nothing_else)?;
    if known.state == State::Unknown && owned.is_none_or(|owned| entries(owned).next().is_some()) {
        let text = "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.";
        return Err(ApiError::new(KafkaError::FencedMemberEpoch, text));
    }
    Ok(())
}

fn check_tasks(owned: &TaskLists, configured: &Configured) -> Result<(), ApiError> {
    for (_, id, partitions) in entries(owned) {
        let text = match configured.tasks_of(id) {
            None => format!("Subtopology {id} does not exist in the topology."),
            Some(tasks) => {
                let Some(task) = partitions.iter().find(|task| !(0..tasks).contains(*task)) else { continue };
                format!("Task {task} for subtopology {id} is invalid. Number of tasks for this subtopology: {tasks}")
            }
        };
        return Err(ApiError::new(KafkaError::InvalidRequest, text));
    }
    Ok(())
}

/// What a member says of itself now.
fn profile(member: &Member, sender: &Requester, request: &Heartbeat) -> Profile {
    let old = &*member.profile;
    let sorted = |tags: &Vec<KeyValue>| {
        let mut order: Vec<(&str, &str)> = tags.iter().map(|tag| (&*tag.key, &*tag.value)).collect();
        order.sort_unstable();
        order.into_iter().map(|(key, value)| KeyValue { key: key.to_owned(), value: value.to_owned() }).collect()
    };
    // Who joins without an endpoint has none.
    let endpoint = old.user_endpoint.as_ref().filter(|_| request.member_epoch != 0);
    Profile {
        instance_id: request.instance_id.as_ref().or(old.instance_id.as_ref()).cloned(),
        rack_id: request.rack_id.as_ref().or(old.rack_id.as_ref()).cloned(),
        client_id: sender.client_id.clone(),
        client_host: sender.client_host.clone(),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => old.rebalance_timeout_ms,
            said => said,
        },
        topology_epoch: request.topology.as_ref().map_or(old.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.as_ref().unwrap_or(&old.process_id).clone(),
        user_endpoint: request.endpoint.as_ref().or(endpoint).cloned(),
        client_tags: request.client_tags.as_ref().map_or_else(|| old.client_tags.clone(), sorted),
    }
}
