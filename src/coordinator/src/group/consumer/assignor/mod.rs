//! The partition assignors of consumer groups: Kafka's `uniform` and `range`, with the same results.
//!
//! Pure functions. Kafka's results depend on the order in which Java walks its hash maps, so that order is kept here.
//!
//! Invariant: each partition of a subscribed topic goes to exactly one of its subscribers, whatever they had before.

mod heterogeneous;
mod homogeneous;
mod range;
#[cfg(test)]
mod tests;

use crate::group::modern::{Assigned, Partitions};
use ottla_base::ids::Uuid;
use std::cmp::Ordering;
use std::collections::HashMap;

/// One of `group.consumer.assignors`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Members get as equal numbers of partitions as can be, and few partitions move.
    Uniform,
    /// A member gets the same partition numbers of all topics.
    Range,
}

/// A member as an assignor sees it.
#[derive(Clone, Copy, Debug)]
pub struct Subscriber<'a> {
    pub id: &'a str,
    pub instance_id: Option<&'a str>,
    /// The topics that the member names, and those that its regular expression matches.
    pub topics: [&'a [String]; 2],
    /// The member's last target assignment.
    pub before: &'a Partitions,
}

/// Looks up a topic by name, and returns its id and partition count.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<(Uuid, usize)>;

impl Assignor {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    pub fn named(name: &str) -> Option<Assignor> {
        [Assignor::Uniform, Assignor::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Returns the target assignments in the order of `members`. `is_homogeneous` is whether all members have the same
    /// subscription.
    pub fn assign(self, members: &[Subscriber<'_>], is_homogeneous: bool, lookup: Lookup<'_>) -> Vec<Partitions> {
        let order = ottla_java::hash_order_of_indexes(members.len(), 16, &|at| ottla_java::string_hash(members[at].id));
        let walked: Vec<Subscriber<'_>> = order.iter().map(|at| members[*at]).collect();
        let mut topics = subscribed(&walked, is_homogeneous, lookup);
        match self {
            Assignor::Range => range::assign(&walked, &mut topics),
            Assignor::Uniform if is_homogeneous => homogeneous::assign(&walked, &mut topics),
            Assignor::Uniform => heterogeneous::assign(&walked, &mut topics),
        }
        let mut targets = vec![Vec::new(); members.len()];
        for topic in &topics {
            for (partition, owner) in (0..).zip(&topic.owners) {
                if let Some(owner) = owner {
                    targets[order[*owner]].push(Assigned { topic_id: topic.id, partition, epoch: 0 });
                }
            }
        }
        targets.into_iter().map(Partitions::new).collect()
    }
}

/// An existing topic with subscribers. Members are identified by their index.
struct Topic {
    id: Uuid,
    /// The subscribers in ascending order; `None` if all members subscribe.
    subscribers: Option<Vec<usize>>,
    /// The owner of each partition. Initially this is the previous owner, if that member still subscribes.
    owners: Vec<Option<usize>>,
}

impl Topic {
    fn has_subscriber(&self, member: usize) -> bool {
        self.subscribers.as_ref().is_none_or(|subscribers| subscribers.binary_search(&member).is_ok())
    }
}

fn subscribed(members: &[Subscriber<'_>], is_homogeneous: bool, lookup: Lookup<'_>) -> Vec<Topic> {
    let mut topics = Vec::new();
    let mut places = HashMap::new();
    // Caches, for each subscription, the indexes of its topics in `topics`. Members with the same pattern share the
    // list of its topics.
    let mut resolved: HashMap<(&[String], *const [String]), Vec<usize>> = HashMap::new();
    for (member, subscriber) in members.iter().enumerate().take(if is_homogeneous { 1 } else { usize::MAX }) {
        let [named, matched] = subscriber.topics;
        let own = resolved.entry((named, std::ptr::from_ref(matched))).or_insert_with(|| {
            let place = |(id, partitions): (Uuid, usize)| {
                *places.entry(id).or_insert_with(|| {
                    let subscribers = (!is_homogeneous).then(Vec::new);
                    topics.push(Topic { id, subscribers, owners: vec![None; partitions] });
                    topics.len() - 1
                })
            };
            existing(subscriber, lookup).map(place).collect()
        });
        for place in own.iter() {
            if let Some(subscribers) = topics[*place].subscribers.as_mut().filter(|all| all.last() != Some(&member)) {
                subscribers.push(member);
            }
        }
    }
    for (member, subscriber) in members.iter().enumerate() {
        for had in subscriber.before.all() {
            let topic = places.get(&had.topic_id).map(|at| &mut topics[*at]).filter(|it| it.has_subscriber(member));
            // Before an upgrade, the classic group's leader may have assigned a nonexistent partition, or the same
            // partition twice.
            if let Some(owner) = topic.and_then(|topic| topic.owners.get_mut(usize::try_from(had.partition).ok()?)) {
                owner.get_or_insert(member);
            }
        }
    }
    topics
}

/// The topics of a member that exist, in the order in which Kafka walks them.
fn existing(subscriber: &Subscriber<'_>, lookup: Lookup<'_>) -> impl Iterator<Item = (Uuid, usize)> + use<> {
    let names: Vec<&String> = subscriber.topics.into_iter().flatten().collect();
    let order = ottla_java::hash_order_of_indexes(names.len(), ottla_java::copy_capacity(names.len()), &|at| {
        ottla_java::string_hash(names[at])
    });
    let found: Vec<(Uuid, usize)> = order.into_iter().filter_map(|at| lookup(names[at])).collect();
    let order = ottla_java::hash_order_of_indexes(found.len(), ottla_java::copy_capacity(names.len()), &|at| {
        ottla_java::uuid_hash(found[at].0)
    });
    order.into_iter().map(move |at| found[at])
}

/// Sorts indexes, ties in ascending order. `compare` is `dyn` so that the binary has the code of this sort once.
fn sorted(mut places: Vec<usize>, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    places.sort_unstable_by(|one, other| compare(*one, *other).then(one.cmp(other)));
    places
}
