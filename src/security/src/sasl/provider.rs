//! Reads from an identity provider's `file:` or HTTP URL, with blocking I/O.
//!
//! Invariant: only URLs that `org.apache.kafka.sasl.oauthbearer.allowed.urls` lists are read (CVE-2025-27817), and no
//! redirect is followed.

use crate::http::header::{ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use crate::http::{self, Client, CompleteResponse, Failure, Method, Proxies};
use crate::jaas::Module;
use crate::{Keys, Result};
use serde_json::Value;
use std::time::Duration;

pub(crate) const ALLOWED: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
pub(super) const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// The timeout of one request to a provider, from the DNS lookup to the end of the response.
pub(super) const TIME_MAX: Duration = Duration::from_secs(if cfg!(test) { 120 } else { 10 });
/// A provider's error description is truncated to this length.
const REASON_CHARS_MAX: usize = 500;

pub(super) enum Url {
    File(String),
    Http(Box<Client>, http::Url),
}

/// The `Authorization` header and the form body of a POST request.
pub(super) struct Form {
    pub authorization: String,
    pub fields: String,
}

impl Url {
    /// Parses the URL in the setting `key`. The login module's `ssl.` options configure the trust store.
    pub(super) fn of(keys: &Keys, key: &str, module: &Module) -> Result<Url> {
        let url = keys.get(key).ok_or_else(|| keys.invalid(key, "it has to be set"))?;
        if !is_allowed(keys, url) {
            let why = format!(
                "The URL cannot be accessed due to restrictions. Update the system property '{ALLOWED}' to allow the URL to be accessed."
            );
            return Err(keys.invalid(key, why));
        }
        let malformed = || keys.invalid(key, "it must be an http, https or file URL");
        let (scheme, rest) = url.split_once(':').ok_or_else(malformed)?;
        if scheme.eq_ignore_ascii_case("file") {
            let path = ottla_os::path::from_url_path(rest.strip_prefix("//").unwrap_or(rest));
            return Ok(Url::File(path.to_owned()));
        }
        let url = http::Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(malformed)?;
        let client = Client::new(Keys::new(module.options.clone(), keys.java.clone()), Proxies::of_process());
        if url.scheme() == "https" {
            client.load_tls()?;
        }
        Ok(Url::Http(Box::new(client), url))
    }

    /// Returns the file's content, or the response body. With `form` the request is a POST, otherwise a GET.
    pub(super) fn read(&self, form: Option<&Form>) -> std::result::Result<Vec<u8>, Failure> {
        let (client, url) = match self {
            Url::File(path) => {
                return crate::read_text(path)
                    .map(String::into_bytes)
                    .map_err(|error| Failure { why: error.to_string(), is_final: true });
            }
            Url::Http(client, url) => (client, url),
        };
        let mut request = http::request(if form.is_some() { Method::POST } else { Method::GET }, url.clone())?;
        let headers = request.headers_mut();
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        if let Some(Form { authorization, fields }) = form {
            let authorization = HeaderValue::from_str(authorization)
                .map_err(|error| Failure { why: error.to_string(), is_final: true })?;
            headers.insert(AUTHORIZATION, authorization);
            headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
            *request.body_mut() = Some(fields.clone().into());
        }
        body(client.call_blocking(request, RESPONSE_BYTES_MAX, TIME_MAX)?)
    }
}

pub(super) fn is_allowed(keys: &Keys, url: &str) -> bool {
    keys.java.get(ALLOWED).unwrap_or_default().split(',').any(|allowed| allowed.trim() == url)
}

/// Returns the body of a successful response, or an error for any other status.
pub(super) fn body(CompleteResponse { status, body }: CompleteResponse) -> std::result::Result<Vec<u8>, Failure> {
    match status.as_u16() {
        200..300 => Ok(body),
        status => Err(Failure {
            why: format!("it returned status {status}{}", reason(&body)),
            is_final: !matches!(status, 408 | 429 | 500 | 502..=504 | 506..),
        }),
    }
}

/// Extracts the error description from the fields of RFC 6749, 5.2, or from Okta's. These contain no secret.
fn reason(body: &[u8]) -> String {
    let response = serde_json::from_slice::<Value>(body).unwrap_or_default();
    let fields = ["error", "error_description", "errorCode", "errorSummary"];
    let said: String = fields.iter().filter_map(|field| Some(format!(": {}", response[field].as_str()?))).collect();
    said.chars().take(REASON_CHARS_MAX).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}
