//! A leader asks the coordinator before a transaction enters a partition (KIP-890, `AddPartitionsToTxnManager`).

use super::transactions::{Transactions, by_topic, errors_of};
use crate::errors;
use crate::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_coordinator::transaction::api::{EPOCH_BUMP_VERSION, Operation, TopicPartition, partition_errors};
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use ottla_protocol::messages::{AddPartitionsToTxnRequest, ProducerId, TopicName, TransactionalId};
use ottla_storage::log::{Producer, TxnCheck};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// This client id tells a coordinator that it may delay the request. Requests from Kafka's brokers must not be delayed,
/// because all their producers share one connection.
pub const VERIFIER_CLIENT_ID: &str = "ottla-add-partitions-to-txn";

/// A client's abilities, by the version of its request (`TransactionSupportedOperation`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientProtocol {
    /// The client adds its partitions itself.
    First,
    /// The client adds its partitions, and knows TRANSACTION_ABORTABLE.
    Abortable,
    /// The leader adds the partitions to the transaction.
    EpochBump,
}

impl ClientProtocol {
    /// Classifies a request version. `abortable` is the API version that introduced TRANSACTION_ABORTABLE. In later
    /// versions the leader adds the partitions.
    pub(crate) fn of(version: i16, abortable: i16) -> ClientProtocol {
        match version.cmp(&abortable) {
            std::cmp::Ordering::Less => ClientProtocol::First,
            std::cmp::Ordering::Equal => ClientProtocol::Abortable,
            std::cmp::Ordering::Greater => ClientProtocol::EpochBump,
        }
    }

    fn returned_error(self, error: KafkaError) -> KafkaError {
        match error {
            KafkaError::ProducerFenced => KafkaError::InvalidProducerEpoch,
            KafkaError::TransactionAbortable if self == ClientProtocol::First => KafkaError::InvalidTxnState,
            // The coordinator has not heard of another partition of the request yet.
            KafkaError::OperationNotAttempted => KafkaError::CoordinatorNotAvailable,
            other => other,
        }
    }
}

impl Transactions {
    /// Returns for each (replica, first sequence of a batch) the check to append the batch with, or the error. Replicas
    /// of one topic must be adjacent.
    pub(crate) async fn verify(
        self: &Arc<Self>,
        id: &str,
        producer: Producer,
        protocol: ClientProtocol,
        batches: &[(Arc<Replica>, i32)],
    ) -> Vec<Result<TxnCheck, KafkaError>> {
        let mut checks = self.start_verification(producer, protocol, batches);
        self.finish_verification(id, producer, protocol, batches, &mut checks).await;
        checks
    }

    /// The part of [`Transactions::verify`] that does not wait. A guarded check must not be used before the coordinator confirms it.
    pub(crate) fn start_verification(
        &self,
        producer: Producer,
        protocol: ClientProtocol,
        batches: &[(Arc<Replica>, i32)],
    ) -> Vec<Result<TxnCheck, KafkaError>> {
        let adds = protocol == ClientProtocol::EpochBump;
        if !adds && !self.verifies.load(Ordering::Relaxed) {
            return vec![Ok(TxnCheck::None); batches.len()];
        }
        let start = |(replica, sequence): &(Arc<Replica>, i32)| {
            replica.start_verification(producer, *sequence, adds).map_err(|failure| errors::append(&failure))
        };
        batches.iter().map(start).collect()
    }

    /// Asks the coordinator about the guarded `checks`, and replaces those that it rejects.
    pub(crate) async fn finish_verification(
        self: &Arc<Self>,
        id: &str,
        producer: Producer,
        protocol: ClientProtocol,
        batches: &[(Arc<Replica>, i32)],
        checks: &mut [Result<TxnCheck, KafkaError>],
    ) {
        let adds = protocol == ClientProtocol::EpochBump;
        let (guarded, partitions): (Vec<_>, Vec<_>) = (checks.iter_mut().zip(batches))
            .filter(|(check, _)| matches!(check, Ok(TxnCheck::Guarded(_))))
            .map(|(check, (replica, _))| (check, (Arc::clone(&replica.topic), replica.index)))
            .unzip();
        if !guarded.is_empty() {
            let errors = self.ask_coordinator(id, producer, adds, partitions).await;
            for (check, error) in guarded.into_iter().zip(errors).filter(|(_, error)| !error.is_none()) {
                *check = Err(protocol.returned_error(error));
            }
        }
    }

    async fn ask_coordinator(
        self: &Arc<Self>,
        id: &str,
        producer: Producer,
        adds: bool,
        partitions: Vec<TopicPartition>,
    ) -> Vec<KafkaError> {
        let count = partitions.len();
        let unavailable = || vec![KafkaError::CoordinatorNotAvailable; count];
        let Some(broker) = self.shards.leader_for(id, &self.shards.host.metadata.latest()) else {
            return unavailable();
        };
        if broker == self.node_id {
            let operation = match adds {
                true => Operation::AddPartitions { producer, partitions, version: EPOCH_BUMP_VERSION },
                false => Operation::Verify { producer, partitions },
            };
            return partition_errors(self.request(id, operation).await, count);
        }
        let topic =
            |(name, indexes)| AddPartitionsToTxnTopic::default().with_name(TopicName(name)).with_partitions(indexes);
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(TransactionalId(text(id)))
            .with_producer_id(ProducerId(producer.id))
            .with_producer_epoch(producer.epoch)
            .with_verify_only(!adds)
            .with_topics(by_topic(&partitions).map(topic).collect());
        // Use a separate task, so that a client's disconnect does not close the connection to the coordinator.
        tokio::spawn(Arc::clone(self).ask_broker(broker, transaction, partitions))
            .await
            .unwrap_or_else(|_| unavailable())
    }

    async fn ask_broker(
        self: Arc<Self>,
        broker: i32,
        transaction: AddPartitionsToTxnTransaction,
        partitions: Vec<TopicPartition>,
    ) -> Vec<KafkaError> {
        let request = AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]);
        let began = Instant::now();
        let (backoff, wait_max) = self.add_backoff;
        loop {
            let response = self.coordinators.ask(broker, &request, 4..=5).await;
            let topics = response.iter().flat_map(|it| &it.results_by_transaction).flat_map(|it| &it.topic_results);
            let results = topics.flat_map(|t| {
                t.results_by_partition.iter().map(|p| (t.name.as_str(), p.partition_index, p.partition_error_code))
            });
            let errors = errors_of(&partitions, results);
            // Retry CONCURRENT_TRANSACTIONS, because Kafka's coordinator does not wait for its markers.
            if !errors.contains(&KafkaError::ConcurrentTransactions) || began.elapsed() + backoff > wait_max {
                return errors;
            }
            time::sleep(backoff).await;
        }
    }
}
