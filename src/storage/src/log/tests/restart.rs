//! Tests that a restart loses no state. A seeded script writes with idempotent and transactional producers, compacts,
//! deletes and truncates. Then the process ends, each derived file in turn is lost or corrupted, the disk may be full,
//! and clients get the same responses as before: to retries, and when they read with `read_committed`.

use super::{batch, now, producer_batch};
use crate::log::cleaner::{Candidate, CleanerConfig};
use crate::log::producers::EndTxnMarker;
use crate::log::*;
use bytes::Bytes;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::record::records;
use ottla_record::batch::{BatchBuilder, BatchHeader, RECORDS_OFFSET, batches};
use ottla_seed_runner::{Seeds, fault_points, size};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const DIR: &str = "/logs/topic-0";
const DAY: u64 = 86_400_000;
const COMMIT: u8 = 1;
const ABORT: u8 = 0;

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 900,
        segment_ms: i64::MAX,
        index_interval_bytes: 150,
        compact: true,
        delete: false,
        delete_retention_ms: 1,
        ..LogConfig::default()
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stop {
    Clean,
    Kill,
}

/// The values in the log directory's checkpoints.
#[derive(Clone, Copy, Debug, Default)]
struct Checkpoints {
    is_clean: bool,
    recovery_point: i64,
    log_start_offset: i64,
    cleaned_offset: i64,
}

/// A log on a simulated disk.
struct Node {
    disk: SimStorage,
    log: Log,
    time: u64,
    cleaned_offset: i64,
}

impl Node {
    fn new(config: LogConfig) -> Node {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        Node::start(disk, config, Checkpoints::default(), 0)
    }

    fn start(disk: SimStorage, config: LogConfig, known: Checkpoints, time: u64) -> Node {
        let Checkpoints { is_clean, recovery_point, log_start_offset, cleaned_offset } = known;
        let params = OpenParams {
            clean_shutdown: is_clean,
            recovery_point,
            log_start_offset,
            cleaned_offset,
            ..OpenParams::default()
        };
        disk.set_clock_ms(now(time).wall_ms);
        let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config, params, now(time)).unwrap();
        log.set_high_watermark(log.log_end_offset());
        Node { disk, log, time, cleaned_offset }
    }

    /// Returns a copy of the disk and the checkpoints after this kind of shutdown.
    fn stop(&mut self, stop: Stop) -> (SimStorage, Checkpoints) {
        let is_clean = stop == Stop::Clean && self.log.close_clean(now(self.time)).is_ok();
        let disk = self.disk.fork();
        disk.kill();
        let (recovery_point, log_start_offset) = (self.log.recovery_point(), self.log.log_start_offset());
        (disk, Checkpoints { is_clean, recovery_point, log_start_offset, cleaned_offset: self.cleaned_offset })
    }

    fn restart(&mut self, stop: Stop, harm: impl FnOnce(&SimStorage)) -> Node {
        let (disk, known) = self.stop(stop);
        harm(&disk);
        Node::start(disk, self.log.config().clone(), known, self.time)
    }

    fn wait(&mut self, ms: u64) {
        self.time += ms;
        self.disk.set_clock_ms(now(self.time).wall_ms);
    }

    fn append(&mut self, batch: &AppendBatch) -> Result<AppendInfo, AppendError> {
        let origin = if batch.header.is_control() { AppendOrigin::Coordinator } else { AppendOrigin::Client };
        let leader_epoch = (self.time / DAY) as i32;
        let info = self.log.append_as_leader(std::slice::from_ref(batch), origin, leader_epoch, now(self.time))?;
        self.log.set_high_watermark(self.log.log_end_offset());
        Ok(info)
    }

    /// Appends a record of a transaction, or one without a producer id for -1. Returns its offset.
    fn put(&mut self, producer_id: i64, key: &str) -> i64 {
        let batch = self.next_batch(producer_id, producer_id >= 0, key, now(self.time).wall_ms);
        self.append(&batch).unwrap().first_offset
    }

    fn next_batch(&self, producer_id: i64, is_transactional: bool, key: &str, timestamp: i64) -> AppendBatch {
        let mut builder = BatchBuilder::new(0);
        if producer_id >= 0 {
            let (epoch, last) = self.log.producer(producer_id).map_or((0, -1), |p| (p.producer_epoch, p.last_seq()));
            builder.producer(producer_id, epoch, last + 1).transactional(is_transactional);
        }
        builder.append_kv(timestamp, Some(key.as_bytes()), Some(b"some value of a record"));
        AppendBatch::new(&builder.build().unwrap()).unwrap()
    }

    /// Ends a transaction. For even producer ids the marker bumps the epoch, as with `transaction.version` 2.
    fn end(&mut self, producer_id: i64, kind: u8) -> i64 {
        let epoch = self.log.producer(producer_id).map_or(0, |p| p.producer_epoch) + i16::from(producer_id % 2 == 0);
        let mut builder = BatchBuilder::new(0);
        builder.producer(producer_id, epoch, -1).transactional(true).control(true);
        builder.append_kv(now(self.time).wall_ms, Some(&[0, 0, 0, kind]), Some(&[0, 0, 0, 0, 0, 5]));
        self.append(&AppendBatch::new(&builder.build().unwrap()).unwrap()).unwrap().first_offset
    }

    fn roll(&mut self) {
        self.log.roll(None, now(self.time)).unwrap();
    }

    fn flush(&mut self, up_to: i64) {
        if let Some(request) = self.log.flush_request(up_to).unwrap() {
            request.run().unwrap();
            self.log.on_flushed(request.token(), now(self.time));
        }
    }

    fn compact(&mut self) {
        self.wait(10);
        let (log, now) = (&mut self.log, now(self.time));
        let candidate = Candidate::of(&log.snapshot(), log.config(), Some(self.cleaned_offset), now.wall_ms).unwrap();
        if candidate.cleanable_bytes == 0 {
            return;
        }
        let mut cleaning = log.begin_cleaning(candidate, CleanerConfig::default(), 7, now).unwrap().unwrap();
        loop {
            cleaning.work(&mut |_| true).unwrap();
            if cleaning.advance(log, now).unwrap() {
                break;
            }
        }
        self.cleaned_offset = cleaning.end_offset();
    }

    /// Returns the offsets and keys that a `read_committed` consumer with small fetches gets from `at` on.
    fn read_committed(&mut self, mut at: i64) -> Vec<(i64, Vec<u8>)> {
        let (log, mut out) = (self.log.snapshot(), Vec::new());
        while at < log.last_stable_offset {
            let plan = log.read(at, 300, log.last_stable_offset, true).unwrap();
            let mut upcoming = log.aborted_transactions(at, log.upper_bound_of(&plan)).unwrap();
            let (bytes, mut aborted) = (plan.read_all().unwrap(), BTreeSet::new());
            if bytes.is_empty() {
                break;
            }
            for (header, range) in batches(&bytes).map_while(Result::ok) {
                let begun = upcoming.extract_if(.., |txn| txn.first_offset <= header.last_offset());
                aborted.extend(begun.map(|txn| txn.producer_id));
                let payload = &bytes[range][RECORDS_OFFSET..];
                if header.is_control() {
                    if EndTxnMarker::read(&header, payload).unwrap().is_some_and(|marker| marker.abort) {
                        aborted.remove(&header.producer_id);
                    }
                } else if !(header.is_transactional() && aborted.contains(&header.producer_id)) {
                    let keys = records(&header, payload).map(|record| record.unwrap().key.unwrap_or(b"").to_vec());
                    out.extend(keys.map(|key| (header.base_offset, key)));
                }
                at = header.next_offset();
            }
        }
        out
    }

    fn committed_offsets(&mut self) -> Vec<i64> {
        self.read_committed(self.log.log_start_offset()).into_iter().map(|(offset, _)| offset).collect()
    }

    fn headers(&mut self) -> Vec<BatchHeader> {
        let logs = files(&self.disk, ".log").into_iter().map(|path| Bytes::from(self.disk.read(&path).unwrap()));
        logs.flat_map(|bytes| batches(&bytes).map(|batch| batch.unwrap().0).collect::<Vec<_>>()).collect()
    }

    fn is_stable(&self) -> bool {
        self.log.last_stable_offset() == self.log.log_end_offset()
    }
}

fn files(disk: &SimStorage, suffix: &str) -> Vec<PathBuf> {
    let entries = disk.read_dir(Path::new(DIR)).unwrap();
    let names: BTreeSet<String> = entries.into_iter().map(|e| e.name).filter(|name| name.ends_with(suffix)).collect();
    names.into_iter().map(|name| Path::new(DIR).join(name)).collect()
}

fn remove_all(disk: &SimStorage, suffix: &str) {
    files(disk, suffix).iter().for_each(|path| disk.remove_file(path).unwrap());
}

fn fill(disk: &SimStorage) {
    remove_all(disk, ".deleted");
    disk.set_capacity(Some(disk.used()));
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Harm {
    Removed,
    Emptied,
    Truncated,
    WrongBit,
}

impl Harm {
    const ALL: [Harm; 4] = [Harm::Removed, Harm::Emptied, Harm::Truncated, Harm::WrongBit];

    fn apply(self, disk: &SimStorage, path: &Path, rng: &mut Rng) {
        let file = disk.open(path, OpenMode::ReadWrite).unwrap();
        let len = file.len().unwrap();
        match self {
            Harm::Removed => disk.remove_file(path).unwrap(),
            Harm::Emptied => file.set_len(0).unwrap(),
            Harm::Truncated => file.set_len(len.saturating_sub(1)).unwrap(),
            Harm::WrongBit if len > 0 => disk.flip_bit(path, rng.below(len), rng.below(8) as u8).unwrap(),
            Harm::WrongBit => {}
        }
    }
}

/// The responses that clients received.
struct Responses {
    log_start_offset: i64,
    /// The last stable offset, and the log's end.
    ends: (i64, i64),
    committed: Vec<(i64, Vec<u8>)>,
    /// Batches that may be sent again, by their offsets.
    retries: BTreeMap<i64, AppendBatch>,
    leader_epochs: Vec<(i64, i32)>,
}

impl Responses {
    fn of(node: &mut Node, sent: &BTreeMap<i64, AppendBatch>) -> Responses {
        let log_start_offset = node.log.log_start_offset();
        let headers = node.headers();
        let mut retries = BTreeMap::new();
        for producer in node.log.producers().filter(|p| p.last_data_offset() >= 0) {
            let is_its = |h: &BatchHeader| {
                (h.producer_id, h.producer_epoch) == (producer.producer_id, producer.producer_epoch)
                    && h.base_sequence <= producer.last_seq()
            };
            let last_five = sent.iter().rev().filter(|(_, batch)| is_its(&batch.header)).take(5);
            let in_log = last_five.filter(|(offset, _)| headers.iter().any(|h| h.base_offset == **offset));
            retries.extend(in_log.map(|(offset, batch)| (*offset, batch.clone())));
        }
        let readable = headers.iter().filter(|h| h.base_offset >= log_start_offset);
        Responses {
            log_start_offset,
            ends: (node.log.last_stable_offset(), node.log.log_end_offset()),
            committed: node.read_committed(log_start_offset),
            retries,
            leader_epochs: readable.map(|h| (h.base_offset, h.partition_leader_epoch)).collect(),
        }
    }

    fn check_producers(&self, node: &mut Node, case: &str) {
        assert_eq!((node.log.last_stable_offset(), node.log.log_end_offset()), self.ends, "{case}");
        for (offset, batch) in &self.retries {
            match node.append(batch) {
                // The segment is full, and there is no disk space to seal it.
                Err(AppendError::Storage(error)) if error.is_disk_full() => {}
                response => assert_eq!(response.map(|info| info.first_offset).ok(), Some(*offset), "{case}: {batch:?}"),
            }
        }
    }

    fn check(&self, node: &mut Node, case: &str) {
        self.check_producers(node, case);
        assert_eq!(node.read_committed(self.log_start_offset), self.committed, "{case}");
        super::loss::assert_nothing_is_lost(&mut node.log);
    }

    fn check_leader_epochs(&self, node: &Node, case: &str) {
        for (offset, epoch) in &self.leader_epochs {
            assert_eq!(node.log.epochs().epoch_for_offset(*offset), Some(*epoch), "{case}");
        }
    }

    /// Aborts the open transactions, compacts the log, and checks that each key has its last committed record or a
    /// later one.
    fn check_compaction(&self, node: &mut Node, case: &str) {
        let open = node.log.producers().filter(|p| p.current_txn_first_offset.is_some()).map(|p| p.producer_id);
        for producer_id in open.collect::<Vec<_>>() {
            node.end(producer_id, ABORT);
        }
        node.put(-1, "last");
        node.roll();
        node.compact();
        let left: BTreeMap<_, _> =
            node.read_committed(self.log_start_offset).into_iter().map(|(offset, key)| (key, offset)).collect();
        let before: BTreeMap<_, _> = self.committed.iter().map(|(offset, key)| (key, *offset)).collect();
        for (key, offset) in before {
            assert!(left.get(key).is_some_and(|at| *at == offset || *at >= self.ends.0), "{case}: offset {offset}");
        }
    }
}

/// Runs the script of a seed. Returns the log, and the batches of producers by their offsets.
fn script(rng: &mut Rng) -> (Node, BTreeMap<i64, AppendBatch>) {
    let (mut node, mut sent) = (Node::new(config()), BTreeMap::new());
    // Two idempotent producers, the first with records from years ago, and three transactional ones.
    let mut ids: [i64; 5] = [0, 1, 2, 3, 4];
    for step in 0..140 {
        node.wait(rng.below(50));
        let slot = rng.below(5) as usize;
        // Replace a producer that the log does not know, so that no producer id restarts at sequence 0.
        ids[slot] += 5 * i64::from(node.log.producer(ids[slot]).is_none());
        let is_open = node.log.producer(ids[slot]).is_some_and(|p| p.current_txn_first_offset.is_some());
        let (start, end) = (node.log.log_start_offset(), node.log.log_end_offset());
        match rng.below(40) {
            0..=17 if is_open => {
                node.end(ids[slot], rng.below(2) as u8);
                ids[slot] += 5 * i64::from(rng.one_in(3));
            }
            0..=29 => {
                let timestamp = if slot == 0 { 1000 } else { now(node.time).wall_ms };
                let batch = node.next_batch(ids[slot], slot >= 2, &format!("k{}", rng.below(12)), timestamp);
                sent.insert(node.append(&batch).unwrap().first_offset, batch);
            }
            30..=33 => node.compact(),
            34 => node.flush(if rng.one_in(2) { end } else { node.log.active_segment_base_offset() }),
            35 => {
                node.wait(DAY);
                node.log.remove_expired_producers(now(node.time));
                // A replay may restore expired producers, but need not.
                sent.retain(|_, batch: &mut AppendBatch| node.log.producer(batch.header.producer_id).is_some());
            }
            36 => {
                let span = (node.log.last_stable_offset() - start) as u64;
                node.log.increment_log_start_offset(start + rng.below(span / 2 + 1) as i64).unwrap();
                node.log.delete_old_segments(now(node.time)).unwrap();
            }
            37 => {
                let offset = (end - rng.below(6) as i64).max(node.cleaned_offset).max(start);
                node.log.truncate_to(offset, now(node.time)).unwrap();
                sent.split_off(&offset);
            }
            _ => {
                let before = Responses::of(&mut node, &sent);
                node = node.restart(if rng.one_in(2) { Stop::Clean } else { Stop::Kill }, |_| {});
                before.check(&mut node, &format!("the start at step {step}"));
            }
        }
    }
    remove_all(&node.disk, ".deleted");
    (node, sent)
}

/// Returns how many of the removed or corrupted files were indexes of aborted transactions.
fn harm_each_file(seed: u64, stop: Stop) -> usize {
    let mut rng = Rng::from_seed(seed);
    let (mut node, sent) = script(&mut rng);
    let before = Responses::of(&mut node, &sent);
    // The log is so short that the startup after a clean shutdown compares all of it with the transaction indexes.
    let is_compared = stop == Stop::Clean && node.log.producers().any(|producer| producer.coordinator_epoch >= 0);
    let (disk, known) = node.stop(stop);
    let suffixes = [".index", ".timeindex", ".txnindex", ".snapshot", "leader-epoch-checkpoint"];
    for path in suffixes.iter().flat_map(|suffix| files(&disk, suffix)) {
        for harm in Harm::ALL {
            let (disk, is_full) = (disk.fork(), rng.one_in(3));
            let case = format!("{stop:?}, {} {harm:?}, full disk: {is_full}", path.display());
            harm.apply(&disk, &path, &mut rng);
            if is_full {
                fill(&disk);
            }
            let mut node = Node::start(disk, config(), known, node.time);
            // This is the exception in docs/dev/corruption.md: only a scan of the segment would detect it.
            let is_unnoticed = path.extension().is_some_and(|it| it == "txnindex")
                && matches!(harm, Harm::Removed | Harm::WrongBit)
                && !is_compared;
            if is_unnoticed {
                before.check_producers(&mut node, &case);
                node.disk.calm();
                before.check_compaction(&mut node, &case);
                continue;
            }
            before.check(&mut node, &case);
            if harm != Harm::WrongBit {
                before.check_leader_epochs(&node, &case);
            }
            // The next startup also works, whether files were rebuilt or skipped on a full disk.
            let mut node = node.restart(if rng.one_in(2) { Stop::Clean } else { Stop::Kill }, SimStorage::calm);
            before.check(&mut node, &format!("{case}, second start"));
        }
    }
    for lost in 0..1 << 6 {
        if !rng.one_in(4) {
            continue;
        }
        let (disk, is_lost) = (disk.fork(), |bit: u32| lost & (1 << bit) != 0);
        for (bit, suffix) in [(0, "index"), (1, ".snapshot")] {
            if is_lost(bit) {
                remove_all(&disk, suffix);
            }
        }
        let known = Checkpoints {
            is_clean: known.is_clean && !is_lost(2),
            recovery_point: if is_lost(3) { 0 } else { known.recovery_point },
            log_start_offset: if is_lost(4) { 0 } else { known.log_start_offset },
            cleaned_offset: if is_lost(5) { 0 } else { known.cleaned_offset },
        };
        let case = format!("{stop:?}, {known:?}, without indexes: {}, snapshots: {}", is_lost(0), is_lost(1));
        let mut node = Node::start(disk, config(), known, node.time);
        before.check(&mut node, &case);
        before.check_compaction(&mut node, &case);
    }
    files(&disk, ".txnindex").len()
}

#[test]
fn clients_get_the_same_responses_whichever_derived_file_is_lost_or_corrupt() {
    let seeds = Seeds::of_log(0..size(4, 12));
    let runs = seeds.run(|seed| Ok(harm_each_file(seed, if seed % 2 == 0 { Stop::Clean } else { Stop::Kill })));
    let abort_indexes: usize = runs.iter().sum();
    assert!(abort_indexes > size(4, 12) || !seeds.is_complete(), "the scripts abort too little: {abort_indexes}");
}

#[test]
fn retries_are_recognised_however_much_lies_between_and_after_their_batches() {
    let mut node = Node::new(LogConfig { segment_bytes: 3 << 20, retention_ms: -1, ..LogConfig::default() });
    let filler = batch(1, 1 << 20, now(0).wall_ms);
    let mut offsets = Vec::new();
    for sequence in 0..7 {
        offsets.push(node.append(&producer_batch(7, 0, sequence, 1)).unwrap().first_offset);
        node.append(&filler).unwrap();
    }
    (0..5).for_each(|_| _ = node.append(&filler).unwrap());
    node.flush(node.log.log_end_offset());
    for (stop, is_follower) in [(Stop::Kill, false), (Stop::Kill, true), (Stop::Clean, false)] {
        let mut node = node.restart(stop, |_| {});
        if is_follower {
            node.log.truncate_to(node.log.log_end_offset() - 1, now(0)).unwrap();
        }
        assert_eq!(node.log.producer(7).unwrap().batches().len(), 1, "the start itself has not read that far");
        for rejected in [producer_batch(7, 0, 9, 1), producer_batch(7, 1, 3, 1)] {
            assert!(matches!(node.append(&rejected), Err(AppendError::OutOfOrderSequence(_))));
        }
        assert_eq!(node.log.producer(7).unwrap().batches().len(), 1, "a gap or a new epoch starts no search");
        // Even with the smallest read budget, each retry makes progress.
        let oldest = producer_batch(7, 0, 2, 1).header;
        let tries = (0..100).take_while(|_| {
            node.log.last_batches().look_back(&oldest, 1).unwrap();
            is_follower && node.log.producers.unread_below(&oldest).is_some()
        });
        assert_eq!((2..100).contains(&tries.count()), is_follower);
        for sequence in 2..7 {
            let again = node.append(&producer_batch(7, 0, sequence, 1)).unwrap();
            assert_eq!((again.duplicate, again.first_offset), (true, offsets[sequence as usize]), "{stop:?}");
        }
        let sixth_last = node.append(&producer_batch(7, 0, 1, 1));
        assert!(matches!(sixth_last, Err(AppendError::OutOfOrderSequence(_))), "only five batches are remembered");
    }
}

#[test]
fn an_undeleted_log_recognises_the_retries_of_all_batches_in_flight() {
    let mut node = Node::new(LogConfig::default());
    (0..7).for_each(|sequence| _ = node.append(&producer_batch(7, 0, sequence, 1)).unwrap());
    let mut node = node.restart(Stop::Clean, |_| {});
    node.log.set_inherited_end(7);
    for sequence in 2..7 {
        let again = node.append(&producer_batch(7, 0, sequence, 1)).unwrap();
        assert_eq!((again.duplicate, again.first_offset), (true, sequence.into()));
    }
    assert_eq!(node.append(&producer_batch(7, 0, 0, 1)).unwrap().first_offset, 7, "a client may start again");
}

#[test]
fn a_retry_that_needs_a_long_search_gets_a_retriable_error() {
    let mut node = Node::new(LogConfig::default());
    node.append(&producer_batch(7, 0, 0, 1)).unwrap();
    let filler = batch(1, 4000, now(0).wall_ms);
    (0..4400).for_each(|_| _ = node.append(&filler).unwrap());
    node.append(&producer_batch(7, 0, 1, 1)).unwrap();
    let mut node = node.restart(Stop::Clean, |_| {});
    assert!(matches!(node.append(&producer_batch(7, 0, 0, 1)), Err(AppendError::StillLooking { .. })));
    assert_eq!(node.append(&producer_batch(7, 0, 0, 1)).unwrap().first_offset, 0);
}

#[test]
fn a_producer_of_old_records_expires_by_when_it_wrote() {
    let mut node = Node::new(config());
    let old = node.next_batch(7, false, "key", 1000);
    node.append(&old).unwrap();
    let is_known_after = |node: &mut Node, ms| {
        node.wait(ms);
        node.log.remove_expired_producers(now(node.time));
        node.log.producer(7).is_some()
    };
    assert!(is_known_after(&mut node, 3_000_000));
    for (stop, downtime) in [(Stop::Kill, 0), (Stop::Clean, 0), (Stop::Kill, DAY / 2), (Stop::Clean, DAY)] {
        let (disk, known) = node.stop(stop);
        let mut node = Node::start(disk, config(), known, node.time + downtime);
        assert_eq!(node.log.producer(7).is_some(), downtime < DAY, "{stop:?}");
        if downtime < DAY {
            assert!(is_known_after(&mut node, 3_000_000) && node.append(&old).unwrap().duplicate, "{stop:?}");
            assert!(!is_known_after(&mut node, 600_000), "{stop:?}");
        }
    }
    assert!(!is_known_after(&mut node, 600_000));
}

#[test]
fn producers_whose_records_are_all_deleted_survive_any_number_of_restarts() {
    let mut node = Node::new(config());
    node.append(&producer_batch(7, 0, 0, 1)).unwrap();
    node.roll();
    node.log.increment_log_start_offset(1).unwrap();
    assert_eq!(node.log.delete_old_segments(now(0)).unwrap(), 1);
    for stop in [Stop::Clean, Stop::Kill, Stop::Kill] {
        node = node.restart(stop, |_| {});
        assert!(node.append(&producer_batch(7, 0, 0, 1)).unwrap().duplicate, "{stop:?}");
        node.put(-1, "key");
    }
}

#[test]
fn startup_on_a_full_disk_serves_reads_and_retention_frees_space() {
    for (stop, segment_bytes) in [Stop::Kill, Stop::Clean].into_iter().flat_map(|stop| [(stop, 900), (stop, 1 << 20)]) {
        let mut node = Node::new(LogConfig { segment_bytes, compact: false, delete: true, ..config() });
        for round in 0..10 {
            node.put(3, "key");
            node.end(3, round % 2);
        }
        let before = Responses::of(&mut node, &BTreeMap::new());
        fill(&node.disk);
        // Other programs use up any disk space that the startup frees.
        let mut node = node.restart(stop, |disk| disk.set_capacity(Some(disk.used() - 300)));
        before.check(&mut node, "full");
        node.wait(8 * DAY);
        (0..2).for_each(|_| _ = node.log.delete_old_segments(now(node.time)).unwrap());
        assert_eq!(node.log.log_start_offset(), before.ends.1, "{stop:?} {segment_bytes}");
        remove_all(&node.disk, ".deleted");
        assert_eq!(node.put(-1, "key"), before.ends.1);
    }
}

/// Creates a log whose second producer snapshot lists an open transaction, although compaction has removed its batch
/// and marker.
fn log_with_an_outdated_snapshot(producer_id: i64, is_expired: bool) -> Node {
    let mut node = Node::new(config());
    let pad = |node: &mut Node| {
        let mut builder = BatchBuilder::new(0);
        builder.append_kv(0, Some(&node.log.log_end_offset().to_be_bytes()), Some(&[0; 450]));
        node.append(&AppendBatch::new(&builder.build().unwrap()).unwrap()).unwrap();
    };
    pad(&mut node);
    node.put(producer_id, "key");
    pad(&mut node);
    node.put(-1, "between");
    node.end(producer_id, COMMIT);
    node.put(-1, "key");
    node.wait(DAY * u64::from(is_expired));
    node.log.remove_expired_producers(now(node.time));
    for _ in 0..4 {
        pad(&mut node);
        node.compact();
    }
    assert!(node.headers().iter().all(|header| !header.has_producer_id() || header.record_count == 0));
    node
}

#[test]
fn a_transaction_that_was_compacted_away_is_not_open_again() {
    for (producer_id, is_expired, log_start_offset) in [(2, false, 0), (3, true, 0), (2, false, 2), (3, true, 2)] {
        let mut node = log_with_an_outdated_snapshot(producer_id, is_expired);
        node.log.increment_log_start_offset(log_start_offset).unwrap();
        node.log.delete_old_segments(now(node.time)).unwrap();
        let second = |suffix| Path::new(DIR).join(file_name(2, suffix));
        let harms: [&dyn Fn(&SimStorage); 3] =
            [&|disk| disk.remove_file(&second(".index")).unwrap(), &|disk| remove_all(disk, ".index"), &|disk| {
                let later = files(disk, ".snapshot").into_iter().filter(|path| *path > second(".snapshot"));
                later.for_each(|path| disk.remove_file(&path).unwrap());
            }];
        for (index, harm) in harms.into_iter().enumerate() {
            let mut node = node.restart(Stop::Clean, harm);
            assert!(node.is_stable(), "producer {producer_id}, start at {log_start_offset}, harm {index}");
            assert!(node.restart(Stop::Kill, |_| {}).is_stable());
        }
        // Truncate after the marker's former offset, and then before it.
        for offset in if log_start_offset == 0 { vec![6, 3] } else { vec![6] } {
            node.log.truncate_to(offset, now(node.time)).unwrap();
            assert!(node.is_stable(), "producer {producer_id}, cut at {offset}");
            assert!(node.restart(Stop::Kill, |_| {}).is_stable(), "producer {producer_id}, killed at {offset}");
        }
    }
}

#[test]
fn a_truncation_that_takes_the_marker_of_an_expired_producer_opens_its_transaction_again() {
    let mut node = Node::new(config());
    node.put(3, "key");
    let marker = node.end(3, ABORT);
    node.wait(DAY);
    node.log.remove_expired_producers(now(node.time));
    node.log.truncate_to(marker, now(node.time)).unwrap();
    assert_eq!(node.log.last_stable_offset(), 0);
}

#[test]
fn a_wrong_number_in_the_checkpoint_of_leader_epochs_costs_no_records() {
    let mut node = Node::new(config());
    node.put(-1, "key");
    node.roll();
    node.flush(1);
    node.put(-1, "key");
    let path = Path::new(DIR).join("leader-epoch-checkpoint");
    let node = node.restart(Stop::Kill, |disk| disk.write_atomically(&path, b"0\n1\n4 0\n").unwrap());
    assert_eq!(node.log.log_end_offset(), 2);
}

#[test]
fn rebuilding_an_index_leaves_the_snapshots_unchanged() {
    let mut node = log_with_an_outdated_snapshot(2, true);
    let snapshots = |disk: &SimStorage| -> Vec<_> {
        files(disk, ".snapshot").into_iter().map(|path| (disk.read(&path).unwrap(), path)).collect()
    };
    let restarted = node.restart(Stop::Clean, |disk| remove_all(disk, ".index"));
    assert_eq!(snapshots(&restarted.disk), snapshots(&node.disk));
}

#[test]
fn a_large_last_batch_is_no_sign_of_a_short_index() {
    let mut node = Node::new(LogConfig::default());
    node.append(&batch(1, 5 << 20, now(0).wall_ms)).unwrap();
    node.roll();
    assert!(crate::log::recovery::index_check::index_is_complete(&node.log.segments[0], 1).unwrap());
}

#[test]
fn no_bit_of_the_offset_index_shows_an_aborted_record_or_misleads_a_search_by_time() {
    let mut node = Node::new(LogConfig { segment_bytes: 1 << 20, ..config() });
    for round in 0..8 {
        node.wait(1);
        node.put(3, "key");
        node.end(3, u8::from(round % 3 == 0));
    }
    node.roll();
    let by_time = |node: &mut Node| -> Vec<_> {
        (1..9).map(|time| node.log.snapshot().offset_for_timestamp(now(time).wall_ms).unwrap()).collect()
    };
    let before = (node.committed_offsets(), by_time(&mut node));
    let path = Path::new(DIR).join(file_name(0, ".index"));
    let bits = 8 * node.disk.read(&path).unwrap().len() as u64;
    assert!(bits > 200);
    for bit in 0..bits {
        let mut node = node.restart(Stop::Clean, |disk| disk.flip_bit(&path, bit / 8, (bit % 8) as u8).unwrap());
        assert_eq!((node.committed_offsets(), by_time(&mut node)), before, "bit {bit}");
    }
}

#[test]
fn compaction_keeps_the_committed_record_although_the_index_of_aborts_is_wrong() {
    let mut node = Node::new(LogConfig { segment_bytes: 1 << 20, ..config() });
    let committed = node.put(3, "key");
    node.end(3, COMMIT);
    node.put(3, "key");
    // The marker lies after the cleaned range, and too far from the end for startup to see it.
    node.roll();
    node.end(3, ABORT);
    node.append(&batch(1, 40_000, 0)).unwrap();
    let last = node.put(-1, "other");
    let path = Path::new(DIR).join(file_name(3, ".txnindex"));
    let intact = node.disk.read(&path).unwrap();
    // The entry is lost, names another producer, begins at the committed transaction, or begins after its own record.
    for bit in [None, Some((9, 2)), Some((17, 1)), Some((17, 0))] {
        let mut node = node.restart(Stop::Clean, |disk| match bit {
            Some((byte, bit)) => disk.flip_bit(&path, byte, bit).unwrap(),
            None => disk.remove_file(&path).unwrap(),
        });
        node.compact();
        assert_eq!(node.committed_offsets(), [committed, last - 1, last], "{bit:?}");
        assert_eq!(node.disk.read(&path).unwrap(), intact, "{bit:?}");
    }
}

#[test]
fn an_interrupted_index_rebuild_is_repeated_at_the_next_startup() {
    let mut node = Node::new(config());
    for round in 0..12 {
        node.put(3, "key");
        node.end(3, round % 2);
    }
    node.disk.sync_all(Path::new("/")).unwrap();
    let before = node.committed_offsets();
    let (disk, known) = node.stop(Stop::Clean);
    remove_all(&disk, "index");
    disk.sync_dir(Path::new(DIR)).unwrap();
    for op in 0.. {
        let disk = disk.fork();
        disk.stop_at(disk.ops() + op);
        let params = OpenParams { recovery_point: known.recovery_point, ..OpenParams::default() };
        let is_done = Log::open(Arc::new(disk.clone()), Path::new(DIR), config(), params, now(0)).is_ok();
        if op % 2 == 0 {
            disk.kill()
        } else {
            disk.crash(&mut Rng::from_seed(op))
        }
        let mut node = Node::start(disk, config(), Checkpoints { is_clean: false, ..known }, 0);
        assert_eq!(node.committed_offsets(), before, "operation {op}");
        if is_done {
            break;
        }
    }
}

#[test]
fn a_corrupt_marker_still_ends_its_transaction_with_the_same_outcome() {
    // What the producer does afterwards, and whether anything at all follows the marker.
    let sequels = [(None, false), (None, true), (Some(COMMIT), true), (Some(ABORT), true)];
    for (kind, (next, is_followed)) in [ABORT, COMMIT].into_iter().flat_map(|kind| sequels.map(|it| (kind, it))) {
        let mut node = Node::new(config());
        node.put(3, "key");
        let position = node.log.snapshot().size();
        node.end(3, kind);
        if let Some(kind) = next {
            node.put(3, "key");
            node.end(3, kind);
        }
        if is_followed {
            node.put(-1, "later");
        }
        let end = node.log.log_end_offset();
        node.flush(end);
        let aborted = |node: &mut Node| -> Vec<_> {
            let all = node.log.snapshot().aborted_transactions(0, end).unwrap();
            all.iter().map(|txn| (txn.producer_id, txn.first_offset, txn.last_offset)).collect()
        };
        let before = aborted(&mut node);
        let path = Path::new(DIR).join(file_name(0, ".log"));
        // Flip a bit in each byte from the length field on, then the control flag. `None` zeroes the entire marker.
        let bits = fault_points(8..78).map(|byte| Some((byte, (byte % 8) as u8))).chain([Some((22, 5))]);
        for bit in bits.chain((kind == ABORT || next == Some(ABORT)).then_some(None)) {
            for (stop, lost) in [(Stop::Kill, "nothing"), (Stop::Clean, ".index"), (Stop::Clean, ".snapshot")] {
                let case = format!("marker {kind}, then {next:?} {is_followed}, bit {bit:?}, {stop:?} without {lost}");
                let mut node = node.restart(stop, |disk| {
                    remove_all(disk, lost);
                    match bit {
                        Some((byte, bit)) => disk.flip_bit(&path, position + byte, bit).unwrap(),
                        None => {
                            disk.open(&path, OpenMode::ReadWrite).unwrap().write_all_at(&[0; 78], position).unwrap()
                        }
                    }
                });
                for _ in 0..2 {
                    assert_eq!((node.log.last_stable_offset(), node.log.log_end_offset()), (end, end), "{case}");
                    assert_eq!(aborted(&mut node), before, "{case}");
                    node = node.restart(Stop::Kill, |_| {});
                }
            }
        }
    }
}
