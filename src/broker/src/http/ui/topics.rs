//! The UI's queries about topics and their partitions.

use super::condition::{Condition, Conditions, Counts};
use super::offline::OfflineReplicas;
use super::rows::{Rows, may_describe};
use super::sizes;
use crate::admin_client::offsets::{self, OffsetSpec, Partition};
use crate::http::{Fields, HttpResult, Rejection, User};
use ottla_base::ids::{is_internal_topic, uuid_to_text};
use ottla_config::describe::ConfigSource;
use ottla_config::describe::Selection;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_server::node::{Node, configs};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Authorizes `operation` on the topic that `fields` name, and returns the topic.
pub(super) fn find(node: &Node, user: &User, fields: &Fields, operation: Operation) -> HttpResult<Arc<TopicImage>> {
    let name = fields.required_name("topic")?;
    user.authorize(operation, Resource::Topic(name))?;
    node.metadata.image().topic(name).cloned().ok_or_else(|| Rejection::missing(format!("there is no topic {name:?}")))
}

fn partitions_of(topic: &TopicImage) -> Vec<Partition> {
    topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)).collect()
}

async fn starts_and_ends(node: &Arc<Node>, partitions: Vec<Partition>) -> [BTreeMap<Partition, i64>; 2] {
    let starts = offsets::of_partitions(node, partitions.clone(), OffsetSpec::Start);
    tokio::join!(starts, offsets::of_partitions(node, partitions, OffsetSpec::End)).into()
}

/// Lists topics. With `condition`, it lists those that have a partition in that condition, including internal topics,
/// which the health line also counts.
pub(super) async fn list(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &[&Rows::FIELDS[..], &["internal", "condition"]].concat())?;
    let rows = Rows::parse(&fields)?;
    let internal = fields.flag("internal")?;
    let allowed = "offline, below_min_isr or under_replicated";
    let condition = fields.read("condition", |value| Condition::deserialize(value).ok(), allowed)?;
    let image = node.metadata.image_full();
    let conditions = Conditions { node, image: &image, user };
    let is_selected = |topic: &TopicImage| match condition {
        Some(wanted) => conditions.of_topic(topic).any(|it| it == wanted),
        None => internal || !is_internal_topic(&topic.name),
    };
    let all = image.topics().filter(|it| is_selected(it) && rows.matches(&it.name) && may_describe(user, &it.name));
    let all: Vec<_> = all.collect();
    let needed: Vec<&TopicImage> = rows.needed(&all).iter().map(|topic| &***topic).collect();
    let partitions = needed.iter().flat_map(|topic| partitions_of(topic)).collect();
    let ([starts, ends], sizes) =
        tokio::join!(starts_and_ends(node, partitions), sizes::of_leaders(node, user, &needed));
    let count = |it: &Partition| Some(ends.get(it)?.saturating_sub(*starts.get(it)?).max(0));
    let is_unread = unread(user, [&starts, &ends], &sizes);
    let unread = needed.iter().filter(|topic| partitions_of(topic).iter().any(&is_unread)).count();
    let offline = OfflineReplicas::new(node, &image);
    let shown = needed.iter().map(|topic| {
        json!({
            "name": &*topic.name,
            "internal": is_internal_topic(&topic.name),
            "partitions": topic.partition_count(),
            "replication_factor": topic.partition(0).map(|it| it.replicas.len() - it.adding_replicas.len()),
            "conditions": Counts::from_iter(conditions.of_topic(topic)),
            "offline_replicas": offline.count_in(topic),
            "records": partitions_of(topic).iter().try_fold(0_i64, |sum, it| sum.checked_add(count(it)?)),
            "size": partitions_of(topic).iter().try_fold(0_i64, |sum, it| sum.checked_add(*sizes.get(it)?)),
        })
    });
    Ok(json!({ "total": all.len(), "topics": rows.page(shown), "unread": unread }))
}

/// Returns a predicate for partitions whose leader failed to return a value that this user may see.
fn unread<'a>(
    user: &User,
    offsets: [&'a BTreeMap<Partition, i64>; 2],
    sizes: &'a BTreeMap<Partition, i64>,
) -> impl Fn(&Partition) -> bool + use<'a> {
    let sees_sizes = user.may(Operation::Describe, Resource::Cluster);
    move |it| offsets.iter().any(|all| !all.contains_key(it)) || sees_sizes && !sizes.contains_key(it)
}

pub(super) async fn describe(node: &Arc<Node>, user: &User, body: Value) -> HttpResult {
    let topic = find(node, user, &Fields::parse(body, &["topic"])?, Operation::Describe)?;
    let topics = [&*topic];
    let offsets = starts_and_ends(node, partitions_of(&topic));
    let ([starts, ends], sizes) = tokio::join!(offsets, sizes::of_leaders(node, user, &topics));
    let image = node.metadata.image_full();
    let conditions = Conditions { node, image: &image, user };
    let is_unread = unread(user, [&starts, &ends], &sizes);
    let offline = OfflineReplicas::new(node, &image);
    let partitions = topic.partitions.iter().map(|(index, it)| {
        let key = (Arc::clone(&topic.name), *index);
        json!({
            "partition": index, "leader": it.leader, "replicas": it.replicas, "isr": it.isr,
            "start": starts.get(&key), "end": ends.get(&key), "size": sizes.get(&key),
            "condition": conditions.of_partition(&topic.name, it), "unread": is_unread(&key),
            "offline_replicas": offline.of_partition(&topic, *index, it),
        })
    });
    let may_see = user.may(Operation::DescribeConfigs, Resource::Topic(&topic.name));
    let configs = may_see.then(|| configs::topic(node, &image, &topic.name, Selection::ALL).ok());
    let configs = configs.flatten().into_iter().flatten().map(|it| {
        let source = match it.source {
            ConfigSource::Topic => "topic",
            ConfigSource::Default => "default",
            _ => "broker",
        };
        json!({ "name": it.name, "value": it.value, "source": source })
    });
    Ok(json!({
        "name": &*topic.name, "id": uuid_to_text(topic.id), "configs": Vec::from_iter(configs),
        "partitions": Vec::from_iter(partitions),
    }))
}
