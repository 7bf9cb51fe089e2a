//! The moves that take priority over balance: draining brokers, and then spreading each partition over racks.
//!
//! Any valid target is chosen here. The balancing stages can redirect the new replica without an additional copy.

use std::cmp::Reverse;

use super::cluster::Cluster;
use super::layout::Layout;

/// Moves replicas until none can leave a drained broker and, if the cluster allows it, no partition's spread over racks
/// can be improved.
pub(super) fn apply(layout: &mut Layout, cluster: &Cluster) {
    // Place the largest partitions first, while there is disk space for them.
    let mut partitions: Vec<usize> = (0..layout.partitions.len()).collect();
    partitions.sort_by_key(|&partition| Reverse(layout.partitions[partition].size_bytes));
    loop {
        let mut has_moved = move_all(layout, &partitions, |layout, partition| off_drained(layout, cluster, partition));
        has_moved |= cluster.improves_racks() && move_all(layout, &partitions, to_emptier_rack);
        // Redirecting a new replica frees disk space that another may need, so repeat until nothing moves.
        if !has_moved {
            return;
        }
    }
}

/// A replica, and the broker that it goes to.
type Move = (usize, usize);

fn move_all(layout: &mut Layout, partitions: &[usize], next: impl Fn(&Layout, usize) -> Option<Move>) -> bool {
    let mut has_moved = false;
    for &partition in partitions {
        while let Some((replica, broker)) = next(layout, partition) {
            layout.move_to(replica, broker);
            has_moved = true;
        }
    }
    has_moved
}

/// Chooses the next replica to leave a drained broker. Dead brokers come first, then the best move for the racks.
fn off_drained(layout: &Layout, cluster: &Cluster, partition: usize) -> Option<Move> {
    let replicas = layout.partitions[partition].replicas.clone();
    let moves = replicas.clone().filter_map(|index| {
        let replica = layout.replicas[index];
        let from = &cluster.brokers[replica.broker];
        if replica.is_pinned || !from.drain {
            return None;
        }
        let (neighbours, broker) = best_target(layout, index, replicas.len())?;
        let after = replicas.clone().map(|it| if it == index { broker } else { layout.replicas[it].broker });
        if !cluster.has_enough_racks(partition, after) {
            return None;
        }
        Some((from.alive, neighbours as isize - replica.neighbours as isize, (index, broker)))
    });
    moves.min().map(|(_, _, best)| best)
}

/// Moves a replica out of the most crowded rack. It prefers a new replica, and otherwise takes the last in the list,
/// which is not the preferred leader.
fn to_emptier_rack(layout: &Layout, partition: usize) -> Option<Move> {
    let replicas = layout.partitions[partition].replicas.clone();
    let movable = replicas.filter(|&replica| !layout.replicas[replica].is_pinned);
    let replica = movable.max_by_key(|&it| (layout.replicas[it].neighbours, layout.replicas[it].is_new))?;
    let (_, broker) = best_target(layout, replica, layout.replicas[replica].neighbours)?;
    Some((replica, broker))
}

/// Finds the target whose rack has the fewest other replicas, below `limit`. Returns that number and the broker.
fn best_target(layout: &Layout, replica: usize, limit: usize) -> Option<(usize, usize)> {
    (0..limit).find_map(|neighbours| Some((neighbours, layout.find_target(replica, neighbours)?)))
}
