//! Small inputs that ask for much work: a node with a memory limit does it within its budget, or returns an error.

use super::batches::{around, varint, zstd_bomb};
use super::child::Node;
use crate::harness::client::Client;
use crate::harness::fixture::*;
use ottla_protocol::messages::list_offsets_request::ListOffsetsRequest;
use ottla_record::batch::{BatchError, batches, for_each_record};
use ottla_record::compression::Compression;

const MESSAGE_TOO_LARGE: i16 = 10;

/// Starts a node with a limit of 128 MiB, which may grow by `more_mib`.
fn limited(more_mib: u64) -> (Node, Client) {
    let mut node = Node::start(&["memory.limit.bytes=134217728", "log.cleaner.backoff.ms=20"]);
    let mut client = Client::connect(node.address);
    create(&mut client, "t", 1, &[]);
    node.peak_max_kib = node.peak_kib().unwrap_or(0) + more_mib * 1024;
    (node, client)
}

#[test]
fn a_small_batch_of_100_megabytes_is_compacted_in_little_memory() {
    let (node, mut client) = limited(40);
    let configs = [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.001"), ("segment.ms", "1")];
    create(&mut client, "compacted", 1, &configs);
    let value = vec![b'x'; 50 << 20];
    let records = build(|builder| {
        builder.compression(Compression::Zstd(3)).append_kv(1, Some(b"huge"), Some(&value));
        (0..2500).for_each(|_| _ = builder.append_kv(1, Some(b"small"), Some(&value[..20_000])));
    });
    assert_eq!(produce(&mut client, "compacted", records).error_code, 0);
    assert_eq!(produce(&mut client, "compacted", keyed("roll", "1")).error_code, 0);
    let first_count = |client: &mut Client| {
        let stored = fetch(client, "compacted", 0).records.unwrap_or_default();
        batches(&stored).flatten().next().map(|(header, _)| header.record_count)
    };
    wait_for("compaction", || first_count(&mut client) == Some(2));
    node.stop();
}

#[test]
fn the_highest_zstd_level_takes_little_memory() {
    let (node, mut client) = limited(40);
    create(&mut client, "zstd", 1, &[("compression.type", "zstd"), ("compression.zstd.level", "22")]);
    let values = ["x".repeat(1000), "y".repeat(900_000)];
    values.iter().for_each(|value| assert_eq!(produce(&mut client, "zstd", batch(&[value])).error_code, 0));
    let mut stored = Vec::new();
    let records = fetch(&mut client, "zstd", 0).records.unwrap();
    for (_, range) in batches(&records).flatten() {
        let read = for_each_record::<BatchError>(&records[range], usize::MAX, |_, record| {
            stored.push(String::from_utf8_lossy(record.value.unwrap()).into_owned());
            Ok(())
        });
        read.unwrap();
    }
    assert!(stored == values);
    node.stop();
}

#[test]
fn a_window_above_the_budget_is_rejected_with_its_cause_only_if_it_is_filled() {
    let (node, mut client) = limited(80);
    let with_value = |blocks: usize| {
        let (mut start, value_bytes) = (Vec::new(), (blocks as i64) * (128 << 10) - 1);
        varint(value_bytes + 9, &mut start);
        start.push(0);
        // The last of the frame's zeros is the number of headers.
        [0, 0, -1, value_bytes].into_iter().for_each(|number| varint(number, &mut start));
        around(4, 1, &zstd_bomb(27, &start, blocks))
    };
    assert_eq!(produce(&mut client, "t", with_value(160)).error_code, 0);
    let rejected = produce(&mut client, "t", with_value(1600));
    assert_eq!(rejected.error_code, MESSAGE_TOO_LARGE);
    assert!(rejected.error_message.unwrap().contains("more than 32 MiB of memory"));
    // Compaction could decompress this batch, but not rewrite it. The records have no keys, which is noticed only later.
    create(&mut client, "compacted", 1, &[("cleanup.policy", "compact")]);
    assert_eq!(produce(&mut client, "compacted", with_value(240)).error_code, MESSAGE_TOO_LARGE);
    assert_eq!(produce(&mut client, "t", with_value(240)).error_code, 0);
    node.stop();
}

#[test]
fn simultaneous_lookups_by_timestamp_take_turns() {
    let (node, mut client) = limited(40);
    let value = "x".repeat(900_000);
    (0..4).for_each(|i| assert_eq!(produce(&mut client, "t", batch_at(100 + i, &[&value])).error_code, 0));
    let request = |index: usize| list_offsets_request("t", &[(0, 100 + index as i64 % 4)]);
    let mut clients = Vec::from_iter((0..200).map(|_| Client::connect(node.address)));
    clients.iter_mut().enumerate().for_each(|(index, client)| client.send(&request(index), 11));
    for (index, client) in clients.iter_mut().enumerate() {
        let found = client.receive::<ListOffsetsRequest>(11).topics.remove(0).partitions.remove(0);
        assert_eq!((found.error_code, found.offset), (0, index as i64 % 4));
    }
    node.stop();
}

#[test]
fn a_compacted_topic_accepts_only_what_compaction_can_rewrite() {
    let sizes =
        ["socket.request.max.bytes=16777216", "queued.max.request.bytes=16777216", "message.max.bytes=16000000"];
    let mut node = Node::start(&[&sizes[..], &["memory.limit.bytes=67108864"]].concat());
    node.peak_max_kib = node.peak_kib().unwrap_or(0) + 80 * 1024;
    let mut client = Client::connect(node.address);
    let compact = ("cleanup.policy", "compact");
    create(&mut client, "plain", 1, &[compact]);
    create(&mut client, "zstd", 1, &[compact, ("compression.type", "zstd"), ("compression.zstd.level", "9")]);
    let codes = [("plain", 6 << 20), ("plain", 9 << 20), ("zstd", 1 << 20)]
        .map(|(topic, bytes)| produce(&mut client, topic, keyed("k", &"x".repeat(bytes))).error_code);
    assert_eq!(codes, [0, MESSAGE_TOO_LARGE, 0]);
    node.stop();
}
