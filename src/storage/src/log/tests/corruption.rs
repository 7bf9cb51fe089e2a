//! Tests logs with corruption in the middle, and logs with the message formats from before Kafka 0.11: what stays
//! readable, and that startup removes nothing else.

use super::{batch, now, producer_batch};
use crate::log::*;
use bytes::Bytes;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, BatchHeader, legacy, stored_batches, verify_stored_crc};
use ottla_record::compression::{Compression, CompressionType, compress};
use std::path::{Path, PathBuf};

const DIR: &str = "/logs/topic-0";
const EPOCH: i32 = 3;

fn config() -> LogConfig {
    LogConfig { segment_bytes: 1700, index_interval_bytes: 400, retention_ms: -1, ..LogConfig::default() }
}

fn disk() -> SimStorage {
    let disk = SimStorage::new();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    disk
}

/// Opens the log after a clean shutdown, or after a crash with this recovery point.
fn open_with(disk: &SimStorage, config: LogConfig, crashed_at: Option<i64>) -> Log {
    let params = OpenParams {
        clean_shutdown: crashed_at.is_none(),
        // After a clean shutdown, the recovery point is the log end offset.
        recovery_point: crashed_at.unwrap_or(CLEAN_END),
        ..OpenParams::default()
    };
    Log::open(Arc::new(disk.clone()), Path::new(DIR), config, params, now(0)).unwrap()
}

const CLEAN_END: i64 = 90;

fn open(disk: &SimStorage, crashed_at: Option<i64>) -> Log {
    open_with(disk, config(), crashed_at)
}

fn append(log: &mut Log, batch: AppendBatch) -> i64 {
    log.append_as_leader(&[batch], AppendOrigin::Client, EPOCH, now(1)).unwrap().first_offset
}

fn read(log: &mut Log, offset: i64) -> Result<Bytes, ReadError> {
    let end = log.log_end_offset();
    Ok(log.snapshot().read(offset, 1, end, true)?.read_all().unwrap())
}

/// A batch of a log: its offsets and bytes, and where it is.
#[derive(Clone, Debug)]
struct Held {
    base: i64,
    last: i64,
    bytes: Vec<u8>,
    segment: i64,
    position: u64,
}

/// Returns all batches in the segment files, in offset order.
fn held(disk: &SimStorage) -> Vec<Held> {
    let mut out = Vec::new();
    for entry in disk.read_dir(Path::new(DIR)).unwrap().iter().filter(|e| e.name.ends_with(".log")) {
        let bytes = disk.read(&Path::new(DIR).join(&entry.name)).unwrap();
        let segment = offset_of_name(&entry.name).unwrap();
        for (header, range) in stored_batches(&bytes).map(Result::unwrap) {
            let (base, last, position) = (header.base_offset, header.last_offset(), range.start as u64);
            out.push(Held { base, last, bytes: bytes[range].to_vec(), segment, position });
        }
    }
    out.sort_by_key(|held| held.base);
    out
}

fn segment_file(base: i64, suffix: &str) -> PathBuf {
    Path::new(DIR).join(file_name(base, suffix))
}

/// Creates a log with 30 batches of three records in several segments, closed cleanly.
fn closed_log() -> (SimStorage, Vec<Held>) {
    let disk = disk();
    let mut log = open(&disk, Some(0));
    for i in 0..30 {
        append(&mut log, batch(3, 20 + i, 1_700_000_000_000 + i as i64));
    }
    assert_eq!(log.log_end_offset(), CLEAN_END);
    assert!(log.snapshot().segment_count() > 2);
    log.close_clean(now(1)).unwrap();
    drop(log);
    let held = held(&disk);
    assert_eq!(held.len(), 30);
    (disk, held)
}

/// The bits to flip in a header or a record, each with the name of its field.
const CORRUPTIONS: [(&str, u64, u8); 8] = [
    ("the offset", 6, 0),
    ("the last offset", 25, 2),
    ("magic", 16, 3),
    ("magic that becomes an old one", 16, 1),
    ("a length that is a little off", 11, 3),
    ("a length that is far off", 9, 6),
    ("attributes", 22, 7),
    ("a record", 70, 0),
];

#[test]
fn corruption_loses_only_the_affected_batch() {
    let (disk, batches) = closed_log();
    for (what, byte, bit) in CORRUPTIONS {
        for (victim, crashed_at, without_indexes) in
            [(0, None, false), (14, None, false), (14, None, true), (14, Some(CLEAN_END), false), (29, None, true)]
        {
            let case = format!("{what}, batch {victim}, {crashed_at:?}, without indexes: {without_indexes}");
            let disk = disk.fork();
            let corrupt = &batches[victim];
            disk.flip_bit(&segment_file(corrupt.segment, ".log"), corrupt.position + byte, bit).unwrap();
            if without_indexes {
                for suffix in [".index", ".timeindex"] {
                    disk.remove_file(&segment_file(corrupt.segment, suffix)).unwrap();
                }
            }
            let mut end = CLEAN_END;
            for start in 0..3 {
                let mut log = open(&disk, crashed_at.filter(|_| start == 0));
                assert_eq!(log.log_end_offset(), end, "{case}");
                for other in batches.iter().filter(|b| b.base != corrupt.base) {
                    for offset in [other.base, other.last] {
                        let bytes = read(&mut log, offset).unwrap_or_else(|e| panic!("{case}: {offset}: {e}"));
                        assert!(bytes.starts_with(&other.bytes), "{case}: {offset}");
                    }
                }
                let found = read(&mut log, corrupt.base);
                let lost = corrupt.base..corrupt.last + 1;
                assert!(
                    matches!(&found, Err(ReadError::Lost { offsets, .. }) if *offsets == lost),
                    "{case}: {found:?}"
                );
                assert_eq!(append(&mut log, batch(1, 5, 1_700_000_000_500)), end, "{case}");
                end += 1;
                log.tail.clear();
                verify_stored_crc(&read(&mut log, end - 1).unwrap()).unwrap();
                log.close_clean(now(2)).unwrap();
            }
        }
    }
}

#[test]
fn adjacent_corruption_loses_only_the_affected_batches() {
    let (disk, batches) = closed_log();
    let mut lost = Vec::new();
    for (first, second) in CORRUPTIONS.iter().flat_map(|first| CORRUPTIONS.iter().map(move |second| (first, second))) {
        for (victim, crashed_at) in [(14, None), (14, Some(CLEAN_END)), (28, None)] {
            let disk = disk.fork();
            for ((_, byte, bit), corrupt) in [(first, &batches[victim]), (second, &batches[victim + 1])] {
                disk.flip_bit(&segment_file(corrupt.segment, ".log"), corrupt.position + byte, *bit).unwrap();
            }
            let case = format!("{} beside {}, batch {victim}, {crashed_at:?}", first.0, second.0);
            let mut log = open(&disk, crashed_at);
            if log.log_end_offset() != CLEAN_END {
                lost.push(format!("{case}: the end is {}", log.log_end_offset()));
            }
            for (_, other) in batches.iter().enumerate().filter(|(i, _)| ![victim, victim + 1].contains(i)) {
                for offset in [other.base, other.last] {
                    if !read(&mut log, offset).is_ok_and(|bytes| bytes.starts_with(&other.bytes)) {
                        lost.push(format!("{case}: {offset}"));
                    }
                }
            }
        }
    }
    assert!(lost.is_empty(), "{lost:#?}");
}

/// A batch's leader epoch lies outside the CRC, so only the neighbouring batches can reveal its corruption.
#[test]
fn a_corrupt_leader_epoch_loses_only_its_batch() {
    let (disk, batches) = closed_log();
    for (epoch, crashed_at) in [(0x7f, None), (0x7f, Some(CLEAN_END)), (0, Some(CLEAN_END))] {
        let disk = disk.fork();
        let held = &batches[batches.len() - 3];
        let file = disk.open(&segment_file(held.segment, ".log"), OpenMode::ReadWrite).unwrap();
        file.write_all_at(&[0, epoch, 0, 0], held.position + 12).unwrap();
        let mut log = open(&disk, crashed_at);
        assert_eq!(log.log_end_offset(), CLEAN_END, "{epoch} {crashed_at:?}");
        assert_eq!(log.latest_epoch(), Some(EPOCH), "{epoch} {crashed_at:?}");
        for other in &batches {
            assert_eq!(read(&mut log, other.base).is_err(), other.base == held.base, "{epoch} {crashed_at:?}");
        }
    }
}

/// The last index entry points into a record whose value is a complete batch of another log.
#[test]
fn a_corrupt_index_does_not_move_the_log_end_offset() {
    let one_record = |base_offset: i64, value: &[u8]| {
        let mut builder = BatchBuilder::new(base_offset);
        builder.append_kv(1_700_000_000_000, None, Some(value));
        builder.build().unwrap()
    };
    let inner = one_record(1_000_000_000, b"another log's");
    let disk = disk();
    let mut log = open_with(&disk, LogConfig::default(), Some(0));
    for value in [&b"first"[..], &inner, b"last"] {
        append(&mut log, AppendBatch::new(&one_record(0, value)).unwrap());
    }
    log.close_clean(now(1)).unwrap();
    drop(log);
    let bytes = disk.read(&segment_file(0, ".log")).unwrap();
    let at = bytes.windows(inner.len()).position(|window| window == &inner[..]).unwrap();
    let entry = crate::log::index::OffsetEntry { relative_offset: 1, position: at as i32 };
    let index = disk.open(&segment_file(0, ".index"), OpenMode::Create).unwrap();
    index.write_all_at(&entry.encode(), 0).unwrap();
    let params = OpenParams { clean_shutdown: true, recovery_point: 3, ..OpenParams::default() };
    let log = Log::open(Arc::new(disk), Path::new(DIR), LogConfig::default(), params, now(0)).unwrap();
    assert_eq!(log.log_end_offset(), 3);
}

fn aside(disk: &SimStorage) -> Vec<u8> {
    let mut entries = disk.read_dir(Path::new(DIR)).unwrap();
    entries.retain(|e| e.name.starts_with("aside"));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries.iter().flat_map(|e| disk.read(&Path::new(DIR).join(&e.name)).unwrap()).collect()
}

#[test]
fn garbage_in_a_segment_that_was_closed_empty_uses_no_offset() {
    let disk = disk();
    disk.open(&segment_file(CLEAN_END, ".log"), OpenMode::Create).unwrap().write_all_at(&[0xff; 100], 0).unwrap();
    let mut log = open(&disk, None);
    assert_eq!(aside(&disk), [0xff; 100]);
    assert_eq!(append(&mut log, batch(2, 10, 5)), CLEAN_END);
    verify_stored_crc(&read(&mut log, CLEAN_END).unwrap()).unwrap();
}

#[test]
fn intact_batches_after_a_torn_write_are_set_aside() {
    let (disk, batches) = closed_log();
    for victim in [0, 5, 14] {
        let disk = disk.fork();
        let corrupt = &batches[victim];
        disk.flip_bit(&segment_file(corrupt.segment, ".log"), corrupt.position + 70, 0).unwrap();
        let mut log = open(&disk, Some(0));
        assert_eq!(log.log_end_offset(), corrupt.base);
        append(&mut log, batch(1, 5, 1_700_000_000_500));
        drop(log);
        let kept = aside(&disk);
        for later in &batches[victim + 1..] {
            assert!(kept.windows(later.bytes.len()).any(|w| w == later.bytes), "{} behind {victim}", later.base);
        }
        let log = open(&disk, Some(0));
        assert_eq!(log.log_end_offset(), corrupt.base + 1);
        assert_eq!(aside(&disk), kept, "a start without damage sets nothing aside");
    }
}

#[test]
fn a_length_that_covers_the_next_batch_costs_only_its_own() {
    let disk = disk();
    let mut log = open(&disk, None);
    // The second batch has 128 bytes, so flipping one bit of the first batch's length makes it cover both.
    for value in [20, 59, 20] {
        append(&mut log, batch(1, value, 1_700_000_000_000));
    }
    log.close_clean(now(1)).unwrap();
    let held = held(&disk);
    assert_eq!((held[1].bytes.len(), held[0].bytes[11] & 0x80), (128, 0));
    for count in [2, 3] {
        let disk = disk.fork();
        let path = segment_file(0, ".log");
        let end = held.get(count).map_or(held[2].position + held[2].bytes.len() as u64, |after| after.position);
        disk.open(&path, OpenMode::ReadWrite).unwrap().set_len(end).unwrap();
        disk.flip_bit(&path, 11, 7).unwrap();
        let mut log = open(&disk, Some(count as i64));
        assert_eq!(log.log_end_offset(), count as i64);
        for other in &held[1..count] {
            assert!(read(&mut log, other.base).unwrap().starts_with(&other.bytes), "{} of {count}", other.base);
        }
    }
}

#[test]
fn a_torn_write_is_truncated_and_not_set_aside() {
    let (disk, batches) = closed_log();
    let last = batches.last().unwrap();
    let file = disk.open(&segment_file(last.segment, ".log"), OpenMode::ReadWrite).unwrap();
    file.set_len(last.position + 40).unwrap();
    assert_eq!(open(&disk, Some(0)).log_end_offset(), last.base);
    assert_eq!(aside(&disk), []);
}

/// Builds a compressed wrapper message around a message set.
fn message_set(magic: u8, base: i64, count: i64, codec: CompressionType, time: i64) -> Vec<u8> {
    let first = if magic == 1 { 0 } else { base };
    let inner: Vec<u8> = (0..count)
        .flat_map(|i| {
            let (key, value) = (format!("key {}", i % 2), format!("{magic} {codec} {}", base + i));
            let texts = (Some(key.as_bytes()), Some(value.as_bytes()));
            legacy::message((magic, first + i), time + i, texts.0, texts.1, CompressionType::None)
        })
        .collect();
    let mut value = Vec::new();
    compress(Compression::of(codec), &inner, &mut value).unwrap();
    legacy::message((magic, base + count - 1), time + count - 1, None, Some(&value), codec)
}

const OLD_TIME: i64 = 1_500_000_000_000;

/// Returns single messages and compressed sets of formats 0 and 1, for offsets 0 to 99.
pub(super) fn old_messages() -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    for magic in [0, 1] {
        let start = i64::from(magic) * 50;
        for offset in start..start + 30 {
            let (key, value) = (format!("key {}", offset % 3), format!("value {offset}"));
            let texts = (Some(key.as_bytes()), Some(value.as_bytes()));
            out.push(legacy::message((magic, offset), OLD_TIME + offset, texts.0, texts.1, CompressionType::None));
        }
        for (i, codec) in [CompressionType::Gzip, CompressionType::Snappy].into_iter().enumerate() {
            let base = start + 30 + i as i64 * 10;
            out.push(message_set(magic, base, 10, codec, OLD_TIME + base));
        }
    }
    out
}

pub(in crate::log) fn write_old_log(disk: &SimStorage) -> Vec<Vec<u8>> {
    let messages = old_messages();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    disk.open(&segment_file(0, ".log"), OpenMode::Create).unwrap().write_all_at(&messages.concat(), 0).unwrap();
    messages
}

fn everything(log: &mut Log) -> Bytes {
    let end = log.log_end_offset();
    let view = log.snapshot();
    let (mut at, mut out) = (log.log_start_offset(), Vec::new());
    while at < end {
        let bytes = view.read(at, 700, end, true).unwrap().read_all().unwrap();
        for (header, range) in stored_batches(&bytes).map_while(Result::ok) {
            out.extend_from_slice(&bytes[range]);
            at = header.next_offset();
        }
    }
    out.into()
}

#[test]
fn messages_of_old_formats_are_kept_and_served_as_they_are() {
    for crashed_at in [None, Some(0), Some(60)] {
        let disk = disk();
        let old = write_old_log(&disk);
        let mut log = open(&disk, crashed_at);
        assert_eq!(log.log_end_offset(), 100, "{crashed_at:?}");
        assert_eq!(everything(&mut log), old.concat(), "{crashed_at:?}");
        // A read at any offset returns the first message that reaches it.
        for offset in 0..100 {
            let last = |m: &&Vec<u8>| BatchHeader::parse_stored(m).unwrap().last_offset() >= offset;
            assert!(read(&mut log, offset).unwrap().starts_with(old.iter().find(last).unwrap()), "{offset}");
        }
        for (time, offset) in [(0, 50), (60, 60), (85, 85), (99, 99)] {
            let found = log.snapshot().offset_for_timestamp(OLD_TIME + time).unwrap().unwrap();
            assert_eq!((found.offset, found.timestamp), (offset, OLD_TIME + offset));
        }
        assert_eq!(log.snapshot().max_timestamp_offset().unwrap().unwrap().offset, 99);

        assert_eq!(append(&mut log, batch(2, 10, 1_700_000_000_000)), 100);
        let all = everything(&mut log);
        drop(log);
        disk.kill();
        let mut log = open(&disk, Some(0));
        assert_eq!(everything(&mut log), all, "after a crash");
        assert_eq!(log.epochs().entries(), [EpochEntry { epoch: EPOCH, start_offset: 100 }]);
        log.close_clean(now(1)).unwrap();
        drop(log);
        assert_eq!(everything(&mut open(&disk, None)), all, "after a clean stop");
    }
}

#[test]
fn a_follower_appends_and_truncates_messages_of_old_formats() {
    let old = old_messages().concat();
    let disk = disk();
    let mut log = open(&disk, None);
    // The last message is partial, as after a size limit.
    let truncated = Bytes::copy_from_slice(&old[..old.len() - 1]);
    log.append_as_follower(&truncated, EPOCH, now(1)).unwrap();
    assert_eq!(log.log_end_offset(), 90);
    // Truncate within the message set that holds offsets 80 to 89.
    assert!(log.truncate_to(85, now(1)).unwrap());
    assert_eq!(log.log_end_offset(), 80);
    let start = old.len() - old_messages()[62..].concat().len();
    log.append_as_follower(&Bytes::copy_from_slice(&old[start..]), EPOCH, now(1)).unwrap();
    assert_eq!(everything(&mut log), old);
    drop(log);
    disk.kill();
    assert_eq!(everything(&mut open(&disk, Some(0))), old);
}

#[test]
fn a_follower_appends_the_batches_before_a_corrupt_one() {
    let (_, batches) = closed_log();
    for (what, byte, bit) in CORRUPTIONS.into_iter().filter(|(_, byte, _)| *byte >= 8) {
        let mut bytes: Vec<u8> = batches[..5].iter().flat_map(|b| b.bytes.clone()).collect();
        let third: usize = batches[..2].iter().map(|b| b.bytes.len()).sum();
        bytes[third + byte as usize] ^= 1 << bit;
        let mut log = open(&disk(), None);
        log.append_as_follower(&bytes.clone().into(), EPOCH, now(1)).unwrap();
        assert_eq!(log.log_end_offset(), 6, "{what}");
        let rest = Bytes::from(bytes).slice(third..);
        let again = log.append_as_follower(&rest, EPOCH, now(1));
        assert!(matches!(again, Err(AppendError::Corrupt(_)) | Ok(None)), "{what}: {again:?}");
        assert_eq!(log.log_end_offset(), 6, "{what}");
    }
}

#[test]
fn a_follower_takes_more_at_once_than_a_segment_may_hold() {
    let (_, batches) = closed_log();
    let all = Bytes::from(batches.iter().flat_map(|b| b.bytes.clone()).collect::<Vec<u8>>());
    let disk = disk();
    let mut log = open_with(&disk, LogConfig { segment_bytes: 170, ..config() }, None);
    log.append_as_follower(&all, EPOCH, now(1)).unwrap();
    assert_eq!(log.log_end_offset(), CLEAN_END);
    assert!(log.snapshot().segment_count() >= 15, "what is larger than a segment has one of its own");
    assert_eq!(everything(&mut log), all);
}

#[test]
fn grouped_requests_roll_segments_as_single_requests_do() {
    let mut segments = 0;
    for seed in 0..60 {
        let mut rng = Rng::from_seed(seed);
        let config = LogConfig {
            segment_bytes: 2000,
            segment_ms: 1000,
            index_interval_bytes: [0, 150, 4096][rng.below(3) as usize],
            segment_index_bytes: [60, 100, 1 << 20][rng.below(3) as usize],
            ..config()
        };
        let mut time = 1_600_000_000_000;
        let mut batches = Vec::new();
        for _ in 0..40 {
            time += if rng.one_in(6) { 1500 } else { rng.below(300) as i64 };
            batches.push(batch(1 + rng.below(3) as usize, rng.below(80) as usize, time));
        }
        let (alone, together) = (disk(), disk());
        let mut log = open_with(&alone, config.clone(), None);
        for batch in &batches {
            append(&mut log, batch.clone());
        }
        log.close_clean(now(1)).unwrap();
        segments += log.snapshot().segment_count();
        let mut log = open_with(&together, config, None);
        let mut rest = batches.as_slice();
        while !rest.is_empty() {
            let (group, after) = rest.split_at(rest.len().min(1 + rng.below(12) as usize));
            let requests: Vec<AppendRequest<'_>> = group
                .iter()
                .map(|batch| AppendRequest {
                    batches: std::slice::from_ref(batch),
                    origin: AppendOrigin::Client,
                    txn: TxnCheck::None,
                })
                .collect();
            assert!(log.append_group(&requests, EPOCH, now(1)).iter().all(Result::is_ok));
            rest = after;
        }
        log.close_clean(now(1)).unwrap();
        let files = |disk: &SimStorage| -> Vec<(String, Vec<u8>)> {
            let mut entries = disk.read_dir(Path::new(DIR)).unwrap();
            entries.retain(|e| e.name.ends_with(".log") || e.name.ends_with("index"));
            entries.sort_by(|a, b| a.name.cmp(&b.name));
            entries.into_iter().map(|e| (e.name.clone(), disk.read(&Path::new(DIR).join(e.name)).unwrap())).collect()
        };
        assert!(files(&alone) == files(&together), "seed {seed}");
    }
    assert!(segments > 300, "{segments}");
}

#[test]
fn retention_frees_a_full_disk_although_everything_has_expired() {
    let disk = disk();
    let mut log = open_with(&disk, LogConfig { retention_ms: 1000, ..config() }, None);
    for i in 0..30 {
        append(&mut log, batch(3, 50, 1_600_000_000_000 + i));
    }
    let end = log.log_end_offset();
    log.set_high_watermark(end);
    disk.set_capacity(Some(disk.used()));
    let before = log.snapshot().segment_count();
    assert!(before > 2);
    assert_eq!(log.delete_old_segments(now(5)).unwrap(), before - 1);
    disk.set_capacity(None);
    assert_eq!(log.delete_old_segments(now(6)).unwrap(), 1);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (end, end));
}

fn known(log: &Log) -> Vec<i64> {
    log.producers().map(|p| p.producer_id).collect()
}

/// Creates a log that has the state of seven producers, but records of only one.
fn log_of_silent_producers() -> (SimStorage, Log) {
    let disk = disk();
    let mut log = open(&disk, None);
    for id in 0..6 {
        append(&mut log, producer_batch(id, 0, 0, 2));
    }
    log.roll(None, now(1)).unwrap();
    append(&mut log, producer_batch(9, 0, 0, 1));
    log.set_high_watermark(log.log_end_offset());
    log.increment_log_start_offset(12).unwrap();
    assert_eq!(log.delete_old_segments(now(2)).unwrap(), 1);
    assert_eq!(known(&log).len(), 7);
    (disk, log)
}

#[test]
fn producers_outlive_their_records_and_a_kill() {
    let (disk, log) = log_of_silent_producers();
    let before = known(&log);
    drop(log);
    disk.kill();
    let params = OpenParams { clean_shutdown: false, log_start_offset: 12, ..OpenParams::default() };
    let log = Log::open(Arc::new(disk), Path::new(DIR), config(), params, now(3)).unwrap();
    assert_eq!(known(&log), before);
}

#[test]
fn a_startup_that_runs_out_of_descriptors_can_be_retried_without_loss() {
    let (disk, mut log) = log_of_silent_producers();
    let before = (known(&log), log.log_end_offset());
    log.close_clean(now(3)).unwrap();
    drop(log);
    let mut rejected = 0;
    for left in 0.. {
        let disk = disk.fork();
        disk.set_descriptors(Some(left));
        let params = || OpenParams { log_start_offset: 12, recovery_point: 13, ..OpenParams::default() };
        let open = || Log::open(Arc::new(disk.clone()), Path::new(DIR), config(), params(), now(4));
        let first = open();
        disk.set_descriptors(None);
        let again = open().unwrap();
        assert_eq!((known(&again), again.log_end_offset()), before, "{left} descriptors");
        match first {
            Ok(log) => {
                assert_eq!((known(&log), log.log_end_offset()), before, "{left} descriptors");
                break;
            }
            Err(error) => assert!(error.passes(), "{error}"),
        }
        rejected += 1;
    }
    assert!(rejected > 0);
}

#[test]
fn startup_after_a_clean_shutdown_trusts_the_indexes_for_any_timestamps() {
    let written = |time: i64| {
        let disk = disk();
        let mut log = open(&disk, None);
        for i in 0..10 {
            append(&mut log, batch(1, 300, time + i * i64::from(time > 0)));
        }
        log.close_clean(now(1)).unwrap();
        drop(log);
        let before = disk.ops();
        open(&disk, None);
        disk.ops() - before
    };
    // A rebuilt index would show up as additional writes.
    assert_eq!(written(0), written(1_700_000_000_000));
}

#[test]
fn times_of_append_follow_the_order_of_offsets() {
    let disk = disk();
    let mut log = open(&disk, None);
    for (waited, at) in [(0, 10), (9, 11), (2, 12)] {
        let mut builder = BatchBuilder::new(0);
        builder.log_append_time(now(at - waited).wall_ms).append_kv(5, None, Some(b"value"));
        let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
        let info = log.append_as_leader(&[batch], AppendOrigin::Client, EPOCH, now(at)).unwrap();
        assert_eq!(info.log_append_time, now(at).wall_ms);
        let stored = read(&mut log, info.first_offset).unwrap();
        verify_stored_crc(&stored).unwrap();
        assert_eq!(BatchHeader::parse(&stored).unwrap().max_timestamp, now(at).wall_ms);
    }
}

#[test]
fn a_timestamp_lookup_works_in_any_accepted_batch() {
    let mut builder = BatchBuilder::new(0);
    builder.compression(Compression::Zstd(1));
    // The three values exceed 256 MiB together.
    let value = vec![0; 90 << 20];
    for i in 0..3 {
        builder.append_kv(1_700_000_000_000 + i, None, Some(&value));
    }
    let disk = disk();
    let mut log = open_with(&disk, LogConfig::default(), None);
    append(&mut log, AppendBatch::new(&builder.build().unwrap()).unwrap());
    let found = log.snapshot().offset_for_timestamp(1_700_000_000_002).unwrap().unwrap();
    assert_eq!(found.offset, 2);
}

#[test]
fn truncation_is_not_misled_by_a_corrupt_batch_that_claims_its_offset() {
    let (disk, batches) = closed_log();
    // Some of these batches have an index entry.
    for window in batches[..7].windows(3) {
        let (earlier, removed) = (&window[0], &window[2]);
        for (victim, claimed) in [(earlier, removed.base), (earlier, removed.base - 1), (removed, removed.base - 1)] {
            let (disk, path) = (disk.fork(), segment_file(0, ".log"));
            let mut log = open(&disk, None);
            let file = disk.open(&path, OpenMode::ReadWrite).unwrap();
            file.write_all_at(&claimed.to_be_bytes(), victim.position).unwrap();
            log.truncate_to(removed.base, now(2)).unwrap();
            let end = (log.log_end_offset(), disk.read(&path).unwrap().len() as u64);
            assert_eq!(end, (removed.base, removed.position), "the batch at {} claims {claimed}", victim.base);
        }
    }
}

#[test]
fn producer_state_is_replayed_past_a_batch_whose_corrupt_offset_exceeds_the_log_end() {
    let disk = disk();
    let mut log = open(&disk, Some(0));
    for id in 0..8 {
        append(&mut log, producer_batch(id, 0, 0, 1));
    }
    let position = held(&disk)[1].position;
    let file = disk.open(&segment_file(0, ".log"), OpenMode::ReadWrite).unwrap();
    file.write_all_at(&65_i64.to_be_bytes(), position).unwrap();
    log.truncate_to(7, now(2)).unwrap();
    assert_eq!(log.log_end_offset(), 7);
    assert!((2..7).all(|id| log.producers.get(id).is_some()));
}
