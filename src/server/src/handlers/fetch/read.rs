//! Reads the partitions of a Fetch (`ReplicaManager.readFromLog`).
//!
//! Invariant: the result for a *settled* partition, which has no records to return, stays valid until its replica marks
//! a change. Every other partition is read again in each pass, because its result depends on how much of `max_bytes`
//! the earlier partitions have used.

use super::encode::Partition;
use super::{FetchPartitions, Params, served};
use crate::errors;
use crate::remote::Source;
use crate::replica::Replica;
use crate::replica::confirmations::FetchId;
use crate::replica::idle_followers::FetchOrigin;
use crate::request::context::RequestContext;
use crate::telemetry::metrics::TopicMeter;
use crate::testing::state::consumers::Pause;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_metadata::acl::{Operation, Resource};
use ottla_replication::fetch_session::{FetchPartition, PartitionRequest, Wanted, Watch};
use ottla_replication::partition::{FollowerFetch, PartitionView, ReadBound};
use ottla_storage::log::ReadError;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// The results of one fetch's passes.
#[derive(Default)]
pub(super) struct Reads {
    /// The reads by position in the fetch's partitions; `None` for one that has to be read.
    pub all: Vec<Option<Read>>,
    /// The positions in the order of the response.
    pub order: Vec<usize>,
    /// Bytes of records.
    pub bytes: i64,
    /// Whether the fetch must respond without waiting, for example because of an error.
    pub respond_now: bool,
    /// Whether some partition's records are being loaded from remote storage.
    pub awaits_store: bool,
    /// Whether some partition's records have to be checked.
    pub awaits_check: bool,
    /// The errors of failed checks of records, by position. The next pass returns them.
    pub failed_checks: BTreeMap<usize, ReadError>,
}

/// One partition as it was read.
pub(super) struct Read {
    pub response: Partition,
    /// The replica that was read, or `None` after an error.
    pub replica: Option<Arc<Replica>>,
    pub found: Found,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    /// No records, until the replica marks a change.
    Settled,
    /// Records exist, although the size limits may have kept all of them out of the response.
    Records,
    /// Records in remote storage, which end a wait however few they are.
    Remote,
    /// Records in remote storage that are not loaded yet.
    Pending,
    /// Local records that have to be checked first.
    Unchecked,
    /// An error, a throttled follower, a diverging epoch, or a preferred read replica.
    Other,
}

impl Read {
    fn unserved(response: Partition) -> Read {
        Read { response, replica: None, found: Found::Other }
    }

    /// Returns the result for a paused partition. It has no records, and no error that would make the consumer choose
    /// another offset.
    fn paused(index: i32, leader: Option<&Arc<Replica>>) -> Read {
        let mut response = Partition::unread(index, 0);
        if let Some(view) = leader.map(|replica| replica.view()) {
            response.high_watermark = view.log.high_watermark;
            response.last_stable_offset = view.log.last_stable_offset;
            response.log_start_offset = view.log.log_start_offset;
        }
        Read { response, replica: None, found: Found::Other }
    }
}

/// The limits that the partitions read so far have left to the next one.
#[derive(Clone, Copy)]
struct Allowance {
    bytes: i32,
    min_one_message: bool,
    /// Whether an earlier pass of this fetch has already read records of this partition.
    is_read_again: bool,
}

/// Why a partition could not be read.
struct Failure {
    error: KafkaError,
    /// Whether a segment of the view has been deleted, so that a read of a newer view may succeed.
    is_outdated: bool,
}

impl From<KafkaError> for Failure {
    fn from(error: KafkaError) -> Failure {
        Failure { error, is_outdated: false }
    }
}

impl Reads {
    pub(crate) fn for_fetch(fetch: &FetchPartitions) -> Reads {
        Reads { all: Vec::with_capacity(fetch.partitions.len()), ..Reads::default() }
    }

    /// Makes one pass over the partitions (`ReplicaManager.readFromLog`), and skips those whose last read is still
    /// valid.
    pub(crate) fn read_from_log(&mut self, context: &RequestContext, params: &Params, fetch: &mut FetchPartitions) {
        self.all.resize_with(fetch.partitions.len(), || None);
        self.order = fetch.order();
        self.bytes = 0;
        self.respond_now = false;
        self.awaits_store = false;
        self.awaits_check = false;
        // In Kafka's order: what was read, ids that are unknown, partitions that are unknown or denied.
        let mut unknown_ids = Vec::new();
        let mut unknown_partitions = Vec::new();
        let mut allowance = Allowance { bytes: params.max_bytes, min_one_message: true, is_read_again: false };
        let mut authorizer = TopicAuthorizer::of(context, params);
        let pause = params.rules.pause.or_else(|| context.fetch_pause().filter(|_| params.replica_id < 0));
        self.order.retain(|&at| {
            if self.all[at].as_ref().is_some_and(|read| read.found == Found::Settled) {
                allowance.bytes = allowance.bytes.max(0);
                return true;
            }
            allowance.is_read_again = self.all[at].as_ref().is_some_and(|read| read.response.size() > 0);
            let wanted = &mut fetch.partitions[at];
            let allowed = authorizer.check(&wanted.partition);
            let replica = allowed.and_then(|()| replica_of(context, wanted));
            let leader = replica.as_ref().ok().filter(|replica| pause.is_some() && replica.is_leader());
            if leader.is_some() || pause == Some(Pause::HidingErrors) && allowed.is_ok() {
                self.all[at] = Some(Read::paused(wanted.partition.partition, leader));
                return true;
            }
            if let Err(
                error @ (KafkaError::UnknownTopicId
                | KafkaError::UnknownTopicOrPartition
                | KafkaError::TopicAuthorizationFailed),
            ) = replica
            {
                let is_unknown_id = error == KafkaError::UnknownTopicId && params.replica_id < 0;
                if is_unknown_id { &mut unknown_ids } else { &mut unknown_partitions }.push(at);
                self.all[at] = Some(Read::unserved(Partition::unread(wanted.partition.partition, error.code())));
                return false;
            }
            // A result is large, so it is filled in where it stays.
            let read = self.all[at].insert(Read::unserved(Partition::error(wanted.partition.partition, 0)));
            let result = replica.and_then(|replica| match self.failed_checks.remove(&at) {
                Some(error) => Err(counted(&replica, unreadable(context, params, &replica, &error))),
                None if pause.is_some() => Err(KafkaError::NotLeaderOrFollower),
                None => read_watched(context, params, replica, wanted, &fetch.watch, allowance, read),
            });
            if let Err(error) = result {
                read.response = failed(context, params, (&wanted.partition, wanted.request.fetch_offset), error);
            }
            let response = &read.response;
            let size = response.size();
            self.respond_now |=
                response.error != 0 || response.diverging_epoch.is_some() || response.preferred_read_replica >= 0;
            self.respond_now |= read.found == Found::Remote;
            self.awaits_store |= read.found == Found::Pending;
            self.awaits_check |= read.found == Found::Unchecked;
            self.bytes += i64::try_from(size).unwrap_or(i64::MAX);
            allowance.min_one_message &= size == 0;
            allowance.bytes = allowance.bytes.saturating_sub(i32::try_from(size).unwrap_or(i32::MAX)).max(0);
            true
        });
        self.respond_now |= self.order.is_empty() && fetch.settled == 0;
        self.order.extend(unknown_ids);
        self.order.extend(unknown_partitions);
    }

    /// Makes the next pass read the partition at this position.
    pub(super) fn forget(&mut self, at: usize) {
        if let Some(read) = self.all.get_mut(at) {
            *read = None;
        }
    }

    /// The reads in the order of the response, with their positions.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &Read)> {
        self.order.iter().filter_map(|&at| Some((at, self.all[at].as_ref()?)))
    }
}

/// Asks the authorizer once for each run of partitions of one topic.
struct TopicAuthorizer<'a> {
    context: &'a RequestContext,
    /// The result of a follower's single permission check, which covers all partitions. It is `None` for a consumer.
    of_follower: Option<Result<(), KafkaError>>,
    last: Option<(Arc<str>, Result<(), KafkaError>)>,
}

impl<'a> TopicAuthorizer<'a> {
    fn of(context: &'a RequestContext, params: &Params) -> TopicAuthorizer<'a> {
        let of_follower = (params.replica_id >= 0).then(|| {
            let allowed = context.authorize(Operation::ClusterAction, Resource::Cluster);
            allowed.map_err(|_| KafkaError::TopicAuthorizationFailed)
        });
        TopicAuthorizer { context, of_follower, last: None }
    }

    fn check(&mut self, partition: &FetchPartition) -> Result<(), KafkaError> {
        self.check_topic(partition)?;
        partition
            .topic
            .as_ref()
            .map_or(Ok(()), |name| self.context.injected(FaultTarget::Partition(name, partition.partition)))
    }

    fn check_topic(&mut self, partition: &FetchPartition) -> Result<(), KafkaError> {
        match (self.of_follower, &partition.topic, &self.last) {
            (Some(allowed), _, _) => allowed,
            (None, None, _) => Ok(()),
            (None, Some(name), Some((last, allowed))) if name == last => *allowed,
            (None, Some(name), _) => {
                let allowed = self.context.authorize(Operation::Read, Resource::Topic(name));
                self.last = Some((Arc::clone(name), allowed));
                allowed
            }
        }
    }
}

/// Returns the partition's replica from the session's cached handle, or else looks it up.
fn replica_of(context: &RequestContext, wanted: &mut Wanted<Weak<Replica>>) -> Result<Arc<Replica>, KafkaError> {
    // Ignore a cached replica without a role. It has failed or was deleted, and the lookup returns the right error.
    if let Some(replica) = wanted.handle.as_ref().and_then(Weak::upgrade).filter(|replica| replica.has_role()) {
        return Ok(replica);
    }
    let found = find(context, &wanted.partition);
    wanted.handle = found.as_ref().ok().map(Arc::downgrade);
    found
}

fn find(context: &RequestContext, partition: &FetchPartition) -> Result<Arc<Replica>, KafkaError> {
    let node = context.node();
    let image = node.metadata.image();
    let Some(name) = &partition.topic else { return Err(KafkaError::UnknownTopicId) };
    let topic = image.topic(name).ok_or(KafkaError::UnknownTopicOrPartition)?;
    let registration = topic.partition(partition.partition).ok_or(KafkaError::UnknownTopicOrPartition)?;
    if partition.topic_id != ZERO_UUID && partition.topic_id != topic.id {
        return Err(KafkaError::InconsistentTopicId);
    }
    match node.replicas.get(topic.id, partition.partition) {
        Some(replica) => Ok(replica),
        None if registration.replicas.contains(&node.id) => {
            Err(node.replicas.why_absent(topic.id, partition.partition))
        }
        None => Err(KafkaError::NotLeaderOrFollower),
    }
}

/// Fills in `read`. After an error, the caller must replace its response, which may be partly written.
fn read_watched(
    context: &RequestContext,
    params: &Params,
    replica: Arc<Replica>,
    wanted: &mut Wanted<Weak<Replica>>,
    watch: &Arc<Watch>,
    allowance: Allowance,
    read: &mut Read,
) -> Result<(), KafkaError> {
    let mut result = read_one(context, params, &replica, wanted, watch, allowance, &mut read.response);
    if result.as_ref().is_err_and(|failure| failure.is_outdated) {
        read.response = Partition::error(replica.index, 0);
        result = read_one(context, params, &replica, wanted, watch, allowance, &mut read.response);
    }
    read.found = result.map_err(|failure| counted(&replica, failure.error))?;
    read.replica = Some(replica);
    Ok(())
}

fn counted(replica: &Replica, error: KafkaError) -> KafkaError {
    if matches!(error, KafkaError::UnknownServerError | KafkaError::CorruptMessage) {
        replica.meters.mark(TopicMeter::FailedFetchRequests, 1);
    }
    error
}

/// Reports a failed read, and returns the error for the reader. A follower gets the corruption error regardless of the
/// ISR.
fn unreadable(context: &RequestContext, params: &Params, replica: &Arc<Replica>, error: &ReadError) -> KafkaError {
    let for_consumer = context.node().replicas.report_read(replica, error);
    if params.replica_id >= 0 { errors::read(error) } else { for_consumer }
}

/// Reads one partition into `out`, in which only the index is set.
fn read_one(
    context: &RequestContext,
    params: &Params,
    replica: &Arc<Replica>,
    wanted: &mut Wanted<Weak<Replica>>,
    watch: &Arc<Watch>,
    allowance: Allowance,
    out: &mut Partition,
) -> Result<Found, Failure> {
    let mut view = replica.watch(watch, wanted.slot, params.bound);
    let asked = &wanted.request;
    let from_follower = params.replica_id >= 0;
    if context.node().replicas.directories().is_out_of_service(replica) {
        return Err(KafkaError::KafkaStorageError.into());
    }
    view.check_leader(asked.current_leader_epoch.unwrap_or(-1), from_follower || params.version < 11)?;
    if !view.is_leader && params.replica_id == -1 && view.leader_epoch < 0 {
        return Err(KafkaError::NotLeaderOrFollower.into());
    }
    let is_throttled = from_follower && is_follower_throttled(context, params, replica, asked)?;
    // Use the log start offset of the view that the records come from. A follower fails the partition if it gets
    // records below the reported start.
    out.log_start_offset = view.log.log_start_offset;
    let mut found = Found::Other;
    if let Some(end) = view.diverging(asked.last_fetched_epoch, asked.fetch_offset)? {
        out.diverging_epoch = Some((end.epoch, end.offset));
    } else if from_follower && view.log.is_remote(asked.fetch_offset) {
        out.error = KafkaError::OffsetMovedToTieredStorage.code();
        out.high_watermark = view.log.high_watermark;
        return Ok(found);
    } else if let Some(near) = near_replica(context, params, replica, &view, asked.fetch_offset) {
        out.preferred_read_replica = near;
    } else {
        found = read_records(context, params, (replica, &view), asked, allowance, is_throttled, out)?;
    }
    if params.bound == ReadBound::LastStableOffset && out.aborted.is_none() {
        out.aborted = Some(Vec::new());
    }
    out.high_watermark = view.log.high_watermark;
    if from_follower && out.diverging_epoch.is_none() {
        context.connection.follower.store(params.replica_id, Ordering::Relaxed);
        let fetch = FollowerFetch {
            broker: params.replica_id,
            broker_epoch: params.replica_epoch,
            leader_epoch: view.leader_epoch,
            log_end_offset: asked.fetch_offset,
            log_start_offset: asked.log_start_offset,
            leader_end: view.log.log_end_offset,
        };
        let origin = FetchOrigin { connection: context.connection.number, watch, slot: wanted.slot };
        wanted.presence = replica.on_follower_fetch(fetch, out.log_start_offset, origin);
        let asked_in = view.leader_epoch;
        // The report must describe the segments that were read, and not the result of a later cleaning.
        out.compaction = view.compaction_report();
        view = replica.view();
        if view.leader_epoch != asked_in {
            return Err(KafkaError::NotLeaderOrFollower.into());
        }
        let request = FetchId { connection: origin.connection, correlation_id: context.header.correlation_id };
        replica.confirmations.on_fetch(params.replica_id, request);
        out.high_watermark = view.high_watermark_for(asked.fetch_offset);
        out.deleted_prefix = view.log.deleted_prefix;
    }
    out.last_stable_offset = view.log.last_stable_offset;
    Ok(found)
}

/// Puts the records and the aborted transactions into `out`, from the local log or from remote storage.
fn read_records(
    context: &RequestContext,
    params: &Params,
    (replica, view): (&Arc<Replica>, &PartitionView),
    asked: &PartitionRequest,
    allowance: Allowance,
    is_throttled: bool,
    out: &mut Partition,
) -> Result<Found, Failure> {
    let failed = |error: &ReadError| Failure {
        is_outdated: error.storage().is_some() && view.log.is_outdated(),
        error: unreadable(context, params, replica, error),
    };
    let from_follower = params.replica_id >= 0;
    let bound = view.bound(params.bound);
    let mut found = Found::Other;
    let limit = allowance.bytes.min(asked.max_bytes);
    // Kafka throws an exception for a negative limit.
    if limit < 0 && (view.log.log_start_offset..bound).contains(&asked.fetch_offset) {
        return Err(KafkaError::UnknownServerError.into());
    }
    let max_bytes = u32::try_from(limit).unwrap_or(0);
    let is_committed = params.bound == ReadBound::LastStableOffset;
    let min_one = allowance.min_one_message;
    let mut aborted = Vec::new();
    let mut remote_end = None;
    // A plan is large too, so it is borrowed from these and never moved.
    let mut local;
    let mut remote;
    let plan = match context.node().source(
        replica,
        &view.log,
        asked.fetch_offset,
        asked.max_bytes.unsigned_abs(),
        is_committed,
    )? {
        Source::Local(offset) => {
            local = view.log.try_read(offset, max_bytes, bound, min_one);
            let mut plan = local.as_mut().map_err(|error| failed(error))?.as_mut();
            if let Some(read) = plan.as_ref().filter(|it| is_committed && !it.first_entry_incomplete && it.size > 0) {
                let end = view.log.upper_bound_of(read).min(bound);
                match view.log.try_aborted_transactions(offset, end).map_err(|error| failed(&error))? {
                    Some(found) => aborted = found,
                    None => plan = None,
                }
            }
            if from_follower && !is_throttled && !allowance.is_read_again {
                plan = plan.filter(|it| it.first_entry_incomplete || view.log.may_send(params.replica_id, offset, it));
            }
            if !is_throttled && plan.is_none() {
                found = Found::Unchecked;
            }
            if !is_throttled && plan.as_ref().is_some_and(|it| it.first_entry_incomplete || it.size > 0) {
                found = Found::Records;
            } else if !is_throttled && asked.fetch_offset >= bound {
                found = Found::Settled;
            }
            // An unsent response would keep cached batches in memory after their eviction.
            if context.node().budget.is_short_for_responses()
                && let Some(plan) = plan.as_deref_mut()
            {
                *plan = view.log.uncached(std::mem::take(plan));
            }
            plan
        }
        Source::Remote(window) => {
            // Unlike a local read, Kafka's remote read returns nothing for a limit of 0.
            let min_one = min_one && max_bytes > 0;
            let (plan, end) = window.read(asked.fetch_offset, max_bytes, bound, min_one);
            aborted = window.aborted_in(asked.fetch_offset..end);
            remote_end = Some(end);
            found = if plan.size > 0 { Found::Remote } else { Found::Other };
            remote = plan;
            Some(&mut remote)
        }
        Source::Pending => {
            found = Found::Pending;
            None
        }
    };
    if let Some(plan) = plan.filter(|it| !it.first_entry_incomplete && it.size > 0 && !is_throttled) {
        out.aborted = is_committed.then(|| aborted.into_iter().map(|t| (t.producer_id, t.first_offset)).collect());
        if params.rules.is_observed {
            let end = remote_end.or_else(|| view.log.recent_end_of(plan));
            out.records_end = end.unwrap_or_else(|| view.log.upper_bound_of(plan)).min(bound);
        }
        out.records = served::take_parts(plan, context.node(), replica);
    }
    Ok(found)
}

/// Whether the replication quota keeps records from a follower. Fails if that broker is not a follower of the
/// partition.
fn is_follower_throttled(
    context: &RequestContext,
    params: &Params,
    replica: &Replica,
    asked: &PartitionRequest,
) -> Result<bool, KafkaError> {
    let node = context.node();
    let image = node.metadata.image();
    let registration = image.partition(replica.topic_id, replica.index);
    let followed = registration.filter(|p| params.replica_id != node.id && p.replicas.contains(&params.replica_id));
    let Some(registration) = followed else {
        // If the follower sent an epoch, this broker's metadata may be the stale one
        // (`Partition.followerReplicaOrThrow`).
        return Err(match asked.current_leader_epoch {
            Some(0..) => KafkaError::UnknownLeaderEpoch,
            _ => KafkaError::NotLeaderOrFollower,
        });
    };
    let throttle = &node.replicas.throttles().leader;
    Ok(throttle.covers(replica) && !registration.isr.contains(&params.replica_id) && throttle.is_exceeded())
}

/// Returns the preferred read replica in the consumer's rack, unless that is the leader (`RackAwareReplicaSelector`).
fn near_replica(
    context: &RequestContext,
    params: &Params,
    replica: &Replica,
    view: &PartitionView,
    offset: i64,
) -> Option<i32> {
    let node = context.node();
    if !node.config.reads_from_near_replicas || !view.is_leader || params.rack.is_empty() || params.replica_id != -1 {
        return None;
    }
    let image = node.metadata.image();
    // The consumer cannot reach a broker that does not have its listener.
    let is_reached = |id: i32| image.alive_broker_endpoint(id, &context.connection.listener).is_some();
    let is_near =
        |id: &i32| image.broker(*id).is_some_and(|b| b.rack.as_deref() == Some(&*params.rack)) && is_reached(*id);
    if is_near(&node.id) {
        return None;
    }
    replica.with_partition(|partition, _| partition.readable_at(offset)).into_iter().find(is_near)
}

fn failed(
    context: &RequestContext,
    params: &Params,
    (partition, offset): (&FetchPartition, i64),
    error: KafkaError,
) -> Partition {
    // Clients of these versions do not know the code (`maybeDownConvertStorageError`).
    let old = error == KafkaError::KafkaStorageError && params.version <= 5;
    let error = if old { KafkaError::NotLeaderOrFollower } else { error };
    let mut out = Partition::error(partition.partition, error.code());
    if error == KafkaError::CorruptMessage && params.replica_id >= 0 {
        // Kafka's followers ignore the field in an error. Ottla's learn from it where the log continues.
        let replica = partition.topic.as_ref().and_then(|t| context.node().find_replica(t, partition.partition).ok());
        out.diverging_epoch = replica.and_then(|it| it.view().log.lost_from(offset)).map(|it| (it.epoch, it.offset));
    }
    if error == KafkaError::NotLeaderOrFollower && params.replica_id < 0 {
        context.node().note_redirect();
    }
    if params.version >= 16 && matches!(error, KafkaError::NotLeaderOrFollower | KafkaError::FencedLeaderEpoch) {
        let image = context.node().metadata.latest();
        let registration =
            partition.topic.as_ref().and_then(|t| image.topic(t)).and_then(|t| t.partition(partition.partition));
        out.current_leader = registration.map(|p| (p.leader, p.leader_epoch));
    }
    out
}
