//! SASL authentication (SaslHandshake and SaslAuthenticate), and re-authentication before a session expires (KIP-368).

use crate::connection::Connection;
use crate::session::{decode, encode};
use crate::{Error, Request, Result, text};
use ottla_base::clock::{Clock, SystemClock};
use ottla_base::errors::codes;
use ottla_net::time::Instant;
use ottla_protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ottla_security::sasl;
use std::time::Duration;

/// Kafka has supported this version since 1.0.
const HANDSHAKE_VERSION: i16 = 1;
/// Kafka has supported this version since 2.2. It adds the lifetime of the session.
const AUTHENTICATE_VERSION: i16 = 1;
const RESPONSE_BYTES_MAX: usize = 512 * 1024;
const TOKEN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const OUTDATED_TICKET: &str = "A Kerberos ticket was rejected, and is being replaced.";
const TOO_MANY_LOGINS: &str = "Amazon MSK limits the rate of new connections.";
const SESSION_ENDED: &str = "Amazon MSK did not extend the session, so a new connection is needed.";

/// What is known about the other side before a login.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Peer {
    /// Any broker, which has to be asked for its versions first.
    Unknown,
    /// Ottla, or Kafka 2.2 or later.
    Recent,
    /// The broker has given this connection a session that is about to expire.
    Authenticated,
}

/// Authenticates, and returns when to re-authenticate if the session expires.
pub(crate) async fn log_in(
    connection: &mut Connection,
    sasl: &sasl::Client,
    host: &str,
    peer: Peer,
) -> Result<Option<Instant>> {
    // Poll instead of blocking, so that a cancelled login leaves no thread waiting for a token or a ticket.
    let mut attempt = loop {
        match sasl.begin_at(host, SystemClock::new().now().wall_ms) {
            Some(attempt) => break attempt,
            None => ottla_net::time::sleep(TOKEN_POLL_INTERVAL).await,
        }
    };
    let version = if peer == Peer::Unknown { negotiate(connection).await? } else { AUTHENTICATE_VERSION };
    let mechanism = sasl.mechanism();
    let handshake = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
    let response = round_trip(connection, &handshake, HANDSHAKE_VERSION).await?;
    if response.error_code != codes::NONE {
        let enabled = response.mechanisms.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
        let why = match response.error_code {
            codes::ILLEGAL_SASL_STATE => format!("Unexpected handshake request with client mechanism {mechanism}"),
            _ => format!("Client SASL mechanism '{mechanism}' not enabled in the server"),
        };
        return Err(Error::with(response.error_code, format!("{why}, enabled mechanisms are [{enabled}]")));
    }
    let (mut challenge, mut reauthenticate_at) = (bytes::Bytes::new(), None);
    loop {
        // Hashing a password or renewing AWS credentials is slow, so it runs on the blocking pool.
        let stepping =
            tokio::task::spawn_blocking(move || (attempt.step(&challenge, SystemClock::new().now().wall_ms), attempt));
        let (step, stepped) = stepping.await.map_err(std::io::Error::other)?;
        let Some(message) = step.map_err(|why| Error::with(codes::SASL_AUTHENTICATION_FAILED, why))? else {
            return Ok(reauthenticate_at);
        };
        let (sent_at, request) = (Instant::now(), SaslAuthenticateRequest::default().with_auth_bytes(message.into()));
        let response = round_trip(connection, &request, version).await?;
        if let Err(rejection) = Error::check(response.error_code, response.error_message.as_deref()) {
            let why = if stepped.rejected() {
                OUTDATED_TICKET
            } else if sasl.is_aws() && peer == Peer::Authenticated {
                // Renewed keys can have another session name, and a connection may not change its principal.
                SESSION_ENDED
            } else if sasl.is_aws() && rejection.message.contains("Too many connects") {
                TOO_MANY_LOGINS
            } else {
                return Err(rejection);
            };
            return Err(Error::with(codes::NETWORK_EXCEPTION, why).caused_by(rejection));
        }
        // Cap the lifetime, because a very long one would overflow `Instant`.
        let lifetime_ms = u64::try_from(response.session_lifetime_ms).unwrap_or(0).min(1 << 40);
        reauthenticate_at = (lifetime_ms > 0).then(|| sent_at + Duration::from_millis(lifetime_ms - lifetime_ms / 5));
        (attempt, challenge) = (stepped, response.auth_bytes);
    }
}

impl Error {
    /// Whether a login was rejected for a reason that a new connection may overcome.
    pub fn is_transient_login_failure(&self) -> bool {
        [OUTDATED_TICKET, TOO_MANY_LOGINS, SESSION_ENDED].contains(&self.message.as_str())
    }
}

/// Returns the version of SaslAuthenticate to use. Like Java's clients, it asks in the version that every broker knows.
async fn negotiate(connection: &mut Connection) -> Result<i16> {
    let offered = round_trip(connection, &ApiVersionsRequest::default(), 0).await?.api_keys;
    let api = offered.iter().find(|api| api.api_key == SaslAuthenticateRequest::KEY);
    Ok(api.map_or(AUTHENTICATE_VERSION, |api| api.max_version.clamp(0, AUTHENTICATE_VERSION)))
}

async fn round_trip<R: Request>(connection: &mut Connection, request: &R, version: i16) -> Result<R::Response> {
    let sent = connection.write(R::KEY, version, &encode(request, version)?).await?;
    decode::<R>(connection.receive(sent, RESPONSE_BYTES_MAX).await?, version)
}
