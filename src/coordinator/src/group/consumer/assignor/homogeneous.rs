//! `uniform` where all members subscribe to the same topics (Kafka's `UniformHomogeneousAssignmentBuilder`). Each
//! member keeps its partitions up to its quota, and the other partitions go to the members that are below theirs.

use super::{Subscriber, Topic};
use std::collections::HashMap;

/// The index of a topic in `topics`, and a partition of that topic.
type Partition = (usize, usize);

pub(super) fn assign(members: &[Subscriber<'_>], topics: &mut [Topic]) {
    if members.is_empty() {
        return;
    }
    let mut unassigned = Vec::new();
    for (topic_index, topic) in topics.iter().enumerate() {
        let without_owner = topic.owners.iter().enumerate().filter(|(_, owner)| owner.is_none());
        unassigned.extend(without_owner.map(|(partition, _)| (topic_index, partition)));
    }
    let remaining_quotas = maybe_revoke_partitions(members, topics, &mut unassigned);
    assign_remaining_partitions(topics, &unassigned, &remaining_quotas);
}

/// Adds the partitions that members own beyond their quotas to `unassigned`. Returns how many more each member needs.
fn maybe_revoke_partitions(
    members: &[Subscriber<'_>],
    topics: &[Topic],
    unassigned: &mut Vec<Partition>,
) -> Vec<usize> {
    let topic_indexes: HashMap<_, _> = topics.iter().enumerate().map(|(index, topic)| (topic.id, index)).collect();
    let partition_count: usize = topics.iter().map(|topic| topic.owners.len()).sum();
    let minimum_member_quota = partition_count / members.len();
    let mut extra_partitions = partition_count % members.len();
    let mut remaining_quotas = Vec::with_capacity(members.len());
    for (member, subscriber) in members.iter().enumerate() {
        let mut quota = minimum_member_quota + usize::from(extra_partitions > 0);
        // A member keeps the partitions that are visited first. Kafka iterates over a `HashMap` of topic ids with the
        // default capacity of 16, and over a copied `HashSet` of each topic's partitions. Any order would be balanced,
        // but only this one revokes the same partitions as Kafka.
        let by_topic: Vec<_> = subscriber.before.all().chunk_by(|one, next| one.topic_id == next.topic_id).collect();
        let topic_order = ottla_java::hash_order_of_indexes(by_topic.len(), 16, &|at| {
            ottla_java::uuid_hash(by_topic[at][0].topic_id)
        });
        for owned in topic_order.into_iter().map(|at| by_topic[at]) {
            let Some(&topic_index) = topic_indexes.get(&owned[0].topic_id) else { continue };
            let capacity = ottla_java::copy_capacity(owned.len());
            for at in ottla_java::hash_order_of_indexes(owned.len(), capacity, &|at| owned[at].partition) {
                let partition = usize::try_from(owned[at].partition).unwrap_or(usize::MAX);
                match topics[topic_index].owners.get(partition) {
                    Some(owner) if *owner == Some(member) && quota > 0 => quota -= 1,
                    Some(owner) if *owner == Some(member) => unassigned.push((topic_index, partition)),
                    _ => {}
                }
            }
        }
        // Prefer to leave an extra partition with a member that already has one. Any other member gets one only if too
        // few members remain to take all the extras.
        if extra_partitions > 0 && quota > 0 && members.len() - member > extra_partitions {
            quota -= 1;
        } else {
            extra_partitions = extra_partitions.saturating_sub(1);
        }
        remaining_quotas.push(quota);
    }
    remaining_quotas
}

/// Fills the members' remaining quotas from `unassigned`, one member after the other.
fn assign_remaining_partitions(topics: &mut [Topic], unassigned: &[Partition], remaining_quotas: &[usize]) {
    let new_owners =
        remaining_quotas.iter().enumerate().flat_map(|(member, &quota)| std::iter::repeat_n(member, quota));
    for (&(topic_index, partition), member) in unassigned.iter().zip(new_owners) {
        topics[topic_index].owners[partition] = Some(member);
    }
}
