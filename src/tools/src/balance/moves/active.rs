//! One partition from its request to its end: a move, its cancellation, or an election. Pure.

use super::view::{Seen, Task, View, Wait, target_of};
use super::{Actions, LAG_MS, Left, Limits, Side, Throttled};
use ottla_client::TopicPartition;

/// After so long, a request that has shown no effect is sent again.
const RESEND_MS: u64 = 3_000;
/// A throttled copy pauses for up to the 11 s over which brokers measure a rate, so a trend takes longer to show.
const TREND_MS: u64 = 15_000;

#[derive(Debug)]
pub struct Round<'a> {
    pub view: &'a View,
    pub now_ms: u64,
    pub limits: &'a Limits,
    pub is_stopping: bool,
    /// When any copy of the cluster last grew.
    pub advanced_ms: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub enum End {
    /// The partition has its replicas.
    Arrived,
    /// Or there is no more need for an election.
    Elected,
    /// The controller has not got the request.
    NotSent,
    /// The topic was deleted.
    Gone,
    /// With the reason if another plan would fare no better.
    Cancelled(Option<Left>),
    Left(Left),
}

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// It is not known whether the controller has the request.
    Sent,
    Running,
    Cancelling(Option<Left>),
    /// A cancellation leaves the replicas in another order, which is being put back.
    Restoring(Option<Left>),
    Electing,
}

#[derive(Debug)]
pub struct Active {
    pub task: Task,
    /// An earlier run has begun it.
    pub is_adopted: bool,
    phase: Phase,
    /// When the last request was sent.
    sent_ms: u64,
    /// When the partition last was as the phase expects it.
    expected_ms: u64,
    /// How many replicas were in sync before the move.
    in_sync: usize,
    /// A replica that was there before is catching up.
    is_recovering: bool,
    /// With the time at which it began.
    wait: Option<(Wait, u64)>,
    sample: Option<Sample>,
    trend: Option<Wait>,
}

/// How far the new replicas had come at one time.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at_ms: u64,
    copied_bytes: u64,
    missing_bytes: u64,
}

impl Active {
    pub fn sent(task: Task, seen: &Seen, now_ms: u64) -> Active {
        let is_recovering = seen.isr.len() < seen.replicas.len();
        Active { in_sync: seen.isr.len(), is_recovering, ..Active::new(task, Phase::Sent, now_ms) }
    }

    pub fn electing(task: Task, now_ms: u64) -> Active {
        Active::new(task, Phase::Electing, now_ms)
    }

    /// Precondition: the view has a reassignment of the partition.
    pub fn adopted(partition: &TopicPartition, seen: &Seen, view: &View, now_ms: u64) -> Active {
        let reassignment = &view.reassignments[partition];
        let from: Vec<_> =
            reassignment.replicas.iter().copied().filter(|id| !reassignment.adding.contains(id)).collect();
        let in_sync = from.iter().filter(|id| view.live.contains(*id)).count();
        let task = Task {
            partition: partition.clone(),
            topic_id: seen.topic_id,
            from,
            to: target_of(reassignment),
            leader: seen.leader,
            size_bytes: 0,
        };
        Active { in_sync, is_adopted: true, ..Active::new(task, Phase::Running, now_ms) }
    }

    fn new(task: Task, phase: Phase, now_ms: u64) -> Active {
        Active {
            task,
            is_adopted: false,
            phase,
            sent_ms: now_ms,
            expected_ms: now_ms,
            in_sync: 0,
            is_recovering: false,
            wait: None,
            sample: None,
            trend: None,
        }
    }

    pub fn accepted(&mut self) {
        if self.phase == Phase::Sent {
            self.phase = Phase::Running;
        }
    }

    pub fn is_copying(&self) -> bool {
        self.task.copies() && matches!(self.phase, Phase::Sent | Phase::Running | Phase::Cancelling(_))
    }

    pub fn is_restoring(&self) -> bool {
        matches!(self.phase, Phase::Restoring(_))
    }

    pub fn wait(&self) -> Option<Wait> {
        self.wait.map(|(wait, _)| wait)
    }

    /// A leader's throttle holds back every follower that is out of sync, so it is lifted while an old one catches up.
    pub fn throttled(&self) -> Vec<Throttled> {
        let followers = self.task.adding().map(|id| (Side::Follower, id));
        let leader = self.task.leader.filter(|_| !self.is_recovering).map(|id| (Side::Leader, id));
        let throttled = |(side, broker)| Throttled { partition: self.task.partition.clone(), side, broker };
        followers.chain(leader).filter(|_| self.is_copying()).map(throttled).collect()
    }

    pub fn follow(&mut self, round: &Round, actions: &mut Actions) -> Option<End> {
        let seen = round.view.partitions.get(&self.task.partition)?;
        let Some(seen) = seen.as_ref().filter(|seen| seen.topic_id == self.task.topic_id) else {
            return Some(End::Gone);
        };
        if self.phase == Phase::Electing {
            return self.elect(seen, round, actions);
        }
        match round.view.reassignments.get(&self.task.partition).map(target_of) {
            // It has ended between the two requests of this view.
            Some(target) if target == self.task.to && seen.replicas == target => None,
            Some(target) if target == self.task.to => self.run(seen, round, actions),
            Some(_) => Some(End::Left(Left::Changed)),
            None if seen.replicas == self.task.to => Some(End::Arrived),
            None => self.settle(seen, round, actions),
        }
    }

    fn elect(&mut self, seen: &Seen, round: &Round, actions: &mut Actions) -> Option<End> {
        if round.is_stopping || seen.replicas != self.task.to || !seen.can_elect(&round.view.live) {
            return Some(End::Elected);
        }
        if round.now_ms - self.expected_ms >= LAG_MS {
            return Some(End::Left(Left::NotElected));
        }
        if self.is_time_to_resend(round.now_ms) {
            actions.elect.insert(self.task.partition.clone());
        }
        None
    }

    /// The cluster shows the move.
    fn run(&mut self, seen: &Seen, round: &Round, actions: &mut Actions) -> Option<End> {
        let (view, now_ms) = (round.view, round.now_ms);
        self.accepted();
        self.expected_ms = now_ms;
        self.task.leader = seen.leader;
        self.is_recovering = self.task.from.iter().any(|id| view.live.contains(id) && !seen.isr.contains(id));
        let wait = self.why_it_waits(seen, round);
        let since_ms = self.wait.filter(|(former, _)| Some(*former) == wait).map_or(now_ms, |(_, since_ms)| since_ms);
        self.wait = wait.map(|wait| (wait, since_ms));
        let has_stalled = |since_ms: u64| now_ms - since_ms >= round.limits.stall_ms;
        let left = match (&self.phase, wait) {
            (Phase::Cancelling(left), _) => left.clone(),
            (Phase::Restoring(_), _) => return None,
            _ if round.is_stopping || self.task.adding().any(|id| round.limits.drain.contains(&id)) => None,
            (_, Some(Wait::NoLeader | Wait::BrokerDown(_))) if has_stalled(since_ms) => None,
            // While other copies grow, they may be what takes the whole rate.
            (_, Some(wait @ (Wait::Stalled(_) | Wait::OutOfSync(_))))
                if has_stalled(since_ms.max(round.advanced_ms)) =>
            {
                Some(Left::GivenUp(wait))
            }
            _ => return None,
        };
        if matches!(self.phase, Phase::Cancelling(_)) && !self.is_time_to_resend(now_ms) {
            return None;
        }
        if !self.can_cancel(seen, round.is_stopping) {
            return Some(End::Left(Left::GoesOn));
        }
        (self.phase, self.sent_ms) = (Phase::Cancelling(left), now_ms);
        actions.cancel.insert(self.task.partition.clone());
        None
    }

    /// Without an old replica in sync, a cancellation is refused, or is an unclean election.
    ///
    /// A new replica that is in sync in place of an old one may be what `min.insync.replicas` needs. It is given up
    /// only for a move that cannot end, and never if that leaves a single copy.
    fn can_cancel(&self, seen: &Seen, is_stopping: bool) -> bool {
        let staying = seen.isr.iter().filter(|id| self.task.from.contains(*id)).count();
        let costs_nothing = staying == seen.isr.len() || staying == self.task.from.len();
        let is_as_before = staying >= self.in_sync.max(2);
        seen.leader.is_some() && staying > 0 && (costs_nothing || (is_as_before && !is_stopping))
    }

    fn why_it_waits(&mut self, seen: &Seen, round: &Round) -> Option<Wait> {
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
            let lacking = self.task.to.iter().find(|id| !seen.isr.contains(*id));
            return lacking.filter(|_| round.now_ms - self.sent_ms >= RESEND_MS).map(|id| Wait::OutOfSync(*id));
        };
        if let Some(size) = round.view.size(&self.task.partition, leader) {
            self.task.size_bytes = size;
            // A broker that could not create its replica tells no size.
            let copied_bytes = round.view.copied(&self.task.partition, &behind).unwrap_or(0);
            let missing_bytes = size.saturating_mul(behind.len() as u64).saturating_sub(copied_bytes);
            self.judge(Sample { at_ms: round.now_ms, copied_bytes, missing_bytes }, first, round.advanced_ms);
        }
        self.trend
    }

    fn judge(&mut self, now: Sample, broker: i32, advanced_ms: u64) {
        let then = *self.sample.get_or_insert(now);
        if now.at_ms - then.at_ms < TREND_MS {
            return;
        }
        self.sample = Some(now);
        // Under a low rate, copies take turns.
        let is_outrun = now.missing_bytes > then.missing_bytes && advanced_ms > then.at_ms;
        self.trend = if now.copied_bytes == then.copied_bytes && !is_outrun {
            Some(Wait::Stalled(broker))
        } else {
            (now.missing_bytes >= then.missing_bytes).then_some(Wait::FallsBehind)
        };
    }

    /// The cluster shows neither the move nor its result.
    fn settle(&mut self, seen: &Seen, round: &Round, actions: &mut Actions) -> Option<End> {
        let Task { partition, from, to, .. } = &self.task;
        let mut removing: Vec<i32> = from.iter().copied().filter(|id| !to.contains(id)).collect();
        removing.sort_unstable();
        let during = [to.as_slice(), &removing].concat();
        let cancelled: Vec<i32> = during.iter().copied().filter(|id| from.contains(id)).collect();
        let is_as_before = seen.replicas == *from;
        let waited_ms = round.now_ms - self.expected_ms;
        self.wait = None;
        match &self.phase {
            Phase::Cancelling(left) | Phase::Restoring(left) if is_as_before => Some(End::Cancelled(left.clone())),
            Phase::Cancelling(left) if seen.replicas == cancelled => {
                actions.assign.insert(partition.clone(), from.clone());
                (self.phase, self.expected_ms) = (Phase::Restoring(left.clone()), round.now_ms);
                None
            }
            Phase::Restoring(left) => (waited_ms >= RESEND_MS).then(|| End::Cancelled(left.clone())),
            Phase::Sent if is_as_before => (waited_ms >= RESEND_MS).then_some(End::NotSent),
            _ if (is_as_before || seen.replicas == during) && waited_ms < LAG_MS => None,
            _ => Some(End::Left(Left::Changed)),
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
