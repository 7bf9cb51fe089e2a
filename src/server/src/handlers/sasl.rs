//! SaslHandshake (17), versions 0–1, and SaslAuthenticate (36), versions 0–2.
//!
//! Behaviour
//! - `network::login` handles authentication. These handlers run only if none is required or it has finished, and return
//!   ILLEGAL_SASL_STATE, as in Kafka. A client configured for SASL learns of its mistake from that error, but would
//!   retry forever after a disconnect.

use super::{RequestContext, text, typed_api};
use crate::dispatch::causes::wrong_protocol;
use ottla_base::errors::KafkaError;
use ottla_diagnostics::Spoken;
use ottla_protocol::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

typed_api!(HANDSHAKE: "SaslHandshake", 0..=1, SaslHandshakeRequest, handshake; everybody);

typed_api!(AUTHENTICATE: "SaslAuthenticate", 0..=2, SaslAuthenticateRequest, authenticate; everybody);

async fn handshake(context: RequestContext, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    if context.connection.guard.sasl.is_none() {
        context.explain(wrong_protocol(&context.connection, Spoken::Sasl));
    }
    SaslHandshakeResponse::default().with_error_code(KafkaError::IllegalSaslState.code())
}

async fn authenticate(_: RequestContext, _: SaslAuthenticateRequest) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse::default()
        .with_error_code(KafkaError::IllegalSaslState.code())
        .with_error_message(Some(text("SaslAuthenticate request received after successful authentication")))
}
