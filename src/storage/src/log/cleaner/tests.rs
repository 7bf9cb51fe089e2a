//! Tests compaction on the simulated disk: which records are kept, concurrent readers, and a crash at every disk
//! operation of a cleaning. `golden_tests` has the comparison with Apache Kafka's cleaner.

use super::super::tests::now;
use super::super::{AppendBatch, AppendOrigin, FetchPlan, OpenParams};
use super::*;
use bytes::Bytes;
use ottla_base::rng::Rng;
use ottla_base::work_memory::Budget;
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, BatchError, RECORDS_OFFSET, RecordView, batches, for_each_record, records};
use ottla_record::compression::{Compression, CompressionType, decompress};
use ottla_seed_runner::{fault_points, size};
use std::collections::BTreeSet;
use std::path::Path;

const DIR: &str = "/logs/topic-0";
const HOUR: u64 = 3_600_000;

pub(super) fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 2048,
        index_interval_bytes: 200,
        compact: true,
        delete: false,
        file_delete_delay_ms: 10,
        min_cleanable_dirty_ratio: 0.0,
        delete_retention_ms: HOUR as i64,
        ..LogConfig::default()
    }
}

pub(super) fn open(disk: &SimStorage, config: &LogConfig, recovery_point: Option<i64>, time: u64) -> Log {
    let params = OpenParams {
        clean_shutdown: recovery_point.is_none(),
        recovery_point: recovery_point.unwrap_or(0),
        producer_id_expiration_ms: i64::MAX,
        cache: Arc::new(super::super::TailCache::new(4096)),
        ..OpenParams::default()
    };
    Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), params, now(time)).unwrap()
}

fn new_log(config: &LogConfig) -> (SimStorage, Log) {
    let disk = SimStorage::new();
    disk.create_dir_all(Path::new("/logs")).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    let log = open(&disk, config, None, 0);
    (disk, log)
}

pub(super) fn append(log: &mut Log, builder: &BatchBuilder, time: u64) -> i64 {
    let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
    let info = log.append_as_leader(&[batch], AppendOrigin::Coordinator, 1, now(time)).unwrap();
    log.set_high_watermark(info.last_offset + 1);
    info.first_offset
}

fn put(log: &mut Log, key: &str, value: Option<&str>, time: u64) -> i64 {
    let mut builder = BatchBuilder::new(0);
    builder.append_kv(now(time).wall_ms, Some(key.as_bytes()), value.map(str::as_bytes));
    append(log, &builder, time)
}

/// Runs one cleaning. Returns the new cleaner checkpoint, or `None` if there was nothing to clean.
pub(super) fn clean(log: &mut Log, checkpoint: Option<i64>, time: u64) -> Result<Option<i64>, CleanError> {
    let candidate = Candidate::of(&log.snapshot(), log.config(), checkpoint, now(time).wall_ms)?;
    if !candidate.is_due(log.config()) {
        return Ok(None);
    }
    let Some(mut cleaning) = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now(time))? else {
        return Ok(None);
    };
    loop {
        cleaning.work(&mut |_| true)?;
        if cleaning.advance(log, now(time))? {
            return Ok(Some(cleaning.end_offset()));
        }
    }
}

pub(super) fn read_batches(log: &mut Log) -> Vec<Bytes> {
    let (mut at, end) = (log.log_start_offset(), log.log_end_offset());
    let view = log.snapshot();
    let mut out = Vec::new();
    while at < end {
        let plan: FetchPlan = view.read(at, 1 << 20, end, true).unwrap();
        let bytes = plan.read_all().unwrap();
        if bytes.is_empty() {
            break;
        }
        for (header, range) in batches(&bytes).map(Result::unwrap) {
            ottla_record::batch::verify_crc(&bytes[range.clone()]).unwrap();
            out.push(bytes.slice(range));
            at = header.next_offset();
        }
    }
    out
}

pub(super) fn payload(header: &BatchHeader, batch: &[u8]) -> Vec<u8> {
    decompress(header.compression().unwrap(), &batch[RECORDS_OFFSET..], usize::MAX).unwrap()
}

/// The offset, key and value of a data record.
type Row = (i64, Vec<u8>, Option<Vec<u8>>);

fn rows(log: &mut Log) -> Vec<Row> {
    let mut out = Vec::new();
    for batch in read_batches(log) {
        let header = BatchHeader::parse(&batch).unwrap();
        if header.is_control() {
            continue;
        }
        let payload = payload(&header, &batch);
        for record in records(&header, &payload).map(Result::unwrap) {
            let key = record.key.unwrap_or(b"").to_vec();
            out.push((header.record_offset(record.offset_delta), key, record.value.map(<[u8]>::to_vec)));
        }
    }
    out
}

fn short(rows: &[Row]) -> Vec<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    rows.iter().map(|(o, k, v)| format!("{o}:{}={}", text(k), v.as_deref().map_or("-".into(), text))).collect()
}

#[test]
fn the_newest_record_of_each_key_stays_at_its_offset() {
    let (disk, mut log) = new_log(&config());
    for i in 0..300u64 {
        put(&mut log, &format!("k{}", i % 7), Some(&format!("v{i}")), i);
    }
    log.roll(None, now(300)).unwrap();
    put(&mut log, "k0", Some("active"), 300);
    let segments = log.snapshot().segment_count();
    assert!(segments > 5);
    assert_eq!(clean(&mut log, None, 400).unwrap(), Some(300));
    let expected: Vec<String> = (293..300).map(|i| format!("{i}:k{}=v{i}", i % 7)).collect();
    let mut with_active = expected.clone();
    with_active.push("300:k0=active".into());
    assert_eq!(short(&rows(&mut log)), with_active);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 301));
    // A lookup of an offset that is gone finds the next one.
    let view = log.snapshot();
    let bytes = view.read(17, 1 << 20, 301, true).unwrap().read_all().unwrap();
    assert_eq!(BatchHeader::parse(&bytes).unwrap().base_offset, 293);
    assert_eq!(view.offset_for_timestamp(now(5).wall_ms).unwrap().unwrap().offset, 293);
    log.close_clean(now(500)).unwrap();
    let mut log = open(&disk, &config(), None, 500);
    assert_eq!(short(&rows(&mut log)), with_active);
    // The next cleaning merges the small segments.
    log.roll(None, now(600)).unwrap();
    log.set_high_watermark(301);
    assert_eq!(clean(&mut log, Some(300), 600).unwrap(), Some(301));
    assert_eq!(log.snapshot().segment_count(), 2);
    assert_eq!(rows(&mut log).len(), 7);
    let names: Vec<String> = disk.read_dir(Path::new(DIR)).unwrap().into_iter().map(|e| e.name).collect();
    assert!(names.iter().all(|n| !n.ends_with(".cleaned") && !n.ends_with(".swap")), "{names:?}");
}

#[test]
fn gaps_in_a_formerly_compacted_log_are_not_losses() {
    let (disk, mut log) = new_log(&config());
    for i in 0..300u64 {
        put(&mut log, &format!("k{}", i % 7), Some(&format!("v{i}")), i);
    }
    log.roll(None, now(300)).unwrap();
    assert_eq!(clean(&mut log, None, 400).unwrap(), Some(300));
    put(&mut log, "k0", Some("active"), 300);
    let kept = rows(&mut log);
    drop(log);
    // The process was killed before a recovery point was checkpointed, and the topic's policy has changed since.
    let config = LogConfig { compact: false, delete: true, ..config() };
    let reopen = |cleaned_offset| {
        let params = OpenParams { clean_shutdown: false, recovery_point: 0, cleaned_offset, ..OpenParams::default() };
        Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), params, now(500)).unwrap()
    };
    for cleaned_offset in [0, 300] {
        let mut log = reopen(cleaned_offset);
        assert_eq!((log.log_end_offset(), &rows(&mut log)), (301, &kept));
    }
}

#[test]
fn one_of_several_replicas_ends_where_a_segment_above_the_recovery_point_is_short() {
    let (disk, mut log) = new_log(&config());
    for i in 0..3 {
        put(&mut log, "k", Some("v"), i);
        log.roll(None, now(i)).unwrap();
    }
    drop(log);
    let second = Path::new(DIR).join(crate::log::file_name(1, ".log"));
    disk.open(&second, ottla_disk::OpenMode::ReadWrite).unwrap().set_len(0).unwrap();
    let end = |is_replicated, recovery_point, cleaned_offset| {
        let params = OpenParams {
            clean_shutdown: false,
            is_replicated,
            recovery_point,
            cleaned_offset,
            ..OpenParams::default()
        };
        Log::open(Arc::new(disk.fork()), Path::new(DIR), config(), params, now(5)).unwrap().log_end_offset()
    };
    assert_eq!(end(true, 1, 0), 1);
    assert_eq!(end(false, 1, 0), 3, "a sole replica must not be truncated");
    assert_eq!(end(true, 0, 0), 3, "the checkpoint may be lost");
    assert_eq!((end(true, 2, 0), end(true, 1, 2)), (3, 3), "the cleaner may have made the hole");
}

#[test]
fn a_replica_of_a_compacted_log_keeps_the_records_after_its_gaps() {
    let (_disk, mut leader) = new_log(&config());
    for i in 0..600u64 {
        let key = if i % 3 == 0 { format!("kept {i}") } else { "overwritten".into() };
        put(&mut leader, &key, Some("value"), i);
    }
    leader.roll(None, now(600)).unwrap();
    assert_eq!(clean(&mut leader, None, 700).unwrap(), Some(600));
    let (disk, mut replica) = new_log(&config());
    for batch in read_batches(&mut leader) {
        replica.append_as_follower(&batch, 1, now(800)).unwrap();
    }
    let kept = rows(&mut replica);
    assert!(kept.len() > 200 && replica.snapshot().segment_count() > 5);
    drop(replica);
    // This node's cleaner has never run on the log, and the topic's policy has changed since.
    let config = LogConfig { compact: false, delete: true, ..config() };
    let mut replica = open(&disk, &config, Some(0), 900);
    assert_eq!(rows(&mut replica), kept);
}

#[test]
fn a_tombstone_is_removed_only_after_its_delete_horizon() {
    let (_disk, mut log) = new_log(&config());
    put(&mut log, "a", Some("1"), 0);
    put(&mut log, "b", Some("1"), 1);
    put(&mut log, "a", None, 2);
    log.roll(None, now(3)).unwrap();
    let first = clean(&mut log, None, 10).unwrap();
    assert_eq!((first, short(&rows(&mut log))), (Some(3), vec!["1:b=1".into(), "2:a=-".into()]));
    let header = BatchHeader::parse(&read_batches(&mut log)[1]).unwrap();
    assert_eq!(header.delete_horizon_ms(), Some(now(10 + HOUR).wall_ms));
    assert_eq!(header.max_timestamp, now(2).wall_ms, "the tombstone keeps its timestamp");
    let mut time = 20;
    let mut checkpoint = first;
    for (later, stays) in [(HOUR / 2, true), (HOUR, false)] {
        time += later;
        put(&mut log, "c", Some("x"), time);
        log.roll(None, now(time)).unwrap();
        checkpoint = clean(&mut log, checkpoint, time).unwrap();
        assert_eq!(rows(&mut log).iter().any(|(_, k, _)| k == b"a"), stays);
    }
}

#[test]
fn aborted_records_are_removed_and_their_markers_after_the_delay() {
    let (_disk, mut log) = new_log(&config());
    let data = |id: i64, epoch: i16, seq: i32, key: &str, time: u64| {
        let mut b = BatchBuilder::new(0);
        b.producer(id, epoch, seq).transactional(true);
        b.append_kv(now(time).wall_ms, Some(key.as_bytes()), Some(b"v"));
        b
    };
    let end = |id: i64, epoch: i16, commit: u8, time: u64| {
        let mut b = BatchBuilder::new(0);
        b.producer(id, epoch, -1).transactional(true).control(true);
        b.append_kv(now(time).wall_ms, Some(&[0, 0, 0, commit]), Some(&[0, 0, 0, 0, 0, 5]));
        b
    };
    put(&mut log, "kept", Some("old"), 0);
    append(&mut log, &data(1, 0, 0, "kept", 1), 1);
    append(&mut log, &end(1, 0, 0, 2), 2);
    append(&mut log, &data(2, 0, 0, "other", 3), 3);
    append(&mut log, &end(2, 0, 1, 4), 4);
    // The producers write newer batches, so nothing keeps their old batches.
    append(&mut log, &data(1, 0, 1, "x", 5), 5);
    append(&mut log, &end(1, 0, 1, 5), 5);
    append(&mut log, &data(2, 0, 1, "y", 5), 5);
    append(&mut log, &end(2, 0, 1, 5), 5);
    log.roll(None, now(6)).unwrap();
    put(&mut log, "z", Some("1"), 6);
    log.roll(None, now(6)).unwrap();
    let checkpoint = clean(&mut log, None, 10).unwrap();
    let left = short(&rows(&mut log));
    assert_eq!(left, ["0:kept=old", "3:other=v", "5:x=v", "7:y=v", "9:z=1"], "the aborted value did not win");
    let controls = |log: &mut Log| -> Vec<i64> {
        let headers = read_batches(log).into_iter().map(|b| BatchHeader::parse(&b).unwrap());
        headers.filter(|h| h.is_control()).map(|h| h.base_offset).collect()
    };
    assert_eq!(controls(&mut log), [2, 4, 6, 8]);
    // The aborted transaction's batches are gone now, so the marker gets a delete horizon, after which it is removed
    // too.
    put(&mut log, "z", Some("2"), 20);
    log.roll(None, now(20)).unwrap();
    let checkpoint = clean(&mut log, checkpoint, 30).unwrap();
    assert_eq!(controls(&mut log), [2, 4, 6, 8]);
    put(&mut log, "z", Some("3"), 30 + HOUR);
    log.roll(None, now(30 + HOUR)).unwrap();
    clean(&mut log, checkpoint, 40 + HOUR).unwrap();
    assert_eq!(controls(&mut log), [4, 6, 8]);
    assert!(log.snapshot().aborted_transactions(0, 100).unwrap().is_empty());
}

#[test]
fn the_last_batch_of_an_active_producer_stays_as_an_empty_one() {
    let (disk, mut log) = new_log(&config());
    for i in 0..3 {
        let mut b = BatchBuilder::new(0);
        b.producer(5, 0, i * 2);
        b.append_kv(now(1).wall_ms, Some(b"k"), Some(b"1")).append_kv(now(1).wall_ms, Some(b"k"), Some(b"2"));
        append(&mut log, &b, 1);
    }
    put(&mut log, "k", Some("last"), 2);
    log.roll(None, now(3)).unwrap();
    clean(&mut log, None, 10).unwrap();
    let headers: Vec<BatchHeader> = read_batches(&mut log).iter().map(|b| BatchHeader::parse(b).unwrap()).collect();
    let shape: Vec<_> = headers.iter().map(|h| (h.base_offset, h.last_offset(), h.record_count)).collect();
    assert_eq!(shape, [(4, 5, 0), (6, 6, 1)]);
    assert_eq!((headers[0].producer_id, headers[0].base_sequence, headers[0].last_sequence()), (5, 4, 5));
    // Without any snapshot the producer's state is rebuilt from the empty batch.
    drop(log);
    disk.kill();
    for entry in disk.read_dir(Path::new(DIR)).unwrap().iter().filter(|e| e.name.ends_with(".snapshot")) {
        disk.remove_file(&Path::new(DIR).join(&entry.name)).unwrap();
    }
    let log = open(&disk, &config(), Some(0), 20);
    assert_eq!(log.producer(5).map(|p| p.last_seq()), Some(5));
}

#[test]
fn cleaning_preserves_every_codec() {
    for codec in [CompressionType::Gzip, CompressionType::Snappy, CompressionType::Lz4, CompressionType::Zstd] {
        let (_disk, mut log) = new_log(&config());
        let mut builder = BatchBuilder::new(0);
        builder.compression(Compression::of(codec));
        for i in 0..20 {
            let key = format!("k{}", i % 4);
            builder.append_kv(now(1).wall_ms, Some(key.as_bytes()), Some(format!("value {i}").as_bytes()));
        }
        append(&mut log, &builder, 1);
        log.roll(None, now(3)).unwrap();
        clean(&mut log, None, 10).unwrap();
        assert_eq!(short(&rows(&mut log)), (16..20).map(|i| format!("{i}:k{}=value {i}", i % 4)).collect::<Vec<_>>());
        let batches = read_batches(&mut log);
        let header = BatchHeader::parse(&batches[0]).unwrap();
        assert_eq!(header.compression().unwrap(), codec);
        assert_eq!((header.base_offset, header.last_offset(), header.record_count), (0, 19, 4));
    }
}

#[test]
fn lags_ratio_and_the_last_stable_offset_bound_what_is_cleaned() {
    let mut settings = LogConfig { min_compaction_lag_ms: 1000, min_cleanable_dirty_ratio: 0.5, ..config() };
    let (_disk, mut log) = new_log(&settings);
    for i in 0..4 {
        put(&mut log, "k", Some("v"), i * 100);
        log.roll(None, now(i * 100)).unwrap();
    }
    let look = |log: &mut Log, settings: &LogConfig, checkpoint, time| {
        Candidate::of(&log.snapshot(), settings, checkpoint, now(time).wall_ms).unwrap()
    };
    let young = look(&mut log, &settings, None, 999);
    assert_eq!((young.first_dirty_offset, young.first_uncleanable_offset), (0, 0));
    assert!(young.waits_for_time && !young.is_due(&settings));
    assert_eq!(look(&mut log, &settings, None, 1150).first_uncleanable_offset, 2);
    let all = look(&mut log, &settings, None, 5000);
    assert_eq!((all.first_uncleanable_offset, all.clean_bytes), (4, 0));
    assert!(all.is_due(&settings));
    // Half of the log is clean. A dirty ratio of exactly 0.5 triggers no cleaning until `max.compaction.lag.ms` has
    // passed.
    assert!(!look(&mut log, &settings, Some(2), 5000).is_due(&settings));
    settings.max_compaction_lag_ms = 2000;
    assert!(look(&mut log, &settings, Some(2), 5000).is_due(&settings));
    assert!(!look(&mut log, &settings, Some(2), 2100).is_due(&settings));
    let past = look(&mut log, &settings, Some(99), 5000);
    assert!(past.reset_checkpoint && past.first_dirty_offset == 0);
    let mut open_txn = BatchBuilder::new(0);
    open_txn.producer(1, 0, 0).transactional(true).append_kv(now(0).wall_ms, Some(b"k"), Some(b"v"));
    append(&mut log, &open_txn, 500);
    log.roll(None, now(500)).unwrap();
    put(&mut log, "k", Some("v"), 600);
    log.roll(None, now(600)).unwrap();
    assert_eq!(look(&mut log, &config(), None, 5000).first_uncleanable_offset, 4, "a transaction is open");
}

#[test]
fn batches_smaller_and_larger_than_the_buffers_are_copied_in_order() {
    let (_disk, mut log) = new_log(&LogConfig { segment_bytes: 1 << 20, ..config() });
    for (key, len) in [10, BUFFER_BYTES, BUFFER_BYTES / 2, BUFFER_BYTES / 2, 10].into_iter().enumerate() {
        put(&mut log, &key.to_string(), Some(&"v".repeat(len)), 0);
    }
    log.roll(None, now(1)).unwrap();
    let before = read_batches(&mut log);
    assert_eq!(clean(&mut log, None, 2).unwrap(), Some(5));
    assert!(read_batches(&mut log) == before);
}

#[test]
fn a_full_offset_map_cleans_a_prefix_and_the_next_cleaning_resumes() {
    let (_disk, mut log) = new_log(&config());
    for i in 0..200u64 {
        put(&mut log, &format!("k{}", i % 100), Some("v"), i);
    }
    log.roll(None, now(300)).unwrap();
    let small = CleanerConfig { dedupe_buffer_bytes: 60 * BYTES_PER_ENTRY, load_factor: 0.5 };
    let mut checkpoint = None;
    let mut rounds = Vec::new();
    loop {
        let candidate = Candidate::of(&log.snapshot(), log.config(), checkpoint, now(400).wall_ms).unwrap();
        if !candidate.is_due(log.config()) {
            break;
        }
        let mut cleaning = log.begin_cleaning(candidate, small, 1, now(400)).unwrap().unwrap();
        loop {
            cleaning.work(&mut |_| true).unwrap();
            if cleaning.advance(&mut log, now(400)).unwrap() {
                break;
            }
        }
        checkpoint = Some(cleaning.end_offset());
        rounds.push(cleaning.end_offset());
    }
    assert_eq!(rounds, [30, 60, 90, 120, 150, 180, 200]);
    assert_eq!(rows(&mut log).iter().map(|r| r.0).collect::<Vec<_>>(), (100..200).collect::<Vec<i64>>());
}

#[test]
fn an_old_view_stays_readable_and_retention_waits_during_a_cleaning() {
    let settings = LogConfig { delete: true, retention_ms: 1, ..config() };
    let (disk, mut log) = new_log(&settings);
    for i in 0..100u64 {
        put(&mut log, &format!("k{}", i % 3), Some(&"v".repeat(50)), i);
    }
    log.roll(None, now(100)).unwrap();
    let view = log.snapshot();
    log.tail.clear();
    let candidate = Candidate::of(&view, &settings, None, now(200).wall_ms).unwrap();
    let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 1, now(200)).unwrap().unwrap();
    assert!(log.begin_cleaning(candidate, CleanerConfig::default(), 1, now(200)).unwrap().is_none(), "one at a time");
    loop {
        assert_eq!(log.delete_old_segments(now(HOUR)).unwrap(), 0);
        cleaning.work(&mut |_| true).unwrap();
        let done = cleaning.advance(&mut log, now(200)).unwrap();
        for offset in 0..100 {
            let bytes = view.read(offset, 1, 100, true).unwrap().read_all().unwrap();
            assert_eq!(BatchHeader::parse(&bytes).unwrap().base_offset, offset, "an old snapshot keeps all batches");
        }
        if done {
            break;
        }
    }
    drop(cleaning);
    assert_eq!(rows(&mut log).len(), 3);
    assert!(log.delete_old_segments(now(HOUR)).unwrap() > 0);
    assert!(disk.read_dir(Path::new(DIR)).unwrap().iter().any(|e| e.name.ends_with(".log.deleted")));
}

#[test]
fn a_truncation_or_a_deletion_aborts_the_cleaning_without_a_trace() {
    for steps in 0..6 {
        for delete in [false, true] {
            let (disk, mut log) = new_log(&config());
            for i in 0..50u64 {
                put(&mut log, &format!("k{}", i % 3), Some(&"v".repeat(50)), i);
            }
            log.roll(None, now(100)).unwrap();
            let candidate = Candidate::of(&log.snapshot(), log.config(), None, now(200).wall_ms).unwrap();
            let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 1, now(200)).unwrap().unwrap();
            let mut done = false;
            for _ in 0..steps {
                cleaning.work(&mut |_| true).unwrap();
                done |= cleaning.advance(&mut log, now(200)).unwrap();
            }
            if delete {
                log.rename_dir("topic-0.x-delete").unwrap();
            } else {
                log.truncate_to(20, now(300)).unwrap();
            }
            let continued = cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(&mut log, now(200)));
            assert!(matches!(continued, Err(CleanError::Aborted)) || done || steps >= 4, "{steps}: {continued:?}");
            drop(cleaning);
            let left = disk.read_dir(&log.dir()).unwrap();
            let stray = |n: &str| n.ends_with(".cleaned") || n.ends_with(".swap");
            assert!(!left.iter().any(|e| stray(&e.name)), "{steps} {delete}: {left:?}");
            if !delete {
                assert!(rows(&mut log).iter().all(|r| r.0 < 20));
                put(&mut log, "k", Some("goes on"), 400);
            }
        }
    }
}

/// Creates a log with 50 records in one closed segment, and runs the first `steps` steps of its cleaning.
fn begun(steps: usize) -> (SimStorage, Log, Cleaning) {
    let (disk, mut log) = new_log(&LogConfig { segment_bytes: 1 << 20, ..config() });
    for i in 0..50u64 {
        put(&mut log, &format!("k{i}"), Some(&"v".repeat(50)), i);
    }
    log.roll(None, now(100)).unwrap();
    let candidate = Candidate::of(&log.snapshot(), log.config(), None, now(200).wall_ms).unwrap();
    let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 1, now(200)).unwrap().unwrap();
    for _ in 0..steps {
        cleaning.work(&mut |_| true).unwrap();
        assert!(!cleaning.advance(&mut log, now(200)).unwrap());
    }
    (disk, log, cleaning)
}

fn unfinished(disk: &SimStorage) -> Vec<String> {
    let names = disk.read_dir(Path::new(DIR)).unwrap().into_iter().map(|e| e.name);
    names.filter(|name| name.ends_with(".cleaned") || name.ends_with(".swap")).collect()
}

#[test]
fn a_cleaning_that_is_aborted_while_it_writes_leaves_no_file() {
    for at in 0..2 {
        let (disk, mut log, mut cleaning) = begun(2);
        let mut calls = 0;
        let written = cleaning.work(&mut |_| {
            if calls == at {
                log.abort_cleaning();
            }
            calls += 1;
            true
        });
        assert!(matches!(written, Err(CleanError::Aborted)) && calls > at, "{at}: {written:?}");
        drop(cleaning);
        assert_eq!(unfinished(&disk), [""; 0], "{at}");
    }
}

#[test]
fn a_failed_rename_leaves_no_swap_file_or_the_log_is_offline() {
    for renamed in 0..3 {
        for can_remove in [true, false] {
            let (disk, mut log, mut cleaning) = begun(2);
            cleaning.work(&mut |_| true).unwrap();
            // Without a manifest the renames are the next operations.
            log.integrity = Default::default();
            disk.fail_at(disk.ops() + renamed, std::io::ErrorKind::Other);
            if !can_remove {
                disk.fail_at(disk.ops() + renamed + 1, std::io::ErrorKind::Other);
            }
            assert!(matches!(cleaning.advance(&mut log, now(200)), Err(CleanError::Storage(_))));
            drop(cleaning);
            let has_swap = unfinished(&disk).iter().any(|name| name.ends_with(".swap"));
            assert_eq!(has_swap, !can_remove && renamed > 0);
            assert_eq!(log.is_offline(), has_swap);
            if !can_remove {
                drop(log);
                log = open(&disk, &config(), Some(50), 300);
            }
            assert_eq!(unfinished(&disk), [""; 0], "{renamed}");
            assert_eq!(rows(&mut log).len(), 50);
        }
    }
}

#[test]
fn a_full_disk_ends_the_cleaning_and_leaves_the_log_as_it_was() {
    let (disk, mut log) = new_log(&config());
    for i in 0..100u64 {
        put(&mut log, &format!("key {i}"), Some(&"v".repeat(50)), i);
    }
    log.roll(None, now(100)).unwrap();
    let before = rows(&mut log);
    disk.set_capacity(Some(disk.used() + 700));
    let rejected = clean(&mut log, None, 200);
    assert!(matches!(&rejected, Err(CleanError::Storage(e)) if e.is_disk_full()), "{rejected:?}");
    assert!(!log.is_offline());
    assert_eq!(rows(&mut log), before);
    disk.set_capacity(None);
    assert_eq!(clean(&mut log, None, 300).unwrap(), Some(100));
    assert_eq!(rows(&mut log), before);
}

/// Returns the newest value of each key, which compaction must preserve.
fn newest(rows: &[Row]) -> BTreeMap<Vec<u8>, Option<Vec<u8>>> {
    let mut out = BTreeMap::new();
    for (_, key, value) in rows {
        out.insert(key.clone(), value.clone());
    }
    out.retain(|_, value: &mut Option<Vec<u8>>| value.is_some());
    out
}

/// Runs two rounds of cleaning, with a crash at disk operation `stop_at`.
fn stopped_run(seed: u64, stop_at: Option<u64>, power_cut: bool) -> u64 {
    let mut rng = Rng::from_seed(seed);
    let (disk, mut log) = new_log(&config());
    let mut time = 0;
    let fill = |log: &mut Log, rng: &mut Rng, time: &mut u64| {
        for _ in 0..60 {
            *time += rng.below(50);
            let key = format!("k{}", rng.below(9));
            let value = format!("v{time}");
            put(log, &key, (!rng.one_in(4)).then_some(value.as_str()), *time);
        }
        log.roll(None, now(*time)).unwrap();
    };
    fill(&mut log, &mut rng, &mut time);
    let mut checkpoint = clean(&mut log, None, time).unwrap();
    time += 2 * HOUR;
    fill(&mut log, &mut rng, &mut time);
    let everything = rows(&mut log);
    let expected = newest(&everything);
    for effect in log.take_effects() {
        if let LogEffect::Flush(request) = effect {
            request.run().unwrap();
            log.on_flushed(request.token(), now(time));
        }
    }
    let recovery_point = log.recovery_point();
    let base = disk.ops();
    if let Some(stop) = stop_at {
        disk.stop_at(base + stop);
    }
    let cleaned = clean(&mut log, checkpoint, time);
    let ops = disk.ops() - base;
    if stop_at.is_none() {
        checkpoint = cleaned.unwrap();
        assert_eq!(newest(&rows(&mut log)), expected);
    } else if !disk.is_stopped() {
        return ops;
    }
    drop(log);
    if power_cut {
        disk.crash(&mut rng)
    } else {
        disk.kill()
    }
    let mut log = open(&disk, &config(), Some(recovery_point), time);
    let after = rows(&mut log);
    assert_eq!(newest(&after), expected, "seed {seed}, stop {stop_at:?}, power cut {power_cut}");
    let known: BTreeSet<&Row> = everything.iter().collect();
    assert!(after.iter().all(|row| known.contains(row)), "every record was written before the crash");
    assert_eq!(log.log_end_offset(), 120);
    // The log can be cleaned again from the old checkpoint, with the same result as without a crash.
    clean(&mut log, checkpoint, time).unwrap();
    assert_eq!(newest(&rows(&mut log)), expected);
    let left = disk.read_dir(Path::new(DIR)).unwrap();
    assert!(left.iter().all(|e| !e.name.ends_with(".cleaned") && !e.name.ends_with(".swap")), "{left:?}");
    ops
}

#[test]
fn a_cleaning_that_is_stopped_at_any_operation_loses_no_newest_value() {
    for seed in 0..size(1, 3) {
        for power_cut in [false, true] {
            let ops = stopped_run(seed, None, power_cut);
            assert!(ops > 20);
            for stop in fault_points(0..ops) {
                stopped_run(seed, Some(stop), power_cut);
            }
        }
    }
}

#[test]
fn messages_of_old_formats_are_compacted_into_batches() {
    let config = LogConfig { segment_bytes: 1 << 20, ..config() };
    let disk = SimStorage::new();
    let mut before: Vec<Row> = Vec::new();
    for message in super::super::tests::corruption::write_old_log(&disk) {
        let each = |header: &BatchHeader, record: RecordView<'_>| {
            let key = record.key.unwrap_or(b"").to_vec();
            before.push((header.record_offset(record.offset_delta), key, record.value.map(<[u8]>::to_vec)));
            Ok::<(), BatchError>(())
        };
        for_each_record(&message, 1 << 16, each).unwrap();
    }
    assert_eq!(before.len(), 100);
    let mut log = open(&disk, &config, None, 0);
    log.set_high_watermark(100);
    put(&mut log, "key 2", Some("new"), 1);
    log.roll(None, now(1)).unwrap();
    clean(&mut log, None, 2).unwrap().unwrap();
    let mut newest: std::collections::BTreeMap<Vec<u8>, Row> =
        before.into_iter().map(|row| (row.1.clone(), row)).collect();
    newest.insert(b"key 2".to_vec(), (100, b"key 2".to_vec(), Some(b"new".to_vec())));
    let mut expected: Vec<Row> = newest.into_values().collect();
    expected.sort();
    assert_eq!(rows(&mut log), expected);
    assert!(read_batches(&mut log).iter().all(|batch| BatchHeader::parse(batch).is_ok()));
}

/// Returns a synced log with several closed segments and 100 distinct keys.
fn log_of_distinct_keys() -> (SimStorage, Log) {
    let (disk, mut log) = new_log(&config());
    for i in 0..100u64 {
        put(&mut log, &format!("key {i}"), Some("v"), i);
    }
    log.roll(None, now(100)).unwrap();
    log.close_clean(now(100)).unwrap();
    (disk, log)
}

#[test]
fn a_cleaning_that_fails_at_any_operation_loses_nothing() {
    for kind in [std::io::ErrorKind::ResourceBusy, std::io::ErrorKind::Other] {
        for op in 0.. {
            let (disk, mut log) = log_of_distinct_keys();
            let before = rows(&mut log);
            let failing = disk.ops() + op;
            disk.fail_at(failing, kind);
            let _ = clean(&mut log, None, 200);
            if disk.ops() < failing {
                break;
            }
            disk.calm();
            assert_eq!(log.may_reopen(), log.is_offline() && kind == std::io::ErrorKind::ResourceBusy);
            drop(log);
            assert_eq!(rows(&mut open(&disk, &config(), Some(100), 300)), before, "{kind} at {op}");
        }
    }
}

#[test]
fn a_cleaning_first_removes_an_abandoned_segment() {
    let (disk, mut log) = log_of_distinct_keys();
    let path = log.files.path(&Segment::create_cleaned(log.files.clone(), 1).unwrap().log_name());
    (disk.ops()..disk.ops() + 9).for_each(|op| disk.fail_at(op, std::io::ErrorKind::Interrupted));
    assert!(log.files.remove_temporary(1).is_err() && disk.exists(&path));
    disk.calm();
    clean(&mut log, None, 200).unwrap();
    assert!(!disk.exists(&path));
}

#[test]
fn retention_completes_a_deletion_that_failed_halfway() {
    for op in 0..30 {
        let (disk, mut log) = log_of_distinct_keys();
        log.increment_log_start_offset(100).unwrap();
        disk.fail_at(disk.ops() + op, std::io::ErrorKind::Interrupted);
        let _ = log.delete_old_segments(now(200));
        disk.calm();
        log.delete_old_segments(now(300)).unwrap();
        for effect in log.take_effects() {
            if let LogEffect::DeleteFiles { paths, .. } = effect {
                paths.iter().for_each(|path| disk.remove_file(path).unwrap());
            }
        }
        let left = disk.read_dir(Path::new(DIR)).unwrap();
        assert_eq!(left.iter().filter(|entry| entry.name.contains(".log")).count(), 1, "{op}: {left:?}");
    }
}

/// Appends `builder`, and closes its segment.
fn append_closed(log: &mut Log, builder: &BatchBuilder) {
    append(log, builder, 0);
    log.roll(None, now(0)).unwrap();
}

#[test]
fn batches_far_above_the_memory_budget_are_compacted() {
    let large = vec![7; 12 << 20];
    for codec in [Compression::Gzip(1), Compression::Snappy, Compression::Lz4(9), Compression::Zstd(1)] {
        let (_disk, mut log) = new_log(&LogConfig { segment_bytes: 64 << 20, ..config() });
        let mut builder = BatchBuilder::new(0);
        builder.compression(codec).append_kv(1, Some(b"huge"), Some(&large)).append_kv(1, Some(&large), Some(b"old"));
        (0..600).for_each(|i| _ = builder.append_kv(1, Some(format!("{}", i / 2).as_bytes()), Some(&large[..20_000])));
        append_closed(&mut log, builder.append_kv(1, Some(&large), Some(b"new")));
        let budget = Budget::new(0, 10 << 20);
        assert_eq!(budget.enter(|| clean(&mut log, None, 1)).unwrap(), Some(603), "{codec:?}");
        let kept = rows(&mut log);
        let offsets = [0].into_iter().chain((3..602).step_by(2)).chain([602]);
        assert_eq!(Vec::from_iter(kept.iter().map(|row| row.0)), Vec::from_iter(offsets), "{codec:?}");
        assert!(kept[0].2.as_ref() == Some(&large) && kept[301].1 == large && budget.used_bytes() == 0, "{codec:?}");
    }
}

#[test]
fn a_stored_batch_above_the_memory_budget_fails_only_its_cleaning_and_lookups() {
    let (_disk, mut log) = new_log(&LogConfig { segment_bytes: 64 << 20, ..config() });
    append_closed(
        &mut log,
        BatchBuilder::new(0).append_kv(1, Some(b"k"), None).append_kv(2, Some(b"k"), Some(&[7; 3 << 20])),
    );
    Budget::new(0, 2 << 20).enter(|| {
        let error = clean(&mut log, None, 1).unwrap_err();
        assert!(matches!(&error, CleanError::Uncleanable(why) if why.contains("more than 2 MiB of memory")), "{error}");
        let error = log.snapshot().offset_for_timestamp(2).unwrap_err();
        assert!(matches!(&error, ReadError::Storage(error) if error.impact() == Impact::None), "{error}");
        log.snapshot().verify(0).unwrap();
    });
    assert_eq!(log.snapshot().offset_for_timestamp(2).unwrap().map(|found| found.offset), Some(1));
    assert_eq!((clean(&mut log, None, 1).unwrap(), rows(&mut log).len()), (Some(2), 1));
}

#[test]
fn no_memory_is_reserved_while_the_throttle_may_sleep() {
    let (_disk, mut log) = new_log(&LogConfig { segment_bytes: 64 << 20, ..config() });
    append_closed(
        &mut log,
        BatchBuilder::new(0).append_kv(1, Some(b"k"), None).append_kv(2, Some(b"k"), Some(&[7; 3 << 20])),
    );
    let candidate = Candidate::of(&log.snapshot(), log.config(), None, now(1).wall_ms).unwrap();
    let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now(1)).unwrap().unwrap();
    let (budget, mut paced) = (Budget::new(0, 32 << 20), 0);
    let mut pace = |bytes| {
        paced += bytes;
        budget.used_bytes() == 0
    };
    while !budget.enter(|| cleaning.work(&mut pace).and_then(|()| cleaning.advance(&mut log, now(1)))).unwrap() {}
    // The batch is read twice, and written once.
    assert!(paced >= 9 << 20 && budget.peak_bytes() > 5 << 20, "{paced}");
}
