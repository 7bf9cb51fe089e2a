//! The shell of share partitions (`SharePartitionManager`): loads them, takes their writes to the coordinator, keeps their time, drops them.
//!
//! Whoever changes a partition does the work that follows, for as long as nothing has to be waited for; a task takes over from there. So on a
//! single node an acknowledgement wakes no thread, and no work is lost with a connection.

use super::dead_letters::{self, Cause};
use crate::coordination::persister;
use crate::node::Node;
use crate::node::shares::{Led, LedState, Phase};
use crate::replica::Replica;
use crate::replica::waiter::{FetchWaiter, Parked};
use crate::time;
use ottla_core::controller::ApiError;
use ottla_core::coordinator::share_state::{SharePartitionKey, StateUpdate};
use ottla_core::errors::KafkaError;
use ottla_core::partition::{FetchWait, PartitionView};
use ottla_core::share_partition::sessions::{MemberKey, PartitionId};
use ottla_core::share_partition::{Acknowledgement, DeadLetters, Reset, Settings, SharePartition};
use parking_lot::{Mutex, MutexGuard};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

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
            (state.leader_epoch, state.is_abandoned) = (view.leader_epoch.max(state.leader_epoch), false);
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
        return Ok(led);
    }
    let PartitionView { is_leader: true, leader_epoch, .. } = *replica.view() else {
        return Err(KafkaError::NotLeaderOrFollower);
    };
    let turn = Arc::clone(&node.shares.loads).try_acquire_owned().map_err(|_| KafkaError::CoordinatorNotAvailable)?;
    let new = Arc::new(Led { key: key.clone(), state: Mutex::new(LedState { leader_epoch, ..LedState::default() }) });
    let led = Arc::clone(node.shares.partitions.lock().entry(key).or_insert_with(|| Arc::clone(&new)));
    if Arc::ptr_eq(&led, &new) {
        run(Box::pin(load(Arc::clone(node), new, Arc::clone(replica), leader_epoch, turn)));
    }
    Ok(led)
}

async fn load(node: Arc<Node>, led: Arc<Led>, replica: Arc<Replica>, leader_epoch: i32, _turn: OwnedSemaphorePermit) {
    let read = persister::read(&node, &led.key, leader_epoch).await.map_err(|error| for_member(error).error);
    let loaded = read.and_then(|state| {
        let start_offset = match state.start_offset {
            ..0 => first_offset(&node, &replica, &led.key.group_id)?,
            known => known,
        };
        let settings = settings(&node, &led.key.group_id);
        Ok((SharePartition::load(&state, start_offset, leader_epoch, &settings), settings))
    });
    match loaded {
        Ok((partition, settings)) => {
            let mut state = led.state.lock();
            if let Phase::Loading = state.phase {
                state.phase = Phase::Active(partition);
                carry_on(&node, &led, state, &settings);
            }
        }
        Err(error) => {
            tracing::debug!(key = ?led.key, %error, "share partition cannot be loaded");
            end(&node, &led, Phase::Failed(error));
        }
    }
}

/// Where a group begins that has never read this partition.
fn first_offset(node: &Node, replica: &Arc<Replica>, group_id: &str) -> Result<i64, KafkaError> {
    let view = replica.view();
    let time = match Reset::of_group(&node.metadata.image(), group_id) {
        Reset::Earliest => return Ok(view.log.log_start_offset),
        // An earlier leader may have shown more.
        _ if view.leader_start_offset > view.log.high_watermark => return Err(KafkaError::OffsetNotAvailable),
        Reset::Latest => return Ok(view.log.high_watermark),
        Reset::Ago(ms) => node.clock.now().wall_ms.saturating_sub(ms).max(0),
    };
    let found = view.log.offset_for_timestamp(time);
    let found = found.map_err(|error| node.replicas.report_read(replica, view.log.log_start_offset, &error))?;
    found.map(|it| it.offset).filter(|offset| *offset < view.log.high_watermark).ok_or(KafkaError::OffsetNotAvailable)
}

/// What a member is told of the coordinator's error. It hears the text only of a write.
fn for_member(ApiError { error, message }: ApiError) -> ApiError {
    use KafkaError::*;
    let text = message.unwrap_or_else(|| ottla_client::Error::of(error.code()).message.to_string());
    let error = match error {
        NotCoordinator | CoordinatorNotAvailable | CoordinatorLoadInProgress => CoordinatorNotAvailable,
        GroupIdNotFound | UnknownTopicOrPartition => error,
        FencedLeaderEpoch | FencedStateEpoch => NotLeaderOrFollower,
        _ => UnknownServerError,
    };
    ApiError::new(error, format!("Error in write state RPC. {text}"))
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
    if let Some(update) = effects(node, led, state, settings) {
        run(Box::pin(write(Arc::clone(node), Arc::clone(led), update, *settings)));
    }
}

/// As [`carry_on`], but leaves the write to the caller.
fn effects(
    node: &Arc<Node>,
    led: &Arc<Led>,
    mut guard: MutexGuard<'_, LedState>,
    settings: &Settings,
) -> Option<StateUpdate> {
    let state = &mut *guard;
    let Phase::Active(partition) = &mut state.phase else { return None };
    if !state.fetches.is_empty()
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
    let update = partition.take_write();
    if state.is_abandoned && partition.is_at_rest() {
        drop(guard);
        end(node, led, Phase::Dropped);
    }
    update
}

async fn write(node: Arc<Node>, led: Arc<Led>, first: StateUpdate, settings: Settings) {
    let mut next = Some(first);
    while let Some(update) = next {
        let result = persister::write(&node, &led.key, update).await.map_err(for_member);
        let mut state = led.state.lock();
        let Phase::Active(partition) = &mut state.phase else { return };
        let written = partition.on_written(result.is_ok(), &settings, node.clock.now());
        for (_, answer) in state.acknowledgements.extract_if(.., |(write, _)| *write == written) {
            let _ = answer.send(result.clone());
        }
        match result.map_err(|it| it.error) {
            Ok(()) => {}
            Err(error @ (KafkaError::CoordinatorNotAvailable | KafkaError::UnknownServerError)) => {
                tracing::warn!("Failed to write the state of share partition {:?}: {error}", led.key);
            }
            Err(_) => {
                drop(state);
                return end(&node, &led, Phase::Dropped);
            }
        }
        next = effects(&node, &led, state, &settings);
    }
}

/// Has the core do something that no request waits for.
fn change(node: &Arc<Node>, led: &Arc<Led>, change: &dyn Fn(&mut SharePartition, &Settings)) {
    let settings = settings(node, &led.key.group_id);
    let mut state = led.state.lock();
    if let Phase::Active(partition) = &mut state.phase {
        change(partition, &settings);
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

async fn send(node: Arc<Node>, led: Arc<Led>, letters: Vec<DeadLetters>) {
    for DeadLetters { offsets, delivery_count, is_rejected } in letters {
        // The next leader sends them.
        if !leads(&node, &led) || !matches!(led.state.lock().phase, Phase::Active(_)) {
            return;
        }
        let cause = if is_rejected { Cause::Rejected } else { Cause::DeliveryCountExceeded };
        let sent = dead_letters::enqueue(&node, &led.key, offsets.first, offsets.last, delivery_count, cause).await;
        if let Err(error) = sent {
            tracing::error!("Records {offsets:?} of {:?} are archived without dead letters: {error:?}", led.key);
        }
        change(&node, &led, &|partition, _| partition.on_dead_letters_sent(offsets));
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
    let acknowledged = match partition.acknowledge(&member.member_id, all, settings, node.clock.now()) {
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

/// A connection that has opened sessions is gone. A group without any is forgotten, so that it sees offsets that are reset meanwhile.
pub fn on_disconnected(node: &Arc<Node>, connection: u64) {
    let members = node.shares.sessions.lock().of_connection(connection);
    members.iter().for_each(|member| close_session(node, member));
    let sessions = node.shares.sessions.lock();
    let partitions = node.shares.partitions.lock();
    let abandoned: Vec<_> = partitions.values().filter(|led| !sessions.has_group(&led.key.group_id)).cloned().collect();
    abandoned.iter().for_each(|led| led.state.lock().is_abandoned = true);
    drop((partitions, sessions));
    abandoned.iter().for_each(|led| change(node, led, &|_, _| {}));
}
