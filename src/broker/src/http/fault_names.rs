//! The APIs and errors that a fault can have. The test controls check them, and the web UI offers them.

use crate::apis::APIS;
use ottla_base::errors::KafkaError;
use ottla_protocol::api::Listener;

const EVERY_API: &str = "*";

/// Lists the APIs that a fault may name. The SASL APIs are omitted, because they are handled before the client is
/// known.
pub(crate) fn api_names() -> Vec<&'static str> {
    let served = APIS.iter().filter(|api| api.is_served_on(Listener::Broker) && !api.name.starts_with("Sasl"));
    served.map(|api| api.name).chain([EVERY_API]).collect()
}

pub(crate) fn error_names() -> Vec<&'static str> {
    KafkaError::ALL.iter().filter(|error| !error.is_none()).map(|error| error.name()).collect()
}
