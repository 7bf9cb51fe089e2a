//! BrokerHeartbeat (key 63), versions 0–2: a broker of another process is alive (`ControllerApis.handleBrokerHeartBeatRequest`).
//!
//! Versions
//! - 1: directories that have failed. 2: directories that take no new replicas.

use super::{RequestContext, decide_for_broker, failure_of, typed_api};
use ottla_metadata::requests::{BrokerHeartbeat, Request, Response};
use ottla_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

typed_api!("BrokerHeartbeat", 0..=2, BrokerHeartbeatRequest, handle; ClusterAction Cluster else broker_heartbeat);

/// The timeout is short, because a broker sends its next heartbeat after two seconds.
const TIMEOUT_MS: i32 = 4_000;

async fn handle(context: RequestContext, request: BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
    let asked = Request::BrokerHeartbeat(BrokerHeartbeat {
        broker_id: request.broker_id.0,
        broker_epoch: request.broker_epoch,
        current_metadata_offset: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
        offline_log_dirs: request.offline_log_dirs,
        full_log_dirs: context.own.as_ref().map(|own| own.asked.full_log_dirs.clone()).unwrap_or_default(),
        short_log_dirs: context.own.as_ref().map(|own| own.asked.short_log_dirs.clone()).unwrap_or_default(),
        cordoned_log_dirs: request.cordoned_log_dirs,
        log_reports: context.own.as_ref().and_then(|own| own.asked.log_reports.clone()),
    });
    let mut response = BrokerHeartbeatResponse::default();
    match decide_for_broker(&context, asked, TIMEOUT_MS).await {
        Ok(Response::BrokerHeartbeat(reply)) => {
            response.is_caught_up = reply.is_caught_up;
            context.own.iter().for_each(|own| own.returned.lock().compares_logs = reply.compares_logs);
            response.is_fenced = reply.is_fenced;
            response.should_shut_down = reply.should_shut_down;
        }
        other => response.error_code = failure_of(other).error.code(),
    }
    response
}
