//! The time that requests take: for quotas, if any is configured (`request_percentage`), and for the metrics
//! ([`Counted`]), which also get the errors of each response.
//!
//! As in Kafka, the response is sent first, with its throttle time. The connection is then muted for that time (see
//! [`super::connection`]).

use crate::request::context::{Api, ConnectionInfo, FETCH_KEY, RequestContext, Spent};
use crate::request::output::Part;
use crate::request::reply::{Reply, errors_in, set_throttle_time};
use ottla_protocol::api::PEER;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A request whose processing time is measured for a request quota.
#[derive(Debug)]
pub(crate) struct Timed {
    context: RequestContext,
    spent: Arc<Spent>,
}

impl Timed {
    /// Starts timing a request. Returns `None` if no request quota is configured.
    pub(crate) fn of(context: &RequestContext) -> Option<Box<Timed>> {
        let spent = context.spent.as_ref()?;
        Some(Box::new(Timed { context: context.clone(), spent: Arc::clone(spent) }))
    }

    /// Runs a part of the request, and adds its duration if the request is timed.
    pub(crate) fn measure<R>(timed: &mut Option<Box<Timed>>, f: impl FnOnce() -> R) -> R {
        match timed {
            None => f(),
            Some(timed) => timed.spent.measure(f),
        }
    }

    /// Charges the request to its quota, and writes the throttle time into `reply`.
    pub(crate) fn settle(self, reply: &mut Reply) {
        // With acks=0 there is no response to carry the throttle time.
        if matches!(reply, Reply::Nothing | Reply::Close(_)) {
            return;
        }
        let throttle_ms = self.spent.settle(&self.context);
        if throttle_ms <= 0 {
            return;
        }
        self.context.throttle(throttle_ms);
        let head = match reply {
            Reply::Frame(frame) => Some(frame),
            Reply::Parts(parts) => parts.iter_mut().find_map(|part| match part {
                Part::Bytes(bytes) => Some(bytes),
                Part::FileRange { .. } => None,
            }),
            Reply::Nothing | Reply::Close(_) => None,
        };
        if let Some(frame) = head {
            set_throttle_time(frame, &self.context.header, throttle_ms);
        }
    }
}

/// A request that will be counted in the node's metrics when its response is ready.
#[derive(Debug)]
pub(crate) struct Counted {
    api: &'static Api,
    version: i16,
    received_ms: u64,
}

impl Counted {
    /// Starts tracking a request. Returns `None` if the metrics are not exposed.
    pub(crate) fn of(context: &RequestContext, api: &'static Api) -> Option<Counted> {
        let is_shown = context.node().metrics.is_shown;
        is_shown.then(|| Counted { api, version: context.version(), received_ms: context.received.mono_ms })
    }

    pub(crate) fn on_response(self, connection: &ConnectionInfo, reply: &Reply) {
        let node = &connection.node;
        let ms = self.received_ms..node.clock.now().mono_ms;
        node.metrics.on_response(self.api.name, self.version, ms.clone());
        if self.api.key == FETCH_KEY {
            let follows = connection.is_controller || connection.follower.load(Ordering::Relaxed) >= 0;
            node.metrics.on_response(if follows { "FetchFollower" } else { "FetchConsumer" }, self.version, ms);
        }
        // Responses in parts have records, and their handlers count their errors.
        if let Reply::Frame(frame) = reply
            && self.api.key != PEER
        {
            node.metrics.count_errors(self.api.name, || errors_in(self.api.key, self.version, frame));
        }
    }
}
