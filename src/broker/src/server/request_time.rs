//! The time that requests take: for quotas, while somebody's is limited (`request_percentage`), and for the metrics
//! ([`Counted`]), which also get the errors of each response.
//!
//! As in Kafka the answer goes out first, with the time that it tells the client; then nothing more is read from its connection
//! until that time is over (see [`super::connection`]).

use super::context::{ConnectionInfo, RequestContext};
use super::output::Part;
use super::registry::{Api, FETCH_KEY, PRODUCE_KEY, Reply};
use crate::telemetry::metrics::ErrorCounts;
use crate::time::Instant;
use bytes::{Bytes, BytesMut};
use ottla_protocol::api::PEER;
use ottla_protocol::audit::{api_info, error_codes};
use ottla_protocol::header::{RequestHeader, put_response_header};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Time that a request took on the data workers. Kafka's is that of its request threads and its network threads; what is written
/// is not counted here.
#[derive(Debug, Default)]
pub struct Spent(Mutex<Spending>);

#[derive(Debug, Default)]
struct Spending {
    before: Duration,
    since: Option<Instant>,
    is_settled: bool,
}

impl Spent {
    /// Counts the request as what it has taken until now, and as nothing from here on; for how many milliseconds the client is to
    /// wait. For who has to know before the answer is made.
    pub fn settle(&self, context: &RequestContext) -> i32 {
        let spent = {
            let mut spending = self.0.lock();
            if std::mem::replace(&mut spending.is_settled, true) {
                return 0;
            }
            spending.before + spending.since.map_or(Duration::ZERO, |since| since.elapsed())
        };
        context.node().quotas.request.record(context.client(), spent.as_nanos() as f64 * (100.0 / 1e9))
    }

    /// Does not count the request (replication).
    pub fn exempt(&self) {
        self.0.lock().is_settled = true;
    }
}

/// A request whose time is taken, because somebody's requests are limited.
#[derive(Debug)]
pub struct Timed {
    context: RequestContext,
    spent: Arc<Spent>,
}

impl Timed {
    /// `None` while nobody is limited.
    pub fn of(context: &RequestContext) -> Option<Box<Timed>> {
        let spent = context.spent.as_ref()?;
        Some(Box::new(Timed { context: context.clone(), spent: Arc::clone(spent) }))
    }

    /// Runs a part of the request.
    pub fn measure<R>(timed: &mut Option<Box<Timed>>, f: impl FnOnce() -> R) -> R {
        match timed {
            None => f(),
            Some(timed) => {
                let started = Instant::now();
                timed.spent.0.lock().since = Some(started);
                let result = f();
                let mut spending = timed.spent.0.lock();
                spending.before += started.elapsed();
                spending.since = None;
                result
            }
        }
    }

    /// Counts the request, which is answered by `reply`; tells there for how long the client is to wait.
    pub fn settle(self, reply: &mut Reply) {
        // Nobody is told after acks=0.
        if matches!(reply, Reply::Nothing | Reply::Close(_)) {
            return;
        }
        let throttle_ms = self.spent.settle(&self.context);
        if throttle_ms <= 0 {
            return;
        }
        self.context.throttle(throttle_ms);
        let head = match reply {
            Reply::Frame(frame) => Some(frame),
            Reply::Parts(parts) => parts.iter_mut().find_map(|part| match part {
                Part::Bytes(bytes) => Some(bytes),
                Part::FileRange { .. } => None,
            }),
            Reply::Nothing | Reply::Close(_) => None,
        };
        if let Some(frame) = head {
            tell(frame, &self.context.header, throttle_ms);
        }
    }
}

/// Where `throttle_time_ms` stands in the body of a response other than Produce's; `None` where it has none, or not at a fixed place.
fn place_of_throttle_time(key: i16, version: i16) -> Option<usize> {
    let (since, place) = match key {
        // At the end, or none at all.
        17 | 18 | 36 | 38..=41 | 55 => return None,
        2 | 11 | 23 => (2, 0),
        3 | 8 | 9 => (3, 0),
        10 | 12 | 13 | 14 | 15 | 16 | 20 => (1, 0),
        // Behind the error.
        47 => (0, 2),
        _ => (0, 0),
    };
    (version >= since).then_some(place)
}

/// `throttle_time_ms` in the body of such a response; 0 where it has none.
pub(super) fn throttle_time_in(key: i16, version: i16, body: &[u8]) -> i32 {
    let field = place_of_throttle_time(key, version).and_then(|at| body.get(at..)?.first_chunk());
    field.map_or(0, |field| i32::from_be_bytes(*field))
}

/// Writes `throttle_ms` into a whole frame, unless it says more already.
fn tell(frame: &mut Bytes, header: &RequestHeader, throttle_ms: i32) {
    let at = if header.api_key == PRODUCE_KEY {
        match (header.api_version, frame.last()) {
            (..9, _) => frame.len().checked_sub(4),
            // Before the tagged fields; where there are some, it is not told, but holds all the same.
            (_, Some(0)) => frame.len().checked_sub(5),
            _ => None,
        }
    } else {
        let mut head = BytesMut::new();
        put_response_header(header, &mut head);
        place_of_throttle_time(header.api_key, header.api_version).map(|place| 4 + head.len() + place)
    };
    let Some(at) = at else { return };
    let mut told = BytesMut::from(std::mem::take(frame));
    if let Some(field) = told.get_mut(at..).and_then(|rest| rest.first_chunk_mut::<4>()) {
        *field = i32::from_be_bytes(*field).max(throttle_ms).to_be_bytes();
    }
    *frame = told.freeze();
}

/// A request on its way into the node's metrics.
#[derive(Debug)]
pub struct Counted {
    api: &'static Api,
    version: i16,
    received_ms: u64,
}

impl Counted {
    /// `None` if nobody can read the metrics.
    pub fn of(context: &RequestContext, api: &'static Api) -> Option<Counted> {
        let is_shown = context.node().metrics.is_shown;
        is_shown.then(|| Counted { api, version: context.version(), received_ms: context.received.mono_ms })
    }

    pub fn answered(self, connection: &ConnectionInfo, reply: &Reply) {
        let node = &connection.node;
        let ms = node.clock.now().mono_ms.saturating_sub(self.received_ms);
        node.metrics.answered(self.api.name, self.version, ms);
        if self.api.key == FETCH_KEY {
            let follows = connection.is_controller || connection.follower.load(Ordering::Relaxed) >= 0;
            node.metrics.answered(if follows { "FetchFollower" } else { "FetchConsumer" }, self.version, ms);
        }
        // Responses in parts have records, and their handlers count their errors.
        if let Reply::Frame(frame) = reply
            && self.api.key != PEER
        {
            node.metrics.count_errors(self.api.name, || errors_in(self.api.key, self.version, frame));
        }
    }
}

/// The error codes in a whole response frame that this node has encoded.
pub(super) fn errors_in(api_key: i16, version: i16, frame: &[u8]) -> ErrorCounts {
    let mut counts = ErrorCounts::default();
    let _ = error_codes(api_key, version, &frame[body_position(api_key, version).min(frame.len())..], |code| {
        counts.add(code)
    });
    counts
}

/// Behind the size of such a frame, the correlation id and the header's empty tagged fields.
pub(super) fn body_position(api_key: i16, version: i16) -> usize {
    8 + usize::from(api_info(api_key).is_some_and(|api| api.response_header_version(version) >= 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One API of each kind, in every version.
    #[test]
    fn the_time_is_written_where_the_codec_reads_it() {
        use kafka_protocol::messages::{
            CreateTopicsResponse, DescribeClusterResponse, FindCoordinatorResponse, HeartbeatResponse,
            MetadataResponse, OffsetDeleteResponse, ProduceResponse,
        };
        use kafka_protocol::protocol::{Decodable, Encodable};
        fn check<R: Encodable + Decodable + Default>(
            key: i16,
            versions: std::ops::RangeInclusive<i16>,
            first: i16,
            time: impl Fn(&R) -> i32,
        ) {
            for api_version in versions {
                let header = RequestHeader { api_key: key, api_version, correlation_id: 7, client_id: None };
                let mut frame = BytesMut::new();
                frame.extend([0; 4]);
                put_response_header(&header, &mut frame);
                let head = frame.len();
                R::default().encode(&mut frame, api_version).unwrap();
                let mut frame = frame.freeze();
                tell(&mut frame, &header, 1234);
                let read = R::decode(&mut frame.slice(head..), api_version).unwrap();
                assert_eq!(time(&read), if api_version >= first { 1234 } else { 0 }, "{key} v{api_version}");
            }
        }
        check::<ProduceResponse>(0, 3..=13, 1, |r| r.throttle_time_ms);
        check::<MetadataResponse>(3, 0..=13, 3, |r| r.throttle_time_ms);
        check::<FindCoordinatorResponse>(10, 0..=6, 1, |r| r.throttle_time_ms);
        check::<HeartbeatResponse>(12, 0..=4, 1, |r| r.throttle_time_ms);
        check::<CreateTopicsResponse>(19, 2..=7, 2, |r| r.throttle_time_ms);
        check::<OffsetDeleteResponse>(47, 0..=0, 0, |r| r.throttle_time_ms);
        check::<DescribeClusterResponse>(60, 0..=2, 0, |r| r.throttle_time_ms);
    }
}
