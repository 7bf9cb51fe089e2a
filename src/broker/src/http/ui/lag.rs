//! The lag of groups, in each partition that has a committed offset or is assigned to a member.

use crate::admin_client::ages;
use crate::admin_client::members::{self, Members};
use crate::admin_client::offsets::{self, Group, OffsetSpec, Partition};
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub(super) struct Lag {
    pub partition: Partition,
    pub committed: Option<i64>,
    /// The log start offset. It is looked up only if there is no committed offset.
    pub start: Option<i64>,
    pub end: Option<i64>,
    /// The lag, if known. Without a committed offset, the member may have started at either end of the partition.
    pub lag: Option<i64>,
    /// The age of the oldest unread record, which is 0 if there is none. Only [`with_ages`] looks it up.
    pub age_ms: Option<i64>,
    /// The index of the member that reads the partition.
    pub member: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct GroupLag {
    pub members: Members,
    /// The lags, sorted by topic and partition.
    pub lags: Vec<Lag>,
}

/// The sum of the lags that are known.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sum {
    pub known: Option<i64>,
    pub is_partial: bool,
    /// The largest of the ages that are known.
    pub age_ms: Option<i64>,
}

pub(super) fn sum<'a>(lags: impl IntoIterator<Item = &'a Lag>) -> Sum {
    lags.into_iter().fold(Sum::default(), |sum, it| match it.lag {
        Some(lag) => {
            Sum { known: Some(sum.known.unwrap_or(0).saturating_add(lag)), age_ms: sum.age_ms.max(it.age_ms), ..sum }
        }
        None => Sum { is_partial: true, ..sum },
    })
}

/// As [`of_groups`], with the ages of the oldest unread records.
pub(super) async fn with_ages(node: &Arc<Node>, groups: &[Group]) -> BTreeMap<String, GroupLag> {
    let mut found = of_groups(node, groups).await;
    let mut behind = Vec::new();
    for it in found.values().flat_map(|it| &it.lags).filter(|it| it.lag > Some(0)) {
        behind.extend(it.committed.map(|offset| (&*it.partition.0, it.partition.1, offset)));
    }
    let ages = ages::at(node, behind).await;
    for it in found.values_mut().flat_map(|it| &mut it.lags) {
        let age_ms = it.committed.and_then(|offset| ages.ms(&it.partition, offset));
        it.age_ms = if it.lag == Some(0) { Some(0) } else { age_ms };
    }
    found
}

/// Returns the present lags by group name. A group whose coordinator does not respond is left out.
pub(crate) async fn of_groups(node: &Arc<Node>, groups: &[Group]) -> BTreeMap<String, GroupLag> {
    let (mut positions, members) = tokio::join!(offsets::of_groups(node, groups), members::of_groups(node, groups));
    let image = node.metadata.image_full();
    let mut found = BTreeMap::new();
    for (group, members) in members {
        let Some(positions) = positions.remove(&group) else { continue };
        let mut lags = BTreeMap::new();
        for it in positions {
            let lag =
                Lag { partition: it.partition.clone(), committed: Some(it.offset), lag: it.lag, ..Lag::default() };
            lags.insert(it.partition, lag);
        }
        for (at, member) in members.all.iter().enumerate() {
            for (name, indexes) in &member.assignment.topics {
                // A classic group's leader can assign topics and partitions that do not exist.
                let Some(topic) = image.topic(name) else { continue };
                for index in indexes.iter().filter(|index| topic.partition(**index).is_some()) {
                    let partition = (Arc::clone(name), *index);
                    lags.entry(partition.clone()).or_insert(Lag { partition, ..Lag::default() }).member = Some(at);
                }
            }
        }
        found.insert(group, GroupLag { members, lags: lags.into_values().collect() });
    }
    let partitions = |is_wanted: fn(&Lag) -> bool| -> Vec<Partition> {
        found.values().flat_map(|it| &it.lags).filter(|it| is_wanted(it)).map(|it| it.partition.clone()).collect()
    };
    let (uncommitted, all) = (partitions(|it| it.committed.is_none()), partitions(|_| true));
    let starts = offsets::of_partitions(node, uncommitted, OffsetSpec::Start);
    let (starts, ends) = tokio::join!(starts, offsets::of_partitions(node, all, OffsetSpec::End));
    for it in found.values_mut().flat_map(|group_lag| &mut group_lag.lags) {
        it.start = starts.get(&it.partition).copied().filter(|_| it.committed.is_none());
        it.end = ends.get(&it.partition).copied();
        // Wherever a member begins in an empty partition, it has nothing to read.
        let position = it.committed.or(it.start.filter(|start| Some(*start) == it.end));
        it.lag = it.lag.or(it.end.zip(position).map(|(end, position)| end.saturating_sub(position).max(0)));
    }
    found
}
