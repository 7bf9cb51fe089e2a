//! Leader and ISR changes: fencing, shutdown, ElectLeaders, AlterPartition, directories.

use crate::config_schema::{MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION_ENABLE};
use crate::decision::{Context, Decision};
use crate::handovers::is_handover;
use crate::partition_change::{Election, PartitionChange};
use crate::placement::default_dir;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{DIRECTORY_LOST, REMOTE_LOG_METADATA_TOPIC, Uuid};
use ottla_metadata::partition::{LeaderRecoveryState, NO_LEADER, NO_LEADER_CHANGE, PartitionRegistration};
use ottla_metadata::requests::*;
use ottla_metadata::{BrokerRegistration, TopicImage, VersionedRecord};
use ottla_record::generated::metadata::MetadataRecord;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Selects the partitions that an event affects. They are found by a full scan, because such events are rare.
#[derive(Clone, Debug)]
pub(crate) enum PartitionsOf {
    /// This broker is in the ISR.
    Isr(i32),
    /// This broker is in the ELR.
    Elr(i32),
    /// The partition has no leader.
    NoLeader,
    /// A replica lies in this directory.
    Directory(Uuid),
    /// The partition is in this set.
    Listed(BTreeSet<(Uuid, i32)>),
}

impl PartitionsOf {
    fn contains(&self, topic: Uuid, index: i32, partition: &PartitionRegistration) -> bool {
        match self {
            PartitionsOf::Isr(broker) => partition.isr.contains(broker),
            PartitionsOf::Elr(broker) => partition.elr.contains(broker),
            PartitionsOf::NoLeader => partition.leader == NO_LEADER,
            PartitionsOf::Directory(directory) => partition.directories.contains(directory),
            PartitionsOf::Listed(list) => list.contains(&(topic, index)),
        }
    }
}

/// Appends leader and ISR changes to `records` (`generateLeaderAndIsrUpdates`). Broker `remove` loses its ISR
/// memberships and leaderships. Broker `add` may lead although the image still shows it as fenced. Broker `unclean` has
/// had an unclean shutdown. Each is [`NO_LEADER`] if it does not apply.
pub(crate) fn leader_and_isr_updates(
    ctx: &Context<'_>,
    remove: i32,
    add: i32,
    unclean: i32,
    partitions: PartitionsOf,
    records: &mut Vec<VersionedRecord>,
) {
    let acceptable = |broker: i32| broker != remove && broker != unclean && (broker == add || ctx.is_active(broker));
    for topic in ctx.image.topics() {
        for (index, partition) in topic.partitions.iter() {
            if !partitions.contains(topic.id, *index, partition) {
                continue;
            }
            let election =
                if unclean_election_enabled(ctx, &topic.name) { Election::Unclean } else { Election::Online };
            let record = change(ctx, topic, *index, partition, &acceptable, |builder| {
                builder.election = election;
                if unclean != NO_LEADER {
                    builder.unclean_shutdown_replicas.push(unclean);
                }
                builder.target_isr.retain(|r| *r != remove && *r != unclean);
            });
            records.extend(record);
        }
    }
}

/// Builds one change record, after `set_targets` has set the targets.
pub(crate) fn change(
    ctx: &Context<'_>,
    topic: &TopicImage,
    index: i32,
    partition: &PartitionRegistration,
    acceptable: &dyn Fn(i32) -> bool,
    set_targets: impl FnOnce(&mut PartitionChange<'_>),
) -> Option<VersionedRecord> {
    // As in Kafka's `LeaderAcceptor`, a leader's log directory must also be online.
    let is_acceptable_leader = |broker: i32| {
        acceptable(broker)
            && partition
                .directory(broker)
                .is_some_and(|directory| ctx.image.broker(broker).is_some_and(|b| b.has_online_dir(directory)))
    };
    let default_dir = |broker| default_dir(ctx.image, broker);
    let logs = |broker| ctx.logs.knowledge(ctx.image, broker, (topic.id, index), partition.leader_epoch);
    let is_intact = |broker| ctx.logs.is_intact(ctx.image, broker, (topic.id, index));
    let mut builder = PartitionChange::new(
        partition,
        topic.id,
        index,
        &is_acceptable_leader,
        &default_dir,
        ctx.version,
        effective_min_isr(ctx, topic),
        ctx.image.is_elr_enabled(),
    );
    builder.logs = &logs;
    builder.is_intact = &is_intact;
    set_targets(&mut builder);
    builder.build()
}

/// Returns the topic's `min.insync.replicas`, capped at its replication factor (`getTopicEffectiveMinIsr`).
fn effective_min_isr(ctx: &Context<'_>, topic: &TopicImage) -> usize {
    let value =
        ctx.config.configs.effective_topic_config(ctx.image, ctx.config.node_id, &topic.name, MIN_INSYNC_REPLICAS);
    let configured = value.and_then(|v| v.parse::<usize>().ok()).unwrap_or(1);
    let replication_factor = topic.partition(0).map_or(usize::MAX, |p| p.replicas.len());
    configured.min(replication_factor)
}

pub(crate) fn unclean_election_enabled(ctx: &Context<'_>, topic: &str) -> bool {
    let schema = &ctx.config.configs;
    // The remote log metadata topic is excluded: a stale leader would lose track of remote segments, even those of
    // topics that forbid unclean elections.
    topic != REMOTE_LOG_METADATA_TOPIC
        && schema
            .effective_topic_config(ctx.image, ctx.config.node_id, topic, UNCLEAN_LEADER_ELECTION_ENABLE)
            .is_some_and(|v| v.eq_ignore_ascii_case("true"))
}

/// The maximum number of elections in one round (`MAX_ELECTIONS_PER_IMBALANCE`).
pub(crate) const ELECTIONS_MAX: usize = 1_000;

/// Gives partitions back to their preferred leaders where those may lead (`maybeBalancePartitionLeaders`).
pub(crate) fn balance_leaders(ctx: &Context<'_>, may_lead_again: &dyn Fn(i32) -> bool) -> Vec<VersionedRecord> {
    elect_where(ctx, Election::Preferred, |topic, index, partition| {
        let preferred = partition.preferred_replica();
        let lost = |replica| ctx.logs.lost(ctx.image, replica, (topic.id, index));
        partition.leader != preferred
            && partition.isr.contains(&preferred)
            && ctx.is_active(preferred)
            && may_lead_again(preferred)
            && lost(preferred) <= lost(partition.leader)
    })
}

/// Elects leaders outside the ISR for leaderless partitions whose topic allows it (`maybeElectUncleanLeaders`).
pub(crate) fn elect_unclean_leaders(ctx: &Context<'_>) -> Vec<VersionedRecord> {
    elect_where(ctx, Election::Unclean, |topic, _, partition| {
        partition.leader == NO_LEADER && unclean_election_enabled(ctx, &topic.name)
    })
}

fn elect_where(
    ctx: &Context<'_>,
    election: Election,
    is_wanted: impl Fn(&TopicImage, i32, &PartitionRegistration) -> bool,
) -> Vec<VersionedRecord> {
    let partitions =
        ctx.image.topics().flat_map(|topic| topic.partitions.iter().map(move |(index, p)| (topic, *index, p)));
    partitions
        .filter(|(topic, index, partition)| is_wanted(topic, *index, partition))
        .filter_map(|(topic, index, partition)| {
            change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| builder.election = election)
        })
        .take(ELECTIONS_MAX)
        .collect()
}

pub(crate) fn elect_leaders(ctx: &Context<'_>, request: &ElectLeaders) -> Result<Decision, ApiError> {
    let election = match request.election_type {
        0 => Election::Preferred,
        1 => Election::Unclean,
        other => {
            return Err(ApiError::new(KafkaError::InvalidRequest, format!("Unknown election type {other}")));
        }
    };
    let mut records = Vec::new();
    let mut results = Vec::new();
    match &request.topic_partitions {
        None => {
            for topic in ctx.image.topics() {
                let mut partitions = Vec::new();
                for index in topic.partitions.keys() {
                    let error = elect_leader(ctx, &topic.name, *index, election, &mut records);
                    // When all partitions are requested, those that need no election are left out.
                    if error.error != KafkaError::ElectionNotNeeded {
                        partitions.push((*index, error));
                    }
                }
                results.push((topic.name.to_string(), partitions));
            }
        }
        Some(topics) => {
            for (name, indexes) in topics {
                let elect = |index: &i32| (*index, elect_leader(ctx, name, *index, election, &mut records));
                results.push((name.clone(), indexes.iter().map(elect).collect()));
            }
        }
    }
    Ok(Decision::of(records, Response::ElectLeaders(results)))
}

fn elect_leader(
    ctx: &Context<'_>,
    name: &str,
    index: i32,
    election: Election,
    records: &mut Vec<VersionedRecord>,
) -> ApiError {
    let unknown = |text: String| ApiError::new(KafkaError::UnknownTopicOrPartition, text);
    let Some(topic) = ctx.image.topic(name) else { return unknown(format!("No such topic as {name}")) };
    let Some(partition) = topic.partition(index) else {
        return unknown(format!("No such partition as {name}-{index}"));
    };
    if (election == Election::Preferred && partition.has_preferred_leader())
        || (election == Election::Unclean && partition.has_leader())
    {
        let text = "Leader election not needed for topic partition.";
        return ApiError::new(KafkaError::ElectionNotNeeded, text);
    }
    let record = change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| builder.election = election);
    match record {
        Some(record) => {
            records.push(record);
            ApiError::NONE
        }
        None if election == Election::Preferred => {
            ApiError::new(KafkaError::PreferredLeaderNotAvailable, "The preferred leader was not available.")
        }
        None => ApiError::new(
            KafkaError::EligibleLeadersNotAvailable,
            "Eligible topic partition leaders are not available.",
        ),
    }
}

pub(crate) fn alter_partition(ctx: &Context<'_>, request: &AlterPartition) -> Result<Decision, ApiError> {
    ctx.check_broker_epoch(request.broker_id, request.broker_epoch)?;
    let mut records = Vec::new();
    let results = request
        .partitions
        .iter()
        .map(|data| AlterPartitionResult {
            topic_id: data.topic_id,
            partition: data.partition,
            result: alter_one_partition(ctx, request.broker_id, data, &mut records),
        })
        .collect();
    Ok(Decision::of(records, Response::AlterPartition(results)))
}

fn alter_one_partition(
    ctx: &Context<'_>,
    broker: i32,
    data: &AlterPartitionData,
    records: &mut Vec<VersionedRecord>,
) -> Result<AlteredPartition, KafkaError> {
    let topic = ctx.image.topic_by_id(data.topic_id).ok_or(KafkaError::UnknownTopicId)?;
    let partition = topic.partition(data.partition).ok_or(KafkaError::UnknownTopicOrPartition)?;
    let state = validate_alter_partition(ctx, broker, partition, data)?;
    if partition.has_last_epoch() {
        return Err(KafkaError::InvalidUpdateVersion);
    }
    let election = if unclean_election_enabled(ctx, &topic.name) { Election::Unclean } else { Election::Online };
    let record = change(ctx, topic, data.partition, partition, &|b| ctx.is_active(b), |builder| {
        builder.election = election;
        builder.target_isr = data.new_isr.iter().map(|(id, _)| *id).collect();
        builder.target_leader_recovery_state = state;
    });
    let mut after = (**partition).clone();
    if let Some(record) = record
        && let MetadataRecord::PartitionChange(change) = &record.record
    {
        // The builder's own record always applies.
        let _ = after.merge(change);
        if data.new_isr.iter().all(|(id, _)| *id != broker && *id != after.leader) {
            // None of the proposed successors can lead.
            return Err(KafkaError::IneligibleReplica);
        }
        let moved = change.leader != broker && change.leader != NO_LEADER_CHANGE;
        records.push(record);
        if moved {
            // A completed reassignment moved the leadership: write the record and return the error.
            return Err(KafkaError::NewLeaderElected);
        }
    }
    Ok(AlteredPartition {
        leader_id: after.leader,
        leader_epoch: after.leader_epoch,
        isr: after.isr,
        leader_recovery_state: after.leader_recovery_state.value(),
        partition_epoch: after.partition_epoch,
    })
}

/// Validates one partition's proposal, and returns the proposed leader recovery state (`validateAlterPartitionData`).
fn validate_alter_partition(
    ctx: &Context<'_>,
    broker: i32,
    partition: &PartitionRegistration,
    data: &AlterPartitionData,
) -> Result<LeaderRecoveryState, KafkaError> {
    // A leader that is ahead has heard of a newer controller than this one.
    if data.leader_epoch > partition.leader_epoch || data.partition_epoch > partition.partition_epoch {
        return Err(KafkaError::NotController);
    }
    if data.leader_epoch < partition.leader_epoch {
        return Err(KafkaError::FencedLeaderEpoch);
    }
    if broker != partition.leader {
        return Err(KafkaError::InvalidRequest);
    }
    if data.partition_epoch < partition.partition_epoch {
        return Err(KafkaError::InvalidUpdateVersion);
    }
    let isr: Vec<i32> = data.new_isr.iter().map(|(id, _)| *id).collect();
    let mut sorted = isr.clone();
    sorted.sort_unstable();
    sorted.dedup();
    let valid = !isr.is_empty() && sorted.len() == isr.len() && isr.iter().all(|r| partition.replicas.contains(r));
    if !valid || !(isr.contains(&partition.leader) || is_handover(partition, &isr)) {
        return Err(KafkaError::InvalidRequest);
    }
    let state = LeaderRecoveryState::of(data.leader_recovery_state).ok_or(KafkaError::InvalidRequest)?;
    let recovering = state == LeaderRecoveryState::Recovering;
    if recovering && (isr.len() > 1 || partition.leader_recovery_state == LeaderRecoveryState::Recovered) {
        return Err(KafkaError::InvalidRequest);
    }
    for (id, epoch) in &data.new_isr {
        let eligible = ctx.image.broker(*id).is_some_and(|b| b.is_active() && (*epoch == -1 || *epoch == b.epoch));
        let key = (data.topic_id, data.partition);
        // A fetch that was sent before the replica went offline may reach the leader afterwards.
        let is_offline =
            || ctx.image.broker(*id).zip(partition.directory(*id)).is_some_and(|(b, dir)| !b.has_online_dir(dir));
        let cannot_join = || is_offline() || ctx.logs.is_repairing(ctx.image, *id, key, data.leader_epoch);
        if !eligible || (!partition.isr.contains(id) && cannot_join()) {
            return Err(KafkaError::IneligibleReplica);
        }
    }
    Ok(state)
}

pub(crate) fn assign_replicas_to_dirs(ctx: &Context<'_>, request: &AssignReplicasToDirs) -> Result<Decision, ApiError> {
    if !ctx.version.is_directory_assignment_supported() {
        return Err(ApiError::new(KafkaError::UnsupportedVersion, "Directory assignment is not supported yet."));
    }
    let broker = request.broker_id;
    ctx.check_broker_epoch(broker, request.broker_epoch)?;
    let registration = ctx.image.broker(broker).ok_or_else(|| {
        ApiError::new(KafkaError::BrokerIdNotRegistered, format!("Broker ID {broker} is not currently registered"))
    })?;
    let mut records = Vec::new();
    let mut offline = BTreeSet::new();
    let mut lost = Vec::new();
    let mut assign = |directory: Uuid, topic: Option<&Arc<TopicImage>>, index: i32| -> KafkaError {
        let Some(topic) = topic else { return KafkaError::UnknownTopicId };
        let Some(partition) = topic.partition(index) else { return KafkaError::UnknownTopicOrPartition };
        if !partition.replicas.contains(&broker) {
            return KafkaError::NotLeaderOrFollower;
        }
        records.extend(change(ctx, topic, index, partition, &|b| ctx.is_active(b), |builder| {
            builder.directories.insert(broker, directory);
        }));
        let is_online = registration.has_online_dir(directory);
        let is_lost = has_lost_log(registration, request, topic.id, index, partition);
        if !is_online && !is_lost {
            offline.insert((topic.id, index));
        }
        if (is_lost || is_online && partition.leader == NO_LEADER)
            && let Some(position) = partition.replicas.iter().position(|id| *id == broker)
        {
            // Run an election with the new directory: the partition may have been leaderless because this replica's
            // directory was lost. If the replica's log was lost too, another replica should lead.
            let mut found = PartitionRegistration::clone(partition);
            if let Some(known) = found.directories.get_mut(position) {
                *known = directory;
            }
            let mut others = found.replicas.clone();
            others.retain(|r| *r != broker && ctx.image.broker(*r).is_some());
            if others.iter().any(|r| !found.adding_replicas.contains(r)) {
                // A replica that is being added may have copied only part of the log.
                others.retain(|r| !found.adding_replicas.contains(r));
            }
            let record = change(ctx, topic, index, &found, &|b| ctx.is_active(b), |builder| {
                if is_lost {
                    builder.lose_log(broker, &others);
                }
            });
            if is_lost && record.is_some() && !others.is_empty() {
                lost.push(format!("{}-{index}", topic.name));
            }
            records.extend(record);
        }
        KafkaError::None
    };
    let mut response = Vec::new();
    for (directory, topics) in &request.directories {
        let mut topic_results = Vec::new();
        for (topic_id, partitions) in topics {
            let topic = ctx.image.topic_by_id(*topic_id);
            let results = partitions.iter().map(|index| (*index, assign(*directory, topic, *index))).collect();
            topic_results.push((*topic_id, results));
        }
        response.push((*directory, topic_results));
    }
    if !offline.is_empty() {
        leader_and_isr_updates(ctx, broker, NO_LEADER, NO_LEADER, PartitionsOf::Listed(offline), &mut records);
    }
    if let Some(first) = lost.first() {
        tracing::warn!(
            "Broker {broker} has lost all or the end of its log for {} partition(s), including {first}. It can lead \
             them again once it has caught up, or if no other replica has more records. If you did not replace its \
             disk, check that disk.",
            lost.len()
        );
    }
    Ok(Decision::of(records, Response::AssignReplicasToDirs(response)))
}

/// Whether the broker has recreated this partition's log since it was last known to be complete.
fn has_lost_log(
    registration: &BrokerRegistration,
    request: &AssignReplicasToDirs,
    topic: Uuid,
    index: i32,
    partition: &PartitionRegistration,
) -> bool {
    let broker = request.broker_id;
    let Some(before) = partition.directory(broker) else { return false };
    // A restarted broker is removed from every ISR, unless it is the last member and ELR is disabled at that time. ELR
    // may have been enabled since, so only the ISR of a partition with a leader proves that the broker has caught up.
    if partition.isr.contains(&broker) && partition.has_leader() {
        return false;
    }
    match &request.made_anew {
        Some(recreated) => recreated.contains(&(topic, index)),
        // The broker does not report recreated logs, so infer the loss from the previous directory being offline.
        // `DIRECTORY_LOST` names no directory, so it is no evidence.
        None => before != DIRECTORY_LOST && !registration.has_online_dir(before),
    }
}
