//! Syncs a segment's files, and decides how long they stay open.
//!
//! The files are pinned while the segment is written to, held from its roll until its sync, and cached afterwards. A
//! retired segment keeps none open.

use super::Segment;
use crate::log::error::StorageError;
use crate::log::files::lock;
use crate::log::open_files::{FileSlot, Hold};
use ottla_disk::File;
use std::io;
use std::sync::Arc;

impl Segment {
    /// Syncs all files of a segment that is not in the log yet. After an error it must be discarded.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        self.log_file().and_then(|file| file.sync()).map_err(|e| self.error(e))?;
        let files = self.with_indexes(|indexes, files| {
            Ok([
                indexes.offset.file_to_sync(files)?,
                indexes.time.file_to_sync(files)?,
                indexes.txn.file_to_sync(files)?,
            ])
        })?;
        for file in files.into_iter().flatten() {
            file.sync().map_err(|e| self.error(e))?;
        }
        Ok(())
    }

    /// Syncs the files of a closed segment, and closes them. Files that have been deleted meanwhile are skipped.
    pub(crate) fn sync_and_close(&self) -> io::Result<()> {
        let hold = self.hold();
        let openers: [&dyn Fn() -> _; 4] = [
            &|| self.log_file().map(Some),
            &|| lock(&self.indexes).offset.file_to_sync(&self.files),
            &|| lock(&self.indexes).time.file_to_sync(&self.files),
            &|| lock(&self.indexes).txn.existing_file(&self.files),
        ];
        for open in openers {
            match open() {
                Ok(Some(file)) => self.sync_file(&*file)?,
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }
        self.end_hold(hold);
        self.close_cached_files();
        Ok(())
    }

    /// Syncs one of the segment's files. A failure is final.
    pub(crate) fn sync_file(&self, file: &dyn File) -> io::Result<()> {
        let running = self.syncing.read();
        self.files.sync(file)?;
        drop(running);
        // Only one of the concurrent syncs of a descriptor gets its error, so wait for the others.
        drop(self.syncing.write());
        self.files.sync_failure.check()
    }

    /// Makes `file` the open log file of the active segment, whose slot may have been closed while it was written to.
    pub(crate) fn restore_log_file(&self, file: Arc<dyn File>) {
        lock(&self.log).open.set(file, &self.files.cache);
    }

    /// Keeps the pinned files open until [`Self::sync_and_close`].
    pub(crate) fn begin_hold(&self, hold: Hold) {
        lock(&self.log).hold = Some(Arc::new(hold));
    }

    pub(crate) fn hold(&self) -> Option<Arc<Hold>> {
        lock(&self.log).hold.clone()
    }

    /// Closes the files, if `hold` is still current. A truncation may have made the segment active again.
    pub(crate) fn end_hold(&self, hold: Option<Arc<Hold>>) {
        let Some(hold) = hold else { return };
        let log = &mut *lock(&self.log);
        if log.hold.take_if(|current| Arc::ptr_eq(current, &hold)).is_some() {
            let indexes = &mut *lock(&self.indexes);
            for slot in [&mut log.open, &mut indexes.offset.file, &mut indexes.time.file, &mut indexes.txn.file] {
                *slot = FileSlot::default();
            }
        }
    }

    /// Exempts the files from eviction, for as long as the segment is written to.
    pub(crate) fn pin_files(&self) {
        lock(&self.log).hold = None;
        self.for_each_slot(FileSlot::pin);
    }

    pub(crate) fn unpin_files(&self) {
        self.for_each_slot(|slot| slot.unpin(&self.files.cache));
    }

    /// Stops keeping files open, so that their deletion frees the disk space even if a snapshot has this segment.
    pub(crate) fn retire(&self) {
        lock(&self.log).hold = None;
        self.for_each_slot(|slot| *slot = FileSlot::Retired);
    }

    pub(crate) fn is_retired(&self) -> bool {
        lock(&self.log).open.is_retired()
    }

    pub(crate) fn close_cached_files(&self) {
        self.for_each_slot(FileSlot::close_unless_pinned);
    }

    fn for_each_slot(&self, change: impl Fn(&mut FileSlot)) {
        change(&mut lock(&self.log).open);
        let indexes = &mut *lock(&self.indexes);
        [&mut indexes.offset.file, &mut indexes.time.file, &mut indexes.txn.file].into_iter().for_each(change);
    }

    pub(crate) fn close_log_file(&self) {
        let mut log = lock(&self.log);
        if log.hold.is_none() {
            log.open.close();
        }
    }

    /// Closes every file that is open, unless the segment waits for its flush. Pending index entries stay in memory.
    pub(crate) fn close_files(&self) {
        if self.hold().is_some() {
            return;
        }
        self.close_log_file();
        let mut indexes = lock(&self.indexes);
        indexes.offset.close();
        indexes.time.close();
        indexes.txn.close();
    }
}
