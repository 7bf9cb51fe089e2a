//! Tests that elections do not depend on whether the metadata was replayed or loaded from a snapshot.

use super::*;
use crate::raft::checkpoint::{self, SnapshotId, Sync};
use crate::raft::format::metadata_partition_dir;
use crate::raft::metadata_log::{KafkaMetadataLog, MetadataLog};
use crate::raft::recovery::{self, Identity, Replayed};
use crate::raft::snapshot;
use crate::raft::survivor::Survivor;
use crate::snapshot_job::SnapshotJob;
use bytes::Bytes;
use ottla_disk::SimStorage;
use ottla_metadata::features::ELIGIBLE_LEADER_REPLICAS_VERSION;
use ottla_metadata::log_report::{LogEnd, LogReport};
use ottla_metadata::snapshot::feature_level;
use ottla_metadata::{NO_LEADER, PartitionRegistration, VersionedRecord};
use ottla_record::generated::metadata::MetadataRecord;

const LOG_DIR: &str = "/data";

impl Fixture {
    fn snapshot(&self) -> (SnapshotId, Bytes) {
        let encoded = SnapshotJob { image: self.image().clone(), voters: None, wall_ms: 1, destination: None }.run();
        (encoded.id, encoded.bytes.unwrap())
    }

    fn disk_with_snapshot(&self) -> Arc<dyn Storage> {
        let (id, bytes) = self.snapshot();
        let (disk, dir) = (SimStorage::new(), metadata_partition_dir(Path::new(LOG_DIR)));
        disk.create_dir_all(&dir).unwrap();
        checkpoint::write(&disk, &dir, &id.file_name(), &bytes, Sync::FileAndName).unwrap();
        Arc::new(disk)
    }

    fn activate(&mut self, replayed: Replayed) {
        self.loader = replayed.loader;
        self.controller.activate(self.loader.image(), self.now);
    }

    fn start_from(&mut self, disk: &Arc<dyn Storage>) {
        let dir = metadata_partition_dir(Path::new(LOG_DIR));
        let mut log = KafkaMetadataLog::open(disk.clone(), &dir, MetadataLogConfig::default(), 0, self.now).unwrap();
        let newest = checkpoint::list(&**disk, &dir).unwrap().pop().unwrap();
        log.start_at(newest.end_offset, self.now).unwrap();
        self.activate(recovery::replay(&**disk, &dir, &mut log).unwrap().0);
    }

    /// Fails over to a controller that has received a snapshot from the leader.
    fn fail_over(&mut self) {
        let (id, bytes) = self.snapshot();
        self.activate(snapshot::unpack(&snapshot::pack(id, &bytes)).unwrap().replayed);
    }

    fn rejoin_second(&mut self) {
        self.come_back(2, true);
        let partition = self.partition();
        let partitions = vec![AlterPartitionData {
            topic_id: self.image().topic_id("t").unwrap(),
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, -1), (2, -1)],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        }];
        let broker_epoch = self.image().broker(1).unwrap().epoch;
        self.submit(Request::AlterPartition(AlterPartition { broker_id: 1, broker_epoch, partitions })).unwrap();
        assert_eq!(self.partition().isr, [1, 2]);
    }

    /// Restarts broker 1 after a crash, with a log that was in the ISR in `in_sync_epoch`. Returns the leader.
    fn leader_after_first_reports(&mut self, in_sync_epoch: Option<i32>) -> i32 {
        self.register(1, &[0xd1], false);
        let end = LogEnd { in_sync_epoch, offset: 200, epochs: vec![(0, 0)], committed: 200, uncommitted: 200 };
        self.report(1, Some(LogReport { end: Some(end), ..LogReport::default() }));
        self.partition().leader
    }
}

/// Returns a cluster in which broker 2 left the ISR in partition epoch 1, and broker 1 crashed afterwards.
fn crashed_after_second_left() -> Fixture {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.stop(2);
    assert_eq!(fixture.partition().partition_epoch, 1);
    fixture.stop(1);
    fixture
}

#[test]
fn an_election_is_the_same_wherever_a_snapshot_was_loaded() {
    // Broker 2 leaves the ISR in partition epochs 1 and 3. A log from before epoch 3 is a restored backup.
    let steps: [fn(&mut Fixture); 5] = [
        |it| it.stop(2),
        Fixture::rejoin_second,
        |it| it.stop(2),
        |it| it.stop(1),
        |it| it.register(1, &[0xd1], false),
    ];
    for (in_sync_epoch, leader) in [(None, NO_LEADER), (Some(1), NO_LEADER), (Some(3), 1)] {
        for snapshots_after in [0..0, 0..1, 1..2, 2..3, 3..4, 4..5, 0..5] {
            let mut fixture = Fixture::with_topic(&[1, 2], 1);
            for (index, step) in steps.iter().enumerate() {
                step(&mut fixture);
                if snapshots_after.contains(&index) {
                    fixture.fail_over();
                }
            }
            let elected = fixture.leader_after_first_reports(in_sync_epoch);
            assert_eq!(elected, leader, "in sync in {in_sync_epoch:?}, snapshots after steps {snapshots_after:?}");
        }
    }
}

#[test]
fn a_restarted_controller_does_not_wait_for_a_replica_that_left_the_isr_earlier() {
    let mut fixture = crashed_after_second_left();
    fixture.start_from(&fixture.disk_with_snapshot());
    assert_eq!(fixture.leader_after_first_reports(Some(1)), 1);
}

#[test]
fn a_reader_that_skips_the_isr_history_gets_the_same_state_and_waits() {
    let mut fixture = crashed_after_second_left();
    let (id, bytes) = fixture.snapshot();
    let loaded = Replayed::of_checkpoint(id, &checkpoint::decode(&bytes).unwrap()).unwrap();
    assert_eq!(loaded.loader.image(), fixture.image());
    fixture.activate(loaded);
    assert_eq!(fixture.leader_after_first_reports(Some(1)), NO_LEADER);
}

#[test]
fn a_recovered_quorum_waits_for_replicas_that_had_left_the_isr() {
    let mut fixture = crashed_after_second_left();
    let disk = fixture.disk_with_snapshot();
    let survivor = Survivor::read(&*disk, Path::new(LOG_DIR)).unwrap().unwrap();
    let identity = Identity { node_id: 1, directory_id: DIRECTORY };
    survivor.recover(&disk, identity, &VoterSet::of_ids([1]), &mut fixture.rng, fixture.now).unwrap();
    fixture.start_from(&disk);
    assert_eq!(fixture.leader_after_first_reports(Some(1)), NO_LEADER);
}

#[test]
fn disabling_elr_leaves_nothing_that_a_snapshot_would_lose() {
    let mut fixture = crashed_after_second_left();
    fixture.set_elr(0);
    let replayed = fixture.partition();
    assert_eq!(replayed.isr, [1]);
    fixture.fail_over();
    assert_eq!(fixture.partition(), replayed);
}

#[test]
fn enabling_elr_clears_the_lists_that_another_controller_left_behind() {
    let mut fixture = Fixture::with_topic(&[1, 2], 2);
    fixture.stop(2);
    fixture.set_elr(1);
    fixture.replay(&[VersionedRecord::new(feature_level(ELIGIBLE_LEADER_REPLICAS_VERSION, 0), 0)]);
    assert_eq!(fixture.partition().elr, [2]);
    fixture.set_elr(1);
    assert!(fixture.partition().elr.is_empty());
}

#[test]
fn disabling_elr_raises_the_partition_epoch_also_on_a_node_that_is_missing_the_lists() {
    let mut fixture = Fixture::with_topic(&[1, 2], 2);
    fixture.stop(2);
    let before = fixture.partition();
    let mut other = PartitionRegistration { elr: Vec::new(), ..before.clone() };
    for record in fixture.set_elr(0) {
        if let MetadataRecord::PartitionChange(change) = &record.record {
            other.merge(change).unwrap();
        }
    }
    assert_eq!(other.partition_epoch, before.partition_epoch + 1);
    assert_eq!(other, fixture.partition());
}

#[test]
fn an_election_waits_for_a_fenced_replica_that_has_rejected_the_leader() {
    for (has_elr, fails_over) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut fixture = Fixture::with_topic(&[1, 2], 1);
        fixture.set_elr(has_elr.into());
        fixture.report(1, None);
        fixture.stop(2);
        let in_sync_epoch = Some(fixture.partition().partition_epoch);
        fixture.come_back(2, true);
        fixture.report(2, Some(LogReport { refuses_truncation: true, ..LogReport::default() }));
        fixture.stop(2);
        if fails_over {
            fixture.fail_over();
        }
        let end = LogEnd { in_sync_epoch, offset: 13, epochs: vec![(0, 0)], committed: 13, uncommitted: 13 };
        fixture.report(1, Some(LogReport { end: Some(end), ..LogReport::default() }));
        assert_eq!(fixture.partition().leader, NO_LEADER, "ELR: {has_elr}, failover: {fails_over}");
    }
}

#[test]
fn an_election_waits_for_a_replica_that_was_in_the_elr_until_it_crashed() {
    let mut fixture = Fixture::with_topic(&[1, 2], 2);
    fixture.stop(2);
    let in_sync_epoch = Some(fixture.partition().partition_epoch);
    fixture.stop(1);
    fixture.register(2, &[0xd2], false);
    assert_eq!(fixture.leader_after_first_reports(in_sync_epoch), NO_LEADER);
}
