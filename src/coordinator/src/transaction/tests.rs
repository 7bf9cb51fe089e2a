//! Tests of how requests wait, of late markers, and of the memory limit. The cluster simulations cover the rest.

use super::*;
use crate::kept_topics::{self, OLD, RETENTION_MS};
use crate::memory::Memory;
use crate::runtime::{Appended, Outcome, Shard, TransactionResult};
use ottla_base::clock::Now;
use ottla_base::rng::Rng;
use ottla_metadata::notes::deletions::DeletionState;
use ottla_storage::log::Producer;

struct Fixture {
    shard: Shard<TransactionCoordinator>,
    now: Now,
    is_replicated_at_once: bool,
    /// The maximum number of records in a batch that the log accepts.
    records_max: usize,
    next_token: u64,
}

impl Fixture {
    fn new(config: TransactionConfig) -> Fixture {
        Fixture::of(TransactionCoordinator::new(config, 0, Arc::new(MetadataImage::empty())))
    }

    /// A coordinator whose id "a" has just ended a transaction.
    fn after_end(markers_delay_ms: u64, result: TransactionResult) -> Fixture {
        let mut f = Fixture::new(TransactionConfig { markers_delay_ms, ..TransactionConfig::default() });
        assert_eq!(f.ask("a", INIT), [producer_response(0, 0)]);
        assert_eq!([f.ask("a", add(0)), f.ask("a", end(result))], [[DONE], [DONE]]);
        f
    }

    fn state(&self) -> TransactionState {
        self.shard.state().describe("a").unwrap().state
    }

    fn of(mut machine: TransactionCoordinator) -> Fixture {
        machine.unused_producer_ids = (0..10).rev().collect();
        let (shard, now) = (Shard::new(machine, Rng::from_seed(1), 1_000), Now { mono_ms: 0, wall_ms: 0, ahead_ms: 0 });
        let mut fixture = Fixture { shard, now, is_replicated_at_once: true, records_max: usize::MAX, next_token: 0 };
        fixture.run(|shard, now| shard.on_loaded(0, now));
        fixture
    }

    fn run(
        &mut self,
        call: impl FnOnce(&mut Shard<TransactionCoordinator>, Now) -> Outcome<TransactionCoordinator>,
    ) -> Vec<TransactionResponse> {
        let (mut end, outcome) = (self.shard.end_offset(), call(&mut self.shard, self.now));
        let replies = self.shard.settle(outcome, self.now, |entries| {
            if entries.records().len() > self.records_max {
                return Err(KafkaError::RecordListTooLarge);
            }
            let base_offset = end;
            end += entries.records().len() as i64;
            Ok(Appended { base_offset, high_watermark: if self.is_replicated_at_once { end } else { 0 } })
        });
        replies.into_iter().map(|(_, response)| response).collect()
    }

    fn ask(&mut self, id: &str, operation: Operation) -> Vec<TransactionResponse> {
        self.next_token += 1;
        let token = RequestToken(self.next_token);
        self.run(|shard, now| shard.handle(token, TransactionRequest::Operation(id.into(), operation), now))
    }

    fn advance(&mut self, ms: u32) -> Vec<TransactionResponse> {
        self.now =
            Now { mono_ms: self.now.mono_ms + u64::from(ms), wall_ms: self.now.wall_ms + i64::from(ms), ahead_ms: 0 };
        self.run(Shard::on_timer)
    }
}

const INIT: Operation = Operation::InitProducerId { timeout_ms: 60_000, expected: None };
const PRODUCER: Producer = Producer { id: 0, epoch: 0 };
const DONE: TransactionResponse = Ok(OperationOutcome::Done);
const TOO_EARLY: TransactionResponse = Err(KafkaError::ConcurrentTransactions);
const DELAY_MS: u64 = 5;

fn add(version: i16) -> Operation {
    Operation::AddPartitions { producer: PRODUCER, partitions: vec![("t".into(), 0)], version }
}

fn end(result: TransactionResult) -> Operation {
    Operation::End { producer: PRODUCER, result, version: 0 }
}

fn producer_response(id: i64, epoch: i16) -> TransactionResponse {
    Ok(OperationOutcome::Producer(Producer { id, epoch }))
}

#[test]
fn a_request_waits_briefly_for_markers_and_blocks_no_other() {
    let mut f = Fixture::new(TransactionConfig::default());
    assert_eq!([f.ask("a", INIT), f.ask("b", INIT)], [[producer_response(0, 0)], [producer_response(1, 0)]]);
    f.is_replicated_at_once = false;
    let end = Operation::End { producer: Producer { id: 0, epoch: 0 }, result: TransactionResult::Abort, version: 2 };
    assert_eq!([f.ask("a", end), f.ask("a", INIT), f.advance(99)].concat(), []);
    let verify = Operation::Verify { producer: Producer { id: 1, epoch: 0 }, partitions: vec![("t".into(), 0)] };
    assert_eq!(f.ask("b", verify), [Ok(OperationOutcome::Verified(vec![false]))]);
    assert_eq!(f.advance(1), [Err(KafkaError::ConcurrentTransactions)]);
    assert_eq!(f.advance(900), [Err(KafkaError::CoordinatorNotAvailable)], "the EndTxn request times out");
    // The abort still takes effect, although the EndTxn request timed out.
    assert_eq!([f.ask("a", INIT), f.ask("a", INIT)].concat(), []);
    f.is_replicated_at_once = true;
    assert_eq!(f.run(|shard, now| shard.on_high_watermark(3, now)), [producer_response(0, 2), producer_response(0, 3)]);
}

#[test]
fn by_default_markers_are_not_delayed() {
    let mut f = Fixture::after_end(0, TransactionResult::Commit);
    assert_eq!(f.state(), TransactionState::Complete(TransactionResult::Commit));
    assert_eq!(f.ask("a", add(0)), [DONE]);
}

#[test]
fn the_request_that_aborts_a_transaction_fails_once_the_abort_is_committed() {
    let mut f = Fixture::new(TransactionConfig::default());
    assert_eq!([f.ask("a", INIT), f.ask("a", add(0))], [[producer_response(0, 0)], [DONE]]);
    f.is_replicated_at_once = false;
    assert_eq!(f.ask("a", INIT), []);
    f.is_replicated_at_once = true;
    assert_eq!(f.run(|shard, now| shard.on_high_watermark(3, now)), [TOO_EARLY]);
    assert_eq!(f.ask("a", INIT), [producer_response(0, 2)]);
}

#[test]
fn an_immediate_request_fails_and_one_after_a_backoff_succeeds() {
    for result in [TransactionResult::Commit, TransactionResult::Abort] {
        for operation in [add(0), INIT, end(result)] {
            let mut f = Fixture::after_end(DELAY_MS, result);
            assert_eq!(f.advance(4), []);
            assert_eq!(f.state(), TransactionState::Prepare(result));
            assert_eq!(f.ask("a", operation), [TOO_EARLY]);
            assert_eq!(f.ask("b", INIT), [producer_response(1, 0)]);
            assert!(f.shard.state().is_finishing(), "snapshots and the clock control must wait");
            assert_eq!(f.advance(1), []);
            assert_eq!(f.state(), TransactionState::Complete(result));
            assert_eq!(f.ask("a", add(0)), [DONE]);
        }
    }
}

#[test]
fn after_one_error_the_transactions_of_an_id_wait_for_delayed_markers() {
    let mut f = Fixture::after_end(DELAY_MS, TransactionResult::Commit);
    assert_eq!(f.ask("a", add(0)), [TOO_EARLY]);
    for _ in 0..3 {
        assert_eq!([f.ask("a", add(0)), f.advance(4)].concat(), []);
        assert_eq!([f.advance(1), f.ask("a", end(TransactionResult::Commit))], [[DONE], [DONE]]);
    }
}

#[test]
fn a_leader_waits_for_delayed_markers() {
    let mut f = Fixture::after_end(DELAY_MS, TransactionResult::Commit);
    assert_eq!([f.ask("a", add(EPOCH_BUMP_VERSION)), f.advance(4)].concat(), []);
    assert_eq!(f.advance(1), [DONE]);
}

#[test]
fn a_retry_waits_for_markers_that_are_overdue() {
    let mut f = Fixture::after_end(DELAY_MS, TransactionResult::Commit);
    f.now = f.now.plus_ms(20);
    assert_eq!(f.state(), TransactionState::Prepare(TransactionResult::Commit));
    assert_eq!(f.ask("a", add(0)), [DONE]);
}

#[test]
fn a_successor_completes_a_transaction_whose_markers_were_delayed() {
    let before = Fixture::after_end(DELAY_MS, TransactionResult::Commit);
    let prepared = TransactionRecord::new(&"a".into(), before.shard.state().describe("a").unwrap(), 0);
    let config = TransactionConfig { markers_delay_ms: DELAY_MS, ..TransactionConfig::default() };
    let mut f = Fixture::of(TransactionCoordinator::new(config, 1, Arc::new(MetadataImage::empty())));
    f.shard.replay(0, crate::runtime::NO_PRODUCER_ID, prepared, f.now);
    f.run(|shard, now| shard.on_loaded(1, now));
    f.advance(5);
    assert_eq!(f.state(), TransactionState::Complete(TransactionResult::Commit));
}

/// A coordinator whose id "a" has just ended a transaction that was open when its topic was deleted.
fn after_deletion(result: TransactionResult) -> Fixture {
    let mut f = Fixture::new(TransactionConfig::default());
    assert_eq!([f.ask("a", INIT), f.ask("a", add(0))], [[producer_response(0, 0)], [DONE]]);
    let note = kept_topics::deletion(DeletionState::Kept, 0).entry();
    f.shard.state_mut().on_metadata(&kept_topics::image(&[(OLD, note)], &[]));
    assert_eq!(f.ask("a", end(result)), [DONE]);
    f
}

#[test]
fn a_transaction_in_a_kept_topic_is_completed_only_when_its_outcome_is_stored() {
    for result in [TransactionResult::Commit, TransactionResult::Abort] {
        let mut f = after_deletion(result);
        let noted = |f: &mut Fixture| {
            f.run(|shard, now| shard.handle(RequestToken(0), TransactionRequest::OutcomesNoted("a".into()), now))
        };
        let calls = f.shard.take_calls();
        let [Call::NoteOutcomes(_, outcomes)] = &calls[..] else { panic!("{calls:?}") };
        let [(id, outcome)] = outcomes[..] else { panic!("{outcomes:?}") };
        assert_eq!((id, outcome.is_commit, outcome.ends(0)), (OLD, result == TransactionResult::Commit, true));
        f.advance(120_000);
        assert!(f.shard.take_calls().is_empty(), "one request is under way at a time");
        noted(&mut f);
        f.advance(1_000);
        assert_eq!((f.shard.take_calls().len(), f.state()), (1, TransactionState::Prepare(result)));

        let note = kept_topics::deletion(DeletionState::Kept, 0).entry();
        f.shard.state_mut().on_metadata(&kept_topics::image(&[(OLD, note), (OLD, outcome.entry())], &[]));
        noted(&mut f);
        assert_eq!(f.state(), TransactionState::Complete(result));
    }
}

#[test]
fn an_expired_note_holds_no_transaction_back() {
    let mut f = after_deletion(TransactionResult::Commit);
    f.advance(RETENTION_MS - 1_000);
    assert_eq!(f.state(), TransactionState::Prepare(TransactionResult::Commit));
    f.advance(1_000);
    assert_eq!(f.state(), TransactionState::Complete(TransactionResult::Commit));
}

#[test]
fn at_the_memory_limit_new_ids_are_rejected_until_old_ones_expire() {
    let mut f = Fixture::new(TransactionConfig { memory: Arc::new(Memory::new(ID_BYTES)), ..Default::default() });
    assert_eq!(f.ask("a", INIT), [producer_response(0, 0)]);
    assert_eq!(f.ask("b", INIT), [Err(KafkaError::CoordinatorNotAvailable)]);
    assert_eq!(f.ask("a", INIT), [producer_response(0, 1)]);
    f.advance(7 * 24 * 3_600_000);
    assert_eq!(f.ask("b", INIT), [producer_response(1, 0)]);
}

#[test]
fn ids_expire_although_the_log_takes_only_small_batches() {
    let mut f = Fixture::new(TransactionConfig::default());
    f.shard.state_mut().unused_producer_ids = (0..100).rev().collect();
    (0..100).for_each(|id| assert_eq!(f.ask(&id.to_string(), INIT), [producer_response(id, 0)]));
    f.records_max = 2;
    f.advance(7 * 24 * 3_600_000);
    assert_eq!(f.shard.state().transactions().count(), 0);
}
