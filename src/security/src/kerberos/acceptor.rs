//! The server side of the SASL mechanism GSSAPI (RFC 4752). It does no I/O, and never contacts a KDC.
//!
//! 1. The client sends its ticket and an authenticator. If it wants mutual authentication, as librdkafka does, it gets
//!    an AP-REP and responds with an empty token. Java does not want it.
//! 2. The service offers "no security layer" in a Wrap token.
//! 3. The client agrees in a Wrap token. Nothing in it comes from the service, so only the replay cache stops an
//!    attacker from replaying a captured login.
//!
//! The checks are those of Java's `KrbApReq` and `GssKrb5Server`. Like Kafka, the acceptor ignores a ticket's
//! addresses, transited realms and authorization data, delegated credentials, and the client's authorization id.
//!
//! Every key with the ticket's type and version is tried, and then up to 16 of other versions, because a keytab's
//! version numbers can be wrong. So a ticket for another host name is accepted if the KDC has the same key for it.

use super::crypto::{Confounder, EncryptionType, Key, Usage};
use super::errors::ErrorCode;
use super::gss::{self, Context, Side, TokenId};
use super::keytab::{Entry, Keytab};
use super::messages::{
    ApRep, ApReq, Authenticator, EncApRepPart, EncTicketPart, EncryptedData, EncryptionKey, INVALID, Ticket,
};
use super::name::Principal;
use super::replay::{ReplayCache, ReplayError};
use std::fmt::Display;
use std::time::Duration;

/// Names are truncated to this length in the log, because an unauthenticated client can send a name of any length.
const NAME_CHARS_MAX: usize = 200;
/// How many keys of other versions than the ticket's are tried. A ticket without a version matches every key.
const FALLBACK_KEYS_MAX: usize = 16;

/// The service that accepts tickets, with its keys and its validation settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Service<'a> {
    pub name: &'a Principal,
    pub keytab: &'a Keytab,
    pub skew: Duration,
    /// `permitted_enctypes`. As in Java, it limits the session key; the keytab limits the ticket's own type.
    pub permitted: &'a [i32],
    pub replays: &'a ReplayCache,
}

/// The server-side state of one authentication exchange.
#[derive(Debug, Default)]
pub(crate) struct Acceptor(State);

#[derive(Debug, Default)]
enum State {
    #[default]
    AwaitingTicket,
    AwaitingEmptyToken(Context, Principal),
    AwaitingSecurityLayer(Context, Principal),
    Ended,
}

#[derive(Debug)]
pub(crate) enum Step {
    Challenge(Vec<u8>),
    /// The client is authenticated. The final response to it is empty.
    Done(Principal),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    /// The reason, which is logged but not sent to the client.
    pub why: String,
    /// Whether the client is not at fault, and should try again. A replay and a ticket that is not yet valid are not
    /// retriable: Kafka's `KerberosError` finds their codes only with an `--add-opens` that its scripts do not set.
    pub is_retriable: bool,
}

impl Rejection {
    fn new(why: impl Into<String>) -> Rejection {
        Rejection { why: why.into(), is_retriable: false }
    }

    fn retriable(why: String) -> Rejection {
        Rejection { why, is_retriable: true }
    }

    fn coded(code: ErrorCode, detail: impl Display) -> Rejection {
        Rejection::new(format!("{code}: {detail}"))
    }
}

impl Acceptor {
    /// Processes the client's next token. After `Done` or an error, every token is rejected.
    pub(crate) fn step(
        &mut self,
        token: &[u8],
        service: &Service,
        now_ms: i64,
        confounder: Confounder,
    ) -> Result<Step, Rejection> {
        match std::mem::replace(&mut self.0, State::Ended) {
            State::AwaitingTicket => {
                let Accepted { context, client, reply } = service.accept(token, now_ms, confounder)?;
                let Some(reply) = reply else {
                    return Ok(self.offer_security_layer(context, client));
                };
                self.0 = State::AwaitingEmptyToken(context, client);
                Ok(Step::Challenge(gss::frame(TokenId::ApRep, &reply)))
            }
            State::AwaitingEmptyToken(context, client) if token.is_empty() => {
                Ok(self.offer_security_layer(context, client))
            }
            State::AwaitingEmptyToken(..) => Err(Rejection::new("the response to the AP-REP is not empty")),
            State::AwaitingSecurityLayer(context, client) => {
                if !gss::allows_no_security_layer(&context.unwrap(token).map_err(Rejection::new)?) {
                    return Err(Rejection::new(
                        "the client wants a security layer of SASL; only qop=auth is supported",
                    ));
                }
                Ok(Step::Done(client))
            }
            State::Ended => Err(Rejection::new("the login has ended")),
        }
    }

    fn offer_security_layer(&mut self, context: Context, client: Principal) -> Step {
        let offer = context.wrap(&gss::NO_SECURITY_LAYER);
        self.0 = State::AwaitingSecurityLayer(context, client);
        Step::Challenge(offer)
    }
}

struct Accepted {
    context: Context,
    client: Principal,
    reply: Option<ApRep>,
}

impl Service<'_> {
    fn accept(&self, token: &[u8], now_ms: i64, confounder: Confounder) -> Result<Accepted, Rejection> {
        let request: ApReq = gss::unframe(TokenId::ApReq, token)
            .ok_or_else(|| Rejection::new("the token is not a GSS-framed Kerberos 5 AP-REQ"))?;
        let ticket = self.open(&request.ticket)?;
        let principal = ticket.cname.in_realm(&ticket.crealm);
        let session_key = supported(&ticket.key, "session key")?;
        if !self.permitted.contains(&ticket.key.keytype) {
            let etype = session_key.etype().name();
            return Err(Rejection::new(format!("the session key uses {etype}, which is not in permitted_enctypes")));
        }

        let authenticator: Authenticator =
            request.authenticator.open(&session_key, Usage::ApReqAuthenticator).ok_or_else(|| {
                let detail = format!("the authenticator does not match the ticket of {}", short(&principal));
                Rejection::coded(ErrorCode::BAD_INTEGRITY, detail)
            })?;
        let claimed = authenticator.cname.in_realm(&authenticator.crealm);
        if claimed != principal {
            let detail = format!(
                "the ticket belongs to {}, but the authenticator belongs to {}",
                short(&principal),
                short(&claimed)
            );
            return Err(Rejection::coded(ErrorCode::BADMATCH, detail));
        }
        self.check_freshness(&ticket, &principal, &authenticator, &request.authenticator.cipher, now_ms)?;

        // Use the authenticator's flags, which are encrypted. As in Java, the AP-REQ's unprotected options are ignored.
        let flags = authenticator.cksum.as_ref().and_then(gss::flags);
        let flags = flags.ok_or_else(|| Rejection::coded(ErrorCode::INAPP_CKSUM, "it is not a GSS checksum"))?;
        let sequence = authenticator.seq_number.unwrap_or(0);
        let reply = (flags & gss::MUTUAL != 0).then(|| {
            let Authenticator { ctime, cusec, .. } = authenticator;
            let part = EncApRepPart { ctime, cusec, subkey: None, seq_number: Some(sequence) };
            ApRep { enc_part: EncryptedData::seal(&session_key, Usage::ApRep, confounder, &part) }
        });
        let context = Context {
            side: Side::Acceptor,
            key: authenticator.subkey.as_ref().map_or(Ok(session_key), |subkey| supported(subkey, "subkey"))?,
            is_acceptor_subkey: false,
            own_sequence: sequence,
            // Sarama requests neither replay nor sequence detection, and always sends sequence number 0 in its Wrap
            // token.
            peer_sequence: (flags & (gss::REPLAY | gss::SEQUENCE) != 0).then_some(sequence),
        };
        Ok(Accepted { context, client: principal, reply })
    }

    /// Decrypts a ticket. As in Java, any ticket that the service's key decrypts is accepted. The service name in a
    /// ticket is not protected, and Active Directory uses one key for all SPNs of an account, in any letter case.
    fn open(&self, ticket: &Ticket) -> Result<EncTicketPart, Rejection> {
        self.decrypt(ticket).map_err(|rejection| {
            let addressee = ticket.sname.in_realm(&ticket.realm);
            if addressee == *self.name {
                return rejection;
            }
            let detail = format!("it is for {}, and this service is {}", short(&addressee), self.name);
            Rejection::coded(ErrorCode::NOT_US, format!("{detail} ({})", rejection.why))
        })
    }

    fn decrypt(&self, ticket: &Ticket) -> Result<EncTicketPart, Rejection> {
        let name = self.name;
        let etype = ticket.enc_part.etype;
        if EncryptionType::from_number(etype).is_none() {
            return Err(unsupported("ticket", etype));
        }
        let mut entries = self.keytab.entries_of(name);
        entries.retain(|entry| entry.etype == etype);
        let Some(newest) = entries.first() else {
            let detail = format!("the keytab has no key of {} for {name}", EncryptionType::name_of(etype));
            return Err(Rejection::coded(ErrorCode::NOKEY, detail));
        };

        // Version 0 matches any version. Other versions are tried last, because keytabs often have wrong version
        // numbers. This is safe: the version in a ticket is not protected, so the client could have claimed any.
        let kvno = ticket.enc_part.kvno.map_or(0, i32::cast_unsigned);
        let (matching, others): (Vec<&Entry>, Vec<&Entry>) =
            entries.iter().partition(|entry| kvno == 0 || entry.kvno == 0 || entry.kvno == kvno);
        let mut candidates = matching.iter().chain(others.iter().take(FALLBACK_KEYS_MAX));
        candidates.find_map(|entry| ticket.enc_part.open(entry.key.as_ref()?, Usage::Ticket)).ok_or_else(|| {
            if matching.is_empty() {
                let detail =
                    format!("the ticket needs version {kvno} for {name}; the keytab's newest is {}", newest.kvno);
                Rejection::coded(ErrorCode::BADKEYVER, detail)
            } else {
                let detail = format!("the ticket was altered, or the KDC has another key of version {kvno} for {name}");
                Rejection::coded(ErrorCode::BAD_INTEGRITY, detail)
            }
        })
    }

    /// Checks the timestamps, and that the authenticator is not a replay. `sealed` is its ciphertext.
    fn check_freshness(
        &self,
        ticket: &EncTicketPart,
        client: &Principal,
        authenticator: &Authenticator,
        sealed: &[u8],
        now_ms: i64,
    ) -> Result<(), Rejection> {
        let skew_ms = i64::try_from(self.skew.as_millis()).unwrap_or(i64::MAX);
        let (earliest_ms, latest_ms) = (now_ms.saturating_sub(skew_ms), now_ms.saturating_add(skew_ms));
        let seconds_from_now = |ms: i64| ms.abs_diff(now_ms) / 1000;
        let name = || short(client);

        let made_ms = authenticator.ctime.ms() + i64::from(authenticator.cusec / 1000);
        if !(earliest_ms..=latest_ms).contains(&made_ms) {
            let (off, allowed) = (seconds_from_now(made_ms), self.skew.as_secs());
            let detail = format!("the clock of {} is {off} s from this node's; clockskew allows {allowed} s", name());
            return Err(Rejection::coded(ErrorCode::SKEW, detail));
        }
        // Check expiry first, so that expired tickets cannot fill the replay cache.
        if ticket.endtime.ms() < earliest_ms {
            let detail = format!("the ticket of {} expired {} s ago", name(), seconds_from_now(ticket.endtime.ms()));
            return Err(Rejection::coded(ErrorCode::TKT_EXPIRED, detail));
        }
        self.replays.insert(client, sealed, made_ms, earliest_ms).map_err(|unfit| match unfit {
            ReplayError::Seen => {
                Rejection::coded(ErrorCode::REPEAT, format!("this authenticator of {} has already been used", name()))
            }
            ReplayError::TooOld => Rejection::retriable(format!(
                "the login of {} is too old to be checked against the replay cache",
                name()
            )),
            ReplayError::Full => {
                Rejection::retriable(format!("the replay cache is too full to accept more logins of {}", name()))
            }
        })?;
        if let Some(start) = ticket.starttime.filter(|start| start.ms() > latest_ms) {
            let detail = format!("the ticket of {} starts in {} s", name(), seconds_from_now(start.ms()));
            return Err(Rejection::coded(ErrorCode::TKT_NYV, detail));
        }
        if ticket.flags.has(INVALID) {
            return Err(Rejection::coded(
                ErrorCode::TKT_NYV,
                format!("the KDC has not validated the ticket of {}", name()),
            ));
        }
        Ok(())
    }
}

fn supported(key: &EncryptionKey, what: &str) -> Result<Key, Rejection> {
    key.key().ok_or_else(|| match EncryptionType::from_number(key.keytype) {
        Some(etype) => Rejection::new(format!("the {what} has the wrong length for {}", etype.name())),
        None => unsupported(what, key.keytype),
    })
}

fn unsupported(what: &str, etype: i32) -> Rejection {
    let etype = EncryptionType::name_of(etype);
    Rejection::new(format!("the {what} uses {etype}; only the types with AES are supported"))
}

fn short(name: &Principal) -> String {
    name.to_string().chars().take(NAME_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests;
