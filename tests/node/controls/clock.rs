//! Everything that becomes due has happened when a request to advance the clock returns. No test here waits.

use super::*;
use crate::node::groups::{commit, commit_request, fetch_offsets, stable};
use crate::node::transactions::Producer;

#[test]
fn records_age_from_when_they_were_written_whichever_time_they_bring() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    let topics = ["real", "moved", "backdated", "stamped"];
    for topic in topics {
        let kind = if topic == "stamped" { "LogAppendTime" } else { "CreateTime" };
        create(
            &mut client,
            topic,
            1,
            &[("message.timestamp.type", kind), ("message.timestamp.before.max.ms", "600000000")],
        );
        produce(&mut client, topic, batch(&["first"]));
    }
    let counts = || each(&node.ask("topics", json!({}))["topics"], "records");
    node.advance(7 * DAY_MS - 600_000);
    assert_eq!(counts(), json!([1, 1, 1, 1]));
    node.advance(23 * DAY_MS + 600_000);
    assert_eq!(counts(), json!([0, 0, 0, 0]));
    for (topic, ahead_days) in topics.into_iter().zip([0, 30, -6, 0]) {
        let written = produce(&mut client, topic, batch_at(now_ms() + ahead_days * DAY_MS, &["second"]));
        assert_eq!((written.error_code, written.log_append_time_ms > now_ms() + 29 * DAY_MS), (0, topic == "stamped"));
    }
    node.advance(2 * DAY_MS);
    assert_eq!(counts(), json!([0, 1, 1, 1]), "of backdated, moved, real, stamped");
    node.advance(5 * DAY_MS + 600_000);
    assert_eq!(counts(), json!([0, 0, 0, 0]));
}

#[test]
fn a_log_is_rolled_and_compacted_when_its_times_have_passed() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    node.advance(30 * DAY_MS);
    create(
        &mut client,
        "t",
        1,
        &[("cleanup.policy", "compact"), ("segment.ms", "86400000"), ("min.compaction.lag.ms", "259200000")],
    );
    let _ = ["old", "new"].map(|value| produce(&mut client, "t", keyed("k", value)));
    node.advance(2 * DAY_MS);
    assert_eq!(read(&mut client, "t", 0).len(), 2);
    node.advance(2 * DAY_MS);
    assert_eq!(read(&mut client, "t", 0), [(1, "new".to_owned())]);
}

#[test]
fn one_move_ends_a_session_and_a_week_later_the_offsets() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    for (group, ms, is_kept) in [("kept", 7 * DAY_MS, true), ("gone", 7 * DAY_MS + 60_000, false)] {
        let (member, generation) = stable(&mut client, group);
        assert_eq!(commit(&mut client, &commit_request(group, "t", &member, generation, &[(0, 5)]), 8), [(0, 0)]);
        node.advance(ms);
        assert_eq!(fetch_offsets(&mut client, group, "t", None).len(), usize::from(is_kept));
        assert_eq!(
            each(&node.ask("groups", json!({}))["groups"], "state"),
            json!(Vec::from_iter(is_kept.then_some("Empty")))
        );
    }
}

#[test]
fn a_transaction_is_aborted_at_its_timeout_and_by_a_fence() {
    let node = Controlled::with(&["transaction.abort.timed.out.transaction.cleanup.interval.ms=2000000000"]);
    let mut producer = Producer::first(&node.broker);
    assert_eq!(producer.write(), 0);
    node.advance(400_000);
    assert_eq!(producer.stable(), (0, vec![]));
    node.advance(200_000);
    assert_eq!(producer.stable(), (2, vec![0]));
    let mut producer = Producer::next(&node.broker);
    assert_eq!(producer.write(), 0);
    node.control("fence", json!({ "transactional_id": "x" }));
    assert_eq!((producer.stable(), producer.end(true)), ((4, vec![0, 2]), 90));
}

#[test]
fn the_lock_of_a_share_consumer_ends() {
    use crate::node::share_partitions::{EARLIEST, Member, SETTINGS, prepare};
    let node = Controlled::with(&[SETTINGS, &["group.share.record.lock.duration.ms=60000"]].concat());
    prepare(&node.broker, &[EARLIEST]);
    let mut member = Member::join(&node.broker);
    assert_eq!((member.take(), member.fetch(0)), ((0, 9), Ok(None)));
    node.advance(60_000);
    assert_eq!(member.fetch(0), Ok(Some((0, 9))));
}

#[test]
fn a_century_closes_no_connection_and_fences_no_broker() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    find_coordinator(&mut client, "g");
    let offset = || node.broker.node().unwrap().node().metadata.image().broker(1).map(|it| (it.epoch, it.fenced));
    let before = offset();
    node.advance(36_500 * DAY_MS);
    assert_eq!((produce(&mut client, "t", batch(&["v"])).error_code, offset()), (0, before));
    node.control("reset", json!({}));
    assert_eq!(node.call("GET", "/control/clock", json!({}))["ahead_ms"], 0);
}
