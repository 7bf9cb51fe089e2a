//! Arranges the lines of a topic, whose partitions arrive interleaved, into `topics/NAME-0.jsonl` and its successors.
//!
//! Invariants
//! - The lines are ordered by partition and offset, and a topic that fits into one file has only one.
//! - The files depend only on the lines of each partition, and not on how they were interleaved.
//!
//! A file has up to 64 MiB, and a partition may start a new one.

use super::directory::Directory;
use super::error::Result;
use super::spool::{PartId, Spool};
use std::collections::BTreeMap;

/// Only a file of a single line is larger. Hosts of Git repositories commonly reject files above 100 MB.
const ROLL_BYTES: u64 = 64 << 20;
/// In a topic with several files, a part of this size starts a file, which saves writing it again.
const OWN_FILE_BYTES_MIN: u64 = 1 << 20;

pub(crate) struct Files {
    stem: String,
    partitions: BTreeMap<i32, Vec<PartId>>,
}

impl Files {
    pub(crate) fn new(dir: &mut Directory, topic: &str) -> Files {
        Files { stem: dir.stem("topics", topic), partitions: BTreeMap::new() }
    }

    pub(crate) fn append(&mut self, spool: &mut Spool, dir: &mut Directory, partition: i32, line: &[u8]) -> Result<()> {
        let parts = self.partitions.entry(partition).or_default();
        match parts.last() {
            Some(&last) if spool.bytes(last) + line.len() as u64 <= ROLL_BYTES => return spool.append(dir, last, line),
            Some(&full) => spool.sync(dir, full)?,
            None => {}
        }
        let part = spool.add();
        parts.push(part);
        spool.append(dir, part, line)
    }

    /// Gives up the lines so far. Returns the parts of each partition, which hold entire lines.
    pub(super) fn take(&mut self) -> BTreeMap<i32, Vec<PartId>> {
        std::mem::take(&mut self.partitions)
    }

    /// Returns the names of the files.
    pub(crate) async fn finish(self, spool: &mut Spool, dir: &mut Directory) -> Result<Vec<String>> {
        let is_one_file = self.partitions.values().flatten().map(|it| spool.bytes(*it)).sum::<u64>() <= ROLL_BYTES;
        let joins = |file: u64, part: u64| is_one_file || (part < OWN_FILE_BYTES_MIN && file + part <= ROLL_BYTES);
        let (mut parts, mut names) = (self.partitions.into_values().flatten().peekable(), Vec::new());
        while let Some(file) = parts.next() {
            while let Some(part) = parts.next_if(|part| joins(spool.bytes(file), spool.bytes(*part))) {
                spool.join(dir, file, part)?;
            }
            let name = format!("{}-{}.jsonl", self.stem, names.len());
            spool.publish(dir, file, &name)?;
            names.push(name);
            // A signal can cancel the copy only while it yields.
            tokio::task::yield_now().await;
        }
        Ok(names)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    const LINE_BYTES: usize = 64 << 10;

    /// Writes a line for each partition and number, and returns those of each file.
    async fn arranged(lines: &[(u8, u16)]) -> Vec<Vec<(u8, u16)>> {
        let root = std::env::temp_dir().join(format!("ottla-copy-files-{}", std::process::id()));
        let (mut dir, mut spool) = (Directory::create(&root).unwrap(), Spool::default());
        let mut files = Files::new(&mut dir, "t");
        for &(partition, number) in lines {
            let mut line = vec![partition; LINE_BYTES];
            line[..2].copy_from_slice(&number.to_be_bytes());
            files.append(&mut spool, &mut dir, partition.into(), &line).unwrap();
        }
        let names = files.finish(&mut spool, &mut dir).await.unwrap();
        assert_eq!(fs::read_dir(&root).unwrap().count(), 1, "a temporary file is left");
        let parse = |line: &[u8]| (line[LINE_BYTES - 1], u16::from_be_bytes([line[0], line[1]]));
        names.iter().map(|name| fs::read(root.join(name)).unwrap().chunks(LINE_BYTES).map(parse).collect()).collect()
    }

    #[tokio::test]
    async fn interleaved_partitions_are_ordered_and_only_small_ones_are_joined() {
        let small = [vec![20, 20], vec![2; 150]].concat();
        for (counts, expected) in [(small, vec![340]), (vec![1, 1030, 2, 16, 15], vec![1, 1024, 8, 31])] {
            let ordered = Vec::from_iter((0..).zip(counts).flat_map(|(at, count)| (0..count).map(move |it| (at, it))));
            let mut interleaved = ordered.clone();
            interleaved.sort_by_key(|&(partition, number): &(u8, u16)| (number, !partition));
            let files = arranged(&interleaved).await;
            assert_eq!(Vec::from_iter(files.iter().map(Vec::len)), expected);
            assert_eq!(files.concat(), ordered);
        }
    }
}
