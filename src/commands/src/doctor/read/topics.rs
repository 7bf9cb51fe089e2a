//! Reads the topics: their replicas, their running reassignments and their settings.

use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::observation::Reassignment;
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{Leader, Partition, Snapshot, Topic};
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_client::settings::millis;
use ottla_client::{Config, Node, TopicPartition, text};
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResult;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;
use ottla_protocol::messages::{
    BrokerId, DescribeConfigsRequest, ListPartitionReassignmentsRequest, MetadataRequest, MetadataResponse,
};
use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

const TOPICS_PER_REQUEST: usize = 1000;
const CLEANUP_POLICY: &str = "cleanup.policy";
const MIN_ISR: &str = "min.insync.replicas";
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

type Reassignments = BTreeMap<TopicPartition, Vec<i32>>;

/// Returns a snapshot with the topics, and the brokers' advertised addresses.
pub(super) async fn layout(
    bootstrap_link: &mut Link,
    config: &Config,
    timeout: Duration,
    gaps: &Gaps,
) -> Result<(Snapshot, Vec<Node>), Cause> {
    let mut response = metadata(bootstrap_link, None).await?;
    let mut reassignments = Some(Reassignments::new());
    if response.topics.iter().flat_map(|it| &it.partitions).any(|it| it.isr_nodes.len() < it.replica_nodes.len()) {
        // List the reassignments before and after rereading the topics, so that one that begins or ends in between is
        // not missed.
        let listers = [
            Some(bootstrap_link.node().clone()),
            nodes(&response).into_iter().find(|it| it.id == response.controller_id.0),
        ];
        let mut listed = list_reassignments(&listers, config, timeout).await;
        if let Ok(before) = listed {
            response = metadata(bootstrap_link, None).await?;
            listed = list_reassignments(&listers, config, timeout)
                .await
                .map(|after| before.into_iter().chain(after).collect());
        }
        reassignments = gaps.note("reassignments", "the cluster", listed);
    }
    let cluster_id = response.cluster_id.as_deref().map(str::to_owned);
    let mut snapshot = Snapshot { cluster_id, reassignments, ..Snapshot::default() };
    for topic in response.topics.iter().filter(|it| it.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION) {
        let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
        let described = Cause::check(topic.error_code, Permission::DescribeTopic);
        if gaps.note("partitions", format_args!("topic {name}"), described).is_some() {
            let mut partitions = Vec::from_iter(topic.partitions.iter().map(partition));
            partitions.sort_by_key(|it| it.index);
            snapshot.topics.insert(name, Topic { is_internal: topic.is_internal, partitions, ..Topic::default() });
        }
    }
    Ok((snapshot, nodes(&response)))
}

/// Fetches the metadata of the named topics, or with `None` of all topics. The request creates no topic.
pub(super) async fn metadata(link: &mut Link, topics: Option<&[&str]>) -> Result<MetadataResponse, Cause> {
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(text(name).into()));
    let request = MetadataRequest::default().with_topics(topics.map(|names| names.iter().map(topic).collect()));
    // Before version 4 a client cannot turn auto-creation off.
    let response = link.send(&request.with_allow_auto_topic_creation(false), 4..=i16::MAX).await?;
    Cause::check(response.error_code, Permission::DescribeCluster).map(|()| response)
}

/// Applies the moves of leaders between known brokers. After any other change the former leader is still asked, and its
/// error is recorded.
pub(crate) fn update_leaders(snapshot: &mut Snapshot, response: &MetadataResponse) {
    for topic in &response.topics {
        let Some(known) = topic.name.as_ref().and_then(|name| snapshot.topics.get_mut(name.as_str())) else { continue };
        for now in topic.partitions.iter().filter(|it| snapshot.brokers.contains_key(&it.leader_id.0)) {
            if let Ok(at) = known.partitions.binary_search_by_key(&now.partition_index, |it| it.index)
                && let Leader::Broker(id) = &mut known.partitions[at].leader
            {
                *id = now.leader_id.0;
            }
        }
    }
}

pub(super) fn nodes(response: &MetadataResponse) -> Vec<Node> {
    response.brokers.iter().map(|it| Node::new(it.node_id.0, &it.host, it.port, None)).collect()
}

pub(super) fn partition(it: &MetadataResponsePartition) -> Partition {
    let leader = match it.leader_id.0 {
        id @ 0.. => Leader::Broker(id),
        _ if it.error_code == codes::LISTENER_NOT_FOUND => Leader::Unlisted,
        _ => Leader::Offline,
    };
    let [replicas, isr, offline] = [&it.replica_nodes, &it.isr_nodes, &it.offline_replicas].map(|it| ids(it));
    Partition { index: it.partition_index, leader, replicas, isr, offline }
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

/// Asks each of `listers` in turn for the running reassignments. With ZooKeeper only the controller lists
/// reassignments, so it is the second of `listers`. Each node gets a separate connection, because Kafka does not
/// respond while its controllers are down.
async fn list_reassignments(
    listers: &[Option<Node>],
    config: &Config,
    timeout: Duration,
) -> Result<Reassignments, Cause> {
    for node in listers.iter().flatten() {
        let link = Link::open(node, config, timeout).await;
        let mut link = link.map_err(|fault| Cause::Failed(format!("the broker's address {fault}")))?;
        if let Some(listed) = reassignments(&mut link).await? {
            return Ok(listed.into_iter().map(|(partition, it)| (partition, it.adding)).collect());
        }
    }
    Err(Cause::Failed("no controller responds".into()))
}

/// Returns `None` if the broker neither is the controller nor reaches it.
pub(super) async fn reassignments(link: &mut Link) -> Result<Option<BTreeMap<TopicPartition, Reassignment>>, Cause> {
    let request = ListPartitionReassignmentsRequest::default().with_topics(None);
    let response = link.send(&request.with_timeout_ms(millis(link.response_timeout())), ANY_VERSION).await?;
    if response.error_code == codes::NOT_CONTROLLER {
        return Ok(None);
    }
    Cause::check(response.error_code, Permission::DescribeCluster)?;
    let all = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (&topic.name, it)));
    let all = all.map(|(name, it)| {
        let reassignment = Reassignment { adding: ids(&it.adding_replicas), removing: ids(&it.removing_replicas) };
        (TopicPartition::new(name, it.partition_index), reassignment)
    });
    Ok(Some(all.collect()))
}

pub(crate) async fn read_settings(link: &mut Link, topics: &mut BTreeMap<String, Topic>, gaps: &Gaps) {
    let names = Vec::from_iter(topics.keys().cloned());
    for chunk in names.chunks(TOPICS_PER_REQUEST) {
        let results =
            match describe_configs(link, Kind::Topic, chunk, &[MIN_ISR, UNCLEAN_ELECTION, CLEANUP_POLICY]).await {
                Ok(results) => results,
                Err(cause) => {
                    chunk.iter().for_each(|name| gaps.add("settings", cause.clone(), format!("topic {name}")));
                    continue;
                }
            };
        for result in results.iter().filter(|it| it.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION) {
            let (name, described) =
                (result.resource_name.as_str(), Cause::check(result.error_code, Permission::DescribeTopicConfigs));
            if gaps.note("settings", format_args!("topic {name}"), described).is_some()
                && let Some(topic) = topics.get_mut(name)
            {
                topic.min_isr = setting(result, MIN_ISR);
                topic.allows_unclean_election = setting(result, UNCLEAN_ELECTION).unwrap_or(false);
                topic.is_only_compacted = setting::<String>(result, CLEANUP_POLICY).is_some_and(|it| it == "compact");
            }
        }
    }
}

pub(super) async fn describe_configs(
    link: &mut Link,
    kind: Kind,
    names: &[String],
    keys: &[&str],
) -> Result<Vec<DescribeConfigsResult>, Cause> {
    let resources = names.iter().map(|name| {
        DescribeConfigsResource::default()
            .with_resource_type(kind as i8)
            .with_resource_name(text(name))
            .with_configuration_keys(Some(keys.iter().copied().map(text).collect()))
    });
    Ok(link.send(&DescribeConfigsRequest::default().with_resources(resources.collect()), ANY_VERSION).await?.results)
}

pub(super) fn setting<T: FromStr>(result: &DescribeConfigsResult, key: &str) -> Option<T> {
    setting_text(result, key)?.to_lowercase().parse().ok()
}

pub(super) fn setting_text<'a>(result: &'a DescribeConfigsResult, key: &str) -> Option<&'a str> {
    Some(result.configs.iter().find(|it| it.name.as_str() == key)?.value.as_deref()?.trim())
}
