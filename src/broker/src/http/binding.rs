//! Binds the socket of an HTTP port.

use super::guard::Hosts;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// A socket that does not answer yet.
#[derive(Debug)]
pub struct Bound {
    pub listener: std::net::TcpListener,
    /// The names under which a browser may open the port.
    pub hosts: Hosts,
    /// The URL by which this machine reaches the port.
    pub url: String,
}

/// Binds `PORT` on loopback, or `HOST:PORT`. The error is a sentence about `what`.
pub fn bind(address: &str, what: &str, set_by: &str) -> Result<Bound, String> {
    let (host, port) = address.rsplit_once(':').unwrap_or(("127.0.0.1", address));
    let Some(port) = port.parse::<u16>().ok().filter(|_| !host.is_empty()) else {
        return Err(format!(
            "{what} ({set_by}) is {address:?}: allowed are PORT and HOST:PORT, with a port from 0 to 65535"
        ));
    };
    let bound = || {
        let listener = std::net::TcpListener::bind((host.trim_matches(['[', ']']), port))?;
        listener.set_nonblocking(true)?;
        let url = format!("http://{}", reachable(listener.local_addr()?));
        io::Result::Ok(Bound { listener, hosts: Hosts::new(host), url })
    };
    bound().map_err(|error| format!("{what} cannot bind to {host}:{port}: {error}"))
}

/// Replaces the wildcard address with loopback.
fn reachable(bound: SocketAddr) -> SocketAddr {
    match bound.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => (Ipv4Addr::LOCALHOST, bound.port()).into(),
        IpAddr::V6(ip) if ip.is_unspecified() => (Ipv6Addr::LOCALHOST, bound.port()).into(),
        _ => bound,
    }
}
