//! A node returns the memory of a burst to the operating system.

use super::child::Node;
use super::{connect, receive};
use crate::harness::client::frame;
use crate::harness::fixture::wait_for;
use bytes::BufMut;
use std::io::Write;

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux reports anonymous memory")]
fn the_memory_of_a_burst_returns_while_its_clients_stay_connected() {
    let node = Node::start(&["queued.max.request.bytes=268435456"]);
    let anonymous_mib = || node.status("RssAnon:") / 1024;
    // ApiVersions, with an unknown tagged field of 512 KiB.
    let mut body = vec![2, b'a', 2, b'b', 1, 99, 0x80, 0x80, 32];
    body.put_bytes(0, 512 << 10);
    let request = frame(18, 3, 1, &body);
    let (most, last) = request.split_at(request.len() - 1);
    let before = anonymous_mib();
    let mut clients = Vec::new();
    for _ in 0..100 {
        // A first request makes the allocator take such buffers from its heap.
        let mut client = connect(node.address);
        client.write_all(&request).unwrap();
        assert!(receive(&mut client).is_some());
        client.write_all(most).unwrap();
        clients.push(client);
    }
    wait_for("the node to hold the requests", || anonymous_mib() > before + 30);
    // Every tenth request stays incomplete, so that the allocator cannot simply shorten its heap.
    for client in clients.chunks_mut(10).flat_map(|ten| &mut ten[..9]) {
        client.write_all(last).unwrap();
        assert!(receive(client).is_some());
    }
    // Each worker keeps some memory of its own.
    let allowed = before + 20 + 2 * ottla_server::limits::cores() as u64;
    wait_for("the memory to return", || anonymous_mib() < allowed);
}
