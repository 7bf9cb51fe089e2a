//! Child processes and process groups.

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
