//! A schedule that random faults almost never produce: a topic is undeleted from a stale replica, and the longer log
//! returns before anything is written. Meanwhile the leader is killed, the partition is moved, or the topic is deleted
//! and undeleted again.
//!
//! The random faults begin when the schedule has ended. Crashes during disk operations happen throughout.

use super::super::Run;
use super::super::network::Key;
use super::super::world::{CLIENTS, Task, World};

/// The schedule is abandoned after this time, for example if a crash has made the stale replica the leader.
const SCHEDULE_MS_MAX: u64 = 25_000;
/// The number of events between the undelete and the next write, and the time that the cluster gets after each.
const EVENTS: u64 = 3;
const EVENT_MS: u64 = 1_200;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Step {
    /// The run has no such schedule, or it is over.
    #[default]
    Done,
    Begin,
    /// The replica on `stale` is cut off, and falls behind.
    Lagging {
        key: Key,
        stale: i32,
    },
    Deleting {
        key: Key,
        stale: i32,
    },
    /// The last leader is cut off, and the other logs yield.
    Undeleting {
        key: Key,
        stale: i32,
    },
    /// The topic is restored, and `left` events are to come.
    Idle {
        topic: &'static str,
        left: u64,
        next_ms: u64,
    },
}

impl Step {
    /// Whether clients must not write now.
    pub(crate) fn holds_writes(self) -> bool {
        matches!(self, Step::Undeleting { .. } | Step::Idle { .. })
    }
}

impl World {
    pub(super) fn run_stale_schedule(&mut self) -> Run {
        while self.undelete.step != Step::Done && self.now < SCHEDULE_MS_MAX {
            self.run_for(100, 1)?;
        }
        self.undelete.step = Step::Done;
        Ok(())
    }

    /// Takes the next step, if the cluster is ready for it.
    pub(super) fn advance_stale_schedule(&mut self) {
        let next = match self.undelete.step {
            Step::Done => None,
            Step::Begin => self.isolate_follower(),
            Step::Lagging { key, stale } => self.has_fallen_behind(key, stale).then_some(Step::Deleting { key, stale }),
            Step::Deleting { key, stale } => self.delete_and_isolate_leader(key, stale),
            Step::Undeleting { key, stale } => self.undelete_from(key, stale),
            Step::Idle { topic, left, next_ms } => self.disturb(topic, left, next_ms),
        };
        if let Some(step) = next {
            self.note(0, || format!("the schedule is at {step:?}"));
            self.undelete.step = step;
        }
    }

    fn isolate(&mut self, id: i32) {
        for other in self.ids().chain([CLIENTS]) {
            self.cuts.extend([(id, other), (other, id)]);
        }
    }

    fn isolate_follower(&mut self) -> Option<Step> {
        let name = self.names_of_clients()[self.rng.below(3) as usize];
        let (key, known) = self.truth.partitions.iter().find(|(_, it)| it.topic == name && it.end > 0)?;
        let state = &known.registration;
        let stale = *state.isr.iter().rfind(|id| **id != state.leader && state.isr.len() == state.replicas.len())?;
        let key = *key;
        self.isolate(stale);
        Some(Step::Lagging { key, stale })
    }

    fn has_fallen_behind(&self, key: Key, stale: i32) -> bool {
        let (known, end) = (&self.truth.partitions[&key], self.truth.log_ends.get(&(stale, key)));
        !known.registration.isr.contains(&stale) && end.is_some_and(|(_, end)| *end < known.end)
    }

    fn delete_and_isolate_leader(&mut self, key: Key, stale: i32) -> Option<Step> {
        let Some(partitions) = self.truth.image().deleted_partitions(key.0) else {
            let name = self.truth.image().topic_name(key.0)?.to_string();
            self.delete(&name);
            return None;
        };
        self.cuts.clear();
        let keeps =
            |id: &i32| self.machines[*id as usize - 1].process.as_ref().is_some_and(|it| it.kept.contains_key(&key));
        let is_active = self.truth.image().broker(stale).is_some_and(|broker| broker.is_active());
        if !is_active || !keeps(&stale) {
            return None;
        }
        self.isolate(*partitions[0].complete.first().filter(|id| **id != stale)?);
        Some(Step::Undeleting { key, stale })
    }

    fn undelete_from(&mut self, key: Key, stale: i32) -> Option<Step> {
        let image = self.truth.image();
        let deletion = image.deletion(key.0)?.clone();
        let Some(partitions) = image.deleted_partitions(key.0) else {
            self.saw("topic restored from a stale replica");
            let topic = self.names_of_clients().into_iter().find(|name| *name == deletion.name)?;
            return Some(Step::Idle { topic, left: EVENTS, next_ms: self.now });
        };
        let keeps =
            |id: &i32| self.machines[*id as usize - 1].process.as_ref().is_none_or(|it| it.kept.contains_key(&key));
        let is_reachable = |id: &i32| *id != stale && !self.cuts.contains(&(*id, stale));
        let is_awaited =
            |id: &i32| self.cuts.contains(&(*id, stale)) && image.broker(*id).is_some_and(|it| it.is_active());
        match partitions[0].replicas.iter().copied().filter(is_reachable).find(keeps) {
            Some(other) if self.machines[other as usize - 1].process.is_some() => self.due(other, 0, 10, Task::Yield),
            Some(_) => {}
            // The controller does not give up the log of a running broker.
            None if partitions[0].complete.iter().any(is_awaited) => {}
            None => self.undelete(&deletion, true),
        }
        None
    }

    fn disturb(&mut self, topic: &'static str, left: u64, next_ms: u64) -> Option<Step> {
        let kept = self.truth.image().kept_topics_named(topic).next().cloned();
        if let Some(deletion) = kept {
            self.undelete(&deletion, true);
            return None;
        }
        let leader = self.truth.image().topic(topic)?.partition(0)?.leader;
        if self.now < next_ms {
            return None;
        }
        let Some(left) = left.checked_sub(1) else { return Some(Step::Done) };
        match self.rng.below(4) {
            0 => self.reassign_topic(topic),
            1 => self.delete(topic),
            _ if leader > 0 && self.machine(leader).process.is_some() => self.die(leader),
            _ => {}
        }
        // The broker with the longer log may miss a second undelete too.
        if left + 1 < EVENTS || !self.rng.one_in(4) {
            self.cuts.clear();
        }
        Some(Step::Idle { topic, left, next_ms: self.now + EVENT_MS })
    }
}
