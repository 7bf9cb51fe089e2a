//! Restores a deleted topic from the logs that brokers have kept.
//!
//! Invariants
//! - The topic is created by ordinary records in one batch, so any controller can continue from them.
//! - Only the leader is in the ISR. The other replicas prove by fetching what they have, whatever they had before.

use crate::best_log::{Candidates, Knowledge};
use crate::config_schema::config_record;
use crate::configs::{NewResource, alter_resource};
use crate::decision::{Context, Decision};
use crate::placement::default_dir;
use crate::{deletions, reset, topics};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::words::counted;
use ottla_config::keys;
use ottla_metadata::log_report::LogReport;
use ottla_metadata::notes::NoteKind;
use ottla_metadata::notes::deletions::{DeletedPartition, Deletion, DeletionState, Inheritance, Outcome};
use ottla_metadata::requests::undelete::{
    Expired, KeptLogReport, Missing, OpenTransaction, UndeleteResponse, UndeleteTopic,
};
use ottla_metadata::requests::{AlterConfigOp, CreatableTopic, OpType, Response, Via};
use ottla_metadata::{ConfigResource, LeaderRecoveryState, PartitionRegistration, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, TopicRecord};
use std::collections::BTreeMap;

pub(crate) fn undelete(ctx: &Context<'_>, request: &UndeleteTopic) -> Result<Decision, ApiError> {
    let erased = || ApiError::new(KafkaError::UnknownTopicId, "The deleted topic has expired, or was purged.");
    let deletion = ctx.image.deletion(request.id).ok_or_else(erased)?;
    let restored = |partitions, given_up, expiring| {
        let (name, id) = (request.name.clone(), deletion.next_id);
        Response::Undeleted(UndeleteResponse::Restored { name, id, partitions, given_up, expiring })
    };
    match ctx.image.topic_by_id(deletion.next_id) {
        // A request is sent again if its response was lost.
        Some(topic) if *topic.name == *request.name => {
            return Ok(Decision::of(Vec::new(), restored(topic.partition_count(), Vec::new(), Vec::new())));
        }
        Some(topic) => {
            let text = format!("The deleted topic has already been restored as '{}'.", topic.name);
            return Err(ApiError::new(KafkaError::TopicAlreadyExists, text));
        }
        None => {}
    }
    let partitions = ctx.image.deleted_partitions(deletion.id).filter(|_| deletion.state == DeletionState::Kept);
    let partitions = partitions.ok_or_else(erased)?;
    check_name(ctx, &request.name)?;
    let settings = settings(ctx, deletion, request)?;

    let mut missing = Vec::new();
    let plans = (0..).zip(&partitions).map(|(index, old)| Plan::of(ctx, deletion, request, index, old, &mut missing));
    let plans = Vec::from_iter(plans);
    missing.extend(request.without_remote_segments.iter().map(|&partition| Missing::RemoteSegments { partition }));
    let has_retention = request.configs.iter().any(|(key, _)| key == keys::topic::RETENTION_MS);
    let with = |wanted: Expired| {
        let found = (0..).zip(&plans).filter(|(_, plan)| plan.expired == wanted && !has_retention);
        Vec::<i32>::from_iter(found.map(|(index, _)| index))
    };
    let (expired, expiring) = (with(Expired::All), with(Expired::Oldest));
    if !expired.is_empty() || !missing.is_empty() && !request.allows_partial {
        missing.extend(expired.into_iter().map(|partition| Missing::Expired { partition }));
        return Ok(Decision::of(Vec::new(), Response::Undeleted(UndeleteResponse::Incomplete(missing))));
    }
    check_none_is_late(ctx, &missing)?;

    let topic = TopicRecord { name: request.name.clone(), topic_id: deletion.next_id };
    let mut records = vec![VersionedRecord::new(MetadataRecord::Topic(topic), 0)];
    records.extend(settings);
    let mut entries = Vec::new();
    for ((index, old), plan) in (0..).zip(&partitions).zip(&plans) {
        let partition = plan.partition(ctx, index, old)?;
        records.push(partition.to_record(deletion.next_id, index, ctx.version, ctx.image.is_elr_enabled()));
        entries.extend(plan.inheritance.entries(index));
    }
    records.extend(deletions::with_state(ctx.image, deletion, DeletionState::Restored, entries));
    records.extend(reset::removal(ctx.image, NoteKind::Topic, &request.name));
    if let Some(first) = missing.first() {
        tracing::warn!(
            "Undeleting topic {} in part, as requested, so it may be missing records. The first of {} is that {first}.",
            request.name,
            counted(missing.len(), "reason")
        );
    }
    Ok(Decision::atomic(records, restored(partitions.len(), missing, expiring)))
}

/// Rejects giving up the log of a broker that is running. It may only be slow, because it recovers or syncs its logs.
fn check_none_is_late(ctx: &Context<'_>, given_up: &[Missing]) -> Result<(), ApiError> {
    let late = given_up.iter().find_map(|missing| match missing {
        Missing::Log { down, .. } => ctx.active_of(down).first().copied(),
        _ => None,
    });
    let Some(id) = late else { return Ok(()) };
    let text = format!("Broker {id} is running, but has not reported its logs. Try again, or stop it to give them up.");
    Err(ApiError::new(KafkaError::BrokerNotAvailable, text))
}

fn check_name(ctx: &Context<'_>, name: &str) -> Result<(), ApiError> {
    if deletions::is_of_kafka(name) || name == ottla_base::ids::CLUSTER_METADATA_TOPIC {
        return Err(ApiError::new(KafkaError::InvalidTopicException, format!("{name} is an internal topic.")));
    }
    topics::name_errors(ctx, &[&CreatableTopic::new(name, -1, -1)]).remove(name).map_or(Ok(()), Err)
}

/// Returns the records of the topic's settings.
fn settings(ctx: &Context<'_>, deletion: &Deletion, request: &UndeleteTopic) -> Result<Vec<VersionedRecord>, ApiError> {
    let resource = ConfigResource::topic(&*request.name);
    let former = ctx.image.deleted_configs(deletion.id).into_iter();
    if request.configs.is_empty() {
        return Ok(former.map(|(key, value)| config_record(&resource, key, Some(value))).collect());
    }
    let tiering = keys::topic::REMOTE_STORAGE_ENABLE;
    if request.configs.iter().any(|(key, _)| key == tiering) {
        let text = format!("{tiering} cannot be changed by an undelete. Change it afterwards.");
        return Err(ApiError::new(KafkaError::InvalidConfig, text));
    }
    let set = |(name, value)| AlterConfigOp { name, op: OpType::Set, value: Some(value) };
    let ops = Vec::from_iter(former.chain(request.configs.iter().cloned()).map(set));
    alter_resource(ctx, &resource, &ops, NewResource::Yes, Via::Broker)
}

/// How one partition is restored.
struct Plan {
    /// The replica with the best log, if any has one.
    leader: Option<i32>,
    state: LeaderRecoveryState,
    inheritance: Inheritance,
    expired: Expired,
}

impl Plan {
    /// Chooses the leader, and adds to `missing` what its log may not have.
    fn of(
        ctx: &Context<'_>,
        deletion: &Deletion,
        request: &UndeleteTopic,
        index: i32,
        old: &DeletedPartition,
        missing: &mut Vec<Missing>,
    ) -> Plan {
        // A broker that has restarted since its response may have lost or removed its logs.
        let response = |id: i32| {
            let logs = request.brokers.get(&id)?;
            ctx.image.broker(id).filter(|it| it.is_active() && it.epoch == logs.broker_epoch).map(|_| logs)
        };
        let reports = old.replicas.iter().filter_map(|&id| Some((id, response(id)?.reports.get(&index)?)));
        let reports: BTreeMap<i32, &KeptLogReport> = reports.collect();
        let members = if old.complete.is_empty() { &old.replicas } else { &old.complete };
        let has_intact = old.complete.iter().any(|id| reports.get(id).is_some_and(|report| report.is_intact));
        let leader = best(old, &reports, |id| !has_intact || members.contains(&id));
        let log = leader.and_then(|id| reports.get(&id).copied());

        let committed = members.iter().filter_map(|id| reports.get(id)).map(|report| report.high_watermark).max();
        let is_covered = |log: &KeptLogReport| {
            // A leader repairs its lost offsets from a follower.
            let is_repairable = reports.values().any(|it| it.lost == 0 && Some(it.end.offset) >= committed);
            Some(log.end.offset) >= committed && is_repairable
        };
        let is_compared = has_intact || members.iter().all(|id| reports.contains_key(id));
        let is_complete = is_compared && log.is_some_and(is_covered);
        if !is_complete {
            let absent = members.iter().copied().filter(|id| !reports.contains_key(id));
            let (without_log, down) = absent.partition(|id| response(*id).is_some());
            missing.push(Missing::Log { partition: index, down, without_log, lost: log.map_or(0, |log| log.lost) });
        }
        if log.is_none() && ctx.image.was_tiered(deletion.id) {
            missing.push(Missing::LogOfTiered { partition: index });
        }

        let mut inheritance = Inheritance {
            end_offset: log.map_or(0, |log| log.end.offset),
            deleted_prefix: reports.values().filter_map(|report| report.deleted_prefix).max(),
            endings: BTreeMap::new(),
        };
        for open in log.into_iter().flat_map(|log| &log.open_transactions) {
            let OpenTransaction { producer_id, producer_epoch, first_offset } = *open;
            // A log that is not complete may end before an earlier marker of this producer.
            let outcome = outcome_of(ctx, deletion, index, open).filter(|_| is_complete).unwrap_or_else(|| {
                missing.push(Missing::Transaction { partition: index, producer_id, first_offset });
                Outcome { producer_id, producer_epoch, is_commit: false, coordinator_epoch: 0, transaction_version: 0 }
            });
            inheritance.endings.insert(first_offset, outcome);
        }
        let is_clean = has_intact && is_complete;
        let state = if is_clean { LeaderRecoveryState::Recovered } else { LeaderRecoveryState::Recovering };
        Plan { leader, state, inheritance, expired: log.map(|log| log.expired).unwrap_or_default() }
    }

    fn partition(
        &self,
        ctx: &Context<'_>,
        index: i32,
        old: &DeletedPartition,
    ) -> Result<PartitionRegistration, ApiError> {
        let leader = self.leader.or(ctx.active_of(&old.replicas).first().copied()).ok_or_else(|| {
            let text = format!("None of the brokers {:?}, which had partition {index}, is running.", old.replicas);
            ApiError::new(KafkaError::BrokerNotAvailable, text)
        })?;
        Ok(PartitionRegistration {
            directories: old.replicas.iter().map(|id| default_dir(ctx.image, *id)).collect(),
            replicas: old.replicas.clone(),
            isr: vec![leader],
            removing_replicas: old.removing_replicas.clone(),
            adding_replicas: old.adding_replicas.clone(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader,
            leader_recovery_state: self.state,
            leader_epoch: old.leader_epoch.saturating_add(1),
            partition_epoch: old.partition_epoch.saturating_add(1),
            out_of_sync: Default::default(),
        })
    }
}

/// Returns the replica with the best log among those that have reported one and count.
fn best(old: &DeletedPartition, reports: &BTreeMap<i32, &KeptLogReport>, counts: impl Fn(i32) -> bool) -> Option<i32> {
    let logs = old.replicas.iter().filter(|id| counts(**id)).filter_map(|id| {
        let kept = reports.get(id)?;
        Some((*id, LogReport { lost: kept.lost, ..LogReport::default() }, &kept.end))
    });
    let logs = Vec::from_iter(logs);
    Candidates {
        replicas: logs.iter().map(|(id, report, end)| (*id, Knowledge::Reported(report, end))).collect(),
        last_known: &[old.leader],
        leader_epoch: old.leader_epoch.saturating_add(1),
        is_acceptable: &|_| true,
    }
    .best_available()
}

fn outcome_of(ctx: &Context<'_>, deletion: &Deletion, index: i32, open: &OpenTransaction) -> Option<Outcome> {
    // The topic may have been deleted again before a leader had written the markers of an earlier restore.
    let earlier = ctx.image.inheritance(deletion.id, index).and_then(|mut it| it.endings.remove(&open.first_offset));
    let later = ctx.image.outcome(deletion.id, open.producer_id).filter(|it| it.ends(open.producer_epoch));
    earlier.filter(|outcome| outcome.producer_id == open.producer_id).or(later)
}
