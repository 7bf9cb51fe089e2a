//! Compares the output with that of Apache Kafka's cleaner for the same segments: batch headers, records and index
//! files.
//!
//! Logs are made from a seed, and cleaned in rounds: a part, the rest, and once more after the delete horizons.
//! `golden.txt` is what Kafka 4.4.0 printed; `scripts/golden-cleaner` records it again (by
//! `makes_logs_for_kafkas_cleaner` and compat-tests/tools/CleanLogs.java).

use super::super::tests::now;
use super::super::{AppendBatch, AppendOrigin, OpenParams};
use super::*;
use ottla_base::rng::Rng;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_record::batch::{BatchBuilder, Record, TimestampType, records};
use ottla_record::compression::{Compression, CompressionType};
use std::fmt::Write;
use std::path::Path;

const CASES: u64 = 8;
const HOUR: i64 = 3_600_000;

fn config(case: u64) -> LogConfig {
    LogConfig {
        segment_bytes: 1500 + 500 * (case % 5) as u32,
        index_interval_bytes: 100 + 90 * (case % 4) as u32,
        compact: true,
        delete: false,
        delete_retention_ms: HOUR,
        ..LogConfig::default()
    }
}

/// Whether a case is uncompressed. Only then can index files be compared, because compressed sizes depend on the
/// encoder.
fn is_plain(case: u64) -> bool {
    case.is_multiple_of(2)
}

/// One cleaning: its first dirty offset, first uncleanable offset, time, and number of offset map slots.
type Round = (i64, i64, i64, usize);

fn fill(log: &mut Log, case: u64) -> Vec<Round> {
    let mut rng = Rng::from_seed(case);
    let mut sequences = [0i32; 6];
    let mut in_txn = [false; 6];
    for i in 0..110u64 {
        let wall = now(i * 1000).wall_ms;
        let producer = rng.below(6) as usize;
        // Producers 0 and 1 have no producer id. 2 and 3 are idempotent, and stop after a while. 4 and 5 are
        // transactional.
        let active = producer < 2 || i < 80 || producer == 5;
        let mut builder = BatchBuilder::new(0);
        let mut waited = 0;
        if producer >= 4 && in_txn[producer] && rng.one_in(3) {
            in_txn[producer] = false;
            builder.producer(producer as i64, 1, -1).transactional(true).control(true);
            builder.append_kv(wall, Some(&[0, 0, 0, rng.below(2) as u8]), Some(&[0, 0, 0, 0, 0, 5]));
        } else if active {
            let count = 1 + rng.below(4);
            if producer >= 2 {
                builder.producer(producer as i64, 1, sequences[producer]).transactional(producer >= 4);
                sequences[producer] += count as i32;
                in_txn[producer] |= producer >= 4;
            }
            let codec = if is_plain(case) { 0 } else { rng.below(5) as usize };
            builder.compression(Compression::of(CompressionType::ALL[codec]));
            if rng.one_in(6) {
                waited = 7;
                builder.log_append_time(wall + 7);
            }
            for n in 0..count {
                let key = format!("k{}", rng.below(9));
                let value = format!("{i}/{n} {}", "x".repeat(rng.below(40) as usize));
                let headers: &[(&str, Option<&[u8]>)] =
                    if rng.one_in(5) { &[("h", Some(b"1")), ("h", None)] } else { &[] };
                builder.append(Record {
                    timestamp: wall - rng.below(500) as i64,
                    key: (!rng.one_in(15)).then_some(key.as_bytes()),
                    value: (!rng.one_in(4)).then_some(value.as_bytes()),
                    headers,
                });
            }
        }
        if builder.is_empty() {
            continue;
        }
        let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
        let time = now(i * 1000 + waited);
        log.append_as_leader(&[batch], AppendOrigin::Coordinator, 1 + (i / 50) as i32, time).unwrap();
    }
    // No transaction stays open.
    for producer in [4, 5] {
        if in_txn[producer] {
            let mut builder = BatchBuilder::new(0);
            builder.producer(producer as i64, 1, -1).transactional(true).control(true);
            builder.append_kv(now(120_000).wall_ms, Some(&[0, 0, 0, 1]), Some(&[0, 0, 0, 0, 0, 5]));
            let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
            log.append_as_leader(&[batch], AppendOrigin::Coordinator, 3, now(120_000)).unwrap();
        }
    }
    log.roll(None, now(130_000)).unwrap();
    let mut last = BatchBuilder::new(0);
    last.append_kv(now(130_000).wall_ms, Some(b"k0"), Some(b"active"));
    let batch = AppendBatch::new(&last.build().unwrap()).unwrap();
    log.append_as_leader(&[batch], AppendOrigin::Coordinator, 3, now(130_000)).unwrap();
    log.set_high_watermark(log.log_end_offset());
    let bases: Vec<i64> = log.snapshot().segments.iter().map(|s| s.base_offset).collect();
    let middle = bases[bases.len() / 2];
    let active = log.active_segment_base_offset();
    let at = |ms: i64| now(200_000).wall_ms + ms;
    let few = if case.is_multiple_of(3) { 8 } else { 5000 };
    vec![
        (0, middle, at(0), 5000),
        (middle, active, at(1000), few),
        (middle, active, at(2000), 5000),
        (middle, active, at(2 * HOUR), 5000),
        (active - 1, active, at(4 * HOUR), 5000),
    ]
}

fn open(dir: &Path, case: u64) -> Log {
    let params = OpenParams { producer_id_expiration_ms: i64::MAX, ..OpenParams::default() };
    Log::open(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), &dir.join("topic-0"), config(case), params, now(0))
        .unwrap()
}

fn hex(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "-".to_owned(),
        Some([]) => "empty".to_owned(),
        Some(bytes) => bytes.iter().fold(String::new(), |out, b| out + &format!("{b:02x}")),
    }
}

/// Prints the log in the format of CleanLogs.java.
fn dump(log: &mut Log, dir: &Path, files: bool, out: &mut String) {
    let view = log.snapshot();
    let mut batches = super::tests::read_batches(log).into_iter().peekable();
    let active = log.active_segment_base_offset();
    for (i, segment) in view.segments.iter().enumerate() {
        writeln!(out, "segment {}", segment.base_offset).unwrap();
        if files && segment.base_offset < active {
            for kind in [".index", ".timeindex", ".txnindex"] {
                let bytes = std::fs::read(dir.join("topic-0").join(super::super::file_name(segment.base_offset, kind)));
                writeln!(out, "{kind} {}", bytes.ok().map_or("none".to_owned(), |b| hex(Some(&b)))).unwrap();
            }
        }
        let next = view.segments.get(i + 1).map_or(i64::MAX, |s| s.base_offset);
        while let Some(batch) = batches.next_if(|b| BatchHeader::parse(b).unwrap().base_offset < next) {
            let h = BatchHeader::parse(&batch).unwrap();
            let flag = |set: bool, c: char| if set { c } else { '-' };
            writeln!(
                out,
                "batch {} {} {} {} {} {} {} {} {} {}{} {} {}",
                h.base_offset,
                h.last_offset(),
                h.record_count,
                h.partition_leader_epoch,
                h.producer_id,
                h.producer_epoch,
                h.base_sequence,
                h.compression().unwrap().name(),
                i32::from(h.timestamp_type() == TimestampType::LogAppendTime),
                flag(h.is_transactional(), 't'),
                flag(h.is_control(), 'c'),
                h.delete_horizon_ms().unwrap_or(-1),
                h.max_timestamp
            )
            .unwrap();
            let payload = super::tests::payload(&h, &batch);
            for r in records(&h, &payload).map(Result::unwrap) {
                let (offset, time) = (h.record_offset(r.offset_delta), h.record_timestamp(r.timestamp_delta));
                write!(out, " {offset} {time} {} {}", hex(r.key), hex(r.value)).unwrap();
                for (key, value) in r.headers() {
                    write!(out, " {}={}", String::from_utf8_lossy(key), hex(value)).unwrap();
                }
                out.push('\n');
            }
        }
    }
}

#[test]
fn the_output_matches_that_of_kafkas_cleaner() {
    let golden = include_str!("golden.txt");
    let mut out = String::new();
    for case in 0..CASES {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), case);
        let rounds = fill(&mut log, case);
        log.close_clean(now(140_000)).unwrap();
        let mut log = open(dir.path(), case);
        log.set_high_watermark(log.log_end_offset());
        for (first_dirty_offset, first_uncleanable_offset, now_ms, slots) in rounds {
            let candidate = Candidate {
                first_dirty_offset,
                first_uncleanable_offset,
                reset_checkpoint: false,
                need_compaction_now: false,
                clean_bytes: 0,
                cleanable_bytes: 0,
                waits_for_time: false,
            };
            let bounds = CleanerConfig { dedupe_buffer_bytes: slots as u64 * BYTES_PER_ENTRY, load_factor: 0.9 };
            let time = Now { mono_ms: 1, wall_ms: now_ms, ahead_ms: 0 };
            let mut cleaning = log.begin_cleaning(candidate, bounds, case, time).unwrap().unwrap();
            loop {
                cleaning.work(&mut |_| true).unwrap();
                if cleaning.advance(&mut log, time).unwrap() {
                    break;
                }
            }
            writeln!(out, "case {case:02} cleaned to {}", cleaning.end_offset()).unwrap();
            dump(&mut log, dir.path(), is_plain(case), &mut out);
        }
    }
    for (n, (ours, kafkas)) in out.lines().zip(golden.lines()).enumerate() {
        let before: Vec<&str> = golden.lines().take(n).collect();
        let case = before.iter().rev().find(|l| l.starts_with("case")).unwrap_or(&"");
        assert_eq!(ours, kafkas, "line {} after {case:?}", n + 1);
    }
    assert_eq!(out.lines().count(), golden.lines().count());
}

#[test]
#[ignore = "makes logs for Apache Kafka's cleaner; needs OTTLA_CLEANER_OUT"]
fn makes_logs_for_kafkas_cleaner() {
    let Ok(out) = std::env::var("OTTLA_CLEANER_OUT") else { return };
    for case in 0..CASES {
        let dir = Path::new(&out).join(format!("{case:02}"));
        std::fs::create_dir_all(&dir).unwrap();
        let mut log = open(&dir, case);
        let rounds = fill(&mut log, case);
        log.close_clean(now(140_000)).unwrap();
        let config = config(case);
        let mut text = format!(
            "set cleanup.policy compact\nset internal.segment.bytes {}\nset index.interval.bytes {}\nset delete.retention.ms {}\n",
            config.segment_bytes, config.index_interval_bytes, config.delete_retention_ms
        );
        if is_plain(case) {
            text.push_str("files\n");
        }
        for (dirty, uncleanable, now_ms, slots) in rounds {
            writeln!(text, "{dirty} {uncleanable} {now_ms} {slots}").unwrap();
        }
        std::fs::write(dir.join("rounds"), text).unwrap();
    }
}
