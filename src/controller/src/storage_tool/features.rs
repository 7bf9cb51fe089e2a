//! Releases and the features that belong to them (`MetadataVersion.fromVersionString`, `Feature`, `KRaftVersion`).

use super::{Rejected, reject};
use ottla_metadata::MetadataVersion;
use ottla_metadata::features::{FEATURES, Feature, KRAFT_VERSION, METADATA_VERSION};
use std::collections::BTreeMap;
use std::fmt::Write as _;

fn known(version: MetadataVersion) -> bool {
    (MetadataVersion::MINIMUM..=MetadataVersion::LATEST_TESTING).contains(&version)
}

fn versions(last: MetadataVersion) -> impl Iterator<Item = MetadataVersion> {
    (MetadataVersion::MINIMUM.0..=last.0).map(MetadataVersion)
}

fn latest(unstable: bool) -> MetadataVersion {
    if unstable { MetadataVersion::LATEST_TESTING } else { MetadataVersion::LATEST_PRODUCTION }
}

/// Parses a version such as `4.3`, `4.3.1` or `4.3-IV0`.
pub fn from_version_string(text: &str, unstable: bool) -> Result<MetadataVersion, Rejected> {
    // Only the major and minor numbers identify a release.
    let key = match text.match_indices('.').nth(1) {
        Some((at, _)) => &text[..at],
        None => text,
    };
    let exact = versions(MetadataVersion::LATEST_TESTING).find(|version| version.version() == key);
    // A release maps to its latest stable metadata version.
    let release = || {
        let of_release = |version: &MetadataVersion| version.version().split('-').next() == Some(key);
        versions(MetadataVersion::LATEST_PRODUCTION).filter(of_release).last()
    };
    match exact.or_else(release).filter(|version| *version <= latest(unstable)) {
        Some(version) => Ok(version),
        None => {
            let supported: Vec<&str> = versions(latest(unstable)).map(MetadataVersion::version).collect();
            reject(format!(
                "Unknown metadata.version '{text}'. Supported metadata.version are: {}",
                supported.join(", ")
            ))
        }
    }
}

/// `version-mapping`: the default level of each feature in a release.
pub fn version_mapping(release: Option<&str>) -> Result<String, Rejected> {
    let name = release.unwrap_or(MetadataVersion::LATEST_PRODUCTION.version());
    let version = from_version_string(name, true)?;
    let mut out = format!("{METADATA_VERSION}={} ({name})\n", version.0);
    for feature in FEATURES {
        let _ = writeln!(out, "{}={}", feature.name, feature.default_level(version));
    }
    Ok(out)
}

/// Implements `feature-dependencies`, which lists the dependencies of each given level. On an error, `out` keeps the
/// output so far.
pub fn feature_dependencies(arguments: &[String], out: &mut String) -> Result<(), Rejected> {
    for argument in arguments {
        let Some((name, level)) = argument.split_once('=') else {
            return reject(format!(
                "Invalid feature format: {argument}. Expected format: 'feature=version' (e.g. 'group.version=1')"
            ));
        };
        let name = name.trim();
        let text = level.trim();
        let Ok(level) = text.parse::<i16>() else {
            return reject(format!("Invalid version format: {text} for feature {name}"));
        };
        if name == METADATA_VERSION {
            if !known(MetadataVersion(level)) {
                return reject(format!("Unknown metadata.version {level}"));
            }
            let _ = writeln!(out, "{name}={level} ({}) has no dependencies.", MetadataVersion(level).version());
            continue;
        }
        let Some(feature) = Feature::named(name) else {
            return reject(format!("Unknown feature: {name}"));
        };
        let Some(needs) = feature.level(level).map(|level| level.needs) else {
            return reject(format!("Feature level {level} is not supported for feature {name}"));
        };
        let _ = writeln!(out, "{name}={level} {}", if needs.is_empty() { "has no dependencies." } else { "requires:" });
        for (other, needed) in needs {
            let _ = match *other {
                METADATA_VERSION => writeln!(out, "    {other}={needed} ({})", MetadataVersion(*needed)),
                _ => writeln!(out, "    {other}={needed}"),
            };
        }
    }
    Ok(())
}

/// Parses the argument of `--feature name=level`.
pub fn name_and_level(argument: &str) -> Result<(String, i16), Rejected> {
    let Some((name, level)) = argument.split_once('=') else {
        return reject(format!("Can't parse feature=level string {argument}: equals sign not found."));
    };
    let level = level.trim();
    match level.parse() {
        Ok(parsed) => Ok((name.trim().to_owned(), parsed)),
        Err(_) => reject(format!("Can't parse feature=level string {argument}: unable to parse {level} as a short.")),
    }
}

/// Returns a new cluster's metadata version: the requested release or `metadata.version` level, or else the latest.
pub(crate) fn effective_release(
    release: Option<MetadataVersion>,
    levels: &BTreeMap<String, i16>,
    unstable: bool,
) -> Result<MetadataVersion, Rejected> {
    let version = match (levels.get(METADATA_VERSION), release) {
        (Some(_), Some(_)) => {
            return reject(format!(
                "Use --release-version instead of --feature {METADATA_VERSION}=X to avoid ambiguity."
            ));
        }
        (Some(level), None) if !known(MetadataVersion(*level)) => {
            return reject(format!(
                "No MetadataVersion with feature level {level}. Valid feature levels are from {} to {}.",
                MetadataVersion::MINIMUM.0,
                MetadataVersion::LATEST_TESTING.0
            ));
        }
        (Some(level), None) => MetadataVersion(*level),
        (None, Some(release)) => release,
        // Kafka defaults to the unstable version if that is enabled, but no Ottla node could start with it.
        (None, None) => return Ok(MetadataVersion::LATEST_PRODUCTION),
    };
    match version > MetadataVersion::LATEST_PRODUCTION {
        false => Ok(version),
        true if unstable => reject(format!(
            "{METADATA_VERSION} {} is not supported. The latest that is supported is {}.",
            version.version(),
            MetadataVersion::LATEST_PRODUCTION.version()
        )),
        true => reject(format!("{METADATA_VERSION} {} is not yet stable.", version.version())),
    }
}

/// Returns the level of every feature: the requested one, or else the release's default.
pub fn effective_levels(
    requested: &BTreeMap<String, i16>,
    release: MetadataVersion,
    dynamic_quorum: bool,
) -> Result<BTreeMap<String, i16>, Rejected> {
    let by_name: BTreeMap<&str, &Feature> = FEATURES.iter().map(|feature| (feature.name, feature)).collect();
    for name in requested.keys().filter(|name| *name != METADATA_VERSION) {
        if !by_name.contains_key(name.as_str()) {
            let supported: Vec<&str> = by_name.keys().copied().collect();
            return reject(format!("Unsupported feature: {name}. Supported features are: {}", supported.join(", ")));
        }
    }
    let mut levels = requested.clone();
    levels.insert(METADATA_VERSION.to_owned(), release.0);
    let kraft = kraft_level(requested.get(KRAFT_VERSION).copied(), dynamic_quorum)?;
    levels.insert(KRAFT_VERSION.to_owned(), kraft);
    for feature in FEATURES {
        levels.entry(feature.name.to_owned()).or_insert_with(|| feature.default_level(release));
    }
    for (name, feature) in by_name {
        let level = levels.get(name).copied().unwrap_or(0);
        feature.validate(level, |other| levels.get(other).copied()).map_err(Rejected)?;
    }
    Ok(levels)
}

/// Returns `kraft.version`, which defaults to 1 in a dynamic quorum and 0 in a static one. A conflicting level is
/// rejected.
fn kraft_level(requested: Option<i16>, dynamic: bool) -> Result<i16, Rejected> {
    match requested {
        None => Ok(i16::from(dynamic)),
        Some(0) if dynamic => reject(
            "Cannot set kraft.version to 0 if controller.quorum.voters is empty and one of the flags --standalone, \
             --initial-controllers, or --no-initial-controllers is used. For dynamic controllers support, try removing \
             the --feature flag for kraft.version.",
        ),
        Some(level) if level != 0 && !dynamic => reject(format!(
            "Cannot set kraft.version to {level} unless controller.quorum.voters is empty and one of the flags \
             --standalone, --initial-controllers, or --no-initial-controllers is used. For dynamic controllers support, \
             try using one of --standalone, --initial-controllers, or --no-initial-controllers and removing \
             controller.quorum.voters."
        )),
        Some(level) => Ok(level),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_levels_are_those_of_a_new_cluster() {
        let levels = effective_levels(&BTreeMap::new(), MetadataVersion::LATEST_PRODUCTION, true).unwrap();
        assert_eq!((levels[METADATA_VERSION], levels["share.version"], levels["transaction.version"]), (33, 2, 2));
        let before = effective_levels(&BTreeMap::new(), from_version_string("4.3", false).unwrap(), true).unwrap();
        assert_eq!((before[METADATA_VERSION], before["share.version"]), (30, 1));
        assert_eq!(levels.get(KRAFT_VERSION), Some(&1));
    }

    #[test]
    fn unstable_features_do_not_make_a_directory_that_no_node_can_use() {
        let none = BTreeMap::new();
        assert_eq!(effective_release(None, &none, true), Ok(MetadataVersion::LATEST_PRODUCTION));
        assert_eq!(effective_release(Some(MetadataVersion(30)), &none, true), Ok(MetadataVersion(30)));
        assert!(effective_release(Some(MetadataVersion::LATEST_TESTING), &none, true).is_err());
        let requested = BTreeMap::from([(METADATA_VERSION.to_owned(), MetadataVersion::LATEST_TESTING.0)]);
        for unstable in [false, true] {
            assert!(effective_release(None, &requested, unstable).is_err(), "{unstable}");
        }
    }

    #[test]
    fn a_release_is_its_last_stable_version() {
        assert_eq!(from_version_string("3.7.9", false), Ok(MetadataVersion(19)));
        assert_eq!(from_version_string("3.7-IV2", false), Ok(MetadataVersion(17)));
        assert!(from_version_string("4.5", true).is_err());
        assert_eq!(from_version_string("4.5-IV0", true), Ok(MetadataVersion(34)));
        assert!(from_version_string("4.5-IV0", false).is_err());
    }
}
