//! The partition assignor of share groups: Kafka's `simple`, with the same results.
//!
//! Partitions are shared by just enough members that every member has a partition. Members keep their previous
//! partitions as far as the balance allows. Pure functions. Kafka's results depend on the order in which Java walks its
//! hash maps, so that order is kept here.
//!
//! Invariant: each assignable partition of a subscribed topic is given to at least one subscriber, and nothing else is
//! given.

use crate::group::modern::{Assigned, Partitions};
use std::collections::{BTreeMap, BTreeSet};

/// The assignor's name in `group.share.assignors`.
pub(crate) const NAME: &str = "simple";

/// A member as the assignor sees it.
#[derive(Clone, Copy, Debug)]
pub struct Subscriber<'a> {
    pub id: &'a str,
    /// The subscribed topics, sorted.
    pub topics: &'a [String],
    /// The member's last target assignment.
    pub before: &'a Partitions,
}

/// Returns the target assignments in the order of `members`. `assignable` maps a topic name to its initialized
/// partitions, sorted.
pub fn assign<'a>(members: &[Subscriber<'_>], assignable: &dyn Fn(&str) -> &'a [Assigned]) -> Vec<Partitions> {
    let order = ottla_java::hash_order_of_indexes(members.len(), 16, &|at| ottla_java::string_hash(members[at].id));
    let mut targets = vec![Vec::new(); members.len()];
    let mut distribute = |pool: PartitionPool<'_>| pool.distribute(&mut |member, one| targets[order[member]].push(one));
    if let Some(Subscriber { topics, .. }) = members.first()
        && members.iter().all(|member| member.topics == *topics)
    {
        // All members have the same subscription, so the partitions of all topics are balanced together.
        let names = ottla_java::hash_order_of_indexes(topics.len(), ottla_java::copy_capacity(topics.len()), &|at| {
            ottla_java::string_hash(&topics[at])
        });
        distribute(PartitionPool {
            partitions: &names.into_iter().flat_map(|at| assignable(&topics[at])).copied().collect::<Vec<_>>(),
            hash: |one| ottla_java::uuid_hash(one.topic_id).wrapping_mul(31).wrapping_add(one.partition),
            subscribers: &(0..members.len()).collect::<Vec<_>>(),
            before: order.iter().map(|at| members[*at].before.all()).collect(),
        });
    } else {
        let mut subscribers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (member, at) in order.iter().enumerate() {
            members[*at].topics.iter().for_each(|name| subscribers.entry(name).or_default().push(member));
        }
        for (name, subscribers) in &subscribers {
            let partitions @ [first, ..] = assignable(name) else { continue };
            let before = order.iter().map(|at| members[*at].before.of_topic(first.topic_id)).collect();
            distribute(PartitionPool { partitions, hash: |one| one.partition, subscribers, before });
        }
    }
    targets.into_iter().map(Partitions::new).collect()
}

/// Partitions that are balanced together. Partitions and members are identified by index.
struct PartitionPool<'a> {
    partitions: &'a [Assigned],
    hash: fn(&Assigned) -> i32,
    /// The members that subscribe, in ascending order. There is at least one.
    subscribers: &'a [usize],
    /// The last target of each member of the group, sorted.
    before: Vec<&'a [Assigned]>,
}

impl PartitionPool<'_> {
    fn distribute(&self, give: &mut dyn FnMut(usize, Assigned)) {
        if self.partitions.is_empty() {
            return;
        }
        let sharing = self.subscribers.len().div_ceil(self.partitions.len());
        let had = self.had();
        let mut remaining = self.quotas(sharing);
        let holders = self.kept(&had, sharing, &mut remaining);
        let mut round_robin = RoundRobin { unfilled: BTreeSet::new(), next: 0, has_given: false };
        round_robin.unfilled.extend(self.subscribers.iter().filter(|member| remaining[**member] > 0));
        for place in self.walk(&had) {
            let mut members = holders[place].clone();
            for _ in members.len()..sharing {
                // In Kafka a member that is given the partition twice counts twice.
                let Some(member) = round_robin.take(&holders[place]) else { break };
                if !members.contains(&member) {
                    members.push(member);
                    remaining[member] -= 1;
                    if remaining[member] == 0 {
                        round_robin.unfilled.remove(&member);
                    }
                }
            }
            members.into_iter().for_each(|member| give(member, self.partitions[place]));
        }
    }

    /// How many partitions each member is to have. Floating point is used as in Kafka, so the sum may be one too many.
    fn quotas(&self, sharing: usize) -> Vec<usize> {
        let mean = (sharing * self.partitions.len()) as f64 / self.subscribers.len() as f64;
        let before = |count: usize| (mean * count as f64).ceil() as usize;
        let mut quotas = vec![0; self.before.len()];
        for (count, member) in self.subscribers.iter().enumerate() {
            quotas[*member] = before(count + 1) - before(count);
        }
        quotas
    }

    /// Returns each member's previous share of these partitions, in the order in which Java walks its last target.
    fn had(&self) -> Vec<Vec<usize>> {
        let mut places = BTreeMap::new();
        places.extend(self.partitions.iter().zip(0..));
        let of_member = |before: &&[Assigned]| {
            let topics: Vec<_> = before.chunk_by(|one, next| one.topic_id == next.topic_id).collect();
            let mut had = Vec::new();
            for at in
                ottla_java::hash_order_of_indexes(topics.len(), 16, &|at| ottla_java::uuid_hash(topics[at][0].topic_id))
            {
                let order = ottla_java::hash_order_of_indexes(
                    topics[at].len(),
                    ottla_java::copy_capacity(topics[at].len()),
                    &|one| topics[at][one].partition,
                );
                had.extend(order.into_iter().filter_map(|one| places.get(&topics[at][one])));
            }
            had
        };
        self.before.iter().map(of_member).collect()
    }

    /// The members that keep each partition. First members give up what is over their quota, and then partitions lose
    /// the members beyond `sharing`.
    fn kept(&self, had: &[Vec<usize>], sharing: usize, remaining: &mut [usize]) -> Vec<Vec<usize>> {
        let mut claims = vec![Vec::new(); self.partitions.len()];
        for (member, had) in had.iter().enumerate() {
            let order = ottla_java::hash_order_of_indexes(had.len(), 16, &|at| (self.hash)(&self.partitions[had[at]]));
            for (left, at) in order.into_iter().rev().enumerate() {
                claims[had[at]].push((member, left < remaining[member]));
            }
        }
        let holders = |claims: Vec<(usize, bool)>| {
            let order = ottla_java::hash_order_of_indexes(claims.len(), 16, &|at| claims[at].0 as i32);
            let within_quota = order.into_iter().rev().filter(|at| claims[*at].1);
            let holders: Vec<usize> = within_quota.take(sharing).map(|at| claims[at].0).collect();
            holders.iter().for_each(|member| remaining[*member] -= 1);
            holders
        };
        claims.into_iter().map(holders).collect()
    }

    /// The order in which partitions get members.
    fn walk(&self, had: &[Vec<usize>]) -> Vec<usize> {
        let count = self.partitions.len();
        let mut is_seen = vec![false; count];
        let all = had.iter().flatten().copied().chain(0..count);
        let mut added: Vec<usize> = all.filter(|place| !std::mem::replace(&mut is_seen[*place], true)).collect();
        // `computeIfAbsent` puts a key at the head of its bucket.
        added.reverse();
        let order = ottla_java::hash_order_of_indexes(count, (count + 1) * 4 / 3 + 1, &|at| {
            (self.hash)(&self.partitions[added[at]])
        });
        order.into_iter().map(|at| added[at]).collect()
    }
}

/// Assigns round-robin to members with spare capacity, until a complete round assigns nothing.
struct RoundRobin {
    unfilled: BTreeSet<usize>,
    next: usize,
    has_given: bool,
}

impl RoundRobin {
    fn take(&mut self, excluded: &[usize]) -> Option<usize> {
        loop {
            if let Some(&member) = self.unfilled.range(self.next..).find(|member| !excluded.contains(member)) {
                self.next = member + 1;
                self.has_given = true;
                return Some(member);
            } else if !std::mem::take(&mut self.has_given) {
                self.next = usize::MAX;
                return None;
            }
            self.next = 0;
        }
    }
}
