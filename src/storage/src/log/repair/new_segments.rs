//! The temporary files of a [repair](super): the segments that will replace corrupt ones.

use crate::log::LostOffsets;
use crate::log::error::StorageError;
use crate::log::files::{DELETED_SUFFIX, LogFiles, remove_if_exists};
use ottla_disk::{File, OpenMode};
use ottla_record::batch::BatchHeader;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

/// The write size for new segments.
const WRITE_BYTES: usize = 1 << 20;
/// The largest write buffer that a repair keeps between two responses.
const IDLE_BYTES_MAX: usize = 4 << 10;
/// The most segments that a repair keeps open. The kernel has had the most time to write the oldest one back.
const UNSYNCED_MAX: usize = 3;

/// A temporary file. It is removed on drop, or at the next startup because of its suffix.
#[derive(Debug)]
pub(in crate::log) struct Scratch {
    files: Arc<LogFiles>,
    pub name: String,
    pub size: u64,
}

impl Scratch {
    pub(crate) fn create(
        files: &Arc<LogFiles>,
        id: u64,
        purpose: &str,
    ) -> Result<(Scratch, Arc<dyn File>), StorageError> {
        let name = format!("repair-{id:x}-{purpose}{DELETED_SUFFIX}");
        let file = files.open(&name, OpenMode::Create).map_err(|e| files.error(&name, e))?;
        Ok((Scratch { files: Arc::clone(files), name, size: 0 }, file))
    }

    pub(crate) fn append(&mut self, file: &dyn File, bytes: &[u8]) -> Result<(), StorageError> {
        file.write_all_at(bytes, self.size).map_err(|e| self.error(e))?;
        self.size += bytes.len() as u64;
        Ok(())
    }

    pub(crate) fn error(&self, source: io::Error) -> StorageError {
        self.files.error(&self.name, source)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = remove_if_exists(self.files.storage.as_ref(), &self.files.path(&self.name)) {
            tracing::warn!(
                "Cannot delete a temporary file of a log repair: {}. It takes disk space until the next startup \
                 deletes it. Check the disk and its permissions.",
                self.error(error)
            );
        }
    }
}

/// Writes batches, in the order of their offsets, into segments of at most `segment.bytes`.
#[derive(Debug)]
pub(in crate::log) struct NewSegments {
    files: Arc<LogFiles>,
    id: u64,
    segment_bytes: u64,
    /// Each segment with its base offset.
    pub list: Vec<(i64, Scratch)>,
    /// The file of the last segment, and its write buffer.
    open: Option<(Arc<dyn File>, Vec<u8>)>,
    /// The files of the last segments. They stay open until they are synced, so that no write-back error is missed.
    unsynced: VecDeque<Arc<dyn File>>,
    /// The error of a failed sync. A retry would prove nothing, so the segments can only be discarded.
    sync_error: Option<StorageError>,
    /// The offset after the last appended batch. Initially it is the base offset of the first segment.
    pub next_offset: i64,
    pub is_synced: bool,
}

impl NewSegments {
    pub(crate) fn new(files: &Arc<LogFiles>, id: u64, segment_bytes: u32, base_offset: i64) -> NewSegments {
        NewSegments {
            files: Arc::clone(files),
            id,
            segment_bytes: segment_bytes.into(),
            list: Vec::new(),
            open: None,
            unsynced: VecDeque::new(),
            sync_error: None,
            next_offset: base_offset,
            is_synced: false,
        }
    }

    /// Begins a batch, whose bytes the caller must then [write](Self::write). If `lost` offsets precede it, it starts a
    /// new segment. Other gaps stay within a segment.
    pub(crate) fn begin_batch(&mut self, header: &BatchHeader, lost: &LostOffsets) -> Result<(), StorageError> {
        if self.list.is_empty() {
            self.next_offset = self.next_offset.min(header.base_offset);
            self.begin_segment(self.next_offset)?;
        }
        let pending = self.open.as_ref().map_or(0, |(_, pending)| pending.len() as u64);
        let (base, size) = self.list.last().map_or((0, 0), |(base, scratch)| (*base, scratch.size + pending));
        let can_hold = |base: i64| header.last_offset() - base <= i64::from(i32::MAX);
        if header.base_offset > self.next_offset
            && (lost.overlaps(self.next_offset..header.base_offset) || !can_hold(self.next_offset))
        {
            self.begin_segment(header.base_offset)?;
        } else if size > 0 && (size + header.size_in_bytes() as u64 > self.segment_bytes || !can_hold(base)) {
            self.begin_segment(self.next_offset)?;
        }
        self.next_offset = header.next_offset();
        Ok(())
    }

    pub(crate) fn write(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        let Some((_, pending)) = &mut self.open else { return Ok(()) };
        pending.extend_from_slice(piece);
        if pending.len() >= WRITE_BYTES { self.write_pending() } else { Ok(()) }
    }

    /// Writes what is buffered, and syncs all segments.
    pub(crate) fn sync(&mut self) -> Result<(), StorageError> {
        self.write_pending()?;
        self.open = None;
        self.sync_all_but(0)?;
        self.is_synced = true;
        Ok(())
    }

    /// Syncs and closes the oldest files, until `kept` are left.
    fn sync_all_but(&mut self, kept: usize) -> Result<(), StorageError> {
        while self.sync_error.is_none() && self.unsynced.len() > kept {
            let (_, scratch) = &self.list[self.list.len() - self.unsynced.len()];
            self.sync_error = self.unsynced.pop_front().and_then(|file| file.sync().err()).map(|e| scratch.error(e));
        }
        self.sync_error.as_ref().map_or(Ok(()), |error| Err(error.duplicate()))
    }

    /// Writes what is buffered and frees the buffer, unless it is small. Any number of repairs may be waiting for their
    /// next response.
    pub(crate) fn release_buffer(&mut self) -> Result<(), StorageError> {
        if self.open.as_ref().is_some_and(|(_, pending)| pending.capacity() > IDLE_BYTES_MAX) {
            self.write_pending()?;
            self.open.iter_mut().for_each(|(_, pending)| *pending = Vec::new());
        }
        Ok(())
    }

    pub(crate) fn begin_segment(&mut self, base_offset: i64) -> Result<(), StorageError> {
        self.write_pending()?;
        self.sync_all_but(UNSYNCED_MAX - 1)?;
        let (scratch, file) = Scratch::create(&self.files, self.id, &base_offset.to_string())?;
        self.list.push((base_offset, scratch));
        self.unsynced.push_back(Arc::clone(&file));
        self.open = Some((file, Vec::new()));
        Ok(())
    }

    fn write_pending(&mut self) -> Result<(), StorageError> {
        let (Some((file, pending)), Some((_, scratch))) = (&mut self.open, self.list.last_mut()) else { return Ok(()) };
        scratch.append(file.as_ref(), pending)?;
        pending.clear();
        Ok(())
    }
}
