//! The client's side of SASL's mechanism GSSAPI (RFC 4752), without a security layer.
//!
//! It always asks for mutual authentication. Java's client does not, but Kafka's brokers grant it.

use super::credential::Credential;
use super::error::TicketError;
use crate::kerberos::asn1::Time;
use crate::kerberos::crypto::{Key, Usage};
use crate::kerberos::errors::ErrorCode;
use crate::kerberos::gss::{self, Context, Side, TokenId};
use crate::kerberos::messages::{ApRep, ApReq, EncApRepPart, EncryptedData, KrbError, MUTUAL_REQUIRED};
use crate::kerberos::name::Principal;
use std::sync::Arc;

/// Why a login at a listener has failed on the client's side.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HandshakeError {
    #[error("No Kerberos ticket for {host}: {cause}")]
    NoTicket { host: String, cause: Box<TicketError> },
    #[error("The server has not proved that it is {server}: {code}")]
    Rejected { server: Principal, code: ErrorCode },
    #[error("The server has not proved that it is {server}: {why}")]
    MutualAuthentication { server: Principal, why: &'static str },
    #[error("The response of {server} is wrong: {why}")]
    InvalidWrapToken { server: Principal, why: &'static str },
    #[error("No common protection layer between client and server")]
    SecurityLayerRequired,
    #[error("The login has already ended")]
    Finished,
}

pub(super) struct Handshake {
    credential: Arc<Credential>,
    state: State,
}

enum State {
    First,
    /// The ticket has been sent, and the server has to prove that it could read it.
    Offered {
        time: (Time, u32),
        context: Context,
    },
    /// The client waits for the server's offer of security layers.
    Established(Context),
    /// The client waits for the server's final, empty response.
    Last,
    Failed,
}

impl Handshake {
    pub(super) fn new(credential: Arc<Credential>) -> Handshake {
        Handshake { credential, state: State::First }
    }

    /// Returns the ticket if it was in the last message sent.
    pub(super) fn offered(&self) -> Option<&Arc<Credential>> {
        matches!(self.state, State::Offered { .. }).then_some(&self.credential)
    }

    /// Processes the server's last message, and returns the next one to send, or `None` if the login has succeeded.
    pub(super) fn step(
        &mut self,
        response: &[u8],
        micros: i64,
        random: impl FnMut() -> [u8; 32],
    ) -> Result<Option<Vec<u8>>, HandshakeError> {
        let server = &self.credential.server;
        let (message, state) = match std::mem::replace(&mut self.state, State::Failed) {
            State::First => self.offer(micros, random),
            State::Offered { time, context } => {
                if let Some(error) = gss::unframe::<KrbError>(TokenId::KrbError, response) {
                    return Err(HandshakeError::Rejected { server: server.clone(), code: error.error_code });
                }
                let proven = self.verify(response, time, context);
                let context =
                    proven.map_err(|why| HandshakeError::MutualAuthentication { server: server.clone(), why })?;
                (Vec::new(), State::Established(context))
            }
            State::Established(context) => {
                let layers = context
                    .unwrap(response)
                    .map_err(|why| HandshakeError::InvalidWrapToken { server: server.clone(), why })?;
                if !gss::allows_no_security_layer(&layers) {
                    return Err(HandshakeError::SecurityLayerRequired);
                }
                (context.wrap(&gss::NO_SECURITY_LAYER), State::Last)
            }
            State::Last => return Ok(None),
            State::Failed => return Err(HandshakeError::Finished),
        };
        self.state = state;
        Ok(Some(message))
    }

    fn offer(&self, micros: i64, mut random: impl FnMut() -> [u8; 32]) -> (Vec<u8>, State) {
        let credential = &self.credential;
        let key = Key::from_random(credential.key.etype(), random());
        let rest = random();
        let confounder = std::array::from_fn(|at| rest[4 + at]);
        // Use 30 bits, as MIT does, because some peers read the sequence number as a signed integer.
        let own_sequence = u32::from_be_bytes(std::array::from_fn(|at| rest[at])) >> 2;
        let flags = gss::MUTUAL | gss::SEQUENCE | gss::INTEGRITY;
        let mut authenticator = credential.authenticator(gss::checksum(flags), micros);
        authenticator.subkey = Some((&key).into());
        authenticator.seq_number = Some(own_sequence);
        let request = ApReq {
            ap_options: MUTUAL_REQUIRED,
            ticket: credential.ticket.clone(),
            authenticator: EncryptedData::seal(&credential.key, Usage::ApReqAuthenticator, confounder, &authenticator),
        };
        let context =
            Context { side: Side::Initiator, key, is_acceptor_subkey: false, own_sequence, peer_sequence: None };
        let time = (authenticator.ctime, authenticator.cusec);
        (gss::frame(TokenId::ApReq, &request), State::Offered { time, context })
    }

    fn verify(&self, response: &[u8], time: (Time, u32), mut context: Context) -> Result<Context, &'static str> {
        let reply: ApRep = gss::unframe(TokenId::ApRep, response).ok_or("its response is not an AP-REP")?;
        let part: Option<EncApRepPart> = reply.enc_part.open(&self.credential.key, Usage::ApRep);
        let part = part.ok_or("its response was altered, or made with another key")?;
        if (part.ctime, part.cusec) != time {
            return Err("its response belongs to another login");
        }
        if let Some(subkey) = part.subkey {
            context.key = subkey.key().ok_or("its subkey does not have an AES type")?;
            context.is_acceptor_subkey = true;
        }
        context.peer_sequence = part.seq_number;
        Ok(context)
    }
}
