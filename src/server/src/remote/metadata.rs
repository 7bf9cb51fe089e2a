//! Creates, writes and replays `__remote_log_metadata` (`TopicBasedRemoteLogMetadataManager`).
//!
//! A partition is read on demand and up to its end, so no Fetch is parked on it between rounds. All its records are
//! kept in memory, also those of replicas on other brokers.
//!
//! Invariant: only committed records change the known segments. A broker learns of its own records by reading them.

use crate::errors::check;
use crate::quorum::{ControllerHandle, MetadataCache};
use crate::replica::{Key, ReplicaManager};
use crate::shards::{Brokers, Host, producing};
use bytes::Bytes;
use ottla_base::clock::Clock;
use ottla_base::errors::KafkaError;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC as TOPIC, Uuid};
use ottla_base::sync::Mutex;
use ottla_base::work_memory;
use ottla_client::producer::partitioner::partition_of_key;
use ottla_config::{BrokerConfig, ConfigError, keys};
use ottla_metadata::TopicImage;
use ottla_metadata::notes::deletions::DeletionState;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_net::time;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::{FetchRequest, ListOffsetsRequest};
use ottla_record::batch::{BatchBuilder, BatchError, for_each_record, stored_batches, verify_stored_crc};
use ottla_storage::remote_log::{Event, RemoteSegments, SegmentKey, metadata_key, metadata_topic};
use ottla_store::{Error, Result};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const READ_BYTES: i32 = 1 << 20;
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;
/// The backoff between retries. Its sum covers an election after a broker's session has expired.
const BACKOFFS_MS: [u64; 8] = [20, 80, 200, 500, 1_000, 2_000, 3_000, 4_000];
/// A unit has about 300 bytes, or 1,400 with the longest topic names.
const UNITS_PER_BATCH: usize = 100;
const CREATION_MS_MAX: i32 = 30_000;

pub(super) type KafkaResult<T> = std::result::Result<T, KafkaError>;

#[derive(Debug)]
pub(super) struct RemoteLogMetadata {
    node_id: i32,
    to_create: CreatableTopic,
    cluster: Arc<MetadataCache>,
    clock: Arc<dyn Clock>,
    replicas: Arc<ReplicaManager>,
    brokers: Arc<Brokers>,
    /// Keyed by the id of the metadata topic, which may be recreated, and the partition.
    partitions: Mutex<HashMap<Key, Arc<Replayed>>>,
}

/// The replayed state of one partition of the metadata topic.
#[derive(Debug, Default)]
struct Replayed {
    /// The next offset to read. Only the holder of this lock reads.
    position: tokio::sync::Mutex<i64>,
    segments: Mutex<HashMap<Key, RemoteSegments>>,
    has_reported_misplaced: AtomicBool,
}

/// Builds the topic from the settings of the remote log metadata manager.
pub(super) fn topic_to_create(config: &BrokerConfig) -> std::result::Result<CreatableTopic, ConfigError> {
    let prefix = config.values.of(keys::REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX);
    let number = |name: &str, default: i64, least: i64, most: i64| {
        let key = format!("{prefix}remote.log.metadata.topic.{name}");
        let Some(text) = config.settings.get(&key).map(|setting| setting.value.trim()) else { return Ok(default) };
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| ConfigError(format!("{key} is {text}, but must be a number from {least} to {most}")))
    };
    // Kafka's defaults (3 replicas, 2 in sync) would prevent tiering on a single node.
    let replicas =
        number("replication.factor", config.groups.offsets_topic_replication_factor.min(3).into(), 1, i16::MAX.into())?;
    let mut topic =
        CreatableTopic::new(TOPIC, number("num.partitions", 50, 1, i32::MAX.into())? as i32, replicas as i16);
    // Kafka's setting is validated and ignored: a record must outlive its segment.
    number("retention.ms", -1, -1, i64::MAX)?;
    let min_isr = number("min.isr", replicas.min(2), 1, i16::MAX.into())?;
    // Kafka and earlier releases know only the values that are stored with the topic.
    let mut configs = BTreeMap::from([(keys::topic::MIN_INSYNC_REPLICAS.to_owned(), min_isr.to_string())]);
    metadata_topic::pin(TOPIC, &mut configs);
    topic.configs = configs.into_iter().map(|(key, value)| (key, Some(value))).collect();
    Ok(topic)
}

/// Retries a call that fails with a retriable error, for example during a leader change.
async fn with_retries<T, F: Future<Output = KafkaResult<T>>>(what: &str, call: impl Fn() -> F) -> Result<T> {
    let mut pauses = BACKOFFS_MS.iter();
    loop {
        match (call().await, pauses.next()) {
            (Ok(done), _) => return Ok(done),
            (Err(error), Some(ms)) if error.is_retriable() => time::sleep(Duration::from_millis(*ms)).await,
            (Err(error), _) => return Err(Error(format!("{TOPIC} cannot be {what}: {}", error.name()))),
        }
    }
}

/// Asks the leader of a partition for an offset by a special timestamp. A consumer's `replica_id` is −1.
pub(super) async fn list_offset(
    brokers: &Brokers,
    (leader, leader_epoch): (i32, i32),
    (topic, index): (&str, i32),
    replica_id: i32,
    timestamp: i64,
) -> KafkaResult<i64> {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(index)
        .with_current_leader_epoch(leader_epoch)
        .with_timestamp(timestamp);
    let topics =
        vec![ListOffsetsTopic::default().with_name(ottla_client::text(topic).into()).with_partitions(vec![partition])];
    let response = brokers
        .ask(leader, &ListOffsetsRequest::default().with_replica_id(replica_id.into()).with_topics(topics), 8..=11)
        .await?;
    let reply =
        response.topics.first().and_then(|topic| topic.partitions.first()).ok_or(KafkaError::UnknownServerError)?;
    check(reply.error_code).map(|()| reply.offset)
}

impl RemoteLogMetadata {
    pub(super) fn new(
        config: &BrokerConfig,
        host: &Host,
        replicas: Arc<ReplicaManager>,
        brokers: Arc<Brokers>,
    ) -> std::result::Result<RemoteLogMetadata, ConfigError> {
        Ok(RemoteLogMetadata {
            node_id: config.node_id,
            to_create: topic_to_create(config)?,
            cluster: Arc::clone(&host.metadata),
            clock: Arc::clone(&host.clock),
            replicas,
            brokers,
            partitions: Mutex::default(),
        })
    }

    pub(super) fn topic(&self) -> Option<Arc<TopicImage>> {
        self.cluster.image().topic(TOPIC).cloned()
    }

    pub(crate) async fn create_topic(&self, controller: &ControllerHandle) -> Result<()> {
        let request =
            Request::CreateTopics(CreateTopics { topics: vec![self.to_create.clone()], validate_only: false });
        let failure = match controller.request_and_apply(request, CREATION_MS_MAX).await {
            Ok(Response::CreateTopics(mut created)) => created.pop().map(|topic| topic.error),
            response => response.err(),
        };
        let failure = failure.filter(|it| it.is_failure() && it.error != KafkaError::TopicAlreadyExists);
        failure.map_or(Ok(()), |failure| Err(Error(format!("{TOPIC} cannot be created: {failure}"))))
    }

    /// Returns the partition of `topic` that holds the records of a tiered partition.
    pub(crate) fn partition_of(topic: &TopicImage, (topic_id, index): Key) -> i32 {
        partition_of_key(&metadata_key(topic_id, index), topic.partition_count().max(1)) as i32
    }

    fn replayed(&self, topic: &TopicImage, index: i32) -> Arc<Replayed> {
        let mut partitions = self.partitions.lock();
        if !partitions.contains_key(&(topic.id, index)) {
            partitions.retain(|(id, _), _| *id == topic.id);
        }
        Arc::clone(partitions.entry((topic.id, index)).or_default())
    }

    /// Returns a partition's segments, as far as the metadata has been read.
    pub(super) fn segments(&self, key: Key) -> RemoteSegments {
        let Some(topic) = self.topic() else { return RemoteSegments::default() };
        self.replayed(&topic, Self::partition_of(&topic, key)).segments.lock().get(&key).cloned().unwrap_or_default()
    }

    pub(super) fn note_failure(&self, segment: &SegmentKey) {
        let key = (segment.topic_id, segment.partition);
        let Ok((topic, index)) = self.locate(key) else { return };
        let replayed = self.replayed(&topic, index);
        replayed.segments.lock().entry(key).and_modify(|segments| segments.note_failure(segment.id));
    }

    /// Returns the tiered partitions whose records are in partition `index` of the topic.
    pub(super) fn partitions_in(&self, index: i32) -> Vec<Key> {
        self.topic()
            .map_or_else(Vec::new, |topic| self.replayed(&topic, index).segments.lock().keys().copied().collect())
    }

    /// Returns the segments of all tiered partitions, as far as they have been read.
    pub(crate) fn all_segments(&self) -> Vec<(Key, RemoteSegments)> {
        let partitions = Vec::from_iter(self.partitions.lock().values().cloned());
        partitions.iter().flat_map(|replayed| replayed.segments.lock().clone()).collect()
    }

    /// Logs once which segments are recorded in partition `index` although their key now maps to another one. That
    /// happens if Kafka or an earlier release has added partitions to the topic.
    pub(crate) fn report_misplaced(&self, index: i32) {
        let Some(topic) = self.topic() else { return };
        let replayed = self.replayed(&topic, index);
        if replayed.has_reported_misplaced.swap(true, Ordering::Relaxed) {
            return;
        }
        let known = replayed.segments.lock().clone();
        for (_, segments) in known.iter().filter(|(key, _)| Self::partition_of(&topic, **key) != index) {
            let Some(first) = segments.all().next() else { continue };
            let Some(last) = segments.all().last() else { continue };
            tracing::error!(
                "Cannot find offsets {} to {} of {}-{} in remote storage, because partitions were added to {TOPIC}. \
                 Their objects stay in the store, but are neither read nor deleted. Keep them: they may be the only \
                 copy of these records, and newer uploads are stored beside them.",
                first.offsets.start,
                last.offsets.end - 1,
                first.key.topic,
                first.key.partition
            );
        }
    }

    /// Forgets the partitions of deleted topics that have no segment left, unless an undelete needs to know why.
    pub(crate) fn forget_deleted(&self) {
        let partitions = Vec::from_iter(self.partitions.lock().values().cloned());
        let image = self.cluster.image();
        let is_kept =
            |id| image.deletion(id).or(image.deletion_before(id)).is_some_and(|it| it.state == DeletionState::Kept);
        let is_wanted = |id| image.topic_by_id(id).is_some() || is_kept(id);
        for replayed in partitions {
            replayed.segments.lock().retain(|key, segments| !segments.is_empty() || is_wanted(key.0));
        }
    }

    fn locate(&self, key: Key) -> KafkaResult<(Arc<TopicImage>, i32)> {
        let topic = self.topic().ok_or(KafkaError::UnknownTopicOrPartition)?;
        let index = Self::partition_of(&topic, key);
        Ok((topic, index))
    }

    /// Writes a record and reads up to it. An error does not prove that the record was not written.
    pub(super) async fn record(&self, event: &Event) -> Result<()> {
        self.record_batch(std::slice::from_ref(event)).await
    }

    /// Writes records of one tiered partition in few batches, without dividing a unit.
    pub(super) async fn record_units(&self, units: &[Vec<Event>]) -> Result<()> {
        for units in units.chunks(UNITS_PER_BATCH) {
            self.record_batch(&units.concat()).await?;
        }
        Ok(())
    }

    async fn record_batch(&self, events: &[Event]) -> Result<()> {
        let Some(first) = events.first() else { return Ok(()) };
        let key = (first.key().topic_id, first.key().partition);
        let batch = {
            let mut builder = BatchBuilder::new(0);
            for event in events {
                builder.append_kv(self.clock.now().wall_ms, None, Some(&event.encode()?));
            }
            builder.build()?
        };
        with_retries("written", || async {
            let (topic, index) = self.locate(key)?;
            let producer =
                producing::Producer { node_id: self.node_id, replicas: &self.replicas, brokers: &self.brokers };
            producer.send(&topic, index, batch.clone(), self.clock.now()).await
        })
        .await?;
        self.catch_up(key).await
    }

    /// Reads all committed records of a tiered partition.
    pub(super) async fn catch_up(&self, key: Key) -> Result<()> {
        with_retries("read", || async { self.read_to_end(self.locate(key)?.1).await }).await
    }

    /// Reads all committed records in partition `index` of the topic.
    pub(crate) async fn catch_up_with(&self, index: i32) -> Result<()> {
        with_retries("read", || self.read_to_end(index)).await
    }

    pub(crate) async fn catch_up_with_all(&self) -> Result<()> {
        for index in 0..self.topic().map_or(0, |topic| topic.partitions.len() as i32) {
            self.catch_up_with(index).await?;
        }
        Ok(())
    }

    async fn read_to_end(&self, index: i32) -> KafkaResult<()> {
        let topic = self.topic().ok_or(KafkaError::UnknownTopicOrPartition)?;
        let replayed = self.replayed(&topic, index);
        let mut position = replayed.position.lock().await;
        // Look the leader up under the lock, so that it is not older than the one that the previous reader used.
        let partition = self.cluster.image().partition(topic.id, index).map(|it| (it.leader, it.leader_epoch));
        let leader = partition.filter(|(id, _)| *id >= 0).ok_or(KafkaError::LeaderNotAvailable)?;
        let end = self.offset(topic.id, index, leader, -1).await?;
        if end >= *position {
            return self.replay_to(end, (topic.id, index), leader, &mut position, &replayed.segments).await;
        }
        tracing::error!(
            "{TOPIC}-{index} has lost records: it ends at offset {end}, but had reached {position}. It is read again \
             from the start, and remote segments that only the lost records named can no longer be read or deleted. \
             Check the disks of that partition's replicas."
        );
        // Replay into a new map, so that no task sees a partial state.
        let mut next = 0;
        let fresh = Mutex::default();
        self.replay_to(end, (topic.id, index), leader, &mut next, &fresh).await?;
        *position = next;
        *replayed.segments.lock() = fresh.into_inner();
        Ok(())
    }

    async fn replay_to(
        &self,
        end: i64,
        (id, index): Key,
        leader: (i32, i32),
        position: &mut i64,
        segments: &Mutex<HashMap<Key, RemoteSegments>>,
    ) -> KafkaResult<()> {
        while *position < end {
            let next = match self.fetch(id, index, leader, *position).await {
                Ok(records) => replay(&mut segments.lock(), &records, *position, index),
                Err(KafkaError::OffsetOutOfRange) => self.offset(id, index, leader, -2).await?,
                Err(error) => return Err(error),
            };
            if next <= *position {
                return Err(KafkaError::OffsetNotAvailable);
            }
            *position = next;
        }
        Ok(())
    }

    /// Returns a partition's end (−1) or start (−2). A new leader returns an error until its high watermark has caught
    /// up.
    async fn offset(&self, id: Uuid, index: i32, leader: (i32, i32), timestamp: i64) -> KafkaResult<i64> {
        if leader.0 != self.node_id {
            return list_offset(&self.brokers, leader, (TOPIC, index), -1, timestamp).await;
        }
        let view = self.replicas.get(id, index).ok_or(KafkaError::NotLeaderOrFollower)?.view();
        if !view.is_leader || view.leader_start_offset > view.log.high_watermark {
            return Err(KafkaError::OffsetNotAvailable);
        }
        Ok(if timestamp == -1 { view.log.high_watermark } else { view.log.log_start_offset })
    }

    async fn fetch(&self, id: Uuid, index: i32, leader: (i32, i32), offset: i64) -> KafkaResult<Bytes> {
        if leader.0 == self.node_id {
            let replica = self.replicas.get(id, index).ok_or(KafkaError::NotLeaderOrFollower)?;
            let log = Arc::clone(&replica.view().log);
            let read = move || Ok(log.read(offset, READ_BYTES as u32, log.high_watermark, true)?.read_all()?);
            let read = tokio::task::spawn_blocking(read).await.map_err(|_| KafkaError::UnknownServerError)?;
            return read.map_err(|error| self.replicas.report_read(&replica, &error));
        }
        let partition = FetchPartition::default().with_partition(index).with_current_leader_epoch(leader.1);
        let partition = partition.with_fetch_offset(offset).with_partition_max_bytes(READ_BYTES);
        let topic = FetchTopic::default().with_topic_id(id).with_partitions(vec![partition]);
        let request = FetchRequest::default().with_max_bytes(READ_BYTES).with_topics(vec![topic]);
        let mut response = self.brokers.ask(leader.0, &request, 13..=17).await?;
        check(response.error_code)?;
        // A throttled response has no partitions.
        let reply =
            response.responses.pop().and_then(|mut it| it.partitions.pop()).ok_or(KafkaError::RequestTimedOut)?;
        check(reply.error_code).map(|()| reply.records.unwrap_or_default())
    }
}

/// Applies the records from offset `next` on, and returns the offset after them. Malformed records are skipped, because
/// any client with the permission can write to the topic.
fn replay(segments: &mut HashMap<Key, RemoteSegments>, records: &[u8], mut next: i64, index: i32) -> i64 {
    let mut skipped = None;
    for (header, range) in stored_batches(records).flatten() {
        let read = verify_stored_crc(&records[range.clone()]).and_then(|()| {
            let replay = || {
                for_each_record::<BatchError>(&records[range], DECOMPRESSED_BYTES_MAX, |of, record| {
                    let offset = of.record_offset(record.offset_delta);
                    match Event::decode(record.value.unwrap_or_default()) {
                        _ if offset < next || of.is_control() => {}
                        Ok(event) => {
                            segments.entry((event.key().topic_id, event.key().partition)).or_default().apply(event)
                        }
                        Err(error) => skipped = Some((offset, error.to_string())),
                    }
                    Ok(())
                })
            };
            // A lock is held, and brokers write only small batches.
            work_memory::inline(replay).unwrap_or(Err(BatchError::TooLarge { limit: work_memory::INLINE_BYTES }))
        });
        skipped = read.err().map(|error| (header.base_offset, error.to_string())).or(skipped);
        next = next.max(header.next_offset());
    }
    if let Some((offset, why)) = skipped {
        tracing::error!(
            "Skipped unreadable records in {TOPIC}-{index}, the last at offset {offset}: {why}. Remote segments that \
             they describe may not be found. Make sure that only brokers write to this topic, and check the disks of \
             its replicas."
        );
    }
    next
}
