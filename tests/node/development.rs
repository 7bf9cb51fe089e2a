//! A development node's late markers and short group waits. The coordinator's unit tests have the exact times.

use crate::harness::fixture::*;
use crate::node::consumer_groups::{beat, joining, standing};
use crate::node::groups::fetch_offsets;
use crate::node::transactions::{ABORT, COMMIT, CONCURRENT_TRANSACTIONS, Producer};
use kafka_protocol::messages::ApiVersionsRequest;
use std::path::Path;

fn start(dir: &Path) -> Broker {
    let mut options = Broker::options(dir, &["transaction.state.log.num.partitions=1"]);
    declare_development(&mut options);
    Broker::of(options)
}

#[test]
fn requests_right_after_the_end_find_the_transaction_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (mut producer, mut client) = (Producer::first(&broker), broker.connect());
    find_coordinator(&mut client, "g");
    let (mut end, mut committed) = (0, -1);
    for (result, state) in [(COMMIT, "PrepareCommit"), (ABORT, "PrepareAbort")] {
        // A stalled machine acts as a backoff, so the test may need many transactions.
        wait_for("requests before the markers", || {
            assert_eq!([producer.write(), producer.send_offset(end), producer.end(result)], [0; 3]);
            let offset = fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1;
            let read = (offset, producer.stable().0, end_offset(&mut client, "t"));
            let is_stale =
                read == (committed, end, end + 1) && producer.described().transaction_state.as_str() == state;
            committed = if result == COMMIT { end } else { committed };
            end += 2;
            assert_eq!(producer.settled(), end);
            assert_eq!(fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1, committed);
            is_stale
        });
    }
}

#[test]
fn only_one_request_of_an_id_is_too_early() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let mut producer = Producer::first(&broker);
    let mut init_after_commit = || {
        assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
        producer.init()
    };
    wait_for("a request before the markers", || init_after_commit() == CONCURRENT_TRANSACTIONS);
    assert_eq!([(); 5].map(|()| init_after_commit()), [0; 5]);
}

#[test]
fn writes_with_transaction_version_2_wait_for_the_markers() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let mut producer = Producer::first(&broker);
    find_coordinator(&mut broker.connect(), "g");
    for offset in 0..5 {
        assert_eq!([producer.write(), producer.end(ABORT), producer.send_offset(offset), producer.end(COMMIT)], [0; 4]);
    }
    assert_eq!(producer.settled(), 10);
}

#[test]
fn a_commit_right_before_a_shutdown_is_completed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let mut producer = Producer::first(&broker);
    assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
    broker.stop();
    let broker = start(dir.path());
    let mut client = broker.connect();
    let request = fetch_request(&[("t", 0, 0)]).with_isolation_level(1);
    wait_for("the marker", || {
        let read = client.call(&request, 12).responses.remove(0).partitions.remove(0);
        assert!(read.aborted_transactions.unwrap_or_default().is_empty());
        read.last_stable_offset >= 2
    });
}

#[test]
fn heartbeats_are_short_unless_the_node_is_strict() {
    for (is_strict, wanted) in [(false, [100, 100]), (true, [5_000, 5_000])] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &[]);
        options.strict = is_strict;
        declare_development(&mut options);
        let broker = Broker::of(options);
        let mut client = broker.connect();
        create(&mut client, "t", 2, &[]);
        find_coordinator(&mut client, "g");
        // The second member's assignment is pending.
        assert_eq!(["a", "b"].map(|member| client.call(&joining("g", member), 1).heartbeat_interval_ms), wanted);
    }
}

#[test]
fn a_client_that_reconnects_gets_its_assignment_again_unless_the_node_is_strict() {
    for (is_strict, wanted) in [(false, Some(vec![0])), (true, None)] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &[]);
        options.strict = is_strict;
        let broker = Broker::of(options);
        let mut client = broker.connect();
        create(&mut client, "t", 1, &[]);
        find_coordinator(&mut client, "g");
        let (epoch, _) = standing(&mut client, &joining("g", "a"));
        let mut client = broker.connect();
        let versions = ApiVersionsRequest::default().with_client_software_name(s("librdkafka"));
        client.call(&versions.with_client_software_version(s("2.16.0")), 3);
        assert_eq!([(); 2].map(|()| standing(&mut client, &beat("g", "a", epoch)).1), [wanted, None]);
    }
}

#[test]
fn a_pattern_soon_matches_a_topic_that_is_created_later() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let mut client = broker.connect();
    find_coordinator(&mut client, "g");
    let join = joining("g", "a").with_subscribed_topic_names(None).with_subscribed_topic_regex(Some(s("t.*")));
    let (mut epoch, _) = standing(&mut client, &join);
    // With Kafka's ten seconds between two resolutions, these topics would outlast the limit of `wait_for`.
    let mut topics = 0;
    let mut assigned = 0;
    wait_for("twenty topics, one after the other", || {
        if assigned == topics {
            topics += 1;
            create(&mut client, &format!("t{topics}"), 1, &[]);
        }
        let (next_epoch, partitions) = standing(&mut client, &beat("g", "a", epoch));
        (epoch, assigned) = (next_epoch, partitions.map_or(assigned, |partitions| partitions.len()));
        assigned == 20
    });
}
