//! The work on one log neither grows with the number of other logs nor waits for other directories.

use super::*;
use ottla_storage::log_manager::Checkpoint;
use std::sync::atomic::Ordering;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Creates partitions that the controller has assigned to no directory.
fn create(node: &NodeRun, topic: &str, id: u128, partitions: i32) -> Vec<Arc<Replica>> {
    let topic_id = id_of(id);
    let leader = |index| LocalPartition { topic: topic.into(), topic_id, index, partition: registration(&[1], 0, 0) };
    let changes = LocalReplicaChanges { leaders: (0..partitions).map(leader).collect(), ..Default::default() };
    node.manager.apply(&changes, &MetadataImage::empty());
    (0..partitions).map(|index| node.manager.get(topic_id, index).unwrap()).collect()
}

#[test]
fn logs_that_are_created_in_parallel_are_spread_evenly() {
    for half in [10, 100] {
        let disk = disk();
        let node = start(&disk, &[]);
        node.lead(7, 0).unwrap();
        create(&node, "many", 8, 2 * half as i32 - 1);
        assert_eq!(DIRS.map(|dir| names(&disk, dir).len()), [half, half]);
        node.delete(7);
        assert_eq!(node.manager.replica_counts(), [half - 1, half]);
    }
}

#[test]
fn recovery_uses_all_cores_unless_the_number_of_threads_is_set() {
    let threads = |overrides: &[&str]| start(&disk(), overrides).manager.recovery_threads.load(Ordering::Relaxed);
    assert!(threads(&[]) >= std::thread::available_parallelism().unwrap().get().max(3));
    assert_eq!(threads(&["num.recovery.threads.per.data.dir=2"]), 2);
    assert_eq!(threads(&["memory.limit.bytes=16777216"]), 1);
    assert_eq!(threads(&["memory.limit.bytes=16777216", "num.recovery.threads.per.data.dir=2"]), 2);
}

/// Runs `work` while the partitions of `replicas` are locked, as they are by a write that hangs.
fn while_locked(replicas: &[Arc<Replica>], work: &dyn Fn()) {
    match replicas {
        [] => work(),
        [first, rest @ ..] => first.with_partition(|_, _| while_locked(rest, work)),
    }
}

#[test]
fn a_timed_flush_locks_no_other_partition() {
    for others in [3, 30] {
        let node = start(&disk(), &["log.flush.interval.ms=1"]);
        let written = node.lead(7, 0).unwrap();
        while_locked(&create(&node, "idle", 8, others), &|| {
            let mut changes = node.manager.changes();
            for end in 1..=3 {
                node.append(&written).unwrap();
                while written.with_partition(|partition, _| partition.log().flushed_end_offset()) < end {
                    let changed =
                        node.runtime.block_on(async { ottla_net::time::timeout(TIMEOUT, changes.wait()).await });
                    assert!(changed.is_ok(), "record {end} is not flushed");
                }
            }
        });
    }
}

#[test]
fn idle_logs_ask_for_their_flush_only_when_the_disk_is_free() {
    let node = start(&disk(), &["log.retention.ms=-1"]);
    let resumed = node.lead_named("resumed", 7, 0, 1).unwrap();
    let idle = node.lead_named("idle", 8, 0, 1).unwrap();
    let flushed_end = |replica: &Replica| replica.with_partition(|partition, _| partition.log().flushed_end_offset());
    node.append(&resumed).unwrap();
    node.append(&idle).unwrap();
    let permits = node.manager.effects.sync_permits(Some(idle.directory()));
    let count = permits.available_permits() as u32;
    let busy = permits.try_acquire_many(count).unwrap();
    (0..2).for_each(|_| node.manager.check_retention(0));
    node.append(&resumed).unwrap();

    let mut changes = node.manager.changes();
    drop(busy);
    while flushed_end(&idle) == 0 {
        let changed = node.runtime.block_on(async { ottla_net::time::timeout(TIMEOUT, changes.wait()).await });
        assert!(changed.is_ok(), "the idle log is not flushed");
    }
    let _drained = node.runtime.block_on(permits.acquire_many(count)).unwrap();
    assert_eq!(flushed_end(&resumed), 0);
}

#[test]
fn a_directory_that_hangs_in_a_checkpoint_does_not_delay_another() {
    let disk = disk();
    let node = Arc::new(start(&disk, &[]));
    let hung = node.lead(7, 0).unwrap();
    node.manager.has_applied_first_image.store(true, Ordering::Relaxed);
    let _checkpoints = node.manager.logs([0]);
    while_locked(&[hung], &|| {
        let (node, (done, is_done)) = (Arc::clone(&node), std::sync::mpsc::channel());
        std::thread::spawn(move || {
            node.append(&node.lead_named("other", 8, 0, 2).unwrap()).unwrap();
            node.manager.checkpoint_in(1, &Checkpoint::ALL);
            node.manager.check_retention(1);
            done.send(()).unwrap();
        });
        is_done.recv_timeout(TIMEOUT).unwrap();
    });
    let written = checkpoints::read(&disk, Path::new("/b"), checkpoints::REPLICATION_OFFSET).unwrap();
    assert_eq!(written, Offsets::from([(("other".to_owned(), 0), 1)]));
}

#[test]
fn one_scan_serves_all_logs_that_are_due_for_compaction() {
    for count in [4, 40] {
        let disk = disk();
        let node = start(&disk, &["log.cleanup.policy=compact", "log.cleaner.backoff.ms=3600000"]);
        for replica in create(&node, "state", 8, count) {
            node.append(&replica).unwrap();
            replica.with_partition(|partition, now| partition.log_mut().roll(None, now)).unwrap();
        }
        for _ in 0..count {
            let Look::Clean(job) = cleaner::look(&node.manager) else { panic!("a log is still dirty") };
            assert!(job.run(&node.manager));
        }
        assert_eq!(node.manager.cleaner.backlog.lock().scans, 1);
        assert!(matches!(cleaner::look(&node.manager), Look::Nothing { .. }));
        for dir in DIRS {
            let cleaned = checkpoints::read(&disk, Path::new(dir), checkpoints::CLEANER_OFFSET).unwrap();
            assert_eq!(cleaned.len() as i32, count / 2);
        }
    }
}
