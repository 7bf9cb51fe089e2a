//! `kafka-features`: shows and changes feature levels. Looking up the features of a release needs no cluster.

use crate::argparse::{self, Given, Stop};
use crate::failure::{Failure, Outcome, catch, executed};
use crate::generated::FEATURES as SYNTAX;
use crate::operations::with_bootstrap;
use crate::{connect, jdk, properties};
use ottla_client::Client;
use ottla_client::admin::features::{FeatureUpdates, UpgradeType};
use ottla_controller::storage_tool::features::{
    feature_dependencies, from_version_string, name_and_level, version_mapping,
};
use ottla_metadata::MetadataVersion;
use ottla_metadata::features::{FEATURES, Feature, METADATA_VERSION};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    let given = argparse::parse(&SYNTAX, &args).map_err(|stop| match stop {
        Stop::Help(_) => stop.report(),
        Stop::Wrong(complaint) => command_line_error(&complaint.sentence),
    })?;
    catch(execute(&given).await, |exception| errln!("{}", exception.message))
}

fn command_line_error(sentence: &str) -> Failure {
    err!("Command line error: {sentence}. Type --help for help.");
    Failure::Exit(1)
}

async fn execute(given: &Given) -> Outcome {
    match given.command() {
        "version-mapping" => {
            version_mapping(given.value("--release-version")).map(|text| out!("{text}")).map_err(Failure::said)
        }
        "feature-dependencies" => given.values("--feature").iter().try_for_each(|feature| dependencies(feature)),
        "describe" => describe(&client(given).await?, given.number("--node-id")).await,
        operation => update(&client(given).await?, operation, updates(given)?).await,
    }
}

async fn client(given: &Given) -> Outcome<Client> {
    let properties = with_bootstrap(properties::load_if(given.value("--command-config"))?, given);
    Ok(connect::admin(properties.map_err(|exception| command_line_error(&exception.message))?).await?)
}

/// Prints a feature's dependencies like `kafka-storage`, but with different error messages.
fn dependencies(argument: &str) -> Outcome {
    let (name, level) = name_and_level(argument).map_err(Failure::said)?;
    if Feature::named(&name).is_some_and(|feature| feature.level(level).is_none()) {
        return Err(Failure::said(format!("No feature:{name} with feature level {level}")));
    }
    let mut text = String::new();
    feature_dependencies(&[argument.to_owned()], &mut text).map_err(Failure::said)?;
    out!("{text}");
    Ok(())
}

async fn describe(client: &Client, node: Option<i32>) -> Outcome {
    if let Some(id @ ..0) = node {
        return Err(Failure::said(format!("Invalid node id {id}: must be non-negative.")));
    }
    let found = client.describe_features(node).await.map_err(executed)?;
    let epoch =
        if found.finalized_features_epoch < 0 { "-".to_owned() } else { found.finalized_features_epoch.to_string() };
    let mut lines = Vec::new();
    for feature in &found.supported_features {
        let name = feature.name.as_str();
        let finalized =
            found.finalized_features.iter().find(|it| it.name == feature.name).map_or(0, |it| it.max_version_level);
        let [min, max, finalized] =
            [feature.min_version, feature.max_version, finalized].map(|level| level_name(name, level));
        lines.push(format!(
            "Feature: {name:40}  SupportedMinVersion: {min:15}  SupportedMaxVersion: {max:15}  \
             FinalizedVersionLevel: {finalized:15}  Epoch: {epoch}\n"
        ));
    }
    lines.sort();
    out!("{}", lines.concat());
    Ok(())
}

fn level_name(feature: &str, level: i16) -> String {
    match MetadataVersion(level) {
        _ if feature != METADATA_VERSION => level.to_string(),
        known if (MetadataVersion::MINIMUM..=MetadataVersion::LATEST_TESTING).contains(&known) => {
            known.version().to_owned()
        }
        _ => format!("UNKNOWN {level}"),
    }
}

fn updates(given: &Given) -> Outcome<FeatureUpdates> {
    let upgrade_type = match given.command() {
        "upgrade" => UpgradeType::Upgrade,
        _ if given.has("--unsafe") => UpgradeType::UnsafeDowngrade,
        _ => UpgradeType::SafeDowngrade,
    };
    let mut updates =
        FeatureUpdates { levels: levels_of_release(given)?, upgrade_type, validate_only: given.has("--dry-run") };
    for feature in given.values("--feature") {
        let (name, level) = match given.command() {
            "disable" => (feature.clone(), 0),
            _ => name_and_level(feature).map_err(Failure::said)?,
        };
        check(&updates, &name, level).map_err(Failure::said)?;
        updates.levels.push((name, level));
    }
    if updates.levels.is_empty() {
        return Err(Failure::said(format!("You must specify at least one feature to {}", given.command())));
    }
    Ok(updates)
}

/// Returns the feature levels that `--release-version` or `--metadata` selects.
fn levels_of_release(given: &Given) -> Outcome<Vec<(String, i16)>> {
    let Some(text) = given.value("--release-version").or(given.value("--metadata")) else { return Ok(Vec::new()) };
    let is_full_release = given.has("--release-version");
    if !is_full_release {
        outln!(" `metadata` flag is deprecated and may be removed in a future release.");
    } else if given.has("--metadata") || given.has("--feature") {
        return Err(Failure::said("Can not specify `release-version` with other feature flags."));
    }
    let release = from_version_string(text, true).map_err(Failure::said)?;
    let mut levels = vec![(METADATA_VERSION.to_owned(), release.0)];
    if is_full_release {
        levels.extend(FEATURES.iter().map(|feature| (feature.name.to_owned(), feature.default_level(release))));
    }
    levels.retain(|(_, level)| *level > 0 || given.command() != "upgrade");
    Ok(levels)
}

#[derive(Debug, thiserror::Error)]
enum InvalidUpdate {
    #[error(
        "The upgradeType flag should be set to SAFE_DOWNGRADE or UNSAFE_DOWNGRADE when the provided maxVersionLevel:0 \
         is < 1."
    )]
    UpgradeToZero,
    #[error("Cannot specify a negative version level.")]
    NegativeLevel,
    #[error("Feature {0} was specified more than once.")]
    Duplicate(String),
    #[error("Provided feature can not be empty.")]
    EmptyName,
}

fn check(earlier: &FeatureUpdates, name: &str, level: i16) -> Result<(), InvalidUpdate> {
    match level {
        0 if earlier.upgrade_type == UpgradeType::Upgrade => Err(InvalidUpdate::UpgradeToZero),
        ..0 => Err(InvalidUpdate::NegativeLevel),
        _ if earlier.levels.iter().any(|(other, _)| other == name) => Err(InvalidUpdate::Duplicate(name.to_owned())),
        _ if name.trim().is_empty() => Err(InvalidUpdate::EmptyName),
        _ => Ok(()),
    }
}

async fn update(client: &Client, operation: &str, mut updates: FeatureUpdates) -> Outcome {
    // Use Java's order, because the controller reports the first update that it rejects.
    jdk::hash_order(&mut updates.levels, |(name, _)| jdk::string_hash(name));
    let result = client.update_features(&updates).await;
    updates.levels.sort();
    let (done, not_done) = if updates.validate_only { ("can be", "Can not") } else { ("was", "Could not") };
    let mut failed = 0;
    for (name, level) in &updates.levels {
        let target = if operation == "disable" { String::new() } else { format!(" to {level}") };
        match result.as_ref().map_or_else(Some, |failures| failures.get(name)) {
            None => outln!("{name} {done} {operation}d{target}."),
            Some(error) => {
                outln!("{not_done} {operation} {name}{target}. {}", error.message);
                failed += 1;
            }
        }
    }
    match failed {
        0 => Ok(()),
        _ => Err(Failure::said(format!("{failed} out of {} operation(s) failed.", updates.levels.len()))),
    }
}
