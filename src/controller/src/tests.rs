mod features;
mod handovers;
mod log_reports;
mod lost_logs;
mod remote_log_metadata;
mod restarts;
mod snapshots;
mod topics;
mod undelete;

use super::core::*;
use super::*;
use crate::raft::format::write_bootstrap;
use crate::raft::metadata_log::MetadataLogConfig;
use crate::raft::node::RaftParams;
use crate::raft::voters::{Voter, VoterSet};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{DIRECTORY_LOST, Uuid, ZERO_UUID};
use ottla_base::rng::Rng;
use ottla_config::{BrokerConfig, Settings};
use ottla_disk::{DiskStorage, Storage, SyncMode};
use ottla_metadata::features::{KRAFT_VERSION, supported_features};
use ottla_metadata::requests::*;
use ottla_metadata::{Changes, ConfigResource, Endpoint, MetadataImage, MetadataLoader, VersionRange};
use std::path::Path;
use std::sync::{Arc, LazyLock};

const CLUSTER: &str = "5L6g3nShT-eMCtK--X86sw";
const DIRECTORY: Uuid = Uuid::from_u128(0xd1);

fn now(ms: u64) -> Now {
    Now { mono_ms: ms, wall_ms: 1_700_000_000_000 + ms as i64, ahead_ms: 0 }
}

fn schema() -> ConfigSchema {
    let settings = Settings::from_pairs([
        ("process.roles", "broker,controller"),
        ("node.id", "1"),
        ("controller.quorum.voters", "1@localhost:9093"),
        ("listeners", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
    ]);
    ConfigSchema::of(&BrokerConfig::new(settings).unwrap())
}

fn config() -> ControllerConfig {
    ControllerConfig {
        node_id: 1,
        cluster_id: CLUSTER.into(),
        default_num_partitions: 3,
        default_replication_factor: 1,
        broker_session_timeout_ms: 9000,
        voter_ids: vec![1],
        configs: schema(),
    }
}

fn endpoint(port: u16) -> Endpoint {
    Endpoint { host: "localhost".into(), port, security_protocol: 0 }
}

fn registration(id: i32, incarnation: u128) -> RegisterBroker {
    RegisterBroker {
        broker_id: id,
        cluster_id: CLUSTER.into(),
        incarnation_id: Uuid::from_u128(incarnation),
        listeners: vec![("PLAINTEXT".into(), endpoint(9092))],
        features: supported_features(),
        rack: None,
        log_dirs: vec![Uuid::from_u128(0xd0 + id as u128)],
        previous_broker_epoch: Some(-1),
        same_process: false,
    }
}

fn heartbeat(id: i32, epoch: i64, offset: i64) -> BrokerHeartbeat {
    BrokerHeartbeat {
        broker_id: id,
        broker_epoch: epoch,
        current_metadata_offset: offset,
        want_fence: false,
        want_shut_down: false,
        offline_log_dirs: Vec::new(),
        full_log_dirs: Vec::new(),
        short_log_dirs: Vec::new(),
        cordoned_log_dirs: Some(Vec::new()),
        log_reports: None,
    }
}

fn basis_of(image: &MetadataImage, kraft_version: i16) -> decide::Basis<'_> {
    static VOTERS: LazyLock<VoterSet> = LazyLock::new(|| VoterSet::of_ids([1]));
    decide::Basis { image, kraft_version, voters: &VOTERS, next_offset: image.last_offset() + 1 }
}

fn api(error: KafkaError, text: &str) -> ApiError {
    ApiError::new(error, text)
}

/// A controller without a log: decisions are replayed at once.
struct Fixture {
    controller: Controller,
    loader: MetadataLoader,
    rng: Rng,
    now: Now,
}

impl Fixture {
    /// A new cluster without brokers.
    fn empty() -> Fixture {
        let mut fixture = Fixture {
            controller: Controller::new(config()),
            loader: MetadataLoader::default(),
            rng: Rng::from_seed(5),
            now: now(1000),
        };
        let records =
            activation::activation_records(fixture.loader.image(), false, &activation::bootstrap_records(), "1");
        fixture.replay(&records);
        fixture.controller.activate(fixture.loader.image(), fixture.now);
        fixture
    }

    /// Creates a cluster of unfenced brokers with these ids.
    fn with_brokers(ids: &[i32]) -> Fixture {
        let mut fixture = Fixture::empty();
        for id in ids {
            let Response::BrokerRegistered { broker_epoch } =
                fixture.submit(Request::RegisterBroker(registration(*id, 7 + *id as u128))).unwrap()
            else {
                panic!()
            };
            let offset = fixture.loader.image().last_offset();
            let reply = fixture.submit(Request::BrokerHeartbeat(heartbeat(*id, broker_epoch, offset))).unwrap();
            let Response::BrokerHeartbeat(reply) = reply else { panic!() };
            assert!(!reply.is_fenced && reply.is_caught_up);
        }
        fixture
    }

    fn replay(&mut self, records: &[ottla_metadata::VersionedRecord]) {
        for record in records {
            let offset = self.loader.image().last_offset() + 1;
            // What is written must be readable.
            let bytes = record.record.encode_frame(record.version).unwrap();
            let decoded = ottla_record::generated::metadata::MetadataRecord::decode_frame(&bytes).unwrap().0;
            assert_eq!(decoded, record.record, "version {} loses something", record.version);
            self.loader.replay(&record.record, offset, 1, self.now.wall_ms).unwrap();
            self.controller.replayed(&record.record, self.loader.image());
        }
    }

    fn decide(&mut self, request: Request) -> Result<Decision, ApiError> {
        let image = self.loader.image().clone();
        let basis = basis_of(&image, 1);
        self.controller.decide(basis, &request, self.now, &mut self.rng)
    }

    fn submit(&mut self, request: Request) -> Result<Response, ApiError> {
        let decision = self.decide(request)?;
        self.replay(&decision.records);
        Ok(decision.response)
    }

    fn create(&mut self, topic: CreatableTopic) -> CreatableTopicResult {
        let request = CreateTopics { topics: vec![topic], validate_only: false };
        let Response::CreateTopics(mut results) = self.submit(Request::CreateTopics(request)).unwrap() else {
            panic!()
        };
        results.remove(0)
    }

    fn create_error(&mut self, topic: CreatableTopic) -> ApiError {
        let before = self.image().clone();
        let result = self.create(topic);
        assert_eq!((result.topic_id, result.num_partitions, result.replication_factor), (ZERO_UUID, -1, -1));
        assert_eq!(*self.image(), before, "a rejected creation leaves no trace");
        result.error
    }

    fn image(&self) -> &MetadataImage {
        self.loader.image()
    }
}

fn topic(name: &str, partitions: i32, replicas: i16) -> CreatableTopic {
    CreatableTopic::new(name, partitions, replicas)
}

// ---- configurations ----

fn alter(fixture: &mut Fixture, resource: ConfigResource, ops: &[(&str, OpType, Option<&str>)]) -> ApiError {
    let ops = ops
        .iter()
        .map(|(name, op, value)| AlterConfigOp { name: (*name).into(), op: *op, value: value.map(str::to_owned) })
        .collect();
    let request = IncrementalAlterConfigs { resources: vec![(resource, ops)], validate_only: false, via: Via::Broker };
    match fixture.submit(Request::IncrementalAlterConfigs(request)).unwrap() {
        Response::IncrementalAlterConfigs(mut results) => results.remove(0).1,
        other => panic!("{other:?}"),
    }
}

#[test]
fn topic_configurations_are_set_removed_and_edited_as_lists() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 1, 1));
    let t = || ConfigResource::topic("t");
    assert_eq!(alter(&mut fixture, t(), &[("retention.ms", OpType::Set, Some("7"))]), ApiError::NONE);
    assert_eq!(fixture.image().config(&t(), "retention.ms"), Some("7"));
    assert_eq!(alter(&mut fixture, t(), &[("cleanup.policy", OpType::Append, Some("compact"))]), ApiError::NONE);
    assert_eq!(fixture.image().config(&t(), "cleanup.policy"), Some("delete,compact"));
    assert_eq!(alter(&mut fixture, t(), &[("cleanup.policy", OpType::Subtract, Some("delete"))]), ApiError::NONE);
    assert_eq!(fixture.image().config(&t(), "cleanup.policy"), Some("compact"));
    assert_eq!(alter(&mut fixture, t(), &[("retention.ms", OpType::Delete, None)]), ApiError::NONE);
    assert_eq!(fixture.image().config(&t(), "retention.ms"), None);
    assert_eq!(
        alter(&mut fixture, t(), &[("retention.ms", OpType::Append, Some("1"))]),
        api(KafkaError::InvalidConfig, "Can't APPEND to key retention.ms because its type is not LIST.")
    );
    assert_eq!(
        alter(&mut fixture, t(), &[("nope", OpType::Set, Some("1"))]),
        api(KafkaError::InvalidConfig, "Unknown topic config name: nope")
    );
    assert_eq!(
        alter(&mut fixture, ConfigResource::topic("none"), &[("retention.ms", OpType::Set, Some("1"))]),
        api(KafkaError::UnknownTopicOrPartition, "The topic 'none' does not exist.")
    );
    let long = "x".repeat(32768);
    assert_eq!(
        alter(&mut fixture, t(), &[("leader.replication.throttled.replicas", OpType::Set, Some(&long))]),
        api(
            KafkaError::InvalidConfig,
            "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes."
        )
    );
}

#[test]
fn min_insync_replicas_is_guarded_while_elr_is_on() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 1, 1));
    let key = crate::config_schema::MIN_INSYNC_REPLICAS;
    assert_eq!(fixture.image().config(&ConfigResource::cluster(), key), Some("1"), "written at first activation");
    assert_eq!(
        alter(&mut fixture, ConfigResource::broker(1), &[(key, OpType::Set, Some("2"))]),
        api(KafkaError::InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
    );
    assert_eq!(
        alter(&mut fixture, ConfigResource::cluster(), &[(key, OpType::Delete, None)]),
        api(KafkaError::InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
    );
    let ops = vec![AlterConfigOp { name: key.into(), op: OpType::Set, value: Some("2".into()) }];
    let request = IncrementalAlterConfigs {
        resources: vec![(ConfigResource::topic("t"), ops)],
        validate_only: false,
        via: Via::Broker,
    };
    let records = fixture.decide(Request::IncrementalAlterConfigs(request)).unwrap().records;
    assert!(
        matches!(&records[1].record, ottla_record::generated::metadata::MetadataRecord::ClearElr(r) if r.topic_name == "t")
    );
}

#[test]
fn unknown_or_duplicate_resources_are_rejected_individually() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 1, 1));
    let set = |v: &str| vec![AlterConfigOp { name: "retention.ms".into(), op: OpType::Set, value: Some(v.into()) }];
    let request = IncrementalAlterConfigs {
        resources: vec![
            (ConfigResource::new(77, "x"), set("1")),
            (ConfigResource::topic("d"), set("1")),
            (ConfigResource::topic("d"), set("2")),
            (ConfigResource::topic("t"), set("3")),
            (ConfigResource::broker(9), vec![]),
        ],
        validate_only: false,
        via: Via::ControllerListener,
    };
    let Response::IncrementalAlterConfigs(results) = fixture.submit(Request::IncrementalAlterConfigs(request)).unwrap()
    else {
        panic!()
    };
    assert_eq!(
        results,
        [
            (ConfigResource::new(77, "x"), api(KafkaError::UnsupportedVersion, "Unknown resource type 77.")),
            (ConfigResource::topic("d"), api(KafkaError::InvalidRequest, "Duplicate resource.")),
            (ConfigResource::topic("t"), ApiError::NONE),
            (ConfigResource::broker(9), api(KafkaError::BrokerIdNotRegistered, "No node with id 9 found.")),
        ]
    );
    assert_eq!(fixture.image().config(&ConfigResource::topic("t"), "retention.ms"), Some("3"));
}

// ---- brokers ----

#[test]
fn invalid_registrations_are_rejected_with_kafkas_messages() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let mut submit = |change: &dyn Fn(&mut RegisterBroker)| {
        let mut r = registration(2, 99);
        change(&mut r);
        fixture.submit(Request::RegisterBroker(r)).unwrap_err()
    };
    assert_eq!(
        submit(&|r| r.cluster_id = "other".into()),
        api(KafkaError::InconsistentClusterId, "Expected cluster ID 5L6g3nShT-eMCtK--X86sw, but got cluster ID other")
    );
    assert_eq!(
        submit(&|r| r.log_dirs.clear()),
        api(KafkaError::InvalidRegistration, "No directories specified in request")
    );
    assert_eq!(
        submit(&|r| r.log_dirs = vec![Uuid::from_u128(5)]),
        api(KafkaError::InvalidRegistration, "Reserved directory ID in request")
    );
    assert_eq!(
        submit(&|r| r.log_dirs = vec![Uuid::from_u128(500); 2]),
        api(KafkaError::InvalidRegistration, "Duplicate directory ID in request")
    );
    assert_eq!(
        submit(&|r| r.log_dirs = vec![Uuid::from_u128(0xd1)]),
        api(KafkaError::InvalidRegistration, "Broker 1 is already registered with directory AAAAAAAAAAAAAAAAAAAA0Q")
    );
    assert_eq!(
        submit(&|r| r.features.retain(|(name, _)| name != "metadata.version")),
        api(KafkaError::InvalidRegistration, "Request features do not contain 'metadata.version'")
    );
    assert_eq!(
        submit(&|r| r.features.retain(|(name, _)| name != "group.version")),
        api(
            KafkaError::UnsupportedVersion,
            "Unable to register because the broker does not support finalized version 1 of group.version. The broker wants \
             a version between 0 and 0, inclusive."
        )
    );
    assert_eq!(
        submit(&|r| r.broker_id = 1),
        api(
            KafkaError::DuplicateBrokerRegistration,
            "Another broker is registered with that broker id. If the broker was recently restarted this should \
             self-resolve once the heartbeat manager expires the broker's session."
        )
    );
}

#[test]
fn new_incarnation_may_register_after_session_expiry_or_in_the_same_process() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let same = RegisterBroker { same_process: true, ..registration(1, 50) };
    assert!(fixture.submit(Request::RegisterBroker(same)).is_ok());
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.now = fixture.now.plus_ms(9001);
    assert!(fixture.submit(Request::RegisterBroker(registration(1, 50))).is_ok());
    assert!(fixture.image().broker(1).unwrap().fenced);
}

#[test]
fn repeated_registration_of_an_incarnation_keeps_epoch_and_fencing() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let before = fixture.image().broker(1).unwrap().clone();
    let again = RegisterBroker { listeners: vec![("PLAINTEXT".into(), endpoint(7))], ..registration(1, 8) };
    let response = fixture.submit(Request::RegisterBroker(again)).unwrap();
    assert_eq!(response, Response::BrokerRegistered { broker_epoch: before.epoch });
    let after = fixture.image().broker(1).unwrap();
    assert_eq!((after.epoch, after.fenced, after.listeners["PLAINTEXT"].port), (before.epoch, false, 7));
    assert!(fixture.image().registration_offset(1).unwrap() > before.epoch);
}

#[test]
fn a_broker_is_unfenced_once_it_has_read_its_own_registration() {
    let mut fixture = Fixture::empty();
    let Response::BrokerRegistered { broker_epoch } =
        fixture.submit(Request::RegisterBroker(registration(1, 8))).unwrap()
    else {
        panic!()
    };
    let mut beat = |offset| match fixture.submit(Request::BrokerHeartbeat(heartbeat(1, broker_epoch, offset))).unwrap()
    {
        Response::BrokerHeartbeat(reply) => (reply.is_caught_up, reply.is_fenced),
        other => panic!("{other:?}"),
    };
    assert_eq!(beat(broker_epoch - 1), (false, true));
    assert_eq!(beat(broker_epoch), (true, false));
    let stale = fixture.submit(Request::BrokerHeartbeat(heartbeat(1, 1, 1))).unwrap_err();
    assert_eq!(
        stale,
        api(KafkaError::StaleBrokerEpoch, &format!("Expected broker epoch {broker_epoch}, but got broker epoch 1"))
    );
    let unknown = fixture.submit(Request::BrokerHeartbeat(heartbeat(5, 1, 1))).unwrap_err();
    assert_eq!(unknown, api(KafkaError::StaleBrokerEpoch, "Receive a heartbeat from broker 5 before registration"));
}

#[test]
fn a_silent_broker_is_fenced_and_its_partitions_move() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) });
    fixture.now = fixture.now.plus_ms(5000);
    let epoch = fixture.image().broker(2).unwrap().epoch;
    fixture.submit(Request::BrokerHeartbeat(heartbeat(2, epoch, 100))).unwrap();
    assert_eq!(fixture.controller.next_deadline_ms(), Some(1000 + 9001));
    fixture.now = now(10_001);
    let image = fixture.loader.image().clone();
    let basis = basis_of(&image, 1);
    let decision = fixture.controller.on_time(basis, fixture.now).unwrap();
    fixture.replay(&decision.records);
    assert!(fixture.image().broker(1).unwrap().fenced);
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    assert_eq!((partition.leader, partition.isr.as_slice(), partition.leader_epoch), (2, [2].as_slice(), 1));
    // min.insync.replicas is 1, so an ISR of one is enough and the ELR stays empty.
    assert!(partition.elr.is_empty());
    let image = fixture.loader.image().clone();
    let basis = basis_of(&image, 1);
    assert_eq!(fixture.controller.on_time(basis, fixture.now), None);
}

#[test]
fn controller_pause_extends_broker_sessions_only_once() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let on_time = |fixture: &mut Fixture, ms| {
        fixture.now = now(ms);
        let image = fixture.loader.image().clone();
        fixture.controller.on_time(basis_of(&image, 1), fixture.now)
    };
    assert_eq!(fixture.controller.next_deadline_ms(), Some(10_001));
    fixture.controller.was_late(now(12_000));
    assert_eq!(on_time(&mut fixture, 12_000), None);
    // The controller now reads a heartbeat that was sent during the pause.
    let epoch = fixture.image().broker(2).unwrap().epoch;
    fixture.submit(Request::BrokerHeartbeat(heartbeat(2, epoch, 100))).unwrap();
    assert_eq!(fixture.controller.next_deadline_ms(), Some(15_001));
    fixture.controller.was_late(now(15_100));
    let decision = on_time(&mut fixture, 15_100).unwrap();
    fixture.replay(&decision.records);
    assert!(fixture.image().broker(1).unwrap().fenced && !fixture.image().broker(2).unwrap().fenced);
    assert_eq!(fixture.controller.next_deadline_ms(), Some(21_001));
}

#[test]
fn live_broker_is_fenced_for_refusing_connections_only_once_per_epoch() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let epoch = fixture.image().broker(2).unwrap().epoch;
    let refuses = Request::FenceRefusingBroker { broker_id: 2, broker_epoch: epoch };
    fixture.submit(refuses.clone()).unwrap();
    assert!(fixture.image().broker(2).unwrap().fenced);
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(heartbeat(2, epoch, offset))).unwrap();
    assert!(!fixture.image().broker(2).unwrap().fenced);
    fixture.submit(refuses).unwrap();
    assert!(!fixture.image().broker(2).unwrap().fenced);
}

#[test]
fn leaders_of_thousands_of_partitions_are_balanced_without_a_pause() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    fixture.create(topic("t", 2_500, 2));
    let epoch = fixture.image().broker(2).unwrap().epoch;
    fixture.submit(Request::FenceRefusingBroker { broker_id: 2, broker_epoch: epoch }).unwrap();
    let of_two = |fixture: &Fixture| {
        let partitions = fixture.image().topic("t").unwrap().partitions.values().cloned().collect::<Vec<_>>();
        partitions.iter().filter(|partition| partition.leader == 2).count()
    };
    assert_eq!(of_two(&fixture), 0);
    // Broker 2 returns, and rejoins all ISRs.
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(heartbeat(2, epoch, offset))).unwrap();
    let topic_id = fixture.image().topic("t").unwrap().id;
    let partitions = fixture.image().topic("t").unwrap().partitions.iter();
    let partitions = partitions.map(|(index, partition)| AlterPartitionData {
        topic_id,
        partition: *index,
        leader_epoch: partition.leader_epoch,
        new_isr: vec![(1, fixture.image().broker(1).unwrap().epoch), (2, epoch)],
        leader_recovery_state: 0,
        partition_epoch: partition.partition_epoch,
    });
    let grown = AlterPartition {
        broker_id: 1,
        broker_epoch: fixture.image().broker(1).unwrap().epoch,
        partitions: partitions.collect(),
    };
    fixture.submit(Request::AlterPartition(grown)).unwrap();
    let preferred =
        fixture.image().topic("t").unwrap().partitions.values().filter(|p| p.preferred_replica() == 2).count();
    assert!(preferred > 1_000);
    fixture.now = now(1_000 + 300_000);
    let end_ms = fixture.now.mono_ms + 1_000;
    for id in [1, 2] {
        let (epoch, offset) = (fixture.image().broker(id).unwrap().epoch, fixture.image().last_offset());
        fixture.submit(Request::BrokerHeartbeat(heartbeat(id, epoch, offset))).unwrap();
    }
    while fixture.now.mono_ms < end_ms {
        let image = fixture.loader.image().clone();
        while let Some(decision) = fixture.controller.on_time(basis_of(&image, 1), fixture.now) {
            fixture.replay(&decision.records);
        }
        fixture.now = now(fixture.now.mono_ms + 100);
    }
    assert_eq!(of_two(&fixture), preferred);
}

#[test]
fn the_only_replica_leads_again_when_its_directory_is_found() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 1, 1));
    let topic_id = fixture.image().topic("t").unwrap().id;
    let broker_epoch = fixture.image().broker(1).unwrap().epoch;
    for (directory, leader) in [(DIRECTORY_LOST, -1), (Uuid::from_u128(0xd1), 1)] {
        let directories = vec![(directory, vec![(topic_id, vec![0])])];
        let request = AssignReplicasToDirs { broker_id: 1, broker_epoch, directories, made_anew: None };
        fixture.submit(Request::AssignReplicasToDirs(request)).unwrap();
        assert_eq!(fixture.image().topic("t").unwrap().partition(0).unwrap().leader, leader);
    }
}

#[test]
fn an_offline_replica_rejoins_the_isr_only_after_its_directory_is_found() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let topic_id = fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) }).topic_id;
    let epochs = [1, 2].map(|id| fixture.image().broker(id).unwrap().epoch);
    let online = fixture.image().partition(topic_id, 0).unwrap().directory(2).unwrap();
    let rejected = Err(KafkaError::IneligibleReplica);
    for (directory, expected) in
        [(DIRECTORY_LOST, rejected.clone()), (Uuid::from_u128(0xdead), rejected), (online, Ok(vec![1, 2]))]
    {
        let directories = vec![(directory, vec![(topic_id, vec![0])])];
        let request = AssignReplicasToDirs { broker_id: 2, broker_epoch: epochs[1], directories, made_anew: None };
        fixture.submit(Request::AssignReplicasToDirs(request)).unwrap();
        let partition = fixture.image().partition(topic_id, 0).unwrap();
        let data = AlterPartitionData {
            topic_id,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, epochs[0]), (2, epochs[1])],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        };
        let request = AlterPartition { broker_id: 1, broker_epoch: epochs[0], partitions: vec![data] };
        let Response::AlterPartition(mut results) = fixture.submit(Request::AlterPartition(request)).unwrap() else {
            panic!()
        };
        assert_eq!(results.remove(0).result.map(|altered| altered.isr), expected);
    }
}

/// Sends a heartbeat in which broker `id` requests a controlled shutdown, and returns the response.
fn ask_to_stop(fixture: &mut Fixture, id: i32) -> BrokerHeartbeatReply {
    let (epoch, offset) = (fixture.image().broker(id).unwrap().epoch, fixture.image().last_offset());
    let request = BrokerHeartbeat { want_shut_down: true, ..heartbeat(id, epoch, offset) };
    let decision = fixture.decide(Request::BrokerHeartbeat(request)).unwrap();
    fixture.replay(&decision.records);
    if let Some(broker) = decision.controlled_shutdown_of {
        let end = fixture.image().last_offset();
        fixture.controller.note_shutdown_offset(broker, end);
    }
    match decision.response {
        Response::BrokerHeartbeat(reply) => reply,
        other => panic!("{other:?}"),
    }
}

#[test]
fn stopped_broker_is_still_assigned_new_replicas() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    while !ask_to_stop(&mut fixture, 2).should_shut_down {
        let epoch = fixture.image().broker(1).unwrap().epoch;
        let offset = fixture.image().last_offset();
        fixture.submit(Request::BrokerHeartbeat(heartbeat(1, epoch, offset))).unwrap();
    }
    fixture.create(topic("t", 1, 2));
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    assert_eq!((partition.replicas.as_slice(), partition.isr.as_slice()), ([1, 2].as_slice(), [1].as_slice()));
}

#[test]
fn a_lone_broker_shuts_down_and_leads_again_after_its_return() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 2, 1));
    let epoch = fixture.image().broker(1).unwrap().epoch;
    let first = ask_to_stop(&mut fixture, 1);
    assert!(first.in_controlled_shutdown && !first.should_shut_down);
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    // This state matches what Apache Kafka 4.3.1 writes.
    assert_eq!(partition.leader, -1);
    assert_eq!(
        (partition.isr.len(), partition.elr.as_slice(), partition.last_known_elr.as_slice()),
        (0, [1].as_slice(), [1].as_slice())
    );
    assert!(ask_to_stop(&mut fixture, 1).should_shut_down);
    assert!(fixture.image().broker(1).unwrap().fenced);

    let again = RegisterBroker { previous_broker_epoch: Some(epoch), same_process: true, ..registration(1, 77) };
    let Response::BrokerRegistered { broker_epoch } = fixture.submit(Request::RegisterBroker(again)).unwrap() else {
        panic!()
    };
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(heartbeat(1, broker_epoch, offset))).unwrap();
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    assert_eq!((partition.leader, partition.isr.as_slice(), partition.leader_epoch), (1, [1].as_slice(), 2));
    assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
}

#[test]
fn an_unclean_return_of_a_lone_broker_elects_the_last_known_leader() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 1, 1));
    let again = RegisterBroker { previous_broker_epoch: Some(-1), same_process: true, ..registration(1, 77) };
    let Response::BrokerRegistered { broker_epoch } = fixture.submit(Request::RegisterBroker(again)).unwrap() else {
        panic!()
    };
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    assert_eq!((partition.leader, partition.isr.len(), partition.elr.len()), (-1, 0, 0));
    assert_eq!(partition.last_known_elr, [1]);
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(heartbeat(1, broker_epoch, offset))).unwrap();
    let partition = fixture.image().topic("t").unwrap().partition(0).unwrap().clone();
    assert_eq!((partition.leader, partition.isr.as_slice()), (1, [1].as_slice()));
    assert_eq!(partition.leader_recovery_state.value(), 1);
}

#[test]
fn producer_ids_come_in_blocks_of_a_thousand() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let broker_epoch = fixture.image().broker(1).unwrap().epoch;
    for first in [0, 1000, 2000] {
        let response = fixture.submit(Request::AllocateProducerIds { broker_id: 1, broker_epoch }).unwrap();
        assert_eq!(response, Response::ProducerIds { first_producer_id: first, count: 1000 });
    }
    let stale = fixture.submit(Request::AllocateProducerIds { broker_id: 1, broker_epoch: 0 }).unwrap_err();
    assert_eq!(stale.error, KafkaError::StaleBrokerEpoch);
}

#[test]
fn an_unregistered_broker_is_forgotten() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![2, 1])], ..topic("t", -1, -1) });
    assert_eq!(fixture.submit(Request::UnregisterBroker { broker_id: 2 }).unwrap(), Response::Done);
    assert!(fixture.image().broker(2).is_none());
    assert_eq!(fixture.image().topic("t").unwrap().partition(0).unwrap().leader, 1);
    assert_eq!(
        fixture.submit(Request::UnregisterBroker { broker_id: 2 }).unwrap_err(),
        api(KafkaError::BrokerIdNotRegistered, "Broker ID 2 is not currently registered")
    );
}

#[test]
fn an_isr_is_altered_by_its_leader_only_and_at_its_epochs() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) });
    let id = fixture.image().topic_id("t").unwrap();
    let epochs = [1, 2].map(|b| fixture.image().broker(b).unwrap().epoch);
    let mut submit = |broker: i32, change: &dyn Fn(&mut AlterPartitionData)| {
        let mut data = AlterPartitionData {
            topic_id: id,
            partition: 0,
            leader_epoch: 0,
            new_isr: vec![(1, epochs[0])],
            leader_recovery_state: 0,
            partition_epoch: 0,
        };
        change(&mut data);
        let request =
            AlterPartition { broker_id: broker, broker_epoch: epochs[broker as usize - 1], partitions: vec![data] };
        match fixture.submit(Request::AlterPartition(request)).unwrap() {
            Response::AlterPartition(mut r) => r.remove(0).result,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(submit(1, &|d| d.topic_id = Uuid::nil()), Err(KafkaError::UnknownTopicId));
    assert_eq!(submit(1, &|d| d.partition = 9), Err(KafkaError::UnknownTopicOrPartition));
    assert_eq!(submit(1, &|d| d.leader_epoch = 1), Err(KafkaError::NotController));
    assert_eq!(submit(1, &|d| d.partition_epoch = 1), Err(KafkaError::NotController));
    assert_eq!(submit(1, &|d| d.leader_epoch = -1), Err(KafkaError::FencedLeaderEpoch));
    assert_eq!(submit(2, &|_| ()), Err(KafkaError::InvalidRequest));
    assert_eq!(submit(1, &|d| d.partition_epoch = -1), Err(KafkaError::InvalidUpdateVersion));
    assert_eq!(submit(1, &|d| d.new_isr = vec![(2, -1)]), Err(KafkaError::InvalidRequest));
    assert_eq!(submit(1, &|d| d.new_isr = vec![(1, -1), (1, -1)]), Err(KafkaError::InvalidRequest));
    assert_eq!(submit(1, &|d| d.new_isr = vec![(1, -1), (2, 0)]), Err(KafkaError::IneligibleReplica));
    let shrunk = submit(1, &|_| ()).unwrap();
    assert_eq!((shrunk.isr.as_slice(), shrunk.leader_epoch, shrunk.partition_epoch), ([1].as_slice(), 0, 1));
    let expanded = submit(1, &|d| {
        d.partition_epoch = 1;
        d.new_isr = vec![(1, -1), (2, epochs[1])];
    });
    assert_eq!(expanded.unwrap().isr, [1, 2]);
}

fn reassign(fixture: &mut Fixture, name: &str, index: i32, to: Option<&[i32]>, may_change_factor: bool) -> ApiError {
    let request = AlterPartitionReassignments {
        topics: vec![(name.to_owned(), vec![(index, to.map(<[i32]>::to_vec))])],
        allow_replication_factor_change: may_change_factor,
    };
    match fixture.submit(Request::AlterPartitionReassignments(request)).unwrap() {
        Response::AlterPartitionReassignments(mut results) => results.remove(0).1.remove(0).1,
        other => panic!("{other:?}"),
    }
}

/// Returns the replicas, adding replicas, removing replicas, ISR and leader of partition `t-0`.
fn reassigned(fixture: &Fixture) -> (Vec<i32>, Vec<i32>, Vec<i32>, Vec<i32>, i32) {
    let p = (**fixture.image().topic("t").unwrap().partition(0).unwrap()).clone();
    (p.replicas, p.adding_replicas, p.removing_replicas, p.isr, p.leader)
}

#[test]
fn new_reassignment_replaces_an_ongoing_one() {
    let mut fixture = Fixture::with_brokers(&[1, 2, 3, 4]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) });
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[3, 4]), false), ApiError::NONE);
    assert_eq!(reassigned(&fixture), (vec![3, 4, 1, 2], vec![3, 4], vec![1, 2], vec![1, 2], 1));
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 2]), false), ApiError::NONE);
    assert_eq!(
        reassigned(&fixture),
        (vec![1, 2], vec![], vec![], vec![1, 2], 1),
        "moving back to the original replicas completes immediately"
    );

    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 3]), false), ApiError::NONE);
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 4]), false), ApiError::NONE);
    assert_eq!(reassigned(&fixture), (vec![1, 4, 2, 3], vec![3, 4], vec![2, 3], vec![1, 2], 1));
    assert_eq!(reassign(&mut fixture, "t", 0, None, false), ApiError::NONE);
    assert_eq!(
        reassigned(&fixture),
        (vec![1, 2], vec![], vec![], vec![1, 2], 1),
        "cancelling restores the original replicas"
    );

    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 3]), false), ApiError::NONE);
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 2, 3]), true), ApiError::NONE);
    assert_eq!(
        reassigned(&fixture),
        (vec![1, 2, 3], vec![3], vec![], vec![1, 2], 1),
        "no replica is being removed any more"
    );
}

#[test]
fn replica_removed_by_a_reassignment_is_not_in_the_elr() {
    let mut fixture = Fixture::with_brokers(&[1, 2, 3]);
    let configs = vec![("min.insync.replicas".to_owned(), Some("2".to_owned()))];
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], configs, ..topic("t", -1, -1) });
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[3]), true), ApiError::NONE);
    let id = fixture.image().topic_id("t").unwrap();
    let partition = fixture.image().partition(id, 0).unwrap().clone();
    let joined = AlterPartition {
        broker_id: 1,
        broker_epoch: fixture.image().broker(1).unwrap().epoch,
        partitions: vec![AlterPartitionData {
            topic_id: id,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, -1), (3, -1)],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        }],
    };
    fixture.submit(Request::AlterPartition(joined)).unwrap();
    assert_eq!(reassigned(&fixture), (vec![3], vec![], vec![], vec![3], 3));
    assert!(fixture.image().partition(id, 0).unwrap().elr.is_empty());
}

#[test]
fn a_reassignment_adds_waits_for_the_isr_and_removes() {
    let mut fixture = Fixture::with_brokers(&[1, 2, 3]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) });
    let (alter, state) = (reassign, reassigned);
    let id = fixture.image().topic_id("t").unwrap();
    let rejected = [
        ("none", 0, Some(&[1][..]), KafkaError::UnknownTopicOrPartition, "Unable to find a topic named none."),
        ("t", 4, Some(&[1]), KafkaError::UnknownTopicOrPartition, "Unable to find partition t:4."),
        (
            "t",
            0,
            Some(&[1, 9]),
            KafkaError::InvalidReplicaAssignment,
            "The manual partition assignment includes broker 9, but no such broker is registered.",
        ),
        ("t", 0, Some(&[3]), KafkaError::InvalidReplicationFactor, "The replication factor is changed from 2 to 1"),
    ];
    for (name, index, replicas, error, text) in rejected {
        assert_eq!(alter(&mut fixture, name, index, replicas, false), ApiError::new(error, text));
    }
    let error = alter(&mut fixture, "t", 0, None, false);
    assert_eq!(error, ApiError::bare(KafkaError::NoReassignmentInProgress));
    assert_eq!(state(&fixture), (vec![1, 2], vec![], vec![], vec![1, 2], 1), "nothing has changed");

    // A reassignment that only reorders the replicas completes immediately.
    assert_eq!(alter(&mut fixture, "t", 0, Some(&[2, 1]), false), ApiError::NONE);
    assert_eq!(state(&fixture), (vec![2, 1], vec![], vec![], vec![1, 2], 1));

    assert_eq!(alter(&mut fixture, "t", 0, Some(&[3, 2]), false), ApiError::NONE);
    assert_eq!(state(&fixture), (vec![3, 2, 1], vec![3], vec![1], vec![1, 2], 1));
    assert_eq!(alter(&mut fixture, "t", 0, None, false), ApiError::NONE);
    assert_eq!(state(&fixture), (vec![2, 1], vec![], vec![], vec![1, 2], 1), "cancelled");

    assert_eq!(alter(&mut fixture, "t", 0, Some(&[3, 2]), false), ApiError::NONE);
    let partition = fixture.image().partition(id, 0).unwrap().clone();
    let joined = AlterPartition {
        broker_id: 1,
        broker_epoch: fixture.image().broker(1).unwrap().epoch,
        partitions: vec![AlterPartitionData {
            topic_id: id,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, -1), (2, -1), (3, -1)],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        }],
    };
    fixture.submit(Request::AlterPartition(joined)).unwrap();
    assert_eq!(
        state(&fixture),
        (vec![3, 2], vec![], vec![], vec![2, 3], 3),
        "the reassignment is complete, and has removed the old leader"
    );
}

#[test]
fn preferred_leaders_are_elected() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2]), (1, vec![2, 1])], ..topic("t", -1, -1) });
    let epoch = fixture.image().broker(1).unwrap().epoch;
    let fence = BrokerHeartbeat { want_fence: true, ..heartbeat(1, epoch, 1000) };
    fixture.submit(Request::BrokerHeartbeat(fence)).unwrap();
    let elect = |fixture: &mut Fixture, topics: Option<Vec<(String, Vec<i32>)>>| {
        let request = ElectLeaders { election_type: 0, topic_partitions: topics };
        match fixture.submit(Request::ElectLeaders(request)).unwrap() {
            Response::ElectLeaders(results) => results,
            other => panic!("{other:?}"),
        }
    };
    let listed = Some(vec![("t".to_owned(), vec![0, 1, 7]), ("none".to_owned(), vec![0])]);
    let codes: Vec<_> = elect(&mut fixture, listed).into_iter().flat_map(|(_, p)| p).map(|(_, e)| e.error).collect();
    assert_eq!(
        codes,
        [
            KafkaError::PreferredLeaderNotAvailable,
            KafkaError::ElectionNotNeeded,
            KafkaError::UnknownTopicOrPartition,
            KafkaError::UnknownTopicOrPartition,
        ]
    );
    let Response::BrokerHeartbeat(_) = fixture.submit(Request::BrokerHeartbeat(heartbeat(1, epoch, 1000))).unwrap()
    else {
        panic!()
    };
    let id = fixture.image().topic_id("t").unwrap();
    let two = fixture.image().broker(2).unwrap().epoch;
    let partition = fixture.image().partition(id, 0).unwrap().clone();
    let data = AlterPartitionData {
        topic_id: id,
        partition: 0,
        leader_epoch: partition.leader_epoch,
        new_isr: vec![(2, -1), (1, -1)],
        leader_recovery_state: 0,
        partition_epoch: partition.partition_epoch,
    };
    let request = AlterPartition { broker_id: 2, broker_epoch: two, partitions: vec![data] };
    fixture.submit(Request::AlterPartition(request)).unwrap();
    let all = elect(&mut fixture, None);
    assert_eq!(all, [("t".to_owned(), vec![(0, ApiError::NONE)])]);
    assert_eq!(fixture.image().partition(id, 0).unwrap().leader, 1);
}

#[test]
fn replica_in_a_full_directory_leaves_the_isr_unless_it_is_the_last() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let shared = fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("shared", -1, -1) });
    let alone = fixture.create(CreatableTopic { assignments: vec![(0, vec![1])], ..topic("alone", -1, -1) });
    let state = |fixture: &Fixture, id| {
        let partition = fixture.image().partition(id, 0).unwrap();
        (partition.leader, partition.isr.to_vec())
    };
    let (epoch, offset) = (fixture.image().broker(1).unwrap().epoch, fixture.image().last_offset());
    let full = BrokerHeartbeat { full_log_dirs: vec![Uuid::from_u128(0xd1)], ..heartbeat(1, epoch, offset) };
    fixture.submit(Request::BrokerHeartbeat(full.clone())).unwrap();
    assert_eq!(state(&fixture, shared.topic_id), (2, vec![2]));
    assert_eq!(state(&fixture, alone.topic_id), (1, vec![1]), "the last ISR member stays to serve reads");
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(full)).unwrap();
    assert_eq!(fixture.image().last_offset(), offset, "nothing is left to do");
}

#[test]
fn low_disk_space_shrinks_only_the_isrs_of_user_topics() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let ids = ["orders", "__consumer_offsets", "__remote_log_metadata", "_schemas"].map(|name| {
        fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic(name, -1, -1) }).topic_id
    });
    let (epoch, offset) = (fixture.image().broker(1).unwrap().epoch, fixture.image().last_offset());
    let short = BrokerHeartbeat { short_log_dirs: vec![Uuid::from_u128(0xd1)], ..heartbeat(1, epoch, offset) };
    fixture.submit(Request::BrokerHeartbeat(short)).unwrap();
    let isrs = ids.map(|id| fixture.image().partition(id, 0).unwrap().isr.to_vec());
    assert_eq!(isrs, [vec![2], vec![1, 2], vec![1, 2], vec![1, 2]]);
}

#[test]
fn replicas_are_assigned_to_the_directory_that_their_broker_names() {
    let mut fixture = Fixture::empty();
    let (a, b) = (Uuid::from_u128(0x500), Uuid::from_u128(0x501));
    let two_dirs = RegisterBroker { log_dirs: vec![a, b], ..registration(1, 8) };
    let Response::BrokerRegistered { broker_epoch } = fixture.submit(Request::RegisterBroker(two_dirs)).unwrap() else {
        panic!()
    };
    let offset = fixture.image().last_offset();
    fixture.submit(Request::BrokerHeartbeat(heartbeat(1, broker_epoch, offset))).unwrap();
    let id = fixture.create(topic("t", 1, 1)).topic_id;
    assert_eq!(fixture.image().partition(id, 0).unwrap().directories, [ottla_base::ids::DIRECTORY_UNASSIGNED]);
    let request = AssignReplicasToDirs {
        broker_id: 1,
        broker_epoch,
        directories: vec![(b, vec![(id, vec![0, 3]), (Uuid::nil(), vec![0])])],
        made_anew: None,
    };
    let response = fixture.submit(Request::AssignReplicasToDirs(request)).unwrap();
    assert_eq!(
        response,
        Response::AssignReplicasToDirs(vec![(
            b,
            vec![
                (id, vec![(0, KafkaError::None), (3, KafkaError::UnknownTopicOrPartition)]),
                (Uuid::nil(), vec![(0, KafkaError::UnknownTopicId)]),
            ]
        )])
    );
    assert_eq!(fixture.image().partition(id, 0).unwrap().directories, [b]);
    let gone = BrokerHeartbeat { offline_log_dirs: vec![b], ..heartbeat(1, broker_epoch, offset) };
    fixture.submit(Request::BrokerHeartbeat(gone)).unwrap();
    assert_eq!(fixture.image().partition(id, 0).unwrap().leader, -1, "its directory failed");
    assert_eq!(fixture.image().broker(1).unwrap().directories, [a]);
}
