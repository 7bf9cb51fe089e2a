//! `group.consumer.*` of the broker. Kafka's defaults.

use super::assignor::Assignor;
use crate::coordinator::group::GroupType;
use crate::coordinator::group::modern::MembershipConfig;

/// See the module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    pub membership: MembershipConfig,
    /// The first is the default.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.migration.policy`: whether a classic group that has members may become a consumer group, and the other way round.
    pub upgrades: bool,
    pub downgrades: bool,
    pub regex_refresh_interval_ms: i64,
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        ConsumerConfig {
            membership: MembershipConfig::new(GroupType::Consumer),
            assignors: vec![Assignor::Uniform, Assignor::Range],
            upgrades: true,
            downgrades: true,
            regex_refresh_interval_ms: 600_000,
        }
    }
}

impl ConsumerConfig {
    pub(super) fn assignor(&self, name: &str) -> Option<Assignor> {
        Assignor::named(name).filter(|assignor| self.assignors.contains(assignor))
    }
}
