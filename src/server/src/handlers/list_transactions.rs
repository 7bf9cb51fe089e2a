//! ListTransactions (key 66), versions 0–2 (KIP-664): the transactional ids that this node coordinates.
//!
//! Behaviour
//! - Runs one at a time, because there may be millions of ids, and a costly pattern. With many ids or a pattern,
//!   another thread takes over the worker's tasks.
//! Versions
//! - 1: only what began longer ago than a duration. 2: a pattern for the ids.

use super::encoded_list::EncodedList;
use super::{RequestContext, text, typed_api};
use crate::replica::blocking::off_worker;
use ottla_base::errors::KafkaError;
use ottla_coordinator::runtime::STEPS_LARGE;
use ottla_coordinator::transaction::records::STATE_NAMES;
use ottla_java::pattern::re2;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::list_transactions_response::TransactionState;
use ottla_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse, ProducerId, TransactionalId};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::Semaphore;

typed_api!(#[frequent] "ListTransactions", 0..=2, ListTransactionsRequest, handle; Describe TransactionalId);

static TURN: Semaphore = Semaphore::const_new(1);

async fn handle(context: RequestContext, request: ListTransactionsRequest) -> EncodedList {
    list(&context, &request).await.unwrap_or_else(|error| {
        EncodedList::new(&context, &ListTransactionsResponse::default().with_error_code(error.code()))
    })
}

async fn list(context: &RequestContext, request: &ListTransactionsRequest) -> Result<EncodedList, KafkaError> {
    let turn = Arc::new(TURN.acquire().await);
    let (states, unknown, producers) = run(request.state_filters.len() + request.producer_id_filters.len(), || {
        let mut states = BTreeSet::new();
        let distinct = request.state_filters.iter().filter(|name| states.insert(name.to_string()));
        let unknown = Vec::from_iter(distinct.filter(|name| !STATE_NAMES.contains(&name.as_str())).cloned());
        (states, unknown, BTreeSet::from_iter(request.producer_id_filters.iter().map(|id| id.0)))
    });
    let now_ms = context.node().data_time().wall_ms;
    let duration_filter = request.duration_filter;
    // A shard's read continues if the connection closes, so it keeps the turn too.
    let reading = Arc::clone(&turn);
    let listing = context.node().transactions.list(move |transaction| {
        let _turn = &reading;
        let age_ms = now_ms.saturating_sub(transaction.start_ms);
        (producers.is_empty() || producers.contains(&transaction.producer.id))
            && (states.is_empty() || states.contains(transaction.state.name()))
            && (duration_filter < 0 || age_ms > duration_filter)
    });
    let shards = listing.await?;
    let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
    run(if pattern.is_some() { STEPS_LARGE } else { shards.iter().map(Vec::len).sum() }, || {
        let pattern = pattern.map(re2::full_match).transpose().map_err(|_| KafkaError::InvalidRegularExpression)?;
        let empty = ListTransactionsResponse::default().with_unknown_state_filters(unknown);
        let mut response = EncodedList::new(context, &empty);
        for (id, producer_id, state) in shards.into_iter().flatten() {
            // Authorize first, so that a caller cannot run a costly pattern on ids that it may not see.
            if context.may(Operation::Describe, Resource::TransactionalId(&id))
                && pattern.as_ref().is_none_or(|pattern| pattern.is_match(&id))
            {
                let mut listed = TransactionState::default();
                listed.transactional_id = TransactionalId(text(&*id));
                listed.producer_id = ProducerId(producer_id);
                listed.transaction_state = state.name().into();
                response.add(&listed);
            }
        }
        Ok(response)
    })
}

fn run<R>(steps: usize, work: impl FnOnce() -> R) -> R {
    if steps < STEPS_LARGE { work() } else { off_worker(work) }
}
