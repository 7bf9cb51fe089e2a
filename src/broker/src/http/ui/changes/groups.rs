//! Resets the offsets of a group, and deletes groups.
//!
//! Invariant: a reset commits exactly the offsets of its preview, and only if the topic ids are unchanged. The
//! coordinator accepts or rejects each partition separately, so whatever it would reject is checked here first.

use super::writer::{Writer, checked, missing_result, topic_denied, topic_id};
use crate::admin_client::offsets::{self, Group, OffsetSpec, Partition};
use crate::http::fields::unknown;
use crate::http::ui::groups::find;
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{AlterShareGroupOffsetsRequest, DeleteGroupsRequest, OffsetCommitRequest};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A reset of this many partitions still fits into an HTTP request body.
const PARTITIONS_MAX: usize = 7000;
const NOT_RESET: &str = "The offsets were not reset";
const HAS_MEMBERS: &str = "The group has members. Stop its consumers, and try again when it is empty.";

#[derive(Clone, Copy)]
enum Target {
    Earliest,
    Latest,
    Time(i64),
    Offset(i64),
    Shift(i64),
}

fn parse_target(fields: &Fields) -> HttpResult<Target> {
    Ok(match fields.required_name("to")? {
        "earliest" => Target::Earliest,
        "latest" => Target::Latest,
        "time" => Target::Time(fields.required_number("at", 0..=i64::MAX)?),
        "offset" => Target::Offset(fields.required_number("at", 0..=i64::MAX)?),
        "shift" => Target::Shift(fields.required_number("at", i64::MIN..=i64::MAX)?),
        other => return Err(unknown("target", other, &["earliest", "latest", "time", "offset", "shift"])),
    })
}

/// Computes new offsets as `kafka-consumer-groups --reset-offsets` does: they stay within the log, and a time after the
/// last record is the end. Without `topic` it takes the topics for which the group has offsets.
pub(super) async fn preview(writer: &Writer<'_>, body: Value) -> HttpResult {
    let Writer { node, user } = writer;
    let fields = Fields::parse(body, &["group", "topic", "partition", "to", "at"])?;
    let target = parse_target(&fields)?;
    let group = find(node, user, &fields).await?;
    user.authorize(Operation::Read, Resource::Group(&group.name))?;
    let positions = offsets::of_groups(node, std::slice::from_ref(&group)).await.remove(&group.name);
    let positions = positions.ok_or_else(|| Rejection::unavailable("the group's coordinator does not respond"))?;
    let committed = BTreeMap::from_iter(positions.into_iter().map(|it| (it.partition, it.offset)));
    let image = node.metadata.image_full();
    let topics = match fields.name("topic")? {
        Some(name) => {
            user.authorize(Operation::Describe, Resource::Topic(name))?;
            vec![image.topic(name).ok_or_else(|| Rejection::missing(format!("there is no topic {name:?}")))?]
        }
        None => {
            let names = BTreeSet::from_iter(committed.keys().map(|(name, _)| name));
            let visible = names.into_iter().filter(|name| user.may(Operation::Describe, Resource::Topic(name)));
            visible.filter_map(|name| image.topic(name)).collect()
        }
    };
    let only = fields.index("partition")?;
    let mut chosen = Vec::<(Uuid, Partition)>::new();
    for topic in topics {
        let indexes = Vec::from_iter(topic.partitions.keys().filter(|index| only.is_none_or(|only| only == **index)));
        if !indexes.is_empty() {
            authorize_topic(writer, "The offsets cannot be reset", &topic.name)?;
        }
        chosen.extend(indexes.into_iter().map(|index| (topic.id, (Arc::clone(&topic.name), *index))));
    }
    if chosen.is_empty() {
        return Err(Rejection::missing("no partition is selected: name a topic, or a partition that it has"));
    } else if chosen.len() > PARTITIONS_MAX {
        return Err(Rejection::bad(format!("a reset may have at most {PARTITIONS_MAX} partitions: select fewer")));
    }
    let partitions = Vec::from_iter(chosen.iter().map(|(_, partition)| partition.clone()));
    let at = |spec| offsets::of_partitions(node, partitions.clone(), spec);
    let (starts, ends) = tokio::join!(at(OffsetSpec::Start), at(OffsetSpec::End));
    let by_time = if let Target::Time(ms) = target { at(OffsetSpec::Time(ms)).await } else { BTreeMap::new() };
    let mut rows = Vec::new();
    for (id, partition) in &chosen {
        let (name, index) = partition;
        let silent = || Rejection::unavailable(format!("the leader of {name}-{index} does not respond"));
        let (start, end) = (*starts.get(partition).ok_or_else(silent)?, *ends.get(partition).ok_or_else(silent)?);
        let current = committed.get(partition).copied();
        let wanted = match target {
            Target::Earliest => Some(start),
            Target::Latest => Some(end),
            Target::Time(_) => {
                Some(by_time.get(partition).map(|at| if *at < 0 { end } else { *at }).ok_or_else(silent)?)
            }
            Target::Offset(offset) => Some(offset),
            Target::Shift(by) => current.map(|current| current.saturating_add(by)),
        };
        rows.push(json!({
            "topic": &**name, "id": uuid_to_text(*id), "partition": index, "current": current, "start": start,
            "end": end, "offset": wanted.map(|wanted| wanted.max(start).min(end)),
        }));
    }
    Ok(json!({ "state": group.state, "offsets": rows }))
}

type Offsets = Vec<(Arc<TopicImage>, Vec<(i32, i64)>)>;

/// Commits the previewed offsets. The field `topics` is `[{topic, id, offsets: [[partition, offset], …]}, …]`.
pub(super) async fn reset(writer: &Writer<'_>, body: Value) -> HttpResult {
    fn pairs(all: &Value) -> Option<Vec<(i32, i64)>> {
        let pair = |it: &Value| Some((it[0].as_i64()?.try_into().ok()?, it[1].as_i64().filter(|offset| *offset >= 0)?));
        all.as_array()?.iter().map(pair).collect()
    }
    fn topics(all: &Value) -> Option<Vec<(&str, Uuid, Vec<(i32, i64)>)>> {
        let each = all.as_array()?.iter();
        each.map(|it| Some((it["topic"].as_str()?, topic_id(&it["id"])?, pairs(&it["offsets"])?))).collect()
    }
    let fields = Fields::parse(body, &["group", "topics"])?;
    let group = find(writer.node, writer.user, &fields).await?;
    let mut all = Offsets::new();
    for (name, id, offsets) in fields.read("topics", topics, "[{topic, id, offsets}, …]")?.unwrap_or_default() {
        let topic = writer.topic(name, id)?;
        authorize_topic(writer, NOT_RESET, name)?;
        if let Some((index, _)) = offsets.iter().find(|(index, _)| topic.partition(*index).is_none()) {
            return Err(Rejection::missing(format!("{NOT_RESET}. {name} has no partition {index}.")));
        }
        all.push((topic, offsets));
    }
    let wanted: usize = all.iter().map(|(_, offsets)| offsets.len()).sum();
    if wanted == 0 {
        return Err(Rejection::bad("no offset is given"));
    }
    let codes = match group.is_share() {
        true => alter_share_offsets(writer, &group, &all).await?,
        false => commit(writer, &group, &all).await?,
    };
    let done = codes.iter().filter(|code| **code == 0).count();
    let what = if done == 0 { NOT_RESET.to_owned() } else { format!("Only {done} of {wanted} offsets were reset") };
    codes.into_iter().try_for_each(|code| check_group_error(&what, code))?;
    if done < wanted { Err(missing_result(&what)) } else { Ok(json!({})) }
}

fn authorize_topic(writer: &Writer<'_>, what: &str, name: &str) -> HttpResult<()> {
    let advised = |why: String| format!("{why}. Select a topic that you may read.");
    writer.user.authorize(Operation::Read, Resource::Topic(name)).map_err(|it| topic_denied(what, advised(it.text)))
}

/// Commits the offsets, and returns the error code of each partition.
async fn commit(writer: &Writer<'_>, group: &Group, all: &Offsets) -> HttpResult<Vec<i16>> {
    let partition = |&(partition_index, committed_offset): &(i32, i64)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(partition_index)
            .with_committed_offset(committed_offset)
            .with_committed_metadata(Some(text("")))
    };
    let topics = all.iter().map(|(topic, offsets)| {
        OffsetCommitRequestTopic::default()
            .with_topic_id(topic.id)
            .with_partitions(offsets.iter().map(partition).collect())
    });
    let request = OffsetCommitRequest::default().with_group_id(text(&group.name).into()).with_topics(topics.collect());
    let response = writer.send(NOT_RESET, group.coordinator, &request, 10).await?;
    Ok(response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code).collect())
}

async fn alter_share_offsets(writer: &Writer<'_>, group: &Group, all: &Offsets) -> HttpResult<Vec<i16>> {
    let partition = |&(index, offset): &(i32, i64)| {
        AlterShareGroupOffsetsRequestPartition::default().with_partition_index(index).with_start_offset(offset)
    };
    let topics = all.iter().map(|(topic, offsets)| {
        let named = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(text(&topic.name).into());
        named.with_partitions(offsets.iter().map(partition).collect())
    });
    let request = AlterShareGroupOffsetsRequest::default().with_group_id(text(&group.name).into());
    let request = request.with_topics(topics.collect());
    let response = writer.send(NOT_RESET, group.coordinator, &request, 0).await?;
    check_group_error(NOT_RESET, response.error_code)?;
    Ok(response.responses.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code).collect())
}

pub(super) async fn delete(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "The group was not deleted";
    let group = find(writer.node, writer.user, &Fields::parse(body, &["group"])?).await?;
    let request = DeleteGroupsRequest::default().with_groups_names(vec![text(&group.name).into()]);
    let response = writer.send(WHAT, group.coordinator, &request, 2).await?;
    check_group_error(WHAT, response.results.first().ok_or_else(|| missing_result(WHAT))?.error_code)?;
    Ok(json!({}))
}

/// Explains the errors that mean "the group has members". For example, an admin's commit gets UNKNOWN_MEMBER_ID.
fn check_group_error(what: &str, code: i16) -> HttpResult<()> {
    use KafkaError::{IllegalGeneration, NonEmptyGroup, RebalanceInProgress, StaleMemberEpoch, UnknownMemberId};
    let of_members = [UnknownMemberId, NonEmptyGroup, RebalanceInProgress, IllegalGeneration, StaleMemberEpoch];
    let message = of_members.iter().any(|error| error.code() == code).then(|| text(HAS_MEMBERS));
    checked(what, code, message.as_ref())
}
