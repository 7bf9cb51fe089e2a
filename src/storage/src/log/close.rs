//! Closing a log for a clean shutdown, and renaming its directory when the replica is deleted or replaced.

use super::error::StorageError;
use super::files::{NameOwner, lock};
use super::{Log, LogEffect};
use ottla_base::clock::Now;

impl Log {
    /// Writes the files for a clean shutdown: complete indexes, the manifest, and a producer snapshot at the log end
    /// offset. It does not flush the log; [`Self::close_clean`] does both.
    pub(crate) fn seal(&mut self) -> Result<(), StorageError> {
        self.check_online()?;
        self.abort_cleaning();
        self.retry_manifest();
        // An epoch without records does not justify writing the checkpoint.
        if self.durability.epochs_unwritten && self.durability.recovery_point < self.log_end_offset {
            self.write_epochs()?;
        }
        self.write_epochs_start()?;
        let segment = self.active_segment()?;
        segment.with_indexes(|indexes, files| indexes.seal(files, segment.base_offset))?;
        self.list_maxima(&segment);
        self.producers.set_map_end_offset(self.log_end_offset);
        let snapshot = self.producers.take_snapshot(&self.files);
        if let Some(name) = snapshot.map_err(|e| self.files.error("producer snapshot", e))? {
            self.note_change(Some(name));
        }
        Ok(())
    }

    /// Seals and syncs the log for a clean shutdown. Blocks for as long as the disk takes. The log stays usable.
    pub fn close_clean(&mut self, now: Now) -> Result<(), StorageError> {
        let sealed = match self.seal() {
            // The shutdown is unclean in this case, but the records are still synced.
            Err(error) if error.is_disk_full() => Err(error),
            sealed => Ok(sealed?),
        };
        self.files.sync_failure.check().map_err(|error| self.on_sync_error(error))?;
        if let Some(request) = self.flush_request(self.log_end_offset)? {
            request.run().map_err(|error| self.on_sync_error(error))?;
            self.on_flushed(request.token(), now);
        }
        if self.durability.unsynced_deletion.is_some() {
            self.finish_deletions(now)?;
        }
        self.effects.retain(|effect| !matches!(effect, LogEffect::Flush(_)));
        self.release_idle();
        sealed
    }

    /// Renames the partition's directory within its log directory, for a deletion or for a future replica that takes
    /// over. The rename is synced: otherwise a power cut could bring the old name back, and a recreated topic would
    /// mistake the directory for its own.
    pub fn rename_dir(&mut self, name: &str) -> Result<(), StorageError> {
        self.rename_dir_unsynced(name)?;
        let dir = self.files.dir();
        match dir.parent() {
            Some(parent) => self.files.storage.sync_dir(parent).map_err(|e| StorageError::of_sync(parent, e)),
            None => Ok(()),
        }
    }

    /// As [`Log::rename_dir`], but the caller syncs the log directory, so that many renames can share one sync.
    pub fn rename_dir_unsynced(&mut self, name: &str) -> Result<(), StorageError> {
        self.abort_cleaning();
        self.files.rename_dir(name)?;
        self.label = self.files.label();
        self.note_change(None);
        Ok(())
    }

    /// Stops keeping files open, because the log's directory is about to be removed. Snapshots work until then.
    pub(super) fn retire_segments(&mut self) {
        self.active.file = None;
        self.segments.iter().chain(&self.undeleted).for_each(|segment| segment.retire());
    }

    /// Closes the files permanently, because another log may rename or replace them. Reads of existing snapshots fail
    /// from now on, instead of opening a different file with the same name.
    pub fn detach_segments(&mut self) {
        self.active.file = None;
        let deleted = std::mem::take(&mut *lock(&self.files.deleted));
        deleted.values().filter_map(|segment| segment.upgrade()).for_each(|segment| segment.detach());
        self.segments.iter().chain(&self.undeleted).for_each(|segment| segment.detach());
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        // The node's cache refers to the tail until other logs have appended enough to evict it.
        self.tail.clear();
    }
}
