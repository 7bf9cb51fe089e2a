//! Tests of a new coordinator's wait, with scripted metadata and a manual clock.

use super::*;
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataLoader;
use ottla_metadata::partition::NO_LEADER;
use ottla_record::generated::metadata::{
    MetadataRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord, UnregisterBrokerRecord,
};

const LIMITS: Limits = Limits { registration_ms: 60_000, heartbeat_ms: 2_000, session_ms: 9_000 };
const TOPIC: &str = "__consumer_offsets";
const TOPIC_ID: Uuid = Uuid::from_u128(1_000);
const ME: i32 = 1;
const NOBODY: [i32; 0] = [];

struct Fixture {
    loader: MetadataLoader,
    applied: MetadataImage,
    predecessors: Predecessors,
    now: Now,
}

impl Fixture {
    /// Brokers 1 to 4 are unfenced, and broker 2 leads partitions 0 and 1. This node has applied nothing.
    fn starting() -> Fixture {
        let mut fixture = Fixture {
            loader: MetadataLoader::default(),
            applied: MetadataImage::empty(),
            predecessors: Predecessors::new(ME, TOPIC, LIMITS),
            now: Now::default(),
        };
        (1..=4).for_each(|id| fixture.register(id, |_| ()));
        fixture.commit(&MetadataRecord::Topic(TopicRecord { name: TOPIC.into(), topic_id: TOPIC_ID }));
        for partition_id in 0..2 {
            fixture.commit(&MetadataRecord::Partition(PartitionRecord {
                partition_id,
                topic_id: TOPIC_ID,
                replicas: vec![2, 1, 3],
                isr: vec![2, 1, 3],
                leader: 2,
                leader_epoch: 0,
                partition_epoch: 0,
                ..PartitionRecord::default()
            }));
        }
        fixture
    }

    fn running() -> Fixture {
        let mut fixture = Fixture::starting();
        assert_eq!(fixture.asked(), NOBODY);
        fixture
    }

    fn commit(&mut self, record: &MetadataRecord) {
        let offset = self.loader.image().last_offset() + 1;
        self.loader.replay(record, offset, 1, 0).unwrap();
    }

    fn register(&mut self, broker_id: i32, change: impl FnOnce(&mut RegisterBrokerRecord)) {
        let mut record = RegisterBrokerRecord { broker_id, broker_epoch: 0, fenced: false, ..Default::default() };
        change(&mut record);
        self.commit(&MetadataRecord::RegisterBroker(record));
    }

    fn unregister(&mut self, broker_id: i32) {
        self.commit(&MetadataRecord::UnregisterBroker(UnregisterBrokerRecord { broker_id, broker_epoch: 0 }));
    }

    fn elect(&mut self, partition_id: i32, leader: i32) {
        let change = PartitionChangeRecord { partition_id, topic_id: TOPIC_ID, leader, ..Default::default() };
        self.commit(&MetadataRecord::PartitionChange(change));
    }

    /// Applies all that has been committed, as one image.
    fn apply(&mut self) -> Vec<Inquiry> {
        let before = std::mem::replace(&mut self.applied, self.loader.image().clone());
        self.predecessors.on_metadata(&before, &self.applied, self.now)
    }

    /// Does [`Fixture::apply`], and returns the brokers that are asked.
    fn asked(&mut self) -> Vec<i32> {
        self.apply().iter().map(|inquiry| inquiry.broker.id).collect()
    }

    fn blocked(&self) -> [bool; 2] {
        [0, 1].map(|index| self.predecessors.blocks(index))
    }
}

#[test]
fn a_new_leader_waits_until_an_unfenced_one_is_released() {
    let mut fixture = Fixture::running();
    fixture.elect(0, ME);
    let [inquiry] = &fixture.apply()[..] else { panic!("not one inquiry") };
    assert_eq!((inquiry.broker.id, inquiry.offset, inquiry.within_ms), (2, fixture.applied.last_offset(), 9_000));
    assert_eq!(fixture.asked(), NOBODY, "a broker is asked once");
    assert_eq!(fixture.blocked(), [true, false]);
    fixture.predecessors.release(inquiry);
    assert_eq!(fixture.blocked(), [false, false]);
}

#[test]
fn a_release_does_not_cover_a_later_change() {
    let mut fixture = Fixture::running();
    fixture.elect(0, ME);
    let first = fixture.apply();
    fixture.elect(1, ME);
    assert_eq!(fixture.asked(), [2]);
    fixture.predecessors.release(&first[0]);
    assert_eq!(fixture.blocked(), [false, true]);
}

#[test]
fn nobody_waits_for_a_fenced_or_restarted_leader() {
    let changes: [fn(&mut RegisterBrokerRecord); 2] =
        [|record| record.fenced = true, |record| record.incarnation_id = Uuid::from_u128(7)];
    for change in changes {
        let mut fixture = Fixture::running();
        // The controller writes the elections first, so an image may end before the broker's record.
        fixture.elect(0, ME);
        let inquiries = fixture.apply();
        fixture.elect(1, ME);
        fixture.register(2, change);
        assert_eq!(fixture.asked(), NOBODY);
        assert_eq!(fixture.blocked(), [false, false]);
        assert!(!fixture.predecessors.is_open(&inquiries[0]));
    }
}

#[test]
fn an_unregistered_leader_is_awaited() {
    let mut fixture = Fixture::running();
    fixture.elect(0, ME);
    fixture.unregister(2);
    assert_eq!(fixture.asked(), [2]);
    assert_eq!(fixture.blocked(), [true, false]);
}

#[test]
fn the_first_of_several_leaders_is_awaited_for_the_rest_of_its_time() {
    for between in [3, NO_LEADER] {
        let mut fixture = Fixture::running();
        fixture.elect(0, between);
        assert_eq!(fixture.asked(), NOBODY, "only a leader asks");
        fixture.now = fixture.now.plus_ms(4_000);
        fixture.elect(0, ME);
        fixture.register(3, |record| record.fenced = true);
        let waits: Vec<_> = fixture.apply().iter().map(|it| (it.broker.id, it.within_ms)).collect();
        assert_eq!(waits, [(2, 5_000)]);
    }
}

#[test]
fn a_leader_from_before_the_longest_lease_is_not_awaited() {
    let mut fixture = Fixture::running();
    fixture.elect(0, 3);
    fixture.apply();
    fixture.now = fixture.now.plus_ms(9_000);
    fixture.elect(0, ME);
    assert_eq!(fixture.asked(), [3]);
}

#[test]
fn after_a_missed_epoch_every_broker_that_may_have_a_lease_is_awaited() {
    let mut fixture = Fixture::running();
    fixture.elect(0, 3);
    fixture.elect(0, ME);
    fixture.unregister(3);
    fixture.register(4, |record| record.fenced = true);
    assert_eq!(fixture.asked(), [2, 3]);
}

#[test]
fn a_leader_does_not_wait_for_itself() {
    let mut fixture = Fixture::running();
    fixture.elect(0, ME);
    let inquiries = fixture.apply();
    fixture.predecessors.release(&inquiries[0]);
    for leader in [ME, NO_LEADER, ME] {
        fixture.elect(0, leader);
        assert_eq!(fixture.asked(), NOBODY);
    }
}

#[test]
fn a_node_that_has_just_started_awaits_every_unfenced_broker() {
    for leader_at_startup in [3, NO_LEADER] {
        let mut fixture = Fixture::starting();
        fixture.elect(1, leader_at_startup);
        assert_eq!(fixture.asked(), NOBODY);
        fixture.elect(1, ME);
        fixture.register(3, |record| record.fenced = true);
        assert_eq!(fixture.asked(), [2, 4]);
        assert_eq!(fixture.blocked(), [false, true]);
    }
}

#[test]
fn the_first_broker_of_a_stopped_cluster_waits_for_nobody() {
    let mut fixture = Fixture::starting();
    fixture.elect(0, NO_LEADER);
    (2..=4).for_each(|id| fixture.register(id, |record| record.fenced = true));
    assert_eq!(fixture.asked(), NOBODY);
    fixture.elect(0, ME);
    assert_eq!(fixture.asked(), NOBODY);
    assert_eq!(fixture.blocked(), [false, false]);
}

#[test]
fn a_fenced_follower_outside_the_isr_can_succeed_only_by_an_unclean_election() {
    let mut fixture = Fixture::running();
    let change =
        PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, isr: Some(vec![2]), ..Default::default() };
    fixture.commit(&MetadataRecord::PartitionChange(change));
    fixture.register(3, |record| record.fenced = true);
    let image = fixture.loader.image();
    let partition = image.partition(TOPIC_ID, 0).unwrap();
    assert_eq!(possible_successors(partition, image, false), [1]);
    assert_eq!(possible_successors(partition, image, true), [1, 3]);
}
