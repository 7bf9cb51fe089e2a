//! The assignor `uniform` for members that subscribe to different topics, as in Kafka's
//! `UniformHeterogeneousAssignmentBuilder`. Members and topics are identified by their indexes. A member's *load* is
//! the number of partitions that it has, of all topics.
//!
//! 1. The topics are sorted: most partitions per subscriber first, then fewest subscribers, then by id.
//! 2. Each partition without an owner goes to the subscriber with the lowest load.
//! 3. Topic by topic, partitions move from the highest loads to the lowest, until a full round moves nothing.

use super::{Subscriber, Topic, sorted};
use std::collections::HashMap;

/// The most rounds of balancing over all topics. The balancing may end while partitions would still move.
const ROUNDS_MAX: usize = 16;

pub(super) fn assign(members: &[Subscriber<'_>], topics: &mut [Topic]) {
    let mut loads = vec![0; members.len()];
    topics.iter().flat_map(|topic| &topic.owners).flatten().for_each(|owner| loads[*owner] += 1);
    let order = sorted((0..topics.len()).collect(), &|one, other| {
        let one = &topics[one];
        let other = &topics[other];
        // Cross-multiplying compares the partitions per subscriber without a division.
        let share = |of: &Topic, by: &Topic| of.owners.len() * subscribers(by).len();
        // Java compares the halves of an id as signed numbers.
        let signed = |topic: &Topic| (topic.id.as_u64_pair().0.cast_signed(), topic.id.as_u64_pair().1.cast_signed());
        let by_subscribers = subscribers(one).len().cmp(&subscribers(other).len());
        share(other, one).cmp(&share(one, other)).then(by_subscribers).then(signed(one).cmp(&signed(other)))
    });
    for &at in &order {
        if topics[at].owners.iter().all(Option::is_some) {
            continue;
        }
        let mut ranking = Ranking::new(&topics[at], &loads);
        for owner in topics[at].owners.iter_mut().filter(|owner| owner.is_none()) {
            let member = *owner.insert(ranking.next_lightest(&loads));
            loads[member] += 1;
        }
    }
    let movable: Vec<usize> = order.into_iter().filter(|at| subscribers(&topics[*at]).len() > 1).collect();
    let mut last_changed = None;
    for &at in movable.iter().cycle().take(ROUNDS_MAX * movable.len()) {
        if last_changed == Some(at) {
            break;
        }
        if even_out(&mut topics[at], &mut loads) || last_changed.is_none() {
            last_changed = Some(at);
        }
    }
}

fn subscribers(topic: &Topic) -> &[usize] {
    topic.subscribers.as_deref().unwrap_or_default()
}

/// Balances one topic among its subscribers, and returns whether a partition has moved.
fn even_out(topic: &mut Topic, loads: &mut [isize]) -> bool {
    // This check comes before the ranking, which sorts: most topics are balanced already.
    let of_subscribers = || subscribers(topic).iter().map(|member| loads[*member]);
    if of_subscribers().max().zip(of_subscribers().min()).is_none_or(|(most, least)| most - least <= 1) {
        return false;
    }
    let mut ranking = Ranking::new(topic, loads);
    let mut held: HashMap<usize, Vec<usize>> = HashMap::new();
    for (partition, owner) in topic.owners.iter().enumerate() {
        held.entry(owner.unwrap_or(usize::MAX)).or_default().push(partition);
    }
    let mut has_moved = false;
    while !ranking.is_even() {
        let (from, partition) = loop {
            let Some(from) = ranking.next_heaviest(loads) else { return has_moved };
            match held.get_mut(&from).and_then(Vec::pop) {
                Some(partition) => break (from, partition),
                None => ranking.leave_out_last_heaviest(),
            }
        };
        let to = ranking.next_lightest(loads);
        if ranking.is_even() {
            break;
        }
        topic.owners[partition] = Some(to);
        loads[from] -= 1;
        loads[to] += 1;
        has_moved = true;
    }
    has_moved
}

/// The subscribers of a topic, sorted by load (the number of assigned partitions). A cursor at each end iterates over a
/// run of equally loaded members. After each pass, the run is extended by the members whose load it has now reached.
struct Ranking {
    members: Vec<usize>,
    /// `members[..light_end]` is the run of the least loaded members, and `light_next` is the index of the next to
    /// return.
    light_end: usize,
    light_next: usize,
    light_load: isize,
    /// The run of the most loaded members. It is iterated backwards: the next member is at `heavy_next - 1`.
    heavy: std::ops::Range<usize>,
    heavy_next: usize,
    heavy_load: isize,
}

impl Ranking {
    fn new(topic: &Topic, loads: &[isize]) -> Ranking {
        let members = sorted(subscribers(topic).to_vec(), &|one, other| loads[one].cmp(&loads[other]));
        let load = |member: Option<&usize>| member.map_or(0, |member| loads[*member]);
        let count = members.len();
        let light_load = load(members.first()) - 1;
        let heavy_load = load(members.last()) + 1;
        Ranking { members, light_end: 0, light_next: 0, light_load, heavy: count..count, heavy_next: count, heavy_load }
    }

    fn is_even(&self) -> bool {
        self.heavy_load - self.light_load <= 1
    }

    fn next_lightest(&mut self, loads: &[isize]) -> usize {
        if self.light_next >= self.light_end {
            self.light_load += 1;
            while self.members.get(self.light_end).is_some_and(|member| loads[*member] == self.light_load) {
                self.light_end += 1;
            }
            self.light_next = 0;
        }
        self.light_next += 1;
        self.members[self.light_next - 1]
    }

    fn next_heaviest(&mut self, loads: &[isize]) -> Option<usize> {
        if self.heavy_next <= self.heavy.start {
            let load_before = |at: usize| Some(loads[self.members[at.checked_sub(1)?]]);
            self.heavy_load =
                load_before(self.heavy.start).filter(|_| self.heavy.is_empty()).unwrap_or(self.heavy_load - 1);
            while load_before(self.heavy.start) == Some(self.heavy_load) {
                self.heavy.start -= 1;
            }
            self.heavy_next = self.heavy.end;
        }
        self.heavy_next = self.heavy_next.checked_sub(1)?;
        Some(self.members[self.heavy_next])
    }

    /// Leaves out the member that `next_heaviest` has just returned, which has no partition of this topic to give.
    fn leave_out_last_heaviest(&mut self) {
        self.heavy.end -= 1;
        self.members.swap(self.heavy_next, self.heavy.end);
    }
}
