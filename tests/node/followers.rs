//! Tests a leader against a follower that the test scripts.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::get;
use crate::node::configs::alter_request;
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable, Request};
use ottla_base::ids::Uuid;
use ottla_broker::boot::Options;
use ottla_protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_record::batch::BatchBuilder;
use ottla_server::telemetry::metrics::TopicMeter;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};

/// Broker 2: it is registered and alive, and fetches when it is told to.
pub(crate) struct Follower {
    pub client: Client,
    /// Connections to it succeed and then wait, because a broker that refuses connections is considered dead.
    pub listener: TcpListener,
}

impl Follower {
    /// Registers the follower with a leader that has a long broker session timeout.
    pub(crate) fn join(leader: &Broker) -> Follower {
        Follower::join_from(leader, None, "PLAINTEXT")
    }

    /// As [`Follower::join`], from a rack and with another listener.
    fn join_from(leader: &Broker, rack: Option<&str>, listener_name: &str) -> Follower {
        let mut client = leader.connect();
        let mut controller = leader.connect_to_controller();
        let software = ApiVersionsRequest::default().with_client_software_name(s("a"));
        let versions = client.call(&software.with_client_software_version(s("1")), 4);
        let features = versions.supported_features.iter().map(|f| {
            let feature = Feature::default().with_name(f.name.clone());
            feature.with_min_supported_version(f.min_version).with_max_supported_version(f.max_version)
        });
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let endpoint = Listener::default().with_name(s(listener_name)).with_host(s("127.0.0.1")).with_port(port);
        let request = BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(2))
            .with_cluster_id(client.call(&DescribeClusterRequest::default(), 0).cluster_id)
            .with_incarnation_id(Uuid::from_u128(0x2222))
            .with_rack(rack.map(s))
            .with_log_dirs(vec![Uuid::from_u128(0x2222 << 64)])
            .with_listeners(vec![endpoint])
            .with_features(features.collect());
        let registered = controller.call(&request, 4);
        assert_eq!(registered.error_code, 0);
        let heartbeat = BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(2))
            .with_broker_epoch(registered.broker_epoch)
            .with_current_metadata_offset(i64::MAX);
        wait_for("the follower", || !controller.call(&heartbeat, 1).is_fenced);
        // Once unfenced, it claims to have all future metadata, so that the leader's shutdown does not wait for it.
        assert!(!controller.call(&heartbeat, 1).is_fenced);
        Follower { client, listener }
    }

    /// Tells the leader that the logs of these partitions start at the first offset and end at the second.
    fn fetch(&mut self, topic: &str, partitions: &[(i32, i64, i64)]) {
        let asked: Vec<_> = partitions.iter().map(|(index, _, end)| (topic, *index, *end)).collect();
        let mut request = fetch_request(&asked).with_replica_id(BrokerId(2));
        for (partition, (_, start, _)) in request.topics[0].partitions.iter_mut().zip(partitions) {
            partition.log_start_offset = *start;
        }
        let response = self.client.call(&request, 12);
        assert!(response.responses[0].partitions.iter().all(|p| p.error_code == 0), "{response:?}");
    }
}

pub(crate) fn leader() -> Broker {
    Broker::with(&["broker.session.timeout.ms=600000"])
}

/// A topic that broker 1 leads and broker 2 follows.
fn replicated(client: &mut Client, topic: &str, partitions: i32) {
    replicated_on(client, topic, partitions, [1, 2]);
}

pub(crate) fn replicated_on(client: &mut Client, topic: &str, partitions: i32, brokers: [i32; 2]) {
    let assignments = (0..partitions).map(|index| {
        let replicas = brokers.map(BrokerId).to_vec();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(replicas)
    });
    let created = CreatableTopic::default()
        .with_name(name(topic))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![created]).with_timeout_ms(10_000);
    let response = client.call(&request, 7);
    assert_eq!(response.topics[0].error_code, 0, "{:?}", response.topics[0].error_message);
}

#[test]
fn a_change_of_the_fetcher_count_applies_immediately() {
    let broker = leader();
    let follower = Follower::join(&broker);
    let mut client = broker.connect();
    // Broker 2 is the leader, and gets one connection for each fetcher.
    replicated_on(&mut client, &unique("led-by-another"), 8, [2, 1]);
    follower.listener.set_nonblocking(true).unwrap();
    let mut connections: Vec<TcpStream> = Vec::new();
    let mut fetchers = || {
        while let Ok((connection, _)) = follower.listener.accept() {
            connection.set_nonblocking(true).unwrap();
            connections.push(connection);
        }
        let mut bytes = [0; 4096];
        connections.retain_mut(|connection| {
            loop {
                match connection.read(&mut bytes) {
                    Ok(0) => return false,
                    Ok(_) => {}
                    Err(error) => return error.kind() == ErrorKind::WouldBlock,
                }
            }
        });
        connections.len()
    };
    wait_for("a fetcher", || fetchers() == 1);
    crate::node::dynamic_configs::set_for_all_brokers(&mut client, "num.replica.fetchers", "2");
    wait_for("a second fetcher", || fetchers() == 2);
}

/// A fetch request that the scripted broker 2 has received as the leader.
pub(crate) struct Asked {
    by: Client,
    header: RequestHeader,
    pub request: FetchRequest,
}

impl Asked {
    pub(crate) fn next(mut by: Client) -> Asked {
        let mut frame = by.receive_frame().expect("the follower does not give up");
        let header = RequestHeader::decode(&mut frame, 2).unwrap();
        assert_eq!((header.request_api_key, header.request_api_version), (FetchRequest::KEY, 17));
        Asked { by, header, request: FetchRequest::decode(&mut frame, 17).unwrap() }
    }

    /// Sends the record at `offset`.
    fn send_record(self, topic_id: Uuid, offset: i64) -> Client {
        let mut record = BatchBuilder::new(offset);
        let record = record.partition_leader_epoch(0).append_kv(now_ms(), None, Some(b"v")).build().unwrap();
        let partition =
            fetch_response::PartitionData::default().with_high_watermark(offset + 1).with_log_start_offset(0);
        self.respond(topic_id, vec![partition.with_records(Some(record))])
    }

    /// The index and the offset of each partition that the request names.
    fn named(&self) -> Vec<(i32, i64)> {
        self.request.topics.iter().flat_map(|it| &it.partitions).map(|it| (it.partition, it.fetch_offset)).collect()
    }

    fn respond(self, topic_id: Uuid, partitions: Vec<fetch_response::PartitionData>) -> Client {
        self.respond_with_tags(topic_id, partitions, BTreeMap::new())
    }

    pub(crate) fn respond_with_tags(
        mut self,
        topic_id: Uuid,
        partitions: Vec<fetch_response::PartitionData>,
        tags: BTreeMap<i32, Bytes>,
    ) -> Client {
        let topic =
            fetch_response::FetchableTopicResponse::default().with_topic_id(topic_id).with_partitions(partitions);
        let mut frame = BytesMut::new();
        let header = ResponseHeader::default().with_correlation_id(self.header.correlation_id);
        header.encode(&mut frame, 1).unwrap();
        let response = FetchResponse::default().with_session_id(5).with_responses(vec![topic]);
        response.with_unknown_tagged_fields(tags).encode(&mut frame, 17).unwrap();
        self.by.send_frame(&frame);
        self.by
    }
}

/// Has the broker follow a new topic `t` of broker 2. Returns the topic's id, and the first fetch of the session.
fn followed(broker: &Broker, other: &Follower, partitions: i32) -> (Uuid, Asked) {
    replicated_on(&mut broker.connect(), "t", partitions, [2, 1]);
    let topic_id = broker.node().unwrap().node().metadata.image().topic("t").unwrap().id;
    loop {
        // The fetcher may have started before it had all partitions. It starts again when its connection is closed.
        let asked = Asked::next(Client::on(other.listener.accept().unwrap().0));
        if asked.named().len() == partitions as usize {
            return (topic_id, asked);
        }
    }
}

#[test]
fn a_follower_asks_for_what_fits_its_memory_and_replicates_a_larger_batch() {
    let broker = Broker::with(&["broker.session.timeout.ms=600000", "memory.limit.bytes=16777216"]);
    let other = Follower::join(&broker);
    let (topic_id, first) = followed(&broker, &other, 1);
    assert_eq!(first.request.max_bytes, 1 << 20);
    let mut batch = BatchBuilder::new(0);
    let batch = batch.partition_leader_epoch(0).append_kv(now_ms(), None, Some(&vec![7; 2 << 20])).build().unwrap();
    let partition = fetch_response::PartitionData::default().with_high_watermark(1).with_log_start_offset(0);
    let next = Asked::next(first.respond(topic_id, vec![partition.with_records(Some(batch))]));
    assert_eq!(next.named(), [(0, 1)]);
    let replicas = &broker.node().unwrap().node().replicas;
    assert_eq!((replicas.replica_fetch_bytes_used(), replicas.tail_cache_bytes_used()), (0, 0));
}

#[test]
fn only_fetchers_with_replicas_get_a_share_of_the_memory() {
    let broker = Broker::with(&[
        "broker.session.timeout.ms=600000",
        "num.replica.fetchers=2",
        "replica.fetch.response.max.bytes=1000",
    ]);
    let other = Follower::join(&broker);
    let replicas = &broker.node().unwrap().node().replicas;
    replicated_on(&mut broker.connect(), "t", 2, [2, 1]);
    wait_for("two shares", || replicas.replica_fetch_bytes_max() == 2000);
    delete(&mut broker.connect(), "t");
    // This ends the pending fetches.
    drop(other);
    wait_for("the shares to be returned", || replicas.replica_fetch_bytes_max() == 1000);
}

#[test]
fn a_follower_names_only_its_new_replica_unless_it_has_missed_a_response() {
    for count in [5, 50] {
        let broker = leader();
        let other = Follower::join(&broker);
        let (topic_id, first) = followed(&broker, &other, count);
        let waiting = Asked::next(first.respond(topic_id, Vec::new()));
        replicated_on(&mut broker.connect(), "new", 1, [2, 1]);
        let mut next = Asked::next(Client::on(other.listener.accept().unwrap().0));
        assert_eq!((next.request.session_id, next.request.session_epoch, next.named().len()), (5, 2, 1));
        let _open = waiting.respond(topic_id, vec![fetch_response::PartitionData::default()]);
        while next.request.session_epoch != 0 {
            assert!(next.request.session_epoch < 100_000, "the session does not restart");
            next = Asked::next(next.respond(topic_id, Vec::new()));
        }
        assert_eq!(next.named().len(), count as usize + 1);
    }
}

#[test]
fn a_leader_reads_only_what_has_changed_for_an_idle_follower() {
    for count in [5, 50] {
        let broker = leader();
        let node = broker.node().unwrap().node();
        let mut follower = Follower::join(&broker);
        let mut client = broker.connect();
        replicated(&mut client, "t", count);
        let all = Vec::from_iter((0..count).map(|index| ("t", index, 0)));
        let first = fetch_request(&all).with_replica_id(BrokerId(2)).with_session_epoch(0);
        let session_id = follower.client.call(&first, 12).session_id;
        let mut request =
            fetch_request(&[]).with_replica_id(BrokerId(2)).with_session_id(session_id).with_session_epoch(0);
        // Returns how many partitions the next fetch reads successfully, and the errors of the others.
        let mut round = || {
            let reads = || node.metrics.of_topics(TopicMeter::TotalFetchRequests).0;
            let before = reads();
            request.session_epoch += 1;
            let response = broker.connect().call(&request, 12);
            assert_eq!(response.error_code, 0);
            let codes = response.responses.iter().flat_map(|it| &it.partitions).map(|it| it.error_code);
            (reads() - before, Vec::from_iter(codes.filter(|code| *code != 0)))
        };
        replicated(&mut client, "new", 1);
        let before_ms = node.clock.now().mono_ms;
        assert_eq!(round(), (0, vec![]));
        assert!(node.find_replica("t", 0).unwrap().followed_ms() >= Some(before_ms));
        // A fetch outside the session replaces what the leader knows of the follower.
        follower.fetch("t", &[(1, 0, 0)]);
        assert_eq!([round(), round()], [(1, vec![]), (0, vec![])]);
        reassign(&mut client, "t", &[2, 1]);
        wait_for("the other leader", || node.metadata.image().topic("t").unwrap().partition(0).unwrap().leader == 2);
        assert_eq!(round(), (0, vec![6]), "NOT_LEADER_OR_FOLLOWER");
    }
}

/// Responds to a ListOffsets with `offset` for each partition. Returns how many partitions it has named.
fn respond_with_offset(by: &mut Client, offset: i64) -> usize {
    use list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
    let mut frame = by.receive_frame().unwrap();
    let header = RequestHeader::decode(&mut frame, 2).unwrap();
    assert_eq!(header.request_api_key, ListOffsetsRequest::KEY);
    let asked = ListOffsetsRequest::decode(&mut frame, 7).unwrap().topics.remove(0);
    let found = ListOffsetsPartitionResponse::default().with_offset(offset);
    let partitions = asked.partitions.iter().map(|it| found.clone().with_partition_index(it.partition_index));
    let topic = ListOffsetsTopicResponse::default().with_name(asked.name).with_partitions(partitions.collect());
    let mut frame = BytesMut::new();
    ResponseHeader::default().with_correlation_id(header.correlation_id).encode(&mut frame, 1).unwrap();
    ListOffsetsResponse::default().with_topics(vec![topic]).encode(&mut frame, 7).unwrap();
    by.send_frame(&frame);
    asked.partitions.len()
}

#[test]
fn replicas_that_are_out_of_range_take_two_requests_and_hold_up_no_other() {
    for count in [5, 50] {
        let broker = leader();
        let node = broker.node().unwrap().node();
        let other = Follower::join(&broker);
        let (topic_id, first) = followed(&broker, &other, count + 1);
        let out_of_range =
            |index| fetch_response::PartitionData::default().with_partition_index(index).with_error_code(1);
        // One of the logs cannot restart, as if its disk were slow.
        let _waiting = node.replicas.get(topic_id, 1).unwrap().with_partition(|_, _| {
            let mut by = first.respond(topic_id, (1..=count).map(out_of_range).collect());
            assert_eq!([7, 9].map(|offset| respond_with_offset(&mut by, offset)), [count as usize; 2]);
            let waiting = Asked::next(Asked::next(by).send_record(topic_id, 0));
            assert_eq!(waiting.named(), [(0, 1)]);
            waiting
        });
        let next = Asked::next(Client::on(other.listener.accept().unwrap().0));
        assert_eq!(next.named(), Vec::from_iter((1..=count).map(|index| (index, 7))));
    }
}

/// Broker 2, which leads partition 0, takes this one out of the ISR.
fn leave_only_the_other_in_sync(broker: &Broker, topic_id: Uuid) {
    let node = broker.node().unwrap().node();
    let mut controller = broker.connect_to_controller();
    wait_for("another ISR", || {
        let image = node.metadata.image_full();
        let (known, broker_epoch) = (image.partition(topic_id, 0).unwrap(), image.broker(2).unwrap().epoch);
        let leader = alter_partition_request::BrokerState::default().with_broker_id(BrokerId(2));
        let partition = alter_partition_request::PartitionData::default()
            .with_partition_epoch(known.partition_epoch)
            .with_new_isr_with_epochs(vec![leader.with_broker_epoch(broker_epoch)]);
        let topic = alter_partition_request::TopicData::default().with_topic_id(topic_id);
        let request = AlterPartitionRequest::default().with_broker_id(BrokerId(2)).with_broker_epoch(broker_epoch);
        controller.call(&request.with_topics(vec![topic.with_partitions(vec![partition])]), 3);
        known.isr == [2]
    });
}

#[test]
fn a_broker_with_a_replica_out_of_sync_is_ready_and_not_in_sync() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let options = Broker::options(dir.path(), &["broker.session.timeout.ms=600000"]);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    let _follower = Follower::join(&broker);
    replicated_on(&mut broker.connect(), "t", 1, [2, 1]);
    assert!(get(address, "/in-sync").starts_with("HTTP/1.1 200"));
    leave_only_the_other_in_sync(&broker, broker.node().unwrap().node().metadata.image().topic("t").unwrap().id);
    let response = get(address, "/in-sync");
    assert!(response.starts_with("HTTP/1.1 503") && response.ends_with("not in sync: 1, such as t-0\n"), "{response}");
    assert!(get(address, "/ready").starts_with("HTTP/1.1 200"));
}

#[test]
fn an_idle_broker_on_a_full_disk_is_not_in_sync_unless_it_has_the_only_replicas() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let settings = ["broker.session.timeout.ms=600000", "log.dir.margin.bytes=1000000000000000"];
    let options = Broker::options(dir.path(), &settings);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    create(&mut broker.connect(), "alone", 1, &[]);
    assert!(get(address, "/in-sync").starts_with("HTTP/1.1 200"));
    let _follower = Follower::join(&broker);
    replicated_on(&mut broker.connect(), "t", 1, [2, 1]);
    wait_for("the reason", || {
        let response = get(address, "/in-sync");
        response.starts_with("HTTP/1.1 503") && response.contains("until disk space is freed in")
    });
    assert!(get(address, "/ready").starts_with("HTTP/1.1 200"));
}

#[test]
fn the_probe_of_a_secured_broker_counts_replicas_without_naming_them() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    // The test acts on the open listeners, and a third one makes the node a secured one.
    let listeners =
        format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0,USERS://{}", reserved_address());
    let settings = [
        "broker.session.timeout.ms=600000",
        &listeners,
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms=SCRAM-SHA-256",
        "listener.name.users.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
    ];
    let options = Broker::options(dir.path(), &settings);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    let _follower = Follower::join(&broker);
    replicated_on(&mut broker.connect(), "t", 1, [2, 1]);
    leave_only_the_other_in_sync(&broker, broker.node().unwrap().node().metadata.image().topic("t").unwrap().id);
    let response = get(address, "/in-sync");
    assert!(response.starts_with("HTTP/1.1 503") && response.ends_with("not in sync: 1\n"), "{response}");
}

#[test]
fn replication_progresses_while_partitions_keep_being_added() {
    let broker = leader();
    let node = broker.node().unwrap().node();
    let follower = Follower::join(&broker);
    let mut client = broker.connect();
    let topic = unique("led-by-another");
    replicated_on(&mut client, &topic, 1, [2, 1]);
    let topic_id = node.metadata.image().topic(&topic).unwrap().id;
    let end = || node.replicas.get(topic_id, 0).unwrap().view().log.log_end_offset;
    let first = Asked::next(Client::on(follower.listener.accept().unwrap().0));
    for _ in 0..5 {
        replicated_on(&mut client, &unique("led-by-another"), 1, [2, 1]);
    }
    let second = Asked::next(first.send_record(topic_id, 0));
    wait_for("the first record", || end() == 1);
    // A follower is not affected by which other replicas are in the ISR.
    leave_only_the_other_in_sync(&broker, topic_id);
    second.send_record(topic_id, 1);
    wait_for("the second record", || end() == 2);
}

#[test]
fn reconnects_to_a_leader_use_an_increasing_backoff() {
    let broker = leader();
    let follower = Follower::join(&broker);
    replicated_on(&mut broker.connect(), &unique("led-by-another"), 1, [2, 1]);
    let begun = Instant::now();
    for _ in 0..9 {
        // This simulates a leader that has reached its connection limit.
        drop(follower.listener.accept().unwrap());
    }
    // The backoffs are 0, 5, 10, 20 ms and so on.
    assert!(begun.elapsed() >= Duration::from_millis(5 * 127));
}

#[test]
fn a_follower_reconnects_when_the_address_of_its_leader_changes() {
    let broker = leader();
    let old = Follower::join(&broker);
    let (topic_id, asked) = followed(&broker, &old, 1);
    let new = Follower::join(&broker);
    let port = new.listener.local_addr().unwrap().port();
    let metadata = &broker.node().unwrap().node().metadata;
    wait_for("the new address", || metadata.image().broker(2).unwrap().listeners["PLAINTEXT"].port == port);
    // Another broker now has the old address. It keeps the connection open, and responds NOT_LEADER_OR_FOLLOWER.
    let mut stale = asked.respond(topic_id, vec![fetch_response::PartitionData::default().with_error_code(6)]);
    assert!(stale.is_closed(), "the follower still fetches from the old address");
    let asked = Asked::next(Client::on(new.listener.accept().unwrap().0));
    assert_eq!((asked.request.session_epoch, asked.named()), (0, vec![(0, 0)]));
}

#[test]
fn a_follower_reconnects_when_all_its_partitions_keep_being_rejected() {
    let broker = leader();
    let other = Follower::join(&broker);
    let (topic_id, mut asked) = followed(&broker, &other, 1);
    for round in 0.. {
        assert!(round < 60, "the follower keeps its connection");
        let mut by = asked.respond(topic_id, vec![fetch_response::PartitionData::default().with_error_code(6)]);
        if by.stream().peek(&mut [0]).unwrap() == 0 {
            break;
        }
        asked = Asked::next(by);
    }
    let asked = Asked::next(Client::on(other.listener.accept().unwrap().0));
    assert_eq!((asked.request.session_epoch, asked.named()), (0, vec![(0, 0)]));
}

/// Produces one record to each partition, and lets the follower confirm it.
fn fill(client: &mut Client, follower: &mut Follower, topic: &str, partitions: i32) {
    for index in 0..partitions {
        let response = client.call(&produce_request(topic, index, batch(&["v"]), 1), 12);
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    follower.fetch(topic, &(0..partitions).map(|index| (index, 0, 1)).collect::<Vec<_>>());
}

/// Reassigns partition 0 to `replicas`, and elects the first of them.
pub(crate) fn reassign(client: &mut Client, topic: &str, replicas: &[i32]) {
    let replicas = replicas.iter().map(|id| BrokerId(*id)).collect();
    let partition = ReassignablePartition::default().with_replicas(Some(replicas));
    let reassigned = ReassignableTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![reassigned]).with_timeout_ms(10_000);
    let response = client.call(&request, 0);
    assert_eq!((response.error_code, response.responses[0].partitions[0].error_code), (0, 0));
    let partitions = TopicPartitions::default().with_topic(name(topic)).with_partitions(vec![0]);
    let request = ElectLeadersRequest::default().with_topic_partitions(Some(vec![partitions])).with_timeout_ms(10_000);
    assert_eq!(client.call(&request, 2).error_code, 0);
}

fn delete_request(topic: &str, partitions: i32) -> DeleteRecordsRequest {
    let partition = |index| DeleteRecordsPartition::default().with_partition_index(index).with_offset(1);
    let partitions = (0..partitions).map(partition).collect();
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(partitions);
    DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(100_000)
}

fn results(response: &DeleteRecordsResponse) -> Vec<(i16, i64)> {
    response.topics[0].partitions.iter().map(|p| (p.error_code, p.low_watermark)).collect()
}

/// The tagged field which says that the leader of epoch 0 has deleted the first record of partition 0.
fn first_record_deleted(topic_id: Uuid) -> BTreeMap<i32, Bytes> {
    let entry = [&topic_id.as_u128().to_be_bytes()[..], &[0; 4], &1_i64.to_be_bytes(), &[0; 4]].concat();
    BTreeMap::from([(0x4f75, entry.into())])
}

#[test]
fn a_follower_reports_a_deletion_to_a_leader_that_has_lost_it() {
    let broker = leader();
    let other = Follower::join(&broker);
    let (topic_id, asked) = followed(&broker, &other, 1);
    let starting_at =
        |start| vec![fetch_response::PartitionData::default().with_high_watermark(1).with_log_start_offset(start)];
    let asked = Asked::next(asked.send_record(topic_id, 0));
    let asked = Asked::next(asked.respond_with_tags(topic_id, starting_at(1), first_record_deleted(topic_id)));
    assert!(asked.request.unknown_tagged_fields.is_empty());
    let asked = Asked::next(asked.respond(topic_id, starting_at(0)));
    assert_eq!(asked.request.unknown_tagged_fields, first_record_deleted(topic_id));
    assert_eq!(asked.request.topics.len(), 1);
}

#[test]
fn a_leader_repeats_a_reported_deletion_only_where_delete_records_is_allowed() {
    let leader = leader();
    let node = leader.node().unwrap().node();
    let mut follower = Follower::join(&leader);
    let client = &mut leader.connect();
    for (policy, start) in [("delete", 1), ("compact", 0)] {
        let topic = unique(policy);
        replicated(client, &topic, 1);
        fill(client, &mut follower, &topic, 1);
        let configure = alter_request(2, &topic, &[("cleanup.policy", 0, Some(policy))]);
        assert_eq!(client.call(&configure, 1).responses[0].error_code, 0);
        // Removing the follower starts a new leader epoch.
        reassign(client, &topic, &[1]);
        reassign(client, &topic, &[1, 2]);
        let topic_id = node.metadata.image().topic(&topic).unwrap().id;
        wait_for("the reassignments", || {
            node.metadata.image().partition(topic_id, 0).is_some_and(|it| it.leader_epoch > 0 && it.replicas.len() == 2)
        });
        let mut request = fetch_request(&[("", 0, 1)]).with_replica_id(BrokerId(2)).with_max_wait_ms(0);
        request.topics[0].topic_id = topic_id;
        request.unknown_tagged_fields = first_record_deleted(topic_id);
        request.topics[0].partitions[0].current_leader_epoch = 0;
        follower.client.call(&request, 13);
        assert_eq!(list_offsets(client, &topic, &[(0, -2)])[0].offset, 0, "an outdated request deletes nothing");
        let leader_epoch = node.metadata.image().partition(topic_id, 0).unwrap().leader_epoch;
        request.topics[0].partitions[0].current_leader_epoch = leader_epoch;
        let response = follower.client.call(&request, 13);
        assert_eq!(response.responses[0].partitions[0].log_start_offset, start, "{policy}");
        assert_eq!(response.unknown_tagged_fields == first_record_deleted(topic_id), start == 1, "{policy}");
    }
}

#[test]
fn a_leader_that_steps_down_does_not_say_that_records_were_deleted() {
    let leader = leader();
    let mut follower = Follower::join(&leader);
    let (mut client, mut other) = (leader.connect(), leader.connect());
    let topic = unique("followers");
    replicated(&mut client, &topic, 1);
    fill(&mut client, &mut follower, &topic, 1);
    client.send(&delete_request(&topic, 1), 2);
    wait_for("the leader's new start", || list_offsets(&mut other, &topic, &[(0, -2)])[0].offset == 1);
    reassign(&mut other, &topic, &[2, 1]);
    assert_eq!(results(&client.receive::<DeleteRecordsRequest>(2)), [(6, -1)]);
}

#[test]
fn records_of_all_partitions_are_deleted_before_followers_are_waited_for() {
    let leader = leader();
    let mut follower = Follower::join(&leader);
    let (mut client, mut other) = (leader.connect(), leader.connect());
    let topic = unique("followers");
    replicated(&mut client, &topic, 2);
    fill(&mut client, &mut follower, &topic, 2);
    client.send(&delete_request(&topic, 2), 2);
    wait_for("both new starts", || {
        list_offsets(&mut other, &topic, &[(0, -2), (1, -2)]).iter().all(|partition| partition.offset == 1)
    });
    follower.fetch(&topic, &[(0, 1, 1), (1, 1, 1)]);
    assert_eq!(results(&client.receive::<DeleteRecordsRequest>(2)), [(0, 1), (0, 1)]);
}

/// A fetch of broker 2, whose log starts at 0, that waits for longer than a test's client does.
fn endless_fetch(topic: &str, offset: i64) -> FetchRequest {
    let mut request = fetch_request(&[(topic, 0, offset)]).with_replica_id(BrokerId(2));
    request.topics[0].partitions[0].log_start_offset = 0;
    request.with_min_bytes(1).with_max_wait_ms(i32::MAX)
}

#[test]
fn a_new_log_start_ends_the_wait_of_a_follower_once() {
    for is_waiting in [true, false] {
        let leader = leader();
        let node = leader.node().unwrap().node();
        let mut follower = Follower::join(&leader);
        let (mut client, mut other) = (leader.connect(), leader.connect());
        replicated(&mut client, "t", 1);
        fill(&mut client, &mut follower, "t", 1);
        let replica = node.find_replica("t", 0).unwrap();
        // Returns when the leader has read the partition for the fetch, which moves the time of the last fetch.
        let begin_fetch = |follower: &mut Follower| {
            let before_ms = replica.followed_ms();
            wait_for("the next millisecond", || Some(node.clock.now().mono_ms) > before_ms);
            follower.client.send(&endless_fetch("t", 1), 12);
            wait_for("the fetch", || replica.followed_ms() > before_ms);
        };
        if is_waiting {
            begin_fetch(&mut follower);
        }
        client.send(&delete_request("t", 1), 2);
        wait_for("the new start", || replica.view().log.log_start_offset == 1);
        if !is_waiting {
            begin_fetch(&mut follower);
        }
        let response = follower.client.receive::<FetchRequest>(12);
        assert_eq!(response.responses[0].partitions[0].log_start_offset, 1);

        // The follower has not moved, and its next fetch waits for records.
        begin_fetch(&mut follower);
        other.call(&produce_request("t", 0, batch(&["v"]), 1), 12);
        let response = follower.client.receive::<FetchRequest>(12).responses.remove(0).partitions.remove(0);
        assert_eq!(values(&response.records.unwrap_or_default()).len(), 1);

        follower.fetch("t", &[(0, 1, 2)]);
        assert_eq!(results(&client.receive::<DeleteRecordsRequest>(2)), [(0, 1)]);
    }
}

#[test]
fn an_empty_log_that_starts_at_a_later_offset_ends_the_wait_of_a_follower() {
    let leader = leader();
    let node = leader.node().unwrap().node();
    let mut follower = Follower::join(&leader);
    replicated(&mut leader.connect(), "t", 1);
    let replica = node.find_replica("t", 0).unwrap();
    follower.client.send(&endless_fetch("t", 0), 12);
    wait_for("the fetch", || replica.with_partition(|it, _| it.low_watermark()) == 0);
    assert!(replica.with_partition(|it, now| it.begin_restore(7, now)).unwrap());
    let response = follower.client.receive::<FetchRequest>(12);
    assert_eq!(response.responses[0].partitions[0].error_code, 1, "OFFSET_OUT_OF_RANGE");
}

#[test]
fn a_deletion_stops_waiting_for_a_follower_that_is_gone() {
    let leader = leader();
    let mut follower = Follower::join(&leader);
    let (mut client, mut other) = (leader.connect(), leader.connect());
    replicated(&mut client, "t", 1);
    fill(&mut client, &mut follower, "t", 1);
    client.send(&delete_request("t", 1), 2);
    wait_for("the new start", || list_offsets(&mut other, "t", &[(0, -2)])[0].offset == 1);
    assert_eq!(other.call(&UnregisterBrokerRequest::default().with_broker_id(BrokerId(2)), 0).error_code, 0);
    assert_eq!(results(&client.receive::<DeleteRecordsRequest>(2)), [(0, 1)]);
}

#[test]
fn a_follower_never_receives_a_log_start_beyond_the_records_that_it_gets() {
    const RECORDS: i64 = 300;
    let leader = leader();
    let node = leader.node().unwrap();
    let mut follower = Follower::join(&leader);
    let mut client = leader.connect();
    let topic = unique("followers");
    replicated(&mut client, &topic, 1);
    for _ in 0..RECORDS {
        assert_eq!(client.call(&produce_request(&topic, 0, batch(&["v"]), 1), 12).responses.len(), 1);
    }
    follower.fetch(&topic, &[(0, 0, RECORDS)]);
    let topic_id = node.node().metadata.image().topic(&topic).unwrap().id;
    let replica = node.node().replicas.get(topic_id, 0).unwrap();
    let responses = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        // Some thread owns the log nearly all the time, and each owner advances the log start offset.
        let deleting = scope.spawn(|| {
            for start in (0..=RECORDS).step_by(3) {
                // On a busy machine the deletions could be over before the first fetch.
                if start % 60 == 0 {
                    let before = responses.load(Ordering::Relaxed);
                    wait_for("an answer with records", || responses.load(Ordering::Relaxed) > before);
                }
                replica.with_partition(|partition, _| {
                    std::thread::sleep(std::time::Duration::from_millis(1));
                    partition.log_mut().increment_log_start_offset(start).unwrap();
                });
            }
        });
        while !deleting.is_finished() {
            let at = replica.view().log.log_start_offset;
            let mut request = fetch_request(&[(&topic, 0, at)]).with_replica_id(BrokerId(2)).with_max_wait_ms(0);
            request.topics[0].partitions[0].partition_max_bytes = 1;
            let response = follower.client.call(&request, 12).responses.remove(0).partitions.remove(0);
            if let Some((last, _)) = values(&response.records.unwrap_or_default()).last() {
                responses.fetch_add(1, Ordering::Relaxed);
                assert!(response.log_start_offset <= last + 1, "{} for a record at {last}", response.log_start_offset);
            }
        }
    });
}

#[test]
fn a_consumer_is_sent_to_a_near_replica_that_it_can_reach_only() {
    for (listener, near) in [("PLAINTEXT", 2), ("INTERNAL", -1)] {
        let selector = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
        let leader = Broker::with(&["broker.session.timeout.ms=600000", "broker.rack=far", selector]);
        let mut follower = Follower::join_from(&leader, Some("near"), listener);
        let mut client = leader.connect();
        let topic = unique("followers");
        replicated(&mut client, &topic, 1);
        fill(&mut client, &mut follower, &topic, 1);
        let request = fetch_request(&[(&topic, 0, 0)]).with_rack_id(s("near"));
        let response = client.call(&request, 12).responses.remove(0).partitions.remove(0);
        assert_eq!(response.preferred_read_replica, BrokerId(near), "{listener}");
        assert_eq!(response.records.unwrap_or_default().is_empty(), near == 2);
    }
}

/// A commit of offset 7.
fn commit_request(topic: &str) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition::default().with_committed_offset(7);
    let topic = OffsetCommitRequestTopic::default().with_name(s(topic).into()).with_partitions(vec![partition]);
    OffsetCommitRequest::default().with_group_id(s("group").into()).with_topics(vec![topic])
}

fn committed(client: &mut Client, topic: &str) -> i64 {
    let topic = OffsetFetchRequestTopics::default().with_name(s(topic).into()).with_partition_indexes(vec![0]);
    let group = OffsetFetchRequestGroup::default().with_group_id(s("group").into()).with_topics(Some(vec![topic]));
    let response = client.call(&OffsetFetchRequest::default().with_groups(vec![group]), 8);
    response.groups[0].topics[0].partitions[0].committed_offset
}

#[test]
fn a_coordinator_continues_when_its_leader_stays_in_a_new_epoch() {
    let leader = leader();
    let _follower = Follower::join(&leader);
    let (mut client, mut other) = (leader.connect(), leader.connect());
    replicated(&mut other, "__consumer_offsets", 1);
    let topic = unique("followers");
    create(&mut other, &topic, 1, &[]);
    client.send(&commit_request(&topic), 8);
    let mut debugging = list_offsets_request("__consumer_offsets", &[(0, -1)]);
    debugging.replica_id = (-2).into();
    wait_for("the commit's record", || other.call(&debugging, 7).topics[0].partitions[0].offset == 1);
    // Removing the follower starts a new leader epoch, and commits the pending record.
    reassign(&mut other, "__consumer_offsets", &[1]);
    assert_eq!(client.receive::<OffsetCommitRequest>(8).topics[0].partitions[0].error_code, 0);
    assert_eq!(committed(&mut other, &topic), 7);
    // The first commit got no second response, so this call receives its own.
    assert_eq!(client.call(&commit_request(&topic), 8).topics[0].partitions[0].error_code, 0);
}

#[test]
fn a_follower_does_not_serve_epoch_end_offsets() {
    let leader = leader();
    let _follower = Follower::join(&leader);
    let mut client = leader.connect();
    let topic = unique("followers");
    replicated(&mut client, &topic, 1);
    let asked = |replica: i32| {
        let partition = offset_for_leader_epoch_request::OffsetForLeaderPartition::default().with_leader_epoch(0);
        let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default()
            .with_topic(name(&topic))
            .with_partitions(vec![partition.with_current_leader_epoch(-1)]);
        OffsetForLeaderEpochRequest::default().with_topics(vec![topic]).with_replica_id(BrokerId(replica))
    };
    let mut code = |replica| client.call(&asked(replica), 4).topics[0].partitions[0].error_code;
    assert_eq!([code(-1), code(-2)], [0, 0]);
    reassign(&mut leader.connect(), &topic, &[2, 1]);
    assert_eq!([code(-1), code(-2)], [6, 6]);
}

#[test]
fn clients_are_sent_to_any_broker_that_is_alive_as_the_controller() {
    let leader = leader();
    let _follower = Follower::join(&leader);
    let mut client = leader.connect();
    let (mut in_metadata, mut in_cluster) = (BTreeSet::new(), BTreeSet::new());
    for _ in 0..100 {
        in_metadata.insert(client.call(&MetadataRequest::default().with_topics(Some(vec![])), 12).controller_id.0);
        in_cluster.insert(client.call(&DescribeClusterRequest::default(), 0).controller_id.0);
    }
    assert_eq!((in_metadata, in_cluster), ([1, 2].into(), [1, 2].into()));
}

#[test]
fn a_smaller_isr_counts_together_with_the_floor_that_it_was_agreed_on_by() {
    // The node never finds a follower lagging by itself. Proposals are sent one request at a time, so an earlier one could block the
    // one under test.
    const LAG_MS_MAX: u64 = 3_600_000;
    let broker = Broker::with(&["broker.session.timeout.ms=600000", &format!("replica.lag.time.max.ms={LAG_MS_MAX}")]);
    let node = broker.node().unwrap().node();
    let mut follower = Follower::join(&broker);
    let mut client = broker.connect();
    let (first, second) = (unique("a"), unique("b"));
    for topic in [&first, &second] {
        replicated(&mut client, topic, 1);
    }
    follower.fetch(&second, &[(0, 0, 0)]);
    // Only the leader gets this record.
    let response = client.call(&produce_request(&second, 0, batch(&["v"]), -1).with_timeout_ms(1), 12);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 7, "REQUEST_TIMED_OUT");
    let replica = |topic| node.find_replica(topic, 0).unwrap();
    let (held, replica) = (replica(&first), replica(&second));
    wait_for("the record", || replica.view().log.log_end_offset == 1);
    let (holding, is_held) = channel();
    let (release, is_released) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            held.with_partition(|_, _| {
                holding.send(()).unwrap();
                let _ = is_released.recv();
            });
        });
        is_held.recv().unwrap();
        // The node blocks while applying the change to the first topic, and so does not reach the second.
        let mut request = alter_request(2, &first, &[("min.insync.replicas", 0, Some("2"))]);
        request.resources.extend(alter_request(2, &second, &[("min.insync.replicas", 0, Some("2"))]).resources);
        client.send(&request, 1);
        wait_for("the new min.insync.replicas", || {
            node.metadata.latest().topic_configs(&second).is_some_and(|configs| !configs.is_empty())
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let last_decided = || runtime.block_on(node.controller.last_decided(Duration::from_secs(120))).unwrap();
        let before = last_decided();
        replica.with_partition(|partition, now| partition.maybe_shrink_isr(now.plus_ms(2 * LAG_MS_MAX)));
        wait_for("the controller's decision", || last_decided() > before);
        // The controller has agreed to the smaller ISR under the new minimum ISR size, while the leader still has the
        // old one.
        assert_eq!(replica.settings().min_insync_replicas, 1);
        drop(release);
    });
    wait_for("the smaller ISR and the new min.insync.replicas at the leader", || {
        replica.with_partition(|partition, _| partition.check_min_isr().is_err())
    });
    assert_eq!(replica.view().log.high_watermark, 0, "a record that only the leader has was committed");
    // The removed follower is in the ELR, because the ISR is below the new minimum.
    let partition = || node.metadata.image_full().partition(replica.topic_id, 0).cloned().unwrap();
    wait_for("the smaller ISR", || partition().isr[..] == [1]);
    assert_eq!(partition().elr[..], [2]);
}

#[test]
fn a_lone_leader_stops_waiting_for_a_follower_that_falls_silent_before_it_joins() {
    const LAG_MS_MAX: u64 = 3_600_000;
    let broker = Broker::with(&["broker.session.timeout.ms=600000", &format!("replica.lag.time.max.ms={LAG_MS_MAX}")]);
    let mut follower = Follower::join(&broker);
    let mut client = broker.connect();
    replicated(&mut client, "t", 1);
    client.call(&produce_request("t", 0, batch(&["v"]), 1), 12);
    let replica = broker.node().unwrap().node().find_replica("t", 0).unwrap();
    replica.with_partition(|partition, now| partition.maybe_shrink_isr(now.plus_ms(2 * LAG_MS_MAX)));
    wait_for("the smaller ISR", || replica.view().log.high_watermark == 1);
    // The second fetch reaches the log end of the first, but not the high watermark.
    for offset in [1, 2] {
        assert_eq!(produce(&mut client, "t", batch(&["v"])).error_code, 0);
        follower.fetch("t", &[(0, 0, offset)]);
    }
    let response = client.call(&produce_request("t", 0, batch(&["v"]), -1).with_timeout_ms(60_000), 12);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn produces_that_wait_for_a_follower_leave_the_memory_to_others() {
    const BUDGET: usize = 4 << 20;
    let waits = ["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];
    let broker =
        Broker::with(&[waits[0], waits[1], "queued.max.request.bytes=4194304", "socket.request.max.bytes=1048576"]);
    let mut client = broker.connect();
    create(&mut client, "other", 1, &[]);
    let mut follower = Follower::join(&broker);
    let node = broker.node().unwrap().node();
    let records = batch(&[&"v".repeat(300_000)]);
    // A batch of this size is compressed on another thread, so each Produce pauses while the earlier ones wait.
    for (count, compression) in [(3, "producer"), (30, "producer"), (3, "snappy")] {
        let topic = unique("stalled");
        replicated(&mut client, &topic, 1);
        let altered = client.call(&alter_request(2, &topic, &[("compression.type", 0, Some(compression))]), 1);
        assert_eq!(altered.responses[0].error_code, 0);
        let replica = node.find_replica(&topic, 0).unwrap();
        let request = produce_request(&topic, 0, records.clone(), -1).with_timeout_ms(ENDLESS_WAIT_MS);
        let mut producers: Vec<_> = (0..count).map(|_| broker.connect()).collect();
        let mut sent = 0;
        for producer in &mut producers {
            (0..4).for_each(|_| producer.send(&request, 9));
            sent += 4;
            wait_for("the appends", || replica.view().log.log_end_offset == sent);
        }
        wait_for("the records' memory", || node.budget.used() < (count * 4 * 8192).min(BUDGET / 4));
        assert_eq!(produce(&mut client, "other", records.clone()).error_code, 0);
        assert_eq!(replica.view().log.high_watermark, 0);
        follower.fetch(&topic, &[(0, 0, sent)]);
        for offset in 0..sent {
            let response = producers[offset as usize / 4].receive::<ProduceRequest>(9);
            assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
        }
    }
}

#[test]
fn a_buffered_produce_starts_as_soon_as_a_slow_one_is_appended() {
    let broker = Broker::with(&["broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"]);
    let mut follower = Follower::join(&broker);
    let mut client = broker.connect();
    replicated(&mut client, "t", 1);
    let altered = client.call(&alter_request(2, "t", &[("compression.type", 0, Some("gzip"))]), 1);
    assert_eq!(altered.responses[0].error_code, 0);
    let replica = broker.node().unwrap().node().find_replica("t", 0).unwrap();
    // The small request is read completely while the large batch is compressed on another thread.
    let request = |bytes| produce_request("t", 0, batch(&[&"v".repeat(bytes)]), -1).with_timeout_ms(ENDLESS_WAIT_MS);
    for request in [request(900_000), request(1)] {
        client.send(&request, 9);
    }
    wait_for("both appends", || replica.view().log.log_end_offset == 2);
    follower.fetch("t", &[(0, 0, 2)]);
    for offset in 0..2 {
        let response = client.receive::<ProduceRequest>(9);
        assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
    }
}
