//! Logs in on a connection (SaslHandshake, SaslAuthenticate), and again before its session ends (KIP-368).

use crate::connection::Connection;
use crate::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use crate::session::{decode, encode};
use crate::{Error, Request, Result, codes, text};
use ottla_base::clock::{Clock, SystemClock};
use ottla_net::time::Instant;
use ottla_security::sasl;
use std::time::Duration;

/// Of both requests. Every Kafka since 2.2 has it.
const VERSION: i16 = 1;
const ANSWER_BYTES_MAX: usize = 512 * 1024;
const TOKEN_POLL_INTERVAL: Duration = Duration::from_millis(5);
pub(crate) const OUTDATED_TICKET: &str = "A Kerberos ticket was refused, and is being replaced.";

/// Returns when to log in again, if ever.
pub(crate) async fn log_in(connection: &mut Connection, sasl: &sasl::Client, host: &str) -> Result<Option<Instant>> {
    // Asked at intervals, so that a login that is given up leaves no thread behind that waits for a token or a ticket.
    let mut attempt = loop {
        match sasl.begin_at(host, SystemClock::new().now().wall_ms) {
            Some(attempt) => break attempt,
            None => ottla_net::time::sleep(TOKEN_POLL_INTERVAL).await,
        }
    };
    let mechanism = sasl.mechanism();
    let answer = ask(connection, &SaslHandshakeRequest::default().with_mechanism(text(mechanism))).await?;
    if answer.error_code != codes::NONE {
        let enabled = answer.mechanisms.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
        let why = match answer.error_code {
            codes::ILLEGAL_SASL_STATE => format!("Unexpected handshake request with client mechanism {mechanism}"),
            _ => format!("Client SASL mechanism '{mechanism}' not enabled in the server"),
        };
        return Err(Error::with(answer.error_code, format!("{why}, enabled mechanisms are [{enabled}]")));
    }
    let (mut heard, mut again) = (bytes::Bytes::new(), None);
    loop {
        // Hashing a password takes its time.
        let stepping =
            tokio::task::spawn_blocking(move || (attempt.step(&heard, SystemClock::new().now().wall_ms), attempt));
        let (step, stepped) = stepping.await.map_err(std::io::Error::other)?;
        let Some(message) = step.map_err(|why| Error::with(codes::SASL_AUTHENTICATION_FAILED, why))? else {
            return Ok(again);
        };
        let (asked, request) = (Instant::now(), SaslAuthenticateRequest::default().with_auth_bytes(message.into()));
        let answer = ask(connection, &request).await?;
        if let Err(refusal) = Error::check(answer.error_code, answer.error_message.as_deref()) {
            return Err(match stepped.refused() {
                true => Error::with(codes::NETWORK_EXCEPTION, OUTDATED_TICKET).caused_by(refusal),
                false => refusal,
            });
        }
        // A token may be good for centuries; a clock is not.
        let lifetime_ms = u64::try_from(answer.session_lifetime_ms).unwrap_or(0).min(1 << 40);
        again = (lifetime_ms > 0).then(|| asked + Duration::from_millis(lifetime_ms - lifetime_ms / 5));
        (attempt, heard) = (stepped, answer.auth_bytes);
    }
}

async fn ask<R: Request>(connection: &mut Connection, request: &R) -> Result<R::Response> {
    let sent = connection.write(R::KEY, VERSION, &encode(request, VERSION)?).await?;
    decode::<R>(connection.receive(sent, ANSWER_BYTES_MAX).await?, VERSION)
}
