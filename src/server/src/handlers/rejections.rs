//! The responses to requests that fail as a whole: the client lacks the permission on the cluster that the API needs,
//! or no controller responds (Kafka's `getErrorResponse` of each request).
//!
//! As in Kafka, some have a specific message, some the default message of their code, and some none.

use super::{RequestContext, text, with_default_message};
use kafka_protocol::protocol::StrBytes;
use ottla_base::errors::ApiError;
use ottla_protocol::messages::*;
use std::collections::BTreeSet;

fn own_message(error: &ApiError) -> Option<StrBytes> {
    error.message.clone().map(text)
}

fn default_message(error: &ApiError) -> Option<StrBytes> {
    own_message(&with_default_message(error.error))
}

/// Responses that have nothing but the code, and perhaps a text.
macro_rules! plain {
    ($($name:ident: $request:ty => $response:ident $(, $text:ident)?;)*) => {$(
        #[allow(clippy::field_reassign_with_default, reason = "most of these types cannot be written out")]
        pub(crate) fn $name(_: &RequestContext, _: $request, error: ApiError) -> $response {
            let mut response = $response::default();
            response.error_code = error.error.code();
            $(response.error_message = $text(&error);)?
            response
        }
    )*};
}

plain! {
    add_raft_voter: AddRaftVoterRequest => AddRaftVoterResponse, default_message;
    allocate_producer_ids: AllocateProducerIdsRequest => AllocateProducerIdsResponse;
    alter_partition: AlterPartitionRequest => AlterPartitionResponse;
    assign_replicas_to_dirs: AssignReplicasToDirsRequest => AssignReplicasToDirsResponse;
    broker_heartbeat: BrokerHeartbeatRequest => BrokerHeartbeatResponse;
    broker_registration: BrokerRegistrationRequest => BrokerRegistrationResponse;
    controller_registration: ControllerRegistrationRequest => ControllerRegistrationResponse, default_message;
    describe_acls: DescribeAclsRequest => DescribeAclsResponse, own_message;
    describe_quorum: DescribeQuorumRequest => DescribeQuorumResponse, default_message;
    fetch_snapshot: FetchSnapshotRequest => FetchSnapshotResponse;
    list_config_resources: ListConfigResourcesRequest => ListConfigResourcesResponse;
    remove_raft_voter: RemoveRaftVoterRequest => RemoveRaftVoterResponse, default_message;
    unregister_broker: UnregisterBrokerRequest => UnregisterBrokerResponse, own_message;
    unregister_controller: UnregisterControllerRequest => UnregisterControllerResponse, own_message;
    update_features: UpdateFeaturesRequest => UpdateFeaturesResponse, own_message;
    update_raft_voter: UpdateRaftVoterRequest => UpdateRaftVoterResponse;
}

pub(crate) fn envelope(_: &RequestContext, _: EnvelopeRequest, error: ApiError) -> EnvelopeResponse {
    EnvelopeResponse::default().with_error_code(error.error.code()).with_response_data(None)
}

pub(crate) fn create_topics(request: &CreateTopicsRequest, error: &ApiError) -> CreateTopicsResponse {
    let each = create_topics_response::CreatableTopicResult::default()
        .with_error_code(error.error.code())
        .with_error_message(own_message(error));
    let topics = request.topics.iter().map(|topic| each.clone().with_name(topic.name.clone()));
    CreateTopicsResponse::default().with_topics(topics.collect())
}

pub(crate) fn delete_topics(request: DeleteTopicsRequest, code: i16) -> DeleteTopicsResponse {
    let each = delete_topics_response::DeletableTopicResult::default().with_error_code(code);
    let by_name = request.topic_names.into_iter().map(|name| each.clone().with_name(Some(name)));
    let by_state = request.topics.into_iter().map(|it| each.clone().with_name(it.name).with_topic_id(it.topic_id));
    DeleteTopicsResponse::default().with_responses(by_name.chain(by_state).collect())
}

pub(crate) fn create_partitions(request: CreatePartitionsRequest, code: i16) -> CreatePartitionsResponse {
    let each = create_partitions_response::CreatePartitionsTopicResult::default().with_error_code(code);
    let topics = request.topics.into_iter().map(|topic| each.clone().with_name(topic.name));
    CreatePartitionsResponse::default().with_results(topics.collect())
}

pub(crate) fn describe_log_dirs(
    context: &RequestContext,
    _: DescribeLogDirsRequest,
    error: ApiError,
) -> DescribeLogDirsResponse {
    DescribeLogDirsResponse::default().with_error_code(if context.version() >= 3 { error.error.code() } else { 0 })
}

pub(crate) fn describe_client_quotas(
    _: &RequestContext,
    _: DescribeClientQuotasRequest,
    error: ApiError,
) -> DescribeClientQuotasResponse {
    DescribeClientQuotasResponse::default()
        .with_error_code(error.error.code())
        .with_error_message(None)
        .with_entries(None)
}

pub(crate) fn create_acls(_: &RequestContext, request: CreateAclsRequest, error: ApiError) -> CreateAclsResponse {
    let result = create_acls_response::AclCreationResult::default()
        .with_error_code(error.error.code())
        .with_error_message(own_message(&error));
    CreateAclsResponse::default().with_results(vec![result; request.creations.len()])
}

pub(crate) fn delete_acls(_: &RequestContext, request: DeleteAclsRequest, error: ApiError) -> DeleteAclsResponse {
    let result = delete_acls_response::DeleteAclsFilterResult::default()
        .with_error_code(error.error.code())
        .with_error_message(own_message(&error));
    DeleteAclsResponse::default().with_filter_results(vec![result; request.filters.len()])
}

pub(crate) fn alter_client_quotas(
    _: &RequestContext,
    request: AlterClientQuotasRequest,
    error: ApiError,
) -> AlterClientQuotasResponse {
    use alter_client_quotas_response::{EntityData, EntryData};
    let rejected = EntryData::default().with_error_code(error.error.code()).with_error_message(default_message(&error));
    let entries = request.entries.into_iter().map(|entry| {
        let parts = entry.entity.into_iter();
        rejected.clone().with_entity(
            parts
                .map(|it| EntityData::default().with_entity_type(it.entity_type).with_entity_name(it.entity_name))
                .collect(),
        )
    });
    AlterClientQuotasResponse::default().with_entries(entries.collect())
}

pub(crate) fn describe_user_scram_credentials(
    context: &RequestContext,
    request: DescribeUserScramCredentialsRequest,
    error: ApiError,
) -> DescribeUserScramCredentialsResponse {
    use describe_user_scram_credentials_response::DescribeUserScramCredentialsResult as Each;
    let error =
        if context.connection.is_controller { ottla_base::errors::KafkaError::UnknownServerError } else { error.error };
    let each = Each::default().with_error_code(error.code()).with_error_message(None);
    let response =
        DescribeUserScramCredentialsResponse::default().with_error_code(each.error_code).with_error_message(None);
    response.with_results(vec![each; request.users.map_or(0, |users| users.len())])
}

pub(crate) fn alter_user_scram_credentials(
    _: &RequestContext,
    request: AlterUserScramCredentialsRequest,
    error: ApiError,
) -> AlterUserScramCredentialsResponse {
    use alter_user_scram_credentials_response::AlterUserScramCredentialsResult as Each;
    let users: BTreeSet<_> = request
        .deletions
        .into_iter()
        .map(|it| it.name)
        .chain(request.upsertions.into_iter().map(|it| it.name))
        .collect();
    let each = Each::default().with_error_code(error.error.code()).with_error_message(own_message(&error));
    AlterUserScramCredentialsResponse::default()
        .with_results(users.into_iter().map(|user| each.clone().with_user(user)).collect())
}

pub(crate) fn alter_replica_log_dirs(
    _: &RequestContext,
    request: AlterReplicaLogDirsRequest,
    error: ApiError,
) -> AlterReplicaLogDirsResponse {
    use alter_replica_log_dirs_response::{
        AlterReplicaLogDirPartitionResult as Partition, AlterReplicaLogDirTopicResult as Topic,
    };
    let partition = |index| Partition::default().with_partition_index(index).with_error_code(error.error.code());
    let topics = request.dirs.into_iter().flat_map(|dir| dir.topics);
    let topics = topics.map(|it| {
        Topic::default().with_topic_name(it.name).with_partitions(it.partitions.into_iter().map(partition).collect())
    });
    AlterReplicaLogDirsResponse::default().with_results(topics.collect())
}

pub(crate) fn elect_leaders(
    context: &RequestContext,
    request: ElectLeadersRequest,
    error: ApiError,
) -> ElectLeadersResponse {
    use elect_leaders_response::{PartitionResult, ReplicaElectionResult as Topic};
    let each = PartitionResult::default().with_error_code(error.error.code()).with_error_message(own_message(&error));
    let partition = |index| each.clone().with_partition_id(index);
    let topics = request.topic_partitions.into_iter().flatten();
    let topics = topics.map(|it| {
        Topic::default().with_topic(it.topic).with_partition_result(it.partitions.into_iter().map(partition).collect())
    });
    let code = if context.version() >= 1 { each.error_code } else { 0 };
    ElectLeadersResponse::default().with_error_code(code).with_replica_election_results(topics.collect())
}

pub(crate) fn alter_partition_reassignments(
    _: &RequestContext,
    request: AlterPartitionReassignmentsRequest,
    error: ApiError,
) -> AlterPartitionReassignmentsResponse {
    use alter_partition_reassignments_response::{
        ReassignablePartitionResponse as Partition, ReassignableTopicResponse as Topic,
    };
    let each = Partition::default().with_error_code(error.error.code()).with_error_message(own_message(&error));
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| each.clone().with_partition_index(it.partition_index));
        Topic::default().with_partitions(partitions.collect()).with_name(topic.name)
    });
    let response = AlterPartitionReassignmentsResponse::default().with_responses(topics.collect());
    response.with_error_code(each.error_code).with_error_message(each.error_message)
}

pub(crate) fn list_partition_reassignments(
    _: &RequestContext,
    request: ListPartitionReassignmentsRequest,
    error: ApiError,
) -> ListPartitionReassignmentsResponse {
    use list_partition_reassignments_response::{
        OngoingPartitionReassignment as Partition, OngoingTopicReassignment as Topic,
    };
    let partition = |index| Partition::default().with_partition_index(index);
    let topics = request.topics.into_iter().flatten();
    let topics = topics.map(|it| {
        Topic::default().with_name(it.name).with_partitions(it.partition_indexes.into_iter().map(partition).collect())
    });
    let response = ListPartitionReassignmentsResponse::default().with_topics(topics.collect());
    response.with_error_code(error.error.code()).with_error_message(own_message(&error))
}
