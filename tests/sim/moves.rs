//! A compacted partition that moves between two log directories, while keys are written and deleted, transactions end,
//! and the cleaner runs. A move is interrupted by the loss of its target volume or by a restart, and resumes later.
//!
//! The logs, the cleaner and the future log are the real code. The order of their calls is that of the replica manager.
//!
//! Invariant: a `read_committed` consumer finds each key's newest committed value, and nothing else. No deleted key and
//! no aborted record comes back, and neither does a record that DeleteRecords has removed.

use super::model::{Batch, read_batches, read_error};
use super::{Run, Stop, ensure};
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_disk::{SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, BatchHeader};
use ottla_seed_runner::{Seeds, find_bugs};
use ottla_storage::log::cleaner::{Candidate, CleanerConfig};
use ottla_storage::log::moving::{FutureLog, MoveError, announce};
use ottla_storage::log::{AppendBatch, AppendOrigin, CompactionReport, Log, LogConfig, LogEffect, OpenParams};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIRS: [&str; 2] = ["/a", "/b"];
const LIVE: &str = "topic-0";
const FUTURE: &str = "topic-0.1-future";
const GONE: &str = "topic-0.2-delete";
const PRODUCER_ID: i64 = 5;
const EVENTS: u32 = 300;
const SEEDS: u64 = 6;
const SEEDS_PER_BUG: u64 = 300;

/// Bugs that have to be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// A reopened future log is continued, although the current log may have been compacted meanwhile.
    StaleCopyResumed,
}

const BUGS: [(Bug, &str); 1] = [(Bug::StaleCopyResumed, "is back")];

/// Key and value, or a tombstone.
type Row = (Vec<u8>, Option<Vec<u8>>);

#[derive(Debug)]
enum Move {
    None,
    /// Compaction is paused.
    Copying(Box<FutureLog>),
    /// The future log is on its volume, and compaction runs.
    Interrupted,
}

#[derive(Debug)]
struct World {
    rng: Rng,
    bug: Option<Bug>,
    disk: SimStorage,
    now: Now,
    log: Log,
    /// The index of the log's directory.
    directory: usize,
    moving: Move,
    /// The cleaner's checkpoint, which moves with the log.
    cleaned_to: Option<i64>,
    /// The committed records, by offset.
    rows: BTreeMap<i64, Row>,
    /// The records of the open transaction.
    open: BTreeMap<i64, Row>,
    sequence: i32,
    deleted_end: i64,
    seen: BTreeSet<&'static str>,
}

impl From<MoveError> for Stop {
    fn from(error: MoveError) -> Stop {
        Stop::Violation(error.to_string())
    }
}

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 600,
        compact: true,
        delete: false,
        retention_ms: -1,
        file_delete_delay_ms: 0,
        delete_retention_ms: 500,
        min_cleanable_dirty_ratio: 0.0,
        ..LogConfig::default()
    }
}

fn open(disk: &SimStorage, dir: &Path, params: OpenParams, now: Now) -> Run<Log> {
    let params = OpenParams { producer_id_expiration_ms: i64::MAX, ..params };
    Ok(Log::open(Arc::new(disk.clone()), dir, config(), params, now)?)
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> Run<World> {
        let (disk, now) = (SimStorage::new(), Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 });
        DIRS.iter().try_for_each(|dir| disk.create_dir_all(Path::new(dir)))?;
        let mut log = open(&disk, &Path::new(DIRS[0]).join(LIVE), OpenParams::default(), now)?;
        log.serve_as_replica();
        Ok(World {
            rng: Rng::from_seed(seed ^ 0x30fe),
            bug,
            disk,
            now,
            log,
            directory: 0,
            moving: Move::None,
            cleaned_to: None,
            rows: BTreeMap::new(),
            open: BTreeMap::new(),
            sequence: 0,
            deleted_end: 0,
            seen: BTreeSet::new(),
        })
    }

    fn event(&mut self) -> Run {
        self.now = self.now.plus_ms(self.rng.below(200));
        match self.rng.below(40) {
            0..=10 => self.write()?,
            11..=13 => self.write_in_transaction()?,
            14..=16 => self.end_transaction()?,
            17..=19 => self.log.roll(None, self.now)?,
            20..=24 => self.clean()?,
            25..=34 => self.copy()?,
            35..=36 => self.begin_or_resume()?,
            37 => self.lose_target(),
            38 => self.restart()?,
            _ => self.delete_records()?,
        }
        let effects = self.log.take_effects();
        self.remove_files(effects)?;
        self.check()
    }

    /// Writes a recent key or deletes any, so that most deleted keys are never written again.
    fn new_row(&mut self) -> Row {
        let end = self.log.log_end_offset().unsigned_abs();
        let (key, value) = match self.rng.one_in(3) {
            true => (self.rng.below(end / 4 + 1), None),
            false => (end / 4 + self.rng.below(3), Some(format!("value {end}").into_bytes())),
        };
        (format!("k{key}").into_bytes(), value)
    }

    fn append(&mut self, mut builder: BatchBuilder, (key, value): &Row) -> Run<i64> {
        builder.append_kv(self.now.wall_ms, Some(key), value.as_deref());
        let batch = AppendBatch::new(&builder.build()?).map_err(Stop::disk)?;
        let info = self.log.append_as_leader(&[batch], AppendOrigin::Coordinator, 1, self.now).map_err(Stop::disk)?;
        self.log.set_high_watermark(info.last_offset + 1);
        Ok(info.first_offset)
    }

    fn write(&mut self) -> Run {
        let row = self.new_row();
        let offset = self.append(BatchBuilder::new(0), &row)?;
        self.rows.insert(offset, row);
        Ok(())
    }

    fn write_in_transaction(&mut self) -> Run {
        let (row, mut builder) = (self.new_row(), BatchBuilder::new(0));
        builder.producer(PRODUCER_ID, 0, self.sequence).transactional(true);
        self.sequence += 1;
        let offset = self.append(builder, &row)?;
        self.open.insert(offset, row);
        Ok(())
    }

    fn end_transaction(&mut self) -> Run {
        if self.open.is_empty() {
            return Ok(());
        }
        let (commits, mut builder) = (self.rng.one_in(2), BatchBuilder::new(0));
        builder.producer(PRODUCER_ID, 0, -1).transactional(true).control(true);
        self.append(builder, &(vec![0, 0, 0, commits.into()], Some(vec![0; 6])))?;
        let ended = std::mem::take(&mut self.open);
        self.rows.extend(ended.into_iter().filter(|_| commits));
        self.seen.insert(if commits { "commit" } else { "abort" });
        Ok(())
    }

    fn delete_records(&mut self) -> Run {
        if self.open.is_empty() {
            let start = self.log.log_start_offset();
            self.deleted_end = start + self.rng.below((self.log.log_end_offset() - start) as u64 / 4 + 1) as i64;
            self.log.increment_log_start_offset(self.deleted_end)?;
            self.log.delete_old_segments(self.now)?;
            self.seen.extend((self.deleted_end > start).then_some("records deleted"));
        }
        Ok(())
    }

    fn clean(&mut self) -> Run {
        let (config, now) = (config(), self.now);
        let candidate =
            Candidate::of(&self.log.snapshot(), &config, self.cleaned_to, now.wall_ms).map_err(read_error)?;
        if !candidate.is_due(&config) {
            return Ok(());
        }
        let small = CleanerConfig { dedupe_buffer_bytes: 1 << 16, load_factor: 0.9 };
        let Some(mut cleaning) = self.log.begin_cleaning(candidate, small, self.rng.next_u64(), now)? else {
            return Ok(());
        };
        while !cleaning.work(&mut |_| true).and_then(|()| cleaning.advance(&mut self.log, now))? {}
        self.cleaned_to = Some(cleaning.end_offset());
        self.seen.extend(matches!(self.moving, Move::Interrupted).then_some("cleaned during an interruption"));
        Ok(())
    }

    fn target(&self) -> PathBuf {
        PathBuf::from(DIRS[1 - self.directory])
    }

    fn begin_or_resume(&mut self) -> Run {
        match self.moving {
            Move::Copying(_) => return Ok(()),
            Move::Interrupted => self.seen.insert("move resumed"),
            Move::None => self.seen.insert("move begun"),
        };
        self.log.pause_cleaning(true);
        let params = OpenParams { clean_shutdown: false, rng: self.rng.fork(), ..OpenParams::default() };
        let mut future = FutureLog::new(open(&self.disk, &self.target().join(FUTURE), params, self.now)?);
        let mut view = self.log.snapshot();
        if self.bug == Some(Bug::StaleCopyResumed) {
            // The first alignment decides whether the copy starts over, so hide the compaction from it.
            Arc::make_mut(&mut view).compaction = CompactionReport::default();
            future.log_mut().set_config(LogConfig { compact: false, ..config() });
        }
        future.align(&view, self.now)?;
        future.log_mut().set_config(config());
        self.moving = Move::Copying(Box::new(future));
        Ok(())
    }

    /// Copies a chunk, or completes a move that has caught up.
    fn copy(&mut self) -> Run {
        let Move::Copying(future) = &mut self.moving else { return Ok(()) };
        let copied = future.copy(&self.log.snapshot(), self.now)?;
        let effects = future.take_effects();
        self.remove_files(effects)?;
        let Move::Copying(future) = &mut self.moving else { return Ok(()) };
        if copied == 0 {
            let start = self.log.log_start_offset().max(future.log().log_start_offset());
            announce(&self.disk, &self.log.dir())?;
            if future.take_over(&mut self.log, start, (LIVE, GONE), self.now)? {
                self.moving = Move::None;
                self.disk.remove_dir_all(&Path::new(DIRS[self.directory]).join(GONE))?;
                self.directory = 1 - self.directory;
                self.seen.insert("move completed");
            }
        }
        Ok(())
    }

    fn lose_target(&mut self) {
        if matches!(self.moving, Move::Copying(_)) {
            self.moving = Move::Interrupted;
            self.log.pause_cleaning(false);
            self.seen.insert("move interrupted");
        }
    }

    /// Restarts the node without the target volume.
    fn restart(&mut self) -> Run {
        self.lose_target();
        self.log.close_clean(self.now)?;
        let params = OpenParams {
            clean_shutdown: true,
            recovery_point: self.log.recovery_point(),
            log_start_offset: self.log.log_start_offset(),
            rng: self.rng.fork(),
            ..OpenParams::default()
        };
        self.log = open(&self.disk, &self.log.dir(), params, self.now)?;
        self.log.serve_as_replica();
        self.log.set_high_watermark(self.log.log_end_offset());
        self.seen.insert("restart");
        Ok(())
    }

    fn remove_files(&self, effects: Vec<LogEffect>) -> Run {
        for effect in effects {
            let LogEffect::DeleteFiles { paths, .. } = effect else { continue };
            for path in paths {
                match self.disk.remove_file(&path) {
                    Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Returns the records that a `read_committed` consumer gets below `end`.
    fn consume(&mut self, end: i64) -> Run<BTreeMap<i64, Row>> {
        let view = self.log.snapshot();
        let batches = read_batches(&view, view.log_start_offset, end, 1500)?;
        let aborted = view.aborted_transactions(view.log_start_offset, end).map_err(read_error)?;
        let is_aborted = |batch: &Batch| {
            batch.is_transactional && aborted.iter().any(|it| (it.first_offset..it.last_offset).contains(&batch.base))
        };
        let mut found = BTreeMap::new();
        for batch in batches.iter().filter(|batch| !batch.is_control && !is_aborted(batch)) {
            if BatchHeader::parse(&batch.bytes).map_err(|error| error.to_string())?.record_count > 0 {
                found.extend(batch.key_values()?.into_iter().map(|(offset, key, value)| (offset, (key, value))));
            }
        }
        Ok(found)
    }

    fn check(&mut self) -> Run {
        let start = self.log.log_start_offset();
        ensure!(start >= self.deleted_end, "offset {start} is back after DeleteRecords up to {}", self.deleted_end);
        let end = self.open.keys().next().copied().unwrap_or(self.log.log_end_offset());
        let found = self.consume(end)?;
        for (offset, row) in found.range(..end) {
            ensure!(self.rows.get(offset) == Some(row), "the aborted record at {offset} is back");
        }
        let offsets = self.deleted_end..end;
        let (found, wanted) = (newest_values(found.range(offsets.clone())), newest_values(self.rows.range(offsets)));
        for (key, offset) in &found {
            ensure!(wanted.get(key) == Some(offset), "the deleted value of {key} at {offset} is back");
        }
        ensure!(found == wanted, "the log has the values {found:?} instead of {wanted:?}");
        Ok(())
    }
}

/// Returns the offset of each key's newest value, without the keys that are deleted.
fn newest_values<'a>(rows: impl Iterator<Item = (&'a i64, &'a Row)>) -> BTreeMap<String, i64> {
    let mut newest = BTreeMap::new();
    for (offset, (key, value)) in rows {
        let key = String::from_utf8_lossy(key).into_owned();
        match value {
            Some(_) => newest.insert(key, *offset),
            None => newest.remove(&key),
        };
    }
    newest
}

fn run(seed: u64, bug: Option<Bug>) -> Result<BTreeSet<&'static str>, String> {
    let mut world = World::new(seed, bug).map_err(|stop| format!("{stop:?}"))?;
    (0..EVENTS).try_for_each(|event| world.event().map_err(|stop| format!("event {event}: {stop:?}")))?;
    Ok(world.seen)
}

#[test]
fn an_interrupted_move_brings_back_no_deleted_key_or_aborted_record() {
    let expected = [
        "abort",
        "commit",
        "cleaned during an interruption",
        "move begun",
        "move completed",
        "move interrupted",
        "move resumed",
        "records deleted",
        "restart",
    ];
    let seeds = Seeds::of_simulator(SEEDS);
    let bug = seeds.planted(BUGS.map(|(bug, _)| bug));
    seeds.cover_exactly(&expected, |seed| run(seed, bug));
}

#[test]
fn planted_bugs_of_moves_are_found() {
    find_bugs(BUGS, SEEDS_PER_BUG, run);
}
