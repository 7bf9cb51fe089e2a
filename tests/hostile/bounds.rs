//! Reaches each resource limit of the node, and checks that the read loop pauses and resumes when capacity is free.
//!
//! The node runs in this process, so that its counters can be read and a partition be kept busy. A panic in one of its threads is
//! counted by a hook, and fails the test.

use super::{connect, is_closed, probe, receive};
use crate::harness::client::{Client, frame};
use crate::harness::fixture::*;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeProducersRequest, FetchResponse, FindCoordinatorRequest, InitProducerIdRequest,
    JoinGroupRequest, ListTransactionsRequest, ProduceRequest, ProduceResponse, SyncGroupRequest, join_group_request,
};
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_record::compression::Compression;
use ottla_server::limits::budget::Reservation;
use ottla_server::node::Node;
use ottla_server::node::memory::budgets;
use ottla_server::replica::Replica;
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once, mpsc};
use std::task::{Context, Waker};
use std::thread::JoinHandle;
use std::time::Duration;

/// The memory that a response may use, however much other responses hold.
const MEMORY_MIN: usize = 1 << 20;

static PANICS: AtomicUsize = AtomicUsize::new(0);

/// Counts panics of the node's threads from now on.
fn count_panics() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if matches!(std::thread::current().name(), Some("data" | "control" | "metadata" | "controller")) {
                PANICS.fetch_add(1, Ordering::Relaxed);
            }
            before(info);
        }));
    });
}

struct Fixture {
    broker: Broker,
    replica: Arc<Replica>,
}

impl Fixture {
    /// A node with a topic `t` of one partition.
    fn new(settings: &[&str]) -> Fixture {
        count_panics();
        // A small send buffer leaves unsent responses in the node, where they are counted.
        let broker = Broker::with(&[&["socket.send.buffer.bytes=102400"], settings].concat());
        let id = create(&mut broker.connect(), "t", 1, &[]);
        let replica = broker.node().unwrap().node().replicas.get(id, 0).expect("a replica");
        Fixture { broker, replica }
    }

    fn node(&self) -> &Arc<Node> {
        self.broker.node().unwrap().node()
    }

    fn address(&self) -> SocketAddr {
        self.broker.address
    }

    /// Keeps the partition's owner busy until the returned value is dropped: appends meanwhile wait in the inbox.
    fn hold(&self) -> Held {
        let (release, released) = mpsc::channel::<()>();
        let (entered, holds) = mpsc::channel();
        let replica = Arc::clone(&self.replica);
        let thread = std::thread::spawn(move || {
            replica.with_partition(|_, _| {
                entered.send(()).unwrap();
                let _ = released.recv();
            });
        });
        holds.recv().unwrap();
        Held { release: Some(release), thread: Some(thread) }
    }

    /// Checks that all memory has been released, that nothing panicked, and that the node still serves requests.
    fn finish(self) {
        let budget = Arc::clone(&self.node().budget);
        wait_for("memory to be released", || (budget.used(), budget.outgoing(), budget.waiting()) == (0, 0, 0));
        probe(self.address());
        drop(self.broker);
        assert_eq!(PANICS.load(Ordering::Relaxed), 0, "panics in the node's threads");
    }
}

struct Held {
    release: Option<mpsc::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Held {
    fn drop(&mut self) {
        drop(self.release.take());
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

/// A Produce frame with one record.
fn produce_frame(id: i32, value_bytes: usize, acks: i16) -> Bytes {
    let mut body = BytesMut::new();
    let value = vec![b'x'; value_bytes];
    let records = build(|b| {
        b.append_kv(now_ms(), None, Some(&value));
    });
    // The timeout is longer than any test blocks the partition.
    produce_request("t", 0, records, acks).with_timeout_ms(120_000).encode(&mut body, 9).unwrap();
    frame(0, 9, id, &body)
}

/// The base offset in the response to request `id`.
fn produced(stream: &mut TcpStream, id: i32) -> i64 {
    let mut reply = receive(stream).expect("an answer");
    assert_eq!((reply.get_i32(), reply.get_u8()), (id, 0), "answers come in order");
    let response = ProduceResponse::decode(&mut reply, 9).unwrap();
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0);
    partition.base_offset
}

/// Writes `bytes` to the stream on a background thread.
fn write_all(stream: &TcpStream, bytes: Vec<Bytes>) -> JoinHandle<()> {
    let mut stream = stream.try_clone().unwrap();
    std::thread::spawn(move || bytes.iter().for_each(|b| stream.write_all(b).unwrap()))
}

/// Polls `read` until its value has been stable for 250 ms, and returns that value.
fn settled<T: PartialEq + Copy>(read: impl Fn() -> T) -> T {
    let mut last = read();
    let mut same = 0;
    while same < 25 {
        std::thread::sleep(Duration::from_millis(10));
        let now = read();
        same = if now == last { same + 1 } else { 0 };
        last = now;
    }
    last
}

#[test]
fn requests_in_flight_of_one_connection_are_bounded() {
    in_flight_at_a_held_partition(67_000, 32);
}

#[test]
fn the_inbox_of_a_partition_is_full_with_two_mebibytes() {
    in_flight_at_a_held_partition(200_000, 11);
}

#[test]
fn batches_that_recompression_enlarges_wait_for_their_own_budget() {
    let f = Fixture::new(&["memory.limit.bytes=134217728", "compression.type=uncompressed"]);
    let held = f.hold();
    let records = build(|b| {
        b.compression(Compression::Zstd(3)).append_kv(now_ms(), None, Some(&vec![b'x'; 900_000]));
    });
    let mut clients = Vec::from_iter((0..20).map(|_| f.broker.connect()));
    let request = produce_request("t", 0, records, 1).with_timeout_ms(120_000);
    clients.iter_mut().for_each(|client| client.send(&request, 9));
    let batches = || {
        let budget = budgets(f.node()).into_iter().find(|budget| budget.name == "enlarged_batches");
        budget.unwrap().used_bytes / 900_000
    };
    // Four fit into a quarter of the request budget, and one may overdraw it.
    wait_for("the budget to fill", || batches() >= 5);
    assert_eq!(settled(batches), 5);
    drop(held);
    let offsets =
        clients.iter_mut().map(|it| it.receive::<ProduceRequest>(9).responses[0].partition_responses[0].base_offset);
    assert_eq!(BTreeSet::from_iter(offsets), BTreeSet::from_iter(0..20));
    wait_for("the budget to empty", || batches() == 0);
    f.finish();
}

/// Sends 60 MB on one connection to a blocked partition, and checks that exactly `entered` requests reach its inbox.
fn in_flight_at_a_held_partition(value_bytes: usize, entered: usize) {
    // Fix the size of the receive buffer, which the system could otherwise grow to tens of megabytes.
    let f = Fixture::new(&["socket.receive.buffer.bytes=102400"]);
    let held = f.hold();
    let stream = connect(f.address());
    let count = (60_000_000 / value_bytes) as i32;
    let frames: Vec<Bytes> = (0..count).map(|id| produce_frame(id, value_bytes, -1)).collect();
    let writer = write_all(&stream, frames);
    wait_for("all that may be in flight", || f.replica.waiting() >= entered);
    assert_eq!(settled(|| f.replica.waiting()), entered, "requests in flight");
    let used = settled(|| f.node().budget.used());
    assert!((entered * value_bytes..(entered + 3) * (value_bytes + 10_000)).contains(&used), "{used} bytes are held");
    assert!(!writer.is_finished(), "the client is pushed back");
    drop(held);
    let mut stream = stream;
    for id in 0..count {
        assert_eq!(produced(&mut stream, id), i64::from(id));
    }
    writer.join().unwrap();
    f.finish();
}

#[test]
fn a_full_inbox_of_a_partition_stops_its_connections_and_nobody_else() {
    let f = Fixture::new(&[]);
    let held = f.hold();
    const CONNECTIONS: i32 = 135;
    const EACH: i32 = 40;
    let streams: Vec<TcpStream> = (0..CONNECTIONS).map(|_| connect(f.address())).collect();
    for stream in &streams {
        (&*stream).write_all(&(0..EACH).flat_map(|id| produce_frame(id, 10, 1)).collect::<Vec<u8>>()).unwrap();
    }
    wait_for("a full inbox", || f.replica.waiting() >= 4096);
    assert_eq!(settled(|| f.replica.waiting()), 4096, "messages in the inbox");
    // Other partitions still accept writes.
    create(&mut f.broker.connect(), "other", 1, &[]);
    assert_eq!(produce(&mut f.broker.connect(), "other", batch(&["v"])).error_code, 0);
    drop(held);
    let mut offsets = Vec::new();
    for mut stream in streams {
        let of_one: Vec<i64> = (0..EACH).map(|id| produced(&mut stream, id)).collect();
        assert!(of_one.is_sorted(), "{of_one:?}");
        offsets.extend(of_one);
    }
    offsets.sort_unstable();
    assert_eq!(offsets, (0..i64::from(CONNECTIONS * EACH)).collect::<Vec<_>>());
    f.finish();
}

#[test]
fn the_nodes_byte_budget_is_kept_and_all_requests_complete() {
    const BUDGET: usize = 4 << 20;
    const VALUE: usize = 600_000;
    let f = Fixture::new(&["queued.max.request.bytes=4194304", "socket.request.max.bytes=1048576"]);
    let held = f.hold();
    let streams: Vec<TcpStream> = (0..30).map(|_| connect(f.address())).collect();
    let writers: Vec<_> =
        streams.iter().map(|s| write_all(s, (0..4).map(|id| produce_frame(id, VALUE, -1)).collect())).collect();
    wait_for("a full budget", || f.node().budget.used() > BUDGET - VALUE && f.node().budget.waiting() > 0);
    let used = settled(|| f.node().budget.used());
    assert!(used > BUDGET - VALUE && used < BUDGET + (1 << 20) + 100_000, "{used} bytes are held");
    assert!(f.node().budget.waiting() > 0, "readers wait");
    // Small requests do not wait for memory.
    let mut client = f.broker.connect();
    create(&mut client, "other", 1, &[]);
    assert_eq!(produce(&mut client, "other", batch(&["v"])).error_code, 0);
    assert!(f.replica.waiting() < 10);
    drop(held);
    let mut offsets = Vec::new();
    for mut stream in streams {
        offsets.extend((0..4).map(|id| produced(&mut stream, id)));
    }
    writers.into_iter().for_each(|w| w.join().unwrap());
    offsets.sort_unstable();
    assert_eq!(offsets, (0..120).collect::<Vec<_>>());
    f.finish();
}

#[test]
fn a_frame_gets_its_memory_at_once_only_after_one_of_half_its_size() {
    let f = Fixture::new(&[]);
    let budget = Arc::clone(&f.node().budget);
    let mut stream = connect(f.address());
    for (id, value_bytes, is_expected) in [(0, 200_000, false), (1, 390_000, true), (2, 900_000, false)] {
        let frame = produce_frame(id, value_bytes, -1);
        stream.write_all(&frame[..100]).unwrap();
        wait_for("the frame's first memory", || budget.used() > 0);
        let used = budget.used();
        assert!(if is_expected { used == frame.len() } else { used < 50_000 }, "{used} for {value_bytes} bytes");
        stream.write_all(&frame[100..]).unwrap();
        assert_eq!(produced(&mut stream, id), i64::from(id));
        wait_for("memory to be released", || budget.used() == 0);
    }
    f.finish();
}

#[test]
fn a_large_frame_gets_a_response_wherever_its_sender_pauses() {
    let f = Fixture::new(&[]);
    let budget = Arc::clone(&f.node().budget);
    let mut stream = connect(f.address());
    stream.write_all(&produce_frame(0, 300_000, -1)).unwrap();
    assert_eq!(produced(&mut stream, 0), 0);
    let small = frame(18, 0, 99, &[]);
    for (id, rest) in (1..).zip([1, 20_000, 53_000, 60_000, 131_072, 152_000, 290_000]) {
        wait_for("memory to be released", || budget.used() == 0);
        let frame = produce_frame(id, 300_000, -1);
        let (first, last) = frame.split_at(frame.len() - rest);
        stream.write_all(first).unwrap();
        wait_for("the frame's memory", || budget.used() > 0);
        last.chunks(7000).for_each(|piece| stream.write_all(piece).unwrap());
        assert_eq!(produced(&mut stream, id), i64::from(id));
        // A small request is not waited for as if it were the rest of a large one.
        stream.write_all(&small).unwrap();
        assert!(receive(&mut stream).is_some());
    }
    f.finish();
}

#[test]
fn waiting_requests_do_not_hold_their_large_frames() {
    let f = Fixture::new(&["queued.max.request.bytes=4194304", "socket.request.max.bytes=1048576"]);
    // A fetch that waits, in a frame that is a megabyte because of an unknown tagged field.
    let mut body = BytesMut::new();
    let patient = fetch_request(&[("t", 0, 0)]).with_max_wait_ms(60_000).with_min_bytes(1);
    patient.encode(&mut body, 12).unwrap();
    assert_eq!(body.last(), Some(&0));
    body.truncate(body.len() - 1);
    body.put_slice(&[1, 99, 0x80, 0x80, 0x38]);
    body.put_bytes(0, 0x38 << 14);
    let streams: Vec<TcpStream> = (0..20)
        .map(|id| {
            let mut stream = connect(f.address());
            stream.write_all(&frame(1, 12, id, &body)).unwrap();
            stream
        })
        .collect();
    wait_for("all to wait without memory", || f.node().budget.used() == 0 && f.node().budget.waiting() == 0);
    assert_eq!(settled(|| f.node().budget.used()), 0);
    assert_eq!(produce(&mut f.broker.connect(), "t", batch(&["v"])).error_code, 0);
    for (id, mut stream) in streams.into_iter().enumerate() {
        let mut reply = receive(&mut stream).expect("an answer");
        assert_eq!((reply.get_i32(), reply.get_u8()), (id as i32, 0));
        let response = FetchResponse::decode(&mut reply, 12).unwrap();
        assert_eq!(values(response.responses[0].partitions[0].records.as_ref().unwrap()), [(0, "v".to_owned())]);
    }
    f.finish();
}

#[test]
fn a_peer_that_never_reads_is_read_no_further_and_costs_little() {
    let f = Fixture::new(&[]);
    let mut client = f.broker.connect();
    for i in 0..40 {
        let value = i.to_string().repeat(500_000);
        assert_eq!(produce(&mut client, "t", batch(&[&value[..500_000]])).error_code, 0);
    }
    let mut body = BytesMut::new();
    let mut everything = fetch_request(&[("t", 0, 0)]);
    everything.topics[0].partitions[0].partition_max_bytes = 1 << 30;
    everything.encode(&mut body, 12).unwrap();
    const EACH: i32 = 5;
    let streams: Vec<TcpStream> = (0..20)
        .map(|_| {
            let mut stream = connect(f.address());
            (0..EACH).for_each(|id| stream.write_all(&frame(1, 12, id, &body)).unwrap());
            stream
        })
        .collect();
    // 20 MB of each response stays in files. The part in memory is shared with the log's tail cache.
    let outgoing = settled(|| f.node().budget.outgoing());
    assert!(outgoing < 20 * (17 << 20), "{outgoing}");
    probe(f.address());
    for mut stream in streams {
        for id in 0..EACH {
            let mut reply = receive(&mut stream).expect("an answer");
            assert_eq!((reply.get_i32(), reply.get_u8()), (id, 0));
            let response = FetchResponse::decode(&mut reply, 12).unwrap();
            let records = response.responses[0].partitions[0].records.clone().unwrap();
            assert!(records.len() > 20_000_000, "{}", records.len());
            let read = values(&records);
            assert_eq!(read.len(), 40);
            assert!(read.iter().enumerate().all(|(i, (offset, value))| {
                *offset == i as i64 && value.len() == 500_000 && value.starts_with(&i.to_string())
            }));
        }
    }
    f.finish();
}

/// Creates a group whose description takes about 900 KB.
fn make_large_group(broker: &Broker) {
    let mut client = broker.connect();
    find_coordinator(&mut client, "large");
    let protocol = join_group_request::JoinGroupRequestProtocol::default()
        .with_name(s("range"))
        .with_metadata(vec![7; 900_000].into());
    let join = JoinGroupRequest::default()
        .with_group_id(group("large"))
        .with_session_timeout_ms(300_000)
        .with_rebalance_timeout_ms(300_000)
        .with_protocol_type(s("consumer"))
        .with_protocols(vec![protocol]);
    let joined = client.call(&join, 3);
    let sync = SyncGroupRequest::default()
        .with_group_id(group("large"))
        .with_generation_id(joined.generation_id)
        .with_member_id(joined.member_id);
    assert_eq!((joined.error_code, client.call(&sync, 1).error_code), (0, 0));
}

#[test]
fn responses_to_small_requests_use_only_the_remaining_memory() {
    const LIMIT: usize = 32 << 20;
    let f = Fixture::new(&[&format!("queued.max.request.bytes={LIMIT}"), "socket.request.max.bytes=1048576"]);
    make_large_group(&f.broker);
    let mut body = BytesMut::new();
    DescribeGroupsRequest::default().with_groups(vec![group("large"); 1000]).encode(&mut body, 5).unwrap();
    let budget = Arc::clone(&f.node().budget);
    // No client reads its response. If each response could use half of the limit, they would use six times the limit.
    let streams: Vec<TcpStream> = (0..12)
        .map(|id| {
            let mut stream = TcpStream::connect(f.address()).unwrap();
            stream.write_all(&frame(15, 5, id, &body)).unwrap();
            stream
        })
        .collect();
    wait_for("responses", || budget.outgoing() > LIMIT / 2);
    let outgoing = settled(|| budget.outgoing());
    assert!(outgoing < LIMIT * 2, "{outgoing} bytes");
    drop(streams);
    f.finish();
}

/// Connects a peer that reads almost nothing, and sends its request.
fn connect_idler(address: SocketAddr, request: &[u8]) -> TcpStream {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    socket.set_recv_buffer_size(4096).unwrap();
    socket.connect(&address.into()).unwrap();
    let mut stream: TcpStream = socket.into();
    stream.write_all(request).unwrap();
    stream
}

#[test]
fn a_large_response_waits_for_memory() {
    const LIMIT: usize = 8 << 20;
    let f = Fixture::new(&[&format!("queued.max.request.bytes={LIMIT}"), "socket.request.max.bytes=1048576"]);
    make_large_group(&f.broker);
    let describe = |times| DescribeGroupsRequest::default().with_groups(vec![group("large"); times]);
    let mut body = BytesMut::new();
    describe(1).encode(&mut body, 5).unwrap();
    let budget = Arc::clone(&f.node().budget);
    let mut idlers = Vec::new();
    while settled(|| budget.outgoing()) < LIMIT / 8 * 7 {
        idlers.push(connect_idler(f.address(), &frame(15, 5, 1, &body)));
    }
    let before = budget.outgoing();
    let mut reader = f.broker.connect();
    reader.send(&describe(4), 5);
    wait_for("as much as there is room for", || budget.outgoing() >= before + MEMORY_MIN);
    drop(idlers);
    let response = reader.receive::<DescribeGroupsRequest>(5);
    assert_eq!(response.groups.iter().map(|group| group.error_code).collect::<Vec<_>>(), [0; 4]);
    f.finish();
}

#[test]
fn describe_producers_rejects_partitions_that_exceed_its_memory() {
    let f = Fixture::new(&["queued.max.request.bytes=4194304", "socket.request.max.bytes=1048576"]);
    let mut client = f.broker.connect();
    (0..100).for_each(|id| assert_eq!(produce(&mut client, "t", sequenced(id, 0, 0, 1)).error_code, 0));
    let topic = TopicRequest::default().with_name(name("t")).with_partition_indexes(vec![0; 4000]);
    let returned =
        client.call(&DescribeProducersRequest::default().with_topics(vec![topic]), 0).topics.remove(0).partitions;
    let results = returned.iter().take_while(|it| (it.error_code, it.active_producers.len()) == (0, 100)).count();
    assert!((100..1000).contains(&results), "{results}");
    assert!(returned[results..].iter().all(|it| (it.error_code, it.active_producers.len()) == (42, 0)));
    assert_eq!(returned.len(), 4000);
    f.finish();
}

#[test]
fn large_listings_wait_while_responses_take_all_memory() {
    const LIMIT: usize = 2 << 20;
    const IDS: usize = 200;
    const ID_BYTES: usize = 30_000;
    let (limit, one) = (format!("queued.max.request.bytes={LIMIT}"), "transaction.state.log.num.partitions=1");
    let f = Fixture::new(&[&limit, "socket.request.max.bytes=1048576", one]);
    let mut client = f.broker.connect();
    let find = FindCoordinatorRequest::default().with_key_type(1).with_key(s("x"));
    wait_for("a coordinator", || client.call(&find, 3).error_code == 0);
    for id in 0..IDS {
        let request = InitProducerIdRequest::default().with_transaction_timeout_ms(60_000);
        let request = request.with_transactional_id(Some(s(&format!("{id:0ID_BYTES$}")).into()));
        assert_eq!(client.call(&request, 4).error_code, 0);
    }
    let mut body = BytesMut::new();
    ListTransactionsRequest::default().encode(&mut body, 0).unwrap();
    let budget = Arc::clone(&f.node().budget);
    let begin = std::time::Instant::now();
    let idlers: Vec<TcpStream> = (0..20).map(|id| connect_idler(f.address(), &frame(66, 0, id, &body))).collect();
    wait_for("more responses than the node has room for", || budget.is_outgoing_above_limit());
    // A small listing does not wait for memory. Listings are built in turn, so it follows those of the idle clients.
    let none = ListTransactionsRequest::default().with_state_filters(vec![s("Ongoing")]);
    assert_eq!(client.call(&none, 0).transaction_states, []);
    let outgoing = settled(|| budget.outgoing());
    // Some listings may be under way when the memory runs out. After that, one is let through every three seconds.
    let listings_max = 6 + begin.elapsed().as_secs() as usize / 3;
    assert!(outgoing < listings_max * IDS * ID_BYTES, "{outgoing} bytes");
    drop(idlers);
    assert_eq!(client.call(&ListTransactionsRequest::default(), 0).transaction_states.len(), IDS);
    f.finish();
}

/// Above the budget a peer must read its responses.
#[test]
fn peers_that_do_not_read_large_responses_are_closed_once_the_node_holds_too_many() {
    let f = Fixture::new(&["queued.max.request.bytes=4194304", "socket.request.max.bytes=1048576"]);
    // A request that names this group several times gets a response of 2.7 MB.
    make_large_group(&f.broker);
    let describe = DescribeGroupsRequest::default().with_groups(vec![group("large"); 5]);
    let mut body = BytesMut::new();
    describe.encode(&mut body, 5).unwrap();
    let mut streams: Vec<TcpStream> = (0..12)
        .map(|_| connect_idler(f.address(), &(0..12).flat_map(|id| frame(15, 5, id, &body)).collect::<Vec<u8>>()))
        .collect();
    let budget = Arc::clone(&f.node().budget);
    wait_for("more responses than the node has room for", || budget.is_outgoing_above_limit());
    let mut reader = Client::connect(f.address());
    let deadline = std::time::Instant::now() + Duration::from_secs(40);
    while budget.is_outgoing_above_limit() {
        assert!(std::time::Instant::now() < deadline, "{} bytes are still held", budget.outgoing());
        // A client that reads its responses is served throughout.
        assert_eq!(reader.call(&describe, 5).groups[0].members[0].member_metadata.len(), 900_000);
        std::thread::sleep(Duration::from_millis(100));
    }
    let mut closed = 0;
    for stream in &mut streams {
        stream.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        let mut buffer = vec![0; 1 << 20];
        loop {
            match stream.read(&mut buffer) {
                Ok(0) => break closed += 1,
                Ok(_) => {}
                Err(e) if matches!(e.kind(), std::io::ErrorKind::WouldBlock | std::io::ErrorKind::TimedOut) => break,
                Err(_) => break closed += 1,
            }
        }
    }
    assert!(closed > 0, "nobody was closed");
    drop(streams);
    f.finish();
}

#[test]
fn peers_that_do_not_read_are_closed_at_a_budget_that_the_memory_limit_has_lowered() {
    let f = Fixture::new(&["memory.limit.bytes=67108864"]);
    make_large_group(&f.broker);
    let mut body = BytesMut::new();
    DescribeGroupsRequest::default().with_groups(vec![group("large")]).encode(&mut body, 5).unwrap();
    let budget = Arc::clone(&f.node().budget);
    let mut idlers = Vec::new();
    while !budget.is_outgoing_above_limit() {
        assert!(idlers.len() < 100, "the responses hold only {} bytes", budget.outgoing());
        let idler = connect_idler(f.address(), &frame(15, 5, 1, &body));
        assert_eq!(idler.peek(&mut [0]).unwrap(), 1);
        idlers.push(idler);
    }
    wait_for("a stalled peer to be closed", || !budget.is_outgoing_above_limit());
    drop(idlers);
    f.finish();
}

#[test]
fn a_peer_that_reads_nothing_is_closed_when_others_wait_for_the_memory_of_its_next_request() {
    const LIMIT: usize = 64 << 20;
    const SENT: usize = 12 << 20;
    let f = Fixture::new(&[&format!("queued.max.request.bytes={LIMIT}"), "socket.request.max.bytes=16777216"]);
    let budget = Arc::clone(&f.node().budget);
    // The response repeats the names of the unknown topics, so it does not fit into the socket's buffers.
    let mut request = produce_request("t", 0, batch(&["value"]), -1).with_timeout_ms(120_000);
    let topic = request.topic_data[0].clone();
    request.topic_data.extend((0..2000).map(|index| topic.clone().with_name(name(&format!("{index:0249}")))));
    let mut body = BytesMut::new();
    request.encode(&mut body, 9).unwrap();

    // The node reads a part of the next Produce while the first one waits for its partition.
    let held = f.hold();
    let mut idler = connect_idler(f.address(), &frame(0, 9, 1, &body));
    idler.set_write_timeout(Some(Duration::from_secs(120))).unwrap();
    idler.write_all(&frame(0, 9, 2, &vec![0; SENT])[..SENT]).unwrap();
    wait_for("the memory of the second request", || budget.used() >= SENT);
    drop(held);
    wait_for("the first response", || budget.outgoing() > 0);
    assert!(budget.used() > SENT / 4 && !budget.is_outgoing_above_limit());

    {
        let context = &mut Context::from_waker(Waker::noop());
        let (mut overdrawing, mut other) = (Reservation::new(&budget), Reservation::new(&budget));
        assert!(Box::pin(overdrawing.grow(LIMIT)).as_mut().poll(context).is_ready());
        let mut waiting = Box::pin(other.grow(1));
        assert!(waiting.as_mut().poll(context).is_pending());
        wait_for("the peer to be closed", || (budget.used(), budget.outgoing()) == (LIMIT, 0));
    }
    f.finish();
}

/// ApiVersions v3 with a tag of 2 MiB.
fn large_request() -> Bytes {
    let mut body = BytesMut::from(&[2, b'a', 2, b'b', 1, 99, 0x80, 0x80, 0x80, 1][..]);
    body.put_bytes(0, 2 << 20);
    frame(18, 3, 1, &body)
}

#[test]
fn a_client_holding_the_last_memory_must_keep_sending() {
    let f = Fixture::new(&["queued.max.request.bytes=2200000", "socket.request.max.bytes=2200000"]);
    let whole = large_request();
    // The first client stays within the budget and may keep its memory. The second exceeds the budget.
    let mut first = connect(f.address());
    first.write_all(&whole[..2_000_000]).unwrap();
    wait_for("the first's memory", || f.node().budget.used() >= 2_000_000);
    let mut idler = connect(f.address());
    idler.write_all(&whole[..1_500_000]).unwrap();
    wait_for("the idler's memory", || f.node().budget.used() >= 3_500_000);
    let mut other = connect(f.address());
    let writer = write_all(&other, vec![whole.clone()]);
    wait_for("the other to wait", || f.node().budget.waiting() > 0);
    assert!(is_closed(&mut idler), "it holds up another and sends nothing");
    assert!(receive(&mut other).is_some());
    writer.join().unwrap();
    first.write_all(&whole[2_000_000..]).unwrap();
    assert!(receive(&mut first).is_some());
    f.finish();
}

#[test]
fn a_client_holding_memory_within_the_limit_must_keep_sending_while_others_wait() {
    let f = Fixture::new(&["queued.max.request.bytes=4300000", "socket.request.max.bytes=2200000"]);
    let whole = large_request();
    let silent = [connect(f.address()), connect(f.address())];
    for mut stream in &silent {
        stream.write_all(&whole[..2_000_000]).unwrap();
    }
    wait_for("the memory of the silent", || f.node().budget.used() >= 4_000_000);
    // A request that exceeds the limit is waiting for a disk or for followers, so no client is at fault.
    let held = f.hold();
    let mut producer = connect(f.address());
    producer.write_all(&produce_frame(1, 1_000_000, -1)).unwrap();
    wait_for("the producer's request", || f.replica.waiting() > 0);
    let mut other = connect(f.address());
    let writer = write_all(&other, vec![whole]);
    wait_for("the other to wait", || f.node().budget.waiting() > 0);
    // The request can be served only once the silent clients' memory is freed.
    assert!(receive(&mut other).is_some());
    writer.join().unwrap();
    drop((held, silent));
    assert_eq!(produced(&mut producer, 1), 0);
    f.finish();
}
