//! AllocateProducerIds (key 67), version 0: a block of producer ids for a broker of another process (KIP-730).

use super::{Forwarding, RequestContext, decide_for_broker, failure_of, typed_api};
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
        other => response.error_code = failure_of(other).error.code(),
    }
    response
}
