//! Metrics of the group coordinator, the share coordinator and share partitions.
//!
//! The JMX exporter's rules put the tag of a coordinator's metric into its name: `…:state=Stable:consumer-group-count`.

use super::page::{Counter, Gauge, Page};
use ottla_coordinator::group::GroupType;
use ottla_server::node::Node;
use ottla_server::node::shares::Phase;
use std::fmt;

const GROUPS: &str = "kafka.server:group-coordinator-metrics";
const SHARE_STATES: &str = "kafka.server:share-coordinator-metrics";
/// The prefix of Kafka's older names, which count only classic groups.
const CLASSIC: &str = "kafka.coordinator.group:GroupMetadataManager";

const STATES: [(GroupType, &[&str]); 4] = [
    (GroupType::Classic, &["Stable", "PreparingRebalance", "CompletingRebalance", "Empty", "Dead"]),
    (GroupType::Consumer, &["Stable", "Assigning", "Reconciling", "Empty", "Dead"]),
    (GroupType::Share, &["Stable", "Empty", "Dead"]),
    (GroupType::Streams, &["Stable", "NotReady", "Assigning", "Reconciling", "Empty", "Dead"]),
];

pub(super) fn write(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    for (prefix, topic, counts) in [
        (GROUPS, "__consumer_offsets", node.groups.counts()),
        (SHARE_STATES, "__share_group_state", node.share_coordinators.counts()),
    ] {
        for (state, count) in ["loading", "active", "failed"].into_iter().zip(counts) {
            let help = format!("Partitions of {topic} whose coordinator on this node is in the state {state}.");
            page.gauge(&format!("{prefix}:state={state}:num-partitions"), &help, count as f64)?;
        }
    }
    group_counts(page, node)?;
    events(page, node)?;
    page.counter(
        &format!("{SHARE_STATES}:write"),
        "Writes of share group state to this node's share coordinators.",
        node.share_coordinators.writes() as f64,
    )?;
    share_sessions(page, node)?;
    share_partitions(page, node)
}

fn group_counts(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    // The counts are unknown while a coordinator loads.
    let Ok(shards) = node.groups.census() else { return Ok(()) };
    for (kind, states) in STATES {
        let groups = || shards.iter().flat_map(|shard| &shard.groups).filter(|group| group.0 == kind);
        let protocol = kind.name();
        let count = groups().count() as f64;
        let help = format!("Groups with the {protocol} protocol that this node coordinates.");
        page.gauge(&format!("{GROUPS}:protocol={protocol}:group-count"), &help, count)?;
        if kind == GroupType::Classic {
            page.gauge(&format!("{CLASSIC}:NumGroups"), &help, count)?;
        }
        for state in states {
            let count = groups().filter(|group| group.1.name() == *state).count() as f64;
            let help = format!("Groups with the {protocol} protocol in the state {state} that this node coordinates.");
            page.gauge(&format!("{GROUPS}:state={state}:{protocol}-group-count"), &help, count)?;
            if kind == GroupType::Classic {
                page.gauge(&format!("{CLASSIC}:NumGroups{state}"), &help, count)?;
            }
        }
    }
    let offsets = shards.iter().map(|shard| shard.offsets).sum::<usize>() as f64;
    let help = "Committed offsets that this node's group coordinators hold.";
    page.gauge(&format!("{GROUPS}:offset-count"), help, offsets)?;
    page.gauge(&format!("{CLASSIC}:NumOffsets"), help, offsets)
}

/// Writes the counts of offset and rebalance events. They only grow, but are typed as gauges to match the JMX exporter.
fn events(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let meters = node.groups.meters();
    let events = [
        ("offset-commit", "Offsets committed since startup.", &meters.offset_commits),
        ("offset-expiration", "Committed offsets that have expired since startup.", &meters.offset_expirations),
        ("offset-deletion", "Committed offsets deleted since startup.", &meters.offset_deletions),
        (
            "group-completed-rebalance",
            "Completed rebalances of classic groups since startup.",
            &meters.classic_rebalances,
        ),
        (
            "consumer-group-rebalance",
            "Rebalances of groups with the consumer protocol since startup.",
            &meters.consumer_rebalances,
        ),
        ("share-group-rebalance", "Rebalances of share groups since startup.", &meters.share_rebalances),
        ("streams-group-rebalance", "Rebalances of streams groups since startup.", &meters.streams_rebalances),
    ];
    events
        .into_iter()
        .try_for_each(|(name, help, meter)| page.gauge(&format!("{GROUPS}:{name}-count"), help, meter.count() as f64))
}

fn share_sessions(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let (sessions, partitions) = node.shares.sessions.lock().counts();
    page.gauge("kafka.server:ShareSessionCache:ShareSessionsCount", "Open share sessions.", sessions as f64)?;
    page.gauge(
        "kafka.server:ShareSessionCache:SharePartitionsCount",
        "Partitions in all open share sessions.",
        partitions as f64,
    )?;
    let evictions = node.metrics.share_session_evictions.count();
    page.counter(
        "kafka.server:ShareSessionCache:ShareSessionEvictionsPerSec",
        "Share sessions that ended because their connection closed.",
        evictions as f64,
    )?;
    let types = ["Accept", "Release", "Reject", "Renew"].into_iter().zip(&node.metrics.share_acknowledgements);
    let mut samples = types.map(|(name, meter)| (vec![("ackType", name.to_owned())], meter.count() as f64));
    page.family(
        "kafka.server:ShareGroupMetrics:RecordAcknowledgementsPerSec",
        "Records that members of share groups have acknowledged, by type.",
        Counter,
        &mut samples,
    )
}

fn share_partitions(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let image = node.metadata.image_full();
    let all: Vec<_> = node.shares.partitions.lock().values().cloned().collect();
    let mut samples = all.iter().filter_map(|handle| {
        let Phase::Active(partition) = &handle.state.lock().phase else { return None };
        let labels = vec![
            ("group", handle.key.group_id.to_string()),
            ("partition", handle.key.partition.to_string()),
            ("topic", image.topic_name(handle.key.topic_id)?.to_string()),
        ];
        Some((labels, partition.records_in_flight() as f64))
    });
    page.family(
        "kafka.server:SharePartitionMetrics:InFlightMessageCount",
        "Records of a share partition whose delivery state is being tracked.",
        Gauge,
        &mut samples,
    )
}
