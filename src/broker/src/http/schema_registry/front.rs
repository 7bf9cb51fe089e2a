//! `ottla schema-registry`: the registry's port in a process of its own, for compose files that have a service for it.
//! The process keeps no state, and forwards every call to a broker.

use super::port::{self, Peer, Service};
use crate::http::Bound;
use crate::http::binding::Acceptor;
use hyper::HeaderMap;
use ottla_base::sync::Mutex;
use ottla_client::connection::Connection;
use ottla_client::{Config, Session};
use ottla_config::strict::Strictness;
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_protocol::api::PEER;
use ottla_registry::call::{Call, REPLY_BYTES_MAX, Reply, Sender};
use ottla_registry::errors::{Code, Error};
use ottla_security::tls;
use ottla_server::schema_registry::calls;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

const CONNECTIONS_MAX: usize = 32;
const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
/// The pause between attempts to reach a broker at start-up.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

struct Front {
    config: Config,
    permits: Semaphore,
    idle: Mutex<Vec<Session>>,
}

/// Why a forwarded request got no response.
enum Failure {
    Unreached(String),
    /// The broker with this address may have received the request.
    NoResponse(String),
}

/// Starts serving, and returns once a broker responds. An error carries a message for the user.
pub async fn open(Bound { sockets, hosts, .. }: Bound, config: Config, strictness: Strictness) -> io::Result<()> {
    let front = Arc::new(Front { config, permits: Semaphore::new(CONNECTIONS_MAX), idle: Mutex::default() });
    tokio::spawn(boxed(port::accept(Acceptor::new(sockets)?, hosts, strictness, Arc::clone(&front))));
    let mut next_log = Instant::now();
    let mut hang_ups = 0;
    loop {
        match front.forward(&Call::get("/".to_owned())).await {
            Ok(reply) if reply.status == 200 => return Ok(()),
            Ok(reply) => return Err(io::Error::other(reply.json()["message"].as_str().unwrap_or_default().to_owned())),
            // A single disconnect could be caused by a broker that is shutting down.
            Err(Failure::NoResponse(_)) if hang_ups < 3 => hang_ups += 1,
            Err(Failure::NoResponse(broker)) => {
                return Err(io::Error::other(format!(
                    "{broker} speaks Kafka's protocol, but has no schema registry: it has to be Ottla, in a release that has one"
                )));
            }
            Err(Failure::Unreached(why)) if Instant::now() >= next_log => {
                tracing::info!("The schema registry is waiting for a broker: {why}");
                next_log = Instant::now() + LOG_INTERVAL;
            }
            Err(Failure::Unreached(_)) => {}
        }
        time::sleep(RETRY_BACKOFF).await;
    }
}

impl Front {
    /// Connects to the first bootstrap server that answers. Advertised listeners play no part.
    async fn connect(&self) -> Result<Session, Failure> {
        let mut reasons = Vec::new();
        let Config { bootstrap, client_id, credentials, .. } = &self.config;
        for node in bootstrap {
            let port = u16::try_from(node.port).unwrap_or(0);
            let greeting = async {
                let connection = Connection::open(&node.host, port, client_id, credentials, CONNECT_TIME_MAX).await?;
                Session::over(node.clone(), connection, Instant::now() + CONNECT_TIME_MAX).await
            };
            match greeting.await {
                Ok(session) => return Ok(session),
                Err(error) => reasons.push(format!("{}:{port}: {error}", node.host)),
            }
        }
        Err(Failure::Unreached(reasons.join("; ")))
    }

    async fn forward(&self, call: &Call) -> Result<Reply, Failure> {
        let _permit = self.permits.acquire().await;
        let idle = std::iter::from_fn(|| self.idle.lock().pop()).find_map(|mut idle| idle.is_idle().then_some(idle));
        let mut session = match idle {
            Some(session) => session,
            None => self.connect().await?,
        };
        let body = call.encode(Sender::Port);
        let response = session.connection.call(PEER, 0, &body, 2 * REPLY_BYTES_MAX, 3 * calls::TIME_MAX).await;
        let no_response = || Failure::NoResponse(format!("{}:{}", session.node.host, session.node.port));
        let reply = response.ok().and_then(Reply::decode).ok_or_else(no_response)?;
        self.idle.lock().push(session);
        Ok(reply)
    }
}

impl Service for Arc<Front> {
    type User = ();

    fn tls(&self) -> Result<Option<Arc<tls::Server>>, Error> {
        Ok(None)
    }

    async fn log_in(&self, _: &HeaderMap, _: &Peer) -> Result<(), Error> {
        Ok(())
    }

    async fn respond(&self, (): (), call: Call) -> Reply {
        let forwarded = match self.forward(&call).await {
            Err(Failure::NoResponse(_)) if call.is_repeatable() => self.forward(&call).await,
            other => other,
        };
        forwarded.unwrap_or_else(|failure| match failure {
            Failure::Unreached(why) => Code::Unavailable.says(format!("No broker can be reached: {why}")).into(),
            Failure::NoResponse(broker) => {
                Code::Forwarding.says(format!("The broker {broker} does not respond")).into()
            }
        })
    }
}
