//! The message of a timeout: what was expected, what was found, and where records did go. The test packages show it
//! as it is.
//!
//! Invariant: it names only the topics and transactional ids that the user may describe.

use super::logs;
use super::query::Query;
use crate::admin_client::offsets::{self, OffsetSpec};
use crate::http::controls::start::partitions_of;
use crate::http::ui::{Selector, Skipped, describe_transactions, document};
use crate::http::{User, fields};
use ottla_base::ids::{TRANSACTION_STATE_TOPIC, is_internal_topic};
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// After this time, the message leaves out what other nodes have not reported.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(5);
const LISTED_MAX: usize = 5;
/// The most open transactions that are searched for the topic.
const TRANSACTIONS_MAX: usize = 1000;

/// What a wait has seen so far.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub found: usize,
    skipped: Skipped,
    /// Why the last round could not read everything.
    pub obstacle: Option<String>,
    /// A partition in which an open transaction still hides acknowledged records.
    pub blocked: Option<i32>,
}

impl Progress {
    pub(super) fn add(&mut self, found: usize, skipped: &Skipped) {
        self.found += found;
        self.skipped.aborted += skipped.aborted;
        self.skipped.unmatched += skipped.unmatched;
        self.skipped.last_key = skipped.last_key.clone().or(self.skipped.last_key.take());
    }
}

pub(crate) async fn explain(node: &Arc<Node>, user: &User, mut query: Query, progress: &Progress) -> String {
    let Progress { found, skipped, obstacle, blocked } = progress;
    let expected = if *found >= query.count { "to read all records".to_owned() } else { records(query.count) };
    let mut lines = vec![format!(
        "Expected {expected} in topic {}{}, but found {found} within {} ms.",
        fields::shown(&query.topic.as_str().into()),
        conditions(&query.selector),
        query.timeout.as_millis()
    )];
    lines.extend(obstacle.iter().map(|why| format!("Some records may be missing: {why}.")));
    lines.extend(
        blocked.map(|index| format!("An open transaction hides acknowledged records in {}-{index}.", query.topic)),
    );
    if skipped.unmatched > 0 {
        let key = skipped.last_key.as_ref().map(|key| format!(" The last other key was {key}."));
        lines.push(format!("{} did not match the filter.{}", records(skipped.unmatched), key.unwrap_or_default()));
    }
    if skipped.aborted > 0 {
        lines.push(format!("Aborted transactions wrote {} to the topic.", records(skipped.aborted)));
    }
    let searching = async {
        let topic = node.metadata.image().topic(&query.topic).cloned();
        match topic {
            Some(topic) => lines.extend(unread(node, user, &mut query, &topic).await),
            None => lines.push("The topic does not exist.".to_owned()),
        }
        lines.extend(other_topics(node, user, &mut query).await);
    };
    _ = time::timeout(SEARCH_TIME_MAX, searching).await;
    lines.join("\n")
}

fn records(count: usize) -> String {
    format!("{count} record{}", if count == 1 { "" } else { "s" })
}

/// Describes a number of offsets. Transaction markers have offsets too.
fn estimate(node: &Node, offsets: i64) -> String {
    let has_markers = node.metadata.image().topic(TRANSACTION_STATE_TOPIC).is_some();
    format!("{}{}", if has_markers { "up to " } else { "" }, records(offsets as usize))
}

fn conditions(selector: &Selector) -> String {
    let text = |bytes: &[u8]| match document(bytes) {
        // Parsing it would round its numbers.
        Some(json) => fields::shortened(json),
        None => fields::shown(&String::from_utf8_lossy(bytes).into()),
    };
    let key = selector.key.iter().map(|key| format!("the key {}", text(&key.given)));
    let headers = selector.headers.iter().take(LISTED_MAX).map(|(name, value)| {
        let value = value.as_deref().map(String::from_utf8_lossy);
        format!("the header {}: {}", fields::shown(&String::from_utf8_lossy(name).into()), fields::shown(&value.into()))
    });
    let all = Vec::from_iter(key.chain(headers));
    if all.is_empty() { String::new() } else { format!(" with {}", all.join(" and ")) }
}

/// Describes the records of the topic that are before the start, or after the last stable offset.
async fn unread(node: &Arc<Node>, user: &User, query: &mut Query, topic: &TopicImage) -> Vec<String> {
    let bounds = logs::bounds(node, topic).await;
    let mut lines = Vec::new();
    if let Some((index, first)) = bounds.iter().find(|(_, it)| it.stable < it.log_end) {
        let open = logs::transactions_in(node, &["Ongoing", "PrepareCommit", "PrepareAbort"]).await;
        let (open, _) = describe_transactions(node, &open[..open.len().min(TRANSACTIONS_MAX)]).await;
        let mut open = open.iter().filter(|transaction| {
            transaction.topics.iter().any(|it| **it.topic == *topic.name && it.partitions.contains(index))
                && user.may(Operation::Describe, Resource::TransactionalId(&transaction.transactional_id))
        });
        let why = match open.next() {
            Some(it) => format!("the transaction of {} is still open", fields::shown(&(**it.transactional_id).into())),
            None => "they are in an open transaction, or not replicated yet".to_owned(),
        };
        lines.push(format!("{}-{index} has uncommitted records from offset {}: {why}.", topic.name, first.stable));
    }
    let earlier = bounds
        .iter()
        .filter_map(|(index, it)| Some((query.since.offset(topic.id, *index, it.log_end)? - it.start).max(0)));
    if let earlier @ 1.. = earlier.sum() {
        let earlier = estimate(node, earlier);
        lines
            .push(format!("The topic has {earlier} from before the test began. Read from the beginning to get those."));
    }
    lines
}

/// Lists the other topics that have received records, those with the most similar names first.
async fn other_topics(node: &Arc<Node>, user: &User, query: &mut Query) -> Vec<String> {
    let image = node.metadata.image_full();
    let is_listed = |name: &str| name != query.topic && !is_internal_topic(name) && name != ottla_registry::TOPIC;
    let topics = image.topics().filter(|it| is_listed(&it.name));
    let topics = Vec::from_iter(topics.filter(|it| user.may(Operation::Describe, Resource::Topic(&it.name))));
    let partitions = Vec::from_iter(topics.iter().flat_map(|topic| partitions_of(topic)));
    let at = |spec| offsets::of_partitions(node, partitions.clone(), spec);
    let (starts, ends) = tokio::join!(at(OffsetSpec::Start), at(OffsetSpec::LogEnd));
    let mut written = BTreeMap::<&str, i64>::new();
    for (partition @ (name, index), end) in &ends {
        let Some((topic, start)) = image.topic(name).zip(starts.get(partition)) else { continue };
        let Some(since) = query.since.offset(topic.id, *index, *end) else { continue };
        if let count @ 1.. = end - since.max(*start) {
            *written.entry(name).or_default() += count;
        }
    }
    let mut written = Vec::from_iter(written);
    written.sort_by_cached_key(|(name, _)| fields::distance(&query.topic, name));
    let listed = written.iter().take(LISTED_MAX).map(|(name, count)| format!("{name:?} ({})", estimate(node, *count)));
    let mut listed = Vec::from_iter(listed);
    if written.len() > LISTED_MAX {
        listed.push(format!("and {} more", written.len() - LISTED_MAX));
    }
    let mut lines = Vec::new();
    if !listed.is_empty() {
        lines.push(format!("Other topics received records: {}.", listed.join(", ")));
    } else if ends.len() == partitions.len() {
        lines.push("No other topic received records.".to_owned());
    }
    // If the topic exists, a similar one is of interest only if it has received records.
    let names = match image.topic(&query.topic) {
        Some(_) => Vec::from_iter(written.iter().map(|(name, _)| *name)),
        None => Vec::from_iter(topics.iter().map(|topic| &*topic.name)),
    };
    lines.extend(fields::nearest(&query.topic, &names).map(|name| format!("Did you mean {name:?}?")));
    lines
}
