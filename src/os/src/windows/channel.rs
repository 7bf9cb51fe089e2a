//! A local channel over a named pipe.
//!
//! The pipe's id is random and stored in a file. A name derived from the directory would depend on how its path is
//! spelled, and another user could take that name first.

use super::file::with_private_access;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::net::windows::named_pipe::{ClientOptions, ServerOptions};
use windows_sys::Win32::Foundation::ERROR_PIPE_BUSY;

pub use tokio::net::windows::named_pipe::{NamedPipeClient as ClientStream, NamedPipeServer as ServerStream};

/// A pipe has no backlog, so a client retries for this long until the server has accepted the previous one.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);
const BUSY_POLL: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub struct Listener {
    id: u64,
    /// The instance that the next client connects to.
    next: ServerStream,
}

pub async fn listen(dir: &Path, name: &str) -> io::Result<Listener> {
    let id = RandomState::new().hash_one(std::process::id());
    let next = instance(id, true)?;
    crate::file::create_private(&dir.join(name))?.write_all(&id.to_be_bytes())?;
    Ok(Listener { id, next })
}

pub async fn accept(listener: &mut Listener) -> io::Result<ServerStream> {
    listener.next.connect().await?;
    Ok(std::mem::replace(&mut listener.next, instance(listener.id, false)?))
}

pub async fn connect(dir: &Path, name: &str) -> io::Result<ClientStream> {
    let mut id = [0; 8];
    File::open(dir.join(name))?.read_exact(&mut id)?;
    let deadline = Instant::now() + BUSY_TIMEOUT;
    loop {
        match ClientOptions::new().open(pipe_name(u64::from_be_bytes(id))) {
            Err(error) if error.raw_os_error() == Some(ERROR_PIPE_BUSY.cast_signed()) && Instant::now() < deadline => {}
            opened => return opened,
        }
        tokio::time::sleep(BUSY_POLL).await;
    }
}

fn pipe_name(id: u64) -> String {
    format!(r"\\.\pipe\ottla-{id:016x}")
}

fn instance(id: u64, is_first: bool) -> io::Result<ServerStream> {
    let mut options = ServerOptions::new();
    options.first_pipe_instance(is_first).reject_remote_clients(true);
    // SAFETY: the attributes are valid during the call, which only reads them.
    with_private_access("", |access| unsafe {
        options.create_with_security_attributes_raw(pipe_name(id), std::ptr::from_ref(access).cast_mut().cast())
    })
}
