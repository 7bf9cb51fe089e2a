//! Requests that Kafka rejects.

use crate::harness::fixture::*;
use crate::node::configs::alter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use kafka_protocol::protocol::Request;

const VALIDATION: &str = "confluent.value.schema.validation";
const TOPIC_ALREADY_EXISTS: i16 = 36;
const INVALID_CONFIG: i16 = 40;

struct Node {
    broker: Broker,
    _dir: tempfile::TempDir,
}

/// Starts a default node and a strict one.
fn both(settings: &[&str]) -> [Node; 2] {
    ["0", "1"].map(|strict| {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), settings);
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        options.schema_registry = Some("0".into());
        Node { broker: Broker::of(options), _dir: dir }
    })
}

impl Node {
    fn closes_after(&self, request: &impl Request) -> bool {
        let mut client = self.broker.connect();
        client.send(request, 3);
        client.is_closed()
    }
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
    for node in &both(&[]) {
        let filter = DescribeAclsRequest::default().with_resource_type_filter(1).with_operation(1);
        assert!(node.closes_after(&filter));
        assert!(!node.closes_after(&filter.with_permission_type(1)));
        assert!(node.closes_after(&CreateAclsRequest::default().with_creations(vec![Default::default()])));
        assert!(node.closes_after(&DeleteAclsRequest::default().with_filters(vec![Default::default()])));
    }
}
