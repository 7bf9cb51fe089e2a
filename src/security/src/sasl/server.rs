//! Logins at one listener.

use super::jwt::Validator;
use super::scram::{self, Credential};
use super::strimzi::{self, Inquiry};
use super::{Mechanism, gssapi, oauthbearer};
use crate::{Keys, Result, is_equal};
use ottla_base::scram::ScramMechanism;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The SCRAM users and delegation tokens of a cluster.
pub trait Accounts {
    fn user(&self, mechanism: ScramMechanism, name: &str) -> Option<Credential>;
    /// One whose time is not over.
    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<Token>;
}

#[derive(Debug)]
pub struct Token {
    pub credential: Credential,
    /// The name of the user.
    pub owner: String,
    pub expiry_ms: i64,
}

/// Who has logged in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub user: String,
    pub has_delegation_token: bool,
    /// When its token ends, in ms since the epoch.
    pub expiry_ms: Option<i64>,
}

impl Identity {
    pub(super) fn of(user: &str) -> Identity {
        Identity { user: user.to_owned(), has_delegation_token: false, expiry_ms: None }
    }
}

/// What a message of the client is answered with.
#[derive(Debug)]
pub enum Step {
    Challenge(Vec<u8>),
    Done(Vec<u8>, Identity),
}

/// Why a login has failed.
#[derive(Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The client is not told more.
    InvalidCredentials,
    Told(String),
    /// The client is told as for [`Refusal::InvalidCredentials`], and this goes to the log.
    Logged(String),
    /// The connection is closed without an answer, so that the client tries again. This goes to the log.
    Retriable(String),
    /// The client is who it claims to be, but no rule gives it a user's name. This goes to the log.
    NoUser(String),
}

impl Refusal {
    pub(super) fn failed(why: &str) -> Refusal {
        Refusal::Told(format!("Authentication failed: {why}"))
    }
}

/// CVE-2017-12610.
pub(super) const OTHER_USER: &str = "Client requested an authorization id that is different from username";

/// The mechanisms that one listener has enabled.
#[derive(Debug)]
pub struct Server {
    enabled: Vec<Arc<Enabled>>,
    /// `sasl.server.max.receive.size`.
    pub frame_bytes_max: usize,
}

struct Enabled {
    mechanism: Mechanism,
    check: Check,
    /// `connections.max.reauth.ms`; 0 and less is no limit.
    session_ms_max: i64,
    /// Of the keys that it was made of.
    fingerprint: Vec<u8>,
}

enum Check {
    /// Hashes, so that the time of a comparison does not tell a password's length.
    Passwords(BTreeMap<String, Vec<u8>>),
    /// With a secret for the salts of users that do not exist.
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

    /// Mechanisms whose keys are the same as in `before` are taken from there, so that no identity provider is needed
    /// for a change of another mechanism.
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
            frame_bytes_max: keys.number("sasl.server.max.receive.size")?,
        })
    }

    pub fn mechanisms(&self) -> impl Iterator<Item = &'static str> {
        self.enabled.iter().map(|enabled| enabled.mechanism.name())
    }

    /// Whether PLAIN or SCRAM would let this user in with this password. With SCRAM it takes milliseconds, also for a
    /// user that does not exist.
    pub fn has_password(&self, user: &str, password: &str, accounts: &dyn Accounts) -> bool {
        self.enabled.iter().any(|enabled| match &enabled.check {
            Check::Passwords(users) => plain(users, &format!("\0{user}\0{password}")).is_ok(),
            Check::Scram(hash, _) => {
                let nobody = || Credential { iterations: ScramMechanism::MIN_ITERATIONS, ..Credential::default() };
                let known = accounts.user(*hash, user).unwrap_or_else(nobody);
                let keys = hash.keys(&hash.salted_password(password, &known.salt, known.iterations));
                keys.is_some_and(|(stored_key, _)| is_equal(&stored_key, &known.stored_key))
            }
            Check::Tokens(_) | Check::Strimzi(_) | Check::Tickets(_) => false,
        })
    }

    /// Whom OAUTHBEARER would let in with this token. It may wait for an identity provider, so no task may call it.
    pub fn user_of_token(&self, token: &str, wall_ms: i64) -> Option<String> {
        self.enabled.iter().find_map(|enabled| match &enabled.check {
            Check::Tokens(validator) => validator.validate(token, wall_ms).ok().map(|identity| identity.user),
            Check::Strimzi(validator) => validator.validate_blocking(token, wall_ms).ok().map(|identity| identity.user),
            Check::Passwords(_) | Check::Scram(..) | Check::Tickets(_) => None,
        })
    }

    /// Whether an identity provider is asked about each token.
    pub fn has_introspection(&self) -> bool {
        self.introspecting().is_some()
    }

    /// As [`Server::user_of_token`] where [`Server::has_introspection`] holds, and no thread waits for the provider.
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

    /// `None` if the mechanism is not enabled.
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
                // From the last to the first: of two passwords for a user, that of the first module counts.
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
        Ok(Enabled { mechanism, check, session_ms_max, fingerprint: keys.sasl_fingerprint() })
    }
}

fn hashed(password: &str) -> Vec<u8> {
    ScramMechanism::Sha256.hash(password.as_bytes())
}

/// One login.
pub struct Exchange {
    enabled: Arc<Enabled>,
    state: State,
}

enum State {
    First,
    Scram(Box<scram::Challenged>),
    Gssapi(Box<gssapi::Login>),
    /// A token was refused with this text. The client has to confirm that it has heard.
    Refused(String),
    /// The identity provider was asked about the first message.
    Asked(strimzi::Reply),
    Over,
}

impl Exchange {
    pub fn mechanism(&self) -> &'static str {
        self.enabled.mechanism.name()
    }

    /// Has another thread look at the mechanism's keytab, if it has one. A first step behind the future's end has the keys
    /// that the file has now. The future lasts as long as the file hangs.
    pub fn refresh_keys(&self) -> Option<impl Future<Output = ()> + Send + use<>> {
        match &self.enabled.check {
            Check::Tickets(listener) => Some(listener.refresh_keys()),
            _ => None,
        }
    }

    /// How long the session of a login may last. `None`: for ever.
    pub fn session_ms(&self, identity: &Identity, wall_ms: i64) -> Option<i64> {
        let configured = Some(self.enabled.session_ms_max).filter(|ms| *ms > 0);
        identity.expiry_ms.map(|end| end.saturating_sub(wall_ms).max(0)).into_iter().chain(configured).min()
    }

    /// Whether the next message has to go through [`Exchange::inquire`].
    pub fn may_inquire(&self) -> bool {
        matches!((&self.state, &self.enabled.check), (State::First, Check::Strimzi(_)))
    }

    /// Asks an identity provider about the next message, if its verdict needs that. When the inquiry is over,
    /// [`Exchange::step`] takes the same message. Before that it refuses it.
    pub fn inquire(&mut self, message: &[u8]) -> Option<Inquiry> {
        let (State::First, Check::Strimzi(validator)) = (&self.state, &self.enabled.check) else { return None };
        let (_, token) = oauthbearer::read_first(std::str::from_utf8(message).ok()?)?;
        let (inquiry, reply) = validator.ask(token)?;
        self.state = State::Asked(reply);
        Some(inquiry)
    }

    /// Takes the next message of the client. After a refusal or a success all are refused.
    pub fn step(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        wall_ms: i64,
    ) -> std::result::Result<Step, Refusal> {
        let bytes = message;
        let message = std::str::from_utf8(bytes).map_err(|_| Refusal::InvalidCredentials);
        match (std::mem::replace(&mut self.state, State::Over), &self.enabled.check) {
            (State::First, Check::Passwords(users)) => plain(users, message?),
            (State::First, Check::Scram(hash, secret)) => {
                let (challenge, state) = scram::challenge(*hash, message?, accounts, secret)?;
                self.state = State::Scram(Box::new(state));
                Ok(Step::Challenge(challenge.into()))
            }
            (State::Scram(state), _) => state.finish(message?, accounts),
            (State::First, Check::Tokens(validator)) => {
                let (wanted_user, token) = oauthbearer::read_first(message?).ok_or(Refusal::InvalidCredentials)?;
                match validator.validate(token, wall_ms) {
                    Ok(identity) => as_wanted(identity, wanted_user),
                    Err(status) => {
                        self.state = State::Refused(status.clone());
                        Ok(Step::Challenge(status.into()))
                    }
                }
            }
            (State::First, Check::Strimzi(validator)) => by_strimzi(validator, message?, None, wall_ms),
            (State::Asked(reply), Check::Strimzi(validator)) => by_strimzi(validator, message?, Some(&reply), wall_ms),
            (State::Refused(status), _) => Err(Refusal::Told(status)),
            (State::Gssapi(mut login), Check::Tickets(listener)) => {
                let step = listener.step(&mut login, bytes, wall_ms)?;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Gssapi(login);
                }
                Ok(step)
            }
            (State::Over | State::Asked(_) | State::Gssapi(_), _) | (State::First, Check::Tickets(_)) => {
                Err(Refusal::InvalidCredentials)
            }
        }
    }
}

/// Strimzi's handler ends a login at once, where Kafka's sends a challenge.
fn by_strimzi(
    validator: &strimzi::Validator,
    message: &str,
    reply: Option<&strimzi::Reply>,
    wall_ms: i64,
) -> std::result::Result<Step, Refusal> {
    let (wanted_user, token) = oauthbearer::read_first(message).ok_or(Refusal::InvalidCredentials)?;
    let verdict = validator.validate(token, reply, wall_ms);
    as_wanted(verdict.map_err(|why| Refusal::Told(format!("Token validation failed: {why}")))?, wanted_user)
}

/// Ends a login with a good token, unless the client wants to be another user than the token's.
fn as_wanted(identity: Identity, wanted_user: &str) -> std::result::Result<Step, Refusal> {
    if wanted_user.is_empty() || wanted_user == identity.user {
        return Ok(Step::Done(Vec::new(), identity));
    }
    let user = identity.user;
    Err(Refusal::failed(&format!(
        "Client requested an authorization id ({wanted_user}) that is different from the token's principal name ({user})"
    )))
}

/// RFC 4616.
fn plain(users: &BTreeMap<String, Vec<u8>>, message: &str) -> std::result::Result<Step, Refusal> {
    let parts: Vec<&str> = message.split('\0').take(4).collect();
    let [wanted_user, user, password] = parts[..] else {
        return Err(Refusal::Told(format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len())));
    };
    let (given, nobody) = (hashed(password), [0; 32]);
    Err(Refusal::failed(match users.get(user).map_or(&nobody[..], |known| known) {
        _ if user.is_empty() => "username not specified",
        _ if password.is_empty() => "password not specified",
        known if !is_equal(known, &given) => "Invalid username or password",
        _ if !wanted_user.is_empty() && wanted_user != user => OTHER_USER,
        _ => return Ok(Step::Done(Vec::new(), Identity::of(user))),
    }))
}
