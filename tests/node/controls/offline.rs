//! Offline log directories and replicas are visible in Kafka's responses, in the metrics and in the web UI's data.

use super::health::create_on;
use super::*;
use crate::node::admin_listener::assert_shown;
use crate::node::security::{SETTINGS, connect_at};
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{BrokerId, DescribeLogDirsRequest, DescribeTopicPartitionsRequest, MetadataRequest};
use ottla_base::ids::DIRECTORY_LOST;
use std::path::{Path, PathBuf};

const STORAGE_ERROR: i16 = 56;

impl Controlled {
    /// Starts a node with the log directories `data` and `spare`. The metadata log is in the first.
    fn with_two_directories(dir: tempfile::TempDir) -> Controlled {
        let setting = two_directories(dir.path());
        Controlled::in_dir(dir, &[&setting], |_| ())
    }

    /// Restarts a node of [`Controlled::with_two_directories`], and calls `spoil` with `spare` while it is stopped.
    fn restart_after(self, spoil: impl FnOnce(&Path)) -> Controlled {
        let Controlled { broker, dir, .. } = self;
        broker.stop();
        spoil(&spare(dir.path()));
        Controlled::with_two_directories(dir)
    }

    fn assert_offline_metrics(&self, directories: u32, replicas: u32) {
        assert_shown(self.admin, &format!("kafka_log_logmanager_offlinelogdirectorycount {directories}.0"));
        assert_shown(self.admin, &format!("kafka_server_replicamanager_offlinereplicacount {replicas}.0"));
    }

    fn wait_for_health(&self, field: &str, expected: Value) {
        wait_for_ok(field, || {
            let health = self.ask("health", json!({}));
            if health[field] == expected { Ok(()) } else { Err(health.to_string()) }
        });
    }
}

fn two_directories(dir: &Path) -> String {
    format!("log.dirs={},{}", dir.join("data").display(), spare(dir).display())
}

fn spare(dir: &Path) -> PathBuf {
    dir.join("spare")
}

fn replace_with_file(path: &Path) {
    std::fs::remove_dir_all(path).unwrap();
    std::fs::write(path, "a file").unwrap();
}

/// Starts broker 2 with two log directories. Its controller is `first`.
fn second_broker(first: &Controlled, dir: &Path) -> Broker {
    let controllers = format!("controller.quorum.bootstrap.servers={}", first.broker.controller_address());
    let directories = two_directories(dir);
    let settings =
        ["process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", &controllers, &directories];
    let mut options = Broker::options(dir, &settings);
    let node = first.broker.node().unwrap().node();
    options.environment = vec![("CLUSTER_ID".to_owned(), node.cluster_id.to_string())];
    let second = Broker::of(options);
    wait_for("broker 2", || node.metadata.image().broker(2).is_some_and(|it| !it.fenced));
    second
}

/// Takes one replica offline, as a broken invariant does, and reports that to the controller.
fn fail_replica(broker: &Broker, topic: &str, index: i32) {
    let node = broker.node().unwrap().node();
    wait_for("the replica", || node.find_replica(topic, index).is_ok());
    let replica = node.find_replica(topic, index).unwrap();
    node.replicas.fail(&replica, &"the test has failed it");
    node.replicas.queue_assignment((replica.topic_id, index), DIRECTORY_LOST);
}

/// Waits until Metadata has this leader and these offline replicas, and checks that DescribeTopicPartitions agrees.
fn wait_for_partition(broker: &Broker, topic: &str, index: i32, leader: i32, offline: &[i32]) {
    let mut client = broker.connect();
    let expected = (BrokerId(leader), Vec::from_iter(offline.iter().copied().map(BrokerId)));
    let asked = MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request = MetadataRequest::default().with_topics(Some(vec![asked]));
    wait_for_ok("the partition's state", || {
        let partition = client.call(&request, 12).topics.remove(0).partitions.remove(index as usize);
        let found = (partition.leader_id, partition.offline_replicas);
        if found == expected { Ok(()) } else { Err(format!("{found:?}")) }
    });
    let asked = TopicRequest::default().with_name(name(topic));
    let mut response = client.call(&DescribeTopicPartitionsRequest::default().with_topics(vec![asked]), 0);
    let partition = response.topics.remove(0).partitions.remove(index as usize);
    assert_eq!((partition.leader_id, partition.offline_replicas), expected);
}

/// Returns the error code of each log directory, and the number of replicas that it lists.
fn log_dirs(broker: &Broker, version: i16) -> Vec<(i16, usize)> {
    let results = broker.connect().call(&DescribeLogDirsRequest::default().with_topics(None), version).results;
    results.iter().map(|it| (it.error_code, it.topics.iter().map(|it| it.partitions.len()).sum())).collect()
}

/// Creates the topic `t` with a partition in each log directory, and returns the one in `spare`.
fn spread(node: &Controlled) -> i32 {
    let mut client = node.broker.connect();
    create(&mut client, "t", 2, &[]);
    for index in [0, 1] {
        assert_eq!(produce_to(&mut client, "t", index, batch(&["v"])).error_code, 0);
    }
    (0..2).find(|index| spare(node.dir.path()).join(format!("t-{index}")).exists()).unwrap()
}

#[test]
fn a_directory_that_is_unusable_at_startup_is_visible_with_its_replicas() {
    let node = Controlled::with_two_directories(tempfile::tempdir().unwrap());
    let lost = spread(&node);
    node.assert_offline_metrics(0, 0);
    let node = node.restart_after(replace_with_file);
    wait_for_partition(&node.broker, "t", lost, -1, &[1]);
    wait_for_partition(&node.broker, "t", 1 - lost, 1, &[]);
    node.assert_offline_metrics(1, 1);
    for version in 1..=4 {
        assert_eq!(log_dirs(&node.broker, version), [(0, 1), (STORAGE_ERROR, 0)], "version {version}");
    }
    let health = node.ask("health", json!({}));
    assert_eq!(health["disks"], json!([{ "broker": 1, "fault": "offline", "paths": [spare(node.dir.path())] }]));
    assert_eq!(health["offline_replicas"], json!([{ "broker": 1, "count": 1 }]));
    assert_eq!(health["partitions"]["offline"], 1);
}

#[test]
fn a_log_that_cannot_be_opened_is_an_offline_replica_in_an_online_directory() {
    let node = Controlled::with_two_directories(tempfile::tempdir().unwrap());
    let lost = spread(&node);
    let node = node.restart_after(|spare| {
        // Unlike a missing permission, this also stops a test that runs as root.
        let file = spare.join(format!("t-{lost}/partition.metadata"));
        std::fs::remove_file(&file).unwrap();
        std::fs::create_dir(&file).unwrap();
    });
    node.assert_offline_metrics(0, 1);
    assert_eq!(log_dirs(&node.broker, 4), [(0, 1), (0, 0)]);
    let health = node.ask("health", json!({}));
    assert_eq!([&health["offline_replicas"], &health["disks"]], [&json!([{ "broker": 1, "count": 1 }]), &json!([])]);
    let row = json!({ "broker": 1, "topic": "t", "partitions": [lost], "unavailable": [lost] });
    assert_eq!(node.ask("brokers", json!({}))["offline_replicas"], json!({ "total": 1, "rows": [row] }));
}

#[test]
fn a_topic_whose_only_replica_of_a_partition_has_failed_serves_its_other_partitions() {
    let node = Controlled::with(&[]);
    create(&mut node.broker.connect(), "t", 2, &[]);
    fail_replica(&node.broker, "t", 0);
    wait_for_partition(&node.broker, "t", 0, -1, &[1]);
    node.assert_offline_metrics(0, 1);
    for _ in 0..20 {
        assert_eq!(node.ask("write/produce", json!({ "topic": "t", "value": "v" }))["partition"], 1);
    }
    let partitions = node.ask("topic", json!({ "topic": "t" }))["partitions"].take();
    assert_eq!(each(&partitions, "offline_replicas"), json!([[1], []]));
    assert_eq!(each(&partitions, "condition"), json!(["offline", null]));
    assert_eq!(each(&partitions, "end"), json!([null, 20]));
    let records = node.ask("records", json!({ "topic": "t" }));
    assert_eq!((records["records"].as_array().unwrap().len(), &records["unavailable"]), (20, &json!([0])));
    assert_eq!(each(&node.ask("topics", json!({}))["topics"], "offline_replicas"), json!([1]));
}

#[test]
fn another_brokers_failed_replica_is_not_shown_as_a_failed_disk_and_a_stopped_broker_as_neither() {
    let (node, dir) = (Controlled::with(&[]), tempfile::tempdir().unwrap());
    let second = second_broker(&node, dir.path());
    create_on(&mut node.broker.connect(), "t", &[1, 2], &[]);
    fail_replica(&second, "t", 0);
    wait_for_partition(&node.broker, "t", 0, 1, &[2]);
    let health = node.ask("health", json!({}));
    assert_eq!([&health["offline_replicas"], &health["disks"]], [&json!([{ "broker": 2, "count": 1 }]), &json!([])]);
    let row = json!({ "broker": 2, "topic": "t", "partitions": [0], "unavailable": [] });
    assert_eq!(node.ask("brokers", json!({}))["offline_replicas"]["rows"], json!([row]));

    second.stop();
    node.wait_for_health("down", json!([2]));
    let health = node.ask("health", json!({}));
    assert_eq!([&health["offline_replicas"], &health["disks"]], [&json!([]), &json!([])]);
}

#[test]
fn an_offline_directory_without_partitions_is_visible_on_other_nodes_with_its_path() {
    let (node, dir) = (Controlled::with(&[]), tempfile::tempdir().unwrap());
    second_broker(&node, dir.path()).stop();
    replace_with_file(&spare(dir.path()));
    let _second = second_broker(&node, dir.path());
    node.wait_for_health("disks", json!([{ "broker": 2, "fault": "offline", "paths": [spare(dir.path())] }]));
    assert_eq!(node.ask("health", json!({}))["offline_replicas"], json!([]));
}

#[test]
fn offline_replicas_are_shown_only_for_topics_that_the_user_may_describe() {
    let mut node = Controlled::with(SETTINGS);
    let mut admin = connect_at(node.broker.address, "admin");
    for topic in ["mine", "secret"] {
        create(&mut admin, topic, 1, &[]);
        fail_replica(&node.broker, topic, 0);
    }
    node.log_in("alice", "alice");
    assert_eq!(node.ask("health", json!({}))["offline_replicas"], json!([]));
    assert_eq!(node.ask("brokers", json!({}))["offline_replicas"], json!({ "total": 0, "rows": [] }));
    node.allow_alice(Operation::Describe, ResourceType::Topic, "mine");
    node.wait_for_health("offline_replicas", json!([{ "broker": 1, "count": 1 }]));
    let offline = node.ask("brokers", json!({}))["offline_replicas"].take();
    assert_eq!([&offline["total"], &each(&offline["rows"], "topic")], [&json!(1), &json!(["mine"])]);
}
