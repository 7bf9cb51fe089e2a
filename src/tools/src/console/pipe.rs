//! Standard output of the console consumers: how much was written, how much of that was read, and whether somebody
//! still reads.

use std::io::stdout;
use std::sync::Arc;

use ottla_client::TopicPartition;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{FileType, fstat};
use rustix::io::{Errno, ioctl_fionread, retry_on_intr};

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
    let mut size = 0;
    while size < bytes.len() {
        match rustix::io::write(stdout(), &bytes[size..]) {
            Ok(more @ 1..) => size += more,
            Err(Errno::INTR) => {}
            // Another process may have made a shared pipe or terminal non-blocking.
            Err(Errno::AGAIN) if wait_for(PollFlags::OUT) == PollFlags::OUT => {}
            Ok(0) | Err(_) => break,
        }
    }
    size
}

pub(super) fn is_pipe() -> bool {
    fstat(stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
}

/// What is in the pipe. Precondition: [`is_pipe`].
pub(super) fn unread_bytes() -> u64 {
    ioctl_fionread(stdout()).unwrap_or(0)
}

/// Ends when the other end of a pipe, a socket or a terminal is closed. For a file it never does.
pub(super) async fn reader_has_gone() {
    let events = tokio::task::spawn_blocking(|| wait_for(PollFlags::empty())).await;
    if !events.is_ok_and(|events| events.intersects(PollFlags::ERR | PollFlags::HUP)) {
        std::future::pending::<()>().await;
    }
}

/// Blocks. Errors and hang-ups are reported without being asked for.
fn wait_for(events: PollFlags) -> PollFlags {
    let stdout = stdout();
    let mut watched = [PollFd::new(&stdout, events)];
    retry_on_intr(|| poll(&mut watched, None)).map_or(PollFlags::empty(), |_| watched[0].revents())
}
