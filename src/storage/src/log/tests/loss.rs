//! Tests logs with missing segments or corrupt bytes: when the loss is detected, and that no reader skips it.

use super::now;
use crate::log::cleaner::{Candidate, CleanerConfig};
use crate::log::integrity::manifest::MANIFEST;
use crate::log::*;
use ottla_base::rng::Rng;
use ottla_config::topic::Tiering;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, stored_batches};
use std::ops::Range;
use std::path::Path;

const DIR: &str = "/logs/topic-0";
const TIME: i64 = 1_700_000_000_000;
/// The log end offset of [`World::filled`], whose segments have ten batches of one record each.
const END: i64 = 45;

/// Runs the scrubber over all of `log`.
fn scrub(log: &mut Log) -> CheckCounts {
    let mut scrub = log.begin_scrub(ScrubScope::All);
    while log.scrub_step(&mut scrub, 300).unwrap() {}
    log.snapshot().take_check_counts()
}

pub(super) fn assert_nothing_is_lost(log: &mut Log) {
    scrub(log);
    assert!(log.lost().is_empty(), "{}", log.lost());
}

/// Asserts that opening `log` has found no loss, and has set nothing aside.
pub(super) fn assert_no_alarm(log: &mut Log) {
    assert_eq!(scrub(log).losses, 0, "{}", log.lost());
    assert_eq!(integrity::salvage::aside_bytes(&log.files), 0);
}

/// Runs a cleaning, and returns whether it completed.
pub(super) fn compact(log: &mut Log) -> bool {
    let candidate = Candidate::of(&log.snapshot(), log.config(), None, now(2).wall_ms).unwrap();
    let Some(mut cleaning) = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now(2)).unwrap() else {
        return false;
    };
    loop {
        match cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(log, now(2))) {
            Ok(false) => {}
            done => return done.is_ok(),
        }
    }
}

fn path(base: i64, suffix: &str) -> PathBuf {
    Path::new(DIR).join(file_name(base, suffix))
}

fn plain() -> LogConfig {
    LogConfig { index_interval_bytes: 100, retention_ms: -1, ..LogConfig::default() }
}

fn compacted() -> LogConfig {
    LogConfig { compact: true, delete: false, ..plain() }
}

struct World {
    disk: SimStorage,
    log: Log,
}

impl World {
    fn new(config: LogConfig) -> World {
        let disk = SimStorage::new();
        let log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config, OpenParams::default(), now(0)).unwrap();
        World { disk, log }
    }

    fn filled(config: LogConfig) -> World {
        let mut world = World::new(config);
        for offset in 0..END {
            world.put(&format!("key {offset:02}"));
            if offset % 10 == 9 {
                world.roll();
            }
        }
        world
    }

    /// Creates a log in which compaction has left a gap at the end of the segments 0 and 10, and nothing of segment 20.
    fn with_gaps() -> World {
        let mut world = World::new(LogConfig { segment_bytes: 1000, ..compacted() });
        for offset in 0..END {
            world.put(&if offset % 10 < 6 && offset / 10 != 2 { format!("key {offset:02}") } else { "the key".into() });
            if offset % 10 == 9 {
                world.roll();
            }
        }
        assert!(world.compact());
        world
    }

    fn append(&mut self, builder: &BatchBuilder) -> i64 {
        let batch = AppendBatch::new(&builder.build().unwrap()).unwrap();
        let info = self.log.append_as_leader(&[batch], AppendOrigin::Coordinator, 3, now(1)).unwrap();
        self.log.set_high_watermark(info.last_offset + 1);
        info.first_offset
    }

    fn put(&mut self, key: &str) -> i64 {
        let time = TIME + self.log.log_end_offset();
        self.append(BatchBuilder::new(0).append_kv(time, Some(key.as_bytes()), Some(b"a value")))
    }

    fn put_transactional(&mut self, producer_id: i64) -> i64 {
        let sequence = self.log.producer(producer_id).map_or(-1, |producer| producer.last_seq()) + 1;
        let mut builder = BatchBuilder::new(0);
        builder.producer(producer_id, 0, sequence).transactional(true).append_kv(TIME, None, Some(b"a value"));
        self.append(&builder)
    }

    fn abort(&mut self, producer_id: i64) -> i64 {
        let mut builder = BatchBuilder::new(0);
        builder.producer(producer_id, 0, -1).transactional(true).control(true);
        self.append(builder.append_kv(TIME, Some(&[0; 4]), Some(&[0; 6])))
    }

    fn roll(&mut self) {
        self.log.roll(None, now(1)).unwrap();
    }

    fn compact(&mut self) -> bool {
        compact(&mut self.log)
    }

    /// Flushes, stops, and starts from a copy of the disk that `harm` has changed.
    fn restart(&mut self, clean_shutdown: bool, harm: impl FnOnce(&SimStorage)) -> World {
        self.log.close_clean(now(3)).unwrap();
        let disk = self.disk.fork();
        harm(&disk);
        let (recovery_point, log_start_offset) = (self.log.recovery_point(), self.log.log_start_offset());
        let params = OpenParams { clean_shutdown, recovery_point, log_start_offset, ..OpenParams::default() };
        let config = self.log.config().clone();
        let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config, params, now(4)).unwrap();
        log.set_high_watermark(log.log_end_offset());
        World { disk, log }
    }

    fn batch_size(&self) -> u64 {
        self.disk.read(&path(0, ".log")).unwrap().len() as u64 / 10
    }

    /// Returns the offsets that a consumer gets from `at` on, and the lost ones at which it fails.
    fn consume(&mut self, mut at: i64) -> (Vec<i64>, Option<Range<i64>>) {
        let (log, mut got) = (self.log.snapshot(), Vec::new());
        while at < log.log_end_offset {
            let bytes = match log.read(at, 1 << 20, log.log_end_offset, true) {
                Err(ReadError::Lost { offsets, .. }) => return (got, Some(offsets)),
                plan => plan.unwrap().read_all().unwrap(),
            };
            assert!(!bytes.is_empty(), "at {at}");
            got.extend(stored_batches(&bytes).map(|batch| batch.unwrap().0.base_offset));
            at = got[got.len() - 1] + 1;
        }
        (got, None)
    }

    /// Asserts that a log from [`Self::filled`] has lost exactly the offsets `lost`.
    fn assert_loses(&mut self, lost: Range<i64>, case: &str) {
        assert_eq!(self.consume(0), (Vec::from_iter(0..lost.start), Some(lost.clone())), "{case}");
        assert_eq!(self.consume(lost.end), (Vec::from_iter(lost.end..END), None), "{case}");
        self.log.note_findings().unwrap();
        assert_eq!((self.log.log_start_offset(), self.log.lost().ranges()), (0, &[lost][..]), "{case}");
    }
}

fn truncate(disk: &SimStorage, base: i64, len: u64) {
    disk.open(&path(base, ".log"), OpenMode::ReadWrite).unwrap().set_len(len).unwrap();
}

fn remove(disk: &SimStorage, base: i64, suffixes: &[&str]) {
    for path in suffixes.iter().map(|suffix| path(base, suffix)).filter(|path| disk.exists(path)) {
        disk.remove_file(&path).unwrap();
    }
}

const ALL_FILES: &[&str] = &[".log", ".index", ".timeindex", ".txnindex", ".snapshot"];

/// Removes the manifest, as Kafka and earlier releases do when they open a log.
fn remove_manifest(disk: &SimStorage) {
    disk.remove_file(&Path::new(DIR).join(MANIFEST)).unwrap();
}

#[test]
fn startup_detects_a_missing_or_short_segment_and_remembers_it_until_it_is_restored() {
    for (config, base, is_clean) in
        [(plain(), 0, true), (plain(), 20, false), (compacted(), 0, false), (compacted(), 30, true)]
    {
        let mut intact = World::filled(config);
        let (size, bytes) = (intact.batch_size(), intact.disk.read(&path(base, ".log")).unwrap());
        for (len, lost_from) in [(None, 0), (Some(0), 0), (Some(9 * size), 9), (Some(4 * size + 30), 4)] {
            let (lost, case) = (base + lost_from..base + 10, format!("segment {base}, {len:?} bytes"));
            let mut world = intact.restart(is_clean, |disk| match len {
                Some(len) => truncate(disk, base, len),
                None => remove(disk, base, ALL_FILES),
            });
            for _ in 0..2 {
                assert_eq!(world.log.lost().ranges(), std::slice::from_ref(&lost), "{case}");
                world.assert_loses(lost.clone(), &case);
                world = world.restart(!is_clean, |_| {});
            }
            let mut world = world.restart(true, |disk| disk.write_atomically(&path(base, ".log"), &bytes).unwrap());
            assert_nothing_is_lost(&mut world.log);
            assert_eq!(world.consume(0), (Vec::from_iter(0..END), None), "{case}");
        }
    }
}

/// Returns a compacted log, and its first segment before and after the compaction.
fn compacted_after_a_backup() -> (World, Vec<u8>, Vec<u8>) {
    let mut world = World::new(compacted());
    for key in ["overwritten", "kept"] {
        world.put(key);
    }
    world.roll();
    let outdated = world.disk.read(&path(0, ".log")).unwrap();
    world.put("overwritten");
    world.roll();
    // The segments are too large to be merged.
    world.log.set_config(LogConfig { segment_bytes: 200, ..compacted() });
    assert!(world.compact());
    let current = world.disk.read(&path(0, ".log")).unwrap();
    world.put("last");
    (world, outdated, current)
}

#[test]
fn a_segment_from_before_a_compaction_is_a_loss_until_the_manifest_is_deleted() {
    let (mut world, outdated, _) = compacted_after_a_backup();
    let mut world = world.restart(true, |disk| disk.write_atomically(&path(0, ".log"), &outdated).unwrap());
    for _ in 0..2 {
        assert!(world.log.lost().overlaps(0..1));
        world = world.restart(true, |_| {});
    }
    let mut world = world.restart(true, remove_manifest);
    assert!(world.log.lost().is_empty(), "{}", world.log.lost());
    assert_eq!(world.consume(0), (vec![0, 1, 2, 3], None));
}

#[test]
fn a_segment_from_before_a_compaction_does_not_end_a_loss() {
    let (mut world, outdated, current) = compacted_after_a_backup();
    let mut world = world.restart(true, |disk| remove(disk, 0, ALL_FILES));
    let lost = world.log.lost().clone();
    assert!(lost.overlaps(0..1));

    assert!(outdated.len() > current.len());
    let mut world = world.restart(true, |disk| disk.write_atomically(&path(0, ".log"), &outdated).unwrap());
    for _ in 0..2 {
        assert_eq!(world.log.lost(), &lost);
        world = world.restart(true, |_| {});
    }
    let world = world.restart(true, |disk| {
        remove(disk, 0, ALL_FILES);
        disk.write_atomically(&path(0, ".log"), &current).unwrap();
    });
    assert!(world.log.lost().is_empty(), "{}", world.log.lost());
}

#[test]
fn a_sole_replica_accepts_the_loss_of_only_its_oldest_and_renamed_segments() {
    let mut world = World::filled(plain()).restart(true, |disk| {
        [0, 30].into_iter().for_each(|base| remove(disk, base, &[".log"]));
        disk.rename(&path(20, ".log"), &path(20, ".log.bak")).unwrap();
        truncate(disk, 10, 0);
    });
    world.log.accept_removed_segments().unwrap();
    // The offsets up to the next segment count as those of the renamed one.
    assert_eq!((world.log.log_start_offset(), world.log.lost().to_string().as_str()), (10, "10 to 19"));
    let mut world = World::filled(plain()).restart(true, |disk| remove(disk, 20, &[".log"]));
    world.log.accept_removed_segments().unwrap();
    assert_eq!(world.log.lost().to_string(), "20 to 29");
}

#[test]
fn a_sole_replica_that_is_compacted_gives_up_its_oldest_segment_only_if_that_is_renamed() {
    let mut intact = World::filled(compacted());
    let mut world = intact.restart(true, |disk| remove(disk, 0, &[".log"]));
    world.log.accept_removed_segments().unwrap();
    assert_eq!((world.log.log_start_offset(), world.log.lost().to_string().as_str()), (0, "0 to 9"));
    let mut world = intact.restart(true, |disk| disk.rename(&path(0, ".log"), &path(0, ".log.bak")).unwrap());
    world.log.accept_removed_segments().unwrap();
    assert_eq!((world.log.log_start_offset(), world.log.lost().is_empty()), (10, true));
}

#[test]
fn without_a_manifest_the_indexes_reveal_a_loss() {
    let mut intact = World::filled(compacted());
    let size = intact.batch_size();
    for (base, len, lost) in [(0, None, 0..10), (20, None, 20..30), (20, Some(0), 20..30), (20, Some(size), 21..30)] {
        let mut world = intact.restart(true, |disk| {
            remove_manifest(disk);
            match len {
                Some(len) => truncate(disk, base, len),
                None => remove(disk, base, &[".log"]),
            }
        });
        world.assert_loses(lost.clone(), &format!("segment {base}, {len:?} bytes"));
        assert_eq!(world.restart(true, |_| {}).log.lost().ranges(), [lost]);
    }
}

#[test]
fn the_gaps_of_compaction_are_no_loss() {
    let mut intact = World::with_gaps();
    let (kept, bytes) = (intact.consume(0), intact.disk.read(&path(10, ".log")).unwrap());
    assert!(kept.0.len() < 30 && kept.1.is_none(), "{kept:?}");
    let mut gone = intact.restart(true, |disk| remove(disk, 10, ALL_FILES));
    assert_eq!(gone.consume(0), (Vec::from_iter(0..6), Some(10..20)));
    assert_eq!(gone.consume(7), (Vec::new(), Some(10..20)), "from a gap before the loss");
    let put_back = gone.restart(true, |disk| disk.write_atomically(&path(10, ".log"), &bytes).unwrap());
    intact.log.set_config(plain());
    for mut world in [put_back, intact.restart(true, |_| {}), intact.restart(false, remove_manifest)] {
        assert_nothing_is_lost(&mut world.log);
        assert_eq!(world.consume(0), kept);
    }
}

#[test]
fn no_crash_during_compaction_retention_or_truncation_looks_like_a_loss() {
    let mut intact = World::with_gaps();
    for offset in 0..20 {
        intact.put(&format!("key {offset:02}"));
    }
    intact.roll();
    let jobs: [fn(&mut World); 3] = [
        |world| _ = world.compact(),
        |world| drop(world.log.increment_log_start_offset(40).and_then(|_| world.log.delete_old_segments(now(5)))),
        |world| drop(world.log.truncate_to(13, now(5))),
    ];
    for (job, recovery_point) in jobs.into_iter().zip([65, 65, 13]) {
        for op in 0.. {
            let mut world = intact.restart(true, |_| {});
            world.log.close_clean(now(4)).unwrap();
            world.disk.sync_all(Path::new("/")).unwrap();
            world.disk.stop_at(world.disk.ops() + op);
            job(&mut world);
            let World { disk, log } = world;
            let is_over = !disk.is_stopped();
            drop(log);
            let other = disk.fork();
            disk.kill();
            other.crash(&mut Rng::from_seed(op));
            for disk in [disk, other] {
                let params = OpenParams { clean_shutdown: false, recovery_point, ..OpenParams::default() };
                let mut log = Log::open(Arc::new(disk), Path::new(DIR), compacted(), params, now(6)).unwrap();
                scrub(&mut log);
                assert!(log.lost().is_empty(), "operation {op} with {recovery_point}: {}", log.lost());
            }
            if is_over {
                break;
            }
        }
    }
}

#[test]
fn a_segment_that_is_lost_after_a_kill_during_compaction_is_detected() {
    let mut intact = World::with_gaps();
    for offset in [0, 1, 12, 13, 14, 15, 30] {
        intact.put(&format!("key {offset:02}"));
    }
    intact.roll();
    let mut cleaned = intact.restart(true, |_| {});
    assert!(cleaned.compact());
    let (live, _) = cleaned.consume(0);
    for op in 0.. {
        let mut world = intact.restart(true, |_| {});
        world.disk.stop_at(world.disk.ops() + op);
        world.compact();
        let World { disk, log } = world;
        let is_over = !disk.is_stopped();
        drop(log);
        disk.kill();
        let names = disk.read_dir(Path::new(DIR)).unwrap().into_iter().filter(|it| it.len > 0).map(|it| it.name);
        for name in names.filter(|name| name.ends_with(".log") || name.ends_with(".log.swap")) {
            let disk = disk.fork();
            disk.remove_file(&Path::new(DIR).join(&name)).unwrap();
            remove(&disk, files::offset_of_name(&name).unwrap(), &ALL_FILES[1..]);
            let params = OpenParams { clean_shutdown: false, is_replicated: true, ..OpenParams::default() };
            let log = Log::open(Arc::new(disk.clone()), Path::new(DIR), compacted(), params, now(6)).unwrap();
            let mut world = World { disk, log };
            for &offset in live.iter().filter(|offset| **offset < 45) {
                assert!(offset >= world.log.log_start_offset(), "operation {op}, {name}: the start has moved");
                let is_missed = world.log.lost().overlaps(offset..offset + 1);
                assert!(is_missed || world.consume(offset).0.first() == Some(&offset), "operation {op}, {name}");
            }
        }
        if is_over {
            break;
        }
    }
}

#[test]
fn no_wrong_bit_of_an_old_batch_is_served() {
    let mut intact = World::filled(plain());
    let size = intact.batch_size();
    for offset in [0, 14, 19, 20, 42] {
        for byte in (0..20).chain([26, 40, size - 1]) {
            let (file, position) = (path(offset / 10 * 10, ".log"), (offset % 10) as u64 * size + byte);
            let mut world = intact.restart(true, |disk| disk.flip_bit(&file, position, (offset % 3) as u8).unwrap());
            world.assert_loses(offset..offset + 1, &format!("byte {byte} of batch {offset}"));
        }
    }
}

#[test]
fn of_two_batches_that_claim_an_offset_between_gaps_neither_is_served() {
    let mut intact = World::new(compacted());
    for offset in [0, 4, 6, 10, 14, 20] {
        let batch = BatchBuilder::new(offset).append_kv(TIME, Some(b"key"), None).build().unwrap();
        intact.log.append_as_follower(&batch, 3, now(1)).unwrap();
    }
    let size = intact.log.snapshot().size() / 6;
    // Offset 4 becomes 6, or 6 becomes 4.
    for batch in [1, 2] {
        let mut world = intact.restart(true, |disk| disk.flip_bit(&path(0, ".log"), batch * size + 7, 1).unwrap());
        assert_eq!(world.consume(0), (vec![0], Some(1..10)), "batch {batch}");
        assert_eq!(world.consume(10), (vec![10, 14, 20], None), "batch {batch}");
    }
}

#[test]
fn bytes_from_before_a_restart_are_checked_once_and_new_ones_never() {
    let mut world = World::filled(plain());
    assert!(!world.log.snapshot().needs_check(0, 1 << 20, END, true));
    let mut world = world.restart(true, |_| {});
    world.put("key 45");
    let log = world.log.snapshot();
    assert!(log.try_read(12, 100, END, true).unwrap().is_none());
    log.check_read(12, 100, END, false).unwrap();
    assert!((1..=10 * world.batch_size()).contains(&log.take_check_counts().bytes));
    assert!(
        log.try_read(12, 100, END, true).unwrap().is_some() && log.try_read(END, 1, END + 1, true).unwrap().is_some()
    );
    assert_eq!(log.take_check_counts(), CheckCounts::default());
}

#[test]
fn a_wrong_checkpoint_of_leader_epochs_costs_no_batch() {
    let checkpoint = Path::new(DIR).join("leader-epoch-checkpoint");
    let mut intact = World::filled(plain());
    for text in ["0\n1\n7 0\n", "0\n2\n1 0\n3 20\n", "0\n2\n3 0\n4 44\n"] {
        assert_nothing_is_lost(
            &mut intact.restart(true, |disk| disk.write_atomically(&checkpoint, text.as_bytes()).unwrap()).log,
        );
    }
}

#[test]
fn a_search_by_time_does_not_pass_over_lost_records() {
    let log = World::filled(plain()).restart(true, |disk| remove(disk, 20, ALL_FILES)).log.snapshot();
    let found = |offset: i64| log.offset_for_timestamp(TIME + offset).map(|found| found.unwrap().offset);
    assert_eq!((found(19).unwrap(), found(31).unwrap()), (19, 31));
    assert!(matches!(found(25), Err(ReadError::Lost { .. })));
}

#[test]
fn the_scrubber_finds_corruption_and_files_that_vanish_or_shrink() {
    let harms: [(fn(&SimStorage, u64), Range<i64>); 3] = [
        (|disk, size| disk.flip_bit(&path(10, ".log"), 3 * size + 70, 0).unwrap(), 13..14),
        (|disk, _| remove(disk, 10, ALL_FILES), 10..20),
        (|disk, size| truncate(disk, 10, 4 * size + 5), 14..20),
    ];
    for (harm, lost) in harms {
        let mut world = World::filled(plain());
        world.log.close_clean(now(2)).unwrap();
        harm(&world.disk, world.batch_size());
        assert_eq!(scrub(&mut world.log).losses, 1);
        world.assert_loses(lost.clone(), "in this process");
        assert_eq!(world.restart(true, |_| {}).log.lost().ranges(), [lost]);
    }
}

#[test]
fn the_scrubber_reads_a_log_once_although_it_grows_between_all_steps() {
    for scope in [ScrubScope::Old, ScrubScope::All] {
        let mut world = World::filled(plain()).restart(true, |_| {});
        let mut scrub = world.log.begin_scrub(scope);
        let (size, mut read) = (world.log.snapshot().size(), 0);
        while let Some(bytes) = scrub.step(&world.log.snapshot(), 1).unwrap() {
            read += bytes;
            assert!(read <= size, "{scope:?} has read {read} bytes of a log that had {size}");
            world.put("a key");
        }
        assert_eq!(read, size, "{scope:?}");
    }
}

#[test]
fn the_scrubber_ends_although_the_log_is_truncated_between_all_steps() {
    let mut world = World::filled(plain());
    let (mut scrub, mut steps) = (world.log.begin_scrub(ScrubScope::All), 0);
    while scrub.step(&world.log.snapshot(), 1).unwrap().is_some() {
        steps += 1;
        assert!(steps <= END, "the pass makes no progress");
        world.put("a key");
        assert!(world.log.truncate_to(END, now(5)).unwrap());
    }
}

#[test]
fn the_scrubber_does_not_follow_a_log_that_grows_again_after_a_truncation() {
    let mut world = World::filled(plain());
    let mut scrub = world.log.begin_scrub(ScrubScope::All);
    scrub.step(&world.log.snapshot(), 1 << 20).unwrap();
    world.log.truncate_to(41, now(5)).unwrap();
    for base_offset in [10, 20, 30, 40] {
        assert!(scrub.step(&world.log.snapshot(), 1 << 20).unwrap().is_some(), "segment {base_offset}");
    }
    world.put("a key");
    assert_eq!(scrub.step(&world.log.snapshot(), 1 << 20).unwrap(), None);
}

#[test]
fn a_read_that_misses_its_file_leads_to_lost_offsets() {
    let mut world = World::filled(plain());
    world.log.close_clean(now(2)).unwrap();
    remove(&world.disk, 10, &[".log"]);
    let error = world.log.snapshot().read(12, 100, END, true).unwrap_err();
    world.log.note_read_error(&error).unwrap();
    world.assert_loses(10..20, "in this process");
}

#[test]
fn the_scrubber_rebuilds_wrong_indexes() {
    let mut intact = World::filled(plain());
    assert_eq!(scrub(&mut intact.log).rebuilt_indexes, 0);
    for file in [path(10, ".index"), path(10, ".timeindex")] {
        let right = intact.disk.read(&file).unwrap();
        for byte in 0..right.len() as u64 {
            let mut world = intact.restart(true, |disk| disk.flip_bit(&file, byte, 2).unwrap());
            assert_eq!(scrub(&mut world.log).rebuilt_indexes, 1, "byte {byte} of {file:?}");
            assert_eq!(world.disk.read(&file).unwrap(), right, "byte {byte} of {file:?}");
            assert!(world.log.lost().is_empty());
        }
    }
}

/// Creates a log with a non-transactional record at offset 0. The transaction at 1 is aborted in the next segment, far
/// from the log's end.
fn with_an_abort() -> World {
    let mut world = World::new(plain());
    world.put("first");
    world.put_transactional(7);
    world.roll();
    world.abort(7);
    world.roll();
    world.append(BatchBuilder::new(0).append_kv(TIME, None, Some(&vec![0; 40_000])));
    world.put("last");
    world
}

#[test]
fn a_lost_index_of_aborts_is_rebuilt_for_its_first_reader_or_in_the_background() {
    let mut intact = with_an_abort();
    let (right, aborted) =
        (intact.disk.read(&path(2, ".txnindex")).unwrap(), intact.log.snapshot().aborted_transactions(0, 2));
    for has_reader in [true, false] {
        let mut world = intact.restart(true, |disk| remove(disk, 2, &[".txnindex"]));
        if has_reader {
            let log = world.log.snapshot();
            log.read(0, 1000, 5, true).unwrap();
            assert_eq!(log.try_aborted_transactions(0, 2).unwrap(), None);
            log.check_read(0, 1000, 5, true).unwrap();
            assert_eq!(log.try_aborted_transactions(0, 2).unwrap().as_ref(), aborted.as_ref().ok());
            world.log.note_findings().unwrap();
        } else {
            assert_eq!(scrub(&mut world.log).rebuilt_indexes, 1);
        }
        assert_eq!(world.disk.read(&path(2, ".txnindex")).unwrap(), right);
    }
}

#[test]
fn an_index_of_aborts_that_vanishes_under_a_running_process_is_rebuilt() {
    let mut world = with_an_abort();
    let aborted = world.log.snapshot().aborted_transactions(0, 2).unwrap();
    world.log.close_clean(now(2)).unwrap();
    remove(&world.disk, 2, &[".txnindex"]);
    let error = world.log.snapshot().aborted_transactions(0, 2).unwrap_err();
    world.log.note_read_error(&error).unwrap();
    assert_eq!(aborted.len(), 1);
    assert_eq!(world.log.snapshot().aborted_transactions(0, 2).unwrap(), aborted);
}

#[test]
fn a_transaction_whose_marker_may_be_lost_is_not_shown_as_committed() {
    let log = with_an_abort().restart(true, |disk| remove(disk, 2, ALL_FILES)).log.snapshot();
    let checked = log.check_read(0, 1000, 5, true);
    assert!(matches!(&checked, Err(ReadError::Lost { offsets, .. }) if *offsets == (1..3)), "{checked:?}");
    assert!(log.check_read(0, 1000, 5, false).is_ok());
}

#[test]
fn a_marker_that_is_zeroed_after_its_magic_byte_still_aborts() {
    let mut world = with_an_abort().restart(true, |disk| {
        disk.open(&path(2, ".log"), OpenMode::ReadWrite).unwrap().write_all_at(&[0; 61], 17).unwrap();
    });
    let log = world.log.snapshot();
    drop(log.check_read(0, 1000, 5, true));
    assert_eq!(log.indexed_aborts(0, 2).unwrap().len(), 1);
}

#[test]
fn corruption_that_a_replay_skips_is_marked_as_lost_at_once() {
    let mut intact = World::filled(plain());
    let position = intact.batch_size();
    let mut world = intact.restart(true, |disk| {
        disk.open(&path(40, ".log"), OpenMode::ReadWrite).unwrap().write_all_at(&[0; 30], position).unwrap();
    });
    world.put_transactional(7);
    world.log.truncate_to(44, now(5)).unwrap();
    assert_eq!(world.log.lost().to_string(), "41 to 41");
}

#[test]
fn compaction_does_not_hide_an_offset_or_epoch_that_became_corrupt_at_runtime() {
    for (offset, byte, bit) in [(1, 7, 0), (9, 7, 2), (4, 15, 1), (4, 15, 2)] {
        let mut world = World::filled(compacted());
        world.disk.flip_bit(&path(0, ".log"), offset * world.batch_size() + byte, bit).unwrap();
        assert!(!world.compact(), "bit {bit} of byte {byte}");
        world.log.note_findings().unwrap();
        assert_eq!(world.log.lost().to_string(), format!("{offset} to {offset}"));
    }
}

#[test]
fn compaction_does_not_copy_corruption_below_the_log_start_offset() {
    let mut world = World::filled(compacted());
    world.log.increment_log_start_offset(3).unwrap();
    // Offset 1 becomes 9.
    world.disk.flip_bit(&path(0, ".log"), world.batch_size() + 7, 3).unwrap();
    assert!(!world.compact());
    assert_eq!(world.consume(3), (Vec::from_iter(3..END), None));
    world.log.increment_log_start_offset(10).unwrap();
    world.log.delete_old_segments(now(2)).unwrap();
    assert!(world.compact());
}

#[test]
fn a_recovery_keeps_a_leader_epoch_whose_only_batch_has_a_wrong_one() {
    let mut intact = World::new(plain());
    for (offset, epoch) in [(0, 3), (1, 3), (2, 4), (3, 5), (4, 5)] {
        let mut batch = BatchBuilder::new(offset);
        batch.partition_leader_epoch(epoch).append_kv(TIME, None, Some(b"a value"));
        intact.log.append_as_follower(&batch.build().unwrap(), 5, now(1)).unwrap();
    }
    let position = intact.disk.read(&path(0, ".log")).unwrap().len() as u64 / 5 * 2;
    // Epoch 4 becomes 68, or 0.
    for bit in [6, 2] {
        let world = intact.restart(false, |disk| disk.flip_bit(&path(0, ".log"), position + 15, bit).unwrap());
        assert_eq!(world.log.lost().to_string(), "2 to 2", "bit {bit}");
        assert_eq!(world.log.epochs().epoch_for_offset(2), Some(4), "bit {bit}");
    }
}

#[test]
fn recovery_keeps_a_leader_epoch_that_begins_with_a_corrupt_batch() {
    let mut intact = World::new(plain());
    intact.put("of epoch 3");
    intact.roll();
    for offset in [1, 2] {
        let batch = BatchBuilder::new(offset).partition_leader_epoch(4).append_kv(TIME, None, Some(b"a value")).build();
        intact.log.append_as_follower(&batch.unwrap(), 4, now(1)).unwrap();
    }
    let world = intact.restart(false, |disk| disk.flip_bit(&path(1, ".log"), 70, 0).unwrap());
    assert_eq!((world.log.lost().to_string().as_str(), world.log.epochs().epoch_for_offset(1)), ("1 to 1", Some(4)));
}

#[test]
fn a_transaction_is_undecided_if_a_follower_has_skipped_lost_offsets() {
    let mut world = World::new(plain());
    world.put_transactional(7);
    world.log.skip_lost(3, now(2)).unwrap();
    world.put("last");
    let log = world.log.snapshot();
    assert!(log.needs_check(0, 1000, 4, true));
    let checked = log.check_read(0, 1000, 4, true);
    assert!(matches!(&checked, Err(ReadError::Lost { offsets, .. }) if *offsets == (0..3)), "{checked:?}");
}

#[test]
fn a_deleted_transaction_stays_ended_only_if_its_marker_may_be_lost() {
    let mut open = World::new(plain());
    open.put_transactional(7);
    open.put("deleted");
    open.put("kept");
    let mut with_loss = with_an_abort().restart(true, |disk| remove(disk, 2, ALL_FILES));
    // Without a later snapshot, startup must rely on the marker.
    let with_loss =
        with_loss.restart(false, |disk| [3, 5].into_iter().for_each(|base| remove(disk, base, &[".snapshot"])));
    for (mut world, start, stays_open) in [(open, 2, true), (with_loss, 4, false)] {
        let is_open = |world: &World| world.log.producer(7).is_some_and(|it| it.current_txn_first_offset.is_some());
        assert!(is_open(&world));
        world.log.increment_log_start_offset(start).unwrap();
        assert_eq!(is_open(&world), stays_open);
        let params = OpenParams { clean_shutdown: false, log_start_offset: start, ..OpenParams::default() };
        let disk = world.disk.fork();
        let log = Log::open(Arc::new(disk.clone()), Path::new(DIR), plain(), params, now(4)).unwrap();
        let mut world = World { disk, log };
        assert_eq!(is_open(&world), stays_open, "after a kill");
        world.log.truncate_to(start, now(5)).unwrap();
        assert_eq!(is_open(&world), stays_open, "after a truncation");
    }
}

#[test]
fn a_log_with_a_loss_is_not_compacted() {
    let mut intact = World::filled(compacted());
    let mut world = intact.restart(true, |disk| disk.flip_bit(&path(10, ".log"), 13, 0).unwrap());
    assert!(!world.compact(), "the cleaner finds the corruption");
    assert!(!world.compact());
    assert_eq!(world.log.lost().to_string(), "10 to 10");
}

#[test]
fn deletion_and_truncation_end_a_loss() {
    let mut gone = World::filled(plain()).restart(true, |disk| remove(disk, 20, ALL_FILES));
    let mut world = gone.restart(true, |_| {});
    world.log.increment_log_start_offset(25).unwrap();
    assert_eq!(world.restart(true, |_| {}).log.lost().to_string(), "25 to 29");
    world.log.set_config(LogConfig { retention_bytes: 1, ..plain() });
    world.log.delete_old_segments(now(5)).unwrap();
    assert_nothing_is_lost(&mut world.restart(true, |_| {}).log);

    gone.log.truncate_to(25, now(5)).unwrap();
    assert_eq!(gone.put("key 20"), 20, "the log does not end with lost offsets");
    assert_nothing_is_lost(&mut gone.restart(true, |_| {}).log);
}

#[test]
fn a_repair_is_judged_by_its_files_and_other_losses_stay() {
    let mut intact = World::filled(plain());
    let size = intact.batch_size() as usize;
    let bytes = [10, 20].map(|base| intact.disk.read(&path(base, ".log")).unwrap()).concat();
    let mut world = intact.restart(true, |disk| [0, 20].into_iter().for_each(|base| remove(disk, base, ALL_FILES)));
    assert_eq!(world.restart(true, |_| {}).log.lost().ranges(), [0..10, 20..30], "the loss remains before the swap");
    let with_gap = [&bytes[..size], &bytes[15 * size..]].concat();
    let world = world.restart(true, |disk| disk.write_atomically(&path(10, ".log.swap"), &with_gap).unwrap());
    assert_eq!(world.log.lost().to_string(), "0 to 9");
}

#[test]
fn a_tiered_log_has_lost_a_first_segment_only_if_that_was_not_copied() {
    let tiering =
        Tiering { copies: true, local_retention_ms: -1, local_retention_bytes: -1, copy_lag_ms: 0, copy_lag_bytes: 0 };
    let mut world = World::filled(LogConfig { tiering: Some(tiering), ..plain() });
    let mut world = world.restart(true, |disk| remove(disk, 0, ALL_FILES));
    world.log.set_copied_end(0);
    world.assert_loses(0..10, "not copied");
    assert_eq!(world.log.snapshot().closed_segments(0).count(), 0, "uploads stop at the lost offsets");
    world.log.set_copied_end(10);
    assert!(world.log.lost().is_empty() && world.log.snapshot().is_remote(0));
}

#[test]
fn unflushed_segments_stay_deleted_after_a_resumed_deletion_and_a_power_cut() {
    let tiering =
        Tiering { copies: true, local_retention_ms: -1, local_retention_bytes: 0, copy_lag_ms: 0, copy_lag_bytes: 0 };
    let mut resumed = 0;
    for op in 0.. {
        let mut world = World::new(LogConfig { tiering: Some(tiering), ..plain() });
        world.put("copied");
        world.log.roll(None, now(0)).unwrap();
        let World { disk, mut log } = world;
        disk.sync_dir(Path::new(DIR)).unwrap();
        log.set_copied_end(1);
        let failing = disk.ops() + op;
        disk.fail_at(failing, std::io::ErrorKind::Interrupted);
        let first = log.delete_old_segments(now(1));
        if disk.ops() < failing {
            break;
        }
        disk.calm();
        if log.is_offline() {
            continue;
        }
        resumed += usize::from(first.is_err());
        log.delete_old_segments(now(2)).unwrap();
        for seed in 0..20 {
            let crashed = disk.fork();
            crashed.crash(&mut Rng::from_seed(seed));
            assert!(!crashed.exists(&path(0, ".log")), "operation {op}, seed {seed}");
        }
    }
    assert!(resumed > 0);
}

#[test]
fn no_flipped_bit_in_a_time_index_expires_a_segment() {
    let mut intact = World::filled(LogConfig { retention_ms: 86_400_000, ..plain() });
    intact.restart(true, |_| {});
    let index = path(0, ".timeindex");
    let size = intact.disk.read(&index).unwrap().len() as u64;
    for (byte, bit) in (size - 12..size).flat_map(|byte| (0..8).map(move |bit| (byte, bit))) {
        let mut world = intact.restart(true, |disk| disk.flip_bit(&index, byte, bit).unwrap());
        assert_eq!(world.log.delete_old_segments(now(5)).unwrap(), 0, "bit {bit} of byte {byte}");
    }
    assert_eq!(intact.restart(true, |_| {}).log.delete_old_segments(now(2 * 86_400_000)).unwrap(), 5);
}

#[test]
fn no_flipped_bit_in_a_time_index_changes_the_record_with_the_largest_timestamp() {
    let mut intact = World::new(plain());
    for times in [[1, 2, 3, 4, 5, 9, 4, 9, 9, 9], [3, 8, 8, 2, 9, 9, 1, 1, 1, 1], [1, 2, 3, 4, 5, 6, 7, 8, 8, 8]] {
        for time in times {
            intact.append(BatchBuilder::new(0).append_kv(TIME + time, None, Some(b"a value")));
        }
        intact.roll();
    }
    intact.append(BatchBuilder::new(0).append_kv(TIME, None, Some(b"a value")));
    intact.restart(true, |_| {});
    for index in [0, 10, 20].map(|base| path(base, ".timeindex")) {
        let size = intact.disk.read(&index).unwrap().len() as u64;
        assert!(size >= 24);
        for (byte, bit) in (size - 24..size).flat_map(|byte| (0..8).map(move |bit| (byte, bit))) {
            let case = format!("bit {bit} of byte {byte} in {index:?}");
            let log = intact.restart(true, |disk| disk.flip_bit(&index, byte, bit).unwrap()).log.snapshot();
            // This confirms the largest timestamps, as a brief search requires.
            assert_eq!(log.offset_for_timestamp(i64::MAX).unwrap(), None, "{case}");
            assert_eq!(log.search_briefly(None), None, "{case}");
            let found = log.max_timestamp_offset().unwrap();
            assert_eq!(found.map(|it| (it.offset, it.timestamp)), Some((5, TIME + 9)), "{case}");
            assert!(log.search_briefly(None).is_none_or(|brief| brief == found), "{case}");
        }
    }
}

#[test]
fn a_brief_search_gives_up_at_a_corrupt_header() {
    let mut world = World::filled(LogConfig { index_interval_bytes: 1 << 20, ..plain() });
    let log = world.log.snapshot();
    assert!(log.search_briefly(Some(TIME + 5)).is_some());
    world.disk.flip_bit(&path(0, ".log"), 2 * world.batch_size() + 16, 3).unwrap();
    assert_eq!(log.search_briefly(Some(TIME + 5)), None);
    assert_eq!(log.offset_for_timestamp(TIME + 5).unwrap().map(|it| it.offset), Some(5));
}

#[test]
fn corrupt_leader_epochs_are_rebuilt_with_and_without_a_checksum() {
    let (mut intact, file) = (World::filled(plain()), Path::new(DIR).join("leader-epoch-checkpoint"));
    let written = String::from_utf8(intact.restart(true, |_| {}).disk.read(&file).unwrap()).unwrap();
    for text in [written.replace("3 0", "2 0"), "0\n1\n2 0\n".into(), "0\n2\n3 0\n4 20\n".into()] {
        let world = intact.restart(true, |disk| disk.write_atomically(&file, text.as_bytes()).unwrap());
        assert_eq!(world.log.epochs().entries(), intact.log.epochs().entries(), "{text:?}");
    }
}

#[test]
fn recovery_truncates_at_a_torn_write_but_not_at_corruption_amid_committed_records() {
    let mut intact = World::filled(plain());
    let size = intact.batch_size();
    for (high_watermark, is_torn, end) in [(END, false, END), (41, false, 41), (END, true, 41)] {
        let disk = intact.restart(true, |_| {}).disk;
        let file = disk.open(&path(40, ".log"), OpenMode::ReadWrite).unwrap();
        match is_torn {
            true => file.write_all_at(&vec![0; size as usize], size).unwrap(),
            false => disk.flip_bit(&path(40, ".log"), size + 70, 0).unwrap(),
        }
        let params = OpenParams { recovery_point: 40, high_watermark, is_replicated: true, ..OpenParams::default() };
        let params = OpenParams { clean_shutdown: false, ..params };
        let log = Log::open(Arc::new(disk), Path::new(DIR), plain(), params, now(4)).unwrap();
        assert_eq!((log.log_end_offset(), log.lost().overlaps(41..42)), (end, end == END));
    }
}

#[test]
fn a_replica_deletes_no_committed_record_without_evidence() {
    let deletions: [fn(&mut Log) -> bool; 3] = [
        |log| log.truncate_to(20, now(5)).is_ok(),
        |log| log.truncate_fully_and_start_at(20, None, now(5)).is_ok(),
        |log| log.remove_replica(ottla_base::ids::Uuid::from_u128(1), "topic-0.1-delete").is_ok(),
    ];
    for delete in deletions {
        let mut world = World::filled(plain());
        world.log.serve_as_replica();
        let files = world.disk.read_dir(Path::new(DIR)).unwrap().len();
        assert!(!ottla_base::invariant::testing::as_in_release(|| delete(&mut world.log)));
        assert_eq!((world.log.log_end_offset(), world.disk.read_dir(Path::new(DIR)).unwrap().len()), (END, files));
    }
}

#[test]
fn a_replica_without_a_recovery_point_does_not_believe_a_last_batch_after_a_gap() {
    let mut intact = World::filled(plain());
    let size = intact.batch_size();
    // Offset 44 becomes 45.
    let disk = intact.restart(true, |_| {}).disk;
    disk.flip_bit(&path(40, ".log"), 4 * size + 7, 0).unwrap();
    let params = OpenParams { is_replicated: true, ..OpenParams::default() };
    let log = Log::open(Arc::new(disk), Path::new(DIR), plain(), params, now(4)).unwrap();
    assert_eq!((log.log_end_offset(), log.lost().overlaps(44..45)), (END, true));
}

#[test]
fn an_aborted_transaction_is_not_believed_to_start_before_an_earlier_marker_of_its_producer() {
    let mut intact = World::new(plain());
    intact.put("a key");
    intact.put("a key");
    intact.abort(7);
    assert_eq!((intact.put_transactional(7), intact.abort(7)), (3, 4));
    intact.roll();
    // The entry's first offset 3 becomes 1.
    let mut world = intact.restart(true, |disk| disk.flip_bit(&path(0, ".txnindex"), 17, 1).unwrap());
    scrub(&mut world.log);
    let aborted = world.log.snapshot().indexed_aborts(0, 5).unwrap();
    assert_eq!(Vec::from_iter(aborted.iter().map(|txn| txn.first_offset)), [3]);
}

#[test]
fn zeros_that_end_within_a_base_offset_hide_no_loss() {
    let mut intact = World::new(plain());
    (0..300).for_each(|_| _ = intact.put("key"));
    let size = intact.log.snapshot().size() as usize / 300;
    for (victim, bytes) in [(290, 7), (290, 8), (299, 7), (299, 8)] {
        for is_clean in [true, false] {
            let mut world = intact.restart(is_clean, |disk| {
                let file = disk.open(&path(0, ".log"), OpenMode::ReadWrite).unwrap();
                file.write_all_at(&vec![0; victim * size + bytes], 0).unwrap();
            });
            let case = format!("{bytes} bytes of batch {victim}, clean shutdown: {is_clean}");
            assert_eq!(world.log.log_end_offset(), 300, "{case}");
            assert_eq!(world.consume(0), (vec![], Some(0..victim as i64 + 1)), "{case}");
        }
    }
}

#[test]
fn an_intact_batch_between_two_corrupt_headers_stays_readable() {
    let mut intact = World::new(plain());
    (0..300).for_each(|_| _ = intact.put("key"));
    let size = intact.log.snapshot().size() / 300;
    let flip_magic = |disk: &SimStorage, batch: u64| disk.flip_bit(&path(0, ".log"), batch * size + 16, 6).unwrap();
    let mut world = intact.restart(true, |disk| [10, 12].into_iter().for_each(|batch| flip_magic(disk, batch)));
    assert_eq!(world.consume(11), (vec![11], Some(12..13)));
}

fn recover_replica(disk: SimStorage, recovery_point: i64, high_watermark: i64) -> Log {
    let params = OpenParams {
        clean_shutdown: false,
        is_replicated: true,
        recovery_point,
        high_watermark,
        ..OpenParams::default()
    };
    Log::open(std::sync::Arc::new(disk), Path::new(DIR), plain(), params, now(4)).unwrap()
}

#[test]
fn batches_after_a_torn_write_confirm_no_offset() {
    let mut intact = World::filled(plain());
    for (recovery_point, torn) in [(40, 1), (40, 2), (41, 1), (41, 2)] {
        let (size, disk) = (intact.batch_size(), intact.restart(true, |_| {}).disk);
        // Offset 40 becomes 41.
        disk.flip_bit(&path(40, ".log"), 7, 0).unwrap();
        let file = disk.open(&path(40, ".log"), OpenMode::ReadWrite).unwrap();
        file.write_all_at(&vec![0; size as usize], torn * size).unwrap();
        assert_eq!(recover_replica(disk, recovery_point, 40).log_end_offset(), 40, "{recovery_point}, {torn}");
    }
}

#[test]
fn committed_corruption_after_a_gap_truncates_nothing() {
    let mut intact = World::new(compacted());
    for offset in [0, 5, 6, 7] {
        let batch = BatchBuilder::new(offset).append_kv(TIME, Some(b"key"), None).build().unwrap();
        intact.log.append_as_follower(&batch, 3, now(1)).unwrap();
        if offset == 6 {
            intact.roll();
        }
    }
    let (size, disk) = (intact.log.snapshot().size() / 4, intact.restart(true, |_| {}).disk);
    disk.flip_bit(&path(0, ".log"), 2 * size + 67, 0).unwrap();
    assert_eq!(recover_replica(disk, 0, 8).log_end_offset(), 8);
}

#[test]
fn neither_of_two_contradictory_leader_epochs_is_served() {
    for epochs in [&[0, 2, 2, 2][..], &[0, 2, 2, 3, 3], &[0, 2, 2]] {
        let mut intact = World::new(plain());
        for (offset, epoch) in (0..).zip(epochs) {
            let mut batch = BatchBuilder::new(offset);
            batch.partition_leader_epoch(*epoch).append_kv(TIME, None, Some(b"a value"));
            intact.log.append_as_follower(&batch.build().unwrap(), 3, now(1)).unwrap();
        }
        let position = intact.log.snapshot().size() / epochs.len() as u64 * 2;
        // The third epoch becomes 0.
        let mut world = intact.restart(true, |disk| disk.flip_bit(&path(0, ".log"), position + 15, 1).unwrap());
        assert_eq!(world.consume(0), (vec![0], Some(1..3)), "{epochs:?}");
    }
}
