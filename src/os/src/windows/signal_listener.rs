//! Receives emulated signals, from the console and through named events. Each event has a thread that waits for it.

use super::process_handle::ProcessHandle;
use super::signal::{Kind, event_name};
use super::{check, owned};
use std::io;
use std::os::windows::io::{AsRawHandle, OwnedHandle};
use std::sync::{Mutex, PoisonError};
use tokio::sync::watch;
use windows_sys::Win32::Foundation::{ERROR_ALREADY_EXISTS, GetLastError, SetLastError, WAIT_OBJECT_0};
use windows_sys::Win32::System::Console::{
    CTRL_BREAK_EVENT, CTRL_C_EVENT, CTRL_CLOSE_EVENT, CTRL_SHUTDOWN_EVENT, SetConsoleCtrlHandler,
};
use windows_sys::Win32::System::Threading::{CreateEventW, INFINITE, WaitForSingleObject};
use windows_sys::core::BOOL;

/// As on Unix, a signal stays handled after its listeners are dropped.
static HANDLED: Mutex<Vec<(Kind, watch::Sender<()>)>> = Mutex::new(Vec::new());

#[derive(Debug)]
pub struct Listener(watch::Receiver<()>);

impl Listener {
    pub async fn recv(&mut self) {
        // The sender is never dropped.
        let _ = self.0.changed().await;
    }
}

pub fn listen(kind: Kind) -> io::Result<Listener> {
    let mut handled = HANDLED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, sender)) = handled.iter().find(|(known, _)| *known == kind) {
        return Ok(Listener(sender.subscribe()));
    }
    if handled.is_empty() {
        // SAFETY: the handler may run on any thread at any time.
        check(unsafe { SetConsoleCtrlHandler(Some(on_console_event), 1) })?;
    }
    let event = create_event(kind)?;
    std::thread::Builder::new().name("signal".to_owned()).spawn(move || {
        // SAFETY: this thread owns the handle.
        while unsafe { WaitForSingleObject(event.as_raw_handle(), INFINITE) } == WAIT_OBJECT_0 {
            deliver(kind);
        }
    })?;
    let (sender, receiver) = watch::channel(());
    handled.push((kind, sender));
    Ok(Listener(receiver))
}

/// Fails if the event exists. Any user can work out its name, and whoever creates it decides who may set it.
fn create_event(kind: Kind) -> io::Result<OwnedHandle> {
    let name = event_name(&ProcessHandle::current()?, kind)?;
    // SAFETY: the name ends with a zero, and the handle is new.
    let (event, status) = unsafe {
        SetLastError(0);
        (owned(CreateEventW(std::ptr::null(), 0, 0, name.as_ptr()))?, GetLastError())
    };
    if status == ERROR_ALREADY_EXISTS {
        let text = format!("another process has created the event for signal {} of this process", kind.as_raw());
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
    }
    Ok(event)
}

/// Returns false if the signal is not handled.
fn deliver(kind: Kind) -> bool {
    let handled = HANDLED.lock().unwrap_or_else(PoisonError::into_inner);
    let Some((_, sender)) = handled.iter().find(|(known, _)| *known == kind) else { return false };
    sender.send_replace(());
    true
}

extern "system" fn on_console_event(event: u32) -> BOOL {
    BOOL::from(match event {
        CTRL_C_EVENT => deliver(Kind::INT),
        // Ctrl-Break is the only event that a program can send to one process group, so it is a usual request to stop.
        CTRL_BREAK_EVENT => deliver(Kind::QUIT) || deliver(Kind::INT),
        // Windows terminates the process when this handler returns, or else after about five seconds.
        CTRL_CLOSE_EVENT | CTRL_SHUTDOWN_EVENT if deliver(Kind::HUP) || deliver(Kind::TERM) => loop {
            std::thread::park();
        },
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_event_is_rejected() {
        let _event = create_event(Kind::CONT).unwrap();
        assert_eq!(create_event(Kind::CONT).unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    }

    #[tokio::test]
    async fn named_events_and_console_events_reach_a_listener() {
        let mut listener = listen(Kind::INT).unwrap();
        super::super::signal::send(Kind::INT, std::process::id()).unwrap();
        listener.recv().await;
        for event in [CTRL_C_EVENT, CTRL_BREAK_EVENT] {
            assert!(!listener.0.has_changed().unwrap());
            assert_eq!(on_console_event(event), 1);
            listener.recv().await;
        }
    }
}
