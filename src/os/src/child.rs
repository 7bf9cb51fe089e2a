//! Child processes: whether Ctrl-C reaches them, and whether they can outlive this process.

use crate::system::child as system;
use std::io;
use tokio::process::{Child, Command};

/// Whether a child receives the signals of this process's terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Terminal {
    Shared,
    /// As after [`detach`].
    Detached,
}

/// Keeps the terminal's signals from the child, whose standard streams must all be redirected. It gets its own process
/// group on Unix, and no console on Windows.
pub fn detach(command: &mut std::process::Command) -> &mut std::process::Command {
    system::detach(command)
}

/// On Windows, kills a child and all its descendants when it is dropped, or when this process ends in any way. Unix has
/// no equivalent, so it does nothing there.
#[derive(Debug)]
pub struct Job {
    _job: system::Job,
}

/// Starts `command` in a new [`Job`].
pub fn spawn_in_job(command: &mut Command, terminal: Terminal) -> io::Result<(Child, Job)> {
    let (child, job) = system::spawn_in_job(command, terminal == Terminal::Detached)?;
    Ok((child, Job { _job: job }))
}
