//! An endpoint of the identity provider, with its configured trust store, timeouts and headers.
//!
//! Invariant: no redirect is followed, and no error contains the URL, a token or a secret.

use super::options::Options;
use crate::http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use crate::http::{self, Client, Failure, Method, Proxies, Request, Url};
use crate::sasl::oauthbearer::encoded;
use crate::sasl::provider::{self, RESPONSE_BYTES_MAX};
use crate::{Keys, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::collections::BTreeMap;
use std::time::Duration;

const LOCATION: &str = "ssl.truststore.location";
const CERTIFICATES: &str = "ssl.truststore.certificates";

pub(super) struct Endpoint {
    client: Client,
    url: Url,
    time_max: Duration,
    accepts_json: bool,
}

/// A token or an assertion: in the options, or in a file that is read for each use.
pub(super) enum Secret {
    Text(String),
    File(String),
}

/// How a listener authenticates to the provider.
pub(super) enum Authorization {
    Nobody,
    Basic(String),
    Bearer(Secret),
}

impl Endpoint {
    /// Returns the endpoint in the option `name`, if that is set.
    pub(super) fn of(options: Options<'_>, name: &str) -> Result<Option<Endpoint>> {
        let Some(text) = options.get(name) else { return Ok(None) };
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| options.invalid(name, "is not an http or https URL"))?;
        options.check_allowed(name, text)?;
        let client = Client::new(Keys::new(trust(options)?, options.keys.java.clone()), Proxies::of_process());
        if url.scheme() == "https" {
            client.load_tls()?;
        }
        // As in Strimzi, a timeout that is not positive is ignored.
        let seconds = |name| Ok(options.number(name)?.and_then(|s| u64::try_from(s).ok()).filter(|s| *s > 0));
        let time_max = match [seconds("connect.timeout.seconds")?, seconds("read.timeout.seconds")?] {
            [None, None] => provider::TIME_MAX,
            both => both.into_iter().map(|seconds| seconds.map_or(provider::TIME_MAX, Duration::from_secs)).sum(),
        };
        Ok(Some(Endpoint { client, url, time_max, accepts_json: options.flag("include.accept.header", true)? }))
    }

    /// Like [`Endpoint::of`], for the endpoint that validates tokens. As in Strimzi, it must use HTTPS if a trust store
    /// is set.
    pub(crate) fn of_validator(options: Options<'_>, name: &str) -> Result<Option<Endpoint>> {
        let has_trust_store = options.get(LOCATION).or(options.get(CERTIFICATES)).is_some();
        match Endpoint::of(options, name)? {
            Some(endpoint) if has_trust_store && endpoint.url.scheme() != "https" => {
                Err(options.invalid(name, "is not an https URL, although a trust store is set"))
            }
            endpoint => Ok(endpoint),
        }
    }

    /// Like [`Endpoint::of`], for an endpoint that gets a user's own token. A provider can limit each user there, and one
    /// user's `Retry-After` must not lock out the others.
    pub(crate) fn of_users(options: Options<'_>, name: &str) -> Result<Option<Endpoint>> {
        Ok(Endpoint::of(options, name)?.map(|it| Endpoint { client: it.client.without_pauses(), ..it }))
    }

    /// Sends a GET, or a POST if there are `fields`, and returns the response body.
    pub(super) async fn call(
        &self,
        login: Option<&str>,
        fields: &[(&str, &str)],
    ) -> std::result::Result<Vec<u8>, Failure> {
        let response = self.client.call(self.request(login, fields)?, RESPONSE_BYTES_MAX, self.time_max).await?;
        provider::body(response).map_err(|failure| without_secrets(failure, login, fields))
    }

    pub(crate) fn call_blocking(
        &self,
        login: Option<&str>,
        fields: &[(&str, &str)],
    ) -> std::result::Result<Vec<u8>, Failure> {
        let response = self.client.call_blocking(self.request(login, fields)?, RESPONSE_BYTES_MAX, self.time_max)?;
        provider::body(response).map_err(|failure| without_secrets(failure, login, fields))
    }

    fn request(&self, login: Option<&str>, fields: &[(&str, &str)]) -> std::result::Result<Request, Failure> {
        let mut request = http::request(if fields.is_empty() { Method::GET } else { Method::POST }, self.url.clone())?;
        let headers = request.headers_mut();
        if self.accepts_json {
            headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        }
        if let Some(login) = login {
            let malformed =
                |_| Failure { why: "a token has a character that no header may have".into(), is_final: true };
            headers.insert(AUTHORIZATION, HeaderValue::from_str(login).map_err(malformed)?);
        }
        if !fields.is_empty() {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
            let pairs: Vec<_> = fields.iter().map(|(name, value)| encoded(name) + "=" + &encoded(value)).collect();
            *request.body_mut() = Some(pairs.join("&").into());
        }
        Ok(request)
    }
}

/// Truncates a provider's error at the start of any secret. The error may quote the request, including part of a
/// secret.
fn without_secrets(mut failure: Failure, login: Option<&str>, fields: &[(&str, &str)]) -> Failure {
    const PUBLIC: [&str; 6] = ["audience", "client_assertion_type", "client_id", "grant_type", "scope", "username"];
    let secrets = fields.iter().filter(|(name, _)| !PUBLIC.contains(name)).map(|(_, value)| *value);
    let secrets = secrets.chain(login.and_then(|login| login.split(' ').nth(1)));
    for secret in secrets.flat_map(|secret| [secret.to_owned(), encoded(secret)]) {
        let start: String = secret.chars().take(12).collect();
        failure.why.truncate(failure.why.find(&start).filter(|_| !start.is_empty()).unwrap_or(failure.why.len()));
    }
    failure
}

/// Translates Strimzi's `ssl.` options to Kafka's settings of the same names.
fn trust(options: Options<'_>) -> Result<BTreeMap<String, String>> {
    const NAMES: &str = "ssl.endpoint.identification.algorithm";
    let format = options.get("ssl.truststore.type").unwrap_or("PKCS12");
    let mut keys = vec![(NAMES, if options.get(NAMES) == Some("") { "" } else { "https" })];
    let store = match (options.get(CERTIFICATES), options.get(LOCATION)) {
        (Some(text), _) if format.eq_ignore_ascii_case("pem") => Some((CERTIFICATES, text)),
        (_, Some(path)) => Some((LOCATION, path)),
        (Some(_), None) => return Err(options.invalid(CERTIFICATES, "needs oauth.ssl.truststore.type=PEM")),
        (None, None) => None,
    };
    if let Some((name, value)) = store {
        // An empty value would silently fall back to the system's CAs.
        if ottla_java::trim(value).is_empty() {
            return Err(options.invalid(name, "is empty"));
        }
        keys.extend([(name, value), ("ssl.truststore.type", format)]);
        keys.extend(options.get("ssl.truststore.password").map(|password| ("ssl.truststore.password", password)));
    }
    Ok(keys.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
}

impl Secret {
    /// Returns the value of the option `name`, or the file in `name.location`. The file takes precedence, and must
    /// exist.
    pub(super) fn of(options: Options<'_>, name: &str) -> Result<Option<Secret>> {
        let location = format!("{name}.location");
        let Some(path) = options.owned(&location) else { return Ok(options.owned(name).map(Secret::Text)) };
        options.check_allowed(&location, &format!("file:{path}"))?;
        let file = Secret::File(path);
        file.read().map_err(|why| options.invalid(&location, format!("cannot be used: {why}")))?;
        Ok(Some(file))
    }

    pub(super) fn read(&self) -> std::result::Result<String, Failure> {
        match self {
            Secret::Text(text) => Ok(text.clone()),
            Secret::File(path) => match crate::read_text(path) {
                Ok(text) => Ok(text.trim().to_owned()),
                Err(error) => Err(Failure { why: format!("{path} cannot be read: {error}"), is_final: true }),
            },
        }
    }
}

impl Authorization {
    pub(super) fn of(options: Options<'_>) -> Result<Authorization> {
        match (options.get("client.id"), Secret::of(options, "server.bearer.token")?) {
            (Some(_), Some(_)) => {
                Err(options.invalid("client.id", "is set together with oauth.server.bearer.token: use one"))
            }
            // Unlike its clients, Strimzi's listeners do not URL-encode the credentials, and send "null" for a missing
            // secret.
            (Some(id), None) => Ok(Authorization::Basic(basic(id, options.get("client.secret").unwrap_or("null")))),
            (None, token) => Ok(token.map_or(Authorization::Nobody, Authorization::Bearer)),
        }
    }

    /// Returns the value of the `Authorization` header. It may read a file.
    pub(super) fn header(&self) -> std::result::Result<Option<String>, Failure> {
        Ok(match self {
            Authorization::Nobody => None,
            Authorization::Basic(header) => Some(header.clone()),
            Authorization::Bearer(token) => Some(format!("Bearer {}", token.read()?)),
        })
    }
}

pub(super) fn basic(id: &str, secret: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{id}:{secret}")))
}
