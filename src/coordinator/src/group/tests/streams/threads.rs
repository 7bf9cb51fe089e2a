//! A simulated Kafka Streams thread. It accepts tasks immediately, closes them after a delay, and reports its tasks
//! when they change.

use super::super::fixture::{G, version};
use super::{Bug, World, topology};
use crate::group::api::{GroupRequest, GroupResponse};
use crate::group::modern::{LEAVE_GROUP_MEMBER_EPOCH, LEAVE_GROUP_STATIC_MEMBER_EPOCH};
use crate::group::streams::api::{Heartbeat, HeartbeatResult, StatusCode};
use crate::group::streams::tasks::{Role, Task, TaskLists, Tasks, entries};
use crate::runtime::RequestToken;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;

#[derive(Debug, Default)]
pub(crate) struct Thread {
    pub id: String,
    pub process: String,
    instance_id: Option<String>,
    pub epoch: i32,
    pub running: Tasks,
    /// The last assignment that the thread received.
    last_assignment: Tasks,
    /// The tasks last reported to the coordinator.
    last_reported: Option<Tasks>,
    waits_for: Option<RequestToken>,
    /// Whether the thread was fenced and does not know yet. Only epochs keep it from doing harm.
    pub is_zombie: bool,
}

impl Thread {
    pub(crate) fn new(number: u64, rng: &mut Rng) -> Thread {
        let instance_id = rng.one_in(3).then(|| format!("instance-{number}"));
        Thread { id: format!("thread-{number}"), process: rng.below(4).to_string(), instance_id, ..Thread::default() }
    }

    pub(crate) fn close_tasks(&mut self) {
        self.running = self.last_assignment.clone();
    }

    fn forget(&mut self) {
        (self.epoch, self.running, self.last_assignment) = (0, Tasks::EMPTY, Tasks::EMPTY);
        (self.last_reported, self.waits_for, self.is_zombie) = (None, None, false);
    }

    fn heartbeat(&self, member_epoch: i32) -> Heartbeat {
        let (joins, reports_tasks) = (member_epoch == 0, self.last_reported.as_ref() != Some(&self.running));
        Heartbeat {
            group_id: G.into(),
            member_id: self.id.clone(),
            member_epoch,
            instance_id: self.instance_id.clone(),
            rebalance_timeout_ms: if joins { 8_000 } else { -1 },
            topology: joins.then(topology),
            process_id: joins.then(|| self.process.clone()),
            owned: self.running.lists().map(|list| (joins || reports_tasks).then_some(list)),
            ..Heartbeat::default()
        }
    }
}

fn tasks_of(lists: &TaskLists) -> Tasks {
    let task = |role, id: &str, partition| Task { role, subtopology: id.into(), partition, epoch: 0 };
    Tasks::new(entries(lists).flat_map(|(role, id, all)| all.iter().map(move |at| task(role, id, *at))).collect())
}

impl World {
    fn send(&mut self, mut request: Heartbeat) -> RequestToken {
        self.plant(&mut request);
        self.f.send(GroupRequest::StreamsHeartbeat(version(1), Box::new(request)))
    }

    pub(super) fn beat(&mut self, which: usize) {
        if self.threads[which].waits_for.is_none() {
            let token = self.send(self.threads[which].heartbeat(self.threads[which].epoch));
            let thread = &mut self.threads[which];
            (thread.waits_for, thread.last_reported) = (Some(token), Some(thread.running.clone()));
        }
    }

    /// Stops a thread, with or without leaving the group, and starts a replacement.
    pub(super) fn restart(&mut self, which: usize) {
        let (is_killed, thread) = (self.rng.one_in(3), &mut self.threads[which]);
        thread.forget();
        let last = thread.heartbeat(if thread.instance_id.is_some() {
            LEAVE_GROUP_STATIC_MEMBER_EPOCH
        } else {
            LEAVE_GROUP_MEMBER_EPOCH
        });
        thread.id.push('+');
        if !is_killed {
            self.send(last);
        }
    }

    pub(super) fn deliver(&mut self) {
        for (token, response) in self.f.take_all() {
            let Some(which) = self.threads.iter().position(|thread| thread.waits_for == Some(token)) else { continue };
            let GroupResponse::StreamsHeartbeat(reply) = response else { panic!("{response:?}") };
            let (is_lost, thread) = (self.goes_wrong(10), &mut self.threads[which]);
            thread.waits_for = None;
            match reply.map_err(|error| error.error) {
                _ if is_lost => {
                    thread.last_reported = None;
                    self.seen.insert("an answer is lost");
                }
                Ok(heartbeat_result) => self.take(which, *heartbeat_result),
                Err(KafkaError::FencedMemberEpoch | KafkaError::UnknownMemberId | KafkaError::GroupIdNotFound) => {
                    thread.forget();
                    self.seen.insert("a thread is fenced");
                }
                Err(
                    KafkaError::CoordinatorNotAvailable | KafkaError::NotCoordinator | KafkaError::UnreleasedInstanceId,
                ) => thread.last_reported = None,
                Err(error) => panic!("an answer that stops the application: {error:?}"),
            }
        }
    }

    fn take(&mut self, which: usize, heartbeat_result: HeartbeatResult) {
        let thread = &mut self.threads[which];
        if let Some(last_assignment) = heartbeat_result.tasks.as_ref().map(tasks_of) {
            if last_assignment
                .all()
                .iter()
                .any(|task| task.role == Role::Active && thread.running.has_as(Role::Standby, task))
            {
                self.seen.insert("a standby takes over");
            }
            if thread.epoch == 0
                && thread.instance_id.is_some()
                && thread.id.ends_with('+')
                && !last_assignment.is_empty()
            {
                self.seen.insert("a static member is back");
            }
            let (_, to_close) =
                thread.running.split(&|task| Role::ALL.iter().any(|role| last_assignment.has_as(*role, task)));
            (thread.running, thread.last_assignment) = (last_assignment.with(&to_close), last_assignment);
        }
        thread.epoch = heartbeat_result.member_epoch;
        for status in heartbeat_result.status {
            self.seen.extend(match status.code {
                StatusCode::IncorrectlyPartitionedTopics => Some("topics do not fit"),
                StatusCode::AssignmentDelayed => Some("the assignment is delayed"),
                _ => None,
            });
        }
        for topic in heartbeat_result.to_create {
            let is_skipped = self.goes_wrong(3) || self.bug == Some(Bug::ChangelogNotMade) && topic.name == "log";
            if !is_skipped && self.partitions(&topic.name) == 0 {
                self.resize(&topic.name, topic.num_partitions);
            }
        }
    }
}
