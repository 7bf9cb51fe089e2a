//! Tests that a truncated or wrong time index changes no result, and that confirming an intact one is cheap.

use super::{EPOCH, batch, now};
use crate::log::cleaner::Candidate;
use crate::log::integrity::manifest::MANIFEST;
use crate::log::*;
use ottla_disk::{OpenMode, SimStorage, Storage};
use std::path::Path;

const DIR: &str = "/logs/topic-0";
const TIME: i64 = 1_700_000_000_000;
const ENTRY_BYTES: u64 = 12;
/// The timestamps of two closed segments and the active one, after [`TIME`]. Each has its largest one in the middle,
/// and repeats earlier ones after it.
const SEGMENTS: [[i64; 10]; 3] =
    [[1, 2, 3, 4, 5, 30, 3, 5, 30, 6], [7, 8, 9, 10, 11, 12, 50, 9, 11, 13], [14, 15, 16, 17, 18, 19, 40, 16, 18, 20]];

/// A log that was closed cleanly.
struct Stopped {
    disk: SimStorage,
    end_offset: i64,
}

impl Stopped {
    /// Writes one batch of one record for each timestamp.
    fn with<const N: usize>(segments: &[[i64; N]], value_bytes: usize) -> Stopped {
        let disk = SimStorage::new();
        let mut log = Stopped { disk: disk.clone(), end_offset: 0 }.open();
        for times in segments {
            log.roll(None, now(1)).unwrap();
            times.iter().for_each(|time| append(&mut log, *time, value_bytes));
        }
        Stopped::closing(log, disk)
    }

    fn closing(mut log: Log, disk: SimStorage) -> Stopped {
        log.close_clean(now(2)).unwrap();
        Stopped { disk, end_offset: log.log_end_offset() }
    }

    fn fork(&self) -> Stopped {
        Stopped { disk: self.disk.fork(), end_offset: self.end_offset }
    }

    /// Returns a copy with the manifest, and one without it, as Kafka leaves a log.
    fn with_and_without_manifest(&self) -> [Stopped; 2] {
        let without = self.fork();
        without.disk.remove_file(&Path::new(DIR).join(MANIFEST)).unwrap();
        [self.fork(), without]
    }

    fn open(&self) -> Log {
        // Each batch but the first of a segment gets an index entry.
        let config = LogConfig { index_interval_bytes: 1, retention_ms: 1_000, ..LogConfig::default() };
        let params = OpenParams { clean_shutdown: true, recovery_point: self.end_offset, ..OpenParams::default() };
        Log::open(Arc::new(self.disk.clone()), Path::new(DIR), config, params, now(3)).unwrap()
    }

    fn index_bytes(&self, base_offset: i64) -> u64 {
        self.disk.read(&index_path(base_offset)).unwrap().len() as u64
    }

    fn keep_entries(&self, base_offset: i64, entries: u64) {
        self.disk.open(&index_path(base_offset), OpenMode::ReadWrite).unwrap().set_len(entries * ENTRY_BYTES).unwrap();
    }
}

fn index_path(base_offset: i64) -> PathBuf {
    Path::new(DIR).join(file_name(base_offset, ".timeindex"))
}

fn append(log: &mut Log, time: i64, value_bytes: usize) {
    log.append_as_leader(&[batch(1, value_bytes, TIME + time)], AppendOrigin::Coordinator, EPOCH, now(1)).unwrap();
}

/// Compares each search with the result for records with these `times`.
#[track_caller]
fn check_searches(log: &mut Log, times: &[i64], case: &str) {
    let log = log.snapshot();
    let first_from = |wanted: i64| times.iter().position(|time| *time >= wanted).map(|offset| offset as i64);
    let largest = times.iter().copied().max().unwrap();
    for wanted in (0..=largest + 1).rev() {
        let expected = first_from(wanted);
        assert!(expected.is_none() || !log.is_known_to_end_before(TIME + wanted), "{case}: {wanted}");
        let brief = log.search_briefly(Some(TIME + wanted));
        let found = log.offset_for_timestamp(TIME + wanted).unwrap();
        assert_eq!(found.map(|it| it.offset), expected, "{case}: {wanted}");
        assert!(brief.is_none_or(|brief| brief == found), "{case}: {wanted}");
    }
    assert_eq!(log.max_timestamp_offset().unwrap().map(|it| it.offset), first_from(largest), "{case}");
}

/// Checks each user of the largest timestamps of [`SEGMENTS`] as the first one after startup.
#[track_caller]
fn check_first_uses(stopped: &Stopped, case: &str) {
    check_searches(&mut stopped.fork().open(), SEGMENTS.as_flattened(), case);
    let largest = stopped.fork().open().snapshot().max_timestamp_offset().unwrap();
    assert_eq!(largest.map(|it| (it.offset, it.timestamp)), Some((16, TIME + 50)), "{case}");
    let log = stopped.fork().open().snapshot();
    let uploaded = Vec::from_iter(log.closed_segments(0).map(|segment| segment.max_timestamp().unwrap()));
    assert_eq!(uploaded, [TIME + 30, TIME + 50], "{case}");
}

#[test]
fn a_time_index_that_has_lost_its_last_entries_changes_no_result() {
    for (variant, intact) in Stopped::with(&SEGMENTS, 10).with_and_without_manifest().iter().enumerate() {
        for base_offset in [0, 10, 20] {
            for entries in 0..intact.index_bytes(base_offset) / ENTRY_BYTES {
                let stopped = intact.fork();
                stopped.keep_entries(base_offset, entries);
                check_first_uses(&stopped, &format!("variant {variant}, {entries} entries in {base_offset}"));
            }
        }
    }
}

#[test]
fn no_flipped_bit_in_any_entry_changes_a_result() {
    for (variant, intact) in Stopped::with(&SEGMENTS, 10).with_and_without_manifest().iter().enumerate() {
        for base_offset in [0, 20] {
            // These are the first and the last byte of each timestamp and each offset.
            let bytes = (0..intact.index_bytes(base_offset)).filter(|at| [0, 7, 8, 11].contains(&(at % ENTRY_BYTES)));
            for (byte, bit) in bytes.flat_map(|byte| [0, 1, 2, 3, 7].map(|bit| (byte, bit))) {
                let stopped = intact.fork();
                stopped.disk.flip_bit(&index_path(base_offset), byte, bit).unwrap();
                check_first_uses(&stopped, &format!("variant {variant}, bit {bit} of byte {byte} in {base_offset}"));
            }
        }
    }
}

#[test]
fn a_last_entry_beyond_the_segment_neither_ends_a_search_nor_is_uploaded() {
    for (variant, stopped) in Stopped::with(&SEGMENTS, 10).with_and_without_manifest().iter().enumerate() {
        let index = stopped.disk.open(&index_path(0), OpenMode::ReadWrite).unwrap();
        index.write_all_at(&[0x11; ENTRY_BYTES as usize], stopped.index_bytes(0) - ENTRY_BYTES).unwrap();
        check_first_uses(stopped, &format!("variant {variant}"));
    }
}

#[test]
fn appends_do_not_hide_that_the_index_has_lost_the_largest_timestamp() {
    let stopped = Stopped::with(&SEGMENTS[2..], 10);
    stopped.keep_entries(0, 2);
    let mut log = stopped.open();
    let later = [21, 22, 23, 24];
    later.into_iter().for_each(|time| append(&mut log, time, 10));
    let mut log = Stopped::closing(log, stopped.disk).open();
    check_searches(&mut log, &[&SEGMENTS[2][..], &later].concat(), "after appends");
}

#[test]
fn a_truncation_finds_the_largest_timestamp_that_remains() {
    for end_offset in [16, 17] {
        let stopped = Stopped::with(&SEGMENTS, 10);
        stopped.keep_entries(10, 2);
        let mut log = stopped.open();
        log.truncate_to(end_offset, now(4)).unwrap();
        let times = &SEGMENTS.as_flattened()[..end_offset as usize];
        check_searches(&mut log, times, "after the truncation");
        check_searches(&mut Stopped::closing(log, stopped.disk).open(), times, "after a restart");
    }
}

#[test]
fn a_truncated_time_index_lets_neither_retention_nor_compaction_take_a_segment_early() {
    for stopped in Stopped::with(&SEGMENTS, 10).with_and_without_manifest() {
        stopped.keep_entries(0, 2);
        // The newest record of the first segment is 990 ms old, and the last indexed one 1,017 ms.
        let time = now(1_020);
        let committed = || {
            let mut log = stopped.fork().open();
            log.set_high_watermark(log.log_end_offset());
            log
        };
        assert_eq!(committed().delete_old_segments(time).unwrap(), 0);
        let config = LogConfig { compact: true, min_compaction_lag_ms: 1_000, ..LogConfig::default() };
        let candidate = Candidate::of(&committed().snapshot(), &config, None, time.wall_ms).unwrap();
        assert_eq!(candidate.first_uncleanable_offset, 0);
    }
}

#[test]
fn the_manifest_confirms_the_largest_timestamps_without_the_batches() {
    // The timestamps never increase, so only a scan of all 300 batches could confirm the index of a segment. The active
    // one is large enough to be listed.
    let [listed, unlisted] = Stopped::with(&[[1; 300]; 3], 5_000).with_and_without_manifest();
    let bytes_read = |stopped: &Stopped| {
        let before = stopped.disk.bytes_read();
        let mut log = stopped.open();
        assert_eq!(log.snapshot().offset_for_timestamp(TIME + 2).unwrap(), None);
        let read = stopped.disk.bytes_read() - before;
        log.close_clean(now(4)).unwrap();
        read
    };
    // A scan reads 4 KiB for each header.
    let scan_bytes = 300 * 4_096;
    assert!(bytes_read(&listed) < scan_bytes / 4);
    assert!(bytes_read(&unlisted) > 2 * scan_bytes);
    assert!(bytes_read(&unlisted) < scan_bytes / 4, "the shutdown has listed what the search confirmed");
}

#[test]
fn a_search_for_the_confirmed_largest_timestamp_skips_the_batches_of_the_previous_one() {
    let times: [i64; 1_000] = std::array::from_fn(|offset| if offset < 998 { 1 } else { 2 });
    let stopped = Stopped::with(&[times], 5_000);
    let log = stopped.open().snapshot();
    let before = stopped.disk.bytes_read();
    assert_eq!(log.offset_for_timestamp(TIME + 2).unwrap().map(|it| it.offset), Some(998));
    assert!(stopped.disk.bytes_read() - before < 2 << 20, "the segment has 5 MB");
}
