//! The metrics of the group coordinator (`GroupCoordinatorMetrics`).

use super::{GroupState, GroupType};
use crate::group::modern::Partitions;
use crate::meter::Meter;
use std::sync::Arc;

/// Event counters shared by all shards of a node. As in Kafka, an event is counted even if its write later fails.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct GroupMeters {
    pub offset_commits: Meter,
    pub offset_expirations: Meter,
    /// Offsets that OffsetDelete has deleted.
    pub offset_deletions: Meter,
    /// Generations that became stable.
    pub classic_rebalances: Meter,
    /// Counts group epoch bumps, as do the next two meters. As in Kafka, a bump caused by removing a member is not
    /// counted.
    pub consumer_rebalances: Meter,
    pub share_rebalances: Meter,
    pub streams_rebalances: Meter,
}

/// The groups and offsets of one shard, counted for the metrics.
#[derive(Debug, Default)]
pub struct GroupCounts {
    /// The type and the state of each group, at the high watermark.
    pub groups: Vec<(GroupType, GroupState)>,
    pub offsets: usize,
}

/// How far one group has read, for the metrics of lag.
#[derive(Debug)]
pub struct Progress {
    pub group_id: Arc<str>,
    /// Topic, partition and committed offset.
    pub offsets: Vec<(Arc<str>, i32, i64)>,
    /// A share group's partitions, whose offsets the share coordinators keep.
    pub shared: Partitions,
}
