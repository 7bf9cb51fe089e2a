//! Holds the files of a copy in one file without a name, until the search has found no masked value in them.
//!
//! The system removes that file when the process ends, so not even `kill -9` or a power failure leaves a leak behind.

use ottla_os::file::{read_at, read_exact_at, write_all_at};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSlice, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const BLOCK_BYTES: u64 = 256 << 10;

pub(super) struct Withheld {
    file: Arc<File>,
    files: BTreeMap<String, Blocks>,
    /// The positions of the blocks of removed files, and the position after all blocks.
    free: Vec<u64>,
    end: u64,
}

#[derive(Clone, Default)]
struct Blocks {
    positions: Vec<u64>,
    bytes: u64,
}

impl Withheld {
    pub(super) fn create(dir: &Path) -> io::Result<Withheld> {
        Ok(Withheld { file: Arc::new(tempfile::tempfile_in(dir)?), files: BTreeMap::new(), free: Vec::new(), end: 0 })
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    pub(super) fn append(&mut self, name: &str, mut bytes: &[u8]) -> io::Result<()> {
        let blocks = self.files.entry(name.to_owned()).or_default();
        while !bytes.is_empty() {
            let used = blocks.bytes % BLOCK_BYTES;
            if used == 0 {
                let position = self.free.pop().unwrap_or(self.end);
                self.end = self.end.max(position + BLOCK_BYTES);
                blocks.positions.push(position);
            }
            let (piece, rest) = bytes.split_at(bytes.len().min((BLOCK_BYTES - used) as usize));
            write_all_at(&self.file, &[IoSlice::new(piece)], blocks.positions[blocks.positions.len() - 1] + used)?;
            (blocks.bytes, bytes) = (blocks.bytes + piece.len() as u64, rest);
        }
        Ok(())
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) {
        let blocks = self.files.remove(from).unwrap_or_default();
        self.files.insert(to.to_owned(), blocks);
    }

    /// Precondition: its content is no longer read.
    pub(super) fn remove(&mut self, name: &str) {
        self.free.extend(self.files.remove(name).unwrap_or_default().positions);
    }

    pub(super) fn content(&self, name: &str) -> Content {
        let place = Place::Withheld(self.file.clone(), self.files.get(name).cloned().unwrap_or_default());
        Content { place, position: 0 }
    }
}

/// Reads a file of the copy, withheld or not. It keeps no file of its own open.
pub(super) struct Content {
    place: Place,
    pub position: u64,
}

enum Place {
    Named(PathBuf),
    Withheld(Arc<File>, Blocks),
}

impl Content {
    pub(super) fn at(path: PathBuf) -> Content {
        Content { place: Place::Named(path), position: 0 }
    }

    pub(super) fn size(&self) -> io::Result<u64> {
        match &self.place {
            Place::Named(path) => Ok(path.metadata()?.len()),
            Place::Withheld(_, blocks) => Ok(blocks.bytes),
        }
    }
}

impl Read for Content {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match &self.place {
            Place::Named(path) => read_at(&File::open(path)?, buffer, self.position)?,
            Place::Withheld(_, blocks) if self.position == blocks.bytes => 0,
            Place::Withheld(file, blocks) => {
                let (block, used) = ((self.position / BLOCK_BYTES) as usize, self.position % BLOCK_BYTES);
                let count = buffer.len().min((BLOCK_BYTES - used).min(blocks.bytes - self.position) as usize);
                read_exact_at(file, &mut buffer[..count], blocks.positions[block] + used)?;
                count
            }
        };
        self.position += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::super::directory::Directory;
    use std::fs;

    #[tokio::test]
    async fn files_have_no_name_until_they_are_released() {
        let root = tempfile::tempdir().unwrap();
        let mut dir = Directory::create(root.path()).unwrap();
        dir.withhold().unwrap();
        let piece = |number: u8| Vec::from_iter((0..200_000u32).map(|at| (at % 251) as u8 ^ number));
        for number in 0..6 {
            dir.append("a", &[&piece(number)]).unwrap();
            dir.append("removed", &[&piece(9), &piece(9)]).unwrap();
            dir.remove("removed").unwrap();
        }
        dir.rename("a", "topics/b").unwrap();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
        dir.release().await.unwrap();
        assert!(fs::read(root.path().join("topics/b")).unwrap() == Vec::from_iter((0..6).flat_map(piece)));
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
    }
}
