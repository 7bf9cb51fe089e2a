//! The UI's queries for records: finds where to begin in each partition, and fetches until there are enough.
//!
//! A query keeps no state. Its cursor says where the next one goes on, so a search of any length is many short queries.

use super::rows::ROWS_MAX;
use super::scan::{Cursor, Scan, Truncation};
use super::{schemas, topics};
use crate::http::fields::invalid;
use crate::http::{Answer, Fields, Refusal, User};
use crate::node::Node;
use crate::server::admin_client::ask_each;
use crate::server::admin_client::offsets::{self, OffsetSpec};
use crate::time::Instant;
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::Operation;
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use regex::bytes::{Regex, RegexBuilder};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// After this no further fetch begins.
const TIME_MAX: Duration = Duration::from_millis(500);
const SEARCH_BYTES_MAX: usize = 1000;
/// The limits of one Fetch response, and of one partition in it. A first batch comes whatever its size.
const FETCH_BYTES: i32 = 8 << 20;
const PARTITION_BYTES: i32 = 2 << 20;
const IN_LIST: Truncation = Truncation { field_bytes_max: 1 << 10, headers_max: 20 };
const IN_DETAIL: Truncation = Truncation { field_bytes_max: 16 << 20, headers_max: 1000 };
/// A search from `latest` looks at this many records before the end.
const SEARCHED_LATEST: i64 = 10_000;

enum Start {
    Earliest,
    Latest,
    Offset(i64),
    Time(i64),
    /// The next offset by partition. A partition without one is new, and is read from its start.
    Cursor(BTreeMap<i32, i64>),
}

fn parse_start(value: &Value) -> Option<Start> {
    let whole = |value: &Value| value.as_i64().filter(|number| *number >= 0);
    let entry = |(index, offset): (&String, &Value)| index.parse::<i32>().ok().zip(whole(offset));
    match value.as_str() {
        Some("earliest") => Some(Start::Earliest),
        Some("latest") => Some(Start::Latest),
        _ => match value.as_object().filter(|it| it.len() == 1)?.iter().next()? {
            (kind, offset) if kind == "offset" => whole(offset).map(Start::Offset),
            (kind, time) if kind == "time" => whole(time).map(Start::Time),
            (kind, all) if kind == "cursor" => {
                all.as_object()?.iter().map(entry).collect::<Option<_>>().map(Start::Cursor)
            }
            _ => None,
        },
    }
}

fn parse_search(text: &str) -> Answer<Regex> {
    let build = || RegexBuilder::new(&regex::escape(text)).case_insensitive(true).build().ok();
    let pattern = if text.len() <= SEARCH_BYTES_MAX { build() } else { None };
    pattern.ok_or_else(|| invalid("search", &text.into(), &format!("a text of at most {SEARCH_BYTES_MAX} bytes")))
}

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let fields = Fields::parse(body, &["topic", "partition", "from", "search", "limit"])?;
    let topic = topics::find(node, user, &fields, Operation::Read)?;
    let allowed = r#""earliest", "latest", {"offset":N}, {"time":MS} or {"cursor":{…}}"#;
    let from = fields.read("from", parse_start, allowed)?.unwrap_or(Start::Earliest);
    let limit = fields.number("limit", 1..=ROWS_MAX)?.unwrap_or(50);
    let search = fields.text("search")?.filter(|text| !text.is_empty()).map(parse_search).transpose()?;
    let indexes = indexes(&topic, fields.index("partition")?)?;
    let mut cursors = cursors(node, &topic, &indexes, &from).await;
    if let Start::Latest = from {
        let share = share_of(if search.is_some() { SEARCHED_LATEST } else { limit }, &cursors);
        cursors.values_mut().for_each(|it| it.next = it.next.max(it.end - share));
    }
    let share = if search.is_some() { limit } else { share_of(limit, &cursors) };
    cursors.values_mut().for_each(|it| it.wanted = share);
    // Each partition gives at least one, so that the latest of many are not those of the first few.
    let records_max = if search.is_some() { limit } else { 2 * ROWS_MAX };
    let mut scan = read(node, &topic, Scan::new(cursors, search, records_max as usize, IN_LIST)).await?;
    let records = decoded(node, &topic, &mut scan, IN_LIST.field_bytes_max).await;
    // A partition that cannot be read now keeps its place for the next query.
    let mut cursor = if let Start::Cursor(before) = from { before } else { BTreeMap::new() };
    cursor.retain(|index, _| indexes.binary_search(index).is_ok());
    cursor.extend(scan.cursors.iter().map(|(index, it)| (*index, it.next)));
    let unavailable = indexes.iter().filter(|index| scan.cursors.get(index).is_none_or(|it| it.has_failed));
    let unavailable: Vec<_> = unavailable.collect();
    Ok(json!({
        "more": scan.cursors.values().any(|it| it.next < it.end && !it.has_failed),
        "records": records, "cursor": cursor, "scanned": scan.scanned, "unavailable": unavailable,
    }))
}

pub async fn one(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let fields = Fields::parse(body, &["topic", "partition", "offset"])?;
    let topic = topics::find(node, user, &fields, Operation::Read)?;
    let index = fields.required_index("partition")?;
    let offset = fields.required_number("offset", 0..=i64::MAX)?;
    let mut cursors = cursors(node, &topic, &indexes(&topic, Some(index))?, &Start::Offset(offset)).await;
    cursors.values_mut().for_each(|it| it.wanted = 1);
    let mut scan = read(node, &topic, Scan::new(cursors, None, 1, IN_DETAIL)).await?;
    if scan.cursors.get(&index).is_none_or(|it| it.has_failed) {
        return Err(Refusal::unavailable(format!("{}-{index} cannot be read", topic.name)));
    }
    let found = decoded(node, &topic, &mut scan, IN_DETAIL.field_bytes_max)
        .await
        .pop()
        .filter(|record| record["offset"] == offset);
    found.ok_or_else(|| Refusal::missing(format!("{}-{index} has no record at offset {offset}", topic.name)))
}

async fn decoded(node: &Arc<Node>, topic: &TopicImage, scan: &mut Scan, bytes_max: usize) -> Vec<Value> {
    let (mut records, encoded) = scan.take_records();
    if node.metadata.image().topic(ottla_registry::TOPIC).is_some() {
        schemas::decode(node, &topic.name, &mut records, encoded, bytes_max).await;
    }
    records
}

fn indexes(topic: &TopicImage, wanted: Option<i32>) -> Answer<Vec<i32>> {
    match wanted {
        None => Ok(topic.partitions.keys().copied().collect()),
        Some(index) if topic.partition(index).is_some() => Ok(vec![index]),
        Some(index) => Err(Refusal::missing(format!("{} has no partition {index}", topic.name))),
    }
}

/// Returns a cursor for each partition whose leader answers.
async fn cursors(node: &Arc<Node>, topic: &TopicImage, indexes: &[i32], from: &Start) -> BTreeMap<i32, Cursor> {
    let partitions: Vec<_> = indexes.iter().map(|index| (Arc::clone(&topic.name), *index)).collect();
    let at = |spec| offsets::of_partitions(node, partitions.clone(), spec);
    let first = if let Start::Time(ms) = from { OffsetSpec::Time(*ms) } else { OffsetSpec::Start };
    let (starts, stable, ends) = tokio::join!(at(first), at(OffsetSpec::Stable), at(OffsetSpec::End));
    let cursors = ends.into_iter().filter_map(|(partition, end)| {
        let start = starts.get(&partition).map(|start| if *start < 0 { end } else { *start.min(&end) })?;
        let next = match from {
            Start::Earliest | Start::Latest | Start::Time(_) => start,
            Start::Offset(offset) => *offset,
            // An offset beyond the end dates from before the topic was recreated.
            Start::Cursor(before) => before.get(&partition.1).copied().filter(|next| *next <= end).unwrap_or(start),
        };
        let stable = *stable.get(&partition)?;
        Some((partition.1, Cursor { next: next.clamp(start, end), stable, end, ..Cursor::default() }))
    });
    cursors.collect()
}

/// Returns the least number of records per partition that adds up to `all`, if there are as many.
fn share_of(all: i64, cursors: &BTreeMap<i32, Cursor>) -> i64 {
    let mut left: Vec<i64> = cursors.values().map(|it| it.end - it.next).collect();
    left.sort_unstable();
    let mut missing = all;
    for (at, has) in left.iter().enumerate() {
        let share = missing.unsigned_abs().div_ceil((left.len() - at) as u64) as i64;
        if *has >= share {
            return share.max(1);
        }
        missing -= has;
    }
    all
}

async fn read(node: &Arc<Node>, topic: &TopicImage, mut scan: Scan) -> Answer<Scan> {
    let deadline = Instant::now() + TIME_MAX;
    loop {
        // Only a read of committed records tells which are aborted, and it ends at the first open transaction.
        let mut asked = BTreeMap::<(i32, bool), Vec<FetchPartition>>::new();
        let open: Vec<_> = scan.open().collect();
        for (index, cursor) in &open {
            let leader = topic.partition(*index).map_or(-1, |it| it.leader);
            let partition = FetchPartition::default().with_partition(*index).with_fetch_offset(cursor.next);
            let bytes = (FETCH_BYTES / open.len() as i32).clamp(1 << 10, PARTITION_BYTES);
            let is_committed = cursor.next < cursor.stable;
            asked.entry((leader, is_committed)).or_default().push(partition.with_partition_max_bytes(bytes));
        }
        let requests = asked.into_iter().map(|((leader, is_committed), partitions)| {
            let topic = FetchTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions);
            let request = FetchRequest::default().with_max_bytes(FETCH_BYTES).with_isolation_level(is_committed.into());
            (leader, request.with_topics(vec![topic]))
        });
        let requests: Vec<_> = requests.collect();
        let indexes: Vec<_> = open.iter().map(|(index, _)| *index).collect();
        let responses = ask_each(node, requests, 12).await.into_iter().flatten();
        let fetched: Vec<_> = responses.flat_map(|it| it.responses).flat_map(|topic| topic.partitions).collect();
        let scanning = tokio::task::spawn_blocking(move || (scan.consume(&indexes, fetched), scan));
        let has_moved;
        (has_moved, scan) = scanning.await.map_err(|_| Refusal::stopping())?;
        if !has_moved || scan.open().next().is_none() || Instant::now() >= deadline {
            return Ok(scan);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_short_partitions_lack_comes_from_the_long_ones() {
        let share = |all, ends: &[i64]| {
            share_of(all, &(0..).zip(ends.iter().map(|end| Cursor { end: *end, ..Cursor::default() })).collect())
        };
        assert_eq!(
            [share(50, &[100, 100]), share(50, &[0, 3, 1000]), share(50, &[1, 2]), share(2, &[5; 9])],
            [25, 47, 50, 1]
        );
    }
}
