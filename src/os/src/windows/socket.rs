//! Winsock.
//!
//! Listeners do not set `SO_EXCLUSIVEADDRUSE`, because a node could then not restart until its former connections have
//! ended.

use socket2::{Domain, Socket, Type};
use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::windows::io::{AsRawSocket, BorrowedSocket};
use std::ptr::null_mut;
use std::time::Duration;
use windows_sys::Win32::Networking::WinSock::{
    FIONREAD, IPPROTO_TCP, SIO_TCP_INITIAL_RTO, SOCKET, TCP_MAXRT, WSAEACCES, WSAIoctl, ioctlsocket, setsockopt,
};

pub use std::os::windows::io::{AsSocket, RawSocket as Number};
pub use windows_sys::Win32::Networking::WinSock::{WSAEAFNOSUPPORT as EAFNOSUPPORT, WSAENOBUFS as ENOBUFS};

/// Desktop editions of Windows run only two calls of `TransmitFile` at a time.
pub const SENDS_FILES: bool = false;

/// When the backlog is full, Windows refuses a connection that Linux would delay, and the node appears to have stopped.
const BACKLOG_MIN: i32 = 1024;
const BACKLOG_MAX: i32 = 65_535;

pub fn borrow(socket: &impl AsSocket) -> BorrowedSocket<'_> {
    socket.as_socket()
}

pub fn number(stream: &TcpStream) -> Number {
    stream.as_raw_socket()
}

fn raw(socket: &impl AsRawSocket) -> SOCKET {
    socket.as_raw_socket() as SOCKET
}

/// Duplicates whatever has this number now. The caller must check that it is the expected socket.
pub fn duplicate(number: Number) -> io::Result<TcpStream> {
    // SAFETY: the number is only duplicated, which fails if it is closed or is not a socket.
    unsafe { BorrowedSocket::borrow_raw(number) }.try_clone_to_owned().map(TcpStream::from)
}

pub fn check_overlap(address: SocketAddr) -> io::Result<()> {
    let overlapping: &[IpAddr] = match address.ip() {
        _ if address.port() == 0 => &[],
        IpAddr::V4(Ipv4Addr::LOCALHOST) => &[Ipv4Addr::UNSPECIFIED.into()],
        IpAddr::V6(Ipv6Addr::LOCALHOST) => &[Ipv6Addr::UNSPECIFIED.into()],
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => &[Ipv4Addr::LOCALHOST.into()],
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => {
            &[Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]
        }
        _ => &[],
    };
    let mut errors = overlapping.iter().filter_map(|ip| try_bind(SocketAddr::new(*ip, address.port())).err());
    errors.find(|error| error.kind() == io::ErrorKind::AddrInUse).map_or(Ok(()), Err)
}

/// Binds and releases `address`. The socket does not listen, so the firewall does not prompt the user.
fn try_bind(address: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())
}

pub fn bind_and_listen(socket: &Socket, address: SocketAddr, backlog: i32) -> io::Result<()> {
    const DENIED: &str = "Windows has reserved the port, or another program holds it exclusively (os error 10013). \
        Choose a port that `netsh interface ipv4 show excludedportrange protocol=tcp` does not list";
    socket.bind(&address.into()).map_err(|error| match error.raw_os_error() {
        Some(WSAEACCES) => io::Error::new(io::ErrorKind::PermissionDenied, DENIED),
        _ => error,
    })?;
    // A negative number is `SOMAXCONN_HINT`. A positive one would be limited to 200.
    socket.listen(-backlog.clamp(BACKLOG_MIN, BACKLOG_MAX))
}

/// Errors are ignored, because the socket works without this option, which Wine lacks.
pub fn fail_on_first_refusal(socket: BorrowedSocket<'_>) {
    // `TCP_INITIAL_RTO_PARAMETERS`: two bytes of `UNSPECIFIED_RTT`, then `NO_SYN_RETRANSMISSIONS`, then padding.
    let parameters = u32::from_ne_bytes([0xff, 0xff, 0xfe, 0]);
    let (input, mut returned) = ((&raw const parameters).cast(), 0);
    // SAFETY: the call reads the 4 bytes of `parameters`, writes `returned`, and completes before it returns.
    unsafe {
        WSAIoctl(raw(&socket), SIO_TCP_INITIAL_RTO, input, 4, null_mut(), 0, &raw mut returned, null_mut(), None)
    };
}

pub fn arrived_bytes(socket: BorrowedSocket<'_>) -> Option<u64> {
    let mut bytes = 0;
    // SAFETY: the call writes only `bytes`.
    let code = unsafe { ioctlsocket(raw(&socket), FIONREAD, &raw mut bytes) };
    (code == 0).then_some(bytes.into())
}

/// Errors are ignored, because Wine lacks the option. The timeouts of requests still apply.
pub fn limit_unacknowledged(socket: &Socket, limit: Duration) -> io::Result<()> {
    let seconds = u32::try_from(limit.as_secs().max(1)).unwrap_or(u32::MAX);
    // SAFETY: the call reads the 4 bytes of `seconds`, and keeps no pointer.
    unsafe { setsockopt(raw(socket), IPPROTO_TCP, TCP_MAXRT, (&raw const seconds).cast(), 4) };
    Ok(())
}

/// Does nothing. Windows has no limit besides the send buffer.
pub fn limit_unsent(_: &Socket, _: u32) {}

/// Does nothing. Windows does not support `SO_RCVLOWAT`.
pub fn set_low_water(_: BorrowedSocket<'_>, _: usize) -> io::Result<()> {
    Ok(())
}

pub fn send_before_file(_: BorrowedSocket<'_>, _: &[u8]) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn send_file(_: BorrowedSocket<'_>, _: &File, _: &mut u64, _: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn ephemeral_port_min() -> Option<u16> {
    None
}
