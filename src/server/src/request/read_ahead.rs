//! Reads a segment ahead of a consumer or follower that is catching up from disk through `sendfile`.
//!
//! The kernel's readahead is shorter than a usual fetch, and restarts whenever the end of a range is tested for
//! being in the page cache. Without this module each range would wait for the disk, in small reads.
//!
//! Invariant: a connection reads no more ahead than it has sent from files. That bounds the wasted reads if the reader
//! seeks, or if pages are evicted before their use.

use crate::limits::disk_reads;
use ottla_disk::File;
use std::io;
use std::sync::Arc;
use tokio::task::JoinHandle;

const AHEAD_BYTES: usize = 6 << 20;
/// The size of one call. A longer one could make a slow disk look hung.
const PIECE_BYTES: usize = 1 << 20;
/// Limits what a reader may waste when it begins to seek after a long sequential read.
const CREDIT_MAX: usize = 64 << 20;

/// The readahead of one connection.
#[derive(Debug, Default)]
pub(super) struct ReadAhead {
    /// The bytes that may be read ahead.
    credit: usize,
    reading: Option<JoinHandle<io::Result<()>>>,
}

impl ReadAhead {
    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.credit = (self.credit + bytes).min(CREDIT_MAX);
    }

    /// Begins to read at `start`, where a range ends that was not in the page cache, unless the last such read is still
    /// running.
    pub(super) fn start(&mut self, file: &Arc<dyn File>, start: u64) {
        if self.credit >= AHEAD_BYTES && self.reading.as_ref().is_none_or(JoinHandle::is_finished) {
            self.credit -= AHEAD_BYTES;
            let file = Arc::clone(file);
            let mut pieces = (start..start + AHEAD_BYTES as u64).step_by(PIECE_BYTES);
            // An error is ignored here. The read of the range that needs these bytes reports it.
            self.reading = Some(disk_reads::spawn(move || pieces.try_for_each(|at| file.cache(at, PIECE_BYTES))));
        }
    }

    #[cfg(test)]
    pub(super) async fn finish(&mut self) {
        if let Some(reading) = self.reading.take() {
            reading.await.unwrap().unwrap();
        }
    }
}
