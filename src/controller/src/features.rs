//! UpdateFeatures: finalized levels of features (`FeatureControlManager`,
//! `ConfigurationControlManager.updateFeatures`).
//!
//! These are pure functions of the metadata image. A request's updates are applied atomically. `kraft.version` is not
//! in the image: an upgrade sets [`Decision::kraft_version`], and the quorum writes the control records.

use crate::config_schema::{MIN_INSYNC_REPLICAS, config_record};
use crate::decision::{Context, Decision};
use crate::raft::voters::Voter;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::features::{
    ELIGIBLE_LEADER_REPLICAS_VERSION, Feature, KRAFT_VERSION, METADATA_VERSION, MetadataVersion, supported_features,
};
use ottla_metadata::requests::{Response, UpdateFeatures, UpgradeType};
use ottla_metadata::snapshot::feature_level;
use ottla_metadata::{ConfigResource, VersionRange, VersionedRecord};
use ottla_record::generated::metadata::{MetadataRecord, NoOpRecord, PartitionChangeRecord};
use std::collections::BTreeMap;

/// `QuorumFeatures.DISABLED`.
const DISABLED: VersionRange = VersionRange { min: 0, max: 0 };

/// Handles UpdateFeatures. If one update fails, the whole request does.
pub(crate) fn update_features(ctx: &Context<'_>, request: &UpdateFeatures) -> Result<Decision, ApiError> {
    // If a feature is repeated, its last update is used, at the position of the first.
    let mut updates: Vec<(&str, (i16, Option<UpgradeType>))> = Vec::new();
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for update in &request.updates {
        let requested = (update.level, update.upgrade_type);
        match places.get(update.feature.as_str()) {
            Some(at) => updates[*at].1 = requested,
            None => {
                places.insert(&update.feature, updates.len());
                updates.push((&update.feature, requested));
            }
        }
    }
    let mut proposed: BTreeMap<&str, i16> = ctx.image.finalized_features().collect();
    proposed.insert(METADATA_VERSION, ctx.version.0);
    proposed.extend(updates.iter().map(|(feature, (level, _))| (*feature, *level)));

    let mut records = Vec::new();
    let mut kraft_version = None;
    for (feature, (level, upgrade_type)) in ottla_java::hash_order_by_name(updates) {
        update_feature(ctx, feature, level, upgrade_type, &proposed, &mut records, &mut kraft_version)?;
    }
    if request.validate_only {
        return Ok(Decision::atomic(Vec::new(), Response::Done));
    }
    match proposed_level(request, ELIGIBLE_LEADER_REPLICAS_VERSION) {
        Some(1..) => {
            let mut safety = elr_safety_records(ctx);
            if !ctx.image.is_elr_enabled() {
                // Kafka and earlier releases leave the lists behind when they disable the feature. An election would
                // mistake a stale last known ELR for the last leader.
                safety.extend(clear_elrs(ctx, |isr| !isr.is_empty()));
            }
            safety.append(&mut records);
            records = safety;
        }
        Some(_) => records.extend(clear_elrs(ctx, |_| true)),
        None => {}
    }
    Ok(Decision { kraft_version, ..Decision::atomic(records, Response::Done) })
}

fn proposed_level(request: &UpdateFeatures, feature: &str) -> Option<i16> {
    request.updates.iter().rfind(|update| update.feature == feature).map(|update| update.level)
}

fn update_feature(
    ctx: &Context<'_>,
    feature: &str,
    level: i16,
    upgrade_type: Option<UpgradeType>,
    proposed: &BTreeMap<&str, i16>,
    records: &mut Vec<VersionedRecord>,
    kraft_version: &mut Option<i16>,
) -> Result<(), ApiError> {
    let invalid = |text: String| invalid_update_version(feature, level, &text);
    let Some(upgrade_type) = upgrade_type else {
        return Err(invalid("The controller does not support the given upgrade type.".to_owned()));
    };
    let current = match feature {
        KRAFT_VERSION => ctx.kraft_version,
        METADATA_VERSION => ctx.version.0,
        _ => ctx.image.feature_level(feature),
    };
    if level < 0 {
        return Err(invalid("A feature version cannot be less than 0.".to_owned()));
    }
    if let Some(reason) = reason_not_supported(ctx, feature, level) {
        return Err(invalid(reason));
    }
    if level < current && upgrade_type == UpgradeType::Upgrade {
        return Err(invalid(
            "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe \
             downgrade."
                .to_owned(),
        ));
    }
    if level > current && upgrade_type != UpgradeType::Upgrade {
        return Err(invalid("Can't downgrade to a newer version.".to_owned()));
    }
    match feature {
        METADATA_VERSION => records.push(update_metadata_version(ctx.version, level, upgrade_type)?),
        KRAFT_VERSION if upgrade_type == UpgradeType::Upgrade => {
            if level > current {
                check_kraft_version_upgrade(ctx, level)?;
                *kraft_version = Some(level);
            }
            // Write a no-op, so that there is an offset to wait for.
            records.push(VersionedRecord::new(MetadataRecord::NoOp(NoOpRecord {}), 0));
        }
        KRAFT_VERSION if level != current => {
            return Err(invalid("Can't downgrade the version of this feature.".to_owned()));
        }
        KRAFT_VERSION => {}
        _ => {
            validate_version(feature, level, proposed).map_err(invalid)?;
            records.push(VersionedRecord::new(feature_level(feature, level), 0));
        }
    }
    Ok(())
}

fn invalid_update_version(feature: &str, level: i16, text: &str) -> ApiError {
    let text = format!("Invalid update version {level} for feature {feature}. {text}");
    tracing::warn!("{text} No feature level was changed.");
    ApiError::new(KafkaError::InvalidUpdateVersion, text)
}

/// Returns the levels of a feature that this binary supports (`QuorumFeatures.localSupportedFeature`).
fn local_range(feature: &str) -> VersionRange {
    supported_features().into_iter().find(|(name, _)| name == feature).map_or(DISABLED, |(_, range)| range)
}

/// Returns why a broker or controller does not support `level`, or `None` if all of them do.
fn reason_not_supported(ctx: &Context<'_>, feature: &str, level: i16) -> Option<String> {
    let of = |who: String, range: VersionRange| match range {
        range if range.contains(level) => None,
        VersionRange { max: 0, .. } => Some(format!("{who} does not support this feature.")),
        VersionRange { min, max } if min == max => Some(format!("{who} only supports versions {min}")),
        VersionRange { min, max: i16::MAX } => Some(format!("{who} only supports versions {min}+")),
        VersionRange { min, max } => Some(format!("{who} only supports versions {min}-{max}")),
    };
    let supports = |features: &BTreeMap<String, VersionRange>| features.get(feature).copied().unwrap_or(DISABLED);
    let own = ctx.config.node_id;
    if let Some(reason) = of(format!("Local controller {own}"), local_range(feature)) {
        return Some(reason);
    }
    for broker in ctx.image.brokers() {
        if let Some(reason) = of(format!("Broker {}", broker.id), supports(&broker.supported_features)) {
            return Some(reason);
        }
    }
    if !ctx.version.is_controller_registration_supported() {
        return None;
    }
    for controller in ctx.image.controllers().filter(|controller| controller.id != own) {
        if let Some(reason) = of(format!("Controller {}", controller.id), supports(&controller.supported_features)) {
            return Some(reason);
        }
    }
    let unknown = |id: &&i32| **id != own && ctx.image.controllers().all(|controller| controller.id != **id);
    let missing = ctx.config.voter_ids.iter().find(unknown)?;
    Some(format!("controller {missing} has not registered, and may not support this feature"))
}

/// Changes `metadata.version` (`updateMetadataVersion`). A downgrade is allowed only if the stored metadata does not
/// change.
fn update_metadata_version(
    current: MetadataVersion,
    level: i16,
    upgrade_type: UpgradeType,
) -> Result<VersionedRecord, ApiError> {
    let reject = |text: String| {
        tracing::warn!("{text} No feature level was changed.");
        Err(ApiError::new(KafkaError::InvalidUpdateVersion, text))
    };
    let Some(new) = MetadataVersion::from_feature_level(level) else {
        let min = MetadataVersion::MINIMUM.0;
        let max = MetadataVersion::LATEST_TESTING.0;
        return reject(format!("Invalid metadata.version {level}. Valid versions are from {min} to {max}."));
    };
    if new < current {
        if current.stores_other_metadata_than(new) {
            let reason = if upgrade_type == UpgradeType::UnsafeDowngrade {
                "Unsafe metadata downgrade is not supported in this version."
            } else {
                "Refusing to perform the requested downgrade because it might delete metadata information."
            };
            return reject(format!("Unsupported metadata.version downgrade from {} to {}. {reason}", current.0, new.0));
        }
        tracing::warn!("Downgrading metadata.version from {current} to {new}.");
    } else {
        tracing::warn!("Upgrading metadata.version from {current} to {new}.");
    }
    Ok(VersionedRecord::new(feature_level(METADATA_VERSION, level), 0))
}

/// Checks a `kraft.version` upgrade (`LeaderState.maybeAppendUpgradedKRaftVersion`). The log will record each voter's
/// directory and listeners, so each must have contacted the leader and registered.
fn check_kraft_version_upgrade(ctx: &Context<'_>, level: i16) -> Result<(), ApiError> {
    let registered = |id| ctx.image.controller(id).and_then(|c| c.supported_features.get(KRAFT_VERSION));
    let supports =
        |voter: &Voter| !voter.directory_id.is_nil() && registered(voter.id).is_some_and(|range| range.contains(level));
    if ctx.voters.iter().all(|voter| voter.id == ctx.config.node_id || supports(voter)) {
        return Ok(());
    }
    Err(ApiError::new(
        KafkaError::InvalidUpdateVersion,
        format!("Invalid upgrade of {KRAFT_VERSION} to KRAFT_VERSION_{level} because not all of the voters support it"),
    ))
}

/// Checks that the feature exists, and that the `proposed` levels satisfy its dependencies (`Feature.validateVersion`).
fn validate_version(feature: &str, level: i16, proposed: &BTreeMap<&str, i16>) -> Result<(), String> {
    // An unknown feature gets this far with level 0, which every node supports for any name.
    let known = Feature::named(feature).ok_or_else(|| format!("Feature {feature} not found."))?;
    let metadata_version = proposed.get(METADATA_VERSION).copied().unwrap_or(0);
    let minimum = MetadataVersion::MINIMUM;
    if level >= 1 && metadata_version < minimum.0 {
        return Err(format!(
            "{feature} could not be set to {level} because it depends on {METADATA_VERSION}={} ({minimum})",
            minimum.0
        ));
    }
    known.validate(level, |other| proposed.get(other).copied())
}

/// Returns the records that set a cluster-level `min.insync.replicas` and remove broker-level values, as ELR requires
/// (`maybeGenerateElrSafetyRecords`).
fn elr_safety_records(ctx: &Context<'_>) -> Vec<VersionedRecord> {
    let mut records = Vec::new();
    let cluster = ConfigResource::cluster();
    let has = |resource: &ConfigResource| {
        ctx.image.configs(resource).is_some_and(|configs| configs.contains_key(MIN_INSYNC_REPLICAS))
    };
    if !has(&cluster) {
        let value = ctx.config.configs.static_min_insync_replicas();
        tracing::info!("Generating cluster-level {MIN_INSYNC_REPLICAS} of {value}.");
        records.push(config_record(&cluster, MIN_INSYNC_REPLICAS.to_owned(), Some(value)));
    }
    for (resource, _) in ctx.image.config_resources() {
        if resource.resource_type == ConfigResource::BROKER && !resource.name.is_empty() && has(resource) {
            tracing::info!("Removing broker-level {MIN_INSYNC_REPLICAS} for broker {}.", resource.name);
            records.push(config_record(resource, MIN_INSYNC_REPLICAS.to_owned(), None));
        }
    }
    records
}

/// Clears the ELR and the last known ELR of each partition whose ISR `is_selected`, and refills an empty ISR from them.
/// With the feature off, only ISR members can lead, an ISR is never empty, and snapshots omit both lists.
///
/// A `ClearElrRecord` is unsuitable: it raises the partition epoch only on the nodes that have these lists, and a node
/// that has loaded such a snapshot does not.
fn clear_elrs(ctx: &Context<'_>, is_selected: impl Fn(&[i32]) -> bool) -> Vec<VersionedRecord> {
    let partitions = ctx.image.topics().flat_map(|t| t.partitions.iter().map(|(index, p)| (t.id, *index, p)));
    let records = partitions.filter_map(|(topic_id, partition_id, partition)| {
        let eligible = if partition.elr.is_empty() { &partition.last_known_elr } else { &partition.elr };
        if eligible.is_empty() || !is_selected(&partition.isr) {
            return None;
        }
        let record = PartitionChangeRecord {
            topic_id,
            partition_id,
            isr: partition.isr.is_empty().then(|| eligible.clone()),
            eligible_leader_replicas: Some(Vec::new()),
            last_known_elr: Some(Vec::new()),
            ..PartitionChangeRecord::default()
        };
        Some(VersionedRecord::new(MetadataRecord::PartitionChange(record), ctx.version.partition_record_version()))
    });
    records.collect()
}
