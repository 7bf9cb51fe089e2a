//! Tells the request log and the list of failed requests how a client's request or connection has ended.

use super::context::{Api, ConnectionInfo, RequestContext};
use super::faults::{Seen, Tap};
use super::reply::{Reply, errors_in};
use crate::node::Node;
use crate::node::controls::Effect;
use crate::security::authorization::{Caller, OneLine};
use crate::telemetry::failed_requests::{Failure, LOGGER, Repeated, is_routine};
use crate::telemetry::request_log::{Logged, Names, shortened};
use ottla_base::errors::KafkaError;
use ottla_metadata::acl::Principal;
use smallvec::SmallVec;

/// Stands for the API where a connection has failed, and no request.
const CONNECTION: &str = "Connection";
// These stand for the error where the client has got none of Kafka's.
const CLOSED: &str = "CONNECTION_CLOSED";
const LOGIN_FAILED: &str = "AUTHENTICATION_FAILED";
const DELAYED: &str = "DELAYED";

/// Why the node has closed a connection outside a request.
#[derive(Clone, Copy, Debug)]
pub enum Closing {
    FailedLogin,
    Other,
}

pub fn request(tap: &Tap, api: &'static Api, context: &RequestContext, reply: &Reply) {
    let node = context.node();
    if let Reply::Frame(frame) = reply {
        tap.note_errors(errors_in(api.key, context.version(), frame).codes());
    }
    let mut seen = std::mem::take(&mut *tap.0.lock());
    if seen.hit.as_ref().is_some_and(|fault| fault.effect == Effect::Disconnect) {
        // Its error has only stopped the handler.
        seen.errors.clear();
    }
    let closed = if let Reply::Close(reason) = reply { Some(*reason) } else { None };
    if let Some(failure) = failure(api, context, &seen, closed) {
        report(node, failure);
    }
    let Some(log) = &node.request_log else { return };
    log.add(Logged {
        received_ms: context.received.wall_ms,
        duration_ms: node.clock.now().mono_ms.saturating_sub(context.received.mono_ms),
        api: api.name,
        version: context.version(),
        client_id: shortened(context.client_id()),
        address: context.connection.peer,
        user: context.caller().map(|caller| shortened(caller.principal.name())),
        errors: seen.errors,
        fault: seen.hit.map(|fault| fault.id),
        names: seen.names,
        closed: closed.map(str::to_owned),
    });
}

/// Returns `None` if the request has succeeded, or has got only errors that healthy clients get.
fn failure(api: &Api, context: &RequestContext, seen: &Seen, closed: Option<&str>) -> Option<Failure> {
    let is_injected = |error| seen.hit.as_ref().is_some_and(|fault| fault.effect == Effect::Error(error));
    let errors = seen.errors.iter().filter_map(|code| KafkaError::from_code(*code));
    let errors = errors.filter(|error| is_injected(*error) || !is_routine(api.name, *error));
    let errors: Vec<_> = errors.map(KafkaError::name).collect();
    let (error, outcome) = match (errors.first(), closed, seen.hit.as_ref().map(|fault| fault.effect)) {
        (Some(first), ..) => (*first, format!("failed with {}", errors.join(", "))),
        (None, Some(_), _) => (CLOSED, "lost its connection".to_owned()),
        (None, None, Some(Effect::Delay(delay))) => (DELAYED, format!("was delayed by {} ms", delay.as_millis())),
        (None, None, _) => return None,
    };
    let fault = seen.hit.as_ref().map(|fault| format!(" (fault {})", fault.id));
    Some(Failure {
        api: api.name.to_owned(),
        error: error.to_owned(),
        reason: closed.filter(|_| fault.is_none()).map(|reason| format!("closed for this reason: {reason}")),
        kind: format!("{} {outcome}{}", api.name, fault.unwrap_or_default()),
        names: seen.names.clone(),
        client_id: shortened(context.client_id()),
        user: user_of(context.caller()),
    })
}

pub fn connection(info: &ConnectionInfo, closing: Closing, reason: &str) {
    let node = &info.node;
    if !node.is_tapped() || info.is_of_node() {
        return;
    }
    let reason = OneLine(&shortened(reason)).to_string();
    let (error, kind) = match closing {
        Closing::FailedLogin => (LOGIN_FAILED, "A login failed"),
        Closing::Other => (CLOSED, "A connection was closed"),
    };
    let failure = Failure {
        api: CONNECTION.to_owned(),
        error: error.to_owned(),
        kind: kind.to_owned(),
        user: user_of(info.caller()),
        // The port is left out: it would make each attempt a failure of its own.
        reason: Some(format!("from {}, {reason}", info.peer.ip().to_canonical())),
        ..Failure::default()
    };
    report(node, failure);
    let Some(log) = &node.request_log else { return };
    log.add(Logged {
        received_ms: node.clock.now().wall_ms,
        duration_ms: 0,
        api: CONNECTION,
        version: -1,
        client_id: String::new(),
        address: info.peer,
        user: info.caller().map(|caller| shortened(caller.principal.name())),
        errors: SmallVec::new(),
        fault: None,
        names: Names::default(),
        closed: Some(reason),
    });
}

fn user_of(caller: Option<&Caller>) -> Option<String> {
    let principal = &caller?.principal;
    (*principal != Principal::anonymous()).then(|| shortened(principal.name()))
}

fn report(node: &Node, failure: Failure) {
    tracing::debug!(target: LOGGER, "{failure}");
    if let Some(controls) = &node.controls {
        let last = node.clock.now().wall_ms;
        controls.failed.lock().add(Repeated { kind: failure.kind.clone(), what: failure, count: 1, last });
    }
}
