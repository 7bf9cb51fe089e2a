//! Offsets at the end of their range: from a leader, a client, or a file.

use super::{EPOCH, batch, now, offsets, open, producer_batch};
use crate::log::*;
use bytes::Bytes;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_record::batch::BatchBuilder;

/// A batch of two records. Its base offset lies outside the CRC.
fn batch_at(base_offset: i64) -> Bytes {
    let built = BatchBuilder::new(0).append_kv(5, None, Some(b"a")).append_kv(5, None, Some(b"b")).build().unwrap();
    [&base_offset.to_be_bytes()[..], &built[8..]].concat().into()
}

fn try_open(dir: &tempfile::TempDir, params: OpenParams) -> Result<Log, LogError> {
    let disk = Arc::new(DiskStorage::new(SyncMode::Ephemeral));
    Log::open(disk, &dir.path().join("topic-0"), LogConfig::default(), params, now(0))
}

#[test]
fn a_log_fills_up_to_the_highest_offset_and_stays_readable() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    log.truncate_fully_and_start_at(MAX_OFFSET - 3, None, now(1)).unwrap();
    let mut append = |batch| log.append_as_leader(&[batch], AppendOrigin::Client, EPOCH, now(1));
    assert!(matches!(append(batch(4, 1, 5)), Err(AppendError::OffsetOverflow { .. })));
    assert_eq!(append(producer_batch(7, 0, 0, 3)).unwrap().last_offset, MAX_OFFSET - 1);
    assert!(matches!(append(batch(1, 1, 5)), Err(AppendError::OffsetOverflow { .. })));
    log.close_clean(now(2)).unwrap();
    for clean_shutdown in [true, false] {
        let mut log = open(&dir, LogConfig::default(), OpenParams { clean_shutdown, ..OpenParams::default() });
        assert_eq!(log.producer(7).unwrap().last_data_offset(), MAX_OFFSET - 1);
        let read = log.snapshot().read(MAX_OFFSET - 1, 1 << 20, i64::MAX, true).unwrap().read_all().unwrap();
        assert_eq!(offsets(&read), [(MAX_OFFSET - 3, MAX_OFFSET - 1)]);
    }
}

#[test]
fn a_leader_cannot_take_a_follower_beyond_the_highest_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    for base_offset in [MAX_OFFSET - 1, i64::MAX - 1, i64::MAX, i64::MIN] {
        let rejected = log.append_as_follower(&batch_at(base_offset), EPOCH, now(1));
        assert!(matches!(rejected, Err(AppendError::OffsetOverflow { .. } | AppendError::Corrupt(_))), "{rejected:?}");
    }
    for offset in [MAX_OFFSET + 1, i64::MAX, -1, i64::MIN] {
        assert!(log.truncate_fully_and_start_at(offset, None, now(1)).is_err(), "{offset}");
    }
    assert_eq!((log.log_end_offset(), log.is_offline()), (0, false));
    log.append_as_follower(&batch_at(MAX_OFFSET - 2), EPOCH, now(1)).unwrap();
    assert_eq!(log.set_high_watermark(i64::MAX), MAX_OFFSET);
    assert!(matches!(log.increment_log_start_offset(i64::MAX), Err(LogError::AboveHighWatermark { .. })));
    assert!(!log.increment_log_start_offset(i64::MIN).unwrap());
    assert!(!log.truncate_to(i64::MAX, now(1)).unwrap());
    assert!(log.truncate_to(MAX_OFFSET - 1, now(1)).unwrap());
    assert_eq!(log.log_end_offset(), MAX_OFFSET - 2);
}

#[test]
fn a_segment_beyond_the_highest_offset_is_rejected_and_kept() {
    for base_offset in [MAX_OFFSET - 1, i64::MAX - 1, i64::MAX] {
        for clean_shutdown in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join("topic-0").join(file_name(base_offset, ".log"));
            std::fs::create_dir(path.parent().unwrap()).unwrap();
            std::fs::write(&path, batch_at(base_offset)).unwrap();
            let opened = try_open(&dir, OpenParams { clean_shutdown, ..OpenParams::default() });
            assert!(matches!(opened, Err(LogError::OffsetOverflow { .. })), "{base_offset}: {opened:?}");
            assert_eq!(std::fs::read(&path).unwrap(), batch_at(base_offset));
        }
    }
}

#[test]
fn checkpoints_out_of_range_cost_no_records() {
    let dir = tempfile::tempdir().unwrap();
    let negative = OpenParams { log_start_offset: i64::MIN, recovery_point: i64::MIN, ..OpenParams::default() };
    let mut log = try_open(&dir, negative).unwrap();
    log.append_as_follower(&batch_at(0), EPOCH, now(1)).unwrap();
    let rejected = try_open(&dir, OpenParams { log_start_offset: i64::MAX, ..OpenParams::default() });
    assert!(matches!(rejected, Err(LogError::OffsetOverflow { .. })), "{rejected:?}");
    let params = OpenParams { clean_shutdown: false, recovery_point: i64::MAX, ..OpenParams::default() };
    assert_eq!(try_open(&dir, params).unwrap().log_end_offset(), 2);
}
