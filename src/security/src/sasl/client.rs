//! Logins of whoever connects: a tool, or a node at another one.

use super::{Mechanism, oauthbearer, scram};
use crate::{Keys, Result, is_equal};
use ottla_base::config::ConfigError;
use ottla_base::scram::ScramMechanism;
use parking_lot::Mutex;
use std::sync::Arc;

/// The side that logs in. Its clones share what they have fetched and computed.
#[derive(Clone)]
pub struct Client {
    mechanism: Mechanism,
    secret: Arc<Secret>,
    /// Of the keys that it was made of.
    fingerprint: Arc<[u8]>,
}

enum Secret {
    Password(Password),
    Tokens(oauthbearer::Source),
}

struct Password {
    user: String,
    password: String,
    is_token: bool,
    /// The last salt and iterations, and what they made of the password: that takes milliseconds.
    salted: Mutex<((Vec<u8>, i32), Vec<u8>)>,
}

/// One login.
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
    /// What the server has to say last.
    Last(String),
}

opaque!(Client, Attempt);

impl Client {
    pub fn new(keys: &Keys, mechanism_key: &str) -> Result<Client> {
        Client::after(None, keys, mechanism_key)
    }

    /// `before` itself, with its token, if the keys of its mechanism are the same.
    pub fn after(before: Option<&Client>, keys: &Keys, mechanism_key: &str) -> Result<Client> {
        let mechanism = Mechanism::named(keys.get(mechanism_key).unwrap_or("GSSAPI"), keys, mechanism_key)?;
        if mechanism == Mechanism::Gssapi {
            return Err(ConfigError::invalid(&keys.name(mechanism_key), "GSSAPI", "GSSAPI is not supported"));
        }
        let keys = &keys.of_mechanism(mechanism.name());
        let fingerprint: Arc<[u8]> = keys.sasl_fingerprint().into();
        if let Some(same) = before.filter(|before| before.mechanism == mechanism && before.fingerprint == fingerprint) {
            return Ok(same.clone());
        }
        let modules = mechanism.login_modules(keys)?;
        keys.class(
            "sasl.client.callback.handler.class",
            &["SaslClientCallbackHandler", "OAuthBearerSaslClientCallbackHandler"],
        )?;
        // In Java all modules of a section add to the same credentials.
        let named = modules.iter().find_map(|module| Some((module, module.get("username")?, module.get("password")?)));
        let secret = match (mechanism, named) {
            (Mechanism::OAuthBearer, _) => Secret::Tokens(oauthbearer::Source::new(keys, &modules[0])?),
            (_, Some((module, user, password))) => {
                keys.handler("sasl.login.callback.handler.class", &["AbstractLogin$DefaultLoginCallbackHandler"])?;
                let is_token = module.get("tokenauth").is_some_and(|flag| flag.eq_ignore_ascii_case("true"));
                Secret::Password(Password {
                    user: user.into(),
                    password: password.into(),
                    is_token,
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
        Ok(Client { mechanism, secret: Arc::new(secret), fingerprint })
    }

    pub fn mechanism(&self) -> &'static str {
        self.mechanism.name()
    }

    /// Whether a login can begin. If not, its token is being fetched: ask again in a moment. It does not block.
    pub fn is_ready(&self, wall_ms: i64) -> bool {
        match &*self.secret {
            Secret::Password(_) => true,
            Secret::Tokens(source) => source.is_ready(wall_ms),
        }
    }

    /// Precondition: [`Client::is_ready`].
    pub fn begin(&self) -> Attempt {
        Attempt { client: self.clone(), state: State::First }
    }
}

impl Attempt {
    /// The next message, given the server's last one (at first: none). `None` when the login has succeeded. It may hash a password.
    pub fn step(&mut self, answer: &[u8], wall_ms: i64) -> std::result::Result<Option<Vec<u8>>, String> {
        let state = std::mem::replace(&mut self.state, State::Last(String::new()));
        let message = match (state, &*self.client.secret, self.client.mechanism) {
            (State::Last(expected), ..) if is_equal(expected.as_bytes(), answer) => return Ok(None),
            // The token was refused. The server says why once this is confirmed.
            (State::Last(_), Secret::Tokens(_), _) => "\x01".to_owned(),
            (State::Last(_), ..) => return Err("Invalid server signature in server final message".into()),
            (_, Secret::Tokens(source), _) => source.first(wall_ms)?,
            (State::First, Secret::Password(own), Mechanism::Scram(hash)) => {
                let nonce = scram::nonce();
                let bare = scram::first_bare(&own.user, &nonce, own.is_token);
                let message = format!("n,,{bare}");
                self.state = State::Challenge { hash, bare, nonce };
                message
            }
            (State::First, Secret::Password(own), _) => format!("\0{}\0{}", own.user, own.password),
            (State::Challenge { hash, bare, nonce }, Secret::Password(own), _) => {
                let proven = scram::prove(hash, (&bare, &nonce), &String::from_utf8_lossy(answer), |salt, count| {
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
