//! Records that a broker writes itself, as any producer with `acks=all`: to its own replica if that leads, else by a Produce.

use super::brokers::Brokers;
use crate::errors;
use crate::errors::error_of;
use crate::replica::ReplicaManager;
use crate::replica::validation::validate;
use crate::telemetry::metrics::{BatchSize, TopicMeter};
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_metadata::TopicImage;
use ottla_net::time;
use ottla_protocol::messages::ProduceRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_replication::partition::{Acks, PartitionAppend};
use ottla_storage::log::{AppendBatch, AppendOrigin, TxnCheck};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long to wait for the in-sync replicas to acknowledge a batch.
const TIMEOUT_MS: u16 = 30_000;
const PRODUCE_VERSION: i16 = 13;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer<'a> {
    pub node_id: i32,
    pub replicas: &'a ReplicaManager,
    pub brokers: &'a Brokers,
}

impl Producer<'_> {
    /// Writes a batch, without retries. After an error the batch may have been appended all the same.
    pub(crate) async fn send(&self, topic: &TopicImage, index: i32, batch: Bytes, now: Now) -> Result<(), KafkaError> {
        match topic.partition(index).map_or(-1, |partition| partition.leader) {
            leader if leader == self.node_id => self.append(topic, index, batch, now).await,
            leader => self.produce(leader, topic, index, batch).await,
        }
    }

    /// Appends to a partition that this node leads, by the rules for any producer.
    async fn append(&self, topic: &TopicImage, index: i32, records: Bytes, now: Now) -> Result<(), KafkaError> {
        let replica = self.replicas.get(topic.id, index).ok_or(KafkaError::NotLeaderOrFollower)?;
        replica.meters.mark(TopicMeter::TotalProduceRequests, 1);
        let validated = validate(&replica, &replica.settings(), &records, PRODUCE_VERSION, now).await;
        let validated =
            validated.ok_or(KafkaError::UnknownServerError)?.map_err(|error| error_of(error.code.code()))?;
        let batch =
            AppendBatch { header: validated.header, pinned: validated.payload.len(), records: validated.payload };
        let size = BatchSize::of(&batch);
        let (token, appended) = oneshot::channel();
        let origin = AppendOrigin::Client;
        let txn = TxnCheck::None;
        replica.append(PartitionAppend { batches: [batch].into(), origin, txn, acks: Acks::All, token }).await;
        match time::timeout(Duration::from_millis(TIMEOUT_MS.into()), appended).await {
            Ok(Ok(result)) => result.map(|_| replica.meters.appended(size)).map_err(|failure| errors::append(&failure)),
            Ok(Err(_)) | Err(_) => Err(KafkaError::RequestTimedOut),
        }
    }

    async fn produce(&self, leader: i32, topic: &TopicImage, index: i32, records: Bytes) -> Result<(), KafkaError> {
        let partition = PartitionProduceData::default().with_index(index).with_records(Some(records));
        let topic = TopicProduceData::default().with_topic_id(topic.id).with_partition_data(vec![partition]);
        let request =
            ProduceRequest::default().with_acks(-1).with_timeout_ms(TIMEOUT_MS.into()).with_topic_data(vec![topic]);
        let response = self.brokers.ask(leader, &request, PRODUCE_VERSION..=PRODUCE_VERSION).await?;
        let partition = response.responses.first().and_then(|topic| topic.partition_responses.first());
        match partition.map_or(KafkaError::UnknownServerError, |partition| error_of(partition.error_code)) {
            KafkaError::None => Ok(()),
            error => Err(error),
        }
    }
}
