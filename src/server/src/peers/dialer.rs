//! Opens connections to one listener of other nodes, with the TLS and the login that it asks for, and knows why a node
//! cannot be talked to. That cause is logged, and is reported by `/ready` and by a failed startup.
//!
//! A SCRAM login gives way to the one that the node's configuration files have by now, when the node's metadata shows
//! that it is revoked, or when a peer rejects it. Whoever knows a revoked password could pose as the peer, so it is not
//! kept as a fallback.

use super::diagnosis;
use super::login_reload::LoginReload;
use arc_swap::{ArcSwap, ArcSwapOption};
use ottla_base::errors::codes;
use ottla_base::sync::Mutex;
use ottla_client::connection::Connection;
use ottla_net::task::boxed;
use ottla_net::time::Instant;
use ottla_security::{Credentials, sasl};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const LOGGER: &str = "org.apache.kafka.clients.NetworkClient";
/// A shorter outage is not logged: nodes of a cluster start, and restart, a moment apart.
const GRACE: Duration = Duration::from_secs(2);
/// The minimum interval between log lines about one address. Callers retry many times a second.
const REPEAT: Duration = Duration::from_secs(30);
/// An outage that has not been seen for this long is dropped at the next failure. Candidates ask for votes at least
/// once every 10 s.
const FORGET: Duration = Duration::from_secs(15);

/// Opens connections to other nodes, by default in plaintext.
#[derive(Debug, Default)]
pub struct Dialer {
    /// The credentials of the settings that are in effect.
    credentials: ArcSwap<Credentials>,
    /// The login that has replaced a revoked or rejected one. It takes the place of the one in `credentials`.
    accepted: ArcSwapOption<sasl::Client>,
    reload: OnceLock<LoginReload>,
    is_closed: AtomicBool,
    outages: Mutex<BTreeMap<(String, u16), Outage>>,
}

/// How far a connection has come before it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Connecting,
    Authenticating,
    /// The connection is open, and requests are not served.
    Asking,
}

#[derive(Debug)]
struct Outage {
    stage: Stage,
    cause: String,
    since: Instant,
    last_seen: Instant,
    logged: Option<Instant>,
}

impl Outage {
    fn describe(&self, host: &str, port: u16) -> String {
        format!("the connection to {host}:{port} {}", self.cause)
    }
}

impl Dialer {
    /// Sets the credentials of new connections. With `None`, no more are opened.
    pub(crate) fn set(&self, credentials: Option<Credentials>) {
        let Some(credentials) = credentials else { return self.is_closed.store(true, Ordering::Release) };
        let login = credentials.sasl.clone();
        let before = self.credentials.swap(Arc::new(credentials));
        if !login.zip(before.sasl.as_ref()).is_some_and(|(login, before)| login.has_password_of(before)) {
            self.accepted.store(None);
        }
        self.is_closed.store(false, Ordering::Release);
    }

    /// Sets how to read the SCRAM login from the configuration files again. `read` may block.
    pub(crate) fn reload_login_with(
        &self,
        read: impl Fn() -> Option<sasl::Client> + Send + Sync + 'static,
        is_revoked: impl Fn(&sasl::Client) -> bool + Send + Sync + 'static,
    ) {
        self.reload.get_or_init(|| LoginReload::new(read, is_revoked));
    }

    /// Whether the nodes that it connects to have to prove their identity.
    pub(crate) fn authenticates_peers(&self) -> bool {
        self.credentials.load().authenticates_server()
    }

    fn current(&self) -> Credentials {
        let configured = self.credentials.load();
        let accepted = self.accepted.load().as_deref().cloned();
        Credentials { tls: configured.tls.clone(), sasl: accepted.or_else(|| configured.sasl.clone()) }
    }

    async fn connect(&self, host: &str, port: u16, client_id: &str, timeout: Duration) -> io::Result<Connection> {
        self.replace_revoked_login().await;
        let mut credentials = self.current();
        let opened = Connection::open(host, port, client_id, &credentials, timeout).await;
        let failure = opened.as_ref().err().and_then(failure_of);
        let is_rejected = failure.is_some_and(|failure| failure.code == codes::SASL_AUTHENTICATION_FAILED);
        let rejected = credentials.sasl.take().filter(|login| is_rejected && login.is_scram());
        let Some((rejected, reload)) = rejected.zip(self.reload.get()) else { return opened };
        // This node's metadata may be too old to know the new password.
        credentials.sasl = reload.current().await.filter(|login| !login.has_password_of(&rejected));
        let Some(login) = credentials.sasl.clone() else { return opened };
        let Ok(connection) = Connection::open(host, port, client_id, &credentials, timeout).await else {
            return opened;
        };
        self.switch_to(login, &format!("The node at {host}:{port} rejects"));
        Ok(connection)
    }

    /// Replaces a revoked login with a valid one, from the files or from the settings in effect.
    async fn replace_revoked_login(&self) {
        let in_use = self.current().sasl;
        let Some(reload) = self.reload.get().filter(|it| in_use.as_ref().is_some_and(&it.is_revoked)) else { return };
        let others = [reload.current().await, self.credentials.load().sasl.clone()];
        if let Some(login) = others.into_iter().flatten().find(|login| !(reload.is_revoked)(login)) {
            self.switch_to(login, "The cluster's metadata no longer has");
        }
    }

    fn switch_to(&self, login: sasl::Client, why: &str) {
        tracing::info!(
            target: LOGGER,
            "{why} the SCRAM login that was in use. New connections use the other one in this node's configuration."
        );
        self.accepted.store(Some(Arc::new(login)));
    }

    /// Opens a connection that announces this side as a node, whatever `client_id` says.
    pub async fn open(&self, host: &str, port: u16, client_id: &str, timeout: Duration) -> io::Result<Connection> {
        let opened = match self.is_closed.load(Ordering::Acquire) {
            true => Err(io::Error::other("the dynamic values of TLS or SASL for that listener cannot be applied")),
            false => Box::pin(self.connect(host, port, client_id, timeout)).await,
        };
        let Err(error) = &opened else {
            self.outages.lock().retain(|(other, at), it| it.stage == Stage::Asking || (&**other, *at) != (host, port));
            return opened.map(Connection::announced_as_node);
        };
        let (stage, cause) = match failure_of(error).filter(|failure| failure.is_of_authentication()) {
            Some(rejection) => {
                let why = &rejection.cause.as_deref().unwrap_or(rejection).message;
                (Stage::Authenticating, format!("failed authentication due to: {why}"))
            }
            None => (Stage::Connecting, format!("could not be established: {error}")),
        };
        if self.note(host, port, stage, &cause) {
            log(host, port, stage, &cause);
        }
        opened
    }

    /// Clears the outage of this address, because its node has served a request.
    pub(crate) fn served(&self, host: &str, port: u16) {
        self.outages.lock().retain(|(other, at), _| (&**other, *at) != (host, port));
    }

    /// Records that a node accepts connections but serves no requests. `cause` completes "Connection to host:port …".
    pub(crate) fn not_served(&self, host: &str, port: u16, cause: &str) {
        if self.note(host, port, Stage::Asking, cause) {
            log(host, port, Stage::Asking, cause);
        }
    }

    /// Records that a controller has closed a new connection without responding. If that continues, a task diagnoses
    /// the cause.
    pub(crate) fn hung_up(self: &Arc<Self>, host: &str, port: u16, cluster_id: &str) {
        if !self.note(host, port, Stage::Asking, "is closed by the other side") {
            return;
        }
        let dialer = Arc::clone(self);
        let address = (host.to_owned(), port);
        let cluster_id = cluster_id.to_owned();
        tokio::spawn(boxed(async move {
            let cause = diagnosis::of_hang_up(&address.0, port, &dialer.current(), &cluster_id).await;
            if let Some(outage) = dialer.outages.lock().get_mut(&address).filter(|it| it.stage == Stage::Asking) {
                log(&address.0, port, Stage::Asking, &cause);
                outage.cause = cause;
            }
        }));
    }

    /// Returns the cause for each address that was unreachable at the last attempt.
    pub(crate) fn outages(&self) -> Vec<String> {
        self.outages.lock().iter().map(|((host, port), outage)| outage.describe(host, *port)).collect()
    }

    /// Whether a node has lately rejected this node's credentials or its principal.
    pub(crate) fn is_rejected(&self) -> bool {
        let is_rejection =
            |it: &Outage| it.stage == Stage::Authenticating || it.cause == diagnosis::NEEDS_CLUSTER_ACTION;
        self.outages.lock().values().any(|outage| is_rejection(outage) && outage.last_seen.elapsed() < FORGET)
    }

    /// Returns the cause if this address was unreachable at the last attempt.
    pub(crate) fn outage(&self, host: &str, port: u16) -> Option<String> {
        Some(self.outages.lock().get(&(host.to_owned(), port))?.describe(host, port))
    }

    /// Records a failure, and returns whether to log the outage now. In the `Asking` stage the recorded cause is not
    /// overwritten, because it may be the result of a diagnosis.
    fn note(&self, host: &str, port: u16, stage: Stage, cause: &str) -> bool {
        let now = Instant::now();
        let mut outages = self.outages.lock();
        outages.retain(|_, outage| outage.last_seen.elapsed() < FORGET);
        let begun = || Outage { stage, cause: cause.to_owned(), since: now, last_seen: now, logged: None };
        let outage = outages.entry((host.to_owned(), port)).or_insert_with(begun);
        if outage.stage != stage {
            // A cause that alternates with another is not logged at each turn.
            *outage = Outage { logged: outage.logged.filter(|at| at.elapsed() < GRACE), ..begun() };
        } else if stage != Stage::Asking {
            cause.clone_into(&mut outage.cause);
        }
        outage.last_seen = now;
        // A controller that has just started may need a moment to learn the SCRAM users.
        let has_scram = self.credentials.load().sasl.as_ref().is_some_and(sasl::Client::is_scram);
        let has_lasted = stage == Stage::Authenticating && !has_scram || outage.since.elapsed() >= GRACE;
        let is_due = has_lasted && outage.logged.is_none_or(|at| at.elapsed() >= REPEAT);
        if is_due {
            outage.logged = Some(now);
        }
        is_due
    }
}

fn failure_of(error: &io::Error) -> Option<&ottla_client::Error> {
    error.get_ref()?.downcast_ref()
}

fn log(host: &str, port: u16, stage: Stage, cause: &str) {
    let cause = cause.trim_end_matches('.');
    match stage {
        Stage::Authenticating => tracing::error!(
            target: LOGGER,
            "Connection to {host}:{port} {cause}. Requests to that node fail, and are retried. Check the TLS and SASL \
             settings of both nodes."
        ),
        Stage::Connecting | Stage::Asking => tracing::warn!(
            target: LOGGER,
            "Connection to {host}:{port} {cause}. Requests to that node fail, and are retried. Check that it is \
             running and reachable at this address, and look at its log."
        ),
    }
}

/// Whether an error says that the other side has closed the connection.
pub(crate) fn is_hang_up(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe)
        || ottla_os::socket::is_reset(error)
}
