//! The one HTTP client, for object stores, identity providers and schema registries: reqwest, with the TLS rules of all
//! other connections and the usual proxy variables. It runs on tokio.
//!
//! Invariants
//! - No redirect is followed, and no request is retried: only the caller knows whether that is safe.
//! - After a 429 or 503 with `Retry-After`, the client sends nothing to that server until the time has passed. So a
//!   caller's retry waits, and so do other requests. One that cannot wait that long fails at once, without being sent.
//! - No [`Failure`] contains a URL, since its query or credentials may be secret.

#[cfg(test)]
pub(crate) mod mock;
mod pauses;
mod proxy;
#[cfg(test)]
mod tests;

pub use pauses::PAUSE_MAX;
pub(crate) use pauses::Pauses;
pub use proxy::Proxies;
pub use reqwest::{Body, Method, Request, Response, StatusCode, Url, header};

use crate::{Keys, tls};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use std::error::Error;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

const CONNECT_TIME_MAX: Duration = Duration::from_secs(if cfg!(test) { 120 } else { 10 });
/// How long an idle connection is kept. S3 closes one after 20 s, and a router may drop one silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);

/// An HTTP client with connection pools. A connection belongs to the runtime on which it was opened.
pub struct Client {
    keys: Keys,
    proxies: Arc<Proxies>,
    pauses: Option<Arc<Pauses>>,
    /// The TLS configuration. It is loaded on first use, so that plain HTTP works on a machine without CA certificates.
    tls: OnceLock<tls::Client>,
    plain: Mutex<Option<reqwest::Client>>,
    secure: Mutex<Option<reqwest::Client>>,
}

opaque!(Client);

/// A response with its complete body.
#[derive(Debug)]
pub struct CompleteResponse {
    pub status: StatusCode,
    pub body: Vec<u8>,
}

/// Why a request got no usable response.
#[derive(Clone, Debug)]
pub struct Failure {
    pub why: String,
    /// Whether the failure is permanent, so that an immediate retry would not help.
    pub is_final: bool,
}

impl Client {
    /// The `ssl.` settings in `keys` configure the trust store and the client certificate.
    pub fn new(keys: Keys, proxies: Proxies) -> Client {
        Client::with_pauses(keys, proxies, Arc::default())
    }

    /// As [`Client::new`], for a short-lived client that must observe the pauses of its predecessors.
    pub(crate) fn with_pauses(keys: Keys, proxies: Proxies, pauses: Arc<Pauses>) -> Client {
        let (proxies, pauses) = (Arc::new(proxies), Some(pauses));
        Client { keys, proxies, pauses, tls: OnceLock::new(), plain: Mutex::default(), secure: Mutex::default() }
    }

    /// Disregards `Retry-After`. This suits requests on behalf of different users, whose limits are independent.
    pub(crate) fn without_pauses(self) -> Client {
        Client { pauses: None, ..self }
    }

    /// Reads the key store and the trust store now. Otherwise the first request with TLS does.
    pub fn load_tls(&self) -> crate::Result<&tls::Client> {
        if let Some(tls) = self.tls.get() {
            return Ok(tls);
        }
        let tls = tls::Client::new(&self.keys)?;
        Ok(self.tls.get_or_init(|| tls))
    }

    /// Makes later requests open new connections. Requests in flight continue.
    pub fn forget_connections(&self) {
        self.plain.lock().take();
        self.secure.lock().take();
    }

    /// Sends a request and reads its response, whatever the status. `time_max` covers both, and the server's pause.
    pub async fn call(
        &self,
        mut request: Request,
        bytes_max: usize,
        time_max: Duration,
    ) -> Result<CompleteResponse, Failure> {
        *request.timeout_mut() = Some(self.wait_for_server(request.url(), time_max).await?);
        let failure = |error: reqwest::Error| match error.is_timeout() && !error.is_connect() {
            true => Failure { why: format!("it does not respond within {time_max:?}"), is_final: false },
            false => Failure::from(error),
        };
        let mut response = self.pool(request.url())?.execute(request).await.map_err(failure)?;
        self.note_pause(&response);
        let framing = [header::CONTENT_LENGTH, header::TRANSFER_ENCODING];
        let ends_with_connection = !framing.iter().any(|name| response.headers().contains_key(name));
        let mut body = Vec::new();
        loop {
            match response.chunk().await {
                Ok(Some(chunk)) if body.len() + chunk.len() > bytes_max => {
                    return Err(Failure {
                        why: format!("its response is larger than {bytes_max} bytes"),
                        is_final: true,
                    });
                }
                Ok(Some(chunk)) => body.extend_from_slice(&chunk),
                Ok(None) => break,
                // Many servers close without TLS's close_notify, and Java accepts that.
                Err(error) if ends_with_connection && causes(&error).any(is_unexpected_end) => break,
                Err(error) => return Err(failure(error)),
            }
        }
        Ok(CompleteResponse { status: response.status(), body })
    }

    /// As [`Client::call`], but blocks.
    pub(crate) fn call_blocking(
        &self,
        request: Request,
        bytes_max: usize,
        time_max: Duration,
    ) -> Result<CompleteResponse, Failure> {
        let response = self.block_on(self.call(request, bytes_max, time_max));
        response.map_err(|error| Failure { why: error.to_string(), is_final: false })?
    }

    /// Runs requests of this client on a thread and a runtime of their own, because the caller may be inside a runtime
    /// already.
    pub fn block_on<T: Send>(&self, requests: impl Future<Output = T> + Send) -> io::Result<T> {
        let call = || -> io::Result<_> {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
            let response = runtime.block_on(requests);
            self.forget_connections();
            // Do not wait for a DNS lookup that still hangs.
            runtime.shutdown_background();
            Ok(response)
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("provider".into()).spawn_scoped(scope, call)?;
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Sends a request and returns the response once its headers have arrived. The caller has to bound the time and the
    /// body.
    pub async fn send(&self, request: Request) -> Result<Response, Failure> {
        self.wait_for_server(request.url(), PAUSE_MAX).await?;
        let response = self.pool(request.url())?.execute(request).await?;
        self.note_pause(&response);
        Ok(response)
    }

    /// Returns how much longer the server of `url` wants no requests.
    pub fn pause_left(&self, url: &Url) -> Duration {
        self.pauses.as_ref().map_or(Duration::ZERO, |pauses| pauses.left(url, Instant::now()))
    }

    /// Waits until the server of `url` accepts requests, and returns the rest of `time_max`. Fails as soon as it is known
    /// that no time would be left.
    pub async fn wait_for_server(&self, url: &Url, time_max: Duration) -> Result<Duration, Failure> {
        let begun = Instant::now();
        // The responses to requests in flight can extend the pause.
        loop {
            let (pause, time_left) = (self.pause_left(url), time_max.saturating_sub(begun.elapsed()));
            if pause.is_zero() {
                return Ok(time_left);
            }
            if pause >= time_left {
                let seconds = pause.as_millis().div_ceil(1000);
                let why =
                    format!("it has asked with Retry-After to wait another {seconds} s, which exceeds the timeout");
                return Err(Failure { why, is_final: false });
            }
            tokio::time::sleep(pause).await;
        }
    }

    fn note_pause(&self, response: &Response) {
        if let Some(pauses) = &self.pauses {
            pauses.note(response.url(), response.status(), response.headers(), Instant::now());
        }
    }

    fn pool(&self, url: &Url) -> Result<reqwest::Client, Failure> {
        let unusable = |why: String| Failure { why, is_final: true };
        let proxy = self.proxies.of(url).map_err(unusable)?;
        let has_tls = url.scheme() == "https" || proxy.is_some_and(|proxy| proxy.scheme() == "https");
        let mut pool = if has_tls { self.secure.lock() } else { self.plain.lock() };
        if let Some(pool) = &*pool {
            return Ok(pool.clone());
        }
        let tls = match has_tls {
            true => rustls::ClientConfig::clone(&self.load_tls().map_err(|error| unusable(error.0))?.config()),
            false => tls::trusting_nobody().map_err(|error| unusable(error.to_string()))?,
        };
        let proxies = Arc::clone(&self.proxies);
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls)
            .proxy(reqwest::Proxy::custom(move |url| proxies.of(url).ok().flatten().cloned()))
            .redirect(reqwest::redirect::Policy::none())
            .retry(reqwest::retry::never())
            .connect_timeout(CONNECT_TIME_MAX)
            .pool_idle_timeout(IDLE_TIME_MAX)
            .user_agent(concat!("ottla/", env!("CARGO_PKG_VERSION")));
        Ok(pool.insert(builder.build()?).clone())
    }
}

/// Builds a request without a body. Credentials in `url` are moved to the `Authorization` header.
pub fn request(method: Method, mut url: Url) -> Result<Request, Failure> {
    let mut headers = header::HeaderMap::new();
    if !url.username().is_empty() || url.password().is_some() {
        let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let login: Vec<u8> = percent_encoding::percent_decode_str(&login).collect();
        let value = format!("Basic {}", STANDARD.encode(login)).parse();
        let malformed = || Failure { why: "the login in its URL is malformed".to_owned(), is_final: true };
        headers.insert(header::AUTHORIZATION, value.map_err(|_| malformed())?);
        url.set_username("").and(url.set_password(None)).map_err(|()| malformed())?;
    }
    let mut request = Request::new(method, url);
    *request.headers_mut() = headers;
    Ok(request)
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Failure {
        let error = error.without_url();
        let is_final = error.is_builder() || causes(&error).any(|cause| cause.is::<rustls::Error>());
        // The outer errors only name the layers of reqwest and hyper.
        let root = causes(&error).last().map(ToString::to_string).unwrap_or_default();
        Failure { why: if error.is_connect() { format!("cannot connect: {root}") } else { root }, is_final }
    }
}

impl Failure {
    /// Whether the server's certificate was rejected, so that the request was not sent.
    pub fn is_of_certificate(&self) -> bool {
        self.why.contains("invalid peer certificate")
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.why)
    }
}

impl Error for Failure {}

/// An error and its causes, including those that an `io::Error` wraps, which its `source` skips.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

fn is_unexpected_end(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::UnexpectedEof)
}
