//! Standard output of the console consumers: how much was written, how much of that was read, and whether somebody
//! still reads.

use std::io::stdout;
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_os::output;

/// A record in the output.
pub(super) struct Line {
    pub partition: Arc<TopicPartition>,
    pub offset: i64,
    /// How many bytes the output has up to its end.
    pub end: u64,
    /// Whether the formatter has failed on it.
    pub has_failed: bool,
}

/// Blocks. Returns how many bytes were written: all, unless it has failed.
pub(super) fn write(bytes: &[u8]) -> usize {
    output::write(stdout(), bytes)
}

pub(super) fn is_pipe() -> bool {
    output::is_pipe(stdout())
}

/// What is in the pipe. Precondition: [`is_pipe`].
pub(super) fn unread_bytes() -> u64 {
    output::unread_bytes(stdout())
}

/// Ends when the other end of a pipe, a socket or a terminal is closed. For a file it never does.
pub(super) async fn reader_has_gone() {
    let has_gone = tokio::task::spawn_blocking(|| output::wait_until_reader_has_gone(stdout())).await;
    if !has_gone.unwrap_or(false) {
        std::future::pending::<()>().await;
    }
}
