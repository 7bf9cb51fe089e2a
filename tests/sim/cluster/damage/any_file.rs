//! Corruption that is not aimed at one kind of file or at one replica.

use super::super::Run;
use super::super::machine::LOG_DIR;
use super::super::network::Key;
use super::super::world::World;
use super::files;
use super::harm::{Harm, is_of_quorum};
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_storage::log_dirs::checkpoints::{self, REPLICATION_OFFSET};
use std::path::{Path, PathBuf};

/// The position of a byte in a batch that its CRC covers.
const CHECKSUMMED_BYTE: usize = 30;

impl World {
    /// Corrupts one file of a stopped broker. It picks a name from the directory listing, with equal chances for each
    /// extension.
    pub(super) fn corrupt_any_file(&mut self, id: i32) -> Run {
        let disk = self.machine(id).disk.clone();
        let mut paths = list(&disk, Path::new(LOG_DIR))?;
        let kind_of = |path: &PathBuf| path.extension().or(path.file_name()).map(ToOwned::to_owned);
        let mut kinds = Vec::from_iter(paths.iter().map(kind_of));
        kinds.sort();
        kinds.dedup();
        if kinds.is_empty() {
            return Ok(());
        }
        let kind = &kinds[self.rng.below(kinds.len() as u64) as usize];
        paths.retain(|path| kind_of(path) == *kind);
        let any = &paths[self.rng.below(paths.len() as u64) as usize];
        // Prefer the files of a log's oldest segment, because retention decisions depend on them.
        let oldest = paths.iter().filter(|path| path.parent() == any.parent()).min();
        let path = oldest.filter(|_| self.rng.one_in(2)).unwrap_or(any);
        let is_of = |key: &Key| path.starts_with(files::dir_of_topic(&self.truth.partitions[key].topic));
        let mut keys = self.truth.held_by(id);
        keys.retain(|key| path.parent() == Some(Path::new(LOG_DIR)) || is_of(key));
        if !keys.iter().all(|key| self.is_intact_elsewhere(id, *key)) {
            return Ok(());
        }
        if path.to_string_lossy().contains(".log") {
            // Segments are handled separately, to avoid undetectable corruption of batch headers.
            return keys.into_iter().try_for_each(|key| self.harm_log(id, key, Harm::FlippedBit));
        }
        let bytes = disk.read(path)?;
        let size = bytes.len() as u64;
        // The checksum after a checkpoint's last entry consists of blanks.
        let is_checkpoint = path.to_string_lossy().ends_with("offset-checkpoint");
        let entries_end = if is_checkpoint { bytes.trim_ascii_end().len().max(1) as u64 } else { size };
        let what = match self.rng.below(8) {
            kind if kind == 0 || size == 0 => disk.remove_file(path).map(|()| "any file: removed")?,
            1 => {
                disk.open(path, OpenMode::ReadWrite)?.set_len(self.rng.below(size))?;
                "any file: shortened"
            }
            _ => {
                // Prefer the last entry of the file, which matters most, and low bits, so that a digit still parses.
                let last_entry = (entries_end, entries_end.min(if is_checkpoint { 2 } else { 12 }));
                let (end, reach) = if self.rng.one_in(2) { last_entry } else { (size, size) };
                let bits = if self.rng.one_in(2) { 3 } else { 8 };
                disk.flip_bit(path, end - 1 - self.rng.below(reach), self.rng.below(bits) as u8)?;
                "any file: bit flipped"
            }
        };
        keys.into_iter().for_each(|key| self.count_as_harmed(id, key));
        self.did(id, what, path);
        Ok(())
    }

    /// Corrupts a different committed batch on each replica. No replica stays intact, but each record has an intact
    /// copy.
    pub(super) fn corrupt_each_replica(&mut self, key: Key) -> Run {
        let committed = &self.truth.partitions[&key];
        let (topic, replicas) = (committed.topic.clone(), committed.registration.replicas.clone());
        if committed.is_compacted || committed.registration.is_reassigning() {
            return Ok(());
        }
        let mut end = i64::MAX;
        for id in &replicas {
            let marks =
                checkpoints::read(&self.machines[*id as usize - 1].disk, Path::new(LOG_DIR), REPLICATION_OFFSET);
            let mark = marks.ok().and_then(|marks| marks.get(&(topic.clone(), key.1)).copied());
            end = end.min(mark.filter(|_| !self.damage.is_harmed(*id, key)).unwrap_or(0));
        }
        let newest = committed.batches.range(committed.deleted_to.min(end)..end).rev().map(|(base, _)| *base);
        for (id, base) in replicas.into_iter().zip(Vec::from_iter(newest.skip(1).take(3))) {
            let disk = self.machine(id).disk.clone();
            for segment in files::segments(&disk, &topic)? {
                if let Some((position, _)) = segment.batches.iter().find(|(_, batch)| batch.base == base) {
                    disk.flip_bit(&segment.path, (position + CHECKSUMMED_BYTE) as u64, 0)?;
                    self.count_as_harmed(id, key);
                    self.did(id, "each replica corrupt", &segment.path);
                }
            }
        }
        Ok(())
    }
}

/// Lists the files of a log directory, without those of the metadata quorum: its own simulation covers them.
fn list(disk: &SimStorage, dir: &Path) -> Run<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in disk.read_dir(dir)?.iter().filter(|entry| !is_of_quorum(&entry.name)) {
        let path = dir.join(&entry.name);
        if entry.is_dir { paths.extend(list(disk, &path)?) } else { paths.push(path) }
    }
    Ok(paths)
}
