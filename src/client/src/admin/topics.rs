//! Topics: list, describe, create, add partitions, delete.

use super::acls::Authorized;
use super::{check_all, missing_result};
use crate::call::MissingTopics;
use crate::cluster::metadata_request;
use crate::settings::millis;
use crate::{Client, Error, Properties, Result, To, text};
use kafka_protocol::messages::BrokerId;
use ottla_base::errors::codes;
use ottla_base::ids::Uuid;
use ottla_net::time::Instant;
use ottla_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use ottla_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use ottla_protocol::messages::describe_topic_partitions_response::DescribeTopicPartitionsResponsePartition;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, DescribeTopicPartitionsRequest,
};
use std::collections::{BTreeMap, BTreeSet};

/// The default page size of Java's `DescribeTopicsOptions`.
pub const PARTITIONS_PER_PAGE: i32 = 2000;

#[derive(Clone, Debug)]
pub struct TopicListing {
    pub name: String,
    pub id: Uuid,
    pub internal: bool,
}

#[derive(Clone, Debug)]
pub struct TopicDescription {
    pub name: String,
    pub id: Uuid,
    /// The partitions, sorted by index.
    pub partitions: Vec<PartitionInfo>,
}

#[derive(Clone, Debug)]
pub struct PartitionInfo {
    pub partition: i32,
    pub leader: Option<i32>,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    /// The eligible leader replicas (KIP-966). A Metadata response does not include them.
    pub elr: Option<Vec<i32>>,
    pub last_known_elr: Option<Vec<i32>>,
}

/// One result for each requested topic name.
pub type Descriptions = BTreeMap<String, Result<TopicDescription>>;

#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    pub name: String,
    /// The partition count. `None` uses the broker's default, or the size of `assignment`.
    pub partitions: Option<i32>,
    pub replication_factor: Option<i16>,
    /// The replicas of each partition. If this is empty, the controller places them.
    pub assignment: Vec<Vec<i32>>,
    pub configs: Properties,
}

#[derive(Clone, Debug)]
pub struct NewPartitions {
    pub topic: String,
    pub total: i32,
    /// The replicas of each new partition.
    pub assignment: Option<Vec<Vec<i32>>>,
}

impl Client {
    /// Lists all topics, including internal ones, in the order of the broker's response.
    pub async fn list_topics(&self) -> Result<Vec<TopicListing>> {
        let metadata = self.broker_call("listTopics", To::Any)?.metadata(None, MissingTopics::Leave).await?;
        let listings = metadata.topics.iter().filter_map(|it| {
            Some(TopicListing { name: it.name.as_ref()?.to_string(), id: it.topic_id, internal: it.is_internal })
        });
        Ok(listings.collect())
    }

    /// Describes topics with a Metadata request, which every broker supports.
    pub async fn describe_topics(&self, names: &[String]) -> Result<Descriptions> {
        let metadata = self.broker_call("describeTopics", To::Any)?.metadata(Some(names), MissingTopics::Leave).await?;
        let mut found = Descriptions::new();
        for topic in &metadata.topics {
            add(&mut found, topic.error_code, description(topic));
        }
        Ok(sort_and_fill_missing(found, names))
    }

    /// Describes all topics that the user may see, including internal ones, with their authorized operations. They are
    /// sorted by name.
    pub async fn describe_all_topics(&self) -> Result<Vec<(TopicDescription, Authorized)>> {
        let request = metadata_request(None).with_include_topic_authorized_operations(true);
        let metadata = self.broker_call("describeTopics", To::Any)?.send(&request).await?;
        self.update_brokers(&metadata);
        let mut found = Vec::new();
        for topic in metadata.topics.iter().filter(|it| it.error_code != codes::UNKNOWN_TOPIC_OR_PARTITION) {
            Error::check(topic.error_code, None)?;
            let mut described = description(topic);
            described.partitions.sort_by_cached_key(|it| it.partition);
            found.push((described, Authorized(topic.topic_authorized_operations)));
        }
        found.sort_by(|a, b| a.0.name.cmp(&b.0.name));
        Ok(found)
    }

    /// Returns the user's authorized operations on a topic, which need not exist.
    pub async fn authorized_on_topic(&self, name: &str) -> Result<Authorized> {
        let request = metadata_request(Some(&[name.to_owned()]))
            .with_allow_auto_topic_creation(false)
            .with_include_topic_authorized_operations(true);
        let metadata = self.broker_call("describeTopics", To::Any)?.versions(8..=i16::MAX).send(&request).await?;
        metadata.topics.first().map(|it| Authorized(it.topic_authorized_operations)).ok_or_else(missing_result)
    }

    /// Describes up to `count` partitions, starting at `first`. Fails with UNSUPPORTED_VERSION if the broker does not
    /// support DescribeTopicPartitions.
    pub async fn describe_partition_range(&self, name: &str, first: i32, count: i32) -> Result<TopicDescription> {
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(vec![TopicRequest::default().with_name(text(name).into())])
            .with_response_partition_limit(count)
            .with_cursor(Some(Cursor::default().with_topic_name(text(name).into()).with_partition_index(first)));
        let page = self.broker_call("describeTopicPartitions", To::Any)?.send(&request).await?;
        let topic = page.topics.first().ok_or_else(missing_result)?;
        Error::check(topic.error_code, None)?;
        let partitions = topic.partitions.iter().map(partition_info).collect();
        Ok(TopicDescription { name: name.to_owned(), id: topic.topic_id, partitions })
    }

    /// Describes topics, including eligible leader replicas if the broker supports DescribeTopicPartitions.
    pub async fn describe_topic_partitions(&self, names: &[String], partitions_per_page: i32) -> Result<Descriptions> {
        let (deadline, mut found) = (self.deadline(), Descriptions::new());
        let call = self.broker_call("describeTopicPartitions", To::Any)?.until(deadline);
        let topics =
            BTreeSet::from_iter(names).into_iter().map(|name| TopicRequest::default().with_name(text(name).into()));
        let mut request = DescribeTopicPartitionsRequest::default()
            .with_topics(topics.collect())
            .with_response_partition_limit(partitions_per_page);
        // An empty list would request all topics.
        while !request.topics.is_empty() {
            let page = match call.clone().send(&request).await {
                Err(error) if error.code == codes::UNSUPPORTED_VERSION => return self.describe_topics(names).await,
                page => page?,
            };
            for topic in &page.topics {
                let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
                let partitions = topic.partitions.iter().map(partition_info).collect();
                add(&mut found, topic.error_code, TopicDescription { name, id: topic.topic_id, partitions });
            }
            let Some(next) = page.next_cursor else { break };
            let cursor = Cursor::default().with_topic_name(next.topic_name).with_partition_index(next.partition_index);
            if request.cursor.as_ref() == Some(&cursor) || Instant::now() > deadline {
                return Err(Error::timeout("The pages of describeTopicPartitions do not end."));
            }
            request.cursor = Some(cursor);
        }
        Ok(sort_and_fill_missing(found, names))
    }

    pub async fn create_topic(&self, topic: &NewTopic) -> Result<()> {
        self.send_creation(topic, CreateTopicsRequest::default()).await
    }

    /// Returns the error that [`Client::create_topic`] would return, and creates nothing.
    pub async fn validate_topic(&self, topic: &NewTopic) -> Result<()> {
        self.send_creation(topic, CreateTopicsRequest::default().with_validate_only(true)).await
    }

    async fn send_creation(&self, topic: &NewTopic, request: CreateTopicsRequest) -> Result<()> {
        let assignments = topic.assignment.iter().zip(0..).map(|(replicas, index)| {
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(broker_ids(replicas))
        });
        let configs = topic.configs.iter();
        let configs = configs
            .map(|(key, value)| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value))));
        let creatable = CreatableTopic::default()
            .with_name(text(&topic.name).into())
            .with_num_partitions(topic.partitions.unwrap_or(-1))
            .with_replication_factor(topic.replication_factor.unwrap_or(-1))
            .with_assignments(assignments.collect())
            .with_configs(configs.collect());
        if topic.name.is_empty() {
            let message = "The given topic name '' cannot be represented in a request.";
            return Err(Error::with(codes::INVALID_TOPIC_EXCEPTION, message));
        }
        let request = request.with_topics(vec![creatable]).with_timeout_ms(self.topics_timeout_ms());
        let code = |response: &CreateTopicsResponse| response.topics.first().map_or(codes::NONE, |it| it.error_code);
        let response = self.broker_call("createTopics", To::Controller)?.send_with(&|_| request.clone(), &code).await?;
        check_all(1, response.topics.iter().map(|it| (it.error_code, &it.error_message)))
    }

    /// Adds partitions to the topics. Returns the first error, in which case other topics may still have grown.
    pub async fn create_partitions(&self, topics: &[NewPartitions]) -> Result<()> {
        let placed = |replicas: &Vec<i32>| CreatePartitionsAssignment::default().with_broker_ids(broker_ids(replicas));
        let entries = topics.iter().map(|it| {
            CreatePartitionsTopic::default()
                .with_name(text(&it.topic).into())
                .with_count(it.total)
                .with_assignments(it.assignment.as_ref().map(|partitions| partitions.iter().map(placed).collect()))
        });
        let request =
            CreatePartitionsRequest::default().with_topics(entries.collect()).with_timeout_ms(self.topics_timeout_ms());
        let code = |response: &CreatePartitionsResponse| retry_code(response.results.iter().map(|it| it.error_code));
        let response =
            self.broker_call("createPartitions", To::Controller)?.send_with(&|_| request.clone(), &code).await?;
        check_all(topics.len(), response.results.iter().map(|it| (it.error_code, &it.error_message)))
    }

    /// Deletes the topics. Returns the first error, in which case other topics may still have been deleted.
    pub async fn delete_topics(&self, names: &[String]) -> Result<()> {
        let request = |version| {
            let request = DeleteTopicsRequest::default().with_timeout_ms(self.topics_timeout_ms());
            let names = names.iter().map(|name| text(name).into());
            match version {
                ..6 => request.with_topic_names(names.collect()),
                6.. => {
                    request.with_topics(names.map(|name| DeleteTopicState::default().with_name(Some(name))).collect())
                }
            }
        };
        let code = |response: &DeleteTopicsResponse| retry_code(response.responses.iter().map(|it| it.error_code));
        let response = self.broker_call("deleteTopics", To::Controller)?.send_with(&request, &code).await?;
        check_all(names.len(), response.responses.iter().map(|it| (it.error_code, &it.error_message)))
    }

    fn topics_timeout_ms(&self) -> i32 {
        millis(self.config().request_timeout)
    }
}

/// Returns the code that decides whether a request for several topics is sent again. A quota may have admitted some of
/// them, and those must not be repeated.
fn retry_code(mut results: impl Iterator<Item = i16>) -> i16 {
    let first = results.next().unwrap_or(codes::NONE);
    if first == codes::THROTTLING_QUOTA_EXCEEDED && results.any(|code| code != first) { codes::NONE } else { first }
}

fn description(topic: &MetadataResponseTopic) -> TopicDescription {
    let partitions = topic.partitions.iter().map(|it| PartitionInfo {
        partition: it.partition_index,
        leader: Some(it.leader_id.0).filter(|id| *id >= 0),
        replicas: ids(&it.replica_nodes),
        isr: ids(&it.isr_nodes),
        elr: None,
        last_known_elr: None,
    });
    let name = topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default();
    TopicDescription { name, id: topic.topic_id, partitions: partitions.collect() }
}

fn partition_info(it: &DescribeTopicPartitionsResponsePartition) -> PartitionInfo {
    PartitionInfo {
        partition: it.partition_index,
        leader: Some(it.leader_id.0).filter(|id| *id >= 0),
        replicas: ids(&it.replica_nodes),
        isr: ids(&it.isr_nodes),
        elr: it.eligible_leader_replicas.as_deref().map(ids),
        last_known_elr: it.last_known_elr.as_deref().map(ids),
    }
}

/// Merges one page of a topic's description into `found`.
fn add(found: &mut Descriptions, code: i16, part: TopicDescription) {
    match found.get_mut(&part.name) {
        Some(Ok(known)) if code == codes::NONE => known.partitions.extend(part.partitions),
        _ => drop(found.insert(part.name.clone(), Error::check(code, None).map(|()| part))),
    }
}

fn sort_and_fill_missing(mut found: Descriptions, names: &[String]) -> Descriptions {
    for name in names {
        if let Ok(topic) = found.entry(name.clone()).or_insert_with(|| Err(missing_result())) {
            topic.partitions.sort_by_cached_key(|it| it.partition);
        }
    }
    found
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|id| id.0).collect()
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
