//! A directed scenario: retention must not delete a segment because of a corrupt time index.
//!
//! Random faults almost never test this. One of a few bits must flip in the last index entry of a log's oldest segment,
//! and that replica must then become the leader.

use super::super::network::Key;
use super::super::world::World;
use super::super::{Run, ensure};
use super::{RETENTION_MS, files};
use ottla_disk::{OpenMode, Storage};
use ottla_storage::log::{Log, OpenParams};
use std::sync::Arc;

/// The size of a time index entry, which starts with its timestamp.
const ENTRY_BYTES: usize = 12;

impl World {
    /// Runs the scenario on each leader of a recovered cluster. It leaves the indexes corrupt, so it belongs at the end
    /// of the run.
    pub(super) fn backdate_time_indexes(&mut self) -> Run {
        let leaders = Vec::from_iter(self.truth.partitions.iter().map(|(key, it)| (it.registration.leader, *key)));
        leaders.into_iter().try_for_each(|(id, key)| self.backdate_time_index(id, key))
    }

    fn backdate_time_index(&mut self, id: i32, key: Key) -> Run {
        let (disk, topic) = (self.machine(id).disk.clone(), self.truth.partitions[&key].topic.clone());
        let (now, is_harmed) = (self.clock(id), self.damage.is_harmed(id, key));
        let Some(replica) = self.machine(id).replica(key).filter(|_| !is_harmed) else { return Ok(()) };
        let [oldest, _, ..] = &files::paths(&disk, &topic, ".timeindex")[..] else { return Ok(()) };
        let Some(last_entry) = (disk.read(oldest)?.len() / ENTRY_BYTES).checked_sub(1) else { return Ok(()) };
        let expired = (now.wall_ms - 2 * RETENTION_MS).to_be_bytes();
        disk.open(oldest, OpenMode::ReadWrite)?.write_all_at(&expired, (last_entry * ENTRY_BYTES) as u64)?;

        // The running log has the true timestamp in memory, so open a copy as a restarted broker would.
        let running = replica.partition.log();
        let params = OpenParams {
            clean_shutdown: false,
            recovery_point: running.log_end_offset(),
            log_start_offset: running.log_start_offset(),
            is_replicated: true,
            ..OpenParams::default()
        };
        let config = running.config().clone();
        let mut log = Log::open(Arc::new(disk.fork()), &files::dir_of_topic(&topic), config, params, now)?;
        log.set_high_watermark(log.log_end_offset());
        let start = log.log_start_offset();
        if let Some(believed_start) = self.expired_by_index(id, key) {
            log.increment_log_start_offset(believed_start)?;
        }
        log.delete_old_segments(now)?;
        ensure!(log.log_start_offset() == start, "{id} expires {start} of {topic} because of a corrupt time index");
        self.saw("time index backdated");
        Ok(())
    }
}
