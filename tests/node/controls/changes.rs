//! Changes made through the web UI, and their authorization. The suite `page` tests the forms.

use super::*;
use crate::node::groups::{commit, commit_request};
use crate::node::security::{SETTINGS, acl, connect_at};
use kafka_protocol::messages::CreateAclsRequest;
use ottla_metadata::acl::{Operation, Permission, ResourceType};

const ROUTES: [&str; 14] = [
    "may",
    "settings",
    "create_topic",
    "configure_topic",
    "add_partitions",
    "empty_topic",
    "delete_topic",
    "serializer",
    "produce",
    "preview_offsets",
    "reset_offsets",
    "delete_group",
    "check_schema",
    "register_schema",
];

fn writable(options: &mut Options) {
    (options.test_controls, options.ui_write) = (false, true);
}

fn with_registry(options: &mut Options) {
    options.schema_registry = Some("0".into());
}

impl Controlled {
    fn write(&self, route: &str, body: Value) -> Value {
        self.ask(&format!("write/{route}"), body)
    }

    #[track_caller]
    fn rejects(&self, route: &str, body: Value, status: u16, said: &str) {
        let rejection = self.rejection(&format!("/api/write/{route}"), body);
        assert!(rejection.0 == status && rejection.1.contains(said), "{route}: {rejection:?}");
    }

    /// Repeats a change while the node says to try again.
    fn write_when_ready(&self, route: &str, body: Value) -> (u16, String) {
        let mut response = (0, String::new());
        wait_for(route, || {
            response = self.send("POST", &format!("/api/write/{route}"), &body.to_string());
            !matches!(response.0, 503 | 504)
        });
        response
    }

    fn of_partitions(&self, topic: &str, field: &str) -> Value {
        each(&self.ask("topic", json!({ "topic": topic }))["partitions"], field)
    }

    fn stored_value(&self, topic: &str, offset: &Value) -> Vec<u8> {
        let record = self.ask("record", json!({ "topic": topic, "partition": 0, "offset": offset }));
        STANDARD.decode(record["value"]["base64"].as_str().unwrap()).unwrap()
    }
}

#[test]
fn ui_alone_changes_nothing_and_neither_does_another_site() {
    let read_only = Controlled::of(&[], |options| options.test_controls = false);
    let mut node = Controlled::of(&[], writable);
    assert_eq!([&read_only, &node].map(|it| it.ask("node", json!({}))["writes"].clone()), [false, true]);
    assert_eq!(node.send("POST", "/control/reset", "{}").0, 404);
    assert_eq!(node.send("GET", "/api/write/create_topic", r#"{"topic":"t"}"#).0, 405);
    for route in ROUTES {
        read_only.rejects(route, json!({ "topic": "t" }), 403, "changes need --ui-write");
        for headers in ["Host: localhost\r\nOrigin: http://example.org\r\n", "Host: example.org\r\n"] {
            node.headers = headers.into();
            node.rejects(route, json!({ "topic": "t" }), 403, "is not allowed");
        }
    }
    node.headers.clear();
    assert_eq!([&read_only, &node].map(|it| it.ask("topics", json!({}))["total"].clone()), [0, 0]);
}

#[test]
fn a_topic_is_created_configured_emptied_and_deleted_by_its_id() {
    let node = Controlled::of(&[], writable);
    node.rejects("create_topic", json!({ "topic": "a b" }), 409, "INVALID_TOPIC_EXCEPTION");
    node.rejects("create_topic", json!({ "topic": "t", "config": { "retention.ms": "x" } }), 409, "retention.ms");
    let config = json!({ "cleanup.policy": "compact", "retention.ms": "-1" });
    let id = &node.write("create_topic", json!({ "topic": "t", "partitions": 2, "config": config }))["id"];
    node.write("add_partitions", json!({ "topic": "t", "id": id, "partitions": 3 }));
    node.rejects("add_partitions", json!({ "topic": "t", "id": id, "partitions": 1 }), 409, "INVALID_PARTITIONS");
    for partition in 0..3 {
        node.write("produce", json!({ "topic": "t", "partition": partition, "key": "k" }));
    }
    node.rejects("empty_topic", json!({ "topic": "t", "id": id }), 409, "only compacted");
    let config = json!({ "cleanup.policy": null, "segment.ms": "86400000" });
    node.write("configure_topic", json!({ "topic": "t", "id": id, "config": config }));
    let set = json!([["retention.ms", "-1"], ["segment.ms", "86400000"]]);
    assert_eq!(node.write("settings", json!({ "topic": "t" }))["set"], set);
    node.write("empty_topic", json!({ "topic": "t", "id": id, "partition": 1 }));
    assert_eq!(node.of_partitions("t", "start"), json!([0, 1, 0]));
    node.write("empty_topic", json!({ "topic": "t", "id": id }));
    assert_eq!(node.of_partitions("t", "start"), json!([1, 1, 1]));
    node.write("delete_topic", json!({ "topic": "t", "id": id }));

    node.write("create_topic", json!({ "topic": "t" }));
    for route in ["delete_topic", "empty_topic", "configure_topic"] {
        node.rejects(route, json!({ "topic": "t", "id": id }), 409, "created again");
        node.rejects(route, json!({ "topic": "t" }), 400, "id is required");
    }
    assert_eq!(node.ask("topics", json!({}))["total"], 1);
}

#[test]
fn delete_topic_enable_applies_to_the_web_ui() {
    let node = Controlled::with(&["delete.topic.enable=false"]);
    let id = &node.write("create_topic", json!({ "topic": "t" }))["id"];
    node.rejects("delete_topic", json!({ "topic": "t", "id": id }), 409, "TOPIC_DELETION_DISABLED");
}

#[test]
fn a_reset_commits_what_was_previewed() {
    let node = Controlled::of(&[], writable);
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[("retention.ms", "-1")]);
    for time in [1000, 2000, 3000] {
        produce(&mut client, "t", batch_at(time, &["a"]));
    }
    find_coordinator(&mut client, "g");
    assert_eq!(commit(&mut client, &commit_request("g", "t", "", -1, &[(0, 2)]), 8), [(0, 0)]);
    let preview = |to: &str, at: i64| node.write("preview_offsets", json!({ "group": "g", "to": to, "at": at }));
    for (to, at, offsets) in [
        ("earliest", 0, json!([0, 0])),
        ("latest", 0, json!([3, 0])),
        ("time", 1500, json!([1, 0])),
        ("time", 9000, json!([3, 0])),
        ("offset", 9, json!([3, 0])),
        ("shift", -1, json!([1, null])),
        ("shift", i64::MIN, json!([0, null])),
    ] {
        assert_eq!(each(&preview(to, at)["offsets"], "offset"), offsets, "{to} {at}");
    }
    let row = &preview("latest", 0)["offsets"][0];
    assert_eq!(row["current"], 2);
    produce(&mut client, "t", batch(&["after the preview"]));
    let topics = json!([{ "topic": "t", "id": row["id"], "offsets": [[0, row["offset"]]] }]);
    node.write("reset_offsets", json!({ "group": "g", "topics": topics }));
    assert_eq!(each(&preview("latest", 0)["offsets"], "current"), json!([3, null]));

    delete(&mut client, "t");
    create(&mut client, "t", 1, &[]);
    node.rejects("reset_offsets", json!({ "group": "g", "topics": topics }), 409, "created again");
    node.write("delete_group", json!({ "group": "g" }));
    node.rejects("delete_group", json!({ "group": "g" }), 404, "there is no group");
}

#[test]
fn json_for_a_topic_with_a_schema_is_encoded_or_rejected() {
    let node = Controlled::of(&[], with_registry);
    node.write("create_topic", json!({ "topic": "t" }));
    let schema = |kind: Value| {
        let schema = json!({ "type": "record", "name": "R", "fields": [{ "name": "n", "type": kind }] });
        json!({ "subject": "t-value", "schema": schema.to_string() })
    };
    assert_eq!(node.write("check_schema", schema(json!("int")))["reasons"], json!([]));
    assert_eq!(node.write("register_schema", schema(json!(["null", "int"]))), json!({ "id": 1, "version": 1 }));
    assert!(node.write("check_schema", schema(json!("string")))["reasons"][0].is_string());
    node.rejects("register_schema", schema(json!("string")), 409, "incompatible");
    let found = &node.write("serializer", json!({ "topic": "t", "field": "value" }))["schema"];
    assert_eq!((&found["subject"], &found["example"]), (&json!("t-value"), &json!(r#"{"n":0}"#)));

    for path in ["/api/write/produce", "/control/produce"] {
        let stored = |body| node.stored_value("t", &node.call("POST", path, body)["offset"]);
        assert_eq!(stored(json!({ "topic": "t", "value": r#"{"n":1}"# })), [0, 0, 0, 0, 1, 2, 2]);
        assert_eq!(stored(json!({ "topic": "t", "value": "{}", "value_format": "text" })), b"{}");
        assert_eq!(stored(json!({ "topic": "t", "value": "AP8=", "value_format": "base64" })), [0, 255]);
        assert_eq!(stored(json!({ "topic": "t", "value": "no JSON" })), b"no JSON");
        let (status, why) = node.rejection(path, json!({ "topic": "t", "value": r#"{"n":"1"}"# }));
        assert!(status == 400 && why.contains("in the field 'n'"), "{why}");
        assert_eq!(node.rejection(path, json!({ "topic": "t", "value": "{", "value_format": "schema" })).0, 400);
    }
    assert_eq!(node.of_partitions("t", "end"), json!([8]));
}

#[test]
fn only_the_web_ui_compresses_a_record_that_exceeds_the_topics_limit() {
    let node = Controlled::with(&[]);
    node.write("create_topic", json!({ "topic": "t", "config": { "max.message.bytes": "1000" } }));
    let value = "v".repeat(5000);
    let (status, written) = node.write_when_ready("produce", json!({ "topic": "t", "value": value }));
    assert_eq!(status, 200, "{written}");
    assert_eq!(node.stored_value("t", &json!(0)), value.as_bytes());
    let (_, why) = node.rejection("/control/produce", json!({ "topic": "t", "value": value }));
    assert!(why.contains("MESSAGE_TOO_LARGE"), "{why}");
}

/// Broker 2 serves the web UI. Broker 1 is the controller, the coordinator and the leader, and broker 2 asks it as a
/// super user.
#[test]
fn the_users_permissions_decide_at_the_node_that_acts() {
    let first = Broker::with(&[SETTINGS, &["super.users=User:admin;User:ANONYMOUS"]].concat());
    let mut admin = connect_at(first.address, "admin");
    let ids = ["mine", "theirs"].map(|topic| ottla_base::ids::uuid_to_text(create(&mut admin, topic, 1, &[])));
    let mut acls = Vec::new();
    for (name, operation) in [("mine", Operation::All), ("theirs", Operation::Describe)] {
        find_coordinator(&mut admin, name);
        assert_eq!(commit(&mut admin, &commit_request(name, name, "", -1, &[(0, 0)]), 8), [(0, 0)]);
        for kind in [ResourceType::Topic, ResourceType::Group] {
            acls.push(acl(Permission::Allow, "alice", operation, kind, name).with_host(s("127.0.0.1")));
        }
    }
    acls.push(acl(Permission::Allow, "alice", Operation::All, ResourceType::Topic, "theirs").with_host(s("192.0.2.1")));
    admin.call(&CreateAclsRequest::default().with_creations(acls), 3);
    let cluster_id = admin.call(&kafka_protocol::messages::DescribeClusterRequest::default(), 0).cluster_id;
    let controllers = format!("controller.quorum.bootstrap.servers={}", first.controller_address());
    let own = ["process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", &controllers];
    let mut node = Controlled::of(&[SETTINGS, &own].concat(), |options| {
        writable(options);
        with_registry(options);
        options.environment = vec![("CLUSTER_ID".to_owned(), cluster_id.to_string())];
    });
    node.rejects("create_topic", json!({ "topic": "new" }), 401, "login");
    node.log_in("alice", "alice");
    wait_for("broker 2 to know broker 1", || node.ask("groups", json!({}))["total"] == 2);
    assert_eq!(
        node.write("may", json!({ "topic": "theirs", "group": "theirs", "subject": "theirs-key" }))["may"],
        json!([])
    );
    assert_eq!(node.write("may", json!({ "group": "mine" }))["may"], json!(["reset_offsets", "delete_group"]));
    node.rejects("create_topic", json!({ "topic": "new" }), 403, "TOPIC_AUTHORIZATION_FAILED");
    node.rejects("register_schema", json!({ "subject": "theirs-value", "schema": "\"int\"" }), 403, "WRITE");
    // The subject does not exist, so any use of the schema would fail with another status.
    let by_schema = json!({ "topic": "theirs", "value": "1", "value_schema": { "subject": "absent" } });
    node.rejects("produce", by_schema, 403, "WRITE");
    node.rejects("serializer", json!({ "topic": "theirs", "field": "value" }), 403, "WRITE");
    let of_topic = |name, id, partition| json!({ "topic": name, "id": id, "offsets": [[partition, 1]] });
    let mine = of_topic("mine", &ids[0], 0);
    node.rejects("preview_offsets", json!({ "group": "mine", "topic": "theirs", "to": "latest" }), 403, "READ");
    node.rejects("preview_offsets", json!({ "group": "theirs", "topic": "mine", "to": "latest" }), 403, "READ");
    node.rejects("reset_offsets", json!({ "group": "theirs", "topics": [mine] }), 403, "GROUP_AUTHORIZATION_FAILED");
    for (other, status) in [(of_topic("theirs", &ids[1], 0), 403), (of_topic("mine", &ids[0], 1), 404)] {
        node.rejects("reset_offsets", json!({ "group": "mine", "topics": [mine, other] }), status, "were not reset");
    }
    assert_eq!(node.write("preview_offsets", json!({ "group": "mine", "to": "latest" }))["offsets"][0]["current"], 0);
    for (name, id, status) in [("theirs", &ids[1], 403), ("mine", &ids[0], 200)] {
        for (route, body) in [
            ("produce", json!({ "topic": name, "value": "v" })),
            ("reset_offsets", json!({ "group": name, "topics": [{ "topic": name, "id": id, "offsets": [[0, 1]] }] })),
            ("delete_group", json!({ "group": name })),
            ("empty_topic", json!({ "topic": name, "id": id })),
            ("configure_topic", json!({ "topic": name, "id": id, "config": { "retention.ms": "-1" } })),
            ("add_partitions", json!({ "topic": name, "id": id, "partitions": 2 })),
            ("delete_topic", json!({ "topic": name, "id": id })),
        ] {
            let response = node.write_when_ready(route, body);
            // Kafka's name of the error shows that a handler has rejected the request.
            let is_of_handler = status == 200 || response.1.contains("_AUTHORIZATION_FAILED");
            assert!(response.0 == status && is_of_handler, "{route} of {name}: {response:?}");
        }
    }
    assert_eq!(end_offset(&mut admin, "theirs"), 0);
}

#[test]
fn only_brokers_may_delegate_and_only_requests_of_the_web_ui() {
    use kafka_protocol::messages::{ApiKey, EnvelopeRequest};
    use kafka_protocol::protocol::Encodable;
    use ottla_base::errors::KafkaError;
    let broker = Broker::with(SETTINGS);
    let error_for = |user: &str, api: ApiKey| {
        // In version 0, both APIs take one empty array.
        let inner = crate::harness::client::frame(api as i16, 0, 0, &[0; 4]).slice(4..);
        let envelope = EnvelopeRequest::default()
            .with_request_data(inner)
            .with_request_principal(Some(b"\0\0\x05User\x06admin\0\0".to_vec().into()))
            .with_client_host_address(vec![127, 0, 0, 1].into());
        let mut body = bytes::BytesMut::from(&[0x53][..]);
        envelope.encode(&mut body, 0).unwrap();
        let mut client = connect_at(broker.address, user);
        client.send_body(ottla_protocol::api::PEER, 0, &body);
        let frame = client.receive_frame().unwrap();
        // The error code precedes the empty tagged fields.
        i16::from_be_bytes([frame[frame.len() - 3], frame[frame.len() - 2]])
    };
    assert_eq!(error_for("admin", ApiKey::DeleteGroups), 0);
    assert_eq!(error_for("alice", ApiKey::DeleteGroups), KafkaError::ClusterAuthorizationFailed.code());
    assert_eq!(error_for("admin", ApiKey::DescribeGroups), KafkaError::InvalidRequest.code());

    let grant = |user, operation| acl(Permission::Allow, user, operation, ResourceType::Cluster, "kafka-cluster");
    let acls = vec![
        grant("alice", Operation::ClusterAction),
        grant("bob", Operation::ClusterAction),
        grant("bob", Operation::Alter),
    ];
    connect_at(broker.address, "admin").call(&CreateAclsRequest::default().with_creations(acls), 3);
    wait_for("the ACLs to hold", || error_for("bob", ApiKey::DeleteGroups) == 0);
    assert_eq!(error_for("alice", ApiKey::DeleteGroups), KafkaError::ClusterAuthorizationFailed.code());
}
