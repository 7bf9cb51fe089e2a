//! Tests of an observer under Apache Kafka's controllers: uncommitted records, no-op records, and the files that
//! Kafka's broker keeps.

use super::*;
use crate::core::SnapshotConfig;
use crate::raft::format::metadata_partition_dir;
use crate::raft::quorum_state::{self, QuorumState};
use crate::raft::voters::{ControlState, Voter, VoterSet};
use ottla_base::ids::Uuid;
use ottla_metadata::VersionedRecord;
use ottla_record::generated::metadata::*;
use ottla_seed_runner::fault_points;
use std::path::PathBuf;

const TOPIC: Uuid = Uuid::from_u128(7);

fn append(log: &mut KafkaMetadataLog, epoch: i32, records: &[MetadataRecord]) -> i64 {
    let records: Vec<_> = records.iter().map(|record| VersionedRecord::new(record.clone(), 0)).collect();
    log.append(&batches::data_batch(log.end_offset(), epoch, at(0).wall_ms, &records).unwrap(), at(0)).unwrap();
    log.end_offset()
}

fn no_op() -> MetadataRecord {
    MetadataRecord::NoOp(NoOpRecord::default())
}

fn deletion() -> MetadataRecord {
    MetadataRecord::RemoveTopic(RemoveTopicRecord { topic_id: TOPIC })
}

/// A log of epoch 3 that ends with the creation of a topic.
fn with_topic() -> KafkaMetadataLog {
    let mut log = empty_log();
    log.append(&batches::data_batch(0, 3, at(0).wall_ms, &bootstrap_records()).unwrap(), at(0)).unwrap();
    append(&mut log, 3, &[MetadataRecord::Topic(TopicRecord { name: "orders".into(), topic_id: TOPIC })]);
    log
}

fn append_voters(log: &mut KafkaMetadataLog, ids: &[i32]) {
    let voters = VoterSet::new(ids.iter().map(|id| Voter {
        id: *id,
        directory_id: Uuid::from_u128(9),
        endpoints: vec![("OTHER".into(), "elsewhere".into(), 1), ("CONTROLLER".into(), address(*id).0, address(*id).1)],
        kraft_versions: (0, 1),
    }));
    let records = ControlState { kraft_version: 1, voters, voters_offset: 0 }.to_records();
    log.append(&batches::control_batch(log.end_offset(), 3, 5, &records).unwrap(), at(0)).unwrap();
}

fn dir() -> PathBuf {
    metadata_partition_dir(Path::new(DIR))
}

fn names(disk: &SimStorage, dir: &Path, part: &str) -> Vec<String> {
    disk.read_dir(dir).unwrap().into_iter().map(|entry| entry.name).filter(|name| name.contains(part)).collect()
}

#[test]
fn uncommitted_deletion_is_truncated_and_never_published() {
    // The cases vary whether the broker restarts, whether Apache Kafka wrote the directory, and the length of the
    // uncommitted tail.
    for (restarts, is_kafkas, tail_length) in
        [(false, false, 0), (false, false, 3), (true, false, 0), (true, true, 0), (true, true, 3)]
    {
        let (disk, mut former) = (SimStorage::new(), with_topic());
        let committed = former.end_offset();
        append(&mut former, 3, &[deletion()]);
        (0..tail_length).for_each(|_| _ = append(&mut former, 3, &[no_op()]));
        let mut broker = following(&disk);
        follow_up_to(&mut broker, &served(&mut former, 1, 3), committed, 0).unwrap();
        assert_eq!(broker.publish().unwrap().0.last_offset(), committed - 1);
        assert_eq!(broker.observer().position().0, former.end_offset());
        if is_kafkas {
            disk.remove_file(&dir().join("ottla-committed")).unwrap();
        }
        if restarts {
            broker = following(&disk);
            assert!(broker.publish().is_none(), "nothing is published before a leader responds");
        }
        // The next leader may be Kafka or Ottla.
        let mut next = with_topic();
        append(&mut next, 4, &[no_op(), no_op()]);
        follow(&mut broker, &served(&mut next, 2, 4), 2_000).unwrap();
        let (image, changes) = broker.publish().unwrap();
        assert_eq!((image.last_offset() + 1, image.topic_id("orders")), (next.end_offset(), Some(TOPIC)));
        assert!(changes.topics_deleted.is_empty());
        assert_eq!(names(&disk, Path::new(DIR), "-stray"), [""; 0]);
    }
}

#[test]
fn recovered_log_tail_is_published_once_a_leader_commits_it() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let before = log.end_offset();
    append(&mut log, 3, &[deletion()]);
    follow_up_to(&mut following(&disk), &served(&mut log, 1, 3), before, 0).unwrap();
    let mut broker = following(&disk);
    // A new leader knows no high watermark until its own first record is committed.
    let end = append(&mut log, 4, &[no_op()]);
    follow_up_to(&mut broker, &served(&mut log, 2, 4), -1, 0).unwrap();
    assert!(broker.publish().is_none());
    follow(&mut broker, &served(&mut log, 2, 4), 2_000).unwrap();
    let image = broker.publish().unwrap().0;
    assert_eq!((image.last_offset() + 1, image.topic_id("orders")), (end, None));
    assert_eq!(broker.observer().question(4).high_watermark, end);
}

#[test]
fn nothing_is_published_before_reaching_the_high_watermark() {
    let mut log = with_topic();
    let mut observer = open(&SimStorage::new()).unwrap();
    let first = log.read(0, 1).unwrap();
    observer.on_fetched(3, &first, log.end_offset(), at(0)).unwrap();
    assert!(observer.publish().is_none(), "an image without the topic would mark its logs as stray");
    observer.on_fetched(3, &log.read(observer.position().0, 1).unwrap(), log.end_offset(), at(0)).unwrap();
    assert_eq!(observer.publish().unwrap().0.topic_id("orders"), Some(TOPIC));
}

#[test]
fn one_fetch_response_is_enough_for_startup() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    follow(&mut following(&disk), &served(&mut log, 1, 3), 0).unwrap();
    let end = append(&mut log, 3, &[no_op()]);
    let mut observer = open(&disk).unwrap();
    let content = served(&mut log, 1, 3).read(&observer.question(3), 1 << 20, 0);
    let Ok(ObserverFetchResult::Records { records, high_watermark }) = content else { panic!("{content:?}") };
    observer.on_fetched(3, &records, high_watermark, at(0)).unwrap();
    assert_eq!(observer.publish().unwrap().0.last_offset() + 1, end);
}

#[test]
fn no_op_and_migration_records_only_advance_the_offset() {
    let mut log = with_topic();
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &served(&mut log, 1, 3), 0).unwrap();
    let before = broker.publish().unwrap().0;
    let migration = MetadataRecord::ZkMigrationState(ZkMigrationStateRecord { zk_migration_state: 3 });
    let end = append(&mut log, 3, &[no_op(), migration]);
    follow(&mut broker, &served(&mut log, 1, 3), 1_000).unwrap();
    let (after, changes) = broker.publish().unwrap();
    assert_eq!((after.last_offset() + 1, after.last_change_offset()), (end, before.last_offset()));
    assert!(changes.is_empty());
}

#[test]
fn a_committed_record_that_cannot_be_read_is_an_error() {
    let mut builder = ottla_record::batch::BatchBuilder::new(0);
    builder.partition_leader_epoch(3);
    // Frame version 1, and a type that no release has.
    builder.append(ottla_record::batch::Record { timestamp: 5, key: None, value: Some(&[1, 120, 0]), headers: &[] });
    let mut observer = open(&SimStorage::new()).unwrap();
    observer.on_fetched(3, &builder.build().unwrap(), 0, at(0)).unwrap();
    let error = observer.on_fetched(3, &Bytes::new(), 1, at(0)).unwrap_err();
    assert!(error.to_string().starts_with("the metadata log at offset 0"), "{error}");
}

#[test]
fn the_voters_in_the_log_are_asked_too() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let committed = log.end_offset();
    append_voters(&mut log, &[3, 8]);
    follow_up_to(&mut following(&disk), &served(&mut log, 3, 3), committed, 0).unwrap();
    let mut broker = following(&disk);
    let asked = [1, 2, 3, 4].map(|n| {
        let Step::Ask { address, .. } = broker.next(at(100 * n)) else { panic!() };
        broker.failed(at(100 * n));
        address
    });
    assert_eq!(asked, [1, 2, 3, 8].map(address));
    // A response need not include the leader's endpoint.
    let content = Err(KafkaError::FencedLeaderEpoch);
    broker.on_response(FetchedMetadata { leader: (8, 4), address: None, content }, at(500)).unwrap();
    assert_eq!(broker.leader().address, Some(address(8)));
}

#[test]
fn broker_abandons_a_resigned_leader_that_still_reports_itself() {
    let mut broker = following(&SimStorage::new());
    follow(&mut broker, &leader_log(1, 3, &[(3, 2)]), 0).unwrap();
    let rejection = FetchedMetadata { leader: (1, 3), address: None, content: Err(KafkaError::NotLeaderOrFollower) };
    let leaders = [1_000, 2_000, 3_000, 3_001].map(|ms| {
        broker.on_response(rejection.clone(), at(ms)).unwrap();
        broker.leader().id
    });
    assert_eq!(leaders, [1, 1, 1, -1]);
}

#[test]
fn quorum_state_records_the_leader_in_the_format_of_the_kraft_version() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let mut broker = following_with(&disk, UpkeepConfig { static_voters: vec![1, 2, 3], ..UpkeepConfig::default() });
    let state = || String::from_utf8(disk.read(&dir().join(quorum_state::FILE_NAME)).unwrap()).unwrap();
    let syncs = disk.syncs();
    follow(&mut broker, &served(&mut log, 2, 3), 0).unwrap();
    assert_eq!(disk.syncs(), syncs, "startup does not wait for a sync");
    follow(&mut broker, &served(&mut log, 2, 3), 1_000).unwrap();
    let found = QuorumState::parse(&state()).unwrap();
    assert_eq!((found.leader_id, found.leader_epoch, found.current_voters), (2, 3, vec![1, 2, 3]));
    append_voters(&mut log, &[1, 2, 3]);
    append(&mut log, 4, &[no_op()]);
    follow(&mut broker, &served(&mut log, 1, 4), 2_000).unwrap();
    broker.close(at(3_000)).unwrap();
    assert!(state().starts_with(r#"{"leaderId":1,"leaderEpoch":4,"#) && state().contains(r#""data_version":1}"#));
}

fn small(retention_bytes: i64, retention_ms: i64) -> UpkeepConfig {
    UpkeepConfig {
        snapshots: SnapshotConfig { bytes_max: 1_000, interval_ms: 0 },
        log: MetadataLogConfig { segment_bytes: 1_000, retention_bytes, retention_ms, ..MetadataLogConfig::default() },
        static_voters: Vec::new(),
    }
}

/// Lets the log grow by more than one snapshot's bytes, and the broker follow it, `rounds` times.
fn grow(broker: &mut Following, log: &mut KafkaMetadataLog, rounds: u64, ms: u64) -> Result<(), ObserverError> {
    (0..rounds).try_for_each(|round| {
        (0..20).for_each(|_| _ = append(log, 3, &[no_op()]));
        follow(broker, &served(log, 1, 3), ms + 1_000 * round)
    })
}

#[test]
fn snapshots_are_triggered_by_size_and_deleted_by_retention() {
    for (retention_bytes, retention_ms, kept) in [(-1, -1, 5), (1 << 20, 60_000, 5), (3_000, -1, 1), (-1, 10, 1)] {
        let (disk, mut log) = (SimStorage::new(), with_topic());
        append_voters(&mut log, &[1, 8]);
        let mut broker = following_with(&disk, small(retention_bytes, retention_ms));
        grow(&mut broker, &mut log, 6, 0).unwrap();
        let ids = checkpoint::list(&disk, &dir()).unwrap();
        assert_eq!(ids.len(), kept, "{retention_bytes} {retention_ms}");
        assert_eq!(ids.last(), Some(&SnapshotId { end_offset: log.end_offset(), epoch: 3 }));
        assert_eq!(disk.exists(&dir().join("00000000000000000000.log")), kept > 1);
        // The last batch is asked for again, although the log may no longer have it.
        broker.failed(at(6_000));
        follow(&mut broker, &served(&mut log, 1, 3), 6_000).unwrap();
        let image = broker.publish().unwrap().0;
        let mut broker = following(&disk);
        assert_eq!(broker.observer().voters().len(), 2);
        follow(&mut broker, &served(&mut log, 1, 3), 0).unwrap();
        assert_eq!(broker.publish().unwrap().0, image);
    }
}

#[test]
fn periodic_snapshot_contains_only_committed_and_complete_state() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let snapshots = SnapshotConfig { bytes_max: 1 << 20, interval_ms: 10_000 };
    let mut broker = following_with(&disk, UpkeepConfig { snapshots, ..UpkeepConfig::default() });
    let mut ends_after = |log: &mut KafkaMetadataLog, committed, ms| -> Vec<i64> {
        follow_up_to(&mut broker, &served(log, 1, 3), committed, ms).unwrap();
        checkpoint::list(&disk, &dir()).unwrap().iter().map(|id| id.end_offset).collect()
    };
    let begun = append(&mut log, 3, &[MetadataRecord::BeginTransaction(BeginTransactionRecord::default())]);
    let ended = append(&mut log, 3, &[MetadataRecord::EndTransaction(EndTransactionRecord::default())]);
    append(&mut log, 3, &[deletion()]);
    assert_eq!(ends_after(&mut log, begun - 1, 0), [0; 0]);
    assert_eq!(ends_after(&mut log, begun, 10_000), [0; 0]);
    assert_eq!(ends_after(&mut log, ended, 11_000), [ended]);
    assert_eq!(ends_after(&mut log, ended, 30_000), [ended], "no new records, so no new snapshot");
}

#[test]
fn snapshot_is_skipped_when_the_disk_is_full() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let mut broker = following_with(&disk, small(-1, -1));
    follow(&mut broker, &served(&mut log, 1, 3), 0).unwrap();
    follow(&mut broker, &served(&mut log, 1, 3), 1_000).unwrap();
    let committed = log.end_offset();
    (0..20).for_each(|_| _ = append(&mut log, 3, &[no_op()]));
    follow_up_to(&mut broker, &served(&mut log, 1, 3), committed, 2_000).unwrap();
    disk.set_capacity(Some(disk.used() + 10));
    follow(&mut broker, &served(&mut log, 1, 3), 3_000).unwrap();
    assert_eq!(broker.publish().unwrap().0.last_offset() + 1, log.end_offset());
    assert_eq!(names(&disk, &dir(), ".checkpoint"), [""; 0]);
    disk.set_capacity(None);
    follow(&mut broker, &served(&mut log, 1, 3), 70_000).unwrap();
    assert_eq!(names(&disk, &dir(), ".checkpoint").len(), 1);
}

#[test]
fn broker_recovers_from_a_crash_during_truncation_snapshot_or_retention() {
    for (op, is_power_failure) in fault_points(0..).flat_map(|op| [(op, false), (op, true)]) {
        let (disk, mut former, mut log) = (SimStorage::new(), with_topic(), with_topic());
        let committed = former.end_offset();
        append(&mut former, 3, &[deletion()]);
        append(&mut log, 4, &[no_op()]);
        let mut broker = following_with(&disk, small(0, -1));
        follow_up_to(&mut broker, &served(&mut former, 1, 3), committed, 0).unwrap();
        disk.sync_dir(Path::new(DIR)).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        disk.stop_at(disk.ops() + op);
        let followed = (1..5).try_for_each(|round| {
            (0..20).for_each(|_| _ = append(&mut log, 4, &[no_op()]));
            follow(&mut broker, &served(&mut log, 2, 4), 1_000 * round)
        });
        drop(broker);
        if !disk.is_stopped() {
            followed.unwrap();
            assert!(op > 50, "{op}");
            return;
        }
        if is_power_failure {
            disk.crash(&mut Rng::from_seed(op))
        } else {
            disk.kill()
        }
        let mut broker = following(&disk);
        follow(&mut broker, &served(&mut log, 2, 4), 0).unwrap();
        let image = broker.publish().unwrap().0;
        assert_eq!((image.last_offset() + 1, image.topic_id("orders")), (log.end_offset(), Some(TOPIC)), "{op}");
        assert_eq!(names(&disk, Path::new(DIR), "-stray"), [""; 0], "{op}");
    }
}

#[test]
fn leaders_snapshot_replaces_a_longer_log_even_after_a_crash() {
    let (disk, mut log) = (SimStorage::new(), with_topic());
    let committed = log.end_offset();
    (0..60).for_each(|_| _ = append(&mut log, 3, &[no_op()]));
    follow_up_to(&mut following(&disk), &served(&mut log, 1, 3), committed, 0).unwrap();
    let id = SnapshotId { end_offset: 50, epoch: 4 };
    checkpoint::write(&disk, &dir(), &id.file_name(), &snapshot(50).1, checkpoint::Sync::FileAndName).unwrap();
    assert_eq!(open(&disk).unwrap().position(), (50, Some(4)));
}
