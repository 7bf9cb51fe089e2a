//! Scores the planner's goals, and checks optimality in two simple ways that share no code with it. Disks are ignored.

use std::collections::BTreeMap;

use super::*;

/// A problem in which each partition chooses some brokers: for its replicas, or one as its preferred leader.
pub(super) struct Assignment<'a> {
    case: &'a Case,
    partitions: Vec<Constraints>,
}

struct Constraints {
    /// The topic's index.
    topic: usize,
    before: Vec<i32>,
    required: Vec<i32>,
    allowed: Vec<i32>,
}

/// How well a layout meets the planner's goals. Scores are compared lexicographically, and lower is better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// The number of racks that partitions have lost against the policy.
    pub lost_racks: i64,
    pub on_drained: i64,
    pub on_dead: i64,
    pub rack_squares: i64,
    pub topic_squares: i64,
    pub total_squares: i64,
    pub changes: i64,
}

impl<'a> Assignment<'a> {
    pub(crate) fn of_replicas(case: &'a Case) -> Assignment<'a> {
        let has_racks = case.brokers.iter().any(|broker| broker.rack.is_some());
        Assignment::new(case, |_, partition| {
            let brokers = || partition.replicas.iter().map(|&id| case.broker(id));
            let has_replica_in_unknown_rack =
                has_racks && brokers().any(|broker| is_expected_back(broker) && broker.rack.is_none());
            let is_frozen = !partition.has_leader || (has_replica_in_unknown_rack && !case.policy.allow_fewer_racks);
            let is_drain_only = has_replica_in_unknown_rack || case.is_drain_only();
            let required = brokers().filter(|it| is_frozen || is_expected_back(it) || (is_drain_only && !it.drain));
            let allowed = case.brokers.iter().filter(|it| is_open(it) || partition.replicas.contains(&it.id));
            (partition.replicas.clone(), required.map(|it| it.id).collect(), allowed.map(|it| it.id).collect())
        })
    }

    pub(crate) fn of_leaders(case: &'a Case, after: &Case) -> Assignment<'a> {
        Assignment::new(case, |index, partition| {
            let leader = partition.replicas[0];
            let list = &after.partitions[index].replicas;
            let mut allowed: Vec<i32> = list.iter().copied().filter(|&id| is_counted(case.broker(id))).collect();
            let is_out_of_scope = case.is_drain_only() && !case.broker(leader).drain;
            if !partition.has_leader || is_out_of_scope || is_expected_back(case.broker(leader)) || allowed.is_empty() {
                allowed = vec![leader];
            }
            (vec![leader], Vec::new(), allowed)
        })
    }

    fn new(case: &'a Case, lists: impl Fn(usize, &Partition) -> (Vec<i32>, Vec<i32>, Vec<i32>)) -> Assignment<'a> {
        let mut topics = BTreeMap::new();
        let partitions = case.partitions.iter().enumerate().map(|(index, partition)| {
            let (before, required, allowed) = lists(index, partition);
            let next = topics.len();
            Constraints { topic: *topics.entry(&partition.topic).or_insert(next), before, required, allowed }
        });
        Assignment { case, partitions: partitions.collect() }
    }

    pub(crate) fn score(&self, chosen: &[&[i32]]) -> Score {
        let mut score = Score::default();
        let mut cells = vec![0; self.node_count()];
        for (partition, list) in self.partitions.iter().zip(chosen) {
            self.add_own_score(partition, list, &mut score);
            for &id in list.iter().filter(|&&id| is_counted(self.case.broker(id))) {
                cells[self.cell(partition.topic, id)] += 1;
                cells[id as usize] += 1;
            }
        }
        let (brokers, cells) = cells.split_at(self.cell(0, 1));
        score.topic_squares = cells.iter().map(|count| count * count).sum();
        score.total_squares = brokers.iter().map(|count| count * count).sum();
        score
    }

    /// Adds the part of the score that does not depend on other partitions.
    fn add_own_score(&self, partition: &Constraints, list: &[i32], score: &mut Score) {
        if !self.case.policy.allow_fewer_racks {
            score.lost_racks +=
                self.case.rack_count(&partition.before).saturating_sub(self.case.rack_count(list)) as i64;
        }
        for broker in list.iter().map(|&id| self.case.broker(id)) {
            score.on_drained += i64::from(broker.drain);
            score.on_dead += i64::from(!broker.alive);
            score.rack_squares +=
                list.iter().filter(|&&id| self.case.rack(id) == self.case.rack(broker.id)).count() as i64;
            score.changes += i64::from(!partition.before.contains(&broker.id));
        }
    }

    /// Returns the graph node for a topic's replicas on a broker. Node 0 is the root, each broker's node is its id, and
    /// these per-topic nodes follow.
    fn cell(&self, topic: usize, id: i32) -> usize {
        (topic + 1) * self.case.brokers.len() + id as usize
    }

    fn node_count(&self) -> usize {
        self.cell(self.topic_count(), 1)
    }

    fn topic_count(&self) -> usize {
        self.partitions.iter().map(|partition| partition.topic + 1).max().unwrap_or(0)
    }

    /// Returns the best score, found by trying every layout.
    pub(crate) fn best_score(&self) -> Score {
        let lists: Vec<Vec<Vec<i32>>> = self.partitions.iter().map(Constraints::all_lists).collect();
        let layout = |mut number: usize| {
            let digit = |lists: &'_ Vec<Vec<i32>>| {
                let digit = number % lists.len();
                number /= lists.len();
                digit
            };
            Vec::from_iter(lists.iter().map(digit).zip(&lists).map(|(digit, lists)| lists[digit].as_slice()))
        };
        (0..lists.iter().map(Vec::len).product()).map(|number| self.score(&layout(number))).min().unwrap()
    }

    /// Whether Bellman-Ford finds a negative cycle in the graph of all single moves. An optimum has none.
    pub(crate) fn has_better_cycle(&self, chosen: &[&[i32]]) -> bool {
        let edges = self.edges(chosen);
        let mut distances = vec![0; self.node_count()];
        (0..=distances.len()).all(|_| {
            let mut has_changed = false;
            for &(from, to, cost) in &edges {
                has_changed |= distances[from] + cost < distances[to];
                distances[to] = distances[to].min(distances[from] + cost);
            }
            has_changed
        })
    }

    fn edges(&self, chosen: &[&[i32]]) -> Vec<(usize, usize, i128)> {
        let mut edges = Vec::new();
        let mut counts = vec![0; self.node_count()];
        for (partition, list) in self.partitions.iter().zip(chosen) {
            let cost = |list: &[i32]| {
                let mut score = Score::default();
                self.add_own_score(partition, list, &mut score);
                score.weight()
            };
            let present = cost(list);
            for (place, &from) in list.iter().enumerate() {
                counts[self.cell(partition.topic, from)] += 1;
                counts[from as usize] += 1;
                for &to in
                    partition.allowed.iter().filter(|to| !list.contains(to) && !partition.required.contains(&from))
                {
                    let mut moved = list.to_vec();
                    moved[place] = to;
                    edges.push((
                        self.cell(partition.topic, from),
                        self.cell(partition.topic, to),
                        cost(&moved) - present,
                    ));
                }
            }
        }
        for broker in &self.case.brokers {
            let unit = i64::from(is_counted(broker));
            let mut link = |node: usize, parent: usize, unit: Score| {
                edges.push((node, parent, (2 * counts[node] + 1) * unit.weight()));
                edges.push((parent, node, (1 - 2 * counts[node]) * unit.weight()));
            };
            link(broker.id as usize, 0, Score { total_squares: unit, ..Score::default() });
            for topic in 0..self.topic_count() {
                link(
                    self.cell(topic, broker.id),
                    broker.id as usize,
                    Score { topic_squares: unit, ..Score::default() },
                );
            }
        }
        edges
    }
}

impl Constraints {
    fn all_lists(&self) -> Vec<Vec<i32>> {
        let subset = |bits: u32| {
            let members = self.allowed.iter().enumerate().filter(|(place, _)| bits & (1 << place) != 0);
            members.map(|(_, &id)| id).collect::<Vec<i32>>()
        };
        let lists = (0..1 << self.allowed.len()).map(subset);
        lists
            .filter(|list| list.len() == self.before.len() && self.required.iter().all(|id| list.contains(id)))
            .collect()
    }
}

impl Score {
    /// Packs the score into one number, which preserves the order at the sizes of these tests.
    fn weight(self) -> i128 {
        let Score { lost_racks, on_drained, on_dead, rack_squares, topic_squares, total_squares, changes } = self;
        let fields = [lost_racks, on_drained, on_dead, rack_squares, topic_squares, total_squares, changes];
        fields.into_iter().fold(0, |weight, field| (weight << 17) + i128::from(field))
    }
}
