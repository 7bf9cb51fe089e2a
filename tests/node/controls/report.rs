//! The report of a failed test has the real cause, and none of the errors that a client has overcome.

use super::*;
use crate::harness::client::Client;
use crate::node::groups::{join_request, stable};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, DescribeAclsRequest, FindCoordinatorRequest, InitProducerIdRequest, MetadataRequest,
    TransactionalId,
};

fn report(node: &Controlled) -> Value {
    node.call("GET", "/control/requests", json!({}))
}

/// Returns the text of each failed request.
fn failed(node: &Controlled) -> Vec<String> {
    serde_json::from_value(each(&report(node)["failed"], "text")).unwrap()
}

#[track_caller]
fn assert_failed(node: &Controlled, expected: &[&[&str]]) {
    let lines = failed(node);
    let matches = |(line, parts): (&String, &&[&str])| parts.iter().all(|part| line.contains(part));
    assert!(lines.len() == expected.len() && lines.iter().zip(expected).all(matches), "{lines:#?}");
}

fn strict(settings: &[&str]) -> (Controlled, Client) {
    let node = Controlled::of(settings, |options| options.environment.push(("OTTLA_STRICT".into(), "1".into())));
    let client = node.broker.connect();
    (node, client)
}

fn metadata(client: &mut Client, topic: &str, may_create: bool) -> i16 {
    let topics = vec![MetadataRequestTopic::default().with_name(Some(name(topic)))];
    let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(may_create);
    client.call(&request, 12).topics[0].error_code
}

#[test]
fn an_auto_creation_is_explained_until_the_client_retries() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    metadata(&mut client, "mistyped", false);
    metadata(&mut client, "new", true);
    let real: &[&str] = &["UNKNOWN_TOPIC_OR_PARTITION: topic \"mistyped\"", "does not exist"];
    assert_failed(
        &node,
        &[real, &["UNKNOWN_TOPIC_OR_PARTITION (retriable): topic \"new\"", "auto-creates", "KafkaJS"]],
    );
    wait_for("the topic", || metadata(&mut client, "new", true) == 0);
    assert_failed(&node, &[real]);
}

#[test]
fn the_report_names_the_unset_field_of_an_acl_filter() {
    let node = Controlled::with(&[]);
    let mut client = node.broker.connect();
    client.send(&DescribeAclsRequest::default().with_resource_type_filter(1).with_permission_type(1), 3);
    assert!(client.is_closed());
    assert_failed(&node, &[&["DescribeAcls lost its connection", "the operation of", "ANY"]]);
}

#[test]
fn concurrent_transactions_is_listed_only_until_a_retry_succeeds() {
    let node = Controlled::with(&["transaction.state.log.num.partitions=1"]);
    let mut client = node.broker.connect();
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(s("x"));
    wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
    find_coordinator(&mut client, "g");
    let id = || TransactionalId(s("x"));
    let init = InitProducerIdRequest::default().with_transactional_id(Some(id())).with_transaction_timeout_ms(600_000);
    wait_for("a producer id", || client.call(&init, 4).error_code == 0);
    let producer = client.call(&init, 4);
    let add = AddOffsetsToTxnRequest::default().with_transactional_id(id()).with_group_id(group("g"));
    let add = add.with_producer_id(producer.producer_id).with_producer_epoch(producer.producer_epoch);
    assert_eq!(client.call(&add, 3).error_code, 0);
    client.call(&init, 4);
    assert_failed(
        &node,
        &[&["InitProducerId failed with CONCURRENT_TRANSACTIONS (retriable)", "the previous transaction"]],
    );
    wait_for("the abort", || client.call(&init, 4).error_code == 0);
    assert_failed(&node, &[]);
}

#[test]
fn a_lasting_error_names_the_rule_that_can_cause_it() {
    let (node, mut client) = strict(&[]);
    client.call(&create_request("t", 1, &[("confluent.value.schema.validation", "true")]), 7);
    assert_failed(&node, &[&["INVALID_CONFIG", "the --strict rule extra-topic-settings"]]);
}

#[test]
fn a_group_that_is_still_in_its_initial_delay_is_named() {
    let node = Controlled::with(&["group.initial.rebalance.delay.ms=600000"]);
    let mut client = node.broker.connect();
    find_coordinator(&mut client, "billing");
    client.send(&join_request("billing", "", &["range"]).with_rebalance_timeout_ms(600_000), 3);
    let text = || report(&node)["activity"]["text"].as_str().unwrap().to_owned();
    wait_for("the note", || text().starts_with("A member of group \"billing\" was still waiting"));
    assert!(text().contains("group.initial.rebalance.delay.ms is 600000"), "{}", text());
}

#[test]
fn a_group_with_an_assignment_is_not_named() {
    let node = Controlled::with(&["group.initial.rebalance.delay.ms=0"]);
    let mut client = node.broker.connect();
    find_coordinator(&mut client, "billing");
    stable(&mut client, "billing");
    assert!(!report(&node)["activity"].to_string().contains("first assignment"));
}

fn with_registry(settings: &[&str]) -> (Controlled, SocketAddr) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("registry");
    let node = Controlled::in_dir(dir, settings, |options| {
        (options.schema_registry, options.schema_registry_file) = (Some("0".into()), Some(file.clone()));
    });
    (node, std::fs::read_to_string(file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap())
}

/// Sends a schema of this Avro type as the node's current user, and returns the status.
fn call_registry(node: &Controlled, registry: SocketAddr, line: &str, avro_type: &str) -> u16 {
    let body = json!({ "schema": json!(avro_type).to_string() }).to_string();
    let head = format!("{line} HTTP/1.1\r\n{}Connection: close\r\nContent-Length: {}", node.headers, body.len());
    send(registry, &format!("{head}\r\n\r\n{body}"))[9..12].parse().unwrap()
}

#[test]
fn the_registrys_rejections_are_listed_except_a_miss_before_a_registration() {
    let (node, registry) = with_registry(&[]);
    let calls = [
        ("POST /subjects/orders-value", "int", 404),
        ("POST /subjects/orders-value/versions", "int", 200),
        ("GET /config/orders-value", "", 404),
        ("POST /subjects/orders-value/versions", "string", 409),
        ("POST /subjects/orders-value/versions", "inte\nger", 422),
        ("POST /subjects/missing-value", "int", 404),
        ("GET /schemas/ids/77", "", 404),
    ];
    for (line, avro_type, status) in calls {
        assert_eq!(call_registry(&node, registry, line, avro_type), status, "{line}");
    }
    let expected: [&[&str]; 4] = [
        &["rejected a registration with status 409: subject \"orders-value\"; cause: "],
        &["rejected a registration with status 422: subject \"orders-value\"; cause: "],
        &["rejected a lookup with status 404: subject \"missing-value\"", "not found"],
        &["rejected a lookup with status 404: schema id 77"],
    ];
    assert_failed(&node, &expected);
    assert!(!failed(&node).concat().contains('\n'));
    assert_eq!(report(&node)["activity"]["text"], "Clients used only the schema registry.\n");
}

#[test]
fn a_viewer_gets_only_the_subjects_of_topics_that_it_may_describe() {
    let (mut node, registry) = with_registry(security::SETTINGS);
    node.allow_alice(Operation::Alter, ResourceType::Cluster, "kafka-cluster");
    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.log_in("admin", "admin");
    for topic in ["mine", "secret"] {
        assert_eq!(call_registry(&node, registry, &format!("POST /subjects/{topic}-value/versions"), "secret"), 422);
    }
    node.log_in("alice", "alice");
    assert_failed(&node, &[&["status 422: subject \"mine-value\""], &["status 422"]]);
    assert!(!report(&node).to_string().contains("secret"), "{}", report(&node));
}
