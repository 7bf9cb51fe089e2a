//! Why an operation on a log failed: one small enum per operation. The broker maps them to Kafka's error codes.

use super::MAX_OFFSET;
use ottla_base::invariant::Violation;
use ottla_disk::Failure;
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use thiserror::Error;

/// A disk error. It distinguishes a full directory, which still serves reads, from a broken one.
#[derive(Debug, Error)]
pub enum StorageError {
    /// The disk is full. Nothing was changed; the same append may be tried again later.
    #[error("no space left on the device of {path}")]
    DiskFull {
        /// The file that could not grow.
        path: PathBuf,
    },
    /// Any other I/O error. [`StorageError::impact`] returns what must go offline.
    #[error("{path}: {source}")]
    Io {
        /// The file that was touched.
        path: PathBuf,
        source: io::Error,
    },
    /// An earlier error left this log's files in an unknown state. Only a restart can recover them.
    #[error("the log in {path} is offline after an earlier error")]
    Offline { path: PathBuf },
    /// The log's state in memory cannot be trusted. The disk is not at fault, so only this replica goes offline.
    #[error("{path}: {violation}")]
    Violated { path: PathBuf, violation: Violation },
}

/// How much of the storage an error affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Impact {
    /// Nothing is affected: the process is out of descriptors or memory, or the error was reported before.
    None,
    /// The directory's disk is full.
    Full,
    /// The files of one log are missing or corrupt.
    Log,
    /// The directory cannot be relied on.
    Directory,
}

impl StorageError {
    /// Returns what must be taken offline.
    pub fn impact(&self) -> Impact {
        match self {
            StorageError::DiskFull { .. } => Impact::Full,
            StorageError::Offline { .. } => Impact::None,
            StorageError::Violated { .. } => Impact::Log,
            StorageError::Io { source, .. } => match Failure::of(source) {
                Failure::Process => Impact::None,
                Failure::File => Impact::Log,
                // An out-of-space error that is not `DiskFull` comes from a failed sync.
                Failure::Space | Failure::Device => Impact::Directory,
            },
        }
    }

    /// Whether the error is transient, so that a retry in this process may succeed.
    pub fn passes(&self) -> bool {
        match self {
            StorageError::DiskFull { .. } => true,
            StorageError::Offline { .. } | StorageError::Violated { .. } => false,
            StorageError::Io { .. } => self.impact() == Impact::None,
        }
    }

    /// Wraps an I/O error on `path`.
    pub fn new(path: impl Into<PathBuf>, source: io::Error) -> StorageError {
        let path = path.into();
        match Failure::of(&source) {
            Failure::Space => StorageError::DiskFull { path },
            _ => StorageError::Io { path, source },
        }
    }

    /// Wraps the error of a sync. It is never [`StorageError::DiskFull`], because a retry would prove nothing.
    pub(crate) fn of_sync(path: impl Into<PathBuf>, source: io::Error) -> StorageError {
        StorageError::Io { path: path.into(), source }
    }

    pub fn is_disk_full(&self) -> bool {
        matches!(self, StorageError::DiskFull { .. })
    }

    /// Copies the error for another request that it also affects.
    pub fn duplicate(&self) -> StorageError {
        match self {
            StorageError::DiskFull { path } => StorageError::DiskFull { path: path.clone() },
            StorageError::Io { path, source } => {
                let plain = || io::Error::new(source.kind(), source.to_string());
                // Keep the OS error code, because it determines what goes offline.
                let source = source.raw_os_error().map_or_else(plain, io::Error::from_raw_os_error);
                StorageError::Io { path: path.clone(), source }
            }
            StorageError::Offline { path } => StorageError::Offline { path: path.clone() },
            StorageError::Violated { path, violation } => {
                StorageError::Violated { path: path.clone(), violation: violation.clone() }
            }
        }
    }
}

/// Why opening a log, or an operation other than an append or a read, has failed.
#[derive(Debug, Error)]
pub enum LogError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Bytes inside the log are not batches. The replica must not serve.
    #[error(transparent)]
    Unreadable(ReadError),
    /// `partition.metadata` names another topic id, or none where there are records.
    #[error(
        "Tried to assign topic ID {wanted} to log for topic partition {dir}, but log already contained topic ID {found}"
    )]
    InconsistentTopicId {
        dir: String,
        /// The topic id in the cluster metadata.
        wanted: String,
        /// The topic id in `partition.metadata`.
        found: String,
    },
    /// The log cannot be opened or changed without risk to its records. The string gives the reason.
    #[error("{0}")]
    Rejected(String),
    /// The log start may not pass the high watermark.
    #[error(
        "Cannot increment the log start offset to {offset} of partition {dir} since it is larger than the high \
         watermark {high_watermark}"
    )]
    AboveHighWatermark { dir: String, offset: i64, high_watermark: i64 },
    /// The caller passed a negative offset.
    #[error("Cannot truncate partition {dir} to a negative offset ({offset}).")]
    NegativeOffset { dir: String, offset: i64 },
    /// A leader or a file names an offset above [`MAX_OFFSET`].
    #[error("Offset {offset} of partition {dir} is above the highest offset of a log, {MAX_OFFSET}.")]
    OffsetOverflow { dir: String, offset: i64 },
}

/// Rejects an offset at which the log in `dir` can neither start nor end.
pub(super) fn check_offset(dir: &str, offset: i64) -> Result<(), LogError> {
    match offset {
        ..0 => Err(LogError::NegativeOffset { dir: dir.to_owned(), offset }),
        0..=MAX_OFFSET => Ok(()),
        _ => Err(LogError::OffsetOverflow { dir: dir.to_owned(), offset }),
    }
}

impl LogError {
    /// Returns the disk error, if that is the cause.
    pub fn storage(&self) -> Option<&StorageError> {
        match self {
            LogError::Storage(error) => Some(error),
            LogError::Unreadable(error) => error.storage(),
            LogError::InconsistentTopicId { .. }
            | LogError::Rejected(_)
            | LogError::AboveHighWatermark { .. }
            | LogError::NegativeOffset { .. }
            | LogError::OffsetOverflow { .. } => None,
        }
    }

    /// Whether the error is transient, so that a retry in this process may succeed.
    pub fn passes(&self) -> bool {
        self.storage().is_some_and(StorageError::passes)
    }
}

/// Converts a failed read into the error of the operation that needed it.
pub(super) fn log_error_of_read(error: ReadError) -> LogError {
    match error {
        ReadError::Storage(error) => LogError::Storage(error),
        other => LogError::Unreadable(other),
    }
}

impl ReadError {
    /// Ends a brief search. It names no file, because the locks for a file's path are held during renames.
    pub(super) fn given_up() -> ReadError {
        StorageError::new(PathBuf::new(), io::ErrorKind::WouldBlock.into()).into()
    }

    /// Returns the disk error, if that is the cause.
    pub fn storage(&self) -> Option<&StorageError> {
        match self {
            ReadError::Storage(error) => Some(error),
            ReadError::OutOfRange { .. }
            | ReadError::Remote(_)
            | ReadError::Corrupt { .. }
            | ReadError::Lost { .. } => None,
        }
    }
}

/// Why an append was rejected. The messages are Kafka's where a client sees them.
#[derive(Debug, Error)]
pub enum AppendError {
    /// KAFKA_STORAGE_ERROR.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// RECORD_LIST_TOO_LARGE: the append is larger than a segment.
    #[error(
        "Message batch size is {size} bytes in append to partition {dir}, which exceeds the maximum configured segment \
         size of {limit}."
    )]
    RecordBatchTooLarge {
        dir: String,
        /// Bytes of the append.
        size: u64,
        /// segment.bytes.
        limit: u64,
    },
    /// INVALID_PRODUCER_EPOCH.
    #[error("{0}")]
    InvalidProducerEpoch(String),
    /// OUT_OF_ORDER_SEQUENCE_NUMBER.
    #[error("{0}")]
    OutOfOrderSequence(String),
    /// REQUEST_TIMED_OUT: the batch may be a duplicate, and the search for the original has reached the read limit of
    /// one request. The producer's next retry continues the search.
    #[error("Still looking in partition {dir} for the batch that producer {producer_id} has sent again")]
    StillLooking { dir: String, producer_id: i64 },
    /// INVALID_TXN_STATE.
    #[error("{0}")]
    InvalidTxnState(String),
    /// TRANSACTION_COORDINATOR_FENCED.
    #[error("{0}")]
    TransactionCoordinatorFenced(String),
    /// CORRUPT_MESSAGE: the leader sent a corrupt batch.
    #[error("{0}")]
    Corrupt(String),
    /// UNKNOWN_SERVER_ERROR: the log would end above [`MAX_OFFSET`].
    #[error("An append at offset {offset} would take partition {dir} above the highest offset of a log, {MAX_OFFSET}.")]
    OffsetOverflow {
        dir: String,
        /// The base offset of the batch.
        offset: i64,
    },
    /// The offsets of replicated batches do not increase.
    #[error("Out of order offsets found in append to {dir}: {previous} then {next}")]
    OffsetsOutOfOrder {
        dir: String,
        /// Last offset of the batch before.
        previous: i64,
        /// Last offset of the batch that breaks the order.
        next: i64,
    },
    /// A replicated batch starts below the log end offset.
    #[error(
        "Unexpected offset in append to {dir}. First offset {first_offset} is less than the next offset {log_end_offset}."
    )]
    UnexpectedAppendOffset { dir: String, first_offset: i64, last_offset: i64, log_end_offset: i64 },
}

/// Why a read failed.
#[derive(Debug, Error)]
pub enum ReadError {
    /// OFFSET_OUT_OF_RANGE.
    #[error(
        "Received request for offset {offset}, but we only have log segments from {log_start_offset} up to {log_end_offset}."
    )]
    OutOfRange {
        offset: i64,
        /// First offset that can be read.
        log_start_offset: i64,
        /// The offset after the last record.
        log_end_offset: i64,
    },
    /// OFFSET_MOVED_TO_TIERED_STORAGE.
    #[error("offset {0} is in remote storage only")]
    Remote(i64),
    /// KAFKA_STORAGE_ERROR.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The bytes are not batches. The replica must not serve them.
    #[error("{path} is corrupt at position {position}: {reason}")]
    Corrupt {
        /// The segment's file.
        path: PathBuf,
        position: u64,
        reason: String,
    },
    /// This replica should have these offsets, and cannot serve them until it is repaired.
    #[error("offsets {} to {} of {dir} are missing or corrupt", offsets.start, offsets.end - 1)]
    Lost { dir: String, offsets: Range<i64> },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicated_error_has_the_same_scope() {
        for (code, impact) in [(24, Impact::None), (5, Impact::Directory), (2, Impact::Log), (28, Impact::Full)] {
            let error = StorageError::new("/logs", io::Error::from_raw_os_error(code));
            assert_eq!((error.impact(), error.duplicate().impact()), (impact, impact), "{code}");
            assert_eq!(error.passes(), [24, 28].contains(&code));
        }
        let of_a_sync = StorageError::Io { path: "/logs".into(), source: io::Error::from_raw_os_error(28) };
        assert!(!of_a_sync.passes(), "a failed sync must not be retried");
    }
}
