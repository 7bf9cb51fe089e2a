//! Reads the cluster's state: all of it for a plan, and only the relevant partitions for each round of moves.
//!
//! Invariant: a snapshot includes every topic. Otherwise reading fails with an error that names the missing permission.

use super::moves::{PartitionState, Sizes, View};
use super::snapshot::{Broker, Partition, Snapshot, Topic};
use crate::words::counted;
use ottla_base::errors::codes;
use ottla_base::rng::Rng;
use ottla_client::admin::acls::Operation;
use ottla_client::admin::cluster::Fenced;
use ottla_client::admin::configs::Kind;
use ottla_client::admin::log_dirs::Volume;
use ottla_client::admin::topics::{PartitionInfo, TopicDescription};
use ottla_client::{Backoff, Client, Error, Result, To, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;

/// The number of partitions per page when a large topic is described. Only the pages with a move are read.
const PAGE: i32 = 200;
/// The longest time for which a hanging broker can delay a round.
const SIZES_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the entire cluster. An unresponsive broker is retried until it responds, is fenced, or the API timeout
/// expires.
pub(crate) async fn snapshot(client: &Client) -> Result<Snapshot> {
    let (deadline, mut backoff) = (client.deadline(), Backoff::new(client.config()));
    loop {
        match attempt(client).await {
            Err(error) if error.is_retriable() && backoff.wait(deadline).await => {}
            result => return result,
        }
    }
}

async fn attempt(client: &Client) -> Result<Snapshot> {
    let authorized = client.authorized_on_cluster().await?;
    if !authorized.allows(Operation::Describe) {
        return Err(Error::with(
            codes::CLUSTER_AUTHORIZATION_FAILED,
            "the user is missing the permission Describe on the cluster",
        ));
    }
    let (mut brokers, is_kafka_4) = brokers(client).await?;
    // List the reassignments before and after the topics, so that one that begins or ends in between is not missed.
    let mut reassignments = client.list_reassignments_at(lister(is_kafka_4)).await?;
    let described = client.describe_all_topics().await?;
    reassignments.extend(client.list_reassignments_at(lister(is_kafka_4)).await?);
    let mut sizes: BTreeMap<TopicPartition, Vec<(i32, u64)>> = BTreeMap::new();
    for (id, broker) in &mut brokers {
        for replica in broker.volumes.iter_mut().flat_map(|it| std::mem::take(&mut it.dir.replicas)) {
            if !replica.is_future {
                sizes.entry(replica.partition).or_default().push((*id, replica.size.try_into().unwrap_or(0)));
            }
        }
    }
    let (mut topics, mut partitions) = (BTreeMap::new(), Vec::new());
    for (topic, authorized) in described {
        topics.insert(topic.name.clone(), Topic { authorized, partition_count: topic.partitions.len() });
        for it in &topic.partitions {
            let name = TopicPartition::new(&topic.name, it.partition);
            let (reassignment, sizes) = (reassignments.remove(&name), sizes.remove(&name).unwrap_or_default());
            partitions.push(Partition { name, seen: seen(&topic, it), reassignment, sizes });
        }
    }
    partitions.sort_by(|a, b| a.name.cmp(&b.name));
    for id in partitions.iter().flat_map(|it| it.seen.replicas.iter().copied()) {
        brokers.entry(id).or_insert_with(|| Broker { is_unregistered: is_kafka_4, ..Broker::default() });
    }
    let snapshot = Snapshot { brokers, topics, partitions, authorized, is_kafka_4 };
    check_none_hidden(client, &snapshot, sizes.into_keys().map(|it| it.topic).collect()).await?;
    Ok(snapshot)
}

/// Chooses the node that lists reassignments: if possible, the broker that describes the topics. Another node may have
/// older or newer metadata, and a moving partition would then appear to have a higher replication factor.
fn lister(is_kafka_4: bool) -> To<'static> {
    if is_kafka_4 { To::Any } else { To::Controller }
}

/// Returns the brokers with their log directories, and whether the cluster supports listing fenced brokers.
async fn brokers(client: &Client) -> Result<(BTreeMap<i32, Broker>, bool)> {
    let (cluster, has_fenced) = match client.describe_cluster(Fenced::Include).await {
        Err(error) if error.code == codes::UNSUPPORTED_VERSION => (client.describe_cluster(Fenced::Omit).await?, false),
        cluster => (cluster?, true),
    };
    let mut brokers = BTreeMap::new();
    for node in cluster.nodes {
        let is_alive = !cluster.fenced.contains(&node.id);
        brokers.insert(node.id, Broker { rack: node.rack, is_alive, ..Broker::default() });
    }
    let asked = brokers.iter().filter(|(_, it)| it.is_alive).map(|(id, _)| (*id, None)).collect();
    for (id, volumes) in volumes(client, asked, client.config().request_timeout).await {
        let of_broker = |error: Error| Error {
            message: format!("broker {id} did not report its sizes: {}", error.message),
            ..error
        };
        brokers.entry(id).or_default().volumes = volumes.map_err(of_broker)?;
    }
    Ok((brokers, has_fenced))
}

/// Describes the brokers' log directories concurrently, for the given partitions or for all.
async fn volumes(
    client: &Client,
    asked: Vec<(i32, Option<Vec<TopicPartition>>)>,
    timeout: Duration,
) -> Vec<(i32, Result<Vec<Volume>>)> {
    let mut calls = JoinSet::new();
    for (id, partitions) in asked {
        let client = client.clone();
        calls.spawn(async move { (id, client.describe_volumes(id, partitions.as_deref(), timeout).await) });
    }
    calls.join_all().await
}

/// Fails if ACLs hide a topic. Metadata omits such topics, but DescribeLogDirs and ListConfigResources do not. `names`
/// are the topics from DescribeLogDirs.
async fn check_none_hidden(client: &Client, snapshot: &Snapshot, mut names: BTreeSet<String>) -> Result<()> {
    let rejection = |why: &str| {
        Err(Error::with(
            codes::TOPIC_AUTHORIZATION_FAILED,
            format!("the user is missing the permission Describe on all topics: {why}"),
        ))
    };
    if snapshot.brokers.values().any(|it| !it.is_alive || it.offline_dirs() > 0) {
        match client.list_config_resources(Kind::Topic).await {
            Ok(listed) => names.extend(listed),
            Err(error) if error.is_retriable() => return Err(error),
            // Probe with a random topic name, which the user may describe only with a permission on all topics.
            Err(_) if hidden(client, &[format!("{:016x}", Rng::from_entropy().next_u64())]).await? > 0 => {
                return rejection("a broker or a directory that is down may have topics that it cannot see");
            }
            Err(_) => {}
        }
    }
    let unknown: Vec<_> = names.into_iter().filter(|name| !snapshot.topics.contains_key(name)).collect();
    match hidden(client, &unknown).await? {
        0 => Ok(()),
        count => rejection(&format!("it cannot see {}", counted(count, "topic"))),
    }
}

/// Counts the topics in `names` that the user may not describe. A topic that is missing from the snapshot only because
/// it was just created or deleted does not count.
async fn hidden(client: &Client, names: &[String]) -> Result<usize> {
    if names.is_empty() {
        return Ok(0);
    }
    let described = client.describe_topics(names).await?;
    let errors = described.values().filter_map(|it| it.as_ref().err());
    Ok(errors.filter(|error| error.code == codes::TOPIC_AUTHORIZATION_FAILED).count())
}

/// Reads the watched partitions and all that are being reassigned. The view has no sizes.
pub(crate) async fn view(
    client: &Client,
    snapshot: &Snapshot,
    mut watched: BTreeSet<TopicPartition>,
    marked: BTreeSet<(TopicPartition, i32)>,
) -> Result<View> {
    let live = client.describe_cluster(Fenced::Omit).await?.nodes.iter().map(|node| node.id).collect();
    let reassignments = client.list_reassignments_at(lister(snapshot.is_kafka_4)).await?;
    watched.extend(reassignments.keys().cloned());
    let mut view = View { live, reassignments, marked, ..View::default() };
    view.partitions = watched.iter().map(|it| (it.clone(), None)).collect();
    for topic in describe(client, snapshot, &watched).await? {
        let topic = match topic {
            Err(error) if error.code == codes::UNKNOWN_TOPIC_OR_PARTITION => continue,
            topic => topic?,
        };
        for it in &topic.partitions {
            if let Some(place) = view.partitions.get_mut(&TopicPartition::new(&topic.name, it.partition)) {
                *place = Some(seen(&topic, it));
            }
        }
    }
    Ok(view)
}

/// Describes small topics completely, and only the pages of large topics that contain these partitions.
async fn describe(
    client: &Client,
    snapshot: &Snapshot,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Vec<Result<TopicDescription>>> {
    let mut unpaged = BTreeSet::new();
    let mut pages: Vec<(&str, i32, i32)> = Vec::new();
    for TopicPartition { topic, partition } in partitions {
        let is_large = snapshot.topics.get(topic).is_some_and(|it| it.partition_count > PAGE as usize);
        match pages.last_mut() {
            // Kafka 3 may not support DescribeTopicPartitions.
            _ if !is_large || !snapshot.is_kafka_4 => drop(unpaged.insert(topic.clone())),
            Some((name, first, last)) if *name == topic.as_str() && *partition - *first < PAGE => *last = *partition,
            _ => pages.push((topic.as_str(), *partition, *partition)),
        }
    }
    let mut described = Vec::new();
    for (topic, mut first, last) in pages {
        // A broker may return fewer partitions than requested.
        while first <= last {
            let page = client.describe_partition_range(topic, first, last - first + 1).await;
            let end = page.as_ref().ok().and_then(|page| page.partitions.iter().map(|it| it.partition).max());
            first = end.filter(|end| *end >= first).unwrap_or(last).saturating_add(1);
            described.push(page);
        }
    }
    if !unpaged.is_empty() {
        described.extend(client.describe_topics(&Vec::from_iter(unpaged)).await?.into_values());
    }
    Ok(described)
}

/// Reads the sizes of new replicas and their leaders. Brokers that do not respond are omitted.
pub(crate) async fn sizes(client: &Client, view: &View) -> Sizes {
    let mut sizes = Sizes::new();
    let mut asked: BTreeMap<i32, BTreeSet<TopicPartition>> = BTreeMap::new();
    for (partition, reassignment) in &view.reassignments {
        let leader = view.partitions.get(partition).and_then(|seen| seen.as_ref()?.leader);
        for id in reassignment.adding.iter().copied().chain(leader).filter(|id| view.live.contains(id)) {
            asked.entry(id).or_default().insert(partition.clone());
        }
    }
    let asked = asked.into_iter().map(|(id, partitions)| (id, Some(Vec::from_iter(partitions)))).collect();
    for (id, volumes) in volumes(client, asked, SIZES_TIMEOUT).await {
        for replica in volumes.into_iter().flatten().flat_map(|it| it.dir.replicas).filter(|it| !it.is_future) {
            sizes.entry(replica.partition).or_default().insert(id, replica.size.try_into().unwrap_or(0));
        }
    }
    sizes
}

fn seen(topic: &TopicDescription, it: &PartitionInfo) -> PartitionState {
    PartitionState { topic_id: topic.id, leader: it.leader, replicas: it.replicas.clone(), isr: it.isr.clone() }
}
