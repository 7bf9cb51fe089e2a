//! DescribeCluster (key 60), versions 0–2.
//!
//! Behaviour
//! - A broker listener describes brokers (endpoint type 1), a controller listener describes controllers (2). The other
//!   type is MISMATCHED_ENDPOINT_TYPE, anything else UNSUPPORTED_ENDPOINT_TYPE.
//! - The controller id is any broker that is alive (every broker forwards); among controllers the leader.
//! - Controllers are those that registered (metadata.version 3.7 and above), where they have this listener.
//! Versions
//! - 1: endpoint type. 2: fenced brokers on demand.

use super::{OPERATIONS_NOT_ASKED, RequestContext, any_controller, cluster_operations, text, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::Endpoint;
use ottla_metadata::acl::{Operation, Resource};
use ottla_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};

typed_api!("DescribeCluster", 0..=2, DescribeClusterRequest, handle; Describe Cluster, Alter Cluster);

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

async fn handle(context: RequestContext, request: DescribeClusterRequest) -> DescribeClusterResponse {
    let (own_type, own_name) = match context.connection.is_controller {
        true => (CONTROLLERS, "CONTROLLER"),
        false => (BROKERS, "BROKER"),
    };
    let has_registrations =
        || context.node().metadata.image().metadata_version().is_some_and(|v| v.is_controller_registration_supported());
    if own_type == CONTROLLERS && !has_registrations() {
        return rejection(
            KafkaError::UnsupportedVersion,
            "Direct-to-controller communication is not supported with the current MetadataVersion.".into(),
        );
    }
    if own_type == CONTROLLERS
        && let Err(error) = context.authorize(Operation::Alter, Resource::Cluster)
    {
        return rejection(
            error,
            crate::dispatch::missing_permission("DescribeCluster", Operation::Alter, error).message.unwrap_or_default(),
        );
    }
    let endpoint_type = if context.version() >= 1 { request.endpoint_type } else { BROKERS };
    // Version 0 does not know the newer codes.
    let coded = |error| if context.version() == 0 { KafkaError::InvalidRequest } else { error };
    let asked_name = match endpoint_type {
        BROKERS => "BROKER",
        CONTROLLERS => "CONTROLLER",
        other => {
            return rejection(coded(KafkaError::UnsupportedEndpointType), format!("Unsupported endpoint type {other}"));
        }
    };
    if endpoint_type != own_type {
        let text = format!(
            "The request was sent to an endpoint of type {own_name}, but we wanted an endpoint of type {asked_name}"
        );
        return rejection(coded(KafkaError::MismatchedEndpointType), text);
    }
    let mut response = if own_type == CONTROLLERS { controllers(&context).await } else { brokers(&context, &request) };
    response.endpoint_type = own_type;
    response.cluster_id = text(context.node().cluster_id.clone());
    response.cluster_authorized_operations =
        if request.include_cluster_authorized_operations { cluster_operations(&context) } else { OPERATIONS_NOT_ASKED };
    response
}

fn rejection(error: KafkaError, message: String) -> DescribeClusterResponse {
    DescribeClusterResponse::default()
        .with_error_code(error.code())
        .with_error_message(Some(text(message)))
        .with_controller_id(BrokerId(-1))
        .with_endpoint_type(BROKERS)
        .with_cluster_authorized_operations(OPERATIONS_NOT_ASKED)
}

fn brokers(context: &RequestContext, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let version = context.version();
    let image = context.node().metadata.image();
    let mut response = DescribeClusterResponse::default();
    response.brokers = image
        .brokers()
        .filter(|b| !b.fenced || (version >= 2 && request.include_fenced_brokers))
        .filter_map(|b| {
            let mut broker = described(b.id, b.listeners.get(&*context.connection.listener)?);
            broker.rack = b.rack.clone().map(text);
            broker.is_fenced = version >= 2 && b.fenced;
            Some(broker)
        })
        .collect();
    response.with_controller_id(any_controller(context, &image))
}

async fn controllers(context: &RequestContext) -> DescribeClusterResponse {
    let node = context.node();
    let leader_id = node.controller.describe_quorum().await.map_or(-1, |quorum| quorum.leader_id);
    let image = node.metadata.image();
    let mut response = DescribeClusterResponse::default();
    response.brokers = image
        .controllers()
        .filter_map(|c| Some(described(c.id, c.listeners.get(&*context.connection.listener)?)))
        .collect();
    let is_known = response.brokers.iter().any(|controller| controller.broker_id.0 == leader_id);
    response.with_controller_id(BrokerId(if is_known { leader_id } else { -1 }))
}

fn described(id: i32, endpoint: &Endpoint) -> DescribeClusterBroker {
    DescribeClusterBroker::default()
        .with_broker_id(BrokerId(id))
        .with_host(text(endpoint.host.clone()))
        .with_port(i32::from(endpoint.port))
}
