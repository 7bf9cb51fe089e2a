//! The topic settings of the Kafka release that a node follows: an older one with `--as-version`, and the current
//! one otherwise.
//!
//! A data directory can be opened as any release, so a topic may have settings that the node would now reject.
//!
//! A reset that recreates a topic omits the settings that the release rejects. With a small `segment.bytes`, a batch
//! that is larger than a segment is rejected, except for a transaction marker. Groups, seeds, the test controls and
//! the schema registry work with fewer replicas than `min.insync.replicas` in every release.
//!
//! Invariants:
//! - A stored setting that the current release accepts always applies, because it may prevent a deletion.
//! - A stored setting that only other releases accept is dormant. It stays in the metadata, but has no effect.

mod generated;

use super::def::{ConfigDef, Scope};
use super::keys::topic::{MESSAGE_TIMESTAMP_AFTER_MAX_MS, MESSAGE_TIMESTAMP_BEFORE_MAX_MS};
use super::value::{ConfigError, parse_value};
use super::values::Values;
use super::{schema_validation, table};
use crate::strict::Strictness;

/// The single limit that Kafka 3.6 split into one for the past and one for the future (KIP-937).
pub(super) const TIMESTAMP_DIFFERENCE_MAX_MS: &str = "message.timestamp.difference.max.ms";
const FORMAT_VERSION: &str = "message.format.version";

/// The major and the minor version.
type Release = (u8, u8);

/// Decides which topic settings exist, with their defaults and bounds. The default is the current release.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicRules {
    older: Option<Release>,
}

impl TopicRules {
    pub fn of(strictness: Strictness) -> TopicRules {
        let parts = strictness.release().and_then(|name| name.split_once('.'));
        TopicRules { older: parts.and_then(|(major, minor)| major.parse().ok().zip(minor.parse().ok())) }
    }

    /// Returns the release's settings, sorted by name.
    pub fn all(self) -> Vec<ConfigDef> {
        match self.older {
            Some(_) => older_definitions(|first, last, _| self.is_within(first, last)).collect(),
            None => table::all(Scope::Topic).to_vec(),
        }
    }

    /// Returns the release's definition of a setting. The settings that Ottla adds to Kafka's exist in every release.
    pub fn find(self, name: &str) -> Option<ConfigDef> {
        if self.older.is_none() || schema_validation::find(name).is_some() || name == table::SEEDING.name {
            return table::find(Scope::Topic, name).copied();
        }
        older_definitions(|first, last, other| other == name && self.is_within(first, last)).next()
    }

    /// Checks that the release has the setting, and accepts the value.
    pub fn check(self, name: &str, text: &str) -> Result<(), ConfigError> {
        let def = self.find(name).ok_or_else(|| unknown(name))?;
        parse_value(&def, Some(Some(text)))?;
        if name == FORMAT_VERSION { self.check_format_version(ottla_java::trim(text)) } else { Ok(()) }
    }

    fn check_format_version(self, text: &str) -> Result<(), ConfigError> {
        // Kafka ignores the patch version, which is the fourth number before 1.0 and the third since then.
        let numbers = if text.starts_with("0.") { 3 } else { 2 };
        let version = Vec::from_iter(text.split('.').take(numbers)).join(".");
        let mut rows = generated::FORMAT_VERSIONS.iter();
        if rows.any(|&(first, last, valid)| valid == version && self.is_within(first, last)) {
            return Ok(());
        }
        Err(ConfigError::invalid(FORMAT_VERSION, text, format_args!("Version {text} is not a valid version")))
    }

    /// Whether a stored setting is valid only in releases other than this one and the current one.
    pub fn is_dormant(self, name: &str, text: &str) -> bool {
        TopicRules::default().check(name, text).is_err()
            && self.check(name, text).is_err()
            && older_definitions(|_, _, other| other == name).any(|def| parse_value(&def, Some(Some(text))).is_ok())
    }

    /// Parses the values that apply to a topic: those of the current release's settings, and those of this release's.
    pub(super) fn values<'a>(self, set: impl Fn(&str) -> Option<&'a str>) -> Result<Values, ConfigError> {
        if self.older.is_none() {
            return Values::parse(Scope::Topic, set);
        }
        let own = self.all();
        let parse = |def: &ConfigDef| parse_value(def, set(def.name).map(Some));
        let newer = table::all(Scope::Topic).iter().filter(|def| own.iter().all(|it| it.name != def.name));
        let entries = own.iter().chain(newer).map(|def| {
            let as_current = |error| table::find(Scope::Topic, def.name).and_then(|it| parse(it).ok()).ok_or(error);
            parse(def).or_else(as_current).map(|value| (def.name, value))
        });
        entries.collect::<Result<_, _>>().map(Values::from_map)
    }

    /// Returns the release's default of a broker setting, if topics inherit it and the current default is different.
    pub(super) fn broker_default(self, name: &str) -> Option<&'static str> {
        self.older?;
        let current =
            table::all(Scope::Topic).iter().find(|def| def.synonyms.first().is_some_and(|it| it.name == name))?;
        let own = self.find(current.name).or_else(|| match current.name {
            MESSAGE_TIMESTAMP_BEFORE_MAX_MS | MESSAGE_TIMESTAMP_AFTER_MAX_MS => self.find(TIMESTAMP_DIFFERENCE_MAX_MS),
            _ => None,
        })?;
        own.default_text().filter(|_| own.default != current.default)
    }

    pub(super) fn is_older(self) -> bool {
        self.older.is_some()
    }

    fn is_within(self, first: Release, last: Release) -> bool {
        self.older.is_some_and(|release| (first..=last).contains(&release))
    }
}

/// Whether any older release has this topic setting.
pub fn is_in_older_release(name: &str) -> bool {
    older_definitions(|_, _, other| other == name).next().is_some()
}

pub(super) fn unknown(name: &str) -> ConfigError {
    ConfigError(format!("Unknown topic config name: {name}"))
}

/// Returns the definitions that `is_wanted` selects by their first release, last release and name.
fn older_definitions(is_wanted: impl Fn(Release, Release, &str) -> bool) -> impl Iterator<Item = ConfigDef> {
    let rows = generated::SETTINGS.iter().filter(move |(first, last, (name, ..))| is_wanted(*first, *last, name));
    rows.map(|&(_, _, (name, ty, default, validator, internal))| {
        // Synonyms are broker settings, and those are always the current release's.
        let rest = table::find(Scope::Topic, name).copied().unwrap_or(schema_validation::key(name, ty, ""));
        ConfigDef { ty, default, validator, internal, ..rest }
    })
}
