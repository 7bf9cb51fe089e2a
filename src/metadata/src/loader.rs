//! Turns batches of records into published images. Metadata transactions (KIP-868) are handled here: nothing is
//! published between BeginTransaction and EndTransaction, and AbortTransaction rolls back the transaction's records.
//!
//! Owned by the controller thread, or by an observer.

use crate::apply::ApplyError;
use crate::changes::Changes;
use crate::image::{MetadataImage, Provenance};
use crate::removals::Removal;
use crate::snapshot::IsrHistory;
use ottla_record::generated::metadata::MetadataRecord;
use std::sync::Arc;

/// A metadata transaction that has begun and not ended.
#[derive(Clone, Debug)]
struct OpenTransaction {
    start_offset: i64,
    /// The image to restore if the transaction aborts.
    image: MetadataImage,
    changes: Changes,
}

/// Replays records and keeps what is to be published next.
#[derive(Clone, Debug, Default)]
pub struct MetadataLoader {
    image: MetadataImage,
    changes: Changes,
    transaction: Option<OpenTransaction>,
}

impl MetadataLoader {
    /// Resumes loading from `image`.
    pub fn new(image: MetadataImage) -> MetadataLoader {
        MetadataLoader { image, ..MetadataLoader::default() }
    }

    /// State after everything replayed so far, including an open transaction's part.
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Offset of the BeginTransaction that has not ended.
    pub fn transaction_start_offset(&self) -> Option<i64> {
        self.transaction.as_ref().map(|t| t.start_offset)
    }

    /// Replays one record at `offset` of a batch with `epoch`, appended at `log_time_ms`.
    pub fn replay(
        &mut self,
        record: &MetadataRecord,
        offset: i64,
        epoch: i32,
        log_time_ms: i64,
    ) -> Result<(), ApplyError> {
        match record {
            MetadataRecord::BeginTransaction(_) => {
                if self.transaction.is_some() {
                    return Err(ApplyError::Transaction("BeginTransactionRecord while already in a transaction"));
                }
                self.transaction = Some(OpenTransaction {
                    start_offset: offset,
                    image: self.image.clone(),
                    changes: self.changes.clone(),
                });
            }
            MetadataRecord::EndTransaction(_) => {
                let begun = self.transaction.take();
                begun.ok_or(ApplyError::Transaction("EndTransactionRecord without a BeginTransactionRecord"))?;
            }
            MetadataRecord::AbortTransaction(_) => {
                let begun = self.transaction.take();
                let begun =
                    begun.ok_or(ApplyError::Transaction("AbortTransactionRecord without a BeginTransactionRecord"))?;
                self.image = begun.image;
                self.changes = begun.changes;
            }
            record => {
                let removals = Removal::by(record, &self.image, log_time_ms);
                self.image.apply(record, offset, &mut self.changes)?;
                self.image.removals.extend(removals);
            }
        }
        self.advance(offset, epoch, log_time_ms);
        Ok(())
    }

    /// Restores the histories of a snapshot, directly after its records have been replayed.
    pub fn restore_isr_histories(&mut self, histories: &[IsrHistory]) {
        histories.iter().for_each(|history| self.image.restore_isr_history(history));
    }

    /// Moves the provenance on without a record: control batches, and the end of a batch.
    pub fn advance(&mut self, offset: i64, epoch: i32, log_time_ms: i64) {
        self.image.provenance = Provenance {
            last_contained_offset: offset,
            last_contained_epoch: epoch,
            last_contained_log_time_ms: log_time_ms,
        };
    }

    /// The image to publish and what changed since the last one; `None` inside a transaction.
    pub fn publish(&mut self) -> Option<(Arc<MetadataImage>, Changes)> {
        if self.transaction.is_some() {
            return None;
        }
        let image = Arc::new(self.image.clone());
        self.image.removals.clear();
        Some((image, std::mem::take(&mut self.changes)))
    }
}
