//! Three replicas of a tiered partition on simulated disks, from a seed: elections (also unclean ones), former leaders
//! that continue their tasks, kills and power cuts in any write, lost files, and a store that fails, returns corrupt
//! data or loses copies. Each task is cut into its steps.
//!
//! - A reader gets exactly the replica's history from its log start on, or nothing; without faults, all of it. Aborted
//!   records are known as such.
//! - The log start passes no record that retention keeps.
//! - A replica that has started after the remote segments knows the producers.
//! - In the end the store has no object that is not needed.

use super::*;
use crate::log::{EpochCache, EpochEntry, Log, LogConfig, LogEffect, LogError, OpenParams, SegmentData};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_config::topic::Tiering;
use ottla_disk::Storage;
use ottla_disk::sim::SimStorage;
use ottla_record::batch::{BatchBuilder, BatchHeader, stored_batches};
use ottla_record::control::ControlRecord;
use ottla_seed_runner::{Seeds, find_bugs, is_replay};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

const SEEDS: u64 = 60;
const STEPS: usize = 900;
const RETENTION_BYTES: usize = 5_000;
const DIR: &str = "/t-0";

/// Kafka's bugs, with their KAFKA issue numbers. They are planted in the inputs of the decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// KAFKA-20732.
    CountsLocalBytesTwice,
    /// KAFKA-17062.
    CountsFailedUploads,
    /// KAFKA-15351.
    StartsAtLocalStart,
    /// KAFKA-15479.
    CountsEachEpoch,
    /// KAFKA-15241.
    IgnoresEpochs,
    /// KAFKA-15260 and KAFKA-15181.
    TakesNoMetadataForNoSegments,
    /// KAFKA-15802.
    ReliesOnUnfinished,
    /// KAFKA-15352.
    DeletesBeforeTheStartMoves,
    /// Kafka deletes a local segment once its copy is recorded.
    TrustsTheRecord,
}

struct Replica {
    disk: SimStorage,
    log: Log,
    /// All batches that the replica's log should have, from offset 0 on.
    history: Vec<Bytes>,
    /// The epoch in which the replica believes that it is the leader.
    leads: Option<i32>,
    /// The replica's view of the remote segments, and the number of metadata records that it has replayed.
    remote: (RemoteSegments, usize),
    copying: Option<(RemoteSegment, SegmentData, Bytes)>,
    checkpointed_start: i64,
    /// The copies that the replica has confirmed in the store. `missing` is the first offset that is due for local
    /// deletion and has no copy.
    seen: SegmentIds,
    missing: Option<i64>,
}

struct World {
    rng: Rng,
    bug: Option<Bug>,
    replicas: Vec<Replica>,
    leader: (usize, i32),
    records: Vec<Bytes>,
    objects: BTreeMap<Uuid, (Bytes, SegmentData)>,
    now: Now,
    is_calm: bool,
    /// Whether the store loses some copies after they were recorded. Readers then may have to wait for their
    /// replacement.
    loses_copies: bool,
    lost: SegmentIds,
    /// Whether a replica has lost its epochs and restored those of the wrong lineage, after an unclean election left
    /// two lineages in the store. The run cannot be checked any further then.
    is_undecidable: bool,
    /// The highest log start offset that retention or a user has allowed.
    start_allowed: i64,
    seen: BTreeSet<&'static str>,
}

fn config() -> LogConfig {
    let tiering = Tiering {
        copies: true,
        local_retention_ms: -1,
        local_retention_bytes: 1_500,
        copy_lag_ms: 0,
        copy_lag_bytes: 0,
    };
    let (retention_ms, retention_bytes, tiering) = (-1, RETENTION_BYTES as i64, Some(tiering));
    LogConfig {
        segment_bytes: 600,
        index_interval_bytes: 150,
        retention_ms,
        retention_bytes,
        tiering,
        ..LogConfig::default()
    }
}

fn header(batch: &[u8]) -> BatchHeader {
    BatchHeader::parse(batch).unwrap()
}

fn end_of(history: &[Bytes]) -> i64 {
    history.last().map_or(0, |last| header(last).next_offset())
}

/// Returns a producer's last sequence, and whether its transaction is open.
fn producer_in(history: &[Bytes], id: i64) -> (i32, bool) {
    let own = || history.iter().rev().map(|batch| header(batch)).filter(|it| it.producer_id == id);
    (
        own().find(|it| !it.is_control()).map_or(-1, |it| it.last_sequence()),
        own().next().is_some_and(|it| !it.is_control()),
    )
}

/// Whether the transaction of the batch `of` was aborted. In these tests, abort markers have an odd timestamp.
fn is_aborted(history: &[Bytes], of: &BatchHeader) -> bool {
    let mut later = history.iter().map(|batch| header(batch)).filter(|it| it.base_offset > of.base_offset);
    later.find(|it| it.is_control() && it.producer_id == of.producer_id).is_some_and(|it| it.max_timestamp % 2 == 1)
}

fn settle(log: &mut Log, now: Now) {
    for effect in log.take_effects() {
        if let LogEffect::Flush(request) = effect
            && request.run().is_ok()
        {
            log.on_flushed(request.token(), now);
        }
    }
}

impl World {
    fn new(seed: u64, bug: Option<Bug>) -> World {
        let now = Now { mono_ms: 0, wall_ms: 1_000_000, ahead_ms: 0 };
        let replica = |_| {
            let disk = SimStorage::new();
            let log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config(), OpenParams::default(), now).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            Replica {
                disk,
                log,
                history: Vec::new(),
                leads: None,
                remote: Default::default(),
                copying: None,
                checkpointed_start: 0,
                seen: SegmentIds::new(),
                missing: None,
            }
        };
        let mut world = World {
            rng: Rng::from_seed(seed),
            bug,
            replicas: (0..3).map(replica).collect(),
            leader: (0, 0),
            records: Vec::new(),
            objects: BTreeMap::new(),
            now,
            is_calm: false,
            loses_copies: seed % 3 == 2,
            lost: SegmentIds::new(),
            is_undecidable: false,
            start_allowed: 0,
            seen: BTreeSet::new(),
        };
        world.elect(0);
        world
    }

    fn fails(&mut self) -> bool {
        !self.is_calm && self.rng.one_in(5)
    }

    fn elect(&mut self, at: usize) {
        self.leader = (at, self.leader.1 + 1);
        let replica = &mut self.replicas[at];
        replica.leads = Some(self.leader.1);
        replica.log.assign_epoch_start_offset(self.leader.1, replica.log.log_end_offset()).unwrap();
    }

    fn produce(&mut self) -> Result<(), LogError> {
        let (replica, id) = (&mut self.replicas[self.leader.0], self.rng.below(3) as i64);
        let (sequence, is_open) = producer_in(&replica.history, id);
        let mut batch = BatchBuilder::new(end_of(&replica.history));
        batch.partition_leader_epoch(self.leader.1).transactional(id > 0);
        if id > 0 && is_open && (self.is_calm || self.rng.one_in(3)) {
            let (aborts, coordinator_epoch) = (self.rng.one_in(2), 0);
            let marker = if aborts {
                ControlRecord::Abort { coordinator_epoch }
            } else {
                ControlRecord::Commit { coordinator_epoch }
            };
            marker.append_to(batch.producer(id, 0, -1), self.now.wall_ms + i64::from(aborts)).unwrap();
        } else if id == 0 || !self.is_calm {
            batch.producer(id, 0, sequence + 1);
            for _ in 0..=self.rng.below(3) {
                batch.append_kv(self.now.wall_ms, None, Some(&self.rng.next_u64().to_be_bytes()));
            }
        } else {
            return Ok(());
        }
        replica.append(batch.build().unwrap(), self.now)
    }

    fn catch_up(&mut self, at: usize) {
        let (remote, read) = &mut self.replicas[at].remote;
        for value in &self.records[std::mem::replace(read, self.records.len())..] {
            let mut event = Event::decode(value).unwrap();
            if let Event::Added(segment) = &mut event {
                match self.bug {
                    Some(Bug::CountsEachEpoch) => segment.size *= segment.epochs.len() as u64,
                    Some(Bug::IgnoresEpochs) => {
                        let epoch = self.leader.1;
                        segment.epochs = vec![EpochEntry { epoch, start_offset: segment.offsets.start }];
                    }
                    Some(Bug::ReliesOnUnfinished) => {
                        remote.apply(Event::Added(segment.clone()));
                        event = Event::Updated(segment.update(State::CopyFinished, 0, 0));
                    }
                    _ => {}
                }
            }
            remote.apply(event);
        }
    }

    /// Writes a metadata record. Returns whether the writer gets an acknowledgement.
    fn record(&mut self, at: usize, event: &Event) -> bool {
        if !self.fails() {
            self.records.push(event.encode().unwrap());
            self.catch_up(at);
            return !self.fails();
        }
        false
    }

    fn follow(&mut self, at: usize) -> Result<(), LogError> {
        self.replicas[at].leads = None;
        self.catch_up(at);
        let (view, theirs) =
            (self.replicas[self.leader.0].log.snapshot(), self.replicas[self.leader.0].history.clone());
        let (fails, replica) = (self.fails(), &mut self.replicas[at]);
        let agreed = replica.history.iter().zip(&theirs).take_while(|(own, other)| own == other).count();
        let end = end_of(&theirs[..agreed]);
        if agreed < replica.history.len() {
            let to = if end < replica.log.local_start_offset() { end.min(view.log_start_offset) } else { end };
            replica.checkpointed_start = replica.checkpointed_start.min(to);
            replica.log.truncate_to(to, self.now)?;
            replica.log.sync_truncation()?;
            replica.history.retain(|batch| header(batch).next_offset() <= to);
            self.seen.insert("a log is truncated");
        } else if theirs.get(agreed).is_some_and(|next| header(next).next_offset() <= view.log_start_offset) {
            replica.history =
                theirs.iter().filter(|it| header(it).next_offset() <= view.log_start_offset).cloned().collect();
            // After an unclean election the start may lie within a batch.
            replica.log.truncate_fully_and_start_at(end_of(&replica.history), None, self.now)?;
        } else if end < view.first_base_offset() {
            let of_leader = TieredLog { log: &view, remote: &replica.remote.0 };
            let targets = [view.local_start_offset, of_leader.earliest_pending_upload().offset];
            let mut segments = targets.into_iter().flat_map(|target| replica.remote.0.finished_at(target - 1));
            let segment = segments.find(|it| of_leader.shared_end(it) == it.offsets.end).cloned();
            let Some((segment, (_, data))) =
                segment.and_then(|it| Some((it.clone(), self.objects.get(&it.key.id).filter(|_| !fails)?)))
            else {
                return Ok(());
            };
            let (epochs, end) =
                (EpochCache::parse(str::from_utf8(&data.leader_epochs).unwrap()).unwrap(), segment.offsets.end);
            let result =
                replica.log.start_after_remote(view.log_start_offset..end, epochs, &data.producer_snapshot, self.now);
            replica.history = theirs.iter().filter(|it| header(it).next_offset() <= end).cloned().collect();
            self.seen.insert(if result.is_ok() { "a follower begins behind the store" } else { "that is interrupted" });
            result?;
            let known = replica.log.producer(0).map(|producer| producer.last_seq());
            assert!(known.is_none_or(|sequence| sequence == producer_in(&replica.history, 0).0), "another sequence");
            self.seen.extend(known.map(|_| "it knows a producer"));
        } else {
            for batch in theirs[agreed..].iter().take(1 + self.rng.below(12) as usize) {
                replica.append(batch.clone(), self.now)?;
            }
            let mark = replica.log.set_high_watermark(view.high_watermark.max(replica.log.high_watermark()));
            replica.log.increment_log_start_offset(view.log_start_offset.min(mark))?;
        }
        Ok(())
    }

    /// Replays the metadata and repairs the log's start and epochs, as the broker does before it runs its tiering
    /// tasks.
    fn align(&mut self, at: usize) -> Result<(), LogError> {
        let Replica { log, remote: (_, read), .. } = &mut self.replicas[at];
        if self.bug == Some(Bug::TakesNoMetadataForNoSegments) && *read == 0 {
            log.increment_log_start_offset(log.local_start_offset())?;
        }
        self.catch_up(at);
        let Replica { log, remote: (remote, _), history, seen, .. } = &mut self.replicas[at];
        loop {
            let view = log.snapshot();
            let tiered = TieredLog { log: &view, remote };
            let is_trusting = self.bug == Some(Bug::TrustsTheRecord);
            log.set_copied_end(if is_trusting { tiered.copied_end() } else { tiered.confirmed_end(seen) });
            match tiered.next_repair() {
                Some(Repair::Epochs(older)) => {
                    self.seen.insert("epochs are restored");
                    let is_own = |entry: &EpochEntry| {
                        let mut batches = history.iter().map(|batch| header(batch));
                        batches
                            .any(|it| (it.base_offset, it.partition_leader_epoch) == (entry.start_offset, entry.epoch))
                    };
                    self.is_undecidable |= !older.iter().all(is_own);
                    log.restore_epochs(&older)?;
                }
                Some(Repair::Start(offset)) => {
                    self.seen.insert("a log start offset is repaired");
                    log.increment_log_start_offset(offset)?;
                }
                Some(Repair::Impossible) | None => return Ok(()),
            }
        }
    }

    /// Looks for the copies of the segments that are due, as far as the store responds.
    fn confirm(&mut self, at: usize) {
        self.catch_up(at);
        let view = self.replicas[at].log.snapshot();
        let remote = self.replicas[at].remote.0.clone();
        let tiered = TieredLog { log: &view, remote: &remote };
        let due = view.local_start_offset..view.local_retention_end(&config().tiering.unwrap(), self.now.wall_ms);
        tiered.forget_undue(&mut self.replicas[at].seen, due.end);
        let mut missing = SegmentIds::new();
        self.replicas[at].missing = loop {
            match tiered.next_confirmation(due.clone(), &self.replicas[at].seen, &missing) {
                Confirmation::Done => break None,
                Confirmation::Missing(offset) => break Some(offset),
                Confirmation::LookFor(..) if self.fails() => return,
                Confirmation::LookFor(_, it) if self.is_stored(&it) => self.replicas[at].seen.insert(it.key.id),
                Confirmation::LookFor(_, it) => missing.insert(it.key.id),
            };
        };
    }

    fn is_stored(&self, segment: &RemoteSegment) -> bool {
        self.objects.get(&segment.key.id).is_some_and(|it| it.0.len() as u64 == segment.size)
    }

    /// Runs one step of the copy task.
    fn copy(&mut self, at: usize) {
        if let Some((segment, data, bytes)) = self.replicas[at].copying.take() {
            let is_uploaded = !self.fails();
            let bytes = if is_uploaded { bytes } else { bytes.slice(..bytes.len() / 2) };
            self.objects.insert(segment.key.id, (bytes, data));
            if is_uploaded {
                self.record(at, &Event::Updated(segment.update(State::CopyFinished, 0, 0)));
                self.replicas[at].missing = None;
                if self.loses_copies && !self.is_calm && self.rng.one_in(4) {
                    self.objects.remove(&segment.key.id);
                    self.lost.insert(segment.key.id);
                }
            }
            self.catch_up(at);
            if self.replicas[at].remote.0.get(segment.key.id).is_none_or(|known| known.state >= State::DeleteStarted) {
                self.seen.insert("a deletion overtakes an upload");
                self.objects.remove(&segment.key.id);
            }
            return;
        }
        let (id, replica) = (Uuid::from_u128(self.rng.next_u64().into()), &mut self.replicas[at]);
        let view = replica.log.snapshot();
        let tiered = TieredLog { log: &view, remote: &replica.remote.0 };
        let replacement = replica.missing.and_then(|offset| tiered.replacement(offset));
        self.seen.extend(replacement.as_ref().map(|_| "a missing copy is replaced"));
        let next = || tiered.next_copy(&config(), self.now.wall_ms).ok().flatten().filter(|_| replica.leads.is_some());
        let Some(local) = replacement.or_else(next) else { return };
        let (Ok(data), Ok(newest)) = (view.data_of(&local), local.max_timestamp()) else { return };
        let mut bytes = vec![0; local.size as usize];
        let key = SegmentKey { topic: "t".into(), topic_id: Uuid::from_u128(1), partition: 0, id };
        let segment =
            RemoteSegment::starting(key, &local, (newest, data.txn_index.is_empty()), &view.epochs, (0, 0)).unwrap();
        if data.log.read_exact_at(&mut bytes, 0).is_ok() && self.record(at, &Event::Added(segment.clone())) {
            self.replicas[at].copying = Some((segment, data, bytes.into()));
        }
    }

    /// Applies retention, and runs one step of a deletion.
    fn expire(&mut self, at: usize) -> Result<(), LogError> {
        let replica = &mut self.replicas[at];
        let Some(epoch) = replica.leads else { return Ok(()) };
        let (view, remote) = (replica.log.snapshot(), replica.remote.0.clone());
        let miscounted = match self.bug {
            Some(Bug::CountsLocalBytesTwice) => view.size(),
            Some(Bug::CountsFailedUploads) => {
                remote.all().filter(|it| it.state == State::CopyStarted).map(|it| it.size).sum()
            }
            _ => 0,
        };
        let config =
            LogConfig { retention_bytes: (RETENTION_BYTES as u64).saturating_sub(miscounted) as i64, ..config() };
        let start = TieredLog { log: &view, remote: &remote }.retained_start(&config, self.now.wall_ms);
        if start > view.log_start_offset {
            let kept: usize = replica.history.iter().filter(|it| header(it).base_offset >= start).map(Bytes::len).sum();
            // Allow a margin, because the size of overlapping segments is estimated from their offsets.
            assert!(kept + 150 >= RETENTION_BYTES, "retention leaves {kept} bytes");
            self.start_allowed = self.start_allowed.max(start);
            self.seen.insert("retention moves the start");
        }
        let mut moved = (*view).clone();
        moved.log_start_offset = start;
        if self.bug != Some(Bug::DeletesBeforeTheStartMoves) {
            replica.log.increment_log_start_offset(start)?;
        }
        let uploading = replica.copying.as_ref().map(|(segment, ..)| segment.key.id);
        let tiered = TieredLog { log: &moved, remote: &remote };
        let abandoned = tiered.abandoned(&config, self.now.wall_ms).next();
        let Some(segment) = tiered.garbage(epoch, uploading).next().or(abandoned).cloned() else { return Ok(()) };
        let read_from = replica.log.log_start_offset().max(segment.offsets.start);
        let is_read = segment.state == State::CopyFinished && tiered.shared_end(&segment) > read_from;
        if abandoned == Some(&segment) {
            // Another unclean election may bring its history back, without these records.
            self.start_allowed = self.start_allowed.max(segment.offsets.end);
            self.seen.insert("an abandoned history is deleted");
            let unlimited = LogConfig { retention_bytes: -1, retention_ms: -1, ..config.clone() };
            assert_eq!(
                tiered.abandoned(&unlimited, self.now.wall_ms).count(),
                0,
                "deleted despite unlimited retention"
            );
        }
        assert!(!is_read, "a segment that readers need is deleted");
        if segment.state != State::DeleteStarted {
            self.record(at, &Event::Updated(segment.update(State::DeleteStarted, 0, 0)));
        } else if !self.fails() {
            self.objects.remove(&segment.key.id);
            self.record(at, &Event::Updated(segment.update(State::DeleteFinished, 0, 0)));
        }
        Ok(())
    }

    /// Returns a segment's objects as the store does: sometimes with a flipped bit, or of another segment.
    fn stored(&mut self, id: Uuid) -> Option<(Bytes, SegmentData)> {
        let (bytes, data) = self.objects.get(&id)?.clone();
        if !self.fails() {
            return Some((bytes, data));
        }
        let mut flipped = bytes.to_vec();
        let (_, range) = stored_batches(&bytes).flatten().nth(self.rng.below(3) as usize)?;
        // Skip the header fields that the CRC does not cover.
        flipped[range.start + 17 + self.rng.below(range.len() as u64 - 17) as usize] ^= 4;
        let others = self
            .objects
            .values()
            .filter(|(other, _)| other.len() > 8 && header(other).base_offset > end_of_object(&bytes));
        let other = others.take(1 + self.rng.below(3) as usize).last().cloned();
        Some(match (self.rng.below(3), other) {
            (0, Some((other, _))) => (other, data),
            (1, Some((_, other))) => (bytes, SegmentData { offset_index: other.offset_index, ..data }),
            _ => (flipped.into(), data),
        })
    }

    fn window(&mut self, tiered: TieredLog<'_>, offset: i64) -> Option<Window> {
        let part = tiered.part_at(offset);
        let is_stored = |part: &Part| self.is_stored(&part.segment) || self.lost.contains(&part.segment.key.id);
        assert!(offset < self.start_allowed || part.as_ref().is_some_and(is_stored), "offset {offset} is nowhere");
        let part = part?;
        let (bytes, data) = self.stored(part.segment.key.id)?;
        let (mut position, mut is_exact) = (part.segment.position_of(offset, &data.offset_index), false);
        let mut end = position + 1 + self.rng.below(400);
        let mut window = loop {
            let read =
                bytes.get(position as usize..end.min(part.segment.size) as usize).map(|it| bytes.slice_ref(it))?;
            match Window::parse(&part, position, is_exact, read)
                .inspect_err(|_| self.seen.extend(["corruption is detected"]))
                .ok()?
            {
                Parsed::Window(window) => break window,
                Parsed::Needs(next) => {
                    (is_exact, position, end) = (is_exact || next.start > position, next.start, next.end)
                }
            }
        };
        let mut search = AbortSearch::new(window.offsets.clone());
        for part in tiered.parts_from(offset) {
            let part = part.ok()?;
            search.take_index(&part, &self.objects.get(&part.segment.key.id)?.1.txn_index).unwrap();
        }
        search.take(tiered.log.aborted_transactions(offset, window.offsets.end).ok()?);
        window.aborted = search.found;
        Some(window)
    }

    /// Reads what the leader has in remote storage. Returns whether it could read everything.
    fn read(&mut self) -> bool {
        let replica = &mut self.replicas[self.leader.0];
        let (view, remote, history) = (replica.log.snapshot(), replica.remote.0.clone(), replica.history.clone());
        assert!(view.log_start_offset <= self.start_allowed, "the log starts at {}", view.log_start_offset);
        let mut offset = view.log_start_offset;
        while view.is_remote(offset) {
            let Some(window) = self.window(TieredLog { log: &view, remote: &remote }, offset) else { return false };
            let window = Arc::new(window);
            let (plan, end) = window.read(offset, self.rng.below(300) as u32, i64::MAX, true);
            let expected = history.iter().filter(|it| (offset + 1..=end).contains(&header(it).next_offset()));
            assert!(
                end > offset && plan.read_all().unwrap() == expected.clone().cloned().collect::<Vec<_>>().concat(),
                "the read returned the wrong records"
            );
            // Skip deleted records that a crash has brought back. A later replica may have seen only part of their
            // transaction.
            let kept = expected.map(|it| header(it)).filter(|it| it.base_offset >= self.start_allowed);
            for batch in kept.filter(|it| it.is_transactional() && !it.is_control()) {
                let is_listed = window.aborted_in(offset..end).iter().any(|txn| {
                    txn.producer_id == batch.producer_id
                        && (txn.first_offset..txn.last_offset).contains(&batch.last_offset())
                });
                assert_eq!(is_listed, is_aborted(&history, &batch), "the transaction at {}", batch.base_offset);
                self.seen.extend(is_listed.then_some("an aborted record is read"));
            }
            offset = end;
        }
        true
    }

    /// Checks that what a replica has just deleted from its disk, from `offset` on, is in the store.
    fn check_copies(&mut self, at: usize, offset: i64) {
        let view = self.replicas[at].log.snapshot();
        let tiered = TieredLog { log: &view, remote: &self.replicas[at].remote.0 };
        let from = offset.max(self.start_allowed);
        let end = tiered.end_covered_by(from, i64::MAX, |segment| self.is_stored(segment));
        assert!(self.is_undecidable || end >= view.local_start_offset, "the only copy of offset {end} is deleted");
    }

    fn restart(&mut self, at: usize) {
        let replica = &mut self.replicas[at];
        if self.rng.one_in(2) {
            replica.disk.crash(&mut self.rng)
        } else {
            replica.disk.kill()
        }
        if self.rng.one_in(4) {
            let _ = replica.disk.remove_file(&Path::new(DIR).join("leader-epoch-checkpoint"));
        }
        let params = OpenParams {
            clean_shutdown: false,
            log_start_offset: replica.checkpointed_start,
            is_replicated: true,
            ..OpenParams::default()
        };
        let tiering = config().tiering.filter(|_| self.bug != Some(Bug::StartsAtLocalStart));
        replica.log = Log::open(
            Arc::new(replica.disk.clone()),
            Path::new(DIR),
            LogConfig { tiering, ..config() },
            params,
            self.now,
        )
        .unwrap();
        replica.log.set_config(config());
        let end = replica.log.log_end_offset();
        replica.history.retain(|batch| header(batch).next_offset() <= end);
        (replica.leads, replica.remote, replica.copying) = (None, Default::default(), None);
        replica.seen.clear();
        replica.missing = None;
        if at == self.leader.0 {
            self.elect(at);
        }
    }

    fn act(&mut self, at: usize, action: u64) -> Result<(), LogError> {
        let leader = self.leader.0;
        match action {
            0..30 => self.produce()?,
            30..48 if at != leader => self.follow(at)?,
            30..55 => {
                let log = &mut self.replicas[leader].log;
                log.set_high_watermark(log.log_end_offset());
            }
            55..72 => self.copy(at),
            72..80 => {
                self.confirm(at);
                self.align(at)?;
                let before = self.replicas[at].log.local_start_offset();
                self.replicas[at].log.delete_old_segments(self.now)?;
                self.check_copies(at, before);
            }
            80..92 => {
                self.align(at)?;
                self.expire(at)?;
            }
            92..94 => self.replicas[at].checkpointed_start = self.replicas[at].log.log_start_offset(),
            94..96 => {
                self.align(leader)?;
                let _ = self.is_undecidable || self.read();
            }
            _ if self.is_calm => {}
            // A replica that lags far behind cannot lead, because the records that it is missing may have been deleted.
            96 if self.replicas[at].log.log_start_offset() + 20 < self.replicas[at].log.log_end_offset() => {
                self.elect(at)
            }
            97 => self.replicas[at].disk.stop_at(self.replicas[at].disk.ops() + self.rng.below(25)),
            98 if self.rng.one_in(3) => self.restart(at),
            _ => {}
        }
        Ok(())
    }

    fn step(&mut self) {
        if self.is_undecidable {
            return;
        }
        self.now = self.now.plus_ms(2);
        let at = if self.rng.one_in(2) { self.leader.0 } else { self.rng.below(3) as usize };
        let action = self.rng.below(99);
        if is_replay() {
            let offsets = |log: &Log| {
                [log.log_start_offset(), log.local_start_offset(), log.high_watermark(), log.log_end_offset()]
            };
            println!(
                "{:?} lead; {at} does {action}; {:?}",
                self.leader,
                Vec::from_iter(self.replicas.iter().map(|it| offsets(&it.log)))
            );
        }
        // The third replica is away most of the time.
        let is_away = at == 2 && at != self.leader.0 && !self.is_calm && self.now.mono_ms % 700 < 500;
        let result = if is_away { Ok(()) } else { self.act(at, action) };
        assert!(result.is_ok() || self.replicas.iter().any(|it| it.disk.is_stopped()), "{result:?}");
        for at in 0..3 {
            settle(&mut self.replicas[at].log, self.now);
            if self.replicas[at].disk.is_stopped() {
                self.restart(at);
            }
            self.replicas[at].check_aborts(self.start_allowed);
        }
    }
}

impl Replica {
    /// Checks that each local abort marker has an index entry that covers its transaction's records from `start` on,
    /// including the remote ones.
    fn check_aborts(&mut self, start: i64) {
        let (view, mut open) = (self.log.snapshot(), BTreeMap::new());
        let indexed = view.aborted_transactions(view.local_start_offset, i64::MAX).unwrap();
        let batches = self.history.iter().map(|batch| header(batch));
        for batch in batches.filter(|it| it.is_transactional() && it.base_offset >= start.max(view.log_start_offset)) {
            if !batch.is_control() {
                open.entry(batch.producer_id).or_insert(batch.base_offset);
            } else if let Some(first) = open.remove(&batch.producer_id)
                && batch.max_timestamp % 2 == 1
                && batch.base_offset >= view.local_start_offset
            {
                let is_indexed =
                    indexed.iter().any(|it| it.last_offset == batch.base_offset && it.first_offset <= first);
                assert!(is_indexed, "the transaction from {first} to {} is not in {indexed:?}", batch.base_offset);
            }
        }
    }

    fn append(&mut self, batch: Bytes, now: Now) -> Result<(), LogError> {
        // A write that fails may have reached the disk.
        self.history.push(batch.clone());
        self.log
            .append_as_follower(&batch, i32::MAX, now)
            .map(drop)
            .map_err(|error| LogError::Rejected(error.to_string()))
    }
}

fn end_of_object(bytes: &[u8]) -> i64 {
    stored_batches(bytes).flatten().last().map_or(i64::MAX, |(header, _)| header.next_offset())
}

fn run(seed: u64, bug: Option<Bug>) -> BTreeSet<&'static str> {
    let mut world = World::new(seed, bug);
    (0..STEPS).for_each(|_| world.step());
    world.is_calm = true;
    world.replicas.iter().for_each(|replica| replica.disk.calm());
    (0..STEPS / 2).for_each(|_| world.step());
    if world.is_undecidable {
        return BTreeSet::new();
    }
    let leader = world.leader.0;
    for action in (0..200).flat_map(|_| [50, 55, 80]) {
        world.act(leader, action).unwrap();
    }
    assert!(world.read() || !world.lost.is_empty(), "the log cannot be read");
    let epochs = Arc::clone(&world.replicas[leader].log.snapshot().epochs);
    let first_epoch =
        epochs.earliest().filter(|_| world.replicas[leader].log.log_start_offset() > 0).map_or(-1, |it| it.epoch);
    let Replica { log, remote: (remote, _), .. } = &world.replicas[leader];
    let is_needed = |id: &Uuid| {
        remote.get(*id).is_some_and(|it| it.offsets.end > log.log_start_offset() && it.last_epoch() >= first_epoch)
    };
    assert!(world.objects.keys().all(is_needed), "unneeded objects remain in the store");
    world.seen
}

#[test]
fn nothing_is_lost_between_the_disks_and_a_failing_store() {
    let expected = [
        "a log is truncated",
        "a follower begins behind the store",
        "that is interrupted",
        "it knows a producer",
        "epochs are restored",
        "a log start offset is repaired",
        "a deletion overtakes an upload",
        "a missing copy is replaced",
        "retention moves the start",
        "an abandoned history is deleted",
        "corruption is detected",
        "an aborted record is read",
    ];
    // Few seeds delete an abandoned lineage, so those that have done it are kept.
    let counts = Seeds::by_default(SEEDS).sampled(10).with_kept([57, 119]).cover(&expected, |seed| {
        let mut seen = run(seed, None);
        seen.insert(if seen.is_empty() { "undecidable" } else { "decided" });
        Ok(seen)
    });
    let [undecidable, decided] = ["undecidable", "decided"].map(|end| counts.get(end).copied().unwrap_or(0));
    assert!(20 * undecidable <= (undecidable + decided).max(20), "too many runs end undecidable");
}

/// Random schedules rarely stop a deletion between two segments of one transaction.
#[test]
fn an_abort_covers_its_remote_records_wherever_a_deletion_is_interrupted() {
    let mut local_starts = BTreeSet::new();
    for operation in 0.. {
        let mut world = World::new(0, None);
        let (now, replica) = (world.now, &mut world.replicas[1]);
        let tiering = config().tiering.map(|tiering| Tiering { local_retention_bytes: 0, ..tiering });
        replica.log.set_config(LogConfig { tiering, ..config() });
        for offset in 0..3 {
            let mut batch = BatchBuilder::new(offset);
            batch.partition_leader_epoch(1).transactional(true);
            if offset < 2 {
                batch.producer(1, 0, offset as i32).append_kv(now.wall_ms, None, Some(b"value"));
            } else {
                let marker = ControlRecord::Abort { coordinator_epoch: 0 };
                marker.append_to(batch.producer(1, 0, -1), now.wall_ms + 1).unwrap();
            }
            replica.append(batch.build().unwrap(), now).unwrap();
            replica.log.roll(None, now).unwrap();
        }
        // The deletion must write these snapshots again, because a recovery may start from either.
        for offset in [1, 2] {
            let _ = replica.disk.remove_file(&Path::new(DIR).join(crate::log::file_name(offset, ".snapshot")));
        }
        replica.log.set_high_watermark(3);
        replica.log.set_copied_end(3);
        replica.disk.stop_at(replica.disk.ops() + operation);
        let _ = replica.log.delete_old_segments(now);
        let is_over = !replica.disk.is_stopped();
        replica.disk.kill();
        let params = OpenParams { clean_shutdown: false, is_replicated: true, ..OpenParams::default() };
        replica.log = Log::open(Arc::new(replica.disk.clone()), Path::new(DIR), config(), params, now).unwrap();
        replica.check_aborts(0);
        local_starts.insert(replica.log.local_start_offset());
        if is_over {
            break;
        }
    }
    assert_eq!(local_starts, BTreeSet::from([0, 1, 2, 3]));
}

#[test]
fn kafkas_bugs_are_found_when_they_are_planted() {
    use Bug::*;
    // Each bug has the seed to try first.
    let bugs = [
        (CountsLocalBytesTwice, 0),
        (CountsFailedUploads, 0),
        (StartsAtLocalStart, 0),
        (CountsEachEpoch, 0),
        (IgnoresEpochs, 15),
        (TakesNoMetadataForNoSegments, 0),
        (ReliesOnUnfinished, 2),
        (DeletesBeforeTheStartMoves, 0),
        (TrustsTheRecord, 2),
    ];
    find_bugs(bugs, SEEDS, |seed, bug| Ok(run(seed, bug)));
}
