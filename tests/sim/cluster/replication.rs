//! Partition data goes from leaders to followers: how a leader responds (`handlers::fetch`), and how in-sync
//! replicas are agreed on (`replica::isr`). `follower` has the other side.

mod follower;

use super::bugs::Bug;
use super::network::{Ask, FetchedPartition, FollowerRequest, Key, Reply, Wish};
use super::world::{CLIENTS, Task, World};
use super::{LAG_MS, Run, Stop};
use crate::model::{Promise, key_of};
use crate::node::Wait;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::requests::*;
use ottla_replication::partition::fetcher::Delays;
use ottla_replication::partition::report::LogReport;
use ottla_replication::partition::{
    Acks, AppendFailure, AppendResult, FetchPosition, Fetched, FollowerFetch, IsrProposal, Partition, PartitionAppend,
    ProposalFate, ReadBound,
};
use ottla_storage::log::cleaner::Cleaning;
use ottla_storage::log::{
    AppendBatch, AppendError, AppendOrigin, CompactionReport, FetchPlan, LogEffect, LogSnapshot, ReadError, Scrub,
    ScrubScope, TxnCheck,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long a fetch may wait at a leader.
const FETCH_WAIT_MS: u64 = 200;
/// `replica.fetch.backoff.ms`.
const BACKOFF_MS_MAX: u64 = 160;
/// The backoff before an ISR proposal is sent again.
const PROPOSE_AGAIN_MS: u64 = 50;

/// Identifies the request that waits for an append.
#[derive(Clone, Copy, Debug)]
pub(super) struct Token {
    /// The caller, and the call to respond to.
    pub to: i32,
    pub call: u64,
    pub payload: u64,
    pub promise: Promise,
}

impl Token {
    /// The token of a coordinator's append, which waits only for the leader's own write.
    pub(super) const COORDINATOR: Token = Token { to: CLIENTS, call: u64::MAX, payload: 0, promise: Promise::Leader };

    pub(super) fn is_coordinators(&self) -> bool {
        self.call == Token::COORDINATOR.call
    }
}

/// One replica, and what the checks remember of it.
#[derive(Debug)]
pub(super) struct Replica {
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
    pub(super) fn new(name: (String, i32), directory: usize, partition: Partition<Token, Wait>) -> Replica {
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
pub(super) struct Fetcher {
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
pub(super) struct Parked {
    from: i32,
    request: FollowerRequest,
    until: u64,
    wait: Wait,
}

type Done = Vec<(Token, AppendResult)>;

impl World {
    // ---- partitions ----

    /// Runs an operation on a partition, carries out its effects, and checks the invariants.
    pub(super) fn with<R>(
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
                let _ = replica.partition.on_isr_response(&proposal, Err(KafkaError::OperationNotAttempted), now);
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
            self.due(id, 0, 1, Task::Respond(token));
        }
        self.respond_to_producers(id, key, done)?;
        self.coordinator_advances(id, key)?;
        Ok(result)
    }

    // ---- producers ----

    pub(super) fn take_batch(&mut self, id: i32, token: u64, key: Key, batch: &Bytes, acks: Acks) -> Run {
        let is_early = self.bug == Some(Bug::AckBeforeReplication);
        if !self.process(id)?.serves() {
            // The broker does not accept connections yet.
            return Ok(());
        }
        if let Some(error) = self.rejection_without_progress(id, key, acks) {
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

    pub(super) fn append(&mut self, id: i32, key: Key, work: PartitionAppend<Token>) -> Run {
        let process = self.process(id)?;
        let rejection = match process.replicas.get(&key).map(|replica| replica.directory) {
            None => Some(KafkaError::NotLeaderOrFollower),
            Some(directory) => process.is_full(directory).then_some(KafkaError::KafkaStorageError),
        };
        if let Some(error) = rejection {
            self.reply(id, work.token.to, work.token.call, Reply::Produced(Err(error)));
            return Ok(());
        }
        self.with(id, key, |partition, now| Ok((partition.append(vec![work], now), ())))
    }

    pub(super) fn respond_to_producers(&mut self, id: i32, key: Key, done: Done) -> Run {
        for (token, result) in done {
            let response = match result {
                Ok(info) => {
                    if token.promise == Promise::All {
                        self.check_promise(id, key, &info, token.payload)?;
                    }
                    Ok(info)
                }
                Err(AppendFailure::Log(AppendError::Storage(error))) => {
                    self.unless_rejected(id, key, Err::<(), _>(error.into()))?;
                    Err(KafkaError::KafkaStorageError)
                }
                Err(failure) => Err(code_of(failure)?),
            };
            self.reply(id, token.to, token.call, Reply::Produced(response));
        }
        Ok(())
    }

    // ---- leaders ----

    pub(super) fn serve_follower(&mut self, id: i32, from: i32, token: u64, request: FollowerRequest) -> Run {
        let until = self.now + FETCH_WAIT_MS;
        if self.process(id)?.serves() {
            self.apply_reported_deletions(id, &request)?;
            self.process(id)?.parked.insert(token, Parked { from, request, until, wait: Wait::default() });
            self.look_at_parked(id, token)?;
            if self.process(id)?.parked.contains_key(&token) {
                self.due(id, FETCH_WAIT_MS, 1, Task::Respond(token));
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
                self.unless_rejected(id, key, applied)?;
            }
        }
        Ok(())
    }

    /// Reads for a follower, and responds unless there is nothing yet.
    pub(super) fn look_at_parked(&mut self, id: i32, token: u64) -> Run {
        let now = self.now;
        let Some(mut parked) = self.process(id)?.parked.remove(&token) else { return Ok(()) };
        let (mut responses, mut seen) = (Vec::new(), Vec::new());
        let mut bytes_left = parked.request.bytes_max;
        let mut is_ready = now >= parked.until;
        // Occasionally the read blocks on the disk until the follower's request has timed out.
        let is_stuck = self.goes_wrong(300);
        for (key, asked) in &parked.request.positions {
            let response = self.read_for_follower(id, &parked.request, *key, asked, bytes_left, is_stuck)?;
            let response = response.map(|(response, end)| {
                seen.push((*key, end));
                bytes_left = bytes_left.saturating_sub(response.fetched.records.len() as u32);
                is_ready |= !response.fetched.records.is_empty() || response.fetched.diverging.is_some();
                response
            });
            is_ready |= response.is_err();
            responses.push((*key, response));
        }
        if is_stuck {
            self.saw("leader stuck in a read");
            return Ok(());
        }
        if is_ready {
            self.reply(id, parked.from, token, Reply::Fetched(responses));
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
            self.due(id, 0, 1, Task::Respond(token));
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
                    let read = self.unless_corrupt(id, key, Err::<(), _>(error));
                    self.unless_rejected(id, key, read)?;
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
        let compaction = view.compaction_report().map(|report| match self.bug {
            Some(Bug::StaleFollowerAppends) => CompactionReport::unknown_below(0, asked.leader_epoch),
            Some(Bug::EveryGapSuspected) => CompactionReport { purged_end: end, ..report },
            _ => report,
        });
        let fetched = Fetched { records, high_watermark, log_start_offset, diverging: parts_at, compaction };
        Ok(Ok((FetchedPartition { fetched, deleted_prefix: view.log.deleted_prefix, history }, end)))
    }

    /// A leader records a follower's position.
    pub(super) fn follower_has_fetched(&mut self, id: i32, key: Key, mut fetch: FollowerFetch) -> Run {
        if !self.process(id)?.replicas.contains_key(&key) {
            return Ok(());
        }
        if self.bug == Some(Bug::FormerLifeCounts) {
            fetch.broker_epoch = -1;
        }
        let forgets_removal = self.bug == Some(Bug::RemovedFollowerAwaited);
        self.with(id, key, |partition, now| {
            if forgets_removal {
                partition.forget_isr_removal(fetch.broker);
            }
            Ok((partition.on_follower_fetch(fetch, now), ()))
        })?;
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

    pub(super) fn return_range(&mut self, id: i32, from: i32, token: u64, key: Key, epoch: i32) -> Run {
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

    pub(super) fn look_out(&mut self, id: i32) -> Run {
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
    pub(super) fn propose(&mut self, id: i32) -> Run {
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

    pub(super) fn on_isr_response(
        &mut self,
        id: i32,
        proposals: BTreeMap<Key, IsrProposal>,
        result: Result<Response, ApiError>,
    ) -> Run {
        let mut responses: BTreeMap<Key, Result<AlteredPartition, KafkaError>> = BTreeMap::new();
        let failure = match result {
            Ok(Response::AlterPartition(results)) => {
                responses.extend(results.into_iter().map(|r| ((r.topic_id, r.partition), r.result)));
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
            let response = responses.remove(&key).unwrap_or(Err(failure));
            match &response {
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
                let (fate, done) = partition.on_isr_response(&proposal, response, now);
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
pub(super) fn plan_for_follower(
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
pub(super) fn code_of(failure: AppendFailure) -> Run<KafkaError> {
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
