//! The age of the oldest unread record, whatever the timestamps say.

use super::{EPOCH, batch, now, open};
use crate::log::*;
use ottla_record::batch::BatchBuilder;
use std::time::{Duration, UNIX_EPOCH};

const DAY_MS: i64 = 86_400_000;
const ABORT: u8 = 0;
const COMMIT: u8 = 1;

fn wall_ms(seconds: u64) -> i64 {
    now(seconds * 1000).wall_ms
}

fn append(log: &mut Log, seconds: u64, batch: AppendBatch) {
    log.append_as_leader(&[batch], AppendOrigin::Coordinator, EPOCH, now(seconds * 1000)).unwrap();
    log.set_high_watermark(log.log_end_offset());
}

fn age_within(log: &mut Log, offset: i64, is_compacted: bool, mut headers_left: usize) -> Option<i64> {
    let lookup = AgeLookup { wall_ms: wall_ms(100), is_compacted, headers_left: &mut headers_left };
    log.snapshot().unread_age_ms(offset, lookup, |_| None).unwrap().map(|ms| ms / 1000)
}

/// Returns the age in seconds at each offset up to the log's end, at second 100.
fn ages(log: &mut Log) -> Vec<i64> {
    (0..=log.log_end_offset()).map(|offset| age_within(log, offset, true, 1000).unwrap()).collect()
}

fn transactional(producer: i64, sequence: i32) -> AppendBatch {
    let mut builder = BatchBuilder::new(0);
    builder.producer(producer, 0, sequence).transactional(true);
    builder.append_kv(1000, None, Some(b"value"));
    AppendBatch::new(&builder.build().unwrap()).unwrap()
}

fn marker(producer: i64, kind: u8) -> AppendBatch {
    let mut builder = BatchBuilder::new(0);
    builder.producer(producer, 0, -1).transactional(true).control(true);
    builder.append_kv(1000, Some(&[0, 0, 0, kind]), Some(&[0, 0, 0, 0, 0, 1]));
    AppendBatch::new(&builder.build().unwrap()).unwrap()
}

#[test]
fn a_record_ages_from_its_append_and_a_plain_log_is_not_read() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    for (seconds, timestamp) in [(10, wall_ms(0) - 365 * DAY_MS), (20, wall_ms(0) + DAY_MS), (90, wall_ms(90))] {
        append(&mut log, seconds, batch(1, 10, timestamp));
    }
    assert_eq!([0, 1, 2, 3, 9].map(|offset| age_within(&mut log, offset, false, 0)), [90, 80, 10, 0, 0].map(Some));
}

#[test]
fn markers_and_aborted_records_are_skipped_and_an_open_transaction_is_not_waited_for() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    let batches = [transactional(7, 0), marker(7, COMMIT), transactional(7, 1), marker(7, ABORT)];
    (1..).zip(batches).for_each(|(step, batch)| append(&mut log, 10 * step, batch));
    assert_eq!(ages(&mut log), [90, 0, 0, 0, 0]);
    append(&mut log, 50, transactional(8, 0));
    append(&mut log, 60, transactional(8, 1));
    assert_eq!(ages(&mut log), [90, 0, 0, 0, 0, 40, 0], "only a group past offset 4 reads uncommitted records");
    append(&mut log, 70, marker(8, ABORT));
    append(&mut log, 80, batch(1, 10, 1000));
    assert_eq!(ages(&mut log), [90, 20, 20, 20, 20, 20, 20, 20, 0]);
}

#[test]
fn a_long_search_resumes_and_a_finished_one_reads_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig { index_interval_bytes: 1, ..LogConfig::default() }, OpenParams::default());
    (0..30).for_each(|sequence| append(&mut log, 10, transactional(7, sequence)));
    append(&mut log, 20, marker(7, ABORT));
    assert_eq!([20, 20, 0].map(|headers| age_within(&mut log, 0, false, headers)), [None, Some(0), Some(0)]);
}

#[test]
fn a_follower_keeps_the_times_and_skips_offsets_that_compaction_has_removed() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    for (offset, seconds) in [(0, 10), (3, 40)] {
        let mut builder = BatchBuilder::new(offset);
        builder.partition_leader_epoch(EPOCH).append_kv(1000, None, Some(b"value"));
        log.append_as_follower(&builder.build().unwrap(), EPOCH, now(seconds * 1000)).unwrap();
    }
    log.set_high_watermark(4);
    log.roll(None, now(50_000)).unwrap();
    assert_eq!(ages(&mut log), [90, 60, 60, 60, 0]);
}

#[test]
fn a_remote_record_ages_from_its_append_or_after_a_restart_from_its_upload() {
    let remote_ages = |log: &mut Log| {
        log.set_high_watermark(3);
        let view = LogSnapshot { local_start_offset: 3, ..LogSnapshot::clone(&log.snapshot()) };
        [0, 2].map(|offset| {
            let lookup = AgeLookup { wall_ms: wall_ms(100), is_compacted: false, headers_left: &mut 0 };
            view.unread_age_ms(offset, lookup, |_| Some(wall_ms(60))).unwrap()
        })
    };
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    append(&mut log, 10, batch(3, 10, 1000));
    assert_eq!(remote_ages(&mut log), [Some(90_000), Some(90_000)]);
    log.close_clean(now(20_000)).unwrap();
    drop(log);
    let mut log = open(&dir, LogConfig::default(), OpenParams::default());
    assert_eq!(remote_ages(&mut log), [Some(40_000), None], "the last offset may be a marker");
}

/// Writes a record with each timestamp into a log that was created at second 5 and last written at second 30. Returns
/// their ages after a restart, which a later append must not change.
fn ages_after_restart(timestamps: [i64; 3]) -> Vec<i64> {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { index_interval_bytes: 1, ..LogConfig::default() };
    let params = || OpenParams { topic_id: Some(Uuid::from_u128(7)), ..OpenParams::default() };
    let mut log = open(&dir, config.clone(), params());
    timestamps.into_iter().for_each(|timestamp| append(&mut log, 30, batch(1, 10, timestamp)));
    log.close_clean(now(30_000)).unwrap();
    for (name, seconds) in [("partition.metadata".to_owned(), 5), (file_name(0, ".log"), 30)] {
        let file = std::fs::File::options().write(true).open(log.dir().join(name)).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_millis(wall_ms(seconds) as u64)).unwrap();
    }
    drop(log);
    let mut log = open(&dir, config, params());
    append(&mut log, 70, batch(1, 10, timestamps[2] + 5000));
    ages(&mut log)
}

#[test]
fn after_a_restart_timestamps_count_only_between_the_writes_of_the_files() {
    let live = [10, 20, 30].map(wall_ms);
    assert_eq!(ages_after_restart(live), [90, 80, 70, 30, 0]);
    assert_eq!(ages_after_restart(live.map(|it| it - 600_000)), [90, 80, 70, 30, 0], "a delayed pipeline");
    assert_eq!(ages_after_restart(live.map(|it| it - 365 * DAY_MS)), [70, 70, 70, 30, 0], "a backfill");
    assert_eq!(ages_after_restart(live.map(|it| it + DAY_MS)), [70, 70, 70, 30, 0], "the future");
    assert_eq!(ages_after_restart([live[0] - DAY_MS, live[1], live[2]]), [95, 80, 70, 30, 0], "a backfill first");
    assert_eq!(ages_after_restart([live[0], live[1] - DAY_MS, live[2]]), [90, 90, 70, 30, 0], "a backfill between");
}
