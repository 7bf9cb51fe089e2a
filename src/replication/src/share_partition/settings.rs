//! A share partition's settings: the broker's `group.share.*`, overridden by a group's own `share.*`.

use crate::partition::ReadBound;
use ottla_base::clock::Now;
use ottla_config::value::iso_duration_nanos;
use ottla_config::{BrokerConfig, keys};
use ottla_coordinator::group::modern::{Bounded, group_setting};
use ottla_metadata::MetadataImage;

/// The broker's defaults and bounds.
#[derive(Clone, Debug)]
pub struct SharePartitionConfig {
    lock_ms: Bounded,
    delivery_limit: Bounded,
    max_in_flight: Bounded,
}

/// One group's current settings.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub lock_ms: i32,
    pub delivery_limit: i16,
    /// `share.partition.max.record.locks`.
    pub max_in_flight: i64,
    /// Whether members may renew acquisition locks (`share.renew.acknowledge.enable`).
    pub renews: bool,
    /// The read limit that `share.isolation.level` selects.
    pub bound: ReadBound,
    pub has_dead_letters: bool,
}

/// `share.auto.offset.reset`: where a group begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reset {
    Latest,
    Earliest,
    /// This many milliseconds ago.
    Ago(i64),
}

impl SharePartitionConfig {
    pub fn of(config: &BrokerConfig) -> SharePartitionConfig {
        let values = &config.values;
        let bounded =
            |default, min, max| Bounded { default: values.of(default), min: values.of(min), max: values.of(max) };
        SharePartitionConfig {
            lock_ms: bounded(
                keys::GROUP_SHARE_RECORD_LOCK_DURATION_MS,
                keys::GROUP_SHARE_MIN_RECORD_LOCK_DURATION_MS,
                keys::GROUP_SHARE_MAX_RECORD_LOCK_DURATION_MS,
            ),
            delivery_limit: bounded(
                keys::GROUP_SHARE_DELIVERY_COUNT_LIMIT,
                keys::GROUP_SHARE_MIN_DELIVERY_COUNT_LIMIT,
                keys::GROUP_SHARE_MAX_DELIVERY_COUNT_LIMIT,
            ),
            max_in_flight: bounded(
                keys::GROUP_SHARE_PARTITION_MAX_RECORD_LOCKS,
                keys::GROUP_SHARE_MIN_PARTITION_MAX_RECORD_LOCKS,
                keys::GROUP_SHARE_MAX_PARTITION_MAX_RECORD_LOCKS,
            ),
        }
    }

    pub fn settings(&self, image: &MetadataImage, group_id: &str, has_dead_letters: bool) -> Settings {
        let is =
            |key, value: &str| group_setting(image, group_id, key).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let delivery_limit = self.delivery_limit.of_group(image, group_id, "share.delivery.count.limit");
        let reads_committed = is("share.isolation.level", "read_committed");
        Settings {
            lock_ms: self.lock_ms.of_group(image, group_id, "share.record.lock.duration.ms"),
            delivery_limit: i16::try_from(delivery_limit).unwrap_or(i16::MAX),
            max_in_flight: self.max_in_flight.of_group(image, group_id, "share.partition.max.record.locks").into(),
            renews: !is("share.renew.acknowledge.enable", "false"),
            bound: if reads_committed { ReadBound::LastStableOffset } else { ReadBound::HighWatermark },
            has_dead_letters,
        }
    }
}

impl Settings {
    pub(super) fn lock_until_ms(&self, now: Now) -> u64 {
        now.mono_ms + u64::from(self.lock_ms.unsigned_abs())
    }
}

impl Reset {
    pub fn of_group(image: &MetadataImage, group_id: &str) -> Reset {
        let text = group_setting(image, group_id, "share.auto.offset.reset").unwrap_or_default();
        match text.strip_prefix("by_duration:").and_then(iso_duration_nanos) {
            Some(nanos) => Reset::Ago(i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX)),
            None if text == "earliest" => Reset::Earliest,
            None => Reset::Latest,
        }
    }
}
