//! Free ports for the nodes of a development cluster, which keep them through restarts.

use ottla_base::rng::Rng;
use std::io;
use std::net::TcpListener;

/// They are taken until the listeners are dropped.
pub fn free_ports(host: &str, count: u16) -> io::Result<Vec<TcpListener>> {
    // Below those that the system gives to clients: while a node is down, a client that tries its port again and again could
    // be given that very port, connect to itself, and keep the node from it.
    let end = ottla_os::socket::ephemeral_port_min();
    let span = u64::from(end.max(12_000) - 10_000);
    let (mut rng, mut found) = (Rng::from_entropy(), Vec::new());
    while found.len() < usize::from(count) {
        match TcpListener::bind((host, 10_000 + u16::try_from(rng.below(span)).unwrap_or(0))) {
            Ok(listener) => found.push(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            Err(error) => return Err(io::Error::other(format!("no port of {host} can be taken: {error}"))),
        }
    }
    Ok(found)
}
