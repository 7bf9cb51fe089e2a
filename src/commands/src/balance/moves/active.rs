//! The state machine of one partition's move, cancellation or leader election. Pure.

use super::view::{PartitionState, Task, View, Wait, target_of};
use super::{Actions, LAG_MS, Limits, Side, SkipReason, Throttled};
use ottla_client::TopicPartition;

/// A request that has had no visible effect is retried after this time.
const RESEND_MS: u64 = 3_000;
/// The interval over which a copy's progress is judged. It must exceed the 11 s over which brokers measure a rate,
/// because a throttled copy can pause for that long.
const TREND_MS: u64 = 15_000;

#[derive(Debug)]
pub(crate) struct Round<'a> {
    pub view: &'a View,
    pub now_ms: u64,
    pub limits: &'a Limits,
    pub is_stopping: bool,
    /// The last time that any copy in the cluster made progress.
    pub last_progress_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The partition has reached its target replicas.
    Completed,
    /// The preferred leader was elected, or the election is no longer needed.
    Elected,
    /// The controller did not receive the request.
    NotSent,
    /// The topic was deleted.
    Gone,
    /// The move was cancelled. A reason is given if later plans should skip the partition.
    Cancelled(Option<SkipReason>),
    Skipped(SkipReason),
}

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// The request was sent, but the controller has not confirmed it.
    Sent,
    Running,
    Cancelling(Option<SkipReason>),
    /// The cancellation changed the order of the replicas, and the original order is being restored.
    Restoring(Option<SkipReason>),
    Electing,
}

#[derive(Debug)]
pub(crate) struct Active {
    pub task: Task,
    /// Whether an earlier run started this move.
    pub is_adopted: bool,
    phase: Phase,
    /// When the last request was sent.
    sent_ms: u64,
    /// The last time that the partition's state matched the phase.
    expected_ms: u64,
    /// How many replicas were in sync before the move.
    isr_size: usize,
    /// Whether one of the original replicas is catching up.
    is_recovering: bool,
    /// Why the move is waiting, and since when.
    wait: Option<(Wait, u64)>,
    sample: Option<Sample>,
    trend: Option<Wait>,
}

/// The progress of the new replicas at one point in time.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at_ms: u64,
    copied_bytes: u64,
    missing_bytes: u64,
}

impl Active {
    pub(crate) fn sent(task: Task, seen: &PartitionState, now_ms: u64) -> Active {
        let is_recovering = seen.isr.len() < seen.replicas.len();
        Active { isr_size: seen.isr.len(), is_recovering, ..Active::new(task, Phase::Sent, now_ms) }
    }

    pub(crate) fn electing(task: Task, now_ms: u64) -> Active {
        Active::new(task, Phase::Electing, now_ms)
    }

    /// Takes over a move that an earlier run started. Precondition: the view has a reassignment of the partition.
    pub(crate) fn adopted(partition: &TopicPartition, seen: &PartitionState, view: &View, now_ms: u64) -> Active {
        let reassignment = &view.reassignments[partition];
        let from: Vec<_> =
            reassignment.replicas.iter().copied().filter(|id| !reassignment.adding.contains(id)).collect();
        let isr_size = from.iter().filter(|id| view.live.contains(*id)).count();
        let task = Task {
            partition: partition.clone(),
            topic_id: seen.topic_id,
            from,
            to: target_of(reassignment),
            leader: seen.leader,
            size_bytes: 0,
        };
        Active { isr_size, is_adopted: true, ..Active::new(task, Phase::Running, now_ms) }
    }

    fn new(task: Task, phase: Phase, now_ms: u64) -> Active {
        Active {
            task,
            is_adopted: false,
            phase,
            sent_ms: now_ms,
            expected_ms: now_ms,
            isr_size: 0,
            is_recovering: false,
            wait: None,
            sample: None,
            trend: None,
        }
    }

    pub(crate) fn accepted(&mut self) {
        if self.phase == Phase::Sent {
            self.phase = Phase::Running;
        }
    }

    pub(crate) fn is_copying(&self) -> bool {
        self.task.copies() && matches!(self.phase, Phase::Sent | Phase::Running | Phase::Cancelling(_))
    }

    pub(crate) fn is_restoring(&self) -> bool {
        matches!(self.phase, Phase::Restoring(_))
    }

    pub(crate) fn wait(&self) -> Option<Wait> {
        self.wait.map(|(wait, _)| wait)
    }

    /// Returns the replicas to throttle. A leader throttle slows every out-of-sync follower, so it is lifted while an
    /// original replica catches up.
    pub(crate) fn throttled(&self) -> Vec<Throttled> {
        let followers = self.task.adding().map(|id| (Side::Follower, id));
        let leader = self.task.leader.filter(|_| !self.is_recovering).map(|id| (Side::Leader, id));
        let throttled = |(side, broker)| Throttled { partition: self.task.partition.clone(), side, broker };
        followers.chain(leader).filter(|_| self.is_copying()).map(throttled).collect()
    }

    /// Advances the state machine by one round, and adds any requests to `actions`. Returns the outcome once the task
    /// has ended.
    pub(crate) fn follow(&mut self, round: &Round, actions: &mut Actions) -> Option<End> {
        let seen = round.view.partitions.get(&self.task.partition)?;
        let Some(seen) = seen.as_ref().filter(|seen| seen.topic_id == self.task.topic_id) else {
            return Some(End::Gone);
        };
        if self.phase == Phase::Electing {
            return self.elect(seen, round, actions);
        }
        match round.view.reassignments.get(&self.task.partition).map(target_of) {
            // The move completed between the two requests that built this view.
            Some(target) if target == self.task.to && seen.replicas == target => None,
            Some(target) if target == self.task.to => self.run(seen, round, actions),
            Some(_) => Some(End::Skipped(SkipReason::Changed)),
            None if seen.replicas == self.task.to => Some(End::Completed),
            None => self.settle(seen, round, actions),
        }
    }

    fn elect(&mut self, seen: &PartitionState, round: &Round, actions: &mut Actions) -> Option<End> {
        if round.is_stopping || seen.replicas != self.task.to || !seen.can_elect(&round.view.live) {
            return Some(End::Elected);
        }
        if round.now_ms - self.expected_ms >= LAG_MS {
            return Some(End::Skipped(SkipReason::NotElected));
        }
        if self.is_time_to_resend(round.now_ms) {
            actions.elect.insert(self.task.partition.clone());
        }
        None
    }

    /// Handles a view in which the reassignment is in progress.
    fn run(&mut self, seen: &PartitionState, round: &Round, actions: &mut Actions) -> Option<End> {
        let (view, now_ms) = (round.view, round.now_ms);
        self.accepted();
        self.expected_ms = now_ms;
        self.task.leader = seen.leader;
        self.is_recovering = self.task.from.iter().any(|id| view.live.contains(id) && !seen.isr.contains(id));
        let wait = self.wait_reason(seen, round);
        let since_ms = self.wait.filter(|(former, _)| Some(*former) == wait).map_or(now_ms, |(_, since_ms)| since_ms);
        self.wait = wait.map(|wait| (wait, since_ms));
        let has_stalled = |since_ms: u64| now_ms - since_ms >= round.limits.stall_ms;
        let skipped = match (&self.phase, wait) {
            (Phase::Cancelling(skipped), _) => skipped.clone(),
            (Phase::Restoring(_), _) => return None,
            _ if round.is_stopping || self.task.adding().any(|id| round.limits.drain.contains(&id)) => None,
            (_, Some(Wait::NoLeader | Wait::BrokerDown(_))) if has_stalled(since_ms) => None,
            // The timeout restarts whenever any copy makes progress, because other copies may be using up the throttle.
            (_, Some(wait @ (Wait::Stalled(_) | Wait::OutOfSync(_))))
                if has_stalled(since_ms.max(round.last_progress_ms)) =>
            {
                Some(SkipReason::GivenUp(wait))
            }
            _ => return None,
        };
        if matches!(self.phase, Phase::Cancelling(_)) && !self.is_time_to_resend(now_ms) {
            return None;
        }
        if !self.can_cancel(seen, round.is_stopping) {
            return Some(End::Skipped(SkipReason::StillRunning));
        }
        (self.phase, self.sent_ms) = (Phase::Cancelling(skipped), now_ms);
        actions.cancel.insert(self.task.partition.clone());
        None
    }

    /// Whether the move can be cancelled safely. If no original replica is in the ISR, a cancellation is rejected or
    /// causes an unclean election.
    ///
    /// A new replica that has replaced an original one in the ISR may be needed for `min.insync.replicas`. It is
    /// dropped only if the move cannot complete, and never if that leaves a single in-sync replica.
    fn can_cancel(&self, seen: &PartitionState, is_stopping: bool) -> bool {
        let staying = seen.isr.iter().filter(|id| self.task.from.contains(*id)).count();
        let costs_nothing = staying == seen.isr.len() || staying == self.task.from.len();
        let is_as_before = staying >= self.isr_size.max(2);
        seen.leader.is_some() && staying > 0 && (costs_nothing || (is_as_before && !is_stopping))
    }

    fn wait_reason(&mut self, seen: &PartitionState, round: &Round) -> Option<Wait> {
        let Some(leader) = seen.leader else {
            (self.sample, self.trend) = (None, None);
            return Some(Wait::NoLeader);
        };
        let behind: Vec<i32> = self.task.adding().filter(|id| !seen.isr.contains(id)).collect();
        if let Some(id) = behind.iter().find(|id| !round.view.live.contains(*id)) {
            (self.sample, self.trend) = (None, None);
            return Some(Wait::BrokerDown(*id));
        }
        let Some(&first) = behind.first() else {
            let out_of_sync = self.task.to.iter().find(|id| !seen.isr.contains(*id));
            return out_of_sync.filter(|_| round.now_ms - self.sent_ms >= RESEND_MS).map(|id| Wait::OutOfSync(*id));
        };
        if let Some(size) = round.view.size(&self.task.partition, leader) {
            self.task.size_bytes = size;
            // A broker that could not create its replica reports no size.
            let copied_bytes = round.view.copied(&self.task.partition, &behind).unwrap_or(0);
            let missing_bytes = size.saturating_mul(behind.len() as u64).saturating_sub(copied_bytes);
            self.update_trend(
                Sample { at_ms: round.now_ms, copied_bytes, missing_bytes },
                first,
                round.last_progress_ms,
            );
        }
        self.trend
    }

    fn update_trend(&mut self, now: Sample, broker: i32, last_progress_ms: u64) {
        let then = *self.sample.get_or_insert(now);
        if now.at_ms - then.at_ms < TREND_MS {
            return;
        }
        self.sample = Some(now);
        // With a low throttle, copies take turns, so one that has not grown is not necessarily stalled.
        let is_outrun = now.missing_bytes > then.missing_bytes && last_progress_ms > then.at_ms;
        self.trend = if now.copied_bytes == then.copied_bytes && !is_outrun {
            Some(Wait::Stalled(broker))
        } else {
            (now.missing_bytes >= then.missing_bytes).then_some(Wait::FallsBehind)
        };
    }

    /// Handles a view that shows neither the reassignment nor its result.
    fn settle(&mut self, seen: &PartitionState, round: &Round, actions: &mut Actions) -> Option<End> {
        let Task { partition, from, to, .. } = &self.task;
        let mut removing: Vec<i32> = from.iter().copied().filter(|id| !to.contains(id)).collect();
        removing.sort_unstable();
        let during = [to.as_slice(), &removing].concat();
        let cancelled: Vec<i32> = during.iter().copied().filter(|id| from.contains(id)).collect();
        let is_as_before = seen.replicas == *from;
        let waited_ms = round.now_ms - self.expected_ms;
        self.wait = None;
        match &self.phase {
            Phase::Cancelling(skipped) | Phase::Restoring(skipped) if is_as_before => {
                Some(End::Cancelled(skipped.clone()))
            }
            Phase::Cancelling(skipped) if seen.replicas == cancelled => {
                actions.assign.insert(partition.clone(), from.clone());
                (self.phase, self.expected_ms) = (Phase::Restoring(skipped.clone()), round.now_ms);
                None
            }
            Phase::Restoring(skipped) => (waited_ms >= RESEND_MS).then(|| End::Cancelled(skipped.clone())),
            Phase::Sent if is_as_before => (waited_ms >= RESEND_MS).then_some(End::NotSent),
            _ if (is_as_before || seen.replicas == during) && waited_ms < LAG_MS => None,
            _ => Some(End::Skipped(SkipReason::Changed)),
        }
    }

    fn is_time_to_resend(&mut self, now_ms: u64) -> bool {
        let is_time = now_ms - self.sent_ms >= RESEND_MS;
        if is_time {
            self.sent_ms = now_ms;
        }
        is_time
    }
}
