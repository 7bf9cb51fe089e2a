//! Counts the descriptors and bytes that a log uses at two sizes.

use super::{EPOCH, now, offsets};
use crate::log::cleaner::{Candidate, CleanError, CleanerConfig};
use crate::log::*;
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::BatchBuilder;
use std::path::Path;

const CACHED_FILES: u64 = 4;

fn open(disk: &SimStorage, params: OpenParams) -> Log {
    open_with_cache(disk, params, FileCache::new(CACHED_FILES as usize))
}

fn open_with_cache(disk: &SimStorage, params: OpenParams, cache: FileCache) -> Log {
    let config = LogConfig { index_interval_bytes: 1, compact: true, retention_ms: 1000, ..LogConfig::default() };
    let params = OpenParams { file_cache: Arc::new(cache), ..params };
    let mut log = Log::open(Arc::new(disk.clone()), Path::new("/logs/topic-0"), config, params, now(0)).unwrap();
    log.set_high_watermark(log.log_end_offset());
    log
}

fn restart(disk: &SimStorage, mut log: Log) -> Log {
    log.close_clean(now(1)).unwrap();
    open(disk, OpenParams { recovery_point: log.recovery_point(), ..OpenParams::default() })
}

/// Appends a record, always with the same key. `producer` holds the producer id and the sequence.
fn put(log: &mut Log, producer: Option<(i64, i32)>, value: &[u8]) -> AppendInfo {
    let mut builder = BatchBuilder::new(0);
    if let Some((id, sequence)) = producer {
        builder.producer(id, 0, sequence);
    }
    builder.append_kv(now(0).wall_ms, Some(b"key"), Some(value));
    let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
    let info = log.append_as_leader(&[batch], AppendOrigin::Client, EPOCH, now(1)).unwrap();
    log.set_high_watermark(log.log_end_offset());
    info
}

fn add_segments(log: &mut Log, count: i64) {
    for _ in 0..count {
        put(log, None, b"first");
        put(log, None, b"second");
        log.roll(None, now(1)).unwrap();
    }
}

fn compact(log: &mut Log) {
    let candidate = Candidate::of(&log.snapshot(), log.config(), None, now(1).wall_ms).unwrap();
    let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now(1)).unwrap().unwrap();
    loop {
        cleaning.work(&mut |_| true).unwrap();
        if cleaning.advance(log, now(1)).unwrap() {
            break;
        }
    }
}

fn remove_deleted(log: &mut Log) {
    for effect in log.take_effects() {
        if let LogEffect::DeleteFiles { paths, .. } = effect {
            paths.iter().for_each(|path| log.files.storage.remove_file(path).unwrap());
        }
    }
}

#[test]
fn deleted_files_free_their_space_while_a_view_and_an_upload_refer_to_them() {
    let deletions: [fn(&mut Log); 4] = [
        compact,
        |log| assert_eq!(log.delete_old_segments(now(10_000)).unwrap(), 3),
        |log| log.truncate_fully_and_start_at(0, None, now(1)).unwrap(),
        |log| log.remove_replica(Uuid::from_u128(7), "deleted").unwrap(),
    ];
    for delete in deletions {
        let disk = SimStorage::new();
        let mut log = open(&disk, OpenParams { topic_id: Some(Uuid::from_u128(7)), ..OpenParams::default() });
        add_segments(&mut log, 3);
        log.tail.clear();
        let view = log.snapshot();
        let upload = view.data_of(&view.closed_segments(0).next().unwrap()).unwrap();
        let read = || view.read(0, 1, 1, true).map(|plan| plan.read_all().unwrap());
        let original = read().unwrap();
        assert!(!view.is_outdated());

        delete(&mut log);
        assert_eq!(read().unwrap(), original, "the files are readable until they are removed");
        upload.log.read_exact_at(&mut [0], 0).unwrap();
        remove_deleted(&mut log);
        if log.dir().ends_with("deleted") {
            disk.remove_dir_all(&log.dir()).unwrap();
        }
        assert_eq!(disk.allocated(), disk.used());
        assert!(matches!(read(), Err(ReadError::Storage(error)) if error.impact() == Impact::Log));
        assert!(upload.log.read_exact_at(&mut [0], 0).is_err());
        view.examine(&read().unwrap_err());
        log.note_findings().unwrap();
        assert!(view.is_outdated() && log.lost().is_empty());
    }
}

#[test]
fn any_number_of_segments_needs_the_same_few_descriptors() {
    for segments in [15, 150] {
        let disk = SimStorage::new();
        disk.set_open_max(Some(CACHED_FILES + 10));
        let mut log = open(&disk, OpenParams::default());
        // No flush runs, as if the disk were slow.
        add_segments(&mut log, segments);
        assert_eq!(log.take_effects().len() as i64, segments);
        drop(log);
        let recovered = open(&disk, OpenParams { clean_shutdown: false, ..OpenParams::default() });
        let mut log = restart(&disk, recovered);
        for offset in 0..2 * segments {
            let plan = log.snapshot().read(offset, 1, i64::MAX, true).unwrap();
            assert_eq!(offsets(&plan.read_all().unwrap()), [(offset, offset)]);
        }
        assert!(disk.open_files() <= CACHED_FILES);
        let mut scrub = log.begin_scrub(ScrubScope::All);
        while scrub.step(&log.snapshot(), 1 << 20).unwrap().is_some() {}

        let mut expiring = open(&disk.fork(), OpenParams { recovery_point: 2 * segments, ..OpenParams::default() });
        assert_eq!(expiring.delete_old_segments(now(10_000)).unwrap() as i64, segments);
        compact(&mut log);
        assert_eq!(log.snapshot().segment_count(), 2);
    }
}

#[test]
fn a_flush_closes_the_segments_that_were_rolled() {
    let disk = SimStorage::new();
    let mut log = open(&disk, OpenParams::default());
    add_segments(&mut log, 3);
    log.flush_request(i64::MAX).unwrap().unwrap().run().unwrap();
    assert_eq!(disk.open_files(), 1);
}

#[test]
fn a_queued_flush_neither_copies_nor_repeats_the_work_of_earlier_ones() {
    let [few, many] = [10, 100].map(|segments| {
        let disk = SimStorage::new();
        let mut log = open(&disk, OpenParams::default());
        add_segments(&mut log, segments);
        let references = Arc::strong_count(&log.segments[0]) + Arc::weak_count(&log.segments[0]);
        let mut syncs_max = 0;
        for effect in log.take_effects() {
            let LogEffect::Flush(request) = effect else { continue };
            let before = disk.syncs();
            request.run().unwrap();
            log.on_flushed(request.token(), now(1));
            syncs_max = syncs_max.max(disk.syncs() - before);
        }
        assert_eq!(log.recovery_point(), 2 * segments);
        (references, syncs_max)
    });
    assert_eq!(few, many);
}

#[test]
fn a_flush_covers_the_segments_of_dropped_requests_also_after_a_truncation() {
    for seed in 0..8 {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new("/logs")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let mut log = open_with_cache(&disk, OpenParams::default(), FileCache::default());
        add_segments(&mut log, 5);
        log.truncate_to(4, now(1)).unwrap();
        add_segments(&mut log, 3);
        let Some(LogEffect::Flush(last)) = log.take_effects().pop() else { panic!("no flush") };
        last.run().unwrap();
        assert_eq!(disk.open_files(), 1, "each closed segment was synced and closed");
        drop(log);
        disk.crash(&mut Rng::from_seed(seed));
        let log = open(&disk, OpenParams { clean_shutdown: false, ..OpenParams::default() });
        assert_eq!((log.log_end_offset(), log.lost().count()), (10, 0));
    }
}

#[test]
fn unflushed_segments_that_were_kept_aside_survive_a_power_cut() {
    for seed in 0..8 {
        let disk = SimStorage::new();
        let mut log = open_with_cache(&disk, OpenParams::default(), FileCache::default());
        disk.sync_dir(Path::new("/")).unwrap();
        disk.sync_dir(Path::new("/logs")).unwrap();
        add_segments(&mut log, 3);
        put(&mut log, None, b"active");
        let size = log.size();
        assert!(log.truncate_keeping_aside(0, now(1)).unwrap());
        let files = Arc::clone(&log.files);
        drop(log);
        disk.crash(&mut Rng::from_seed(seed));
        assert_eq!(integrity::salvage::aside_bytes(&files), size);
    }
}

#[test]
fn a_flush_still_belongs_to_its_log_after_a_truncation() {
    let mut log = open(&SimStorage::new(), OpenParams::default());
    add_segments(&mut log, 3);
    let Some(LogEffect::Flush(request)) = log.take_effects().pop() else { panic!("no flush") };
    log.truncate_to(3, now(1)).unwrap();
    assert!(log.is_current(request.token()), "its failure must take the log offline");
    request.run().expect("files that the truncation removed are no failure");
    let other = open(&SimStorage::new(), OpenParams { rng: Rng::from_seed(99), ..OpenParams::default() });
    assert!(!other.is_current(request.token()));
}

#[test]
fn keeping_any_number_of_segments_aside_needs_the_same_few_descriptors() {
    for segments in [15, 150] {
        let disk = SimStorage::new();
        disk.set_open_max(Some(CACHED_FILES + 10));
        let mut log = open(&disk, OpenParams::default());
        add_segments(&mut log, segments);
        let size = log.size();
        assert!(log.truncate_keeping_aside(1, now(1)).unwrap());
        assert_eq!(log.log_end_offset(), 1);
        assert_eq!(log.size() + integrity::salvage::aside_bytes(&log.files), size);
    }
}

#[test]
fn an_old_view_never_reads_a_later_segment_with_the_same_name() {
    let disk = SimStorage::new();
    let mut log = open(&disk, OpenParams::default());
    add_segments(&mut log, 1);
    let view = log.snapshot();
    let read = || view.read(0, 1, 1, true).map(|plan| plan.read_all().unwrap());
    let original = read().unwrap();
    log.truncate_fully_and_start_at(0, None, now(1)).unwrap();
    assert_eq!(read().unwrap(), original);
    put(&mut log, None, b"other");
    put(&mut log, None, b"record");
    log.truncate_fully_and_start_at(0, None, now(1)).unwrap();
    assert!(matches!(read(), Err(ReadError::Storage(_))));
}

#[test]
fn a_cleaning_that_loses_its_files_to_a_truncation_reports_no_corruption() {
    let disk = SimStorage::new();
    let mut log = open(&disk, OpenParams::default());
    add_segments(&mut log, 3);
    let view = log.snapshot();
    let candidate = Candidate::of(&view, log.config(), None, now(1).wall_ms).unwrap();
    let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now(1)).unwrap().unwrap();
    cleaning.work(&mut |_| true).unwrap();
    assert!(!cleaning.advance(&mut log, now(1)).unwrap());
    // The first pause comes at the end of the first segment, before the second one is opened.
    let result = cleaning.work(&mut |_| {
        log.truncate_fully_and_start_at(100, None, now(1)).unwrap();
        remove_deleted(&mut log);
        true
    });
    assert!(matches!(result, Err(CleanError::Aborted)), "{result:?}");
}

#[test]
fn a_clean_startup_reads_no_more_of_a_longer_log() {
    let [short, long] = [30, 300].map(|batches| {
        let disk = SimStorage::new();
        let mut log = open(&disk, OpenParams::default());
        (0..6).for_each(|sequence| _ = put(&mut log, Some((7, sequence)), b"goes silent"));
        (0..batches).for_each(|sequence| _ = put(&mut log, Some((8, sequence)), &[0; 1000]));
        let before = disk.bytes_read();
        let mut log = restart(&disk, log);
        let read = disk.bytes_read() - before;
        assert!((1..6).all(|sequence| put(&mut log, Some((7, sequence)), b"goes silent").duplicate));
        read
    });
    assert_eq!(short, long);
}

#[test]
fn retries_are_recognised_when_their_batches_are_removed_after_a_restart() {
    let expire = |log: &mut Log| assert_eq!(log.delete_old_segments(now(10_000)).unwrap(), 1);
    for remove in [compact as fn(&mut Log), expire] {
        let disk = SimStorage::new();
        let mut log = open(&disk, OpenParams::default());
        (0..6).for_each(|sequence| _ = put(&mut log, Some((7, sequence)), b"value"));
        let mut log = restart(&disk, log);
        // These bytes do not count towards the distance from the log's end.
        (0..10).for_each(|_| _ = put(&mut log, None, &vec![0; 500_000]));
        log.roll(None, now(1)).unwrap();
        remove(&mut log);
        for sequence in 1..6 {
            assert_eq!(put(&mut log, Some((7, sequence)), b"value").first_offset, i64::from(sequence));
        }
    }
}

#[test]
fn a_roll_writes_one_line_of_the_manifest() {
    let [few, many] = [10, 100].map(|segments| {
        let disk = SimStorage::new();
        let mut log = open(&disk, OpenParams::default());
        log.note_isr_membership(IsrMembership { partition_epoch: 1, end_offset: 0 });
        add_segments(&mut log, segments);
        let before = disk.bytes_written();
        add_segments(&mut log, 1);
        let written = disk.bytes_written() - before;
        log.update_manifest();
        assert_eq!(disk.bytes_written() - before, written, "the file is the same as a rewritten one");
        let bytes = log.files.storage.read(&log.files.path(integrity::manifest::MANIFEST)).unwrap();
        assert_eq!(integrity::manifest::Listing::parse(&bytes).segments.len() as i64, segments + 1);
        written
    });
    assert!(many < few + 10, "{few} and {many} bytes");
}
