//! The limit of file descriptors.

use rustix::io::{Errno, fcntl_dupfd_cloexec};
use std::io;
use std::os::fd::{AsFd, AsRawFd};

pub use crate::variant::{open_files_max, raise_open_files_max};

pub fn descriptor_number(open: &impl AsFd) -> u64 {
    u64::from(open.as_fd().as_raw_fd().unsigned_abs())
}

pub fn next_descriptor_number(open: &impl AsFd) -> Option<u64> {
    fcntl_dupfd_cloexec(open, 0).ok().map(|copy| descriptor_number(&copy))
}

pub fn is_exhausted(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::NOMEM | Errno::NFILE | Errno::MFILE))
}
