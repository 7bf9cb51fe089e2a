//! The temporary file for unfinished requests that the node has no memory for. `network/spill.rs` decides when to use it.
//!
//! Owner: the node; shared by all connections. Writing and reading block, so they run on the blocking pool.
//!
//! Invariants
//! - The file is in a log directory, because the system's temporary directory may be read-only or in memory.
//! - It has no name, and exists only while a request is in it. So nothing is left to remove after a crash.
//! - It takes one descriptor for all connections, and at most half of the free space above the disk margin.

use crate::replica::ReplicaManager;
use bytes::BytesMut;
use ottla_base::sync::Mutex;
use ottla_disk::{File, OpenMode};
use std::io;
use std::sync::{Arc, Weak};
use tokio::runtime::Handle;

/// The unit in which the file is allocated.
pub(crate) const BLOCK_BYTES: usize = 32 * 1024;

const FILE_NAME: &str = ".ottla-spill";

#[derive(Debug)]
pub struct SpillFile {
    replicas: Arc<ReplicaManager>,
    open: Mutex<Weak<OpenFile>>,
}

#[derive(Debug)]
struct OpenFile {
    file: Arc<dyn File>,
    directory: usize,
    allocation: Mutex<Allocation>,
}

#[derive(Debug, Default)]
struct Allocation {
    /// The positions of the blocks that can be used again.
    free: Vec<u64>,
    end: u64,
}

/// The blocks of one request, which are freed when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Blocks {
    file: Option<Arc<OpenFile>>,
    positions: Vec<u64>,
}

impl SpillFile {
    pub fn new(replicas: Arc<ReplicaManager>) -> Arc<SpillFile> {
        Arc::new(SpillFile { replicas, open: Mutex::default() })
    }

    /// Appends one block to `blocks`. After an error, they are unchanged.
    pub(crate) fn append(&self, blocks: &mut Blocks, block: &[u8; BLOCK_BYTES]) -> io::Result<()> {
        let open = match &blocks.file {
            Some(open) => open,
            None => blocks.file.insert(self.open()?),
        };
        let position = self.allocate(open)?;
        open.file.write_all_at(block, position).inspect_err(|_| open.allocation.lock().free.push(position))?;
        blocks.positions.push(position);
        Ok(())
    }

    fn open(&self) -> io::Result<Arc<OpenFile>> {
        let (storage, directories) = (self.replicas.storage(), self.replicas.directories());
        let stalled = directories.stalled_ids();
        let is_usable = |directory: &usize| {
            !directories.is_offline(*directory)
                && !directories.space(*directory).is_short_of_space()
                && !stalled.contains(&directories.all()[*directory].id)
        };
        let mut current = self.open.lock();
        // A write that hangs keeps its file open, and must not draw other requests to that disk.
        if let Some(open) = current.upgrade().filter(|open| is_usable(&open.directory)) {
            return Ok(open);
        }
        let directory = directories.indexes().find(is_usable).ok_or(io::ErrorKind::StorageFull)?;
        let path = directories.path(directory).join(FILE_NAME);
        // A crash right here leaves an empty file.
        if !storage.exists(&path) {
            storage.create_private(&path)?;
        }
        let file = storage.open(&path, OpenMode::ReadWrite);
        storage.remove_file(&path)?;
        let open = Arc::new(OpenFile { file: file?, directory, allocation: Mutex::default() });
        *current = Arc::downgrade(&open);
        tracing::info!(
            "Stalled clients hold the memory for requests, so unfinished requests continue in a temporary file in {}. \
             It is removed when they are complete or their connections are closed.",
            directories.path(directory).display()
        );
        Ok(open)
    }

    fn allocate(&self, open: &OpenFile) -> io::Result<u64> {
        let end = {
            let mut allocation = open.allocation.lock();
            if let Some(position) = allocation.free.pop() {
                return Ok(position);
            }
            allocation.end
        };
        // Workers take the lock to free blocks, so the volume is measured without it.
        if !self.replicas.directories().space(open.directory).admits_copy(end + BLOCK_BYTES as u64) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut allocation = open.allocation.lock();
        allocation.end += BLOCK_BYTES as u64;
        Ok(allocation.end - BLOCK_BYTES as u64)
    }
}

impl Blocks {
    pub(crate) fn bytes(&self) -> usize {
        self.positions.len() * BLOCK_BYTES
    }

    /// Returns the content of the blocks, followed by `tail`.
    pub(crate) fn read(&self, tail: &[u8]) -> io::Result<BytesMut> {
        let mut content = BytesMut::zeroed(self.bytes() + tail.len());
        let (stored, rest) = content.split_at_mut(self.bytes());
        rest.copy_from_slice(tail);
        if let Some(open) = &self.file {
            for (block, position) in stored.chunks_mut(BLOCK_BYTES).zip(&self.positions) {
                open.file.read_exact_at(block, *position)?;
            }
        }
        Ok(content)
    }
}

impl Drop for Blocks {
    fn drop(&mut self) {
        let Some(open) = self.file.take() else { return };
        open.allocation.lock().free.append(&mut self.positions);
        // Closing the file frees its disk space, which can block.
        if let (Some(last), Ok(runtime)) = (Arc::into_inner(open), Handle::try_current()) {
            runtime.spawn_blocking(move || drop(last));
        }
    }
}
