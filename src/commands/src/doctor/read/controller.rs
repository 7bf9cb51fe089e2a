//! Checks that a broker reaches an active controller, and that the other voters follow it. Neither failure shows in
//! the metadata, which stays as it was and looks healthy.

use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::Quorum;
use ottla_base::errors::codes;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_client::{Config, Node, text};
use ottla_net::time;
use ottla_protocol::messages::DescribeQuorumRequest;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use std::time::Duration;

/// A running voter contacts the active controller at least twice a second, even in an idle cluster.
const SILENCE_MS_MAX: i64 = 3_000;
/// A controller that was just elected has not heard from every voter yet, so it is asked again after this time.
const CONFIRMATION_PAUSE: Duration = Duration::from_secs(2);

/// Returns `None` if `node` cannot reach a controller. This uses a separate connection, because Kafka does not respond
/// while its controllers are down.
pub(crate) async fn quorum_from(node: &Node, config: &Config, timeout: Duration, gaps: &Gaps) -> Option<Quorum> {
    gaps.note("controller", "the cluster", confirmed(node, config, timeout).await).unwrap_or(Some(Quorum::default()))
}

async fn confirmed(node: &Node, config: &Config, timeout: Duration) -> Result<Option<Quorum>, Cause> {
    let link = Link::open(node, config, timeout).await;
    let mut link = link.map_err(|fault| Cause::Failed(format!("the broker's address {fault}")))?;
    match describe(&mut link).await? {
        Some(first) if !first.silent.is_empty() => {
            time::sleep(CONFIRMATION_PAUSE).await;
            let second = describe(&mut link).await?;
            Ok(second.map(|second| Quorum { silent: &first.silent & &second.silent, ..second }))
        }
        first => Ok(first),
    }
}

async fn describe(link: &mut Link) -> Result<Option<Quorum>, Cause> {
    let topic = TopicData::default().with_topic_name(text(CLUSTER_METADATA_TOPIC).into());
    let topic = topic.with_partitions(vec![PartitionData::default()]);
    let response = link.send(&DescribeQuorumRequest::default().with_topics(vec![topic]), ANY_VERSION).await;
    if link.has_timed_out() {
        return Ok(None);
    }
    let response = response?;
    let partitions = || response.topics.iter().flat_map(|it| &it.partitions);
    match partitions().map(|it| it.error_code).chain([response.error_code]).find(|code| *code != codes::NONE) {
        None => {}
        Some(codes::REQUEST_TIMED_OUT) => return Ok(None),
        Some(code) => Cause::check(code, Permission::DescribeCluster)?,
    }
    let voters = || partitions().flat_map(|it| &it.current_voters);
    // The active controller reports its own clock as its last fetch. Before Kafka 3.3, all times are -1.
    let now_ms = voters().map(|it| it.last_fetch_timestamp).max().unwrap_or(-1);
    let silent = voters().filter(|it| now_ms.saturating_sub(it.last_fetch_timestamp) > SILENCE_MS_MAX);
    Ok(Some(Quorum { voter_count: voters().count(), silent: silent.map(|it| it.replica_id.0).collect() }))
}
