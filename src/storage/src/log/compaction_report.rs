//! What compaction has done to a log. A leader reports it to its followers, which use it to find out whether they have
//! missed a tombstone or a transaction marker.

/// The effect of compaction on a log, whether it ran on this replica or on one that the records were copied from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionReport {
    /// One past the last tombstone or marker that was removed.
    pub purged_end: i64,
    /// The offset below which the former content of gaps is unknown, for example because Kafka made them.
    pub unknown_end: i64,
    /// The log has no aborted record below this offset, and no record that a tombstone below it deletes. In a new
    /// replica, this offset can lie beyond the log end offset.
    pub cleaned_end: i64,
    /// The last leader epoch that may have begun with an unclean election, or 0. Compaction can remove every other
    /// trace of that epoch.
    pub unclean_epoch: i32,
}

impl CompactionReport {
    /// Returns the report of a log about which nothing is known below `offset`, and up to `leader_epoch`.
    pub fn unknown_below(offset: i64, leader_epoch: i32) -> CompactionReport {
        CompactionReport { unknown_end: offset, unclean_epoch: leader_epoch, ..CompactionReport::default() }
    }

    /// Returns the offset from which the log certainly has every tombstone and marker that is not superseded.
    pub fn complete_from(&self) -> i64 {
        self.purged_end.max(self.unknown_end)
    }

    /// Forgets the gaps from `offset` on.
    pub(super) fn truncate(&mut self, offset: i64) {
        self.purged_end = self.purged_end.min(offset);
        self.unknown_end = self.unknown_end.min(offset);
    }
}

/// The part of a log's manifest that concerns compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    pub report: CompactionReport,
    /// The last leader epoch to which [`CompactionReport::cleaned_end`] applies. An uncleanly elected leader may write
    /// other tombstones at the same offsets.
    pub cleaned_epoch: i32,
    pub caught_up: Option<CaughtUp>,
}

/// Records that nothing from `end_offset` on was committed at `wall_ms`. Only a follower whose leader sends no
/// [`CompactionReport`] needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CaughtUp {
    pub end_offset: i64,
    pub wall_ms: i64,
    /// The topic's `delete.retention.ms` at that time.
    pub delete_retention_ms: i64,
}

impl History {
    /// Parses the numbers of a manifest line.
    pub(super) fn parse(numbers: &[i64]) -> Option<History> {
        let (&[purged_end, unknown_end, cleaned_end, unclean_epoch, cleaned_epoch], rest) =
            numbers.split_first_chunk()?;
        Some(History {
            report: CompactionReport {
                purged_end,
                unknown_end,
                cleaned_end,
                unclean_epoch: unclean_epoch.try_into().ok()?,
            },
            cleaned_epoch: cleaned_epoch.try_into().ok()?,
            caught_up: rest.first_chunk().map(|&[end_offset, wall_ms, delete_retention_ms]| CaughtUp {
                end_offset,
                wall_ms,
                delete_retention_ms,
            }),
        })
    }

    /// Formats the numbers of a manifest line.
    pub(super) fn encode(&self) -> String {
        let CompactionReport { purged_end, unknown_end, cleaned_end, unclean_epoch } = self.report;
        let caught_up =
            self.caught_up.map(|it| format!(" {} {} {}", it.end_offset, it.wall_ms, it.delete_retention_ms));
        format!(
            "{purged_end} {unknown_end} {cleaned_end} {unclean_epoch} {}{}",
            self.cleaned_epoch,
            caught_up.unwrap_or_default()
        )
    }
}
