//! The client side of SASL, which tools and nodes use to authenticate to a node.

use super::{Accounts, Mechanism, aws, oauthbearer, scram};
use crate::kerberos::initiator::{self, Initiator};
use crate::kerberos::options::Options;
use crate::{Keys, Result, is_equal};
use ottla_base::scram::ScramMechanism;
use ottla_config::ConfigError;
use parking_lot::Mutex;
use std::sync::Arc;

/// A SASL client. Its clones share fetched tokens, tickets and password hashes.
#[derive(Clone)]
pub struct Client {
    mechanism: &'static str,
    secret: Arc<Secret>,
    /// A hash of the settings that the client was built from.
    fingerprint: Arc<[u8]>,
}

enum Secret {
    Password(Password),
    Tokens(oauthbearer::Source),
    Tickets(Arc<Initiator>),
    Aws(aws::Login),
}

struct Password {
    user: String,
    password: String,
    is_token: bool,
    mechanism: Mechanism,
    /// The last salt and iteration count with the salted password, which takes milliseconds to compute.
    salted: Mutex<((Vec<u8>, i32), Vec<u8>)>,
}

/// The client-side state of one authentication exchange.
pub struct Attempt {
    client: Client,
    state: State,
}

enum State {
    First,
    Challenge {
        hash: ScramMechanism,
        bare: String,
        nonce: String,
    },
    /// The expected final message of the server.
    Last(String),
    Kerberos(Box<initiator::Attempt>),
    /// A request to this host has yet to be signed.
    Unsigned(String),
}

opaque!(Client, Attempt);

impl Client {
    pub fn new(keys: &Keys, mechanism_key: &str) -> Result<Client> {
        Client::after(None, keys, mechanism_key)
    }

    /// Builds the client of a tool, which can also log in to Amazon MSK.
    pub(crate) fn of_tool(keys: &Keys, aws_keys: aws::OpenKeySource) -> Result<Client> {
        let Some(login) = aws::Login::new(keys, aws_keys)? else { return Client::new(keys, "sasl.mechanism") };
        let fingerprint = keys.sasl_fingerprint().into();
        Ok(Client { mechanism: login.mechanism(), secret: Arc::new(Secret::Aws(login)), fingerprint })
    }

    /// Builds a client. If the mechanism's settings are unchanged, reuses `before` with its token or tickets.
    pub fn after(before: Option<&Client>, keys: &Keys, mechanism_key: &str) -> Result<Client> {
        let mechanism = Mechanism::named(keys.get(mechanism_key).unwrap_or("GSSAPI"), keys, mechanism_key)?;
        let keys = &keys.of_mechanism(mechanism.name());
        let fingerprint: Arc<[u8]> = keys.sasl_fingerprint().into();
        if let Some(same) =
            before.filter(|before| before.mechanism == mechanism.name() && before.fingerprint == fingerprint)
        {
            return Ok(same.clone());
        }
        let modules = mechanism.login_modules(keys)?;
        keys.class(
            "sasl.client.callback.handler.class",
            &["SaslClientCallbackHandler", "KerberosClientCallbackHandler", "OAuthBearerSaslClientCallbackHandler"],
        )?;
        // In Java all modules of a section add to the same credentials.
        let named = modules.iter().find_map(|module| Some((module, module.get("username")?, module.get("password")?)));
        let secret = match (mechanism, named) {
            (Mechanism::OAuthBearer, _) => Secret::Tokens(oauthbearer::Source::new(keys, &modules[0])?),
            (Mechanism::Gssapi, _) => {
                check_login_handler(keys)?;
                // Name the mechanism setting: GSSAPI is its default, so the user may simply have forgotten it.
                let in_context = |error: ConfigError| ConfigError(format!("{mechanism_key} is GSSAPI: {}", error.0));
                let initiator = Options::new(keys, &modules).and_then(|options| Initiator::new(keys, options));
                Secret::Tickets(Arc::new(initiator.map_err(in_context)?))
            }
            (_, Some((module, user, password))) => {
                check_login_handler(keys)?;
                let is_token = module.get("tokenauth").is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
                Secret::Password(Password {
                    user: user.into(),
                    password: password.into(),
                    is_token,
                    mechanism,
                    salted: Mutex::default(),
                })
            }
            _ => {
                return Err(ConfigError(format!(
                    "a login with {} needs username and password among the JAAS options",
                    mechanism.name()
                )));
            }
        };
        Ok(Client { mechanism: mechanism.name(), secret: Arc::new(secret), fingerprint })
    }

    pub fn mechanism(&self) -> &'static str {
        self.mechanism
    }

    /// Whether the mechanism is SCRAM, in which the server also proves that it knows the user's credential.
    pub fn is_scram(&self) -> bool {
        matches!(&*self.secret, Secret::Password(Password { mechanism: Mechanism::Scram(_), .. }))
    }

    /// Whether both clients log in with the same mechanism, user name and password.
    pub fn has_password_of(&self, other: &Client) -> bool {
        let (Secret::Password(one), Secret::Password(other)) = (&*self.secret, &*other.secret) else { return false };
        (one.mechanism, &one.user, one.is_token) == (other.mechanism, &other.user, other.is_token)
            && is_equal(one.password.as_bytes(), other.password.as_bytes())
    }

    /// Whether this is a SCRAM user's login that `accounts` would reject. It may hash the password.
    pub fn is_rejected_by(&self, accounts: &impl Accounts) -> bool {
        let Secret::Password(own @ Password { mechanism: Mechanism::Scram(hash), is_token: false, .. }) = &*self.secret
        else {
            return false;
        };
        accounts.user(*hash, &own.user).is_none_or(|known| {
            let keys = hash.keys(&own.salted(*hash, known.salt, known.iterations));
            keys.is_none_or(|(stored_key, _)| !is_equal(&stored_key, &known.stored_key))
        })
    }

    /// Whether the client logs in to Amazon MSK with IAM, by either mechanism.
    pub fn is_aws(&self) -> bool {
        matches!(*self.secret, Secret::Aws(_))
    }

    /// Returns a warning if a renewal of AWS credentials has failed since the last call.
    pub fn take_warning(&self) -> Option<String> {
        let Secret::Aws(login) = &*self.secret else { return None };
        login.source.take_warning()
    }

    /// Whether a login can begin. If not, its token is being fetched: ask again in a moment. It does not block.
    pub fn is_ready(&self, wall_ms: i64) -> bool {
        match &*self.secret {
            Secret::Password(_) | Secret::Tickets(_) | Secret::Aws(_) => true,
            Secret::Tokens(source) => source.is_ready(wall_ms),
        }
    }

    /// Starts a login to `host` without blocking. Returns `None` while a token or ticket is being fetched; retry soon.
    pub fn begin_at(&self, host: &str, wall_ms: i64) -> Option<Attempt> {
        let state = match &*self.secret {
            Secret::Tickets(initiator) => State::Kerberos(Box::new(initiator.begin(host, wall_ms)?)),
            Secret::Aws(_) => State::Unsigned(host.to_owned()),
            Secret::Password(_) | Secret::Tokens(_) => self.is_ready(wall_ms).then_some(State::First)?,
        };
        Some(Attempt { client: self.clone(), state })
    }

    /// Starts a login. Precondition: [`Client::is_ready`]. GSSAPI and IAM need [`Client::begin_at`], and fail if
    /// started here.
    pub fn begin(&self) -> Attempt {
        Attempt { client: self.clone(), state: State::First }
    }
}

fn check_login_handler(keys: &Keys) -> Result<()> {
    keys.handler("sasl.login.callback.handler.class", &["AbstractLogin$DefaultLoginCallbackHandler"]).map(drop)
}

impl Attempt {
    /// Records that the server has rejected the last message. Returns whether a retry may succeed, because a ticket
    /// from before a rotation of the server's key is being replaced.
    pub fn rejected(&self) -> bool {
        matches!(&self.state, State::Kerberos(attempt) if attempt.rejected())
    }

    /// Processes the server's last message, which is empty at first. Returns the next one to send, or `None` if the
    /// login has succeeded. It may hash a password, or wait for the renewal of AWS credentials.
    pub fn step(&mut self, response: &[u8], wall_ms: i64) -> std::result::Result<Option<Vec<u8>>, String> {
        if let State::Kerberos(attempt) = &mut self.state {
            return attempt.step(response, wall_ms).map_err(|error| error.to_string());
        }
        let state = std::mem::replace(&mut self.state, State::Last(String::new()));
        let message = match (state, &*self.client.secret) {
            (State::Unsigned(host), Secret::Aws(login)) => login.first(&host, wall_ms)?,
            (State::Last(_), Secret::Aws(login)) => return login.finish(response),
            (State::Kerberos(_) | State::Unsigned(_), _) | (_, Secret::Tickets(_) | Secret::Aws(_)) => {
                return Err(format!("A login with {} needs the name of the server's host", self.client.mechanism));
            }
            (State::Last(expected), _) if is_equal(expected.as_bytes(), response) => return Ok(None),
            (State::Last(_), Secret::Tokens(_)) => oauthbearer::ACKNOWLEDGEMENT.to_owned(),
            (State::Last(_), _) => return Err("Invalid server signature in server final message".into()),
            (_, Secret::Tokens(source)) => source.first(wall_ms)?,
            (State::First, Secret::Password(own)) if let Mechanism::Scram(hash) = own.mechanism => {
                let nonce = scram::nonce();
                let bare = scram::first_bare(&own.user, &nonce, own.is_token);
                let message = format!("n,,{bare}");
                self.state = State::Challenge { hash, bare, nonce };
                message
            }
            (State::First, Secret::Password(own)) => format!("\0{}\0{}", own.user, own.password),
            (State::Challenge { hash, bare, nonce }, Secret::Password(own)) => {
                let proven = scram::prove(hash, (&bare, &nonce), &String::from_utf8_lossy(response), |salt, count| {
                    own.salted(hash, salt, count)
                });
                let (message, expected) = proven.ok_or("Invalid SCRAM server first message")?;
                self.state = State::Last(expected);
                message
            }
        };
        Ok(Some(message.into()))
    }
}

impl Password {
    fn salted(&self, hash: ScramMechanism, salt: Vec<u8>, iterations: i32) -> Vec<u8> {
        let (mut last, asked) = (self.salted.lock(), (salt, iterations));
        if last.0 != asked {
            let salted = hash.salted_password(&self.password, &asked.0, iterations);
            *last = (asked, salted);
        }
        last.1.clone()
    }
}
