//! A layout as a flow network, and Dinic's algorithm on it.
//!
//! The nodes form a tree: a root, the brokers, and below each broker its *cells*. A cell holds the replicas of one
//! topic on one broker. A unit of flow takes two kinds of steps:
//! - from a cell to another of its topic: a replica moves, and its partition stays as well spread over racks;
//! - along a [`Link`] of the tree: a cell or a broker keeps one replica more, or one fewer.
//!
//! The edges are not stored, as nearly every replica can go to nearly every broker; they are found in sets of brokers.
//! Nor are all empty cells stored. A move to a missing cell is a step straight to its broker, and creates the cell.

use std::cmp::Reverse;

use super::broker_sets::{self, BrokerSets};
use super::layout::Layout;

const UNREACHED: u32 = u32::MAX;
/// The depth of a node from which no path is left in this phase.
const SPENT: u32 = u32::MAX - 1;

#[derive(Debug)]
pub(super) struct Network<'a> {
    pub layout: &'a mut Layout,
    /// The brokers in index order, then the root, then the cells.
    pub nodes: Vec<Node>,
    /// One label per node. Labels and links have their own arrays because a search reads them far more often.
    pub labels: Vec<Label>,
    pub links: Vec<Link>,
    /// What a new replica costs: 0 while only evenness counts, then 1.
    pub copy_cost: i32,
    /// The remaining work budget of `saturate`. Each phase costs one unit per node.
    pub effort_left: usize,
    /// For each topic, the broker and the node of its cells, sorted.
    cells: Vec<Vec<(usize, usize)>>,
    /// For each topic, the brokers of its cells.
    has_cell: BrokerSets,
    /// The cell of each replica, or `None` if its broker is not counted.
    pub cell_of_replica: Vec<Option<usize>>,
    pub cell_of_choice: Vec<usize>,
    labelled: Labelled,
    /// A scratch buffer that saves an allocation in `next_move`.
    targets: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Node {
    /// The flow that the node must send, or receive if it is negative.
    pub excess: i64,
    /// The number of replicas in the cell or on the broker.
    pub count: u32,
    /// The node's band, which the caller manages. A new cell inherits the band of its first replica's former cell.
    pub band: usize,
    /// The topic, if the node is a cell.
    pub topic: usize,
    parent: usize,
    /// The movable replicas of a cell, or the children of another node. The last is tried first.
    below: Vec<usize>,
    /// How many of `below` have not been ruled out in this search.
    untried: usize,
}

/// A node's dual variables. A step may connect only nodes with equal floors whose prices differ by the step's cost,
/// which preserves the results of earlier stages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Label {
    /// The lower bound of a cell's replica count, which is at most one higher. It is 0 for a missing cell, and for a
    /// broker node, which stands in for its missing cells.
    pub topic_floor: u32,
    /// The lower bound of the broker's total replica count, which is at most one higher.
    pub total_floor: u32,
    pub price: i32,
    /// The distance from the nearest node with an excess.
    depth: u32,
}

/// The edge between a node and its parent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Link {
    #[default]
    Closed,
    /// The node's count is at its floor, so one unit can flow from the node to its parent.
    Low,
    /// The node's count is one above its floor, so one unit can flow from its parent to the node.
    High,
}

#[derive(Clone, Copy, Debug)]
struct Step {
    from: usize,
    to: usize,
    /// The replica that moves, unless the step follows a link.
    replica: Option<usize>,
}

impl Label {
    /// After [`Network::saturate`]: whether a node that still has an excess has a path to this one. If no
    /// deficit is left, all nodes count as reached.
    pub(crate) fn is_reached(&self) -> bool {
        self.depth != UNREACHED
    }
}

impl<'a> Network<'a> {
    pub(super) fn new(layout: &'a mut Layout) -> Network<'a> {
        let root = layout.broker_count();
        let topic_count = layout.partitions.last().map_or(0, |last| last.topic + 1);
        let mut network = Network {
            nodes: (0..=root).map(|_| Node { parent: root, ..Node::default() }).collect(),
            labels: vec![Label::default(); root + 1],
            links: vec![Link::Closed; root + 1],
            copy_cost: 0,
            effort_left: usize::MAX,
            cells: vec![Vec::new(); topic_count],
            has_cell: BrokerSets::new(topic_count, root),
            cell_of_replica: vec![None; layout.replicas.len()],
            cell_of_choice: vec![0; layout.choices.len()],
            labelled: Labelled::new(topic_count, root),
            targets: vec![0; broker_sets::width(root)],
            layout,
        };
        network.nodes[root].below = (0..root).collect();
        for partition in 0..network.layout.partitions.len() {
            network.add_partition(partition);
        }
        network
    }

    fn add_partition(&mut self, partition: usize) {
        let partition = self.layout.partitions[partition].clone();
        for choice in partition.choices {
            self.cell_of_choice[choice] = self.ensure_cell(partition.topic, self.layout.choices[choice].broker);
        }
        for replica in partition.replicas {
            let broker = self.layout.replicas[replica].broker;
            if self.layout.is_counted[broker] {
                let cell = self.ensure_cell(partition.topic, broker);
                self.count_in(replica, cell);
            }
        }
    }

    pub(super) fn root(&self) -> usize {
        self.layout.broker_count()
    }

    pub(super) fn topic_count(&self) -> usize {
        self.cells.len()
    }

    /// Returns the cell, which is created if it is missing.
    pub(crate) fn ensure_cell(&mut self, topic: usize, broker: usize) -> usize {
        let cells = &mut self.cells[topic];
        match cells.binary_search_by_key(&broker, |&(broker, _)| broker) {
            Ok(found) => cells[found].1,
            Err(position) => {
                let cell = self.nodes.len();
                cells.insert(position, (broker, cell));
                self.has_cell.insert(topic, broker);
                self.nodes.push(Node { topic, parent: broker, ..Node::default() });
                self.labels.push(Label::default());
                self.links.push(Link::Closed);
                self.nodes[broker].below.push(cell);
                cell
            }
        }
    }

    /// Adds the replica to the counts of `cell` and its broker, and subtracts it from those of its previous cell.
    pub(crate) fn count_in(&mut self, replica: usize, cell: usize) {
        if let Some(former) = self.cell_of_replica[replica].replace(cell) {
            let broker = self.nodes[former].parent;
            self.nodes[former].count -= 1;
            self.nodes[broker].count -= 1;
        }
        let broker = self.nodes[cell].parent;
        self.nodes[cell].count += 1;
        self.nodes[broker].count += 1;
    }

    /// Lists the movable replicas of each cell and the cells of each broker, ordered by [`Layout::move_order`]. After
    /// calling `count_in`, call this before `saturate`.
    pub(crate) fn list_replicas(&mut self) {
        let root = self.root();
        let layout = &*self.layout;
        self.nodes[root + 1..].iter_mut().for_each(|cell| cell.below.clear());
        for (replica, cell) in self.cell_of_replica.iter().enumerate() {
            if let Some(cell) = cell.filter(|_| !layout.replicas[replica].is_pinned) {
                self.nodes[cell].below.push(replica);
            }
        }
        let mut children = vec![Vec::new(); root];
        for (index, cell) in self.nodes.iter_mut().enumerate().skip(root + 1) {
            cell.below.sort_by_cached_key(|&replica| Reverse(layout.move_order(replica)));
            children[cell.parent].push((cell.below.last().map(|&replica| Reverse(layout.move_order(replica))), index));
        }
        for (broker, mut children) in self.nodes.iter_mut().zip(children) {
            children.sort_unstable();
            broker.below = children.into_iter().map(|(_, cell)| cell).collect();
        }
    }

    /// Sends the maximum flow from nodes with an excess to nodes with a deficit. Returns false if the work budget runs
    /// out, or if paths remain whose steps fit on the disks individually but not together.
    pub(crate) fn saturate(&mut self) -> bool {
        // The first phase takes only the shortest paths, which use the preferred replicas.
        let mut reach = Reach::NearestDeficits;
        while let Some(Phase { layers, mut deficit }) = self.measure_depths(reach) {
            let Some(effort_left) = self.effort_left.checked_sub(self.nodes.len()) else { return false };
            self.effort_left = effort_left;
            self.prune(&layers);
            let deficit_before = deficit;
            for &(_, source) in &layers[0] {
                self.send_from(source, &mut deficit);
            }
            if deficit == deficit_before {
                return false;
            }
            reach = Reach::AllDeficits;
        }
        true
    }

    /// Sets each node's depth by a breadth-first search from the nodes with an excess. Returns `None` if the search
    /// reaches no node with a deficit.
    fn measure_depths(&mut self, reach: Reach) -> Option<Phase> {
        self.labelled.clear();
        let mut unreached_deficits = 0;
        let mut layer = Vec::new();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            self.labels[index].depth = if node.excess > 0 { 0 } else { UNREACHED };
            node.untried = node.below.len();
            unreached_deficits += usize::from(node.excess < 0);
            layer.extend((node.excess > 0).then_some((node.topic, index)));
        }
        if unreached_deficits == 0 {
            self.labels.iter_mut().for_each(|label| label.depth = 0);
            return None;
        }
        let mut phase = Phase { layers: Vec::new(), deficit: 0 };
        while !layer.is_empty() {
            layer.sort_unstable();
            let is_last = unreached_deficits == 0 || (phase.deficit > 0 && reach == Reach::NearestDeficits);
            if is_last {
                layer.iter().for_each(|&(_, node)| self.labels[node].depth = SPENT);
                break;
            }
            let mut next = Vec::new();
            for &(_, node) in &layer {
                while unreached_deficits > 0
                    && let Some(step) = self.next_step(node, UNREACHED)
                {
                    let reached = &self.nodes[step.to];
                    self.labels[step.to].depth = phase.layers.len() as u32 + 1;
                    if reached.excess < 0 {
                        unreached_deficits -= 1;
                        phase.deficit -= reached.excess;
                    } else {
                        next.push((reached.topic, step.to));
                    }
                }
                self.nodes[node].untried = self.nodes[node].below.len();
            }
            phase.layers.push(std::mem::replace(&mut layer, next));
        }
        (phase.deficit > 0).then_some(phase)
    }

    /// Marks the nodes that lead to no deficit. `send_from` would find them too, but with poor memory locality.
    fn prune(&mut self, layers: &[Layer]) {
        for &(_, node) in layers[1..].iter().rev().flatten() {
            if self.next_step(node, self.labels[node].depth + 1).is_none() {
                self.labels[node].depth = SPENT;
            }
        }
    }

    /// Routes each unit of excess by a depth-first search in the level graph.
    fn send_from(&mut self, source: usize, deficit: &mut i64) {
        let mut path: Vec<Step> = Vec::new();
        while *deficit > 0 && self.nodes[source].excess > 0 {
            let node = path.last().map_or(source, |step| step.to);
            if self.nodes[node].excess < 0 {
                if self.move_replicas(&path) {
                    path.iter().for_each(|&step| self.record(step));
                    self.nodes[source].excess -= 1;
                    self.nodes[node].excess += 1;
                    *deficit -= 1;
                }
                path.clear();
            } else if let Some(step) = self.next_step(node, self.labels[node].depth + 1) {
                path.push(step);
            } else {
                self.labels[node].depth = SPENT;
                if path.pop().is_none() {
                    break;
                }
            }
        }
    }

    /// Applies all moves of the path to the layout. If two conflict, applies none and excludes the later one.
    fn move_replicas(&mut self, path: &[Step]) -> bool {
        for (index, step) in path.iter().enumerate() {
            let Some(replica) = step.replica else { continue };
            let broker = self.broker_of(step.to);
            if !self.layout.can_shift(replica, broker) {
                for done in path[..index].iter().rev() {
                    if let Some(replica) = done.replica {
                        self.layout.move_to(replica, self.nodes[done.from].parent);
                    }
                }
                self.nodes[step.from].untried -= 1;
                return false;
            }
            self.layout.move_to(replica, broker);
        }
        true
    }

    /// Brings the nodes up to date with a step that was taken.
    fn record(&mut self, Step { from, to, replica }: Step) {
        let Some(replica) = replica else {
            if self.nodes[from].parent == to {
                self.links[from] = Link::High;
            } else {
                self.links[to] = Link::Low;
            }
            return;
        };
        let source = &mut self.nodes[from];
        source.untried -= 1;
        source.below.swap_remove(source.untried);
        let mut cell = to;
        if to < self.root() {
            cell = self.ensure_cell(self.nodes[from].topic, to);
            self.labels[cell] = Label { depth: SPENT, ..self.labels[to] };
            self.links[cell] = Link::High;
            self.nodes[cell].band = self.nodes[from].band;
        }
        self.nodes[cell].below.push(replica);
        self.count_in(replica, cell);
    }

    fn broker_of(&self, node: usize) -> usize {
        if node < self.root() { node } else { self.nodes[node].parent }
    }

    /// Finds a step to a node at `depth`. Candidates without such a step are not tried again in this search.
    fn next_step(&mut self, from: usize, depth: u32) -> Option<Step> {
        let parent = self.nodes[from].parent;
        if self.links[from] == Link::Low && self.labels[parent].depth == depth && self.is_tight(from, parent) {
            return Some(Step { from, to: parent, replica: None });
        }
        while let Some(last) = self.nodes[from].untried.checked_sub(1) {
            let below = self.nodes[from].below[last];
            if from > self.root() {
                if let Some(to) = self.next_move(from, below, depth) {
                    return Some(Step { from, to, replica: Some(below) });
                }
            } else if self.links[below] == Link::High && self.labels[below].depth == depth && self.is_tight(below, from)
            {
                return Some(Step { from, to: below, replica: None });
            }
            self.nodes[from].untried = last;
        }
        None
    }

    /// Whether the labels allow a step along the node's link.
    fn is_tight(&self, node: usize, parent: usize) -> bool {
        let label = self.labels[node];
        let above = self.labels[parent];
        label.price == above.price && (parent == self.root() || label.total_floor == above.total_floor)
    }

    /// Finds a node at `depth` that the replica can move to.
    fn next_move(&mut self, from: usize, replica: usize, depth: u32) -> Option<usize> {
        let label = self.labels[from];
        let price = label.price - self.copy_cost * i32::from(self.layout.replicas[replica].is_new);
        let wanted = |is_new: bool| Label { price: price + self.copy_cost * i32::from(is_new), depth, ..label };
        for index in self.layout.partition_of(replica).choices.clone() {
            let choice = self.layout.choices[index];
            let cell = self.cell_of_choice[index];
            if self.labels[cell] == wanted(choice.is_new) && self.layout.can_shift(replica, choice.broker) {
                return Some(cell);
            }
        }
        if !self.layout.headroom.has_open_broker() {
            return None;
        }
        self.next_copy(self.nodes[from].topic, replica, wanted(true))
    }

    /// Finds a node with this label that the replica can move to, on a broker that is not among its choices.
    fn next_copy(&mut self, topic: usize, replica: usize, wanted: Label) -> Option<usize> {
        let labels = &self.labels;
        let of_cells = self.cells[topic].iter().filter(|(_, cell)| labels[*cell] == wanted);
        let cells = self.labelled.set(Some(topic), wanted, of_cells.map(|(broker, _)| *broker));
        let brokers = self.labelled.set(None, wanted, (0..self.root()).filter(|&it| labels[it] == wanted));
        let sets = self.labelled.sets.get(cells).iter().zip(self.labelled.sets.get(brokers));
        let mut any = 0;
        for ((target, has_cell), (cells, brokers)) in self.targets.iter_mut().zip(self.has_cell.get(topic)).zip(sets) {
            *target = cells | (brokers & !has_cell);
            any |= *target;
        }
        if any == 0 {
            return None;
        }
        self.layout.keep_targets(replica, self.layout.replicas[replica].neighbours, &mut self.targets);
        while let Some(broker) = self.layout.take_target(replica, &mut self.targets) {
            let (set, node) = match self.cells[topic].binary_search_by_key(&broker, |&(broker, _)| broker) {
                Ok(found) => (cells, self.cells[topic][found].1),
                Err(_) => (brokers, broker),
            };
            if labels[node] == wanted {
                return Some(node);
            }
            self.labelled.sets.remove(set, broker);
        }
        None
    }
}

/// The topic and index of each node at one depth, sorted by topic for memory locality.
type Layer = Vec<(usize, usize)>;

/// What a breadth-first search has found.
#[derive(Debug)]
struct Phase {
    /// The nodes at each depth, except those with a deficit.
    layers: Vec<Layer>,
    /// The sum of the deficits.
    deficit: i64,
}

/// How far a breadth-first search goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    NearestDeficits,
    AllDeficits,
}

/// A cache of the nodes with a given label, as sets of their brokers. A set is built on first use in a phase, and may
/// include nodes whose depth has changed since.
#[derive(Debug)]
struct Labelled {
    sets: BrokerSets,
    /// For each set, its label and the previous set of the same topic, which forms a linked list.
    labels: Vec<(Label, Option<usize>)>,
    /// The heads of the lists: first that of the broker nodes, then one for each topic's cells.
    last: Vec<Option<usize>>,
}

impl Labelled {
    fn new(topic_count: usize, broker_count: usize) -> Labelled {
        Labelled { sets: BrokerSets::new(0, broker_count), labels: Vec::new(), last: vec![None; topic_count + 1] }
    }

    fn clear(&mut self) {
        if !self.labels.is_empty() {
            self.sets.clear();
            self.labels.clear();
            self.last.fill(None);
        }
    }

    /// Returns the index of the set for a topic's cells, or for the brokers. `members` is read only if the set is new.
    fn set(&mut self, topic: Option<usize>, label: Label, members: impl Iterator<Item = usize>) -> usize {
        let last = &mut self.last[topic.map_or(0, |topic| topic + 1)];
        let mut known = std::iter::successors(*last, |&set| self.labels[set].1);
        if let Some(set) = known.find(|&set| self.labels[set].0 == label) {
            return set;
        }
        let set = self.labels.len();
        self.labels.push((label, last.replace(set)));
        self.sets.push();
        members.for_each(|broker| self.sets.insert(set, broker));
        set
    }
}
