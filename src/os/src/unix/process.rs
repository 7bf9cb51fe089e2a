//! Finding processes, and starting a daemon.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

pub(crate) use crate::variant::{processes, program_of, resolve_for};

pub fn user_id() -> u32 {
    rustix::process::getuid().as_raw()
}

pub fn spawn_daemon(name: &str, arguments: &[String], log: File) -> io::Result<()> {
    Command::new(std::env::current_exe()?)
        .arg0(name)
        // With its own process group, neither Ctrl-C nor closing the terminal stops it.
        .process_group(0)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .map(drop)
}
