//! StreamsGroupHeartbeat: joining, staying and leaving (`GroupMetadataManager.streamsGroupHeartbeat`).

use super::StreamsResult;
use super::api::{Heartbeat, HeartbeatResult, KeyValue, Status, StatusCode};
use super::configured::ConfiguredTopology;
use super::group::{MemberMetadata, Streams, StreamsGroup, StreamsGroupMember};
use super::tasks::{TaskLists, entries};
use super::topology::topic_names;
use crate::group::modern::{Env, Existing, MemberState, Protocol, Topics};
use crate::group::records::group_metadata_tombstone;
use crate::group::{ClassicGroupState, GroupState, Requester, TimerKey, TimerTask};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::strict::Leniency;
use std::sync::Arc;

pub(crate) fn heartbeat(
    existing: Existing<'_, Streams>,
    sender: &Requester,
    request: Heartbeat,
    env: &mut Env<'_, '_>,
) -> Result<HeartbeatResult, ApiError> {
    let group_id = request.group_id.as_str();
    let member_epoch = request.member_epoch;
    let mut result = match &existing {
        _ if member_epoch < 0 => return leave(existing, request, env),
        Existing::Classic(classic) if member_epoch == 0 && classic.state == ClassicGroupState::Empty => {
            let mut result = StreamsResult::new(StreamsGroup::new(group_id), env);
            result.records.push(group_metadata_tombstone(group_id));
            result
        }
        _ => StreamsResult::of_heartbeat(&existing, group_id, member_epoch, env)?,
    };
    let delay = TimerKey::InitialDelay(Arc::clone(&result.group.id));
    let is_waiting = env.cx.timers.deadline(&delay).is_some();
    let delay_ms = match result.group.members.is_empty() && !is_waiting {
        true => env.config.streams.initial_delay_ms(&env.topics.image, group_id),
        false => 0,
    };
    let mut response = result.handle_heartbeat(sender, request, is_waiting || delay_ms > 0)?;
    if delay_ms > 0 {
        env.cx.schedule(delay, delay_ms.unsigned_abs().into(), TimerTask::CompleteJoin);
    }
    if !matches!(existing, Existing::Own(_)) {
        // The group that replay creates begins with this epoch.
        response.endpoint_epoch = 0;
    }
    result.append_heartbeat(existing, &response.member_id, member_epoch, env);
    Ok(response)
}

fn leave(
    mut existing: Existing<'_, Streams>,
    request: Heartbeat,
    env: &mut Env<'_, '_>,
) -> Result<HeartbeatResult, ApiError> {
    let Heartbeat { group_id, member_id, member_epoch, instance_id, shuts_down, .. } = request;
    // Honour a shutdown request even from a member that has since been fenced, because its error is still fatal to the
    // application.
    if let Existing::Own(group) = &mut existing
        && shuts_down
        && !group.members.is_empty()
    {
        group.transient.kind.shut_down_by.get_or_insert_with(|| member_id.as_str().into());
    }
    let mut result = StreamsResult::of(&existing, &group_id, env)?;
    result.leave(&member_id, instance_id.as_deref(), member_epoch, "it has left")?;
    result.append(existing, env);
    Ok(HeartbeatResult { member_id, member_epoch, acceptable_recovery_lag: -1, ..HeartbeatResult::default() })
}

/// Estimates the work of a heartbeat, in the unit of [`crate::runtime::STEPS_LARGE`].
pub(crate) fn estimate_heartbeat_steps(
    group: Option<&StreamsGroup>,
    sender: &Requester,
    request: &Heartbeat,
    topics: &Topics,
) -> usize {
    let of_topology = request.topology.as_ref().map_or(0, |it| topics.steps(topic_names(it).into_iter()));
    let Some(group) = group else { return of_topology };
    let is_unchanged = request.member_epoch > 0
        && (group.is_metadata_hash_current(topics) && group.assignment_epoch == group.epoch)
        && request.endpoint_epoch == group.transient.kind.endpoint_epoch
        && group.members.get(request.member_id.as_str()).is_some_and(|member| {
            member.current.is_reconciled_to(group.epoch)
                && *member.metadata == updated_metadata(member, sender, request)
        });
    let reported = request.task_offsets.as_ref().map_or(0, Vec::len);
    reported + if is_unchanged { group.estimate_topology_steps() } else { of_topology + group.steps(topics) }
}

impl StreamsResult<'_> {
    /// Handles the heartbeat of a member that joins the group or remains in it.
    fn handle_heartbeat(
        &mut self,
        sender: &Requester,
        mut request: Heartbeat,
        is_delayed: bool,
    ) -> Result<HeartbeatResult, ApiError> {
        let config = &self.config.streams;
        let image = &self.topics.image;
        let joins = request.member_epoch == 0;
        let owned = match std::mem::take(&mut request.owned) {
            [Some(active), Some(standby), Some(warmup)] => Some([active, standby, warmup]),
            _ => None,
        };
        let before = if joins {
            self.join_streams(&request.member_id, request.instance_id.as_deref())?
        } else {
            Arc::clone(self.group.member(&request.member_id, request.instance_id.as_deref())?)
        };
        let id = &before.id;
        validate_member(&before, request.member_epoch, owned.as_ref())?;
        let needs_epoch =
            self.update_metadata(&before, updated_metadata(&before, sender, &request), request.instance_id.is_some())?;
        let topology = self.update_topology(request.topology)?;
        let (hash, configured) = self.configure(&topology)?;
        if let (None, Some(owned)) = (&configured.fault, &owned) {
            check_tasks(owned, &configured)?;
        }
        self.update_task_offsets(id, [request.task_offsets, request.task_end_offsets])?;
        // A later Kafka version that assigns warm-up tasks can leave a stable member with tasks that differ from its
        // target. A new epoch corrects this.
        let differs_from_target = !self.group.target(id).are_the_same_as(&before.current.assigned)
            && self.group.state() == GroupState::Stable;
        let validated_epoch = if configured.fault.is_none() { topology.epoch } else { -1 };
        self.update_epoch(needs_epoch || differs_from_target, hash, validated_epoch);
        if !is_delayed {
            self.update_target_assignment(&configured);
        }
        self.reconcile(id, owned.as_ref());
        let after = Arc::clone(self.group.member(id, None)?);
        let has_other_tasks = after.current.assigned != before.current.assigned;
        let transient = &mut self.group.transient.kind;
        if request.shuts_down {
            transient.shut_down_by.get_or_insert_with(|| Arc::clone(id));
        }
        let endpoint = &after.metadata.user_endpoint;
        if *endpoint != before.metadata.user_endpoint || has_other_tasks && endpoint.is_some() {
            transient.endpoint_epoch = transient.endpoint_epoch.wrapping_add(1);
        }
        // Resend the tasks if the member reports different ones. Kafka sends them only once, so there a member that
        // misses the response never runs them.
        let is_behind = owned.is_some_and(|owned| !after.current.assigned.are_those_of(&owned));
        let endpoints = (transient.endpoint_epoch != request.endpoint_epoch).then(|| {
            let mut known = std::mem::take(&mut self.group.transient.kind.endpoints);
            let all = known.all(&self.group, &after, hash, &|topic| self.partition_count(topic), &self.config.memory);
            self.group.transient.kind.endpoints = known;
            all
        });
        // Kafka fails with an exception when it lists the partitions of an endpoint while the task counts are unknown.
        if !self.strictness.allows(Leniency::EarlyStreamsEndpoint)
            && configured.fault.as_ref().is_some_and(|fault| fault.code != StatusCode::MissingInternalTopics)
            && endpoints.as_ref().is_some_and(|all| !all.is_empty())
        {
            return Err(ApiError::bare(KafkaError::UnknownServerError));
        }
        let group = &self.group;
        let partition_count = &|topic: &str| self.partition_count(topic);
        let heartbeat_interval_ms = match configured.fault.as_ref().map(|fault| fault.code) {
            Some(StatusCode::MissingSourceTopics) => config.missing_source_interval_ms(image, &group.id),
            fault => self.heartbeat_interval_ms(id, is_delayed || fault == Some(StatusCode::MissingInternalTopics)),
        };
        Ok(HeartbeatResult {
            member_id: request.member_id,
            member_epoch: after.current.epoch,
            heartbeat_interval_ms,
            task_offset_interval_ms: config.task_offset_interval_ms(image, &group.id),
            acceptable_recovery_lag: config.acceptable_recovery_lag(image, &group.id),
            status: self.status(&after, &configured, is_delayed, sender.api_version),
            tasks: (joins || has_other_tasks || is_behind).then(|| after.current.assigned.hashed_lists()),
            endpoint_epoch: group.transient.kind.endpoint_epoch,
            endpoints,
            to_create: configured.missing(&topology, partition_count),
            creation_backoff_ms: config.creation_backoff_ms(image, &group.id),
        })
    }

    fn join_streams(
        &mut self,
        member_id: &str,
        instance_id: Option<&str>,
    ) -> Result<Arc<StreamsGroupMember>, ApiError> {
        self.check_size(member_id, instance_id)?;
        let (member, _) = self.join(member_id, instance_id, Protocol::Heartbeat)?;
        tracing::info!("[GroupId {}] Member {member_id} joins the streams group.", self.group.id);
        Ok(member)
    }

    fn status(
        &self,
        member: &StreamsGroupMember,
        configured: &ConfiguredTopology,
        is_delayed: bool,
        api_version: i16,
    ) -> Vec<Status> {
        let group = &self.group;
        let metadata = &member.metadata;
        let mut all = Vec::new();
        let mut report = |code, detail| all.push(Status { code, detail });
        if let (own, Some(topology)) = (metadata.topology_epoch, group.topology())
            && own < topology.epoch
        {
            let text =
                format!("The member's topology epoch {own} is behind the group's topology epoch {}.", topology.epoch);
            report(StatusCode::StaleTopology, text);
        }
        if is_delayed || group.assignment_epoch < group.epoch {
            let why = if is_delayed { "initial rebalance delay" } else { "assignment interval" };
            report(StatusCode::AssignmentDelayed, format!("Assignment delayed due to the configured {why}."));
        }
        if let Some(fault) = &configured.fault {
            report(fault.code, fault.detail.clone());
        }
        if let Some(id) = &group.transient.kind.shut_down_by {
            let text = format!(
                "Streams group member {id} encountered a fatal error and requested a shutdown for the \
                 entire application."
            );
            report(StatusCode::ShutdownApplication, text);
        }
        let is_missing = |key: &&str| metadata.client_tags.iter().all(|tag| tag.key != *key);
        let missing: Vec<&str> = group.details.config.tags().filter(is_missing).collect();
        if api_version >= 1 && !missing.is_empty() {
            let text = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
                 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            report(StatusCode::MissingClientTags, text);
        }
        all
    }
}

fn validate_member(member: &StreamsGroupMember, epoch: i32, owned: Option<&TaskLists>) -> Result<(), ApiError> {
    member.validate_epoch(epoch, || owned.is_some_and(|owned| member.current.assigned.has_all_of(owned)))?;
    if member.current.state == MemberState::Unknown && owned.is_none_or(|owned| entries(owned).next().is_some()) {
        let text = "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.";
        return Err(ApiError::new(KafkaError::FencedMemberEpoch, text));
    }
    Ok(())
}

fn check_tasks(owned: &TaskLists, configured: &ConfiguredTopology) -> Result<(), ApiError> {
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

/// The member's metadata after this heartbeat.
fn updated_metadata(member: &StreamsGroupMember, sender: &Requester, request: &Heartbeat) -> MemberMetadata {
    let old = &*member.metadata;
    let sorted = |tags: &Vec<KeyValue>| {
        let mut order: Vec<(&str, &str)> = tags.iter().map(|tag| (&*tag.key, &*tag.value)).collect();
        order.sort_unstable();
        order.into_iter().map(|(key, value)| KeyValue { key: key.to_owned(), value: value.to_owned() }).collect()
    };
    // A member that joins without an endpoint has none.
    let endpoint = old.user_endpoint.as_ref().filter(|_| request.member_epoch != 0);
    MemberMetadata {
        instance_id: request.instance_id.as_ref().or(old.instance_id.as_ref()).cloned(),
        rack_id: request.rack_id.as_ref().or(old.rack_id.as_ref()).cloned(),
        client_id: sender.client_id.clone(),
        client_host: sender.client_host.clone(),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => old.rebalance_timeout_ms,
            received => received,
        },
        topology_epoch: request.topology.as_ref().map_or(old.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.as_ref().unwrap_or(&old.process_id).clone(),
        user_endpoint: request.endpoint.as_ref().or(endpoint).cloned(),
        client_tags: request.client_tags.as_ref().map_or_else(|| old.client_tags.clone(), sorted),
    }
}
