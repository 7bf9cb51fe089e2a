//! A coordinator that has lost the controllers serves while its follower fetches, and returns only retriable errors
//! once that follower may have replaced it.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::send;
use crate::node::followers::replicated_on;
use crate::node::groups::{commit, commit_request, heartbeat, join_request, stable};
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::*;
use ottla_base::ids::Uuid;
use ottla_broker::boot::Options;
use ottla_protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestTopic};
use ottla_protocol::messages::read_share_group_state_summary_request::{
    PartitionData, ReadShareGroupStateSummaryRequest, ReadStateSummaryData,
};
use std::net::SocketAddr;
use std::path::Path;

const LOAD_IN_PROGRESS: i16 = 14;
const NOT_AVAILABLE: i16 = 15;
const NOT_COORDINATOR: i16 = 16;
const REBALANCE_IN_PROGRESS: i16 = 27;

/// Broker 2 leads the internal topics, and broker 3 follows them. Node 1 is the controller.
struct Cluster {
    coordinator: Broker,
    follower: Broker,
    controller: Broker,
    registry: SocketAddr,
    topic_id: Uuid,
    _dirs: [tempfile::TempDir; 2],
}

pub(crate) fn broker_options(controller: &Broker, dir: &Path, settings: &[&str]) -> Options {
    let cluster_id = controller.connect().call(&DescribeClusterRequest::default(), 0).cluster_id;
    let controllers = format!("controller.quorum.bootstrap.servers={}", controller.controller_address());
    let own =
        ["process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0", "controlled.shutdown.enable=false", &controllers];
    let environment = vec![("CLUSTER_ID".to_owned(), cluster_id.to_string())];
    Options { environment, ..Broker::options(dir, &[&own, settings].concat()) }
}

impl Cluster {
    fn start(replicas: &[i32]) -> Cluster {
        let controller = Broker::with(&["broker.session.timeout.ms=600000"]);
        let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let settings = [
            "node.id=2",
            "broker.session.timeout.ms=3000",
            "broker.heartbeat.interval.ms=500",
            // The watchdog waits this long for a follower, so it closes no connection, and decides nothing here.
            "replica.fetch.wait.max.ms=600000",
            "replica.lag.time.max.ms=600000",
            "replica.socket.timeout.ms=600000",
        ];
        let mut options = broker_options(&controller, dirs[0].path(), &settings);
        let url_file = dirs[0].path().join("registry");
        options.schema_registry = Some("0".into());
        options.schema_registry_file = Some(url_file.clone());
        let coordinator = Broker::of(options);
        let follower = Broker::of(broker_options(&controller, dirs[1].path(), &["node.id=3"]));
        let url = std::fs::read_to_string(url_file).unwrap();
        let registry = url.trim().strip_prefix("http://").unwrap().parse().unwrap();

        let mut client = coordinator.connect();
        for topic in ["__consumer_offsets", "__transaction_state", "__share_group_state", "_schemas"] {
            let mut request = create_request(topic, -1, &[("cleanup.policy", "compact")]);
            request.topics[0].replication_factor = -1;
            let brokers = replicas.iter().copied().map(BrokerId).collect();
            request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(brokers)];
            assert_eq!(client.call(&request, 7).topics[0].error_code, 0, "{topic}");
        }
        replicated_on(&mut client, "t", 1, [2, 3]);
        let topic_id = || coordinator.node().unwrap().node().metadata.image().topic_id("t");
        wait_for("the topics", || topic_id().is_some());
        let topic_id = topic_id().unwrap();
        wait_for("a commit", || commit(&mut client, &commit_request("g", "t", "", -1, &[(0, 10)]), 7) == [(0, 0)]);
        wait_for("a schema", || post(registry, "/subjects/s/versions").contains(" 200 "));
        Cluster { coordinator, follower, controller, registry, topic_id, _dirs: dirs }
    }
}

fn post(registry: SocketAddr, path: &str) -> String {
    let body = r#"{"schema":"\"string\""}"#;
    let headers = format!("Host: localhost\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    send(registry, &format!("POST {path} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n{body}"))
}

fn read(registry: SocketAddr, path: &str) -> String {
    send(registry, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"))
}

fn lose(controller: Broker, coordinator: &Broker) {
    controller.stop();
    wait_for("the end of the session", || coordinator.node().unwrap().node().is_cut_off());
}

/// Returns the error code and the offsets of the group "g".
pub(crate) fn committed(client: &mut Client) -> (i16, Vec<i64>) {
    let topics =
        Some(vec![OffsetFetchRequestTopic::default().with_name(s("t").into()).with_partition_indexes(vec![0])]);
    let response = client.call(&OffsetFetchRequest::default().with_group_id(s("g").into()).with_topics(topics), 7);
    (response.error_code, response.topics.iter().flat_map(|it| &it.partitions).map(|it| it.committed_offset).collect())
}

/// Sends reads, and requests that are rejected without a write. Returns each API's name and error code, and the code
/// that it has at a coordinator that may have been replaced.
fn probe(client: &mut Client, topic_id: Uuid) -> Vec<(&'static str, i16, i16)> {
    let id = || TransactionalId(s("unknown"));
    let find = |key_type| FindCoordinatorRequest::default().with_key_type(key_type).with_key(s("g"));
    let classic = DescribeGroupsRequest::default().with_groups(vec![group("g")]);
    let consumer = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group("unknown")]);
    let delete = DeleteGroupsRequest::default().with_groups_names(vec![group("unknown")]);
    let end = EndTxnRequest::default().with_transactional_id(id());
    let transactions = DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]);
    let mut topic = ReadStateSummaryData::default();
    (topic.topic_id, topic.partitions) = (topic_id, vec![PartitionData::default()]);
    let mut summary = ReadShareGroupStateSummaryRequest::default();
    (summary.group_id, summary.topics) = (s("g"), vec![topic]);
    vec![
        ("OffsetFetch", committed(client).0, NOT_COORDINATOR),
        ("Heartbeat", heartbeat(client, "g", "unknown", 1), NOT_COORDINATOR),
        ("DescribeGroups", client.call(&classic, 5).groups[0].error_code, NOT_COORDINATOR),
        ("ConsumerGroupDescribe", client.call(&consumer, 0).groups[0].error_code, NOT_COORDINATOR),
        ("DeleteGroups", client.call(&delete, 2).results[0].error_code, NOT_COORDINATOR),
        ("EndTxn", client.call(&end, 5).error_code, NOT_COORDINATOR),
        ("DescribeTransactions", client.call(&transactions, 0).transaction_states[0].error_code, NOT_COORDINATOR),
        ("ReadShareGroupStateSummary", client.call(&summary, 0).results[0].partitions[0].error_code, NOT_COORDINATOR),
        ("ListGroups", client.call(&ListGroupsRequest::default(), 4).error_code, LOAD_IN_PROGRESS),
        ("ListTransactions", client.call(&ListTransactionsRequest::default(), 0).error_code, LOAD_IN_PROGRESS),
        ("FindCoordinator", client.call(&find(0), 3).error_code, NOT_AVAILABLE),
        ("FindCoordinator for a transaction", client.call(&find(1), 3).error_code, NOT_AVAILABLE),
    ]
}

/// Checks that all coordinators give final responses. A busy machine may delay a follower, so it retries.
fn assert_serves(client: &mut Client, topic_id: Uuid, registry: SocketAddr) {
    wait_for_ok("final responses", || {
        let codes = probe(client, topic_id);
        let is_final = codes.iter().all(|(_, code, _)| !(LOAD_IN_PROGRESS..=NOT_COORDINATOR).contains(code));
        if is_final { Ok(()) } else { Err(format!("{codes:?}")) }
    });
    wait_for("a commit", || commit(client, &commit_request("g", "t", "", -1, &[(0, 20)]), 7) == [(0, 0)]);
    wait_for("the offset", || committed(client) == (0, vec![20]));
    wait_for("the latest schema", || read(registry, "/subjects/s/versions/latest").contains(" 200 "));
    wait_for("a missing schema", || read(registry, "/schemas/ids/2").contains(" 404 "));
}

#[test]
fn a_coordinator_without_controllers_gives_final_responses_only_while_its_follower_fetches() {
    let Cluster { coordinator, follower, controller, registry, topic_id, _dirs } = Cluster::start(&[2, 3]);
    let (mut client, mut joining) = (coordinator.connect(), coordinator.connect());
    lose(controller, &coordinator);
    assert_serves(&mut client, topic_id, registry);
    let (member, generation) = stable(&mut client, "rebalancing");
    // The response to this join is ready when the first member has missed the rebalance, 20 s from now.
    joining.send(&join_request("rebalancing", "", &["range"]), 3);
    wait_for("the rebalance", || heartbeat(&mut client, "rebalancing", &member, generation) == REBALANCE_IN_PROGRESS);

    follower.stop();
    for (api, code, expected) in probe(&mut client, topic_id) {
        assert_eq!(code, expected, "{api}");
    }
    assert!(read(registry, "/schemas/ids/1").contains(" 200 "));
    // Each call waits for a leader until its timeout.
    std::thread::scope(|scope| {
        for path in ["/schemas/ids/2", "/subjects/s/versions/latest", "/subjects"] {
            scope.spawn(move || assert!(read(registry, path).contains(" 500 "), "{path}"));
        }
        for path in ["/subjects/s", "/compatibility/subjects/s/versions/latest"] {
            scope.spawn(move || assert!(post(registry, path).contains(" 500 "), "{path}"));
        }
    });
    assert_eq!(joining.receive::<JoinGroupRequest>(3).error_code, NOT_COORDINATOR);
}

#[test]
fn a_coordinator_without_other_replicas_needs_no_other_node() {
    let Cluster { coordinator, follower, controller, registry, topic_id, _dirs } = Cluster::start(&[2]);
    lose(controller, &coordinator);
    follower.stop();
    assert_serves(&mut coordinator.connect(), topic_id, registry);
}
