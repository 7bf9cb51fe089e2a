//! Tests of how the controller acts on log reports.

use super::*;
use ottla_metadata::log_report::{LogEnd, LogReport};
use ottla_metadata::partition::LeaderRecoveryState;

impl Fixture {
    /// Sends a heartbeat of broker `id`, with `report` for the partition's current leader epoch.
    pub(super) fn report(&mut self, id: i32, report: Option<LogReport>) {
        let (epoch, offset) = (self.image().broker(id).unwrap().epoch, self.image().last_offset());
        let (key, leader_epoch) = ((self.image().topic("t").unwrap().id, 0), self.partition().leader_epoch);
        let log_reports = Some(report.map(|report| (key, LogReport { leader_epoch, ..report })).into_iter().collect());
        self.submit(Request::BrokerHeartbeat(BrokerHeartbeat { log_reports, ..heartbeat(id, epoch, offset) })).unwrap();
    }

    fn report_end(&mut self, id: i32, offset: i64) {
        let end = LogEnd { in_sync_epoch: None, offset, epochs: vec![(0, 0)], committed: 0, uncommitted: offset };
        self.report(id, Some(LogReport { end: Some(end), ..LogReport::default() }));
    }

    /// Creates a partition with three replicas, whose brokers send log reports.
    fn reporting() -> Fixture {
        let mut fixture = Fixture::with_topic(&[1, 2, 3], 2);
        (1..=3).for_each(|id| fixture.report(id, None));
        fixture
    }

    fn restart_uncleanly(&mut self, id: i32, end: i64) {
        self.register(id, &[0xd0 + id as u128], false);
        self.report_end(id, end);
    }
}

fn lost(offsets: i64) -> Option<LogReport> {
    Some(LogReport { lost: offsets, ..LogReport::default() })
}

#[test]
fn longest_log_is_elected_after_a_full_crash_in_any_restart_order() {
    for order in [[1, 2, 3], [3, 2, 1], [2, 3, 1], [3, 1, 2]] {
        let mut fixture = Fixture::reporting();
        (1..=3).for_each(|id| fixture.stop(id));
        for id in order {
            assert_eq!(fixture.partition().leader, -1, "broker {id} may have more records");
            fixture.restart_uncleanly(id, if id == 1 { 3_000 } else { 100 });
        }
        assert_eq!((fixture.partition().leader, fixture.partition().isr), (1, vec![1]), "{order:?}");
    }
}

#[test]
fn unclean_election_picks_the_best_available_log() {
    let mut fixture = Fixture::reporting();
    (1..=3).for_each(|id| fixture.stop(id));
    fixture.restart_uncleanly(2, 100);
    fixture.restart_uncleanly(3, 200);
    assert_eq!(fixture.partition().leader, -1);
    let elect = ElectLeaders { election_type: 1, topic_partitions: None };
    fixture.submit(Request::ElectLeaders(elect)).unwrap();
    assert_eq!(fixture.partition().leader, 3);
}

#[test]
fn corrupt_leader_hands_over_only_to_a_replica_with_fewer_lost_offsets() {
    let mut fixture = Fixture::reporting();
    fixture.report(2, lost(30));
    fixture.report(3, lost(20));
    fixture.report(1, lost(20));
    assert_eq!((fixture.partition().leader, fixture.partition().isr), (1, vec![1, 2, 3]));
    fixture.report(3, lost(10));
    fixture.report(1, lost(20));
    assert_eq!((fixture.partition().leader, fixture.partition().isr), (3, vec![2, 3]));
}

#[test]
fn a_follower_leaves_the_isr_while_it_is_repaired() {
    let mut fixture = Fixture::reporting();
    fixture.report(2, Some(LogReport { lost: 5, is_repairing: true, ..LogReport::default() }));
    assert_eq!((fixture.partition().leader, fixture.partition().isr), (1, vec![1, 3]));
}

#[test]
fn rejected_truncation_triggers_a_log_comparison() {
    for has_elr in [true, false] {
        let mut fixture = Fixture::reporting();
        fixture.set_elr(has_elr.into());
        fixture.report(3, Some(LogReport { refuses_truncation: true, ..LogReport::default() }));
        for (id, end) in [(1, 10), (3, 50), (2, 60)] {
            assert_eq!(fixture.partition().leader, -1, "broker {id} may have more records");
            fixture.report_end(id, end);
        }
        let partition = fixture.partition();
        assert_eq!((partition.leader, partition.leader_recovery_state), (2, LeaderRecoveryState::Recovering));
    }
}

/// Returns a cluster in which broker 3 left the ISR before the other two crashed, and the partition epoch in which
/// broker 3 left.
fn crashed_without_third() -> (Fixture, i32) {
    let mut fixture = Fixture::reporting();
    fixture.stop(3);
    let left_in = fixture.partition().partition_epoch;
    (1..=2).for_each(|id| fixture.stop(id));
    (fixture, left_in)
}

#[test]
fn an_election_waits_for_a_stopped_replica_unless_a_log_proves_that_it_has_nothing_more() {
    for (epochs_later, leader) in [(None, -1), (Some(-1), -1), (Some(0), 1), (Some(1_000), -1)] {
        let (mut fixture, left_in) = crashed_without_third();
        fixture.register(1, &[0xd1], false);
        let in_sync_epoch = epochs_later.map(|later| left_in + later);
        let end = LogEnd { in_sync_epoch, offset: 200, epochs: vec![(0, 0)], committed: 0, uncommitted: 200 };
        fixture.report(1, Some(LogReport { end: Some(end), ..LogReport::default() }));
        assert_eq!(fixture.partition().leader, -1, "broker 2 was in the ISR longer");
        fixture.restart_uncleanly(2, 100);
        assert_eq!(fixture.partition().leader, leader, "{epochs_later:?}");
    }
}

#[test]
fn a_log_that_is_missing_committed_records_proves_nothing_about_a_stopped_replica() {
    let (mut fixture, left_in) = crashed_without_third();
    for (id, offset, in_sync_epoch) in [(1, 10, Some(left_in)), (2, 100, None)] {
        fixture.register(id, &[0xd0 + id as u128], false);
        let end = LogEnd { in_sync_epoch, offset, epochs: vec![(0, 0)], committed: offset, uncommitted: offset };
        fixture.report(id, Some(LogReport { end: Some(end), ..LogReport::default() }));
    }
    assert_eq!(fixture.partition().leader, -1);
}

#[test]
fn an_epoch_that_compaction_removed_causes_no_wait_for_a_stopped_replica() {
    let (mut fixture, left_in) = crashed_without_third();
    let logs = [(1, 20, vec![(0, 0), (1, 10)], None), (2, 40, vec![(0, 0), (2, 30)], Some(left_in))];
    for (id, offset, epochs, in_sync_epoch) in logs {
        fixture.register(id, &[0xd0 + id as u128], false);
        let end = LogEnd { in_sync_epoch, offset, epochs, committed: offset, uncommitted: offset };
        fixture.report(id, Some(LogReport { end: Some(end), ..LogReport::default() }));
    }
    assert_eq!(fixture.partition().leader, 2);
}

#[test]
fn a_reassignment_keeps_the_old_replicas_until_the_remaining_ones_are_intact() {
    let mut fixture = Fixture::with_brokers(&[1, 2, 3]);
    fixture.create(CreatableTopic { assignments: vec![(0, vec![1, 2])], ..topic("t", -1, -1) });
    (1..=3).for_each(|id| fixture.report(id, None));
    fixture.stop(2);
    fixture.report(1, lost(20));
    assert_eq!(reassign(&mut fixture, "t", 0, Some(&[1, 3]), false), ApiError::NONE);
    let partition = fixture.partition();
    let joined = AlterPartitionData {
        topic_id: fixture.image().topic_id("t").unwrap(),
        partition: 0,
        leader_epoch: partition.leader_epoch,
        new_isr: vec![(1, -1), (3, -1)],
        leader_recovery_state: 0,
        partition_epoch: partition.partition_epoch,
    };
    let broker_epoch = fixture.image().broker(1).unwrap().epoch;
    fixture
        .submit(Request::AlterPartition(AlterPartition { broker_id: 1, broker_epoch, partitions: vec![joined] }))
        .unwrap();
    fixture.report(3, lost(20));
    fixture.report(1, None);
    assert_eq!((fixture.partition().isr, fixture.partition().removing_replicas), (vec![1, 3], vec![2]));
    fixture.report(3, None);
    assert_eq!(reassigned(&fixture), (vec![1, 3], vec![], vec![], vec![1, 3], 1));
}
