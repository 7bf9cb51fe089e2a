//! A byte stream between processes of one user on this machine, found through a file in a directory.
//!
//! On Unix the file is a socket. On Windows it holds the id of a named pipe. The caller removes the file.
//! Precondition of [`connect`] and [`listen`]: no other task uses the working directory, which they may change briefly.

use crate::system::channel as system;
use std::io;
use std::path::Path;

pub use system::{ClientStream, ServerStream};

#[derive(Debug)]
pub struct Listener(system::Listener);

/// Creates the file `name` in `dir`. It must not exist.
pub async fn listen(dir: &Path, name: &str) -> io::Result<Listener> {
    system::listen(dir, name).await.map(Listener)
}

pub async fn connect(dir: &Path, name: &str) -> io::Result<ClientStream> {
    system::connect(dir, name).await
}

impl Listener {
    /// Waits for the next client. This is cancel safe.
    pub async fn accept(&mut self) -> io::Result<ServerStream> {
        system::accept(&mut self.0).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test]
    async fn a_response_is_readable_after_the_server_has_closed() {
        let dir = tempfile::tempdir().unwrap();
        assert!(connect(dir.path(), "c").await.is_err());
        let mut listener = listen(dir.path(), "c").await.unwrap();
        // A client that leaves at once must not break the listener.
        drop(connect(dir.path(), "c").await.unwrap());
        drop(listener.accept().await.unwrap());
        let mut client = connect(dir.path(), "c").await.unwrap();
        client.write_u8(7).await.unwrap();
        let mut server = listener.accept().await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 7);
        server.write_all(b"ok").await.unwrap();
        drop(server);
        let mut response = String::new();
        client.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "ok");
    }
}
