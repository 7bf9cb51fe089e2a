//! `--describe`, and its filters for unhealthy partitions.

use ottla_base::errors::codes;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_client::admin::configs::{Entry, Kind, Resource, Source};
use ottla_client::admin::reassignments::Reassignment;
use ottla_client::admin::topics::{PARTITIONS_PER_PAGE, PartitionInfo, TopicDescription};
use ottla_client::{Client, TopicPartition};

use super::existing;
use crate::failure::{Exception, Outcome, rethrown};
use crate::jdk;
use crate::jopt::Options;

/// The filter options, each with the predicate that selects its partitions.
pub(super) const REPORTS: [(&str, fn(&Partition) -> bool); 4] = [
    ("under-replicated-partitions", |it| it.info.isr.len() < it.replication_factor()),
    ("under-min-isr-partitions", |it| it.leader.is_none() || it.info.isr.len() < it.min_isr),
    ("at-min-isr-partitions", |it| it.info.isr.len() == it.min_isr),
    ("unavailable-partitions", |it| it.leader.is_none()),
];

pub(super) struct Partition<'a> {
    info: &'a PartitionInfo,
    /// The leader, if its broker is alive.
    leader: Option<i32>,
    min_isr: usize,
    reassignment: Option<&'a Reassignment>,
}

pub(super) async fn describe(client: &Client, options: &Options) -> Outcome {
    let topics = chosen(client, options).await?;
    let resources: Vec<_> = topics.iter().map(|it| Resource { kind: Kind::Topic, name: it.name.clone() }).collect();
    let configs = client.describe_configs(&resources).await;
    let alive = client.nodes("listNodes").await?;
    let reassignments = match client.list_reassignments().await {
        Err(error) if matches!(error.code, codes::UNSUPPORTED_VERSION | codes::CLUSTER_AUTHORIZATION_FAILED) => {
            Default::default()
        }
        listed => listed.map_err(rethrown)?,
    };
    for (topic, config) in topics.iter().zip(configs) {
        let config = config?;
        let min_isr = config.iter().find(|entry| entry.name == "min.insync.replicas");
        let min_isr = min_isr.and_then(|entry| entry.value.as_ref()?.parse().ok()).unwrap_or(1);
        let partitions = topic.partitions.iter().map(|info| Partition {
            info,
            leader: info.leader.filter(|id| alive.iter().any(|node| node.id == *id)),
            min_isr,
            reassignment: reassignments.get(&TopicPartition::new(&topic.name, info.partition)),
        });
        print_topic(options, topic, config, &Vec::from_iter(partitions));
    }
    Ok(())
}

async fn chosen(client: &Client, options: &Options) -> Outcome<Vec<TopicDescription>> {
    let described = match options.value("topic-id")?.map(jdk::uuid).transpose()?.filter(|id| !id.is_nil()) {
        Some(id) => client.describe_topics(name_of(client, options, id).await?.as_slice()).await?,
        None => {
            let names = existing(client, options).await?;
            let page = options.number("partition-size-limit-per-response")?.unwrap_or(PARTITIONS_PER_PAGE);
            client.describe_topic_partitions(&names, page).await?
        }
    };
    let mut topics = described.into_values().collect::<Result<Vec<_>, _>>()?;
    // Reproduce the order of Kafka's tool on Java 25, which passes the topics through two hash maps with these capacities.
    for capacity in [(topics.len() * 4).div_ceil(3), topics.len()] {
        jdk::hash_order_sized(&mut topics, capacity, |topic| jdk::string_hash(&topic.name));
    }
    Ok(topics)
}

async fn name_of(client: &Client, options: &Options, id: Uuid) -> Outcome<Option<String>> {
    let mut topics = client.list_topics().await?.into_iter();
    let found = topics.find(|topic| topic.id == id && !(topic.internal && options.has("exclude-internal")));
    if found.is_none() && !options.has("if-exists") {
        return Err(
            Exception::illegal_argument(format!("TopicId '{}' does not exist as expected", uuid_to_text(id))).into()
        );
    }
    Ok(found.map(|topic| topic.name))
}

fn print_topic(options: &Options, topic: &TopicDescription, mut config: Vec<Entry>, partitions: &[Partition]) {
    let reports: Vec<_> = REPORTS.iter().filter(|(option, _)| options.has(option)).collect();
    let only_overrides = options.has("topics-with-overrides");
    jdk::hash_order(&mut config, |entry| jdk::string_hash(&entry.name));
    config.retain(|entry| entry.source != Source::DEFAULT);
    if reports.is_empty() && !(only_overrides && config.is_empty()) {
        let id = if topic.id.is_nil() { String::new() } else { format!("\tTopicId: {}", uuid_to_text(topic.id)) };
        let (count, factor) = (partitions.len(), partitions.first().map_or(0, Partition::replication_factor));
        let configs = jdk::join(config, ",");
        outln!("Topic: {}{id}\tPartitionCount: {count}\tReplicationFactor: {factor}\tConfigs: {configs}", topic.name);
    }
    for partition in partitions {
        if !only_overrides && (reports.is_empty() || reports.iter().any(|(_, selects)| selects(partition))) {
            partition.print(&topic.name);
        }
    }
}

impl Partition<'_> {
    /// Returns the replication factor, without the replicas that a reassignment is adding.
    fn replication_factor(&self) -> usize {
        let replicas = &self.info.replicas;
        // Ignore the reassignment if the metadata does not show it, because the two were read at different times.
        match self.reassignment.filter(|it| it.adding.iter().chain(&it.removing).any(|id| replicas.contains(id))) {
            Some(reassignment) => reassignment.replicas.len().saturating_sub(reassignment.adding.len()),
            None => replicas.len(),
        }
    }

    fn print(&self, topic: &str) {
        let ids = |ids: &[i32]| jdk::join(ids, ",");
        let if_known = |known: &Option<Vec<i32>>| known.as_deref().map_or("N/A".to_owned(), ids);
        let moves = |it: &Reassignment| {
            format!("\tAdding Replicas: {}\tRemoving Replicas: {}", ids(&it.adding), ids(&it.removing))
        };
        outln!(
            "\tTopic: {topic}\tPartition: {}\tLeader: {}\tReplicas: {}\tIsr: {}{}\tElr: {}\tLastKnownElr: {}",
            self.info.partition,
            self.leader.map_or("none".to_owned(), |id| id.to_string()),
            ids(&self.info.replicas),
            ids(&self.info.isr),
            self.reassignment.map(moves).unwrap_or_default(),
            if_known(&self.info.elr),
            if_known(&self.info.last_known_elr)
        );
    }
}
