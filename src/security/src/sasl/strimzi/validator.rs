//! `JaasServerOauthValidatorCallbackHandler`: a listener checks tokens by their signature, or asks the identity provider.

use super::PRINCIPAL_BUILDER;
use super::claims::{Rules, TokenType, Verdict};
use super::endpoint::{Authorization, Endpoint};
use super::introspection::{Inquiry, Introspection, Reply};
use super::options::{Effect, OPTIONS, Options};
use crate::jaas::Module;
use crate::sasl::jwks::{Choice, Jwks, Renewal};
use crate::sasl::jwt::{self, Jwt, TOKEN_BYTES_MAX};
use crate::{Keys, Result};
use ottla_config::ConfigError;
use std::sync::Arc;
use std::time::Duration;

const HANDLER: &str = "sasl.server.callback.handler.class";
const BUILDER: &str = "principal.builder.class";
const CLASS: &str = "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
const JWKS: &str = "jwks.endpoint.uri";
const INTROSPECTION: &str = "introspection.endpoint.uri";

pub(crate) struct Validator {
    verification: Verification,
    kind: TokenType,
    rules: Arc<Rules>,
}

/// How a token's claims are authenticated.
enum Verification {
    Signature(Jwks),
    Provider(Introspection),
}

impl Validator {
    /// Builds the validator, or returns `None` if the listener does not use Strimzi's handler.
    pub(crate) fn of(keys: &Keys, module: &Module) -> Result<Option<Validator>> {
        if keys.get(HANDLER) == Some(CLASS) {
            return Validator::new(Options::new(keys, module)?).map(Some);
        }
        if jwt::handler(keys)?.is_some() {
            return Ok(None);
        }
        // Without a handler, unsecured tokens would let anyone be any user. Strimzi's principal builder rejects such
        // tokens.
        let names = [JWKS, INTROSPECTION].map(|name| format!("oauth.{name}"));
        let why = match names.iter().find(|name| module.get(name).is_some()) {
            Some(name) => format!("The JAAS option {name} is set, but no token would be checked against it"),
            None if keys.get(BUILDER) == Some(PRINCIPAL_BUILDER) => {
                format!("{} is Strimzi's, but no token would be checked", keys.name(BUILDER))
            }
            None => return Ok(None),
        };
        Err(ConfigError(format!("{why}: set {} to {CLASS}", keys.own_name(HANDLER))))
    }

    fn new(options: Options<'_>) -> Result<Validator> {
        let mut rejected = OPTIONS.iter().filter(|(_, effect)| *effect == Effect::Rejected);
        if let Some((name, _)) = rejected.find(|(name, _)| options.get(name).is_some()) {
            return Err(
                options.invalid(name, "is not supported, and ignoring it would accept more tokens than intended")
            );
        }
        let rules = Arc::new(Rules::new(options)?);
        let is_jwt = options.flag_or_opposite("access.token.is.jwt", "tokens.not.jwt")?;
        let checks_type = options.flag_or_opposite("check.access.token.type", "validation.skip.type.check")?;
        let endpoints = (Endpoint::of_validator(options, JWKS)?, Endpoint::of_validator(options, INTROSPECTION)?);
        let (verification, kind) = match endpoints {
            (Some(_), None) if !is_jwt => return Err(options.invalid(JWKS, "needs oauth.access.token.is.jwt=true")),
            (Some(endpoint), None) => {
                let kind = if checks_type { TokenType::Bearer } else { TokenType::Any };
                (Verification::Signature(keys_at(endpoint, options)?), kind)
            }
            (None, Some(endpoint)) => {
                let kind = options.owned("valid.token.type").map_or(TokenType::Any, TokenType::Named);
                (Verification::Provider(Introspection::new(endpoint, options, Arc::clone(&rules))?), kind)
            }
            _ => return Err(options.invalid(JWKS, format!("or oauth.{INTROSPECTION} must be set, and not both"))),
        };
        Ok(Validator { verification, kind, rules })
    }

    pub(crate) fn has_introspection(&self) -> bool {
        matches!(self.verification, Verification::Provider(_))
    }

    /// Starts introspection, if `token` needs it.
    pub(crate) fn ask(&self, token: &str) -> Option<(Inquiry, Reply)> {
        self.provider_for(token).map(|provider| provider.ask(token))
    }

    /// Like [`Validator::validate`], but runs any introspection itself and blocks on it.
    pub(crate) fn validate_blocking(&self, token: &str, wall_ms: i64) -> Verdict {
        let reply = self.provider_for(token).map(|provider| provider.ask_blocking(token));
        self.validate(token, reply.as_ref(), wall_ms)
    }

    fn provider_for(&self, token: &str) -> Option<&Introspection> {
        match &self.verification {
            Verification::Provider(provider) if (1..=TOKEN_BYTES_MAX).contains(&token.len()) => Some(provider),
            _ => None,
        }
    }

    /// Validates a token. `reply` must come from [`Validator::ask`] for the same token.
    pub(crate) fn validate(&self, token: &str, reply: Option<&Reply>, wall_ms: i64) -> Verdict {
        match &self.verification {
            Verification::Signature(keys) => {
                let jwt = Jwt::parse(token).ok_or("Failed to parse JWT")?;
                if !jwt.header["crit"].is_null() || !keys.have_signed(&jwt) {
                    return Err("Invalid token signature, or its signing key is unknown or no longer valid");
                }
                self.rules.check_claims(&jwt.claims, None, &self.kind, wall_ms)
            }
            Verification::Provider(_) => {
                let responses = reply.and_then(|reply| reply.get()).ok_or("Failed to introspect token")?;
                if responses.claims["active"] != true {
                    return Err("Token not active");
                }
                self.rules.check_claims(&responses.claims, responses.user_info.as_ref(), &self.kind, wall_ms)
            }
        }
    }
}

fn keys_at(endpoint: Endpoint, options: Options<'_>) -> Result<Jwks> {
    let refresh_s = options.count("jwks.refresh.seconds", 300, 1)?;
    let renewal = Renewal {
        interval: Duration::from_secs(refresh_s),
        pause: Duration::from_secs(options.count("jwks.refresh.min.pause.seconds", 1, 0)?.clamp(1, refresh_s)),
        expiry: Duration::from_secs(options.count("jwks.expiry.seconds", 360, refresh_s + 60)?),
        fails_fast: options.flag("fail.fast", true)?,
    };
    let choice = if options.flag("jwks.ignore.key.use", false)? { Choice::Named } else { Choice::NamedForSignatures };
    let login = Authorization::of(options)?;
    let read = move || endpoint.call_blocking(login.header()?.as_deref(), &[]);
    let keys = Jwks::following(format!("oauth.{JWKS}"), read, renewal, choice);
    keys.map_err(|why| options.invalid(JWKS, format!("cannot be used: {why}")))
}
