//! A share session: the fetches and acknowledgements of one member at one broker.
//!
//! The session has a dedicated connection, because the broker ends the session and releases its records when that
//! connection closes.

use super::AcknowledgeType;
use super::acquired::{Acknowledgements, Acquired};
use super::member::{Assignment, Member};
use crate::consumer::{ConsumerConfig, Visit};
use crate::session::ALL_VERSIONS;
use crate::settings::millis;
use crate::{Client, Error, Request, Result, Session, To, TopicPartition};
use ottla_base::errors::codes;
use ottla_base::ids::Uuid;
use ottla_protocol::messages::share_acknowledge_request::{self, AcknowledgePartition, AcknowledgeTopic};
use ottla_protocol::messages::share_fetch_request::{self, FetchPartition, FetchTopic, ForgottenTopic};
use ottla_protocol::messages::share_fetch_response::PartitionData;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse};
use std::collections::BTreeMap;
use std::sync::Arc;

const OPEN_EPOCH: i32 = 0;
const CLOSE_EPOCH: i32 = -1;

#[derive(Debug)]
pub(super) struct ShareSession {
    pub node: i32,
    client: Client,
    config: Arc<ConsumerConfig>,
    member: Member,
    topic: String,
    /// The state of the open session. It is `None` before the first fetch and after a failed request.
    open: Option<Open>,
}

#[derive(Debug)]
struct Open {
    connection: Session,
    /// The share session epoch of the next request.
    epoch: i32,
    /// The partitions in the broker's copy of the session.
    partitions: Assignment,
    /// The records that the last fetch acquired, by partition.
    acquired: BTreeMap<i32, Acquired>,
}

impl ShareSession {
    pub(super) fn new(
        client: &Client,
        config: &Arc<ConsumerConfig>,
        member: &Member,
        topic: &str,
        node: i32,
    ) -> ShareSession {
        let (client, config, member) = (client.clone(), Arc::clone(config), member.clone());
        ShareSession { node, client, config, member, topic: topic.to_owned(), open: None }
    }

    pub(crate) fn has_partitions(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.partitions.is_empty() || !open.acquired.is_empty())
    }

    /// Sends the acknowledgements and acquires records from `partitions`. All earlier records must have been read.
    pub(super) async fn fetch(&mut self, partitions: Assignment) -> Result<()> {
        let mut open = match self.open.take() {
            Some(open) => open,
            None => {
                let connection = self.client.session(To::Node(self.node), &mut self.client.deadline()).await?;
                Open { connection, epoch: OPEN_EPOCH, partitions: Assignment::new(), acquired: BTreeMap::new() }
            }
        };
        let acknowledgements = open.take_acknowledgements();
        let request = self.fetch_request(&open, &partitions, &acknowledgements);
        let response = self.send(&mut open, &request).await;
        let response = response.and_then(|it| Error::check(it.error_code, it.error_message.as_deref()).map(|()| it));
        let response = response.inspect_err(|error| {
            if !acknowledgements.is_empty() {
                self.warn_acknowledge_failed(error);
            }
        })?;
        (open.epoch, open.partitions) = (open.epoch.checked_add(1).unwrap_or(1), partitions);
        let outcome = self.keep_records(&mut open, response);
        self.open = Some(open);
        outcome
    }

    /// Passes records to `visit` until it returns `Break`. Returns the number delivered.
    pub(super) fn read(&mut self, visit: Visit) -> Result<usize> {
        let mut count = 0;
        for acquired in self.open.iter_mut().flat_map(|open| open.acquired.values_mut()) {
            let flow = acquired.read(&mut |record| {
                count += 1;
                visit(record)
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(count)
    }

    pub(super) fn acknowledge(&mut self, partition: i32, offset: i64, kind: AcknowledgeType) {
        if let Some(acquired) = self.open.as_mut().and_then(|open| open.acquired.get_mut(&partition)) {
            acquired.acknowledgements.add(offset, offset, kind);
        }
    }

    /// Sends the acknowledgements and closes the session. The broker releases the unacknowledged records.
    pub(super) async fn close(mut self) {
        let Some(mut open) = self.open.take() else { return };
        let partitions = open.take_acknowledgements().into_iter().map(|((topic_id, partition_index), it)| {
            let batches = it.ranges().map(|(first_offset, last_offset, kind)| {
                let acknowledge_types = vec![kind as i8];
                share_acknowledge_request::AcknowledgementBatch::default()
                    .with_first_offset(first_offset)
                    .with_last_offset(last_offset)
                    .with_acknowledge_types(acknowledge_types)
            });
            let partition = AcknowledgePartition::default()
                .with_partition_index(partition_index)
                .with_acknowledgement_batches(batches.collect());
            (topic_id, partition)
        });
        let topics = by_id(partitions).map(|(topic_id, partitions)| {
            AcknowledgeTopic::default().with_topic_id(topic_id).with_partitions(partitions)
        });
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.member.group_id.clone().into()))
            .with_member_id(Some(self.member.id.clone()))
            .with_share_session_epoch(CLOSE_EPOCH)
            .with_topics(topics.collect());
        let outcome = self.send(&mut open, &request).await.and_then(|response| {
            Error::check(response.error_code, response.error_message.as_deref())?;
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            partitions.try_for_each(|it| Error::check(it.error_code, it.error_message.as_deref()))
        });
        if let Some(error) = outcome.err().filter(|_| !request.topics.is_empty()) {
            self.warn_acknowledge_failed(&error);
        }
    }

    async fn send<R: Request>(&self, open: &mut Open, request: &R) -> Result<R::Response> {
        let version = open.connection.version(R::KEY, &ALL_VERSIONS)?;
        open.connection.ask(request, version, self.config.client.request_timeout + self.config.fetch_max_wait).await
    }

    fn fetch_request(
        &self,
        open: &Open,
        wanted: &Assignment,
        acknowledgements: &BTreeMap<(Uuid, i32), Acknowledgements>,
    ) -> ShareFetchRequest {
        let named = Assignment::from_iter(wanted.iter().chain(acknowledgements.keys()).copied());
        let partitions = named.iter().map(|id @ &(topic_id, partition_index)| {
            let ranges = acknowledgements.get(id).into_iter().flat_map(Acknowledgements::ranges);
            let batches = ranges.map(|(first_offset, last_offset, kind)| {
                let acknowledge_types = vec![kind as i8];
                share_fetch_request::AcknowledgementBatch::default()
                    .with_first_offset(first_offset)
                    .with_last_offset(last_offset)
                    .with_acknowledge_types(acknowledge_types)
            });
            let partition = FetchPartition::default()
                .with_partition_index(partition_index)
                .with_acknowledgement_batches(batches.collect());
            (topic_id, partition)
        });
        let forgotten = open.partitions.union(&named).filter(|id| !wanted.contains(id)).copied();
        let max_records = i32::try_from(self.config.max_poll_records).unwrap_or(i32::MAX);
        let topics = by_id(partitions)
            .map(|(topic_id, partitions)| FetchTopic::default().with_topic_id(topic_id).with_partitions(partitions));
        let forgotten = by_id(forgotten).map(|(topic_id, partitions)| {
            ForgottenTopic::default().with_topic_id(topic_id).with_partitions(partitions)
        });
        ShareFetchRequest::default()
            .with_group_id(Some(self.member.group_id.clone().into()))
            .with_member_id(Some(self.member.id.clone()))
            .with_share_session_epoch(open.epoch)
            .with_max_wait_ms(millis(self.config.fetch_max_wait))
            .with_min_bytes(self.config.fetch_min_bytes)
            .with_max_bytes(self.config.fetch_max_bytes)
            .with_max_records(max_records)
            .with_batch_size(max_records)
            .with_share_acquire_mode(self.config.has_record_limit.into())
            .with_topics(topics.collect())
            .with_forgotten_topics_data(forgotten.collect())
    }

    /// Stores the acquired records. If partitions have errors, returns one, preferring a fatal error.
    fn keep_records(&self, open: &mut Open, response: ShareFetchResponse) -> Result<()> {
        let mut errors = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                if let Err(error) = Error::check(data.acknowledge_error_code, data.acknowledge_error_message.as_deref())
                {
                    self.warn_acknowledge_failed(&error);
                }
                let partition = TopicPartition::new(&self.topic, data.partition_index);
                errors.extend(error_of(&partition, &data));
                if data.error_code == codes::NONE && !data.acquired_records.is_empty() {
                    let index = data.partition_index;
                    open.acquired.insert(index, Acquired::new(topic.topic_id, partition, data, &self.config));
                }
            }
        }
        errors.into_iter().min_by_key(Error::is_retriable).map_or(Ok(()), Err)
    }

    fn warn_acknowledge_failed(&self, error: &Error) {
        let warning = format!("Acknowledging failed, so records may be delivered again: {}", error.message);
        self.client.config().warning("consumer.internals.ShareConsumeRequestManager", &warning);
    }
}

impl Open {
    fn take_acknowledgements(&mut self) -> BTreeMap<(Uuid, i32), Acknowledgements> {
        let all = std::mem::take(&mut self.acquired).into_iter();
        let all = all.map(|(index, it)| ((it.topic_id, index), it.acknowledgements));
        all.filter(|(_, it)| it.ranges().next().is_some()).collect()
    }
}

fn error_of(partition: &TopicPartition, data: &PartitionData) -> Option<Error> {
    match data.error_code {
        // This error is retriable for a producer, but fetching again would hit the same corruption.
        codes::CORRUPT_MESSAGE => {
            Some(Error::kafka(format!("Encountered corrupt message when fetching topic-partition {partition}")))
        }
        // Java's consumer retries this error, so map it to a retriable one.
        codes::UNKNOWN_SERVER_ERROR => Some(Error::of(codes::REPLICA_NOT_AVAILABLE)),
        code => Error::check(code, data.error_message.as_deref()).err(),
    }
}

fn by_id<P>(partitions: impl Iterator<Item = (Uuid, P)>) -> impl Iterator<Item = (Uuid, Vec<P>)> {
    let mut topics = BTreeMap::<Uuid, Vec<P>>::new();
    partitions.for_each(|(topic_id, entry)| topics.entry(topic_id).or_default().push(entry));
    topics.into_iter()
}
