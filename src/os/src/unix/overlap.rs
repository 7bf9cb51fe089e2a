//! Finds a listener that macOS would let a new one share its port with.
//!
//! With `SO_REUSEADDR`, XNU's `in_pcbbind` compares a socket only with those of the same user that are unconnected and
//! have exactly its address. Connections in `TIME_WAIT` therefore do not prevent a restart, but a listener on the
//! wildcard and one on a specific address do not conflict either. Binding each overlapping address in turn finds them.

use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

pub fn check(address: SocketAddr) -> io::Result<()> {
    if address.port() == 0 {
        return Ok(());
    }
    let others = overlapping(address.ip(), interface_addresses);
    let mut errors = others.into_iter().filter_map(|ip| try_bind(SocketAddr::new(ip, address.port())).err());
    errors.find(|error| error.kind() == io::ErrorKind::AddrInUse).map_or(Ok(()), Err)
}

/// Returns the other addresses whose listeners would compete with one on `ip`.
fn overlapping(ip: IpAddr, interfaces: impl FnOnce() -> Vec<IpAddr>) -> Vec<IpAddr> {
    match ip {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => interfaces().into_iter().filter(IpAddr::is_ipv4).collect(),
        // `in6_pcbbind` even lets a dual-stack socket join an IPv4 socket on the wildcard.
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => interfaces().into_iter().chain([Ipv4Addr::UNSPECIFIED.into()]).collect(),
        // A dual-stack listener, such as Java's or Go's, holds the wildcards of both families.
        IpAddr::V4(_) => vec![Ipv4Addr::UNSPECIFIED.into()],
        IpAddr::V6(_) => vec![Ipv6Addr::UNSPECIFIED.into()],
    }
}

/// Binds and releases `address`. The socket does not listen, so no client can connect to it.
fn try_bind(address: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())
}

/// Returns the addresses of this machine, or those of loopback if they cannot be listed.
#[allow(unsafe_code)]
fn interface_addresses() -> Vec<IpAddr> {
    let (mut list, mut found) = (std::ptr::null_mut(), Vec::new());
    // SAFETY: the list is read only until it is freed. An entry's address is null or has the type of its family.
    unsafe {
        if libc::getifaddrs(&raw mut list) != 0 {
            return vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        }
        for entry in std::iter::successors(list.as_ref(), |entry| entry.ifa_next.as_ref()) {
            let address = entry.ifa_addr;
            match (!address.is_null()).then(|| i32::from((*address).sa_family)) {
                Some(libc::AF_INET) => {
                    let address = address.cast::<libc::sockaddr_in>().read_unaligned();
                    found.push(address.sin_addr.s_addr.to_ne_bytes().into());
                }
                Some(libc::AF_INET6) => {
                    let address = address.cast::<libc::sockaddr_in6>().read_unaligned();
                    found.push(address.sin6_addr.s6_addr.into());
                }
                _ => {}
            }
        }
        libc::freeifaddrs(list);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::socket::{SocketOptions, is_unavailable, listen};
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    fn ips(text: &str) -> Vec<IpAddr> {
        text.split(' ').map(|ip| ip.parse().unwrap()).collect()
    }

    #[test]
    fn a_wildcard_overlaps_with_each_address_that_it_serves() {
        for (ip, expected) in [
            ("127.0.0.1", "0.0.0.0"),
            ("192.0.2.1", "0.0.0.0"),
            ("::1", "::"),
            ("0.0.0.0", "127.0.0.1 192.0.2.1"),
            ("::", "127.0.0.1 ::1 192.0.2.1 0.0.0.0"),
        ] {
            assert_eq!(overlapping(ip.parse().unwrap(), || ips("127.0.0.1 ::1 192.0.2.1")), ips(expected), "{ip}");
        }
    }

    #[test]
    fn an_overlapping_listener_is_found() {
        const OPTIONS: SocketOptions = SocketOptions { backlog: 5, receive_buffer_bytes: None };
        for (running, new) in [
            ("0.0.0.0", "127.0.0.1 ::"),
            ("::", "127.0.0.1"),
            ("127.0.0.1", "0.0.0.0 ::"),
            ("::", "::1"),
            ("::1", "::"),
        ] {
            let listener = match listen(SocketAddr::new(running.parse().unwrap(), 0), OPTIONS) {
                Err(error) if is_unavailable(&error) => continue,
                listener => listener.unwrap(),
            };
            for ip in ips(new) {
                let found = check(SocketAddr::new(ip, listener.local_addr().unwrap().port()));
                assert_eq!(found.map_err(|error| error.kind()), Err(io::ErrorKind::AddrInUse), "{ip} beside {running}");
            }
        }
    }

    #[test]
    fn a_connection_in_time_wait_is_not_an_overlap() {
        let restarts = |_| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            let mut client = TcpStream::connect(address).unwrap();
            // The side that closes first enters TIME_WAIT.
            drop(listener.accept().unwrap());
            assert_eq!(client.read(&mut [0]).unwrap(), 0);
            drop((client, listener));
            ips("127.0.0.1 0.0.0.0 ::").into_iter().all(|ip| check(SocketAddr::new(ip, address.port())).is_ok())
        };
        // A child that another test is starting may hold a copy of one listener.
        assert!((0..100).any(restarts));
    }
}
