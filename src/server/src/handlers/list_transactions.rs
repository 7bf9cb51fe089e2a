//! ListTransactions (key 66), versions 0–2 (KIP-664): the transactional ids that this node coordinates.
//!
//! Behaviour
//! - Runs on the blocking pool, one at a time: there may be millions of ids, and a costly pattern.
//! Versions
//! - 1: only what began longer ago than a duration. 2: a pattern for the ids.

use super::{RequestContext, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_coordinator::transaction::records::STATE_NAMES;
use ottla_java::pattern::re2;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::list_transactions_response::TransactionState;
use ottla_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId};
use std::collections::BTreeSet;
use tokio::sync::Semaphore;

typed_api!("ListTransactions", 0..=2, ListTransactionsRequest, handle; Describe TransactionalId);

static TURN: Semaphore = Semaphore::const_new(1);

async fn handle(context: RequestContext, request: ListTransactionsRequest) -> ListTransactionsResponse {
    let turn = TURN.acquire().await;
    let listing = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        list(&context, &request)
    });
    let listed = listing.await.unwrap_or(Err(KafkaError::CoordinatorNotAvailable));
    listed.unwrap_or_else(|error| ListTransactionsResponse::default().with_error_code(error.code()))
}

fn list(context: &RequestContext, request: &ListTransactionsRequest) -> Result<ListTransactionsResponse, KafkaError> {
    let mut states = BTreeSet::new();
    let mut unknown =
        request.state_filters.iter().filter(|name| states.insert(name.as_str())).cloned().collect::<Vec<_>>();
    unknown.retain(|name| !STATE_NAMES.contains(&name.as_str()));
    let producers: BTreeSet<i64> = request.producer_id_filters.iter().map(|id| id.0).collect();
    let states: BTreeSet<String> = states.into_iter().map(str::to_owned).collect();
    let now_ms = context.node().data_time().wall_ms;
    let duration_filter = request.duration_filter;
    let mut listed = context.node().transactions.list(move |transaction| {
        let age_ms = now_ms.saturating_sub(transaction.start_ms);
        (producers.is_empty() || producers.contains(&transaction.producer.id))
            && (states.is_empty() || states.contains(transaction.state.name()))
            && (duration_filter < 0 || age_ms > duration_filter)
    })?;
    // Authorize first, so that a caller cannot run a costly pattern on ids that it may not see.
    listed.retain(|(id, ..)| context.may(Operation::Describe, Resource::TransactionalId(id)));
    if let Some(pattern) = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty()) {
        let pattern = re2::full_match(pattern).map_err(|_| KafkaError::InvalidRegularExpression)?;
        listed.retain(|(id, ..)| pattern.is_match(id));
    }
    let listed = listed.into_iter().map(|(id, producer_id, state)| {
        TransactionState::default()
            .with_transactional_id(TransactionalId(text(&*id)))
            .with_producer_id(ProducerId(producer_id))
            .with_transaction_state(text(state.name()))
    });
    Ok(ListTransactionsResponse::default()
        .with_unknown_state_filters(unknown)
        .with_transaction_states(listed.collect()))
}
