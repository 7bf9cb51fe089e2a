//! `/control/snapshots`: named states, to which a reset returns.
//!
//! Each node keeps in memory the metadata, the logs that it leads, and the offsets of the groups that it coordinates. A
//! return makes the topics anew with those nodes as their leaders. Followers copy the records as they copy any.
//!
//! Invariant: a snapshot replaces one of its name only when every node has its part.

mod copy;
mod groups;

use self::copy::Copy;
use super::nodes::{self, Nodes};
use super::{decide, refused};
use crate::http::fields::{Fields, wrong};
use crate::http::{Answer, Refusal};
use crate::node::Node;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_metadata::{MetadataImage, TopicImage};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const SNAPSHOTS_MAX: usize = 100;
/// Of all snapshots on one node.
const BYTES_MAX: u64 = 1 << 30;
const NAME_LENGTH_MAX: usize = 64;
/// The controller writes at most 10,000 records for one request: one for each topic, partition and key.
const RECORDS_AT_ONCE: usize = 5000;

/// A node's part of the snapshots.
#[derive(Debug, Default)]
pub struct Kept {
    named: BTreeMap<String, Arc<Copy>>,
    /// It has no name until all nodes have theirs.
    staged: Option<Arc<Copy>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Step {
    Stage {
        name: String,
    },
    /// Without a name it is dropped.
    Keep {
        name: Option<String>,
    },
    List,
    /// Which partitions the node has copied.
    Partitions {
        name: String,
    },
    Fill {
        name: String,
    },
    Remove {
        name: String,
    },
}

pub async fn take_step(node: &Arc<Node>, kept: &Mutex<Kept>, step: Step) -> Answer {
    let named = |name: &str| kept.lock().named.get(name).cloned();
    Ok(match step {
        Step::Stage { name } => {
            let others: Vec<u64> =
                kept.lock().named.iter().filter(|(other, _)| **other != name).map(|(_, it)| it.bytes).collect();
            if others.len() >= SNAPSHOTS_MAX {
                return Err(Refusal::conflict(format!("there are {SNAPSHOTS_MAX} snapshots, and no more are allowed")));
            }
            let copy = Arc::new(Copy::take(node, BYTES_MAX.saturating_sub(others.iter().sum())).await?);
            kept.lock().staged = Some(Arc::clone(&copy));
            copy.partitions().count().into()
        }
        Step::Keep { name } => {
            let mut kept = kept.lock();
            let staged = kept.staged.take();
            kept.named.extend(name.zip(staged));
            Value::Null
        }
        Step::List => {
            let shown = |(name, copy): (&String, &Arc<Copy>)| json!({ "name": name, "topics": topics(&copy.image).count(), "groups": copy.group_count(), "bytes": copy.bytes });
            kept.lock().named.iter().map(shown).collect()
        }
        Step::Partitions { name } => {
            json!(named(&name).map(|copy| Vec::from_iter(copy.partitions().map(|it| json!(it)))))
        }
        Step::Fill { name } => named(&name).ok_or_else(|| missing(&name))?.fill(node).await.map(|()| Value::Null)?,
        Step::Remove { name } => kept.lock().named.remove(&name).is_some().into(),
    })
}

fn topics(image: &MetadataImage) -> impl Iterator<Item = &Arc<TopicImage>> {
    image.topics().filter(|topic| !is_internal_topic(&topic.name) && &*topic.name != REMOTE_LOG_METADATA_TOPIC)
}

fn missing(name: &str) -> Refusal {
    Refusal::missing(format!(
        "there is no snapshot {name:?}; GET /control/snapshots lists them, and a restart forgets them"
    ))
}

async fn everywhere(nodes: &mut Nodes, step: Step) -> Answer<Vec<(i32, Value)>> {
    nodes.all(nodes::Step::Snapshot(step)).await
}

pub async fn take(nodes: &mut Nodes, body: Value) -> Answer {
    const WHAT: &str = "a snapshot";
    let name = Fields::of(body, &["name"])?.needed_name("name")?.to_owned();
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    // Clients would resolve `.` and `..` in the path of a DELETE.
    if !is_plain || name.len() > NAME_LENGTH_MAX || name.trim_matches('.').is_empty() {
        return Err(wrong(
            "name",
            &name.into(),
            &format!("1 to {NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, and not dots alone"),
        ));
    }
    nodes.check_known(WHAT)?;
    nodes.catch_up().await?;
    nodes.check_reached(WHAT)?;
    let staged = async {
        // Or an offset could be committed beyond the records that were copied.
        nodes.all(nodes::Step::Hold).await?;
        let counts = everywhere(nodes, Step::Stage { name: name.clone() }).await?;
        nodes.check_reached(WHAT)?;
        let all = nodes
            .control()
            .snapshots
            .lock()
            .staged
            .as_ref()
            .map(|it| topics(&it.image).map(|it| it.partition_count() as u64).sum());
        let is_whole = all == Some(counts.iter().filter_map(|(_, count)| count.as_u64()).sum::<u64>());
        if is_whole {
            Ok(())
        } else {
            Err(Refusal::unavailable("a partition has no leader, or has just got another: try again"))
        }
    };
    let staged = staged.await;
    let released = nodes.all(nodes::Step::Release).await;
    let kept = everywhere(nodes, Step::Keep { name: staged.is_ok().then(|| name.clone()) }).await;
    staged.and(released).and(kept)?;
    tracing::info!("The snapshot {name} is taken");
    listed(nodes).await?.remove(&name).ok_or_else(|| missing(&name))
}

async fn listed(nodes: &mut Nodes) -> Answer<BTreeMap<String, Value>> {
    let mut all = BTreeMap::<String, Value>::new();
    for (_, parts) in everywhere(nodes, Step::List).await? {
        for part in parts.as_array().into_iter().flatten() {
            let add = |sum: &mut Value| {
                for key in ["groups", "bytes"] {
                    sum[key] = [&sum[key], &part[key]].into_iter().filter_map(Value::as_u64).sum::<u64>().into();
                }
            };
            all.entry(part["name"].as_str().unwrap_or_default().to_owned())
                .and_modify(add)
                .or_insert_with(|| part.clone());
        }
    }
    Ok(all)
}

pub async fn list(nodes: &mut Nodes) -> Answer {
    Ok(json!({ "snapshots": Vec::from_iter(listed(nodes).await?.into_values()) }))
}

pub async fn remove(nodes: &mut Nodes, name: &str) -> Answer {
    let answers = everywhere(nodes, Step::Remove { name: name.to_owned() }).await?;
    if answers.iter().any(|(_, was_there)| *was_there == true) { Ok(json!({})) } else { Err(missing(name)) }
}

/// A snapshot of which every node has its part.
#[derive(Debug)]
pub struct Found {
    pub name: String,
    pub image: Arc<MetadataImage>,
    topics: Vec<CreatableTopic>,
}

/// Before anything is deleted.
pub async fn find(nodes: &mut Nodes, name: &str) -> Answer<Found> {
    let parts = everywhere(nodes, Step::Partitions { name: name.to_owned() }).await?;
    let own = nodes.control().snapshots.lock().named.get(name).map(|copy| Arc::clone(&copy.image));
    if parts.iter().all(|(_, part)| part.is_null()) {
        return Err(missing(name));
    }
    nodes.check_reached("a return to a snapshot")?;
    let lost = |id: i32| Refusal::missing(format!("node {id} has lost its part of the snapshot {name:?} by a restart"));
    let (image, mut holders) = (own.ok_or_else(|| lost(nodes.node.id))?, BTreeMap::new());
    for (id, part) in parts {
        if nodes.node.metadata.image().broker(id).is_none_or(|broker| !broker.is_active()) {
            return Err(Refusal::unavailable(format!(
                "a return to a snapshot needs every node, and node {id} is fenced"
            )));
        }
        let partitions: Vec<(String, i32)> = serde_json::from_value(part).map_err(|_| lost(id))?;
        holders.extend(partitions.into_iter().map(|partition| (partition, id)));
    }
    let topics = topics(&image).map(|topic| creatable(topic, &image, &holders)).collect();
    Ok(Found { name: name.to_owned(), image, topics })
}

/// With the node that has the copy as the first replica, and so the leader, of each partition.
fn creatable(topic: &TopicImage, image: &MetadataImage, holders: &BTreeMap<(String, i32), i32>) -> CreatableTopic {
    // During a reassignment some have more, and a new topic has the same number everywhere.
    let count = topic.partitions.values().map(|it| it.replicas.len() - it.adding_replicas.len()).min().unwrap_or(1);
    let assignments = topic.partitions.iter().map(|(index, state)| {
        let (holder, mut replicas) = (holders.get(&(topic.name.to_string(), *index)), state.replicas.clone());
        replicas.sort_by_key(|id| Some(id) != holder);
        replicas.truncate(count);
        (*index, replicas)
    });
    let configs = image.topic_configs(&topic.name).into_iter().flatten();
    let configs = configs.map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    CreatableTopic { assignments: assignments.collect(), configs, ..CreatableTopic::new(&*topic.name, -1, -1) }
}

/// Into a cluster without topics.
pub async fn restore(nodes: &mut Nodes, snapshot: &Found) -> Answer<()> {
    let mut left = snapshot.topics.iter().peekable();
    while left.peek().is_some() {
        let (mut topics, mut records) = (Vec::new(), 0);
        let size = |topic: &CreatableTopic| 1 + topic.assignments.len() + topic.configs.len();
        while let Some(topic) = left.next_if(|next| records == 0 || records + size(next) <= RECORDS_AT_ONCE) {
            records += size(topic);
            topics.push(topic.clone());
        }
        let request = Request::CreateTopics(CreateTopics { topics, validate_only: false });
        if let Response::CreateTopics(results) =
            decide(&nodes.node, "the snapshot's topics cannot be made", request).await?
            && let Some(failed) = results.iter().find(|it| it.error.is_failure())
        {
            return Err(refused(&format!("the snapshot's topic {} cannot be made", failed.name), &failed.error));
        }
    }
    nodes.catch_up().await?;
    everywhere(nodes, Step::Fill { name: snapshot.name.clone() }).await?;
    nodes.all(nodes::Step::ForgetProducers).await?;
    nodes.check_reached("a return to a snapshot")?;
    nodes.catch_up().await
}
