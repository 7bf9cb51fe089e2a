//! The settings of a topic while it is written, and the changes that end that hold. Pure.
//!
//! Kafka has no place for a note on a topic, so a marker in `retention.bytes` is all that one run leaves to the next. Its
//! high bits identify the records. Its low bits say which of the held settings the topic had set itself.

use super::error::{Result, SettingError};
use super::scan::Summary;
use super::settings::{POLICY, RETENTION_BYTES, RETENTION_MS, Settings, TIMESTAMP_TYPE, is_same, pairs};
use ottla_client::Properties;
use ottla_client::admin::configs::{Entry, Kind, Resource};
use ottla_metadata::restore::{MARKERS, as_marker};
use std::collections::BTreeSet;

/// A batch is sent once the next record would make it larger than this.
pub(super) const BATCH_BYTES: usize = 512 << 10;

const UNLIMITED: &str = "9223372036854775807";
/// For Kafka 3.6 to 3.9, the highest value means that `message.timestamp.difference.max.ms` applies instead.
const ANY_TIME: &str = "9223372036854775806";
const MESSAGE_BYTES: &str = "max.message.bytes";
const SEGMENT_BYTES: &str = "segment.bytes";

/// With these, a broker accepts any timestamp and keeps it, and retention removes nothing.
const HELD: [(&str, &str); 4] = [
    (RETENTION_MS, "-1"),
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.before.max.ms", ANY_TIME),
    ("message.timestamp.after.max.ms", ANY_TIME),
];
/// These stop compaction without a change of `cleanup.policy`, which managed services restrict.
const HELD_IF_COMPACTED: [(&str, &str); 2] =
    [("min.compaction.lag.ms", UNLIMITED), ("max.compaction.lag.ms", UNLIMITED)];
/// These are held only if the topic sets them, because a cluster may not know them.
const HELD_IF_SET: [(&str, &str); 3] = [
    ("confluent.key.schema.validation", "false"),
    ("confluent.value.schema.validation", "false"),
    // This may not be unlimited beside the marker.
    ("local.retention.bytes", "-2"),
];

/// The number of the marker's bits that hold an [`Origin`] for each of [`held_keys`].
const ORIGIN_BITS: u32 = 26;

/// Whether the target topic had set a held setting itself, and where a later run finds that value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Unset,
    /// The hold has left the value as it was.
    Unchanged,
    /// The value equals the one that the command and the copy give.
    Requested,
    /// Only the user knows the value.
    Replaced,
}

const ORIGINS: [Origin; 4] = [Origin::Unset, Origin::Unchanged, Origin::Requested, Origin::Replaced];

/// Every setting that a hold may change. The order is part of the marker.
fn held_keys() -> impl Iterator<Item = &'static str> {
    let listed = HELD.into_iter().chain(HELD_IF_COMPACTED).chain(HELD_IF_SET).map(|(key, _)| key);
    [POLICY, RETENTION_BYTES, MESSAGE_BYTES, SEGMENT_BYTES].into_iter().chain(listed)
}

/// Returns the number that identifies a restore of these records, and is the producer id of its batches.
pub(super) fn identity(summary: &Summary) -> i64 {
    MARKERS.start + (summary.fingerprint() >> 3) as i64
}

pub(super) fn is_marker_of(marker: i64, summary: &Summary) -> bool {
    marker >> ORIGIN_BITS == identity(summary) >> ORIGIN_BITS
}

pub(super) fn marker_in(entries: &[Entry]) -> Option<i64> {
    as_marker(value_in(entries, RETENTION_BYTES)?)
}

pub(super) struct Hold {
    /// All settings of the topic while it is written.
    pub config: Properties,
    /// The topic's own values that a later run cannot find, as `KEY=VALUE`.
    pub replaced: Vec<String>,
}

impl Hold {
    pub(super) fn of(settings: &Settings, summary: &Summary) -> Hold {
        let own = settings.own();
        let mut config = own.clone();
        config.extend(pairs(HELD));
        config.extend(pairs(HELD_IF_SET).into_iter().filter(|(key, _)| own.contains_key(key)));
        // A compacted topic rejects a record without a key, which is from before the source was compacted.
        if settings.has_policy("compact") && summary.has_keyless {
            config.insert(POLICY.to_owned(), "delete".to_owned());
        } else {
            config.extend(settings.value(POLICY).map(|it| (POLICY.to_owned(), it.to_owned())));
            config.extend(pairs(HELD_IF_COMPACTED).into_iter().filter(|_| settings.has_policy("compact")));
        }
        // The margin is for a codec that enlarges random data.
        let largest = summary.record_bytes_max.max(BATCH_BYTES);
        let needed = (largest + largest / 4).max(1 << 20);
        config.entry(MESSAGE_BYTES.to_owned()).or_insert_with(|| needed.to_string());
        for key in [MESSAGE_BYTES, SEGMENT_BYTES] {
            if let Some(limit) = config.get_mut(key).filter(|it| it.trim().parse().is_ok_and(|it: usize| it < needed)) {
                *limit = needed.to_string();
            }
        }

        let (mut marker, mut replaced) = (identity(summary) >> ORIGIN_BITS << ORIGIN_BITS, Vec::new());
        for (index, key) in held_keys().enumerate() {
            let origin = match settings.prepared.get(key).and(own.get(key)) {
                None => Origin::Unset,
                Some(value) if key != RETENTION_BYTES && config.get(key) == Some(value) => Origin::Unchanged,
                // The next run may have other options, so it must not rely on this run's `--config`.
                Some(value)
                    if !settings.is_chosen(key)
                        && settings.requested(key).is_some_and(|it| is_same(key, it, value)) =>
                {
                    Origin::Requested
                }
                Some(value) => {
                    replaced.push(format!("{key}={value}"));
                    Origin::Replaced
                }
            };
            marker |= (origin as i64) << (2 * index);
        }
        config.insert(RETENTION_BYTES.to_owned(), marker.to_string());
        Hold { config, replaced }
    }

    /// Returns the changes that begin the hold. `current` describes the topic in the target cluster.
    pub(super) fn start(&self, current: &[Entry]) -> Vec<(String, Option<String>)> {
        let needed = self.config.iter().filter(|(key, value)| *key != POLICY || !has_policy(current, value));
        needed.map(|(key, value)| (key.clone(), Some(value.clone()))).collect()
    }

    /// Returns the changes that end the hold. `current` describes the topic in the target cluster, at any stage.
    pub(super) fn release(&self, settings: &Settings, current: &[Entry]) -> Vec<(String, Option<String>)> {
        let (own, inherited) = (settings.own(), &settings.inherited);
        let pinned = |key: &str| inherited.get(key).filter(|it| default_of(current, key) != Some(it.as_str()));
        // An earlier run with another policy may have held these.
        let left = current.iter().filter(|it| is_own(it) && held_keys().any(|key| key == it.name)).map(|it| &it.name);
        let keys = BTreeSet::from_iter(self.config.keys().chain(inherited.keys()).chain(left));
        let keeps_policy = settings.value(POLICY).is_some_and(|it| is_same(POLICY, it, &self.config[POLICY]));
        let keys = keys.into_iter().filter(|key| *key != POLICY || !keeps_policy);
        keys.map(|key| (key.clone(), own.get(key).or_else(|| pinned(key)).cloned())).collect()
    }
}

/// Returns the settings that the target topic had set itself before any restore. `current` describes it.
pub(super) fn prepared(topic: &str, current: &[Entry], settings: &Settings, summary: &Summary) -> Result<Properties> {
    let own = current.iter().filter(|it| is_own(it)).filter_map(|it| Some((it.name.clone(), it.value.clone()?)));
    let mut prepared = Properties::from_iter(own);
    let Some(marker) = marker_in(current) else { return Ok(prepared) };
    // The marker of an earlier release is the identity itself.
    let origins = if marker == identity(summary) { 0 } else { marker };
    let mut forgotten = Vec::new();
    for (index, key) in held_keys().enumerate() {
        let value = match ORIGINS[(origins >> (2 * index)) as usize % ORIGINS.len()] {
            Origin::Unchanged => continue,
            Origin::Unset => None,
            Origin::Replaced if !settings.is_chosen(key) => {
                forgotten.push(key);
                None
            }
            Origin::Requested | Origin::Replaced => settings.requested(key),
        };
        prepared.remove(key);
        prepared.extend(value.map(|it| (key.to_owned(), it.to_owned())));
    }
    if forgotten.is_empty() {
        Ok(prepared)
    } else {
        Err(SettingError::Forgotten { topic: topic.to_owned(), forgotten }.into())
    }
}

/// Whether the topic has this policy, as its own or as the cluster's default.
pub(super) fn has_policy(current: &[Entry], policy: &str) -> bool {
    value_in(current, POLICY).is_some_and(|it| is_same(POLICY, it, policy))
}

fn value_in<'a>(entries: &'a [Entry], key: &str) -> Option<&'a str> {
    entries.iter().find(|it| it.name == key)?.value.as_deref()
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
