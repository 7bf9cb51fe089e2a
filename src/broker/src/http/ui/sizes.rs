//! The bytes that partitions take on the brokers' disks.

use crate::http::User;
use crate::node::Node;
use crate::server::admin_client::offsets::Partition;
use crate::server::admin_client::{alive_brokers, ask_each};
use ottla_client::text;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::DescribeLogDirsRequest;
use ottla_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the size of each leader's replica. A partition whose leader does not answer is left out, and so is every one
/// for a user who may not describe log directories.
pub async fn of_leaders(node: &Arc<Node>, user: &User, topics: &[&TopicImage]) -> BTreeMap<Partition, i64> {
    let mut sizes = BTreeMap::new();
    if !user.may(Operation::Describe, Resource::Cluster) {
        return sizes;
    }
    let request = |broker: i32| {
        let led = topics.iter().filter_map(|topic| {
            let led = topic.partitions.iter().filter(|(_, it)| it.leader == broker);
            let partitions: Vec<_> = led.map(|(index, _)| *index).collect();
            (!partitions.is_empty()).then(|| DescribableLogDirTopic { topic: text(&topic.name), partitions })
        });
        let led: Vec<_> = led.collect();
        (!led.is_empty()).then_some((broker, DescribeLogDirsRequest { topics: Some(led) }))
    };
    let requests: Vec<_> = alive_brokers(node).into_iter().filter_map(request).collect();
    let answers = ask_each(node, requests, 2).await.into_iter().flatten();
    for topic in answers.flat_map(|answer| answer.results).flat_map(|directory| directory.topics) {
        let name = Arc::<str>::from(&*topic.name);
        let present = topic.partitions.iter().filter(|it| !it.is_future_key);
        sizes.extend(present.map(|it| ((Arc::clone(&name), it.partition_index), it.partition_size)));
    }
    sizes
}
