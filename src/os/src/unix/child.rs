//! Child processes and process groups.

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use std::io;
use std::os::unix::process::CommandExt;
use tokio::process::{Child, Command};

#[derive(Debug)]
pub struct Job;

pub fn detach(command: &mut std::process::Command) -> &mut std::process::Command {
    command.process_group(0)
}

pub fn spawn_in_job(command: &mut Command, is_detached: bool) -> io::Result<(Child, Job)> {
    if is_detached {
        detach(command.as_std_mut());
    }
    Ok((command.spawn()?, Job))
}

pub fn has_stopped(process_id: u32) -> io::Result<bool> {
    let pid = i32::try_from(process_id).ok().and_then(Pid::from_raw).ok_or(io::ErrorKind::InvalidInput)?;
    // NOWAIT leaves the state for later calls, and the exit status for tokio.
    let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    Ok(waitid(WaitId::Pid(pid), options)?.is_some())
}
