//! The `rpk` commands that talk to a running broker. Their output has the labels and columns that scripts search for.

use super::address::Address;
use super::command_line::CommandLine;
use super::error::Error;
use super::security;
use super::settings::{DEFAULT_FILE, Settings};
use crate::image::{bootstrap, read_state, variable, warn};
use ottla_client::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_client::messages::{CreateTopicsRequest, MetadataResponse};
use ottla_client::{codes, text};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

const COMMON_FLAGS: &str =
    "--brokers --api-urls --hosts -v --verbose -X brokers admin.hosts registry.hosts tls.enabled";
/// Topic settings with these prefixes exist only in Redpanda.
const VENDOR_PREFIXES: [&str; 5] =
    ["redpanda.", "retention.local.target.", "initial.retention.", "write.caching", "flush.bytes"];
const TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The exit code of `rpk cluster health` for an unhealthy cluster.
const UNHEALTHY: u8 = 10;

pub fn cluster_health(line: &CommandLine) -> Result<ExitCode, Error> {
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

pub fn cluster_info(line: &CommandLine) -> Result<ExitCode, Error> {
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
        print(&section("TOPICS", &topic_table(line, &metadata)));
    }
    Ok(ExitCode::SUCCESS)
}

pub fn list_topics(line: &CommandLine) -> Result<ExitCode, Error> {
    print(&topic_table(line, &metadata(&servers(line, "-i --internal")?)?));
    Ok(ExitCode::SUCCESS)
}

pub fn create_topics(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = servers(line, "-p --partitions -r --replicas -c --topic-config --config --if-not-exists -d --dry")?;
    if names.is_empty() {
        return Err(Error::invalid("`topic create`", "", "at least one topic name"));
    }
    let template = CreatableTopic::default()
        .with_num_partitions(line.number(&["-p", "--partitions"])?.unwrap_or(-1))
        .with_replication_factor(line.number(&["-r", "--replicas"])?.unwrap_or(-1))
        .with_configs(topic_configs(line)?);
    let request = CreateTopicsRequest::default()
        .with_topics(names.iter().map(|name| template.clone().with_name(text(name).into())).collect())
        .with_validate_only(line.is_set(&["-d", "--dry"]))
        .with_timeout_ms(ottla_client::config::millis(TIMEOUT));
    wait_for_metadata(&servers)?;
    let response = bootstrap::send(&servers, &request, TIMEOUT).map_err(|error| request_failed(&servers, error))?;
    let mut exit_code = ExitCode::SUCCESS;
    let rows = response.topics.iter().map(|topic| {
        let status = match topic.error_code {
            codes::NONE => "OK".to_owned(),
            codes::TOPIC_ALREADY_EXISTS if line.is_set(&["--if-not-exists"]) => "OK (topic already exists)".to_owned(),
            code => {
                exit_code = ExitCode::FAILURE;
                format!(
                    "{}: {}",
                    ottla_client::error::name_of(code),
                    topic.error_message.as_deref().unwrap_or_default()
                )
            }
        };
        [topic.name.to_string(), status]
    });
    print(&table(["TOPIC", "STATUS"], rows));
    Ok(exit_code)
}

/// Parses the topic settings. In Redpanda `--config` names a file, but compose files commonly pass topic settings with
/// it.
fn topic_configs(line: &CommandLine) -> Result<Vec<CreatableTopicConfig>, Error> {
    let mut configs = Vec::new();
    for pair in line.values(&["-c", "--topic-config", "--config"]) {
        let (name, value) =
            pair.split_once(['=', ':']).ok_or_else(|| Error::invalid("a topic setting", pair, "KEY=VALUE"))?;
        if VENDOR_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            warn(&format!("The topic setting {name} exists only in Redpanda, and has no effect."));
        } else {
            let value = if (name, value) == ("compression.type", "none") { "uncompressed" } else { value };
            configs.push(CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value))));
        }
    }
    Ok(configs)
}

/// Validates the command's flags and the client configuration, and returns the bootstrap servers.
fn servers(line: &CommandLine, own_flags: &str) -> Result<String, Error> {
    line.allow_only(&[own_flags, COMMON_FLAGS])?;
    security::check_environment(&crate::environment::variables())?;
    let mut settings = Settings::default();
    settings.read_file(Path::new(DEFAULT_FILE))?;
    let brokers = line
        .list(&["--brokers", "brokers"])
        .or_else(|| variable("RPK_BROKERS"))
        .or_else(|| variable("REDPANDA_BROKERS"));
    let admin_hosts = line.list(&["--api-urls", "--hosts", "admin.hosts"]).or_else(|| variable("RPK_ADMIN_HOSTS"));
    let brokers =
        brokers.or_else(|| read_state(super::ADDRESS_FILE)).or_else(|| settings.take("rpk.kafka_api.brokers.0"));
    let addresses = match (brokers, admin_hosts) {
        // Ottla does not serve Redpanda's Admin API, so the request goes to a Kafka port of the same host.
        (None, Some(hosts)) => Address::parse_list("admin.hosts", &hosts, 0)?
            .iter()
            .flat_map(|admin| bootstrap::COMMON_PORTS.map(|port| Address { port, ..admin.clone() }))
            .collect(),
        (brokers, _) => Address::parse_list("--brokers", brokers.as_deref().unwrap_or("localhost"), 9092)?,
    };
    if let Some(address) = addresses.iter().find(|it| it.name == "HTTPS" || security::names_secure_protocol(&it.name)) {
        return Err(Error::Security(format!("{}://{}", address.name, address.host)));
    }
    Ok(Vec::from_iter(addresses.iter().map(Address::to_string)).join(","))
}

fn metadata(servers: &str) -> Result<MetadataResponse, Error> {
    bootstrap::metadata(servers, TIMEOUT).map_err(|error| request_failed(servers, error))
}

/// Fetches the metadata, and retries until the timeout, because an init container may start before its broker.
fn wait_for_metadata(servers: &str) -> Result<MetadataResponse, Error> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match metadata(servers) {
            Err(_) if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}

fn request_failed(servers: &str, error: ottla_client::Error) -> Error {
    Error::Request { servers: servers.to_owned(), reason: error.message }
}

/// Returns whether every partition has a leader and a full ISR, and the report to print.
fn health(metadata: &MetadataResponse) -> (bool, String) {
    let partitions = || metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let live: BTreeSet<i32> = metadata.brokers.iter().map(|it| it.node_id.0).collect();
    let all = &live | &partitions().flat_map(|it| &it.replica_nodes).map(|id| id.0).collect();
    let leaderless = partitions().filter(|it| it.leader_id.0 < 0).count();
    let under_replicated = partitions().filter(|it| it.isr_nodes.len() < it.replica_nodes.len()).count();
    let is_healthy = !live.is_empty() && all == live && leaderless + under_replicated == 0;
    let list = |ids: &BTreeSet<i32>| format!("[{}]", Vec::from_iter(ids.iter().map(i32::to_string)).join(" "));
    let fields = [
        ("Healthy:", is_healthy.to_string()),
        ("Controller ID:", metadata.controller_id.0.to_string()),
        ("All nodes:", list(&all)),
        ("Nodes down:", list(&(&all - &live))),
        ("Leaderless partitions:", leaderless.to_string()),
        ("Under-replicated partitions:", under_replicated.to_string()),
    ];
    (
        is_healthy,
        section("CLUSTER HEALTH OVERVIEW", &fields.map(|(label, value)| format!("{label:34}{value}\n")).concat()),
    )
}

fn topic_table(line: &CommandLine, metadata: &MetadataResponse) -> String {
    let topics = metadata.topics.iter().filter(|topic| !topic.is_internal || line.is_set(&["-i", "--internal"]));
    let rows = topics.filter_map(|topic| {
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replica_nodes.len());
        Some([topic.name.as_ref()?.to_string(), topic.partitions.len().to_string(), replicas.to_string()])
    });
    table(["NAME", "PARTITIONS", "REPLICAS"], rows)
}

/// Formats sorted rows in aligned columns.
fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut rows = Vec::from_iter(rows);
    rows.sort();
    rows.insert(0, header.map(str::to_owned));
    let widths: [usize; N] = std::array::from_fn(|column| rows.iter().map(|row| row[column].len()).fold(0, usize::max));
    let lines = rows.iter().map(|row| {
        let cells = row.iter().zip(widths).map(|(cell, width)| cell.clone() + &" ".repeat(width + 2 - cell.len()));
        String::from_iter(cells).trim_end().to_owned() + "\n"
    });
    lines.collect()
}

fn section(title: &str, body: &str) -> String {
    format!("{title}\n{}\n{body}\n", "=".repeat(title.len()))
}

fn print(text: &str) {
    ottla_tools::output::write(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_client::messages::metadata_response::{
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
