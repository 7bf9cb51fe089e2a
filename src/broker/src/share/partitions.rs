//! The shell of share partitions (`SharePartitionManager`): loads them, takes their writes to the coordinator, keeps their time, drops them.
//!
//! Whoever changes a partition does the work that follows, for as long as nothing has to be waited for; a task takes over from there. So on a
//! single node an acknowledgement wakes no thread, and no work is lost with a connection.
//!
//! Nobody tells a leader that a group was reset or deleted. That happens only to a group without members, so a
//! partition is *doubted* whenever its group may have been without any: when it comes into a session, when it is used
//! after a pause, and when records are taken from a member that is gone or silent. It then hands out and writes nothing
//! until its state has been compared with the coordinator's, and is dropped if they differ.

use super::dead_letters;
use super::loading::{self, for_member};
use crate::coordinator::persister;
use crate::node::Node;
use crate::node::shares::{Led, LedState, Phase};
use crate::replica::Replica;
use crate::replica::waiter::{FetchWaiter, Parked};
use crate::time;
use ottla_core::coordinator::share_state::{SharePartitionKey, StateUpdate};
use ottla_core::errors::{ApiError, KafkaError};
use ottla_core::partition::{FetchWait, PartitionView};
use ottla_core::share_partition::sessions::{MemberKey, PartitionId};
use ottla_core::share_partition::{Acknowledgement, DeadLetters, Recorded, Settings, SharePartition, Span};
use parking_lot::{Mutex, MutexGuard};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

/// A partition that no member has asked for in this time is doubted. Members ask twice a second by default.
const PAUSE_MS: u64 = 5_000;

/// What holds for a group now.
pub fn settings(node: &Node, group_id: &str) -> Settings {
    let image = node.metadata.image();
    node.shares.config.settings(&image, group_id, dead_letters::is_enabled(&image, group_id))
}

fn key_of(group_id: &Arc<str>, (topic_id, partition): PartitionId) -> SharePartitionKey {
    SharePartitionKey { group_id: Arc::clone(group_id), topic_id, partition }
}

/// The share partition, if it is here and nobody else can have led since it was loaded.
fn find(node: &Node, key: &SharePartitionKey) -> Option<Arc<Led>> {
    let led = Arc::clone(node.shares.partitions.lock().get(key)?);
    let view = node.replicas.get(key.topic_id, key.partition).map(|replica| replica.view());
    let mut state = led.state.lock();
    // Another thread may have seen a newer view.
    match view.filter(|view| view.is_leader && view.leader_epoch - 1 <= state.leader_epoch) {
        Some(view) => {
            if view.leader_epoch > state.leader_epoch && matches!(state.phase, Phase::Active(_)) {
                node.shares.served.lock().add(key, view.leader_epoch);
            }
            let now_ms = node.clock.now().mono_ms;
            state.is_doubted |= now_ms.saturating_sub(state.asked_ms) >= PAUSE_MS;
            (state.leader_epoch, state.is_abandoned) = (view.leader_epoch.max(state.leader_epoch), false);
            state.asked_ms = now_ms;
            drop(state);
            Some(led)
        }
        None => {
            drop(state);
            end(node, &led, Phase::Dropped);
            None
        }
    }
}

/// The share partition of a group on `replica`. It may still be loading.
pub fn open(node: &Arc<Node>, group_id: &Arc<str>, replica: &Arc<Replica>) -> Result<Arc<Led>, KafkaError> {
    let key = key_of(group_id, (replica.topic_id, replica.index));
    if let Some(led) = find(node, &key) {
        if led.state.lock().is_doubted {
            carry_on(node, &led, led.state.lock(), &settings(node, group_id));
        }
        return Ok(led);
    }
    let view = replica.view();
    if !view.is_leader {
        return Err(KafkaError::NotLeaderOrFollower);
    }
    let turn = Arc::clone(&node.shares.loads).try_acquire_owned().map_err(|_| KafkaError::CoordinatorNotAvailable)?;
    let state = LedState { leader_epoch: view.leader_epoch, asked_ms: node.clock.now().mono_ms, ..LedState::default() };
    let new = Arc::new(Led { key: key.clone(), state: Mutex::new(state) });
    let led = Arc::clone(node.shares.partitions.lock().entry(key).or_insert_with(|| Arc::clone(&new)));
    if Arc::ptr_eq(&led, &new) {
        run(Box::pin(load(Arc::clone(node), new, Arc::clone(replica), view, turn)));
    }
    Ok(led)
}

/// These partitions have come into a session of the group.
pub fn on_entered(node: &Arc<Node>, group_id: &Arc<str>, ids: &[PartitionId], settings: &Settings) {
    for led in ids.iter().filter_map(|id| find(node, &key_of(group_id, *id))) {
        let mut state = led.state.lock();
        state.is_doubted = true;
        carry_on(node, &led, state, settings);
    }
}

async fn load(
    node: Arc<Node>,
    led: Arc<Led>,
    replica: Arc<Replica>,
    view: Arc<PartitionView>,
    _turn: OwnedSemaphorePermit,
) {
    match loading::state(&node, &led, &replica, &view).await {
        Ok(loaded) => {
            let settings = settings(&node, &led.key.group_id);
            let mut state = led.state.lock();
            if let Phase::Loading = state.phase {
                node.shares.served.lock().add(&led.key, state.leader_epoch);
                state.phase = Phase::Active(SharePartition::load(&loaded, view.leader_epoch, &settings));
                carry_on(&node, &led, state, &settings);
            }
        }
        Err(error) => {
            tracing::debug!(key = ?led.key, %error, "share partition cannot be loaded");
            end(&node, &led, Phase::Failed(error));
        }
    }
}

fn end(node: &Node, led: &Arc<Led>, phase: Phase) {
    let mut partitions = node.shares.partitions.lock();
    if partitions.get(&led.key).is_some_and(|there| Arc::ptr_eq(there, led)) {
        partitions.remove(&led.key);
    }
    drop(partitions);
    let before = std::mem::replace(&mut *led.state.lock(), LedState { phase, ..LedState::default() });
    before.fetches.into_iter().for_each(|(waiter, _)| wake(waiter));
}

fn wake(waiter: Arc<FetchWaiter>) {
    Parked(waiter).on_readable(u64::MAX);
}

/// Has `waiter` woken when there is something before `seen` to hand out, or anything at all.
pub fn park(led: &Led, waiter: &Arc<FetchWaiter>, seen: Option<i64>, settings: &Settings) {
    let mut state = led.state.lock();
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

/// Does what follows from a change of the partition.
pub(super) fn carry_on(node: &Arc<Node>, led: &Arc<Led>, state: MutexGuard<'_, LedState>, settings: &Settings) {
    if let Some(errand) = effects(node, led, state, settings) {
        run(Box::pin(ask_coordinator(Arc::clone(node), Arc::clone(led), errand, *settings)));
    }
}

/// What the coordinator is asked next. One is under way at a time.
struct Errand {
    /// Of a doubted partition: what the coordinator has to have first, and the leader epoch to read it with.
    expected: Option<(Recorded, i32)>,
    update: Option<StateUpdate>,
}

/// As [`carry_on`], but leaves the errand to the caller.
fn effects(
    node: &Arc<Node>,
    led: &Arc<Led>,
    mut guard: MutexGuard<'_, LedState>,
    settings: &Settings,
) -> Option<Errand> {
    let state = &mut *guard;
    let is_trusted = state.is_trusted();
    let Phase::Active(partition) = &mut state.phase else { return None };
    if is_trusted
        && !state.fetches.is_empty()
        && let Some(next) = partition.next_offset(settings)
    {
        let served = state.fetches.extract_if(.., |(_, seen)| seen.is_none_or(|seen| next < seen));
        served.for_each(|(waiter, _)| wake(waiter));
    }
    if let Some(at_ms) = partition.next_deadline().filter(|at_ms| state.timer_ms.is_none_or(|set| *at_ms < set)) {
        state.timer_ms = Some(at_ms);
        tokio::spawn(expire(Arc::clone(node), Arc::clone(led), at_ms));
    }
    let letters = partition.take_dead_letters();
    if !letters.is_empty() {
        tokio::spawn(send(Arc::clone(node), Arc::clone(led), letters));
    }
    if state.is_abandoned && partition.is_at_rest() {
        drop(guard);
        end(node, led, Phase::Dropped);
        return None;
    }
    let recorded = partition.recorded().filter(|_| !state.is_comparing)?;
    state.is_comparing = std::mem::take(&mut state.is_doubted);
    let expected = state.is_comparing.then(|| (recorded, partition.leader_epoch()));
    let update = partition.take_write();
    (expected.is_some() || update.is_some()).then_some(Errand { expected, update })
}

async fn ask_coordinator(node: Arc<Node>, led: Arc<Led>, first: Errand, settings: Settings) {
    let mut next = Some(first);
    while let Some(Errand { expected, update }) = next {
        let compared = match expected {
            Some((recorded, leader_epoch)) => Box::pin(compare(&node, &led.key, recorded, leader_epoch)).await,
            None => Ok(()),
        };
        let (is_in_doubt, has_update) = (compared.is_err(), update.is_some());
        let result = match (compared, update) {
            (Ok(()), Some(update)) => persister::write(&node, &led.key, update).await.map_err(for_member),
            (compared, _) => compared,
        };
        let mut state = led.state.lock();
        let Phase::Active(partition) = &mut state.phase else { return };
        if has_update {
            let written = partition.on_written(result.is_ok(), &settings, node.clock.now());
            for (_, answer) in state.acknowledgements.extract_if(.., |(write, _)| *write == written) {
                let _ = answer.send(result.clone());
            }
        }
        state.is_comparing = false;
        match result.map_err(|it| it.error) {
            Ok(()) => {}
            Err(error @ (KafkaError::CoordinatorNotAvailable | KafkaError::UnknownServerError)) => {
                tracing::warn!("Failed to record the state of share partition {:?}: {error}", led.key);
                // A write to a state that was deleted is an UNKNOWN_SERVER_ERROR.
                state.is_doubted |= is_in_doubt || error == KafkaError::UnknownServerError;
            }
            Err(_) => {
                drop(state);
                return end(&node, &led, Phase::Dropped);
            }
        }
        next = effects(&node, &led, state, &settings);
    }
}

/// Fails as a fenced write does if the coordinator has another state, or none.
async fn compare(node: &Node, key: &SharePartitionKey, recorded: Recorded, leader_epoch: i32) -> Result<(), ApiError> {
    match persister::read(node, key, leader_epoch).await.map_err(for_member) {
        Ok(state) if recorded.matches(&state) => Ok(()),
        // The persister has waited for the coordinator, so asking again is no busy loop.
        Err(failure) if failure.error == KafkaError::CoordinatorNotAvailable => Err(failure),
        _ => Err(for_member(ApiError::bare(KafkaError::FencedStateEpoch))),
    }
}

/// Has the core do something that no request waits for. The closure says whether that is a reason for doubt.
fn change(node: &Arc<Node>, led: &Arc<Led>, change: &dyn Fn(&mut SharePartition, &Settings) -> bool) {
    let settings = settings(node, &led.key.group_id);
    let mut state = led.state.lock();
    let has_paused = node.clock.now().mono_ms.saturating_sub(state.asked_ms) >= PAUSE_MS;
    if let Phase::Active(partition) = &mut state.phase {
        let is_doubted = (change(partition, &settings) || has_paused) && partition.has_news();
        state.is_doubted |= is_doubted;
        carry_on(node, led, state, &settings);
    }
}

async fn expire(node: Arc<Node>, led: Arc<Led>, at_ms: u64) {
    time::sleep(Duration::from_millis(at_ms.saturating_sub(node.clock.now().mono_ms))).await;
    led.state.lock().timer_ms.take_if(|set| *set == at_ms);
    if leads(&node, &led) {
        change(&node, &led, &|partition, settings| partition.expire(settings, node.clock.now()));
    }
}

/// Ends it otherwise.
fn leads(node: &Node, led: &Arc<Led>) -> bool {
    let leads = node.replicas.get(led.key.topic_id, led.key.partition).is_some_and(|replica| replica.is_leader());
    if !leads {
        end(node, led, Phase::Dropped);
    }
    leads
}

async fn send(node: Arc<Node>, led: Arc<Led>, mut letters: Vec<DeadLetters>) {
    letters.sort_unstable_by_key(|it| it.offsets.first);
    // Otherwise the next leader sends them.
    while !letters.is_empty() && leads(&node, &led) && matches!(led.state.lock().phase, Phase::Active(_)) {
        let last = dead_letters::enqueue(&node, &led.key, &letters).await.unwrap_or_else(|error| {
            let count: i64 = letters.iter().map(|it| it.offsets.count()).sum();
            let (first, last) = (letters[0].offsets.first, letters[letters.len() - 1].offsets.last);
            tracing::error!(
                "{count} records of {:?} at offsets {first} to {last} are archived without dead letters: {error:?}",
                led.key
            );
            last
        });
        change(&node, &led, &|partition, _| {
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

/// The fate of what a member has said of one partition.
#[derive(Debug)]
pub enum Acknowledged {
    Decided(Result<(), ApiError>),
    Writing(oneshot::Receiver<Result<(), ApiError>>),
}

impl Acknowledged {
    pub async fn decided(self) -> Result<(), ApiError> {
        match self {
            Acknowledged::Decided(result) => result,
            Acknowledged::Writing(answer) => {
                answer.await.unwrap_or(Err(ApiError::bare(KafkaError::NotLeaderOrFollower)))
            }
        }
    }
}

/// `None` if the group does not read that partition here.
pub fn acknowledge(
    node: &Arc<Node>,
    member: &MemberKey,
    id: PartitionId,
    all: &[Acknowledgement],
    settings: &Settings,
) -> Option<Acknowledged> {
    let led = find(node, &key_of(&member.group_id, id))?;
    let mut state = led.state.lock();
    let Phase::Active(partition) = &mut state.phase else { return None };
    let taken = partition.acknowledge(&member.member_id, all, settings, node.clock.now());
    let acknowledged = match taken.inspect(|_| node.metrics.acknowledged(all)) {
        Ok(Some(write)) => {
            let (answer, answered) = oneshot::channel();
            state.acknowledgements.push((write, answer));
            Acknowledged::Writing(answered)
        }
        decided => Acknowledged::Decided(decided.map(drop)),
    };
    carry_on(node, &led, state, settings);
    Some(acknowledged)
}

/// Ends a member's session, and frees what it holds.
pub fn close_session(node: &Arc<Node>, member: &MemberKey) {
    let ids = node.shares.sessions.lock().close(member);
    for led in ids.into_iter().filter_map(|id| find(node, &key_of(&member.group_id, id))) {
        change(node, &led, &|partition, settings| partition.release(&member.member_id, settings));
    }
}

/// A connection that has opened sessions is gone. The partitions of a group without any are dropped.
pub fn on_disconnected(node: &Arc<Node>, connection: u64) {
    let members = node.shares.sessions.lock().of_connection(connection);
    node.metrics.share_session_evictions.mark(members.len());
    members.iter().for_each(|member| close_session(node, member));
    let sessions = node.shares.sessions.lock();
    let partitions = node.shares.partitions.lock();
    let abandoned: Vec<_> = partitions.values().filter(|led| !sessions.has_group(&led.key.group_id)).cloned().collect();
    abandoned.iter().for_each(|led| led.state.lock().is_abandoned = true);
    drop((partitions, sessions));
    abandoned.iter().for_each(|led| change(node, led, &|_, _| false));
}
