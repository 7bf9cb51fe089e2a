//! Creates topics on first use (`AutoTopicCreationManager`).
//!
//! Unlike in Kafka, the request waits for the creation, which delays the later requests on its connection. So the wait
//! is short, and is not repeated in full for an unresponsive controller.

use super::Node;
use super::hidden_topics::HiddenTopics;
use super::streams_topics::StreamsTopics;
use crate::limits::waits::timeout_ms;
use crate::quorum::ControllerHandle;
use crate::quorum::envelope::Sender;
use crate::shards::ShareCoordinators;
use crate::shards::persister::Home;
use crate::telemetry::rejections::RejectionLog;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::{CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC, TRANSACTION_STATE_TOPIC, is_internal_topic};
use ottla_base::sync::Mutex;
use ottla_config::keys;
use ottla_controller::topics::validate_topic_name;
use ottla_diagnostics::Cause;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// The controller request timeout for creating an internal topic, independent of how long clients wait.
const ATTEMPT_MS: i32 = 30_000;

/// The topics that are being made.
#[derive(Debug, Default)]
pub struct Creating {
    pub for_streams: StreamsTopics,
    pub hidden: HiddenTopics,
    /// Whether the last request to the controller got no response.
    awaits_response: AtomicBool,
    /// The latest attempt to make each internal topic.
    internal: Mutex<BTreeMap<String, Attempt>>,
}

#[derive(Clone, Debug)]
struct Attempt {
    /// The time until which requests wait for this attempt.
    deadline: Instant,
    /// The attempt's result. The sender is dropped without one if the node stops.
    result: watch::Receiver<Option<Result<(), KafkaError>>>,
}

impl Node {
    /// Returns whether a Metadata request may create a missing topic.
    pub fn auto_creates_topics(&self) -> bool {
        super::redpanda::auto_create_override(&self.config, &self.metadata.image())
            .unwrap_or(self.config.auto_create_topics_enable)
    }

    /// Creates topics on behalf of a client and waits until they are served here. Returns the error code for each; NONE
    /// means that the image has it now.
    pub async fn auto_create_topics(&self, sender: Option<&Sender>, names: &[String]) -> Vec<(String, KafkaError)> {
        let mut results = Vec::new();
        let mut topics = Vec::new();
        for name in names {
            if validate_topic_name(name).is_err() {
                results.push((name.clone(), KafkaError::InvalidTopicException));
            } else if is_internal_topic(name) || name == ottla_registry::TOPIC && self.schemas.is_in_use() {
                let made = self.ensure_internal_topic(name).await;
                results.push((name.clone(), made.err().unwrap_or(KafkaError::None)));
            } else {
                topics.push(self.creatable_topic(name));
            }
        }
        if topics.is_empty() {
            return results;
        }
        let asked: Vec<String> = topics.iter().map(|t| t.name.clone()).collect();
        let wait = self.creation_wait();
        match self.creating.create_topics(&self.controller, sender, topics, timeout_ms(wait)).await {
            Ok(Response::CreateTopics(created)) => results.extend(created.into_iter().map(|topic| {
                let error = self.auto_creation_error(sender, &topic.name, &topic.error);
                (topic.name, error)
            })),
            _ => results.extend(asked.into_iter().map(|name| (name, KafkaError::UnknownTopicOrPartition))),
        }
        results
    }

    /// Returns the client's error code for the controller's result, and logs a failure.
    fn auto_creation_error(
        &self,
        sender: Option<&Sender>,
        topic: &str,
        ApiError { error, message }: &ApiError,
    ) -> KafkaError {
        if matches!(error, KafkaError::None | KafkaError::TopicAlreadyExists) {
            return KafkaError::None;
        }
        let what = format!("Auto topic creation failed for {topic} with error '{}'", error.name());
        if self.rejections.admit_warning(sender.map(|it| it.address), error.name(), &what) {
            tracing::warn!(
                "{what}: {}. The client gets UNKNOWN_TOPIC_OR_PARTITION. Create the topic with kafka-topics, or check \
                 num.partitions and default.replication.factor.",
                message.as_deref().unwrap_or(error.default_message()).trim_end_matches('.')
            );
        }
        // Kafka returns this error both during the creation and after a failed one.
        KafkaError::UnknownTopicOrPartition
    }

    /// Waits until this node has the topics that were created through other nodes, at most as long as for a creation.
    pub async fn wait_for_existing_topics(&self) {
        let wait = self.creation_wait();
        let decided = self.controller.last_decided(wait).await;
        self.creating.awaits_response.store(decided.is_err(), Ordering::Relaxed);
        if let Ok(offset) = decided {
            // After a timeout, the caller treats these topics as missing, and the client retries.
            let _ = time::timeout(wait, self.metadata.wait_applied(offset)).await;
        }
    }

    fn creation_wait(&self) -> Duration {
        match self.creating.awaits_response.load(Ordering::Relaxed) {
            true => self.config.waits.topic_creation_after_timeout,
            false => self.config.waits.topic_creation,
        }
    }

    /// Describes a topic to create automatically. It gets this broker's settings if they are set, and otherwise the
    /// controller's defaults (−1).
    pub fn creatable_topic(&self, name: &str) -> CreatableTopic {
        let set = |key, value| if self.config.settings.get(key).is_some() { value } else { -1 };
        let partitions = set(keys::NUM_PARTITIONS.name, self.config.topics.num_partitions);
        // A producer that has lived through a reset still writes to all partitions that the topic had.
        let former = self.metadata.image().former_topic(name).map(|former| former.leaders.len() as i32);
        let partitions = former.filter(|count| *count > self.config.topics.num_partitions).unwrap_or(partitions);
        let replicas = set(keys::DEFAULT_REPLICATION_FACTOR.name, self.config.topics.default_replication_factor);
        CreatableTopic::new(name, partitions, i16::try_from(replicas).unwrap_or(i16::MAX))
    }

    /// Creates a missing internal topic with Kafka's settings, and waits until it is served. If the running attempt is
    /// already overdue, returns COORDINATOR_NOT_AVAILABLE immediately, as Kafka does.
    pub async fn ensure_internal_topic(&self, name: &str) -> Result<(), KafkaError> {
        if self.metadata.image().topic(name).is_some() {
            return Ok(());
        }
        let topic = match name {
            CONSUMER_OFFSETS_TOPIC => self.offsets_topic(),
            TRANSACTION_STATE_TOPIC => self.transactions_topic(),
            SHARE_GROUP_STATE_TOPIC => self.share_state_topic(),
            ottla_registry::TOPIC => self.schemas_topic(),
            _ => return Err(KafkaError::UnknownTopicOrPartition),
        };
        let Attempt { deadline, mut result } = {
            let mut latest = self.creating.internal.lock();
            latest.retain(|_, attempt| attempt.result.borrow().is_none());
            latest.entry(name.to_owned()).or_insert_with(|| self.start_creation(topic)).clone()
        };
        let made = time::timeout_at(deadline, result.wait_for(Option::is_some)).await;
        match made {
            Ok(Ok(made)) => made.unwrap_or(Err(KafkaError::CoordinatorNotAvailable)),
            Ok(Err(_)) | Err(_) => Err(KafkaError::CoordinatorNotAvailable),
        }
    }

    /// Recreates the transaction state topic after a reset, before a transactional producer's request is handled.
    /// Otherwise the producer may retry forever without looking for a coordinator. Or this node may not know yet that
    /// it is the coordinator, and KafkaJS duplicates records when it retries.
    pub(crate) async fn revive_transactions(&self) {
        if self.has_forgotten_clients() {
            let _ = Box::pin(self.ensure_internal_topic(TRANSACTION_STATE_TOPIC)).await;
        }
    }

    /// Returns the cause if an internal topic does not exist, and has more replicas than there are brokers.
    pub(crate) fn too_few_brokers(&self, name: &str) -> Option<Cause> {
        let (topic, key) = match name {
            CONSUMER_OFFSETS_TOPIC => (CONSUMER_OFFSETS_TOPIC, keys::OFFSETS_TOPIC_REPLICATION_FACTOR),
            ottla_registry::TOPIC => (ottla_registry::TOPIC, keys::OFFSETS_TOPIC_REPLICATION_FACTOR),
            TRANSACTION_STATE_TOPIC => (TRANSACTION_STATE_TOPIC, keys::TRANSACTION_STATE_LOG_REPLICATION_FACTOR),
            SHARE_GROUP_STATE_TOPIC => {
                (SHARE_GROUP_STATE_TOPIC, keys::SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR)
            }
            _ => return None,
        };
        let image = self.metadata.image();
        let (replicas, brokers) = (self.config.values.of(key), image.alive_brokers().count());
        (image.topic(name).is_none() && usize::from(replicas.unsigned_abs()) > brokers)
            .then_some(Cause::TooFewBrokers { topic, setting: key.name, replicas, brokers })
    }

    fn start_creation(&self, topic: CreatableTopic) -> Attempt {
        let (sender, result) = watch::channel(None);
        let creating = Arc::clone(&self.creating);
        let controller = Arc::clone(&self.controller);
        let (rejections, cause) = (Arc::clone(&self.rejections), self.too_few_brokers(&topic.name));
        tokio::spawn(boxed(async move {
            let made = creating.make_internal_topic(&controller, topic, &rejections, cause).await;
            // Nobody may be waiting any more.
            let _ = sender.send(Some(made));
        }));
        Attempt { deadline: Instant::now() + self.config.waits.topic_creation, result }
    }

    fn offsets_topic(&self) -> CreatableTopic {
        let groups = &self.config.groups;
        let partitions = groups.offsets_topic_num_partitions;
        let replicas = groups.offsets_topic_replication_factor;
        let mut topic = CreatableTopic::new(CONSUMER_OFFSETS_TOPIC, partitions, replicas);
        topic.configs = vec![
            (keys::topic::CLEANUP_POLICY.into(), Some("compact".into())),
            (keys::topic::COMPRESSION_TYPE.into(), Some("producer".into())),
            (keys::topic::SEGMENT_BYTES.into(), Some(groups.offsets_topic_segment_bytes.to_string())),
        ];
        topic
    }

    fn schemas_topic(&self) -> CreatableTopic {
        let mut topic =
            CreatableTopic::new(ottla_registry::TOPIC, 1, self.config.groups.offsets_topic_replication_factor);
        topic.configs = vec![
            (keys::topic::CLEANUP_POLICY.into(), Some("compact".into())),
            // Flush every write: an id that is lost in a power failure would be reused while records still refer to it.
            (keys::topic::FLUSH_MESSAGES.into(), Some("1".into())),
            (keys::topic::UNCLEAN_LEADER_ELECTION_ENABLE.into(), Some("false".into())),
            // This fits the largest schema, encoded as a JSON string.
            (keys::topic::MAX_MESSAGE_BYTES.into(), Some((8 << 20).to_string())),
        ];
        topic
    }

    fn transactions_topic(&self) -> CreatableTopic {
        let values = &self.config.values;
        let partitions = values.of(keys::TRANSACTION_STATE_LOG_NUM_PARTITIONS);
        let replicas = values.of(keys::TRANSACTION_STATE_LOG_REPLICATION_FACTOR);
        let mut topic = CreatableTopic::new(TRANSACTION_STATE_TOPIC, partitions, replicas);
        topic.configs = vec![
            (keys::topic::CLEANUP_POLICY.into(), Some("compact".into())),
            (keys::topic::COMPRESSION_TYPE.into(), Some("uncompressed".into())),
            (keys::topic::MIN_INSYNC_REPLICAS.into(), Some(values.of(keys::TRANSACTION_STATE_LOG_MIN_ISR).to_string())),
            (keys::topic::SEGMENT_BYTES.into(), Some(values.of(keys::TRANSACTION_STATE_LOG_SEGMENT_BYTES).to_string())),
            (keys::topic::UNCLEAN_LEADER_ELECTION_ENABLE.into(), Some("false".into())),
        ];
        topic
    }

    fn share_state_topic(&self) -> CreatableTopic {
        let values = &self.config.values;
        let partitions = values.of(keys::SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS);
        let replicas = values.of(keys::SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR);
        let mut topic = CreatableTopic::new(SHARE_GROUP_STATE_TOPIC, partitions, replicas);
        topic.configs = vec![
            (keys::topic::CLEANUP_POLICY.into(), Some("delete".into())),
            (keys::topic::COMPRESSION_TYPE.into(), Some("producer".into())),
            (
                keys::topic::MIN_INSYNC_REPLICAS.into(),
                Some(values.of(keys::SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR).to_string()),
            ),
            (keys::topic::RETENTION_MS.into(), Some("-1".into())),
            (
                keys::topic::SEGMENT_BYTES.into(),
                Some(values.of(keys::SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES).to_string()),
            ),
        ];
        topic
    }
}

impl Home for Node {
    fn share_coordinators(&self) -> &ShareCoordinators {
        &self.share_coordinators
    }

    fn make_state_topic(&self) -> Pin<Box<dyn Future<Output = Result<(), KafkaError>> + Send + '_>> {
        Box::pin(self.ensure_internal_topic(SHARE_GROUP_STATE_TOPIC))
    }
}

impl Creating {
    async fn create_topics(
        &self,
        controller: &ControllerHandle,
        sender: Option<&Sender>,
        topics: Vec<CreatableTopic>,
        timeout_ms: i32,
    ) -> Result<Response, ApiError> {
        let request = Request::CreateTopics(CreateTopics { topics, validate_only: false });
        let result = controller.request_for(sender, request, timeout_ms).await;
        let awaits_response = matches!(&result, Err(error) if error.error == KafkaError::RequestTimedOut);
        self.awaits_response.store(awaits_response, Ordering::Relaxed);
        result
    }

    async fn make_internal_topic(
        &self,
        controller: &ControllerHandle,
        topic: CreatableTopic,
        rejections: &RejectionLog,
        cause: Option<Cause>,
    ) -> Result<(), KafkaError> {
        let name = topic.name.clone();
        match self.create_topics(controller, None, vec![topic], ATTEMPT_MS).await {
            Ok(Response::CreateTopics(created)) => match created.first().map(|t| &t.error) {
                Some(error) if error.error == KafkaError::None || error.error == KafkaError::TopicAlreadyExists => {
                    Ok(())
                }
                Some(error) => {
                    let what = format!("{name} cannot be created: {}", error.to_string().trim_end_matches('.'));
                    if rejections.admit_warning(None, &name, &what) {
                        let advice = cause.and_then(|cause| cause.advice());
                        let advice = advice.as_deref().unwrap_or("It is tried again with the next request.");
                        tracing::warn!("{what}. Clients that need it get COORDINATOR_NOT_AVAILABLE. {advice}");
                    }
                    Err(KafkaError::CoordinatorNotAvailable)
                }
                None => Err(KafkaError::CoordinatorNotAvailable),
            },
            _ => Err(KafkaError::CoordinatorNotAvailable),
        }
    }
}
