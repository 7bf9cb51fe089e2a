//! Decides a restored topic's settings: those of the hold, while it is written, and the final ones. Pure.

use super::backup::Topic;
use super::error::{RestoreError, Result};
use super::scan::Summary;
use ottla_client::Properties;
use ottla_client::admin::configs::{Entry, Kind, Resource};
use ottla_config::{Scope, table, topic};
use ottla_metadata::restore::{MARKERS, as_marker};

pub(super) const RETENTION_MS: &str = "retention.ms";
pub(super) const RETENTION_BYTES: &str = "retention.bytes";
const POLICY: &str = "cleanup.policy";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const UNLIMITED: &str = "9223372036854775807";

/// A batch is sent once the next record would make it larger than this.
pub(super) const BATCH_BYTES: usize = 512 << 10;

/// These apply if the copy has no value, because the target cluster's default could remove or alter records unnoticed.
const FALLBACKS: [(&str, &str); 4] =
    [(POLICY, "delete"), (TIMESTAMP_TYPE, "CreateTime"), (RETENTION_MS, "-1"), (RETENTION_BYTES, "-1")];
/// With these, a broker accepts any record, keeps its timestamp, and removes nothing.
const HELD: [(&str, &str); 5] = [
    (POLICY, "delete"),
    (RETENTION_MS, "-1"),
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.after.max.ms", UNLIMITED),
];
/// These are held only if the topic sets them, because a cluster may not know them.
const HELD_IF_SET: [(&str, &str); 3] = [
    ("confluent.key.schema.validation", "false"),
    ("confluent.value.schema.validation", "false"),
    // This may not be unlimited beside the marker.
    ("local.retention.bytes", "-2"),
];

/// Returns the number that identifies a restore of these records. It is the producer id of its batches, and the topic's
/// `retention.bytes` until it is complete: Kafka has no other place for a note on a topic.
pub(super) fn marker(summary: &Summary) -> i64 {
    MARKERS.start + (summary.fingerprint() >> 3) as i64
}

pub(super) struct Settings {
    /// The topic's own settings, with `--config`.
    own: Properties,
    /// The values that must be in force, although the topic did not set them.
    inherited: Properties,
    pub was_compacted: bool,
}

impl Settings {
    /// `config` replaces settings of the copy, and `deleted` removes some.
    pub(super) fn of(topic: &Topic, config: &Properties, deleted: &[String]) -> Result<Settings> {
        let own = topic.source.config.as_ref().unwrap_or(&topic.seed_config).clone();
        let inherited = topic.source.inherited.clone();
        let mut settings = Settings { own, inherited, was_compacted: false };
        settings.was_compacted = settings.has_policy("compact");
        settings.own.retain(|key, _| !deleted.contains(key));
        settings.inherited.retain(|key, _| !deleted.contains(key));
        settings.inherited = pairs(FALLBACKS).into_iter().chain(settings.inherited).collect();
        settings.own.extend(config.clone());
        let invalid = |why: String| RestoreError::InvalidSetting { topic: topic.name.clone(), why };
        // The checks of retention read these values before the cluster validates them.
        for (key, value) in config.iter().filter(|(key, _)| table::find(Scope::Topic, key).is_some()) {
            topic::parse_one(key, value).map_err(|why| invalid(why.0))?;
        }
        if settings.value(RETENTION_BYTES).and_then(as_marker).is_some() {
            return Err(invalid(format!("{RETENTION_BYTES} shows that it was copied during an unfinished restore")));
        }
        Ok(settings)
    }

    /// Returns the settings that are in force after the restore.
    pub(super) fn in_force(&self) -> Properties {
        self.inherited.clone().into_iter().chain(self.own.clone()).collect()
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.own.get(key).or_else(|| self.inherited.get(key)).map(|it| it.trim())
    }

    fn has_policy(&self, policy: &str) -> bool {
        self.value(POLICY).unwrap_or_default().split(',').any(|it| it.trim().eq_ignore_ascii_case(policy))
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
            return Err(RestoreError::Expired { topic: topic.to_owned(), retention_ms, age_ms });
        }
        let partition_bytes = summary.partitions.iter().map(|it| it.bytes).max().unwrap_or(0);
        match self.retention(RETENTION_BYTES).filter(|limit| partition_bytes > *limit as u64) {
            Some(retention_bytes) => {
                Err(RestoreError::TooLarge { topic: topic.to_owned(), retention_bytes, partition_bytes })
            }
            None => Ok(()),
        }
    }

    /// Returns all settings of the topic while it is written.
    pub(super) fn on_hold(&self, summary: &Summary) -> Properties {
        let mut all = self.own.clone();
        all.extend(pairs(HELD));
        all.extend(pairs(HELD_IF_SET).into_iter().filter(|(key, _)| self.own.contains_key(key)));
        all.insert(RETENTION_BYTES.to_owned(), marker(summary).to_string());
        // The margin is for a codec that enlarges random data.
        let largest = summary.record_bytes_max.max(BATCH_BYTES);
        let needed = (largest + largest / 4).max(1 << 20);
        all.insert("max.message.bytes".to_owned(), needed.to_string());
        if let Some(limit) = all.get_mut("segment.bytes").filter(|it| it.parse().is_ok_and(|it: usize| it < needed)) {
            *limit = needed.to_string();
        }
        all
    }

    /// Returns the changes that end the hold. `current` describes the topic in the target cluster, at any stage.
    pub(super) fn release(&self, on_hold: &Properties, current: &[Entry]) -> Vec<(String, Option<String>)> {
        let pinned = |key: &str| self.inherited.get(key).filter(|it| default_of(current, key) != Some(it.as_str()));
        let keys = on_hold.keys().chain(self.inherited.keys().filter(|key| !on_hold.contains_key(*key)));
        keys.map(|key| (key.clone(), self.own.get(key).or_else(|| pinned(key)).cloned())).collect()
    }
}

/// Returns the topic's own settings that `changes` replace or remove, unless they are those of a hold.
pub(super) fn replaced(current: &[Entry], changes: &[(String, Option<String>)]) -> Vec<String> {
    let is_changed = |it: &&Entry| changes.iter().any(|(key, value)| *key == it.name && *value != it.value);
    current
        .iter()
        .filter(|it| marker_in(current).is_none() && is_own(it))
        .filter(is_changed)
        .map(Entry::to_string)
        .collect()
}

pub(super) fn marker_in(entries: &[Entry]) -> Option<i64> {
    as_marker(entries.iter().find(|it| it.name == RETENTION_BYTES)?.value.as_deref()?)
}

fn is_own(entry: &Entry) -> bool {
    entry.source == Resource { kind: Kind::Topic, name: String::new() }.dynamic_source()
}

/// Returns the value that a topic would have without its own, if the description shows it.
fn default_of<'a>(entries: &'a [Entry], key: &str) -> Option<&'a str> {
    let entry = entries.iter().find(|it| it.name == key)?;
    let default = std::iter::once(entry).chain(&entry.synonyms).find(|it| !is_own(it))?;
    // A broker's setting may have another unit.
    default.value.as_deref().filter(|_| !default.name.ends_with(".hours") && !default.name.ends_with(".minutes"))
}

fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Properties {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
