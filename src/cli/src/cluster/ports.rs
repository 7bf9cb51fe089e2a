//! Free ports for the nodes of a development cluster, which keep them through restarts.
//!
//! A port is unused while its node is being formatted, is starting or is down, so another cluster could pick it. To
//! prevent that, this process keeps a socket bound to the port without listening. Connections are refused and other
//! clusters skip the port, but the node can listen on it because both sockets set `SO_REUSEADDR`.

use ottla_base::rng::Rng;
use ottla_os::socket::{REUSES_ADDRESSES, check_overlap, is_port_taken};
use ottla_server::network::listeners::ADDRESS_IN_USE;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::ops::Range;
use tokio::net::TcpSocket;

/// Keeps other clusters from picking a port until it is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    pub port: u16,
    /// Whether a node can listen on the port meanwhile. If not, as on macOS and Windows, drop this before the node
    /// starts.
    pub is_shared: bool,
    _socket: TcpSocket,
}

pub(super) fn free_ports(host: &str, count: u16) -> io::Result<Vec<Reservation>> {
    // Stay below the ephemeral port range. Otherwise a client that keeps reconnecting to a stopped node could be
    // assigned the node's port, connect to itself, and block the node's restart.
    let end = ottla_os::socket::ephemeral_port_min();
    let span = u64::from(end.max(12_000) - 10_000);
    let (mut rng, mut found) = (Rng::from_entropy(), Vec::new());
    while found.len() < usize::from(count) {
        match reserve(host, 10_000 + u16::try_from(rng.below(span)).unwrap_or(0)) {
            Ok(reservation) => found.push(reservation),
            Err(error) if is_port_taken(&error) => {}
            Err(error) => return Err(io::Error::other(format!("cannot reserve a port on {host}: {error}"))),
        }
    }
    Ok(found)
}

/// Returns the ports of `--port`, unless one is taken. A node would notice that too, but only after the cluster's
/// directory has stored the controllers' ports, which another `--port` does not move.
pub(super) fn consecutive_ports(ports: Range<u16>) -> io::Result<Vec<u16>> {
    let is_taken = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_err_and(|error| is_port_taken(&error));
    let Some(taken) = ports.clone().find(is_taken) else { return Ok(ports.collect()) };
    Err(io::Error::other(format!(
        "Socket server failed to bind to localhost:{taken}: {ADDRESS_IN_USE}. The cluster needs the ports {} to {}. \
         Stop the program that uses the port, choose another first port with --port, or omit --port.",
        ports.start,
        ports.end - 1
    )))
}

fn reserve(host: &str, port: u16) -> io::Result<Reservation> {
    // A node uses the first address of the host that can be bound.
    // The error is wrapped so that it is not taken for a port in use, which would be retried for ever.
    let mut address = TcpListener::bind((host, 0)).map_err(io::Error::other)?.local_addr()?;
    address.set_port(port);
    check_overlap(address)?;
    // Only a socket without SO_REUSEADDR conflicts with another reservation.
    socket_for(address)?.bind(address)?;
    let socket = socket_for(address)?;
    socket.set_reuseaddr(REUSES_ADDRESSES)?;
    socket.bind(address)?;
    Ok(Reservation { port, is_shared: REUSES_ADDRESSES && TcpListener::bind(address).is_ok(), _socket: socket })
}

fn socket_for(address: SocketAddr) -> io::Result<TcpSocket> {
    if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_among_those_of_the_option_is_reported_with_the_option() {
        let taken = free_ports("127.0.0.1", 1).unwrap().remove(0);
        let port = taken.port;
        let _reservation = taken.is_shared.then_some(taken);
        let _listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let text = consecutive_ports(port..port + 2).unwrap_err().to_string();
        assert!(text.contains(&format!(":{port}: Address already in use.")) && text.contains("--port"), "{text}");
    }

    #[test]
    fn a_reserved_port_is_not_reserved_again() {
        let reserved = free_ports("127.0.0.1", 1).unwrap();
        let port = reserved[0].port;
        assert_eq!(reserve("127.0.0.1", port).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }
}
