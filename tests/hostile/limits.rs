//! Limits on the number of connections and on their idle time.

use super::child::Node;
use super::{connect, is_closed, receive};
use crate::harness::client::frame;
use crate::harness::fixture::*;
use bytes::BytesMut;
use kafka_protocol::protocol::Encodable;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

fn gets_response(stream: &mut TcpStream) -> bool {
    stream.write_all(&frame(18, 0, 1, &[])).is_ok() && receive(stream).is_some()
}

#[test]
fn above_max_connections_the_next_waits_until_one_is_closed() {
    // The limit leaves one connection for `node.check`.
    let mut node = Node::start(&["max.connections=6"]);
    let mut open: Vec<TcpStream> = (0..5).map(|_| connect(node.address)).collect();
    assert!(open.iter_mut().all(gets_response));
    node.check("five connections");
    let mut sixth = connect(node.address);
    assert!(gets_response(&mut sixth));
    let mut seventh = connect(node.address);
    seventh.write_all(&frame(18, 0, 1, &[])).unwrap();
    seventh.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    assert!(seventh.read(&mut [0]).is_err(), "a seventh connection is served");
    assert!(open.iter_mut().all(gets_response), "the open connections are still served");
    drop(open.pop());
    seventh.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    assert!(receive(&mut seventh).is_some(), "the seventh connection is served once a slot is free");
    drop(open);
    node.check("all that waited");
    node.stop();
}

#[test]
#[cfg_attr(target_vendor = "apple", ignore = "macOS has no loopback address but 127.0.0.1")]
fn above_max_connections_per_ip_the_next_is_closed() {
    let mut node = Node::start(&["max.connections.per.ip=3"]);
    // Connect from a second address, so that `node.check` is not affected by the limit.
    let connect = |to: SocketAddr| {
        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from(([127, 0, 0, 3], 0)).into()).unwrap();
        socket.connect(&to.into()).unwrap();
        let stream: TcpStream = socket.into();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        stream
    };
    for _ in 0..3 {
        let mut open = Vec::new();
        // Slots become free when the node notices that their connections are closed.
        wait_for("three slots", || {
            let mut stream = connect(node.address);
            if gets_response(&mut stream) {
                open.push(stream);
            }
            open.len() == 3
        });
        for _ in 0..5 {
            assert!(is_closed(&mut connect(node.address)), "a fourth connection");
        }
        assert!(open.iter_mut().all(gets_response));
    }
    node.check("connections of one address");
    node.stop();
}

#[test]
fn a_connection_that_moves_no_byte_is_closed_whatever_it_waits_for() {
    let mut node = Node::start(&["connections.max.idle.ms=3000"]);
    let mut client = crate::harness::client::Client::connect(node.address);
    create(&mut client, "t", 1, &[]);
    let value = "x".repeat(1 << 20).into_bytes();
    for _ in 0..20 {
        let mut builder = ottla_record::batch::BatchBuilder::new(0);
        builder.append_kv(now_ms(), None, Some(&value[..1_000_000]));
        assert_eq!(produce(&mut client, "t", builder.build().unwrap()).error_code, 0);
    }
    let silent = connect(node.address);
    let mut partial = connect(node.address);
    partial.write_all(&[0, 0, 1, 0, 0, 18]).unwrap();
    let mut partial_large = connect(node.address);
    partial_large.write_all(&[&[0, 0x70, 0, 0][..], &[0; 100_000]].concat()).unwrap();
    // A fetch that waits for ten minutes.
    let mut waiting = connect(node.address);
    let mut body = BytesMut::new();
    let patient = fetch_request(&[("t", 0, 20)]).with_max_wait_ms(600_000).with_min_bytes(1 << 20);
    patient.encode(&mut body, 12).unwrap();
    waiting.write_all(&frame(1, 12, 1, &body)).unwrap();
    // A peer that asks for far more than its socket holds, and reads nothing.
    let deaf = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    deaf.set_recv_buffer_size(4096).unwrap();
    deaf.connect(&node.address.into()).unwrap();
    let mut deaf: TcpStream = deaf.into();
    let mut body = BytesMut::new();
    let mut greedy = fetch_request(&[("t", 0, 0)]);
    greedy.topics[0].partitions[0].partition_max_bytes = 1 << 30;
    greedy.encode(&mut body, 12).unwrap();
    deaf.write_all(&frame(1, 12, 1, &body)).unwrap();

    // Connections that keep sending stay open.
    let mut busy = connect(node.address);
    let mut drip = connect(node.address);
    let dripped = frame(18, 0, 1, &[]);
    for byte in dripped.iter() {
        drip.write_all(&[*byte]).unwrap();
        assert!(gets_response(&mut busy));
        std::thread::sleep(Duration::from_millis(4500 / dripped.len() as u64));
    }
    assert!(receive(&mut drip).is_some(), "a slow request is answered");
    for (mut stream, what) in
        [(silent, "silent"), (partial, "partial"), (partial_large, "large and partial"), (waiting, "waiting")]
    {
        assert!(is_closed(&mut stream), "{what}");
    }
    let mut got = 0;
    let mut buffer = vec![0; 1 << 20];
    deaf.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    while let Ok(n @ 1..) = deaf.read(&mut buffer) {
        got += n;
    }
    assert!(got < 20_000_000, "a peer that does not read is closed: it got {got} bytes");
    node.check("idle connections");
    node.stop();
}
