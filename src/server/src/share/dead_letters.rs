//! Writes the records that a share group has given up on to its dead-letter topic (KIP-1191,
//! `ShareGroupDLQStateManager`).
//!
//! Runs in the caller's task, on the leader of the source partition. All dead letters of one source partition go to the
//! same partition of the dead-letter topic, with `acks=all`. An unacknowledged batch is sent again, so duplicates are
//! possible.

mod records;

use crate::node::Node;
use crate::remote::Source;
use crate::shards::producing::Producer;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::uuid_to_text;
use ottla_config::keys;
use ottla_coordinator::group::modern::group_setting;
use ottla_coordinator::share_state::SharePartitionKey;
use ottla_metadata::features::SHARE_VERSION;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_metadata::{ConfigResource, MetadataImage, TopicImage};
use ottla_net::time::{self, Instant};
use ottla_replication::share_partition::DlqRange;
use records::DlqRecords;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The first `share.version` with dead letters.
const SINCE_SHARE_VERSION: i16 = 2;
const TOPIC_NAME: &str = "errors.deadletterqueue.topic.name";
const COPY_RECORD: &str = "errors.deadletterqueue.copy.record.enable";

/// The time for which one batch is retried: about what Kafka's five attempts take.
const RETRY_TIME: Duration = Duration::from_secs(15);
/// The initial and the maximum retry backoff.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));
/// The timeout for the controller, and for remote storage.
const TIMEOUT_MS: u16 = 30_000;

/// Limits the batches that are in memory at once.
static TURNS: Semaphore = Semaphore::const_new(16);

/// Whether the group has a dead-letter topic, so that its records pass through the ARCHIVING state. Only [`enqueue`]
/// checks that the topic is usable.
pub(crate) fn is_enabled(image: &MetadataImage, group_id: &str) -> bool {
    image.feature_level(SHARE_VERSION) >= SINCE_SHARE_VERSION && !of_group(image, group_id, TOPIC_NAME).is_empty()
}

/// Writes one batch of dead letters for the first records of `ranges`, and returns the last source offset that it
/// covers. After an error the caller archives all of `ranges` without dead letters, so that it waits for a missing
/// topic only once.
///
/// Precondition: `ranges` is sorted and not empty.
pub(crate) async fn enqueue(node: &Node, key: &SharePartitionKey, ranges: &[DlqRange]) -> Result<i64, ApiError> {
    let topic = node.metadata.image().topic_name(key.topic_id).cloned();
    let topic = topic.unwrap_or_else(|| uuid_to_text(key.topic_id).into());
    let letters = DlqRecords { key: key.clone(), topic, ranges: ranges.into() };
    let mut deadline = None;
    let mut backoff = BACKOFF.0;
    loop {
        let failure = match Box::pin(send_some(node, &letters)).await {
            Ok(last_offset) => return Ok(last_offset),
            Err(failure) => failure,
        };
        let now = Instant::now();
        if !failure.error.is_retriable() || now >= *deadline.get_or_insert(now + RETRY_TIME) {
            return Err(failure);
        }
        time::sleep(backoff).await;
        backoff = (backoff * 2).min(BACKOFF.1);
    }
}

/// One attempt of [`enqueue`].
async fn send_some(node: &Node, letters: &DlqRecords) -> Result<i64, ApiError> {
    let key = &letters.key;
    let topic = destination(node, &key.group_id).await?;
    let _turn = TURNS.acquire().await;
    let image = node.metadata.image_full();
    let bytes_max = image.config(&ConfigResource::topic(&*topic.name), keys::topic::MAX_MESSAGE_BYTES);
    let bytes_max = bytes_max.or_else(|| dynamic(node, &image, keys::MESSAGE_MAX_BYTES.name));
    let bytes_max = bytes_max.and_then(|text| text.trim().parse().ok());
    let bytes_max = usize::try_from(bytes_max.unwrap_or(node.config.values.of(keys::MESSAGE_MAX_BYTES))).unwrap_or(0);
    let copies = is_true(of_group(&image, &key.group_id, COPY_RECORD));
    let wall_ms = node.data_time().wall_ms;
    let built = match node.replicas.get(key.topic_id, key.partition).filter(|_| copies) {
        None => letters.batch(None, None, bytes_max, wall_ms),
        Some(source) => {
            let letters = letters.clone();
            let log = Arc::clone(&source.view().log);
            let first = letters.ranges.first().map_or(0, |range| range.offsets.first).max(log.log_start_offset);
            let deadline = Instant::now() + Duration::from_millis(TIMEOUT_MS.into());
            let window = match &node.remote {
                Some(remote) if log.is_remote(first) => match remote.source_by(&source, first, deadline).await {
                    Source::Remote(window) => Some(window),
                    Source::Local(_) | Source::Pending => None,
                },
                _ => None,
            };
            let read = move || match letters.batch(Some(&log), window.as_ref(), bytes_max, wall_ms) {
                None if log.is_outdated() => Err(ApiError::bare(KafkaError::KafkaStorageError)),
                built => Ok(built),
            };
            tokio::task::spawn_blocking(read).await.unwrap_or(Ok(None))?
        }
    };
    let (batch, last_offset) = built.ok_or(ApiError::bare(KafkaError::UnknownServerError))?;
    let index = key.partition % i32::try_from(topic.partition_count()).unwrap_or(i32::MAX).max(1);
    let producer = Producer { node_id: node.id, replicas: &node.replicas, brokers: &node.dead_letter_leaders };
    let code = producer.send(&topic, index, batch, node.data_time()).await;
    code.map(|()| last_offset).map_err(|error| match error {
        KafkaError::TopicAuthorizationFailed => {
            ApiError::new(error, format!("The principal of broker {} needs WRITE on topic '{}'.", node.id, topic.name))
        }
        _ => ApiError::bare(error),
    })
}

/// Returns the group's dead-letter topic, if it is usable. A missing topic is created if the cluster allows that.
async fn destination(node: &Node, group_id: &str) -> Result<Arc<TopicImage>, ApiError> {
    let image = node.metadata.image_full();
    let name = of_group(&image, group_id, TOPIC_NAME);
    let rejected = |why: &str| {
        let text = format!("The dead-letter topic '{name}' of share group {group_id} {why}.");
        Err(ApiError::new(KafkaError::InvalidConfig, text))
    };
    let prefix = keys::ERRORS_DEADLETTERQUEUE_TOPIC_NAME_PREFIX;
    let creates = keys::ERRORS_DEADLETTERQUEUE_AUTO_CREATE_TOPICS_ENABLE;
    let prefix = dynamic(node, &image, prefix.name).map_or_else(|| node.config.values.of(prefix), str::trim);
    if name.is_empty() || name.starts_with("__") || !name.starts_with(prefix) {
        return rejected(&format!("needs a name that begins with '{prefix}', and not with '__'"));
    }
    let enable = keys::topic::ERRORS_DEADLETTERQUEUE_GROUP_ENABLE;
    match image.topic(name) {
        Some(topic) if image.config(&ConfigResource::topic(name), enable).is_some_and(is_true) => Ok(Arc::clone(topic)),
        Some(_) => rejected(&format!("does not have {enable}=true")),
        None if dynamic(node, &image, creates.name).map_or_else(|| node.config.values.of(creates), is_true) => {
            create(node, name).await?;
            // Retry, so that the topic's settings are checked: somebody else may have created it first.
            Err(ApiError::bare(KafkaError::UnknownTopicOrPartition))
        }
        None => rejected(&format!("does not exist, and {} is false", creates.name)),
    }
}

async fn create(node: &Node, name: &str) -> Result<(), ApiError> {
    let _turn = TURNS.acquire().await;
    if node.metadata.image().topic(name).is_some() {
        return Ok(());
    }
    let mut topic = CreatableTopic::new(name, -1, -1);
    topic.configs = vec![
        (keys::topic::ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.into(), Some("true".into())),
        (keys::topic::MESSAGE_TIMESTAMP_TYPE.into(), Some("CreateTime".into())),
    ];
    let request = Request::CreateTopics(CreateTopics { topics: vec![topic], validate_only: false });
    let Response::CreateTopics(mut created) = node.controller.request_and_apply(request, TIMEOUT_MS.into()).await?
    else {
        return Ok(());
    };
    let failure = created.pop().map(|topic| topic.error);
    failure.filter(|it| it.is_failure() && it.error != KafkaError::TopicAlreadyExists).map_or(Ok(()), Err)
}

/// Returns a group's setting, or an empty string if it is not set.
fn of_group<'a>(image: &'a MetadataImage, group_id: &str, key: &str) -> &'a str {
    group_setting(image, group_id, key).unwrap_or_default()
}

/// Returns the dynamic value of `key` for this broker, or else for all.
fn dynamic<'a>(node: &Node, image: &'a MetadataImage, key: &str) -> Option<&'a str> {
    image.config(&ConfigResource::broker(node.id), key).or_else(|| image.config(&ConfigResource::cluster(), key))
}

fn is_true(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("true")
}
