//! Tests of the transactional producer.

use super::brokers::{Brokers, MockCluster, Received, Reply, api_versions};
use super::producing::{random_faults, written};
use super::with_timeout;
use crate::producer::{Producer, ProducerConfig, Record};
use crate::{Result, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ottla_protocol::messages::api_versions_response::FinalizedFeatureKey;
use ottla_protocol::messages::*;
use std::collections::BTreeSet;

const TRANSACTIONS: u64 = 4;
const RECORDS_IN_EACH: u64 = 50;

/// Starts brokers at this `transaction.version`. The coordinator is busy for every second request, and `leader` handles
/// the other APIs.
async fn brokers(level: i16, mut leader: impl FnMut(&Received, &mut MockCluster) -> Reply + Send + 'static) -> Brokers {
    let mut added = BTreeSet::new();
    let script = move |received: &Received, cluster: &mut MockCluster| {
        let code = if received.number % 2 == 1 { codes::CONCURRENT_TRANSACTIONS } else { codes::NONE };
        match received.api {
            "ApiVersions" => {
                let name = text("transaction.version");
                let finalized_features = vec![
                    FinalizedFeatureKey::default()
                        .with_name(name)
                        .with_min_version_level(level)
                        .with_max_version_level(level),
                ];
                received.reply(api_versions(|api| api.max_version).with_finalized_features(finalized_features))
            }
            "AddPartitionsToTxn" => {
                let topic = received.request::<AddPartitionsToTxnRequest>().v3_and_below_topics.remove(0);
                added.extend(topic.partitions.into_iter().filter(|_| code == codes::NONE));
                let result = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
                let topic = AddPartitionsToTxnTopicResult::default().with_results_by_partition(vec![result]);
                received.reply(AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(vec![topic]))
            }
            "EndTxn" => {
                added.clear();
                let EndTxnRequest { producer_id, producer_epoch, .. } = received.request();
                let response = EndTxnResponse::default().with_error_code(code);
                received.reply(response.with_producer_id(producer_id).with_producer_epoch(producer_epoch + 1))
            }
            "Produce" if received.version < 12 && !partitions(received).is_subset(&added) => {
                received.produced(|_, _| codes::INVALID_TXN_STATE)
            }
            _ => leader(received, cluster),
        }
    };
    Brokers::start(2, script).await
}

fn partitions(produce: &Received) -> BTreeSet<i32> {
    produce.request::<ProduceRequest>().topic_data[0].partition_data.iter().map(|it| it.index).collect()
}

async fn producer(brokers: &Brokers) -> Producer {
    let config = ProducerConfig::new(&brokers.properties("transactional.id=x batch.size=200")).unwrap();
    Producer::new(config, "t", Box::new(|_, _| {})).await.unwrap()
}

async fn transact(brokers: &Brokers) -> Result<()> {
    let mut producer = producer(brokers).await;
    producer.init_transactions().await?;
    for number in 1..=TRANSACTIONS * RECORDS_IN_EACH {
        producer.send(Record { value: Some(&number.to_be_bytes()), ..Record::default() }).await?;
        if number % RECORDS_IN_EACH == 0 {
            producer.commit_transaction().await?;
        }
    }
    Ok(())
}

/// Checks that every record is written once, with an epoch that the coordinator assigned.
async fn check_commits(level: i16, brokers: Brokers) {
    with_timeout(transact(&brokers)).await.unwrap();
    assert_eq!(written(&brokers), Vec::from_iter(1..=TRANSACTIONS * RECORDS_IN_EACH));
    let cluster = brokers.cluster.lock();
    let headers = cluster.partitions.iter().flat_map(|it| &it.batches).map(|(header, _)| header);
    assert!(headers.clone().all(|it| it.is_transactional()));
    let (epochs, produce, end) = if level == 2 { (TRANSACTIONS as i16, 12, 5) } else { (1, 11, 4) };
    assert_eq!(BTreeSet::from_iter(headers.map(|it| it.producer_epoch)), BTreeSet::from_iter(0..epochs));
    assert_eq!((cluster.all("Produce")[0].version, cluster.all("EndTxn")[0].version), (produce, end));
    assert_eq!(cluster.all("AddPartitionsToTxn").is_empty(), level == 2);
}

#[tokio::test]
async fn a_record_before_init_transactions_is_rejected() {
    let mut producer = producer(&brokers(2, |_, _| Reply::Usual).await).await;
    let rejection = with_timeout(producer.send(Record::default())).await.unwrap_err();
    assert!(rejection.message.ends_with("before completing a call to initTransactions"), "{rejection}");
    with_timeout(producer.close()).await;
}

#[tokio::test]
async fn transactions_of_both_protocols_survive_retries() {
    for (seed, level) in (0..10).zip([1, 2].into_iter().cycle()) {
        check_commits(level, brokers(level, random_faults(seed, codes::CONCURRENT_TRANSACTIONS)).await).await;
    }
}

#[tokio::test]
async fn a_batch_that_is_split_keeps_its_epoch() {
    let leader = |received: &Received, cluster: &mut MockCluster| match received.api {
        "Produce" => received.produced(|partition, batch| match batch.len() {
            ..120 => cluster.partitions[partition].append(received.node, batch),
            _ => codes::MESSAGE_TOO_LARGE,
        }),
        _ => Reply::Usual,
    };
    for level in [1, 2] {
        check_commits(level, brokers(level, leader).await).await;
    }
}

#[tokio::test]
async fn nothing_is_committed_after_a_record_has_failed() {
    for code in [codes::INVALID_RECORD, codes::OUT_OF_ORDER_SEQUENCE_NUMBER, codes::INVALID_PRODUCER_EPOCH] {
        let leader = move |received: &Received, _: &mut MockCluster| match (received.api, received.number) {
            ("Produce", 1) => received.produced(|_, _| code),
            _ => Reply::Usual,
        };
        let brokers = brokers(2, leader).await;
        assert_eq!(with_timeout(transact(&brokers)).await.unwrap_err().cause.unwrap().code, code);
        assert!(brokers.cluster.lock().all("EndTxn").is_empty());
    }
}
