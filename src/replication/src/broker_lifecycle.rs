//! A broker's lifecycle (`BrokerLifecycleManager`): it registers, catches up with its own registration, reports lost
//! logs, is unfenced, sends heartbeats, and does a controlled shutdown.
//!
//! Owner: one broker task. This module does no I/O: [`BrokerLifecycle::next`] returns the next request for the
//! controller and when to send it. The caller sends it, and reports the result and other events.
//!
//! Invariants
//! - One request is in flight at a time. Otherwise an ordinary heartbeat could overtake the final one, and a stopped
//!   broker would be elected.
//! - A broker does not ask to be unfenced before the controller knows which logs it has recreated: an empty one might
//!   be elected.
//! - A shutdown ends in bounded time, and quickly if no controller responds.

#[cfg(test)]
mod tests;

use crate::partition::report::{LogReport, LogReports, REPORTS_MAX};
use ottla_base::clock::Now;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_metadata::MetadataImage;
use ottla_metadata::requests::{BrokerHeartbeat, BrokerHeartbeatReply, Response};

/// The delay before a rejected registration is retried. The previous incarnation's session may still be valid.
const REGISTRATION_RETRY_MS: u64 = 100;
/// How long after startup a request of the previous incarnation may still arrive.
const STALE_REQUEST_MS_MAX: u64 = 60_000;
/// The first retry backoff; each later one is twice as long.
const RETRY_MS: u64 = 10;
/// How long a stopping broker waits for a response before it stops anyway.
const SHUTDOWN_RESPONSE_TIMEOUT_MS: u64 = 1_000;
/// The additional wait for each replica of a stopping broker.
const SHUTDOWN_WAIT_MS_PER_REPLICA: u64 = 1;
/// How long the controller may take to move this broker's leaderships to other brokers.
const HANDOVER_MS_MAX: u64 = 30_000;
/// The heartbeat interval during a controlled shutdown.
const HANDOVER_INTERVAL_MS: u64 = 5;

/// The broker's state (`BrokerState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    NotRunning,
    /// The broker registers, and catches up with the metadata up to its registration.
    Starting,
    /// The broker waits until it is unfenced and has applied the record that unfenced it.
    Recovery,
    Running,
    /// The broker keeps serving requests until other brokers have taken over its partitions.
    PendingControlledShutdown,
    /// No more requests are sent to the controller.
    ShuttingDown,
}

/// Why the lifecycle ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// Nothing depends on this broker any more.
    HandedOver,
    /// No other broker took over its partitions in time.
    NotTakenOver,
    /// No controller responds. This is normal for the last nodes when a cluster shuts down.
    NoController,
    /// The controller rejected the registration or the shutdown.
    Rejected(ApiError),
}

/// The configured timeouts and intervals.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `initial.broker.registration.timeout.ms`.
    pub registration_ms: u64,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_ms: u64,
    /// `broker.session.timeout.ms`.
    pub session_ms: u64,
}

/// The log directories that are not fully available.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directories {
    pub offline: Vec<Uuid>,
    /// Directories that reject appends until space is freed.
    pub full: Vec<Uuid>,
    /// Directories that are low on disk space, and reject appends to user topics.
    pub short: Vec<Uuid>,
    /// Directories that take no new partitions.
    pub cordoned: Vec<Uuid>,
}

/// A request to the controller.
#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    Register,
    Heartbeat(BrokerHeartbeat),
}

/// The next action for the caller.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Send this to the active controller, and report the result to [`BrokerLifecycle::on_response`]. Any earlier
    /// request is abandoned.
    Ask {
        /// Identifies the request in [`BrokerLifecycle::on_response`].
        number: u64,
        question: Question,
        /// How long to wait for the response.
        within_ms: u64,
    },
    /// Pause, unless an event occurs.
    Wait { ms: u64 },
    /// The lifecycle has not started, or has ended.
    Nothing,
}

/// The purpose of a request in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Register,
    Heartbeat,
    ShutDown,
}

#[derive(Clone, Copy, Debug)]
struct InFlightRequest {
    number: u64,
    purpose: Purpose,
    since_ms: u64,
    until_ms: u64,
}

/// The state machine of a broker's registration, heartbeats and controlled shutdown.
#[derive(Debug)]
pub struct BrokerLifecycle {
    id: i32,
    limits: Limits,
    phase: Phase,
    end: Option<End>,
    /// The broker epoch; −1 before registration.
    epoch: i64,
    must_register: bool,
    /// The deadline for the initial registration.
    register_until_ms: u64,
    /// When the broker first registered.
    registered_ms: Option<u64>,
    in_flight: Option<InFlightRequest>,
    number: u64,
    /// No request is sent before this time, unless `has_urgent_update` is set.
    due_ms: u64,
    /// Whether the state has changed, so that the next heartbeat must be sent immediately.
    has_urgent_update: bool,
    backoff_ms: u64,
    /// When the last request that got a response was sent.
    last_contact_ms: u64,
    /// Whether the broker is fenced, according to the controller's last response.
    is_fenced: bool,
    /// The metadata offset at which the broker was unfenced.
    unfenced_at: Option<i64>,
    /// Offset of the last record that this node has applied.
    applied: i64,
    /// Whether some recreated logs have not been reported to the controller yet.
    has_unreported_losses: bool,
    directories: Directories,
    log_reports: LogReports,
    /// The deadline of the controlled shutdown.
    shutdown_deadline_ms: u64,
    /// The shutdown deadline that applies if no controller responds.
    response_deadline_ms: u64,
    shutdown_response_timeout_ms: u64,
}

impl BrokerLifecycle {
    pub fn new(id: i32, limits: Limits) -> BrokerLifecycle {
        BrokerLifecycle {
            id,
            limits,
            phase: Phase::NotRunning,
            end: None,
            epoch: -1,
            must_register: true,
            register_until_ms: 0,
            registered_ms: None,
            in_flight: None,
            number: 0,
            due_ms: 0,
            has_urgent_update: false,
            backoff_ms: RETRY_MS,
            last_contact_ms: 0,
            is_fenced: true,
            unfenced_at: None,
            applied: -1,
            has_unreported_losses: false,
            directories: Directories::default(),
            log_reports: LogReports::new(),
            shutdown_deadline_ms: 0,
            response_deadline_ms: 0,
            shutdown_response_timeout_ms: SHUTDOWN_RESPONSE_TIMEOUT_MS,
        }
    }

    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns why the lifecycle has ended, if it has.
    pub fn end(&self) -> Option<&End> {
        self.end.as_ref()
    }

    /// Returns the broker epoch; −1 before registration.
    pub fn epoch(&self) -> i64 {
        self.epoch
    }

    /// Whether the session has expired as far as the broker can tell, so that others probably lead its partitions.
    pub fn is_cut_off(&self, now: Now) -> bool {
        self.registered_ms.is_some() && now.mono_ms.saturating_sub(self.last_contact_ms) > self.limits.session_ms
    }

    // ---- Events ----

    pub fn start(&mut self, now: Now) {
        self.phase = Phase::Starting;
        self.register(now.mono_ms);
    }

    /// Handles a newly applied image. `has_unreported_losses` is true if some logs were missing at startup or cannot be
    /// opened, and this has not been reported to the controller.
    pub fn applied(&mut self, image: &MetadataImage, has_unreported_losses: bool) {
        self.applied = image.last_offset();
        // At older metadata versions the controller does not track directories, so it cannot track lost logs.
        self.has_unreported_losses = has_unreported_losses
            && image.metadata_version().is_some_and(|version| version.is_directory_assignment_supported());
        // Send a heartbeat now if another broker is shutting down: that broker waits until the heartbeats of all others
        // show that they know the new leaders.
        self.has_urgent_update |=
            !self.is_fenced && image.brokers().any(|broker| broker.in_controlled_shutdown && broker.id != self.id);
        self.advance_phase();
    }

    /// Notes that the controller knows of all recreated logs.
    pub fn recreated_logs_reported(&mut self) {
        self.has_unreported_losses = false;
        self.advance_phase();
    }

    /// Updates the state of the log directories.
    pub fn directories_are(&mut self, directories: Directories) {
        self.has_urgent_update |= self.directories != directories;
        self.directories = directories;
    }

    /// Returns a replica's last report.
    pub fn log_report(&self, partition: (Uuid, i32)) -> Option<&LogReport> {
        self.log_reports.get(&partition)
    }

    /// Sets or clears a replica's report.
    pub fn log_is(&mut self, partition: (Uuid, i32), report: Option<LogReport>) {
        match report {
            // During startup, all reports are sent with the heartbeat that asks to be unfenced.
            Some(report) => {
                self.has_urgent_update |=
                    self.phase != Phase::Starting && self.log_reports.get(&partition) != Some(&report);
                self.log_reports.insert(partition, report);
            }
            // The controller keeps acting on a corruption report until it is withdrawn.
            None => self.has_urgent_update |= self.log_reports.remove(&partition).is_some_and(|report| report.lost > 0),
        }
    }

    /// Lets a shutdown wait a full session timeout for a response, because Kafka's controllers take seconds to elect a
    /// leader.
    pub fn expect_slow_elections(&mut self) {
        self.shutdown_response_timeout_ms = self.limits.session_ms.clamp(SHUTDOWN_RESPONSE_TIMEOUT_MS, HANDOVER_MS_MAX);
    }

    /// Lets a shutdown wait longer for a response, up to the session timeout. The controller first commits a record for
    /// each of the broker's `replicas`. A broker that gave up meanwhile would stop while it still leads.
    pub fn expect_handover_of(&mut self, replicas: usize) {
        let needed_ms = SHUTDOWN_RESPONSE_TIMEOUT_MS + replicas as u64 * SHUTDOWN_WAIT_MS_PER_REPLICA;
        self.shutdown_response_timeout_ms =
            needed_ms.min(self.limits.session_ms).clamp(SHUTDOWN_RESPONSE_TIMEOUT_MS, HANDOVER_MS_MAX);
    }

    /// Starts a controlled shutdown.
    pub fn stop(&mut self, now: Now) {
        match self.phase {
            Phase::PendingControlledShutdown | Phase::ShuttingDown => return,
            _ if self.epoch < 0 => return self.end_with(End::HandedOver),
            _ => {}
        }
        self.phase = Phase::PendingControlledShutdown;
        self.has_urgent_update = true;
        self.shutdown_deadline_ms = now.mono_ms + HANDOVER_MS_MAX;
        self.response_deadline_ms = now.mono_ms + self.shutdown_response_timeout_ms;
        if let Some(in_flight) = &mut self.in_flight {
            in_flight.until_ms = in_flight.until_ms.min(self.response_deadline_ms);
        }
    }

    // ---- Requests ----

    pub fn next(&mut self, now: Now) -> Step {
        let now_ms = now.mono_ms;
        if let Some(in_flight) = self.in_flight {
            if now_ms < in_flight.until_ms {
                return Step::Wait { ms: in_flight.until_ms - now_ms };
            }
            self.on_response(in_flight.number, Err(ApiError::bare(KafkaError::RequestTimedOut)), -1, now);
        }
        let (purpose, until_ms) = match self.phase {
            Phase::NotRunning | Phase::ShuttingDown => return Step::Nothing,
            Phase::PendingControlledShutdown => (Purpose::ShutDown, self.response_deadline_ms),
            Phase::Starting | Phase::Recovery if self.must_register => (Purpose::Register, self.register_until_ms),
            _ if self.must_register => (Purpose::Register, now_ms + self.limits.heartbeat_ms),
            _ => (Purpose::Heartbeat, now_ms + self.limits.heartbeat_ms),
        };
        let is_urgent = self.has_urgent_update && purpose != Purpose::Register;
        if now_ms < self.due_ms && !is_urgent {
            return Step::Wait { ms: self.due_ms - now_ms };
        }
        self.number += 1;
        self.has_urgent_update = false;
        self.in_flight = Some(InFlightRequest { number: self.number, purpose, since_ms: now_ms, until_ms });
        let question = match purpose {
            Purpose::Register => Question::Register,
            Purpose::Heartbeat | Purpose::ShutDown => Question::Heartbeat(self.heartbeat(purpose)),
        };
        Step::Ask { number: self.number, question, within_ms: until_ms.saturating_sub(now_ms) }
    }

    fn heartbeat(&self, purpose: Purpose) -> BrokerHeartbeat {
        BrokerHeartbeat {
            broker_id: self.id,
            broker_epoch: self.epoch,
            current_metadata_offset: self.applied,
            want_fence: self.phase == Phase::Starting,
            want_shut_down: purpose == Purpose::ShutDown,
            offline_log_dirs: self.directories.offline.clone(),
            full_log_dirs: self.directories.full.clone(),
            short_log_dirs: self.directories.short.clone(),
            cordoned_log_dirs: Some(self.directories.cordoned.clone()),
            log_reports: Some(self.first_log_reports()),
        }
    }

    fn first_log_reports(&self) -> LogReports {
        let with_end = |has_end: bool| self.log_reports.iter().filter(move |(_, it)| it.end.is_some() == has_end);
        with_end(false).chain(with_end(true)).take(REPORTS_MAX).map(|(key, report)| (*key, report.clone())).collect()
    }

    /// Applies the result of a request, REQUEST_TIMED_OUT if there was none. The response depends on the metadata up to
    /// `offset`.
    pub fn on_response(&mut self, number: u64, result: Result<Response, ApiError>, offset: i64, now: Now) {
        // Ignore the response to an abandoned request.
        let Some(in_flight) = self.in_flight.take_if(|in_flight| in_flight.number == number) else { return };
        let now_ms = now.mono_ms;
        if result.is_ok() {
            self.last_contact_ms = in_flight.since_ms;
        }
        let unexpected = ApiError::bare(KafkaError::UnknownServerError);
        match (in_flight.purpose, result) {
            (Purpose::Register, Ok(Response::BrokerRegistered { broker_epoch })) => {
                self.registered(broker_epoch, now_ms)
            }
            (Purpose::Register, result) => self.not_registered(result.err().unwrap_or(unexpected), now_ms),
            (Purpose::Heartbeat, Ok(Response::BrokerHeartbeat(reply))) => {
                self.on_heartbeat_reply(reply, offset, now_ms)
            }
            (Purpose::Heartbeat, result) => self.on_heartbeat_failed(&result.err().unwrap_or(unexpected), now_ms),
            (Purpose::ShutDown, Ok(Response::BrokerHeartbeat(reply))) if reply.should_shut_down => {
                self.end_with(End::HandedOver)
            }
            (Purpose::ShutDown, Ok(Response::BrokerHeartbeat(_))) if now_ms > self.shutdown_deadline_ms => {
                self.end_with(End::NotTakenOver)
            }
            (Purpose::ShutDown, Ok(Response::BrokerHeartbeat(_))) => {
                self.due_ms = now_ms + HANDOVER_INTERVAL_MS;
                self.response_deadline_ms = self.due_ms + self.shutdown_response_timeout_ms;
            }
            (Purpose::ShutDown, Err(error)) if error.error == KafkaError::RequestTimedOut => {
                self.end_with(End::NoController)
            }
            (Purpose::ShutDown, result) => self.end_with(End::Rejected(result.err().unwrap_or(unexpected))),
        }
    }

    // ---- Registration ----

    fn register(&mut self, now_ms: u64) {
        self.must_register = true;
        self.due_ms = now_ms;
        self.register_until_ms = now_ms + self.limits.registration_ms;
    }

    fn registered(&mut self, epoch: i64, now_ms: u64) {
        self.epoch = epoch;
        self.must_register = false;
        self.registered_ms.get_or_insert(now_ms);
        self.is_fenced = true;
        self.unfenced_at = None;
        self.backoff_ms = RETRY_MS;
        self.back_off(now_ms);
        self.advance_phase();
    }

    fn not_registered(&mut self, error: ApiError, now_ms: u64) {
        let is_starting = matches!(self.phase, Phase::Starting | Phase::Recovery);
        let again_ms = now_ms + REGISTRATION_RETRY_MS;
        // Kafka's brokers retry these errors too, but only a configuration change can fix them.
        let is_final = matches!(
            error.error,
            KafkaError::InconsistentClusterId | KafkaError::UnsupportedVersion | KafkaError::InvalidRegistration
        );
        if !is_starting {
            // The next heartbeat shows whether the broker must register again.
            self.must_register = false;
            self.due_ms = now_ms + self.limits.heartbeat_ms;
        } else if !is_final && again_ms < self.register_until_ms {
            self.due_ms = again_ms;
        } else {
            self.end_with(End::Rejected(error));
        }
    }

    // ---- Heartbeats ----

    /// Advances the phase as far as the applied metadata and the controller's state allow.
    fn advance_phase(&mut self) {
        if self.epoch < 0 || self.applied < self.epoch {
            return;
        }
        if self.phase == Phase::Starting && !self.has_unreported_losses {
            self.phase = Phase::Recovery;
            self.backoff_ms = RETRY_MS;
            self.has_urgent_update = true;
        }
        if self.phase == Phase::Recovery && self.unfenced_at.is_some_and(|offset| offset <= self.applied) {
            self.phase = Phase::Running;
        }
        self.has_urgent_update |= self.is_fenced && self.phase != Phase::Starting && self.in_flight.is_none();
    }

    fn on_heartbeat_reply(&mut self, reply: BrokerHeartbeatReply, offset: i64, now_ms: u64) {
        self.is_fenced = reply.is_fenced;
        if reply.is_fenced {
            return self.back_off(now_ms);
        }
        self.backoff_ms = RETRY_MS;
        self.due_ms = now_ms + self.limits.heartbeat_ms;
        self.unfenced_at.get_or_insert(offset);
        self.advance_phase();
    }

    /// Backs off exponentially, up to the heartbeat interval.
    fn back_off(&mut self, now_ms: u64) {
        self.backoff_ms = self.backoff_ms.min(self.limits.heartbeat_ms);
        self.due_ms = now_ms + self.backoff_ms;
        self.backoff_ms *= 2;
    }

    /// Handles a heartbeat that was rejected or reached no controller.
    fn on_heartbeat_failed(&mut self, error: &ApiError, now_ms: u64) {
        let is_young = |since_ms| now_ms.saturating_sub(since_ms) < STALE_REQUEST_MS_MAX;
        let is_starting = matches!(self.phase, Phase::Starting | Phase::Recovery);
        match error.error {
            // Register again, because a delayed registration of the previous incarnation has probably replaced this
            // one's. Long after startup, the cause would instead be an operator or another process with this broker id.
            KafkaError::StaleBrokerEpoch if is_starting || self.registered_ms.is_some_and(is_young) => {
                self.register(now_ms);
            }
            // Retry soon, because a whole heartbeat interval was already spent looking for a controller.
            KafkaError::RequestTimedOut => self.due_ms = now_ms + RETRY_MS,
            _ => self.due_ms = now_ms + self.limits.heartbeat_ms,
        }
    }

    fn end_with(&mut self, end: End) {
        self.phase = Phase::ShuttingDown;
        self.end = Some(end);
        self.in_flight = None;
    }
}
