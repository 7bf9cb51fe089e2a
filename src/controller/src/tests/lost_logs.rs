//! Tests of elections after all replicas were offline. A replica with the committed records is elected, and an empty
//! log only if nothing better is left.

use super::*;
use ottla_base::ids::DIRECTORY_UNASSIGNED;
use ottla_metadata::features::ELIGIBLE_LEADER_REPLICAS_VERSION;
use ottla_metadata::partition::LeaderRecoveryState;
use ottla_metadata::{PartitionRegistration, VersionedRecord};
use ottla_record::generated::metadata::{ClearElrRecord, MetadataRecord};

impl Fixture {
    /// Creates the brokers, and a topic `t` with a replica on each of them.
    pub(super) fn with_topic(brokers: &[i32], min_isr: u8) -> Fixture {
        let mut fixture = Fixture::with_brokers(brokers);
        let configs = vec![("min.insync.replicas".to_owned(), Some(min_isr.to_string()))];
        let assignments = vec![(0, brokers.to_vec())];
        fixture.create(CreatableTopic { configs, assignments, ..topic("t", -1, -1) });
        assert_eq!(fixture.partition().isr, brokers);
        fixture
    }

    pub(super) fn partition(&self) -> PartitionRegistration {
        PartitionRegistration::clone(self.image().topic("t").unwrap().partition(0).unwrap())
    }

    /// Sets the feature's level, and returns the records of that change.
    pub(super) fn set_elr(&mut self, level: i16) -> Vec<ottla_metadata::VersionedRecord> {
        let upgrade_type = Some(if level > 0 { UpgradeType::Upgrade } else { UpgradeType::SafeDowngrade });
        let feature = ELIGIBLE_LEADER_REPLICAS_VERSION.to_owned();
        let updates = vec![FeatureUpdate { feature, level, upgrade_type }];
        let decision = self.decide(Request::UpdateFeatures(UpdateFeatures { updates, validate_only: false })).unwrap();
        self.replay(&decision.records);
        assert_eq!(self.image().is_elr_enabled(), level > 0);
        decision.records
    }

    pub(super) fn stop(&mut self, id: i32) {
        let broker_epoch = self.image().broker(id).unwrap().epoch;
        self.submit(Request::FenceRefusingBroker { broker_id: id, broker_epoch }).unwrap();
        assert!(self.image().broker(id).unwrap().fenced);
    }

    /// Registers a new incarnation of a broker with these directories. The broker is still fenced.
    pub(super) fn register(&mut self, id: i32, directories: &[u128], is_clean: bool) {
        let before = self.image().broker(id).unwrap().epoch;
        let request = RegisterBroker {
            log_dirs: directories.iter().map(|id| Uuid::from_u128(*id)).collect(),
            previous_broker_epoch: Some(if is_clean { before } else { -1 }),
            ..registration(id, 0x1000 + before as u128)
        };
        self.submit(Request::RegisterBroker(request)).unwrap();
    }

    fn unfence(&mut self, id: i32) {
        let (epoch, offset) = (self.image().broker(id).unwrap().epoch, self.image().last_offset());
        self.submit(Request::BrokerHeartbeat(heartbeat(id, epoch, offset))).unwrap();
    }

    fn assign_directory(&mut self, id: i32, directory: u128, recreated: Option<bool>) {
        let topic = self.image().topic("t").unwrap().id;
        let request = AssignReplicasToDirs {
            broker_id: id,
            broker_epoch: self.image().broker(id).unwrap().epoch,
            directories: vec![(Uuid::from_u128(directory), vec![(topic, vec![0])])],
            made_anew: recreated.map(|is_recreated| is_recreated.then_some((topic, 0)).into_iter().collect()),
        };
        self.submit(Request::AssignReplicasToDirs(request)).unwrap();
    }

    /// A broker comes back with one empty directory in place of those that it had.
    fn come_back_empty(&mut self, id: i32, reports_recreated: Option<bool>) {
        self.register(id, &[0x900 + id as u128], false);
        self.unfence(id);
        self.assign_directory(id, 0x900 + id as u128, reports_recreated);
    }

    pub(super) fn come_back(&mut self, id: i32, is_clean: bool) {
        self.register(id, &[0xd0 + id as u128], is_clean);
        self.unfence(id);
    }
}

#[test]
fn replica_whose_directory_was_removed_leaves_the_elr() {
    for reports_recreated in [None, Some(true)] {
        let mut fixture = Fixture::with_topic(&[2, 1, 3], 2);
        [3, 2, 1].into_iter().for_each(|id| fixture.stop(id));
        assert_eq!(fixture.partition().elr, [1, 2]);
        fixture.register(2, &[0x902], true);
        fixture.unfence(2);
        fixture.assign_directory(2, 0x902, reports_recreated);
        let partition = fixture.partition();
        assert_eq!((partition.leader, partition.elr.as_slice()), (-1, [1].as_slice()));
        assert!(!partition.last_known_elr.contains(&2));
        fixture.come_back(1, true);
        let partition = fixture.partition();
        assert_eq!((partition.leader, partition.isr.as_slice()), (1, [1].as_slice()));
        assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovered, "nothing is lost");
    }
}

#[test]
fn when_the_last_in_sync_replica_has_lost_its_disk_another_one_leads() {
    for (is_other_first, has_elr) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut fixture = Fixture::with_topic(&[2, 1], 1);
        if !has_elr {
            fixture.set_elr(0);
        }
        fixture.stop(1);
        fixture.stop(2);
        if is_other_first {
            fixture.come_back(1, true);
            assert_eq!(fixture.partition().leader, -1, "broker 2 may return with more records");
            fixture.come_back_empty(2, None);
        } else {
            fixture.come_back_empty(2, None);
            assert_eq!(fixture.partition().leader, -1, "broker 1 may return with records");
            fixture.come_back(1, true);
        }
        let partition = fixture.partition();
        assert_eq!((partition.leader, partition.isr.as_slice()), (1, [1].as_slice()), "{is_other_first} {has_elr}");
        assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovering);
        assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
    }
}

#[test]
fn remaining_elr_member_leads_after_a_log_loss_even_if_it_was_killed() {
    let mut fixture = Fixture::with_topic(&[2, 3, 1], 2);
    [3, 1, 2].into_iter().for_each(|id| fixture.stop(id));
    fixture.come_back_empty(2, Some(true));
    assert_eq!(fixture.partition().elr, [1]);
    fixture.register(1, &[0xd1], false);
    fixture.come_back(3, true);
    assert_eq!(fixture.partition().leader, -1, "broker 3 left the ISR before broker 1");
    fixture.unfence(1);
    assert_eq!(fixture.partition().leader, 1);
}

#[test]
fn lost_log_is_recognized_even_if_its_directory_was_unassigned() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    // After an upgrade to a metadata.version with directory assignments, replicas are unassigned until brokers report
    // them.
    fixture.assign_directory(2, DIRECTORY_UNASSIGNED.as_u128(), Some(false));
    fixture.stop(1);
    fixture.stop(2);
    fixture.register(2, &[0x902], false);
    fixture.assign_directory(2, 0x902, Some(true));
    fixture.unfence(2);
    assert_eq!(fixture.partition().leader, -1, "broker 1 may return with records");
    fixture.come_back(1, true);
    assert_eq!(fixture.partition().leader, 1);
}

#[test]
fn lost_log_is_recognized_if_elr_was_enabled_after_its_broker_registered() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.set_elr(0);
    fixture.stop(1);
    fixture.stop(2);
    fixture.register(2, &[0xd2], false);
    fixture.set_elr(1);
    fixture.assign_directory(2, 0xd2, Some(true));
    fixture.unfence(2);
    assert_eq!(fixture.partition().leader, -1, "broker 1 may return with records");
    fixture.come_back(1, true);
    assert_eq!(fixture.partition().leader, 1);
}

#[test]
fn partially_copied_replica_does_not_replace_a_lost_leader() {
    let mut fixture = Fixture::with_topic(&[2, 1], 1);
    fixture.submit(Request::RegisterBroker(registration(3, 0x33))).unwrap();
    fixture.unfence(3);
    fixture.stop(1);
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[3, 1]), true), ApiError::NONE);
    assert_eq!(fixture.partition().adding_replicas, [3]);
    fixture.stop(2);
    fixture.come_back_empty(2, Some(true));
    assert_eq!(fixture.partition().leader, -1, "broker 1 has a complete log");
    fixture.come_back(1, true);
    assert_eq!(fixture.partition().leader, 1);
}

#[test]
fn a_partition_whose_logs_are_all_lost_is_served_again() {
    for brokers in [&[1][..], &[1, 2], &[1, 2, 3]] {
        let mut fixture = Fixture::with_topic(brokers, 1);
        brokers.iter().for_each(|id| fixture.stop(*id));
        brokers.iter().for_each(|id| fixture.come_back_empty(*id, Some(true)));
        assert_ne!(fixture.partition().leader, -1, "{brokers:?}");
    }
}

#[test]
fn election_does_not_wait_for_an_unregistered_broker() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.stop(1);
    fixture.stop(2);
    fixture.submit(Request::UnregisterBroker { broker_id: 1 }).unwrap();
    fixture.come_back_empty(2, None);
    assert_eq!(fixture.partition().leader, 2);
}

#[test]
fn unclean_election_can_elect_an_empty_log() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.stop(1);
    fixture.stop(2);
    fixture.come_back_empty(2, None);
    assert_eq!(fixture.partition().leader, -1);
    let request = ElectLeaders { election_type: 1, topic_partitions: Some(vec![("t".into(), vec![0])]) };
    fixture.submit(Request::ElectLeaders(request)).unwrap();
    assert_eq!(fixture.partition().leader, 2);
}

#[test]
fn the_last_known_leader_leads_again_after_it_was_killed() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.stop(1);
    fixture.stop(2);
    fixture.come_back(2, false);
    assert_eq!(fixture.partition().leader, 2, "broker 2 has lost at most its unflushed records");
}

#[test]
fn a_log_that_was_moved_before_its_directory_failed_is_the_same_log() {
    for (reports_recreated, leader) in [(Some(false), 2), (None, -1)] {
        let mut fixture = Fixture::with_topic(&[1, 2], 1);
        fixture.stop(1);
        fixture.stop(2);
        fixture.register(2, &[0x902], true);
        fixture.unfence(2);
        fixture.assign_directory(2, 0x902, reports_recreated);
        assert_eq!(fixture.partition().leader, leader, "{reports_recreated:?}");
    }
}

#[test]
fn log_recreated_after_corruption_is_not_elected() {
    for (is_recreated, leader) in [(false, 2), (true, -1)] {
        let mut fixture = Fixture::with_topic(&[1, 2], 1);
        fixture.stop(1);
        // Broker 2 can no longer open its log. Its directory is then replaced or repaired.
        fixture.assign_directory(2, DIRECTORY_LOST.as_u128(), Some(false));
        assert_eq!(fixture.partition().leader, -1);
        fixture.stop(2);
        fixture.register(2, &[0xd2], true);
        fixture.assign_directory(2, 0xd2, Some(is_recreated));
        fixture.unfence(2);
        assert_eq!(fixture.partition().leader, leader, "{is_recreated}");
    }
}

#[test]
fn caught_up_replica_stays_in_the_isr_despite_a_directory_change() {
    let mut fixture = Fixture::with_topic(&[1, 2], 1);
    fixture.stop(2);
    // The former directory is still online, or the replica could not join the ISR before its report.
    fixture.register(2, &[0xd2, 0x902], true);
    fixture.unfence(2);
    let partition = fixture.partition();
    let epoch = |fixture: &Fixture, id| fixture.image().broker(id).unwrap().epoch;
    let grown = AlterPartition {
        broker_id: 1,
        broker_epoch: epoch(&fixture, 1),
        partitions: vec![AlterPartitionData {
            topic_id: fixture.image().topic("t").unwrap().id,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, epoch(&fixture, 1)), (2, epoch(&fixture, 2))],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        }],
    };
    fixture.submit(Request::AlterPartition(grown)).unwrap();
    fixture.assign_directory(2, 0x902, Some(true));
    assert_eq!(fixture.partition().isr, [1, 2]);
    fixture.stop(1);
    assert_eq!(fixture.partition().leader, 2);
}

#[test]
fn changing_min_isr_keeps_the_elr_of_a_leaderless_partition() {
    for (min_isr_value, eligible) in [("1", &[][..]), ("3", &[1])] {
        let mut fixture = Fixture::with_topic(&[1, 2, 3], 2);
        [3, 2, 1].into_iter().for_each(|id| fixture.stop(id));
        let ops = [(crate::config_schema::MIN_INSYNC_REPLICAS, OpType::Set, Some(min_isr_value))];
        assert_eq!(alter(&mut fixture, ConfigResource::topic("t"), &ops), ApiError::NONE);
        assert_eq!(fixture.partition().elr, [1, 2]);
        fixture.come_back(2, true);
        // With a minimum ISR of 1, the leader commits alone from now on.
        assert_eq!((fixture.partition().leader, fixture.partition().elr.as_slice()), (2, eligible));
    }
}

#[test]
fn elr_can_be_enabled_and_disabled_while_replicas_are_offline() {
    for (is_on, is_clean) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut fixture = Fixture::with_topic(&[1, 2], 1);
        if is_on {
            fixture.set_elr(0);
        }
        fixture.stop(1);
        fixture.stop(2);
        fixture.set_elr(i16::from(is_on));
        // A snapshot has no ELR data while the feature is disabled.
        let records = fixture.image().to_records();
        let offset = fixture.image().last_offset();
        fixture.loader = MetadataLoader::default();
        records.iter().for_each(|r| fixture.loader.replay(&r.record, offset, 1, 1).unwrap());
        fixture.come_back(1, is_clean);
        assert_eq!(fixture.partition().leader, -1);
        fixture.come_back(2, is_clean);
        assert_eq!(fixture.partition().leader, 2, "on: {is_on}, clean: {is_clean}");
    }
}

#[test]
fn the_only_replica_leads_even_if_nothing_is_known_of_it() {
    let mut fixture = Fixture::with_topic(&[1], 1);
    fixture.stop(1);
    let clear = MetadataRecord::ClearElr(ClearElrRecord { topic_name: "t".into() });
    fixture.replay(&[VersionedRecord::new(clear, 0)]);
    fixture.come_back(1, true);
    assert_eq!(fixture.partition().leader, 1);
}

#[test]
fn partition_at_the_maximum_epoch_is_not_changed() {
    for (leader_epoch, partition_epoch) in [(i32::MAX - 1, 7), (7, i32::MAX - 1)] {
        let mut fixture = Fixture::with_topic(&[1, 2, 3], 1);
        let (topic_id, version) = (fixture.image().topic("t").unwrap().id, fixture.image().metadata_version().unwrap());
        let old = PartitionRegistration { leader_epoch, partition_epoch, ..fixture.partition() };
        fixture.replay(&[old.to_record(topic_id, 0, version, false)]);
        fixture.stop(1);
        let last = fixture.partition();
        assert_eq!((last.leader, last.leader_epoch, last.partition_epoch), (2, leader_epoch + 1, partition_epoch + 1));
        let shrink = AlterPartitionData {
            topic_id,
            partition: 0,
            leader_epoch: last.leader_epoch,
            new_isr: vec![(2, -1)],
            leader_recovery_state: 0,
            partition_epoch: last.partition_epoch,
        };
        let broker_epoch = fixture.image().broker(2).unwrap().epoch;
        let request = Request::AlterPartition(AlterPartition { broker_id: 2, broker_epoch, partitions: vec![shrink] });
        let Ok(Response::AlterPartition(results)) = fixture.submit(request) else { panic!("no response") };
        assert_eq!(results[0].result, Err(KafkaError::InvalidUpdateVersion));
        fixture.stop(2);
        assert_eq!(fixture.partition(), last);
    }
}
