//! Restores a deleted topic from the logs that brokers have kept.
//!
//! Invariants
//! - The topic is created by ordinary records in one batch, so any controller can continue from them.
//! - A topic that is replaced is deleted in that batch too, and is kept.
//! - Only the leader is in the ISR. The other replicas prove by fetching what they have, whatever they had before.

mod retention;

use crate::best_log::{Candidates, Knowledge};
use crate::config_schema::config_record;
use crate::configs::{NewResource, alter_resource};
use crate::decision::{Context, Decision};
use crate::placement::default_dir;
use crate::{deletions, reset, topics};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::rng::Rng;
use ottla_base::words::counted;
use ottla_config::keys;
use ottla_metadata::log_report::LogReport;
use ottla_metadata::notes::NoteKind;
use ottla_metadata::notes::deletions::{DeletedPartition, Deletion, DeletionState, Outcome};
use ottla_metadata::notes::inheritance::{Inheritance, InheritedEnd};
use ottla_metadata::requests::undelete::{
    KeptLogReport, Missing, OpenTransaction, Restored, UndeleteResponse, UndeleteTopic,
};
use ottla_metadata::requests::{AlterConfigOp, CreatableTopic, OpType, Response, Via};
use ottla_metadata::{
    Changes, ConfigResource, LeaderRecoveryState, MetadataImage, PartitionRegistration, TopicImage, VersionedRecord,
};
use ottla_record::generated::metadata::{MetadataRecord, TopicRecord};
use retention::Verdict;
use std::collections::BTreeMap;

pub(crate) fn undelete(
    ctx: &Context<'_>,
    request: &UndeleteTopic,
    now: Now,
    rng: &mut Rng,
) -> Result<Decision, ApiError> {
    let deletion = ctx.image.deletion(request.id).ok_or_else(erased)?;
    match ctx.image.topic_by_id(deletion.next_id) {
        // A request is sent again if its response was lost.
        Some(topic) if *topic.name == *request.name => {
            let restored = repeated(ctx.image, topic, &request.configs)?;
            return Ok(Decision::of(Vec::new(), Response::Undeleted(UndeleteResponse::Restored(restored))));
        }
        Some(topic) => {
            let text = format!("The deleted topic has already been restored as '{}'.", topic.name);
            return Err(ApiError::new(KafkaError::TopicAlreadyExists, text));
        }
        None => {}
    }
    let Some((replacement, existing)) = request.replacement.as_ref().zip(ctx.image.topic(&request.name)) else {
        return restore(ctx, deletion, request, None);
    };
    let removal = topics::delete_topics(ctx, replacement, now, rng)?.records;
    let image = after(ctx, &removal)?;
    if image.deletion(existing.id).is_none() {
        let text = format!(
            "Topic '{}' is not replaced, because the cluster would not keep it as a deleted topic. Delete it yourself, or \
             choose another name.",
            request.name
        );
        return Err(ApiError::new(KafkaError::PolicyViolation, text));
    }
    let mut decision = restore(&Context { image: &image, ..*ctx }, deletion, request, Some(existing))?;
    if !decision.records.is_empty() {
        decision.records.splice(..0, removal);
    }
    Ok(decision)
}

/// Returns the response to an undelete that has already restored `topic`. It fails if the topic has other settings than
/// the request asks for, because those would not be applied.
pub fn repeated(image: &MetadataImage, topic: &TopicImage, configs: &[(String, String)]) -> Result<Restored, ApiError> {
    let resource = ConfigResource::topic(&*topic.name);
    let wanted = BTreeMap::from_iter(configs.iter().map(|(key, value)| (key, value)));
    if let Some((key, _)) = wanted.into_iter().find(|(key, value)| image.config(&resource, key) != Some(value)) {
        let text = format!(
            "Topic '{}' has already been restored, with another value of {key}. Change that setting of the topic.",
            topic.name
        );
        return Err(ApiError::new(KafkaError::InvalidRequest, text));
    }
    let (name, id, partitions) = (topic.name.to_string(), topic.id, topic.partition_count());
    Ok(Restored { name, id, partitions, is_repeated: true, ..Restored::default() })
}

fn erased() -> ApiError {
    ApiError::new(KafkaError::UnknownTopicId, "The deleted topic has expired, or was purged.")
}

/// Returns the image that `records` would leave.
fn after(ctx: &Context<'_>, records: &[VersionedRecord]) -> Result<MetadataImage, ApiError> {
    let (mut image, mut changes) = (ctx.image.clone(), Changes::default());
    for (offset, record) in (ctx.next_offset..).zip(records) {
        let applied = image.apply(&record.record, offset, &mut changes);
        applied.map_err(|error| ApiError::new(KafkaError::UnknownServerError, error.to_string()))?;
    }
    Ok(image)
}

/// Restores a topic under a free name. `replaced` is the topic that has had the name until this batch.
fn restore(
    ctx: &Context<'_>,
    deletion: &Deletion,
    request: &UndeleteTopic,
    replaced: Option<&TopicImage>,
) -> Result<Decision, ApiError> {
    let partitions = ctx.image.deleted_partitions(deletion.id).filter(|_| deletion.state == DeletionState::Kept);
    let partitions = partitions.ok_or_else(erased)?;
    check_name(ctx, &request.name)?;
    let settings = settings(ctx, deletion, request)?;

    let mut missing = Vec::new();
    let plans = (0..).zip(&partitions).map(|(index, old)| Plan::of(ctx, deletion, request, index, old, &mut missing));
    let plans = Vec::from_iter(plans);
    missing.extend(request.without_remote_segments.iter().map(|&partition| Missing::RemoteSegments { partition }));
    let subscribed = request.brokers.values().filter_map(|broker| Some(broker.groups.as_ref()?.subscribed));
    let groups = subscribed.fold(0, usize::saturating_add);
    missing.extend((replaced.is_some() && groups > 0).then_some(Missing::Consumers { groups }));
    let (mut expired, mut expiring) = (Vec::new(), Vec::new());
    for (index, plan) in (0..).zip(&plans) {
        match retention::verdict(ctx.image, request, index, &plan.logs) {
            Verdict::Keeps => {}
            Verdict::Trims => expiring.push(index),
            Verdict::Loses(loss) => expired.push(loss),
        }
    }
    if !expired.is_empty() || !missing.is_empty() && !request.allows_partial {
        missing.extend(expired);
        return Ok(Decision::of(Vec::new(), Response::Undeleted(UndeleteResponse::Incomplete(missing))));
    }
    check_none_is_late(ctx, &missing)?;

    let topic = TopicRecord { name: request.name.clone(), topic_id: deletion.next_id };
    let mut records = vec![VersionedRecord::new(MetadataRecord::Topic(topic), 0)];
    records.extend(settings);
    let mut entries = Vec::new();
    for ((index, old), plan) in (0..).zip(&partitions).zip(&plans) {
        // A running client may ignore metadata whose leader epoch is lower than one that it has seen for this name.
        let seen_epoch = replaced.and_then(|topic| topic.partition(index)).map_or(0, |it| it.leader_epoch);
        let partition = plan.partition(ctx, index, old, old.leader_epoch.max(seen_epoch).saturating_add(1))?;
        records.push(partition.to_record(deletion.next_id, index, ctx.version, ctx.image.is_elr_enabled()));
        entries.extend(plan.inheritance.entries(index));
        if plan.state == LeaderRecoveryState::Recovering {
            entries.push(Inheritance::shortened_entry(index, partition.leader_epoch));
        }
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
    let restored = Restored {
        name: request.name.clone(),
        id: deletion.next_id,
        partitions: partitions.len(),
        given_up: missing,
        expiring,
        replaced: replaced.map(|topic| topic.id),
        ..Restored::default()
    };
    Ok(Decision::atomic(records, Response::Undeleted(UndeleteResponse::Restored(restored))))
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
struct Plan<'a> {
    replicas: Vec<i32>,
    /// The replica with the best log, if any has one.
    leader: Option<i32>,
    state: LeaderRecoveryState,
    inheritance: Inheritance,
    /// The leader's log, and those that are as long. Any of them may soon lead.
    logs: Vec<&'a KeptLogReport>,
}

impl<'a> Plan<'a> {
    /// Chooses the leader, and adds to `missing` what its log may not have.
    fn of(
        ctx: &Context<'_>,
        deletion: &Deletion,
        request: &'a UndeleteTopic,
        index: i32,
        old: &DeletedPartition,
        missing: &mut Vec<Missing>,
    ) -> Plan<'a> {
        // A broker that has restarted since its response may have lost or removed its logs.
        let response = |id: i32| {
            let logs = request.brokers.get(&id)?;
            ctx.image.broker(id).filter(|it| it.is_active() && it.epoch == logs.broker_epoch).map(|_| logs)
        };
        let replicas = old.next_replicas(ctx.image, index);
        let reports = replicas.iter().filter_map(|&id| Some((id, response(id)?.reports.get(&index)?)));
        let reports: BTreeMap<i32, &KeptLogReport> = reports.collect();
        let members = if old.complete.is_empty() { &old.replicas } else { &old.complete };
        let has_intact = old.complete.iter().any(|id| reports.get(id).is_some_and(|report| report.is_intact));
        let leader = best(old, replicas.iter().copied().filter(|id| !has_intact || members.contains(id)), &reports);
        let log = leader.and_then(|id| reports.get(&id).copied());

        // Another replica's high watermark may be from before an unclean election, so it counts only in doubt.
        let witnesses = reports.iter().filter(|(id, _)| !has_intact || members.contains(id));
        let committed = witnesses.map(|(_, report)| report.high_watermark).max();
        let is_covered = |log: &KeptLogReport| {
            // A leader repairs its lost offsets from a follower.
            let is_repairable = reports.values().any(|it| it.lost == 0 && Some(it.end.offset) >= committed);
            Some(log.end.offset) >= committed && is_repairable
        };
        let has_own_log = |id: &i32| reports.get(id).is_some_and(|report| !report.is_from_store);
        let is_compared = has_intact || members.iter().all(has_own_log);
        let is_complete = is_compared && log.is_some_and(is_covered);
        if !is_complete {
            let absent = members.iter().copied().filter(|id| !has_own_log(id));
            let (running, down): (Vec<_>, _) = absent.partition(|id| response(*id).is_some());
            let (offline, without_log) = running.into_iter().partition(|id| request.brokers[id].has_offline_directory);
            let lost = log.map_or(0, |log| log.lost);
            missing.push(Missing::Log { partition: index, down, without_log, offline, lost });
        }

        let last_epoch = log.and_then(|log| log.end.epochs.last()).map_or(old.leader_epoch, |(epoch, _)| *epoch);
        let mut inheritance = Inheritance {
            end: InheritedEnd { offset: log.map_or(0, |log| log.end.offset), leader_epoch: Some(last_epoch) },
            deleted_prefix: reports.values().filter_map(|report| report.deleted_prefix).max(),
            endings: BTreeMap::new(),
        };
        for open in log.into_iter().flat_map(|log| &log.open_transactions) {
            let OpenTransaction { producer_id, producer_epoch, first_offset } = *open;
            // A log that is not complete may end before an earlier marker of this producer.
            let outcome = outcome_of(ctx, deletion, index, open).filter(|_| is_complete).unwrap_or_else(|| {
                missing.push(Missing::Transaction { partition: index, producer_id, first_offset });
                Outcome::abort(producer_id, producer_epoch)
            });
            inheritance.endings.insert(first_offset, outcome);
        }
        let is_clean = has_intact && is_complete;
        let state = if is_clean { LeaderRecoveryState::Recovered } else { LeaderRecoveryState::Recovering };
        let logs = reports.into_values().filter(|report| report.end.offset == inheritance.end.offset).collect();
        Plan { replicas, leader, state, inheritance, logs }
    }

    fn partition(
        &self,
        ctx: &Context<'_>,
        index: i32,
        old: &DeletedPartition,
        leader_epoch: i32,
    ) -> Result<PartitionRegistration, ApiError> {
        let leader = self.leader.or(ctx.active_of(&self.replicas).first().copied()).ok_or_else(|| {
            ApiError::new(
                KafkaError::BrokerNotAvailable,
                format!("No broker that could lead partition {index} is running."),
            )
        })?;
        // A reassignment may name the replica that another broker has replaced.
        let continued = |ids: &Vec<i32>| if self.replicas == old.replicas { ids.clone() } else { Vec::new() };
        Ok(PartitionRegistration {
            directories: self.replicas.iter().map(|id| default_dir(ctx.image, *id)).collect(),
            replicas: self.replicas.clone(),
            isr: vec![leader],
            removing_replicas: continued(&old.removing_replicas),
            adding_replicas: continued(&old.adding_replicas),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader,
            leader_recovery_state: self.state,
            leader_epoch,
            partition_epoch: old.partition_epoch.saturating_add(1),
            out_of_sync: Default::default(),
        })
    }
}

/// Returns the candidate with the best log, if any has reported one.
fn best(
    old: &DeletedPartition,
    candidates: impl Iterator<Item = i32>,
    reports: &BTreeMap<i32, &KeptLogReport>,
) -> Option<i32> {
    let logs = candidates.filter_map(|id| {
        let kept = reports.get(&id)?;
        Some((id, LogReport { lost: kept.lost, ..LogReport::default() }, &kept.end))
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
