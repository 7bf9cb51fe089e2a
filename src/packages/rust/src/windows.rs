//! Processes and the console on Windows. The module `unix` has the same items.

use std::env;
use std::ffi::OsStr;
use std::io::{self, Read};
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

/// Returns the server and its outputs. A single pipe for both would need Rust 1.87.
pub(crate) fn spawn_server(mut command: Command) -> io::Result<(Child, Vec<Box<dyn Read + Send>>)> {
    command.env("OTTLA_STOP_WITH_STDIN", "1").stdin(Stdio::piped());
    let mut server = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let (stdout, stderr) = server.stdout.take().zip(server.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
    Ok((server, vec![Box::new(stdout), Box::new(stderr)]))
}

pub(crate) fn request_stop(server: &mut Child) {
    drop(server.stdin.take());
}
