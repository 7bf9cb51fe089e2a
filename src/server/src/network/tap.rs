//! Wraps a client's request: the waits for the declared topics and during a reset, faults (`faults`), and the logs of
//! requests (`logged`). Produces and Fetches come here only on a node that [is tapped](crate::node::Node::is_tapped) or
//! is starting. Elsewhere they report their own failures, and cost nothing when they succeed.
//!
//! Invariant: requests between brokers do not wait, get no injected faults, and are not logged. A broker is known by
//! its connection (`ConnectionInfo::is_of_node`), never by its client id.

use crate::dispatch::logged;
use crate::request::context::{API_VERSIONS_KEY, Api, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use crate::testing::state::controls::{Effect, Fault};
pub(crate) use crate::testing::state::faults::Tap;
use bytes::Bytes;
use ottla_net::time;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Starts a request in place of [`Api::start`].
pub(crate) fn start(api: &'static Api, mut context: RequestContext, body: Bytes) -> HandlerFuture {
    if context.connection.is_of_node() {
        return api.start(context, body);
    }
    let tap = Arc::new(Tap::default());
    context.tap = Some(Arc::clone(&tap));
    Box::pin(async move {
        if context.node().testing.seeding.is_pending() && api.key != API_VERSIONS_KEY {
            context.connection.unordered.fetch_add(1, Ordering::AcqRel);
            context.node().testing.seeding.finished().await;
            context.connection.unordered.fetch_sub(1, Ordering::AcqRel);
        }
        let controls = context.node().testing.controls.as_ref();
        if let Some(controls) = controls.filter(|it| it.is_held() && api.key != API_VERSIONS_KEY) {
            // Otherwise a Produce that arrives just after the wait could overtake this one.
            context.connection.unordered.fetch_add(1, Ordering::AcqRel);
            controls.released().await;
            context.connection.unordered.fetch_sub(1, Ordering::AcqRel);
        }
        // An injected error needs the handler, which builds the API's error response.
        let needs_no_handler = |fault: &Fault| !matches!(fault.effect, Effect::Error(_));
        let reply = match tap.effect(context.node(), &context.header, context.connection.peer, needs_no_handler) {
            Some(Effect::Disconnect) => Reply::Nothing,
            _ => api.start(context.clone(), body).await,
        };
        let effect = tap.0.lock().hit.as_ref().map(|fault| fault.effect);
        let reply = match effect {
            Some(Effect::Disconnect | Effect::LoseReply) => Reply::Close("a fault of the test controls"),
            Some(Effect::Delay(delay)) => {
                time::sleep(delay).await;
                reply
            }
            Some(Effect::Error(_)) | None => reply,
        };
        if controls.is_some() {
            tap.attribute_race();
        }
        logged::request(&tap, api, &context, &reply);
        reply
    })
}
