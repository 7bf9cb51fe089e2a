//! Bugs that can be planted, each of which the simulator has to find.
//!
//! All are planted in the harness: either the code that drives the state machines omits a step, or the simulated disk
//! misbehaves. The product code contains none of them.

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A batch is acknowledged before it is in the log.
    AckBeforeWrite,
    /// A flush is reported as done without having been carried out.
    FlushForgotten,
    /// Recovery does not truncate a torn write.
    TornTailKept,
    /// Producer snapshots read as empty, so that the producers' state is lost at a reload.
    ProducerStateLost,
    /// Client appends are treated as coordinator appends, which skips duplicate detection.
    DuplicatesUnchecked,
    /// After a restart the high watermark is the log's end, whatever the other replica has.
    HighWatermarkTooHigh,
    /// The high watermark goes back to the checkpoint's while the leader epoch lasts.
    HighWatermarkGoesBack,
    /// Tombstones are skipped when the coordinator loads.
    TombstoneDropped,
    /// The coordinator serves requests before the records that it has loaded are committed.
    LoadedTooEarly,
    /// The coordinator treats appended records as committed.
    CommitBeforeHighWatermark,
    /// Index files are not truncated with the log.
    StaleIndex,
    /// The recovery point checkpoint claims the log's end.
    RecoveryPointTooHigh,
    /// Entries of directories are not synced.
    DirectoryNotSynced,
    /// The clean-shutdown file stays after the start.
    CleanShutdownKept,
    /// A topic is deleted, and its name stays in the checkpoints of offsets.
    CheckpointsKept,
    /// The metadata quorum's syncs do not reach the disk.
    MetadataNotSynced,
    /// A controller's response is sent before its records are committed.
    MetadataAnsweredEarly,
    /// Startup treats messages in old formats as corruption, and truncates them.
    OldFormatsCut,
    /// A log that was closed cleanly is opened as after a crash.
    OpenedAsAfterCrash,
    /// What recovery sets aside is removed.
    AsideForgotten,
}

impl Bug {
    /// Every planted bug, with a seed that is known to find it, which is tried first.
    pub(crate) const ALL: [(Bug, u64); 20] = [
        (Bug::AckBeforeWrite, 0),
        (Bug::FlushForgotten, 0),
        (Bug::TornTailKept, 0),
        (Bug::ProducerStateLost, 0),
        (Bug::DuplicatesUnchecked, 0),
        (Bug::HighWatermarkTooHigh, 0),
        (Bug::HighWatermarkGoesBack, 0),
        (Bug::TombstoneDropped, 0),
        (Bug::LoadedTooEarly, 7),
        (Bug::CommitBeforeHighWatermark, 2),
        (Bug::StaleIndex, 19),
        (Bug::RecoveryPointTooHigh, 2),
        (Bug::DirectoryNotSynced, 1),
        (Bug::CleanShutdownKept, 0),
        (Bug::CheckpointsKept, 130),
        (Bug::MetadataNotSynced, 0),
        (Bug::MetadataAnsweredEarly, 0),
        (Bug::OldFormatsCut, 0),
        (Bug::OpenedAsAfterCrash, 0),
        (Bug::AsideForgotten, 1),
    ];
}
