//! Tests of the producer.

use super::brokers::{Brokers, MockCluster, Received, Reply, oldest};
use super::with_timeout;
use crate::Error;
use crate::producer::{Producer, ProducerConfig, Receipt, Record};
use ottla_base::errors::codes;
use ottla_base::rng::Rng;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Produces the numbers below `count` and returns those that failed. Each must be reported exactly once.
async fn produce(brokers: &Brokers, properties: &str, count: u64) -> BTreeMap<u64, Error> {
    let outcomes = Arc::new(Mutex::new(Vec::new()));
    let kept = Arc::clone(&outcomes);
    let delivery = move |receipts: &[Receipt], failure: Option<&Error>| {
        kept.lock().extend(receipts.iter().map(|it| (it.number, failure.cloned())))
    };
    let mut producer =
        Producer::new(ProducerConfig::new(&brokers.properties(properties)).unwrap(), "t", Box::new(delivery))
            .await
            .unwrap();
    for number in 0..count {
        producer.send(Record { value: Some(&number.to_be_bytes()), ..Record::default() }).await.unwrap();
    }
    with_timeout(producer.close()).await;
    let mut outcomes = outcomes.lock().clone();
    outcomes.sort_by_key(|(number, _)| *number);
    assert!(outcomes.iter().map(|(number, _)| *number).eq(0..count));
    outcomes.into_iter().filter_map(|(number, failure)| Some((number, failure?))).collect()
}

/// Returns the values of all partitions, and asserts that each partition is in order.
pub(super) fn written(brokers: &Brokers) -> Vec<u64> {
    let logs = Vec::from_iter(brokers.cluster.lock().partitions.iter().map(|it| it.values()));
    assert!(logs.iter().all(|log| log.is_sorted()), "{logs:?}");
    let mut all = logs.concat();
    all.sort_unstable();
    all
}

/// Injects leader changes, lost requests and responses, and errors before or after a batch is written.
pub(crate) fn random_faults(seed: u64, rejection: i16) -> impl FnMut(&Received, &mut MockCluster) -> Reply {
    let mut rng = Rng::from_seed(seed);
    move |received, cluster| match rng.below(25) {
        _ if received.api != "Produce" => Reply::Usual,
        0 => Reply::Close,
        1 => {
            cluster.usual(received);
            Reply::Close
        }
        2 => {
            cluster.usual(received);
            received.produced(|_, _| codes::REQUEST_TIMED_OUT)
        }
        3 => received.produced(|_, _| rejection),
        4 => {
            cluster.partitions[0].leader ^= 1;
            Reply::Usual
        }
        _ => Reply::Usual,
    }
}

#[tokio::test]
async fn retries_neither_lose_nor_repeat_nor_reorder() {
    for seed in 0..20 {
        let brokers = Brokers::start(1 + seed as usize % 3, random_faults(seed, codes::NOT_ENOUGH_REPLICAS)).await;
        assert_eq!(produce(&brokers, "batch.size=120", 300).await, [].into(), "seed {seed}");
        assert_eq!(written(&brokers), Vec::from_iter(0..300), "seed {seed}");
    }
}

#[tokio::test]
async fn failed_batches_neither_block_nor_duplicate_others() {
    let mut failures = 0;
    for seed in 0..20 {
        let brokers = Brokers::start(1, random_faults(seed, codes::INVALID_RECORD)).await;
        let (failed, written) = (produce(&brokers, "batch.size=120", 300).await, written(&brokers));
        assert!(failed.values().all(|error| error.code == codes::INVALID_RECORD), "seed {seed}: {failed:?}");
        assert!(written.is_sorted_by(|one, next| one < next), "seed {seed}: {written:?}");
        assert!((0..300).all(|number| failed.contains_key(&number) || written.contains(&number)), "seed {seed}");
        failures += failed.len();
    }
    assert!(failures > 0);
}

#[tokio::test]
async fn no_batch_overtakes_a_rejected_first_batch() {
    let brokers = Brokers::start(1, |received, _| match (received.api, received.number) {
        ("Produce", 1) => received.produced(|_, _| codes::NOT_LEADER_OR_FOLLOWER),
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    assert_eq!(produce(&brokers, "batch.size=0", 20).await, [].into());
    assert_eq!(written(&brokers), Vec::from_iter(0..20));
}

#[tokio::test]
async fn stale_metadata_is_refreshed_from_another_broker() {
    for stale in [0, 1] {
        let brokers = Brokers::start(1, move |received, cluster| {
            cluster.partitions[0].leader = if received.api == "Metadata" { received.node } else { 1 - stale };
            Reply::Usual
        });
        let brokers = brokers.await;
        assert_eq!(produce(&brokers, "retries=1000", 1).await, [].into());
        assert_eq!(written(&brokers), [0]);
    }
}

#[tokio::test]
async fn five_requests_are_in_flight_at_once() {
    let brokers = Brokers::start(1, |received, _| match (received.api, received.number) {
        ("Produce", 2..=5) => Reply::Nothing,
        ("Produce", 6) => Reply::Close,
        _ => Reply::Usual,
    });
    let failed = produce(&brokers.await, "batch.size=0 retries=0 request.timeout.ms=1000000", 20).await;
    assert_eq!(Vec::from_iter(failed.into_keys()), [1, 2, 3, 4, 5]);
}

#[tokio::test]
async fn a_batch_that_is_too_large_for_the_topic_is_split() {
    let brokers = Brokers::start(1, |received, cluster| match received.api {
        "Produce" => received.produced(|_, batch| {
            if batch.len() > 200 { codes::MESSAGE_TOO_LARGE } else { cluster.partitions[0].append(0, batch) }
        }),
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    assert_eq!(produce(&brokers, "batch.size=1000 linger.ms=1000000 compression.type=lz4", 200).await, [].into());
    assert_eq!(written(&brokers), Vec::from_iter(0..200));
}

#[tokio::test]
async fn records_without_keys_fill_a_batch_for_each_partition_in_turn() {
    for acks in ["0", "1", "all"] {
        let brokers = Brokers::start(3, oldest).await;
        assert_eq!(produce(&brokers, &format!("acks={acks} batch.size=241 linger.ms=1000000"), 60).await, [].into());
        for partition in &brokers.cluster.lock().partitions {
            assert_eq!(Vec::from_iter(partition.batches.iter().map(|(header, _)| header.record_count)), [10, 10]);
        }
    }
}

#[tokio::test]
async fn records_without_a_leader_respect_buffer_memory_and_expire() {
    let brokers = Brokers::start(1, |_, _| Reply::Usual).await;
    brokers.cluster.lock().partitions[0].leader = -1;
    let failed = produce(&brokers, "buffer.memory=120 request.timeout.ms=500 delivery.timeout.ms=600", 2).await;
    // Each record expires in its own batch. If `buffer.memory` were ignored, both would be in one batch.
    assert!(
        failed.len() == 2 && failed.values().all(|error| error.message.starts_with("Expiring 1 record(s) for t-0:")),
        "{failed:?}"
    );
}

#[tokio::test]
async fn a_record_fails_if_it_is_too_large_or_has_no_topic() {
    let failed = produce(&Brokers::start(1, |_, _| Reply::Usual).await, "max.request.size=92", 1).await;
    assert!(
        failed[&0].message.starts_with("The message is 93 bytes when serialized which is larger than 92,"),
        "{failed:?}"
    );
    let failed = produce(&Brokers::start(0, |_, _| Reply::Usual).await, "max.block.ms=20", 1).await;
    assert_eq!(failed[&0].message, "Topic t not present in metadata after 20 ms.");
}
