//! Winsock's resolver, and the name servers of the network settings.

use socket2::{Domain, SockAddr, Socket, Type};
use std::ffi::CStr;
use std::net::{IpAddr, SocketAddr};
use std::ptr::null_mut;
use windows_sys::Win32::NetworkManagement::IpHelper::{FIXED_INFO_W2KSP1, GetNetworkParams};
use windows_sys::Win32::Networking::WinSock::{NI_MAXHOST, NI_NAMEREQD, getnameinfo};

pub fn name_of(address: IpAddr) -> Option<String> {
    // Creating a socket initializes Winsock.
    Socket::new(Domain::IPV4, Type::STREAM, None).ok()?;
    let address = SockAddr::from(SocketAddr::new(address, 0));
    let mut name = [0; NI_MAXHOST as usize];
    let (from, into) = (address.as_ptr().cast(), name.as_mut_ptr());
    // SAFETY: the call reads `len` bytes of `address`, writes at most `NI_MAXHOST` to `name`, and keeps no pointer.
    let code = unsafe { getnameinfo(from, address.len(), into, NI_MAXHOST, null_mut(), 0, NI_NAMEREQD.cast_signed()) };
    text(&name).filter(|_| code == 0).map(str::to_owned)
}

pub fn name_servers() -> Vec<SocketAddr> {
    // The list continues behind the first structure. This leaves room for more than 100 servers.
    let mut buffer = [FIXED_INFO_W2KSP1::default(); 16];
    let (mut bytes, info) = (size_of_val(&buffer) as u32, buffer.as_mut_ptr());
    let mut servers = Vec::new();
    // SAFETY: the call writes at most `bytes` to the buffer. Each link of the list is null or points into the buffer.
    unsafe {
        let mut next = (GetNetworkParams(info, &raw mut bytes) == 0).then(|| &(*info).DnsServerList);
        while let Some(entry) = next {
            let address = text(&entry.IpAddress.String.map(i8::cast_unsigned)).and_then(|text| text.parse().ok());
            servers.extend(address.map(|address| SocketAddr::new(address, 53)));
            next = entry.Next.as_ref();
        }
    }
    servers
}

fn text(terminated: &[u8]) -> Option<&str> {
    CStr::from_bytes_until_nul(terminated).ok()?.to_str().ok()
}
