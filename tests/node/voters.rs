//! Requests to add, remove and update voters, sent to a quorum of one.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::update_raft_voter_request::{KRaftVersionFeature, Listener as UpdateListener};
use kafka_protocol::messages::*;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_protocol::messages::AddRaftVoterRequest;
use ottla_protocol::messages::add_raft_voter_request::Listener;
use std::net::{SocketAddr, TcpListener};

const STRANGER: Uuid = Uuid::from_u128(7);

fn quorum(client: &mut Client) -> DescribeQuorumResponse {
    let topic = TopicData::default()
        .with_topic_name(name("__cluster_metadata"))
        .with_partitions(vec![PartitionData::default()]);
    client.call(&DescribeQuorumRequest::default().with_topics(vec![topic]), 2)
}

/// Returns the directory id of the only voter, and the leader epoch.
fn voter(client: &mut Client) -> (Uuid, i32) {
    let partition = &quorum(client).topics[0].partitions[0];
    assert_eq!(partition.current_voters.len(), 1);
    (partition.current_voters[0].replica_directory_id, partition.leader_epoch)
}

fn add_request(id: i32, at: SocketAddr) -> AddRaftVoterRequest {
    let listener =
        Listener::default().with_name(s("CONTROLLER")).with_host(s(&at.ip().to_string())).with_port(at.port());
    AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(60_000)
        .with_voter_id(id)
        .with_voter_directory_id(STRANGER)
        .with_listeners(vec![listener])
        .with_ack_when_committed(true)
}

fn outcome(code: i16, message: Option<kafka_protocol::protocol::StrBytes>) -> (i16, String) {
    (code, message.map(|m| m.to_string()).unwrap_or_default())
}

fn add(client: &mut Client, request: &AddRaftVoterRequest) -> (i16, String) {
    let response = client.call(request, 1);
    outcome(response.error_code, response.error_message)
}

fn remove(client: &mut Client, id: i32, directory: Uuid) -> (i16, String) {
    let request =
        RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(id).with_voter_directory_id(directory);
    let response = client.call(&request, 0);
    outcome(response.error_code, response.error_message)
}

/// Returns an address that refuses connections. Only root can bind port 1, and it is never assigned automatically.
fn nowhere() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 1))
}

#[test]
fn wrong_requests_to_join_or_leave_are_rejected_as_by_kafka() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let (directory, _) = voter(&mut client);
    let key = |id, directory| format!("ReplicaKey(id={id}, directoryId={})", uuid_to_text(directory));
    let set = format!("[{}]", key(1, directory));
    for mut client in [client, broker.connect_to_controller()] {
        let cluster = add_request(2, nowhere()).with_cluster_id(Some(s("x")));
        let (code, text) = add(&mut client, &cluster);
        assert!(code == 104 && text.starts_with("The given id \"x\" doesn't match the cluster id \""), "{code} {text}");
        let invalid = (42, "Add voter request didn't include a valid voter".to_owned());
        assert_eq!(add(&mut client, &add_request(-1, nowhere())), invalid);
        let nil = add_request(2, nowhere()).with_voter_directory_id(Uuid::nil());
        assert_eq!(add(&mut client, &nil), invalid);
        let mut elsewhere = add_request(2, nowhere());
        elsewhere.listeners[0] = Listener::default().with_name(s("other")).with_host(s("h")).with_port(5);
        let text = "Add voter request didn't include the endpoint (Endpoints(endpoints={ListenerName(OTHER)=h/<unresolved>:5})) \
                    for the default listener ListenerName(CONTROLLER)";
        assert_eq!(add(&mut client, &elsewhere), (42, text.to_owned()));
        let text = format!("The voter id for {} is already part of the set of voters {set}.", key(1, STRANGER));
        assert_eq!(add(&mut client, &add_request(1, nowhere())), (126, text));

        let invalid = (42, "Remove voter request didn't include a valid voter".to_owned());
        assert_eq!(remove(&mut client, 1, Uuid::nil()), invalid);
        for (id, directory) in [(1, directory), (1, STRANGER), (2, STRANGER)] {
            let text = format!("Cannot remove voter {} from the set of voters {set}", key(id, directory));
            assert_eq!(remove(&mut client, id, directory), (127, text));
        }
    }
}

#[test]
fn a_static_quorum_is_not_changed() {
    let broker = Broker::with(&["controller.quorum.bootstrap.servers=", "controller.quorum.voters=1@127.0.0.1:9093"]);
    let mut client = broker.connect();
    let text = |doing: &str| format!("Cluster doesn't support {doing} voter because the kraft.version feature is 0");
    assert_eq!(add(&mut client, &add_request(2, nowhere())), (35, text("adding")));
    assert_eq!(remove(&mut client, 1, STRANGER), (35, text("removing")));
    let mut controller = broker.connect_to_controller();
    assert_eq!(voter_endpoint(&mut controller), ("127.0.0.1".to_owned(), 9093));
    let (directory, epoch) = voter(&mut controller);
    assert!(directory.is_nil());
    assert_eq!(update(&mut controller, &update_request(2, STRANGER, epoch, 5)).error_code, 127);
}

#[test]
fn a_voter_that_does_not_follow_the_log_is_asked_and_not_added() {
    let broker = Broker::with(&["controller.quorum.request.timeout.ms=60000"]);
    let other = Broker::with(&[]);
    let mut client = broker.connect();
    let (code, text) = add(&mut client, &add_request(2, other.controller_address()));
    assert_eq!(code, 7, "{text}");
    assert!(text.starts_with("Aborted add voter operation for ReplicaKey(id=2, "), "{text}");
    assert!(text.ends_with(") since it is lagging behind"), "{text}");
    let text = "Aborted add voter operation for since API_VERSIONS returned an error BROKER_NOT_AVAILABLE";
    assert_eq!(add(&mut client, &add_request(3, nowhere())), (7, text.to_owned()));
    voter(&mut client);
}

#[test]
fn one_voter_is_asked_at_a_time() {
    let broker = Broker::with(&["controller.quorum.request.timeout.ms=60000"]);
    let mut first = broker.connect();
    let silent = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    first.send(&add_request(2, silent.local_addr().unwrap()), 1);
    let (connection, _) = silent.accept().unwrap();
    let busy = (7, "Request timed out waiting for leader to handle previous voter change request".to_owned());
    let mut second = broker.connect();
    assert_eq!(add(&mut second, &add_request(3, nowhere())), busy);
    assert_eq!(remove(&mut second, 1, STRANGER), busy);
    drop(connection);
    let response = first.receive::<AddRaftVoterRequest>(1);
    assert_eq!(response.error_code, 7);
    let (code, _) = remove(&mut second, 1, STRANGER);
    assert_eq!(code, 127);
}

#[test]
fn an_unresponsive_voter_times_out() {
    let broker = Broker::with(&["controller.quorum.request.timeout.ms=200"]);
    let silent = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let mut client = broker.connect();
    let timed_out = (7, "The request timed out.".to_owned());
    assert_eq!(add(&mut client, &add_request(2, silent.local_addr().unwrap())), timed_out);
}

fn update_request(id: i32, directory: Uuid, epoch: i32, port: u16) -> UpdateRaftVoterRequest {
    let listener = UpdateListener::default().with_name(s("CONTROLLER")).with_host(s("elsewhere")).with_port(port);
    let versions = KRaftVersionFeature::default().with_min_supported_version(0).with_max_supported_version(1);
    UpdateRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_current_leader_epoch(epoch)
        .with_voter_id(id)
        .with_voter_directory_id(directory)
        .with_listeners(vec![listener])
        .with_k_raft_version_feature(versions)
}

fn update(client: &mut Client, request: &UpdateRaftVoterRequest) -> UpdateRaftVoterResponse {
    client.call(request, 0)
}

/// Returns the only voter's endpoint according to DescribeQuorum.
fn voter_endpoint(client: &mut Client) -> (String, u16) {
    let response = quorum(client);
    let listener = &response.nodes[0].listeners[0];
    (listener.host.to_string(), listener.port)
}

#[test]
fn a_voter_that_says_where_it_listens_must_be_in_the_quorum() {
    let broker = Broker::with(&[]);
    let mut controller = broker.connect_to_controller();
    let own_port = broker.controller_address().port();
    let (directory, epoch) = voter(&mut controller);
    for (request, code) in [
        (update_request(1, STRANGER, epoch, 5), 127),
        (update_request(2, directory, epoch, 5), 127),
        (update_request(1, Uuid::nil(), epoch, 5), 42),
        (update_request(1, directory, epoch - 1, 5), 74),
        (update_request(1, directory, epoch + 1, 5), 75),
        (update_request(1, directory, epoch, 5).with_listeners(vec![]), 42),
        (update_request(1, directory, epoch, 5).with_cluster_id(Some(s("x"))), 104),
        (update_request(1, directory, epoch, 5).with_k_raft_version_feature(KRaftVersionFeature::default()), 42),
    ] {
        let response = update(&mut controller, &request);
        let leader = &response.current_leader;
        assert_eq!(response.error_code, code, "{request:?}");
        assert_eq!((leader.leader_id.0, leader.leader_epoch), (1, epoch));
        assert_eq!((leader.host.as_str(), leader.port), ("127.0.0.1", i32::from(own_port)));
    }
    // A leader must reject an update of itself. Apache Kafka exits on this request.
    assert_eq!(update(&mut controller, &update_request(1, directory, epoch, 5)).error_code, 42);
    assert_eq!(voter_endpoint(&mut controller), ("127.0.0.1".to_owned(), own_port));
    // A broker listener does not serve this API.
    let mut client = broker.connect();
    client.send(&update_request(1, directory, epoch, 5), 0);
    assert!(client.is_closed());
}
