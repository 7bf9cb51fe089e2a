//! The web UI's data on clients: transactions that hold a group back, rebalances, causes of rejections and ACLs.

use super::*;
use crate::node::configs::alter_request;
use crate::node::groups::{commit, commit_request, stable};
use crate::node::security::{SETTINGS, connect_at};
use crate::node::transactions::{COMMIT, Producer};
use ottla_metadata::acl::{Operation, ResourceType};

#[test]
fn a_group_names_the_transaction_that_holds_it_back_to_authorized_users() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    create(&mut admin, "t", 1, &[("retention.ms", "-1")]);
    produce(&mut admin, "t", batch(&["before"]));
    let mut producer = Producer::on(connect_at(node.broker.address, "admin"));
    assert_eq!(producer.write(), 0);
    produce(&mut admin, "t", batch(&["after"; 3]));
    for (group, offset) in [("waiting", 1), ("uncommitted", 2)] {
        find_coordinator(&mut admin, group);
        assert_eq!(commit(&mut admin, &commit_request(group, "t", "", -1, &[(0, offset)]), 8), [(0, 0)]);
    }
    node.log_in("admin", "admin");
    node.advance(60_000);
    let blockers = |node: &Controlled, group: &str| node.ask("group", json!({ "group": group }))["blockers"].take();
    let mut found = blockers(&node, "waiting");
    assert!(found[0]["age_ms"].take().as_i64() >= Some(60_000), "{found}");
    let partitions = json!([{ "topic": "t", "partitions": [0] }]);
    let named = json!({ "id": "x", "age_ms": null, "timeout_ms": 600_000, "records": 4, "partitions": partitions });
    assert_eq!(found, json!([named]));
    assert_eq!(blockers(&node, "uncommitted"), json!([]), "this group has read beyond the last stable offset");

    node.log_in("alice", "alice");
    node.allow_alice(Operation::Describe, ResourceType::Group, "waiting");
    assert_eq!(blockers(&node, "waiting"), json!([]));
    node.allow_alice(Operation::Describe, ResourceType::Topic, "t");
    let nameless = json!({ "id": null, "age_ms": null, "timeout_ms": null, "records": 4, "partitions": partitions });
    assert_eq!(blockers(&node, "waiting"), json!([nameless]));
    node.allow_alice(Operation::Describe, ResourceType::TransactionalId, "x");
    assert_eq!(each(&blockers(&node, "waiting"), "id"), json!(["x"]));

    assert_eq!(producer.end(COMMIT), 0);
    wait_for("the marker", || blockers(&node, "waiting") == json!([]));
}

#[test]
fn rebalances_need_describe_on_the_group_and_clients_on_the_cluster() {
    let mut node = Controlled::with(SETTINGS);
    let mut member = connect_at(node.broker.address, "admin");
    stable(&mut member, "g");
    node.log_in("alice", "alice");
    assert_eq!(node.rejection("/api/rebalances", json!({ "group": "g" })).0, 403);
    assert_eq!(node.rejection("/api/clients", json!({})).0, 403);
    assert_eq!(node.ask("diagnoses", json!({}))["diagnoses"], json!([]));

    node.allow_alice(Operation::Describe, ResourceType::Group, "g");
    let rebalances = node.ask("rebalances", json!({ "group": "g" }));
    assert!(rebalances["rebalances"][0]["cause"].as_str().unwrap().contains("joined"), "{rebalances}");
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    let clients = node.ask("clients", json!({}));
    let address = member.stream().local_addr().unwrap().to_string();
    let own = clients["clients"].as_array().unwrap().iter().find(|it| it["address"] == address);
    assert_eq!(own.map(|it| &it["user"]), Some(&json!("admin")), "{clients}");
}

#[test]
fn a_rejection_outlasts_successful_requests_and_hides_its_cause_with_its_topic() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    create(&mut admin, "fine", 1, &[]);
    for topic in ["mine", "secret"] {
        create(&mut admin, topic, 1, &[("max.message.bytes", "100")]);
        assert_eq!(produce(&mut admin, topic, batch(&[&"v".repeat(200)])).error_code, 10);
    }
    (0..1001).for_each(|_| assert_eq!(produce(&mut admin, "fine", batch(&["v"])).error_code, 0));
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.log_in("alice", "alice");

    let recent = node.ask("requests", json!({ "limit": 5 }));
    assert_eq!((&recent["total"], recent["requests"].as_array().unwrap().len()), (&json!(1000), 5));
    let failed =
        |search: &str| node.ask("requests", json!({ "errors_only": true, "search": search }))["requests"].take();
    let both = failed("MESSAGE_TOO_LARGE");
    assert_eq!(each(&each(&both, "subject"), "topics"), json!([[], ["mine"]]));
    assert_eq!(both[0]["cause"], json!(null));
    assert!(both[1]["cause"].as_str().unwrap().contains("max.message.bytes"), "{both}");
    assert_eq!(failed("max.message.bytes"), json!([both[1]]), "a search must not find a hidden cause");
}

#[test]
fn with_an_authorizer_the_value_of_a_rejected_setting_is_not_shown() {
    const BROKER: i8 = 4;
    let mut node = Controlled::with(SETTINGS);
    let request = alter_request(BROKER, "1", &[("log.retention.ms", 0, Some("pasted-by-mistake"))]);
    assert_ne!(connect_at(node.broker.address, "admin").call(&request, 1).responses[0].error_code, 0);
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    node.log_in("alice", "alice");
    let found = |search: &str| node.ask("requests", json!({ "errors_only": true, "search": search }))["total"].take();
    wait_for("the request", || found("AlterConfigs") == 1);
    assert_eq!(found("pasted-by-mistake"), 0);
}

#[test]
fn acls_are_listed_for_users_who_may_describe_the_cluster() {
    let none = json!({ "has_authorizer": false, "total": 0, "acls": [] });
    assert_eq!(Controlled::with(&[]).ask("acls", json!({})), none);

    let mut node = Controlled::with(SETTINGS);
    node.log_in("alice", "alice");
    node.allow_alice(Operation::Read, ResourceType::Topic, "orders");
    assert_eq!(node.rejection("/api/acls", json!({})).0, 403);
    node.allow_alice(Operation::Describe, ResourceType::Cluster, "kafka-cluster");
    let orders = json!({
        "principal": "User:alice", "permission": "ALLOW", "operation": "READ", "type": "TOPIC", "name": "orders",
        "pattern": "LITERAL", "host": "*",
    });
    let found = json!({ "has_authorizer": true, "total": 1, "acls": [orders] });
    assert_eq!(node.ask("acls", json!({ "search": "ORD" })), found);
    let page = node.ask("acls", json!({ "sort": "name", "limit": 1 }));
    assert_eq!((&page["total"], each(&page["acls"], "name")), (&json!(2), json!(["kafka-cluster"])));
}
