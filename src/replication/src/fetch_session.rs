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
//! - All partitions are read when the metadata or the reader has changed, and by the first look after
//!   [`Reader::settled_ms`]. Neither wakes a fetch that waits.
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
use cache::{CacheShard, NewSession};
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_base::rng::Rng;
use session::Session;
use std::collections::HashMap;
use std::sync::Arc;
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
    /// Tells connections apart, and with them principals.
    pub connection: usize,
    /// Negative for a consumer. A follower's session evicts those of consumers.
    pub replica_id: i32,
    pub bound: ReadBound,
    /// For how long a settled partition is passed over at most.
    pub settled_ms: u64,
}

/// The time and the metadata at which a fetch reads its partitions.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub now: Now,
    /// The last offset of the current metadata image. Permissions, topics and handles may change with it.
    pub metadata_offset: i64,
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
    /// The handle of the replica, once the caller has found it. A session keeps it until the metadata changes.
    pub handle: Option<H>,
    /// The slot that the replica marks in the fetch's [`Watch`].
    pub slot: Slot,
    /// Partitions are read and answered by ascending place.
    place: u64,
}

impl<H> Wanted<H> {
    fn new(partition: FetchPartition, request: PartitionRequest, slot: Slot) -> Wanted<H> {
        Wanted { partition, request, handle: None, slot, place: slot as u64 }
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
    next_shard: usize,
    partitions_max: usize,
    evictions: u64,
}

impl<H: Clone> FetchSessions<H> {
    /// `slots` is `max.incremental.fetch.session.cache.slots`; as in Kafka each of the 8 shards gets an eighth of it,
    /// rounded down. `partitions_max` bounds the partitions that all sessions remember together.
    pub fn new(slots: usize, partitions_max: usize) -> FetchSessions<H> {
        let shards = (0..SHARDS).map(|n| CacheShard::new(n, slots / SHARDS as usize)).collect();
        FetchSessions { shards, next_shard: 0, partitions_max, evictions: 0 }
    }

    pub fn sessions(&self) -> usize {
        self.shards.iter().map(CacheShard::len).sum()
    }

    /// Partitions remembered by all sessions.
    pub fn cached_partitions(&self) -> usize {
        self.shards.iter().map(CacheShard::partitions).sum()
    }

    /// Sessions evicted since the start.
    pub fn evictions(&self) -> u64 {
        self.evictions
    }

    fn shard(&mut self, session_id: i32) -> Option<&mut CacheShard<H>> {
        let shard = usize::try_from(session_id / SESSION_ID_RANGE).ok()?;
        self.shards.get_mut(shard)
    }

    fn session(&mut self, session_id: i32) -> Option<&mut Session<H>> {
        self.shard(session_id)?.get_mut(session_id)
    }

    /// Begins a fetch. `resolve` gives the name of a topic id, for session partitions whose topic was not known before.
    pub fn open(
        &mut self,
        request: SessionRequest,
        moment: Moment,
        resolve: impl Fn(Uuid) -> Option<Arc<str>>,
    ) -> FetchContext<H> {
        let kind = match request.session_epoch {
            INITIAL_EPOCH | FINAL_EPOCH => self.open_full(&request),
            _ => self.update_session(&request, moment.now).unwrap_or_else(Kind::Error),
        };
        let session = if let Kind::Incremental { session_id, .. } = kind { self.session(session_id) } else { None };
        let Some(session) = session else { return FetchContext::whole(kind, request, moment) };
        session.begin(request.reader, moment);
        let mut partitions = Vec::new();
        session.copy_unsettled(&mut partitions, resolve);
        let settled = session.len() - partitions.len();
        let watch = Arc::clone(&session.watch);
        FetchContext { kind, reader: request.reader, opened: moment, partitions, settled, watch }
    }

    fn open_full(&mut self, request: &SessionRequest) -> Kind {
        if request.session_id != INVALID_SESSION_ID
            && let Some(shard) = self.shard(request.session_id)
        {
            // Any session that a full fetch names is closed.
            shard.remove(request.session_id);
        }
        match request.session_epoch {
            FINAL_EPOCH => Kind::Sessionless,
            _ => Kind::Full { uses_topic_ids: request.api_version >= TOPIC_IDS_VERSION },
        }
    }

    /// Applies an incremental fetch to its session.
    fn update_session(&mut self, request: &SessionRequest, now: Now) -> Result<Kind, KafkaError> {
        let cached_before = self.cached_partitions();
        let partitions_max = self.partitions_max;
        let session_id = request.session_id;
        let shard = self.shard(session_id).ok_or(KafkaError::FetchSessionIdNotFound)?;
        let session = shard.get_mut(session_id).ok_or(KafkaError::FetchSessionIdNotFound)?;
        if session.epoch != request.session_epoch {
            return Err(KafkaError::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids != (request.api_version >= TOPIC_IDS_VERSION) {
            return Err(KafkaError::FetchSessionTopicIdError);
        }
        let cached_elsewhere = cached_before.saturating_sub(session.len());
        for (partition, data) in &request.partitions {
            session.add_or_update(partition, *data);
        }
        for partition in &request.forgotten {
            session.remove(&partition.key());
        }
        if session.is_empty() {
            shard.remove(session_id);
            return Ok(Kind::Sessionless);
        }
        if cached_elsewhere + session.len() > partitions_max {
            // The client fetches in full next and gets no session.
            shard.remove(session_id);
            return Err(KafkaError::FetchSessionIdNotFound);
        }
        session.epoch = next_epoch(session.epoch);
        let expected_epoch = session.epoch;
        shard.touch(session_id, now);
        Ok(Kind::Incremental { session_id, expected_epoch })
    }

    /// Takes the changes since the last look, for a fetch that has waited. `changed` gets the position of each
    /// partition that has to be read anew; settled ones are appended to the context for that. Returns the heaviest
    /// change, and `None` if the session is gone or has gone on without this fetch.
    pub fn look_again(
        &mut self,
        context: &mut FetchContext<H>,
        moment: Moment,
        resolve: impl Fn(Uuid) -> Option<Arc<str>>,
        mut changed: impl FnMut(usize),
    ) -> Option<Change> {
        if moment.metadata_offset != context.opened.metadata_offset {
            context.opened = moment;
            for (at, wanted) in context.partitions.iter_mut().enumerate() {
                wanted.handle = None;
                changed(at);
            }
        }
        let Kind::Incremental { session_id, expected_epoch } = context.kind else {
            return Some(context.watch.take(INITIAL_EPOCH, changed));
        };
        let Some(session) = self.session(session_id).filter(|session| session.epoch == expected_epoch) else {
            // The last reads of this fetch must not change what replicas note for its successor.
            context.watch = Arc::default();
            return None;
        };
        let heaviest = session.take_changes(context.reader, moment, changed);
        session.copy_unsettled(&mut context.partitions, resolve);
        context.settled = session.len() - context.partitions.len();
        Some(heaviest)
    }

    /// Ends a fetch: remembers `outcomes`, and says which of them to name. They are in the response's order, each with
    /// its position in the context.
    pub fn finish(
        &mut self,
        context: &FetchContext<H>,
        outcomes: &[(usize, PartitionOutcome)],
        now: Now,
        rng: &mut Rng,
    ) -> SessionReply {
        let reply = |error, session_id, include| SessionReply { error, session_id, include };
        match context.kind {
            Kind::Error(error) => reply(error, INVALID_SESSION_ID, Include::Nothing),
            Kind::Sessionless => reply(KafkaError::None, INVALID_SESSION_ID, Include::All),
            Kind::Full { uses_topic_ids } => {
                let session_id = self.create(context, outcomes, uses_topic_ids, now, rng);
                reply(KafkaError::None, session_id.unwrap_or(INVALID_SESSION_ID), Include::All)
            }
            Kind::Incremental { session_id, expected_epoch } => match self.session(session_id) {
                None => reply(KafkaError::None, session_id, Include::All),
                Some(session) if session.epoch != expected_epoch => {
                    reply(KafkaError::InvalidFetchSessionEpoch, session_id, Include::Nothing)
                }
                Some(session) => {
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
                }
            },
        }
    }

    /// Returns the partitions that [`FetchSessions::finish`] would include, without updating the session. Quotas need
    /// the size in advance.
    pub fn preview(&mut self, context: &FetchContext<H>, outcomes: &[(usize, PartitionOutcome)]) -> Include {
        match context.kind {
            Kind::Error(_) => Include::Nothing,
            Kind::Sessionless | Kind::Full { .. } => Include::All,
            Kind::Incremental { session_id, expected_epoch } => match self.session(session_id) {
                None => Include::All,
                Some(session) if session.epoch != expected_epoch => Include::Nothing,
                Some(session) => Include::Changed(
                    outcomes
                        .iter()
                        .map(|(at, told)| session.would_respond(context.partitions[*at].slot, told))
                        .collect(),
                ),
            },
        }
    }

    /// Ends a fetch that a quota throttles: the response names nothing. What an incremental session has told is left as
    /// it was; a full fetch gets no session.
    pub fn throttled(&mut self, context: &FetchContext<H>) -> SessionReply {
        let (error, session_id) = match context.kind {
            Kind::Incremental { session_id, expected_epoch } => match self.session(session_id) {
                Some(session) if session.epoch != expected_epoch => (KafkaError::InvalidFetchSessionEpoch, session_id),
                _ => (KafkaError::None, session_id),
            },
            _ => (KafkaError::None, INVALID_SESSION_ID),
        };
        SessionReply { error, session_id, include: Include::Nothing }
    }

    /// The id of a new session with the partitions of a full fetch; `None` if the cache has no room for it.
    fn create(
        &mut self,
        context: &FetchContext<H>,
        outcomes: &[(usize, PartitionOutcome)],
        uses_topic_ids: bool,
        now: Now,
        rng: &mut Rng,
    ) -> Option<i32> {
        let size = context.partitions.len();
        if self.cached_partitions() + size > self.partitions_max {
            return None;
        }
        let at = self.next_shard;
        self.next_shard = (at + 1) % self.shards.len();
        let shard = self.shards.get_mut(at)?;
        let new = NewSession { privileged: context.reader.replica_id >= 0, uses_topic_ids, size };
        let session = shard.try_create(new, now, rng, &mut self.evictions)?;
        session.adopt(&context.watch, &context.partitions, (context.reader, context.opened));
        for (at, outcome) in outcomes {
            let read = &context.partitions[*at];
            session.update_response(read, outcome);
            session.move_to_end(read.slot);
        }
        session.end();
        let id = session.id;
        shard.touch(id, now);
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
