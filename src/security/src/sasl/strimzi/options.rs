//! Every option of Strimzi's `Config`, `ServerConfig` and `ClientConfig`, and where its value comes from.
//!
//! As in Strimzi, the first of these wins: `-Doauth.client.id`, the variable `OAUTH_CLIENT_ID`, the variable
//! `oauth.client.id`, the JAAS option. A listener and a client may share all four, so each ignores the other's options.

use crate::jaas::Module;
use crate::sasl::provider;
use crate::{Keys, Result};
use ottla_config::ConfigError;
use std::fmt::Display;

const PREFIX: &str = "oauth.";
/// Options with this prefix are a client's SASL extensions.
pub(crate) const EXTENSION: &str = "sasl.extension.";

/// What Ottla does about an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Honoured,
    /// The option is ignored, because it affects neither authentication nor the user name.
    Harmless,
    /// The option prevents a listener from starting.
    Rejected,
}

/// All options, without the prefix `oauth.`. A test compares this with the table in docs/reference/strimzi-oauth.md.
pub(super) const OPTIONS: [(&str, Effect); 58] = {
    use Effect::*;
    [
        ("access.token", Honoured),
        ("access.token.is.jwt", Honoured),
        ("access.token.location", Honoured),
        ("audience", Honoured),
        ("check.access.token.type", Honoured),
        ("check.audience", Honoured),
        ("check.issuer", Honoured),
        ("client.assertion", Honoured),
        ("client.assertion.location", Honoured),
        ("client.assertion.type", Honoured),
        ("client.credentials.grant.type", Honoured),
        ("client.id", Honoured),
        ("client.secret", Honoured),
        ("config.id", Harmless),
        ("connect.timeout.seconds", Honoured),
        ("crypto.provider.bouncycastle", Harmless),
        ("crypto.provider.bouncycastle.position", Harmless),
        ("custom.claim.check", Rejected),
        ("enable.metrics", Harmless),
        ("fail.fast", Honoured),
        ("fallback.username.claim", Honoured),
        ("fallback.username.prefix", Honoured),
        ("force.jsonpath.username.extraction", Honoured),
        ("groups.claim", Harmless),
        ("groups.claim.delimiter", Harmless),
        ("http.retries", Honoured),
        ("http.retry.pause.millis", Honoured),
        ("include.accept.header", Honoured),
        ("introspection.endpoint.uri", Honoured),
        ("introspection.token.param.name", Honoured),
        ("jwks.endpoint.uri", Honoured),
        ("jwks.expiry.seconds", Honoured),
        ("jwks.ignore.key.use", Honoured),
        ("jwks.refresh.min.pause.seconds", Honoured),
        ("jwks.refresh.seconds", Honoured),
        ("max.token.expiry.seconds", Honoured),
        ("password.grant.password", Honoured),
        ("password.grant.username", Honoured),
        ("read.timeout.seconds", Honoured),
        ("refresh.token", Honoured),
        ("refresh.token.location", Honoured),
        ("scope", Honoured),
        ("server.bearer.token", Honoured),
        ("server.bearer.token.location", Honoured),
        ("ssl.endpoint.identification.algorithm", Honoured),
        ("ssl.secure.random.implementation", Harmless),
        ("ssl.truststore.certificates", Honoured),
        ("ssl.truststore.location", Honoured),
        ("ssl.truststore.password", Honoured),
        ("ssl.truststore.type", Honoured),
        ("token.endpoint.uri", Honoured),
        ("tokens.not.jwt", Honoured),
        ("userinfo.endpoint.uri", Honoured),
        ("username.claim", Honoured),
        ("username.prefix", Honoured),
        ("valid.issuer.uri", Honoured),
        ("valid.token.type", Honoured),
        ("validation.skip.type.check", Honoured),
    ]
};

/// The options that the environment sets, by their names without `oauth.`.
pub(crate) fn variables(variable: impl Fn(&str) -> Option<String>) -> impl Iterator<Item = (&'static str, String)> {
    OPTIONS.into_iter().filter_map(move |(name, _)| {
        let whole = format!("{PREFIX}{name}");
        Some((name, variable(&whole.to_uppercase().replace('.', "_")).or_else(|| variable(&whole))?))
    })
}

/// The options of one login module. Their names leave out `oauth.`.
#[derive(Clone, Copy)]
pub(super) struct Options<'a> {
    pub keys: &'a Keys,
    module: &'a Module,
}

impl<'a> Options<'a> {
    /// Rejects unknown options, which may be misspelled, or may be security checks of a later Strimzi release.
    pub(super) fn new(keys: &'a Keys, module: &'a Module) -> Result<Options<'a>> {
        let options = Options { keys, module };
        let set = module.options.keys().map(String::as_str).chain(keys.java.names());
        let is_known = |name: &str| name.starts_with(EXTENSION) || OPTIONS.iter().any(|(known, _)| *known == name);
        match set.filter_map(|name| name.strip_prefix(PREFIX)).find(|name| !is_known(name)) {
            Some(name) => Err(options.invalid(name, "is not an option of Strimzi's OAuth 0.18")),
            None => Ok(options),
        }
    }

    pub(super) fn get(self, name: &str) -> Option<&'a str> {
        debug_assert!(name.starts_with(EXTENSION) || OPTIONS.iter().any(|(known, _)| *known == name), "{name}");
        self.outside_jaas(name).or_else(|| self.module.get(&format!("{PREFIX}{name}")))
    }

    fn outside_jaas(self, name: &str) -> Option<&'a str> {
        self.keys.java.get(&format!("{PREFIX}{name}")).or_else(|| self.keys.java.oauth_variable(name))
    }

    pub(super) fn owned(self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    /// The names of the JAAS options.
    pub(crate) fn of_jaas(self) -> impl Iterator<Item = &'a str> {
        self.module.options.keys().filter_map(|name| name.strip_prefix(PREFIX))
    }

    pub(super) fn flag(self, name: &str, default: bool) -> Result<bool> {
        match self.get(name).map(str::to_lowercase).as_deref() {
            None => Ok(default),
            Some("true" | "yes" | "y" | "1") => Ok(true),
            Some("false" | "no" | "n" | "0") => Ok(false),
            // Quote the value verbatim, so that the log can still redact a Secret in it.
            Some(_) => {
                let value = self.get(name).unwrap_or_default();
                Err(self.invalid(name, format!("is {value}, but must be either true or false")))
            }
        }
    }

    /// A flag that is true by default, and has an older name with the opposite meaning.
    pub(crate) fn flag_or_opposite(self, name: &str, opposite: &str) -> Result<bool> {
        match (self.get(name), self.get(opposite)) {
            (Some(_), Some(_)) => {
                Err(self.invalid(name, format!("is set together with {PREFIX}{opposite}: use one of them")))
            }
            (_, None) => self.flag(name, true),
            (None, Some(_)) => Ok(!self.flag(opposite, false)?),
        }
    }

    pub(super) fn number(self, name: &str) -> Result<Option<i32>> {
        let parsed =
            |text: &str| text.parse().map_err(|_| self.invalid(name, format!("is {text}, but must be a number")));
        self.get(name).map(parsed).transpose()
    }

    /// Parses a numeric option, which must be `least` or more.
    pub(super) fn count(self, name: &str, default: u64, least: u64) -> Result<u64> {
        let number = self.number(name)?.map_or(default as i64, i64::from);
        let too_small = || self.invalid(name, format!("is {number}, but must be at least {least}"));
        u64::try_from(number).ok().filter(|count| *count >= least).ok_or_else(too_small)
    }

    /// Rejects a URL in dynamic configuration unless the node's allow list contains it. Strimzi has no such list.
    /// Without it, a user who may alter configurations could send any file to any server (CVE-2025-27817).
    pub(crate) fn check_allowed(self, name: &str, url: &str) -> Result<()> {
        let is_from_network = self.keys.is_dynamic("sasl.jaas.config") && self.outside_jaas(name).is_none();
        if !is_from_network || provider::is_allowed(self.keys, url) {
            return Ok(());
        }
        let url = ottla_config::secrets::shown_address(url);
        Err(self.invalid(name, format!("is in a dynamic value, so -D{} has to list {url}", provider::ALLOWED)))
    }

    /// Builds the error for an option. `why` follows the option's name, and must not contain a secret.
    pub(super) fn invalid(self, name: &str, why: impl Display) -> ConfigError {
        let source = match (self.keys.java.get(&format!("{PREFIX}{name}")), self.keys.java.oauth_variable(name)) {
            (Some(_), _) => " (a Java option)",
            (None, Some(_)) => " (an environment variable)",
            (None, None) => "",
        };
        ConfigError(format!("The OAuth option {PREFIX}{name}{source} {why}"))
    }
}
