//! Describes the active producers of partitions, and aborts hanging transactions (KIP-664).

use super::missing_result;
use crate::error::{is_retriable, name_of};
use crate::{Client, Error, Result, TopicPartition, by_topic, text};
use ottla_base::errors::codes;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
pub use ottla_protocol::messages::describe_producers_response::ProducerState;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use std::fmt;

#[derive(Clone, Debug)]
pub struct AbortSpec {
    pub partition: TopicPartition,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub coordinator_epoch: i32,
}

impl fmt::Display for AbortSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AbortSpec { partition, producer_id, producer_epoch, coordinator_epoch } = self;
        write!(
            f,
            "AbortTransactionSpec(topicPartition={partition}, producerId={producer_id}, producerEpoch={producer_epoch}, \
             coordinatorEpoch={coordinator_epoch})"
        )
    }
}

impl Client {
    /// Returns the active producers of the partitions, according to `broker`, or with `None` to their leaders.
    pub async fn describe_producers(
        &self,
        partitions: &[TopicPartition],
        broker: Option<i32>,
    ) -> Result<Vec<(TopicPartition, ProducerState)>> {
        let mut leaders = match broker {
            Some(broker) => self.leaders("describeProducers(api=DESCRIBE_PRODUCERS)", partitions.to_vec()).at(broker),
            None => self.leaders("describeProducers(api=METADATA)", partitions.to_vec()),
        };
        let mut found = Vec::new();
        while let Some((call, partitions)) = leaders.next().await {
            let topics = by_topic(partitions.iter().map(|it| (it, it.partition)))
                .map(|(name, indexes)| TopicRequest::default().with_name(name.into()).with_partition_indexes(indexes));
            let response = call.send(&DescribeProducersRequest::default().with_topics(topics.collect())).await;
            for partition in partitions {
                match (response.as_ref().map_err(Error::clone).and_then(|it| producers_of(it, &partition)), broker) {
                    (Ok(producers), _) => found.extend(producers.iter().map(|it| (partition.clone(), it.clone()))),
                    (Err(error), Some(broker)) if error.code == codes::NOT_LEADER_OR_FOLLOWER => {
                        return Err(self.not_a_replica_error(&partition, broker, &error));
                    }
                    (Err(error), _) => leaders.failed(partition, error),
                }
            }
        }
        leaders.check().map(|()| found)
    }

    fn not_a_replica_error(&self, partition: &TopicPartition, broker: i32, error: &Error) -> Error {
        let line = format!(
            "Not leader error in `DescribeProducers` response for partition {partition} for brokerId {broker} set in \
             options\n{error}"
        );
        self.config().failure("admin.internals.DescribeProducersHandler", &line);
        Error::with(
            error.code,
            format!("Failed to describe active producers for partition {partition} on brokerId {broker}"),
        )
    }

    /// Makes the partition leader write an abort marker, bypassing the transaction coordinator.
    pub async fn abort_transaction(&self, spec: &AbortSpec) -> Result<()> {
        let AbortSpec { ref partition, producer_id, producer_epoch, coordinator_epoch } = *spec;
        let topic = WritableTxnMarkerTopic::default()
            .with_name(text(&partition.topic).into())
            .with_partition_indexes(vec![partition.partition]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(producer_id.into())
            .with_producer_epoch(producer_epoch)
            .with_coordinator_epoch(coordinator_epoch)
            .with_topics(vec![topic])
            // With transaction version 2, the marker would need a higher epoch than the producer's current one.
            .with_transaction_version(0);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        let mut leaders = self.leaders("abortTransaction(api=METADATA)", vec![partition.clone()]);
        while let Some((call, _)) = leaders.next().await {
            if let Err(error) = call.send(&request).await.and_then(|response| self.check_marker(spec, &response)) {
                leaders.failed(partition.clone(), error);
            }
        }
        leaders.check()
    }

    fn check_marker(&self, spec: &AbortSpec, response: &WriteTxnMarkersResponse) -> Result<()> {
        let result = response.markers.first().and_then(|marker| marker.topics.first()?.partitions.first());
        let code = result.ok_or_else(missing_result)?.error_code;
        let (logged, message) = match code {
            _ if code == codes::NONE || is_retriable(code) => return Error::check(code, None),
            codes::INVALID_PRODUCER_EPOCH => {
                ("due to an invalid producer epoch".into(), "due an invalid producer epoch".into())
            }
            codes::TRANSACTION_COORDINATOR_FENCED => (
                "because the coordinator epoch is fenced".into(),
                format!(
                    "since the provided coordinator epoch {} has been fenced by the active coordinator",
                    spec.coordinator_epoch
                ),
            ),
            _ => (
                format!("due to an unexpected error {}", name_of(code)),
                format!("due to unexpected error: {}", Error::of(code).message),
            ),
        };
        let line = format!("WriteTxnMarkers request for abort spec {spec} failed {logged}");
        self.config().failure("admin.internals.AbortTransactionHandler", &line);
        Err(Error::with(code, format!("WriteTxnMarkers request with {spec} failed {message}")))
    }
}

fn producers_of<'a>(
    response: &'a DescribeProducersResponse,
    partition: &TopicPartition,
) -> Result<&'a [ProducerState]> {
    let topics = response.topics.iter().filter(|topic| topic.name.as_str() == partition.topic);
    let mut results = topics.flat_map(|topic| &topic.partitions);
    let result = results.find(|it| it.partition_index == partition.partition).ok_or_else(missing_result)?;
    Error::check(result.error_code, result.error_message.as_deref())?;
    Ok(&result.active_producers)
}
