//! The server side of SASL for one listener.

use super::jwt::{InvalidToken, Validator};
use super::scram::{self, Credential};
use super::strimzi::{self, Inquiry};
use super::verified::Verified;
use super::{Mechanism, gssapi, oauthbearer, syntax};
use crate::{Keys, Result, is_equal};
use ottla_base::scram::ScramMechanism;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The SCRAM users and delegation tokens of a cluster.
pub trait Accounts {
    fn user(&self, mechanism: ScramMechanism, name: &str) -> Option<Credential>;
    /// Returns a delegation token unless it has expired.
    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<Token>;
}

#[derive(Debug)]
pub struct Token {
    pub credential: Credential,
    /// The name of the user.
    pub owner: String,
    pub expiry_ms: i64,
}

/// The authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub user: String,
    pub has_delegation_token: bool,
    /// When the user's token expires, in ms since the epoch.
    pub expiry_ms: Option<i64>,
}

impl Identity {
    pub(super) fn of(user: &str) -> Identity {
        Identity { user: user.to_owned(), has_delegation_token: false, expiry_ms: None }
    }
}

/// The response to a client's message.
#[derive(Debug)]
pub enum Step {
    Challenge(Vec<u8>),
    Done(Vec<u8>, Identity),
}

/// Why a login has failed.
#[derive(Debug, PartialEq, Eq)]
pub enum LoginFailure {
    /// The client gets only a generic error.
    InvalidCredentials,
    /// This message is sent to the client.
    Reported(String),
    /// The client gets the same error as for [`LoginFailure::InvalidCredentials`], and this reason is logged.
    Logged(String),
    /// The connection is closed without a response, so that the client retries. This reason is logged.
    Retriable(String),
    /// The client is authenticated, but no rule maps it to a user name. This reason is logged.
    NoUser(String),
}

impl LoginFailure {
    pub(super) fn failed(why: &str) -> LoginFailure {
        LoginFailure::Reported(format!("Authentication failed: {why}"))
    }
}

/// The error for an attempt to impersonate another user (CVE-2017-12610).
pub(super) const OTHER_USER: &str = "Client requested an authorization id that is different from username";

/// The mechanisms that one listener has enabled.
#[derive(Debug)]
pub struct Server {
    enabled: Vec<Arc<Enabled>>,
    verified: Verified,
    /// `sasl.server.max.receive.size`.
    pub frame_bytes_max: usize,
}

struct Enabled {
    mechanism: Mechanism,
    check: Check,
    /// `connections.max.reauth.ms`; 0 and less is no limit.
    session_ms_max: i64,
    /// A hash of the settings that the mechanism was built from.
    fingerprint: Vec<u8>,
    /// Whether a SCRAM client may repeat its nonce, as it could before Kafka 4.
    allows_repeated_nonce: bool,
}

enum Check {
    /// Passwords are stored as hashes, so that the time of a comparison does not reveal their length.
    Passwords(BTreeMap<String, Vec<u8>>),
    /// The secret derives fake salts for unknown users.
    Scram(ScramMechanism, [u8; 32]),
    Tokens(Validator),
    Strimzi(strimzi::Validator),
    Tickets(Box<gssapi::Listener>),
}

opaque!(Enabled, Exchange);

impl Server {
    pub fn new(keys: &Keys) -> Result<Server> {
        Server::after(None, keys)
    }

    /// Builds a server, and reuses the mechanisms of `before` whose settings are unchanged. Reconfiguring one mechanism
    /// therefore does not depend on another's identity provider.
    pub fn after(before: Option<&Server>, keys: &Keys) -> Result<Server> {
        const KEY: &str = "sasl.enabled.mechanisms";
        let mut named: Vec<_> =
            keys.list(KEY).iter().map(|name| Mechanism::named(name, keys, KEY)).collect::<Result<_>>()?;
        if named.is_empty() {
            return Err(keys.invalid(KEY, "No SASL mechanisms are enabled"));
        }
        named.sort_by_key(|mechanism| mechanism.rank());
        let is_first = |(at, mechanism): &(usize, &Mechanism)| !named[..*at].contains(mechanism);
        let mechanisms = named.iter().enumerate().filter(is_first).map(|(_, mechanism)| *mechanism);
        let enabled = mechanisms.map(|mechanism| {
            let keys = keys.of_mechanism(mechanism.name());
            let fingerprint = keys.sasl_fingerprint();
            let mut known = before.into_iter().flat_map(|before| &before.enabled);
            match known.find(|known| known.mechanism == mechanism && known.fingerprint == fingerprint) {
                Some(known) => Ok(Arc::clone(known)),
                None => Enabled::new(mechanism, &keys).map(Arc::new),
            }
        });
        Ok(Server {
            enabled: enabled.collect::<Result<_>>()?,
            verified: Verified::new(),
            frame_bytes_max: keys.number("sasl.server.max.receive.size")?,
        })
    }

    pub fn mechanisms(&self) -> impl Iterator<Item = &'static str> {
        self.enabled.iter().map(|enabled| enabled.mechanism.name())
    }

    /// Whether PLAIN or SCRAM would accept this user and password. With SCRAM it takes milliseconds, also for a user
    /// that does not exist, unless the server [recognizes](Server::recognizes) the password.
    pub fn has_password(&self, user: &str, password: &str, accounts: &dyn Accounts) -> bool {
        let matches_credential = |enabled: &Arc<Enabled>| {
            let Check::Scram(hash, _) = enabled.check else { return false };
            let known = credential_of(hash, user, accounts);
            let keys = hash.keys(&hash.salted_password(password, &known.salt, known.iterations));
            let is_correct = keys.is_some_and(|(stored_key, _)| is_equal(&stored_key, &known.stored_key));
            if is_correct {
                self.verified.insert(hash, &known, password);
            }
            is_correct
        };
        self.recognizes(user, password, accounts) || self.enabled.iter().any(matches_credential)
    }

    /// Whether this is a PLAIN user's password, or has matched the user's current SCRAM credential before. It takes
    /// microseconds. If it fails, the caller must run [`Server::has_password`], which also keeps guessing slow.
    pub fn recognizes(&self, user: &str, password: &str, accounts: &dyn Accounts) -> bool {
        self.enabled.iter().any(|enabled| match &enabled.check {
            Check::Passwords(users) => plain(users, &format!("\0{user}\0{password}")).is_ok(),
            Check::Scram(hash, _) => self.verified.contains(*hash, &credential_of(*hash, user, accounts), password),
            Check::Tokens(_) | Check::Strimzi(_) | Check::Tickets(_) => false,
        })
    }

    /// Returns the user that OAUTHBEARER would authenticate with this token. It may block on an identity provider, so
    /// async tasks must not call it. `on_invalid` gets the reason as from [`Exchange::why_token_is_invalid`].
    pub fn user_of_token(&self, token: &str, wall_ms: i64, on_invalid: impl Fn(&'static str)) -> Option<String> {
        self.enabled.iter().find_map(|enabled| match &enabled.check {
            Check::Tokens(validator) => {
                let validated = validator.validate(token, wall_ms).inspect_err(|invalid| on_invalid(invalid.why));
                validated.ok().map(|identity| identity.user)
            }
            Check::Strimzi(validator) => validator.validate_blocking(token, wall_ms).ok().map(|identity| identity.user),
            Check::Passwords(_) | Check::Scram(..) | Check::Tickets(_) => None,
        })
    }

    /// Whether tokens are validated by introspection at an identity provider.
    pub fn has_introspection(&self) -> bool {
        self.introspecting().is_some()
    }

    /// The async form of [`Server::user_of_token`], for a server with [`Server::has_introspection`].
    pub async fn user_by_introspection(&self, token: &str, wall_ms: impl Fn() -> i64) -> Option<String> {
        let validator = self.introspecting()?;
        let (inquiry, reply) = validator.ask(token)?;
        inquiry.await;
        validator.validate(token, Some(&reply), wall_ms()).ok().map(|identity| identity.user)
    }

    fn introspecting(&self) -> Option<&strimzi::Validator> {
        self.enabled.iter().find_map(|enabled| match &enabled.check {
            Check::Strimzi(validator) if validator.has_introspection() => Some(validator),
            _ => None,
        })
    }

    pub fn has_passwords(&self) -> bool {
        self.enabled.iter().any(|enabled| matches!(enabled.check, Check::Passwords(_) | Check::Scram(..)))
    }

    /// Whether OAUTHBEARER accepts unsigned tokens, with which anyone can log in as any user.
    pub fn accepts_unsigned_tokens(&self) -> bool {
        self.enabled.iter().any(|enabled| matches!(&enabled.check, Check::Tokens(tokens) if tokens.is_unsecured()))
    }

    /// Continues, with this server's settings, an exchange that an earlier server may have begun. Returns `false` if
    /// its mechanism has been disabled, or was reconfigured after it had processed a message.
    pub fn adopt(&self, exchange: &mut Exchange) -> bool {
        let Some(enabled) = self.enabled.iter().find(|it| it.mechanism == exchange.enabled.mechanism) else {
            return false;
        };
        if matches!(exchange.state, State::First) {
            exchange.enabled = Arc::clone(enabled);
        }
        Arc::ptr_eq(enabled, &exchange.enabled)
    }

    /// Starts an authentication exchange. Returns `None` if the mechanism is not enabled.
    pub fn begin(&self, mechanism: &str) -> Option<Exchange> {
        let enabled = self.enabled.iter().find(|enabled| enabled.mechanism.name() == mechanism)?;
        let state = if enabled.mechanism == Mechanism::Gssapi { State::Gssapi(Box::default()) } else { State::First };
        Some(Exchange { enabled: Arc::clone(enabled), state })
    }
}

impl Enabled {
    fn new(mechanism: Mechanism, keys: &Keys) -> Result<Enabled> {
        const HANDLER: &str = "sasl.server.callback.handler.class";
        let modules = mechanism.login_modules(keys)?;
        let check = match mechanism {
            Mechanism::Plain => {
                keys.handler(HANDLER, &["PlainServerCallbackHandler"])?;
                // Iterate in reverse, so that the first module's password wins if a user has several.
                let own = modules.iter().rev().filter(|module| module.class.ends_with(mechanism.module()));
                let options = own.flat_map(|module| &module.options);
                let user = |(option, password): (&String, &String)| {
                    Some((option.strip_prefix("user_")?.to_owned(), hashed(password)))
                };
                Check::Passwords(options.filter_map(user).collect())
            }
            Mechanism::Scram(hash) => {
                keys.handler(HANDLER, &["ScramServerCallbackHandler"])?;
                Check::Scram(hash, crate::random())
            }
            Mechanism::Gssapi => Check::Tickets(Box::new(gssapi::Listener::new(keys, &modules)?)),
            Mechanism::OAuthBearer => match strimzi::Validator::of(keys, &modules[0])? {
                Some(validator) => Check::Strimzi(validator),
                None => Check::Tokens(Validator::new(keys, &modules[0])?),
            },
        };
        let session_ms_max = keys.number("connections.max.reauth.ms")?;
        Ok(Enabled {
            mechanism,
            check,
            session_ms_max,
            fingerprint: keys.sasl_fingerprint(),
            allows_repeated_nonce: keys.strictness.is_before(4, 0),
        })
    }
}

/// A user that does not exist gets a credential that no password matches, so that a check takes as long as for others.
fn credential_of(hash: ScramMechanism, user: &str, accounts: &dyn Accounts) -> Credential {
    let nobody = || Credential { iterations: ScramMechanism::MIN_ITERATIONS, ..Credential::default() };
    accounts.user(hash, user).unwrap_or_else(nobody)
}

fn hashed(password: &str) -> Vec<u8> {
    ScramMechanism::Sha256.hash(password.as_bytes())
}

/// The server-side state of one authentication exchange.
pub struct Exchange {
    enabled: Arc<Enabled>,
    state: State,
}

enum State {
    First,
    Scram(Box<scram::Challenged>),
    Gssapi(Box<gssapi::Login>),
    /// The token was rejected, which the client must acknowledge.
    Rejected(InvalidToken),
    /// Introspection of the first message's token has started.
    Introspecting(strimzi::Reply),
    Finished,
}

impl Exchange {
    pub fn mechanism(&self) -> &'static str {
        self.enabled.mechanism.name()
    }

    /// Reloads the mechanism's keytab on another thread, if it has one. Once the future completes, the first step uses
    /// the file's current keys. The future has no timeout, even if reading the file hangs.
    pub fn refresh_keys(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        match &self.enabled.check {
            Check::Tickets(listener) => Some(listener.refresh_keys()),
            _ => None,
        }
    }

    /// Returns the maximum session lifetime, or `None` if it is unlimited.
    pub fn session_ms(&self, identity: &Identity, wall_ms: i64) -> Option<i64> {
        let configured = Some(self.enabled.session_ms_max).filter(|ms| *ms > 0);
        identity.expiry_ms.map(|end| end.saturating_sub(wall_ms).max(0)).into_iter().chain(configured).min()
    }

    /// Returns the reason for the log, if the last step's challenge reports that Kafka's handler rejects the token.
    pub fn why_token_is_invalid(&self) -> Option<&'static str> {
        if let State::Rejected(invalid) = &self.state { Some(invalid.why) } else { None }
    }

    /// Whether the next message has to go through [`Exchange::inquire`].
    pub fn may_inquire(&self) -> bool {
        matches!((&self.state, &self.enabled.check), (State::First, Check::Strimzi(_)))
    }

    /// Starts introspection if the message's token needs it. Pass the same message to [`Exchange::step`] after the
    /// returned future has completed. Until then, `step` rejects it.
    pub fn inquire(&mut self, message: &[u8]) -> Option<Inquiry> {
        let (State::First, Check::Strimzi(validator)) = (&self.state, &self.enabled.check) else { return None };
        let (_, token) = oauthbearer::read_first(std::str::from_utf8(message).ok()?)?;
        let (inquiry, reply) = validator.ask(token)?;
        self.state = State::Introspecting(reply);
        Some(inquiry)
    }

    /// Processes the client's next message. After a failure or a success, all messages are rejected.
    pub fn step(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        wall_ms: i64,
    ) -> std::result::Result<Step, LoginFailure> {
        let bytes = message;
        let message = std::str::from_utf8(bytes).map_err(|_| LoginFailure::InvalidCredentials);
        let state = std::mem::replace(&mut self.state, State::Finished);
        if let Ok(text) = message {
            check_syntax(self.enabled.mechanism, &state, text)?;
        }
        match (state, &self.enabled.check) {
            (State::First, Check::Passwords(users)) => plain(users, message?),
            (State::First, Check::Scram(hash, secret)) => {
                let (challenge, state) = scram::challenge(*hash, message?, accounts, secret)?;
                self.state = State::Scram(Box::new(state));
                Ok(Step::Challenge(challenge.into()))
            }
            (State::Scram(state), _) => state.finish(message?, accounts, self.enabled.allows_repeated_nonce),
            (State::First, Check::Tokens(validator)) => {
                let (authorization_id, token) =
                    oauthbearer::read_first(message?).ok_or(LoginFailure::InvalidCredentials)?;
                match validator.validate(token, wall_ms) {
                    Ok(identity) => check_authorization_id(identity, authorization_id),
                    Err(invalid) => {
                        let status = invalid.status.clone();
                        self.state = State::Rejected(invalid);
                        Ok(Step::Challenge(status.into()))
                    }
                }
            }
            (State::First, Check::Strimzi(validator)) => by_strimzi(validator, message?, None, wall_ms),
            (State::Introspecting(reply), Check::Strimzi(validator)) => {
                by_strimzi(validator, message?, Some(&reply), wall_ms)
            }
            (State::Rejected(invalid), _) => Err(LoginFailure::Reported(invalid.status)),
            (State::Gssapi(mut login), Check::Tickets(listener)) => {
                let step = listener.step(&mut login, bytes, wall_ms)?;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Gssapi(login);
                }
                Ok(step)
            }
            (State::Finished | State::Introspecting(_) | State::Gssapi(_), _) | (State::First, Check::Tickets(_)) => {
                Err(LoginFailure::InvalidCredentials)
            }
        }
    }
}

fn check_syntax(mechanism: Mechanism, state: &State, message: &str) -> std::result::Result<(), LoginFailure> {
    let checked = match (mechanism, state) {
        (Mechanism::Scram(_), State::First) => syntax::scram_first(message),
        (_, State::Scram(_)) => syntax::scram_final(message),
        (Mechanism::OAuthBearer, State::First | State::Introspecting(_)) => syntax::oauthbearer_first(message),
        _ => Ok(()),
    };
    checked.map_err(|rule| LoginFailure::Logged(rule.to_owned()))
}

/// Authenticates with Strimzi's validator. An invalid token fails the login immediately, whereas Kafka's handler sends
/// a challenge.
fn by_strimzi(
    validator: &strimzi::Validator,
    message: &str,
    reply: Option<&strimzi::Reply>,
    wall_ms: i64,
) -> std::result::Result<Step, LoginFailure> {
    let (authorization_id, token) = oauthbearer::read_first(message).ok_or(LoginFailure::InvalidCredentials)?;
    let verdict = validator.validate(token, reply, wall_ms);
    check_authorization_id(
        verdict.map_err(|why| LoginFailure::Reported(format!("Token validation failed: {why}")))?,
        authorization_id,
    )
}

/// Completes a login with a valid token, unless the authorization id differs from the token's user.
fn check_authorization_id(identity: Identity, authorization_id: &str) -> std::result::Result<Step, LoginFailure> {
    if authorization_id.is_empty() || authorization_id == identity.user {
        return Ok(Step::Done(Vec::new(), identity));
    }
    let user = identity.user;
    Err(LoginFailure::failed(&format!(
        "Client requested an authorization id ({authorization_id}) that is different from the token's principal name ({user})"
    )))
}

/// Authenticates a PLAIN message (RFC 4616).
fn plain(users: &BTreeMap<String, Vec<u8>>, message: &str) -> std::result::Result<Step, LoginFailure> {
    let parts: Vec<&str> = message.split('\0').take(4).collect();
    let [authorization_id, user, password] = parts[..] else {
        return Err(LoginFailure::Reported(format!(
            "Invalid SASL/PLAIN response: expected 3 tokens, got {}",
            parts.len()
        )));
    };
    let (given, nobody) = (hashed(password), [0; 32]);
    Err(LoginFailure::failed(match users.get(user).map_or(&nobody[..], |known| known) {
        _ if user.is_empty() => "username not specified",
        _ if password.is_empty() => "password not specified",
        known if !is_equal(known, &given) => "Invalid username or password",
        _ if !authorization_id.is_empty() && authorization_id != user => OTHER_USER,
        _ => return Ok(Step::Done(Vec::new(), Identity::of(user))),
    }))
}
