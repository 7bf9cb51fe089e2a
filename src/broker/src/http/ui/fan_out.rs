//! Queries several brokers concurrently and tracks failures, so that an incomplete list is never presented as complete.

use crate::admin_client::ask;
use kafka_protocol::protocol::Request;
use ottla_base::errors::KafkaError;
use ottla_metadata::image::MetadataImage;
use ottla_net::task::boxed;
use ottla_server::node::Node;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;

/// What a list of groups or transactions is missing.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Missing {
    /// The brokers that did not respond, or that are still loading their coordinators.
    pub unreached: Vec<i32>,
    /// Whether a partition of the coordinators' topic is unavailable, so that its entries could not be listed.
    pub no_coordinator: bool,
    /// The number of entries that were listed, but could not be described.
    pub unread: usize,
}

impl Missing {
    /// Checks for unavailable coordinators. `topic` holds their state, and the array has the numbers of its partitions
    /// that are loading, active and failed on this node.
    pub(crate) fn of_coordinators(image: &MetadataImage, topic: &str, [_, _, failed]: [usize; 3]) -> Missing {
        let is_offline = image.topic(topic).is_some_and(|topic| topic.partitions.values().any(|it| !it.has_leader()));
        Missing { no_coordinator: is_offline || failed > 0, ..Missing::default() }
    }
}

/// Runs the jobs concurrently, and returns their results by broker.
pub(super) async fn join<T, F>(jobs: impl IntoIterator<Item = (i32, F)>) -> BTreeMap<i32, T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    let mut running = JoinSet::new();
    for (broker, job) in jobs {
        running.spawn(boxed(async move { (broker, job.await) }));
    }
    let mut results = BTreeMap::new();
    // A task fails only when the runtime shuts down.
    while let Some(Ok((broker, result))) = running.join_next().await {
        results.insert(broker, result);
    }
    results
}

/// Sends the same request to each broker.
pub(super) async fn ask_all<R>(
    node: &Arc<Node>,
    brokers: Vec<i32>,
    request: R,
    version: i16,
) -> BTreeMap<i32, Result<R::Response, KafkaError>>
where
    R: Request<Response: Send> + Send + Sync + 'static,
{
    let request = Arc::new(request);
    let job = |broker| {
        let (node, request) = (Arc::clone(node), Arc::clone(&request));
        (broker, async move { ask(&node, broker, &*request, version).await })
    };
    let jobs: Vec<_> = brokers.into_iter().map(job).collect();
    join(jobs).await
}
