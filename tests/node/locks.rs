//! Independent partitions and connections share no mutex on the paths of Produce and Fetch.
//!
//! A benchmark on two CPU cores cannot show this. So each connection is served on a thread of its own, which counts the
//! mutexes that it takes. This includes fetch sessions, followers, metrics, quotas and an authorizer. Connections still
//! share:
//! - atomic counters, and tokio's scheduler and timers;
//! - read locks on the replicas, ACLs and quotas, which wait only for a change of metadata or a quota's new client;
//! - a mutex when a fetch session is created, a closed segment is opened, a sync is started, or the memory for requests
//!   is used up;
//! - a mutex for each of these features while it is in use: replication throttles, schema validation, reads from tiered
//!   storage, diagnoses, the web UI and the test controls.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::followers::{Follower, replicated_on};
use kafka_protocol::messages::*;
use ottla_base::sync::{LockCounts, count_locks};
use ottla_broker::apis;
use ottla_broker::boot::Options;
use ottla_metadata::acl::Principal;
use ottla_net::transport::Transport;
use ottla_server::access::authorization::Caller;
use ottla_server::limits::connection_limits::Activity;
use ottla_server::network::connection;
use ottla_server::node::Node;
use ottla_server::request::context::ConnectionInfo;
use std::net::TcpListener;
use std::sync::Arc;
use std::thread::JoinHandle;

const ROUNDS: usize = 40;

/// Returns a client, and the thread that serves its connection until it is closed.
fn counted_connection(node: &Arc<Node>) -> (Client, JoinHandle<LockCounts>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = Client::connect(listener.local_addr().unwrap());
    let (stream, peer) = listener.accept().unwrap();
    stream.set_nonblocking(true).unwrap();
    stream.set_nodelay(true).unwrap();
    let guard = node.security.of_listener("PLAINTEXT").unwrap();
    let info = ConnectionInfo::new(node, "PLAINTEXT".into(), peer, guard, Activity::new());
    let info = Arc::new(ConnectionInfo { apis: apis::APIS, ..info });
    info.admit(Caller { principal: Principal::anonymous(), address: peer.ip(), has_delegation_token: false });
    let serve = async move {
        connection::serve(&mut Transport::Plain(tokio::net::TcpStream::from_std(stream).unwrap()), &info).await;
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    (client, std::thread::spawn(move || count_locks(|| runtime.block_on(serve))))
}

/// Writes to a partition, and reads it as a follower, as a consumer with a session, and as one without.
fn write_and_read(client: &mut Client, partition: i32) {
    let records = batch(&[&"v".repeat(40_000)]);
    let mut sessions = [0, 0];
    for round in 0..ROUNDS as i32 {
        let produced = client.call(&produce_request("t", partition, records.clone(), 1), 9);
        assert_eq!(produced.responses[0].partition_responses[0].error_code, 0);
        let from =
            |offset: i32| fetch_request(&[("t", partition, offset.into())]).with_min_bytes(1).with_max_wait_ms(1);
        for (session, request) in sessions.iter_mut().zip([from(round + 1).with_replica_id(BrokerId(2)), from(round)]) {
            *session = client.call(&request.with_session_id(*session).with_session_epoch(round), 12).session_id;
            assert_ne!(*session, 0);
        }
        let read = client.call(&from(round), 12);
        assert!(read.responses[0].partitions[0].records.as_ref().unwrap().len() >= records.len());
    }
}

/// The mutexes that two clients of these partitions both take in at least every other round.
fn shared_mutexes(partitions: [i32; 2], client_ids: [&'static str; 2]) -> Vec<&'static str> {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        "broker.session.timeout.ms=600000",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let admin_listener = Some(reserved_address().to_string());
    let broker = Broker::of(Options { admin_listener, ..Broker::options(dir.path(), &settings) });
    let _follower = Follower::join(&broker);
    replicated_on(&mut broker.connect(), "t", 2, [1, 2]);
    let quotas = ["producer_byte_rate", "consumer_byte_rate", "request_percentage"].map(|key| (key, Some(1e9)));
    crate::node::quotas::set(&mut broker.connect(), &[("client-id", None)], &quotas);
    let node = broker.node().unwrap().node();
    wait_for("the quotas", || node.quotas.request.is_enabled());
    let mut connections = [counted_connection(node), counted_connection(node)];
    for (at, (client, _)) in connections.iter_mut().enumerate() {
        client.id = client_ids[at];
        write_and_read(client, partitions[at]);
    }
    taken_by_both(connections)
}

fn taken_by_both(connections: [(Client, JoinHandle<LockCounts>); 2]) -> Vec<&'static str> {
    let [first, second] = connections.map(|(client, serving)| {
        drop(client);
        let mut counts = serving.join().unwrap();
        counts.retain(|_, count| *count >= ROUNDS / 2);
        counts
    });
    // These mutexes live for one request, so both threads may have had one at the same address.
    let is_of_request = |name: &&str| ["Reservation", "Spending"].iter().any(|short_lived| name.contains(short_lived));
    let shared = first.into_keys().filter(|mutex| second.contains_key(mutex));
    shared.map(|(_, name)| name).filter(|name| !is_of_request(name)).collect()
}

#[test]
fn clients_of_different_partitions_share_no_mutex() {
    assert_eq!(shared_mutexes([0, 1], ["a", "b"]), [""; 0]);
}

#[test]
fn diagnoses_add_no_shared_mutex() {
    let dir = tempfile::tempdir().unwrap();
    let admin_listener = Some(reserved_address().to_string());
    let broker = Broker::of(Options { admin_listener, diagnoses: true, ..Broker::options(dir.path(), &[]) });
    let connections = ["a", "b"].map(|topic| {
        create(&mut broker.connect(), topic, 1, &[]);
        let (mut client, serving) = counted_connection(broker.node().unwrap().node());
        for offset in 0..ROUNDS as i64 {
            produce(&mut client, topic, batch(&["v"]));
            assert_eq!(read(&mut client, topic, offset).len(), 1);
        }
        (client, serving)
    });
    assert_eq!(taken_by_both(connections), [""; 0]);
}

#[test]
fn the_count_finds_the_mutexes_of_a_shared_partition_and_a_shared_quota() {
    let shared = shared_mutexes([0, 0], ["a", "a"]);
    for expected in ["Inbox", "Ring", "Sensor"] {
        assert!(shared.iter().any(|name| name.contains(expected)), "{expected} is not in {shared:?}");
    }
}
