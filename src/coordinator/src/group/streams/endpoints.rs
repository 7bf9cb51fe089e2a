//! Which member serves interactive queries for which partitions (`EndpointToPartitionsManager`).

use super::api::EndpointToPartitions;
use super::configured::PartitionCount;
use super::group::{StreamsGroup, StreamsGroupMember};
use super::tasks::{Role, Task, Tasks};
use super::topology::{Topology, inputs, sorted};
use crate::memory::{Held, Memory};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

/// Caches the partitions that each member serves. During a rebalance, each heartbeat bumps the endpoint epoch and needs
/// the endpoints of all members, although only one member has changed. Cloning the cache is cheap.
#[derive(Clone, Debug, Default)]
pub(super) struct Endpoints {
    /// The metadata hash of the group's topics when `by_member` was computed.
    hash: i64,
    by_member: Arc<BTreeMap<Arc<str>, CachedEndpoint>>,
}

#[derive(Clone, Debug)]
struct CachedEndpoint {
    /// The member that `served` was computed for. Every change to a member creates a new `Arc`, so comparing pointers
    /// detects a stale entry.
    of: Weak<StreamsGroupMember>,
    served: Arc<EndpointToPartitions>,
    _memory: Held,
}

impl Endpoints {
    /// Returns the endpoints of all members, with the endpoint of `requester` last. `hash` is the metadata hash of the
    /// group's topics in the image that `partition_count` reads.
    pub(super) fn all(
        &mut self,
        group: &StreamsGroup,
        requester: &Arc<StreamsGroupMember>,
        hash: i64,
        partition_count: PartitionCount<'_>,
        memory: &Arc<Memory>,
    ) -> Vec<Arc<EndpointToPartitions>> {
        let mut all = Vec::new();
        let mut by_member = BTreeMap::new();
        for member in group.members.values().filter(|member| member.id != requester.id).chain([requester]) {
            let is_valid = |known: &&CachedEndpoint| self.hash == hash && known.of.as_ptr() == Arc::as_ptr(member);
            if let Some(known) = self.by_member.get(&member.id).filter(is_valid) {
                all.push(Arc::clone(&known.served));
                by_member.insert(Arc::clone(&member.id), known.clone());
            } else if let Some(served) =
                group.topology().and_then(|topology| served_by(member, topology, partition_count))
            {
                let served = Arc::new(served);
                all.push(Arc::clone(&served));
                if let Some(_memory) = memory.try_hold(bytes_of(&served), &Held::default()) {
                    by_member
                        .insert(Arc::clone(&member.id), CachedEndpoint { of: Arc::downgrade(member), served, _memory });
                }
            }
        }
        *self = Endpoints { hash, by_member: Arc::new(by_member) };
        all
    }
}

fn served_by(
    member: &StreamsGroupMember,
    topology: &Topology,
    partition_count: PartitionCount<'_>,
) -> Option<EndpointToPartitions> {
    let endpoint = member.metadata.user_endpoint.clone()?;
    let (active, copies) = member.current.assigned.split(&|task| task.role == Role::Active);
    let copies = Tasks::new(copies.all().iter().map(|task| Task { role: Role::Standby, ..task.clone() }).collect());
    let [active, standby] = [active, copies].map(|tasks| partitions_of(&tasks, topology, partition_count));
    Some(EndpointToPartitions { endpoint, active, standby })
}

fn bytes_of(served: &EndpointToPartitions) -> usize {
    let topics = served.active.iter().chain(&served.standby).map(|topic| size_of_val(topic) + topic.0.len());
    size_of::<EndpointToPartitions>()
        + served.endpoint.host.len()
        + topics.sum::<usize>()
        + 4 * served.partition_count()
}

fn partitions_of(tasks: &Tasks, topology: &Topology, partition_count: PartitionCount<'_>) -> Vec<(String, Vec<i32>)> {
    let mut all = Vec::new();
    for (id, tasks) in tasks.lists().into_iter().flatten() {
        let Some(part) = topology.subtopologies.iter().find(|part| part.subtopology_id == id) else { continue };
        for topic in sorted(inputs(part).collect()) {
            // The input topics of a subtopology may have different partition counts.
            let count = partition_count(topic).unwrap_or(0);
            let partitions = &tasks[..tasks.partition_point(|partition| *partition < count)];
            if !partitions.is_empty() {
                all.push((topic.to_owned(), partitions.to_vec()));
            }
        }
    }
    all
}
