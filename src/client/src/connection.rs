//! One connection to a node, from another node or from a tool. Responses arrive in request order.
//!
//! The calling task owns the connection.
//!
//! Invariant: every wait has a timeout, because a peer may stop responding without closing the connection. After a call
//! is cancelled or times out, the connection is unusable and must be dropped.

use super::names;
use crate::Error;
use crate::login::{self, Peer};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_net::time::{self, Instant};
use ottla_net::transport::Transport;
use ottla_protocol::api::Api;
use ottla_protocol::frame::finish_frame;
use ottla_security::{Credentials, sasl};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

/// A smaller response takes one system call, together with its size. Most of a large one bypasses this buffer.
const READ_AHEAD_BYTES: usize = 8 << 10;
/// The most memory that is allocated for a response before its body arrives.
const INITIAL_BUFFER_BYTES: usize = 1 << 20;
/// A full buffer grows by up to this multiple of its size. The steps are large, because each may need both buffers.
const GROWTH_FACTOR: usize = 15;

/// How long sent bytes may stay unacknowledged by TCP. Without this limit, the first messages after a network partition
/// would wait for the next retransmission, whose delay grows with the length of the outage.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(1);

/// The timeout of the first connection attempt. TCP would retransmit its SYN after this time.
const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// The minimum time allowed for the TLS and SASL handshakes, even with a shorter connection timeout.
const HANDSHAKE_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Returns the time remaining until `deadline`.
pub fn left_until(deadline: Instant) -> Duration {
    deadline.duration_since(Instant::now())
}

/// Connects to a host within `limit`.
pub async fn reach(host: &str, port: u16, limit: Duration) -> io::Result<TcpStream> {
    resolve_and_connect(|limit| names::addresses(host, limit), port, Instant::now() + limit).await
}

/// Resolves a host with `look_up` and connects to it, retrying after timeouts until `deadline`.
///
/// A restarted container gets a new address, and its old one stops responding, so the host is resolved again after each
/// timeout. The timeout doubles each time, in case the host merely has high latency.
async fn resolve_and_connect<F>(
    mut look_up: impl FnMut(Duration) -> F,
    port: u16,
    deadline: Instant,
) -> io::Result<TcpStream>
where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    let mut attempt = FIRST_ATTEMPT_TIMEOUT;
    loop {
        let addresses = look_up(left_until(deadline)).await?;
        let end = deadline.min(Instant::now() + attempt);
        match connect(&addresses, port, end).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut && end < deadline => {
                attempt = attempt.saturating_mul(2)
            }
            result => return result,
        }
    }
}

/// Connects to the first address that responds. The time is divided among the addresses, because one may never respond,
/// as happens with IPv6 in some networks.
async fn connect(addresses: &[SocketAddr], port: u16, deadline: Instant) -> io::Result<TcpStream> {
    let mut failure = io::ErrorKind::AddrNotAvailable.into();
    for (n, mut address) in addresses.iter().copied().enumerate() {
        address.set_port(port);
        let share = left_until(deadline) / u32::try_from(addresses.len() - n).unwrap_or(u32::MAX);
        match time::timeout(share, connect_to(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => failure = error,
            Err(elapsed) => failure = elapsed.into(),
        }
    }
    Err(failure)
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    let address = ottla_os::socket::connectable(address);
    ottla_os::socket::prepare_to_connect(&socket, address);
    socket.connect(address).await
}

/// An in-flight request whose response has not been read yet.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    api_key: i16,
    version: i16,
    pub(crate) correlation_id: i32,
}

/// A connection that carries Kafka's frames, with optional TLS and SASL.
#[derive(Debug)]
pub struct Connection {
    stream: BufReader<Transport>,
    /// The correlation id of the last request.
    correlation_id: i32,
    client_id: Bytes,
    /// When to re-authenticate, and the SASL client and host name to use.
    login: Option<(Instant, sasl::Client, Box<str>)>,
    /// Whether the next header with tagged fields must mark this as a connection between nodes.
    must_announce_node: bool,
    traffic: Traffic,
}

/// The frames that a connection has sent and received, and their sizes without the overhead of TLS.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub requests: usize,
    pub responses: usize,
    pub bytes_sent: usize,
    pub bytes_received: usize,
}

impl Connection {
    /// Connects one node to another within `timeout`. The TLS and SASL handshakes then get the same time again.
    /// `client_id` identifies this node in the peer's log and quotas.
    pub async fn open(
        host: &str,
        port: u16,
        client_id: &str,
        credentials: &Credentials,
        timeout: Duration,
    ) -> io::Result<Connection> {
        let stream = reach(host, port, timeout).await?;
        ottla_os::socket::limit_unacknowledged(&stream, UNACKNOWLEDGED_MAX)?;
        let securing = Box::pin(Connection::over(stream, host, client_id, credentials, Peer::Recent));
        Ok(time::timeout(timeout.max(HANDSHAKE_TIMEOUT_MIN), securing).await??)
    }

    /// Runs the TLS and SASL handshakes on `stream`. The caller must apply a timeout. TCP's default timeouts are kept,
    /// because a client may have high latency, and a broker does not read from a throttled client.
    pub(crate) async fn over(
        stream: TcpStream,
        host: &str,
        client_id: &str,
        credentials: &Credentials,
        peer: Peer,
    ) -> Result<Connection, Error> {
        stream.set_nodelay(true)?;
        let stream = match &credentials.tls {
            // TLS has its own buffer, and a read past a response would lose it if the peer has then reset the connection.
            // The one byte is for `stirs`.
            Some(tls) => BufReader::with_capacity(1, Transport::connect(stream, tls, host).await?),
            // After a short read, tokio skips reads until its runtime has polled for events. A tool may block its only
            // thread, and `is_idle` would then miss that the peer has closed the connection.
            None if matches!(peer, Peer::Unknown) => BufReader::with_capacity(1, Transport::Plain(stream)),
            None => BufReader::with_capacity(READ_AHEAD_BYTES, Transport::Plain(stream)),
        };
        let client_id = Bytes::copy_from_slice(client_id.as_bytes());
        let mut connection = Connection {
            stream,
            correlation_id: 0,
            client_id,
            login: None,
            must_announce_node: false,
            traffic: Traffic::default(),
        };
        if let Some(sasl) = &credentials.sasl {
            connection.log_in(sasl.clone(), host.into(), peer).await?;
        }
        Ok(connection)
    }

    /// Identifies this side to the peer as a cluster node rather than a client. The mark is sent in the first request
    /// header that has tagged fields, so it needs no extra request.
    pub fn announced_as_node(self) -> Connection {
        Connection { must_announce_node: true, ..self }
    }

    /// Returns the traffic counters and resets them to zero.
    pub fn take_traffic(&mut self) -> Traffic {
        std::mem::take(&mut self.traffic)
    }

    async fn log_in(&mut self, sasl: sasl::Client, host: Box<str>, peer: Peer) -> Result<(), Error> {
        self.login = Box::pin(login::log_in(self, &sasl, &host, peer)).await?.map(|again| (again, sasl, host));
        Ok(())
    }

    /// Whether the next request must re-authenticate first, which requires that no request is in flight.
    pub(crate) fn is_login_due(&self) -> bool {
        self.login.as_ref().is_some_and(|(again, ..)| *again <= Instant::now())
    }

    /// Sends a request that has no response, within `limit`.
    pub async fn post(&mut self, api_key: i16, version: i16, body: &[u8], limit: Duration) -> io::Result<()> {
        self.begin(api_key, version, body, limit).await.map(drop)
    }

    /// Sends a request within `limit`. Others may be sent before it is [finished](Connection::finish).
    pub async fn begin(&mut self, api_key: i16, version: i16, body: &[u8], limit: Duration) -> io::Result<Sent> {
        time::timeout(limit, self.send(api_key, version, body)).await?
    }

    /// Like [`Connection::begin`], but does not re-authenticate, so other requests may be in flight.
    pub(crate) async fn begin_pipelined(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
        limit: Duration,
    ) -> io::Result<Sent> {
        time::timeout(limit, self.write(api_key, version, body)).await?
    }

    /// Reads the response to the oldest in-flight request within `limit`. Fails if it exceeds `bytes_max`.
    pub async fn finish(&mut self, sent: Sent, bytes_max: usize, limit: Duration) -> io::Result<Bytes> {
        time::timeout(limit, self.receive(sent, bytes_max)).await?
    }

    /// Waits until a response starts to arrive or the connection closes. This method is cancel safe.
    pub(crate) async fn stirs(&mut self) {
        // An error or the end of the stream can be ignored here, because the next read reports it.
        let _ = self.stream.fill_buf().await;
    }

    /// Whether the connection appears open and has no unread data. No request may be in flight.
    pub(crate) fn is_idle(&mut self) -> bool {
        pin!(self.stirs()).poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    async fn send(&mut self, api_key: i16, version: i16, body: &[u8]) -> io::Result<Sent> {
        if let Some((_, sasl, host)) = self.login.take_if(|(again, ..)| *again <= Instant::now()) {
            self.log_in(sasl, host, Peer::Authenticated).await?;
        }
        self.write(api_key, version, body).await
    }

    pub(crate) async fn write(&mut self, api_key: i16, version: i16, body: &[u8]) -> io::Result<Sent> {
        let mut frame = BytesMut::with_capacity(32 + self.client_id.len() + body.len());
        frame.put_i32(0);
        frame.put_i16(api_key);
        frame.put_i16(version);
        self.correlation_id = self.correlation_id.wrapping_add(1);
        frame.put_i32(self.correlation_id);
        frame.put_i16(i16::try_from(self.client_id.len()).map_err(io::Error::other)?);
        frame.put_slice(&self.client_id);
        if Api::of(api_key).is_some_and(|api| api.request_header_version(version) >= 2) {
            match std::mem::take(&mut self.must_announce_node) {
                true => ottla_protocol::own_tag::put_in_header(&mut frame),
                false => frame.put_u8(0),
            }
        }
        frame.put_slice(body);
        let frame = finish_frame(frame).ok_or(io::ErrorKind::InvalidData)?;
        self.stream.write_all(&frame).await?;
        self.stream.flush().await?;
        self.traffic.requests += 1;
        self.traffic.bytes_sent += frame.len();
        Ok(Sent { api_key, version, correlation_id: self.correlation_id })
    }

    /// Waits until the peer closes the connection or it fails. No request may be in flight.
    pub async fn ended(&mut self) {
        let mut ignored = [0; 64];
        while self.stream.read(&mut ignored).await.is_ok_and(|read| read > 0) {}
    }

    /// Sends a request and returns the response body within `limit`. Fails if the response exceeds `bytes_max`.
    pub async fn call(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
        bytes_max: usize,
        limit: Duration,
    ) -> io::Result<Bytes> {
        self.call_into(api_key, version, body, bytes_max, limit, &Vec::<u8>::new).await
    }

    /// Like [`Connection::call`], but asks `spare` for a buffer to reuse when the response begins to arrive.
    pub async fn call_into(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
        bytes_max: usize,
        limit: Duration,
        spare: &(dyn Fn() -> Vec<u8> + Sync),
    ) -> io::Result<Bytes> {
        let round_trip = async {
            let sent = self.send(api_key, version, body).await?;
            self.receive_into(sent, bytes_max, spare).await
        };
        time::timeout(limit, round_trip).await?
    }

    pub(crate) async fn receive(&mut self, sent: Sent, bytes_max: usize) -> io::Result<Bytes> {
        self.receive_into(sent, bytes_max, &Vec::<u8>::new).await
    }

    async fn receive_into(
        &mut self,
        sent: Sent,
        bytes_max: usize,
        spare: &(dyn Fn() -> Vec<u8> + Sync),
    ) -> io::Result<Bytes> {
        let Sent { api_key, version, correlation_id } = sent;
        let mut size = [0; 4];
        self.stream.read_exact(&mut size).await?;
        let announced = usize::try_from(i32::from_be_bytes(size)).ok().filter(|size| *size <= bytes_max);
        let size = announced.ok_or(io::ErrorKind::InvalidData)?;
        let initial_bytes = size.min(INITIAL_BUFFER_BYTES);
        let reused = Some(spare()).filter(|buffer| buffer.capacity() >= initial_bytes);
        let mut response = reused.unwrap_or_else(|| Vec::with_capacity(initial_bytes));
        response.clear();
        while response.len() < size {
            let missing = size - response.len();
            if response.len() == response.capacity() {
                // Grow the buffer in proportion to the bytes received, not to the announced size.
                response.reserve_exact(missing.min(response.len().saturating_mul(GROWTH_FACTOR)));
            }
            let mut buffer = (&mut response).limit(missing);
            if self.stream.read_buf(&mut buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        self.traffic.responses += 1;
        self.traffic.bytes_received += size_of::<i32>() + size;
        let flexible = Api::of(api_key).is_some_and(|api| api.response_header_version(version) >= 1);
        let header = &response[..size.min(if flexible { 5 } else { 4 })];
        let header_bytes = header.len();
        match header.first_chunk().map(|id| i32::from_be_bytes(*id)) {
            // Neither Ottla nor Kafka puts tagged fields into a response header.
            Some(id) if id == correlation_id && header.get(4).is_none_or(|tags| *tags == 0) => {
                let mut body = Bytes::from(response);
                body.advance(header_bytes);
                Ok(body)
            }
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_os::socket::{SocketOptions, listen};
    use std::net::TcpListener;

    #[tokio::test]
    async fn responses_that_arrive_together_are_returned_one_by_one() {
        const API_VERSIONS: i16 = 18;
        let limit = Duration::from_secs(60);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut connection = Connection::over(stream, "", "test", &Credentials::default(), Peer::Recent).await.unwrap();
        let (mut peer, _) = listener.accept().await.unwrap();
        let mut frames = Vec::new();
        let mut expected = Vec::new();
        // The first response ends so that the size of the second one straddles the end of the buffer.
        for size in [READ_AHEAD_BYTES - 10, 0, 3 * READ_AHEAD_BYTES, 1, 2] {
            let sent = connection.begin(API_VERSIONS, 0, &[], limit).await.unwrap();
            let body = Vec::from_iter((0..size).map(|at| (at % 251) as u8));
            frames.put_i32(i32::try_from(4 + size).unwrap());
            frames.put_i32(sent.correlation_id);
            frames.put_slice(&body);
            expected.push((sent, body));
        }
        let writer = tokio::spawn(async move { peer.write_all(&frames).await.map(|()| peer) });
        for (sent, body) in expected {
            time::timeout(limit, connection.stirs()).await.unwrap();
            assert!(!connection.is_idle());
            assert_eq!(connection.finish(sent, usize::MAX, limit).await.unwrap(), body);
        }
        let _open = writer.await.unwrap().unwrap();
        assert!(connection.is_idle());
    }

    #[tokio::test]
    async fn a_spare_buffer_is_reused_without_its_contents() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut connection = Connection::over(stream, "", "test", &Credentials::default(), Peer::Recent).await.unwrap();
        let (mut peer, _) = listener.accept().await.unwrap();
        peer.write_all(b"\0\0\0\x07\0\0\0\x01new and the next response").await.unwrap();
        let spare = || vec![9; 1000];
        let body = connection.call_into(18, 0, &[], usize::MAX, Duration::from_secs(60), &spare).await.unwrap();
        assert_eq!(body, "new");
        assert_eq!(Vec::from(body).capacity(), 1000);
    }

    #[tokio::test]
    #[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
    async fn an_unresponsive_address_leaves_time_for_the_next_one() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let at = |host: [u8; 4]| SocketAddr::from((host, port));
        // A listener whose accept backlog is full ignores further connection attempts.
        let _silent = listen(at([127, 0, 0, 2]), SocketOptions { backlog: 0, receive_buffer_bytes: None }).unwrap();
        let _waits = std::net::TcpStream::connect(at([127, 0, 0, 2])).unwrap();
        let addresses = [at([127, 0, 0, 2]), at([127, 0, 0, 3]), at([127, 0, 0, 1])];
        let stream = connect(&addresses, port, Instant::now() + Duration::from_secs(3)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[2]);
    }

    #[tokio::test]
    #[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
    async fn an_unresponsive_host_is_resolved_again() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (new, port) = (listener.local_addr().unwrap(), listener.local_addr().unwrap().port());
        let former = SocketAddr::from(([127, 0, 0, 2], port));
        let _silent = listen(former, SocketOptions { backlog: 0, receive_buffer_bytes: None }).unwrap();
        let _waits = std::net::TcpStream::connect(former).unwrap();
        let mut stale = Some(former);
        let look_up = |_| std::future::ready(Ok(vec![stale.take().unwrap_or(new)]));
        let stream = resolve_and_connect(look_up, port, Instant::now() + Duration::from_secs(60)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), new);
    }
}
