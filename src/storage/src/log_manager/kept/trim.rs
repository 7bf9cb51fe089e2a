//! Removes from a kept log the records that the restore of its topic has not taken over.
//!
//! A broker that was down during a partial undelete can have a longer log than the one that was chosen. If that log
//! could lead, the records that were given up would return, with transactions that nobody ends.
//!
//! Invariant: the log's state is lowered before its records are removed. After a crash in between, the log is recovered
//! and trimmed again, and does not count as one that has lost records.

use super::{CLOSED, Closed, KeptLog, Opening};
use crate::log::LogError;
use ottla_metadata::notes::inheritance::InheritedEnd;

/// What [`KeptLog::trim`] has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trimmed {
    /// The log has only inherited records.
    Nothing,
    /// The records from this offset on were removed.
    From(i64),
    /// The log has no inherited record, or compaction may have removed some because of later ones. It must not be used.
    Unusable,
}

impl KeptLog {
    /// Makes the log end where it stops being the one that a restore has chosen. Committed records are saved in `aside-*`
    /// files. Precondition: the log [exists](Self::exists), and is sealed.
    pub fn trim(&self, inherited: InheritedEnd, opening: &Opening<'_>) -> Result<Trimmed, LogError> {
        let storage = &**opening.storage;
        let closed = self.closed(storage)?;
        let mut log = self.open(opening, closed)?;
        let end = log.inherited_end(inherited);
        let is_longer = end < log.log_end_offset();
        // An empty log at this offset could win a comparison with a shorter one that has records.
        let would_be_empty = end <= log.local_start_offset();
        if is_longer && (would_be_empty || end < closed.cleaned_offset) {
            self.close_again(opening, log, closed)?;
            return Ok(Trimmed::Unusable);
        }
        // The chosen log may have been shorter than its own high watermark. That loss is accepted now.
        let high_watermark = closed.high_watermark.min(if is_longer { end } else { inherited.offset });
        if !is_longer && high_watermark == closed.high_watermark {
            self.close_again(opening, log, closed)?;
            return Ok(Trimmed::Nothing);
        }
        let recovery_point = closed.recovery_point.min(end);
        let lowered = Closed { high_watermark, recovery_point, end_offset: None, is_synced: false, ..closed };
        self.write_closed(storage, CLOSED, lowered)?;
        if end < log.high_watermark() {
            log.truncate_keeping_aside(end, opening.now)?;
        } else {
            log.truncate_to(end, opening.now)?;
        }
        log.sync_truncation()?;
        self.close_again(opening, log, lowered)?;
        Ok(if is_longer { Trimmed::From(end) } else { Trimmed::Nothing })
    }
}
