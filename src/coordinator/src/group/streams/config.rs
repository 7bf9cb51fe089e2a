//! The broker's `group.streams.*` settings, and a group's own `streams.*` settings over them. Defaults are Kafka's.

use crate::group::GroupType;
use crate::group::modern::{Bounded, MembershipConfig, group_setting};
use ottla_metadata::MetadataImage;
use ottla_record::generated::group::LastAssignmentConfig;

const STANDBYS: &str = "num.standby.replicas";
const TAGS: &str = "rack.aware.assignment.tags";
/// Keeps short heartbeats from flooding the controller with a creation that fails.
const CREATION_BACKOFF_MS_MIN: u64 = 1_000;

/// The broker's settings for streams groups. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsConfig {
    pub membership: MembershipConfig,
    /// Whether the default heartbeat interval is that of a development node, which no user has chosen.
    pub has_development_heartbeats: bool,
    /// The number of standby replicas of each task that has state.
    pub standbys: Bounded,
    /// The wait before the first tasks are assigned in a group that was empty.
    pub initial_delay: Bounded,
    /// This interval and the recovery lag are only passed on to members.
    pub task_offset_interval: Bounded,
    pub acceptable_recovery_lag: i64,
    /// The client tags for rack awareness. A member is notified if it is missing one, but as in Kafka the assignor
    /// ignores them.
    pub tags: Vec<String>,
}

impl Default for StreamsConfig {
    fn default() -> Self {
        StreamsConfig {
            membership: MembershipConfig::new(GroupType::Streams),
            has_development_heartbeats: false,
            standbys: Bounded { default: 0, min: 0, max: 2 },
            initial_delay: Bounded { default: 3_000, min: 0, max: i32::MAX },
            task_offset_interval: Bounded { default: 60_000, min: 15_000, max: i32::MAX },
            acceptable_recovery_lag: 10_000,
            tags: Vec::new(),
        }
    }
}

impl StreamsConfig {
    pub(super) fn initial_delay_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        self.initial_delay.of_group(image, group_id, "streams.initial.rebalance.delay.ms")
    }

    /// Returns the heartbeat interval while source topics are missing. Kafka Streams fails if that lasts for two
    /// intervals (KAFKA-19521), so a short one would fail a test that creates its topics after starting the application.
    pub(super) fn missing_source_interval_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        let mut membership = self.membership.clone();
        if self.has_development_heartbeats {
            let kafkas_ms = MembershipConfig::new(GroupType::Streams).heartbeat_interval.default;
            membership.heartbeat_interval.default = kafkas_ms.min(membership.session_timeout_ms(image, group_id) / 2);
        }
        membership.heartbeat_interval_ms(image, group_id)
    }

    /// Returns two heartbeat intervals, so that each member learns of the failure.
    pub(super) fn creation_backoff_ms(&self, image: &MetadataImage, group_id: &str) -> u64 {
        let interval_ms = self.membership.heartbeat_interval_ms(image, group_id).unsigned_abs();
        (2 * u64::from(interval_ms)).max(CREATION_BACKOFF_MS_MIN)
    }

    pub(super) fn task_offset_interval_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        self.task_offset_interval.of_group(image, group_id, "streams.task.offset.interval.ms")
    }

    pub(super) fn acceptable_recovery_lag(&self, image: &MetadataImage, group_id: &str) -> i64 {
        let set = group_setting(image, group_id, "streams.acceptable.recovery.lag");
        set.and_then(|text| text.parse().ok()).unwrap_or(self.acceptable_recovery_lag)
    }

    pub(super) fn assignment(&self, image: &MetadataImage, group_id: &str) -> AssignmentConfig {
        let standbys = self.standbys.of_group(image, group_id, "streams.num.standby.replicas");
        let tags = match group_setting(image, group_id, "streams.rack.aware.assignment.tags") {
            Some(text) => text.split(',').map(str::trim).collect::<Vec<_>>().join(","),
            None => self.tags.join(","),
        };
        let entries = [(STANDBYS, standbys.to_string()), (TAGS, tags)].into_iter().filter(|(_, text)| !text.is_empty());
        AssignmentConfig(entries.map(|(key, value)| LastAssignmentConfig { key: key.to_owned(), value }).collect())
    }
}

/// The recorded settings that a group epoch's target assignment is computed with. A change needs a new epoch.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct AssignmentConfig(pub(super) Vec<LastAssignmentConfig>);

impl AssignmentConfig {
    /// Whether both have the same settings, which Kafka records in either order.
    pub(super) fn is_like(&self, other: &AssignmentConfig) -> bool {
        self.0.len() == other.0.len() && self.0.iter().all(|entry| other.0.contains(entry))
    }

    pub(super) fn standbys(&self) -> usize {
        self.get(STANDBYS).and_then(|text| text.parse::<i32>().ok()).map_or(0, |count| count.max(0) as usize)
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = &str> {
        self.get(TAGS).into_iter().flat_map(|text| text.split(','))
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|entry| entry.key == key).map(|entry| entry.value.as_str())
    }
}
