//! ListOffsets (key 2), versions 1–11.
//!
//! Behaviour
//! - Special timestamps: −1 latest (by isolation), −2 earliest, −3 the record with the largest timestamp, −4 earliest
//!   local, −5 latest tiered and −6 earliest pending upload (both −1 without tiering). One that the
//!   version does not know is UNSUPPORTED_VERSION for its partition.
//! - A partition that occurs twice in the request is INVALID_REQUEST, once. A topic that occurs twice has one entry in
//!   the response, unless it is denied.
//! - A new leader whose high watermark has not reached its epoch's start: OFFSET_NOT_AVAILABLE (LEADER_NOT_AVAILABLE
//!   below version 5).
//! - A time after the last record usually needs no search, and a brief search runs at once. The other searches of a log
//!   directory are one job, which waits for its turn. A search fails with MESSAGE_TOO_LARGE for a batch that the memory
//!   limit does not allow to read.
//! - A local search fails with INVALID_RECORD at a compressed record above `max.decompressed.message.bytes`.
//! - From version 4, a request may be Ottla's own query for the age of unread records, which [`ages`] handles.
//! Versions
//! - 2: isolation level. 4: leader epochs. 7: −3. 8: −4. 9: −5. 10: timeout for searches in remote storage. 11: −6.

mod ages;

use super::{RequestContext, merge_topics, typed_api};
use crate::remote::Search;
use crate::replica::Replica;
use crate::testing::state::faults::FaultTarget;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_diagnostics::Cause;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::Instant;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest};
use ottla_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use ottla_record::batch::{BatchError, BatchHeader, MAX_DECOMPRESSED_BYTES, RecordStream};
use ottla_record::compression::CompressionType;
use ottla_replication::partition::ReadBound;
use ottla_storage::log::{LogSnapshot, ReadError, TimestampAndOffset};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

typed_api!(#[frequent] "ListOffsets", 1..=11, ListOffsetsRequest, handle; Describe Topic);

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

const DEBUGGING_REPLICA: i32 = -2;
/// The replica id that a consumer sends.
const CONSUMER: i32 = -1;

/// How long a request searches on its worker, before it leaves the remaining partitions to the blocking pool.
const INLINE_TIME: Duration = Duration::from_millis(1);

type Found = Option<TimestampAndOffset>;

async fn handle(context: RequestContext, request: ListOffsetsRequest) -> ListOffsetsResponse {
    if context.version() >= 4 && ages::is_query(&request) {
        return Box::pin(ages::handle(&context, &request)).await;
    }
    let numbers = topic_numbers(&request);
    let repeated = repeated_partitions(&request, &numbers);
    let mut rejected = BTreeSet::new();
    let mut response = ListOffsetsResponse::default();
    let mut searches = Vec::new();
    let is_isolation_known = (0..=1).contains(&request.isolation_level);
    for (topic, number) in request.topics.iter().zip(numbers).filter(|(it, _)| !it.partitions.is_empty()) {
        let allowed = context.authorize(Operation::Describe, Resource::Topic(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for p in &topic.partitions {
            let partition = (number, p.partition_index);
            let found =
                match allowed.and_then(|()| context.injected(FaultTarget::Partition(&topic.name, p.partition_index))) {
                    Err(error) => Err(error),
                    Ok(()) if !is_isolation_known => Err(KafkaError::UnknownServerError),
                    Ok(()) if !repeated.contains(&partition) => {
                        let mut search = None;
                        let found = look_up(&context, &request, &topic.name, p, &mut search);
                        searches.extend(search.map(|search| (response.topics.len(), partitions.len(), search)));
                        found
                    }
                    Ok(()) if rejected.insert(partition) => Err(KafkaError::InvalidRequest),
                    Ok(()) => continue,
                };
            partitions.push(partition_response(p.partition_index, found));
        }
        response
            .topics
            .push(ListOffsetsTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions));
    }
    if !searches.is_empty() {
        // The future is boxed, so that it does not enlarge that of every ListOffsets.
        Box::pin(complete(&context, searches, request.timeout_ms, &mut response)).await;
    }
    if is_isolation_known {
        let denied = KafkaError::TopicAuthorizationFailed.code();
        let is_denied = |topic: &ListOffsetsTopicResponse| topic.partitions.iter().any(|p| p.error_code == denied);
        merge_topics(&mut response.topics, |it| (!is_denied(it)).then(|| it.name.clone()), |it| &mut it.partitions);
    }
    if context.version() < 4 {
        for partition in response.topics.iter_mut().flat_map(|t| &mut t.partitions) {
            partition.leader_epoch = -1;
        }
    }
    response
}

/// Gives entries with equal names the same number. A name can have 32 kB, too much to compare for each partition.
fn topic_numbers(request: &ListOffsetsRequest) -> Vec<usize> {
    let mut firsts = HashMap::with_capacity(request.topics.len());
    request.topics.iter().enumerate().map(|(at, topic)| *firsts.entry(topic.name.as_str()).or_insert(at)).collect()
}

/// Returns the partitions that occur more than once, each with its topic's number.
fn repeated_partitions(request: &ListOffsetsRequest, numbers: &[usize]) -> BTreeSet<(usize, i32)> {
    let topics = request.topics.iter().zip(numbers);
    let asked = topics.flat_map(|(topic, number)| topic.partitions.iter().map(|it| (*number, it.partition_index)));
    let mut asked = Vec::from_iter(asked);
    asked.sort_unstable();
    asked.array_windows().filter(|[one, next]| one == next).map(|[one, _]| *one).collect()
}

/// A lookup that has to read records.
enum Pending {
    Local { replica: Arc<Replica>, log: Arc<LogSnapshot>, timestamp: i64 },
    Remote(Search),
}

/// Puts the results of the searches into the response, each at its indexes of a topic and a partition.
async fn complete(
    context: &RequestContext,
    searches: Vec<(usize, usize, (Pending, Shown))>,
    timeout_ms: i32,
    response: &mut ListOffsetsResponse,
) {
    let limit = u64::try_from(timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
    let of_node = || context.node().remote.as_ref().map(|remote| remote.list_offsets_time_max());
    let began = Instant::now();
    let deadline = began + limit.or_else(of_node).unwrap_or_default();
    let mut put = |(topic, partition, shown): (usize, usize, Shown), found: Result<Found, KafkaError>| {
        let place = &mut response.topics[topic].partitions[partition];
        *place = partition_response(place.partition_index, found.and_then(|found| shown.of(found)));
    };
    let (mut places, mut lookups) = (Vec::new(), Vec::new());
    let replicas = &context.node().replicas;
    let mut is_time_left = true;
    for (topic, partition, (search, shown)) in searches {
        match search {
            Pending::Remote(search) => put((topic, partition, shown), search.found_by(deadline).await),
            Pending::Local { replica, log, timestamp } => {
                let record_bytes_max = replica.settings().max_decompressed_message_bytes;
                if is_time_left && !is_limited(record_bytes_max) {
                    let found =
                        replicas.search_briefly(&replica, &log, (timestamp != MAX_TIMESTAMP).then_some(timestamp));
                    is_time_left = Instant::now() < began + INLINE_TIME;
                    if let Some(found) = found {
                        put((topic, partition, shown), Ok(found));
                        continue;
                    }
                }
                places.push((topic, partition, shown));
                lookups.push((replica, log, move |log: &LogSnapshot| search_locally(log, timestamp, record_bytes_max)));
            }
        }
    }
    let results = replicas.look_up_all(lookups).await;
    for (place, found) in places.into_iter().zip(results) {
        let found = found.and_then(|found| found).map_err(|ApiError { error, message }| {
            message.into_iter().for_each(|why| context.explain(Cause::Stated(why)));
            error
        });
        put(place, found);
    }
}

fn search_locally(
    log: &LogSnapshot,
    timestamp: i64,
    record_bytes_max: i32,
) -> Result<Result<Found, ApiError>, ReadError> {
    let found = match timestamp {
        MAX_TIMESTAMP => log.max_timestamp_offset()?,
        timestamp => log.offset_for_timestamp(timestamp)?,
    };
    match found.filter(|found| is_limited(record_bytes_max) && found.offset >= log.local_start_offset) {
        Some(found) if reaches_large_record(log, found.offset, record_bytes_max)? => {
            let why = format!(
                "The search by timestamp has reached a compressed record that is larger than the topic's \
                 max.decompressed.message.bytes, which is {record_bytes_max}. Raise that setting"
            );
            Ok(Err(ApiError { error: KafkaError::InvalidRecord, message: Some(why) }))
        }
        _ => Ok(Ok(found)),
    }
}

/// The default limit is above the size of any record, so the batch need not be read a second time.
fn is_limited(record_bytes_max: i32) -> bool {
    (record_bytes_max.unsigned_abs() as usize) < MAX_DECOMPRESSED_BYTES
}

fn partition_response(index: i32, found: Result<Found, KafkaError>) -> ListOffsetsPartitionResponse {
    let mut out = ListOffsetsPartitionResponse::default().with_partition_index(index);
    match found {
        Err(error) => out.error_code = error.code(),
        Ok(None) => {}
        Ok(Some(found)) => {
            out.timestamp = found.timestamp;
            out.offset = found.offset;
            out.leader_epoch = found.leader_epoch.unwrap_or(-1);
        }
    }
    out
}

fn is_supported(timestamp: i64, version: i16) -> bool {
    match timestamp {
        0.. | LATEST | EARLIEST => true,
        MAX_TIMESTAMP => version >= 7,
        EARLIEST_LOCAL => version >= 8,
        LATEST_TIERED => version >= 9,
        EARLIEST_PENDING_UPLOAD => version >= 11,
        _ => false,
    }
}

/// The bound on the offsets that a search may reveal.
#[derive(Clone, Copy)]
struct Shown {
    below: i64,
    /// The error to return if no offset below the bound is found.
    otherwise: Option<KafkaError>,
}

impl Shown {
    fn of(self, found: Found) -> Result<Found, KafkaError> {
        match found.filter(|found| found.offset < self.below) {
            None => self.otherwise.map_or(Ok(None), Err),
            found => Ok(found),
        }
    }
}

/// Looks up one partition's offset. If that needs records, it stores a search in `search`, whose result then replaces
/// the returned value.
fn look_up(
    context: &RequestContext,
    request: &ListOffsetsRequest,
    topic: &str,
    asked: &ListOffsetsPartition,
    search: &mut Option<(Pending, Shown)>,
) -> Result<Found, KafkaError> {
    let version = context.version();
    if !is_supported(asked.timestamp, version) {
        return Err(KafkaError::UnsupportedVersion);
    }
    let node = context.node();
    let replica = node.find_replica(topic, asked.partition_index)?;
    let view = replica.view();
    let only_from_leader = request.replica_id != DEBUGGING_REPLICA;
    view.check_leader(asked.current_leader_epoch, only_from_leader)?;
    let bound = match (request.replica_id.0, request.isolation_level) {
        (CONSUMER, 1) => ReadBound::LastStableOffset,
        (CONSUMER, _) => ReadBound::HighWatermark,
        _ => ReadBound::LogEndOffset,
    };
    let last_fetchable = view.bound(bound);
    // A new leader must not return offsets below what an earlier leader may have shown. (The last stable offset may lie
    // below its epoch for as long as a transaction stays open.)
    let not_available =
        view.is_leader && bound != ReadBound::LogEndOffset && view.leader_start_offset > view.log.high_watermark;
    let unavailable = if version >= 5 { KafkaError::OffsetNotAvailable } else { KafkaError::LeaderNotAvailable };
    let shown = Shown { below: last_fetchable, otherwise: not_available.then_some(unavailable) };
    if let Some(remote) = node.remote.as_ref().filter(|_| replica.settings().tiering.is_some()) {
        match asked.timestamp {
            EARLIEST_LOCAL => return Ok(Some(view.log.with_epoch(view.log.local_start_offset))),
            LATEST_TIERED => return shown.of(Some(remote.with_tiered(&replica, &view.log, |it| it.latest_tiered()))),
            EARLIEST_PENDING_UPLOAD => {
                return shown.of(Some(remote.with_tiered(&replica, &view.log, |it| it.earliest_pending_upload())));
            }
            0.. if view.log.is_remote(view.log.log_start_offset) => {
                *search = Some((Pending::Remote(remote.search(&replica, asked.timestamp)), shown));
                return Ok(None);
            }
            _ => {}
        }
    }
    match asked.timestamp {
        LATEST if not_available => Err(unavailable),
        LATEST => Ok(Some(TimestampAndOffset {
            timestamp: -1,
            offset: last_fetchable,
            leader_epoch: Some(view.leader_epoch),
        })),
        EARLIEST | EARLIEST_LOCAL => Ok(Some(view.log.earliest())),
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => {
            Ok(Some(TimestampAndOffset { timestamp: -1, offset: -1, leader_epoch: Some(-1) }))
        }
        0.. if view.log.is_known_to_end_before(asked.timestamp) => shown.of(None),
        timestamp => {
            *search = Some((Pending::Local { log: Arc::clone(&view.log), replica, timestamp }, shown));
            Ok(None)
        }
    }
}

/// Whether a search that ends at `offset` has to decompress a record of more than `bytes_max` bytes.
fn reaches_large_record(log: &LogSnapshot, offset: i64, bytes_max: i32) -> Result<bool, ReadError> {
    let (batch, _memory) = log.read(offset, 1, log.log_end_offset, true)?.read_reserved()?;
    let is_compressed = |header: &BatchHeader| header.compression().is_ok_and(|codec| codec != CompressionType::None);
    let Some(header) = BatchHeader::parse(&batch).ok().filter(is_compressed) else { return Ok(false) };
    let Ok(records) = RecordStream::new(&batch, MAX_DECOMPRESSED_BYTES) else { return Ok(false) };
    let mut records = records.with_record_limit(bytes_max);
    loop {
        match records.next_meta() {
            Some(Ok(record)) if header.record_offset(record.offset_delta) < offset => {}
            last => return Ok(matches!(last, Some(Err(BatchError::InvalidRecord(_))))),
        }
    }
}
