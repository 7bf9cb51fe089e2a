//! Moving partitions to other brokers: AlterPartitionReassignments (KIP-455, KIP-860).
//!
//! A reassignment first adds replicas (`adding`) and notes those to remove (`removing`); when all that are added are in
//! sync, [`super::partition_change`] completes it. One that only changes the order is complete at once.
//!
//! Throttles are not handled here. They are topic settings, which the reassignment tool sets.

use crate::decision::{Context, Decision};
use crate::elections::{change, unclean_election_enabled};
use crate::partition_change::Election;
use crate::topics::validate_manual_assignment;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::partition::PartitionRegistration;
use ottla_metadata::requests::*;
use ottla_metadata::{TopicImage, VersionedRecord};

pub(crate) fn alter_partition_reassignments(
    ctx: &Context<'_>,
    request: &AlterPartitionReassignments,
) -> Result<Decision, ApiError> {
    let mut records = Vec::new();
    let mut results = Vec::with_capacity(request.topics.len());
    for (name, partitions) in &request.topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for (index, replicas) in partitions {
            let altered = alter(ctx, name, *index, replicas.as_deref(), request.allow_replication_factor_change);
            let error = match altered {
                Ok(record) => {
                    records.extend(record);
                    ApiError::NONE
                }
                Err(error) => {
                    tracing::info!(
                        "Unable to alter partition reassignment for {name}:{index} because of an error: {error}"
                    );
                    error
                }
            };
            of_topic.push((*index, error));
        }
        results.push((name.clone(), of_topic));
    }
    Ok(Decision::of(records, Response::AlterPartitionReassignments(results)))
}

fn alter(
    ctx: &Context<'_>,
    name: &str,
    index: i32,
    replicas: Option<&[i32]>,
    may_change_factor: bool,
) -> Result<Option<VersionedRecord>, ApiError> {
    let unknown = |text: String| ApiError::new(KafkaError::UnknownTopicOrPartition, text);
    let topic = ctx.image.topic(name).ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
    let partition =
        topic.partition(index).ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
    match replicas {
        None => cancel(ctx, topic, index, partition),
        Some(replicas) => reassign(ctx, topic, index, partition, replicas, may_change_factor),
    }
}

fn is_in_progress(partition: &PartitionRegistration) -> bool {
    !(partition.adding_replicas.is_empty() && partition.removing_replicas.is_empty())
}

/// Starts to move a partition to the `target` replicas (`changePartitionReassignment`).
fn reassign(
    ctx: &Context<'_>,
    topic: &TopicImage,
    index: i32,
    partition: &PartitionRegistration,
    target: &[i32],
    may_change_factor: bool,
) -> Result<Option<VersionedRecord>, ApiError> {
    validate_manual_assignment(ctx, target, None)?;
    if !may_change_factor {
        // Compute the replication factor as it will be once any ongoing reassignment completes.
        let is_removed = |r: &&i32| is_in_progress(partition) && partition.removing_replicas.contains(r);
        let factor = partition.replicas.iter().filter(|r| !is_removed(r)).count();
        if factor != target.len() {
            let text = format!("The replication factor is changed from {factor} to {}", target.len());
            return Err(ApiError::new(KafkaError::InvalidReplicationFactor, text));
        }
    }
    let difference = |a: &[i32], b: &[i32]| -> Vec<i32> {
        let mut only: Vec<i32> = a.iter().copied().filter(|r| !b.contains(r)).collect();
        only.sort_unstable();
        only
    };
    let removing = difference(&partition.replicas, target);
    let replicas: Vec<i32> = target.iter().chain(&removing).copied().collect();
    // This reassignment replaces any ongoing one, and cancelling it restores the original replicas. (Kafka keeps the
    // old adding or removing list if the new one is empty. The new reassignment then never completes, or completes with
    // the old target.)
    let original = difference(&partition.replicas, &partition.adding_replicas);
    let adding = difference(&replicas, &original);
    Ok(change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| {
        builder.target_replicas = replicas;
        builder.target_removing = removing;
        builder.target_adding = adding;
    }))
}

/// Cancels a reassignment: drops the adding replicas, and keeps the removing ones (`cancelPartitionReassignment`).
fn cancel(
    ctx: &Context<'_>,
    topic: &TopicImage,
    index: i32,
    partition: &PartitionRegistration,
) -> Result<Option<VersionedRecord>, ApiError> {
    if !is_in_progress(partition) {
        return Err(ApiError::bare(KafkaError::NoReassignmentInProgress));
    }
    let without_added = |list: &[i32]| -> Vec<i32> {
        list.iter().copied().filter(|r| !partition.adding_replicas.contains(r)).collect()
    };
    let replicas = without_added(&partition.replicas);
    let mut isr = without_added(&partition.isr);
    let may_be_unclean = unclean_election_enabled(ctx, &topic.name);
    if isr.is_empty() {
        let bad = |text: String| Err(ApiError::new(KafkaError::InvalidReplicaAssignment, text));
        let Some(first) = replicas.first() else {
            return bad("Invalid replica assignment: addingReplicas contains all replicas.".to_owned());
        };
        if !may_be_unclean {
            return bad(format!(
                "Unable to revert partition assignment for {}:{index} because it would require an unclean leader election.",
                topic.name
            ));
        }
        isr.push(*first);
    }
    Ok(change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| {
        if may_be_unclean {
            builder.election = Election::Unclean;
        }
        builder.target_isr = isr;
        builder.target_replicas = replicas;
        builder.target_removing.clear();
        builder.target_adding.clear();
    }))
}
