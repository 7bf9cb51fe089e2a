//! The bound for responses that list what the node knows. They grow with its state however small the request is, and
//! cannot be rejected in part as those with a `super::ResponseBudget` are.
//!
//! If the node's memory for responses is exhausted, a large response is discarded and rebuilt when its turn comes. No
//! request is rejected. Connections whose peers do not read are closed meanwhile (see `network::connection`), which
//! frees memory.

use super::support::response_budget::{BUDGET_CHECK_INTERVAL, BUDGET_WAIT, RESPONSE_BYTES_MIN};
use crate::request::context::RequestContext;
use crate::request::output::Part;
use crate::request::reply::{HandlerFuture, Reply};
use bytes::Bytes;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::ApiKey;
use std::time::Duration;

/// A request that has queued for this long does not also wait for memory when its turn comes. Clients time out after 30
/// s, and would queue again.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(20);

/// The APIs with such responses. Carrying one of them out twice does no harm.
pub(crate) const KEYS: [i16; 11] = [
    ApiKey::Metadata as i16,
    ApiKey::ListGroups as i16,
    ApiKey::DescribeAcls as i16,
    ApiKey::DescribeLogDirs as i16,
    ApiKey::DescribeDelegationToken as i16,
    ApiKey::ListPartitionReassignments as i16,
    ApiKey::DescribeClientQuotas as i16,
    ApiKey::DescribeUserScramCredentials as i16,
    ApiKey::ListTransactions as i16,
    ApiKey::ListConfigResources as i16,
    ApiKey::ReadShareGroupState as i16,
];

/// Starts a handler, within the bound if its API is one of [`KEYS`].
pub(super) fn start(
    handle: fn(RequestContext, Bytes) -> HandlerFuture,
    context: RequestContext,
    body: Bytes,
) -> HandlerFuture {
    if KEYS.contains(&context.header.api_key) {
        Box::pin(respond(handle, context, body))
    } else {
        handle(context, body)
    }
}

pub(crate) async fn respond(
    handle: fn(RequestContext, Bytes) -> HandlerFuture,
    context: RequestContext,
    body: Bytes,
) -> Reply {
    let budget = &context.node().budget;
    let reply = handle(context.clone(), body.clone()).await;
    let bytes = match &reply {
        Reply::Frame(frame) => frame.len(),
        Reply::Parts(parts) => parts.iter().map(Part::len).sum(),
        Reply::Nothing | Reply::Close(_) => 0,
    };
    if bytes <= RESPONSE_BYTES_MIN || !budget.is_outgoing_above_limit() {
        return reply;
    }
    drop(reply);
    let queue_deadline = Instant::now() + QUEUE_TIME_MAX;
    let _turn = budget.listing_turn.acquire().await;
    // Readers of records may keep the memory in use indefinitely, and clients cannot do without metadata.
    let deadline = queue_deadline.min(Instant::now() + BUDGET_WAIT);
    loop {
        // Sleep first, because the previous response is counted only once its connection has queued it.
        time::sleep(BUDGET_CHECK_INTERVAL).await;
        if !budget.is_outgoing_above_limit() || Instant::now() >= deadline {
            return handle(context.clone(), body).await;
        }
    }
}
