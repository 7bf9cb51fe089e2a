//! Partition data goes from leaders to followers: what a follower's fetcher does (`replica::fetchers`), how a leader
//! responds (`server::handlers::fetch`), and how in-sync replicas are agreed on (`replica::isr`).

use super::bugs::Bug;
use super::network::{Ask, Call, FetchedPartition, FollowerRequest, Key, Purpose, Reply, Wish};
use super::quorum::FOR_EVER_MS;
use super::world::{CLIENTS, Task, World};
use super::{LAG_MS, Load, Run, Stop};
use crate::model::{Promise, key_of};
use crate::node::{Wait, begin_truncation};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::ApiError;
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::*;
use ottla_replication::partition::fetcher::{Delays, Obstacle, Remedy, RemoteRecords, next_backoff_ms};
use ottla_replication::partition::report::LogReport;
use ottla_replication::partition::{
    Acks, AppendFailure, AppendResult, FetchPosition, Fetched, Follow, FollowError, FollowerFetch, IsrProposal,
    Partition, PartitionAppend, ProposalFate, ReadBound,
};
use ottla_storage::log::cleaner::Cleaning;
use ottla_storage::log::{
    AppendBatch, AppendError, AppendOrigin, FetchPlan, LogEffect, LogSnapshot, ReadError, Scrub, ScrubScope, TxnCheck,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long a fetch may wait at a leader.
const FETCH_WAIT_MS: u64 = 200;
/// How long a follower waits for a response, in addition to `FETCH_WAIT_MS`.
const PATIENCE_MS: u64 = 200;
/// `replica.fetch.backoff.ms`.
const BACKOFF_MS_MAX: u64 = 160;
/// The backoff before an ISR proposal is sent again.
const PROPOSE_AGAIN_MS: u64 = 50;

/// Identifies the request that waits for an append.
#[derive(Clone, Copy, Debug)]
pub struct Token {
    /// The caller, and the call to respond to.
    pub to: i32,
    pub call: u64,
    pub payload: u64,
    pub promise: Promise,
}

impl Token {
    /// The token of a coordinator's append, which waits only for the leader's own write.
    pub const COORDINATOR: Token = Token { to: CLIENTS, call: u64::MAX, payload: 0, promise: Promise::Leader };

    pub fn is_coordinators(&self) -> bool {
        self.call == Token::COORDINATOR.call
    }
}

/// One replica, and what the checks remember of it.
#[derive(Debug)]
pub struct Replica {
    /// Topic and partition.
    pub name: (String, i32),
    /// The index of the replica's log directory.
    pub directory: usize,
    pub partition: Partition<Token, Wait>,
    /// The log has been compared with the committed records below this offset.
    pub compared: i64,
    /// The leader epoch and the high watermark at the last check.
    pub seen: (i32, i64),
    pub cleaning: Option<Cleaning>,
    /// The offset at which the last cleaning by this process ended.
    pub cleaned_to: Option<i64>,
    /// The background scan in progress.
    pub scrub: Option<Scrub>,
    /// The last report about this log to the controller.
    reported: Option<LogReport>,
}

impl Replica {
    pub fn new(name: (String, i32), directory: usize, partition: Partition<Token, Wait>) -> Replica {
        Replica {
            name,
            directory,
            scrub: Some(partition.log().begin_scrub(ScrubScope::Old)),
            partition,
            compared: 0,
            seen: (-1, 0),
            cleaning: None,
            cleaned_to: None,
            reported: None,
        }
    }
}

/// Fetches from one leader.
#[derive(Debug)]
pub struct Fetcher {
    /// The fetch that is under way.
    call: Option<u64>,
    /// The position of each partition in the latest fetch.
    asked: BTreeMap<Key, FetchPosition>,
    delays: Delays<Key>,
    backoff: u64,
    /// The replicas whose last response was empty. A planted bug uses this.
    empty: BTreeSet<Key>,
}

impl Default for Fetcher {
    fn default() -> Fetcher {
        let delays = Delays::new(BACKOFF_MS_MAX);
        Fetcher { call: None, asked: BTreeMap::new(), delays, backoff: 0, empty: BTreeSet::new() }
    }
}

/// A fetch that waits for something new.
#[derive(Debug)]
pub struct Parked {
    from: i32,
    request: FollowerRequest,
    until: u64,
    wait: Wait,
}

type Done = Vec<(Token, AppendResult)>;

impl World {
    // ---- partitions ----

    /// Runs an operation on a partition, carries out its effects, and checks the invariants.
    pub fn with<R>(
        &mut self,
        id: i32,
        key: Key,
        act: impl FnOnce(&mut Partition<Token, Wait>, Now) -> Run<(Done, R)>,
    ) -> Run<R> {
        let now = self.clock(id);
        let (bug, disk) = (self.bug, self.machine(id).disk.clone());
        let process = self.process(id)?;
        let Some(replica) = process.replicas.get_mut(&key) else {
            return Err(Stop::Violation(format!("machine {id} has no replica of {key:?}")));
        };
        let acted = act(&mut replica.partition, now);
        if replica.partition.log().is_offline() && !disk.is_stopped() {
            if !replica.partition.log().may_reopen() {
                let why = acted.map(|(done, _)| done);
                return Err(Stop::Violation(format!("{id} gives up its log of {}: {why:?}", replica.name.0)));
            }
            self.due(id, 0, 3, Task::GiveUp(key));
            return Err(acted.err().unwrap_or_else(|| Stop::disk("a log is offline")));
        }
        let (done, result) = acted?;
        for effect in replica.partition.log_mut().take_effects() {
            match effect {
                LogEffect::Flush(request) => process.flushes.push((key, request)),
                LogEffect::DeleteFiles { paths, due_mono_ms } => process.deletions.push((due_mono_ms, paths)),
            }
        }
        let registration = process.image.partition(key.0, key.1);
        let is_moving = registration.is_some_and(|it| it.is_reassigning());
        let is_mute = bug == Some(Bug::DamagedLeaderStays) && replica.partition.is_leader();
        let has_lost = !replica.partition.log().lost().is_empty();
        let mut report = replica.partition.report().filter(|_| !is_mute);
        match (bug, &mut report) {
            (Some(Bug::MovesWithoutRecords), Some(report)) if is_moving => report.lost = 0,
            (Some(Bug::InSyncForgotten), Some(LogReport { end: Some(end), .. })) => end.in_sync_epoch = None,
            (Some(Bug::InSyncClaimed), Some(LogReport { end: Some(end), .. })) => {
                end.in_sync_epoch = registration.map(|it| it.partition_epoch);
            }
            _ => {}
        }
        let has_news = std::mem::replace(&mut replica.reported, report.clone()) != report;
        if has_news {
            process.life.log_is(key, report.clone());
        }
        if let Some(proposal) = replica.partition.take_isr_proposal() {
            if bug == Some(Bug::CommittedIsrOnly) {
                let _ = replica.partition.on_isr_answered(&proposal, Err(KafkaError::OperationNotAttempted), now);
            }
            process.proposals.insert(key, proposal);
            if !std::mem::replace(&mut process.is_proposing, true) {
                self.due(id, 0, 2, Task::Propose);
            }
        }
        if disk.is_stopped() {
            return Err(Stop::disk("the machine has stopped"));
        }
        if has_news {
            self.note(id, || format!("reports of {key:?}: {report:?}"));
            self.due(id, 0, 1, Task::Live);
        }
        self.check_no_alarm(id, key)?;
        if has_lost {
            self.note_loss(id, key)?;
        }
        self.check_replica(id, key)?;
        if self.has_transactions {
            self.keep_ledger(key)?;
            self.check_stable(id, key)?;
        }
        let woken = self.process(id)?.parked.iter().filter(|(_, parked)| parked.wait.0.get());
        let woken: Vec<u64> = woken.map(|(token, _)| *token).collect();
        for token in woken {
            self.process(id)?.parked.entry(token).and_modify(|parked| parked.wait = Wait::default());
            self.due(id, 0, 1, Task::Answer(token));
        }
        self.answer_producers(id, key, done)?;
        self.coordinator_advances(id, key)?;
        Ok(result)
    }

    // ---- producers ----

    pub fn take_batch(&mut self, id: i32, token: u64, key: Key, batch: &Bytes, acks: Acks) -> Run {
        let is_early = self.bug == Some(Bug::AckBeforeReplication);
        if !self.process(id)?.serves() {
            // The broker does not accept connections yet.
            return Ok(());
        }
        if let Some(error) = self.refusal_without_progress(id, key, acks) {
            self.reply(id, CLIENTS, token, Reply::Produced(Err(error)));
            return Ok(());
        }
        let promise = if acks == Acks::All { Promise::All } else { Promise::Leader };
        let work = PartitionAppend {
            batches: [AppendBatch::new(batch).map_err(|e| Stop::Violation(e.to_string()))?].into(),
            origin: AppendOrigin::Client,
            txn: TxnCheck::None,
            acks: if is_early { Acks::Leader } else { acks },
            token: Token { to: CLIENTS, call: token, payload: key_of(batch), promise },
        };
        self.append(id, key, work)
    }

    pub fn append(&mut self, id: i32, key: Key, work: PartitionAppend<Token>) -> Run {
        let process = self.process(id)?;
        let refusal = match process.replicas.get(&key).map(|replica| replica.directory) {
            None => Some(KafkaError::NotLeaderOrFollower),
            Some(directory) => process.is_full(directory).then_some(KafkaError::KafkaStorageError),
        };
        if let Some(error) = refusal {
            self.reply(id, work.token.to, work.token.call, Reply::Produced(Err(error)));
            return Ok(());
        }
        self.with(id, key, |partition, now| Ok((partition.append(vec![work], now), ())))
    }

    pub fn answer_producers(&mut self, id: i32, key: Key, done: Done) -> Run {
        for (token, result) in done {
            let answer = match result {
                Ok(info) => {
                    if token.promise == Promise::All {
                        self.check_promise(id, key, &info, token.payload)?;
                    }
                    Ok(info)
                }
                Err(AppendFailure::Log(AppendError::Storage(error))) => {
                    self.unless_refused(id, key, Err::<(), _>(error.into()))?;
                    Err(KafkaError::KafkaStorageError)
                }
                Err(failure) => Err(code_of(failure)?),
            };
            self.reply(id, token.to, token.call, Reply::Produced(answer));
        }
        Ok(())
    }

    // ---- followers ----

    /// Starts fetching a partition from the leader that new metadata names.
    pub fn follows_from_now_on(&mut self, id: i32, key: Key, leader: i32) -> Run {
        if self.bug == Some(Bug::TruncatesToHighWatermark) {
            self.with(id, key, |partition, now| {
                let high_watermark = partition.log().high_watermark();
                partition.log_mut().truncate_to(high_watermark, now)?;
                Ok((Vec::new(), ()))
            })?;
        }
        if leader >= 0 {
            // A fetch that waits at the leader and does not name the replica is abandoned.
            let waits = self.bug == Some(Bug::WaitsForSilentLeader);
            let fetcher = self.process(id)?.fetchers.entry(leader).or_default();
            fetcher.call.take_if(|_| !waits);
            fetcher.delays.forget(key);
            self.due(id, 1, 3, Task::Fetch(leader));
        }
        Ok(())
    }

    pub fn fetch(&mut self, id: i32, leader: i32) -> Run {
        let (now, bug) = (self.now, self.bug);
        let bytes_max = [100, 1_000, 1 << 20][self.rng.below(3) as usize];
        if self.process(id)?.fetchers.get(&leader).is_some_and(|fetcher| fetcher.call.is_some()) {
            return Ok(());
        }
        self.leave_out_full(id, leader)?;
        let process = self.process(id)?;
        let fetcher = process.fetchers.entry(leader).or_default();
        fetcher.asked.clear();
        for (key, replica) in &process.replicas {
            let position = replica.partition.fetch_position().filter(|position| position.leader == leader);
            let is_left_out = fetcher.delays.is_left_out(*key, now);
            fetcher.asked.extend(position.filter(|_| !is_left_out).map(|position| (*key, position)));
        }
        if fetcher.asked.is_empty() {
            if let Some(next) = fetcher.delays.next_end_ms(now, u64::MAX) {
                self.due(id, next - now, 1, Task::Fetch(leader));
            }
            return Ok(());
        }
        let mut positions = fetcher.asked.clone();
        for (key, position) in &mut positions {
            let is_forgotten = bug == Some(Bug::TruncatesToHighWatermark)
                || bug == Some(Bug::EpochLostByEmptyFetch) && fetcher.empty.contains(key);
            position.last_fetched_epoch = position.last_fetched_epoch.filter(|_| !is_forgotten);
        }
        let deletion_of = |key: &Key| Some((*key, process.replicas.get(key)?.partition.log().deleted_prefix()?));
        let deletions = positions.keys().filter_map(deletion_of).collect();
        let request = FollowerRequest { broker: id, broker_epoch: process.epoch, positions, deletions, bytes_max };
        let patience = FETCH_WAIT_MS + PATIENCE_MS;
        let token = self.call(id, leader, Call::Fetch(request), Purpose::Fetch(leader), patience);
        self.process(id)?.fetchers.entry(leader).or_default().call = Some(token);
        Ok(())
    }

    pub fn fetched(&mut self, id: i32, leader: i32, token: u64, reply: Reply) -> Run {
        let is_slow = self.machine(id).is_slow;
        let fetcher = self.process(id)?.fetchers.entry(leader).or_default();
        if fetcher.call != Some(token) {
            return Ok(());
        }
        fetcher.call = None;
        match reply {
            Reply::Fetched(partitions) => {
                fetcher.backoff = 0;
                for (key, answer) in partitions {
                    self.take_over(id, leader, key, answer)?;
                }
                self.due(id, 0, if is_slow { 500 } else { 2 }, Task::Fetch(leader));
            }
            Reply::Refused => {
                fetcher.backoff = next_backoff_ms(fetcher.backoff, BACKOFF_MS_MAX);
                let backoff = fetcher.backoff;
                self.due(id, backoff, 3, Task::Fetch(leader));
                self.report_dead_leader(id, leader)?;
            }
            _ => self.due(id, 0, 5, Task::Fetch(leader)),
        }
        Ok(())
    }

    /// Asks the controller to fence a leader that refuses connections, because its process has exited.
    fn report_dead_leader(&mut self, id: i32, leader: i32) -> Run {
        let until = self.now + BACKOFF_MS_MAX;
        let image = &self.process(id)?.image;
        let Some(broker) = image.broker(leader).filter(|broker| !broker.fenced) else { return Ok(()) };
        let request = Request::FenceRefusingBroker { broker_id: leader, broker_epoch: broker.epoch };
        self.saw("leader refuses connections");
        self.try_asking(id, Ask { wish: Wish::Fence, request, until })
    }

    fn take_over(&mut self, id: i32, leader: i32, key: Key, answer: Result<FetchedPartition, KafkaError>) -> Run {
        let bug = self.bug;
        let process = self.process(id)?;
        let Some(replica) = process.replicas.get(&key) else { return Ok(()) };
        let fetcher = process.fetchers.entry(leader).or_default();
        let Some(mut asked) = fetcher.asked.get(&key).copied() else { return Ok(()) };
        let position = replica.partition.fetch_position();
        let is_late = position != Some(asked);
        if bug == Some(Bug::LateAnswersTaken)
            && let Some(position) = position
        {
            asked = position;
        }
        let counts = position == Some(asked);
        let FetchedPartition { fetched, report, deleted_prefix, history } = match answer {
            Ok(answer) => answer,
            Err(error) if Remedy::of(error, &asked, RemoteRecords::None) == Remedy::AskLogRange => {
                let (epoch, waits) = (asked.leader_epoch, bug == Some(Bug::WaitsForSilentLeader));
                self.leave_out(id, leader, key)?;
                let patience_ms = if waits { FOR_EVER_MS } else { PATIENCE_MS };
                let purpose = Purpose::LogRange(leader, key, asked);
                let token = self.call(id, leader, Call::LogRange(key, epoch), purpose, patience_ms);
                self.process(id)?.fetchers.entry(leader).or_default().call = waits.then_some(token);
                return Ok(());
            }
            Err(error) if Remedy::of(error, &asked, RemoteRecords::None) == Remedy::PassDamage => {
                // The response has the offset at which the leader's log continues.
                let replica = self.machine(leader).process.as_mut().and_then(|process| process.replicas.get_mut(&key));
                let view = replica.map(|it| it.partition.view()).filter(|view| view.leader_epoch == asked.leader_epoch);
                let end = view.and_then(|view| view.log.lost_from(asked.fetch_offset));
                let follow =
                    self.following(id, leader, key, |partition, now| partition.on_leader_damaged(&asked, end, now))?;
                return follow.map_or(Ok(()), |follow| self.follow(id, key, &asked, follow));
            }
            Err(error) => {
                self.note(id, || format!("is refused by {leader}: {}", error.name()));
                self.saw("follower refused");
                return self.leave_out(id, leader, key);
            }
        };
        let is_empty = fetched.records.is_empty() && fetched.diverging.is_none();
        if is_empty {
            fetcher.empty.insert(key)
        } else {
            fetcher.empty.remove(&key)
        };
        // A fetch below the log's end only compares or repairs batches.
        let end = self.machine(id).replica(key).map(|replica| replica.partition.log().log_end_offset());
        if counts && fetched.diverging.is_none() && end == Some(asked.fetch_offset) {
            self.shares_history(id, key, history)?;
        }
        if fetched.diverging.is_some() && bug == Some(Bug::RaisedBeforeTruncation) {
            self.with(id, key, |partition, _| {
                let high_watermark = fetched.high_watermark.max(partition.log().high_watermark());
                partition.log_mut().set_high_watermark(high_watermark);
                Ok((Vec::new(), ()))
            })?;
        }
        let follow = self.following(id, leader, key, |partition, now| {
            let follow = partition.on_fetched_with_report(&asked, &fetched, report, now)?;
            if let Some(prefix) = deleted_prefix {
                partition.log_mut().record_deleted_prefix(prefix);
            }
            // A follower rejects mismatching batches the first time, which would hide the planted bug, so they are
            // delivered again.
            match partition.fetch_position().filter(|it| it.is_confirming) {
                Some(again) if is_late && bug == Some(Bug::LateAnswersTaken) => {
                    partition.on_fetched_with_report(&again, &fetched, report, now)
                }
                _ => Ok(follow),
            }
        })?;
        let Some(follow) = follow else { return Ok(()) };
        self.follow(id, key, &asked, follow)?;
        if matches!(follow, Follow::Wait | Follow::Repair) {
            return Ok(());
        }
        let position = self.machine(id).replica(key).and_then(|replica| replica.partition.fetch_position());
        if let Some(obstacle) = Obstacle::after_news(&asked, position).filter(|_| !is_empty) {
            self.note(id, || format!("waits because of {obstacle}"));
            return self.wait_after_answer(id, key, &asked);
        }
        self.process(id)?.fetchers.entry(leader).or_default().delays.forget(key);
        Ok(())
    }

    /// Backs off a replica that made no progress with the leader's response.
    fn wait_after_answer(&mut self, id: i32, key: Key, asked: &FetchPosition) -> Run {
        self.check_pace(id, key, asked)?;
        if self.bug == Some(Bug::RetriesAtOnce) { Ok(()) } else { self.leave_out(id, asked.leader, key) }
    }

    /// Applies a leader's response to a replica. After a transient disk error, it backs the replica off and returns
    /// `None`.
    fn following<R>(
        &mut self,
        id: i32,
        leader: i32,
        key: Key,
        act: impl FnOnce(&mut Partition<Token, Wait>, Now) -> Result<R, FollowError>,
    ) -> Run<Option<R>> {
        let process = self.process(id)?;
        let is_full = process.replicas.get(&key).is_some_and(|replica| process.is_full(replica.directory));
        let is_stale = |world: &mut World| world.machine(id).replica(key).is_some_and(|it| it.partition.is_stale());
        let was_stale = is_stale(self);
        let followed = if is_full {
            None
        } else {
            let is_rotten = self.damage.is_rotten(leader, key);
            let followed = self.with(id, key, |partition, now| match act(partition, now) {
                Err(error @ FollowError::Append(_)) if is_rotten && error.storage().is_none() => Ok((Vec::new(), None)),
                followed => Ok((Vec::new(), Some(followed?))),
            });
            self.unless_refused(id, key, followed)?.flatten()
        };
        if !was_stale && is_stale(self) {
            self.check_copy_needed(id, leader, key)?;
        }
        if followed.is_none() {
            self.leave_out(id, leader, key)?;
        }
        Ok(followed)
    }

    fn follow(&mut self, id: i32, key: Key, asked: &FetchPosition, follow: Follow) -> Run {
        let offset = match follow {
            Follow::On => return Ok(()),
            Follow::Wait => return self.wait_after_answer(id, key, asked),
            Follow::Repair => return self.repair(id, key, asked),
            Follow::Truncate(offset) => offset,
        };
        self.note(id, || format!("truncates to {offset}"));
        self.saw("follower truncated");
        let known = self.machine(id).replica(key).map(|replica| (replica.name.clone(), replica.directory));
        let Some((name, directory)) = known else { return Ok(()) };
        let disk = self.machine(id).disk.clone();
        let truncation = begin_truncation(&mut self.process(id)?.logs, &disk, directory, &name, offset);
        let Some(truncation) = self.unless_refused(id, key, truncation)? else {
            return self.leave_out(id, asked.leader, key);
        };
        self.will_truncate(id, asked.leader, key, offset)?;
        let keeps_epochs = self.bug == Some(Bug::EpochsKept);
        let cut = self.with(id, key, |partition, now| {
            let epochs = partition.log().epochs().entries().to_vec();
            partition.truncate(asked, offset, now)?;
            for epoch in epochs.into_iter().filter(|_| keeps_epochs) {
                partition.log_mut().assign_epoch_start_offset(epoch.epoch, epoch.start_offset)?;
            }
            Ok((Vec::new(), ()))
        });
        let cut = self.unless_refused(id, key, cut)?;
        if cut.is_none() {
            // A log that could not be truncated is reopened.
            let unsynced = BTreeSet::from([name]);
            let errors = self.process(id)?.logs.end_truncation(&disk, truncation, &unsynced);
            return self.all_refused(id, errors);
        }
        self.check_nothing_aside(id, key)?;
        self.maybe_crash_soon(id, 5);
        let synced = self.with(id, key, |partition, _| {
            partition.log_mut().sync_truncation()?;
            Ok((Vec::new(), ()))
        });
        let synced = self.unless_refused(id, key, synced)?;
        let unsynced = if synced.is_some() { BTreeSet::new() } else { BTreeSet::from([name]) };
        let errors = self.process(id)?.logs.end_truncation(&disk, truncation, &unsynced);
        self.all_refused(id, errors)
    }

    /// Replaces a follower's lost offsets with the batches that it has fetched for them (`ReplicaManager::repair`).
    fn repair(&mut self, id: i32, key: Key, asked: &FetchPosition) -> Run {
        self.maybe_crash_soon(id, 10);
        let repaired = self.with(id, key, |partition, now| {
            partition.resume_fetching();
            let Some(mut replacement) = partition.begin_replacement(now)? else { return Ok((Vec::new(), false)) };
            replacement.write()?;
            Ok((Vec::new(), partition.finish_replacement(asked, replacement, now)?))
        });
        if self.unless_refused(id, key, repaired)? != Some(true) {
            return self.leave_out(id, asked.leader, key);
        }
        self.note(id, || format!("has repaired {key:?}"));
        if self.load == Load::Damage {
            self.saw("log repaired");
        }
        self.process(id)?.replicas.entry(key).and_modify(|replica| replica.cleaned_to = None);
        Ok(())
    }

    /// Omits a partition from fetches for a backoff period, for example after an error caused by stale metadata.
    fn leave_out(&mut self, id: i32, leader: i32, key: Key) -> Run {
        let now = self.now;
        self.process(id)?.fetchers.entry(leader).or_default().delays.put_off(key, now);
        Ok(())
    }

    /// Backs off the replicas on full or hung disks. A replica that cannot append must not count as caught up, even if
    /// its partition is idle.
    fn leave_out_full(&mut self, id: i32, leader: i32) -> Run {
        let now = self.now;
        let process = self.process(id)?;
        let is_left_out = |key: Key| process.fetchers.get(&leader).is_some_and(|it| it.delays.is_left_out(key, now));
        let follows = |replica: &Replica| replica.partition.fetch_position().is_some_and(|at| at.leader == leader);
        let stalled = process.directories.stalled_ids();
        let directory = |replica: &Replica| process.directories.at(replica.directory).and_then(|dir| dir.id);
        let is_full = |replica: &Replica| directory(replica).is_some_and(|id| stalled.contains(&id));
        let full = process.replicas.iter().filter(|(key, r)| is_full(r) && follows(r) && !is_left_out(**key));
        let full: Vec<Key> = full.map(|(key, _)| *key).collect();
        full.into_iter().try_for_each(|key| self.leave_out(id, leader, key))
    }

    pub fn range_told(&mut self, id: i32, leader: i32, key: Key, asked: &FetchPosition, reply: Reply) -> Run {
        if self.bug == Some(Bug::WaitsForSilentLeader) {
            self.process(id)?.fetchers.entry(leader).or_default().call = None;
            self.due(id, 0, 2, Task::Fetch(leader));
        }
        let Reply::LogRange(Ok((start, end))) = reply else { return Ok(()) };
        if !self.process(id)?.replicas.contains_key(&key) {
            return Ok(());
        }
        self.note(id, || format!("is told that the log of {leader} lies in {start}..{end}"));
        self.saw("follower out of range");
        let is_left_behind = self.bug == Some(Bug::HighWatermarkLeftBehind);
        let follow = self.following(id, leader, key, |partition, now| {
            let (high_watermark, before) = (partition.log().high_watermark(), partition.log().log_start_offset());
            let follow = partition.on_out_of_range(asked, start, end, now)?;
            if is_left_behind && partition.log().log_start_offset() > before {
                partition.log_mut().misplace_high_watermark(high_watermark);
            }
            Ok(follow)
        })?;
        follow.map_or(Ok(()), |follow| self.follow(id, key, asked, follow))
    }

    // ---- leaders ----

    pub fn serve_follower(&mut self, id: i32, from: i32, token: u64, request: FollowerRequest) -> Run {
        let until = self.now + FETCH_WAIT_MS;
        if self.process(id)?.serves() {
            self.apply_reported_deletions(id, &request)?;
            self.process(id)?.parked.insert(token, Parked { from, request, until, wait: Wait::default() });
            self.look_at_parked(id, token)?;
            if self.process(id)?.parked.contains_key(&token) {
                self.due(id, FETCH_WAIT_MS, 1, Task::Answer(token));
            }
        }
        Ok(())
    }

    fn apply_reported_deletions(&mut self, id: i32, request: &FollowerRequest) -> Run {
        if self.bug == Some(Bug::ReportedDeletionIgnored) {
            return Ok(());
        }
        for &(key, prefix) in &request.deletions {
            if self.machine(id).replica(key).is_some_and(|it| prefix.extends(it.partition.log().deleted_prefix())) {
                let applied = self.with(id, key, |partition, _| {
                    partition.on_follower_deleted(request.broker, prefix);
                    Ok((Vec::new(), ()))
                });
                self.unless_refused(id, key, applied)?;
            }
        }
        Ok(())
    }

    /// Reads for a follower, and responds unless there is nothing yet.
    pub fn look_at_parked(&mut self, id: i32, token: u64) -> Run {
        let now = self.now;
        let Some(mut parked) = self.process(id)?.parked.remove(&token) else { return Ok(()) };
        let (mut answers, mut seen) = (Vec::new(), Vec::new());
        let mut bytes_left = parked.request.bytes_max;
        let mut is_ready = now >= parked.until;
        // Occasionally the read blocks on the disk until the follower's request has timed out.
        let is_stuck = self.goes_wrong(300);
        for (key, asked) in &parked.request.positions {
            let answer = self.read_for_follower(id, &parked.request, *key, asked, bytes_left, is_stuck)?;
            let answer = answer.map(|(answer, end)| {
                seen.push((*key, end));
                bytes_left = bytes_left.saturating_sub(answer.fetched.records.len() as u32);
                is_ready |= !answer.fetched.records.is_empty() || answer.fetched.diverging.is_some();
                answer
            });
            is_ready |= answer.is_err();
            answers.push((*key, answer));
        }
        if is_stuck {
            self.saw("leader stuck in a read");
            return Ok(());
        }
        if is_ready {
            self.reply(id, parked.from, token, Reply::Fetched(answers));
            return Ok(());
        }
        parked.wait = Wait::default();
        let process = self.process(id)?;
        for (key, end) in seen {
            if let Some(replica) = process.replicas.get_mut(&key) {
                replica.partition.park(parked.wait.clone(), ReadBound::LogEndOffset, end);
            }
        }
        if parked.wait.0.get() {
            self.due(id, 0, 1, Task::Answer(token));
        }
        self.process(id)?.parked.insert(token, parked);
        Ok(())
    }

    /// Reads one partition of a follower's fetch. Returns the response and the log end offset at the time of the read.
    fn read_for_follower(
        &mut self,
        id: i32,
        request: &FollowerRequest,
        key: Key,
        asked: &FetchPosition,
        bytes_max: u32,
        is_stuck: bool,
    ) -> Run<Result<(FetchedPartition, i64), KafkaError>> {
        let history = self.machine(id).histories.get(&key).copied();
        let bug = self.bug;
        let process = self.process(id)?;
        let is_replica = process.image.partition(key.0, key.1).is_some_and(|p| p.replicas.contains(&request.broker));
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(Err(KafkaError::NotLeaderOrFollower)) };
        let view = replica.partition.view();
        if let Err(error) = view.check_leader(asked.leader_epoch, true) {
            return Ok(Err(error));
        }
        if !is_replica {
            return Ok(Err(KafkaError::NotLeaderOrFollower));
        }
        let (log_start_offset, end) = (view.log.log_start_offset, view.log.log_end_offset);
        let mut records = Bytes::new();
        let parts_at = match view.diverging(asked.last_fetched_epoch, asked.fetch_offset) {
            Ok(parts_at) => parts_at,
            Err(error) => return Ok(Err(error)),
        };
        if parts_at.is_none() {
            match plan_for_follower(&view.log, request.broker, asked.fetch_offset, bytes_max, bug) {
                Ok(plan) => records = plan.read_all()?,
                Err(ReadError::OutOfRange { .. }) => return Ok(Err(KafkaError::OffsetOutOfRange)),
                Err(error) => {
                    let is_corrupt = matches!(error, ReadError::Corrupt { .. } | ReadError::Lost { .. });
                    let read = self.unless_damaged(id, key, Err::<(), _>(error));
                    self.unless_refused(id, key, read)?;
                    return Ok(Err(if is_corrupt {
                        KafkaError::CorruptMessage
                    } else {
                        KafkaError::KafkaStorageError
                    }));
                }
            }
            let fetch = FollowerFetch {
                broker: request.broker,
                broker_epoch: request.broker_epoch,
                leader_epoch: view.leader_epoch,
                log_end_offset: asked.fetch_offset,
                log_start_offset: asked.log_start_offset,
                leader_end: end,
            };
            if is_stuck {
                self.due(id, 100, 2_000, Task::Note(key, fetch));
            } else {
                self.follower_has_fetched(id, key, fetch)?;
            }
        }
        let view = match self.process(id)?.replicas.get_mut(&key) {
            Some(replica) => replica.partition.view(),
            None => return Ok(Err(KafkaError::NotLeaderOrFollower)),
        };
        let high_watermark = view.high_watermark_for(parts_at.map_or(asked.fetch_offset, |_| i64::MAX));
        let purged_end = view.purged_end().map(|end| if self.bug == Some(Bug::StaleFollowerAppends) { 0 } else { end });
        let mut report = view.compaction_report().filter(|_| self.bug != Some(Bug::StaleFollowerAppends));
        if let (Some(Bug::EveryGapSuspected), Some(report)) = (self.bug, &mut report) {
            report.purged_end = end;
        }
        let fetched = Fetched { records, high_watermark, log_start_offset, diverging: parts_at, purged_end };
        Ok(Ok((FetchedPartition { fetched, report, deleted_prefix: view.log.deleted_prefix, history }, end)))
    }

    /// A leader records a follower's position.
    pub fn follower_has_fetched(&mut self, id: i32, key: Key, mut fetch: FollowerFetch) -> Run {
        if !self.process(id)?.replicas.contains_key(&key) {
            return Ok(());
        }
        if self.bug == Some(Bug::FormerLifeCounts) {
            fetch.broker_epoch = -1;
        }
        self.with(id, key, |partition, now| Ok((partition.on_follower_fetch(fetch, now), ())))?;
        if self.bug != Some(Bug::JoinsBeforeEpochStart) {
            return Ok(());
        }
        let process = self.process(id)?;
        let Some(replica) = process.replicas.get_mut(&key) else { return Ok(()) };
        let (view, isr) = (replica.partition.view(), replica.partition.isr());
        let Some(known) = process.image.partition(key.0, key.1) else { return Ok(()) };
        let reached = fetch.log_end_offset;
        if view.is_leader
            && !isr.contains(&fetch.broker)
            && (view.log.high_watermark..view.leader_start_offset).contains(&reached)
        {
            let mut isr: Vec<(i32, i64)> = isr.iter().map(|id| (*id, -1)).collect();
            isr.push((fetch.broker, fetch.broker_epoch));
            let (leader_epoch, partition_epoch) = (view.leader_epoch, known.partition_epoch);
            process.proposals.insert(key, IsrProposal { leader_epoch, partition_epoch, isr });
            if !std::mem::replace(&mut process.is_proposing, true) {
                self.due(id, 0, 2, Task::Propose);
            }
        }
        Ok(())
    }

    pub fn tell_range(&mut self, id: i32, from: i32, token: u64, key: Key, epoch: i32) -> Run {
        let process = self.process(id)?;
        if !process.serves() {
            return Ok(());
        }
        let range = match process.replicas.get_mut(&key) {
            None => Err(KafkaError::NotLeaderOrFollower),
            Some(replica) => {
                let view = replica.partition.view();
                view.check_leader(epoch, true).map(|()| (view.log.log_start_offset, view.log.log_end_offset))
            }
        };
        self.reply(id, from, token, Reply::LogRange(range));
        Ok(())
    }

    // ---- in-sync replicas ----

    pub fn look_out(&mut self, id: i32) -> Run {
        self.due(id, LAG_MS / 2, 10, Task::LookOut);
        let leads = self.process(id)?.replicas.iter().filter(|(_, replica)| replica.partition.is_leader());
        for key in leads.map(|(key, _)| *key).collect::<Vec<Key>>() {
            self.with(id, key, |partition, now| {
                partition.maybe_shrink_isr(now);
                Ok((Vec::new(), ()))
            })?;
        }
        Ok(())
    }

    /// Sends the leaders' ISR proposals, one request at a time.
    pub fn propose(&mut self, id: i32) -> Run {
        let until = self.now + 1_000;
        let process = self.process(id)?;
        let proposals = std::mem::take(&mut process.proposals);
        process.is_proposing = !proposals.is_empty();
        if proposals.is_empty() {
            return Ok(());
        }
        let asked = proposals.iter().map(|((topic_id, partition), proposal)| AlterPartitionData {
            topic_id: *topic_id,
            partition: *partition,
            leader_epoch: proposal.leader_epoch,
            new_isr: proposal.isr.clone(),
            leader_recovery_state: 0,
            partition_epoch: proposal.partition_epoch,
        });
        let request = Request::AlterPartition(AlterPartition {
            broker_id: id,
            broker_epoch: process.epoch,
            partitions: asked.collect(),
        });
        self.try_asking(id, Ask { wish: Wish::Isr(proposals), request, until })
    }

    pub fn isr_answered(
        &mut self,
        id: i32,
        proposals: BTreeMap<Key, IsrProposal>,
        result: Result<Response, ApiError>,
    ) -> Run {
        let mut answers: BTreeMap<Key, Result<AlteredPartition, KafkaError>> = BTreeMap::new();
        let failure = match result {
            Ok(Response::AlterPartition(results)) => {
                answers.extend(results.into_iter().map(|r| ((r.topic_id, r.partition), r.result)));
                KafkaError::UnknownServerError
            }
            Ok(_) => KafkaError::UnknownServerError,
            Err(error) => error.error,
        };
        let mut is_asked_again = false;
        for (key, proposal) in proposals {
            if !self.process(id)?.replicas.contains_key(&key) {
                continue;
            }
            let answer = answers.remove(&key).unwrap_or(Err(failure));
            match &answer {
                Ok(agreed) => {
                    self.note(id, || format!("has agreed on in-sync replicas {:?}", agreed.isr));
                    self.saw("in-sync replicas agreed");
                }
                Err(error) => {
                    self.note(id, || format!("has no agreement on {:?}: {}", proposal.isr, error.name()));
                    self.saw("in-sync replicas refused");
                }
            }
            let fate = self.with(id, key, |partition, now| {
                let (fate, done) = partition.on_isr_answered(&proposal, answer, now);
                Ok((done, fate))
            })?;
            if fate == ProposalFate::Again {
                self.process(id)?.proposals.insert(key, proposal);
                is_asked_again = true;
            }
        }
        self.process(id)?.is_proposing = true;
        self.due(id, if is_asked_again { PROPOSE_AGAIN_MS } else { 0 }, 2, Task::Propose);
        Ok(())
    }
}

/// Plans a leader's read for a follower. Bytes that the follower has been sent before are checked again first.
pub fn plan_for_follower(
    log: &LogSnapshot,
    follower: i32,
    offset: i64,
    bytes_max: u32,
    bug: Option<Bug>,
) -> Result<FetchPlan, ReadError> {
    let read = || log.read(offset, bytes_max, log.log_end_offset, true);
    let plan = read()?;
    if bug == Some(Bug::ResentUnchecked) || log.may_send(follower, offset, &plan) {
        return Ok(plan);
    }
    log.check_read(offset, bytes_max, log.log_end_offset, false)?;
    read()
}

/// The error that is returned for a failed append.
pub fn code_of(failure: AppendFailure) -> Run<KafkaError> {
    match failure {
        AppendFailure::NotLeader => Ok(KafkaError::NotLeaderOrFollower),
        AppendFailure::NotEnoughReplicas { .. } => Ok(KafkaError::NotEnoughReplicas),
        AppendFailure::Log(AppendError::OutOfOrderSequence(_)) => Ok(KafkaError::OutOfOrderSequenceNumber),
        AppendFailure::Log(AppendError::InvalidProducerEpoch(_)) => Ok(KafkaError::InvalidProducerEpoch),
        AppendFailure::Log(AppendError::InvalidTxnState(_)) => Ok(KafkaError::InvalidTxnState),
        AppendFailure::Log(AppendError::TransactionCoordinatorFenced(_)) => {
            Ok(KafkaError::TransactionCoordinatorFenced)
        }
        AppendFailure::Log(AppendError::Storage(error)) => Err(error.into()),
        AppendFailure::Log(error) => Err(Stop::Violation(format!("an append fails: {error}"))),
    }
}
