//! ShareAcknowledge (key 79), versions 1–2, and what ShareFetch has in common with it.
//!
//! Behaviour
//! - A partition's result is returned once the share coordinator has stored its acknowledgements.
//! - The request that closes a session frees what its member still holds.
//! Versions
//! - 2: renewing locks (KIP-1222).

use super::{RequestContext, text, typed_api, with_default_message};
use crate::share::partitions::{self, Acknowledged};
use crate::testing::intercept;
use indexmap::IndexMap;
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_metadata::acl::{Operation, Resource};
use ottla_metadata::features::SHARE_VERSION;
use ottla_protocol::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_replication::share_partition::sessions::{CLOSE_EPOCH, MemberKey, PartitionId};
use ottla_replication::share_partition::{Acknowledgement, Settings, Span, are_well_formed};
use std::sync::Arc;

typed_api!(#[frequent] "ShareAcknowledge", 1..=2, ShareAcknowledgeRequest, handle; Read Group, Read Topic);

/// The acknowledgements by partition. If one is named twice, the last counts.
pub(super) type Acknowledgements = IndexMap<PartitionId, Vec<Acknowledgement>>;

async fn handle(context: RequestContext, request: ShareAcknowledgeRequest) -> ShareAcknowledgeResponse {
    let node = context.node();
    let epoch = request.share_session_epoch;
    let member = authorized_member(&context, request.group_id.as_deref(), request.member_id.as_ref())
        .and_then(|member| node.shares.sessions.lock().acknowledge(&member, epoch).map(|()| member));
    let member = match member {
        Ok(member) => member,
        Err(error) => return ShareAcknowledgeResponse::default().with_error_code(error.code()),
    };
    let mut acknowledgements = Acknowledgements::new();
    for topic in request.topics {
        for partition in topic.partitions {
            let batches = partition.acknowledgement_batches.into_iter();
            let batches = batches.map(|it| acknowledgement(it.first_offset, it.last_offset, it.acknowledge_types));
            acknowledgements.insert((topic.topic_id, partition.partition_index), batches.collect());
        }
    }
    let settings = partitions::settings(node, &member.group_id);
    let mut response = ShareAcknowledgeResponse::default().with_acquisition_lock_timeout_ms(settings.lock_ms);
    let mut topics = IndexMap::<Uuid, Vec<PartitionData>>::new();
    for (id, acknowledged) in begin(&context, &member, acknowledgements, request.is_renew_ack, &settings) {
        let ApiError { error, message } = acknowledged.decided().await.err().unwrap_or(ApiError::NONE);
        topics.entry(id.0).or_default().push(
            PartitionData::default()
                .with_partition_index(id.1)
                .with_error_code(error.code())
                .with_error_message(message.map(text))
                .with_current_leader(leader(&context, id, error, &mut response.node_endpoints)),
        );
    }
    if epoch == CLOSE_EPOCH {
        partitions::close_session(node, &member);
    }
    let topic = |(topic_id, partitions)| {
        ShareAcknowledgeTopicResponse::default().with_topic_id(topic_id).with_partitions(partitions)
    };
    response.with_responses(topics.into_iter().map(topic).collect())
}

pub(super) fn acknowledgement(first: i64, last: i64, types: Vec<i8>) -> Acknowledgement {
    Acknowledgement { offsets: Span { first, last }, types }
}

/// Authorizes the request and returns the member.
pub(super) fn authorized_member(
    context: &RequestContext,
    group_id: Option<&StrBytes>,
    member_id: Option<&StrBytes>,
) -> Result<MemberKey, KafkaError> {
    if context.node().metadata.image().feature_level(SHARE_VERSION) < 1 {
        return Err(KafkaError::UnsupportedVersion);
    }
    let group_id = group_id.ok_or(KafkaError::InvalidRequest)?;
    context.authorize(Operation::Read, Resource::Group(group_id))?;
    let member_id = member_id.filter(|id| super::share_groups::is_member_id(id));
    let member_id = member_id.ok_or(KafkaError::InvalidRequest)?;
    Ok(MemberKey { group_id: group_id.as_str().into(), member_id: member_id.as_str().into() })
}

/// Returns the name of the topic, if the partition exists and the caller may read it.
pub(super) fn readable(context: &RequestContext, (topic_id, index): PartitionId) -> Result<Arc<str>, KafkaError> {
    let image = context.node().metadata.image();
    let name = image.topic_name(topic_id).ok_or(KafkaError::UnknownTopicId)?;
    context.authorize(Operation::Read, Resource::Topic(name))?;
    image.partition(topic_id, index).map(|_| Arc::clone(name)).ok_or(KafkaError::UnknownTopicOrPartition)
}

/// Applies a member's acknowledgements to its partitions.
pub(super) fn begin(
    context: &RequestContext,
    member: &MemberKey,
    acknowledgements: Acknowledgements,
    may_renew: bool,
    settings: &Settings,
) -> Vec<(PartitionId, Acknowledged)> {
    let mut all = Vec::new();
    let mut empty = Vec::new();
    let mut is_any_taken = false;
    let rejected = |error| Acknowledged::Decided(Err(error));
    for (id, batches) in acknowledgements {
        let acknowledged = match readable(context, id) {
            Err(error @ KafkaError::UnknownTopicId) => rejected(ApiError::bare(error)),
            _ if !are_well_formed(&batches, may_renew) => rejected(ApiError::bare(KafkaError::InvalidRequest)),
            Err(error) => rejected(ApiError::bare(error)),
            Ok(_) if batches.is_empty() => {
                empty.push((id, Acknowledged::Decided(Ok(()))));
                continue;
            }
            Ok(_) => {
                is_any_taken = true;
                intercept::acknowledge(context, member, id, &batches, settings)
                    .unwrap_or_else(|| rejected(with_default_message(KafkaError::UnknownTopicOrPartition)))
            }
        };
        all.push((id, acknowledged));
    }
    // Kafka lists partitions without acknowledgements only if another partition has some.
    all.extend(empty.into_iter().filter(|_| is_any_taken));
    all
}

/// Returns the leader if `error` says that this broker is not it, and adds its endpoint.
pub(super) fn leader(
    context: &RequestContext,
    (topic_id, index): PartitionId,
    error: KafkaError,
    endpoints: &mut Vec<NodeEndpoint>,
) -> LeaderIdAndEpoch {
    if error != KafkaError::NotLeaderOrFollower {
        // Kafka leaves both fields at 0. After any error, such as a late acknowledgement, franz-go before 1.22.3 takes
        // that for a move to broker 0 and stops reading the partition.
        let unset = if error == KafkaError::None { 0 } else { -1 };
        return LeaderIdAndEpoch::default().with_leader_id(unset).with_leader_epoch(unset);
    }
    context.node().note_redirect();
    let image = context.node().metadata.latest();
    let (leader_id, leader_epoch) =
        image.partition(topic_id, index).map_or((-1, -1), |it| (it.leader, it.leader_epoch));
    if let Some(endpoint) = image.alive_broker_endpoint(leader_id, &context.connection.listener)
        && endpoints.iter().all(|known| known.node_id != leader_id)
    {
        let rack = image.broker(leader_id).and_then(|broker| broker.rack.clone()).map(text);
        endpoints.push(
            NodeEndpoint::default()
                .with_node_id(leader_id.into())
                .with_host(text(endpoint.host.clone()))
                .with_port(endpoint.port.into())
                .with_rack(rack),
        );
    }
    LeaderIdAndEpoch::default().with_leader_id(leader_id).with_leader_epoch(leader_epoch)
}
