//! `rpk topic describe`. As in Redpanda's rpk, a missing topic fails the command only if its settings are requested,
//! which they are by default.

use super::command_line::{CommandLine, DESCRIBE_SWITCHES};
use super::connection::{describe_configs, find_topic, send, wait_for_metadata};
use super::error::Error;
use super::output::{columns, error_text, id_list, print, section, table};
use super::target::servers;
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_client::text;
use ottla_config::host_and_port;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;
use ottla_protocol::messages::{ListOffsetsRequest, MetadataResponse};
use std::collections::BTreeMap;
use std::process::ExitCode;

const EARLIEST: i64 = -2;
const LATEST: i64 = -1;

pub(super) fn run(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = servers(line, DESCRIBE_SWITCHES)?;
    let flags = [["-s", "--print-summary"], ["-c", "--print-configs"], ["-p", "--print-partitions"]];
    let wanted = match flags.map(|flag| line.is_set(&flag) || line.is_set(&["-a", "--print-all"])) {
        [false, false, false] => [true, true, false],
        wanted => wanted,
    };
    let has_titles = wanted.iter().filter(|it| **it).count() > 1;
    let show = |title: &str, body: String| print(&if has_titles { section(title, &body) } else { body });
    let [with_summary, with_configs, with_partitions] = wanted;
    // Without the wait, a script would take a broker that is still starting for a missing topic.
    let metadata = wait_for_metadata(&servers)?;
    for name in names {
        if with_summary {
            show("SUMMARY", summary(&metadata, name));
        }
        if with_configs {
            show("CONFIGS", configs(&servers, name)?);
        }
        if with_partitions {
            show("PARTITIONS", partitions(&servers, &metadata, name));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn summary(metadata: &MetadataResponse, name: &str) -> String {
    let topic = find_topic(metadata, name);
    let rows = [
        ("NAME", Some(name.to_owned())),
        ("INTERNAL", topic.filter(|it| it.is_internal).map(|_| "true".to_owned())),
        ("PARTITIONS", Some(topic.map_or(0, |it| it.partitions.len()).to_string())),
        ("REPLICAS", topic.and_then(|it| it.partitions.first()).map(|it| it.replica_nodes.len().to_string())),
        ("ERROR", topic.is_none().then(|| error_text(codes::UNKNOWN_TOPIC_OR_PARTITION, None))),
    ];
    columns(&Vec::from_iter(rows.into_iter().filter_map(|(label, value)| Some([label.to_owned(), value?]))))
}

fn configs(servers: &str, name: &str) -> Result<String, Error> {
    let rows = describe_configs(servers, Kind::Topic, &[name.to_owned()])?.into_iter().map(|it| {
        // Redpanda reports every value that a topic inherits as a default.
        let is_own = it.config_source == ottla_config::describe::ConfigSource::Topic as i8;
        let source = if is_own { "DYNAMIC_TOPIC_CONFIG" } else { "DEFAULT_CONFIG" };
        [it.name.as_str(), it.value.as_deref().unwrap_or_default(), source].map(str::to_owned)
    });
    Ok(table(["KEY", "VALUE", "SOURCE"], rows))
}

fn partitions(servers: &str, metadata: &MetadataResponse, name: &str) -> String {
    let mut partitions = find_topic(metadata, name).map(|it| it.partitions.clone()).unwrap_or_default();
    partitions.sort_by_key(|it| it.partition_index);
    let offsets = [EARLIEST, LATEST].map(|timestamp| {
        // The bootstrap address comes first, because the advertised one may work only on the host.
        let mut found = list_offsets(servers, name, &partitions, timestamp);
        for broker in &metadata.brokers {
            if partitions.iter().any(|it| it.leader_id == broker.node_id && !found.contains_key(&it.partition_index))
                && let Ok(port) = u16::try_from(broker.port)
            {
                found.extend(list_offsets(&host_and_port(&broker.host, port), name, &partitions, timestamp));
            }
        }
        found
    });
    let mut rows =
        vec![["PARTITION", "LEADER", "EPOCH", "REPLICAS", "LOG-START-OFFSET", "HIGH-WATERMARK"].map(str::to_owned)];
    rows.extend(partitions.iter().map(|it| {
        let [start, end] =
            offsets.each_ref().map(|all| all.get(&it.partition_index).map_or_else(|| "-".to_owned(), i64::to_string));
        let replicas = id_list(&it.replica_nodes.iter().map(|id| id.0).collect());
        [it.partition_index.to_string(), it.leader_id.0.to_string(), it.leader_epoch.to_string(), replicas, start, end]
    }));
    columns(&rows)
}

/// Returns the offsets of the partitions that this broker leads.
fn list_offsets(
    server: &str,
    name: &str,
    partitions: &[MetadataResponsePartition],
    timestamp: i64,
) -> BTreeMap<i32, i64> {
    let asked = partitions
        .iter()
        .map(|it| ListOffsetsPartition::default().with_partition_index(it.partition_index).with_timestamp(timestamp));
    let topics = vec![ListOffsetsTopic::default().with_name(text(name).into()).with_partitions(asked.collect())];
    let request = ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(topics);
    let response = send(server, &request)
        .inspect_err(|error| crate::image::warn(&format!("Some offsets are not shown, because {error}")));
    let results = response.into_iter().flat_map(|it| it.topics).flat_map(|it| it.partitions);
    results.filter(|it| it.error_code == codes::NONE).map(|it| (it.partition_index, it.offset)).collect()
}
