//! Controls that arrive while a development node delays a transaction's markers.

use super::*;
use crate::node::transactions::{COMMIT, Producer};

fn start() -> (Controlled, Producer) {
    let node = Controlled::of(&["transaction.state.log.num.partitions=1"], declare_development);
    let mut producer = Producer::first(&node.broker);
    assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
    (node, producer)
}

#[test]
fn the_clock_and_a_fence_wait_for_the_markers() {
    let (node, mut producer) = start();
    node.advance(1);
    assert_eq!(producer.stable(), (2, vec![]));
    assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
    node.control("fence", json!({ "transactional_id": "x" }));
    assert_eq!(producer.stable(), (4, vec![]));
}

#[test]
fn a_snapshot_has_the_commit() {
    let (node, mut producer) = start();
    node.control("snapshots", json!({ "name": "s" }));
    node.control("reset", json!({ "snapshot": "s" }));
    assert_eq!(producer.stable(), (2, vec![]));
}

#[test]
fn after_a_reset_the_producer_continues_and_no_old_marker_is_written() {
    let (node, mut producer) = start();
    node.control("reset", json!({}));
    create(&mut node.broker.connect(), "t", 1, &[]);
    assert_eq!([producer.write(), producer.end(COMMIT)], [0; 2]);
    assert_eq!(producer.settled(), 2);
}
