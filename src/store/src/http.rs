//! HTTP/1.1 for `object_store`, by hyper, with TLS by the same rules as all other connections of a node.
//!
//! Invariant: an answer is at most [`ANSWER_BYTES_MAX`] longer than the range that was asked for. No redirect is followed.

use async_trait::async_trait;
use http_body_util::{BodyExt, Limited};
use hyper::Uri;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{HOST, HeaderValue, RANGE, USER_AGENT};
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpResponseBody,
    HttpService,
};
use ottla_net::time::{self, Instant};
use ottla_net::transport::Transport;
use ottla_security::{Keys, tls};
use parking_lot::Mutex;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpStream;

pub(crate) const ANSWER_BYTES_MAX: usize = 16 << 20;
const CONNECT_TIME_MAX: Duration = Duration::from_secs(5);
/// S3 closes a connection that is idle for 20 s, and a router between may forget one without a word.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);

#[derive(Clone, Debug)]
pub(crate) struct Connector(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    keys: Keys,
    /// Made when it is first needed: a machine may have no authorities, and a store no TLS.
    tls: OnceLock<tls::Client>,
    /// With scheme and host, and when each was last answered. One whose answer is still being read is not ready.
    connections: Mutex<Vec<(String, Instant, SendRequest<HttpRequestBody>)>>,
}

impl Connector {
    pub fn new(keys: Keys) -> Connector {
        Connector(Arc::new(Pool { keys, tls: OnceLock::new(), connections: Mutex::default() }))
    }

    fn take_idle(&self, origin: &str) -> Option<SendRequest<HttpRequestBody>> {
        let mut all = self.0.connections.lock();
        all.retain(|(_, since, sender)| !sender.is_closed() && since.elapsed() < IDLE_TIME_MAX);
        let at = all.iter().rposition(|(own, _, sender)| own == origin && sender.is_ready())?;
        Some(all.remove(at).2)
    }

    fn tls(&self) -> io::Result<&tls::Client> {
        if let Some(tls) = self.0.tls.get() {
            return Ok(tls);
        }
        let tls = tls::Client::new(&self.0.keys).map_err(io::Error::other)?;
        Ok(self.0.tls.get_or_init(|| tls))
    }

    async fn open(&self, uri: &Uri) -> io::Result<SendRequest<HttpRequestBody>> {
        let (host, is_plain) =
            (uri.host().unwrap_or_default().trim_matches(['[', ']']), uri.scheme_str() == Some("http"));
        let socket = TcpStream::connect((host, uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 }))).await?;
        socket.set_nodelay(true)?;
        let transport =
            if is_plain { Transport::Plain(socket) } else { Transport::connect(socket, self.tls()?, host).await? };
        let (sender, connection) = http1::handshake(TokioIo::new(transport)).await.map_err(io::Error::other)?;
        // It ends when nobody has its sender or reads its answer any more.
        tokio::spawn(connection);
        Ok(sender)
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let origin = format!("{}://{authority}", uri.scheme_str().unwrap_or_default());
        let mut sender = match self.take_idle(&origin) {
            Some(sender) => sender,
            None => {
                let opened = time::timeout(CONNECT_TIME_MAX, self.open(&uri)).await.map_err(io::Error::from);
                opened.flatten().map_err(|error| HttpError::new(HttpErrorKind::Connect, error))?
            }
        };
        let host =
            HeaderValue::from_str(authority).map_err(|error| HttpError::new(HttpErrorKind::InvalidRequest, error))?;
        request.headers_mut().entry(HOST).or_insert(host);
        request
            .headers_mut()
            .insert(USER_AGENT, HeaderValue::from_static(concat!("ottla/", env!("CARGO_PKG_VERSION"))));
        *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
        let limit = ANSWER_BYTES_MAX.saturating_add(range_bytes(&request).unwrap_or(0));
        // Every request of a store may be repeated: an object is only ever written with the same bytes.
        let response =
            sender.send_request(request).await.map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        self.0.connections.lock().push((origin, Instant::now(), sender));
        let interrupted = |error| HttpError::new_boxed(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(Limited::new(body, limit).map_err(interrupted))))
    }
}

fn range_bytes(request: &HttpRequest) -> Option<usize> {
    let (first, last) = request.headers().get(RANGE)?.to_str().ok()?.strip_prefix("bytes=")?.split_once('-')?;
    last.parse::<usize>().ok()?.checked_sub(first.parse().ok()?)
}
