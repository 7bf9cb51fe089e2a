//! The coordinator's part of a reset for a running group: commits its start offsets, and triggers a rebalance when a
//! missing topic is recreated.

use crate::admin_client::members;
use crate::admin_client::offsets::Group;
use crate::http::HttpResult;
use crate::http::controls::support::{rejected, retry};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::ZERO_UUID;
use ottla_coordinator::group::api::{
    DEFAULT_RETENTION_TIME_MS, OffsetCommitPartition, OffsetCommitRequest, OffsetCommitTopic,
};
use ottla_coordinator::group::{GroupRequest, GroupResponse, Requester};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_server::node::Node;
use ottla_server::testing::state::controls::Controls;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn set_locally(
    node: &Arc<Node>,
    state: &Controls,
    group: String,
    offsets: &[(String, i32, i64)],
) -> HttpResult<()> {
    commit(node, &group, offsets).await?;
    let mut missing = BTreeSet::from_iter(offsets.iter().map(|(topic, ..)| topic.clone()));
    missing.retain(|topic| node.metadata.image().topic(topic).is_none());
    if !missing.is_empty() {
        state.consumers.tasks.lock().spawn(boxed(rebalance_for(Arc::clone(node), group, missing)));
    }
    Ok(())
}

/// Commits directly at the coordinator, because the OffsetCommit handler rejects a topic that does not exist yet.
async fn commit(node: &Node, group: &str, offsets: &[(String, i32, i64)]) -> HttpResult<()> {
    let partition = |(_, partition, offset): &(String, i32, i64)| OffsetCommitPartition {
        partition: *partition,
        offset: *offset,
        leader_epoch: -1,
        metadata: None,
    };
    let topics = offsets.chunk_by(|a, b| a.0 == b.0).map(|chunk| OffsetCommitTopic {
        name: chunk[0].0.clone(),
        topic_id: ZERO_UUID,
        partitions: chunk.iter().map(partition).collect(),
    });
    let request = OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id: -1,
        member_id: String::new(),
        group_instance_id: None,
        retention_time_ms: DEFAULT_RETENTION_TIME_MS,
        topics: topics.collect(),
    };
    let sender = Requester { api_version: 8, client_id: String::new(), client_host: String::new() };
    let attempt = || async {
        match node.groups.request(group, GroupRequest::OffsetCommit(sender.clone(), request.clone())).await? {
            GroupResponse::OffsetCommit(done) => {
                let mut errors = done.topics.iter().flat_map(|topic| &topic.partitions).map(|(_, error)| *error);
                errors.find(|error| !error.is_none()).map_or(Ok(()), Err)
            }
            _ => Err(KafkaError::UnknownServerError),
        }
    };
    let what = format!("the offsets of the group {group:?} cannot be set");
    retry(attempt).await.map_err(|error| rejected(&what, &ApiError::bare(error)))
}

/// Rebalances a classic group when one of the `missing` topics is created and not assigned. Otherwise the group leader
/// would have to discover the topic, which takes librdkafka five minutes.
async fn rebalance_for(node: Arc<Node>, name: String, mut missing: BTreeSet<String>) {
    let group = Group { name, kind: "classic".to_owned(), state: String::new(), coordinator: node.id };
    let exists = |topic: &String| node.metadata.image().topic(topic).is_some();
    let mut applied = node.metadata.subscribe();
    while !missing.is_empty() && applied.wait_for(|_| missing.iter().any(exists)).await.is_ok() {
        let created = Vec::from_iter(missing.extract_if(.., exists));
        // In an ongoing rebalance, the leader may have read the metadata before the topic existed.
        while is_rebalancing(&node, &group.name).await {
            time::sleep(POLL_INTERVAL).await;
        }
        let members = members::of_group(&node, &group).await;
        let is_assigned = |topic: &String| members.iter().any(|member| member.assignment.has_topic(topic));
        if !members.is_empty() && !created.iter().all(is_assigned) {
            // The error is ignored, because a group that has become empty needs no rebalance.
            let _ = node.groups.request(&group.name, GroupRequest::Rebalance(group.name.clone())).await;
        }
    }
}

async fn is_rebalancing(node: &Node, group: &str) -> bool {
    node.groups.reader().describe(group, 5).await.is_ok_and(|described| described.group_state.ends_with("Rebalance"))
}
