//! Writes the console consumers' output, and detects how much of it was read and whether the reader has exited.

use std::io::stdout;
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_os::output;

/// A record in the output.
pub(super) struct Line {
    pub partition: Arc<TopicPartition>,
    pub offset: i64,
    /// The byte position in the output at which the record ends.
    pub end: u64,
    /// Whether the record could not be formatted.
    pub has_failed: bool,
}

/// Does a blocking write to standard output, and returns the number of bytes written. A short count means that the
/// write failed.
pub(super) fn write(bytes: &[u8]) -> usize {
    output::write(stdout(), bytes)
}

pub(super) fn is_pipe() -> bool {
    output::is_pipe(stdout())
}

/// Returns the number of bytes still in the pipe. Precondition: [`is_pipe`].
pub(super) fn unread_bytes() -> u64 {
    output::unread_bytes(stdout())
}

/// Completes when the other end of a pipe, socket or terminal is closed. It never completes for a file.
pub(super) async fn reader_has_gone() {
    let has_gone = tokio::task::spawn_blocking(|| output::wait_until_reader_has_gone(stdout())).await;
    if !has_gone.unwrap_or(false) {
        std::future::pending::<()>().await;
    }
}
