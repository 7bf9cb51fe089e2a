//! One connection to a node, from another node or from a tool: requests out, answers in, in their order.
//!
//! Owned by the task that asks.
//!
//! Invariant: nothing here waits without a limit, for a peer may fall silent at any moment and keep its connections. A call that was given
//! up leaves the connection unusable: it is to be dropped.

use super::names;
use crate::{Error, login};
use bytes::{BufMut, Bytes, BytesMut};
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
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Memory that is taken for an answer before any of it has come.
const FIRST_READ: usize = 1 << 20;

/// How long the other node's machine may leave bytes unacknowledged. Without a limit, the first messages after a network has healed
/// would wait for TCP's next retransmission, which comes the later the longer it was cut.
const UNACKNOWLEDGED_MAX: Duration = Duration::from_secs(1);

/// After this TCP itself would ask again.
const FIRST_ATTEMPT: Duration = Duration::from_secs(1);

/// What TLS and a login may take at least, however soon a connection is expected.
const SECURING_TIME_MIN: Duration = Duration::from_secs(2);

/// What is left of the time of a question that takes several steps.
pub fn left_until(deadline: Instant) -> Duration {
    deadline.duration_since(Instant::now())
}

/// Connects to a host within `limit`.
pub async fn reach(host: &str, port: u16, limit: Duration) -> io::Result<TcpStream> {
    reach_by(|limit| names::addresses(host, limit), port, Instant::now() + limit).await
}

/// A container that restarts gets another address, and its former one is silent. So the host is looked up again after
/// each attempt that nobody answers. Attempts get longer, for a host that is only far away.
async fn reach_by<F>(mut look_up: impl FnMut(Duration) -> F, port: u16, deadline: Instant) -> io::Result<TcpStream>
where
    F: Future<Output = io::Result<Vec<SocketAddr>>>,
{
    let mut attempt = FIRST_ATTEMPT;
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

/// Connects to the first of a host's addresses that answers. Each gets its share of the time: one may be silent for good, as those of IPv6
/// are in some networks.
async fn connect(addresses: &[SocketAddr], port: u16, deadline: Instant) -> io::Result<TcpStream> {
    let mut failure = io::ErrorKind::AddrNotAvailable.into();
    for (n, mut address) in addresses.iter().copied().enumerate() {
        address.set_port(port);
        let share = left_until(deadline) / u32::try_from(addresses.len() - n).unwrap_or(u32::MAX);
        match time::timeout(share, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => failure = error,
            Err(elapsed) => failure = elapsed.into(),
        }
    }
    Err(failure)
}

/// A request whose answer is still to be read.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    api_key: i16,
    version: i16,
    pub(crate) correlation_id: i32,
}

/// See the module.
#[derive(Debug)]
pub struct Connection {
    stream: Transport,
    /// The first byte of the next answer, if [`Connection::stirs`] has met it.
    first_byte: Option<u8>,
    /// Of the last request.
    correlation_id: i32,
    client_id: Bytes,
    /// When to log in again, how, and at which host.
    login: Option<(Instant, sasl::Client, Box<str>)>,
    /// The next header with tagged fields is to say that this connection is a node's.
    must_announce_node: bool,
}

impl Connection {
    /// Connects a node to another within `timeout`; TLS and the login have as long again. `client_id` is what the other node's log and
    /// quotas know this one by.
    pub async fn open(
        host: &str,
        port: u16,
        client_id: &str,
        credentials: &Credentials,
        timeout: Duration,
    ) -> io::Result<Connection> {
        let stream = reach(host, port, timeout).await?;
        ottla_os::socket::limit_unacknowledged(&stream, UNACKNOWLEDGED_MAX)?;
        let securing = Box::pin(Connection::over(stream, host, client_id, credentials));
        Ok(time::timeout(timeout.max(SECURING_TIME_MIN), securing).await??)
    }

    /// With TCP's own patience: a client may be far away, and is not read while it is above its quota. The caller limits the time.
    pub(crate) async fn over(
        stream: TcpStream,
        host: &str,
        client_id: &str,
        credentials: &Credentials,
    ) -> Result<Connection, Error> {
        stream.set_nodelay(true)?;
        let stream = match &credentials.tls {
            Some(tls) => Transport::connect(stream, tls, host).await?,
            None => Transport::Plain(stream),
        };
        let client_id = Bytes::copy_from_slice(client_id.as_bytes());
        let mut connection = Connection {
            stream,
            first_byte: None,
            correlation_id: 0,
            client_id,
            login: None,
            must_announce_node: false,
        };
        if let Some(sasl) = &credentials.sasl {
            connection.log_in(sasl.clone(), host.into()).await?;
        }
        Ok(connection)
    }

    /// Has the other side told that a node of the cluster calls, and no client. That takes no request of its own: it is in
    /// the first header that has tagged fields.
    pub fn announced_as_node(self) -> Connection {
        Connection { must_announce_node: true, ..self }
    }

    async fn log_in(&mut self, sasl: sasl::Client, host: Box<str>) -> Result<(), Error> {
        self.login = Box::pin(login::log_in(self, &sasl, &host)).await?.map(|again| (again, sasl, host));
        Ok(())
    }

    /// Whether the next request begins with a login. It must not be sent while an answer is awaited.
    pub(crate) fn is_login_due(&self) -> bool {
        self.login.as_ref().is_some_and(|(again, ..)| *again <= Instant::now())
    }

    /// Sends a request that nobody answers, within `limit`.
    pub async fn post(&mut self, api_key: i16, version: i16, body: &[u8], limit: Duration) -> io::Result<()> {
        self.begin(api_key, version, body, limit).await.map(drop)
    }

    /// Sends a request within `limit`. Others may be sent before it is [finished](Connection::finish).
    pub async fn begin(&mut self, api_key: i16, version: i16, body: &[u8], limit: Duration) -> io::Result<Sent> {
        time::timeout(limit, self.send(api_key, version, body)).await?
    }

    /// As [`Connection::begin`], while answers are awaited.
    pub(crate) async fn follow(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
        limit: Duration,
    ) -> io::Result<Sent> {
        time::timeout(limit, self.write(api_key, version, body)).await?
    }

    /// The body of the answer to the oldest request that is not finished, of at most `bytes_max`, within `limit`.
    pub async fn finish(&mut self, sent: Sent, bytes_max: usize, limit: Duration) -> io::Result<Bytes> {
        time::timeout(limit, self.receive(sent, bytes_max)).await?
    }

    /// Returns when an answer begins to come, or the connection has ended. It may be given up without harm.
    pub async fn stirs(&mut self) {
        if self.first_byte.is_none() {
            // Whoever reads next meets the failure, or the end.
            self.first_byte = self.stream.read_u8().await.ok();
        }
    }

    /// Whether it is open and silent, as far as is known. Not while an answer is awaited.
    pub(crate) fn is_idle(&mut self) -> bool {
        pin!(self.stirs()).poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    async fn send(&mut self, api_key: i16, version: i16, body: &[u8]) -> io::Result<Sent> {
        if let Some((_, sasl, host)) = self.login.take_if(|(again, ..)| *again <= Instant::now()) {
            self.log_in(sasl, host).await?;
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
        Ok(Sent { api_key, version, correlation_id: self.correlation_id })
    }

    /// Returns when the other side has closed the connection, or it broke. Not while an answer is awaited.
    pub async fn ended(&mut self) {
        let mut ignored = [0; 64];
        while self.stream.read(&mut ignored).await.is_ok_and(|read| read > 0) {}
    }

    /// Sends a request and waits for its answer, of at most `bytes_max`, within `limit`; returns the answer's body.
    pub async fn call(
        &mut self,
        api_key: i16,
        version: i16,
        body: &[u8],
        bytes_max: usize,
        limit: Duration,
    ) -> io::Result<Bytes> {
        time::timeout(limit, self.ask(api_key, version, body, bytes_max)).await?
    }

    async fn ask(&mut self, api_key: i16, version: i16, body: &[u8], bytes_max: usize) -> io::Result<Bytes> {
        let sent = self.send(api_key, version, body).await?;
        self.receive(sent, bytes_max).await
    }

    pub(crate) async fn receive(&mut self, sent: Sent, bytes_max: usize) -> io::Result<Bytes> {
        let Sent { api_key, version, correlation_id } = sent;
        let mut size = [self.first_byte.unwrap_or(0); 4];
        self.stream.read_exact(&mut size[usize::from(self.first_byte.take().is_some())..]).await?;
        let announced = usize::try_from(i32::from_be_bytes(size)).ok().filter(|size| *size <= bytes_max);
        let size = announced.ok_or(io::ErrorKind::InvalidData)?;
        let mut answer = BytesMut::with_capacity(size.min(FIRST_READ));
        while answer.len() < size {
            // By doubling, from the bytes that are here already.
            answer.reserve((size - answer.len()).min(answer.len().max(FIRST_READ)));
            let missing = size - answer.len();
            let mut room = (&mut answer).limit(missing);
            if self.stream.read_buf(&mut room).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let mut answer = answer.freeze();
        let flexible = Api::of(api_key).is_some_and(|api| api.response_header_version(version) >= 1);
        let header = answer.split_to(answer.len().min(if flexible { 5 } else { 4 }));
        match header.first_chunk().map(|id| i32::from_be_bytes(*id)) {
            // No node of ours, and no Kafka, puts tagged fields into a response's header.
            Some(id) if id == correlation_id && header.get(4).is_none_or(|tags| *tags == 0) => Ok(answer),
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
    #[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
    async fn a_silent_address_of_a_host_leaves_time_for_the_next_one() {
        let there = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = there.local_addr().unwrap().port();
        let at = |host: [u8; 4]| SocketAddr::from((host, port));
        // Where nobody accepts, and one waits already, nobody else gets an answer.
        let _silent = listen(at([127, 0, 0, 2]), SocketOptions { backlog: 0, receive_buffer_bytes: None }).unwrap();
        let _waits = std::net::TcpStream::connect(at([127, 0, 0, 2])).unwrap();
        let addresses = [at([127, 0, 0, 2]), at([127, 0, 0, 3]), at([127, 0, 0, 1])];
        let stream = connect(&addresses, port, Instant::now() + Duration::from_secs(3)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), addresses[2]);
    }

    #[tokio::test]
    #[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
    async fn a_host_whose_address_is_silent_is_looked_up_again() {
        let there = TcpListener::bind("127.0.0.1:0").unwrap();
        let (new, port) = (there.local_addr().unwrap(), there.local_addr().unwrap().port());
        let former = SocketAddr::from(([127, 0, 0, 2], port));
        let _silent = listen(former, SocketOptions { backlog: 0, receive_buffer_bytes: None }).unwrap();
        let _waits = std::net::TcpStream::connect(former).unwrap();
        let mut stale = Some(former);
        let look_up = |_| std::future::ready(Ok(vec![stale.take().unwrap_or(new)]));
        let stream = reach_by(look_up, port, Instant::now() + Duration::from_secs(60)).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), new);
    }
}
