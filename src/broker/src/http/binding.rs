//! Binds the sockets of an HTTP port, and accepts connections on them.
//!
//! A host means the same as in Kafka's `listeners`: `0.0.0.0` covers IPv4 and IPv6, and a name covers all its addresses.

use super::guard::Hosts;
use hyper::server::conn::http1;
use ottla_config::address::port_with_optional_host;
use ottla_config::host_and_port;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_os::socket::{SocketOptions, connectable, is_port_taken, listen};
use ottla_server::network::listeners::{bind_addresses, bind_host};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

const OPTIONS: SocketOptions = SocketOptions { backlog: 1024, receive_buffer_bytes: None };
/// The number of retries for port 0. The port that the system picks for the first address may be in use on another.
const FREE_PORT_RETRIES: usize = 8;
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const HEAD_BYTES_MAX: usize = 16 << 10;

/// A port that is bound, but does not accept connections yet.
#[derive(Debug)]
pub struct Bound {
    pub sockets: Vec<std::net::TcpListener>,
    /// The address for the log. `0.0.0.0` stays as it was configured, although its socket is dual-stack.
    pub address: SocketAddr,
    /// The names under which a browser may open the port.
    pub hosts: Hosts,
    /// The URL by which this machine reaches the port.
    pub url: String,
}

/// Why an HTTP port cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    #[error("{what} ({set_by}) is {address:?}, but must be PORT or HOST:PORT, with a port from 0 to 65535")]
    InvalidAddress { what: String, set_by: String, address: String },
    #[error("{what} cannot bind to {address}: {source}")]
    Io { what: String, address: String, source: io::Error },
}

/// Binds `PORT` on loopback, or `HOST:PORT`. For error messages, `what` names the port and `set_by` names its options.
pub fn bind(address: &str, what: &str, set_by: &str) -> Result<Bound, BindError> {
    let Some((given_host, port)) = port_with_optional_host(address) else {
        return Err(BindError::InvalidAddress { what: what.into(), set_by: set_by.into(), address: address.into() });
    };
    let host = given_host.as_deref().unwrap_or("127.0.0.1");
    let bound = || {
        let sockets = bind_sockets(given_host.as_deref(), port).or_else(|error| {
            let Some((address, socket)) = bind_one(host, port, &error) else { return Err(error) };
            tracing::warn!("Cannot bind every address of {what}: {error}. It listens only on {address}.");
            Ok(vec![socket])
        })?;
        let mut address = sockets.first().ok_or(io::ErrorKind::AddrNotAvailable)?.local_addr()?;
        if let Ok(ip) = host.parse() {
            address.set_ip(ip);
        }
        io::Result::Ok(Bound {
            sockets,
            address,
            hosts: Hosts::new(host),
            url: format!("http://{}", connectable(address)),
        })
    };
    bound().map_err(|error| BindError::Io {
        what: what.into(),
        address: host_and_port(host, port),
        source: with_remedy(error, set_by),
    })
}

/// Adds to the error about a port in use how to change that port.
fn with_remedy(error: io::Error, set_by: &str) -> io::Error {
    if !is_port_taken(&error) {
        return error;
    }
    let options = set_by.replace(", ", " or ");
    io::Error::new(
        error.kind(),
        format!("{error}. Stop the program that uses the port, or choose another with {options}."),
    )
}

/// Binds all addresses of `host`. Without a host, it binds both loopback addresses without using the resolver.
fn bind_sockets(host: Option<&str>, port: u16) -> io::Result<Vec<std::net::TcpListener>> {
    let attempt = || match host {
        Some(host) => bind_host(Some(host), port, OPTIONS),
        None => bind_addresses(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()], OPTIONS),
    };
    for _ in 0..FREE_PORT_RETRIES {
        match attempt() {
            Err(error) if port == 0 && is_port_taken(&error) => {}
            result => return result,
        }
    }
    attempt()
}

/// Binds a single address of `host`, after binding all of them has failed with `error`.
///
/// A node thus starts even if another program has the port on IPv6. A port in use on IPv4 is still an error.
fn bind_one(host: &str, port: u16, error: &io::Error) -> Option<(SocketAddr, std::net::TcpListener)> {
    let addresses = (host, port).to_socket_addrs().ok()?;
    let socket = addresses
        .filter(|address| address.is_ipv4() || !is_port_taken(error))
        .find_map(|address| listen(address, OPTIONS).ok())?;
    Some((socket.local_addr().ok()?, socket))
}

/// Returns the HTTP settings of a port that serves one request for each connection.
pub(super) fn single_request() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).half_close(true).title_case_headers(true).header_read_timeout(None);
    builder.max_buf_size(HEAD_BYTES_MAX);
    builder
}

#[derive(Debug)]
pub(super) struct Connection {
    pub local: SocketAddr,
    pub peer: SocketAddr,
    /// Whether a request is in progress that an eviction should spare.
    pub is_busy: AtomicBool,
}

/// What a new connection does if a port is at its limit, and all its connections are busy.
#[derive(Debug, PartialEq)]
pub(super) enum AllBusy {
    /// For a port with probes, whose failure would restart the node.
    EvictOldest,
    CloseNew,
}

/// Accepts connections on all sockets of a port, so that they share one connection limit.
#[derive(Debug)]
pub(super) struct Acceptor(Vec<TcpListener>);

impl Acceptor {
    /// Registers the sockets with the current runtime.
    pub(super) fn new(sockets: Vec<std::net::TcpListener>) -> io::Result<Acceptor> {
        sockets.into_iter().map(TcpListener::from_std).collect::<io::Result<_>>().map(Acceptor)
    }

    /// Runs `serve` in a task for each connection. At the limit, a new connection evicts the oldest that is not busy, so
    /// that idle peers cannot lock others out.
    pub(super) async fn serve_each<F>(
        mut self,
        connections_max: usize,
        all_busy: AllBusy,
        serve: impl Fn(TcpStream, Arc<Connection>) -> F,
    ) where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let mut open: Vec<(Arc<Connection>, JoinHandle<_>)> = Vec::new();
        loop {
            let Ok((stream, peer)) = self.accept().await else {
                time::sleep(ACCEPT_BACKOFF).await;
                continue;
            };
            let Ok(local) = stream.set_nodelay(true).and_then(|()| stream.local_addr()) else { continue };
            open.retain(|(_, task)| !task.is_finished());
            if open.len() == connections_max {
                let idle = open.iter().position(|(connection, _)| !connection.is_busy.load(Ordering::Relaxed));
                let Some(evicted) = idle.or((all_busy == AllBusy::EvictOldest).then_some(0)) else { continue };
                open.remove(evicted).1.abort();
            }
            let connection = Arc::new(Connection { local, peer, is_busy: AtomicBool::new(false) });
            open.push((Arc::clone(&connection), tokio::spawn(boxed(serve(stream, connection)))));
        }
    }

    /// Serves a port whose requests are answered at once. `serve` also gets the local address.
    pub(super) async fn serve_briefly<F>(self, serve: impl Fn(TcpStream, SocketAddr) -> F)
    where
        F: Future<Output = io::Result<()>> + Send + 'static,
    {
        const CONNECTIONS_MAX: usize = 64;
        const CONNECTION_TIME_MAX: Duration = Duration::from_secs(30);

        self.serve_each(CONNECTIONS_MAX, AllBusy::EvictOldest, move |stream, connection| {
            let serving = serve(stream, connection.local);
            async move { time::timeout(CONNECTION_TIME_MAX, serving).await }
        })
        .await;
    }

    /// Returns the next connection and its peer. An IPv4 peer of a dual-stack socket gets its IPv4 address.
    async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        // The sockets take turns in being polled first, so that a busy one cannot starve the others.
        if let Some(last) = self.0.pop() {
            self.0.insert(0, last);
        }
        let accepting = std::future::poll_fn(|context| {
            self.0.iter().map(|socket| socket.poll_accept(context)).find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        let (stream, peer) = accepting.await?;
        Ok((stream, SocketAddr::new(peer.ip().to_canonical(), peer.port())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_accepts_both_address_families_and_keeps_its_ipv4_url() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        let _entered = runtime.enter();
        for (given, logged) in [("0", "127.0.0.1"), ("localhost:0", "127.0.0.1"), ("0.0.0.0:0", "0.0.0.0")] {
            let Bound { sockets, address, url, .. } = bind(given, "the port", "--port").unwrap();
            assert_eq!(address.ip().to_string(), logged);
            assert_eq!(url, format!("http://127.0.0.1:{}", address.port()));
            let mut acceptor = Acceptor::new(sockets).unwrap();
            // A container may have no IPv6.
            for host in ["127.0.0.1", "::1"].into_iter().filter(|host| std::net::TcpListener::bind((*host, 0)).is_ok())
            {
                let client = std::net::TcpStream::connect((host, address.port())).unwrap();
                let (_, peer) = runtime.block_on(acceptor.accept()).unwrap();
                assert_eq!(peer, client.local_addr().unwrap(), "{given}");
            }
        }
    }

    #[test]
    fn a_full_port_evicts_an_idle_connection_before_a_busy_one() {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

        /// Echoes each byte. A 1 makes the connection busy.
        async fn echo(mut stream: TcpStream, connection: Arc<Connection>) -> io::Result<()> {
            loop {
                let byte = stream.read_u8().await?;
                connection.is_busy.fetch_or(byte == 1, Ordering::Relaxed);
                stream.write_u8(byte).await?;
            }
        }
        async fn is_served(stream: &mut TcpStream, byte: u8) -> bool {
            stream.write_u8(byte).await.is_ok() && stream.read_u8().await.is_ok()
        }

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        for (all_busy, first_bytes, expected) in [
            (AllBusy::EvictOldest, [0, 0, 0], [false, true, true]),
            (AllBusy::EvictOldest, [1, 0, 0], [true, false, true]),
            (AllBusy::EvictOldest, [1, 1, 0], [false, true, true]),
            (AllBusy::CloseNew, [1, 0, 0], [true, false, true]),
            (AllBusy::CloseNew, [1, 1, 0], [true, true, false]),
        ] {
            runtime.block_on(async {
                let Bound { sockets, address, .. } = bind("127.0.0.1:0", "the port", "--port").unwrap();
                tokio::spawn(Acceptor::new(sockets).unwrap().serve_each(2, all_busy, echo));
                let mut streams = Vec::new();
                for byte in first_bytes {
                    let mut stream = TcpStream::connect(address).await.unwrap();
                    is_served(&mut stream, byte).await;
                    streams.push(stream);
                }
                for (stream, expected) in streams.iter_mut().zip(expected) {
                    assert_eq!(is_served(stream, 0).await, expected, "{first_bytes:?}");
                }
            });
        }
    }

    #[test]
    fn a_port_in_use_is_an_error_only_on_ipv4() {
        for host in ["", "localhost:"] {
            let mut other = bind("0", "the port", "--port").unwrap();
            let given = format!("{host}{}", other.address.port());
            assert!(bind(&given, "the port", "--port").is_err(), "{given}");
            other.sockets.retain(|socket| socket.local_addr().unwrap().is_ipv6());
            assert_eq!(bind(&given, "the port", "--port").unwrap().url, other.url);
        }
    }

    #[test]
    fn a_bare_port_stays_on_loopback_and_an_ip_address_binds_only_itself() {
        let ips = |given| {
            let sockets = bind(given, "the port", "--port").unwrap().sockets;
            Vec::from_iter(sockets.iter().map(|socket| socket.local_addr().unwrap().ip()))
        };
        assert!(ips("0").iter().all(std::net::IpAddr::is_loopback));
        assert_eq!(ips("127.0.0.1:0"), [Ipv4Addr::LOCALHOST]);
    }
}
