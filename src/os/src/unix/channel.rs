//! A local channel over a Unix socket.

use std::io;
use std::path::Path;

pub use tokio::net::{UnixListener as Listener, UnixStream as ClientStream, UnixStream as ServerStream};

/// The maximum length of a socket path on macOS. Linux allows four more bytes.
const SOCKET_PATH_MAX: usize = 103;

pub async fn connect(dir: &Path, name: &str) -> io::Result<ClientStream> {
    at_socket(dir, name, async |path| ClientStream::connect(path).await).await
}

pub async fn listen(dir: &Path, name: &str) -> io::Result<Listener> {
    at_socket(dir, name, async |path| Listener::bind(path)).await
}

/// Calls `open` with the socket's path. A path that is too long, as in Bazel's temporary directories, is made relative
/// by changing the working directory. Precondition: no other task uses the working directory.
async fn at_socket<T>(dir: &Path, name: &str, open: impl AsyncFnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let path = dir.join(name);
    if path.as_os_str().len() <= SOCKET_PATH_MAX {
        return open(&path).await;
    }
    let before = std::env::current_dir()?;
    std::env::set_current_dir(dir)?;
    let opened = open(Path::new(name)).await;
    std::env::set_current_dir(before)?;
    opened
}

pub async fn accept(listener: &mut Listener) -> io::Result<ServerStream> {
    Ok(listener.accept().await?.0)
}
