//! The disk space and the memory that compaction needs.

use super::*;
use ottla_disk::Space;
use ottla_record::batch::BatchHeader;
use ottla_storage::log::{LogConfig, LogSnapshot, ReadError};
use std::sync::atomic::{AtomicU64, Ordering};

const SEGMENT_BYTES: u64 = 20_000;
const COMPACT: &str = "log.cleanup.policy=compact";

/// A volume with a margin of one segment. Files that are deleted but open use space, as on a real disk.
#[derive(Debug)]
struct Volume {
    disk: SimStorage,
    capacity: AtomicU64,
    /// The highest use at any measurement. The cleaner measures after each write.
    peak: AtomicU64,
}

impl Volume {
    fn new() -> Arc<Volume> {
        Arc::new(Volume { disk: disk(), capacity: AtomicU64::new(u64::MAX), peak: AtomicU64::new(0) })
    }

    fn leave_free(&self, segments: u64) {
        self.capacity.store(self.disk.allocated() + segments * SEGMENT_BYTES, Ordering::Relaxed);
    }
}

impl Storage for Volume {
    forward_to_disk!();

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.read_dir(path)
    }

    fn space(&self, _: &Path) -> io::Result<Space> {
        let used = self.disk.allocated();
        self.peak.fetch_max(used, Ordering::Relaxed);
        let usable_bytes = self.capacity.load(Ordering::Relaxed).saturating_sub(used);
        Ok(Space { total_bytes: 8 * SEGMENT_BYTES, usable_bytes, ..Space::default() })
    }
}

/// Adds a closed segment with a single batch.
fn add_segment(replica: &Replica, keys: impl IntoIterator<Item = u64>, value: &[u8]) {
    let mut batch = BatchBuilder::new(0);
    for key in keys {
        batch.append_kv(1, Some(&key.to_be_bytes()), Some(value));
    }
    let batches = [AppendBatch::new(&batch.build().unwrap()).unwrap()];
    replica.with_partition(|partition, now| {
        let log = partition.log_mut();
        log.set_config(LogConfig { segment_bytes: SEGMENT_BYTES as u32, ..log.config().clone() });
        log.append_as_leader(&batches, AppendOrigin::Client, 0, now).unwrap();
        log.set_high_watermark(log.log_end_offset());
        log.roll(None, now).unwrap();
        // A flush in the background would hold files open at unpredictable times.
        drop(log.take_effects());
    });
}

/// Adds full segments from which compaction removes nothing.
fn add_live_segments(replica: &Replica, count: u64) {
    (0..count).for_each(|key| add_segment(replica, [key], &[0; SEGMENT_BYTES as usize - 100]));
}

/// Cleans until no log is due, and returns the number of passes.
fn clean(node: &NodeRun) -> usize {
    let mut passes = 0;
    while let Look::Clean(job) = cleaner::look(&node.manager) {
        assert!(job.run(&node.manager));
        passes += 1;
    }
    passes
}

fn first_batch(log: &LogSnapshot) -> Result<BatchHeader, ReadError> {
    Ok(BatchHeader::parse(&log.read(0, 1, i64::MAX, true)?.read_all()?).unwrap())
}

#[test]
fn a_log_of_any_length_is_compacted_in_the_space_of_a_few_segments() {
    for segments in [5, 50] {
        let volume = Volume::new();
        let node = start_on(volume.clone(), &[COMPACT], None);
        let replica = node.lead(7, 0).unwrap();
        add_live_segments(&replica, segments);
        let stale = replica.view();
        let before = volume.disk.allocated();
        volume.leave_free(4);
        assert_eq!(clean(&node), 1);
        let extra = volume.peak.load(Ordering::Relaxed) - before;
        assert!((SEGMENT_BYTES / 2..3 * SEGMENT_BYTES).contains(&extra), "{extra} bytes for {segments} segments");

        stale.log.examine(&first_batch(&stale.log).unwrap_err());
        node.manager.note_findings(&replica);
        assert!(replica.view().log.lost.is_empty());
        assert_eq!(replica.read_log(&stale.log, first_batch).unwrap().base_offset, 0);
    }
}

#[test]
fn compaction_removes_a_deleted_topic_early_only_if_it_needs_the_space() {
    for (free_segments, is_kept) in [(100, true), (2, false)] {
        let volume = Volume::new();
        let node = start_on(volume.clone(), &[COMPACT], None);
        let deleted = node.lead(7, 0).unwrap();
        add_live_segments(&deleted, 4);
        node.delete(7);
        add_live_segments(&node.lead_named("other", 8, 0, 1).unwrap(), 2);
        volume.leave_free(free_segments);
        assert_eq!(clean(&node), 1);
        let entries = volume.read_dir(Path::new("/a")).unwrap();
        assert_eq!(entries.iter().any(|entry| entry.name.ends_with("-delete")), is_kept);
        assert_eq!(volume.disk.allocated(), volume.disk.used());
    }
}

#[test]
fn a_batch_with_more_keys_than_fit_is_compacted_completely_in_several_passes() {
    let node = start(&disk(), &[COMPACT]);
    let nine_keys = CleanerConfig { dedupe_buffer_bytes: 240, load_factor: 0.9 };
    node.manager.cleaner.settings.send_modify(|settings| settings.bounds = nine_keys);
    let replica = node.lead(7, 0).unwrap();
    add_segment(&replica, (0..50).chain(0..50), b"value");
    assert_eq!(clean(&node), 12);
    assert_eq!(first_batch(&replica.view().log).unwrap().record_count, 50);
    assert_eq!((node.manager.cleaner.cleaned_up_to("t", 0), node.manager.compaction_bytes_used()), (100, 0));
}

#[test]
fn the_memory_limit_covers_the_maps_and_buffers_of_all_threads() {
    let threads_and_mib = |overrides: &[&str]| {
        let settings = *start(&disk(), overrides).manager.cleaner.settings.borrow();
        (settings.threads, settings.bounds.dedupe_buffer_bytes >> 20)
    };
    let (limit, threads) = ("memory.limit.bytes=134217728", "log.cleaner.threads=8");
    assert_eq!(threads_and_mib(&[threads]), (8, 16));
    assert_eq!(threads_and_mib(&[limit]), (1, 12));
    assert_eq!(threads_and_mib(&[limit, threads]), (2, 4));
    assert_eq!(threads_and_mib(&[limit, threads, "log.cleaner.dedupe.buffer.size=67108864"]), (8, 8));
}

#[test]
fn a_view_of_a_failed_replica_does_not_read_a_new_topic_with_the_same_name() {
    let node = start(&disk(), &[]);
    let replica = node.lead(7, 0).unwrap();
    add_segment(&replica, [1], b"old");
    replica.with_partition(|partition, _| partition.log_mut().release_idle());
    let stale = replica.view();
    node.manager.fail(&replica, &"the test has failed it");
    node.delete(7);
    add_segment(&node.lead(8, 0).unwrap(), [1], b"new");
    assert!(matches!(replica.read_log(&stale.log, first_batch), Err(ReadError::Storage(_))));
}

#[test]
fn a_move_that_waits_for_disk_space_reports_it_and_ends_when_there_is_some() {
    let volume = Volume::new();
    let first = start_on(volume.clone(), &[COMPACT], None);
    add_live_segments(&first.lead(7, 0).unwrap(), 1);
    first.manager.shut_down(1);
    drop(first);
    volume.create_dir_all(Path::new("/b/t-0.1-future")).unwrap();
    volume.leave_free(4);
    let node = start_on(volume.clone(), &[COMPACT], None);
    let replica = node.lead(7, 1).unwrap();
    let this = Arc::clone(&node.manager.moves.moves.lock()[&(id_of(7), 0)]);
    node.runtime.spawn(crate::replica::moves::run(Arc::clone(&node.manager)));
    let wait_for = |what: &str, is_done: &dyn Fn() -> bool| {
        let pause = || std::thread::sleep(std::time::Duration::from_millis(10));
        assert!((0..6_000).inspect(|_| pause()).any(|_| is_done()), "timed out waiting for {what}");
    };
    wait_for("the report", &|| this.has_waited_for_space.load(Ordering::Acquire));
    assert_eq!(node.manager.path_of(&replica), Path::new("/a/t-0"));
    volume.leave_free(1_000);
    wait_for("the move", &|| node.manager.path_of(&replica) == Path::new("/b/t-0"));
}
