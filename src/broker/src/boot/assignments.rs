//! Tells the controller in which directories this broker's replicas are (KIP-858, `AssignmentsManager`), and which of
//! their logs were lost and made anew.
//!
//! Kafka's controllers have no word for a lost log. They pass over a replica in the directory LOST, so it is assigned to
//! that for as long as they would trust it with records that it no longer has.
//!
//! Runs on the control runtime.

use crate::node::Node;
use crate::time;
use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_core::broker_lifecycle::BrokerLifecycle;
use ottla_core::controller::requests::{AssignReplicasToDirs, Request};
use ottla_core::log_manager::would_lead_unchecked;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT_MS: i32 = 10_000;
const RETRY: Duration = Duration::from_secs(1);
/// `AssignReplicasToDirsRequest.MAX_ASSIGNMENTS_PER_REQUEST`.
const AT_ONCE_MAX: usize = 2_250;

/// The directory of each replica, by topic and partition.
type Assignments = BTreeMap<(Uuid, i32), Uuid>;

/// Sends AssignReplicasToDirs, once `metadata.version` supports it. Runs until dropped.
pub async fn run(node: Arc<Node>) {
    let mut applied = node.metadata.subscribe();
    // Recreated logs that Kafka's controllers believe to be in LOST, with the directories where they are.
    let mut passed_over = Assignments::new();
    loop {
        let wants_to_know = |_: &i64| {
            node.metadata.image().metadata_version().is_some_and(|version| version.is_directory_assignment_supported())
        };
        if applied.wait_for(wants_to_know).await.is_err() {
            return;
        }
        let mut taken = tokio::select! {
            taken = node.replicas.take_assignments() => taken,
            _ = applied.changed(), if !passed_over.is_empty() => Assignments::new(),
        };
        let is_kafka = node.controller.is_kafka();
        for (key, directory) in std::mem::take(&mut passed_over) {
            let directory = *taken.entry(key).or_insert(directory);
            let is_known = node.metadata.latest().partition(key.0, key.1).and_then(|it| it.directory(node.id));
            if is_kafka && is_known == Some(DIRECTORY_LOST) && must_be_passed_over(&node, key).is_some() {
                passed_over.insert(key, directory);
                taken.remove(&key);
            }
        }
        if let Some(first_left) = taken.keys().nth(AT_ONCE_MAX).copied() {
            node.replicas.requeue_assignments(taken.split_off(&first_left));
        }
        if taken.is_empty() {
            continue;
        }
        match report(&node, &taken, is_kafka).await {
            Ok(held) => passed_over.extend(held),
            Err(error) => {
                tracing::warn!(%error, "the controller could not be told in which directories replicas are");
                node.replicas.requeue_assignments(taken);
                time::sleep(RETRY).await;
            }
        }
    }
}

/// The name of the topic, if Kafka's controllers might elect this broker's recreated log although another may have more.
fn must_be_passed_over(node: &Node, (topic_id, index): (Uuid, i32)) -> Option<String> {
    let image = node.metadata.latest();
    let (name, partition) = (image.topic_name(topic_id)?, image.partition(topic_id, index)?);
    let is_loss_allowed = || node.replicas.settings(name, &image).unclean_leader_election_enable;
    (would_lead_unchecked(node.id, partition) && !is_loss_allowed()).then(|| name.to_string())
}

/// Returns those of `taken` that were assigned to LOST instead.
async fn report(node: &Node, taken: &Assignments, is_kafka: bool) -> Result<Assignments, String> {
    // Logs that were recreated after the assignments were taken go with the next request.
    let mut recreated: BTreeSet<_> =
        node.replicas.recreated_logs().into_iter().filter(|key| taken.contains_key(key)).collect();
    let held = recreated.iter().filter(|_| is_kafka).filter_map(|key| Some((*key, must_be_passed_over(node, *key)?)));
    let held: BTreeMap<_, _> = held.collect();
    recreated.retain(|key| !held.contains_key(key));
    let mut directories: BTreeMap<Uuid, BTreeMap<Uuid, Vec<i32>>> = BTreeMap::new();
    for (key, directory) in taken {
        let directory = if held.contains_key(key) { DIRECTORY_LOST } else { *directory };
        directories.entry(directory).or_default().entry(key.0).or_default().push(key.1);
    }
    let request = Request::AssignReplicasToDirs(AssignReplicasToDirs {
        broker_id: node.id,
        broker_epoch: node.controller.broker_epoch(),
        directories: directories.into_iter().map(|(id, topics)| (id, topics.into_iter().collect())).collect(),
        made_anew: Some(recreated.clone()),
    });
    // Errors of single partitions are ignored: such a replica has been deleted or moved since.
    node.controller.request_until_applied(request, TIMEOUT_MS).await.map_err(|error| error.to_string())?;
    if node.controller.is_kafka() != is_kafka {
        return Err("the controllers were exchanged meanwhile".to_owned());
    }
    if let Some(((_, index), topic)) = held.first_key_value() {
        tracing::warn!(
            "This broker has lost {} logs, {topic}-{index} is one of them. It does not lead these partitions before it \
             has copied them. If they have no leader, kafka-leader-election --election-type unclean makes another replica \
             lead; if there is none, set unclean.leader.election.enable=true for the topic.",
            held.len()
        );
    }
    let passed_over = held.keys().filter_map(|key| Some((*key, *taken.get(key)?))).collect();
    node.replicas.assignments_reported(taken, held);
    node.replicas.recreated_logs_reported(&recreated).map_err(|error| error.to_string())?;
    if node.replicas.are_losses_reported() {
        node.lifecycle.notify(BrokerLifecycle::recreated_logs_reported);
    }
    Ok(passed_over)
}
