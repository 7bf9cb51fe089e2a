//! Processes and the terminal on Linux and macOS. The module `windows` has the same items.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

pub(crate) const TERMINAL: &str = "/dev/tty";

/// A command with only the variables that the system needs.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("TMPDIR", std::env::temp_dir()).envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    // In a process group of its own it can still clean up when that of the test is killed.
    command.process_group(0).stdin(Stdio::null());
    command
}

/// A signal stops the server, which needs no preparation.
pub(crate) fn allow_stop(_server: &mut Command) {}

pub(crate) fn request_stop(server: &mut Child) {
    // The standard library sends only SIGKILL, after which the data would stay.
    let _ = command("/bin/sh").args(["-c", r#"kill -TERM "$0""#, &server.id().to_string()]).status();
}
