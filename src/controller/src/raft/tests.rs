//! Tests of voters on simulated disks. A voter is crashed at every write, and must have all acknowledged changes after
//! a restart.

mod following;
mod kafka;
mod lost_disks;
mod simulation;
mod slow_disks;
mod snapshots;
mod takeover;

use super::checkpoint::{self, BOOTSTRAP_FILE};
use super::entry_log::EntryLog;
use super::format::{metadata_partition_dir, write_bootstrap};
use super::metadata_log::{KafkaMetadataLog, MetadataLogConfig};
use super::node::{Bug, RaftNode, RaftParams};
use super::voters::{Voter, VoterSet};
use super::wire::{MessageKind, PeerMessage, VoterStatus};
use super::{batches, recovery};
use crate::activation::{bootstrap_records, bootstrap_records_of};
use crate::core::{ControllerCore, ControllerError, CoreParams, Outputs, SnapshotConfig};
use crate::{ConfigSchema, ControllerConfig, Request, Response};
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, uuid_from_text};
use ottla_base::rng::Rng;
use ottla_config::{BrokerConfig, Settings};
use ottla_disk::Storage;
use ottla_disk::sim::SimStorage;
use ottla_metadata::features::{KRAFT_VERSION, supported_features};
use ottla_metadata::requests::*;
use ottla_metadata::{Endpoint, MetadataImage, VersionRange};
use ottla_record::batch::BatchHeader;
use ottla_record::control::ControlRecord;
use ottla_seed_runner::fault_points;
use raft::eraftpb::EntryType;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIRECTORY: Uuid = Uuid::from_u128(0xd1);
/// Formatting writes this file last. Without it, the directory is formatted again.
const FORMATTED: &str = "meta.properties";
/// Longer than a bootstrap waits for a silent voter.
const LONG_WAIT_MS: u64 = 35_000;

pub(super) fn now(ms: u64) -> Now {
    Now { mono_ms: ms, wall_ms: 1_700_000_000_000 + ms as i64, ahead_ms: 0 }
}

fn log_dir() -> PathBuf {
    PathBuf::from("/data")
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

fn params(storage: Arc<dyn Storage>, dir: &Path, schema: &ConfigSchema, directory_id: Uuid) -> CoreParams {
    CoreParams {
        storage,
        log_dir: dir.to_owned(),
        directory_id,
        static_voters: VoterSet::of_ids([1]),
        controller_endpoints: vec![("CONTROLLER".into(), "localhost".into(), 9093)],
        config: ControllerConfig {
            node_id: 1,
            cluster_id: "cluster".into(),
            default_num_partitions: 1,
            default_replication_factor: 1,
            broker_session_timeout_ms: 9000,
            voter_ids: vec![1],
            configs: schema.clone(),
        },
        log: MetadataLogConfig { segment_bytes: 4096, ..MetadataLogConfig::default() },
        // Small enough for the entry log to be replaced several times.
        raft: RaftParams { entry_log_bytes_max: 3000, ..RaftParams::default() },
        snapshots: SnapshotConfig { bytes_max: 1200, interval_ms: 0 },
    }
}

fn format_if_needed(storage: &SimStorage, dynamic: bool) -> Option<()> {
    let dir = log_dir();
    if storage.exists(&dir.join(FORMATTED)) {
        return Some(());
    }
    storage.create_dir_all(&dir).ok()?;
    let voter = Voter {
        id: 1,
        directory_id: DIRECTORY,
        endpoints: vec![("CONTROLLER".into(), "localhost".into(), 9093)],
        kraft_versions: (0, 1),
    };
    let voters = VoterSet::new([voter]);
    write_bootstrap(storage, &dir, &bootstrap_records(), dynamic.then_some(&voters), now(0)).ok()?;
    storage.write_atomically(&dir.join(FORMATTED), b"version=1").ok()?;
    storage.sync_dir(Path::new("/")).ok()
}

/// The only voter of a new quorum, which has committed the first batch of its term.
pub(super) fn sole_leader() -> RaftNode {
    let disk = SimStorage::new();
    format_if_needed(&disk, false).unwrap();
    let (disk, dir): (Arc<dyn Storage>, _) = (Arc::new(disk), metadata_partition_dir(&log_dir()));
    let mut log = KafkaMetadataLog::open(disk.clone(), &dir, MetadataLogConfig::default(), 0, now(0)).unwrap();
    let identity = recovery::Identity { node_id: 1, directory_id: DIRECTORY };
    let found = recovery::recover(disk.clone(), &dir, &mut log, identity, &VoterSet::of_ids([1]), 1, now(0)).unwrap();
    let mut node = RaftNode::new(disk, dir, Box::new(log), identity, Vec::new(), found, RaftParams::default()).unwrap();
    node.campaign().unwrap();
    node.leadership_change(now(0)).unwrap();
    assert_eq!(node.process(now(0)).unwrap().committed.len(), 1);
    node
}

#[derive(Default)]
struct Acknowledged {
    topics: BTreeSet<String>,
    next_producer_id: i64,
    epoch: i32,
    last_offset: i64,
}

/// Drives a voter and runs its syncs, until no sync is pending.
fn drive(core: &mut ControllerCore, time: Now) -> Result<Outputs, ControllerError> {
    let mut outputs = drive_and_encode(core, time)?;
    while let Some(sync) = outputs.sync.take() {
        sync.run()?;
        core.synced(&sync, time)?;
        let next = drive_and_encode(core, time)?;
        outputs.completed.extend(next.completed);
        outputs.messages.extend(next.messages);
        outputs.committed.extend(next.committed);
        outputs.sync = next.sync;
    }
    Ok(outputs)
}

/// Drives a voter, and runs any snapshot job immediately.
fn drive_and_encode(core: &mut ControllerCore, time: Now) -> Result<Outputs, ControllerError> {
    let mut outputs = core.drive(time)?;
    if let Some(job) = outputs.snapshot.take() {
        core.snapshot_encoded(job.run())?;
    }
    Ok(outputs)
}

struct RunningVoter<'a> {
    core: ControllerCore,
    acknowledged: &'a mut Acknowledged,
    token: u64,
}

impl RunningVoter<'_> {
    fn ask(&mut self, request: Request) -> Result<Response, ControllerError> {
        self.token += 1;
        self.core.request(self.token, &request, now(self.token))?;
        let outputs = drive_and_encode(&mut self.core, now(self.token))?;
        let done = outputs.completed.into_iter().find(|c| c.token == self.token).expect("an immediate response");
        let response = done.result.expect("no request is rejected");
        self.acknowledged.last_offset = self.core.image().last_offset();
        self.acknowledged.epoch = self.core.node().epoch();
        match (&request, &response) {
            (Request::CreateTopics(r), _) => {
                self.acknowledged.topics.insert(r.topics[0].name.clone());
            }
            (_, Response::ProducerIds { first_producer_id, count }) => {
                assert!(*first_producer_id >= self.acknowledged.next_producer_id, "a producer id was allocated twice");
                self.acknowledged.next_producer_id = first_producer_id + i64::from(*count);
            }
            _ => {}
        }
        Ok(response)
    }

    fn bring_up(&mut self, incarnation: u128) -> Result<i64, ControllerError> {
        let features = supported_features();
        let registration = RegisterBroker {
            broker_id: 1,
            cluster_id: "cluster".into(),
            incarnation_id: Uuid::from_u128(incarnation),
            listeners: vec![(
                "PLAINTEXT".into(),
                Endpoint { host: "localhost".into(), port: 9092, security_protocol: 0 },
            )],
            features,
            rack: None,
            log_dirs: vec![DIRECTORY],
            previous_broker_epoch: Some(-1),
            same_process: true,
        };
        let Response::BrokerRegistered { broker_epoch } = self.ask(Request::RegisterBroker(registration))? else {
            panic!()
        };
        let beat = BrokerHeartbeat {
            broker_id: 1,
            broker_epoch,
            current_metadata_offset: self.core.image().last_offset(),
            want_fence: false,
            want_shut_down: false,
            offline_log_dirs: Vec::new(),
            full_log_dirs: Vec::new(),
            short_log_dirs: Vec::new(),
            cordoned_log_dirs: Some(Vec::new()),
            log_reports: None,
        };
        self.ask(Request::BrokerHeartbeat(beat))?;
        Ok(broker_epoch)
    }
}

/// Starts a voter, checks the recovered state, and creates topics until there are `count`.
fn run_voter(
    storage: &SimStorage,
    schema: &ConfigSchema,
    dynamic: bool,
    run_number: u64,
    count: usize,
    acknowledged: &mut Acknowledged,
) -> Result<(), ControllerError> {
    if format_if_needed(storage, dynamic).is_none() {
        return Err(ControllerError::Io(std::io::ErrorKind::Interrupted.into()));
    }
    let disk: Arc<dyn Storage> = Arc::new(storage.clone());
    let core = ControllerCore::open(params(disk, &log_dir(), schema, DIRECTORY), now(0), Rng::from_seed(run_number))?;
    let epoch_before = acknowledged.epoch;
    let mut running = RunningVoter { core, acknowledged, token: 0 };
    // Batches that the metadata log lost with the page cache are restored from raft's entries.
    drive_and_encode(&mut running.core, now(0))?;
    check(running.core.image(), running.acknowledged);
    let broker_epoch = running.bring_up(u128::from(run_number) + 1)?;
    assert!(running.core.node().epoch() > epoch_before, "a term is never led twice");
    for index in 0..count {
        let name = format!("t{index}");
        if running.core.image().topic(&name).is_none() {
            let topics = vec![CreatableTopic::new(name, 2, 1)];
            running.ask(Request::CreateTopics(CreateTopics { topics, validate_only: false }))?;
            running.ask(Request::AllocateProducerIds { broker_id: 1, broker_epoch })?;
        }
    }
    check(running.core.image(), running.acknowledged);
    running.core.close(now(1_000_000))
}

/// Checks that every acknowledged change exists, and that every existing change was requested, in order.
fn check(image: &MetadataImage, acknowledged: &mut Acknowledged) {
    let found: BTreeSet<String> = image.topics().map(|t| t.name.to_string()).collect();
    assert!(acknowledged.topics.is_subset(&found), "lost: acknowledged {:?}, found {found:?}", acknowledged.topics);
    assert!(found.len() <= acknowledged.topics.len() + 1, "at most one unacknowledged topic");
    assert!(image.next_producer_id() >= acknowledged.next_producer_id);
    assert!(image.last_offset() >= acknowledged.last_offset, "the log went back");
    // A change that was visible once must also persist.
    acknowledged.topics = found;
}

#[test]
fn acknowledged_changes_survive_a_crash_at_every_write() {
    const TOPICS: usize = 9;
    let schema = schema();
    for dynamic in [false, true] {
        let baseline = SimStorage::new();
        run_voter(&baseline, &schema, dynamic, 0, TOPICS, &mut Acknowledged::default()).unwrap();
        let ops = baseline.ops();
        let dir = metadata_partition_dir(&log_dir());
        let names: Vec<String> = baseline.read_dir(&dir).unwrap().into_iter().map(|e| e.name).collect();
        let raft = names.iter().find(|n| n.ends_with(".raft")).unwrap();
        assert_ne!(raft, "00000000000000000000.raft", "the entry log was replaced: {names:?}");
        assert!(names.iter().filter(|n| n.ends_with(".checkpoint")).count() >= 2, "{names:?}");
        for stop in fault_points(0..ops) {
            for power in [false, true] {
                let storage = SimStorage::new();
                let mut acknowledged = Acknowledged::default();
                let mut rng = Rng::from_seed(stop * 2 + u64::from(power));
                storage.stop_at(stop);
                let stopped = run_voter(&storage, &schema, dynamic, 1, TOPICS, &mut acknowledged);
                assert!(stopped.is_err() || !storage.is_stopped(), "stop {stop}");
                if power {
                    storage.crash(&mut rng)
                } else {
                    storage.kill()
                };
                // Crash a second time, during recovery.
                storage.stop_at(storage.ops() + rng.below(40));
                let _ = run_voter(&storage, &schema, dynamic, 2, TOPICS, &mut acknowledged);
                if power {
                    storage.crash(&mut rng)
                } else {
                    storage.kill()
                };
                if let Err(error) = run_voter(&storage, &schema, dynamic, 3, TOPICS, &mut acknowledged) {
                    panic!("stop {stop} of {ops}, power {power}, dynamic {dynamic}: {error}");
                }
            }
        }
    }
}

#[test]
fn a_failed_write_or_sync_stops_the_node_for_good() {
    let schema = schema();
    let baseline = SimStorage::new();
    run_voter(&baseline, &schema, false, 0, 3, &mut Acknowledged::default()).unwrap();
    for op in 0..baseline.ops() {
        let storage = SimStorage::new();
        storage.fail_at(op, std::io::ErrorKind::StorageFull);
        let mut acknowledged = Acknowledged::default();
        if run_voter(&storage, &schema, false, 1, 3, &mut acknowledged).is_err() {
            storage.crash(&mut Rng::from_seed(op));
            run_voter(&storage, &schema, false, 2, 3, &mut acknowledged).unwrap();
        }
    }
}

/// Files that Apache Kafka 4.3.1 wrote: a node was formatted, started, a topic of two partitions made, and stopped.
fn kafka_directory(storage: &SimStorage) -> PathBuf {
    let dir = metadata_partition_dir(&log_dir());
    storage.create_dir_all(&dir).unwrap();
    let put = |path: PathBuf, bytes: &[u8]| storage.write_atomically(&path, bytes).unwrap();
    put(dir.join("00000000000000000000.log"), include_bytes!("testdata/kafka-4.3.1/00000000000000000000.log"));
    put(
        dir.join("00000000000000000000-0000000000.checkpoint"),
        include_bytes!("testdata/kafka-4.3.1/00000000000000000000-0000000000.checkpoint"),
    );
    put(dir.join("quorum-state"), include_bytes!("testdata/kafka-4.3.1/quorum-state"));
    put(log_dir().join(BOOTSTRAP_FILE), include_bytes!("testdata/kafka-4.3.1/bootstrap.checkpoint"));
    dir
}

#[test]
fn a_directory_of_apache_kafka_is_taken_over() {
    let storage = SimStorage::new();
    kafka_directory(&storage);
    let directory_id = uuid_from_text("yZcNEi3_Q5-wLxrpcyREWQ").unwrap();
    let disk: Arc<dyn Storage> = Arc::new(storage);
    let open = || {
        let params = params(disk.clone(), &log_dir(), &schema(), directory_id);
        ControllerCore::open(params, now(0), Rng::from_seed(1))
    };
    let mut core = open().unwrap();
    let image = core.image().clone();
    assert_eq!(image.last_offset(), 38);
    assert_eq!(image.metadata_version().unwrap().0, 30);
    let broker = image.broker(1).unwrap();
    assert_eq!((broker.epoch, broker.fenced, broker.in_controlled_shutdown), (18, true, true));
    let topic = image.topic("t1").unwrap();
    let partition = topic.partition(1).unwrap();
    assert_eq!((topic.partition_count(), partition.leader, partition.elr.as_slice()), (2, -1, [1].as_slice()));
    assert_eq!(image.topic_configs("t1").unwrap().get("retention.ms").unwrap(), "5000");
    assert_eq!(core.node().voters().get(1).unwrap().endpoints[0].2, 19093);
    core.drive(now(1)).unwrap();
    assert_eq!(core.node().epoch(), 2, "the epoch is one above Kafka's last epoch");
    // The listener has moved, so the voters are written again after the LeaderChange.
    assert_eq!(core.image().last_offset(), 41);
    drop(core);
    let mut core = open().unwrap();
    core.drive(now(2)).unwrap();
    assert_eq!((core.node().epoch(), core.image().last_offset()), (3, 42));
}

/// Returns the batches with their timestamps and checksums zeroed.
fn without_times(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let size = 12 + i32::from_be_bytes(rest[8..12].try_into().unwrap()) as usize;
        let mut batch = rest[..size].to_vec();
        batch[17..21].fill(0);
        batch[27..43].fill(0);
        out.extend(batch);
        rest = &rest[size..];
    }
    out
}

#[test]
fn a_new_log_begins_as_apache_kafkas_does_byte_for_byte() {
    let kafka = include_bytes!("testdata/kafka-4.3.1/00000000000000000000.log");
    let storage = SimStorage::new();
    let dir = kafka_directory(&storage);
    storage.remove_file(&dir.join("00000000000000000000.log")).unwrap();
    storage.remove_file(&dir.join("quorum-state")).unwrap();
    let disk: Arc<dyn Storage> = Arc::new(storage.clone());
    let directory_id = uuid_from_text("yZcNEi3_Q5-wLxrpcyREWQ").unwrap();
    let mut params = params(disk, &log_dir(), &schema(), directory_id);
    params.controller_endpoints = vec![("CONTROLLER".into(), "localhost".into(), 19093)];
    let mut core = ControllerCore::open(params, now(0), Rng::from_seed(1)).unwrap();
    core.drive(now(1)).unwrap();
    let ours = storage.read(&dir.join("00000000000000000000.log")).unwrap();
    // The log has the LeaderChange, KRaftVersion and Voters records, followed by the bootstrap transaction.
    assert_eq!(ours.len(), 504);
    assert_eq!(without_times(&ours), without_times(&kafka[..504]));
    // Compare only the first line, which is all that Kafka reads.
    let state = String::from_utf8(storage.read(&dir.join("quorum-state")).unwrap()).unwrap();
    assert_eq!(state.lines().next(), Some(include_str!("testdata/kafka-4.3.1/quorum-state")));
}

#[test]
fn checkpoints_are_kafkas_byte_for_byte() {
    let voters = include_bytes!("testdata/kafka-4.3.1/00000000000000000000-0000000000.checkpoint");
    let decoded = checkpoint::decode(voters).unwrap();
    assert_eq!(decoded.kraft_version, Some(1));
    let bootstrap = include_bytes!("testdata/kafka-4.3.1/bootstrap.checkpoint");
    let records = checkpoint::decode(bootstrap).unwrap().records;
    let all = bootstrap_records_of(ottla_metadata::MetadataVersion(30));
    assert_eq!(records, all.iter().map(|r| r.record.clone()).collect::<Vec<_>>());
    let new = |voters, records| checkpoint::NewCheckpoint {
        epoch: 0,
        last_contained_log_timestamp: decoded.last_contained_log_timestamp,
        voters,
        records,
        wall_ms: 0,
    };
    let ours = checkpoint::encode(&new(decoded.voters.as_ref(), &[])).unwrap();
    assert_eq!(without_times(&ours), without_times(voters));
    let ours = checkpoint::encode(&checkpoint::NewCheckpoint { last_contained_log_timestamp: 0, ..new(None, &all) });
    assert_eq!(without_times(&ours.unwrap()), without_times(bootstrap));
}

#[test]
fn truncated_snapshot_is_rejected() {
    let bytes = include_bytes!("testdata/kafka-4.3.1/bootstrap.checkpoint");
    for len in 0..bytes.len() {
        assert!(checkpoint::decode(&bytes[..len]).is_err(), "{len}");
    }
    for at in 0..bytes.len() {
        let mut bad = bytes.to_vec();
        bad[at] ^= 0x10;
        // Not every flip is an error (the base offset is outside the checksum), but none panics.
        let _ = checkpoint::decode(&bad);
    }
}

/// The metadata is stored twice: a snapshot covers the start of the log, and the last snapshot can be rebuilt from the
/// previous one and the log.
#[test]
fn redundantly_stored_metadata_survives_a_flipped_bit() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    for dynamic in [false, true] {
        let after_first_run = || {
            let (storage, mut acknowledged) = (SimStorage::new(), Acknowledged::default());
            run_voter(&storage, &schema, dynamic, 0, 9, &mut acknowledged).unwrap();
            (storage, acknowledged)
        };
        let (baseline, _) = after_first_run();
        let newest = checkpoint::list(&baseline, &dir).unwrap().pop().unwrap();
        let (log, snapshot) = (dir.join("00000000000000000000.log"), dir.join(newest.file_name()));
        // The entry log has the later records.
        let (_, raft) = EntryLog::open(Arc::new(baseline.clone()), &dir).unwrap().unwrap();
        let kept_end = raft.marker.end_offset.min(newest.end_offset);
        let (bytes, mut at, mut covered) = (baseline.read(&log).unwrap(), 0, 0);
        while let Ok(header) = BatchHeader::parse(&bytes[at..])
            && header.next_offset() <= kept_end
        {
            // Exclude the last batch, whose header locates the next one.
            covered = at;
            at += header.size_in_bytes();
        }
        for (path, len) in [(log, covered), (snapshot.clone(), baseline.read(&snapshot).unwrap().len())] {
            assert!(len > 1_000, "{len}");
            for at in fault_points((0..len as u64).step_by(61)) {
                let (storage, mut acknowledged) = after_first_run();
                storage.flip_bit(&path, at, 3).unwrap();
                for run_number in [1, 2] {
                    if let Err(error) = run_voter(&storage, &schema, dynamic, run_number, 10, &mut acknowledged) {
                        panic!("run {run_number} after byte {at} of {}, dynamic {dynamic}: {error}", path.display());
                    }
                }
            }
        }
    }
}

#[test]
fn a_sole_voter_starts_from_its_metadata_log_when_its_raft_file_is_corrupt() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    let after_first_run = || {
        let (storage, mut acknowledged) = (SimStorage::new(), Acknowledged::default());
        run_voter(&storage, &schema, false, 0, 9, &mut acknowledged).unwrap();
        (storage, acknowledged)
    };
    let file =
        after_first_run().0.read_dir(&dir).unwrap().into_iter().find(|file| file.name.ends_with(".raft")).unwrap();
    for at in fault_points((0..file.len).step_by(13)) {
        let (storage, mut acknowledged) = after_first_run();
        storage.flip_bit(&dir.join(&file.name), at, 3).unwrap();
        for run_number in [1, 2] {
            let result = run_voter(&storage, &schema, false, run_number, 10, &mut acknowledged);
            assert!(result.is_ok(), "run {run_number} after byte {at} of {}: {result:?}", file.len);
        }
    }

    // A power failure has also taken the last batch of the metadata log, which the raft file still has.
    let (storage, mut acknowledged) = after_first_run();
    let (log, raft) = (dir.join("00000000000000000000.log"), dir.join(&file.name));
    let bytes = storage.read(&log).unwrap();
    let (_, last) = ottla_record::batch::stored_batches(&bytes).flatten().last().unwrap();
    storage.open(&log, ottla_disk::OpenMode::ReadWrite).unwrap().set_len(last.start as u64).unwrap();
    storage.flip_bit(&raft, file.len / 3, 3).unwrap();
    for run_number in [1, 2] {
        let rejection = run_voter(&storage, &schema, false, run_number, 10, &mut acknowledged).unwrap_err().to_string();
        assert!(rejection.contains("remove the *.raft file"), "{rejection}");
    }
}

/// A header's offset and epoch are outside its checksum.
#[test]
fn corrupt_batch_header_never_silently_loses_committed_changes() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    let path = dir.join("00000000000000000000.log");
    let after_first_run = || {
        let (storage, mut acknowledged) = (SimStorage::new(), Acknowledged::default());
        run_voter(&storage, &schema, false, 0, 9, &mut acknowledged).unwrap();
        (storage, acknowledged)
    };
    let (bytes, mut at, mut rejected) = (after_first_run().0.read(&path).unwrap(), 0, 0);
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        for byte in [7, 12, 15] {
            let (storage, mut acknowledged) = after_first_run();
            storage.flip_bit(&path, (at + byte) as u64, 3).unwrap();
            // Either the acknowledged changes are present, or startup fails.
            rejected += usize::from(run_voter(&storage, &schema, false, 1, 10, &mut acknowledged).is_err());
        }
        at += header.size_in_bytes();
    }
    assert!(rejected > 0);
}

#[test]
fn corrupt_metadata_log_causes_an_error_or_truncation_but_no_panic() {
    let bytes = include_bytes!("testdata/kafka-4.3.1/00000000000000000000.log");
    for at in (0..bytes.len()).step_by(7) {
        let storage = SimStorage::new();
        let dir = kafka_directory(&storage);
        storage.flip_bit(&dir.join("00000000000000000000.log"), at as u64, 3).unwrap();
        let disk: Arc<dyn Storage> = Arc::new(storage);
        if let Ok(mut log) = KafkaMetadataLog::open(disk.clone(), &dir, MetadataLogConfig::default(), 0, now(0)) {
            let _ = recovery::replay(&*disk, &dir, &mut log);
        }
    }
}

fn voter(id: i32) -> Voter {
    let endpoints = vec![("CONTROLLER".into(), "localhost".into(), 9093)];
    Voter { id, directory_id: Uuid::nil(), endpoints, kraft_versions: (0, 1) }
}

/// Three voters that exchange messages through queues.
struct Quorum {
    disks: Vec<SimStorage>,
    cores: Vec<Option<ControllerCore>>,
    queue: Vec<PeerMessage>,
    at: u64,
    static_voters: VoterSet,
    bug: Option<Bug>,
}

impl Quorum {
    fn new() -> Quorum {
        Quorum::with(None)
    }

    fn with(bug: Option<Bug>) -> Quorum {
        Quorum::of(VoterSet::of_ids([1, 2, 3]), bug)
    }

    /// Creates a dynamic quorum, whose voters are recorded in the log.
    fn dynamic() -> Quorum {
        Quorum::of(VoterSet::default(), None)
    }

    fn of(static_voters: VoterSet, bug: Option<Bug>) -> Quorum {
        let directory = |id: i32| Uuid::from_u128(0xd0 + id as u128);
        let voters = VoterSet::new((1..=3).map(|id| Voter { directory_id: directory(id), ..voter(id) }));
        let formatted = static_voters.is_empty().then_some(&voters);
        let mut quorum =
            Quorum { disks: Vec::new(), cores: Vec::new(), queue: Vec::new(), at: 1000, static_voters, bug };
        for id in 1..=3 {
            let disk = SimStorage::new();
            disk.create_dir_all(&log_dir()).unwrap();
            write_bootstrap(&disk, &log_dir(), &bootstrap_records(), formatted, now(0)).unwrap();
            disk.sync_dir(&log_dir()).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            quorum.disks.push(disk);
            quorum.cores.push(None);
            quorum.start(id);
        }
        quorum
    }

    fn start(&mut self, id: i32) {
        let index = id as usize - 1;
        let disk: Arc<dyn Storage> = Arc::new(self.disks[index].clone());
        let mut params = params(disk, &log_dir(), &schema(), Uuid::from_u128(0xd0 + id as u128));
        params.static_voters = self.static_voters.clone();
        params.config.node_id = id;
        params.config.voter_ids = vec![1, 2, 3];
        params.raft.entry_log_bytes_max = 1 << 20;
        params.raft.bug = self.bug;
        let core = ControllerCore::open(params, now(self.at), Rng::from_seed(id as u64 + self.at)).unwrap();
        self.cores[index] = Some(core);
    }

    /// Advances by ten milliseconds, and returns each response with its node id. A voter whose disk stops is killed.
    fn step(&mut self) -> Vec<(i32, crate::core::Completed)> {
        self.at += 10;
        let time = now(self.at);
        let mut responses = Vec::new();
        for message in std::mem::take(&mut self.queue) {
            let receiver = usize::try_from(message.to - 1).ok().and_then(|at| self.cores.get_mut(at));
            if let Some(Some(core)) = receiver {
                core.step(message, time).unwrap();
            } else if let Some(sender) = &mut self.cores[message.from as usize - 1] {
                sender.node().absent(message.to, time);
            }
        }
        for (index, slot) in self.cores.iter_mut().enumerate() {
            let Some(core) = slot else { continue };
            core.tick(time).unwrap();
            let driven = drive(core, time);
            if self.disks[index].is_stopped() {
                self.disks[index].kill();
                *slot = None;
                continue;
            }
            let outputs = driven.unwrap();
            self.queue.extend(outputs.messages);
            responses.extend(outputs.completed.into_iter().map(|c| (index as i32 + 1, c)));
        }
        responses
    }

    fn run(&mut self, ms: u64) {
        (0..ms / 10).for_each(|_| drop(self.step()));
    }

    fn leader(&self) -> Option<usize> {
        self.cores.iter().position(|c| c.as_ref().is_some_and(ControllerCore::is_active))
    }

    fn elect(&mut self) -> usize {
        for _ in 0..500 {
            if let Some(leader) = self.leader() {
                return leader;
            }
            self.step();
        }
        panic!("no leader in five seconds");
    }

    /// Retries a request at the leader until it gets a response.
    fn ask(&mut self, request: &Request) -> Response {
        for token in 0..50 {
            let leader = self.elect();
            let time = now(self.at);
            self.cores[leader].as_mut().unwrap().request(token, request, time).unwrap();
            for _ in 0..200 {
                let mine = self.step().into_iter().find(|(id, c)| *id == leader as i32 + 1 && c.token == token);
                match mine.map(|(_, c)| c.result) {
                    Some(Ok(response)) => return response,
                    Some(Err(_)) => break,
                    None => {}
                }
            }
        }
        panic!("no response");
    }

    /// Bytes of each node's metadata log.
    fn logs(&self) -> Vec<Vec<u8>> {
        let dir = metadata_partition_dir(&log_dir());
        let read = |disk: &SimStorage| {
            let names: Vec<String> = disk.read_dir(&dir).unwrap().into_iter().map(|e| e.name).collect();
            names.iter().filter(|n| n.ends_with(".log")).flat_map(|n| disk.read(&dir.join(n)).unwrap()).collect()
        };
        self.disks.iter().map(read).collect()
    }
}

#[test]
fn three_voters_agree_and_survive_the_loss_of_their_leader() {
    let mut quorum = Quorum::new();
    let first = quorum.elect();
    let block = |quorum: &mut Quorum| {
        let epoch = quorum.cores[quorum.leader().unwrap()].as_ref().unwrap().image().broker(1).unwrap().epoch;
        quorum.ask(&Request::AllocateProducerIds { broker_id: 1, broker_epoch: epoch })
    };
    let features = supported_features();
    quorum.ask(&Request::RegisterBroker(RegisterBroker {
        broker_id: 1,
        cluster_id: "cluster".into(),
        incarnation_id: Uuid::from_u128(5),
        listeners: Vec::new(),
        features,
        rack: None,
        log_dirs: vec![DIRECTORY],
        previous_broker_epoch: Some(-1),
        same_process: false,
    }));
    assert_eq!(block(&mut quorum), Response::ProducerIds { first_producer_id: 0, count: 1000 });

    // The leader loses power.
    quorum.cores[first] = None;
    quorum.disks[first].crash(&mut Rng::from_seed(7));
    let second = quorum.elect();
    assert_ne!(second, first);
    assert_eq!(block(&mut quorum), Response::ProducerIds { first_producer_id: 1000, count: 1000 });
    quorum.start(first as i32 + 1);
    for _ in 0..100 {
        quorum.step();
    }
    assert_eq!(block(&mut quorum), Response::ProducerIds { first_producer_id: 2000, count: 1000 });
    for _ in 0..20 {
        quorum.step();
    }
    let (time, leader) = (now(quorum.at), quorum.leader().unwrap());
    let seen = quorum.cores[leader].as_mut().unwrap().node().describe(time);
    assert_eq!((seen.leader_id, seen.voters.len()), (leader as i32 + 1, 3));
    for voter in seen.voters {
        assert_eq!(voter.log_end_offset, seen.high_watermark);
        // A follower was caught up at the last heartbeat, and the leader is caught up now.
        assert!(voter.last_caught_up_timestamp > time.wall_ms - 100 && voter.last_fetch_timestamp <= time.wall_ms);
    }
    let logs = quorum.logs();
    assert!(!logs[0].is_empty());
    assert!(logs[0] == logs[1] && logs[1] == logs[2], "{:?}", logs.iter().map(Vec::len).collect::<Vec<_>>());
    let images: Vec<_> = quorum.cores.iter().map(|c| c.as_ref().unwrap().image().clone()).collect();
    assert!(images[0] == images[1] && images[1] == images[2]);
}

#[test]
fn leader_tracks_which_voters_respond() {
    let mut quorum = Quorum::dynamic();
    let leader = quorum.elect();
    let responding = |quorum: &mut Quorum| -> Vec<usize> {
        let time = now(quorum.at);
        let node = quorum.cores[leader].as_mut().unwrap().node();
        let voters = node.voters().clone();
        voters.iter().filter(|voter| node.is_responsive(voter, time)).map(|voter| voter.id as usize - 1).collect()
    };
    (0..20).for_each(|_| drop(quorum.step()));
    assert_eq!(responding(&mut quorum), [0, 1, 2]);
    let gone = (leader + 1) % 3;
    quorum.cores[gone] = None;
    (0..250).for_each(|_| drop(quorum.step()));
    assert_eq!(quorum.leader(), Some(leader));
    let mut left = vec![leader, (leader + 2) % 3];
    left.sort_unstable();
    assert_eq!(responding(&mut quorum), left);
}

#[test]
fn election_starts_early_when_the_leaders_process_ends() {
    let mut quorum = Quorum::new();
    let first = quorum.elect();
    for _ in 0..20 {
        quorum.step();
    }
    quorum.cores[first] = None;
    let ended = quorum.at;
    for core in quorum.cores.iter_mut().flatten() {
        core.gone(first as i32 + 1);
    }
    assert_ne!(quorum.elect(), first);
    // An election timeout is 500 ms at least.
    assert!(quorum.at - ended < 400, "{} ms", quorum.at - ended);
}

#[test]
fn proposals_of_a_leader_without_a_majority_are_rolled_back() {
    let mut quorum = Quorum::new();
    let first = quorum.elect();
    for _ in 0..20 {
        quorum.step();
    }
    let others: Vec<usize> = (0..3).filter(|i| *i != first).collect();
    // The leader is isolated, so its proposal reaches no other voter.
    let parked: Vec<_> = others.iter().map(|i| quorum.cores[*i].take()).collect();
    let request = Request::RegisterController(RegisterController {
        controller_id: 9,
        incarnation_id: Uuid::from_u128(9),
        listeners: Vec::new(),
        features: Vec::new(),
    });
    let time = now(quorum.at);
    quorum.cores[first].as_mut().unwrap().request(1, &request, time).unwrap();
    let mut responses = Vec::new();
    for _ in 0..200 {
        responses.extend(quorum.step());
        quorum.queue.clear();
    }
    let rejected = &responses.iter().find(|(_, c)| c.token == 1).expect("rejected when leadership is lost").1.result;
    assert_eq!(rejected.as_ref().unwrap_err().error, ottla_base::errors::KafkaError::NotController);
    assert!(quorum.cores[first].as_ref().unwrap().image().controller(9).is_none());
    let cut_off = quorum.cores[first].take();
    for (i, core) in others.iter().zip(parked) {
        quorum.cores[*i] = core;
    }
    quorum.elect();
    for _ in 0..20 {
        quorum.step();
    }
    quorum.cores[first] = cut_off;
    for _ in 0..200 {
        quorum.step();
    }
    let logs = quorum.logs();
    assert!(logs[0] == logs[1] && logs[1] == logs[2]);
    for core in quorum.cores.iter().flatten() {
        assert!(core.image().controller(9).is_none());
    }
}

/// A voter is killed between writing an entry and syncing it, comes back, and acknowledges it; then its power fails,
/// and the leader is gone. Returns whether the committed change survives.
fn commit_survives_a_kill_and_a_power_failure(bug: Option<Bug>, seed: u64) -> bool {
    let mut quorum = Quorum::with(bug);
    let leader = quorum.elect();
    (0..20).for_each(|_| drop(quorum.step()));
    let (follower, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let cut_off = quorum.cores[other].take();
    let disk = quorum.disks[follower].clone();
    disk.stop_at(disk.ops() + 1);
    let request = Request::RegisterController(RegisterController {
        controller_id: 9,
        incarnation_id: Uuid::from_u128(9),
        listeners: Vec::new(),
        features: Vec::new(),
    });
    let time = now(quorum.at);
    quorum.cores[leader].as_mut().unwrap().request(1, &request, time).unwrap();
    while quorum.cores[follower].is_some() {
        assert!(quorum.step().is_empty());
    }
    quorum.start(follower as i32 + 1);
    let response = (0..100).find_map(|_| quorum.step().pop()).expect("two of three voters can commit").1;
    assert_eq!(response.result, Ok(Response::Done));
    quorum.cores[leader] = None;
    disk.crash(&mut Rng::from_seed(seed));
    quorum.start(follower as i32 + 1);
    quorum.cores[other] = cut_off;
    let next = quorum.elect();
    quorum.cores[next].as_ref().unwrap().image().controller(9).is_some()
}

#[test]
fn entries_written_by_a_killed_process_are_synced_before_acknowledgement() {
    assert!((0..20).all(|seed| commit_survives_a_kill_and_a_power_failure(None, seed)));
    assert!(!(0..20).all(|seed| commit_survives_a_kill_and_a_power_failure(Some(Bug::FoundNotSynced), seed)));
}

#[test]
fn kraft_version_upgrade_records_the_static_voters_in_the_log() {
    let mut quorum = Quorum::new();
    let range = VersionRange { min: 0, max: 1 };
    for id in 1..=3 {
        let at = Endpoint { host: format!("host-{id}"), port: 9093, security_protocol: 0 };
        quorum.ask(&Request::RegisterController(RegisterController {
            controller_id: id,
            incarnation_id: Uuid::from_u128(id as u128),
            listeners: vec![("CONTROLLER".into(), at)],
            features: vec![(KRAFT_VERSION.into(), range)],
        }));
    }
    let update = FeatureUpdate { feature: KRAFT_VERSION.into(), level: 1, upgrade_type: Some(UpgradeType::Upgrade) };
    quorum.ask(&Request::UpdateFeatures(UpdateFeatures { updates: vec![update], validate_only: false }));
    for _ in 0..20 {
        quorum.step();
    }
    let leader = quorum.leader().unwrap() as i32 + 1;
    for core in quorum.cores.iter_mut().flatten() {
        assert_eq!(core.node().kraft_version(), 1);
        for voter in core.node().voters().iter() {
            assert_eq!(voter.directory_id, Uuid::from_u128(0xd0 + voter.id as u128));
            // The leader records the endpoints with which it was started.
            let host = if voter.id == leader { "localhost".to_owned() } else { format!("host-{}", voter.id) };
            assert_eq!(voter.endpoints, [("CONTROLLER".to_owned(), host, 9093)]);
        }
    }
    // The static configuration is now ignored, and the directory id matters.
    quorum.static_voters = VoterSet::default();
    (1..=3).for_each(|id| quorum.start(id));
    quorum.elect();
    let disk: Arc<dyn Storage> = Arc::new(quorum.disks[0].clone());
    let other = params(disk, &log_dir(), &schema(), Uuid::from_u128(0xbad));
    let mut other = ControllerCore::open(other, now(quorum.at), Rng::from_seed(0)).unwrap();
    assert!(!other.node().is_voter());
}

#[test]
fn voter_restarts_after_stopping_during_a_term_change() {
    let mut quorum = Quorum::new();
    let leader = quorum.elect();
    let [id, other] = [(leader + 1) % 3, (leader + 2) % 3];
    let time = now(quorum.at);
    let core = quorum.cores[id].as_mut().unwrap();
    let term = core.node().term();
    let news = PeerMessage {
        kind: MessageKind::Heartbeat,
        from: other as i32 + 1,
        to: id as i32 + 1,
        directory_id: Uuid::from_u128(0xd1 + other as u128),
        term: term + 1,
        ..PeerMessage::default()
    };
    core.step(news, time).unwrap();
    assert_eq!(core.node().term(), term + 1);
    core.close(time).unwrap();
    quorum.start(id as i32 + 1);
    quorum.elect();
}

/// A follower receives two voter changes at once, of which the first is committed, and loses power while writing them.
/// If it recovered the second change without knowing that the first is committed, it could be elected by the voter set
/// from before both.
#[test]
fn recovered_voter_change_implies_that_the_previous_one_is_committed() {
    let mut quorum = Quorum::dynamic();
    let leader = quorum.elect();
    let follower = (leader + 1) % 3;
    let (mut last, mut at) = ((0, 0), 0);
    while at < 50 {
        quorum.step();
        at += 1;
        let is_response = |m: &&PeerMessage| m.from == follower as i32 + 1 && m.kind == MessageKind::AppendResponse;
        last = quorum.queue.iter().find(is_response).map_or(last, |response| (response.index, response.term));
    }
    let (index, term) = last;
    let core = quorum.cores[follower].as_mut().unwrap();
    let (end, voters) = (core.node().log().end_offset(), core.node().voters().clone());
    let change = |after: u64, voters: &VoterSet| {
        let records = [ControlRecord::KRaftVoters(voters.to_record())];
        let batch = batches::control_batch(end + after as i64 - 1, term as i32, 0, &records).unwrap();
        let mut entry = raft::eraftpb::Entry { index: index + after, term, context: batch, ..Default::default() };
        entry.entry_type = EntryType::EntryConfChange;
        entry
    };
    let message = PeerMessage {
        kind: MessageKind::Append,
        from: leader as i32 + 1,
        to: follower as i32 + 1,
        directory_id: Uuid::from_u128(0xd1 + leader as u128),
        standing: VoterStatus::Member,
        term,
        index,
        log_term: term,
        commit: index + 1,
        entries: vec![change(1, &voters.with(voter(4))), change(2, &voters.with(voter(4)).with(voter(5)))],
        ..PeerMessage::default()
    };
    let time = now(quorum.at);
    core.step(message, time).unwrap();
    drive(core, time).unwrap();
    assert_eq!(core.node().voters().len(), 4);

    let dir = metadata_partition_dir(&log_dir());
    let disk = &quorum.disks[follower];
    let name = disk.read_dir(&dir).unwrap().into_iter().find(|entry| entry.name.ends_with(".raft")).unwrap().name;
    let bytes = disk.read(&dir.join(&name)).unwrap();
    let torn = (0..=bytes.len()).filter_map(|len| {
        let disk = SimStorage::new();
        disk.write_atomically(&Path::new("/").join(&name), &bytes[..len]).unwrap();
        EntryLog::open(Arc::new(disk), Path::new("/")).unwrap().map(|(_, found)| found)
    });
    let with_second: Vec<_> = torn.filter(|found| found.last_index() == index + 2).collect();
    assert!(!with_second.is_empty());
    assert!(with_second.iter().all(|found| found.vote.commit > index), "{:?}", with_second[0].vote);
}

impl Quorum {
    /// Replaces a voter's disk with an empty one.
    fn lose_disk(&mut self, id: i32) {
        let index = id as usize - 1;
        self.cores[index] = None;
        let disk = SimStorage::new();
        disk.create_dir_all(&log_dir()).unwrap();
        write_bootstrap(&disk, &log_dir(), &bootstrap_records(), None, now(0)).unwrap();
        self.disks[index] = disk;
    }

    fn register(&mut self, controller_id: i32) {
        let (incarnation_id, listeners, features) = (Uuid::from_u128(9), Vec::new(), Vec::new());
        let asked = RegisterController { controller_id, incarnation_id, listeners, features };
        self.ask(&Request::RegisterController(asked));
    }
}

#[test]
fn voter_with_a_diverged_history_neither_follows_nor_is_elected() {
    for registered in [0, 30] {
        let mut quorum = Quorum::new();
        // The third voter has never run.
        let absent = quorum.cores[2].take();
        quorum.run(LONG_WAIT_MS);
        quorum.elect();
        (0..20).for_each(|id| quorum.register(100 + id));
        (0..50).for_each(|_| drop(quorum.step()));
        let away = quorum.cores[0].take();
        let known = quorum.logs()[0].clone();
        quorum.lose_disk(2);
        quorum.cores[2] = absent;
        quorum.start(2);
        quorum.queue.clear();
        quorum.run(LONG_WAIT_MS);
        quorum.elect();
        // The new history is shorter than the first voter's in one case, and longer in the other.
        (0..registered).for_each(|id| quorum.register(200 + id));
        drop(away);
        quorum.start(1);
        quorum.queue.clear();
        for _ in 0..300 {
            quorum.step();
        }
        quorum.register(300);
        quorum.register(301);
        assert!(
            !quorum.cores[0].as_mut().unwrap().node().diverged_peers().is_empty(),
            "{registered}: the divergence is not detected"
        );
        // Once the leader stops, neither history has a majority.
        let leader = quorum.leader().unwrap();
        assert_ne!(leader, 0);
        quorum.cores[leader] = None;
        for _ in 0..500 {
            quorum.step();
            assert_eq!(quorum.leader(), None, "{registered}");
        }
        let logs = quorum.logs();
        assert!(logs[0] == known && logs[1] == logs[2], "{registered}");
    }
}

#[test]
fn random_messages_from_a_peer_do_no_harm() {
    (0..5).for_each(|seed| drop(send_random_messages(Quorum::new(), Rng::from_seed(seed))));
    // Voters trust a leader, so they adopt some of the random voter sets.
    let found: BTreeSet<usize> =
        (0..20).map(|seed| send_random_messages(Quorum::dynamic(), Rng::from_seed(seed)).len()).collect();
    assert!(found.len() > 1, "{found:?}");
}

/// Sends random messages, and returns the final voter set of one voter.
fn send_random_messages(mut quorum: Quorum, mut rng: Rng) -> VoterSet {
    let leader = quorum.elect();
    let kinds = [
        MessageKind::Heartbeat,
        MessageKind::Append,
        MessageKind::HeartbeatResponse,
        MessageKind::AppendResponse,
        MessageKind::Snapshot,
        MessageKind::RequestVote,
        MessageKind::RequestVoteResponse,
        MessageKind::RequestPreVote,
        MessageKind::RequestPreVoteResponse,
    ];
    for _ in 0..3000 {
        let mut message = PeerMessage {
            kind: kinds[rng.below(kinds.len() as u64) as usize],
            from: rng.below(5) as i32,
            to: rng.below(5) as i32,
            directory_id: Uuid::from_u128(rng.below(3).into()),
            term: rng.below(5),
            commit: rng.next_u64() >> rng.below(64),
            commit_term: rng.below(4),
            index: rng.next_u64() >> rng.below(64),
            log_term: rng.below(4),
            reject: rng.one_in(2),
            reject_hint: rng.next_u64() >> rng.below(64),
            ..PeerMessage::default()
        };
        for _ in 0..rng.below(3) {
            let entry = raft::eraftpb::Entry { index: rng.below(30), term: rng.below(4), ..Default::default() };
            message.entries.push(entry);
        }
        let time = now(quorum.at);
        let core = quorum.cores[leader].as_mut().unwrap();
        if rng.one_in(10) {
            // Append a random voter set at a plausible position.
            let (end, term) = (core.node().log().end_offset(), core.node().term());
            let voters = VoterSet::new((0..rng.below(4)).map(|_| voter(rng.below(6) as i32 - 1)));
            let records = [ControlRecord::KRaftVoters(voters.to_record())];
            let batch = batches::control_batch(end, term as i32, 0, &records).unwrap();
            let last = 1 + rng.below(12);
            let mut entry = raft::eraftpb::Entry { index: last + 1, term: term + 1, ..Default::default() };
            entry.entry_type = if rng.one_in(2) { EntryType::EntryConfChange } else { EntryType::EntryNormal };
            *(if rng.one_in(4) { &mut entry.data } else { &mut entry.context }) = batch;
            message = PeerMessage {
                kind: MessageKind::Append,
                to: leader as i32 + 1,
                term: term + 1,
                index: last,
                log_term: 1 + rng.below(2),
                commit: last + 1,
                entries: vec![entry],
                ..message
            };
        }
        core.step(message, time).unwrap();
        if rng.one_in(10) {
            core.node().observe(rng.below(5) as i32 - 1, Uuid::from_u128(rng.below(3).into()), time).unwrap();
        }
        if rng.one_in(20) {
            quorum.step();
        }
    }
    quorum.cores[leader].as_mut().unwrap().node().voters().clone()
}

#[test]
fn a_sole_voter_keeps_a_corrupt_raft_file_that_has_newer_changes_of_a_later_term() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    let (log, raft) = (dir.join("00000000000000000000.log"), dir.join("00000000000000000000.raft"));
    // The metadata log ends after the corrupt record, or before it.
    for is_log_shorter in [false, true] {
        let storage = SimStorage::new();
        format_if_needed(&storage, false).unwrap();
        // Too little is written for a snapshot or a new raft file.
        let lead_a_term = || -> Result<(), ControllerError> {
            let params = params(Arc::new(storage.clone()), &log_dir(), &schema, DIRECTORY);
            let mut core = ControllerCore::open(params, now(0), Rng::from_seed(1))?;
            drive(&mut core, now(1))?;
            core.close(now(2))
        };
        lead_a_term().unwrap();
        let [log_end, raft_end] = [&log, &raft].map(|path| storage.read(path).unwrap().len() as u64);
        lead_a_term().unwrap();
        lead_a_term().unwrap();

        let bytes = storage.read(&log).unwrap();
        let (_, last) = ottla_record::batch::stored_batches(&bytes).flatten().last().unwrap();
        let (log_end, flipped) =
            if is_log_shorter { (log_end, raft_end + 4) } else { (last.start as u64, raft_end - 1) };
        storage.open(&log, ottla_disk::OpenMode::ReadWrite).unwrap().set_len(log_end).unwrap();
        storage.flip_bit(&raft, flipped, 3).unwrap();
        let corrupt = storage.read(&raft).unwrap();
        for _ in 0..2 {
            let error = lead_a_term().unwrap_err();
            assert!(matches!(error, ControllerError::Recovery(recovery::RecoveryError::BothIncomplete(_))), "{error}");
            assert_eq!(storage.read(&raft).unwrap(), corrupt);
        }

        storage.flip_bit(&raft, 4, 3).unwrap();
        let corrupt = storage.read(&raft).unwrap();
        lead_a_term().unwrap();
        assert_eq!(storage.read(&dir.join("aside-00000000000000000000.raft.corrupt")).unwrap(), corrupt);
    }
}
