//! Producer ids for idempotent producers, handed out from blocks that the controller allocates (KIP-730;
//! `RPCProducerIdManager`).
//!
//! Owner: the node. Invariant: an id is handed out only once in a cluster; a block is taken from the
//! controller's log before its first id is used.

use super::ControllerHandle;
use crate::limits::waits::timeout_ms;
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::{Request, Response};
use ottla_net::time;
use std::time::Duration;
use tokio::sync::Mutex;

/// The ids that are left of the present block.
#[derive(Debug)]
pub(crate) struct ProducerIds {
    broker_id: i32,
    block: Mutex<std::ops::Range<i64>>,
    timeout: Duration,
}

impl ProducerIds {
    /// Starts without a block.
    pub(crate) fn new(broker_id: i32, timeout: Duration) -> ProducerIds {
        ProducerIds { broker_id, block: Mutex::new(0..0), timeout }
    }

    /// Returns an unused id. Fails with COORDINATOR_LOAD_IN_PROGRESS, which clients retry, if the controller does not
    /// respond.
    pub(crate) async fn next(&self, controller: &ControllerHandle) -> Result<i64, KafkaError> {
        let Ok(mut block) = time::timeout(self.timeout, self.block.lock()).await else {
            return Err(KafkaError::CoordinatorLoadInProgress);
        };
        if let Some(id) = block.next() {
            return Ok(id);
        }
        let request =
            Request::AllocateProducerIds { broker_id: self.broker_id, broker_epoch: controller.broker_epoch() };
        match controller.request(request, timeout_ms(self.timeout)).await {
            Ok(Response::ProducerIds { first_producer_id, count }) => {
                *block = first_producer_id..first_producer_id + i64::from(count);
                block.next().ok_or(KafkaError::CoordinatorLoadInProgress)
            }
            Ok(_) => Err(KafkaError::UnknownServerError),
            Err(_) => Err(KafkaError::CoordinatorLoadInProgress),
        }
    }
}
