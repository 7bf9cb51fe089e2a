//! Queries to the system resolver other than for the addresses of a name. A look-up may wait for a name server.

use crate::system::resolver as system;
use std::net::{IpAddr, SocketAddr};

/// Returns the host name of an address by a reverse lookup, if it has one.
pub fn name_of(address: IpAddr) -> Option<String> {
    system::name_of(address)
}

/// Returns the system's name servers, in their order. On Windows, only those with IPv4 addresses are listed.
pub fn name_servers() -> Vec<SocketAddr> {
    system::name_servers()
}
