//! Who leads when all replicas were away: whoever has what was committed, and an empty log only when nothing better is left.

use super::*;
use ottla_base::ids::DIRECTORY_UNASSIGNED;
use ottla_metadata::features::ELIGIBLE_LEADER_REPLICAS_VERSION;
use ottla_metadata::partition::LeaderRecoveryState;
use ottla_metadata::{PartitionRegistration, VersionedRecord};
use ottla_record::generated::metadata::{ClearElrRecord, MetadataRecord};

impl Bench {
    /// Brokers and a topic `t` with a replica on each of them.
    pub(super) fn with_topic(brokers: &[i32], min_isr: u8) -> Bench {
        let mut bench = Bench::with_brokers(brokers);
        let configs = vec![("min.insync.replicas".to_owned(), Some(min_isr.to_string()))];
        let assignments = vec![(0, brokers.to_vec())];
        bench.create(CreatableTopic { configs, assignments, ..topic("t", -1, -1) });
        assert_eq!(bench.partition().isr, brokers);
        bench
    }

    pub(super) fn partition(&self) -> PartitionRegistration {
        PartitionRegistration::clone(self.image().topic("t").unwrap().partition(0).unwrap())
    }

    pub(super) fn set_elr(&mut self, level: i16) {
        let upgrade_type = Some(if level > 0 { UpgradeType::Upgrade } else { UpgradeType::SafeDowngrade });
        let feature = ELIGIBLE_LEADER_REPLICAS_VERSION.to_owned();
        let updates = vec![FeatureUpdate { feature, level, upgrade_type }];
        self.ask(Request::UpdateFeatures(UpdateFeatures { updates, validate_only: false })).unwrap();
        assert_eq!(self.image().is_elr_enabled(), level > 0);
    }

    pub(super) fn stop(&mut self, id: i32) {
        let broker_epoch = self.image().broker(id).unwrap().epoch;
        self.ask(Request::FenceRefusingBroker { broker_id: id, broker_epoch }).unwrap();
        assert!(self.image().broker(id).unwrap().fenced);
    }

    /// A new life of a broker, with these directories. It is not in service yet.
    pub(super) fn register(&mut self, id: i32, directories: &[u128], is_clean: bool) {
        let before = self.image().broker(id).unwrap().epoch;
        let request = RegisterBroker {
            log_dirs: directories.iter().map(|id| Uuid::from_u128(*id)).collect(),
            previous_broker_epoch: Some(if is_clean { before } else { -1 }),
            ..registration(id, 0x1000 + before as u128)
        };
        self.ask(Request::RegisterBroker(request)).unwrap();
    }

    fn unfence(&mut self, id: i32) {
        let (epoch, offset) = (self.image().broker(id).unwrap().epoch, self.image().last_offset());
        self.ask(Request::BrokerHeartbeat(heartbeat(id, epoch, offset))).unwrap();
    }

    fn tell(&mut self, id: i32, directory: u128, made_anew: Option<bool>) {
        let topic = self.image().topic("t").unwrap().id;
        let request = AssignReplicasToDirs {
            broker_id: id,
            broker_epoch: self.image().broker(id).unwrap().epoch,
            directories: vec![(Uuid::from_u128(directory), vec![(topic, vec![0])])],
            made_anew: made_anew.map(|is_anew| is_anew.then_some((topic, 0)).into_iter().collect()),
        };
        self.ask(Request::AssignReplicasToDirs(request)).unwrap();
    }

    /// A broker comes back with one empty directory in place of those that it had.
    fn come_back_empty(&mut self, id: i32, says_so: Option<bool>) {
        self.register(id, &[0x900 + id as u128], false);
        self.unfence(id);
        self.tell(id, 0x900 + id as u128, says_so);
    }

    fn come_back(&mut self, id: i32, is_clean: bool) {
        self.register(id, &[0xd0 + id as u128], is_clean);
        self.unfence(id);
    }
}

#[test]
fn a_broker_that_has_given_up_a_directory_is_not_eligible_by_what_was_in_it() {
    for says_so in [None, Some(true)] {
        let mut bench = Bench::with_topic(&[2, 1, 3], 2);
        [3, 2, 1].into_iter().for_each(|id| bench.stop(id));
        assert_eq!(bench.partition().elr, [1, 2]);
        bench.register(2, &[0x902], true);
        bench.unfence(2);
        bench.tell(2, 0x902, says_so);
        let partition = bench.partition();
        assert_eq!((partition.leader, partition.elr.as_slice()), (-1, [1].as_slice()));
        assert!(!partition.last_known_elr.contains(&2));
        bench.come_back(1, true);
        let partition = bench.partition();
        assert_eq!((partition.leader, partition.isr.as_slice()), (1, [1].as_slice()));
        assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovered, "nothing is lost");
    }
}

#[test]
fn when_the_last_in_sync_replica_has_lost_its_disk_another_one_leads() {
    for (is_other_first, has_elr) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut bench = Bench::with_topic(&[2, 1], 1);
        if !has_elr {
            bench.set_elr(0);
        }
        bench.stop(1);
        bench.stop(2);
        if is_other_first {
            bench.come_back(1, true);
            assert_eq!(bench.partition().leader, -1, "2 may come back with more");
            bench.come_back_empty(2, None);
        } else {
            bench.come_back_empty(2, None);
            assert_eq!(bench.partition().leader, -1, "1 may come back with something");
            bench.come_back(1, true);
        }
        let partition = bench.partition();
        assert_eq!((partition.leader, partition.isr.as_slice()), (1, [1].as_slice()), "{is_other_first} {has_elr}");
        assert_eq!(partition.leader_recovery_state, LeaderRecoveryState::Recovering);
        assert!(partition.elr.is_empty() && partition.last_known_elr.is_empty());
    }
}

#[test]
fn whoever_was_eligible_beside_a_lost_log_leads_also_when_it_was_killed() {
    let mut bench = Bench::with_topic(&[2, 3, 1], 2);
    [3, 1, 2].into_iter().for_each(|id| bench.stop(id));
    bench.come_back_empty(2, Some(true));
    assert_eq!(bench.partition().elr, [1]);
    bench.register(1, &[0xd1], false);
    bench.come_back(3, true);
    assert_eq!(bench.partition().leader, -1, "3 has been away for longer than 1");
    bench.unfence(1);
    assert_eq!(bench.partition().leader, 1);
}

#[test]
fn a_lost_log_is_one_also_where_nobody_knew_its_directory() {
    let mut bench = Bench::with_topic(&[1, 2], 1);
    // As it is until brokers have told of them, after the metadata.version was raised to one that knows of directories.
    bench.tell(2, DIRECTORY_UNASSIGNED.as_u128(), Some(false));
    bench.stop(1);
    bench.stop(2);
    bench.register(2, &[0x902], false);
    bench.tell(2, 0x902, Some(true));
    bench.unfence(2);
    assert_eq!(bench.partition().leader, -1, "1 may come back with something");
    bench.come_back(1, true);
    assert_eq!(bench.partition().leader, 1);
}

#[test]
fn who_has_copied_half_of_a_log_does_not_lead_in_place_of_one_that_is_lost() {
    let mut bench = Bench::with_topic(&[2, 1], 1);
    bench.ask(Request::RegisterBroker(registration(3, 0x33))).unwrap();
    bench.unfence(3);
    bench.stop(1);
    assert_eq!(reassign(&mut bench, "t", 0, Some(&[3, 1]), true), ApiError::NONE);
    assert_eq!(bench.partition().adding_replicas, [3]);
    bench.stop(2);
    bench.come_back_empty(2, Some(true));
    assert_eq!(bench.partition().leader, -1, "1 has a whole one");
    bench.come_back(1, true);
    assert_eq!(bench.partition().leader, 1);
}

#[test]
fn a_partition_whose_logs_are_all_lost_is_served_again() {
    for brokers in [&[1][..], &[1, 2], &[1, 2, 3]] {
        let mut bench = Bench::with_topic(brokers, 1);
        brokers.iter().for_each(|id| bench.stop(*id));
        brokers.iter().for_each(|id| bench.come_back_empty(*id, Some(true)));
        assert_ne!(bench.partition().leader, -1, "{brokers:?}");
    }
}

#[test]
fn nobody_is_waited_for_who_has_been_unregistered() {
    let mut bench = Bench::with_topic(&[1, 2], 1);
    bench.stop(1);
    bench.stop(2);
    bench.ask(Request::UnregisterBroker { broker_id: 1 }).unwrap();
    bench.come_back_empty(2, None);
    assert_eq!(bench.partition().leader, 2);
}

#[test]
fn people_can_have_the_empty_log_lead() {
    let mut bench = Bench::with_topic(&[1, 2], 1);
    bench.stop(1);
    bench.stop(2);
    bench.come_back_empty(2, None);
    assert_eq!(bench.partition().leader, -1);
    let request = ElectLeaders { election_type: 1, topic_partitions: Some(vec![("t".into(), vec![0])]) };
    bench.ask(Request::ElectLeaders(request)).unwrap();
    assert_eq!(bench.partition().leader, 2);
}

#[test]
fn the_last_known_leader_leads_again_after_it_was_killed() {
    let mut bench = Bench::with_topic(&[1, 2], 1);
    bench.stop(1);
    bench.stop(2);
    bench.come_back(2, false);
    assert_eq!(bench.partition().leader, 2, "its log is there, whatever it had not flushed");
}

#[test]
fn a_log_that_was_moved_before_its_directory_failed_is_the_same_log() {
    for (says, leader) in [(Some(false), 2), (None, -1)] {
        let mut bench = Bench::with_topic(&[1, 2], 1);
        bench.stop(1);
        bench.stop(2);
        bench.register(2, &[0x902], true);
        bench.unfence(2);
        bench.tell(2, 0x902, says);
        assert_eq!(bench.partition().leader, leader, "{says:?}");
    }
}

#[test]
fn a_log_made_anew_in_the_place_of_a_damaged_one_does_not_lead() {
    for (is_anew, leader) in [(false, 2), (true, -1)] {
        let mut bench = Bench::with_topic(&[1, 2], 1);
        bench.stop(1);
        // Its log cannot be opened any more, and then the directory is replaced, or repaired.
        bench.tell(2, DIRECTORY_LOST.as_u128(), Some(false));
        assert_eq!(bench.partition().leader, -1);
        bench.stop(2);
        bench.register(2, &[0xd2], true);
        bench.tell(2, 0xd2, Some(is_anew));
        bench.unfence(2);
        assert_eq!(bench.partition().leader, leader, "{is_anew}");
    }
}

#[test]
fn who_has_caught_up_since_is_in_sync_wherever_its_log_was_before() {
    let mut bench = Bench::with_topic(&[1, 2], 1);
    bench.stop(2);
    bench.register(2, &[0x902], true);
    bench.unfence(2);
    let partition = bench.partition();
    let epoch = |bench: &Bench, id| bench.image().broker(id).unwrap().epoch;
    let grown = AlterPartition {
        broker_id: 1,
        broker_epoch: epoch(&bench, 1),
        partitions: vec![AlterPartitionData {
            topic_id: bench.image().topic("t").unwrap().id,
            partition: 0,
            leader_epoch: partition.leader_epoch,
            new_isr: vec![(1, epoch(&bench, 1)), (2, epoch(&bench, 2))],
            leader_recovery_state: 0,
            partition_epoch: partition.partition_epoch,
        }],
    };
    bench.ask(Request::AlterPartition(grown)).unwrap();
    bench.tell(2, 0x902, Some(true));
    assert_eq!(bench.partition().isr, [1, 2]);
    bench.stop(1);
    assert_eq!(bench.partition().leader, 2);
}

#[test]
fn another_floor_takes_the_right_to_lead_from_nobody_who_is_away() {
    for (floor, eligible) in [("1", &[][..]), ("3", &[1])] {
        let mut bench = Bench::with_topic(&[1, 2, 3], 2);
        [3, 2, 1].into_iter().for_each(|id| bench.stop(id));
        let ops = [(configs::MIN_INSYNC_REPLICAS, OpType::Set, Some(floor))];
        assert_eq!(alter(&mut bench, ConfigResource::topic("t"), &ops), ApiError::NONE);
        assert_eq!(bench.partition().elr, [1, 2]);
        bench.come_back(2, true);
        // With a floor of 1 it commits alone from now on.
        assert_eq!((bench.partition().leader, bench.partition().elr.as_slice()), (2, eligible));
    }
}

#[test]
fn elr_can_be_switched_on_and_off_while_replicas_are_away() {
    for (is_on, is_clean) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut bench = Bench::with_topic(&[1, 2], 1);
        if is_on {
            bench.set_elr(0);
        }
        bench.stop(1);
        bench.stop(2);
        bench.set_elr(i16::from(is_on));
        // A snapshot has nothing of an ELR that is switched off.
        let records = bench.image().to_records();
        let offset = bench.image().last_offset();
        bench.loader = MetadataLoader::default();
        records.iter().for_each(|r| bench.loader.replay(&r.record, offset, 1, 1).unwrap());
        bench.come_back(1, is_clean);
        assert_eq!(bench.partition().leader, -1);
        bench.come_back(2, is_clean);
        assert_eq!(bench.partition().leader, 2, "on: {is_on}, clean: {is_clean}");
    }
}

#[test]
fn the_only_replica_leads_even_if_nothing_is_known_of_it() {
    let mut bench = Bench::with_topic(&[1], 1);
    bench.stop(1);
    let clear = MetadataRecord::ClearElr(ClearElrRecord { topic_name: "t".into() });
    bench.replay(&[VersionedRecord::new(clear, 0)]);
    bench.come_back(1, true);
    assert_eq!(bench.partition().leader, 1);
}

#[test]
fn a_partition_that_has_used_up_an_epoch_stays_as_it_is() {
    for (leader_epoch, partition_epoch) in [(i32::MAX - 1, 7), (7, i32::MAX - 1)] {
        let mut bench = Bench::with_topic(&[1, 2, 3], 1);
        let (topic_id, version) = (bench.image().topic("t").unwrap().id, bench.image().metadata_version().unwrap());
        let old = PartitionRegistration { leader_epoch, partition_epoch, ..bench.partition() };
        bench.replay(&[old.to_record(topic_id, 0, version, false)]);
        bench.stop(1);
        let last = bench.partition();
        assert_eq!((last.leader, last.leader_epoch, last.partition_epoch), (2, leader_epoch + 1, partition_epoch + 1));
        let shrink = AlterPartitionData {
            topic_id,
            partition: 0,
            leader_epoch: last.leader_epoch,
            new_isr: vec![(2, -1)],
            leader_recovery_state: 0,
            partition_epoch: last.partition_epoch,
        };
        let broker_epoch = bench.image().broker(2).unwrap().epoch;
        let request = Request::AlterPartition(AlterPartition { broker_id: 2, broker_epoch, partitions: vec![shrink] });
        let Ok(Response::AlterPartition(results)) = bench.ask(request) else { panic!("no answer") };
        assert_eq!(results[0].result, Err(KafkaError::InvalidUpdateVersion));
        bench.stop(2);
        assert_eq!(bench.partition(), last);
    }
}
