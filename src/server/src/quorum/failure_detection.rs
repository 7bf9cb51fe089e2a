//! Reports a broker whose process has ended to the controller, which then fences it without waiting for its session to
//! expire. Kafka's controllers are not told: they have no such request.
//!
//! A follower or leader of such a broker sees its connection end, and connects again. Only a refused connection counts:
//! the machine is reachable, and nothing listens. A silent machine may just be unreachable.
//!
//! Runs in the task that has lost its connection.

use super::{ControllerHandle, MetadataCache};
use ottla_client::connection::reach;
use ottla_metadata::registration::BrokerRegistration;
use ottla_metadata::requests::Request;
use ottla_net::time;
use std::io;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const REPORT_TIMEOUT_MS: i32 = 2_000;

/// The pause before each probe. The system closes the sockets of a process in turn, so the listener may accept for a
/// moment longer.
const PROBE_PAUSES_MS: [u64; 4] = [0, 5, 50, 250];

/// Tries to connect to `broker` on the inter-broker `listener`, and reports it if the connection is refused.
pub(crate) async fn probe_broker(broker: i32, listener: &str, metadata: &MetadataCache, controller: &ControllerHandle) {
    for pause in PROBE_PAUSES_MS {
        time::sleep(Duration::from_millis(pause)).await;
        let image = metadata.image_full();
        let Some(registration) = image.broker(broker).filter(|registration| !registration.fenced) else { return };
        let Some(endpoint) = registration.listeners.get(listener) else { return };
        match reach(&endpoint.host, endpoint.port, CONNECT_TIMEOUT).await {
            Err(error) if error.kind() != io::ErrorKind::TimedOut => {
                return report_refusal(registration, &error, controller).await;
            }
            _ => {}
        }
    }
}

/// Reports a broker to the controller, if `error` says that it refused a connection. `dialed` must be the registration
/// that the address came from, because the broker may have restarted since.
pub(crate) async fn report_refusal(dialed: &BrokerRegistration, error: &io::Error, controller: &ControllerHandle) {
    if dialed.fenced || error.kind() != io::ErrorKind::ConnectionRefused {
        return;
    }
    let broker = dialed.id;
    let request = Request::FenceRefusingBroker { broker_id: broker, broker_epoch: dialed.epoch };
    if let Err(error) = controller.request(request, REPORT_TIMEOUT_MS).await {
        tracing::debug!(%error, "the controller does not hear that broker {broker} is gone");
    }
}
