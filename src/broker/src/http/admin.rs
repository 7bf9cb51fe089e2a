//! The admin listener: serves probes, metrics, diagnoses, the test controls and the web UI, with one request per connection.
//!
//! Connections run on the control runtime, so no disk holds up a probe. Controls and the UI's queries run on the data
//! runtime, and finish even if their connection is gone.
//!
//! Invariant: the number, memory and duration of connections are bounded. Nothing can be changed without
//! `--test-controls` or `--ui-write`.

use super::binding::{Acceptor, AllBusy, Connection, single_request};
use super::guard::{Hosts, RejectedRequest};
use super::login::{self, Endpoint};
use super::reader::Reader;
use super::{activity, controls, diagnoses, metrics, pandaproxy, probes, redpanda_probes, repeats, ui};
use crate::http::{self, BindError, Bound, HttpResult, Rejection, Response};
use hyper::body::{Body, Incoming};
use hyper::{HeaderMap, Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_server::node::{Node, redpanda};
use ottla_server::telemetry::report::{self, STANDING_WARNING};
use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, oneshot};

/// The variable that sets the address if the command line does not.
pub(crate) const VARIABLE: &str = "OTTLA_ADMIN_LISTENER";
/// The port of the controls and the UI if no address is given.
pub(crate) const DEFAULT_PORT: &str = "9404";

const LOGGER: &str = "kafka.server.KafkaRaftServer";
const DIAGNOSES_PATH: &str = "/diagnoses";
const ACTIVITY_PATH: &str = "/activity";
const CONNECTIONS_MAX: usize = 64;
/// The limits for discarding the rest of a request after its response.
const DISCARDED_BYTES_MAX: u64 = 64 << 20;
const DISCARD_TIME_MAX: Duration = Duration::from_secs(5);
/// Bounds reading a request and writing its response. The time that a control runs does not count.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(30);
/// The maximum number of UI queries that are running, or whose responses are still in memory.
const QUERIES_MAX: usize = 8;
/// The maximum number of UI queries with a large body, from before it is read until they have been handled.
const LARGE_BODIES_MAX: usize = 2;
const SMALL_BODY_BYTES: u64 = 64 << 10;

/// Binds `PORT` on loopback, or `HOST:PORT`.
pub(crate) fn bind(address: &str) -> Result<Bound, BindError> {
    http::bind(address, "the admin listener", &format!("--admin-listener, {VARIABLE}"))
}

/// Starts serving on the current runtime. `peers` are the admin listeners of a development cluster.
pub(crate) fn open(
    Bound { sockets, address, hosts, url }: Bound,
    node: &Arc<Node>,
    data: Handle,
    commit: &'static str,
    peers: &[(i32, String)],
    report_dir: Option<&Path>,
) -> io::Result<()> {
    tracing::info!(target: LOGGER, "Admin listener on http://{address}");
    let controls =
        node.testing.controls.as_ref().map(|_| Arc::new(controls::TestControls::new(node, peers, report_dir)));
    let ui = node.testing.request_log.as_ref().map(|_| ui::Ui::start(node, &data));
    let who = |endpoint| login::who_gets_in(node, address, endpoint);
    if controls.is_some() {
        let who = who(Endpoint::Controls);
        tracing::warn!(target: LOGGER, "{STANDING_WARNING}, at {url}/control/. They fail requests and delete all data, for {who}. Never use them in production");
    }
    if let Some(dir) = report_dir {
        report::open(dir, node.id, &node.config.broker.unknown_setting_warnings())?;
    }
    if ui.is_some() {
        tracing::info!(target: LOGGER, "The web UI is at {url}/, for {}", who(Endpoint::WebUi));
    }
    if node.testing.ui_writes {
        let limit = match node.security.authorization {
            Some(_) => "as far as their ACLs allow",
            None => "and no authorizer limits them",
        };
        let who = who(Endpoint::WebUi);
        tracing::info!(target: LOGGER, "The web UI can change and delete topics, records, groups and schemas, for {who}, {limit}");
    }
    let metrics = Arc::new(metrics::Exporter::new(node, data.clone(), commit));
    let logins = login::Logins::default();
    let queries = Arc::new(Semaphore::new(QUERIES_MAX));
    let large_bodies = Arc::new(Semaphore::new(LARGE_BODIES_MAX));
    let (node, changes) = (Arc::clone(node), repeats::Changes::default());
    let disk_meter = probes::DiskMeter::default();
    let admin = Arc::new(Admin {
        node,
        hosts,
        data,
        metrics,
        controls,
        ui,
        logins,
        changes,
        queries,
        large_bodies,
        disk_meter,
    });
    let serve = move |stream, connection| serve(stream, connection, Arc::clone(&admin));
    tokio::spawn(boxed(Acceptor::new(sockets)?.serve_each(CONNECTIONS_MAX, AllBusy::EvictOldest, serve)));
    Ok(())
}

#[derive(Debug)]
struct Admin {
    node: Arc<Node>,
    hosts: Hosts,
    data: Handle,
    metrics: Arc<metrics::Exporter>,
    controls: Option<Arc<controls::TestControls>>,
    ui: Option<Arc<ui::Ui>>,
    logins: login::Logins,
    changes: repeats::Changes,
    queries: Arc<Semaphore>,
    large_bodies: Arc<Semaphore>,
    disk_meter: probes::DiskMeter,
}

/// Serves a connection, which is busy while it runs a control.
async fn serve(mut stream: TcpStream, connection: Arc<Connection>, admin: Arc<Admin>) {
    let is_for_programs =
        |path: &str| path == "/metrics" || probes::PATHS.contains(&path) || redpanda_probes::PATHS.contains(&path);
    let service = admin.hosts.service(connection.local, is_for_programs, |request| admin.respond(request, &connection));
    {
        let mut served = pin!(single_request().serve_connection(TokioIo::new(&mut stream), service));
        while time::timeout(CONNECTION_TIME_MAX, &mut served).await.is_err() {
            if !connection.is_busy.load(Ordering::Relaxed) {
                return;
            }
        }
    }
    // Closing a socket with unread data resets the connection. A client that is still sending a rejected body would
    // then see a broken pipe instead of the reason.
    _ = stream.shutdown().await;
    let (mut rest, mut sink) = (stream.take(DISCARDED_BYTES_MAX), tokio::io::sink());
    _ = time::timeout(DISCARD_TIME_MAX, tokio::io::copy(&mut rest, &mut sink)).await;
}

impl Admin {
    async fn respond(&self, request: Result<Request<Incoming>, RejectedRequest>, connection: &Connection) -> Response {
        let anonymous = || Reader::anonymous(&self.node, connection.peer);
        let request = match request {
            Ok(request) => request,
            // A failed probe restarts the node, so every caller gets the status. The body is omitted because it can
            // name topics.
            Err(RejectedRequest { path, .. }) if probes::PATHS.contains(&path.as_str()) => {
                return http::text(probes::respond(&self.node, &path, &anonymous(), &self.disk_meter).await.0, "");
            }
            Err(rejected) => return rejected.rejection.response(),
        };
        let path = request.uri().path();
        let file = self.ui.as_ref().and_then(|_| ui::file(path));
        let is_call = self.controls.is_some() && (path == "/control" || path.starts_with("/control/"))
            || self.ui.is_some() && path.starts_with("/api/")
            || self.node.testing.observer.is_some() && [DIAGNOSES_PATH, ACTIVITY_PATH].contains(&path);
        if is_call {
            return self.call(request, connection).await.unwrap_or_else(Rejection::response);
        }
        match path {
            _ if !matches!(*request.method(), Method::GET | Method::HEAD) && !path.starts_with("/control/") => {
                http::text(StatusCode::METHOD_NOT_ALLOWED, "the method must be GET or HEAD\n")
            }
            _ if probes::PATHS.contains(&path) => {
                let (status, text) = probes::respond(&self.node, path, &anonymous(), &self.disk_meter).await;
                http::text(status, text)
            }
            _ if file.is_some() && pandaproxy::is_startup_check(&self.node, &request) => {
                http::text(StatusCode::NOT_FOUND, "open the web UI in a browser\n")
            }
            _ if redpanda_probes::PATHS.contains(&path) && redpanda::is_active(&self.node.config) => {
                redpanda_probes::respond(&self.node, path, &anonymous())
            }
            "/metrics" => self.scrape(request.headers(), connection).await.unwrap_or_else(Rejection::response),
            _ => file.unwrap_or_else(|| {
                let hint = match path {
                    "/" => "the web UI needs --ui; ",
                    DIAGNOSES_PATH => "the diagnoses need --diagnoses on a broker; ",
                    ACTIVITY_PATH => "the record activity needs --diagnoses on a broker; ",
                    _ if path.starts_with("/control/") => "the test controls need --test-controls; ",
                    _ => "",
                };
                http::text(
                    StatusCode::NOT_FOUND,
                    format!("{hint}the available paths are /in-sync, /health, /ready and /metrics\n"),
                )
            }),
        }
    }

    async fn scrape(&self, headers: &HeaderMap, connection: &Connection) -> HttpResult<Response> {
        let reader = Reader::of_scrape(&self.node, &self.logins, headers, connection.peer).await?;
        Ok(match Arc::clone(&self.metrics).scrape(reader).await {
            Some(page) => http::text(StatusCode::OK, page),
            None => http::text(StatusCode::SERVICE_UNAVAILABLE, "the node is shutting down\n"),
        })
    }

    /// Handles a control, a request for the diagnoses or the record activity, or a query of the UI.
    async fn call(&self, request: Request<Incoming>, connection: &Connection) -> HttpResult<Response> {
        let node = &self.node;
        if !node.config.roles.broker {
            return Err(Rejection::conflict("this node is a controller only: ask a broker"));
        } else if !node.serves.load(Ordering::Acquire) {
            return Err(Rejection::unavailable("the node is starting"));
        }
        let (head, body) = request.into_parts();
        let path = head.uri.path().to_owned();
        let endpoint = if path.starts_with("/control") { Endpoint::Controls } else { Endpoint::WebUi };
        let user = self.logins.user(node, &head.headers, connection.peer, endpoint).await?;
        self.changes.admit(&head.headers)?;
        let stops = |_| Rejection::stopping();
        if let Some(controls) = self.controls.clone().filter(|_| endpoint == Endpoint::Controls) {
            let permit = controls.admit(&user)?;
            let body = http::read_json(body).await?;
            connection.is_busy.store(true, Ordering::Relaxed);
            let working = async move {
                let _permit = permit;
                controls.handle(&user, &head.method, &path, body).await
            };
            let done = self.data.spawn(boxed(working)).await;
            connection.is_busy.store(false, Ordering::Relaxed);
            return Ok(http::json(StatusCode::OK, done.map_err(stops)??));
        }
        let is_large = body.size_hint().upper().is_none_or(|bytes| bytes > SMALL_BODY_BYTES);
        let large_body = if is_large { Arc::clone(&self.large_bodies).acquire_owned().await.ok() } else { None };
        let body = http::read_json(body).await?;
        if path == DIAGNOSES_PATH || path == ACTIVITY_PATH {
            if head.method != Method::GET {
                return Err(Rejection::method("GET"));
            }
            let (node, slot) = (Arc::clone(node), Arc::clone(&self.queries).acquire_owned().await.ok());
            let responding = async move {
                let response = match path.as_str() {
                    ACTIVITY_PATH => activity::get(&node, &user, head.uri.query().unwrap_or_default()).await?,
                    _ => diagnoses::list(&node, &user).await?,
                };
                Ok(http::json(StatusCode::OK, http::with_slot(format!("{response}\n"), slot)))
            };
            return self.data.spawn(boxed(responding)).await.map_err(stops)?;
        }
        let (Some(ui), Method::POST) = (self.ui.clone(), head.method) else { return Err(Rejection::method("POST")) };
        // Small responses need no permit, so the UI's navigation loads even while slow clients are reading records.
        let is_small = ["/api/node", "/api/brokers"].contains(&path.as_str());
        let slot = if is_small { None } else { Arc::clone(&self.queries).acquire_owned().await.ok() };
        let (caller, _waiting) = oneshot::channel();
        let responding = async move {
            let _large_body = large_body;
            let response = ui.respond(&user, path.trim_start_matches("/api/"), body, caller).await?;
            Ok(http::json(StatusCode::OK, http::with_slot(response, slot)))
        };
        self.data.spawn(boxed(responding)).await.map_err(stops)?
    }
}
