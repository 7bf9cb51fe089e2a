//! The requests that a transactional producer sends to its coordinator. A transaction begins with its first record.
//!
//! Invariant: nothing is committed after a record has failed.
//! Not implemented: transactional offset commits and aborts. As with Kafka's tools, a failed transaction is aborted by
//! its timeout or by the next producer.

use super::accumulator::{Accumulator, BatchRef};
use super::queue::ProducerIdAndEpoch;
use super::{Producer, Shared};
use crate::{Call, Error, Result, To, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest, InitProducerIdRequest,
};
use std::collections::BTreeSet;

/// The highest Produce and EndTxn versions of the old transaction protocol, before `transaction.version` 2. A broker
/// infers the protocol from the request version (KIP-890).
pub(super) const OLD_PRODUCE_VERSION: i16 = 11;
const OLD_END_VERSION: i16 = 4;
/// The highest AddPartitionsToTxn version for clients. Only brokers send later versions.
const ADD_PARTITIONS_VERSION: i16 = 3;

#[derive(Debug, Default)]
pub(super) struct Transaction {
    /// Whether `transaction.version` is below 2. The producer then adds partitions to the transaction itself, and keeps
    /// its epoch from one transaction to the next.
    pub has_old_protocol: bool,
    added: BTreeSet<i32>,
    /// The error of the first record that failed.
    pub failure: Option<Error>,
}

impl Producer {
    /// Fences earlier producers with this transactional id. Call it once, before the first record.
    pub async fn init_transactions(&mut self) -> Result<()> {
        let (id, call) = self.shared.coordinator("InitProducerId")?;
        let timeout_ms = self.shared.config.transaction_timeout_ms;
        let request = |_| {
            InitProducerIdRequest::default()
                .with_transaction_timeout_ms(timeout_ms)
                .with_transactional_id(Some(text(id).into()))
        };
        let response = call.clone().send_with(&request, &|response| response.error_code).await?;
        Error::check(response.error_code, None)
            .map_err(|error| Error::kafka(format!("Unexpected error in InitProducerIdResponse; {}", error.message)))?;
        let versions = call.api_versions().await?;
        let feature = versions.finalized_features.iter().find(|it| it.name.as_str() == "transaction.version");
        let mut state = self.shared.state.lock();
        state.transaction.has_old_protocol = feature.is_none_or(|it| it.max_version_level < 2);
        state.producer = Some(ProducerIdAndEpoch { id: response.producer_id.0, epoch: response.producer_epoch });
        Ok(())
    }

    /// Flushes the records and commits the transaction. A record must have been sent since the last commit. After an
    /// error, the producer must be dropped.
    pub async fn commit_transaction(&mut self) -> Result<()> {
        self.flush().await;
        let (id, call) = self.shared.coordinator("EndTxn(true)")?;
        let producer = self.shared.state.lock().transactional_identity()?;
        let has_old_protocol = self.shared.state.lock().transaction.has_old_protocol;
        let request = |_| {
            EndTxnRequest::default()
                .with_transactional_id(text(id).into())
                .with_producer_id(producer.id.into())
                .with_producer_epoch(producer.epoch)
                .with_committed(true)
        };
        let call = call.versions(if has_old_protocol { 0..=OLD_END_VERSION } else { OLD_END_VERSION + 1..=i16::MAX });
        let response = call.send_with(&request, &|response| response.error_code).await?;
        check(response.error_code)?;
        let mut state = self.shared.state.lock();
        state.transaction.added.clear();
        if !has_old_protocol {
            state.producer = Some(ProducerIdAndEpoch { id: response.producer_id.0, epoch: response.producer_epoch });
        }
        Ok(())
    }
}

impl Shared {
    /// Adds the batches' partitions to the transaction. With the old protocol, the coordinator has to know of a
    /// partition before its leader gets a batch.
    pub(super) async fn add_partitions(&self, batch_refs: &[BatchRef]) -> Result<()> {
        let partitions = batch_refs.iter().map(|batch_ref| batch_ref.partition as i32);
        let new = Vec::from_iter(partitions.filter(|it| !self.state.lock().transaction.added.contains(it)));
        if new.is_empty() {
            return Ok(());
        }
        let (id, call) = self.coordinator("AddPartitionsToTxn")?;
        let producer = self.state.lock().transactional_identity()?;
        let request = |_| {
            let topic = AddPartitionsToTxnTopic::default().with_name(text(&self.topic).into());
            AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(text(id).into())
                .with_v3_and_below_producer_id(producer.id.into())
                .with_v3_and_below_producer_epoch(producer.epoch)
                .with_v3_and_below_topics(vec![topic.with_partitions(new.clone())])
        };
        check(first_code(&call.versions(0..=ADD_PARTITIONS_VERSION).send_with(&request, &first_code).await?))?;
        self.state.lock().transaction.added.extend(new);
        Ok(())
    }

    /// Returns the transactional id and a call to its coordinator.
    fn coordinator<'a>(&'a self, name: &'a str) -> Result<(&'a str, Call<'a>)> {
        let id = self.config.transactional_id.as_deref();
        let id = id.ok_or_else(|| illegal_state("Transactional method invoked on a non-transactional producer."))?;
        Ok((id, self.client.call(name, To::TransactionCoordinator(id)).timeout(self.config.max_block)))
    }

    /// Fails unless the transaction can accept another record.
    pub(super) fn check_transaction(&self, key: Option<&[u8]>) -> Result<()> {
        let mut state = self.state.lock();
        if state.producer.is_none() {
            let (topic, partition) = (&self.topic, state.partition(key, 0, &self.config));
            return Err(illegal_state(&format!(
                "Cannot add partition {topic}-{partition} to transaction before completing a call to initTransactions"
            )));
        }
        state.transactional_identity().map(drop)
    }
}

impl Accumulator {
    /// Returns the producer id and epoch. Fails if transactions are not initialized or a record has failed.
    fn transactional_identity(&self) -> Result<ProducerIdAndEpoch> {
        if let Some(failure) = self.transaction.failure.clone() {
            let message = "Cannot execute transactional method because we are in an error state";
            return Err(Error::kafka(message).caused_by(failure));
        }
        self.producer.ok_or_else(|| illegal_state("The producer has not completed a call to initTransactions."))
    }
}

/// Returns the first error. OPERATION_NOT_ATTEMPTED comes last, because it only means that another partition failed.
fn first_code(response: &AddPartitionsToTxnResponse) -> i16 {
    let results = response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let errors = results.map(|it| it.partition_error_code).filter(|code| *code != codes::NONE);
    errors.min_by_key(|code| *code == codes::OPERATION_NOT_ATTEMPTED).unwrap_or(codes::NONE)
}

/// Converts a coordinator's error code to a result. Coordinators before Kafka 2.7 report a fenced producer as
/// INVALID_PRODUCER_EPOCH.
fn check(code: i16) -> Result<()> {
    Error::check(if code == codes::INVALID_PRODUCER_EPOCH { codes::PRODUCER_FENCED } else { code }, None)
}

fn illegal_state(message: &str) -> Error {
    Error::new("java.lang.IllegalStateException", message)
}
