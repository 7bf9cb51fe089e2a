//! Decides a restored topic's final settings. Pure.
//!
//! `--config` comes first, then what the source or the target topic has set itself, and last what the source inherited.

use super::backup::Topic;
use super::error::{Result, SettingError};
use super::scan::Summary;
use ottla_client::Properties;
use ottla_config::{Scope, table, topic};
use ottla_metadata::restore::as_marker;
use std::collections::BTreeSet;

pub(super) const RETENTION_MS: &str = "retention.ms";
pub(super) const RETENTION_BYTES: &str = "retention.bytes";
pub(super) const POLICY: &str = "cleanup.policy";
pub(super) const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// These apply if the copy has no value, because the target cluster's default could remove or alter records unnoticed.
const FALLBACKS: [(&str, &str); 4] =
    [(POLICY, "delete"), (TIMESTAMP_TYPE, "CreateTime"), (RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")];

pub(super) struct Settings {
    /// The values of `--config`.
    chosen: Properties,
    /// The source topic's own settings.
    copied: Properties,
    /// The target topic's own settings, if it existed before the restore.
    pub prepared: Properties,
    /// The values that must be in force, although neither topic has set them.
    pub inherited: Properties,
    pub was_compacted: bool,
}

impl Settings {
    /// `config` replaces settings of the copy, and `deleted` removes some.
    pub(super) fn of(topic: &Topic, config: &Properties, deleted: &[String]) -> Result<Settings> {
        let (copied, inherited) = match &topic.source.config {
            Some(own) => (own.clone(), topic.source.inherited.clone()),
            // The seed's settings only stand in for the original ones.
            None => (Properties::new(), topic.seed_config.clone()),
        };
        let (chosen, prepared) = (Properties::new(), Properties::new());
        let mut settings = Settings { chosen, copied, prepared, inherited, was_compacted: false };
        settings.was_compacted = settings.has_policy("compact");
        settings.copied.retain(|key, _| !deleted.contains(key));
        settings.inherited.retain(|key, _| !deleted.contains(key));
        settings.inherited = pairs(FALLBACKS).into_iter().chain(settings.inherited).collect();
        settings.chosen = config.clone();
        let invalid = |why: String| SettingError::Invalid { topic: topic.name.clone(), why };
        // The checks of retention read these values before the cluster validates them.
        for (key, value) in config.iter().filter(|(key, _)| table::find(Scope::Topic, key).is_some()) {
            topic::parse_one(key, value).map_err(|why| invalid(why.0))?;
        }
        if settings.value(RETENTION_BYTES).and_then(as_marker).is_some() {
            return Err(
                invalid(format!("{RETENTION_BYTES} shows that it was copied during an unfinished restore")).into()
            );
        }
        Ok(settings)
    }

    /// Fails if both topics have set a value, and `--config` does not choose between them.
    pub(super) fn check_conflicts(&self, topic: &str) -> Result<()> {
        let both = self.prepared.iter().filter_map(|(key, own)| Some([key, own, self.copied.get(key)?]));
        let conflicts = both.filter(|[key, own, copied]| !self.chosen.contains_key(*key) && !is_same(key, own, copied));
        match Vec::from_iter(conflicts.map(|it| it.map(String::clone))) {
            conflicts if conflicts.is_empty() => Ok(()),
            conflicts => Err(SettingError::Conflicts { topic: topic.to_owned(), conflicts }.into()),
        }
    }

    /// Returns the settings that the restored topic sets itself.
    pub(super) fn own(&self) -> Properties {
        [&self.copied, &self.prepared, &self.chosen].into_iter().flat_map(Properties::clone).collect()
    }

    /// Returns the settings that are in force after the restore.
    pub(super) fn in_force(&self) -> Properties {
        self.inherited.clone().into_iter().chain(self.own()).collect()
    }

    /// Returns the value that the command and the copy give, whatever the target has set.
    pub(super) fn requested(&self, key: &str) -> Option<&str> {
        [&self.chosen, &self.copied, &self.inherited].into_iter().find_map(|it| it.get(key)).map(|it| it.trim())
    }

    pub(super) fn is_chosen(&self, key: &str) -> bool {
        self.chosen.contains_key(key)
    }

    pub(super) fn value(&self, key: &str) -> Option<&str> {
        let prepared = self.prepared.get(key).filter(|_| !self.is_chosen(key));
        prepared.map(|it| it.trim()).or_else(|| self.requested(key))
    }

    pub(super) fn has_policy(&self, policy: &str) -> bool {
        items(self.value(POLICY).unwrap_or_default()).contains(policy)
    }

    fn retention(&self, key: &str) -> Option<i64> {
        self.value(key)?.parse().ok().filter(|limit| *limit >= 0 && self.has_policy("delete"))
    }

    /// Returns when the oldest record becomes too old.
    pub(super) fn first_expiry_ms(&self, summary: &Summary) -> Option<i64> {
        summary.oldest_timestamp?.checked_add(self.retention(RETENTION_MS)?)
    }

    /// Fails if a limit would delete restored records at once.
    pub(super) fn check_retention(&self, topic: &str, summary: &Summary, now_ms: i64) -> Result<()> {
        let age_ms = now_ms - summary.oldest_timestamp.unwrap_or(now_ms);
        if let Some(retention_ms) = self.retention(RETENTION_MS).filter(|limit| age_ms > *limit) {
            return Err(SettingError::Expired { topic: topic.to_owned(), retention_ms, age_ms }.into());
        }
        let partition_bytes = summary.partitions.iter().map(|it| it.bytes).max().unwrap_or(0);
        match self.retention(RETENTION_BYTES).filter(|limit| partition_bytes > *limit as u64) {
            Some(retention_bytes) => {
                Err(SettingError::TooLarge { topic: topic.to_owned(), retention_bytes, partition_bytes }.into())
            }
            None => Ok(()),
        }
    }
}

/// Compares two values of a setting by their meaning.
pub(super) fn is_same(key: &str, one: &str, other: &str) -> bool {
    let parsed = |text| topic::parse_one(key, text).ok();
    items(one) == items(other) || parsed(one).is_some_and(|it| Some(it) == parsed(other))
}

fn items(list: &str) -> BTreeSet<String> {
    list.split(',').map(|it| it.trim().to_lowercase()).collect()
}

pub(super) fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Properties {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
