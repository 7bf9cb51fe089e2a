//! Wraps a client's request on a node with `--test-controls` or `--ui`: the wait during a reset, faults (`faults`), and
//! the request log. On other nodes no request comes here.
//!
//! Invariant: requests between brokers do not wait, are not hit, and are not logged. A broker is known by its
//! connection (`ConnectionInfo::is_of_node`), never by its client id.

use super::context::{API_VERSIONS_KEY, Api, RequestContext};
#[doc(hidden)]
pub use super::faults::FaultTarget as Met;
use super::faults::Seen;
pub use super::faults::{FaultTarget, Tap};
use super::reply::{HandlerFuture, Reply, errors_in};
use crate::node::controls::{Effect, Fault};
use crate::telemetry::request_log::{Logged, shortened};
use crate::time;
use bytes::Bytes;
use smallvec::SmallVec;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Starts a request in place of [`Api::start`].
pub fn start(api: &'static Api, mut context: RequestContext, body: Bytes) -> HandlerFuture {
    if context.connection.is_of_node() {
        return api.start(context, body);
    }
    let tap = Arc::new(Tap::default());
    context.tap = Some(Arc::clone(&tap));
    Box::pin(async move {
        let controls = context.node().controls.as_ref();
        if let Some(controls) = controls.filter(|it| it.is_held() && api.key != API_VERSIONS_KEY) {
            // Or a Produce that comes when the wait is over would overtake this one.
            context.connection.unordered.fetch_add(1, Ordering::AcqRel);
            controls.released().await;
            context.connection.unordered.fetch_sub(1, Ordering::AcqRel);
        }
        // An error needs the handler, which gives it its form.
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
        log(&tap, api, &context, &reply);
        reply
    })
}

fn log(tap: &Tap, api: &'static Api, context: &RequestContext, reply: &Reply) {
    let node = context.node();
    let Some(log) = &node.request_log else { return };
    if let Reply::Frame(frame) = reply {
        tap.note_errors(errors_in(api.key, context.version(), frame).codes());
    }
    let Seen { hit, errors, .. } = std::mem::take(&mut *tap.0.lock());
    log.add(Logged {
        received_ms: context.received.wall_ms,
        duration_ms: node.clock.now().mono_ms.saturating_sub(context.received.mono_ms),
        api: api.name,
        version: context.version(),
        client_id: shortened(context.client_id()),
        address: context.connection.peer,
        user: context.caller().map(|caller| shortened(caller.principal.name())),
        errors: if matches!(reply, Reply::Close(_)) { SmallVec::new() } else { errors },
        fault: hit.map(|fault| fault.id),
    });
}
