//! Serves `/v1/broker-state`, like Strimzi's `KafkaAgent`. The operator requests it before restarting a pod that is not
//! ready, and does not restart a broker that is recovering its logs.
//!
//! Connections run on the data runtime, so that TLS handshakes cannot delay heartbeats. They are served even before the
//! node exists.
//!
//! Invariant: the number, memory and duration of connections are bounded. A response never needs disk access.
//!
//! Its port, 8443, is secured like the controller listener, so it requires a client certificate from the cluster CA.

use super::binding::{Acceptor, single_request};
use super::guard::{Hosts, RejectedRequest};
use super::{Bound, Rejection, Response, json};
use hyper::body::Incoming;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::task::boxed;
use ottla_net::transport::Transport;
use ottla_replication::broker_lifecycle::Phase;
use ottla_security::tls;
use ottla_server::node::Node;
use ottla_server::replica::recovery::Remaining;
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::net::TcpStream;

const PATH: &str = "/v1/broker-state";

#[derive(Debug)]
pub(crate) struct Agent {
    hosts: Hosts,
    tls: Option<tls::Server>,
    is_broker: bool,
    node: OnceLock<Arc<Node>>,
}

impl Agent {
    /// Starts serving on the current runtime.
    pub(crate) fn open(bound: Bound, tls: Option<tls::Server>, is_broker: bool) -> io::Result<Arc<Agent>> {
        let agent = Arc::new(Agent { hosts: bound.hosts, tls, is_broker, node: OnceLock::new() });
        let shared = Arc::clone(&agent);
        let serve = move |stream, local| serve(stream, local, Arc::clone(&shared));
        tokio::spawn(boxed(Acceptor::new(bound.sockets)?.serve_briefly(serve)));
        Ok(agent)
    }

    /// Reports the state of `node` from now on. Precondition: the node has not registered yet.
    pub(crate) fn watch(&self, node: &Arc<Node>) {
        node.replicas.recovery().watch();
        self.node.get_or_init(|| Arc::clone(node));
    }

    fn respond(&self, request: Result<Request<Incoming>, RejectedRequest>) -> Response {
        let rejection = match request {
            Err(rejected) => rejected.rejection,
            Ok(request) if request.uri().path().trim_end_matches('/') != PATH => {
                Rejection::missing(format!("there is only {PATH}"))
            }
            Ok(request) if request.method() != Method::GET => Rejection::method("GET"),
            Ok(_) if !self.is_broker => Rejection::missing("this node is a controller only, and has no broker state"),
            Ok(_) => return json(StatusCode::OK, self.state().to_string().into()),
        };
        rejection.response()
    }

    fn state(&self) -> Value {
        match self.node.get() {
            Some(node) => {
                state(node.lifecycle.with(|lifecycle| lifecycle.phase()), node.replicas.recovery().remaining())
            }
            None => state(Phase::Starting, None),
        }
    }
}

/// Maps a phase to Kafka's `BrokerState`. While logs are opened, Ottla's phase is still `Starting`, but Kafka reports
/// RECOVERY.
fn state(phase: Phase, remaining: Option<Remaining>) -> Value {
    let number = match (phase, remaining) {
        (Phase::NotRunning | Phase::Starting, None) => 1,
        (Phase::NotRunning | Phase::Starting | Phase::Recovery, _) => {
            let Remaining { logs, segments } = remaining.unwrap_or_default();
            let recovery = json!({ "remainingLogsToRecover": logs, "remainingSegmentsToRecover": segments });
            return json!({ "brokerState": 2, "recoveryState": recovery });
        }
        (Phase::Running, _) => 3,
        (Phase::PendingControlledShutdown, _) => 6,
        (Phase::ShuttingDown, _) => 7,
    };
    json!({ "brokerState": number })
}

async fn serve(stream: TcpStream, local: SocketAddr, agent: Arc<Agent>) -> io::Result<()> {
    let transport = match &agent.tls {
        Some(tls) => Transport::accept(stream, tls, |_| ()).await?,
        None => Transport::Plain(stream),
    };
    let service = agent.hosts.service(local, |_| true, |request| std::future::ready(agent.respond(request)));
    single_request().serve_connection(TokioIo::new(transport), service).await.map_err(io::Error::other)
}
