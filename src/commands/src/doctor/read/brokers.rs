//! Connects to each advertised address, identifies the broker there, and reads its settings and disks.
//!
//! Invariant: a link is returned for a broker only if nothing suggests that it leads to another one.

use super::link::{ANY_VERSION, Link, concurrently};
use super::topics::{describe_configs, metadata, setting, setting_text};
use crate::address::address_of;
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{AddressFault, Broker, BrokerSettings, Disk, Volume};
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_client::{Config, Node, TopicPartition};
use ottla_config::LOG_DIR_MARGIN;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResult;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_protocol::messages::{DescribeClusterRequest, DescribeLogDirsRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const AUTHORIZER: &str = "authorizer.class.name";
const ROLES: &str = "process.roles";
const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";
const TRANSACTIONS_FACTOR: &str = "transaction.state.log.replication.factor";
const TRANSACTION_TIMEOUT_MAX: &str = "transaction.max.timeout.ms";
/// The first directory of the first of these settings that has a value holds the metadata log.
const METADATA_DIR: [&str; 3] = ["metadata.log.dir", "log.dirs", "log.dir"];
/// The check that a broker makes impossible if it does not report the size of a volume.
pub(super) const FREE_SPACE: &str = "free disk space";

#[derive(Debug)]
pub(crate) struct Search<'a> {
    pub config: &'a Config,
    pub timeout: Duration,
    pub gaps: &'a Gaps,
    pub cluster_id: Option<&'a str>,
}

/// Compares the broker at the other end of a connection with the broker that was expected.
enum Identity {
    Expected(BrokerSettings),
    Other(i32),
    Unknown(Cause),
}

impl Search<'_> {
    /// Connects to each of `nodes`, and returns its state and connection. If an advertised address fails, it looks for
    /// that broker at the `bootstrap` addresses.
    pub(crate) async fn find(&self, nodes: &[Node], bootstrap: &[Node]) -> Vec<(Broker, Option<Link>)> {
        let mut found = concurrently(nodes.iter().map(|node| self.at_advertised(node, nodes))).await;
        let Some((lost, _)) = nodes.iter().zip(&found).find(|(_, (_, link))| link.is_none()) else { return found };
        let spares = concurrently(bootstrap.iter().map(|address| self.at_bootstrap(address, lost.id, nodes))).await;
        for (id, link, identity) in spares.into_iter().flatten() {
            let mut places = nodes.iter().zip(&mut found);
            if let Some((_, (broker, place))) = places.find(|(node, (_, link))| node.id == id && link.is_none()) {
                (broker.responds_at, broker.settings) = (Some(address_of(link.node())), self.settings(id, identity));
                *place = Some(link);
            }
        }
        found
    }

    async fn at_advertised(&self, node: &Node, all: &[Node]) -> (Broker, Option<Link>) {
        let mut broker = Broker { address: address_of(node), ..Broker::default() };
        let twin = all.iter().find(|it| it.id != node.id && (&it.host, it.port) == (&node.host, node.port));
        let fault = match self.open(node).await {
            Err(fault) => fault,
            Ok(mut link) => match (identify(&mut link, node.id).await, twin) {
                (Identity::Other(id), _) => AddressFault::OtherBroker(id),
                (Identity::Unknown(_), Some(twin)) => AddressFault::SharedWith(twin.id),
                (identity, _) => {
                    broker.settings = self.settings(node.id, identity);
                    return (broker, Some(link));
                }
            },
        };
        (Broker { fault: Some(fault), ..broker }, None)
    }

    async fn at_bootstrap(&self, address: &Node, guess: i32, all: &[Node]) -> Option<(i32, Link, Identity)> {
        let mut link = self.open(address).await.ok()?;
        let (id, identity) = match identify(&mut link, guess).await {
            Identity::Other(id) => (id, identify(&mut link, id).await),
            Identity::Unknown(_) if all.len() > 1 => return None,
            identity => (guess, identity),
        };
        Some((id, link, identity))
    }

    /// Opens a link to a broker of this cluster.
    async fn open(&self, node: &Node) -> Result<Link, AddressFault> {
        let mut link = Link::open(node, self.config, self.timeout).await?;
        let response = metadata(&mut link, Some(&[])).await.map_err(|cause| match link.has_timed_out() {
            true => AddressFault::Silent(link.response_timeout()),
            false => AddressFault::Closed(cause.to_string()),
        })?;
        match (response.cluster_id.as_deref(), self.cluster_id) {
            (Some(found), Some(expected)) if found != expected => Err(AddressFault::OtherCluster(found.to_owned())),
            _ => Ok(link),
        }
    }

    fn settings(&self, id: i32, identity: Identity) -> Option<BrokerSettings> {
        match identity {
            Identity::Expected(settings) => return Some(settings),
            Identity::Unknown(cause) => self.gaps.add("id and settings", cause, format!("broker {id}")),
            Identity::Other(_) => {}
        }
        None
    }
}

/// Checks whether the link leads to broker `id`. Before Kafka 4.4, no response includes the broker's own id. However, a
/// broker describes only its own settings, and states its id when it rejects a request for another broker's.
async fn identify(link: &mut Link, id: i32) -> Identity {
    let keys = [AUTHORIZER, ROLES, OFFSETS_FACTOR, TRANSACTIONS_FACTOR, TRANSACTION_TIMEOUT_MAX, LOG_DIR_MARGIN];
    let keys = [&keys[..], &METADATA_DIR].concat();
    match describe_configs(link, Kind::Broker, &[id.to_string()], &keys).await.map(|mut it| it.pop()) {
        Ok(Some(result)) => identity_in(&result),
        Ok(None) => Identity::Unknown(Cause::Unsupported("DescribeConfigs for brokers".into())),
        Err(cause) => Identity::Unknown(cause),
    }
}

fn identity_in(result: &DescribeConfigsResult) -> Identity {
    // Azure Event Hubs returns this error, although the request names no topic.
    if result.error_code == codes::UNKNOWN_TOPIC_OR_PARTITION {
        return Identity::Unknown(Cause::declined(result.error_code));
    }
    if let Err(cause) = Cause::check(result.error_code, Permission::DescribeClusterConfigs) {
        return result.error_message.as_deref().and_then(own_id_in).map_or(Identity::Unknown(cause), Identity::Other);
    }
    Identity::Expected(BrokerSettings {
        has_no_authorizer: setting::<String>(result, AUTHORIZER).is_some_and(|class| class.is_empty()),
        is_controller: setting::<String>(result, ROLES).is_some_and(|roles| roles.contains("controller")),
        offsets_replication_factor: setting(result, OFFSETS_FACTOR),
        transactions_replication_factor: setting(result, TRANSACTIONS_FACTOR),
        transaction_timeout_ms_max: setting(result, TRANSACTION_TIMEOUT_MAX),
        margin_bytes: setting(result, LOG_DIR_MARGIN),
        metadata_dir: metadata_dir_in(result),
    })
}

fn metadata_dir_in(result: &DescribeConfigsResult) -> Option<String> {
    let directories = METADATA_DIR.iter().filter_map(|key| setting_text(result, key)).find(|text| !text.is_empty())?;
    directories.split(',').next().map(|first| first.trim().to_owned())
}

/// Extracts the responding broker's id from the error message of Kafka's `ConfigHelper`.
fn own_id_in(message: &str) -> Option<i32> {
    message.split_once("Unexpected broker id, expected ")?.1.split([' ', ',']).next()?.parse().ok()
}

/// Lists the fenced brokers, which requires Kafka 4.0. Older clusters reveal a dead broker only in replica lists.
pub(crate) async fn fenced(link: &mut Link, gaps: &Gaps) -> BTreeSet<i32> {
    let request = DescribeClusterRequest::default().with_endpoint_type(1).with_include_fenced_brokers(true);
    let response = match link.send(&request, 2..=i16::MAX).await {
        Err(Cause::Unsupported(_)) => return BTreeSet::new(),
        response => {
            response.and_then(|it| Cause::check(it.error_code, Permission::DescribeCluster).map(|()| it.brokers))
        }
    };
    let brokers = gaps.note("fenced brokers", "the cluster", response).unwrap_or_default();
    brokers.iter().filter(|it| it.is_fenced).map(|it| it.broker_id.0).collect()
}

pub(crate) async fn disks(link: &mut Link, id: i32, gaps: &Gaps) -> Vec<Disk> {
    // Before version 3, an empty list is the only sign of a denial.
    let why_empty = match link.version::<DescribeLogDirsRequest>(3..=i16::MAX) {
        Ok(_) => Cause::Unsupported("DescribeLogDirs".into()),
        Err(_) => Cause::Permission(Permission::DescribeCluster),
    };
    let response =
        link.send(&DescribeLogDirsRequest::default().with_topics(None), ANY_VERSION).await.and_then(|response| {
            Cause::check(response.error_code, Permission::DescribeCluster)?;
            if response.results.is_empty() { Err(why_empty) } else { Ok(response.results) }
        });
    let subject = format!("broker {id}");
    let mut disks = Vec::new();
    for dir in gaps.note("disks", &subject, response).unwrap_or_default() {
        let disk = disk(&dir);
        if !disk.is_offline && disk.volume.is_none() {
            let cause = Cause::check(dir.error_code, Permission::DescribeCluster).err();
            gaps.add(FREE_SPACE, cause.unwrap_or(Cause::Unsupported("DescribeLogDirs with sizes".into())), &subject);
        }
        disks.push(disk);
    }
    disks
}

fn disk(dir: &DescribeLogDirsResult) -> Disk {
    let mut topic_bytes: BTreeMap<String, u64> = BTreeMap::new();
    for topic in dir.topics.iter().filter(|it| !it.partitions.is_empty()) {
        let sum = topic_bytes.entry(topic.name.to_string()).or_default();
        *sum =
            topic.partitions.iter().map(|it| it.partition_size.try_into().unwrap_or(0)).fold(*sum, u64::saturating_add);
    }
    let partitions = dir.topics.iter().flat_map(|topic| {
        let current = topic.partitions.iter().filter(|it| !it.is_future_key);
        current.map(|it| TopicPartition::new(&topic.name, it.partition_index))
    });
    let volume = match (dir.total_bytes.try_into(), dir.usable_bytes.try_into()) {
        (Ok(total_bytes @ 1..), Ok(free_bytes)) => Some(Volume { total_bytes, free_bytes }),
        _ => None,
    };
    Disk {
        path: dir.log_dir.to_string(),
        is_offline: dir.error_code == codes::KAFKA_STORAGE_ERROR,
        volume,
        topic_bytes,
        partitions: partitions.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_that_does_not_describe_its_brokers_has_not_failed() {
        let result = |code| DescribeConfigsResult::default().with_error_code(code);
        for (code, expected) in [
            (codes::INVALID_REQUEST, "unsupported"),
            (codes::UNKNOWN_TOPIC_OR_PARTITION, "unsupported"),
            (codes::UNSUPPORTED_VERSION, "unsupported"),
            (codes::POLICY_VIOLATION, "unsupported"),
            (codes::CLUSTER_AUTHORIZATION_FAILED, "permission"),
            (codes::REQUEST_TIMED_OUT, "failed"),
        ] {
            assert!(matches!(identity_in(&result(code)), Identity::Unknown(cause) if cause.id() == expected), "{code}");
        }
        let message = ottla_client::text("Unexpected broker id, expected 2 or empty string, but received 1");
        let of_another = result(codes::INVALID_REQUEST).with_error_message(Some(message));
        assert!(matches!(identity_in(&of_another), Identity::Other(2)));
    }

    #[test]
    fn only_kafkas_own_message_names_a_broker() {
        assert_eq!(own_id_in("Unexpected broker id, expected 12 or empty string, but received 3"), Some(12));
        assert_eq!(own_id_in("Cluster authorization failed, expected 12"), None);
    }
}
