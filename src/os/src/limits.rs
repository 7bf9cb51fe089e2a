//! The limit of open files, and how near the process is to it.

use crate::system::limits as system;
use crate::system::socket::AsSocket;
use std::io;

/// Returns how many files the process may have open; `None` if there is no limit.
pub fn open_files_max() -> Option<u64> {
    system::open_files_max()
}

/// Raises [`open_files_max`] as far as the system allows.
pub fn raise_open_files_max() -> io::Result<()> {
    system::raise_open_files_max()
}

/// Returns the number of a descriptor. The lowest free one is allocated first, so a new one indicates how many are in
/// use. This holds only on systems with an [`open_files_max`].
pub fn descriptor_number(open: &impl AsSocket) -> u64 {
    system::descriptor_number(open)
}

/// Returns the number that the next descriptor would get; `None` if none is left. `open` is any open descriptor.
pub fn next_descriptor_number(open: &impl AsSocket) -> Option<u64> {
    system::next_descriptor_number(open)
}

/// Whether a call has failed because the process or the system has no descriptor or no memory left.
pub fn is_exhausted(error: &io::Error) -> bool {
    system::is_exhausted(error)
}
