//! The state transitions of a transactional id: the rules of Kafka's `TransactionCoordinator`, with its codes in its
//! order.

use super::api::{EPOCH_BUMP_VERSION, Operation, OperationOutcome, TopicPartition};
use super::records::Transaction;
use super::records::TransactionState::{self, Complete, Empty, Ongoing, Prepare};
use crate::runtime::{NO_PRODUCER_ID, TransactionResult};
use ottla_base::errors::KafkaError;
use ottla_record::batch::NO_PRODUCER_EPOCH;
use ottla_storage::log::Producer;

/// The last epoch that a producer gets. The one above it is kept for the markers that fence it.
pub const LAST_EPOCH: i16 = i16::MAX - 1;

/// The decision about an operation.
#[derive(Debug)]
pub(super) enum Step {
    /// Respond without changing any state.
    Respond(OperationOutcome),
    Write(Transaction, OperationOutcome),
    /// Abort the open transaction with this record, and have the client retry the operation.
    Fence(Transaction),
    /// Wait until the markers of the previous transaction are written.
    AwaitMarkers,
    AwaitProducerId,
}

/// The inputs of a decision other than the transactional id's state.
#[derive(Debug)]
pub(super) struct Rules<'a> {
    pub wall_ms: i64,
    /// `transaction.version` of the cluster.
    pub level: i16,
    pub unused_producer_ids: &'a mut Vec<i64>,
}

impl Rules<'_> {
    pub(super) fn decide(&mut self, known: Option<&Transaction>, operation: &Operation) -> Result<Step, KafkaError> {
        match (known, operation) {
            (None, Operation::InitProducerId { timeout_ms, .. }) => Ok(self.first_epoch(*timeout_ms)),
            (None, _) => Err(KafkaError::InvalidProducerIdMapping),
            (Some(known), Operation::InitProducerId { timeout_ms, expected }) => {
                self.next_epoch(known, *timeout_ms, *expected)
            }
            (Some(known), Operation::AddPartitions { producer, partitions, version }) => {
                self.add(known, *producer, partitions, *version)
            }
            (Some(known), Operation::Verify { producer, partitions }) => verify(known, *producer, partitions),
            (Some(known), Operation::End { producer, result, version: EPOCH_BUMP_VERSION.. }) => {
                self.end_with_new_epoch(known, *producer, *result)
            }
            (Some(known), Operation::End { producer, result, .. }) => self.end(known, *producer, *result),
        }
    }

    fn first_epoch(&mut self, timeout_ms: i32) -> Step {
        let Some(id) = self.unused_producer_ids.pop() else { return Step::AwaitProducerId };
        let producer = Producer { id, epoch: 0 };
        let first = Transaction {
            producer,
            previous_producer_id: id,
            next_producer_id: NO_PRODUCER_ID,
            last_epoch: NO_PRODUCER_EPOCH,
            timeout_ms,
            state: Empty,
            partitions: Vec::new(),
            start_ms: -1,
            update_ms: self.wall_ms,
            client_version: 0,
        };
        Step::Write(first, OperationOutcome::Producer(producer))
    }

    fn next_epoch(
        &mut self,
        known: &Transaction,
        timeout_ms: i32,
        expected: Option<Producer>,
    ) -> Result<Step, KafkaError> {
        let current = known.producer;
        let is_own =
            |it: Producer| it.id == current.id || it.id == known.previous_producer_id && it.epoch >= LAST_EPOCH;
        match known.state {
            Prepare(_) => return Ok(Step::AwaitMarkers),
            _ if !expected.is_none_or(is_own) => return Err(KafkaError::ProducerFenced),
            Ongoing => return Ok(self.fence(known).map_or(Step::AwaitProducerId, Step::Fence)),
            Empty | Complete(_) => {}
        }
        let mut next =
            Transaction { timeout_ms, start_ms: -1, partitions: Vec::new(), ..self.with_state(known, Empty) };
        match expected.filter(|expected| expected.epoch != current.epoch) {
            // The producer still has the previous epoch, because a response was lost or its transaction timed out.
            Some(retry) if retry.epoch == known.last_epoch => next.previous_producer_id = retry.id,
            Some(_) => return Err(KafkaError::ProducerFenced),
            None if current.epoch < LAST_EPOCH => next.producer.epoch += 1,
            None => match self.unused_producer_ids.pop() {
                Some(id) => next.producer = Producer { id, epoch: 0 },
                None => return Ok(Step::AwaitProducerId),
            },
        }
        next.last_epoch = expected.map_or(NO_PRODUCER_EPOCH, |expected| expected.epoch);
        let response = OperationOutcome::Producer(next.producer);
        Ok(Step::Write(next, response))
    }

    fn add(
        &self,
        known: &Transaction,
        producer: Producer,
        partitions: &[TopicPartition],
        version: i16,
    ) -> Result<Step, KafkaError> {
        // Check this first: the producer may have received an id that takes effect only when the transaction completes.
        if let Prepare(_) = known.state {
            return Ok(Step::AwaitMarkers);
        }
        check_producer(known, producer)?;
        if known.state == Ongoing && partitions.iter().all(|partition| has(known, partition)) {
            return Ok(Step::Respond(OperationOutcome::Done));
        }
        let start_ms = if known.state == Ongoing { known.start_ms } else { self.wall_ms };
        let mut next = Transaction { start_ms, client_version: version, ..self.with_state(known, Ongoing) };
        next.partitions.extend_from_slice(partitions);
        next.partitions.sort_unstable();
        next.partitions.dedup();
        next.partitions.shrink_to_fit();
        Ok(Step::Write(next, OperationOutcome::Done))
    }

    fn end(&self, known: &Transaction, producer: Producer, result: TransactionResult) -> Result<Step, KafkaError> {
        check_producer(known, producer)?;
        match known.state {
            Ongoing => Ok(Step::Write(
                Transaction { client_version: 0, ..self.with_state(known, Prepare(result)) },
                OperationOutcome::Done,
            )),
            Prepare(_) => Ok(Step::AwaitMarkers),
            Complete(ended) if ended == result => Ok(Step::Respond(OperationOutcome::Done)),
            Empty | Complete(_) => Err(KafkaError::InvalidTxnState),
        }
    }

    fn end_with_new_epoch(
        &mut self,
        known: &Transaction,
        producer: Producer,
        result: TransactionResult,
    ) -> Result<Step, KafkaError> {
        let before = match known.producer {
            Producer { epoch: ..=0, .. } => Producer { id: known.previous_producer_id, epoch: LAST_EPOCH },
            Producer { id, epoch } => Producer { id, epoch: epoch - 1 },
        };
        match known.state {
            Prepare(_) => return Ok(Step::AwaitMarkers),
            Complete(ended) if producer == before && ended == result => {
                // The transaction ended under the old protocol, so the current epoch was not issued to this producer:
                // it belongs to a successor or was bumped for fencing. Kafka returns the epoch anyway.
                if known.client_version < EPOCH_BUMP_VERSION {
                    return Err(KafkaError::ProducerFenced);
                }
                return Ok(Step::Respond(OperationOutcome::Producer(known.producer)));
            }
            Complete(_) if producer == before => return Err(KafkaError::InvalidTxnState),
            _ => check_producer(known, producer)?,
        }
        // A producer may abort without knowing whether a leader has added anything for it.
        if known.state != Ongoing && result == TransactionResult::Commit {
            return Err(KafkaError::InvalidTxnState);
        }
        let Some(next) = self.prepare_with_new_epoch(known, result) else { return Ok(Step::AwaitProducerId) };
        let response = OperationOutcome::Producer(producer_after(&next));
        Ok(Step::Write(next, response))
    }

    /// Moves to PrepareCommit or PrepareAbort and bumps the epoch. Returns `None` if a new producer id is needed and
    /// none is available.
    fn prepare_with_new_epoch(&mut self, known: &Transaction, result: TransactionResult) -> Option<Transaction> {
        let Producer { id, epoch } = known.producer;
        Some(Transaction {
            producer: Producer { id, epoch: epoch.saturating_add(1) },
            next_producer_id: if epoch >= LAST_EPOCH { self.unused_producer_ids.pop()? } else { NO_PRODUCER_ID },
            last_epoch: epoch,
            start_ms: if known.state == Ongoing { known.start_ms } else { self.wall_ms },
            client_version: EPOCH_BUMP_VERSION,
            ..self.with_state(known, Prepare(result))
        })
    }

    /// Aborts an open transaction and bumps the epoch, which fences its producer. Returns `None` if a new producer id
    /// is needed and none is available.
    pub(super) fn fence(&mut self, known: &Transaction) -> Option<Transaction> {
        if self.level >= EPOCH_BUMP_VERSION {
            return self.prepare_with_new_epoch(known, TransactionResult::Abort);
        }
        let producer = Producer { epoch: known.producer.epoch.saturating_add(1), ..known.producer };
        let aborted = self.with_state(known, Prepare(TransactionResult::Abort));
        Some(Transaction { producer, last_epoch: NO_PRODUCER_EPOCH, client_version: 0, ..aborted })
    }

    /// Returns the state of the transaction after all its markers are written.
    pub(super) fn complete(&self, known: &Transaction, result: TransactionResult) -> Transaction {
        let producer = producer_after(known);
        let next_producer_id = NO_PRODUCER_ID;
        Transaction { producer, next_producer_id, partitions: Vec::new(), ..self.with_state(known, Complete(result)) }
    }

    fn with_state(&self, known: &Transaction, state: TransactionState) -> Transaction {
        Transaction { state, previous_producer_id: known.producer.id, update_ms: self.wall_ms, ..known.clone() }
    }
}

fn verify(known: &Transaction, producer: Producer, partitions: &[TopicPartition]) -> Result<Step, KafkaError> {
    check_producer(known, producer)?;
    Ok(match known.state {
        Prepare(_) => Step::AwaitMarkers,
        _ => Step::Respond(OperationOutcome::Verified(
            partitions.iter().map(|partition| has(known, partition)).collect(),
        )),
    })
}

fn has(known: &Transaction, partition: &TopicPartition) -> bool {
    known.partitions.binary_search(partition).is_ok()
}

fn check_producer(known: &Transaction, producer: Producer) -> Result<(), KafkaError> {
    match known.producer {
        current if current == producer => Ok(()),
        current if current.id == producer.id => Err(KafkaError::ProducerFenced),
        _ => Err(KafkaError::InvalidProducerIdMapping),
    }
}

/// Returns the producer id and epoch that follow a prepared transaction.
pub(super) fn producer_after(prepared: &Transaction) -> Producer {
    match prepared.next_producer_id {
        NO_PRODUCER_ID => prepared.producer,
        id => Producer { id, epoch: 0 },
    }
}
