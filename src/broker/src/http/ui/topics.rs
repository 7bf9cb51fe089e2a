//! Topics and their partitions, for the page.

use super::Rows;
use crate::http::fields::Fields;
use crate::http::login::User;
use crate::http::{Answer, Refusal};
use crate::node::Node;
use crate::server::admin_client::offsets::{self, Partition, Place};
use ottla_base::ids::{is_internal_topic, uuid_to_text};
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// For a user who has the right to `operation` on it.
pub fn find(node: &Node, user: &User, fields: &Fields, operation: Operation) -> Answer<Arc<TopicImage>> {
    let name = fields.needed_name("topic")?;
    user.authorize(operation, Resource::Topic(name))?;
    node.metadata.image().topic(name).cloned().ok_or_else(|| Refusal::missing(format!("there is no topic {name:?}")))
}

pub fn partitions_of(topic: &TopicImage) -> Vec<Partition> {
    topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)).collect()
}

async fn starts_and_ends(node: &Arc<Node>, partitions: Vec<Partition>) -> [BTreeMap<Partition, i64>; 2] {
    let starts = offsets::of_partitions(node, partitions.clone(), Place::Start);
    tokio::join!(starts, offsets::of_partitions(node, partitions, Place::End)).into()
}

pub async fn list(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let fields = Fields::of(body, &[&Rows::FIELDS[..], &["internal"]].concat())?;
    let (rows, internal, image) = (Rows::of(&fields)?, fields.flag("internal")?, node.metadata.image_full());
    let is_wanted = |name: &str| {
        (internal || !is_internal_topic(name))
            && rows.is_searched(name)
            && user.may(Operation::Describe, Resource::Topic(name))
    };
    let all: Vec<_> = image.topics().filter(|topic| is_wanted(&topic.name)).collect();
    let partitions = rows.among(&all).iter().flat_map(|topic| partitions_of(topic)).collect();
    let [starts, ends] = starts_and_ends(node, partitions).await;
    let shown = rows.among(&all).iter().map(|topic| {
        let count = |partition: &Partition| Some(i128::from(ends.get(partition)?.saturating_sub(*starts.get(partition)?).max(0)));
        json!({
            "name": &*topic.name,
            "internal": is_internal_topic(&topic.name),
            "partitions": topic.partition_count(),
            "replication_factor": topic.partition(0).map(|it| it.replicas.len() - it.adding_replicas.len()),
            "under_replicated": topic.partitions.values().filter(|it| it.isr.len() < it.replicas.len()).count(),
            "records": partitions_of(topic).iter().map(count).sum::<Option<i128>>().and_then(|sum| i64::try_from(sum).ok()),
        })
    });
    Ok(json!({ "total": all.len(), "topics": Vec::from_iter(shown) }))
}

pub async fn describe(node: &Arc<Node>, user: &User, body: Value) -> Answer {
    let topic = find(node, user, &Fields::of(body, &["topic"])?, Operation::Describe)?;
    let [starts, ends] = starts_and_ends(node, partitions_of(&topic)).await;
    let partitions = topic.partitions.iter().map(|(index, it)| {
        let key = (Arc::clone(&topic.name), *index);
        json!({
            "partition": index, "leader": it.leader, "replicas": it.replicas, "isr": it.isr,
            "start": starts.get(&key), "end": ends.get(&key),
        })
    });
    let image = node.metadata.image_full();
    let configs =
        image.topic_configs(&topic.name).filter(|_| user.may(Operation::DescribeConfigs, Resource::Topic(&topic.name)));
    let configs = configs.into_iter().flatten().map(|(name, value)| json!({ "name": name, "value": value }));
    Ok(json!({
        "name": &*topic.name, "id": uuid_to_text(topic.id), "configs": Vec::from_iter(configs),
        "partitions": Vec::from_iter(partitions),
    }))
}
