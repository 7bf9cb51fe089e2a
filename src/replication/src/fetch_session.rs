//! Incremental fetch sessions (KIP-227). The broker caches a fetcher's partitions, so that requests and responses
//! contain only the partitions that changed.
//!
//! Owner: the node's fetch service, which all connections share. Every call is short and synchronous. A Fetch has three
//! steps. First, [`FetchSessions::open`] applies the request to its session and returns the partitions to read, in
//! order. Second, the caller reads them, and may wait for data. Third, [`FetchSessions::finish`] takes the results and
//! returns the session id and the partitions to include in the response. The behaviour follows `FetchManager`,
//! `FetchContext`, `FetchSession` and `FetchSessionCacheShard` of Kafka 4.3.1.
//!
//! A partition that had nothing to read is *settled*: fetches skip it until its replica marks it as changed in the
//! session's [`Watch`]. The cost of a fetch therefore depends on the number of active partitions, not on the session's
//! size.
//!
//! Invariants
//! - A fetch locks only its own session and its own [`Watch`]. Shared locks are taken only to add or remove a session,
//!   or to move it to another connection.
//! - All partitions are read when the permissions or the reader have changed. Those without a [`Presence`] are also
//!   read at the first check after [`Reader::settled_ms`]. Neither wakes a delayed fetch.
//! - A partition that returned records goes to the end of its session, so that a small `max_bytes` starves none.
//! - A partition that returned an error is included again once the error has cleared.
//! - The number of sessions and their memory are bounded. A client that cannot get a session receives session id 0 and
//!   sends full fetches. Abandoned sessions are evicted before that happens.
//!
//! Differences from Kafka
//! - The memory of all sessions is bounded ([`FetchSessions::new`]), and abandoned sessions expire.
//! - A session whose connection has closed can be evicted at once.
//! - A follower's session has priority only if the follower is authorized.
//! - A session id outside the range of every shard gets FETCH_SESSION_ID_NOT_FOUND instead of an unexpected error.
//! - If a session is evicted while its fetch waits, the response includes all unsettled partitions, changed or not.
//!
//! The caller reads the partitions, applies quotas and encodes the response.

mod cache;
mod eviction;
mod session;
mod watch;

use crate::partition::ReadBound;
use crate::presence::Presence;
use cache::{CacheShard, Entry};
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_base::rng::Rng;
use ottla_base::sync::lock;
use session::Session;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

pub use watch::{Change, Slot, Watch};

/// Session id of a fetch without session.
pub(crate) const INVALID_SESSION_ID: i32 = 0;
/// The epoch of a fetch that requests a new session.
pub(crate) const INITIAL_EPOCH: i32 = 0;
/// The epoch of a sessionless fetch. If the fetch has a session id, that session is closed.
pub(crate) const FINAL_EPOCH: i32 = -1;

/// The memory of one partition in a session, including spare capacity and its entry among the replica's watchers.
pub const PARTITION_BYTES: usize = 384;

/// The number of cache shards, as in Kafka.
const SHARDS: i32 = 8;
/// Session ids per shard.
const SESSION_ID_RANGE: i32 = i32::MAX / SHARDS;
/// How long a session is safe from eviction by higher-priority sessions, and how long it must be idle before any new
/// session may evict it (`KafkaBroker.MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
const MIN_EVICTION_MS: u64 = 120_000;

/// First version of Fetch that names topics by id.
const TOPIC_IDS_VERSION: i16 = 13;

/// The epoch after `epoch`.
pub fn next_epoch(epoch: i32) -> i32 {
    match epoch {
        ..0 => FINAL_EPOCH,
        i32::MAX => 1,
        _ => epoch + 1,
    }
}

/// A partition in a fetch request. Equality compares the partition index and the topic id, or the name if there is no
/// id.
#[derive(Clone, Debug)]
pub struct FetchPartition {
    /// The topic id, which is zero below Fetch version 13.
    pub topic_id: Uuid,
    /// The topic name, or `None` if this broker does not know the topic id yet.
    pub topic: Option<Arc<str>>,
    pub partition: i32,
}

/// The identity of a [`FetchPartition`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Id(Uuid, i32),
    Name(Arc<str>, i32),
}

impl FetchPartition {
    /// The memory of a name that came from a request. It need not be the name of a topic, so it can be very long.
    fn name_bytes(&self) -> usize {
        self.topic.as_ref().filter(|_| self.topic_id == ZERO_UUID).map_or(0, |name| name.len())
    }

    fn key(&self) -> Key {
        match (&self.topic, self.topic_id) {
            (Some(topic), ZERO_UUID) => Key::Name(Arc::clone(topic), self.partition),
            (_, id) => Key::Id(id, self.partition),
        }
    }
}

impl PartialEq for FetchPartition {
    fn eq(&self, other: &FetchPartition) -> bool {
        self.key() == other.key()
    }
}

impl Eq for FetchPartition {}

/// One partition's parameters in a fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRequest {
    /// First offset wanted.
    pub fetch_offset: i64,
    /// The follower's own log start offset, or -1.
    pub log_start_offset: i64,
    /// The request's `partition_max_bytes`.
    pub max_bytes: i32,
    /// The leader epoch that the fetcher believes to be current.
    pub current_leader_epoch: Option<i32>,
    /// Epoch of the last record that the fetcher has.
    pub last_fetched_epoch: Option<i32>,
}

/// The identity of a fetcher. A partition that is settled for one reader need not be for another that continues its
/// session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader {
    /// Identifies the connection, and thereby the principal. `None` for a follower that may read all partitions.
    pub connection: Option<usize>,
    /// The follower's broker id, or a negative number for a consumer.
    pub replica_id: i32,
    /// A follower's broker epoch, or -1.
    pub replica_epoch: i64,
    pub bound: ReadBound,
    /// The maximum time for which a settled partition without a [`Presence`] is skipped.
    pub settled_ms: u64,
    /// Whether a read may fail although its replica has marked no change. If so, a [`Presence`] is ignored.
    pub expects_faults: bool,
}

impl Reader {
    /// Whether this reader's session may evict those of consumers. Any client can send a replica id, so that is not
    /// enough.
    fn is_privileged(&self) -> bool {
        self.replica_id >= 0 && self.connection.is_none()
    }
}

/// The time and the permissions at which a fetch reads its partitions.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub now: Now,
    /// The metadata offset at which permissions last changed. Replicas mark the other changes of metadata themselves.
    pub permissions_offset: i64,
}

/// The part of a Fetch request that concerns sessions.
#[derive(Clone, Debug)]
pub struct SessionRequest {
    pub api_version: i16,
    /// The request's session id, which is 0 below Fetch version 7.
    pub session_id: i32,
    /// The request's session epoch, which is -1 below Fetch version 7.
    pub session_epoch: i32,
    pub reader: Reader,
    /// The partitions in request order. For duplicates, the last entry is used, at the position of the first.
    pub partitions: Vec<(FetchPartition, PartitionRequest)>,
    pub forgotten: Vec<FetchPartition>,
}

/// The parts of a read result that decide whether the response must include the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOutcome {
    pub has_records: bool,
    /// The high watermark, or -1 if the read failed.
    pub high_watermark: i64,
    /// The log start offset, or -1 if the read failed.
    pub log_start_offset: i64,
    pub is_error: bool,
    /// Whether the response redirects the consumer to another replica.
    pub has_preferred_read_replica: bool,
    /// Whether the response makes the follower truncate.
    pub has_diverging_epoch: bool,
    /// Whether there was nothing to read, and its replica will mark any change in the fetch's [`Watch`].
    pub is_settled: bool,
}

/// A partition that a fetch has to read.
#[derive(Clone, Debug)]
pub struct Wanted<H> {
    pub partition: FetchPartition,
    pub request: PartitionRequest,
    /// The handle of the replica, once the caller has found it. A session keeps it until permissions change.
    pub handle: Option<H>,
    /// Tracks the fetch times of an idle follower. The caller sets it if the last read found the follower idle.
    pub presence: Option<Arc<Presence>>,
    /// The slot that the replica marks in the fetch's [`Watch`].
    pub slot: Slot,
    /// The sort key. Partitions are read and returned in ascending order.
    place: u64,
}

impl<H> Wanted<H> {
    fn new(partition: FetchPartition, request: PartitionRequest, slot: Slot) -> Wanted<H> {
        Wanted { partition, request, handle: None, presence: None, slot, place: slot as u64 }
    }
}

/// A fetch between [`FetchSessions::open`] and [`FetchSessions::finish`].
#[derive(Debug)]
pub struct FetchContext<H> {
    kind: Kind,
    reader: Reader,
    opened: Moment,
    connection: Option<usize>,
    /// The partitions to read. Their positions are stable, because [`FetchSessions::look_again`] only appends.
    pub partitions: Vec<Wanted<H>>,
    /// The number of other partitions in the session, all of which are settled.
    pub settled: usize,
    /// The watch in which the fetched replicas mark their changes.
    pub watch: Arc<Watch>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Error(KafkaError),
    Sessionless,
    Full { uses_topic_ids: bool },
    Incremental { session_id: i32, expected_epoch: i32 },
}

impl<H> FetchContext<H> {
    /// Creates a non-incremental fetch, which reads exactly the partitions in its request.
    fn non_incremental(kind: Kind, request: SessionRequest, opened: Moment) -> FetchContext<H> {
        let partitions = if matches!(kind, Kind::Error(_)) { Vec::new() } else { deduplicated(request.partitions) };
        FetchContext {
            kind,
            reader: request.reader,
            opened,
            connection: None,
            partitions,
            settled: 0,
            watch: Arc::default(),
        }
    }

    /// Names the connection of this fetch. Once the fetch is finished, its session belongs to that connection.
    pub fn set_connection(&mut self, connection: usize) {
        self.connection = Some(connection);
    }

    /// The positions of [`FetchContext::partitions`], in the order in which they are to be read and returned.
    pub fn order(&self) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.partitions.len()).collect();
        order.sort_by_key(|at| self.partitions[*at].place);
        order
    }

    /// Is ready once a replica has marked new records or a role change. [`FetchSessions::look_again`] returns the
    /// details.
    pub fn poll_news(&self, cx: &mut Context<'_>) -> Poll<()> {
        let epoch =
            if let Kind::Incremental { expected_epoch, .. } = self.kind { expected_epoch } else { INITIAL_EPOCH };
        self.watch.poll_news(epoch, cx)
    }

    /// Returns the top-level error, if any. A response with such an error has no partitions.
    pub fn error(&self) -> Option<KafkaError> {
        match self.kind {
            Kind::Error(error) => Some(error),
            _ => None,
        }
    }

    /// Whether unchanged partitions are left out of the response.
    #[cfg(test)]
    pub(crate) fn is_incremental(&self) -> bool {
        matches!(self.kind, Kind::Incremental { .. })
    }
}

/// The partitions that a response includes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Include {
    All,
    Nothing,
    /// The partitions whose flag is set, by position.
    Changed(Vec<bool>),
}

impl Include {
    /// Whether the outcome at this position is included.
    pub fn contains(&self, index: usize) -> bool {
        match self {
            Include::All => true,
            Include::Nothing => false,
            Include::Changed(which) => which.get(index).copied().unwrap_or(false),
        }
    }
}

/// The session's part of a fetch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionReply {
    pub error: KafkaError,
    pub session_id: i32,
    /// The partitions to include in the response.
    pub include: Include,
}

/// All sessions of a node. `H` is the handle by which the caller reaches a replica.
#[derive(Debug)]
pub struct FetchSessions<H> {
    shards: Vec<CacheShard<H>>,
    next_shard: AtomicUsize,
    partitions: AtomicUsize,
    bytes: AtomicUsize,
    bytes_max: usize,
    /// The connection and the id of each session. This lock is taken after a session's lock.
    by_connection: Mutex<BTreeSet<(usize, i32)>>,
    evictions: AtomicU64,
    next_warning_ms: AtomicU64,
    /// The memory that a consumer's last failed search could have evicted. It is valid until `next_search_ms`.
    evictable_bytes: AtomicUsize,
    next_search_ms: AtomicU64,
}

impl<H: Clone> FetchSessions<H> {
    /// `slots` is `max.incremental.fetch.session.cache.slots`; as in Kafka each of the 8 shards gets an eighth of it,
    /// rounded down. All sessions together may use the memory of `partitions_max` cached partitions.
    pub fn new(slots: usize, partitions_max: usize, mut rng: Rng) -> FetchSessions<H> {
        let shards = (0..SHARDS).map(|n| CacheShard::new(n, slots / SHARDS as usize, rng.fork())).collect();
        FetchSessions {
            shards,
            next_shard: 0.into(),
            partitions: 0.into(),
            bytes: 0.into(),
            bytes_max: partitions_max.saturating_mul(PARTITION_BYTES),
            by_connection: Mutex::default(),
            evictions: 0.into(),
            next_warning_ms: 0.into(),
            evictable_bytes: 0.into(),
            next_search_ms: 0.into(),
        }
    }

    /// Returns the memory of all sessions.
    pub fn used_bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    pub fn sessions(&self) -> usize {
        self.shards.iter().map(CacheShard::len).sum()
    }

    /// Returns the total number of partitions in all sessions.
    pub fn cached_partitions(&self) -> usize {
        self.partitions.load(Relaxed)
    }

    /// Returns the number of sessions evicted since startup.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Relaxed)
    }

    fn shard(&self, session_id: i32) -> Option<&CacheShard<H>> {
        self.shards.get(usize::try_from(session_id / SESSION_ID_RANGE).ok()?)
    }

    fn entry(&self, session_id: i32) -> Option<Arc<Entry<H>>> {
        self.shard(session_id)?.get(session_id)
    }

    /// Runs `f` under the session's lock. Returns `None` if there is no such session.
    fn with_session<R>(&self, session_id: i32, f: impl FnOnce(&mut Session<H>) -> R) -> Option<R> {
        let entry = self.entry(session_id)?;
        lock(&entry.session).as_mut().map(f)
    }

    /// Notes the connection that uses a session. The caller holds the session's lock.
    fn bind(&self, session_id: i32, session: &mut Session<H>, connection: Option<usize>) {
        if session.connection == connection {
            return;
        }
        let mut by_connection = lock(&self.by_connection);
        if let Some(before) = std::mem::replace(&mut session.connection, connection) {
            by_connection.remove(&(before, session_id));
        }
        by_connection.extend(connection.map(|connection| (connection, session_id)));
    }

    /// Returns whether the session was still open.
    fn close(&self, session_id: i32) -> bool {
        let entry = self.shard(session_id).and_then(|shard| shard.remove(session_id));
        entry.inspect(|entry| self.release(session_id, entry)).is_some()
    }

    /// Frees the partitions of a session that has left its shard.
    fn release(&self, session_id: i32, entry: &Entry<H>) {
        // Close the session under its lock first, so that a fetch that already holds the entry cannot change its size
        // afterwards.
        if let Some(mut session) = lock(&entry.session).take() {
            self.bind(session_id, &mut session, None);
        }
        recount(&self.partitions, entry.size(), 0);
        recount(&self.bytes, entry.bytes(), 0);
    }

    /// Begins a fetch. `resolve` gives the name of a topic id, for session partitions whose topic was not known before.
    pub fn open(
        &self,
        request: SessionRequest,
        moment: Moment,
        resolve: impl Fn(Uuid) -> Option<Arc<str>>,
    ) -> FetchContext<H> {
        let kind = match request.session_epoch {
            INITIAL_EPOCH => Kind::Full { uses_topic_ids: request.api_version >= TOPIC_IDS_VERSION },
            FINAL_EPOCH => Kind::Sessionless,
            _ => {
                let opened = self.open_incremental(&request, moment, resolve);
                return opened.unwrap_or_else(|kind| FetchContext::non_incremental(kind, request, moment));
            }
        };
        if request.session_id != INVALID_SESSION_ID {
            // A full fetch with a session id closes that session.
            self.close(request.session_id);
        }
        FetchContext::non_incremental(kind, request, moment)
    }

    /// Applies an incremental fetch to its session. The error says how to serve a fetch that cannot use the session.
    fn open_incremental(
        &self,
        request: &SessionRequest,
        moment: Moment,
        resolve: impl Fn(Uuid) -> Option<Arc<str>>,
    ) -> Result<FetchContext<H>, Kind> {
        const NOT_FOUND: Kind = Kind::Error(KafkaError::FetchSessionIdNotFound);
        let session_id = request.session_id;
        let entry = self.entry(session_id).ok_or(NOT_FOUND)?;
        let mut locked = lock(&entry.session);
        let session = locked.as_mut().ok_or(NOT_FOUND)?;
        if session.epoch != request.session_epoch {
            return Err(Kind::Error(KafkaError::InvalidFetchSessionEpoch));
        }
        if session.uses_topic_ids != (request.api_version >= TOPIC_IDS_VERSION) {
            return Err(Kind::Error(KafkaError::FetchSessionTopicIdError));
        }
        for (partition, data) in &request.partitions {
            session.add_or_update(partition, *data);
        }
        for partition in &request.forgotten {
            session.remove(&partition.key());
        }
        if session.is_empty() {
            drop(locked);
            self.close(session_id);
            return Err(Kind::Sessionless);
        }
        session.epoch = next_epoch(session.epoch);
        session.begin(request.reader, moment);
        let has_grown = session.bytes() > entry.bytes();
        recount(&self.partitions, entry.size(), session.len());
        recount(&self.bytes, entry.bytes(), session.bytes());
        entry.touch(session, moment.now);
        let mut partitions = Vec::new();
        session.copy_unsettled(&mut partitions, resolve);
        let context = FetchContext {
            kind: Kind::Incremental { session_id, expected_epoch: session.epoch },
            reader: request.reader,
            opened: moment,
            connection: None,
            settled: session.len() - partitions.len(),
            partitions,
            watch: Arc::clone(&session.watch),
        };
        drop(locked);
        if has_grown && !self.free_memory(0, request.reader, moment.now) {
            // The client falls back to full fetches.
            self.close(session_id);
            return Err(NOT_FOUND);
        }
        Ok(context)
    }

    /// Collects the changes since a delayed fetch last checked. Calls `changed` with the position of each partition
    /// that must be read again, and appends previously settled partitions to the context. Returns the most significant
    /// change, or `None` if the session was closed or a newer fetch has superseded this one.
    pub fn look_again(
        &self,
        context: &mut FetchContext<H>,
        moment: Moment,
        resolve: impl Fn(Uuid) -> Option<Arc<str>>,
        mut changed: impl FnMut(usize),
    ) -> Option<Change> {
        if moment.permissions_offset != context.opened.permissions_offset {
            context.opened = moment;
            for (at, wanted) in context.partitions.iter_mut().enumerate() {
                wanted.handle = None;
                changed(at);
            }
        }
        let Kind::Incremental { session_id, expected_epoch } = context.kind else {
            return Some(context.watch.take(INITIAL_EPOCH, changed));
        };
        let collect_changes = |session: &mut Session<H>| {
            if session.epoch != expected_epoch {
                return None;
            }
            let most_significant = session.take_changes(context.reader, moment, changed);
            session.copy_unsettled(&mut context.partitions, resolve);
            context.settled = session.len() - context.partitions.len();
            Some(most_significant)
        };
        let most_significant = self.with_session(session_id, collect_changes).flatten();
        if most_significant.is_none() {
            // Detach from the watch, so that this fetch's final reads do not affect the notifications for the newer
            // fetch.
            context.watch = Arc::default();
        }
        most_significant
    }

    /// Completes a fetch: caches `outcomes`, and returns which of them the response includes. The outcomes are in
    /// response order, each with its position in the context.
    pub fn finish(&self, context: &FetchContext<H>, outcomes: &[(usize, PartitionOutcome)], now: Now) -> SessionReply {
        let reply = |error, session_id, include| SessionReply { error, session_id, include };
        match context.kind {
            Kind::Error(error) => reply(error, INVALID_SESSION_ID, Include::Nothing),
            Kind::Sessionless => reply(KafkaError::None, INVALID_SESSION_ID, Include::All),
            Kind::Full { uses_topic_ids } => {
                let session_id = self.create(context, outcomes, uses_topic_ids, now);
                reply(KafkaError::None, session_id.unwrap_or(INVALID_SESSION_ID), Include::All)
            }
            Kind::Incremental { session_id, expected_epoch } => {
                let finish = |session: &mut Session<H>| {
                    if session.epoch != expected_epoch {
                        return reply(KafkaError::InvalidFetchSessionEpoch, session_id, Include::Nothing);
                    }
                    let mut which = Vec::with_capacity(outcomes.len());
                    for (at, outcome) in outcomes {
                        let read = &context.partitions[*at];
                        which.push(session.update_response(read, outcome));
                        if outcome.has_records {
                            session.move_to_end(read.slot);
                        }
                    }
                    session.end();
                    self.bind(session_id, session, context.connection);
                    reply(KafkaError::None, session_id, Include::Changed(which))
                };
                self.with_session(session_id, finish).unwrap_or(reply(KafkaError::None, session_id, Include::All))
            }
        }
    }

    /// Returns the partitions that [`FetchSessions::finish`] would include, without updating the session. Quotas need
    /// the size in advance.
    pub fn preview(&self, context: &FetchContext<H>, outcomes: &[(usize, PartitionOutcome)]) -> Include {
        match context.kind {
            Kind::Error(_) => Include::Nothing,
            Kind::Sessionless | Kind::Full { .. } => Include::All,
            Kind::Incremental { session_id, expected_epoch } => {
                let preview = |session: &mut Session<H>| {
                    if session.epoch != expected_epoch {
                        return Include::Nothing;
                    }
                    let which = outcomes.iter().map(|(at, it)| session.would_respond(context.partitions[*at].slot, it));
                    Include::Changed(which.collect())
                };
                self.with_session(session_id, preview).unwrap_or(Include::All)
            }
        }
    }

    /// Completes a throttled fetch, whose response has no partitions. An incremental session keeps its cached response
    /// state, and a full fetch gets no session.
    pub fn throttled(&self, context: &FetchContext<H>) -> SessionReply {
        let (error, session_id) = match context.kind {
            Kind::Incremental { session_id, expected_epoch } => match self.with_session(session_id, |it| it.epoch) {
                Some(epoch) if epoch != expected_epoch => (KafkaError::InvalidFetchSessionEpoch, session_id),
                _ => (KafkaError::None, session_id),
            },
            _ => (KafkaError::None, INVALID_SESSION_ID),
        };
        SessionReply { error, session_id, include: Include::Nothing }
    }

    /// Creates a session with the partitions of a full fetch. Returns its id, or `None` if the cache is full.
    fn create(
        &self,
        context: &FetchContext<H>,
        outcomes: &[(usize, PartitionOutcome)],
        uses_topic_ids: bool,
        now: Now,
    ) -> Option<i32> {
        let size = context.partitions.len();
        let privileged = context.reader.is_privileged();
        let shard = self.shards.get(self.next_shard.fetch_add(1, Relaxed) % self.shards.len())?;
        if !shard.admits((privileged, size), now) {
            self.warn_of_slots(now);
            return None;
        }
        let bytes = session::bytes_for(size, context.partitions.iter().map(|it| it.partition.name_bytes()).sum());
        let reserve = |used: usize| Some(used + bytes).filter(|used| *used <= self.bytes_max);
        // If another session takes the memory in between, the client asks again with its next fetch.
        if !self.free_memory(bytes, context.reader, now) || self.bytes.try_update(Relaxed, Relaxed, reserve).is_err() {
            return None;
        }
        recount(&self.partitions, 0, size);
        let mut session = Session::new(uses_topic_ids);
        session.adopt(&context.watch, &context.partitions, (context.reader, context.opened));
        for (at, outcome) in outcomes {
            let read = &context.partitions[*at];
            session.update_response(read, outcome);
            session.move_to_end(read.slot);
        }
        session.end();
        let Some((id, evicted)) = shard.insert(Entry::new(session, bytes, privileged, now), now) else {
            recount(&self.partitions, size, 0);
            recount(&self.bytes, bytes, 0);
            return None;
        };
        self.with_session(id, |session| self.bind(id, session, context.connection));
        if let Some((evicted_id, evicted)) = evicted {
            self.evictions.fetch_add(1, Relaxed);
            self.release(evicted_id, &evicted);
        }
        Some(id)
    }
}

/// Updates a total when one session's part of it changes. Most fetches change nothing, and then write no shared memory.
fn recount(total: &AtomicUsize, before: usize, after: usize) {
    if before != after {
        total.fetch_add(after.wrapping_sub(before), Relaxed);
    }
}

/// Removes duplicates like a Java `LinkedHashMap`, which keeps the first position and the last value.
fn deduplicated<H>(partitions: Vec<(FetchPartition, PartitionRequest)>) -> Vec<Wanted<H>> {
    let mut places = HashMap::with_capacity(partitions.len());
    let mut out: Vec<Wanted<H>> = Vec::with_capacity(partitions.len());
    for (partition, request) in partitions {
        let place = *places.entry(partition.key()).or_insert(out.len());
        match out.get_mut(place) {
            Some(first) => first.request = request,
            None => out.push(Wanted::new(partition, request, place)),
        }
    }
    out
}

#[cfg(test)]
mod tests;
