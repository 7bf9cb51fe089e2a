//! Changes to dynamic configs (`ConfigurationControlManager`).
//!
//! This module does not implement policies, or the checks that a broker makes before it forwards a request
//! (`ConfigAdminManager`).

use crate::config_schema::config_record;
use crate::decision::{Context, Decision};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_config::{Type, keys, schema_validation};
use ottla_metadata::requests::{AlterConfigOp, AlterConfigs, IncrementalAlterConfigs, OpType, Response, Via};
use ottla_metadata::{ConfigResource, TopicImage, VersionedRecord};
use ottla_record::generated::metadata::{ClearElrRecord, MetadataRecord, PartitionChangeRecord};
use ottla_storage::remote_log::metadata_topic;
use std::collections::{BTreeMap, BTreeSet};

pub use crate::config_schema::ConfigSchema;
use crate::config_schema::MIN_INSYNC_REPLICAS;

const CORDONED_LOG_DIRS: &str = keys::CORDONED_LOG_DIRS.name;

const VALUE_TOO_LONG: &str =
    "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes.";

/// Kafka's message has the same double space.
const CORDONED_UNCHECKED: &str = "When updating cordoned.log.dirs via controllers,  the new value must be a subset of the current configuration value.";

/// Handles IncrementalAlterConfigs. Each resource succeeds or fails independently.
pub(crate) fn incremental_alter_configs(
    ctx: &Context<'_>,
    request: &IncrementalAlterConfigs,
) -> Result<Decision, ApiError> {
    let known = [
        ConfigResource::TOPIC,
        ConfigResource::BROKER,
        ConfigResource::BROKER_LOGGER,
        ConfigResource::CLIENT_METRICS,
        ConfigResource::GROUP,
    ];
    let (records, results) = each_resource(ctx, &known, &request.resources, |resource, ops| {
        alter_resource(ctx, resource, ops, NewResource::No, request.via)
    });
    let records = if request.validate_only { Vec::new() } else { records };
    Ok(Decision::atomic(records, Response::IncrementalAlterConfigs(results)))
}

/// Handles the legacy AlterConfigs, which resets every setting that is not in the request.
pub(crate) fn alter_configs(ctx: &Context<'_>, request: &AlterConfigs) -> Result<Decision, ApiError> {
    let known = [ConfigResource::TOPIC, ConfigResource::BROKER, ConfigResource::CLIENT_METRICS, ConfigResource::GROUP];
    let (records, results) = each_resource(ctx, &known, &request.resources, |resource, configs| {
        replace_resource(ctx, resource, configs, request.via)
    });
    let records = if request.validate_only { Vec::new() } else { records };
    Ok(Decision::atomic(records, Response::IncrementalAlterConfigs(results)))
}

/// Applies `alter` to each resource independently, and collects the records and results.
fn each_resource<C>(
    ctx: &Context<'_>,
    known: &[i8],
    resources: &[(ConfigResource, C)],
    alter: impl Fn(&ConfigResource, &C) -> Result<Vec<VersionedRecord>, ApiError>,
) -> (Vec<VersionedRecord>, Vec<(ConfigResource, ApiError)>) {
    let mut results = Vec::new();
    let mut records = Vec::new();
    let mut times: BTreeMap<&ConfigResource, usize> = BTreeMap::new();
    for (resource, _) in resources {
        *times.entry(resource).or_default() += 1;
    }
    let mut reported = BTreeSet::new();
    for (resource, changes) in resources {
        if !known.contains(&resource.resource_type) {
            let text = format!("Unknown resource type {}.", resource.resource_type);
            results.push((resource.clone(), ApiError::new(KafkaError::UnsupportedVersion, text)));
            continue;
        }
        if times.get(resource).is_some_and(|n| *n > 1) {
            if reported.insert(resource) {
                results.push((resource.clone(), ApiError::new(KafkaError::InvalidRequest, "Duplicate resource.")));
            }
            continue;
        }
        match alter(resource, changes) {
            Ok(new) => {
                records.extend(new);
                results.push((resource.clone(), ApiError::NONE));
            }
            Err(error) => results.push((resource.clone(), error)),
        }
    }
    let clear = clear_elr_records_as_needed(ctx, &records);
    records.extend(clear);
    (records, results)
}

/// Returns the records that replace all settings of a resource with `configs` (`legacyAlterConfigResource`).
fn replace_resource(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    configs: &BTreeMap<String, String>,
    via: Via,
) -> Result<Vec<VersionedRecord>, ApiError> {
    let current = ctx.image.configs(resource);
    let is_broker = resource.resource_type == ConfigResource::BROKER;
    let active = active_configs(ctx, resource);
    let mut altered: Vec<(String, Option<String>)> = configs
        .iter()
        .filter(|(key, value)| is_broker || active.get(*key) != Some(*value))
        .map(|(key, value)| (key.clone(), Some(value.clone())))
        .collect();
    let dropped = current.into_iter().flatten().map(|(key, _)| key).filter(|key| !configs.contains_key(*key));
    altered.extend(dropped.map(|key| (key.clone(), None)));
    validate_alter(ctx, resource, &altered, &active, NewResource::No, via)?;
    Ok(altered.into_iter().map(|(key, value)| config_record(resource, key, value)).collect())
}

/// Whether the resource is being created with these configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewResource {
    Yes,
    No,
}

/// Returns the records that apply `ops` to one resource.
pub(crate) fn alter_resource(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    ops: &[AlterConfigOp],
    new_resource: NewResource,
    via: Via,
) -> Result<Vec<VersionedRecord>, ApiError> {
    let current = ctx.image.configs(resource);
    let active = active_configs(ctx, resource);
    let mut altered = Vec::new();
    for op in last_of_each_key(ops) {
        let key = op.name.as_str();
        let current_value = current.and_then(|c| c.get(key));
        let new_value = match op.op {
            OpType::Set => op.value.clone(),
            OpType::Delete => None,
            OpType::Append | OpType::Subtract => Some(alter_list(resource, op, current_value)?),
        };
        // Broker settings are written even if unchanged, because that triggers a reload (KAFKA-14136). So are the
        // schema validation settings, which a node is missing if it replayed them in a release that did not support
        // them.
        let is_rewritten = resource.resource_type == ConfigResource::BROKER
            || resource.resource_type == ConfigResource::TOPIC && schema_validation::find(key).is_some();
        let is_dormant = current_value.is_some() && !active.contains_key(key);
        if current_value != new_value.as_ref() || is_rewritten || is_dormant {
            altered.push((key.to_owned(), new_value));
        }
    }
    validate_alter(ctx, resource, &altered, &active, new_resource, via)?;
    Ok(altered.into_iter().map(|(key, value)| config_record(resource, key, value)).collect())
}

/// Returns the stored settings of a resource without the dormant ones. Those block no other change, and setting one
/// again is validated as a change.
fn active_configs(ctx: &Context<'_>, resource: &ConfigResource) -> BTreeMap<String, String> {
    let stored = ctx.image.configs(resource).into_iter().flatten();
    let active = stored.filter(|(key, value)| !ctx.config.configs.is_dormant(resource, key, value));
    active.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Keeps the last operation on each setting, in order of first appearance, as Kafka's map does.
fn last_of_each_key(ops: &[AlterConfigOp]) -> Vec<&AlterConfigOp> {
    let mut out: Vec<&AlterConfigOp> = Vec::with_capacity(ops.len());
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for op in ops {
        match places.get(op.name.as_str()) {
            Some(place) => out[*place] = op,
            None => {
                places.insert(&op.name, out.len());
                out.push(op);
            }
        }
    }
    out
}

fn alter_list(resource: &ConfigResource, op: &AlterConfigOp, current: Option<&String>) -> Result<String, ApiError> {
    let definition = ConfigSchema::def(resource.resource_type, &op.name);
    if definition.is_none_or(|d| d.ty != Type::List) {
        let text = format!("Can't {} to key {} because its type is not LIST.", op.op.name(), op.name);
        return Err(ApiError::new(KafkaError::InvalidConfig, text));
    }
    let start = current.map(String::as_str).or_else(|| definition.and_then(|d| d.default_text())).unwrap_or("");
    let mut parts: Vec<&str> = start.split(',').filter(|p| !p.is_empty()).collect();
    let given = ottla_java::split(op.value.as_deref().unwrap_or(""), ',');
    for part in given {
        match op.op {
            OpType::Append if !parts.contains(&part) => parts.push(part),
            OpType::Subtract => {
                if let Some(at) = parts.iter().position(|p| *p == part) {
                    parts.remove(at);
                }
            }
            _ => {}
        }
    }
    Ok(parts.join(","))
}

fn validate_alter(
    ctx: &Context<'_>,
    resource: &ConfigResource,
    altered: &[(String, Option<String>)],
    old: &BTreeMap<String, String>,
    new_resource: NewResource,
    via: Via,
) -> Result<(), ApiError> {
    let invalid = |text: &str| Err(ApiError::new(KafkaError::InvalidConfig, text));
    let mut all = old.clone();
    let is_broker = resource.resource_type == ConfigResource::BROKER;
    for (key, value) in altered {
        if is_broker && key == MIN_INSYNC_REPLICAS && ctx.image.is_elr_enabled() {
            if !resource.name.is_empty() {
                return invalid("Broker-level min.insync.replicas cannot be altered while ELR is enabled.");
            }
            if value.is_none() {
                return invalid("Cluster-level min.insync.replicas cannot be removed while ELR is enabled.");
            }
        }
        if is_broker && key == CORDONED_LOG_DIRS && !ctx.version.is_cordoned_log_dirs_supported() {
            return invalid(
                "The cordoned.log.dirs configuration value cannot be set because it requires metadata.version >= 4.3-IV0",
            );
        }
        let unchecked = is_broker && key == CORDONED_LOG_DIRS && via == Via::ControllerListener;
        if unchecked && !is_subset(value.as_deref(), old.get(key).map(String::as_str)) {
            return invalid(CORDONED_UNCHECKED);
        }
        match value {
            None => {
                all.remove(key);
            }
            // Java counts UTF-16 units.
            Some(value) if value.encode_utf16().count() > i16::MAX as usize => {
                return invalid(VALUE_TOO_LONG);
            }
            Some(value) => {
                all.insert(key.clone(), value.clone());
            }
        }
    }
    ctx.config.configs.validate(resource, &all, old)?;
    if new_resource == NewResource::No {
        check_existence(ctx, resource)?;
        // New topics are not checked. Kafka and earlier releases may create the remote log metadata topic with a
        // retention limit, which brokers ignore.
        let mut of_topic = altered.iter().filter(|_| resource.resource_type == ConfigResource::TOPIC);
        if let Some(why) =
            of_topic.find_map(|(key, value)| metadata_topic::rejection(&resource.name, key, value.as_ref()?))
        {
            return invalid(&why);
        }
    }
    Ok(())
}

/// Whether `new` lists only directories that are in `current`. A controller does not know a broker's paths, so it
/// cannot validate additional ones.
fn is_subset(new: Option<&str>, current: Option<&str>) -> bool {
    let parts = |text: &str| text.trim().split(',').map(|part| part.trim().to_owned()).collect::<BTreeSet<String>>();
    let current = current.map(parts).unwrap_or_default();
    new.is_none_or(|new| new.trim().is_empty() || parts(new).is_subset(&current))
}

/// Fails if the topic or node does not exist (`ConfigResourceExistenceChecker`).
fn check_existence(ctx: &Context<'_>, resource: &ConfigResource) -> Result<(), ApiError> {
    match resource.resource_type {
        ConfigResource::TOPIC if ctx.image.topic_id(&resource.name).is_none() => Err(ApiError::new(
            KafkaError::UnknownTopicOrPartition,
            format!("The topic '{}' does not exist.", resource.name),
        )),
        ConfigResource::BROKER if !resource.name.is_empty() => {
            let id: i32 = resource.name.parse().map_err(|_| {
                ApiError::new(KafkaError::InvalidRequest, format!("Invalid broker name {}", resource.name))
            })?;
            let known = ctx.image.broker(id).is_some()
                || ctx.image.controller(id).is_some()
                || ctx.config.voter_ids.contains(&id);
            if known {
                return Ok(());
            }
            Err(ApiError::new(KafkaError::BrokerIdNotRegistered, format!("No node with id {id} found.")))
        }
        _ => Ok(()),
    }
}

/// Clears ELRs when `min.insync.replicas` changes, which invalidates them (KIP-966).
pub(crate) fn clear_elr_records_as_needed(ctx: &Context<'_>, records: &[VersionedRecord]) -> Vec<VersionedRecord> {
    if !ctx.image.is_elr_enabled() {
        return Vec::new();
    }
    let mut clearing = Vec::new();
    for record in records {
        if let MetadataRecord::Config(config) = &record.record
            && config.name == MIN_INSYNC_REPLICAS
        {
            let of_topic = config.resource_type == ConfigResource::TOPIC;
            let topic_name = if of_topic { config.resource_name.clone() } else { String::new() };
            let kept: Vec<_> = if topic_name.is_empty() {
                ctx.image.topics().flat_map(|topic| still_eligible(ctx, topic)).collect()
            } else {
                ctx.image.topic(&topic_name).into_iter().flat_map(|topic| still_eligible(ctx, topic)).collect()
            };
            let clear = MetadataRecord::ClearElr(ClearElrRecord { topic_name });
            clearing.push(VersionedRecord::new(clear, 0));
            clearing.extend(kept);
        }
    }
    clearing
}

/// Keeps the ELR of leaderless partitions. They commit nothing whatever the minimum ISR is, so a complete replica stays
/// complete. Without these records such a partition could never get a leader again (as in Kafka).
fn still_eligible(ctx: &Context<'_>, topic: &TopicImage) -> impl Iterator<Item = VersionedRecord> {
    let topic_id = topic.id;
    let version = ctx.version.partition_record_version();
    let waiting = topic
        .partitions
        .iter()
        .filter(|(_, p)| !p.has_leader() && p.isr.is_empty() && !(p.elr.is_empty() && p.last_known_elr.is_empty()));
    waiting.map(move |(partition_id, partition)| {
        let record = PartitionChangeRecord {
            topic_id,
            partition_id: *partition_id,
            eligible_leader_replicas: Some(partition.elr.clone()),
            last_known_elr: Some(partition.last_known_elr.clone()),
            ..PartitionChangeRecord::default()
        };
        VersionedRecord::new(MetadataRecord::PartitionChange(record), version)
    })
}
