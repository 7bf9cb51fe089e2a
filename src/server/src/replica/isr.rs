//! Sends the ISR changes that leaders propose to the controller (`AlterPartitionManager`), and checks for lagging
//! followers (`ReplicaManager.maybeShrinkIsr`).
//!
//! Owner: the node; two tasks on the control runtime. One request at a time carries all proposals that wait.
//!
//! Invariant: a leader applies the metadata that a change of its ISR depends on before it uses the change. Ottla's
//! controllers send that offset. Kafka's do not, so the broker asks for their high watermark after the response.

use super::blocking::off_worker;
use super::manager::{Key, ReplicaManager, directory_name};
use crate::quorum::ControllerHandle;
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::{AlterPartition, AlterPartitionData, AlteredPartition, Request, Response};
use ottla_net::time;
use ottla_replication::partition::{IsrProposal, ProposalFate};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT_MS: i32 = 10_000;
/// The retry backoff, as in `AlterPartitionManager`.
const RETRY: Duration = Duration::from_millis(50);

type AlterResult = Result<AlteredPartition, KafkaError>;

/// Sends the leaders' ISR proposals to the controller, until dropped.
pub async fn run(node_id: i32, replicas: Arc<ReplicaManager>, controller: Arc<ControllerHandle>) {
    loop {
        let proposals = replicas.effects.isr_proposals.take().await;
        let request = Request::AlterPartition(AlterPartition {
            broker_id: node_id,
            broker_epoch: controller.broker_epoch(),
            partitions: proposals.iter().map(|(key, proposal)| asked(*key, proposal)).collect(),
        });
        let mut responses: BTreeMap<Key, AlterResult> = BTreeMap::new();
        // The controller chose the eligible leaders by the `min.insync.replicas` of that moment. This node must apply
        // the same value before it acknowledges writes with the new ISR.
        let failure = match controller.request_until_applied(request, TIMEOUT_MS).await {
            Ok(Response::AlterPartition(results)) => {
                responses.extend(results.into_iter().map(|r| ((r.topic_id, r.partition), r.result)));
                KafkaError::UnknownServerError
            }
            Ok(_) => KafkaError::UnknownServerError,
            Err(error) => error.error,
        };
        let mut is_asked_again = false;
        // Locking a partition also writes its queued appends, which must not block this runtime's only worker.
        off_worker(|| {
            for (key, proposal) in proposals {
                is_asked_again |=
                    apply(node_id, &replicas, key, proposal, responses.remove(&key).unwrap_or(Err(failure)));
            }
        });
        if is_asked_again {
            time::sleep(RETRY).await;
        }
    }
}

/// Passes the controller's response to a leader. Returns whether its proposal has been queued again.
fn apply(node_id: i32, replicas: &ReplicaManager, key: Key, proposal: IsrProposal, response: AlterResult) -> bool {
    let Some(replica) = replicas.get(key.0, key.1) else { return false };
    if response == Err(KafkaError::NewLeaderElected) && proposal.isr.iter().all(|(id, _)| *id != node_id) {
        replicas.effects.metrics.handovers.mark(1);
        let name = directory_name(&replica);
        tracing::warn!(
            "Gave up the leadership of {name}, because no in-sync follower can reach this broker. Another replica \
             leads now. Check the network to this broker's inter-broker listener."
        );
    } else if let Err(error) = &response {
        replicas.effects.metrics.failed_isr_updates.mark(1);
        tracing::info!("Failed to alter partition {}-{} because of {}", replica.topic, key.1, error.name());
    }
    let hangs = replicas.directories().hangs_for(&replica);
    let deliver = move |replicas: &ReplicaManager| {
        let is_asked_again = replica.on_isr_response(&proposal, response) == ProposalFate::Again;
        if is_asked_again {
            replicas.effects.isr_proposals.add_again(key, proposal);
        }
        is_asked_again
    };
    if hangs {
        // The partition's owner may be blocked on the disk, and the other proposals must not wait for that.
        replicas.effects.later(move |replicas| _ = deliver(replicas));
        return false;
    }
    deliver(replicas)
}

fn asked((topic_id, partition): Key, proposal: &IsrProposal) -> AlterPartitionData {
    AlterPartitionData {
        topic_id,
        partition,
        leader_epoch: proposal.leader_epoch,
        new_isr: proposal.isr.clone(),
        // Always report RECOVERED: an uncleanly elected leader has finished recovery by the time it leads.
        leader_recovery_state: 0,
        partition_epoch: proposal.partition_epoch,
    }
}

/// Looks for followers that have not caught up for `lag_ms_max` (`replica.lag.time.max.ms`), until dropped.
pub async fn look_out(replicas: Arc<ReplicaManager>, lag_ms_max: u64) {
    let interval = Duration::from_millis((lag_ms_max / 2).max(1));
    loop {
        time::sleep(interval).await;
        if replicas.peers().is_alone() {
            continue;
        }
        let replicas = Arc::clone(&replicas);
        let look = move || {
            for replica in replicas.all().into_iter().filter(|replica| replica.view().is_leader) {
                if !replicas.directories().is_out_of_service(&replica) {
                    replica.with_partition(|partition, now| partition.maybe_shrink_isr(now));
                }
            }
        };
        if let Err(error) = tokio::task::spawn_blocking(look).await {
            tracing::error!(
                "The check for lagging followers did not finish: {error}. This is harmless during shutdown. Otherwise \
                 it is repeated within replica.lag.time.max.ms."
            );
        }
    }
}
