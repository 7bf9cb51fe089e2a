//! `JaasClientOauthLoginCallbackHandler`: where a tool or a node gets its own token.
//!
//! `Tokens` decides when a token is fetched, and how failures are retried.

use super::claims::seconds;
use super::endpoint::{Endpoint, Secret, basic};
use super::options::{EXTENSION, Options};
use crate::http::Failure;
use crate::jaas::Module;
use crate::sasl::oauthbearer::encoded;
use crate::sasl::tokens::{Fetched, Tokens};
use crate::{Keys, Result};
use serde_json::Value;

pub(crate) const CLASS: &str = "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";

/// A request to the token endpoint (RFC 6749, 4.3, 4.4 and 6; RFC 7523, 2.2).
struct Grant {
    endpoint: Endpoint,
    login: Option<String>,
    fields: Vec<(&'static str, Secret)>,
}

/// The client's tokens, and its SASL extensions.
pub(crate) fn source(keys: &Keys, module: &Module) -> Result<(Tokens, Vec<(String, String)>)> {
    const LIFE: &str = "max.token.expiry.seconds";
    let options = Options::new(keys, module)?;
    let life_s_max = match options.number(LIFE)? {
        Some(1..) => Some(options.count(LIFE, 0, 60)? as i64),
        _ => None,
    };
    let tokens = match Secret::of(options, "access.token")? {
        Some(token) => Tokens::of(move || Ok(Fetched { token: token.read()?, life_s: life_s_max })),
        None => {
            let grant = Grant::new(options)?;
            Tokens::of(move || {
                let Fetched { token, life_s } = grant.fetch()?;
                Ok(Fetched { token, life_s: life_s.into_iter().chain(life_s_max).min() })
            })
        }
    };
    Ok((tokens, extensions(options)?))
}

/// Returns the configured SASL extensions, validated against RFC 7628, 3.1.
fn extensions(options: Options<'_>) -> Result<Vec<(String, String)>> {
    let extension = |option: &str| {
        let (name, value) = (&option[EXTENSION.len()..], options.get(option).unwrap_or_default());
        if name.is_empty() || name == "auth" || !name.bytes().all(|byte| byte.is_ascii_alphabetic()) {
            return Err(options
                .invalid(option, "is not a valid extension: its name must have only letters, and must not be auth"));
        }
        if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic() || b" \t\r\n".contains(&byte)) {
            return Err(options.invalid(option, "is empty, or is not printable ASCII"));
        }
        Ok((name.to_owned(), value.to_owned()))
    };
    options.of_jaas().filter(|option| option.starts_with(EXTENSION)).map(extension).collect()
}

impl Grant {
    /// If several kinds of credentials are configured, Strimzi's order of precedence applies.
    fn new(options: Options<'_>) -> Result<Grant> {
        let missing = |name, when| options.invalid(name, format!("must be set {when}"));
        let without_token = "unless oauth.access.token or its location is";
        let endpoint = Endpoint::of(options, "token.endpoint.uri")?;
        let endpoint = endpoint.ok_or_else(|| missing("token.endpoint.uri", without_token))?;
        let id = options.get("client.id").ok_or_else(|| missing("client.id", without_token))?;
        let secret = options.get("client.secret");
        let text = |text: &str| Secret::Text(text.to_owned());
        let own_grant = text(options.get("client.credentials.grant.type").unwrap_or("client_credentials"));
        let (secret, mut fields) = if let Some(token) = Secret::of(options, "refresh.token")? {
            (secret, vec![("grant_type", text("refresh_token")), ("refresh_token", token), ("client_id", text(id))])
        } else if let Some(user) = options.get("password.grant.username") {
            let password = options.get("password.grant.password");
            let password =
                password.ok_or_else(|| missing("password.grant.password", "together with the user's name"))?;
            let fields = vec![("grant_type", text("password")), ("username", text(user)), ("password", text(password))];
            (secret.or(Some("")), fields)
        } else if secret.is_some() {
            (secret, vec![("grant_type", own_grant)])
        } else if let Some(assertion) = Secret::of(options, "client.assertion")? {
            let kind = options.get("client.assertion.type");
            let kind = text(kind.unwrap_or("urn:ietf:params:oauth:client-assertion-type:jwt-bearer"));
            let own = [("client_id", text(id)), ("client_assertion", assertion), ("client_assertion_type", kind)];
            (None, [("grant_type", own_grant)].into_iter().chain(own).collect())
        } else {
            return Err(missing("client.secret", "unless there is a token, a user's password or an assertion"));
        };
        fields.extend(["scope", "audience"].into_iter().filter_map(|name| Some((name, text(options.get(name)?)))));
        Ok(Grant { endpoint, login: secret.map(|secret| basic(&encoded(id), &encoded(secret))), fields })
    }

    fn fetch(&self) -> std::result::Result<Fetched, Failure> {
        let values: Vec<_> =
            self.fields.iter().map(|(_, value)| value.read()).collect::<std::result::Result<_, _>>()?;
        let fields: Vec<_> = self.fields.iter().zip(&values).map(|((name, _), value)| (*name, &**value)).collect();
        let response = self.endpoint.call_blocking(self.login.as_deref(), &fields)?;
        let response = serde_json::from_slice::<Value>(&response).unwrap_or_default();
        let token = response["access_token"].as_str().map(str::trim).filter(|token| !token.is_empty());
        let none = || Failure { why: "the response of the token endpoint has no access_token".into(), is_final: true };
        Ok(Fetched { token: token.ok_or_else(none)?.to_owned(), life_s: seconds(&response["expires_in"]) })
    }
}
