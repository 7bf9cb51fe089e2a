//! Share partition tests: cases that expect Kafka's results, and a simulation.

mod bugs;
mod members;
mod simulation;

use super::acknowledge::{ACCEPT, REJECT, RELEASE, RENEW};
use super::sessions::{CLOSE_EPOCH, MemberKey, OPEN_EPOCH, ShareSessions};
use super::*;
use crate::partition::ReadBound;
use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;

pub(super) const SETTINGS: Settings = Settings {
    lock_ms: 1_000,
    delivery_limit: 5,
    max_in_flight: 100,
    renews: true,
    bound: ReadBound::HighWatermark,
    has_dead_letters: false,
};

pub(super) fn at(mono_ms: u64) -> Now {
    Now { mono_ms, wall_ms: mono_ms as i64, ahead_ms: 0 }
}

pub(super) fn ack(first: i64, last: i64, types: &[i8]) -> Acknowledgement {
    Acknowledgement { offsets: Span { first, last }, types: types.to_vec() }
}

/// A share partition on an endless log of batches of `size` records, whose coordinator accepts every write immediately.
struct Case {
    partition: SharePartition,
    size: i64,
    settings: Settings,
}

impl Case {
    fn new(size: i64) -> Case {
        let state = ShareState { state_epoch: 1, start_offset: 0, batches: Vec::new() };
        Case { partition: SharePartition::load(&state, 0, &SETTINGS), size, settings: SETTINGS }
    }

    fn fetch(&mut self, max_records: i64, batch_size: i64, is_strict: bool) -> Vec<(i64, i64, i16)> {
        let Some(next) = self.partition.next_offset(&self.settings) else { return Vec::new() };
        let span = |n: i64| Span { first: n * self.size, last: (n + 1) * self.size - 1 };
        let batches = (next / self.size..).map(|n| LogBatch { offsets: span(n), is_aborted: false });
        let wanted = AcquireRequest { member_id: "m".into(), max_records, batch_size, is_strict };
        let batches: Vec<_> = batches.take(50).collect();
        let acquired = self.partition.acquire(next, &batches, &wanted, &self.settings, at(0));
        acquired.iter().map(|it| (it.offsets.first, it.offsets.last, it.delivery_count)).collect()
    }

    fn acknowledge(&mut self, all: &[Acknowledgement]) -> Result<Option<StateUpdate>, KafkaError> {
        self.partition.acknowledge("m", all, &self.settings, at(0)).map_err(|it| it.error)?;
        Ok(self.partition.take_write().inspect(|_| {
            self.partition.on_written(true, &self.settings, at(0));
        }))
    }
}

#[test]
fn limits_extend_to_the_batch_boundary_unless_strict() {
    let mut case = Case::new(10);
    assert_eq!(case.fetch(25, 15, false), [(0, 19, 1), (20, 29, 1)]);
    assert_eq!(case.fetch(13, 5, true), [(30, 42, 1)]);
    assert_eq!(case.fetch(2, 5, false), [(43, 49, 1)]);
    assert_eq!(case.fetch(500, 500, false), [(50, 99, 1)]);
    assert_eq!(case.fetch(500, 500, false), [], "too many are in flight");
    case.acknowledge(&[ack(20, 29, &[RELEASE])]).unwrap();
    assert_eq!(
        case.fetch(500, 500, false),
        [(20, 29, 2)],
        "released records are redelivered even at the in-flight limit"
    );
}

#[test]
fn the_rest_of_a_batch_that_the_in_flight_limit_splits_goes_to_the_next_fetch() {
    let mut case = Case::new(150);
    assert_eq!(case.fetch(500, 500, true), [(0, 99, 1)]);
    assert_eq!(case.fetch(500, 500, true), [(100, 149, 1)]);
    assert_eq!(case.fetch(500, 500, true), []);
}

#[test]
fn failing_records_are_redelivered_in_smaller_groups_and_finally_alone() {
    let mut case = Case::new(16);
    let mut deliveries = Vec::new();
    while case.partition.start_offset() == 0 {
        let (first, last, count) = case.fetch(16, 16, false)[0];
        deliveries.push((first, last, count));
        case.acknowledge(&[ack(first, last, &[RELEASE])]).unwrap();
    }
    assert_eq!(deliveries, [(0, 15, 1), (0, 15, 2), (0, 15, 3), (0, 7, 4), (0, 0, 5)]);
}

#[test]
fn write_has_the_previous_start_offset_and_counts_completed_records() {
    let mut case = Case::new(4);
    case.fetch(4, 4, false);
    let update = case.acknowledge(&[ack(0, 3, &[ACCEPT, ACCEPT, RELEASE, REJECT])]).unwrap().unwrap();
    let batches: Vec<_> =
        update.batches.iter().map(|it| (it.first_offset, it.last_offset, it.delivery_state)).collect();
    assert_eq!((update.start_offset, update.delivery_complete_count), (0, 3));
    assert_eq!(batches, [(0, 1, 2), (2, 2, 0), (3, 3, 4)]);
    assert_eq!(case.partition.start_offset(), 2);
}

#[test]
fn reset_with_the_same_state_epoch_is_detected() {
    let mut case = Case::new(4);
    let state = |state_epoch, start_offset, batches: &[StateBatch]| ShareState {
        state_epoch,
        start_offset,
        batches: batches.to_vec(),
    };
    case.fetch(8, 4, false);
    let first = case.acknowledge(&[ack(0, 3, &[ACCEPT])]).unwrap().unwrap().batches;
    let recorded = case.partition.recorded().unwrap();
    assert!(recorded.matches(&state(1, 0, &first)));
    for other in [state(1, 0, &[]), state(1, -1, &[]), state(1, 2, &[]), state(2, 0, &first)] {
        assert!(!recorded.matches(&other), "{other:?}");
    }
    case.partition.acknowledge("m", &[ack(4, 7, &[ACCEPT])], &SETTINGS, at(0)).unwrap();
    let second = case.partition.take_write().unwrap().batches;
    assert_eq!(case.partition.recorded(), None);
    case.partition.on_written(false, &SETTINGS, at(0));
    let recorded = case.partition.recorded().unwrap();
    assert!(recorded.matches(&state(1, 0, &first)), "the failed write is lost");
    assert!(recorded.matches(&state(1, 4, &second)), "the failed write has taken effect");
}

#[test]
fn state_is_truncated_at_the_log_end() {
    let batch =
        |first_offset, last_offset| StateBatch { first_offset, last_offset, delivery_state: 2, delivery_count: 1 };
    let cut = |end| {
        let mut state = ShareState { state_epoch: 1, start_offset: 5, batches: vec![batch(6, 9), batch(12, 19)] };
        (state.truncate_at(end), state.start_offset, state.as_update(0).delivery_complete_count, state.batches)
    };
    assert_eq!(cut(20), (false, 5, 12, vec![batch(6, 9), batch(12, 19)]));
    assert_eq!(cut(19), (true, 5, 11, vec![batch(6, 9), batch(12, 18)]));
    assert_eq!(cut(12), (true, 5, 4, vec![batch(6, 9)]));
    assert_eq!(cut(3), (true, 3, 0, vec![]));
}

#[test]
fn request_with_one_invalid_acknowledgement_changes_nothing() {
    let mut case = Case::new(4);
    case.fetch(8, 4, false);
    case.settings.renews = false;
    for (second, error) in [
        (ack(4, 8, &[ACCEPT]), KafkaError::InvalidRequest),
        (ack(9, i64::MAX, &[ACCEPT]), KafkaError::InvalidRequest),
        (ack(3, 4, &[ACCEPT]), KafkaError::InvalidRecordState),
        (ack(4, 7, &[RENEW]), KafkaError::InvalidRecordState),
    ] {
        assert_eq!(case.acknowledge(&[ack(0, 3, &[ACCEPT]), second]), Err(error));
    }
    assert_eq!(case.acknowledge(&[ack(-1, 7, &[ACCEPT])]).unwrap().unwrap().delivery_complete_count, 8);
}

#[test]
fn number_of_in_flight_ranges_is_bounded() {
    let mut case = Case::new(60_000);
    case.fetch(1, 1, false);
    let striped = [ACCEPT, RELEASE].repeat(30_000);
    assert_eq!(case.acknowledge(&[ack(0, 59_999, &striped)]), Err(KafkaError::InvalidRequest));
    assert!(case.acknowledge(&[ack(0, 39_999, &striped[..40_000])]).is_ok());
}

#[test]
fn acknowledgements_are_in_order_and_have_a_type_for_each_offset() {
    assert!(are_well_formed(&[ack(0, 9, &[ACCEPT]), ack(10, 11, &[RENEW, 0])], true));
    for wrong in [ack(1, 0, &[1]), ack(0, 0, &[]), ack(0, 2, &[1, 1]), ack(0, 0, &[4]), ack(i64::MIN, 0, &[1])] {
        assert!(!are_well_formed(std::slice::from_ref(&wrong), false), "{wrong:?}");
    }
    assert!(!are_well_formed(&[ack(5, 9, &[ACCEPT]), ack(0, 4, &[ACCEPT])], false));
}

#[test]
fn sessions_check_epochs_rotate_partitions_and_are_bounded() {
    let key = |member: &str| MemberKey { group_id: "g".into(), member_id: member.into() };
    let ids: Vec<_> = (0..4).map(|index| (Uuid::from_u128(9), index)).collect();
    let (mut sessions, a) = (ShareSessions::new(2, 3), key("a"));
    assert_eq!(sessions.fetch(&a, (1, 7), &[], &[]), Err(KafkaError::ShareSessionNotFound));
    assert_eq!(sessions.fetch(&a, (OPEN_EPOCH, 7), &ids[..2], &[]).unwrap(), ids[..2]);
    assert_eq!(sessions.acknowledge(&a, 2), Err(KafkaError::InvalidShareSessionEpoch));
    assert_eq!(sessions.fetch(&a, (1, 7), &[], &[]).unwrap(), [ids[1], ids[0]]);
    sessions.acknowledge(&a, 2).unwrap();
    assert_eq!(sessions.fetch(&a, (3, 7), &[], &[]).unwrap(), ids[..2]);
    let full = Err(KafkaError::ShareSessionLimitReached);
    assert_eq!(sessions.fetch(&a, (4, 7), &ids, &[]), full);
    assert_eq!(sessions.fetch(&key("b"), (OPEN_EPOCH, 8), &ids[..2], &[]), full);
    assert_eq!(sessions.fetch(&a, (5, 7), &[], &ids[..1]).unwrap(), [ids[1]]);
    assert!(sessions.fetch(&key("b"), (OPEN_EPOCH, 8), &ids[..2], &[]).is_ok());
    assert_eq!(sessions.fetch(&key("c"), (OPEN_EPOCH, 9), &[], &[]), full);
    assert_eq!(sessions.fetch(&a, (CLOSE_EPOCH, 7), &ids, &[]).unwrap(), []);
    assert_eq!((sessions.of_connection(7), sessions.close(&a)), (vec![a.clone()], vec![ids[1]]));
    assert!(sessions.has_group(&a.group_id) && !sessions.has_group(&"f".into()));
}
