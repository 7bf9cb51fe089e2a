//! The registry that a node counts into. What can be read from its state is not kept here: `http/metrics/` looks it up.
//!
//! Owner: the node; any thread counts.
//!
//! Invariant: it grows with the node's topics, listeners and APIs, not with anything that a client names.

use ottla_base::errors::KafkaError;
use ottla_base::ids::Uuid;
use ottla_base::sync::Mutex;
pub use ottla_coordinator::meter::Meter;
use ottla_record::batch::RECORD_BATCH_OVERHEAD;
use ottla_replication::share_partition::Acknowledgement;
use ottla_storage::log::AppendBatch;
use smallvec::SmallVec;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use thread_local::ThreadLocal;

/// The number of recent requests of each kind from which quantiles are computed.
const SAMPLES: usize = 1024;

/// The meters of each topic (`BrokerTopicMetrics`).
#[derive(Clone, Copy, Debug)]
pub enum TopicMeter {
    MessagesIn,
    BytesIn,
    BytesOut,
    BytesRejected,
    TotalProduceRequests,
    FailedProduceRequests,
    TotalFetchRequests,
    FailedFetchRequests,
    SchemaRejectedBatches,
    SchemaDeferredBatches,
    RemoteCopyBytes,
    RemoteCopyRequests,
    RemoteCopyErrors,
    RemoteFetchBytes,
    RemoteFetchRequests,
    RemoteFetchErrors,
    RemoteDeleteRequests,
    RemoteDeleteErrors,
    BuildRemoteLogAuxStateRequests,
    BuildRemoteLogAuxStateErrors,
}

const TOPIC_METERS: usize = 20;

impl TopicMeter {
    pub const LOCAL: [TopicMeter; 8] = [
        Self::MessagesIn,
        Self::BytesIn,
        Self::BytesOut,
        Self::BytesRejected,
        Self::TotalProduceRequests,
        Self::FailedProduceRequests,
        Self::TotalFetchRequests,
        Self::FailedFetchRequests,
    ];
    /// The meters that exist only with tiered storage.
    pub const REMOTE: [TopicMeter; 10] = [
        Self::RemoteCopyBytes,
        Self::RemoteCopyRequests,
        Self::RemoteCopyErrors,
        Self::RemoteFetchBytes,
        Self::RemoteFetchRequests,
        Self::RemoteFetchErrors,
        Self::RemoteDeleteRequests,
        Self::RemoteDeleteErrors,
        Self::BuildRemoteLogAuxStateRequests,
        Self::BuildRemoteLogAuxStateErrors,
    ];
}

/// The meters of one topic. Its replicas hold them, so counting needs no look-up.
#[derive(Debug, Default)]
pub struct TopicMeters([Meter; TOPIC_METERS]);

impl TopicMeters {
    pub(crate) fn mark(&self, meter: TopicMeter, count: usize) {
        self.0[meter as usize].mark(count);
    }

    pub(crate) fn appended(&self, size: BatchSize) {
        self.mark(TopicMeter::MessagesIn, size.records);
        self.mark(TopicMeter::BytesIn, size.bytes);
    }
}

/// The size with which a batch is counted once it is in a log.
#[derive(Clone, Copy, Debug)]
pub struct BatchSize {
    records: usize,
    bytes: usize,
}

impl BatchSize {
    pub(crate) fn of(batch: &AppendBatch) -> BatchSize {
        let records = usize::try_from(batch.header.last_offset_delta).map_or(0, |delta| delta + 1);
        BatchSize { records, bytes: RECORD_BATCH_OVERHEAD + batch.records.len() }
    }
}

#[derive(Debug, Default)]
struct Topics {
    by_id: BTreeMap<Uuid, (Arc<str>, Arc<TopicMeters>)>,
    /// The counts of deleted topics: the node's sums must not fall.
    deleted: [u64; TOPIC_METERS],
}

/// The requests of one kind (`RequestMetrics`).
#[derive(Clone, Debug, Default)]
pub struct Requests {
    pub by_version: BTreeMap<i16, u64>,
    /// How often each error code was in a response, `NONE` too.
    pub errors: BTreeMap<KafkaError, u64>,
    /// When each of the latest requests ended, and how long it took.
    latest_ms: VecDeque<(u64, u32)>,
}

impl Requests {
    /// Returns the quantile `share`, between 0 and 1, of the latest requests' durations.
    pub fn quantile_ms(&self, share: f64) -> u32 {
        let mut times = Vec::from_iter(self.latest_ms.iter().map(|(_, took)| *took));
        times.sort_unstable();
        let rank = (share * times.len() as f64).ceil() as usize;
        times.get(rank.saturating_sub(1)).copied().unwrap_or(0)
    }

    fn merge(&mut self, other: Requests) {
        other.by_version.into_iter().for_each(|(version, count)| *self.by_version.entry(version).or_default() += count);
        other.errors.into_iter().for_each(|(error, count)| *self.errors.entry(error).or_default() += count);
        self.latest_ms.extend(other.latest_ms);
        self.latest_ms.make_contiguous().sort_by_key(|(ended, _)| *ended);
        self.latest_ms.drain(..self.latest_ms.len().saturating_sub(SAMPLES));
    }
}

/// The count of each error code in one response, which may contain thousands of codes.
#[derive(Debug, Default)]
pub(crate) struct ErrorCounts(SmallVec<(i16, u64), 4>);

impl ErrorCounts {
    pub(crate) fn codes(&self) -> impl Iterator<Item = i16> {
        self.0.iter().map(|(code, _)| *code)
    }

    pub(crate) fn add(&mut self, code: i16) {
        match self.0.iter_mut().find(|(known, _)| *known == code) {
            Some((_, count)) => *count += 1,
            None => self.0.push((code, 1)),
        }
    }
}

impl FromIterator<i16> for ErrorCounts {
    fn from_iter<I: IntoIterator<Item = i16>>(codes: I) -> ErrorCounts {
        let mut counts = ErrorCounts::default();
        codes.into_iter().for_each(|code| counts.add(code));
        counts
    }
}

#[derive(Debug, Default)]
pub struct Metrics {
    /// Whether the metrics are exposed. Requests are counted only if they are, because counting reads the clock.
    pub is_shown: bool,
    pub replication_bytes_in: Meter,
    pub replication_bytes_out: Meter,
    pub isr_shrinks: Meter,
    pub isr_expands: Meter,
    pub failed_isr_updates: Meter,
    /// Leaderships that this broker gave up because no in-sync follower could reach it.
    pub handovers: Meter,
    pub unclean_elections: Meter,
    /// Runs of segments that were rewritten with a leader's records, and the bytes that came from the leader.
    pub repairs: Meter,
    pub repaired_bytes: Meter,
    /// These two meters count leaders that were missing committed records. The follower either refused to truncate and
    /// asked for another leader, or set the records aside.
    pub truncations_rejected: Meter,
    pub truncations_set_aside: Meter,
    /// Bytes of logs that were checked, before a first read or in the background.
    pub log_bytes_checked: Meter,
    /// Ranges of offsets that were found missing or corrupt in a local log.
    pub log_losses_found: Meter,
    /// Wrong indexes that a check has found and rebuilt.
    pub log_indexes_rebuilt: Meter,
    /// Share sessions that ended with their connection.
    pub share_session_evictions: Meter,
    /// Records that members of share groups have accepted, released, rejected and renewed.
    pub share_acknowledgements: [Meter; 4],
    topics: Mutex<Topics>,
    /// Each thread counts by itself, and only a scrape takes another thread's lock. A new thread inherits the counts of one that has ended.
    requests: ThreadLocal<Mutex<BTreeMap<&'static str, Requests>>>,
    authentications: Mutex<BTreeMap<(Arc<str>, Authentication), u64>>,
}

/// How a login or a TLS handshake has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Authentication {
    Successful,
    Failed,
    SuccessfulAgain,
    FailedAgain,
}

impl Metrics {
    pub fn new(is_shown: bool) -> Metrics {
        Metrics { is_shown, ..Metrics::default() }
    }

    pub(crate) fn count_authentication(&self, listener: &Arc<str>, outcome: Authentication) {
        if self.is_shown {
            *self.authentications.lock().entry((Arc::clone(listener), outcome)).or_default() += 1;
        }
    }

    pub fn authentications(&self, listener: &str, outcome: Authentication) -> u64 {
        self.authentications.lock().get(&(listener.into(), outcome)).copied().unwrap_or(0)
    }

    /// The meters of a topic that has a replica here.
    pub(crate) fn topic(&self, id: Uuid, name: &Arc<str>) -> Arc<TopicMeters> {
        Arc::clone(&self.topics.lock().by_id.entry(id).or_insert_with(|| (Arc::clone(name), Arc::default())).1)
    }

    /// Counts the records in acknowledgements that a share partition has applied. Gaps are not counted.
    pub(crate) fn acknowledged(&self, all: &[Acknowledgement]) {
        for (offsets, kind) in all.iter().flat_map(Acknowledgement::pieces) {
            if let Some(meter) = usize::try_from(kind - 1).ok().and_then(|at| self.share_acknowledgements.get(at)) {
                meter.mark(usize::try_from(offsets.last.saturating_sub(offsets.first)).map_or(0, |more| more + 1));
            }
        }
    }

    /// Adds `count` to a topic's meter. If the topic is deleted or has no replica here, only the node's total grows.
    pub(crate) fn mark_topic(&self, id: Uuid, meter: TopicMeter, count: usize) {
        let mut topics = self.topics.lock();
        match topics.by_id.get(&id) {
            Some((_, meters)) => meters.mark(meter, count),
            None => topics.deleted[meter as usize] += count as u64,
        }
    }

    pub fn topic_deleted(&self, id: Uuid) {
        let mut topics = self.topics.lock();
        if let Some((_, meters)) = topics.by_id.remove(&id) {
            topics.deleted.iter_mut().zip(&meters.0).for_each(|(sum, meter)| *sum += meter.count());
        }
    }

    /// Returns a meter's total for the node, and its value for each topic.
    pub fn of_topics(&self, meter: TopicMeter) -> (u64, Vec<(Arc<str>, u64)>) {
        let topics = self.topics.lock();
        let at = meter as usize;
        let each: Vec<_> = topics.by_id.values().map(|(name, all)| (Arc::clone(name), all.0[at].count())).collect();
        (topics.deleted[at] + each.iter().map(|(_, count)| count).sum::<u64>(), each)
    }

    /// Counts a served request. `mono_ms` ranges from its arrival to its response.
    pub(crate) fn on_response(&self, request: &'static str, version: i16, mono_ms: Range<u64>) {
        let took_ms = u32::try_from(mono_ms.end.saturating_sub(mono_ms.start)).unwrap_or(u32::MAX);
        let mut all = self.requests.get_or_default().lock();
        let requests = all.entry(request).or_default();
        *requests.by_version.entry(version).or_default() += 1;
        if requests.latest_ms.len() == SAMPLES {
            requests.latest_ms.pop_front();
        }
        requests.latest_ms.push_back((mono_ms.end, took_ms));
    }

    /// Counts the error codes of a response. `counts` is called only if the metrics are exposed.
    pub(crate) fn count_errors(&self, request: &'static str, counts: impl FnOnce() -> ErrorCounts) {
        if !self.is_shown {
            return;
        }
        let counts = counts();
        let mut all = self.requests.get_or_default().lock();
        let errors = &mut all.entry(request).or_default().errors;
        for (code, count) in counts.0 {
            *errors.entry(KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError)).or_default() += count;
        }
    }

    pub fn requests(&self) -> BTreeMap<&'static str, Requests> {
        let mut all = BTreeMap::<_, Requests>::new();
        for (name, requests) in self.requests.iter().flat_map(|of_thread| of_thread.lock().clone()) {
            all.entry(name).or_default().merge(requests);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_topic_stays_in_the_sum_only() {
        let (metrics, name) = (Metrics::default(), Arc::from("t"));
        metrics.topic(Uuid::from_u128(1), &name).mark(TopicMeter::BytesIn, 5);
        metrics.topic_deleted(Uuid::from_u128(1));
        metrics.topic(Uuid::from_u128(2), &name).mark(TopicMeter::BytesIn, 2);
        assert_eq!(metrics.of_topics(TopicMeter::BytesIn), (7, vec![(name, 2)]));
    }

    #[test]
    fn quantiles_are_those_of_the_latest_requests_of_all_threads() {
        let metrics = Metrics::default();
        (0..500).for_each(|_| metrics.on_response("Produce", 9, 0..9_000));
        std::thread::scope(|scope| {
            scope.spawn(|| (1..=1024).for_each(|ms| metrics.on_response("Produce", 9, 10_000..10_000 + ms)));
        });
        let produces = &metrics.requests()["Produce"];
        assert_eq!([0.5, 0.999].map(|share| produces.quantile_ms(share)), [512, 1023]);
        assert_eq!(produces.by_version[&9], 1524);
    }
}
