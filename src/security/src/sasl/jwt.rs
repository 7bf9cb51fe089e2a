//! Validates a JWT (RFC 7519), and extracts its user.
//!
//! Invariant: a listener accepts either signed or unsecured tokens, never both. The token's `alg` header does not
//! select between them (CVE-2026-33557).

use super::jwks::Jwks;
use super::server::Identity;
use crate::jaas::Module;
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_config::ConfigError;
use serde_json::Value;
use std::collections::BTreeSet;

const HANDLER: &str = "sasl.server.callback.handler.class";
const SIGNED: &str = "OAuthBearerValidatorCallbackHandler";
const UNSECURED: &str = "OAuthBearerUnsecuredValidatorCallbackHandler";
const JWKS: &str = "sasl.oauthbearer.jwks.endpoint.url";
/// The logger of the warnings about tokens.
pub const LOGGER: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
/// The maximum size of a token, which is parsed before its sender is authenticated.
pub(crate) const TOKEN_BYTES_MAX: usize = 128 * 1024;
/// Kafka converts a session's lifetime to nanoseconds, and closes the connection if that overflows.
const KAFKA_LIFETIME_MS_MAX: i64 = i64::MAX / 1_000_000;

/// A parsed but unverified token.
pub(crate) struct Jwt<'a> {
    pub header: Value,
    pub claims: Value,
    pub signed: &'a str,
    pub signature: Vec<u8>,
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

/// Replaces unpaired surrogates, as in a truncated name, with U+FFFD. Java strings can hold them, but Rust strings
/// cannot.
fn replace_unpaired_surrogates(mut json: String) -> String {
    let unit = |json: &str, at: usize| u16::from_str_radix(json.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let mut at = 0;
    while let Some(next) = json.as_bytes().iter().skip(at).position(|byte| *byte == b'\\') {
        at += next;
        at += match (unit(&json, at), unit(&json, at + 6)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => 12,
            (Some(0xD800..=0xDFFF), _) => {
                json.replace_range(at..at + 6, "\\uFFFD");
                6
            }
            _ => 2,
        };
    }
    json
}

impl Jwt<'_> {
    pub(crate) fn parse(token: &str) -> Option<Jwt<'_>> {
        let (signed, signature) = token.rsplit_once('.').filter(|_| token.len() <= TOKEN_BYTES_MAX)?;
        let (header, claims) = signed.split_once('.')?;
        let object = |text| {
            let json = replace_unpaired_surrogates(String::from_utf8(decoded(text)?).ok()?);
            serde_json::from_str::<Value>(&json).ok().filter(Value::is_object)
        };
        Some(Jwt { header: object(header)?, claims: object(claims)?, signed, signature: decoded(signature)? })
    }

    pub(crate) fn time_ms(&self, claim: &str) -> Option<i64> {
        self.claims[claim].as_f64().map(|seconds| (seconds * 1000.0).round() as i64)
    }

    /// Whether a claim equals `text`, or is a list that contains it.
    fn has(&self, claim: &str, text: &str) -> bool {
        let claim = &self.claims[claim];
        claim == text || claim.as_array().is_some_and(|all| all.iter().any(|one| one == text))
    }
}

/// The rejection of a token.
#[derive(Debug)]
pub(super) struct InvalidToken {
    /// The error for the client (RFC 7628).
    pub status: String,
    /// The reason, for the log.
    pub why: &'static str,
}

pub(super) struct Validator {
    kind: Kind,
    user_claim: String,
    scope_claim: String,
    skew_ms: i64,
    has_session_limit: bool,
    /// Whether `--as-version` names an older release.
    is_older_release: bool,
}

enum Kind {
    Unsecured {
        scopes: Vec<String>,
    },
    /// The audience and the issuer are checked only if they are configured.
    Signed {
        keys: Jwks,
        audiences: Vec<String>,
        issuer: Option<String>,
    },
}

/// Whether the names in a scope claim are distinct and not blank. As in Kafka, a string counts as one name.
fn has_distinct_names(scope: &Value) -> bool {
    let names = match scope {
        Value::Array(names) => names.as_slice(),
        Value::String(_) => std::slice::from_ref(scope),
        _ => &[],
    };
    let mut seen = BTreeSet::new();
    names.iter().all(|name| name.as_str().map(str::trim).is_some_and(|name| !name.is_empty() && seen.insert(name)))
}

/// Whether the listener shortens a session enough that Kafka accepts a token with any expiry.
fn has_session_limit(keys: &Keys) -> bool {
    keys.number::<i64>("connections.max.reauth.ms").is_ok_and(|ms| (1..=KAFKA_LIFETIME_MS_MAX).contains(&ms))
}

/// Which of Kafka's two handlers a listener names.
pub(super) fn handler(keys: &Keys) -> Result<Option<&'static str>> {
    keys.handler(HANDLER, &[SIGNED, UNSECURED])
}

impl Validator {
    pub(super) fn new(keys: &Keys, module: &Module) -> Result<Validator> {
        match (handler(keys)?, keys.get(JWKS)) {
            (Some(SIGNED), _) => Validator::signed(keys, module),
            (None, Some(_)) => Err(ConfigError(format!(
                "{} is set, but no token would be checked against it: set {} to org.apache.kafka.common.security.oauthbearer.{SIGNED}",
                keys.name(JWKS),
                keys.own_name(HANDLER)
            ))),
            _ => Validator::unsecured(keys, module),
        }
    }

    pub(crate) fn is_unsecured(&self) -> bool {
        matches!(self.kind, Kind::Unsecured { .. })
    }

    fn unsecured(keys: &Keys, module: &Module) -> Result<Validator> {
        tracing::warn!(
            target: LOGGER,
            "OAUTHBEARER accepts unsigned tokens, so anybody can log in as any user. Use this only for tests. In \
             production, set {} to org.apache.kafka.common.security.oauthbearer.{SIGNED}.",
            keys.own_name(HANDLER)
        );
        let option = |name: &str, default| module.get(&format!("unsecuredValidator{name}")).map_or(default, str::trim);
        let skew_ms = option("AllowableClockSkewMs", "0").parse::<u32>();
        let skew_ms = skew_ms
            .map_err(|_| ConfigError("unsecuredValidatorAllowableClockSkewMs must be a number, 0 or more".into()))?
            .into();
        let scopes = option("RequiredScope", "").split_whitespace().map(str::to_owned).collect();
        Ok(Validator {
            kind: Kind::Unsecured { scopes },
            user_claim: option("PrincipalClaimName", "sub").into(),
            scope_claim: option("ScopeClaimName", "scope").into(),
            skew_ms,
            has_session_limit: has_session_limit(keys),
            is_older_release: keys.strictness.release().is_some(),
        })
    }

    fn signed(keys: &Keys, module: &Module) -> Result<Validator> {
        keys.class("sasl.oauthbearer.jwt.validator.class", &["DefaultJwtValidator", "BrokerJwtValidator"])?;
        for claim in ["audience", "issuer"] {
            let (expected, unverified) =
                (format!("sasl.oauthbearer.expected.{claim}"), format!("sasl.oauthbearer.allow.unverified.{claim}"));
            if keys.get(&expected).is_none() && !keys.flag(&unverified)? {
                return Err(ConfigError(format!(
                    "The OAuth validator for the broker requires \"{expected}\" to be configured. Set it, or set \"{unverified}\" to true \
                     to accept tokens regardless of their {claim}"
                )));
            }
        }
        let kind = Kind::Signed {
            keys: Jwks::new(keys, JWKS, module)?,
            audiences: keys.list("sasl.oauthbearer.expected.audience"),
            issuer: keys.get("sasl.oauthbearer.expected.issuer").map(str::to_owned),
        };
        let skew_ms = 1000 * i64::from(keys.number::<u32>("sasl.oauthbearer.clock.skew.seconds")?);
        Ok(Validator {
            kind,
            user_claim: keys.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").into(),
            scope_claim: keys.get("sasl.oauthbearer.scope.claim.name").unwrap_or("scope").into(),
            skew_ms,
            has_session_limit: has_session_limit(keys),
            is_older_release: keys.strictness.release().is_some(),
        })
    }

    /// Validates a token, and returns its user.
    pub(super) fn validate(&self, token: &str, wall_ms: i64) -> std::result::Result<Identity, InvalidToken> {
        let invalid = |why| InvalidToken { status: r#"{"status":"invalid_token"}"#.to_owned(), why };
        let jwt = Jwt::parse(token).ok_or_else(|| invalid("it is not a JWT"))?;
        let identity = self.check_claims(&jwt, wall_ms).map_err(invalid)?;
        if let Some(why) = self.rejection_by_kafka(&jwt, wall_ms) {
            return Err(invalid(why));
        }
        match &self.kind {
            Kind::Unsecured { scopes } if !scopes.iter().all(|scope| jwt.has(&self.scope_claim, scope)) => {
                let status = format!(r#"{{"status":"insufficient_scope", "scope":"[{}]"}}"#, scopes.join(", "));
                Err(InvalidToken { status, why: "it is missing a required scope" })
            }
            _ => Ok(identity),
        }
    }

    /// Returns the reason why Kafka would reject a token that has passed [`Validator::check_claims`].
    fn rejection_by_kafka(&self, jwt: &Jwt<'_>, wall_ms: i64) -> Option<&'static str> {
        let claims = &jwt.claims;
        let scope = &claims[&self.scope_claim];
        let expiry_ms = jwt.time_ms("exp")?;
        let overflows = !self.has_session_limit && expiry_ms.saturating_sub(wall_ms) > KAFKA_LIFETIME_MS_MAX;
        // The overflow has only been observed in the current release.
        if overflows && !self.is_older_release {
            return Some("it expires in centuries, so its exp claim is probably not in seconds");
        }
        let is_signed = matches!(self.kind, Kind::Signed { .. });
        let has_wrong_type = if is_signed {
            !(claims["jti"].is_null() || claims["jti"].is_string())
                || claims["aud"].as_array().is_some_and(|all| !all.iter().all(Value::is_string))
        } else {
            scope.is_number() || claims.get("iat").is_some_and(Value::is_null)
        };
        if has_wrong_type {
            Some("its jti, aud, iat or scope claim has the wrong type")
        } else if is_signed && !has_distinct_names(scope) {
            Some("its scope is empty, or lists an empty or repeated name")
        } else if is_signed && !(0..=expiry_ms).contains(&jwt.time_ms("iat")?) {
            Some("its iat claim is negative, or later than its expiry")
        } else {
            None
        }
    }

    fn check_claims(&self, jwt: &Jwt<'_>, wall_ms: i64) -> std::result::Result<Identity, &'static str> {
        let ensure = |holds: bool, why| if holds { Ok(()) } else { Err(why) };
        let begin = match &self.kind {
            Kind::Unsecured { .. } => {
                ensure(
                    jwt.header["alg"] == "none" && jwt.signature.is_empty(),
                    "this listener accepts unsecured tokens only",
                )?;
                "iat"
            }
            Kind::Signed { keys, audiences, issuer } => {
                ensure(jwt.header["crit"].is_null() && keys.have_signed(jwt), "no key of the JWKS has signed it")?;
                ensure(
                    audiences.is_empty() || audiences.iter().any(|audience| jwt.has("aud", audience)),
                    "it is for another audience",
                )?;
                ensure(
                    issuer.as_ref().is_none_or(|issuer| jwt.claims["iss"] == **issuer),
                    "it is from another issuer",
                )?;
                ensure(jwt.time_ms("iat").is_some(), "it does not say when it was issued")?;
                "nbf"
            }
        };
        let expiry_ms = jwt.time_ms("exp").ok_or("it does not say when it expires")?;
        ensure(wall_ms - self.skew_ms < expiry_ms, "it has expired")?;
        ensure(
            jwt.claims[begin].is_null() || jwt.time_ms(begin).is_some_and(|ms| ms <= wall_ms + self.skew_ms),
            "it is not valid yet",
        )?;
        let user = jwt.claims[&self.user_claim]
            .as_str()
            .map(str::trim)
            // Two names with different unpaired surrogates must not map to the same user.
            .filter(|user| !user.is_empty() && !user.contains(char::REPLACEMENT_CHARACTER))
            .ok_or("it names no user")?;
        Ok(Identity { expiry_ms: Some(expiry_ms), ..Identity::of(user) })
    }
}
