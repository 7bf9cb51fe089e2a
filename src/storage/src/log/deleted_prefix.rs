//! Remembers what DeleteRecords has removed, so that a lost or outdated checkpoint does not bring those records back.
//!
//! A log start offset does not show why it rose: a wrong clock or a missing segment raises it too. A [`DeletedPrefix`]
//! is created only by DeleteRecords, and is stored with a checksum in the manifest. That makes it safe to pass from a
//! follower to its leader.
//!
//! Invariants
//! - A log's prefix ends at or below its start offset.
//! - A prefix never deletes records of a later leader epoch. An outdated one is therefore harmless, even after an
//!   unclean election has reused its offsets.

use super::integrity::manifest::DeletedPrefix;
use super::{Log, LogError};

impl Log {
    /// Returns the offset up to which `prefix` applies to the records of this log.
    pub fn end_of_prefix(&self, prefix: DeletedPrefix) -> i64 {
        let later = self.epochs.entries().iter().find(|entry| entry.epoch > prefix.leader_epoch);
        prefix.end_offset.min(later.map_or(self.log_end_offset, |entry| entry.start_offset))
    }

    /// Raises the log start offset to the end of `prefix`, which must not exceed the high watermark, and records it.
    pub fn delete_prefix(&mut self, prefix: DeletedPrefix) -> Result<(), LogError> {
        let raised = self.increment_log_start_offset(self.end_of_prefix(prefix));
        // The offset may have risen despite an error.
        self.record_deleted_prefix(prefix);
        raised.map(drop)
    }

    /// Records the part of `prefix` that lies below the log start offset, unless a longer prefix is known. This deletes
    /// nothing.
    pub fn record_deleted_prefix(&mut self, prefix: DeletedPrefix) {
        let prefix = prefix.up_to(self.log_start_offset);
        if prefix.extends(self.deleted_prefix()) {
            self.store_deleted_prefix(prefix);
        }
    }

    /// Applies the manifest's prefix to a log that has just been opened.
    pub(super) fn restore_deleted_prefix(&mut self) -> Result<(), LogError> {
        let Some(prefix) = self.deleted_prefix() else { return Ok(()) };
        let end = self.end_of_prefix(prefix);
        // Only committed records are deleted, but the high watermark's checkpoint may be lost too.
        self.set_high_watermark(self.high_watermark.max(end));
        self.increment_log_start_offset(end)?;
        self.shorten_deleted_prefix();
        Ok(())
    }

    /// Shortens the prefix after the log start offset has gone back. Otherwise it would hide later, shorter deletions.
    pub(super) fn shorten_deleted_prefix(&mut self) {
        if let Some(prefix) = self.deleted_prefix().filter(|prefix| prefix.end_offset > self.log_start_offset) {
            self.store_deleted_prefix(prefix.up_to(self.log_start_offset));
        }
    }
}
