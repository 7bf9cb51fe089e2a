//! Metrics of the metadata quorum. Strimzi's JMX exporter rules name them `raftmetrics` and `raftchannelmetrics`, and
//! its KRaft dashboard queries those names. Three are also exported under the names of the exporter's example rules.
//!
//! Unlike Kafka's, controllers exchange one-way messages. On a controller, `request_total` therefore counts the
//! messages sent and `response_total` those received, and both stay at 0 on a sole controller.

use super::page::{Gauge, Page};
use ottla_server::node::Node;
use ottla_server::quorum::raft_metrics::Role;
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let leader = node.controller.leader();
    let high_watermark = node.metadata.latest().last_offset() + 1;
    for (name, help, value) in [
        ("current-leader", "The node id of the metadata quorum's leader, or -1 if none is known.", leader.id.into()),
        ("current-epoch", "The current epoch of the metadata quorum.", leader.epoch.into()),
        (
            "high-watermark",
            "The offset after the last committed metadata record that this node has.",
            high_watermark as f64,
        ),
    ] {
        page.gauge(&format!("kafka.server:raft-metrics:{name}"), help, value)?;
        page.gauge(&format!("kafka_server_raftmetrics_{name}"), help, value)?;
    }
    replica(page, node)?;
    channel(page, node)
}

fn replica(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let reading = node.controller.raft_metrics().read(node.id, node.clock.now().mono_ms);
    let state = match reading.role {
        Role::Unattached => "unattached",
        Role::Prospective => "prospective",
        Role::Candidate => "candidate",
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Observer => "observer",
    };
    page.family(
        "kafka_server_raftmetrics_current_state",
        "1 for this node's role in the metadata quorum, which the label names.",
        Gauge,
        &mut [(vec![("current_state", state.to_owned())], 1.0)].into_iter(),
    )?;
    for (name, help, value) in [
        (
            "current_vote",
            "The node that this process has voted for in the current epoch, or -1.",
            reading.vote.unwrap_or(-1).into(),
        ),
        (
            "log_end_offset",
            "The offset after this node's last metadata record, committed or not.",
            reading.log_end_offset as f64,
        ),
        (
            "append_records_rate",
            "Metadata records per second that this node appended as leader, over the last 30 to 60 s.",
            reading.appended_per_second,
        ),
        (
            "fetch_records_rate",
            "Metadata records per second that this node received from the leader, over the last 30 to 60 s.",
            reading.fetched_per_second,
        ),
        (
            "commit_latency_avg",
            "Average milliseconds from the leader's append to its commit over the last 30 to 60 s, or NaN.",
            reading.commit_latency_ms_avg,
        ),
    ] {
        page.gauge(&format!("kafka_server_raftmetrics_{name}"), help, value)?;
    }
    Ok(())
}

fn channel(page: &mut Page<'_>, node: &Node) -> fmt::Result {
    let metrics = node.controller.raft_metrics();
    for (name, help, meter) in [
        ("request", "Raft messages or metadata fetches sent to controllers.", &metrics.messages_sent),
        ("response", "Raft messages or metadata fetch responses from controllers.", &metrics.messages_received),
        ("outgoing_byte", "Bytes of raft messages or metadata fetches sent to controllers.", &metrics.bytes_sent),
        ("incoming_byte", "Bytes of raft messages or metadata fetch responses received.", &metrics.bytes_received),
    ] {
        page.counter(&format!("kafka_server_raftchannelmetrics_{name}"), help, meter.count() as f64)?;
    }
    Ok(())
}
