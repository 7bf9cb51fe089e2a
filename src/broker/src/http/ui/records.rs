//! The UI's queries for records: finds where to begin in each partition, and fetches until there are enough.
//!
//! Queries are stateless. A response contains the offsets at both ends of the range that was read, from which the next
//! query continues. A long search or export is therefore a series of short queries.

use super::allowance::{Allowance, Lease, Need};
use super::batches::Unreadable;
use super::content::{Content, Truncation};
use super::decoder::{Decoder, Part};
use super::filter::Filter;
use super::scan::{Cursor, Direction, Scan};
use super::{fan_out, shown, topics};
use crate::admin_client::ask_within;
use crate::admin_client::offsets::{self, OffsetSpec};
use crate::http::fields::invalid;
use crate::http::{Fields, HttpResult, Rejection, User, serializer};
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::Operation;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_registry::Extent;
use ottla_server::node::Node;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// After this time, a search that has read from every partition stops fetching, so that the web UI can show progress.
const SEARCH_TIME: Duration = Duration::from_millis(500);
/// The backoff after an empty fetch, which occurs while records are being loaded from remote storage.
const EMPTY_PAUSE: Duration = Duration::from_millis(20);
const RECORDS_MAX: i64 = 5000;
const TEXT_BYTES_MAX: usize = 1000;
/// The size limits of a Fetch response, and of one partition in it. The first batch is returned regardless of its size.
const FETCH_BYTES: usize = 8 << 20;
const PARTITION_BYTES: i32 = 2 << 20;
const IN_LIST: Truncation = Truncation { field: Extent::Start(1 << 10), headers_max: 20 };
const COMPLETE_FIELD_BYTES_MAX: usize = 16 << 20;
const COMPLETE_HEADERS_MAX: usize = 1000;
/// A query's time includes the wait for its allowance, but it gets at least this fraction of it for reading.
const READING_TIME_DIVISOR: u32 = 5;

/// An offset for each partition. A partition without an entry is new, and is read from its start.
type Offsets = BTreeMap<i32, i64>;

enum Start {
    Earliest,
    Latest,
    Offset(i64),
    Time(i64),
    Cursor(Offsets, Direction),
}

fn non_negative(value: &Value) -> Option<i64> {
    value.as_i64().filter(|number| *number >= 0)
}

fn parse_offsets(value: &Value) -> Option<Offsets> {
    value.as_object()?.iter().map(|(index, offset)| index.parse::<i32>().ok().zip(non_negative(offset))).collect()
}

fn parse_start(value: &Value) -> Option<Start> {
    match value.as_str() {
        Some("earliest") => Some(Start::Earliest),
        Some("latest") => Some(Start::Latest),
        _ => match value.as_object().filter(|it| it.len() == 1)?.iter().next()? {
            (kind, offset) if kind == "offset" => non_negative(offset).map(Start::Offset),
            (kind, time) if kind == "time" => non_negative(time).map(Start::Time),
            (kind, all) if kind == "cursor" => parse_offsets(all).map(|all| Start::Cursor(all, Direction::Newer)),
            (kind, all) if kind == "before" => parse_offsets(all).map(|all| Start::Cursor(all, Direction::Older)),
            _ => None,
        },
    }
}

/// Reads the search or the filter.
fn short_text<'a>(fields: &'a Fields, name: &str) -> HttpResult<Option<&'a str>> {
    let allowed = format!("a text of at most {TEXT_BYTES_MAX} bytes");
    let text = fields.read(name, |value| value.as_str().filter(|text| text.len() <= TEXT_BYTES_MAX), &allowed)?;
    Ok(text.filter(|text| !text.is_empty()))
}

fn parse_search(text: &str) -> HttpResult<Regex> {
    let pattern = RegexBuilder::new(&regex::escape(text)).case_insensitive(true).build();
    pattern.map_err(|_| invalid("search", &text.into(), "a shorter text"))
}

/// Returns what a query shows of records when it has neither a search nor a filter.
pub(super) fn content(node: &Arc<Node>, topic: &TopicImage, need: Need, allowance: Allowance) -> Content {
    let field = Extent::Complete(COMPLETE_FIELD_BYTES_MAX.min(allowance.shown_bytes_max()));
    let truncation =
        if need == Need::Complete { Truncation { field, headers_max: COMPLETE_HEADERS_MAX } } else { IN_LIST };
    let decoder = Decoder::start(node, &topic.name, allowance.schema_bytes_max());
    Content { search: None, filter: None, exact: None, truncation, decoder }
}

/// Waits for the allowance. Also returns how long the query may then read.
async fn admit(node: &Node, lease: &mut Lease<'_>, need: Need) -> HttpResult<(Allowance, Duration)> {
    let arrived = Instant::now();
    let allowance = lease.take(need).await?;
    let time = node.config.waits.records_query;
    Ok((allowance, time.saturating_sub(Instant::now().duration_since(arrived)).max(time / READING_TIME_DIVISOR)))
}

pub(super) fn failure(topic: &TopicImage, scan: &Scan) -> Option<String> {
    scan.failure.as_ref().map(|(index, why)| format!("{}-{index} cannot be read: {why}", topic.name))
}

pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value, lease: &mut Lease<'_>) -> HttpResult<String> {
    let fields = Fields::parse(body, &["topic", "partition", "from", "until", "search", "filter", "limit", "whole"])?;
    let topic = topics::find(node, user, &fields, Operation::Read)?;
    let allowed = r#""earliest", "latest", {"offset":N}, {"time":MS}, {"cursor":{…}} or {"before":{…}}"#;
    let from = fields.read("from", parse_start, allowed)?.unwrap_or(Start::Earliest);
    let until = fields.read("until", parse_offsets, "an object with an offset for each partition")?;
    let limit = fields.number("limit", 1..=RECORDS_MAX)?.unwrap_or(50) as usize;
    let is_complete = fields.flag("whole")?;
    let search = short_text(&fields, "search")?.map(parse_search).transpose()?;
    let filter = short_text(&fields, "filter")?.map(Filter::parse).transpose();
    let filter = filter.map_err(|error| Rejection::bad(error.to_string()))?;
    let indexes = indexes(&topic, fields.index("partition")?)?;
    let begun = cursors(node, &topic, &indexes, &from, until.as_ref()).await;
    let (known, direction) = match from {
        Start::Cursor(offsets, direction) => (offsets, direction),
        Start::Latest => (Offsets::new(), Direction::Older),
        _ => (Offsets::new(), Direction::Newer),
    };
    let with_subject = if is_complete { Box::pin(with_subject(node, &topic.name)).await } else { Vec::new() };
    let need = if is_complete { Need::Complete } else { Need::List };
    let (allowance, time_max) = admit(node, lease, need).await?;
    let content = Content { search, filter, ..content(node, &topic, need, allowance) };
    let scan = Scan::new(begun.clone(), direction, content, limit, allowance);
    let mut scan = read(node, &topic, scan, time_max, lease).await?;
    if scan.content.decoder.has_failed && (is_complete || !scan.content.selects_all()) {
        return Err(Rejection::unavailable("the schema registry does not respond, so the records cannot be decoded"));
    }
    let records = scan.finish();

    let (older, newer) = if direction == Direction::Older { (&scan.cursors, &begun) } else { (&begun, &scan.cursors) };
    let is_readable = |index: &i32| scan.cursors.get(index).is_some_and(|it| !it.has_failed);
    let left = |edge: &BTreeMap<i32, Cursor>, direction: Direction| -> i64 {
        edge.iter().filter(|(index, _)| is_readable(index)).map(|(_, it)| it.left(direction)).sum()
    };
    // A partition that cannot be read now keeps its position for the next query.
    let offsets = |edge: &BTreeMap<i32, Cursor>| -> Offsets {
        let at = |index: &i32| edge.get(index).map(|it| it.at).or(known.get(index).copied());
        indexes.iter().filter_map(|index| Some((*index, at(index)?))).collect()
    };
    let scanned: i64 = newer.values().zip(older.values()).map(|(newer, older)| newer.at - older.at).sum();
    let ends: Offsets = begun.iter().map(|(index, it)| (*index, it.end)).collect();
    Ok(shown::object(0, |page| {
        page.value("before", json!(offsets(older)));
        page.value("cursor", json!(offsets(newer)));
        page.value("ends", json!(ends));
        page.value("scanned", scanned);
        page.value("older", left(older, Direction::Older));
        page.value("newer", left(newer, Direction::Newer));
        page.value("more", left(newer, Direction::Newer) > 0);
        page.value("unavailable", Value::from_iter(indexes.iter().copied().filter(|index| !is_readable(index))));
        page.value("failure", failure(&topic, &scan));
        page.value("with_subject", with_subject);
        page.texts("records", records);
    }))
}

/// Returns whether a seed of this topic would encode its `key` or `value`, so that an export must give their other data
/// as bytes. If the registry does not respond, it returns both.
async fn with_subject(node: &Arc<Node>, topic: &str) -> Vec<&'static str> {
    let found = time::timeout(node.config.waits.schema_lookup, serializer::subjects(node, topic)).await;
    let found = found.ok().and_then(Result::ok);
    let parts = Part::BOTH.into_iter().filter(|part| found.as_ref().is_none_or(|it| it.contains_key(part)));
    parts.map(Part::name).collect()
}

pub(super) async fn one(node: &Arc<Node>, user: &User, body: Value, lease: &mut Lease<'_>) -> HttpResult<String> {
    let fields = Fields::parse(body, &["topic", "partition", "offset"])?;
    let topic = topics::find(node, user, &fields, Operation::Read)?;
    let index = fields.required_index("partition")?;
    let offset = fields.required_number("offset", 0..=i64::MAX)?;
    let cursors = cursors(node, &topic, &indexes(&topic, Some(index))?, &Start::Offset(offset), None).await;
    let (allowance, time_max) = admit(node, lease, Need::Complete).await?;
    let scan = Scan::new(cursors, Direction::Newer, content(node, &topic, Need::Complete, allowance), 1, allowance);
    let mut scan = read(node, &topic, scan, time_max, lease).await?;
    if scan.cursors.get(&index).is_none_or(|it| it.has_failed) {
        let why = failure(&topic, &scan).unwrap_or_else(|| format!("{}-{index} cannot be read", topic.name));
        return Err(Rejection::unavailable(why));
    }
    let found = scan.finish().pop().filter(|record| record.offset == offset).map(|record| record.json);
    found.ok_or_else(|| Rejection::missing(format!("{}-{index} has no record at offset {offset}", topic.name)))
}

fn indexes(topic: &TopicImage, wanted: Option<i32>) -> HttpResult<Vec<i32>> {
    match wanted {
        None => Ok(topic.partitions.keys().copied().collect()),
        Some(index) if topic.partition(index).is_some() => Ok(vec![index]),
        Some(index) => Err(Rejection::missing(format!("{} has no partition {index}", topic.name))),
    }
}

/// Returns a cursor for each partition whose leader responds.
async fn cursors(
    node: &Arc<Node>,
    topic: &TopicImage,
    indexes: &[i32],
    from: &Start,
    until: Option<&Offsets>,
) -> BTreeMap<i32, Cursor> {
    let partitions: Vec<_> = indexes.iter().map(|index| (Arc::clone(&topic.name), *index)).collect();
    let at = |spec| offsets::of_partitions(node, partitions.clone(), spec);
    let by_time = async { if let Start::Time(ms) = from { at(OffsetSpec::Time(*ms)).await } else { BTreeMap::new() } };
    let (starts, stable, ends, by_time) =
        tokio::join!(at(OffsetSpec::Start), at(OffsetSpec::Stable), at(OffsetSpec::End), by_time);
    let cursors = ends.into_iter().filter_map(|(partition, end)| {
        let index = partition.1;
        let start = end.min(*starts.get(&partition)?);
        let at = match from {
            Start::Earliest => start,
            Start::Latest => end,
            Start::Offset(offset) => *offset,
            Start::Time(_) => by_time.get(&partition).map(|offset| if *offset < 0 { end } else { *offset })?,
            // An offset beyond the end dates from before the topic was recreated.
            Start::Cursor(offsets, _) => offsets.get(&index).copied().filter(|at| *at <= end).unwrap_or(start),
        };
        let end = until.map_or(end, |until| until.get(&index).map_or(start, |until| (*until).clamp(start, end)));
        Some((index, Cursor::new(at, start, *stable.get(&partition)?, end)))
    });
    cursors.collect()
}

pub(super) async fn read(
    node: &Arc<Node>,
    topic: &TopicImage,
    mut scan: Scan,
    time_max: Duration,
    lease: &Lease<'_>,
) -> HttpResult<Scan> {
    let time = if scan.content.selects_all() { time_max } else { SEARCH_TIME };
    let begun = Instant::now();
    let mut moved = begun;
    let mut partitions_max = usize::MAX;
    loop {
        lease.check_caller()?;
        let mut wanted = scan.wanted();
        wanted.truncate(partitions_max);
        if wanted.is_empty() {
            return Ok(scan);
        }
        let Some(fetched) = fetch(node, requests(topic, &scan, &wanted), scan.allowance).await else {
            // Alone, a partition gets all of the memory for its batch, and its failure affects no other.
            if let [index] = wanted[..] {
                scan.fail(index, Unreadable::LargeBatch(scan.allowance.fetched_bytes_max()));
            }
            partitions_max = 1;
            if Instant::now() >= begun + time_max {
                return Ok(scan);
            }
            continue;
        };
        let scanning = tokio::task::spawn_blocking(move || {
            let has_moved = scan.consume(&wanted, fetched, time, begun + time_max);
            (scan, wanted, has_moved)
        });
        let (scanned, wanted, has_moved) = scanning.await.map_err(|_| Rejection::stopping())?;
        scan = scanned;
        if has_moved {
            moved = Instant::now();
        } else if Instant::now() >= moved + node.config.waits.records_progress {
            scan.give_up(&wanted);
        } else {
            time::sleep(EMPTY_PAUSE).await;
        }
        if Instant::now() >= begun + if scan.has_read_each() { time } else { time_max } {
            return Ok(scan);
        }
    }
}

/// Returns `None` if a response exceeds its share of the allowance.
async fn fetch(
    node: &Arc<Node>,
    requests: Vec<(i32, FetchRequest)>,
    allowance: Allowance,
) -> Option<Vec<PartitionData>> {
    let bytes_max = allowance.fetched_bytes_max() / requests.len();
    let job = |(at, (leader, request)): (i32, (i32, FetchRequest))| {
        let node = Arc::clone(node);
        (at, async move { ask_within(&node, leader, &request, 12, bytes_max).await })
    };
    let jobs: Vec<_> = (0..).zip(requests).map(job).collect();
    let responses = fan_out::join(jobs).await;
    if responses.values().any(|it| matches!(it, Err(KafkaError::MessageTooLarge))) {
        return None;
    }
    Some(responses.into_values().flatten().flat_map(|it| it.responses).flat_map(|topic| topic.partitions).collect())
}

fn requests(topic: &TopicImage, scan: &Scan, wanted: &[i32]) -> Vec<(i32, FetchRequest)> {
    let share = ((FETCH_BYTES.min(scan.allowance.fetch_bytes()) / wanted.len()) as i32).min(PARTITION_BYTES);
    let mut asked = BTreeMap::<(i32, bool), Vec<FetchPartition>>::new();
    for index in wanted {
        let cursor = &scan.cursors[index];
        let leader = topic.partition(*index).map_or(-1, |it| it.leader);
        let partition = FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(cursor.fetch_offset(scan.direction))
            .with_partition_max_bytes(if cursor.needs_larger_fetch { PARTITION_BYTES } else { share });
        asked.entry((leader, cursor.is_decided(scan.direction))).or_default().push(partition);
    }
    let bytes_max = FETCH_BYTES.min(scan.allowance.fetch_bytes() / asked.len()) as i32;
    let requests = asked.into_iter().map(|((leader, is_committed), partitions)| {
        let topic = FetchTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions);
        let request = FetchRequest::default().with_max_bytes(bytes_max).with_isolation_level(is_committed.into());
        (leader, request.with_topics(vec![topic]))
    });
    requests.collect()
}
