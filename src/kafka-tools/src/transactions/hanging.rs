//! `find-hanging` and `abort`. A transaction hangs if it is open in a partition that its coordinator does not list for
//! it.

use super::{failed_to, millis_since, named_partition};
use crate::argparse::Given;
use crate::failure::{Failure, Outcome};
use crate::jdk::{self, Hashed};
use crate::output::Table;
use ottla_base::errors::codes;
use ottla_client::admin::producers::{AbortSpec, ProducerState};
use ottla_client::admin::transactions::TransactionFilter;
use ottla_client::{Client, TopicPartition};
use std::slice;

/// The maximum number of topics or partitions in one request.
const BATCH_MAX: usize = 500;
const MINUTE_MS: i64 = 60_000;

pub(super) async fn find(client: &Client, given: &Given) -> Outcome {
    let broker = given.number("--broker-id");
    let partitions = match (given.value("--topic"), given.has("--partition")) {
        (None, _) if broker.is_none() => Err(Failure::said(
            "The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search",
        )),
        (None, true) => Err(Failure::said("The --partition argument requires --topic to be provided")),
        (Some(_), true) => Ok(vec![named_partition(given)]),
        (topic, false) => partitions_of(client, topic, broker).await,
    }?;
    let limit_ms = given.number::<i64>("--max-transaction-timeout").unwrap_or_default() * MINUTE_MS;
    let mut open = open_transactions(client, &partitions, broker).await?;
    open.retain(|(_, producer)| millis_since(producer.last_timestamp) > limit_ms);
    let producer_ids = jdk::hash_set(open.iter().map(|(_, producer)| producer.producer_id.0).collect());
    for (id, known) in known_to_coordinators(client, &producer_ids).await? {
        open.retain(|(partition, producer)| producer.producer_id.0 != id || !known.contains(partition));
    }
    let mut table =
        Table::new("Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)");
    for id in producer_ids {
        for (TopicPartition { topic, partition }, it) in open.iter().filter(|(_, it)| it.producer_id.0 == id) {
            let (start, last) = (it.current_txn_start_offset, it.last_timestamp);
            let minutes = millis_since(last) / MINUTE_MS;
            table.row(&[topic, partition, &id, &it.producer_epoch, &it.coordinator_epoch, &start, &last, &minutes]);
        }
    }
    table.print();
    Ok(())
}

/// Returns the partitions of one topic or of all topics. `broker` restricts them to those with a replica there.
async fn partitions_of(client: &Client, topic: Option<&str>, broker: Option<i32>) -> Outcome<Vec<TopicPartition>> {
    let topics = match topic {
        Some(topic) => vec![topic.to_owned()],
        None => {
            let listings = client.list_topics().await.map_err(failed_to("list topics".into()))?;
            listings.into_iter().map(|it| it.name).collect()
        }
    };
    let mut partitions = Vec::new();
    for batch in topics.chunks(BATCH_MAX) {
        let failed = || failed_to(format!("describe {} topics", batch.len()));
        for (name, described) in client.describe_topics(batch).await.map_err(failed())? {
            let all = described.map_err(failed())?.partitions;
            let wanted = all.iter().filter(|it| broker.is_none_or(|id| it.replicas.contains(&id)));
            partitions.extend(wanted.map(|it| TopicPartition::new(&name, it.partition)));
        }
    }
    Ok(partitions)
}

async fn open_transactions(
    client: &Client,
    partitions: &[TopicPartition],
    broker: Option<i32>,
) -> Outcome<Vec<(TopicPartition, ProducerState)>> {
    let place = broker.map_or("Optional.empty".into(), |id| format!("Optional[{id}]"));
    let mut open = Vec::new();
    for batch in partitions.chunks(BATCH_MAX) {
        let failed = failed_to(format!("describe producers for {} partitions on broker {place}", batch.len()));
        let mut producers = client.describe_producers(batch, broker).await.map_err(failed)?;
        producers.retain(|(_, producer)| producer.current_txn_start_offset >= 0);
        jdk::hash_order_sized(&mut producers, (batch.len() * 4).div_ceil(3), |(partition, _)| partition.hash_code());
        open.append(&mut producers);
    }
    Ok(open)
}

/// Returns the producers that a coordinator knows, each with the partitions of its transaction.
async fn known_to_coordinators(client: &Client, producer_ids: &[i64]) -> Outcome<Vec<(i64, Vec<TopicPartition>)>> {
    let mut known = Vec::new();
    // An empty filter would list all transactions.
    if producer_ids.is_empty() {
        return Ok(known);
    }
    let filter = TransactionFilter { producer_ids: producer_ids.to_vec(), ..TransactionFilter::default() };
    let failed = failed_to(format!("list transactions for {} producers", producer_ids.len()));
    let listings = client.list_transactions(&filter).await.map_err(failed)?;
    for listing in &listings {
        match client.describe_transaction(&listing.id).await {
            Ok(described) => known.push((listing.producer_id, described.partitions)),
            Err(error) if error.code == codes::TRANSACTIONAL_ID_NOT_FOUND => {}
            Err(error) => return Err(failed_to(format!("describe {} transactions", listings.len()))(error)),
        }
    }
    Ok(known)
}

pub(super) async fn abort(client: &Client, given: &Given) -> Outcome {
    let mut spec = match given.number("--start-offset") {
        Some(offset) => spec_from_start_offset(client, named_partition(given), offset).await?,
        None => spec_from_options(given).map_err(Failure::said)?,
    };
    // A partition without a transaction marker of this producer reports the coordinator epoch -1. Use 0 instead.
    spec.coordinator_epoch = spec.coordinator_epoch.max(0);
    client.abort_transaction(&spec).await.map_err(failed_to(format!("abort transaction {spec}")))
}

async fn spec_from_start_offset(client: &Client, partition: TopicPartition, offset: i64) -> Outcome<AbortSpec> {
    let failed = failed_to(format!("validate producer state for partition {partition}"));
    let producers = client.describe_producers(slice::from_ref(&partition), None).await.map_err(failed)?;
    let Some((_, it)) = producers.iter().find(|(_, it)| offset >= 0 && it.current_txn_start_offset == offset) else {
        return Err(Failure::said(format!(
            "Could not find any open transactions starting at offset {offset} on partition {partition}"
        )));
    };
    let (producer_id, producer_epoch) = (it.producer_id.0, it.producer_epoch as i16);
    Ok(AbortSpec { partition, producer_id, producer_epoch, coordinator_epoch: it.coordinator_epoch })
}

fn spec_from_options(given: &Given) -> Result<AbortSpec, &'static str> {
    Ok(AbortSpec {
        partition: named_partition(given),
        producer_id: given.number("--producer-id").ok_or(
            "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or \
             with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)",
        )?,
        producer_epoch: given.number("--producer-epoch").ok_or("Missing required argument --producer-epoch")?,
        coordinator_epoch: given
            .number("--coordinator-epoch")
            .ok_or("Missing required argument --coordinator-epoch")?,
    })
}
