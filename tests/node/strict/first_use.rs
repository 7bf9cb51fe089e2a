//! The first use of a topic, a coordinator or a producer id, and the development defaults.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::security;
use crate::node::transactions::Producer;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::*;
use ottla_base::errors::KafkaError;
use ottla_broker::boot::{Options, configuration};
use ottla_metadata::acl::{Operation, Permission, ResourceType};
use ottla_server::testing::state::as_version;
use tempfile::TempDir;

const UNKNOWN_TOPIC: i16 = 3;
const LEADER_NOT_AVAILABLE: i16 = 5;
const LOAD_IN_PROGRESS: i16 = 14;

/// Starts a broker with this value of `OTTLA_STRICT`. The broker must be dropped before its directory.
fn start(strict: &str, release: Option<&str>) -> (TempDir, Broker) {
    let dir = tempfile::tempdir().unwrap();
    let settings = ["transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1"];
    let mut options = Broker::options(dir.path(), &settings);
    options.environment.push(("OTTLA_STRICT".into(), strict.into()));
    options.as_version = release.and_then(|release| as_version::parse(release).unwrap());
    (dir, Broker::of(options))
}

fn metadata(client: &mut Client, topic: &str, version: i16) -> i16 {
    let topics = vec![MetadataRequestTopic::default().with_name(Some(name(topic)))];
    let response = client.call(&MetadataRequest::default().with_topics(Some(topics)), version);
    let [topic] = &response.topics[..] else { panic!("{response:?}") };
    assert_eq!(topic.partitions.is_empty(), topic.error_code != 0);
    topic.error_code
}

fn find(client: &mut Client, key_type: i8) -> Vec<i16> {
    let keys = vec![s("g:AAAAAAAAAAAAAAAAAAAABw:0"), s("g:AAAAAAAAAAAAAAAAAAAABw:1")];
    let request = FindCoordinatorRequest::default().with_key_type(key_type).with_coordinator_keys(keys);
    client.call(&request, 6).coordinators.iter().map(|it| it.error_code).collect()
}

fn init(client: &mut Client, id: Option<&str>) -> i16 {
    let request = InitProducerIdRequest::default().with_transactional_id(id.map(|id| TransactionalId(s(id))));
    client.call(&request.with_transaction_timeout_ms(60_000), 4).error_code
}

#[test]
fn the_request_that_creates_a_topic_gets_an_error_in_every_version() {
    let (_dir, broker) = start("1", None);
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
    let (_dir, broker) = start("1", None);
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
    let dir = tempfile::tempdir().unwrap();
    let mut options = Broker::options(dir.path(), security::SETTINGS);
    options.environment.push(("OTTLA_STRICT".into(), "1".into()));
    let broker = Broker::of(options);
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
fn the_first_topic_and_producer_id_get_the_errors_of_the_release() {
    for (strict, release, wanted) in [
        ("0", None, [0, 0]),
        ("1", None, [UNKNOWN_TOPIC, LOAD_IN_PROGRESS]),
        ("1", Some("3.6"), [UNKNOWN_TOPIC, LOAD_IN_PROGRESS]),
        ("1", Some("3.3"), [UNKNOWN_TOPIC, 0]),
        ("1", Some("3.2"), [LEADER_NOT_AVAILABLE, 0]),
    ] {
        let (_dir, broker) = start(strict, release);
        let mut client = broker.connect();
        assert_eq!([metadata(&mut client, "t", 6), init(&mut client, None)], wanted, "{release:?}");
        wait_for("a producer id", || init(&mut client, None) == 0);
    }
}

#[test]
fn the_first_search_for_each_kind_of_coordinator_fails() {
    for (strict, wanted) in [("0", 0), ("1", KafkaError::CoordinatorNotAvailable.code())] {
        let (_dir, broker) = start(strict, None);
        let mut client = broker.connect();
        for key_type in 0..=2 {
            assert_eq!(find(&mut client, key_type), [wanted; 2]);
            wait_for("the coordinator", || find(&mut client, key_type) == [0; 2]);
        }
    }
}

#[test]
fn requests_without_a_backoff_fail_too() {
    let describe = DescribeGroupsRequest::default().with_groups(vec![group("g")]);
    // A stalled machine acts as a backoff, so the test may need another broker.
    wait_for("the errors of immediate requests", || {
        let (_dir, broker) = start("1", None);
        let mut client = broker.connect();
        let of_topic = [metadata(&mut client, "t", 12), metadata(&mut client, "t", 12)];
        find(&mut client, 0);
        let of_group = client.call(&describe, 5).groups[0].error_code;
        (of_topic, of_group) == ([UNKNOWN_TOPIC; 2], KafkaError::NotCoordinator.code())
    });
}

#[test]
fn a_transactional_producer_retries_for_its_first_id_and_after_an_abort() {
    for (strict, wanted) in [("0", [0, 0]), ("1", [LOAD_IN_PROGRESS, KafkaError::ConcurrentTransactions.code()])] {
        let (_dir, broker) = start(strict, None);
        let mut client = broker.connect();
        wait_for("the coordinator", || find(&mut client, 1) == [0; 2]);
        let first = init(&mut client, Some("x"));
        wait_for("a producer id", || init(&mut client, Some("x")) == 0);
        let mut predecessor = Producer::first(&broker);
        assert_eq!(predecessor.write(), 0);
        assert_eq!([first, init(&mut client, Some("x"))], wanted);
        wait_for("the abort", || init(&mut client, Some("x")) == 0);
        assert_eq!(predecessor.stable(), (2, vec![0]));
    }
}

#[test]
fn the_initial_rebalance_delay_is_kafkas_unless_it_is_set() {
    for (strict, set, wanted) in [("0", None, 0), ("1", None, 3000), ("1", Some(0), 0)] {
        let options = Options {
            environment: vec![("OTTLA_STRICT".into(), strict.into())],
            overrides: Vec::from_iter(set.map(|ms| format!("group.initial.rebalance.delay.ms={ms}"))),
            ..Options::default()
        };
        assert_eq!(configuration(&options).unwrap().groups.initial_rebalance_delay_ms, wanted);
    }
}

#[test]
fn what_another_node_has_just_created_is_not_a_first_use() {
    let (_dir, first) = start("1", None);
    let mut at_first = first.connect();
    let cluster_id = at_first.call(&DescribeClusterRequest::default(), 0).cluster_id.to_string();
    let controllers = format!("controller.quorum.bootstrap.servers={}", first.controller_address());
    let settings = ["process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", &controllers];
    let environment = vec![("CLUSTER_ID".into(), cluster_id), ("OTTLA_STRICT".into(), "1".into())];
    let dir = tempfile::tempdir().unwrap();
    let second = Broker::of(Options { environment, ..Broker::options(dir.path(), &settings) });
    let mut at_second = second.connect();
    // The second node lags only sometimes.
    for topic in (0..20).map(|number| format!("t{number}")) {
        at_first.call(&create_request(&topic, 1, &[]), 7);
        assert_eq!(metadata(&mut at_second, &topic, 12), 0);
    }
    assert_eq!(find(&mut at_first, 0), [KafkaError::CoordinatorNotAvailable.code(); 2]);
    assert_eq!(find(&mut at_second, 0), [0; 2]);
}
