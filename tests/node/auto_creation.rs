//! The Metadata request that creates a topic gets Kafka's error, and so do its immediate retries.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::security;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::*;
use ottla_base::errors::KafkaError;
use ottla_broker::boot::Options;
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_server::testing::state::as_version;

const UNKNOWN_TOPIC: i16 = 3;
const LEADER_NOT_AVAILABLE: i16 = 5;

fn metadata(client: &mut Client, topic: &str, version: i16) -> i16 {
    let topics = vec![MetadataRequestTopic::default().with_name(Some(name(topic)))];
    let response = client.call(&MetadataRequest::default().with_topics(Some(topics)), version);
    let [topic] = &response.topics[..] else { panic!("{response:?}") };
    assert_eq!(topic.partitions.is_empty(), topic.error_code != 0);
    topic.error_code
}

#[test]
fn the_request_that_creates_a_topic_gets_an_error_in_every_version() {
    let broker = Broker::start();
    let mut client = broker.connect();
    for version in 0..=13 {
        let topic = format!("t{version}");
        assert_eq!(metadata(&mut client, &topic, version), UNKNOWN_TOPIC);
        assert_eq!(produce(&mut client, &topic, batch(&["v"])).error_code, 0);
    }
    wait_for("the topic", || metadata(&mut client, "t13", 12) == 0);
    assert_eq!(metadata(&mut client, "__consumer_offsets", 12), UNKNOWN_TOPIC);
    assert_eq!(metadata(&mut client, "not valid", 12), KafkaError::InvalidTopicException.code());
}

#[test]
fn asking_for_a_deleted_topic_recreates_it_at_once() {
    let broker = Broker::start();
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    assert_eq!(metadata(&mut client, "t", 12), 0);
    delete(&mut client, "t");
    assert_eq!(metadata(&mut client, "t", 12), UNKNOWN_TOPIC);
    let created = client.call(&create_request("t", 1, &[]), 7);
    assert_eq!(created.topics[0].error_code, KafkaError::TopicAlreadyExists.code());
}

#[test]
fn a_hidden_topic_needs_the_permission_to_create_it() {
    let broker = Broker::with(security::SETTINGS);
    let [mut admin, mut alice] = ["admin", "alice"].map(|user| security::connect_at(broker.address, user));
    let acl = security::acl(Permission::Allow, "alice", Operation::Describe, ResourceType::Topic, "*");
    assert_eq!(admin.call(&CreateAclsRequest::default().with_creations(vec![acl]), 3).results[0].error_code, 0);
    // On a stalled machine the topic is visible already, so the test may need another one.
    wait_for("a request for a hidden topic", || {
        let topic = unique("t");
        assert_eq!(metadata(&mut admin, &topic, 12), UNKNOWN_TOPIC);
        let error = metadata(&mut alice, &topic, 12);
        assert!([0, KafkaError::TopicAuthorizationFailed.code()].contains(&error), "{error}");
        error != 0
    });
}

#[test]
fn the_error_is_that_of_the_release() {
    for (release, wanted) in [("3.3", UNKNOWN_TOPIC), ("3.2", LEADER_NOT_AVAILABLE)] {
        let dir = tempfile::tempdir().unwrap();
        let as_version = as_version::parse(release).unwrap();
        let broker = Broker::of(Options { as_version, ..Broker::options(dir.path(), &[]) });
        assert_eq!(metadata(&mut broker.connect(), "t", 6), wanted, "{release}");
    }
}

#[test]
fn a_request_without_a_backoff_fails_too() {
    let broker = Broker::start();
    let mut client = broker.connect();
    // A stalled machine acts as a backoff, so the test may need another topic.
    wait_for("the error of an immediate request", || {
        let topic = unique("t");
        [metadata(&mut client, &topic, 12), metadata(&mut client, &topic, 12)] == [UNKNOWN_TOPIC; 2]
    });
}

#[test]
fn a_topic_that_another_node_has_just_created_gets_no_error() {
    let first = Broker::start();
    let dir = tempfile::tempdir().unwrap();
    let second = crate::node::observers::second(&first, dir.path(), &[]);
    let (mut at_first, mut at_second) = (first.connect(), second.connect());
    // The second node lags only sometimes.
    for topic in (0..20).map(|number| format!("t{number}")) {
        at_first.call(&create_request(&topic, 1, &[]), 7);
        assert_eq!(metadata(&mut at_second, &topic, 12), 0);
    }
}
