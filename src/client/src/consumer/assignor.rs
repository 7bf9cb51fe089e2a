//! The partition assignors that the leader of a classic group runs. This module does no I/O.
//!
//! Rack-aware assignment is not implemented.

use crate::TopicPartition;
use ottla_record::generated::consumer_protocol::ConsumerProtocolSubscription as Subscription;
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Assignor {
    Range,
    RoundRobin,
    CooperativeSticky,
}

/// A partition and the members that subscribe to its topic. There is at least one subscriber.
struct Assignable<'a> {
    partition: TopicPartition,
    partition_count: usize,
    subscribers: &'a [usize],
}

impl Assignor {
    /// Returns the protocol name that JoinGroup uses.
    pub(super) fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Returns each member's partitions, in the order of `members`. `topics` has the partition counts.
    pub(super) fn assign(self, members: &[Subscription], topics: &BTreeMap<String, usize>) -> Vec<Vec<TopicPartition>> {
        let subscribers_of =
            |topic| (0..members.len()).filter(|member| members[*member].topics.contains(topic)).collect();
        let subscribers: Vec<Vec<usize>> = topics.keys().map(subscribers_of).collect();
        let mut items = Vec::new();
        for ((topic, &partition_count), subscribers) in
            topics.iter().zip(&subscribers).filter(|(_, subscribers)| !subscribers.is_empty())
        {
            items.extend((0..partition_count).map(|number| Assignable {
                partition: TopicPartition::new(topic, number as i32),
                partition_count,
                subscribers,
            }));
        }
        let owners = match self {
            Assignor::Range => items.iter().map(|item| Some(by_range(item))).collect(),
            Assignor::RoundRobin => round_robin(&items),
            Assignor::CooperativeSticky => sticky(&items, members),
        };
        let mut assignments = vec![Vec::new(); members.len()];
        for (item, owner) in items.into_iter().zip(owners) {
            if let Some(owner) = owner {
                assignments[owner].push(item.partition);
            }
        }
        assignments
    }
}

/// Returns the member that the range assignor chooses for a partition. If the partitions do not divide evenly, the
/// first members get one more each.
fn by_range(item: &Assignable) -> usize {
    let (share, extra) = (item.partition_count / item.subscribers.len(), item.partition_count % item.subscribers.len());
    let number = item.partition.partition as usize;
    item.subscribers[if number < extra * (share + 1) { number / (share + 1) } else { (number - extra) / share }]
}

fn round_robin(items: &[Assignable]) -> Vec<Option<usize>> {
    let mut last = None;
    let next = |item: &Assignable| {
        last = item.subscribers.iter().find(|member| Some(**member) > last).or(item.subscribers.first()).copied();
        last
    };
    items.iter().map(next).collect()
}

/// Returns the new owner of each partition under the cooperative sticky assignor. Members keep their partitions as far
/// as balance allows. A partition that must move stays unassigned in this round, so that its owner revokes it and
/// rejoins (KIP-429).
fn sticky(items: &[Assignable], members: &[Subscription]) -> Vec<Option<usize>> {
    let before: Vec<Option<usize>> = items.iter().map(|item| current_owner(&item.partition, members)).collect();
    let mut owners: Vec<Option<usize>> = items
        .iter()
        .zip(&before)
        .map(|(item, current_owner)| current_owner.filter(|it| item.subscribers.contains(it)))
        .collect();
    let mut loads = vec![0_usize; members.len()];
    owners.iter().flatten().for_each(|owner| loads[*owner] += 1);
    // Assign unowned partitions first, because that may be enough to balance the members.
    let (free, held): (Vec<usize>, Vec<usize>) = (0..items.len()).partition(|at| owners[*at].is_none());
    let mut has_moved = true;
    while std::mem::take(&mut has_moved) {
        for &at in free.iter().chain(&held) {
            let Some(&least) = items[at].subscribers.iter().min_by_key(|member| loads[**member]) else { continue };
            match owners[at] {
                Some(owner) if loads[owner] <= loads[least] + 1 => continue,
                Some(owner) => loads[owner] -= 1,
                None => {}
            }
            (owners[at], loads[least], has_moved) = (Some(least), loads[least] + 1, true);
        }
    }
    owners
        .into_iter()
        .zip(before)
        .map(|(owner, current_owner)| owner.filter(|_| current_owner.is_none() || current_owner == owner))
        .collect()
}

/// Returns the member that owns the partition. If several claim it, the highest generation wins.
fn current_owner(partition: &TopicPartition, members: &[Subscription]) -> Option<usize> {
    let claims = |member: &usize| {
        let mut owned = members[*member].owned_partitions.iter();
        owned.any(|owned| owned.topic == partition.topic && owned.partitions.contains(&partition.partition))
    };
    (0..members.len()).filter(claims).max_by_key(|member| members[*member].generation_id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_record::generated::consumer_protocol::ConsumerProtocolSubscriptionTopicPartition as Owned;

    /// Asserts that the assignor computes `expected`. Each member is given as its topics (one letter each) and the
    /// partitions of `a` that it owns. Topic `a` has five partitions, and `b` has two.
    #[track_caller]
    fn check(assignor: Assignor, members: &[(&str, &[i32])], expected: &[&str]) {
        let member = |(topics, owned): &(&str, &[i32])| Subscription {
            topics: topics.chars().map(String::from).collect(),
            owned_partitions: vec![Owned { topic: "a".into(), partitions: owned.to_vec() }],
            ..Default::default()
        };
        let assignments =
            assignor.assign(&Vec::from_iter(members.iter().map(member)), &[("a".into(), 5), ("b".into(), 2)].into());
        let texts = assignments.iter().map(|share| Vec::from_iter(share.iter().map(ToString::to_string)).join(" "));
        assert_eq!(Vec::from_iter(texts), expected);
    }

    #[test]
    fn ranges_are_computed_per_topic() {
        check(Assignor::Range, &[("ab", &[]), ("ab", &[]), ("ab", &[])], &["a-0 a-1 b-0", "a-2 a-3 b-1", "a-4"]);
        check(Assignor::Range, &[("x", &[]), ("b", &[])], &["", "b-0 b-1"]);
    }

    #[test]
    fn round_robin_continues_across_topics_and_skips_unsubscribed_members() {
        check(Assignor::RoundRobin, &[("ab", &[]), ("a", &[]), ("b", &[])], &["a-0 a-2 a-4 b-1", "a-1 a-3", "b-0"]);
    }

    #[test]
    fn a_partition_is_revoked_before_it_is_reassigned() {
        check(Assignor::CooperativeSticky, &[("a", &[0, 1, 2, 3, 4]), ("a", &[])], &["a-2 a-3 a-4", ""]);
        check(Assignor::CooperativeSticky, &[("a", &[2, 3, 4]), ("a", &[])], &["a-2 a-3 a-4", "a-0 a-1"]);
        check(Assignor::CooperativeSticky, &[("a", &[0, 1, 2]), ("a", &[])], &["a-0 a-1 a-2", "a-3 a-4"]);
    }
}
