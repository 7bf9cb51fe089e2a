//! The headers of new dead letters, for the failure report. Frameworks put the exception that caused one there.
//!
//! A dead-letter topic is recognized by its name. Invariant: only a user who may read the topic sees its headers.

use super::logs;
use crate::http::User;
use crate::http::serializer::Subjects;
use crate::http::ui::{Allowances, Committed, Selector};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_base::words::counted;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TOPICS_MAX: usize = 3;
const HEADERS_MAX: usize = 5;
const SHOWN_CHARS_MAX: usize = 200;
/// How far before the end of a partition its last record is looked for. Transaction markers can follow it.
const OFFSETS_MAX: i64 = 5;
/// After this time, the report leaves out the dead letters that have not been read.
const READ_TIME_MAX: Duration = Duration::from_secs(5);
/// A header is shown first if its name has one of these words.
const CAUSE_WORDS: [&str; 4] = ["exception", "error", "reason", "cause"];

/// Describes the last record of the dead-letter topics that have received one. `activity` is the JSON of `/activity`.
pub(crate) async fn describe(node: &Arc<Node>, user: &User, allowances: &Allowances, activity: &Value) -> Vec<String> {
    let topics = Vec::from_iter(items(&activity["topics"]).iter().filter(|it| {
        let name = it["topic"].as_str().unwrap_or_default();
        is_dead_letter_topic(name)
            && it["state"] == "exists"
            && it["written"].as_i64() > it["aborted"].as_i64()
            && user.may(Operation::Read, Resource::Topic(name))
    }));
    let deadline = Instant::now() + READ_TIME_MAX;
    let mut lines = Vec::new();
    for topic in topics.into_iter().take(TOPICS_MAX) {
        let described = time::timeout_at(deadline, Box::pin(describe_last(node, allowances, topic))).await;
        lines.extend(described.ok().flatten().unwrap_or_default());
    }
    lines
}

fn is_dead_letter_topic(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let separators = ['.', '-', '_'];
    name.split(separators).any(|word| word.ends_with("dlq") || word.ends_with("dlt"))
        || name.replace(separators, "").contains("deadletter")
}

/// Returns `None` if the record cannot be read, or has no headers.
async fn describe_last(node: &Arc<Node>, allowances: &Allowances, activity: &Value) -> Option<Vec<String>> {
    let topic = node.metadata.image().topic(activity["topic"].as_str()?).cloned()?;
    let mut ranges = BTreeMap::new();
    for (index, bounds) in logs::bounds(node, &topic).await {
        if items(&activity["writers"]).iter().any(|it| items(&it["partitions"]).contains(&index.into())) {
            ranges.insert(index, (bounds.stable - OFFSETS_MAX).max(bounds.start)..bounds.stable.max(bounds.start));
        }
    }
    let all = Arc::new(Selector { key: None, headers: Vec::new() });
    let read = Committed::read(node, allowances, &topic, &ranges, &all, Subjects::new()).await.ok()?;
    let record: Value = serde_json::from_str(read.records().next_back().filter(|_| read.truncated.is_none())?).ok()?;
    let headers = items(&record["headers"]);
    let heading = format!("offset {} of {}-{}:", record["offset"], topic.name, record["partition"]);
    (!headers.is_empty()).then(|| [vec![heading], header_lines(headers)].concat())
}

fn header_lines(headers: &[Value]) -> Vec<String> {
    let mut headers = Vec::from_iter(headers.iter().map(|it| (it["name"].as_str().unwrap_or_default(), &it["value"])));
    headers.sort_by_cached_key(|(name, _)| !CAUSE_WORDS.iter().any(|word| name.to_ascii_lowercase().contains(word)));
    let lines = headers.iter().take(HEADERS_MAX).map(|(name, value)| {
        let bytes = value["base64"].as_str().and_then(|text| STANDARD.decode(text).ok());
        let value = bytes.map_or_else(|| "null".to_owned(), |bytes| quoted(&String::from_utf8_lossy(&bytes)));
        format!("  {}: {value}", quoted(name))
    });
    let omitted = headers.len().saturating_sub(HEADERS_MAX);
    lines.chain((omitted > 0).then(|| format!("  and {}", counted(omitted, "more header")))).collect()
}

fn quoted(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_names_of_dead_letter_topics_are_recognized() {
        for name in ["orders.DLT", "orders-dlt", "dlq", "dlq_orders", "ordersDLQ", "dead-letter-topic-orders"] {
            assert!(is_dead_letter_topic(name), "{name}");
        }
        for name in ["orders", "orders.retry", "letters", "deadlines"] {
            assert!(!is_dead_letter_topic(name), "{name}");
        }
    }
}
