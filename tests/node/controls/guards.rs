//! Access control and input validation for the test controls and the web UI.

use super::*;
use crate::node::security::{SETTINGS, acl, connect_at};
use kafka_protocol::messages::CreateAclsRequest;
use ottla_metadata::acl::{Operation, Permission, ResourceType};

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn disabled_endpoints_are_not_served() {
    let node = Controlled::of(&[], |options| options.test_controls = false);
    assert_eq!([node.send("POST", "/control/reset", "{}").0, node.send("GET", "/", "").0], [404, 200]);
    assert_eq!(node.ask("node", json!({}))["controls"], false);
    let node = Controlled::of(&[], |options| options.ui = false);
    assert_eq!([node.send("GET", "/", "").0, node.send("GET", "/main.js", "").0], [404, 404]);
    assert_eq!([node.send("POST", "/api/topics", "{}").0, node.send("POST", "/control/reset", "").0], [405, 200]);
}

#[test]
fn another_site_gets_nothing_but_probes() {
    let mut node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 1, &[]);
    for headers in [
        "Host: localhost:1\r\nOrigin: http://example.org\r\n",
        "Host: localhost:1\r\nOrigin: http://localhost:2\r\n",
        "Host: localhost:1\r\nOrigin: null\r\n",
        "Origin: http://localhost\r\n",
        "Host: example.org\r\n",
        "Host: example.org\r\nOrigin: http://example.org\r\n",
    ] {
        node.headers = headers.into();
        for (method, path) in
            [("POST", "/control/reset"), ("POST", "/api/topics"), ("GET", "/"), ("OPTIONS", "/control/faults")]
        {
            assert_eq!(node.send(method, path, "").0, 403, "{method} {path} with {headers}");
        }
        assert_eq!(node.send("GET", "/ready", "").0, 200);
    }
    node.headers = "Host: localhost:1\r\nOrigin: http://localhost:1\r\n".into();
    assert_eq!(node.ask("topics", json!({}))["total"], 1);
}

#[test]
fn invalid_input_reports_the_allowed_values_and_changes_nothing() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 1, &[]);
    for (control, body, status, said) in [
        ("rest", json!({}), 400, "(did you mean reset?); expected one of: faults, "),
        ("reset", json!({ "snapshott": "a" }), 400, "\"snapshott\" is not known (did you mean snapshot?)"),
        ("reset", json!({ "snapshot": "a" }), 404, "there is no snapshot \"a\""),
        ("reset", json!([]), 400, "must be a JSON object"),
        (
            "faults",
            json!({ "api": "Prodce", "disconnect": true }),
            400,
            "(did you mean Produce?); expected one of: Produce, Fetch",
        ),
        ("faults", json!({ "api": "Produce", "error": "NONE" }), 400, "expected one of: UNKNOWN_SERVER_ERROR, "),
        ("faults", json!({ "api": "Produce" }), 400, "exactly one of error, delay_ms, disconnect, lose_reply"),
        ("faults", json!({ "api": "Produce", "delay_ms": 1, "disconnect": true }), 400, "exactly one of"),
        (
            "faults",
            json!({ "api": "Fetch", "delay_ms": "1" }),
            400,
            "delay_ms is \"1\", but must be a whole number from 0",
        ),
        ("faults", json!({ "api": "Fetch", "delay_ms": 1, "times": 0 }), 400, "times is 0"),
        ("faults", json!({ "api": "Fetch", "delay_ms": 1, "partition": 0 }), 400, "requires the field topic"),
        (
            "faults",
            json!({ "api": "Fetch", "delay_ms": 1, "group": "g" }),
            400,
            "supported selectors: topic, partition, client_id",
        ),
        ("clock", json!({}), 400, "advance_ms is required"),
        ("clock", json!({ "advance_ms": -1 }), 400, "advance_ms is -1"),
        ("clock", json!({ "advance_ms": u64::MAX }), 400, "must be a whole number"),
        ("snapshots", json!({ "name": "../a" }), 400, "must be 1 to 64"),
        ("rebalance", json!({ "group": "g" }), 404, "there is no group \"g\""),
        ("fence", json!({ "transactional_id": "x" }), 404, "there is no transactional id \"x\""),
        ("leader", json!({ "topic": "t", "partition": 1 }), 404, "it has 0 to 0"),
        ("leader", json!({ "topic": "t", "partition": 0 }), 409, "its in-sync replicas are [1]"),
        ("produce", json!({ "topic": "t", "headers": { "a": "b" } }), 400, "must be [[name, value], …]"),
    ] {
        let rejection = node.rejection(&format!("/control/{control}"), body.clone());
        assert!(rejection.0 == status && rejection.1.contains(said), "{control} {body}: {rejection:?}");
    }
    assert_eq!(node.send("POST", "/control/reset", "{").0, 400);
    assert_eq!(node.send("GET", "/control/reset", "").0, 405);
    assert_eq!(node.send("POST", "/control/reset", &format!("[{}0]", "0,".repeat(50_000))).0, 413);
    let announced = send(node.admin, "POST /control/reset HTTP/1.1\r\nContent-Length: 4194305\r\n\r\n");
    assert!(announced.starts_with("HTTP/1.1 413"), "{announced}");
    assert_eq!(node.ask("topics", json!({}))["topics"][0]["records"], 0);
    assert_eq!(node.call("GET", "/control/faults", json!({})), json!({ "faults": [] }));
    assert_eq!(node.send("GET", "/control/clock", "\u{feff}{}\r\n").0, 200);
}

#[test]
fn a_user_sees_and_does_what_the_acls_allow() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    for topic in ["mine", "listed", "theirs"] {
        create(&mut admin, topic, 1, &[("retention.ms", "-1")]);
        produce(&mut admin, topic, batch(&["a"]));
        for group in ["g", "hidden"] {
            find_coordinator(&mut admin, group);
            assert_eq!(
                crate::node::groups::commit(
                    &mut admin,
                    &crate::node::groups::commit_request(group, topic, "", -1, &[(0, 0)]),
                    8
                ),
                [(0, 0)]
            );
        }
    }
    let allow = |operation, kind, name| acl(Permission::Allow, "alice", operation, kind, name);
    let acls = vec![
        allow(Operation::Read, ResourceType::Topic, "mine"),
        allow(Operation::Describe, ResourceType::Topic, "listed"),
        allow(Operation::Describe, ResourceType::Group, "g"),
    ];
    admin.call(&CreateAclsRequest::default().with_creations(acls), 3);
    for login in [None, Some(("alice", "bob")), Some(("nobody", "")), Some(("alice\0alice", "alice"))] {
        login.into_iter().for_each(|(user, password)| node.log_in(user, password));
        assert_eq!(
            [node.rejection("/api/node", json!({})).0, node.rejection("/control/reset", json!({})).0],
            [401, 401]
        );
    }
    node.log_in("alice", "alice");
    assert_eq!(each(&node.ask("topics", json!({ "internal": true }))["topics"], "name"), json!(["listed", "mine"]));
    assert_eq!(node.ask("topic", json!({ "topic": "mine" }))["configs"], json!([]));
    assert_eq!(each(&node.ask("topics", json!({}))["topics"], "size"), json!([null, null]));
    assert_eq!(each(&node.ask("consumers", json!({ "topic": "mine" }))["groups"], "name"), json!(["g"]));
    assert_eq!(each(&node.ask("records", json!({ "topic": "mine" }))["records"], "offset"), json!([0]));
    let mut groups = node.ask("groups", json!({}))["groups"].take();
    assert!(groups[0].as_object_mut().unwrap().remove("age_ms").unwrap().as_i64() > Some(0));
    assert_eq!(
        groups,
        json!([{ "name": "g", "type": "classic", "state": "Empty", "members": 0, "lag": 2, "partial": false }])
    );
    assert_eq!(each(&node.ask("group", json!({ "group": "g" }))["offsets"], "topic"), json!(["listed", "mine"]));
    assert_eq!(node.ask("brokers", json!({}))["brokers"][0]["endpoints"], json!([]));
    assert_eq!(node.ask("brokers", json!({}))["damage"], json!(null));
    for (path, body) in [
        ("/api/records", json!({ "topic": "listed" })),
        ("/api/record", json!({ "topic": "listed", "partition": 0, "offset": 0 })),
        ("/api/topic", json!({ "topic": "theirs" })),
        ("/api/topic", json!({ "topic": "absent" })),
        ("/api/group", json!({ "group": "hidden" })),
        ("/api/consumers", json!({ "topic": "theirs" })),
        ("/api/requests", json!({})),
        ("/control/reset", json!({})),
        ("/control/step", json!({})),
    ] {
        assert_eq!(node.rejection(path, body).0, 403, "{path}");
    }
    node.log_in("admin", "admin");
    node.control("reset", json!({}));
}

#[test]
fn a_node_with_logins_and_no_authorizer_needs_a_login_too() {
    let settings: Vec<_> = SETTINGS.iter().copied().filter(|it| *it != AUTHORIZER).collect();
    let mut node = Controlled::with(&settings);
    assert_eq!(node.rejection("/api/topics", json!({})).0, 401);
    node.log_in("bob", "bob");
    assert_eq!(node.ask("node", json!({}))["user"], "bob");
}

#[test]
fn with_an_authorizer_and_no_logins_the_controls_are_those_of_anonymous() {
    let node = Controlled::with(&[AUTHORIZER, "super.users=User:ANONYMOUS"]);
    node.control("reset", json!({}));
    assert!(node.rejection("/api/topics", json!({})).1.contains("none of its listeners has PLAIN or SCRAM"));
    let node = Controlled::with(&[AUTHORIZER]);
    assert_eq!(node.rejection("/control/reset", json!({})).0, 403);
}

#[test]
fn a_control_step_that_arrives_too_late_is_rejected() {
    let node = Controlled::with(&[]);
    node.advance(DAY_MS);
    for (sent_ms, status, ahead_ms) in [(now_ms() - 5000, 408, DAY_MS), (now_ms() + DAY_MS, 200, 0)] {
        assert_eq!(node.send("POST", "/control/step", &json!([sent_ms, "Forget"]).to_string()).0, status);
        assert_eq!(node.call("GET", "/control/clock", json!({}))["ahead_ms"], ahead_ms);
    }
}

#[test]
fn every_http_port_rejects_an_unknown_host_name_from_browsers_only() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("registry");
    let node = Controlled::of(&[], |options| {
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(file.clone());
        options.environment.push(("OTTLA_HTTP_HOSTS".into(), "listed.test".into()));
    });
    let registry = std::fs::read_to_string(file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap();
    let get = |address, path: &str, headers: &str| {
        send(address, &format!("GET {path} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n\r\n"))
    };
    let rebound = "Host: other.test:1\r\nAccept-Language: en";
    for (address, path) in [(node.admin, "/metrics"), (registry, "/schemas/types")] {
        for (headers, status) in [
            (rebound, "403"),
            ("Host: localhost:1\r\nOrigin: http://other.test", "403"),
            ("Host: other.test:1\r\nUser-Agent: Prometheus/3.5.0", "200"),
            ("Host: localhost:1\r\nAccept-Language: en", "200"),
            ("Host: listed.test:1\r\nAccept-Language: en", "200"),
        ] {
            let response = get(address, path, headers);
            assert_eq!(&response[9..12], status, "{path} with {headers}: {response}");
        }
    }
    assert_eq!(&get(node.admin, "/no-such-route", rebound)[9..12], "403");
    let probed = get(node.admin, "/in-sync", rebound);
    assert!(probed.starts_with("HTTP/1.1 200") && probed.ends_with("\r\n\r\n"), "{probed}");
}

#[test]
fn a_trusted_origin_gets_cors_headers_on_every_port_and_still_has_to_log_in() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("registry");
    let mut node = Controlled::of(SETTINGS, |options| {
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(file.clone());
        options.environment.push(("OTTLA_HTTP_ORIGINS".into(), "https://ui.test".into()));
    });
    node.log_in("admin", "admin");
    let registry = std::fs::read_to_string(file).unwrap().trim().strip_prefix("http://").unwrap().parse().unwrap();
    let preflight = "Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: authorization\r\n";
    for (address, method, path) in [(node.admin, "POST", "/control/reset"), (registry, "GET", "/schemas/types")] {
        for (method, headers, status) in
            [("OPTIONS", preflight, "204"), (method, "", "401"), (method, &node.headers, "200")]
        {
            let from = |origin: &str| {
                let common =
                    "Host: localhost\r\nConnection: close\r\nSec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: empty";
                send(address, &format!("{method} {path} HTTP/1.1\r\n{common}\r\nOrigin: {origin}\r\n{headers}\r\n"))
                    .to_lowercase()
            };
            let trusted = from("https://ui.test");
            assert_eq!(&trusted[9..12], status, "{method} {path}: {trusted}");
            assert!(trusted.contains("access-control-allow-origin: https://ui.test\r\n"), "{trusted}");
            assert!(trusted.contains("vary: origin\r\n"), "{trusted}");
            assert_eq!(trusted.contains("access-control-allow-headers: authorization\r\n"), method == "OPTIONS");
            let other = from("https://other.test");
            assert!(other.starts_with("http/1.1 403") && !other.contains("access-control-"), "{other}");
        }
    }
}
