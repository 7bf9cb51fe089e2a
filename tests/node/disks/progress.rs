//! A leader that makes no progress: its disk hangs, or it receives no messages.

use super::*;
use crate::node::admin_listener::{assert_shown, get};
use ottla_server::node::Node;
use std::net::SocketAddr;

/// Broker 2 of the cluster of `first`, with logs in `a` and `b`, and its metadata in a third directory.
pub(super) fn join(first: &Broker, admin: SocketAddr, more: &[&str]) -> World {
    let cluster_id = first.connect().call(&DescribeClusterRequest::default(), 0).cluster_id.to_string();
    let mut world = World { dir: tempfile::tempdir().unwrap(), disk: Faulty::new(), node: None };
    let at = |name: &str| world.dir.path().join(name).display().to_string();
    let mut overrides = vec![
        "process.roles=broker".to_owned(),
        "node.id=2".to_owned(),
        "controller.listener.names=CONTROLLER".to_owned(),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        format!("controller.quorum.bootstrap.servers={}", first.controller_address()),
        format!("log.dirs={},{}", at("a"), at("b")),
        format!("metadata.log.dir={}", at("metadata")),
    ];
    overrides.extend(more.iter().map(|it| (*it).to_owned()));
    let environment = vec![("CLUSTER_ID".to_owned(), cluster_id)];
    let options = Options { overrides, environment, admin_listener: Some(admin.to_string()), ..Options::default() };
    world.node = Some(start_on(options, Arc::new(world.disk.clone())).unwrap());
    world
}

pub(super) fn node_of(world: &World) -> &Node {
    world.node.as_ref().unwrap().node()
}

/// Makes a topic of one partition, and waits until broker 2 has its log.
pub(super) fn create_at(world: &World, client: &mut Client, topic: &str, brokers: &[i32]) {
    let mut request = create_request(topic, -1, &[]);
    request.topics[0].replication_factor = -1;
    let brokers = brokers.iter().copied().map(BrokerId).collect();
    request.topics[0].assignments = vec![CreatableReplicaAssignment::default().with_broker_ids(brokers)];
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
    wait_for("the replica", || node_of(world).find_replica(topic, 0).is_ok());
}

/// The error of a write with acks=1 on a new connection. `None` if the broker disconnects.
fn write(world: &World, topic: &str) -> Option<i16> {
    let mut client = world.connect();
    client.send(&produce_request(topic, 0, batch(&["v"]), 1), 7);
    // Correlation id, one topic, one partition, and its index come before the error.
    let at = 4 + 4 + 2 + topic.len() + 4 + 4;
    client.receive_frame().ok().map(|frame| i16::from_be_bytes([frame[at], frame[at + 1]]))
}

/// Blocks one worker after the other in a write to each of `topics`. Returns the connections that wait.
fn catch_workers(world: &World, topics: &[String]) -> Vec<Client> {
    let send = |topic: &String| {
        let mut client = world.connect();
        world.disk.break_below(&world.place(topic, 0).1, Fault::Held);
        client.send(&produce_request(topic, 0, batch(&["held"]), 1), 7);
        client
    };
    topics.iter().map(send).collect()
}

#[test]
fn a_hung_directory_is_left_to_other_replicas_and_stops_no_other_directory() {
    let first = Broker::with(&[]);
    let admin = reserved_address();
    let (world, mut client) = (join(&first, admin, &[]), first.connect());
    // New logs alternate between the two directories.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let led: Vec<String> = (0..2 * (cores + 2)).map(|n| format!("led-{n}")).collect();
    led.iter().for_each(|topic| create_at(&world, &mut client, topic, &[2, 1]));
    let others = [("followed-0", &[1, 2][..]), ("followed-1", &[1, 2]), ("alone-0", &[2]), ("alone-1", &[2])];
    others.iter().for_each(|(topic, brokers)| create_at(&world, &mut client, topic, brokers));
    let hung_dir = world.dir.path().join("a");
    let hangs = |topic: &str| world.place(topic, 0).0 == hung_dir;
    let pick = |pair: [&'static str; 2]| if hangs(pair[0]) { pair } else { [pair[1], pair[0]] };
    let ([followed_hung, followed_well], [alone_hung, alone_well]) =
        (pick(["followed-0", "followed-1"]), pick(["alone-0", "alone-1"]));
    assert!(hangs(followed_hung) && !hangs(followed_well) && hangs(alone_hung) && !hangs(alone_well));
    let led: Vec<String> = led.into_iter().filter(|topic| hangs(topic)).collect();
    let state = |topic: &str| {
        let image = first.node().unwrap().node().metadata.image_full();
        let partition = image.topic(topic).unwrap().partition(0).unwrap();
        (partition.leader, partition.isr.len())
    };

    // The fetcher, which also replicates into the other directory, is blocked too.
    world.disk.break_below(&world.place(followed_hung, 0).1, Fault::Held);
    client.call(&produce_request(followed_hung, 0, batch(&["v"]), 1), 9);
    let waiting = catch_workers(&world, &led);
    for topic in led.iter().map(String::as_str).chain([followed_hung]) {
        wait_for("the other broker to go on alone", || state(topic) == (1, 1));
        wait_for("a write there", || produce_code(&mut client, topic, 0) == 0);
    }
    wait_for("the probe", || get(admin, "/ready").contains("does not respond"));
    assert!(get(admin, "/in-sync").contains(" 503 ") && get(admin, "/health").contains(" 200 "));
    assert_shown(admin, &format!("ottla_disk_hung{{path=\"{}\"}} 1.0", hung_dir.display()));
    for mut connection in waiting {
        // A request that arrives after the hang was detected is rejected, and its connection stays open.
        let waits = connection.receive_frame().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        assert!(!waits, "a client is left waiting for the disk");
    }
    wait_for("a refusal", || write(&world, alone_hung) == Some(STORAGE_ERROR));
    wait_for("the lease of the other directory's coordinators", || node_of(&world).metadata.lease().is_some());
    wait_for("a write to the other directory", || write(&world, alone_well) == Some(0));
    client.call(&produce_request(followed_well, 0, batch(&["v"]), 1), 9);
    let copied = || node_of(&world).find_replica(followed_well, 0).unwrap().view().log.log_end_offset;
    wait_for("a copy into the other directory", || copied() == 1 && state(followed_well) == (1, 2));

    world.disk.repair();
    for topic in led.iter().map(String::as_str).chain([followed_hung]) {
        wait_for("broker 2 to rejoin the ISR", || state(topic).1 == 2);
    }
    wait_for("the probe", || get(admin, "/in-sync").contains(" 200 "));
    wait_for("a write", || write(&world, alone_hung) == Some(0));
}

#[test]
fn a_single_node_waits_for_a_hung_disk_and_rejects_nothing() {
    let world = World::new();
    let mut client = world.connect();
    create(&mut client, "t", 1, &[]);
    let mut waiting = catch_workers(&world, &["t".to_owned()]);
    let is_hung =
        || node_of(&world).progress.paces().iter().any(|(_, pace)| *pace == ottla_replication::progress::Pace::Hung);
    wait_for("the hang to be detected", is_hung);
    client.send(&produce_request("t", 0, batch(&["later"]), 1), 7);
    assert!(!node_of(&world).replicas.directories().any_hung() && !node_of(&world).sends_clients_on());
    world.disk.repair();
    for client in [&mut waiting[0], &mut client] {
        let response = client.receive::<kafka_protocol::messages::ProduceRequest>(7);
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
}

#[test]
fn an_isolated_leader_redirects_its_clients() {
    let first = Broker::with(&[]);
    let admin = reserved_address();
    let world = join(&first, admin, &["broker.session.timeout.ms=3000", "controlled.shutdown.enable=false"]);
    let mut client = first.connect();
    create_at(&world, &mut client, "shared", &[2, 1]);
    create_at(&world, &mut client, "alone", &[2]);
    wait_for("a write", || write(&world, "shared") == Some(0));
    let mut idle = world.connect();
    first.stop();
    wait_for("a refusal", || write(&world, "shared") == Some(NOT_LEADER_OR_FOLLOWER));
    wait_for("the probe", || get(admin, "/ready").contains("followers have stopped fetching"));
    assert_shown(admin, "ottla_sends_clients_on 1.0");
    assert!(idle.is_closed());
    wait_for("a write that nobody else could take", || write(&world, "alone") == Some(0));
}
