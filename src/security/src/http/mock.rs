//! An HTTP server on loopback for tests. It serves one request for each connection, until it is dropped.

use parking_lot::Mutex;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;

pub(crate) struct Mock {
    pub address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    /// `respond` gets a request's head and body. It returns the status, which headers may follow, and the body.
    pub(crate) fn new(
        host: IpAddr,
        tls: Option<Arc<rustls::ServerConfig>>,
        mut respond: impl FnMut(&str) -> (&'static str, String) + Send + 'static,
    ) -> io::Result<Mock> {
        let listener = TcpListener::bind((host, 0))?;
        let mock = Mock { address: listener.local_addr()?, requests: Arc::default() };
        let requests = Arc::downgrade(&mock.requests);
        std::thread::spawn(move || {
            while let (Ok((socket, _)), Some(requests)) = (listener.accept(), requests.upgrade()) {
                let respond = |request: String| {
                    requests.lock().push(request.clone());
                    drop(requests);
                    respond(&request)
                };
                // A client that does not trust the server hangs up.
                let _ = match tls.clone().map(|tls| rustls::ServerConnection::new(tls).unwrap()) {
                    Some(connection) => serve(rustls::StreamOwned::new(connection, socket), respond),
                    None => serve(socket, respond),
                };
            }
            // Keep the port bound, so that a lingering key refresh thread cannot reach another test's server.
            std::mem::forget(listener);
        });
        Ok(mock)
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        self.requests.lock().clone()
    }
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.requests = Arc::default();
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(stream: impl Read + Write, respond: impl FnOnce(String) -> (&'static str, String)) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut request = String::new();
    while !request.ends_with("\r\n\r\n") {
        if stream.read_line(&mut request)? == 0 {
            return Ok(());
        }
    }
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request)?;
    let (status, body) = respond(request);
    let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.get_mut().write_all(response.as_bytes())?;
    stream.get_mut().flush()
}
