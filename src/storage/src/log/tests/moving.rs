//! Tests moves between two log directories on the simulated disk. The log gets appends, deletions and flushes while it
//! is copied. A kill or a power cut interrupts it at every disk operation, and it restarts until the move is complete.
//!
//! After every crash there must be exactly one live log. It holds all records after a kill, and all flushed records
//! after a power cut. A resumed move ends with the contents of the current log.

use super::{batch, now, producer_batch};
use crate::log::moving::{FutureLog, announce};
use crate::log::*;
use crate::log_dirs::checkpoints::{self, LOG_START_OFFSET, RECOVERY_POINT};
use crate::log_dirs::names::{DirKind, log_dir_name, suffixed_dir_name};
use crate::log_dirs::scan::{check_duplicate_logs, settle_replaced};
use crate::log_dirs::{LogDirScan, LogToOpen, scan_log_dir};
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, batches};
use ottla_seed_runner::{Seeds, catch, fault_points, size};
use std::path::Path;

const DIRS: [&str; 2] = ["/a", "/b"];
const FUTURE: &str = "/b/t-0.1-future";

fn config() -> LogConfig {
    LogConfig { segment_bytes: 2048, index_interval_bytes: 100, retention_ms: -1, ..LogConfig::default() }
}

/// Offset and bytes of every batch of a log.
type Content = Vec<(i64, Vec<u8>)>;

fn content(log: &mut Log) -> Option<Content> {
    let view = log.snapshot();
    let (mut at, mut out) = (view.log_start_offset, Vec::new());
    while at < view.log_end_offset {
        let bytes = view.read(at, 1 << 20, view.log_end_offset, true).ok()?.read_all().ok()?;
        if bytes.is_empty() {
            break;
        }
        for (header, range) in batches(&bytes).map_while(Result::ok) {
            out.push((header.base_offset, bytes[range].to_vec()));
            at = header.next_offset();
        }
    }
    Some(out)
}

struct World {
    disk: SimStorage,
    rng: Rng,
    epoch: i32,
    sequence: i32,
    /// What was appended, whether flushed or not.
    written: Content,
    flushed_end: i64,
    start: i64,
}

impl World {
    fn new(seed: u64) -> World {
        let disk = SimStorage::new();
        for dir in DIRS {
            disk.create_dir_all(Path::new(dir)).unwrap();
        }
        disk.sync_dir(Path::new("/")).unwrap();
        World { disk, rng: Rng::from_seed(seed), epoch: 0, sequence: 0, written: vec![], flushed_end: 0, start: 0 }
    }

    fn open(&self, log: &LogToOpen) -> Result<Log, LogError> {
        let params = OpenParams {
            clean_shutdown: false,
            recovery_point: log.recovery_point,
            log_start_offset: log.log_start_offset,
            topic_id: Some(Uuid::from_u128(7)),
            producer_id_expiration_ms: i64::MAX,
            ..OpenParams::default()
        };
        Log::open(Arc::new(self.disk.clone()), &log.path, config(), params, now(0))
    }

    fn scan(&self) -> Vec<LogDirScan> {
        let mut scans: Vec<_> = DIRS.iter().map(|dir| scan_log_dir(&self.disk, Path::new(dir)).unwrap()).collect();
        settle_replaced(&self.disk, &mut scans, &mut Rng::from_seed(9)).unwrap();
        check_duplicate_logs(&scans).unwrap();
        scans
    }

    fn append(&mut self, log: &mut Log) -> Option<()> {
        let new = match self.rng.below(3) {
            0 => {
                self.sequence += 2;
                producer_batch(5, 0, self.sequence - 2, 2)
            }
            _ => batch(1 + self.rng.below(4) as usize, self.rng.below(300) as usize, 1_700_000_000_000),
        };
        let end = log.log_end_offset();
        let mut header = new.header;
        (header.base_offset, header.partition_leader_epoch) = (end, self.epoch);
        self.written.push((end, [header.to_bytes().as_slice(), &new.records].concat()));
        log.append_as_leader(&[new], AppendOrigin::Client, self.epoch, now(1)).ok()?;
        log.set_high_watermark(log.log_end_offset());
        Some(())
    }

    fn flush(&mut self, log: &mut Log, dir: usize) -> Option<()> {
        let end = log.log_end_offset();
        if let Some(request) = log.flush_request(end).ok()? {
            request.run().ok()?;
            log.on_flushed(request.token(), now(1));
        }
        self.flushed_end = self.flushed_end.max(end);
        self.checkpoint(dir, LOG_START_OFFSET, log.log_start_offset())?;
        self.checkpoint(dir, RECOVERY_POINT, log.recovery_point())
    }

    fn checkpoint(&self, dir: usize, name: &str, value: i64) -> Option<()> {
        let mut offsets = checkpoints::read(&self.disk, Path::new(DIRS[dir]), name).unwrap();
        offsets.insert(("t".into(), 0), value);
        checkpoints::write(&self.disk, Path::new(DIRS[dir]), name, &offsets).ok()
    }

    /// Writes, flushes, deletes and copies, and moves the log to the other directory. Returns `None` after a crash.
    fn life(&mut self, logs: &[LogDirScan]) -> Option<()> {
        let find = |kind: DirKind| {
            let all = logs.iter().enumerate().flat_map(|(dir, scan)| scan.logs.iter().map(move |log| (dir, log)));
            all.filter(|(_, log)| log.name.kind == kind).map(|(dir, log)| (dir, log.clone())).next()
        };
        let name = crate::log_dirs::names::parse_dir_name("t-0").unwrap();
        let new = |dir: usize, folder: String| LogToOpen {
            path: Path::new(DIRS[dir]).join(folder),
            name: name.clone(),
            recovery_point: 0,
            log_start_offset: 0,
            high_watermark: None,
            cleaned_offset: None,
        };
        let (from, place) = find(DirKind::Live).unwrap_or_else(|| (0, new(0, log_dir_name("t", 0))));
        let mut current = self.open(&place).ok()?;
        current.set_high_watermark(current.log_end_offset());
        self.epoch += 1;
        let to = 1 - from;
        let (_, place) = find(DirKind::Future)
            .unwrap_or_else(|| (to, new(to, suffixed_dir_name("t", 0, DirKind::Future, &mut Rng::from_seed(1)))));
        let mut future =
            FutureLog::new(self.open(&LogToOpen { recovery_point: 0, log_start_offset: 0, ..place }).ok()?);
        future.align(&current.snapshot(), now(1)).ok()?;
        for _ in 0..30 {
            match self.rng.below(10) {
                0..=4 => self.append(&mut current)?,
                5 => self.flush(&mut current, from)?,
                6 => {
                    let span = (current.log_end_offset() - current.log_start_offset()) as u64;
                    let start = current.log_start_offset() + self.rng.below(span / 3 + 1) as i64;
                    current.increment_log_start_offset(start).ok()?;
                    self.start = current.log_start_offset();
                    current.delete_old_segments(now(1)).ok()?;
                }
                7 => future.flush(now(1)).ok()?,
                _ => drop(future.copy(&current.snapshot(), now(1)).ok()?),
            }
        }
        let start = current.log_start_offset().max(future.log().log_start_offset());
        self.checkpoint(to, LOG_START_OFFSET, start)?;
        self.checkpoint(to, RECOVERY_POINT, future.log().recovery_point())?;
        announce(&self.disk, &current.dir()).ok()?;
        let gone = suffixed_dir_name("t", 0, DirKind::Delete, &mut Rng::from_seed(2));
        let before: Content = content(&mut current)?;
        let end = current.log_end_offset();
        assert!(future.take_over(&mut current, start, ("t-0", &gone), now(1)).ok()?);
        self.flushed_end = end;
        assert_eq!(current.dir(), Path::new(DIRS[to]).join("t-0"));
        let after = content(&mut current)?;
        assert!(before.ends_with(&after), "{before:?}, then {after:?}");
        assert!(after.first().is_none_or(|first| first.0 <= start));
        self.start = self.start.max(start);
        assert_eq!((current.log_start_offset(), current.log_end_offset()), (start, end));
        assert_eq!(current.high_watermark(), end);
        assert_eq!(current.recovery_point(), end);
        // The moved log accepts appends.
        self.append(&mut current)?;
        self.flush(&mut current, to)
    }

    fn check(&mut self, power_cut: bool) {
        let scans = self.scan();
        let live: Vec<&LogToOpen> =
            scans.iter().flat_map(|s| &s.logs).filter(|log| log.name.kind == DirKind::Live).collect();
        let [place] = live.as_slice() else {
            assert!(self.flushed_end == 0 && (power_cut || self.written.is_empty()), "{live:?}");
            self.written.clear();
            return;
        };
        let mut log = self.open(place).unwrap();
        let found = content(&mut log).unwrap();
        let end = log.log_end_offset();
        assert!(end >= self.flushed_end, "flushed up to {}, there up to {end}", self.flushed_end);
        if !power_cut {
            super::loss::assert_no_alarm(&mut log);
            // The last batch may not have been acknowledged.
            let acknowledged = self.written.len().saturating_sub(1);
            assert!(self.written.iter().take(acknowledged).all(|(base, _)| *base < end));
        }
        assert!(log.log_start_offset() <= self.start);
        let start = log.log_start_offset();
        let wanted: Content = self.written.iter().filter(|(base, _)| *base < end).cloned().collect();
        let wanted: Content =
            wanted.into_iter().skip_while(|(base, _)| found.first().is_some_and(|f| base < &f.0)).collect();
        assert_eq!(found, wanted, "from {start} to {end}");
        self.written.retain(|(base, _)| *base < end);
        // Continue from the log's producer state.
        self.sequence = log.producer(5).map_or(self.sequence, |p| p.last_seq() + 1);
    }
}

fn run(seed: u64, stop_at: Option<u64>, power_cut: bool) -> u64 {
    let mut world = World::new(seed);
    if let Some(stop) = stop_at {
        world.disk.stop_at(world.disk.ops() + stop);
    }
    let base = world.disk.ops();
    let done = world.life(&[]).is_some();
    let ops = world.disk.ops() - base;
    assert_eq!(done, stop_at.is_none_or(|stop| stop >= ops));
    // Crash, restart and move the log three times, back and forth between the directories.
    for _ in 0..3 {
        if power_cut {
            world.disk.crash(&mut Rng::from_seed(seed ^ stop_at.unwrap_or(0).wrapping_mul(31)));
        } else {
            world.disk.kill();
        }
        world.check(power_cut);
        let scans = world.scan();
        assert!(world.life(&scans).is_some());
    }
    ops
}

fn every_stop(seeds: std::ops::Range<u64>, power_cut: bool) {
    Seeds::fixed(seeds).run(|seed| {
        for stop in fault_points(0..run(seed, None, power_cut)) {
            catch(|| Ok(run(seed, Some(stop), power_cut))).map_err(|why| format!("stop {stop}: {why}"))?;
        }
        Ok(())
    });
}

#[test]
fn a_kill_at_any_point_of_a_move_loses_nothing() {
    every_stop(0..size(1, 2), false);
}

#[test]
fn a_power_cut_at_any_point_of_a_move_loses_nothing_flushed() {
    every_stop(100..size(101, 102), true);
}

/// Creates an empty log and its future log in two directories.
fn pair() -> (World, Log, FutureLog) {
    let world = World::new(1);
    let (current, future) = (open_at(&world, "/a/t-0"), open_at(&world, FUTURE));
    (world, current, FutureLog::new(future))
}

fn open_at(world: &World, path: &str) -> Log {
    let place = LogToOpen {
        path: path.into(),
        name: crate::log_dirs::names::parse_dir_name("t-0").unwrap(),
        recovery_point: 0,
        log_start_offset: 0,
        high_watermark: None,
        cleaned_offset: None,
    };
    world.open(&place).unwrap()
}

fn append_up_to(log: &mut Log, end: i64, epoch: i32) {
    while log.log_end_offset() < end {
        log.append_as_leader(&[batch(1, 100, 1_700_000_000_000)], AppendOrigin::Client, epoch, now(1)).unwrap();
    }
}

#[test]
fn what_the_current_log_has_replaced_does_not_stay_in_the_future_one() {
    // The log is truncated to 80, and extended in epoch 1 up to `old_end` and in epoch 3 up to `end`.
    for (end, old_end) in [(200, 100), (200, 120), (150, 100), (130, 100), (130, 130)] {
        for at_take_over in [false, true] {
            let (_world, mut current, mut future) = pair();
            append_up_to(&mut current, 80, 1);
            append_up_to(&mut current, 150, 2);
            while future.copy(&current.snapshot(), now(1)).unwrap() > 0 {}
            current.truncate_to(80, now(1)).unwrap();
            append_up_to(&mut current, old_end, 1);
            append_up_to(&mut current, end, 3);
            let wanted = content(&mut current).unwrap();
            if at_take_over {
                assert!(future.take_over(&mut current, 0, ("t-0", "t-0.2-delete"), now(1)).unwrap());
                assert!(content(&mut current).unwrap() == wanted, "{end} {old_end}");
            } else {
                while future.copy(&current.snapshot(), now(1)).unwrap() > 0 {}
                assert!(content(future.log_mut()).unwrap() == wanted, "{end} {old_end}");
            }
        }
    }
}

#[test]
fn what_is_replaced_while_it_is_copied_is_copied_again() {
    let (_world, mut current, mut future) = pair();
    append_up_to(&mut current, 150, 1);
    let before = current.snapshot();
    while future.log().log_end_offset() < 120 {
        future.copy(&before, now(1)).unwrap();
    }
    current.truncate_to(100, now(1)).unwrap();
    append_up_to(&mut current, 200, 2);
    // The new batches have the same size, so a read at the old positions returns intact batches.
    while future.copy(&before, now(1)).is_ok_and(|copied| copied > 0) {}
    while future.copy(&current.snapshot(), now(1)).unwrap() > 0 {}
    assert!(content(future.log_mut()).unwrap() == content(&mut current).unwrap());
}

#[test]
fn a_move_keeps_the_state_that_no_batch_shows() {
    let (_world, mut current, mut future) = pair();
    let write = |log: &mut Log, batch: AppendBatch, txn: TxnCheck| {
        let request = AppendRequest { batches: &[batch], origin: AppendOrigin::Client, txn };
        log.append_group(&[request], 1, now(1)).remove(0).unwrap().first_offset
    };
    write(&mut current, producer_batch(5, 0, 0, 1), TxnCheck::None);
    append_up_to(&mut current, 3, 1);
    current.set_high_watermark(3);
    current.increment_log_start_offset(2).unwrap();
    current.note_isr_membership(IsrMembership { partition_epoch: 4, end_offset: 3 });
    let verification = current.start_verification(Producer { id: 6, epoch: 0 }, 0, false, now(1)).unwrap();

    assert!(future.take_over(&mut current, 2, ("t-0", "t-0.2-delete"), now(1)).unwrap());
    assert_eq!(current.in_sync_epoch(), Some(4));
    assert_eq!(write(&mut current, producer_batch(5, 0, 0, 1), TxnCheck::None), 0, "a retry of a deleted batch");
    let mut builder = BatchBuilder::new(0);
    builder.producer(6, 0, 0).transactional(true).append_kv(now(1).wall_ms, None, None);
    assert_eq!(write(&mut current, AppendBatch::new(&builder.build().unwrap()).unwrap(), verification), 3);
}

#[test]
fn compaction_does_not_make_the_logs_look_divergent() {
    let (_world, mut current, mut future) = pair();
    append_up_to(&mut current, 50, 1);
    for (hole_from, hole_to, epoch) in [(50, 70, 2), (90, 110, 3)] {
        // The first records of the epoch are gone.
        current.assign_epoch_start_offset(epoch, hole_from).unwrap();
        let mut one = batch(1, 100, 1_700_000_000_000);
        (one.header.base_offset, one.header.partition_leader_epoch) = (hole_to, epoch);
        let bytes = [one.header.to_bytes().as_slice(), &one.records].concat();
        current.append_as_follower(&bytes.into(), epoch, now(1)).unwrap();
        append_up_to(&mut current, hole_to + 20, epoch);
    }
    // All records of the last epoch are gone.
    current.assign_epoch_start_offset(4, 130).unwrap();
    current.roll(Some(150), now(1)).unwrap();
    (current.log_end_offset, current.snapshot) = (150, None);
    let view = current.snapshot();
    let mut copied = 0;
    loop {
        match future.copy(&view, now(1)).unwrap() {
            0 => break,
            bytes => copied += bytes,
        }
        assert!(copied <= view.size(), "batches are copied more than once");
    }
    assert_eq!((copied, future.log().log_end_offset()), (view.size(), 150));
    assert!(content(future.log_mut()).unwrap() == content(&mut current).unwrap());
    let generation = future.log().generation;
    future.copy(&view, now(1)).unwrap();
    assert_eq!(future.log().generation, generation, "the future log is not truncated again");
}

#[test]
fn an_exchange_that_fails_at_any_point_leaves_one_usable_log() {
    // The disk fails once, or also fails the rollback, or the process runs out of descriptors.
    let faults: [fn(&SimStorage, u64); 3] = [
        |disk, at| disk.fail_at(disk.ops() + at, std::io::ErrorKind::Other),
        |disk, at| (0..2).for_each(|more| disk.fail_at(disk.ops() + at + more, std::io::ErrorKind::Other)),
        |disk, at| disk.set_descriptors(Some(at)),
    ];
    for (fault, power_cut) in faults.into_iter().flat_map(|fault| [(fault, false), (fault, true)]) {
        let (mut rejected, mut continued) = (0, 0);
        for at in 0.. {
            let (mut world, mut current, mut future) = pair();
            for _ in 0..10 {
                world.append(&mut current).unwrap();
            }
            world.flush(&mut current, 0).unwrap();
            while future.copy(&current.snapshot(), now(1)).unwrap() > 0 {}
            world.checkpoint(1, LOG_START_OFFSET, 0).unwrap();
            announce(&world.disk, &current.dir()).unwrap();
            fault(&world.disk, at);
            let exchanged = future.take_over(&mut current, 0, ("t-0", "t-0.2-delete"), now(1));
            world.disk.calm();
            rejected += u32::from(exchanged.is_err());
            // A log that cannot record that it was not replaced goes offline.
            if !current.is_offline() {
                continued += u32::from(exchanged.is_err());
                world.append(&mut current).unwrap();
                let dir = usize::from(current.dir().starts_with(DIRS[1]));
                world.flush(&mut current, dir).unwrap();
            }
            if power_cut {
                world.disk.crash(&mut Rng::from_seed(at))
            } else {
                world.disk.kill()
            }
            world.check(power_cut);
            if exchanged.is_ok() && at > 20 {
                break;
            }
        }
        assert!(rejected > 3 && continued > 2, "{rejected} {continued}");
    }
}

fn compacted() -> LogConfig {
    LogConfig { compact: true, delete: false, delete_retention_ms: 0, ..config() }
}

fn put(log: &mut Log, key: &str, value: Option<&[u8]>) {
    let batch = BatchBuilder::new(0).append_kv(now(1).wall_ms, Some(key.as_bytes()), value).build().unwrap();
    log.append_as_leader(&[AppendBatch::new(&batch).unwrap()], AppendOrigin::Client, 1, now(1)).unwrap();
    log.set_high_watermark(log.log_end_offset());
}

fn copy_all(future: &mut FutureLog, current: &mut Log) {
    while future.copy(&current.snapshot(), now(1)).unwrap() > 0 {}
}

#[test]
fn a_reopened_future_log_keeps_nothing_that_compaction_has_removed() {
    // The first cleaning removes the value, and the second one the tombstone.
    for (cleanings, config) in [(1, compacted()), (2, compacted()), (1, config()), (2, config())] {
        let (world, mut current, mut future) = pair();
        current.set_config(compacted());
        put(&mut current, "deleted", Some(b"secret"));
        copy_all(&mut future, &mut current);
        drop(future);
        put(&mut current, "deleted", None);
        put(&mut current, "kept", Some(b"value"));
        current.roll(None, now(1)).unwrap();
        assert!((0..cleanings).all(|_| super::loss::compact(&mut current)));
        current.set_config(config.clone());
        let wanted = content(&mut current).unwrap();
        assert!(wanted[0].0 > 0, "compaction has removed the value");

        let mut future = FutureLog::new(open_at(&world, FUTURE));
        future.log_mut().set_config(config);
        future.align(&current.snapshot(), now(2)).unwrap();
        let files = world.disk.read_dir(Path::new(FUTURE)).unwrap();
        assert!(!files.iter().any(|file| file.name.ends_with(".log.deleted")), "{files:?}");
        assert!(future.take_over(&mut current, 0, ("t-0", "t-0.2-delete"), now(2)).unwrap());
        assert_eq!(content(&mut current).unwrap(), wanted, "{cleanings} cleanings");
    }
}

#[test]
fn a_reopened_future_log_that_was_never_compacted_keeps_its_records() {
    let (world, mut current, mut future) = pair();
    append_up_to(&mut current, 50, 1);
    copy_all(&mut future, &mut current);
    drop((current, future));
    let mut future = FutureLog::new(open_at(&world, FUTURE));
    future.align(&open_at(&world, "/a/t-0").snapshot(), now(2)).unwrap();
    assert_eq!(future.log().log_end_offset(), 50);
}

#[test]
fn a_truncation_restarts_a_compacted_move_only_if_compacted_batches_were_fetched() {
    for (purged_end, kept_end) in [(0, 10), (15, 0)] {
        let (_world, mut current, mut future) = pair();
        current.set_config(compacted());
        future.log_mut().set_config(compacted());
        append_up_to(&mut current, 10, 1);
        copy_all(&mut future, &mut current);
        current.truncate_to(5, now(1)).unwrap();
        append_up_to(&mut current, 20, 1);
        current.note_purged(purged_end);
        future.align(&current.snapshot(), now(1)).unwrap();
        assert_eq!(future.log().log_end_offset(), kept_end);
    }
}

#[test]
fn a_future_log_remembers_deleted_records_before_it_takes_over() {
    let (world, mut current, mut future) = pair();
    append_up_to(&mut current, 5, 1);
    current.set_high_watermark(5);
    current.delete_prefix(DeletedPrefix { end_offset: 1, leader_epoch: 1 }).unwrap();
    copy_all(&mut future, &mut current);
    current.delete_prefix(DeletedPrefix { end_offset: 3, leader_epoch: 1 }).unwrap();
    copy_all(&mut future, &mut current);
    drop(future);
    assert_eq!(open_at(&world, FUTURE).log_start_offset(), 3);
}
