//! Passes the corruption that readers and the scrubber find to the log's owner.
//!
//! Readers and the scrubber record corruption in the segment ([`super::checked_ranges`]) and set a flag. The owner then
//! calls [`crate::log::Log::note_findings`], because only it changes lost offsets and files.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// Counters of a log's checks, for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckCounts {
    pub bytes: u64,
    /// The number of ranges of offsets that were found lost.
    pub losses: u64,
    /// The number of segments whose offset and time indexes, or whose index of aborted transactions, were rebuilt.
    pub rebuilt_indexes: u64,
}

/// The flags and counters of a log's checks, shared by the log and its snapshots.
#[derive(Debug, Default)]
pub(in crate::log) struct Findings {
    is_pending: AtomicBool,
    /// Whether a file of a segment seems to be missing or short.
    has_suspect_files: AtomicBool,
    bytes: AtomicU64,
    losses: AtomicU64,
    rebuilt_indexes: AtomicU64,
    pub sent: Mutex<Sent>,
}

impl Findings {
    pub(crate) fn set_pending(&self) {
        self.is_pending.store(true, Ordering::SeqCst);
    }

    pub(crate) fn suspect_files(&self) {
        self.has_suspect_files.store(true, Ordering::SeqCst);
        self.set_pending();
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.is_pending.load(Ordering::SeqCst)
    }

    pub(crate) fn take_pending(&self) -> bool {
        self.is_pending.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn take_suspect_files(&self) -> bool {
        self.has_suspect_files.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn take_counts(&self) -> CheckCounts {
        let [bytes, losses, rebuilt_indexes] =
            [&self.bytes, &self.losses, &self.rebuilt_indexes].map(|count| count.swap(0, Ordering::Relaxed));
        CheckCounts { bytes, losses, rebuilt_indexes }
    }

    pub(crate) fn count_bytes(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn count_loss(&self) {
        self.losses.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_rebuilt_index(&self) {
        self.rebuilt_indexes.fetch_add(1, Ordering::Relaxed);
    }
}

/// For each follower, the offset from which it was last sent bytes of a file.
pub(in crate::log) type Sent = BTreeMap<i32, (i64, Sending)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::log) enum Sending {
    /// The bytes were sent for the first time.
    First,
    /// The follower has fetched the same offset again, so the bytes may be corrupt.
    NeedsRecheck,
    /// The bytes have passed the recheck, and may be sent again.
    CheckedAgain,
}
