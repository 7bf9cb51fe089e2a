//! Decides which settings a copied topic has in a seeded broker, and which are noted for `ottla restore`. Pure.
//!
//! Invariant: with the former, one node accepts every copied record and never removes it.

use ottla_client::Properties;
use ottla_client::admin::configs::{Entry, Resource};
use ottla_config::{Scope, TopicSettings, releases, table, topic};

const POLICY: &str = "cleanup.policy";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const UNLIMITED: &str = "9223372036854775807";

/// Settings that change what a topic means, with Kafka's defaults. They are copied even if the broker supplies them.
const INHERITED: [(&str, &str); 2] = [(POLICY, "delete"), (TIMESTAMP_TYPE, "CreateTime")];

/// The prefixes of the settings that are kept. The others concern replicas, disks, tiering, expiry or a vendor.
const KEPT: [&str; 10] = [
    POLICY,
    "compression.",
    "delete.retention.ms",
    "errors.",
    "index.interval.bytes",
    "max.message.bytes",
    TIMESTAMP_TYPE,
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "segment.",
];

/// The brokers' defaults for these decide which records stay, so a restored topic needs them too.
const NEEDED_DEFAULTS: [&str; 6] =
    [POLICY, TIMESTAMP_TYPE, "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms"];

/// The first belongs to a seed that is being written, as throttled replicas belong to a reassignment. The others select
/// message formats that a restore does not write, and Kafka 4 rejects them.
static NOT_RESTORED: [&str; 3] = [table::SEEDING.name, "message.format.version", "message.downconversion.enable"];

/// What `ottla restore` needs of a topic's settings.
#[derive(Default)]
pub(super) struct Original {
    pub config: Properties,
    pub inherited: Properties,
    /// The names of unknown settings, whose values might be secrets.
    pub omitted: Vec<String>,
}

impl Original {
    fn of(resource: &Resource, entries: &[Entry]) -> Original {
        let mut original = Original::default();
        for Entry { name, value, source, .. } in entries {
            if name.ends_with(".throttled.replicas") || NOT_RESTORED.contains(&name.as_str()) {
                continue;
            }
            let pair = value.clone().map(|value| (name.clone(), value));
            if *source != resource.dynamic_source() {
                original.inherited.extend(pair.filter(|_| NEEDED_DEFAULTS.contains(&name.as_str())));
            } else if table::find(Scope::Topic, name).is_some() || releases::is_in_older_release(name) {
                original.config.extend(pair);
            } else {
                original.omitted.push(name.clone());
            }
        }
        original.omitted.sort();
        original
    }
}

/// A topic's settings in the source cluster.
pub(super) struct SourceSettings {
    own: Properties,
    pub original: Original,
    /// Whether the user may not read them. The policy is then `delete`, which also accepts records without a key.
    pub is_assumed: bool,
}

pub(super) struct Settings {
    pub config: Properties,
    /// The source's settings that were dropped or replaced.
    pub dropped: Vec<String>,
}

impl SourceSettings {
    pub(super) fn of(resource: &Resource, entries: Vec<Entry>) -> SourceSettings {
        let is_inherited = |it: &Entry| {
            INHERITED
                .iter()
                .any(|(key, default)| it.name == *key && it.value.as_deref().is_some_and(|it| it != *default))
        };
        let original = Original::of(resource, &entries);
        let own = entries.into_iter().filter(|it| it.source == resource.dynamic_source() || is_inherited(it));
        SourceSettings {
            own: own.map(|it| (it.name, it.value.unwrap_or_default())).collect(),
            original,
            is_assumed: false,
        }
    }

    pub(crate) fn assumed() -> SourceSettings {
        SourceSettings {
            own: Properties::from([(POLICY.to_owned(), "delete".to_owned())]),
            original: Original::default(),
            is_assumed: true,
        }
    }

    pub(crate) fn assume_append_time(&mut self) {
        self.own.insert(TIMESTAMP_TYPE.to_owned(), "LogAppendTime".to_owned());
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.own.get(POLICY).is_some_and(|policy| policy.split(',').any(|it| it.trim().eq_ignore_ascii_case("compact")))
    }

    /// Returns the settings for a copy whose largest record takes `record_bytes_max` without compression.
    pub(crate) fn for_copy(&self, record_bytes_max: usize) -> Settings {
        let is_known = |key: &str| table::find(Scope::Topic, key).is_some();
        let mut config = self.own.clone();
        config.retain(|key, value| {
            KEPT.iter().any(|it| key.starts_with(it)) && is_known(key) && topic::parse_one(key, value).is_ok()
        });
        let mut forced =
            vec![("retention.ms", "-1"), ("retention.bytes", "-1"), ("message.timestamp.after.max.ms", UNLIMITED)];
        if self.is_compacted() {
            forced.extend([("min.compaction.lag.ms", UNLIMITED), ("delete.retention.ms", UNLIMITED)]);
        }
        config.extend(forced.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())));
        // The source applied its limit after compression. The margin is for a codec that enlarges random data.
        let needed = record_bytes_max + record_bytes_max / 64;
        let defaults = TopicSettings::default();
        for (key, default) in
            [("max.message.bytes", defaults.max_message_bytes), ("segment.bytes", defaults.segment_bytes)]
        {
            if config.get(key).and_then(|it| it.parse().ok()).unwrap_or(default as usize) < needed {
                config.insert(key.to_owned(), needed.to_string());
            }
        }
        let dropped = self.own.iter().filter(|(key, value)| config.get(*key) != Some(value));
        // The value of an unknown setting might be a secret.
        let dropped = dropped.map(|(key, value)| if is_known(key) { format!("{key}={value}") } else { key.clone() });
        Settings { dropped: dropped.collect(), config }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(pairs: &[&str], record_bytes_max: usize) -> Settings {
        SourceSettings {
            own: ottla_kafka_tools::properties::of_pairs(pairs),
            original: Original::default(),
            is_assumed: false,
        }
        .for_copy(record_bytes_max)
    }

    #[test]
    fn settings_of_a_cluster_are_dropped_and_listed() {
        let settings =
            copied(&["min.insync.replicas=2", "retention.ms=5", "vendor.token=x", "compression.type=lz4"], 0);
        assert_eq!(settings.dropped, ["min.insync.replicas=2", "retention.ms=5", "vendor.token"]);
        assert_eq!([&settings.config["retention.ms"], &settings.config["compression.type"]], ["-1", "lz4"]);
    }

    #[test]
    fn a_restore_gets_the_own_settings_and_the_defaults_that_remove_records() {
        let resource = Resource { kind: ottla_client::admin::configs::Kind::Topic, name: "t".to_owned() };
        let entry = |name: &str, source| Entry {
            name: name.to_owned(),
            value: Some("1".to_owned()),
            source,
            sensitive: false,
            synonyms: Vec::new(),
        };
        let own = ["min.insync.replicas", "vendor.token", "leader.replication.throttled.replicas"]
            .map(|it| entry(it, resource.dynamic_source()));
        let defaults =
            ["retention.ms", "segment.ms"].map(|it| entry(it, ottla_client::admin::configs::Source::DEFAULT));
        let Original { config, inherited, omitted } = Original::of(&resource, &[&own[..], &defaults].concat());
        assert!(config.keys().eq(["min.insync.replicas"]) && inherited.keys().eq(["retention.ms"]));
        assert_eq!(omitted, ["vendor.token"]);
    }

    #[test]
    fn compacted_topic_keeps_its_policy_but_is_not_cleaned() {
        let Settings { config, dropped } = copied(&["cleanup.policy=compact,delete", "max.compaction.lag.ms=9"], 0);
        assert_eq!([&config[POLICY], &config["min.compaction.lag.ms"]], ["compact,delete", UNLIMITED]);
        assert_eq!(dropped, ["max.compaction.lag.ms=9"]);
    }

    #[test]
    fn size_limits_grow_to_fit_the_largest_record() {
        let config = copied(&["segment.bytes=1048576"], 6_400_000).config;
        assert_eq!([&config["max.message.bytes"], &config["segment.bytes"]], ["6500000"; 2]);
        assert!(!copied(&[], 1000).config.contains_key("max.message.bytes"));
    }
}
