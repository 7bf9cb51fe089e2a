//! `/control/start`: the end offsets of all partitions, from which `/control/records` reads.
//!
//! The caller keeps them as an opaque text. So they need no memory on a node, and survive a restart. A time would not
//! do, because producers choose the timestamps of their records.
//!
//! Invariant: an offset that could not be taken is marked as unknown, and never stands for the beginning. The text then
//! contains [`UNKNOWN`], which tells the caller to have it completed later.

use crate::admin_client::offsets::{self, OffsetSpec, Partition};
use crate::http::{Fields, HttpResult, Rejection, User};
use ottla_base::ids::{Uuid, is_internal_topic, uuid_from_text, uuid_to_text};
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::{self, Instant};
use ottla_server::node::Node;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// This is enough for 100,000 partitions.
const TEXT_BYTES_MAX: usize = 1 << 20;
/// How long a leader that is moving or returning is waited for.
const LEADER_TIME_MAX: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(5);
/// Stands for an offset, or for a whole start that the caller could not take.
const UNKNOWN: &str = "?";

/// The default is the beginning of every topic.
#[derive(Debug, Default)]
pub(super) struct Start {
    /// The offsets of each topic, by partition index. A topic that is deleted and created again has another id.
    ends: BTreeMap<Uuid, Vec<Option<i64>>>,
    /// The [`fingerprint`]s of the topics that had records, but that the user could not describe. Without them, a later
    /// login would take such a topic for a new one.
    omitted: BTreeSet<u32>,
    is_unknown: bool,
}

pub(super) async fn take(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let earlier = Start::in_field(&Fields::parse(body, &["complete"])?, "complete")?;
    node.wait_for_existing_topics().await;
    let start = match earlier {
        Some(earlier) if !earlier.is_unknown => earlier.completed(node, user).await,
        Some(_) => Start::of_topics(node, user, |_| true, Leaderless::Wait).await,
        None => Start::now(node, user).await,
    };
    Ok(json!({ "start": start.to_text() }))
}

pub(super) fn unknown() -> Rejection {
    Rejection::conflict(
        "the test's start is unknown, because a node was down or paused or a login was missing when the test began. \
         Restart or resume the node, or log in, before the test writes records, or read from the beginning",
    )
}

/// What to do about a partition that has no leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Leaderless {
    Skip,
    /// Its node may have returned just now.
    Wait,
}

impl Start {
    pub(super) async fn now(node: &Arc<Node>, user: &User) -> Start {
        Start::of_topics(node, user, |_| true, Leaderless::Skip).await
    }

    async fn of_topics(
        node: &Arc<Node>,
        user: &User,
        is_wanted: impl Fn(Uuid) -> bool,
        leaderless: Leaderless,
    ) -> Start {
        let image = node.metadata.image_full();
        let topics = Vec::from_iter(image.topics().filter(|it| !is_internal_topic(&it.name) && is_wanted(it.id)));
        let mut missing = Vec::from_iter(topics.iter().flat_map(|topic| partitions_of(topic)));
        let mut ends = BTreeMap::new();
        let deadline = Instant::now() + LEADER_TIME_MAX;
        loop {
            // The high watermark would leave out records that were acknowledged with `acks=1`.
            ends.append(&mut offsets::of_partitions(node, missing.clone(), OffsetSpec::LogEnd).await);
            missing.retain(|it| !ends.contains_key(it) && (leaderless == Leaderless::Wait || has_leader(node, it)));
            if missing.is_empty() || Instant::now() >= deadline {
                break;
            }
            time::sleep(RETRY_PAUSE).await;
        }
        let mut start = Start::default();
        for topic in topics {
            let ends = Vec::from_iter(partitions_of(topic).iter().map(|partition| ends.get(partition).copied()));
            if ends.iter().all(|end| *end == Some(0)) {
                continue;
            } else if user.may(Operation::Describe, Resource::Topic(&topic.name)) {
                start.ends.insert(topic.id, ends);
            } else {
                start.omitted.insert(fingerprint(topic.id));
            }
        }
        start
    }

    /// Takes the offsets that are unknown, and keeps the others.
    async fn completed(mut self, node: &Arc<Node>, user: &User) -> Start {
        let is_incomplete = |id| match self.ends.get(&id) {
            Some(ends) => ends.contains(&None),
            None => self.omitted.contains(&fingerprint(id)),
        };
        let mut now = Start::of_topics(node, user, is_incomplete, Leaderless::Wait).await;
        for (id, ends) in &mut self.ends {
            let current = now.ends.remove(id);
            if now.omitted.remove(&fingerprint(*id)) {
                continue;
            }
            for (index, end) in ends.iter_mut().enumerate() {
                *end = end.or(current.as_ref().and_then(|all| all.get(index).copied()).unwrap_or(Some(0)));
            }
        }
        now.ends.append(&mut self.ends);
        now
    }

    /// Whether no offset at all is known.
    pub(crate) fn is_unknown(&self) -> bool {
        self.is_unknown
    }

    /// Returns the offset from which a partition that now ends at `log_end` is read, if it is known. A larger offset
    /// dates from before a reset, and is dropped, so that it stays without effect when the partition has grown.
    pub(super) fn offset(&mut self, topic: Uuid, index: i32, log_end: i64) -> Option<i64> {
        let Some(ends) = self.ends.get_mut(&topic) else {
            return (!self.is_unknown && !self.omitted.contains(&fingerprint(topic))).then_some(0);
        };
        let Some(offset) = ends.get_mut(index as usize) else { return Some(0) };
        if log_end == 0 || *offset > Some(log_end) {
            *offset = Some(0);
        }
        *offset
    }

    /// Writes `ID:OFFSET,?;ID:OFFSET;?FINGERPRINT`.
    pub(crate) fn to_text(&self) -> String {
        let topics = self.ends.iter().map(|(id, ends)| {
            let ends = ends.iter().map(|end| end.map_or_else(|| UNKNOWN.to_owned(), |end| end.to_string()));
            format!("{}:{}", uuid_to_text(*id), Vec::from_iter(ends).join(","))
        });
        Vec::from_iter(topics.chain(self.omitted.iter().map(|it| format!("{UNKNOWN}{it}")))).join(";")
    }

    pub(crate) fn in_field(fields: &Fields, name: &str) -> HttpResult<Option<Start>> {
        fields.read(name, Start::parse, "the start that /control/start or /control/reset returned")
    }

    fn parse(value: &Value) -> Option<Start> {
        let text = value.as_str().filter(|text| text.len() <= TEXT_BYTES_MAX)?;
        let mut start = Start { is_unknown: text == UNKNOWN, ..Start::default() };
        for topic in text.split_terminator(';').filter(|_| text != UNKNOWN) {
            if let Some(fingerprint) = topic.strip_prefix(UNKNOWN) {
                start.omitted.insert(fingerprint.parse().ok()?);
                continue;
            }
            let (id, ends) = topic.split_once(':')?;
            let ends = ends.split(',').map(|end| match end {
                UNKNOWN => Some(None),
                _ => end.parse().ok().filter(|end| *end >= 0).map(Some),
            });
            start.ends.insert(uuid_from_text(id)?, ends.collect::<Option<_>>()?);
        }
        Some(start)
    }
}

/// Returns a part of a topic's random id, which is enough to recognize the topic, but not to name it in a request.
fn fingerprint(id: Uuid) -> u32 {
    id.as_u128() as u32
}

pub(crate) fn partitions_of(topic: &TopicImage) -> Vec<Partition> {
    topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)).collect()
}

fn has_leader(node: &Node, (name, index): &Partition) -> bool {
    node.metadata.image().topic(name).and_then(|topic| topic.partition(*index)).is_some_and(|it| it.has_leader())
}
