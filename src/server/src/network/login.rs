//! SASL on one connection: which frames are part of a login, and whether the others may be served (`SaslServerAuthenticator`).
//!
//! Owner: the connection's task.
//!
//! Invariants
//! - No request is served during authentication or re-authentication, except for one initial ApiVersions.
//! - A connection keeps its principal and its mechanism. After its session's end it can only log in again (KIP-368).
//! - Every frame of a login is checked against the listener's current settings, so revoked credentials renew no session.
//! - A failure ends the connection. There is no second try on it.

use crate::access::authorization::Caller;
use crate::request::context::{API_VERSIONS_KEY, ConnectionInfo, RequestContext};
use crate::request::reply::{HandlerFuture, Reply};
use crate::telemetry::metrics::Authentication;
use bytes::{BufMut, Bytes};
use kafka_protocol::protocol::{Message, Request, StrBytes};
use ottla_base::errors::KafkaError;
use ottla_diagnostics::Spoken;
use ottla_metadata::acl::Principal;
use ottla_net::time::{self, Instant};
use ottla_protocol::header::parse_header;
use ottla_protocol::messages::find_coordinator_response::Coordinator;
use ottla_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, BrokerId, FindCoordinatorRequest, FindCoordinatorResponse,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use ottla_protocol::repair;
use ottla_security::sasl::{self, Exchange, Identity, Inquiry, LoginFailure, Mechanism, Step};
use std::sync::Arc;
use std::time::Duration;

/// The least time between two logins on one connection, as in Kafka.
const REPEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// About thirty years. This caps a token lifetime that would overflow the clock.
const SESSION_MS_MAX: u64 = 1 << 40;
/// How long a handshake waits for the keytab to be checked. After that the login continues with the keys that are
/// known.
const KEYTAB_WAIT_MAX: Duration = Duration::from_secs(1);
/// Enough memory for tagged fields, and for a few keys of FindCoordinator.
const DECODED_BYTES_MAX: usize = 16 * 1024;

#[derive(Debug)]
pub(super) enum Taken {
    /// The frame is an ordinary request.
    Request,
    Respond(Reply),
    Awaited(AwaitedReply),
    /// The connection ends, after the listener's delay and with this response.
    Failure(Reply, String),
    /// As a failure, but the client is configured for another kind of listener.
    WrongProtocol(Reply, Spoken, String),
    /// An identity provider is being asked. When it has responded, [`Login::resume`] deals with the frame.
    Later(Inquiry),
    /// The connection ends at once.
    Expired,
}

pub(super) struct AwaitedReply(pub HandlerFuture);

impl std::fmt::Debug for AwaitedReply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AwaitedReply")
    }
}

/// A login that has failed.
struct Failure {
    returned: Returned,
    for_log: String,
}

/// What the client receives before its connection is closed. The client retries unless this is an error.
enum Returned {
    Error(String),
    Nothing,
    Success,
}

impl From<String> for Failure {
    fn from(message: String) -> Failure {
        Failure { for_log: message.clone(), returned: Returned::Error(message) }
    }
}

#[derive(Debug)]
pub(crate) struct Login {
    /// The listener's settings at the last handshake.
    server: Arc<sasl::Server>,
    stage: Stage,
    /// The mechanism of the last successful login.
    mechanism: Option<&'static str>,
    session_end: Option<Instant>,
    repeated: Option<Instant>,
    /// The frame that waits for an identity provider.
    postponed: Option<Bytes>,
}

#[derive(Debug)]
enum Stage {
    Handshake {
        may_ask_versions: bool,
    },
    /// After a handshake of version 0 the messages come bare, without a request around them.
    Messages {
        exchange: Exchange,
        are_bare: bool,
    },
    Done,
}

const UNEXPECTED: &str = "Unexpected Kafka request during SASL authentication";

fn unexpected() -> Taken {
    Taken::Failure(Reply::Nothing, UNEXPECTED.into())
}

/// Returns the listener's current SASL settings, or `None` if it no longer accepts logins.
fn current_server(info: &ConnectionInfo) -> Option<Arc<sasl::Server>> {
    info.node.security.of_listener(&info.listener)?.sasl.clone()
}

/// Closes the connection without an error, which clients treat as fatal. They then log in on a new connection.
fn reconfigured() -> Taken {
    Taken::Failure(Reply::Nothing, "The listener was closed, or its SASL settings changed during the login".into())
}

/// Returns ILLEGAL_SASL_STATE for a request during authentication. Kafka does so for every API. Ottla decodes only the
/// APIs that clients begin with for an unauthenticated peer.
fn out_of_turn(frame: &Bytes, info: &Arc<ConnectionInfo>) -> Option<Reply> {
    let error_code = KafkaError::IllegalSaslState.code();
    if let Some((context, _)) = request::<ApiVersionsRequest>(frame, info) {
        return Some(context.reply(&ApiVersionsResponse::default().with_error_code(error_code)));
    }
    if let Some((context, _)) = request::<SaslHandshakeRequest>(frame, info) {
        return Some(context.reply(&SaslHandshakeResponse::default().with_error_code(error_code)));
    }
    let (context, asked) = request::<FindCoordinatorRequest>(frame, info)?;
    let nobody = BrokerId(-1);
    let response = FindCoordinatorResponse::default();
    let message = Some(StrBytes::from_static_str("Request is not valid given the current SASL state."));
    let rejected = |key| {
        let coordinator = Coordinator::default().with_key(key).with_node_id(nobody).with_port(-1);
        coordinator.with_error_code(error_code).with_error_message(message.clone())
    };
    Some(context.reply(&match context.version() {
        ..4 => response.with_node_id(nobody).with_port(-1).with_error_code(error_code).with_error_message(message),
        _ => response.with_coordinators(asked.coordinator_keys.into_iter().map(rejected).collect()),
    }))
}

/// Decodes the frame, if it is a request of type `R`.
fn request<R: Request>(frame: &Bytes, info: &Arc<ConnectionInfo>) -> Option<(RequestContext, R)> {
    let (header, body_at) = parse_header(frame).ok()?;
    let version = header.api_version;
    let is_known =
        header.api_key == R::KEY && (<R as Message>::VERSIONS.min..=<R as Message>::VERSIONS.max).contains(&version);
    let audited = is_known.then(|| repair::audit(header.api_key, version, frame.slice(body_at..)))?;
    let mut body = audited.ok().filter(|body| body.decoded_bytes <= frame.len() + DECODED_BYTES_MAX)?.repaired();
    Some((RequestContext::new(info, header, frame.len()), R::decode(&mut body, version).ok()?))
}

/// Extracts the SASL message from a frame.
fn message_of(frame: &Bytes, is_bare: bool, info: &Arc<ConnectionInfo>) -> Option<Bytes> {
    if is_bare { Some(frame.clone()) } else { Some(request::<SaslAuthenticateRequest>(frame, info)?.1.auth_bytes) }
}

impl Login {
    pub(crate) fn new(server: Arc<sasl::Server>) -> Login {
        Login {
            server,
            stage: Stage::Handshake { may_ask_versions: true },
            mechanism: None,
            session_end: None,
            repeated: None,
            postponed: None,
        }
    }

    /// Returns the frame size limit, if the authentication state makes it lower than usual.
    pub(crate) fn frame_bytes_max(&self) -> Option<usize> {
        (!matches!(self.stage, Stage::Done)).then_some(self.server.frame_bytes_max)
    }

    pub(crate) fn take(&mut self, frame: &Bytes, info: &Arc<ConnectionInfo>) -> Taken {
        let is_of = |key: i16| frame.starts_with(&key.to_be_bytes());
        if self.postponed.is_some() {
            return unexpected();
        }
        if let Stage::Messages { exchange, are_bare } = &mut self.stage {
            // A client can wait for minutes after its handshake.
            if !current_server(info).is_some_and(|server| server.adopt(exchange)) {
                return reconfigured();
            }
            if exchange.may_inquire()
                && let Some(message) = message_of(frame, *are_bare, info)
                && let Some(inquiry) = exchange.inquire(&message)
            {
                // Copy the frame, so that it does not pin the connection's buffer.
                self.postponed = Some(Bytes::copy_from_slice(frame));
                return Taken::Later(inquiry);
            }
        }
        match &mut self.stage {
            Stage::Done => {
                let Some(end) = self.session_end else { return Taken::Request };
                let now = Instant::now();
                if is_of(SaslHandshakeRequest::KEY)
                    && self.repeated.is_none_or(|last| last + REPEAT_INTERVAL_MIN <= now)
                {
                    self.repeated = Some(now);
                    return self.handshake(frame, info);
                }
                if now < end { Taken::Request } else { Taken::Expired }
            }
            Stage::Handshake { may_ask_versions } if *may_ask_versions && is_of(API_VERSIONS_KEY) => {
                // A client that used too new a version asks again.
                *may_ask_versions = parse_header(frame)
                    .is_ok_and(|(header, _)| header.api_version > crate::handlers::api_versions::API.max);
                Taken::Request
            }
            Stage::Handshake { .. } => self.handshake(frame, info),
            Stage::Messages { are_bare: true, exchange } => {
                // Java's GSSAPI sends no final response, whereas the other mechanisms send an empty one.
                let ends_silently = exchange.mechanism() == Mechanism::Gssapi.name();
                match self.step(frame, info) {
                    Ok(_) if ends_silently && matches!(self.stage, Stage::Done) => Taken::Respond(Reply::Nothing),
                    Ok((output, _)) => {
                        let mut sized = Vec::with_capacity(4 + output.len());
                        sized.put_u32(output.len() as u32);
                        sized.extend(output);
                        Taken::Respond(Reply::Frame(sized.into()))
                    }
                    Err(Failure { for_log, .. }) => Taken::Failure(Reply::Nothing, for_log),
                }
            }
            Stage::Messages { .. } => {
                let Some((context, asked)) = request::<SaslAuthenticateRequest>(frame, info) else {
                    return out_of_turn(frame, info)
                        .map_or_else(unexpected, |reply| Taken::Failure(reply, UNEXPECTED.into()));
                };
                let response = SaslAuthenticateResponse::default();
                match self.step(&asked.auth_bytes, info) {
                    Ok((output, ms)) => Taken::Respond(
                        context.reply(&response.with_auth_bytes(output.into()).with_session_lifetime_ms(ms)),
                    ),
                    Err(Failure { returned: Returned::Nothing, for_log }) => Taken::Failure(Reply::Nothing, for_log),
                    Err(Failure { returned: Returned::Success, for_log }) => {
                        Taken::Failure(context.reply(&response), for_log)
                    }
                    Err(Failure { returned: Returned::Error(message), for_log }) => {
                        let response = response.with_error_code(KafkaError::SaslAuthenticationFailed.code());
                        let response = response.with_error_message(Some(StrBytes::from_string(message)));
                        Taken::Failure(context.reply(&response), for_log)
                    }
                }
            }
        }
    }

    /// Handles the postponed frame, if any. The request to the identity provider must have finished.
    pub(crate) fn resume(&mut self, info: &Arc<ConnectionInfo>) -> Option<Taken> {
        let frame = self.postponed.take()?;
        Some(self.take(&frame, info))
    }

    fn handshake(&mut self, frame: &Bytes, info: &Arc<ConnectionInfo>) -> Taken {
        let Some((context, asked)) = request::<SaslHandshakeRequest>(frame, info) else {
            let is_request = self.mechanism.is_none() && parse_header(frame).is_ok();
            return if is_request {
                Taken::WrongProtocol(Reply::Nothing, Spoken::NoLogin, UNEXPECTED.into())
            } else {
                unexpected()
            };
        };
        let Some(server) = current_server(info) else { return reconfigured() };
        self.server = server;
        let response = SaslHandshakeResponse::default()
            .with_mechanisms(self.server.mechanisms().map(StrBytes::from_static_str).collect());
        let Some(exchange) = self.server.begin(&asked.mechanism) else {
            let name: String = asked.mechanism.chars().take(64).collect();
            let response = response.with_error_code(KafkaError::UnsupportedSaslMechanism.code());
            let why = format!("Unsupported SASL mechanism {name}");
            return Taken::WrongProtocol(context.reply(&response), Spoken::OtherMechanism, why);
        };
        let (reply, refreshed) = (context.reply(&response), exchange.refresh_keys());
        self.stage = Stage::Messages { exchange, are_bare: context.version() == 0 };
        let Some(refreshed) = refreshed else { return Taken::Respond(reply) };
        Taken::Awaited(AwaitedReply(Box::pin(async move {
            let _ = time::timeout(KEYTAB_WAIT_MAX, refreshed).await;
            reply
        })))
    }

    /// Returns the response to a SASL message and, after the last one, the session's lifetime. 0 means no expiry.
    fn step(&mut self, message: &[u8], info: &ConnectionInfo) -> Result<(Vec<u8>, i64), Failure> {
        let Stage::Messages { exchange, .. } = &mut self.stage else { return Err("No handshake".to_owned().into()) };
        let mechanism = exchange.mechanism();
        let wall_ms = info.node.clock.now().wall_ms;
        if let Some(before) = self.mechanism.filter(|before| *before != mechanism) {
            return Err(format!(
                "SASL mechanism '{mechanism}' requested by client is not supported for re-authentication of mechanism '{before}'"
            ).into());
        }
        let stepped = exchange.step(message, &info.node.security.accounts.at(wall_ms), wall_ms);
        let (response, identity) = match stepped {
            Ok(Step::Challenge(challenge)) => {
                if let Some(why) = exchange.why_token_is_invalid() {
                    info.node.rejections.warn_of_token(info.peer.ip(), why);
                }
                return Ok((challenge, 0));
            }
            Ok(Step::Done(response, identity)) => (response, identity),
            Err(rejection) => return Err(self.failure(rejection, mechanism)),
        };
        let session_ms = exchange.session_ms(&identity, wall_ms);
        let Identity { user, has_delegation_token, .. } = identity;
        let known = info.admit(Caller {
            principal: Principal::user(&user),
            address: info.peer.ip().to_canonical(),
            has_delegation_token,
        });
        if known.principal.name() != user || known.has_delegation_token != has_delegation_token {
            return Err(format!(
                "Cannot change principals during re-authentication from User.{}: User.{user}",
                known.principal.name()
            )
            .into());
        }
        self.session_end =
            session_ms.map(|ms| Instant::now() + Duration::from_millis(ms.unsigned_abs().min(SESSION_MS_MAX)));
        self.stage = Stage::Done;
        let is_first = self.mechanism.replace(mechanism).is_none();
        let outcome = if is_first { Authentication::Successful } else { Authentication::SuccessfulAgain };
        info.node.metrics.count_authentication(&info.listener, outcome);
        Ok((response, session_ms.unwrap_or(0)))
    }

    fn failure(&self, rejection: LoginFailure, mechanism: &str) -> Failure {
        let is_first = self.mechanism.is_none();
        let during = if is_first { "authentication" } else { "re-authentication" };
        let invalid =
            format!("Authentication failed during {during} due to invalid credentials with SASL mechanism {mechanism}");
        match rejection {
            LoginFailure::Reported(why) => why.into(),
            LoginFailure::InvalidCredentials => invalid.into(),
            LoginFailure::Logged(cause) => {
                Failure { for_log: format!("{invalid}: {cause}"), returned: Returned::Error(invalid) }
            }
            // Kafka asks for the user's name only when the first request comes, and then closes the connection.
            LoginFailure::NoUser(for_log) if is_first => Failure { returned: Returned::Success, for_log },
            LoginFailure::NoUser(for_log) | LoginFailure::Retriable(for_log) => {
                Failure { returned: Returned::Nothing, for_log }
            }
        }
    }
}
