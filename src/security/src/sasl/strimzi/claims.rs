//! Validates a token's claims, and extracts the user name. It does no I/O.
//!
//! As in Strimzi, no clock skew is allowed, and `nbf` is ignored. A `null` claim yields no user, whereas Strimzi turns
//! it into the user "null".

use super::options::Options;
use crate::Result;
use crate::sasl::Identity;
use serde_json::Value;

/// The result of validating a token. The error is sent to the client.
pub(super) type Verdict = std::result::Result<Identity, &'static str>;

pub(crate) struct Rules {
    issuer: Option<String>,
    audience: Option<String>,
    /// The claims that name the user, each with its prefix. The first one present in a token is used.
    names: Vec<(Claim, String)>,
}

/// The required token type.
pub(crate) enum TokenType {
    Any,
    /// `Bearer` in the claim `typ`, or else in `token_type`.
    Bearer,
    /// This text in `token_type`.
    Named(String),
}

enum Claim {
    Top(String),
    /// The path of a nested claim, outermost name first. The claim's value is trimmed.
    Nested(Vec<String>),
}

impl Rules {
    pub(crate) fn new(options: Options<'_>) -> Result<Rules> {
        let issuer = options.owned("valid.issuer.uri");
        if options.flag("check.issuer", true)? && issuer.is_none() {
            return Err(options.invalid("valid.issuer.uri", "must be set, or oauth.check.issuer has to be false"));
        }
        let no_id = || options.invalid("client.id", "must be set when oauth.check.audience is true");
        let audience = options.flag("check.audience", false)?.then(|| options.owned("client.id").ok_or_else(no_id));
        let mut names = Vec::new();
        for which in ["username", "fallback.username"] {
            let (claim, prefix) = (format!("{which}.claim"), options.owned(&format!("{which}.prefix")));
            match Claim::of(options, &claim)? {
                Some(_) if which != "username" && names.is_empty() => {
                    return Err(options.invalid("username.claim", format!("must be set when oauth.{claim} is set")));
                }
                Some(claim) => names.push((claim, prefix.unwrap_or_default())),
                None if prefix.is_some() => {
                    return Err(options.invalid(&claim, format!("must be set when oauth.{which}.prefix is set")));
                }
                None => {}
            }
        }
        Ok(Rules { issuer, audience: audience.transpose()?, names })
    }

    /// Validates the claims, and returns the user. `user_info` is the response of the userinfo endpoint, if it was
    /// queried.
    pub(crate) fn check_claims(
        &self,
        claims: &Value,
        user_info: Option<&Value>,
        kind: &TokenType,
        wall_ms: i64,
    ) -> Verdict {
        let ensure = |holds: bool, why| if holds { Ok(()) } else { Err(why) };
        let is = |claim: &Value, expected: &str| text(claim).is_some_and(|text| text == expected);
        let expiry_ms = seconds(&claims["exp"]).ok_or("Expiry not set")?.saturating_mul(1000);
        ensure(wall_ms <= expiry_ms, "Token expired")?;
        ensure(self.issuer.as_ref().is_none_or(|issuer| is(&claims["iss"], issuer)), "Issuer not allowed")?;
        let is_of_type = match kind {
            TokenType::Any => true,
            TokenType::Bearer => is(claims.get("typ").unwrap_or(&claims["token_type"]), "Bearer"),
            TokenType::Named(name) => is(&claims["token_type"], name),
        };
        ensure(is_of_type, "Token type not set or not allowed")?;
        let is_for_us = self.audience.as_ref().is_none_or(|audience| match &claims["aud"] {
            Value::String(all) => all.split(' ').any(|one| ottla_java::trim(one) == audience),
            Value::Array(all) => all.iter().any(|one| is(one, audience)),
            _ => false,
        });
        ensure(is_for_us, "Expected audience not available in the token")?;
        let subject = |claims: &Value| text(&claims["sub"]).filter(|user| !user.is_empty());
        let user = match self.names.is_empty() {
            true => user_info.and_then(subject).or_else(|| subject(claims)),
            false => self.named_user(claims).or_else(|| self.named_user(user_info?)),
        };
        // Two names with different unpaired surrogates must not map to the same user.
        let user = user.filter(|user| !user.contains(char::REPLACEMENT_CHARACTER));
        let user =
            user.ok_or("Failed to extract principal - check usernameClaim, fallbackUsernameClaim configuration")?;
        Ok(Identity { expiry_ms: Some(expiry_ms), ..Identity::of(&user) })
    }

    /// Returns the user name from the configured claims.
    pub(crate) fn named_user(&self, claims: &Value) -> Option<String> {
        self.names.iter().find_map(|(claim, prefix)| {
            let name = match claim {
                Claim::Top(name) => text(&claims[name])?,
                Claim::Nested(path) => {
                    ottla_java::trim(&text(path.iter().fold(claims, |outer, name| &outer[name]))?).to_owned()
                }
            };
            (!name.is_empty()).then(|| format!("{prefix}{name}"))
        })
    }
}

impl Claim {
    fn of(options: Options<'_>, name: &str) -> Result<Option<Claim>> {
        let is_forced = options.flag("force.jsonpath.username.extraction", false)?;
        let Some(text) = options.get(name).map(str::trim).filter(|text| !text.is_empty()) else { return Ok(None) };
        if !is_forced && !text.starts_with('[') {
            return Ok(Some(Claim::Top(text.to_owned())));
        }
        let why = || {
            format!(
                "is {text}, but Ottla supports only JsonPath expressions that consist of names, such as \
                 ['user'].['name']"
            )
        };
        path(text).map(|path| Some(Claim::Nested(path))).ok_or_else(|| options.invalid(name, why()))
    }
}

/// Splits a simple JsonPath such as `$.a.b`, `['a'].['b']` or `[a][b]` into names. Returns `None` for other
/// expressions.
fn path(text: &str) -> Option<Vec<String>> {
    let is_plain = |name: &str| {
        name.starts_with(|letter: char| letter.is_alphabetic() || letter == '_')
            && name.chars().all(|letter| letter.is_alphanumeric() || "_-".contains(letter))
    };
    let mut rest = text.strip_prefix('$').unwrap_or(text);
    let mut names = Vec::new();
    while !rest.is_empty() {
        rest = rest.strip_prefix('.').unwrap_or(rest);
        let (name, after) = match rest.as_bytes() {
            [b'[', quote @ (b'\'' | b'"'), ..] => {
                let (name, after) = rest[2..].split_once(char::from(*quote))?;
                (Some(name).filter(|name| !name.contains('\\'))?, after.strip_prefix(']')?)
            }
            [b'[', ..] => rest[1..].split_once(']').filter(|(name, _)| is_plain(name))?,
            _ => Some(rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len()))).filter(|(name, _)| is_plain(name))?,
        };
        names.push(name.to_owned());
        rest = after;
    }
    Some(names).filter(|names| !names.is_empty())
}

/// Converts a claim to text, as Jackson's `asText` does.
fn text(claim: &Value) -> Option<String> {
    match claim {
        Value::String(text) => Some(text.clone()),
        Value::Bool(flag) => Some(flag.to_string()),
        // Floats are excluded, because rounding could map two long numbers to the same user.
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        _ => None,
    }
}

/// Reads a number of seconds, which some providers encode as a string.
pub(super) fn seconds(claim: &Value) -> Option<i64> {
    claim.as_f64().map(|seconds| seconds as i64).or_else(|| claim.as_str()?.trim().parse().ok())
}
