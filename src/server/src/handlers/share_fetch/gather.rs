//! The wait of a ShareFetch for records that nobody holds (`DelayedShareFetch`).

use super::encode::Partition;
use crate::handlers::fetch::served::take_parts;
use crate::handlers::share_acknowledge::readable;
use crate::node::Node;
use crate::node::shares::{Phase, SharePartitionHandle};
use crate::replica::Replica;
use crate::replica::waiter::{CancelOnDrop, FetchWaiter};
use crate::request::context::RequestContext;
use crate::share::partitions;
use crate::share::read::{Reading, Taken};
use crate::telemetry::metrics::TopicMeter;
use crate::testing::intercept::{self, Observation};
use ottla_base::errors::KafkaError;
use ottla_net::time::{self, Instant};
use ottla_replication::partition::{PartitionView, ReadBound};
use ottla_replication::share_partition::sessions::{MemberKey, PartitionId};
use ottla_replication::share_partition::{AcquireRequest, Acquired, Settings};
use std::sync::Arc;

pub(super) struct Asked<'a> {
    pub member: &'a MemberKey,
    /// The session epoch and the connection of the request.
    pub turn: (i32, u64),
    pub wanted: AcquireRequest,
    pub min_bytes: u64,
    pub max_bytes: u64,
    pub deadline: Instant,
    pub settings: &'a Settings,
}

/// A partition that this broker leads.
struct Source {
    id: PartitionId,
    replica: Arc<Replica>,
    handle: Arc<SharePartitionHandle>,
}

struct Seen {
    view: Arc<PartitionView>,
    /// The next offset to acquire. It is `None` while the partition is loading, needs validation, or has too many
    /// records in flight.
    next: Option<i64>,
}

/// Waits for records and acquires them. Returns the partitions that have an error, and those that could take more
/// records in flight.
pub(super) async fn gather(
    context: &RequestContext,
    asked: &Asked<'_>,
    ids: &[PartitionId],
) -> Vec<(PartitionId, Partition)> {
    let node = context.node();
    let mut sources = Vec::with_capacity(ids.len());
    let mut found = Vec::new();
    for &id in ids {
        let opened = readable(context, id).and_then(|name| {
            if asked.wanted.max_records <= 0 || asked.max_bytes == 0 {
                return Ok(None);
            }
            let replica = node.find_replica(&name, id.1)?;
            Ok(Some(Source { id, handle: partitions::open(node, &asked.member.group_id, &replica)?, replica }))
        });
        match opened {
            Ok(source) => sources.extend(source),
            Err(error) => found.push((id, Partition::error(error))),
        }
    }
    sources.iter().for_each(|source| report(context, asked, &source.replica, &[]));
    let mut is_over = sources.is_empty();
    loop {
        let mut seen = Vec::with_capacity(sources.len());
        // A partition that cannot be loaded does not end the wait, or the client would ask again at once.
        sources.retain_mut(|source| match look(context, asked, source) {
            Ok(it) => {
                seen.push(it);
                true
            }
            Err(error) => {
                is_over |= !source.replica.is_leader();
                found.push((source.id, Partition::error(error)));
                false
            }
        });
        is_over |= Instant::now() >= asked.deadline;
        let is_remote = |it: &Seen| it.next.is_some_and(|next| it.view.log.is_remote(next));
        let mut loads = node.remote.as_ref().filter(|_| seen.iter().any(is_remote)).map(|remote| remote.loads());
        let missing = asked.min_bytes.saturating_sub(seen.iter().map(|it| available(asked, it)).sum());
        if is_over || missing == 0 && seen.iter().any(|it| it.next.is_some()) {
            check(node, asked, &sources, &seen).await;
            let mut taken = take(context, asked, &sources, &seen);
            let has_news = taken.iter().any(|(_, it)| !it.acquired.is_empty() || it.error != KafkaError::None);
            if is_over || has_news || asked.min_bytes == 0 {
                taken.append(&mut found);
                return taken;
            }
            // Another member was faster, or all records were aborted. That can repeat indefinitely, so yield.
            tokio::task::yield_now().await;
        }
        let waiter = CancelOnDrop(FetchWaiter::new(i64::try_from(missing).unwrap_or(i64::MAX).max(1)));
        for (Source { replica, handle, .. }, Seen { view, next }) in sources.iter().zip(seen) {
            partitions::park(handle, &waiter.0, next, asked.settings);
            if next.is_some() {
                let bound = asked.settings.bound;
                replica.park(Arc::clone(&waiter.0), bound, view.bound(bound)).await;
            }
        }
        let woken = async {
            match &mut loads {
                Some(loads) => tokio::select! { () = loads.next() => {}, () = waiter.0.ready() => {} },
                None => waiter.0.ready().await,
            }
        };
        is_over = time::timeout_at(asked.deadline, woken).await.is_err();
        if !node.shares.sessions.lock().is_current(asked.member, asked.turn) {
            return found;
        }
    }
}

fn report(context: &RequestContext, asked: &Asked<'_>, replica: &Replica, acquired: &[Acquired]) {
    intercept::observe(context, || Observation::Acquired { group: &asked.member.group_id, replica, acquired });
}

fn look(context: &RequestContext, asked: &Asked<'_>, source: &mut Source) -> Result<Seen, KafkaError> {
    let view = source.replica.view();
    let state = source.handle.state.lock();
    let is_current = view.is_leader && view.leader_epoch == state.leader_epoch;
    match &state.phase {
        Phase::Failed(error) => return Err(*error),
        Phase::Active(partition) if is_current => {
            return Ok(Seen { next: partition.next_offset(asked.settings).filter(|_| state.is_trusted()), view });
        }
        Phase::Loading if is_current => return Ok(Seen { view, next: None }),
        _ => drop(state),
    }
    source.handle = partitions::open(context.node(), &asked.member.group_id, &source.replica)?;
    Ok(Seen { view, next: None })
}

/// Estimates the bytes that can be acquired, only precisely enough to compare them with `min_bytes`.
fn available(asked: &Asked<'_>, Seen { view, next }: &Seen) -> u64 {
    let bound = view.bound(asked.settings.bound);
    match *next {
        Some(next) if next < bound && asked.min_bytes > 1 => {
            let bytes = view.log.bytes_between(next, bound).ok().flatten();
            bytes.unwrap_or(asked.min_bytes).min(asked.min_bytes)
        }
        Some(next) => u64::from(next < bound),
        None => 0,
    }
}

/// Verifies old records on the blocking pool, so that [`take`] does not block on the disk. Errors are ignored here,
/// because the read that follows reports them.
async fn check(node: &Node, asked: &Asked<'_>, sources: &[Source], seen: &[Seen]) {
    let max_bytes = u32::try_from(asked.max_bytes).unwrap_or(u32::MAX);
    let is_committed = asked.settings.bound == ReadBound::LastStableOffset;
    for (source, Seen { view, next }) in sources.iter().zip(seen) {
        let bound = view.bound(asked.settings.bound);
        if let Some(next) = next.filter(|next| view.log.needs_check(*next, max_bytes, bound, is_committed)) {
            let replicas = Arc::clone(&node.replicas);
            let replica = Arc::clone(&source.replica);
            let view = Arc::clone(view);
            let checking = crate::limits::disk_reads::spawn(move || {
                drop(view.log.check_read(next, max_bytes, bound, is_committed));
                replicas.note_findings(&replica);
                Ok(())
            });
            drop(checking.await);
        }
    }
}

fn take(
    context: &RequestContext,
    asked: &Asked<'_>,
    sources: &[Source],
    seen: &[Seen],
) -> Vec<(PartitionId, Partition)> {
    let node = context.node();
    let wanted = asked.wanted.clone();
    let mut reading = Reading { node, settings: asked.settings, wanted, max_bytes: asked.max_bytes, is_first: true };
    // Kafka divides the limit equally among the partitions.
    let equal_share = asked.max_bytes / seen.iter().filter(|it| it.next.is_some()).count().max(1) as u64;
    let mut bytes_left = asked.max_bytes;
    let one = |(Source { id, replica, handle }, seen): (&Source, &Seen)| {
        reading.max_bytes = equal_share.min(bytes_left);
        let read = reading.take(handle, replica, &seen.view).map(|Taken { acquired, mut records }| {
            bytes_left = bytes_left.saturating_sub(records.size);
            replica.meters.mark(TopicMeter::BytesOut, records.size as usize);
            report(context, asked, replica, &acquired);
            Partition { acquired, records: take_parts(&mut records, node, replica), ..Partition::default() }
        });
        (*id, read.unwrap_or_else(Partition::error))
    };
    sources.iter().zip(seen).filter(|(_, seen)| seen.next.is_some()).map(one).collect()
}
