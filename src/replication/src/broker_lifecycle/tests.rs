//! Tests of the broker lifecycle, with a scripted controller and a manual clock.

use super::*;
use ottla_metadata::MetadataLoader;
use ottla_metadata::features::{METADATA_VERSION, MetadataVersion};
use ottla_record::generated::metadata::{FeatureLevelRecord, MetadataRecord, RegisterBrokerRecord};

const LIMITS: Limits = Limits { registration_ms: 1_000, heartbeat_ms: 200, session_ms: 900 };
const ME: i32 = 1;
/// The broker epoch that the registration returns.
const EPOCH: i64 = 40;

struct Fixture {
    broker: BrokerLifecycle,
    now: Now,
    version: MetadataVersion,
    /// Another broker that is about to stop.
    leaving: Option<i32>,
}

impl Fixture {
    fn new() -> Fixture {
        let mut broker = BrokerLifecycle::new(ME, LIMITS);
        let now = Now::default().plus_ms(5_000);
        assert_eq!((broker.phase(), broker.next(now)), (Phase::NotRunning, Step::Nothing));
        broker.start(now);
        Fixture { broker, now, version: MetadataVersion::LATEST_PRODUCTION, leaving: None }
    }

    /// Creates a running, unfenced broker.
    fn running() -> Fixture {
        let mut fixture = Fixture::new();
        fixture.register(EPOCH);
        fixture.apply(EPOCH, false);
        fixture.unfence(EPOCH + 1);
        fixture.apply(EPOCH + 1, false);
        assert_eq!(fixture.broker.phase(), Phase::Running);
        fixture
    }

    /// Advances time to the next request. Returns the delay, the request's number, the request and its timeout.
    fn next_request(&mut self) -> (u64, u64, Question, u64) {
        let begun_ms = self.now.mono_ms;
        loop {
            match self.broker.next(self.now) {
                Step::Ask { number, question, within_ms } => {
                    return (self.now.mono_ms - begun_ms, number, question, within_ms);
                }
                Step::Wait { ms } => self.now = self.now.plus_ms(ms),
                Step::Nothing => panic!("the lifecycle has ended: {:?}", self.broker.end()),
            }
        }
    }

    /// Like `next_request`, but expects a heartbeat.
    fn heartbeat(&mut self) -> (u64, u64, BrokerHeartbeat) {
        match self.next_request() {
            (after_ms, number, Question::Heartbeat(heartbeat), _) => (after_ms, number, heartbeat),
            other => panic!("{other:?}"),
        }
    }

    fn respond(&mut self, number: u64, result: Result<Response, KafkaError>, offset: i64) {
        self.broker.on_response(number, result.map_err(ApiError::bare), offset, self.now);
    }

    fn register(&mut self, epoch: i64) {
        let (_, number, question, _) = self.next_request();
        assert_eq!(question, Question::Register);
        self.respond(number, Ok(Response::BrokerRegistered { broker_epoch: epoch }), epoch);
    }

    /// Responds to the next heartbeat, and returns the delay before it was sent.
    fn reply(&mut self, result: Result<BrokerHeartbeatReply, KafkaError>) -> u64 {
        let (after_ms, number, _) = self.heartbeat();
        self.respond(number, result.map(Response::BrokerHeartbeat), EPOCH);
        after_ms
    }

    fn unfence(&mut self, offset: i64) {
        let (after_ms, number, heartbeat) = self.heartbeat();
        assert_eq!((after_ms, heartbeat.want_fence), (0, false));
        self.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), offset);
    }

    fn apply(&mut self, offset: i64, has_unreported_losses: bool) {
        let mut loader = MetadataLoader::default();
        let level = FeatureLevelRecord { name: METADATA_VERSION.into(), feature_level: self.version.0 };
        loader.replay(&MetadataRecord::FeatureLevel(level), 0, 1, 0).unwrap();
        for broker_id in [ME].into_iter().chain(self.leaving) {
            let in_controlled_shutdown = self.leaving == Some(broker_id);
            let broker = RegisterBrokerRecord { broker_id, in_controlled_shutdown, ..RegisterBrokerRecord::default() };
            loader.replay(&MetadataRecord::RegisterBroker(broker), 1, 1, 0).unwrap();
        }
        loader.advance(offset, 1, 0);
        self.broker.applied(loader.image(), has_unreported_losses);
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
    }

    fn phase(&self) -> Phase {
        self.broker.phase()
    }
}

const FENCED: BrokerHeartbeatReply = BrokerHeartbeatReply {
    is_caught_up: true,
    is_fenced: true,
    in_controlled_shutdown: false,
    should_shut_down: false,
    compares_logs: true,
};
const IN_SERVICE: BrokerHeartbeatReply = BrokerHeartbeatReply { is_fenced: false, ..FENCED };
const LEAVING: BrokerHeartbeatReply = BrokerHeartbeatReply { in_controlled_shutdown: true, ..IN_SERVICE };
const MAY_GO: BrokerHeartbeatReply = BrokerHeartbeatReply { should_shut_down: true, ..FENCED };

#[test]
fn broker_runs_as_soon_as_it_has_applied_its_unfencing() {
    let mut fixture = Fixture::new();
    let (after_ms, number, question, within_ms) = fixture.next_request();
    assert_eq!((after_ms, question, within_ms), (0, Question::Register, LIMITS.registration_ms));
    fixture.respond(number, Ok(Response::BrokerRegistered { broker_epoch: EPOCH }), EPOCH);
    assert_eq!((fixture.phase(), fixture.broker.epoch()), (Phase::Starting, EPOCH));
    fixture.apply(EPOCH - 1, false);
    assert_eq!(fixture.phase(), Phase::Starting);
    fixture.apply(EPOCH, false);
    assert_eq!(fixture.phase(), Phase::Recovery);
    let (after_ms, number, heartbeat) = fixture.heartbeat();
    assert_eq!((after_ms, heartbeat.broker_epoch, heartbeat.current_metadata_offset), (0, EPOCH, EPOCH));
    assert!(!heartbeat.want_fence && !heartbeat.want_shut_down);
    // The node may apply new metadata before the response arrives.
    fixture.apply(EPOCH + 2, false);
    fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH + 3);
    assert_eq!(fixture.phase(), Phase::Recovery);
    fixture.apply(EPOCH + 3, false);
    assert_eq!(fixture.phase(), Phase::Running);
    assert_eq!(fixture.heartbeat().0, LIMITS.heartbeat_ms, "no extra heartbeat is sent");
}

#[test]
fn registration_blocked_by_a_previous_incarnation_is_retried_until_the_timeout() {
    let mut fixture = Fixture::new();
    let begun_ms = fixture.now.mono_ms;
    for turn in 0..10 {
        let (after_ms, number, question, within_ms) = fixture.next_request();
        assert_eq!((question, after_ms), (Question::Register, if turn == 0 { 0 } else { REGISTRATION_RETRY_MS }));
        assert_eq!(fixture.now.mono_ms + within_ms, begun_ms + LIMITS.registration_ms);
        fixture.respond(number, Err(KafkaError::DuplicateBrokerRegistration), -1);
    }
    let rejected = |error| Some(End::Rejected(ApiError::bare(error)));
    assert_eq!(fixture.broker.end().cloned(), rejected(KafkaError::DuplicateBrokerRegistration));
    assert_eq!((fixture.phase(), fixture.broker.next(fixture.now)), (Phase::ShuttingDown, Step::Nothing));
    for error in [KafkaError::InconsistentClusterId, KafkaError::RequestTimedOut] {
        let mut fixture = Fixture::new();
        let (_, number, ..) = fixture.next_request();
        match error {
            // No controller responds.
            KafkaError::RequestTimedOut => {
                fixture.pass(LIMITS.registration_ms);
                assert_eq!(fixture.broker.next(fixture.now), Step::Nothing);
            }
            error => fixture.respond(number, Err(error), -1),
        }
        assert_eq!(fixture.broker.end().cloned(), rejected(error), "the registration is not retried");
    }
}

#[test]
fn broker_stays_fenced_until_recreated_logs_are_reported() {
    let mut fixture = Fixture::new();
    fixture.register(EPOCH);
    fixture.apply(EPOCH, true);
    let (_, number, heartbeat) = fixture.heartbeat();
    assert!(heartbeat.want_fence);
    fixture.broker.recreated_logs_reported();
    assert_eq!(fixture.phase(), Phase::Recovery);
    fixture.respond(number, Ok(Response::BrokerHeartbeat(FENCED)), EPOCH);
    fixture.unfence(EPOCH);
    assert_eq!(fixture.phase(), Phase::Running);
    // A log that is recreated later does not make the broker ask to be fenced.
    fixture.apply(EPOCH + 1, true);
    assert!(!fixture.heartbeat().2.want_fence);

    let mut fixture = Fixture::new();
    fixture.version = MetadataVersion(16);
    fixture.register(EPOCH);
    fixture.apply(EPOCH, true);
    assert_eq!(fixture.phase(), Phase::Recovery, "this metadata version does not track directories");
}

#[test]
fn broker_heartbeats_while_loading_logs_and_unfences_promptly_afterwards() {
    let mut fixture = Fixture::new();
    fixture.register(EPOCH);
    let pauses: Vec<u64> = (0..7).map(|_| fixture.reply(Ok(FENCED))).collect();
    assert_eq!(pauses, [10, 20, 40, 80, 160, 200, 200]);
    fixture.apply(EPOCH, false);
    fixture.unfence(EPOCH);
}

#[test]
fn delayed_registration_of_a_previous_incarnation_triggers_a_new_registration() {
    let mut fixture = Fixture::new();
    fixture.register(EPOCH);
    // The registration in the metadata belongs to the previous incarnation, so this one has nothing to apply.
    assert_eq!(fixture.reply(Err(KafkaError::StaleBrokerEpoch)), RETRY_MS);
    fixture.register(EPOCH + 2);
    fixture.apply(EPOCH + 2, false);
    fixture.unfence(EPOCH + 3);
    fixture.apply(EPOCH + 3, false);
    assert_eq!(fixture.phase(), Phase::Running);
    fixture.reply(Err(KafkaError::StaleBrokerEpoch));
    let (after_ms, number, question, _) = fixture.next_request();
    assert_eq!((after_ms, question), (0, Question::Register));
    // The broker keeps serving, and registers again when another heartbeat is rejected.
    fixture.respond(number, Err(KafkaError::DuplicateBrokerRegistration), -1);
    assert_eq!(
        (fixture.phase(), fixture.reply(Err(KafkaError::StaleBrokerEpoch))),
        (Phase::Running, LIMITS.heartbeat_ms)
    );
    fixture.register(EPOCH + 9);
    fixture.pass(1);
    fixture.apply(EPOCH + 9, false);
    let (after_ms, number, heartbeat) = fixture.heartbeat();
    assert_eq!((after_ms, heartbeat.broker_epoch), (0, EPOCH + 9), "a fenced broker sends its heartbeat immediately");
    fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH + 9);
    // Much later, a stale epoch is assumed to be deliberate, so the broker does not register again.
    fixture.pass(STALE_REQUEST_MS_MAX);
    fixture.reply(Err(KafkaError::StaleBrokerEpoch));
    assert_eq!(fixture.heartbeat().0, LIMITS.heartbeat_ms);
}

#[test]
fn state_changes_trigger_a_heartbeat_even_if_they_occur_during_a_request() {
    let mut fixture = Fixture::running();
    assert_eq!(fixture.reply(Ok(IN_SERVICE)), LIMITS.heartbeat_ms);
    let failed = Directories { offline: vec![Uuid::from_u128(7)], ..Directories::default() };
    fixture.broker.directories_are(failed.clone());
    let (after_ms, number, heartbeat) = fixture.heartbeat();
    assert_eq!((after_ms, heartbeat.offline_log_dirs), (0, failed.offline.clone()));
    let full = Directories { full: vec![Uuid::from_u128(8)], ..failed };
    fixture.broker.directories_are(full.clone());
    assert!(matches!(fixture.broker.next(fixture.now), Step::Wait { .. }), "only one request is in flight at a time");
    fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    let (after_ms, number, heartbeat) = fixture.heartbeat();
    assert_eq!((after_ms, heartbeat.full_log_dirs), (0, full.full.clone()));
    fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    fixture.broker.directories_are(full);
    assert_eq!(fixture.reply(Ok(IN_SERVICE)), LIMITS.heartbeat_ms, "unchanged directories trigger no heartbeat");
    // A stopping broker waits until all others know the new leaders.
    fixture.leaving = Some(2);
    fixture.apply(EPOCH + 5, false);
    let (after_ms, _, heartbeat) = fixture.heartbeat();
    assert_eq!((after_ms, heartbeat.current_metadata_offset), (0, EPOCH + 5));
}

#[test]
fn isolated_broker_keeps_retrying_and_detects_session_expiry() {
    let mut fixture = Fixture::running();
    fixture.reply(Ok(IN_SERVICE));
    let (_, late, _) = fixture.heartbeat();
    let last_contact_ms = fixture.now.mono_ms - LIMITS.heartbeat_ms;
    let (after_ms, number, _) = fixture.heartbeat();
    assert_eq!(after_ms, LIMITS.heartbeat_ms + RETRY_MS, "the previous heartbeat timed out");
    fixture.respond(late, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    let ends_ms = last_contact_ms + LIMITS.session_ms;
    let at = |mono_ms| Now { mono_ms, wall_ms: 0, ahead_ms: 0 };
    assert!(
        !fixture.broker.is_cut_off(at(ends_ms)) && fixture.broker.is_cut_off(at(ends_ms + 1)),
        "the response to a timed-out heartbeat does not renew the session"
    );
    fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
    assert!(!fixture.broker.is_cut_off(at(ends_ms + 1)));
    assert!(
        !BrokerLifecycle::new(ME, LIMITS).is_cut_off(at(u64::MAX)),
        "an unregistered broker has no session to lose"
    );
}

#[test]
fn stopping_broker_serves_until_the_controller_allows_shutdown() {
    let mut fixture = Fixture::running();
    fixture.broker.stop(fixture.now);
    for turn in 0..3 {
        let (after_ms, number, heartbeat) = fixture.heartbeat();
        assert_eq!(after_ms, if turn == 0 { 0 } else { HANDOVER_INTERVAL_MS });
        assert!(heartbeat.want_shut_down && !heartbeat.want_fence);
        assert_eq!(fixture.phase(), Phase::PendingControlledShutdown);
        fixture.respond(number, Ok(Response::BrokerHeartbeat(LEAVING)), EPOCH);
    }
    fixture.reply(Ok(MAY_GO));
    assert_eq!((fixture.phase(), fixture.broker.end()), (Phase::ShuttingDown, Some(&End::HandedOver)));

    let mut fixture = Fixture::running();
    fixture.broker.stop(fixture.now);
    let begun_ms = fixture.now.mono_ms;
    while fixture.broker.end().is_none() {
        fixture.reply(Ok(LEAVING));
    }
    assert_eq!(fixture.broker.end(), Some(&End::NotTakenOver));
    assert!((HANDOVER_MS_MAX..HANDOVER_MS_MAX + 10).contains(&(fixture.now.mono_ms - begun_ms)));

    let mut fixture = Fixture::running();
    fixture.broker.stop(fixture.now);
    fixture.reply(Err(KafkaError::StaleBrokerEpoch));
    assert_eq!(fixture.broker.end(), Some(&End::Rejected(ApiError::bare(KafkaError::StaleBrokerEpoch))));
}

#[test]
fn retriable_registration_error_does_not_abort_startup() {
    for error in [KafkaError::ClusterAuthorizationFailed, KafkaError::UnknownServerError] {
        let mut fixture = Fixture::new();
        let (_, number, ..) = fixture.next_request();
        fixture.respond(number, Err(error), -1);
        let (after_ms, _, question, _) = fixture.next_request();
        assert_eq!((question, after_ms), (Question::Register, REGISTRATION_RETRY_MS));
    }
}

#[test]
fn shutdown_request_waits_for_the_heartbeat_in_flight() {
    for has_response in [true, false] {
        let mut fixture = Fixture::running();
        let (_, number, _) = fixture.heartbeat();
        fixture.broker.stop(fixture.now);
        assert!(
            matches!(fixture.broker.next(fixture.now), Step::Wait { .. }),
            "the heartbeat in flight could unfence the stopped broker"
        );
        if has_response {
            fixture.respond(number, Ok(Response::BrokerHeartbeat(IN_SERVICE)), EPOCH);
        }
        let (after_ms, _, heartbeat) = fixture.heartbeat();
        assert!(heartbeat.want_shut_down);
        assert_eq!(after_ms, if has_response { 0 } else { LIMITS.heartbeat_ms });
    }
}

#[test]
fn broker_stops_quickly_if_no_controller_responds_or_recognizes_it() {
    const SESSION_MS: u64 = 9_000;
    for (was_asked, is_kafka) in [(false, false), (true, false), (false, true)] {
        let mut fixture = Fixture::running();
        if is_kafka {
            fixture.broker.limits.session_ms = SESSION_MS;
            fixture.broker.expect_slow_elections();
        }
        if was_asked {
            fixture.heartbeat();
            fixture.pass(LIMITS.heartbeat_ms / 2);
        }
        fixture.broker.stop(fixture.now);
        let begun_ms = fixture.now.mono_ms;
        loop {
            match fixture.broker.next(fixture.now) {
                Step::Wait { ms } => fixture.pass(ms),
                Step::Ask { .. } => {}
                Step::Nothing => break,
            }
        }
        assert_eq!(fixture.broker.end(), Some(&End::NoController));
        assert_eq!(fixture.now.mono_ms - begun_ms, if is_kafka { SESSION_MS } else { SHUTDOWN_RESPONSE_TIMEOUT_MS });
    }
    let mut fixture = Fixture::new();
    fixture.next_request();
    fixture.broker.stop(fixture.now);
    assert_eq!(fixture.broker.next(fixture.now), Step::Nothing);
    assert_eq!(fixture.broker.end(), Some(&End::HandedOver));
}

#[test]
fn a_broker_with_more_replicas_waits_longer_for_their_handover() {
    for (replicas, expected_ms) in [(0, 1_000), (500, 1_500), (5_000, 6_000), (50_000, 9_000)] {
        let mut fixture = Fixture::running();
        fixture.broker.limits.session_ms = 9_000;
        fixture.broker.expect_handover_of(replicas);
        fixture.broker.stop(fixture.now);
        let (.., within_ms) = fixture.next_request();
        assert_eq!(within_ms, expected_ms);
    }
}
