//! SASL authentication (SaslHandshake and SaslAuthenticate), and re-authentication before a session expires (KIP-368).

use crate::connection::Connection;
use crate::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use crate::session::{decode, encode};
use crate::{Error, Request, Result, codes, text};
use ottla_base::clock::{Clock, SystemClock};
use ottla_net::time::Instant;
use ottla_security::sasl;
use std::time::Duration;

/// The version of both requests. Kafka has supported it since 2.2.
const VERSION: i16 = 1;
const RESPONSE_BYTES_MAX: usize = 512 * 1024;
const TOKEN_POLL_INTERVAL: Duration = Duration::from_millis(5);
pub(crate) const OUTDATED_TICKET: &str = "A Kerberos ticket was rejected, and is being replaced.";

/// Authenticates, and returns when to re-authenticate if the session expires.
pub(crate) async fn log_in(connection: &mut Connection, sasl: &sasl::Client, host: &str) -> Result<Option<Instant>> {
    // Poll instead of blocking, so that a cancelled login leaves no thread waiting for a token or a ticket.
    let mut attempt = loop {
        match sasl.begin_at(host, SystemClock::new().now().wall_ms) {
            Some(attempt) => break attempt,
            None => ottla_net::time::sleep(TOKEN_POLL_INTERVAL).await,
        }
    };
    let mechanism = sasl.mechanism();
    let response = round_trip(connection, &SaslHandshakeRequest::default().with_mechanism(text(mechanism))).await?;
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
        // Password hashing is slow, so it runs on the blocking pool.
        let stepping =
            tokio::task::spawn_blocking(move || (attempt.step(&challenge, SystemClock::new().now().wall_ms), attempt));
        let (step, stepped) = stepping.await.map_err(std::io::Error::other)?;
        let Some(message) = step.map_err(|why| Error::with(codes::SASL_AUTHENTICATION_FAILED, why))? else {
            return Ok(reauthenticate_at);
        };
        let (sent_at, request) = (Instant::now(), SaslAuthenticateRequest::default().with_auth_bytes(message.into()));
        let response = round_trip(connection, &request).await?;
        if let Err(rejection) = Error::check(response.error_code, response.error_message.as_deref()) {
            return Err(match stepped.refused() {
                true => Error::with(codes::NETWORK_EXCEPTION, OUTDATED_TICKET).caused_by(rejection),
                false => rejection,
            });
        }
        // Cap the lifetime, because a very long one would overflow `Instant`.
        let lifetime_ms = u64::try_from(response.session_lifetime_ms).unwrap_or(0).min(1 << 40);
        reauthenticate_at = (lifetime_ms > 0).then(|| sent_at + Duration::from_millis(lifetime_ms - lifetime_ms / 5));
        (attempt, challenge) = (stepped, response.auth_bytes);
    }
}

async fn round_trip<R: Request>(connection: &mut Connection, request: &R) -> Result<R::Response> {
    let sent = connection.write(R::KEY, VERSION, &encode(request, VERSION)?).await?;
    decode::<R>(connection.receive(sent, RESPONSE_BYTES_MAX).await?, VERSION)
}
