//! Child processes: whether Ctrl-C reaches them, whether they can outlive this process, and whether they have stopped.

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

/// Whether a child that was sent SIGSTOP has stopped with all its threads, or has exited. Sending the signal does not
/// wait for that, and the other threads continue until the one that received it is scheduled.
pub fn has_stopped(child: &Child) -> io::Result<bool> {
    child.id().map_or(Ok(true), system::has_stopped)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::signal::Signal;
    use std::time::{Duration, Instant};

    fn wait_until_stopped(child: &Child) {
        let deadline = Instant::now() + Duration::from_secs(120);
        while !has_stopped(child).unwrap() {
            assert!(Instant::now() < deadline, "the child does not stop");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    #[tokio::test]
    async fn a_stop_is_reported_until_the_child_continues_and_its_exit_status_is_kept() {
        let mut child = Command::new("sleep").arg("600").kill_on_drop(true).spawn().unwrap();
        let id = child.id().unwrap();
        assert!(!has_stopped(&child).unwrap());
        Signal::STOP.send_to(id).unwrap();
        wait_until_stopped(&child);
        assert!(has_stopped(&child).unwrap());
        Signal::CONT.send_to(id).unwrap();
        assert!(!has_stopped(&child).unwrap());
        Signal::KILL.send_to(id).unwrap();
        wait_until_stopped(&child);
        assert_eq!(Signal::that_ended(child.wait().await.unwrap()), Some(Signal::KILL.number()));
        assert!(has_stopped(&child).unwrap());
    }
}
