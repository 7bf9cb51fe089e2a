//! Reads committed records for `/control/records`, with the scan that the web UI uses.
//!
//! A query first waits for an *allowance*, its share of the memory for reading records. Its [`Lease`] holds that share
//! until the response is sent. The query asks for the larger [`Need`], because it never truncates a record. [`Exact`]
//! makes the scan keep only the committed records that the caller's [`Selector`] matches, and count the others.

use super::allowance::{Allowances, Lease, Need};
use super::batches::Unreadable;
use super::content::Content;
use super::exact::{Exact, Selector, Skipped};
use super::records;
use super::scan::{Cursor, Direction, Scan};
use super::shown::{Object, Shown};
use crate::http::serializer::Subjects;
use crate::http::{HttpResult, Rejection};
use bytes::Bytes;
use ottla_base::work_memory::Denied;
use ottla_metadata::TopicImage;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::oneshot;

pub(crate) const RECORDS_MAX: usize = 10_000;
/// The size of the records in a response: their bytes, and their decoded JSON.
const BYTES_MAX: usize = 16 << 20;

/// The matching records in one range of offsets for each partition.
#[derive(Debug)]
pub(crate) struct Committed<'a> {
    records: Vec<Shown>,
    /// The reason, if a limit has left out matching records.
    pub truncated: Option<String>,
    /// How far each partition has been read. It is before the end of its range if its leader did not respond.
    pub reached: BTreeMap<i32, i64>,
    pub skipped: Skipped,
    /// Keeps the memory of `records` reserved until they are dropped or sent.
    lease: Lease<'a>,
}

impl<'a> Committed<'a> {
    /// Fails with 503 if another attempt may succeed. Precondition: the user may read the topic, and no range ends
    /// after its partition's last stable offset.
    pub(crate) async fn read(
        node: &Arc<Node>,
        allowances: &'a Allowances,
        topic: &TopicImage,
        ranges: &BTreeMap<i32, Range<i64>>,
        selector: &Arc<Selector>,
        subjects: Subjects,
    ) -> HttpResult<Committed<'a>> {
        // A control runs to its end, even if its caller has gone.
        let (caller, _waiting) = oneshot::channel();
        let mut lease = allowances.lease(caller);
        let allowance = lease.take(Need::Complete).await?;
        let exact = Some(Exact { selector: Arc::clone(selector), subjects, skipped: Skipped::default() });
        let content = Content { exact, ..records::content(node, topic, Need::Complete, allowance) };
        let cursors = ranges.iter().map(|(index, it)| (*index, Cursor::new(it.start, it.start, it.end, it.end)));
        let mut scan = Scan::new(cursors.collect(), Direction::Newer, content, RECORDS_MAX + 1, allowance);
        // Unlike in the web UI, a record's weight is the length of its text, so twice as much fits into the allowance.
        scan.weight_max = 2 * allowance.shown_bytes_max();
        while !scan.wanted().is_empty() {
            scan = records::read(node, topic, scan, node.config.waits.records_query, &lease).await?;
        }
        if let Some(why) = records::failure(topic, &scan) {
            let is_busy = matches!(scan.failure, Some((_, Unreadable::Memory(Denied::Busy))));
            return Err(if is_busy { Rejection::unavailable(why) } else { Rejection::conflict(why) });
        } else if scan.content.decoder.has_failed {
            return Err(Rejection::unavailable(
                "the schema registry does not respond, so the records cannot be decoded",
            ));
        }
        let (records, limit) = within_limits(scan.finish());
        let has_more = scan.cursors.values().any(|it| !it.has_failed && it.left(Direction::Newer) > 0);
        let truncated = limit.or(has_more.then_some(Limit::Memory)).map(|limit| {
            format!(
                "the response has only the first {} matching record(s) of topic {:?}, because {limit}. Filter by key \
                 or header, or use a consumer",
                records.len(),
                topic.name
            )
        });
        let reached = scan.cursors.iter().map(|(index, cursor)| (*index, cursor.at)).collect();
        let skipped = scan.content.exact.take().map(|exact| exact.skipped).unwrap_or_default();
        Ok(Committed { records, truncated, reached, skipped, lease })
    }

    /// Returns each record as JSON text.
    pub(crate) fn records(&self) -> impl ExactSizeIterator<Item = &str> + DoubleEndedIterator {
        self.records.iter().map(|record| record.json.as_str())
    }

    pub(crate) fn into_body(self) -> Bytes {
        let mut text = String::new();
        let mut body = Object::new(&mut text);
        body.texts("records", self.records);
        body.value("truncated", self.truncated);
        drop(body);
        self.lease.into_body(text + "\n")
    }
}

/// Why a response is truncated.
#[derive(Clone, Copy, Debug, thiserror::Error)]
enum Limit {
    #[error("it is limited to {RECORDS_MAX} records and {} MiB", BYTES_MAX >> 20)]
    Response,
    #[error("more would not fit into the node's memory for reading records, in which headers take extra space")]
    Memory,
}

/// Takes the results of [`super::exact::show`], up to the first that exceeds a limit.
fn within_limits(mut records: Vec<Shown>) -> (Vec<Shown>, Option<Limit>) {
    let mut size = 0;
    let exceeding = records.iter().enumerate().find_map(|(at, record)| {
        size += record.size;
        if at == RECORDS_MAX || size > BYTES_MAX {
            Some((at, Limit::Response))
        } else {
            record.json.is_empty().then_some((at, Limit::Memory))
        }
    });
    records.truncate(exceeding.map_or(usize::MAX, |(at, _)| at));
    (records, exceeding.map(|(_, limit)| limit))
}
