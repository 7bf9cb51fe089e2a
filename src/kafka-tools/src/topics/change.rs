//! `--create`, `--alter` and `--delete`.

use ottla_base::errors::codes;
use ottla_client::admin::topics::{NewPartitions, NewTopic};
use ottla_client::{Client, Error};
use ottla_config::{ConfigError, Scope, Values, topic};

use super::existing;
use crate::failure::{Exception, Outcome};
use crate::jdk;
use crate::jopt::Options;
use crate::operations::{command_failed, duplicates, operation_failed};
use crate::properties::Properties;

pub(super) async fn create(client: &Client, options: &Options) -> Outcome {
    let name = options.text("topic")?;
    let (partitions, factor) = (options.number::<i32>("partitions")?, options.number::<i32>("replication-factor")?);
    let (assignment, configs) = (assignment(options)?, configs(options)?);
    if name.contains(['.', '_']) {
        outln!(
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. \
             To avoid issues it is best to use either, but not both."
        );
    }
    let replication_factor = match factor.map(i16::try_from) {
        None => None,
        Some(Ok(factor @ 1..)) => Some(factor),
        Some(_) => {
            return Err(
                Exception::illegal_argument("The replication factor must be between 1 and 32767 inclusive").into()
            );
        }
    };
    if partitions.is_some_and(|count| count < 1) {
        return Err(Exception::illegal_argument("The partitions must be greater than 0").into());
    }
    let topic = NewTopic { name: name.to_owned(), partitions, replication_factor, assignment, configs };
    match client.create_topic(&topic).await {
        Ok(()) => outln!("Created topic {name}."),
        Err(error) if error.code == codes::TOPIC_ALREADY_EXISTS && options.has("if-not-exists") => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

pub(super) async fn alter(client: &Client, options: &Options) -> Outcome {
    let (total, assignment) = (options.number("partitions")?.unwrap_or_default(), assignment(options)?);
    let names = existing(client, options).await?;
    if names.is_empty() {
        return Ok(());
    }
    let mut topics = Vec::new();
    for (topic, described) in client.describe_topics(&names).await? {
        // `--replica-assignment` also lists the existing partitions, so skip those.
        let added = assignment.get(described?.partitions.len()..).unwrap_or_default();
        topics.push(NewPartitions { topic, total, assignment: (!assignment.is_empty()).then(|| added.to_vec()) });
    }
    Ok(client.create_partitions(&topics).await?)
}

pub(super) async fn delete(client: &Client, options: &Options) -> Outcome {
    let names = existing(client, options).await?;
    if !names.is_empty() {
        client.delete_topics(&names).await?;
    }
    Ok(())
}

/// Parses `--replica-assignment`. For example, `1:2,2:3` is two partitions with two replicas each.
fn assignment(options: &Options) -> Result<Vec<Vec<i32>>, Exception> {
    let (text, mut partitions) = (options.text("replica-assignment")?, Vec::<Vec<i32>>::new());
    if text.is_empty() {
        return Ok(partitions);
    }
    for (index, part) in jdk::split(text, ',').into_iter().enumerate() {
        let replicas: Vec<i32> =
            jdk::split(part, ':').iter().map(|id| jdk::number(id.trim())).collect::<Result<_, _>>()?;
        let twice = duplicates(&replicas);
        if !twice.is_empty() {
            let message =
                format!("Partition replica lists may not contain duplicate entries: {}", jdk::join(twice, ","));
            return Err(command_failed(message));
        }
        if partitions.first().is_some_and(|first| first.len() != replicas.len()) {
            let message = format!("Partition {index} has different replication factor: {}", jdk::list(replicas));
            return Err(operation_failed(message));
        }
        partitions.push(replicas);
    }
    Ok(partitions)
}

/// Parses and validates `--config`. Kafka's tool also validates the settings before it sends them.
fn configs(options: &Options) -> Outcome<Properties> {
    let mut configs = Properties::new();
    for pair in options.values("config") {
        let [key, value] = jdk::split(pair.trim_end(), '=')[..] else {
            let message =
                "requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".";
            return Err(Exception::illegal_argument(message).into());
        };
        configs.insert(key.trim().to_owned(), value.trim().to_owned());
    }
    let mut names: Vec<_> = configs.keys().map(String::as_str).collect();
    jdk::hash_order(&mut names, |name| jdk::string_hash(name));
    let invalid = |error: ConfigError| Error::with(codes::INVALID_CONFIG, error.0);
    topic::validate_names(names).map_err(invalid)?;
    let values = Values::parse(Scope::Topic, |name| configs.get(name).map(String::as_str)).map_err(Error::from)?;
    topic::validate_lags(&values).map_err(invalid)?;
    Ok(configs)
}
