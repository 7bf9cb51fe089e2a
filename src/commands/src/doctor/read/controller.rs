//! Checks that a broker reaches an active controller, and that the other voters follow it. Neither failure shows in
//! the metadata, which stays as it was and looks healthy.

use super::link::{ANY_VERSION, Link};
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::Quorum;
use ottla_base::errors::codes;
use ottla_base::ids::CLUSTER_METADATA_TOPIC;
use ottla_client::admin::quorum::{QuorumState, ReplicaState};
use ottla_client::{Config, Node, text};
use ottla_net::time;
use ottla_protocol::messages::DescribeQuorumRequest;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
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
    Ok(state(link, ANY_VERSION).await?.as_ref().map(summary))
}

/// Returns `None` if the broker reaches no active controller.
pub(super) async fn state(link: &mut Link, versions: RangeInclusive<i16>) -> Result<Option<QuorumState>, Cause> {
    let topic = TopicData::default().with_topic_name(text(CLUSTER_METADATA_TOPIC).into());
    let topic = topic.with_partitions(vec![PartitionData::default()]);
    let response = link.send(&DescribeQuorumRequest::default().with_topics(vec![topic]), versions).await;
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
    Ok(Some(partitions().next().cloned().unwrap_or_default()))
}

fn summary(QuorumState { current_voters: voters, observers, .. }: &QuorumState) -> Quorum {
    // The active controller reports its own clock as its last fetch. Before Kafka 3.3, all times are -1.
    let now_ms = voters.iter().map(|it| it.last_fetch_timestamp).max().unwrap_or(-1);
    let is_silent = |it: &&ReplicaState| now_ms.saturating_sub(it.last_fetch_timestamp) > SILENCE_MS_MAX;
    let running = observers.iter().filter(|it| it.last_fetch_timestamp >= 0 && !is_silent(it));
    let mut observers = BTreeSet::from_iter(running.map(|it| it.replica_id.0).filter(|id| *id >= 0));
    // In a static quorum a voter has no directory id, and keeps its vote on a new disk.
    let replaced = voters.iter().filter(|it| observers.remove(&it.replica_id.0) && !it.replica_directory_id.is_nil());
    let replaced = replaced.map(|it| (it.replica_id.0, it.replica_directory_id)).collect();
    let silent = voters.iter().filter(is_silent).map(|it| it.replica_id.0).collect();
    Quorum { voter_count: voters.len(), silent, replaced, observers }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;
    use ottla_protocol::messages::BrokerId;

    #[test]
    fn a_running_observer_with_the_id_of_a_voter_has_replaced_it() {
        let replica = |(id, directory, fetch_ms)| {
            let replica = ReplicaState::default().with_replica_id(BrokerId(id));
            replica.with_replica_directory_id(Uuid::from_u128(directory)).with_last_fetch_timestamp(fetch_ms)
        };
        let voters = [(1, 1, 9000), (2, 2, 1000), (3, 3, -1)].map(replica);
        let observers = [(2, 20, 2000), (3, 30, 8800), (4, 4, 8800), (5, 5, 1000)].map(replica);
        let quorum =
            summary(&QuorumState::default().with_current_voters(voters.into()).with_observers(observers.into()));
        assert_eq!(quorum.replaced, [(3, Uuid::from_u128(3))].into());
        assert_eq!((quorum.silent, quorum.observers), ([2, 3].into(), [4].into()));
    }
}
