//! The offsets of groups return with an undeleted topic.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::groups::{commit, commit_request, fetch_offsets};
use crate::node::transactions::{ABORT, COMMIT, LONG_BACKOFF, Producer};
use crate::node::undelete::{KEEPING, NO_RETENTION_CHECK, missing, undelete};
use kafka_protocol::messages::DeleteGroupsRequest;
use ottla_metadata::requests::undelete::{Loss, Missing};

fn commit_to(client: &mut Client, topic: &str, offset: i64) {
    find_coordinator(client, "g");
    assert_eq!(commit(client, &commit_request("g", topic, "", -1, &[(0, offset)]), 8), [(0, 0)]);
}

fn committed(client: &mut Client, topic: &str) -> i64 {
    fetch_offsets(client, "g", topic, Some(&[0]))[0].1
}

fn delete_with_offsets(client: &mut Client, topic: &str) {
    delete(client, topic);
    wait_for("the offsets to go", || fetch_offsets(client, "g", "", None).is_empty());
}

#[test]
fn offsets_return_at_once_although_the_name_was_reused_and_the_group_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), KEEPING);
    let client = &mut broker.connect();
    create(client, "t", 1, &[]);
    produce(client, "t", batch(&["a", "b", "c"]));
    commit_to(client, "t", 2);
    delete_with_offsets(client, "t");
    assert_eq!(committed(client, "t"), -1);
    let deletion = DeleteGroupsRequest::default().with_groups_names(vec![group("g")]);
    assert_eq!(client.call(&deletion, 2).results[0].error_code, 0);
    broker.stop();

    let broker = Broker::on(dir.path(), KEEPING);
    let client = &mut broker.connect();
    create(client, "t", 1, &[]);
    commit_to(client, "t", 0);
    undelete(client, "t", "u");
    assert_eq!(fetch_offsets(client, "g", "u", Some(&[0])), [(0, 2, "note".to_owned(), 0)]);
    assert_eq!(Vec::from_iter(fetch_offsets(client, "g", "", None).into_iter().map(|it| it.1)), [0, 2]);

    commit_to(client, "u", 3);
    delete(client, "u");
    undelete(client, "u", "u");
    assert_eq!([committed(client, "t"), committed(client, "u")], [0, 3]);
}

#[test]
fn an_offset_of_an_open_transaction_returns_only_if_that_commits() {
    for (result, expected) in [(COMMIT, 9), (ABORT, 7)] {
        let broker = Broker::with(&[KEEPING, &[LONG_BACKOFF]].concat());
        let (mut producer, client) = (Producer::first(&broker), &mut broker.connect());
        commit_to(client, "t", 7);
        assert_eq!(producer.send_offset(9), 0);
        delete_with_offsets(client, "t");
        assert_eq!(producer.end(result), 0);
        wait_for("the markers", || producer.described().transaction_state.starts_with("Complete"));
        undelete(client, "t", "t");
        assert_eq!(committed(client, "t"), expected);
    }
}

#[test]
fn a_transaction_ends_in_the_kept_log_although_a_new_topic_has_taken_its_marker() {
    let broker = Broker::with(&[KEEPING, &[LONG_BACKOFF]].concat());
    let (mut producer, client) = (Producer::first(&broker), &mut broker.connect());
    assert_eq!(producer.write(), 0);
    delete(client, "t");
    create(client, "t", 1, &[("file.delete.delay.ms", "0")]);
    assert_eq!(producer.end(ABORT), 0);
    // The outcome of the next transaction must not commit the aborted record.
    assert_eq!([producer.write(), producer.end(COMMIT)], [0, 0]);
    wait_for("the markers", || producer.described().transaction_state.starts_with("Complete"));
    delete(client, "t");
    undelete(client, "t", "t");
    wait_for("a leader", || fetch(client, "t", 0).error_code == 0);
    assert_eq!(producer.stable(), (2, vec![0]));
}

#[test]
fn retention_must_not_take_records_that_a_group_has_not_read() {
    let broker = Broker::with(&[KEEPING, &[NO_RETENTION_CHECK]].concat());
    let client = &mut broker.connect();
    for (topic, position) in [("late", 1), ("current", 3)] {
        create(client, topic, 1, &[("retention.ms", "3600000"), ("internal.segment.bytes", "100")]);
        produce(client, topic, batch_at(now_ms() - 7_200_000, &["a", "b", "c"]));
        produce(client, topic, batch_at(now_ms(), &["d"]));
        commit_to(client, topic, position);
        delete(client, topic);
    }
    let unread = Missing::Expired { partition: 0, loss: Loss::Unread(1..3), settings: vec!["retention.ms".into()] };
    assert_eq!([missing(client, "late"), missing(client, "current")], [vec![unread], vec![]]);
}
