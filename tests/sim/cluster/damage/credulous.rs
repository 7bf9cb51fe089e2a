//! The planted bugs that make a broker trust a small file without checking it.

use super::super::Run;
use super::super::bugs::Bug;
use super::super::machine::LOG_DIR;
use super::super::network::Key;
use super::super::world::World;
use super::{RETENTION_MS, files};
use ottla_disk::{SimStorage, Storage};
use ottla_storage::log_dirs::checkpoints::{LOG_START_OFFSET, RECOVERY_POINT, REPLICATION_OFFSET};
use std::path::Path;

impl World {
    /// Before a startup, rewrites the checksums of the files that the planted bug trusts, so that corruption goes
    /// unnoticed.
    pub(crate) fn forge_checksums(&mut self, id: i32) -> Run {
        let paths = match self.bug {
            Some(Bug::CheckpointsBelieved) => {
                Vec::from([LOG_START_OFFSET, RECOVERY_POINT, REPLICATION_OFFSET].map(|it| Path::new(LOG_DIR).join(it)))
            }
            Some(Bug::EpochsBelieved) => {
                let dirs = self.truth.partitions.values().map(|committed| files::dir_of_topic(&committed.topic));
                dirs.map(|dir| dir.join("leader-epoch-checkpoint")).collect()
            }
            _ => return Ok(()),
        };
        let disk = self.machine(id).disk.clone();
        paths.iter().try_for_each(|path| forge_checksum(&disk, path))
    }

    /// Returns the end of a log's first segment, if a planted bug takes it for expired.
    pub(crate) fn expired_by_index(&mut self, id: i32, key: Key) -> Option<i64> {
        self.bug.filter(|bug| *bug == Bug::TimeIndexBelieved)?;
        let (now, disk) = (self.clock(id), self.machine(id).disk.clone());
        let indexes = files::paths(&disk, &self.truth.partitions.get(&key)?.topic, ".timeindex");
        let timestamp = i64::from_be_bytes(*disk.read(indexes.first()?).ok()?.rchunks_exact(12).next()?.first_chunk()?);
        let next_base = indexes.get(1)?.file_stem()?.to_str()?.parse().ok()?;
        let is_leader = self.machine(id).replica(key)?.partition.is_leader();
        (is_leader && timestamp > 0 && now.wall_ms - timestamp > RETENTION_MS).then_some(next_base)
    }
}

fn forge_checksum(disk: &SimStorage, path: &Path) -> Run {
    let Some(text) = disk.read(path).ok().and_then(|bytes| String::from_utf8(bytes).ok()) else { return Ok(()) };
    let content = text.trim_end();
    let crc = crc32c::crc32c(content.as_bytes());
    let blanks = (0..u32::BITS).rev().map(|bit| if crc >> bit & 1 == 0 { ' ' } else { '\t' });
    let forged = String::from_iter(content.chars().chain(blanks).chain(['\n']));
    if forged != text && text.lines().count() > 2 {
        disk.write_atomically(path, forged.as_bytes())?;
    }
    Ok(())
}
