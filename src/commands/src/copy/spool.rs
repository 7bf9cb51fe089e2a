//! Collects many byte streams at once, called parts, in memory and in temporary files of the copy's directory.
//!
//! Invariants
//! - No file stays open between calls, and all parts share one limit for their buffers.
//! - A part that becomes a file of the copy is renamed, so its bytes are written once.

use super::directory::{Directory, failure};
use super::error::Result;
use super::withheld::Content;
use std::io::{self, Cursor, Read};
use std::mem;

const BUFFERS_BYTES_MAX: usize = 16 << 20;
pub(crate) const WRITE_BYTES: usize = 256 << 10;

#[derive(Default)]
pub(super) struct Spool {
    parts: Vec<Part>,
    /// The capacity of all buffers.
    buffers_bytes: usize,
}

#[derive(Clone, Copy)]
pub(super) struct PartId(usize);

#[derive(Default)]
struct Part {
    file_bytes: u64,
    /// The bytes that follow those in the file.
    buffer: Vec<u8>,
}

impl PartId {
    fn file(self) -> String {
        format!("{}.partial", self.0)
    }
}

impl Spool {
    pub(super) fn add(&mut self) -> PartId {
        self.parts.push(Part::default());
        PartId(self.parts.len() - 1)
    }

    pub(super) fn bytes(&self, id: PartId) -> u64 {
        self.parts[id.0].file_bytes + self.parts[id.0].buffer.len() as u64
    }

    pub(super) fn append(&mut self, dir: &mut Directory, id: PartId, bytes: &[u8]) -> Result<()> {
        let buffer = &mut self.parts[id.0].buffer;
        if buffer.len() + bytes.len() >= WRITE_BYTES {
            return self.flush(dir, id, bytes);
        }
        let capacity = buffer.capacity();
        buffer.extend_from_slice(bytes);
        self.buffers_bytes += buffer.capacity() - capacity;
        if self.buffers_bytes > BUFFERS_BYTES_MAX {
            for id in (0..self.parts.len()).map(PartId) {
                self.flush(dir, id, &[])?;
                self.take_buffer(id);
            }
        }
        Ok(())
    }

    /// Writes a part's buffer, followed by `more`.
    fn flush(&mut self, dir: &mut Directory, id: PartId, more: &[u8]) -> Result<()> {
        let part = &mut self.parts[id.0];
        let bytes = part.buffer.len() + more.len();
        if bytes > 0 {
            dir.append(&id.file(), &[&part.buffer, more])?;
            part.file_bytes += bytes as u64;
            part.buffer.clear();
        }
        Ok(())
    }

    fn take_buffer(&mut self, id: PartId) -> Vec<u8> {
        self.buffers_bytes -= self.parts[id.0].buffer.capacity();
        mem::take(&mut self.parts[id.0].buffer)
    }

    /// Starts to sync a part that is not empty, so that the disk works while the copy continues.
    pub(super) fn sync(&mut self, dir: &mut Directory, id: PartId) -> Result<()> {
        self.flush(dir, id, &[])?;
        self.take_buffer(id);
        dir.start_sync(&id.file())
    }

    /// Turns a part that is not empty into a file of the copy.
    pub(crate) fn publish(&mut self, dir: &mut Directory, id: PartId, name: &str) -> Result<()> {
        self.flush(dir, id, &[])?;
        self.take_buffer(id);
        dir.check_size(&id.file(), self.bytes(id))?;
        dir.rename(&id.file(), name)?;
        dir.start_sync(name)
    }

    /// Moves the content of `from` to the end of `to`.
    pub(super) fn join(&mut self, dir: &mut Directory, to: PartId, from: PartId) -> Result<()> {
        let mut buffer = vec![0; self.bytes(from).min(WRITE_BYTES as u64) as usize];
        let mut reader = self.take(dir, from);
        loop {
            match reader.read(&mut buffer).map_err(failure(dir.root()))? {
                0 => return reader.remove(dir),
                count => self.append(dir, to, &buffer[..count])?,
            }
        }
    }

    /// Ends a part, and returns its content.
    pub(super) fn take(&mut self, dir: &Directory, id: PartId) -> PartReader {
        let (file_bytes, rest) = (self.parts[id.0].file_bytes, Cursor::new(self.take_buffer(id)));
        PartReader { id, content: dir.content(&id.file()), file_bytes, rest }
    }
}

pub(super) struct PartReader {
    id: PartId,
    content: Content,
    file_bytes: u64,
    rest: Cursor<Vec<u8>>,
}

impl PartReader {
    pub(super) fn remove(&self, dir: &mut Directory) -> Result<()> {
        if self.file_bytes == 0 { Ok(()) } else { dir.remove(&self.id.file()) }
    }
}

impl Read for PartReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.content.position >= self.file_bytes {
            return self.rest.read(buffer);
        }
        let count = self.content.read(buffer)?;
        if count == 0 && !buffer.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(count) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_lost_a_write_is_not_published() {
        let root = std::env::temp_dir().join(format!("ottla-copy-spool-{}", std::process::id()));
        let (mut dir, mut spool) = (Directory::create(&root).unwrap(), Spool::default());
        let part = spool.add();
        spool.append(&mut dir, part, &vec![0; WRITE_BYTES]).unwrap();
        std::fs::write(root.join(part.file()), "short").unwrap();
        assert!(spool.publish(&mut dir, part, "t").unwrap_err().to_string().contains("it has 5 bytes"));
    }
}
