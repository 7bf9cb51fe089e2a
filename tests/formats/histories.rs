//! What format version 6 remembers about a partition's past: a manifest's entries about DeleteRecords and compaction,
//! and the ISR history in a metadata snapshot.
//!
//! A node that ignored them could still serve intact data, so these tests call the code that reads each file.

use super::corrupt::MANIFEST;
use super::recovery::{disk, open_log};
use super::{KEPT, NODES, Released, TIME, all, has_format_6, set_config, unpack_all};
use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::followers::{reassign, replicated_on};
use ottla_controller::raft::inspection::Inspection;
use ottla_storage::log::{CompactionReport, DeletedPrefix, OffsetAndEpoch, OpenParams};
use std::fs;
use std::path::{Path, PathBuf};

const TOPIC: i8 = 2;
const ENDS: [&str; 2] = ["stopped", "killed"];
/// A `NoOpRecord` up to the number of its only tagged field, which is 20340.
const ISR_HISTORY_START: [u8; 7] = [1, 20, 0, 1, 0xf4, 0x9e, 0x01];

/// Fills a cluster and stops its third node. Returns the other two, which have the topics `deleted` and `purged`.
pub(super) fn fill(binary: &str, homes: &[PathBuf; 3]) -> [Released; 2] {
    let settings = ["log.cleaner.backoff.ms=100", "metadata.log.max.snapshot.interval.ms=500"];
    let [first, second, third] = Released::start_cluster_with(binary, homes, &settings);
    let (client, remaining) = (&mut Client::connect(first.address), &homes[..2]);
    fill_deleted(client, remaining);
    fill_purged(client, remaining);

    replicated_on(client, "shrunk", 1, [1, 3]);
    third.end("-TERM");
    // A snapshot needs a history only if the partition has changed again since the replica left its ISR.
    reassign(client, "shrunk", &[3, 1]);
    wait_for("the snapshots", || remaining.iter().all(|home| has_isr_history(home)));
    [first, second]
}

/// Creates a topic that node 1 leads in leader epoch 1, because a stored epoch of 0 would look like a default.
fn create_in_epoch_1(client: &mut Client, topic: &str, configs: &[(&str, &str)]) {
    replicated_on(client, topic, 1, [2, 1]);
    configs.iter().for_each(|(key, value)| set_config(client, TOPIC, topic, key, value));
    reassign(client, topic, &[1, 2]);
    wait_for("the election", || list_offsets(client, topic, &[(0, -1)])[0].error_code == 0);
}

fn fill_deleted(client: &mut Client, homes: &[PathBuf]) {
    create_in_epoch_1(client, "deleted", &[KEPT]);
    for value in ["a", "b", "c", "d"] {
        assert_eq!(produce(client, "deleted", batch_at(TIME, &[value])).error_code, 0);
    }
    super::delete_records(client, "deleted", 3);
    wait_for_entry(homes, "deleted", "deleted 3 1 ");
}

fn fill_purged(client: &mut Client, homes: &[PathBuf]) {
    let configs = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "0"),
        ("min.cleanable.dirty.ratio", "0"),
        // Each batch gets its own segment.
        ("internal.segment.bytes", "100"),
    ];
    create_in_epoch_1(client, "purged", &configs);
    let mut append = |key: &str, value: Option<&str>| {
        let records = build(|b| {
            b.append_kv(TIME, Some(key.as_bytes()), value.map(str::as_bytes));
        });
        assert_eq!(produce(client, "purged", records).error_code, 0);
    };
    append("gone", Some("gone"));
    append("gone", None);
    append("a", Some("a"));
    // The first cleaning only marks the tombstone, and the next one removes it.
    wait_for_entry(homes, "purged", "compaction 0 0 2 0 1 ");
    append("b", Some("b"));
    append("c", Some("c"));
    wait_for_entry(homes, "purged", "compaction 2 0 4 0 1 ");
}

fn wait_for_entry(homes: &[PathBuf], topic: &str, start: &str) {
    for home in homes {
        wait_for_ok(start, || {
            let manifest = fs::read_to_string(data(home, &format!("{topic}-0/{MANIFEST}"))).unwrap_or_default();
            if manifest.lines().any(|line| line.starts_with(start)) { Ok(()) } else { Err(manifest) }
        });
    }
}

fn has_isr_history(home: &Path) -> bool {
    let files = fs::read_dir(data(home, "__cluster_metadata-0")).unwrap().map(|entry| entry.unwrap().path());
    let newest = files.filter(|file| file.extension().is_some_and(|ending| ending == "checkpoint")).max();
    let bytes = newest.and_then(|file| fs::read(file).ok()).unwrap_or_default();
    bytes.windows(ISR_HISTORY_START.len()).any(|window| window == ISR_HISTORY_START)
}

/// Calls `check` with the home of each node that [`fill`] has returned.
fn for_each_home(check: impl Fn(&Path)) {
    for dir in unpack_all(has_format_6) {
        for end in ENDS {
            [1, 2].iter().for_each(|id| check(&dir.path().join(format!("histories-{end}/{id}"))));
        }
    }
}

#[test]
fn a_replica_of_a_release_knows_its_deleted_records_without_a_checkpoint() {
    for_each_home(|home| {
        let log = open_log(&data(home, "deleted-0"), OpenParams::default());
        assert_eq!(log.deleted_prefix(), Some(DeletedPrefix { end_offset: 3, leader_epoch: 1 }));
        assert_eq!(log.log_start_offset(), 3);
    });
}

#[test]
fn a_replica_of_a_release_knows_which_tombstones_it_has_removed() {
    for_each_home(|home| {
        let mut log = open_log(&data(home, "purged-0"), OpenParams::default());
        let report = CompactionReport { purged_end: 2, unknown_end: 0, cleaned_end: 4, unclean_epoch: 0 };
        assert_eq!(log.snapshot().compaction, report);
        assert_eq!(log.cleaned_end(), OffsetAndEpoch { offset: 4, epoch: 1 });
    });
}

/// The archive has neither an unclean election nor a leader of an earlier release, which the other numbers need.
#[test]
fn every_number_in_the_manifest_of_a_release_keeps_its_meaning() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    create(&mut broker.connect(), "t", 1, &[]);
    assert_eq!(produce(&mut broker.connect(), "t", batch(&["v"; 5])).error_code, 0);
    broker.stop();
    let partition = data(dir.path(), "t-0");
    let entries = "compaction 2 1 4 7 6 5 1700000000000 60000 176befbd\ndeleted 3 8 d038087d\n";
    fs::write(partition.join(MANIFEST), entries).unwrap();

    let mut log = open_log(&partition, OpenParams::default());
    let report = CompactionReport { purged_end: 2, unknown_end: 1, cleaned_end: 4, unclean_epoch: 7 };
    assert_eq!(log.snapshot().compaction, report);
    assert_eq!(log.cleaned_end(), OffsetAndEpoch { offset: 4, epoch: 6 });
    // Having caught up counts for half of the stored `delete.retention.ms`.
    assert_eq!([29_000, 31_000].map(|age_ms| log.is_within_delete_retention(TIME + age_ms, None)), [true, false]);
    assert_eq!(log.deleted_prefix(), Some(DeletedPrefix { end_offset: 3, leader_epoch: 8 }));

    // A change makes this build write the entries, which the release must be able to read after a rollback.
    log.note_unclean_epoch(9);
    let written = fs::read_to_string(partition.join(MANIFEST)).unwrap();
    assert!(written.starts_with("compaction 2 1 4 9 6 5 1700000000000 60000 "), "{written}");
    assert!(written.contains("\ndeleted 3 8 d038087d\n"), "{written}");
}

#[test]
fn a_snapshot_of_a_release_says_when_a_replica_left_the_isr() {
    for_each_home(|home| {
        let inspection = Inspection::of(&*disk(), &data(home, "")).unwrap();
        let image = inspection.image();
        let partition = image.partition(image.topic("shrunk").unwrap().id, 0).unwrap();
        // Without the history, this would be the snapshot's partition epoch, which is at least 2.
        assert_eq!(partition.out_of_sync.since(3), Some(1));
    });
}

#[test]
fn records_that_a_release_has_deleted_or_compacted_stay_removed() {
    for dir in unpack_all(has_format_6) {
        for end in ENDS {
            let homes = NODES.map(|id| dir.path().join(format!("histories-{end}/{id}")));
            // This leaves the manifests as the only record of the deletion.
            homes.iter().for_each(|home| fs::write(data(home, "log-start-offset-checkpoint"), "0\n0\n").unwrap());
            let brokers = super::start_cluster(homes);
            for (topic, first, values) in [("deleted", 3, &["d"][..]), ("purged", 2, &["a", "b", "c"])] {
                let expected = Vec::from_iter((first..).zip(values.iter().map(|it| (*it).to_owned())));
                // After a kill, the leader serves records once its follower has confirmed that it has them.
                let end_offset = first + values.len() as i64;
                let serves_all =
                    |it: &&Broker| list_offsets(&mut it.connect(), topic, &[(0, -1)])[0].offset == end_offset;
                let mut leader = None;
                wait_for("a leader", || {
                    leader = brokers.iter().find(serves_all);
                    leader.is_some()
                });
                assert_eq!(all(&mut leader.unwrap().connect(), topic), expected, "{topic}, {end}");
            }
            super::stop_cluster(brokers);
        }
    }
}
