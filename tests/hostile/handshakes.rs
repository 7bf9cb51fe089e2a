//! Connections that never complete authentication.

use super::child::Node;
use crate::harness::client::Client;
use crate::node::security::{PLAIN_USERS, authenticate, handshake};
use kafka_protocol::messages::MetadataRequest;
use ottla_security::{JavaOptions, Keys, tls};
use ottla_seed_runner::size;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

const CONNECTIONS: usize = 10_000;
/// The memory for unauthenticated connections on two listeners, their sockets, and the node itself. Without a bound it
/// would be a gigabyte.
const PEAK_MAX_KIB: u64 = 228 * 1024;

#[test]
#[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
fn ten_thousand_unfinished_handshakes_take_bounded_memory_and_keep_nobody_out() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    // Holding these sockets reserves their ports.
    let held = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [secured, guarded] =
        held.each_ref().map(|held| SocketAddr::from(([127, 0, 0, 2], held.local_addr().unwrap().port())));
    let (dir, own) =
        (tempfile::tempdir().unwrap(), rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap());
    let store = dir.path().join("store.pem");
    std::fs::write(&store, own.signing_key.serialize_pem() + &own.cert.pem()).unwrap();
    let client_keys = [("ssl.truststore.type", "PEM".to_owned()), ("ssl.truststore.certificates", own.cert.pem())];
    let client = tls::Client::new(&Keys::new(
        client_keys.map(|(key, value)| (key.to_owned(), value)).into(),
        JavaOptions::default(),
    ))
    .unwrap();
    let session = || rustls::ClientConnection::new(client.config(), tls::server_name("localhost").unwrap()).unwrap();
    let mut node = Node::start(&[
        &format!("listeners=OPEN://127.0.0.1:0,SSL://{secured},PLAINTEXT://{guarded}"),
        "listener.security.protocol.map=OPEN:PLAINTEXT,SSL:SSL,PLAINTEXT:SASL_PLAINTEXT",
        "inter.broker.listener.name=OPEN",
        "socket.listen.backlog.size=4096",
        "sasl.enabled.mechanisms=PLAIN",
        "ssl.keystore.type=PEM",
        &format!("ssl.keystore.location={}", store.display()),
        PLAIN_USERS,
    ]);
    node.peak_max_kib = PEAK_MAX_KIB;

    let mut hello = Vec::new();
    session().write_tls(&mut hello).unwrap();
    // TLS records with a ClientHello of 64 KiB whose end is missing.
    let long_hello: Vec<u8> =
        (0..3).flat_map(|_| [&[22, 3, 1, 64, 0, 1, 0, 255, 0][..], &[0; 16_380]].concat()).collect();
    let long_login = [&500_000_i32.to_be_bytes()[..], &[0, 17], &[0; 200_000]].concat();
    let kinds = |hello| -> [(SocketAddr, &[u8]); 5] {
        [(secured, &[]), (secured, hello), (secured, &long_hello), (guarded, &[0, 0]), (guarded, &long_login)]
    };
    // A complete ClientHello costs the node a key exchange and a signature, which are slow in an unoptimised build. So
    // in the gate, nine in ten are missing their last byte.
    let hellos = (0..size(10, 1)).map(|n| if n == 0 { &hello[..] } else { &hello[..hello.len() - 1] });
    let mut unfinished = Vec::new();
    for (address, bytes) in hellos.flat_map(kinds).cycle().take(CONNECTIONS) {
        let mut stream = TcpStream::connect(address).unwrap();
        // The node may have closed the connection already.
        let _ = stream.write_all(bytes);
        unfinished.push(stream);
    }

    let mut client = Client::connect(guarded);
    handshake(&mut client, "PLAIN", 1);
    assert_eq!(authenticate(&mut client, "\0alice\0alice").error_code, 0);
    assert_eq!(client.call(&MetadataRequest::default(), 12).brokers.len(), 1);
    let mut stream = rustls::StreamOwned::new(session(), TcpStream::connect(secured).unwrap());
    stream.write_all(&crate::harness::client::frame(18, 0, 7, &[])).unwrap();
    let mut head = [0; 10];
    stream.read_exact(&mut head).unwrap();
    assert_eq!(head[4..], [0, 0, 0, 7, 0, 0]);
    node.check("unfinished handshakes");
    node.stop();
}
