//! A Fetch that has found less than `min_bytes` waits (`DelayedFetch`), and so does one whose records are being loaded from remote storage.
//!
//! A wake-up looks only at the partitions that have changed, and only counts their bytes. Records are read when there
//! are enough.

use super::read::{Found, Reads};
use super::{FetchPartitions, Params, moment};
use crate::request::context::RequestContext;
use ottla_net::time::Instant;
use ottla_replication::fetch_session::Change;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Weak;

/// How a wait has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Waited {
    /// There was no wait: the limits alone keep the response below `min_bytes`.
    Skipped,
    /// There seem to be enough bytes.
    EnoughBytes,
    /// The time is over, a replica has another role or news for its follower, or the session is lost.
    MustRespond,
}

/// Waits until `min_bytes` can be read. Removes the partitions that must be read again from `reads`.
pub(super) async fn wait(
    context: &RequestContext,
    params: &Params,
    fetch: &mut FetchPartitions,
    reads: &mut Reads,
    deadline: Instant,
) -> Waited {
    let (node, timer) = (context.node(), &context.connection.activity.fetch_timer);
    let mut available = Available::default();
    let with_records: Vec<usize> =
        reads.iter().filter(|(_, read)| read.found == Found::Records).map(|(at, _)| at).collect();
    if with_records.iter().any(|at| available.count(params, fetch, *at) >= params.min_bytes) {
        return Waited::Skipped;
    }
    // Drop the records before waiting, because they would pin the Produce frames that they arrived in.
    with_records.into_iter().for_each(|at| reads.forget(at));
    loop {
        let has_news = timer.timeout_at(deadline, poll_fn(|cx| fetch.poll_news(cx))).await.is_ok();
        let image = node.metadata.image();
        let resolve = |id| image.topic_name(id).cloned();
        let mut changed: SmallVec<usize, 16> = SmallVec::new();
        let heaviest = node.fetch_sessions.look_again(fetch, moment(node), resolve, |at| changed.push(at));
        drop(image);
        changed.iter().for_each(|at| reads.forget(*at));
        if !has_news || heaviest.is_none_or(|change| change == Change::Role) {
            return Waited::MustRespond;
        }
        if changed.iter().any(|at| available.count(params, fetch, *at) >= params.min_bytes) {
            return Waited::EnoughBytes;
        }
        if Instant::now() >= deadline {
            return Waited::MustRespond;
        }
    }
}

/// Reads again whenever remote storage or a replica may have more, until there is something to return
/// (`DelayedRemoteFetch`).
pub(super) async fn wait_for_store(
    context: &RequestContext,
    params: &Params,
    fetch: &mut FetchPartitions,
    reads: &mut Reads,
) {
    let Some(remote) = &context.node().remote else { return };
    let waits = |reads: &Reads| reads.awaits_store && !reads.respond_now && reads.bytes < params.min_bytes.max(1);
    let mut loads = remote.loads();
    let deadline = Instant::now() + remote.fetch_wait_max();
    let mut is_over = false;
    // Read before the first wait, because a load may have finished before `loads` was subscribed.
    while waits(reads) {
        reads.read_from_log(context, params, fetch);
        if is_over || !waits(reads) {
            break;
        }
        is_over = tokio::select! {
            () = loads.next() => Instant::now() >= deadline,
            waited = wait(context, params, fetch, reads, deadline) => waited != Waited::EnoughBytes,
        };
    }
    remote.expired_fetches.mark((is_over && waits(reads)).into());
}

/// Bytes that a fetch could read, by the position of their partition.
#[derive(Default)]
struct Available {
    by_partition: BTreeMap<usize, i64>,
    sum: i64,
}

impl Available {
    /// Recounts one partition's available bytes, as `DelayedFetch.tryComplete` does, and returns the total of all
    /// partitions. One read may return less than is available. A partition counts as having enough if its offset is in
    /// an older segment, or if the lookup fails.
    fn count(&mut self, params: &Params, fetch: &FetchPartitions, at: usize) -> i64 {
        let wanted = &fetch.partitions[at];
        let Some(replica) = wanted.handle.as_ref().and_then(Weak::upgrade) else { return i64::MAX };
        let view = replica.watch(&fetch.watch, wanted.slot, params.bound);
        let Ok(Some(bytes)) = view.log.bytes_between(wanted.request.fetch_offset, view.bound(params.bound)) else {
            return i64::MAX;
        };
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX).min(i64::from(wanted.request.max_bytes));
        self.sum += bytes - self.by_partition.remove(&at).unwrap_or(0);
        if bytes != 0 && self.sum < params.min_bytes {
            self.by_partition.insert(at, bytes);
        }
        self.sum
    }
}
