//! Which member answers interactive queries for which partitions (`EndpointToPartitionsManager`).

use super::api::Served;
use super::configured::Existing;
use super::group::StreamsGroup;
use super::member::Member;
use super::tasks::{Role, Task, Tasks};
use super::topology::{Topology, inputs, sorted};

/// Of all members that have an endpoint, that of who asks last.
pub(super) fn all(group: &StreamsGroup, topology: &Topology, asker: &Member, existing: Existing<'_>) -> Vec<Served> {
    let others = group.members.values().map(|member| &**member).filter(|member| member.id != asker.id);
    let served = others.chain([asker]).filter_map(|member| {
        let endpoint = member.profile.user_endpoint.clone()?;
        let (active, copies) = member.current.assigned.split(&|task| task.role == Role::Active);
        let copies = Tasks::new(copies.all().iter().map(|task| Task { role: Role::Standby, ..task.clone() }).collect());
        let [active, standby] = [active, copies].map(|tasks| partitions_of(&tasks, topology, existing));
        Some(Served { endpoint, active, standby })
    });
    served.collect()
}

fn partitions_of(tasks: &Tasks, topology: &Topology, existing: Existing<'_>) -> Vec<(String, Vec<i32>)> {
    let mut all = Vec::new();
    for (id, tasks) in tasks.lists().into_iter().flatten() {
        let Some(part) = topology.subtopologies.iter().find(|part| part.subtopology_id == id) else { continue };
        for topic in sorted(inputs(part).collect()) {
            // The topics of a subtopology need not be of one size.
            let count = existing(topic).unwrap_or(0);
            let partitions = &tasks[..tasks.partition_point(|partition| *partition < count)];
            if !partitions.is_empty() {
                all.push((topic.to_owned(), partitions.to_vec()));
            }
        }
    }
    all
}
