//! The broker's `group.<type>.*` settings, and a group's own `<type>.*` settings over them. Defaults are Kafka's.

use crate::group::GroupType;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::{ConfigResource, Configs, MetadataImage};

/// A number that a group may set for itself, within the broker's bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounded {
    pub default: i32,
    pub min: i32,
    pub max: i32,
}

impl Bounded {
    /// The value for a group, which may have set its own with `key`.
    pub fn of_group(self, image: &MetadataImage, group_id: &str, key: &str) -> i32 {
        self.or_set(group_setting(image, group_id, key).and_then(|text| text.parse().ok()))
    }

    /// The value that is `set`, or the default. It is clamped, because the bounds may have changed since it was set.
    fn or_set(self, set: Option<i32>) -> i32 {
        set.map_or(self.default, |set| set.max(self.min).min(self.max))
    }
}

/// Returns the trimmed value of a group config.
pub fn group_setting<'a>(image: &'a MetadataImage, group_id: &str, key: &str) -> Option<&'a str> {
    Some(configs_of(image, group_id)?.get(key)?.trim())
}

fn configs_of<'a>(image: &'a MetadataImage, group_id: &str) -> Option<&'a Configs> {
    image.configs(&ConfigResource::new(ConfigResource::GROUP, group_id))
}

/// The settings that each type of group has. Times are milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipConfig {
    /// The type of group, whose name is part of each key.
    pub kind: GroupType,
    /// The node whose dynamic broker configuration applies.
    pub node_id: i32,
    pub session_timeout: Bounded,
    pub heartbeat_interval: Bounded,
    pub assignment_interval: Bounded,
    pub max_size: usize,
    /// Whether a member is asked back soon while its assignment is pending, and an empty assignment starts no
    /// assignment interval. Kafka does neither.
    pub shortens_waits: bool,
}

impl MembershipConfig {
    pub(crate) fn new(kind: GroupType) -> MembershipConfig {
        MembershipConfig {
            kind,
            node_id: -1,
            session_timeout: Bounded { default: 45_000, min: 45_000, max: 60_000 },
            heartbeat_interval: Bounded { default: 5_000, min: 5_000, max: 15_000 },
            assignment_interval: Bounded { default: 1_000, min: 0, max: 15_000 },
            max_size: i32::MAX as usize,
            shortens_waits: true,
        }
    }

    pub(crate) fn session_timeout_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        self.session_timeout.or_set(self.number(configs_of(image, group_id), "", "session.timeout.ms"))
    }

    pub(crate) fn heartbeat_interval_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        self.heartbeat_interval.or_set(self.number(configs_of(image, group_id), "", "heartbeat.interval.ms"))
    }

    pub(crate) fn assignment_interval_ms(&self, image: &MetadataImage, group_id: &str) -> i32 {
        let set = |configs, prefix| self.number(configs, prefix, "assignment.interval.ms");
        let set = set(configs_of(image, group_id), "")
            .or_else(|| set(image.broker_configs(self.node_id), "group."))
            .or_else(|| set(image.cluster_configs(), "group."));
        self.assignment_interval.or_set(set)
    }

    /// Rejects a new member if the group is already at its maximum size.
    pub(crate) fn check_size(&self, members: usize) -> Result<(), ApiError> {
        if members < self.max_size {
            return Ok(());
        }
        let text =
            format!("The {} group has reached its maximum capacity of {} members.", self.kind.name(), self.max_size);
        Err(ApiError::new(KafkaError::GroupMaxSizeReached, text))
    }

    fn number(&self, configs: Option<&Configs>, prefix: &str, name: &str) -> Option<i32> {
        configs?.get(&format!("{prefix}{}.{name}", self.kind.name()))?.trim().parse().ok()
    }
}
