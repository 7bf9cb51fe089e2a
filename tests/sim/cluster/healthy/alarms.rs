//! Checks that no replica of a healthy partition reports a loss or sets records aside.

use super::super::damage::files;
use super::super::network::Key;
use super::super::world::World;
use super::super::{AT_LIMIT, Run, ensure};
use ottla_storage::log::Log;
use ottla_storage::log_manager::KnownLog;
use std::ops::Range;

impl World {
    /// Checks a replica after every change.
    pub(crate) fn check_no_alarm(&self, id: i32, key: Key) -> Run {
        let replica = self.machines[id as usize - 1].replica(key).filter(|_| self.is_healthy(key));
        let Some(replica) = replica else { return Ok(()) };
        let (topic, lost) = (&replica.name.0, replica.partition.log().lost());
        ensure!(lost.is_empty(), "{id} reports lost offsets {lost} of healthy {topic}");
        let blames_leader = replica.partition.report().is_some_and(|report| report.refuses_truncation);
        ensure!(!blames_leader, "{id} reports that the leader of healthy {topic} is missing committed records");
        Ok(())
    }

    /// Checks a log that has just been opened.
    pub(crate) fn check_opened_intact(&self, id: i32, key: Key, known: &KnownLog, log: &Log) -> Run {
        let is_false_alarm = self.is_healthy(key) && known.is_truncated(log);
        ensure!(!is_false_alarm, "{id} reports that healthy {} has lost its end", log.dir().display());
        self.check_nothing_aside(id, key)
    }

    /// Recognises the limit in docs/dev/corruption.md: a follower sets committed records aside that compaction has
    /// removed from its leader, because it cannot know that a later unclean election has lost nothing.
    pub(crate) fn excuses_truncation(&mut self, id: i32, leader: i32, key: Key, offset: i64) -> Run<bool> {
        let Some(replica) = self.machines[id as usize - 1].replica(key) else { return Ok(false) };
        let log = replica.partition.log();
        let is_excused = offset < log.high_watermark()
            && log.latest_epoch() < self.health.unclean_epochs.get(&key).copied()
            && self.is_compacted_away(leader, key, offset..log.high_watermark())?;
        if is_excused {
            self.health.excused_asides.insert((id, key));
            if self.is_healthy(key) {
                self.note(id, || format!("is excused: it truncates committed records of {key:?} at {offset}"));
                self.saw(AT_LIMIT);
            }
        }
        Ok(is_excused)
    }

    /// Whether the files of a replica have a compaction gap at `offsets`, followed by a committed batch.
    pub(crate) fn is_compacted_away(&self, id: i32, key: Key, offsets: Range<i64>) -> Run<bool> {
        let Some(committed) = self.truth.partitions.get(&key).filter(|it| it.is_compacted) else { return Ok(false) };
        let machine = &self.machines[id as usize - 1];
        let _unhindered = machine.unhindered();
        let mut batches = files::segments(&machine.disk, &committed.topic)?.into_iter().flat_map(|it| it.batches);
        let next = batches.find(|(_, batch)| batch.last >= offsets.start);
        Ok(next.is_some_and(|(_, batch)| batch.base >= offsets.end && committed.has(&batch)))
    }

    /// Checks a replica's directory after a recovery or a truncation.
    pub(crate) fn check_nothing_aside(&self, id: i32, key: Key) -> Run {
        if !self.is_healthy(key) || self.health.excused_asides.contains(&(id, key)) {
            return Ok(());
        }
        let machine = &self.machines[id as usize - 1];
        let _unhindered = machine.unhindered();
        for path in files::paths(&machine.disk, &self.truth.partitions[&key].topic, "") {
            let is_aside = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("aside-"));
            ensure!(!is_aside, "{id} sets healthy records aside in {}", path.display());
        }
        Ok(())
    }
}
