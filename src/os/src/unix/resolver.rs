//! The C library's resolver, and `/etc/resolv.conf`.

#![allow(unsafe_code)]

use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr};
use std::ptr::null_mut;

pub fn name_of(address: IpAddr) -> Option<String> {
    /// `NI_MAXHOST`.
    const BYTES_MAX: libc::socklen_t = 1025;
    let address = socket2::SockAddr::from(SocketAddr::new(address, 0));
    let mut name = [0u8; BYTES_MAX as usize];
    let (from, into) = (address.as_ptr().cast(), name.as_mut_ptr().cast());
    // SAFETY: the call reads `len` bytes of `address`, writes at most `BYTES_MAX` to `name`, and keeps no pointer.
    let code = unsafe { libc::getnameinfo(from, address.len(), into, BYTES_MAX, null_mut(), 0, libc::NI_NAMEREQD) };
    let name = CStr::from_bytes_until_nul(&name).ok().filter(|_| code == 0)?;
    name.to_str().ok().map(str::to_owned)
}

pub fn name_servers() -> Vec<SocketAddr> {
    servers_in(&std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default())
}

fn servers_in(text: &str) -> Vec<SocketAddr> {
    let server = |line: &str| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok();
    text.lines().filter_map(server).map(|address| SocketAddr::new(address, 53)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_servers_keep_their_order() {
        let text = "# nameserver 192.0.2.9\nsearch a\nnameserver 192.0.2.1 # first\nnameserver\t::1\nnameserver x\n";
        assert_eq!(servers_in(text), ["192.0.2.1:53".parse().unwrap(), "[::1]:53".parse().unwrap()]);
    }
}
