//! Writes a declared topic's records to the leaders, as an idempotent producer: a batch that is sent again after a lost
//! response is stored once.

use super::failure::Failure;
use super::pipeline::Pipeline;
use crate::admin_client::offsets::{self, OffsetSpec};
use crate::admin_client::{ask, checked};
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_client::text;
use ottla_config::{TopicOverrides, TopicSettings};
use ottla_metadata::TopicImage;
use ottla_net::time::{self, Instant};
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{DescribeProducersRequest, ProduceRequest};
use ottla_server::node::Node;
use ottla_server::testing::state::seeds::batches::Batcher;
use ottla_server::testing::state::seeds::blocks::{Blocks, Cursor};
use ottla_server::testing::state::seeds::{Seed, Topic};
use std::io;
use std::sync::Arc;
use std::time::Duration;

const BATCH_BYTES_MAX: i32 = 512 << 10;
/// The batches of several partitions fill up at about the same time, and building should continue while they are written.
const QUEUED_BATCHES_MAX: usize = 8;
/// How long one batch is retried.
const BATCH_TIME_MAX: Duration = Duration::from_secs(30);
const PRODUCE_TIMEOUT_MS: i32 = 4_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// The first version that identifies a topic by id, which keeps records out of a recreated topic of the same name.
const PRODUCE_VERSION: i16 = 13;

#[derive(Clone, Copy, Debug)]
pub(super) struct Writer<'a> {
    pub node: &'a Arc<Node>,
    pub seed: &'a Seed,
    pub producer_id: i64,
    /// The id of each declared schema.
    pub schema_ids: &'a [i32],
}

impl Writer<'_> {
    pub(super) async fn write(&self, declared: &Topic, topic: &TopicImage) -> Result<(), Failure> {
        self.write_after(declared, topic, &[]).await
    }

    /// Writes the remaining records. `counts` gives the number that each partition already has.
    pub(crate) async fn write_after(
        &self,
        declared: &Topic,
        topic: &TopicImage,
        counts: &[usize],
    ) -> Result<(), Failure> {
        let what = format!("{}: the records of {} cannot be written", declared.place, declared.name);
        let batcher = Batcher {
            producer_id: self.producer_id,
            schema_ids: self.schema_ids.to_vec(),
            bytes_max: self.batch_bytes_max(&declared.name),
            now_ms: self.node.data_time().wall_ms,
            written: counts.to_vec(),
        };
        let (records, count) = (self.records(declared), topic.partition_count());
        let mut batches =
            Pipeline::start(QUEUED_BATCHES_MAX, batcher.bytes_max, move |sink| batcher.build(&records, count, sink));
        while let Some((index, batch)) = batches.next().await {
            self.send(topic, index as i32, batch).await.map_err(|error| Failure::of(&what, &error))?;
        }
        batches.finish().await.map_err(|error| Failure::Rejected(format!("{what}: {error}")))
    }

    pub(crate) fn batch_bytes_max(&self, topic: &str) -> usize {
        let image = self.node.metadata.image();
        let overrides = image.topic_configs(topic).into_iter().flatten();
        let overrides = TopicOverrides::from_iter(overrides.map(|(key, value)| (key.clone(), value.clone())));
        let settings = TopicSettings::resolve(&overrides, &self.node.config.topic_defaults);
        let most = settings.map_or(BATCH_BYTES_MAX, |it| it.max_message_bytes.min(it.segment_bytes));
        usize::try_from(most.min(BATCH_BYTES_MAX)).unwrap_or(0)
    }

    /// Returns the records of each partition of a topic that has `count` of them.
    pub(crate) async fn spread_over(&self, declared: &Topic, count: usize) -> io::Result<Vec<Cursor>> {
        let (records, schema_ids) = (self.records(declared), self.schema_ids.to_vec());
        tokio::task::spawn_blocking(move || records.by_partition(count, &schema_ids)).await?
    }

    pub(super) fn records(&self, declared: &Topic) -> Arc<Blocks> {
        self.seed.contents.get(&declared.name).map(|it| Arc::clone(&it.records)).unwrap_or_default()
    }

    async fn send(&self, topic: &TopicImage, index: i32, batch: Bytes) -> Result<(), ApiError> {
        let partition = PartitionProduceData::default().with_index(index).with_records(Some(batch));
        let data = TopicProduceData::default().with_topic_id(topic.id).with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(PRODUCE_TIMEOUT_MS);
        let request = request.with_topic_data(vec![data]);
        let deadline = Instant::now() + BATCH_TIME_MAX;
        loop {
            let leader =
                self.node.metadata.image().topic_by_id(topic.id).and_then(|it| Some(it.partition(index)?.leader));
            let leader = leader.ok_or(ApiError::bare(KafkaError::UnknownTopicId))?;
            match self.produce(leader, &request).await {
                Err(failed) if failed.error.is_retriable() && Instant::now() < deadline => {
                    time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    async fn produce(&self, leader: i32, request: &ProduceRequest) -> Result<(), ApiError> {
        let response = ask(self.node, leader, request, PRODUCE_VERSION).await.map_err(ApiError::bare)?;
        let result = response.responses.iter().flat_map(|topic| &topic.partition_responses).next();
        let result = result.ok_or(ApiError::bare(KafkaError::UnknownServerError))?;
        let of_record = result.record_errors.iter().find_map(|it| it.batch_index_error_message.as_ref());
        let message = of_record.or(result.error_message.as_ref()).map(ToString::to_string);
        checked(result.error_code).map_err(|error| ApiError { error, message })
    }
}

/// Repeats `attempt` while a leader or a coordinator is unavailable, for as long as a batch is retried.
pub(super) async fn retry<F: Future<Output = Result<(), KafkaError>>>(
    attempt: impl Fn() -> F,
) -> Result<(), KafkaError> {
    let deadline = Instant::now() + BATCH_TIME_MAX;
    loop {
        // Kafka does not count an unreachable broker as retriable, but another broker will take over its partitions.
        let result = attempt().await.map_err(|error| match error {
            KafkaError::BrokerNotAvailable => KafkaError::LeaderNotAvailable,
            other => other,
        });
        match result {
            Err(error) if error.is_retriable() && Instant::now() < deadline => time::sleep(RETRY_INTERVAL).await,
            result => return result,
        }
    }
}

/// How much of a topic a producer has written.
#[derive(Debug)]
pub(super) enum Progress {
    /// The number of the producer's records in each partition. The topic has no other records.
    Written(Vec<usize>),
    /// The topic has other records, or a leader has forgotten the producer.
    Unknown,
}

/// Determines how many records `producer_id` has written to the topic. Returns `None` if a leader does not respond.
pub(super) async fn progress(node: &Arc<Node>, topic: &TopicImage, producer_id: i64) -> Option<Progress> {
    let partitions = Vec::from_iter(topic.partitions.keys().map(|index| (Arc::clone(&topic.name), *index)));
    // Read the end offsets first. Otherwise, records that another node writes meanwhile with the same producer id would
    // look like a client's.
    let ends = offsets::of_partitions(node, partitions.clone(), OffsetSpec::LogEnd).await;
    let mut written = Vec::new();
    for partition in &partitions {
        let asked =
            TopicRequest::default().with_name(text(&topic.name).into()).with_partition_indexes(vec![partition.1]);
        let request = DescribeProducersRequest::default().with_topics(vec![asked]);
        let response = ask(node, topic.partition(partition.1)?.leader, &request, 0).await.ok()?;
        let result = response.topics.first()?.partitions.first().filter(|it| it.error_code == 0)?;
        let own = result.active_producers.iter().find(|it| it.producer_id.0 == producer_id);
        written.push(own.map_or(0, |it| i64::from(it.last_sequence) + 1));
    }
    for (partition, written) in partitions.iter().zip(&written) {
        if written < ends.get(partition)? {
            return Some(Progress::Unknown);
        }
    }
    Some(Progress::Written(written.into_iter().map(|count| count as usize).collect()))
}
