//! The `rpk` commands that create, change and delete topics. Each prints one status per topic.

use super::command_line::CommandLine;
use super::connection::{TIMEOUT, alter_request, find_topic, send, wait_for_metadata};
use super::error::Error;
use super::output::{error_text, print, table};
use super::target::{one_server, servers};
use crate::image::warn;
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_client::settings::millis;
use ottla_client::text;
use ottla_metadata::requests::OpType;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest};
use std::process::ExitCode;

/// Topic settings with these prefixes exist only in Redpanda.
const VENDOR_PREFIXES: [&str; 5] =
    ["redpanda.", "retention.local.target.", "initial.retention.", "write.caching", "flush.bytes"];

pub(super) fn create(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = servers(line, "-p --partitions -r --replicas -c --topic-config --config --if-not-exists -d --dry")?;
    // In Redpanda `--config` names a file, but compose files commonly pass topic settings with it.
    let configs = settings(line, &["-c", "--topic-config", "--config"])?
        .into_iter()
        .map(|(name, value)| CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value))));
    let template = CreatableTopic::default()
        .with_num_partitions(line.number(&["-p", "--partitions"])?.unwrap_or(-1))
        .with_replication_factor(line.number(&["-r", "--replicas"])?.unwrap_or(-1))
        .with_configs(configs.collect());
    let request = CreateTopicsRequest::default()
        .with_topics(names.iter().map(|name| template.clone().with_name(text(name).into())).collect())
        .with_validate_only(line.is_set(&["-d", "--dry"]))
        .with_timeout_ms(millis(TIMEOUT));
    wait_for_metadata(&servers)?;
    let response = send(&servers, &request)?;
    let results = response.topics.iter().map(|it| (it.name.as_str(), it.error_code, it.error_message.as_deref()));
    Ok(report(results, "OK", line.is_set(&["--if-not-exists"]).then_some(codes::TOPIC_ALREADY_EXISTS)))
}

pub(super) fn alter_config(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = one_server(line, "-s --set -d --delete --append --subtract --dry --no-confirm")?;
    let deleted = line.values(&["-d", "--delete"]).into_iter().flat_map(|list| list.split(','));
    let mut changes = Vec::from_iter(deleted.filter(|name| keep_or_warn(name)).map(|name| (OpType::Delete, name, "")));
    let operations: [(OpType, &[&str]); 3] =
        [(OpType::Set, &["-s", "--set"]), (OpType::Append, &["--append"]), (OpType::Subtract, &["--subtract"])];
    for (operation, flags) in operations {
        changes.extend(settings(line, flags)?.into_iter().map(|(name, value)| (operation, name, value)));
    }
    let request = alter_request(Kind::Topic, names, &changes).with_validate_only(line.is_set(&["--dry"]));
    let response = send(&servers, &request)?;
    let results =
        response.responses.iter().map(|it| (it.resource_name.as_str(), it.error_code, it.error_message.as_deref()));
    // Redpanda's rpk exits with 0 even for a rejected value. Here that would hide a value that only Redpanda accepts.
    Ok(report(results, if changes.is_empty() { "UNCHANGED" } else { "OK" }, Some(codes::UNKNOWN_TOPIC_OR_PARTITION)))
}

pub(super) fn add_partitions(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = one_server(line, "-n --num")?;
    let added: i32 = line.number(&["-n", "--num"])?.unwrap_or(0);
    if added <= 0 {
        return Err(Error::invalid("--num", &added.to_string(), "a positive number"));
    }
    let metadata = wait_for_metadata(&servers)?;
    let mut request = CreatePartitionsRequest::default().with_timeout_ms(millis(TIMEOUT));
    for &name in names {
        let topic = find_topic(&metadata, name);
        // More partitions would separate groups, transactions or schemas from their records.
        if name == "_schemas" || topic.is_some_and(|it| it.is_internal) {
            return Err(Error::invalid("`topic add-partitions`", name, "a topic that is not internal"));
        }
        let count = topic.and_then(|it| i32::try_from(it.partitions.len()).ok()).unwrap_or(0).saturating_add(added);
        request.topics.push(
            CreatePartitionsTopic::default().with_name(text(name).into()).with_count(count).with_assignments(None),
        );
    }
    let response = send(&servers, &request)?;
    Ok(report(
        response.results.iter().map(|it| (it.name.as_str(), it.error_code, it.error_message.as_deref())),
        "OK",
        None,
    ))
}

pub(super) fn delete(line: &CommandLine, names: &[&str]) -> Result<ExitCode, Error> {
    let servers = one_server(line, "")?;
    let metadata = wait_for_metadata(&servers)?;
    // Redpanda protects these topics, so a script may rely on deleting everything that is listed.
    let is_protected =
        |name: &&str| *name == "_schemas" || find_topic(&metadata, name).is_some_and(|it| it.is_internal);
    let (protected, names): (Vec<&str>, Vec<&str>) = names.iter().copied().partition(is_protected);
    for name in protected {
        warn(&format!("The topic {name} is internal, and was not deleted. To delete it, use kafka-topics."));
    }
    let topics = names.iter().map(|name| DeleteTopicState::default().with_name(Some(text(name).into())));
    let response =
        send(&servers, &DeleteTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(millis(TIMEOUT)))?;
    let results = response
        .responses
        .iter()
        .filter_map(|it| Some((it.name.as_ref()?.as_str(), it.error_code, it.error_message.as_deref())));
    Ok(report(results, "OK", Some(codes::UNKNOWN_TOPIC_OR_PARTITION)))
}

/// Parses the topic settings of a flag, and translates them to Kafka's.
fn settings<'a>(line: &CommandLine<'a>, flags: &[&str]) -> Result<Vec<(&'a str, &'a str)>, Error> {
    let mut settings = Vec::new();
    for pair in line.values(flags) {
        match pair.split_once(['=', ':']).ok_or_else(|| Error::invalid("a topic setting", pair, "KEY=VALUE"))? {
            (name @ "compression.type", "none") => settings.push((name, "uncompressed")),
            (name, value) => settings.extend(keep_or_warn(name).then_some((name, value))),
        }
    }
    Ok(settings)
}

fn keep_or_warn(name: &str) -> bool {
    let is_vendors = VENDOR_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    if is_vendors {
        warn(&format!("The topic setting {name} exists only in Redpanda, and has no effect."));
    }
    !is_vendors
}

/// Prints the result for each topic. Any error except `tolerated` fails the command.
fn report<'a>(
    results: impl Iterator<Item = (&'a str, i16, Option<&'a str>)>,
    success: &str,
    tolerated: Option<i16>,
) -> ExitCode {
    let mut exit_code = ExitCode::SUCCESS;
    let rows = results.map(|(name, code, message)| {
        let is_tolerated = code == codes::NONE || Some(code) == tolerated;
        if !is_tolerated {
            exit_code = ExitCode::FAILURE;
        }
        let status = match code {
            codes::NONE => success.to_owned(),
            codes::TOPIC_ALREADY_EXISTS if is_tolerated => "OK (topic already exists)".to_owned(),
            _ => error_text(code, message),
        };
        [name.to_owned(), status]
    });
    print(&table(["TOPIC", "STATUS"], rows));
    exit_code
}
