//! Outputs as file descriptors.

use crate::variant;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, fstat};
use rustix::io::{Errno, retry_on_intr};

pub use std::os::fd::AsFd as Output;

pub fn write(output: impl Output, bytes: &[u8]) -> usize {
    let mut size = 0;
    while size < bytes.len() {
        match rustix::io::write(&output, &bytes[size..]) {
            Ok(more @ 1..) => size += more,
            Err(Errno::INTR) => {}
            // Another process may have made a shared pipe or terminal non-blocking.
            Err(Errno::AGAIN) if events(&output, PollFlags::OUT, None) == PollFlags::OUT => {}
            Ok(0) | Err(_) => break,
        }
    }
    size
}

pub fn is_pipe(output: impl Output) -> bool {
    fstat(output).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
}

pub fn unread_bytes(output: impl Output) -> u64 {
    variant::unread_bytes(output.as_fd())
}

pub fn is_one_place(one: impl Output, other: impl Output) -> bool {
    let place = |output: &dyn Output| fstat(output.as_fd()).map(|stat| (stat.st_dev, stat.st_ino));
    matches!((place(&one), place(&other)), (Ok(one), Ok(other)) if one == other)
}

pub fn has_reader_gone(output: impl Output) -> bool {
    is_closed_within(output, Some(&Timespec::default()))
}

pub fn wait_until_reader_has_gone(output: impl Output) -> bool {
    is_closed_within(output, None)
}

fn is_closed_within(output: impl Output, timeout: Option<&Timespec>) -> bool {
    // Linux reports a hang-up without being asked. macOS does not.
    events(output, PollFlags::HUP, timeout).intersects(PollFlags::ERR | PollFlags::HUP)
}

fn events(output: impl Output, wanted: PollFlags, timeout: Option<&Timespec>) -> PollFlags {
    let mut watched = [PollFd::new(&output, wanted)];
    retry_on_intr(|| poll(&mut watched, timeout)).map_or(PollFlags::empty(), |_| watched[0].revents())
}
