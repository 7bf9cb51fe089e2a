//! Injects corruption and data loss into a broker's replicas.
//!
//! Only committed batches are changed in place: what is committed later then has an intact copy on its leader.

use super::super::machine::LOG_DIR;
use super::super::network::Key;
use super::super::replicas::min_isr;
use super::super::world::World;
use super::super::{Load, Run};
use super::RETENTION_MS;
use super::files::{self, SegmentFile};
use crate::model::Batch;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_metadata::LeaderRecoveryState;
use ottla_storage::log_dirs::checkpoints::{self, RECOVERY_POINT, REPLICATION_OFFSET};
use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;

/// The size of a disk page, scaled down like the simulated segments.
const PAGE_BYTES: usize = 128;

const EPOCH: Range<usize> = 12..16;
/// The parts of a batch in which a bit flips. The CRC covers the last one only.
const FIELDS: [(&str, Range<usize>); 4] = [
    ("bit flipped: base offset", 0..8),
    ("bit flipped: length", 8..12),
    ("bit flipped: leader epoch", EPOCH),
    ("bit flipped: payload", 16..usize::MAX),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    NewDisk,
    RestoredDisk,
    LostDirectory,
    LostSegment,
    ShortSegment,
    FlippedBit,
    ZeroedPage,
    LostAbortIndexes,
    /// Any file that the directory listing shows, so that no kind of file is forgotten.
    AnyFile,
    /// The tail of a log is lost together with all evidence of it. Only its followers can notice.
    TruncatedWithoutTrace,
    /// A bit flips under a running process.
    Rot,
    ClockAhead,
    HungDisk,
}

impl Harm {
    pub(super) fn needs_stop(self) -> bool {
        !matches!(self, Harm::Rot | Harm::ClockAhead | Harm::HungDisk)
    }
}

impl World {
    pub(super) fn any_harm(&mut self) -> Harm {
        use Harm::*;
        let of_indexes = if self.has_transactions { LostAbortIndexes } else { ClockAhead };
        let others = [NewDisk, RestoredDisk, LostDirectory, ShortSegment, ZeroedPage, Rot, ClockAhead, HungDisk];
        let all = [&others[..], &[LostSegment, FlippedBit].repeat(2), &[AnyFile; 5], &[of_indexes]].concat();
        all[self.rng.below(all.len() as u64) as usize]
    }

    pub(super) fn harm(&mut self, id: i32, harm: Harm) -> Run {
        if self.machine(id).disk.is_stopped() {
            return Ok(());
        }
        // A crash that was scheduled for the process must not interrupt the injection.
        self.machine(id).disk.calm();
        match harm {
            Harm::ClockAhead => return self.expire_by_wrong_clock(id),
            Harm::HungDisk => self.hang_disk(id),
            Harm::NewDisk | Harm::RestoredDisk if !self.may_lose_writes(id) => {}
            Harm::TruncatedWithoutTrace => {
                self.truth.held_by(id).into_iter().try_for_each(|key| self.truncate_log(id, key))?
            }
            Harm::AnyFile => (0..4).try_for_each(|_| self.corrupt_any_file(id))?,
            Harm::NewDisk => self.replace_disk(id)?,
            Harm::RestoredDisk => self.restore_disk(id)?,
            _ => {
                for key in self.truth.held_by(id) {
                    if !self.rng.one_in(4) && self.is_intact_elsewhere(id, key) {
                        self.harm_log(id, key, harm)?;
                    }
                }
            }
        }
        if harm.needs_stop() {
            self.machine(id).disk.sync_all(Path::new(LOG_DIR))?;
        }
        Ok(())
    }

    /// Returns whether a machine may lose writes, as in a power failure. If so, marks its replicas as corrupted.
    pub(crate) fn may_lose_writes(&mut self, id: i32) -> bool {
        if self.load != Load::Damage {
            return self.load != Load::Healthy;
        }
        let keys = self.truth.held_by(id);
        let may = keys.iter().all(|key| self.is_intact_elsewhere(id, *key));
        keys.into_iter().filter(|_| may).for_each(|key| self.count_as_harmed(id, key));
        may
    }

    pub(super) fn is_intact_elsewhere(&self, id: i32, key: Key) -> bool {
        let committed = &self.truth.partitions[&key];
        let Some((_, last)) = committed.batches.last_key_value() else { return false };
        let has_last = |other: i32| {
            let held = files::batch_at(&self.machines[other as usize - 1].disk, &committed.topic, last.base);
            held.ok().flatten().is_some_and(|held| held.epoch == last.epoch)
        };
        let mut others = committed.registration.replicas.iter().copied().filter(|other| *other != id);
        others.any(|other| {
            committed.responsible.contains(&other) && !self.damage.is_harmed(other, key) && has_last(other)
        })
    }

    pub(super) fn count_as_harmed(&mut self, id: i32, key: Key) {
        if self.damage.harmed.iter().any(|(other, of)| *other != id && *of == key) {
            self.saw("two replicas harmed");
        }
        self.damage.harmed.insert((id, key));
    }

    pub(super) fn did(&mut self, id: i32, what: &'static str, place: &Path) {
        self.note(id, || format!("is harmed: {what}, {}", place.display()));
        self.saw(what);
    }

    // ---- machines ----

    /// Retention runs once while the clock is wrong. A leader would be right to delete, so its logs are left out.
    fn expire_by_wrong_clock(&mut self, id: i32) -> Run {
        let Some(process) = &self.machine(id).process else { return Ok(()) };
        let followed = process.replicas.iter().filter(|(_, replica)| !replica.partition.is_leader());
        let followed: Vec<Key> = followed.map(|(key, _)| *key).collect();
        self.did(id, "follower's clock ahead", Path::new(LOG_DIR));
        self.machine(id).skew_ms = RETENTION_MS + 86_400_000;
        let expired = followed.into_iter().try_for_each(|key| self.apply_retention(id, key));
        self.machine(id).skew_ms = 0;
        // The work after retention may have scheduled a crash.
        if self.machine(id).disk.is_stopped() { Ok(()) } else { expired }
    }

    fn hang_disk(&mut self, id: i32) {
        self.machine(id).busy_until = self.now + 500 + self.rng.below(4_000);
        self.did(id, "disk hung", Path::new(LOG_DIR));
    }

    /// Adds a copy of each broker's disk to its backups.
    pub(super) fn add_backups(&mut self) {
        for id in self.shuffled_brokers() {
            self.copy_disk(id);
            let copy = self.machine(id).backup.take();
            copy.into_iter().for_each(|copy| self.backups.entry(id).or_default().push(copy));
        }
    }

    fn replace_disk(&mut self, id: i32) -> Run {
        self.did(id, "disk replaced", Path::new(LOG_DIR));
        let is_needed = self.machines.iter().any(|other| other.is_voter() && other.id != id && !other.is_intact);
        if self.machine(id).is_voter() && is_needed {
            return remove_all_but_metadata(&self.machine(id).disk);
        }
        self.empty_disk(id);
        Ok(())
    }

    /// Restores a random backup. A voter keeps its current metadata log, because Raft forbids it to forget votes and
    /// entries.
    fn restore_disk(&mut self, id: i32) -> Run {
        let Some(backups) = self.backups.get(&id) else { return Ok(()) };
        let copy = backups[self.rng.below(backups.len() as u64) as usize].fork();
        self.did(id, "disk restored", Path::new(LOG_DIR));
        let machine = self.machine(id);
        machine.histories.clear();
        if machine.is_voter() {
            remove_all_but_metadata(&machine.disk)?;
            return copy_all_but_metadata(&copy, &machine.disk, Path::new(LOG_DIR));
        }
        machine.disk = copy;
        Ok(())
    }

    // ---- logs ----

    pub(super) fn harm_log(&mut self, id: i32, key: Key, harm: Harm) -> Run {
        let disk = self.machine(id).disk.clone();
        let committed = &self.truth.partitions[&key];
        let (topic, end) = (committed.topic.clone(), committed.end);
        let mut segments = files::segments(&disk, &topic)?;
        segments.retain(|segment| !segment.batches.is_empty());
        if segments.is_empty() {
            return Ok(());
        }
        let last = segments.len() - 1;
        let at = [0, self.rng.below(segments.len() as u64) as usize, last][self.rng.below(3) as usize];
        let segment = &segments[at];
        let known = segment.batches.iter().filter(|(_, batch)| batch.last < end);
        let known: Vec<Range<usize>> = known.map(|(at, batch)| *at..at + batch.bytes.len()).collect();
        if known.is_empty() || at < last && known.len() < segment.batches.len() {
            return Ok(());
        }
        let batch = known[self.rng.below(known.len() as u64) as usize].clone();
        let what = match harm {
            Harm::LostDirectory => {
                disk.remove_dir_all(&files::dir_of_topic(&topic))?;
                "partition directory lost"
            }
            Harm::LostAbortIndexes => {
                let indexes = files::paths(&disk, &topic, ".txnindex");
                if indexes.is_empty() {
                    return Ok(());
                }
                indexes.iter().try_for_each(|path| disk.remove_file(path))?;
                "abort indexes lost"
            }
            Harm::LostSegment | Harm::ShortSegment if !files::is_accounted_for(&disk, &topic, segment) => return Ok(()),
            // The loss of records that no other replica has is permanent, even though they were never committed.
            Harm::LostSegment | Harm::ShortSegment if self.has_the_only_copy(id, &topic, segment, end) => return Ok(()),
            Harm::LostSegment => {
                self.remove_segment(&disk, segment)?;
                match at {
                    _ if at == last => "last segment lost",
                    0 => "first segment lost",
                    _ => "middle segment lost",
                }
            }
            Harm::ShortSegment => {
                let size = [0, batch.start, batch.start + batch.len() / 2][self.rng.below(3) as usize];
                disk.open(&segment.path, OpenMode::ReadWrite)?.set_len(size as u64)?;
                if size == 0 { "segment emptied" } else { "segment shortened" }
            }
            Harm::ZeroedPage => {
                let start = batch.start / PAGE_BYTES * PAGE_BYTES;
                let zeros = vec![0; PAGE_BYTES.min(known[known.len() - 1].end - start)];
                let file = disk.open(&segment.path, OpenMode::ReadWrite)?;
                file.write_vectored_at(&[IoSlice::new(&zeros)], start as u64)?;
                "page zeroed"
            }
            _ => self.flip_bit(id, key, segment, batch)?,
        };
        if harm == Harm::Rot && self.machine(id).process.is_some() {
            self.damage.rotten.insert((id, key));
            self.saw("bit rots under a process");
        }
        self.count_as_harmed(id, key);
        self.did(id, what, &segment.path);
        Ok(())
    }

    /// Removes all but the oldest segments, and the checkpoints that would reveal the loss. Does nothing unless every
    /// other replica has checkpointed a higher high watermark and `min.insync.replicas` is at least 2.
    fn truncate_log(&mut self, id: i32, key: Key) -> Run {
        let (disk, log_dir) = (self.machine(id).disk.clone(), Path::new(LOG_DIR));
        let committed = &self.truth.partitions[&key];
        let name = (committed.topic.clone(), key.1);
        let paths = files::paths(&disk, &name.0, "");
        if paths.iter().any(|path| path.extension().is_some_and(|it| it == "swap")) {
            // The next startup would restore part of the log.
            return Ok(());
        }
        let base_of = |path: &Path| path.file_stem()?.to_str()?.parse::<i64>().ok();
        let mut bases = files::paths(&disk, &name.0, ".log").into_iter().filter_map(|path| base_of(&path));
        let Some(end) = bases.find(|base| *base > committed.deleted_to) else { return Ok(()) };
        let knows_more = |other: &i32| {
            let marks = checkpoints::read(&self.machines[*other as usize - 1].disk, log_dir, REPLICATION_OFFSET);
            !self.damage.is_harmed(*other, key) && marks.is_ok_and(|marks| marks.get(&name).is_some_and(|at| *at > end))
        };
        let all_know_more = committed.registration.replicas.iter().filter(|other| **other != id).all(knows_more);
        // Followers do not reject a leader that was elected by log comparison, until one of them has caught up with it.
        let is_obeyed = committed.registration.leader_recovery_state == LeaderRecoveryState::Recovering;
        if !all_know_more || is_obeyed || min_isr(self.truth.image(), &name.0) < 2 || !self.is_intact_elsewhere(id, key)
        {
            return Ok(());
        }
        for path in paths.iter().filter(|path| base_of(path).is_some_and(|base| base >= end)) {
            disk.remove_file(path)?;
        }
        for checkpoint in [RECOVERY_POINT, REPLICATION_OFFSET] {
            checkpoints::retain(&disk, log_dir, checkpoint, |of| *of != name)?;
        }
        self.count_as_harmed(id, key);
        self.damage.unaware.insert((id, key));
        self.did(id, "log cut without a trace", &files::dir_of_topic(&name.0));
        Ok(())
    }

    /// Whether `segment` ends with a batch that is not committed, was synced, and is on no other disk.
    fn has_the_only_copy(&self, id: i32, topic: &str, segment: &SegmentFile, committed_end: i64) -> bool {
        let Some((_, last)) = segment.batches.last().filter(|(_, last)| last.last >= committed_end) else {
            return false;
        };
        let points = checkpoints::read(&self.machines[id as usize - 1].disk, Path::new(LOG_DIR), RECOVERY_POINT);
        let has_it =
            |disk| files::batch_at(disk, topic, last.base).is_ok_and(|it| it.is_some_and(|it| it.bytes == last.bytes));
        points.is_ok_and(|points| points.get(&(topic.to_owned(), 0)).is_some_and(|point| *point > committed_end))
            && !self.machines.iter().any(|other| other.id != id && has_it(&other.disk))
    }

    /// Removes a segment's log file, and in half of the cases its indexes too.
    fn remove_segment(&mut self, disk: &SimStorage, segment: &SegmentFile) -> Run {
        let extensions = ["log", "index", "timeindex", "txnindex"];
        let count = if self.rng.one_in(2) { 1 } else { extensions.len() };
        let paths = extensions[..count].iter().map(|extension| segment.path.with_extension(extension));
        Ok(paths.filter(|path| disk.exists(path)).try_for_each(|path| disk.remove_file(&path))?)
    }

    /// Flips one bit of a batch. Avoids corruption that no replica can detect by itself: an offset that stays within a
    /// gap of a compacted log, and a leader epoch that fits the batches around it.
    fn flip_bit(&mut self, id: i32, key: Key, segment: &SegmentFile, batch: Range<usize>) -> Run<&'static str> {
        let disk = self.machine(id).disk.clone();
        let at = segment.batches.partition_point(|(position, _)| *position < batch.start);
        let around = segment.batches.get(at.saturating_sub(1)..at + 2).filter(|around| around.len() == 3);
        // Uncommitted batches may be replaced by batches among which the corrupt value looks valid.
        let around = around.filter(|around| around[2].1.last < self.truth.partitions[&key].end);
        let are_all = |holds: fn(&Batch, &Batch) -> bool| {
            around.is_some_and(|around| around.windows(2).all(|pair| holds(&pair[0].1, &pair[1].1)))
        };
        let is_offset_returned = !self.truth.partitions[&key].is_compacted || are_all(|a, b| a.last + 1 == b.base);
        let first = usize::from(!is_offset_returned);
        let (what, mut field) = FIELDS[first + self.rng.below((FIELDS.len() - first) as u64) as usize].clone();
        if field == EPOCH && !are_all(|a, b| a.epoch == b.epoch) {
            field.end -= 1;
            if segment.batches.get(at + 1).is_none_or(|(position, _)| *position != batch.end) {
                // At the end of a log, only the leader can tell that it never had such an epoch.
                self.damage.rotten.insert((id, key));
            }
        }
        let end = field.end.min(batch.len());
        // A low bit leaves a number plausible.
        let is_low = self.rng.one_in(2);
        let byte = if is_low { end - 1 } else { field.start + self.rng.below((end - field.start) as u64) as usize };
        let bit = self.rng.below(if is_low { 3 } else { 8 }) as u8;
        disk.flip_bit(&segment.path, (batch.start + byte) as u64, bit)?;
        self.note(0, || format!("bit {bit} of byte {byte} of the batch at position {} flips", batch.start));
        Ok(what)
    }
}

fn remove_all_but_metadata(disk: &SimStorage) -> Run {
    for entry in disk.read_dir(Path::new(LOG_DIR))?.iter().filter(|entry| !is_of_quorum(&entry.name)) {
        let path = Path::new(LOG_DIR).join(&entry.name);
        if entry.is_dir { disk.remove_dir_all(&path)? } else { disk.remove_file(&path)? }
    }
    Ok(())
}

fn copy_all_but_metadata(from: &SimStorage, to: &SimStorage, dir: &Path) -> Run {
    to.create_dir_all(dir)?;
    for entry in from.read_dir(dir)?.iter().filter(|entry| !is_of_quorum(&entry.name)) {
        let path = dir.join(&entry.name);
        if entry.is_dir {
            copy_all_but_metadata(from, to, &path)?;
        } else {
            to.open(&path, OpenMode::Create)?.write_vectored_at(&[IoSlice::new(&from.read(&path)?)], 0)?;
        }
    }
    Ok(())
}

pub(super) fn is_of_quorum(name: &str) -> bool {
    name.starts_with(CLUSTER_METADATA_TOPIC) || name.starts_with("bootstrap")
}
