//! Sends transaction markers to the partitions' leaders, and appends them there.

use super::runtime::Submitted;
use super::transactions::{Transactions, by_topic, errors_of};
use crate::errors;
use crate::replica::Replica;
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use ottla_base::errors::KafkaError;
use ottla_base::ids::CONSUMER_OFFSETS_TOPIC;
use ottla_coordinator::entries::Marker;
use ottla_coordinator::group::{GroupRequest, GroupResponse};
use ottla_coordinator::runtime::TransactionResult;
use ottla_coordinator::transaction::api::MarkerCall;
use ottla_diagnostics::activity::{Place, Recorder};
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use ottla_replication::partition::{Acks, AppendResult, PartitionAppend};
use ottla_storage::log::{AppendBatch, AppendOrigin, TxnCheck};
use std::sync::Arc;
use tokio::sync::oneshot;

enum Writing {
    Log(Arc<Replica>, BatchSize, oneshot::Receiver<AppendResult>),
    /// A marker for `__consumer_offsets`. The group coordinator appends it, because the marker commits or aborts the
    /// transaction's offsets.
    Offsets(Submitted<GroupResponse>),
}

impl Transactions {
    /// Reports the markers that this node writes to its record activity.
    pub fn report_markers_to(&self, recorder: &Arc<Recorder>) {
        self.activity.get_or_init(|| Arc::clone(recorder));
    }

    /// Sends the markers of `call` to their broker, and returns an error code for each partition.
    pub(super) async fn send_markers(&self, call: &MarkerCall) -> Vec<KafkaError> {
        let MarkerCall { broker, marker, partitions, .. } = call;
        if *broker == self.node_id {
            let markers: Vec<_> = partitions.iter().map(|(topic, index)| (*marker, &**topic, *index)).collect();
            return self.write_markers(&markers).await;
        }
        let topics = by_topic(partitions).map(|(name, partition_indexes)| {
            WritableTxnMarkerTopic::default().with_name(name.into()).with_partition_indexes(partition_indexes)
        });
        let markers = vec![
            WritableTxnMarker::default()
                .with_producer_id(marker.producer.id.into())
                .with_producer_epoch(marker.producer.epoch)
                .with_transaction_result(marker.result == TransactionResult::Commit)
                .with_topics(topics.collect())
                .with_coordinator_epoch(marker.coordinator_epoch)
                .with_transaction_version(i8::try_from(marker.transaction_version).unwrap_or(0)),
        ];
        let response =
            Box::pin(self.leaders.ask(*broker, &WriteTxnMarkersRequest::default().with_markers(markers), 1..=2)).await;
        let topics = response.iter().flat_map(|response| &response.markers).flat_map(|marker| &marker.topics);
        errors_of(
            partitions,
            topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.as_str(), p.partition_index, p.error_code))),
        )
    }

    /// Appends each (marker, topic, partition) on this node, and waits until the in-sync replicas have it. Returns an
    /// error code for each. Only codes that Kafka's coordinator expects are used, because it abandons the transaction
    /// on any other.
    pub(crate) async fn write_markers(&self, markers: &[(Marker, &str, i32)]) -> Vec<KafkaError> {
        let mut writing = Vec::with_capacity(markers.len());
        for alike in markers.chunk_by(|a, b| (a.0, a.1) == (b.0, b.1)) {
            let (marker, topic, _) = alike[0];
            let wall_ms = self.shards.host.clock.now().wall_ms;
            let batch = marker.batch(wall_ms);
            for (.., index) in alike {
                writing.push(self.begin_to_write(marker, topic, *index, wall_ms, batch.clone()).await);
                tokio::task::consume_budget().await;
            }
        }
        let deadline = Instant::now() + self.leaders.timeout;
        let mut errors = Vec::with_capacity(markers.len());
        for (writing, (marker, ..)) in writing.into_iter().zip(markers) {
            errors.push(match writing {
                Err(error) => error,
                Ok(Writing::Log(replica, size, appended)) => match time::timeout_at(deadline, appended).await {
                    Ok(Ok(Ok(info))) => {
                        self.report(marker, Some((&replica, info.first_offset)));
                        replica.meters.appended(size);
                        KafkaError::None
                    }
                    Ok(Ok(Err(failure))) => errors::append(&failure),
                    Ok(Err(_)) | Err(_) => KafkaError::RequestTimedOut,
                },
                Ok(Writing::Offsets(submitted)) => match submitted.response().await {
                    Ok(GroupResponse::CompleteTransaction(KafkaError::None)) => {
                        self.report(marker, None);
                        KafkaError::None
                    }
                    Ok(GroupResponse::CompleteTransaction(error)) if error != KafkaError::NotCoordinator => error,
                    _ => KafkaError::NotLeaderOrFollower,
                },
            });
        }
        errors
    }

    /// `written` is the partition and the offset of the marker, or `None` if a group coordinator has written it.
    fn report(&self, marker: &Marker, written: Option<(&Replica, i64)>) {
        let Some(recorder) = self.activity.get() else { return };
        let (is_commit, now_ms) = (marker.result == TransactionResult::Commit, self.shards.host.clock.now().wall_ms);
        match written {
            Some((replica, offset)) => {
                let place = Place { topic: &replica.topic, topic_id: replica.topic_id.as_u128(), index: replica.index };
                recorder.on_marker(place, offset, marker.producer.id, is_commit, now_ms);
            }
            None => recorder.on_offsets_marker(marker.producer.id, is_commit, now_ms),
        }
    }

    /// `batch` is that of `marker` at `wall_ms`. The partitions of a topic share it.
    async fn begin_to_write(
        &self,
        marker: Marker,
        topic: &str,
        index: i32,
        wall_ms: i64,
        batch: Result<(AppendBatch, TxnCheck), KafkaError>,
    ) -> Result<Writing, KafkaError> {
        let replica = {
            let image = self.shards.host.metadata.latest();
            let id = image.topic_id(topic).filter(|_| !image.is_marker_early(topic, marker.producer.id, wall_ms));
            id.and_then(|id| self.replicas.get(id, index))
        };
        let replica = replica.ok_or(KafkaError::UnknownTopicOrPartition)?;
        if topic == CONSUMER_OFFSETS_TOPIC {
            return Ok(Writing::Offsets(
                self.groups.submit(Some(index), GroupRequest::CompleteTransaction(marker)).await,
            ));
        }
        let (batch, txn) = batch?;
        replica.meters.mark(TopicMeter::TotalProduceRequests, 1);
        let size = BatchSize::of(&batch);
        let (token, appended) = oneshot::channel();
        replica
            .append(PartitionAppend {
                batches: [batch].into(),
                origin: AppendOrigin::Coordinator,
                txn,
                acks: Acks::All,
                token,
            })
            .await;
        Ok(Writing::Log(replica, size, appended))
    }
}
