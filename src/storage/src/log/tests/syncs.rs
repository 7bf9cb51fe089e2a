//! A failed sync is final, and no file with unsynced records is closed.

use super::{EPOCH, batch, now};
use crate::log::repair::Replacement;
use crate::log::*;
use ottla_config::topic::Tiering;
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::BatchBuilder;
use std::io::ErrorKind;
use std::sync::Weak;

fn open(config: LogConfig, file_cache: FileCache) -> (SimStorage, Log) {
    let disk = SimStorage::new();
    let params = OpenParams { file_cache: Arc::new(file_cache), is_replicated: true, ..OpenParams::default() };
    let config = LogConfig { retention_ms: -1, ..config };
    let log = Log::open(Arc::new(disk.clone()), "/topic-0".as_ref(), config, params, now(0)).unwrap();
    (disk, log)
}

/// Appends a record, and returns the handle through which it was written.
fn put(log: &mut Log) -> Weak<dyn File> {
    log.append_as_leader(&[batch(1, 10, now(0).wall_ms)], AppendOrigin::Client, EPOCH, now(1)).unwrap();
    Arc::downgrade(log.active.file.as_ref().unwrap())
}

fn add_segment(log: &mut Log) -> Weak<dyn File> {
    let file = put(log);
    log.roll(None, now(1)).unwrap();
    file
}

fn is_open(file: &Weak<dyn File>) -> bool {
    file.strong_count() > 0
}

fn run_flushes(log: &mut Log) {
    for effect in log.take_effects() {
        if let LogEffect::Flush(request) = effect {
            request.run().unwrap();
            log.on_flushed(request.token(), now(1));
        }
    }
}

/// Runs everything that closes files in the background.
fn close_unused_files(log: &mut Log) {
    let mut scrub = log.begin_scrub(ScrubScope::All);
    while scrub.step(&log.snapshot(), 1 << 20).unwrap().is_some() {}
    (0..2).for_each(|_| assert_eq!(log.delete_old_segments(now(2)).unwrap(), 0));
}

/// Runs `act` once for each of its syncs, and lets that sync fail with ENOSPC. Passes the outcome to `check`.
fn fail_each_sync<T>(
    prepare: impl Fn() -> (SimStorage, T),
    act: impl Fn(&mut T) -> Result<(), LogError>,
    check: impl Fn(&mut T, &StorageError),
) {
    let mut syncs_seen = 0;
    for op in 0.. {
        // Stopping the disk after the operation shows whether it is a sync.
        let (disk, mut state) = prepare();
        let before = disk.syncs();
        disk.stop_at(disk.ops() + op + 1);
        let _ = act(&mut state);
        if disk.syncs() - before > syncs_seen {
            syncs_seen += 1;
            let (disk, mut state) = prepare();
            disk.fail_at(disk.ops() + op, ErrorKind::StorageFull);
            let error = act(&mut state).unwrap_err();
            check(&mut state, error.storage().unwrap());
        }
        if !disk.is_stopped() {
            break;
        }
    }
    assert!(syncs_seen > 0);
}

fn assert_is_final(log: &mut Log, error: &StorageError) {
    assert_eq!(error.impact(), Impact::Directory, "{error}");
    assert!(log.is_offline() && !log.may_reopen(), "{error}");
}

#[test]
fn a_full_disk_in_a_sync_of_a_truncation_is_final() {
    let prepare = || {
        let (disk, mut log) = open(LogConfig::default(), FileCache::default());
        put(&mut log);
        add_segment(&mut log);
        (disk, log)
    };
    let truncate = |log: &mut Log| log.truncate_to(1, now(1)).and_then(|_| Ok(log.sync_truncation()?));
    fail_each_sync(prepare, truncate, |log, error| {
        assert_is_final(log, error);
        assert!(log.sync_truncation().is_err() && log.sync_half_truncation().is_err());
    });
}

#[test]
fn no_flush_succeeds_after_another_has_failed() {
    let (disk, mut log) = open(LogConfig::default(), FileCache::default());
    put(&mut log);
    let [first, second] = [(); 2].map(|()| log.flush_request(1).unwrap().unwrap());
    disk.fail_at(disk.ops(), ErrorKind::StorageFull);
    assert!(first.run().is_err() && second.run().is_err() && log.close_clean(now(1)).is_err());
    assert_eq!(log.recovery_point(), 0);
}

#[test]
fn a_rolled_file_stays_open_until_it_is_synced_or_deleted() {
    let (disk, mut log) = open(LogConfig::default(), FileCache::default());
    let syncs = disk.syncs();
    // These segments have more files than the cache keeps.
    let files = Vec::from_iter((0..10).map(|_| add_segment(&mut log)));
    close_unused_files(&mut log);
    assert!(files.iter().all(is_open) && disk.syncs() == syncs);

    let _view = log.snapshot();
    log.set_high_watermark(10);
    log.increment_log_start_offset(1).unwrap();
    assert_eq!(log.delete_old_segments(now(2)).unwrap(), 1);
    assert!(!is_open(&files[0]) && is_open(&files[1]));
    run_flushes(&mut log);
    assert!(!files.iter().any(is_open));
}

#[test]
fn a_segment_that_was_flushed_before_its_roll_is_closed_too() {
    let (_, mut log) = open(LogConfig { flush_messages: 1, ..LogConfig::default() }, FileCache::default());
    let file = put(&mut log);
    run_flushes(&mut log);
    log.roll(None, now(1)).unwrap();
    assert!(is_open(&file));
    run_flushes(&mut log);
    assert!(!is_open(&file));
}

#[test]
fn a_roll_syncs_the_segment_if_too_many_wait_for_their_flush() {
    let prepare = || {
        let (disk, mut log) = open(LogConfig::default(), FileCache::new(4));
        add_segment(&mut log);
        put(&mut log);
        (disk, log)
    };
    fail_each_sync(prepare, |log| Ok(log.roll(None, now(1))?), assert_is_final);

    let (disk, mut log) = prepare();
    run_flushes(&mut log);
    let syncs = disk.syncs();
    log.roll(None, now(1)).unwrap();
    assert_eq!(disk.syncs(), syncs);
}

#[test]
fn a_timed_roll_is_postponed_while_too_many_other_logs_wait_for_their_flush() {
    let (disk, mut log) = open(LogConfig { segment_ms: 10, ..LogConfig::default() }, FileCache::new(4));
    let append_late = |log: &mut Log| {
        log.append_as_leader(&[batch(1, 10, now(0).wall_ms + 100)], AppendOrigin::Client, EPOCH, now(100)).unwrap();
        (log.active_segment_base_offset(), disk.syncs())
    };
    put(&mut log);
    let syncs = disk.syncs();
    let of_another_log = log.files.cache.try_hold().unwrap();
    assert_eq!(append_late(&mut log), (0, syncs));
    drop(of_another_log);
    assert_eq!(append_late(&mut log), (2, syncs));
}

#[test]
fn a_restart_deletes_the_records_that_fill_the_disk() {
    let (disk, mut log) = open(LogConfig::default(), FileCache::new(4));
    let files = [add_segment(&mut log), put(&mut log)];
    disk.set_capacity(Some(disk.used()));
    log.truncate_fully_and_start_at(9, None, now(1)).unwrap();
    assert!(!files.iter().any(is_open) && !log.is_offline());
    assert_eq!((log.size(), log.log_end_offset()), (0, 9));
}

#[test]
fn an_idle_log_is_flushed_before_its_file_is_closed() {
    let (disk, mut log) = open(LogConfig::default(), FileCache::default());
    let file = put(&mut log);
    log.flush_if_idle().unwrap();
    assert!(log.take_effects().is_empty(), "the log is not idle yet");
    close_unused_files(&mut log);
    assert!(is_open(&file));
    log.flush_if_idle().unwrap();
    run_flushes(&mut log);
    close_unused_files(&mut log);
    assert_eq!((log.recovery_point(), disk.open_files()), (1, 0));
}

/// Returns a tiered log whose first segment is uploaded and due for deletion, but not flushed.
fn uploaded_but_unflushed() -> (SimStorage, Log) {
    let tiering =
        Tiering { copies: true, local_retention_ms: -1, local_retention_bytes: 0, copy_lag_ms: 0, copy_lag_bytes: 0 };
    let (disk, mut log) = open(LogConfig { tiering: Some(tiering), ..LogConfig::default() }, FileCache::default());
    add_segment(&mut log);
    disk.sync_dir(&log.dir()).unwrap();
    log.set_high_watermark(1);
    log.set_copied_end(1);
    (disk, log)
}

#[test]
fn the_recovery_point_passes_deleted_segments_only_after_their_directory_is_synced() {
    let delete = |log: &mut Log| log.delete_old_segments(now(2)).map(drop);
    fail_each_sync(uploaded_but_unflushed, delete, |log, error| {
        assert_is_final(log, error);
        assert_eq!(log.recovery_point(), 0);
    });

    let mut interrupted = 0;
    for descriptors in 0.. {
        let (disk, mut log) = uploaded_but_unflushed();
        disk.set_descriptors(Some(descriptors));
        if delete(&mut log).is_ok() {
            break;
        }
        disk.calm();
        interrupted += log.local_start_offset();
        assert_eq!(log.recovery_point(), 0);
        delete(&mut log).unwrap();
        assert_eq!(log.recovery_point(), 1);
    }
    assert!(interrupted > 0);
}

/// Returns a compacted log with one unflushed record, and an unwritten copy with `segments` segments to replace it.
fn begin_repair(segments: i64) -> (SimStorage, Log, Replacement) {
    let (disk, mut log) = open(LogConfig::default(), FileCache::default());
    put(&mut log);
    log.set_config(LogConfig { compact: true, segment_bytes: 100, ..log.config().clone() });
    let mut patch = log.begin_patch(0).unwrap();
    for offset in 0..segments {
        let mut builder = BatchBuilder::new(offset);
        builder.partition_leader_epoch(EPOCH).append_kv(now(0).wall_ms, Some(b"key"), Some(b"value"));
        log.add_to_patch(&mut patch, &builder.build().unwrap(), EPOCH, segments).unwrap();
    }
    let replacement = log.begin_replacement(patch, now(1)).unwrap();
    (disk, log, replacement)
}

#[test]
fn a_repair_closes_its_segments_only_after_their_sync() {
    let [few, many] = [5, 50].map(|segments| {
        let (disk, _log, _replacement) = begin_repair(segments);
        (disk.open_files(), disk.syncs())
    });
    assert_eq!(many, (few.0, few.1 + 45));
}

#[test]
fn a_copy_whose_sync_has_failed_cannot_be_synced_again() {
    let prepare = || {
        let (disk, _, replacement) = begin_repair(2);
        (disk, replacement)
    };
    fail_each_sync(prepare, Replacement::write, |replacement, _| assert!(replacement.write().is_err()));
}

#[test]
fn a_full_disk_in_a_sync_that_completes_a_repair_is_final() {
    let prepare = || {
        let (disk, log, mut replacement) = begin_repair(1);
        replacement.write().unwrap();
        (disk, (log, Some(replacement)))
    };
    fail_each_sync(
        prepare,
        |(log, replacement)| log.apply_replacement(replacement.take().unwrap(), now(1)).map(drop),
        |(log, _), error| assert_is_final(log, error),
    );
}

#[test]
fn a_flush_from_before_a_repair_still_belongs_to_the_log() {
    let (_, mut log, mut replacement) = begin_repair(1);
    let request = log.flush_request(1).unwrap().unwrap();
    replacement.write().unwrap();
    assert!(log.apply_replacement(replacement, now(1)).unwrap());
    assert!(log.is_current(request.token()), "its failure must take the log offline");
}
