//! Gives files on Windows the POSIX behaviour that the rest of Ottla relies on. All of it is portable code.
//!
//! [`Emulated`] provides that behaviour on top of a [`Volume`]. [`Strict`] is a volume for tests, which rejects whatever
//! Windows or Wine rejects. With `OTTLA_TEST_WINDOWS_FILES=1`, a build with debug assertions puts both on top of every
//! real and simulated disk.

mod claims;
mod emulated;
mod handles;
mod path_table;
mod strict;
#[cfg(test)]
mod tests;
mod tombstones;

pub(super) use emulated::Emulated;
pub(super) use strict::Strict;
pub(super) use tombstones::is_tombstone;

use super::{DirEntry, File, OpenMode, Storage};
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// Whether the tests run under the rules of Windows.
pub(super) fn is_under_test() -> bool {
    static IS_SET: LazyLock<bool> =
        LazyLock::new(|| std::env::var_os("OTTLA_TEST_WINDOWS_FILES").is_some_and(|value| value == "1"));
    cfg!(debug_assertions) && *IS_SET
}

/// A file system, with the additional operations that [`Emulated`] needs. A simulated disk does not count these, so a
/// test's numbered faults hit the same operations with and without the emulation.
pub(super) trait Volume: Storage {
    /// Returns the current attributes of a file or directory. Those in a listing may be stale.
    fn describe(&self, path: &Path) -> io::Result<DirEntry>;
    /// Whether two paths that differ only in case name the same file or directory.
    fn is_same(&self, first: &Path, second: &Path) -> bool;
    /// Opens a file again on behalf of an existing handle.
    fn reopen(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Makes the content of a closed file available under a second name.
    fn link(&self, path: &Path, tombstone: &Path) -> io::Result<()>;
    /// Removes a tombstone.
    fn discard(&self, tombstone: &Path) -> io::Result<()>;
    /// Waits before a retry.
    fn pause(&self, duration: Duration);
}
