//! Checks that no replica of a healthy partition reports a loss or sets records aside.

use super::super::damage::files;
use super::super::network::Key;
use super::super::world::World;
use super::super::{Run, ensure};
use ottla_storage::log::Log;
use ottla_storage::log_manager::KnownLog;

impl World {
    /// Checks a replica after every change.
    pub fn check_no_alarm(&self, id: i32, key: Key) -> Run {
        let replica = self.machines[id as usize - 1].replica(key).filter(|_| self.is_healthy(key));
        let Some(replica) = replica else { return Ok(()) };
        let (topic, lost) = (&replica.name.0, replica.partition.log().lost());
        ensure!(lost.is_empty(), "{id} reports lost offsets {lost} of healthy {topic}");
        let blames_leader = replica.partition.report().is_some_and(|report| report.refuses_truncation);
        ensure!(!blames_leader, "{id} reports that the leader of healthy {topic} is missing committed records");
        Ok(())
    }

    /// Checks a log that has just been opened.
    pub fn check_opened_intact(&self, id: i32, key: Key, known: &KnownLog, log: &Log) -> Run {
        let is_false_alarm = self.is_healthy(key) && known.is_cut_short(log);
        ensure!(!is_false_alarm, "{id} reports that healthy {} has lost its end", log.dir().display());
        self.check_nothing_aside(id, key)
    }

    /// Checks a replica's directory after a recovery or a truncation.
    pub fn check_nothing_aside(&self, id: i32, key: Key) -> Run {
        if !self.is_healthy(key) {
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
