//! The directory of a node with test controls: a snapshot, the settings of the first start, and what a reset has noted
//! in the metadata for clients that keep running.
//!
//! `ids.json` beside the data has the ids that the release gave out before its reset.

use super::{KEPT, Released, TIME, all, commit, committed, config, schemas, secured, set_config};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use ottla_broker::boot::Options;
use ottla_protocol::messages::{
    EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest, ProducerId, TransactionalId,
};
use serde_json::{Value, json};
use std::path::Path;

/// The file, in a node's home, that has the admin listener's URL.
pub(super) const URL_FILE: &str = "admin-url";
const IDS_FILE: &str = "ids.json";
/// The name has a capital letter, to cover its escaping in the snapshot's file name.
const SNAPSHOT: &str = "Seeded";
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// A setting of all brokers that has one value at the first start, one in the snapshot, and one at the end.
const SETTING: &str = "log.cleaner.backoff.ms";
const AT_FIRST_STARTUP: &str = "1001";
const IN_SNAPSHOT: &str = "1002";
const AT_END: &str = "1003";
const VALUES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Returns the options of a node of `ottla cluster`, which records its initial settings for later resets. The peer
/// address is a placeholder, because a node never calls itself.
fn options(home: &Path) -> Options {
    let mut options = super::options_with_registry(home);
    let settings = [
        "group.share.assignment.interval.ms=0",
        "share.coordinator.state.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ];
    options.overrides.extend(settings.map(str::to_owned));
    Options {
        test_controls: true,
        admin_listener: Some("0".to_owned()),
        admin_file: Some(home.join(URL_FILE)),
        admin_peers: vec![(1, "127.0.0.1:0".to_owned())],
        ..options
    }
}

fn control(home: &Path, method: &str, name: &str, body: Value) -> Value {
    let (status, response) = super::call(&home.join(URL_FILE), method, &format!("/control/{name}"), Some(&body));
    assert_eq!(status, 200, "{name} {body}: {response}");
    response
}

fn transactional_id(client: &mut Client) -> TransactionalId {
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(s("x"));
    wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
    TransactionalId(find.key)
}

/// Stores everything that the checks look for. It takes two starts, and returns the node of the last one.
pub(super) fn fill(binary: &str, home: &Path) -> Released {
    let node = Released::start(binary, home, &[]);
    set_config(&mut Client::connect(node.address), BROKER, "", SETTING, AT_FIRST_STARTUP);
    node.end("-TERM");

    let node = Released::of(binary, home, options(home));
    let client = &mut Client::connect(node.address);
    let topic_id = create(client, "queue", 1, &[KEPT]);
    for value in VALUES {
        assert_eq!(produce(client, "queue", batch_at(TIME, &[value])).error_code, 0);
    }
    find_coordinator(client, "g");
    commit(client, "g", "queue", 3);
    secured::fill_share_group(client, topic_id);
    assert_eq!(schemas::register(home, "queue-value", &json!({ "schema": r#""string""# })), 1);
    set_config(client, BROKER, "", SETTING, IN_SNAPSHOT);
    control(home, "POST", "snapshots", json!({ "name": SNAPSHOT }));

    // After a permanent deletion, only the stored highest schema id prevents the reuse of that id.
    assert_eq!(schemas::register(home, "gone", &json!({ "schema": r#""int""# })), 2);
    for path in ["/subjects/gone", "/subjects/gone?permanent=true"] {
        schemas::ok(home, "DELETE", path, None);
    }
    let init = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id(client)));
    let producer = client.call(&init.with_transaction_timeout_ms(60_000), 5);
    assert_eq!(producer.error_code, 0);
    let ids = json!({ "topic": topic_id.to_string(), "producer": [producer.producer_id.0, producer.producer_epoch] });
    std::fs::write(home.join(IDS_FILE), ids.to_string()).unwrap();
    control(home, "POST", "reset", json!({}));
    set_config(client, BROKER, "", SETTING, AT_END);
    node
}

/// Checks that clients from before the release's reset can continue with the ids that they have cached.
fn check_notes(home: &Path, client: &mut Client) {
    let ids: Value = serde_json::from_slice(&std::fs::read(home.join(IDS_FILE)).unwrap()).unwrap();
    assert_eq!(create(client, "queue", 1, &[]).to_string(), ids["topic"]);

    let (producer, epoch) = serde_json::from_value(ids["producer"].clone()).unwrap();
    let abort = EndTxnRequest::default().with_transactional_id(transactional_id(client)).with_committed(false);
    assert_eq!(client.call(&abort.with_producer_id(ProducerId(producer)).with_producer_epoch(epoch), 5).error_code, 0);

    assert_eq!(schemas::ok(home, "GET", "/subjects", None), json!([]));
    assert_eq!(schemas::ok(home, "GET", "/schemas/ids/1", None)["schema"], r#""string""#);
    assert_eq!(schemas::register(home, "new", &json!({ "schema": r#""long""# })), 3, "no id is given twice");
}

fn check_snapshot(home: &Path, client: &mut Client) {
    let listed = control(home, "GET", "snapshots", json!({}))["snapshots"].take();
    assert_eq!((&listed[0]["name"], &listed[0]["error"], &listed[1]), (&json!(SNAPSHOT), &Value::Null, &Value::Null));
    control(home, "POST", "reset", json!({ "snapshot": SNAPSHOT }));
    assert_eq!(all(client, "queue"), Vec::from_iter((0..).zip(VALUES.map(str::to_owned))));
    assert_eq!(config(client, TOPIC, "queue", KEPT.0), KEPT.1);
    assert_eq!(config(client, BROKER, "", SETTING), IN_SNAPSHOT);
    assert_eq!(committed(client, "g", "queue"), Some(3));
    let topic_id = secured::join_share_group(client);
    secured::check_unacknowledged(client, topic_id);
    // Leave the group, or the next reset would wait for the member's heartbeat.
    secured::leave_share_group(client);
    assert_eq!(schemas::ok(home, "GET", "/subjects", None), json!(["queue-value"]));
}

#[test]
fn snapshots_and_reset_state_written_by_an_earlier_release_still_work() {
    for dir in super::unpack_all(super::has_format_4) {
        for name in ["controls-stopped", "controls-killed"] {
            let home = &dir.path().join(name);
            let check = |broker: &Broker, round| {
                let client = &mut broker.connect();
                if round == 0 {
                    assert_eq!(config(client, BROKER, "", SETTING), AT_END);
                    check_notes(home, client);
                }
                check_snapshot(home, client);
                control(home, "POST", "reset", json!({}));
                assert_eq!(config(client, BROKER, "", SETTING), AT_FIRST_STARTUP);
                // Change the setting again, so that the next round passes only if it reads the saved first settings.
                set_config(client, BROKER, "", SETTING, AT_END);
            };
            super::start_three_times(home, || options(home), check);
        }
    }
}
