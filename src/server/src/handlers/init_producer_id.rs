//! InitProducerId (key 22), versions 0–5.
//!
//! Behaviour
//! - Without a transactional id: a fresh producer id with epoch 0, from a block that the controller handed to this node.
//! - With a transactional id: the next epoch of its producer. An open transaction is aborted first, and the
//!   request gets CONCURRENT_TRANSACTIONS. Its retry waits for the markers for a moment.
//! Versions
//! - 3: the producer's present id and epoch. 4: PRODUCER_FENCED.

use super::{RequestContext, producer_code, typed_api};
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_config::keys;
use ottla_coordinator::transaction::api::{Operation, OperationOutcome};
use ottla_diagnostics::Cause;
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use ottla_storage::log::Producer;

typed_api!("InitProducerId", 0..=5, InitProducerIdRequest, handle; Write TransactionalId, IdempotentWrite Cluster, Write Topic);

async fn handle(context: RequestContext, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let result = init(&context, &request).await;
    let producer = result.unwrap_or(Producer::NONE);
    InitProducerIdResponse::default()
        .with_error_code(producer_code(&context, result.err().unwrap_or(KafkaError::None), 4))
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
}

async fn init(context: &RequestContext, request: &InitProducerIdRequest) -> Result<Producer, KafkaError> {
    match &request.transactional_id {
        Some(id) => context.authorize(acl::Operation::Write, Resource::TransactionalId(id))?,
        None if context.may(acl::Operation::IdempotentWrite, Resource::Cluster) || context.may_write_some_topic() => {
            context.injected(FaultTarget::Request)?;
        }
        None => return Err(KafkaError::ClusterAuthorizationFailed),
    }
    let expected = match (request.producer_id.0, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return Err(KafkaError::InvalidRequest),
        (id, epoch) => Some(Producer { id, epoch }),
    };
    let timeout_ms = request.transaction_timeout_ms;
    let transactions = &context.node().transactions;
    let Some(id) = &request.transactional_id else {
        return Ok(Producer { id: transactions.new_producer_id().await?, epoch: 0 });
    };
    check_transactional(context, id, timeout_ms).await?;
    match transactions.request(id, Operation::InitProducerId { timeout_ms, expected }).await? {
        OperationOutcome::Producer(producer) => Ok(producer),
        OperationOutcome::Done | OperationOutcome::Verified(_) => Err(KafkaError::UnknownServerError),
    }
}

async fn check_transactional(context: &RequestContext, id: &str, timeout_ms: i32) -> Result<(), KafkaError> {
    if id.is_empty() {
        return Err(KafkaError::InvalidRequest);
    }
    let node = context.node();
    let allowed = 1..=i64::from(node.config.values.of(keys::TRANSACTION_MAX_TIMEOUT_MS));
    if !allowed.contains(&timeout_ms.into()) {
        let limits = keys::TRANSACTION_MAX_TIMEOUT_MS.name;
        context.explain(Cause::SettingOutOfRange {
            setting: "transaction.timeout.ms",
            value: timeout_ms.into(),
            allowed,
            limits,
        });
        return Err(KafkaError::InvalidTransactionTimeout);
    }
    Ok(())
}
