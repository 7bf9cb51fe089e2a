//! The bytes that partitions take on the brokers' disks.

use super::fan_out;
use crate::admin_client::offsets::Partition;
use crate::admin_client::{alive_brokers, ask, checked};
use crate::http::User;
use ottla_base::errors::KafkaError;
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time;
use ottla_protocol::messages::DescribeLogDirsRequest;
use ottla_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the size of each leader's replica. A partition whose leader does not respond is left out, and so is every
/// one for a user who may not describe log directories.
pub(crate) async fn of_leaders(node: &Arc<Node>, user: &User, topics: &[&TopicImage]) -> BTreeMap<Partition, i64> {
    let mut sizes = BTreeMap::new();
    if !user.may(Operation::Describe, Resource::Cluster) {
        return sizes;
    }
    let job = |broker: i32| {
        let led = topics.iter().filter_map(|topic| {
            let led = topic.partitions.iter().filter(|(_, it)| it.leader == broker);
            let partitions: Vec<_> = led.map(|(index, _)| *index).collect();
            (!partitions.is_empty()).then(|| {
                DescribableLogDirTopic::default().with_topic(text(&topic.name).into()).with_partitions(partitions)
            })
        });
        let led: Vec<_> = led.collect();
        (!led.is_empty()).then(|| {
            (broker, log_dirs(Arc::clone(node), broker, DescribeLogDirsRequest::default().with_topics(Some(led))))
        })
    };
    let jobs: Vec<_> = alive_brokers(node).into_iter().filter_map(job).collect();
    let directories = fan_out::join(jobs).await.into_values().flatten().flatten();
    for topic in directories.flat_map(|directory| directory.topics) {
        let name = Arc::<str>::from(topic.name.as_str());
        let present = topic.partitions.iter().filter(|it| !it.is_future_key);
        sizes.extend(present.map(|it| ((Arc::clone(&name), it.partition_index), it.partition_size)));
    }
    sizes
}

/// Describes a broker's log directories. Unlike other requests to this node, this one has a timeout: a disk may hang.
pub(super) async fn log_dirs(
    node: Arc<Node>,
    broker: i32,
    request: DescribeLogDirsRequest,
) -> Result<Vec<DescribeLogDirsResult>, KafkaError> {
    if broker != node.id && node.metadata.image().broker(broker).is_none_or(|it| it.fenced) {
        return Err(KafkaError::BrokerNotAvailable);
    }
    // Fail immediately, because each request would block one more thread on the hung disk.
    if broker == node.id && node.replicas.directories().any_hung() {
        return Err(KafkaError::KafkaStorageError);
    }
    let response = time::timeout(node.config.waits.admin_request, ask(&node, broker, &request, 4)).await;
    let response = response.unwrap_or(Err(KafkaError::RequestTimedOut))?;
    checked(response.error_code).map(|()| response.results)
}
