//! Runs share partitions (`SharePartitionManager`): loads them, sends their writes to the coordinator, expires their
//! locks, and drops them.
//!
//! The thread that changes a partition also does the work that follows, until that has to wait; a task takes over from
//! there. So on a single node an acknowledgement wakes no thread, and no work is lost with a connection.
//!
//! Nobody tells a leader that a group was reset or deleted. That happens only to a group without members, so a
//! partition *needs validation* whenever its group may have been empty: when it enters a session, when it is used after
//! being idle, and when records are taken from a member that is gone or silent. It then delivers and writes nothing
//! until its state has been compared with the coordinator's, and is dropped if the two differ.
//!
//! A partition is loaded when a member first fetches it. A partition is also dropped when another broker has led it,
//! when the coordinator fences it, or when its group has no session left here.

use super::dead_letters;
use super::loading::{self, for_member};
use crate::node::Node;
use crate::node::shares::{Phase, SharePartitionHandle, SharePartitionState};
use crate::replica::Replica;
use crate::replica::waiter::{FetchWaiter, Parked};
use crate::shards::persister;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::sync::{Mutex, MutexGuard};
use ottla_coordinator::share_state::{SharePartitionKey, StateUpdate};
use ottla_net::time;
use ottla_replication::partition::{FetchWait, PartitionView};
use ottla_replication::share_partition::sessions::{MemberKey, PartitionId};
use ottla_replication::share_partition::{Acknowledgement, DlqRange, Recorded, Settings, SharePartition, Span};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// A partition that no member has asked for in this time needs validation. Members ask twice a second by default.
const IDLE_MS: u64 = 5_000;

/// The settings of a group in the current metadata.
pub(crate) fn settings(node: &Node, group_id: &str) -> Settings {
    let image = node.metadata.image();
    node.shares.config.settings(&image, group_id, dead_letters::is_enabled(&image, group_id))
}

fn key_of(group_id: &Arc<str>, (topic_id, partition): PartitionId) -> SharePartitionKey {
    SharePartitionKey { group_id: Arc::clone(group_id), topic_id, partition }
}

/// Returns the share partition, if it is on this broker and no other broker can have led it since it was loaded.
fn find(node: &Node, key: &SharePartitionKey) -> Option<Arc<SharePartitionHandle>> {
    let handle = Arc::clone(node.shares.partitions.lock().get(key)?);
    let view = node.replicas.get(key.topic_id, key.partition).map(|replica| replica.view());
    let mut state = handle.state.lock();
    // Another thread may have seen a newer view.
    match view.filter(|view| view.is_leader && view.leader_epoch.saturating_sub(1) <= state.leader_epoch) {
        Some(view) => {
            if view.leader_epoch > state.leader_epoch && matches!(state.phase, Phase::Active(_)) {
                node.shares.served.lock().add(key, view.leader_epoch);
            }
            let now_ms = node.data_time().mono_ms;
            state.needs_validation |= now_ms.saturating_sub(state.asked_ms) >= IDLE_MS;
            state.leader_epoch = view.leader_epoch.max(state.leader_epoch);
            state.is_abandoned = false;
            state.asked_ms = now_ms;
            drop(state);
            Some(handle)
        }
        None => {
            drop(state);
            end(node, &handle, Phase::Dropped);
            None
        }
    }
}

/// Returns a group's share partition for `replica`, and starts loading it if necessary. It may still be loading on
/// return.
pub(crate) fn open(
    node: &Arc<Node>,
    group_id: &Arc<str>,
    replica: &Arc<Replica>,
) -> Result<Arc<SharePartitionHandle>, KafkaError> {
    let key = key_of(group_id, (replica.topic_id, replica.index));
    if let Some(handle) = find(node, &key) {
        if handle.state.lock().needs_validation {
            run_effects(node, &handle, handle.state.lock(), &settings(node, group_id));
        }
        return Ok(handle);
    }
    let view = replica.view();
    if !view.is_leader {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    let turn = Arc::clone(&node.shares.loads).try_acquire_owned().map_err(|_| KafkaError::CoordinatorNotAvailable)?;
    let state = SharePartitionState {
        leader_epoch: view.leader_epoch,
        asked_ms: node.data_time().mono_ms,
        ..SharePartitionState::default()
    };
    let new = Arc::new(SharePartitionHandle { key: key.clone(), state: Mutex::new(state) });
    let handle = Arc::clone(node.shares.partitions.lock().entry(key).or_insert_with(|| Arc::clone(&new)));
    if Arc::ptr_eq(&handle, &new) {
        run(Box::pin(load(Arc::clone(node), new, Arc::clone(replica), view, turn)));
    }
    Ok(handle)
}

/// Asks for the validation of partitions that have entered a session of the group.
pub(crate) fn on_entered(node: &Arc<Node>, group_id: &Arc<str>, ids: &[PartitionId], settings: &Settings) {
    for handle in ids.iter().filter_map(|id| find(node, &key_of(group_id, *id))) {
        let mut state = handle.state.lock();
        state.needs_validation = true;
        run_effects(node, &handle, state, settings);
    }
}

async fn load(
    node: Arc<Node>,
    handle: Arc<SharePartitionHandle>,
    replica: Arc<Replica>,
    view: Arc<PartitionView>,
    _turn: OwnedSemaphorePermit,
) {
    match loading::state(&node, &handle, &replica, &view).await {
        Ok(loaded) => {
            let settings = settings(&node, &handle.key.group_id);
            let mut state = handle.state.lock();
            if let Phase::Loading = state.phase {
                node.shares.served.lock().add(&handle.key, state.leader_epoch);
                state.phase = Phase::Active(SharePartition::load(&loaded, view.leader_epoch, &settings));
                run_effects(&node, &handle, state, &settings);
            }
        }
        Err(error) => {
            tracing::debug!(key = ?handle.key, %error, "share partition cannot be loaded");
            end(&node, &handle, Phase::Failed(error));
        }
    }
}

fn end(node: &Node, handle: &Arc<SharePartitionHandle>, phase: Phase) {
    let mut partitions = node.shares.partitions.lock();
    if partitions.get(&handle.key).is_some_and(|there| Arc::ptr_eq(there, handle)) {
        partitions.remove(&handle.key);
    }
    drop(partitions);
    let before =
        std::mem::replace(&mut *handle.state.lock(), SharePartitionState { phase, ..SharePartitionState::default() });
    before.fetches.into_iter().for_each(|(waiter, _)| wake(waiter));
}

fn wake(waiter: Arc<FetchWaiter>) {
    Parked(waiter).on_readable(u64::MAX);
}

/// Parks `waiter` until a record below `seen` can be acquired, or any record if `seen` is `None`.
pub(crate) fn park(handle: &SharePartitionHandle, waiter: &Arc<FetchWaiter>, seen: Option<i64>, settings: &Settings) {
    let mut state = handle.state.lock();
    match &state.phase {
        Phase::Loading => {}
        Phase::Active(_) if !state.is_trusted() => {}
        Phase::Active(partition) if partition.next_offset(settings) == seen => {}
        _ => return wake(Arc::clone(waiter)),
    }
    state.fetches.retain(|(waiter, _)| !waiter.is_done());
    state.fetches.push((Arc::clone(waiter), seen));
}

/// Runs `work` here until it has to wait, and in a task from there.
fn run(mut work: Pin<Box<dyn Future<Output = ()> + Send>>) {
    if work.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
        tokio::spawn(work);
    }
}

/// Wakes fetches, sets the lock timer, and starts the writes that a change of the partition calls for.
pub(super) fn run_effects(
    node: &Arc<Node>,
    handle: &Arc<SharePartitionHandle>,
    state: MutexGuard<'_, SharePartitionState>,
    settings: &Settings,
) {
    if let Some(request) = effects(node, handle, state, settings) {
        run(Box::pin(ask_coordinator(Arc::clone(node), Arc::clone(handle), request, *settings)));
    }
}

/// The next read and write at the share coordinator. One step is under way at a time.
struct PersisterStep {
    /// The state that a validation expects at the coordinator, and the leader epoch to read it with.
    expected: Option<(Recorded, i32)>,
    update: Option<StateUpdate>,
}

/// As [`run_effects`], but returns the step at the coordinator instead of starting it.
fn effects(
    node: &Arc<Node>,
    handle: &Arc<SharePartitionHandle>,
    mut guard: MutexGuard<'_, SharePartitionState>,
    settings: &Settings,
) -> Option<PersisterStep> {
    let state = &mut *guard;
    let is_trusted = state.is_trusted();
    let Phase::Active(partition) = &mut state.phase else { return None };
    if let Some(violation) = partition.violation() {
        tracing::error!(
            "Share partition {} is unloaded: {violation}. It is loaded again at the next fetch, and records in flight \
             may be delivered again. Report this bug in Ottla.",
            handle.key
        );
        drop(guard);
        end(node, handle, Phase::Dropped);
        return None;
    }
    if is_trusted
        && !state.fetches.is_empty()
        && let Some(next) = partition.next_offset(settings)
    {
        let served = state.fetches.extract_if(.., |(_, seen)| seen.is_none_or(|seen| next < seen));
        served.for_each(|(waiter, _)| wake(waiter));
    }
    if let Some(at_ms) = partition.next_deadline().filter(|at_ms| state.timer_ms.is_none_or(|set| *at_ms < set)) {
        state.timer_ms = Some(at_ms);
        tokio::spawn(expire(Arc::clone(node), Arc::clone(handle), at_ms));
    }
    let letters = partition.take_dead_letters();
    if !letters.is_empty() {
        tokio::spawn(send(Arc::clone(node), Arc::clone(handle), letters));
    }
    if state.is_abandoned && partition.is_at_rest() {
        drop(guard);
        end(node, handle, Phase::Dropped);
        return None;
    }
    let recorded = partition.recorded().filter(|_| !state.is_validating)?;
    state.is_validating = std::mem::take(&mut state.needs_validation);
    let expected = state.is_validating.then(|| (recorded, partition.leader_epoch()));
    let update = partition.take_write();
    (expected.is_some() || update.is_some()).then_some(PersisterStep { expected, update })
}

async fn ask_coordinator(node: Arc<Node>, handle: Arc<SharePartitionHandle>, first: PersisterStep, settings: Settings) {
    let mut next = Some(first);
    while let Some(PersisterStep { expected, update }) = next {
        let compared = match expected {
            Some((recorded, leader_epoch)) => Box::pin(compare(&node, &handle.key, recorded, leader_epoch)).await,
            None => Ok(()),
        };
        let is_unvalidated = compared.is_err();
        let has_update = update.is_some();
        let result = match (compared, update) {
            (Ok(()), Some(update)) => persister::write(&node, &handle.key, update).await.map_err(for_member),
            (compared, _) => compared,
        };
        let mut state = handle.state.lock();
        let Phase::Active(partition) = &mut state.phase else { return };
        if has_update {
            let written = partition.on_written(result.is_ok(), &settings, node.data_time());
            for (_, response) in state.acknowledgements.extract_if(.., |(write, _)| *write == written) {
                let _ = response.send(result.clone());
            }
        }
        state.is_validating = false;
        match result.map_err(|it| it.error) {
            Ok(()) => {}
            Err(error @ (KafkaError::CoordinatorNotAvailable | KafkaError::UnknownServerError)) => {
                tracing::warn!(
                    "Cannot read or write the state of share partition {} at its coordinator: {error}. Pending \
                     acknowledgements fail, so their records may be delivered again. If this recurs, check the leaders \
                     and the ISR of __share_group_state.",
                    handle.key
                );
                // A write to a state that was deleted is an UNKNOWN_SERVER_ERROR.
                state.needs_validation |= is_unvalidated || error == KafkaError::UnknownServerError;
            }
            Err(_) => {
                drop(state);
                return end(&node, &handle, Phase::Dropped);
            }
        }
        next = effects(&node, &handle, state, &settings);
    }
}

/// Compares `recorded` with the coordinator's state. Fails like a fenced write if that state differs or is missing.
async fn compare(node: &Node, key: &SharePartitionKey, recorded: Recorded, leader_epoch: i32) -> Result<(), ApiError> {
    match persister::read(node, key, leader_epoch).await.map_err(for_member) {
        Ok(state) if recorded.matches(&state) => Ok(()),
        // The persister has waited for the coordinator, so asking again is no busy loop.
        Err(failure) if failure.error == KafkaError::CoordinatorNotAvailable => Err(failure),
        _ => Err(for_member(ApiError::bare(KafkaError::FencedStateEpoch))),
    }
}

/// Applies a change that no request waits for. The closure returns whether the change calls for a validation.
fn change(
    node: &Arc<Node>,
    handle: &Arc<SharePartitionHandle>,
    change: &dyn Fn(&mut SharePartition, &Settings) -> bool,
) {
    let settings = settings(node, &handle.key.group_id);
    let mut state = handle.state.lock();
    let is_idle = node.data_time().mono_ms.saturating_sub(state.asked_ms) >= IDLE_MS;
    if let Phase::Active(partition) = &mut state.phase {
        let needs_validation = (change(partition, &settings) || is_idle) && partition.needs_write();
        state.needs_validation |= needs_validation;
        run_effects(node, handle, state, &settings);
    }
}

async fn expire(node: Arc<Node>, handle: Arc<SharePartitionHandle>, at_ms: u64) {
    time::sleep(Duration::from_millis(at_ms.saturating_sub(node.data_time().mono_ms))).await;
    handle.state.lock().timer_ms.take_if(|set| *set == at_ms);
    if leads(&node, &handle) {
        change(&node, &handle, &|partition, settings| partition.expire(settings, node.data_time()));
    }
}

/// Expires the locks that are due after a test has advanced the clock, and restarts the timers of the other locks.
pub fn on_time_skipped(node: &Arc<Node>) {
    let handles: Vec<_> = node.shares.partitions.lock().values().cloned().collect();
    for handle in handles.iter().filter(|handle| leads(node, handle)) {
        handle.state.lock().timer_ms = None;
        change(node, handle, &|partition, settings| partition.expire(settings, node.data_time()));
    }
}

/// Drops the share partitions that this broker no longer leads. Members stop asking for them, so a group that keeps its
/// sessions would otherwise keep them for ever.
pub fn drop_obsolete(node: &Node) {
    let handles: Vec<_> = node.shares.partitions.lock().values().cloned().collect();
    for handle in &handles {
        leads(node, handle);
    }
    let mut served = node.shares.served.lock();
    // The image is taken under the lock, so that it is at least as new as every entry.
    let image = node.metadata.latest();
    served.retain(|(topic_id, index)| image.partition(topic_id, index).is_some());
}

/// Whether this broker still leads the partition. Drops the share partition if not.
fn leads(node: &Node, handle: &Arc<SharePartitionHandle>) -> bool {
    let leads = node.replicas.get(handle.key.topic_id, handle.key.partition).is_some_and(|replica| replica.is_leader());
    if !leads {
        end(node, handle, Phase::Dropped);
    }
    leads
}

async fn send(node: Arc<Node>, handle: Arc<SharePartitionHandle>, mut letters: Vec<DlqRange>) {
    letters.sort_unstable_by_key(|it| it.offsets.first);
    // Records that are left stay in ARCHIVING, and the next leader writes their dead letters.
    while !letters.is_empty() && leads(&node, &handle) && matches!(handle.state.lock().phase, Phase::Active(_)) {
        let last = dead_letters::enqueue(&node, &handle.key, &letters).await.unwrap_or_else(|error| {
            let count: i64 = letters.iter().map(|it| it.offsets.count()).sum();
            let first = letters[0].offsets.first;
            let last = letters[letters.len() - 1].offsets.last;
            tracing::error!(
                "Cannot write dead letters for {count} record(s) of share partition {} at offsets {first} to {last}: \
                 {error}. The records are archived without dead letters, and are not delivered again. Check that the \
                 group's errors.deadletterqueue.topic.name exists and accepts writes.",
                handle.key
            );
            last
        });
        change(&node, &handle, &|partition, _| {
            for Span { first, last: end } in letters.iter().map(|it| it.offsets).take_while(|it| it.first <= last) {
                partition.on_dead_letters_sent(Span { first, last: end.min(last) });
            }
            false
        });
        letters.retain_mut(|it| {
            it.offsets.first = it.offsets.first.max(last + 1);
            it.offsets.count() > 0
        });
    }
}

/// The result of a member's acknowledgements for one partition.
#[derive(Debug)]
pub enum Acknowledged {
    Decided(Result<(), ApiError>),
    Writing(oneshot::Receiver<Result<(), ApiError>>),
}

impl Acknowledged {
    pub(crate) async fn decided(self) -> Result<(), ApiError> {
        match self {
            Acknowledged::Decided(result) => result,
            Acknowledged::Writing(response) => {
                response.await.unwrap_or(Err(ApiError::bare(KafkaError::NotLeaderOrFollower)))
            }
        }
    }
}

/// Applies a member's acknowledgements. `None` if its group does not read that partition at this broker.
pub(crate) fn acknowledge(
    node: &Arc<Node>,
    member: &MemberKey,
    id: PartitionId,
    all: &[Acknowledgement],
    settings: &Settings,
) -> Option<Acknowledged> {
    let handle = find(node, &key_of(&member.group_id, id))?;
    let mut state = handle.state.lock();
    let Phase::Active(partition) = &mut state.phase else { return None };
    let taken = partition.acknowledge(&member.member_id, all, settings, node.data_time());
    let acknowledged = match taken.inspect(|_| node.metrics.acknowledged(all)) {
        Ok(Some(write)) => {
            let (response, responded) = oneshot::channel();
            state.acknowledgements.push((write, response));
            Acknowledged::Writing(responded)
        }
        decided => Acknowledged::Decided(decided.map(drop)),
    };
    run_effects(node, &handle, state, settings);
    Some(acknowledged)
}

/// Ends a member's session, and frees what it holds.
pub(crate) fn close_session(node: &Arc<Node>, member: &MemberKey) {
    let ids = node.shares.sessions.lock().close(member);
    for id in ids {
        release(node, member, id);
    }
}

/// Frees what a member holds in one partition, as the expiry of its locks does. Returns whether it held any record.
pub(crate) fn release(node: &Arc<Node>, member: &MemberKey, id: PartitionId) -> bool {
    let Some(handle) = find(node, &key_of(&member.group_id, id)) else { return false };
    let held_any = std::cell::Cell::new(false);
    change(node, &handle, &|partition, settings| {
        held_any.set(partition.release(&member.member_id, settings));
        held_any.get()
    });
    held_any.get()
}

/// Closes the share sessions of a closed connection, and drops the partitions of groups that have no session left.
pub(crate) fn on_disconnected(node: &Arc<Node>, connection: u64) {
    let members = node.shares.sessions.lock().of_connection(connection);
    node.metrics.share_session_evictions.mark(members.len());
    members.iter().for_each(|member| close_session(node, member));
    let sessions = node.shares.sessions.lock();
    let partitions = node.shares.partitions.lock();
    let abandoned: Vec<_> =
        partitions.values().filter(|handle| !sessions.has_group(&handle.key.group_id)).cloned().collect();
    abandoned.iter().for_each(|handle| handle.state.lock().is_abandoned = true);
    drop((partitions, sessions));
    abandoned.iter().for_each(|handle| change(node, handle, &|_, _| false));
}
