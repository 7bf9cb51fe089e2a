//! Tests how the replica manager handles corrupt, missing and failing directories, on a simulated disk.

use super::settings::valid_overrides;
use super::*;
use crate::replica::cleaner::{self, Look};
use crate::replica::log_config;
use crate::replica::replica::ProduceToken;
use ottla_base::clock::SystemClock;
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, DIRECTORY_LOST};
use ottla_config::releases::TopicRules;
use ottla_config::topic::TopicOverrides;
use ottla_config::{Settings, Sources};
use ottla_disk::{DirEntry, File, OpenMode, SimStorage};
use ottla_metadata::changes::{LocalPartition, LocalReplicaChanges};
use ottla_metadata::image::MetadataImage;
use ottla_metadata::partition::{LeaderRecoveryState, PartitionRegistration};
use ottla_record::batch::BatchBuilder;
use ottla_replication::partition::{Acks, AppendResult, PartitionAppend};
use ottla_storage::log::cleaner::{Candidate, CleanerConfig};
use ottla_storage::log::{AppendBatch, AppendOrigin, Log, TxnCheck};
use ottla_storage::log_dirs::{DirKind, Offsets, scan_log_dir};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::{OnceLock, Weak};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// Implements the methods of `Storage` that no test intercepts, for a type with the field `disk`.
macro_rules! forward_to_disk {
    () => {
        fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
            self.disk.open(path, mode)
        }

        fn create_dir_all(&self, path: &Path) -> io::Result<()> {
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

        fn sync_dir(&self, path: &Path) -> io::Result<()> {
            self.disk.sync_dir(path)
        }

        fn exists(&self, path: &Path) -> bool {
            self.disk.exists(path)
        }

        fn sync_all(&self, path: &Path) -> io::Result<()> {
            self.disk.sync_all(path)
        }
    };
}

mod compaction;
mod kept;
mod outdated;
mod scale;

const DIRS: [&str; 2] = ["/a", "/b"];
const METADATA_DIR: &str = "/metadata";

/// One run of a node, from startup to shutdown. The disk persists across runs.
struct NodeRun {
    manager: Arc<ReplicaManager>,
    runtime: Runtime,
}

/// Returns a topic id. Like real ids, these have no part in common.
fn id_of(topic: u128) -> Uuid {
    Uuid::from_u128(topic.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835))
}

fn disk() -> SimStorage {
    let disk = SimStorage::new();
    for dir in DIRS.into_iter().chain([METADATA_DIR]) {
        disk.create_dir_all(Path::new(dir)).unwrap();
    }
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

fn start(disk: &SimStorage, overrides: &[&str]) -> NodeRun {
    start_on(Arc::new(disk.clone()), overrides, None)
}

/// Starts a node on a new disk. It leads `t-0` of topic 7, which has this number of records.
fn start_leader(overrides: &[&str], records: usize) -> (SimStorage, NodeRun, Arc<Replica>) {
    let disk = disk();
    let node = start(&disk, overrides);
    let replica = node.lead(7, 0).unwrap();
    (0..records).for_each(|_| _ = node.append(&replica).unwrap());
    (disk, node, replica)
}

/// Starts a node on `storage`. The directory `unusable`, if given, counts as failed at startup.
fn start_on(storage: Arc<dyn Storage>, overrides: &[&str], unusable: Option<&str>) -> NodeRun {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let settings = Settings::load(Sources {
        file: None,
        environment: Vec::new(),
        overrides: overrides.iter().map(|o| (*o).to_owned()).collect(),
        port: None,
        default_log_dir: DIRS.join(","),
    });
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let dirs = DIRS.iter().zip(1..).map(|(dir, id)| {
        let mut scan = scan_log_dir(&*storage, Path::new(dir)).unwrap();
        if unusable != Some(*dir) {
            return LogDir { id: Uuid::from_u128(id), failed: None, scan };
        }
        scan.logs.clear();
        LogDir { id: Uuid::from_u128(0x100 + id), failed: Some("no such device".into()), scan }
    });
    let manager = ReplicaManager::new(Parts {
        node_id: 1,
        dirs: dirs.collect(),
        metadata_dir: METADATA_DIR.into(),
        config: BrokerConfig::new(settings.unwrap()).unwrap(),
        tail_cache_bytes: 1 << 20,
        effects: EffectRunner::new(Arc::clone(&storage), Arc::clone(&clock), runtime.handle().clone(), Arc::default()),
        rng: Rng::from_seed(1),
        storage,
        clock,
    })
    .unwrap();
    NodeRun { manager, runtime }
}

impl NodeRun {
    /// Makes this node the leader of partition 0 of `t`.
    fn lead(&self, topic_id: u128, epoch: i32) -> Option<Arc<Replica>> {
        self.lead_in(topic_id, epoch, 1)
    }

    /// Like [`NodeRun::lead`], with the replica assigned to `directory` by the controller.
    fn lead_in(&self, topic_id: u128, epoch: i32, directory: u128) -> Option<Arc<Replica>> {
        self.lead_named("t", topic_id, epoch, directory)
    }

    fn lead_named(&self, topic: &str, topic_id: u128, epoch: i32, directory: u128) -> Option<Arc<Replica>> {
        self.lead_for(&[1], topic, topic_id, epoch, directory)
    }

    /// Makes this node the leader of a partition with these `replicas`, and its only in-sync replica.
    fn lead_for(
        &self,
        replicas: &[i32],
        topic: &str,
        topic_id: u128,
        epoch: i32,
        directory: u128,
    ) -> Option<Arc<Replica>> {
        let topic_id = id_of(topic_id);
        let partition = registration(replicas, epoch, directory);
        let leader = LocalPartition { topic: topic.into(), topic_id, index: 0, partition };
        let changes = LocalReplicaChanges { leaders: vec![leader], ..LocalReplicaChanges::default() };
        self.manager.apply(&changes, &MetadataImage::empty());
        self.manager.get(topic_id, 0)
    }

    fn delete(&self, topic_id: u128) {
        let deletes = vec![(id_of(topic_id), Arc::from("t"), 0)];
        self.manager.apply(&LocalReplicaChanges { deletes, ..LocalReplicaChanges::default() }, &MetadataImage::empty());
    }

    fn append(&self, replica: &Replica) -> AppendResult {
        self.runtime.block_on(async {
            let (token, result) = oneshot::channel();
            replica.append(work(token)).await;
            result.await.unwrap()
        })
    }
}

fn registration(replicas: &[i32], epoch: i32, directory: u128) -> Arc<PartitionRegistration> {
    Arc::new(PartitionRegistration {
        out_of_sync: Default::default(),
        replicas: replicas.to_vec(),
        directories: vec![Uuid::from_u128(directory); replicas.len()],
        isr: vec![1],
        removing_replicas: Vec::new(),
        adding_replicas: Vec::new(),
        elr: Vec::new(),
        last_known_elr: Vec::new(),
        leader: 1,
        leader_recovery_state: LeaderRecoveryState::Recovered,
        leader_epoch: epoch,
        partition_epoch: epoch,
    })
}

/// A disk on which checkpoints are written whenever a log is about to be opened.
#[derive(Debug)]
struct Busy {
    disk: SimStorage,
    manager: OnceLock<Weak<ReplicaManager>>,
}

impl Storage for Busy {
    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        if let Some(manager) = self.manager.get().and_then(Weak::upgrade).filter(|_| path.ends_with("t-0")) {
            manager.checkpoint_recovery_points();
            manager.checkpoint_high_watermarks();
        }
        self.disk.read_dir(path)
    }

    forward_to_disk!();
}

fn work(token: ProduceToken) -> PartitionAppend<ProduceToken> {
    let batch = BatchBuilder::new(0).append_kv(1, None, Some(b"v")).build().unwrap();
    PartitionAppend {
        batches: [AppendBatch::new(&batch).unwrap()].into(),
        origin: AppendOrigin::Client,
        txn: TxnCheck::None,
        acks: Acks::Leader,
        token,
    }
}

fn names(disk: &SimStorage, dir: &str) -> Vec<String> {
    disk.read_dir(Path::new(dir)).unwrap().into_iter().filter(|e| e.is_dir).map(|e| e.name).collect()
}

fn end_of(replica: &Replica) -> i64 {
    replica.view().log.log_end_offset
}

/// Puts a directory where the log's first segment would have to be.
fn spoil(disk: &SimStorage, dir: &str) {
    disk.create_dir_all(&Path::new(dir).join("t-0").join("00000000000000000000.log")).unwrap();
}

#[test]
fn logs_created_at_startup_are_reported_as_recreated() {
    let disk = disk();
    drop(start(&disk, &[]).lead(7, 0).unwrap());
    let node = start(&disk, &[]);
    node.lead(7, 1).unwrap();
    assert_eq!(node.manager.recreated_logs().len(), 1, "the previous run ended before reporting the log");
    node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
    drop(node);
    let node = start(&disk, &[]);
    node.lead(7, 1).unwrap();
    assert!(node.manager.recreated_logs().is_empty(), "an existing log is not reported as recreated");
    drop(node);
    disk.remove_dir_all(Path::new("/a/t-0")).unwrap();
    let node = start(&disk, &[]);
    node.lead(7, 2).unwrap();
    let recreated = BTreeSet::from([(id_of(7), 0)]);
    assert_eq!(node.manager.recreated_logs(), recreated);
    // The assignment is reported although the controller already knows the directory.
    let reported = node.runtime.block_on(node.manager.take_assignments());
    assert_eq!(reported, BTreeMap::from([((id_of(7), 0), Uuid::from_u128(1))]));
    node.manager.recreated_logs_reported(&recreated).unwrap();
    assert!(node.manager.recreated_logs().is_empty(), "a recreated log is reported only once");
    node.manager.set_strays_aside();
    node.delete(7);
    node.lead(8, 0).unwrap();
    assert!(node.manager.recreated_logs().is_empty(), "a new topic's log does not count as recreated");
}

#[test]
fn a_log_that_is_unavailable_at_one_startup_is_not_lost_at_the_next() {
    let (disk, node, _) = start_leader(&[], 1);
    node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
    drop(node);
    let is_complete = |epoch| {
        let node = start(&disk, &[]);
        let replica = node.lead(7, epoch).unwrap();
        assert!(node.manager.recreated_logs().is_empty(), "{epoch}");
        assert_eq!(end_of(&replica), 1);
    };
    // Its directory cannot be used for a while.
    assert!(start_on(Arc::new(disk.clone()), &[], Some("/a")).lead(7, 1).is_none());
    is_complete(2);
    // The log was being moved to another directory, and the controller knew that.
    disk.rename(Path::new("/a/t-0"), Path::new("/a/t-0.1-future")).unwrap();
    is_complete(3);
    is_complete(4);
}

#[test]
fn an_unreported_lost_log_is_reported_after_a_restart() {
    let disk = disk();
    drop(start(&disk, &[]).lead(7, 0).unwrap());
    // The log's directory is unusable while the other losses are reported.
    let node = start_on(Arc::new(disk.clone()), &[], Some("/a"));
    assert!(node.lead(7, 1).is_none());
    node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
    drop(node);
    let node = start(&disk, &[]);
    node.lead(7, 2).unwrap();
    let recreated = node.manager.recreated_logs();
    assert_eq!(recreated.len(), 1);
    disk.fail_at(disk.ops(), ErrorKind::Other);
    assert!(node.manager.recreated_logs_reported(&recreated).is_err());
    disk.calm();
    assert_eq!(node.manager.recreated_logs(), recreated, "the log is reported again after the disk error");
    node.manager.recreated_logs_reported(&recreated).unwrap();
    drop(node);
    let node = start(&disk, &[]);
    node.lead(7, 3).unwrap();
    assert!(node.manager.recreated_logs().is_empty());
}

#[test]
fn a_recreated_log_that_cannot_be_opened_is_reported() {
    let disk = disk();
    drop(start(&disk, &[]).lead(7, 0).unwrap());
    let node = start(&disk, &[]);
    disk.set_descriptors(Some(0));
    assert!(node.lead_for(&[1, 2], "t", 7, 1, 1).is_none());
    let key = (id_of(7), 0);
    assert_eq!(node.manager.recreated_logs(), BTreeSet::from([key]));
    let reported = node.runtime.block_on(node.manager.take_assignments());
    assert_eq!(reported, BTreeMap::from([(key, DIRECTORY_LOST)]));
}

#[test]
fn a_log_that_cannot_be_opened_may_be_lost_until_the_controller_knows() {
    let (disk, node, _) = start_leader(&[], 0);
    node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
    drop(node);
    let node = start(&disk, &[]);
    disk.set_descriptors(Some(0));
    assert!(node.lead_for(&[1, 2], "t", 7, 1, 1).is_none());
    assert!(node.manager.recreated_logs().is_empty());
    assert!(!node.manager.are_losses_reported());
    node.manager.assignments_reported(&node.runtime.block_on(node.manager.take_assignments()), Default::default());
    assert!(node.manager.are_losses_reported());
}

/// Returns a disk with one record of a topic in `/a`, and two in `/b`, which got the replica while `/a` was offline.
fn disk_with_two_copies() -> SimStorage {
    let disk = disk();
    let node = start(&disk, &[]);
    node.append(&node.lead_in(7, 0, 1).unwrap()).unwrap();
    drop(node);
    let node = start_on(Arc::new(disk.clone()), &[], Some("/a"));
    node.manager.set_strays_aside();
    let replica = node.lead_in(7, 1, 0).unwrap();
    assert!((0..2).all(|_| node.append(&replica).is_ok()));
    disk
}

#[test]
fn of_two_copies_the_assigned_one_is_served_and_the_other_becomes_a_stray() {
    for (assigned, other, end_offset) in [(1, "/b", 1), (2, "/a", 2)] {
        let disk = disk_with_two_copies();
        let node = start(&disk, &[]);
        assert_eq!(node.lead_in(7, 2, assigned).unwrap().view().log.log_end_offset, end_offset);
        let kinds: Vec<_> = scan_log_dir(&disk, Path::new(other)).unwrap().logs.iter().map(|it| it.name.kind).collect();
        assert_eq!(kinds, [DirKind::Stray]);
    }
}

#[test]
fn two_copies_stay_untouched_and_offline_if_the_metadata_names_neither() {
    let disk = disk_with_two_copies();
    for (dir, broker_epoch) in DIRS.into_iter().zip(1..) {
        checkpoints::write_clean_shutdown(&disk, Path::new(dir), broker_epoch).unwrap();
    }
    let node = start(&disk, &[]);
    assert!(node.lead_in(7, 2, 0).is_none());
    node.manager.set_strays_aside();
    assert_eq!(node.manager.why_absent(id_of(7), 0), KafkaError::KafkaStorageError);
    node.manager.shut_down(1);
    for dir in DIRS.map(Path::new) {
        assert!(disk.exists(&dir.join("t-0")) && !disk.exists(&dir.join(".kafka_cleanshutdown")), "{dir:?}");
    }
}

#[test]
fn both_copies_of_a_partition_that_is_not_assigned_become_strays() {
    let disk = disk_with_two_copies();
    start(&disk, &[]).manager.set_strays_aside();
    let logs = DIRS.iter().flat_map(|dir| scan_log_dir(&disk, Path::new(dir)).unwrap().logs);
    assert_eq!(Vec::from_iter(logs.map(|log| log.name.kind)), [DirKind::Stray; 2]);
}

#[test]
fn an_obsolete_copy_is_neither_served_nor_replaced_while_the_current_one_may_be_offline() {
    // The topic is the same or a later one. The assignment names the offline directory, or is `DIRECTORY_LOST`.
    for (topic_id, assigned, is_served) in [(7, 0x500, false), (8, 0x500, false), (8, 2, false), (7, 0, true)] {
        let disk = disk();
        drop(start(&disk, &[]).lead_in(7, 0, 1).unwrap());
        let node = start_on(Arc::new(disk.clone()), &[], Some("/b"));
        assert_eq!(node.lead_in(topic_id, 1, assigned).is_some(), is_served);
        node.manager.set_strays_aside();
        assert_eq!(node.lead_in(topic_id, 2, assigned).is_some(), is_served, "also after a change of the metadata");
        assert_eq!(node.manager.assignments.waiting.lock().is_empty(), !is_served);
        let logs = scan_log_dir(&disk, Path::new("/a")).unwrap().logs;
        assert_eq!(Vec::from_iter(logs.iter().map(|log| log.name.kind)), [DirKind::Live]);
    }
}

#[test]
fn an_outdated_directory_assignment_is_corrected() {
    let disk = disk();
    drop(start(&disk, &[]).lead(7, 0).unwrap());
    let node = start(&disk, &[]);
    let correction_for = |epoch, directory: Uuid| {
        node.lead_for(&[1, 2], "t", 7, epoch, directory.as_u128());
        node.manager.assignments.waiting.lock().remove(&(id_of(7), 0))
    };
    let directory = Uuid::from_u128(1);
    disk.set_descriptors(Some(0));
    assert_eq!(correction_for(1, directory), Some(DIRECTORY_LOST));
    assert_eq!(correction_for(2, DIRECTORY_LOST), None);
    assert_eq!(correction_for(3, directory), Some(DIRECTORY_LOST));
    disk.set_descriptors(None);
    assert_eq!(correction_for(4, DIRECTORY_LOST), Some(directory));
    assert_eq!(correction_for(5, directory), None);
    assert_eq!(correction_for(6, DIRECTORY_LOST), Some(directory));
}

#[test]
fn a_log_that_is_set_aside_after_startup_is_reported() {
    let (disk, node, _) = start_leader(&[], 1);
    node.manager.recreated_logs_reported(&node.manager.recreated_logs()).unwrap();
    drop(node);
    // A power failure has lost the topic id.
    disk.remove_file(Path::new("/a/t-0/partition.metadata")).unwrap();
    let node = start(&disk, &[]);
    disk.set_descriptors(Some(0));
    assert!(node.lead(7, 1).is_none());
    disk.set_descriptors(None);
    node.manager.set_strays_aside();
    assert_eq!(end_of(&node.lead(7, 2).unwrap()), 0);
    assert_eq!(node.manager.recreated_logs(), BTreeSet::from([(id_of(7), 0)]));
}

#[test]
fn the_log_of_an_earlier_topic_of_that_name_is_set_aside() {
    for lost_id in [false, true] {
        let (disk, node, _) = start_leader(&[], 1);
        drop(node);
        if lost_id {
            // A power failure can leave the topic id file empty.
            disk.write_atomically(Path::new("/a/t-0/partition.metadata"), b"").unwrap();
        }
        // The node was killed after the topic was deleted and recreated in the metadata, before its directory was
        // renamed.
        let node = start(&disk, &[]);
        let replica = node.lead(8, 0).unwrap();
        assert_eq!(end_of(&replica), 0);
        node.append(&replica).unwrap();
        let names = names(&disk, "/a");
        assert_eq!(names.len(), 2, "{names:?}");
        assert!(names.iter().any(|n| n == "t-0") && names.iter().any(|n| n.ends_with("-stray")), "{names:?}");
    }
}

#[test]
fn a_recreated_topic_does_not_inherit_the_deleted_logs_state() {
    let first_offsets = |renames: bool| {
        let (disk, node, replica) = start_leader(&[], 3);
        replica.with_partition(|partition, _| partition.log_mut().increment_log_start_offset(3).unwrap());
        node.manager.checkpoint_log_starts();
        node.manager.checkpoint_recovery_points();
        node.manager.checkpoint_high_watermarks();
        if renames {
            node.delete(7);
        } else {
            // The process ends before it has carried out what the metadata says.
            drop(node);
        }
        let node = start(&disk, &[]);
        node.append(&node.lead(8, 0).unwrap()).unwrap();
        drop(node);
        let node = start(&disk, &[]);
        let view = node.lead(8, 1).unwrap().view();
        (view.log.log_start_offset, view.log.log_end_offset)
    };
    assert_eq!(first_offsets(true), (0, 1));
    assert_eq!(first_offsets(false), (0, 1));
}

#[test]
fn checkpoints_include_a_log_that_is_being_opened() {
    let (disk, node, replica) = start_leader(&[], 3);
    replica.with_partition(|partition, _| partition.log_mut().increment_log_start_offset(2).unwrap());
    node.manager.shut_down(1);
    drop(node);
    let busy = Arc::new(Busy { disk: disk.clone(), manager: OnceLock::new() });
    let node = start_on(busy.clone(), &[], None);
    busy.manager.set(Arc::downgrade(&node.manager)).unwrap();
    let name = ("t".to_owned(), 0);
    let known = || {
        let read = |checkpoint| checkpoints::read(&disk, Path::new("/a"), checkpoint).unwrap().get(&name).copied();
        [checkpoints::LOG_START_OFFSET, checkpoints::RECOVERY_POINT, checkpoints::REPLICATION_OFFSET].map(read)
    };
    assert_eq!(known(), [Some(2), Some(3), Some(3)]);
    node.lead(7, 1).unwrap();
    assert_eq!(known(), [Some(2), Some(3), Some(3)]);
}

#[test]
fn a_topic_is_recreated_once_there_is_disk_space_to_forget_the_old_one() {
    for killed in [false, true] {
        let (disk, mut node, replica) = start_leader(&[], 3);
        replica.with_partition(|partition, _| partition.log_mut().increment_log_start_offset(3).unwrap());
        node.manager.checkpoint_log_starts();
        disk.set_capacity(Some(disk.used()));
        node.delete(7);
        if killed {
            drop(node);
            node = start(&disk, &[]);
        }
        assert!(node.lead(8, 0).is_none());
        disk.set_capacity(None);
        assert!(node.manager.probe_directories());
        node.append(&node.lead(8, 0).unwrap()).unwrap();
        drop(node);
        let node = start(&disk, &[]);
        let view = node.lead(8, 1).unwrap().view();
        assert_eq!((view.log.log_start_offset, view.log.log_end_offset), (0, 1), "killed: {killed}");
    }
}

#[test]
fn a_recreated_topic_inherits_no_state_after_a_deletion_ran_out_of_descriptors() {
    for made_without in [false, true] {
        let (disk, node, replica) = start_leader(&[], 3);
        replica.with_partition(|partition, _| partition.log_mut().increment_log_start_offset(3).unwrap());
        node.manager.checkpoint_log_starts();
        disk.set_descriptors(Some(0));
        node.delete(7);
        if made_without {
            assert!(node.lead(8, 0).is_none());
            node.runtime.block_on(node.manager.wait_for_transient_failure());
            assert!(node.manager.probe_directories(), "the failed log is due for a retry");
        }
        disk.set_descriptors(None);
        node.append(&node.lead(8, 0).unwrap()).unwrap();
        drop(node);
        let view = start(&disk, &[]).lead(8, 1).unwrap().view();
        assert_eq!(
            (view.log.log_start_offset, view.log.log_end_offset),
            (0, 1),
            "first created without descriptors: {made_without}"
        );
    }
}

#[test]
fn a_stop_is_clean_with_more_logs_than_the_process_can_open() {
    let disk = disk();
    let node = start(&disk, &[]);
    for topic_id in 100..500 {
        node.lead_named(&format!("t{topic_id}"), topic_id, 0, 1).unwrap();
    }
    disk.set_open_max(Some(200));
    node.manager.shut_down(1);
    assert!(disk.exists(Path::new("/a/.kafka_cleanshutdown")));
}

#[test]
fn a_truncation_that_runs_out_of_descriptors_needs_no_restart() {
    let (disk, node, replica) = start_leader(&[], 3);
    disk.set_descriptors(Some(0));
    let cut = |replica: &Replica| {
        replica.with_partition(|partition, now| {
            partition.log_mut().release_idle();
            partition.log_mut().set_high_watermark(1);
            partition.log_mut().truncate_to(1, now)
        })
    };
    assert!(cut(&replica).is_err());
    node.runtime.block_on(node.manager.wait_for_transient_failure());
    assert!(node.manager.get(replica.topic_id, 0).is_none());
    assert!(node.lead(7, 1).is_none(), "the log cannot be reopened without descriptors");
    disk.set_descriptors(None);
    assert!(node.manager.probe_directories(), "the failed log is due for a retry");
    let replica = node.lead(7, 2).unwrap();
    cut(&replica).unwrap();
    // A log is never truncated during an epoch in which it leads.
    let replica = node.lead(7, 3).unwrap();
    node.append(&replica).unwrap();
    assert_eq!(replica.view().log.log_end_offset, 2);
}

#[test]
fn a_scan_that_runs_out_of_descriptors_does_not_make_a_log_uncleanable() {
    let (disk, node, replica) =
        start_leader(&["log.cleanup.policy=compact", "log.cleaner.max.compaction.lag.ms=100000000"], 0);
    for _ in 0..2 {
        node.append(&replica).unwrap();
        replica.with_partition(|partition, now| partition.log_mut().roll(None, now)).unwrap();
    }
    replica.with_partition(|partition, _| partition.log_mut().release_idle());
    disk.set_descriptors(Some(0));
    let found = cleaner::look(&node.manager);
    assert!(matches!(found, Look::Nothing { again: true }), "{found:?}");
    disk.set_descriptors(None);
    let found = cleaner::look(&node.manager);
    assert!(matches!(found, Look::Clean(_)), "{found:?}");
}

/// The cleaned copy would be as large as the log, and the disk has less free space than that.
#[test]
fn a_log_too_large_to_clean_in_the_free_space_does_not_block_others() {
    let disk = disk();
    let node = start(&disk, &["log.cleanup.policy=compact"]);
    let fill = |topic: &str, id: u128, keys: usize| {
        let replica = node.lead_named(topic, id, 0, 1).unwrap();
        for _ in 0..2 {
            for i in 0..100 {
                let key = (i % keys).to_string();
                let batch =
                    BatchBuilder::new(0).append_kv(1, Some(key.as_bytes()), Some(&[b'v'; 200])).build().unwrap();
                let batches = [AppendBatch::new(&batch).unwrap()];
                replica.with_partition(|partition, now| {
                    partition.log_mut().append_as_leader(&batches, AppendOrigin::Client, 0, now).unwrap();
                    let end = partition.log().log_end_offset();
                    partition.log_mut().set_high_watermark(end);
                });
            }
            replica.with_partition(|partition, now| partition.log_mut().roll(None, now)).unwrap();
        }
        replica
    };
    let clean = || match cleaner::look(&node.manager) {
        Look::Clean(job) => job.run(&node.manager),
        found @ Look::Nothing { .. } => panic!("{found:?}"),
    };
    fill("small", 8, 1);
    assert!(clean());
    // A part of the small one is clean, so the large one is the dirtiest.
    let (large, small) = (fill("large", 7, 100), fill("small", 8, 1));
    let sizes = || [&large, &small].map(|replica| replica.view().log.size());
    let before = sizes();
    for _ in 0..2 {
        // Each round gets the same free space, however much the previous one has freed.
        disk.set_capacity(Some(disk.used() + 5_000));
        clean();
    }
    let after = sizes();
    assert!(after[0] == before[0] && after[1] < before[1] / 10, "{before:?}, {after:?}");
    disk.set_capacity(None);
    assert!(clean());
    assert!(sizes()[0] < before[0]);
}

#[test]
fn a_log_that_was_closed_cleanly_and_cannot_be_opened_is_still_clean() {
    let (disk, node, _) = start_leader(&[], 1);
    node.manager.shut_down(1);
    drop(node);
    let node = start(&disk, &[]);
    disk.set_descriptors(Some(0));
    assert!(node.lead(7, 1).is_none());
    disk.set_descriptors(None);
    node.manager.shut_down(1);
    assert!(disk.exists(Path::new("/a/.kafka_cleanshutdown")));
}

#[test]
fn abandoned_logs_are_neither_sealed_nor_marked_as_clean() {
    let stop_with = |stop: fn(&ReplicaManager)| {
        let (disk, node, replica) = start_leader(&[], 3);
        stop(&node.manager);
        let dir = Path::new(DIRS[node.manager.directories.index_of(replica.directory())]);
        let has_snapshot = disk.read_dir(&dir.join("t-0")).unwrap().iter().any(|it| it.name.ends_with(".snapshot"));
        [has_snapshot, disk.exists(&dir.join(".kafka_cleanshutdown"))]
    };
    assert_eq!(stop_with(|manager| manager.shut_down(1)), [true, true]);
    assert_eq!(stop_with(ReplicaManager::abandon), [false, false]);
}

#[test]
fn only_one_of_several_future_logs_is_resumed() {
    let (disk, node, _) = start_leader(&[], 1);
    node.manager.shut_down(1);
    drop(node);
    for name in ["/a/t-0.1-future", "/b/t-0.2-future", "/b/t-0.3-future"] {
        disk.create_dir_all(Path::new(name)).unwrap();
    }
    let node = start(&disk, &[]);
    node.lead(7, 1).unwrap();
    let left = |dir| names(&disk, dir).into_iter().filter(|name| name.ends_with("-future")).count();
    assert_eq!((left("/a"), left("/b"), node.manager.future_replicas().len()), (0, 1, 1));
}

#[test]
fn a_log_that_cannot_be_opened_stays_where_it_is_until_it_can() {
    let disk = disk();
    spoil(&disk, "/b");
    let node = start(&disk, &[]);
    assert!(node.lead(7, 0).is_none());
    assert_eq!(node.manager.why_absent(id_of(7), 0), KafkaError::KafkaStorageError);
    node.manager.set_strays_aside();
    assert!(node.lead(7, 1).is_none(), "the log is not recreated in the other directory");
    assert!(names(&disk, "/a").is_empty());
    disk.remove_dir_all(Path::new("/b/t-0/00000000000000000000.log")).unwrap();
    let replica = node.lead(7, 2).unwrap();
    node.append(&replica).unwrap();
    assert_eq!((names(&disk, "/a").len(), names(&disk, "/b")), (0, vec!["t-0".to_owned()]));
}

#[test]
fn a_directory_with_a_log_that_could_not_be_opened_was_not_closed_cleanly() {
    let disk = disk();
    spoil(&disk, "/b");
    let of_checkpoint = Offsets::from([(("t".to_owned(), 0), 5)]);
    checkpoints::write(&disk, Path::new("/b"), checkpoints::REPLICATION_OFFSET, &of_checkpoint).unwrap();
    let node = start(&disk, &[]);
    assert!(node.lead(7, 0).is_none());
    node.manager.shut_down(1);
    assert!(disk.exists(Path::new("/a/.kafka_cleanshutdown")));
    assert!(!disk.exists(Path::new("/b/.kafka_cleanshutdown")));
    let kept = checkpoints::read(&disk, Path::new("/b"), checkpoints::REPLICATION_OFFSET).unwrap();
    assert_eq!(kept, of_checkpoint, "the unopened log keeps its checkpoint entry");
}

#[test]
fn a_stop_before_metadata_has_come_leaves_the_logs_as_they_were() {
    for is_clean in [false, true] {
        let (disk, node, _) = start_leader(&[], 1);
        if is_clean {
            node.manager.shut_down(1);
        }
        drop(node);
        // The node is killed while it waits for its controller. The next run stops cleanly at the same point.
        drop(start(&disk, &[]));
        start(&disk, &[]).manager.shut_down(1);
        assert_eq!(disk.exists(Path::new("/a/.kafka_cleanshutdown")), is_clean);
    }
}

#[test]
fn a_truncation_that_does_not_reach_the_disk_takes_the_directory_offline() {
    let mut failed = 0;
    for at in 0..30 {
        let (disk, node, replica) = start_leader(&[], 3);
        replica.follow(2, 1);
        let position = replica.fetch_position().unwrap();
        disk.fail_at(disk.ops() + at, ErrorKind::Other);
        node.manager.truncate(&[(Arc::clone(&replica), position, 1)]);
        if replica.with_partition(|partition, _| partition.log().is_offline()) {
            failed += 1;
            assert!(node.manager.directories().is_offline(0), "operation {at}");
        }
    }
    assert!(failed > 1, "{failed}");
}

#[test]
fn a_topic_whose_log_could_not_be_opened_can_be_deleted_and_recreated() {
    let disk = disk();
    spoil(&disk, "/a");
    let node = start(&disk, &[]);
    assert!(node.lead(7, 0).is_none());
    node.delete(7);
    assert!(names(&disk, "/a").iter().all(|n| n.ends_with("-delete")), "{:?}", names(&disk, "/a"));
    node.append(&node.lead(8, 0).unwrap()).unwrap();
}

#[test]
fn a_coordinator_is_notified_when_fewer_replicas_are_enough() {
    let disk = disk();
    let node = start(&disk, &["min.insync.replicas=2"]);
    let replica = node.lead_for(&[1, 2], CONSUMER_OFFSETS_TOPIC, 7, 0, 1).unwrap();
    node.append(&replica).unwrap();
    assert_eq!(replica.view().log.high_watermark, 0);
    let mut settings = (*replica.settings()).clone();
    settings.min_insync_replicas = 1;
    let (report, reported) = std::sync::mpsc::channel();
    node.manager.effects.on_coordinator_replicated(move |key| _ = report.send(key));
    replica.configure(settings);
    assert_eq!(replica.view().log.high_watermark, 1);
    assert_eq!(reported.recv_timeout(std::time::Duration::from_secs(120)), Ok((replica.topic_id, 0)));
}

#[test]
fn nothing_is_appended_to_a_log_that_is_deleted_or_closed() {
    let (disk, node, replica) = start_leader(&[], 1);
    node.delete(7);
    assert!(node.append(&replica).is_err());
    let replica = node.lead(8, 0).unwrap();
    node.manager.shut_down(1);
    assert!(node.append(&replica).is_err());
    assert!(disk.exists(Path::new("/a/.kafka_cleanshutdown")));
}

#[test]
fn after_a_failed_sync_the_replica_is_out_of_service_until_a_restart() {
    // For any of these errors, the next sync would succeed without reporting the lost data.
    for reason in [ErrorKind::Other, ErrorKind::OutOfMemory, ErrorKind::StorageFull] {
        after_a_failed_sync(reason);
    }
}

fn after_a_failed_sync(reason: ErrorKind) {
    let (disk, node, replica) = start_leader(&["log.flush.interval.messages=1"], 1);
    // Let the write of the batch succeed, and fail the sync that follows it.
    disk.fail_at(disk.ops() + 1, reason);
    assert!(node.append(&replica).is_err(), "{reason}");
    while node.manager.get(id_of(7), 0).is_some() {
        std::thread::yield_now();
    }
    assert_eq!(node.manager.why_absent(id_of(7), 0), KafkaError::KafkaStorageError);
    assert!(node.lead(7, 1).is_none(), "a later leader epoch does not bring it back");
    node.manager.shut_down(1);
    assert!(!disk.exists(Path::new("/a/.kafka_cleanshutdown")));
    drop(node);
    assert!(start(&disk, &[]).lead(7, 2).is_some());
}

#[test]
fn records_appended_after_a_truncation_are_dirty() {
    let (disk, node, replica) = start_leader(&["log.cleanup.policy=compact"], 0);
    for _ in 0..2 {
        (0..4).for_each(|_| _ = node.append(&replica).unwrap());
        replica.with_partition(|partition, now| partition.log_mut().roll(None, now)).unwrap();
    }
    let log = &replica.view().log;
    let candidate = Candidate::of(log, &log_config(&replica.settings()), None, i64::MAX).unwrap();
    let begin = |log: &mut Log, now| log.begin_cleaning(candidate, CleanerConfig::default(), 1, now);
    let mut cleaning = replica.with_partition(|partition, now| begin(partition.log_mut(), now)).unwrap().unwrap();
    loop {
        cleaning.work(&mut |_| true).unwrap();
        if replica.with_partition(|partition, now| cleaning.advance(partition.log_mut(), now)).unwrap() {
            break;
        }
    }
    let known = || {
        let on_disk = checkpoints::read(&disk, Path::new("/a"), checkpoints::CLEANER_OFFSET).unwrap();
        (node.manager.cleaner.cleaned_up_to("t", 0), on_disk[&("t".to_owned(), 0)])
    };
    node.manager.set_cleaned(&replica, cleaning.end_offset(), Some(&cleaning.abort_flag()));
    assert_eq!(known(), (8, 8));
    replica.follow(2, 1);
    let position = replica.fetch_position().unwrap();
    node.manager.truncate(&[(Arc::clone(&replica), position, 6)]);
    let end = end_of(&replica);
    assert!(end <= 6 && known().0 <= end && known().1 <= end, "{end}, {:?}", known());
    // The cleaner reports its result only after the truncation.
    node.manager.set_cleaned(&replica, cleaning.end_offset(), Some(&cleaning.abort_flag()));
    assert!(known().0 <= end && known().1 <= end, "{end}, {:?}", known());
}

#[test]
fn with_flush_messages_1_an_acknowledged_record_survives_a_power_cut_at_any_moment() {
    let mut rejected = 0;
    for (seed, coordinator) in (0..24).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (disk, node, replica) = start_leader(&["log.flush.interval.messages=1"], 1);
        disk.stop_at(disk.ops() + seed % 6);
        let mut acknowledged = 1;
        for _ in 0..4 {
            let result = if coordinator { replica.append_now(None, work).0 } else { node.append(&replica) };
            match result {
                Ok(info) => acknowledged = info.last_offset + 1,
                Err(_) => rejected += 1,
            }
        }
        drop(node);
        disk.crash(&mut Rng::from_seed(seed));
        let replica = start(&disk, &[]).lead(7, 1).unwrap();
        assert!(end_of(&replica) >= acknowledged, "seed {seed}: {} < {acknowledged}", end_of(&replica));
    }
    assert!(rejected > 0, "no append was interrupted by a power failure");
}

#[test]
fn a_coordinators_record_is_synced_later_if_the_process_is_out_of_descriptors() {
    let mut put_off = 0;
    for left in 0..8 {
        let (disk, _node, replica) = start_leader(&["log.flush.interval.messages=1"], 0);
        // The first sync of a log opens its directory.
        disk.set_descriptors(Some(left));
        let (result, high_watermark) = replica.append_now(None, work);
        disk.calm();
        assert!(replica.is_leader(), "{left} descriptors");
        let end = i64::from(result.is_ok());
        assert_eq!(end_of(&replica), end, "{left} descriptors: a refused record is not in the log");
        put_off += end - high_watermark;
        while replica.view().log.high_watermark < end {
            std::thread::yield_now();
        }
        assert_eq!(replica.with_partition(|partition, _| partition.log().flushed_end_offset()), end);
    }
    assert!(put_off > 0, "no sync has lacked a descriptor");
}

#[test]
fn flush_messages_holds_back_the_acknowledgement_that_it_concerns_only() {
    let (disk, node, replica) = start_leader(&["log.flush.interval.messages=3"], 0);
    let flushed = || replica.with_partition(|partition, _| partition.log().recovery_point());
    node.append(&replica).unwrap();
    node.append(&replica).unwrap();
    assert_eq!(flushed(), 0);
    node.append(&replica).unwrap();
    assert_eq!(flushed(), 3);
    // The segment file exists and can be opened.
    assert!(disk.open(Path::new("/a/t-0/00000000000000000000.log"), OpenMode::Read).is_ok());
}

#[test]
fn above_the_limit_the_partition_with_most_producers_evicts_the_longest_idle() {
    let disk = disk();
    let node = start(&disk, &[]);
    let [calm, busy] = [("calm", 7), ("busy", 8)].map(|(name, id)| node.lead_named(name, id, 0, 1).unwrap());
    let write = |replica: &Replica, id, sequence, is_transactional| {
        let mut builder = BatchBuilder::new(0);
        builder.producer(id, 0, sequence).transactional(is_transactional).append_kv(1, None, Some(b"v"));
        let batches = vec![AppendBatch::new(&builder.build().unwrap()).unwrap()];
        replica.append_now(None, |token| PartitionAppend { batches: batches.into(), ..work(token) }).0.unwrap();
    };
    let known = |replica: &Replica| -> Vec<i64> {
        replica.with_partition(|partition, _| partition.log().producers().map(|it| it.producer_id).collect())
    };
    (0..20).for_each(|id| write(&calm, id, 0, false));
    (0..80).for_each(|id| write(&busy, id, 0, id == 0));
    write(&busy, 1, 1, false);
    // The bound is 100 in these tests, and 90 are kept.
    write(&busy, 80, 0, false);
    while known(&busy).len() > 80 {
        std::thread::yield_now();
    }
    assert_eq!(known(&busy), [0, 1].into_iter().chain(13..=80).collect::<Vec<_>>());
    assert_eq!(known(&calm).len(), 20);
}

#[test]
fn a_new_log_is_created_in_the_directory_that_the_controller_assigned() {
    for (directory, path) in [(1, "/a"), (2, "/b"), (77, "/a")] {
        let disk = disk();
        let node = start(&disk, &[]);
        node.lead_in(7, 0, directory).unwrap();
        assert_eq!(names(&disk, path), ["t-0"], "{directory}");
    }
}

#[test]
fn only_the_invalid_override_is_ignored_and_no_records_are_deleted() {
    let of = |pairs: &[(&str, &str)]| -> TopicOverrides {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    };
    let current = TopicRules::default();
    // Topics of earlier releases may have this value. The minimum segment size is now one megabyte.
    let small = [("segment.bytes", "500000"), ("cleanup.policy", "compact"), ("retention.ms", "-1")];
    assert_eq!(valid_overrides(of(&small), current), of(&small[1..]));
    let everything = of(&[("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")]);
    assert_eq!(valid_overrides(of(&[("retention.ms", "x"), ("retention.bytes", "5")]), current), everything);
    // Kafka 3.6 rejects only the first of these.
    let older = TopicRules::of(ottla_config::strict::Strictness::of_release(Some("3.6")));
    let mixed = [("flush.messages", "0"), ("segment.bytes", "200"), ("message.timestamp.difference.max.ms", "5")];
    assert_eq!(valid_overrides(of(&mixed), older), of(&mixed[1..]));
}

#[test]
fn the_log_of_a_topic_that_is_merely_missing_in_the_metadata_is_kept() {
    let (disk, node, _) = start_leader(&["log.segment.delete.delay.ms=0"], 1);
    let deletes = vec![(id_of(7), Arc::from("t"), 0)];
    let missing = LocalReplicaChanges { deletes, keeps_data: true, ..LocalReplicaChanges::default() };
    node.manager.apply(&missing, &MetadataImage::empty());
    assert!(node.manager.get(id_of(7), 0).is_none());
    let kept = names(&disk, "/a").into_iter().find(|name| name.ends_with("-stray")).unwrap();
    let segment = Path::new("/a").join(kept).join("00000000000000000000.log");
    assert!(!disk.read(&segment).unwrap().is_empty());
    // A new topic with the same name starts with an empty log.
    assert_eq!(end_of(&node.lead(8, 0).unwrap()), 0);
    assert!(disk.exists(&segment));
}

#[test]
fn a_deletion_whose_rename_fails_is_completed_before_the_name_is_reused() {
    for directory in [1, 2] {
        let (disk, node, _) = start_leader(&[], 1);
        disk.fail_at(disk.ops(), ErrorKind::Interrupted);
        node.delete(7);
        assert_eq!(names(&disk, "/a"), ["t-0"]);
        assert!(node.lead_in(8, 0, directory).is_none());
        assert!(node.manager.probe_directories(), "the new log is due for a retry");
        assert!(matches!(&names(&disk, "/a")[..], [name] if name.ends_with("-delete")));
        let replica = node.lead_in(8, 0, directory).unwrap();
        assert_eq!(end_of(&replica), 0);
        node.manager.probe_directories();
        assert!(disk.exists(&node.manager.path_of(&replica)));
    }
}

#[test]
fn a_deletion_spares_a_directory_whose_owner_cannot_be_read() {
    let (disk, node, _) = start_leader(&[], 1);
    // Two topics share a path, as they do on a file system that ignores case.
    let known = KnownLog { is_new: true, ..KnownLog::default() };
    let failed = FailedLog { topic: "t".into(), known, was_open: false, is_shortage: false };
    node.manager.failed.write().insert((id_of(8), 0), failed);
    disk.set_descriptors(Some(0));
    node.delete(8);
    disk.set_descriptors(None);
    node.manager.probe_directories();
    assert_eq!(names(&disk, "/a"), ["t-0"]);
}
