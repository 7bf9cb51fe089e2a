//! Balances a layout in three stages: the counts per topic, the total counts, and then the fewest new replicas.
//!
//! This is a minimum-cost flow with three lexicographically ordered costs. Each stage stores its dual solution in the
//! node labels, and later stages take only steps with a reduced cost of zero. They therefore choose among exactly the
//! layouts that are optimal for the earlier stages. This argument ignores disk space: a step that would exceed the disk
//! limit is skipped, and the result may then be suboptimal.

use std::ops::Range;

use super::flow::{Label, Link, Network};
use super::layout::Layout;

/// Runs the three stages. If minimising the new replicas exceeds `effort_max`, the result is equally even but has more
/// new replicas.
pub(super) fn even_out(layout: &mut Layout, effort_max: usize) {
    let mut network = Network::new(layout);
    level_topics(&mut network);
    level_totals(&mut network);
    let levelled = network.layout.clone();
    network.effort_left = effort_max;
    if !minimise_copies(&mut network) {
        *layout = levelled;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Evens out each topic's replica counts over the brokers.
    Topics,
    /// Evens out the brokers' total replica counts.
    Totals,
}

/// A group of nodes that can still exchange replicas. `floor` is the lower bound found so far for their counts.
#[derive(Clone, Copy, Debug, Default)]
struct Band {
    floor: u32,
    /// Whether the band is a topic with fewer replicas than there are brokers. Its empty cells are not stored.
    omits_empty_cells: bool,
}

fn level_topics(network: &mut Network) {
    let root = network.root();
    let open: Vec<usize> = (0..root).filter(|&broker| network.layout.headroom.is_open(broker)).collect();
    let mut counts = vec![0; network.topic_count()];
    network.nodes[root + 1..].iter().for_each(|cell| counts[cell.topic] += cell.count as usize);
    let bands: Vec<Band> =
        counts.iter().map(|&count| Band { floor: 0, omits_empty_cells: count < open.len() }).collect();
    for topic in (0..bands.len()).filter(|&topic| !bands[topic].omits_empty_cells) {
        open.iter().for_each(|&broker| _ = network.ensure_cell(topic, broker));
    }
    network.nodes[root + 1..].iter_mut().for_each(|cell| cell.band = cell.topic);
    level(network, Stage::Topics, bands);
    for cell in root + 1..network.nodes.len() {
        network.links[cell] = link(network.nodes[cell].count, network.labels[cell].topic_floor);
    }
}

fn level_totals(network: &mut Network) {
    let root = network.root();
    network.nodes.iter_mut().for_each(|node| node.band = 0);
    level(network, Stage::Totals, vec![Band::default()]);
    for broker in 0..root {
        network.links[broker] = link(network.nodes[broker].count, network.labels[broker].total_floor);
    }
}

fn link(count: u32, floor: u32) -> Link {
    match count.checked_sub(floor) {
        Some(0) => Link::Low,
        Some(1) => Link::High,
        _ => Link::Closed,
    }
}

/// Splits the bands until every count is at its band's floor or one above.
///
/// In each round, replicas flow from nodes above a band's pivot to nodes below it. The nodes that the remaining excess
/// can reach have at least the pivot, and cannot pass replicas to the others. They form a new band with the pivot as
/// its floor.
fn level(network: &mut Network, stage: Stage, mut bands: Vec<Band>) {
    let root = network.root();
    let mut is_listed = false;
    loop {
        let mut spans = vec![Span::EMPTY; bands.len()];
        for node in counted(network, stage) {
            spans[network.nodes[node].band].add(network.nodes[node].count);
        }
        let splits: Vec<Option<Split>> = (0..spans.len()).map(|band| spans[band].split(band, &mut bands)).collect();
        if splits.iter().all(Option::is_none) {
            return;
        }
        if splits.iter().flatten().any(|split| split.needs_flow) {
            for node in counted(network, stage) {
                let node = &mut network.nodes[node];
                if let Some(Split { pivot, needs_flow: true, .. }) = splits[node.band] {
                    node.excess = i64::from(node.count) - i64::from(pivot);
                }
            }
            if bands.iter().zip(&splits).any(|(band, split)| band.omits_empty_cells && split.is_some()) {
                // An empty cell that is not stored can take one replica. A step to such a cell ends at its broker's
                // node, so the brokers get an unlimited deficit.
                network.nodes[..root].iter_mut().for_each(|broker| broker.excess = -i64::from(u32::MAX));
            }
            if !std::mem::replace(&mut is_listed, true) {
                network.list_replicas();
            }
            // If disk space runs out, some counts stay outside their bands, and their links are closed.
            network.saturate();
            network.nodes.iter_mut().for_each(|node| node.excess = 0);
        }
        let first = if stage == Stage::Topics { root + 1 } else { 0 };
        for (node, label) in network.nodes.iter_mut().zip(&mut network.labels).skip(first) {
            if let Some(split) = splits[node.band].filter(|split| !split.needs_flow || label.is_reached()) {
                node.band = split.upper_band;
                match stage {
                    Stage::Topics => label.topic_floor = split.pivot,
                    Stage::Totals => label.total_floor = split.pivot,
                }
            }
        }
    }
}

/// Returns the nodes whose counts the stage evens out.
fn counted(network: &Network, stage: Stage) -> Vec<usize> {
    match stage {
        Stage::Topics => (network.root() + 1..network.nodes.len()).collect(),
        Stage::Totals => (0..network.root()).filter(|&broker| network.layout.is_counted[broker]).collect(),
    }
}

/// Statistics of the counts in one band.
#[derive(Clone, Copy, Debug)]
struct Span {
    min: u32,
    max: u32,
    sum: u32,
    nodes: u32,
}

#[derive(Clone, Copy, Debug)]
struct Split {
    pivot: u32,
    /// Whether some count is below the pivot. If none is, the pivot becomes the floor of the entire band.
    needs_flow: bool,
    upper_band: usize,
}

impl Span {
    const EMPTY: Span = Span { min: u32::MAX, max: 0, sum: 0, nodes: 0 };

    fn add(&mut self, count: u32) {
        *self =
            Span { min: self.min.min(count), max: self.max.max(count), sum: self.sum + count, nodes: self.nodes + 1 };
    }

    /// Chooses the pivot and adds the upper band, unless the band is even.
    fn split(self, band: usize, bands: &mut Vec<Band>) -> Option<Split> {
        let Band { floor, omits_empty_cells } = bands[band];
        if self.max <= floor + 1 {
            return None;
        }
        let pivot = if omits_empty_cells { 1 } else { (self.sum / self.nodes).clamp(floor + 1, self.max - 1) };
        bands.push(Band { floor: pivot, omits_empty_cells: false });
        Some(Split { pivot, needs_flow: omits_empty_cells || self.min < pivot, upper_band: bands.len() - 1 })
    }
}

/// Minimises the number of new replicas with the primal-dual method. It undoes every move that the labels allow, and
/// routes the resulting excess along the cheapest paths. Returns false if some excess has no path, which happens only
/// at a disk limit or the effort limit.
fn minimise_copies(network: &mut Network) -> bool {
    let mut has_excess = false;
    for replica in 0..network.layout.replicas.len() {
        has_excess |= send_back(network, replica, network.layout.partition_of(replica).choices.clone());
    }
    if !has_excess {
        return true;
    }
    network.list_replicas();
    network.copy_cost = 1;
    while network.saturate() {
        if network.nodes.iter().all(|node| node.excess == 0) {
            return true;
        }
        // No step costs more than 1, so raising prices cannot open a step to a node priced above all reached nodes.
        let highest = network.labels.iter().filter(|label| label.is_reached()).map(|label| label.price).max();
        if network.labels.iter().all(|label| label.is_reached() || Some(label.price) > highest) {
            break;
        }
        network.labels.iter_mut().filter(|label| !label.is_reached()).for_each(|label| label.price += 1);
    }
    false
}

/// Moves a new replica to a broker that had its partition before the plan, if the labels allow it.
fn send_back(network: &mut Network, replica: usize, choices: Range<usize>) -> bool {
    let Some(from) = network.cell_of_replica[replica].filter(|_| network.layout.replicas[replica].is_new) else {
        return false;
    };
    let floors = |label: Label| (label.topic_floor, label.total_floor);
    for index in choices {
        let choice = network.layout.choices[index];
        let to = network.cell_of_choice[index];
        let is_level = floors(network.labels[from]) == floors(network.labels[to]);
        if !choice.is_new && is_level && network.layout.can_shift(replica, choice.broker) {
            network.layout.move_to(replica, choice.broker);
            network.count_in(replica, to);
            network.nodes[from].excess -= 1;
            network.nodes[to].excess += 1;
            return true;
        }
    }
    false
}
