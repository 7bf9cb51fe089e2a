//! Other processes: finding them by their command lines, and starting one that outlives this one.

use crate::system::process as system;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Whether this build can be the program of the container image, whose entry points rely on Unix paths and scripts.
pub const RUNS_IN_IMAGE: bool = cfg!(unix);

/// A process of this machine. It may have ended since it was listed.
#[derive(Debug)]
pub struct Process {
    pub id: u32,
    /// The arguments, starting with the name by which the program was called.
    pub command_line: Vec<String>,
}

/// Returns all processes that this user can see.
pub fn all() -> io::Result<Vec<Process>> {
    system::processes()
}

impl Process {
    /// Returns the path of the process's executable, without symbolic links. On macOS `std::env::current_exe` may be a
    /// link.
    pub fn program(&self) -> io::Result<PathBuf> {
        system::program_of(self.id)
    }

    /// Translates a `path` of that process into one that the caller can open. The process has its own working
    /// directory, and may be in a container.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        system::resolve_for(self.id, path)
    }
}

/// Returns the real user id of this process. It is 0 on Windows, which has no numeric ids.
pub fn user_id() -> u32 {
    system::user_id()
}

/// Starts this program as the tool `name`, so that neither Ctrl-C nor closing the terminal stops it. It writes to
/// `log`, and does not keep the caller's standard streams open.
pub fn spawn_daemon(name: &str, arguments: &[String], log: File) -> io::Result<()> {
    system::spawn_daemon(name, arguments, log)
}
