//! `kafka-transactions`: shows the transaction state of coordinators and partitions, and aborts or terminates
//! transactions.

mod hanging;

use crate::argparse::{self, Given};
use crate::failure::{Failure, Outcome};
use crate::generated::{KAFKA_COMMIT, TRANSACTIONS};
use crate::jopt::KAFKA_VERSION;
use crate::output::Table;
use crate::{connect, jdk, output, properties};
use ottla_client::admin::transactions::TransactionFilter;
use ottla_client::{Client, Error, TopicPartition};

pub(crate) async fn main(args: Vec<String>) -> Outcome {
    // Kafka's tool exits with 1 even after `--help`.
    let given = &argparse::parse_or_fail(&TRANSACTIONS, &args).map_err(|_| Failure::Exit(1))?;
    if given.has("--version") {
        outln!("{KAFKA_VERSION} (Commit:{KAFKA_COMMIT})");
        return Ok(());
    }
    let client = &open(given).await?;
    match given.command() {
        "list" => list(client, given).await,
        "describe" => describe(client, given.value("--transactional-id").unwrap_or_default()).await,
        "describe-producers" => describe_producers(client, given).await,
        "find-hanging" => hanging::find(client, given).await,
        "abort" => hanging::abort(client, given).await,
        "forceTerminateTransaction" => {
            let id = given.value("--transactionalId").unwrap_or_default();
            client.fence_producer(id).await.map_err(failed_to(format!("force terminate transactionalId `{id}`")))
        }
        other => Err(Failure::said(format!("Unexpected command {other}"))),
    }
}

async fn open(given: &Given) -> Outcome<Client> {
    let mut properties = properties::load_if(given.value("--command-config"))
        .map_err(|thrown| failure("load admin client properties", &thrown.message))?;
    properties.insert("bootstrap.servers".into(), given.value("--bootstrap-server").unwrap_or_default().into());
    let mut config = connect::admin_config(&properties)?;
    config.error = |logger, text| output::log("ERROR", logger, text);
    Ok(connect::with_config(config).await?)
}

async fn list(client: &Client, given: &Given) -> Outcome {
    let filter = TransactionFilter {
        longer_than_ms: given.number("--duration-filter"),
        id_pattern: given.value("--transactional-id-pattern"),
        ..TransactionFilter::default()
    };
    let listings = client.list_transactions(&filter).await.map_err(failed_to("list transactions".into()))?;
    let mut table = Table::new("TransactionalId Coordinator ProducerId TransactionState");
    for coordinator in jdk::hash_set(listings.iter().map(|it| it.coordinator).collect()) {
        for it in listings.iter().filter(|it| it.coordinator == coordinator) {
            table.row(&[&it.id, &coordinator, &it.producer_id, &it.state]);
        }
    }
    table.print();
    Ok(())
}

async fn describe(client: &Client, id: &str) -> Outcome {
    let failed = failed_to(format!("describe transaction state of transactional-id `{id}`"));
    let it = client.describe_transaction(id).await.map_err(failed)?;
    let mut table = Table::new(
        "CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs \
         CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions",
    );
    table.row(&[
        &it.coordinator,
        &id,
        &it.producer_id,
        &it.producer_epoch,
        &it.state,
        &it.timeout_ms,
        &or_none(it.start_ms),
        &or_none(it.start_ms.map(millis_since)),
        &jdk::join(jdk::hash_set(it.partitions), ","),
    ]);
    table.print();
    Ok(())
}

async fn describe_producers(client: &Client, given: &Given) -> Outcome {
    let (partition, broker) = (named_partition(given), given.number("--broker-id"));
    let place = broker.map_or("leader".into(), |id| format!("broker {id}"));
    let failed = failed_to(format!("describe producers for partition {partition} on {place}"));
    let mut table = Table::new(
        "ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset",
    );
    for (_, it) in client.describe_producers(&[partition], broker).await.map_err(failed)? {
        let start = or_none(Some(it.current_txn_start_offset).filter(|offset| *offset >= 0));
        table.row(&[
            &it.producer_id.0,
            &it.producer_epoch,
            &it.coordinator_epoch,
            &it.last_sequence,
            &it.last_timestamp,
            &start,
        ]);
    }
    table.print();
    Ok(())
}

fn named_partition(given: &Given) -> TopicPartition {
    TopicPartition::new(given.value("--topic").unwrap_or_default(), given.number("--partition").unwrap_or_default())
}

fn millis_since(time_ms: i64) -> i64 {
    chrono::Utc::now().timestamp_millis().saturating_sub(time_ms)
}

fn or_none(number: Option<i64>) -> String {
    number.map_or("None".into(), |number| number.to_string())
}

fn failed_to(what: String) -> impl FnOnce(Error) -> Failure {
    move |error| failure(&what, &error.message)
}

fn failure(what: &str, why: &str) -> Failure {
    Failure::said(format!("Failed to {what}: {why}. Enable debug logging for additional detail."))
}
