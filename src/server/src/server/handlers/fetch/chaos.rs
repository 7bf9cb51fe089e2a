//! Applies `--chaos` to a consumer's fetch that is about to be answered.

use super::read::Reads;
use super::{FetchPartitions, Params};
use crate::server::chaos::UnderChaos;
use crate::server::context::RequestContext;
use ottla_base::ids::is_internal_topic;
use ottla_chaos::Action;

pub(super) async fn apply(
    chaos: UnderChaos<'_>,
    context: &RequestContext,
    params: &mut Params,
    fetch: &mut FetchPartitions,
    reads: &mut Reads,
) {
    for (at, read) in reads.iter() {
        if let Some(replica) = &read.replica {
            chaos.on_fetching(&replica.topic, replica.index, fetch.partitions[at].request.fetch_offset);
        }
    }
    let first = reads.iter().find(|(_, read)| read.response.size() > 0).and_then(|(_, read)| read.replica.clone());
    if let Some(replica) = first.filter(|replica| !is_internal_topic(&replica.topic)) {
        let shrink = || {
            let bytes = reads.bytes;
            // The first batch is returned even if it exceeds the limit.
            params.max_bytes = 1;
            reads.read_from_log(context, params, fetch);
            reads.bytes < bytes
        };
        let action = chaos.before_fetch_response(&replica.topic, replica.index, shrink).await;
        if matches!(action, Some(Action::Error(_) | Action::Disconnect | Action::MoveLeader)) {
            // This read returns the injected error, or finds that the node no longer leads.
            reads.read_from_log(context, params, fetch);
        }
    }
    for (at, read) in reads.iter() {
        if let Some(replica) = &read.replica {
            let offset = fetch.partitions[at].request.fetch_offset;
            chaos.on_fetched(&replica.topic, replica.index, offset, read.response.size() > 0);
        }
    }
}
