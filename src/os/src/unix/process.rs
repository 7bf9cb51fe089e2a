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
    as_daemon(&mut Command::new(std::env::current_exe()?), name)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
        .map(drop)
}

pub fn as_daemon<'a>(command: &'a mut Command, name: &str) -> &'a mut Command {
    command.arg0(name).process_group(0)
}
