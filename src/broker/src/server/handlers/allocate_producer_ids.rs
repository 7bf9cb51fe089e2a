//! AllocateProducerIds (key 67), version 0: a block of producer ids for a broker of another process (KIP-730).

use super::{decide_for_broker, typed_api};
use crate::server::context::{Forwarding, RequestContext};
use ottla_base::errors::KafkaError;
use ottla_metadata::requests::{Request, Response};
use ottla_protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ProducerId};

typed_api!("AllocateProducerIds", 0..=0, AllocateProducerIdsRequest, handle, Forwarding::HandledByBroker; ClusterAction Cluster else allocate_producer_ids);

const TIMEOUT_MS: i32 = 10_000;

async fn handle(context: RequestContext, request: AllocateProducerIdsRequest) -> AllocateProducerIdsResponse {
    let asked = Request::AllocateProducerIds { broker_id: request.broker_id.0, broker_epoch: request.broker_epoch };
    let mut response = AllocateProducerIdsResponse::default();
    match decide_for_broker(&context, asked, TIMEOUT_MS).await {
        Ok(Response::ProducerIds { first_producer_id, count }) => {
            response.producer_id_start = ProducerId(first_producer_id);
            response.producer_id_len = count;
        }
        Ok(_) => response.error_code = KafkaError::UnknownServerError.code(),
        Err(error) => response.error_code = error.error.code(),
    }
    response
}
