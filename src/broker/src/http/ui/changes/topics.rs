//! Creates, configures, empties, deletes and undeletes topics. A change to an existing or deleted topic carries both its
//! name and its id.

use super::writer::{IN_DOUBT, TIMEOUT_MS, Writer, checked, missing_result, rejected, topic_id};
use crate::as_user;
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_client::text;
use ottla_config::keys::topic::REMOTE_STORAGE_ENABLE;
use ottla_controller::deletions;
use ottla_metadata::TopicImage;
use ottla_metadata::image::ConfigResource;
use ottla_metadata::requests::undelete::{Missing, Undelete, UndeleteRequest, UndeleteResponse};
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest,
};
use ottla_server::handlers::undelete::too_full_to_keep;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;
/// In DeleteRecords, this offset means the high watermark.
const HIGH_WATERMARK: i64 = -1;
const ONLY_COMPACTED: &str = "Kafka deletes no records of a topic that is only compacted. Produce tombstones, delete the \
    topic, or set cleanup.policy=compact,delete first, which lets retention delete old records too.";

pub(super) async fn create(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "The topic was not created";
    let fields = Fields::parse(body, &["topic", "partitions", "replicas", "config"])?;
    let name = fields.required_name("topic")?;
    let configs = config_in(&fields)?.into_iter();
    let configs =
        configs.map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(value.map(text)));
    let topic = CreatableTopic::default()
        .with_name(text(name).into())
        .with_num_partitions(fields.number("partitions", 1..=i32::MAX.into())?.map_or(-1, |count| count as i32))
        .with_replication_factor(fields.number("replicas", 1..=i16::MAX.into())?.map_or(-1, |count| count as i16))
        .with_configs(configs.collect());
    let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let response = writer.send(WHAT, writer.node.id, &request, 7).await?;
    let result = response.topics.first().ok_or_else(|| missing_result(WHAT))?;
    checked(WHAT, result.error_code, result.error_message.as_ref())?;
    Ok(json!({ "id": uuid_to_text(result.topic_id) }))
}

/// Applies the settings in `config`, and removes those whose value is null.
pub(super) async fn configure(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "The configuration was not changed";
    let fields = Fields::parse(body, &["topic", "id", "config"])?;
    let topic = shown(writer, &fields)?;
    let config = config_in(&fields)?;
    let changes = config.iter().map(|(key, value)| {
        let change = AlterableConfig::default().with_name(text(key)).with_value(Some(text(value.unwrap_or_default())));
        change.with_config_operation(if value.is_some() { SET } else { DELETE })
    });
    let resource = AlterConfigsResource::default()
        .with_resource_type(ConfigResource::TOPIC)
        .with_resource_name(text(&topic.name))
        .with_configs(changes.collect());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let response = writer.send(WHAT, writer.node.id, &request, 1).await?;
    let result = response.responses.first().ok_or_else(|| missing_result(WHAT))?;
    checked(WHAT, result.error_code, result.error_message.as_ref())?;
    Ok(json!({}))
}

/// Adds partitions to a topic. The field `partitions` is the new total.
pub(super) async fn add_partitions(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "No partition was added";
    let fields = Fields::parse(body, &["topic", "id", "partitions"])?;
    let topic = shown(writer, &fields)?;
    let count = fields.required_index("partitions")?;
    let grown = CreatePartitionsTopic::default().with_name(text(&topic.name).into()).with_count(count);
    let request = CreatePartitionsRequest::default().with_topics(vec![grown.with_assignments(None)]);
    let response = writer.send(WHAT, writer.node.id, &request.with_timeout_ms(TIMEOUT_MS), 3).await?;
    let result = response.results.first().ok_or_else(|| missing_result(WHAT))?;
    checked(WHAT, result.error_code, result.error_message.as_ref())?;
    Ok(json!({}))
}

/// Deletes the records of all partitions, or of `partition`. If one leader fails, the others are still asked.
pub(super) async fn empty(writer: &Writer<'_>, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["topic", "id", "partition"])?;
    let topic = shown(writer, &fields)?;
    let only = fields.index("partition")?;
    let mut by_leader = BTreeMap::<i32, Vec<i32>>::new();
    for (index, state) in topic.partitions.iter().filter(|(index, _)| only.is_none_or(|only| only == **index)) {
        by_leader.entry(state.leader).or_default().push(*index);
    }
    let wanted: usize = by_leader.values().map(Vec::len).sum();
    if let Some(index) = only.filter(|_| wanted == 0) {
        return Err(Rejection::missing(format!("{} has no partition {index}", topic.name)));
    }
    let (mut emptied, mut failure) = (0, None);
    for (leader, indexes) in by_leader {
        // Check the topic id again: DeleteRecords uses names only, and the previous request may have been slow.
        shown(writer, &fields)?;
        for result in delete_records(writer, &topic.name, leader, &indexes).await {
            match result {
                Ok(()) => emptied += 1,
                Err(rejection) if rejection.status == IN_DOUBT => failure = Some(rejection),
                Err(rejection) => failure = failure.or(Some(rejection)),
            }
        }
    }
    match failure {
        None => Ok(json!({})),
        Some(rejection) if emptied == 0 => Err(rejection),
        Some(Rejection { status, text }) => {
            Err(Rejection::new(status, format!("{emptied} of {wanted} partitions were emptied. {text}")))
        }
    }
}

async fn delete_records(writer: &Writer<'_>, name: &str, leader: i32, indexes: &[i32]) -> Vec<HttpResult<()>> {
    let what = |index: i32| format!("Partition {index} was not emptied");
    let partition =
        |index: &i32| DeleteRecordsPartition::default().with_partition_index(*index).with_offset(HIGH_WATERMARK);
    let topic = DeleteRecordsTopic::default().with_name(text(name).into());
    let topic = topic.with_partitions(indexes.iter().map(partition).collect());
    let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let response = match writer.send(&what(indexes.first().copied().unwrap_or(0)), leader, &request, 2).await {
        Ok(response) => response,
        Err(rejection) => return vec![Err(rejection)],
    };
    let results = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| {
        match KafkaError::from_code(it.error_code) {
            Some(KafkaError::PolicyViolation) if !name.starts_with("__") => {
                checked("No record was deleted", it.error_code, Some(&text(ONLY_COMPACTED)))
            }
            Some(KafkaError::RequestTimedOut) => {
                let index = it.partition_index;
                let text = format!("Partition {index} was emptied at its leader, but not at all replicas.");
                Err(Rejection::new(IN_DOUBT, text))
            }
            _ => checked(&what(it.partition_index), it.error_code, None),
        }
    });
    results.collect()
}

/// Returns how long a topic would be kept after its deletion, by this node's settings.
pub(super) async fn preview_deletion(writer: &Writer<'_>, body: Value) -> HttpResult {
    let topic = shown(writer, &Fields::parse(body, &["topic", "id"])?)?;
    let (node, config) = (writer.node, writer.node.config.deleted_topics);
    let image = node.metadata.image_full();
    let kept_ms = deletions::retention_ms(config, &image, &topic.name).filter(|_| !node.controller.is_kafka());
    let is_true = |value: &str| value.trim().eq_ignore_ascii_case("true");
    Ok(json!({
        "kept_ms": kept_ms,
        "too_full": if kept_ms.is_some() { too_full_to_keep(node, &topic).await } else { Vec::new() },
        "is_tiered": image.config(&ConfigResource::topic(&*topic.name), REMOTE_STORAGE_ENABLE).is_some_and(is_true),
        "free_percent": config.free_disk_percent,
        "is_active_controller": node.controller.leader().id == node.id,
    }))
}

pub(super) async fn delete(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "The topic was not deleted";
    let topic = shown(writer, &Fields::parse(body, &["topic", "id"])?)?;
    let by_id = DeleteTopicState::default().with_name(None).with_topic_id(topic.id);
    let request = DeleteTopicsRequest::default().with_topics(vec![by_id]).with_timeout_ms(TIMEOUT_MS);
    let response = writer.send(WHAT, writer.node.id, &request, 6).await?;
    let result = response.responses.first().ok_or_else(|| missing_result(WHAT))?;
    checked(WHAT, result.error_code, result.error_message.as_ref())?;
    Ok(json!({}))
}

/// Restores a deleted topic as `name`. With `partial`, it gives up what is missing. With `replace`, it deletes a topic
/// that has the name.
pub(super) async fn undelete(writer: &Writer<'_>, body: Value) -> HttpResult {
    const WHAT: &str = "The topic was not restored";
    let fields = Fields::parse(body, &["topic", "id", "name", "config", "partial", "replace"])?;
    let configs = config_in(&fields)?.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())));
    let request = UndeleteRequest::Undelete(Undelete {
        topic: fields.required_name("topic")?.to_owned(),
        id: Some(id_in(&fields)?),
        name: fields.name("name")?.map(str::to_owned),
        allows_partial: fields.flag("partial")?,
        configs: configs.collect(),
        replaces: fields.flag("replace")?,
        never_confirms: true,
    });
    let texts = |missing: &[Missing]| Vec::from_iter(missing.iter().map(Missing::to_string));
    match as_user::undelete(writer.node, writer.user.caller(), request).await {
        Ok(UndeleteResponse::Restored(it)) => Ok(json!({
            "result": "restored", "missing": texts(&it.given_up), "expiring": it.expiring,
            "has_replaced": it.replaced.is_some(), "has_other_acls": it.has_other_acls,
        })),
        Ok(UndeleteResponse::Incomplete(missing)) => {
            let settings = missing.iter().flat_map(|it| match it {
                Missing::Expired { settings, .. } => &settings[..],
                _ => &[],
            });
            Ok(json!({
                "result": "incomplete", "missing": texts(&missing), "settings": BTreeSet::from_iter(settings),
                "awaits_brokers": missing.iter().any(|it| matches!(it, Missing::Log { down, .. } if !down.is_empty())),
                "awaits_directories": missing.iter().any(|it| matches!(it, Missing::Log { offline, .. } if !offline.is_empty())),
                "awaits_consumers": missing.iter().any(|it| matches!(it, Missing::Consumers { .. })),
                "awaits_transactions": missing.iter().any(|it| matches!(it, Missing::Transaction { .. })),
                "may_give_up": missing.iter().any(|it| !matches!(it, Missing::Expired { .. })),
            }))
        }
        Ok(UndeleteResponse::Listed(_) | UndeleteResponse::Purged { .. }) => Err(missing_result(WHAT)),
        Err(error) if error.error == KafkaError::TopicAlreadyExists => Ok(json!({ "result": "name_taken" })),
        Err(error) => Err(rejected(WHAT, &error)),
    }
}

fn shown(writer: &Writer<'_>, fields: &Fields) -> HttpResult<Arc<TopicImage>> {
    let id = id_in(fields)?;
    writer.topic(fields.required_name("topic")?, id)
}

fn id_in(fields: &Fields) -> HttpResult<Uuid> {
    fields.read("id", topic_id, "a topic's id")?.ok_or_else(|| Rejection::bad("the field id is required"))
}

fn config_in(fields: &Fields) -> HttpResult<Vec<(&str, Option<&str>)>> {
    fn entries(config: &Value) -> Option<Vec<(&str, Option<&str>)>> {
        let fits = |text: &str| text.len() <= i16::MAX as usize;
        let entries = config.as_object()?.iter().map(|(key, value)| match value {
            Value::String(value) if fits(key) && fits(value) => Some((key.as_str(), Some(value.as_str()))),
            Value::Null if fits(key) => Some((key.as_str(), None)),
            _ => None,
        });
        entries.collect()
    }
    Ok(fields.read("config", entries, "an object of nulls and strings of at most 32767 bytes")?.unwrap_or_default())
}
