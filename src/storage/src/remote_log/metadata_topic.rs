//! The settings that `__remote_log_metadata` needs. Its records are the only trace of remote segments.
//!
//! Invariant: no setting deletes its records. Safe values are enforced wherever its configuration is read, so they also
//! hold for a topic that Kafka, an earlier release or a user has created.

use ottla_base::ids::REMOTE_LOG_METADATA_TOPIC as TOPIC;
use ottla_config::keys::topic as keys;
use ottla_config::topic::{self, TopicOverrides};

/// The settings that could lose records, each with its safe value.
const PINNED: [(&str, &str); 5] = [
    (keys::CLEANUP_POLICY, "delete"),
    (keys::REMOTE_STORAGE_ENABLE, "false"),
    (keys::RETENTION_BYTES, "-1"),
    (keys::RETENTION_MS, "-1"),
    (keys::UNCLEAN_LEADER_ELECTION_ENABLE, "false"),
];

/// Turns the stored overrides of `topic` into the effective ones. Other topics keep theirs.
pub fn pin(topic: &str, overrides: &mut TopicOverrides) {
    if topic != TOPIC {
        return;
    }
    for (key, safe) in PINNED {
        if !overrides.get(key).is_some_and(|value| is_harmless(key, value)) {
            overrides.insert(key.to_owned(), safe.to_owned());
        }
    }
    // A power cut must not lose the record of a copy whose local segment is gone.
    overrides.entry(keys::FLUSH_MESSAGES.to_owned()).or_insert_with(|| "1".to_owned());
}

/// Returns why `key` of `topic` must not be changed to `value`, if so.
pub fn rejection(topic: &str, key: &str, value: &str) -> Option<String> {
    let (_, safe) = PINNED.into_iter().find(|(pinned, _)| topic == TOPIC && *pinned == key)?;
    let why = "its records are the only trace of the segments in remote storage";
    (!is_harmless(key, value)).then(|| format!("{key} of {TOPIC} cannot be {value}: {why}. It must be {safe}."))
}

fn is_harmless(key: &str, value: &str) -> bool {
    let value = value.trim();
    topic::parse_one(key, value).is_ok()
        && match key {
            keys::CLEANUP_POLICY => !value.to_ascii_lowercase().contains("compact"),
            keys::RETENTION_BYTES | keys::RETENTION_MS => value.parse().is_ok_and(|it: i64| it < 0 || it == i64::MAX),
            _ => value.eq_ignore_ascii_case("false"),
        }
}
