//! Processes and the console on Windows. The module `unix` has the same items.

use std::env;
use std::ffi::OsStr;
use std::os::windows::process::CommandExt;
use std::process::{Child, Command, Stdio};

pub(crate) const TERMINAL: &str = r"\\.\CONOUT$";
const CREATE_NO_WINDOW: u32 = 0x0800_0000;

/// A command with only the variables that the system needs.
pub(crate) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    // The SYSTEM account takes its temporary directory from SystemTemp. Sockets need SystemRoot.
    command.env_clear().envs(["TMP", "TEMP", "SystemTemp"].map(|name| (name, env::temp_dir())));
    command.envs(["PATH", "SystemRoot"].into_iter().filter_map(|name| Some((name, env::var_os(name)?))));
    // With a hidden console of its own, it opens no window and does not receive the test's Ctrl-C.
    command.creation_flags(CREATE_NO_WINDOW).stdin(Stdio::null());
    command
}

/// Makes the server obey [`request_stop`].
pub(crate) fn allow_stop(server: &mut Command) {
    server.env("OTTLA_STOP_WITH_STDIN", "1").stdin(Stdio::piped());
}

pub(crate) fn request_stop(server: &mut Child) {
    drop(server.stdin.take());
}
