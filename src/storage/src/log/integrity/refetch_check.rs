//! Rechecks bytes that a follower asks for twice. Bytes that become corrupt after this process has written or checked
//! them are served unchecked; a follower rejects them and fetches the same offset again.

use super::findings::Sending;
use crate::log::error::ReadError;
use crate::log::files::lock;
use crate::log::{FetchPlan, LogSnapshot, PlanPart};

impl LogSnapshot {
    /// Notes that `follower` is about to get `plan`, read from `offset`. Returns false if it was sent the same bytes
    /// before, in which case [`Self::check_read`] has to run first.
    pub fn may_send(&self, follower: i32, offset: i64, plan: &FetchPlan) -> bool {
        let (Some(PlanPart::FileRange { .. }), Some(segment)) = (plan.parts.first(), self.segments.first()) else {
            return true;
        };
        let mut sent = lock(&segment.files.findings.sent);
        let sending = match sent.get(&follower).filter(|(before, _)| *before == offset) {
            None => Sending::First,
            Some((_, Sending::First | Sending::NeedsRecheck)) => Sending::NeedsRecheck,
            Some((_, Sending::CheckedAgain)) => Sending::CheckedAgain,
        };
        sent.insert(follower, (offset, sending));
        sending != Sending::NeedsRecheck
    }

    /// If a follower has fetched `offset` twice, rechecks the log from there through the first batch that a read
    /// returns.
    pub(in crate::log) fn recheck_refetched(&self, offset: i64) -> Result<(), ReadError> {
        let Some(sent) = self.segments.first().map(|segment| &segment.files.findings.sent) else { return Ok(()) };
        let doubted = (offset, Sending::NeedsRecheck);
        if !lock(sent).values().any(|it| *it == doubted) {
            return Ok(());
        }
        let mut end = offset;
        for check in self.segment_checks(offset..self.log_end_offset).filter(|check| check.size > 0) {
            let found = check.segment.locate(offset, check.size)?;
            let position = found.as_ref().map_or(check.size - 1, |batch| batch.position);
            check.check_again(position..position + 1)?;
            if let Some(batch) = found {
                end = batch.header.base_offset.clamp(offset, check.bound.max(offset + 1) - 1) + 1;
                break;
            }
        }
        // A read through the tail cache sees corruption only after the log's owner has recorded it.
        self.fail_if_lost(offset..end)?;
        lock(sent).values_mut().filter(|it| **it == doubted).for_each(|it| it.1 = Sending::CheckedAgain);
        Ok(())
    }
}
