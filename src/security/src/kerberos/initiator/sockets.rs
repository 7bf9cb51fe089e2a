//! Sends one request to a KDC or name server over UDP or TCP, and blocks until the reply or the timeout.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

/// The maximum size of a reply. Active Directory's tickets grow with a user's groups, up to 64 KiB.
pub(super) const REPLY_BYTES_MAX: usize = 1 << 20;

pub(crate) fn over_udp(address: SocketAddr, request: &[u8], limit: Duration) -> io::Result<Vec<u8>> {
    let any: IpAddr = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(address)?;
    socket.send(request)?;
    let mut reply = vec![0; u16::MAX.into()];
    let len = before(Instant::now() + limit, |left| {
        socket.set_read_timeout(Some(left))?;
        socket.recv(&mut reply)
    })?;
    reply.truncate(len);
    Ok(reply)
}

/// The request and the reply each have a length prefix of `PREFIX` bytes.
pub(crate) fn over_tcp<const PREFIX: usize>(
    address: SocketAddr,
    request: &[u8],
    limit: Duration,
) -> io::Result<Vec<u8>> {
    let deadline = Instant::now() + limit;
    let mut stream = TcpStream::connect_timeout(&address, limit)?;
    stream.set_write_timeout(Some(limit))?;
    stream.write_all(&[&(request.len() as u64).to_be_bytes()[8 - PREFIX..], request].concat()).map_err(as_timeout)?;
    let len = read(&mut stream, PREFIX, deadline)?.into_iter().fold(0, |len, byte| len << 8 | usize::from(byte));
    if len > REPLY_BYTES_MAX {
        return Err(io::Error::other("its reply has more than 1 MiB"));
    }
    read(&mut stream, len, deadline)
}

fn read(stream: &mut TcpStream, len: usize, deadline: Instant) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; len];
    let mut filled = 0;
    while filled < len {
        let count = before(deadline, |left| {
            stream.set_read_timeout(Some(left))?;
            stream.read(&mut bytes[filled..])
        })?;
        if count == 0 {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "it has closed the connection"));
        }
        filled += count;
    }
    Ok(bytes)
}

/// Calls `receive` with the time that is left, and again if a signal has interrupted it.
fn before(deadline: Instant, mut receive: impl FnMut(Duration) -> io::Result<usize>) -> io::Result<usize> {
    loop {
        let left = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero());
        match receive(left.ok_or(ErrorKind::TimedOut)?) {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            result => return result.map_err(as_timeout),
        }
    }
}

fn as_timeout(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::WouldBlock { ErrorKind::TimedOut.into() } else { error }
}
