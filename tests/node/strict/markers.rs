//! Late transaction markers. The coordinator's unit tests have the exact times.

use crate::harness::fixture::*;
use crate::node::groups::fetch_offsets;
use crate::node::transactions::{ABORT, COMMIT, Producer};
use ottla_base::errors::KafkaError;
use std::path::Path;

fn start(dir: &Path) -> Broker {
    let mut options = Broker::options(dir, &["transaction.state.log.num.partitions=1"]);
    options.environment.push(("OTTLA_STRICT".into(), "1".into()));
    Broker::of(options)
}

#[test]
fn requests_right_after_the_end_find_the_transaction_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let (mut producer, mut client) = (Producer::first_retrying(&broker), broker.connect());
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
            let is_rejected = producer.init() == KafkaError::ConcurrentTransactions.code();
            committed = if result == COMMIT { end } else { committed };
            end += 2;
            assert_eq!(producer.settled(), end);
            assert_eq!(fetch_offsets(&mut client, "g", "t", Some(&[0]))[0].1, committed);
            is_stale && is_rejected
        });
    }
}

#[test]
fn writes_with_transaction_version_2_wait_for_the_markers() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path());
    let mut producer = Producer::first_retrying(&broker);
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
    let mut producer = Producer::first_retrying(&broker);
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
