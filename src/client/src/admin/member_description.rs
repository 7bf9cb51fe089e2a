//! Decodes the members in the responses that describe classic, consumer and share groups. Pure, so that the tools,
//! `ottla doctor`, the web UI and the test controls share it, although each sends its requests in its own way.

use crate::{Error, Result, TopicPartition};
use ottla_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use ottla_protocol::messages::{consumer_group_describe_response, share_group_describe_response};
use ottla_record::generated::consumer_protocol::ConsumerProtocolAssignment;
use std::sync::Arc;

const TOPIC_LENGTH_MAX: usize = 249;

#[derive(Clone, Debug, Default)]
pub struct MemberDescription {
    pub id: String,
    /// The `group.instance.id`, which is empty unless the member is static.
    pub instance_id: String,
    pub client_id: String,
    pub host: String,
    pub assignment: Assignment,
    pub target_assignment: Assignment,
    pub epoch: Option<i32>,
    /// Whether the member uses the KIP-848 protocol.
    pub upgraded: Option<bool>,
}

impl MemberDescription {
    /// The caller decodes the assignment, because its format depends on the group's protocol type.
    pub fn of_classic(member: &DescribedGroupMember, assignment: Assignment) -> MemberDescription {
        MemberDescription {
            id: member.member_id.to_string(),
            instance_id: member.group_instance_id.as_deref().unwrap_or_default().to_owned(),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assignment,
            ..MemberDescription::default()
        }
    }

    pub fn of_consumer(member: &consumer_group_describe_response::Member) -> MemberDescription {
        let decode = |assignment: &consumer_group_describe_response::Assignment| {
            let topics = assignment.topic_partitions.iter();
            Assignment::of(topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..])))
        };
        MemberDescription {
            id: member.member_id.to_string(),
            instance_id: member.instance_id.as_deref().unwrap_or_default().to_owned(),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assignment: decode(&member.assignment),
            target_assignment: decode(&member.target_assignment),
            epoch: Some(member.member_epoch),
            upgraded: (member.member_type != -1).then_some(member.member_type == 1),
        }
    }

    pub fn of_share(member: &share_group_describe_response::Member) -> MemberDescription {
        let topics = member.assignment.topic_partitions.iter();
        MemberDescription {
            id: member.member_id.to_string(),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            assignment: Assignment::of(topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..]))),
            epoch: Some(member.member_epoch),
            ..MemberDescription::default()
        }
    }
}

/// The partitions of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The name of each topic, with the indexes of its partitions.
    pub topics: Vec<(Arc<str>, Vec<i32>)>,
}

impl Assignment {
    pub fn of<'a>(topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> Assignment {
        Assignment { topics: topics.map(|(name, indexes)| (name.into(), indexes.to_vec())).collect() }
    }

    /// Decodes an assignment of the classic protocol's type `consumer`.
    pub fn decode(bytes: &[u8]) -> Result<Assignment> {
        if bytes.is_empty() {
            return Ok(Assignment::default());
        }
        let assignment = ConsumerProtocolAssignment::decode_versioned(bytes);
        let topics = assignment.map_err(|why| Error::malformed("an assignment", &why))?.assigned_partitions;
        // `partitions` copies the name for each partition, so its length must be bounded.
        if topics.iter().any(|topic| topic.topic.len() > TOPIC_LENGTH_MAX) {
            return Err(Error::malformed("an assignment", &"a topic's name is too long"));
        }
        Ok(Assignment::of(topics.iter().map(|topic| (&*topic.topic, &topic.partitions[..]))))
    }

    /// Returns `None` if the assignment is malformed, or has the format of another protocol type, such as Kafka
    /// Connect's.
    pub fn of_classic(group: &DescribedGroup, member: &DescribedGroupMember) -> Option<Assignment> {
        let is_consumer = group.protocol_type.as_str() == "consumer";
        is_consumer.then(|| Assignment::decode(&member.member_assignment).ok()).flatten()
    }

    /// Returns the topic and the index of each partition.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, i32)> {
        self.topics.iter().flat_map(|(name, indexes)| indexes.iter().map(move |index| (name, *index)))
    }

    pub fn partitions(&self) -> Vec<TopicPartition> {
        self.iter().map(|(name, index)| TopicPartition::new(name, index)).collect()
    }

    pub fn partition_count(&self) -> usize {
        self.iter().count()
    }

    pub fn has_topic(&self, topic: &str) -> bool {
        self.topics.iter().any(|(name, indexes)| &**name == topic && !indexes.is_empty())
    }
}
