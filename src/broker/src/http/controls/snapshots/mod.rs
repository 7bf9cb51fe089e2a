//! `/control/snapshots`: named states that a reset can restore.
//!
//! Each node keeps ([`store`]) the metadata, the logs that it leads, and the offsets of the groups that it coordinates. A
//! restore recreates the topics with those nodes as leaders, and followers replicate the records as usual.
//!
//! Invariants
//! - A snapshot replaces one of the same name only once every node has written its part.
//! - A node that dies just then keeps the older part. Parts of two [`Generation`]s are never restored together.

mod copy;
mod groups;
mod store;

use self::copy::NodeCopy;
use super::nodes::{Generation, Nodes, SnapshotStep, Step};
use super::support::{ask_controller, rejected, wait_until};
use crate::http::{Fields, HttpResult, Rejection};
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_base::sync::Mutex;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_metadata::{MetadataImage, TopicImage};
use ottla_net::time::Instant;
use ottla_server::node::Node;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) use store::LocalSnapshots;

const SNAPSHOTS_MAX: usize = 100;
/// The memory limit for all snapshots on one node.
const BYTES_MAX: u64 = 1 << 30;
const RESTORE: &str = "restoring a snapshot";
/// The controller writes at most 10,000 records per request: one for each topic, partition and setting.
const RECORDS_PER_REQUEST: usize = 5000;

pub(crate) async fn run_locally(node: &Arc<Node>, local: &Mutex<LocalSnapshots>, step: SnapshotStep) -> HttpResult {
    store::load(node, local).await?;
    let named = |name: &str| local.lock().named.get(name).cloned();
    match step {
        SnapshotStep::Settle => {
            let deadline = Instant::now() + node.config.waits.snapshot_settling;
            Ok(wait_until(deadline, || node.coordinators.iter().all(|it| it.unsettled().is_empty())).await.into())
        }
        SnapshotStep::Stage { name, generation } => {
            let other_sizes: Vec<u64> =
                local.lock().named.iter().filter(|(other, _)| **other != name).map(|(_, it)| it.bytes).collect();
            if other_sizes.len() >= SNAPSHOTS_MAX {
                return Err(Rejection::conflict(format!(
                    "there are {SNAPSHOTS_MAX} snapshots, and no more are allowed"
                )));
            }
            let bytes_left = BYTES_MAX.saturating_sub(other_sizes.iter().sum());
            let copy = Arc::new(NodeCopy::read(node, generation, bytes_left).await?);
            local.lock().staged = Some(Arc::clone(&copy));
            Ok(copy.partitions().count().into())
        }
        SnapshotStep::Write => store::write_staged(node, local).await.map(Value::from),
        SnapshotStep::Keep { name } => store::keep(node, local, name).await.map(Value::from),
        SnapshotStep::List => {
            let local = local.lock();
            let intact = local.named.iter().map(|(name, copy)| (name, Ok(Part::of(copy))));
            Ok(json!(BTreeMap::from_iter(intact.chain(local.unreadable.iter().map(|(name, why)| (name, Err(why)))))))
        }
        SnapshotStep::Partitions { name } => {
            Ok(named(&name).map_or(Value::Null, |copy| copy.partitions().map(|it| json!(it)).collect()))
        }
        SnapshotStep::Fill { name } => named(&name).ok_or_else(|| missing(&name))?.restore(node).await.map(Value::from),
        SnapshotStep::Remove { name } => store::remove(node, local, &name).await.map(Value::from),
    }
}

/// One node's part of a snapshot, as it is listed.
#[derive(Debug, Serialize, Deserialize)]
struct Part {
    generation: Generation,
    topics: usize,
    groups: usize,
    bytes: u64,
}

impl Part {
    fn of(copy: &NodeCopy) -> Part {
        let generation = copy.generation.clone();
        Part { generation, topics: topics(&copy.image).count(), groups: copy.groups.len(), bytes: copy.bytes }
    }
}

pub(super) fn topics(image: &MetadataImage) -> impl Iterator<Item = &Arc<TopicImage>> {
    image.topics().filter(|topic| !is_internal_topic(&topic.name) && &*topic.name != REMOTE_LOG_METADATA_TOPIC)
}

fn missing(name: &str) -> Rejection {
    Rejection::missing(format!("there is no snapshot {name:?}; GET /control/snapshots lists them"))
}

pub(super) async fn create(nodes: &mut Nodes, local: &Mutex<LocalSnapshots>, body: Value) -> HttpResult {
    const WHAT: &str = "a snapshot";
    let name = Fields::parse(body, &["name"])?.required_name("name")?.to_owned();
    store::check_name(&name)?;
    nodes.check_known(WHAT)?;
    nodes.catch_up().await?;
    nodes.check_reached(WHAT)?;
    let generation = Generation { id: nodes.node.rng.lock().next_u64(), nodes: nodes.ids() };
    let staging = async {
        // Clients wait, or they could commit an offset beyond the records that were copied.
        nodes.all(Step::Hold).await?;
        // The offsets of a transaction take effect with its marker, which another node may still have to send.
        nodes.all(Step::Snapshot(SnapshotStep::Settle)).await?;
        let counts = nodes.all(Step::Snapshot(SnapshotStep::Stage { name: name.clone(), generation })).await?;
        nodes.check_reached(WHAT)?;
        let copied: u64 = counts.iter().filter_map(|(_, count)| count.as_u64()).sum();
        let image = local.lock().staged.as_ref().map(|copy| Arc::clone(&copy.image));
        if image.is_none_or(|image| topics(&image).map(|it| it.partition_count() as u64).sum::<u64>() != copied) {
            return Err(Rejection::unavailable("a partition has no leader, or its leader has just changed: try again"));
        }
        Ok(())
    };
    let mut staged = staging.await;
    let released = nodes.all(Step::Release).await;
    if staged.is_ok() {
        staged = nodes.all(Step::Snapshot(SnapshotStep::Write)).await.and_then(|_| nodes.check_reached(WHAT));
    }
    let kept = nodes.all(Step::Snapshot(SnapshotStep::Keep { name: staged.is_ok().then(|| name.clone()) })).await;
    staged.and(released).and(kept)?;
    nodes.check_reached(WHAT)?;
    tracing::info!("Took the snapshot {name}");
    describe_all(nodes).await?.remove(&name).ok_or_else(|| missing(&name))
}

/// The parts of one snapshot, by node id. An error is the message for a file that cannot be read.
type Parts = BTreeMap<i32, Result<Part, String>>;

/// Describes the snapshots by name, with the groups and bytes of all nodes summed. If a snapshot cannot be restored,
/// its field `error` gives the reason.
async fn describe_all(nodes: &mut Nodes) -> HttpResult<BTreeMap<String, Value>> {
    let mut all = BTreeMap::<String, Parts>::new();
    for (id, parts) in nodes.all(Step::Snapshot(SnapshotStep::List)).await? {
        let parts: BTreeMap<String, Result<Part, String>> = serde_json::from_value(parts).unwrap_or_default();
        parts.into_iter().for_each(|(name, part)| _ = all.entry(name).or_default().insert(id, part));
    }
    let describe = |(name, parts): (String, Parts)| {
        let intact = || parts.values().flatten();
        let mut shown = json!({
            "name": name,
            "topics": intact().next().map_or(0, |part| part.topics),
            "groups": intact().map(|part| part.groups).sum::<usize>(),
            "bytes": intact().map(|part| part.bytes).sum::<u64>(),
        });
        if let Err(why) = check_parts(nodes, &parts) {
            shown["error"] =
                format!("the snapshot {name:?} cannot be restored: {why}. Take it again, or delete it").into();
        }
        (name, shown)
    };
    Ok(all.into_iter().map(describe).collect())
}

/// Why the parts of a snapshot cannot be restored together.
#[derive(Debug, thiserror::Error)]
enum PartsError {
    #[error("node {node} has no part of it")]
    Missing { node: i32 },
    /// The text comes from the node that has the file.
    #[error("{0}")]
    Unreadable(String),
    #[error("the parts of nodes {first} and {other} were taken at different times")]
    MixedGenerations { first: i32, other: i32 },
    #[error("a part is on node {node}, which was not started")]
    NodeNotStarted { node: i32 },
}

/// Checks that every responding node has an intact part, and that all parts were taken together.
fn check_parts(nodes: &Nodes, parts: &Parts) -> Result<(), PartsError> {
    let ids = nodes.ids();
    let mut first: Option<(i32, &Generation)> = None;
    for id in ids.difference(&nodes.unreached) {
        let part = parts.get(id).ok_or(PartsError::Missing { node: *id })?;
        let generation = &part.as_ref().map_err(|text| PartsError::Unreadable(text.clone()))?.generation;
        let (first_id, first_generation) = *first.get_or_insert((*id, generation));
        if generation != first_generation {
            return Err(PartsError::MixedGenerations { first: first_id, other: *id });
        }
        if let Some(absent) = generation.nodes.difference(&ids).next() {
            return Err(PartsError::NodeNotStarted { node: *absent });
        }
    }
    Ok(())
}

pub(super) async fn list(nodes: &mut Nodes) -> HttpResult {
    Ok(json!({ "snapshots": Vec::from_iter(describe_all(nodes).await?.into_values()) }))
}

pub(super) async fn remove(nodes: &mut Nodes, name: &str) -> HttpResult {
    let responses = nodes.all(Step::Snapshot(SnapshotStep::Remove { name: name.to_owned() })).await?;
    if responses.iter().any(|(_, was_there)| *was_there == true) { Ok(json!({})) } else { Err(missing(name)) }
}

/// A snapshot of which every node has its part.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub name: String,
    pub image: Arc<MetadataImage>,
    topics: Vec<CreatableTopic>,
}

/// Checks that the snapshot can be restored. A reset calls this before it deletes anything.
pub(super) async fn find(nodes: &mut Nodes, local: &Mutex<LocalSnapshots>, name: &str) -> HttpResult<Snapshot> {
    if let Some(why) = describe_all(nodes).await?.get(name).and_then(|it| it["error"].as_str()) {
        return Err(Rejection::conflict(why));
    }
    let parts = nodes.all(Step::Snapshot(SnapshotStep::Partitions { name: name.to_owned() })).await?;
    let own = local.lock().named.get(name).map(|copy| Arc::clone(&copy.image));
    if parts.iter().all(|(_, part)| part.is_null()) {
        return Err(missing(name));
    }
    nodes.check_reached(RESTORE)?;
    let lost = |id: i32| Rejection::missing(format!("node {id} has no part of the snapshot {name:?}"));
    let image = own.ok_or_else(|| lost(nodes.node.id))?;
    let mut holders = BTreeMap::new();
    for (id, part) in parts {
        if nodes.node.metadata.image().broker(id).is_none_or(|broker| !broker.is_active()) {
            return Err(Rejection::unavailable(format!("{RESTORE} needs every node, and node {id} is fenced")));
        }
        let partitions: Vec<(String, i32)> = serde_json::from_value(part).map_err(|_| lost(id))?;
        holders.extend(partitions.into_iter().map(|partition| (partition, id)));
    }
    let topics = topics(&image).map(|topic| creatable(topic, &image, &holders)).collect();
    Ok(Snapshot { name: name.to_owned(), image, topics })
}

/// Builds the request that recreates `topic`. The node in `holders` becomes a partition's first replica, and thus its
/// leader.
pub(crate) fn creatable(
    topic: &TopicImage,
    image: &MetadataImage,
    holders: &BTreeMap<(String, i32), i32>,
) -> CreatableTopic {
    // A reassigning partition has extra replicas, but a new topic needs the same number in every partition.
    let count = topic.partitions.values().map(|it| it.replicas.len() - it.adding_replicas.len()).min().unwrap_or(1);
    let assignments = topic.partitions.iter().map(|(index, state)| {
        let holder = holders.get(&(topic.name.to_string(), *index));
        let mut replicas = state.replicas.clone();
        replicas.sort_by_key(|id| Some(id) != holder);
        replicas.truncate(count);
        (*index, replicas)
    });
    let configs = image.topic_configs(&topic.name).into_iter().flatten();
    let configs = configs.map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    CreatableTopic { assignments: assignments.collect(), configs, ..CreatableTopic::new(&*topic.name, -1, -1) }
}

/// Recreates and fills the snapshot's topics. The cluster must have no topics.
pub(crate) async fn restore(nodes: &mut Nodes, snapshot: &Snapshot) -> HttpResult<()> {
    create_topics(nodes, &snapshot.topics).await?;
    nodes.all(Step::Snapshot(SnapshotStep::Fill { name: snapshot.name.clone() })).await?;
    nodes.all(Step::ForgetProducers).await?;
    nodes.check_reached(RESTORE)?;
    nodes.catch_up().await
}

/// Creates the topics, and waits until every node has them.
pub(crate) async fn create_topics(nodes: &mut Nodes, topics: &[CreatableTopic]) -> HttpResult<()> {
    let rules = nodes.node.config.topic_defaults.rules();
    let mut left = topics.iter().peekable();
    while left.peek().is_some() {
        let mut topics = Vec::new();
        let mut records = 0;
        let size = |topic: &CreatableTopic| 1 + topic.assignments.len() + topic.configs.len();
        while let Some(topic) = left.next_if(|next| records == 0 || records + size(next) <= RECORDS_PER_REQUEST) {
            records += size(topic);
            // The controller would reject settings that were stored under another `--as-version`.
            let mut topic = topic.clone();
            topic.configs.retain(|(key, value)| value.as_ref().is_none_or(|value| rules.check(key, value).is_ok()));
            topics.push(topic);
        }
        let request = Request::CreateTopics(CreateTopics { topics, validate_only: false });
        if let Response::CreateTopics(results) =
            ask_controller(&nodes.node, "topics cannot be recreated", request).await?
            && let Some(failed) = results.iter().find(|it| it.error.is_failure())
        {
            return Err(rejected(&format!("the topic {} cannot be recreated", failed.name), &failed.error));
        }
    }
    nodes.catch_up().await
}
