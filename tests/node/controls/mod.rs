//! The test controls and the web UI's data, with raw requests. Stock clients and clusters are in the suite `controls`.

mod activity;
mod changes;
mod chaos;
mod clock;
mod decoded;
mod diagnoses;
mod faults;
mod groups;
mod guards;
mod health;
mod insights;
mod late_markers;
mod offline;
mod races;
mod reading;
mod records;
mod report;
mod report_text;
mod requests;
mod reset;
mod restart;
mod running_clients;
mod web_ui;

use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use crate::node::security;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::messages::CreateAclsRequest;
use ottla_broker::boot::Options;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use serde_json::{Value, json};
use std::net::SocketAddr;

const DAY_MS: i64 = 86_400_000;

/// A node with the controls and the web UI.
struct Controlled {
    broker: Broker,
    admin: SocketAddr,
    /// The header lines that are sent with each HTTP request.
    headers: String,
    dir: tempfile::TempDir,
}

impl Controlled {
    fn with(settings: &[&str]) -> Controlled {
        Controlled::of(settings, |_| ())
    }

    fn of(settings: &[&str], change: impl FnOnce(&mut Options)) -> Controlled {
        Controlled::in_dir(tempfile::tempdir().unwrap(), settings, change)
    }

    fn in_dir(dir: tempfile::TempDir, settings: &[&str], change: impl FnOnce(&mut Options)) -> Controlled {
        let (file, mut options) = (dir.path().join("admin"), Broker::options(dir.path(), settings));
        (options.admin_listener, options.admin_file) = (Some("0".into()), Some(file.clone()));
        (options.test_controls, options.ui) = (true, true);
        change(&mut options);
        let broker = Broker::of(options);
        let admin = std::fs::read_to_string(file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap();
        Controlled { broker, admin, headers: "Host: localhost\r\n".into(), dir }
    }

    fn log_in(&mut self, user: &str, password: &str) {
        self.headers = format!("Authorization: Basic {}\r\n", STANDARD.encode(format!("{user}:{password}")));
    }

    /// Adds an ACL on a node with the settings of `security`, and waits until the node has applied it.
    fn allow_alice(&self, operation: Operation, kind: ResourceType, name: &str) {
        let metadata = &self.broker.node().unwrap().node().metadata;
        let before = metadata.image().acl_count();
        let entry = security::acl(Permission::Allow, "alice", operation, kind, name);
        let mut admin = security::connect_at(self.broker.address, "admin");
        admin.call(&CreateAclsRequest::default().with_creations(vec![entry]), 3);
        wait_for("the ACL", || metadata.image().acl_count() > before);
    }

    /// Sends an HTTP request, and returns the status and the body.
    fn send(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let request =
            format!("{method} {path} HTTP/1.1\r\n{}Content-Length: {}\r\n\r\n{body}", self.headers, body.len());
        let response = send(self.admin, &request);
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no response: {response:?}"));
        (head[9..12].parse().unwrap(), body.to_owned())
    }

    fn call(&self, method: &str, path: &str, body: Value) -> Value {
        let (status, response) = self.send(method, path, &body.to_string());
        assert_eq!(status, 200, "{path} {body}: {response}");
        serde_json::from_str(&response).unwrap()
    }

    fn control(&self, name: &str, body: Value) -> Value {
        self.call("POST", &format!("/control/{name}"), body)
    }

    fn ask(&self, question: &str, body: Value) -> Value {
        self.call("POST", &format!("/api/{question}"), body)
    }

    /// Sends a request that must fail, and returns the status and the error message.
    fn rejection(&self, path: &str, body: Value) -> (u16, String) {
        let (status, response) = self.send("POST", path, &body.to_string());
        let response: Value = serde_json::from_str(&response).unwrap();
        (status, response["error"].as_str().unwrap_or_else(|| panic!("{path} {body}: {response}")).to_owned())
    }

    fn advance(&self, ms: i64) {
        self.control("clock", json!({ "advance_ms": ms }));
    }
}

/// One field of each element of a list.
fn each(list: &Value, field: &str) -> Value {
    list.as_array().unwrap().iter().map(|it| it[field].clone()).collect()
}
