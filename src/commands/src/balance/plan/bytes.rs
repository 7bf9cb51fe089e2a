//! Balances the bytes per broker by changing which replicas the plan copies, and where it copies them to.
//!
//! This is a bounded local search that lowers the sum of the brokers' squared bytes. No step adds a copy, changes a
//! partition's spread over racks, or makes replica counts less even. A plan without copies therefore stays empty, and
//! logs that grow or shrink never cause a move.

use std::collections::HashMap;

use super::layout::Layout;

/// The most passes that the search makes. A pass tries to improve each planned copy once.
const PASSES_MAX: usize = 8;
/// The search ends after a pass that shifts at most this fraction of all bytes between brokers.
const SETTLED_FRACTION: f64 = 0.005;
/// The minimum number of candidates of each kind that a pass examines for one copy. `SAMPLES_PER_PASS_MIN` is the
/// minimum for all copies together.
const SAMPLE_MIN: usize = 8;
const SAMPLES_PER_PASS_MIN: usize = 4096;

pub(super) fn balance(layout: &mut Layout) {
    let mut search = Search::new(layout);
    for _ in 0..PASSES_MAX {
        let before = search.bytes_by_broker.clone();
        search.pass();
        let shifted: f64 = before.iter().zip(&search.bytes_by_broker).map(|(old, new)| (new - old).max(0.0)).sum();
        if shifted <= SETTLED_FRACTION * before.iter().sum::<f64>() {
            return;
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Move {
    replica: usize,
    topic: usize,
    bytes: f64,
    from: usize,
    to: usize,
}

/// A planned copy is redirected or dropped, and a replica of another partition may take its place.
#[derive(Clone, Copy, Debug)]
struct Step {
    first: Move,
    replacement: Option<Move>,
}

/// The replicas that can move, as of the start of a pass. Each list is sorted by topic.
#[derive(Debug)]
struct Candidates {
    copies: Vec<usize>,
    unmoved: Vec<usize>,
    unmoved_by_broker: Vec<Vec<usize>>,
    sample_size: usize,
}

/// The state of the local search. The sums are floats because squared sizes can overflow any integer type.
#[derive(Debug)]
struct Search<'a> {
    layout: &'a mut Layout,
    bytes_by_broker: Vec<f64>,
    count_by_broker: Vec<f64>,
    count_by_topic_and_broker: HashMap<(usize, usize), f64>,
    /// Selects where a sample starts. It changes for each copy, so that the samples cover different candidates.
    sample_seed: u64,
}

impl<'a> Search<'a> {
    fn new(layout: &'a mut Layout) -> Search<'a> {
        let mut search = Search {
            bytes_by_broker: vec![0.0; layout.broker_count()],
            count_by_broker: vec![0.0; layout.broker_count()],
            count_by_topic_and_broker: HashMap::new(),
            sample_seed: 0,
            layout,
        };
        (0..search.layout.replicas.len()).for_each(|replica| search.count(replica, 1.0));
        search
    }

    fn pass(&mut self) {
        let candidates = Candidates::new(self.layout);
        for &copy in &candidates.copies {
            self.sample_seed = self.sample_seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
            for Move { replica, to, .. } in self.best_step(copy, &candidates).into_iter().flat_map(Step::moves) {
                self.count(replica, -1.0);
                self.layout.move_to(replica, to);
                self.count(replica, 1.0);
            }
        }
    }

    fn best_step(&self, copy: usize, candidates: &Candidates) -> Option<Step> {
        let layout = &*self.layout;
        let target = layout.replicas[copy].is_new.then_some(layout.replicas[copy].broker)?;
        let (mut best, mut best_change) = (None, 0.0);
        let mut consider = |to: usize, replacement: Option<usize>| {
            let replacement = replacement.map(|replica| self.move_of(replica, target));
            let step = Step { first: self.move_of(copy, to), replacement };
            let change = step.change_of_squares(|it| it.bytes, |_, broker| broker, |it| self.bytes_by_broker[it]);
            if change < best_change && self.is_allowed(step) {
                (best, best_change) = (Some(step), change);
            }
        };
        let start = (self.sample_seed >> 33) as usize;
        let sample = |len: usize| (start..start + len.min(candidates.sample_size)).map(move |index| index % len);

        // Send the copy to another broker, or swap the targets of two copies.
        sample(layout.broker_count()).for_each(|broker| consider(broker, None));
        for list in [&candidates.copies, self.same_topic(&candidates.copies, copy)] {
            for other in sample(list.len()).map(|index| list[index]).filter(|&it| layout.replicas[it].is_new) {
                consider(layout.replicas[other].broker, Some(other));
            }
        }
        // Leave the replica on its original broker, and copy another one instead.
        for origin in layout.choices_of(copy).iter().map(|it| it.broker).filter(|&it| layout.can_shift(copy, it)) {
            let on_origin = &candidates.unmoved_by_broker[origin];
            for list in [on_origin, self.same_topic(on_origin, copy), &candidates.unmoved] {
                sample(list.len()).for_each(|index| consider(origin, Some(list[index])));
            }
        }
        best
    }

    /// Whether the step's moves are valid, and leave the replica counts at least as even, in total and per topic. The
    /// moves of a step have different partitions and targets, so each can be checked on its own.
    fn is_allowed(&self, step: Step) -> bool {
        let in_topic = |key| self.count_by_topic_and_broker.get(&key).copied().unwrap_or(0.0);
        step.change_of_squares(|_| 1.0, |_, broker| broker, |broker| self.count_by_broker[broker]) <= 0.0
            && step.moves().all(|it| self.layout.can_shift(it.replica, it.to))
            && step.change_of_squares(|_| 1.0, |it, broker| (it.topic, broker), in_topic) <= 0.0
    }

    /// Returns the part of `list` that belongs to the topic of `replica`.
    fn same_topic<'b>(&self, list: &'b [usize], replica: usize) -> &'b [usize] {
        let topic = |replica: usize| self.layout.partition_of(replica).topic;
        let rest = &list[list.partition_point(|&it| topic(it) < topic(replica))..];
        &rest[..rest.partition_point(|&it| topic(it) == topic(replica))]
    }

    fn move_of(&self, replica: usize, to: usize) -> Move {
        let partition = self.layout.partition_of(replica);
        let from = self.layout.replicas[replica].broker;
        Move { replica, topic: partition.topic, bytes: partition.size_bytes as f64, from, to }
    }

    /// Adds the replica to the sums of its broker, or subtracts it if `sign` is -1.
    fn count(&mut self, replica: usize, sign: f64) {
        let (partition, broker) = (self.layout.partition_of(replica), self.layout.replicas[replica].broker);
        self.bytes_by_broker[broker] += sign * partition.size_bytes as f64;
        self.count_by_broker[broker] += sign;
        *self.count_by_topic_and_broker.entry((partition.topic, broker)).or_default() += sign;
    }
}

impl Candidates {
    fn new(layout: &Layout) -> Candidates {
        let replicas = &layout.replicas;
        let movable =
            (0..replicas.len()).filter(|&it| !replicas[it].is_pinned && layout.is_counted[replicas[it].broker]);
        let (copies, unmoved): (Vec<_>, Vec<_>) = movable.partition(|&it| replicas[it].is_new);
        let mut unmoved_by_broker = vec![Vec::new(); layout.broker_count()];
        unmoved.iter().for_each(|&it| unmoved_by_broker[replicas[it].broker].push(it));
        // With this sample size, a pass examines each replica about twice, so it finds the few large partitions among
        // many small ones.
        let sample_size = SAMPLE_MIN.max(SAMPLES_PER_PASS_MIN.max(2 * replicas.len()) / copies.len().max(1));
        Candidates { copies, unmoved, unmoved_by_broker, sample_size }
    }
}

impl Step {
    fn moves(self) -> impl Iterator<Item = Move> {
        std::iter::once(self.first).chain(self.replacement)
    }

    /// Returns half the change that the step causes in a sum of squared loads. A negative result means more even loads.
    /// Each move shifts its `weight` from one load to another. `key` identifies a load from the move and a broker, and
    /// `sum` returns its current value.
    fn change_of_squares<K: PartialEq>(
        &self,
        weight: impl Fn(&Move) -> f64,
        key: impl Fn(&Move, usize) -> K,
        sum: impl Fn(K) -> f64,
    ) -> f64 {
        let first = &self.first;
        let change = |it: &Move, from: f64, to: f64| weight(it) * (to - from + weight(it));
        let after_first = |at: K| {
            let sign = f64::from(at == key(first, first.to)) - f64::from(at == key(first, first.from));
            sum(at) + sign * weight(first)
        };
        let second = |it: &Move| change(it, after_first(key(it, it.from)), after_first(key(it, it.to)));
        change(first, sum(key(first, first.from)), sum(key(first, first.to)))
            + self.replacement.as_ref().map_or(0.0, second)
    }
}
