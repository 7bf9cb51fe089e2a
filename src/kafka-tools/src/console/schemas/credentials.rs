//! The headers with which a client logs in to a schema registry, from the credential sources of Confluent's client.
//!
//! Invariant: Kafka's credentials are sent to the registry only if an `_INHERIT` source asks for that.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ottla_base::clock::{Clock, SystemClock};
use ottla_net::time;
use ottla_security::Keys;
use ottla_security::http::Failure;
use ottla_security::http::header::{AUTHORIZATION, HeaderMap, HeaderName, HeaderValue};
use ottla_security::jaas::{self, Module};
use ottla_security::sasl::{Grant, Tokens};

use super::config_error;
use super::settings::Settings;
use crate::failure::Exception;

const BASIC_SOURCE: &str = "basic.auth.credentials.source";
const BEARER_SOURCE: &str = "bearer.auth.credentials.source";
const POOL_HEADER: &str = "confluent-identity-pool-id";
const GRANT: Grant = Grant {
    url: "bearer.auth.issuer.endpoint.url",
    client_id: "bearer.auth.client.id",
    client_secret: "bearer.auth.client.secret",
    scope: "bearer.auth.scope",
};
const TOKEN_POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(super) struct Credentials {
    headers: HeaderMap,
    tokens: Option<Tokens>,
}

impl Credentials {
    /// `keys` holds the same properties as `settings`, and the JVM options.
    pub(super) fn new(settings: Settings<'_>, keys: &Keys) -> Result<Credentials, Exception> {
        let mut headers = HeaderMap::new();
        if let Some(login) = user_info(settings, keys)? {
            headers.insert(AUTHORIZATION, value(BASIC_SOURCE, &format!("Basic {}", STANDARD.encode(login)))?);
        }
        if let Some(token) = settings.get("bearer.auth.token") {
            headers.insert(AUTHORIZATION, value("bearer.auth.token", &format!("Bearer {token}"))?);
        }
        let grant = grant(settings, keys)?;
        if let Some(pool) = grant.as_ref().and_then(|(_, module)| module.get("extension_identityPoolId")) {
            headers.insert(POOL_HEADER, value("extension_identityPoolId", pool)?);
        }
        for (key, text) in settings.0 {
            let name = match key.as_str() {
                "bearer.auth.logical.cluster" => "target-sr-cluster",
                "bearer.auth.identity.pool.id" => POOL_HEADER,
                _ if let Some(name) = key.strip_prefix("request.header.") => name,
                _ => continue,
            };
            let name = HeaderName::try_from(name).map_err(|_| config_error(format!("{key} names no header")))?;
            headers.insert(name, value(key, text)?);
        }
        let tokens = grant.map(|(grant, module)| grant.tokens(keys, &module)).transpose();
        Ok(Credentials { headers, tokens: tokens.map_err(|error| config_error(error.0))? })
    }

    /// Returns the headers of the next request. It waits until a token has been fetched, or the fetch has failed.
    pub(super) async fn headers(&self) -> Result<HeaderMap, Failure> {
        let mut headers = self.headers.clone();
        let Some(tokens) = &self.tokens else { return Ok(headers) };
        let wall_ms = || SystemClock::new().now().wall_ms;
        while !tokens.is_ready(wall_ms()) {
            time::sleep(TOKEN_POLL_INTERVAL).await;
        }
        let failure = |why| Failure { why, is_final: true };
        let bearer = HeaderValue::from_str(&format!("Bearer {}", tokens.current(wall_ms()).map_err(failure)?));
        headers.insert(AUTHORIZATION, bearer.map_err(|_| failure("the OAuth token is malformed".to_owned()))?);
        Ok(headers)
    }
}

/// Returns `USER:PASSWORD` for basic authentication, unless the URL has to supply it.
fn user_info(settings: Settings<'_>, keys: &Keys) -> Result<Option<String>, Exception> {
    match settings.get(BASIC_SOURCE) {
        Some("URL") => Ok(None),
        None | Some("USER_INFO") => Ok(settings.get("basic.auth.user.info").map(str::to_owned)),
        Some("SASL_INHERIT") => {
            let modules = jaas::modules(keys).map_err(|error| settings.invalid(BASIC_SOURCE, &error.0))?;
            let login = modules.iter().find_map(|it| Some(format!("{}:{}", it.get("username")?, it.get("password")?)));
            login
                .map(Some)
                .ok_or_else(|| settings.invalid(BASIC_SOURCE, "the JAAS options have no username and password"))
        }
        Some(_) => Err(settings.invalid(BASIC_SOURCE, "it must be URL, USER_INFO or SASL_INHERIT")),
    }
}

/// Returns the properties and JAAS options with which tokens are fetched, if they are.
fn grant(settings: Settings<'_>, keys: &Keys) -> Result<Option<(Grant, Module)>, Exception> {
    match settings.get(BEARER_SOURCE).map(str::to_ascii_uppercase).as_deref() {
        None | Some("STATIC_TOKEN") => Ok(None),
        Some("OAUTHBEARER") => {
            let tls = settings.0.iter().filter_map(|(key, value)| {
                Some((format!("ssl.{}", key.strip_prefix("schema.registry.ssl.")?), value.clone()))
            });
            Ok(Some((GRANT, Module { options: tls.collect(), ..Module::default() })))
        }
        Some("SASL_OAUTHBEARER_INHERIT") => {
            let modules = jaas::modules(keys).map_err(|error| settings.invalid(BEARER_SOURCE, &error.0))?;
            let either = |own: &'static str, kafkas| if settings.get(own).is_some() { own } else { kafkas };
            let grant = Grant {
                url: either(GRANT.url, Grant::KAFKA.url),
                client_id: either(GRANT.client_id, Grant::KAFKA.client_id),
                client_secret: either(GRANT.client_secret, Grant::KAFKA.client_secret),
                scope: either(GRANT.scope, Grant::KAFKA.scope),
            };
            Ok(Some((grant, modules.into_iter().next().unwrap_or_default())))
        }
        Some(_) => {
            Err(settings.invalid(BEARER_SOURCE, "it must be STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT"))
        }
    }
}

fn value(key: &str, text: &str) -> Result<HeaderValue, Exception> {
    let malformed = |_| config_error(format!("Invalid value for configuration {key}: it is not a valid HTTP header"));
    HeaderValue::from_str(text).map_err(malformed)
}
