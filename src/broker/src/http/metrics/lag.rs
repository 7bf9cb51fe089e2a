//! The lag of the groups that this node coordinates, under the names of `kafka_exporter`.
//!
//! Each scrape asks the partitions' leaders for their end offsets and the ages of unread records, and the share
//! coordinators for the offsets of share groups. Late responses are left out and counted.
//!
//! Timeouts belong inside the requesting tasks: the scrape's own thread may outlive
//! the runtime, and a timer would panic then.

use super::page::{Gauge, Page};
use crate::admin_client::ages;
use crate::admin_client::offsets::Partition;
use ottla_coordinator::group::meters::Progress;
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_metadata::MetadataImage;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use ottla_server::shards::persister;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::task::JoinSet;

const SUMMARIES_AT_ONCE: usize = 32;
/// Bounds the text of one metric. A line repeats its group's name, which may have 32 KiB.
const TEXT_BYTES_MAX: usize = 16 << 20;
const LINE_BYTES: usize = 100;

/// A group's position in one partition.
struct Position {
    group: Arc<str>,
    partition: Partition,
    offset: i64,
    /// The number of records after `offset` whose delivery to a share group is complete.
    completed: i64,
}

pub(super) fn write(page: &mut Page<'_>, node: &Arc<Node>) -> fmt::Result {
    // Offsets are unknown while a coordinator loads.
    let Ok(groups) = node.groups.progress() else { return Ok(()) };
    let image = node.metadata.image_full();
    let (mut positions, shared, mut unknown) = select(groups, &image, TEXT_BYTES_MAX);
    let (ends, ages) = Handle::current().block_on(async {
        unknown += add_share_groups(&mut positions, shared, node).await;
        let offsets = positions.iter().map(|it| (&*it.partition.0, it.partition.1, it.offset)).collect();
        tokio::join!(ends(&positions, node, &image), ages::at(node, offsets))
    });
    let labels = |Position { group, partition: (topic, index), .. }: &Position| {
        vec![("consumergroup", group.to_string()), ("partition", index.to_string()), ("topic", topic.to_string())]
    };
    let mut offsets = positions.iter().map(|it| (labels(it), it.offset as f64));
    page.family(
        "kafka_consumergroup_current_offset",
        "The offset that a group has committed in a partition, or a share group's start offset.",
        Gauge,
        &mut offsets,
    )?;
    let lag =
        |it: &Position| Some(ends.get(&it.partition)?.saturating_sub(it.offset).saturating_sub(it.completed).max(0));
    let mut lags = positions.iter().filter_map(|it| Some((labels(it), lag(it)? as f64)));
    page.family(
        "kafka_consumergroup_lag",
        "Offsets between a group's position in a partition and the high watermark.",
        Gauge,
        &mut lags,
    )?;
    let age_ms = |it: &Position| if lag(it) == Some(0) { Some(0) } else { ages.ms(&it.partition, it.offset) };
    let mut seconds = positions.iter().filter_map(|it| Some((labels(it), age_ms(it)? as f64 / 1000.0)));
    page.family(
        "ottla_consumergroup_lag_seconds",
        "How long the oldest record that a group has yet to read has been in a partition, or 0 if there is none.",
        Gauge,
        &mut seconds,
    )?;
    unknown += positions.iter().filter(|it| lag(it).and(age_ms(it)).is_none()).count();
    page.gauge(
        "ottla_consumergroup_lag_unknown_partitions",
        "Partitions of groups whose lag is missing, because a broker did not respond or a limit was reached.",
        unknown as f64,
    )
}

/// Returns the known positions, the share partitions to ask about, and how many did not fit into `bytes_max`.
fn select(
    mut groups: Vec<Progress>,
    image: &MetadataImage,
    mut bytes_max: usize,
) -> (Vec<Position>, Vec<(SharePartitionKey, Arc<str>)>, usize) {
    // Sort so that every scrape shows the same series, and groups with long names are omitted first.
    groups.sort_unstable_by(|a, b| (a.group_id.len(), &a.group_id).cmp(&(b.group_id.len(), &b.group_id)));
    let mut positions = Vec::new();
    let mut shared = Vec::new();
    let mut left_out = 0;
    for Progress { group_id, offsets, shared: of_group } in groups {
        let mut fits = |topic: &str| {
            let left = bytes_max.checked_sub(LINE_BYTES + group_id.len() + topic.len());
            bytes_max = left.unwrap_or(bytes_max);
            left_out += usize::from(left.is_none());
            left.is_some()
        };
        for (topic, index, offset) in offsets {
            let exists = image.topic(&topic).is_some_and(|it| it.partition(index).is_some());
            if exists && offset >= 0 && fits(&topic) {
                let group = Arc::clone(&group_id);
                positions.push(Position { group, partition: (topic, index), offset, completed: 0 });
            }
        }
        for one in of_group.all() {
            if let Some(topic) = image.topic_name(one.topic_id).filter(|topic| fits(topic)) {
                let group_id = Arc::clone(&group_id);
                let key = SharePartitionKey { group_id, topic_id: one.topic_id, partition: one.partition };
                shared.push((key, Arc::from(&**topic)));
            }
        }
    }
    (positions, shared, left_out)
}

/// Adds the positions that the share coordinators report. Returns the number of partitions without a response.
async fn add_share_groups(
    positions: &mut Vec<Position>,
    shared: Vec<(SharePartitionKey, Arc<str>)>,
    node: &Arc<Node>,
) -> usize {
    let deadline = Instant::now() + node.config.waits.lag_round;
    let mut outstanding = shared.len();
    let mut waiting = shared.into_iter();
    let mut asked = JoinSet::new();
    loop {
        let remaining = if Instant::now() < deadline { SUMMARIES_AT_ONCE - asked.len() } else { 0 };
        for (key, topic) in waiting.by_ref().take(remaining) {
            let asker = Arc::clone(node);
            let ask = async move {
                let summary = time::timeout_at(deadline, persister::summary(&*asker, &key)).await;
                (summary, key, topic)
            };
            // Keep this off the control runtime: a shard of this node is locked while it writes to its disk.
            asked.spawn_on(ask, node.share_coordinators.runtime());
        }
        let Some(response) = asked.join_next().await else { return outstanding };
        let Ok((Ok(Ok(summary)), key, topic)) = response else { continue };
        outstanding -= 1;
        // A group that has not fetched from the partition has no offset there.
        if summary.start_offset >= 0 {
            let offset = summary.start_offset;
            let completed = summary.delivery_complete_count.max(0).into();
            positions.push(Position { group: key.group_id, partition: (topic, key.partition), offset, completed });
        }
    }
}

/// Returns the high watermarks. All other leaders are asked at once, each in one request.
async fn ends(positions: &[Position], node: &Arc<Node>, image: &MetadataImage) -> BTreeMap<Partition, i64> {
    let mut ends = BTreeMap::new();
    let mut by_leader = BTreeMap::<i32, BTreeMap<Arc<str>, Vec<i32>>>::new();
    for (topic, index) in positions.iter().map(|it| &it.partition).collect::<BTreeSet<_>>() {
        let leader = image.topic(topic).and_then(|it| it.partition(*index)).map_or(-1, |it| it.leader);
        if leader == node.id {
            let view = node.find_replica(topic, *index).map(|replica| replica.view());
            ends.extend(view.map(|view| ((Arc::clone(topic), *index), view.log.high_watermark)));
        } else if leader >= 0 {
            by_leader.entry(leader).or_default().entry(Arc::clone(topic)).or_default().push(*index);
        }
    }
    let mut asked = JoinSet::new();
    for (leader, topics) in by_leader {
        let node = Arc::clone(node);
        let topics = Vec::from_iter(topics);
        let wait = node.config.waits.lag_round;
        asked.spawn(boxed(async move { time::timeout(wait, node.groups.end_offsets_at(leader, &topics)).await }));
    }
    while let Some(responses) = asked.join_next().await {
        let Ok(Ok(Ok(responses))) = responses else { continue };
        ends.extend(responses.into_iter().filter_map(|(topic, index, end)| Some(((topic, index), end.ok()?))));
    }
    ends
}
