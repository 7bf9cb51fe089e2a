//! The age of the oldest unread record at groups' offsets, from the partitions' leaders. Each leader is asked once.

use super::ask;
use super::offsets::Partition;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_protocol::unread_age::{self, Position};
use ottla_server::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Ages in milliseconds, by topic, and then by partition and offset.
#[derive(Debug, Default)]
pub(crate) struct Ages(BTreeMap<String, BTreeMap<(i32, i64), i64>>);

impl Ages {
    /// Returns the age of the oldest record from `offset` on, which is 0 if there is none.
    pub(crate) fn ms(&self, (topic, index): &Partition, offset: i64) -> Option<i64> {
        self.0.get(&**topic)?.get(&(*index, offset)).copied()
    }
}

/// Looks the ages up. Those that a leader does not return in time are left out.
pub(crate) async fn at(node: &Arc<Node>, mut positions: Vec<Position<'_>>) -> Ages {
    positions.sort_unstable();
    positions.dedup();
    let image = node.metadata.image_full();
    let mut by_leader = BTreeMap::<i32, Vec<Position<'_>>>::new();
    for position @ (topic, index, _) in positions {
        if let Some(state) = image.topic(topic).and_then(|it| it.partition(index)).filter(|it| it.leader >= 0) {
            by_leader.entry(state.leader).or_default().push(position);
        }
    }
    let mut asked = JoinSet::new();
    for (leader, positions) in by_leader {
        let (node, request) = (Arc::clone(node), unread_age::request(positions));
        let wait = node.config.waits.lag_round;
        asked.spawn(boxed(async move { time::timeout(wait, ask(&node, leader, &request, unread_age::VERSION)).await }));
    }
    let mut ages = Ages::default();
    while let Some(response) = asked.join_next().await {
        let Ok(Ok(Ok(response))) = response else { continue };
        for ((topic, index, offset), age_ms) in unread_age::results(&response) {
            ages.0.entry(topic.to_owned()).or_default().extend(age_ms.map(|ms| ((index, offset), ms)));
        }
    }
    ages
}
