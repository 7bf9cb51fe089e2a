//! A compacted partition under random events: writes and deletions of keys, flushes, rolls, deleted records, retention,
//! cleaner steps interleaved with these, and process crashes and power failures at any operation.
//!
//! Invariants: a reader of the entire log finds each key's newest value, or that the key is deleted; after a power cut
//! at least that of the newest record that was flushed. A tombstone that is the newest of its key stays until its
//! horizon. Nothing is at an offset that was not written there. Producers' last sequences are known.

use super::{Run, Stop, ensure};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_disk::{DirEntry, File, OpenMode, SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, BatchHeader};
use ottla_record::compression::{Compression, CompressionType};
use ottla_seed_runner::{Seeds, find_bugs};
use ottla_storage::log::cleaner::{Candidate, CleanError, CleanerConfig, Cleaning};
use ottla_storage::log::{AppendBatch, AppendOrigin, Log, LogConfig, LogEffect, OpenParams};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

const DIR: &str = "/data/topic-0";
const EVENTS: u32 = 250;
const SEEDS: u64 = 10;
const SEEDS_PER_BUG: u64 = 1000;

/// Bugs that have to be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// The cleaner's clock is ahead, so tombstones are removed before their delete horizon.
    TombstoneTooEarly,
    /// The cleaner's checkpoint claims the log's end: the records that were skipped bring deleted keys back.
    CheckpointTooHigh,
    /// Cleaned segments are swapped in without a sync, so a power failure loses the newest values.
    CleanedNotSynced,
}

/// A disk on which syncs of files that are being cleaned can be left out.
#[derive(Clone, Debug)]
struct Disk {
    sim: SimStorage,
    careless: bool,
}

#[derive(Debug)]
struct Unsynced(Arc<dyn File>);

impl File for Unsynced {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buf, offset)
    }
    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.0.write_vectored_at(parts, offset)
    }
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }
    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Storage for Disk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.sim.open(path, mode)?;
        let cleaned = path.extension().is_some_and(|x| x == "cleaned");
        Ok(if self.careless && cleaned { Arc::new(Unsynced(file)) } else { file })
    }
    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.sim.read_dir(path)
    }
    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.sim.create_dir_all(path)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.sim.remove_file(path)
    }
    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.sim.remove_dir_all(path)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.sim.rename(from, to)
    }
    fn sync_all(&self, path: &Path) -> io::Result<()> {
        self.sim.sync_all(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.sim.sync_dir(path)
    }
    fn exists(&self, path: &Path) -> bool {
        self.sim.exists(path)
    }
}

/// Key and value, or a tombstone.
type Row = (Vec<u8>, Option<Vec<u8>>);

#[derive(Debug)]
struct World {
    rng: Rng,
    bug: Option<Bug>,
    disk: Disk,
    now: Now,
    config: LogConfig,
    log: Option<Log>,
    cleaning: Option<Cleaning>,
    /// The cleaner checkpoint. This field and the next two stand in for the checkpoint files.
    cleaned_to: Option<i64>,
    recovery_point: i64,
    log_start: i64,
    /// Everything that was acknowledged, by offset.
    rows: BTreeMap<i64, Row>,
    end: i64,
    flushed: i64,
    /// The highest log start offset so far.
    latest_start: i64,
    /// The delete horizon of each tombstone, by offset.
    horizons: BTreeMap<i64, i64>,
    /// The epoch and next sequence of each producer.
    sequences: BTreeMap<i64, (i16, i32)>,
    /// The append that was in progress at the crash.
    in_flight: BTreeMap<i64, Row>,
    seen: BTreeSet<&'static str>,
}

impl From<CleanError> for Stop {
    fn from(error: CleanError) -> Stop {
        match error {
            CleanError::Storage(error) | CleanError::Sync(error) => error.into(),
            other => Stop::Violation(other.to_string()),
        }
    }
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let mut rng = Rng::from_seed(seed ^ 0xc1ea);
        let config = LogConfig {
            segment_bytes: 600 + rng.below(1500) as u32,
            index_interval_bytes: 1 + rng.below(400) as u32,
            compact: true,
            delete: false,
            retention_ms: -1,
            file_delete_delay_ms: 0,
            delete_retention_ms: 2_000,
            min_cleanable_dirty_ratio: 0.0,
            min_compaction_lag_ms: if rng.one_in(3) { 500 } else { 0 },
            ..LogConfig::default()
        };
        World {
            disk: Disk { sim: SimStorage::new(), careless: bug == Some(Bug::CleanedNotSynced) },
            rng,
            bug,
            now: Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 },
            config,
            log: None,
            cleaning: None,
            cleaned_to: None,
            recovery_point: 0,
            log_start: 0,
            rows: BTreeMap::new(),
            end: 0,
            flushed: 0,
            latest_start: 0,
            horizons: BTreeMap::new(),
            sequences: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            seen: BTreeSet::new(),
        }
    }

    fn open(&mut self, clean: bool) -> Run {
        self.disk.sim.create_dir_all(Path::new("/data"))?;
        self.disk.sim.sync_dir(Path::new("/"))?;
        let params = OpenParams {
            clean_shutdown: clean,
            recovery_point: self.recovery_point,
            log_start_offset: self.log_start,
            producer_id_expiration_ms: i64::MAX,
            rng: self.rng.fork(),
            ..OpenParams::default()
        };
        let mut log = Log::open(Arc::new(self.disk.clone()), Path::new(DIR), self.config.clone(), params, self.now)?;
        log.set_high_watermark(log.log_end_offset());
        self.log = Some(log);
        Ok(())
    }

    fn log(&mut self) -> Run<&mut Log> {
        self.log.as_mut().ok_or_else(|| Stop::disk("no log"))
    }

    /// The log's batches.
    fn batches(&mut self) -> Run<Vec<Bytes>> {
        let log = self.log()?;
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let found = super::model::read_batches(&log.snapshot(), start, end, 1500)?;
        Ok(found.into_iter().map(|batch| batch.bytes).collect())
    }

    fn append(&mut self) -> Run {
        let mut builder = BatchBuilder::new(0);
        let count = 1 + self.rng.below(3);
        let producer = self.rng.below(3) as i64;
        if producer > 0 {
            let (epoch, next) = self.sequences.entry(producer).or_insert((0, 0));
            builder.producer(producer, *epoch, *next);
            *next += count as i32;
        }
        builder.compression(Compression::of(CompressionType::ALL[self.rng.below(5) as usize]));
        let end = self.end;
        self.in_flight.clear();
        for n in 0..count {
            let key = format!("k{}", self.rng.below(8)).into_bytes();
            let value = (!self.rng.one_in(3)).then(|| format!("{}:{}", end, self.rng.next_u64()).into_bytes());
            builder.append_kv(self.now.wall_ms, Some(&key), value.as_deref());
            self.in_flight.insert(end + n as i64, (key, value));
        }
        let batch = AppendBatch::new(&builder.build()?).map_err(|e| Stop::Violation(e.to_string()))?;
        let now = self.now;
        let log = self.log()?;
        let result = log.append_as_leader(&[batch], AppendOrigin::Client, 1, now);
        let info = result.map_err(Stop::disk)?;
        log.set_high_watermark(info.last_offset + 1);
        ensure!(info.first_offset == end, "an append at {}, not {end}", info.first_offset);
        self.rows.append(&mut self.in_flight);
        self.end = info.last_offset + 1;
        Ok(())
    }

    fn effects(&mut self) -> Run {
        let now = self.now;
        for effect in self.log()?.take_effects() {
            match effect {
                LogEffect::Flush(request) if self.rng.one_in(2) => {
                    request.run()?;
                    self.log()?.on_flushed(request.token(), now);
                }
                LogEffect::Flush(_) => {}
                LogEffect::DeleteFiles { paths, .. } => {
                    for path in paths {
                        match self.disk.sim.remove_file(&path) {
                            Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e.into()),
                            _ => {}
                        }
                    }
                }
            }
        }
        self.flushed = self.flushed.max(self.log()?.recovery_point());
        Ok(())
    }

    /// Runs one step of the current cleaning, or starts one if it is due.
    fn clean(&mut self) -> Run {
        let now = self.now;
        let Some(mut cleaning) = self.cleaning.take() else {
            let (checkpoint, config) = (self.cleaned_to, self.config.clone());
            let log = self.log()?;
            let candidate =
                Candidate::of(&log.snapshot(), &config, checkpoint, now.wall_ms).map_err(super::model::read_error)?;
            if candidate.is_due(&config) {
                let ahead = if self.bug == Some(Bug::TombstoneTooEarly) { 1_000_000 } else { 0 };
                let small = CleanerConfig { dedupe_buffer_bytes: 24 * (3 + self.rng.below(200)), load_factor: 0.9 };
                let seed = self.rng.next_u64();
                let time = Now { wall_ms: now.wall_ms + ahead, ..now };
                self.cleaning = self.log()?.begin_cleaning(candidate, small, seed, time)?;
                self.seen.insert("cleaning");
            }
            return Ok(());
        };
        cleaning.work(&mut |_| true)?;
        let log = self.log()?;
        if cleaning.advance(log, now)? {
            let end = if self.bug == Some(Bug::CheckpointTooHigh) { self.end } else { cleaning.end_offset() };
            self.cleaned_to = Some(end);
            self.seen.insert("cleaned");
        } else {
            self.cleaning = Some(cleaning);
        }
        Ok(())
    }

    fn event(&mut self) -> Run {
        let ms = self.rng.below(200);
        self.now = self.now.plus_ms(ms);
        let now = self.now;
        match self.rng.below(40) {
            0..=15 => self.append()?,
            16..=29 => self.clean()?,
            30..=31 => self.log()?.roll(None, now)?,
            32 => {
                if let Some(request) = self.log()?.flush_request(i64::MAX)? {
                    request.run()?;
                    self.log()?.on_flushed(request.token(), now);
                }
            }
            33 => {
                let (start, end) = (self.log()?.log_start_offset(), self.end);
                let offset = start + self.rng.below((end - start) as u64 / 3 + 1) as i64;
                self.latest_start = self.latest_start.max(offset);
                self.log()?.increment_log_start_offset(offset)?;
                self.seen.insert("records deleted");
            }
            34 => {
                let deleted = self.log()?.delete_old_segments(now)?;
                self.seen.extend((deleted > 0).then_some("segments deleted"));
            }
            35 => {
                self.recovery_point = self.log()?.recovery_point();
                self.log_start = self.log()?.log_start_offset();
            }
            36 => self.now = now.plus_ms(3_000),
            37 => {
                let ops = self.rng.below(40);
                self.disk.sim.stop_at(self.disk.sim.ops() + ops);
            }
            38 => {
                self.cleaning = None;
                self.log()?.close_clean(now)?;
                self.recovery_point = self.log()?.recovery_point();
                self.log_start = self.log()?.log_start_offset();
                self.flushed = self.flushed.max(self.recovery_point);
                self.open(true)?;
                self.seen.insert("clean restart");
            }
            _ => {}
        }
        self.effects()
    }

    /// Restarts after a crash.
    fn crash(&mut self) -> Run {
        let power = self.rng.one_in(2);
        self.cleaning = None;
        self.log = None;
        if power {
            let mut rng = self.rng.fork();
            self.disk.sim.crash(&mut rng);
        } else {
            self.disk.sim.kill();
        }
        self.seen.insert(if power { "power cut" } else { "kill" });
        self.open(false)?;
        // The interrupted append may have reached the log.
        let in_flight = std::mem::take(&mut self.in_flight);
        let (bound, end) = (if power { self.flushed } else { self.end }, self.log()?.log_end_offset());
        ensure!(end >= bound, "the log ends at {end}, it was known to reach {bound}");
        self.rows.extend(in_flight.into_iter().filter(|(offset, _)| *offset < end));
        self.check(bound)?;
        let found = self.found()?;
        let flushed = self.flushed;
        self.rows.retain(|offset, _| *offset < flushed || found.contains_key(offset) || (!power && *offset < end));
        self.end = end;
        for (id, (epoch, next)) in &mut self.sequences {
            let known = self.log.as_ref().and_then(|log| log.producer(*id)).map(|p| (p.producer_epoch, p.last_seq()));
            let expected = (*epoch, *next - 1);
            ensure!(power || known.is_none_or(|k| k <= expected), "producer {id} is {known:?}, it was {expected:?}");
            (*epoch, *next) = (*epoch + 1, 0);
        }
        Ok(())
    }

    fn found(&mut self) -> Run<BTreeMap<i64, Row>> {
        let mut out = BTreeMap::new();
        for bytes in self.batches()? {
            let header = BatchHeader::parse(&bytes).map_err(|e| Stop::Violation(e.to_string()))?;
            let batch = super::model::Batch::parse(&bytes)?;
            if header.record_count == 0 {
                continue;
            }
            for (offset, key, value) in batch.key_values()? {
                if let (None, Some(horizon)) = (&value, header.delete_horizon_ms()) {
                    self.horizons.entry(offset).or_insert(horizon);
                }
                out.insert(offset, (key, value));
            }
        }
        Ok(out)
    }

    /// Compares what a reader sees with what was acknowledged below `bound`; what lies above may be there, or not.
    fn check(&mut self, bound: i64) -> Run {
        let found = self.found()?;
        for (offset, row) in &found {
            ensure!(self.rows.get(offset) == Some(row), "{row:?} at {offset} was never written there");
        }
        let mut seen: BTreeMap<&[u8], (i64, bool)> = BTreeMap::new();
        for (offset, (key, value)) in &found {
            seen.insert(key, (*offset, value.is_some()));
        }
        let mut wanted: BTreeMap<&[u8], (i64, bool)> = BTreeMap::new();
        for (offset, (key, value)) in self.rows.range(..bound) {
            wanted.insert(key, (*offset, value.is_some()));
        }
        for (key, (offset, is_value)) in wanted.into_iter().filter(|(_, (offset, _))| *offset >= self.latest_start) {
            let key_text = String::from_utf8_lossy(key);
            match seen.get(key) {
                Some((at, _)) => ensure!(*at >= offset, "{key_text}: {at} is back, the newest is at {offset}"),
                None => {
                    ensure!(!is_value, "{key_text}: the newest value, at {offset}, is gone");
                    let horizon = self.horizons.get(&offset);
                    let over = horizon.is_some_and(|horizon| *horizon <= self.now.wall_ms);
                    ensure!(over, "{key_text}: the tombstone at {offset} is gone before {horizon:?}");
                }
            }
        }
        Ok(())
    }

    fn step(&mut self) -> Run {
        let result = if self.log.is_some() { self.event() } else { Ok(()) };
        if self.disk.sim.is_stopped() {
            return self.crash();
        }
        match result {
            Err(Stop::Violation(what)) if what == "aborted" => Ok(()),
            Err(stop) => Err(stop),
            Ok(()) => self.check(self.end),
        }
    }

    fn run(&mut self) -> Run {
        self.open(true)?;
        (0..EVENTS)
            .try_for_each(|event| self.step().map_err(|stop| Stop::Violation(format!("event {event}: {stop:?}"))))
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<BTreeSet<&'static str>, String> {
    let mut world = World::new(seed, bug);
    world.run().map_err(|stop| format!("{stop:?}"))?;
    Ok(world.seen)
}

#[test]
fn a_compacted_log_keeps_the_newest_of_each_key_through_everything() {
    let expected = ["cleaned", "clean restart", "kill", "power cut", "records deleted", "segments deleted"];
    Seeds::of_simulator(SEEDS).cover(&expected, |seed| run(seed, None));
}

#[test]
fn planted_bugs_of_the_cleaner_are_found() {
    let bugs: [(Bug, u64); 3] = [(Bug::TombstoneTooEarly, 0), (Bug::CheckpointTooHigh, 32), (Bug::CleanedNotSynced, 0)];
    find_bugs(bugs, SEEDS_PER_BUG, run);
}
