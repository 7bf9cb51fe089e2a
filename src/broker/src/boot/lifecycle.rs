//! Registration, heartbeats and controlled shutdown of a broker (Kafka's `BrokerLifecycleManager`).
//! [`BrokerLifecycle`](ottla_replication::broker_lifecycle::BrokerLifecycle) decides; this file sends its requests and tells
//! it what happens.
//!
//! Runs on the control runtime.

use super::assignments;
use super::error::{StartError, failed};
use super::registration::Registration;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_controller::wire::Decided;
use ottla_metadata::requests::{Request, Response};
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_replication::broker_lifecycle::{Directories, End, Limits, Phase, Question, Step};
use ottla_replication::lease::{Heartbeat, Lease};
use ottla_server::network::listeners::Bound;
use ottla_server::node::Node;
use ottla_server::node::config::NodeConfig;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::{info, warn};

/// If no client has been redirected for this long, all clients are assumed to know the new leaders.
const REDIRECT_PAUSE: Duration = Duration::from_millis(100);
/// The maximum time that a stopping broker keeps redirecting clients.
const REDIRECT_TIME_MAX: Duration = Duration::from_millis(500);
/// The interval between log lines that explain why startup is waiting.
const WAITING_LINE_INTERVAL: Duration = Duration::from_secs(10);
/// How often pending connections are closed during startup, and how many per socket each time.
const CLOSE_PENDING_INTERVAL: Duration = Duration::from_millis(50);
const CLOSE_PENDING_MAX: usize = 4096;

/// The time-outs and intervals of the lifecycle, from the configuration.
pub(super) fn limits(config: &NodeConfig) -> Limits {
    let ms = |value: i32| u64::try_from(value).unwrap_or(0);
    Limits {
        registration_ms: ms(config.controller.initial_registration_timeout_ms),
        heartbeat_ms: ms(config.controller.broker_heartbeat_interval_ms).max(1),
        session_ms: ms(config.controller.broker_session_timeout_ms),
    }
}

/// Registers the node as controller and broker. Returns when this node's metadata shows the broker as unfenced.
pub(super) async fn start(node: &Arc<Node>, registration: &Registration) -> Result<(), StartError> {
    // A controller serves before there is a majority, because the majority may need it. `registration::keep_registered`
    // registers it later.
    if !node.config.roles.broker {
        return Ok(());
    }
    tokio::select! {
        registered = register(node, registration) => registered,
        never = log_why_waiting(node) => match never {},
    }
}

/// Periodically logs why startup is blocked, as long as the controllers are the cause.
async fn log_why_waiting(node: &Node) -> Infallible {
    loop {
        time::sleep(WAITING_LINE_INTERVAL).await;
        if let Some(why) = node.controller.why_out_of_reach().filter(|_| node.controller.broker_epoch() < 0) {
            let advice = match node.controller.are_credentials_rejected() {
                true => "Check that all nodes have the current password or certificate, and are in super.users",
                false => "Check that a majority of the controllers is running and reachable",
            };
            warn!(
                target: "kafka.server.BrokerLifecycleManager",
                "[BrokerLifecycleManager id={}] Waiting for the active controller: {why}. The broker cannot start \
                 without it. {advice}.",
                node.id
            );
        }
    }
}

/// Closes incoming connections while the broker waits for Kafka's controllers, which takes a full session timeout after
/// a kill. Clients left in the backlog would wait for this broker instead of trying another.
pub(super) async fn close_pending_connections(node: &Node, listeners: &[Bound]) -> Infallible {
    loop {
        time::sleep(CLOSE_PENDING_INTERVAL).await;
        if node.controller.is_kafka() && node.lifecycle.with(|lifecycle| lifecycle.phase()) == Phase::Starting {
            for socket in listeners.iter().flat_map(|bound| &bound.sockets) {
                // The sockets do not block.
                socket.incoming().take(CLOSE_PENDING_MAX).map_while(Result::ok).for_each(drop);
            }
        }
    }
}

async fn register(node: &Arc<Node>, registration: &Registration) -> Result<(), StartError> {
    let id = node.id;
    let timeout_ms = node.config.controller.initial_registration_timeout_ms;
    let rejected = |what: &str, error: &ApiError| {
        if error.error != KafkaError::RequestTimedOut {
            return failed(format!("{what} of node {id} was rejected by the controller: {error}"));
        }
        let why = node.controller.why_out_of_reach().unwrap_or_else(|| {
            format!(
                "controller {} is active, but has not completed the request: see its log for the reason",
                node.controller.leader().id
            )
        });
        failed(format!(
            "node {id} could not register within initial.broker.registration.timeout.ms={timeout_ms}: {why}"
        ))
    };
    if node.config.roles.controller {
        match node.controller.request(registration.of_controller(node), timeout_ms).await {
            Ok(_) => {}
            // `registration::keep_registered` registers the controller when `metadata.version` is raised.
            Err(error) if error.error == KafkaError::UnsupportedVersion => {
                info!(target: "kafka.server.ControllerRegistrationManager", "[ControllerRegistrationManager id={id}] cannot register yet because the metadata.version does not support KIP-919 controller registration.")
            }
            Err(error) => return Err(rejected("the registration as controller", &error)),
        }
    }
    node.lifecycle.with(|lifecycle| lifecycle.start(node.clock.now()));
    tokio::spawn(boxed(run(Arc::clone(node), registration.clone())));
    tokio::spawn(boxed(super::log_reports::run(Arc::clone(node))));
    tokio::spawn(boxed(assignments::run(Arc::clone(node))));
    tokio::spawn(boxed(assignments::leave_isr_when_disk_stalls(Arc::clone(node))));
    node.lifecycle.reaches(Phase::Running).await;
    match node.lifecycle.with(|lifecycle| lifecycle.end().cloned()) {
        Some(End::Rejected(error)) => Err(rejected("the registration as broker", &error)),
        _ => Ok(()),
    }
}

/// A request to the controller that is under way.
struct Asked {
    number: u64,
    is_heartbeat: bool,
    sent_ms: u64,
    response: Pin<Box<dyn Future<Output = Decided> + Send>>,
}

fn ask(
    node: &Arc<Node>,
    registration: &Registration,
    lease: &mut Lease,
    number: u64,
    question: Question,
    within_ms: u64,
) -> Asked {
    let now = node.clock.now();
    let is_heartbeat = matches!(question, Question::Heartbeat(_));
    let request = match question {
        Question::Register => registration.of_broker(node),
        Question::Heartbeat(mut heartbeat) => {
            heartbeat.want_fence |= node.wants_fence();
            Request::BrokerHeartbeat(heartbeat)
        }
    };
    // Any other request may leave the broker fenced. It is sent after the suspension has been published, because the
    // future below does nothing until it is polled.
    let asks_to_serve = matches!(&request, Request::BrokerHeartbeat(it) if !it.want_fence && !it.want_shut_down);
    match asks_to_serve {
        true => lease.resume(),
        false => lease.suspend(),
    }
    let node = Arc::clone(node);
    let timeout_ms = i32::try_from(within_ms).unwrap_or(i32::MAX);
    let response = async move {
        // With Kafka's controllers, the decision's offset costs a second request.
        match asks_to_serve {
            true => node.controller.decide(request, timeout_ms).await,
            false => (node.controller.request(request, timeout_ms).await, -1),
        }
    };
    Asked { number, is_heartbeat, sent_ms: now.mono_ms, response: Box::pin(response) }
}

async fn response_to(asked: &mut Option<Asked>) -> Decided {
    match asked {
        Some(asked) => asked.response.as_mut().await,
        None => std::future::pending().await,
    }
}

/// Drives the broker's lifecycle until it has ended.
async fn run(node: Arc<Node>, registration: Registration) {
    let id = node.id;
    let mut applied = node.metadata.subscribe();
    let mut directories = node.replicas.directories().subscribe();
    directories.mark_changed();
    let mut asked: Option<Asked> = None;
    let mut phase = Phase::Starting;
    let mut last_error = None;
    let mut lease = Lease::new(limits(&node.config));
    loop {
        publish_lease(&node, &mut lease);
        let (before, step) = node.lifecycle.with(|lifecycle| {
            let before = std::mem::replace(&mut phase, lifecycle.phase());
            node.progress.set_cut_off(lifecycle.is_cut_off(node.clock.now()));
            (before, lifecycle.next(node.clock.now()))
        });
        if (before, phase) == (Phase::Starting, Phase::Recovery) {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] The broker has caught up. Transitioning from STARTING to RECOVERY.");
        }
        let wait_ms = match step {
            Step::Ask { number, question, within_ms } => {
                asked = Some(ask(&node, &registration, &mut lease, number, question, within_ms));
                continue;
            }
            Step::Wait { ms } => ms,
            Step::Nothing => return,
        };
        tokio::select! {
            decided = response_to(&mut asked) => {
                if let Some(asked) = asked.take() {
                    if let (Ok(Response::BrokerHeartbeat(reply)), offset) = &decided {
                        let (sent_ms, is_fenced) = (asked.sent_ms, reply.is_fenced);
                        lease.on_heartbeat(Heartbeat { sent_ms, is_fenced, offset: *offset }, node.clock.now());
                    }
                    take_response(&node, &asked, decided, &mut last_error);
                }
            }
            _ = applied.changed() => {
                let image = node.metadata.image();
                if !image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported()) {
                    // At this `metadata.version` the controller takes no reports, so recreated logs count as ordinary
                    // ones from now on.
                    if let Err(error) = node.replicas.recreated_logs_reported(&node.replicas.recreated_logs()) {
                        tracing::warn!(
                            "Cannot update the list of recreated logs: {error}. This is retried at the next metadata \
                             change. If it keeps failing, check the disk of the metadata log."
                        );
                    }
                }
                // Check for unreported lost logs under the lifecycle's lock. Otherwise a stale result could overwrite
                // the notification of a report that has just completed.
                node.lifecycle.with(|lifecycle| lifecycle.applied(&image, !node.replicas.are_losses_reported()));
            }
            _ = directories.changed() => {
                let known = node.replicas.directories();
                let directories = Directories {
                    offline: known.offline_ids(),
                    full: known.stalled_ids(),
                    short: known.short_ids(),
                    cordoned: known.cordoned_ids(),
                };
                node.lifecycle.with(|lifecycle| lifecycle.directories_are(directories));
            }
            () = node.lifecycle.notified() => {}
            () = time::sleep(Duration::from_millis(wait_ms)) => {}
        }
    }
}

/// Updates the lease, and shows its end to the coordinators. They compare it with the clock themselves, so it also ends
/// while this task is paused.
fn publish_lease(node: &Node, lease: &mut Lease) {
    lease.on_applied(node.metadata.applied());
    if node.replicas.directories().metadata_waits() {
        lease.suspend();
    }
    // A pause between the two readings of the clock can only shorten the lease.
    let start = time::Instant::now();
    node.metadata.set_lease_end(start + Duration::from_millis(lease.left_ms(node.clock.now())));
    node.metadata.set_lease_suspended(lease.is_suspended());
}

fn take_response(node: &Node, asked: &Asked, (result, offset): Decided, last_error: &mut Option<ApiError>) {
    let error = result.as_ref().err().cloned();
    if let Ok(Response::BrokerHeartbeat(reply)) = &result {
        node.replicas.peers().set_controller_compares_logs(reply.compares_logs);
    }
    // A repeated error is logged only once. Registration is retried ten times a second, and under Kafka's controllers
    // it can fail for a full session timeout.
    let is_repeated = std::mem::replace(last_error, error.clone()) == error;
    let (phase, epoch) = node.lifecycle.with(|lifecycle| {
        lifecycle.on_response(asked.number, result, offset, node.clock.now());
        (lifecycle.phase(), lifecycle.epoch())
    });
    // Followers send the broker epoch to their leaders.
    node.controller.set_broker_epoch(epoch);
    let id = node.id;
    match error {
        // During a shutdown nothing is logged here: `controlled_shutdown` says how it ended.
        Some(error) if asked.is_heartbeat && phase < Phase::PendingControlledShutdown => {
            warn!(
                target: "kafka.server.BrokerLifecycleManager",
                "[BrokerLifecycleManager id={id}] Unable to send a heartbeat: {error}. This is retried, but the \
                 controller fences a broker after broker.session.timeout.ms without a heartbeat. If it keeps failing, \
                 check the controllers and the network."
            )
        }
        Some(error) if !is_repeated && phase < Phase::PendingControlledShutdown => {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={id}] Unable to register broker {id} because the controller returned error {error}")
        }
        _ => {}
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum ShutdownError {
    #[error("its partitions have no other leaders")]
    NotTakenOver,
    #[error("{0}")]
    Rejected(ApiError),
}

/// Asks the controller for a controlled shutdown, and waits until this broker's partitions have other leaders. The
/// broker serves meanwhile.
pub(super) async fn controlled_shutdown(node: &Node) -> Result<(), ShutdownError> {
    let replicas = node.replicas.all().len();
    node.lifecycle.notify(|lifecycle| {
        if node.controller.is_kafka() {
            lifecycle.expect_slow_elections();
        } else if node.controller.why_out_of_reach().is_none() {
            lifecycle.expect_handover_of(replicas);
        }
        lifecycle.stop(node.clock.now());
    });
    node.lifecycle.reaches(Phase::ShuttingDown).await;
    match node.lifecycle.with(|lifecycle| lifecycle.end().cloned()) {
        Some(End::NotTakenOver) => Err(ShutdownError::NotTakenOver),
        Some(End::Rejected(error)) => Err(ShutdownError::Rejected(error)),
        Some(End::NoController) => {
            info!(target: "kafka.server.BrokerLifecycleManager", "[BrokerLifecycleManager id={}] Controlled shutdown failed: no controller responds. This is expected for the last nodes of a cluster that is shutting down.", node.id);
            Ok(())
        }
        Some(End::HandedOver) | None => Ok(()),
    }
}

/// Keeps responding to requests for partitions that this broker led, until none has arrived for a while. The responses
/// name the new leaders. If its connection were closed during a request, a client would learn nothing and wait at least
/// `retry.backoff.ms`.
pub(super) async fn redirect_clients(node: &Node) {
    let deadline = time::Instant::now() + REDIRECT_TIME_MAX;
    loop {
        let last_ms = node.redirected_ms.load(Ordering::Relaxed);
        let since = Duration::from_millis(node.clock.now().mono_ms.saturating_sub(last_ms));
        let left = REDIRECT_PAUSE.saturating_sub(since);
        if last_ms == 0 || left.is_zero() || time::Instant::now() >= deadline {
            return;
        }
        time::sleep(left).await;
    }
}
