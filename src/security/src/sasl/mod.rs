//! The SASL mechanisms GSSAPI, PLAIN, SCRAM and OAUTHBEARER. Callers transport the messages.
//!
//! `server` and `client` are the two sides. `scram` and `oauthbearer` have the messages of both. `jwt` validates tokens
//! with the keys from `jwks`, and `tokens` refreshes a client's own token. `strimzi` implements Strimzi's OAuth
//! classes, and `gssapi` is Kerberos on a listener. `syntax` has Kafka's rules for the unused parts. `grant`
//! configures how tokens are fetched, and `aws` is a tool's login to Amazon MSK. `verified` spares HTTP requests
//! the hashing of a password that has matched before.

pub mod aws;
mod client;
mod grant;
mod gssapi;
mod jwks;
mod jwt;
mod oauthbearer;
mod provider;
mod scram;
mod server;
pub(crate) mod strimzi;
mod syntax;
#[cfg(test)]
mod tests;
mod tokens;
mod verified;

pub use client::{Attempt, Client};
pub use grant::Grant;
pub use gssapi::{BEFORE_CONTENTS, Replays};
pub use jwt::LOGGER as TOKEN_LOGGER;
pub use scram::Credential;
pub use server::{Accounts, Exchange, Identity, LoginFailure, Server, Step, Token};
pub use strimzi::{Inquiry, PRINCIPAL_BUILDER as STRIMZI_PRINCIPAL_BUILDER};
pub use tokens::Tokens;

use crate::{Keys, Result};
use ottla_base::scram::ScramMechanism;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(ScramMechanism),
    OAuthBearer,
    Gssapi,
}

impl Mechanism {
    const ALL: [Mechanism; 5] = [
        Mechanism::Plain,
        Mechanism::OAuthBearer,
        Mechanism::Scram(ScramMechanism::Sha512),
        Mechanism::Gssapi,
        Mechanism::Scram(ScramMechanism::Sha256),
    ];

    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Plain => "PLAIN",
            Mechanism::Scram(ScramMechanism::Sha256) => "SCRAM-SHA-256",
            Mechanism::Scram(ScramMechanism::Sha512) => "SCRAM-SHA-512",
            Mechanism::OAuthBearer => "OAUTHBEARER",
            Mechanism::Gssapi => "GSSAPI",
        }
    }

    /// Kafka lists mechanisms in `HashSet` order. This returns the hash bucket; within a bucket the configured order
    /// applies.
    fn rank(self) -> u8 {
        match self {
            Mechanism::Plain | Mechanism::Scram(ScramMechanism::Sha512) => 0,
            Mechanism::Gssapi => 3,
            Mechanism::Scram(ScramMechanism::Sha256) => 6,
            Mechanism::OAuthBearer => 8,
        }
    }

    /// Parses `name`, which is the value or the default of the setting `key`.
    fn named(name: &str, keys: &Keys, key: &str) -> Result<Mechanism> {
        let found = Mechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name);
        found.ok_or_else(|| {
            ottla_config::ConfigError::invalid(
                &keys.name(key),
                keys.get(key).unwrap_or(name),
                format!("{name} is not supported; GSSAPI, PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER are"),
            )
        })
    }

    /// Returns the suffix of the login module's class name.
    fn module(self) -> &'static str {
        match self {
            Mechanism::Plain => ".PlainLoginModule",
            Mechanism::Scram(_) => ".ScramLoginModule",
            Mechanism::OAuthBearer => ".OAuthBearerLoginModule",
            Mechanism::Gssapi => ".Krb5LoginModule",
        }
    }

    /// Returns the login modules, with those of this mechanism first. There is at least one.
    fn login_modules(self, keys: &Keys) -> Result<Vec<crate::jaas::Module>> {
        keys.class("sasl.login.class", &["DefaultLogin", "KerberosLogin", "OAuthBearerRefreshingLogin"])?;
        let mut modules = crate::jaas::modules(keys)?;
        modules.sort_by_key(|module| !module.class.ends_with(self.module()));
        Ok(modules)
    }
}
