//! Producers that die in the middle of a request.
//!
//! There are so many that a node which waited for each in turn would outlast the timeout of a test's socket.

use super::connect;
use crate::harness::client::frame;
use crate::harness::fixture::*;
use crate::node::clock::{NEVER_IDLE, with_clock};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::Encodable;
use ottla_net::time::MovableClock;
use ottla_security::{JavaOptions, Keys, tls};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const SETTINGS: &[&str] = &["queued.max.request.bytes=1048576", "socket.request.max.bytes=1048576", NEVER_IDLE];
const DEAD: usize = 150;
const STALL_CHECK: Duration = Duration::from_secs(10);

trait Stream: Read + Write + Send {}

impl<T: Read + Write + Send> Stream for T {}

/// A connection, with or without TLS.
struct Peer {
    stream: Box<dyn Stream>,
    socket: TcpStream,
}

impl Peer {
    fn connect(broker: &Broker, tls: Option<&tls::Client>) -> Peer {
        let socket = connect(tls.map_or(broker.address, |_| broker.node().unwrap().addresses_of("SSL")[0]));
        socket.set_write_timeout(Some(Duration::from_secs(120))).unwrap();
        let plain = socket.try_clone().unwrap();
        let stream: Box<dyn Stream> = match tls {
            None => Box::new(plain),
            Some(tls) => {
                let session = rustls::ClientConnection::new(tls.config(), tls::server_name("localhost").unwrap());
                Box::new(rustls::StreamOwned::new(session.unwrap(), plain))
            }
        };
        let mut peer = Peer { stream, socket };
        peer.call(&frame(18, 0, 1, &[]));
        peer
    }

    /// Sends a request, and waits for any response.
    fn call(&mut self, request: &[u8]) {
        self.stream.write_all(request).and_then(|()| self.stream.flush()).expect("the node reads the request");
        let mut size = [0; 4];
        self.stream.read_exact(&mut size).expect("a response");
        self.stream.read_exact(&mut vec![0; u32::from_be_bytes(size) as usize]).unwrap();
    }

    /// Sends as much of `bytes` as the kernel takes, like a process that is frozen then.
    fn die_after(&mut self, bytes: &[u8]) {
        self.socket.set_nonblocking(true).unwrap();
        let _ = self.stream.write_all(bytes);
    }

    /// Whether the node has closed the connection of a dead peer, to which it sends nothing else.
    fn is_closed(&self) -> bool {
        !self.socket.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }
}

/// Returns 500 KB in which no block repeats, so that a misplaced one is noticed.
fn value(producer: usize) -> String {
    String::from_iter((0..50_000).map(|index| format!("{producer:03}{index:07}")))
}

fn produce_frame(producer: usize, acks: i16) -> Bytes {
    let mut body = BytesMut::new();
    produce_request("t", 0, batch(&[&value(producer)]), acks).with_timeout_ms(120_000).encode(&mut body, 9).unwrap();
    frame(0, 9, 2, &body)
}

fn wait_for_exhaustion(broker: &Broker, dead: &[Peer]) {
    let budget = &broker.node().unwrap().node().budget;
    wait_for("the budget to be exhausted", || budget.waiting() > 0 || dead.iter().any(Peer::is_closed));
}

/// Checks that the dead peers are closed, except for those within the budget, whose memory nobody needs.
fn assert_closed(clock: &MovableClock, dead: &[Peer]) {
    wait_for("the dead peers to be closed", || {
        clock.advance(STALL_CHECK);
        dead.iter().filter(|peer| peer.is_closed()).count() > dead.len() / 2
    });
}

fn write_after_deaths(sent_bytes: usize) {
    with_clock(SETTINGS, |broker, clock| {
        create(&mut broker.connect(), "t", 1, &[]);
        let request = produce_frame(0, 1);
        let mut dead = Vec::from_iter((0..DEAD).map(|_| Peer::connect(broker, None)));
        dead.iter_mut().for_each(|peer| peer.die_after(&request[..sent_bytes]));
        wait_for_exhaustion(broker, &dead);
        Peer::connect(broker, None).call(&request);
        assert!(read(&mut broker.connect(), "t", 0) == [(0, value(0))]);
        assert_closed(clock, &dead);
        drop(dead);
        let budget = &broker.node().unwrap().node().budget;
        wait_for("memory to be released", || (budget.used(), budget.waiting()) == (0, 0));
    });
}

#[test]
fn a_large_write_does_not_wait_for_each_producer_that_died_with_a_full_window() {
    write_after_deaths(300_000);
}

#[test]
fn a_large_write_does_not_wait_for_each_producer_that_died_after_its_first_bytes() {
    write_after_deaths(100);
}

#[test]
fn a_peer_that_trickles_does_not_keep_the_temporary_file() {
    with_clock(SETTINGS, |broker, clock| {
        create(&mut broker.connect(), "t", 1, &[]);
        let request = produce_frame(0, 1);
        let mut slow = Vec::from_iter((0..DEAD).map(|_| Peer::connect(broker, None)));
        slow.iter_mut().for_each(|peer| peer.die_after(&request[..300_000]));
        wait_for_exhaustion(broker, &slow);
        Peer::connect(broker, None).call(&request);
        wait_for("the slow peers to be closed", || {
            slow.iter_mut().for_each(|peer| peer.die_after(&[0]));
            clock.advance(STALL_CHECK / 10);
            slow.iter().filter(|peer| peer.is_closed()).count() > slow.len() / 2
        });
    });
}

/// Live producers with `acks=0` wait in the same queue as the dead ones, and must not be taken for dead.
fn write_among_deaths(broker: &Broker, tls: Option<&tls::Client>) {
    const LIVE: usize = 10;
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    let unfinished = produce_frame(LIVE, 0).slice(..300_000);
    let live = Vec::from_iter((0..LIVE).map(|index| (Peer::connect(broker, tls), produce_frame(index, 0))));
    let mut dead = Vec::from_iter((0..DEAD).map(|_| Peer::connect(broker, tls)));
    std::thread::scope(|scope| {
        for ((mut peer, request), dying) in live.into_iter().zip(dead.chunks_mut(DEAD / LIVE)) {
            dying.iter_mut().for_each(|peer| peer.die_after(&unfinished));
            // The response to ApiVersions shows that the connection has survived both requests before it.
            scope.spawn(move || peer.call(&[&request[..], &request, &frame(18, 0, 3, &[])].concat()));
        }
    });
    wait_for("all records", || end_offset(&mut client, "t") == 2 * LIVE as i64);
    let value_at = |offset: usize| {
        // This limit yields exactly one batch.
        let mut response = client.call(&fetch_request(&[("t", 0, offset as i64)]).with_max_bytes(1), 12);
        values(&response.responses.remove(0).partitions.remove(0).records.unwrap()).remove(0).1
    };
    let mut stored = Vec::from_iter((0..2 * LIVE).map(value_at));
    stored.sort_unstable();
    assert!(stored == Vec::from_iter((0..2 * LIVE).map(|index| value(index / 2))), "the records differ");
}

#[test]
fn producers_that_wait_among_dead_ones_lose_no_record() {
    write_among_deaths(&Broker::with(SETTINGS), None);
}

#[test]
fn producers_that_wait_among_dead_ones_lose_no_record_over_tls() {
    let dir = tempfile::tempdir().unwrap();
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let store = dir.path().join("store.pem");
    std::fs::write(&store, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
    let keys = [("ssl.truststore.type", "PEM".to_owned()), ("ssl.truststore.certificates", own.cert.pem())];
    let keys = Keys::new(keys.map(|(key, value)| (key.to_owned(), value)).into(), JavaOptions::default());
    let secured = [
        "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        "advertised.listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
        "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL",
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.location={}", store.display()),
    ];
    write_among_deaths(&Broker::with(&[SETTINGS, &secured].concat()), Some(&tls::Client::new(&keys).unwrap()));
}

#[test]
fn without_disk_space_a_large_request_waits_for_memory_and_is_not_lost() {
    let broker = Broker::with(&[SETTINGS, &["log.dir.margin.bytes=1000000000000000"]].concat());
    // ApiVersions, with an unknown tagged field of 896 KiB.
    let mut body = vec![2, b'a', 2, b'b', 1, 99, 0x80, 0x80, 0x38];
    body.put_bytes(0, 0x38 << 14);
    let request = frame(18, 3, 2, &body);
    let mut dead = Vec::from_iter((0..6).map(|_| Peer::connect(&broker, None)));
    dead.iter_mut().for_each(|peer| peer.die_after(&request[..600_000]));
    wait_for_exhaustion(&broker, &dead);
    Peer::connect(&broker, None).call(&request);
    drop(dead);
    let budget = &broker.node().unwrap().node().budget;
    wait_for("memory to be released", || (budget.used(), budget.waiting()) == (0, 0));
}
