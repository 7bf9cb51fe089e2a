//! Decides which requests get a fault, and which fault.
//!
//! Requests are counted for each trigger and resource. The first one gets a fault, so that the shortest test is hit.
//! After that the gaps grow about eightfold, so that a long test is not slowed down much.
//!
//! A choice depends on the seed, on the count, and on the order in which the resources first appeared. It does not depend
//! on their names, because tests often use random ones.

use crate::kinds::Settings;
use crate::trigger::{Action, CHOICES, Trigger};
use crate::{ENTRIES_MAX, Table};
use ottla_base::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// This many faults are independent of time. Later ones are at least [`SPACING_MS`] apart, because a test with hundreds
/// of topics would otherwise spend most of its time in the clients' backoff.
const UNSPACED_FAULTS: u64 = 12;
const SPACING_MS: u64 = 1000;
const DELAY_MS_MIN: u64 = 10;
const DELAY_MS_MAX: u64 = 100;

#[derive(Debug)]
pub struct Planner {
    settings: Settings,
    schedules: Table<(Trigger, String), Schedule>,
    /// The number of resources that each trigger has had. It survives a reset, so that the next test gets other faults.
    resources: BTreeMap<Trigger, u64>,
    /// The client ids whose last request of a trigger got a fault. Their next one is probably the retry.
    retrying: Table<(Trigger, String), ()>,
    /// The topics whose leaders must not move. A full set stands for all topics.
    fixed_topics: BTreeSet<String>,
    faults: u64,
    last_fault_ms: u64,
}

#[derive(Clone, Debug)]
struct Schedule {
    /// The position of the resource in the order of appearance.
    ordinal: u64,
    faults: u32,
    /// The number of requests that pass before the next fault.
    gap: u64,
}

/// A fault that is due. The caller carries out the first action that is possible, and reports the outcome to the planner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    pub actions: Vec<Action>,
    /// The length of [`Action::Delay`].
    pub delay_ms: u64,
}

impl Planner {
    pub fn new(settings: Settings) -> Planner {
        let (schedules, resources, retrying, fixed_topics) = Default::default();
        Planner { settings, schedules, resources, retrying, fixed_topics, faults: 0, last_fault_ms: 0 }
    }

    /// Counts a request, and returns its fault if one is due.
    pub fn on_request(&mut self, trigger: Trigger, resource: &str, client_id: &str, now_ms: u64) -> Option<Planned> {
        if self.retrying.remove(&(trigger, client_id.to_owned())).is_some() {
            return None;
        }
        let schedule = self.schedules.entry((trigger, resource.to_owned()), || {
            let count = self.resources.entry(trigger).or_default();
            *count += 1;
            Schedule { ordinal: *count, faults: 0, gap: 0 }
        });
        if schedule.gap > 0 {
            schedule.gap -= 1;
            return None;
        }
        if self.faults >= UNSPACED_FAULTS && now_ms < self.last_fault_ms.saturating_add(SPACING_MS) {
            return None;
        }
        let (mut planned, gap) = draw(self.settings, trigger, schedule);
        if self.fixed_topics.len() >= ENTRIES_MAX || self.fixed_topics.contains(resource) {
            planned.actions.retain(|action| *action != Action::MoveLeader);
        }
        schedule.faults += 1;
        schedule.gap = gap;
        Some(planned).filter(|planned| !planned.actions.is_empty())
    }

    /// Notes a batch without a producer id. The topic's leaders then stay, because a move could reorder such batches, and
    /// lose those with `acks` 0 or 1.
    pub fn on_plain_batch(&mut self, topic: &str) {
        self.keep_leaders(topic);
    }

    pub fn keep_leaders(&mut self, topic: &str) {
        if self.fixed_topics.len() < ENTRIES_MAX {
            self.fixed_topics.insert(topic.to_owned());
        }
    }

    pub fn on_injected(&mut self, trigger: Trigger, client_id: &str, now_ms: u64) {
        self.retrying.insert((trigger, client_id.to_owned()), ());
        self.faults += 1;
        self.last_fault_ms = now_ms;
    }

    /// Moves a fault to the next request, because none of its actions was possible.
    pub fn postpone(&mut self, trigger: Trigger, resource: &str) {
        if let Some(schedule) = self.schedules.get_mut(&(trigger, resource.to_owned())) {
            schedule.faults = schedule.faults.saturating_sub(1);
            schedule.gap = 0;
        }
    }

    /// Starts counting again, for the next test.
    pub fn reset(&mut self) {
        *self = Planner { resources: std::mem::take(&mut self.resources), ..Planner::new(self.settings) };
    }
}

/// Returns a schedule's next fault, and the gap that follows it.
fn draw(Settings { seed, kinds }: Settings, trigger: Trigger, schedule: &Schedule) -> (Planned, u64) {
    let rng_of = |seed: u64| {
        let inputs = [trigger as u64, schedule.ordinal, schedule.faults.into()];
        inputs.into_iter().fold(Rng::from_seed(seed), |mut rng, input| Rng::from_seed(rng.next_u64() ^ input))
    };
    // Five consecutive seeds share a starting point, and take the five choices in turn.
    let (seed, count) = (u64::from(seed), CHOICES as u64);
    let mut choices = trigger.choices();
    choices.rotate_left(((rng_of(!seed.div_ceil(count)).below(count) + seed) % count) as usize);
    let mut rng = rng_of(seed);
    let mut actions = Vec::new();
    for choice in choices {
        let first = rng.below(choice.len() as u64) as usize;
        for action in choice.iter().cycle().skip(first).take(choice.len()) {
            if action.is_allowed_by(kinds) && !actions.contains(action) {
                actions.push(*action);
            }
        }
    }
    let delay_ms = DELAY_MS_MIN + rng.below(DELAY_MS_MAX - DELAY_MS_MIN + 1);
    let shortest_gap = 8u64.pow(schedule.faults.min(10));
    (Planned { actions, delay_ms }, 2 * shortest_gap + rng.below(14 * shortest_gap))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::Kinds;
    use Trigger::*;

    const TRIGGERS: [Trigger; 8] =
        [PlainProduce, IdempotentProduce, Fetch, Commit, TransactionalCommit, EndTransaction, Heartbeat, Acknowledge];

    fn planner(seed: u32) -> Planner {
        Planner::new(Settings { seed, kinds: Kinds::default() })
    }

    /// Sends a request for each resource, one every millisecond, and returns the faults with their positions.
    fn faults(planner: &mut Planner, trigger: Trigger, resources: &[impl AsRef<str>]) -> Vec<(u64, Planned)> {
        let fault = |(at, resource): (u64, &str)| {
            let planned = planner.on_request(trigger, resource, "client", at)?;
            planner.on_injected(trigger, "client", at);
            Some((at, planned))
        };
        (0..).zip(resources.iter().map(AsRef::as_ref)).filter_map(fault).collect()
    }

    #[test]
    fn a_seed_repeats_its_faults_whatever_the_names() {
        let run = |seed, name| faults(&mut planner(seed), Commit, &[name; 1000]);
        assert_eq!(run(7, "a"), run(7, "b"));
        assert_ne!(run(7, "a"), run(8, "a"));
    }

    #[test]
    fn the_first_request_is_hit_and_later_ones_rarely_and_never_fatally() {
        for (seed, trigger) in (1..=100).chain([u32::MAX]).zip(TRIGGERS.into_iter().cycle()) {
            let faults = faults(&mut planner(seed), trigger, &["t"; 2000]);
            assert!(faults[0].0 == 0 && (4..=5).contains(&faults.len()), "seed {seed}: {faults:?}");
            for action in faults.iter().flat_map(|(_, planned)| &planned.actions) {
                let is_fatal = matches!(action, Action::Error(error) if !error.is_retriable());
                assert!(!is_fatal && *action != Action::Fence, "{action:?}");
            }
        }
    }

    #[test]
    fn five_seeds_try_every_choice() {
        for (first, trigger) in (1..200).step_by(5).zip(TRIGGERS.into_iter().cycle()) {
            let kinds = "default,fence".parse().unwrap();
            let action = |seed| faults(&mut Planner::new(Settings { seed, kinds }), trigger, &["t"])[0].1.actions[0];
            let tried = Vec::from_iter((first..first + 5).map(action));
            assert!(trigger.choices().iter().all(|choice| tried.iter().any(|it| choice.contains(it))), "{tried:?}");
        }
    }

    #[test]
    fn many_topics_get_spaced_faults_and_never_two_in_a_row() {
        let topics = Vec::from_iter((0..20_000).map(|n| n.to_string()));
        let mut planner = planner(1);
        let faults = faults(&mut planner, IdempotentProduce, &topics);
        assert_eq!(faults.len() as u64, UNSPACED_FAULTS + 19);
        assert!(faults.windows(2).all(|pair| pair[1].0 > pair[0].0 + 1));
        assert!(planner.schedules.iter().count() <= ENTRIES_MAX);
    }

    #[test]
    fn former_topics_do_not_restart_the_schedule_of_a_recent_one() {
        let mut planner = planner(1);
        faults(&mut planner, Fetch, &Vec::from_iter((0..ENTRIES_MAX - 100).map(|n| n.to_string())));
        let mut is_hit = |topic: &str| planner.on_request(Fetch, topic, "other", u64::MAX).is_some();
        assert!(is_hit("recent"));
        assert!((0..200).all(|n| is_hit(&format!("new-{n}"))));
        assert!(!is_hit("recent"));
    }

    #[test]
    fn only_the_chosen_kinds_are_planned() {
        let mut planner = Planner::new(Settings { seed: 1, kinds: "evict".parse().unwrap() });
        assert_eq!(faults(&mut planner, Fetch, &["t"; 100]), []);
        assert_eq!(faults(&mut planner, Commit, &["g"])[0].1.actions, [Action::Evict]);
    }

    #[test]
    fn a_leader_stays_if_its_producer_is_not_idempotent() {
        let mut planner = Planner::new(Settings { seed: 1, kinds: "leader".parse().unwrap() });
        planner.on_plain_batch("plain");
        assert_eq!(faults(&mut planner, Fetch, &["plain"; 100]), []);
        assert_eq!(faults(&mut planner, Fetch, &["other"])[0].1.actions, [Action::MoveLeader]);
    }

    #[test]
    fn a_postponed_fault_and_a_reset_hit_the_next_request() {
        let mut planner = planner(1);
        let first = planner.on_request(Fetch, "t", "client", 0).unwrap();
        planner.postpone(Fetch, "t");
        assert_eq!(faults(&mut planner, Fetch, &["t"; 3]), [(0, first)]);
        planner.reset();
        assert_eq!(faults(&mut planner, Fetch, &["t"]).len(), 1);
    }
}
