//! Brokers without a controller role, which follow the metadata of others.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::quotas::set as set_quota;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::*;
use std::path::Path;

/// Makes a topic of one partition that `brokers` have.
pub(crate) fn create_at(client: &mut Client, topic: &str, brokers: &[i32]) {
    let mut request = create_request(topic, -1, &[]);
    request.topics[0].replication_factor = -1;
    let brokers = brokers.iter().copied().map(BrokerId).collect();
    request.topics[0].assignments =
        vec![CreatableReplicaAssignment::default().with_partition_index(0).with_broker_ids(brokers)];
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
}

/// Makes topics until the controller whose data is in `dir` has a snapshot after `offset`; returns the snapshot's end
/// offset.
pub(crate) fn until_snapshot(client: &mut Client, dir: &Path, prefix: &str, offset: i64) -> i64 {
    let newest = || {
        let files =
            std::fs::read_dir(data(dir, "__cluster_metadata-0")).unwrap().map(|entry| entry.unwrap().file_name());
        let ids = files.filter_map(|name| name.to_str()?.strip_suffix(".checkpoint")?.split('-').next()?.parse().ok());
        ids.max().unwrap_or(0)
    };
    for i in 0.. {
        create(client, &format!("{prefix}-{i}"), 1, &[]);
        if newest() > offset {
            break;
        }
    }
    newest()
}

/// Starts broker 2, which follows the controller of `first` and keeps its data in `dir`.
pub(crate) fn second(first: &Broker, dir: &Path, settings: &[&str]) -> Broker {
    let cluster_id = first.connect().call(&DescribeClusterRequest::default(), 0).cluster_id;
    let controllers = format!("controller.quorum.bootstrap.servers={}", first.controller_address());
    let own = ["process.roles=broker", "node.id=2", "listeners=PLAINTEXT://127.0.0.1:0", &controllers];
    let mut options = Broker::options(dir, &[&own, settings].concat());
    // The cluster id comes from the same variable as in Kafka's container image.
    options.environment = vec![("CLUSTER_ID".to_owned(), cluster_id.to_string())];
    Broker::of(options)
}

#[test]
fn a_broker_resumes_from_a_snapshot() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), &["metadata.log.max.record.bytes.between.snapshots=500"]);
    let mut client = first.connect();
    let mut snapshot = 0;
    // First a new broker joins. Then a broker returns that was down while a snapshot replaced its part of the log.
    for time in ["new", "away"] {
        snapshot = until_snapshot(&mut client, first_dir.path(), time, snapshot);
        let second = second(&first, second_dir.path(), &[]);
        // It also receives the records after the snapshot.
        let last = format!("{time}-last");
        create(&mut client, &last, 1, &[]);
        let mut other = second.connect();
        wait_for("the new topic", || {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name(&last)));
            let request =
                MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false);
            other.call(&request, 12).topics[0].error_code == 0
        });
        assert_eq!(other.call(&MetadataRequest::default().with_topics(None), 12).brokers.len(), 2);
        second.stop();
    }
}

#[test]
fn a_broker_that_has_lost_its_metadata_keeps_its_records() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), &[]);
    let broker = second(&first, second_dir.path(), &[]);
    // The request goes through the second broker, which has applied the change when it responds.
    create_at(&mut broker.connect(), "kept", &[2]);
    assert_eq!(produce(&mut broker.connect(), "kept", batch(&["a", "b"])).error_code, 0);
    broker.stop();
    // This simulates replacing the disk that holds the metadata log.
    std::fs::remove_dir_all(data(second_dir.path(), "__cluster_metadata-0")).unwrap();
    let broker = second(&first, second_dir.path(), &[]);
    let mut client = broker.connect();
    assert_eq!(read(&mut client, "kept", 0).len(), 2);
    assert_eq!(produce(&mut client, "kept", batch(&["c"])).base_offset, 2);
}

#[test]
fn the_last_leader_does_not_lead_again_without_its_segments() {
    does_not_lead_after(|segment| std::fs::remove_file(segment).unwrap());
    does_not_lead_after(|segment| std::fs::write(segment, []).unwrap());
}

fn does_not_lead_after(loss: fn(&std::path::Path)) {
    let (first, dirs) = (Broker::with(&[]), [2, 3].map(|_| tempfile::tempdir().unwrap()));
    let start = |id: usize| second(&first, dirs[id - 2].path(), &[&format!("node.id={id}")]);
    let (leader, follower) = (start(2), start(3));
    create_at(&mut leader.connect(), "t", &[2, 3]);
    assert_eq!(produce(&mut leader.connect(), "t", batch(&["a", "b"])).error_code, 0);
    follower.stop();
    leader.stop();
    loss(&data(dirs[0].path(), "t-0/00000000000000000000.log"));
    let (emptied, intact) = (start(2), start(3));
    assert_eq!(produce(&mut emptied.connect(), "t", batch(&["c"])).error_code, 6, "NOT_LEADER_OR_FOLLOWER");
    wait_for("the other to lead", || fetch(&mut intact.connect(), "t", 0).error_code == 0);
    wait_for("its records", || read(&mut intact.connect(), "t", 0).len() == 2);
}

#[test]
fn requests_between_nodes_are_not_throttled_by_quotas() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), &["quota.window.num=2"]);
    let broker = second(&first, second_dir.path(), &[]);
    // The limit is so low that any request exceeds it.
    set_quota(&mut first.connect(), &[("user", None)], &[("request_percentage", Some(1e-9))]);
    for topic in ["a", "b", "c"] {
        create_at(&mut broker.connect(), topic, &[2]);
    }
}

#[test]
fn leadership_moves_when_a_leader_finds_corruption_in_its_log() {
    let (first_dir, second_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let first = Broker::on(first_dir.path(), &[]);
    let broker = second(&first, second_dir.path(), &[]);
    let mut client = first.connect();
    create_at(&mut broker.connect(), "t", &[2, 1]);
    // Each batch is large enough to get an index entry, so startup checks only the last one.
    let value = "v".repeat(10_000);
    for _ in 0..3 {
        assert_eq!(produce(&mut broker.connect(), "t", batch(&[&value])).error_code, 0);
    }
    broker.stop();
    let segment = data(second_dir.path(), "t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[8..12].fill(0xff);
    std::fs::write(&segment, bytes).unwrap();
    let broker = second(&first, second_dir.path(), &[]);
    let mut partition = || {
        let request = MetadataRequest::default().with_topics(None);
        client.call(&request, 12).topics.remove(0).partitions.remove(0)
    };
    wait_for("the whole ISR", || partition().isr_nodes.len() == 2);
    let elect = ElectLeadersRequest::default().with_topic_partitions(None).with_timeout_ms(10_000);
    first.connect().call(&elect, 2);
    wait_for("the preferred leader", || partition().leader_id == BrokerId(2));
    // A read detects the corruption, and clients then read from another replica. One error is not enough: broker 2 may
    // not know yet that it leads, and then has read nothing.
    let is_rejected = || fetch(&mut broker.connect(), "t", 0).error_code != 0;
    wait_for("another leader", || is_rejected() && partition().leader_id == BrokerId(1));
    wait_for("its records", || fetch(&mut first.connect(), "t", 0).error_code == 0);
    assert_eq!(read(&mut first.connect(), "t", 0).len(), 3);
    assert_eq!(produce(&mut first.connect(), "t", batch(&["d"])).base_offset, 3);
}

#[test]
fn an_auto_created_topic_uses_its_brokers_defaults() {
    let first = Broker::with(&["num.partitions=2"]);
    let dir = tempfile::tempdir().unwrap();
    for (settings, partitions) in [(&["num.partitions=3"][..], 3), (&[], 2)] {
        let second = second(&first, dir.path(), settings);
        let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name(&unique("used"))));
        let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(true);
        let mut client = second.connect();
        let mut made = 0;
        wait_for("the topic", || {
            let response = client.call(&request, 12);
            made = response.topics[0].partitions.len();
            response.topics[0].error_code == 0
        });
        assert_eq!(made, partitions);
        second.stop();
    }
}

#[test]
fn a_broker_that_is_down_can_still_be_configured() {
    let dir = tempfile::tempdir().unwrap();
    let first = Broker::with(&[]);
    let mut client = first.connect();
    second(&first, dir.path(), &[]).stop();
    wait_for("one broker only", || client.call(&DescribeClusterRequest::default(), 0).brokers.len() == 1);
    let request = ListConfigResourcesRequest::default().with_resource_types(vec![4]);
    let listed = client.call(&request, 1).config_resources;
    let mut names: Vec<&str> = listed.iter().map(|resource| resource.resource_name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["1", "2"]);
}

#[test]
fn a_broker_fails_over_from_an_unresponsive_controller() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (first, dir) = (Broker::with(&[]), tempfile::tempdir().unwrap());
    let servers = [silent.local_addr().unwrap(), first.controller_address()].map(|address| address.to_string());
    let servers = format!("controller.quorum.bootstrap.servers={}", servers.join(","));
    let broker = second(&first, dir.path(), &[&servers, "controller.quorum.request.timeout.ms=100"]);
    create_at(&mut broker.connect(), "t", &[2]);
    assert_eq!(produce(&mut broker.connect(), "t", batch(&["a"])).error_code, 0);
}
