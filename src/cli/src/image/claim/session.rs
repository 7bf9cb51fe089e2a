//! The part of ZooKeeper's client protocol that holds an ephemeral node: a session, three requests, and pings.
//!
//! A frame is a length and a body. Numbers are big-endian, and a string or a buffer follows its length.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

/// The shortest session that ZooKeeper grants by default. A killed broker's successor waits this long.
const SESSION_TIMEOUT_MS: i32 = 4000;
/// For a name lookup, a connection or a response.
const TIMEOUT: Duration = Duration::from_secs(3);
/// ZooKeeper's own limit, `jute.maxbuffer`.
const FRAME_BYTES_MAX: usize = 1 << 20;
/// What the image's `zookeeper-server-start` sends in place of a frame's length.
const STAND_IN: [u8; 4] = *b"none";

const CREATE: i32 = 1;
const GET_CHILDREN: i32 = 8;
const PING: i32 = 11;
const CLOSE_SESSION: i32 = -11;
const PING_XID: i32 = -2;
const NO_NODE: i32 = -101;
const NODE_EXISTS: i32 = -110;
const ALL_PERMISSIONS: i32 = 31;
const EPHEMERAL: i32 = 1;

#[derive(Debug, thiserror::Error)]
pub(in crate::image) enum Failure {
    /// No name resolves, or the address is this container's and nothing listens, or the image's stand-in does.
    #[error("there is no ZooKeeper")]
    Absent,
    #[error("another broker uses it")]
    Taken,
    #[error("{0}")]
    Connection(#[from] io::Error),
    #[error("it rejects the request with error {0}, and may require authentication")]
    Rejected(i32),
    #[error("its response is invalid, so it may require TLS")]
    Invalid,
}

pub(super) struct Session {
    stream: TcpStream,
    /// The timeout that the server has granted.
    pub timeout: Duration,
    xid: i32,
}

impl Session {
    /// Opens a session with the first server that grants one.
    pub(super) async fn open(servers: impl Iterator<Item = (String, u16)>) -> Result<Session, Failure> {
        let mut failure = Failure::Absent;
        for server in servers {
            let addresses = in_time(lookup_host(server)).await;
            for address in Vec::from_iter(addresses.into_iter().flatten()) {
                match Session::open_at(address).await {
                    Ok(session) => return Ok(session),
                    Err(Failure::Absent) => {}
                    Err(other) => failure = other,
                }
            }
        }
        Err(failure)
    }

    async fn open_at(address: SocketAddr) -> Result<Session, Failure> {
        let stream = match in_time(TcpStream::connect(address)).await {
            Err(_) if address.ip().is_loopback() || address.ip().is_unspecified() => return Err(Failure::Absent),
            stream => stream?,
        };
        let mut session = Session { stream, timeout: Duration::ZERO, xid: 0 };
        // The protocol's version and the last zxid, the timeout, no session id, no password, and not read-only.
        let request = [&[0; 12][..], &SESSION_TIMEOUT_MS.to_be_bytes(), &[0; 8], &sized(&[0; 16]), &[0]].concat();
        let granted_ms = int_at(&session.exchange(&request).await?, 4)?;
        session.timeout =
            Duration::from_millis(granted_ms.try_into().ok().filter(|ms| *ms > 0).ok_or(Failure::Invalid)?);
        Ok(session)
    }

    /// Returns false if the node exists.
    pub(super) async fn create_ephemeral(&mut self, path: &str) -> Result<bool, Failure> {
        let acl = [&ALL_PERMISSIONS.to_be_bytes()[..], &sized(b"world"), &sized(b"anyone")].concat();
        let request = [&sized(path.as_bytes())[..], &sized(b""), &1_i32.to_be_bytes(), &acl, &EPHEMERAL.to_be_bytes()];
        match self.call(CREATE, &request.concat()).await {
            Err(Failure::Rejected(NODE_EXISTS)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    pub(super) async fn has_children(&mut self, path: &str) -> Result<bool, Failure> {
        let no_watch = [0];
        match self.call(GET_CHILDREN, &[&sized(path.as_bytes())[..], &no_watch].concat()).await {
            Err(Failure::Rejected(NO_NODE)) => Ok(false),
            result => Ok(int_at(&result?, 0)? > 0),
        }
    }

    /// Returns when the session is lost.
    pub(super) async fn keep_alive(&mut self) {
        while self.call(PING, &[]).await.is_ok() {
            sleep(self.timeout / 3).await;
        }
    }

    /// Ends the session. If that fails, it expires.
    pub(super) async fn close(mut self) {
        let closing = async {
            // The response may be that of an interrupted request, so this also waits until the server hangs up.
            let _ = self.call(CLOSE_SESSION, &[]).await;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
        };
        let _ = in_time(closing).await;
    }

    /// Returns the body of the response. No watch is set, so every frame is a response.
    async fn call(&mut self, operation: i32, body: &[u8]) -> Result<Vec<u8>, Failure> {
        self.xid = self.xid % i32::MAX + 1;
        let xid = if operation == PING { PING_XID } else { self.xid };
        let response = self.exchange(&[&xid.to_be_bytes()[..], &operation.to_be_bytes(), body].concat()).await?;
        // The header has the xid, a zxid and the error code.
        match int_at(&response, 12)? {
            0 => Ok(response[16..].to_vec()),
            code => Err(Failure::Rejected(code)),
        }
    }

    async fn exchange(&mut self, request: &[u8]) -> Result<Vec<u8>, Failure> {
        in_time(self.stream.write_all(&sized(request))).await?;
        let length = in_time(self.stream.read_u32()).await?;
        if length.to_be_bytes() == STAND_IN {
            return Err(Failure::Absent);
        }
        let length = usize::try_from(length).ok().filter(|length| *length <= FRAME_BYTES_MAX);
        let mut response = vec![0; length.ok_or(Failure::Invalid)?];
        in_time(self.stream.read_exact(&mut response)).await?;
        Ok(response)
    }
}

async fn in_time<T>(operation: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(TIMEOUT, operation).await?
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn int_at(bytes: &[u8], position: usize) -> Result<i32, Failure> {
    let found = bytes.get(position..).and_then(<[u8]>::first_chunk);
    found.map(|it| i32::from_be_bytes(*it)).ok_or(Failure::Invalid)
}
