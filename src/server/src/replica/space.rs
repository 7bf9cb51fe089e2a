//! The free space of one log directory, as its writers see it. [`ottla_storage::log_dirs::space`] decides.
//!
//! Shared by the partitions in the directory. An append takes its bytes from a credit, and measures the volume only
//! when that is used up or old. Nothing is measured while nothing is written, unless the directory is low on space or
//! full: then `boot/space.rs` does it.

use super::blocking::DiskMutex;
use ottla_config::LOG_DIR_MARGIN;
use ottla_disk::Storage;
use ottla_storage::log_dirs::Outcome;
use ottla_storage::log_dirs::space::{Admission, MEASUREMENT_MS_MAX, Volume};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use tokio::sync::watch;
use tracing::{error, info};

#[derive(Debug)]
pub struct DirSpace {
    storage: Arc<dyn Storage>,
    path: PathBuf,
    /// How many log directories the node has. They may all be on this volume.
    directories: usize,
    /// The configured margin, if any.
    margin_bytes: Option<u64>,
    /// Whether a write has failed for lack of space. If so, all appends are rejected.
    is_full: AtomicBool,
    is_short: AtomicBool,
    is_offline: AtomicBool,
    credit_bytes: AtomicI64,
    credit_ends_mono_ms: AtomicU64,
    /// Held during a measurement, so that an older one cannot overtake a later one.
    measuring: DiskMutex<()>,
    /// Notified when the directory becomes low on space, and when it recovers.
    changes: watch::Sender<u64>,
}

impl DirSpace {
    /// The volume is not measured until the first append.
    pub(crate) fn new(
        storage: Arc<dyn Storage>,
        path: PathBuf,
        directories: usize,
        margin_bytes: Option<u64>,
        changes: watch::Sender<u64>,
    ) -> DirSpace {
        DirSpace {
            storage,
            path,
            directories,
            margin_bytes,
            is_full: AtomicBool::new(false),
            is_short: AtomicBool::new(false),
            is_offline: AtomicBool::new(false),
            credit_bytes: AtomicI64::new(0),
            credit_ends_mono_ms: AtomicU64::new(0),
            measuring: DiskMutex::new(()),
            changes,
        }
    }

    /// Whether all appends are rejected.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Acquire)
    }

    /// Records that the directory has become full or gone offline. An offline directory does not count as waiting for
    /// space.
    pub(super) fn on_failure(&self, outcome: Outcome) {
        self.is_full.store(outcome == Outcome::BecameFull, Ordering::Release);
        self.is_offline.fetch_or(outcome == Outcome::WentOffline, Ordering::Release);
    }

    /// Records that the directory is no longer full. It may still be low on space.
    pub(super) fn on_space_available(&self) {
        self.measure();
        self.is_full.store(false, Ordering::Release);
    }

    /// Whether users' records are rejected because the volume is down to its margin.
    pub(crate) fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Acquire) && !self.is_offline.load(Ordering::Acquire)
    }

    /// Whether the directory is low on space or full.
    pub fn is_short_of_space(&self) -> bool {
        self.is_short() || self.is_full()
    }

    /// Counts `bytes` that are about to be appended. False if they would reach into the margin.
    pub(crate) fn charge(&self, bytes: usize, mono_ms: u64) -> bool {
        if self.is_short() {
            return false;
        }
        let charged = i64::try_from(bytes).unwrap_or(i64::MAX);
        if self.credit_bytes.fetch_sub(charged, Ordering::Relaxed) >= charged
            && mono_ms < self.credit_ends_mono_ms.load(Ordering::Relaxed)
        {
            return true;
        }
        self.credit_ends_mono_ms.store(mono_ms.saturating_add(MEASUREMENT_MS_MAX), Ordering::Relaxed);
        self.measure_for(bytes as u64).0.fits
    }

    /// Whether a move or a repair may copy `bytes` into the directory. This measures the volume.
    pub(crate) fn admits_copy(&self, bytes: u64) -> bool {
        !self.is_short_of_space() && self.measure().is_none_or(|volume| volume.admits_copy(bytes))
    }

    /// As [`Self::admits_copy`]. The repair of an internal topic may also use half of what is left of the margin.
    pub(crate) fn admits_repair(&self, bytes: u64, may_use_margin: bool) -> bool {
        self.admits_copy(bytes) || may_use_margin && self.measure().is_none_or(|it| it.usable_bytes / 2 >= bytes)
    }

    /// Whether the compaction of a user's topic may continue. This measures the volume.
    pub(crate) fn admits_compaction(&self) -> bool {
        self.measure().is_none_or(|volume| volume.admits_compaction(self.is_short()))
    }

    /// Measures the volume, and renews the credit. `None` if its size is not known.
    pub fn measure(&self) -> Option<Volume> {
        self.measure_for(0).1
    }

    fn measure_for(&self, bytes: u64) -> (Admission, Option<Volume>) {
        let _alone = self.measuring.lock();
        // Some file systems in user space report zeros.
        let space = self.storage.space(&self.path).ok().filter(|space| space.total_bytes > 0);
        let space = space.map(|space| Volume::of(space, self.margin_bytes));
        let was_short = self.is_short();
        let admission =
            space.map_or(Admission::UNMEASURED, |space| Admission::of(space, was_short, bytes, self.directories));
        self.credit_bytes.store(i64::try_from(admission.credit_bytes).unwrap_or(0), Ordering::Relaxed);
        if admission.is_short != was_short {
            self.is_short.store(admission.is_short, Ordering::Release);
            self.changes.send_modify(|n| *n += 1);
            self.log_change(space.filter(|_| admission.is_short));
        }
        (admission, space)
    }

    fn log_change(&self, short: Option<Volume>) {
        let path = self.path.display();
        match short {
            Some(space) => error!(
                target: "kafka.server.LogDirFailureChannel",
                "Log directory {path} is full, apart from {} bytes for metadata and internal topics: other topics are \
                 read-only until {} bytes are free. Free disk space on that volume, lower retention, delete topics \
                 or records, or restart with a smaller {LOG_DIR_MARGIN} than {}",
                space.usable_bytes,
                space.resume_bytes(),
                space.margin_bytes
            ),
            None => info!(
                target: "kafka.server.LogDirFailureChannel",
                "Log directory {path} has enough free space again: all topics accept writes"
            ),
        }
    }
}
