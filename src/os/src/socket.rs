//! TCP sockets: listening, options that `std` and tokio lack, and sending a file.

use crate::system::socket::{self as system, AsSocket};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::time::Duration;

/// Whether there is [`send_file`]. Where there is not, the caller reads the file and writes what it has read.
pub const SENDS_FILES: bool = system::SENDS_FILES;

/// Whether sockets should set `SO_REUSEADDR`. Unix needs it to bind a port whose former connections linger. Windows
/// allows that anyway, and there the option would let two listeners share a port.
pub const REUSES_ADDRESSES: bool = cfg!(unix);

/// The most bytes to pass to one write. While its send buffer has any room, Windows accepts a write of any size into
/// kernel memory, where a peer that does not read would keep it.
pub const WRITE_BYTES_MAX: usize = if cfg!(windows) { UNSENT_BYTES_MAX as usize } else { usize::MAX };

/// The limit on unsent bytes queued in the kernel for a slow peer. The sender wakes when half of them have been sent.
const UNSENT_BYTES_MAX: u32 = 256 * 1024;

/// How the listening sockets of a node are made.
#[derive(Clone, Copy, Debug)]
pub struct SocketOptions {
    /// `socket.listen.backlog.size`.
    pub backlog: i32,
    /// `socket.receive.buffer.bytes`; `None` leaves the size to the system.
    pub receive_buffer_bytes: Option<usize>,
}

/// A handle for shutting down a connection that another task owns. It stores only the descriptor's number, so it uses
/// no extra descriptor and does not keep the socket open.
#[derive(Debug)]
pub struct Remembered {
    descriptor: system::Number,
    /// The local and peer addresses, which distinguish this socket from a later one that reuses its descriptor.
    addresses: (SocketAddr, SocketAddr),
}

impl Remembered {
    pub fn of(stream: &std::net::TcpStream, peer: SocketAddr) -> io::Result<Remembered> {
        Ok(Remembered { descriptor: system::number(stream), addresses: (stream.local_addr()?, peer) })
    }

    /// Shuts the connection down, unless its owner has closed it. Both the owner and the peer then read end of stream.
    /// On Windows, the owner may notice only when it writes or when the peer closes.
    pub fn shut_down(&self) {
        let Ok(copy) = system::duplicate(self.descriptor) else { return };
        if copy.local_addr().ok().zip(copy.peer_addr().ok()) == Some(self.addresses) {
            let _ = copy.shutdown(std::net::Shutdown::Both);
        }
    }
}

/// Creates a non-blocking socket that listens on `address`.
pub fn listen(address: SocketAddr, options: SocketOptions) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if REUSES_ADDRESSES {
        socket.set_reuse_address(true)?;
    }
    if address.is_ipv6() {
        // The wildcard serves both families, as Java's does; a specific address serves its own.
        socket.set_only_v6(!address.ip().is_unspecified())?;
    }
    socket.set_nonblocking(true)?;
    if let Some(bytes) = options.receive_buffer_bytes {
        // Set the size before listening, because accepted sockets inherit it and the TCP handshake fixes the window
        // scale.
        set_buffer(bytes, |bytes| socket.set_recv_buffer_size(bytes))?;
    }
    check_overlap(address)?;
    system::bind_and_listen(&socket, address, options.backlog)?;
    Ok(socket.into())
}

/// Fails with `AddrInUse` if binding `address` would divide the clients of `localhost` between two programs. Windows
/// and macOS let one program bind a port on the wildcard address and another on loopback. Linux needs no check.
pub fn check_overlap(address: SocketAddr) -> io::Result<()> {
    system::check_overlap(address)
}

/// Whether binding has failed because of the port, so that another port may work. Windows denies access to the ports
/// that it reserves, and to those that a program holds exclusively.
pub fn is_port_taken(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse || (cfg!(windows) && error.kind() == io::ErrorKind::PermissionDenied)
}

/// Whether accepting, reading or writing has failed because the peer has reset the connection.
pub fn is_reset(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted)
}

/// Replaces a wildcard address with loopback. Unix does that when it connects, and Windows fails instead.
pub fn connectable(mut peer: SocketAddr) -> SocketAddr {
    if peer.ip().is_unspecified() {
        peer.set_ip(if peer.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    peer
}

/// Prepares a new socket for connecting to `peer`, so that a refusal on loopback is reported immediately. Windows would
/// retry for two seconds, and a stopped node would look like a slow one.
pub fn prepare_to_connect(socket: &impl AsSocket, peer: SocketAddr) {
    if peer.ip().to_canonical().is_loopback() {
        system::fail_on_first_refusal(system::borrow(socket));
    }
}

/// Whether [`listen`] has failed because the machine has no such address, or no such family of addresses.
pub fn is_unavailable(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrNotAvailable || error.raw_os_error() == Some(system::EAFNOSUPPORT)
}

/// Sets the same options on an accepted socket as Kafka's `Acceptor.configureAcceptedSocketChannel`. Without
/// `send_buffer_bytes`, the kernel sizes the send buffer, and unsent data is limited so that a peer that does not read
/// holds little memory.
pub fn configure_accepted(socket: &impl AsSocket, send_buffer_bytes: Option<usize>) -> io::Result<()> {
    let socket = SockRef::from(socket);
    socket.set_tcp_nodelay(true)?;
    socket.set_keepalive(true)?;
    let Some(bytes) = send_buffer_bytes else {
        system::limit_unsent(&socket, UNSENT_BYTES_MAX);
        return Ok(());
    };
    set_buffer(bytes, |bytes| socket.set_send_buffer_size(bytes))
}

/// Sets a socket buffer's size. Linux clamps an oversized buffer to its maximum. macOS may reject the size
/// (`kern.ipc.maxsockbuf`), so it is halved until `set` accepts it.
fn set_buffer(bytes: usize, set: impl Fn(usize) -> io::Result<()>) -> io::Result<()> {
    match set(bytes) {
        Err(error) if bytes > 1 && error.raw_os_error() == Some(system::ENOBUFS) => set_buffer(bytes / 2, set),
        outcome => outcome,
    }
}

/// Makes the connection fail when the other machine leaves bytes unacknowledged for about `limit`.
pub fn limit_unacknowledged(socket: &impl AsSocket, limit: Duration) -> io::Result<()> {
    system::limit_unacknowledged(&SockRef::from(socket), limit)
}

/// Returns the bytes that wait in the kernel to be read; 0 if that cannot be determined.
pub fn arrived_bytes(socket: &impl AsSocket) -> usize {
    system::arrived_bytes(system::borrow(socket)).and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(0)
}

/// Sets the receive low-water mark: the socket becomes readable when that many bytes are queued, or at end of stream.
/// If they are already queued, it is readable immediately. A system that cannot guarantee this continues to report
/// every byte.
pub fn set_low_water(socket: &impl AsSocket, bytes: usize) -> io::Result<()> {
    system::set_low_water(system::borrow(socket), bytes)
}

/// Sends some of `head`, which the kernel holds back until the file data follows, so that both share a packet. Returns
/// the number of bytes sent. Fails with `Unsupported` unless [`SENDS_FILES`].
pub fn send_before_file(socket: &impl AsSocket, head: &[u8]) -> io::Result<usize> {
    system::send_before_file(system::borrow(socket), head)
}

/// Sends up to `len` bytes of `file` without copying them, and moves `position` on. Returns how many: 0 at the end of
/// the file. Fails with `Unsupported` unless [`SENDS_FILES`].
pub fn send_file(socket: &impl AsSocket, file: &File, position: &mut u64, len: usize) -> io::Result<usize> {
    system::send_file(system::borrow(socket), file, position, len)
}

/// Returns the lowest port that the system assigns to outgoing connections.
pub fn ephemeral_port_min() -> u16 {
    /// Linux's default. Those of macOS and Windows are higher.
    const USUAL: u16 = 32_768;
    system::ephemeral_port_min().unwrap_or(USUAL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpStream;

    const OPTIONS: SocketOptions = SocketOptions { backlog: 5, receive_buffer_bytes: None };

    #[test]
    fn a_port_is_not_shared_but_can_be_bound_again_after_a_stop() {
        let listener = listen(SocketAddr::from(([127, 0, 0, 1], 0)), OPTIONS).unwrap();
        let address = listener.local_addr().unwrap();
        assert!(is_port_taken(&listen(address, OPTIONS).unwrap_err()));
        listener.set_nonblocking(false).unwrap();
        let _client = TcpStream::connect(address).unwrap();
        drop(listener.accept().unwrap());
        drop(listener);
        // A child that another test is starting holds a copy of the listener for a moment.
        let is_free =
            |_| listen(address, OPTIONS).inspect_err(|_| std::thread::sleep(Duration::from_millis(10))).is_ok();
        assert!((0..2000).any(is_free));
    }

    #[test]
    fn a_remembered_connection_ends_when_it_is_shut_down_or_dropped() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        for is_dropped in [false, true] {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
            let (stream, peer) = listener.accept().unwrap();
            let remembered = Remembered::of(&stream, peer).unwrap();
            if is_dropped {
                drop(stream)
            } else {
                remembered.shut_down()
            }
            client.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
            assert_eq!(client.read(&mut [0]).unwrap(), 0);
        }
    }

    #[test]
    fn a_rejected_buffer_size_is_halved() {
        let size = std::cell::Cell::new(0);
        let up_to = |allowed: usize, rejection: i32| {
            let set = |bytes| {
                size.set(bytes);
                if bytes <= allowed { Ok(()) } else { Err(io::Error::from_raw_os_error(rejection)) }
            };
            (set_buffer(16_000, set).is_ok(), size.get())
        };
        assert_eq!(up_to(7000, system::ENOBUFS), (true, 4000));
        assert_eq!(up_to(0, system::ENOBUFS), (false, 1));
        assert_eq!(up_to(7000, system::EAFNOSUPPORT), (false, 16_000));
    }

    #[test]
    fn a_peer_that_does_not_read_holds_little_in_a_buffer_that_the_system_sizes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let _deaf = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut stream, _) = listener.accept().unwrap();
        configure_accepted(&stream, None).unwrap();
        stream.set_nonblocking(true).unwrap();
        let taken: usize = std::iter::from_fn(|| stream.write(&[0; 1 << 16]).ok()).sum();
        assert!(taken > 0);
        if cfg!(all(target_os = "linux", not(feature = "portable"))) {
            // The peer's own buffer takes some too.
            assert!(taken < 4 * UNSENT_BYTES_MAX as usize, "{taken} bytes");
        }
    }

    #[test]
    fn sockets_get_the_buffers_that_were_asked_for() {
        let options = SocketOptions { backlog: 5, receive_buffer_bytes: Some(20_000) };
        let listener = listen(SocketAddr::from(([127, 0, 0, 1], 0)), options).unwrap();
        listener.set_nonblocking(false).unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (stream, _) = listener.accept().unwrap();
        configure_accepted(&stream, Some(30_000)).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap() && stream.nodelay().unwrap());
        let sizes = (socket.recv_buffer_size().unwrap(), socket.send_buffer_size().unwrap());
        if cfg!(target_os = "linux") {
            // Linux doubles the requested size to allow for its own bookkeeping.
            assert_eq!(sizes, (40_000, 60_000));
        } else {
            assert!(sizes.0 >= 20_000 && sizes.1 >= 30_000, "{sizes:?}");
        }
    }
}
