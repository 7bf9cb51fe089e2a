//! The brokers that a new coordinator waits for, because they may still respond as its partition's coordinator.
//!
//! Owner: one coordinator of a node. It sees every image before the node acts on it.
//!
//! The controller also moves partitions away from brokers that it has not fenced, such as for a reassignment or a
//! preferred election. Such a broker keeps its [lease](crate::lease), and responds until it applies the change. So a new
//! coordinator serves nothing until one of these holds for each earlier leader of its partition:
//!
//! 1. It reports that it has applied the change. It has then unloaded its shard.
//! 2. It reports that its lease is suspended, or it is fenced. Its next lease needs metadata that includes the change.
//! 3. Its process has ended: another one has registered, or its address refuses connections.
//! 4. [`Lease::outlasts_change_ms`] have passed since this node saw the change, which was committed before that.
//!
//! From then on, the earlier leader has no shard or no lease. Without a lease it needs the confirmation of every replica
//! that [could have followed it](possible_successors), and the first of them to lead has stopped fetching from it. So it responds to
//! no request that was sent after a response of the new coordinator.
//!
//! Every broker tracks all partitions of the topic, so that it also waits for the first of several leaders in a row.
//! If it has missed a leader epoch, or has just started, every unfenced broker counts as an earlier leader.
//!
//! Two actions of an operator are not covered:
//! - A leader that has its lease is unregistered, and this node starts and is elected before that lease ends. The
//!   metadata then has no trace of that broker, so every startup would have to wait.
//! - An unclean election is forced, although the topic does not allow one, while the earlier leader is cut off from
//!   the controllers. Otherwise no coordinator could serve without controllers while one of its replicas is down.

use crate::broker_lifecycle::Limits;
use crate::lease::Lease;
use ottla_base::clock::Now;
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::{BrokerRegistration, MetadataImage};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[cfg(test)]
mod tests;

/// Asks the caller to find out whether `broker` has stepped down. It must call [`Predecessors::release`] when it knows,
/// and at the latest after `within_ms`.
#[derive(Clone, Debug)]
pub struct Inquiry {
    pub broker: Arc<BrokerRegistration>,
    /// The metadata offset from which the broker knows that it has been replaced.
    pub offset: i64,
    pub within_ms: u64,
}

/// A broker that one image shows to be replaced as the leader of `partitions`.
#[derive(Debug)]
struct Predecessor {
    broker: Arc<BrokerRegistration>,
    partitions: BTreeSet<i32>,
    until_ms: u64,
    /// Whether an [`Inquiry`] has been returned. That happens only when this node leads one of the partitions.
    is_awaited: bool,
}

/// The earlier leaders of the partitions of one internal topic.
#[derive(Debug)]
pub struct Predecessors {
    node_id: i32,
    topic: &'static str,
    wait_ms: u64,
    /// Keyed by the broker's id and the image's offset.
    pending: BTreeMap<(i32, i64), Predecessor>,
}

impl Predecessors {
    pub fn new(node_id: i32, topic: &'static str, limits: Limits) -> Predecessors {
        Predecessors { node_id, topic, wait_ms: Lease::new(limits).outlasts_change_ms(), pending: BTreeMap::new() }
    }

    /// Handles the step from one image to the next. At startup, `before` is empty.
    pub fn on_metadata(&mut self, before: &MetadataImage, after: &MetadataImage, now: Now) -> Vec<Inquiry> {
        self.note_replaced(before, after, now);
        self.pending.retain(|_, it| now.mono_ms < it.until_ms && may_have_lease(&it.broker, after));
        let Some(topic) = after.topic(self.topic) else { return Vec::new() };
        let is_led_here = |index: &i32| topic.partition(*index).is_some_and(|it| it.leader == self.node_id);
        let mut inquiries = Vec::new();
        for (&(_, offset), predecessor) in &mut self.pending {
            if !predecessor.is_awaited && predecessor.partitions.iter().any(is_led_here) {
                predecessor.is_awaited = true;
                let within_ms = predecessor.until_ms - now.mono_ms;
                inquiries.push(Inquiry { broker: Arc::clone(&predecessor.broker), offset, within_ms });
            }
        }
        inquiries
    }

    fn note_replaced(&mut self, before: &MetadataImage, after: &MetadataImage, now: Now) {
        let Some(topic) = after.topic(self.topic) else { return };
        let earlier = before.topic_by_id(topic.id);
        if earlier.is_some_and(|earlier| Arc::ptr_eq(earlier, topic)) {
            return;
        }
        for (index, partition) in &topic.partitions {
            let replaced: Vec<_> = match Replaced::between(earlier.and_then(|it| it.partition(*index)), partition) {
                Replaced::Nobody => continue,
                Replaced::Leader(id) => before.broker(id).into_iter().collect(),
                // The earlier image has those that were unregistered meanwhile.
                Replaced::Unknown => {
                    let unregistered = before.alive_brokers().filter(|it| after.broker(it.id).is_none());
                    after.alive_brokers().chain(unregistered).collect()
                }
            };
            for broker in replaced.into_iter().filter(|it| it.id != self.node_id && may_have_lease(it, after)) {
                let predecessor = self.pending.entry((broker.id, after.last_offset())).or_insert_with(|| Predecessor {
                    broker: Arc::clone(broker),
                    partitions: BTreeSet::new(),
                    until_ms: now.mono_ms + self.wait_ms,
                    is_awaited: false,
                });
                predecessor.partitions.insert(*index);
            }
        }
    }

    /// Whether the coordinator of a partition that this node leads must not serve yet.
    pub fn blocks(&self, index: i32) -> bool {
        self.pending.values().any(|it| it.is_awaited && it.partitions.contains(&index))
    }

    /// Whether the result of an inquiry is still needed.
    pub fn is_open(&self, inquiry: &Inquiry) -> bool {
        self.pending.contains_key(&(inquiry.broker.id, inquiry.offset))
    }

    /// Notes that the broker of an inquiry has stepped down, or that the time is over.
    pub fn release(&mut self, inquiry: &Inquiry) {
        self.pending.remove(&(inquiry.broker.id, inquiry.offset));
    }
}

/// Returns the followers that the controller could have elected without the leader's knowledge. An unfenced follower
/// counts even outside the ISR, because the leader may have added it without learning the result.
pub fn possible_successors(
    partition: &PartitionRegistration,
    image: &MetadataImage,
    allows_unclean_election: bool,
) -> Vec<i32> {
    let is_electable = |id: &i32| {
        allows_unclean_election
            || partition.isr.contains(id)
            || partition.elr.contains(id)
            || image.broker(*id).is_some_and(|it| !it.fenced)
    };
    partition.replicas.iter().copied().filter(|id| *id != partition.leader).filter(is_electable).collect()
}

/// Who has stopped leading a partition from one image to the next.
enum Replaced {
    Nobody,
    /// The earlier image's leader, which is −1 if it had none.
    Leader(i32),
    Unknown,
}

impl Replaced {
    /// Every change of the leader raises the leader epoch by one.
    fn between(before: Option<&Arc<PartitionRegistration>>, after: &PartitionRegistration) -> Replaced {
        match before {
            Some(before) if after.leader_epoch > before.leader_epoch.saturating_add(1) => Replaced::Unknown,
            Some(before) if after.leader != before.leader => Replaced::Leader(before.leader),
            None if after.leader_epoch > 0 => Replaced::Unknown,
            _ => Replaced::Nobody,
        }
    }
}

/// Whether the process that had the registration `broker` may have a lease. Unregistering does not end one.
fn may_have_lease(broker: &BrokerRegistration, image: &MetadataImage) -> bool {
    image.broker(broker.id).is_none_or(|current| !current.fenced && current.incarnation_id == broker.incarnation_id)
}
