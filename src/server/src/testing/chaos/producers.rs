//! Chaos for Produce and EndTxn.

use super::attempt::UnderChaos;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{TRANSACTION_STATE_TOPIC, is_internal_topic};
use ottla_base::work_memory;
use ottla_chaos::{Action, Trigger};
use ottla_coordinator::transaction::TransactionState;
use ottla_coordinator::transaction::api::Operation;
use ottla_net::time;
use ottla_record::batch::{BatchHeader, RecordStream, ValidatedBatch};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

/// The limits for one batch whose records are compared with those that got no response.
const COMPARED_BYTES_MAX: usize = 16 << 20;
const COMPARED_RECORDS_MAX: usize = 100_000;
const FENCE_TRIES_MAX: usize = 200;
const FENCE_BACKOFF: Duration = Duration::from_millis(10);

impl UnderChaos<'_> {
    /// Runs before a batch is validated. With `acks=0` a producer could not retry, so it gets no fault.
    pub(crate) async fn before_append(self, topic: &str, index: i32, records: &[u8], acks: i16) {
        let Ok(batch) = BatchHeader::parse(records) else { return };
        if !batch.has_producer_id() {
            self.chaos.planner.lock().on_plain_batch(topic);
        }
        let is_leader = self.context.node().find_replica(topic, index).is_ok_and(|replica| replica.is_leader());
        if acks == 0 || !is_leader || is_internal_topic(topic) {
            return;
        }
        let trigger = match (batch.has_producer_id(), batch.is_transactional()) {
            (false, _) => Trigger::PlainProduce,
            (true, false) => Trigger::IdempotentProduce,
            (true, true) => Trigger::TransactionalProduce,
        };
        let Some(mut attempt) = self.attempt(trigger, topic) else { return };
        while let Some(action) = attempt.next_action() {
            let outcome = match action {
                // A leader accepts any sequence from a producer that it does not know, so at the new leader the second
                // batch could overtake the first.
                Action::MoveLeader if batch.base_sequence > 0 => attempt.move_leader(topic, index).await,
                _ => attempt.affect_request(action),
            };
            let Some(outcome) = outcome else { continue };
            if (trigger, action) == (Trigger::PlainProduce, Action::LoseResponse) {
                self.chaos.recorder.lock().on_produce_response_lost(self.context.connection.number, self.now_ms());
            }
            return attempt.record(action, outcome);
        }
    }

    /// Looks for records that a producer without idempotence sends again. A retry may put them into other batches.
    pub(crate) fn on_appending(self, topic: &str, batch: &ValidatedBatch) {
        let connection = self.context.connection.number;
        if batch.header.has_producer_id() || !self.chaos.recorder.lock().compares_records(connection, self.now_ms()) {
            return;
        }
        let (client_id, hasher) = (self.client_id(), BuildHasherDefault::<DefaultHasher>::new());
        let mut fingerprints = Vec::new();
        // Of a batch that needs more memory, only the first records are compared.
        work_memory::inline(|| {
            let Ok(mut records) = RecordStream::of_payload(&batch.header, &batch.payload, COMPARED_BYTES_MAX) else {
                return;
            };
            while fingerprints.len() < COMPARED_RECORDS_MAX
                && let Some(Ok(record)) = records.next_record()
            {
                fingerprints.push(hasher.hash_one((&client_id, topic, record.key, record.value)));
            }
        });
        self.chaos.recorder.lock().on_produced((connection, &client_id), topic, &fingerprints);
    }

    pub(crate) async fn before_end_txn(self, transactional_id: &str) {
        let transactions = &self.context.node().transactions;
        let Ok(transaction) = transactions.shards.reader().describe(transactional_id).await else { return };
        let Some(mut attempt) = self.attempt(Trigger::EndTransaction, transactional_id) else { return };
        while let Some(action) = attempt.next_action() {
            let outcome = match action {
                Action::MoveCoordinator => {
                    let index = transactions.shards.partition_for(transactional_id);
                    attempt.move_coordinator(TRANSACTION_STATE_TOPIC, index).await
                }
                Action::Fence if transaction.state == TransactionState::Ongoing => {
                    let is_fenced = self.fence(transactional_id, transaction.timeout_ms).await;
                    is_fenced.then(|| "the producer was fenced, and its transaction aborted".to_owned())
                }
                _ => attempt.affect_request(action),
            };
            if let Some(outcome) = outcome {
                return attempt.record(action, outcome);
            }
        }
    }

    /// Does what a new producer with the same transactional id does: it retries while the open transaction is aborted.
    async fn fence(self, transactional_id: &str, timeout_ms: i32) -> bool {
        for tries in 0..FENCE_TRIES_MAX {
            let successor = Operation::InitProducerId { timeout_ms, expected: None };
            match self.context.node().transactions.request(transactional_id, successor).await {
                Err(KafkaError::ConcurrentTransactions) => time::sleep(FENCE_BACKOFF).await,
                result => return result.is_ok() || tries > 0,
            }
        }
        true
    }
}
