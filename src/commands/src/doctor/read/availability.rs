//! Takes the observation of `ottla can-stop`. Every observation has new connections, and keeps nothing of the last.

use super::link::{Link, concurrently};
use super::{NoCluster, brokers, controller, open_bootstrap, topics, visibility};
use crate::doctor::gaps::{Cause, Failure, Gap, Gaps};
use crate::doctor::observation::{BrokerView, Observation, Reassignment, Unknown};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{Broker, BrokerSettings, Topic};
use ottla_base::errors::codes;
use ottla_client::admin::quorum::QuorumState;
use ottla_client::{Config, Node, TopicPartition};
use ottla_net::time;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time in which every running node fetches metadata several times, and in which one that was just asked to stop
/// leaves the ISRs.
const PAUSE: Duration = Duration::from_secs(2);

pub(in crate::doctor) async fn observe(config: &Config, node: i32, timeout: Duration) -> Result<Observation, Unknown> {
    let (mut link, bootstrap) = open_bootstrap(config, timeout).await?;
    // A missing login, or a controller's address, shows only in the first request.
    topics::metadata(&mut link, Some(&[])).await.map_err(NoCluster::NoMetadata)?;
    let before = quorum(&mut link).await?;
    time::sleep(PAUSE).await;
    let after = quorum(&mut link).await?;
    // List these before the partitions, so that a reassignment that ends in between is not missed.
    let reassignments = reassignments(&mut link).await?;
    let cluster = topics::metadata(&mut link, Some(&[])).await?;
    let (nodes, gaps) = (topics::nodes(&cluster), Gaps::default());
    let fenced = brokers::fenced(&mut link, &gaps).await;
    let search = brokers::Search { config, timeout, gaps: &gaps, cluster_id: cluster.cluster_id.as_deref() };
    let found = search.find(&nodes, &bootstrap).await;
    first_cause(gaps)?;
    let views = nodes.iter().zip(found).map(|(at, (broker, link))| view_or_why(at, broker, link, node));
    let brokers = concurrently(views).await.into_iter().collect::<Result<_, _>>()?;
    Ok(Observation { node, quorum: [before, after], brokers, fenced, reassignments })
}

impl From<NoCluster> for Unknown {
    fn from(fault: NoCluster) -> Unknown {
        let is_lasting = matches!(fault, NoCluster::NoMetadata(Cause::Unsupported(_)));
        Unknown::NoCluster { why: fault.to_string(), is_lasting }
    }
}

async fn quorum(link: &mut Link) -> Result<QuorumState, Cause> {
    // Version 1 has the times of the fetches.
    controller::state(link, 1..=i16::MAX).await?.ok_or_else(|| Cause::Failed("no active controller responds".into()))
}

async fn reassignments(link: &mut Link) -> Result<BTreeMap<TopicPartition, Reassignment>, Cause> {
    let listed = topics::reassignments(link).await?;
    listed.ok_or_else(|| Cause::Failed("no active controller responds".into()))
}

/// Fails only for a cause that waiting cannot remove. A broker that merely does not respond has no view.
async fn view_or_why(
    at: &Node,
    broker: Broker,
    link: Option<Link>,
    node: i32,
) -> Result<(i32, Result<BrokerView, String>), Cause> {
    let Some(mut link) = link else {
        let fault = broker.fault.map(|it| it.to_string()).unwrap_or_default();
        return Ok((at.id, Err(format!("{} {fault}", broker.address))));
    };
    match view(&mut link, at.id, broker.settings.unwrap_or_default(), node).await {
        Err(cause) if cause.failure() != Some(Failure::Failed) => Err(cause),
        view => Ok((at.id, view.map_err(|cause| cause.to_string()))),
    }
}

async fn view(link: &mut Link, id: i32, settings: BrokerSettings, node: i32) -> Result<BrokerView, Cause> {
    let gaps = Gaps::default();
    let disks = brokers::disks(link, id, &gaps).await;
    let mut view = BrokerView { topics: BTreeMap::new(), disks, settings };
    for topic in topics::metadata(link, None).await?.topics {
        if topic.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION {
            Cause::check(topic.error_code, Permission::DescribeTopic)?;
        }
        let partitions = topic.partitions.iter().map(topics::partition).filter(|it| it.replicas.contains(&node));
        let partitions = Vec::from_iter(partitions);
        if let Some(name) = topic.name.filter(|_| !partitions.is_empty()) {
            view.topics.insert(name.to_string(), Topic { partitions, ..Topic::default() });
        }
    }
    let own_topics = view.logs().filter(|_| id == node).map(|it| it.topic.as_str());
    visibility::probe_topics(link, own_topics.filter(|name| !view.topics.contains_key(*name))).await?;
    // Each broker is asked, because a topic's default for min.insync.replicas may differ between them.
    topics::read_settings(link, &mut view.topics, &gaps).await;
    first_cause(gaps).map(|()| view)
}

fn first_cause(gaps: Gaps) -> Result<(), Cause> {
    // The decision knows whether the free space of a directory matters.
    let is_unmeasured = |gap: &Gap| gap.check == brokers::FREE_SPACE && gap.cause.failure().is_none();
    gaps.into_list().into_iter().find(|gap| !is_unmeasured(gap)).map_or(Ok(()), |gap| Err(gap.cause))
}
