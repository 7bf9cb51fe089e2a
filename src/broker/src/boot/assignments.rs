//! Reports to the controller which directories hold this broker's replicas (KIP-858, `AssignmentsManager`), and which
//! logs were lost and recreated.
//!
//! Kafka's controllers have no notion of a lost log or a full disk, but they skip a replica in the directory LOST. A
//! recreated log is therefore assigned to LOST for as long as they would assume that it still has its records. A log on
//! a full disk is assigned there briefly.
//!
//! Runs on the control runtime.

use ottla_base::errors::ApiError;
use ottla_base::ids::{DIRECTORY_LOST, Uuid};
use ottla_metadata::requests::{AssignReplicasToDirs, Request};
use ottla_net::time;
use ottla_replication::broker_lifecycle::BrokerLifecycle;
use ottla_server::node::Node;
use ottla_server::replica::Replica;
use ottla_storage::log::StorageError;
use ottla_storage::log_manager::would_lead_unchecked;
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
pub(super) async fn run(node: Arc<Node>) {
    let mut applied = node.metadata.subscribe();
    // Recreated logs that Kafka's controllers believe to be in LOST, with the directories where they are.
    let mut passed_over = Assignments::new();
    loop {
        let supports_assignments = |_: &i64| {
            node.metadata.image().metadata_version().is_some_and(|version| version.is_directory_assignment_supported())
        };
        if applied.wait_for(supports_assignments).await.is_err() {
            return;
        }
        let mut taken = tokio::select! {
            taken = node.replicas.take_assignments() => taken,
            // Check periodically whether these logs can leave LOST, after a change of the metadata or the controllers.
            () = time::sleep(RETRY), if !passed_over.is_empty() => Assignments::new(),
        };
        let is_kafka = node.controller.is_kafka();
        for (key, directory) in std::mem::take(&mut passed_over) {
            let directory = *taken.entry(key).or_insert(directory);
            if is_kafka && is_believed_lost(&node, key) && topic_if_must_report_lost(&node, key).is_some() {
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
                tracing::warn!(
                    "Cannot report the log directories of replicas to the controller: {error}. Until that succeeds, \
                     the controller may not know of moved or lost logs. This is retried every second."
                );
                node.replicas.requeue_assignments(taken);
                time::sleep(RETRY).await;
            }
        }
    }
}

/// Returns the topic's name if this broker's recreated log must be assigned to LOST. That is the case if Kafka's
/// controllers might elect this replica although another one may have more records.
fn topic_if_must_report_lost(node: &Node, (topic_id, index): (Uuid, i32)) -> Option<String> {
    let image = node.metadata.latest();
    let name = image.topic_name(topic_id)?;
    let partition = image.partition(topic_id, index)?;
    // Even an unclean election would prefer this replica, and the others would then truncate their logs.
    let can_lead = |id: &i32| {
        let broker = image.broker(*id).filter(|broker| *id != node.id && !broker.fenced);
        broker.zip(partition.directory(*id)).is_some_and(|(broker, directory)| broker.has_online_dir(directory))
    };
    let is_last_resort = || {
        !partition.replicas.iter().any(can_lead) && node.replicas.settings(name, &image).unclean_leader_election_enable
    };
    (would_lead_unchecked(node.id, partition) && !is_last_resort()).then(|| name.to_string())
}

fn is_believed_lost(node: &Node, (topic_id, index): (Uuid, i32)) -> bool {
    node.metadata.latest().partition(topic_id, index).is_some_and(|it| it.directory(node.id) == Some(DIRECTORY_LOST))
}

/// Under Kafka's controllers, removes replicas on a full or hung disk from the ISR if other replicas can continue. The
/// metadata then shows them in LOST, which `ReplicaManager::ensure` corrects. Runs until dropped.
pub(crate) async fn leave_isr_when_disk_stalls(node: Arc<Node>) {
    let directories = node.replicas.directories();
    let mut changes = directories.subscribe();
    loop {
        let full = directories.stalled_ids();
        if full.is_empty() && !directories.any_short_of_space() {
            // The sender lives as long as the node.
            let _ = changes.changed().await;
            continue;
        }
        // While the metadata log is blocked by its disk, the entire broker is fenced, so no replica needs to be
        // reported.
        if node.controller.is_kafka() && !directories.metadata_waits() {
            let image = node.metadata.image_full();
            let is_other = |id: &i32| *id != node.id && image.broker(*id).is_some_and(|broker| broker.is_active());
            let is_full = |it: &&Arc<Replica>| full.contains(&it.directory()) || directories.is_short_of_space_for(it);
            for replica in node.replicas.all().iter().filter(is_full) {
                let partition = image.partition(replica.topic_id, replica.index);
                if partition.is_some_and(|it| it.isr.contains(&node.id) && it.isr.iter().any(is_other)) {
                    node.replicas.queue_assignment((replica.topic_id, replica.index), DIRECTORY_LOST);
                }
            }
        }
        time::sleep(2 * RETRY).await;
    }
}

#[derive(Debug, thiserror::Error)]
enum ReportError {
    #[error("{0}")]
    Request(ApiError),
    #[error("the controllers were replaced during the request")]
    ControllersReplaced,
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Sends the assignments to the controller. Returns those that were reported as LOST instead of their real directory.
async fn report(node: &Node, taken: &Assignments, is_kafka: bool) -> Result<Assignments, ReportError> {
    // Logs that were recreated after the assignments were taken go with the next request.
    let mut recreated: BTreeSet<_> =
        node.replicas.recreated_logs().into_iter().filter(|key| taken.contains_key(key)).collect();
    let held =
        recreated.iter().filter(|_| is_kafka).filter_map(|key| Some((*key, topic_if_must_report_lost(node, *key)?)));
    let held: BTreeMap<_, _> = held.collect();
    recreated.retain(|key| !held.contains_key(key));
    let is_back = |(key, directory): &(&(Uuid, i32), &Uuid)| {
        is_kafka && **directory != DIRECTORY_LOST && !held.contains_key(key) && is_believed_lost(node, **key)
    };
    let mut back: Assignments = taken.iter().filter(is_back).map(|(key, directory)| (*key, *directory)).collect();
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
    node.controller.request_until_applied(request, TIMEOUT_MS).await.map_err(ReportError::Request)?;
    if node.controller.is_kafka() != is_kafka {
        return Err(ReportError::ControllersReplaced);
    }
    // Kafka's election uses the directory that a replica had before the request. A replica that leaves LOST therefore
    // needs a second request to become the leader.
    let image = node.metadata.image_full();
    back.retain(|key, _| {
        image.partition(key.0, key.1).is_some_and(|it| !it.has_leader()) && !is_believed_lost(node, *key)
    });
    node.replicas.requeue_assignments(back);
    if let Some(((_, index), topic)) = held.first_key_value() {
        tracing::warn!(
            "This broker has lost the logs of {} partition(s), including {topic}-{index}, and will not lead them until \
             it has copied them. If they have no leader, start the brokers of all other replicas, and then elect one \
             with kafka-leader-election --election-type unclean, which may lose the latest records. Only if no other \
             replica is left, give up the lost records: set unclean.leader.election.enable=true for the topic.",
            held.len()
        );
    }
    let passed_over = held.keys().filter_map(|key| Some((*key, *taken.get(key)?))).collect();
    node.replicas.assignments_reported(taken, held);
    node.replicas.recreated_logs_reported(&recreated)?;
    if node.replicas.are_losses_reported() {
        node.lifecycle.notify(BrokerLifecycle::recreated_logs_reported);
    }
    Ok(passed_over)
}
