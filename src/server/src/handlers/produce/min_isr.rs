//! The rule of older releases for a partition with fewer replicas than `min.insync.replicas`.
//!
//! It applies only to clients. Replication, coordinators and seeds always use the capped value.

use crate::request::context::RequestContext;
use crate::testing::state::as_version;
use ottla_metadata::image::TopicImage;

/// The first release that caps `min.insync.replicas` at the number of replicas (`Partition.effectiveMinIsr`).
const FIRST_WITH_CAP: (u32, u32) = (3, 7);

/// Returns why the emulated release rejects every write with acks=all to this partition, if it does.
pub(super) fn rejection(context: &RequestContext, topic: &TopicImage, index: i32, min_isr: i32) -> Option<String> {
    let release = context.connection.as_version().filter(|_| !context.connection.is_own)?;
    let replicas = topic.partition(index).filter(|partition| partition.leader == context.node().id)?.replicas.len();
    let is_unreachable = usize::try_from(min_isr).is_ok_and(|min_isr| min_isr > replicas);
    (is_unreachable && as_version::is_before(Some(release), FIRST_WITH_CAP)).then(|| {
        format!(
            "min.insync.replicas is {min_isr}, but the replication factor is {replicas}, so Kafka {} rejects every \
             write with acks=all. Create the topic with more replicas, or lower min.insync.replicas",
            release.name
        )
    })
}
