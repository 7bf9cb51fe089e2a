//! `kafka-delete-records`. As in Kafka, the exit code is 0 even if partitions fail.

use crate::failure::{Exception, Outcome};
use crate::generated::DELETE_RECORDS;
use crate::jdk::hash_set;
use crate::jopt::Options;
use crate::operations::{command_failed, duplicates, log_error, operation_failed, traced};
use crate::{connect, jdk, json};
use ottla_base::errors::codes;
use ottla_client::error::name_of;
use ottla_client::{Client, Error, TopicPartition};
use std::collections::BTreeMap;

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    traced(execute(&args).await)
}

async fn execute(args: &[String]) -> Outcome {
    let options = Options::parse(&DELETE_RECORDS, args)?;
    options.help_or_version()?;
    options.require(&["bootstrap-server", "offset-json-file"])?;
    let client = connect::of_options(&options).await?;
    let offsets = offsets(options.text("offset-json-file")?)?;
    outln!("Executing records delete operation\nRecords delete operation completed:");
    let results = client.delete_records(&offsets).await;
    for partition in hash_set(results.keys().cloned().collect()) {
        match &results[&partition] {
            Ok(offset) => outln!("partition: {partition}\tlow_watermark: {offset}"),
            Err(error) => print_failure(&client, &partition, error),
        }
    }
    Ok(())
}

fn offsets(path: &str) -> Result<BTreeMap<TopicPartition, i64>, Exception> {
    let document = json::document(path)?;
    let (mut offsets, mut named) = (BTreeMap::new(), Vec::new());
    for entry in json::entries(&document, "partitions")?.ok_or_else(|| operation_failed("Missing partitions field"))? {
        let partition = json::partition(entry)?;
        offsets.insert(partition.clone(), json::long(json::field(entry, "offset")?)?);
        named.push(partition);
    }
    match jdk::join(duplicates(&named), ",").as_str() {
        "" => Ok(offsets),
        twice => Err(command_failed(format!("Offset json file contains duplicate topic partitions: {twice}"))),
    }
}

fn print_failure(client: &Client, partition: &TopicPartition, error: &Error) {
    if !error.is_retriable() {
        let kind = if error.code == codes::TOPIC_AUTHORIZATION_FAILED { "error" } else { "unexpected error" };
        let code = name_of(error.code);
        let text = format!("DeleteRecords request for topic partition {partition} failed due to an {kind} {code}");
        log_error(client, "internals.DeleteRecordsHandler", &text);
    }
    outln!("partition: {partition}\terror: {error}");
}
