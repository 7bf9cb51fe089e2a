//! Incremental fetch sessions (KIP-227): what a fetcher asked for is remembered, so that it names, and is told, only
//! what changed.
//!
//! Owned by the node's fetch service, one for all connections; every call is short and synchronous. A Fetch goes
//! through three steps: [`FetchSessions::open`] takes the request's session part and gives the partitions to read, in
//! order; the caller reads them, perhaps waiting; [`FetchSessions::finish`] takes what came out and says which
//! partitions the response names and under which session. Follows `FetchManager`, `FetchContext`, `FetchSession` and
//! `FetchSessionCacheShard` of Kafka 4.3.1.
//!
//! A partition that had nothing to read is *settled*: fetches pass it over until its replica marks it in the session's
//! [`Watch`], so a reader of thousands costs as much as the partitions that are written to.
//!
//! Invariants
//! - A fetch locks only its own session and its own [`Watch`]. A shard is locked only to add or remove a session.
//! - All partitions are read when the permissions or the reader have changed. Those without a [`Presence`] are also
//!   read by the first look after [`Reader::settled_ms`]. Neither wakes a fetch that waits.
//! - A partition that returned records goes to the end of its session, so that a small `max_bytes` starves none.
//! - A partition whose answer was an error is sent again when the error has gone.
//! - Sessions and remembered partitions are bounded; a client that gets no session is answered with session id 0 and
//!   sends full fetches.
//!
//! Where it differs from Kafka: the number of remembered partitions over all sessions is bounded
//! ([`FetchSessions::new`]); an id that cannot be of any shard is FETCH_SESSION_ID_NOT_FOUND, not an unexpected error;
//! a session evicted while its fetch waits answers all partitions that were not settled, changed or not. Deliberately
//! absent: reading partitions, quotas, the response itself.

mod cache;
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
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Context, Poll};

pub use watch::{Change, Slot, Watch};

/// Session id of a fetch without session.
pub const INVALID_SESSION_ID: i32 = 0;
/// Epoch of a fetch that wants a session.
pub const INITIAL_EPOCH: i32 = 0;
/// Epoch of a fetch that wants none, and closes the one that it names.
pub const FINAL_EPOCH: i32 = -1;

/// As many shards as Kafka has.
const SHARDS: i32 = 8;
/// Session ids per shard.
const SESSION_ID_RANGE: i32 = i32::MAX / SHARDS;
/// How long a session is safe from eviction by more valuable ones, and how long it must be idle before any may evict it
/// (`KafkaBroker.MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS`).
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

/// A partition as a fetch names it. Two are the same if id (or, without id, name) and partition are.
#[derive(Clone, Debug)]
pub struct FetchPartition {
    /// Zero below version 13.
    pub topic_id: Uuid,
    /// `None` if the id is not known here (yet).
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
    /// partition_max_bytes.
    pub max_bytes: i32,
    /// Epoch by which the fetcher knows the leader.
    pub current_leader_epoch: Option<i32>,
    /// Epoch of the last record that the fetcher has.
    pub last_fetched_epoch: Option<i32>,
}

/// The identity of a fetcher. A partition that is settled for one reader need not be for another that continues its
/// session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader {
    /// Tells connections apart, and with them principals. `None` for a follower that may read all partitions.
    pub connection: Option<usize>,
    /// Negative for a consumer. A follower's session evicts those of consumers.
    pub replica_id: i32,
    /// A follower's broker epoch, or -1.
    pub replica_epoch: i64,
    pub bound: ReadBound,
    /// For how long a settled partition without a [`Presence`] is passed over at most.
    pub settled_ms: u64,
    /// A read may fail although its replica has marked no change, so a [`Presence`] is ignored.
    pub expects_faults: bool,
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
    /// From the request; 0 below version 7.
    pub session_id: i32,
    /// From the request; -1 below version 7.
    pub session_epoch: i32,
    pub reader: Reader,
    /// In request order. Of duplicates the last one counts, at the place of the first.
    pub partitions: Vec<(FetchPartition, PartitionRequest)>,
    pub forgotten: Vec<FetchPartition>,
}

/// How a partition's read ended: as much as decides whether a response must name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionOutcome {
    pub has_records: bool,
    /// -1 on an error.
    pub high_watermark: i64,
    /// -1 on an error.
    pub log_start_offset: i64,
    pub is_error: bool,
    /// Whether it sends the consumer to another replica.
    pub has_preferred_read_replica: bool,
    /// Whether it tells the follower to truncate.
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
    /// Set by the caller if the last read has found a follower idle.
    pub presence: Option<Arc<Presence>>,
    /// The slot that the replica marks in the fetch's [`Watch`].
    pub slot: Slot,
    /// Partitions are read and answered by ascending place.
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
    /// The partitions to read. Positions stay: [`FetchSessions::look_again`] only appends.
    pub partitions: Vec<Wanted<H>>,
    /// How many more the session has, all of them settled.
    pub settled: usize,
    /// Where the replicas that are read are to mark their changes.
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
    /// A fetch of what its request names, and nothing else.
    fn whole(kind: Kind, request: SessionRequest, opened: Moment) -> FetchContext<H> {
        let partitions = if matches!(kind, Kind::Error(_)) { Vec::new() } else { deduplicated(request.partitions) };
        FetchContext { kind, reader: request.reader, opened, partitions, settled: 0, watch: Arc::default() }
    }

    /// The positions of [`FetchContext::partitions`], in the order in which they are to be read and answered.
    pub fn order(&self) -> Vec<usize> {
        let mut order: Vec<usize> = (0..self.partitions.len()).collect();
        order.sort_by_key(|at| self.partitions[*at].place);
        order
    }

    /// Ready when a replica has marked more records or another role. [`FetchSessions::look_again`] says which.
    pub fn poll_news(&self, cx: &mut Context<'_>) -> Poll<()> {
        let epoch =
            if let Kind::Incremental { expected_epoch, .. } = self.kind { expected_epoch } else { INITIAL_EPOCH };
        self.watch.poll_news(epoch, cx)
    }

    /// The error by which the whole request fails, without partitions.
    pub fn error(&self) -> Option<KafkaError> {
        match self.kind {
            Kind::Error(error) => Some(error),
            _ => None,
        }
    }

    /// Whether partitions without news are left out of the response.
    pub fn is_incremental(&self) -> bool {
        matches!(self.kind, Kind::Incremental { .. })
    }
}

/// Which of the outcomes a response names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Include {
    All,
    Nothing,
    /// The partitions whose flag is set, by position.
    Changed(Vec<bool>),
}

impl Include {
    /// Whether the outcome at this position is named.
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
    /// The partitions to name.
    pub include: Include,
}

/// All sessions of a node. `H` is the handle by which the caller reaches a replica.
#[derive(Debug)]
pub struct FetchSessions<H> {
    shards: Vec<CacheShard<H>>,
    next_shard: AtomicUsize,
    partitions: AtomicUsize,
    partitions_max: usize,
    evictions: AtomicU64,
}

impl<H: Clone> FetchSessions<H> {
    /// `slots` is `max.incremental.fetch.session.cache.slots`; as in Kafka each of the 8 shards gets an eighth of it,
    /// rounded down. `partitions_max` bounds the partitions that all sessions remember together.
    pub fn new(slots: usize, partitions_max: usize, mut rng: Rng) -> FetchSessions<H> {
        let shards = (0..SHARDS).map(|n| CacheShard::new(n, slots / SHARDS as usize, rng.fork())).collect();
        FetchSessions { shards, next_shard: 0.into(), partitions: 0.into(), partitions_max, evictions: 0.into() }
    }

    pub fn sessions(&self) -> usize {
        self.shards.iter().map(CacheShard::len).sum()
    }

    /// Partitions remembered by all sessions.
    pub fn cached_partitions(&self) -> usize {
        self.partitions.load(Relaxed)
    }

    /// Sessions evicted since the start.
    pub fn evictions(&self) -> u64 {
        self.evictions.load(Relaxed)
    }

    fn shard(&self, session_id: i32) -> Option<&CacheShard<H>> {
        self.shards.get(usize::try_from(session_id / SESSION_ID_RANGE).ok()?)
    }

    /// Runs `f` under the session's lock. Returns `None` if there is no such session.
    fn with_session<R>(&self, session_id: i32, f: impl FnOnce(&mut Session<H>) -> R) -> Option<R> {
        let entry = self.shard(session_id)?.get(session_id)?;
        lock(&entry.session).as_mut().map(f)
    }

    /// Counts a session with `after` partitions instead of `before`. Returns false if that would exceed the bound.
    fn recount(&self, before: usize, after: usize) -> bool {
        let within_bound = |all: usize| Some(all - before + after).filter(|all| *all <= self.partitions_max);
        before == after || self.partitions.fetch_update(Relaxed, Relaxed, within_bound).is_ok()
    }

    fn close(&self, session_id: i32) {
        if let Some(entry) = self.shard(session_id).and_then(|shard| shard.remove(session_id)) {
            self.release(&entry);
        }
    }

    /// Frees the partitions of a session that has left its shard.
    fn release(&self, entry: &Entry<H>) {
        // A fetch that has found the entry just before must not change its size afterwards.
        *lock(&entry.session) = None;
        self.recount(entry.size(), 0);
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
                return opened.unwrap_or_else(|kind| FetchContext::whole(kind, request, moment));
            }
        };
        if request.session_id != INVALID_SESSION_ID {
            // Any session that a full fetch names is closed.
            self.close(request.session_id);
        }
        FetchContext::whole(kind, request, moment)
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
        let entry = self.shard(session_id).and_then(|shard| shard.get(session_id)).ok_or(NOT_FOUND)?;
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
        if session.is_empty() || !self.recount(entry.size(), session.len()) {
            // Above the bound, the client fetches in full next and gets no session.
            let kind = if session.is_empty() { Kind::Sessionless } else { NOT_FOUND };
            *locked = None;
            drop(locked);
            self.close(session_id);
            return Err(kind);
        }
        entry.touch(session.len(), moment.now);
        session.epoch = next_epoch(session.epoch);
        session.begin(request.reader, moment);
        let mut partitions = Vec::new();
        session.copy_unsettled(&mut partitions, resolve);
        Ok(FetchContext {
            kind: Kind::Incremental { session_id, expected_epoch: session.epoch },
            reader: request.reader,
            opened: moment,
            settled: session.len() - partitions.len(),
            partitions,
            watch: Arc::clone(&session.watch),
        })
    }

    /// Takes the changes since the last look, for a fetch that has waited. `changed` gets the position of each
    /// partition that has to be read anew; settled ones are appended to the context for that. Returns the heaviest
    /// change, and `None` if the session is gone or has gone on without this fetch.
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
        let look = |session: &mut Session<H>| {
            if session.epoch != expected_epoch {
                return None;
            }
            let heaviest = session.take_changes(context.reader, moment, changed);
            session.copy_unsettled(&mut context.partitions, resolve);
            context.settled = session.len() - context.partitions.len();
            Some(heaviest)
        };
        let heaviest = self.with_session(session_id, look).flatten();
        if heaviest.is_none() {
            // The last reads of this fetch must not change what replicas note for its successor.
            context.watch = Arc::default();
        }
        heaviest
    }

    /// Ends a fetch: remembers `outcomes`, and says which of them to name. They are in the response's order, each with
    /// its position in the context.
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

    /// Ends a fetch that a quota throttles: the response names nothing. What an incremental session has told is left as
    /// it was; a full fetch gets no session.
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

    /// The id of a new session with the partitions of a full fetch; `None` if the cache has no room for it.
    fn create(
        &self,
        context: &FetchContext<H>,
        outcomes: &[(usize, PartitionOutcome)],
        uses_topic_ids: bool,
        now: Now,
    ) -> Option<i32> {
        let size = context.partitions.len();
        let privileged = context.reader.replica_id >= 0;
        let shard = self.shards.get(self.next_shard.fetch_add(1, Relaxed) % self.shards.len())?;
        if !shard.admits((privileged, size), now) || !self.recount(0, size) {
            return None;
        }
        let mut session = Session::new(uses_topic_ids);
        session.adopt(&context.watch, &context.partitions, (context.reader, context.opened));
        for (at, outcome) in outcomes {
            let read = &context.partitions[*at];
            session.update_response(read, outcome);
            session.move_to_end(read.slot);
        }
        session.end();
        let Some((id, evicted)) = shard.insert(Entry::new(session, privileged, now), now) else {
            self.recount(size, 0);
            return None;
        };
        if let Some(evicted) = evicted {
            self.evictions.fetch_add(1, Relaxed);
            self.release(&evicted);
        }
        Some(id)
    }
}

/// As a Java `LinkedHashMap` keeps them: the place of the first, the value of the last.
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
