//! The console tools' schema registry client. It takes the properties of Confluent's client.
//!
//! Invariant: no error message contains credentials or a token.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::Properties;
use ottla_net::time::{self, Instant};
use ottla_schema::{Invalid, Referenced};
use ottla_security::http::header::{ACCEPT, CONTENT_TYPE, HeaderValue};
use ottla_security::http::{self, Client, CompleteResponse, Method, Proxies, Request, Url};
use ottla_security::{JavaOptions, Keys};
use serde_json::Value;

use super::credentials::Credentials;
use super::settings::{Settings, is_for_serializers};
use super::{Schema, SchemaType, config_error, serialization_error};
use crate::failure::Exception;

const URL: &str = "schema.registry.url";
const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const REFERENCES_MAX: usize = 1000;

#[expect(missing_debug_implementations, reason = "it holds credentials")]
pub struct Registry {
    client: Client,
    /// A client that trusts the system's CAs, if `client` has only inherited the trust store of the brokers.
    public_client: Option<Client>,
    /// Whether the last response came through `public_client`, which is then tried first.
    is_public: AtomicBool,
    /// The URLs are tried in this order, except that those with a pause come last.
    urls: Vec<Url>,
    credentials: Credentials,
    timeout: Duration,
    retries: u32,
    retry_wait: Duration,
}

/// Why a schema could not be fetched or registered.
#[derive(Debug)]
pub struct RegistryError {
    pub thrown: Exception,
    /// Whether the error concerns only this schema. Otherwise the registry is unavailable.
    pub is_schema_error: bool,
}

impl From<Exception> for RegistryError {
    fn from(thrown: Exception) -> RegistryError {
        RegistryError { thrown, is_schema_error: true }
    }
}

impl RegistryError {
    pub(crate) fn during(self, message: String) -> Exception {
        serialization_error(message).caused_by(self.thrown)
    }
}

impl Registry {
    /// Creates a client for `url` that also receives the newer fields of schemas, such as their GUIDs. `properties`
    /// also configure the connections to Kafka.
    pub fn at(url: &str, mut properties: Properties) -> Result<Registry, Exception> {
        // Such a character ends the host, so the password would be sent to a host that is named like the user.
        let is_unescaped = |url: &str| {
            let login = url.split_once("://").and_then(|(_, rest)| rest.rsplit_once('@'));
            login.is_some_and(|(login, _)| login.contains(['/', '\\', '?', '#']))
        };
        if url.split(',').any(is_unescaped) {
            let message = "the credentials in the URL must be percent-encoded, such as %2F for a slash. \
                           Alternatively, set basic.auth.user.info";
            return Err(config_error(message.to_owned()));
        }
        properties.retain(|key, _| !is_for_serializers(key));
        properties.insert(URL.to_owned(), url.to_owned());
        properties.insert("request.header.Confluent-Accept-Unknown-Properties".to_owned(), "true".to_owned());
        Ok(Registry { public_client: public_client(&properties), ..Registry::new(Settings(&properties))? })
    }

    pub(super) fn new(settings: Settings<'_>) -> Result<Registry, Exception> {
        let properties = with_overrides(settings.0);
        let keys = keys(properties.clone());
        let settings = Settings::new(&properties)?;

        let of_process = std::env::var("SCHEMA_REGISTRY_URL").ok().filter(|urls| !urls.trim().is_empty());
        let urls = settings.get(URL).or(of_process.as_deref()).unwrap_or("http://localhost:8081");
        let parsed = |url: &str| Url::parse(url.trim()).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let urls: Option<Vec<Url>> = urls.trim_end_matches(',').split(',').map(parsed).collect();
        let malformed = || format!("Invalid value for configuration {URL}: each URL begins with http:// or https://");
        let millis = |key, default| settings.number(key).map(|it| Duration::from_millis(it.unwrap_or(default)));
        Ok(Registry {
            urls: urls.ok_or_else(|| config_error(malformed()))?,
            credentials: Credentials::new(settings, &keys)?,
            timeout: match millis("http.read.timeout.ms", 60_000)? {
                Duration::ZERO => Duration::from_secs(u32::MAX.into()),
                timeout => timeout,
            },
            retries: settings.number("max.retries")?.unwrap_or(3),
            retry_wait: millis("retries.wait.ms", 1000)?,
            client: Client::new(keys, Proxies::of_process()),
            public_client: None,
            is_public: AtomicBool::new(false),
        })
    }

    pub async fn get(&self, path: &[&str], query: &[(&str, &str)]) -> Result<Value, RegistryError> {
        self.call(Method::GET, path, query, None).await
    }

    pub(crate) async fn post(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        body: &Value,
    ) -> Result<Value, RegistryError> {
        self.call(Method::POST, path, query, Some(body)).await
    }

    /// Parses a schema in the JSON format of the registry API, and fetches its references. `subject` determines the
    /// context in which they are looked up.
    pub async fn parse(&self, schema_type: SchemaType, entry: &Value, subject: &str) -> Result<Schema, RegistryError> {
        let found = entry["schemaType"].as_str().unwrap_or("AVRO");
        if found != schema_type.name() {
            let message = format!("The schema has the type {found}, and this tool is for {}", schema_type.name());
            return Err(serialization_error(message).into());
        }
        let mut texts = Vec::new();
        let subject = entry["subject"].as_str().unwrap_or(subject);
        self.fetch_references(entry, subject, &mut HashSet::new(), &mut texts).await?;
        let references = Vec::from_iter(texts.iter().map(|(name, text)| Referenced { name, text }));
        let invalid = |Invalid(why)| serialization_error(format!("Invalid schema of the type {found}: {why}")).into();
        Schema::parse(schema_type, text_of(entry)?, &references).map_err(invalid)
    }

    /// Appends the name and text of each transitive reference, dependencies first.
    async fn fetch_references(
        &self,
        entry: &Value,
        parent: &str,
        seen: &mut HashSet<String>,
        texts: &mut Vec<(String, String)>,
    ) -> Result<(), RegistryError> {
        for reference in entry["references"].as_array().into_iter().flatten() {
            let (Some(name), Some(subject), Some(version)) =
                (reference["name"].as_str(), reference["subject"].as_str(), reference["version"].as_i64())
            else {
                return Err(
                    serialization_error(format!("{reference} is missing a name, a subject or a version")).into()
                );
            };
            if !seen.insert(name.to_owned()) {
                continue;
            }
            if seen.len() > REFERENCES_MAX {
                return Err(serialization_error(format!("The schema has more than {REFERENCES_MAX} references")).into());
            }
            let subject = in_context_of(parent, subject);
            let path = ["subjects", &subject, "versions", &version.to_string()];
            let referenced = self.get(&path, &[("deleted", "true")]).await?;
            Box::pin(self.fetch_references(&referenced, &subject, seen, texts)).await?;
            texts.push((name.to_owned(), text_of(&referenced)?.to_owned()));
        }
        Ok(())
    }

    /// Tries each URL in rounds. Repeating a POST is safe, because a registry stores a schema only once.
    pub async fn call(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<Value, RegistryError> {
        let (begun, mut retries) = (Instant::now(), 0..self.retries);
        let mut failure = Exception::new("java.io.IOException", "No registry was asked");
        loop {
            let mut urls = Vec::from_iter(&self.urls);
            urls.sort_by_cached_key(|url| self.pause_left(url));
            let mut is_limited = false;
            for base in urls {
                // Wait here, because the pause must not use up the timeout for reading, or outlast a token.
                let pause = self.pause_left(base);
                if !pause.is_zero() {
                    time::sleep(pause).await;
                }
                let is_final;
                (failure, is_final) = match self.send(&method, base, path, query, body).await {
                    Ok(CompleteResponse { status, body }) => match (status.as_u16(), serde_json::from_slice(&body)) {
                        (200..300, Ok(response)) => return Ok(response),
                        (404, Ok(response)) => return Err(rejection(404, &response).into()),
                        (code, response) => {
                            (rejection(code, &response.unwrap_or_default()), !matches!(code, 408 | 429 | 500..))
                        }
                    },
                    Err(failure) => (no_response(base, &failure), failure.is_final),
                };
                if is_final {
                    return Err(RegistryError { thrown: failure, is_schema_error: false });
                }
                is_limited |= !self.pause_left(base).is_zero();
            }
            // Concurrent requests compete for a rate limit, so one of them may need more rounds than `max.retries`.
            let is_free = is_limited && self.retries > 0 && begun.elapsed() < http::PAUSE_MAX;
            if !is_free && retries.next().is_none() {
                return Err(RegistryError { thrown: failure, is_schema_error: false });
            }
            time::sleep(self.retry_wait).await;
        }
    }

    fn pause_left(&self, url: &Url) -> Duration {
        let of_public = self.public_client.as_ref().map(|client| client.pause_left(url));
        self.client.pause_left(url).max(of_public.unwrap_or_default())
    }

    async fn send(
        &self,
        method: &Method,
        base: &Url,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<CompleteResponse, http::Failure> {
        let mut url = base.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if !query.is_empty() {
            url.query_pairs_mut().extend_pairs(query);
        }
        let mut request = http::request(method.clone(), url)?;
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static(MEDIA_TYPE));
        request.headers_mut().extend(self.credentials.headers().await?);
        if let Some(body) = body {
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
            *request.body_mut() = Some(body.to_string().into());
        }
        self.execute(request).await
    }

    /// Sends a request with whichever client trusts the registry's certificate.
    async fn execute(&self, request: Request) -> Result<CompleteResponse, http::Failure> {
        let (Some(public), Some(copy)) = (&self.public_client, request.try_clone()) else {
            return self.client.call(request, RESPONSE_BYTES_MAX, self.timeout).await;
        };
        let was_public = self.is_public.load(Ordering::Relaxed);
        let (first, second) = if was_public { (public, &self.client) } else { (&self.client, public) };
        let rejection = match first.call(request, RESPONSE_BYTES_MAX, self.timeout).await {
            Err(failure) if failure.is_of_certificate() => failure,
            result => return result,
        };
        match second.call(copy, RESPONSE_BYTES_MAX, self.timeout).await {
            // The first client may have known the CA, and found a more specific fault.
            Err(failure) if failure.why.ends_with("UnknownIssuer") => Err(rejection),
            result => result.inspect(|_| self.is_public.store(!was_public, Ordering::Relaxed)),
        }
    }
}

/// Lets each property with the prefix `schema.registry.` override the one without it.
fn with_overrides(properties: &Properties) -> Properties {
    let prefixed = properties.iter().filter_map(|(key, value)| Some((key.strip_prefix("schema.registry.")?, value)));
    let mut merged = properties.clone();
    merged.extend(prefixed.map(|(key, value)| (key.to_owned(), value.clone())));
    merged
}

/// Creates a client without the brokers' trust store, unless there is none or the registry has its own.
fn public_client(properties: &Properties) -> Option<Client> {
    let has = |prefix: &str| properties.keys().any(|key| key.starts_with(prefix));
    if !has("ssl.truststore.") || has("schema.registry.ssl.truststore.") {
        return None;
    }
    let mut properties = with_overrides(properties);
    // Anyone can get a certificate from a public CA, so this client always checks the host name.
    properties.retain(|key, _| !key.starts_with("ssl.truststore.") && key != "ssl.endpoint.identification.algorithm");
    Some(Client::new(keys(properties), Proxies::of_process()))
}

/// Adds JVM options such as the trust store. Like Confluent's scripts, it reads them from `SCHEMA_REGISTRY_OPTS`.
fn keys(properties: Properties) -> Keys {
    let variable = |name: &str| {
        let own = std::env::var("SCHEMA_REGISTRY_OPTS").ok().filter(|_| name == "KAFKA_OPTS");
        own.or_else(|| std::env::var(name).ok())
    };
    Keys::new(properties, JavaOptions::of_tool(variable))
}

fn no_response(base: &Url, failure: &http::Failure) -> Exception {
    let mut message = format!("The schema registry at {}: {failure}", base.origin().ascii_serialization());
    if failure.is_of_certificate() {
        message += ". Check the URL's host name, and that schema.registry.ssl.truststore.location has its CA";
    }
    Exception::new("java.io.IOException", message)
}

fn rejection(status: u16, response: &Value) -> Exception {
    let message = match response["message"].as_str() {
        Some(message) => message.to_owned(),
        None => format!("The response has the status {status}, and is not that of a schema registry"),
    };
    let code = response["error_code"].as_u64().unwrap_or(status.into());
    let class = "io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException";
    Exception::new(class, format!("{message}; error code: {code}"))
}

fn text_of(entry: &Value) -> Result<&str, Exception> {
    entry["schema"].as_str().ok_or_else(|| serialization_error("The registry's response has no schema"))
}

/// Qualifies a referenced subject with its registry context. A reference without a context inherits the context of the
/// referring schema.
pub fn in_context_of(parent: &str, subject: &str) -> String {
    match parent.strip_prefix(":.").and_then(|rest| rest.split_once(':')) {
        Some((context, _)) if !subject.starts_with(":.") => format!(":.{context}:{subject}"),
        _ => subject.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::AtomicUsize;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    /// Starts a registry that rejects its first `count` requests for `seconds`. Returns its URL and a request counter.
    async fn limited(count: usize, seconds: u32) -> (String, Arc<AtomicUsize>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (url, requests) = (format!("http://{}", listener.local_addr().unwrap()), Arc::new(AtomicUsize::new(0)));
        let counter = Arc::clone(&requests);
        tokio::spawn(async move {
            loop {
                let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
                while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.unwrap() > 0 {}
                let status = if counter.fetch_add(1, Ordering::Relaxed) < count { 429 } else { 200 };
                let headers = format!("retry-after: {seconds}\r\nconnection: close\r\ncontent-length: 2");
                stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n[]").as_bytes()).await.unwrap();
            }
        });
        (url, requests)
    }

    fn registry(urls: &str, retries: &str) -> Registry {
        let properties = [("max.retries", retries), ("retries.wait.ms", "0")];
        Registry::at(urls, properties.map(|(key, value)| (key.to_owned(), value.to_owned())).into()).ok().unwrap()
    }

    #[tokio::test]
    async fn a_rate_limit_is_waited_for_and_does_not_use_up_the_retries() {
        let ((url, requests), begun) = (limited(3, 1).await, Instant::now());
        assert!(registry(&url, "1").get(&["subjects"], &[]).await.is_ok());
        assert!(begun.elapsed() >= Duration::from_secs(3));
        assert_eq!(requests.load(Ordering::Relaxed), 4);
    }

    #[tokio::test]
    async fn the_retries_end_if_they_are_disabled_or_no_pause_is_asked_for() {
        for (retries, seconds, expected) in [("0", 60, 1), ("2", 0, 3)] {
            let (url, requests) = limited(usize::MAX, seconds).await;
            let failure = registry(&url, retries).get(&["subjects"], &[]).await.unwrap_err();
            assert!(failure.thrown.message.ends_with("error code: 429") && !failure.is_schema_error);
            assert_eq!(requests.load(Ordering::Relaxed), expected);
        }
    }

    #[tokio::test]
    async fn another_url_is_used_during_a_pause() {
        let ((paused, to_paused), (other, to_other)) = (limited(1, 60).await, limited(0, 0).await);
        let registry = registry(&format!("{paused},{other}"), "0");
        for _ in 0..2 {
            assert!(registry.get(&["subjects"], &[]).await.is_ok());
        }
        assert_eq!([to_paused, to_other].map(|it| it.load(Ordering::Relaxed)), [1, 2]);
    }
}
