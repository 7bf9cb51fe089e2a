//! What the segments on a disk hold, read without the log's code: looking must not make a replica notice its damage.

use crate::sim::Run;
use crate::sim::model::Batch;
use crate::sim::node::dir_of;
use bytes::Bytes;
use ottla_base::storage::{SimStorage, Storage};
use std::path::PathBuf;

/// Where a batch has its magic byte.
const MAGIC_AT: usize = 16;

/// One `.log` file.
pub struct SegmentFile {
    pub path: PathBuf,
    pub size: usize,
    /// Those with a right CRC, by position.
    pub batches: Vec<(usize, Batch)>,
}

impl SegmentFile {
    pub fn read(disk: &SimStorage, path: PathBuf) -> Run<SegmentFile> {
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

    /// Whether it consists of batches.
    pub fn is_sound(&self) -> bool {
        self.batches.iter().map(|(_, batch)| batch.bytes.len()).sum::<usize>() == self.size
    }
}

pub fn dir_of_topic(topic: &str) -> PathBuf {
    dir_of(&(topic.to_owned(), 0))
}

/// The files of a topic's log whose names end so, in order.
pub fn paths(disk: &SimStorage, topic: &str, suffix: &str) -> Vec<PathBuf> {
    let dir = dir_of_topic(topic);
    let names = disk.read_dir(&dir).into_iter().flatten().map(|entry| entry.name);
    let mut paths: Vec<PathBuf> = names.filter(|name| name.ends_with(suffix)).map(|name| dir.join(name)).collect();
    paths.sort();
    paths
}

pub fn segments(disk: &SimStorage, topic: &str) -> Run<Vec<SegmentFile>> {
    paths(disk, topic, ".log").into_iter().map(|path| SegmentFile::read(disk, path)).collect()
}

/// Whether a start can tell that this segment is gone or short. A power cut may take the manifest's last change.
pub fn is_accounted_for(disk: &SimStorage, topic: &str, segment: &SegmentFile) -> bool {
    let base = segment.path.file_stem().and_then(|stem| stem.to_str()?.parse::<i64>().ok()).unwrap_or(-1);
    let manifest = disk.read(&dir_of_topic(topic).join(".ottla-manifest.deleted")).unwrap_or_default();
    paths(disk, topic, ".log").last() == Some(&segment.path)
        || String::from_utf8_lossy(&manifest).lines().any(|line| line.starts_with(&format!("segment {base} ")))
}

/// The batch that begins at `offset`. An older one with a damaged base offset may claim so too, so the search runs backwards.
pub fn batch_at(disk: &SimStorage, topic: &str, offset: i64) -> Run<Option<Batch>> {
    for path in paths(disk, topic, ".log").into_iter().rev() {
        let mut batches = SegmentFile::read(disk, path)?.batches.into_iter().map(|(_, batch)| batch);
        if let Some(batch) = batches.rfind(|batch| batch.base == offset) {
            return Ok(Some(batch));
        }
    }
    Ok(None)
}
