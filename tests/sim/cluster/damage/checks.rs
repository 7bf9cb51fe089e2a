//! The invariants of a run with corruption, beyond [`truth`](super::super::truth).
//!
//! - A consumer gets the committed bytes without a gap, or an error from a replica with injected corruption. A process
//!   that has checked or written bytes may serve them after they become corrupt, until its background scan detects the
//!   corruption.
//! - An intact replica truncates no committed record, even if it does not know that the record is committed.
//! - No follower spins on a response that it cannot use.
//! - In the end no replica is missing records, according to both its state and its files.
//! - In the end no replica serves records whose deletion another replica remembers.

use super::super::network::Key;
use super::super::truth::Committed;
use super::super::world::World;
use super::super::{Load, Run, ensure};
use super::files;
use crate::model::Batch;
use ottla_disk::SimStorage;
use ottla_record::batch::BatchHeader;
use ottla_replication::partition::FetchPosition;
use ottla_storage::log::LogSnapshot;

/// More responses without progress than this, for one position within [`FRUITLESS_MS`], count as a busy loop.
/// Exponential backoff allows six.
const FRUITLESS_MAX: usize = 10;
const FRUITLESS_MS: u64 = 200;

impl World {
    /// Runs and checks one consumer fetch, at a random offset of a random replica.
    pub(crate) fn consume_anywhere(&mut self) -> Run {
        let id = self.any();
        let keys = self.truth.held_by(id);
        if keys.is_empty() || self.machine(id).busy_until > self.now || self.machine(id).disk.is_stopped() {
            return Ok(());
        }
        let key = keys[self.rng.below(keys.len() as u64) as usize];
        let process = self.machine(id).process.as_mut().filter(|process| process.serves());
        let Some(replica) = process.and_then(|process| process.replicas.get_mut(&key)) else { return Ok(()) };
        let log = replica.partition.view().log;
        if log.log_start_offset >= log.high_watermark {
            return Ok(());
        }
        let mut next = log.log_start_offset + self.rng.below((log.high_watermark - log.log_start_offset) as u64) as i64;
        let plan = log.read(next, 1_000, log.high_watermark, true);
        let Some(plan) = self.unless_corrupt(id, key, plan)? else { return Ok(()) };
        if self.damage.is_rotten(id, key) {
            return Ok(());
        }
        let (mut bytes, committed) = (plan.read_all()?, &self.truth.partitions[&key]);
        let topic = &committed.topic;
        // The size limit truncates the last batch of a read.
        while BatchHeader::parse_stored(&bytes).is_ok_and(|header| header.size_in_bytes() <= bytes.len()) {
            let batch = Batch::parse(&bytes).map_err(|error| format!("{id} serves at {next} of {topic}: {error}"))?;
            committed.check(id, &batch)?;
            ensure!(batch.base <= next || committed.is_compacted, "{id} skips {next}..{} of {topic}", batch.base);
            (bytes, next) = (bytes.slice(batch.bytes.len()..), batch.last + 1);
        }
        Ok(())
    }

    /// A replica has recorded lost offsets. If it was not corrupted itself, it has skipped offsets that its leader is
    /// missing.
    pub(crate) fn note_loss(&mut self, id: i32, key: Key) -> Run {
        if self.load == Load::Damage {
            ensure!(self.damage.harmed.iter().any(|(_, of)| *of == key), "{id} has lost offsets of unharmed {key:?}");
            self.damage.harmed.insert((id, key));
        }
        Ok(())
    }

    /// Checks that an intact follower removes no committed record by truncating its log to `offset`.
    pub(crate) fn check_keeps_committed(&mut self, id: i32, leader: i32, key: Key, offset: i64) -> Run {
        if self.load != Load::Damage || self.damage.is_harmed(id, key) {
            return Ok(());
        }
        let _unhindered = self.machine(id).unhindered();
        let (committed, disk) = (&self.truth.partitions[&key], &self.machines[id as usize - 1].disk);
        let source = &self.machines[leader as usize - 1];
        let leaders_log = source.replica(key).map(|replica| (&source.disk, replica.partition.log()));
        let end =
            self.machines[id as usize - 1].replica(key).map_or(i64::MAX, |it| it.partition.log().log_end_offset());
        // The follower has no copy of offsets that the leader has lost beyond its end.
        if let Some((disk, log)) = leaders_log.filter(|_| committed.is_compacted)
            && !log.lost().overlaps(0..end)
            && log.high_watermark() > offset
            && files::batch_at(disk, &committed.topic, offset).is_ok_and(|batch| batch.is_none())
        {
            // The truncation is legitimate: a leader that has replicated a compacted log does not know the epochs of
            // which no batch is left.
            return Ok(());
        }
        // The leader may have stopped since it sent its response.
        if !self.damage.is_harmed(leader, key) && self.is_compacted_away(leader, key, offset..offset + 1)? {
            return Ok(());
        }
        let first = files::batch_at(disk, &committed.topic, offset)?;
        ensure!(first.is_none_or(|it| !committed.has(&it)), "{id} truncates committed {offset} of {}", committed.topic);
        Ok(())
    }

    /// Records that a follower got a response and made no progress.
    pub(crate) fn check_pace(&mut self, id: i32, key: Key, asked: &FetchPosition) -> Run {
        let (now, times) = (self.now, self.damage.fruitless.entry((id, key)).or_default());
        times.retain(|(at, position)| at + FRUITLESS_MS > now && position == asked);
        times.push((now, *asked));
        ensure!(times.len() <= FRUITLESS_MAX, "{id} spins on what it fetches of {key:?}");
        Ok(())
    }

    /// Ends a round. Corruption below a log start offset is not repaired, and a crash may lower that offset again.
    pub(super) fn forget_harm(&mut self) {
        let mut harmed = std::mem::take(&mut self.damage).harmed;
        harmed.retain(|(id, key)| {
            let (disk, committed) = (&self.machines[*id as usize - 1].disk, &self.truth.partitions[key]);
            let first = files::paths(disk, &committed.topic, ".log").into_iter().next();
            let base = first.and_then(|path| path.file_stem()?.to_str()?.parse().ok());
            base.is_some_and(|base| committed.describe_corruption(disk, base).is_some())
        });
        self.damage.harmed = harmed;
    }

    /// Finds a replica that starts below a deletion that any replica of its partition remembers.
    pub(crate) fn what_is_undeleted(&self) -> Option<String> {
        let is_checked = matches!(self.load, Load::Damage | Load::Undelete);
        // An unclean election may lose a deletion.
        self.truth.partitions.iter().filter(|(_, it)| is_checked && it.history == 0).find_map(|(key, committed)| {
            let log_of = |id: &i32| Some((*id, self.machines[*id as usize - 1].replica(*key)?.partition.log()));
            let mut logs = committed.registration.replicas.iter().filter_map(log_of);
            let deleted_to = logs.clone().filter_map(|(_, log)| Some(log.deleted_prefix()?.end_offset)).max()?;
            let (id, _) = logs.find(|(_, log)| log.log_start_offset() < deleted_to)?;
            Some(format!("{id} serves deleted records of {} below {deleted_to}", committed.topic))
        })
    }

    /// Finds a corrupted replica that is not fully repaired yet.
    pub(crate) fn what_is_corrupt(&self) -> Option<String> {
        self.damage.harmed.iter().find_map(|(id, key)| {
            let (machine, committed) = (&self.machines[*id as usize - 1], &self.truth.partitions[key]);
            let replica = machine.replica(*key)?;
            let log = replica.partition.log();
            let flaw = match log.lost() {
                _ if replica.scrub.is_some() => "its background pass has not ended".into(),
                lost if lost.is_empty() => committed.describe_corruption(&machine.disk, log.log_start_offset())?,
                lost => format!("it has lost {lost}"),
            };
            Some(format!("{} is not repaired on {id}: {flaw}", committed.topic))
        })
    }
}

impl Committed {
    /// Returns the batches that the high watermark of a corrupted leader has newly committed. The first of `disks` is
    /// the leader's. Batches that the leader knows it has lost are read from the other disks.
    pub(crate) fn newly_committed_batches<'a>(
        &self,
        disks: impl Iterator<Item = &'a SimStorage> + Clone,
        log: &LogSnapshot,
        high_watermark: i64,
    ) -> Run<Vec<Batch>> {
        let (mut news, mut next) = (Vec::new(), self.end);
        while next < high_watermark {
            let mut disks = disks.clone().take(if log.lost.overlaps(next..next + 1) { usize::MAX } else { 1 });
            let is_of_epoch = |batch: &Batch| log.epochs.epoch_for_offset(next) == Some(batch.epoch);
            let own = disks.next().map(|disk| files::batch_at(disk, &self.topic, next)).transpose()?.flatten();
            let batch = own
                .or_else(|| disks.find_map(|disk| files::batch_at(disk, &self.topic, next).ok()?.filter(is_of_epoch)));
            let batch = batch.ok_or_else(|| format!("{next} of {} is committed and not on the leader", self.topic))?;
            next = batch.last + 1;
            news.push(batch);
        }
        Ok(news)
    }

    /// Describes how the segments on a disk differ from the committed records from `start` on, if they do.
    pub(super) fn describe_corruption(&self, disk: &SimStorage, start: i64) -> Option<String> {
        let Ok(segments) = files::segments(disk, &self.topic) else { return Some("its disk has stopped".into()) };
        let mut held = segments.iter().flat_map(|segment| &segment.batches).map(|(_, batch)| batch);
        let is_live = |batch: &Batch| batch.last >= start;
        if self.is_compacted {
            let unsound = segments.iter().find(|segment| !segment.is_sound()).map(|it| it.path.display().to_string());
            let other = held.find(|batch| !self.has(batch)).map(|batch| format!("the batch at {}", batch.base));
            return unsound.or(other).map(|what| format!("{what} is damaged"));
        }
        let mut expected = self.batches.values().filter(|batch| is_live(batch));
        let missing = expected.find(|batch| !held.any(|held| held.bytes == batch.bytes));
        missing.map(|batch| format!("it lacks the batch at {}", batch.base))
    }
}
