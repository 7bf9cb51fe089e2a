//! Reads segments without the log's code, so that a check does not make a replica detect its corruption.

use super::super::world::World;
use crate::Run;
use crate::model::Batch;
use crate::node::dir_of;
use bytes::Bytes;
use ottla_disk::{SimStorage, Storage};
use std::path::PathBuf;

/// Where a batch has its magic byte.
const MAGIC_AT: usize = 16;
/// The size of an entry in a `.txnindex` file.
const ABORT_BYTES: usize = 34;
const MANIFEST: &str = ".ottla-manifest.deleted";

/// One `.log` file.
pub(crate) struct SegmentFile {
    pub path: PathBuf,
    pub size: usize,
    /// The batches with a valid CRC, by position.
    pub batches: Vec<(usize, Batch)>,
}

impl SegmentFile {
    pub(crate) fn read(disk: &SimStorage, path: PathBuf) -> Run<SegmentFile> {
        let bytes = Bytes::from(disk.read(&path)?);
        let (mut batches, mut at) = (Vec::new(), 0);
        while at + MAGIC_AT < bytes.len() {
            match (bytes[at + MAGIC_AT] == 2).then(|| Batch::parse(&bytes.slice(at..))) {
                Some(Ok(batch)) => {
                    let size = batch.bytes.len();
                    batches.push((at, batch));
                    at += size;
                }
                _ => at += 1,
            }
        }
        Ok(SegmentFile { path, size: bytes.len(), batches })
    }

    /// Whether the file contains only valid batches.
    pub(crate) fn is_sound(&self) -> bool {
        self.batches.iter().map(|(_, batch)| batch.bytes.len()).sum::<usize>() == self.size
    }
}

pub(crate) fn dir_of_topic(topic: &str) -> PathBuf {
    dir_of(&(topic.to_owned(), 0))
}

/// Returns the sorted paths of the files in a topic's log whose names end with `suffix`.
pub(crate) fn paths(disk: &SimStorage, topic: &str, suffix: &str) -> Vec<PathBuf> {
    let dir = dir_of_topic(topic);
    let names = disk.read_dir(&dir).into_iter().flatten().map(|entry| entry.name);
    let mut paths: Vec<PathBuf> = names.filter(|name| name.ends_with(suffix)).map(|name| dir.join(name)).collect();
    paths.sort();
    paths
}

pub(crate) fn segments(disk: &SimStorage, topic: &str) -> Run<Vec<SegmentFile>> {
    paths(disk, topic, ".log").into_iter().map(|path| SegmentFile::read(disk, path)).collect()
}

impl World {
    /// Prints each replica's batches, number of aborted transactions, leader epoch checkpoint and manifest.
    pub(crate) fn print_logs(&self) {
        for (topic, machine) in
            self.truth.partitions.values().flat_map(|it| self.machines.iter().map(move |m| (&it.topic, m)))
        {
            let (id, disk) = (machine.id, &machine.disk);
            for segment in segments(disk, topic).unwrap_or_default() {
                let batches: Vec<String> = segment.batches.iter().map(|(_, batch)| describe(batch)).collect();
                let aborts = disk.read(&segment.path.with_extension("txnindex")).unwrap_or_default();
                let (path, size, aborts) = (segment.path.display(), segment.size, aborts.len() / ABORT_BYTES);
                println!("{id} {path}: {size} bytes, {aborts} aborts: {}", batches.join(", "));
            }
            for path in ["leader-epoch-checkpoint", MANIFEST].iter().flat_map(|name| paths(disk, topic, name)) {
                println!(
                    "{id} {}: {:?}",
                    path.display(),
                    String::from_utf8_lossy(&disk.read(&path).unwrap_or_default())
                );
            }
        }
    }
}

fn describe(batch: &Batch) -> String {
    let kind = match (batch.is_control, batch.is_transactional) {
        (true, _) => format!(" marker of {}", batch.producer_id),
        (_, true) => format!(" of {}", batch.producer_id),
        _ => String::new(),
    };
    format!("{}-{}@{}{kind}", batch.base, batch.last, batch.epoch)
}

/// Whether startup can detect that this segment is missing or truncated. A power failure may lose the manifest's last
/// change.
pub(crate) fn is_accounted_for(disk: &SimStorage, topic: &str, segment: &SegmentFile) -> bool {
    let base = segment.path.file_stem().and_then(|stem| stem.to_str()?.parse::<i64>().ok()).unwrap_or(-1);
    let manifest = disk.read(&dir_of_topic(topic).join(MANIFEST)).unwrap_or_default();
    let is_checksum = |word: &str| word.len() == 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_complete = |line: &&str| line.split(' ').nth(5).is_some_and(is_checksum);
    paths(disk, topic, ".log").last() == Some(&segment.path)
        || String::from_utf8_lossy(&manifest)
            .lines()
            .filter(is_complete)
            .any(|line| line.starts_with(&format!("segment {base} ")))
}

/// Returns the batch that begins at `offset`. The search runs backwards, because an older batch with a corrupt base
/// offset may have the same value.
pub(crate) fn batch_at(disk: &SimStorage, topic: &str, offset: i64) -> Run<Option<Batch>> {
    for path in paths(disk, topic, ".log").into_iter().rev() {
        let mut batches = SegmentFile::read(disk, path)?.batches.into_iter().map(|(_, batch)| batch);
        if let Some(batch) = batches.rfind(|batch| batch.base == offset) {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}
