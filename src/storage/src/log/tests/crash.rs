//! Crash tests. A random script of appends, flushes, truncations, deletions and clean closes is interrupted at every
//! disk operation, by a kill or a power cut. The log is then reopened.
//!
//! What must hold: nothing flushed is lost; after a kill nothing at all is lost; the log is a chain of batches that had
//! been written; indexes, epochs, aborted transactions and producer state are those of its batches; it can be appended
//! to.

use super::{now, offsets};
use crate::log::index::{OffsetEntry, TimeEntry};
use crate::log::*;
use crate::log_dirs::checkpoints;
use bytes::Bytes;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::{BatchBuilder, BatchHeader, batches};
use ottla_seed_runner::{Seeds, catch, fault_points, size};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const DIR: &str = "/logs/topic-0";

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 2048,
        index_interval_bytes: 100,
        retention_ms: -1,
        file_delete_delay_ms: 10,
        ..LogConfig::default()
    }
}

/// What the test knows of a batch.
#[derive(Clone, Debug)]
struct Written {
    base: i64,
    last: i64,
    bytes: Vec<u8>,
}

/// The expected contents of the log, and everything that it has ever held.
#[derive(Debug, Default)]
struct Model {
    batches: Vec<Written>,
    ever: BTreeMap<i64, Vec<Vec<u8>>>,
    log_start: i64,
    /// The highest log start offset so far.
    latest_start: i64,
    /// The values that the checkpoint files would hold.
    recovery_point: i64,
    checkpointed_start: i64,
    /// The possible outcomes of the operation that the crash interrupted.
    in_flight: Vec<Vec<Written>>,
    unsure: bool,
    clean: bool,
}

impl Model {
    fn end(&self) -> i64 {
        self.batches.last().map_or(self.log_start, |b| b.last + 1).max(self.log_start)
    }
}

struct World {
    disk: SimStorage,
    rng: Rng,
    model: Model,
    sequences: BTreeMap<i64, (i16, i32, bool)>,
    epoch: i32,
    time: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new("/logs")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        World {
            disk,
            rng: Rng::from_seed(seed),
            model: Model::default(),
            sequences: BTreeMap::new(),
            epoch: 1,
            time: 0,
        }
    }

    fn open(&mut self) -> Result<Log, LogError> {
        let params = OpenParams {
            clean_shutdown: self.model.clean,
            recovery_point: self.model.recovery_point,
            log_start_offset: self.model.checkpointed_start,
            topic_id: Some(Uuid::from_u128(77)),
            producer_id_expiration_ms: i64::MAX,
            cache: Arc::new(TailCache::new(4096)),
            ..OpenParams::default()
        };
        Log::open(Arc::new(self.disk.clone()), Path::new(DIR), config(), params, now(self.time))
    }

    /// Returns a batch for the next offset: plain, idempotent, transactional or a marker.
    fn next_batch(&mut self) -> AppendBatch {
        let mut builder = BatchBuilder::new(0);
        let records = 1 + self.rng.below(3) as i32;
        let timestamp = 1_700_000_000_000 + self.time as i64 + self.rng.below(50) as i64;
        let producer = self.rng.below(4) as i64;
        let state = self.sequences.entry(producer).or_insert((0, 0, false));
        match (producer, self.rng.below(3)) {
            (0, _) => {}
            (3, 0) if state.2 => {
                // Build a marker. Its key holds the type, and its value the coordinator epoch.
                builder.producer(producer, state.0, -1).transactional(true).control(true);
                let kind = self.rng.below(2) as u8;
                builder.append_kv(timestamp, Some(&[0, 0, 0, kind]), Some(&[0, 0, 0, 0, 0, 5]));
                state.2 = false;
                return AppendBatch::new(&builder.build().unwrap()).unwrap();
            }
            _ => {
                if self.rng.one_in(20) && !state.2 {
                    *state = (state.0 + 1, 0, false);
                }
                builder.producer(producer, state.0, state.1).transactional(producer == 3);
                state.1 += records;
                state.2 = producer == 3;
            }
        }
        for i in 0..records {
            let value = vec![b'v'; self.rng.below(120) as usize];
            builder.append_kv(timestamp + i64::from(i), Some(b"k"), Some(&value));
        }
        AppendBatch::new(&builder.build().unwrap()).unwrap()
    }

    fn append(&mut self, log: &mut Log) -> bool {
        if self.rng.one_in(15) {
            self.epoch += 1;
        }
        let count = 1 + self.rng.below(3);
        let batches: Vec<AppendBatch> = (0..count).map(|_| self.next_batch()).collect();
        let mut at = self.model.end();
        let mut written = Vec::new();
        for batch in &batches {
            let mut header = batch.header;
            header.base_offset = at;
            header.partition_leader_epoch = self.epoch;
            at = header.next_offset();
            let bytes = [header.to_bytes().as_slice(), &batch.records].concat();
            self.model.ever.entry(header.base_offset).or_default().push(bytes.clone());
            written.push(Written { base: header.base_offset, last: header.last_offset(), bytes });
        }
        self.model.in_flight = (0..=written.len()).map(|n| written[..n].to_vec()).collect();
        let origin = AppendOrigin::Coordinator;
        let request = AppendRequest { batches: &batches, origin, txn: TxnCheck::None };
        let result = log.append_group(&[request], self.epoch, now(self.time)).pop().unwrap();
        if self.disk.is_stopped() {
            assert!(result.is_err(), "an append is not acknowledged by a machine that has stopped");
            return false;
        }
        assert_eq!(result.unwrap().first_offset, written[0].base);
        self.model.batches.extend(written);
        true
    }

    /// Runs one step of the script. Returns false after the crash.
    fn step(&mut self, log: &mut Log) -> bool {
        self.time += self.rng.below(100);
        self.model.in_flight.clear();
        let end = self.model.end();
        match self.rng.below(24) {
            0..=14 => {
                if !self.append(log) {
                    return false;
                }
            }
            15..=17 => {
                if let Ok(Some(request)) = log.flush_request(end)
                    && request.run().is_ok()
                {
                    log.on_flushed(request.token(), now(self.time));
                    self.model.recovery_point = log.recovery_point();
                }
            }
            18 => {
                let span = (end - self.model.log_start) as u64;
                let target = self.model.log_start + self.rng.below(span + 1) as i64;
                // The owner lowers the checkpoint before the log is truncated.
                let kept = self.model.batches.iter().filter(|b| b.last < target).map(|b| b.last + 1).max();
                self.model.recovery_point = self.model.recovery_point.min(kept.unwrap_or(0));
                self.model.checkpointed_start = self.model.checkpointed_start.min(target);
                self.model.unsure = true;
                let result = log.truncate_to(target, now(self.time));
                if self.disk.is_stopped() {
                    return false;
                }
                result.unwrap();
                self.model.unsure = false;
                self.model.batches.retain(|b| b.last < target);
                self.model.log_start = log.log_start_offset();
                assert_eq!(log.log_end_offset(), self.model.end());
                self.forget_sequences();
                // A truncation always comes with a new leader epoch.
                self.epoch += 1;
            }
            19 => {
                log.set_high_watermark(end);
                let span = (end - self.model.log_start) as u64;
                let start = self.model.log_start + self.rng.below(span / 2 + 1) as i64;
                if log.increment_log_start_offset(start).is_err() {
                    return false;
                }
                self.model.log_start = start;
                self.model.latest_start = self.model.latest_start.max(start);
                if self.rng.one_in(2) {
                    self.model.checkpointed_start = start;
                }
                if log.delete_old_segments(now(self.time)).is_err() {
                    assert!(self.disk.is_stopped());
                    return false;
                }
            }
            20 => {
                let result = log.close_clean(now(self.time));
                if self.disk.is_stopped() {
                    return false;
                }
                result.unwrap();
                self.model.recovery_point = log.recovery_point();
                self.model.checkpointed_start = self.model.log_start;
                self.model.clean = true;
                match self.open() {
                    Ok(again) => *log = again,
                    Err(error) => {
                        assert!(self.disk.is_stopped(), "{error}");
                        return false;
                    }
                }
                self.model.clean = false;
                assert_eq!(log.log_end_offset(), end);
            }
            21 => {
                if log.roll(None, now(self.time)).is_err() {
                    assert!(self.disk.is_stopped());
                    return false;
                }
            }
            _ => {
                for effect in log.take_effects() {
                    match effect {
                        LogEffect::Flush(request) => {
                            if request.run().is_err() {
                                return false;
                            }
                            log.on_flushed(request.token(), now(self.time));
                            self.model.recovery_point = log.recovery_point().max(self.model.recovery_point.min(end));
                        }
                        LogEffect::DeleteFiles { paths, .. } => {
                            for path in paths {
                                let _ = self.disk.remove_file(&path);
                            }
                        }
                    }
                }
            }
        }
        !self.disk.is_stopped()
    }

    /// Gives each producer a new epoch, so that its sequences restart at 0.
    fn forget_sequences(&mut self) {
        for state in self.sequences.values_mut() {
            *state = (state.0 + 1, 0, false);
        }
    }

    /// Checks the log that was reopened after the crash.
    fn check(&mut self, log: &mut Log, power_cut: bool) {
        let (start, end) = (log.log_start_offset(), log.log_end_offset());
        let got = read_everything(log);
        super::loss::assert_nothing_is_lost(log);
        // 1. Content.
        if !power_cut && !self.model.unsure {
            let mut wanted: Vec<Vec<Written>> = self.model.in_flight.clone();
            wanted.push(Vec::new());
            let fits = wanted.iter().any(|extra| {
                let all: Vec<&Written> = self.model.batches.iter().chain(extra).filter(|b| b.last >= start).collect();
                all.len() == got.len() && all.iter().zip(&got).all(|(a, b)| a.bytes == *b)
            });
            assert!(fits, "{} batches up to {end}, model up to {}", got.len(), self.model.end());
            assert!(start <= self.model.log_start.max(self.model.checkpointed_start) || self.model.unsure);
        }
        for bytes in &got {
            let header = BatchHeader::parse(bytes).unwrap();
            let known = self.model.ever.get(&header.base_offset);
            assert!(
                known.is_some_and(|all| all.contains(bytes)),
                "a batch that nobody wrote at {}",
                header.base_offset
            );
        }
        let recovery_point = self.model.recovery_point;
        for batch in self.model.batches.iter().filter(|b| b.last < recovery_point && b.last >= start) {
            assert!(got.contains(&batch.bytes), "flushed batch at {} of {recovery_point} is lost", batch.base);
        }
        // 2. No holes.
        let mut next = None;
        for bytes in &got {
            let header = BatchHeader::parse(bytes).unwrap();
            if let Some(next) = next {
                assert_eq!(header.base_offset, next, "a hole");
            }
            next = Some(header.next_offset());
        }
        // The log's start may be back at an older checkpoint; producers and transactions below the later one may be
        // forgotten.
        check_derived(log, &got, self.model.latest_start);
        // 3. The log accepts appends.
        self.model.batches = got
            .iter()
            .map(|bytes| {
                let h = BatchHeader::parse(bytes).unwrap();
                Written { base: h.base_offset, last: h.last_offset(), bytes: bytes.clone() }
            })
            .collect();
        self.model.log_start = start;
        self.forget_sequences();
        self.epoch = self.epoch.max(log.latest_epoch().unwrap_or(0));
        assert_eq!(self.model.end(), end);
        assert!(self.append(log));
    }
}

fn read_everything(log: &mut Log) -> Vec<Vec<u8>> {
    let (mut at, end) = (log.log_start_offset(), log.log_end_offset());
    let view = log.snapshot();
    let mut out: Vec<Vec<u8>> = Vec::new();
    while at < end {
        let bytes = view.read(at, 1 << 20, end, true).unwrap().read_all().unwrap();
        if bytes.is_empty() {
            break;
        }
        for (header, range) in batches(&bytes).map(Result::unwrap) {
            ottla_record::batch::verify_crc(&bytes[range.clone()]).unwrap();
            out.push(bytes[range].to_vec());
            at = header.next_offset();
        }
    }
    out
}

/// Checks that all derived state matches the batches.
fn check_derived(log: &mut Log, got: &[Vec<u8>], latest_start: i64) {
    let headers: Vec<BatchHeader> = got.iter().map(|b| BatchHeader::parse(b).unwrap()).collect();
    // Any offset finds its batch, from the files alone.
    log.tail.clear();
    let view = log.snapshot();
    for header in &headers {
        for offset in header.base_offset.max(log.log_start_offset())..=header.last_offset() {
            let bytes = view.read(offset, 1, log.log_end_offset(), true).unwrap().read_all().unwrap();
            assert_eq!(offsets(&bytes)[0].0, header.base_offset);
        }
        assert_eq!(log.epochs().epoch_for_offset(header.last_offset()), Some(header.partition_leader_epoch));
    }
    for (index, segment) in view.segments.iter().enumerate() {
        let size = view.size_of(index);
        let mut at = BTreeMap::new();
        let mut scan = segment.scan(0, size).unwrap();
        let mut max_timestamp = -1;
        while let Some(batch) = scan.next().unwrap() {
            at.insert(batch.position, batch.header);
            max_timestamp = max_timestamp.max(batch.header.max_timestamp);
        }
        let base = segment.base_offset;
        segment
            .with_indexes(|ix, files| {
                for n in 0..ix.offset.entries() {
                    let entry = OffsetEntry::decode(&ix.offset.entry(files, n)?);
                    let header = at.get(&(entry.position as u64)).expect("an index entry that points into a batch");
                    assert_eq!(header.last_offset(), base + i64::from(entry.relative_offset));
                }
                for n in 0..ix.time.entries() {
                    let entry = TimeEntry::decode(&ix.time.entry(files, n)?);
                    let offset = base + i64::from(entry.relative_offset);
                    assert!(at.values().any(|h| h.last_offset() == offset && h.max_timestamp == entry.timestamp));
                }
                Ok(())
            })
            .unwrap();
        assert_eq!(segment.max_timestamp().unwrap().timestamp, max_timestamp);
    }
    // Producers and transactions.
    let mut replayed: BTreeMap<i64, (i16, i32, i64)> = BTreeMap::new();
    let (mut open, mut aborted) = (BTreeMap::new(), BTreeSet::new());
    for (header, bytes) in headers.iter().zip(got).filter(|(h, _)| h.has_producer_id()) {
        let id = header.producer_id;
        if header.is_control() {
            let first: Option<i64> = open.remove(&id);
            let known = replayed.entry(id).or_insert((-1, -1, -1));
            if known.0 != header.producer_epoch {
                *known = (header.producer_epoch, -1, -1);
            }
            let abort =
                bytes[61..].windows(4).any(|w| w == [0, 0, 0, 0]) && !bytes[61..].windows(4).any(|w| w == [0, 0, 0, 1]);
            if abort && let Some(first) = first {
                aborted.insert((id, first, header.base_offset));
            }
            continue;
        }
        replayed.insert(id, (header.producer_epoch, header.last_sequence(), header.last_offset()));
        if header.is_transactional() {
            open.entry(id).or_insert(header.base_offset);
        }
    }
    let start = log.log_start_offset();
    for (id, wanted) in replayed {
        if wanted.2 < latest_start && log.producer(id).is_none() {
            continue;
        }
        let state = log.producer(id).unwrap();
        let known = (state.producer_epoch, state.last_seq(), state.last_data_offset());
        // The data before a marker may have been deleted; a snapshot may know it all the same.
        assert!(known == wanted || (wanted.1 == -1 && known.0 == wanted.0), "producer {id}: {known:?}, not {wanted:?}");
        if let Some(first) = open.get(&id).filter(|first| **first > start) {
            let known = state.current_txn_first_offset.unwrap();
            assert!(known <= *first || *first < latest_start);
        }
    }
    let indexed: BTreeSet<_> = view.aborted_transactions(start, log.log_end_offset()).unwrap().into_iter().collect();
    for (id, first, last) in aborted {
        let found = indexed
            .iter()
            .any(|t| t.producer_id == id && t.last_offset == last && (t.first_offset <= first || first < latest_start));
        assert!(found, "aborted transaction of {id} at {first}..{last} is not in {indexed:?}");
    }
}

fn run(seed: u64, steps: u32, stop_at: Option<u64>, power_cut: bool) -> u64 {
    let mut world = World::new(seed);
    let mut log = world.open().unwrap();
    let base = world.disk.ops();
    if let Some(stop) = stop_at {
        world.disk.stop_at(base + stop);
    }
    for _ in 0..steps {
        if !world.step(&mut log) {
            break;
        }
    }
    let ops = world.disk.ops() - base;
    drop(log);
    if power_cut {
        world.disk.crash(&mut Rng::from_seed(seed ^ stop_at.unwrap_or(0).wrapping_mul(31)));
    } else {
        world.disk.kill();
    }
    // Even after a clean close, reopening has removed the marker, so this shutdown is unclean.
    world.model.clean = false;
    let mut log = match world.open() {
        Ok(log) => log,
        Err(error) => panic!("seed {seed}, stop {stop_at:?}, power cut {power_cut}: {error}"),
    };
    world.check(&mut log, power_cut);
    ops
}

fn every_stop(seeds: std::ops::Range<u64>, power_cut: bool) {
    Seeds::of_log(seeds).run(|seed| {
        for stop in fault_points(0..run(seed, 60, None, power_cut)) {
            catch(|| Ok(run(seed, 60, Some(stop), power_cut))).map_err(|why| format!("stop {stop}: {why}"))?;
        }
        Ok(())
    });
}

#[test]
fn nothing_is_lost_when_the_process_ends_at_any_operation() {
    every_stop(0..size(2, 6), false);
}

#[test]
fn nothing_flushed_is_lost_when_the_power_fails_at_any_operation() {
    every_stop(100..size(103, 108), true);
}

#[test]
fn a_second_crash_during_recovery_loses_nothing_either() {
    for seed in 0..20 {
        let mut world = World::new(seed);
        let mut log = world.open().unwrap();
        while world.disk.ops() < 100 && world.step(&mut log) {}
        drop(log);
        world.disk.kill();
        for stop in 0..40 {
            world.disk.stop_at(world.disk.ops() + stop);
            if world.open().is_ok() {
                break;
            }
            world.disk.kill();
        }
        world.disk.kill();
        let mut log = world.open().unwrap();
        world.check(&mut log, false);
    }
}

#[test]
fn segments_that_recovery_drops_do_not_reappear() {
    for seed in 0..100 {
        let mut world = World::new(seed);
        // A compacted log keeps the segments after a gap, so only the first startup can know that they were dropped.
        let config = LogConfig { compact: true, delete: false, ..config() };
        let open = |disk: &SimStorage| {
            let params = OpenParams { clean_shutdown: false, ..OpenParams::default() };
            Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), params, now(0)).unwrap()
        };
        let mut log = open(&world.disk);
        for _ in 0..20 {
            world.append(&mut log);
        }
        drop(log);
        world.disk.sync_dir(Path::new("/logs")).unwrap();
        world.disk.sync_dir(Path::new(DIR)).unwrap();
        world.disk.crash(&mut Rng::from_seed(seed));
        let found = read_everything(&mut open(&world.disk));
        world.disk.crash(&mut Rng::from_seed(seed));
        assert_eq!(read_everything(&mut open(&world.disk)).len(), found.len(), "seed {seed}");
    }
}

#[test]
fn a_flush_also_syncs_the_topic_id() {
    let id = Uuid::from_u128(1 << 80);
    for seed in 0..50 {
        let mut world = World::new(seed);
        let open = |disk: &SimStorage| {
            let params = OpenParams { clean_shutdown: false, ..OpenParams::default() };
            let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config(), params, now(0)).unwrap();
            log.claim(id).unwrap();
            log
        };
        let mut log = open(&world.disk);
        world.append(&mut log);
        drop(log);
        world.disk.kill();
        let mut log = open(&world.disk);
        log.flush_request(log.log_end_offset()).unwrap().unwrap().run().unwrap();
        drop(log);
        world.disk.crash(&mut Rng::from_seed(seed));
        assert!(open(&world.disk).log_end_offset() > 0);
    }
}

#[test]
fn a_torn_header_adds_no_leader_epoch() {
    let mut world = World::new(1);
    let mut log = world.open().unwrap();
    world.append(&mut log);
    let (flushed, size) = (log.log_end_offset(), log.snapshot().size());
    world.epoch += 1;
    world.append(&mut log);
    drop(log);
    let log_file = world.disk.open(&Path::new(DIR).join(file_name(0, ".log")), OpenMode::ReadWrite).unwrap();
    // A sector ends right after the offset.
    log_file.write_all_at(&[0; 8], size).unwrap();
    world.model.recovery_point = flushed;
    assert_eq!(world.open().unwrap().log_end_offset(), flushed);
}

#[test]
fn a_flipped_bit_is_reported_below_the_recovery_point_and_truncated_above_it() {
    let mut world = World::new(5);
    let big = LogConfig { segment_bytes: 1 << 20, ..config() };
    let open = |world: &World, recovery_point| {
        let params = OpenParams { clean_shutdown: false, recovery_point, ..OpenParams::default() };
        Log::open(Arc::new(world.disk.clone()), Path::new(DIR), big.clone(), params, now(0)).unwrap()
    };
    let mut log = open(&world, 0);
    for _ in 0..20 {
        world.append(&mut log);
    }
    let end = log.log_end_offset();
    let middle = world.model.batches[world.model.batches.len() / 2].clone();
    let position: u64 =
        world.model.batches.iter().take_while(|b| b.base < middle.base).map(|b| b.bytes.len() as u64).sum();
    drop(log);
    // Corrupt the magic byte.
    world.disk.flip_bit(&Path::new(DIR).join(file_name(0, ".log")), position + 16, 3).unwrap();
    let mut log = open(&world, end);
    assert_eq!(log.log_end_offset(), end, "nothing is truncated");
    let read = log.snapshot().read(middle.base, 1, end, true);
    assert!(
        matches!(&read, Err(ReadError::Lost { offsets, .. }) if *offsets == (middle.base..middle.last + 1)),
        "{read:?}"
    );
    drop(log);
    assert_eq!(open(&world, 0).log_end_offset(), middle.base);
}

#[test]
fn a_full_disk_rejects_appends_until_space_is_freed() {
    let mut world = World::new(9);
    let mut log = world.open().unwrap();
    for _ in 0..10 {
        world.append(&mut log);
    }
    let end = log.log_end_offset();
    for space in [0, 1, 60, 100] {
        world.disk.set_capacity(Some(world.disk.used() + space));
        let batch = super::batch(5, 100, 1_700_000_000_000);
        let error = log.append_as_leader(&[batch], AppendOrigin::Client, world.epoch, now(1)).unwrap_err();
        assert!(matches!(&error, AppendError::Storage(e) if e.is_disk_full()), "{error}");
        assert_eq!(log.log_end_offset(), end);
        assert!(!read_everything(&mut log).is_empty(), "reads still work");
    }
    world.disk.set_capacity(None);
    assert!(world.append(&mut log));
    world.check(&mut log, false);
}

#[test]
fn an_append_that_a_full_disk_rejects_adds_no_leader_epoch() {
    let (mut source, mut world) = (World::new(9), World::new(9));
    let (mut leader, mut log) = (source.open().unwrap(), world.open().unwrap());
    let mut fetch = |epoch: i32| {
        let (start, batch) = (leader.log_end_offset(), super::batch(5, 100, 1_700_000_000_000));
        leader.append_as_leader(&[batch], AppendOrigin::Client, epoch, now(1)).unwrap();
        let end = leader.log_end_offset();
        leader.snapshot().read(start, 1 << 20, end, true).unwrap().read_all().unwrap()
    };
    for epoch in [0, 1] {
        log.append_as_follower(&fetch(epoch), epoch, now(1)).unwrap();
    }
    let (same, newer) = (fetch(1), fetch(2));
    let before = log.epochs().entries().to_vec();
    world.disk.set_capacity(Some(world.disk.used()));
    assert!(log.append_as_follower(&[&same[..], &newer[..]].concat().into(), 2, now(1)).is_err());
    world.disk.set_capacity(None);
    log.append_as_follower(&same, 2, now(1)).unwrap();
    assert_eq!(log.epochs().entries(), before);
    log.append_as_follower(&newer, 2, now(1)).unwrap();
    assert_eq!(log.epochs().latest(), Some(EpochEntry { epoch: 2, start_offset: 15 }));
}

#[test]
fn a_log_that_is_fully_truncated_on_a_full_disk_resumes_when_space_is_freed() {
    for at in [500, 10] {
        let mut world = World::new(9);
        let mut log = world.open().unwrap();
        let batch = || [super::batch(5, 100, 1_700_000_000_000)];
        for epoch in [3, 7] {
            log.append_as_leader(&batch(), AppendOrigin::Client, epoch, now(1)).unwrap();
        }
        log.close_clean(now(1)).unwrap();
        world.disk.set_capacity(Some(world.disk.used()));
        log.truncate_fully_and_start_at(at, None, now(2)).unwrap();
        assert!(log.append_as_leader(&batch(), AppendOrigin::Client, 5, now(3)).is_err());
        world.disk.set_capacity(None);
        log.append_as_leader(&batch(), AppendOrigin::Client, 5, now(3)).unwrap();
        world.disk.kill();
        (world.model.checkpointed_start, world.model.recovery_point) = (at, at);
        let log = world.open().unwrap();
        assert_eq!(log.log_end_offset(), at + 5);
        assert_eq!(log.epochs().entries(), [EpochEntry { epoch: 5, start_offset: at }]);
    }
}

#[test]
fn an_append_that_a_full_disk_rejects_does_not_reappear_after_a_clean_shutdown() {
    for seed in 0..50 {
        let mut world = World::new(seed);
        let mut log = world.open().unwrap();
        if seed % 2 == 0 {
            world.append(&mut log);
        }
        log.close_clean(now(1)).unwrap();
        // Leave just enough disk space for a header.
        world.disk.set_capacity(Some(world.disk.used() + 100));
        let batch = super::batch(5, 100, 1_700_000_000_000);
        log.append_as_leader(&[batch], AppendOrigin::Client, world.epoch, now(1)).unwrap_err();
        world.disk.set_capacity(None);
        log.close_clean(now(1)).unwrap();
        drop(log);
        world.disk.crash(&mut Rng::from_seed(seed));
        (world.model.clean, world.model.recovery_point) = (true, world.model.end());
        let mut log = world.open().unwrap();
        world.check(&mut log, true);
        log.tail.clear();
        assert_eq!(read_everything(&mut log).len(), world.model.batches.len(), "seed {seed}");
    }
}

#[test]
fn an_append_without_descriptors_fails_and_the_next_one_succeeds() {
    let transactional = |sequence, marker: bool| {
        let mut builder = BatchBuilder::new(0);
        builder.producer(50, 0, sequence).transactional(true).control(marker);
        builder.append_kv(1_700_000_000_000, Some(&[0, 0, 0, 0]), Some(&[0, 0, 0, 0, 0, 5]));
        [AppendBatch::new(&builder.build().unwrap()).unwrap()]
    };
    let mut world = World::new(9);
    let mut log = world.open().unwrap();
    for _ in 0..10 {
        world.append(&mut log);
    }
    log.append_as_leader(&transactional(0, false), AppendOrigin::Client, world.epoch, now(1)).unwrap();
    log.close_clean(now(1)).unwrap();
    let (disk, end) = (world.disk.clone(), log.log_end_offset());
    (world.model.clean, world.model.recovery_point) = (true, end);
    for (flush_messages, is_cut) in [(1, false), (i64::MAX, false), (1, true), (i64::MAX, true)] {
        for left in 0.. {
            world.disk = disk.fork();
            let mut log = world.open().unwrap();
            log.set_config(LogConfig { flush_messages, ..config() });
            if is_cut {
                log.append_as_leader(&transactional(1, false), AppendOrigin::Client, world.epoch, now(1)).unwrap();
                log.truncate_to(end, now(1)).unwrap();
                log.release_idle();
            }
            // This append aborts a transaction and begins a leader epoch, so it needs additional files.
            let mut append =
                || log.append_as_leader(&transactional(-1, true), AppendOrigin::Coordinator, world.epoch + 1, now(1));
            world.disk.set_descriptors(Some(left));
            let rejected = append().is_err();
            world.disk.set_descriptors(None);
            if rejected {
                assert_eq!(append().unwrap().first_offset, end, "{left} {flush_messages} {is_cut}");
            }
            assert!(!log.is_offline());
            assert_eq!(log.snapshot().aborted_transactions(0, end + 1).unwrap().last().unwrap().last_offset, end);
            if !rejected {
                assert!(left > 0);
                break;
            }
        }
    }
}

#[test]
fn a_broken_disk_takes_the_log_offline() {
    let mut world = World::new(9);
    let mut log = world.open().unwrap();
    world.append(&mut log);
    world.disk.fail_at(world.disk.ops(), std::io::ErrorKind::Other);
    let batch = || [super::batch(1, 10, 1_700_000_000_000)];
    let error = log.append_as_leader(&batch(), AppendOrigin::Client, world.epoch, now(1)).unwrap_err();
    assert!(matches!(error, AppendError::Storage(StorageError::Io { .. })), "{error}");
    let error = log.append_as_leader(&batch(), AppendOrigin::Client, world.epoch, now(1)).unwrap_err();
    assert!(matches!(error, AppendError::Storage(StorageError::Offline { .. })), "{error}");
}

#[test]
fn missing_and_corrupt_derived_files_are_rebuilt() {
    for seed in 0..10 {
        let mut world = World::new(seed);
        let mut log = world.open().unwrap();
        for _ in 0..40 {
            world.step(&mut log);
        }
        log.close_clean(now(world.time)).unwrap();
        world.model.recovery_point = log.recovery_point();
        world.model.checkpointed_start = world.model.log_start;
        world.model.clean = true;
        drop(log);
        for entry in world.disk.read_dir(Path::new(DIR)).unwrap() {
            let path = Path::new(DIR).join(&entry.name);
            if entry.name.ends_with(".log") || entry.name.ends_with(".txnindex") {
                continue;
            }
            match world.rng.below(3) {
                0 => world.disk.remove_file(&path).unwrap(),
                1 if entry.name.ends_with("index") => {
                    // Preallocate the file, as Kafka leaves it after a crash.
                    let file = world.disk.open(&path, OpenMode::ReadWrite).unwrap();
                    file.set_len(4800).unwrap();
                }
                1 => world.disk.write_atomically(&path, b"").unwrap(),
                _ => {}
            }
        }
        let mut log = world.open().unwrap();
        world.check(&mut log, false);
    }
}

#[test]
fn a_reader_keeps_its_view_while_segments_are_deleted() {
    let mut world = World::new(3);
    let mut log = world.open().unwrap();
    for _ in 0..60 {
        world.append(&mut log);
    }
    log.tail.clear();
    let end = log.log_end_offset();
    let view = log.snapshot();
    let plan = view.read(0, 500, end, true).unwrap();
    let before: Bytes = plan.read_all().unwrap();
    log.set_high_watermark(end);
    log.increment_log_start_offset(end).unwrap();
    log.delete_old_segments(now(1)).unwrap();
    assert_eq!(plan.read_all().unwrap(), before, "a plan that was made still works");
    assert_eq!(view.read(0, 500, end, true).unwrap().read_all().unwrap(), before, "an old snapshot works");
    assert!(matches!(log.snapshot().read(0, 500, end, true), Err(ReadError::OutOfRange { .. })));
}

#[test]
fn a_log_that_was_renamed_to_be_deleted_does_not_come_back_by_a_power_cut() {
    for seed in 0..50 {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new("/logs")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let dir = Path::new("/logs/topic-0");
        let now = Now { wall_ms: 1, mono_ms: 1, ahead_ms: 0 };
        let params = OpenParams { topic_id: Some(ottla_base::ids::Uuid::from_u128(1)), ..OpenParams::default() };
        let mut log = Log::open(Arc::new(disk.clone()), dir, LogConfig::default(), params, now).unwrap();
        // Another log's flush has synced the directory.
        disk.sync_dir(Path::new("/logs")).unwrap();
        log.rename_dir("topic-0.0123-delete").unwrap();
        drop(log);
        disk.crash(&mut Rng::from_seed(seed));
        assert!(!disk.exists(dir), "seed {seed}");
    }
}

/// A scenario: a process truncates a log and is killed, the next process appends, and then the power fails.
struct AfterTruncation {
    /// Whether the next process syncs this one's truncation.
    settles: bool,
    /// The checkpointed recovery point after the power cut. The log was truncated to 1.
    recovery_point: i64,
}

impl AfterTruncation {
    /// Returns the epochs of the batches after the truncation point, for each of 300 random power cuts. An entry is
    /// `None` if a batch cannot be read.
    fn epochs_left(&self) -> Vec<Option<Vec<i32>>> {
        (0..300).map(|seed| self.after_power_cut(seed)).collect()
    }

    fn after_power_cut(&self, seed: u64) -> Option<Vec<i32>> {
        let (disk, logs) = (SimStorage::new(), Path::new("/logs"));
        disk.create_dir_all(logs).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let open = |recovery_point| {
            let params = OpenParams {
                clean_shutdown: false,
                recovery_point,
                topic_id: Some(Uuid::from_u128(77)),
                ..OpenParams::default()
            };
            Log::open(Arc::new(disk.clone()), Path::new(DIR), config(), params, now(1))
        };
        let append = |log: &mut Log, count, epoch| {
            for _ in 0..count {
                let batch = [super::batch(1, 10, 1_700_000_000_000)];
                log.append_as_leader(&batch, AppendOrigin::Client, epoch, now(1)).unwrap();
            }
        };
        let mut log = open(0).unwrap();
        append(&mut log, 4, 1);
        let flush = log.flush_request(4).unwrap().unwrap();
        flush.run().unwrap();
        log.on_flushed(flush.token(), now(1));
        checkpoints::begin_truncation(&disk, logs).unwrap();
        log.truncate_to(1, now(1)).unwrap();
        drop(log);
        disk.kill();

        if self.settles {
            checkpoints::settle_truncation(&disk, logs).unwrap();
        }
        let mut log = open(1).unwrap();
        append(&mut log, 3, 2);
        drop(log);
        disk.crash(&mut Rng::from_seed(seed));

        let mut log = open(self.recovery_point).unwrap();
        let segment = log.active_segment().unwrap();
        let mut scan = segment.scan(0, segment.size()).unwrap();
        while scan.next().ok()?.is_some() {}
        let left = read_everything(&mut log);
        Some(left.iter().skip(1).map(|batch| BatchHeader::parse(batch).unwrap().partition_leader_epoch).collect())
    }
}

#[test]
fn a_truncation_that_a_kill_left_unsynced_is_settled_by_the_next_process() {
    let left = AfterTruncation { settles: true, recovery_point: 1 }.epochs_left();
    assert!(left.iter().all(|epochs| epochs.as_ref().is_some_and(|epochs| !epochs.contains(&1))));
    let left = AfterTruncation { settles: false, recovery_point: 1 }.epochs_left();
    let is_mixed = |epochs: &Vec<i32>| epochs.contains(&1) && epochs.contains(&2);
    assert!(left.iter().flatten().any(is_mixed), "without the sync, old and new batches must get mixed");
}

#[test]
fn a_recovery_point_above_a_truncation_would_mistake_a_torn_write_for_corruption() {
    // This is why the checkpoint is lowered before logs are truncated.
    let left = AfterTruncation { settles: true, recovery_point: 4 }.epochs_left();
    assert!(left.iter().any(Option::is_none));
}
