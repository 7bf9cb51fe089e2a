//! Tells an offset reset from an ordinary commit, and writes the reset to the audit log.
//!
//! The protocol has no request for a reset. An admin client commits without a member id, and so does a consumer that
//! assigns its own partitions. Such a commit counts as a reset
//! - always, if the client id is that of Java's `Admin` or of Ottla's commands, or if the connection has described a
//!   group, as tools do before a reset;
//! - otherwise if it moves an offset back, or is for a group that has had members and that the connection has not just
//!   reset. Only a connection whose first commit was a reset is examined further, so a consumer's commits cost nothing.

use super::RequestContext;
use crate::request::context::ConnectionInfo;
use crate::telemetry::audit;
use ottla_base::errors::KafkaError;
use ottla_base::ids::ZERO_UUID;
use ottla_coordinator::group::api::{
    INVALID_OFFSET, OffsetCommitRequest, OffsetFetchRequest, OffsetFetchTopic, Requester,
};
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_metadata::audit::{OrUnset, PartitionOf, Quoted};
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::sync::atomic::Ordering;

const ADMIN_PREFIXES: [&str; 2] = ["adminclient-", "ottla-"];
/// How many old offsets are read at a time. Each comes with its metadata, which may have 4 KiB.
const READ_AT_ONCE: usize = 2_048;

/// Whether the commit has to go through [`commit`].
#[inline]
pub(super) fn may_be_reset(context: &RequestContext, asked: &OffsetCommitRequest) -> bool {
    let ConnectionInfo { has_committed, last_reset, .. } = &*context.connection;
    asked.member_id.is_empty()
        && asked.generation_id < 0
        && (is_admin(context) || !has_committed.load(Ordering::Relaxed) || last_reset.lock().is_some())
        && audit::is_enabled()
}

fn is_admin(context: &RequestContext) -> bool {
    context.connection.has_described_group.load(Ordering::Relaxed)
        || ADMIN_PREFIXES.iter().any(|prefix| context.client_id().starts_with(prefix))
}

/// Commits the offsets, and logs those that have changed if this is a reset.
pub(super) async fn commit(
    context: &RequestContext,
    requester: Requester,
    asked: OffsetCommitRequest,
) -> Result<GroupResponse, KafkaError> {
    let group = asked.group_id.as_str();
    let mut new = Vec::new();
    for topic in &asked.topics {
        new.extend(topic.partitions.iter().map(|it| (topic.name.as_str(), it.partition, it.offset)));
    }
    let old = OldOffsets::read(context, group, Vec::from_iter(new.iter().map(|it| (it.0, it.1)))).await;
    let this_group = Some(ottla_java::string_hash(group));
    let is_repeated = *context.connection.last_reset.lock() == this_group;
    let is_reset = is_admin(context)
        || new.iter().any(|(topic, index, offset)| old.get(topic, *index).is_some_and(|old| old > *offset))
        || !is_repeated && context.node().groups.has_had_members(group).await == Ok(true);
    let response = context.node().groups.request(group, GroupRequest::OffsetCommit(requester, asked.clone())).await;
    // A commit that the coordinator could not take is retried, and then still counts as the first.
    context.connection.has_committed.fetch_or(response.is_ok(), Ordering::Relaxed);
    if is_reset && let Ok(GroupResponse::OffsetCommit(done)) = &response {
        *context.connection.last_reset.lock() = this_group;
        // The coordinator responds in the order of the request.
        let errors = done.topics.iter().flat_map(|topic| &topic.partitions).map(|(_, error)| error);
        context.audit(|entry| {
            for ((topic, index, offset), error) in new.into_iter().zip(errors) {
                let old = old.get(topic, index);
                if error.is_none() && old != Some(offset) {
                    let (group, partition, old) = (Quoted(group), PartitionOf(topic, index), shown(old));
                    entry.add(format_args!("reset the offset of group {group} in {partition} from {old} to {offset}"));
                }
            }
        });
    }
    response
}

/// A group's offsets before a change, by topic and partition. An offset that could not be read is missing.
pub(super) struct OldOffsets(BTreeMap<String, BTreeMap<i32, i64>>);

impl OldOffsets {
    pub(super) async fn read(context: &RequestContext, group: &str, partitions: Vec<(&str, i32)>) -> OldOffsets {
        let mut old = OldOffsets(BTreeMap::new());
        for some in partitions.chunks(READ_AT_ONCE) {
            let mut by_topic = BTreeMap::<&str, Vec<i32>>::new();
            for &(topic, index) in some {
                by_topic.entry(topic).or_default().push(index);
            }
            let mut topics = Vec::new();
            for (name, partitions) in by_topic {
                topics.push(OffsetFetchTopic { name: name.to_owned(), topic_id: ZERO_UUID, partitions });
            }
            let (group_id, topics) = (group.to_owned(), Some(topics));
            let request = OffsetFetchRequest { group_id, member_id: None, member_epoch: -1, topics };
            let Ok(fetched) = context.node().groups.reader().offset_fetch(request).await else { break };
            for topic in fetched.topics {
                let known = topic.partitions.iter().filter(|it| it.error.is_none()).map(|it| (it.partition, it.offset));
                old.0.entry(topic.name).or_default().extend(known);
            }
        }
        old
    }

    pub(super) fn get(&self, topic: &str, index: i32) -> Option<i64> {
        self.0.get(topic)?.get(&index).copied()
    }
}

/// Formats an old offset, which is `None` if it could not be read.
pub(super) fn shown(old: Option<i64>) -> impl Display {
    fmt::from_fn(move |f| match old {
        Some(old) => OrUnset((old != INVALID_OFFSET).then_some(old)).fmt(f),
        None => f.write_str("unknown"),
    })
}
