//! Translates the requests of group members, and their responses, into events.

use super::Observing;
use crate::telemetry::request_log::{RESOURCE_BYTES_MAX, shortened};
use ottla_base::errors::KafkaError;
use ottla_config::keys;
use ottla_coordinator::group::api::{GroupRequest, GroupResponse, OffsetCommitRequest, OffsetFetchResponse};
use ottla_diagnostics::activity::JoinStep;
use ottla_diagnostics::{Event, Join, MemberEvent, TopicPartition};
use ottla_metadata::ConfigResource;
use ottla_record::generated::consumer_protocol::ConsumerProtocolAssignment;

/// Members with longer ids are not observed. An id has the client id and a UUID.
const MEMBER_ID_BYTES_MAX: usize = 300;
/// The maximum numbers of partitions and of leaving members that are observed in one request. Larger requests come from
/// tools.
const PARTITIONS_MAX: usize = 1_000;
const LEAVING_MAX: usize = 10;

/// What is kept of a member's request until its response.
#[derive(Debug)]
pub(crate) struct Pending {
    member_id: String,
    epoch: i32,
    /// The instance id and the rebalance timeout, if it is a heartbeat that joins a consumer group.
    joins: Option<(Option<String>, i32)>,
    /// Whether it is a JoinGroup request that only asks for a member id.
    is_for_id: bool,
}

impl Observing<'_> {
    /// Observes an authorized request on its way to the coordinator.
    pub(crate) fn member_request(&self, group: &str, request: &GroupRequest) -> Option<Pending> {
        let (member_id, epoch, joins) = match request {
            GroupRequest::JoinGroup(requester, join) => {
                if join.member_id.is_empty() {
                    let delay_ms = self.connection.node.config.groups.initial_rebalance_delay_ms.unsigned_abs();
                    self.join_step(group, JoinStep::Began { delay_ms });
                }
                if requester.api_version >= 4 && join.member_id.is_empty() && join.group_instance_id.is_none() {
                    return Some(Pending { member_id: String::new(), epoch: -1, joins: None, is_for_id: true });
                }
                let reason = join.reason.as_deref().map(shortened);
                let event = MemberEvent::Joining(Join {
                    is_classic: true,
                    instance_id: bounded(join.group_instance_id.as_deref()),
                    session_timeout_ms: join.session_timeout_ms,
                    rebalance_timeout_ms: join.rebalance_timeout_ms,
                    reason: reason.as_deref(),
                });
                self.member(group, &join.member_id, event);
                (&join.member_id, -1, None)
            }
            GroupRequest::SyncGroup(sync) => (&sync.member_id, sync.generation_id, None),
            GroupRequest::Heartbeat(heartbeat) => (&heartbeat.member_id, heartbeat.generation_id, None),
            GroupRequest::LeaveGroup(leave) => {
                self.join_step(group, JoinStep::Left);
                for member in leave.members.iter().take(LEAVING_MAX) {
                    let reason = member.reason.as_deref().map(shortened);
                    let instance_id = bounded(member.group_instance_id.as_deref());
                    self.member(group, &member.member_id, MemberEvent::Left { instance_id, reason: reason.as_deref() });
                }
                return None;
            }
            GroupRequest::ConsumerHeartbeat(_, it) => {
                // librdkafka names its topics only here.
                self.asked_for_topics(it.topic_names.iter().flatten().map(String::as_str));
                let instance_id = || bounded(it.instance_id.as_deref()).map(str::to_owned);
                (
                    &it.member_id,
                    it.member_epoch,
                    (it.member_epoch == 0).then(|| (instance_id(), it.rebalance_timeout_ms)),
                )
            }
            _ => return None,
        };
        Some(Pending { member_id: member_id.clone(), epoch, joins, is_for_id: false })
    }

    pub(crate) fn member_response(&self, group: &str, pending: Pending, response: &Result<GroupResponse, KafkaError>) {
        let Pending { member_id, epoch, joins, is_for_id } = pending;
        if let Some(step) = response.as_ref().ok().and_then(|response| join_step_of(response, epoch)) {
            self.join_step(group, step);
        }
        if is_for_id {
            return;
        }
        let of_error = |error| match error {
            KafkaError::None => MemberEvent::Accepted { epoch, partitions: None },
            KafkaError::UnknownMemberId | KafkaError::FencedMemberEpoch => MemberEvent::Fenced,
            KafkaError::RebalanceInProgress | KafkaError::IllegalGeneration => MemberEvent::Rebalancing,
            _ => MemberEvent::Failed,
        };
        let event = match response {
            Ok(GroupResponse::JoinGroup(it)) if it.error.is_none() && it.member_id.len() <= MEMBER_ID_BYTES_MAX => {
                MemberEvent::Joined { member_id: &it.member_id, generation: it.generation_id }
            }
            Ok(GroupResponse::JoinGroup(it)) if it.error == KafkaError::UnknownMemberId => MemberEvent::Fenced,
            Ok(GroupResponse::SyncGroup(it)) if it.error.is_none() => {
                let is_consumer = it.protocol_type.as_deref() == Some("consumer");
                let partitions = is_consumer.then(|| self.classic_assignment(group, &it.assignment)).flatten();
                self.join_step(group, JoinStep::Assigned { partitions: partitions.unwrap_or(0) });
                MemberEvent::Accepted { epoch, partitions }
            }
            Ok(GroupResponse::SyncGroup(it)) => of_error(it.error),
            Ok(GroupResponse::Heartbeat(error)) | Err(error) => of_error(*error),
            Ok(GroupResponse::ConsumerHeartbeat(Err(failure))) => of_error(failure.error),
            Ok(GroupResponse::ConsumerHeartbeat(Ok(_))) if epoch < 0 => {
                MemberEvent::Left { instance_id: None, reason: None }
            }
            Ok(GroupResponse::ConsumerHeartbeat(Ok(it))) => {
                if let Some((instance_id, rebalance_timeout_ms)) = &joins {
                    let join = Join {
                        instance_id: instance_id.as_deref(),
                        session_timeout_ms: self.consumer_session_timeout_ms(group),
                        rebalance_timeout_ms: *rebalance_timeout_ms,
                        ..Join::default()
                    };
                    self.member(group, &it.member_id, MemberEvent::Joining(join));
                }
                let image = self.connection.node.metadata.latest();
                for (id, indexes) in it.assignment.iter().flatten() {
                    if let Some(topic) = image.topic_name(*id) {
                        self.assigned(group, indexes.iter().map(|index| (&**topic, *index)));
                    }
                }
                let partitions = it.assignment.as_ref().map(|all| all.iter().map(|(_, indexes)| indexes.len()).sum());
                return self.member(group, &it.member_id, MemberEvent::Accepted { epoch: it.member_epoch, partitions });
            }
            Ok(_) => MemberEvent::Failed,
        };
        self.member(group, &member_id, event);
    }

    /// Records the committed offsets that the client has fetched.
    pub(crate) fn got_committed_offsets(&self, fetched: &OffsetFetchResponse) {
        let Some(group) = bounded(Some(&fetched.group_id)) else { return };
        self.looked_up(group, fetched);
        let image = self.connection.node.metadata.image();
        let topics = fetched.topics.iter().filter(|topic| image.topic(&topic.name).is_some());
        let partitions = topics.flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
        let offsets = partitions
            .filter(|(_, it)| it.error.is_none())
            .take(PARTITIONS_MAX)
            .map(|(topic, it)| (TopicPartition::new(&topic.name, it.partition), (it.offset >= 0).then_some(it.offset)));
        self.record(Event::GotCommittedOffsets { group, offsets: offsets.collect() });
    }

    /// Observes a commit on its way to the coordinator. If it fails there, a stuck consumer goes unreported.
    pub(crate) fn committing(&self, commit: &OffsetCommitRequest) {
        let Some(group) = bounded(Some(&commit.group_id)) else { return };
        let offsets = commit.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| (TopicPartition::new(&topic.name, it.partition), it.offset))
        });
        self.observer.note_commits(group, offsets.take(PARTITIONS_MAX));
    }

    /// Notes the partitions of a classic member, and returns their number.
    fn classic_assignment(&self, group: &str, assignment: &[u8]) -> Option<usize> {
        if assignment.is_empty() {
            return Some(0);
        }
        let topics = ConsumerProtocolAssignment::decode_versioned(assignment).ok()?.assigned_partitions;
        self.assigned(group, topics.iter().flat_map(|it| it.partitions.iter().map(|index| (&*it.topic, *index))));
        Some(topics.iter().map(|topic| topic.partitions.len()).sum())
    }

    fn member(&self, group: &str, member_id: &str, event: MemberEvent<'_>) {
        if group.len() <= RESOURCE_BYTES_MAX && member_id.len() <= MEMBER_ID_BYTES_MAX {
            self.state().is_of_member = true;
            self.record(Event::Member { group, member_id, event });
        }
    }

    fn consumer_session_timeout_ms(&self, group: &str) -> i32 {
        let node = &self.connection.node;
        let image = node.metadata.image();
        let own = image.config(&ConfigResource::new(ConfigResource::GROUP, group), "consumer.session.timeout.ms");
        own.and_then(|ms| ms.trim().parse().ok())
            .unwrap_or(node.config.values.of(keys::GROUP_CONSUMER_SESSION_TIMEOUT_MS))
    }
}

/// Returns what a JoinGroup or ConsumerGroupHeartbeat response means for a new member. `epoch` is the request's.
fn join_step_of(response: &GroupResponse, epoch: i32) -> Option<JoinStep> {
    use KafkaError::*;
    match response {
        // Other errors also end the join of a member that leaves, or whose node stops.
        GroupResponse::JoinGroup(it) => {
            let errors = [InvalidSessionTimeout, InconsistentGroupProtocol, GroupMaxSizeReached, FencedInstanceId];
            errors.contains(&it.error).then_some(JoinStep::Rejected)
        }
        GroupResponse::ConsumerHeartbeat(Ok(it)) => match it.assignment.iter().flatten().map(|it| it.1.len()).sum() {
            _ if epoch < 0 => Some(JoinStep::Left),
            0 => (epoch == 0).then_some(JoinStep::Began { delay_ms: 0 }),
            partitions => Some(JoinStep::Assigned { partitions }),
        },
        _ => Option::None,
    }
}

fn bounded(name: Option<&str>) -> Option<&str> {
    name.filter(|name| name.len() <= RESOURCE_BYTES_MAX)
}
