//! EndTxn (key 26), versions 0–5.
//!
//! Behaviour
//! - The response is sent when the decision is replicated. The markers follow.
//! Versions
//! - 2: PRODUCER_FENCED. 5: the producer gets a new epoch (KIP-890).

use super::{RequestContext, producer_code, typed_api};
use crate::testing::intercept;
use ottla_coordinator::runtime::TransactionResult;
use ottla_coordinator::transaction::api::{EPOCH_BUMP_VERSION, Operation, OperationOutcome};
use ottla_metadata::acl::{self, Resource};
use ottla_protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId};
use ottla_storage::log::Producer;

typed_api!(#[frequent] "EndTxn", 0..=5, EndTxnRequest, handle; Write TransactionalId);

async fn handle(context: RequestContext, request: EndTxnRequest) -> EndTxnResponse {
    let operation = Operation::End {
        producer: Producer { id: request.producer_id.0, epoch: request.producer_epoch },
        result: if request.committed { TransactionResult::Commit } else { TransactionResult::Abort },
        version: if context.version() >= 5 { EPOCH_BUMP_VERSION } else { 0 },
    };
    let response = EndTxnResponse::default();
    if let Err(error) = context.authorize(acl::Operation::Write, Resource::TransactionalId(&request.transactional_id)) {
        return response.with_error_code(error.code());
    }
    match intercept::end_transaction(&context, &request.transactional_id, operation).await {
        Ok(OperationOutcome::Producer(next)) => {
            response.with_producer_id(ProducerId(next.id)).with_producer_epoch(next.epoch)
        }
        Ok(_) => response,
        Err(error) => response.with_error_code(producer_code(&context, error, 2)),
    }
}
