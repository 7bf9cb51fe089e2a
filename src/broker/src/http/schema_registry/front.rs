//! `ottla schema-registry`: the registry's port in a process of its own, for compose files that have a service for it. It
//! keeps nothing, and passes every call to a broker.

use super::port::{self, Peer, Service};
use crate::http::Bound;
use crate::server::schema_registry::calls;
use crate::time::{self, Instant};
use hyper::HeaderMap;
use ottla_client::connection::Connection;
use ottla_client::{Config, Session};
use ottla_protocol::api::PEER;
use ottla_registry::call::{Call, REPLY_BYTES_MAX, Reply, Sender};
use ottla_registry::errors::{Code, Error};
use ottla_registry::request::Request;
use ottla_security::tls;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

const CONNECTIONS_MAX: usize = 32;
const CONNECT_TIME_MAX: Duration = Duration::from_secs(3);
/// Between attempts to reach a broker at the start, and between lines about them.
const PAUSE: Duration = Duration::from_millis(200);
const LINE_INTERVAL: Duration = Duration::from_secs(10);

struct Front {
    config: Config,
    turns: Semaphore,
    idle: Mutex<Vec<Session>>,
}

/// Why a call has no answer.
enum Failure {
    Unreached(String),
    /// The broker has got it.
    Unanswered(String),
}

/// Begins to answer, and returns when a broker does. The error is a sentence.
pub async fn open(Bound { listener, hosts, .. }: Bound, config: Config) -> io::Result<()> {
    let front = Arc::new(Front { config, turns: Semaphore::new(CONNECTIONS_MAX), idle: Mutex::default() });
    tokio::spawn(port::accept(tokio::net::TcpListener::from_std(listener)?, hosts, Arc::clone(&front)));
    let (mut next_line, mut hang_ups) = (Instant::now(), 0);
    loop {
        match front.pass_on(&Call::get("/".to_owned())).await {
            Ok(reply) if reply.status == 200 => return Ok(()),
            Ok(reply) => return Err(io::Error::other(reply.json()["message"].as_str().unwrap_or_default().to_owned())),
            // Once could be a broker that stops.
            Err(Failure::Unanswered(_)) if hang_ups < 3 => hang_ups += 1,
            Err(Failure::Unanswered(broker)) => {
                return Err(io::Error::other(format!(
                    "{broker} speaks Kafka's protocol, but has no schema registry: it has to be Ottla, in a release that has one"
                )));
            }
            Err(Failure::Unreached(why)) if Instant::now() >= next_line => {
                tracing::info!("The schema registry waits for a broker: {why}");
                next_line = Instant::now() + LINE_INTERVAL;
            }
            Err(Failure::Unreached(_)) => {}
        }
        time::sleep(PAUSE).await;
    }
}

impl Front {
    /// To the first of the bootstrap servers that answers. What brokers advertise plays no part.
    async fn connect(&self) -> Result<Session, Failure> {
        let mut reasons = Vec::new();
        for node in &self.config.bootstrap {
            let (port, config) = (u16::try_from(node.port).unwrap_or(0), &self.config);
            let greeting = async {
                let connection =
                    Connection::open(&node.host, port, &config.client_id, &config.credentials, CONNECT_TIME_MAX)
                        .await?;
                Session::over(node.clone(), connection, Instant::now() + CONNECT_TIME_MAX).await
            };
            match greeting.await {
                Ok(session) => return Ok(session),
                Err(error) => reasons.push(format!("{}:{port}: {error}", node.host)),
            }
        }
        Err(Failure::Unreached(reasons.join("; ")))
    }

    async fn pass_on(&self, call: &Call) -> Result<Reply, Failure> {
        let _turn = self.turns.acquire().await;
        let idle = std::iter::from_fn(|| self.idle.lock().pop()).find_map(|mut idle| idle.is_idle().then_some(idle));
        let mut session = match idle {
            Some(session) => session,
            None => self.connect().await?,
        };
        let answer = session
            .connection
            .call(PEER, 0, &call.encode(Sender::Port), 2 * REPLY_BYTES_MAX, 3 * calls::TIME_MAX)
            .await;
        let unanswered = || Failure::Unanswered(format!("{}:{}", session.node.host, session.node.port));
        let reply = answer.ok().and_then(Reply::decode).ok_or_else(unanswered)?;
        self.idle.lock().push(session);
        Ok(reply)
    }
}

impl Service for Arc<Front> {
    type User = ();

    fn tls(&self) -> Option<Option<Arc<tls::Server>>> {
        Some(None)
    }

    async fn log_in(&self, _: &HeaderMap, _: &Peer) -> Result<(), Error> {
        Ok(())
    }

    async fn answer(&self, (): (), call: Call) -> Reply {
        // The broker judges the call: it may be of a release that knows more routes.
        let call = Request::of(&call).map(|request| request.for_any_release(&call)).unwrap_or(call);
        let passed = match self.pass_on(&call).await {
            Err(Failure::Unanswered(_)) if call.is_repeatable() => self.pass_on(&call).await,
            passed => passed,
        };
        passed.unwrap_or_else(|failure| match failure {
            Failure::Unreached(why) => Code::Unavailable.says(format!("No broker can be reached: {why}")).into(),
            Failure::Unanswered(broker) => Code::Forwarding.says(format!("The broker {broker} does not answer")).into(),
        })
    }
}
