//! Tests the files that a deletion of records writes.

use super::{batch, now, open};
use crate::log::files::LEADER_EPOCH_CHECKPOINT;
use crate::log::{AppendOrigin, DeletedPrefix, EpochCache, Log, LogConfig, OpenParams};
use tempfile::TempDir;

fn config() -> LogConfig {
    LogConfig { segment_bytes: 4096, retention_ms: -1, ..LogConfig::default() }
}

/// Returns a log whose epochs 0 to 2 begin at 0, 30 and 60, and whose records below 50 were deleted after a flush.
fn log_with_a_deletion(dir: &TempDir) -> Log {
    let mut log = open(dir, config(), OpenParams::default());
    for i in 0..30 {
        log.append_as_leader(&[batch(3, 200, 1000)], AppendOrigin::Client, i / 10, now(1)).unwrap();
    }
    log.set_high_watermark(90);
    log.close_clean(now(1)).unwrap();
    log.delete_prefix(DeletedPrefix { end_offset: 50, leader_epoch: 2 }).unwrap();
    log
}

fn starts(epochs: &EpochCache) -> Vec<i64> {
    epochs.entries().iter().map(|entry| entry.start_offset).collect()
}

fn checkpointed_starts(dir: &TempDir) -> Vec<i64> {
    let text = std::fs::read_to_string(dir.path().join("topic-0").join(LEADER_EPOCH_CHECKPOINT)).unwrap();
    starts(&EpochCache::parse(&text).unwrap())
}

#[test]
fn a_deletion_survives_a_kill_without_a_new_epoch_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    drop(log_with_a_deletion(&dir));
    assert_eq!(checkpointed_starts(&dir), [0, 30, 60]);
    let params = OpenParams { clean_shutdown: false, is_replicated: true, ..OpenParams::default() };
    let log = open(&dir, config(), params);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (50, 90));
    assert_eq!(starts(log.epochs()), [50, 60]);
    assert!(log.lost().is_empty());
}

#[test]
fn the_epoch_checkpoint_catches_up_when_segments_are_deleted_or_the_log_is_closed() {
    let steps: [fn(&mut Log); 2] =
        [|log| assert!(log.delete_old_segments(now(2)).unwrap() > 0), |log| log.close_clean(now(2)).unwrap()];
    for step in steps {
        let dir = tempfile::tempdir().unwrap();
        step(&mut log_with_a_deletion(&dir));
        assert_eq!(checkpointed_starts(&dir), [50, 60]);
    }
}

#[test]
fn a_restarted_log_has_no_epoch_checkpoint_until_it_is_flushed() {
    let dir = TempDir::new().unwrap();
    let mut log = log_with_a_deletion(&dir);
    log.truncate_fully_and_start_at(200, None, now(2)).unwrap();
    assert!(!dir.path().join("topic-0").join(LEADER_EPOCH_CHECKPOINT).exists());
    log.append_as_leader(&[batch(3, 200, 1000)], AppendOrigin::Client, 3, now(2)).unwrap();
    log.close_clean(now(2)).unwrap();
    assert_eq!(checkpointed_starts(&dir), [200]);
}
