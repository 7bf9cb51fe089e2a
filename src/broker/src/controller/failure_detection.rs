//! Brokers whose process has ended are told to the controller at once, which need not wait for the end of their sessions then.
//!
//! Whoever had a connection to such a broker, as its follower or its leader, sees it end and knocks again. Only a refusal
//! counts: somebody is there, and nobody listens. A machine that is silent may just be out of reach.
//!
//! Runs in the task that has lost its connection.

use super::{ControllerHandle, MetadataCache};
use crate::client::connection::reach;
use crate::time;
use ottla_core::controller::requests::Request;
use std::io;
use std::time::Duration;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const REPORT_TIMEOUT_MS: i32 = 2_000;

/// Between knocks: the system closes the sockets of a process one after the other, and the one that listens need not be the first.
const PROBE_PAUSES_MS: [u64; 4] = [0, 5, 50, 250];

/// Knocks at `broker`, on the listener that brokers use among each other.
pub async fn probe_broker(broker: i32, listener: &str, metadata: &MetadataCache, controller: &ControllerHandle) {
    for pause in PROBE_PAUSES_MS {
        time::sleep(Duration::from_millis(pause)).await;
        let image = metadata.image_full();
        let Some(endpoint) = image.alive_broker_endpoint(broker, listener) else { return };
        match reach(&endpoint.host, endpoint.port, CONNECT_TIMEOUT).await {
            Err(error) if error.kind() != io::ErrorKind::TimedOut => {
                return report_refusal(broker, &error, metadata, controller).await;
            }
            _ => {}
        }
    }
}

/// A connection to `broker` could not be made.
pub async fn report_refusal(broker: i32, error: &io::Error, metadata: &MetadataCache, controller: &ControllerHandle) {
    let image = metadata.image_full();
    let Some(registration) = image.broker(broker).filter(|registration| !registration.fenced) else { return };
    if error.kind() != io::ErrorKind::ConnectionRefused {
        return;
    }
    let request = Request::FenceRefusingBroker { broker_id: broker, broker_epoch: registration.epoch };
    if let Err(error) = controller.request(request, REPORT_TIMEOUT_MS).await {
        tracing::debug!(%error, "the controller does not hear that broker {broker} is gone");
    }
}
