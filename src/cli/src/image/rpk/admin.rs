//! The `rpk` commands that give an overview of the cluster.

use super::command_line::CommandLine;
use super::connection::{POLL_INTERVAL, find_topic, metadata, wait_for_metadata};
use super::error::Error;
use super::output::{id_list, print, section, table};
use super::target::servers;
use ottla_protocol::messages::MetadataResponse;
use std::collections::BTreeSet;
use std::process::ExitCode;

/// The exit code of `rpk cluster health` for an unhealthy cluster.
const UNHEALTHY: u8 = 10;

pub(super) fn cluster_health(line: &CommandLine) -> Result<ExitCode, Error> {
    let servers = servers(line, "-w --watch -e --exit-when-healthy")?;
    let until_healthy = line.is_set(&["-e", "--exit-when-healthy"]);
    let watches = until_healthy || line.is_set(&["-w", "--watch"]);
    let mut printed = String::new();
    loop {
        let (is_healthy, report) = health(&if watches { wait_for_metadata(&servers) } else { metadata(&servers) }?);
        if report != printed {
            print(&report);
            printed = report;
        }
        if !watches || (until_healthy && is_healthy) {
            return Ok(ExitCode::from(if is_healthy { 0 } else { UNHEALTHY }));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(super) fn cluster_info(line: &CommandLine) -> Result<ExitCode, Error> {
    let metadata = metadata(&servers(line, "-b --print-brokers -t --print-topics -i")?)?;
    let (brokers, topics) = (line.is_set(&["-b", "--print-brokers"]), line.is_set(&["-t", "--print-topics"]));
    if !brokers && !topics {
        print(&section("CLUSTER", &format!("{}\n", metadata.cluster_id.as_deref().unwrap_or_default())));
    }
    if brokers || !topics {
        let rows = metadata.brokers.iter().map(|it| {
            let marker = if it.node_id == metadata.controller_id { "*" } else { "" };
            [format!("{}{marker}", it.node_id.0), it.host.to_string(), it.port.to_string()]
        });
        print(&section("BROKERS", &table(["ID", "HOST", "PORT"], rows)));
    }
    if topics || !brokers {
        print(&section("TOPICS", &topic_table(line, &metadata, &[])));
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn list_topics(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    print(&topic_table(line, &metadata(&servers(line, "-i --internal")?)?, names));
    Ok(ExitCode::SUCCESS)
}

/// Returns whether every partition has a leader and a full ISR, and the report to print.
fn health(metadata: &MetadataResponse) -> (bool, String) {
    let partitions = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let live: BTreeSet<i32> = metadata.brokers.iter().map(|it| it.node_id.0).collect();
    let all = &live | &partitions().flat_map(|it| &it.replica_nodes).map(|id| id.0).collect();
    let leaderless = partitions().filter(|it| it.leader_id.0 < 0).count();
    let under_replicated = partitions().filter(|it| it.isr_nodes.len() < it.replica_nodes.len()).count();
    let is_healthy = !live.is_empty() && all == live && leaderless + under_replicated == 0;
    let fields = [
        ("Healthy:", is_healthy.to_string()),
        ("Controller ID:", metadata.controller_id.0.to_string()),
        ("All nodes:", id_list(&all)),
        ("Nodes down:", id_list(&(&all - &live))),
        ("Leaderless partitions:", leaderless.to_string()),
        ("Under-replicated partitions:", under_replicated.to_string()),
    ];
    (
        is_healthy,
        section("CLUSTER HEALTH OVERVIEW", &fields.map(|(label, value)| format!("{label:34}{value}\n")).concat()),
    )
}

fn topic_table(line: &CommandLine, metadata: &MetadataResponse, names: &[&str]) -> String {
    let topics = metadata.topics.iter().filter(|topic| !topic.is_internal || line.is_set(&["-i", "--internal"]));
    let rows = topics.filter_map(|topic| {
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replica_nodes.len());
        Some([topic.name.as_ref()?.to_string(), topic.partitions.len().to_string(), replicas.to_string()])
    });
    let rows = rows.filter(|[name, ..]| names.is_empty() || names.contains(&name.as_str()));
    // Redpanda's rpk lists a missing topic with no partitions.
    let missing = names.iter().filter(|name| find_topic(metadata, name).is_none());
    table(["NAME", "PARTITIONS", "REPLICAS"], rows.chain(missing.map(|&name| [name, "0", "0"].map(str::to_owned))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_protocol::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };

    #[test]
    fn a_missing_leader_or_replica_is_unhealthy() {
        for (leader, replicas, expected) in [(0, vec![0], true), (-1, vec![0], false), (0, vec![0, 1], false)] {
            let partition = MetadataResponsePartition::default()
                .with_leader_id(leader.into())
                .with_replica_nodes(replicas.into_iter().map(Into::into).collect())
                .with_isr_nodes(vec![0.into()]);
            let metadata = MetadataResponse::default()
                .with_brokers(vec![MetadataResponseBroker::default().with_node_id(0.into())])
                .with_topics(vec![MetadataResponseTopic::default().with_partitions(vec![partition])]);
            let (is_healthy, report) = health(&metadata);
            assert_eq!((is_healthy, report.contains("true")), (expected, expected), "{report}");
        }
    }
}
