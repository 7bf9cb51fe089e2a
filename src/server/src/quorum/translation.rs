//! Translates a broker's requests to its controller into Kafka's messages, and their responses into decisions.
//!
//! Pure functions. The versions are the newest of Kafka 4.3; only the heartbeat is older for older controllers. The handlers of these APIs in `server/handlers/` do the reverse.

use super::envelope::Body;
use crate::errors::error_of;
use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, StrBytes};
use ottla_base::errors::{ApiError, KafkaError};
use ottla_client::text;
use ottla_controller::wire::OwnFields;
use ottla_metadata::ConfigResource;
use ottla_metadata::requests::*;
use ottla_protocol::audit::audit_response;
use ottla_protocol::messages::api_versions_response::ApiVersion;
use ottla_protocol::messages::{self as m, BrokerId, TopicName};
use std::io;

/// Whether a broker sends this request on its own behalf, and needs only CLUSTER_ACTION for it.
pub(super) fn is_brokers_own(request: &Request) -> bool {
    use Request::*;
    matches!(
        request,
        RegisterBroker(_)
            | BrokerHeartbeat(_)
            | AlterPartition(_)
            | AllocateProducerIds { .. }
            | AssignReplicasToDirs(_)
    )
}

/// Encodes Kafka's request, and the values that it has no field for. Returns `None` for a request that a Kafka broker
/// never sends. `kafka_apis` has the supported APIs if the controller is Kafka.
pub(super) fn encode(
    request: &Request,
    timeout_ms: i32,
    kafka_apis: &[ApiVersion],
) -> Option<io::Result<(Body, OwnFields)>> {
    let mut own = OwnFields::default();
    let encoded = match request {
        Request::RegisterBroker(asked) => body(&registration(asked), 4),
        Request::BrokerHeartbeat(asked) => {
            own.full_log_dirs.clone_from(&asked.full_log_dirs);
            own.short_log_dirs.clone_from(&asked.short_log_dirs);
            own.log_reports.clone_from(&asked.log_reports);
            let lacks_2 = |api: &ApiVersion| api.api_key == m::ApiKey::BrokerHeartbeat as i16 && api.max_version < 2;
            match kafka_apis.iter().any(lacks_2) {
                true => body(&heartbeat(asked).with_cordoned_log_dirs(None), 1),
                false => body(&heartbeat(asked), 2),
            }
        }
        Request::AlterPartition(asked) => body(&alter_partition(asked), 3),
        Request::AllocateProducerIds { broker_id, broker_epoch } => {
            let request = m::AllocateProducerIdsRequest::default().with_broker_id(BrokerId(*broker_id));
            body(&request.with_broker_epoch(*broker_epoch), 0)
        }
        Request::AssignReplicasToDirs(asked) => {
            own.made_anew.clone_from(&asked.made_anew);
            body(&assignments(asked), 0)
        }
        Request::CreateTopics(asked) => body(&create_topics(asked).with_timeout_ms(timeout_ms), 7),
        Request::IncrementalAlterConfigs(asked) => body(&incremental_alter_configs(asked), 1),
        Request::AlterConfigs(asked) => body(&alter_configs(asked), 2),
        _ => return None,
    };
    Some(encoded.map(|body| (body, own)))
}

pub(super) fn body<R: ottla_client::Request>(request: &R, version: i16) -> io::Result<Body> {
    let mut bytes = BytesMut::new();
    request.encode(&mut bytes, version).map_err(io::Error::other)?;
    Ok(Body { api_key: R::KEY, version, bytes: bytes.freeze() })
}

/// Validates the structure of the response to `asked`, and then decodes it.
pub(super) fn read<R: Decodable>(asked: &Body, mut response: Bytes) -> io::Result<R> {
    audit_response(asked.api_key, asked.version, &response).map_err(io::Error::other)?;
    R::decode(&mut response, asked.version).map_err(io::Error::other)
}

/// Decodes the decision in the response to `request`, which was sent as `asked`.
pub(super) fn decode(
    request: &Request,
    asked: &Body,
    response: Bytes,
    response_fields: &OwnFields,
) -> io::Result<Result<Response, ApiError>> {
    let (code, decision) = match request {
        Request::RegisterBroker(_) => {
            let it: m::BrokerRegistrationResponse = read(asked, response)?;
            (it.error_code, Response::BrokerRegistered { broker_epoch: it.broker_epoch })
        }
        Request::BrokerHeartbeat(heartbeat) => {
            let m::BrokerHeartbeatResponse { error_code, is_caught_up, is_fenced, should_shut_down, .. } =
                read(asked, response)?;
            let in_controlled_shutdown = heartbeat.want_shut_down && !should_shut_down;
            let compares_logs = response_fields.compares_logs;
            let reply = BrokerHeartbeatReply {
                is_caught_up,
                is_fenced,
                in_controlled_shutdown,
                should_shut_down,
                compares_logs,
            };
            (error_code, Response::BrokerHeartbeat(reply))
        }
        Request::AlterPartition(_) => {
            let it: m::AlterPartitionResponse = read(asked, response)?;
            (it.error_code, Response::AlterPartition(altered_partitions(&it)))
        }
        Request::AllocateProducerIds { .. } => {
            let it: m::AllocateProducerIdsResponse = read(asked, response)?;
            (
                it.error_code,
                Response::ProducerIds { first_producer_id: *it.producer_id_start, count: it.producer_id_len },
            )
        }
        // Ignore per-partition errors: they only mean that the partition was deleted or moved.
        Request::AssignReplicasToDirs(_) => {
            (read::<m::AssignReplicasToDirsResponse>(asked, response)?.error_code, Response::Done)
        }
        Request::CreateTopics(_) => {
            let it: m::CreateTopicsResponse = read(asked, response)?;
            let results = it.topics.iter().map(|topic| CreatableTopicResult {
                name: topic.name.to_string(),
                topic_id: topic.topic_id,
                error: api_error(topic.error_code, &topic.error_message),
                num_partitions: topic.num_partitions,
                replication_factor: topic.replication_factor,
            });
            (not_controller(it.topics.iter().map(|topic| topic.error_code)), Response::CreateTopics(results.collect()))
        }
        // The two responses have the same fields.
        Request::IncrementalAlterConfigs(_) | Request::AlterConfigs(_) => {
            let as_incremental =
                Body { api_key: m::ApiKey::IncrementalAlterConfigs as i16, version: 1, bytes: Bytes::new() };
            let it: m::IncrementalAlterConfigsResponse = read(&as_incremental, response)?;
            let results = it.responses.iter().map(|it| {
                let resource = ConfigResource::new(it.resource_type, it.resource_name.as_str());
                (resource, api_error(it.error_code, &it.error_message))
            });
            let code = not_controller(it.responses.iter().map(|it| it.error_code));
            (code, Response::IncrementalAlterConfigs(results.collect()))
        }
        _ => return Err(io::ErrorKind::Unsupported.into()),
    };
    Ok(if code == 0 { Ok(decision) } else { Err(ApiError::bare(error_of(code))) })
}

/// Returns the code of NOT_CONTROLLER if it is among `codes`, and otherwise 0. A response without a top-level error
/// code reports NOT_CONTROLLER in each of its entries.
fn not_controller(mut codes: impl Iterator<Item = i16>) -> i16 {
    codes.find(|code| *code == KafkaError::NotController.code()).unwrap_or(0)
}

fn api_error(code: i16, message: &Option<StrBytes>) -> ApiError {
    ApiError { error: error_of(code), message: message.as_ref().map(|message| message.to_string()) }
}

fn registration(asked: &RegisterBroker) -> m::BrokerRegistrationRequest {
    use m::broker_registration_request::{Feature, Listener};
    let listeners = asked.listeners.iter().map(|(name, endpoint)| {
        let listener = Listener::default().with_name(text(name)).with_host(text(&endpoint.host));
        listener.with_port(endpoint.port).with_security_protocol(endpoint.security_protocol)
    });
    let features = asked.features.iter().map(|(name, range)| {
        let feature = Feature::default().with_name(text(name));
        feature.with_min_supported_version(range.min).with_max_supported_version(range.max)
    });
    m::BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(asked.broker_id))
        .with_cluster_id(text(&asked.cluster_id))
        .with_incarnation_id(asked.incarnation_id)
        .with_listeners(listeners.collect())
        .with_features(features.collect())
        .with_rack(asked.rack.as_deref().map(text))
        .with_log_dirs(asked.log_dirs.clone())
        .with_previous_broker_epoch(asked.previous_broker_epoch.unwrap_or(-1))
}

fn heartbeat(asked: &BrokerHeartbeat) -> m::BrokerHeartbeatRequest {
    m::BrokerHeartbeatRequest::default()
        .with_broker_id(asked.broker_id.into())
        .with_broker_epoch(asked.broker_epoch)
        .with_current_metadata_offset(asked.current_metadata_offset)
        .with_want_fence(asked.want_fence)
        .with_want_shut_down(asked.want_shut_down)
        .with_offline_log_dirs(asked.offline_log_dirs.clone())
        // A broker that has not caught up does not know its dynamic configuration, which may cordon directories.
        .with_cordoned_log_dirs(asked.cordoned_log_dirs.clone().filter(|_| !asked.want_fence))
}

fn alter_partition(asked: &AlterPartition) -> m::AlterPartitionRequest {
    use m::alter_partition_request::{BrokerState, PartitionData, TopicData};
    let member =
        |(id, epoch): &(i32, i64)| BrokerState::default().with_broker_id(BrokerId(*id)).with_broker_epoch(*epoch);
    let partition = |it: &AlterPartitionData| {
        PartitionData::default()
            .with_partition_index(it.partition)
            .with_leader_epoch(it.leader_epoch)
            .with_new_isr_with_epochs(it.new_isr.iter().map(member).collect())
            .with_leader_recovery_state(it.leader_recovery_state)
            .with_partition_epoch(it.partition_epoch)
    };
    let topics = asked.partitions.chunk_by(|a, b| a.topic_id == b.topic_id).map(|of_topic| {
        TopicData::default()
            .with_topic_id(of_topic[0].topic_id)
            .with_partitions(of_topic.iter().map(partition).collect())
    });
    let request = m::AlterPartitionRequest::default().with_broker_id(BrokerId(asked.broker_id));
    request.with_broker_epoch(asked.broker_epoch).with_topics(topics.collect())
}

fn altered_partitions(response: &m::AlterPartitionResponse) -> Vec<AlterPartitionResult> {
    let partitions = response.topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| (topic.topic_id, it)));
    let results = partitions.map(|(topic_id, it)| {
        let altered = AlteredPartition {
            leader_id: *it.leader_id,
            leader_epoch: it.leader_epoch,
            isr: it.isr.iter().map(|id| id.0).collect(),
            leader_recovery_state: it.leader_recovery_state,
            partition_epoch: it.partition_epoch,
        };
        let result = if it.error_code == 0 { Ok(altered) } else { Err(error_of(it.error_code)) };
        AlterPartitionResult { topic_id, partition: it.partition_index, result }
    });
    results.collect()
}

fn assignments(asked: &AssignReplicasToDirs) -> m::AssignReplicasToDirsRequest {
    use m::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
    let directories = asked.directories.iter().map(|(id, topics)| {
        let topics = topics.iter().map(|(topic_id, partitions)| {
            let partitions = partitions.iter().map(|index| PartitionData::default().with_partition_index(*index));
            TopicData::default().with_topic_id(*topic_id).with_partitions(partitions.collect())
        });
        DirectoryData::default().with_id(*id).with_topics(topics.collect())
    });
    let request = m::AssignReplicasToDirsRequest::default().with_broker_id(BrokerId(asked.broker_id));
    request.with_broker_epoch(asked.broker_epoch).with_directories(directories.collect())
}

fn create_topics(asked: &CreateTopics) -> m::CreateTopicsRequest {
    use m::create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
    let topics = asked.topics.iter().map(|topic| {
        let assignments = topic.assignments.iter().map(|(index, brokers)| {
            let assignment = CreatableReplicaAssignment::default().with_partition_index(*index);
            assignment.with_broker_ids(brokers.iter().copied().map(BrokerId).collect())
        });
        let configs = topic.configs.iter().map(|(name, value)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(value.as_deref().map(text))
        });
        CreatableTopic::default()
            .with_name(TopicName(text(&topic.name)))
            .with_num_partitions(topic.num_partitions)
            .with_replication_factor(topic.replication_factor)
            .with_assignments(assignments.collect())
            .with_configs(configs.collect())
    });
    m::CreateTopicsRequest::default().with_topics(topics.collect()).with_validate_only(asked.validate_only)
}

fn incremental_alter_configs(asked: &IncrementalAlterConfigs) -> m::IncrementalAlterConfigsRequest {
    use m::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let resources = asked.resources.iter().map(|(resource, ops)| {
        let configs = ops.iter().map(|op| {
            let config = AlterableConfig::default().with_name(text(&op.name)).with_config_operation(op.op as i8);
            config.with_value(op.value.as_deref().map(text))
        });
        let altered = AlterConfigsResource::default().with_resource_type(resource.resource_type);
        altered.with_resource_name(text(&resource.name)).with_configs(configs.collect())
    });
    let request = m::IncrementalAlterConfigsRequest::default().with_resources(resources.collect());
    request.with_validate_only(asked.validate_only)
}

fn alter_configs(asked: &AlterConfigs) -> m::AlterConfigsRequest {
    use m::alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let resources = asked.resources.iter().map(|(resource, values)| {
        let configs = values
            .iter()
            .map(|(name, value)| AlterableConfig::default().with_name(text(name)).with_value(Some(text(value))));
        let whole = AlterConfigsResource::default().with_configs(configs.collect());
        whole.with_resource_type(resource.resource_type).with_resource_name(text(&resource.name))
    });
    m::AlterConfigsRequest::default().with_resources(resources.collect()).with_validate_only(asked.validate_only)
}
