//! The directory of a node with tiered topics, and their store beside it: records and an aborted transaction that only
//! the store has, an advanced log start offset, and a deleted topic.

use super::{KEPT, TIME, delete_records};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::transactions::{ABORT, COMMIT, LONG_BACKOFF, Producer};
use std::net::SocketAddr;
use std::path::Path;

const RECORDS: i64 = 6;
/// The log start offset of the topic `tiered`.
const START: i64 = 2;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
/// Topic settings that give each batch its own segment, which is deleted locally as soon as it is uploaded.
const CONFIGS: [(&str, &str); 4] =
    [KEPT, ("remote.storage.enable", "true"), ("internal.segment.bytes", "100"), ("local.retention.bytes", "0")];

pub(super) fn settings(home: &Path) -> Vec<String> {
    let store = format!("rsm.config.storage.url=file://{}/store", home.display());
    let all = [
        &store,
        "remote.log.manager.task.interval.ms=20",
        "log.retention.check.interval.ms=20",
        "log.initial.task.delay.ms=0",
        "rlmm.config.remote.log.metadata.topic.num.partitions=2",
        "transaction.state.log.num.partitions=1",
        LONG_BACKOFF,
    ];
    all.map(str::to_owned).into()
}

fn offset(client: &mut Client, topic: &str, timestamp: i64) -> i64 {
    client.call(&list_offsets_request(topic, &[(0, timestamp)]), 9).topics[0].partitions[0].offset
}

fn append_and_tier(client: &mut Client, topic: &str, at: i64) {
    let appended = produce(client, topic, batch_at(TIME + at, &[&at.to_string()]));
    assert_eq!((appended.error_code, appended.base_offset), (0, at));
    wait_for("the local segments are gone", || offset(client, topic, EARLIEST_LOCAL) > at);
}

/// How many objects of the topic's partition 0 the store has. A segment is three of them.
fn objects(home: &Path, topic: &str) -> usize {
    let topics = std::fs::read_dir(home.join("store")).unwrap().map(Result::unwrap);
    let named = topics.filter(|entry| entry.file_name().to_string_lossy().starts_with(&format!("{topic}-")));
    named.flat_map(|entry| std::fs::read_dir(entry.path().join("0"))).flatten().count()
}

/// Stores everything that [`check`] looks for.
pub(super) fn fill(home: &Path, address: SocketAddr) {
    let client = &mut Client::connect(address);
    create(client, "tiered", 1, &CONFIGS);
    create(client, "gone", 1, &[&CONFIGS[..], &[("file.delete.delay.ms", "0")]].concat());
    create(client, "t", 1, &CONFIGS);
    for at in 0..RECORDS {
        append_and_tier(client, "tiered", at);
    }
    delete_records(client, "tiered", START);
    wait_for("the objects before the start go", || objects(home, "tiered") == 3 * (RECORDS - START) as usize);

    append_and_tier(client, "gone", 0);
    delete(client, "gone");
    wait_for("the objects of the deleted topic go", || objects(home, "gone") == 0);

    let mut producer = Producer::on(Client::connect(address));
    for end in [ABORT, COMMIT] {
        assert_eq!(producer.write(), 0);
        assert_eq!(producer.end(end), 0);
    }
    wait_for("the transactions are tiered", || offset(client, "t", EARLIEST_LOCAL) == 4);
}

/// Checks that everything of [`fill`] is there, and that tiering continues. `round` counts the earlier calls.
pub(super) fn check(home: &Path, address: SocketAddr, round: i32) {
    let client = &mut Client::connect(address);
    let end = RECORDS + i64::from(round);
    assert_eq!(offset(client, "tiered", EARLIEST_LOCAL), end);
    append_and_tier(client, "tiered", end);
    assert_eq!(offset(client, "tiered", EARLIEST), START);
    for at in START..=end {
        wait_for("a remote record", || read(client, "tiered", at).first() == Some(&(at, at.to_string())));
    }
    assert_eq!(offset(client, "tiered", TIME + 3), 3);
    assert_eq!(objects(home, "tiered"), 3 * (end + 1 - START) as usize);

    for (at, aborted) in [(0, vec![0]), (2, vec![])] {
        let request = fetch_request(&[("t", 0, at)]).with_isolation_level(1);
        let mut fetched = Default::default();
        wait_for("a remote transaction", || {
            fetched = client.call(&request, 12).responses.remove(0).partitions.remove(0);
            fetched.records.as_ref().is_some_and(|records| !records.is_empty())
        });
        assert_eq!(values(&fetched.records.unwrap())[0], (at, "v".to_owned()));
        assert_eq!(Vec::from_iter(fetched.aborted_transactions.iter().flatten().map(|it| it.first_offset)), aborted);
    }
}
