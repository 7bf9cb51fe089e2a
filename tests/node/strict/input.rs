//! Requests that Ottla accepts by default, although Kafka or Confluent's schema registry does not.

use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use crate::node::configs::alter;
use crate::node::security;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use kafka_protocol::protocol::Request;
use serde_json::{Value, json};
use std::net::SocketAddr;

const JSON: &str = "Content-Type: application/json; charset=utf-8";
const VALIDATION: &str = "confluent.value.schema.validation";
const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_CONFIG: i16 = 40;
const SASL_AUTHENTICATION_FAILED: i16 = 58;

struct Node {
    broker: Broker,
    registry: SocketAddr,
    _dir: tempfile::TempDir,
}

/// Starts a default node and a strict one.
fn both(settings: &[&str]) -> [Node; 2] {
    ["0", "1"].map(|strict| {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), settings);
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(dir.path().join("registry"));
        let broker = Broker::of(options);
        let url = std::fs::read_to_string(dir.path().join("registry")).unwrap();
        Node { broker, registry: url.trim().strip_prefix("http://").unwrap().parse().unwrap(), _dir: dir }
    })
}

impl Node {
    fn http(&self, line: &str, header: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!("Host: localhost\r\nConnection: close\r\n{header}\r\nContent-Length: {}", body.len());
        let response = send(self.registry, &format!("{line} HTTP/1.1\r\n{head}\r\n\r\n{body}"));
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
    }

    fn closes_after(&self, request: &impl Request) -> bool {
        let mut client = self.broker.connect();
        client.send(request, 3);
        client.is_closed()
    }
}

fn avro(name: &str, field: &str) -> Value {
    json!({"schema": json!({"type": "record", "name": name, "fields": [{"name": field, "type": "int"}]}).to_string()})
}

#[test]
fn clients_cannot_set_topic_settings_that_kafka_does_not_have() {
    for (node, error) in both(&[]).iter().zip([0, INVALID_CONFIG]) {
        let client = &mut node.broker.connect();
        create(client, "old", 1, &[]);
        for (topic, expected) in [("new", error), ("old", TOPIC_ALREADY_EXISTS)] {
            let response = client.call(&create_request(topic, 1, &[(VALIDATION, "true")]), 7);
            assert_eq!(response.topics[0].error_code, expected, "{topic}");
        }
        let (set, delete) = (0, 1);
        assert_eq!(alter(client, "old", &[(VALIDATION, set, Some("true"))]).0, error);
        assert_eq!(alter(client, "old", &[(VALIDATION, delete, None)]).0, 0);
    }
}

#[test]
fn an_unset_acl_field_closes_the_connection() {
    for (node, closes) in both(&[]).iter().zip([false, true]) {
        let filter = DescribeAclsRequest::default().with_resource_type_filter(1).with_operation(1);
        assert_eq!(node.closes_after(&filter), closes);
        assert!(!node.closes_after(&filter.with_permission_type(1)));
        assert_eq!(node.closes_after(&CreateAclsRequest::default().with_creations(vec![Default::default()])), closes);
        assert_eq!(node.closes_after(&DeleteAclsRequest::default().with_filters(vec![Default::default()])), closes);
    }
}

#[test]
fn a_listener_rejects_a_malformed_sasl_extension() {
    for (node, error) in both(security::SETTINGS).iter().zip([0, SASL_AUTHENTICATION_FAILED]) {
        for (name, expected) in [("traceId", 0), ("trace_id", error)] {
            let options = format!("unsecuredLoginStringClaim_sub=alice unsecuredLoginExtension_{name}=x");
            assert_eq!(security::log_in(&mut node.broker.connect(), "OAUTHBEARER", &options).error_code, expected);
        }
    }
}

#[test]
fn the_registry_rejects_what_confluents_does() {
    let nodes = both(&[]);
    let valid = avro("my_shop.v1.Order", "size");
    let registered = nodes.each_ref().map(|node| node.http("POST /subjects/a/versions", JSON, &valid).1);
    let by_guid = format!("GET /schemas/guids/{}/subjects", registered[1]["guid"].as_str().unwrap());
    for (line, header, body, status) in [
        ("POST /subjects/a", "Content-Type: application/x-www-form-urlencoded", &valid, 415),
        ("POST /subjects/a", "Accept: text/html, */*; q=.2", &valid, 200),
        ("POST /subjects/a", "Accept: text/plain", &valid, 406),
        ("POST /subjects/__EMPTY/versions", JSON, &valid, 422),
        ("POST /compatibility/subjects/b/versions", JSON, &avro("my-shop.Order", "size"), 422),
        ("POST /subjects/b/versions?normalize=false", JSON, &avro("my-shop.Order", "size"), 422),
        ("POST /subjects/c/versions", JSON, &avro("Order", "größe"), 422),
        ("POST /subjects/d/versions", JSON, &json!({"schema": "\"int\"", "schemaType": ""}), 422),
        (by_guid.as_str(), JSON, &Value::Null, 404),
    ] {
        assert_eq!(nodes.each_ref().map(|node| node.http(line, header, body).0), [200, status], "{line} {header}");
    }
}

#[test]
fn the_registry_does_not_adapt_to_clients() {
    for (node, is_strict) in both(&[]).iter().zip([false, true]) {
        let (_, registered) = node.http("POST /subjects/a/versions", "User-Agent: Java/11", &avro("Order", "size"));
        assert_eq!(registered["guid"].is_string(), is_strict);
        let (_, subjects) = node.http("GET /subjects?deleted_only=True", JSON, &Value::Null);
        assert_eq!(subjects, if is_strict { json!(["a"]) } else { json!([]) });
        assert_eq!(node.http("PUT /config", JSON, &json!({"compatibilityLevel": "NONE"})).0, 200);
        let (_, config) = node.http("GET /config", JSON, &Value::Null);
        assert_eq!(config["compatibilityLevel"], if is_strict { "BACKWARD" } else { "NONE" });
    }
}
