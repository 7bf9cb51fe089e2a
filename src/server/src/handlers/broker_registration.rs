//! BrokerRegistration (key 62), versions 0–4: a broker of another process gets a broker epoch
//! (`ControllerApis.handleBrokerRegistration`).
//!
//! Behaviour
//! - The active controller decides. A standby controller forwards a request from a Kafka broker, and rejects a request
//!   from an Ottla broker.
//! Versions
//! - 1: ZooKeeper migration, which is over. 2: log directories. 3: the previous broker epoch. 4: features whose lowest
//!   level is 0.

use super::{RequestContext, decide_for_broker, typed_api};
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::{RegisterBroker, Request, Response};
use ottla_metadata::{Endpoint, VersionRange};
use ottla_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};

typed_api!("BrokerRegistration", 0..=4, BrokerRegistrationRequest, handle; ClusterAction Cluster else broker_registration);

const TIMEOUT_MS: i32 = 10_000;

async fn handle(context: RequestContext, request: BrokerRegistrationRequest) -> BrokerRegistrationResponse {
    let listener = |l: &ottla_protocol::messages::broker_registration_request::Listener| {
        let endpoint = Endpoint { host: l.host.to_string(), port: l.port, security_protocol: l.security_protocol };
        (l.name.to_string(), endpoint)
    };
    let range = |f: &ottla_protocol::messages::broker_registration_request::Feature| {
        (f.name.to_string(), VersionRange { min: f.min_supported_version, max: f.max_supported_version })
    };
    let asked = Request::RegisterBroker(RegisterBroker {
        broker_id: request.broker_id.0,
        cluster_id: request.cluster_id.to_string(),
        incarnation_id: request.incarnation_id,
        listeners: request.listeners.iter().map(listener).collect(),
        features: request.features.iter().map(range).collect(),
        rack: request.rack.as_ref().map(|rack| rack.to_string()),
        log_dirs: request.log_dirs,
        previous_broker_epoch: (context.version() >= 3).then_some(request.previous_broker_epoch),
        same_process: false,
    });
    let mut response = BrokerRegistrationResponse::default();
    match decide_for_broker(&context, asked, TIMEOUT_MS).await {
        Ok(Response::BrokerRegistered { broker_epoch }) => response.broker_epoch = broker_epoch,
        Ok(_) => response.error_code = KafkaError::UnknownServerError.code(),
        Err(error) => {
            response.error_code = error.error.code();
            response.broker_epoch = -1;
        }
    }
    response
}
