//! Moves a partition's leader for a test. It reorders the replicas and elects the preferred one, as an operator would.
//! The new order stays, or leader balancing would move the partition back.

use crate::quorum::ControllerHandle;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::{AlterPartitionReassignments, ElectLeaders, Request, Response};
use std::time::Duration;

const PREFERRED: i8 = 0;

#[derive(Debug)]
pub struct LeaderMove<'a> {
    pub from: i32,
    pub to: i32,
    topic: &'a str,
    index: i32,
    replicas: Vec<i32>,
}

impl<'a> LeaderMove<'a> {
    /// Plans a move to `to`, or else to the next eligible replica after the present leader. Returns `None` if there is no
    /// such in-sync replica, or the partition is being reassigned.
    pub fn plan(image: &MetadataImage, topic: &'a str, index: i32, to: Option<i32>) -> Option<LeaderMove<'a>> {
        let state = image.topic(topic)?.partition(index).filter(|state| !state.is_reassigning())?;
        let is_eligible = |id: &i32| state.isr.contains(id) && image.broker(*id).is_some_and(|it| it.is_active());
        let from = state.leader;
        let mut replicas = state.replicas.clone();
        replicas.rotate_left(state.replicas.iter().position(|id| *id == from).unwrap_or(0));
        let at = replicas.iter().position(|id| is_eligible(id) && to.map_or(*id != from, |to| *id == to))?;
        replicas.rotate_left(at);
        Some(LeaderMove { from, to: replicas[0], topic, index, replicas })
    }

    /// Returns when this node has applied the move. `timeout` applies to each of the two requests.
    pub async fn run(&self, controller: &ControllerHandle, timeout: Duration) -> Result<(), ApiError> {
        let topics = vec![(self.topic.to_owned(), vec![(self.index, Some(self.replicas.clone()))])];
        let reorder = AlterPartitionReassignments { topics, allow_replication_factor_change: false };
        let topic_partitions = Some(vec![(self.topic.to_owned(), vec![self.index])]);
        let election = ElectLeaders { election_type: PREFERRED, topic_partitions };
        for request in [Request::AlterPartitionReassignments(reorder), Request::ElectLeaders(election)] {
            let response = controller.request_and_apply(request, timeout.as_millis() as i32).await?;
            if let Response::AlterPartitionReassignments(topics) | Response::ElectLeaders(topics) = response
                && let Some((_, error)) = topics.into_iter().flat_map(|(_, all)| all).find(|(_, it)| it.is_failure())
                && error.error != KafkaError::ElectionNotNeeded
            {
                return Err(error);
            }
        }
        Ok(())
    }
}
