//! Fetches that wait for `min_bytes`.

use crate::harness::fixture::*;
use kafka_protocol::messages::{FetchRequest, FetchResponse};
use ottla_server::limits::budget::Reservation;
use std::time::{Duration, Instant};

fn bytes_of(response: &FetchResponse) -> usize {
    response.responses[0].partitions[0].records.as_ref().map_or(0, |records| records.len())
}

#[test]
fn a_fetch_waits_for_min_bytes_at_either_isolation_level() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    for isolation_level in [0, 1] {
        let topic = unique("waiting");
        create(&mut producer, &topic, 1, &[]);
        let small = batch(&["v"]);
        let wanted = 10 * small.len();
        let request = fetch_request(&[(&topic, 0, 0)])
            .with_isolation_level(isolation_level)
            .with_min_bytes(wanted as i32)
            .with_max_wait_ms(ENDLESS_WAIT_MS);
        let mut consumer = broker.connect();
        consumer.send(&request, 12);
        for _ in 0..10 {
            // Each append wakes the reader, but only the last one provides enough bytes.
            assert_eq!(produce(&mut producer, &topic, small.clone()).error_code, 0);
        }
        let response = consumer.receive::<FetchRequest>(12);
        assert_eq!(bytes_of(&response), wanted, "isolation level {isolation_level}");
    }
}

#[test]
fn a_waiting_fetch_returns_at_its_timeout_or_when_its_topic_is_deleted() {
    let broker = Broker::start();
    let mut producer = broker.connect();
    let topic = unique("waiting");
    create(&mut producer, &topic, 1, &[]);
    let small = batch(&["v"]);
    produce(&mut producer, &topic, small.clone());
    let waiting = |ms| fetch_request(&[(&topic, 0, 0)]).with_min_bytes(1 << 20).with_max_wait_ms(ms);
    let mut consumer = broker.connect();
    assert_eq!(bytes_of(&consumer.call(&waiting(50), 12)), small.len(), "the available data is returned");
    consumer.send(&waiting(ENDLESS_WAIT_MS), 12);
    delete(&mut producer, &topic);
    let response = consumer.receive::<FetchRequest>(12);
    assert_ne!(response.responses[0].partitions[0].error_code, 0);
}

#[test]
fn a_fetch_does_not_wait_for_memory_that_produces_hold() {
    let broker = Broker::with(&[]);
    let node = broker.node().unwrap();
    let mut client = broker.connect();
    create(&mut client, "t", 100, &[]);
    let budget = &node.node().budget;
    let mut produces = [Reservation::new(budget), Reservation::new(budget)];
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    // The first reservation takes the entire budget. The second becomes the one reservation that may exceed it.
    runtime.block_on(async {
        produces[0].grow(budget.limit()).await;
        produces[1].grow(1).await;
    });
    // Like a follower's fetch, this names enough partitions to need memory from the node's budget.
    let names = vec!["t"; 100];
    let asked: Vec<(&str, i32, i64)> = names.into_iter().zip(0..).map(|(topic, index)| (topic, index, 0)).collect();
    for _ in 0..2 {
        let response = client.call(&fetch_request(&asked).with_max_wait_ms(0), 11);
        assert_eq!(response.responses.iter().map(|topic| topic.partitions.len()).sum::<usize>(), 100);
    }
    assert!(produces[1].overdraws());
}

#[test]
fn a_fetch_does_not_wait_for_what_one_read_cannot_yield() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("waiting");
    create(&mut client, &topic, 1, &[("segment.bytes", "1048576")]);
    let large = batch(&[&"v".repeat(600_000)]);
    for _ in 0..3 {
        // Each batch starts a new segment.
        assert_eq!(produce(&mut client, &topic, large.clone()).error_code, 0);
    }
    // (from, min_bytes, partition_max_bytes)
    let behind = (0, 1 << 20, 1 << 20);
    let small = batch(&[&"v".repeat(600)]);
    for _ in 0..2 {
        assert_eq!(produce(&mut client, &topic, small.clone()).error_code, 0);
    }
    let cut = (3, 900, 1000);
    for (from, min_bytes, partition_max_bytes) in [behind, cut] {
        let mut request =
            fetch_request(&[(&topic, 0, from)]).with_min_bytes(min_bytes).with_max_wait_ms(ENDLESS_WAIT_MS);
        request.topics[0].partitions[0].partition_max_bytes = partition_max_bytes;
        assert!(bytes_of(&client.call(&request, 12)) > 0, "from {from}");
    }
    // With fewer than `min_bytes` left in the log, the fetch waits until its timeout.
    let request = fetch_request(&[(&topic, 0, 3)]).with_min_bytes(5_000).with_max_wait_ms(300);
    let begun = Instant::now();
    assert_eq!(bytes_of(&client.call(&request, 12)), 2 * small.len());
    assert!(begun.elapsed() >= Duration::from_millis(300));
}
