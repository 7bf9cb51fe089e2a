//! What the group coordinator tells the metrics (`GroupCoordinatorMetrics`).

use super::{Group, GroupCoordinator, GroupType};
use crate::coordinator::meter::Meter;

/// Events of all shards of a node. As in Kafka they count when they are decided, whatever the log makes of them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GroupMeters {
    pub offset_commits: Meter,
    pub offset_expirations: Meter,
    /// By OffsetDelete.
    pub offset_deletions: Meter,
    /// Generations that became stable.
    pub classic_rebalances: Meter,
    /// New epochs of groups, here and below. As in Kafka, one that begins because a member goes does not count.
    pub consumer_rebalances: Meter,
    pub share_rebalances: Meter,
    pub streams_rebalances: Meter,
}

/// What one shard has.
#[derive(Debug, Default)]
pub struct Census {
    /// The type and the state of each group, at the high watermark.
    pub groups: Vec<(GroupType, &'static str)>,
    pub offsets: usize,
}

impl GroupCoordinator {
    pub fn census(&self) -> Census {
        let mut census = Census::default();
        for (group_id, group) in self.groups.iter_committed() {
            census.offsets += self.offsets.count_of_group(group_id);
            census.groups.push(match group {
                Group::Classic(group) => (GroupType::Classic, group.state.name()),
                Group::Share(group) => (GroupType::Share, group.state()),
                Group::Consumer(group) => (GroupType::Consumer, group.state()),
                Group::Streams(group) => (GroupType::Streams, group.state()),
            });
        }
        census
    }
}
