//! One task that fetches from one leader (`ReplicaFetcherThread`). It runs on the data runtime, and holds one connection
//! and one fetch session. `ottla_replication::partition` decides how a follower handles a response and when it fetches again.
//!
//! Invariants
//! - A log's checkpointed offsets are lowered before it is truncated.
//! - A fetcher does not wait for a log to be truncated or restarted, and sends no request for a single replica.
//! - A throttled, lagging replica is omitted from fetches only while the quota is exceeded.
//! - A fetch that waits at the leader does not delay a newly added replica. It is abandoned, and the session continues
//!   on a new connection. The first fetch there neither waits nor is abandoned, so replication makes progress however
//!   often replicas are added.

use super::abandoned::AbandonedFetches;
use super::disk_work::{DiskWork, Finished, Restart};
use super::{Fetchers, Wanted};
use crate::errors::error_of;
use crate::peers::deleted_prefixes;
use crate::peers::fetch::{self, RangeOf, Session};
use crate::peers::fetched::{self, FetchedPartition};
use crate::peers::spare_buffer::SpareBuffer;
use crate::quorum::failure_detection;
use crate::replica::blocking::off_worker;
use crate::replica::{Key, Replica};
use bytes::{Bytes, BytesMut};
use ottla_base::errors::KafkaError;
use ottla_client::connection::Connection;
use ottla_metadata::registration::{BrokerRegistration, Endpoint};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_replication::partition::fetcher::{Delays, Obstacle, Remedy, RemoteRecords, next_backoff_ms};
use ottla_replication::partition::{FetchPosition, Fetched, Follow, FollowError};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long a follower waits for a sync before it requests the sync again.
const FLUSH_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How long a pending fetch may continue after a replica was added that it does not include.
const GRACE: Duration = Duration::from_millis(2);
/// How long a new leader may normally take to learn of its election. Later errors have another cause.
const LEADER_CHANGE_MS: u64 = 100;

/// Fetches from one leader. Ends when it is replaced, or with its runtime; an idle one sleeps.
pub(super) struct Fetcher {
    shared: Arc<Fetchers>,
    leader: i32,
    wanted: Arc<Wanted>,
    replicas: BTreeMap<Key, Arc<Replica>>,
    positions: BTreeMap<Key, FetchPosition>,
    /// The zero point of the times in `delays`.
    origin: Instant,
    delays: Delays<Key>,
    /// The replicas that were missing committed records at the leader's last response, or have had no response yet.
    behind: BTreeSet<Key>,
    /// The replicas whose leader may not know what DeleteRecords has removed. Their next fetch reports it.
    unreported: BTreeSet<Key>,
    session: Session,
    disk_work: DiskWork,
    abandoned: AbandonedFetches,
    /// The backoff if the current attempt fails.
    backoff_ms: u64,
    /// Whether all replicas keep failing on this connection. A stale DNS record may have led it to another broker.
    should_reconnect: bool,
}

impl Fetcher {
    pub(super) fn new(shared: &Arc<Fetchers>, leader: i32, wanted: &Arc<Wanted>) -> Fetcher {
        let (fetchers, receiver) = (Arc::clone(shared), Arc::clone(wanted));
        let report = Arc::new(move |finished| fetchers.on_finished(&receiver, finished));
        Fetcher {
            shared: Arc::clone(shared),
            leader,
            wanted: Arc::clone(wanted),
            replicas: BTreeMap::new(),
            positions: BTreeMap::new(),
            origin: Instant::now(),
            delays: Delays::new(shared.backoff_ms_max),
            behind: BTreeSet::new(),
            unreported: BTreeSet::new(),
            session: Session::default(),
            disk_work: DiskWork::new(Arc::clone(&shared.replicas), report),
            abandoned: AbandonedFetches::default(),
            backoff_ms: 0,
            should_reconnect: false,
        }
    }

    pub(super) async fn run(mut self) {
        let mut share = None;
        while !self.wanted.is_replaced.load(Ordering::Acquire) {
            self.take_changes();
            if self.replicas.is_empty() {
                self.abandoned.restart(&mut self.session);
                share = None;
                self.wanted.has_changed().await;
                continue;
            }
            share.get_or_insert_with(|| self.shared.replicas.fetch_budget.fetchers.add(1));
            // Replicas are assigned before their image is published, so only the latest one has their leader's address.
            let leader = self.shared.metadata.latest().broker(self.leader).cloned();
            match self.connect(leader.as_deref()).await {
                Ok((connection, endpoint)) => match self.fetch_on(Box::new(connection), &endpoint).await {
                    Ok(()) => continue,
                    Err(error) => {
                        tracing::info!(target: "kafka.server.ReplicaFetcherThread", "[ReplicaFetcher replicaId={}, leaderId={}] The connection to the leader was closed: {error}", self.shared.node_id, self.leader);
                    }
                },
                Err(error) => {
                    tracing::info!(target: "kafka.server.ReplicaFetcherThread", "[ReplicaFetcher replicaId={}, leaderId={}] Cannot connect to the leader: {error}", self.shared.node_id, self.leader);
                    if let Some(leader) = &leader {
                        failure_detection::report_refusal(leader, &error, &self.shared.controller).await;
                    }
                }
            }
            self.abandoned.restart(&mut self.session);
            let _ = time::timeout(Duration::from_millis(self.backoff_ms), self.wanted.has_changed()).await;
            self.backoff_ms = next_backoff_ms(self.backoff_ms, self.shared.backoff_ms_max);
        }
    }

    async fn connect(&self, leader: Option<&BrokerRegistration>) -> io::Result<(Connection, Endpoint)> {
        let endpoint = leader.and_then(|broker| broker.listeners.get(&self.shared.listener));
        let endpoint = endpoint.ok_or_else(|| io::Error::other("the leader's address is not known"))?;
        let client_id = format!("broker-{}-fetcher-0", self.shared.node_id);
        let Fetchers { dialer, socket_timeout, .. } = &*self.shared;
        Ok((dialer.open(&endpoint.host, endpoint.port, &client_id, *socket_timeout).await?, endpoint.clone()))
    }

    fn take_changes(&mut self) {
        let changes = std::mem::take(&mut *self.wanted.changes.lock());
        for (key, replica) in changes {
            self.delays.forget(key);
            match replica {
                Some(replica) => {
                    self.replicas.insert(key, replica);
                    self.unreported.insert(key);
                    self.behind.insert(key);
                    self.refresh_position(key);
                }
                None => {
                    self.replicas.remove(&key);
                    self.unreported.remove(&key);
                    self.behind.remove(&key);
                    self.place(key, None);
                }
            }
        }
        let finished = std::mem::take(&mut *self.wanted.finished.lock());
        for Finished { replica, asked, follow, cause } in finished {
            let key = (replica.topic_id, replica.index);
            self.disk_work.release(key);
            match self.replicas.get(&key) {
                Some(current) if Arc::ptr_eq(current, &replica) => self.act(replica, asked, follow, cause),
                _ => self.refresh_position(key),
            }
        }
        self.disk_work.start();
    }

    /// Reads a replica's current fetch position.
    fn refresh_position(&mut self, key: Key) {
        if self.disk_work.is_busy(key) {
            return;
        }
        if self.replicas.get(&key).is_some_and(|replica| replica.awaits_confirmation()) {
            // A repair needs the leader to confirm the log's end, but an incremental fetch omits unchanged partitions.
            self.session.restart();
        }
        if let Some(replica) = self.replicas.get(&key)
            && replica.flushing().is_some()
        {
            // The unflushed records came from an earlier leader, or were written before a restart.
            replica.request_flush();
            self.delays.put_off(key, self.now_ms());
        }
        let position = self.replicas.get(&key).and_then(|replica| replica.fetch_position());
        let is_left_out = self.delays.is_left_out(key, self.now_ms());
        self.place(key, position.filter(|position| position.leader == self.leader && !is_left_out));
    }

    /// Sets a replica's next fetch position. `None` omits the replica from fetches.
    fn place(&mut self, key: Key, position: Option<FetchPosition>) {
        match position {
            Some(position) => self.positions.insert(key, position),
            None => self.positions.remove(&key),
        };
        self.session.touch(key);
    }

    /// Resumes the replicas whose backoff has ended, and returns when the next backoff ends. A pending fetch is
    /// abandoned at that time, so a replica that is rejected repeatedly is not considered.
    fn readmit(&mut self) -> Option<Instant> {
        let now_ms = self.now_ms();
        let over: Vec<Key> = self.delays.over(now_ms).filter(|key| !self.positions.contains_key(key)).collect();
        over.into_iter().for_each(|key| self.refresh_position(key));
        let directories = self.shared.replicas.directories();
        // The flags come first, because the list is behind a lock that all fetchers share.
        if directories.any_short_of_space() || directories.any_hung() || directories.metadata_waits() {
            let stalled = directories.stalled_ids();
            // Stop fetching replicas on stalled or full disks, so that they do not count as caught up even if their
            // partitions are idle.
            let is_stalled = |key: &&Key| {
                self.replicas
                    .get(key)
                    .is_some_and(|r| stalled.contains(&r.directory()) || directories.is_short_of_space_for(r))
            };
            let waiting: Vec<Key> = self.positions.keys().filter(is_stalled).copied().collect();
            waiting.into_iter().for_each(|key| self.delay(key, KafkaError::KafkaStorageError));
        }
        self.delays.next_end_ms(now_ms, LEADER_CHANGE_MS).map(|ms| self.origin + Duration::from_millis(ms))
    }

    /// Returns the positions that may be fetched now, or `None` if all may (`shouldFollowerThrottle`).
    fn unthrottled(&self) -> Option<BTreeMap<Key, FetchPosition>> {
        let throttle = &self.shared.replicas.throttles().follower;
        if self.behind.is_empty() || !throttle.is_exceeded() {
            return None;
        }
        let waits = |key: &Key| self.behind.contains(key) && self.replicas.get(key).is_some_and(|r| throttle.covers(r));
        Some(self.positions.iter().filter(|(key, _)| !waits(key)).map(|(key, position)| (*key, *position)).collect())
    }

    async fn fetch_on(&mut self, mut connection: Box<Connection>, endpoint: &Endpoint) -> io::Result<()> {
        self.should_reconnect = false;
        let mut is_first = true;
        let spare = SpareBuffer::default();
        let backoff_max = Duration::from_millis(self.shared.backoff_ms_max);
        loop {
            self.take_changes();
            if !self.shared.metadata.has_endpoint(self.leader, &self.shared.listener, endpoint) {
                return Err(io::Error::other("the leader's address has changed"));
            }
            if self.should_reconnect {
                return Err(io::Error::other("no partition makes progress on it"));
            }
            let next = self.readmit();
            if self.positions.is_empty() {
                let wake = self.wanted.has_changed();
                if self.replicas.is_empty() {
                    return Ok(());
                }
                let at = next.unwrap_or_else(|| Instant::now() + backoff_max);
                let _ = time::timeout_at(at, wake).await;
                continue;
            }
            let unthrottled = self.unthrottled();
            if unthrottled.as_ref().is_some_and(BTreeMap::is_empty) {
                let _ = time::timeout(backoff_max, self.wanted.has_changed()).await;
                continue;
            }
            let fetched = self.fetch_once(connection, unthrottled, next, is_first, &spare).await?;
            let Some((kept, body)) = fetched else { return Ok(()) };
            let response = fetched::Response::decode(&body).map_err(io::Error::other)?;
            // An idle follower keeps no buffer.
            let body = response.partitions.iter().any(|it| !it.records.is_empty()).then_some(body);
            connection = kept;
            is_first = false;
            self.backoff_ms = 0;
            self.apply(&mut connection, response).await?;
            if let Some(body) = body {
                spare.keep(body, self.shared.replicas.fetch_budget.response_bytes());
            }
        }
    }

    async fn apply(&mut self, connection: &mut Connection, response: fetched::Response) -> io::Result<()> {
        if self.session.on_response(&response) {
            // A replica records only what lies below its log start offset, which the response may raise. The first
            // call serves the replicas that the response makes busy.
            self.record_deletions(&response.deletions);
            self.take_over(connection, response.partitions).await?;
            self.record_deletions(&response.deletions);
        }
        Ok(())
    }

    /// Sends one fetch. Returns `None` if it is still waiting at the leader when a replica is added, or when one is due
    /// for a retry at `next`. The connection cannot be reused in that case.
    async fn fetch_once(
        &mut self,
        connection: Box<Connection>,
        unthrottled: Option<BTreeMap<Key, FetchPosition>>,
        next: Option<Instant>,
        is_first: bool,
        spare: &SpareBuffer,
    ) -> io::Result<Option<(Box<Connection>, Bytes)>> {
        self.abandoned.check(&mut self.session);
        let own = (self.shared.node_id, self.shared.controller.broker_epoch());
        let deletions = self.take_unreported_deletions();
        let positions = unthrottled.as_ref().unwrap_or(&self.positions);
        let mut limits = self.shared.limits.lowered_to(self.shared.replicas.fetch_budget.response_bytes());
        if is_first {
            limits.wait_ms_max = 0;
        }
        // A throttle omits replicas and restores them later, without marking them as changed.
        if unthrottled.is_some() {
            self.session.touch_all();
        }
        let mut request = self.session.request(positions, own, limits);
        if unthrottled.is_some() {
            self.session.touch_all();
        }
        if let Some(deletions) = deletions {
            request.unknown_tagged_fields.insert(deleted_prefixes::TAG.cast_signed(), deletions);
        }
        let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
        let limit = wait + self.shared.socket_timeout;
        let mut fetching = fetched::fetch_partitions(connection, &request, limit, spare)?;
        tokio::select! {
            biased;
            response = &mut fetching => return Ok(Some(response?)),
            () = self.wanted.has_changed(), if !is_first => {}
            () = time::at(next), if !is_first => {}
        }
        if let Ok(response) = time::timeout(GRACE, &mut fetching).await {
            return response.map(Some);
        }
        self.abandoned
            .add(&mut self.session, async { fetched::Response::decode(&fetching.await?.1).map_err(io::Error::other) });
        Ok(None)
    }

    /// Returns the [`deleted_prefixes`] field for the next request, if it needs one.
    fn take_unreported_deletions(&mut self) -> Option<Bytes> {
        let mut value = BytesMut::new();
        for key in self.unreported.extract_if(.., |key| self.positions.contains_key(key)) {
            if let Some(prefix) = self.replicas.get(&key).and_then(|replica| replica.view().log.deleted_prefix) {
                deleted_prefixes::put(&mut value, key, prefix);
                // The leader accepts the report only together with the current leader epoch.
                self.session.resend(key);
            }
        }
        (!value.is_empty()).then(|| value.freeze())
    }

    /// Stores the new entries of a response's [`deleted_prefixes`] field.
    fn record_deletions(&self, value: &[u8]) {
        for (key, prefix) in deleted_prefixes::entries(value).filter(|(key, _)| !self.disk_work.is_busy(*key)) {
            let Some(replica) = self.replicas.get(&key) else { continue };
            let log = &replica.view().log;
            if prefix.up_to(log.log_start_offset).extends(log.deleted_prefix) {
                replica.with_partition(|partition, _| partition.log_mut().record_deleted_prefix(prefix));
            }
        }
    }

    async fn take_over(&mut self, connection: &mut Connection, partitions: Vec<FetchedPartition>) -> io::Result<()> {
        let _used =
            self.shared.replicas.fetch_budget.used_bytes.add(partitions.iter().map(|it| it.records.len()).sum());
        let mut out_of_range = Vec::new();
        for partition in partitions {
            let key = partition.key;
            let Some(asked) = self.positions.get(&key).copied() else { continue };
            let Some(replica) = self.replicas.get(&key).cloned() else { continue };
            // This includes errors, whose offset is −1: a broker that did not lead yet has ignored the report.
            if partition.log_start_offset.max(0) < asked.log_start_offset {
                self.unreported.insert(key);
            }
            let high_watermark = partition.high_watermark;
            let has_records = !partition.records.is_empty();
            let error = error_of(partition.error);
            let follow = match error {
                KafkaError::None => {
                    let throttle = &self.shared.replicas.throttles().follower;
                    if throttle.covers(&replica) {
                        throttle.record(partition.records.len());
                    }
                    let fetched = Fetched {
                        records: partition.records,
                        high_watermark: partition.high_watermark,
                        log_start_offset: partition.log_start_offset,
                        diverging: partition.diverging,
                        compaction: partition.compaction,
                    };
                    self.shared.replicas.effects.metrics.replication_bytes_in.mark(fetched.records.len());
                    if fetched.may_restart_log(&asked) {
                        self.restart(replica, asked, Restart::InsideBatch(fetched));
                        continue;
                    }
                    let apply = || replica.on_fetched(&asked, &fetched);
                    // A follower that copies compacted records may have to sync its manifest first.
                    let is_behind = has_records && asked.fetch_offset < high_watermark;
                    if is_behind && (fetched.compaction.is_some() || replica.view().is_compacted) {
                        off_worker(apply)
                    } else {
                        apply()
                    }
                }
                error => match self.remedy(&replica, &asked, error) {
                    Remedy::AskLogRange => {
                        out_of_range.push((replica, asked));
                        continue;
                    }
                    // With this error, `diverging` says where the leader's log continues. Recording a loss takes a
                    // sync.
                    Remedy::SkipCorruption => off_worker(|| replica.on_leader_corrupt(&asked, partition.diverging)),
                    Remedy::StartAfterRemote => {
                        self.shared.remote.iter().for_each(|it| Arc::clone(it).begin(Arc::clone(&replica), asked));
                        Ok(Follow::Wait)
                    }
                    Remedy::Wait => Ok(Follow::Wait),
                },
            };
            match follow {
                Ok(Follow::On) => {
                    // Wait for the sync that `flush.messages` requires, as Kafka does inside the append.
                    while let Some(flushed) = replica.flushing() {
                        if time::timeout(FLUSH_RETRY_INTERVAL, flushed).await.is_err() {
                            // No append may have requested this sync, for example if `flush.messages` was changed.
                            replica.request_flush();
                        }
                    }
                    let position = replica.fetch_position();
                    match Obstacle::after_news(&asked, position).filter(|_| has_records) {
                        Some(obstacle) => self.leave_out(key, obstacle),
                        None => {
                            self.delays.forget(key);
                            self.place(key, position.filter(|position| position.leader == self.leader));
                        }
                    }
                    if self.positions.get(&key).is_some_and(|position| position.fetch_offset >= high_watermark) {
                        self.behind.remove(&key);
                    } else {
                        self.behind.insert(key);
                    }
                }
                follow => self.act(replica, asked, follow, error),
            }
        }
        self.disk_work.start();
        if !out_of_range.is_empty() {
            self.ask_log_ranges(connection, out_of_range).await?;
        }
        Ok(())
    }

    /// Carries out a replica's next action, after a response or a job that should have moved it from `asked`.
    fn act(
        &mut self,
        replica: Arc<Replica>,
        asked: FetchPosition,
        follow: Result<Follow, FollowError>,
        cause: KafkaError,
    ) {
        let key = (replica.topic_id, replica.index);
        match follow {
            Ok(Follow::On) => match Obstacle::after_news(&asked, replica.fetch_position()) {
                Some(obstacle) => self.leave_out(key, obstacle),
                None => self.refresh_position(key),
            },
            Ok(Follow::Wait) if cause == KafkaError::None => {
                self.leave_out(key, Obstacle::NoProgress(asked.fetch_offset))
            }
            Ok(Follow::Wait) => self.delay(key, cause),
            Ok(Follow::Repair) => {
                self.refresh_position(key);
                self.shared.runtime.spawn(boxed(Arc::clone(&self.shared).repair(replica, asked)));
            }
            Ok(Follow::Truncate(offset)) => {
                self.place(key, None);
                self.disk_work.truncate(replica, asked, offset);
            }
            Err(error) => {
                if matches!(error, FollowError::Append(_)) && error.storage().is_none() {
                    self.leave_out(key, Obstacle::NoProgress(asked.fetch_offset));
                } else {
                    self.delay(key, KafkaError::KafkaStorageError);
                }
                if self.delays.take_error(key, self.now_ms()) {
                    tracing::error!(
                        "Cannot apply the leader's fetch response to {}-{}: {error}. This replica falls behind and \
                         may leave the ISR. The fetch is retried unless the replica goes offline; if it keeps \
                         failing, check the disks of both brokers.",
                        replica.topic,
                        replica.index
                    );
                }
            }
        }
    }

    fn remedy(&self, replica: &Replica, asked: &FetchPosition, error: KafkaError) -> Remedy {
        let records = match self.shared.remote.as_ref().filter(|_| replica.settings().tiering.is_some()) {
            None => RemoteRecords::None,
            Some(remote) if remote.skips_tiered() => RemoteRecords::SkipAll,
            Some(_) => RemoteRecords::SkipMoved,
        };
        Remedy::of(error, asked, records)
    }

    /// Handles OFFSET_OUT_OF_RANGE for all replicas of one response together.
    async fn ask_log_ranges(
        &mut self,
        connection: &mut Connection,
        replicas: Vec<(Arc<Replica>, FetchPosition)>,
    ) -> io::Result<()> {
        let partitions = Vec::from_iter(replicas.iter().map(|(replica, asked)| RangeOf {
            topic: &replica.topic,
            index: replica.index,
            leader_epoch: asked.leader_epoch,
        }));
        let ranges =
            fetch::log_ranges(connection, self.shared.node_id, &partitions, self.shared.socket_timeout).await?;
        for ((replica, asked), range) in replicas.into_iter().zip(ranges) {
            match range {
                Ok((start, end)) => self.restart(replica, asked, Restart::OutOfRange { start, end }),
                Err(error) => self.delay((replica.topic_id, replica.index), error),
            }
        }
        self.disk_work.start();
        Ok(())
    }

    fn restart(&mut self, replica: Arc<Replica>, asked: FetchPosition, restart: Restart) {
        let key = (replica.topic_id, replica.index);
        self.place(key, None);
        match restart {
            // The records are fetched again when the disk has caught up.
            Restart::InsideBatch(..) if !self.disk_work.takes_records() => self.delays.put_off(key, self.now_ms()),
            restart => self.disk_work.restart(replica, asked, restart),
        }
    }

    fn delay(&mut self, key: Key, error: KafkaError) {
        self.leave_out(key, Obstacle::Error(error));
    }

    fn leave_out(&mut self, key: Key, obstacle: Obstacle) {
        tracing::debug!(target: "kafka.server.ReplicaFetcherThread", "[ReplicaFetcher replicaId={}, leaderId={}] {}-{} was rejected: {obstacle}", self.shared.node_id, self.leader, key.0, key.1);
        let now_ms = self.now_ms();
        if self.delays.take_warning(key, now_ms)
            && let Some(replica) = self.replicas.get(&key)
        {
            self.should_reconnect = self.delays.count() >= self.replicas.len();
            tracing::warn!(
                target: "kafka.server.ReplicaFetcherThread",
                "[ReplicaFetcher replicaId={}, leaderId={}] {}-{} is not replicated because of {obstacle} (delayed \
                 partitions: {}). This replica falls behind and may leave the ISR. The fetch is retried; if it keeps \
                 failing, look for the cause in the logs of both brokers.",
                self.shared.node_id,
                self.leader,
                replica.topic,
                key.1,
                self.delays.count()
            );
        }
        self.delays.put_off(key, now_ms);
        self.place(key, None);
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.origin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
