//! Finds out why a controller closes the connections of this node. The probes use Kafka's protocol, which Apache Kafka
//! and every Ottla release support.

use super::fetched;
use ottla_base::errors::KafkaError;
use ottla_client::connection::Connection;
use ottla_client::{Node, Session, text};
use ottla_net::time::Instant;
use ottla_protocol::messages::{ApiKey, ApiVersionsResponse, DescribeClusterRequest, FetchRequest};
use ottla_security::Credentials;
use std::time::Duration;

/// A controller without a leader answers DescribeCluster after five seconds.
const TIME_MAX: Duration = Duration::from_secs(8);
/// DescribeCluster's endpoint type.
const CONTROLLERS: i8 = 2;

pub(super) const NEEDS_CLUSTER_ACTION: &str =
    "is rejected: this node's principal needs CLUSTER_ACTION (CLUSTER_AUTHORIZATION_FAILED)";
const ONE_ID: &str = "(INCONSISTENT_CLUSTER_ID): all nodes of a cluster must be formatted with the same id";
const OTHER_PROTOCOL: &str = "is closed by the other side: it may not be a controller listener, or may use another \
                              security protocol (listener.security.protocol.map)";

/// Whether the response is from a controller of Apache Kafka. Ottla's do not have Vote.
pub fn is_kafka(versions: &ApiVersionsResponse) -> bool {
    versions.api_keys.iter().any(|api| api.api_key == ApiKey::Vote as i16)
}

/// Probes a controller that closes connections. Returns the cause, worded to complete "Connection to host:port …".
pub(super) async fn of_hang_up(host: &str, port: u16, credentials: &Credentials, cluster_id: &str) -> String {
    let connection = match Connection::open(host, port, "diagnosis", credentials, TIME_MAX).await {
        Ok(connection) => connection,
        Err(error) => return format!("could not be established: {error}"),
    };
    let node = Node::new(-1, host, port.into(), None);
    let Ok(mut session) = Session::over(node, connection, Instant::now() + TIME_MAX).await else {
        return OTHER_PROTOCOL.to_owned();
    };
    let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
    let Ok(described) = session.ask(&request, 1, TIME_MAX).await else { return OTHER_PROTOCOL.to_owned() };
    match KafkaError::from_code(described.error_code) {
        Some(KafkaError::None) if described.cluster_id.as_str() != cluster_id => {
            return format!(
                "reaches a controller with the cluster id {}, and this node has {cluster_id} {ONE_ID}",
                described.cluster_id.escape_debug()
            );
        }
        Some(KafkaError::MismatchedEndpointType) => {
            return "reaches a broker's listener, where that of a controller is needed (controller.listener.names)"
                .into();
        }
        _ => {}
    }
    // A controller returns no cluster id if it has no metadata, or if the principal does not have ALTER. But it checks
    // the cluster id of a Fetch.
    let request = FetchRequest::default().with_cluster_id(Some(text(cluster_id)));
    let fetched = fetched::fetch(&mut session.connection, &request, TIME_MAX).await;
    let cause = fetched.ok().and_then(|fetched| of_rejected_fetch(KafkaError::from_code(fetched.error)?, cluster_id));
    let of_kafka = ". It is a controller of Apache Kafka: these serve Ottla's brokers, and form no quorum with Ottla's controllers";
    let hint = if is_kafka(&session.api_versions) { of_kafka } else { "" };
    cause.unwrap_or_else(|| format!("is closed by the other side, whose log may say why{hint}"))
}

/// Returns the cause if this error from a metadata Fetch means that the two nodes cannot work together.
pub(crate) fn of_rejected_fetch(error: KafkaError, cluster_id: &str) -> Option<String> {
    match error {
        KafkaError::InconsistentClusterId => {
            Some(format!("reaches a controller whose cluster id is not this node's {cluster_id} {ONE_ID}"))
        }
        KafkaError::ClusterAuthorizationFailed => Some(NEEDS_CLUSTER_ACTION.to_owned()),
        _ => None,
    }
}
