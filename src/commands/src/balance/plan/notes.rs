//! Explains why a plan has more copies than the brokers' totals require, or leaves the totals uneven.

use std::collections::BTreeMap;

use super::Note;
use super::cluster::{Cluster, IndexedPartition};

/// Returns the notes for a plan. `lists` has the target brokers of each partition. Replicas that do not move must be in
/// their original positions.
pub(super) fn notes(cluster: &Cluster, lists: &[Vec<usize>]) -> Vec<Note> {
    let mut for_racks = 0;
    let mut departures = vec![0; cluster.brokers.len()];
    let mut arrivals = vec![0; cluster.brokers.len()];
    let mut topics = Vec::new();
    let mut lists = lists.iter();
    for partitions in cluster.partitions.chunk_by(|one, other| one.topic == other.topic) {
        let mut moves = Vec::new();
        for (IndexedPartition { replicas: before, .. }, after) in partitions.iter().zip(lists.by_ref()) {
            let moved = before.iter().copied().zip(after.iter().copied()).filter(|(from, to)| from != to);
            let rack_count = |list: &[usize]| cluster.known_racks(list.iter().copied()).len();
            if before != after && rack_count(after) > rack_count(before) {
                for_racks += moved.filter(|&(from, _)| !cluster.brokers[from].drain).count();
            } else {
                moves.extend(moved);
            }
        }
        for &(from, to) in &moves {
            departures[from] += 1;
            arrivals[to] += 1;
        }
        moves.retain(|&(from, _)| !cluster.brokers[from].drain);
        if !moves.is_empty() && is_evened(partitions, &moves) {
            topics.push(partitions[0].given.topic.clone());
        }
    }
    let copies: usize = departures.into_iter().zip(arrivals).map(|(left, came)| usize::min(left, came)).sum();
    let notes = [
        (!cluster.without_rack.is_empty()).then(|| Note::MixedRacks { without_rack: cluster.without_rack.clone() }),
        (for_racks > 0).then_some(Note::ForRacks { copies: for_racks }),
        (copies > 0 && !topics.is_empty()).then_some(Note::ForTopics { copies, topics }),
    ];
    notes.into_iter().flatten().collect()
}

/// Whether any move makes the topic more even, that is, its source had at least two more replicas of the topic than its
/// target.
fn is_evened(topic: &[IndexedPartition], moves: &[(usize, usize)]) -> bool {
    let mut counts = BTreeMap::<usize, usize>::new();
    for &broker in topic.iter().flat_map(|partition| &partition.replicas) {
        *counts.entry(broker).or_default() += 1;
    }
    let count = |broker: usize| counts.get(&broker).copied().unwrap_or(0);
    moves.iter().any(|&(from, to)| count(from) >= count(to) + 2)
}
