//! Sends emulated signals. A process has a named event for each signal that it listens to (`signal_listener`).

use super::process_handle::ProcessHandle;
use super::{check, owned, wide};
use std::io;
use std::os::windows::io::AsRawHandle;
use windows_sys::Win32::System::Threading::{
    EVENT_MODIFY_STATE, OpenEventW, PROCESS_SUSPEND_RESUME, PROCESS_TERMINATE, SetEvent,
};

#[cfg(feature = "tokio")]
pub use super::signal_listener::{Listener, listen};

/// `MAXIMUM_SUSPEND_COUNT`.
const SUSPENSIONS_MAX: usize = 127;

/// A signal, with the number that it has on Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind(i32);

impl Kind {
    pub const HUP: Kind = Kind(1);
    pub const INT: Kind = Kind(2);
    pub const QUIT: Kind = Kind(3);
    pub const KILL: Kind = Kind(9);
    pub const TERM: Kind = Kind(15);
    pub const CONT: Kind = Kind(18);
    pub const STOP: Kind = Kind(19);

    pub fn from_named_raw(number: i32) -> Option<Kind> {
        [Kind::HUP, Kind::INT, Kind::QUIT, Kind::KILL, Kind::TERM, Kind::CONT, Kind::STOP]
            .into_iter()
            .find(|kind| kind.0 == number)
    }

    pub fn as_raw(self) -> i32 {
        self.0
    }

    fn exit_code(self) -> u32 {
        128 + self.0.cast_unsigned()
    }
}

pub fn that_ended(_: std::process::ExitStatus) -> Option<i32> {
    None
}

pub fn is_ignored(_: Kind) -> bool {
    false
}

/// A console sends its events to every attached process, even if all standard streams are redirected.
pub fn is_from_terminal(kind: Kind) -> bool {
    [Kind::INT, Kind::QUIT, Kind::HUP].contains(&kind)
}

/// Do not change the name: one release may stop another. It is global so that it is found from other logon sessions,
/// and includes the start time because process ids are reused.
pub(super) fn event_name(process: &ProcessHandle, kind: Kind) -> io::Result<Vec<u16>> {
    Ok(wide(format!(r"Global\ottla-{}-{}-signal-{}", process.id, process.start_time()?, kind.0)))
}

pub fn send(kind: Kind, process_id: u32) -> io::Result<()> {
    if process_id == 0 || i32::try_from(process_id).is_err() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let process = match ProcessHandle::open(process_id, PROCESS_TERMINATE | PROCESS_SUSPEND_RESUME) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let sent = match kind {
        Kind::KILL => process.terminate(kind.exit_code()),
        Kind::STOP => process.suspend(),
        // Windows counts suspensions, but one CONT must undo them all. Resuming a running process has no effect.
        Kind::CONT => (0..SUSPENSIONS_MAX).try_for_each(|_| process.resume()),
        _ => notify_or_terminate(&process, kind),
    };
    sent.or_else(|error| if process.has_exited() { Ok(()) } else { Err(error) })
}

fn notify_or_terminate(process: &ProcessHandle, kind: Kind) -> io::Result<()> {
    if notify(process, kind)? {
        return Ok(());
    }
    // A starting process could install its listener and create files between the check and its termination, so the
    // check is repeated while it is suspended.
    let is_suspended = process.id != std::process::id() && process.suspend().is_ok();
    let sent = match notify(process, kind) {
        Ok(false) => process.terminate(kind.exit_code()),
        notified => notified.map(drop),
    };
    if is_suspended {
        // This fails only if the process has been terminated.
        let _ = process.resume();
    }
    sent
}

/// Returns false if the process has no listener for the signal.
fn notify(process: &ProcessHandle, kind: Kind) -> io::Result<bool> {
    let name = event_name(process, kind)?;
    // SAFETY: the name ends with a zero, and the handle is new.
    match unsafe { owned(OpenEventW(EVENT_MODIFY_STATE, 0, name.as_ptr())) } {
        // SAFETY: the handle is open.
        Ok(event) => check(unsafe { SetEvent(event.as_raw_handle()) }).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::process::{Child, Command, Stdio};

    fn waiting_shell() -> Child {
        Command::new("cmd").arg("/d").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap()
    }

    #[test]
    fn a_process_without_a_listener_is_terminated() {
        for (kind, code) in [(Kind::TERM, 143), (Kind::KILL, 137)] {
            let mut child = waiting_shell();
            let _input = child.stdin.take();
            send(kind, child.id()).unwrap();
            assert_eq!(child.wait().unwrap().code(), Some(code));
            send(kind, child.id()).unwrap();
        }
    }

    #[test]
    fn one_cont_undoes_several_stops() {
        let mut child = waiting_shell();
        for kind in [Kind::CONT, Kind::STOP, Kind::STOP, Kind::CONT] {
            send(kind, child.id()).unwrap();
        }
        child.stdin.as_mut().unwrap().write_all(b"exit 7\r\n").unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(7));
    }
}
