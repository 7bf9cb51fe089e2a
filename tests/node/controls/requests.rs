//! What the request log and the list of failed requests say of a request.

use super::*;
use crate::harness::client::Client;
use crate::node::groups::join_request;
use crate::node::security::{SETTINGS, acl, connect_at, log_in};
use kafka_protocol::messages::CreateAclsRequest;
use ottla_metadata::acl::{Operation, Permission, ResourceType};

fn failed(node: &Controlled) -> Value {
    node.call("GET", "/control/requests", json!({}))["failed"].take()
}

#[test]
fn the_report_of_a_test_has_only_the_records_since_its_mark() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    produce(&mut client, "t", batch(&["a", "b"]));
    let mark = node.control("mark", json!({}))["mark"].take();
    produce(&mut client, "t", batch(&["c"]));
    let written = |path: &str| each(&node.call("GET", path, json!({}))["activity"]["topics"], "written");
    assert_eq!(written("/control/requests"), json!([3]));
    assert_eq!(written(&format!("/control/requests/{mark}")), json!([1]));
    assert_eq!(node.send("GET", "/control/requests/soon", "{}").0, 400);
}

#[test]
fn a_failed_request_is_listed_once_with_the_topic_that_failed_until_a_reset() {
    let node = Controlled::of(&[], |options| options.ui = false);
    let mut client = node.broker.connect();
    create(&mut client, "fine", 1, &[]);
    create(&mut client, "compacted", 1, &[("cleanup.policy", "compact")]);
    find_coordinator(&mut client, "g");
    node.control("faults", json!({ "api": "JoinGroup", "error": "MEMBER_ID_REQUIRED", "times": 1 }));
    // The second response has the same error, but as a normal step of the protocol.
    assert_eq!([(); 2].map(|()| client.call(&join_request("g", "", &["range"]), 9).error_code), [79, 79]);
    client.call(&fetch_request(&[("fine", 0, 0), ("compacted", 0, 7)]), 12);
    for _ in 0..60 {
        assert_eq!(produce(&mut client, "compacted", batch(&["no key"])).error_code, 87);
    }
    node.control("faults", json!({ "api": "Produce", "topic": "fine", "disconnect": true }));
    client.send(&produce_request("fine", 0, batch(&["v"]), -1), 12);
    assert!(client.is_closed());

    // Ignore FindCoordinator, which may have failed while the offsets topic was being created.
    let listed =
        failed(&node).as_array().unwrap().iter().filter(|it| it["api"] != "FindCoordinator").cloned().collect();
    let errors = json!(["MEMBER_ID_REQUIRED", "OFFSET_OUT_OF_RANGE", "INVALID_RECORD", "CONNECTION_CLOSED"]);
    assert_eq!([each(&listed, "error"), each(&listed, "count")], [errors, json!([1, 1, 60, 1])]);
    assert_eq!(each(&each(&listed, "subject"), "topics"), json!([[], ["compacted"], ["compacted"], ["fine"]]));
    let text = |at: usize| listed[at]["text"].as_str().unwrap().to_owned();
    assert!(text(0).contains("JoinGroup failed with MEMBER_ID_REQUIRED (fault 1): group \"g\", client"), "{listed}");
    assert!(text(2).ends_with(" (60 times)"), "{listed}");
    node.control("reset", json!({}));
    assert_eq!(failed(&node), json!([]));
}

#[test]
fn a_viewer_gets_only_the_names_that_it_may_describe_and_learns_of_failed_logins() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    let allow = |operation, kind, name| acl(Permission::Allow, "alice", operation, kind, name);
    let acls = vec![
        allow(Operation::Alter, ResourceType::Cluster, "kafka-cluster"),
        allow(Operation::Describe, ResourceType::Topic, "mine"),
    ];
    admin.call(&CreateAclsRequest::default().with_creations(acls), 3);
    let mut bob = connect_at(node.broker.address, "bob");
    assert_eq!(["mine", "secret"].map(|topic| produce(&mut bob, topic, batch(&["v"])).error_code), [29, 29]);
    let mut stranger = Client::connect(node.broker.address);
    assert_eq!(log_in(&mut stranger, "PLAIN", "username=bob password=guessed").error_code, 58);

    node.log_in("alice", "alice");
    wait_for("the failed login", || failed(&node)[2]["error"] == "AUTHENTICATION_FAILED");
    let logged = node.ask("requests", json!({ "search": "Produce" }))["requests"].take();
    assert_eq!(each(&each(&logged, "subject"), "topics"), json!([[], ["mine"]]));
    assert_eq!(node.ask("requests", json!({ "search": "secret" }))["requests"], json!([]));
    let listed = failed(&node).to_string();
    assert!(listed.contains("mine") && listed.contains("bob"), "{listed}");
    assert!(!listed.contains("secret") && !listed.contains("guessed"), "{listed}");
}

#[test]
fn a_request_for_many_topics_keeps_a_few() {
    let node = Controlled::with(&[]);
    let names: Vec<_> = (0..100).map(|n| format!("t{n}")).collect();
    let partitions: Vec<_> = names.iter().map(|name| (name.as_str(), 0, 0)).collect();
    node.broker.connect().call(&fetch_request(&partitions), 12);
    let subject = node.ask("requests", json!({ "search": "Fetch" }))["requests"][0]["subject"].take();
    assert_eq!((subject["topics"].as_array().unwrap().len(), &subject["more"]), (5, &json!(true)));
}

#[test]
fn a_fault_selects_a_node_that_exists() {
    let node = Controlled::with(&[]);
    let id = node.broker.node().unwrap().node().id;
    let fault = |id| json!({ "api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "node": id });
    let rejection = node.rejection("/control/faults", fault(77));
    assert_eq!(rejection, (400, format!("node is 77, but must be one of {id}")));
    assert_eq!(node.control("faults", fault(id))["node"], id);
    let mut client = node.broker.connect();
    create(&mut client, "t", 1, &[]);
    assert_eq!(produce(&mut client, "t", batch(&["v"])).error_code, 19);
}
