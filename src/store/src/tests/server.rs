//! A small object store on loopback, whose responses a test can replace.

use crate::Store;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::net::TcpSocket;

/// A request that the server has read.
#[derive(Clone, Debug)]
pub(super) struct Seen {
    /// The method and the target.
    pub line: String,
    pub headers: hyper::HeaderMap,
    pub body: Vec<u8>,
}

pub(super) enum Reply {
    Usual,
    With(u16, &'static str),
    /// Status 503 with `Retry-After` in seconds.
    RetryAfter(u32),
    Never,
}

pub(super) struct Server {
    pub url: String,
    state: Arc<State>,
}

struct State {
    seen: Mutex<Vec<Seen>>,
    /// The size of each object.
    sizes: Mutex<HashMap<String, usize>>,
    reply: Mutex<Box<dyn FnMut(&Seen) -> Reply + Send>>,
    on_bytes: Box<dyn Fn(usize) + Send + Sync>,
}

impl Server {
    pub(super) fn start(reply: impl FnMut(&Seen) -> Reply + Send + 'static) -> Server {
        Server::with_link(reply, drop)
    }

    /// `on_bytes` is called with the size of each piece of a body that arrives.
    pub(crate) fn with_link(
        reply: impl FnMut(&Seen) -> Reply + Send + 'static,
        on_bytes: impl Fn(usize) + Send + Sync + 'static,
    ) -> Server {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(128 << 10).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(16).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let state = Arc::new(State {
            seen: Mutex::default(),
            sizes: Mutex::default(),
            reply: Mutex::new(Box::new(reply)),
            on_bytes: Box::new(on_bytes),
        });
        let shared = Arc::clone(&state);
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let state = Arc::clone(&shared);
                let service = service_fn(move |request| Arc::clone(&state).serve(request));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(socket), service),
                );
            }
        });
        Server { url, state }
    }

    /// Returns an S3 store at this server.
    pub(crate) fn s3(&self, more: &[(&str, &str)]) -> Store {
        let keys = [
            ("~storage.url", "s3://bucket"),
            ("~storage.s3.endpoint.url", &*self.url),
            ("~storage.aws.access.key.id", "key"),
            ("~storage.aws.secret.access.key", "secret"),
        ];
        super::store(&[&keys[..], more].concat()).unwrap()
    }

    /// Returns the requests whose line contains `words`.
    pub(super) fn seen(&self, words: &str) -> Vec<Seen> {
        self.state.seen.lock().iter().filter(|seen| seen.line.contains(words)).cloned().collect()
    }
}

impl Seen {
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

impl State {
    async fn serve(self: Arc<Self>, request: hyper::Request<Incoming>) -> hyper::Result<hyper::Response<Full<Bytes>>> {
        let (head, mut incoming) = request.into_parts();
        let mut seen = Seen { line: format!("{} {}", head.method, head.uri), headers: head.headers, body: Vec::new() };
        while let Some(frame) = incoming.frame().await {
            let piece = frame?.into_data().unwrap_or_default();
            seen.body.extend_from_slice(&piece);
            (self.on_bytes)(piece.len());
        }
        let reply = (self.reply.lock())(&seen);
        let size = seen.body.len();
        self.seen.lock().push(seen);
        let mut response = hyper::Response::builder();
        response = response.header("etag", "e").header("last-modified", "Mon, 01 Jan 2024 00:00:00 GMT");
        let (path, query) = (head.uri.path(), head.uri.query().unwrap_or_default());
        let (status, body) = match (reply, head.method.as_str()) {
            (Reply::Never, _) => std::future::pending().await,
            (Reply::With(status, body), _) => (status, body),
            (Reply::RetryAfter(seconds), _) => {
                response = response.header("retry-after", seconds);
                (503, "")
            }
            (_, "POST") => (200, "<Result><UploadId>1</UploadId><ETag>e</ETag></Result>"),
            (_, "PUT") => {
                self.sizes.lock().insert(format!("{path}?{query}"), size);
                (200, "")
            }
            (_, "HEAD") => {
                let sizes = self.sizes.lock();
                let parts = sizes.iter().filter(|(name, _)| name.starts_with(path));
                response = response.header("content-length", parts.map(|(_, size)| size).sum::<usize>());
                (200, "")
            }
            (_, "DELETE") => (204, ""),
            _ => (404, "<Error><Code>NoSuchKey</Code></Error>"),
        };
        Ok(response.status(status).body(Full::from(body)).unwrap())
    }
}
