//! Schedules the moves of a plan: decides which start, wait, complete or are cancelled. Pure.
//!
//! In each round, the caller describes the partitions from [`Moves::watched`] and calls [`Moves::step`]. It then sends
//! the cancellations, throttles the replicas from [`Moves::throttled`], and finally sends the other requests.
//!
//! Invariants
//! - A partition is reassigned only in a round in which it has the replicas that the plan started from, and no running
//!   reassignment. Kafka has no conditional reassignment, so a change during that round can be overwritten.
//! - A move adds as many replicas as it removes, and the controller completes it when all new ones are in sync. So a
//!   move never shrinks the ISR, and it is not cancelled if that would shrink the ISR.
//! - A view may lag behind the controller, so a state that contradicts a request is believed only if it persists.

mod active;
mod view;

pub(super) use view::{PartitionState, Task};
pub(crate) use view::{Sizes, View, Wait, target_of};

use super::marks::Side;
use active::{Active, End};
use ottla_base::errors::codes;
use ottla_client::{Error, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

/// The limit for concurrent reorderings and elections. They copy no data, so many fit into one request.
const LIGHT_TASKS_MAX: usize = 200;
/// The delay before a partition whose move could not start is checked again.
const RETRY_MS: u64 = 1_000;
/// How long a broker's metadata may lag behind the controller.
const LAG_MS: u64 = 30_000;

#[derive(Clone, Debug)]
pub(crate) struct Limits {
    pub moves: usize,
    /// The limit for concurrent moves that have one broker as their source or target.
    pub moves_per_broker: usize,
    /// A move is abandoned after this time without progress.
    pub stall_ms: u64,
    pub drain: BTreeSet<i32>,
}

/// The requests of a round.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Actions {
    pub cancel: BTreeSet<TopicPartition>,
    pub assign: BTreeMap<TopicPartition, Vec<i32>>,
    pub elect: BTreeSet<TopicPartition>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Throttled {
    pub partition: TopicPartition,
    pub side: Side,
    pub broker: i32,
}

/// Why a partition is skipped for the rest of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SkipReason {
    /// Someone else has changed its replicas. This is not a failure.
    Changed,
    /// The controller rejected the move with this message.
    Rejected(String),
    GivenUp(Wait),
    /// Its move could not be cancelled safely.
    StillRunning,
    NotElected,
}

impl std::fmt::Display for SkipReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            SkipReason::Changed => write!(f, "someone else has changed its replicas meanwhile"),
            SkipReason::Rejected(message) => {
                write!(f, "the controller rejected the move ({})", message.trim_end_matches('.'))
            }
            SkipReason::GivenUp(wait) => write!(f, "it was given up, as {wait}"),
            SkipReason::StillRunning => {
                write!(f, "its move continues without a throttle, as cancelling could lose an in-sync copy")
            }
            SkipReason::NotElected => write!(f, "its preferred leader could not be elected"),
        }
    }
}

/// The progress of the moves that copy data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub done: usize,
    pub running: usize,
    pub queued: usize,
    pub cancelled: usize,
    pub bytes_copied: u64,
    pub bytes_total: u64,
}

#[derive(Debug)]
struct Queued {
    task: Task,
    /// Why the task is waiting, and since when.
    wait: Option<(Wait, u64)>,
    not_before_ms: u64,
    differs_since_ms: Option<u64>,
}

impl Queued {
    fn new(task: Task) -> Queued {
        Queued { task, wait: None, not_before_ms: 0, differs_since_ms: None }
    }
}

#[derive(Debug)]
pub(crate) struct Moves {
    limits: Limits,
    queue: Vec<Queued>,
    /// Tasks to put back at the head of the queue. This is empty between steps.
    returned: Vec<Task>,
    active: BTreeMap<TopicPartition, Active>,
    /// Partitions whose move has ended. A stale view must not cause them to be adopted.
    ended: BTreeSet<TopicPartition>,
    skipped: BTreeMap<TopicPartition, SkipReason>,
    /// The totals of the moves that have ended. They exclude running and queued moves.
    progress: Progress,
    is_stopping: bool,
    /// The sizes of the new replicas of all reassignments. `last_progress_ms` is when one of them last changed.
    copied: Sizes,
    last_progress_ms: u64,
}

impl Moves {
    /// Creates a scheduler. Tasks start in the given order, subject to the limits. Precondition: each partition has at
    /// most one task.
    pub(crate) fn new(tasks: Vec<Task>, limits: Limits, now_ms: u64) -> Moves {
        Moves {
            limits,
            queue: tasks.into_iter().map(Queued::new).collect(),
            returned: Vec::new(),
            active: BTreeMap::new(),
            ended: BTreeSet::new(),
            skipped: BTreeMap::new(),
            progress: Progress::default(),
            is_stopping: false,
            copied: BTreeMap::new(),
            last_progress_ms: now_ms,
        }
    }

    /// Drops the queued tasks. The following steps cancel the running moves.
    pub(crate) fn stop(&mut self) {
        self.is_stopping = true;
        self.queue.clear();
    }

    pub(crate) fn is_done(&self) -> bool {
        self.queue.is_empty() && self.active.is_empty()
    }

    /// Returns the number of queued tasks and the number of active tasks.
    pub(crate) fn unfinished(&self) -> (usize, usize) {
        (self.queue.len(), self.active.len())
    }

    /// Returns the partitions that the next view must include: the active ones, and those that may start.
    pub(crate) fn watched(&self, now_ms: u64) -> BTreeSet<TopicPartition> {
        let mut watched: BTreeSet<_> = self.active.keys().cloned().collect();
        let mut slots = self.slots();
        for Queued { task, wait, differs_since_ms, .. } in self.queue.iter().filter(|it| it.not_before_ms <= now_ms) {
            match (wait, differs_since_ms) {
                // Tasks without a leader or with unexpected replicas are unlikely to start, so they take no slot.
                (Some((Wait::NoLeader, _)), _) | (None, Some(_)) => drop(watched.insert(task.partition.clone())),
                (None, None) if slots.has_capacity(task, &self.limits) && watched.insert(task.partition.clone()) => {
                    slots.take(task);
                }
                _ => {}
            }
        }
        watched
    }

    pub(crate) fn step(&mut self, view: &View, now_ms: u64) -> Actions {
        let mut actions = Actions::default();
        self.record_progress(view, now_ms);
        self.adopt(view, now_ms);
        let round = active::Round {
            view,
            now_ms,
            limits: &self.limits,
            is_stopping: self.is_stopping,
            last_progress_ms: self.last_progress_ms,
        };
        let follow = |(partition, active): (&TopicPartition, &mut Active)| {
            Some((partition.clone(), active.follow(&round, &mut actions)?))
        };
        let ended: Vec<_> = self.active.iter_mut().filter_map(follow).collect();
        for (partition, end) in ended {
            self.end(partition, end);
        }
        let mut slots = self.slots();
        let mut returned = std::mem::take(&mut self.returned);
        returned.retain(|_| !self.is_stopping);
        for queued in returned.into_iter().map(Queued::new).chain(std::mem::take(&mut self.queue)) {
            let kept = self.begin(queued, view, now_ms, &mut slots, &mut actions);
            self.queue.extend(kept);
        }
        actions
    }

    /// Handles the controller's response to the reassignments of a round.
    pub(crate) fn on_response(&mut self, actions: &Actions, failures: &BTreeMap<TopicPartition, Error>) {
        for partition in actions.assign.keys() {
            match failures.get(partition) {
                None => self.active.get_mut(partition).into_iter().for_each(Active::accepted),
                // Later views show whether the topic was deleted or the request must be retried.
                Some(error) if error.is_retriable() || error.code == codes::UNKNOWN_SERVER_ERROR => {}
                // Failing to restore the replica order is harmless. It happens with a replica on a cordoned broker.
                Some(_) if self.active.get(partition).is_some_and(Active::is_restoring) => {}
                Some(error) => self.end(partition.clone(), End::Skipped(SkipReason::Rejected(error.message.clone()))),
            }
        }
    }

    pub(crate) fn throttled(&self) -> BTreeSet<Throttled> {
        self.active.values().flat_map(Active::throttled).collect()
    }

    pub(crate) fn waits(&self) -> BTreeMap<Wait, Vec<&TopicPartition>> {
        let mut waits: BTreeMap<Wait, Vec<&TopicPartition>> = BTreeMap::new();
        let active = self.active.iter().filter_map(|(partition, it)| Some((it.wait()?, partition)));
        let queued = self.queue.iter().filter_map(|it| Some((it.wait?.0, &it.task.partition)));
        for (wait, partition) in active.chain(queued) {
            waits.entry(wait).or_default().push(partition);
        }
        waits
    }

    pub(crate) fn progress(&self) -> Progress {
        let mut progress = self.progress;
        for active in self.active.values().filter(|it| it.is_copying()) {
            let copied = self.copied.get(&active.task.partition).map_or(0, |sizes| sizes.values().sum::<u64>());
            progress.running += 1;
            progress.bytes_copied += copied.min(active.task.bytes());
            progress.bytes_total += active.task.bytes();
        }
        for queued in self.queue.iter().filter(|it| it.task.copies()) {
            progress.queued += 1;
            progress.bytes_total += queued.task.bytes();
        }
        progress
    }

    pub(crate) fn skipped(&self) -> &BTreeMap<TopicPartition, SkipReason> {
        &self.skipped
    }

    fn record_progress(&mut self, view: &View, now_ms: u64) {
        let before = self.copied.len();
        self.copied.retain(|partition, _| view.reassignments.contains_key(partition));
        let mut has_advanced = self.copied.len() < before;
        for (partition, reassignment) in &view.reassignments {
            let known = self.copied.entry(partition.clone()).or_default();
            let seen = view.partitions.get(partition).and_then(Option::as_ref);
            for id in &reassignment.adding {
                let Some(size) = view.size(partition, *id) else { continue };
                let has_changed = known.insert(*id, size).unwrap_or(0) != size;
                // The growth of an in-sync replica is not progress: it grows with each write, even if its move is
                // stalled.
                has_advanced |= has_changed && !seen.is_some_and(|seen| seen.isr.contains(id));
            }
        }
        if has_advanced {
            self.last_progress_ms = now_ms;
        }
    }

    /// Takes over the moves that an earlier run has begun.
    fn adopt(&mut self, view: &View, now_ms: u64) {
        for partition in view.marked_reassignments() {
            if let Some(Some(seen)) = view.partitions.get(partition)
                && !self.active.contains_key(partition)
                && !self.ended.contains(partition)
            {
                self.active.insert(partition.clone(), Active::adopted(partition, seen, view, now_ms));
            }
        }
    }

    fn end(&mut self, partition: TopicPartition, end: End) {
        let Some(active) = self.active.remove(&partition) else { return };
        match end {
            End::Completed => {
                self.progress.done += usize::from(active.task.copies());
                self.progress.bytes_copied += active.task.bytes();
                self.progress.bytes_total += active.task.bytes();
                // Requeue the task for the leader election. An adopted move already has a follow-up task in the plan.
                if !active.is_adopted {
                    self.returned.push(Task { from: active.task.to.clone(), ..active.task });
                }
            }
            End::NotSent => self.returned.push(active.task),
            End::Elected => {}
            End::Gone | End::Cancelled(_) | End::Skipped(_) => {
                if active.is_adopted {
                    self.queue.retain(|it| it.task.partition != partition);
                }
                self.progress.cancelled += usize::from(matches!(end, End::Cancelled(_)));
                if let End::Skipped(skipped) | End::Cancelled(Some(skipped)) = end {
                    self.skipped.insert(partition.clone(), skipped);
                }
            }
        }
        self.ended.insert(partition);
    }

    /// Starts the task if possible. Returns it if it stays in the queue.
    fn begin(
        &mut self,
        mut queued: Queued,
        view: &View,
        now_ms: u64,
        slots: &mut Slots,
        actions: &mut Actions,
    ) -> Option<Queued> {
        let task = &mut queued.task;
        if self.active.contains_key(&task.partition) {
            queued.wait = None;
            return Some(queued);
        }
        if view.reassignments.contains_key(&task.partition) {
            return self.wait(queued, Wait::Reassignment, now_ms);
        }
        let down = task.adding().find(|id| !view.live.contains(id));
        if let Some(broker) = down {
            return self.wait(queued, Wait::BrokerDown(broker), now_ms);
        }
        let Some(seen) = view.partitions.get(&task.partition) else {
            queued.wait = queued.wait.filter(|(wait, _)| *wait == Wait::NoLeader);
            return Some(queued);
        };
        let seen = seen.as_ref().filter(|seen| seen.topic_id == task.topic_id)?;
        if seen.replicas == task.to {
            if seen.can_elect(&view.live) {
                slots.light += 1;
                actions.elect.insert(task.partition.clone());
                self.active.insert(task.partition.clone(), Active::electing(queued.task, now_ms));
            }
            return None;
        }
        if seen.replicas != task.from {
            if now_ms - *queued.differs_since_ms.get_or_insert(now_ms) >= LAG_MS {
                self.skipped.insert(queued.task.partition, SkipReason::Changed);
                return None;
            }
            queued.not_before_ms = now_ms + RETRY_MS;
            return Some(queued);
        }
        queued.differs_since_ms = None;
        task.leader = seen.leader;
        if seen.leader.is_none() {
            queued.not_before_ms = now_ms + RETRY_MS;
            return self.wait(queued, Wait::NoLeader, now_ms);
        }
        queued.wait = None;
        if !slots.has_capacity(task, &self.limits) {
            return Some(queued);
        }
        slots.take(task);
        actions.assign.insert(task.partition.clone(), task.to.clone());
        self.active.insert(task.partition.clone(), Active::sent(queued.task, seen, now_ms));
        None
    }

    /// Records why a task cannot start, and returns the task unless it has timed out. Dropping it is safe, because the
    /// next plan avoids dead brokers and leaderless partitions.
    fn wait(&mut self, mut queued: Queued, wait: Wait, now_ms: u64) -> Option<Queued> {
        let since_ms = queued.wait.filter(|(former, _)| *former == wait).map_or(now_ms, |(_, since_ms)| since_ms);
        queued.wait = Some((wait, since_ms));
        let still_since_ms = if wait == Wait::Reassignment { since_ms.max(self.last_progress_ms) } else { since_ms };
        if now_ms - still_since_ms < self.limits.stall_ms {
            return Some(queued);
        }
        if wait == Wait::Reassignment {
            self.skipped.insert(queued.task.partition, SkipReason::GivenUp(wait));
        }
        None
    }

    fn slots(&self) -> Slots {
        let mut slots = Slots::default();
        // A move that cannot copy takes no bandwidth, and must not hold up the others.
        for active in self.active.values().filter(|it| !matches!(it.wait(), Some(Wait::BrokerDown(_) | Wait::NoLeader)))
        {
            if active.is_copying() {
                slots.take(&active.task);
            } else {
                slots.light += 1;
            }
        }
        slots
    }
}

/// The numbers of active tasks, for comparison with the limits.
#[derive(Debug, Default)]
struct Slots {
    moves: usize,
    by_broker: BTreeMap<i32, usize>,
    light: usize,
}

impl Slots {
    fn has_capacity(&self, task: &Task, limits: &Limits) -> bool {
        if !task.copies() {
            return self.light < LIGHT_TASKS_MAX;
        }
        let is_free = |id: i32| self.by_broker.get(&id).is_none_or(|moves| *moves < limits.moves_per_broker);
        self.moves < limits.moves && task.adding().chain(task.leader).all(is_free)
    }

    fn take(&mut self, task: &Task) {
        if !task.copies() {
            self.light += 1;
            return;
        }
        self.moves += 1;
        task.adding().chain(task.leader).for_each(|id| *self.by_broker.entry(id).or_default() += 1);
    }
}

#[cfg(test)]
mod tests;
