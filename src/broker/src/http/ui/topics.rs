//! The UI's queries about topics and their partitions.

use super::rows::{Rows, may_describe};
use super::sizes;
use crate::http::{Answer, Fields, Refusal, User};
use crate::node::{Node, configs};
use crate::server::admin_client::offsets::{self, OffsetSpec, Partition};
use ottla_base::config::describe::ConfigSource;
use ottla_base::ids::{is_internal_topic, uuid_to_text};
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Authorizes `operation` on the topic that `fields` name, and returns the topic.
pub fn find(node: &Node, user: &User, fields: &Fields, operation: Operation) -> Answer<Arc<TopicImage>> {
    let name = fields.required_name("topic")?;
    user.authorize(operation, Resource::Topic(name))?;
    node.metadata.image().topic(name).cloned().ok_or_else(|| Refusal::missing(format!("there is no topic {name:?}")))
}

fn partitions_of(topic: &TopicImage) -> Vec<Partition> {
    topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)).collect()
}

async fn starts_and_ends(node: &Arc<Node>, partitions: Vec<Partition>) -> [BTreeMap<Partition, i64>; 2] {
    let starts = offsets::of_partitions(node, partitions.clone(), OffsetSpec::Start);
    tokio::join!(starts, offsets::of_partitions(node, partitions, OffsetSpec::End)).into()
}

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let fields = Fields::parse(body, &[&Rows::FIELDS[..], &["internal"]].concat())?;
    let rows = Rows::parse(&fields)?;
    let internal = fields.flag("internal")?;
    let image = node.metadata.image_full();
    let is_wanted =
        |name: &str| (internal || !is_internal_topic(name)) && rows.matches(name) && may_describe(user, name);
    let all: Vec<_> = image.topics().filter(|topic| is_wanted(&topic.name)).collect();
    let needed: Vec<&TopicImage> = rows.needed(&all).iter().map(|topic| &***topic).collect();
    let partitions = needed.iter().flat_map(|topic| partitions_of(topic)).collect();
    let ([starts, ends], sizes) =
        tokio::join!(starts_and_ends(node, partitions), sizes::of_leaders(node, user, &needed));
    let count = |it: &Partition| Some(ends.get(it)?.saturating_sub(*starts.get(it)?).max(0));
    let shown = needed.iter().map(|topic| {
        json!({
            "name": &*topic.name,
            "internal": is_internal_topic(&topic.name),
            "partitions": topic.partition_count(),
            "replication_factor": topic.partition(0).map(|it| it.replicas.len() - it.adding_replicas.len()),
            "under_replicated": topic.partitions.values().filter(|it| it.isr.len() < it.replicas.len()).count(),
            "records": partitions_of(topic).iter().try_fold(0_i64, |sum, it| sum.checked_add(count(it)?)),
            "size": partitions_of(topic).iter().try_fold(0_i64, |sum, it| sum.checked_add(*sizes.get(it)?)),
        })
    });
    Ok(json!({ "total": all.len(), "topics": rows.page(shown) }))
}

pub async fn describe(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let topic = find(node, user, &Fields::parse(body, &["topic"])?, Operation::Describe)?;
    let topics = [&*topic];
    let offsets = starts_and_ends(node, partitions_of(&topic));
    let ([starts, ends], sizes) = tokio::join!(offsets, sizes::of_leaders(node, user, &topics));
    let partitions = topic.partitions.iter().map(|(index, it)| {
        let key = (Arc::clone(&topic.name), *index);
        json!({
            "partition": index, "leader": it.leader, "replicas": it.replicas, "isr": it.isr,
            "start": starts.get(&key), "end": ends.get(&key), "size": sizes.get(&key),
        })
    });
    let may_see = user.may(Operation::DescribeConfigs, Resource::Topic(&topic.name));
    let configs = may_see.then(|| configs::topic(&node.config, &node.metadata.image_full(), &topic.name).ok());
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
