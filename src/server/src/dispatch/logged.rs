//! Records how a client's request or connection has ended. A failure is recorded once, with its cause, and goes to the
//! node's log, the list of failed requests, the web UI's request log and the diagnoses.

mod retries;

use super::{acl_codes, causes};
use crate::access::authorization::{Caller, OneLine};
use crate::request::context::{Api, ConnectionInfo, PRODUCE_KEY, RequestContext};
use crate::request::reply::{Reply, errors_in};
use crate::telemetry::failed_requests::{
    CAUSE_START, CauseText, Failure, LOGGER, RETRIABLE_MARK, is_redirection, is_routine,
};
use crate::telemetry::rejections;
use crate::telemetry::request_log::{Logged, Names, shortened};
use crate::testing::observe::Observing;
use crate::testing::state::controls::Effect;
use crate::testing::state::faults::{Seen, Tap};
use ottla_base::errors::KafkaError;
use ottla_config::strict::Leniency;
use ottla_diagnostics::Cause;
use ottla_metadata::acl::Principal;
use ottla_protocol::messages::ApiKey;
use smallvec::SmallVec;
use std::sync::Arc;
use tracing::Level;

/// The API name that is logged when a connection fails outside a request.
const CONNECTION: &str = "Connection";
// The error names that are logged when the client has received no Kafka error code.
const CLOSED: &str = "CONNECTION_CLOSED";
const LOGIN_FAILED: &str = "AUTHENTICATION_FAILED";
const DELAYED: &str = "DELAYED";

/// Why the node has closed a connection outside a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Closing<'a> {
    /// The credentials were not accepted. Each attempt is logged, for audits.
    FailedLogin,
    /// TLS or SASL failed before the credentials were checked. The string is Kafka's message, if it differs from the
    /// cause.
    FailedHandshake(Option<&'a str>),
    Other,
}

/// Runs `note` on a Produce or Fetch that has failed, and reports the request unless its tap will.
pub(crate) fn failed_request(
    api: &'static Api,
    context: &RequestContext,
    reply: &Reply,
    note: impl FnOnce(&RequestContext),
) {
    if context.tap.is_some() {
        return note(context);
    }
    if !context.connection.is_own && !context.connection.is_of_node() {
        let tap = Arc::<Tap>::default();
        let context = RequestContext { tap: Some(Arc::clone(&tap)), ..context.clone() };
        note(&context);
        request(&tap, api, &context, reply);
    }
}

pub(crate) fn request(tap: &Tap, api: &'static Api, context: &RequestContext, reply: &Reply) {
    let node = context.node();
    // Scan a Metadata response only if requests are being watched. Its handler already records topic errors, and
    // partition errors do not justify visiting every partition.
    if let Reply::Frame(frame) = reply
        && (api.key != ApiKey::Metadata as i16 || node.is_tapped())
    {
        tap.note_errors(errors_in(api.key, context.version(), frame).codes());
    }
    let mut seen = std::mem::take(&mut *tap.0.lock());
    if seen.hit.as_ref().is_some_and(|fault| fault.effect == Effect::Disconnect) {
        // The injected error only stopped the handler, and never reached the client.
        seen.errors.clear();
    }
    if let Some(observing) = Observing::of(context) {
        observing.request(api.key, &seen.names);
    }
    let closed = if let Reply::Close(reason) = reply { Some(*reason) } else { None };
    if seen.errors.is_empty() && closed.is_none() {
        retries::note_success(api, context, &seen.names);
    }
    let cause = report_failure(api, context, reply, &mut seen);
    let Some(log) = &node.testing.request_log else { return };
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
        cause,
    });
}

/// Logs and records a failed request, and returns its cause. Reports nothing if the request has succeeded, or has got
/// only errors that healthy clients get. Those that they must retry are listed until the client succeeds.
fn report_failure(api: &Api, context: &RequestContext, reply: &Reply, seen: &mut Seen) -> Option<String> {
    let node = context.node();
    let closed = if let Reply::Close(reason) = reply { Some(*reason) } else { None };
    let effect = seen.hit.as_ref().map(|fault| fault.effect);
    let is_injected = |error: &KafkaError| effect == Some(Effect::Error(*error));
    let errors = seen.errors.iter().filter_map(|code| KafkaError::from_code(*code));
    let retriable =
        (effect.is_none() && closed.is_none()).then(|| retries::retriable_cause(api, context, seen)).flatten();
    let is_retriable = retriable.is_some();
    let is_real = |error: &KafkaError| !is_injected(error) && !is_routine(api.name, *error);
    let errors: Vec<_> = errors.filter(|error| is_retriable || is_injected(error) || is_real(error)).collect();
    let rejection = errors.iter().find(|error| is_real(error) && (closed.is_some() || !is_redirection(**error)));
    let is_logged = rejection.is_some() || closed.is_some() && effect.is_none();
    if !is_logged && !node.is_tapped() {
        return None;
    }
    let names: Vec<_> = errors.iter().map(|error| error.name()).collect();
    let (error, outcome) = match (names.first(), closed, effect) {
        (Some(first), ..) => (*first, format!("failed with {}", names.join(", "))),
        (None, Some(_), _) => (CLOSED, "lost its connection".to_owned()),
        (None, None, Some(Effect::Delay(delay))) => (DELAYED, format!("was delayed by {} ms", delay.as_millis())),
        (None, None, _) => return None,
    };
    let explained = retriable.or_else(|| rejection.and_then(|_| seen.cause.take()));
    let message = rejection.filter(|_| explained.is_none());
    let message = message.and_then(|error| causes::in_response(api, context, reply, *error, &seen.names));
    // A response's message may name anything, so it cannot be filtered by a reader's permissions.
    let is_for_log_only = message.is_some() && node.security.authorization.is_some();
    let cause = explained.or(message).or_else(|| rejection.map(|error| causes::of_error(context, *error)));
    let fault = seen
        .hit
        .as_ref()
        .map(|it| if it.is_of_chaos() { " (chaos)".to_owned() } else { format!(" (fault {})", it.id) });
    let reason = closed.filter(|_| fault.is_none()).map(|reason| format!("closed for this reason: {reason}"));
    let mark = fault.unwrap_or_else(|| if is_retriable { RETRIABLE_MARK } else { "" }.to_owned());
    let failure = Failure {
        api: api.name.to_owned(),
        error: error.to_owned(),
        reason: reason.or_else(|| possible_rule(api, context, *rejection?)),
        kind: format!("{} {outcome}{mark}", api.name),
        names: seen.names.clone(),
        client_id: shortened(context.client_id()),
        user: user_of(context.caller()),
        cause: cause.as_ref().map(text_of),
    };
    let is_dropped_write = api.key == PRODUCE_KEY && closed.is_some() && rejection.is_some();
    let level = if is_dropped_write || closed.is_some_and(acl_codes::is_reason) { Level::WARN } else { Level::INFO };
    if let Some(line) = is_logged.then(|| admitted_line(&context.connection, &failure, cause.as_ref(), level)).flatten()
    {
        if is_dropped_write {
            tracing::warn!(
                target: rejections::LOGGER,
                "{line} The records were dropped, and the producer does not know. With acks=all it would get the error."
            );
        } else if level == Level::WARN {
            tracing::warn!(target: rejections::LOGGER, "{line}");
        } else {
            tracing::info!(target: rejections::LOGGER, "{line}");
        }
    }
    if let Some((observing, cause)) = Observing::of(context).zip(cause.as_ref()) {
        observing.rejected(cause, &seen.names);
    }
    tracing::debug!(target: LOGGER, "{failure}");
    let text = failure.cause.clone().filter(|_| !is_for_log_only);
    let failure = Failure { cause: text.clone(), ..failure };
    node.list_failure(failure.clone());
    if is_retriable {
        retries::await_success(api, context, &seen.names, failure);
    }
    text.map(|text| text.0)
}

/// Names the rule of `--strict` that can cause an error. The same error can also have another cause.
fn possible_rule(api: &Api, context: &RequestContext, error: KafkaError) -> Option<String> {
    let rule = match (api.name, error) {
        ("StreamsGroupHeartbeat", KafkaError::UnknownServerError) => Leniency::EarlyStreamsEndpoint,
        ("CreateTopics" | "AlterConfigs" | "IncrementalAlterConfigs", KafkaError::InvalidConfig) => {
            Leniency::ExtraTopicSettings
        }
        _ => return None,
    };
    let applies = !context.node().config.strictness().allows(rule);
    applies.then(|| format!("possibly because of the --strict rule {}", rule.name()))
}

pub(crate) fn connection(info: &ConnectionInfo, closing: Closing<'_>, cause: &Cause) {
    let node = &info.node;
    let (error, kind) = match closing {
        Closing::FailedLogin | Closing::FailedHandshake(_) => (LOGIN_FAILED, "A login failed"),
        Closing::Other => (CLOSED, "A connection was closed"),
    };
    let (address, text) = (info.peer.ip().to_canonical(), text_of(cause));
    let failure = Failure {
        api: CONNECTION.to_owned(),
        error: error.to_owned(),
        kind: kind.to_owned(),
        client_id: info.client_id.get().cloned().unwrap_or_default(),
        user: user_of(info.caller()),
        cause: Some(text.clone()),
        ..Failure::default()
    };
    let failed_authentication = |why: &str, more: &str| {
        tracing::info!(
            target: "org.apache.kafka.common.network.Selector",
            "[SocketServer listener={}, nodeId={}] Failed authentication with /{address} ({}){more}",
            info.listener,
            node.id,
            OneLine(why)
        );
    };
    match closing {
        Closing::FailedLogin => failed_authentication(&cause.to_string(), ""),
        Closing::FailedHandshake(kafkas) => match (admitted_line(info, &failure, Some(cause), Level::INFO), kafkas) {
            (Some(line), Some(kafkas)) => failed_authentication(kafkas, &format!(". {line}")),
            (Some(_), None) => failed_authentication(&text.0, ""),
            (None, _) => {}
        },
        Closing::Other => {
            if let Some(line) = admitted_line(info, &failure, Some(cause), Level::INFO) {
                tracing::info!(target: rejections::LOGGER, "{line}");
            }
        }
    }
    if let Some(observing) = Observing::of_connection(info) {
        observing.rejected(cause, &Names::default());
    }
    if !node.is_tapped() || info.is_of_node() {
        return;
    }
    // Omit the port, so that repeated attempts count as the same failure.
    let failure = Failure { reason: Some(format!("from {address}")), ..failure };
    tracing::debug!(target: LOGGER, "{failure}");
    node.list_failure(failure);
    let Some(log) = &node.testing.request_log else { return };
    log.add(Logged {
        received_ms: node.clock.now().wall_ms,
        duration_ms: 0,
        api: CONNECTION,
        version: -1,
        client_id: info.client_id.get().cloned().unwrap_or_default(),
        address: info.peer,
        user: info.caller().map(|caller| shortened(caller.principal.name())),
        errors: SmallVec::new(),
        fault: None,
        names: Names::default(),
        closed: Some(text.0),
        cause: None,
    });
}

/// Counts a failure, and returns its line for the log, unless the rate limit holds that back.
fn admitted_line(
    connection: &ConnectionInfo,
    failure: &Failure,
    cause: Option<&Cause>,
    level: Level,
) -> Option<String> {
    let address = connection.peer.ip().to_canonical();
    let place = format!("from {address} on listener {}", connection.listener);
    let reason = Some(failure.reason.as_ref().map_or_else(|| place.clone(), |reason| format!("{place}, {reason}")));
    let head = Failure { reason, cause: None, ..failure.clone() }.to_string();
    let with = |cause: Option<String>| cause.map_or_else(|| head.clone(), |text| format!("{head}{CAUSE_START}{text}"));
    let (limits, what) = (&connection.node.rejections, with(failure.cause.as_ref().map(CauseText::pattern)));
    let is_admitted = match level {
        Level::WARN => limits.admit_warning(Some(address), &failure.error, &what),
        _ => limits.admit(address, &failure.error, &what),
    };
    is_admitted.then(|| {
        let advice = cause.and_then(Cause::advice).map(|advice| format!(" {advice}")).unwrap_or_default();
        format!("{}.{advice}", with(failure.cause.clone().map(|text| text.0)))
    })
}

fn text_of(cause: &Cause) -> CauseText {
    CauseText::of(&cause.to_string())
}

fn user_of(caller: Option<&Caller>) -> Option<String> {
    let principal = &caller?.principal;
    (*principal != Principal::anonymous()).then(|| shortened(principal.name()))
}
