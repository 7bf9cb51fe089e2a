//! Other processes: finding them by their command lines, and starting one that outlives this one.

use crate::variant;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A process of this machine. It may have ended since it was listed.
#[derive(Debug)]
pub struct Process {
    pub id: u32,
    /// Begins with the name by which the program was called.
    pub command_line: Vec<String>,
}

/// All processes that this user can see.
pub fn all() -> io::Result<Vec<Process>> {
    variant::processes()
}

impl Process {
    /// The file of its program, without symbolic links. On macOS `std::env::current_exe` may be a link.
    pub fn program(&self) -> io::Result<PathBuf> {
        variant::program_of(self.id)
    }

    /// Where this process finds the file that the other one calls `path`. That one has a working directory of its own,
    /// and may be in a container.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        variant::resolve_for(self.id, path)
    }
}

/// The user that this process runs for.
pub fn user_id() -> u32 {
    rustix::process::getuid().as_raw()
}

/// Has `command` run under `name`, in a process group of its own: neither Ctrl-C nor the end of the terminal reach it.
pub fn as_daemon<'a>(command: &'a mut Command, name: &str) -> &'a mut Command {
    command.arg0(name).process_group(0)
}
