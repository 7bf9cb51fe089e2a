//! `--strict --chaos`, with one kind of race at a time.
//!
//! The seed spares some changes, so a test repeats its change until it loses. The fixture raises the waits, and with them
//! the time for which a race waits for its first requests.

use super::*;
use crate::harness::client::Client;
use crate::node::configs::{alter, describe};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::*;
use ottla_base::errors::KafkaError;
use ottla_chaos::Settings;

const UNKNOWN_TOPIC: i16 = 3;
const NOT_LEADER: i16 = 6;
const TOPIC: i8 = 2;
const SIZE_LIMIT: &str = "max.message.bytes";

fn with_races(kinds: &str, settings: &[&str]) -> Controlled {
    Controlled::of(settings, |options| enable_races(options, 1, kinds))
}

fn enable_races(options: &mut Options, seed: u32, kinds: &str) {
    options.environment.push(("OTTLA_STRICT".into(), "1".into()));
    options.chaos = Some(Settings { seed, kinds: kinds.parse().unwrap() });
    options.topics = vec!["seeded:1".into()];
}

fn start(kinds: &str) -> (Controlled, Client) {
    let node = with_races(kinds, &["transaction.state.log.num.partitions=1"]);
    let client = node.broker.connect();
    (node, client)
}

/// Calls `loses` with new topics until it returns true, and returns that topic.
fn until_lost(client: &mut Client, mut loses: impl FnMut(&mut Client, &str) -> bool) -> String {
    let lost = (0..200).map(|_| unique("t")).find(|topic| {
        create(client, topic, 1, &[]);
        loses(client, topic)
    });
    lost.expect("no request lost the race")
}

/// Returns 0 for an unknown topic.
fn partition_count(client: &mut Client, topic: &str, may_create: bool) -> usize {
    let topics = vec![MetadataRequestTopic::default().with_name(Some(name(topic)))];
    let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(may_create);
    client.call(&request, 12).topics[0].partitions.len()
}

fn write(client: &mut Client, topic: &str) -> i16 {
    produce(client, topic, batch(&["v"])).error_code
}

#[track_caller]
fn assert_reported(node: &Controlled, kind: &str, hint: &str) {
    let report = node.call("GET", "/control/chaos", json!({}));
    assert_eq!(json!([report["kinds"], report["faults"][0]["kind"]]), json!([[kind], kind]), "{report}");
    assert!(
        [hint, " ms after the change: "].iter().all(|it| report["text"].as_str().unwrap().contains(it)),
        "{report}"
    );
}

#[test]
fn a_client_that_pauses_after_a_change_loses_no_race() {
    let node = Controlled::of(&[], |options| {
        keep_default_waits(options);
        enable_races(options, 1, "races");
    });
    let mut client = node.broker.connect();
    for topic in ["a", "b", "c", "d", "e"] {
        create(&mut client, topic, 1, &[]);
        let metadata = &node.broker.node().unwrap().node().metadata;
        wait_for("the topic", || metadata.image().topic(topic).is_some());
        // The pause is what is tested. A stalled machine only lengthens it.
        std::thread::sleep(std::time::Duration::from_millis(300));
        assert_eq!(list_offsets(&mut client, topic, &[(0, -1)])[0].error_code, 0);
    }
}

#[test]
fn a_new_topic_is_unknown_or_listed_without_being_served() {
    let (node, mut client) = start("late-topic");
    let topic = until_lost(&mut client, |client, topic| partition_count(client, topic, true) == 0);
    wait_for("the topic", || partition_count(&mut client, &topic, false) == 1);
    assert_eq!(write(&mut client, &topic), 0);
    let topic = until_lost(&mut client, |client, topic| {
        partition_count(client, topic, false) == 1
            && list_offsets(client, topic, &[(0, -1)])[0].error_code == NOT_LEADER
    });
    wait_for("the leader", || fetch(&mut client, &topic, 0).error_code == 0);
    assert_reported(&node, "late-topic", "Retry the request");
}

#[test]
fn a_rejected_batch_is_not_overtaken_and_acks_0_is_spared() {
    let (_node, mut client) = start("late-topic");
    let send = |client: &mut Client, topic: &str, at| produce(client, topic, sequenced(7, 0, at, 1)).error_code;
    let topic = until_lost(&mut client, |client, topic| send(client, topic, 0) == NOT_LEADER);
    wait_for("the leader", || fetch(&mut client, &topic, 0).error_code == 0);
    let codes = [1, 0, 1].map(|sequence| send(&mut client, &topic, sequence));
    assert_eq!(codes, [KafkaError::OutOfOrderSequenceNumber.code(), 0, 0]);

    let topic = until_lost(&mut client, |client, topic| partition_count(client, topic, false) == 0);
    client.send(&produce_request(&topic, 0, batch(&["v"]), 0), 12);
    assert_eq!(produce(&mut client, &topic, batch(&["v"])).base_offset, 1);
}

#[test]
fn a_new_partition_is_late_and_the_old_one_is_served() {
    let (node, mut client) = start("late-partition");
    let topic = until_lost(&mut client, |client, topic| {
        let grown = CreatePartitionsTopic::default().with_name(name(topic)).with_count(2).with_assignments(None);
        client.call(&CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(60_000), 3);
        assert_eq!(write(client, topic), 0);
        partition_count(client, topic, false) == 1
    });
    wait_for("the partition", || produce_to(&mut client, &topic, 1, batch(&["v"])).error_code == 0);
    assert_reported(&node, "late-partition", "Refresh the metadata");
}

#[test]
fn a_setting_is_late_but_a_lower_limit_applies_at_once() {
    let (node, mut client) = start("late-config");
    let too_large = KafkaError::MessageTooLarge.code();
    let topic = until_lost(&mut client, |client, topic| {
        alter(client, topic, &[(SIZE_LIMIT, 0, Some("20"))]);
        let is_old = describe(client, TOPIC, topic, Some(&[SIZE_LIMIT])).configs[0].value != Some(s("20"));
        assert_eq!(write(client, topic), too_large);
        alter(client, topic, &[(SIZE_LIMIT, 0, Some("2000"))]);
        is_old && write(client, topic) == too_large
    });
    wait_for("the higher limit", || write(&mut client, &topic) == 0);
    assert_reported(&node, "late-config", "Poll until you see the new value");
}

#[test]
fn a_deleted_topic_lingers_but_accepts_no_write() {
    let (node, mut client) = start("late-deletion");
    let topic = until_lost(&mut client, |client, topic| {
        delete(client, topic);
        partition_count(client, topic, true) == 1
    });
    assert_eq!(write(&mut client, &topic), UNKNOWN_TOPIC);
    assert_eq!(partition_count(&mut client, &topic, false), 0);
    assert_reported(&node, "late-deletion", "no longer listed");
}

#[test]
fn a_permission_is_late_but_a_denial_applies_at_once() {
    let mut node = with_races("late-acl", security::SETTINGS);
    let [mut admin, mut alice] = ["admin", "alice"].map(|user| security::connect_at(node.broker.address, user));
    let denied = KafkaError::TopicAuthorizationFailed.code();
    until_lost(&mut admin, |admin, topic| {
        node.allow_alice(Operation::Write, ResourceType::Topic, topic);
        let was_denied = write(&mut alice, topic) == denied;
        wait_for("the permission", || write(&mut alice, topic) == 0);
        let deny = security::acl(Permission::Deny, "alice", Operation::Write, ResourceType::Topic, topic);
        admin.call(&CreateAclsRequest::default().with_creations(vec![deny]), 3);
        let any = DescribeAclsRequest::default().with_resource_type_filter(1).with_operation(1).with_permission_type(1);
        let filter = any.with_resource_name_filter(Some(s(topic))).with_principal_filter(None).with_host_filter(None);
        let is_old = admin.call(&filter, 3).resources[0].acls.len() == 1;
        assert_eq!(write(&mut alice, topic), denied);
        was_denied && is_old
    });
    node.log_in("admin", "admin");
    assert_reported(&node, "late-acl", "An ACL was used");
}

#[test]
fn a_late_permission_drops_no_write_with_acks_0() {
    let node = with_races("late-acl", security::SETTINGS);
    let [mut admin, mut alice] = ["admin", "alice"].map(|user| security::connect_at(node.broker.address, user));
    for topic in ["a", "b", "c", "d", "e"] {
        create(&mut admin, topic, 1, &[]);
        node.allow_alice(Operation::Write, ResourceType::Topic, topic);
        alice.send(&produce_request(topic, 0, batch(&["v"]), 0), 12);
        assert_eq!(produce(&mut alice, topic, batch(&["v"])).base_offset, 1);
    }
}

#[test]
fn a_new_coordinator_is_loading() {
    let (node, mut client) = start("loading-coordinator");
    let request = OffsetFetchRequest::default().with_group_id(group("g")).with_topics(None);
    wait_for("a lost race", || {
        node.control("reset", json!({}));
        find_coordinator(&mut client, "g");
        client.call(&request, 7).error_code == KafkaError::CoordinatorLoadInProgress.code()
    });
    wait_for("the coordinator", || client.call(&request, 7).error_code == 0);
    assert_reported(&node, "loading-coordinator", "Find it again");
}

#[test]
fn the_first_search_for_a_coordinator_and_the_first_producer_id_can_fail() {
    let finds = [0, 1].map(|key_type| FindCoordinatorRequest::default().with_key_type(key_type).with_key(s("x")));
    let init = InitProducerIdRequest::default().with_transactional_id(None);
    let mut errors = [const { Vec::new() }; 3];
    for seed in 1..=5 {
        let settings = ["transaction.state.log.num.partitions=1"];
        let node = Controlled::of(&settings, |options| enable_races(options, seed, "loading-coordinator"));
        let mut client = node.broker.connect();
        for (errors, find) in errors.iter_mut().zip(&finds) {
            errors.push(client.call(find, 3).error_code);
            wait_for("the coordinator", || client.call(find, 3).error_code == 0);
        }
        errors[2].push(client.call(&init, 4).error_code);
        wait_for("a producer id", || client.call(&init, 4).error_code == 0);
    }
    errors.iter_mut().for_each(|errors| errors.sort_unstable());
    let [unavailable, loading] = [KafkaError::CoordinatorNotAvailable, KafkaError::CoordinatorLoadInProgress]
        .map(|error| [0, 1, 1, 1, 1].map(|has_lost| has_lost * error.code()));
    assert_eq!(errors, [unavailable, unavailable, loading]);
}

#[test]
fn librdkafka_never_gets_not_coordinator_from_a_new_coordinator() {
    let mut errors = Vec::new();
    for seed in 1..=5 {
        let node = Controlled::of(&[], |options| enable_races(options, seed, "loading-coordinator"));
        let mut client = node.broker.connect();
        let versions = ApiVersionsRequest::default().with_client_software_name(s("librdkafka"));
        client.call(&versions.with_client_software_version(s("2.16.2")), 3);
        find_coordinator(&mut client, "g");
        errors.push(
            client.call(&OffsetFetchRequest::default().with_group_id(group("g")).with_topics(None), 7).error_code,
        );
    }
    assert!(errors.contains(&KafkaError::CoordinatorLoadInProgress.code()), "{errors:?}");
    assert!(!errors.contains(&KafkaError::NotCoordinator.code()), "{errors:?}");
}

#[test]
fn the_next_transaction_is_too_early() {
    let (node, mut client) = start("late-markers");
    let id = || TransactionalId(s("x"));
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(id().0);
    wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
    find_coordinator(&mut client, "g");
    let init = InitProducerIdRequest::default().with_transactional_id(Some(id())).with_transaction_timeout_ms(600_000);
    wait_for("producer ids", || client.call(&init, 4).error_code == 0);
    let InitProducerIdResponse { producer_id, producer_epoch, .. } = client.call(&init, 4);
    let add = AddOffsetsToTxnRequest::default().with_transactional_id(id()).with_group_id(group("g"));
    let add = add.with_producer_id(producer_id).with_producer_epoch(producer_epoch);
    let end = EndTxnRequest::default().with_transactional_id(id());
    let end = end.with_producer_id(producer_id).with_producer_epoch(producer_epoch);
    assert_eq!(client.call(&add, 3).error_code, 0);
    wait_for("a lost race", || {
        assert_eq!(client.call(&end, 3).error_code, 0);
        let error = client.call(&add, 3).error_code;
        let has_lost = node.call("GET", "/control/chaos", json!({}))["count"] != 0;
        assert_eq!(error, if has_lost { KafkaError::ConcurrentTransactions.code() } else { 0 });
        wait_for("the markers", || client.call(&add, 3).error_code == 0);
        has_lost
    });
    assert_reported(&node, "late-markers", "before the previous one was complete");
}

#[test]
fn seeds_and_resets_are_never_late() {
    let (node, mut client) = start("races");
    for _ in 0..3 {
        assert_eq!(write(&mut client, "seeded"), 0);
        create(&mut client, "t", 1, &[]);
        node.control("reset", json!({}));
        assert_eq!(["seeded", "t"].map(|topic| partition_count(&mut client, topic, false)), [1, 0]);
    }
    assert_eq!(node.call("GET", "/control/chaos", json!({}))["count"], 0);
}
