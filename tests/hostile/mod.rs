//! Hostile input: whatever bytes come over a socket, the result is Kafka's error code or a closed connection, memory
//! stays within the node's budget, and the node keeps serving.
//!
//! In reading order: [`child`] is the node under attack, a process of its own, so that its memory can be measured and a
//! panic cannot hide; [`samples`] makes valid bodies of every version of every API; [`lengths`] lies about every length
//! in them; [`frames`] attacks framing and sizes; [`batches`] what Produce carries; [`bounds`] fills every queue of a
//! node in this process and sees the read loop pause and resume; [`limits`] covers connection counts and idle time;
//! [`memory`] checks that memory returns after a burst; [`work`] asks for decompression, compaction and lookups;
//! [`dead_peers`] stop in the middle of their requests.
//!
//! `OTTLA_TEST_SIZE=full` multiplies the work; `OTTLA_BIN` names the binary to attack instead of this one.

mod batches;
mod bounds;
mod child;
mod dead_peers;
mod frames;
mod handshakes;
mod lengths;
mod limits;
mod memory;
pub(crate) mod samples;
mod work;

use crate::harness::client::frame;
use bytes::Bytes;
use ottla_seed_runner::size;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

/// What became of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    /// The connection was closed.
    Closed,
    /// A response with the request's correlation id, without its size.
    Responded(Bytes),
    /// This request got no response, but the next one did.
    Silent,
}

/// A connection that sends arbitrary bytes and reports the outcome.
struct Attacker {
    address: SocketAddr,
    stream: Option<TcpStream>,
    next_id: i32,
}

impl Attacker {
    fn new(address: SocketAddr) -> Attacker {
        Attacker { address, stream: None, next_id: 0 }
    }

    /// Sends a request followed by ApiVersions, to distinguish a missing response from a delayed one.
    fn ask(&mut self, key: i16, version: i16, body: &[u8]) -> Outcome {
        self.next_id += 2;
        let id = self.next_id;
        let bytes = [&frame(key, version, id, body)[..], &frame(18, 0, id + 1, &[])].concat();
        self.outcome(&bytes, id)
    }

    /// Sends `bytes`, in which the request `id` is followed by the ApiVersions request `id + 1`.
    fn outcome(&mut self, bytes: &[u8], id: i32) -> Outcome {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => connect(self.address),
        };
        // The node may close the connection during the write, so only the read decides the outcome.
        let _ = stream.write_all(bytes);
        let mut reply = None;
        loop {
            let Some(response) = receive(&mut stream) else {
                assert_eq!(reply, None, "a response and then a closed connection");
                return Outcome::Closed;
            };
            match response.first_chunk().map(|id| i32::from_be_bytes(*id)) {
                Some(found) if found == id => reply = Some(response),
                Some(found) if found == id + 1 => break,
                found => panic!("response {found:?} to request {id}"),
            }
        }
        self.stream = Some(stream);
        reply.map_or(Outcome::Silent, Outcome::Responded)
    }
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the node accepts");
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    stream
}

/// Reads one response without its size prefix, or returns `None` if the connection is closed. Panics on a timeout.
fn receive(stream: &mut TcpStream) -> Option<Bytes> {
    let mut read = |buf: &mut [u8]| match stream.read_exact(buf) {
        Ok(()) => true,
        Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
            panic!("neither an answer nor a closed connection")
        }
        Err(_) => false,
    };
    let mut size = [0; 4];
    if !read(&mut size) {
        return None;
    }
    let mut body = vec![0; u32::from_be_bytes(size) as usize];
    assert!(read(&mut body), "a response that ends early");
    Some(body.into())
}

/// Whether the node closes the connection without a response.
fn is_closed(stream: &mut TcpStream) -> bool {
    receive(stream).is_none()
}

/// Checks that the node responds to ApiVersions on a new connection.
fn probe(address: SocketAddr) {
    let mut stream = connect(address);
    stream.write_all(&frame(18, 0, 99, &[])).unwrap();
    let response = receive(&mut stream).expect("an answer to ApiVersions");
    assert_eq!(response[..6], [0, 0, 0, 99, 0, 0]);
}
