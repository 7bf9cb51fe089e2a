//! One voter on a simulated disk: it stops at every write, comes back, and what was answered must be there.

mod following;
mod kafka;
mod lost_disks;
mod simulation;
mod slow_disks;
mod snapshots;
mod takeover;

use super::batches;
use super::checkpoint::{self, BOOTSTRAP_FILE};
use super::entry_log::EntryLog;
use super::format::{metadata_partition_dir, write_bootstrap};
use super::metadata_log::{KafkaMetadataLog, MetadataLogConfig};
use super::node::{Bug, RaftNode, RaftParams};
use super::recovery;
use super::voters::{Voter, VoterSet};
use super::wire::{MessageKind, PeerMessage, VoterStatus};
use crate::activation::{bootstrap_records, bootstrap_records_of};
use crate::core::{ControllerCore, ControllerError, CoreParams, Outputs, SnapshotConfig};
use crate::requests::*;
use crate::{ConfigSchema, ControllerConfig, Request, Response};
use ottla_base::clock::Now;
use ottla_base::config::{BrokerConfig, Settings};
use ottla_base::ids::{Uuid, uuid_from_text};
use ottla_base::rng::Rng;
use ottla_base::storage::{Storage, sim::SimStorage};
use ottla_metadata::features::{KRAFT_VERSION, supported_features};
use ottla_metadata::{Endpoint, MetadataImage, VersionRange};
use ottla_record::batch::BatchHeader;
use ottla_record::control::ControlRecord;
use raft::eraftpb::EntryType;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIRECTORY: Uuid = Uuid::from_u128(0xd1);
/// Written last by a format: without it the directory is formatted again.
const FORMATTED: &str = "meta.properties";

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
        // Small enough for several replacements.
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
struct Answered {
    topics: BTreeSet<String>,
    next_producer_id: i64,
    epoch: i32,
    last_offset: i64,
}

/// Lets a voter do what is due, and what is due once that is on the medium.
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

/// As if encoding a snapshot took no time.
fn drive_and_encode(core: &mut ControllerCore, time: Now) -> Result<Outputs, ControllerError> {
    let mut outputs = core.drive(time)?;
    if let Some(job) = outputs.snapshot.take() {
        core.snapshot_encoded(job.run())?;
    }
    Ok(outputs)
}

struct Life<'a> {
    core: ControllerCore,
    answered: &'a mut Answered,
    token: u64,
}

impl Life<'_> {
    fn ask(&mut self, request: Request) -> Result<Response, ControllerError> {
        self.token += 1;
        self.core.request(self.token, &request, now(self.token))?;
        let outputs = drive_and_encode(&mut self.core, now(self.token))?;
        let done = outputs.completed.into_iter().find(|c| c.token == self.token).expect("answered at once");
        let response = done.result.expect("nothing here is refused");
        self.answered.last_offset = self.core.image().last_offset();
        self.answered.epoch = self.core.node().epoch();
        match (&request, &response) {
            (Request::CreateTopics(r), _) => {
                self.answered.topics.insert(r.topics[0].name.clone());
            }
            (_, Response::ProducerIds { first_producer_id, count }) => {
                assert!(*first_producer_id >= self.answered.next_producer_id, "handed out twice");
                self.answered.next_producer_id = first_producer_id + i64::from(*count);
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

/// Comes up, checks what is there, and creates topics up to `count`.
fn live(
    storage: &SimStorage,
    schema: &ConfigSchema,
    dynamic: bool,
    life: u64,
    count: usize,
    answered: &mut Answered,
) -> Result<(), ControllerError> {
    if format_if_needed(storage, dynamic).is_none() {
        return Err(ControllerError::Io(std::io::ErrorKind::Interrupted.into()));
    }
    let disk: Arc<dyn Storage> = Arc::new(storage.clone());
    let core = ControllerCore::open(params(disk, &log_dir(), schema, DIRECTORY), now(0), Rng::from_seed(life))?;
    let epoch_before = answered.epoch;
    let mut life_ = Life { core, answered, token: 0 };
    // What the metadata log lost with the page cache comes back from raft's entries.
    drive_and_encode(&mut life_.core, now(0))?;
    check(life_.core.image(), life_.answered);
    let broker_epoch = life_.bring_up(u128::from(life) + 1)?;
    assert!(life_.core.node().epoch() > epoch_before, "a term is never led twice");
    for index in 0..count {
        let name = format!("t{index}");
        if life_.core.image().topic(&name).is_none() {
            let topics = vec![CreatableTopic::new(name, 2, 1)];
            life_.ask(Request::CreateTopics(CreateTopics { topics, validate_only: false }))?;
            life_.ask(Request::AllocateProducerIds { broker_id: 1, broker_epoch })?;
        }
    }
    check(life_.core.image(), life_.answered);
    life_.core.close(now(1_000_000))
}

/// What was answered is there; what is there was asked for, in order.
fn check(image: &MetadataImage, answered: &mut Answered) {
    let found: BTreeSet<String> = image.topics().map(|t| t.name.to_string()).collect();
    assert!(answered.topics.is_subset(&found), "lost: answered {:?}, found {found:?}", answered.topics);
    assert!(found.len() <= answered.topics.len() + 1, "at most one that was not answered yet");
    assert!(image.next_producer_id() >= answered.next_producer_id);
    assert!(image.last_offset() >= answered.last_offset, "the log went back");
    // What was seen once must stay, too.
    answered.topics = found;
}

#[test]
fn what_was_answered_survives_a_stop_at_every_write() {
    const TOPICS: usize = 9;
    let schema = schema();
    for dynamic in [false, true] {
        let whole = SimStorage::new();
        live(&whole, &schema, dynamic, 0, TOPICS, &mut Answered::default()).unwrap();
        let ops = whole.ops();
        let dir = metadata_partition_dir(&log_dir());
        let names: Vec<String> = whole.read_dir(&dir).unwrap().into_iter().map(|e| e.name).collect();
        let raft = names.iter().find(|n| n.ends_with(".raft")).unwrap();
        assert_ne!(raft, "00000000000000000000.raft", "the entry log was replaced: {names:?}");
        assert!(names.iter().filter(|n| n.ends_with(".checkpoint")).count() >= 2, "{names:?}");
        for stop in 0..ops {
            for power in [false, true] {
                let storage = SimStorage::new();
                let mut answered = Answered::default();
                let mut rng = Rng::from_seed(stop * 2 + u64::from(power));
                storage.stop_at(stop);
                let stopped = live(&storage, &schema, dynamic, 1, TOPICS, &mut answered);
                assert!(stopped.is_err() || !storage.is_stopped(), "stop {stop}");
                if power {
                    storage.crash(&mut rng)
                } else {
                    storage.kill()
                };
                // A second stop on the way back.
                storage.stop_at(storage.ops() + rng.below(40));
                let _ = live(&storage, &schema, dynamic, 2, TOPICS, &mut answered);
                if power {
                    storage.crash(&mut rng)
                } else {
                    storage.kill()
                };
                if let Err(error) = live(&storage, &schema, dynamic, 3, TOPICS, &mut answered) {
                    panic!("stop {stop} of {ops}, power {power}, dynamic {dynamic}: {error}");
                }
            }
        }
    }
}

#[test]
fn a_failed_write_or_sync_stops_the_node_for_good() {
    let schema = schema();
    let whole = SimStorage::new();
    live(&whole, &schema, false, 0, 3, &mut Answered::default()).unwrap();
    for op in 0..whole.ops() {
        let storage = SimStorage::new();
        storage.fail_at(op, std::io::ErrorKind::StorageFull);
        let mut answered = Answered::default();
        if live(&storage, &schema, false, 1, 3, &mut answered).is_err() {
            storage.crash(&mut Rng::from_seed(op));
            live(&storage, &schema, false, 2, 3, &mut answered).unwrap();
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
    assert_eq!(core.node().epoch(), 2, "one above Kafka's");
    // The listener has moved, so the voters are written again behind the LeaderChange.
    assert_eq!(core.image().last_offset(), 41);
    drop(core);
    let mut core = open().unwrap();
    core.drive(now(2)).unwrap();
    assert_eq!((core.node().epoch(), core.image().last_offset()), (3, 42));
}

/// Batches without the times of writing and the checksums over them.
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
    // LeaderChange, KRaftVersion, voters; the bootstrap transaction.
    assert_eq!(ours.len(), 504);
    assert_eq!(without_times(&ours), without_times(&kafka[..504]));
    // Kafka reads one line.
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
fn a_snapshot_without_its_end_is_refused() {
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

/// A snapshot covers the beginning of the log, and what the last snapshot says is in the log behind the one before.
#[test]
fn metadata_that_is_there_twice_outlives_a_flipped_bit() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    for dynamic in [false, true] {
        let lived = || {
            let (storage, mut answered) = (SimStorage::new(), Answered::default());
            live(&storage, &schema, dynamic, 0, 9, &mut answered).unwrap();
            (storage, answered)
        };
        let (whole, _) = lived();
        let newest = checkpoint::list(&whole, &dir).unwrap().pop().unwrap();
        let (log, snapshot) = (dir.join("00000000000000000000.log"), dir.join(newest.file_name()));
        // Above, raft's own file has it.
        let (_, raft) = EntryLog::open(Arc::new(whole.clone()), &dir).unwrap().unwrap();
        let kept_end = raft.marker.end_offset.min(newest.end_offset);
        let (bytes, mut at, mut covered) = (whole.read(&log).unwrap(), 0, 0);
        while let Ok(header) = BatchHeader::parse(&bytes[at..])
            && header.next_offset() <= kept_end
        {
            // But for the last batch, whose header says where the next one begins.
            covered = at;
            at += header.size_in_bytes();
        }
        for (path, len) in [(log, covered), (snapshot.clone(), whole.read(&snapshot).unwrap().len())] {
            assert!(len > 1_000, "{len}");
            for at in (0..len as u64).step_by(61) {
                let (storage, mut answered) = lived();
                storage.flip_bit(&path, at, 3).unwrap();
                for life in [1, 2] {
                    if let Err(error) = live(&storage, &schema, dynamic, life, 10, &mut answered) {
                        panic!("life {life} after byte {at} of {}, dynamic {dynamic}: {error}", path.display());
                    }
                }
            }
        }
    }
}

#[test]
fn a_sole_voter_starts_from_its_metadata_log_when_its_raft_file_is_corrupt() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    let lived = || {
        let (storage, mut answered) = (SimStorage::new(), Answered::default());
        live(&storage, &schema, false, 0, 9, &mut answered).unwrap();
        (storage, answered)
    };
    let file = lived().0.read_dir(&dir).unwrap().into_iter().find(|file| file.name.ends_with(".raft")).unwrap();
    for at in (0..file.len).step_by(13) {
        let (storage, mut answered) = lived();
        storage.flip_bit(&dir.join(&file.name), at, 3).unwrap();
        for life in [1, 2] {
            let lived = live(&storage, &schema, false, life, 10, &mut answered);
            assert!(lived.is_ok(), "life {life} after byte {at} of {}: {lived:?}", file.len);
        }
    }

    // A power failure has also taken the last batch of the metadata log, which the raft file still has.
    let (storage, mut answered) = lived();
    let (log, raft) = (dir.join("00000000000000000000.log"), dir.join(&file.name));
    let bytes = storage.read(&log).unwrap();
    let (_, last) = ottla_record::batch::stored_batches(&bytes).flatten().last().unwrap();
    storage.open(&log, ottla_base::storage::OpenMode::ReadWrite).unwrap().set_len(last.start as u64).unwrap();
    storage.flip_bit(&raft, file.len / 3, 3).unwrap();
    for life in [1, 2] {
        let refusal = live(&storage, &schema, false, life, 10, &mut answered).unwrap_err().to_string();
        assert!(refusal.contains("remove the *.raft file"), "{refusal}");
    }
}

/// A header's offset and epoch are outside its checksum.
#[test]
fn a_damaged_header_makes_nobody_forget_what_was_committed() {
    let (schema, dir) = (schema(), metadata_partition_dir(&log_dir()));
    let path = dir.join("00000000000000000000.log");
    let lived = || {
        let (storage, mut answered) = (SimStorage::new(), Answered::default());
        live(&storage, &schema, false, 0, 9, &mut answered).unwrap();
        (storage, answered)
    };
    let (bytes, mut at, mut refused) = (lived().0.read(&path).unwrap(), 0, 0);
    while let Ok(header) = BatchHeader::parse(&bytes[at..]) {
        for byte in [7, 12, 15] {
            let (storage, mut answered) = lived();
            storage.flip_bit(&path, (at + byte) as u64, 3).unwrap();
            // What was answered is there, or the node does not start.
            refused += usize::from(live(&storage, &schema, false, 1, 10, &mut answered).is_err());
        }
        at += header.size_in_bytes();
    }
    assert!(refused > 0);
}

#[test]
fn a_damaged_metadata_log_is_an_error_or_a_cut_and_never_a_panic() {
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

    /// Its voters are in the log.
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

    /// One step of ten milliseconds. Returns answers as (node, answer). The process of a voter whose disk stops has been killed.
    fn step(&mut self) -> Vec<(i32, crate::core::Completed)> {
        self.at += 10;
        let time = now(self.at);
        let mut answers = Vec::new();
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
            answers.extend(outputs.completed.into_iter().map(|c| (index as i32 + 1, c)));
        }
        answers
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

    /// Asks the leader until it has answered.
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
        panic!("never answered");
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
fn three_voters_agree_and_go_on_without_their_leader() {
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

    // The leader goes, with the power.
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
        // At the last heartbeat, or now.
        assert!(voter.last_caught_up_timestamp > time.wall_ms - 100 && voter.last_fetch_timestamp <= time.wall_ms);
    }
    let logs = quorum.logs();
    assert!(!logs[0].is_empty());
    assert!(logs[0] == logs[1] && logs[1] == logs[2], "{:?}", logs.iter().map(Vec::len).collect::<Vec<_>>());
    let images: Vec<_> = quorum.cores.iter().map(|c| c.as_ref().unwrap().image().clone()).collect();
    assert!(images[0] == images[1] && images[1] == images[2]);
}

#[test]
fn a_leader_knows_which_voters_answer() {
    let mut quorum = Quorum::dynamic();
    let leader = quorum.elect();
    let answering = |quorum: &mut Quorum| -> Vec<usize> {
        let time = now(quorum.at);
        let node = quorum.cores[leader].as_mut().unwrap().node();
        let voters = node.voters().clone();
        voters.iter().filter(|voter| node.answers(voter, time)).map(|voter| voter.id as usize - 1).collect()
    };
    (0..20).for_each(|_| drop(quorum.step()));
    assert_eq!(answering(&mut quorum), [0, 1, 2]);
    let gone = (leader + 1) % 3;
    quorum.cores[gone] = None;
    (0..250).for_each(|_| drop(quorum.step()));
    assert_eq!(quorum.leader(), Some(leader));
    let mut left = vec![leader, (leader + 2) % 3];
    left.sort_unstable();
    assert_eq!(answering(&mut quorum), left);
}

#[test]
fn nobody_waits_for_a_leader_whose_process_has_ended() {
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
fn what_a_leader_without_a_majority_decided_is_taken_back() {
    let mut quorum = Quorum::new();
    let first = quorum.elect();
    for _ in 0..20 {
        quorum.step();
    }
    let others: Vec<usize> = (0..3).filter(|i| *i != first).collect();
    // Cut off: it decides, and nobody hears of it.
    let parked: Vec<_> = others.iter().map(|i| quorum.cores[*i].take()).collect();
    let request = Request::RegisterController(RegisterController {
        controller_id: 9,
        incarnation_id: Uuid::from_u128(9),
        listeners: Vec::new(),
        features: Vec::new(),
    });
    let time = now(quorum.at);
    quorum.cores[first].as_mut().unwrap().request(1, &request, time).unwrap();
    let mut answers = Vec::new();
    for _ in 0..200 {
        answers.extend(quorum.step());
        quorum.queue.clear();
    }
    let refused = &answers.iter().find(|(_, c)| c.token == 1).expect("refused when leadership is lost").1.result;
    assert_eq!(refused.as_ref().unwrap_err().error, ottla_base::errors::KafkaError::NotController);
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

/// A voter is killed between writing an entry and syncing it, comes back, and acknowledges it; then its power fails, and the
/// leader is gone. Whether the answer is still there.
fn an_answer_survives_a_kill_and_a_power_cut(bug: Option<Bug>, seed: u64) -> bool {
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
    let answer = (0..100).find_map(|_| quorum.step().pop()).expect("two of three are there").1;
    assert_eq!(answer.result, Ok(Response::Done));
    quorum.cores[leader] = None;
    disk.crash(&mut Rng::from_seed(seed));
    quorum.start(follower as i32 + 1);
    quorum.cores[other] = cut_off;
    let next = quorum.elect();
    quorum.cores[next].as_ref().unwrap().image().controller(9).is_some()
}

#[test]
fn what_a_killed_process_had_written_is_synced_before_it_counts() {
    assert!((0..20).all(|seed| an_answer_survives_a_kill_and_a_power_cut(None, seed)));
    assert!(!(0..20).all(|seed| an_answer_survives_a_kill_and_a_power_cut(Some(Bug::FoundNotSynced), seed)));
}

#[test]
fn a_static_quorum_of_several_puts_its_voters_into_the_log() {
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
            // What the leader says of itself is what it was started with.
            let host = if voter.id == leader { "localhost".to_owned() } else { format!("host-{}", voter.id) };
            assert_eq!(voter.endpoints, [("CONTROLLER".to_owned(), host, 9093)]);
        }
    }
    // The configuration does not count any more, and the directory does.
    quorum.static_voters = VoterSet::default();
    (1..=3).for_each(|id| quorum.start(id));
    quorum.elect();
    let disk: Arc<dyn Storage> = Arc::new(quorum.disks[0].clone());
    let other = params(disk, &log_dir(), &schema(), Uuid::from_u128(0xbad));
    let mut other = ControllerCore::open(other, now(quorum.at), Rng::from_seed(0)).unwrap();
    assert!(!other.node().is_voter());
}

#[test]
fn a_voter_that_stops_as_it_hears_of_a_new_term_starts_again() {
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

/// A follower gets two changes of the voters at once, of which the first is committed, and its power fails while it writes them. If it
/// knew of the second only, it could lead with the votes of those before the first.
#[test]
fn whoever_finds_a_change_of_the_voters_knows_that_the_one_before_is_committed() {
    let mut quorum = Quorum::dynamic();
    let leader = quorum.elect();
    let follower = (leader + 1) % 3;
    let (mut last, mut at) = ((0, 0), 0);
    while at < 50 {
        quorum.step();
        at += 1;
        let is_answer = |m: &&PeerMessage| m.from == follower as i32 + 1 && m.kind == MessageKind::AppendResponse;
        last = quorum.queue.iter().find(is_answer).map_or(last, |answer| (answer.index, answer.term));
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
    /// A voter gets another disk, with nothing on it.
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
fn who_has_committed_something_else_neither_follows_nor_is_elected() {
    for registered in [0, 30] {
        let mut quorum = Quorum::new();
        // The third one has never been there.
        let absent = quorum.cores[2].take();
        quorum.elect();
        (0..20).for_each(|id| quorum.register(100 + id));
        (0..50).for_each(|_| drop(quorum.step()));
        let away = quorum.cores[0].take();
        let known = quorum.logs()[0].clone();
        quorum.lose_disk(2);
        quorum.cores[2] = absent;
        quorum.start(2);
        quorum.queue.clear();
        quorum.elect();
        // Fewer entries than the first one has, and more.
        (0..registered).for_each(|id| quorum.register(200 + id));
        drop(away);
        quorum.start(1);
        quorum.queue.clear();
        for _ in 0..300 {
            quorum.step();
        }
        quorum.register(300);
        quorum.register(301);
        assert!(!quorum.cores[0].as_mut().unwrap().node().parted_from().is_empty(), "{registered}: nobody is told");
        // Without the one that leads, there is no majority of either history.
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
fn nonsense_from_a_peer_does_no_harm() {
    (0..5).for_each(|seed| drop(endure_nonsense(Quorum::new(), Rng::from_seed(seed))));
    // A leader is believed: some of the voters are taken over.
    let found: BTreeSet<usize> =
        (0..20).map(|seed| endure_nonsense(Quorum::dynamic(), Rng::from_seed(seed)).len()).collect();
    assert!(found.len() > 1, "{found:?}");
}

/// The voters that one of them knows in the end.
fn endure_nonsense(mut quorum: Quorum, mut rng: Rng) -> VoterSet {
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
            // Voters that nobody has agreed on, where they would fit.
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
        storage.open(&log, ottla_base::storage::OpenMode::ReadWrite).unwrap().set_len(log_end).unwrap();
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
