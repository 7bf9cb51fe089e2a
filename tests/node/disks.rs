//! Tests a node through client requests while its disks fill up, fail or return corrupt data.

mod handovers;
mod pod;
mod progress;
mod volumes;

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::moves;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    BrokerId, CreateTopicsRequest, DeleteRecordsRequest, DescribeClusterRequest, DescribeLogDirsRequest,
    FindCoordinatorRequest, MetadataRequest, MetadataResponse,
};
use ottla_broker::boot::{Options, RunningNode, start_on};
use ottla_disk::{DirEntry, DiskStorage, File, OpenMode, Storage, SyncMode};
use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const NOT_LEADER_OR_FOLLOWER: i16 = 6;
const STORAGE_ERROR: i16 = 56;
const LEADER_NOT_AVAILABLE: i16 = 5;
const COORDINATOR_NOT_AVAILABLE: i16 = 15;

/// A fault that affects all files below a path.
#[derive(Clone, Debug, PartialEq)]
enum Fault {
    /// Opening a file takes a while.
    Slow,
    /// Opening a file blocks until the disk is repaired.
    Shut,
    /// Writes and file creation fail because the disk is full.
    Full,
    /// Writes fail.
    Write,
    /// Syncs fail.
    Sync,
    /// Syncs block until the disk is repaired.
    Stuck,
    /// Writes block until the disk is repaired.
    Held,
    /// Reads fail.
    Read,
    /// The process has no descriptor left.
    Descriptors,
    /// Files may not be opened.
    Denied,
    /// Files and directories may not be created, and files may not be opened for writing.
    Unwritable,
}

/// The machine's disk, with faults.
#[derive(Clone, Debug)]
struct Faulty {
    disk: DiskStorage,
    faults: Arc<Mutex<Vec<(PathBuf, Fault)>>>,
    /// The paths whose operations have met a fault since the last repair.
    met: Arc<Mutex<BTreeSet<PathBuf>>>,
}

impl Faulty {
    fn new() -> Faulty {
        Faulty { disk: DiskStorage::new(SyncMode::Durable), faults: Arc::default(), met: Arc::default() }
    }

    /// Injects `fault` into all later operations below `path`.
    fn break_below(&self, path: &Path, fault: Fault) {
        self.faults.lock().unwrap().push((path.to_owned(), fault));
    }

    fn repair(&self) {
        self.faults.lock().unwrap().clear();
        self.met.lock().unwrap().clear();
    }

    /// Whether an operation below `path` has met a fault since the last repair.
    fn has_met_fault(&self, path: &Path) -> bool {
        self.met.lock().unwrap().iter().any(|met| met.starts_with(path))
    }

    fn check(&self, path: &Path, fault: &Fault) -> io::Result<()> {
        let faults = self.faults.lock().unwrap();
        let found = faults.iter().find(|(below, what)| path.starts_with(below) && what == fault);
        self.met.lock().unwrap().extend(found.map(|_| path.to_owned()));
        match found {
            // ENOSPC, EMFILE, EACCES and EIO.
            Some((_, Fault::Full)) => Err(io::Error::from_raw_os_error(28)),
            Some((_, Fault::Descriptors)) => Err(io::Error::from_raw_os_error(24)),
            Some((_, Fault::Denied | Fault::Unwritable)) => Err(io::Error::from_raw_os_error(13)),
            Some(_) => Err(io::Error::from_raw_os_error(5)),
            None => Ok(()),
        }
    }

    fn check_write(&self, path: &Path) -> io::Result<()> {
        self.check(path, &Fault::Full)?;
        self.check(path, &Fault::Write)
    }
}

#[derive(Debug)]
struct FaultyFile {
    file: Arc<dyn File>,
    path: PathBuf,
    storage: Faulty,
}

impl File for FaultyFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.storage.check(&self.path, &Fault::Read)?;
        self.file.read_at(buf, offset)
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        while self.storage.check(&self.path, &Fault::Held).is_err() {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.storage.check_write(&self.path)?;
        self.file.write_vectored_at(parts, offset)
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        while self.storage.check(&self.path, &Fault::Stuck).is_err() {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.storage.check(&self.path, &Fault::Sync)?;
        self.file.sync()
    }
}

impl Storage for Faulty {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        if self.check(path, &Fault::Slow).is_err() {
            std::thread::sleep(std::time::Duration::from_millis(4));
        }
        while self.check(path, &Fault::Shut).is_err() {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.check(path, &Fault::Descriptors)?;
        self.check(path, &Fault::Denied)?;
        if mode != OpenMode::Read {
            self.check(path, &Fault::Unwritable)?;
        }
        if !path.exists() && matches!(mode, OpenMode::Create | OpenMode::CreateNew) {
            self.check_write(path)?;
        }
        let file = self.disk.open(path, mode)?;
        Ok(Arc::new(FaultyFile { file, path: path.to_owned(), storage: self.clone() }))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.check(path, &Fault::Descriptors)?;
        self.disk.read_dir(path)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.check(path, &Fault::Unwritable)?;
        self.check_write(path)?;
        self.disk.create_dir_all(path)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir_all(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.check(path, &Fault::Descriptors)?;
        self.disk.sync_dir(path)
    }

    fn exists(&self, path: &Path) -> bool {
        self.disk.exists(path)
    }
}

/// A node with its metadata in one directory and its logs in two others.
pub(crate) struct World {
    dir: tempfile::TempDir,
    disk: Faulty,
    node: Option<RunningNode>,
}

impl World {
    pub(crate) fn new() -> World {
        World::with(&[])
    }

    fn with(settings: &[&str]) -> World {
        let mut world = World { dir: tempfile::tempdir().unwrap(), disk: Faulty::new(), node: None };
        world.start(settings);
        world
    }

    fn start(&mut self, more: &[&str]) {
        let at = |name: &str| self.dir.path().join(name).display().to_string();
        let places = [format!("log.dirs={},{}", at("a"), at("b")), format!("metadata.log.dir={}", at("metadata"))];
        self.start_in(&places, more);
    }

    fn start_in(&mut self, places: &[String], more: &[&str]) {
        let mut overrides = vec![
            "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
            "offsets.topic.num.partitions=1".to_owned(),
            "log.flush.offset.checkpoint.interval.ms=50".to_owned(),
        ];
        overrides.extend_from_slice(places);
        overrides.extend(more.iter().map(|s| (*s).to_owned()));
        let options = Options { overrides, ..Options::default() };
        self.node = Some(start_on(options, Arc::new(self.disk.clone())).unwrap());
    }

    /// Calls `begin`, which must write to partition 0 of `topic`, and blocks that write while `meanwhile` runs.
    pub(crate) fn hold_write(&self, topic: &str, begin: impl FnOnce(), meanwhile: impl FnOnce()) {
        let log = self.place(topic, 0).1;
        self.disk.break_below(&log, Fault::Held);
        begin();
        wait_for("the write", || self.disk.has_met_fault(&log));
        meanwhile();
        self.disk.repair();
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(self.node.as_ref().unwrap().address().unwrap())
    }

    /// Returns the log directory and the partition directory of partition `index` of `topic`.
    fn place(&self, topic: &str, index: i32) -> (PathBuf, PathBuf) {
        let found = ["a", "b"].map(|d| self.dir.path().join(d)).into_iter().find_map(|dir| {
            let log = dir.join(format!("{topic}-{index}"));
            log.is_dir().then_some((dir, log))
        });
        found.expect("a log")
    }

    fn stop(&mut self) {
        self.node.take().unwrap().stop().unwrap();
    }
}

impl Drop for World {
    fn drop(&mut self) {
        self.disk.repair();
        if let Some(node) = self.node.take() {
            // An injected failure may be reported again here.
            let _ = node.stop();
        }
    }
}

/// Creates a topic with one partition in each log directory. Returns both partitions and the directory of the first.
fn spread(world: &World, client: &mut Client, topic: &str) -> (i32, i32, PathBuf) {
    create(client, topic, 2, &[]);
    let (dir, other) = (world.place(topic, 0).0, world.place(topic, 1).0);
    assert_ne!(dir, other, "partitions are spread");
    (0, 1, dir)
}

fn produce_code(client: &mut Client, topic: &str, partition: i32) -> i16 {
    produce_to(client, topic, partition, batch(&["v"])).error_code
}

fn fetch_code(client: &mut Client, topic: &str, partition: i32) -> i16 {
    client.call(&fetch_request(&[(topic, partition, 0)]), 12).responses[0].partitions[0].error_code
}

fn metadata(client: &mut Client, topic: &str) -> MetadataResponse {
    let topic = MetadataRequestTopic::default().with_name(Some(name(topic)));
    client.call(&MetadataRequest::default().with_topics(Some(vec![topic])), 12)
}

#[test]
fn a_first_startup_that_was_interrupted_while_formatting_can_be_repeated() {
    for broken in ["a", "b", "c"] {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        let dirs = ["a", "b", "c"].map(|name| at(name).display().to_string()).join(",");
        let start = |disk: &Faulty| {
            let overrides = vec!["listeners=PLAINTEXT://127.0.0.1:0".to_owned(), format!("log.dirs={dirs}")];
            start_on(Options { overrides, ..Options::default() }, Arc::new(disk.clone()))
        };
        let disk = Faulty::new();
        disk.break_below(&at(broken), Fault::Sync);
        start(&disk).expect_err("a directory that cannot be formatted");
        disk.repair();
        start(&disk).unwrap().stop().unwrap();
    }
}

#[test]
fn a_full_disk_rejects_appends_and_serves_everything_else_until_there_is_space() {
    let world = World::new();
    let mut client = world.connect();
    let topic = unique("full");
    let (on_full, on_other, dir) = spread(&world, &mut client, &topic);
    assert_eq!(produce_code(&mut client, &topic, on_full), 0);
    world.disk.break_below(&dir, Fault::Full);
    for _ in 0..3 {
        assert_eq!(produce_code(&mut client, &topic, on_full), STORAGE_ERROR);
    }
    assert_eq!(produce_code(&mut client, &topic, on_other), 0);
    assert_eq!(fetch_code(&mut client, &topic, on_full), 0, "reads go on");
    let code = metadata(&mut client, &topic).topics[0].partitions[0].error_code;
    assert_eq!(code, 0, "it still leads: the directory is not offline");
    // New partitions go elsewhere.
    let later = unique("later");
    create(&mut client, &later, 2, &[]);
    assert!((0..2).all(|index| world.place(&later, index).0 != dir));
    // DeleteRecords still works.
    let response = client.call(&delete_records(&topic, on_full), 2);
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
    assert_eq!(response.topics[0].partitions[0].low_watermark, 1);
    world.disk.repair();
    wait_for("a successful write", || produce_code(&mut client, &topic, on_full) == 0);
    assert_eq!(values_of(&mut client, &topic, on_full, 1).len(), 1);
    assert!(!dir.join(".ottla-room").exists(), "a probe leaves nothing");
}

fn delete_records(topic: &str, partition: i32) -> DeleteRecordsRequest {
    let partition = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(-1);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![partition]);
    DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000)
}

fn values_of(client: &mut Client, topic: &str, partition: i32, offset: i64) -> Vec<(i64, String)> {
    let mut response = client.call(&fetch_request(&[(topic, partition, offset)]), 12);
    let partition = response.responses.remove(0).partitions.remove(0);
    assert_eq!(partition.error_code, 0);
    values(&partition.records.unwrap())
}

#[test]
fn topics_that_were_made_without_disk_space_or_descriptors_serve_once_there_are_some() {
    for fault in [Fault::Full, Fault::Descriptors] {
        let mut world = World::new();
        let mut client = world.connect();
        for dir in ["a", "b"] {
            world.disk.break_below(&world.dir.path().join(dir), fault.clone());
        }
        let topic = unique("made-without");
        let response = client.call(&create_request(&topic, 1, &[]), 7);
        assert_eq!(response.topics[0].error_code, 0, "the metadata directory has no fault");
        assert_eq!(produce_code(&mut client, &topic, 0), STORAGE_ERROR);
        world.disk.repair();
        wait_for("a successful write", || produce_code(&mut client, &topic, 0) == 0);
        drop(client);
        let dir = world.place(&topic, 0).0;
        world.stop();
        assert!(dir.join(".kafka_cleanshutdown").exists());
    }
}

/// Checks the expected state after one directory's disk has failed.
fn one_directory_is_offline(world: &World, client: &mut Client, topic: &str, lost: i32, kept: i32) {
    let mut other = world.connect();
    wait_for("the failure", || fetch_code(&mut other, topic, lost) == STORAGE_ERROR);
    // The controller has been notified.
    wait_for("no leader", || {
        let response = metadata(client, topic);
        let partition = response.topics[0].partitions.iter().find(|p| p.partition_index == lost).unwrap();
        partition.error_code == LEADER_NOT_AVAILABLE
            && partition.leader_id == BrokerId(-1)
            && partition.offline_replicas == [BrokerId(1)]
    });
    // Another thread takes the replica offline. Until then it responds as a non-leader, as in Kafka.
    wait_for("the replica to be offline", || match produce_code(client, topic, lost) {
        NOT_LEADER_OR_FOLLOWER => false,
        rejected => {
            assert_eq!(rejected, STORAGE_ERROR);
            true
        }
    });
    assert_eq!(fetch_code(client, topic, lost), STORAGE_ERROR);
    assert_eq!(produce_code(client, topic, kept), 0);
    assert_eq!(fetch_code(client, topic, kept), 0);
}

#[test]
fn a_failed_write_takes_its_directory_offline_and_no_other_until_a_restart() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("write");
    let (lost, kept, dir) = spread(&world, &mut client, &topic);
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
    world.disk.break_below(&dir, Fault::Write);
    assert_eq!(produce_code(&mut client, &topic, lost), STORAGE_ERROR);
    one_directory_is_offline(&world, &mut client, &topic, lost, kept);
    world.disk.repair();
    assert_eq!(produce_code(&mut client, &topic, lost), STORAGE_ERROR, "not before a restart");
    drop(client);
    world.stop();
    assert!(!dir.join(".kafka_cleanshutdown").exists());
    world.start(&[]);
    let mut client = world.connect();
    assert_eq!(values_of(&mut client, &topic, lost, 0).len(), 1, "nothing acknowledged is lost");
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
}

#[test]
fn a_failed_sync_is_not_tried_again_and_takes_the_directory_offline() {
    let mut world = World::new();
    world.stop();
    world.start(&["log.flush.interval.messages=1"]);
    let mut client = world.connect();
    let topic = unique("sync");
    let (lost, kept, dir) = spread(&world, &mut client, &topic);
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
    world.disk.break_below(&dir, Fault::Sync);
    assert_ne!(produce_code(&mut client, &topic, lost), 0);
    world.disk.repair();
    one_directory_is_offline(&world, &mut client, &topic, lost, kept);
}

#[test]
fn a_failed_read_takes_the_directory_offline() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("read");
    let (lost, kept, dir) = spread(&world, &mut client, &topic);
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
    // Restart the node, so that the fetch must read from the disk.
    drop(client);
    world.stop();
    world.start(&[]);
    world.disk.break_below(&dir, Fault::Read);
    let mut client = world.connect();
    one_directory_is_offline(&world, &mut client, &topic, lost, kept);
}

#[test]
fn wrong_bytes_in_a_log_cost_the_batch_that_they_are_in() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("corrupt");
    create(&mut client, &topic, 3, &[]);
    for partition in 0..3 {
        for _ in 0..3 {
            assert_eq!(produce_code(&mut client, &topic, partition), 0);
        }
    }
    drop(client);
    world.stop();
    // The second batch is corrupt and had been flushed. The next startup checks it because the shutdown was unclean.
    let (dir, log) = world.place(&topic, 0);
    let segment = log.join("00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    let second = bytes.len() / 3;
    bytes[second + 17] ^= 0x40;
    std::fs::write(&segment, bytes).unwrap();
    std::fs::remove_file(dir.join(".kafka_cleanshutdown")).unwrap();
    world.start(&[]);
    let mut client = world.connect();
    assert_eq!(fetch_code(&mut client, &topic, 0), 0);
    assert_eq!(produce_code(&mut client, &topic, 0), 0);
    assert_eq!(values_of(&mut client, &topic, 0, 2).len(), 2, "the third and the new one");
    for partition in [1, 2] {
        assert_eq!(values_of(&mut client, &topic, partition, 0).len(), 3, "one in the same directory serves, too");
        assert_eq!(produce_code(&mut client, &topic, partition), 0);
    }
}

#[test]
fn a_node_whose_directories_have_all_failed_says_so() {
    let world = World::new();
    let mut client = world.connect();
    let topic = unique("all");
    spread(&world, &mut client, &topic);
    let node = world.node.as_ref().unwrap().node();
    assert_eq!(node.replicas.directories().fatal(), None);
    // The directories fail in turn, because the periodic checkpoint writes detect failures too.
    let (first, second) = (world.place(&topic, 0).0, world.place(&topic, 1).0);
    world.disk.break_below(&first, Fault::Write);
    produce_code(&mut client, &topic, 0);
    assert_eq!(node.replicas.directories().fatal(), None);
    world.disk.break_below(&second, Fault::Write);
    produce_code(&mut client, &topic, 1);
    wait_for("a fatal error", || node.replicas.directories().fatal().is_some());
    let reason = node.replicas.directories().fatal().unwrap();
    assert!(reason.starts_with("Shutdown broker because all log dirs in "), "{reason}");
}

#[test]
fn a_full_disk_with_the_metadata_on_it_stops_neither_the_node_nor_its_readers() {
    let mut world = World { dir: tempfile::tempdir().unwrap(), disk: Faulty::new(), node: None };
    let dir = world.dir.path().join("a");
    world.start_in(&[format!("log.dirs={}", dir.display())], &[]);
    let mut client = world.connect();
    let topic = unique("metadata");
    create(&mut client, &topic, 1, &[]);
    assert_eq!(produce_code(&mut client, &topic, 0), 0);
    world.disk.break_below(&dir, Fault::Full);
    assert_eq!(produce_code(&mut client, &topic, 0), STORAGE_ERROR);
    let later = unique("later");
    let mut waiting = world.connect();
    waiting.send(&create_request(&later, 1, &[]), 7);
    assert_eq!(values_of(&mut client, &topic, 0, 0).len(), 1);
    assert_eq!(produce_code(&mut client, &topic, 0), STORAGE_ERROR);
    world.disk.repair();
    let response = waiting.receive::<CreateTopicsRequest>(7);
    assert_eq!(response.topics[0].error_code, 0);
    for topic in [&topic, &later] {
        wait_for("a successful write", || produce_code(&mut client, topic, 0) == 0);
    }
    // The node can shut down while it waits for disk space.
    world.disk.break_below(&dir, Fault::Full);
    waiting.send(&create_request(&unique("never"), 1, &[]), 7);
    world.stop();
    world.disk.repair();
    world.start_in(&[format!("log.dirs={}", dir.display())], &[]);
    let mut client = world.connect();
    assert_eq!(values_of(&mut client, &topic, 0, 0).len(), 2);
}

#[test]
fn coordinator_lookups_do_not_queue_while_the_metadata_disk_is_full() {
    let world = World::new();
    world.disk.break_below(&world.dir.path().join("metadata"), Fault::Full);
    let ask = |client: &mut Client| client.call(&FindCoordinatorRequest::default().with_key(s("g")), 0).error_code;
    let begun = std::time::Instant::now();
    std::thread::scope(|scope| {
        let asking: Vec<_> = (0..20)
            .map(|_| {
                let mut client = world.connect();
                scope.spawn(move || ask(&mut client))
            })
            .collect();
        asking.into_iter().for_each(|asked| assert_eq!(asked.join().unwrap(), COORDINATOR_NOT_AVAILABLE));
    });
    // Other requests on this connection would be delayed as well.
    let mut client = world.connect();
    (0..20).for_each(|_| assert_eq!(ask(&mut client), COORDINATOR_NOT_AVAILABLE));
    // If the 40 lookups each waited two seconds in turn, they would take 80 s.
    assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed());
    world.disk.repair();
    wait_for("a coordinator", || ask(&mut client) == 0);
}

#[test]
fn a_process_without_descriptors_flushes_when_it_has_some() {
    let world = World::new();
    let mut client = world.connect();
    let topic = unique("descriptors");
    create(&mut client, &topic, 1, &[("flush.ms", "200")]);
    let (dir, log) = world.place(&topic, 0);
    assert_eq!(produce_code(&mut client, &topic, 0), 0);
    world.disk.break_below(&log, Fault::Descriptors);
    let recovery_point = || {
        let checkpoint = std::fs::read_to_string(dir.join("recovery-point-offset-checkpoint")).unwrap_or_default();
        checkpoint.lines().any(|line| line.trim_end() == format!("{topic} 0 1"))
    };
    // On a loaded machine the flush may have come before the fault.
    wait_for("an attempt to flush", || world.disk.has_met_fault(&log) || recovery_point());
    world.disk.repair();
    wait_for("the flush", recovery_point);
    assert_eq!(produce_code(&mut client, &topic, 0), 0);
}

#[test]
fn a_move_that_was_rejected_for_a_while_ends_and_leaves_one_log() {
    for fault in [Fault::Descriptors, Fault::Denied] {
        // Checkpoints are rare here, so that the move is the first operation to hit the fault.
        let mut world = World::with(&["log.flush.offset.checkpoint.interval.ms=600000"]);
        let mut client = world.connect();
        let topic = unique("refused");
        create(&mut client, &topic, 1, &[]);
        let end = moves::fill(&mut client, &topic);
        let from = world.place(&topic, 0).0;
        let to = ["a", "b"].map(|dir| world.dir.path().join(dir)).into_iter().find(|dir| *dir != from).unwrap();
        moves::throttle(&mut client, Some("1"));
        assert_eq!(moves::alter(&mut client, &to, &topic, 0), 0);
        wait_for("a partial copy", || moves::described(&mut client, &topic).iter().any(|(_, size, _, _)| *size > 0));
        // If the entire log directory denied access, it would go offline.
        world.disk.break_below(&to.join(&moves::named(&to, &topic, "-future")[0]), fault.clone());
        moves::throttle(&mut client, None);
        if fault == Fault::Denied {
            wait_for("the move to be cancelled", || moves::described(&mut client, &topic).len() == 1);
            world.disk.repair();
            assert_eq!(moves::alter(&mut client, &to, &topic, 0), 0);
        } else {
            wait_for("a refusal", || world.disk.has_met_fault(&to));
            assert_eq!(moves::described(&mut client, &topic).len(), 2, "the move is still pending");
            world.disk.repair();
        }
        moves::wait_until_in(&mut client, &topic, &to);
        assert!(moves::named(&to, &topic, "-future").is_empty());
        drop(client);
        world.stop();
        world.start(&[]);
        let mut client = world.connect();
        assert_eq!(produce_to(&mut client, &topic, 0, batch(&["v"])).base_offset, end);
    }
}

#[test]
fn moves_that_wait_for_disk_space_do_not_hold_up_the_one_that_frees_some() {
    let world = World::new();
    let mut client = world.connect();
    let (full, other) = (world.dir.path().join("a"), world.dir.path().join("b"));
    let mut made_in = |dir: &Path, prefix: &str| {
        let topic = unique(prefix);
        assert_eq!(moves::alter(&mut client, dir, &topic, 0), 3, "the topic does not exist yet");
        create(&mut client, &topic, 1, &[]);
        assert_eq!(world.place(&topic, 0).0, dir);
        assert_eq!(produce_code(&mut client, &topic, 0), 0);
        topic
    };
    let coming: Vec<String> = (0..4).map(|_| made_in(&other, "coming")).collect();
    let going = made_in(&full, "going");
    moves::throttle(&mut client, Some("1"));
    for topic in &coming {
        moves::fill(&mut client, topic);
        assert_eq!(moves::alter(&mut client, &full, topic, 0), 0);
        for future in moves::named(&full, topic, "-future") {
            world.disk.break_below(&full.join(future), Fault::Full);
        }
    }
    moves::throttle(&mut client, None);
    assert_eq!(moves::alter(&mut client, &other, &going, 0), 0);
    moves::wait_until_in(&mut client, &going, &other);
    assert!(coming.iter().all(|topic| moves::described(&mut client, topic).len() == 2), "the moves are pending");
    world.disk.repair();
    for topic in &coming {
        moves::wait_until_in(&mut client, topic, &full);
    }
}

/// Starts a broker-only node in the cluster of `first`, with its data in the directory `a`.
fn second(first: &Broker) -> World {
    let cluster_id = first.connect().call(&DescribeClusterRequest::default(), 0).cluster_id.to_string();
    let mut world = World { dir: tempfile::tempdir().unwrap(), disk: Faulty::new(), node: None };
    let dir = world.dir.path().join("a");
    let overrides = [
        "process.roles=broker".to_owned(),
        "node.id=2".to_owned(),
        "controller.listener.names=CONTROLLER".to_owned(),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        format!("controller.quorum.bootstrap.servers={}", first.controller_address()),
        format!("log.dirs={}", dir.display()),
    ];
    let environment = vec![("CLUSTER_ID".to_owned(), cluster_id)];
    let options = Options { overrides: overrides.into(), environment, ..Options::default() };
    world.node = Some(start_on(options, Arc::new(world.disk.clone())).unwrap());
    world
}

/// Creates a topic with one partition that the first broker leads and the second follows.
fn create_on_both(client: &mut Client, topic: &str, configs: &[(&str, &str)]) {
    create_on(client, topic, [1, 2], configs);
}

fn create_on(client: &mut Client, topic: &str, brokers: [i32; 2], configs: &[(&str, &str)]) {
    let mut request = create_request(topic, -1, configs);
    request.topics[0].replication_factor = -1;
    let assignment = CreatableReplicaAssignment::default();
    request.topics[0].assignments =
        vec![assignment.with_partition_index(0).with_broker_ids(brokers.map(BrokerId).into())];
    assert_eq!(client.call(&request, 7).topics[0].error_code, 0);
}

#[test]
fn a_broker_that_has_no_disk_space_for_metadata_cannot_be_elected() {
    let first = Broker::with(&[]);
    let world = second(&first);
    let mut client = first.connect();
    create_on_both(&mut client, "t", &[]);
    assert_eq!(produce(&mut client, "t", batch(&["a"])).error_code, 0);
    world.disk.break_below(&world.dir.path().join("a/__cluster_metadata-0"), Fault::Full);
    create(&mut client, "meanwhile", 1, &[]);
    let asked = MetadataRequestTopic::default().with_name(Some(name("t")));
    let request = MetadataRequest::default().with_topics(Some(vec![asked]));
    let mut isr = || client.call(&request, 12).topics[0].partitions[0].isr_nodes.clone();
    wait_for("broker 2 to leave the ISR", || isr() == [BrokerId(1)]);
    world.disk.repair();
    wait_for("broker 2 to come back", || isr().len() == 2);
}

#[test]
fn a_stale_leader_with_a_full_disk_acknowledges_nothing_and_disconnects() {
    let first = Broker::with(&[]);
    let world = second(&first);
    let mut client = first.connect();
    create_on(&mut client, "t", [2, 1], &[]);
    let request = produce_request("t", 0, batch(&["a"]), 1);
    let code = || world.connect().call(&request, 9).responses[0].partition_responses[0].error_code;
    wait_for("broker 2 to lead", || code() == 0);
    world.disk.break_below(&world.dir.path().join("a/__cluster_metadata-0"), Fault::Full);
    create(&mut client, "meanwhile", 1, &[]);
    wait_for("the other to lead", || produce_code(&mut client, "t", 0) == 0);
    assert_eq!(code(), STORAGE_ERROR);
    let mut staying = world.connect();
    wait_for("broker 2 to disconnect", || {
        staying.send(&MetadataRequest::default(), 12);
        staying.is_closed()
    });
    assert_eq!(fetch_code(&mut world.connect(), "t", 0), 0, "it serves whoever comes back");
    world.disk.repair();
    wait_for("broker 2 to step down", || code() == NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn with_flush_messages_a_follower_reports_only_synced_records() {
    let first = Broker::with(&[]);
    let world = second(&first);
    let mut client = first.connect();
    create_on_both(&mut client, "t", &[("flush.messages", "1")]);
    for _ in 0..3 {
        assert_eq!(produce(&mut client, "t", batch(&["a"])).error_code, 0);
    }
    world.disk.break_below(&world.dir.path().join("a/t-0"), Fault::Stuck);
    let late = produce_request("t", 0, batch(&["b"]), -1).with_timeout_ms(500);
    assert_eq!(client.call(&late, 9).responses[0].partition_responses[0].error_code, 7, "REQUEST_TIMED_OUT");
    world.disk.repair();
    assert_eq!(produce(&mut client, "t", batch(&["c"])).error_code, 0);
}

#[test]
fn a_broker_without_a_controller_waits_for_disk_space_for_the_metadata_too() {
    let first = Broker::with(&[]);
    let mut client = first.connect();
    let mut world = second(&first);
    let dir = world.dir.path().join("a");
    let knows = |topic: &str| {
        let asked = MetadataRequestTopic::default().with_name(Some(name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(false);
        world.connect().call(&request, 12).topics[0].error_code != 3
    };
    create(&mut client, "before", 1, &[]);
    wait_for("the first topic", || knows("before"));

    let is_waiting = || world.disk.has_met_fault(&dir.join("__cluster_metadata-0"));
    world.disk.break_below(&dir, Fault::Full);
    create(&mut client, "meanwhile", 1, &[]);
    wait_for("a refused write of metadata", is_waiting);
    assert!(!knows("meanwhile"), "metadata that cannot be stored is not applied");
    world.disk.repair();
    wait_for("the second topic", || knows("meanwhile"));
    // The broker can shut down while it waits for disk space.
    world.disk.break_below(&dir, Fault::Full);
    create(&mut client, "afterwards", 1, &[]);
    wait_for("a refused write of metadata", is_waiting);
    world.node.take().unwrap().stop().unwrap();
}

#[test]
fn a_broker_whose_logs_take_longer_to_load_than_its_session_lasts_is_not_fenced() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("slow");
    create(&mut client, &topic, 40, &[]);
    assert_eq!(produce_code(&mut client, &topic, 39), 0);
    drop(client);
    world.stop();
    world.disk.break_below(&world.dir.path().join("a"), Fault::Slow);
    world.disk.break_below(&world.dir.path().join("b"), Fault::Slow);
    let begin = std::time::Instant::now();
    world.start(&["broker.session.timeout.ms=300", "broker.heartbeat.interval.ms=50"]);
    let took = begin.elapsed();
    let mut client = world.connect();
    assert_eq!(produce_code(&mut client, &topic, 39), 0, "served {took:?} after the start");
}

/// Stops a node, lets `spoil` make the directory of `lost` unusable, and checks the node after a restart.
fn starts_without(spoil: impl Fn(&Path), fix: impl Fn(&Path)) {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("unusable");
    let (lost, kept, dir) = spread(&world, &mut client, &topic);
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
    drop(client);
    world.stop();
    spoil(&dir);
    world.start(&[]);
    let mut client = world.connect();
    one_directory_is_offline(&world, &mut client, &topic, lost, kept);
    let described = client.call(&DescribeLogDirsRequest::default(), 4);
    for found in &described.results {
        let expected = if Path::new(found.log_dir.as_str()) == dir { STORAGE_ERROR } else { 0 };
        assert_eq!(found.error_code, expected, "{found:?}");
    }
    assert_eq!(described.results.len(), 2);
    // New partitions go to a usable directory, and the offline partitions are not recreated.
    let new = unique("new");
    create(&mut client, &new, 2, &[]);
    for partition in [0, 1] {
        assert_eq!(produce_code(&mut client, &new, partition), 0);
        assert_ne!(world.place(&new, partition).0, dir);
    }
    let other = world.place(&topic, kept).0;
    assert!(!other.join(format!("{topic}-{lost}")).exists());
    drop(client);
    world.stop();
    fix(&dir);
    world.start(&[]);
    let mut client = world.connect();
    assert_eq!(values_of(&mut client, &topic, lost, 0).len(), 1, "nothing acknowledged is lost");
    assert_eq!(produce_code(&mut client, &topic, lost), 0);
}

fn aside(dir: &Path) -> PathBuf {
    dir.with_extension("aside")
}

#[test]
fn a_node_starts_without_a_log_directory_that_is_a_file() {
    starts_without(
        |dir| {
            std::fs::rename(dir, aside(dir)).unwrap();
            std::fs::write(dir, "a file").unwrap();
        },
        |dir| {
            std::fs::remove_file(dir).unwrap();
            std::fs::rename(aside(dir), dir).unwrap();
        },
    );
}

#[test]
fn a_node_starts_without_a_log_directory_whose_meta_properties_are_broken() {
    starts_without(
        |dir| {
            std::fs::rename(dir.join("meta.properties"), aside(dir)).unwrap();
            std::fs::write(dir.join("meta.properties"), "version=1\nnode.id=one\n").unwrap();
        },
        |dir| std::fs::rename(aside(dir), dir.join("meta.properties")).unwrap(),
    );
}

#[test]
fn a_node_starts_without_a_log_directory_that_cannot_be_read() {
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("unreadable");
    let (lost, kept, dir) = spread(&world, &mut client, &topic);
    drop(client);
    world.stop();
    world.disk.break_below(&dir, Fault::Read);
    world.start(&[]);
    let mut client = world.connect();
    one_directory_is_offline(&world, &mut client, &topic, lost, kept);
}

#[test]
fn a_node_does_not_start_without_its_metadata_or_without_any_log_directory() {
    let rejection = |spoiled: &[&str]| {
        let mut world = World::new();
        world.stop();
        for name in spoiled {
            let dir = world.dir.path().join(name);
            std::fs::remove_dir_all(&dir).unwrap();
            std::fs::write(&dir, "a file").unwrap();
        }
        let at = |name: &str| world.dir.path().join(name).display().to_string();
        let overrides = vec![
            "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
            format!("log.dirs={},{}", at("a"), at("b")),
            format!("metadata.log.dir={}", at("metadata")),
        ];
        let started = start_on(Options { overrides, ..Options::default() }, Arc::new(world.disk.clone()));
        (started.unwrap_err().to_string(), world.dir.path().to_owned())
    };
    let (said, root) = rejection(&["metadata"]);
    let expected =
        format!("Encountered I/O error in metadata log directory {}/metadata. Cannot continue.", root.display());
    assert!(said.starts_with(&expected), "{said}");
    let (said, root) = rejection(&["a", "b"]);
    let root = root.display();
    assert_eq!(
        said,
        format!(
            "Shutdown broker because none of the specified log dirs from {root}/a, {root}/b can be created or validated"
        )
    );
}

#[test]
fn only_reads_of_a_corrupt_batch_get_an_error() {
    // These are the positions of the batch length, the leader epoch and a record value.
    for place in [8, 12, 500] {
        corrupt_the_second_batch_at(place);
    }
}

fn corrupt_the_second_batch_at(place: usize) {
    const CORRUPT_MESSAGE: i16 = 2;
    let mut world = World::new();
    let mut client = world.connect();
    let topic = unique("damaged");
    create(&mut client, &topic, 1, &[]);
    // Each batch is large enough to get an index entry, so startup checks only the last one.
    let value = "v".repeat(10_000);
    for _ in 0..4 {
        assert_eq!(produce_to(&mut client, &topic, 0, batch(&[&value])).error_code, 0);
    }
    drop(client);
    world.stop();
    let (dir, log) = world.place(&topic, 0);
    let segment = log.join("00000000000000000000.log");
    let mut bytes = std::fs::read(&segment).unwrap();
    let second = bytes.len() / 4 + place;
    bytes[second..second + 4].fill(0x7f);
    std::fs::write(&segment, bytes).unwrap();
    for life in 0..2 {
        world.start(&[]);
        let mut client = world.connect();
        assert_eq!(fetch_code(&mut client, &topic, 0), 0);
        let asked = client.call(&fetch_request(&[(&topic, 0, 1)]), 12);
        assert_eq!(asked.responses[0].partitions[0].error_code, CORRUPT_MESSAGE);
        assert_eq!(values_of(&mut client, &topic, 0, 2).len(), 2 + life, "later batches are readable");
        assert_eq!(produce_code(&mut client, &topic, 0), 0);
        drop(client);
        world.stop();
        assert!(dir.join(".kafka_cleanshutdown").exists());
    }
}
