//! Kills a replica at every disk operation of each ordinary change of its log. The disk is healthy, so the next startup
//! must report no loss and set nothing aside. Moves between directories are tested in `moving`.

use super::loss::{assert_no_alarm, compact};
use super::{EPOCH, now};
use crate::log::producers::encode_snapshot;
use crate::log::*;
use crate::log_manager::KnownLog;
use bytes::Bytes;
use ottla_config::topic::Tiering;
use ottla_disk::SimStorage;
use ottla_record::batch::BatchBuilder;
use std::ops::Range;
use std::path::Path;

const DIR: &str = "/logs/topic-0";
/// The log has four segments of three records each.
const END: i64 = 12;

fn plain() -> LogConfig {
    LogConfig { index_interval_bytes: 1, retention_ms: -1, ..LogConfig::default() }
}

fn compacted() -> LogConfig {
    LogConfig { compact: true, delete: false, ..plain() }
}

fn tiered() -> LogConfig {
    let tiering =
        Tiering { copies: true, local_retention_ms: -1, local_retention_bytes: 1, copy_lag_ms: 0, copy_lag_bytes: 0 };
    LogConfig { tiering: Some(tiering), ..plain() }
}

/// Returns a leader's batches with these offsets. All have the same key.
fn fetched(offsets: impl IntoIterator<Item = i64>) -> Bytes {
    let batches = offsets.into_iter().flat_map(|offset| {
        let mut builder = BatchBuilder::new(offset);
        builder.partition_leader_epoch(EPOCH).append_kv(now(0).wall_ms, Some(b"key"), Some(b"value"));
        builder.build().unwrap()
    });
    batches.collect()
}

fn open(disk: &SimStorage, config: &LogConfig, known: KnownLog) -> Log {
    let params = OpenParams { is_replicated: true, ..OpenParams::default() };
    let opened = known.open(Arc::new(disk.clone()), Path::new(DIR), Uuid::from_u128(7), config.clone(), params, now(1));
    let mut log = opened.unwrap();
    log.serve_as_replica();
    log
}

/// Kills the process at each disk operation of `change`, which returns whether it has succeeded. The checkpoints record
/// the offsets `checkpointed` as synced and committed. Returns the local offsets after an uninterrupted change.
fn kill_at_every_operation(config: &LogConfig, checkpointed: Range<i64>, change: fn(&mut Log) -> bool) -> Range<i64> {
    let filled = SimStorage::new();
    let mut log = open(&filled, config, KnownLog::default());
    for base in (0..END).step_by(3) {
        log.roll(None, now(1)).unwrap();
        log.append_as_follower(&fetched(base..base + 3), EPOCH, now(1)).unwrap();
    }
    log.close_clean(now(1)).unwrap();
    drop(log);
    let Range { start, end } = checkpointed;
    let known = KnownLog { log_start_offset: start, recovery_point: end, high_watermark: end, ..KnownLog::default() };
    let mut operation = 0;
    loop {
        let disk = filled.fork();
        let mut log = open(&disk, config, known);
        disk.stop_at(disk.ops() + operation);
        let has_succeeded = change(&mut log) && remove_deleted_files(&disk, &mut log);
        let is_over = !disk.is_stopped();
        drop(log);
        disk.kill();
        assert!(!known.is_emptied(&disk, Path::new(DIR)), "operation {operation}");
        let mut log = open(&disk, config, known);
        assert!(!known.is_truncated(&log), "operation {operation}");
        assert_no_alarm(&mut log);
        if is_over {
            assert!(has_succeeded && operation > 0);
            return log.local_start_offset()..log.log_end_offset();
        }
        operation += 1;
    }
}

fn remove_deleted_files(disk: &SimStorage, log: &mut Log) -> bool {
    log.take_effects().into_iter().all(|effect| match effect {
        LogEffect::DeleteFiles { paths, .. } => paths.iter().all(|path| files::remove_if_exists(disk, path).is_ok()),
        LogEffect::Flush(_) => true,
    })
}

#[test]
fn a_kill_during_a_restart_at_the_leaders_start_raises_no_alarm() {
    for config in [plain(), tiered()] {
        let restart = |log: &mut Log| log.truncate_fully_and_start_at(20, None, now(2)).is_ok();
        assert_eq!(kill_at_every_operation(&config, 0..END, restart), 20..20);
    }
    let within_a_batch = |log: &mut Log| log.truncate_fully_and_start_at(END - 1, Some(END), now(2)).is_ok();
    assert_eq!(kill_at_every_operation(&plain(), END..END, within_a_batch), END..END);
}

#[test]
fn a_kill_during_a_restart_after_the_remote_segments_raises_no_alarm() {
    let restart = |log: &mut Log| {
        let epochs = EpochCache::clone(&log.epochs);
        log.start_after_remote(0..20, epochs, &encode_snapshot(std::iter::empty()), now(2)).is_ok()
    };
    assert_eq!(kill_at_every_operation(&tiered(), 0..END, restart), 20..20);
}

#[test]
fn a_kill_during_a_truncation_raises_no_alarm() {
    for config in [plain(), compacted()] {
        assert_eq!(kill_at_every_operation(&config, 0..2, |log| log.truncate_to(2, now(2)).is_ok()), 0..2);
    }
}

#[test]
fn a_kill_while_old_segments_are_deleted_raises_no_alarm() {
    fn delete(log: &mut Log) -> bool {
        log.delete_old_segments(now(1000)).is_ok()
    }
    assert_eq!(kill_at_every_operation(&LogConfig { retention_ms: 1, ..plain() }, 0..END, delete), END..END);
    let delete_records = |log: &mut Log| log.increment_log_start_offset(6).is_ok() && delete(log);
    assert_eq!(kill_at_every_operation(&plain(), 0..END, delete_records), 6..END);
    let delete_uploaded = |log: &mut Log| {
        log.set_copied_end(9);
        delete(log)
    };
    assert_eq!(kill_at_every_operation(&tiered(), 0..END, delete_uploaded), 9..END);
}

#[test]
fn a_kill_during_a_compaction_raises_no_alarm() {
    assert_eq!(kill_at_every_operation(&compacted(), 0..END, compact), 0..END);
}

#[test]
fn a_kill_while_a_new_copy_replaces_the_log_raises_no_alarm() {
    fn copy(log: &mut Log) -> Option<bool> {
        let mut patch = log.begin_patch(0).ok()?;
        log.add_to_patch(&mut patch, &fetched([4, 13, 14]), EPOCH, 15).ok()?;
        let mut replacement = log.begin_replacement(patch, now(2)).ok()?;
        replacement.write().ok()?;
        log.apply_replacement(replacement, now(2)).ok()
    }
    assert_eq!(kill_at_every_operation(&compacted(), 0..END, |log| copy(log) == Some(true)), 0..15);
}
