//! `group.consumer.*` of the broker. Kafka's defaults.

use super::assignor::Assignor;
use crate::group::GroupType;
use crate::group::modern::MembershipConfig;

/// The broker's settings for consumer groups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    pub membership: MembershipConfig,
    /// The assignors that members may ask for. The first is the default.
    pub assignors: Vec<Assignor>,
    /// Whether `group.consumer.migration.policy` lets a classic group with members become a consumer group
    /// (`upgrades`), and the other way round (`downgrades`).
    pub upgrades: bool,
    pub downgrades: bool,
    pub regex_refresh_interval_ms: i64,
    /// The least time between two resolutions of a group's regular expressions (a constant in Kafka).
    pub regex_refresh_interval_ms_min: i64,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            membership: MembershipConfig::new(GroupType::Consumer),
            assignors: vec![Assignor::Uniform, Assignor::Range],
            upgrades: true,
            downgrades: true,
            regex_refresh_interval_ms: 600_000,
            regex_refresh_interval_ms_min: 10_000,
        }
    }
}

impl ConsumerConfig {
    pub(super) fn assignor(&self, name: &str) -> Option<Assignor> {
        Assignor::named(name).filter(|assignor| self.assignors.contains(assignor))
    }
}
