//! What a follower's fetcher does (`replica::fetchers`): it fetches, applies responses, truncates and backs off.

use super::{BACKOFF_MS_MAX, FETCH_WAIT_MS, Replica, Token};
use crate::cluster::bugs::Bug;
use crate::cluster::network::{Ask, Call, FetchedPartition, FollowerRequest, Key, Purpose, Reply, Wish};
use crate::cluster::quorum::FOR_EVER_MS;
use crate::cluster::world::{Task, World};
use crate::cluster::{Load, Run};
use crate::node::{Wait, begin_truncation};
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::*;
use ottla_replication::partition::fetcher::{Obstacle, Remedy, RemoteRecords, next_backoff_ms};
use ottla_replication::partition::{FetchPosition, Follow, FollowError, Partition};
use std::collections::BTreeSet;

/// How long a follower waits for a response, in addition to `FETCH_WAIT_MS`.
const RESPONSE_TIMEOUT_MS: u64 = 200;

impl World {
    /// Starts fetching a partition from the leader that new metadata names.
    pub(crate) fn follows_from_now_on(&mut self, id: i32, key: Key, leader: i32) -> Run {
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

    pub(crate) fn fetch(&mut self, id: i32, leader: i32) -> Run {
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
        let timeout = FETCH_WAIT_MS + RESPONSE_TIMEOUT_MS;
        let token = self.call(id, leader, Call::Fetch(request), Purpose::Fetch(leader), timeout);
        self.process(id)?.fetchers.entry(leader).or_default().call = Some(token);
        Ok(())
    }

    pub(crate) fn fetched(&mut self, id: i32, leader: i32, token: u64, reply: Reply) -> Run {
        let is_slow = self.machine(id).is_slow;
        let fetcher = self.process(id)?.fetchers.entry(leader).or_default();
        if fetcher.call != Some(token) {
            return Ok(());
        }
        fetcher.call = None;
        match reply {
            Reply::Fetched(partitions) => {
                fetcher.backoff = 0;
                for (key, response) in partitions {
                    self.take_over(id, leader, key, response)?;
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

    fn take_over(&mut self, id: i32, leader: i32, key: Key, response: Result<FetchedPartition, KafkaError>) -> Run {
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
        let FetchedPartition { fetched, deleted_prefix, history } = match response {
            Ok(response) => response,
            Err(error) if Remedy::of(error, &asked, RemoteRecords::None) == Remedy::AskLogRange => {
                let (epoch, waits) = (asked.leader_epoch, bug == Some(Bug::WaitsForSilentLeader));
                self.leave_out(id, leader, key)?;
                let timeout_ms = if waits { FOR_EVER_MS } else { RESPONSE_TIMEOUT_MS };
                let purpose = Purpose::LogRange(leader, key, asked);
                let token = self.call(id, leader, Call::LogRange(key, epoch), purpose, timeout_ms);
                self.process(id)?.fetchers.entry(leader).or_default().call = waits.then_some(token);
                return Ok(());
            }
            Err(error) if Remedy::of(error, &asked, RemoteRecords::None) == Remedy::SkipCorruption => {
                // The response has the offset at which the leader's log continues.
                let replica = self.machine(leader).process.as_mut().and_then(|process| process.replicas.get_mut(&key));
                let view = replica.map(|it| it.partition.view()).filter(|view| view.leader_epoch == asked.leader_epoch);
                let end = view.and_then(|view| view.log.lost_from(asked.fetch_offset));
                let follow =
                    self.following(id, leader, key, |partition, now| partition.on_leader_corrupt(&asked, end, now))?;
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
            let follow = partition.on_fetched(&asked, &fetched, now)?;
            if let Some(prefix) = deleted_prefix {
                partition.log_mut().record_deleted_prefix(prefix);
            }
            // A follower rejects mismatching batches the first time, which would hide the planted bug, so they are
            // delivered again.
            match partition.fetch_position().filter(|it| it.is_confirming) {
                Some(again) if is_late && bug == Some(Bug::LateAnswersTaken) => {
                    partition.on_fetched(&again, &fetched, now)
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
            return self.wait_after_response(id, key, &asked);
        }
        self.process(id)?.fetchers.entry(leader).or_default().delays.forget(key);
        Ok(())
    }

    /// Backs off a replica that made no progress with the leader's response.
    fn wait_after_response(&mut self, id: i32, key: Key, asked: &FetchPosition) -> Run {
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
            self.unless_rejected(id, key, followed)?.flatten()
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
            Follow::Wait => return self.wait_after_response(id, key, asked),
            Follow::Repair => return self.repair(id, key, asked),
            Follow::Truncate(offset) => offset,
        };
        self.note(id, || format!("truncates to {offset}"));
        self.saw("follower truncated");
        let known = self.machine(id).replica(key).map(|replica| (replica.name.clone(), replica.directory));
        let Some((name, directory)) = known else { return Ok(()) };
        let disk = self.machine(id).disk.clone();
        let truncation = begin_truncation(&mut self.process(id)?.logs, &disk, directory, &name, offset);
        let Some(truncation) = self.unless_rejected(id, key, truncation)? else {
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
        let cut = self.unless_rejected(id, key, cut)?;
        if cut.is_none() {
            // A log that could not be truncated is reopened.
            let unsynced = BTreeSet::from([name]);
            let errors = self.process(id)?.logs.end_truncation(&disk, truncation, &unsynced);
            return self.all_rejected(id, errors);
        }
        self.check_nothing_aside(id, key)?;
        self.maybe_crash_soon(id, 5);
        let synced = self.with(id, key, |partition, _| {
            partition.log_mut().sync_truncation()?;
            Ok((Vec::new(), ()))
        });
        let synced = self.unless_rejected(id, key, synced)?;
        let unsynced = if synced.is_some() { BTreeSet::new() } else { BTreeSet::from([name]) };
        let errors = self.process(id)?.logs.end_truncation(&disk, truncation, &unsynced);
        self.all_rejected(id, errors)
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
        if self.unless_rejected(id, key, repaired)? != Some(true) {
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

    pub(crate) fn on_range_response(
        &mut self,
        id: i32,
        leader: i32,
        key: Key,
        asked: &FetchPosition,
        reply: Reply,
    ) -> Run {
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
}
