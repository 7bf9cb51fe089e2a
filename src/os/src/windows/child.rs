//! Child processes, consoles and job objects.

use super::process_handle::ProcessHandle;
use super::{check, owned};
use std::io;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::os::windows::process::CommandExt;
use std::ptr::null;
use tokio::process::{Child, Command};
use windows_sys::Win32::System::JobObjects::{
    AssignProcessToJobObject, CreateJobObjectW, JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
    JOBOBJECT_EXTENDED_LIMIT_INFORMATION, JobObjectExtendedLimitInformation, SetInformationJobObject,
};
use windows_sys::Win32::System::Threading::{
    CREATE_SUSPENDED, DETACHED_PROCESS, PROCESS_SET_QUOTA, PROCESS_SUSPEND_RESUME, PROCESS_TERMINATE,
};

pub type Job = OwnedHandle;

/// A new process group would not be enough: it still receives Ctrl-Break, and ends with the console.
pub fn detach(command: &mut std::process::Command) -> &mut std::process::Command {
    command.creation_flags(DETACHED_PROCESS)
}

pub fn spawn_in_job(command: &mut Command, is_detached: bool) -> io::Result<(Child, Job)> {
    let job = new_job()?;
    // The child starts suspended, so that it cannot start a process before it is in the job.
    let mut child =
        command.creation_flags(CREATE_SUSPENDED | if is_detached { DETACHED_PROCESS } else { 0 }).spawn()?;
    if let Err(error) = assign_and_resume(&job, &child) {
        let _ = child.start_kill();
        return Err(error);
    }
    Ok((child, job))
}

/// Windows has no state to wait for: the call that emulates SIGSTOP suspends each thread itself.
pub fn has_stopped(_process_id: u32) -> io::Result<bool> {
    Ok(true)
}

fn new_job() -> io::Result<Job> {
    // SAFETY: both arguments are optional, and the handle is new.
    let job = unsafe { owned(CreateJobObjectW(null(), null())) }?;
    let mut limits = JOBOBJECT_EXTENDED_LIMIT_INFORMATION::default();
    limits.BasicLimitInformation.LimitFlags = JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE;
    let size = size_of_val(&limits) as u32;
    // SAFETY: `limits` has `size` bytes, and is the type of this class.
    check(unsafe {
        SetInformationJobObject(
            job.as_raw_handle(),
            JobObjectExtendedLimitInformation,
            (&raw const limits).cast(),
            size,
        )
    })?;
    Ok(job)
}

fn assign_and_resume(job: &Job, child: &Child) -> io::Result<()> {
    let id = child.id().ok_or(io::ErrorKind::NotFound)?;
    let process = ProcessHandle::open(id, PROCESS_SET_QUOTA | PROCESS_TERMINATE | PROCESS_SUSPEND_RESUME)?;
    // SAFETY: both handles are open.
    check(unsafe { AssignProcessToJobObject(job.as_raw_handle(), process.raw()) })?;
    process.resume()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Stdio;

    #[tokio::test]
    async fn a_child_runs_in_its_job_and_ends_with_it() {
        let (mut child, _job) = spawn_in_job(Command::new("cmd").args(["/d", "/c", "exit", "70000"]), true).unwrap();
        assert_eq!(child.wait().await.unwrap().code(), Some(70_000));
        let (mut child, job) =
            spawn_in_job(Command::new("cmd").stdin(Stdio::piped()).stdout(Stdio::null()), false).unwrap();
        let _input = child.stdin.take();
        assert!(child.try_wait().unwrap().is_none());
        drop(job);
        child.wait().await.unwrap();
    }
}
