//! Sockets as file descriptors.

use socket2::Socket;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, BorrowedFd};

pub use crate::variant::{
    SENDS_FILES, ephemeral_port_min, limit_unacknowledged, limit_unsent, send_before_file, send_file, set_low_water,
};
pub use libc::{EAFNOSUPPORT, ENOBUFS};
pub use std::os::fd::{AsFd as AsSocket, RawFd as Number};

pub fn borrow(socket: &impl AsSocket) -> BorrowedFd<'_> {
    socket.as_fd()
}

pub fn number(stream: &TcpStream) -> Number {
    stream.as_raw_fd()
}

/// Duplicates whatever has this number now. The caller must check that it is the expected socket.
#[allow(unsafe_code)]
pub fn duplicate(number: Number) -> io::Result<TcpStream> {
    // SAFETY: the number is only duplicated, which fails if it is closed.
    unsafe { BorrowedFd::borrow_raw(number) }.try_clone_to_owned().map(TcpStream::from)
}

pub fn check_overlap(address: SocketAddr) -> io::Result<()> {
    // On Linux the check would also reject two listeners on different specific addresses.
    if cfg!(target_os = "linux") { Ok(()) } else { super::overlap::check(address) }
}

pub fn bind_and_listen(socket: &Socket, address: SocketAddr, backlog: i32) -> io::Result<()> {
    socket.bind(&address.into())?;
    socket.listen(backlog)
}

/// Does nothing, because Unix never retries a refused connection.
pub fn fail_on_first_refusal(_: BorrowedFd<'_>) {}

pub fn arrived_bytes(socket: BorrowedFd<'_>) -> Option<u64> {
    rustix::io::ioctl_fionread(socket).ok()
}
