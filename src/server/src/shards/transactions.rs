//! The transaction coordinator on this node, and what it needs of the rest: producer ids, partitions, other brokers.
//!
//! A transaction takes this path:
//! 1. Before its first batch in a partition, Produce takes a guard from the log, and `verification` has the coordinator
//!    add or confirm the partition. The log takes the batch only if no marker has come since the guard was taken.
//! 2. TxnOffsetCommit does the same for the group's partition. Its offsets wait beside the committed ones.
//! 3. At EndTxn the coordinator records its decision, and responds when that is replicated.
//! 4. `markers` takes a marker to each leader, and the coordinator repeats what fails. The group coordinator appends
//!    the markers of its own partitions. On a development node the coordinator delays this step.
//! 5. The coordinator records that the transaction is complete, and decides the requests that have waited for this.

use super::brokers::Brokers;
use super::runtime::{Kind, LogUse, Reader, Shards, Submitted};
use super::{GroupCoordinators, VERIFIER_CLIENT_ID};
use crate::quorum::ControllerHandle;
use crate::quorum::producer_ids::ProducerIds;
use crate::replica::ReplicaManager;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{TRANSACTION_STATE_TOPIC, Uuid};
use ottla_base::rng::Rng;
use ottla_client::{StrBytes, text};
use ottla_config::{BrokerConfig, keys};
use ottla_coordinator::transaction::api::{Call, Operation, TopicPartition, TransactionRequest, TransactionResponse};
use ottla_coordinator::transaction::{Transaction, TransactionConfig, TransactionCoordinator, TransactionState};
use ottla_diagnostics::activity::Recorder;
use ottla_metadata::MetadataImage;
use ottla_metadata::notes::Note;
use ottla_metadata::notes::deletions::Outcome;
use ottla_metadata::requests::Request;
use ottla_net::time;
use ottla_record::compression::Compression;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

/// How late a development node sends markers, so that a test misses a commit that it reads at once, as on Kafka. An idle
/// Kafka 4.4.0 takes 2 to 7 ms. A longer delay would fail programs that start a new reader after the commit.
const DEVELOPMENT_MARKERS_DELAY_MS: u64 = 5;
const OUTCOME_TIMEOUT_MS: i32 = 30_000;
/// The least time between two failing attempts to store an outcome, each of which is logged.
const OUTCOME_RETRY: Duration = Duration::from_secs(5);

impl Reader<'_, TransactionKind> {
    pub async fn describe(&mut self, id: &str) -> Result<Transaction, KafkaError> {
        if id.is_empty() {
            return Err(KafkaError::InvalidRequest);
        }
        let described = self.read(id, id.to_owned(), |_, _| 1, |coordinator, id| coordinator.describe(id));
        described.await?.ok_or(KafkaError::TransactionalIdNotFound)
    }
}

#[derive(Debug)]
pub struct Transactions {
    pub shards: Arc<Shards<TransactionKind>>,
    pub(super) node_id: i32,
    pub(super) replicas: Arc<ReplicaManager>,
    pub(super) groups: Arc<GroupCoordinators>,
    /// The connections for markers.
    pub(super) leaders: Brokers,
    /// The connections to transaction coordinators. They are separate from `leaders`, because their requests may wait
    /// for markers.
    pub(super) coordinators: Brokers,
    /// `transaction.partition.verification.enable`.
    pub(super) verifies: AtomicBool,
    /// `add.partitions.to.txn.retry.backoff.ms` and `….max.ms`.
    pub(super) add_backoff: (Duration, Duration),
    /// Gets the markers that this node writes, if diagnoses are enabled.
    pub(super) activity: OnceLock<Arc<Recorder>>,
    controller: Arc<ControllerHandle>,
    producer_ids: ProducerIds,
}

#[derive(Debug)]
pub struct TransactionKind {
    config: TransactionConfig,
    owner: Weak<Transactions>,
}

impl Kind for TransactionKind {
    type Machine = TransactionCoordinator;
    const NAME: &'static str = "transaction";
    const TOPIC: &'static str = TRANSACTION_STATE_TOPIC;

    fn machine(&self, leader_epoch: i32, image: &Arc<MetadataImage>) -> TransactionCoordinator {
        TransactionCoordinator::new(self.config.clone(), leader_epoch, Arc::clone(image))
    }

    fn call(&self, index: i32, call: Call) {
        let Some(this) = self.owner.upgrade() else { return };
        this.shards.host.runtime.clone().spawn(async move {
            let response = match call {
                Call::NewProducerId(waiting) => {
                    TransactionRequest::NewProducerId(waiting, Box::pin(this.new_producer_id()).await)
                }
                Call::WriteMarkers(call) => {
                    let errors = this.send_markers(&call).await;
                    TransactionRequest::MarkersWritten(call, errors)
                }
                Call::NoteOutcomes(id, outcomes) => {
                    Box::pin(this.note_outcomes(&id, outcomes)).await;
                    TransactionRequest::OutcomesNoted(id)
                }
            };
            this.shards.notify(index, response);
        });
    }
}

impl Transactions {
    pub fn new(
        config: &BrokerConfig,
        groups: Arc<GroupCoordinators>,
        replicas: Arc<ReplicaManager>,
        controller: Arc<ControllerHandle>,
        rng: Rng,
    ) -> Arc<Transactions> {
        let node_id = config.node_id;
        let host = groups.host.clone();
        let number = |key| u32::try_from(config.values.of::<i32>(key)).unwrap_or(0);
        let ms = |key| u64::from(number(key));
        let markers_wait_ms = ms(keys::ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MAX_MS).min(ms(keys::REQUEST_TIMEOUT_MS));
        let markers_wait_ms = markers_wait_ms.max(host.waits.markers_min.as_millis() as u64);
        let settings = TransactionConfig {
            abort_interval_ms: ms(keys::TRANSACTION_ABORT_TIMED_OUT_TRANSACTION_CLEANUP_INTERVAL_MS),
            id_expiration_ms: number(keys::TRANSACTIONAL_ID_EXPIRATION_MS).into(),
            expiration_interval_ms: ms(keys::TRANSACTION_REMOVE_EXPIRED_TRANSACTION_CLEANUP_INTERVAL_MS),
            markers_wait_ms,
            markers_delay_ms: if config.settings.is_development() { DEVELOPMENT_MARKERS_DELAY_MS } else { 0 },
            ..TransactionConfig::default()
        };
        let log = LogUse {
            compression: Compression::None,
            write_timeout_ms: ms(keys::REQUEST_TIMEOUT_MS),
            load_buffer_bytes: number(keys::TRANSACTION_STATE_LOG_LOAD_BUFFER_SIZE),
        };
        let backoff_ms = ms(keys::ADD_PARTITIONS_TO_TXN_RETRY_BACKOFF_MS);
        Arc::new_cyclic(|owner| Transactions {
            node_id,
            replicas,
            groups,
            leaders: Brokers::new(config, &host, format!("broker-{node_id}-txn-marker-sender")),
            coordinators: Brokers::new(config, &host, VERIFIER_CLIENT_ID.to_owned()),
            activity: OnceLock::new(),
            verifies: AtomicBool::new(config.values.of(keys::TRANSACTION_PARTITION_VERIFICATION_ENABLE)),
            add_backoff: (Duration::from_millis(backoff_ms), Duration::from_millis(markers_wait_ms)),
            controller,
            producer_ids: ProducerIds::new(node_id, host.waits.producer_id_block),
            shards: Shards::of(TransactionKind { config: settings, owner: Weak::clone(owner) }, host, log, rng),
        })
    }

    /// Applies the dynamic settings.
    pub fn reconfigure(&self, config: &BrokerConfig) {
        self.verifies.store(config.values.of(keys::TRANSACTION_PARTITION_VERIFICATION_ENABLE), Ordering::Relaxed);
    }

    /// Returns an unused id, for a producer with or without transactions.
    pub async fn new_producer_id(&self) -> Result<i64, KafkaError> {
        self.producer_ids.next(&self.controller).await
    }

    async fn note_outcomes(&self, id: &str, outcomes: Vec<(Uuid, Outcome)>) {
        let earliest_retry = time::Instant::now() + OUTCOME_RETRY;
        let request = Request::NoteOutcomes(outcomes);
        if let Err(error) = self.controller.request_and_apply(request, OUTCOME_TIMEOUT_MS).await {
            tracing::warn!(
                "Cannot store the outcome of a transaction of transactionalId {id:?} in a deleted topic: {error}. The \
                 producer cannot begin another transaction until a retry succeeds, or the topic is purged or expires. \
                 Check that a controller is active, and that it runs this release."
            );
            time::sleep_until(earliest_retry).await;
        }
    }

    /// Carries out an operation, if this node coordinates `id`.
    pub async fn request(&self, id: &str, operation: Operation) -> TransactionResponse {
        self.submit(id, operation, true).await.response().await?
    }

    /// Submits an operation without awaiting it. With `waits_for_markers` it waits for the markers of the last
    /// transaction, except once for each id while a development node delays them.
    pub(crate) async fn submit(
        &self,
        id: &str,
        operation: Operation,
        waits_for_markers: bool,
    ) -> Submitted<TransactionResponse> {
        if id.is_empty() {
            return Submitted::rejected(KafkaError::InvalidRequest);
        }
        let request =
            if waits_for_markers { TransactionRequest::Operation } else { TransactionRequest::WithoutWaiting };
        self.shards.submit(self.shards.partition_for(id), request(id.into(), operation)).await
    }

    /// Lists the (transactional id, producer id, state) of each shard's transactions, in Kafka's order.
    pub async fn list(
        &self,
        is_wanted: impl Fn(&Transaction) -> bool + Send + Sync + 'static,
    ) -> Result<Vec<Vec<(Arc<str>, i64, TransactionState)>>, KafkaError> {
        let listing = self.shards.read_all(
            Arc::new(is_wanted),
            |coordinator, _| coordinator.transactions().len(),
            |coordinator, is_wanted| {
                let wanted = coordinator.transactions().filter(|(_, it)| is_wanted(it));
                let mut listed: Vec<_> = wanted.map(|(id, it)| (Arc::clone(id), it.producer.id, it.state)).collect();
                ottla_java::hash_order(&mut listed, |(id, ..)| ottla_java::string_hash(id));
                listed
            },
        );
        listing.await
    }

    /// Returns the metadata entries with which the producers of this node's shards continue after a reset.
    pub async fn notes(&self) -> Result<Vec<Note>, KafkaError> {
        let reading = self.shards.read_all(
            (),
            |coordinator, ()| coordinator.transactions().len(),
            |coordinator, ()| coordinator.notes(),
        );
        Ok(reading.await?.concat())
    }

    /// Counts the transactional ids of this node's shards. Blocks, so it must not run on a data worker.
    pub fn census(&self) -> Result<Census, KafkaError> {
        let counting = self.shards.read_all(
            (),
            |coordinator, ()| coordinator.transactions().len(),
            |coordinator, ()| {
                let mut census = Census::default();
                for (_, transaction) in coordinator.transactions() {
                    *census.by_state.entry(transaction.state.name()).or_default() += 1;
                    if matches!(transaction.state, TransactionState::Ongoing | TransactionState::Prepare(_)) {
                        census.began(Some(transaction.start_ms));
                    }
                }
                census
            },
        );
        let mut all = Census::default();
        all.by_state.extend(TransactionState::BY_ID.map(|state| (state.name(), 0)));
        for census in self.shards.host.runtime.block_on(counting)? {
            census.by_state.into_iter().for_each(|(state, count)| *all.by_state.entry(state).or_default() += count);
            all.began(census.oldest_open_ms);
        }
        Ok(all)
    }
}

/// Transactional ids, counted for the metrics.
#[derive(Debug, Default)]
pub struct Census {
    pub by_state: BTreeMap<&'static str, usize>,
    /// The start time of the oldest incomplete transaction.
    pub oldest_open_ms: Option<i64>,
}

impl Census {
    fn began(&mut self, start_ms: Option<i64>) {
        self.oldest_open_ms = self.oldest_open_ms.into_iter().chain(start_ms).min();
    }
}

/// Groups partitions by topic for a request. Those of one topic must be adjacent in `partitions`.
pub(super) fn by_topic(partitions: &[TopicPartition]) -> impl Iterator<Item = (StrBytes, Vec<i32>)> {
    let topics = partitions.chunk_by(|a, b| a.0 == b.0);
    topics.filter_map(|of| Some((text(&of.first()?.0), of.iter().map(|(_, index)| *index).collect())))
}

/// Returns a response's error for each of `asked`. A partition that it leaves out counts as not answered.
pub(super) fn errors_of<'a>(
    asked: &[TopicPartition],
    results: impl Iterator<Item = (&'a str, i32, i16)>,
) -> Vec<KafkaError> {
    let codes: BTreeMap<_, _> = results.map(|(topic, index, code)| ((topic, index), code)).collect();
    let error = |code: &i16| KafkaError::from_code(*code).unwrap_or(KafkaError::UnknownServerError);
    asked
        .iter()
        .map(|(topic, index)| codes.get(&(&**topic, *index)).map_or(KafkaError::NetworkException, error))
        .collect()
}
