//! `__remote_log_metadata`: made, written and read (`TopicBasedRemoteLogMetadataManager`).
//!
//! A partition of it is read when somebody needs it to be current, and then up to its end. Between rounds no Fetch
//! waits for it. Whatever is in a partition that has been read is kept, also of replicas that are elsewhere.
//!
//! Invariant: the segments are what committed records add up to. A broker learns of its own records by reading them.

use crate::controller::{ControllerHandle, MetadataCache};
use crate::coordinator::{Brokers, Host, producing};
use crate::replica::ReplicaManager;
use crate::replica::manager::Key;
use crate::time;
use bytes::Bytes;
use ottla_base::clock::Clock;
use ottla_base::config::{BrokerConfig, ConfigError, keys};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC as TOPIC, Uuid};
use ottla_client::producer::partitioner::partition_of_key;
use ottla_metadata::TopicImage;
use ottla_metadata::requests::{CreatableTopic, CreateTopics, Request, Response};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_protocol::messages::{FetchRequest, ListOffsetsRequest};
use ottla_record::batch::{BatchBuilder, BatchError, for_each_record, stored_batches, verify_stored_crc};
use ottla_storage::remote_log::{Event, RemoteSegments, SegmentKey, metadata_key, metadata_topic};
use ottla_store::{Error, Result};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const READ_BYTES: i32 = 1 << 20;
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;
/// The pauses before a call is repeated: together about as long as an election takes after a session has ended.
const PAUSES_MS: [u64; 8] = [20, 80, 200, 500, 1_000, 2_000, 3_000, 4_000];
const CREATION_MS_MAX: i32 = 30_000;

#[derive(Debug)]
pub(super) struct RemoteLogMetadata {
    node_id: i32,
    to_create: CreatableTopic,
    cluster: Arc<MetadataCache>,
    clock: Arc<dyn Clock>,
    replicas: Arc<ReplicaManager>,
    brokers: Arc<Brokers>,
    /// By the topic's id and its partition.
    feeds: Mutex<HashMap<Key, Arc<Feed>>>,
}

/// One partition of the topic, as far as it has been read.
#[derive(Debug, Default)]
struct Feed {
    /// The next offset. Who has its lock reads.
    position: tokio::sync::Mutex<i64>,
    segments: Mutex<HashMap<Key, RemoteSegments>>,
    has_reported_strays: AtomicBool,
}

/// The topic as the keys of the metadata manager describe it.
pub(super) fn topic_to_create(config: &BrokerConfig) -> std::result::Result<CreatableTopic, ConfigError> {
    let prefix = config.values.of(keys::REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX);
    let number = |name: &str, default: i64, least: i64, most: i64| {
        let key = format!("{prefix}remote.log.metadata.topic.{name}");
        let Some(text) = config.settings.get(&key).map(|setting| setting.value.trim()) else { return Ok(default) };
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| ConfigError(format!("{key} is {text}: allowed are numbers from {least} to {most}")))
    };
    // Kafka's 3 and 2 would keep a single node from tiering at all.
    let replicas =
        number("replication.factor", config.groups.offsets_topic_replication_factor.min(3).into(), 1, i16::MAX.into())?;
    let mut topic =
        CreatableTopic::new(TOPIC, number("num.partitions", 50, 1, i32::MAX.into())? as i32, replicas as i16);
    // Kafka's key for the retention is accepted, but records must outlive every segment that they tell of.
    number("retention.ms", -1, -1, i64::MAX)?;
    let min_isr = number("min.isr", replicas.min(2), 1, i16::MAX.into())?;
    // Kafka and earlier releases know only the values that are stored with the topic.
    let mut configs = BTreeMap::from([(keys::topic::MIN_INSYNC_REPLICAS.to_owned(), min_isr.to_string())]);
    metadata_topic::pin(TOPIC, &mut configs);
    topic.configs = configs.into_iter().map(|(key, value)| (key, Some(value))).collect();
    Ok(topic)
}

/// Repeats what a change of leaders may have failed.
async fn patiently<T, F: Future<Output = std::result::Result<T, KafkaError>>>(
    what: &str,
    call: impl Fn() -> F,
) -> Result<T> {
    let mut pauses = PAUSES_MS.iter();
    loop {
        match (call().await, pauses.next()) {
            (Ok(done), _) => return Ok(done),
            (Err(error), Some(ms)) if error.is_retriable() => time::sleep(Duration::from_millis(*ms)).await,
            (Err(error), _) => return Err(Error(format!("{TOPIC} cannot be {what}: {}", error.name()))),
        }
    }
}

pub(super) fn check(code: i16) -> std::result::Result<(), KafkaError> {
    if code == 0 { Ok(()) } else { Err(KafkaError::from_code(code).unwrap_or(KafkaError::UnknownServerError)) }
}

/// Asks the leader of a partition for an offset by a special timestamp. A consumer's `replica_id` is −1.
pub(super) async fn list_offset(
    brokers: &Brokers,
    (leader, leader_epoch): (i32, i32),
    (topic, index): (&str, i32),
    replica_id: i32,
    timestamp: i64,
) -> std::result::Result<i64, KafkaError> {
    let partition = ListOffsetsPartition { partition_index: index, current_leader_epoch: leader_epoch, timestamp };
    let topics = vec![ListOffsetsTopic { name: ottla_client::text(topic), partitions: vec![partition] }];
    let response =
        brokers.ask(leader, &ListOffsetsRequest { replica_id, topics, ..Default::default() }, 8..=11).await?;
    let answer =
        response.topics.first().and_then(|topic| topic.partitions.first()).ok_or(KafkaError::UnknownServerError)?;
    check(answer.error_code).map(|()| answer.offset)
}

impl RemoteLogMetadata {
    pub fn new(
        config: &BrokerConfig,
        host: &Host,
        replicas: Arc<ReplicaManager>,
        brokers: Arc<Brokers>,
    ) -> std::result::Result<RemoteLogMetadata, ConfigError> {
        let (cluster, clock) = (Arc::clone(&host.metadata), Arc::clone(&host.clock));
        let (node_id, to_create) = (config.node_id, topic_to_create(config)?);
        Ok(RemoteLogMetadata { node_id, to_create, cluster, clock, replicas, brokers, feeds: Mutex::default() })
    }

    pub fn topic(&self) -> Option<Arc<TopicImage>> {
        self.cluster.image().topic(TOPIC).cloned()
    }

    pub async fn create_topic(&self, controller: &ControllerHandle) -> Result<()> {
        let request =
            Request::CreateTopics(CreateTopics { topics: vec![self.to_create.clone()], validate_only: false });
        let failure = match controller.request_and_apply(request, CREATION_MS_MAX).await {
            Ok(Response::CreateTopics(mut created)) => created.pop().map(|topic| topic.error),
            answer => answer.err(),
        };
        let failure = failure.filter(|it| it.is_failure() && it.error != KafkaError::TopicAlreadyExists);
        failure.map_or(Ok(()), |failure| Err(Error(format!("{TOPIC} cannot be created: {failure}"))))
    }

    /// The partition of `topic` that has the records of a tiered partition.
    pub fn partition_of(topic: &TopicImage, (topic_id, index): Key) -> i32 {
        partition_of_key(&metadata_key(topic_id, index), topic.partition_count().max(1)) as i32
    }

    fn feed(&self, topic: &TopicImage, index: i32) -> Arc<Feed> {
        let mut feeds = self.feeds.lock();
        if !feeds.contains_key(&(topic.id, index)) {
            feeds.retain(|(id, _), _| *id == topic.id);
        }
        Arc::clone(feeds.entry((topic.id, index)).or_default())
    }

    /// As far as they have been read.
    pub fn segments(&self, key: Key) -> RemoteSegments {
        let Some(topic) = self.topic() else { return RemoteSegments::default() };
        self.feed(&topic, Self::partition_of(&topic, key)).segments.lock().get(&key).cloned().unwrap_or_default()
    }

    /// Notes that a read of a segment has failed.
    pub fn note_failure(&self, segment: &SegmentKey) {
        let key = (segment.topic_id, segment.partition);
        let Ok((topic, index)) = self.place_of(key) else { return };
        let feed = self.feed(&topic, index);
        feed.segments.lock().entry(key).and_modify(|segments| segments.note_failure(segment.id));
    }

    /// The tiered partitions that one partition of the topic tells of.
    pub fn partitions_in(&self, index: i32) -> Vec<Key> {
        self.topic().map_or_else(Vec::new, |topic| self.feed(&topic, index).segments.lock().keys().copied().collect())
    }

    /// Returns the segments of all tiered partitions, as far as they have been read.
    pub fn all_segments(&self) -> Vec<(Key, RemoteSegments)> {
        let feeds = Vec::from_iter(self.feeds.lock().values().cloned());
        feeds.iter().flat_map(|feed| feed.segments.lock().clone()).collect()
    }

    /// Logs once which segments a partition of the topic names although nobody looks for them there. That happens if
    /// Kafka or an earlier release has added partitions to the topic.
    pub fn report_strays(&self, index: i32) {
        let Some(topic) = self.topic() else { return };
        let feed = self.feed(&topic, index);
        if feed.has_reported_strays.swap(true, Ordering::Relaxed) {
            return;
        }
        let known = feed.segments.lock().clone();
        for (_, segments) in known.iter().filter(|(key, _)| Self::partition_of(&topic, **key) != index) {
            let (Some(first), Some(last)) = (segments.all().next(), segments.all().last()) else { continue };
            tracing::error!(
                "Partitions were added to {TOPIC}, so the offsets {} to {} of {}-{} are not found in remote storage. \
                 Their objects stay there, and are neither read nor deleted",
                first.offsets.start,
                last.offsets.end - 1,
                first.key.topic,
                first.key.partition
            );
        }
    }

    /// Forgets the partitions of deleted topics that have no segment left.
    pub fn forget_deleted(&self) {
        let (feeds, image) = (Vec::from_iter(self.feeds.lock().values().cloned()), self.cluster.image());
        for feed in feeds {
            feed.segments.lock().retain(|key, segments| !segments.is_empty() || image.topic_by_id(key.0).is_some());
        }
    }

    fn place_of(&self, key: Key) -> std::result::Result<(Arc<TopicImage>, i32), KafkaError> {
        let topic = self.topic().ok_or(KafkaError::UnknownTopicOrPartition)?;
        let index = Self::partition_of(&topic, key);
        Ok((topic, index))
    }

    /// Writes a record, and reads up to it. After an error it may have been written all the same.
    pub async fn record(&self, event: &Event) -> Result<()> {
        let key = (event.key().topic_id, event.key().partition);
        let batch = BatchBuilder::new(0).append_kv(self.clock.now().wall_ms, None, Some(&event.encode()?)).build()?;
        patiently("written", || async {
            let (topic, index) = self.place_of(key)?;
            let producer =
                producing::Producer { node_id: self.node_id, replicas: &self.replicas, brokers: &self.brokers };
            producer.send(&topic, index, batch.clone(), self.clock.now()).await
        })
        .await?;
        self.catch_up(key).await
    }

    /// Reads all that is committed now of a tiered partition.
    pub async fn catch_up(&self, key: Key) -> Result<()> {
        patiently("read", || async { self.read_to_end(self.place_of(key)?.1).await }).await
    }

    /// The same for a partition of the topic.
    pub async fn catch_up_with(&self, index: i32) -> Result<()> {
        patiently("read", || self.read_to_end(index)).await
    }

    /// The same for the whole topic.
    pub async fn catch_up_with_all(&self) -> Result<()> {
        for index in 0..self.topic().map_or(0, |topic| topic.partitions.len() as i32) {
            self.catch_up_with(index).await?;
        }
        Ok(())
    }

    async fn read_to_end(&self, index: i32) -> std::result::Result<(), KafkaError> {
        let topic = self.topic().ok_or(KafkaError::UnknownTopicOrPartition)?;
        let feed = self.feed(&topic, index);
        let mut position = feed.position.lock().await;
        // Not older than that by which the last reader has asked.
        let partition = self.cluster.image().partition(topic.id, index).map(|it| (it.leader, it.leader_epoch));
        let leader = partition.filter(|(id, _)| *id >= 0).ok_or(KafkaError::LeaderNotAvailable)?;
        let end = self.offset(topic.id, index, leader, -1).await?;
        if end >= *position {
            return self.replay_to(end, (topic.id, index), leader, &mut position, &feed.segments).await;
        }
        tracing::error!(
            "{TOPIC}-{index} has lost records: it ends at offset {end}, and had {position}. It is read again."
        );
        // Nobody is to see only a part of what was known.
        let (mut next, anew) = (0, Mutex::default());
        self.replay_to(end, (topic.id, index), leader, &mut next, &anew).await?;
        (*position, *feed.segments.lock()) = (next, anew.into_inner());
        Ok(())
    }

    async fn replay_to(
        &self,
        end: i64,
        (id, index): Key,
        leader: (i32, i32),
        position: &mut i64,
        segments: &Mutex<HashMap<Key, RemoteSegments>>,
    ) -> std::result::Result<(), KafkaError> {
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

    /// Where a partition ends (−1) or starts (−2). A new leader tells the end only once it is not below its predecessor's.
    async fn offset(
        &self,
        id: Uuid,
        index: i32,
        leader: (i32, i32),
        timestamp: i64,
    ) -> std::result::Result<i64, KafkaError> {
        if leader.0 != self.node_id {
            return list_offset(&self.brokers, leader, (TOPIC, index), -1, timestamp).await;
        }
        let view = self.replicas.get(id, index).ok_or(KafkaError::NotLeaderOrFollower)?.view();
        if !view.is_leader || view.leader_start_offset > view.log.high_watermark {
            return Err(KafkaError::OffsetNotAvailable);
        }
        Ok(if timestamp == -1 { view.log.high_watermark } else { view.log.log_start_offset })
    }

    async fn fetch(
        &self,
        id: Uuid,
        index: i32,
        leader: (i32, i32),
        offset: i64,
    ) -> std::result::Result<Bytes, KafkaError> {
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
        // A quota has it answered with nothing.
        let answer =
            response.responses.pop().and_then(|mut it| it.partitions.pop()).ok_or(KafkaError::RequestTimedOut)?;
        check(answer.error_code).map(|()| answer.records.unwrap_or_default())
    }
}

/// Applies the records from offset `next` on, and returns the offset behind them. Anybody with the right may have written anything there, so
/// what cannot be read is passed over.
fn replay(segments: &mut HashMap<Key, RemoteSegments>, records: &[u8], mut next: i64, index: i32) -> i64 {
    let mut unread = None;
    for (header, range) in stored_batches(records).flatten() {
        let read = verify_stored_crc(&records[range.clone()]).and_then(|()| {
            for_each_record::<BatchError>(&records[range], DECOMPRESSED_BYTES_MAX, |of, record| {
                let offset = of.record_offset(record.offset_delta);
                match Event::decode(record.value.unwrap_or_default()) {
                    _ if offset < next || of.is_control() => {}
                    Ok(event) => {
                        segments.entry((event.key().topic_id, event.key().partition)).or_default().apply(event)
                    }
                    Err(error) => unread = Some((offset, error.to_string())),
                }
                Ok(())
            })
        });
        unread = read.err().map(|error| (header.base_offset, error.to_string())).or(unread);
        next = next.max(header.next_offset());
    }
    if let Some((offset, why)) = unread {
        tracing::error!("{TOPIC}-{index} has records that are passed over, the last at offset {offset}: {why}");
    }
    next
}
