//! The schema registry rejects and ignores what Confluent's does.

use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use serde_json::{Value, json};
use std::net::SocketAddr;

const JSON: &str = "Content-Type: application/json; charset=utf-8";

struct Registry {
    address: SocketAddr,
    _broker: Broker,
    _dir: tempfile::TempDir,
}

impl Registry {
    fn start(strict: &str) -> Registry {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), &[]);
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(dir.path().join("registry"));
        let broker = Broker::of(options);
        let url = std::fs::read_to_string(dir.path().join("registry")).unwrap();
        Registry { address: url.trim().strip_prefix("http://").unwrap().parse().unwrap(), _broker: broker, _dir: dir }
    }

    fn http(&self, line: &str, header: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let head = format!("Host: localhost\r\nConnection: close\r\n{header}\r\nContent-Length: {}", body.len());
        let response = send(self.address, &format!("{line} HTTP/1.1\r\n{head}\r\n\r\n{body}"));
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
    }
}

fn avro(name: &str, field: &str) -> Value {
    json!({"schema": json!({"type": "record", "name": name, "fields": [{"name": field, "type": "int"}]}).to_string()})
}

#[test]
fn the_registry_rejects_what_confluents_does() {
    let registry = Registry::start("0");
    let valid = avro("my_shop.v1.Order", "size");
    let (_, registered) = registry.http("POST /subjects/a/versions", JSON, &valid);
    let by_guid = format!("GET /schemas/guids/{}/subjects", registered["guid"].as_str().unwrap());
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
        assert_eq!(registry.http(line, header, body).0, status, "{line} {header}");
    }
}

#[test]
fn the_registry_ignores_the_spellings_that_confluents_does() {
    let registry = Registry::start("0");
    assert_eq!(registry.http("POST /subjects/a/versions", JSON, &avro("Order", "size")).0, 200);
    assert_eq!(registry.http("GET /subjects?deleted_only=True", JSON, &Value::Null).1, json!(["a"]));
    assert_eq!(registry.http("PUT /config", JSON, &json!({"compatibilityLevel": "NONE"})).0, 200);
    assert_eq!(registry.http("GET /config", JSON, &Value::Null).1["compatibilityLevel"], "BACKWARD");
}

#[test]
fn old_java_clients_get_only_their_fields_in_strict_mode_too() {
    let registry = Registry::start("1");
    let (_, registered) = registry.http("POST /subjects/a/versions", "User-Agent: Java/11", &avro("Order", "size"));
    assert_eq!(registered, json!({ "id": 1 }));
}
