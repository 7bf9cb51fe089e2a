//! The registry's port: connections, TLS and HTTP, for a node and for `ottla schema-registry`.
//!
//! Invariant: connections, their bytes and their time are bounded. No body is read before its sender is identified.

use super::timer::HttpTimer;
use crate::http::binding::{Acceptor, AllBusy, Connection};
use crate::http::guard::{Hosts, RejectedRequest};
use crate::http::{self, Rejection, Response, message};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use hyper::{HeaderMap, Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use ottla_config::strict::Strictness;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_net::transport::Transport;
use ottla_registry::admission;
use ottla_registry::call::{BODY_BYTES_MAX, Call, Reply};
use ottla_registry::errors::{Code, Error};
use ottla_security::tls;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};

const CONNECTIONS_MAX: usize = 1024;
const HEAD_BYTES_MAX: usize = 32 << 10;
/// Bounds the TLS handshake, reading a head or a body, and the pause between two requests.
const IO_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection of this age is closed after its current request, so a peer that never reads cannot keep it forever.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(300);
/// How long the rest of a rejected body is read: most clients read no response before they have sent everything.
const DRAIN_TIME: Duration = Duration::from_secs(5);
/// Requests and responses above this size need a semaphore permit, which bounds their total memory.
const SMALL_BYTES: usize = 64 << 10;
const SLOTS: usize = 16;
const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

#[derive(Debug)]
pub(super) struct Peer {
    pub address: SocketAddr,
    /// The user of the client certificate, or the reason why the certificate maps to none.
    pub certified: Option<Result<String, String>>,
}

/// Handles the requests at a port: a node, or the proxy that forwards to one.
pub(super) trait Service: Send + Sync + 'static {
    type User: Send;

    /// Returns the TLS for a new connection, or an error if connections are refused now.
    fn tls(&self) -> Result<Option<Arc<tls::Server>>, Error>;

    fn log_in(&self, headers: &HeaderMap, peer: &Peer) -> impl Future<Output = Result<Self::User, Error>> + Send;

    fn respond(&self, user: Self::User, call: Call) -> impl Future<Output = Reply> + Send;

    /// Sees every response, including the port's own rejections. `call` has no body.
    fn note(&self, _call: &Call, _reply: &Reply) {}
}

struct Port<S> {
    service: S,
    hosts: Hosts,
    strictness: Strictness,
    request_slots: Semaphore,
    /// Responses have their own slots, so that stalled uploads keep nobody from reading.
    response_slots: Arc<Semaphore>,
}

/// Serves until dropped.
pub(super) async fn accept<S: Service>(acceptor: Acceptor, hosts: Hosts, strictness: Strictness, service: S) {
    let response_slots = Arc::new(Semaphore::new(SLOTS));
    let port = Arc::new(Port { service, hosts, strictness, request_slots: Semaphore::new(SLOTS), response_slots });
    let serve = move |stream, connection| Arc::clone(&port).serve(stream, connection);
    acceptor.serve_each(CONNECTIONS_MAX, AllBusy::CloseNew, serve).await;
}

impl<S: Service> Port<S> {
    async fn serve(self: Arc<Self>, stream: TcpStream, connection: Arc<Connection>) -> Option<()> {
        let Connection { local, peer: address, ref is_busy } = *connection;
        let (transport, certified) = match self.service.tls().ok()? {
            None => (Transport::Plain(stream), None),
            Some(tls) => {
                let transport = time::timeout(IO_TIMEOUT, Transport::accept(stream, &tls, |_| ())).await.ok()?;
                let transport = transport
                    .inspect_err(|error| {
                        tracing::info!("Failed TLS handshake with /{address} at the schema registry ({error})")
                    })
                    .ok()?;
                let certified = transport.certificate().map(|certificate| tls.user_of(certificate));
                (transport, certified)
            }
        };
        let peer = Peer { address, certified };
        let respond = |request: Result<Request<Incoming>, RejectedRequest>| async {
            let call = request.as_ref().ok().map(|request| call_of(request.method(), request.uri()));
            let reply = self.reply(request, &peer, is_busy).await.unwrap_or_else(Reply::from);
            call.iter().for_each(|call| self.service.note(call, &reply));
            is_busy.store(false, Ordering::Relaxed);
            response(reply)
        };
        let service = self.hosts.service(local, |_| true, respond);
        let mut builder = hyper::server::conn::http1::Builder::new();
        builder.timer(HttpTimer).header_read_timeout(IO_TIMEOUT).max_buf_size(HEAD_BYTES_MAX).half_close(true);
        let mut served = pin!(builder.serve_connection(TokioIo::new(transport), service));
        if time::timeout(CONNECTION_TIME_MAX, &mut served).await.is_err() {
            served.as_mut().graceful_shutdown();
            let _ = time::timeout(2 * IO_TIMEOUT, served).await;
        }
        Some(())
    }

    async fn reply(
        &self,
        request: Result<Request<Incoming>, RejectedRequest>,
        peer: &Peer,
        is_busy: &AtomicBool,
    ) -> Result<Reply, Error> {
        let (head, mut body) = request.map_err(|foreign| rejected(foreign.rejection))?.into_parts();
        let user = self.service.log_in(&head.headers, peer).await?;
        let is_small = body.size_hint().upper().is_some_and(|bytes| bytes <= SMALL_BYTES as u64);
        let slots = (!is_small).then_some(&self.request_slots);
        let (read, _slot) = receive(slots, http::read_body(&mut body, BODY_BYTES_MAX)).await?;
        let body = read.map_err(|reason| {
            tokio::spawn(boxed(time::timeout(
                DRAIN_TIME,
                async move { while let Some(Ok(_)) = body.frame().await {} },
            )));
            rejected(reason)
        })?;
        is_busy.store(true, Ordering::Relaxed);
        let mut call = Call { body: body.into(), ..call_of(&head.method, &head.uri) };
        let header = |name: &str| head.headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or_default();
        if let Err(rejection) = admission::admit(&mut call, self.strictness, header) {
            return Ok(rejection);
        }
        let mut reply = self.service.respond(user, call).await;
        if reply.body.len() > SMALL_BYTES {
            // The response cannot wait for a slot, because it holds its memory already.
            let slot = Arc::clone(&self.response_slots).try_acquire_owned().map_err(|_| busy())?;
            reply.body = http::with_slot(reply.body, Some(slot));
        }
        Ok(reply)
    }
}

/// Reads a body with one of `slots`, if it needs one. The wait for the slot and the read have one deadline. Otherwise a
/// dead peer that has waited would get the full time again, and delay the next request for longer than that may wait.
async fn receive<T>(
    slots: Option<&Semaphore>,
    read: impl Future<Output = T>,
) -> Result<(T, Option<SemaphorePermit<'_>>), Error> {
    let must_wait = slots.is_some_and(|slots| slots.available_permits() == 0);
    let receiving = async {
        let slot = match slots {
            Some(slots) => slots.acquire().await.ok(),
            None => None,
        };
        (read.await, slot)
    };
    let late = |_| if must_wait { busy() } else { Code::BadRequest.says("The request body did not arrive in time") };
    time::timeout(IO_TIMEOUT, receiving).await.map_err(late)
}

fn busy() -> Error {
    Code::Unavailable.says("Too many large requests and responses are in progress: try again")
}

fn call_of(method: &Method, uri: &Uri) -> Call {
    Call { method: method.to_string(), ..Call::get(uri.path_and_query().map_or("/", |it| it.as_str()).to_owned()) }
}

pub(super) fn rejected(rejection: Rejection) -> Error {
    let code = match rejection.status {
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::Forbidden,
        StatusCode::PAYLOAD_TOO_LARGE => Code::BodyTooLarge,
        _ => Code::BadRequest,
    };
    code.says(rejection.text)
}

fn response(Reply { status, body }: Reply) -> Response {
    // A raw schema is user-supplied text, so these headers keep a browser from executing it.
    let headers = [
        (CONTENT_TYPE, MEDIA_TYPE),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CONTENT_SECURITY_POLICY, "default-src 'none'"),
    ];
    let challenge =
        (status == Code::Unauthenticated.status()).then_some((WWW_AUTHENTICATE, r#"Basic realm="schema registry""#));
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    message::response(status, body, &Vec::from_iter(headers.into_iter().chain(challenge)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_net::time::MovableClock;
    use std::future::pending;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn the_wait_for_a_slot_counts_towards_the_timeout_of_a_body() {
        let clock = Arc::new(MovableClock::default());
        time::thread_start(Some(Arc::clone(&clock)))();
        let slots = Semaphore::new(1);
        let held = slots.acquire().await.unwrap();
        let context = &mut Context::from_waker(Waker::noop());
        let mut dead = pin!(receive(Some(&slots), pending::<()>()));
        assert!(dead.as_mut().poll(context).is_pending());
        clock.advance(IO_TIMEOUT);
        drop(held);
        let error = dead.await.unwrap_err();
        assert_eq!(Reply::from(error).status, Code::Unavailable.status());
        assert_eq!(slots.available_permits(), 1);
    }
}
